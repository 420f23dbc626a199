//! Background syncs and deferred work can be overtaken, stalled and lost, in steps and in time.

use elara::explore::{ShrinkOptions, shrink};
use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara::testing::expect_ok_on;
use elara_run::expand;
use proptest::prelude::*;
use support::failure_of;

#[derive(Debug)]
enum Order {
    /// Appends a record, and syncs it in the background.
    Append,
    /// Waits for a sync of all records.
    Flush,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Timer {
    Ping,
    Apply,
}

#[derive(Clone, Debug, Hash)]
struct Ping;

/// Appends records, and applies the durable ones, one in each piece of deferred work.
#[derive(Debug, Default)]
struct Worker {
    journal: Option<Journal>,
    applied: u64,
    /// The messages that have arrived since its last piece of work, while some was pending.
    overtaken: u32,
}

impl Worker {
    fn journal(&mut self) -> &mut Journal {
        self.journal.as_mut().expect("it is open")
    }

    fn count(&self, of: fn(&Journal) -> u64) -> u64 {
        self.journal.as_ref().map_or(0, of)
    }

    #[expect(clippy::needless_pass_by_value, reason = "it is a handler")]
    fn execute(&mut self, order: Order, ctx: &mut Context<'_, Self>) {
        let journal = self.journal();
        match order {
            Order::Append => {
                journal.append(&mut ctx.disk(), b"record").expect("the disk works");
                journal.start_sync(&mut ctx.disk());
            }
            Order::Flush => journal.sync(&mut ctx.disk()).expect("the disk works"),
        }
        self.defer_apply(ctx);
    }

    fn defer_apply(&self, ctx: &mut Context<'_, Self>) {
        if self.applied < self.count(Journal::durable) {
            ctx.defer(Timer::Apply);
        }
    }
}

impl Node for Worker {
    type Message = Ping;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (journal, _) = Journal::open(&mut ctx.disk(), "log").expect("the disk works");
        self.journal = Some(journal);
        ctx.set_timer(Timer::Ping, Duration::from_millis(50));
        self.defer_apply(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<'_, Self>) {
        if timer == Timer::Ping {
            ctx.broadcast(&Ping);
            return ctx.set_timer(Timer::Ping, Duration::from_millis(50));
        }

        assert!(self.applied < self.count(Journal::durable), "it runs only as often as deferred");
        self.applied += 1;
        self.overtaken = 0;
        self.defer_apply(ctx);
    }

    fn on_message(&mut self, _: NodeId, _: Ping, ctx: &mut Context<'_, Self>) {
        self.overtaken += u32::from(self.applied < self.count(Journal::durable));
        self.defer_apply(ctx);
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        self.journal().on_disk(ticket, result).expect("the disk works");
        self.defer_apply(ctx);
    }
}

/// Checks that no node ever has fewer records than `promised` has returned before, and that all
/// work is done in the end.
fn workers(promised: fn(&Journal) -> u64) -> Cluster<Worker> {
    let nodes = Nodes::new("worker", 2, |_| Worker::default()).action(
        |random, _| if random.one_in(5) { Order::Flush } else { Order::Append },
        Worker::execute,
    );

    let mut promised_max = [0; 2];
    Cluster::new("workers", nodes)
        .survives([Fault::Crash, Fault::PowerFailure])
        .always("promises-are-kept", move |nodes| {
            nodes.with_ids().all(|(id, node)| {
                promised_max[id.index()] = promised_max[id.index()].max(node.count(promised));
                node.count(Journal::written) >= promised_max[id.index()]
            })
        })
        .eventually("all-is-applied", |nodes| {
            nodes.iter().all(|node| node.applied == node.count(Journal::written))
        })
}

fn run(cluster: &Cluster<Worker>, scenario: &Scenario, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(cluster, scenario, &options).expect("it is valid")
}

fn listed(cluster: &Cluster<Worker>, steps: &str) -> Scenario {
    let json = format!(
        r#"{{ "elara": 1, "name": "listed", "duration": "1s", "disk": {{ "survival": 0 }},
            "steps": [{steps}] }}"#
    );
    elara::scenario::parse(cluster, &json).expect("it is valid")
}

const APPEND: &str = r#"{ "action": "Append", "on": "n1" }"#;
const STALL_SYNCS: &str = r#"{ "stall": "fsync", "on": "n1" }"#;

#[test]
fn a_stalled_sync_is_lost_with_the_power_but_outlives_its_process() {
    let cluster = workers(Journal::written);
    let loses = |steps: &[&str]| run(&cluster, &listed(&cluster, &steps.join(",")), 1).fails();
    let wait = r#"{ "wait": "1s" }"#;
    let power = r#"{ "power-failure": "n1" }"#;
    let once = r#"{ "resume": "fsync", "on": "n1", "once": true }"#;

    assert!(!loses(&[APPEND, power]));
    assert!(loses(&[STALL_SYNCS, APPEND, wait, power]));
    assert!(!loses(&[STALL_SYNCS, APPEND, r#"{ "crash": "n1" }"#, power]));
    assert!(!loses(&[STALL_SYNCS, APPEND, r#"{ "resume": "fsync", "on": "n1" }"#, power]));
    assert!(!loses(&[STALL_SYNCS, APPEND, r#"{ "action": "Flush", "on": "n1" }"#, power]));
    assert!(!loses(&[STALL_SYNCS, APPEND, once, power]));
    assert!(loses(&[STALL_SYNCS, APPEND, APPEND, once, power]));
    assert!(!loses(&[STALL_SYNCS, power, APPEND, power]), "a restart ends the stall");
}

#[test]
fn a_step_that_resumes_nothing_says_why() {
    let cluster = workers(Journal::durable);
    let error = |steps: &[&str]| {
        let scenario = listed(&cluster, &steps.join(","));
        run_on(&cluster, &scenario, &RunOptions::default()).unwrap_err().message
    };
    let once = r#"{ "resume": "fsync", "on": "n1", "once": true }"#;

    assert!(error(&[once]).contains("`fsync` is not stalled on n1"));
    assert!(error(&[STALL_SYNCS, once]).contains("n1 has no `fsync` that waits"));
    assert!(error(&[STALL_SYNCS, STALL_SYNCS]).contains("is stalled on n1 already"));
}

#[test]
fn a_counterexample_shows_stalls_and_single_pieces_of_work() {
    let cluster = workers(Journal::durable).always("never-halfway", |nodes| {
        nodes.iter().all(|node| node.applied == 0 || node.overtaken == 0)
    });
    let steps = [
        r#"{ "stall": "Apply", "on": "n1" }"#,
        APPEND,
        APPEND,
        r#"{ "resume": "Apply", "on": "n1", "once": true }"#,
        r#"{ "timer": "Ping", "on": "n2" }"#,
        r#"{ "deliver": "ping", "from": "n2", "to": "n1" }"#,
    ];

    let scenario = listed(&cluster, &steps.join(","));
    let message = failure_of(|| expect_ok_on(&cluster, &scenario, 1..=1));
    let shown: Vec<&str> = message.lines().take_while(|line| !line.starts_with("replay")).collect();
    expect_test::expect_file!["snapshots/stalled-work.txt"].assert_eq(&shown.join("\n"));
}

#[test]
fn stepped_and_timed_runs_delay_work_and_shrink_to_a_stall() {
    let cluster = workers(Journal::durable)
        .always("is-prompt", |nodes| nodes.iter().all(|node| node.overtaken < 3));
    let swarm = cluster.scenario();
    let without_faults = swarm.set("nemesis=[]").unwrap();
    let appends: Vec<String> = (0..400)
        .map(|n| format!(r#"{{"at":"{}ms","action":"Append","on":"n1"}}"#, n * 10))
        .collect();
    let timed = without_faults.set(&format!("faults=[{}]", appends.join(","))).unwrap();

    for (scenario, is_stepped) in [(swarm, true), (timed, false)] {
        let fails = |seed: &u64| {
            let run = run(&cluster, &scenario, *seed);
            run.fails() && (run.exposure.steps > 0) == is_stepped
        };
        let seed = (1..=50).find(fails).expect("some work is overtaken");

        let failing = Scenario { seed, ..scenario };
        let shrunk = shrink(&cluster, &failing, &ShrinkOptions::default()).expect("it fails");
        let explanation = shrunk.explanation().join("\n");
        assert!(explanation.contains("the deferred Apply of n"), "{explanation}");
        assert!(matches!(shrunk.after.steps, Some(..=8)), "{explanation}");
    }
}

#[test]
fn a_skipped_step_lets_no_more_of_a_long_backlog_run() {
    let cluster = workers(Journal::durable);
    let digest = |steps: &str| {
        let scenario = listed(&cluster, steps).set("skip-impossible-steps=true").unwrap();
        run(&cluster, &scenario, 1).digest
    };

    // This is more work than one step may run.
    let appends = vec![APPEND; 2_500].join(",");
    let backlog = format!(
        r#"{{ "stall": "Apply", "on": "n1" }}, {appends}, {{ "resume": "Apply", "on": "n1" }}"#
    );
    let skipped = r#"{ "resume": "Apply", "on": "n2" }"#;

    assert_eq!(
        digest(&format!("{backlog}, {skipped}, {APPEND}")),
        digest(&format!("{backlog}, {APPEND}"))
    );
}

#[test]
fn the_search_stalls_a_sync_until_the_power_fails() {
    let cluster = workers(Journal::written).set("disk.sync=0s");
    let scenario = cluster.scenario();
    let stalls = |run: &RunReport| run.exposure.faults.contains_key("stall");

    assert!(
        (1..=50).map(|seed| run(&cluster, &scenario, seed)).any(|run| run.fails() && stalls(&run))
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(24, 3_000)))]

    #[test]
    fn correct_workers_pass_and_their_steps_repeat_the_run(seed: u32, is_ordered: bool) {
        let mut cluster = workers(Journal::durable);
        if is_ordered {
            cluster = cluster.ordered_links();
        }

        let swarm = cluster.scenario();
        let drawn = run(&cluster, &swarm, seed.into());
        prop_assert_eq!(drawn.verdict, RunVerdict::Ok, "{}", drawn);

        let written = elara::scenario::parse(&cluster, &expand(&swarm, &drawn).to_json()).unwrap();
        prop_assert_eq!(run(&cluster, &written, seed.into()).digest, drawn.digest);
    }
}
