//! The step of a transaction on a database. Its sentence has the result of the whole, and each
//! statement gets a line with its answer. A single statement is only a sentence.
//!
//! The times in the sentence count from the first byte of the transaction.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::trace::Event;
use elara_base::words::{Sentence, count_of, format_duration};

use crate::render::Renderer;
use crate::requests::{LATE, late_read};
use crate::traffic::{AbortKind, Outcome, Statement, Transaction, Transfer};

/// A longer transaction shows its first and its last statements.
const STATEMENTS_MAX: usize = 12;

impl Renderer<'_> {
    /// The numbers of the events of its step: its first note, and the first packets of the shown
    /// requests and answers, so that a page draws them.
    pub(crate) fn events_of_transaction(&self, transaction: &Transaction<'_>) -> Vec<u64> {
        let (first, _, last) = shown(&transaction.statements);
        let transfers = first.iter().chain(last).flat_map(|it| it.request.iter().chain(&it.answer));
        let mut writes: Vec<&Event> = transfers.map(|transfer| transfer.written).collect();
        writes.sort_by_key(|write| write.number);
        writes.dedup_by_key(|write| write.number);

        let packets = writes.into_iter().filter_map(|write| self.packet_of(write)).flatten();
        [transaction.begin().number].into_iter().chain(packets).collect()
    }

    /// The sentence of a transaction, and the lines of its statements.
    pub(crate) fn describe_transaction(
        &self,
        transaction: &Transaction<'_>,
    ) -> (Sentence, Vec<String>) {
        let client = self.words.endpoint(transaction.client.into());
        let server = self.words.endpoint(transaction.server.into());
        let sentence = |subject, clause| Sentence { subject, clause, detail: String::new() };

        let (mut clauses, lines) = match &transaction.statements[..] {
            [Statement { request: None, answer: Some(push), .. }] => {
                let fate = if push.read.is_none() { ", which never reads it" } else { "" };
                let clause = format!("sends `{}` to {client}{fate}", push.text);
                return (sentence(server, clause), Vec::new());
            }
            [single] if transaction.outer.is_none() => {
                (single_clauses(single, &server), Vec::new())
            }
            all => (opening_clauses(transaction, &server), lines(all, &server)),
        };
        clauses.extend(fate(transaction, &client));
        (sentence(client, clauses.join("; ")), lines)
    }
}

/// The first statements that are shown, the number of those that are not, and the last ones.
fn shown<'s, 'a>(all: &'s [Statement<'a>]) -> (&'s [Statement<'a>], usize, &'s [Statement<'a>]) {
    if all.len() <= STATEMENTS_MAX {
        return (all, 0, &[]);
    }
    let count = STATEMENTS_MAX / 2;
    (&all[..count], all.len() - 2 * count, &all[all.len() - count..])
}

fn after(start: &Event, event: &Event) -> String {
    match event.at.since(start.at) {
        Duration::ZERO => "at once".to_owned(),
        wait => format!("after {}", format_duration(wait)),
    }
}

/// The clauses about a statement that is a transaction of its own, until its answer.
fn single_clauses(statement: &Statement<'_>, server: &str) -> Vec<String> {
    let request = statement.request.as_ref().expect("it is no push");
    let after = |event| after(request.written, event);

    let mut clauses = vec![format!("sends `{}` to {server}", request.text)];
    clauses.extend(late_read(request).map(|read| format!("{server} reads it {}", after(read))));
    clauses.push(match &statement.answer {
        Some(Transfer { text, written, .. }) => {
            format!("{server} answers `{text}` {}", after(written))
        }
        None if request.read.is_none() => format!("{server} never reads it"),
        None => format!("{server} gives no full answer"),
    });
    clauses
}

/// The clauses about the start and the result of a transaction whose statements follow.
fn opening_clauses(transaction: &Transaction<'_>, server: &str) -> Vec<String> {
    let start = match transaction.outer {
        None => format!("begins a transaction on {server}"),
        Some(outer) => format!(
            "begins a transaction on {server}, on a connection on which the one from {} is still \
             open",
            format_duration(outer.at.since(Instant::ZERO)),
        ),
    };

    let end = after(transaction.begin(), transaction.end());
    let result = match transaction.outcome {
        Outcome::Committed if transaction.outer.is_some() => format!("{server} commits both {end}"),
        Outcome::Committed => format!("{server} commits it {end}"),
        Outcome::RolledBack => format!("{server} rolls it back {end}"),
        Outcome::Discarded => format!("{server} discards it {end}"),
        Outcome::Ended => format!("it ends {end}"),
        Outcome::Unanswered => format!("its last request, sent {end}, gets no full answer"),
        Outcome::Open => return vec![format!("{start}, and leaves it open")],
    };
    vec![start, result]
}

/// The clauses about a client that does not get the last answer in time, or leaves a transaction
/// open.
fn fate(transaction: &Transaction<'_>, client: &str) -> Vec<String> {
    let after = |event| after(transaction.begin(), event);
    let answer = transaction.last().answer.as_ref();
    let is_open = transaction.outcome == Outcome::Open;

    let mut clauses = Vec::new();
    let noun = if transaction.statements.len() == 1 { "that" } else { "the last answer" };
    if let Some(read) = answer.and_then(late_read) {
        clauses.push(format!("{client} reads {noun} only {}", after(read)));
    } else if answer.is_some_and(|answer| answer.read.is_none()) {
        clauses.push(format!("{client} never reads {noun}"));
    }
    if is_open && transaction.statements.len() == 1 && transaction.outer.is_none() {
        clauses.extend(answer.map(|_| format!("{client} leaves the transaction open")));
    }

    if let Some(close) = transaction.closed
        && (is_open || answer.is_none_or(|answer| answer.read.is_none()))
    {
        let verb = if close.kind == AbortKind::CloseAfterPeer { "loses" } else { "closes" };
        clauses.push(format!("{client} {verb} the connection {}", after(close.note)));
    }
    clauses
}

fn lines(all: &[Statement<'_>], server: &str) -> Vec<String> {
    let (first, hidden, last) = shown(all);
    let line_at = |position: usize| {
        let previous = position.checked_sub(1).map(|previous| &all[previous]);
        line(&all[position], previous, position + 1 == all.len(), server)
    };

    let mut lines: Vec<String> = (0..first.len()).map(line_at).collect();
    if hidden > 0 {
        lines.push(format!("({} not shown)", count_of(hidden as u64, "statement")));
    }
    lines.extend((all.len() - last.len()..all.len()).map(line_at));
    lines
}

/// For example `300 ms later: UPDATE jobs SET done = true -> UPDATE 1 (after 80 ms)`. The sentence
/// has the fate of the answer to the statement that `is_last`.
fn line(
    statement: &Statement<'_>,
    previous: Option<&Statement<'_>>,
    is_last: bool,
    server: &str,
) -> String {
    let begin = statement.begin();
    let idle_since = previous.map(|previous| match &previous.answer {
        Some(answer) => answer.read.unwrap_or(answer.written),
        None => previous.begin(),
    });
    let pause = idle_since.map(|since| begin.at.since(since.at)).filter(|pause| *pause > LATE);
    let pause = pause.map(|it| format!("{} later: ", format_duration(it))).unwrap_or_default();

    let (request, answer) = match (&statement.request, &statement.answer) {
        (Some(request), Some(answer)) => (request, answer),
        (Some(Transfer { text, read: None, .. }), None) => {
            return format!("{pause}{text} -> ({server} never reads it)");
        }
        (Some(request), None) => return format!("{pause}{} -> (no full answer)", request.text),
        (None, answer) => {
            let text = answer.as_ref().map_or("", |answer| &answer.text);
            return format!("{pause}{server} sends {text}");
        }
    };

    let mut remarks = Vec::new();
    if answer.written.at.since(begin.at) > LATE {
        remarks.push(format!("answered {}", after(begin, answer.written)));
    }
    if let Some(read) = late_read(answer).filter(|_| !is_last) {
        remarks.push(format!("read {}", after(begin, read)));
    }
    let remarks =
        if remarks.is_empty() { String::new() } else { format!(" ({})", remarks.join(", ")) };

    // The answer to `BEGIN` is `BEGIN`.
    if request.text.trim_end_matches(';').eq_ignore_ascii_case(&answer.text) {
        return format!("{pause}{}{remarks}", request.text);
    }
    format!("{pause}{} -> {}{remarks}", request.text, answer.text)
}
