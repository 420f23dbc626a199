//! The description of raft-kv.

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, NodeKind, OptionKind, OptionSchema, Presentation, ServedBy,
    SessionSupport, SystemConfig,
};

use crate::components::raft::{self, RaftSettings};
use crate::components::{lsm, replicated, storage};
use crate::options;
use crate::raft_kv::ablations;
use crate::raft_kv::{RaftKv, Settings};

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "A key-value store replicated by Raft, with its own write-ahead log and snapshots.",
        options: [&options::COMMON[..], &[MEMBERS]].concat(),
        sessions: SessionSupport::Required,
        served_by: ServedBy::Leader,
        promises: Some(vec!["linearizability", "durability", "state-machine-safety", "progress"]),
        invariants: &[
            "majority-election",
            "binding-votes",
            "fresh-reads",
            "leader-append-only",
            "log-matching",
            "leader-completeness",
            "session-guarantees",
        ],
        relies_on: vec![Assumption::NoRestoredDisks],
        survives_lasting_cuts: true,
        staleness: |config, _| config.duration("staleness-bound"),
        coverage_points: &[
            storage::COVERAGE_POINTS,
            raft::COVERAGE_POINTS,
            replicated::COVERAGE_POINTS,
            lsm::COVERAGE_POINTS,
        ],
        standard_functions: &functions::OF_KEYS,
        ablations: Ablation::list(&ablations::TABLE),
        kinds: vec![NodeKind::REPLICAS],
        presentation: Presentation {
            synonyms: &["raft", "etcd"],
            text: "Nodes elect a leader (pre-vote, check-quorum, randomised time-outs), which \
                orders all updates in a replicated log. An update is acknowledged when a majority \
                has it on disk. Reads are linearizable by read index; followers serve \
                bounded-staleness and session reads. Requests carry a session and a sequence \
                number, so that a retry is executed once. Members change by joint consensus. A \
                leader batches its syncs, but a follower syncs once for each message. So on slow \
                disks its backlog can outlast the time-outs of clients; a smaller `window` makes \
                the batches larger. Sources: Ongaro and Ousterhout, In Search of an Understandable \
                Consensus Algorithm (2014); Ongaro, Consensus: Bridging Theory and Practice \
                (2014).",
            patterns: &[
                "write-ahead-log",
                "segmented-log",
                "low-water-mark",
                "leader-and-followers",
                "heartbeat",
                "majority-quorum",
                "generation-clock",
                "high-water-mark",
                "replicated-log",
                "request-waiting-list",
                "idempotent-receiver",
                "follower-reads",
                "request-batch",
                "request-pipeline",
            ],
            message_names: &[raft::MESSAGE_NAMES],
            message_fields: raft::MESSAGE_FIELDS,
        },
        nodes_max: Some(2_000),
        ..crate::base_description("raft-kv")
    }
}

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> RaftKv {
    RaftKv::new(settings(config))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    let parts = config.parts(&ablations::TABLE);
    options::key_value_service(config, parts.service, |options| RaftSettings {
        options,
        members: config.voters().map(<[NodeId]>::to_vec),
        rules: parts.raft,
    })
}

const MEMBERS: OptionSchema = OptionSchema {
    name: "members",
    kind: OptionKind::Voters,
    about: "the initial voting members",
    exceeds: &[],
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::components::engine::EngineOptions;
    use crate::components::replicated::ServiceOptions;

    #[test]
    fn the_defaults_of_the_description_are_those_of_the_code() {
        let settings = settings(&SystemConfig::default_of(&description().into()));
        assert_eq!(settings.engine.options, EngineOptions::default());
        assert_eq!(settings.options, ServiceOptions::default());
    }
}
