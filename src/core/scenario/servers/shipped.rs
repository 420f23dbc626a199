//! The key `use` of a kind: a server that comes with elara, as in `"db": "postgresql"`.
//!
//! Its keys are copied into the tree before that is read. So the user is asked to trust its
//! commands, and a recorded failure does not change with elara. `shipped.json` is generated from
//! the examples in `scenarios/servers/`, which a packaged crate cannot reach.

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::codec::Codec;
use crate::json::{IdAllocator, Json, JsonContent};
use crate::schema;
use crate::values::one_of;

pub(super) const USE: &str = "use";

/// The keys whose entries are added to those of the shipped server. Others replace its value.
const MERGED: [&str; 3] = ["environment", "files", "logs"];

/// For each name: the keys of the `kind`, and how to `install` it.
static SERVERS: LazyLock<Map<String, Value>> =
    LazyLock::new(|| serde_json::from_str(include_str!("shipped.json")).expect("it is generated"));

pub(super) const SHIPPED: Codec<&'static str> = Codec::new(
    || schema::one_of(&names()),
    |json, _| one_of("shipped server", names())(json),
    |name, _| json!(name),
);

fn names() -> Vec<&'static str> {
    SERVERS.keys().map(String::as_str).collect()
}

/// The values in `servers`: one for each kind of server.
fn kinds(scenario: &mut Json) -> impl Iterator<Item = &mut Json> {
    let all = scenario.get_mut("servers").and_then(Json::as_object_mut).into_iter().flatten();
    all.filter(|entry| entry.key != crate::comment::KEY).map(|entry| &mut entry.value)
}

/// Expands the short form of each entry of `servers`: `"db": "postgresql"` becomes
/// `"db": { "use": "postgresql" }`.
pub fn expand_names(scenario: &mut Json, ids: &mut IdAllocator) {
    kinds(scenario).for_each(|kind| kind.wrap_text(USE, ids));
}

/// Completes each entry of `servers` that has the key `use` with the keys of that built-in server.
/// An unknown name is skipped here, and rejected when the tree is read.
pub fn expand(scenario: &mut Json, ids: &mut IdAllocator) {
    let mut installs = Vec::new();
    for kind in kinds(scenario) {
        let Some(server) = kind.get(USE).and_then(|name| SERVERS.get(name.as_str()?)) else {
            continue;
        };
        if let Some(install) = server["install"].as_str()
            && !installs.contains(&install)
        {
            installs.push(install);
        }

        // The cluster must have formed before the user's own set-up.
        if let Some(first) = server["kind"]["setup"].as_str()
            && let Some(setup) = kind.get_mut("setup")
            && let JsonContent::Text(own) = &mut setup.content
        {
            *own = format!("{first} || exit; {own}");
        }
        add_defaults(kind, &server["kind"], ids);
    }

    if !installs.is_empty() {
        add_defaults(scenario, &json!({ "install": installs.join("; ") }), ids);
    }
}

/// Adds the entries of `defaults` that `object` lacks, also inside the keys in [`MERGED`].
fn add_defaults(object: &mut Json, defaults: &Value, ids: &mut IdAllocator) {
    let origin = object.origin;
    for (key, default) in defaults.as_object().into_iter().flatten() {
        match object.get_mut(key) {
            Some(own) if MERGED.contains(&key.as_str()) => add_defaults(own, default, ids),
            Some(_) => {}
            None => object.insert(key, Json::from_value(default.clone(), origin, ids), ids),
        }
    }
}
