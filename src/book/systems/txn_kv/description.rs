//! The description of txn-kv.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, LowerBound, OptionKind, OptionSchema, Presentation,
    SystemConfig,
};

use crate::components::raft::{self, RaftSettings};
use crate::components::storage;
use crate::options;
use crate::txn_kv::ablations;
use crate::txn_kv::ownership::Partitioning;
use crate::txn_kv::{self, Settings, TxnKv};

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "Transactions over partitions, each of which is replicated by Raft.",
        functions: &[functions::TRANSFER, functions::BALANCES],
        options: OPTIONS.to_vec(),
        promises: Some(vec!["state-machine-safety", "progress"]),
        invariants: &[
            "strict-serializable",
            "linearizability",
            "durability",
            "leader-append-only",
            "log-matching",
            "leader-completeness",
        ],
        relies_on: vec![Assumption::BoundedClockError, Assumption::NoRestoredDisks],
        // A partial cut may lie between the leaders of two groups, which each keep their majority.
        survives_lasting_cuts: false,
        staleness: |_, _| Duration::ZERO,
        coverage_points: &[
            storage::COVERAGE_POINTS,
            raft::COVERAGE_POINTS,
            txn_kv::COVERAGE_POINTS,
        ],
        ablations: Ablation::list(&ablations::TABLE),
        presentation: Presentation {
            synonyms: &["spanner", "cockroachdb", "distributed-sql"],
            text: "Keys are in partitions, partitions move between groups, and each group is a \
                replicated log. Any node can coordinate a transaction: the groups lock the keys \
                and promise to commit, and then one of them writes the decision to its log. Values \
                have versions, so reads see a consistent snapshot without locks. Versions are \
                timestamps of hybrid clocks. A transaction stays hidden until its timestamp has \
                passed on every clock, so that every later transaction sees it. Sources: Corbett \
                et al., Spanner (2012); Taft et al., CockroachDB (2020).",
            patterns: &[
                "write-ahead-log",
                "segmented-log",
                "low-water-mark",
                "heartbeat",
                "majority-quorum",
                "generation-clock",
                "high-water-mark",
                "replicated-log",
                "versioned-value",
                "fixed-partitions",
                "key-range-partitions",
                "two-phase-commit",
                "hybrid-clock",
                "clock-bound-wait",
            ],
            message_names: &[raft::MESSAGE_NAMES],
            message_fields: raft::MESSAGE_FIELDS,
        },
        nodes_max: Some(100),
        ..crate::base_description("txn-kv")
    }
}

const OPTIONS: [OptionSchema; 14] = [
    options::ELECTION_TIMEOUT,
    // Each node is in three groups.
    OptionSchema { exceeds: &[LowerBound::Handlers(9, options::OVERLOADED)], ..options::HEARTBEAT },
    options::BATCH_MAX,
    options::WINDOW,
    options::SEGMENT_BYTES,
    options::SNAPSHOT_EVERY,
    options::LOG_KEPT,
    options::FIRST_LEADER,
    OptionSchema {
        name: "groups",
        kind: OptionKind::CountUpTo(3, 1_000),
        about: "how many groups there are",
        exceeds: &[],
    },
    OptionSchema {
        name: "founding-groups",
        kind: OptionKind::CountUpTo(3, 1_000),
        about: "how many groups have partitions at the start; a reconfiguration changes which \
            groups have them",
        exceeds: &[],
    },
    OptionSchema {
        name: "partitioning",
        kind: OptionKind::OneOf(&["fixed", "ranges"]),
        about: "whether a key's partition comes from its hash, or is a range of neighbouring keys",
        exceeds: &[],
    },
    OptionSchema {
        name: "partitions",
        kind: OptionKind::CountUpTo(12, 10_000),
        about: "how many fixed partitions there are",
        exceeds: &[],
    },
    OptionSchema {
        name: "range-keys",
        kind: OptionKind::Limit(100),
        about: "how many keys a range may have before it is split",
        exceeds: &[],
    },
    OptionSchema {
        name: "request-deadline",
        kind: OptionKind::Duration(Duration::from_millis(500)),
        about: "how long a coordinator waits for the groups; after twice this time, other nodes \
            finish the transaction",
        exceeds: &[
            LowerBound::RoundTrips(2, "coordinators give up before the groups can answer"),
            LowerBound::Syncs(
                10,
                "coordinators give up while the groups wait for the disks that they share",
            ),
        ],
    },
];

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> TxnKv {
    TxnKv::new(settings(config), config.parts(&ablations::TABLE))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    Settings {
        groups: config.number("groups") as u32,
        partitioning: match config.word("partitioning") {
            "ranges" => Partitioning::Ranges(config.number("range-keys") as usize),
            _ => Partitioning::Fixed(config.number("partitions") as usize),
        },
        initial_groups: config.number("founding-groups") as u32,
        engine: RaftSettings { options: options::engine(config), ..RaftSettings::default() },
        deadline: config.duration("request-deadline"),
    }
}
