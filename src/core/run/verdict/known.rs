//! Recognises the failures that a scenario lists as `known`.

use elara_base::primitives::sorted::SortedSet;
use elara_base::words::Words;
use elara_checkers::{Novelty, PANIC, Property, Violation};
use elara_scenario::Scenario;
use elara_scenario::known::KnownFailure;

use crate::verdict::Circumstances;

/// Returns the function that classifies each violation during a run. A checker continues after one
/// that may not count, because the scenario lists it as `known` or a damaged disk may explain it.
pub fn triage(scenario: &Scenario) -> impl FnMut(&Property, &Violation) -> Novelty + use<> {
    let known = scenario.known.clone();
    let nodes = scenario.cluster.names.clone();
    let clients = scenario.workload.groups().count();
    let system = scenario.system.description.clone();
    let mut seen = SortedSet::new();

    move |property, found| {
        if found.damaged.is_some() {
            return Novelty::Tolerated;
        }

        let words = Words::of_cluster(&nodes, clients)
            .with_protocol(system.generation_name, system.presentation.message_names);
        let Some(index) = known.iter().position(|known| matches(known, property, found, &words))
        else {
            return Novelty::New;
        };

        // An invariant may be false after every step, so only its first violation is kept. But each
        // crash of a node may explain an outage, and an entry with `log` is only matched later.
        let matters_once = known[index].log.is_none() && found.failed_node().is_none();
        if matters_once && !seen.insert(index) { Novelty::Repeated } else { Novelty::Tolerated }
    }
}

impl Circumstances<'_> {
    /// The entry of the scenario's `known` that matches a violation, if any. If the entry has a
    /// `log` pattern, a node must have logged such a line before the violation, without a restart
    /// in between.
    pub(super) fn known_as(&self, property: &Property, found: &Violation) -> Option<&KnownFailure> {
        let is_logged = |wanted: &str| {
            self.outcome.logged.iter().any(|&(pattern, node, at)| {
                let has_restarted =
                    || self.stops_of(node).any(|stop| at < stop.to && stop.to < found.at);
                pattern == wanted && at <= found.at && !has_restarted()
            })
        };

        let words = self.overview.words();
        let mut known = self.scenario.known.iter();
        known.find(|known| {
            matches(known, property, found, &words) && known.log.is_none_or(is_logged)
        })
    }
}

/// Whether an entry describes a violation. elara's own words around those of the code under test,
/// such as the name of an invariant, do not count.
fn matches(
    known: &KnownFailure,
    property: &Property,
    found: &Violation,
    words: &Words<'_>,
) -> bool {
    let said = words.resolve(found.said.as_deref().unwrap_or(&found.message));
    let place = if *property == PANIC { found.signature.as_deref() } else { None };
    known.matches(property.name, &said, place)
}
