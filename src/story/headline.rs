//! The violation in a few words, as a client sees it: an old value, lost writes, or no answer.

use crate::history::{Operation, Phase, Value, functions};
use crate::kernel::ids::NodeId;
use crate::kernel::time::Instant;
use crate::run::report::{Endpoint, Event, Fact, LeaderSpan, RunReport, Severity, ViolationReport};
use crate::story::causes::elapsed_text;
use crate::story::clients::{
    is_read, is_still_read, last_required_write, named_operations, operations, staleness_allowed,
};
use crate::story::names::noun;
use crate::story::words::{format_duration, with_thousands_separators};

/// The violation, prefixed with "Two leaders" or "Power failure" where that applies. `None` if it cannot be put in the terms of
/// a client.
pub(super) fn headline(run: &RunReport, violation: &ViolationReport) -> Option<String> {
    let problem = problem(run, violation)?;
    let lost_data = |event: &Event| {
        event.at.as_nanos() <= violation.at_ns
            && matches!(event.fact, Fact::DiskLost { lost, .. } if lost > 0)
    };
    Some(match violation.severity() {
        Severity::DataLoss | Severity::WrongAnswer if has_two_leaders(run, violation) => {
            format!("Two leaders: {problem}")
        }
        Severity::DataLoss if run.recording.trace.iter().any(lost_data) => {
            format!("Power failure: {problem}")
        }
        _ => problem,
    })
}

/// The violation without its cause.
pub(super) fn problem(run: &RunReport, violation: &ViolationReport) -> Option<String> {
    let all = &operations(run, Instant::from_nanos(violation.at_ns));
    let first = named_operations(all, violation).next()?;
    let (client, operation) = (first.invoked.client, &first.invoked.operation);
    let (noun, answer) = (noun(operation), first.ended.map(|ended| &ended.operation.value));
    Some(match &*violation.checker {
        "linearizability" | "bounded-staleness" | "session-guarantees" => {
            let (key, returned) = (&operation.key, answer?);
            if !is_read(first.invoked) && violation.checker == "session-guarantees" {
                return None; // the checker says which version was too old
            }
            if !is_read(first.invoked) {
                return Some(format!(
                    "{client}'s {noun} returns {returned}, which no order of the operations explains"
                ));
            }
            let reads = format!("{client} reads {returned} from key {key}");
            let age = staleness_allowed(run, first);
            let newest = last_required_write(all, first, age);
            match newest.filter(|it| *returned != it.invoked.operation.value) {
                None => format!("{reads}, which no order of the operations explains"),
                Some(newest) => {
                    let after = match elapsed_text(newest.ended?.at, first.invoked.at) {
                        none if none == "0 s" => "right after".into(),
                        elapsed => format!("{elapsed} after"),
                    };
                    let (writer, update_noun) = (
                        newest.invoked.client,
                        update_noun(&newest.invoked.operation, &newest.ended?.operation.value),
                    );
                    let allowed = if age.is_zero() {
                        String::new()
                    } else {
                        format!(", though the staleness bound is {}", format_duration(age))
                    };
                    format!("{reads}, {after} {writer}'s {update_noun} was acknowledged{allowed}")
                }
            }
        }
        "snapshot-read" if operation.function == functions::BALANCES => {
            format!("{client} reads accounts that add up to {}, not to 0", balance_sum(answer?)?)
        }
        "no-lost-update" => format!("{client}'s acknowledged {noun} is lost"),
        "durability" => {
            let is_readable = is_still_read(run, violation);
            match (violation.found.requests.len() as u64, is_readable) {
                (1, true) => format!("the last leader lacks {client}'s acknowledged {noun}"),
                (1, false) => format!("{client}'s acknowledged {noun} is lost"),
                (count, true) => {
                    format!(
                        "the last leader lacks {} acknowledged writes",
                        with_thousands_separators(count)
                    )
                }
                (count, false) => {
                    format!("{} acknowledged writes are lost", with_thousands_separators(count))
                }
            }
        }
        "progress" => match first.ended.filter(|ended| ended.phase == Phase::Fail) {
            Some(ended) => {
                format!("{client}'s {noun} fails, though all faults are over: {}", ended.reason)
            }
            None => format!("{client}'s {noun} is never answered, though all faults are over"),
        },
        _ => return None,
    })
}

/// An update as a noun, without its key.
fn update_noun(operation: &Operation, result: &Value) -> String {
    match &*operation.function {
        functions::WRITE => format!("write of {}", operation.value),
        functions::DELETE => "deletion".into(),
        functions::INCREMENT if result.as_int().is_some() => format!("increment to {result}"),
        _ => noun(operation),
    }
}

/// The sum of all balances.
pub(super) fn balance_sum(balances: &Value) -> Option<i64> {
    let Value::List(pairs) = balances else { return None };
    let balance = |pair: &Value| match pair {
        Value::List(pair) => Some(pair.get(1)?.as_int().unwrap_or(0)),
        _ => None,
    };
    pairs.iter().map(balance).sum()
}

/// Whether a leader answered clients after another one had been elected in its group, and before the violation.
fn has_two_leaders(run: &RunReport, violation: &ViolationReport) -> bool {
    let answers = run.recording.trace.iter().filter_map(|event| {
        let Fact::History(history) = &event.fact else { return None };
        let sent = run.recording.event(run.recording.event(event.cause)?.cause)?;
        let Fact::Sent { from: Endpoint(from), .. } = sent.fact else { return None };
        (history.phase == Phase::Ok && sent.at.as_nanos() <= violation.at_ns)
            .then_some((sent.at, NodeId(from)))
    });
    let answers: Vec<(Instant, NodeId)> = answers.collect();
    let leaders = &run.overview.leaders;
    let is_deposed =
        |old: &LeaderSpan, new: &LeaderSpan| old.group == new.group && old.node != new.node;
    leaders.iter().enumerate().any(|(index, old)| {
        let next = leaders[index + 1..].iter().find(|new| is_deposed(old, new));
        next.is_some_and(|next| {
            let overlap = next.from..=old.to;
            answers.iter().any(|(at, node)| *node == old.node && overlap.contains(at))
        })
    })
}
