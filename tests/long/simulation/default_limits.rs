//! A run ends even if its scenario sets no limit. That takes up to a million events.

use elara::prelude::*;
use elara_base::primitives::time::Instant;
use elara_run::report::{RunVerdict, StopCause};
use support::builder::SimulationBuilder;
use support::steps::{Reached, millis};
use support::storm::{Storm, run};

#[test]
fn a_message_storm_reaches_the_memory_limit() {
    let run = run(Storm::TwoLeaders, &[], false);
    let stop = run.stopped.expect("it never ends");
    assert_eq!((run.verdict, stop.cause), (RunVerdict::Violation, StopCause::Memory));
    assert!(stop.events < 500_000, "{stop}");
}

#[test]
fn a_timer_with_a_tiny_delay_reaches_the_pace_limit() {
    assert!(run(Storm::Timer, &["duration=10h"], false).was_stopped_by(StopCause::Pace));
}

/// Sends itself a message whenever it has one: time stands still.
struct Echo;

impl Node for Echo {
    type Message = Reached;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), millis(10));
    }

    fn on_message(&mut self, from: NodeId, reached: Reached, ctx: &mut Context<'_, Self>) {
        ctx.send(from, reached);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.send(ctx.id(), Reached(1));
    }
}

#[test]
fn a_run_in_which_time_stands_still_ends() {
    let outcome = SimulationBuilder::new(|_| Echo).nodes(1).duration(millis(50)).simulate();
    assert!(outcome.cutoff.is_some());
    assert_eq!(
        outcome.cutoff.map(|cutoff| cutoff.cause),
        Some(elara_simulation::outcome::StopCause::Pace)
    );
    assert_eq!(outcome.end, Instant::ZERO + millis(10));
}
