//! Reads recorded histories, for example from Jepsen or Maelstrom.
//!
//! ```text
//! bytes -> json | edn -> fields -> entry -> processes -> checker
//!          syntax                  meaning  order and concurrency
//! ```
//!
//! The input is JSON (an object in each line, or one array) or EDN as Jepsen writes it; the first
//! bytes show which. Entries are read one by one, also out of an array of any length, and each
//! error names its line. Only the last event of each process stays in memory.
//!
//! The fields that affect the verdict are checked strictly: process, type, function, value and
//! order. Only their spelling is free. Other keys are ignored, and so are the entries of a process
//! that is not a client, such as `:nemesis`. Those of the process `elara` are [remarks](Remark).
//!
//! Numbers beyond 64 bits, fractions, booleans, keywords, symbols and characters become strings. A
//! set becomes the sorted list of its elements, a map the sorted list of its pairs. The tag of a
//! tagged value is dropped.

mod bytes;
mod edn;
mod fields;
mod functions;
mod json;
mod limits;
mod names;
mod numbers;
mod processes;
#[cfg(test)]
mod tests;
mod times;

use std::fmt;
use std::io::Read;
use std::sync::Arc;

use elara_base::history::{Phase, Value};
use elara_scenario::as_utf8;
use elara_workloads::Workload;

use crate::recorded::bytes::Bytes;
use crate::recorded::edn::EdnParser;
use crate::recorded::fields::Fields;
use crate::recorded::functions::Functions;
use crate::recorded::json::JsonParser;
use crate::recorded::limits::Size;
pub(crate) use crate::recorded::names::ClientNames;
pub(crate) use crate::recorded::processes::IgnoredInvocations;
use crate::recorded::processes::Processes;

/// The fix for bytes that no history has.
const NOT_TEXT: &str = "decompress the file, remove its colour codes, or save it as UTF-8";

/// The line of an error that is about the whole file.
pub(crate) const WHOLE_FILE: u64 = 0;

/// One line of a recorded history: a process invokes an operation, or the operation ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    /// The line in the file on which the entry begins, counted from 1.
    pub line: u64,
    /// The index of the entry: as recorded, or else the previous one plus 1. The first is 0.
    pub index: u64,
    /// The process. A client with a name has a number above `i64::MAX`.
    pub process: u64,
    /// The phase.
    pub phase: Phase,
    /// The name of the function; empty if the history names none.
    pub function: Arc<str>,
    /// The argument or the result.
    pub value: Value,
    /// `Some` if `value` is nil only because the entry lacks that key.
    pub missing_value: Option<MissingValue>,
    /// The recorded time in nanoseconds.
    pub time: Option<u64>,
    /// The invocation that this entry completes; `None` for an invocation.
    pub invoked: Option<Invocation>,
    /// The marks of Jepsen's generators.
    pub marks: Marks,
}

/// The lack of the key `value` in an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingValue {
    /// An unknown key that may hold the value instead.
    pub other_key: Option<String>,
}

/// The keys with which Jepsen marks an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// `final?`: a read at the end of a test, after the system had time to recover.
    pub is_final: bool,
    /// `seek-to-beginning?`: a consumer of logs polls them from their first offset again.
    pub seeks_to_beginning: bool,
}

/// An entry of the process [`Remark::PROCESS`]. It is not an operation, but a statement about the
/// history, such as its model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// The line in the file on which it begins; 0 if it is not from a file.
    pub line: u64,
    /// The subject: the `f` of the entry.
    pub subject: Arc<str>,
    /// The statement.
    pub value: Value,
    /// The time in nanoseconds; 0 if the entry has none.
    pub time: u64,
}

impl Remark {
    /// The process of remarks.
    pub const PROCESS: &str = "elara";
}

/// The invocation that an entry completes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    /// The line in the file on which the invocation begins.
    pub line: u64,
    /// Its argument.
    pub value: Value,
}

/// An error in a recorded history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedError {
    /// The name of the file.
    pub file: String,
    /// The line, counted from 1; 0 if the error is about the whole file.
    pub line: u64,
    /// The problem, and how to fix it.
    pub message: String,
}

impl fmt::Display for RecordedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            WHOLE_FILE => write!(f, "{}: {}", self.file, self.message),
            line => write!(f, "{}:{line}: {}", self.file, self.message),
        }
    }
}

impl std::error::Error for RecordedError {}

/// An error on a line of the file.
#[derive(Debug)]
struct LineError {
    line: u64,
    message: String,
}

impl LineError {
    fn new(line: u64, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

/// The parser for the file's syntax.
#[derive(Debug)]
enum Syntax {
    Json(JsonParser),
    Edn(EdnParser),
}

/// Reads a history, entry by entry. The first error ends the iteration.
///
/// ```
/// # use elara_history_check::recorded::HistoryReader;
/// let text = "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value 3}";
/// let reader = HistoryReader::new("my.edn", text.as_bytes(), &elara_workloads::known(&[]));
/// let entries: Vec<_> = reader.collect::<Result<_, _>>()?;
/// assert_eq!(entries[1].value, 3.into());
/// # Ok::<(), elara_history_check::recorded::RecordedError>(())
/// ```
#[derive(Debug)]
pub struct HistoryReader<'a> {
    file: String,
    bytes: Bytes<Box<dyn Read + 'a>>,
    syntax: Option<Syntax>,
    functions: Functions,
    processes: Processes,
    size: Size,
    ignored: u64,
    remarks: Vec<Remark>,
    is_finished: bool,
}

impl<'a> HistoryReader<'a> {
    /// Reads `input`. The file name appears in errors; if it ends in `.edn`, ambiguous input is
    /// read as EDN. The functions of the `known` models show which processes are clients.
    pub fn new(file: &str, input: impl Read + 'a, known: &[Workload]) -> Self {
        Self {
            file: file.to_owned(),
            bytes: Bytes::new(Box::new(as_utf8(input))),
            syntax: None,
            functions: Functions::of(known),
            processes: Processes::default(),
            size: Size::default(),
            ignored: 0,
            remarks: Vec::new(),
            is_finished: false,
        }
    }

    /// The number of entries ignored so far, because they belong to no operation of a client.
    #[must_use]
    pub const fn ignored(&self) -> u64 {
        self.ignored
    }

    /// The invocations among the ignored entries. A report lists them, because they may be
    /// operations of clients.
    pub(crate) fn ignored_invocations(&self) -> Vec<IgnoredInvocations> {
        self.processes.ignored_invocations.values().cloned().collect()
    }

    pub(crate) const fn client_names(&self) -> &ClientNames {
        &self.processes.names
    }

    /// The remarks so far.
    #[must_use]
    pub fn remarks(&self) -> &[Remark] {
        &self.remarks
    }

    fn error_at(&self, line: u64, mut message: String) -> RecordedError {
        self.client_names().restore(&mut message);
        RecordedError { file: self.file.clone(), line, message }
    }

    /// The next entry of a client; `None` at the end. Collects the remarks on the way, and counts
    /// the other entries.
    fn next_entry(&mut self) -> Result<Option<HistoryEntry>, LineError> {
        if self.syntax.is_none() {
            let head = self.bytes.head()?;
            // The start of most archives, and of UTF-16 without a byte order mark.
            if head
                .iter()
                .take(4)
                .any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace())
            {
                return Err(LineError::new(WHOLE_FILE, format!("not plain text; {NOT_TEXT}")));
            }
            self.syntax = Some(detect_syntax(head, &self.file));
        }

        while let Some(fields) = self.next_fields()? {
            let line = fields.line;
            let at_line = |message| LineError::new(line, message);
            self.size.count().map_err(at_line)?;

            if let Some(client) = self.processes.client_of(&fields, &self.functions)? {
                self.size.keep(fields.value()).map_err(at_line)?;
                return self.processes.add(fields.parse(client, &self.functions)?).map(Some);
            }

            self.processes.ignore(&fields)?;
            if let Some(remark) = fields.remark()? {
                self.size.keep(&remark.value).map_err(at_line)?;
                self.remarks.push(remark);
                continue;
            }

            self.ignored += 1;
            if matches!(fields.phase(), Ok(Phase::Invoke)) {
                self.size.keep(&fields.process()?).map_err(at_line)?;
                self.processes.ignore_invocation(&fields, fields.function(&self.functions)?)?;
            }
        }

        self.processes.times.finish()?;
        Ok(None)
    }

    fn next_fields(&mut self) -> Result<Option<Fields>, LineError> {
        match self.syntax.as_mut().expect("`next_entry` detected the syntax") {
            Syntax::Json(json) => json.next(&mut self.bytes),
            Syntax::Edn(edn) => edn.next(&mut self.bytes),
        }
    }
}

impl Iterator for HistoryReader<'_> {
    type Item = Result<HistoryEntry, RecordedError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_finished {
            return None;
        }

        let entry = self.next_entry();
        self.is_finished = !matches!(entry, Ok(Some(_)));
        entry.map_err(|error| self.error_at(error.line, error.message)).transpose()
    }
}

/// Detects the syntax from the first bytes, or else from the file name.
fn detect_syntax(head: &[u8], name: &str) -> Syntax {
    let is_blank = |byte: &u8| byte.is_ascii_whitespace() || *byte == b',';
    let mut non_blank = head.iter().copied().filter(|byte| !is_blank(byte));

    // Both syntaxes may wrap their entries in brackets.
    let mut first = non_blank.next();
    if first == Some(b'[') {
        first = non_blank.next();
    }

    let is_edn = match (first, non_blank.next()) {
        // A JSON object begins with a key in quotes. Its parser explains single ones.
        (Some(b'{'), Some(second)) => !matches!(second, b'"' | b'\''),
        (Some(b'#' | b';' | b'('), _) => true,
        _ => name.to_ascii_lowercase().ends_with(".edn"),
    };
    if is_edn { Syntax::Edn(EdnParser::default()) } else { Syntax::Json(JsonParser::default()) }
}

/// The byte, for error messages.
fn describe_byte(byte: Option<u8>) -> String {
    match byte {
        None => "the end of the file".to_owned(),
        Some(b'\n') => "the end of the line".to_owned(),
        Some(byte) if byte.is_ascii_graphic() => format!("`{}`", byte as char),
        Some(byte) => format!("the byte {byte:#04x}"),
    }
}

/// The value of a set, or of a map given as its pairs.
fn sorted_list(mut elements: Vec<Value>) -> Value {
    elements.sort();
    Value::List(elements.into())
}
