//! The processes of the nodes of one Rust type.

use std::any::Any;
use std::cell::RefCell;
use std::fmt;

use crate::node::context::{Context, Machine};
use crate::node::effects::{Outbox, TimerUpdate};
use crate::node::host::Input;
use crate::node::host::actions::Actions;
use crate::node::host::messages::MessageStore;
use crate::node::kernel::{KernelHooks, Orphan};
use crate::node::timers::{TimerKey, Timers};
use crate::node::turn::{Code, begin_acting};
use crate::node::variant::timer_kind;
use crate::node::{Detached, Node, Symptoms};
use crate::primitives::digest::Digest;
use crate::primitives::ids::{Generation, GroupId, NodeId, Twins};
use crate::primitives::role::Role;
use crate::primitives::text::Text;
use crate::primitives::time::LocalTime;

/// Reads the generation and the role of a node from its state.
pub type RoleOf<N> = fn(&N) -> (u64, Role);

/// Builds the node with an id, in a version.
type Factory<N> = dyn Fn(NodeId, &'static str) -> N;

/// A [kind](timer_kind) of timer that was set, and how often it has fired.
pub type TimerCount = (&'static str, u64);

/// The processes of one kind of node, of which only the type of the messages is known.
///
/// The methods are those of [`Host`](super::Host).
#[expect(missing_docs, clippy::missing_errors_doc, reason = "`Host` documents the methods")]
pub trait AnyProcesses<M> {
    fn start(&mut self, node: NodeId, version: &'static str);
    fn stop(&mut self, node: NodeId);
    fn kill(&mut self, node: NodeId);
    fn take_orphans(&mut self, node: NodeId) -> Vec<Box<dyn Orphan<M>>>;
    fn handle(
        &mut self,
        input: Input,
        machine: Machine<'_>,
        timers: &mut Timers,
        messages: &mut MessageStore<M>,
    );
    fn choose_action(&self, node: NodeId, word: u64) -> Option<&'static str>;
    fn choose_load(&self, node: NodeId, word: u64) -> Option<&'static str>;
    fn has_action(&self, node: NodeId, text: &str) -> bool;
    fn memory(&self, node: NodeId) -> Option<&dyn Any>;
    fn variables(&self, node: NodeId) -> Vec<(&'static str, Vec<Text>)>;
    fn waits_for(&self, node: NodeId) -> String;
    fn symptoms(&self, node: NodeId, now: LocalTime) -> Option<Symptoms>;
    fn detach(&mut self, node: NodeId) -> Option<Detached>;
    fn timer_counts(&self) -> &[TimerCount];
    fn clear(&mut self);
    fn describe_timer(&self, node: NodeId, key: TimerKey, text: &mut dyn fmt::Write)
    -> fmt::Result;
}

/// The processes of nodes of the type `N`.
pub struct Processes<N: Node> {
    /// If set, a node claims its role whenever a handler has changed it.
    pub role_of: Option<RoleOf<N>>,
    /// The group of their claims. Each kind has its own, so that it has its own leaders.
    pub group: GroupId,
    /// The twins of the whole cluster, if it has any.
    pub twins: Option<Twins>,
    /// The kinds of timers so far; `None` if they are not counted.
    pub timer_counts: Option<Vec<TimerCount>>,
    actions: Option<RefCell<Actions<N>>>,
    kernel: Option<KernelAccess<N>>,
    factory: Box<Factory<N>>,
    /// By node id. The entries of other kinds stay empty.
    by_node: Vec<Process<N>>,
    /// The messages and timers of the running handler.
    outbox: Outbox<N::Message, N::Timer>,
}

/// Casts a node to its [`KernelHooks`], which not every `N` has.
struct KernelAccess<N: Node> {
    shared: fn(&N) -> &dyn KernelHooks<N>,
    exclusive: fn(&mut N) -> &mut dyn KernelHooks<N>,
}

/// The state that the host keeps for one node.
struct Process<N: Node> {
    /// `None` while the node is down.
    node: Option<N>,
    timers: TimerKeys<N::Timer>,
    /// The last result of [`RoleOf`].
    role: Option<(u64, Role)>,
}

impl<N: Node> Processes<N> {
    /// Nodes that are down. `factory` builds a node at each of its starts, in the given version.
    #[must_use]
    pub fn new(factory: impl Fn(NodeId, &'static str) -> N + 'static) -> Self {
        Self {
            role_of: None,
            group: GroupId(0),
            twins: None,
            timer_counts: None,
            actions: None,
            kernel: None,
            factory: Box::new(factory),
            by_node: Vec::new(),
            outbox: Outbox::default(),
        }
    }

    /// Lets the nodes take these actions.
    pub fn set_actions(&mut self, actions: Actions<N>) {
        self.actions = Some(RefCell::new(actions));
    }

    pub(super) fn with_kernel_hooks(self) -> Self
    where
        N: KernelHooks<N>,
    {
        Self { kernel: Some(KernelAccess { shared: |node| node, exclusive: |node| node }), ..self }
    }

    fn running(&self, node: NodeId) -> Option<&N> {
        self.by_node.get(node.index())?.node.as_ref()
    }

    /// The node's handlers for operating-system events. `None` if the node is down, or has none.
    fn kernel_of(&mut self, node: NodeId) -> Option<&mut dyn KernelHooks<N>> {
        let node = self.by_node.get_mut(node.index())?.node.as_mut()?;
        Some((self.kernel.as_ref()?.exclusive)(node))
    }
}

impl<N: Node> AnyProcesses<N::Message> for Processes<N> {
    fn start(&mut self, node: NodeId, version: &'static str) {
        while self.by_node.len() <= node.index() {
            self.by_node.push(Process { node: None, timers: TimerKeys::default(), role: None });
        }
        self.by_node[node.index()].node = Some((self.factory)(node, version));
    }

    fn stop(&mut self, node: NodeId) {
        let process = &mut self.by_node[node.index()];
        process.timers = TimerKeys::default();
        process.role = None;
        process.node = None;
    }

    fn kill(&mut self, node: NodeId) {
        if let Some(kernel) = self.kernel_of(node) {
            kernel.kill();
        }
    }

    fn take_orphans(&mut self, node: NodeId) -> Vec<Box<dyn Orphan<N::Message>>> {
        self.kernel_of(node).map(|kernel| kernel.take_orphans(node)).unwrap_or_default()
    }

    /// Calls the node's handler for `input`. Then it moves the messages that the handler has sent
    /// to `messages`, and applies its changes of timers to `timers`.
    fn handle(
        &mut self,
        mut input: Input,
        mut machine: Machine<'_>,
        timers: &mut Timers,
        messages: &mut MessageStore<N::Message>,
    ) {
        let Self { by_node, outbox, role_of, kernel, actions, twins, group, timer_counts, .. } =
            self;
        let machine_id = machine.node;
        let process = &mut by_node[machine_id.index()];
        let _turn = begin_acting(machine_id, machine.clock, machine.effects.now, || match input {
            Input::Message(from, key) => Code::Message(from, messages.kind(key)),
            Input::Timer(key) => {
                let kind = |counts: &Vec<TimerCount>| counts[process.timers.kinds[key as usize]].0;
                Code::Timer(timer_counts.as_ref().map_or("", kind))
            }
            Input::Action(text) => Code::Action(text),
            _ => Code::Handler(input.handler()),
        });

        // A twin is a second machine with the id of another node, to imitate a Byzantine node. It
        // sees itself and its peers under these ids, their identities.
        if let Some(twins) = twins {
            machine.node = twins.identity(machine_id);
            machine.nodes = twins.identities;
            if let Input::Message(peer, _) | Input::Link(peer, _) = &mut input {
                *peer = twins.identity(*peer);
            }
            // The connection between two twins is never used.
            if matches!(input, Input::Link(peer, _) if peer == machine.node) {
                return;
            }
        }

        let node = process.node.as_mut().expect("the event loop calls only running processes");
        let mut context = Context::<N>::new(machine.for_group(*group), outbox);
        match input {
            Input::Start => node.on_start(&mut context),
            Input::Message(from, key) => node.on_message(from, messages.remove(key), &mut context),
            Input::Timer(key) => {
                if let Some(counts) = timer_counts {
                    counts[process.timers.kinds[key as usize]].1 += 1;
                }
                node.on_timer(process.timers.timer(key).clone(), &mut context);
            }
            Input::Request(request) => node.on_request(*request, &mut context),
            Input::Invocation(server, request) => match kernel {
                Some(kernel) => {
                    (kernel.exclusive)(node).on_invocation(server, *request, &mut context);
                }
                None => node.on_request(*request, &mut context),
            },
            Input::Action(text) => {
                let action =
                    actions.as_mut().and_then(|actions| actions.get_mut().find(machine_id, text));
                let action = action.expect("a generator of actions depends only on its arguments");
                action.perform(node, &mut context);
            }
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
            let previous = process.role.replace((generation, role));
            if previous != Some((generation, role)) {
                context.claim_role(Generation(generation), role);
            }
        }

        if let Some(twins) = twins {
            // A message to a node that has a twin goes to both machines.
            twins.route(machine_id, machine.effects, &mut outbox.messages);
        }
        drain_each(&mut outbox.messages, |message| {
            machine.effects.messages.push(messages.send(message));
        });
        drain_each(&mut outbox.timers, |(timer, update)| match update {
            TimerUpdate::Set(deadline) => {
                let key = process.timers.key(timer, timers, timer_counts);
                timers.set(key, deadline);
            }
            TimerUpdate::Defer(earliest) => {
                let key = process.timers.key(timer, timers, timer_counts);
                timers.defer(key, earliest);
            }
            TimerUpdate::Cancel => {
                if let Some(key) = process.timers.find(&timer) {
                    timers.cancel(key);
                }
            }
        });
    }

    fn choose_action(&self, node: NodeId, word: u64) -> Option<&'static str> {
        Some(self.actions.as_ref()?.borrow_mut().choose(node, word))
    }

    fn choose_load(&self, node: NodeId, word: u64) -> Option<&'static str> {
        let mut actions = self.actions.as_ref()?.borrow_mut();
        (!actions.is_disruptive(node, word)).then(|| actions.choose(node, word))
    }

    fn has_action(&self, node: NodeId, text: &str) -> bool {
        self.actions.as_ref().is_some_and(|actions| actions.borrow_mut().find(node, text).is_some())
    }

    /// A node that hosts other code chooses the part that invariants see.
    fn memory(&self, node: NodeId) -> Option<&dyn Any> {
        let node = self.running(node)?;
        match &self.kernel {
            Some(kernel) => (kernel.shared)(node).memory(),
            None => Some(node),
        }
    }

    fn variables(&self, node: NodeId) -> Vec<(&'static str, Vec<Text>)> {
        self.running(node).map(Node::variables).unwrap_or_default()
    }

    fn waits_for(&self, node: NodeId) -> String {
        self.running(node).map(Node::waits_for).unwrap_or_default()
    }

    fn symptoms(&self, node: NodeId, now: LocalTime) -> Option<Symptoms> {
        (self.kernel.as_ref()?.shared)(self.running(node)?).symptoms(now)
    }

    fn detach(&mut self, node: NodeId) -> Option<Detached> {
        self.kernel_of(node)?.detach()
    }

    fn timer_counts(&self) -> &[TimerCount] {
        self.timer_counts.as_deref().unwrap_or_default()
    }

    /// Drops the messages of a handler that has panicked. It pops them one at a time, because
    /// dropping one may panic too.
    fn clear(&mut self) {
        while self.outbox.messages.pop().is_some() {}
    }

    fn describe_timer(
        &self,
        node: NodeId,
        key: TimerKey,
        text: &mut dyn fmt::Write,
    ) -> fmt::Result {
        write!(text, "{:?}", self.by_node[node.index()].timers.timer(key))
    }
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
    /// The position of each key's kind among the counts, if timers are counted.
    kinds: Vec<usize>,
}

impl<T> Default for TimerKeys<T> {
    fn default() -> Self {
        Self { keys: Vec::new(), timers: Vec::new(), kinds: Vec::new() }
    }
}

impl<T: Clone + Ord + std::hash::Hash + fmt::Debug> TimerKeys<T> {
    fn timer(&self, key: TimerKey) -> &T {
        &self.timers[key as usize]
    }

    fn find(&self, timer: &T) -> Option<TimerKey> {
        let index = self.keys.binary_search_by(|(other, _)| other.cmp(timer)).ok()?;
        let (_, key) = self.keys[index];
        Some(key)
    }

    /// The small number by which the event loop knows this timer. A timer without one gets a new
    /// key, which may be the freed key of an idle timer.
    fn key(
        &mut self,
        timer: T,
        timers: &mut Timers,
        counts: &mut Option<Vec<TimerCount>>,
    ) -> TimerKey {
        if let Some(key) = self.find(&timer) {
            return key;
        }

        // One-off timers (named after a request, say) must not accumulate.
        if timers.begin_sweep() {
            self.keys.retain(|&(_, key)| !timers.free_if_idle(key));
        }

        let key = timers.add(Digest::of(&timer));
        let index = self.keys.partition_point(|(other, _)| *other < timer);
        self.keys.insert(index, (timer.clone(), key));

        // A key is either the next unused number, or a freed one whose slot exists already.
        if self.timers.len() == key as usize {
            self.timers.push(timer);
        } else {
            self.timers[key as usize] = timer;
        }

        if let Some(counts) = counts {
            self.kinds.resize(self.timers.len(), 0);
            self.kinds[key as usize] = position_of(timer_kind(self.timer(key)), counts);
        }
        key
    }
}

/// The position of a kind of timer among the counts. A new kind is added.
fn position_of(kind: &'static str, counts: &mut Vec<TimerCount>) -> usize {
    counts.iter().position(|(known, _)| *known == kind).unwrap_or_else(|| {
        counts.push((kind, 0));
        counts.len() - 1
    })
}
