//! Components: building blocks that systems share. They combine patterns with a disk or messages.
//!
//! A component is a part of a node: the node calls its handlers and gets their results.

pub mod codec;
pub mod encodable;
pub mod storage;
pub mod lsm;
pub mod engine;
#[cfg(test)]
pub(crate) mod engine_bench;
pub mod leadership_proof;
mod participant;
pub mod raft;
pub mod paxos;
pub(crate) mod every_node_orders;
pub mod replicated;
pub mod key_value;
pub mod group;
pub mod durable_clock;
pub mod membership;
pub mod core_state;
pub mod fenced_store;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use elara_base::primitives::sorted::SortedSet;

    use super::{core_state, fenced_store, lsm, membership, paxos, raft, replicated, storage};

    /// The source files of a component, without its `tests.rs`.
    fn sources(component: &str) -> Vec<PathBuf> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("components").join(component);
        let entries = fs::read_dir(&folder).into_iter().flatten();
        let paths = entries.map(|entry| entry.expect("the folder can be read").path());
        let submodules = paths.filter(|path| path.is_file() && !path.ends_with("tests.rs"));
        submodules.chain([folder.with_extension("rs")]).collect()
    }

    /// A sweep reports the coverage points that it never reached, so each list must be complete.
    #[test]
    fn each_component_lists_exactly_its_coverage_points() {
        let components = [
            ("storage", storage::COVERAGE_POINTS),
            ("lsm", lsm::COVERAGE_POINTS),
            ("raft", raft::COVERAGE_POINTS),
            ("paxos", paxos::COVERAGE_POINTS),
            ("replicated", replicated::COVERAGE_POINTS),
            ("membership", membership::COVERAGE_POINTS),
            ("core_state", core_state::COVERAGE_POINTS),
            ("fenced_store", fenced_store::COVERAGE_POINTS),
        ];

        for (component, points) in components {
            let mut found = SortedSet::new();
            for path in sources(component) {
                let text = fs::read_to_string(path).expect("a source file is in UTF-8");
                for call in text.split(".cover(").skip(1) {
                    let arguments =
                        call.split(';').next().expect("`split` returns one part or more");
                    let string_literals = arguments.split('"').skip(1).step_by(2);
                    found.extend(string_literals.map(str::to_owned));
                }
            }

            let listed: SortedSet<String> = points.iter().map(ToString::to_string).collect();
            assert_eq!(listed, found, "{component}");
        }
    }
}
