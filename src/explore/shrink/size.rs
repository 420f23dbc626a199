//! The measures by which a shrunk run is compared with the original one.

use elara_run::report::{FaultOrigin, RunReport};
use elara_scenario::Scenario;

use crate::shrink::lists;

/// The size of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of faults in the schedule, or among the steps.
    pub faults: usize,
    /// The number of steps, if the run is stepped.
    pub steps: Option<usize>,
    /// The number of operations in the script; without a script, those that clients invoked before
    /// the final reads.
    pub operations: usize,
    /// The number of clients.
    pub clients: u32,
    /// The number of nodes.
    pub nodes: usize,
    /// The virtual time of the run, in nanoseconds.
    pub virtual_ns: u64,
    /// The number of events.
    pub events: u64,
}

impl Size {
    pub(super) fn of(scenario: &Scenario, run: &RunReport) -> Self {
        // A client may retry an operation many times, but the script has it once.
        let script = scenario.workload.script.as_ref();
        let unlisted = run.overview.faults.iter().filter(|span| {
            matches!(span.origin, FaultOrigin::Step | FaultOrigin::Script)
                && !span.fault.is_repair()
        });
        Self {
            faults: scenario.faults.len() + unlisted.count(),
            steps: scenario.steps.as_ref().map(Vec::len),
            operations: script.map_or_else(|| run.invoked().count(), Vec::len),
            clients: lists::client_count(scenario),
            nodes: scenario.cluster.size(),
            virtual_ns: run.virtual_ns,
            events: run.events,
        }
    }
}
