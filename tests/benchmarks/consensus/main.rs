//! A benchmark of the search: published bugs of consensus protocols, planted in small nodes.
//!
//! Each bug is a safeguard that is off, so the system with it is its fixed twin. The search gets
//! only the default scenario. `proofs/` has schedules that show the bugs of the first three groups
//! without a search.
//!
//! `consensus-bugs score [NAME ...]` measures the tables of `README.md` in this folder, for the
//! bugs, the systems or the group (`guiding`, `set-aside`, `variants`, `shapes`) with these names.
//! With any other arguments, the program is elara's command line for these systems.

mod common;
#[cfg(test)]
mod counterexamples;
mod paxos;
mod raft;
mod score;
mod set_aside;
mod shapes;
mod subject;
mod vr;
mod zab;

use elara::prelude::*;

use crate::subject::Subject;

/// The systems whose bugs have guided the design of the search.
fn guiding() -> Vec<Subject> {
    vec![
        raft::plain(),
        raft::with_pre_vote(),
        raft::with_membership_changes(),
        vr::subject(),
        paxos::subject(),
        zab::subject(),
    ]
}

/// Guiding bugs that a feature of production code makes rarer.
fn variants() -> Vec<Subject> {
    vec![raft::with_votes_behind_pre_vote()]
}

fn all() -> Vec<Subject> {
    let groups = [guiding(), set_aside::subjects(), variants(), shapes::subjects()];
    groups.into_iter().flatten().collect()
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.split_first() {
        Some((command, names)) if command == "score" => {
            let found = score::print("guiding", &guiding(), names)
                + score::print("set-aside", &set_aside::subjects(), names);
            score::print("variants", &variants(), names);
            score::print("shapes", &shapes::subjects(), names);
            if names.is_empty() {
                println!("score: planted {found:.0}");
            }
            ExitCode::SUCCESS
        }
        _ => elara::cli::main(&all().iter().map(|subject| &*subject.system).collect::<Vec<_>>()),
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use elara::explore::{ShrinkOptions, shrink};
    use elara::run::{RunOptions, RunVerdict, run_on};
    use elara::testing::expect_fixed;

    use super::*;
    use crate::counterexamples::subject;
    use crate::subject::Bug;

    /// Reads a file of this package, given without its extension.
    fn load(system: &dyn System, file: &str) -> Scenario {
        elara::testing::load_for(system, &format!("{}/{file}.json", env!("CARGO_MANIFEST_DIR")))
    }

    #[test]
    fn each_bug_is_reachable_and_its_twin_survives_the_same_schedule() {
        let proven = [guiding(), set_aside::subjects(), variants()];
        for Subject { system, swarm, bugs } in proven.into_iter().flatten() {
            let name = swarm.name;
            for bug in bugs {
                let mut proof = load(&*system, &format!("proofs/{name}/{}", bug.name));
                assert_eq!(proof.without, [bug.name]);
                assert!(score::shows(&*system, &proof, bug), "{name} without {}", bug.name);

                proof.without.clear();
                let twin = run_on(&*system, &proof, &RunOptions::default()).expect("it is valid");
                assert_eq!(twin.verdict, RunVerdict::Ok, "{name} with {}", bug.name);
            }
        }
    }

    #[test]
    fn the_search_finds_the_bugs_that_have_guided_it() {
        let assert_found = |subject: &Subject, bug: &Bug| {
            let seeds = score::FIRST_SEED..score::FIRST_SEED + 4 * score::CASES;
            let found = score::first_failure(subject, bug, seeds);
            assert!(found.is_some(), "{} is no longer found", bug.name);
        };
        for subject in guiding() {
            subject.bugs.iter().for_each(|bug| assert_found(&subject, bug));
        }

        // This bug of the group `set-aside` has guided the episodes.
        let snapshots = subject("raft-snapshots");
        let stale_read = snapshots.bugs.iter().find(|bug| bug.name == "fresh-read-context");
        assert_found(&snapshots, stale_read.expect("it exists"));
    }

    #[test]
    fn a_failure_in_episodes_shrinks_to_steps_that_replay() {
        let paxos = paxos::subject();
        let system = &*paxos.system;
        let mut scenario = paxos.swarm.clone();
        scenario.without = vec!["accept-raises-promise".to_owned()];
        let fails_in_episodes = |seed: &u64| {
            let options = RunOptions { seed: Some(*seed), ..RunOptions::default() };
            let run = run_on(system, &scenario, &options).expect("it is valid");
            let summary = run.exposure.summary(&[]);
            run.fails() && summary.iter().any(|(_, line)| line.contains("1 of them in episodes"))
        };
        let seed = (0..4 * score::CASES).find(fails_in_episodes).expect("the search finds it");

        let failing = Scenario { seed, ..scenario };
        let shrunk = shrink(system, &failing, &ShrinkOptions::default()).expect("it fails");
        assert!(matches!(shrunk.after.steps, Some(..=60)), "{:#?}", shrunk.explanation());
        let replay = run_on(system, &shrunk.record.scenario, &RunOptions::default());
        assert!(replay.expect("it is valid").fails());
    }

    #[test]
    fn a_stale_vote_shrinks_to_a_few_steps_that_show_the_message_and_outlive_an_edit() {
        let raft = raft::plain();
        let system = &*raft.system;
        let mut scenario = raft.swarm.clone();
        scenario.without = vec!["current-term-votes".to_owned()];
        let is_stepped_failure = |seed: &u64| {
            let options = RunOptions { seed: Some(*seed), ..RunOptions::default() };
            let run = run_on(system, &scenario, &options).expect("it is valid");
            let has_two_leaders = run.violations.iter().any(|it| it.checker == "election-safety");
            has_two_leaders && run.exposure.steps > 0
        };
        let seed = (1..score::CASES).find(is_stepped_failure).expect("the search finds it");

        let options =
            ShrinkOptions { checker: Some("election-safety".into()), ..ShrinkOptions::default() };
        let shrunk = shrink(system, &Scenario { seed, ..scenario }, &options).expect("it fails");
        let explanation = shrunk.explanation().join("\n");
        assert!(matches!(shrunk.after.steps, Some(..=10)), "{explanation}");
        assert!(explanation.contains("receives Vote { term: 1, granted: true }"), "{explanation}");
        assert!(explanation.contains("(stale: sent in step "), "{explanation}");
        assert!(explanation.contains("=> role: Candidate -> Leader; "), "{explanation}");

        // With another name of the timer, none of the steps can happen. The bug is still there.
        let file = std::env::temp_dir().join(format!("stale-vote-{}.json", std::process::id()));
        let renamed = shrunk.record.to_json().replace("\"Election\"", "\"Renamed\"");
        std::fs::write(&file, renamed).expect("there is room");
        let replay = || expect_fixed(system, &file.to_string_lossy());
        let failure = catch_unwind(AssertUnwindSafe(replay)).expect_err("it is not fixed");
        std::fs::remove_file(&file).expect("it was written");
        assert!(failure.downcast_ref::<String>().is_some_and(|text| text.contains("variations")));
    }

    #[test]
    fn a_timed_failure_shrinks_to_steps_that_show_its_cause() {
        let raft = raft::plain();
        let system = &*raft.system;
        for (bug, cause) in [
            ("distinct-voters", "(a copy: it first arrived in step "),
            ("durable-vote", "crashes and restarts => storage.voted_for: Some("),
        ] {
            let timed = load(system, &format!("proofs/raft/{bug}"));
            let shrunk = shrink(system, &timed, &ShrinkOptions::default()).expect("it fails");
            let explanation = shrunk.explanation().join("\n");

            assert_eq!(shrunk.before.steps, None);
            assert!(matches!(shrunk.after.steps, Some(..=10)), "{explanation}");
            assert!(explanation.contains(cause), "{explanation}");
        }
    }

    /// The primaries of this system take turns, so its nodes must be renumbered.
    #[test]
    fn a_failure_of_five_nodes_shrinks_to_three() {
        let system = &*subject("vr").system;
        let saved = load(system, "failures/vr/last-normal-view-on-five-nodes");
        let options =
            ShrinkOptions { checker: Some("linearizability".into()), ..ShrinkOptions::default() };
        let shrunk = shrink(system, &saved, &options).expect("it fails");

        assert_eq!(shrunk.before.nodes, 5);
        assert_eq!(shrunk.record.scenario.cluster.names, ["n1", "n2", "n3"]);
    }

    #[test]
    fn most_failures_shrink_to_a_few_steps() {
        // The medians are about 24, 29 and 12 steps, and vary with the seeds.
        for (name, bug, median_max) in [
            ("raft", "current-term-commit", 30),
            ("vr", "last-normal-view", 35),
            // Its timeouts are random numbers of ticks, which must fold.
            ("raft-snapshots", "commit-before-read", 15),
        ] {
            let subject = subject(name);
            let planted = subject.bugs.iter().find(|planted| planted.name == bug);
            let planted = planted.expect("it exists");

            let mut lengths = Vec::new();
            let mut seed = 0;
            while lengths.len() < 9 {
                let seeds = seed + 1..seed + 40 * score::CASES;
                seed = score::first_failure(&subject, planted, seeds).expect("the search finds it");

                let without = vec![bug.to_owned()];
                let failing = Scenario { seed, without, ..subject.swarm.clone() };
                let shrunk = shrink(&*subject.system, &failing, &ShrinkOptions::default());
                // A run that stays timed counts as the longest.
                lengths.push(shrunk.expect("it fails").after.steps.unwrap_or(usize::MAX));
            }

            lengths.sort_unstable();
            assert!(lengths[lengths.len() / 2] <= median_max, "{bug}: {lengths:?}");
        }
    }

    #[test]
    fn a_failure_on_a_slow_network_does_not_shrink_to_a_longer_run() {
        let raft = raft::plain();
        let system = &*raft.system;
        let mut scenario = raft.swarm.clone();
        for change in [
            "nemesis=[]",
            "cluster.nodes=3",
            r#"network={ "delay": { "exponential": "300ms" }, "loss": 0.2 }"#,
            r#"without=["current-term-votes"]"#,
            r#"checks={ "only": ["election-safety"] }"#,
        ] {
            scenario = scenario.set(change).expect("it is valid");
        }

        let seeds = (1..score::CASES).map(|seed| Scenario { seed, ..scenario.clone() });
        let results = seeds.filter_map(|run| shrink(system, &run, &ShrinkOptions::default()).ok());
        let results: Vec<_> = results.take(3).collect();
        assert_eq!(results.len(), 3);
        for shrunk in results {
            assert!(matches!(shrunk.after.steps, Some(..=10)), "{:#?}", shrunk.explanation());
        }
    }

    #[test]
    fn the_seeds_of_a_records_origin_do_not_count_another_bug_as_this_one() {
        let raft = raft::plain();
        let system = &*raft.system;
        let proof = load(system, "proofs/raft/distinct-voters");
        let shrunk = shrink(system, &proof, &ShrinkOptions::default()).expect("it fails");

        // The recorded bug is fixed. The swarm finds another one, which the steps do not reach.
        let mut record = shrunk.record.set(r#"checks="safety""#).expect("it is valid");
        let mut failure = shrunk.record.annotations.failure.expect("it is a record");
        failure.origin = elara::explore::ScenarioFile::from(&raft.swarm).origin_settings();
        record.annotations.failure = Some(failure);
        record.scenario.without = vec!["election-restriction".to_owned()];
        let origin = record.origin().expect("it has one");
        let fails = |seed| {
            let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
            run_on(system, &origin, &options).expect("it is valid").fails()
        };
        assert!((1..10).any(fails));

        let file = std::env::temp_dir().join(format!("other-bug-{}.json", std::process::id()));
        std::fs::write(&file, record.to_json()).expect("there is room");
        expect_fixed(system, &file.to_string_lossy());
        std::fs::remove_file(&file).expect("it was written");
    }

    #[test]
    fn no_twin_is_accused() {
        for Subject { system, swarm, .. } in all() {
            elara::testing::expect_ok_on(&*system, &swarm, effort::seeds(30, 5_000));
        }
    }
}
