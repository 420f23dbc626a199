//! The event loop. It orders events and runs nodes and clients; [`world`] models the hardware, and
//! checkers observe.
//!
//! ```text
//!             +--------------------- event queue (time, order) <-------------------+
//!             v                                                                    |
//!   arrive / timer / disk / client / fault                                         |
//!             |                                                                    |
//!             v                                                                    |
//!      [ machine ]  busy or paused? -> mailbox, in order                           |
//!             |                                                                    |
//!          handler runs in one call; its effects have times t <= t1 <= t2 ...      |
//!             |                                                                    |
//!             +-- effects at t: carried out now -----------> messages, timers -----+
//!             +-- later ones: pending on the machine ------> one wake-up ----------+
//! ```
//!
//! # Handlers and crash points
//!
//! A handler runs in one call, but each of its disk operations takes virtual time. Its later
//! effects stay pending on the machine, with one queued event for the next of them, and the node is
//! busy until the last. If the process crashes or power fails before, the pending effects are
//! dropped and the disk undoes its later operations. So a node can fail between any two disk
//! operations, although its code is ordinary sequential code.
//!
//! # Modules
//!
//! | module | role |
//! |---|---|
//! | `lifecycle`, `recovery` | start a run, take it through its phases, and end it |
//! | `machine`, `handlers` | hold the state of a node, run its code, and perform its effects |
//! | `packets`, `delivery`, `links` | store messages, move them, and keep connections |
//! | `orphans` | serves the TCP connections of processes that have ended |
//! | `client`, `clients` | model one client, and connect all of them to the event loop |
//! | `faults` | executes the fault schedule |
//! | `steps` | chooses the next event of a stepped run, until the recovery phase |
//! | `servers` | has the parts that only real servers need |
//! | `observe`, `outcome` | pass facts to the trace and the checkers, and hold the result |
//! | `invariants` | shows the memory of the nodes to the invariants |
//! | `limits` | stops a run that would not end |
//! | `inspection` | runs a part of a run, to look inside the machines |
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

use std::ops::ControlFlow;

pub mod client;
mod clients;
mod delivery;
mod faults;
mod handlers;
pub mod inspection;
mod invariants;
mod lifecycle;
mod limits;
mod links;
mod machine;
mod metrics;
mod observe;
pub mod options;
mod orphans;
pub mod outcome;
mod packets;
mod panics;
mod recovery;
mod servers;
mod states;
pub mod steps;
pub mod world;

use elara_base::node::disk::DiskTicket;
use elara_base::node::effects::Effects;
use elara_base::node::host::{Host, NodeHost};
use elara_base::node::timers::TimerKey;
use elara_base::node::{Message, Node};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::queue::EventQueue;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Stage};
use elara_checkers::Checkers;
pub use elara_checkers::PANIC;

use crate::clients::Clients;
use crate::faults::{FaultId, Faults, ScheduleIndex};
use crate::invariants::PendingMachines;
use crate::lifecycle::Lifecycle;
use crate::limits::Budget;
use crate::machine::SimulatedMachine;
use crate::observe::Observer;
use crate::options::{RecordingLevel, SimulationOptions};
use crate::outcome::Outcome;
use crate::packets::Packets;
use crate::panics::catch_node_panic;
use crate::recovery::Recovery;
use crate::states::StateRecorder;
use crate::world::clock::Clocks;
use crate::world::fault::EventFilter;
use crate::world::network::Network;

/// Stands for the cause of a fact to which no trace event has led. Trace events count from 1.
const NO_CAUSE: u64 = 0;

/// An event in the queue. It is small and `Copy`: payloads wait in [`Packets`].
#[derive(Clone, Copy, Debug)]
enum QueuedEvent {
    /// A message reaches the end of its link.
    Arrive(usize),
    /// A timer of a node may fire.
    Timer { node: NodeId, incarnation: u32, timer: TimerKey },
    /// The steps have ended, so the timers of a node that they have held back fire.
    OverdueTimers(NodeId),
    /// The next pending effect of a node is due, or its handler ends.
    Effects(NodeId),
    /// An input was put into the mailbox of a node that may be idle.
    Mailbox(NodeId),
    /// The connections of a machine's earlier processes may have something to send.
    Orphans(NodeId),
    /// A background disk operation ends.
    Disk { node: NodeId, incarnation: u32, ticket: DiskTicket },
    /// The wall clock of a node was set.
    ClockStep { node: NodeId, incarnation: u32 },
    /// A connection may have timed out.
    LinkTimeout { node: NodeId, peer: NodeId },
    /// A client wakes up.
    Client { client: u32, wake_id: u32 },
    /// A client notices that the node of its operation has stopped.
    Disconnect { client: u32, wake_id: u32, node: NodeId },
    /// A scheduled fault is due.
    FaultDue(ScheduleIndex),
    /// An active fault ends.
    FaultEnds(FaultId),
    /// A flapping partition is switched on or off.
    FaultFlaps(FaultId),
    /// A node loses power. The event is stale if `stop_count` is set and no longer matches the
    /// machine's.
    PowerOff { node: NodeId, fault: FaultId, stop_count: Option<u32> },
    /// A stopped node starts. The event is stale if `stop_count` no longer matches the machine's.
    Start { node: NodeId, stop_count: u32 },
    /// A process learns that it should stop.
    StopRequest { node: NodeId, incarnation: u32 },
    /// A process that was asked to stop is killed, if it still runs.
    GraceEnds { node: NodeId, incarnation: u32 },
    /// A rolling upgrade takes its next node.
    UpgradeContinues(FaultId),
    /// Disks are copied for a later `restore`.
    Backup(ScheduleIndex),
    /// Nodes are assigned to the scenario role with this index, and to all roles due at that time.
    Bind(u32),
    /// The recovery phase polls the clients and the checkers.
    PollRecovery,
    /// A node gets the next action of the load in the recovery phase.
    Load(NodeId),
    /// The swarm's scheduler polls the cluster.
    PollSwarm,
    /// The set-up of real servers times out.
    SetupTimeout,
    /// The next phase of the run begins.
    Phase(Stage),
}

/// A whole cluster with network, disks, clocks, power and clients, in one thread.
pub struct Simulation {
    options: SimulationOptions,
    /// The code under test.
    host: Box<dyn Host>,

    // The event loop.
    now: Instant,
    queue: EventQueue<QueuedEvent>,
    lifecycle: Lifecycle,
    budget: Budget,

    // The simulated world.
    /// The machines, indexed by endpoint: first the nodes and then, with real servers, the clients.
    machines: Vec<SimulatedMachine>,
    clocks: Clocks,
    network: Network,
    packets: Packets,

    // The test.
    clients: Clients,
    faults: Faults,
    recovery: Recovery,
    observer: Observer,
    pending_machines: PendingMachines,
    states: StateRecorder,
    /// Whether only steps fire the timers of nodes, so that those need no events in the queue.
    steps_fire_timers: bool,

    // The current event.
    /// A buffer for the current handler's effects.
    effects: Effects,
    /// The trace event that caused what the simulation is doing now (a fault's start or end, a new
    /// phase), or [`NO_CAUSE`].
    cause: u64,
}

impl Simulation {
    /// Creates a cluster of nodes of one type. `factory` builds a node at each start and restart.
    #[must_use]
    pub fn new<N: Node<Message: Message>>(
        options: SimulationOptions,
        factory: impl Fn(NodeId) -> N + 'static,
        checkers: Checkers,
    ) -> Self {
        Self::with_host(options, Box::new(NodeHost::new(factory)), checkers)
    }

    /// Creates a cluster whose processes `host` runs.
    #[must_use]
    pub fn with_host(options: SimulationOptions, host: Box<dyn Host>, checkers: Checkers) -> Self {
        let cluster = &options.cluster;
        let seed = options.seed;
        Self {
            host,
            now: Instant::ZERO,
            queue: EventQueue::default(),
            lifecycle: Lifecycle::new(&options),
            budget: Budget::new(&options),
            machines: cluster.nodes().map(|node| SimulatedMachine::new(node, &options)).collect(),
            clocks: Clocks::new(seed, cluster, &options.clock),
            network: Network::new(seed, cluster, &options.network, &options.client_locations()),
            packets: Packets::default(),
            clients: Clients::new(&options),
            faults: Faults::default(),
            recovery: Recovery::default(),
            observer: Observer::new(&options, checkers),
            pending_machines: PendingMachines::new(cluster),
            states: StateRecorder::new(&options),
            effects: Effects {
                tracing: options.recording >= RecordingLevel::Events
                    || options.watches(|filter| matches!(filter, EventFilter::File(..))),
                watches_logs: !options.watched_lines.is_empty()
                    || options.watches(|filter| matches!(filter, EventFilter::Log(_))),
                tap_interest: options.tap.as_ref().map(|tap| tap.interest()).unwrap_or_default(),
                ..Effects::default()
            },
            steps_fire_timers: false,
            cause: NO_CAUSE,
            options,
        }
    }

    /// Runs all phases.
    #[must_use]
    pub fn run(self) -> Outcome {
        self.run_with_progress(&mut |_| ControlFlow::Continue(()))
    }

    /// Runs all phases, and regularly calls `on_progress` with the current time. If it breaks, the
    /// run is stopped.
    #[must_use]
    pub fn run_with_progress(
        mut self,
        on_progress: &mut dyn FnMut(Instant) -> ControlFlow<()>,
    ) -> Outcome {
        panics::WANTS_BACKTRACE.set(self.options.states_from.is_some());

        if let Err(panic) = catch_node_panic(|| self.run_events(on_progress)) {
            self.record_hits_before_panic(panic.node);
            let dump = self.dump_at_panic(&panic);
            self.observer.record_panic(self.now, &panic, dump);
        }
        self.finish()
    }

    /// The main loop: handles events in the order of time, until the run is over or reaches a
    /// limit. A stepped run first plays its steps, and enters the loop only for its recovery phase.
    fn run_events(&mut self, on_progress: &mut dyn FnMut(Instant) -> ControlFlow<()>) {
        self.begin();

        let mut check_limits = |simulation: &mut Self| {
            if !simulation.budget.is_check_due() {
                return ControlFlow::Continue(());
            }
            simulation.check_limits(on_progress)
        };
        if self.play_steps(&mut check_limits).is_break() {
            return;
        }

        while !self.is_over() && check_limits(self).is_continue() {
            let Some((at, event)) = self.queue.pop() else { break };
            self.budget.count_event();
            self.dispatch(at, event);
        }
    }

    /// Advances the clock to the time of an event, and handles the event.
    fn dispatch(&mut self, at: Instant, event: QueuedEvent) {
        assert!(self.now <= at, "time never goes back");
        self.now = at;

        match event {
            QueuedEvent::Arrive(packet) => self.on_arrival(packet),
            QueuedEvent::Timer { node, incarnation, timer } => {
                self.on_timer(node, incarnation, timer);
            }
            QueuedEvent::OverdueTimers(node) => self.fire_overdue_timers(node),
            QueuedEvent::Effects(node) => self.wake_machine(node),
            QueuedEvent::Mailbox(node) => self.drain_mailbox(node),
            QueuedEvent::Orphans(node) => self.poll_orphans(node),
            QueuedEvent::Disk { node, incarnation, ticket } => {
                self.on_background_sync_end(node, incarnation, ticket);
            }
            QueuedEvent::ClockStep { node, incarnation } => self.on_clock_step(node, incarnation),
            QueuedEvent::LinkTimeout { node, peer } => self.on_link_timeout(node, peer),
            QueuedEvent::Client { client, wake_id } => self.wake_client(client, wake_id),
            QueuedEvent::Disconnect { client, wake_id, node } => {
                self.disconnect(client, wake_id, node);
            }
            QueuedEvent::FaultDue(index) => self.on_fault_due(index),
            QueuedEvent::FaultEnds(_) | QueuedEvent::FaultFlaps(_)
                if self.are_faults_permanent() => {}
            QueuedEvent::FaultEnds(fault) => self.end_fault(fault),
            QueuedEvent::FaultFlaps(fault) => self.toggle_flapping_fault(fault),
            QueuedEvent::PowerOff { node, fault, stop_count } => {
                self.power_off(node, fault, stop_count);
            }
            QueuedEvent::Start { node, stop_count } => self.restart(node, stop_count),
            QueuedEvent::StopRequest { node, incarnation } => {
                self.deliver_stop_request(node, incarnation);
            }
            QueuedEvent::GraceEnds { node, incarnation } => self.on_grace_over(node, incarnation),
            QueuedEvent::UpgradeContinues(fault) => self.upgrade_next_node(fault),
            QueuedEvent::Backup(index) => self.make_backup(index),
            QueuedEvent::Bind(first) => self.bind_roles(first),
            QueuedEvent::SetupTimeout => self.give_up_setup(" within `setup-timeout`"),
            // This event only observes the run, so it is not counted.
            QueuedEvent::Load(node) => self.on_load_due(node),
            QueuedEvent::PollRecovery => {
                self.budget.refund_event();
                self.poll_recovery();
            }
            // A replay of a swarm's schedule has neither polls nor their redundant phase changes.
            // They are not counted, so that both runs have the same number of events.
            QueuedEvent::PollSwarm => {
                self.budget.refund_event();
                self.poll_swarm();
            }
            QueuedEvent::Phase(phase) if !self.is_phase_due(phase) => self.budget.refund_event(),
            QueuedEvent::Phase(phase) => self.enter_phase(phase),
        }
    }

    /// Fires the node's timers whose deadlines have passed, the earliest first.
    fn fire_overdue_timers(&mut self, node: NodeId) {
        let now = self.now;
        while self.fire_timer_before(node, now) {}
    }

    /// Runs `act` with this trace event as the cause of the facts that it records.
    fn with_cause<R>(&mut self, cause: u64, act: impl FnOnce(&mut Self) -> R) -> R {
        let outer_cause = std::mem::replace(&mut self.cause, cause);
        let result = act(self);
        self.cause = outer_cause;
        result
    }

    fn enter_phase(&mut self, phase: Stage) {
        self.lifecycle.enter(phase);
        match phase {
            Stage::Calm => {}
            Stage::Chaos => {
                self.record(NO_CAUSE, None, Fact::PhaseBegan(Stage::Chaos));
                self.clients.iter_mut().for_each(|slot| slot.client.end_warm_up(self.now));
            }
            Stage::Recovery => self.begin_recovery(),
        }
    }
}
