//! The options that all replicated services share, and the settings that follow from them.

use std::time::Duration;

use elara_base::system::{LowerBound, OptionKind, OptionSchema, SystemConfig};

use crate::components::engine::EngineOptions;
use crate::components::key_value::KeyValue;
use crate::components::lsm::LsmOptions;
use crate::components::replicated::sessions::{DuplicateRule, Sessions};
use crate::components::replicated::{ServiceOptions, ServiceRules, ServiceSettings};

/// How long a session is kept without a request. It must exceed the longest delay of a message.
const SESSION_EXPIRY: Duration = Duration::from_secs(600);

/// The rules of a key-value service that an ablation may replace, whatever its engine is.
#[derive(Clone, Copy)]
pub struct ServiceParts {
    /// How updates are acknowledged, and reads are served.
    pub rules: ServiceRules,
    /// Decides whether a duplicate request is executed.
    pub on_duplicate: DuplicateRule,
    /// The batch size, given the configured one.
    pub batch_max: fn(usize) -> usize,
    /// The window of messages to one follower, given the configured one.
    pub window: fn(usize) -> usize,
}

impl Default for ServiceParts {
    fn default() -> Self {
        Self {
            rules: ServiceRules::default(),
            on_duplicate: |arrival| arrival,
            batch_max: |configured| configured,
            window: |configured| configured,
        }
    }
}

/// The settings of a key-value service. `engine_settings` builds the settings of its engine, Raft
/// or Paxos, from the options that both share.
pub(crate) fn key_value_service<T>(
    config: &SystemConfig,
    parts: ServiceParts,
    engine_settings: impl FnOnce(EngineOptions) -> T,
) -> ServiceSettings<T, Sessions<KeyValue>> {
    let configured = engine(config);
    let batch_max = (parts.batch_max)(configured.batch_max);
    let window = (parts.window)(configured.window);

    ServiceSettings {
        engine: engine_settings(EngineOptions { batch_max, window, ..configured }),
        options: ServiceOptions { batch_max, ..service(config) },
        rules: parts.rules,
        state: Sessions::new(initial_state(config), SESSION_EXPIRY, parts.on_duplicate),
    }
}

/// The options of the service.
#[must_use]
pub fn service(config: &SystemConfig) -> ServiceOptions {
    ServiceOptions {
        batch_max: config.number("batch-max").min(u32::MAX.into()) as usize,
        batch_linger: config.duration("batch-linger"),
        request_deadline: config.duration("request-deadline"),
        staleness_bound: config.duration("staleness-bound"),
    }
}

/// The initial state of the service.
#[must_use]
pub fn initial_state(config: &SystemConfig) -> KeyValue {
    match config.word("state") {
        "lsm" => KeyValue::on_disk(LsmOptions {
            directory: "state".to_owned(),
            // Small, so that short runs flush and merge too.
            memtable_bytes: 4 << 10,
            growth: 4,
        }),
        _ => KeyValue::default(),
    }
}

/// The options of the engine.
#[must_use]
pub fn engine(config: &SystemConfig) -> EngineOptions {
    EngineOptions {
        election_timeout: config.duration_range("election-timeout"),
        heartbeat: config.duration("heartbeat"),
        batch_max: config.number("batch-max").min(u32::MAX.into()) as usize,
        window: config.number("window") as usize,
        segment_bytes: config.number("segment-bytes"),
        snapshot_every: config.number("snapshot-every"),
        log_kept: config.number("log-kept"),
        first_leader: config.node("first-leader"),
        ..EngineOptions::default()
    }
}

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// The options that [`engine`], [`service`] and [`initial_state`] read.
pub const COMMON: [OptionSchema; 12] = [
    ELECTION_TIMEOUT,
    HEARTBEAT,
    BATCH_LINGER,
    BATCH_MAX,
    WINDOW,
    SEGMENT_BYTES,
    SNAPSHOT_EVERY,
    LOG_KEPT,
    REQUEST_DEADLINE,
    STALENESS_BOUND,
    FIRST_LEADER,
    STATE,
];

pub(crate) const ELECTION_TIMEOUT: OptionSchema = OptionSchema {
    name: "election-timeout",
    kind: OptionKind::DurationRange(millis(300), millis(600)),
    about: "how long a follower waits for its leader before it starts an election; random within \
        this range",
    exceeds: &[
        LowerBound::Option("heartbeat", "followers start elections although their leader is alive"),
        LowerBound::RoundTrips(1, "a candidate gets its votes after the next election has begun"),
        LowerBound::Syncs(1, "a vote is on disk after the next election has begun"),
    ],
};
/// The effect of a period that is too short for the processor.
pub(crate) const OVERLOADED: &str = "periodic messages leave nodes no time for clients";
pub(crate) const HEARTBEAT: OptionSchema = OptionSchema {
    name: "heartbeat",
    kind: OptionKind::Duration(millis(60)),
    about: "how often a leader sends a heartbeat if it has nothing else to send",
    exceeds: &[LowerBound::Handlers(2, OVERLOADED)],
};
const BATCH_LINGER: OptionSchema = OptionSchema {
    name: "batch-linger",
    kind: OptionKind::Duration(millis(1)),
    about: "how long a request waits for others to share its sync, while an earlier sync is in \
        progress",
    exceeds: &[],
};
pub(crate) const BATCH_MAX: OptionSchema = OptionSchema {
    name: "batch-max",
    kind: OptionKind::Limit(64),
    about: "the maximum number of requests in one sync, and of log entries in one message",
    exceeds: &[],
};
pub(crate) const WINDOW: OptionSchema = OptionSchema {
    name: "window",
    kind: OptionKind::Count(16),
    about: "how many messages with log entries may be in flight to one follower",
    exceeds: &[],
};
pub(crate) const SEGMENT_BYTES: OptionSchema = OptionSchema {
    name: "segment-bytes",
    kind: OptionKind::Size(64 << 10),
    about: "the size at which a segment of the log is full",
    exceeds: &[],
};
pub(crate) const SNAPSHOT_EVERY: OptionSchema = OptionSchema {
    name: "snapshot-every",
    kind: OptionKind::Limit(2_000),
    about: "how many entries are applied between two snapshots",
    exceeds: &[],
};
pub(crate) const LOG_KEPT: OptionSchema = OptionSchema {
    name: "log-kept",
    kind: OptionKind::Count(500),
    about: "how many entries before a snapshot stay in the log, for followers that lag a little",
    exceeds: &[],
};
pub(crate) const REQUEST_DEADLINE: OptionSchema = OptionSchema {
    name: "request-deadline",
    kind: OptionKind::Duration(millis(1_000)),
    about: "how long a request may wait before the node answers without a result",
    exceeds: &[LowerBound::RoundTrips(1, "clients are refused before other nodes can answer")],
};
const STALENESS_BOUND: OptionSchema = OptionSchema {
    name: "staleness-bound",
    kind: OptionKind::Duration(millis(500)),
    about: "how stale the result of a bounded read may be",
    exceeds: &[LowerBound::Option(
        "heartbeat",
        "followers refuse bounded reads while the leader sends only heartbeats",
    )],
};
pub(crate) const FIRST_LEADER: OptionSchema = OptionSchema {
    name: "first-leader",
    kind: OptionKind::Node,
    about: "the node that starts the first election of a new cluster",
    exceeds: &[],
};
const STATE: OptionSchema = OptionSchema {
    name: "state",
    kind: OptionKind::OneOf(&["memory", "lsm"]),
    about: "where the objects are stored: in memory, or in a log-structured merge tree on disk",
    exceeds: &[],
};
