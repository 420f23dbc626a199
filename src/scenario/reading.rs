//! Reads a scenario in two steps: from the text to a JSON tree, and from the tree to the scenario.

use std::path::Path;

use elara_base::system::Description;

use crate::error::{Decoded, Document};
use crate::json::{IdAllocator, Json, Origin};
use crate::keys::{Context, Keys};
use crate::servers::shipped;
use crate::workload::read_kind;
use crate::{Scenario, ScenarioError, blank, comment, overrides, read_version, to_value};

/// Parses the file and applies the overrides.
pub fn parse_tree(document: &Document<'_>) -> Result<Json, ScenarioError> {
    let mut ids = IdAllocator::default();
    let mut tree =
        Json::parse(document.text, &mut ids).map_err(|error| document.syntax_error(&error))?;
    expand_short_forms(&mut tree, &mut ids);

    for (index, option) in document.overrides.iter().enumerate() {
        overrides::apply(&mut tree, index, option, &mut ids)?;
        expand_short_forms(&mut tree, &mut ids);
    }

    shipped::expand(&mut tree, &mut ids);
    Ok(tree)
}

/// The tree of a scenario that has no text.
pub fn tree_of(scenario: &Scenario) -> Json {
    Json::from_value(to_value(scenario), Origin::Code, &mut IdAllocator::default())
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
pub fn read(json: &mut Json, systems: &[&'static Description], file: &Path) -> Decoded<Scenario> {
    comment::remove(json)?;

    // A file of another version may be invalid in this one, so the version is checked first.
    if let Some(version) = json.get("elara") {
        read_version(version)?;
    }

    // The system is read after the cluster, because its options may name nodes. But the names of
    // the nodes and the known workloads depend on the system, so it is looked up here.
    let kind = json.get("system").and_then(|system| system.get("kind").unwrap_or(system).as_str());
    let system = systems.iter().find(|system| Some(system.name) == kind);
    let workloads = elara_workloads::known(system.map_or(systems, std::slice::from_ref));
    let (workload, consistency) = read_kind(json, &workloads)?;

    let folder = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    let context = Context {
        workload,
        consistency,
        first_node_number: system.and_then(|system| system.host.first_node_number).unwrap_or(1),
        other_hosts: system.map(|system| system.other_hosts).unwrap_or_default(),
        folder: folder.unwrap_or(Path::new(".")).to_string_lossy().into_owned(),
        ..Context::new(systems)
    };

    let mut scenario = blank();
    Keys::read(json, &context, |keys| scenario.keys(keys))?;
    Ok(scenario)
}
