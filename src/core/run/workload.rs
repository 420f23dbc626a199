//! The constraints that a workload's checkers put on its clients, and what they leave unchecked.

use elara_checkers::histories::causal_consistency;
use elara_scenario::Scenario;
use elara_workloads::bank::BANK;
use elara_workloads::level::Level;
use elara_workloads::resolve;
use elara_workloads::transactions::data_type;

use crate::report::Overview;

/// Forbids clients to repeat an update if any checker looks up the write behind each read. Such a
/// checker cannot judge a value that is written twice.
pub(crate) fn with_unique_writes(mut scenario: Scenario) -> Scenario {
    let workload = &scenario.workload;
    let system = scenario.system.description.clone();

    let is_transaction = |name| {
        let (defining_workload, _) = resolve(workload.kind.as_ref(), name);
        data_type(&defining_workload).is_some()
    };
    let mut functions = workload.called_functions();
    functions.sort_unstable();
    functions.dedup();

    let promised = system.promised().iter().chain(system.invariants).copied();
    let mut checkers = promised.chain(scenario.checks.listed().iter().map(String::as_str));

    scenario.workload.once |= functions.into_iter().any(is_transaction)
        || scenario.levels().iter().any(Level::looks_up_writers)
        || checkers.any(|name| name == causal_consistency::NAME);
    scenario
}

impl Overview {
    /// A property that a reader might take for checked, though the workload's level leaves it out.
    #[must_use]
    #[doc(hidden)]
    pub fn unchecked_property(&self) -> Option<&'static str> {
        (self.workload == Some(BANK) && !self.levels.iter().any(Level::is_search)).then_some(
            "whether each transfer took effect; `--set workload.consistency=linearizable` checks \
             that",
        )
    }
}
