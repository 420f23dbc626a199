//! The operations of clients, their answers, and their retries.

use crate::kernel::sorted::SortedMap;
use std::time::Duration;

use crate::claim::Claim;
use crate::history::{HistoryEvent, Operation, Phase, Value, functions};
use crate::kernel::ids::RequestId;
use crate::kernel::time::Instant;
use crate::run::report::{Event, Fact, RunReport, Severity, ViolationReport};
use crate::story::answers::ServedAnswer;
use crate::story::causes::{causing_message, elapsed_text};
use crate::story::headline::balance_sum;
use crate::story::words::join_list;
use crate::story::{StepSeverity, StoryStep};

/// If a run has at most this many operations, all of them are shown.
const ALL_SHOWN_MAX: usize = 6;
/// At most this many of the operations that a violation names are shown.
const NAMED_MAX: usize = 2;

pub(super) struct ClientOperation<'a> {
    pub invoked: &'a HistoryEvent,
    /// Its end, even if that was after the violation.
    pub ended: Option<&'a HistoryEvent>,
}

/// The operations that a violation is about, as steps, and their keys.
pub(super) fn steps(run: &RunReport, violation: &ViolationReport) -> (Vec<StoryStep>, Vec<Value>) {
    let all = operations(run, Instant::from_nanos(violation.at_ns));
    let relevant = relevant(run, &all, violation);
    let mut keys: Vec<Value> = relevant.iter().flat_map(|it| keys(&it.invoked.operation)).collect();
    keys.sort_unstable();
    keys.dedup();
    let is_relevant =
        |operation: &ClientOperation<'_>| relevant.iter().any(|it| std::ptr::eq(*it, operation));
    // Other reads matter if they show a loss, or if no single write contradicts the read.
    let needs_reads = violation.severity() == Severity::DataLoss
        || violation.checker == "linearizability" && stale_read(run, violation).is_none();
    let is_shown = |it: &&ClientOperation<'_>| {
        let operation = &it.invoked.operation;
        let reads = is_read(it.invoked) || operation.function == functions::BALANCES;
        let has_relevant_key =
            relevant.iter().any(|other| other.invoked.operation.key == operation.key);
        let is_useful = !reads || needs_reads && it.ended.is_some();
        is_relevant(it)
            || all.len() <= ALL_SHOWN_MAX && is_useful && (has_relevant_key || relevant.is_empty())
    };
    let events = HistoryEvents::new(run);
    let steps = all.iter().filter(is_shown).map(|operation| {
        if is_relevant(operation) {
            explained_step(run, &all, operation, violation, &events)
        } else {
            step(run, operation, &events)
        }
    });
    (steps.collect(), keys)
}

/// The step for an operation, with the fact that should have prevented its answer.
fn explained_step(
    run: &RunReport,
    all: &[ClientOperation<'_>],
    operation: &ClientOperation<'_>,
    violation: &ViolationReport,
    events: &HistoryEvents<'_>,
) -> StoryStep {
    let mut step = step(run, operation, events);
    let ended = operation.ended.filter(|ended| ended.phase == Phase::Ok);
    let ended = ended.and_then(|ended| events.get(ended));
    let Some(answer) = ended.and_then(|ended| ServedAnswer::find(run, ended)) else { return step };
    let request = operation.invoked.request;
    match violation.severity() {
        Severity::DataLoss if !is_read(operation.invoked) => {
            let problem = answer.why_premature(request).unwrap_or_default();
            if problem.is_empty()
                && violation.checker == "durability"
                && !is_still_read(run, violation)
            {
                step.text.push_str(", and it is lost later");
            }
            step.contradicted_by(problem)
        }
        Severity::NoAnswer => {
            if let Some(meanwhile) = answer.why_slow(operation.invoked.at) {
                step.text.push_str(": ");
                step.text.push_str(&meanwhile);
                step.severity = StepSeverity::Minor;
            }
            step
        }
        _ => {
            let Some(newest) =
                last_required_write(all, operation, staleness_allowed(run, operation))
            else {
                return step;
            };
            if returned(operation) == Some(&newest.invoked.operation.value) {
                return step;
            }
            if let Some((reason, severity)) = answer.why_stale(newest.invoked, operation.invoked.at)
            {
                return step.contradicted_by(reason).with_severity(severity);
            }
            let Some((event, note)) = answer.last_note(request) else { return step };
            let owner = note.partition.and_then(|partition| answer.other_owner(partition));
            let contradicted_by = [note.contradicted_by.clone(), owner.unwrap_or_default()];
            let contradicted_by: Vec<String> =
                contradicted_by.into_iter().filter(|it| !it.is_empty()).collect();
            step.text += &run.with_names(&format!(": it {}", note.text));
            // The last event is the completion of the operation.
            step.events.insert(step.events.len().saturating_sub(1), event);
            step.with_severity(StepSeverity::Minor)
                .contradicted_by(run.with_names(&contradicted_by.join(", and ")))
        }
    }
}

/// The invocation time of the first operation that a violation names; the time of the violation if it names none.
pub(super) fn start_time(run: &RunReport, violation: &ViolationReport) -> Instant {
    let end = Instant::from_nanos(violation.at_ns);
    let all = operations(run, end);
    let first = named_operations(&all, violation).next().map(|first| first.invoked.at);
    first.unwrap_or(end)
}

/// The invocations of an acknowledged write, and of a later read that returned an older value.
pub(super) fn stale_read(run: &RunReport, violation: &ViolationReport) -> Option<(u64, u64)> {
    let all = operations(run, Instant::from_nanos(violation.at_ns));
    let read = named_operations(&all, violation).find(|it| returned(it).is_some())?;
    let newest = last_required_write(&all, read, Duration::ZERO)?;
    let is_stale = returned(read) != Some(&newest.invoked.operation.value);
    let events = HistoryEvents::new(run);
    let event = |history| Some(events.get(history)?.number);
    let both = event(newest.invoked).zip(event(read.invoked));
    both.filter(|_| violation.checker == "linearizability" && is_stale)
}

pub(super) fn is_read(invoked: &HistoryEvent) -> bool {
    invoked.operation.function.starts_with(functions::READ)
}

/// Whether a final read still returns a lost write, from a node that does not follow the last leader.
pub(crate) fn is_still_read(run: &RunReport, violation: &ViolationReport) -> bool {
    let (all, audit) = (operations(run, Instant::MAX), run.audit());
    let mut final_reads = all.iter().filter(|it| it.invoked.at >= audit);
    final_reads.any(|read| {
        named_operations(&all, violation).any(|lost| {
            let (written, read_operation) = (&lost.invoked.operation, &read.invoked.operation);
            written.key == read_operation.key && returned(read) == Some(&written.value)
        })
    })
}

/// The keys that an operation is about.
fn keys(operation: &Operation) -> Vec<Value> {
    match (&*operation.function, &operation.value) {
        (functions::BALANCES, Value::List(accounts)) => accounts.to_vec(),
        _ => vec![operation.key.clone()],
    }
}

/// The operations that were invoked by this time.
pub(super) fn operations(run: &RunReport, end: Instant) -> Vec<ClientOperation<'_>> {
    let mut all: Vec<ClientOperation<'_>> = Vec::new();
    let mut in_flight: SortedMap<u64, usize> = SortedMap::new();
    let clients = run.overview.clients.len();
    let events = run.recording.history.iter().filter(|event| event.client.index() < clients);
    for event in events {
        if event.phase == Phase::Invoke {
            if event.at > end {
                continue;
            }
            in_flight.insert(event.process, all.len());
            all.push(ClientOperation { invoked: event, ended: None });
        } else if let Some(index) = in_flight.remove(&event.process) {
            all[index].ended = Some(event);
        }
    }
    all
}

/// The operations that the violation names. For a read among them, also the write of the value that it returned, and the last
/// write that it had to see.
fn relevant<'a, 'b>(
    run: &RunReport,
    all: &'b [ClientOperation<'a>],
    violation: &'b ViolationReport,
) -> Vec<&'b ClientOperation<'a>> {
    let mut operations: Vec<&ClientOperation<'_>> =
        named_operations(all, violation).take(NAMED_MAX).collect();
    for read in operations.clone() {
        let source =
            updates(all, read).find(|it| Some(&it.invoked.operation.value) == returned(read));
        let newest = last_required_write(all, read, staleness_allowed(run, read));
        operations.extend(source.into_iter().chain(newest));
        // If the time of the write is unknown, an earlier read of the value shows that it is older than the newest one.
        let is_unknown =
            source.is_some_and(|it| it.ended.is_none_or(|end| end.phase == Phase::Info));
        if let Some(newest) = newest.filter(|_| is_unknown) {
            let saw_value = |it: &&ClientOperation<'_>| {
                it.invoked.operation.key == read.invoked.operation.key
                    && returned(it) == returned(read)
                    && it.ended.is_some_and(|end| end.at <= newest.invoked.at)
            };
            operations.extend(all.iter().find(saw_value));
        }
    }
    operations
}

/// The operations that a violation names, the most important one first.
pub(super) fn named_operations<'a, 'b>(
    all: &'b [ClientOperation<'a>],
    violation: &'b ViolationReport,
) -> impl Iterator<Item = &'b ClientOperation<'a>> {
    let requests = violation.found.requests.iter();
    requests
        .filter_map(|request| all.iter().find(|operation| operation.invoked.request == *request))
}

fn returned<'a>(read: &ClientOperation<'a>) -> Option<&'a Value> {
    let ended = read.ended.filter(|ended| is_read(read.invoked) && ended.phase == Phase::Ok)?;
    Some(&ended.operation.value)
}

/// The updates of the same key.
fn updates<'a, 'b>(
    all: &'b [ClientOperation<'a>],
    operation: &ClientOperation<'a>,
) -> impl Iterator<Item = &'b ClientOperation<'a>> {
    let key = &operation.invoked.operation.key;
    all.iter().filter(move |other| other.invoked.operation.key == *key && !is_read(other.invoked))
}

/// The allowed staleness of a read: zero, unless it is a bounded read.
pub(super) fn staleness_allowed(run: &RunReport, read: &ClientOperation<'_>) -> Duration {
    let is_bounded = read.invoked.operation.function == functions::READ_BOUNDED;
    if is_bounded { run.overview.staleness } else { Duration::ZERO }
}

/// The last update of a read's key that ended early enough that the read had to see it.
pub(super) fn last_required_write<'a, 'b>(
    all: &'b [ClientOperation<'a>],
    read: &ClientOperation<'a>,
    age: Duration,
) -> Option<&'b ClientOperation<'a>> {
    returned(read)?;
    let before = |it: &&ClientOperation<'_>| {
        it.ended.is_some_and(|end| end.phase == Phase::Ok && end.at + age <= read.invoked.at)
    };
    updates(all, read).filter(before).max_by_key(|it| it.ended.map(|end| end.at))
}

/// Events of invocations and completions. The phase is part of the key, because a client may send a request at the moment of an
/// answer.
struct HistoryEvents<'a>(SortedMap<(u64, Instant, Phase), &'a Event>);

impl<'a> HistoryEvents<'a> {
    fn new(run: &'a RunReport) -> Self {
        let events = run.recording.trace.iter().filter_map(|event| match &event.fact {
            Fact::History(history) => Some(((history.process, history.at, history.phase), event)),
            _ => None,
        });
        Self(events.collect())
    }

    fn get(&self, history: &HistoryEvent) -> Option<&'a Event> {
        self.0.get(&(history.process, history.at, history.phase)).copied()
    }
}

fn step(run: &RunReport, operation: &ClientOperation<'_>, events: &HistoryEvents<'_>) -> StoryStep {
    let ClientOperation { invoked, ended } = operation;
    let event = |history| events.get(history);
    let answered_by = ended
        .and_then(event)
        .and_then(|event| causing_message(run, event))
        .map_or_else(|| "it".to_owned(), |(from, _)| run.overview.endpoint_name(from));
    let outcome = match ended {
        None => ", and has no answer yet".to_owned(),
        Some(ended) => outcome(invoked, ended, &answered_by),
    };
    let text = format!("{} {}{outcome}", invoked.client, describe(run, &invoked.operation));
    let numbers = [Some(*invoked), *ended].into_iter().flatten().filter_map(event);
    StoryStep::new(invoked.at, text, numbers.map(|event| event.number))
}

fn outcome(invoked: &HistoryEvent, ended: &HistoryEvent, responder: &str) -> String {
    let after = elapsed_text(invoked.at, ended.at);
    match ended.phase {
        Phase::Ok
            if !is_read(invoked)
                && invoked.operation.function != functions::INCREMENT
                && (ended.operation.value == invoked.operation.value
                    || invoked.operation.function == functions::TRANSFER) =>
        {
            format!("; {responder} acknowledges it after {after}")
        }
        Phase::Ok => format!("; {responder} answers {} after {after}", answer(&ended.operation)),
        Phase::Fail => format!("; after {after} it has failed ({})", ended.reason),
        Phase::Info | Phase::Invoke => {
            format!("; after {after} its outcome is unknown ({})", ended.reason)
        }
    }
}

/// The answer to an operation. Balances that are nil are left out.
fn answer(operation: &Operation) -> String {
    let Value::List(pairs) = &operation.value else { return operation.value.to_string() };
    if operation.function != functions::BALANCES {
        return operation.value.to_string();
    }
    let balances = pairs.iter().filter_map(|pair| match pair {
        Value::List(pair) if pair.len() == 2 && pair[1] != Value::Nil => {
            Some(format!("{} for account {}", pair[1], pair[0]))
        }
        _ => None,
    });
    let mut balances: Vec<String> = balances.collect();
    if balances.is_empty() {
        return "that all are empty".to_owned();
    }
    if balances.len() < pairs.len() {
        balances.push("nothing else".to_owned());
    }
    join_list(balances)
}

/// An operation in few words, for pictures.
#[must_use]
pub fn short_request(operation: &Operation) -> String {
    match (&*operation.function, &operation.value) {
        (functions::BALANCES, _) => "balances".to_owned(),
        (functions::TRANSFER, Value::List(values)) if values.len() == 3 => {
            format!("transfer {} from {} to {}", values[2], values[0], values[1])
        }
        _ => operation.to_string(),
    }
}

/// The answer to an operation in few words, for pictures.
#[must_use]
pub fn short_answer(operation: &Operation) -> String {
    match (&*operation.function, balance_sum(&operation.value)) {
        (functions::BALANCES, Some(sum)) => format!("sum {sum}"),
        (functions::TRANSFER, _) => "done".to_owned(),
        _ => operation.value.to_string(),
    }
}

/// An operation as a clause.
fn describe(run: &RunReport, operation: &Operation) -> String {
    let Operation { function, key, value } = operation;
    match (&**function, value) {
        (functions::WRITE, value) => format!("writes {value} to key {key}"),
        (functions::READ, _) => format!("reads key {key}"),
        (functions::READ_BOUNDED, _) => format!("reads key {key}, accepting older data"),
        (functions::READ_SESSION, _) => format!("reads key {key} in its session"),
        (functions::DELETE, _) => format!("deletes key {key}"),
        (functions::INCREMENT, value) => format!("adds {value} to key {key}"),
        (functions::APPEND, value) => format!("appends {value} to key {key}"),
        (functions::SEND, value) => format!("sends {value} to log {key}"),
        (functions::POLL, from) => format!("polls log {key} from offset {from} on"),
        (functions::TRANSFER, Value::List(values)) if values.len() == 3 => {
            format!("moves {} from account {} to account {}", values[2], values[0], values[1])
        }
        (functions::BALANCES, _) => "reads all accounts".to_owned(),
        (functions::CAS, Value::List(values)) if values.len() == 2 => {
            format!("sets key {key} from {} to {}", values[0], values[1])
        }
        (_, value) => {
            let argument = if *value == Value::Nil { String::new() } else { format!("({value})") };
            // Some functions have no key.
            let has_keys = run.invoked().any(|(_, other)| {
                other.operation.function == *function && other.operation.key != *key
            });
            let on = if has_keys { format!(" on key {key}") } else { String::new() };
            format!("calls {function}{argument}{on}")
        }
    }
}

/// A step for each retry that put a request of the violation into the log again.
pub(super) fn retries(run: &RunReport, violation: &ViolationReport) -> Vec<StoryStep> {
    let end = Instant::from_nanos(violation.at_ns);
    let requests = &violation.found.requests;
    let mut steps = Vec::new();
    let mut arrived: SortedMap<u64, RequestId> = SortedMap::new();
    let mut logged: SortedMap<RequestId, &Event> = SortedMap::new();
    for event in run.recording.events_until(end) {
        match event.fact {
            Fact::Requested(request) if requests.contains(&request) => {
                arrived.insert(event.cause, request);
            }
            Fact::Claimed(Claim::Append { .. }) => {
                let Some(request) = arrived.remove(&event.cause) else { continue };
                let Some(first) = logged.insert(request, event) else { continue };
                steps.extend(retry(run, first, event));
            }
            _ => {}
        }
    }
    steps
}

fn retry(run: &RunReport, first: &Event, second: &Event) -> Option<StoryStep> {
    let delivered = run.recording.event(second.cause)?;
    let sent = run.recording.event(delivered.cause)?;
    let client = run.endpoint_of(sent)?;
    let (first_node, second_node) =
        (run.overview.name(first.node?), run.overview.name(second.node?));
    let answer_lost = run
        .recording
        .events_from(first.number)
        .iter()
        .take_while(|it| it.number < sent.number)
        .any(|event| matches!(event.fact, Fact::Lost { to, kind: "reply", .. } if to == client));
    let reason = if answer_lost { "whose answer was lost" } else { "which has not answered yet" };
    let to = if first_node == second_node { "it".into() } else { second_node };
    let text = format!(
        "{} had asked {first_node}, {reason}, and asks {to} again",
        run.overview.endpoint_name(client)
    );
    Some(StoryStep::new(sent.at, text, [sent.number, delivered.number]))
}
