//! An explanation has the steps that its violation depends on.

use elara::prelude::*;
use elara_explanation::{Explanation, ExplanationStep};
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use support::clusters::opaque;
use support::judge;
use support::program::{elara, out};

fn traced(without: &[&str]) -> RunOptions {
    let without = without.iter().map(|&pattern| pattern.to_owned()).collect();
    RunOptions { without, keep_events: true, ..RunOptions::default() }
}

/// The explanation of a failing run, checked against the trace, and its text.
fn checked_explanation(scenario: &Scenario, run: &RunReport) -> (Explanation, String) {
    let explanation = Explanation::of_first(scenario, run).expect("the run fails");
    assert_eq!(judge::problems(&explanation, run), [""; 0]);
    let text = explanation.lines().join("\n");
    (explanation, text)
}

/// Acts out two view changes, in memory. The primary of the second one keeps its long log of
/// view 0.
struct LongestLogWins {
    has_won: bool,
}

impl Node for LongestLogWins {
    type Message = ();
    type Timer = u64;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        for phase in 1..=4 {
            ctx.set_timer(phase, Duration::from_millis(100 * phase));
        }
    }

    fn on_timer(&mut self, phase: u64, ctx: &mut Context<'_, Self>) {
        let append = |ctx: &mut Context<'_, Self>, index, view| {
            let digest = 10 * view + index;
            let index = LogIndex(index);
            ctx.claim(Claim::Append { index, generation: Generation(view), digest });
            ctx.claim(Claim::Durable { index });
        };

        match (phase, ctx.id().0) {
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
fn a_view_change_is_shown_with_the_log_that_it_keeps() {
    let text = r#"{ "elara": 1, "name": "views", "system": { "kind": "own" },
        "cluster": { "nodes": 3 },
        "network": { "delay": "5ms" }, "calm": "0s", "duration": "1s",
        "checks": { "only": ["leader-completeness"] },
        "faults": [{ "at": "0s", "link": { "from": "n3", "to": "n1", "delay": "20ms" } }] }"#;
    let scenario = support::parse("views", text.as_bytes(), &[]).expect("it is right");
    let system = opaque("own", |_| LongestLogWins { has_won: false });

    let run = elara_run::run_on(&system, &scenario, &traced(&[])).expect("it runs");
    let (_, text) = checked_explanation(&scenario, &run);

    for step in
        ["n1 becomes leader of generation 3", "n1 has an entry of generation 0 (#0001) at index 1"]
    {
        assert!(text.contains(step), "{text}");
    }
    assert!(!text.contains("sync"), "{text}");
}

#[test]
fn harmless_faults_do_not_change_the_root_cause() {
    let faults = r#"faults=[{ "at": "2s", "crash": "e3", "restart": "100ms" },
        { "at": "10s", "partition": ["east", "west"], "for": "4s" },
        { "at": "11.6s", "clock": { "nodes": "w1", "step": "1ms" } },
        { "at": "11.6s", "disk": { "nodes": "e2", "slower": 2 }, "for": "100ms" }]"#;
    let changes = [faults, "duration=15s", "watch.to=13s"].map(str::to_owned);
    let text = include_bytes!("../../../scenarios/west-coast-partition.json");
    let scenario = support::parse("west", text, &changes).expect("it is right");

    let run = support::book::run(&scenario, &traced(&["majority-quorum"])).expect("it runs");
    let (explanation, text) = checked_explanation(&scenario, &run);

    let mistake = explanation.first_mistake().map(ExplanationStep::sentence).unwrap_or_default();
    assert!(mistake.ends_with("(2 of 5: not a majority)"), "{text}");
    assert!(text.contains(" are cut for 4 s") && explanation.other_faults == 0, "{text}");
}

#[test]
fn a_report_numbers_its_steps_without_gaps_and_verbose_has_all() {
    let scenario = support::load(support::POWER_FAILURE);
    let run = support::book::run(&scenario, &traced(&["write-ahead-log"])).expect("it runs");

    let command = ["run", "total-power-failure", "--without", "write-ahead-log", "-v"];
    let [short, verbose] = [&command[..4], &command].map(|arguments| {
        let report = out(&elara(arguments));
        let numbers = report.lines().filter_map(|line| line.split_once(". ")?.0.parse().ok());
        let numbers: Vec<usize> = numbers.collect();
        assert!(numbers.iter().copied().eq(1..=numbers.len()), "{report}");
        assert!(report.contains(" lose power"), "{report}");
        numbers.len()
    });

    let (explanation, _) = checked_explanation(&scenario, &run);
    assert!(short < verbose && verbose == explanation.steps.len());
}
