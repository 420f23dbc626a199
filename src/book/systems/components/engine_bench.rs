//! A test bench for the handlers of a single engine: it delivers one input and returns the exact
//! effects. There is no cluster and no network, and time passes only when the test advances it.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::node::context::{Machine, MachineParts, PartContext};
use elara_base::node::disk::{DiskAction, DiskResult, DiskTicket};
use elara_base::node::effects::{Effect, Effects, Outbox, TimerUpdate};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::LinearClock;

use crate::components::engine::{Engine, EngineContext, EngineTimer, Output};
use crate::components::storage::ReadRetries;
use crate::components::storage::test_disk::TestDisk;

/// An effect of a call. Coverage points, notes and disk writes without a sync are left out; timers
/// and outputs come last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Observed<M, C> {
    Synced,
    SyncStarted,
    /// A claim for the checkers.
    Claimed(Claim),
    Sent(NodeId, M),
    Timer(EngineTimer, TimerChange),
    /// An output for the host.
    Host(Output<C>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerChange {
    Set,
    Cancelled,
}

pub(crate) type ObservedOf<E> = Observed<<E as Engine>::Message, <E as Engine>::Command>;

/// Calls a function with the machine of node 0 and this disk.
pub(crate) fn on_machine<R>(disk: &mut TestDisk, handle: impl FnOnce(&mut Machine<'_>) -> R) -> R {
    handle(&mut Machine::new(MachineParts {
        node: NodeId(0),
        nodes: 1,
        clock: &LinearClock::default(),
        random: &mut Stream::new(1, Purpose::Node, 0, 0),
        disk,
        effects: &mut Effects::default(),
        first_start: false,
        fault_points: &[],
    }))
}

/// A machine with one engine.
pub(crate) struct Bench<E: Engine> {
    pub engine: E,
    machine: BenchMachine<E>,
}

struct BenchMachine<E: Engine> {
    node: NodeId,
    nodes: u32,
    disk: TestDisk,
    random: Stream,
    effects: Effects,
    outbox: Outbox<E::Message, EngineTimer>,
    /// The background syncs in progress.
    syncing: Vec<DiskTicket>,
    is_first_start: bool,
}

impl<E: Engine> BenchMachine<E> {
    fn call<R>(&mut self, handle: impl FnOnce(&mut EngineContext<'_, E>) -> R) -> R {
        let clock = LinearClock::default();
        let machine = Machine::new(MachineParts {
            node: self.node,
            nodes: self.nodes,
            clock: &clock,
            random: &mut self.random,
            disk: &mut self.disk,
            effects: &mut self.effects,
            first_start: self.is_first_start,
            fault_points: &[],
        });
        handle(&mut PartContext::new(machine, &mut self.outbox))
    }
}

impl<E: Engine> Bench<E> {
    /// Starts node 0 of `nodes` on an empty disk.
    pub(crate) fn start(nodes: u32, settings: &E::Settings) -> Self {
        let mut machine = BenchMachine {
            node: NodeId(0),
            nodes,
            disk: TestDisk::default(),
            random: Stream::new(1, Purpose::Node, 0, 0),
            effects: Effects::default(),
            outbox: Outbox::default(),
            syncing: Vec::new(),
            is_first_start: true,
        };

        let started = machine.call(|ctx| E::start(settings, ReadRetries::Left, ctx));
        machine.is_first_start = false;

        let mut bench = Self { engine: started.expect("the disk works"), machine };
        bench.take_effects();
        bench
    }

    /// Advances the time. No timer fires.
    pub(crate) fn wait(&mut self, span: Duration) {
        self.machine.effects.now = self.machine.effects.now + span;
    }

    /// Calls a handler of the engine, and returns its effects.
    pub(crate) fn call(
        &mut self,
        handle: impl FnOnce(&mut E, &mut EngineContext<'_, E>) -> DiskResult,
    ) -> Vec<ObservedOf<E>> {
        let engine = &mut self.engine;
        self.machine.call(|ctx| handle(engine, ctx)).expect("the disk works");
        self.take_effects()
    }

    pub(crate) fn receive(&mut self, from: u32, message: E::Message) -> Vec<ObservedOf<E>> {
        self.call(|engine, ctx| engine.on_message(NodeId(from), message, ctx))
    }

    pub(crate) fn fire(&mut self, timer: EngineTimer) -> Vec<ObservedOf<E>> {
        self.call(|engine, ctx| engine.on_timer(timer, ctx))
    }

    /// Completes all background syncs, and returns the effects of their handlers.
    pub(crate) fn end_syncs(&mut self) -> Vec<ObservedOf<E>> {
        let mut effects = Vec::new();
        for ticket in std::mem::take(&mut self.machine.syncing) {
            effects.extend(self.call(|engine, ctx| engine.on_disk(ticket, Ok(()), ctx)));
        }
        effects
    }

    /// The effects since the last call.
    fn take_effects(&mut self) -> Vec<ObservedOf<E>> {
        let machine = &mut self.machine;
        let mut messages = machine.outbox.messages.drain(..);
        let mut effects = Vec::new();
        for (_, effect) in machine.effects.list.drain(..) {
            effects.extend(match effect {
                Effect::Send(to) => messages.next().map(|message| Observed::Sent(to, message)),
                Effect::Claim(_, claim) => Some(Observed::Claimed(claim)),
                Effect::Disk { action: DiskAction::Sync, .. } => Some(Observed::Synced),
                Effect::Background(ticket, ..) => {
                    machine.syncing.push(ticket);
                    Some(Observed::SyncStarted)
                }
                _ => None,
            });
        }
        drop(messages);

        effects.extend(machine.outbox.timers.drain(..).map(|(timer, update)| match update {
            TimerUpdate::Cancel => Observed::Timer(timer, TimerChange::Cancelled),
            TimerUpdate::Set(_) | TimerUpdate::Defer(_) => Observed::Timer(timer, TimerChange::Set),
        }));
        while let Some(output) = self.engine.next_output() {
            effects.push(Observed::Host(output));
        }
        effects
    }
}
