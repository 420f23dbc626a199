//! A failing test names its seed if shrinking takes long, and only then.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, thread};

use elara::prelude::*;
use elara_proptest::cases;
use proptest::test_runner::{Config, TestRunner};

/// Broadcasts heartbeats.
#[derive(Debug)]
struct Beating;

impl Node for Beating {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&());
        ctx.set_timer((), Duration::from_millis(50));
    }
}

fn is_child() -> bool {
    env::var_os("IS_CHILD").is_some()
}

/// The command that runs the current test again, as the child.
fn child() -> Command {
    let mut test = Command::new(env::current_exe().unwrap());
    test.args([thread::current().name().unwrap(), "--exact"]).env("IS_CHILD", "1");
    test
}

#[test]
fn a_failing_case_names_its_seed_while_it_is_shrunk() {
    if is_child() {
        static HAS_FAILED: AtomicBool = AtomicBool::new(false);
        let cluster = Cluster::of(1, |_| {
            // The first rerun never ends.
            while HAS_FAILED.load(Ordering::Relaxed) {
                thread::park();
            }
            Beating
        });
        let cluster = cluster
            .shares("HAS_FAILED")
            .always("never", |_| HAS_FAILED.swap(true, Ordering::Relaxed));
        let config = Config { cases: 1, failure_persistence: None, ..Config::default() };
        _ = TestRunner::new(config).run(&cases(), |case| case.check(&cluster).map(drop));
        return;
    }

    let mut test = child().stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(test.stderr.take().unwrap()).lines();
    let printed = lines.take(2).map(Result::unwrap).collect::<Vec<_>>().join("\n");
    test.kill().unwrap();
    test.wait().unwrap();

    let rest = printed.strip_prefix("notice: in own, seed ").expect(&printed);
    let (seed, rest) = rest.split_once(' ').unwrap();
    let replay = format!("(never)\n  replay: ELARA_SEED={seed} ELARA_DIGEST=");
    assert!(rest.starts_with("fails: ") && rest.contains(&replay), "{printed}");

    let name = thread::current().name().unwrap().to_owned();
    assert!(rest.ends_with(&format!(" {name} -- --exact --include-ignored")), "{printed}");
}

#[test]
fn a_quick_test_that_expects_its_failure_prints_nothing() {
    if is_child() {
        let cluster = Cluster::of(1, |_| Beating).always("never", |_| false);
        support::failure_of(|| cluster.expect_ok(1..=1));
        return;
    }

    let output = child().output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(support::stderr(&output), "");
}
