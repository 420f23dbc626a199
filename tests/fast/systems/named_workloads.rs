//! Named workloads in scenarios, and on nodes in Rust. `tests/long/programs/workloads.rs` has the
//! matrix.

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use serde_json::json;
use support::clusters::Described;

use elara_base::history::Phase;
use elara_base::node::Message;
use elara_base::system::Description;

/// Admits a request every 100 ms. As a set or a job queue, it shows each value after a delay.
#[derive(Clone, Default)]
struct Store {
    admitted: Option<LocalTime>,
    delay: Duration,
    /// The least time between the showing of one value and that of the next.
    pace: Duration,
    /// It acknowledges its first value, but never shows it.
    loses_first: bool,
    values: Vec<(LocalTime, Value)>,
}

#[derive(Clone, Debug, Hash)]
struct Nothing;
impl Message for Nothing {}

impl Node for Store {
    type Message = Nothing;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Nothing, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let now = ctx.now();
        let reply = if request.operation.is_read() {
            let shown = self.values.iter().filter(|(since, _)| *since <= now);
            Reply::ok(Value::list(shown.map(|(_, value)| value.clone())))
        } else if self.admitted.is_some_and(|last| now < last + Duration::from_millis(100)) {
            Reply::Fail("too many")
        } else {
            self.admitted = Some(now);
            let free = self.values.last().map_or(now, |(shown, _)| *shown + self.pace);
            if !std::mem::take(&mut self.loses_first) {
                self.values.push((free.max(now + self.delay), request.operation.value));
            }
            Reply::ok(Value::Nil)
        };
        ctx.reply(request.token, reply);
    }
}

fn store() -> Description {
    Description::new("store")
}

fn run(workload: &str, delay_secs: u64, change: &str) -> RunReport {
    run_with(Store { delay: Duration::from_secs(delay_secs), ..Store::default() }, workload, change)
}

fn run_with(node: Store, workload: &str, change: &str) -> RunReport {
    let system = Described::new(store(), move |_, _| node.clone());
    let scenario = json!({
        "elara": 1, "name": "s", "system": { "kind": "store" }, "cluster": { "nodes": 1 },
        "workload": { "kind": workload, "routing": "fixed" }, "duration": "2s",
    });

    let scenario = elara::scenario::parse(&system, &scenario.to_string()).unwrap();
    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    run_on(&system, &scenario.set(change).unwrap(), &options).unwrap()
}

fn violated(run: &RunReport) -> Vec<&str> {
    assert_ne!(run.verdict, RunVerdict::Unknown, "{run}");
    run.violations.iter().map(|found| &*found.checker).collect()
}

#[test]
fn a_checker_gets_the_model_of_the_workload() {
    for checker in ["linearizability", "sequential-consistency", "complete-reads"] {
        let checks = format!(r#"checks={{"only":["{checker}"]}}"#);
        assert!(violated(&run("g-set", 0, &checks)).is_empty());
        assert_eq!(violated(&run("g-set", 1, &checks)), [checker]);
    }
}

#[test]
fn final_reads_are_repeated_until_they_are_complete_or_the_time_is_up() {
    let [prompt, slow, late] = [0, 5, 15].map(|delay| run("job-queue", delay, "recovery=10s"));
    assert!(violated(&prompt).is_empty() && violated(&slow).is_empty());
    // The job of the probe takes as long again.
    assert_eq!([&prompt, &slow].map(|run| run.virtual_ns / 1_000_000_000), [3, 14]);
    assert!(late.violations[0].message.contains("s after the faults, nor is any"), "{late}");
}

#[test]
fn a_probe_adds_no_element_that_the_script_has_added() {
    let add = r#"workload.script=[{ "client": 0, "at": "0s", "do": "add", "value": 37 }]"#;
    let run = run("set", 0, add);

    let invoked = run.recording.history.iter().filter(|event| event.phase == Phase::Invoke);
    let added: Vec<_> = invoked.filter_map(|event| event.operation.value.as_int()).collect();
    assert!(added.len() > 1 && !added[1..].contains(&37), "{added:?}");
}

#[test]
fn a_backlog_that_drains_is_no_loss_and_hides_none() {
    // About 15 jobs are enqueued.
    let verdict = |pace_millis, loses_first| {
        let pace = Duration::from_millis(pace_millis);
        let worker = Store { pace, loses_first, ..Store::default() };
        run_with(worker, "job-queue", "recovery=10s").verdict
    };

    assert_eq!(verdict(1_000, false), RunVerdict::Ok);
    assert_eq!(verdict(2_000, false), RunVerdict::Unknown);
    assert_eq!(verdict(1_000, true), RunVerdict::Violation);
    assert_eq!(verdict(0, true), RunVerdict::Violation);
}

#[test]
fn a_system_of_the_book_takes_only_the_workloads_that_it_serves() {
    let with = |system: &str, workload: &str| {
        let scenario = json!({
            "elara": 1, "name": "s", "system": { "kind": system }, "cluster": { "nodes": 3 },
            "workload": workload, "duration": "1s",
        });
        support::schema::parse(&scenario.to_string()).map(|file| file.scenario)
    };

    for (system, workload) in [
        ("raft-kv", "lin-kv"),
        ("txn-kv", "bank"),
        ("txn-kv", "rw-register"),
        ("partition-log", "kafka"),
    ] {
        let run = support::run(&with(system, workload).unwrap(), 1, &[]);
        assert!(violated(&run).is_empty());
        assert_eq!(run.overview.unchecked_property().is_some(), workload == "bank");
    }

    // It has functions of these names, with other meanings.
    let error = with("quorum-kv", "set").unwrap_err();
    assert!(error.contains("quorum-kv has no function `add` of the workload set"), "{error}");
}

#[cfg(target_os = "linux")]
mod of_servers {
    use elara_scenario::ScenarioFile;

    use super::*;

    fn parse(changes: &[&str]) -> Result<Scenario, String> {
        let text = r#"{ "elara": 1, "name": "s", "servers": { "db": { "run": "db" } },
            "clients": { "run": "c" } }"#;
        parse_text(text, changes)
    }

    fn parse_text(text: &str, changes: &[&str]) -> Result<Scenario, String> {
        let known: Vec<_> = elara_process::systems::programs()
            .into_iter()
            .map(|system| system.description().clone())
            .collect();
        let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
        let scenario =
            ScenarioFile::parse(&known, "s", text.as_bytes(), &changes).map(|file| file.scenario);
        scenario.inspect(|scenario| scenario.validate().unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_short_form_names_the_same_workload() {
        let expected = parse(&["workload.kind=kafka", "workload.once=false"]).unwrap();
        assert_eq!(parse(&["workload=kafka", "workload.once=false"]).unwrap(), expected);
    }

    #[test]
    fn a_level_or_a_function_that_does_not_fit_is_an_error() {
        for (changes, problem) in [
            (&[][..], "the workload is not named"),
            (&["workload=qeue"], "did you mean `queue`"),
            (&["workload=set", "workload.consistency=fifo"], "set has no consistency level `fifo`"),
            (&["workload=lock", "workload.consistency=lease"], "needs a bound"),
            (
                &["workload=g-set", r#"checks=["causal-consistency"]"#],
                "does not fit the workload g-set",
            ),
            (
                &["workload=lin-kv", r#"checks=["serializable"]"#],
                "does not fit the workload lin-kv",
            ),
            (&["workload=lin-kv", r#"checks=["causal-consistency"]"#], "cannot judge `cas`"),
            (&["workload=set", "workload.operations.remove=1"], "cannot judge `remove`"),
            (&["workload=queue", "workload.operations.write=1"], "queue has no function `write`"),
        ] {
            let error = parse(changes).unwrap_err();
            assert!(error.contains(problem), "{changes:?}: {error}");
        }
    }
}
