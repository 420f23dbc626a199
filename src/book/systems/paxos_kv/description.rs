//! The description of paxos-kv.

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, NodeKind, Presentation, ServedBy, SessionSupport,
    SystemConfig,
};

use crate::components::paxos::{self, PaxosSettings};
use crate::components::{lsm, replicated, storage};
use crate::options;
use crate::paxos_kv::ablations;
use crate::paxos_kv::{PaxosKv, Settings};

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "The key-value store of raft-kv, replicated by Paxos with a leader.",
        options: options::COMMON.to_vec(),
        sessions: SessionSupport::Required,
        served_by: ServedBy::Leader,
        promises: Some(vec![
            "linearizability",
            "durability",
            "state-machine-safety",
            "consensus",
            "progress",
        ]),
        invariants: &["binding-votes", "fresh-reads", "session-guarantees"],
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        survives_lasting_cuts: true,
        staleness: |config, _| config.duration("staleness-bound"),
        coverage_points: &[
            storage::COVERAGE_POINTS,
            paxos::COVERAGE_POINTS,
            replicated::COVERAGE_POINTS,
            lsm::COVERAGE_POINTS,
        ],
        standard_functions: &functions::OF_KEYS,
        ablations: Ablation::list(&ablations::TABLE),
        kinds: vec![NodeKind::REPLICAS],
        presentation: Presentation {
            synonyms: &["multi-paxos"],
            text: "Each update is the value of one instance of Paxos, and the nodes apply the \
                instances in order. Only a leader proposes values. A new leader first gets the \
                promises of a majority, for all instances at once, and then proposes again every \
                value that may already be chosen. Clients, sessions and reads work as in raft-kv. \
                The members are fixed. A node whose disk was replaced or damaged stops for good, \
                because it has forgotten its promises. Source: Lamport, Paxos Made Simple (2001).",
            patterns: &[
                "write-ahead-log",
                "segmented-log",
                "low-water-mark",
                "leader-and-followers",
                "majority-quorum",
                "high-water-mark",
                "paxos",
                "replicated-log",
                "request-waiting-list",
                "idempotent-receiver",
                "follower-reads",
                "request-batch",
                "request-pipeline",
            ],
            message_names: &[paxos::MESSAGE_NAMES],
            message_fields: paxos::MESSAGE_FIELDS,
        },
        nodes_max: Some(2_000),
        ..crate::base_description("paxos-kv")
    }
}

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> PaxosKv {
    PaxosKv::new(settings(config))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    let parts = config.parts(&ablations::TABLE);
    options::key_value_service(config, parts.service, |options| PaxosSettings {
        options,
        rules: parts.paxos,
    })
}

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
