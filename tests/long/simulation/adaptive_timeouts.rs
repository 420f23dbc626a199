//! The recovery phase waits for timeouts that our faults have lengthened, and still finds a stall.

#![expect(clippy::disallowed_types, reason = "the nodes read their simulated clocks")]

use std::time::Instant;

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, run_on};

const TIMEOUT_MIN: Duration = Duration::from_millis(100);
const TICK: Duration = Duration::from_millis(25);

/// The runs of these seeds.
fn runs<N: Node>(cluster: &Cluster<N>, seeds: u64) -> impl Iterator<Item = RunReport> {
    let scenario = cluster.scenario();
    (1..=seeds).map(move |seed| {
        run_on(cluster, &Scenario { seed, ..scenario.clone() }, &RunOptions::default()).unwrap()
    })
}

#[derive(Clone, Debug, Hash)]
enum Packet {
    Data(u64, Instant),
    Ack(u64, Instant),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// After three timeouts in a row, it never sends again.
    GivesUp,
    /// After as many, it takes its milliseconds for hours.
    WrongUnit,
    /// After as many, it ignores all acknowledgements, and backs off for ever.
    Deaf,
    /// Each write postpones the retransmission.
    Starves,
}

#[derive(Clone, Copy, Debug, Default)]
struct Design {
    /// The timeout is this many measured round trips.
    round_trips: u32,
    /// Whether it only sets a tick, and compares its deadline with the clock.
    counts_ticks: bool,
    bug: Option<Bug>,
}

/// A stop-and-wait sender. As in TCP and QUIC, its timeout doubles at each loss.
#[derive(Debug, Default)]
struct End {
    design: Design,
    written: u64,
    acknowledged: u64,
    timeout: Duration,
    deadline: Option<Instant>,
    losses: u32,
}

#[derive(Debug)]
struct Write;

impl End {
    fn has(&self, bug: Bug) -> bool {
        self.design.bug == Some(bug) && (self.losses >= 3 || bug == Bug::Starves)
    }

    fn write(&mut self, _: Write, ctx: &mut Context<'_, Self>) {
        self.written += 1;
        if self.deadline.is_none() {
            self.send(ctx);
        } else if self.has(Bug::Starves) {
            self.wait(ctx);
        }
    }

    fn send(&mut self, ctx: &mut Context<'_, Self>) {
        self.deadline = None;
        if self.acknowledged < self.written && !self.has(Bug::GivesUp) {
            ctx.broadcast(&Packet::Data(self.acknowledged, Instant::now()));
            self.wait(ctx);
        }
    }

    fn wait(&mut self, ctx: &mut Context<'_, Self>) {
        let wait = if self.has(Bug::WrongUnit) { TIMEOUT_MIN * 3_600_000 } else { self.timeout };
        self.deadline = Some(Instant::now() + wait);
        if !self.design.counts_ticks {
            ctx.set_timer((), wait);
        }
    }
}

impl Node for End {
    type Message = Packet;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.send(ctx);
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.design.counts_ticks {
            ctx.set_timer((), TICK);
        }
        if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            self.timeout *= 2;
            self.losses += 1;
            self.send(ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, packet: Packet, ctx: &mut Context<'_, Self>) {
        match packet {
            Packet::Data(number, sent) => ctx.send(from, Packet::Ack(number, sent)),
            Packet::Ack(number, sent) if number == self.acknowledged && !self.has(Bug::Deaf) => {
                self.timeout = (self.design.round_trips * sent.elapsed()).max(TIMEOUT_MIN);
                self.acknowledged += 1;
                self.losses = 0;
                self.send(ctx);
            }
            Packet::Ack(..) => {}
        }
    }
}

fn end(design: Design, written: u64) -> End {
    End { design, written, timeout: TIMEOUT_MIN, ..End::default() }
}

/// Each end has 20 packets to send.
fn at_rest(design: Design) -> Cluster<End> {
    Cluster::of(2, move |_| end(design, 20))
        .eventually("all-arrive", |ends| ends.iter().all(|end| end.acknowledged == end.written))
}

fn under_load(design: Design) -> Cluster<End> {
    let ends = Nodes::new("end", 2, move |_| end(design, 0)).action(|_, _| Write, End::write);
    Cluster::new("load", ends).grows("acknowledged", |end| end.acknowledged)
}

#[test]
fn no_correct_sender_is_blamed() {
    for (round_trips, counts_ticks) in [(3, false), (15, false), (3, true)] {
        let design = Design { round_trips, counts_ticks, bug: None };
        for cluster in [at_rest(design), under_load(design)] {
            for run in runs(&cluster, effort::sample_size(200, 2_000)) {
                assert!(!run.fails(), "{design:?}: {run}");
            }
        }
    }
}

#[test]
fn each_stall_is_found() {
    for counts_ticks in [false, true] {
        let design = |bug| Design { round_trips: 3, counts_ticks, bug: Some(bug) };
        let is_found = |cluster| runs(&cluster, 50).any(|run| run.fails());
        for bug in [Bug::GivesUp, Bug::WrongUnit, Bug::Deaf] {
            assert!(is_found(at_rest(design(bug))), "{:?}", design(bug));
            assert!(is_found(under_load(design(bug))), "under load, {:?}", design(bug));
        }
        // A load that has slowed down must not let the retransmission happen.
        assert!(is_found(under_load(design(Bug::Starves))), "{counts_ticks}");
    }
}

#[test]
fn a_stall_under_load_has_at_most_twenty_times_the_events_of_a_healthy_run() {
    let cluster =
        under_load(Design { round_trips: 3, counts_ticks: false, bug: Some(Bug::GivesUp) });
    let (stalled, healthy): (Vec<_>, Vec<_>) = runs(&cluster, 200).partition(RunReport::fails);
    let mean =
        |runs: &[RunReport]| runs.iter().map(|run| run.events).sum::<u64>() / runs.len() as u64;
    assert!(mean(&stalled) <= 20 * mean(&healthy), "{} and {}", mean(&stalled), mean(&healthy));
}

/// Sets these timers, in microseconds, at its start. Only the first one repeats.
#[derive(Debug)]
struct Sleeper(&'static [u64]);

impl Node for Sleeper {
    type Message = ();
    type Timer = u64;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        for &micros in self.0 {
            ctx.set_timer(micros, Duration::from_micros(micros));
        }
    }

    fn on_timer(&mut self, micros: u64, ctx: &mut Context<'_, Self>) {
        if micros == self.0[0] {
            ctx.set_timer(micros, Duration::from_micros(micros));
        }
    }
}

#[test]
fn a_pacing_timer_does_not_end_the_faults_before_a_retransmission() {
    let all: [&[u64]; 4] = [
        &[1_000, 1_000_000],
        &[1_000_000, 1_000],
        &[100, 10_000, 3_000_000],
        &[50_000, 10_000_000],
    ];
    for timers in all {
        let duration = Cluster::of(2, move |_| Sleeper(timers)).scenario().duration;
        let longest = Duration::from_micros(*timers.iter().max().unwrap());
        assert!(2 * longest <= duration && duration <= 10 * longest, "{timers:?}: {duration:?}");
    }
}

/// Announces a counter in each period. A message that is six periods late lowers the copy.
#[derive(Debug, Default)]
struct Announcer {
    period: Duration,
    own: u64,
    copy: u64,
}

impl Node for Announcer {
    type Message = u64;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), self.period);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.own += 1;
        ctx.broadcast(&self.own);
        self.on_start(ctx);
    }

    fn on_message(&mut self, _: NodeId, value: u64, _: &mut Context<'_, Self>) {
        assert!(self.copy < value + 6, "the copy goes back");
        self.copy = value;
    }
}

fn announcers(seconds: u64) -> Cluster<Announcer> {
    let period = Duration::from_secs(seconds);
    Cluster::of(2, move |_| Announcer { period, ..Announcer::default() })
}

#[test]
fn steps_reach_timers_of_any_length() {
    for seconds in [1, 100, 600, 3_600, 6 * 3_600] {
        let is_found =
            runs(&announcers(seconds), 256).any(|run| run.fails() && run.exposure.steps > 0);
        assert!(is_found, "with a period of {seconds} s");
    }
}

#[test]
fn a_test_whose_stepped_runs_can_take_no_step_does_not_pass() {
    let cluster = announcers(3_600).set("duration=10s").set("calm=1s").always("true", |_| true);
    let message = support::failure_of(|| cluster.expect_ok(1..=64));
    assert!(message.contains("could take no step"), "{message}");
}

/// Sleeps for ten years, as a library does that has nothing to wait for.
#[derive(Debug)]
struct Idle;

impl Node for Idle {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        std::hint::black_box(Instant::now());
        ctx.set_timer((), Duration::from_secs(10 * 365 * 24 * 3_600));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.on_start(ctx);
    }
}

#[test]
fn steps_and_their_recovery_end_before_a_clock_overflows() {
    let cluster = Cluster::of(1, |_| Idle).eventually("never", |_| false);
    let run = |times: usize, skips: bool| {
        let steps = vec![r#"{ "timer": "()", "on": "n1" }"#; times].join(",");
        let json = format!(
            r#"{{ "elara": 1, "name": "idle", "duration": "1s", "steps": [{steps}],
                "skip-impossible-steps": {skips} }}"#
        );
        run_on(&cluster, &elara::scenario::parse(&cluster, &json).unwrap(), &RunOptions::default())
    };

    let error = run(100, false).unwrap_err().message;
    assert!(error.contains("is due after a century"), "{error}");
    assert_eq!(run(100, true).unwrap().violations[0].checker, "never");
}
