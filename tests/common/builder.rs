//! Describes one run in code: any [`Node`], any [`Checker`], any fault schedule.
//!
//! The tests of the event loop use it to look at everything that a simulation knows about its run.

use std::time::Duration;

use elara_base::node::host::{Host, NodeHost};
use elara_base::node::{Message, Node};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::SessionSupport;
use elara_checkers::{Checker, CheckerOptions, Checkers, RegistryEntry};
use elara_simulation::Simulation;
use elara_simulation::client::workload::WorkloadOptions;
use elara_simulation::options::{RecordingLevel, SimulationOptions};
use elara_simulation::outcome::Outcome;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, ScheduledFault, Trigger};
use elara_simulation::world::options::{DiskOptions, NetworkOptions};

/// Describes a run step by step. The defaults are: no fault, no delay, no client.
#[must_use]
pub struct SimulationBuilder {
    host: Box<dyn Host>,
    options: SimulationOptions,
    checkers: Checkers,
}

impl SimulationBuilder {
    /// Describes a run of three nodes. `factory` builds a node at each start and restart.
    pub fn new<N: Node<Message: Message>>(factory: impl Fn(NodeId) -> N + 'static) -> Self {
        Self {
            host: Box::new(NodeHost::new(factory)),
            options: SimulationOptions::default(),
            checkers: Checkers::default(),
        }
    }

    /// Sets the number of nodes. Their names are `n1`, `n2` ...
    pub fn nodes(mut self, count: usize) -> Self {
        self.options.cluster = Topology::of_size(count);
        self
    }

    /// Sets the nodes and regions.
    pub fn cluster(mut self, cluster: Topology) -> Self {
        self.options.cluster = cluster;
        self
    }

    /// Sets the seed.
    pub fn seed(mut self, seed: u64) -> Self {
        self.options.seed = seed;
        self
    }

    /// Delays each message by `low` to `high`.
    pub fn delay(mut self, low: Duration, high: Duration) -> Self {
        self.options.network.link.delay = Distribution::Uniform(low, high);
        self
    }

    /// Drops each message with this probability.
    pub fn loss(mut self, loss: Probability) -> Self {
        self.options.network.link.loss = loss;
        self
    }

    /// Sets the network options.
    pub fn network(mut self, network: NetworkOptions) -> Self {
        self.options.network = network;
        self
    }

    /// Sets the disk options.
    pub fn disk(mut self, disk: DiskOptions) -> Self {
        self.options.disk = disk;
        self
    }

    /// Sets the workload: `count` clients that choose among these weighted operations.
    pub fn clients(mut self, count: u32, operations: &[(&str, u32)]) -> Self {
        self.options.workload = WorkloadOptions::of(count, operations);
        self
    }

    /// Sets the workload.
    pub fn workload(mut self, workload: WorkloadOptions) -> Self {
        self.options.workload = workload;
        self
    }

    /// Lets clients open a session before their first operation.
    pub fn sessions(mut self) -> Self {
        self.options.sessions = SessionSupport::Required;
        self
    }

    /// Begins this fault at `at`. It lasts until the recovery phase.
    pub fn fault(mut self, at: Duration, fault: ConcreteFault) -> Self {
        self.options.faults.push(ScheduledFault::new(Instant::ZERO + at, fault));
        self
    }

    /// Arms this fault at `at`: it begins at its trigger, and lasts until the recovery phase.
    pub fn fault_on(mut self, at: Duration, trigger: Trigger, fault: ConcreteFault) -> Self {
        let scheduled = ScheduledFault::new(Instant::ZERO + at, fault).trigger(Some(trigger));
        self.options.faults.push(scheduled);
        self
    }

    /// Begins this fault at `at`, for the duration `lasts`.
    pub fn fault_for(mut self, at: Duration, lasts: Duration, fault: ConcreteFault) -> Self {
        let fault = ScheduledFault::new(Instant::ZERO + at, fault).lasting(Some(lasts));
        self.options.faults.push(fault);
        self
    }

    /// Sets how long faults may happen. Then everything is healed.
    pub fn duration(mut self, duration: Duration) -> Self {
        self.options.duration = duration;
        self
    }

    /// Sets the limit of the recovery phase.
    pub fn recovery(mut self, limit: Duration) -> Self {
        self.options.recovery = limit;
        self
    }

    /// Adds your own checker.
    pub fn checker(mut self, checker: impl Checker + 'static) -> Self {
        self.checkers = self.checkers.with(Box::new(checker) as Box<dyn Checker>);
        self
    }

    /// Adds built-in checkers, with their options. Call it before [`checker`](Self::checker).
    pub fn checkers(mut self, entries: &[&RegistryEntry], options: CheckerOptions) -> Self {
        assert!(self.checkers.names().next().is_none(), "call `checkers` before `checker`");
        self.checkers = entries.iter().copied().fold(Checkers::new(options), Checkers::with);
        self
    }

    /// Sets how much of the run is recorded.
    pub fn recording(mut self, recording: RecordingLevel) -> Self {
        self.options.recording = recording;
        self
    }

    /// Runs the simulation.
    pub fn simulate(self) -> Outcome {
        Simulation::with_host(self.options, self.host, self.checkers).run()
    }
}
