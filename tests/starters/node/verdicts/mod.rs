//! A test may miss a bug, but must not pass when elara knows better.

mod account;
mod clusters;
mod doors;
mod properties;
mod records;
mod replays;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::{env, thread};

use elara::prelude::*;
use proptest::test_runner::{Config, RngSeed};

/// The message with which a test fails, if it does.
fn outcome_of(test: impl FnOnce()) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(test)).err()?;
    let literal = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    Some(literal.unwrap_or_else(|| *panic.downcast().expect("the message is text")))
}

#[track_caller]
fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in\n{text}");
}

fn config(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}

/// The part that the current test plays in a process that it has started.
fn role() -> Option<String> {
    env::var_os("ROLE").map(|role| role.to_string_lossy().into_owned())
}

/// Runs the current test in a new process with these variables. Returns whether it has passed, and
/// all its output in order.
fn in_process(variables: &[(&str, &str)]) -> (bool, String) {
    let test = thread::current().name().expect("it is a test").to_owned();
    let output = Command::new("sh")
        .args(["-c", r#""$0" "$1" --exact --nocapture 2>&1"#])
        .arg(env::current_exe().expect("it runs"))
        .arg(test)
        .envs(variables.iter().copied())
        .env("RUST_BACKTRACE", "0")
        .output()
        .expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_says(&text, "running 1 test");
    (output.status.success(), text)
}

/// Broadcasts a count, and passes each count that it gets and the highest earlier one to `check`.
#[derive(Debug)]
struct Counter {
    sent: u64,
    highest: u64,
    check: fn(u64, u64),
}

impl Node for Counter {
    type Message = u64;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(100));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        ctx.broadcast(&self.sent);
        self.on_start(ctx);
    }

    fn on_message(&mut self, _: NodeId, count: u64, _: &mut Context<'_, Self>) {
        (self.check)(count, self.highest);
        self.highest = self.highest.max(count);
    }
}

fn counter_nodes(check: fn(u64, u64)) -> Nodes<Counter> {
    Nodes::new("counter", 2, move |_| Counter { sent: 0, highest: 0, check })
}

fn counters(name: &'static str, check: fn(u64, u64)) -> Cluster<Counter> {
    Cluster::new(name, counter_nodes(check))
}
