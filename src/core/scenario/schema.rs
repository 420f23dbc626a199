//! The JSON Schema (draft 2020-12) of scenario files, made from the same keys as the parser.

use std::sync::Arc;

use elara_base::primitives::sorted::SortedSet;
use elara_base::system::{Description, OptionKind};
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::checkers;
use crate::codec::schema_of;
use crate::comment;
use crate::distribution::DISTRIBUTIONS;
use crate::entries::Variant;
use crate::fault::{FAULTS, Timing};
use crate::keys::{KeySchema, Keys, ObjectSchema, Presence};
use crate::systems::{SystemChoice, default_value};
use crate::target::{FOLLOWER_OF, LEADER_OF, ROLES};
use crate::values::BYTES_MAX;
use crate::workload::{WEIGHT_MAX, functions_with};

const DURATION: &str = r"^\s*[0-9]+(\.[0-9]+)?\s*(ns|us|µs|ms|s|m|min|h)\s*$";
const SIGNED_DURATION: &str = r"^-?\s*[0-9]+(\.[0-9]+)?\s*(ns|us|µs|ms|s|m|min|h)\s*$";
const SIZE: &str = r"^\s*[0-9]+(\.[0-9]+)?\s*(B|KiB|MiB|GiB|kB|MB|GB)\s*$";
const NAME: &str = r"^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$";

/// The schema of scenario files for these systems. `checkers` are the systems' own.
#[must_use]
pub fn schema(systems: &[Arc<Description>], checkers: &[&'static str]) -> Value {
    let mut root = Map::new();
    root.insert("$schema".into(), json!("https://json-schema.org/draft/2020-12/schema"));
    root.insert("title".into(), json!("elara scenario"));
    let Value::Object(object) = crate::root_schema() else {
        unreachable!("the schema of an object is an object")
    };
    root.extend(object);

    // A scenario has one of two forms: with a system, or with real servers.
    root.insert("required".into(), json!(["elara", "name"]));
    let forms =
        [json!(["system", "cluster", "duration"]), json!(["servers", "clients", "workload"])];
    root.insert("anyOf".into(), forms.map(|keys| json!({ "required": keys })).into());

    // Only the first form needs `cluster.nodes`. In the second, the servers are the nodes.
    root["properties"]["cluster"].as_object_mut().and_then(|cluster| cluster.remove("required"));
    root["anyOf"][0]["properties"] = json!({ "cluster": { "required": ["nodes"] } });

    let workload = root["properties"]["workload"].take();
    root["properties"]["workload"] = with_description(
        any_of([workload, reference("workload")]),
        "what the clients do, or only its `kind`",
    );

    let Value::Object(mut definitions) = definitions() else {
        unreachable!("the definitions are an object")
    };
    definitions.extend(system_definitions(systems, checkers));
    root.insert("$defs".into(), definitions.into());
    Value::Object(root)
}

/// The entries of `$defs` that are the same for all systems.
fn definitions() -> Value {
    let distributions = DISTRIBUTIONS.into_iter().map(variant);
    let distributions = std::iter::once(reference("duration")).chain(distributions);
    let roles: Vec<&str> = ROLES.iter().map(|(role, ..)| *role).collect();
    let fault = |timing| any_of(FAULTS.iter().map(|spec| object(spec.schema(timing))));

    json!({
        "duration": {
            "type": "string",
            "pattern": DURATION,
            "description": "a time span with a unit, as \"150ms\"",
        },
        "signed-duration": {
            "type": "string",
            "pattern": SIGNED_DURATION,
            "description": "a time span that may be negative",
        },
        "size": { "anyOf": [
            number("integer", 0, BYTES_MAX),
            { "type": "string", "pattern": SIZE },
        ] },
        "name": { "type": "string", "pattern": NAME },
        "comment": {
            "anyOf": [text(), list(&text())],
            "description": "for readers of the file; it has no effect",
        },
        "value": { "anyOf": [
            { "type": "null" },
            number("integer", i64::MIN, i64::MAX),
            text(),
            list(&reference("value")),
        ] },
        "distribution": any_of(distributions),
        "target": { "anyOf": [
            { "type": "string", "pattern": NAME, "examples": roles },
            non_empty_list(&reference("target")),
            variant(LEADER_OF),
            variant(FOLLOWER_OF),
        ], "description": "a node, a region, a role, or a list of them" },
        "fault": fault(Timing::Scheduled),
        "generator": fault(Timing::Generated),
    })
}

/// The entries of `$defs` that list the names which these systems know.
fn system_definitions(
    systems: &[Arc<Description>],
    checkers: &[&'static str],
) -> [(String, Value); 7] {
    let workloads = elara_workloads::known(systems);
    let levels: Vec<_> = workloads.iter().flat_map(|workload| (workload.levels)()).collect();
    let of_levels = levels.iter().map(|level| level.property.name);
    let checkers: SortedSet<_> =
        checkers::names().into_iter().chain(checkers.iter().copied()).chain(of_levels).collect();
    let level_examples: SortedSet<_> = levels
        .iter()
        .map(|level| match level.bound {
            Some(_) => format!("{}=1s", level.name),
            None => level.name.to_owned(),
        })
        .collect();

    // The system of real servers is chosen by the key `servers`, so `system` cannot name it.
    let named = systems.iter().filter(|system| !system.host.has_client_programs);
    let ablations = systems.iter().flat_map(|system| &system.ablations);
    let patterns = ablations.map(|ablation| ablation.name).collect::<SortedSet<_>>();

    let weight = number("integer", 0, WEIGHT_MAX);
    let custom: SortedSet<_> =
        systems.iter().flat_map(|system| system.functions).copied().collect();
    let known = functions_with(&custom.iter().copied().collect::<Vec<_>>());
    let mut function = one_of(&known);
    let mut operations = map(Some(known), &weight);
    // A custom system may have functions that it does not list.
    if !systems.iter().all(|system| system.has_closed_names) {
        function = text();
        operations["additionalProperties"] = weight;
    }

    let definitions = [
        ("system", any_of(named.map(|system| system_schema(system)))),
        ("pattern", json!({ "enum": patterns })),
        ("checker", json!({ "enum": checkers })),
        ("workload", one_of(&workloads.iter().map(|workload| workload.name).collect::<Vec<_>>())),
        ("consistency", json!({ "type": "string", "examples": level_examples })),
        ("function", function),
        ("operations", operations),
    ];
    definitions.map(|(name, schema)| (name.to_owned(), schema))
}

/// An object with exactly one key.
pub(super) fn variant(Variant { key, value_schema, value_about, about, .. }: Variant) -> Value {
    let key = KeySchema {
        name: key,
        about: value_about,
        presence: Presence::Required,
        value_schema: value_schema(),
    };
    object(ObjectSchema { about, keys: vec![key] })
}

/// An object with the keys that `visit` lists.
pub(super) fn of_keys(visit: impl FnOnce(&mut Keys<'_>)) -> Value {
    object(Keys::describe(visit))
}

/// The JSON Schema of an object with these keys and `$comment`. It rejects any other key.
fn object(object: ObjectSchema) -> Value {
    let required = object.keys.iter().filter(|key| key.presence == Presence::Required);
    let required: Vec<&str> = required.map(|key| key.name).collect();
    let property =
        |key: KeySchema| (key.name.to_owned(), with_description(key.value_schema, key.about));
    let properties = properties(object.keys.into_iter().map(property));

    json!({
        "type": "object",
        "description": object.about,
        "properties": properties,
        "required": required,
        "additionalProperties": false,
    })
}

/// The properties of an object: `keys` and `$comment`.
fn properties(keys: impl Iterator<Item = (String, Value)>) -> Value {
    let comment = (comment::KEY.to_owned(), reference("comment"));
    Value::Object(keys.chain([comment]).collect())
}

pub(super) fn with_description(mut schema: Value, about: &str) -> Value {
    schema["description"] = json!(about);
    schema
}

/// A reference to an entry of `$defs`.
pub(super) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/$defs/{name}") })
}

pub(super) fn text() -> Value {
    json!({ "type": "string" })
}

/// A number from `low` to `high`. `json_type` is "integer" or "number".
pub(super) fn number<T: Serialize>(json_type: &str, low: T, high: T) -> Value {
    json!({ "type": json_type, "minimum": low, "maximum": high })
}

pub(super) fn one_of(words: &[&str]) -> Value {
    json!({ "enum": words })
}

pub(super) fn any_of(schemas: impl IntoIterator<Item = Value>) -> Value {
    json!({ "anyOf": schemas.into_iter().collect::<Value>() })
}

pub(super) fn list(item: &Value) -> Value {
    json!({ "type": "array", "items": item })
}

pub(super) fn non_empty_list(item: &Value) -> Value {
    json!({ "type": "array", "items": item, "minItems": 1 })
}

pub(super) fn pair(item: &Value) -> Value {
    json!({ "type": "array", "items": item, "minItems": 2, "maxItems": 2 })
}

/// The schema of an object whose values all have the schema `value`. It allows only these keys, or
/// any keys if `None`.
pub(super) fn map(keys: Option<Vec<&str>>, value: &Value) -> Value {
    let additional = if keys.is_none() { value.clone() } else { json!(false) };
    let keys = keys.unwrap_or_default().into_iter().map(|key| (key.to_owned(), value.clone()));
    json!({ "type": "object", "properties": properties(keys), "additionalProperties": additional })
}

/// The schema of a single `value`, or of a range of them: `{ "uniform": [minimum, maximum] }`.
pub(super) fn value_or_range(value: Value) -> Value {
    let range = properties([("uniform".to_owned(), pair(&value))].into_iter());
    any_of([
        value,
        json!({
            "type": "object",
            "properties": range,
            "required": ["uniform"],
            "additionalProperties": false,
        }),
    ])
}

/// The schema of the key `system` for one system, with its options and their defaults.
fn system_schema(system: &Description) -> Value {
    let options = properties(system.options.iter().map(|option| {
        let mut schema = with_description(option_schema(option.kind), option.about);
        if let Some(default) = default_value(option.kind) {
            schema["default"] = default;
        }
        (option.name.to_owned(), schema)
    }));

    let mut object = schema_of::<SystemChoice>();
    object["description"] = json!(system.about);
    object["properties"]["kind"] = json!({ "const": system.name, "description": system.about });
    object["properties"]["options"] =
        json!({ "type": "object", "properties": options, "additionalProperties": false });
    object
}

#[deny(clippy::wildcard_enum_match_arm)]
fn option_schema(kind: OptionKind) -> Value {
    match kind {
        OptionKind::Duration(_) => reference("duration"),
        OptionKind::DurationRange(..) => pair(&reference("duration")),
        OptionKind::Number(_) => number("integer", 0, u64::MAX),
        OptionKind::Count(_) => number("integer", 1, u64::from(u32::MAX)),
        OptionKind::CountUpTo(_, max) => number("integer", 1, max),
        OptionKind::Limit(_) => number("integer", 1, u64::MAX),
        OptionKind::Size(_) => reference("size"),
        OptionKind::OneOf(words) | OptionKind::Choice(words) => one_of(words),
        OptionKind::Text(_) | OptionKind::Command => text(),
        OptionKind::Voters => non_empty_list(&reference("name")),
        OptionKind::Node => reference("name"),
        _ => unreachable!("the lint on this function finds a variant without an arm"),
    }
}
