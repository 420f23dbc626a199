//! The boundary between the event loop and the code under test.
//!
//! The event loop does not depend on the type of the nodes. It calls a [`Host`], which stores the
//! processes of the cluster and their messages, and refers to messages and timers by small keys. So
//! the loop is compiled once for all systems. [`Nodes`] is the host for any type of [`Node`].

use std::any::Any;
use std::fmt;

use slab::Slab;

use crate::node::context::{Context, Machine};
use crate::node::disk::{DiskError, DiskTicket};
use crate::node::effects::Outbox;
use crate::node::intervention::InterventionOrder;
use crate::node::kernel::{KernelHooks, Orphan};
use crate::node::timers::{TimerKey, Timers};
use crate::node::{Detached, LinkState, Message, Node, Request, Symptoms};
use crate::primitives::digest::Digest;
use crate::primitives::ids::{Generation, NodeId};
use crate::primitives::role::Role;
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
    /// Builds the process of this node. Its `Start` input follows.
    fn start(&mut self, node: NodeId);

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

    /// Drops a message that a handler has made, but that its process did not live to send.
    fn withdraw(&mut self, node: NodeId, message: MessageKey);

    /// The response, such as a TCP reset, to a message whose receiving process is down: see
    /// [`Message::refusal`].
    fn refusal(&mut self, message: MessageKey) -> Option<MessageHandle>;

    /// Runs one handler of a running process. Its messages go to
    /// [`Effects::messages`](crate::node::effects::Effects), one for each `Send`; its timers go to
    /// `timers`.
    fn handle(&mut self, input: Input, machine: Machine<'_>, timers: &mut Timers);

    /// The memory of a running process, for invariants.
    fn memory(&self, node: NodeId) -> Option<&dyn Any>;

    /// The [variables](Node::variables) of a running process.
    fn variables(&self, node: NodeId) -> Vec<(&'static str, Vec<Text>)>;

    /// Describes the event that a running process waits for; empty if the node does not implement
    /// it.
    fn waits_for(&self, node: NodeId) -> String;

    /// Describes a running process that has stopped itself, or no longer answers.
    fn symptoms(&self, node: NodeId, now: LocalTime) -> Option<Symptoms>;

    /// Gives up the real processes of a node for a debugger, if it runs and has any.
    fn detach(&mut self, node: NodeId) -> Option<Detached>;

    /// The name of a message's type. Call it only if the name is needed: it may have to format the
    /// message.
    fn kind(&self, message: MessageKey) -> &'static str;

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

/// A cluster of nodes of one type.
pub struct Nodes<N: Node> {
    factory: Box<dyn Fn(NodeId) -> N>,
    processes: Vec<Process<N>>,
    messages: Slab<N::Message>,
    /// The messages and timers of the running handler.
    outbox: Outbox<N::Message, N::Timer>,
    role_of: Option<RoleOf<N>>,
    kernel: Option<KernelAccess<N>>,
}

/// Casts a node to its [`KernelHooks`], which not every `N` has.
struct KernelAccess<N: Node> {
    shared: fn(&N) -> &dyn KernelHooks<N>,
    exclusive: fn(&mut N) -> &mut dyn KernelHooks<N>,
}

/// Reads the generation and the role of a node from its state.
pub type RoleOf<N> = fn(&N) -> (u64, Role);

/// The state that the host keeps for one node.
struct Process<N: Node> {
    /// `None` while the node is down.
    node: Option<N>,
    timers: TimerKeys<N::Timer>,
    /// The last result of [`RoleOf`].
    role: Option<(u64, Role)>,
    /// The connections of earlier processes.
    orphans: Vec<Box<dyn Orphan<N::Message>>>,
}

impl<N: Node> Nodes<N> {
    /// A cluster that is down. `factory` builds a node at each of its starts.
    #[must_use]
    pub fn new(factory: impl Fn(NodeId) -> N + 'static) -> Self {
        Self {
            factory: Box::new(factory),
            processes: Vec::new(),
            messages: Slab::default(),
            outbox: Outbox::default(),
            role_of: None,
            kernel: None,
        }
    }

    /// Makes nodes report their Raft-style role (leader, follower ...) to the checkers whenever a
    /// handler has changed it. `role_of` reads the term and the role from a node; `None` turns this
    /// off.
    #[must_use]
    pub fn with_roles(self, role_of: Option<RoleOf<N>>) -> Self {
        Self { role_of, ..self }
    }

    /// Also calls the nodes' [`KernelHooks`]: the extra handlers of nodes that simulate an
    /// operating system, with processes or TCP connections.
    #[must_use]
    pub fn with_kernel_hooks(self) -> Self
    where
        N: KernelHooks<N>,
    {
        Self { kernel: Some(KernelAccess { shared: |node| node, exclusive: |node| node }), ..self }
    }

    /// The node's handlers for operating-system events. `None` if the node is down, or has none.
    fn kernel_of(&mut self, node: NodeId) -> Option<&mut dyn KernelHooks<N>> {
        let node = self.processes.get_mut(node.index())?.node.as_mut()?;
        Some((self.kernel.as_ref()?.exclusive)(node))
    }
}

impl<N: Node> Host for Nodes<N> {
    fn start(&mut self, node: NodeId) {
        while self.processes.len() <= node.index() {
            let timers = TimerKeys::default();
            self.processes.push(Process { node: None, timers, role: None, orphans: Vec::new() });
        }
        self.processes[node.index()].node = Some((self.factory)(node));
    }

    fn stop(&mut self, node: NodeId) {
        let process = &mut self.processes[node.index()];
        process.timers = TimerKeys::default();
        process.role = None;
        process.node = None;
    }

    fn kill(&mut self, node: NodeId) {
        if let Some(kernel) = self.kernel_of(node) {
            kernel.kill();
        }
    }

    fn adopt_orphans(&mut self, node: NodeId) -> bool {
        let Some(kernel) = self.kernel_of(node) else { return false };
        let mut orphans = kernel.take_orphans(node);
        let has_any = !orphans.is_empty();
        self.processes[node.index()].orphans.append(&mut orphans);
        has_any
    }

    fn deliver_to_orphan(&mut self, node: NodeId, message: MessageKey, now: Instant) -> bool {
        let content = &self.messages[message as usize];
        let orphans = &mut self.processes[node.index()].orphans;
        let is_taken = orphans.iter_mut().any(|orphan| orphan.receive(content, now));
        if is_taken {
            self.discard(message);
        }
        is_taken
    }

    fn poll_orphans(&mut self, node: NodeId, now: Instant) -> OrphanOutput {
        let orphans = &mut self.processes[node.index()].orphans;
        let mut messages = Vec::new();
        for (to, message) in orphans.iter_mut().flat_map(|orphan| orphan.poll(now)) {
            messages.push((to, handle_of(&mut self.messages, message)));
        }

        orphans.retain(|orphan| orphan.next_poll().is_some());
        let next_poll = orphans.iter().filter_map(|orphan| orphan.next_poll()).min();
        OrphanOutput { messages, next_poll }
    }

    fn forget_orphans(&mut self, node: NodeId) {
        self.processes[node.index()].orphans.clear();
    }

    fn withdraw(&mut self, node: NodeId, message: MessageKey) {
        let content = self.messages.remove(message as usize);
        for orphan in &mut self.processes[node.index()].orphans {
            orphan.withdraw(&content);
        }
    }

    fn refusal(&mut self, message: MessageKey) -> Option<MessageHandle> {
        let refusal = self.messages[message as usize].refusal()?;
        Some(handle_of(&mut self.messages, refusal))
    }

    fn handle(&mut self, input: Input, mut machine: Machine<'_>, timers: &mut Timers) {
        let Self { processes, messages, outbox, role_of, kernel, .. } = self;
        let process = &mut processes[machine.node.index()];
        let node = process.node.as_mut().expect("the event loop calls only running processes");
        let mut context = Context::<N>::new(machine.for_group(machine.group), outbox);
        match input {
            Input::Start => node.on_start(&mut context),
            Input::Message(from, key) => {
                node.on_message(from, messages.remove(key as usize), &mut context);
            }
            Input::Timer(key) => node.on_timer(process.timers.timer(key), &mut context),
            Input::Request(request) => node.on_request(*request, &mut context),
            Input::Invocation(server, request) => match kernel {
                Some(kernel) => {
                    (kernel.exclusive)(node).on_invocation(server, *request, &mut context);
                }
                None => node.on_request(*request, &mut context),
            },
            Input::Link(peer, state) => node.on_link(peer, state, &mut context),
            Input::ClockStep => node.on_clock_step(&mut context),
            Input::Disk(ticket, result) => node.on_disk(ticket, result, &mut context),
            Input::Stop => node.on_stop(&mut context),
            Input::Intervention(fault, order) => {
                if let Some(kernel) = kernel {
                    (kernel.exclusive)(node).on_intervention(fault, *order, &mut context);
                }
            }
        }

        // The checkers learn of each change of the node's term or role (leader, follower ...).
        if let Some(role_of) = role_of {
            let (generation, role) = role_of(node);
            if process.role.replace((generation, role)) != Some((generation, role)) {
                context.claim_role(Generation(generation), role);
            }
        }

        drain_each(&mut outbox.messages, |message| {
            machine.effects.messages.push(handle_of(messages, message));
        });
        drain_each(&mut outbox.timers, |(timer, deadline)| match deadline {
            Some(deadline) => {
                let key = process.timers.key(timer, timers);
                timers.set(key, deadline);
            }
            None => {
                if let Some(key) = process.timers.find(timer) {
                    timers.cancel(key);
                }
            }
        });
    }

    /// The state of a running node, for invariants. A node that hosts other code chooses the part
    /// that they see.
    fn memory(&self, node: NodeId) -> Option<&dyn Any> {
        let node = self.processes.get(node.index())?.node.as_ref()?;
        match &self.kernel {
            Some(kernel) => (kernel.shared)(node).memory(),
            None => Some(node),
        }
    }

    fn variables(&self, node: NodeId) -> Vec<(&'static str, Vec<Text>)> {
        self.processes[node.index()].node.as_ref().map(Node::variables).unwrap_or_default()
    }

    fn waits_for(&self, node: NodeId) -> String {
        self.processes[node.index()].node.as_ref().map(Node::waits_for).unwrap_or_default()
    }

    fn symptoms(&self, node: NodeId, now: LocalTime) -> Option<Symptoms> {
        let node = self.processes[node.index()].node.as_ref()?;
        (self.kernel.as_ref()?.shared)(node).symptoms(now)
    }

    fn detach(&mut self, node: NodeId) -> Option<Detached> {
        self.kernel_of(node)?.detach()
    }

    fn kind(&self, message: MessageKey) -> &'static str {
        self.messages[message as usize].kind()
    }

    fn frames(&self, message: MessageKey, ends: [NodeId; 2]) -> Vec<Vec<u8>> {
        self.messages[message as usize].frames(ends)
    }

    fn duplicate(&mut self, message: MessageKey) -> MessageKey {
        let copy = self.messages[message as usize].clone();
        store(&mut self.messages, copy)
    }

    fn discard(&mut self, message: MessageKey) {
        self.messages.remove(message as usize);
    }

    fn describe_message(&self, message: MessageKey, text: &mut dyn fmt::Write) -> fmt::Result {
        write!(text, "{:?}", self.messages[message as usize])
    }

    fn describe_timer(
        &self,
        node: NodeId,
        timer: TimerKey,
        text: &mut dyn fmt::Write,
    ) -> fmt::Result {
        write!(text, "{:?}", self.processes[node.index()].timers.timer(timer))
    }

    fn clear(&mut self) {
        self.outbox.messages.extend(self.messages.drain());
        // One at a time: if dropping one panics, the others remain for the next call.
        while self.outbox.messages.pop().is_some() {}
    }
}

/// Stores a message, and returns the event loop's handle for it.
#[inline]
fn handle_of<M: Message>(messages: &mut Slab<M>, message: M) -> MessageHandle {
    MessageHandle {
        digest: Digest::of(&message),
        size: message.size().clamp(1, u32::MAX as usize) as u32,
        message: store(messages, message),
    }
}

#[inline]
fn store<M>(messages: &mut Slab<M>, message: M) -> MessageKey {
    MessageKey::try_from(messages.insert(message)).expect("fewer than 2^32 messages at a time")
}

/// Drains `values` into `consume`, in order. Most handlers leave at most one value. That case has a
/// fast path, because `drain` would be half of the cost of such a handler.
#[inline]
fn drain_each<T>(values: &mut Vec<T>, mut consume: impl FnMut(T)) {
    if values.len() > 1 {
        values.drain(..).for_each(consume);
    } else if let Some(value) = values.pop() {
        consume(value);
    }
}

/// The keys of one process's timers.
struct TimerKeys<T> {
    /// Sorted by timer.
    keys: Vec<(T, TimerKey)>,
    /// The timer of each key.
    timers: Vec<T>,
}

impl<T> Default for TimerKeys<T> {
    fn default() -> Self {
        Self { keys: Vec::new(), timers: Vec::new() }
    }
}

impl<T: Copy + Ord + std::hash::Hash> TimerKeys<T> {
    fn timer(&self, key: TimerKey) -> T {
        self.timers[key as usize]
    }

    fn find(&self, timer: T) -> Option<TimerKey> {
        let found = self.keys.binary_search_by(|(other, _)| other.cmp(&timer));
        found.ok().map(|index| self.keys[index].1)
    }

    /// The small number by which the event loop knows this timer. A timer without one gets a new
    /// key, which may be the freed key of an idle timer.
    fn key(&mut self, timer: T, timers: &mut Timers) -> TimerKey {
        if let Some(key) = self.find(timer) {
            return key;
        }

        // One-off timers (named after a request, say) must not accumulate.
        if timers.begin_sweep() {
            self.keys.retain(|&(_, key)| !timers.free_if_idle(key));
        }

        let key = timers.add(Digest::of(&timer));
        let index = self.keys.partition_point(|(other, _)| *other < timer);
        self.keys.insert(index, (timer, key));

        if self.timers.len() == key as usize {
            self.timers.push(timer);
        } else {
            self.timers[key as usize] = timer;
        }
        key
    }
}
