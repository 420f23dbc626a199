//! The description of each fault, in the terms that the rest of elara asks about.
//!
//! Code that needs to know whether a fault stops nodes, loses data or blocks a repair reads its
//! [`FaultTraits`], and does not list variants. The matches here have no wildcard, and the traits
//! have no default. So a new fault does not compile until every question has an answer.

use elara_base::node::intervention::Intervention;
use elara_base::primitives::distribution::Distribution;
use serde::{Deserialize, Serialize};

use crate::world::fault::{
    ClockFault, ConcreteFault, DiskFault, MachineFault, Partition, PartitionMode, PartitionShape,
};
use crate::world::network::effect::Impairment;

/// The description of a fault. It depends on the parameters: a disk that is only slow loses no
/// data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultTraits {
    /// The class by which sweeps group failures.
    pub class: FaultClass,
    /// Whether it harms, repairs, or is an administrator's task.
    pub role: FaultRole,
    /// Its effect on the processes of its nodes.
    pub process: ProcessEffect,
    /// Its effect on durable data.
    pub data: DataEffect,
    /// Its effect on clocks.
    pub clock: ClockEffect,
    /// Its effect on links.
    pub links: LinkHarm,
    /// How it ends.
    pub ends: FaultEnd,
    /// How long it may keep replication from refilling another node's empty disk.
    pub blocks_repair: RepairDelay,
    /// Whether a sync may report success without making data durable.
    pub has_lying_sync: bool,
    /// Whether it slows a machine, so that work is still queued there when it ends. Liveness
    /// checkers wait for that work.
    pub leaves_backlog: bool,
    /// Whether it can begin and still do nothing, as the crash of a node that is down. Such a fault
    /// calls `mark_effective` when it acts.
    pub may_miss: bool,
}

/// Faults of one class can often stand in for each other, so a sweep groups their failures.
///
/// The variants are in alphabetical order, which is the order in reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "most classes have one kind of fault, and its name")]
pub enum FaultClass {
    Action,
    Administer,
    Cancel,
    Clock,
    Damage,
    Disk,
    Execute,
    FaultPoint,
    KillProcess,
    /// Partitions, changed links, and dropped or delayed messages.
    Network,
    NetworkError,
    /// Pauses, freezes and slow processors.
    Pause,
    PauseProcess,
    PauseThread,
    PowerFailure,
    PutError,
    Reconfigure,
    ResetConnections,
    /// Crashes, stops and upgrades, and the repairs that start nodes.
    Restart,
    Restore,
    Wipe,
}

/// The purpose of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultRole {
    /// It breaks something.
    Harm,
    /// It only ends other faults.
    Repair,
    /// It is an input of a node.
    Input,
    /// An administrator runs a command.
    Command,
    /// An administrator changes the members.
    MembershipChange,
}

/// The effect of a fault on the processes of its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessEffect {
    /// They keep running, and keep their state.
    None,
    /// One process, one thread or the disk stalls. We cannot tell if such a node still leads.
    PartlyHalted,
    /// The node keeps running, but may lose a process, a connection or files.
    Disrupted,
    /// The whole node is suspended, and keeps its memory.
    Paused,
    /// The node goes down, and loses its memory.
    Stopped,
}

/// The effect of a fault on data that a sync has made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataEffect {
    /// The data stay as they are. The node may still get errors.
    Kept,
    /// The disk is replaced by an empty one, which the node notices.
    Emptied,
    /// The disk is replaced by an older copy, which the node cannot notice.
    Reverted,
    /// Some data change silently. The node may find that out at any later time, or never.
    Corrupted,
}

/// The effect of a fault on the clocks of its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockEffect {
    /// They are as before.
    None,
    /// They report another error bound, but the same time.
    Bound,
    /// They show another time, also after the fault.
    Moved,
}

/// The effect of a fault on links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkHarm {
    /// They are as before.
    None,
    /// Some links delay, duplicate or lose messages, but still pass some.
    Degraded,
    /// Some links pass no message, at least at times.
    Severed,
    /// Its nodes cannot reach any other endpoint for as long as it lasts.
    Isolated,
}

/// How a fault ends, unless its duration or a heal ends it first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultEnd {
    /// It is over as soon as it has begun.
    AtOnce,
    /// Its nodes restart, its message is hit, or its command exits.
    ByItself,
    /// It does not end by itself.
    WhenUndone,
}

/// How long a fault may block the repair of other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairDelay {
    /// Not at all.
    None,
    /// Until it ends.
    WhileActive,
    /// For an unknown time, because a node may stop itself or refuse to start.
    Unbounded,
}

impl FaultTraits {
    /// Whether its nodes do not run at all while it lasts.
    #[must_use]
    pub const fn halts_nodes(self) -> bool {
        matches!(self.process, ProcessEffect::Paused | ProcessEffect::Stopped)
    }

    /// Whether some links pass no message while it is active.
    #[must_use]
    pub const fn severs_links(self) -> bool {
        matches!(self.links, LinkHarm::Severed | LinkHarm::Isolated)
    }

    /// Whether it can leave a set of voters without a majority of intact disks.
    #[must_use]
    pub fn threatens_majority(self) -> bool {
        self.role == FaultRole::MembershipChange || self.data != DataEffect::Kept
    }
}

impl DataEffect {
    /// Whether the whole disk is replaced. Replication repairs that in a bounded time.
    #[must_use]
    pub const fn replaces_disk(self) -> bool {
        matches!(self, Self::Emptied | Self::Reverted)
    }
}

impl ConcreteFault {
    /// Classifies the fault by its effects on processes, data, clocks and links, so that other code
    /// can ask about an effect without listing kinds of faults.
    #[must_use]
    pub fn traits(&self) -> FaultTraits {
        use DataEffect::{Corrupted, Emptied, Kept, Reverted};
        use FaultClass as Class;

        match self {
            Self::Partition(partition) => {
                network(partition_harm(partition), FaultEnd::WhenUndone, RepairDelay::WhileActive)
            }
            Self::Link(link) => {
                let severs = Impairment::Changed(link.change).severs();
                let links = if severs { LinkHarm::Severed } else { LinkHarm::Degraded };
                network(links, FaultEnd::WhenUndone, RepairDelay::WhileActive)
            }
            Self::Message(_) => network(LinkHarm::Degraded, FaultEnd::ByItself, RepairDelay::None),

            Self::Crash { restart, .. } | Self::Stop { restart, .. } => {
                outage(Class::Restart, Kept, end_of(*restart))
            }
            Self::Upgrade(_) => {
                FaultTraits { may_miss: false, ..outage(Class::Restart, Kept, FaultEnd::ByItself) }
            }
            Self::PowerFailure(failure) => {
                outage(Class::PowerFailure, Kept, end_of(failure.restart))
            }
            Self::Wipe { restart, .. } => outage(Class::Wipe, Emptied, end_of(*restart)),
            Self::Restore { restart, .. } => outage(Class::Restore, Reverted, end_of(*restart)),
            Self::Damage(damage) => outage(Class::Damage, Corrupted, end_of(damage.restart)),

            Self::Machine { effect, .. } => effect.traits(),

            Self::Administer { .. } => FaultTraits {
                class: Class::Administer,
                role: FaultRole::Command,
                process: ProcessEffect::Disrupted,
                data: Kept,
                clock: ClockEffect::None,
                links: LinkHarm::None,
                ends: FaultEnd::ByItself,
                blocks_repair: RepairDelay::WhileActive,
                has_lying_sync: false,
                leaves_backlog: false,
                may_miss: true,
            },
            Self::Reconfigure { .. } => request(Class::Reconfigure, FaultRole::MembershipChange),
            Self::Action { .. } => request(Class::Action, FaultRole::Input),
            Self::Restart { .. } | Self::Heal { .. } => request(Class::Restart, FaultRole::Repair),
        }
    }
}

impl MachineFault {
    fn traits(&self) -> FaultTraits {
        match self {
            Self::Pause | Self::Freeze => FaultTraits {
                class: FaultClass::Pause,
                role: FaultRole::Harm,
                process: ProcessEffect::Paused,
                data: DataEffect::Kept,
                clock: ClockEffect::None,
                links: LinkHarm::None,
                ends: FaultEnd::WhenUndone,
                blocks_repair: RepairDelay::WhileActive,
                has_lying_sync: false,
                leaves_backlog: false,
                may_miss: true,
            },
            Self::SlowCpu(_) => FaultTraits {
                class: FaultClass::Pause,
                role: FaultRole::Harm,
                process: ProcessEffect::None,
                data: DataEffect::Kept,
                clock: ClockEffect::None,
                links: LinkHarm::None,
                ends: FaultEnd::WhenUndone,
                blocks_repair: RepairDelay::WhileActive,
                has_lying_sync: false,
                leaves_backlog: true,
                may_miss: false,
            },
            Self::Point(_) => FaultTraits {
                class: FaultClass::FaultPoint,
                role: FaultRole::Harm,
                process: ProcessEffect::None,
                data: DataEffect::Kept,
                clock: ClockEffect::None,
                links: LinkHarm::None,
                ends: FaultEnd::WhenUndone,
                blocks_repair: RepairDelay::WhileActive,
                has_lying_sync: false,
                leaves_backlog: false,
                may_miss: false,
            },
            // The links pass all packets, so established connections go on.
            Self::Network(_) => FaultTraits {
                class: FaultClass::NetworkError,
                ..network(LinkHarm::None, FaultEnd::WhenUndone, RepairDelay::WhileActive)
            },
            Self::Kernel(intervention) => kernel(*intervention),
            Self::Disk(effect) => disk(effect),
            Self::Clock(effect) => clock(effect),
        }
    }
}

/// A fault that affects only messages.
const fn network(links: LinkHarm, ends: FaultEnd, blocks_repair: RepairDelay) -> FaultTraits {
    FaultTraits {
        class: FaultClass::Network,
        role: FaultRole::Harm,
        process: ProcessEffect::None,
        data: DataEffect::Kept,
        clock: ClockEffect::None,
        links,
        ends,
        blocks_repair,
        has_lying_sync: false,
        // The network itself knows which of its messages are late.
        leaves_backlog: false,
        // Its targets may have no link between them.
        may_miss: true,
    }
}

/// How badly a partition harms its links. One that is *flapping* (switching on and off) lets
/// messages through at times, so it does not count as an isolation.
const fn partition_harm(partition: &Partition) -> LinkHarm {
    let isolates =
        matches!(partition.shape, PartitionShape::Isolate(_)) && partition.flapping.is_none();
    match partition.mode {
        PartitionMode::Slowed(_) => LinkHarm::Degraded,
        PartitionMode::Cut | PartitionMode::Stalled if isolates => LinkHarm::Isolated,
        PartitionMode::Cut | PartitionMode::Stalled => LinkHarm::Severed,
    }
}

/// How an outage with this downtime ends.
const fn end_of(restart: Option<Distribution>) -> FaultEnd {
    if restart.is_some() { FaultEnd::ByItself } else { FaultEnd::WhenUndone }
}

/// The traits of a fault that takes nodes down. `data` is its effect on their disks.
fn outage(class: FaultClass, data: DataEffect, ends: FaultEnd) -> FaultTraits {
    // A node may refuse to start with a damaged file.
    let may_stay_down = data == DataEffect::Corrupted;
    FaultTraits {
        class,
        role: FaultRole::Harm,
        process: ProcessEffect::Stopped,
        data,
        clock: ClockEffect::None,
        links: LinkHarm::None,
        ends,
        blocks_repair: if may_stay_down {
            RepairDelay::Unbounded
        } else {
            RepairDelay::WhileActive
        },
        has_lying_sync: false,
        leaves_backlog: false,
        // A node may be down already, but its disk can always be replaced.
        may_miss: !data.replaces_disk(),
    }
}

/// A fault that only asks the system or the simulator for a change.
const fn request(class: FaultClass, role: FaultRole) -> FaultTraits {
    FaultTraits {
        class,
        role,
        process: ProcessEffect::None,
        data: DataEffect::Kept,
        clock: ClockEffect::None,
        links: LinkHarm::None,
        ends: FaultEnd::AtOnce,
        blocks_repair: RepairDelay::None,
        has_lying_sync: false,
        leaves_backlog: false,
        may_miss: false,
    }
}

/// A fault that the kernel of a node carries out.
const fn kernel(intervention: Intervention) -> FaultTraits {
    use FaultEnd::{ByItself, WhenUndone};
    use ProcessEffect::{Disrupted, PartlyHalted};

    let (class, process, ends) = match intervention {
        Intervention::KillProcess(_) => (FaultClass::KillProcess, Disrupted, ByItself),
        Intervention::PauseProcess(_) => (FaultClass::PauseProcess, PartlyHalted, WhenUndone),
        Intervention::PauseThread(_) => (FaultClass::PauseThread, PartlyHalted, WhenUndone),
        Intervention::ResetConnections | Intervention::ResetBeforeWrite(_) => {
            (FaultClass::ResetConnections, Disrupted, ByItself)
        }
        Intervention::Execute(_) => (FaultClass::Execute, Disrupted, ByItself),
        Intervention::Cancel(_) => (FaultClass::Cancel, Disrupted, ByItself),
        Intervention::FailPut(_) => (FaultClass::PutError, ProcessEffect::None, ByItself),
    };
    FaultTraits {
        class,
        role: FaultRole::Harm,
        process,
        data: DataEffect::Kept,
        clock: ClockEffect::None,
        links: LinkHarm::None,
        ends,
        // Like the fault of a message, that of a put or a write may wait for long without any harm.
        blocks_repair: match intervention {
            Intervention::FailPut(_) | Intervention::ResetBeforeWrite(_) => RepairDelay::None,
            _ => RepairDelay::WhileActive,
        },
        has_lying_sync: false,
        leaves_backlog: false,
        // No process or connection may match.
        may_miss: true,
    }
}

/// The traits of a disk fault, which depend on the effects that it has set.
fn disk(effect: &DiskFault) -> FaultTraits {
    let is_stalled = effect.stalled == Some(true);
    // Bits flip when the fault begins. All other effects wait for the node's operations.
    let is_lasting = DiskFault { bit_rot: None, ..*effect } != DiskFault::default();
    let corrupts = effect.silent_damage().next().is_some();
    let blocks_repair = if effect.reports_errors() {
        // A node that gets a disk error may stop.
        RepairDelay::Unbounded
    } else if is_stalled || effect.slower.is_some() {
        RepairDelay::WhileActive
    } else {
        RepairDelay::None
    };

    FaultTraits {
        class: FaultClass::Disk,
        role: FaultRole::Harm,
        process: if is_stalled { ProcessEffect::PartlyHalted } else { ProcessEffect::None },
        data: if corrupts { DataEffect::Corrupted } else { DataEffect::Kept },
        clock: ClockEffect::None,
        links: LinkHarm::None,
        ends: if is_lasting { FaultEnd::WhenUndone } else { FaultEnd::AtOnce },
        blocks_repair,
        has_lying_sync: effect.has_lying_sync(),
        leaves_backlog: effect.slower.is_some(),
        may_miss: false,
    }
}

const fn clock(effect: &ClockFault) -> FaultTraits {
    let ClockFault { step, drift_ppm, bound } = effect;
    // A step happens at once and is never undone, so only a drift or a bound makes the fault last.
    let is_lasting = drift_ppm.is_some() || bound.is_some();
    let moves = step.is_some() || drift_ppm.is_some();

    FaultTraits {
        class: FaultClass::Clock,
        role: FaultRole::Harm,
        process: ProcessEffect::None,
        data: DataEffect::Kept,
        clock: if moves { ClockEffect::Moved } else { ClockEffect::Bound },
        links: LinkHarm::None,
        ends: if is_lasting { FaultEnd::WhenUndone } else { FaultEnd::AtOnce },
        blocks_repair: RepairDelay::None,
        has_lying_sync: false,
        leaves_backlog: false,
        may_miss: false,
    }
}

impl FaultClass {
    /// Its name in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Action => "action",
            Self::Administer => "administer",
            Self::Cancel => "cancel",
            Self::Clock => "clock",
            Self::Damage => "damage",
            Self::Disk => "disk",
            Self::Execute => "execute",
            Self::FaultPoint => "fault-point",
            Self::KillProcess => "kill-process",
            Self::Network => "network",
            Self::NetworkError => "network-error",
            Self::Pause => "pause",
            Self::PauseProcess => "pause-process",
            Self::PauseThread => "pause-thread",
            Self::PowerFailure => "power-failure",
            Self::PutError => "put-error",
            Self::Reconfigure => "reconfigure",
            Self::ResetConnections => "reset-connections",
            Self::Restart => "restart",
            Self::Restore => "restore",
            Self::Wipe => "wipe",
        }
    }

    /// Whether its faults only lose messages or cause delays, as a random network may do without
    /// any injected fault.
    #[must_use]
    pub const fn only_delays(self) -> bool {
        matches!(self, Self::Network | Self::Pause)
    }
}
