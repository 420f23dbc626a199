//! Sweeps from Rust, over a system of your own: what they find depends on the seeds alone, not on
//! threads, shards, or when somebody stops them.

use std::collections::BTreeSet;
use std::num::{NonZeroU64, NonZeroUsize};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use elara_base::node::context::Context;
use elara_base::node::disk::{FileId, OpenMode};
use elara_base::node::host::Host;
use elara_base::node::{Message, Node, Reply, Request};
use elara_base::primitives::ids::NodeId;
use elara_base::system::{Description, RECOVERY_INTERRUPTED, SystemConfig};
use elara_checkers::Checker;
use elara_cli::sweeps::{ShardReport, merge};
use elara_explore::failure::failure_scenario;
use elara_explore::seeds::{Seeds, Shard};
use elara_explore::summary::{Stopped, SweepReport};
use elara_explore::sweep::{SweepObserver, SweepOptions, sweep, sweep_with_observer};
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};
use support::clusters::Described;
use support::rule::Rule;

/// Keeps a count on its disk, and forgets to sync it: a power failure may take the count back.
#[derive(Default)]
struct Counter {
    file: Option<FileId>,
    count: u64,
}

#[derive(Clone, Debug, Hash)]
struct Tell(u64);
impl Message for Tell {}

impl Node for Counter {
    type Message = Tell;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let bytes = ctx.disk().read_all("count").unwrap_or_default();
        self.count = bytes.try_into().map_or(0, u64::from_le_bytes);
        self.file = ctx.disk().open("count", OpenMode::Any).ok();
        ctx.disk().sync_directory("").expect("the disk has no faults");
        ctx.cover(if ctx.is_first_start() { "counter.founded" } else { "counter.restarted" });
    }

    fn on_message(&mut self, _: NodeId, _: Tell, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let file = self.file.expect("opened at the start");
        self.count += 1;
        ctx.disk().write(file, 0, &self.count.to_le_bytes()).expect("the disk has no faults");
        ctx.claim(("counted", self.count));
        ctx.reply(request.token, Reply::ok(self.count as i64));
    }
}

fn never_twice() -> impl Checker {
    let mut last = [0; 3];
    Rule::new("never-twice", "counted", move |node, count, _| {
        let before = std::mem::replace(&mut last[node.index()], count);
        if count > before { Ok(()) } else { Err(format!("{node} gave out {count} twice")) }
    })
}

fn counters_description() -> Description {
    Description {
        promises: Some(vec!["progress"]),
        coverage_points: &[&["counter.founded", "counter.restarted", "counter.doubled"]],
        ..Description::new("counters")
    }
}

pub(super) fn counters() -> impl System {
    Described::new(counters_description(), |_, _| Counter::default())
        .checker(|| Box::new(never_twice()))
}

fn scenario() -> Scenario {
    let text = r#"{
        "elara": 1, "name": "counting", "system": { "kind": "counters" },
        "cluster": { "nodes": 3 }, "network": { "delay": { "uniform": ["1ms", "5ms"] } },
        "workload": {
            "clients": [{ "count": 4 }], "operations": { "increment": 1 }, "think": "20ms",
            "timeout": "100ms"
        },
        "faults": [{ "at": "500ms", "power-failure": "all", "restart": "50ms" }],
        "duration": "2s", "coverage": ["counter.restarted", "counter.doubled"]
    }"#;

    // No run reaches the second coverage point, so it is not asked for in the runs themselves.
    let read = ScenarioFile::parse(
        &[counters_description().into()],
        "counting.json",
        text.as_bytes(),
        &[],
    );
    let mut scenario = read.expect("it is valid").scenario;
    scenario.coverage.pop();
    scenario
}

pub(super) fn pool(jobs: usize) -> Pool {
    Pool::new(NonZeroUsize::new(jobs).expect("at least one"))
}

fn with_seeds(seeds: &str) -> SweepOptions {
    let seeds = Seeds::parse(seeds).expect("seeds");
    SweepOptions { seeds, command: "elara run counting.json".into(), ..SweepOptions::default() }
}

fn sweep_counters(options: &SweepOptions) -> SweepReport {
    sweep(&counters(), &scenario(), options).expect("the scenario can be run")
}

#[test]
fn threads_and_shards_change_nothing() {
    let whole = sweep_counters(&SweepOptions { pool: pool(1), ..with_seeds("60") });
    assert!((10..60).contains(&whole.failures.len()), "some seeds fail: {}", whole.failures.len());
    assert_eq!((whole.runs, whole.ok + whole.violations, whole.stopped), (60, 60, None));
    assert_eq!(whole.coverage["counter.restarted"], 60);
    assert_eq!(whole.faults["power-failure"], 60);
    assert!(whole.run_twice > 0 && whole.not_deterministic.is_empty());

    let failure = &whole.failures[0];
    assert_eq!(failure.checker, "never-twice");
    assert_eq!(failure.replay, format!("elara run counting.json --seed {}", failure.seed));

    let [cause] = &whole.causes[..] else { panic!("one bug has one cause: {:?}", whole.causes) };
    assert_eq!((&*cause.cause, cause.runs), ("never-twice", whole.failures.len() as u64));
    assert!(cause.message.contains(" gave out "), "{}", cause.message);
    assert!(
        cause
            .explanation
            .iter()
            .any(|step| step.contains("lose power") || step.contains("loses power")),
        "{:?}",
        cause.explanation
    );
    let never_twice = &whole.checkers["never-twice"];
    assert_eq!((never_twice.failed, never_twice.held), (cause.runs, 60 - cause.runs));

    for jobs in [2, 3] {
        let again = sweep_counters(&SweepOptions { pool: pool(jobs), ..with_seeds("60") });
        assert_eq!(again, whole, "{jobs} threads");
    }

    let part = |index| {
        let shard = Some(Shard { index, of: 4 });
        let report = sweep_counters(&SweepOptions { pool: pool(2), shard, ..with_seeds("60") });
        assert_eq!((report.runs, report.shard), (15, shard));
        ShardReport { file: format!("{index}.json"), report }
    };
    let merged = merge(&[4, 2, 1, 3].map(part)).expect("they fit");
    assert_eq!(merged, whole, "4 shards");
}

#[test]
fn a_sweep_stops_at_its_failure_limit() {
    let all = sweep_counters(&with_seeds("60"));
    let enough = NonZeroU64::new(3);
    let stopped = |jobs| {
        sweep_counters(&SweepOptions { pool: pool(jobs), failures_max: enough, ..with_seeds("60") })
    };

    let one = stopped(1);
    assert_eq!(one.failures, all.failures[..3]);
    assert_eq!(one.runs, one.failures[2].seed, "the seeds before it, and no other");
    assert_eq!(one.stopped, Some(Stopped::MaxFailures));
    for jobs in [2, 3] {
        assert_eq!(stopped(jobs), one);
    }
}

#[test]
fn a_sweep_that_is_stopped_has_run_the_first_seeds() {
    let stop = AtomicBool::new(false);
    let mut runs = 0;
    // The seeds that had failed already while an earlier one was interrupted.
    let mut later = Vec::new();
    let mut observer = SweepObserver {
        stop: &|| stop.load(Ordering::Relaxed).then_some(Stopped::Interrupted),
        ended: &mut |ended| {
            if runs >= 20 && ended.run.seed > runs + 1 {
                assert!(ended.run.fails(), "only a failure is kept out of order");
                return later.push(ended.run.seed);
            }
            runs += 1;
            assert_eq!((ended.run.seed, ended.runs), (runs, 10_000), "in order");
            if runs == 20 {
                stop.store(true, Ordering::Relaxed);
            }
        },
    };

    let options = SweepOptions { pool: pool(3), ..with_seeds("10000") };
    let stopped = sweep_with_observer(&counters(), &scenario(), &options, &mut observer)
        .expect("it can be run");
    assert_eq!(
        (stopped.runs, stopped.stopped),
        (runs + later.len() as u64, Some(Stopped::Interrupted))
    );
    assert!((20..10_000).contains(&runs));

    let mut prefix = sweep_counters(&with_seeds(&runs.to_string()));
    prefix.seeds = stopped.seeds;
    prefix.stopped = stopped.stopped;
    // Each thread may have been stopped in a repetition, which then does not count.
    assert!(prefix.run_twice <= stopped.run_twice + 3);
    assert!(stopped.run_twice <= prefix.run_twice + later.len() as u64);
    prefix.run_twice = stopped.run_twice;

    let outcome = |report: &SweepReport| {
        let failing: Vec<u64> = report.failures.iter().map(|failure| failure.seed).collect();
        (report.ok, report.unknown, failing)
    };
    let (ok, unknown, failing) = outcome(&prefix);
    assert_eq!((ok, unknown, [&failing[..], &later].concat()), outcome(&stopped));

    // A run that had found its violation when it was interrupted is kept, and is shorter than the
    // whole run.
    if later.is_empty() && stopped.failures.iter().all(|failure| failure.stopped.is_none()) {
        assert_eq!(prefix, stopped);
    }
}

#[test]
fn failures_behind_a_run_that_is_cut_off_are_kept() {
    // The thread that asks first hangs until the other has made 20 runs. Each starts 6 nodes.
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let system = Described::new(counters_description(), |_, _| {
        STARTS.fetch_add(1, Ordering::Relaxed);
        Counter::default()
    });

    let is_over = || STARTS.load(Ordering::Relaxed) > 20 * 6;
    let is_first = AtomicBool::new(true);
    let stop = || {
        let hangs = is_first.swap(false, Ordering::Relaxed);
        while hangs && !is_over() {
            std::thread::yield_now();
        }
        is_over().then_some(Stopped::Interrupted)
    };

    let options = SweepOptions { pool: pool(2), ..with_seeds("60") };
    let mut observer = SweepObserver { stop: &stop, ended: &mut |_| {} };
    let report = sweep_with_observer(
        &system.checker(|| Box::new(never_twice())),
        &scenario(),
        &options,
        &mut observer,
    );

    let found = report.expect("it can be run").failures;
    let expected = sweep_counters(&with_seeds("3..=15")).failures;
    assert!(!expected.is_empty());
    for failure in expected {
        assert!(found.iter().any(|other| other.seed == failure.seed), "seed {}", failure.seed);
    }
}

#[test]
fn the_record_of_a_failure_reproduces_its_run() {
    let mut records = Vec::new();
    let mut scenario = scenario();
    let fault = r#"nemesis=[{ "power-failure": "any", "every": "400ms", "restart": "50ms" }]"#;
    let text = scenario.to_json();
    let systems: &[Arc<Description>] = &[counters_description().into()];
    scenario = ScenarioFile::parse(systems, "random", text.as_bytes(), &[fault.into()])
        .expect("it is valid")
        .scenario;

    let mut observer = SweepObserver {
        stop: &|| None,
        ended: &mut |ended| records.extend(failure_scenario(&scenario, ended.run)),
    };
    let report = sweep_with_observer(&counters(), &scenario, &with_seeds("20"), &mut observer)
        .expect("it can run");
    assert!(!records.is_empty() && records.len() == report.failures.len());

    for (record, failure) in records.iter().zip(&report.failures) {
        let text = record.to_json();
        let ScenarioFile { scenario: read, annotations } =
            ScenarioFile::parse(systems, "record.json", text.as_bytes(), &[])
                .expect("it is a scenario");
        assert!(read.nemesis.is_none() && read.faults.len() > 3, "the random faults are listed");
        let again = run_on(&counters(), &read, &RunOptions::default()).expect("it can be run");
        let recorded = annotations.failure.expect("it is a record");
        assert_eq!((&again.digest, &again.seed), (&recorded.digest, &failure.seed));
        assert_eq!(again.violations[0].failure_id(), recorded.id);
        assert_eq!(recorded.command, failure.replay);
    }
}

#[test]
fn remembered_seeds_run_first_and_those_outside_the_range_are_counted_apart() {
    let all = sweep_counters(&with_seeds("1..=60"));
    let failing: Vec<u64> = all.failures.iter().map(|failure| failure.seed).collect();
    let inside = failing[0];
    let outside = failing[failing.len() - 1];
    let range = format!("1..{outside}");
    let remembered = BTreeSet::from([inside, outside]);
    let plain = sweep_counters(&with_seeds(&range));

    let mut order = Vec::new();
    let mut observer =
        SweepObserver { stop: &|| None, ended: &mut |ended| order.push(ended.run.seed) };
    let options = SweepOptions { remembered, ..with_seeds(&range) };
    let report = sweep_with_observer(&counters(), &scenario(), &options, &mut observer)
        .expect("it can be run");

    assert_eq!(order[..2], [inside, outside]);
    assert_eq!(order.iter().filter(|seed| **seed == inside).count(), 1);
    assert_eq!((report.remembered.runs, report.remembered.failures), (1, 1));
    assert_eq!((report.runs, report.events), (plain.runs, plain.events));
    assert_eq!(report.failures.len(), plain.failures.len() + 1);

    let extra = |index| {
        let shard = Some(Shard { index, of: 2 });
        sweep_counters(&SweepOptions { shard, ..options.clone() }).remembered.runs
    };
    assert_eq!((extra(1), extra(2)), (1, 0), "they are the first shard's");
}

/// Is not deterministic: it sends a counter that all runs of the process share.
struct Leaky;

static STARTS: AtomicU64 = AtomicU64::new(0);

impl Node for Leaky {
    type Message = Tell;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.send(NodeId(0), Tell(STARTS.fetch_add(1, Ordering::Relaxed)));
    }

    fn on_message(&mut self, _: NodeId, _: Tell, _: &mut Context<'_, Self>) {}
}

#[test]
fn a_planted_nondeterminism_is_found_by_the_runs_that_are_made_twice() {
    let mut scenario = scenario();
    scenario.coverage.clear();
    let leaky = Described::new(counters_description(), |_, _| Leaky);

    let mut different = BTreeSet::new();
    let mut observer = SweepObserver {
        stop: &|| None,
        ended: &mut |ended| different.extend(ended.run.difference.as_ref().map(|_| ended.run.seed)),
    };
    let report = sweep_with_observer(&leaky, &scenario, &with_seeds("200"), &mut observer)
        .expect("it can be run");

    assert!((4..20).contains(&report.run_twice), "about 1 in 20: {}", report.run_twice);
    assert_eq!(different.len() as u64, report.run_twice);

    // The example of each cause is repeated too, for its explanation.
    different.extend(report.causes.iter().map(|cause| cause.example.seed));
    assert_eq!(report.not_deterministic, Vec::from_iter(different));
    for seed in &report.not_deterministic {
        let difference = &report.differences[seed];
        assert!(difference.starts_with("the first event that differs is\n  #"), "{difference}");
        assert_eq!(difference.matches(": Tell(").count(), 2, "{difference}");
    }
    assert!(!report.as_expected());
}

#[test]
fn coverage_points_that_no_run_reached_are_named_and_doubts_are_grouped() {
    let mut scenario = scenario();
    scenario.coverage.push("counter.doubled".into());
    let report = sweep(&counters(), &scenario, &with_seeds("30")).expect("it can be run");
    let missing = ["counter.doubled", RECOVERY_INTERRUPTED].map(str::to_owned);
    assert_eq!(report.never_reached, BTreeSet::from(missing));
    assert_eq!(report.unknown + report.violations, 30);
    let (reason, doubt) = report.unknown_because.first_key_value().expect("there are doubts");
    assert!(reason.starts_with("the run never reached counter.doubled"), "{reason}");
    assert_eq!(doubt.runs, report.unknown);
}

/// The description of the systems that wrap [`counters`].
pub(super) static COUNTERS: LazyLock<Arc<Description>> =
    LazyLock::new(|| counters_description().into());

/// A system that is itself broken: its seventh cluster cannot be built. The first seed has two.
#[derive(Default)]
struct Broken(AtomicU64);

impl System for Broken {
    fn description(&self) -> &Arc<Description> {
        &COUNTERS
    }

    fn host(&self, config: SystemConfig) -> Box<dyn Host> {
        assert!(self.0.fetch_add(1, Ordering::Relaxed) < 6, "out of order");
        counters().host(config)
    }
}

#[test]
#[should_panic(expected = "the run of seed 6 panicked: out of order")]
fn a_panic_of_elara_itself_ends_the_sweep_and_names_the_seed() {
    let options = SweepOptions { pool: pool(1), ..with_seeds("1000000") };
    let _ = sweep(&Broken::default(), &scenario(), &options);
}

#[test]
fn switching_off_an_unknown_pattern_is_refused() {
    let options = SweepOptions { without: vec!["pre-vote".into()], ..with_seeds("1000000") };
    let error = sweep(&counters(), &scenario(), &options).expect_err("it has no such pattern");
    assert!(error.message.contains("pre-vote"), "{error}");
}
