//! Recognises the failures that a scenario lists as `known`.

use elara_base::primitives::sorted::SortedSet;
use elara_base::words::Words;
use elara_checkers::{Novelty, Property, Violation};
use elara_scenario::Scenario;
use elara_scenario::known::KnownFailure;

use crate::verdict::Circumstances;

/// Tells the checkers of a run after which violations to continue: all that may not count.
pub fn triage(scenario: &Scenario) -> impl FnMut(&Property, &Violation) -> Novelty + use<> {
    let (known, nodes) = (scenario.known.clone(), scenario.cluster.names.clone());
    let (clients, system) = (scenario.workload.groups().count(), scenario.system.description);
    let mut seen = SortedSet::new();
    move |property, found| {
        let words = Words::of_cluster(&nodes, clients)
            .with_protocol(system.generation_name, system.presentation.message_names);
        let message = words.resolve(&found.message);

        match known.iter().position(|known| known.matches(property.name, &message)) {
            _ if found.damaged.is_some() => Novelty::Tolerated,
            None => Novelty::New,
            // An invariant may be false after every step. But each crash may explain an outage.
            Some(index)
                if known[index].log.is_none()
                    && found.failed_node().is_none()
                    && !seen.insert(index) =>
            {
                Novelty::Repeated
            }
            Some(_) => Novelty::Tolerated,
        }
    }
}

impl Circumstances<'_> {
    /// The known failure that a violation is, if any.
    pub(super) fn known_as(&self, property: &Property, found: &Violation) -> Option<&KnownFailure> {
        let is_logged = |wanted: &str| {
            self.outcome.logged.iter().any(|&(pattern, node, at)| {
                let has_restarted =
                    || self.stops_of(node).any(|stop| at < stop.to && stop.to < found.at);
                pattern == wanted && at <= found.at && !has_restarted()
            })
        };
        self.scenario.known.iter().find(|known| {
            known.matches(property.name, &self.message(found)) && known.log.is_none_or(is_logged)
        })
    }
}
