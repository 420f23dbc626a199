//! A loss changes the course of a run. That alone is no reason to blame a missing fsync.

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara_explanation::Explanation;
use elara_explore::diagnosis::{Effort, add_diagnosis};

/// Never syncs its log, and needs nothing of it. But one restart in 16 is unlucky, by its time and
/// the length of that log.
#[derive(Debug, Default)]
struct Gambler {
    journal: Option<Journal>,
    is_unlucky: bool,
}

impl Node for Gambler {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (journal, records) = Journal::open(&mut ctx.disk(), "log").unwrap();
        let course = Digest::of(&(records.len(), ctx.wall_clock().time.as_nanos()));
        self.is_unlucky = !ctx.is_first_start() && course.is_multiple_of(16);
        self.journal = Some(journal);
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.journal.as_mut().unwrap().append(&mut ctx.disk(), b"tick").unwrap();
        ctx.broadcast(&());
        ctx.set_timer((), Duration::from_millis(100));
    }
}

#[test]
fn no_fsync_is_blamed_for_bad_luck_after_a_loss() {
    let cluster = Cluster::of(2, |_| Gambler::default())
        .always("lucky", |nodes| nodes.iter().all(|node| !node.is_unlucky));
    let text = r#"{
        "elara": 1, "name": "luck", "duration": "1s", "disk": { "survival": 0 },
        "faults": [{ "at": "550ms", "power-failure": "n1", "restart": "10ms" }]
    }"#;

    let mut failures = 0;
    for micros in 10_000..10_300 {
        let text = text.replace("10ms", &format!("{micros}us"));
        let scenario = elara::scenario::parse(&cluster, &text).unwrap();
        let options = RunOptions { keep_events: true, ..RunOptions::default() };
        let run = run_on(&cluster, &scenario, &options).unwrap();
        let Some(mut explanation) = Explanation::of_first(&scenario, &run) else { continue };

        failures += 1;
        let finding =
            add_diagnosis(&cluster, &scenario, &run, &mut explanation, Effort::Whole, &|| false);
        assert!(finding.unwrap().is_none(), "{}", explanation.lines().join("\n"));
    }
    assert!(failures >= 10, "{failures}");
}
