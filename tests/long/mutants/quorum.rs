//! Mistakes that people make with version vectors and Lamport clocks, each a small wrong part in
//! quorum-kv, and the checker that finds it.

use elara_base::primitives::ids::NodeId;
use elara_base::system::SystemConfig;
use elara_patterns::lamport_clock::Timestamp;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_systems::quorum_kv::description::{description, settings};
use elara_systems::quorum_kv::object::write_cart;
use elara_systems::quorum_kv::{Parts, QuorumKv};
use support::clusters::Described;
use support::{Mutants, load};

const CARTS: &str = "scenarios/patterns/18-version-vector.json";
const REGISTERS: &str = "scenarios/patterns/22-lamport-clock.json";

fn run(file: &str, parts: Parts, seed: u64) -> RunReport {
    let settings = settings(&SystemConfig::default_of(&description().into()));
    let system = Described::new(description(), move |id, _| QuorumKv::new(id, settings, parts));
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&system, &load(file), &options).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn without_a_mistake_both_scenarios_are_ok() {
    for file in [CARTS, REGISTERS] {
        for seed in 1..=10 {
            let report = run(file, Parts::default(), seed);
            assert_eq!(report.verdict, RunVerdict::Ok, "{file}, seed {seed}: {report}");
        }
    }
}

#[test]
fn each_mistake_is_found_by_the_checker_that_is_named_for_it() {
    let correct = Parts::default();
    let mutants: [(&str, &str, &str, Parts); 4] = [
        // The node sends its own vector with the write, and not the one that the client has read.
        (
            "write_with_the_vector_of_the_node",
            "no-lost-update",
            CARTS,
            Parts {
                write_cart: |own, read, contents, at| {
                    let mut all = own.or(read).cloned();
                    if let (Some(all), Some(read)) = (&mut all, read) {
                        all.merge(read);
                    }
                    write_cart(own, all.as_ref(), contents, at)
                },
                ..correct
            },
        ),
        // A client that adds to a cart sends no vector, as if it had read nothing.
        (
            "write_without_a_vector",
            "no-lost-update",
            CARTS,
            Parts {
                write_cart: |_, _, contents, at| write_cart(None, None, contents, at),
                ..correct
            },
        ),
        // Each event gets the number of the last one that the node has seen, and not the next.
        (
            "receive_without_increment",
            "linearizability",
            REGISTERS,
            Parts {
                timestamp: |clock, _| {
                    let next = clock.tick();
                    Timestamp { counter: next.counter - 1, ..next }
                },
                ..correct
            },
        ),
        // Nothing breaks the tie between two writes with the same number.
        (
            "equal_stamps_no_tiebreak",
            "linearizability",
            REGISTERS,
            Parts {
                timestamp: |clock, _| Timestamp { node: NodeId(0), ..clock.tick() },
                ..correct
            },
        ),
    ];

    let mut score = Mutants::of("quorum-kv");
    for (name, checker, file, parts) in mutants {
        score.hunt(&name, checker, 1..=50, |seed| run(file, parts, seed));
    }
    score.assert_all_found();
}
