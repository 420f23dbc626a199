//! The faults that can be injected, as plain data.
//!
//! A fault has a [`Target`], which is resolved to nodes when the fault begins. A fault with a
//! duration is undone afterwards. A fault without a duration lasts until it is healed.

mod target;
mod traits;
mod trigger;

use std::time::Duration;

pub use elara_base::node::disk::DiskAction;
pub use elara_base::node::intervention::{Intervention, PutError};
pub use elara_base::node::unsynced::Loss;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
pub use elara_base::primitives::network_error::NetworkError;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
pub use elara_base::trace::{DamageKind, FaultKind};

pub use crate::world::fault::target::Target;
pub use crate::world::fault::traits::{
    ClockEffect, DataEffect, FaultClass, FaultEnd, FaultRole, FaultTraits, LinkHarm, ProcessEffect,
    RepairDelay,
};
pub use crate::world::fault::trigger::{EventFilter, Trigger};
use crate::world::path_pattern::{compile, visible_path};

/// The maximum number of changes of the members, and of commands of administrators, that have begun
/// and not yet ended.
pub const ADMINISTRATORS_MAX: usize = 8;

/// One entry of the fault schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledFault {
    /// When it begins; with a trigger, when it is armed.
    pub at: Instant,
    /// How long it lasts; `None`: until it is healed.
    pub lasts: Option<Duration>,
    /// The fault.
    pub fault: ConcreteFault,
    /// The event that triggers it, from `at` on; `None`: it begins at `at`.
    pub trigger: Option<Trigger>,
    /// Selects its random streams; `None`: its index in the schedule. With an explicit id, its
    /// draws stay the same when other faults are removed.
    pub stream_id: Option<u64>,
    /// Whether the nemesis drew it. A random fault is held back if it would violate an assumption,
    /// and it need not take effect.
    pub can_be_held_back: bool,
}

impl ScheduledFault {
    /// A fault that begins at `at` and stays until it is healed.
    #[must_use]
    pub const fn new(at: Instant, fault: ConcreteFault) -> Self {
        Self { at, lasts: None, fault, trigger: None, stream_id: None, can_be_held_back: false }
    }

    /// Sets how long it lasts.
    #[must_use]
    pub const fn lasting(mut self, lasts: Option<Duration>) -> Self {
        self.lasts = lasts;
        self
    }

    /// Sets its trigger.
    #[must_use]
    pub const fn trigger(mut self, trigger: Option<Trigger>) -> Self {
        self.trigger = trigger;
        self
    }
}

/// A kind of fault, with its parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConcreteFault {
    /// Links between groups of nodes are cut, stalled or slowed.
    Partition(Partition),
    /// The properties of some links change.
    Link(LinkFault),
    /// One message is lost or late: the n-th of a type from now on.
    Message(MessageFault),
    /// The process crashes; the page cache survives.
    Crash {
        /// The processes that crash.
        target: Target,
        /// The delay until it restarts; `None`: not by itself.
        restart: Option<Distribution>,
    },
    /// The process is asked to stop, and is killed if it does not.
    Stop {
        /// The processes that are asked.
        target: Target,
        /// The delay from its end until it restarts; `None`: not by itself.
        restart: Option<Distribution>,
        /// The time after which it is killed.
        grace: Duration,
    },
    /// The processes are stopped one after the other, and start in another version.
    Upgrade(Upgrade),
    /// Power is lost, and unsynced data may be lost with it.
    PowerFailure(PowerFailure),
    /// A stopped node starts.
    Restart {
        /// The nodes to start.
        target: Target,
    },
    /// The disk is replaced by an empty one. A running node loses power first.
    Wipe {
        /// The nodes whose disks are replaced.
        target: Target,
        /// The delay until the node restarts; `None`: not by itself.
        restart: Option<Distribution>,
    },
    /// The disk is replaced by an older copy of itself, as from a snapshot. A running node loses
    /// power first.
    Restore {
        /// The nodes whose disks are replaced.
        target: Target,
        /// The copy is made this long before the fault is due, but not before the run begins.
        age: Duration,
        /// The delay until the node restarts; `None`: not by itself.
        restart: Option<Distribution>,
    },
    /// A file is damaged. A running node loses power first.
    Damage(FileDamage),
    /// A fault within each target machine: a pause, or a fault of its processor, disk or clock.
    Machine {
        /// The machines.
        target: Target,
        /// Their fault.
        effect: MachineFault,
    },
    /// An administrator runs a command against real servers. If the fault has a duration, the
    /// command is killed at its end.
    Administer {
        /// The server of the placeholder `{server}`. Of several, one is drawn.
        server: Target,
        /// The command for a shell.
        command: String,
    },
    /// An administrator asks the system to change its members to this set. If the fault has a
    /// duration, the request is given up at its end.
    Reconfigure {
        /// The new members.
        members: Target,
    },
    /// A node takes one of its actions. That is an input and harms nothing, but it is scheduled,
    /// recorded and shrunk like a fault.
    Action {
        /// The node. Of several, one is drawn.
        target: Target,
        /// The `Debug` text of the action; `None`: it is drawn too.
        action: Option<&'static str>,
    },
    /// Ends all active faults that affect the target (partitions, links, pauses, disks, clock
    /// drift), and starts its stopped nodes.
    Heal {
        /// The nodes to heal; `All` heals everything.
        target: Target,
    },
}

impl ConcreteFault {
    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> FaultKind {
        match self {
            Self::Partition(_) => FaultKind::Partition,
            Self::Link(_) => FaultKind::Link,
            Self::Message(MessageFault { delay: None, .. }) => FaultKind::DropMessage,
            Self::Message(_) => FaultKind::DelayMessage,
            Self::Crash { .. } => FaultKind::Crash,
            Self::PowerFailure(_) => FaultKind::PowerFailure,
            Self::Restart { .. } => FaultKind::Restart,
            Self::Wipe { .. } => FaultKind::Wipe,
            Self::Stop { .. } => FaultKind::Stop,
            Self::Upgrade(_) => FaultKind::Upgrade,
            Self::Restore { .. } => FaultKind::Restore,
            Self::Damage(_) => FaultKind::Damage,
            Self::Administer { .. } => FaultKind::Administer,
            Self::Machine { effect, .. } => effect.kind(),
            Self::Reconfigure { .. } => FaultKind::Reconfigure,
            Self::Action { .. } => FaultKind::Action,
            Self::Heal { .. } => FaultKind::Heal,
        }
    }

    /// Whether it only ends other faults.
    #[must_use]
    #[doc(hidden)]
    pub fn is_repair(&self) -> bool {
        self.traits().role == FaultRole::Repair
    }

    /// Whether it disturbs the system, as opposed to a repair or an action.
    #[must_use]
    #[doc(hidden)]
    pub fn is_disturbance(&self) -> bool {
        !matches!(self.traits().role, FaultRole::Repair | FaultRole::Input)
    }

    /// Whether it waits for one event, such as a message, and harms nothing until it hits that.
    #[must_use]
    #[doc(hidden)]
    pub const fn is_aimed(&self) -> bool {
        matches!(
            self,
            Self::Message(_)
                | Self::Machine {
                    effect: MachineFault::Network(_)
                        | MachineFault::Kernel(
                            Intervention::Cancel(_)
                                | Intervention::FailPut(_)
                                | Intervention::ResetBeforeWrite(_)
                        ),
                    ..
                }
        )
    }

    /// The delay until its nodes restart: `None` if this kind of fault has no such setting, and
    /// `Some(None)` if the nodes stay down.
    #[doc(hidden)]
    pub const fn restart_mut(&mut self) -> Option<&mut Option<Distribution>> {
        match self {
            Self::Crash { restart, .. }
            | Self::Wipe { restart, .. }
            | Self::Stop { restart, .. }
            | Self::Restore { restart, .. }
            | Self::Damage(FileDamage { restart, .. })
            | Self::PowerFailure(PowerFailure { restart, .. }) => Some(restart),
            Self::Partition(_)
            | Self::Link(_)
            | Self::Message(_)
            | Self::Upgrade(_)
            | Self::Machine { .. }
            | Self::Administer { .. }
            | Self::Reconfigure { .. }
            | Self::Action { .. }
            | Self::Restart { .. }
            | Self::Heal { .. } => None,
        }
    }

    /// The command that it runs, if any.
    #[must_use]
    #[doc(hidden)]
    pub fn command(&self) -> Option<&str> {
        match self {
            Self::Administer { command, .. } => Some(command),
            Self::Machine {
                effect: MachineFault::Kernel(Intervention::Execute(command)), ..
            } => Some(command),
            _ => None,
        }
    }

    /// Whether it needs an *administrator*: an extra client that acts as the cluster's operator,
    /// and runs a command or requests a membership change.
    #[must_use]
    pub fn needs_administrator(&self) -> bool {
        matches!(self.traits().role, FaultRole::Command | FaultRole::MembershipChange)
    }
}

/// A fault of a single machine, until it ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MachineFault {
    /// The process is suspended; its clock and its inbound buffers continue, and so does its
    /// kernel.
    Pause,
    /// Like a pause, but the kernel of a program stands still too.
    Freeze,
    /// The kernel of a program carries it out.
    Kernel(Intervention),
    /// Each handler takes this much processor time.
    SlowCpu(Duration),
    /// The fault point of this name fires: see
    /// [`Machine::fault_point`](elara_base::node::context::Machine::fault_point).
    Point(&'static str),
    /// Look-ups of names, new connections or `accept` get this error.
    Network(NetworkError),
    /// The disk misbehaves.
    Disk(DiskFault),
    /// The clock misbehaves.
    Clock(ClockFault),
}

impl MachineFault {
    /// This fault on these machines.
    #[must_use]
    pub const fn on(self, target: Target) -> ConcreteFault {
        ConcreteFault::Machine { target, effect: self }
    }

    const fn kind(&self) -> FaultKind {
        match self {
            Self::Pause => FaultKind::Pause,
            Self::Freeze => FaultKind::Freeze,
            Self::Kernel(intervention) => intervention.kind(),
            Self::SlowCpu(_) => FaultKind::SlowCpu,
            Self::Point(_) => FaultKind::FaultPoint,
            Self::Network(_) => FaultKind::NetworkError,
            Self::Disk(_) => FaultKind::Disk,
            Self::Clock(_) => FaultKind::Clock,
        }
    }
}

/// A network partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Which links are affected.
    pub shape: PartitionShape,
    /// The effect on these links.
    pub mode: PartitionMode,
    /// The partition switches on and off at this interval; `None`: it is always on.
    pub flapping: Option<Duration>,
    /// Whether messages that are in flight when the cut begins still arrive.
    pub keeps_in_flight: bool,
}

/// The shapes of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionShape {
    /// Groups that cannot reach each other. Nodes in no group reach all nodes.
    Sides(Vec<Target>),
    /// The target is isolated from all other endpoints.
    Isolate(Target),
    /// Messages from the first to the second are affected; the other direction works.
    OneWay(Target, Target),
    /// Two random sides.
    RandomSides,
    /// Two halves that only this node connects, as in Jepsen's `bridge`.
    Bridge(Target),
    /// Jepsen's `majorities-ring`: each node reaches only its neighbours on a ring, which form a
    /// majority with it.
    RingMajority,
    /// One of Jepsen's four usual shapes: one node, less than a third or half of the nodes against
    /// the others, or a ring.
    RandomShape,
    /// Only these pairs, in both directions.
    Pairs(Vec<(NodeId, NodeId)>),
}

/// The effect of a partition on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionMode {
    /// Messages are lost.
    Cut,
    /// Messages are held, and released when the partition ends.
    Stalled,
    /// Messages take this much longer.
    Slowed(Distribution),
}

/// Changed properties of some links, while the fault lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkFault {
    /// The senders.
    pub from: Target,
    /// The receivers.
    pub to: Target,
    /// Whether the other direction changes too.
    pub both_ways: bool,
    /// The changes.
    pub change: LinkChange,
}

/// Changes of a link's properties. `None` leaves a property as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkChange {
    /// The delay of messages.
    pub delay: Option<Distribution>,
    /// The probability that a message is lost.
    pub loss: Option<Probability>,
    /// The probability that a message arrives twice.
    pub duplication: Option<Probability>,
    /// The probability that a message is corrupted.
    pub corruption: Option<Probability>,
    /// Bytes per second.
    pub bandwidth: Option<u64>,
}

impl LinkChange {
    /// Combines this change with a later one on the same link. The stronger fault wins, except for
    /// delays, which cannot be compared: there, the later one wins.
    pub(crate) fn merge(self, later: Self) -> Self {
        Self {
            delay: later.delay.or(self.delay),
            loss: later.loss.max(self.loss),
            duplication: later.duplication.max(self.duplication),
            corruption: later.corruption.max(self.corruption),
            bandwidth: self.bandwidth.into_iter().chain(later.bandwidth).min(),
        }
    }
}

/// The loss or the delay of one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageFault {
    /// The senders.
    pub from: Target,
    /// The receivers.
    pub to: Target,
    /// The type of the message; `None`: any.
    pub kind: Option<String>,
    /// Which matching message is hit: 1 is the first one after the fault begins.
    pub nth: u64,
    /// The message takes this much longer than usual; `None`: it is lost.
    pub delay: Option<Duration>,
}

/// A power failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerFailure {
    /// The nodes that lose power.
    pub target: Target,
    /// Each node loses power at a random time within this span.
    pub within: Duration,
    /// The delay until a node's power returns; `None`: not by itself.
    pub restart: Option<Distribution>,
    /// The probability that power fails again within `again_within` after it returned; at most
    /// three times in a row.
    pub again: Probability,
    /// The time after a start in which power may fail again.
    pub again_within: Duration,
    /// If set, power always fails a second time: immediately after the k-th disk operation since
    /// the restart, from 1. So it can fail at each step of the recovery.
    pub again_after_operations: Option<u64>,
    /// The exact losses of these nodes when the fault first cuts their power. The losses of other
    /// nodes, and of later failures, are drawn.
    pub loses: Vec<(NodeId, Vec<Loss>)>,
    /// If its nodes have nothing unsynced when it is due, it waits at most this long for a moment
    /// at which one of them has.
    pub aim: Duration,
}

impl PowerFailure {
    /// A simultaneous power failure of `target`; the power returns after `restart`.
    #[must_use]
    pub const fn of(target: Target, restart: Duration) -> Self {
        Self {
            target,
            within: Duration::ZERO,
            restart: Some(Distribution::Constant(restart)),
            again: Probability::NEVER,
            again_within: Duration::ZERO,
            again_after_operations: None,
            loses: Vec::new(),
            aim: Duration::ZERO,
        }
    }
}

/// The default time that a process gets to shut down, as with `docker stop`.
pub const DEFAULT_GRACE: Duration = Duration::from_secs(10);

/// A rolling upgrade or rollback. It takes the nodes in the order of the cluster, and ends early if
/// it is healed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The nodes. Real servers whose kind does not have the version are left out.
    pub target: Target,
    /// The new version. `None`: for each node the one after its own, and after the last one the
    /// initial one.
    pub version: Option<&'static str>,
    /// The time after which a process that has not shut down is killed.
    pub grace: Duration,
    /// The delay from the end of a process until its node starts again.
    pub restart: Distribution,
    /// The time from the start of one node until the next one is asked to stop.
    pub gap: Duration,
}

impl Upgrade {
    /// An upgrade of `target` to the next version, with the default times.
    #[must_use]
    pub const fn of(target: Target) -> Self {
        let restart = Distribution::Constant(Duration::from_millis(100));
        Self { target, version: None, grace: DEFAULT_GRACE, restart, gap: Duration::from_secs(2) }
    }
}

/// Damage to one file on each of some nodes.
///
/// The *data* of a file end with its last byte that is not zero. Logs are often allocated in
/// advance, and damage to their unused part would test nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileDamage {
    /// The nodes. Those without such a file are left out.
    pub target: Target,
    /// A pattern of paths; one of the matching files is drawn. `*` is any part of a name, `**` any
    /// part of a path, and `?` one character. A pattern without `/` matches a name in any
    /// directory.
    pub file: &'static str,
    /// The kind of damage.
    pub kind: DamageKind,
    /// The first damaged byte. `None`: it is drawn within the data.
    pub offset: Option<u64>,
    /// The delay until the node restarts; `None`: not by itself.
    pub restart: Option<Distribution>,
}

impl FileDamage {
    /// Damage at a random place of a file. The node stays down.
    #[must_use]
    pub const fn of(target: Target, file: &'static str, kind: DamageKind) -> Self {
        Self { target, file, kind, offset: None, restart: None }
    }

    /// Whether the pattern ends in a bare wildcard, as `data/*` does and `*.conf` does not. Such a
    /// pattern skips a server's configuration: the `files` that the scenario gives it.
    pub(crate) fn skips_config_files(&self) -> bool {
        matches!(self.file.rsplit('/').next(), Some("*" | "**"))
    }

    /// Whether the fault can damage the file at `path`, which is a configuration file of a server.
    #[must_use]
    #[doc(hidden)]
    pub fn can_hit_settings(&self, path: &str) -> bool {
        !self.skips_config_files()
            && visible_path(path).is_some_and(|path| compile(self.file).is_match(path))
    }
}

/// The effects of a disk fault while it lasts. `None` means: no such effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFault {
    /// A sync returns an error, and the unsynced pages are dropped.
    pub sync_failure: Option<Probability>,
    /// A sync returns success, but makes nothing durable.
    pub lying_sync: Option<Probability>,
    /// A read returns an error.
    pub read_error: Option<Probability>,
    /// A write returns an error.
    pub write_error: Option<Probability>,
    /// Whether writes that need space return an error.
    pub full: Option<bool>,
    /// The factor by which operations are slower.
    pub slower: Option<u32>,
    /// Whether operations block until the fault ends.
    pub stalled: Option<bool>,
    /// The number of random bits of the durable data that flip when the fault begins.
    pub bit_rot: Option<u32>,
    /// A write goes to another sector of the same file.
    pub misdirected_write: Option<Probability>,
    /// The number of random sectors that become unreadable when the fault begins, until they are
    /// written again.
    pub latent_sectors: Option<u32>,
}

/// `None` is less than any `Some`, so `chance > NEVER` means that an effect is set and possible.
const NEVER: Option<Probability> = Some(Probability::NEVER);

impl DiskFault {
    /// Whether a sync may report success without making the data durable.
    pub(crate) fn has_lying_sync(&self) -> bool {
        self.lying_sync > NEVER
    }

    /// Whether it may silently lose or change durable data.
    pub(crate) fn breaks_durability(&self) -> bool {
        self.has_lying_sync() || self.silent_damage().next().is_some()
    }

    /// The names of the ways in which it silently changes durable data.
    pub fn silent_damage(&self) -> impl Iterator<Item = &'static str> + use<> {
        let kinds = [
            ("misdirected-write", self.misdirected_write > NEVER),
            ("bit-rot", self.bit_rot > Some(0)),
            ("latent-sectors", self.latent_sectors > Some(0)),
        ];
        kinds.into_iter().filter(|(_, is_possible)| *is_possible).map(|(name, _)| name)
    }

    /// Whether the node may get errors.
    pub(crate) fn reports_errors(&self) -> bool {
        [self.sync_failure, self.read_error, self.write_error].iter().any(|&chance| chance > NEVER)
            || self.full == Some(true)
    }
}

/// The effects of a clock fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockFault {
    /// The wall clock jumps by this many nanoseconds.
    pub step: Option<i64>,
    /// The additional drift while the fault lasts, in parts per million; negative if the clock is
    /// slowed.
    pub drift_ppm: Option<i64>,
    /// The error bound that the clock reports while the fault lasts, even if the real error is
    /// greater.
    pub bound: Option<Duration>,
}
