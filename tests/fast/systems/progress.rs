//! In the recovery phase, clients repeat an operation until it is answered. So the checker
//! `progress` fails a service that never answers a request, but tolerates lost messages and changes
//! of leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_base::history::{Operation, Value, functions};
use elara_base::node::context::Context;
use elara_base::node::{Node, Reply, Request};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::LocalTime;
use elara_checkers::{CheckerOptions, Verdict};
use elara_run::report::RunVerdict;
use elara_scenario::checkers::entry;
use elara_simulation::world::fault::{ConcreteFault, Target};
use support::builder::SimulationBuilder;

/// Members change all the time, and leaders are cut off. The changes that are still to be made when
/// the recovery phase begins go on for seconds, and depose one leader after the other.
const MANY_LEADERS: &str = r#"{ "elara": 1, "name": "many-leaders", "system": { "kind": "raft-kv" },
    "cluster": { "nodes": 5 }, "network": { "delay": { "uniform": ["1ms", "3ms"] } },
    "disk": { "sync": { "uniform": ["0s", "2ms"] } },
    "workload": { "clients": [{ "count": 4 }], "think": { "exponential": "300ms" }, "keys": 2 },
    "nemesis": [
      { "reconfigure": "most", "every": { "exponential": "2s" } },
      { "partition": "random-sides", "every": { "exponential": "4s" },
        "for": { "uniform": ["0.5s", "5s"] } },
      { "partition": { "isolate": "leader" }, "every": { "exponential": "4s" },
        "for": { "uniform": ["0.5s", "5s"] } }],
    "duration": "30s" }"#;

#[test]
fn a_change_of_leaders_only_delays_the_answer() {
    let scenario =
        support::parse("many-leaders", MANY_LEADERS.as_bytes(), &[]).expect("it is sound");
    for seed in [128, 212, 303] {
        let report = support::run(&scenario, seed, &[]);
        assert_eq!(report.verdict, RunVerdict::Ok, "{report}");
    }
}

/// Counters on one node, which executes whatever arrives.
struct Counters {
    counts: BTreeMap<Value, i64>,
    /// How many requests have arrived.
    requests: u64,
    drops: Drops,
}

/// Decides whether to ignore a request, given how many have arrived and the uptime of the node.
type Drops = fn(&Request, u64, Duration) -> bool;

impl Node for Counters {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        self.requests += 1;
        if (self.drops)(&request, self.requests, ctx.now().since(LocalTime::default())) {
            return;
        }

        let Operation { function, key, .. } = request.operation;
        if function == functions::INCREMENT {
            *self.counts.entry(key.clone()).or_default() += 1;
        }
        let count = self.counts.get(&key).map_or(Value::Nil, |&count| Value::Int(count));
        ctx.reply(request.token, Reply::ok(count));
    }
}

/// Three clients count and read, without faults and losses.
fn counting(drops: Drops) -> SimulationBuilder {
    SimulationBuilder::new(move |_| Counters { counts: BTreeMap::new(), requests: 0, drops })
        .nodes(1)
        .delay(Duration::from_millis(1), Duration::from_millis(3))
        .clients(3, &[(functions::INCREMENT, 1), (functions::READ, 1)])
}

#[test]
fn a_service_that_drops_one_request_for_good_makes_no_progress() {
    let with_progress = |builder: SimulationBuilder| {
        builder.checkers(&[entry("progress").unwrap()], CheckerOptions::new(1))
    };

    let sound = with_progress(counting(|_, _, _| false)).simulate();
    assert!(matches!(sound.verdicts[..], [(_, Verdict::Ok)]));

    // Each new request would be answered, and so would the probes.
    let first: Drops = |request, _, _| request.id.session == 1 && request.id.sequence == 1;
    let outcome =
        with_progress(counting(first).sessions().duration(Duration::from_millis(900))).simulate();
    assert_eq!(outcome.violations.len(), 1, "{:?}", outcome.verdicts);
}

/// The counters have no sessions: they would count a repeated request twice.
#[test]
fn a_service_is_blamed_neither_for_lost_messages_nor_for_repeated_requests() {
    for seed in 1..=5 {
        let outcome = counting(|_, _, _| false)
            .seed(seed)
            .loss(Probability::per_million(10_000))
            .checkers(
                &["progress", "linearizability"].map(|name| entry(name).unwrap()),
                CheckerOptions::new(1),
            )
            .simulate();

        assert!(
            matches!(outcome.verdicts[..], [(_, Verdict::Ok), (_, Verdict::Ok)]),
            "{:?}",
            outcome.violations
        );
    }
}

#[test]
fn final_reads_are_repeated_until_they_are_answered() {
    // The recovery phase begins after 10 s.
    let drops: Drops = |_, _, uptime| (10_000..18_000).contains(&uptime.as_millis());
    assert_eq!(counting(drops).simulate().unfinished_reads, 0);

    let drops: Drops = |_, _, uptime| uptime.as_millis() >= 10_000;
    assert!(counting(drops).simulate().unfinished_reads > 0);
}

#[test]
fn an_unanswered_reconfiguration_does_not_count_as_an_unfinished_read() {
    let drops: Drops = |request, _, _| request.operation.function == functions::RECONFIGURE;
    let change = ConcreteFault::Reconfigure { members: Target::All };
    let outcome = counting(drops).fault(Duration::from_secs(1), change).simulate();
    assert_eq!(outcome.faults.len(), 1);
    assert_eq!(outcome.unfinished_reads, 0);
}
