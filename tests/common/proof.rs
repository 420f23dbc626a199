//! Checks that an explanation is a proof: its operations alone, with the writes that they may have
//! read from, fail the checker.

use std::collections::BTreeMap;

use elara_base::history::{HistoryEvent, Phase};
use elara_base::trace::Fact;
use elara_checkers::recorded::Settling;
use elara_checkers::{Verdict, VisibilityDeadline};
use elara_explanation::Explanation;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use elara_transactions::txn::simplest_anomaly;
use elara_workloads::STANDARD;
use elara_workloads::level::{Conditions, Level, Method};

/// The functions that store a value which a read can return.
const WRITES: [&str; 9] =
    ["write", "put", "cas", "append", "add", "broadcast", "enqueue", "send", "txn"];

/// The operations of the steps. Other writes lose their answers, so they can only excuse a read.
/// Only a sum reads from all updates, so those stay as they are.
fn history_of(explanation: &Explanation, run: &RunReport, is_sum: bool) -> Vec<HistoryEvent> {
    let has_step = |number| explanation.steps.iter().any(|step| step.events.contains(&number));
    let entries = run.recording.trace.iter().filter_map(|event| match &event.fact {
        Fact::History(entry) => Some((event.number, &**entry)),
        _ => None,
    });
    let last_step =
        entries.clone().rfind(|(number, _)| has_step(*number)).map_or(0, |(number, _)| number);

    let mut invocations = BTreeMap::new();
    let mut history = Vec::new();
    for (number, entry) in entries {
        if entry.phase == Phase::Invoke {
            invocations.insert(entry.process, (number, entry));
        }
        let (begin, invoked) = invocations[&entry.process];
        let function = &*invoked.operation.function;
        let is_earlier_update = !invoked.operation.is_read() && begin < last_step;
        let adds = is_sum || ["increment", "transfer"].contains(&function);

        if has_step(begin) || (is_earlier_update && adds) {
            history.push(entry.clone());
        } else if is_earlier_update && WRITES.contains(&function) {
            // A process cannot continue after an unknown outcome, so each write gets its own.
            let phase = if entry.phase == Phase::Ok { Phase::Info } else { entry.phase };
            let process = u64::MAX - begin;
            history.push(HistoryEvent { at: entry.at, process, phase, ..invoked.clone() });
        }
    }
    history
}

/// The flaw in the proof of an explanation, if its checker is one of histories.
pub fn problem(scenario: &Scenario, run: &RunReport, explanation: &Explanation) -> Option<String> {
    // Without a level, the checker of sessions compares versions instead of values.
    let standard = STANDARD
        .iter()
        .flat_map(|workload| (workload.levels)())
        .filter(|level| !matches!(level.method, Method::Session(_)))
        .map(|level| Level { bound: Some(run.overview.staleness), ..level });
    let mut levels = scenario.levels().into_iter().chain(standard);
    let level = levels.find(|level| level.property.name == explanation.checker)?;

    let is_sum = scenario.workload.kind.is_some_and(|kind| kind.name.ends_with("counter"));
    let history = history_of(explanation, run, is_sum);
    let fails = if let Method::Isolation(_, consistency) = level.method {
        matches!(simplest_anomaly(&history, consistency, &|_| 0), Verdict::Violation(_))
    } else {
        let visibility = VisibilityDeadline::stated(Settling::AtOnce);
        let conditions = Conditions { visibility, bound: level.bound, ..Conditions::default() };
        matches!(level.check(&history, &conditions)[0], (_, Verdict::Violation(_)))
    };

    let text = explanation.lines().join("\n");
    match name_without_step(&text) {
        Some(name) => Some(format!("no step has the name {name}:\n{text}")),
        None => (!fails).then(|| format!("the operations of the steps are no proof:\n{text}")),
    }
}

/// The name of a transaction or a process that a report uses, though no step has it.
pub fn name_without_step(text: &str) -> Option<&str> {
    let is_name = |word: &&str| {
        word.strip_prefix(['T', 'p']).is_some_and(|number| number.parse::<u64>().is_ok())
    };
    let mut names = text.split(|c: char| !c.is_alphanumeric()).filter(is_name);
    names.find(|name| !text.contains(&format!(" ({name}) ")))
}
