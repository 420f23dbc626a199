//! A story has what its violation depends on, and nothing else.

use elara::prelude::*;
use elara_explore::account::story_of_cause;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use elara_story::{Story, StoryStep};

use crate::common::program::{elara, out};
use crate::common::{self, judge};

fn traced(without: &[&str]) -> RunOptions {
    let without = without.iter().map(|&it| it.to_owned()).collect();
    RunOptions { without, keep_events: true, ..RunOptions::default() }
}

/// The story of a failing run, which the judge has accepted, and its text.
fn judged(scenario: &Scenario, run: &RunReport) -> (Story, String) {
    let story = Story::of_first(scenario, run).expect("the run fails");
    assert_eq!(judge::problems(&story, run), [""; 0]);
    let text = story.lines().join("\n");
    (story, text)
}

fn root_cause(story: &Story) -> String {
    story.root_cause().map(StoryStep::sentence).unwrap_or_default()
}

/// Acts out two view changes, in memory. The primary of the second one keeps its long log of view 0.
struct LongestLogWins {
    has_won: bool,
}

impl Node for LongestLogWins {
    type Message = ();
    type Timer = u64;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        for scene in 1..=4 {
            ctx.set_timer(scene, Duration::from_millis(100 * scene));
        }
    }

    fn on_timer(&mut self, scene: u64, ctx: &mut Context<'_, Self>) {
        let append = |ctx: &mut Context<'_, Self>, index, view| {
            let (digest, index) = (10 * view + index, LogIndex(index));
            ctx.claim(Claim::Append { index, generation: Generation(view), digest });
            ctx.claim(Claim::Durable { index });
        };
        match (scene, ctx.id().0) {
            (1, 0) => (1..=2).for_each(|index| append(ctx, index, 0)),
            (1, 1) => ctx.claim_role(Generation(1), Role::Leader),
            (2, 1 | 2) => append(ctx, 1, 1),
            (3, 1) => ctx.claim(Claim::Commit { index: LogIndex(1) }),
            (4, node) => {
                ctx.claim_role(Generation(3), Role::Candidate);
                ctx.claim(Claim::Vote { generation: Generation(3), candidate: NodeId(0) });
                if node != 0 {
                    ctx.send(NodeId(0), ());
                }
            }
            _ => {}
        }
    }

    fn on_message(&mut self, _: NodeId, (): (), ctx: &mut Context<'_, Self>) {
        if !std::mem::replace(&mut self.has_won, true) {
            ctx.claim_role(Generation(3), Role::Leader);
        }
    }
}

#[test]
fn a_view_change_is_blamed_with_the_votes_that_had_arrived() {
    let text = r#"{ "elara": 1, "name": "views", "system": { "kind": "own" }, "cluster": { "nodes": 3 },
        "network": { "delay": "5ms" }, "calm": "0s", "duration": "1s", "checks": { "only": ["leader-completeness"] },
        "faults": [{ "at": "0s", "link": { "from": "n3", "to": "n1", "delay": "20ms" } }] }"#;
    let scenario = Scenario::parse("views", text.as_bytes(), &[]).expect("it is right");
    let system = OwnSystem::new(|_| LongestLogWins { has_won: false });
    let run = elara_run::run_on(&system, &scenario, &traced(&[])).expect("it runs");
    let (story, text) = judged(&scenario, &run);
    let expected = "n1 becomes leader of generation 3 with the votes of n1 and n2 (2 of 3), though its log \
        ends at index 2 of generation 0, and lacks #000b at index 1, where its voter n2 had it";
    assert_eq!(root_cause(&story), expected, "{text}");
    assert!(!text.contains("sync"), "{text}");
}

#[test]
fn faults_beside_the_chain_are_counted_however_near_they_are() {
    let faults = r#"faults=[{ "at": "2s", "crash": "e3", "restart": "100ms" },
        { "at": "10s", "partition": ["east", "west"], "for": "4s" },
        { "at": "11.6s", "clock": { "nodes": "w1", "step": "1ms" } },
        { "at": "11.6s", "disk": { "nodes": "e2", "slower": 2 }, "for": "100ms" }]"#;
    let changes = [faults, "duration=15s", "quiet=5s", "watch.to=13s"].map(str::to_owned);
    let text = include_bytes!("../../../scenarios/west-coast-partition.json");
    let scenario = Scenario::parse("west", text, &changes).expect("it is right");
    let run = elara_run::run(&scenario, &traced(&["majority-quorum"])).expect("it runs");
    let (story, text) = judged(&scenario, &run);
    assert!(root_cause(&story).ends_with("(2 of 5: not a majority)"), "{text}");
    assert!(
        text.contains(" are cut for 4 s") && text.ends_with("Not shown: 3 other faults."),
        "{text}"
    );
}

#[test]
fn a_report_numbers_its_steps_without_gaps_and_verbose_has_all() {
    let scenario = common::load("scenarios/paxos-kv/swarm.json");
    let options = RunOptions { seed: Some(4), ..traced(&["write-ahead-log"]) };
    let (story, text) = judged(&scenario, &elara_run::run(&scenario, &options).expect("it runs"));
    // An acceptor may have recovered values beyond those that it knows as chosen.
    assert!(text.contains(" is back") && !text.contains("its log ends"), "{text}");
    let command = ["run", "paxos-kv/swarm", "--without", "write-ahead-log", "--seed", "4", "-v"];
    for arguments in [&command[..6], &command] {
        let report = out(&elara(arguments));
        let numbers = report.lines().filter_map(|line| line.split_once(". ")?.0.parse().ok());
        assert_eq!(
            numbers.collect::<Vec<usize>>(),
            (1..=story.steps.len()).collect::<Vec<_>>(),
            "{report}"
        );
        assert!(report.starts_with("Violation: Power failure: "), "{report}");
        assert!(report.contains(" lose power") || report.contains(" loses power"), "{report}");
    }
}

#[test]
fn the_example_of_a_cause_does_not_tell_another_bug_of_its_run() {
    let scenario = common::load("scenarios/raft-kv/swarm.json");
    let without = traced(&["election-restriction", "read-index"]);
    let mut runs = (1..100).map(|seed| common::run(&scenario, seed, &without.without));
    let has_two_bugs = |run: &RunReport| {
        let has = |checker| run.conclusive_violations().any(|it| it.checker == checker);
        has("leader-completeness") && has("linearizability") && !has("durability")
    };
    let seed = runs.find(has_two_bugs).expect("some run has both").seed;
    let run =
        elara_run::run(&scenario, &RunOptions { seed: Some(seed), ..without }).expect("it runs");
    assert!(judged(&scenario, &run).0.is_seen, "the run itself tells of a stale read");
    let example = story_of_cause(&scenario, &run).expect("it fails");
    assert_eq!(example.checker, "leader-completeness");
    assert!(root_cause(&example).contains("becomes leader"), "{:#?}", example.lines());
}

/// Each of these runs once had a story without its cause, or with a false sentence.
#[test]
fn a_story_reaches_the_decision_that_matters() {
    for (system, pattern, seed, cause) in [
        ("raft-kv", "read-index", 75_584, "index 734 only, and the state of c0's read"),
        ("raft-kv", "idempotent-receiver", 30_828, "1002 by 1), though it had executed"),
        ("txn-kv", "range-epoch", 31_805, "root cause: n2 serves key 1 "),
        ("raft-kv", "current-term-commit", 10_362, "5.925 s: n2 loses power."),
        ("paxos-kv", "read-index", 37_164, "3.113 s: n1 and n2 lose power."),
        ("raft-kv", "replicated-log", 32_119, "is lost or at a wrong index"),
        ("txn-kv", "two-phase-commit", 58_729, "without a vote"),
        ("consistent-core", "lease", 18_967, "data-3 is asked to stop"),
        ("partition-log", "request-waiting-list", 76_484, "within 8 ms, n2 loses power"),
        ("partition-log", "request-waiting-list", 28_133, "3.769 s: n1 and n3 crash"),
        ("raft-kv", "generation-clock", 35_833, "root cause: n2 truncates its log from index 79"),
        ("paxos-kv", "majority-quorum", 9_275, "4.101 s, root cause: c0 adds 1"),
        ("partition-log", "replicated-log", 9_182, "[59, 87]] after 2 ms.\nSteps 1 and 4"),
        ("consistent-core", "fencing-token", 28_775, "the links from data-1 to core-1"),
    ] {
        let scenario = common::load(&format!("scenarios/{system}/swarm.json"));
        let options = RunOptions { seed: Some(seed), ..traced(&[pattern]) };
        let run = elara_run::run(&scenario, &options).expect("it runs");
        let text = Story::of_first(&scenario, &run).expect("it fails").lines().join("\n");
        assert!(text.contains(cause), "{text}");
    }
}
