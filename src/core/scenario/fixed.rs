//! The key `fixed`. A swarm treats the sizes in a file as limits, and most seeds draw less. But a
//! user who asks for nine nodes on the command line wants to learn about nine nodes.

use elara_simulation::world::nemesis::Nemesis;
use serde_json::json;

use crate::codec::Codec;
use crate::values::{list_of, text};
use crate::{Scenario, schema};

pub(super) const PATHS: Codec<Vec<String>> = Codec::new(
    || schema::list(&schema::text()),
    |json, _| list_of(|json| text(json).map(str::to_owned))(json),
    |paths, _| json!(paths),
);

/// Whether the path `inner` leads to the same value as `outer`, or to a part of it. For example,
/// `faults` covers `faults[0].at`, but `setup` does not cover `setup-timeout`.
#[must_use]
pub fn path_covers(outer: &str, inner: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

#[doc(hidden)]
impl Scenario {
    /// Marks the paths of these assignments, each `PATH=VALUE`, as fixed. Swarm testing varies
    /// settings such as the cluster's size from seed to seed, but leaves the fixed ones alone.
    pub fn mark_as_fixed(&mut self, assignments: &[String]) {
        if matches!(self.nemesis, Nemesis::Swarm(_)) {
            let parts = assignments.iter().filter_map(|assignment| assignment.split_once('='));
            self.fixed.extend(parts.map(|(path, _)| path.trim().to_owned()));
        }
    }

    /// Whether swarm testing must not vary the value at a path such as `cluster.nodes`, because
    /// that value, a part of it, or an object around it is listed in `fixed`.
    #[must_use]
    pub fn is_fixed(&self, path: &str) -> bool {
        self.fixed.iter().any(|fixed| path_covers(fixed, path) || path_covers(path, fixed))
    }
}
