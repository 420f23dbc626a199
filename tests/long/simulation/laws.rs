//! The laws of docs/reference/laws.md, as nodes see them.
//!
//! The nodes use only the public API, act at random, and keep their own account of what may happen
//! next. They report a broken law to the test and not to elara, so it is also seen in a candidate
//! that the shrinker throws away.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use elara::node::WallTime;
use elara::prelude::*;
use elara::run::{RunOptions, RunReport, run_on};
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_run::expand;
use proptest::prelude::{Strategy, any};
use proptest::sample::{select, subsequence};
use serde_json::json;
use support::clusters::with_state;

use crate::sample::sample;

const TIMERS: u64 = 5;
const DELAYS_MS: [u64; 8] = [0, 1, 3, 10, 30, 100, 150, 400];

/// A drifting clock rounds each deadline, and again at each change of its rate.
const ROUNDING: Duration = Duration::from_nanos(100);

const FILE: &str = "log";
const RECORD: u8 = 0xA5;

/// A generated scenario.
#[derive(Clone, Debug)]
struct World {
    seed: u32,
    is_ordered: bool,
    /// The kinds of faults besides partitions and pauses.
    faults: Vec<&'static str>,
    handler: &'static str,
    sync: &'static str,
    drift_ppm: i32,
}

fn worlds() -> impl Iterator<Item = World> {
    let kinds = vec![
        "link",
        "crash",
        "stop",
        "power-failure",
        "slow-cpu",
        "slower",
        "stalled",
        "clock-step",
        "clock-drift",
    ];
    let parts = (
        any::<u32>(),
        any::<bool>(),
        subsequence(kinds.clone(), 0..=kinds.len()),
        select(&["0s", "50us", "2ms"][..]),
        select(&["0s", "1ms", "20ms"][..]),
        select(&[0, 50, 20_000][..]),
    );
    sample(parts.prop_map(|(seed, is_ordered, faults, handler, sync, drift_ppm)| World {
        seed,
        is_ordered,
        faults,
        handler,
        sync,
        drift_ppm,
    }))
}

impl World {
    fn scenario(&self) -> Scenario {
        let kinds = [&["partition", "pause"], &self.faults[..]].concat();
        let file = json!({
            "elara": 1, "name": "laws", "system": { "kind": "witnesses" }, "seed": self.seed,
            "cluster": { "nodes": 3 }, "workload": { "clients": [] },
            "network": {
                "delay": { "uniform": ["0.5ms", "20ms"] }, "loss": 0.01, "duplication": 0.01,
                "ordered": self.is_ordered,
            },
            "disk": { "sync": self.sync },
            "cpu": { "handler": self.handler },
            "clock": {
                "offset": { "uniform": ["-5ms", "5ms"] },
                "drift-ppm": { "uniform": [-self.drift_ppm, self.drift_ppm] },
            },
            "nemesis": { "swarm": kinds }, "duration": "4s",
        });
        parse(&file.to_string())
    }

    fn has_fault(&self, prefix: &str) -> bool {
        self.faults.iter().any(|kind| kind.starts_with(prefix))
    }

    fn system(&self, findings: &Findings) -> Cluster<Witness> {
        let world = self.clone();
        let findings = findings.clone();
        let witness = move |_: &NodeConfig| Witness {
            findings: findings.clone(),
            is_ordered: world.is_ordered,
            loses_power: world.has_fault("power"),
            has_clock_faults: world.has_fault("clock"),
            ..Witness::default()
        };
        with_state("witnesses", witness)
            .promises(&[])
            .always("has-started", |nodes| nodes.iter().all(|node| node.file.is_some()))
    }
}

fn parse(text: &str) -> Scenario {
    elara::scenario::parse(&with_state("witnesses", |_| Witness::default()).promises(&[]), text)
        .unwrap()
}

fn run(system: &dyn System, scenario: &Scenario) -> RunReport {
    let run = run_on(system, scenario, &RunOptions::default()).unwrap();
    assert!(run.violations.iter().all(|found| found.checker == "planted"), "{run}");
    run
}

/// For each law that was put to the test, whether it has always held.
#[derive(Clone, Debug, Default)]
struct Findings(Arc<Mutex<BTreeMap<&'static str, bool>>>);

impl Findings {
    fn check(&self, law: &'static str, holds: bool) {
        *self.0.lock().unwrap().entry(law).or_insert(true) &= holds;
    }

    #[track_caller]
    fn assert_none_broken(&self, world: &World) {
        let mut broken = self.0.lock().unwrap().clone();
        broken.retain(|_, has_held| !*has_held);
        assert!(broken.is_empty(), "broken: {:?} in {world:?}", broken.keys());
    }
}

/// Lengths of a node's file.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct Progress {
    written: u64,
    synced: u64,
}

#[derive(Clone, Debug, Hash)]
struct Status {
    from: NodeId,
    to: NodeId,
    /// Counts the broadcasts of the sender's process.
    number: u64,
    sent_after: WallTime,
    own: Progress,
    /// The most that the receiver has ever reported, also before it restarted.
    yours: Progress,
}

#[derive(Debug, Default)]
struct Witness {
    findings: Findings,
    is_ordered: bool,
    loses_power: bool,
    has_clock_faults: bool,

    last_reading: LocalTime,
    deadlines: BTreeMap<u64, LocalTime>,

    file: Option<FileId>,
    progress: Progress,
    /// The length that each running background sync covers.
    syncs: BTreeMap<DiskTicket, u64>,

    sent: u64,
    received: u64,
    heard: BTreeMap<NodeId, Progress>,
    /// The last number on each announced connection.
    connections: BTreeMap<NodeId, Option<u64>>,
}

impl Witness {
    fn read_clock(&mut self, ctx: &Context<'_, Self>) {
        self.findings.check("on_start is first", self.file.is_some());
        self.findings.check("the clock is monotonic", self.last_reading <= ctx.now());
        self.last_reading = ctx.now();
    }

    fn set_timer(&mut self, timer: u64, ctx: &mut Context<'_, Self>) {
        let delay = Duration::from_millis(ctx.random().one_of(&DELAYS_MS));
        self.deadlines.insert(timer, ctx.now() + delay);
        ctx.set_timer(timer, delay);
    }

    fn act_at_random(&mut self, ctx: &mut Context<'_, Self>) {
        self.read_clock(ctx);
        for _ in 0..ctx.random().below(4) {
            let timer = ctx.random().below(TIMERS);
            match ctx.random().below(4) {
                0 => self.write(ctx),
                // Timer 0 keeps the node going.
                1 if timer > 0 => {
                    self.deadlines.remove(&timer);
                    ctx.cancel_timer(timer);
                }
                _ => self.set_timer(timer, ctx),
            }
        }
        self.read_clock(ctx);
    }

    fn write(&mut self, ctx: &mut Context<'_, Self>) {
        let file = self.file.unwrap();
        ctx.disk().write(file, self.progress.written, &[RECORD]).unwrap();
        self.progress.written += 1;

        match ctx.random().below(4) {
            0 => {
                ctx.disk().sync(file).unwrap();
                self.progress.synced = self.progress.written;
            }
            1 => _ = self.syncs.insert(ctx.disk().start_sync(file), self.progress.written),
            _ => {}
        }
    }

    fn broadcast(&mut self, ctx: &mut Context<'_, Self>) {
        self.sent += 1;
        for to in ctx.peers() {
            let status = Status {
                from: ctx.id(),
                to,
                number: self.sent,
                sent_after: ctx.wall_clock().earliest,
                own: self.progress,
                yours: self.heard.get(&to).copied().unwrap_or_default(),
            };
            ctx.send(to, status);
        }
    }

    fn check_connection(&mut self, status: &Status) {
        let last = self.connections.insert(status.from, Some(status.number));
        self.findings.check("a connection is announced", last.is_some());
        if let Some(Some(last)) = last {
            self.findings.check("a connection has no gaps", status.number == last + 1);
        }
    }
}

impl Node for Witness {
    type Message = Status;
    type Timer = u64;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.file = Some(ctx.disk().open(FILE, OpenMode::Any).unwrap());
        ctx.disk().sync_directory("").unwrap();

        let bytes = ctx.disk().read_all(FILE).unwrap();
        self.progress.written = bytes.iter().take_while(|&&byte| byte == RECORD).count() as u64;
        self.set_timer(0, ctx);
        self.act_at_random(ctx);
    }

    fn on_timer(&mut self, timer: u64, ctx: &mut Context<'_, Self>) {
        let deadline = self.deadlines.remove(&timer);
        self.findings.check("only a set timer fires", deadline.is_some());
        if let Some(deadline) = deadline {
            let is_first = self.deadlines.values().all(|&other| deadline <= other + ROUNDING);
            self.findings.check("timers fire in order", is_first);
            self.findings.check("no timer is early", deadline <= ctx.now());
        }

        if timer == 0 {
            self.set_timer(0, ctx);
        }
        self.act_at_random(ctx);
        if ctx.random().one_in(3) {
            self.broadcast(ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, status: Status, ctx: &mut Context<'_, Self>) {
        let findings = &self.findings;
        findings.check("a message has its true ends", status.from == from && status.to == ctx.id());
        if !self.has_clock_faults {
            findings.check("clock bounds hold", status.sent_after <= ctx.wall_clock().latest);
        }
        if self.loses_power {
            findings.check("fsync is durable", status.yours.synced <= self.progress.written);
        } else {
            findings.check("a crash keeps writes", status.yours.written <= self.progress.written);
        }
        if self.is_ordered {
            self.check_connection(&status);
        }

        let heard = self.heard.entry(from).or_default();
        heard.written = heard.written.max(status.own.written);
        heard.synced = heard.synced.max(status.own.synced);
        self.received += 1;
        self.act_at_random(ctx);
    }

    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        if state == LinkState::Up {
            self.connections.insert(peer, None);
        }
        self.act_at_random(ctx);
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        result.unwrap();
        let covered = self.syncs.remove(&ticket);
        self.findings.check("only a running sync ends", covered.is_some());
        self.progress.synced = self.progress.synced.max(covered.unwrap_or(0));
        self.act_at_random(ctx);
    }
}

#[test]
fn the_laws_hold_in_timed_and_stepped_runs_and_in_their_replays() {
    const LAWS: usize = 12;
    let findings = Findings::default();
    let mut is_stepped = BTreeSet::new();
    for world in worlds().take(effort::sample_size(200, 5_000)) {
        let system = world.system(&findings);
        let scenario = world.scenario();
        let first = run(&system, &scenario);
        let replay = run(&system, &parse(&expand(&scenario, &first).to_json()));

        findings.assert_none_broken(&world);
        assert_eq!(first.digest, replay.digest, "{world:?}");
        is_stepped.insert(first.overview.played.steps.is_some());
    }
    assert_eq!(is_stepped.len(), 2);
    assert_eq!(findings.0.lock().unwrap().len(), LAWS, "{findings:?}");
}

#[test]
fn the_laws_hold_in_each_run_that_the_shrinker_tries_and_in_its_record_with_other_seeds() {
    let findings = Findings::default();
    let mut shrunk_runs = 0;
    for world in worlds().take(effort::sample_size(12, 300)) {
        let system = world
            .system(&findings)
            .always("planted", |nodes| nodes.iter().all(|node| node.received < 30));
        let scenario = world.scenario();
        if run(&system, &scenario).violations.is_empty() {
            continue;
        }

        let options = ShrinkOptions { runs_max: 100, ..ShrinkOptions::default() };
        let mut record = parse(&shrink(&system, &scenario, &options).unwrap().record.to_json());
        assert!(!run(&system, &record).violations.is_empty(), "{world:?}");

        // With another seed, the nodes have other timers than the steps expect, as after an edit.
        record.skips_impossible_steps = record.steps.is_some();
        for seed in 1..=5 {
            run(&system, &Scenario { seed, ..record.clone() });
        }
        findings.assert_none_broken(&world);
        shrunk_runs += 1;
    }
    assert!(shrunk_runs > 0);
}
