//! The violation in a few words, as a client sees it: an old value, lost writes, or no answer.

use elara_base::history::{Operation, Phase, Value, functions, logs};
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TracedOperation;
use elara_base::words::operations::{answer, noun};
use elara_base::words::{format_duration, with_thousands_separators};
use elara_run::report::{Bank, Event, LeaderSpan, RunReport, Severity, ViolationReport};

use crate::StoryStep;
use crate::answers::{ServedAnswer, log_entry_of};
use crate::inquiry::{Inquiry, elapsed, loses_synced, loses_unsynced};
use crate::staleness::{StaleRead, replaced, returned};

/// At most this many lost writes are compared with the leaders of their time.
const ANSWERS_MAX: usize = 1_000;

/// The violation, prefixed with "Split brain" or "Power failure" where that applies. `None` if it cannot be put in the terms of
/// a client.
pub(super) fn headline(
    inquiry: &Inquiry<'_>,
    violation: &ViolationReport,
    steps: &[StoryStep],
) -> Option<String> {
    let problem = inquiry.proof.headline.clone().or_else(|| problem(inquiry, violation))?;
    Some(match violation.severity() {
        Severity::DataLoss if is_lost_with_power(inquiry, steps) => {
            format!("Power failure: {problem}")
        }
        Severity::DataLoss | Severity::WrongAnswer
            if has_two_leaders(inquiry, violation, steps) =>
        {
            format!("Split brain: {problem}")
        }
        _ => problem,
    })
}

/// The violation without its cause.
fn problem(inquiry: &Inquiry<'_>, violation: &ViolationReport) -> Option<String> {
    let request = *violation.found.requests.first()?;
    let first = inquiry.index.operation(request)?;
    let (client, operation) =
        (inquiry.words.client(first.invoked.client), &first.invoked.operation);
    let noun = noun(operation);
    Some(match &*violation.checker {
        "linearizability" => match StaleRead::of(inquiry, first) {
            Some(stale) => stale_read(inquiry, first, &stale)?,
            None => unexplained_answer(inquiry, first, "order of the operations")?,
        },
        "snapshot-read" if operation.function == functions::BALANCES => {
            let sum = Bank::total(&first.succeeded()?.operation.value).filter(|sum| *sum != 0)?;
            format!("{client} reads accounts that add up to {sum}, not to 0")
        }
        "no-lost-update" if violation.found.requests.len() > 1 => {
            format!("{client}'s acknowledged {noun} is lost")
        }
        "durability" => {
            let count = violation.found.requests.len() as u64;
            let lost = match count {
                1 => format!("{client}'s acknowledged {noun}"),
                _ => format!("{} acknowledged writes", with_thousands_separators(count)),
            };
            let or_else = if inquiry.has_misplaced_write() { " or at a wrong index" } else { "" };
            match (is_still_read(inquiry.run, violation), count) {
                (true, _) => format!("the last leader lacks {lost}"),
                (false, 1) => format!("{lost} is lost{or_else}"),
                (false, _) => format!("{lost} are lost{or_else}"),
            }
        }
        _ => return None,
    })
}

/// The headline for an answer that no `order` explains.
pub(super) fn unexplained_answer(
    inquiry: &Inquiry<'_>,
    wrong: &TracedOperation<'_>,
    order: &str,
) -> Option<String> {
    let answer = answer(&wrong.invoked.operation, &wrong.succeeded()?.operation);
    let outcome = answer.map_or_else(|| "succeeds".to_owned(), |it| format!("returns {it}"));
    let request = inquiry.words.request(wrong.invoked.request);
    Some(format!("{request} {outcome}, which no {order} explains"))
}

/// `3 ms after`, or `right after`.
pub(super) fn time_after(earlier: Instant, later: Instant) -> String {
    if earlier == later {
        "right after".into()
    } else {
        format!("{} after", elapsed(earlier, later))
    }
}

pub(super) fn stale_read(
    inquiry: &Inquiry<'_>,
    read: &TracedOperation<'_>,
    stale: &StaleRead<'_>,
) -> Option<String> {
    let (update, acknowledged) = (stale.missed.invoked, stale.missed.ended()?);
    let after = time_after(acknowledged.at, read.invoked.at);
    let update_noun = match (&*update.operation.function, &acknowledged.operation.value) {
        (functions::WRITE, value) => format!("write of {value}"),
        (functions::DELETE, _) => "deletion".into(),
        (functions::INCREMENT, Value::Int(sum)) => format!("increment to {sum}"),
        _ => noun(&update.operation),
    };
    let allowed = match stale.allowed {
        bound if bound.is_zero() => String::new(),
        bound => format!(", though the staleness bound is {}", format_duration(bound)),
    };
    let [reader, writer] =
        [read.invoked.client, update.client].map(|client| inquiry.words.client(client));
    let key = &update.operation.key;
    let finds = match returned(read) {
        Some(value) => format!("{reader} reads {value} from key {key}"),
        None => format!("{reader}'s CAS finds {} in key {key}", replaced(read)?),
    };
    Some(format!("{finds}, {after} {writer}'s {update_noun} was acknowledged{allowed}"))
}

/// Whether a final read still returns a lost write, from a node that does not follow the last leader. The run must have its
/// history.
#[must_use]
pub fn is_still_read(run: &RunReport, violation: &ViolationReport) -> bool {
    let (history, audit) = (&run.recording.history, run.audit());
    let lost: SortedSet<RequestId> = violation.found.requests.iter().copied().collect();
    let (mut invoked, mut updates, mut last_updates) =
        (SortedMap::new(), Vec::new(), SortedMap::new());
    for event in history {
        let Operation { key, value: result, .. } = &event.operation;
        if event.phase == Phase::Invoke {
            invoked.insert(event.process, event);
        } else if let Some(call) =
            invoked.remove(&event.process).filter(|_| event.phase == Phase::Ok)
        {
            if !call.operation.is_read() {
                last_updates.insert(key, call.request);
                updates.extend(lost.contains(&call.request).then_some((call, result)));
            } else if call.at >= audit
                && updates.iter().any(|(update, answer)| {
                    let is_last = last_updates.get(key) == Some(&update.request);
                    update.operation.key == *key
                        && shows(result, &update.operation, answer, is_last)
                })
            {
                return true;
            }
        }
    }
    false
}

/// Whether the result of a read shows an update that had this answer. Sums and deletions are not
/// unique, so they show only the last update of a key.
fn shows(read: &Value, update: &Operation, answer: &Value, is_last: bool) -> bool {
    match &*update.function {
        functions::CAS => update.value.elements().last() == Some(read),
        functions::APPEND => read.elements().contains(&update.value),
        functions::SEND => logs::events(read).any(|(_, event)| *event == update.value),
        functions::INCREMENT => is_last && read == answer,
        functions::DELETE => is_last && *read == Value::Nil,
        _ => *read == update.value,
    }
}

/// Whether a step tells of a power failure that has taken a copy of the first lost write.
fn is_lost_with_power(inquiry: &Inquiry<'_>, steps: &[StoryStep]) -> bool {
    let entry =
        inquiry.named.first().and_then(|it| log_entry_of(inquiry.index, it.invoked.request));
    let copies =
        entry.zip(inquiry.index.event(inquiry.last)).map(|(it, now)| inquiry.copies(it, now));
    let mut lost = copies.iter().flatten().filter(|copy| copy.is_lost_in_restart());
    lost.any(|copy| {
        inquiry.disk_failures.iter().any(|loss| {
            (loses_synced(loss) || loses_unsynced(loss) && inquiry.loses_unsynced_copy(copy))
                && loss.node == Some(copy.node)
                && steps.iter().any(|step| step.has_event(loss.number))
        })
    })
}

/// Whether a leader answered one of the operations of a violation while another node claimed to lead its group too.
fn has_two_leaders(
    inquiry: &Inquiry<'_>,
    violation: &ViolationReport,
    steps: &[StoryStep],
) -> bool {
    let is_contested = |answer: ServedAnswer<'_>| {
        let at = answer.sent().at;
        let leaders =
            inquiry.run.overview.leaders.iter().filter(|span| span.from <= at && at <= span.to);
        let is_rival = |own: &LeaderSpan, other: &LeaderSpan| {
            own.group == other.group && own.node != other.node
        };
        let mut own = leaders.clone().filter(|own| own.node == answer.node());
        own.any(|own| leaders.clone().any(|other| is_rival(own, other)))
    };
    // Of the operations around a wrong answer, only the first one is wrong. And further lost writes
    // count only if the story of the first one has a change of leader.
    let is_shown = |claim: &&Event| steps.iter().any(|step| step.has_event(claim.number));
    let has_election = inquiry.elections.iter().any(is_shown);
    let count =
        if violation.severity() == Severity::DataLoss && has_election { ANSWERS_MAX } else { 1 };
    let requests = violation.found.requests.iter().take(count);
    let operations = requests.filter_map(|request| inquiry.index.operation(*request));
    operations.filter_map(|it| ServedAnswer::find(inquiry, it)).any(is_contested)
}
