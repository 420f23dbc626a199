//! The description of lsm-store.

use std::time::Duration;

use elara_base::history::functions;
use elara_base::primitives::ids::NodeId;
use elara_base::system::{
    Ablation, Assumption, Description, OptionKind, OptionSchema, Presentation, ServedBy,
    SystemConfig,
};

use crate::components::lsm::{self, LsmOptions};
use crate::components::storage;
use crate::lsm_store::ablations;
use crate::lsm_store::{LsmStoreNode, Settings};

/// The description of the system.
#[must_use]
pub fn description() -> Description {
    Description {
        about: "A key-value store on one node: a log-structured merge tree with a write-ahead log.",
        options: vec![
            OptionSchema {
                name: "memtable-bytes",
                kind: OptionKind::Size(64 << 10),
                about: "the size at which the changes in memory are written to a file",
                exceeds: &[],
            },
            OptionSchema {
                name: "growth",
                kind: OptionKind::Count(10),
                about: "how many times larger each level of files is than the one above it",
                exceeds: &[],
            },
            OptionSchema {
                name: "step-pause",
                kind: OptionKind::Duration(Duration::from_millis(1)),
                about: "how long requests are served between two steps of flushing and merging",
                exceeds: &[],
            },
        ],
        served_by: ServedBy::FirstNode,
        promises: Some(vec!["linearizability", "durability", "progress"]),
        relies_on: vec![Assumption::FixedMembers, Assumption::NoWipedDisks],
        staleness: |_, _| Duration::ZERO,
        coverage_points: &[storage::COVERAGE_POINTS, lsm::COVERAGE_POINTS],
        standard_functions: &functions::OF_KEYS,
        ablations: Ablation::list(&ablations::TABLE),
        presentation: Presentation {
            synonyms: &["lsm", "lsm-tree", "leveldb", "rocksdb"],
            text: "Each change is appended to a log and kept sorted in memory. When the changes in \
                memory reach a limit, they are written to disk as a sorted file, and such files \
                are merged into larger ones. Blocks have checksums, bloom filters avoid \
                unnecessary reads, and a manifest lists the files that belong to the store. A \
                client gets its answer when its change is durable. Sources: O'Neil et al., The \
                Log-Structured Merge-Tree (1996); LevelDB, doc/impl.md.",
            patterns: &[
                "write-ahead-log",
                "segmented-log",
                "low-water-mark",
                "manifest",
                "sequence-numbers",
                "tombstone-retention",
                "bloom-filter",
            ],
            ..Presentation::NONE
        },
        ..crate::base_description("lsm-store")
    }
}

/// A node with this configuration.
#[must_use]
pub fn node(_: NodeId, config: &SystemConfig) -> LsmStoreNode {
    let parts = config.parts(&ablations::TABLE);
    let options = LsmOptions {
        memtable_bytes: config.number("memtable-bytes") as usize,
        growth: config.number("growth"),
        ..LsmOptions::default()
    };
    LsmStoreNode::new(Settings { options, step_pause: config.duration("step-pause") }, parts)
}
