//! Mistakes that people make in ordered channels and with high-water marks, each a small wrong part
//! in partition-log, and the checker that finds it.
//!
//! Time-outs are so short that leaders and connections change all the time.

use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_systems::partition_log::description::{description, settings};
use elara_systems::partition_log::{PartitionLog, Parts, Settings};
use support::Mutants;
use support::clusters::Described;

use crate::sample::saved_seed_first;

#[derive(Clone, Copy, Debug)]
enum Mistake {
    None,
    /// A follower also takes frames of older connections.
    OldEpochFramesAccepted,
    /// On a new connection, the leader goes on after what it sent, not after what the follower has.
    ResendFromSentNotAcknowledged,
    /// On a new connection, the leader sends the last entry again, and the follower appends it
    /// again.
    ResendOverlapAppendedTwice,
    /// The follower answers heartbeats of another connection, so the leader never gives up the one
    /// that lost a frame.
    HeartbeatOnOtherSocket,
    /// A follower believes the mark of a new leader as far as its own log reaches.
    FollowerMarkWithinLastIndex,
    /// A follower cuts its log to its mark when the leader changes, as Kafka did before KIP-101.
    TruncateToMark,
    /// A leader that proposes to remove a replica stops waiting for it at once.
    ShrinksBeforeItIsAgreed,
}

fn parts(mistake: Mistake) -> Parts {
    let correct = Parts::default();
    match mistake {
        Mistake::None => correct,
        Mistake::OldEpochFramesAccepted => Parts {
            receive: |channel, frame, last| {
                let mut entries = frame.content.entries.iter();
                let may_follow = entries.all(|entry| entry.generation >= last.generation);
                let is_old = frame.epoch < channel.epoch() && may_follow;
                if is_old { vec![frame] } else { channel.receive(frame) }
            },
            ..correct
        },
        Mistake::ResendFromSentNotAcknowledged => Parts { resume_after: |_, last| last, ..correct },
        Mistake::ResendOverlapAppendedTwice => {
            Parts { resume_after: |has, _| has.previous(), ..correct }
        }
        Mistake::HeartbeatOnOtherSocket => Parts { is_broken: |_, _, _| false, ..correct },
        Mistake::FollowerMarkWithinLastIndex => {
            Parts { verified_through: |_, last| last, ..correct }
        }
        Mistake::TruncateToMark => {
            Parts { truncate_after: |common, mark| common.min(mark), ..correct }
        }
        Mistake::ShrinksBeforeItIsAgreed => Parts {
            add_required: |required, proposed| {
                *required = proposed.members().iter().copied().collect();
            },
            ..correct
        },
    }
}

/// Leaders lose power, nodes are cut off, and messages are late or lost.
const SCENARIO: &str = r#"{
  "elara": 1, "name": "mutants", "cluster": { "nodes": 3 },
  "system": {
    "kind": "partition-log",
    "options": { "election-timeout": ["40ms", "80ms"], "heartbeat": "10ms" }
  },
  "network": { "delay": { "uniform": ["0.5ms", "4ms"] }, "loss": 0.01 },
  "disk": { "sync": { "uniform": ["0.2ms", "1ms"] } },
  "workload": {
    "clients": [
      { "count": 4, "operations": { "send": 1 } },
      { "count": 2, "operations": { "poll": 1 }, "routing": "reads-near" }
    ],
    "keys": 1, "think": "2ms", "timeout": "300ms"
  },
  "nemesis": [
    { "power-failure": "leader", "restart": { "uniform": ["1ms", "50ms"] },
      "every": { "exponential": "200ms" } },
    { "partition": { "isolate": "any" }, "every": { "exponential": "200ms" },
      "for": { "uniform": ["20ms", "200ms"] } }
  ],
  "duration": "3s"
}"#;

/// Many messages are lost, and nothing else happens.
const LOSSY: &[&str] = &["nemesis=[]", "network.loss=0.05"];

fn run(mistake: Mistake, set: &[&str], seed: u64) -> RunReport {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let scenario = support::parse("mutants", SCENARIO.as_bytes(), &set);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    let system = Described::new(description(), move |_, config| {
        PartitionLog::new(Settings { parts: parts(mistake), ..settings(config) })
    });
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&system, &scenario, &options).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn without_a_mistake_nothing_is_found() {
    for seed in 1..=effort::sample_size(5, 15) {
        for set in [&[], LOSSY] {
            let report = run(Mistake::None, set, seed);
            assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
        }
    }
}

#[test]
fn each_mistake_is_found() {
    let mut mutants = Mutants::of("partition-log");
    for (mistake, checker, set, saved_seed) in [
        (Mistake::OldEpochFramesAccepted, "ordered-channel", &[][..], 1),
        (Mistake::ResendFromSentNotAcknowledged, "log-matching", &[], 1),
        (Mistake::ResendOverlapAppendedTwice, "log-matching", &[], 1),
        (Mistake::HeartbeatOnOtherSocket, "progress", LOSSY, 1),
        (Mistake::FollowerMarkWithinLastIndex, "state-machine-safety", &[], 30),
        (Mistake::TruncateToMark, "durability", &[], 3),
        (Mistake::ShrinksBeforeItIsAgreed, "durability", &[], 39),
    ] {
        let seeds = saved_seed_first(saved_seed, 200);
        mutants.hunt(&mistake, checker, seeds, |seed| run(mistake, set, seed));
    }
    mutants.assert_all_found();
}
