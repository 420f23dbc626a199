//! The description of quorum-kv.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, LowerBound, NodeKind, OptionKind, OptionSchema,
    Presentation, SwarmKind, SystemConfig,
};

use crate::options;
use crate::quorum_kv::ablations;
use crate::quorum_kv::{QuorumKv, Settings, object};

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "A key-value store without a leader: every node accepts writes, and carts keep all \
            concurrent changes.",
        functions: &[object::ADD, object::ITEMS],
        options: vec![
            OptionSchema {
                about: "how long a client waits for a majority",
                exceeds: &[
                    LowerBound::RoundTrips(2, "clients are refused before other nodes can answer"),
                    LowerBound::Syncs(4, "clients are refused while replicas wait for their disks"),
                ],
                ..options::REQUEST_DEADLINE
            },
            OptionSchema {
                name: "period",
                kind: OptionKind::Duration(Duration::from_millis(100)),
                about: "how often a node compares its objects with those of another one",
                exceeds: &[LowerBound::Handlers(4, options::OVERLOADED)],
            },
        ],
        promises: Some(vec!["linearizability", "progress"]),
        invariants: &["no-lost-update", "convergence", "clock-condition"],
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        // All faults except those that lose synced data: two majorities may share only the replica
        // that has lost it.
        survives: [
            SwarmKind::PARTITIONS,
            &[SwarmKind::Link, SwarmKind::SlowLink, SwarmKind::DropMessage],
            &[SwarmKind::Crash, SwarmKind::Stop, SwarmKind::Upgrade],
            SwarmKind::POWER_FAILURES,
            &[SwarmKind::Pause, SwarmKind::SlowCpu, SwarmKind::Slower],
            SwarmKind::DISK_ERRORS,
            SwarmKind::CLOCK_FAULTS,
        ]
        .concat(),
        survives_lasting_cuts: true,
        staleness: |_, _| Duration::ZERO,
        standard_functions: &[functions::READ, functions::WRITE, functions::DELETE],
        ablations: Ablation::list(&ablations::TABLE),
        kinds: vec![NodeKind::REPLICAS],
        presentation: Presentation {
            synonyms: &["dynamo", "riak", "cassandra", "leaderless"],
            text: "A client sends its request to any node, which reads from a majority and writes \
                to a majority. There are two kinds of objects. Clients write, delete and read \
                registers: the last write wins, by its Lamport timestamp, and a deletion leaves a \
                tombstone. And they add items to carts and read them: version vectors preserve all \
                concurrent changes. Nodes compare their objects at regular intervals, so that \
                replicas that missed a write catch up. Sources: DeCandia et al., Dynamo (2007); \
                Attiya, Bar-Noy and Dolev, Sharing Memory Robustly in Message-Passing Systems \
                (1995).",
            patterns: &["version-vector", "lamport-clock", "majority-quorum"],
            message_fields: &[
                ("Read", &[("0", "request"), ("1", "key")]),
                ("Found", &[("0", "request"), ("1", "object")]),
                ("Write", &[("0", "request"), ("1", "key"), ("2", "object")]),
                ("Written", &[("0", "request")]),
                ("Compare", &[("0", "digests")]),
                ("Differs", &[("0", "key"), ("1", "object")]),
            ],
            ..Presentation::NONE
        },
        nodes_max: Some(2_000),
        ..crate::base_description("quorum-kv")
    }
}

/// A node with this configuration.
#[must_use]
pub fn node(id: NodeId, config: &SystemConfig) -> QuorumKv {
    QuorumKv::new(id, settings(config), config.parts(&ablations::TABLE))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    Settings {
        request_deadline: config.duration("request-deadline"),
        anti_entropy_interval: config.duration("period"),
    }
}
