//! The operations of clients in a scene: each with its result, and all of them counted over time.

use crate::kernel::ids::RequestId;
use crate::kernel::sorted::SortedMap;
use crate::kernel::time::nanos;
use crate::report::scene::{Activity, SceneOperation};
use crate::run::report::{Endpoint, HistoryEvent, Phase, RunReport, ViolationReport, functions};

/// The maximal number of operations in a scene.
const OPERATIONS_MAX: usize = 20_000;

/// The operations around the focus, and the median and the maximal latency in each step of time.
pub(super) fn operations(
    run: &RunReport,
    focus: u64,
    violation: Option<&ViolationReport>,
) -> (Vec<SceneOperation>, Vec<[u64; 2]>) {
    let mut in_flight: SortedMap<u64, usize> = SortedMap::new();
    let mut operations: Vec<SceneOperation> = Vec::new();
    let mut latencies: Vec<Vec<u64>> = Vec::new();
    let step = nanos(run.overview.step).max(1);
    for event in &run.recording.history {
        if event.phase == Phase::Invoke {
            in_flight.insert(event.process, operations.len());
            let proves = violation.map_or("", |violation| proves(violation, event.request));
            operations.push(SceneOperation { proves, ..invocation(run, event) });
        } else if let Some(index) = in_flight.remove(&event.process) {
            let operation = &mut operations[index];
            complete(operation, event);
            if event.phase == Phase::Ok {
                let step = (operation.to_ns / step) as usize;
                if latencies.len() <= step {
                    latencies.resize(step + 1, Vec::new());
                }
                latencies[step].push(operation.to_ns - operation.from_ns);
            }
        }
    }
    let summary = |mut all: Vec<u64>| {
        all.sort_unstable();
        [all.get(all.len() / 2).copied().unwrap_or(0), all.last().copied().unwrap_or(0)]
    };
    if operations.len() > OPERATIONS_MAX {
        let after = operations.partition_point(|operation| operation.from_ns <= focus);
        let from = after.saturating_sub(OPERATIONS_MAX * 3 / 4);
        operations = operations.into_iter().skip(from).take(OPERATIONS_MAX).collect();
    }
    (operations, latencies.into_iter().map(summary).collect())
}

/// The value of [`SceneOperation::proves`].
fn proves(violation: &ViolationReport, request: RequestId) -> &'static str {
    let found = &violation.found;
    if found.requests.contains(&request) {
        "bad"
    } else if found.evidence.iter().any(|fact| fact.request == Some(request)) {
        "proof"
    } else {
        ""
    }
}

fn invocation(run: &RunReport, event: &HistoryEvent) -> SceneOperation {
    let Endpoint(lane) = run.overview.client(event.client);
    SceneOperation {
        lane,
        process: event.process,
        asked: crate::story::short_request(&event.operation),
        from_ns: event.at.as_nanos(),
        to_ns: run.virtual_ns,
        ..SceneOperation::default()
    }
}

fn complete(operation: &mut SceneOperation, event: &HistoryEvent) {
    operation.outcome = event.phase.to_string();
    operation.to_ns = event.at.as_nanos();
    operation.result = match event.phase {
        Phase::Ok => crate::story::short_answer(&event.operation),
        _ => event.reason.to_owned(),
    };
}

pub(super) fn activity(run: &RunReport, latency_ns: Vec<[u64; 2]>) -> Activity {
    let overview = &run.overview;
    let groups = overview.groups.iter().zip(&overview.timeline).map(|(name, steps)| {
        let steps = steps.iter().map(|step| [step.ended.ok, step.ended.fail, step.ended.info]);
        (name.clone(), steps.collect())
    });
    let (groups, changes) = (groups.collect(), changes(run));
    Activity { step_ns: nanos(overview.step), groups, changes, latency_ns }
}

/// The successful operations other than reads, for each group and each step.
fn changes(run: &RunReport) -> Vec<Vec<u64>> {
    let overview = &run.overview;
    let mut changes: Vec<Vec<u64>> =
        overview.timeline.iter().map(|steps| vec![0; steps.len()]).collect();
    let step = nanos(overview.step).max(1);
    for event in &run.recording.history {
        let is_read = event.operation.function.starts_with(functions::READ);
        let group = overview.clients.get(event.client.0 as usize);
        if let (Phase::Ok, false, Some(&group)) = (event.phase, is_read, group)
            && let Some(count) = changes[group].get_mut((event.at.as_nanos() / step) as usize)
        {
            *count += 1;
        }
    }
    changes
}
