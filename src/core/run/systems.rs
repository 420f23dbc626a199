//! Systems under test. A system creates the nodes of a run from the settings of a scenario.

use std::sync::Arc;

use elara_base::book::ShippedSystem;
use elara_base::node::host::Host;
use elara_base::system::inputs::ReadInputs;
use elara_base::system::{Description, SystemConfig};
use elara_base::trace::FaultKind;
use elara_checkers::invariant::{Invariant, StateFormat};
use elara_checkers::{Checker, Property};
use elara_scenario::{Scenario, ScenarioError};

use crate::RunError;
use crate::options::RunOptions;
use crate::programs::Programs;
use crate::report::ProcessorUsage;

/// A system under test. One value serves many runs, on several threads.
///
/// Build one as a `Cluster`. Only elara implements this trait.
pub trait System: Sync {
    /// The description of the system.
    #[doc(hidden)]
    fn description(&self) -> &Arc<Description>;

    /// The scenario of a test that names none. Only a user's cluster has one.
    #[doc(hidden)]
    fn default_scenario(&self) -> Option<Result<Scenario, ScenarioError>> {
        None
    }

    /// A digest of all but the description on which the default scenario depends, if deriving that
    /// takes runs of the nodes. Two systems of one process with the same description and the same
    /// digest have the same default scenario.
    #[doc(hidden)]
    fn default_scenario_digest(&self) -> Option<u64> {
        None
    }

    /// Creates the nodes of one run. They are not started yet.
    #[doc(hidden)]
    fn host(&self, config: SystemConfig) -> Box<dyn Host>;

    /// Calls `run`, which simulates the `planned` run, in the surroundings that the nodes need: on
    /// a thread of its own, for example. All that is special about a kind of host belongs here.
    ///
    /// # Errors
    /// That of `run`; or why this machine or these nodes cannot make the run, with the fix.
    #[doc(hidden)]
    fn around_run(&self, _planned: &PlannedRun<'_>, run: Simulate<'_>) -> HostResult {
        run().map(|()| HostRecord::default())
    }

    /// The likely reasons why two runs of its nodes differ, with their remedies.
    #[doc(hidden)]
    fn leaks(&self) -> Vec<String> {
        Vec::new()
    }

    /// Creates the system's own checkers for one run, in addition to elara's.
    #[doc(hidden)]
    fn checkers(&self, _config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }

    /// The system's invariants over the memory of its nodes.
    #[doc(hidden)]
    fn invariants(&self) -> &[Invariant] {
        &[]
    }

    /// The format of the memory of its nodes.
    #[doc(hidden)]
    fn state_format(&self) -> StateFormat {
        StateFormat::default()
    }

    /// The properties of the system's own checkers and invariants.
    #[doc(hidden)]
    fn properties(&self) -> Vec<Property> {
        let checkers = self.checkers(&SystemConfig::default_of(self.description()));
        let invariants = self.invariants().iter().map(|invariant| invariant.property);
        checkers.iter().map(|checker| checker.property()).chain(invariants).collect()
    }

    /// A notice with the loss and the remedy, if the nodes run here with a restriction.
    #[doc(hidden)]
    fn machine_notice(&self) -> Option<&'static str> {
        None
    }

    /// The runner of its nodes, if they are real programs.
    #[doc(hidden)]
    fn programs(&self) -> Option<&dyn Programs> {
        None
    }
}

/// A run whose random choices are made, as [`System::around_run`] sees it.
pub struct PlannedRun<'a> {
    /// The system that makes it.
    pub system: &'a dyn System,
    /// The scenario, without the choices of this seed.
    pub scenario: &'a Scenario,
    /// The options of the run.
    pub options: &'a RunOptions,
    /// The seed.
    pub seed: u64,
    /// The settings of the nodes.
    pub config: &'a SystemConfig,
    /// The kinds of faults that it has, or may have with another seed.
    pub fault_kinds: &'a [FaultKind],
    /// Whether it only shows the times of the nodes, for the default scenario.
    pub is_measuring: bool,
}

/// Simulates a [`PlannedRun`]. The result of the latest call counts.
pub type Simulate<'a> = &'a mut (dyn FnMut() -> Result<(), RunError> + Send);

/// The result of [`System::around_run`].
pub type HostResult = Result<HostRecord, RunError>;

/// The facts about a run that only its host knows.
#[derive(Default)]
pub struct HostRecord {
    /// The real files that its programs have read.
    pub inputs: Option<Arc<dyn ReadInputs>>,
    /// Their real cost, if the options ask for it.
    pub usage: Option<ProcessorUsage>,
    /// Whether nothing has stopped the real system calls of a service in process.
    pub is_unguarded: bool,
    /// Why the statics of its Rust code could not be checked.
    pub unseen_statics: Option<&'static str>,
    /// The statics that its Rust code changes, with the remedy, if the options ask for them.
    pub shared_statics: Option<String>,
}

impl System for ShippedSystem {
    fn description(&self) -> &Arc<Description> {
        &self.description
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        (self.host)(config)
    }
}
