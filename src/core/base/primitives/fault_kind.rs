//! The kinds of faults. They are hashed by name, so a new one changes no digest.
//!
//! # Adding a kind
//!
//! Follow `slow-cpu`: `git grep -E 'SlowCpu|slow-cpu'` shows its code and tests. Add a variant to
//! `FaultKind`, and one to `MachineFault`, or to `ConcreteFault` if the fault affects the network
//! or stops nodes. The compiler then asks for most of the code, but not for this:
//!
//! 1. Add a `FaultSpec` to `FAULTS` in `src/core/scenario/fault/table.rs`, before `restart`. Tests
//!    then ask for its documentation.
//! 2. Faults can overlap, so store the `fault_id` with each change, and undo only that change. Take
//!    random numbers only from the `stream` argument.
//! 3. If the fault can miss, call `mark_effective` when it acts, and extend `can_hit`. If it ends
//!    by itself, call `end_span`. If some hosts cannot have it, reject it as `check_host` does.
//! 4. Add a `SwarmKind` and a row to `KINDS` for the swarm, or add the name to `NOT_IN_SWARMS`.
//!    Making it a default, in a description's `survives`, changes the runs of existing seeds.
//! 5. Add it to the generators in `tests/long/scenario_files/scenario_format.rs` and
//!    `src/core/simulation/faults/tests.rs`.

use std::fmt;
use std::hash::{Hash, Hasher};

/// The kind of a fault: the key that introduces it in a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// Links between groups of nodes are cut, stalled or slowed.
    Partition,
    /// The properties of some links change.
    Link,
    /// One message is lost.
    DropMessage,
    /// One message is late.
    DelayMessage,
    /// A process crashes.
    Crash,
    /// A process is asked to stop.
    Stop,
    /// Nodes restart in another version, one after the other.
    Upgrade,
    /// A machine loses power.
    PowerFailure,
    /// A disk is replaced by an empty one.
    Wipe,
    /// A disk is replaced by an older copy of itself.
    Restore,
    /// A file is damaged.
    Damage,
    /// All processes of a node are suspended.
    Pause,
    /// A whole machine is suspended.
    Freeze,
    /// One process of a server is killed.
    KillProcess,
    /// One process of a server is suspended.
    PauseProcess,
    /// One thread of a server is suspended.
    PauseThread,
    /// The TCP connections of a node are reset.
    ResetConnections,
    /// Look-ups of names, new connections or `accept` get errors.
    NetworkError,
    /// The handler of a client's operation is dropped at an `await`.
    Cancel,
    /// A put to an object store gets an error, after which the client may send it again.
    PutError,
    /// A command runs on a server's machine.
    Execute,
    /// Handlers take more processor time.
    SlowCpu,
    /// A fault point in the code of a node fires.
    FaultPoint,
    /// A disk misbehaves.
    Disk,
    /// A clock misbehaves.
    Clock,
    /// An administrator changes the members.
    Reconfigure,
    /// An administrator runs a command against the servers.
    Administer,
    /// A node takes one of its actions.
    Action,
    /// A stopped node starts.
    Restart,
    /// Faults end.
    Heal,
}

impl FaultKind {
    /// Its name in scenarios, reports and traces.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Link => "link",
            Self::DropMessage => "drop-message",
            Self::DelayMessage => "delay-message",
            Self::Crash => "crash",
            Self::Stop => "stop",
            Self::Upgrade => "upgrade",
            Self::PowerFailure => "power-failure",
            Self::Wipe => "wipe",
            Self::Restore => "restore",
            Self::Damage => "damage",
            Self::Pause => "pause",
            Self::Freeze => "freeze",
            Self::KillProcess => "kill-process",
            Self::PauseProcess => "pause-process",
            Self::PauseThread => "pause-thread",
            Self::ResetConnections => "reset-connections",
            Self::NetworkError => "network-error",
            Self::Cancel => "cancel",
            Self::PutError => "put-error",
            Self::Execute => "execute",
            Self::SlowCpu => "slow-cpu",
            Self::FaultPoint => "fault-point",
            Self::Disk => "disk",
            Self::Clock => "clock",
            Self::Reconfigure => "reconfigure",
            Self::Administer => "administer",
            Self::Action => "action",
            Self::Restart => "restart",
            Self::Heal => "heal",
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Hash for FaultKind {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name().hash(state);
    }
}
