//! Compares `Health` with the machines and the network, after every event of random schedules.
//!
//! The links are judged by experiment: a copy of the network has to carry a message.

use std::time::Duration;

use elara_base::node::Node;
use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::node::host::NodeHost;
use elara_base::node::intervention::{InterventionOrder, InterventionResult};
use elara_base::node::kernel::KernelHooks;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::system::AtMost;
use elara_base::trace::{Absence, CommandEnd, FaultKind, Health, LinkSet, LossReason};
use elara_checkers::Checkers;
use proptest::collection::vec;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use crate::Simulation;
use crate::faults::{FaultId, FaultState};
use crate::options::SimulationOptions;
use crate::world::cluster::{KindTolerance, Topology};
use crate::world::fault::{
    ClockFault, ConcreteFault, DamageKind, DiskFault, FaultEnd, FileDamage, Intervention,
    LinkChange, LinkFault, MachineFault, MessageFault, Partition, PartitionMode, PartitionShape,
    PowerFailure, ProcessEffect, ScheduledFault, Target, Trigger, Upgrade,
};
use crate::world::fault::{NetworkError, PutError};
use crate::world::nemesis::HealScope;
use crate::world::network::{ArrivalOutcome, Envelope, Frame, Network, SendOutcome};

const NODES: u32 = 5;

/// All times are multiples of this, so that faults often begin and end at the same instant.
const STEP: Duration = Duration::from_millis(50);

/// All kinds but `administer`, which needs real servers.
const KINDS: [FaultKind; 28] = [
    FaultKind::Partition,
    FaultKind::Link,
    FaultKind::DropMessage,
    FaultKind::DelayMessage,
    FaultKind::Crash,
    FaultKind::Stop,
    FaultKind::Upgrade,
    FaultKind::PowerFailure,
    FaultKind::Wipe,
    FaultKind::Restore,
    FaultKind::Damage,
    FaultKind::Pause,
    FaultKind::Freeze,
    FaultKind::KillProcess,
    FaultKind::PauseProcess,
    FaultKind::PauseThread,
    FaultKind::ResetConnections,
    FaultKind::NetworkError,
    FaultKind::Cancel,
    FaultKind::PutError,
    FaultKind::Execute,
    FaultKind::SlowCpu,
    FaultKind::FaultPoint,
    FaultKind::Disk,
    FaultKind::Clock,
    FaultKind::Reconfigure,
    FaultKind::Restart,
    FaultKind::Heal,
];

const RESETS: [Intervention; 2] =
    [Intervention::ResetConnections, Intervention::ResetBeforeWrite(1)];

/// Writes and talks regularly, answers orders as a kernel would, and gives up at a disk error.
struct BusyNode;

impl Node for BusyNode {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let file = ctx.disk().open("data", OpenMode::Any);
        if file.and_then(|file| ctx.disk().write(file, 0, b"data")).is_err() {
            return ctx.stop("the disk failed");
        }
        ctx.send(NodeId((ctx.id().0 + 1) % NODES), ());
        ctx.set_timer((), 2 * STEP);
    }

    fn on_stop(&mut self, ctx: &mut Context<'_, Self>) {
        // The others have to be killed.
        if ctx.id().0.is_multiple_of(2) {
            ctx.shut_down();
        }
    }
}

impl KernelHooks<Self> for BusyNode {
    fn on_intervention(
        &mut self,
        fault: u32,
        order: InterventionOrder,
        ctx: &mut Context<'_, Self>,
    ) {
        let InterventionOrder::Begin(intervention, _) = order else { return };
        let result = match intervention {
            Intervention::KillProcess(name) => InterventionResult::Killed(name),
            Intervention::PauseProcess(name) | Intervention::PauseThread(name) => {
                InterventionResult::Paused(name)
            }
            Intervention::ResetConnections => InterventionResult::Reset(1),
            Intervention::ResetBeforeWrite(_) => InterventionResult::ResetBeforeWrite(1),
            Intervention::Cancel(nth) => InterventionResult::Cancelled {
                request: RequestId { session: 1, sequence: 1 },
                nth,
            },
            Intervention::FailPut(error) => InterventionResult::PutFailed(error),
            Intervention::Execute(_) => InterventionResult::Executed(CommandEnd::Succeeded),
        };
        ctx.machine().report_intervention(fault, result);
    }
}

/// The random parameters from which a fault of any kind is built.
#[derive(Clone, Debug)]
struct Parameters {
    target: Target,
    other: Target,
    delay: Option<Duration>,
    variant: usize,
}

fn fault_of(
    kind: FaultKind,
    Parameters { target, other, delay, variant }: Parameters,
) -> ConcreteFault {
    let restart = delay.map(Distribution::Constant);
    let half = Some(Probability::per_million(500_000));
    let all = Some(Probability::ALWAYS);
    let kernel = |intervention| MachineFault::Kernel(intervention).on(target.clone());

    match kind {
        FaultKind::Partition => {
            let shapes = [
                PartitionShape::RandomShape,
                PartitionShape::Isolate(target.clone()),
                PartitionShape::Bridge(target.clone()),
                PartitionShape::OneWay(target, other),
            ];
            let slowed = PartitionMode::Slowed(Distribution::Constant(STEP));
            ConcreteFault::Partition(Partition {
                shape: shapes[variant % 4].clone(),
                mode: [PartitionMode::Cut, PartitionMode::Stalled, slowed][variant % 3],
                flapping: if variant < 30 { delay } else { None },
                keeps_in_flight: variant.is_multiple_of(5),
            })
        }
        FaultKind::Link => {
            let never = Some(Probability::NEVER);
            let (loss, corruption) =
                [(all, None), (None, all), (half, None), (never, None), (all, half)][variant % 5];
            let change = LinkChange { loss, corruption, ..LinkChange::default() };
            ConcreteFault::Link(LinkFault {
                from: target,
                to: other,
                both_ways: variant < 30,
                change,
            })
        }
        FaultKind::DropMessage | FaultKind::DelayMessage => {
            let delay = (kind == FaultKind::DelayMessage).then_some(Duration::from_millis(30));
            ConcreteFault::Message(MessageFault {
                from: target,
                to: other,
                kind: None,
                nth: 2,
                delay,
            })
        }
        FaultKind::Crash => ConcreteFault::Crash { target, restart },
        FaultKind::Stop => ConcreteFault::Stop { target, restart, grace: 2 * STEP },
        FaultKind::Upgrade => {
            ConcreteFault::Upgrade(Upgrade { grace: STEP, gap: STEP, ..Upgrade::of(target) })
        }
        FaultKind::PowerFailure => ConcreteFault::PowerFailure(PowerFailure {
            restart,
            within: STEP * (variant % 3) as u32,
            again: [Probability::NEVER, Probability::ALWAYS][variant % 2],
            again_within: 3 * STEP,
            ..PowerFailure::of(target, STEP)
        }),
        FaultKind::Wipe => ConcreteFault::Wipe { target, restart },
        FaultKind::Restore => ConcreteFault::Restore { target, age: STEP, restart },
        FaultKind::Damage => ConcreteFault::Damage(FileDamage {
            restart,
            ..FileDamage::of(target, "*", DamageKind::Flip)
        }),
        FaultKind::Pause => MachineFault::Pause.on(target),
        FaultKind::Freeze => MachineFault::Freeze.on(target),
        FaultKind::KillProcess => kernel(Intervention::KillProcess("worker")),
        FaultKind::PauseProcess => kernel(Intervention::PauseProcess("worker")),
        FaultKind::PauseThread => kernel(Intervention::PauseThread("worker")),
        FaultKind::ResetConnections => kernel(RESETS[variant % 2]),
        FaultKind::NetworkError => MachineFault::Network(NetworkError::LookupFails).on(target),
        FaultKind::Cancel => kernel(Intervention::Cancel(1)),
        FaultKind::PutError => kernel(Intervention::FailPut(PutError::ServerError)),
        FaultKind::Execute => kernel(Intervention::Execute("true")),
        FaultKind::SlowCpu => MachineFault::SlowCpu(STEP / 2).on(target),
        FaultKind::FaultPoint => MachineFault::Point("point").on(target),
        FaultKind::Disk => {
            let effects = [
                DiskFault { write_error: all, ..DiskFault::default() },
                DiskFault { stalled: Some(true), ..DiskFault::default() },
                DiskFault { bit_rot: Some(1), ..DiskFault::default() },
            ];
            MachineFault::Disk(effects[variant % 3]).on(target)
        }
        FaultKind::Clock => {
            let drift_ppm = variant.is_multiple_of(2).then_some(100);
            MachineFault::Clock(ClockFault { step: Some(1_000), drift_ppm, bound: None }).on(target)
        }
        FaultKind::Reconfigure => ConcreteFault::Reconfigure { members: target },
        FaultKind::Administer => unreachable!("it needs real servers"),
        FaultKind::Action => unreachable!("it harms nothing"),
        FaultKind::Restart => ConcreteFault::Restart { target },
        FaultKind::Heal => ConcreteFault::Heal { target },
    }
}

fn steps(range: std::ops::Range<u32>) -> impl Strategy<Value = Duration> {
    range.prop_map(|count| STEP * count)
}

fn target() -> impl Strategy<Value = Target> {
    let node = (0..NODES).prop_map(|node| Target::Node(NodeId(node)));
    prop_oneof![2 => node, 1 => select(vec![Target::All, Target::Minority, Target::Majority])]
}

fn any_kind() -> impl Strategy<Value = FaultKind> {
    // The faults that change `Health` most get half of the weight.
    let usual = &KINDS[..12];
    prop_oneof![select(usual), select(&KINDS[..])]
}

fn scheduled_fault(
    kind: impl Strategy<Value = FaultKind>,
) -> impl Strategy<Value = ScheduledFault> {
    let parameters = (target(), target(), weighted(0.7, steps(1..6)), 0..60_usize)
        .prop_map(|(target, other, delay, variant)| Parameters { target, other, delay, variant });
    let action =
        (0..NODES, 1..4_u64).prop_map(|(id, nth)| Trigger::Action { node: NodeId(id), nth });

    let times = (steps(0..20), weighted(0.5, steps(1..12)), weighted(0.15, action));
    (kind, parameters, times).prop_map(|(kind, parameters, (at, lasts, trigger))| {
        let fault = ScheduledFault::new(Instant::ZERO + at, fault_of(kind, parameters));
        fault.lasting(lasts).trigger(trigger)
    })
}

/// Runs with a fault of this kind, and up to six others.
fn options(kind: FaultKind) -> impl Strategy<Value = SimulationOptions> {
    let faults = (scheduled_fault(Just(kind)), vec(scheduled_fault(any_kind()), 0..7));
    let choices = (any::<u64>(), any::<bool>(), any::<bool>(), prop::bool::weighted(0.1));
    (faults, choices).prop_map(|((fault, mut faults), (seed, ordered, core, is_lossy))| {
        faults.push(fault);
        let mut options = SimulationOptions {
            seed,
            cluster: Topology::of_size(NODES as usize),
            faults,
            duration: 20 * STEP,
            tolerance: vec![KindTolerance {
                nodes: (0..NODES).map(NodeId).collect(),
                may_lose: AtMost::Minority,
                may_stop: AtMost::All,
            }],
            heal_scope: if core { HealScope::Core } else { HealScope::All },
            ..SimulationOptions::default()
        };
        options.workload.clients.clear();
        options.network.ordered = ordered;
        if is_lossy {
            options.network.link.loss = Probability::ALWAYS;
        }
        options
    })
}

fn delivers_any(network: &mut Network, now: Instant, envelope: Envelope) -> bool {
    const ATTEMPTS: usize = 100;

    for _ in 0..ATTEMPTS {
        let sent = network.send(now, envelope);
        // Only random losses are worth another attempt.
        match sent.outcome {
            SendOutcome::Lost(LossReason::Cut) => return false,
            SendOutcome::Deliver { frame: Frame::Intact, .. } => {
                let arrival = network.arrives(envelope.from, envelope.to, sent.epoch);
                return arrival == ArrivalOutcome::Received;
            }
            _ => {}
        }
    }
    false
}

impl Simulation {
    /// For each pair of nodes, whether a copy of the network delivers any of many messages.
    fn probe_links(&self) -> Vec<(NodeId, NodeId, bool)> {
        let mut network = self.network.clone();
        let mut links = Vec::new();
        for from in self.options.cluster.nodes() {
            for to in self.options.cluster.nodes().filter(|to| *to != from) {
                let envelope = Envelope { from: from.into(), to: to.into(), kind: "", size: 1 };
                links.push((from, to, delivers_any(&mut network, self.now, envelope)));
            }
        }
        links
    }

    /// Whether the world shows an effect of this fault; `None` if we cannot see that from outside.
    fn shows_effect_of(&self, fault_id: FaultId) -> Option<bool> {
        let span = &self.faults.spans[fault_id as usize];
        let injected = &self.faults.injected[fault_id as usize];
        let mut machines = span.nodes.iter().map(|node| &self.machines[node.index()]);
        let traits = span.fault.traits();
        if injected.state == FaultState::Ended || traits.ends == FaultEnd::AtOnce {
            return Some(false);
        }

        match &span.fault {
            ConcreteFault::Partition(_) | ConcreteFault::Link(_) => {
                Some(self.network.has_fault(fault_id))
            }
            ConcreteFault::Message(_) => Some(!self.faults.took_effect[&span.index]),
            // It is active from its start, though its first node may lose power only later.
            ConcreteFault::PowerFailure(failure) if self.now <= span.from + failure.within => {
                machines.any(|machine| machine.is_held_by(fault_id)).then_some(true)
            }
            // A kernel takes a moment for its order, but a machine that is down has no processes.
            ConcreteFault::Machine { effect: MachineFault::Kernel(_), .. } => {
                machines.all(|machine| !machine.is_up).then_some(false)
            }
            _ if traits.process == ProcessEffect::Paused => Some(
                machines
                    .any(|machine| machine.paused_by.iter().any(|pause| pause.fault == fault_id)),
            ),
            _ if traits.process == ProcessEffect::Stopped => Some(machines.any(|machine| {
                let is_stopping = machine.stopping.is_some_and(|stop| stop.fault == fault_id);
                is_stopping || (!machine.is_up && machine.stopped_by == Some(fault_id))
            })),
            _ => Some(true),
        }
    }

    fn assert_health_is_true(&self) {
        let health = &self.observer.outcome.health;
        let now = self.now;
        for machine in &self.machines {
            let absence = health.absence(machine.id, now);
            let is_down = matches!(absence, Some(Absence::Down(_)));
            assert_eq!(is_down, !machine.is_up, "{} at {now}", machine.id);
            let is_paused = absence == Some(Absence::Paused);
            assert_eq!(is_paused, !machine.paused_by.is_empty(), "{} at {now}", machine.id);
        }

        for (from, to, passes) in self.probe_links() {
            assert_eq!(health.reaches(from, to, now), passes, "{from} to {to} at {now}");
        }

        let open = health.fault_periods().iter().filter(|period| period.to == Instant::MAX);
        let active: Vec<u32> = open.map(|period| period.index).collect();
        assert_eq!(health.fault_free_since(now).is_none(), !active.is_empty());
        for (fault_id, span) in (0..).zip(&self.faults.spans) {
            if let Some(has_effect) = self.shows_effect_of(fault_id) {
                assert_eq!(active.contains(&span.index), has_effect, "{span:?} at {now}");
            }
        }
    }
}

#[test]
fn health_agrees_with_the_machines_and_the_network_after_every_event() {
    let cases = effort::sample_size(2, 100);
    let config = ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
    for kind in KINDS {
        proptest!(config.clone(), |(options in options(kind))| compare_health(options));
    }
}

fn compare_health(options: SimulationOptions) {
    let host = Box::new(NodeHost::with_kernel_hooks(|_| BusyNode));
    let mut simulation = Simulation::with_host(options, host, Checkers::default());
    let mut answers = Vec::new();
    simulation.run_to(Instant::MAX, &mut |simulation| {
        simulation.assert_health_is_true();

        // Only the last state of an instant counts.
        answers.pop_if(|(at, _)| *at == simulation.now);
        let health = &simulation.observer.outcome.health;
        answers.push((simulation.now, answers_at(health, simulation.now)));
    });

    // Reports ask the same questions afterwards.
    let outcome = simulation.finish();
    for (at, expected) in answers {
        assert_eq!(answers_at(&outcome.health, at), expected, "at {at}");
    }
}

/// All that a `Health` says about one time.
fn answers_at(
    health: &Health,
    at: Instant,
) -> (Vec<Option<Absence>>, Option<LinkSet>, Option<Instant>) {
    let absences = (0..NODES).map(|node| health.absence(NodeId(node), at)).collect();
    (absences, health.severed(at).cloned(), health.fault_free_since(at))
}
