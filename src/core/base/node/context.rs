//! The interface of a node during a handler.

mod disk;

use std::time::Duration;

use crate::claim::{Claim, Role};
pub use crate::node::context::disk::Disk;
pub(super) use crate::node::context::disk::Subject;
use crate::node::disk::DiskDriver;
use crate::node::effects::{Effect, Effects, Outbox, Stop, TimerUpdate};
use crate::node::incident::Incident;
use crate::node::intervention::InterventionResult;
use crate::node::network::NetworkConditions;
use crate::node::note::{Note, NoteKind};
use crate::node::script::ScriptOrder;
use crate::node::tap::{TapInterest, Tapped};
use crate::node::{INITIAL_VERSION, Node, Reply, ReplyToken};
use crate::primitives::ids::{Generation, GroupId, NodeId};
use crate::primitives::random::Stream;
use crate::primitives::text::Text;
use crate::primitives::time::{LinearClock, LocalTime, WallReading};

/// A timer with this delay never fires. The times of a run end at 584 years.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);

/// The common methods of [`Context`] and [`Machine`]. They are methods of both (without `Deref`),
/// so that `ctx.reply(token, answer(ctx.now()))` compiles.
macro_rules! machine_methods {
    ($($captured:tt)*) => {
        /// This node.
        #[must_use]
        pub fn id(&self) -> NodeId {
            self.machine_ref().node
        }

        /// The replication group (a shard, say) for which this handler runs. It is group 0 unless
        /// the node is split into parts.
        #[must_use]
        pub fn group(&self) -> GroupId {
            self.machine_ref().group
        }

        /// The number of nodes of all kinds, including this one.
        #[must_use]
        pub fn cluster_size(&self) -> usize {
            self.machine_ref().nodes as usize
        }

        /// All declared nodes in order, including this one.
        pub fn nodes(&self) -> impl Iterator<Item = NodeId> + $($captured)* {
            (0..self.machine_ref().nodes).map(NodeId)
        }

        /// All declared nodes in order, except this one.
        pub fn peers(&self) -> impl Iterator<Item = NodeId> + $($captured)* {
            let me = self.id();
            self.nodes().filter(move |&node| node != me)
        }

        /// Whether this is the node's first start, or all earlier starts were interrupted. In both
        /// cases an empty disk does not mean data loss. A start is complete when `on_start` has
        /// ended and each [`Recovering`](Claim::Recovering) claim was followed by
        /// [`Recovered`](Claim::Recovered). The value stays the same until the next start.
        #[must_use]
        pub fn is_first_start(&self) -> bool {
            self.machine_ref().first_start
        }

        /// The node's software version: `"initial"`, until an `upgrade` fault restarts the
        /// node with another version. The value stays the same until the next start.
        #[must_use]
        pub fn version(&self) -> &'static str {
            self.machine_ref().version
        }

        /// The reading of this node's monotonic clock. It drifts, but never goes back. It starts at
        /// 0 with each process.
        #[must_use]
        pub fn now(&self) -> LocalTime {
            self.machine_ref().clock.local(self.machine_ref().effects.now)
        }

        /// The reading of this node's wall clock, with its error bound. It may be wrong, and may go
        /// back.
        #[must_use]
        pub fn wall_clock(&self) -> WallReading {
            self.machine_ref().clock.wall(self.machine_ref().effects.now)
        }

        /// This node's random stream.
        pub fn random(&mut self) -> &mut Stream {
            self.machine().random
        }

        /// Answers a client. The client ignores replies to an operation that has ended.
        pub fn reply(&mut self, token: ReplyToken, reply: Reply) {
            self.machine().effects.push(Effect::Reply(token, reply));
        }

        /// This node's disk.
        pub fn disk(&mut self) -> Disk<'_> {
            let machine = self.machine();
            Disk { driver: machine.disk, effects: machine.effects, group: machine.group }
        }

        /// Tells the checkers a fact about this node, such as that it has committed an index. Make
        /// a claim only once it is true.
        pub fn claim(&mut self, claim: impl Into<Claim>) {
            let machine = self.machine();
            machine.effects.push(Effect::Claim(machine.group, claim.into()));
        }

        /// Claims a role in a generation (term in Raft), for the checker `election-safety` and for
        /// faults that target the `leader`.
        pub fn claim_role(&mut self, generation: Generation, role: Role) {
            self.claim(Claim::Role { generation, role, reason: None });
        }

        /// Records that a coverage point was reached, for example `wal.torn-tail-cut`. A scenario
        /// can list coverage points that a run must reach.
        pub fn cover(&mut self, name: &'static str) {
            self.machine().effects.push(Effect::CoveragePoint(name));
        }

        /// Whether a fault of the scenario makes this point in the code fail now: an early timeout,
        /// a full buffer, a rare path. Declare the name with `fault_point` of the cluster. It
        /// becomes a coverage point when it fires.
        #[must_use]
        pub fn fault_point(&mut self, name: &'static str) -> bool {
            let fires = self.machine_ref().fault_points.iter().any(|(_, point)| *point == name);
            if fires {
                self.cover(name);
            }
            fires
        }

        /// Adds a note to the trace. `note` is only called if a trace is kept.
        pub fn note<N: Into<Note>>(&mut self, note: impl FnOnce() -> N) {
            let machine = self.machine();
            machine.effects.note(machine.group, note);
        }

        /// Like [`note`](Self::note), but `note` may return `None`. Use it if the condition for the
        /// note is expensive to compute.
        pub fn note_if(&mut self, note: impl FnOnce() -> Option<Note>) {
            let machine = self.machine();
            machine.effects.note_if(machine.group, note);
        }

        /// Writes a line to this node's log. The trace shows it, and the trigger `log` can wait for
        /// it.
        pub fn log(&mut self, line: &str) {
            self.note(|| Note::from(Text::quotation(line)).kind(NoteKind::Log));
            if self.machine_ref().effects.watches_logs {
                self.machine().effects.push(Effect::Log(line.into()));
            }
        }

        /// Stops this node now, like a process that exits (because its disk is damaged, say). The
        /// handler still returns normally, but its later effects are dropped.
        pub fn stop(&mut self, reason: &'static str) {
            self.machine().effects.push(Effect::Stop(Stop::Exit(reason)));
        }

        /// Shuts this node down gracefully, after [`on_stop`](Node::on_stop). As with
        /// [`stop`](Self::stop), the later effects of the handler are dropped.
        pub fn shut_down(&mut self) {
            self.machine().effects.push(Effect::Stop(Stop::Shutdown));
        }
    };
}

/// A node's interface during one handler: its [`Machine`], with messages and timers of the node's
/// types.
///
/// A handler starts after its processor time (none, by default). During the handler, only disk
/// operations take time: after a `ctx.disk().sync(file)?` of 3 ms, [`now`](Machine::now) is 3 ms
/// later, and so are all further effects.
pub type Context<'a, N> = PartContext<'a, <N as Node>::Message, <N as Node>::Timer>;

/// The interface of a part of a node: a [`Context`] with the part's own message type `M` and timer
/// type `T`.
///
/// A node may consist of parts (several replicated logs, a failure detector ...). Each is a plain
/// value with its own handlers, which the node calls through [`part`](Self::part).
pub struct PartContext<'a, M, T> {
    machine: Machine<'a>,
    outbox: &'a mut Outbox<M, T>,
}

impl<'a, M, T> PartContext<'a, M, T> {
    /// The interface for one handler.
    #[doc(hidden)]
    pub const fn new(machine: Machine<'a>, outbox: &'a mut Outbox<M, T>) -> Self {
        Self { machine, outbox }
    }

    /// The machine without messages and timers, for code that is independent of the node's types:
    /// state machines, stores.
    pub const fn machine(&mut self) -> &mut Machine<'a> {
        &mut self.machine
    }

    const fn machine_ref(&self) -> &Machine<'a> {
        &self.machine
    }

    machine_methods!(use<M, T>);

    /// Sends a message. The network may lose, delay, duplicate or damage it. A message to the node
    /// itself arrives immediately after this handler. A message to a node that does not exist ends
    /// the test with an error.
    pub fn send(&mut self, to: NodeId, message: M) {
        self.machine.effects.push(Effect::Send(to));
        self.outbox.messages.push(message);
    }

    /// Supplies the message of the earliest [`Machine::announce_send`] that has none. It must
    /// precede any later [`send`](Self::send).
    #[doc(hidden)]
    pub fn complete_send(&mut self, message: M) {
        self.outbox.messages.push(message);
    }

    /// [Sends](Self::send) each message to its receiver, which is a [`NodeId`] or its number.
    pub fn send_all(&mut self, messages: impl IntoIterator<Item = (impl Into<NodeId>, M)>) {
        for (to, message) in messages {
            self.send(to.into(), message);
        }
    }

    /// Sends a message to all peers.
    pub fn broadcast(&mut self, message: &M)
    where
        M: Clone,
    {
        for peer in self.peers() {
            self.send(peer, message.clone());
        }
    }

    /// Closes the connection to a peer, for example after a protocol error. What this node has sent
    /// so far still arrives, and all else on that connection is lost. The network then
    /// opens a new connection, and both nodes get [`Up`](crate::node::LinkState::Up).
    ///
    /// Without ordered links, or if there is no such peer, the test ends with an error.
    pub fn disconnect(&mut self, peer: NodeId) {
        self.note(|| format!("closes its connection to {peer}"));
        self.machine.effects.push(Effect::Disconnect(peer));
    }

    /// Calls `on_timer(timer)` after `delay` on this node's monotonic clock. If the timer is
    /// already set, it is rescheduled, even if it fired while the node was busy.
    ///
    /// The clock continues during a pause. So a pause in the middle of a handler delays the
    /// handler's later effects, but not its timers. A delay of 100 years or more, such as
    /// `Duration::MAX`, means never.
    pub fn set_timer(&mut self, timer: T, delay: Duration) {
        if delay >= NEVER {
            return self.cancel_timer(timer);
        }

        let at = self.machine.effects.now + self.machine.clock.true_span(delay);
        self.outbox.timers.push((timer, TimerUpdate::Set(at)));
    }

    /// Calls `on_timer(work)` soon, as another thread would: for example to apply committed
    /// entries. If that work is already pending, nothing changes.
    ///
    /// There is no bound on the delay. Messages, timers and other work may come first, even whole
    /// elections, and a crash loses the work. [`cancel_timer`](Self::cancel_timer) withdraws it.
    pub fn defer(&mut self, work: T) {
        self.outbox.timers.push((work, TimerUpdate::Defer(self.machine.effects.now)));
    }

    /// Cancels a timer. `on_timer` is not called, even if the timer fired while the node was busy.
    pub fn cancel_timer(&mut self, timer: T) {
        self.outbox.timers.push((timer, TimerUpdate::Cancel));
    }

    /// Runs a handler of a part of this node. Its messages and timers are wrapped into the node's
    /// types; its claims and background syncs carry its `group`.
    ///
    /// `outbox` must be empty before, and is empty after. Keep it beside the part to reuse its
    /// memory.
    pub fn part<M2, T2, R>(
        &mut self,
        group: GroupId,
        outbox: &mut Outbox<M2, T2>,
        (wrap_message, wrap_timer): (impl Fn(M2) -> M, impl Fn(T2) -> T),
        handle: impl FnOnce(&mut PartContext<'_, M2, T2>) -> R,
    ) -> R {
        assert!(outbox.messages.is_empty(), "the last call emptied the outbox");

        let machine = self.machine.for_group(group);
        let result = handle(&mut PartContext { machine, outbox });

        self.outbox.messages.extend(outbox.messages.drain(..).map(wrap_message));
        let timers = outbox.timers.drain(..).map(|(timer, update)| (wrap_timer(timer), update));
        self.outbox.timers.extend(timers);
        result
    }
}

/// A node's machine, independent of the node's types: disk, clocks, random stream, replies and
/// claims.
pub struct Machine<'a> {
    pub(super) node: NodeId,
    pub(super) nodes: u32,
    pub(super) group: GroupId,
    pub(super) clock: &'a LinearClock,
    pub(super) random: &'a mut Stream,
    pub(super) disk: &'a mut dyn DiskDriver,
    pub(super) effects: &'a mut Effects,
    pub(super) first_start: bool,
    pub(super) version: &'static str,
    /// The fault points that fire now: the id of the active fault, and the name of the point.
    pub(super) fault_points: &'a [(u32, &'static str)],
    pub(super) network: NetworkConditions<'a>,
}

/// The parts of a simulated machine that one handler sees.
pub struct MachineParts<'a> {
    /// The node.
    pub node: NodeId,
    /// The number of declared nodes.
    pub nodes: u32,
    /// Its clocks.
    pub clock: &'a LinearClock,
    /// Its random stream.
    pub random: &'a mut Stream,
    /// Its disk.
    pub disk: &'a mut dyn DiskDriver,
    /// The destination of its effects.
    pub effects: &'a mut Effects,
    /// See [`Machine::is_first_start`].
    pub first_start: bool,
    /// The fault points that fire now: the id of the active fault, and the name of the point.
    pub fault_points: &'a [(u32, &'static str)],
}

impl<'a> Machine<'a> {
    /// The machine of a node for one handler.
    #[must_use]
    #[doc(hidden)]
    pub fn new(parts: MachineParts<'a>) -> Self {
        let MachineParts { node, nodes, clock, random, disk, effects, first_start, fault_points } =
            parts;
        Self {
            node,
            nodes,
            group: GroupId(0),
            clock,
            random,
            disk,
            effects,
            first_start,
            version: INITIAL_VERSION,
            fault_points,
            network: NetworkConditions::default(),
        }
    }

    /// The same machine with this [version](Self::version) of the node's software.
    #[must_use]
    #[doc(hidden)]
    pub const fn with_version(self, version: &'static str) -> Self {
        Self { version, ..self }
    }

    /// A machine outside a simulation: the only node, at its first start.
    #[must_use]
    #[doc(hidden)]
    pub fn alone(
        clock: &'a LinearClock,
        random: &'a mut Stream,
        disk: &'a mut dyn DiskDriver,
        effects: &'a mut Effects,
    ) -> Self {
        Self::new(MachineParts {
            node: NodeId(0),
            nodes: 1,
            clock,
            random,
            disk,
            effects,
            first_start: true,
            fault_points: &[],
        })
    }

    /// Borrows the machine with a shorter lifetime, to pass it by value and use it again
    /// afterwards.
    #[doc(hidden)]
    pub fn reborrow(&mut self) -> Machine<'_> {
        self.for_group(self.group)
    }

    /// Declares a coverage point that the description of the system cannot know. Reports list it if
    /// no run reaches it.
    #[doc(hidden)]
    pub fn declare_coverage_point(&mut self, name: &'static str) {
        self.effects.push(Effect::DeclareCoveragePoint(name));
    }

    /// The fault points that fire now. Unlike [`fault_point`](Self::fault_point), it covers none.
    #[doc(hidden)]
    pub fn firing_fault_points(&self) -> impl Iterator<Item = &'static str> {
        self.fault_points.iter().map(|(_, name)| *name)
    }

    /// Adds the note of a socket to the trace, if one is kept. The limit on the notes of a handler
    /// does not apply, because a gap would falsify the stream. The caller has a limit of its own.
    #[doc(hidden)]
    pub fn note_socket(&mut self, note: Note) {
        if self.effects.tracing {
            self.effects.push(Effect::Note(self.group, Box::new(note)));
        }
    }

    /// Reports evidence of a bug in a real program, such as a crash or a failed assertion.
    #[doc(hidden)]
    pub fn report(&mut self, incident: Incident) {
        self.effects.push(Effect::Incident(Box::new(incident)));
    }

    /// Sends a message at the present time, from code without a [`Context`]. The handler must then
    /// supply it with [`PartContext::complete_send`].
    #[doc(hidden)]
    pub fn announce_send(&mut self, to: NodeId) {
        self.effects.push(Effect::Send(to));
    }

    /// Whether anything reads the lines of [`log`](Self::log): a trace is kept, or a fault waits
    /// for a certain line. If not, the caller need not format them.
    #[must_use]
    #[doc(hidden)]
    pub const fn is_log_read(&self) -> bool {
        self.effects.tracing || self.effects.watches_logs
    }

    /// Whether the run's observer, its [tap](crate::node::tap), wants system calls, network
    /// packets, both or neither.
    #[must_use]
    #[doc(hidden)]
    pub const fn tap_interest(&self) -> TapInterest {
        self.effects.tap_interest
    }

    /// Passes a system call or a network packet to the run's observer. They are too many to keep in
    /// the trace.
    #[doc(hidden)]
    pub fn tap(&mut self, item: Tapped) {
        self.effects.push(Effect::Tap(Box::new(item)));
    }

    /// Reports the outcome of a fault that this node's kernel has injected, such as which process
    /// it has killed. `fault` is the number of that fault.
    #[doc(hidden)]
    pub fn report_intervention(&mut self, fault: u32, result: InterventionResult) {
        self.effects.push(Effect::Intervened(fault, result));
    }

    /// Asks the simulation to begin or end a fault, on behalf of the test script that runs on this
    /// machine.
    #[doc(hidden)]
    pub fn order(&mut self, order: ScriptOrder) {
        self.effects.push(Effect::Script(Box::new(order)));
    }

    /// Stops the node as crashed, because an injected fault has killed its program.
    #[doc(hidden)]
    pub fn crash(&mut self) {
        self.effects.push(Effect::Stop(Stop::Crash));
    }

    /// Borrows the machine for the node's replica in one replication group. Claims, notes and
    /// background syncs made through the result are tagged with `group`.
    #[doc(hidden)]
    pub fn for_group(&mut self, group: GroupId) -> Machine<'_> {
        Machine {
            node: self.node,
            nodes: self.nodes,
            group,
            clock: self.clock,
            random: self.random,
            disk: self.disk,
            effects: self.effects,
            first_start: self.first_start,
            version: self.version,
            fault_points: self.fault_points,
            network: self.network,
        }
    }

    /// Lets `machine_methods!` reach the machine in the same way here and in `PartContext`.
    const fn machine_ref(&self) -> &Self {
        self
    }

    /// Lets `machine_methods!` change the machine in the same way here and in `PartContext`.
    const fn machine(&mut self) -> &mut Self {
        self
    }

    machine_methods!(use<>);
}
