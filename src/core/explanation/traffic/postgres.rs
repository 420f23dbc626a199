//! Finds the statements and their answers in the two directions of a connection to Postgres
//! (<https://www.postgresql.org/docs/current/protocol.html>).
//!
//! A server answers in the order of the requests. So this follows the client's messages, and takes
//! from the server's bytes what each one awaits. After an error, the server skips all messages
//! until `Sync`. Its `ReadyForQuery` then says whether a transaction is open.
//!
//! The messages that start a session are never read, because they have the password.

mod sql;
mod values;

use std::ops::Range;

use elara_base::primitives::sorted::SortedMap;
use elara_base::words::payloads::mentions_secret;

use crate::traffic::database::{Command, HIDDEN, Meaning, Outcome, Part, ROWS_MAX, first_of};
use crate::traffic::postgres::sql::{Control, Sql};
use crate::traffic::postgres::values::{Datum, Reader};

/// The codes that take the place of the version in a request to encrypt.
const ENCRYPTION_REQUESTS: [u32; 2] = [80_877_103, 80_877_104];
const MAJOR_VERSION: u32 = 3;

/// A message after the first one.
#[derive(Clone)]
struct Frame<'a> {
    tag: u8,
    body: Reader<'a>,
    range: Range<usize>,
}

/// The complete message at this offset.
fn frame(bytes: &[u8], start: usize) -> Option<Frame<'_>> {
    let mut reader = Reader(bytes.get(start..)?);
    let [tag] = reader.array()?;
    let length = (reader.u32()? as usize).checked_sub(size_of::<u32>())?;
    let body = Reader(reader.take(length)?);
    Some(Frame { tag, body, range: start..bytes.len() - reader.0.len() })
}

/// A prepared statement, or a portal: such a statement with its parameters.
#[derive(Clone, Default)]
struct Prepared {
    sql: Sql,
    parameter_types: Vec<u32>,
    parameters: Vec<Datum>,
    columns: Vec<Column>,
}

#[derive(Clone, Copy, Default)]
struct Column {
    kind: u32,
    is_binary: bool,
    is_secret: bool,
}

/// The messages that answer one statement.
#[derive(Default)]
struct Answer {
    /// The results, notices and errors.
    texts: Vec<String>,
    range: Option<Range<usize>>,
    /// The first rows of the current result, and the number of all.
    rows: Vec<String>,
    row_count: usize,
    values: Vec<String>,
    has_changed: bool,
    has_failed: bool,
}

impl Answer {
    fn cover(&mut self, range: &Range<usize>) {
        self.range.get_or_insert(range.clone()).end = range.end;
    }

    /// Ends a result, whose command tag is such as `UPDATE 1`.
    fn complete(&mut self, tag: &str) {
        let rows = first_of(&std::mem::take(&mut self.rows), self.row_count);
        let verb = tag.split(' ').next().unwrap_or_default();
        let changes = ["INSERT", "UPDATE", "DELETE", "MERGE", "COPY"];
        self.has_changed |= changes.contains(&verb) && !tag.ends_with(" 0");

        // The first number of `INSERT 0 1` is always 0.
        let tag = tag.replacen("INSERT 0 ", "INSERT ", 1);
        self.texts.push(match (verb, std::mem::take(&mut self.row_count)) {
            ("SELECT", 0) if tag.ends_with(" 0") => "no rows".to_owned(),
            (_, 0) => tag,
            ("SELECT", _) => rows,
            _ => format!("{tag}: {rows}"),
        });
    }
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each answers an independent question")]
struct Session<'a> {
    from_server: &'a [u8],
    /// The offset of the server's next message.
    next: usize,
    statements: SortedMap<Vec<u8>, Prepared>,
    portals: SortedMap<Vec<u8>, Prepared>,

    commands: Vec<Command>,
    notifications: Vec<Command>,
    /// The number of commands before the last `ReadyForQuery`.
    settled: usize,
    answer: Answer,
    /// The last statement that was parsed or bound, if none has been executed since.
    unexecuted: Option<(Sql, Range<usize>)>,
    /// The offset of the first message of the next statement.
    request_start: Option<usize>,

    /// The command tags since the start of the transaction.
    tags: Vec<String>,
    is_in_transaction: bool,
    /// Whether there was an error since the last `ReadyForQuery`.
    is_skipping: bool,
    /// Whether the server waits for the data of a `COPY`. Meanwhile it ignores `Sync`.
    is_copying: bool,
    /// Whether the last statement may have a secret, which the server may quote.
    is_secret: bool,
}

/// The commands of a connection whose client has begun as one of Postgres does. There are none
/// if it is encrypted, or cancels the statement of another.
pub(super) fn parse(from_client: &[u8], from_server: &[u8]) -> Vec<Command> {
    let mut session = Session { from_server, ..Session::default() };
    let Some(mut at) = session.start(from_client) else { return session.commands };
    while let Some(message) = frame(from_client, at) {
        at = message.range.end;
        if session.handle(message).is_none() {
            // To go on would give answers to the wrong statements.
            return session.commands;
        }
    }
    session.finish()
}

impl<'a> Session<'a> {
    /// Skips the start of the session, and returns the offset of the client's next message. If the
    /// server refuses the session, that is the only command.
    fn start(&mut self, from_client: &[u8]) -> Option<usize> {
        let mut at = 0;
        let end = loop {
            let mut reader = Reader(from_client.get(at..)?);
            let length = reader.u32()? as usize;
            let code = reader.u32()?;
            reader.take(length.checked_sub(2 * size_of::<u32>())?)?;
            if code >> 16 == MAJOR_VERSION {
                break at + length;
            }
            if !ENCRYPTION_REQUESTS.contains(&code) || self.from_server.get(self.next)? != &b'N' {
                return None;
            }
            self.next += 1;
            at += length;
        };

        self.receive(b"Z", &mut Vec::new());
        let answer = std::mem::take(&mut self.answer);
        if !answer.has_failed {
            return Some(end);
        }
        let request = Part { text: "(start of a session)".to_owned(), range: at..end };
        self.push(Some(request), Meaning::default(), answer).end = Some(Outcome::Ended);
        None
    }

    /// Handles a message of the client. `None` if it is malformed.
    fn handle(&mut self, Frame { tag, mut body, range }: Frame<'_>) -> Option<()> {
        if self.is_copying {
            self.is_copying = !matches!(tag, b'c' | b'f');
            if !self.is_copying {
                self.finish_copy();
            }
            return Some(());
        }

        if matches!(tag, b'P' | b'B' | b'E') {
            self.request_start.get_or_insert(range.start);
        }
        match tag {
            b'Q' => self.query(Sql::new(&body.text()?), range),
            b'P' => {
                let name = body.bytes_until_zero()?.to_vec();
                let sql = Sql::new(&body.text()?);
                let parameter_types = body.list(Reader::u32)?;
                self.prepare(&sql, range, b"1");
                let statement = Prepared { sql, parameter_types, ..Prepared::default() };
                self.statements.insert(name, statement);
            }
            b'B' => self.bind(body, range)?,
            b'D' => self.describe(body)?,
            b'E' => self.execute(body.bytes_until_zero()?, range),
            b'C' => _ = self.receive(b"3", &mut Vec::new()),
            b'S' => self.sync(),
            // A call of a function by its number, as for large objects.
            b'F' => self.query(Sql::unknown(), range),
            // The others have no answer, or are a part of the start, as the password is.
            _ => {}
        }
        Some(())
    }

    fn prepare(&mut self, sql: &Sql, range: Range<usize>, awaited: &[u8]) {
        // The answer keeps an error until the statement that has caused it is pushed.
        if !self.answer.has_failed {
            self.is_secret = sql.is_secret;
            self.unexecuted = Some((sql.clone(), range));
        }
        self.receive(awaited, &mut Vec::new());
    }

    fn bind(&mut self, mut body: Reader<'_>, range: Range<usize>) -> Option<()> {
        let name = body.bytes_until_zero()?.to_vec();
        let statement = self.statements.get(body.bytes_until_zero()?).cloned();
        let mut portal =
            statement.unwrap_or_else(|| Prepared { sql: Sql::unknown(), ..Prepared::default() });

        // One format is that of all values, and none means text.
        let is_binary = |formats: &[u16], position: usize| {
            formats.get(position).or(formats.first()).is_some_and(|format| *format == 1)
        };
        let formats = body.list(Reader::u16)?;
        for (position, bytes) in body.list(Reader::value)?.into_iter().enumerate() {
            let kind = portal.parameter_types.get(position).copied().unwrap_or_default();
            let datum = Datum::new(bytes, kind, is_binary(&formats, position));
            portal.sql.is_secret |= datum.is_hidden();
            portal.parameters.push(datum);
        }
        let formats = body.list(Reader::u16)?;
        // Until a description tells the columns, one entry stands for each format.
        portal.columns.resize(portal.columns.len().max(formats.len()), Column::default());
        for (position, column) in portal.columns.iter_mut().enumerate() {
            column.is_binary = is_binary(&formats, position);
        }

        self.prepare(&portal.sql, range, b"2");
        self.portals.insert(name, portal);
        Some(())
    }

    /// Remembers the types that the server tells of a statement or a portal.
    fn describe(&mut self, mut body: Reader<'_>) -> Option<()> {
        let is_statement = body.array()? == *b"S";
        let types = if is_statement { self.receive(b"t", &mut Vec::new()) } else { None };
        let mut columns = Vec::new();
        let has_columns = self.receive(b"Tn", &mut columns).is_some();

        let all = if is_statement { &mut self.statements } else { &mut self.portals };
        if let Some(described) = all.get_mut(body.bytes_until_zero()?) {
            if let Some(mut types) = types {
                described.parameter_types = types.body.list(Reader::u32)?;
            }
            if has_columns {
                described.columns = columns;
            }
        }
        Some(())
    }

    fn execute(&mut self, name: &[u8], range: Range<usize>) {
        let portal = self.portals.get(name).cloned();
        let mut portal =
            portal.unwrap_or_else(|| Prepared { sql: Sql::unknown(), ..Prepared::default() });
        // The server has skipped it, because an earlier statement has failed.
        if self.is_skipping && !self.answer.has_failed {
            self.request_start = None;
            self.unexecuted = None;
            return;
        }

        self.is_secret |= portal.sql.is_secret;
        self.receive(b"CIsG", &mut portal.columns);
        let start = self.request_start.take().unwrap_or(range.start);
        self.push_statement(&portal.sql, &portal.parameters, start..range.end);
    }

    fn query(&mut self, sql: Sql, range: Range<usize>) {
        self.is_secret = sql.is_secret;
        let last = self.receive(b"ZG", &mut Vec::new());
        self.push_statement(&sql, &[], range);
        if self.is_copying {
            // Its `ReadyForQuery` follows the data.
            self.unexecuted = Some((sql, 0..0));
        } else {
            self.settle(last.as_ref());
        }
    }

    fn finish_copy(&mut self) {
        let is_simple = self.unexecuted.take().is_some();
        let last = self.receive(if is_simple { b"Z" } else { b"C" }, &mut Vec::new());
        self.extend_last_answer();
        if is_simple {
            self.settle(last.as_ref());
        }
    }

    fn sync(&mut self) {
        self.request_start = None;
        let last = self.receive(b"Z", &mut Vec::new());
        self.push_unexecuted(last.is_some());
        // A commit may fail after the last statement has succeeded.
        self.extend_last_answer();
        self.settle(last.as_ref());
    }

    /// A statement that is only prepared is worth a command if that goes wrong.
    fn push_unexecuted(&mut self, is_answered: bool) {
        let Some((sql, range)) = self.unexecuted.take() else { return };
        if !range.is_empty() && (self.answer.has_failed || !is_answered) {
            let (text, mut meaning) = sql.with_parameters(&[]);
            meaning.access = None;
            let answer = std::mem::take(&mut self.answer);
            self.push(Some(Part { text: format!("(prepare) {text}"), range }), meaning, answer);
        }
    }

    /// Takes the server's messages through the first one with one of these tags, and returns that.
    /// `None` if the server has written no more, or if it skips the request after an error.
    fn receive(&mut self, awaited: &[u8], columns: &mut Vec<Column>) -> Option<Frame<'a>> {
        while !self.is_skipping || awaited.contains(&b'Z') {
            let message = frame(self.from_server, self.next)?;
            self.next = message.range.end;
            // A malformed message adds no text to the answer.
            _ = self.read(message.clone(), columns);
            if awaited.contains(&message.tag) {
                return Some(message);
            }
        }
        None
    }

    /// Adds a message of the server to the answer.
    fn read(&mut self, message: Frame<'_>, columns: &mut Vec<Column>) -> Option<()> {
        let Frame { tag, mut body, range } = message;
        let answer = &mut self.answer;
        if b"CIsGEN".contains(&tag) {
            answer.cover(&range);
        }
        match tag {
            b'T' => *columns = body.list(column)?,
            b'D' => {
                answer.row_count += 1;
                if answer.rows.len() < ROWS_MAX {
                    let row = row(body, columns, self.is_secret)?;
                    let texts: Vec<&str> = row.iter().map(|datum| &*datum.text).collect();
                    answer.rows.push(format!("({})", texts.join(", ")));
                    answer.values.extend(row.into_iter().map(|datum| datum.value));
                }
                return Some(());
            }
            b'C' => {
                let command_tag = body.text()?;
                answer.complete(&command_tag);
                self.tags.push(command_tag);
            }
            b'I' => answer.complete("empty query"),
            b's' => answer.complete("suspended"),
            b'G' => {
                self.is_copying = true;
                answer.texts.push("ready for data".to_owned());
            }
            b'E' | b'N' => {
                answer.has_failed |= tag == b'E';
                self.is_skipping |= tag == b'E';
                answer.texts.push(complaint(body, self.is_secret)?);
            }
            b'A' => self.notifications.push(notification(body, range)?),
            _ => {}
        }
        Some(())
    }

    fn push_statement(&mut self, sql: &Sql, parameters: &[Datum], range: Range<usize>) {
        let (text, meaning) = sql.with_parameters(parameters);
        let is_nested = self.is_in_transaction && sql.control == Some(Control::Begin);
        // `ReadyForQuery` corrects this, if it comes.
        self.is_in_transaction =
            sql.control.map_or(self.is_in_transaction, |control| control == Control::Begin);

        self.unexecuted = None;
        let answer = std::mem::take(&mut self.answer);
        self.push(Some(Part { text, range }), meaning, answer).is_nested = is_nested;
    }

    fn push(&mut self, request: Option<Part>, meaning: Meaning, answer: Answer) -> &mut Command {
        let mut command = Command { request, meaning, ..Command::default() };
        add_answer(&mut command, answer);
        self.commands.push(command);
        self.commands.last_mut().expect("it was just pushed")
    }

    /// Gives the messages that are left to the last statement since `ReadyForQuery`. Without one,
    /// an error is a command of its own.
    fn extend_last_answer(&mut self) {
        let answer = std::mem::take(&mut self.answer);
        if let Some(last) = self.commands[self.settled..].last_mut() {
            add_answer(last, answer);
        } else if answer.has_failed {
            self.push(None, Meaning::default(), answer);
        }
    }

    /// Ends a round trip with its `ReadyForQuery`, if the server has written that.
    fn settle(&mut self, ready: Option<&Frame<'_>>) {
        let has_failed = std::mem::take(&mut self.is_skipping);
        self.is_secret = false;
        if let Some(ready) = ready {
            self.is_in_transaction = ready.body.0 != b"I";
        }

        let first = std::mem::replace(&mut self.settled, self.commands.len());
        let Some(last) = self.commands[first..].last_mut() else { return };
        last.end = match ready {
            // A fatal error says nothing about a commit that was under way.
            None if has_failed => Some(Outcome::Ended),
            _ if self.is_in_transaction => None,
            Some(_) => Some(outcome(&self.tags, has_failed)),
            None if last.answer.is_some() => Some(Outcome::Ended),
            None => Some(Outcome::Unanswered),
        };
        if last.end.is_some() {
            self.is_in_transaction = false;
            self.tags.clear();
        }
    }

    /// Adds what the server has sent after the last answer, such as the reason why it leaves.
    fn finish(mut self) -> Vec<Command> {
        let is_prepared = self.unexecuted.is_none() || self.next < self.from_server.len();
        self.receive(b"", &mut Vec::new());
        let has_failed = self.answer.has_failed;
        self.push_unexecuted(is_prepared || self.request_start.is_none());
        self.extend_last_answer();
        if let Some(last) = self.commands.last_mut().filter(|_| has_failed) {
            last.end = Some(Outcome::Ended);
        }

        self.commands.append(&mut self.notifications);
        self.commands
    }
}

fn add_answer(command: &mut Command, answer: Answer) {
    let Some(range) = answer.range else { return };
    let earlier = command.answer.take();
    let start = earlier.as_ref().map_or(range.start, |part| part.range.start);
    let texts: Vec<String> = earlier.map(|it| it.text).into_iter().chain(answer.texts).collect();
    command.answer = Some(Part { text: texts.join("; "), range: start..range.end });

    let meaning = &mut command.meaning;
    meaning.values.extend(answer.values);
    meaning.has_changed |= answer.has_changed;
    meaning.has_failed |= answer.has_failed;
}

/// The result of a transaction with these command tags, after which the session is idle. One query
/// may hold several transactions, whose results may differ.
fn outcome(tags: &[String], has_failed: bool) -> Outcome {
    let is_end = |tag: &&String| ["COMMIT", "ROLLBACK", "PREPARE TRANSACTION"].contains(&&***tag);
    let ends: Vec<&str> = tags.iter().filter(is_end).map(String::as_str).collect();
    let last = tags.last().map(String::as_str);

    let has_only_rollbacks = ends.iter().all(|end| *end == "ROLLBACK");
    if has_only_rollbacks && (has_failed || last == Some("ROLLBACK")) {
        Outcome::RolledBack
    } else if !has_failed && (ends.is_empty() || last == Some("COMMIT")) {
        Outcome::Committed
    } else {
        Outcome::Ended
    }
}

/// A field of `RowDescription`.
fn column(body: &mut Reader<'_>) -> Option<Column> {
    let is_secret = mentions_secret(&body.text()?);
    let _table_and_number = body.array::<6>()?;
    let kind = body.u32()?;
    let _size_and_modifier = body.array::<6>()?;
    Some(Column { kind, is_binary: body.u16()? == 1, is_secret })
}

fn row(mut body: Reader<'_>, columns: &[Column], is_secret: bool) -> Option<Vec<Datum>> {
    let datum = |(position, bytes)| {
        let format = Column { kind: 0, ..columns.first().copied().unwrap_or_default() };
        match columns.get(position).copied().unwrap_or(format) {
            column if is_secret || column.is_secret => Datum::hidden(),
            column => Datum::new(bytes, column.kind, column.is_binary),
        }
    };
    Some(body.list(Reader::value)?.into_iter().enumerate().map(datum).collect())
}

/// An error or a notice, as in `ERROR 40P01: deadlock detected`. Its detail may quote a whole row,
/// so it is left out.
fn complaint(mut body: Reader<'_>, is_secret: bool) -> Option<String> {
    let mut fields = SortedMap::new();
    while let [code @ 1..=u8::MAX] = body.array()? {
        fields.insert(code, body.text()?);
    }
    let field = |code: u8| fields.get(&code).map_or("", String::as_str);

    // The class 28 is about a refused login, and quotes only the user.
    let may_quote = is_secret || (mentions_secret(field(b'M')) && !field(b'C').starts_with("28"));
    let message = if may_quote { HIDDEN } else { field(b'M') };
    Some(format!("{} {}: {message}", field(b'S'), field(b'C')))
}

fn notification(mut body: Reader<'_>, range: Range<usize>) -> Option<Command> {
    let _process = body.u32()?;
    let channel = Datum::of_text(&body.text()?);
    let mut payload = Datum::of_text(&body.text()?);
    if channel.is_hidden() {
        payload = Datum::hidden();
    }
    Some(Command {
        answer: Some(Part { text: format!("NOTIFY {}, {}", channel.text, payload.text), range }),
        meaning: Meaning {
            shape: channel.value,
            values: vec![payload.value],
            arguments: 1,
            ..Meaning::default()
        },
        end: Some(Outcome::Ended),
        ..Command::default()
    })
}
