//! The operations of clients, their answers, and their retries.

use elara_base::claim::Claim;
use elara_base::history::{Operation, Phase, Value, functions};
use elara_base::trace::index::TracedOperation;
use elara_base::words::operations;
use elara_run::report::{Event, Fact, Severity};

use crate::answers::ServedAnswer;
use crate::headline::is_still_read;
use crate::inquiry::{Draft, Inquiry, elapsed};
use crate::staleness::{StaleRead, returned};
use crate::{StepSeverity, StoryStep, servers};

/// If a run has at most this many operations, all of them are shown.
const ALL_SHOWN_MAX: usize = 6;
/// At most this many retries of one request are examined.
pub(super) const RETRIES_MAX: usize = 20;

/// The keys that an operation is about.
pub(super) fn keys(operation: &Operation) -> Vec<Value> {
    match (&*operation.function, &operation.value) {
        (functions::BALANCES, Value::List(accounts)) => accounts.to_vec(),
        _ => vec![operation.key.clone()],
    }
}

/// The operations that the story is about, and those that show why their answers are wrong.
pub(super) fn operations<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let mut steps: Vec<StoryStep> = Vec::new();
    let mut is_stale = false;
    for operation in &inquiry.named {
        let stale = StaleRead::of(inquiry, operation)
            .filter(|_| inquiry.severity() == Some(Severity::WrongAnswer));
        steps.push(explained_step(inquiry, operation, stale.as_ref()));
        is_stale |= stale.is_some();
        let others = match stale {
            Some(stale) => stale.sources.into_iter().chain([stale.missed]).collect(),
            None => Vec::from_iter(source(inquiry, operation)),
        };
        steps.extend(others.into_iter().map(|other| step(inquiry, other)));
    }
    let all = inquiry.index.operations();
    let all = &all[..all.partition_point(|it| it.begin.number <= inquiry.last)];
    let is_client =
        |it: &&TracedOperation<'_>| it.invoked.client.index() < inquiry.run.overview.clients.len();
    // Other reads matter if they show a loss, or if no single write contradicts the read.
    let needs_reads = inquiry.severity().is_none_or(|it| it == Severity::DataLoss)
        || inquiry.is_of("linearizability") && !is_stale;
    if all.iter().filter(is_client).nth(ALL_SHOWN_MAX).is_none() {
        for other in all.iter().filter(is_client) {
            let operation = &other.invoked.operation;
            let reads = operation.is_read() && operation.function != functions::TRANSACTION;
            let has_key = inquiry.named.iter().any(|it| it.invoked.operation.key == operation.key);
            if (!reads || needs_reads && other.end.is_some())
                && (has_key || inquiry.named.is_empty())
            {
                steps.push(step(inquiry, other));
            }
        }
    }
    if inquiry.run.overview.has_servers {
        let unexplained = inquiry.is_of("linearizability") && !is_stale;
        steps.extend(
            servers::last_update(inquiry).filter(|_| unexplained).map(|it| step(inquiry, it)),
        );
        servers::explain_answers(inquiry, &mut steps);
    }
    steps.into_iter().map(Draft::from).collect()
}

/// The last write of the value that a read returned.
fn source<'a>(
    inquiry: &Inquiry<'a>,
    read: &TracedOperation<'a>,
) -> Option<&'a TracedOperation<'a>> {
    let (value, (end, _)) = (returned(read)?, read.end?);
    let earlier = inquiry.index.operations_on(&read.invoked.operation.key, end.number);
    earlier.into_iter().rfind(|it| {
        it.invoked.operation.function == functions::WRITE && it.invoked.operation.value == *value
    })
}

/// The step for an operation that the violation names, with the fact that should have prevented its answer.
fn explained_step(
    inquiry: &Inquiry<'_>,
    operation: &TracedOperation<'_>,
    stale: Option<&StaleRead<'_>>,
) -> StoryStep {
    let mut step = step(inquiry, operation);
    let (Some(violation), Some(_)) = (inquiry.violation, operation.succeeded()) else {
        return step;
    };
    let Some(answer) = ServedAnswer::find(inquiry, operation) else { return step };
    if inquiry.is_of("durability") {
        answer.explain_premature(&mut step);
        if step.severity == StepSeverity::None && !is_still_read(inquiry.run, violation) {
            step.text.push_str(", and it is lost later");
            step.grounds.push(inquiry.final_event());
        }
    } else if violation.severity() == Severity::NoAnswer {
        answer.explain_slow(&mut step);
    } else if let Some(stale) = stale {
        answer.explain_stale(stale.missed, &mut step);
    }
    step
}

/// An operation and its outcome, even if that came after the end of the story.
pub(super) fn step(inquiry: &Inquiry<'_>, operation: &TracedOperation<'_>) -> StoryStep {
    let TracedOperation { begin, invoked, end } = *operation;
    let mut step = StoryStep { at: begin.at, events: vec![begin.number], ..StoryStep::default() };
    inquiry.retell(begin, &mut step);
    let has_servers = inquiry.run.overview.has_servers;
    // A command may ask many servers, and its end is not the answer of one.
    let is_command = has_servers && invoked.operation.function == functions::RUN;
    if is_command && invoked.operation.value == Value::Nil {
        step.text = "starts its command".into();
    } else if has_servers && !is_command && operation.succeeded().is_none() {
        let asked = servers::asked(inquiry, operation, &mut step);
        step.text += &asked;
    }
    let Some((end, ended)) = end else {
        // The program of a client may have got errors, after which it was asked again.
        step.text += if has_servers { ", and gets no result" } else { ", and gets no answer" };
        step.grounds.push(inquiry.final_event());
        return step;
    };
    if crate::programs::failed_command(inquiry) == Some(end) {
        return step;
    }
    step.events.push(end.number);
    let responder = if has_servers {
        servers::responder(inquiry, operation, &mut step)
    } else {
        let message = inquiry.causing_message(end);
        step.grounds.extend(message.map(|(arrival, ..)| arrival.number));
        message.map(|(_, from, _)| inquiry.words.endpoint(from))
    };
    let responder = responder.unwrap_or_else(|| "the system".into());
    let after = elapsed(invoked.at, ended.at);
    let reason =
        if ended.reason.is_empty() { String::new() } else { format!(" ({})", ended.reason) };
    step.text += &match ended.phase {
        Phase::Ok if is_command => format!("; it succeeds after {after}"),
        Phase::Ok => match operations::answer(&invoked.operation, &ended.operation) {
            Some(answer) => format!("; {responder} answers {answer} after {after}"),
            // A transaction that finds nothing is answered with its own text.
            None if invoked.operation.is_read() => {
                format!("; {responder} answers {} after {after}", ended.operation.value)
            }
            None => format!("; {responder} acknowledges it after {after}"),
        },
        Phase::Fail => format!("; after {after} it has failed{reason}"),
        Phase::Info | Phase::Invoke => format!("; after {after} its outcome is unknown{reason}"),
    };
    step
}

/// A step for each retry that put a request of the story into the log again.
pub(super) fn retries<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let is_append = |event: &&Event| matches!(event.fact, Fact::Claimed(Claim::Append { .. }));
    let mut drafts = Vec::new();
    for operation in &inquiry.named {
        let mut logged = inquiry.index.arrivals(operation.invoked.request);
        logged.truncate(RETRIES_MAX);
        logged.retain(|it| {
            it.number <= inquiry.last && inquiry.index.handler_of(it).iter().any(is_append)
        });
        drafts.extend(logged.windows(2).filter_map(|pair| retry(inquiry, pair[0], pair[1])));
    }
    drafts
}

/// The step of a client whose request arrives for the second time; `None` if the network has duplicated it.
fn retry<'a>(inquiry: &'a Inquiry<'a>, first: &'a Event, second: &'a Event) -> Option<Draft<'a>> {
    let sending = |arrival: &Event| inquiry.index.event(inquiry.index.event(arrival.cause)?.cause);
    let sent = sending(second).filter(|sent| sent.number > first.number)?;
    let (Fact::Sent { from: client, .. }, Some(asked), Some(node)) =
        (&sent.fact, first.node, second.node)
    else {
        return None;
    };
    let mut draft = Draft::new(sent, move |step| {
        let meanwhile =
            inquiry.index.after(first.number).iter().take_while(|it| it.number < sent.number);
        let mut answers = meanwhile.filter(|it| it.node == Some(asked));
        let lost = answers.find(|it| matches!(it.fact, Fact::Lost { to, .. } if to == *client));
        step.grounds.extend(lost.into_iter().chain([first]).map(|event| event.number));
        let reason = if lost.is_some() { ", whose answer was lost," } else { "" };
        let words = inquiry.words;
        let to = if asked == node { "it".into() } else { words.node(node) };
        step.subject = words.endpoint(*client);
        step.text = format!("had asked {}{reason} and asks {to} again", words.node(asked));
    });
    draft.step.events.push(second.cause);
    Some(draft)
}
