//! The metrics of hand-made traces. `tests/long/metrics.py` checks whole runs independently.

use elara_base::claim::membership::Opinion::{Suspects, Trusts};
use elara_base::history::{Operation, Value, functions};
use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::trace::{FaultKind, Health};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::metrics::leadership::{LeaderSpan, LeaderTerm};
use crate::metrics::named::{Measurement, MetricDistribution, MetricUnit};
use crate::testing::{Script, call, read, write};

/// The end of each run, in milliseconds.
const END: u64 = 1_000;

fn at(millis: u64) -> Instant {
    Instant::from_nanos(millis * MILLION)
}

fn span(from: u64, to: u64) -> TimeSpan {
    TimeSpan::between(at(from), at(to))
}

fn unfinished(from: u64, to: u64) -> TimeSpan {
    TimeSpan { is_unfinished: true, ..span(from, to) }
}

/// The clients 0 and 1 are in the east, and 2 is in the west.
fn measure_with(script: &Script, has_rate: bool, totals: &RunTotals) -> Metrics {
    let groups = vec![("east".into(), 2), ("west".into(), 1)];
    let mut meter =
        Meter::new(MeasuredClients { groups, timeout: Duration::from_millis(50), has_rate });

    let mut health = Health::default();
    for event in script.events() {
        health.observe(event);
        meter.observe(event, &health);
    }
    meter.finish(at(END), totals, &health)
}

fn measure(script: &Script) -> Metrics {
    measure_with(script, false, &RunTotals::default())
}

/// A cluster that gives its first answer after 100 ms.
fn started() -> Script {
    Script::new().invoke(1, write(1)).at(100).ok(1, 1)
}

#[test]
fn an_outage_lasts_from_success_to_success_across_timeouts() {
    let script = started().at(105).invoke(1, read()).at(130).info(1).at(140).invoke(1, read());
    let service = measure(&script.at(160).ok(1, 1)).service;

    assert_eq!(service.longest_outage, Some(span(100, 160)));
    assert_eq!(service.availability, Ratio::of(160 - 130, 160 - 105));
    assert_eq!(service.latency_ns.max, 20 * MILLION);
}

#[test]
fn neither_idle_clients_nor_failing_cas_nor_final_reads_are_an_outage() {
    let cas = Operation::new(functions::CAS, 1, Value::list([2.into(), 3.into()]));
    let refused = (0..50).fold(started(), |script, _| script.invoke(1, cas.clone()).fail(1));
    for script in [started().at(500), refused] {
        let script = call(script, read(), 1).recovery_phase().invoke(1, read());
        let service = measure(&script).service;
        assert_eq!(service.longest_outage.unwrap().length_ns, MILLION);
        assert_eq!(service.availability, Ratio::of(1, 1));
    }
}

#[test]
fn an_outage_without_an_end_is_a_lower_bound() {
    for (script, from) in [(started(), 100), (Script::new(), 0)] {
        let service = measure(&script.invoke(1, read())).service;
        assert_eq!(service.longest_outage, Some(unfinished(from, END)));
        assert_eq!(service.availability, Ratio::of(0, 1));
    }
}

#[test]
fn an_outage_that_only_the_recovery_phase_has_ended_is_a_lower_bound() {
    // All clients wait, because the wait of a single one proves no outage.
    let waiting = started().invoke(0, write(2)).invoke(1, write(3)).invoke(2, read());
    let script = waiting.at(500).recovery_phase().at(520).ok(1, 3);
    let healed = RunTotals { forced_healing: Some(at(500)), ..RunTotals::default() };

    for (totals, outage) in [(healed, unfinished(100, 520)), (RunTotals::default(), span(100, 520))]
    {
        let Metrics { service, groups, functions, .. } = measure_with(&script, false, &totals);
        assert_eq!(service.longest_outage, Some(outage));
        assert_eq!(groups["east"].longest_write_outage, Some(outage));
        assert_eq!(functions["write"].longest_outage, Some(outage));
    }
}

#[test]
fn reads_of_other_clients_do_not_hide_an_outage_of_writes_or_of_a_group() {
    let script = (0..50).fold(started().invoke(2, write(2)), |script, _| call(script, read(), 1));
    let Metrics { service, groups, .. } = measure(&script.ok(2, 2));

    assert_eq!(service.longest_outage, Some(span(100, 103)));
    assert_eq!(service.longest_write_outage, Some(span(100, 202)));
    assert_eq!(groups["west"].longest_outage, Some(span(101, 202)));
}

#[test]
fn at_a_fixed_rate_an_abandoned_operation_lasts_until_the_next_answer() {
    let script = call(started().at(200).invoke(1, read()).at(250).info(1).at(599), read(), 1);
    let Latency { count, max, .. } =
        measure_with(&script, true, &RunTotals::default()).service.latency_ns;
    assert_eq!((count, max), (2, 400 * MILLION));
}

#[test]
fn an_early_read_does_not_make_the_first_election_an_outage() {
    let script = call(Script::new().invoke(2, write(2)), read(), 1).at(500).ok(2, 2);
    let service = measure(&call(script, write(3), 3)).service;
    assert_eq!(service.measured.start(), at(500));
    assert_eq!(service.longest_write_outage, Some(span(500, 502)));

    // If the write is never answered, that is an outage.
    let stuck = measure(&call(Script::new().invoke(2, write(2)), read(), 1));
    assert!(stuck.functions["write"].longest_outage.unwrap().length_ns > 990 * MILLION);
}

#[test]
fn at_a_fixed_rate_a_read_does_not_end_the_wait_of_a_write() {
    let script = call(started().at(200).invoke(1, write(2)).at(250).info(1), read(), 1);
    let functions =
        measure_with(&call(script.at(599), write(3), 3), true, &RunTotals::default()).functions;
    assert_eq!(functions["write"].latency_ns.max, 400 * MILLION);
    assert_eq!(functions["read"].latency_ns.max, MILLION);
}

#[test]
fn an_operation_that_overlaps_a_fault_counts_as_during_it() {
    let script =
        call(started(), read(), 1).invoke(1, read()).fault(FaultKind::Partition).fault_ends(0);
    let service = measure(&script.ok(1, 1).at(200).invoke(1, read()).at(207).ok(1, 1)).service;

    assert_eq!(service.latency_before_faults_ns.max, MILLION);
    assert_eq!(service.latency_during_faults_ns.max, 3 * MILLION);
    assert_eq!(service.latency_after_faults_ns.max, 7 * MILLION);
}

#[test]
fn a_stop_is_detected_first_by_one_watcher_and_fully_by_the_last() {
    let script = Script::new().start(0).start(1).start(2).thinks(0, 2, Suspects);
    let script = script.thinks(0, 2, Trusts).thinks(1, 2, Trusts).at(100).stop(2);
    let script = script.at(130).thinks(0, 2, Suspects);
    assert_eq!(measure(&script).full_detection, Some(unfinished(100, END)));

    let metrics = measure(&script.at(170).thinks(1, 2, Suspects));
    assert_eq!(metrics.first_detection, Some(span(100, 130)));
    assert_eq!(metrics.full_detection, Some(span(100, 170)));
    assert_eq!(metrics.false_suspicions, Some(1));
}

/// A node, and the start and the end of a period in milliseconds.
type Period = (u32, u64, u64);

fn leadership_of(terms: &[Period], absences: &[Period]) -> (Option<u64>, Option<TimeSpan>) {
    // Overlapping absences of one node become one pause.
    let mut script = Script::new();
    let mut is_paused = [false; 3];
    for now in (0..=END).step_by(50) {
        for node in 0..3 {
            let is_absent = covers(absences, node, now);
            let was_absent = std::mem::replace(&mut is_paused[node as usize], is_absent);
            script = match (was_absent, is_absent) {
                (false, true) => script.at(now).pause(node).at_once(),
                (true, false) => script.at(now).resume(node).at_once(),
                _ => script,
            };
        }
    }

    let group = GroupId(0);
    let generation = Generation(1);
    let term = |&(node, from, to): &Period| LeaderTerm {
        span: LeaderSpan { node: NodeId(node), group, generation, from: at(from), to: at(to) },
        members: (0..3).map(NodeId).collect(),
        stalls: Vec::new(),
    };
    let terms: Vec<LeaderTerm> = terms.iter().map(term).collect();
    leadership::measure(&terms, &script.events().iter().collect(), at(END))
}

fn covers(periods: &[Period], node: u32, now: u64) -> bool {
    periods.iter().any(|&(of, from, to)| of == node && (from..to).contains(&now))
}

#[test]
fn a_failover_begins_when_the_leader_is_lost_and_not_when_it_notices() {
    let terms = [(0, 10, 300), (1, 350, END)];
    let (_, failover) = leadership_of(&terms, &[(0, 200, 900)]);
    assert_eq!(failover, Some(span(200, 350)));

    let (_, without_successor) = leadership_of(&terms[..1], &[(0, 200, 900)]);
    assert_eq!(without_successor, Some(unfinished(200, END)));

    assert_eq!(leadership_of(&terms[1..], &[(1, 400, 450)]), (Some(50 * MILLION), None));
}

fn periods() -> impl Strategy<Value = Vec<Period>> {
    let period = |(node, from, length): Period| (node, 50 * from, END.min(50 * (from + length)));
    vec((0..3_u32, 0..20_u64, 0..8_u64).prop_map(period), 0..8)
}

proptest! {
    #[test]
    fn the_time_without_a_leader_matches_brute_force(terms in periods(), absences in periods()) {
        let is_led = |now: &u64| {
            (0..3).any(|node| covers(&terms, node, *now) && !covers(&absences, node, *now))
                && (0..3).filter(|node| covers(&absences, *node, *now)).count() <= 1
        };
        let expected = (0..END).find(is_led).map(|first| {
            (first..END).filter(|now| !is_led(now)).count() as u64 * MILLION
        });

        let (leaderless_ns, _) = leadership_of(&terms, &absences);
        prop_assert_eq!(leaderless_ns, expected);
    }

    #[test]
    fn merged_documents_have_the_percentiles_of_the_sorted_values(
        mut runs in vec(
            ((0..1_u64 << 44, 0..44_u32).prop_map(|(bits, shift)| bits >> shift), 0..3_usize),
            1..200,
        ),
        percent in 1..=100_usize,
    ) {
        let unit = MetricUnit::Nanoseconds;
        let mut whole = MetricDistribution::new(unit);
        let mut merged = whole.clone();
        let mut shards = vec![whole.clone(); 3];
        for &(value, shard) in &runs {
            let measured = Measurement { unit, value, is_lower_bound: value % 7 == 0 };
            whole.add(measured);
            shards[shard].add(measured);
        }

        for shard in shards {
            merged.merge(&serde_json::from_str(&serde_json::to_string(&shard)?)?);
        }
        prop_assert_eq!(&merged, &whole);

        runs.sort_unstable();
        let exact = runs[(runs.len() * percent).div_ceil(100) - 1].0 as f64;
        prop_assert!((0.998 * exact..=exact).contains(&whole.percentile(percent as u64)));
    }
}
