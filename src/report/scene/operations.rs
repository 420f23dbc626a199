//! The operations of clients in a scene: each with its result, and all of them counted over time.

use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::nanos;
use elara_base::words::{operations::short_request, pictures};
use elara_run::report::{Phase, RunReport, TracedOperation, Value, ViolationReport, functions};
use serde::Serialize;

/// The maximal number of operations in a scene, besides those that the violation names.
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
    /// The operation, in few words.
    pub asked: String,
    /// How it ended; `None` if it never did.
    pub outcome: Option<Phase>,
    /// The outcome with the result or the reason, in few words; empty if it never ended.
    pub result: String,
    /// Its part in the violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proves: Option<Proof>,
    /// The numbers of the events of its invocation and of its end; only the first if it never ended.
    pub events: Vec<u64>,
    /// When it was invoked.
    pub from_ns: u64,
    /// When it ended; the end of the run if it did not.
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

/// The operations that ended in each step of time.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Activity {
    /// The length of a step.
    pub step_ns: u64,
    /// The groups of clients, each with `[ok, failed, unknown]` for every step.
    pub groups: Vec<(String, Vec<[u64; 3]>)>,
    /// The successful operations other than reads, for each group and each step.
    pub changes: Vec<Vec<u64>>,
    /// The median and the maximal latency of the successful operations in each step, in nanoseconds; zeros if there were none.
    pub latency_ns: Vec<[u64; 2]>,
}

/// The operations around the focus, and those that prove the violation.
pub(super) fn operations(
    run: &RunReport,
    all: &[TracedOperation<'_>],
    focus: u64,
    violation: Option<&ViolationReport>,
) -> Vec<SceneOperation> {
    let mut proofs: SortedMap<RequestId, Proof> = SortedMap::new();
    if let Some(ViolationReport { found, .. }) = violation {
        proofs.extend(found.evidence.iter().filter_map(|it| Some((it.request?, Proof::Evidence))));
        proofs.extend(found.requests.iter().map(|request| (*request, Proof::Involved)));
        proofs.extend(found.requests.first().map(|request| (*request, Proof::Named)));
    }
    let after = all.partition_point(|it| it.begin.at.as_nanos() <= focus);
    let from =
        if all.len() > OPERATIONS_MAX { after.saturating_sub(OPERATIONS_MAX * 3 / 4) } else { 0 };
    let shown =
        all.iter().enumerate().filter_map(|(index, TracedOperation { begin, invoked, end })| {
            let proves = proofs.get(&invoked.request).copied();
            let is_shown = proves.is_some() || (from..from + OPERATIONS_MAX).contains(&index);
            is_shown.then(|| SceneOperation {
                lane: run.overview.client(invoked.client).0 as usize,
                request: invoked.request,
                key: invoked.operation.key.clone(),
                asked: short_request(&invoked.operation),
                outcome: end.map(|(_, ended)| ended.phase),
                result: end
                    .map(|(_, ended)| pictures::outcome(&invoked.operation, ended))
                    .unwrap_or_default(),
                proves,
                events: end
                    .map_or_else(|| vec![begin.number], |(end, _)| vec![begin.number, end.number]),
                from_ns: begin.at.as_nanos(),
                to_ns: end.map_or(run.virtual_ns, |(end, _)| end.at.as_nanos()),
            })
        });
    shown.collect()
}

pub(super) fn activity(run: &RunReport, all: &[TracedOperation<'_>]) -> Activity {
    let overview = &run.overview;
    let step_ns = nanos(overview.step);
    let mut changes: Vec<Vec<u64>> =
        overview.timeline.iter().map(|steps| vec![0; steps.len()]).collect();
    let mut latencies: Vec<Vec<u64>> = Vec::new();
    for operation in all {
        let Some(ended) = operation.succeeded() else { continue };
        let step = (ended.at.as_nanos() / step_ns.max(1)) as usize;
        latencies.resize(latencies.len().max(step + 1), Vec::new());
        latencies[step].push(nanos(ended.at.since(operation.begin.at)));
        if !functions::is_read(&ended.operation.function)
            && let Some(&group) = overview.clients.get(ended.client.index())
            && let Some(count) = changes[group].get_mut(step)
        {
            *count += 1;
        }
    }
    let summary = |mut all: Vec<u64>| {
        all.sort_unstable();
        [all.get(all.len() / 2).copied().unwrap_or(0), all.last().copied().unwrap_or(0)]
    };
    let groups = overview.groups.iter().zip(&overview.timeline).map(|(name, steps)| {
        let steps = steps.iter().map(|step| [step.ended.ok, step.ended.fail, step.ended.info]);
        (name.clone(), steps.collect())
    });
    let latency_ns = latencies.into_iter().map(summary).collect();
    Activity { step_ns, groups: groups.collect(), changes, latency_ns }
}
