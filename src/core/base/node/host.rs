//! The boundary between the event loop and the code under test.
//!
//! The event loop does not depend on the type of the nodes. It calls a [`Host`], which stores the
//! processes of the cluster and their messages, and refers to messages and timers by small keys. So
//! the loop is compiled once for all systems. [`NodeHost`] is the host for any [`Node`].
//!
//! An *orphan* is a TCP connection whose process has ended. As in Linux, its machine goes on
//! serving it until it is closed. The *kind* of a node is the code that it runs; the kind of a
//! message is the name of its type.

mod actions;
mod messages;
mod processes;
mod twins;

use std::any::Any;
use std::fmt;

use crate::node::context::Machine;
use crate::node::disk::{DiskError, DiskTicket};
pub use crate::node::host::actions::{Actions, DrawnAction};
pub use crate::node::host::messages::{MessageStore, MessageTraits, Naming};
pub use crate::node::host::processes::{AnyProcesses, Processes, RoleOf, TimerCount};
use crate::node::intervention::InterventionOrder;
use crate::node::kernel::{KernelHooks, Orphan};
use crate::node::timers::{TimerKey, Timers};
use crate::node::{Detached, LinkState, Message, Node, Request, Symptoms};
use crate::primitives::ids::NodeId;
use crate::primitives::sorted::SortedMap;
use crate::primitives::text::Text;
use crate::primitives::time::{Instant, LocalTime};

/// The key of a message that a host stores.
pub type MessageKey = u32;

/// A message as the event loop sees it.
#[derive(Clone, Copy, Debug)]
pub struct MessageHandle {
    /// The key of the content.
    pub message: MessageKey,
    /// The size on the wire in bytes, at least 1.
    pub size: u32,
    /// The digest of the content.
    pub digest: u64,
}

/// The input of a handler.
#[derive(Debug)]
pub enum Input {
    /// The process has started.
    Start,
    /// A message arrived. Its key becomes invalid.
    Message(NodeId, MessageKey),
    /// A timer fired.
    Timer(TimerKey),
    /// A client sent a request. It is boxed so that the much more frequent messages move fewer
    /// bytes.
    Request(Box<Request>),
    /// The client on this machine invokes an operation for this server.
    Invocation(NodeId, Box<Request>),
    /// The node takes the action with this text.
    Action(&'static str),
    /// The connection to a peer has changed.
    Link(NodeId, LinkState),
    /// The wall clock was set.
    ClockStep,
    /// A background disk operation completed.
    Disk(DiskTicket, Result<(), DiskError>),
    /// An operator asks the process to stop.
    Stop,
    /// The kernel must carry out a part of the fault with this number.
    Intervention(u32, Box<InterventionOrder>),
}

impl Input {
    /// The name of its handler.
    const fn handler(&self) -> &'static str {
        match self {
            Self::Start => "on_start",
            Self::Message(..) => "on_message",
            Self::Timer(_) => "on_timer",
            Self::Request(_) | Self::Invocation(..) => "on_request",
            Self::Action(_) => "action",
            Self::Link(..) => "on_link",
            Self::ClockStep => "on_clock_step",
            Self::Disk(..) => "on_disk",
            Self::Stop => "on_stop",
            Self::Intervention(..) => "on_intervention",
        }
    }
}

/// The result of a poll of a machine's orphans.
#[derive(Debug, Default)]
pub struct OrphanOutput {
    /// The messages to send now, with their receivers.
    pub messages: Vec<(NodeId, MessageHandle)>,
    /// `None` if no orphan is left.
    pub next_poll: Option<Instant>,
}

/// The processes of a cluster, and the messages between them.
///
/// A panic in any method ends the run with the verdict *violation* (`panic`). After that, only
/// [`stop`](Self::stop), [`discard`](Self::discard), [`withdraw`](Self::withdraw) and
/// [`clear`](Self::clear) are called.
pub trait Host {
    /// Builds the process of this node, in this version. Its `Start` input follows.
    fn start(&mut self, node: NodeId, version: &'static str);

    /// Drops the process of this node, with everything that was only in its memory.
    fn stop(&mut self, node: NodeId);

    /// Ends the programs of a node that is about to [stop](Self::stop), so that their connections
    /// become orphans.
    fn kill(&mut self, node: NodeId);

    /// Moves the connections of the programs that have ended to their machine. Returns whether
    /// there were any.
    fn adopt_orphans(&mut self, node: NodeId) -> bool;

    /// Hands a message to the [`Orphan`] to which it belongs. Returns false, and keeps the message,
    /// if there is none.
    fn deliver_to_orphan(&mut self, node: NodeId, message: MessageKey, now: Instant) -> bool;

    /// Polls the orphans of a machine, and drops those that have ended.
    fn poll_orphans(&mut self, node: NodeId, now: Instant) -> OrphanOutput;

    /// Drops the orphans of a machine that has lost power.
    fn forget_orphans(&mut self, node: NodeId);

    /// Drops a message that a handler has created, because its process ended before sending it.
    fn withdraw(&mut self, node: NodeId, message: MessageKey);

    /// The response, such as a TCP reset, to a message whose receiving process is down: see
    /// [`Message::refusal`].
    fn refusal(&mut self, message: MessageKey) -> Option<MessageHandle>;

    /// Runs one handler of a running process. Its messages go to
    /// [`Effects::messages`](crate::node::effects::Effects), one for each `Send`; its timers go to
    /// `timers`.
    fn handle(&mut self, input: Input, machine: Machine<'_>, timers: &mut Timers);

    /// The text of one of a node's actions, chosen by a random number; `None` if it has none.
    fn choose_action(&self, node: NodeId, word: u64) -> Option<&'static str>;

    /// Like [`choose_action`](Self::choose_action); also `None` if that action is disruptive.
    fn choose_load(&self, node: NodeId, word: u64) -> Option<&'static str>;

    /// Whether a node has an action with this text.
    fn has_action(&self, node: NodeId, text: &str) -> bool;

    /// The memory of a running process, for invariants.
    fn memory(&self, node: NodeId) -> Option<&dyn Any>;

    /// The [variables](Node::variables) of a running process.
    fn variables(&self, node: NodeId) -> Vec<(&'static str, Vec<Text>)>;

    /// Describes the event that a running process waits for; empty if the node does not implement
    /// it.
    fn waits_for(&self, node: NodeId) -> String;

    /// Describes a running process that has stopped itself, or no longer answers.
    fn symptoms(&self, node: NodeId, now: LocalTime) -> Option<Symptoms>;

    /// Hands the real processes of a node over to a debugger, if the node runs and has any.
    fn detach(&mut self, node: NodeId) -> Option<Detached>;

    /// The name of a message's type. Call it only if the name is needed: it may have to format the
    /// message.
    fn kind(&self, message: MessageKey) -> &'static str;

    /// The number of messages that the nodes have sent, by kind; empty if they are not counted.
    fn message_counts(&self) -> Vec<(&'static str, u64)>;

    /// The kinds of timers that a user's Rust nodes have set. A kind may occur several times.
    fn timer_counts(&self) -> Vec<TimerCount>;

    /// The estimated size of the content of all stored messages, in bytes.
    fn message_bytes(&self) -> u64;

    /// Encodes a message as Ethernet frames: see [`Message::frames`].
    fn frames(&self, message: MessageKey, ends: [NodeId; 2]) -> Vec<Vec<u8>>;

    /// Copies a message that the network duplicates.
    fn duplicate(&mut self, message: MessageKey) -> MessageKey;

    /// Drops a message that will not be delivered.
    fn discard(&mut self, message: MessageKey);

    /// Writes a message for the trace.
    ///
    /// # Errors
    /// If `text` is full.
    fn describe_message(&self, message: MessageKey, text: &mut dyn fmt::Write) -> fmt::Result;

    /// Writes the name of a timer for the trace.
    ///
    /// # Errors
    /// If `text` is full.
    fn describe_timer(
        &self,
        node: NodeId,
        timer: TimerKey,
        text: &mut dyn fmt::Write,
    ) -> fmt::Result;

    /// Drops the messages that remain after a panic.
    fn clear(&mut self);
}

/// The host of nodes that implement [`Node`], and that exchange messages of the type `M`.
pub struct NodeHost<M> {
    kinds: Vec<Box<dyn AnyProcesses<M>>>,
    /// Each machine's index into `kinds`. Machines beyond the end of this list have the first kind.
    kind_of: Vec<usize>,
    messages: MessageStore<M>,
    /// The connections of each machine's earlier processes.
    orphans: SortedMap<NodeId, Vec<Box<dyn Orphan<M>>>>,
}

impl<M: Message> NodeHost<M> {
    /// A cluster of one kind of node. `factory` builds a node at each of its starts.
    #[must_use]
    pub fn new<N: Node<Message = M>>(factory: impl Fn(NodeId) -> N + 'static) -> Self {
        let processes = Box::new(Processes::new(move |node, _| factory(node)));
        Self::of_kinds(vec![processes], Vec::new(), MessageTraits::of_trait())
    }

    /// Like [`new`](Self::new), but also calls the nodes' [`KernelHooks`]: the extra handlers of
    /// nodes that simulate an operating system, with processes or TCP connections.
    #[must_use]
    pub fn with_kernel_hooks<N>(factory: impl Fn(NodeId) -> N + 'static) -> Self
    where
        N: Node<Message = M> + KernelHooks<N>,
    {
        let processes = Box::new(Processes::new(move |node, _| factory(node)).with_kernel_hooks());
        Self::of_kinds(vec![processes], Vec::new(), MessageTraits::of_trait())
    }

    /// Lets the machines before `end` run nodes of a second kind, which has [`KernelHooks`].
    #[must_use]
    pub fn with_first_nodes<N>(
        mut self,
        end: NodeId,
        factory: impl Fn(NodeId) -> N + 'static,
    ) -> Self
    where
        N: Node<Message = M> + KernelHooks<N>,
    {
        self.kind_of = vec![self.kinds.len(); end.index()];
        self.kinds.push(Box::new(Processes::new(move |node, _| factory(node)).with_kernel_hooks()));
        self
    }
}

impl<M: fmt::Debug> NodeHost<M> {
    /// A cluster of several kinds of nodes. `kind_of` has the index of each machine's kind.
    #[must_use]
    pub fn of_kinds(
        kinds: Vec<Box<dyn AnyProcesses<M>>>,
        kind_of: Vec<usize>,
        traits: MessageTraits<M>,
    ) -> Self {
        Self { kinds, kind_of, messages: MessageStore::new(traits), orphans: SortedMap::new() }
    }

    #[inline]
    fn kind_index(&self, node: NodeId) -> usize {
        self.kind_of.get(node.index()).copied().unwrap_or(0)
    }

    fn processes(&self, node: NodeId) -> &dyn AnyProcesses<M> {
        &*self.kinds[self.kind_index(node)]
    }

    fn processes_mut(&mut self, node: NodeId) -> &mut dyn AnyProcesses<M> {
        let index = self.kind_index(node);
        &mut *self.kinds[index]
    }
}

impl<M: Clone + fmt::Debug> Host for NodeHost<M> {
    fn start(&mut self, node: NodeId, version: &'static str) {
        self.processes_mut(node).start(node, version);
    }

    fn stop(&mut self, node: NodeId) {
        self.processes_mut(node).stop(node);
    }

    fn kill(&mut self, node: NodeId) {
        self.processes_mut(node).kill(node);
    }

    fn adopt_orphans(&mut self, node: NodeId) -> bool {
        let mut orphans = self.processes_mut(node).take_orphans(node);
        if orphans.is_empty() {
            return false;
        }
        self.orphans.entry(node).or_default().append(&mut orphans);
        true
    }

    /// Offers the message to each orphaned connection of the machine, until one takes it.
    fn deliver_to_orphan(&mut self, node: NodeId, message: MessageKey, now: Instant) -> bool {
        let content = self.messages.get(message);
        let mut orphans = self.orphans.get_mut(&node).into_iter().flatten();
        let is_taken = orphans.any(|orphan| orphan.receive(content, now));

        if is_taken {
            self.discard(message);
        }
        is_taken
    }

    fn poll_orphans(&mut self, node: NodeId, now: Instant) -> OrphanOutput {
        let orphans = self.orphans.entry(node).or_default();
        let mut messages = Vec::new();
        for (to, message) in orphans.iter_mut().flat_map(|orphan| orphan.poll(now)) {
            messages.push((to, self.messages.send(message)));
        }

        orphans.retain(|orphan| orphan.next_poll().is_some());
        let next_poll = orphans.iter().filter_map(|orphan| orphan.next_poll()).min();
        OrphanOutput { messages, next_poll }
    }

    fn forget_orphans(&mut self, node: NodeId) {
        self.orphans.remove(&node);
    }

    /// The message may be a segment of a connection that is now an orphan. The orphan must then
    /// take it back, because it was never sent.
    fn withdraw(&mut self, node: NodeId, message: MessageKey) {
        let content = self.messages.remove(message);
        for orphan in self.orphans.get_mut(&node).into_iter().flatten() {
            orphan.withdraw(&content);
        }
    }

    fn refusal(&mut self, message: MessageKey) -> Option<MessageHandle> {
        let refusal = self.messages.refusal(message)?;
        Some(self.messages.send(refusal))
    }

    fn handle(&mut self, input: Input, machine: Machine<'_>, timers: &mut Timers) {
        let index = self.kind_index(machine.node);
        self.kinds[index].handle(input, machine, timers, &mut self.messages);
    }

    fn choose_action(&self, node: NodeId, word: u64) -> Option<&'static str> {
        self.processes(node).choose_action(node, word)
    }

    fn choose_load(&self, node: NodeId, word: u64) -> Option<&'static str> {
        self.processes(node).choose_load(node, word)
    }

    fn has_action(&self, node: NodeId, text: &str) -> bool {
        self.processes(node).has_action(node, text)
    }

    fn memory(&self, node: NodeId) -> Option<&dyn Any> {
        self.processes(node).memory(node)
    }

    fn variables(&self, node: NodeId) -> Vec<(&'static str, Vec<Text>)> {
        self.processes(node).variables(node)
    }

    fn waits_for(&self, node: NodeId) -> String {
        self.processes(node).waits_for(node)
    }

    fn symptoms(&self, node: NodeId, now: LocalTime) -> Option<Symptoms> {
        self.processes(node).symptoms(node, now)
    }

    fn detach(&mut self, node: NodeId) -> Option<Detached> {
        self.processes_mut(node).detach(node)
    }

    fn kind(&self, message: MessageKey) -> &'static str {
        self.messages.kind(message)
    }

    fn message_counts(&self) -> Vec<(&'static str, u64)> {
        self.messages.counts()
    }

    fn timer_counts(&self) -> Vec<TimerCount> {
        self.kinds.iter().flat_map(|kind| kind.timer_counts()).copied().collect()
    }

    fn message_bytes(&self) -> u64 {
        self.messages.bytes
    }

    fn frames(&self, message: MessageKey, ends: [NodeId; 2]) -> Vec<Vec<u8>> {
        self.messages.frames(message, ends)
    }

    fn duplicate(&mut self, message: MessageKey) -> MessageKey {
        self.messages.duplicate(message)
    }

    fn discard(&mut self, message: MessageKey) {
        self.messages.remove(message);
    }

    fn describe_message(&self, message: MessageKey, text: &mut dyn fmt::Write) -> fmt::Result {
        self.messages.describe(message, text)
    }

    fn describe_timer(
        &self,
        node: NodeId,
        timer: TimerKey,
        text: &mut dyn fmt::Write,
    ) -> fmt::Result {
        self.processes(node).describe_timer(node, timer, text)
    }

    fn clear(&mut self) {
        // One at a time: if dropping one panics, the others remain for the next call.
        self.kinds.iter_mut().for_each(|processes| processes.clear());
        let keys: Vec<usize> = self.messages.by_key.iter().map(|(key, _)| key).collect();
        for key in keys {
            self.messages.by_key.remove(key);
        }
    }
}
