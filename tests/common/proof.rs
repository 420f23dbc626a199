//! Holds an explanation to its proof: its operations alone, with the writes that they may have read
//! from, fail the checker.

use std::collections::BTreeMap;

use elara_base::history::{HistoryEvent, Phase};
use elara_checkers::recorded::Settling;
use elara_checkers::transactions::txn::simplest_anomaly;
use elara_checkers::{Patience, Verdict};
use elara_explanation::Explanation;
use elara_run::report::{Fact, RunReport};
use elara_scenario::Scenario;
use elara_workloads::STANDARD;
use elara_workloads::level::{Conditions, Level, Method};

/// The functions that store a value which a read can return.
const WRITES: [&str; 9] =
    ["write", "put", "cas", "append", "add", "broadcast", "enqueue", "send", "txn"];

/// The operations of the steps. Other writes lose their answers, so they can only excuse a read.
/// Only a sum reads from all updates, so those stay as they are.
fn history_of(explanation: &Explanation, run: &RunReport, is_sum: bool) -> Vec<HistoryEvent> {
    let has_step = |event| explanation.steps.iter().any(|step| step.events.contains(&event));
    let lines = run.recording.trace.iter().filter_map(|event| match &event.fact {
        Fact::History(line) => Some((event.number, &**line)),
        _ => None,
    });
    let last = lines.clone().rfind(|(event, _)| has_step(*event)).map_or(0, |(event, _)| event);
    let (mut invocations, mut history) = (BTreeMap::new(), Vec::new());
    for (event, line) in lines {
        if line.phase == Phase::Invoke {
            invocations.insert(line.process, (event, line));
        }
        let (begin, invoked) = invocations[&line.process];
        let is_update = !invoked.operation.is_read() && begin < last;
        let function = &*invoked.operation.function;
        let adds = is_sum || ["increment", "transfer"].contains(&function);
        if has_step(begin) || is_update && adds {
            history.push(line.clone());
        } else if is_update && WRITES.contains(&function) {
            let phase = if line.phase == Phase::Ok { Phase::Info } else { line.phase };
            let process = u64::MAX - begin;
            history.push(HistoryEvent { at: line.at, process, phase, ..invoked.clone() });
        }
    }
    history
}

/// The flaw in the proof of an explanation, if its checker is one of histories.
pub fn problem(scenario: &Scenario, run: &RunReport, explanation: &Explanation) -> Option<String> {
    // Without a level, the checker of sessions compares versions instead of values.
    let standard = STANDARD.iter().flat_map(|it| (it.levels)());
    let standard = standard.filter(|it| !matches!(it.method, Method::Session(_)));
    let standard = standard.map(|it| Level { bound: Some(run.overview.staleness), ..it });
    let mut levels = scenario.levels().into_iter().chain(standard);
    let level = levels.find(|level| level.property.name == explanation.checker)?;

    let is_sum = scenario.workload.kind.is_some_and(|it| it.name.ends_with("counter"));
    let history = history_of(explanation, run, is_sum);
    let fails = if let Method::Isolation(_, consistency) = level.method {
        matches!(simplest_anomaly(&history, consistency, &|_| 0), Verdict::Violation(_))
    } else {
        let (patience, bound) = (Patience::stated(Settling::AtOnce), level.bound);
        let conditions = Conditions { patience, bound, ..Conditions::default() };
        matches!(level.check(&history, &conditions)[0].1, Verdict::Violation(_))
    };

    let text = explanation.lines().join("\n");
    match name_without_step(&text) {
        Some(name) => Some(format!("no step has the name {name}:\n{text}")),
        None => (!fails).then(|| format!("the operations of the steps are no proof:\n{text}")),
    }
}

/// The name of a transaction or a process that a report uses, though no step has it.
pub fn name_without_step(text: &str) -> Option<&str> {
    let is_name =
        |it: &&str| it.strip_prefix(['T', 'p']).is_some_and(|it| it.parse::<u64>().is_ok());
    let mut names = text.split(|it: char| !it.is_alphanumeric()).filter(is_name);
    names.find(|name| !text.contains(&format!(" ({name}) ")))
}
