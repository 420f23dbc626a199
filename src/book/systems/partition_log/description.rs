//! The description of partition-log.

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, NodeKind, Presentation, ServedBy, SessionSupport, SwarmKind,
    SystemConfig,
};

use crate::components::engine::EngineOptions;
use crate::components::{raft, storage};
use crate::options;
use crate::partition_log::ablations;
use crate::partition_log::{COVERAGE_POINTS, PartitionLog, Settings};

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "One partition of a log, as in Kafka: a leader, in-sync replicas, and consumers at \
            every node.",
        options: vec![
            options::ELECTION_TIMEOUT,
            options::HEARTBEAT,
            options::BATCH_MAX,
            options::WINDOW,
            options::SEGMENT_BYTES,
            options::REQUEST_DEADLINE,
            options::FIRST_LEADER,
        ],
        functions: &[functions::SEND, functions::POLL],
        sessions: SessionSupport::Required,
        // It is one partition.
        keys_max: 1,
        served_by: ServedBy::Leader,
        promises: Some(vec!["consistent-offsets", "durability", "no-dirty-read", "progress"]),
        invariants: &["leader-append-only", "log-matching", "leader-completeness"],
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        // All faults except those that silently lose synced data.
        survives: [
            SwarmKind::POWER_FAILURES,
            &[
                SwarmKind::RandomSides,
                SwarmKind::Isolate,
                SwarmKind::Bridge,
                SwarmKind::RingMajority,
            ],
            &[SwarmKind::OneWay, SwarmKind::Pairs, SwarmKind::Regions],
            &[SwarmKind::Link, SwarmKind::SlowLink, SwarmKind::DropMessage],
            &[SwarmKind::Crash, SwarmKind::Stop, SwarmKind::Upgrade],
            &[SwarmKind::Pause, SwarmKind::SlowCpu, SwarmKind::Slower],
            SwarmKind::DISK_ERRORS,
            SwarmKind::CLOCK_FAULTS,
        ]
        .concat(),
        survives_lasting_cuts: true,
        staleness: |config, latencies| 2 * config.duration("heartbeat") + latencies.round_trip,
        coverage_points: &[storage::COVERAGE_POINTS, raft::COVERAGE_POINTS, COVERAGE_POINTS],
        standard_functions: &[],
        ablations: Ablation::list(&ablations::TABLE),
        kinds: vec![NodeKind::REPLICAS],
        presentation: Presentation {
            synonyms: &["apache-kafka"],
            text: "Producers send events to the leader, which streams them to its followers on one \
                ordered channel each. When all in-sync replicas have an event on disk, its \
                producer gets the offset, and consumers may poll it from any node. Producers \
                number their events, so that a retry is written once. The nodes agree by Raft on \
                the leader and on the in-sync replicas. An in-sync replica whose disk has silently \
                lost events may become the leader, so disks must keep all synced data. Events are \
                never deleted. Sources: Kreps, Narkhede and Rao, Kafka (2011); KIP-98; KIP-101; \
                Lin et al., PacificA (2008).",
            patterns: &[
                "write-ahead-log",
                "leader-and-followers",
                "heartbeat",
                "majority-quorum",
                "generation-clock",
                "high-water-mark",
                "replicated-log",
                "request-waiting-list",
                "idempotent-receiver",
                "single-socket-channel",
            ],
            message_names: &[raft::MESSAGE_NAMES, &[("frame", "a replication batch")]],
            message_fields: raft::MESSAGE_FIELDS,
        },
        nodes_max: Some(500),
        ..crate::base_description("partition-log")
    }
}

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> PartitionLog {
    PartitionLog::new(settings(config))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    Settings {
        options: EngineOptions {
            election_timeout: config.duration_range("election-timeout"),
            heartbeat: config.duration("heartbeat"),
            batch_max: config.number("batch-max").min(u32::MAX.into()) as usize,
            window: config.number("window") as usize,
            segment_bytes: config.number("segment-bytes"),
            first_leader: config.node("first-leader"),
            directory: "metadata".to_owned(),
            ..EngineOptions::default()
        },
        request_deadline: config.duration("request-deadline"),
        parts: config.parts(&ablations::TABLE),
    }
}
