//! Mistakes that people make with timestamps, each a small wrong part in a correct system, and the
//! checker that finds it.
//!
//! In the first system, nodes stamp messages and restart with clocks that are reset. In the second,
//! one node keeps a register, and the others read and write it for their clients, each with its own
//! clock.

use std::hash::Hash;
use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::versioning::Stamp;
use elara_base::history::{Value, functions};
use elara_base::node::context::Context;
use elara_base::node::disk::OpenMode;
use elara_base::node::{Node, Reply, ReplyToken, Request};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::WallTime;
use elara_patterns::clock_bound_wait::ClockBoundWait;
use elara_patterns::hybrid_clock::{HybridClock, HybridTime};
use elara_patterns::versioned_value::VersionedStore;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::run_on;
use elara_scenario::Scenario;
use support::Mutants;
use support::clusters::opaque;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// A clock goes on from the timestamp of its last snapshot, though it has given out later ones.
    RestartFromSnapshotStamp,
    /// A clock believes whatever it receives.
    NoLimitAhead,
    /// A clock observes questions, and no answers.
    ObserveOnlyRequests,
}

#[derive(Clone, Debug, Hash)]
enum Stamped {
    Question(HybridTime),
    Answer(HybridTime),
}

struct StampingNode {
    mistake: Mistake,
    clock: HybridClock,
    /// The greatest timestamp that the node has acted upon.
    known: HybridTime,
}

const AHEAD_MAX: Duration = Duration::from_millis(400);

impl StampingNode {
    fn save(time: HybridTime, ctx: &mut Context<'_, Self>) {
        let mut disk = ctx.disk();
        let file = disk.open("clock", OpenMode::Any).expect("no disk faults");
        disk.write(file, 0, &time.0.to_le_bytes()).expect("no disk faults");
        disk.sync(file).expect("no disk faults");
        disk.sync_directory("").expect("no disk faults");
        disk.close(file);
    }

    fn stamp(&mut self, ctx: &mut Context<'_, Self>) -> HybridTime {
        let wall_time = ctx.wall_clock().time;
        if let Some(until) = self.clock.reservation(wall_time) {
            let is_snapshot = self.mistake == Mistake::RestartFromSnapshotStamp;
            Self::save(if is_snapshot { self.clock.last() } else { until }, ctx);
            self.clock.reserve(until);
        }

        let now = self.clock.now(wall_time);
        let after = self.known;
        self.known = self.known.max(now);
        let stamp = |time: HybridTime| Stamp { wall: time.time(), counter: time.counter() };
        ctx.claim(Claim::Stamped { stamp: stamp(now), after: stamp(after), clock: wall_time });
        now
    }
}

impl Node for StampingNode {
    type Message = Stamped;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if let Ok(bytes) = ctx.disk().read_all("clock") {
            let saved = bytes.try_into().map_or(0, u64::from_le_bytes);
            self.clock = HybridClock::restore(HybridTime(saved));
        }
        ctx.set_timer((), Duration::from_millis(5));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        let now = self.stamp(ctx);
        let peers: Vec<NodeId> = ctx.peers().collect();
        let peer = *ctx.random().pick(&peers).expect("there are others");
        ctx.send(peer, Stamped::Question(now));
        ctx.set_timer((), Duration::from_millis(5));
    }

    fn on_message(&mut self, from: NodeId, message: Stamped, ctx: &mut Context<'_, Self>) {
        let (Stamped::Question(seen) | Stamped::Answer(seen)) = message;
        let limit = HybridTime::at(ctx.wall_clock().time).plus(AHEAD_MAX);
        if seen > limit && self.mistake != Mistake::NoLimitAhead {
            return;
        }

        let is_question = matches!(message, Stamped::Question(_));
        if is_question || self.mistake != Mistake::ObserveOnlyRequests {
            self.clock.observe(seen);
        }
        self.known = self.known.max(seen);

        if is_question {
            let now = self.stamp(ctx);
            ctx.send(from, Stamped::Answer(now));
        }
    }
}

fn scenario(more: &str) -> Scenario {
    let text = format!(
        r#"{{ "elara": 1, "name": "clocks", "system": {{ "kind": "own" }},
            "cluster": {{ "nodes": 4 }},
            "network": {{ "delay": {{ "uniform": ["0.5ms", "2ms"] }} }}, "duration": "3s",
            {more} }}"#
    );
    support::parse("clocks.json", text.as_bytes(), &[]).unwrap_or_else(|error| panic!("{error}"))
}

fn run<N: Node<Message: Hash>>(
    node: impl Fn() -> N + Send + Sync + 'static,
    scenario: &Scenario,
    seed: u64,
) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(&opaque("own", move |_| node()), scenario, &options)
        .unwrap_or_else(|error| panic!("{error}"))
}

/// Machines restart with clocks that are reset.
const RESTARTS: &str = r#""clock": { "offset": { "uniform": ["-50ms", "50ms"] },
  "reset-on-boot": true },
    "nemesis": [{ "power-failure": "any", "every": "200ms", "restart": "1ms" }]"#;
/// One clock jumps far ahead.
const CLOCK_JUMP: &str = r#""faults": [{ "at": "2s", "clock": { "nodes": "n1", "step": "20s" } }]"#;

fn run_stamping(mistake: Mistake, faults: &str, seed: u64) -> RunReport {
    let clock = HybridClock::restore(HybridTime(0));
    run(move || StampingNode { mistake, clock, known: HybridTime(0) }, &scenario(faults), seed)
}

#[test]
fn each_mistake_of_a_clock_is_found() {
    for (seed, faults) in (1..=5).flat_map(|seed| [(seed, RESTARTS), (seed, CLOCK_JUMP)]) {
        let report = run_stamping(Mistake::None, faults, seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
    }

    let mut mutants = Mutants::of("hybrid clocks");
    for (mistake, checker, faults) in [
        (Mistake::RestartFromSnapshotStamp, "clock-condition", RESTARTS),
        (Mistake::NoLimitAhead, "clock-bounds", CLOCK_JUMP),
        (Mistake::ObserveOnlyRequests, "clock-condition", RESTARTS),
    ] {
        mutants.hunt(&mistake, checker, 1..=20, |seed| run_stamping(mistake, faults, seed));
    }
    mutants.assert_all_found();
}

/// When a server lets a write be seen, and when it answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    /// It waits first.
    BeforeRelease,
    /// The write is visible at once, and only its client waits.
    AfterRelease,
    /// It waits until its clock shows the time, and ignores the clock's error.
    UntilShown,
}

/// A timestamp, and the server that gave it out.
type Version = (HybridTime, u32);

#[derive(Clone, Debug, Hash)]
enum Wire {
    Put(ReplyToken, Version, Value),
    Done(ReplyToken, Version),
    Get(ReplyToken, Version),
    Got(ReplyToken, Value),
}

struct Server {
    wait: Wait,
    clock: HybridClock,
    /// Node 0 has the register.
    register: VersionedStore<(), Version, Value>,
    hidden: ClockBoundWait<(ReplyToken, Version, Option<Value>)>,
}

impl Server {
    fn release(&mut self, ctx: &mut Context<'_, Self>) {
        let wall = ctx.wall_clock();
        let passed = if self.wait == Wait::UntilShown { wall.time } else { wall.earliest };
        while let Some((client, version, value)) = self.hidden.pop_passed(passed) {
            match value {
                Some(value) => ctx.send(NodeId(0), Wire::Put(client, version, value)),
                None => ctx.reply(client, Reply::ok(Value::Nil)),
            }
        }
        if let Some(remaining) = self.hidden.remaining(passed) {
            ctx.set_timer((), remaining);
        }
    }

    fn hold_back(
        &mut self,
        time: WallTime,
        pending: (ReplyToken, Version, Option<Value>),
        ctx: &mut Context<'_, Self>,
    ) {
        self.hidden.add(time, pending);
        self.release(ctx);
    }
}

impl Node for Server {
    type Message = Wire;
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.release(ctx);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if ctx.id() == NodeId(0) {
            return ctx.reply(request.token, Reply::Refused("it has no clients"));
        }

        let version = (self.clock.now(ctx.wall_clock().latest), ctx.id().0);
        let client = request.token;
        let value = request.operation.value;
        if request.operation.function == functions::READ {
            ctx.send(NodeId(0), Wire::Get(client, version));
        } else if self.wait == Wait::AfterRelease {
            ctx.send(NodeId(0), Wire::Put(client, version, value));
        } else {
            self.hold_back(version.0.time(), (client, version, Some(value)), ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Wire, ctx: &mut Context<'_, Self>) {
        match message {
            Wire::Put(client, version, value) => {
                self.register.put((), version, Some(value));
                ctx.send(from, Wire::Done(client, version));
            }
            Wire::Get(client, version) => {
                let value = self.register.get(&(), version).cloned().unwrap_or_default();
                ctx.send(from, Wire::Got(client, value));
            }
            Wire::Done(client, version) if self.wait == Wait::AfterRelease => {
                self.hold_back(version.0.time(), (client, version, None), ctx);
            }
            Wire::Done(client, _) => ctx.reply(client, Reply::ok(Value::Nil)),
            Wire::Got(client, value) => ctx.reply(client, Reply::ok(value)),
        }
    }
}

fn run_register(wait: Wait, seed: u64) -> RunReport {
    let scenario = scenario(
        r#""clock": { "offset": { "uniform": ["-20ms", "20ms"] } },
           "workload": { "clients": [{ "count": 6 }], "keys": 1, "think": "5ms",
               "routing": "roaming" }"#,
    );
    let server = move || Server {
        wait,
        clock: HybridClock::without_reservations(),
        register: VersionedStore::default(),
        hidden: ClockBoundWait::default(),
    };
    run(server, &scenario, seed)
}

#[test]
fn each_mistake_of_a_wait_is_found() {
    for seed in 1..=5 {
        let report = run_register(Wait::BeforeRelease, seed);
        assert_eq!(report.verdict, RunVerdict::Ok, "seed {seed}: {report}");
    }

    let mut mutants = Mutants::of("the wait for clocks");
    for wait in [Wait::AfterRelease, Wait::UntilShown] {
        mutants.hunt(&wait, "linearizability", 1..=20, |seed| run_register(wait, seed));
    }
    mutants.assert_all_found();
}
