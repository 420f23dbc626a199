//! The operations of clients, their answers, and their retries.

use elara_base::history::{Operation, Phase, Value, functions};
use elara_base::primitives::ids::RequestId;
use elara_base::trace::index::TracedOperation;
use elara_base::words::operations;
use elara_run::report::{Event, Fact, Severity};

use crate::answers::ServedAnswer;
use crate::inquiry::{Draft, Inquiry, elapsed};
use crate::proof::transaction_number;
use crate::{StoryStep, servers};

/// At most this many retries of one request are examined.
pub(super) const RETRIES_MAX: usize = 20;

/// The keys that an operation is about.
pub(super) fn keys(operation: &Operation) -> Vec<Value> {
    match (&*operation.function, &operation.value) {
        (functions::BALANCES, Value::List(accounts)) => accounts.to_vec(),
        (functions::TRANSACTION, steps) => {
            steps.elements().iter().filter_map(|step| step.elements().get(1).cloned()).collect()
        }
        _ => vec![operation.key.clone()],
    }
}

/// One step for each operation of the proof, in the order of [`Inquiry::named`].
pub(super) fn operations<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let Some((wrong, others)) = inquiry.named.split_first() else { return Vec::new() };
    let mut steps = vec![explained_step(inquiry, wrong)];
    steps.extend(others.iter().map(|it| step(inquiry, it)));
    if inquiry.proof.dependencies.is_some() {
        for (step, operation) in steps.iter_mut().zip(&inquiry.named) {
            step.subject += &format!(" (T{})", transaction_number(&inquiry.named, operation));
        }
    }
    if inquiry.run.overview.has_servers {
        servers::explain_answers(inquiry, &mut steps);
    }
    steps.into_iter().map(Draft::from).collect()
}

/// The step for the first operation of the proof, with the fact that should have prevented its answer.
fn explained_step(inquiry: &Inquiry<'_>, operation: &TracedOperation<'_>) -> StoryStep {
    let mut step = step(inquiry, operation);
    let (Some(violation), Some(_)) = (inquiry.violation, operation.succeeded()) else {
        return step;
    };
    let Some(answer) = ServedAnswer::find(inquiry, operation) else { return step };
    if violation.severity() == Severity::NoAnswer {
        answer.explain_slow(&mut step);
    } else if let Some(missed) = inquiry.proof.missed {
        answer.explain_stale(missed, &mut step);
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
            None if invoked.operation.is_read() || reads_in_transaction(&invoked.operation) => {
                let result = operations::result(&invoked.operation, &ended.operation.value);
                format!("; {responder} answers {result} after {after}")
            }
            None => format!("; {responder} acknowledges it after {after}"),
        },
        Phase::Fail => format!("; after {after} it has failed{reason}"),
        Phase::Info | Phase::Invoke => format!("; after {after} its outcome is unknown{reason}"),
    };
    step
}

fn reads_in_transaction(operation: &Operation) -> bool {
    operation.function == functions::TRANSACTION
        && (operation.function.definition().observes)(operation)
}

/// A step for each retry that put a request into the log again.
pub(super) fn retries<'a>(inquiry: &'a Inquiry<'a>, request: RequestId) -> Vec<Draft<'a>> {
    let is_append = |event: &&Event| event.claim().is_some_and(|(_, it)| it.entry().is_some());
    let mut logged = inquiry.index.arrivals(request);
    logged.truncate(RETRIES_MAX);
    logged.retain(|it| {
        it.number <= inquiry.last && inquiry.index.handler_of(it).iter().any(is_append)
    });
    logged.windows(2).filter_map(|pair| retry(inquiry, pair[0], pair[1])).collect()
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
        let to = if asked == node {
            "it again".into()
        } else {
            format!("again, now {}", words.node(node))
        };
        step.subject = words.endpoint(*client);
        step.text = format!("had asked {}{reason} and asks {to}", words.node(asked));
    });
    draft.step.events.push(second.cause);
    Some(draft)
}
