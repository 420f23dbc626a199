//! A user's nodes repeat although they use `HashMap`, `rand` and `std::time`, and name their seed
//! if they crash.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "published crates use clocks, hash maps and threads"
)]

use std::collections::{HashMap, HashSet};
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, mpsc};
use std::time::{Instant, SystemTime};
use std::{fs, thread};

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use rand::TryRng;
use rand::rngs::SysRng;
use support::{failure_alone, failure_of};
use temp_dir::TempDir;

const TICK: Duration = Duration::from_millis(100);

/// At each tick, it sends its peers the number that a function gives.
struct Ticker<F> {
    number: F,
}

impl<F: FnMut(&mut Machine<'_>) -> u64 + 'static> Node for Ticker<F> {
    type Message = u64;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let number = (self.number)(ctx.machine());
        ctx.broadcast(&number);
        ctx.set_timer((), TICK);
    }
}

/// Two such nodes for a second. Showing one, and checking it, builds a `HashSet` too.
fn tickers<F>(number: impl Fn() -> F + Send + Sync + 'static) -> Cluster<Ticker<F>>
where
    F: FnMut(&mut Machine<'_>) -> u64 + 'static,
{
    let nodes = Nodes::new("node", 2, move |_| Ticker { number: number() });
    Cluster::new("tickers", nodes.show(|_| Box::new(first_of_set() < 100)))
        .always("true", |_| first_of_set() < 100)
        .set("calm=100ms")
        .set("duration=1s")
}

/// A number that depends on the seed of a `HashSet`.
fn first_of_set() -> u64 {
    (0..100).collect::<HashSet<_>>().into_iter().next().unwrap()
}

/// Expects that the messages depend on the seed, and not on what the run records.
fn expect_seeded<N: Node>(cluster: Cluster<N>) {
    let scenario = cluster.set("nemesis=[]").set("network.delay=1ms").set("network.loss=0");
    let digest = |seed, keep_trace: bool| {
        let states_from = keep_trace.then_some(VirtualInstant::ZERO);
        let options =
            RunOptions { seed: Some(seed), keep_trace, states_from, ..RunOptions::default() };
        run_on(&scenario, &scenario.scenario(), &options).unwrap().digest
    };

    let first = digest(1, false);
    assert_eq!([digest(1, true), digest(1, false)], [first.clone(), first.clone()]);
    assert_ne!(digest(2, false), first);
}

#[test]
fn the_order_of_a_hash_set_depends_only_on_the_seed() {
    expect_seeded(tickers(|| |_| first_of_set()));
}

#[test]
fn so_do_the_random_bytes_of_the_system() {
    expect_seeded(tickers(|| |_| SysRng.try_next_u64().unwrap()));
}

#[test]
fn so_do_the_numbers_of_fastrand() {
    expect_seeded(tickers(|| |_| fastrand::u64(..)));
}

#[test]
fn a_lazy_table_does_not_change_the_first_run() {
    type Number = fn(&mut Machine<'_>) -> u64;
    static TABLES: [LazyLock<HashMap<u8, u64>>; 2] =
        [const { LazyLock::new(|| [(1, 30)].into()) }; 2];
    static SALT: LazyLock<u64> = LazyLock::new(|| fastrand::u64(..1));

    // These nodes have one type, and differ only in their factories.
    let clusters = [
        tickers::<Number>(|| |_| TABLES[0][&1] + first_of_set()),
        tickers::<Number>(|| |_| TABLES[1][&1] + first_of_set()),
        tickers::<Number>(|| |_| *SALT + fastrand::u64(..)),
    ];
    for cluster in clusters {
        let cluster = cluster.shares("TABLES").shares("SALT");
        // The default scenario would run the nodes first, to measure them.
        let json = r#"{ "elara": 1, "name": "by-hand", "duration": "1s" }"#;
        let scenario = elara::scenario::parse(&cluster, json).unwrap();
        let digest = || run_on(&cluster, &scenario, &RunOptions::default()).unwrap().digest;
        assert_eq!(digest(), digest());
    }
}

#[test]
fn the_clocks_of_std_are_those_of_the_node_also_in_its_factory_and_after_an_fsync() {
    let cluster = tickers(|| {
        let start = Instant::now();
        move |machine| {
            let (mut journal, _) = Journal::open(&mut machine.disk(), "log").unwrap();
            journal.append(&mut machine.disk(), &[]).unwrap();
            journal.sync(&mut machine.disk()).unwrap();

            assert_eq!(start.elapsed(), machine.now().since(LocalTime::ZERO));
            let date = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
            assert_eq!(date - machine.wall_clock().time.as_nanos(), 1_700_000_000_000_000_000);
            0
        }
    });
    cluster.survives([Fault::Crash, Fault::ClockSkew]).expect_ok(1..=4);
}

#[test]
fn a_node_that_waits_for_its_clock_goes_on() {
    let cluster = tickers(|| {
        |_| {
            let start = Instant::now();
            thread::sleep(Duration::from_micros(10));
            let (_sender, silent) = mpsc::channel::<()>();
            silent.recv_timeout(Duration::from_micros(10)).unwrap_err();
            assert_eq!(start.elapsed(), Duration::from_micros(20));
            0
        }
    });
    cluster.set("nemesis=[]").expect_ok(1..=2);
}

#[test]
fn so_does_a_destructor_or_an_invariant() {
    fn time_out() -> bool {
        let (_sender, silent) = mpsc::channel::<()>();
        silent.recv_timeout(Duration::from_micros(10)).is_err()
    }

    struct Worker;
    impl Drop for Worker {
        fn drop(&mut self) {
            assert!(time_out());
        }
    }

    let cluster = tickers(|| {
        let worker = Worker;
        move |_| size_of_val(&worker) as u64
    });
    let cluster = cluster.always("waits", |nodes| nodes.with_clock_of(NodeId(0), time_out));
    cluster.set("nemesis=[]").expect_ok(1..=2);
}

#[test]
fn a_logger_may_use_a_thread_and_a_real_file() {
    let folder = TempDir::new().unwrap();
    let path = folder.child("log");
    let cluster = tickers(move || {
        let path = path.clone();
        move |_| {
            let (sender, written) = mpsc::channel();
            thread::spawn(move || sender.send(()));
            written.recv_timeout(Duration::from_secs(60)).unwrap();
            fs::write(&path, "tick").unwrap();
            0
        }
    });

    cluster.set("nemesis=[]").expect_ok(1..=2);
    assert_eq!(fs::read_to_string(folder.child("log")).unwrap(), "tick");
}

#[test]
fn a_run_that_does_not_repeat_names_the_function_that_has_started_a_thread() {
    #[inline(never)]
    fn ask_worker() -> u64 {
        thread::spawn(|| SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64)
            .join()
            .unwrap()
    }

    let message = failure_of(|| tickers(|| |_| ask_worker()).set("nemesis=[]").expect_ok(1..=1));
    let suspect = message.lines().find(|line| line.contains("code that starts a thread, in `"));
    assert!(suspect.is_some_and(|line| line.contains("ask_worker`")), "{message}");
}

/// Calls `crash` when a message is overtaken.
#[derive(Debug)]
struct Fragile {
    sent: u32,
    highest: u32,
    crash: fn(),
}

#[derive(Clone, Debug, Hash)]
struct Count(u32);

impl Node for Fragile {
    type Message = Count;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        ctx.broadcast(&Count(self.sent));
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, Count(count): Count, _: &mut Context<'_, Self>) {
        if count < self.highest {
            (self.crash)();
        }
        self.highest = count;
    }
}

fn fragile(name: &'static str, crash: fn()) -> Cluster<Fragile> {
    Cluster::new(name, Nodes::new("node", 2, move |_| Fragile { sent: 0, highest: 0, crash }))
}

/// Expects that a test ends its process with these texts, and that the command that it prints ends
/// in the same way.
fn expect_fatal(cluster: &Cluster<Fragile>, parts: &[&str]) {
    let test = || cluster.expect_ok(1..=256);
    let errors = failure_alone(test, &[]);
    for part in parts {
        assert!(errors.contains(part), "no {part:?} in\n{errors}");
    }

    let headline = errors.lines().find(|line| line.starts_with("error: with seed ")).unwrap();
    let (_, command) = errors.split_once("replay: ELARA_RECORD=").unwrap();
    let (file, command) = command.lines().next().unwrap().split_once(' ').unwrap();
    let name = thread::current().name().unwrap().to_owned();
    assert!(command.starts_with("cargo test -p elara --test elara "), "{command}");
    assert!(command.ends_with(&format!(" {name} -- --exact --include-ignored")), "{command}");

    let again = failure_alone(test, &[("ELARA_RECORD", file)]);
    assert!(again.contains(headline), "{errors}\n{again}");
}

#[test]
fn a_stack_overflow_names_the_seed_the_node_the_input_and_the_function() {
    #[inline(never)]
    fn descend(depth: u64) -> u64 {
        let frame = black_box([depth; 1_000]);
        if frame[0] == u64::MAX { 0 } else { descend(depth + 1) + black_box(frame)[1] }
    }

    let cluster = fragile("recursive", || _ = black_box(descend(0))).always("true", |_| true);
    expect_fatal(&cluster, &["'s handler of `count` from n", "overflowed its stack", "descend\n"]);
}

#[test]
fn so_does_an_abort() {
    let crash = || {
        // A logger may hold this lock.
        let _lock = std::io::stderr().lock();
        std::process::abort()
    };
    let cluster = fragile("aborting", crash).always("true", |_| true);
    expect_fatal(&cluster, &["handler of `count` from n", "has aborted"]);
}

#[test]
fn so_does_a_segmentation_fault() {
    let crash = || nix::sys::signal::raise(nix::sys::signal::SIGSEGV).unwrap();
    expect_fatal(&fragile("faulting", crash).always("true", |_| true), &["segmentation fault"]);
}

#[test]
fn so_does_a_call_of_exit() {
    let cluster = fragile("exiting", || std::process::exit(0)).always("true", |_| true);
    expect_fatal(&cluster, &["calls `exit`", "`ctx.stop`"]);
}

#[test]
fn a_panic_in_a_destructor_during_a_panic_shows_both() {
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            panic!("the guard is dropped");
        }
    }

    let crash = || {
        let _guard = Guard;
        panic!("the count went back");
    };
    let cluster = fragile("panicking", crash).always("true", |_| true);
    expect_fatal(&cluster, &["has aborted", "the count went back", "the guard is dropped"]);
}

#[test]
fn an_invariant_that_crashes_is_named() {
    let cluster = fragile("inspected", || ()).always("short", |nodes| {
        if nodes.iter().any(|node| node.highest > 3) {
            std::process::abort();
        }
        true
    });
    expect_fatal(&cluster, &["the invariant `short` has aborted"]);
}

#[test]
fn a_crash_outside_any_run_is_left_to_rust() {
    static DEPTH: AtomicU64 = AtomicU64::new(0);
    fn descend() {
        if DEPTH.fetch_add(1, Ordering::Relaxed) < u64::MAX {
            descend();
        }
        black_box(());
    }

    let test = || {
        fragile("sound", || ()).always("true", |_| true).expect_ok(1..=1);
        descend();
    };
    let errors = failure_alone(test, &[]);
    assert!(errors.contains("fatal runtime error: stack overflow") && !errors.contains("seed"));
}

#[test]
fn a_node_may_log_to_a_real_file_but_not_remove_or_rename_it() {
    let folder = TempDir::new().unwrap();
    let doing = |action: fn(&std::path::Path) -> std::io::Result<()>| {
        let log = folder.child("log");
        tickers(move || {
            let log = log.clone();
            move |_: &mut Machine<'_>| action(&log).is_ok().into()
        })
    };
    doing(|log| fs::write(log, "line")).expect_ok(1..=1);

    let removals: [fn(&std::path::Path) -> _; 3] = [
        |log| fs::remove_file(log),
        |log| fs::rename(log, log.with_extension("old")),
        |log| fs::remove_dir_all(log.parent().unwrap()),
    ];
    for removal in removals {
        let failure = failure_of(|| doing(removal).expect_ok(1..=1));
        assert!(failure.contains("a node removes or renames the real file"), "{failure}");
        assert_eq!(fs::read_to_string(folder.child("log")).unwrap(), "line");
    }
}
