//! Tries to cause the failure again with a few operations, in place of removing the others.
//!
//! Beside a database, most failures need a fault at one point of one transaction, or two
//! transactions that overlap. Removing any earlier operation moves that point, so halving finds
//! little. A trigger finds it again: the fault is armed when the operation begins, and waits for
//! each of the next few events in turn.

use std::time::Duration;

use elara_base::history::Phase;
use elara_base::primitives::time::Instant;
use elara_scenario::Scenario;
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::world::cluster::NodeName;
use elara_simulation::world::fault::{ScheduledFault, Trigger};

use crate::shrink::Shrinker;

/// The number of different faults that are tried, and of the events for which each waits.
const FAULTS_MAX: usize = 4;
const EVENTS_MAX: u64 = 5;
/// The number of updates that go with such a fault, and the time between two of them.
const UPDATES_MAX: usize = 3;
const PAUSE: Duration = Duration::from_millis(200);
/// The operations begin at the first multiple of this after the service has first answered.
const START_UNIT: Duration = Duration::from_millis(100);
/// The time between their start and the recovery phase.
const LOAD: Duration = Duration::from_secs(1);

/// Returns whether two updates at once without a fault cause the failure, or one that a fault hits
/// and a few after it.
pub(super) fn with_few_operations(shrinker: &mut Shrinker<'_>) -> bool {
    let best = shrinker.best();
    let script = best.workload.script.iter().flatten();
    let updates: Vec<_> = script.filter(|entry| !entry.operation.is_read()).collect();
    let Some(at) = start(shrinker) else { return false };
    if updates.len() <= UPDATES_MAX {
        return false;
    }

    let with = |script: Vec<ScriptedOperation>, faults: Vec<ScheduledFault>| {
        let mut candidate = best.clone();
        candidate.workload.script = Some(script);
        Scenario { duration: at.since(Instant::ZERO) + LOAD, faults, ..candidate }
    };
    let mut candidates = Vec::new();
    if let Some(other) = updates.iter().find(|entry| entry.client != updates[0].client) {
        let at_once = [updates[0], other].map(|entry| ScriptedOperation { at, ..entry.clone() });
        candidates.push(with(at_once.into(), Vec::new()));
    }

    for fault in triggered_faults(shrinker) {
        let Some(Trigger::Event { filter, node, .. }) = fault.trigger else { continue };
        // If the trigger watches a node of the service, the updates must go there.
        let served = best.cluster.served();
        let watched = node.and_then(NodeName::fixed).filter(|node| served.contains(node));
        let to = watched.map(NodeName::Fixed).or(updates[0].to);

        // The later updates meet what the first has left behind, such as an open transaction.
        let in_turn = |(index, entry): (u32, &&ScriptedOperation)| ScriptedOperation {
            at: at + PAUSE * index,
            to,
            ..(*entry).clone()
        };
        let script: Vec<_> = (0..).zip(&updates[..UPDATES_MAX]).map(in_turn).collect();
        for nth in 1..=EVENTS_MAX {
            let trigger = Some(Trigger::Event { filter, node, nth });
            let fault = ScheduledFault { at, trigger, ..fault.clone() };
            candidates.push(with(script.clone(), vec![fault]));
        }
    }
    candidates.retain(|candidate| candidate.validate().is_ok());
    shrinker.keep_first(candidates)
}

/// A time at which the service is known to work, if it has ever answered.
fn start(shrinker: &Shrinker<'_>) -> Option<Instant> {
    let report = shrinker.report();
    let answer = report.recording.history.iter().find(|event| event.phase == Phase::Ok)?;
    let elapsed = report.overview.scenario_time(answer.at).since(Instant::ZERO);
    Some(Instant::ZERO + START_UNIT * (elapsed.div_duration_f64(START_UNIT) as u32 + 1))
}

/// One fault of each kind that has waited for each kind of event, the likeliest causes first: those
/// that have hit an operation of the violation, and then the latest.
fn triggered_faults(shrinker: &Shrinker<'_>) -> Vec<ScheduledFault> {
    let report = shrinker.report();
    let found = &shrinker.violation().found;
    let in_evidence = found.evidence.iter().filter_map(|evidence| evidence.request);
    let requests: Vec<_> = found.requests.iter().copied().chain(in_evidence).collect();
    let is_during_suspect = |time: Instant| {
        requests.iter().any(|request| {
            let events = report.recording.history.iter().filter(|event| event.request == *request);
            let times: Vec<Instant> = events.map(|event| event.at).collect();
            times.first().is_some_and(|first| *first <= time) && times.last() >= Some(&time)
        })
    };

    let mut spans: Vec<_> = report.overview.scheduled_faults().collect();
    spans.retain(|span| !span.has_missed());
    spans.sort_by_key(|span| std::cmp::Reverse((is_during_suspect(span.from), span.from)));

    let mut faults = Vec::new();
    let mut kinds = Vec::new();
    for span in spans {
        let scheduled = &shrinker.best().faults[span.index as usize];
        if let Some(Trigger::Event { filter, .. }) = scheduled.trigger
            && !kinds.contains(&(span.fault.kind(), filter))
        {
            kinds.push((span.fault.kind(), filter));
            faults.push(scheduled.clone());
        }
    }
    faults.truncate(FAULTS_MAX);
    faults
}
