//! Systems under test. A system creates the nodes of a run from the settings of a scenario.
//!
//! elara's own systems are found by name. Users build theirs in code, as a `Cluster`; both run in
//! the same way.

use elara_base::book::ShippedSystem;
use elara_base::node::host::Host;
use elara_base::system::{Description, SystemConfig};
use elara_base::trace::FaultKind;
use elara_checkers::invariant::{Invariant, StateFormat};
use elara_checkers::{Checker, Property};
use elara_scenario::book::SYSTEMS;
use elara_scenario::systems::SystemChoice;
use elara_scenario::{Scenario, ScenarioError};

use crate::RunError;

/// A system under test. One value serves many runs, on several threads.
///
/// Build one as a `Cluster`. Only elara implements this trait.
pub trait System: Sync {
    /// The description of the system.
    #[doc(hidden)]
    fn description(&self) -> &'static Description;

    /// The scenario of a test that names none. Only a user's cluster has one.
    #[doc(hidden)]
    fn default_scenario(&self) -> Option<Result<Scenario, ScenarioError>> {
        None
    }

    /// A digest of all on which the default scenario depends, if deriving that takes runs of the
    /// nodes. Two systems of one process with the same digest have the same default scenario.
    #[doc(hidden)]
    fn default_scenario_digest(&self) -> Option<u64> {
        None
    }

    /// Creates the nodes of one run. They are not started yet.
    #[doc(hidden)]
    fn host(&self, config: SystemConfig) -> Box<dyn Host>;

    /// Calls `run` once, on the thread that the nodes of a run with this seed need.
    #[doc(hidden)]
    fn enclose(&self, _seed: u64, run: Box<dyn FnOnce() + Send + '_>) {
        run();
    }

    /// Called before each run. A system whose first run differs from later ones, because of lazy
    /// statics for example, calls `run` here to make a throwaway run.
    #[doc(hidden)]
    fn warm_up(&self, _run: &dyn Fn()) {}

    /// The usual reasons why two runs of its nodes differ, each with its remedy.
    #[doc(hidden)]
    fn leaks(&self) -> Vec<&'static str> {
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

    /// Checks before a run that this machine can run the nodes.
    ///
    /// # Errors
    /// The reason why it cannot, and the fix.
    #[doc(hidden)]
    fn check_machine(&self) -> Result<(), String> {
        Ok(())
    }

    /// A notice with the loss and the remedy, if the nodes run here with a restriction.
    #[doc(hidden)]
    fn machine_notice(&self) -> Option<&'static str> {
        None
    }

    /// Checks before a run that what the options name exists on this machine, such as a program.
    ///
    /// # Errors
    /// The name of the missing file or command, and the fix.
    #[doc(hidden)]
    fn check_options(&self, _config: &SystemConfig) -> Result<(), String> {
        Ok(())
    }

    /// Checks before a run that its nodes have the code that this kind of fault calls.
    ///
    /// # Errors
    /// The missing part, and the fix.
    #[doc(hidden)]
    fn check_fault(&self, _kind: FaultKind) -> Result<(), String> {
        Ok(())
    }

    /// Checks before a run that the command of a fault `administer` can be started.
    ///
    /// # Errors
    /// The name of the missing program, and the fix.
    #[doc(hidden)]
    fn check_command(&self, _command: &str) -> Result<(), String> {
        Ok(())
    }
}

impl System for ShippedSystem {
    fn description(&self) -> &'static Description {
        self.description
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        (self.host)(config)
    }
}

/// The systems that come with elara.
#[must_use]
pub fn all() -> Vec<&'static dyn System> {
    SYSTEMS.iter().map(|system| system as &dyn System).collect()
}

/// Finds the system of a scenario among those that come with elara.
///
/// # Errors
/// The system exists only in the code of a test.
pub fn shipped(choice: &SystemChoice) -> Result<&'static dyn System, RunError> {
    let found = all().into_iter().find(|system| system.description() == choice.description);
    found.ok_or_else(|| {
        let name = choice.name();
        RunError::new(format!("the system `{name}` is built in code; run the test that defines it"))
    })
}
