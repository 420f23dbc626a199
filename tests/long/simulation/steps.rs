//! Stepped runs: what is not listed does not happen, and the scheduler makes only legal runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::slice;

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara_base::trace::{HELLO, Stage};
use elara_explanation::Explanation;
use elara_report::scene::Scene;
use elara_run::expand;
use elara_scenario::ScenarioFile;
use elara_simulation::steps::plan::Step;
use serde_json::json;

const PERIOD: Duration = Duration::from_millis(100);

/// Numbers its broadcasts, and claims each one that it receives.
#[derive(Debug, Default)]
struct Announcer {
    count: u64,
    due: Option<LocalTime>,
}

#[derive(Clone, Debug, Hash)]
struct Announcement(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Tick;

impl Announcer {
    fn set_timer(&mut self, ctx: &mut Context<'_, Self>) {
        self.due = Some(ctx.now() + PERIOD);
        ctx.set_timer(Tick, PERIOD);
    }
}

impl Node for Announcer {
    type Message = Announcement;
    type Timer = Tick;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.set_timer(ctx);
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Context<'_, Self>) {
        assert!(self.due <= Some(ctx.now()), "a timer is never early");
        self.count += 1;
        ctx.broadcast(&Announcement(self.count));
        self.set_timer(ctx);
    }

    fn on_message(&mut self, _: NodeId, message: Announcement, ctx: &mut Context<'_, Self>) {
        ctx.claim(("received", message.0));
    }

    fn on_request(&mut self, _: Request, _: &mut Context<'_, Self>) {}
}

const NO_CRASHES: &[Fault] = &[Fault::Partition, Fault::Pause];
const WITH_CRASHES: &[Fault] = &[Fault::Partition, Fault::Pause, Fault::Link, Fault::Crash];

/// Whether the network keeps the order of the messages on a link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Links {
    Ordered,
    Unordered,
}

/// A cluster of these nodes that survives only these faults.
fn cluster<N: Node<Message = Announcement> + Debug>(
    nodes: Nodes<N>,
    faults: &[Fault],
) -> Cluster<N> {
    Cluster::new("announcers", nodes.may_lose(AtMost::Minority))
        .assumes_no([Fault::Partition, Fault::Pause, Fault::Link])
        .survives(faults.to_vec())
        .promises(&[])
}

fn announcers() -> Nodes<Announcer> {
    Nodes::new("node", 1, |_| Announcer::default())
}

fn system(faults: &[Fault]) -> Cluster<Announcer> {
    cluster(announcers(), faults)
        .always("has-a-timer", |nodes| nodes.iter().all(|node| node.due.is_some()))
}

fn parse(system: &dyn System, keys: &str) -> Result<Scenario, String> {
    let text = format!(
        r#"{{ "elara": 1, "name": "steps", "system": {{ "kind": "announcers" }},
        "cluster": {{ "nodes": 3 }}, "workload": {{ "clients": [] }}, "duration": "2s", {keys} }}"#
    );
    let parsed = ScenarioFile::parse(
        slice::from_ref(system.description()),
        "steps.json",
        text.as_bytes(),
        &[],
    );
    parsed.map(|file| file.scenario).map_err(|error| error.to_string())
}

fn traced(system: &dyn System, scenario: &Scenario) -> RunReport {
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    run_on(system, scenario, &options).expect("it is valid")
}

/// For each link, the numbers of the messages that arrived before the recovery phase.
fn arrivals(run: &RunReport) -> BTreeMap<(u32, u32), Vec<u64>> {
    let mut links: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    let is_stepped = |event: &&Event| event.fact != Fact::PhaseBegan(Stage::Recovery);
    for event in run.recording.trace.iter().take_while(is_stepped) {
        if let Fact::Delivered { from, number, .. } = &event.fact
            && let Some(to) = event.node
        {
            links.entry((from.0, to.0)).or_default().push(*number);
        }
    }
    links
}

/// The stepped runs among the first seeds of a swarm. Each is ok, and its list of steps repeats it.
fn stepped_runs(faults: &[Fault], links: Links, seeds: u64) -> impl Iterator<Item = RunReport> {
    let system = system(faults);
    let is_ordered = links == Links::Ordered;
    let keys = format!(r#""nemesis": "swarm", "network": {{ "ordered": {is_ordered} }}"#);
    let scenario = parse(&system, &keys).unwrap();

    (1..=seeds).filter_map(move |seed| {
        let run = traced(&system, &Scenario { seed, ..scenario.clone() });
        run.overview.played.steps.as_ref()?;
        assert_eq!(run.verdict, RunVerdict::Ok, "{run}");

        let listed = expand(&scenario, &run).set(&format!("seed={seed}")).unwrap();
        let replay = run_on(&system, &listed, &RunOptions::default()).unwrap();
        assert_eq!((&replay.digest, replay.events), (&run.digest, run.events), "seed {seed}");
        Some(run)
    })
}

/// Checks a sample of stepped runs, and then further ones until `check` has returned true for one.
#[track_caller]
fn check_until_found(faults: &[Fault], links: Links, mut check: impl FnMut(&RunReport) -> bool) {
    const SEEDS_MAX: u64 = 200;
    // Only some seeds turn on each fault, so a few runs cannot show that it never happens.
    let seeds_min = effort::sample_size(24, SEEDS_MAX);

    let mut is_found = false;
    for run in stepped_runs(faults, links, SEEDS_MAX) {
        is_found |= check(&run);
        if is_found && run.seed >= seeds_min {
            break;
        }
    }
    assert!(is_found, "none of {SEEDS_MAX} seeds has such a run");
}

fn has_restart(run: &RunReport) -> bool {
    let mut steps = run.overview.played.steps.iter().flatten();
    steps.any(|played| matches!(played.step, Step::Restart { .. }))
}

#[test]
fn only_the_listed_messages_arrive_and_in_the_listed_order() {
    let steps = r#""steps": [
        { "timer": "Tick", "on": "n1" },
        { "timer": "Tick", "on": "n1" },
        { "deliver": "announcement", "from": "n1", "to": "n2" },
        { "deliver": "announcement", "from": "n3", "to": "n2" },
        { "deliver": "announcement", "from": "n1", "to": "n2", "sent-in": 1 },
        { "deliver": "announcement", "from": "n1", "to": "n2" },
        { "deliver": "announcement", "from": "n1", "to": "n2", "sent-in": 2, "copy": true },
        { "wait": "10s" }
    ]"#;
    let system = system(NO_CRASHES);
    let strict = parse(&system, steps).unwrap();

    let error = run_on(&system, &strict, &RunOptions::default()).unwrap_err().to_string();
    let expected = "step 4 cannot happen: no `announcement` from n3 to n2 is in flight. In \
                    flight: `announcement` from n1 to n2 (sent in step 1), ";
    assert!(error.starts_with(expected), "{error}");

    let run = traced(&system, &strict.set("skip-impossible-steps=true").unwrap());
    assert_eq!(arrivals(&run), BTreeMap::from([((0, 1), vec![1, 0, 1])]));
    assert_eq!(run.caveats, ["2 listed steps could not happen"]);
    assert!(run.messages.delivered > 3, "the recovery phase needs no steps");
}

#[test]
fn the_scheduler_neither_duplicates_nor_restarts_unless_the_system_survives_that() {
    check_until_found(NO_CRASHES, Links::Unordered, |run| {
        assert!(run.messages.duplicated == 0 && !has_restart(run), "seed {}", run.seed);
        arrivals(run).values().any(|numbers| !numbers.is_sorted())
    });
}

#[test]
fn the_scheduler_duplicates_and_restarts_if_the_system_survives_that() {
    let mut has_duplicated = false;
    let mut has_restarted = false;
    check_until_found(WITH_CRASHES, Links::Unordered, |run| {
        has_duplicated |= run.messages.duplicated > 0;
        has_restarted |= has_restart(run);
        has_duplicated && has_restarted
    });
}

/// The events in which a node sends its first message to a peer after a hello from it.
fn first_on_their_connections(run: &RunReport) -> BTreeSet<u64> {
    let mut greeted = BTreeSet::new();
    let mut firsts = BTreeSet::new();
    for event in &run.recording.trace {
        match event.fact {
            Fact::Delivered { from, kind: HELLO, .. } => _ = greeted.insert((event.node, from)),
            Fact::Sent { to, kind, .. } if kind != HELLO && greeted.remove(&(event.node, to)) => {
                firsts.insert(event.number);
            }
            _ => {}
        }
    }
    firsts
}

#[test]
fn a_connection_keeps_its_order_and_loses_messages_only_when_it_breaks() {
    check_until_found(WITH_CRASHES, Links::Ordered, |run| {
        let mut gaps = 0;
        let mut expected = BTreeMap::new();
        let firsts = first_on_their_connections(run);
        for event in &run.recording.trace {
            let Fact::Delivered { from, number, kind } = event.fact else { continue };
            let before = expected.insert((from, event.node), (number + 1, kind));
            let (next, kind_before) = before.unwrap_or((0, HELLO));
            // Until it has the hello of its peer, a node sends on the broken connection.
            let may_skip = kind == HELLO || (kind_before == HELLO && firsts.contains(&event.cause));
            assert!(number == next || (number > next && may_skip), "seed {}: {event:?}", run.seed);
            gaps += u32::from(number > next);
        }
        gaps > 0
    });
}

#[test]
fn a_system_that_relies_on_time_has_no_stepped_runs() {
    for faults in [[Fault::Partition, Fault::Crash], [Fault::Pause, Fault::Crash]] {
        assert!(stepped_runs(&faults, Links::Unordered, 24).next().is_none());
    }
}

/// Doubles its timeout without a limit, until a peer answers.
#[derive(Debug)]
struct Retrier {
    timeout: Duration,
    is_answered: bool,
}

impl Node for Retrier {
    type Message = Announcement;
    type Timer = Tick;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Tick, self.timeout);
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&Announcement(0));
        self.timeout *= 2;
        ctx.set_timer(Tick, self.timeout);
    }

    fn on_message(&mut self, from: NodeId, message: Announcement, ctx: &mut Context<'_, Self>) {
        if message.0 == 0 {
            ctx.send(from, Announcement(1));
        } else {
            self.is_answered = true;
            ctx.cancel_timer(Tick);
        }
    }
}

#[test]
fn a_node_that_has_backed_off_during_the_steps_gets_the_time_to_recover() {
    let retrier = |_: &NodeConfig| Retrier { timeout: PERIOD, is_answered: false };
    let system = cluster(Nodes::new("node", 1, retrier), NO_CRASHES)
        .eventually("answered", |nodes| nodes.iter().all(|node| node.is_answered));

    // The next retry is 205 s away, and the default of `recovery` is 120 s.
    let steps = r#""steps": [{ "timer": "Tick", "on": "n1", "times": 11 }, { "lose": "all" }]"#;
    let run = traced(&system, &parse(&system, steps).unwrap());
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    assert!(Duration::from_nanos(run.virtual_ns).as_secs() > 400);
}

#[test]
fn a_stepped_run_does_not_depend_on_the_duration() {
    let system = system(WITH_CRASHES);
    let swarm = parse(&system, r#""nemesis": "swarm", "fixed": ["duration"]"#).unwrap();

    for run in stepped_runs(WITH_CRASHES, Links::Unordered, 24).take(3) {
        for duration in [Duration::from_secs(2), Duration::from_secs(600)] {
            let other = traced(&system, &Scenario { seed: run.seed, duration, ..swarm.clone() });
            assert_eq!(other.digest, run.digest, "seed {} for {duration:?}", run.seed);
        }
    }
}

#[test]
fn each_setting_that_rules_out_stepped_runs_is_named() {
    let system = system(WITH_CRASHES);
    let mut sentences = String::new();
    for (keys, has_steps) in [
        (r#""nemesis": "swarm""#, true),
        (r#""nemesis": "swarm", "fixed": ["duration"]"#, true),
        (r#""nemesis": "swarm", "fixed": ["network.loss"]"#, false),
        (r#""nemesis": "swarm", "fixed": ["workload.timeout"]"#, false),
        (r#""nemesis": "swarm", "faults": [{ "at": "1s", "pause": "n1" }]"#, false),
        (r#""nemesis": { "swarm": ["partition"] }"#, false),
    ] {
        let scenario = parse(&system, keys).unwrap();
        let is_stepped = |seed| {
            let run =
                run_on(&system, &Scenario { seed, ..scenario.clone() }, &RunOptions::default());
            run.unwrap().overview.played.steps.is_some()
        };
        assert_eq!((1..=12).any(is_stepped), has_steps, "{keys}");

        let off = elara_run::searches_off(&scenario)
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("\n");
        assert_eq!(off.contains("stepped runs"), !has_steps, "{keys}: {off}");
        if !off.is_empty() {
            sentences += &(off + "\n");
        }
    }
    expect_test::expect_file!["snapshots/searches_off.txt"].assert_eq(&sentences);
}

#[test]
fn random_faults_keep_a_majority_up_and_a_listed_outage_of_a_majority_is_unknown() {
    let system = cluster(announcers().may_stop(AtMost::Minority), &[])
        .survives([Fault::Crash, Fault::PowerFailure, Fault::Shutdown])
        .always("has-a-timer", |nodes| nodes.iter().all(|node| node.due.is_some()));
    let swarm = parse(&system, r#""nemesis": "swarm""#).unwrap();

    let mut stops = 0;
    for seed in 1..=40 {
        let mut up = 0;
        for event in traced(&system, &Scenario { seed, ..swarm.clone() }).recording.trace {
            up += i32::from(matches!(event.fact, Fact::Started { .. }));
            if matches!(event.fact, Fact::Stopped(_)) {
                up -= 1;
                stops += 1;
                assert!(up >= 2, "seed {seed}");
            }
        }
    }
    assert!(stops > 40);

    let verdict = |nodes: &str| {
        let faults = format!(r#""faults": [{{ "at": "1s", "crash": {nodes} }}]"#);
        traced(&system, &parse(&system, &faults).unwrap()).verdict
    };
    assert_eq!(verdict(r#"["n1"]"#), RunVerdict::Ok);
    assert_eq!(verdict(r#"["n1", "n2"]"#), RunVerdict::Unknown);
}

#[test]
fn the_roles_of_a_closure_are_checked_like_claims() {
    let nodes = announcers()
        .role(|node| (node.count, if node.count == 2 { Role::Leader } else { Role::Follower }));
    let system = cluster(nodes, NO_CRASHES);
    let run = traced(&system, &parse(&system, r#""seed": 1"#).unwrap());
    assert_eq!(run.violations[0].checker, "election-safety");
}

#[test]
fn the_page_of_a_list_draws_its_deliveries_and_no_other_message() {
    let system =
        system(NO_CRASHES).always("silent", |nodes| nodes.iter().all(|node| node.count < 2));
    let steps = r#""steps": [
        { "timer": "Tick", "on": "n1", "times": "until-send" },
        { "deliver": "announcement", "from": "n1", "to": "n2" },
        { "timer": "Tick", "on": "n1" }
    ]"#;
    let scenario = parse(&system, steps).unwrap();
    let run = traced(&system, &scenario);

    let scene = Scene::of(&run, Explanation::of_first(&scenario, &run).as_ref());
    let table = serde_json::to_value(scene.steps).unwrap();
    let arrows = table["rows"].as_array().unwrap().iter().map(|row| row["arrows"].clone());
    let arrow = json!({
        "from": 0, "to": 1, "name": "announcement", "is-lost": false, "sent-row": 0.0
    });
    assert_eq!(arrows.collect::<Vec<_>>(), [json!([]), json!([arrow]), json!([])]);
}

#[test]
fn messages_in_flight_arrive_after_the_last_step_unless_a_step_loses_them() {
    let arrivals = |loss: &str| {
        let system = system(NO_CRASHES);
        let steps =
            format!(r#""steps": [{{ "timer": "Tick", "on": "n1", "times": "until-send" }}{loss}]"#);
        let run = traced(&system, &parse(&system, &steps).unwrap());

        let is_first = |event: &&Event| match event.fact {
            Fact::Delivered { from, number, .. } => from.0 == 0 && number == 0,
            _ => false,
        };
        let receivers = run.recording.trace.iter().filter(is_first).filter_map(|event| event.node);
        receivers.map(|node| node.0).collect::<BTreeSet<_>>()
    };

    assert_eq!(arrivals(""), [1, 2].into());
    assert_eq!(arrivals(r#", { "lose": "announcement", "from": "n1", "to": "n2" }"#), [2].into());
    assert_eq!(arrivals(r#", { "lose": "all" }"#), [].into());
}

#[test]
fn steps_that_make_no_sense_are_rejected() {
    for (keys, expected) in [
        (r#""steps": [{ "drop": "n1" }]"#, "one of the keys `deliver`"),
        (r#""steps": [], "nemesis": "swarm""#, "there is also `nemesis`"),
        (r#""steps": [], "availability": 1"#, "there is also `availability`"),
        (r#""steps": [{ "reconnect": "n1", "to": "n2" }]"#, "needs connections"),
        (r#""steps": [{ "lose": "announcement" }]"#, "add `from` and `to`"),
        (r#""steps": [{ "lose": "all" }], "network": { "ordered": true }"#, "use `reconnect`"),
        (r#""steps": [{ "request": "n1", "client": 0 }]"#, "there is no client 0"),
        (
            r#""steps": [{ "deliver": "x", "from": "n1", "to": "n2", "sent-in": 1 }]"#,
            "step 1 cannot deliver a message of step 1",
        ),
    ] {
        let error = parse(&system(NO_CRASHES), keys).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
