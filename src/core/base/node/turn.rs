//! Tracks which code of a user is running, for the sandbox around a run.
//!
//! A *turn* is one call from the simulation into that code, such as a handler or an invariant. The
//! sandbox needs to know whose clocks it must show, and whom to name if the call never returns.
//! Outside a sandbox, each function here costs one load.

use std::cell::{Cell, RefCell};
use std::panic::PanicHookInfo;
use std::sync::atomic::{AtomicU64, Ordering};

use scoped_tls_hkt::scoped_thread_local;

use crate::primitives::ids::NodeId;
use crate::primitives::time::{Instant, LinearClock};

scoped_thread_local!(static TURNS: for<'a> &'a Turns<'a>);

thread_local! {
    /// Whether `TURNS` is set. Unlike that question, this one is inlined into other crates.
    static IS_TRACKED: Cell<bool> = const { Cell::new(false) };
}

/// The distance between the hash seeds with which two nodes begin.
const HASH_SEEDS_PER_NODE: u64 = 1 << 48;

/// One call of a user's code.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    /// The node that it belongs to. For an invariant, this is the node that has acted last.
    pub node: NodeId,
    /// What is called.
    pub code: Code,
}

/// The code of a [`Turn`].
#[derive(Clone, Copy, Debug)]
pub enum Code {
    /// The function that builds the node.
    Factory,
    /// The handler of a message with this sender and this kind.
    Message(NodeId, &'static str),
    /// The handler of a timer of this kind, which may be empty.
    Timer(&'static str),
    /// The handler of the action with this text.
    Action(&'static str),
    /// The handler with this name, such as `on_start`.
    Handler(&'static str),
    /// The invariant with this name.
    Invariant(&'static str),
    /// A destructor, `Clone`, `Debug` or the like.
    Auxiliary,
}

impl Turn {
    /// The node whose behaviour it decides. Other code only looks at the nodes, and runs more often
    /// when a run is explained.
    #[inline]
    const fn acting_node(self) -> Option<NodeId> {
        match self.code {
            Code::Invariant(_) | Code::Auxiliary => None,
            _ => Some(self.node),
        }
    }
}

/// Whose code runs, as an [`Observer`] sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor {
    /// A node acts.
    Node,
    /// Other code of a node, such as its destructor.
    Auxiliary,
    /// An invariant, a checker or elara.
    Test,
}

/// The start or the end of a turn, or the end of the run.
#[derive(Clone, Copy, Debug)]
pub struct Switch {
    /// The code that has run until now.
    pub from: Actor,
    /// The code that runs next. An invariant begins as auxiliary code.
    pub to: Actor,
    /// The [number](Turns::number) from now on.
    pub number: u64,
}

/// Sees a switch, and returns by how much the number must grow before it sees another one. It
/// always sees the end of the run.
pub type Observer = fn(Switch) -> u64;

/// The turns of one run.
pub struct Turns<'a> {
    current: Cell<Option<Turn>>,
    /// The turn for which the sandbox is working, for example by sleeping.
    suspended: Cell<Option<Turn>>,
    /// Grows at each start and each end of a turn, and is odd during one. Another thread reads it.
    progress: &'a AtomicU64,
    /// The counter from which the standard library takes the seed of the next `HashMap`.
    hash_seed: Option<&'a Cell<u64>>,
    /// Its value outside the nodes, while one of them acts.
    outer_hash_seed: Cell<u64>,
    nodes: RefCell<Vec<NodeState>>,
    /// The number of a turn, and the places and the messages of its panics.
    panics: Cell<(u64, Vec<String>)>,
    /// The invariant that has read a clock without saying whose.
    clock_reader: Cell<Option<&'static str>>,
    observer: Cell<Option<Observer>>,
    /// The lowest number of a switch that it sees.
    next_observed: Cell<u64>,
}

#[derive(Clone, Copy)]
struct NodeState {
    clock: LinearClock,
    now: Instant,
    /// Each node counts its own maps, so no other code can change their order.
    hash_seed: u64,
}

impl<'a> Turns<'a> {
    /// The turns of a run that has not begun.
    #[must_use]
    pub const fn new(progress: &'a AtomicU64, hash_seed: Option<&'a Cell<u64>>) -> Self {
        Self {
            current: Cell::new(None),
            suspended: Cell::new(None),
            progress,
            hash_seed,
            outer_hash_seed: Cell::new(0),
            nodes: RefCell::new(Vec::new()),
            panics: Cell::new((0, Vec::new())),
            clock_reader: Cell::new(None),
            observer: Cell::new(None),
            next_observed: Cell::new(u64::MAX),
        }
    }

    /// Shows the next switch to this observer, and then those that it asks for.
    pub fn observe(&self, observer: Observer) {
        self.observer.set(Some(observer));
        self.next_observed.set(0);
    }

    /// Calls `run`, and tracks the turns of this thread, which must have none afterwards.
    pub fn track<R>(&self, run: impl FnOnce() -> R) -> R {
        IS_TRACKED.set(true);
        let result = TURNS.set(self, run);
        self.show_switch(None);
        result
    }

    /// The turn that is running.
    #[must_use]
    pub const fn current(&self) -> Option<Turn> {
        self.current.get()
    }

    /// The turn that has not returned yet, even if it is [suspended](Self::suspended).
    #[must_use]
    pub fn unfinished(&self) -> Option<Turn> {
        self.current.get().or(self.suspended.get())
    }

    /// Whether a node is acting, as opposed to code that looks at it.
    #[must_use]
    pub fn is_acting(&self) -> bool {
        self.current().and_then(Turn::acting_node).is_some()
    }

    /// Whether a node is known to have built a `HashMap`.
    #[must_use]
    pub fn has_built_maps(&self) -> bool {
        self.nodes.borrow().iter().any(|node| node.hash_seed % HASH_SEEDS_PER_NODE != 0)
    }

    /// A number that no other turn of this run has.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.progress.load(Ordering::Relaxed)
    }

    /// The clock of a node, and the true time at which it has last acted.
    #[must_use]
    pub fn clock_of(&self, node: NodeId) -> (LinearClock, Instant) {
        let state = self.nodes.try_borrow().ok().and_then(|nodes| nodes.get(node.index()).copied());
        state.map_or((LinearClock::default(), Instant::ZERO), |state| (state.clock, state.now))
    }

    /// Notes that the running turn reads a clock of the standard library.
    pub fn note_clock_reading(&self) {
        if let Some(Turn { code: Code::Invariant(name), .. }) = self.current() {
            self.clock_reader.set(Some(name));
        }
    }

    /// Takes the panics of the running turn, which nothing has printed.
    #[must_use]
    pub fn take_panics(&self) -> Vec<String> {
        let (turn, panics) = self.panics.take();
        if turn == self.number() { panics } else { Vec::new() }
    }

    /// Calls `run` outside any turn.
    pub fn suspended<R>(&self, run: impl FnOnce() -> R) -> R {
        let outer = self.suspended.replace(self.unfinished());
        let turn = self.current.take();
        let result = run();
        self.current.set(turn);
        self.suspended.set(outer);
        result
    }

    /// Makes this turn the current one, and returns the previous one.
    #[inline]
    fn switch(&self, next: Option<Turn>) -> Option<Turn> {
        let previous = self.current.replace(next);
        let progress = (self.number() | 1) + 1 + u64::from(next.is_some());
        self.progress.store(progress, Ordering::Relaxed);
        if progress >= self.next_observed.get() {
            self.show_switch(previous.as_ref());
        }

        let leaving = previous.and_then(Turn::acting_node);
        let entering = next.and_then(Turn::acting_node);
        if leaving != entering {
            self.switch_hash_seed(leaving, entering);
        }
        previous
    }

    /// Shows the observer that the current turn has taken the place of `previous`.
    #[cold]
    fn show_switch(&self, previous: Option<&Turn>) {
        let Some(observer) = self.observer.get() else { return };
        let actor_of = |code, neighbour| match (code, neighbour) {
            // Auxiliary code next to an invariant runs within it.
            (None | Some(Code::Invariant(_)), _)
            | (Some(Code::Auxiliary), Some(Code::Invariant(_))) => Actor::Test,
            (Some(Code::Auxiliary), _) => Actor::Auxiliary,
            _ => Actor::Node,
        };

        let previous = previous.map(|turn| turn.code);
        let next = self.current().map(|turn| turn.code);
        let number = self.number();
        let switch =
            Switch { from: actor_of(previous, next), to: actor_of(next, previous), number };
        self.next_observed.set(number.saturating_add(observer(switch)));
    }

    /// Saves the hash seed of a node, or else the outer one, and loads that of the next.
    #[inline(never)]
    fn switch_hash_seed(&self, leaving: Option<NodeId>, entering: Option<NodeId>) {
        let Some(seed) = self.hash_seed else { return };
        let mut nodes = self.nodes.borrow_mut();
        match leaving {
            Some(node) => nodes[node.index()].hash_seed = seed.get(),
            None => self.outer_hash_seed.set(seed.get()),
        }
        seed.set(entering.map_or(self.outer_hash_seed.get(), |node| nodes[node.index()].hash_seed));
    }

    fn set_clock(&self, node: NodeId, clock: LinearClock, now: Instant) {
        let mut nodes = self.nodes.borrow_mut();
        while nodes.len() <= node.index() {
            let hash_seed = (nodes.len() as u64).wrapping_mul(HASH_SEEDS_PER_NODE);
            nodes.push(NodeState { clock: LinearClock::default(), now, hash_seed });
        }

        let state = &mut nodes[node.index()];
        state.clock = clock;
        state.now = now;
    }
}

/// Ends a turn when it is dropped, so also after a panic.
#[must_use = "the turn ends when this is dropped"]
pub struct TurnGuard {
    /// The turn within which this one has begun.
    outer: Option<Turn>,
}

impl Drop for TurnGuard {
    fn drop(&mut self) {
        TURNS.with(|turns| turns.switch(self.outer));
    }
}

/// Begins a turn in which a node acts, with this clock at the true time `now`. `code` is called
/// only in a sandbox.
#[inline]
pub fn begin_acting(
    node: NodeId,
    clock: &LinearClock,
    now: Instant,
    code: impl FnOnce() -> Code,
) -> Option<TurnGuard> {
    IS_TRACKED.get().then(|| begin_with_clock(Turn { node, code: code() }, *clock, now))
}

fn begin_with_clock(turn: Turn, clock: LinearClock, now: Instant) -> TurnGuard {
    TURNS.with(|turns| {
        turns.set_clock(turn.node, clock, now);
        TurnGuard { outer: turns.switch(Some(turn)) }
    })
}

/// Begins a turn of [auxiliary](Code::Auxiliary) code of a node.
#[inline]
#[must_use]
pub fn begin_auxiliary(node: NodeId) -> Option<TurnGuard> {
    IS_TRACKED.get().then(|| begin(Turn { node, code: Code::Auxiliary }))
}

fn begin(turn: Turn) -> TurnGuard {
    TurnGuard { outer: TURNS.with(|turns| turns.switch(Some(turn))) }
}

/// States that the current turn, an auxiliary one, goes on with this invariant.
#[inline]
pub fn enter_invariant(name: &'static str) {
    if IS_TRACKED.get() {
        let renamed = |turn| Turn { code: Code::Invariant(name), ..turn };
        TURNS.with(|turns| turns.current.set(turns.current().map(renamed)));
    }
}

/// Begins a turn that only looks at a node, with its clock at the true time `now`.
#[must_use]
pub fn begin_looking(node: NodeId, clock: LinearClock, now: Instant) -> Option<TurnGuard> {
    IS_TRACKED.get().then(|| begin_with_clock(Turn { node, code: Code::Auxiliary }, clock, now))
}

/// The name of an invariant that has read a clock outside [`begin_looking`].
#[inline]
#[must_use]
pub fn clock_reader() -> Option<&'static str> {
    if IS_TRACKED.get() { TURNS.with(|turns| turns.clock_reader.get()) } else { None }
}

/// Notes a panic of the running turn, in case the process aborts before it is caught.
pub fn note_panic(panic: &PanicHookInfo<'_>) {
    if TURNS.is_set() {
        TURNS.with(|turns| {
            let mut panics = turns.take_panics();
            panics.push(panic.to_string().replace('\n', " "));
            turns.panics.set((turns.number(), panics));
        });
    }
}

/// States that the acting node has waited for its disk until this true time.
#[inline]
pub(crate) fn advance(now: Instant) {
    if IS_TRACKED.get() {
        TURNS.with(|turns| {
            if let Some(node) = turns.current().and_then(Turn::acting_node) {
                turns.nodes.borrow_mut()[node.index()].now = now;
            }
        });
    }
}
