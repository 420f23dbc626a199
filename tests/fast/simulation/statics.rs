//! Nodes that keep state in a static are refused. The verdict does not depend on what the test
//! itself, or another test, does with statics.

use std::cell::Cell;
use std::hint::black_box;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, LazyLock, Mutex, Once, OnceLock};
use std::{env, fs, thread};

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara_proptest::cases;
use proptest::test_runner::{Config, TestRunner};
use support::failure_of;
use temp_dir::TempDir;

/// Calls its function ten times, with the number of earlier calls.
#[derive(Debug)]
struct Ticker {
    ticks: u64,
    tick: fn(u64),
}

impl Node for Ticker {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        (self.tick)(self.ticks);
        self.ticks += 1;
        if self.ticks < 10 {
            ctx.set_timer((), Duration::from_millis(10));
        }
    }
}

fn tickers(tick: fn(u64)) -> Cluster<Ticker> {
    let cluster = Cluster::of(2, move |_| Ticker { ticks: 0, tick });
    cluster.always("true", |_| true).set("nemesis=[]").set("duration=1s")
}

/// The paths in the line that the error of this test asks for.
#[track_caller]
fn paths_to_paste(test: impl FnOnce()) -> Vec<&'static str> {
    let failure = failure_of(test).leak();
    let line = failure.lines().find(|line| line.trim_start().starts_with(".shares("));
    line.unwrap_or_else(|| panic!("{failure}")).split('"').skip(1).step_by(2).collect()
}

/// Expects that exactly these statics are refused, and that the printed line makes the test pass.
#[track_caller]
fn expect_refused<N: Node>(cluster: Cluster<N>, names: &[&str]) {
    let paths = paths_to_paste(|| cluster.expect_ok(1..=20));
    let found: Vec<_> = paths.iter().filter_map(|path| path.rsplit("::").next()).collect();
    assert_eq!(found, names);
    paths.into_iter().fold(cluster, Cluster::shares).expect_ok(1..=20);
}

#[test]
fn the_error_has_the_line_to_paste() {
    static TICKS: AtomicU64 = AtomicU64::new(0);
    let cluster = tickers(|_| _ = black_box(&TICKS).fetch_add(1, Relaxed));
    let expected = "\
        cannot run own: the nodes initialise or change the static \
        `elara::simulation::statics::the_error_has_the_line_to_paste::TICKS`. All \
        nodes and runs share a static or a thread-local, and no crash resets it, so it can hide \
        a bug or fake one. To fix that, keep the state in the node. If that state is harmless, \
        as a metric or a lazy constant is, add this line to the cluster:\n    \
        .shares(\"elara::simulation::statics::the_error_has_the_line_to_paste::TICKS\")";
    assert_eq!(failure_of(|| cluster.expect_ok(1..=2)), expected);
}

#[test]
fn one_line_declares_all_statics_even_those_that_only_later_seeds_use() {
    static EARLY: LazyLock<u64> = LazyLock::new(|| 1);
    static LATE: LazyLock<u64> = LazyLock::new(|| 2);
    thread_local!(static LOCAL: Cell<u64> = Cell::default());

    let cluster = Cluster::of(1, |_| {
        let late = if rand::random_ratio(1, 8) { *LATE } else { 0 };
        black_box(*EARLY + late + LOCAL.get());
        Ticker { ticks: 0, tick: |_| {} }
    });
    expect_refused(cluster.always("true", |_| true), &["EARLY", "LATE", "LOCAL"]);
}

#[test]
fn a_static_that_changes_back_is_refused() {
    static IS_HELD: AtomicBool = AtomicBool::new(false);
    expect_refused(tickers(|ticks| black_box(&IS_HELD).store(ticks == 4, Relaxed)), &["IS_HELD"]);
}

#[test]
fn a_large_static_is_refused() {
    static TABLE: [AtomicU64; 10_000] = [const { AtomicU64::new(0) }; 10_000];
    expect_refused(tickers(|_| black_box(&TABLE)[9_999].store(1, Relaxed)), &["TABLE"]);
}

#[test]
fn a_static_that_a_destructor_changes_is_refused() {
    static FLUSHED: AtomicU64 = AtomicU64::new(0);
    #[derive(Debug)]
    struct Flushing;
    impl Drop for Flushing {
        fn drop(&mut self) {
            black_box(&FLUSHED).fetch_add(1, Relaxed);
        }
    }
    impl Node for Flushing {
        type Message = ();
        type Timer = ();
        fn on_start(&mut self, _: &mut Context<'_, Self>) {}
    }

    let cluster = Cluster::of(1, |_| Flushing).survives([Fault::Crash]).always("true", |_| true);
    expect_refused(cluster, &["FLUSHED"]);
}

#[test]
fn a_static_is_refused_whoever_has_initialised_it_first() {
    static NEEDED: OnceLock<u64> = OnceLock::new();
    static SETTINGS: OnceLock<u64> = OnceLock::new();
    NEEDED.get_or_init(|| 1);
    SETTINGS.get_or_init(|| 1);

    // Without the first, the node would not reach the second.
    let cluster = tickers(|_| {
        let needed = *NEEDED.get().expect("the test has set it");
        SETTINGS.get_or_init(|| needed);
    });
    // It has the same types, but does not clear the other cluster.
    tickers(|_| {}).expect_ok(1..=2);
    expect_refused(cluster, &["SETTINGS"]);
}

#[test]
fn heap_memory_that_the_test_has_put_into_a_static_is_refused() {
    static SEEN: OnceLock<Arc<AtomicU64>> = OnceLock::new();
    static UNUSED: OnceLock<Arc<AtomicU64>> = OnceLock::new();
    SEEN.get_or_init(Arc::default);
    UNUSED.get_or_init(Arc::default);
    let cluster = tickers(|_| _ = SEEN.get().map(|seen| seen.swap(1, Relaxed)));
    expect_refused(cluster, &["SEEN"]);
}

#[test]
fn a_declaration_covers_whole_segments() {
    static CACHE: AtomicU64 = AtomicU64::new(0);
    let cluster = || tickers(|_| _ = black_box(&CACHE).fetch_add(1, Relaxed));
    for path in ["CACHE", "simulation::statics", "statics::", "elara", ""] {
        cluster().shares(path).expect_ok(1..=1);
    }
    for path in ["CACH", "ACHE", "static", "simulation::CACHE"] {
        assert_eq!(paths_to_paste(|| cluster().shares(path).expect_ok(1..=1)).len(), 1, "{path}");
    }
}

#[test]
fn a_property_test_is_refused_too() {
    static TICKS: AtomicU64 = AtomicU64::new(0);
    let cluster = || tickers(|_| _ = black_box(&TICKS).fetch_add(1, Relaxed));
    let config = Config { cases: 4, failure_persistence: None, ..Config::default() };
    let result = TestRunner::new(config).run(&cases(), |case| case.check(&cluster()).map(drop));
    let failure = result.unwrap_err().to_string();
    assert!(failure.contains("::TICKS\")"), "{failure}");
}

#[test]
fn the_test_may_change_statics_and_its_nodes_may_read_them() {
    static SET_UP: Once = Once::new();
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    static LIMIT: AtomicU64 = AtomicU64::new(0);
    static SETTINGS: OnceLock<(String, PathBuf)> = OnceLock::new();
    static EXPECTED: LazyLock<Vec<u64>> = LazyLock::new(|| (0..=10).collect());
    static CHECKS: AtomicU64 = AtomicU64::new(0);

    let _guard = ONE_AT_A_TIME.lock();
    SET_UP.call_once(|| LIMIT.store(10, Relaxed));
    SETTINGS.get_or_init(|| ("fast".into(), "/data".into()));

    let cluster = tickers(|ticks| {
        let (mode, folder) = SETTINGS.get().expect("the test has set it");
        assert!(ticks < LIMIT.load(Relaxed) && mode == "fast" && folder.ends_with("data"));
    });
    let cluster = cluster.always("expected", |nodes| {
        black_box(&CHECKS).fetch_add(1, Relaxed);
        nodes.iter().all(|node| EXPECTED.contains(&node.ticks))
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_static_that_only_an_explanation_uses_does_not_replace_the_counterexample() {
    static LABEL: LazyLock<String> = LazyLock::new(|| "a lazy label".into());
    let nodes = Nodes::new("node", 1, |_| Ticker { ticks: 0, tick: |_| {} });
    let nodes = nodes.show(|node| Box::new((LABEL.clone(), node.ticks)));
    let cluster =
        Cluster::new("own", nodes).always("few", |nodes| nodes.iter().all(|node| node.ticks < 3));

    let failure = failure_of(|| cluster.expect_ok(1..=1));
    assert!(failure.contains("a lazy label") && !failure.contains(".shares("), "{failure}");
}

#[test]
fn another_thread_may_change_statics_during_the_runs() {
    static BUSY: AtomicU64 = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Relaxed) {
                black_box(&BUSY).fetch_add(1, Relaxed);
                thread::sleep(Duration::from_micros(50));
            }
        });
        let test = scope.spawn(|| tickers(|_| {}).expect_ok(1..=8)).join();
        is_over.store(true, Relaxed);
        assert!(test.is_ok());
    });
}

/// A copy of the process would wait for good if it were made while a parallel run has the lock.
#[test]
fn a_lock_that_parallel_runs_take_in_each_turn_does_not_disturb_the_examination() {
    static SETTINGS: OnceLock<u64> = OnceLock::new();
    static OUTPUT: Mutex<()> = Mutex::new(());
    SETTINGS.get_or_init(|| 1);

    let print = |_| {
        let _guard = OUTPUT.lock();
        black_box(vec![1_u8; 1 << 20]);
    };
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let cluster = tickers(print).shares("OUTPUT");
            while !is_over.load(Relaxed) {
                run_on(&cluster, &cluster.scenario(), &RunOptions::default()).unwrap();
            }
        });
        let test = scope.spawn(|| {
            let cluster = tickers(|_| {
                let _guard = OUTPUT.lock();
                SETTINGS.get_or_init(|| 2);
            });
            paths_to_paste(|| cluster.shares("OUTPUT").expect_ok(1..=1))
        });
        let paths = test.join();
        is_over.store(true, Relaxed);
        assert!(matches!(paths.unwrap()[..], [path] if path.ends_with("::SETTINGS")));
    });
}

#[test]
fn the_examination_repeats_no_effect_of_the_test_and_writes_to_no_open_file() {
    static SET_UP: Once = Once::new();
    SET_UP.call_once(|| {});

    let folder = TempDir::new().unwrap();
    let log = fs::File::create(folder.child("log")).unwrap();
    let starts = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&starts);
    let cluster = Cluster::of(1, move |_| {
        std::io::Write::write_all(&mut &log, b"x").unwrap();
        counter.fetch_add(1, Relaxed);
        Ticker { ticks: 0, tick: |_| {} }
    });

    cluster.always("true", |_| true).expect_ok(1..=1);
    assert_eq!(fs::read(folder.child("log")).unwrap().len() as u64, starts.load(Relaxed));
}

#[test]
fn a_program_whose_statics_cannot_be_found_passes_and_says_so() {
    static TICKS: AtomicU64 = AtomicU64::new(0);
    let cluster = tickers(|_| _ = black_box(&TICKS).fetch_add(1, Relaxed));
    if env::var_os("IS_MOVED").is_some() {
        let run = run_on(&cluster, &cluster.scenario(), &RunOptions::default()).unwrap();
        assert!(run.exposure.unseen_statics.is_some());
        return cluster.expect_ok(1..=2);
    }

    let folder = TempDir::new().unwrap();
    let program = folder.child("program");
    let name = thread::current().name().unwrap().to_owned();
    for (option, reason) in [("--strip-debug", "`Cargo.lock`"), ("--strip-all", "no symbols")] {
        let mut strip = Command::new("strip");
        strip.arg(option).arg("-o").arg(&program).arg(env::current_exe().unwrap());
        assert!(strip.status().expect("install binutils").success());

        let mut test = Command::new(&program);
        test.args([&name, "--exact", "--nocapture"]).current_dir(folder.path());
        let output = test.env("IS_MOVED", "1").env_remove("CARGO_MANIFEST_DIR").output().unwrap();
        assert!(output.status.success(), "{}", support::stderr(&output));

        let printed = String::from_utf8_lossy(&output.stdout);
        let line = printed.lines().find(|line| line.contains("Not tested  state in statics: "));
        assert!(line.is_some_and(|line| line.contains(reason)), "{printed}");
    }
}
