//! A handler that never returns names its seed, and so does a run that never ends. Each test
//! reaches the real limit.

use std::hint::black_box;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};

use elara::explore::{Seeds, SweepOptions};
use elara::prelude::*;
use elara_explore::summary::Stopped;
use elara_explore::sweep::{SweepObserver, search};
use elara_run::pool::Pool;
use support::failure_alone;

/// Calls a function that never returns when its timer fires.
#[derive(Debug)]
struct Endless(fn() -> !);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Compact;

impl Node for Endless {
    type Message = ();
    type Timer = Compact;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Compact, Duration::from_millis(100));
    }

    fn on_timer(&mut self, Compact: Compact, _: &mut Context<'_, Self>) {
        self.0();
    }
}

fn errors_of(never_returns: fn() -> !) -> String {
    let cluster = Cluster::of(1, move |_| Endless(never_returns)).always("true", |_| true);
    failure_alone(|| cluster.expect_ok(1..=1), &[])
}

#[test]
fn an_endless_loop_names_its_seed_its_input_and_its_function() {
    #[inline(never)]
    fn search_for_ever() -> ! {
        loop {
            black_box(());
        }
    }

    let errors = errors_of(search_for_ever);
    let headline = "at 100 ms, n1's handler of the timer `Compact` has not returned for 15s";
    for part in ["error: with seed ", headline, "search_for_ever", "replay: ELARA_RECORD="] {
        assert!(errors.contains(part), "no {part:?} in\n{errors}");
    }
}

#[test]
fn one_that_sleeps_is_named_too() {
    let errors = errors_of(|| {
        loop {
            std::thread::sleep(Duration::from_millis(10));
        }
    });
    assert!(errors.contains("n1's handler of the timer `Compact` has not returned"), "{errors}");
}

#[test]
fn one_that_allocates_is_stopped_before_the_kernel_kills_the_process() {
    fn allocate_for_ever() -> ! {
        let mut kept = Vec::new();
        loop {
            kept.push(black_box(vec![1_u8; 1 << 20]));
        }
    }

    // A busy virtual machine can need more than 15 s for its first use of that much memory. Then
    // the limit of time stops the handler, and the limit of memory has not been tested.
    let mut errors = errors_of(allocate_for_ever);
    for _ in 0..3 {
        if errors.contains("has not returned for 15s") {
            errors = errors_of(allocate_for_ever);
        }
    }
    assert!(errors.contains("has not returned while the process grew by 2 GiB"), "{errors}");
}

/// Once a message is repeated, the nodes answer each other for ever.
#[derive(Debug, Default)]
struct Arguer {
    sent: u32,
    highest: u32,
}

impl Node for Arguer {
    type Message = u32;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_secs(1));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        ctx.broadcast(&self.sent);
        ctx.set_timer((), Duration::from_secs(1));
    }

    fn on_message(&mut self, from: NodeId, number: u32, ctx: &mut Context<'_, Self>) {
        if number <= self.highest {
            ctx.send(from, 0);
        }
        self.highest = self.highest.max(number);
    }
}

#[test]
fn a_livelock_that_outlasts_a_sweep_names_its_seed() {
    let cluster = Cluster::of(2, |_| Arguer::default()).always("true", |_| true);
    let json = r#"{ "elara": 1, "name": "livelock", "duration": "1000s",
        "network": { "delay": "100us", "duplication": 0.00002 } }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();

    // The sweep asks once in about a thousand events.
    let sweep = |first_seed: u64, checks_max: u64| {
        let checks = AtomicU64::new(0);
        let stop =
            || (checks.fetch_add(1, Ordering::Relaxed) >= checks_max).then_some(Stopped::Time);
        let seeds = Seeds { from: first_seed, to: 10_000 };
        let options =
            SweepOptions { seeds, pool: Pool::new(NonZeroUsize::MIN), ..SweepOptions::default() };
        search(
            &cluster,
            &scenario,
            &options,
            &mut SweepObserver { stop: &stop, ended: &mut |_| {} },
        )
        .report
    };

    assert!(sweep(1, 30).as_expected(), "an ordinary run may be cut off");
    let report = sweep(1, 3_000);
    let (reason, runs) = report.untolerated_unknowns().next().expect("a run has no end");
    assert!(
        reason.contains("may never come to rest") && runs.first_seed == report.runs,
        "{reason}"
    );

    let alone = sweep(runs.first_seed, 3_000);
    let (_, first) = alone.untolerated_unknowns().next().expect("the first run has no end");
    assert_eq!(first.first_seed, runs.first_seed);
    let barely_begun = sweep(runs.first_seed, 30);
    assert!(barely_begun.untolerated_unknowns().next().is_none());
}
