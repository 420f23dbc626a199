//! The description of gossip-membership.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, LowerBound, NodeKind, OptionKind, OptionSchema,
    Presentation, SystemConfig,
};

use crate::components::membership;
use crate::components::membership::detector::DetectorOptions;
use crate::components::membership::options::{Settings, TimeoutRule};
use crate::gossip_membership::GossipMembership;
use crate::gossip_membership::ablations;

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "Tracks which nodes are alive and which one leads, without a central server.",
        options: OPTIONS.to_vec(),
        promises: Some(vec![
            "convergence",
            "leader-agreement",
            // The leader claims to own all keys, so one leader must be left in the end.
            "ownership-cover",
            "failure-detector-accuracy",
        ]),
        invariants: &["progress"],
        relies_on: vec![Assumption::FixedMembers],
        staleness: |config, latencies| {
            settings(config).spreading_time(latencies.nodes) + 2 * latencies.round_trip
        },
        coverage_points: &[membership::COVERAGE_POINTS],
        standard_functions: &[
            functions::READ,
            functions::READ_BOUNDED,
            functions::READ_SESSION,
            functions::WRITE,
        ],
        ablations: Ablation::list(&ablations::TABLE),
        kinds: vec![NodeKind::REPLICAS],
        presentation: Presentation {
            synonyms: &["membership", "serf", "memberlist"],
            text: "Each node announces itself, and gossip spreads the announcement to all nodes. A \
                failure detector, which you can choose, decides which nodes have failed. The \
                oldest member leads: it admits new members, and removes those that have left. If \
                the network splits, the side with more than half of the nodes continues. A client \
                can write an announcement at any node (it disappears when the node stops), read \
                the announcements of all live nodes under a key, and read the members under the \
                key \"members\", with the leader first. Sources: Demers et al. (1987); Hayashibara \
                et al. (2004); Das, Gupta and Motivala, SWIM (2002).",
            patterns: &[
                "gossip-dissemination",
                "emergent-leader",
                "phi-accrual",
                "swim",
                "heartbeat",
            ],
            ..Presentation::NONE
        },
        nodes_max: Some(2_000),
        ..crate::base_description("gossip-membership")
    }
}

/// The number of nodes that SWIM asks to ping a silent node.
const INDIRECT_PINGS: usize = 3;

/// The suspicion level above which phi-accrual declares a node failed.
const PHI_THRESHOLD: u64 = 8;

const OPTIONS: [OptionSchema; 3] = [
    OptionSchema {
        name: "detector",
        kind: OptionKind::OneOf(&["swim", "phi-accrual", "fixed-timeout"]),
        about: "how failures are detected",
        exceeds: &[],
    },
    OptionSchema {
        name: "period",
        kind: OptionKind::Duration(Duration::from_millis(100)),
        about: "the time from one round of gossip and pings to the next; at least three times the \
            longest round trip",
        exceeds: &[LowerBound::Handlers(2, "nodes answer pings too late, and are suspected")],
    },
    OptionSchema {
        name: "timeout",
        kind: OptionKind::Duration(Duration::from_secs(1)),
        about: "how long a node is silent before fixed-timeout declares it failed",
        exceeds: &[],
    },
];

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> GossipMembership {
    GossipMembership::new(settings(config))
}

/// The settings of a node.
#[must_use]
pub fn settings(config: &SystemConfig) -> Settings {
    let rules = config.parts(&ablations::TABLE).membership;
    let timeout = DetectorOptions::FixedTimeout(config.duration("timeout"));
    Settings {
        period: config.duration("period"),
        detector: match config.word("detector") {
            "swim" => DetectorOptions::Swim(INDIRECT_PINGS),
            "phi-accrual" if rules.timeout == TimeoutRule::Adaptive => {
                DetectorOptions::PhiAccrual(PHI_THRESHOLD)
            }
            _ => timeout,
        },
        rules,
    }
}
