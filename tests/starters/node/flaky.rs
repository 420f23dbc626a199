//! A program whose node is not deterministic: it panics in the runs that `FAILS_IN` lists.

use std::sync::atomic::{AtomicU64, Ordering};

use elara::prelude::*;

/// The number of runs in this process so far.
static RUNS: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
struct Flaky;

impl Node for Flaky {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(1));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.send(ctx.id(), ());
    }

    // This is the second event, so a sweep's check of its set-up does not count as a run.
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {
        let run = (RUNS.fetch_add(1, Ordering::Relaxed) + 1).to_string();
        let failing = std::env::var_os("FAILS_IN").unwrap_or_default();
        assert!(failing.to_string_lossy().split(',').all(|it| it != run), "bad luck");
    }
}

fn main() -> ExitCode {
    elara::cli::main(&[&Cluster::of(1, |_| Flaky).shares("RUNS").always("true", |_| true)])
}
