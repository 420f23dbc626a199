//! The faults that a user's cluster can state to survive.

use crate::primitives::fault_kind::FaultKind;
use crate::primitives::network_error::NetworkError;
use crate::system::{DefaultClients, Description, HostProfile, HostRole, NodeKind, SwarmKind};

/// A kind of fault that a cluster may have to survive.
///
/// Rust nodes get [`Partition`](Self::Partition), [`Link`](Self::Link) and [`Pause`](Self::Pause)
/// by default, which is the asynchronous model. Async services also get [`Crash`](Self::Crash),
/// [`PowerFailure`](Self::PowerFailure), [`SlowDisk`](Self::SlowDisk) and [`Lookup`](Self::Lookup),
/// and with a store [`Call`](Self::Call).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The network is partitioned for a while, in any shape. TCP connections are also reset, and
    /// new ones fail with `EHOSTUNREACH`.
    Partition,
    /// One-way and partial cuts around the nodes that the cluster needs last for ever. Raft needs
    /// pre-vote and check-quorum for that. It takes effect only together with `may_lose`.
    LastingCut,
    /// Links lose, duplicate, delay and reorder messages.
    Link,
    /// A process is suspended, so its timers are late. An async service also wakes late, and
    /// finds several inputs ready at once.
    Pause,
    /// A process dies and restarts. Only its disk survives.
    Crash,
    /// Machines lose power and restart, also all at once. Unsynced data may be lost or torn.
    PowerFailure,
    /// Processes are asked to stop and are restarted, also one after the other in a new version.
    Shutdown,
    /// Wall clocks jump, and all clocks drift.
    ClockSkew,
    /// Disks become up to 256 times slower.
    SlowDisk,
    /// Disks return errors, are full, or stall.
    DiskError,
    /// The disks of a minority silently change synced data.
    DiskCorruption,
    /// The disks of a minority are replaced by empty ones.
    DiskLoss,
    /// The disks of a minority are replaced by older copies.
    DiskRollback,
    /// An administrator changes the members, with the client operation `reconfigure`.
    Reconfigure,
    /// A single call to a store is slow, or loses its request or its reply. A put to an object
    /// store may also be sent twice, as the client of S3 does after an error.
    Call,
    /// The handler of a client's operation is dropped at an `await`, as hyper and tonic drop it
    /// when their client has gone. Only async services can get this.
    Cancellation,
    /// The look-up of another host's name fails, or takes seconds. Only async services can get
    /// this.
    Lookup,
    /// `accept` fails, as it does in a process that has too many open files. Only async services
    /// can get this.
    AcceptError,
    /// A host restarts at a new address, as a container does, and look-ups may give the old one for
    /// a while. Only async services that are not traced, and have no real server, can get this.
    NewAddress,
}

/// Each [`Fault`] that a swarm injects, with its kind in a schedule and its plural noun.
pub const INJECTED: [(Fault, FaultKind, &str); 18] = [
    (Fault::Partition, FaultKind::Partition, "partitions"),
    (Fault::Link, FaultKind::Link, "bad links"),
    (Fault::Pause, FaultKind::Pause, "pauses"),
    (Fault::Crash, FaultKind::Crash, "crashes"),
    (Fault::PowerFailure, FaultKind::PowerFailure, "power failures"),
    (Fault::Shutdown, FaultKind::Stop, "shutdowns"),
    (Fault::ClockSkew, FaultKind::Clock, "clock skew"),
    (Fault::SlowDisk, FaultKind::Disk, "slow disks"),
    (Fault::DiskError, FaultKind::Disk, "disk errors"),
    (Fault::DiskCorruption, FaultKind::Damage, "corrupted disks"),
    (Fault::DiskLoss, FaultKind::Wipe, "lost disks"),
    (Fault::DiskRollback, FaultKind::Restore, "rollbacks of disks"),
    (Fault::Reconfigure, FaultKind::Reconfigure, "changes of the members"),
    (Fault::Call, FaultKind::DropMessage, "faults of single calls"),
    (Fault::Cancellation, FaultKind::Cancel, "cancelled handlers"),
    (Fault::Lookup, FaultKind::NetworkError, "failed look-ups"),
    (Fault::AcceptError, FaultKind::NetworkError, "errors of `accept`"),
    (Fault::NewAddress, FaultKind::NetworkError, "new addresses"),
];

/// The kinds of random faults that a fault stands for on this host.
#[must_use]
pub fn swarm_kinds(fault: Fault, host: HostProfile) -> Vec<SwarmKind> {
    use SwarmKind as Kind;

    match fault {
        Fault::Partition if host.has_tcp => {
            let unreachable = Kind::NetworkError(NetworkError::HostUnreachable);
            let of_tcp = [Kind::ResetConnections, Kind::ResetBeforeWrite, unreachable];
            [Kind::PARTITIONS, &of_tcp].concat()
        }
        Fault::Partition => Kind::PARTITIONS.to_vec(),
        Fault::LastingCut => Vec::new(),
        Fault::Link => vec![Kind::Link, Kind::SlowLink],
        Fault::Pause if host.has_tcp => vec![Kind::Pause, Kind::Freeze, Kind::LateWake],
        Fault::Pause => vec![Kind::Pause],
        Fault::Crash => vec![Kind::Crash],
        Fault::PowerFailure => Kind::POWER_FAILURES.to_vec(),
        Fault::Shutdown => vec![Kind::Stop, Kind::Upgrade],
        Fault::ClockSkew => vec![Kind::ClockStep, Kind::ClockDrift],
        Fault::SlowDisk => vec![Kind::Slower],
        Fault::DiskError => Kind::DISK_ERRORS.to_vec(),
        Fault::DiskCorruption => {
            vec![Kind::BitRot, Kind::MisdirectedWrite, Kind::LatentSectors, Kind::Damage]
        }
        Fault::DiskLoss => vec![Kind::Wipe],
        Fault::DiskRollback => vec![Kind::Restore],
        Fault::Reconfigure => vec![Kind::Reconfigure],
        Fault::Call => vec![Kind::LostCall, Kind::SlowCall, Kind::PutError],
        Fault::Cancellation => vec![Kind::Cancel],
        Fault::Lookup => {
            [NetworkError::LookupFails, NetworkError::LookupSlow].map(Kind::NetworkError).to_vec()
        }
        Fault::AcceptError => vec![Kind::NetworkError(NetworkError::AcceptFails)],
        // A seed may then also set `network.new-addresses`.
        Fault::NewAddress => vec![Kind::NetworkError(NetworkError::LookupStale)],
    }
}

impl Description {
    /// Whether it survives all kinds of this fault.
    #[must_use]
    pub fn survives_fault(&self, fault: Fault) -> bool {
        if fault == Fault::LastingCut {
            return self.survives_lasting_cuts;
        }
        swarm_kinds(fault, self.host).iter().all(|kind| self.survives.contains(kind))
    }

    /// Whether the system has what this fault acts on, such as a store.
    #[must_use]
    pub fn is_exposed_to(&self, fault: Fault) -> bool {
        match fault {
            Fault::Call => self.has_host(HostRole::Store),
            Fault::Cancellation => {
                self.host.can_have(FaultKind::Cancel)
                    && self.default_clients != DefaultClients::None
            }
            Fault::Lookup | Fault::AcceptError => self.host.has_tasks,
            Fault::NewAddress => self.host.can_change_addresses(),
            _ => true,
        }
    }

    /// Checks that the statements of a system about its faults fit together. `sizes` has
    /// the number of nodes of each kind in a scenario, which may be more than the builder's.
    ///
    /// # Errors
    /// The contradiction, and its fix.
    pub fn check_faults(&self, sizes: &[usize]) -> Result<(), (String, String)> {
        let has_partitions = SwarmKind::PARTITIONS.iter().any(|kind| self.survives.contains(kind));
        if self.survives_lasting_cuts && !has_partitions {
            let problem = "it survives lasting cuts, but assumes that there are no partitions";
            let fix = "leave `Fault::Partition` out of `assumes_no`, or `Fault::LastingCut` out of \
                `survives`";
            return Err((problem.to_owned(), fix.to_owned()));
        }

        // For async services it is a default, which may stay without a store.
        if self.survives_fault(Fault::Call) && !self.host.has_tasks {
            let problem = "it survives Fault::Call, but only async services call stores";
            return Err((problem.to_owned(), "for messages, use `Fault::Link`".to_owned()));
        }

        if self.survives_fault(Fault::Cancellation) && !self.is_exposed_to(Fault::Cancellation) {
            let problem = "it survives Fault::Cancellation, but only the `client` function of an \
                async service can be cancelled";
            let fix = "leave `Fault::Cancellation` out of `survives`";
            return Err((problem.to_owned(), fix.to_owned()));
        }

        let of_sockets = [Fault::Lookup, Fault::AcceptError, Fault::NewAddress];
        if let Some(fault) = of_sockets.into_iter().find(|fault| self.survives_fault(*fault))
            && !self.host.has_tasks
        {
            let problem =
                format!("it survives Fault::{fault:?}, but only async services have sockets");
            return Err((problem, format!("leave `Fault::{fault:?}` out of `survives`")));
        }

        let may_stop = |(kind, size): (&NodeKind, &usize)| {
            !kind.is_spared && kind.may_stop.of(kind.count_max.max(*size)) > 0
        };
        if self.kinds.iter().zip(sizes).any(may_stop) || self.has_host(HostRole::Exposed) {
            return Ok(());
        }

        let stops_nodes = [
            Fault::Crash,
            Fault::PowerFailure,
            Fault::Shutdown,
            Fault::DiskLoss,
            Fault::DiskRollback,
        ];
        let survived = stops_nodes.into_iter().filter(|fault| self.survives_fault(*fault));
        let names: Vec<String> = survived.map(|fault| format!("Fault::{fault:?}")).collect();
        if names.is_empty() {
            return Ok(());
        }

        let names = names.join(", ");
        let problem = format!("it survives {names}, but none of its nodes may stop");
        Err((problem, format!("raise `may_stop`, or add `.assumes_no([{names}])`")))
    }
}
