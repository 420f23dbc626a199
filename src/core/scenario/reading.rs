//! Reads a scenario in two steps: from the text to a JSON tree, and from the tree to the scenario.

use std::path::Path;
use std::sync::Arc;

use elara_base::system::{DEFAULT_DESCRIPTION, DefaultClients, Description, KnownBug};
use serde_json::{Value, json};

use crate::error::{Decoded, Document};
use crate::json::{IdAllocator, Json, JsonContent, Origin};
use crate::keys::{Context, Keys};
use crate::servers::shipped;
use crate::workload::read_kind;
use crate::{ScenarioError, ScenarioFile, blank, comment, overrides, read_version, to_value};

/// Parses the file into a tree, and applies the `--set` options. It also adds the keys that the
/// file only implies: the defaults of a cluster that a user has built in Rust, and the keys of
/// servers that come with elara.
pub fn parse_tree(
    document: &Document<'_>,
    systems: &[Arc<Description>],
) -> Result<Json, ScenarioError> {
    let mut ids = IdAllocator::default();
    let mut tree =
        Json::parse(document.text, &mut ids).map_err(|error| document.syntax_error(&error))?;
    expand_short_forms(&mut tree, &mut ids);
    add_builder_keys(&mut tree, systems, &mut ids);

    for (index, option) in document.overrides.iter().enumerate() {
        overrides::apply(&mut tree, index, option, &mut ids)?;
        expand_short_forms(&mut tree, &mut ids);
    }

    shipped::expand(&mut tree, &mut ids);
    Ok(tree)
}

/// Adds the keys that the builder of the scenario's cluster implies, unless the scenario has them.
pub fn add_builder_keys(tree: &mut Json, systems: &[Arc<Description>], ids: &mut IdAllocator) {
    if let Some(keys) = default_keys(tree, systems) {
        add_default_keys(tree, &keys, ids);
        add_known_bugs(tree, &keys["known"], ids);
    }
}

/// Adds the builder's known failures to those of the scenario, unless it has one of the same name.
fn add_known_bugs(tree: &mut Json, bugs: &Value, ids: &mut IdAllocator) {
    let Some(Json { content: JsonContent::List(listed), origin, .. }) = tree.get_mut("known")
    else {
        return;
    };

    for bug in bugs.as_array().into_iter().flatten() {
        let is_alike =
            |other: &Json| other.get("name").and_then(Json::as_str) == bug["name"].as_str();
        if !listed.iter().any(is_alike) {
            listed.push(Json::from_value(bug.clone(), *origin, ids));
        }
    }
}

/// The system that a scenario names.
fn named_system<'a>(json: &Json, systems: &'a [Arc<Description>]) -> Option<&'a Arc<Description>> {
    let kind = json.get("system").and_then(|system| system.get("kind").unwrap_or(system).as_str());
    systems.iter().find(|system| Some(system.name) == kind)
}

/// The keys that the builder of the scenario's cluster implies. If a program has only one cluster,
/// the scenario need not name it.
fn default_keys(json: &Json, systems: &[Arc<Description>]) -> Option<Value> {
    // A `system` with `options` may leave out its `kind`.
    let is_named = json.get("system").is_some_and(|system| system.get("options").is_none());
    let system = match systems {
        [only] if !is_named && json.get("servers").is_none() => only,
        _ => named_system(json, systems)?,
    };
    if !system.has_default_scenario {
        return None;
    }

    let nodes = match &system.kinds[..] {
        [kind] => json!(kind.count_max),
        kinds => kinds.iter().map(|kind| (kind.name, kind.count_max)).collect(),
    };
    let mut keys = json!({ "system": { "kind": system.name }, "cluster": { "nodes": nodes } });
    match system.default_clients {
        DefaultClients::None => {}
        DefaultClients::Workload(name) => keys["workload"] = json!({ "kind": name }),
        DefaultClients::Functions(functions) => {
            keys["workload"] = json!({ "clients": [{ "count": 3 }] });
            // The functions that a scenario states replace these, and do not join them.
            let states = |key| json.get("workload").is_some_and(|stated| stated.get(key).is_some());
            if !states("kind") && !states("operations") {
                for function in functions {
                    keys["workload"]["operations"][function] = json!(1);
                }
            }
        }
    }
    if !system.default_without.is_empty() {
        keys["without"] = json!(system.default_without);
    }
    if !system.known.is_empty() {
        let entry = |bug: &KnownBug| {
            let KnownBug { name, checker, matching } = bug;
            json!({ "name": name, "checker": checker, "matching": matching })
        };
        keys["known"] = system.known.iter().map(entry).collect();
    }
    Some(keys)
}

/// Adds the keys that an object lacks, also inside its objects.
fn add_default_keys(object: &mut Json, defaults: &Value, ids: &mut IdAllocator) {
    if !object.is_object() {
        return;
    }

    let origin = object.origin;
    for (key, default) in defaults.as_object().into_iter().flatten() {
        match object.get_mut(key) {
            Some(stated) => add_default_keys(stated, default, ids),
            None => object.insert(key, Json::from_value(default.clone(), origin, ids), ids),
        }
    }
}

/// The tree of a file that has no text.
pub fn tree_of(file: &ScenarioFile) -> Json {
    Json::from_value(to_value(file), Origin::Code, &mut IdAllocator::default())
}

/// Turns the name of a workload or of a shipped server into an object, so that `--set` can add
/// keys.
fn expand_short_forms(tree: &mut Json, ids: &mut IdAllocator) {
    if let Some(workload) = tree.get_mut("workload") {
        workload.wrap_text("kind", ids);
    }
    shipped::expand_names(tree, ids);
}

/// Removes the comments from a tree, and reads the rest as a scenario of one of `systems`.
pub fn read(json: &mut Json, systems: &[Arc<Description>], file: &Path) -> Decoded<ScenarioFile> {
    comment::remove(json)?;

    // A file of another version may be invalid in this one, so the version is checked first.
    if let Some(version) = json.get("elara") {
        read_version(version)?;
    }

    // The system is read after the cluster, because its options may name nodes. But the names of
    // the nodes and the known workloads depend on the system, so it is looked up here.
    let system = named_system(json, systems);
    let workloads = elara_workloads::known(system.map_or(systems, std::slice::from_ref));
    let (workload, consistency) = read_kind(json, &workloads)?;

    let folder = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    let context = Context {
        workload,
        consistency,
        first_node_number: system.and_then(|system| system.host.first_node_number).unwrap_or(1),
        kinds: &system.unwrap_or(&DEFAULT_DESCRIPTION).kinds,
        other_hosts: system.map_or(&[], |system| &system.other_hosts),
        folder: folder.unwrap_or(Path::new(".")).to_string_lossy().into_owned(),
        ..Context::new(systems)
    };

    let mut content = blank();
    Keys::read(json, &context, |keys| content.keys(keys))?;
    Ok(content)
}
