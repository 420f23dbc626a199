//! Describes one run in code: any [`Node`], any [`Checker`], any fault schedule.
//!
//! The builder returns everything that the simulation knows about the run. To run many seeds, to
//! record failures and to replay them, describe a `Scenario` (`elara::scenario`) instead, with the
//! node as an `OwnSystem` (`elara::system`).

use std::rc::Rc;
use std::time::Duration;

use elara_base::node::Node;
use elara_base::node::host::{Host, Nodes};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::SessionSupport;
use elara_base::trace::{Event, first_difference};
use elara_checkers::{Checker, CheckerOptions, Checkers, RegistryEntry};

use crate::Simulation;
use crate::client::workload::WorkloadOptions;
use crate::options::{RecordingLevel, SimulationOptions};
use crate::outcome::Outcome;
use crate::world::cluster::Cluster;
use crate::world::fault::{Fault, ScheduledFault, Trigger};
use crate::world::options::{DiskOptions, NetworkOptions};

/// Describes a run step by step. The defaults are: no fault, no delay, no client.
pub struct SimulationBuilder {
    host: Box<dyn Fn() -> Box<dyn Host>>,
    options: SimulationOptions,
    checkers: Checkers,
}

/// The first difference between two runs of one seed; `None` stands for the end of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The event of the first run.
    pub first: Option<Event>,
    /// The event of the second run.
    pub second: Option<Event>,
    /// The nodes' descriptions of the two events: the content of a message, the name of a timer.
    pub texts: [String; 2],
}

impl Simulation {
    /// Describes a run of three nodes. `factory` builds a node at each start and restart.
    ///
    /// ```
    /// use elara_base::node::context::Context;
    /// use elara_base::node::{Message, Node};
    /// use elara_base::primitives::ids::NodeId;
    /// use elara_simulation::Simulation;
    ///
    /// /// Greets everyone, once.
    /// struct Greeter;
    ///
    /// #[derive(Clone, Debug, Hash)]
    /// struct Hello;
    /// impl Message for Hello {}
    ///
    /// impl Node for Greeter {
    ///     type Message = Hello;
    ///     type Timer = ();
    ///
    ///     fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
    ///         ctx.broadcast(&Hello);
    ///     }
    ///
    ///     fn on_message(&mut self, _from: NodeId, _hello: Hello, ctx: &mut Context<'_, Self>) {
    ///         ctx.cover("greeted");
    ///     }
    /// }
    ///
    /// let outcome = Simulation::builder(|_| Greeter).nodes(4).seed(7).simulate();
    /// assert_eq!(outcome.coverage["greeted"], 4 * 3);
    /// ```
    pub fn builder<N: Node>(factory: impl Fn(NodeId) -> N + 'static) -> SimulationBuilder {
        let factory = Rc::new(factory);
        let nodes = move || {
            let factory = Rc::clone(&factory);
            Nodes::new(move |node| factory(node))
        };
        SimulationBuilder {
            host: Box::new(move || Box::new(nodes())),
            options: SimulationOptions::default(),
            checkers: Checkers::default(),
        }
    }
}

impl SimulationBuilder {
    /// Sets the number of nodes. Their names are `n1`, `n2` ...
    #[must_use]
    pub fn nodes(mut self, count: usize) -> Self {
        self.options.cluster = Cluster::of_size(count);
        self
    }

    /// Sets the nodes and regions.
    #[must_use]
    pub fn cluster(mut self, cluster: Cluster) -> Self {
        self.options.cluster = cluster;
        self
    }

    /// Sets the seed.
    #[must_use]
    pub fn seed(mut self, seed: u64) -> Self {
        self.options.seed = seed;
        self
    }

    /// Delays each message by `low` to `high`.
    #[must_use]
    pub fn delay(mut self, low: Duration, high: Duration) -> Self {
        self.options.network.link.delay = Distribution::Uniform(low, high);
        self
    }

    /// Drops each message with this probability.
    #[must_use]
    pub fn loss(mut self, loss: Probability) -> Self {
        self.options.network.link.loss = loss;
        self
    }

    /// Sets the network options.
    #[must_use]
    pub fn network(mut self, network: NetworkOptions) -> Self {
        self.options.network = network;
        self
    }

    /// Sets the disk options.
    #[must_use]
    pub fn disk(mut self, disk: DiskOptions) -> Self {
        self.options.disk = disk;
        self
    }

    /// Sets the workload: `count` clients that choose among these weighted operations.
    #[must_use]
    pub fn clients(mut self, count: u32, operations: &[(&str, u32)]) -> Self {
        self.options.workload = WorkloadOptions::of(count, operations);
        self
    }

    /// Sets the workload.
    #[must_use]
    pub fn workload(mut self, workload: WorkloadOptions) -> Self {
        self.options.workload = workload;
        self
    }

    /// Lets clients open a session before their first operation.
    #[must_use]
    pub fn sessions(mut self) -> Self {
        self.options.sessions = SessionSupport::Opened;
        self
    }

    /// Begins this fault at `at`. It lasts until the recovery phase.
    #[must_use]
    pub fn fault(mut self, at: Duration, fault: Fault) -> Self {
        self.options.faults.push(ScheduledFault::new(Instant::ZERO + at, fault));
        self
    }

    /// Arms this fault at `at`: it begins at its trigger, and lasts until the recovery phase.
    #[must_use]
    pub fn fault_on(mut self, at: Duration, trigger: Trigger, fault: Fault) -> Self {
        let scheduled = ScheduledFault::new(Instant::ZERO + at, fault).trigger(Some(trigger));
        self.options.faults.push(scheduled);
        self
    }

    /// Begins this fault at `at`, for the duration `lasts`.
    #[must_use]
    pub fn fault_for(mut self, at: Duration, lasts: Duration, fault: Fault) -> Self {
        let fault = ScheduledFault::new(Instant::ZERO + at, fault).lasting(Some(lasts));
        self.options.faults.push(fault);
        self
    }

    /// Sets how long faults may happen. Then everything is healed.
    #[must_use]
    pub fn duration(mut self, duration: Duration) -> Self {
        self.options.duration = duration;
        self
    }

    /// Sets the limit of the recovery phase.
    #[must_use]
    pub fn recovery(mut self, limit: Duration) -> Self {
        self.options.recovery = limit;
        self
    }

    /// Adds your own checker.
    #[must_use]
    pub fn checker(mut self, checker: impl Checker + 'static) -> Self {
        self.checkers = self.checkers.with(Box::new(checker) as Box<dyn Checker>);
        self
    }

    /// Adds built-in checkers, with their options. Call it before [`checker`](Self::checker).
    #[must_use]
    pub fn checkers(mut self, entries: &[&RegistryEntry], options: CheckerOptions) -> Self {
        assert!(self.checkers.names().next().is_none(), "call `checkers` before `checker`");
        self.checkers = entries.iter().copied().fold(Checkers::new(options), Checkers::with);
        self
    }

    /// Sets how much of the run is recorded.
    #[must_use]
    pub fn recording(mut self, recording: RecordingLevel) -> Self {
        self.options.recording = recording;
        self
    }

    /// Runs the simulation.
    #[must_use]
    pub fn simulate(self) -> Outcome {
        Simulation::with_host(self.options, (self.host)(), self.checkers).run()
    }

    /// Runs twice without checkers, and compares the runs event by event. Returns the digest if
    /// they are equal.
    ///
    /// # Errors
    /// The first event that differs. The code that ran just before it, on the same node, depends on
    /// something besides the seed.
    pub fn check_determinism(&self) -> Result<u64, Box<Difference>> {
        let run = || {
            let options =
                SimulationOptions { recording: RecordingLevel::Trace, ..self.options.clone() };
            Simulation::with_host(options, (self.host)(), Checkers::default()).run()
        };
        let first_run = run();
        let second_run = run();
        let Some((first, second)) = first_difference(&first_run.trace, &second_run.trace) else {
            return Ok(first_run.digest);
        };

        let text = |event: Option<&Event>, run: &Outcome| {
            event.and_then(|event| run.texts.get(&event.number)).cloned().unwrap_or_default()
        };
        let texts = [text(first, &first_run), text(second, &second_run)];
        Err(Box::new(Difference { first: first.cloned(), second: second.cloned(), texts }))
    }
}
