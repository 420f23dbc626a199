//! The parts of a scenario that checkers need: voters, time bounds, watched nodes.

use std::time::Duration;

use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;

/// The parts of a scenario that checkers need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckerOptions {
    /// The initial number of nodes.
    pub nodes: usize,
    /// The number of voters, if it is known and constant. Then a commit needs a majority of them.
    pub voters: Option<usize>,
    /// The bound of `progress`: the time to recover from the faults, and then the same time again
    /// to answer each operation.
    pub progress_within: Duration,
    /// The time after which a client gives up an update, before any backoff.
    pub client_timeout: Duration,
    /// Whether clients never retry an update whose outcome is unknown.
    pub once: bool,
    /// Whether the clocks are set right at the end of the faults.
    pub corrects_clocks: bool,
    /// The bound of `bounded-staleness`: the maximum age of a bounded read.
    pub staleness_bound: Duration,
    /// The bounds of all other checkers.
    pub bounds: Bounds,
    /// Whether the network loses no message while no fault is active. Then `progress` and
    /// `atomic-commitment` assume that every message arrives.
    pub lossless: bool,
    /// The nodes and the period that `quiet-minority` and `stability` check.
    pub watch: Option<PartitionedMinority>,
    /// The promise that `service-level` checks.
    pub service_level: Option<ServiceLevel>,
    /// The share of the operations that `availability` requires to succeed.
    pub availability: Option<Probability>,
}

impl CheckerOptions {
    /// All nodes vote, every time limit is 5 s, bounded reads are at most 500 ms old, the network
    /// is lossless, and nothing is watched.
    #[must_use]
    pub const fn new(nodes: usize) -> Self {
        let within = Duration::from_secs(5);
        Self {
            nodes,
            voters: Some(nodes),
            progress_within: within,
            client_timeout: within,
            once: false,
            corrects_clocks: false,
            staleness_bound: Duration::from_millis(500),
            bounds: Bounds::all(within),
            lossless: true,
            watch: None,
            service_level: None,
            availability: None,
        }
    }
}

/// A scenario key that enables checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScenarioKey {
    /// `watch`: the nodes and the period to check.
    Watch,
    /// `service-level`: how fast clients must be answered.
    ServiceLevel,
    /// `availability`: how many operations must succeed.
    Availability,
}

impl ScenarioKey {
    /// Whether the scenario has this key.
    #[must_use]
    pub const fn is_given(self, options: &CheckerOptions) -> bool {
        match self {
            Self::Watch => options.watch.is_some(),
            Self::ServiceLevel => options.service_level.is_some(),
            Self::Availability => options.availability.is_some(),
        }
    }

    /// The key and its meaning.
    #[must_use]
    pub const fn about(self) -> &'static str {
        match self {
            Self::Watch => "`watch`: the nodes and the period to check",
            Self::ServiceLevel => "`service-level`: how fast operations must be answered",
            Self::Availability => "key `availability`: the share of operations that must succeed",
        }
    }
}

/// Time limits for the quiet phase of a run, and the maximum clock error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The time to settle: until replicas are equal, transactions are decided, chosen values are
    /// learned, each key has an owner, and watchers are notified.
    pub settle: Duration,
    /// The time to suspect a stopped node: D of `failure-detector-completeness`.
    pub suspect: Duration,
    /// The time to stop suspecting a live node: R of `failure-detector-accuracy`.
    pub trust: Duration,
    /// How often a node may wrongly suspect another per minute: the rate of
    /// `failure-detector-accuracy`.
    pub mistakes_per_minute: u64,
    /// How far a hybrid clock's physical part may be from true time, for `clock-bounds`.
    pub clock: Duration,
}

impl Bounds {
    /// No time limits, for runs whose faults may keep the system from settling. Checkers then skip
    /// every rule that has a deadline in the quiet phase. The bound for clocks still applies.
    #[must_use]
    pub const fn none() -> Self {
        Self::all(Duration::from_nanos(u64::MAX))
    }

    /// `within` for every time limit, one wrong suspicion per minute, and clocks within 500 ms, the
    /// default of some databases with hybrid clocks.
    #[must_use]
    pub const fn all(within: Duration) -> Self {
        Self {
            settle: within,
            suspect: within,
            trust: within,
            mistakes_per_minute: 1,
            clock: Duration::from_millis(500),
        }
    }
}

/// A minority that is partitioned from the others for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionedMinority {
    /// When the minority has had time to notice the partition.
    pub from: Instant,
    /// When the partition ends.
    pub to: Instant,
    /// The partitioned nodes.
    pub nodes: Vec<NodeId>,
    /// The nodes of which a majority must be out of their reach: the voters, or all nodes if the
    /// members change.
    pub voters: Vec<NodeId>,
    /// The clients on their side.
    pub clients: Vec<ClientId>,
    /// The maximum number of messages that a watched node may send to each peer per second.
    pub messages_max: u64,
    /// The time limit for refusing a write of one of the clients.
    pub refused_within: Duration,
}

/// The response time and the throughput that the scenario promises, from the first answer until the
/// quiet phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceLevel {
    /// The time limit for an operation.
    pub within: Duration,
    /// The share of the operations that must be answered within that time.
    pub share: Probability,
    /// The number of operations that must be answered per second, on average.
    pub per_second: u64,
    /// The limit for the longest outage of the whole run; `None` means no limit.
    pub outage: Option<Duration>,
}
