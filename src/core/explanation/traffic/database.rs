//! The transactions on a connection to a database, in terms that Postgres and Redis share.
//!
//! A decoder turns the two directions of a connection into [`Command`]s, whose texts have no
//! secrets. This module groups them into transactions, and ties their bytes to the notes of the
//! sockets. A command outside a transaction is one of its own.
//!
//! No crate does the decoding. `postgres-protocol` reads only what a server sends, and
//! `redis-protocol` nests without a limit. Either would add more crates than there are files here.

use std::ops::Range;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::trace::Event;
use elara_base::words::payloads::mentions_secret;

use crate::traffic::{Abort, Socket, Transfer, note_at};

/// It stands for a secret.
pub(super) const HIDDEN: &str = "***";
/// The number of characters that are shown of a statement or of its answer.
const STATEMENT_MAX: usize = 260;
/// The same for one value. A UUID fits.
pub(super) const VALUE_MAX: usize = 40;
/// The number of rows or elements of an answer that are shown.
pub(super) const ROWS_MAX: usize = 4;

/// A request with its answer, or a message that the server sends by itself.
#[derive(Clone, Debug, Default)]
pub(super) struct Command {
    pub request: Option<Part>,
    pub answer: Option<Part>,
    pub meaning: Meaning,
    /// Whether it begins a transaction while another one is open.
    pub is_nested: bool,
    /// The result of its transaction, if it is the last command of that.
    pub end: Option<Outcome>,
}

/// A request or an answer in the bytes of one direction.
#[derive(Clone, Debug, Default)]
pub(super) struct Part {
    pub text: String,
    /// It is not empty.
    pub range: Range<usize>,
}

/// The facts about a statement by which heuristics select it. No sentence relies on them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meaning {
    /// Its text without the values.
    pub shape: String,
    /// Its arguments, and then the first values of its answer.
    pub values: Vec<String>,
    /// The number of the arguments.
    pub arguments: usize,
    pub access: Option<Access>,
    pub has_changed: bool,
    pub has_failed: bool,
}

impl Meaning {
    pub fn returned(&self) -> &[String] {
        &self.values[self.arguments..]
    }
}

/// The data that a simple statement uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Access {
    pub kind: AccessKind,
    /// The table, or the key of Redis.
    pub object: String,
    /// The values that select the rows.
    pub row: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessKind {
    /// It reads without a lock.
    Read,
    /// It stores a value that the client has computed.
    Overwrite,
    /// The server computes the new value.
    Change,
}

/// The result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Committed,
    RolledBack,
    /// Redis has run none of its queued commands.
    Discarded,
    /// It has ended, but the answers do not say that all or nothing of it has taken effect.
    Ended,
    /// The request that would end it has no answer.
    Unanswered,
    /// The client has sent no such request.
    Open,
}

/// The statements from a `BEGIN` or `MULTI` to its end, or a single one. A second `BEGIN` starts
/// another `Transaction`, since another handler may have sent it.
pub(crate) struct Transaction<'a> {
    /// The machine of a client program has the number of its endpoint.
    pub client: NodeId,
    pub server: NodeId,
    pub connection: u64,
    /// There is at least one.
    pub statements: Vec<Statement<'a>>,
    pub outcome: Outcome,
    /// The start of the transaction that was still open when this one began.
    pub outer: Option<&'a Event>,
    /// The client's end of the connection, if no later transaction has used that.
    pub closed: Option<Abort<'a>>,
}

/// A statement of SQL or a command of Redis. It has a request, an answer, or both.
pub(crate) struct Statement<'a> {
    pub request: Option<Transfer<'a>>,
    pub answer: Option<Transfer<'a>>,
    pub meaning: Meaning,
}

impl<'a> Statement<'a> {
    /// The note that writes its first byte.
    pub fn begin(&self) -> &'a Event {
        self.request.as_ref().or(self.answer.as_ref()).expect("it has one of them").written
    }
}

impl<'a> Transaction<'a> {
    /// The note that writes its first byte.
    pub fn begin(&self) -> &'a Event {
        self.statements[0].begin()
    }

    pub fn last(&self) -> &Statement<'a> {
        self.statements.last().expect("it has a statement")
    }

    /// The last write of it, by either side.
    pub fn end(&self) -> &'a Event {
        self.last().answer.as_ref().map_or(self.last().begin(), |answer| answer.written)
    }

    pub fn has_changed(&self) -> bool {
        self.statements.iter().any(|statement| statement.meaning.has_changed)
    }
}

/// Groups the commands of one connection. `hosts` are those of the client and of the server.
pub(super) fn transactions<'a>(
    commands: Vec<Command>,
    connection: u64,
    hosts: [NodeId; 2],
    [client, server]: [&Socket<'a>; 2],
) -> Vec<Transaction<'a>> {
    let transfer = |Part { text, range }, from: &Socket<'a>, to: &Socket<'a>| Transfer {
        text: printable_line(&text, STATEMENT_MAX),
        written: note_at(&from.writes, range.start).expect("each byte has its write"),
        read: note_at(&to.reads, range.end - 1),
    };

    let mut all: Vec<Transaction<'a>> = Vec::new();
    // The position of the transaction that is open.
    let mut open: Option<usize> = None;
    for Command { request, answer, meaning, is_nested, end } in commands {
        // A notification belongs to no transaction, unlike the error that ends a session.
        let is_apart = request.is_none() && !meaning.has_failed;
        let statement = Statement {
            request: request.map(|part| transfer(part, client, server)),
            answer: answer.map(|part| transfer(part, server, client)),
            meaning,
        };

        let position = open.filter(|_| !is_nested && !is_apart).unwrap_or(all.len());
        if position == all.len() {
            all.push(Transaction {
                client: hosts[0],
                server: hosts[1],
                connection,
                statements: Vec::new(),
                outcome: Outcome::Open,
                outer: open.filter(|_| is_nested).map(|outer| all[outer].begin()),
                closed: None,
            });
        }
        all[position].statements.push(statement);
        all[position].outcome = end.unwrap_or(Outcome::Open);
        if !is_apart {
            open = end.is_none().then_some(position);
        }
    }

    let mut requested = all.iter_mut().filter(|it| it.statements[0].request.is_some());
    if let Some(last) = requested.next_back() {
        last.closed = client.close();
    }
    all
}

/// A text in single quotes, cut after `characters_max` characters, unless it may be a secret.
pub(super) fn quoted(text: &str, characters_max: usize) -> String {
    if mentions_secret(text) {
        return HIDDEN.to_owned();
    }
    let start: String = text.chars().take(characters_max).collect();
    let rest = if start.len() < text.len() { "..." } else { "" };
    format!("'{}{rest}'", start.replace('\'', "''"))
}

/// The first rows or elements of `count`, as a list.
pub(super) fn first_of(shown: &[String], count: usize) -> String {
    match count - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
