//! The JSON Schema (draft 2020-12) of scenario files, made from the same keys as the parser.

use crate::kernel::sorted::SortedSet;

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::checkers::registry;
use crate::scenario;
use crate::scenario::comment;
use crate::scenario::distribution::DISTRIBUTIONS;
use crate::scenario::entries::{Presence, Variant};
use crate::scenario::fault::{FAULTS, Timing};
use crate::scenario::forms::schema_of;
use crate::scenario::keys::{Keys, ObjectSchema};
use crate::scenario::systems::{SystemChoice, default_value, is_built_in};
use crate::scenario::target::{ONE_OF, ROLES};
use crate::scenario::workload::{WEIGHT_MAX, functions_with};
use crate::system::{Description, OptionKind};

const DURATION: &str = r"^\s*[0-9]+(\.[0-9]+)?\s*(ns|us|µs|ms|s|m|min|h)\s*$";
const SIGNED_DURATION: &str = r"^-?\s*[0-9]+(\.[0-9]+)?\s*(ns|us|µs|ms|s|m|min|h)\s*$";
const SIZE: &str = r"^\s*[0-9]+(\.[0-9]+)?\s*(B|KiB|MiB|GiB|kB|MB|GB)\s*$";
const NAME: &str = r"^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$";

/// The schema of scenario files for these systems. `checkers` are the systems' own.
#[must_use]
pub fn schema(systems: &[&'static Description], checkers: &[&'static str]) -> Value {
    let mut root = Map::new();
    root.insert("$schema".into(), json!("https://json-schema.org/draft/2020-12/schema"));
    root.insert("title".into(), json!("elara scenario"));
    let Value::Object(object) = scenario::schema_of_all() else {
        unreachable!("an object is described as one")
    };
    root.extend(object);
    let Value::Object(mut definitions) = definitions() else {
        unreachable!("it is written as one")
    };
    definitions.extend(names(systems, checkers));
    root.insert("$defs".into(), definitions.into());
    Value::Object(root)
}

fn definitions() -> Value {
    let distributions = DISTRIBUTIONS.into_iter().map(variant);
    let distributions = std::iter::once(json!({ "$ref": "#/$defs/duration" })).chain(distributions);
    let roles: Vec<&str> = ROLES.iter().map(|(role, ..)| *role).collect();
    let fault = |timing: Timing| -> Value {
        FAULTS.iter().map(|form| object(form.schema(timing))).collect()
    };
    json!({
        "duration": { "type": "string", "pattern": DURATION, "description": "a time span with a unit, as \"150ms\"" },
        "signed-duration": { "type": "string", "pattern": SIGNED_DURATION, "description": "a time span that may be negative" },
        "size": { "anyOf": [{ "type": "integer", "minimum": 0, "maximum": 1_u64 << 53 }, { "type": "string", "pattern": SIZE }] },
        "name": { "type": "string", "pattern": NAME },
        "comment": { "anyOf": [{ "type": "string" }, { "type": "array", "items": { "type": "string" } }],
                     "description": "for readers of the file; it has no effect" },
        "value": { "anyOf": [
            { "type": "null" },
            { "type": "integer", "minimum": i64::MIN, "maximum": i64::MAX },
            { "type": "string" },
            { "type": "array", "items": { "$ref": "#/$defs/value" } },
        ] },
        "distribution": { "anyOf": distributions.collect::<Value>() },
        "target": { "anyOf": [
            { "type": "string", "pattern": NAME, "examples": roles },
            { "type": "array", "items": { "$ref": "#/$defs/target" }, "minItems": 1 },
            variant(ONE_OF),
        ], "description": "a node, a region, a role, a list of them, or any one of a list" },
        "fault": { "anyOf": fault(Timing::Scheduled) },
        "generator": { "anyOf": fault(Timing::Generated) },
    })
}

/// The definitions that depend on the systems.
fn names(systems: &[&'static Description], checkers: &[&'static str]) -> [(String, Value); 5] {
    let ablations = systems.iter().flat_map(|system| system.ablations);
    let patterns = ablations.map(|one| one.name).collect::<SortedSet<_>>();
    let weight = number("integer", 0, WEIGHT_MAX);
    let own: SortedSet<_> = systems.iter().flat_map(|system| system.functions).copied().collect();
    let known = functions_with(&own.iter().copied().collect::<Vec<_>>());
    let (mut function, mut operations) = (one_of(&known), map(Some(known), &weight));
    if !systems.iter().all(|system| is_built_in(system)) {
        (function, operations["additionalProperties"]) = (text(), weight);
    }
    let definitions = [
        ("system", any_of(systems.iter().map(|system| self::system(system)))),
        ("pattern", json!({ "enum": patterns })),
        ("checker", one_of(&[&registry::names()[..], checkers].concat())),
        ("function", function),
        ("operations", operations),
    ];
    definitions.map(|(name, schema)| (name.to_owned(), schema))
}

/// An object with exactly one key.
pub(super) fn variant(Variant { key, schema, value_about, about, .. }: Variant) -> Value {
    object(ObjectSchema { about, keys: vec![(key, value_about, Presence::Required, schema())] })
}

/// An object with the keys that `walk` lists.
pub(super) fn of(walk: impl FnOnce(&mut Keys<'_>)) -> Value {
    object(Keys::describe(walk))
}

fn object(object: ObjectSchema) -> Value {
    let required = object.keys.iter().filter(|(_, _, need, _)| *need == Presence::Required);
    let required: Vec<&str> = required.map(|(name, ..)| *name).collect();
    let keys = object.keys.into_iter();
    let properties = properties(
        keys.map(|(name, about, _, schema)| (name.to_owned(), described(schema, about))),
    );
    json!({
        "type": "object",
        "description": object.about,
        "properties": properties,
        "required": required,
        "additionalProperties": false,
    })
}

/// The given properties, and a comment.
fn properties(given: impl Iterator<Item = (String, Value)>) -> Value {
    let comment = (comment::KEY.to_owned(), reference("comment"));
    Value::Object(given.chain([comment]).collect())
}

pub(super) fn described(mut schema: Value, about: &str) -> Value {
    schema["description"] = json!(about);
    schema
}

pub(super) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/$defs/{name}") })
}

pub(super) fn text() -> Value {
    json!({ "type": "string" })
}

/// `of` is the type in JSON Schema, such as "integer".
pub(super) fn number<T: Serialize>(of: &str, low: T, high: T) -> Value {
    json!({ "type": of, "minimum": low, "maximum": high })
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

/// A list that is not empty.
pub(super) fn some(item: &Value) -> Value {
    json!({ "type": "array", "items": item, "minItems": 1 })
}

/// A list of two.
pub(super) fn pair(item: &Value) -> Value {
    json!({ "type": "array", "items": item, "minItems": 2, "maxItems": 2 })
}

/// An object with these keys, or with any keys if `None`.
pub(super) fn map(keys: Option<Vec<&str>>, value: &Value) -> Value {
    let rest = if keys.is_none() { value.clone() } else { json!(false) };
    let keys = keys.unwrap_or_default().into_iter().map(|key| (key.to_owned(), value.clone()));
    json!({ "type": "object", "properties": properties(keys), "additionalProperties": rest })
}

/// A value, or a range from which each node draws one.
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

fn system(system: &Description) -> Value {
    let options = properties(system.options.iter().map(|option| {
        let mut schema = described(option_value(option.kind), option.about);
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

fn option_value(of: OptionKind) -> Value {
    match of {
        OptionKind::Duration(_) => reference("duration"),
        OptionKind::DurationRange(..) => pair(&reference("duration")),
        OptionKind::Count(_) => number("integer", 1, u64::from(u32::MAX)),
        OptionKind::Limit(_) => number("integer", 1, u64::MAX),
        OptionKind::Size(_) => reference("size"),
        OptionKind::OneOf(words) => one_of(words),
        OptionKind::Text(_) => text(),
        OptionKind::Voters => some(&reference("name")),
        OptionKind::Node => reference("name"),
    }
}
