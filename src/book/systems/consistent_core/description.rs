//! The description of consistent-core.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, AtMost, Description, LowerBound, NodeKind, OptionKind, OptionSchema,
    Presentation, ServedBy, SystemConfig,
};

use crate::components::engine::EngineOptions;
use crate::components::{core_state, fenced_store, raft, storage};
use crate::consistent_core::ablations;
use crate::consistent_core::{ConsistentCoreNode, Settings, data_node};
use crate::options;

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "Data nodes that serve partitions, and a small replicated core that assigns the \
            partitions to them.",
        options: OPTIONS.to_vec(),
        served_by: ServedBy::Leader,
        promises: Some(vec![
            "linearizability",
            "mutual-exclusion",
            "ownership-cover",
            "watch-completeness",
            "progress",
        ]),
        invariants: &["leader-append-only", "log-matching", "leader-completeness"],
        relies_on: vec![Assumption::FixedMembers, Assumption::DurableDisks],
        kinds: vec![NodeKind { may_lose: AtMost::Count(0), ..NodeKind::MAJORITY }],
        staleness: |_, _| Duration::ZERO,
        coverage_points: &[
            storage::COVERAGE_POINTS,
            raft::COVERAGE_POINTS,
            core_state::COVERAGE_POINTS,
            fenced_store::COVERAGE_POINTS,
            data_node::COVERAGE_POINTS,
        ],
        standard_functions: &functions::OF_KEYS,
        ablations: Ablation::list(&ablations::TABLE),
        presentation: Presentation {
            synonyms: &["zookeeper", "chubby"],
            text: "A few nodes, the core, agree by Raft on which nodes are alive and which node \
                owns each partition. The other nodes report to the core, hold leases, and watch \
                the changes of owners. The owner of a partition answers reads from memory, and \
                writes each update to a shared store. The store refuses writes of earlier owners, \
                because their fencing tokens are too old. One node acts as the store, in place of \
                a disk array or an object store. Without this node, the system cannot work, and \
                its disk must keep all synced data. Sources: Burrows, The Chubby Lock Service \
                (2006); Hunt et al., ZooKeeper (2010).",
            patterns: &[
                "write-ahead-log",
                "heartbeat",
                "majority-quorum",
                "generation-clock",
                "high-water-mark",
                "replicated-log",
                "singular-update-queue",
                "consistent-core",
                "lease",
                "state-watch",
                "fencing-token",
            ],
            message_names: &[&[
                ("Core(PreVote(", "PreVote"),
                ("Core(PreVoteResponse(", "PreVoteReply"),
                ("Core(Vote(", "RequestVote"),
                ("Core(VoteResponse(", "RequestVoteReply"),
                ("Core(Append(", "AppendEntries"),
                ("Core(AppendResponse(", "AppendEntriesReply"),
                ("Core(Snapshot(", "InstallSnapshot"),
            ]],
            message_fields: raft::MESSAGE_FIELDS,
        },
        nodes_max: Some(500),
        ..crate::base_description("consistent-core")
    }
}

const OPTIONS: [OptionSchema; 8] = [
    OptionSchema {
        name: "core",
        kind: OptionKind::Voters,
        about: "the nodes of the core; the others hold data (by default, every node does both)",
        exceeds: &[],
    },
    OptionSchema {
        name: "store",
        kind: OptionKind::Node,
        about: "the node that acts as the shared store; by default, the last one",
        exceeds: &[],
    },
    OptionSchema {
        name: "partitions",
        kind: OptionKind::CountUpTo(4, 10_000),
        about: "how many partitions there are",
        exceeds: &[],
    },
    OptionSchema {
        name: "lease",
        kind: OptionKind::Duration(Duration::from_secs(1)),
        about: "how long a silent data node keeps its partitions",
        exceeds: &[
            LowerBound::RoundTrips(1, "a lease ends before it can be renewed"),
            LowerBound::Syncs(15, "the core cannot write the renewals of all leases in time"),
        ],
    },
    OptionSchema {
        name: "changes-kept",
        kind: OptionKind::Count(100),
        about: "how many changes of owners the core remembers, for data nodes that lag behind",
        exceeds: &[],
    },
    OptionSchema {
        about: "how long a node of the core waits for its leader before it starts an election; \
            random within this range",
        ..options::ELECTION_TIMEOUT
    },
    OptionSchema {
        about: "how often the leader of the core sends a heartbeat if it has nothing else to send",
        exceeds: &[LowerBound::Handlers(4, options::OVERLOADED)],
        ..options::HEARTBEAT
    },
    OptionSchema {
        about: "how many reports a node of the core executes between two snapshots",
        ..options::SNAPSHOT_EVERY
    },
];

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> ConsistentCoreNode {
    ConsistentCoreNode::new(settings(config))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    Settings {
        core: config.voters().map(<[NodeId]>::to_vec),
        store: config.node("store"),
        partitions: config.number("partitions"),
        lease: config.duration("lease"),
        changes_kept: config.number("changes-kept") as usize,
        engine: EngineOptions {
            election_timeout: config.duration_range("election-timeout"),
            heartbeat: config.duration("heartbeat"),
            snapshot_every: config.number("snapshot-every"),
            ..EngineOptions::default()
        },
        parts: config.parts(&ablations::TABLE),
    }
}
