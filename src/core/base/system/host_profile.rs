//! The kinds of hosts, described by their properties.
//!
//! A *host* runs the nodes of a system: as state machines, as tasks on tokio, or as processes on
//! elara's kernel. The rest of elara never asks which of these it is. It asks the [`HostProfile`]
//! for the property that it needs, so a new kind of host gets the right behaviour everywhere by
//! stating its profile. That is also why a profile has no default, and why none is based on
//! another.
//!
//! Only real servers have a `Deployment`, on which the code that is particular to them branches.
//! Beside a service they are the last nodes, and `host_of` gives the profile of each node. A host's
//! checks, its thread and its recording of real files are in one hook, `System::around_run`.

use std::time::Duration;

use crate::primitives::fault_kind::FaultKind;
use crate::primitives::network_error::NetworkError;

/// The properties of a kind of host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each answers an independent question")]
pub struct HostProfile {
    /// The real time that a run takes.
    pub cost: RunCost,
    /// The parts of a node that elara can observe.
    pub visibility: Visibility,
    /// Whether the nodes are real processes on elara's kernel. They make system calls, get signals,
    /// and depend on the files of this machine.
    pub has_processes: bool,
    /// Whether the nodes usually reach each other over TCP.
    pub has_tcp: bool,
    /// Whether the nodes are async tasks on a runtime that elara builds. The seed varies their
    /// order, unless the scenario sets `cpu.fifo-tasks`.
    pub has_tasks: bool,
    /// Whether the clients are programs. Each has a machine, and so has an administrator. They
    /// reach the nodes over their own connections, not with elara's requests. Scenarios of such a
    /// host have the keys `servers` and `clients`.
    pub has_client_programs: bool,
    /// Whether some or all of the nodes are real servers, with a supervisor and an administrator.
    pub has_servers: bool,
    /// Whether clients and random faults wait until a node has reached the coverage point
    /// [`SETUP_DONE`](super::SETUP_DONE).
    pub has_setup: bool,
    /// Whether the nodes are operated as in production: a supervisor restarts a process that exits,
    /// and expects it to obey SIGTERM in time, and NTP corrects the clocks after the faults.
    pub is_supervised: bool,
    /// Whether one description stands for any program. The kind of the workload then says what the
    /// program does, and reports name that instead of the system.
    pub is_defined_by_workload: bool,
    /// For nodes that know their names and may compute with them: the number in the name of the
    /// first one, such as 0 for `n0`. Shrinking then leaves no gaps in the names. With `None`, the
    /// first node is `n1`, unless the scenario names it.
    pub first_node_number: Option<usize>,
}

/// The real time that a run takes. Searches over many runs set their budgets by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunCost {
    /// An event is a function call.
    Low,
    /// An event takes about twenty times as long.
    SlowEvents,
    /// Events are slow, and even the shortest run takes seconds to start its nodes.
    SlowStart,
}

/// The parts of a node that elara can observe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// Its replies to clients, and the claims with which its code reports roles and commits.
    Claims,
    /// Its replies to clients. Claims are rare.
    Replies,
    /// Only its packets, its files and its log. Roles are read from the log, which may lack terms
    /// and need not show that a leader steps down.
    BlackBox,
}

impl HostProfile {
    /// State machines that implement [`Node`](crate::node::Node).
    pub const RUST_NODES: Self = Self {
        cost: RunCost::Low,
        visibility: Visibility::Claims,
        has_processes: false,
        has_tcp: false,
        has_tasks: false,
        has_client_programs: false,
        has_servers: false,
        has_setup: false,
        is_supervised: false,
        is_defined_by_workload: false,
        first_node_number: None,
    };

    /// Async services that run in the process of their test.
    pub const ASYNC_SERVICES: Self = Self {
        cost: RunCost::Low,
        visibility: Visibility::Claims,
        has_processes: false,
        has_tcp: true,
        has_tasks: true,
        has_client_programs: false,
        has_servers: false,
        has_setup: false,
        is_supervised: false,
        is_defined_by_workload: false,
        first_node_number: Some(1),
    };

    /// Async services that run on elara's kernel.
    pub const TRACED_SERVICES: Self = Self {
        cost: RunCost::SlowEvents,
        visibility: Visibility::Claims,
        has_processes: true,
        has_tcp: true,
        has_tasks: true,
        has_client_programs: false,
        has_servers: false,
        has_setup: false,
        is_supervised: false,
        is_defined_by_workload: false,
        first_node_number: Some(1),
    };

    /// Programs that speak Maelstrom's protocol.
    pub const MAELSTROM_PROGRAMS: Self = Self {
        cost: RunCost::SlowEvents,
        visibility: Visibility::Replies,
        has_processes: true,
        has_tcp: false,
        has_tasks: false,
        has_client_programs: false,
        has_servers: false,
        has_setup: true,
        is_supervised: false,
        is_defined_by_workload: true,
        first_node_number: Some(0),
    };

    /// Unmodified servers with their clients: see [`deployment`](super::deployment).
    pub const REAL_SERVERS: Self = Self {
        cost: RunCost::SlowStart,
        visibility: Visibility::BlackBox,
        has_processes: true,
        has_tcp: true,
        has_tasks: false,
        has_client_programs: true,
        has_servers: true,
        has_setup: true,
        is_supervised: true,
        is_defined_by_workload: true,
        first_node_number: Some(0),
    };

    /// The same host, with real servers beside its nodes.
    #[must_use]
    pub const fn with_servers(self) -> Self {
        Self { cost: RunCost::SlowStart, has_servers: true, has_setup: true, ..self }
    }

    /// Whether an event takes far longer than a function call.
    #[must_use]
    pub const fn has_slow_events(self) -> bool {
        matches!(self.cost, RunCost::SlowEvents | RunCost::SlowStart)
    }

    /// Whether a run takes seconds, however few events it has.
    #[must_use]
    pub const fn has_slow_start(self) -> bool {
        matches!(self.cost, RunCost::SlowStart)
    }

    /// The default virtual time in which a system must work again after the faults (the scenario's
    /// `recovery`). Only a stuck system uses all of it, so it is as long as the cost of such a run
    /// allows.
    #[must_use]
    pub const fn default_recovery(self) -> Duration {
        Duration::from_secs(if self.has_slow_events() { 60 } else { 120 })
    }

    /// Whether the nodes can have TCP connections at all. Any process may open one.
    #[must_use]
    pub const fn may_have_tcp(self) -> bool {
        self.has_tcp || self.has_processes
    }

    /// Whether a node can restart at a new address. elara's kernel has fixed ones.
    #[must_use]
    pub const fn can_change_addresses(self) -> bool {
        self.has_tcp && !self.has_processes && !self.has_servers
    }

    /// Whether a scheduler can choose the order of messages and timers. With TCP or processes,
    /// these belong to a kernel or a runtime, and not to the protocol.
    #[must_use]
    pub const fn can_be_stepped(self) -> bool {
        !self.may_have_tcp()
    }

    /// Whether this kind of fault can be injected into such nodes. For example, only real processes
    /// have threads to pause.
    #[must_use]
    pub const fn can_have(self, kind: FaultKind) -> bool {
        match kind {
            FaultKind::ResetConnections | FaultKind::NetworkError => self.may_have_tcp(),
            FaultKind::PauseProcess | FaultKind::PauseThread => {
                self.has_processes || self.has_servers
            }
            // The first two may end the main process, and only a supervisor starts that again. The
            // last runs on the administrator's machine.
            FaultKind::KillProcess | FaultKind::Execute | FaultKind::Administer => self.has_servers,
            // A node asks for them through `Machine`, so it must be linked with elara.
            FaultKind::FaultPoint => self.has_tasks || !self.has_processes,
            // elara must own the future of the handler.
            FaultKind::Cancel => self.has_tasks,
            // Another process cannot call a store.
            FaultKind::PutError => self.has_tasks && !self.has_processes,
            FaultKind::Action => self.can_be_stepped(),
            FaultKind::Partition
            | FaultKind::Link
            | FaultKind::DropMessage
            | FaultKind::DelayMessage
            | FaultKind::Crash
            | FaultKind::Stop
            | FaultKind::Upgrade
            | FaultKind::PowerFailure
            | FaultKind::Wipe
            | FaultKind::Restore
            | FaultKind::Damage
            | FaultKind::Pause
            | FaultKind::Freeze
            | FaultKind::SlowCpu
            | FaultKind::Disk
            | FaultKind::Clock
            | FaultKind::Reconfigure
            | FaultKind::Restart
            | FaultKind::Heal => true,
        }
    }

    /// Whether such nodes can get this error. elara's kernel has fixed addresses, and a name server
    /// that answers at once.
    #[must_use]
    pub const fn can_have_error(self, error: NetworkError) -> bool {
        use NetworkError::{AcceptFails, HostUnreachable, LookupFails, LookupSlow, LookupStale};
        match error {
            LookupSlow | LookupStale => self.can_change_addresses(),
            LookupFails | HostUnreachable | AcceptFails => self.may_have_tcp(),
        }
    }

    /// Whether nodes usually report their roles, commits and recoveries.
    #[must_use]
    pub const fn has_claims(self) -> bool {
        matches!(self.visibility, Visibility::Claims)
    }

    /// Whether elara knows a node only by its packets, its files and its log.
    #[must_use]
    pub const fn is_black_box(self) -> bool {
        matches!(self.visibility, Visibility::BlackBox)
    }
}
