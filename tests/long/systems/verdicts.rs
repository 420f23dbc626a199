//! A green test of a user's cluster has checked, and a failure shows what the checker saw.

use std::collections::{BTreeMap, BTreeSet};

use elara::explore::{Seeds, SweepOptions, sweep};
use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara::testing::{expect_fixed, expect_ok_on};
use elara_explanation::{Explanation, ExplanationStep};
use elara_report::scene::Scene;
use support::{failure_of, saved_file};

const FIRST: NodeId = NodeId(0);
const TICK: Duration = Duration::from_millis(100);

#[track_caller]
fn assert_says(message: &str, part: &str) {
    assert!(message.contains(part), "no {part:?} in\n{message}");
}

fn run_of(system: &dyn System, keys: &str) -> RunReport {
    let json = format!(r#"{{ "elara": 1, "name": "by-hand", "duration": "1s", {keys} }}"#);
    let scenario = elara::scenario::parse(system, &json).unwrap();
    run_on(system, &scenario, &RunOptions::default()).unwrap()
}

/// The summary of a test with these seeds.
fn summary(system: &dyn System, scenario: &Scenario, seeds: u64) -> String {
    let options = SweepOptions { seeds: Seeds { from: 1, to: seeds }, ..SweepOptions::default() };
    let report = sweep(system, scenario, &options).unwrap();
    let lines = report.exposure.summary(&report.not_tested);
    lines.iter().map(|(label, text)| format!("{label}: {text}\n")).collect::<Vec<_>>().concat()
}

/// The first node commits an entry when it and a backup have synced it.
#[derive(Debug, Default)]
struct Replica {
    commits_at_once: bool,
    /// Whether a backup syncs again after it has answered.
    syncs_twice: bool,
    id: Option<NodeId>,
    stored: u64,
    committed: u64,
    journal: Option<Journal>,
}

#[derive(Clone, Debug, Hash)]
enum Replication {
    Store(u64),
    Stored(u64),
}

impl Replica {
    fn store(&mut self, index: u64, ctx: &mut Context<'_, Self>) {
        let journal = self.journal.as_mut().unwrap();
        journal.append(&mut ctx.disk(), &[]).unwrap();
        journal.sync(&mut ctx.disk()).unwrap();
        self.stored = self.stored.max(index);
    }
}

impl Node for Replica {
    type Message = Replication;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.id = Some(ctx.id());
        self.journal = Some(Journal::open(&mut ctx.disk(), "log").unwrap().0);
        if ctx.id() == FIRST {
            ctx.set_timer((), TICK);
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.store(self.stored + 1, ctx);
        if self.commits_at_once {
            self.committed = self.stored;
        }
        ctx.broadcast(&Replication::Store(self.stored));
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, from: NodeId, message: Replication, ctx: &mut Context<'_, Self>) {
        match message {
            Replication::Store(index) => {
                self.store(index, ctx);
                ctx.send(from, Replication::Stored(index));
                if self.syncs_twice {
                    self.store(index, ctx);
                }
            }
            Replication::Stored(index) => self.committed = self.committed.max(index),
        }
    }
}

fn replicas(commits_at_once: bool) -> Cluster<Replica> {
    Cluster::of(3, move |_| Replica { commits_at_once, ..Replica::default() }).always(
        "on-two",
        |nodes| {
            let committed = nodes.iter().map(|node| node.committed).max().unwrap_or(0);
            committed == 0 || nodes.iter().filter(|node| node.stored >= committed).count() >= 2
        },
    )
}

#[test]
fn a_node_that_waits_for_its_disk_counts_as_a_copy() {
    replicas(false).expect_ok(1..=40);
    assert_says(&failure_of(|| replicas(true).expect_ok(1..=40)), "`on-two` is false");
}

#[test]
fn it_also_counts_for_an_invariant_that_remembers_the_changed_nodes() {
    let run_with_copies = |needed: usize| {
        let mut stored = BTreeMap::new();
        let cluster = Cluster::of(2, |_| Replica { syncs_twice: true, ..Replica::default() });
        let cluster = cluster.always("copied", move |nodes| {
            stored.extend(nodes.changed().map(|node| (node.id, node.stored)));
            let committed = nodes.iter().map(|node| node.committed).max().unwrap_or(0);
            let copies = stored.values().filter(|index| **index >= committed).count();
            if committed == 0 || copies >= needed { Ok(()) } else { Err(format!("on {copies}")) }
        });
        run_of(&cluster, r#""network": { "delay": "1ms" }, "disk": { "sync": "10ms" }"#)
    };

    assert_eq!(run_with_copies(2).verdict, RunVerdict::Ok);
    assert_says(&run_with_copies(3).violations[0].message, ": on 2");
}

#[test]
fn a_violation_names_the_nodes_that_the_invariant_did_not_see() {
    let run = run_of(&replicas(false), r#""faults": [{ "at": "550ms", "crash": ["n2", "n3"] }]"#);
    assert_says(&run.violations[0].message, "; it did not see n2 (down) and n3 (down)");
}

#[test]
fn an_invariant_of_a_type_that_no_node_has_is_an_error() {
    let cluster = replicas(false).always("none", |nodes| nodes.of::<Voter>().iter().all(|_| false));
    let message = failure_of(|| cluster.expect_ok(1..=1));
    assert_says(
        &message,
        "Voter`, but no node has that type; select `long::systems::verdicts::Replica`",
    );
}

/// The first node decides the first proposal that it hears of.
#[derive(Debug, Default)]
struct Voter {
    repeats_decision: bool,
    has_proposed: bool,
    has_decided: bool,
}

#[derive(Clone, Debug, Hash)]
enum Vote {
    Proposal,
    Decision,
}

#[derive(Debug)]
struct Propose;

impl Node for Voter {
    type Message = Vote;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.has_proposed && !self.has_decided {
            ctx.send(FIRST, Vote::Proposal);
        }
        if self.has_decided && self.repeats_decision {
            ctx.broadcast(&Vote::Decision);
        }
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, message: Vote, ctx: &mut Context<'_, Self>) {
        if matches!(message, Vote::Proposal) && !self.has_decided {
            ctx.broadcast(&Vote::Decision);
        }
        self.has_decided = true;
    }
}

fn voters(repeats_decision: bool) -> Cluster<Voter> {
    let nodes = Nodes::new("voter", 3, move |_| Voter { repeats_decision, ..Voter::default() });
    Cluster::new(
        "voters",
        nodes.action(|_, _| Propose, |node, Propose, _| node.has_proposed = true),
    )
}

#[test]
fn an_eventually_that_needs_an_action_is_told_to_say_so() {
    let cluster =
        voters(true).eventually("all-decide", |nodes| nodes.iter().all(|node| node.has_decided));
    assert_says(&failure_of(|| cluster.expect_ok(1..=1)), "Actions are not promised");

    let cluster = cluster.grows("none", |_| None);
    assert_says(&failure_of(|| cluster.expect_ok(1..=20)), "Actions are not promised");

    // Here the actions of the load are the cause.
    let cluster = voters(true)
        .eventually("none-decides", |nodes| nodes.iter().all(|node| !node.has_decided))
        .grows("none", |_| None);
    let message = failure_of(|| cluster.expect_ok(1..=20));
    assert_says(&message, "`none-decides` has been false");
    assert!(!message.contains("no action"), "{message}");
}

#[test]
fn the_record_of_a_conditional_eventually_keeps_its_action_and_passes_after_the_fix() {
    let cluster = |is_fixed| {
        voters(is_fixed).eventually("all-decide", |nodes| {
            !nodes.iter().any(|node| node.has_proposed) || nodes.iter().all(|node| node.has_decided)
        })
    };
    let message = failure_of(|| cluster(false).expect_ok(1..=64));
    assert_says(&message, "takes the action Propose");
    assert!(!message.contains("not promised"), "{message}");

    assert_says(&failure_of(|| expect_fixed(&cluster(false), saved_file(&message))), "Not fixed");
    expect_fixed(&cluster(true), saved_file(&message));
    cluster(true).expect_ok(1..=64);

    let record = std::fs::read_to_string(saved_file(&message)).unwrap();
    let stale = saved_file(&message).replace(".json", "-stale.json");
    std::fs::write(&stale, record.replace(r#""Propose""#, r#""Propose(1)""#)).unwrap();
    assert_says(&failure_of(|| expect_fixed(&cluster(true), &stale)), "the action `Propose(1)`");
}

/// Serves a register after a start of 2 s, which it counts in ticks of 1 ms. The write with the
/// later wall-clock time wins.
#[derive(Debug, Default)]
struct SlowStarter {
    ticks: u64,
    values: BTreeMap<Value, (i64, Value)>,
}

impl Node for SlowStarter {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), Duration::from_millis(1));
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        self.ticks += 1;
        if self.ticks < 2_000 {
            self.on_start(ctx);
        }
    }

    fn on_request(
        &mut self,
        Request { token, operation, .. }: Request,
        ctx: &mut Context<'_, Self>,
    ) {
        if ctx.id() != FIRST {
            return ctx.reply(token, Reply::NotLeader(Some(FIRST)));
        }
        if self.ticks < 2_000 {
            return ctx.reply(token, Reply::Refused("starting"));
        }

        let time = ctx.wall_clock().earliest.as_nanos();
        let is_read = operation.is_read();
        let stored = self.values.entry(operation.key).or_insert((i64::MIN, Value::Nil));
        if !is_read && time >= stored.0 {
            *stored = (time, operation.value);
        }
        ctx.reply(token, Reply::ok(stored.1.clone()));
    }
}

fn slow_starters() -> Cluster<SlowStarter> {
    Cluster::of(2, |_| SlowStarter::default()).clients(&workload::REGISTER)
}

#[test]
fn the_default_scenario_is_long_enough_for_nodes_that_count_ticks() {
    let message = failure_of(|| slow_starters().survives([Fault::ClockSkew]).expect_ok(1..=64));
    assert_says(&message, "the clock of n1 jumps back");
}

#[test]
fn a_test_fails_if_all_its_timed_runs_are_unknown() {
    let cluster = slow_starters().set("duration=1s").set("calm=100ms");
    let message = failure_of(|| cluster.expect_ok(1..=48));
    assert_says(&message, " runs with timed faults are unknown.");

    // A few may be unknown by chance. Their faults were not survived.
    let few = summary(&cluster, &cluster.scenario(), 12);
    assert_says(&few, " unknown run");
    assert_says(&few, "Not tested: runs with timed faults");
    assert!(!few.contains("partition"), "{few}");
}

/// A replicated set with frequent pings, and slow work beside them.
#[derive(Debug, Default)]
struct Keeper {
    repair: Duration,
    clean_up: Duration,
    items: BTreeSet<u64>,
    has_forgotten: bool,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
enum Chore {
    Ping,
    Repair,
    CleanUp,
}

impl Node for Keeper {
    type Message = BTreeSet<u64>;
    type Timer = Chore;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Chore::Ping, TICK);
        ctx.set_timer(Chore::Repair, self.repair);
        ctx.set_timer(Chore::CleanUp, self.clean_up);
    }

    fn on_timer(&mut self, chore: Chore, ctx: &mut Context<'_, Self>) {
        match chore {
            Chore::Ping => ctx.set_timer(chore, TICK),
            Chore::Repair => {
                ctx.broadcast(&self.items);
                ctx.set_timer(chore, self.repair);
            }
            Chore::CleanUp => self.has_forgotten = !std::mem::take(&mut self.items).is_empty(),
        }
    }

    fn on_message(&mut self, _: NodeId, items: BTreeSet<u64>, _: &mut Context<'_, Self>) {
        self.items.extend(items);
    }
}

fn keepers(repair: Duration, clean_up: Duration) -> Cluster<Keeper> {
    let nodes = Nodes::new("keeper", 3, move |_| Keeper { repair, clean_up, ..Keeper::default() });
    let nodes = nodes.action(
        |random, _| random.below(8),
        |node, item, ctx| {
            node.items.insert(item);
            ctx.broadcast(&[item].into());
        },
    );
    Cluster::new("keepers", nodes)
        .always("remembers", |nodes| nodes.iter().all(|node| !node.has_forgotten))
        .eventually("equal", |nodes| nodes.pairs().all(|(a, b)| a.items == b.items))
}

const MINUTES: Duration = Duration::from_secs(600);
const HOURS: Duration = Duration::from_secs(36_000);

#[test]
fn a_timer_of_minutes_fires_and_one_of_hours_is_not_tested() {
    let message = failure_of(|| keepers(10 * TICK, MINUTES).expect_ok(1..=32));
    assert_says(&message, "`remembers` is false");

    let cluster = keepers(10 * TICK, HOURS);
    assert_says(&summary(&cluster, &cluster.scenario(), 8), "Not tested: the timer `CleanUp`");
}

#[test]
fn a_repair_after_minutes_passes_and_one_after_hours_is_named() {
    let cluster = keepers(MINUTES, Duration::MAX);
    let tested = summary(&cluster, &cluster.scenario(), 16);
    assert!(!tested.contains("the timer"), "{tested}");
    cluster.expect_ok(1..=16);

    let message = failure_of(|| keepers(HOURS, Duration::MAX).expect_ok(1..=64));
    assert_says(&message, "'s timer Repair is due only at 36000 s");
}

#[test]
fn the_page_of_a_liveness_failure_ends_at_the_final_state_and_shows_what_lasts() {
    let cluster =
        voters(false).eventually("all-decide", |nodes| nodes.iter().all(|node| node.has_decided));
    let json = r#"{ "elara": 1, "name": "cut", "duration": "3s", "recovery": "5s", "faults": [
        { "at": "1s", "partition": { "isolate": "n3" }, "for": "1s" },
        { "at": "1100ms", "action": "Propose", "on": "n2" }
    ] }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();
    let options = RunOptions { keep_trace: true, ..RunOptions::default().explained() };
    let run = run_on(&cluster, &scenario, &options).unwrap();
    let explanation = Explanation::of_first(&scenario, &run);

    let table = serde_json::to_value(Scene::of(&run, explanation.as_ref()).steps).unwrap();
    let (last, steps) = table["rows"].as_array().unwrap().split_last().unwrap();
    assert!(last["number"].is_null() && last["conditions"] == serde_json::json!([]), "{last}");
    assert!(steps.iter().all(|row| row["label"].is_null()), "no step is blamed");
    for row in steps {
        let is_during_cut =
            (1_000_000_000..2_000_000_000).contains(&row["at-ns"].as_u64().unwrap());
        let conditions = row["conditions"].to_string();
        assert_eq!(conditions.contains("cannot reach n1 and n2"), is_during_cut, "{row}");
    }
}

/// The first node repeats an announcement for ever.
#[derive(Debug)]
struct Gossip {
    knows: bool,
    relays: bool,
    message: News,
}

#[derive(Clone, Copy, Debug, Hash)]
enum News {
    Announcement,
    Renamed,
}

impl Node for Gossip {
    type Message = News;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.on_timer((), ctx);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.knows && (self.relays || ctx.id() == FIRST) {
            ctx.broadcast(&self.message);
        }
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, _: News, _: &mut Context<'_, Self>) {
        self.knows = true;
    }
}

fn gossips(relays: bool, message: News) -> Cluster<Gossip> {
    let nodes = Nodes::new("gossip", 3, move |config| Gossip {
        knows: config.id() == FIRST,
        relays,
        message,
    });
    Cluster::new("gossips", nodes.may_lose(1))
        .eventually("all-or-none", |nodes| nodes.pairs().all(|(a, b)| a.knows == b.knows))
}

#[test]
fn a_node_is_lost_in_the_middle_of_a_broadcast() {
    let message = failure_of(|| gossips(false, News::Announcement).expect_ok(1..=512));
    assert_says(&message, "while n1 stays down");

    expect_fixed(&gossips(true, News::Announcement), saved_file(&message));
    gossips(true, News::Announcement).expect_ok(1..=128);
}

#[test]
fn a_record_with_a_renamed_message_is_an_error() {
    let cluster = gossips(false, News::Announcement);
    let json = r#"{ "elara": 1, "name": "renaming", "duration": "1s", "recovery-heals": "majority",
        "steps": [{ "deliver": "announcement", "from": "n1", "to": "n2" }, { "lose": "all" }] }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();
    let message = failure_of(|| expect_ok_on(&cluster, &scenario, 1..=30));

    let error = failure_of(|| expect_fixed(&gossips(false, News::Renamed), saved_file(&message)));
    assert_says(
        &error,
        "the record names the message `announcement`, which the nodes no longer have",
    );
}

#[test]
fn the_summary_names_what_is_declared_but_has_not_happened() {
    let cluster = gossips(true, News::Announcement);
    assert_says(&summary(&cluster, &cluster.scenario(), 1), "Fault::LastingCut");

    let cluster = cluster.survives([Fault::LastingCut]).switch("cache");
    let changes =
        [r#"nemesis={"swarm":["partition"]}"#, "system.options.cache=on", "checks=safety"];
    let scenario =
        changes.iter().fold(cluster.scenario(), |scenario, change| scenario.set(change).unwrap());
    let cluster = cluster.always("true", |_| true);
    let scenario = elara::scenario::parse(&cluster, &scenario.to_json()).unwrap();

    let tested = summary(&cluster, &scenario, 8);
    for part in [
        "nodes that are lost for good",
        "lasting cuts",
        "the setting `cache`: read by no node",
        "the invariant `all-or-none`",
    ] {
        assert_says(&tested, part);
    }

    let reader = Cluster::of(2, |config| Count(config.is_on("cache").into()));
    let reader = reader.switch("cache").always("true", |_| true);
    let scenario = changes[..2].iter().fold(reader.scenario(), |old, new| old.set(new).unwrap());
    assert_says(&summary(&reader, &scenario, 8), "`cache` off");
}

/// Relies on silence between `Down` and the next `Up`.
#[derive(Debug, Default)]
struct Connected(bool);

impl Node for Connected {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&());
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, (): (), ctx: &mut Context<'_, Self>) {
        assert!(self.0, "a message has arrived on a closed connection");
        ctx.cover("received");
    }

    fn on_link(&mut self, _: NodeId, state: LinkState, _: &mut Context<'_, Self>) {
        self.0 = state == LinkState::Up;
    }
}

#[test]
fn a_closed_connection_delivers_nothing() {
    let cluster = Cluster::of(2, |_| Connected::default()).ordered_links().always("true", |_| true);
    cluster.survives([Fault::Crash]).expect_ok(1..=128);
}

/// Answers each message with two.
#[derive(Debug)]
struct Amplifier;

impl Node for Amplifier {
    type Message = Vec<u8>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&vec![1; 16_000]);
    }

    fn on_message(&mut self, _: NodeId, message: Vec<u8>, ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&message);
    }
}

#[test]
fn a_storm_of_large_messages_is_stopped_at_the_limit_of_memory() {
    let run = run_of(&Cluster::of(3, |_| Amplifier).always("true", |_| true), r#""faults": []"#);
    assert_eq!(run.verdict, RunVerdict::Unknown);
    assert_says(&run.unknown_because[0], "pile up");
    assert!((run.messages.sent - run.messages.delivered) * 16_000 < 100 << 20, "{run}");
}

/// Sends a large block with each tick.
#[derive(Debug)]
struct Streamer;

impl Node for Streamer {
    type Message = Vec<u8>;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), TICK);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&vec![1; 16_000]);
        ctx.set_timer((), TICK);
    }

    fn on_message(&mut self, _: NodeId, _: Vec<u8>, _: &mut Context<'_, Self>) {}
}

#[test]
fn large_messages_that_a_scheduler_keeps_are_no_storm() {
    let cluster = Cluster::of(3, |_| Streamer).always("true", |_| true);
    cluster.set("limits.memory=8MiB").set(r#"fixed=["limits"]"#).expect_ok(1..=8);
}

#[test]
fn faults_that_need_a_node_which_is_spared_are_not_tested() {
    let watchers = Nodes::new("watcher", 2, |_| Connected(true)).spared();
    let cluster = Cluster::of(1, |_| Connected(true)).nodes(watchers).always("true", |_| true);
    let tested = summary(&cluster, &cluster.scenario(), 2);
    assert_says(&tested, "partitions and bad links: the cluster has too few nodes");
}

#[test]
fn a_promise_that_needs_a_workload_names_one() {
    let cluster = Cluster::of(1, |_| Count::default()).clients(&["bump"]).promises(&["unique-ids"]);
    assert_says(&failure_of(|| cluster.expect_ok(1..=1)), "a workload such as `unique-ids`");
}

#[test]
fn a_twin_is_not_among_the_nodes_that_were_judged() {
    let nodes = Nodes::new("node", 7, |_| Count::default()).twins(1).may_lose(2);
    let cluster = Cluster::new("twins", nodes).eventually("all", |nodes| nodes.iter().count() == 6);
    let scenario = cluster.scenario();

    let runs = (1..=24).map(|seed| {
        run_on(&cluster, &Scenario { seed, ..scenario.clone() }, &RunOptions::default()).unwrap()
    });
    let messages: Vec<String> =
        runs.flat_map(|run| run.violations).map(|found| found.message).collect();
    assert!(!messages.is_empty());
    for message in messages {
        let (judged, _) = message.split_once(" while ").unwrap();
        assert!(!judged.contains("n1"), "{message}");
    }
}

#[test]
fn a_watchdog_is_not_taken_for_a_repair_and_a_timer_may_last_a_month() {
    let month = Duration::from_secs(30 * 24 * 3_600);
    let nodes = Nodes::new("node", 2, move |_| Registry { patience: month, has_evicted: false });
    let watchdogs = Cluster::new("watchdogs", nodes).eventually("false", |_| false);
    let run = run_of(&watchdogs, r#""recovery": "5s""#);
    assert!(!run.violations[0].message.contains("raise `recovery`"), "{run}");

    Cluster::of(1, move |_| Sleeper(month)).always("true", |_| true).expect_ok(1..=4);
}

/// Asks the other nodes once in each period, and never again if an answer is lost.
#[derive(Debug)]
struct Poller {
    period: Duration,
    answers: u64,
}

#[derive(Clone, Debug, Hash)]
enum Poll {
    Ask,
    Answer,
}

impl Node for Poller {
    type Message = Poll;
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), self.period);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        ctx.broadcast(&Poll::Ask);
    }

    fn on_message(&mut self, from: NodeId, message: Poll, ctx: &mut Context<'_, Self>) {
        match message {
            Poll::Ask => ctx.send(from, Poll::Answer),
            Poll::Answer => {
                self.answers += 1;
                ctx.set_timer((), self.period);
            }
        }
    }
}

#[test]
fn faults_meet_nodes_that_act_once_an_hour_or_the_summary_says_that_they_have_not() {
    let pollers = |hours: u64| {
        let period = Duration::from_secs(hours * 3_600);
        Cluster::of(2, move |_| Poller { period, answers: 0 }).grows("answers", |node| node.answers)
    };
    assert_says(&failure_of(|| pollers(1).expect_ok(1..=64)), "`answers` has not grown");

    let monthly = pollers(30 * 24);
    let tested = summary(&monthly, &monthly.scenario(), 16);
    assert_says(&tested, "no timer until the faults had ended");
}

/// Sets one timer.
#[derive(Debug)]
struct Sleeper(Duration);

impl Node for Sleeper {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer((), self.0);
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
        if self.0 == TICK {
            ctx.send(NodeId(9), ());
        }
    }
}

#[test]
fn a_message_to_nobody_does_not_hide_an_earlier_violation() {
    let run =
        run_of(&Cluster::of(1, |_| Sleeper(TICK)).always("false", |_| false), r#""faults": []"#);
    let checkers: Vec<&str> = run.violations.iter().map(|found| &*found.checker).collect();
    assert_eq!(checkers, ["false"]);
}

/// Evicts a peer for good after a silence.
#[derive(Debug)]
struct Registry {
    patience: Duration,
    has_evicted: bool,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
enum Watch {
    Beat,
    Evict,
}

impl Node for Registry {
    type Message = ();
    type Timer = Watch;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Watch::Beat, TICK);
    }

    fn on_timer(&mut self, timer: Watch, ctx: &mut Context<'_, Self>) {
        self.has_evicted |= timer == Watch::Evict;
        if timer == Watch::Beat {
            ctx.broadcast(&());
            ctx.set_timer(timer, TICK);
        }
    }

    fn on_message(&mut self, _: NodeId, (): (), ctx: &mut Context<'_, Self>) {
        ctx.set_timer(Watch::Evict, self.patience);
    }
}

#[test]
fn a_timer_that_only_changes_the_state_is_shown_and_raising_it_is_no_fix() {
    let cluster = |patience| {
        Cluster::of(2, move |_| Registry { patience, has_evicted: false })
            .eventually("member", |nodes| nodes.iter().all(|node| !node.has_evicted))
    };
    let json = r#"{ "elara": 1, "name": "evict", "duration": "1s", "recovery": "5s", "steps": [
        { "timer": "Beat", "on": "n1" }, { "deliver": "message", "from": "n1", "to": "n2" },
        { "wait": "121s" }
    ] }"#;
    let broken = cluster(1_200 * TICK);
    let scenario = elara::scenario::parse(&broken, json).unwrap();
    let message = failure_of(|| expect_ok_on(&broken, &scenario, 1..=1));
    assert_says(&message, "has_evicted: false -> true");

    let raised = failure_of(|| expect_fixed(&cluster(3_000 * TICK), saved_file(&message)));
    assert_says(&raised, "Not fixed");
}

/// The first node holds a lease until its timer fires. The second takes it over later.
#[derive(Debug)]
struct Holder {
    holds: bool,
    takes_over: bool,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
enum Lease {
    Expire,
    TakeOver,
}

impl Node for Holder {
    type Message = ();
    type Timer = Lease;

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        if self.holds {
            ctx.set_timer(Lease::Expire, 5 * TICK);
        } else if self.takes_over {
            ctx.set_timer(Lease::TakeOver, 10 * TICK);
        }
    }

    fn on_timer(&mut self, timer: Lease, _: &mut Context<'_, Self>) {
        self.holds = timer == Lease::TakeOver;
    }
}

#[test]
fn a_failure_states_its_settings_and_its_overdue_timer() {
    let holder = |config: &NodeConfig| Holder {
        holds: config.id() == FIRST,
        takes_over: !config.is_on("strict") && config.limit("batch") <= 16,
    };
    let cluster = Cluster::of(2, holder).switch("strict").switch("audit").limit("batch", 64);
    let cluster =
        cluster.always("one", |nodes| nodes.iter().filter(|node| node.holds).count() <= 1);

    let message = failure_of(|| cluster.expect_ok(1..=128));
    assert_says(&message, " (not 64)");
    assert_says(&message, "`strict` off (not on)");
    assert!(!message.contains("audit"), "{message}");
    assert_says(&message, "n1's timer Expire has been due since 500 ms");
    assert!(!message.contains("made harsher: workload"), "{message}");
}

/// Counts an action three times: at once, in a message to itself, and in deferred work.
#[derive(Debug, Default)]
struct Tally {
    taken: u64,
    noted: u64,
    applied: u64,
}

impl Node for Tally {
    type Message = ();
    type Timer = ();

    fn on_message(&mut self, _: NodeId, (): (), ctx: &mut Context<'_, Self>) {
        self.noted += 1;
        ctx.defer(());
    }

    fn on_timer(&mut self, (): (), _: &mut Context<'_, Self>) {
        self.applied = self.noted;
    }
}

#[test]
fn a_timed_failure_shows_actions_messages_to_oneself_and_late_work() {
    let take = |node: &mut Tally, (): (), ctx: &mut Context<'_, Tally>| {
        node.taken += 1;
        ctx.send(ctx.id(), ());
    };
    let nodes = Nodes::new("node", 1, |_| Tally::default()).action(|_, _| (), take);
    let cluster = Cluster::new("tally", nodes)
        .always("keeps-up", |nodes| nodes.iter().all(|node| node.taken <= node.applied + 1));
    let json = r#"{ "elara": 1, "name": "late", "duration": "1s", "network": { "delay": "100ms" },
        "faults": [{ "at": "1ms", "action": "any" }, { "at": "2ms", "action": "any" }] }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();
    let run = run_on(&cluster, &scenario, &RunOptions::default().explained()).unwrap();

    let steps = Explanation::of_first(&scenario, &run).unwrap().steps;
    let text = steps.iter().map(ExplanationStep::sentence).collect::<Vec<_>>().join("\n");
    assert_says(&text, "taken: 0 -> 1");
    assert_says(&text, "noted: 0 -> 1");
    assert_says(&text, "n1's deferred work is delayed by ");
}

/// The first node announces each new count once.
#[derive(Debug, Default)]
struct Count(u64);

impl Node for Count {
    type Message = u64;
    type Timer = ();

    fn on_message(&mut self, _: NodeId, count: u64, _: &mut Context<'_, Self>) {
        self.0 = self.0.max(count);
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if ctx.id() != FIRST {
            return ctx.reply(request.token, Reply::NotLeader(Some(FIRST)));
        }
        self.0 += 1;
        ctx.broadcast(&self.0);
        ctx.reply(request.token, Reply::ok(0));
    }
}

#[test]
fn listed_losses_and_waits_are_told_as_they_happen() {
    let cluster = Cluster::of(3, |_| Count::default())
        .clients(&["bump"])
        .eventually("equal", |nodes| nodes.pairs().all(|(a, b)| a.0 == b.0));
    let json = r#"{ "elara": 1, "name": "waits", "duration": "1s", "steps": [
        { "request": "n1", "client": 0 }, { "lose": "all", "from": "n1", "to": "n2" },
        { "wait": "100ms" }, { "wait": "200ms" }
    ] }"#;
    let scenario = elara::scenario::parse(&cluster, json).unwrap();
    let run = run_on(&cluster, &scenario, &RunOptions::default().explained()).unwrap();

    let text = Explanation::of_first(&scenario, &run).unwrap().lines().join("\n");
    assert_says(&text, "only after further updates");
    assert_says(&text, "1 from n1 to n2 is lost");
    assert_says(&text, "100 ms: 200 ms pass.");

    let switched = cluster.switch("cache").scenario().set("system.options.cache=false");
    assert_says(&switched.unwrap_err().to_string(), "expected `on` or `off`");
}
