//! The operations of clients in a scene: each with its result, and all of them counted over time.

use elara_base::history::{Phase, Value};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::nanos;
use elara_base::trace::index::{TraceIndex, TracedOperation};
use elara_base::words::operations::short_request;
use elara_base::words::pictures;
use elara_checkers::Severity;
use elara_explanation::Explanation;
use elara_run::report::{RunReport, ViolationReport};
use serde::Serialize;

use crate::scene::window::surroundings;

/// The maximal number of operations in a scene, unless the violation names more.
const OPERATIONS_MAX: usize = 20_000;

/// An operation of a client.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneOperation {
    /// The client's lane. The administrator has the number after the last lane.
    pub lane: usize,
    /// The request that the client sent.
    #[serde(skip)]
    pub request: RequestId,
    /// The key; `Nil` if there is only one object.
    pub key: Value,
    /// Its name in the explanation, such as `T1`, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The operation, in few words.
    pub asked: String,
    /// How it ended; `None` if it never did.
    pub outcome: Option<Phase>,
    /// The outcome with the result or the reason, in few words; empty if it never ended.
    pub result: String,
    /// Its part in the violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proves: Option<Proof>,
    /// The harm that a violation does to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub harm: Option<Harm>,
    /// The numbers of the events of its invocation and of its end; only the first if it never
    /// ended.
    pub events: Vec<u64>,
    /// When it was invoked.
    pub from_ns: u64,
    /// When it ended; the end of the run if it did not.
    pub to_ns: u64,
}

/// Consecutive operations that a scene leaves out.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct OperationGap {
    /// Their number.
    pub count: usize,
    /// The event that invokes the first one.
    pub event: u64,
    /// When the first one was invoked.
    pub from_ns: u64,
    /// When the last one was invoked.
    pub to_ns: u64,
}

/// The part of an operation in a violation, in ascending order of importance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Proof {
    /// It is evidence.
    Evidence,
    /// The violation is about it too.
    Involved,
    /// It is the operation that the violation names.
    Named,
}

/// The harm that a violation does to an operation. All pictures draw it red.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    /// It was acknowledged, and is lost.
    Lost,
    /// Its answer is wrong.
    Wrong,
    /// It had to succeed, and did not.
    Unanswered,
}

/// The operations that the violations of a run have harmed, each with the time at which that was
/// certain.
pub(crate) fn harms(run: &RunReport, index: &TraceIndex<'_>) -> SortedMap<RequestId, (Harm, u64)> {
    let mut harms = SortedMap::new();
    for violation in &run.violations {
        for (position, request) in violation.found.requests.iter().enumerate() {
            let Some(operation) = index.operation(*request) else { continue };
            let succeeded_at = operation.succeeded().map(|end| end.at.as_nanos());
            let (harm, since) = match (violation.severity(), succeeded_at) {
                // The loss of a write shows after its acknowledgement, perhaps in the answer to a
                // read.
                (Severity::DataLoss, Some(end)) if end < violation.at_ns => {
                    (Harm::Lost, violation.at_ns)
                }
                (Severity::DataLoss, Some(end)) => (Harm::Wrong, end),
                // Only the first request of the violation has the wrong answer.
                (Severity::WrongAnswer, Some(end)) if position == 0 => (Harm::Wrong, end),
                (Severity::NoAnswer, None) => (Harm::Unanswered, violation.at_ns),
                _ => continue,
            };

            // A loss overrides any other harm.
            if harm == Harm::Lost || !harms.contains_key(request) {
                harms.insert(*request, (harm, since));
            }
        }
    }
    harms
}

/// The operations that ended in each step of time.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// The length of a step.
    pub step_ns: u64,
    /// The names of the groups of clients.
    pub groups: Vec<String>,
    /// The successful operations other than reads, for each group and each step.
    pub changes: Vec<Vec<u64>>,
    /// Those of them that are lost.
    pub lost: Vec<Vec<u64>>,
}

/// The operations around the `moments`, which are positions in the trace, and around those that
/// prove the violation. Also returns the gaps between them.
pub(super) fn operations(
    run: &RunReport,
    index: &TraceIndex<'_>,
    moments: &[usize],
    violation: Option<&ViolationReport>,
    explanation: Option<&Explanation>,
) -> (Vec<SceneOperation>, Vec<OperationGap>) {
    let all = index.operations();
    let harms = harms(run, index);

    let mut proofs: SortedMap<RequestId, Proof> = SortedMap::new();
    if let Some(ViolationReport { found, .. }) = violation {
        proofs.extend(
            found.evidence.iter().filter_map(|fact| Some((fact.request?, Proof::Evidence))),
        );
        proofs.extend(found.requests.iter().map(|request| (*request, Proof::Involved)));
        proofs.extend(found.requests.first().map(|request| (*request, Proof::Named)));
    }

    // The latest invocation at each moment, and the operations that prove the violation.
    let latest_at = |moment: &usize| {
        let number = index.events().get(*moment).map_or(u64::MAX, |event| event.number);
        all.partition_point(|operation| operation.begin.number <= number).saturating_sub(1)
    };
    let mut positions: Vec<usize> = moments.iter().map(latest_at).collect();
    positions.extend((0..all.len()).filter(|at| proofs.contains_key(&all[*at].invoked.request)));
    let windows = surroundings(&positions, all.len(), OPERATIONS_MAX);

    let names = explanation.map_or(&[][..], |explanation| &explanation.transactions);
    let mut shown = Vec::new();
    // The gap before each window, and the one after the last.
    let mut gaps = SortedMap::new();
    for (position, TracedOperation { begin, invoked, end }) in all.iter().enumerate() {
        // An operation that lasts into a window is shown too, or its client would look idle.
        let next = windows.partition_point(|window| window.end <= position);
        let is_shown = windows.get(next).is_some_and(|window| {
            end.is_none_or(|(end, _)| end.number > all[window.start].begin.number)
        });
        if !is_shown {
            let at_ns = begin.at.as_nanos();
            let first =
                OperationGap { count: 0, event: begin.number, from_ns: at_ns, to_ns: at_ns };
            let gap = gaps.entry(next).or_insert(first);
            gap.count += 1;
            gap.to_ns = at_ns;
            continue;
        }

        shown.push(SceneOperation {
            lane: run.overview.client(invoked.client).0 as usize,
            request: invoked.request,
            key: invoked.operation.key.clone(),
            name: (names.iter().find(|(request, _)| *request == invoked.request))
                .map(|(_, number)| format!("T{number}")),
            asked: short_request(&invoked.operation),
            outcome: end.map(|(_, ended)| ended.phase),
            result: end
                .map(|(_, ended)| pictures::outcome(&invoked.operation, ended))
                .unwrap_or_default(),
            proves: proofs.get(&invoked.request).copied(),
            harm: harms.get(&invoked.request).map(|(harm, _)| *harm),
            events: match end {
                Some((end, _)) => vec![begin.number, end.number],
                None => vec![begin.number],
            },
            from_ns: begin.at.as_nanos(),
            to_ns: end.map_or(run.virtual_ns, |(end, _)| end.at.as_nanos()),
        });
    }
    (shown, gaps.into_values().collect())
}

/// Counts the acknowledged writes and the lost ones, for each group of clients and each step.
pub(super) fn activity(run: &RunReport, index: &TraceIndex<'_>) -> Activity {
    let harms = harms(run, index);
    let overview = &run.overview;
    let step_ns = nanos(overview.step);
    let mut changes: Vec<Vec<u64>> =
        overview.timeline.iter().map(|steps| vec![0; steps.len()]).collect();
    let mut lost = changes.clone();

    for operation in index.operations() {
        let Some(ended) = operation.succeeded() else { continue };
        let step = (ended.at.as_nanos() / step_ns.max(1)) as usize;
        if !operation.invoked.operation.is_read()
            && let Some(&group) = overview.clients.get(ended.client.index())
            && let Some(count) = changes[group].get_mut(step)
        {
            *count += 1;
            if let Some((Harm::Lost, _)) = harms.get(&ended.request) {
                lost[group][step] += 1;
            }
        }
    }
    Activity { step_ns, groups: overview.groups.clone(), changes, lost }
}
