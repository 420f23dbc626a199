//! The way from the text of a file to its scenario.

use std::path::Path;

use elara_base::system::Description;

use crate::error::{Decoded, Document};
use crate::json::{IdAllocator, Json};
use crate::keys::{Context, Keys};
use crate::rewrite::{value, wrap_text};
use crate::servers::shipped;
use crate::workload::read_kind;
use crate::{Scenario, ScenarioError, blank, overrides, read_version};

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

/// Turns the name of a workload or of a shipped server into an object, so that `--set` can add
/// keys.
fn expand_short_forms(tree: &mut Json, ids: &mut IdAllocator) {
    if let Some(workload) = value(tree, "workload") {
        wrap_text(workload, "kind", ids);
    }
    shipped::expand_names(tree, ids);
}

pub fn read(json: &Json, systems: &[&'static Description], file: &Path) -> Decoded<Scenario> {
    // A file of another version may be invalid in this one, so the version is checked first.
    if let Some(version) = json.get("elara") {
        read_version(version)?;
    }
    let mut scenario = blank();
    // The system is read after the cluster, because its options may name nodes.
    let kind = json.get("system").and_then(|system| system.get("kind").unwrap_or(system).as_str());
    let system = systems.iter().find(|system| Some(system.name) == kind);
    let first_node_number = system.and_then(|system| system.host.first_node_number).unwrap_or(1);
    let other_hosts = system.map(|system| system.other_hosts).unwrap_or_default();
    let folder = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let folder = folder.to_string_lossy().into_owned();
    let (workload, consistency) =
        read_kind(json, &elara_workloads::known(system.map_or(systems, std::slice::from_ref)))?;
    let context = Context {
        workload,
        consistency,
        first_node_number,
        other_hosts,
        folder,
        ..Context::new(systems)
    };
    Keys::read(json, &context, |keys| {
        scenario.keys(keys);
    })?;
    Ok(scenario)
}
