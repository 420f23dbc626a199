//! Systems under test. A system creates the nodes of a run from the settings of a scenario.
//!
//! elara's own systems are found by name. Library users build theirs in code, with [`OwnSystem`];
//! both run in the same way.

use std::fmt;
use std::sync::Arc;

use elara_base::book::ShippedSystem;
use elara_base::claim::Role;
use elara_base::node::Node;
use elara_base::node::host::{Host, Nodes, RoleOf};
use elara_base::primitives::ids::NodeId;
use elara_base::system::{DEFAULT_DESCRIPTION, Description, SystemConfig};
use elara_base::trace::FaultKind;
use elara_checkers::invariant::{
    Invariant, InvariantResult, NodeStates, StateFormat, debug_format,
};
use elara_checkers::{Checker, Property, When};
use elara_scenario::book::SYSTEMS;
use elara_scenario::systems::SystemChoice;

use crate::RunError;

/// A system under test. One value serves many runs, on several threads.
///
/// Build one with [`OwnSystem`]. Only elara implements this trait.
pub trait System: Sync {
    /// The description of the system.
    fn description(&self) -> &'static Description;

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
    fn checkers(&self, _config: &SystemConfig) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }

    /// The system's invariants over the memory of its nodes.
    #[doc(hidden)]
    fn invariants(&self) -> &[Invariant] {
        &[]
    }

    /// The format of the memory of its nodes, if reports show it.
    #[doc(hidden)]
    fn state_format(&self) -> Option<StateFormat> {
        None
    }

    /// The properties of the system's own checkers and invariants.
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

/// Builds a node each time it starts.
type NodeFactory<N> = dyn Fn(NodeId, &SystemConfig) -> N + Send + Sync;

/// Builds a checker for each run.
type CheckerFactory = dyn Fn() -> Box<dyn Checker> + Send + Sync;

/// A system of your own nodes and checkers.
pub struct OwnSystem<N> {
    description: &'static Description,
    factory: Arc<NodeFactory<N>>,
    checkers: Vec<Box<CheckerFactory>>,
    invariants: Vec<Invariant>,
    state_format: Option<StateFormat>,
    role_of: Option<RoleOf<N>>,
}

impl<N: Node> OwnSystem<N> {
    /// A system without a description. `factory` builds a node each time it starts.
    #[must_use]
    pub fn new(factory: impl Fn(NodeId) -> N + Send + Sync + 'static) -> Self {
        Self::described(&DEFAULT_DESCRIPTION, move |node, _| factory(node))
    }

    /// A system with this description. `factory` also gets the settings of the scenario.
    #[must_use]
    pub fn described(
        description: &'static Description,
        factory: impl Fn(NodeId, &SystemConfig) -> N + Send + Sync + 'static,
    ) -> Self {
        Self {
            description,
            factory: Arc::new(factory),
            checkers: Vec::new(),
            invariants: Vec::new(),
            state_format: None,
            role_of: None,
        }
    }

    /// States how to read the generation (term, view, ballot) and the role of a node from its
    /// state, instead of calling `claim_role` in its handlers.
    ///
    /// The swarm then aims at new leaders, which finds deep bugs far sooner, and `election-safety`
    /// checks that no generation has two leaders.
    #[must_use]
    pub fn role(self, role_of: fn(&N) -> (u64, Role)) -> Self {
        Self { role_of: Some(role_of), ..self }
    }

    /// Shows the `Debug` text of each node in the report page, and at a panic or a false
    /// invariant. [`always`](Self::always) and [`eventually`](Self::eventually) imply it.
    #[must_use]
    pub fn show_state(self) -> Self
    where
        N: fmt::Debug,
    {
        Self { state_format: Some(debug_format::<N>()), ..self }
    }

    /// Adds a safety invariant: `holds` must be true after every handler of every node.
    ///
    /// Each run gets its own clone of the closure, so it can remember earlier states in variables
    /// that it has captured with `move`.
    #[must_use]
    pub fn always<R: InvariantResult>(
        mut self,
        name: &'static str,
        holds: impl FnMut(&NodeStates<'_, N>) -> R + Clone + Send + Sync + 'static,
    ) -> Self
    where
        N: fmt::Debug,
    {
        self.invariants.push(Invariant::new(name, When::Always, holds));
        self.show_state()
    }

    /// Adds a liveness property: when the faults are over, `holds` must become true and stay true.
    /// It sees the nodes that the recovery phase has healed. `"checks": "safety"` leaves it out.
    ///
    /// The run ends once it has held for half a second, and one seed in eight waits for a twelfth
    /// of `recovery`. It is violated if that does not happen within the scenario's `recovery`.
    #[must_use]
    pub fn eventually<R: InvariantResult>(
        mut self,
        name: &'static str,
        holds: impl FnMut(&NodeStates<'_, N>) -> R + Clone + Send + Sync + 'static,
    ) -> Self
    where
        N: fmt::Debug,
    {
        self.invariants.push(Invariant::new(name, When::Eventually, holds));
        self.show_state()
    }

    /// Adds a coverage point: `holds` must be true at some moment of some run. If it never is, a
    /// test over many seeds fails, and a sweep names it.
    #[must_use]
    pub fn sometimes<R: InvariantResult>(
        mut self,
        name: &'static str,
        holds: impl FnMut(&NodeStates<'_, N>) -> R + Clone + Send + Sync + 'static,
    ) -> Self {
        self.invariants.push(Invariant::new(name, When::Sometimes, holds));
        self
    }

    /// Adds a checker, built for each run. If it has nothing to check, the run is *unknown*.
    #[must_use]
    pub fn checker<C: Checker + 'static>(
        mut self,
        build: impl Fn() -> C + Send + Sync + 'static,
    ) -> Self {
        self.checkers.push(Box::new(move || Box::new(build())));
        self
    }
}

impl<N: Node> System for OwnSystem<N> {
    fn description(&self) -> &'static Description {
        self.description
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        let factory = Arc::clone(&self.factory);
        Box::new(Nodes::new(move |node| factory(node, &config)).with_roles(self.role_of))
    }

    fn checkers(&self, _: &SystemConfig) -> Vec<Box<dyn Checker>> {
        self.checkers.iter().map(|build| build()).collect()
    }

    fn state_format(&self) -> Option<StateFormat> {
        self.state_format
    }

    fn invariants(&self) -> &[Invariant] {
        &self.invariants
    }
}
