//! A sweep finds by experiment which faults its failures need, and tells bugs apart by them.

use std::collections::BTreeMap;

use elara::prelude::*;
use elara_base::primitives::time::LocalTime;
use elara_cli::sweeps::{ShardReport, merge};
use elara_explore::seeds::{Seeds, Shard};
use elara_explore::summary::SweepReport;
use elara_explore::sweep::{SweepOptions, sweep};
use support::clusters::with_state;

/// Has two bugs that break one invariant: it survives neither a restart nor a pause.
#[derive(Debug, Default)]
struct Fragile {
    last_tick: Option<LocalTime>,
    is_broken: bool,
}

const TICK: Duration = Duration::from_millis(10);

impl Node for Fragile {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let (mut journal, starts) =
            Journal::open(&mut ctx.disk(), "starts").expect("no disk fails");
        journal.append(&mut ctx.disk(), &[]).expect("no disk fails");
        self.is_broken = !starts.is_empty();
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let last = self.last_tick.replace(ctx.now());
        self.is_broken |= last.is_some_and(|last| ctx.now().since(last) > 5 * TICK);
        ctx.set_timer((), TICK);
    }
}

fn sweep_from(from: u64, shard: Option<Shard>) -> SweepReport {
    let json = r#"{ "elara": 1, "name": "fragile", "system": { "kind": "own" },
        "cluster": { "nodes": 3 },
        "workload": { "clients": [] }, "duration": "3s", "nemesis": [
        { "every": "100ms", "partition": { "isolate": "any" }, "for": "50ms" },
        { "every": { "exponential": "2s" }, "pause": "any", "for": "100ms" },
        { "every": { "exponential": "2s" }, "crash": "any", "restart": "10ms" }] }"#;
    let system = with_state("own", |_| Fragile::default())
        .always("whole", |nodes| nodes.iter().all(|node| !node.is_broken));
    let scenario = elara::scenario::parse(&system, json).expect("it is valid");

    let options = SweepOptions {
        seeds: Seeds { from, to: from + 11 },
        shard,
        shrinks: true,
        ..SweepOptions::default()
    };
    sweep(&system, &scenario, &options).expect("it runs")
}

#[test]
fn two_bugs_of_one_property_are_two_groups_and_each_shows_only_its_fault() {
    let mut groups = sweep_from(1, None).causes;
    groups.sort_by_key(elara_explore::causes::CauseReport::name);
    let [pause, crash] = &groups[..] else { panic!("{groups:#?}") };

    for (group, name, fault) in [(crash, "restart", " crashes"), (pause, "pause", " is paused")] {
        let text = group.explanation.join("\n");
        assert_eq!(group.name(), format!("whole, with {name} faults"));
        assert!(text.matches(fault).count() == 1 && !text.contains(" are cut"), "{text}");
        assert!(text.contains(", 1 fault (shrunk from "), "{text}");
    }
}

#[test]
fn merged_shards_have_the_groups_of_the_whole_sweep() {
    let sweeps = [(20, 3), (1, 2), (40, 5)];
    for (from, of) in sweeps.into_iter().take(effort::sample_size(1, sweeps.len())) {
        let shard = |index| ShardReport {
            file: String::new(),
            report: sweep_from(from, Some(Shard { index, of })),
        };

        let merged = merge(&(1..=of).map(shard).collect::<Vec<_>>()).expect("all shards are there");
        let whole = sweep_from(from, None);
        assert_eq!((merged.causes, merged.failures), (whole.causes, whole.failures));
    }
}

/// Pings the other nodes all the time.
#[derive(Debug, Default)]
struct Pinging {
    heard: BTreeMap<NodeId, LocalTime>,
    misses_a_peer: bool,
    ticks: u32,
}

impl Node for Pinging {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, from: NodeId, (): (), ctx: &mut Context<'_, Self>) {
        self.heard.insert(from, ctx.now());
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.ticks += 1;
        self.misses_a_peer = self.heard.values().any(|at| ctx.now().since(*at) > 10 * TICK);
        ctx.broadcast(&());
        ctx.set_timer((), TICK);
    }
}

#[test]
fn a_power_off_in_the_recovery_phase_counts_as_a_fault_of_the_failure() {
    let json = r#"{ "elara": 1, "name": "pinging", "system": { "kind": "own" },
        "cluster": { "nodes": 3 }, "network": { "delay": "1ms" },
        "workload": { "clients": [] }, "duration": "100ms", "recovery-heals": "majority" }"#;
    let only_group = |holds: fn(&Pinging) -> bool| {
        let system = with_state("own", |_| Pinging::default())
            .always("content", move |nodes| nodes.iter().all(holds));
        let scenario = elara::scenario::parse(&system, json).expect("it is valid");

        let seeds = Seeds { from: 1, to: 8 };
        let options = SweepOptions { seeds, shrinks: true, ..SweepOptions::default() };
        let groups = sweep(&system, &scenario, &options).expect("it runs").causes;
        let [group] = &groups[..] else { panic!("{groups:#?}") };
        (group.name(), group.explanation.join("\n"))
    };

    let (name, text) = only_group(|node| !node.misses_a_peer);
    assert_eq!(name, "content, with power-failure faults");
    assert!(text.contains("loses power for good"), "{text}");

    let (name, text) = only_group(|node| node.ticks < 30);
    assert_eq!(name, "content, without faults");
    assert!(!text.contains("loses power"), "{text}");
}

#[test]
fn a_shrunk_run_has_no_fault_that_its_seed_lacks() {
    // The crash is needed, unless the recovery phase switches n1 off in its place.
    let json = r#"{ "elara": 1, "name": "pinging", "system": { "kind": "own" },
        "cluster": { "nodes": 3 }, "network": { "delay": "1ms" },
        "faults": [{ "at": "90ms", "crash": "n1" }],
        "workload": { "clients": [] }, "duration": "100ms", "recovery-heals": "majority" }"#;
    let system = with_state("own", |_| Pinging::default())
        .always("content", |nodes| nodes.iter().all(|node| !node.misses_a_peer));
    let scenario = elara::scenario::parse(&system, json).expect("it is valid");

    let mut crashes_only = 0;
    for seed in 1..=100 {
        let seeds = Seeds { from: seed, to: seed };
        let options = SweepOptions { seeds, shrinks: true, ..SweepOptions::default() };
        for failure in sweep(&system, &scenario, &options).expect("it runs").failures {
            let needs = failure.needs.expect("it was shrunk");
            assert!(needs.iter().all(|class| failure.faults.contains(class)), "seed {seed}");
            crashes_only += usize::from(failure.faults.len() == 1);
        }
        if crashes_only >= effort::sample_size(2, usize::MAX) {
            break;
        }
    }
    assert!(crashes_only > 0);
}
