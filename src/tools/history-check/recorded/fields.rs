//! The fields of an entry: selects the known keys of an object or a map, and validates their
//! values.

use std::borrow::Cow;
use std::io::Read;
use std::sync::Arc;

use elara_base::history::{Phase, Value};
use elara_base::words::join_list;

use crate::recorded::bytes::Bytes;
use crate::recorded::functions::{Functions, respell_micro_operations};
use crate::recorded::numbers::number_value;
use crate::recorded::{LineError, Marks, Remark};

/// An entry that is not yet matched with its invocation.
#[derive(Debug)]
pub(super) struct ParsedEntry {
    pub line: u64,
    pub index: Option<u64>,
    pub process: u64,
    pub phase: Phase,
    pub function: Arc<str>,
    /// `None` if the entry has no such key.
    pub value: Option<Value>,
    /// The keys that elara does not know, with their values.
    pub others: Vec<(String, Value)>,
    pub time: Option<u64>,
    pub marks: Marks,
}

/// The values of the known keys of an object or a map.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub line: u64,
    values: [Option<Value>; KEYS.len()],
    others: Vec<(String, Value)>,
}

/// The known keys, in the order of [`Fields::values`].
const KEYS: [&str; 8] =
    ["index", "process", "type", "f", "value", "time", "final?", "seek-to-beginning?"];
const INDEX: usize = 0;
const PROCESS: usize = 1;
const TYPE: usize = 2;
const FUNCTION: usize = 3;
const VALUE: usize = 4;
const TIME: usize = 5;
const FINAL: usize = 6;
const SEEK_TO_BEGINNING: usize = 7;

/// Jepsen's time or index of an entry that has none.
const ABSENT: i64 = -1;
/// An error names at most this many unknown keys.
const KEYS_SHOWN: usize = 8;

/// A key, a type or a function as elara spells it: `Commit_Offsets` and `:commit-offsets` are
/// `commit-offsets`.
pub(super) fn plain_name(name: &str) -> Cow<'_, str> {
    let name = name.trim();
    let name = name.strip_prefix(':').unwrap_or(name);
    if name.bytes().any(|byte| byte.is_ascii_uppercase() || byte == b'_') {
        name.to_ascii_lowercase().replace('_', "-").into()
    } else {
        name.into()
    }
}

impl Fields {
    /// Reads the entry that begins here. `read` parses its syntax, and inserts its keys. An error
    /// on a later line also names the line on which the entry begins.
    pub fn read<R: Read>(
        bytes: &mut Bytes<R>,
        read: impl FnOnce(&mut Bytes<R>, &mut Self) -> Result<(), LineError>,
    ) -> Result<Self, LineError> {
        let line = bytes.line();
        let mut fields = Self { line, ..Self::default() };
        read(bytes, &mut fields).map_err(|mut error| {
            if error.line != line {
                let message = error.message;
                error.message = format!("{message} (in the entry that begins on line {line})");
            }
            error
        })?;
        bytes.end_entry();
        Ok(fields)
    }

    /// Stores the value of a key.
    pub fn insert(&mut self, key: &str, value: Value) -> Result<(), LineError> {
        let plain = plain_name(key);
        let Some(field) = KEYS.iter().position(|name| *name == plain) else {
            self.others.push((key.to_owned(), value));
            return Ok(());
        };
        if self.values[field].replace(value).is_some() {
            return Err(self.error(format!("the entry has two keys `{plain}`; keep one")));
        }
        Ok(())
    }

    /// The process: a number from 0, or any other value, which is its name.
    pub fn process(&self) -> Result<Value, LineError> {
        match self.number_or_value(PROCESS) {
            None => Err(self.missing(PROCESS, "the number or the name of the process")),
            Some(Value::Int(number @ ..0)) => {
                Err(self.error(format!("process {number} is negative; number processes from 0")))
            }
            Some(process) => Ok(process),
        }
    }

    pub fn phase(&self) -> Result<Phase, LineError> {
        let expected = "`invoke`, `ok`, `fail` or `info`";
        match self.name(TYPE).as_deref() {
            Some("invoke") => Ok(Phase::Invoke),
            Some("ok") => Ok(Phase::Ok),
            Some("fail") => Ok(Phase::Fail),
            Some("info") => Ok(Phase::Info),
            _ if self.values[TYPE].is_none() => Err(self.missing(TYPE, expected)),
            _ => Err(self.invalid(TYPE, expected)),
        }
    }

    /// The function; empty if the entry names none.
    pub fn function(&self, functions: &Functions) -> Result<Arc<str>, LineError> {
        match &self.values[FUNCTION] {
            Some(Value::Text(name)) => Ok(functions.respell(name)),
            // A model with one function needs no names.
            None | Some(Value::Nil) => Ok(Arc::from("")),
            Some(_) => Err(self.invalid(FUNCTION, "the name of a function")),
        }
    }

    /// The value; nil if there is none.
    pub fn value(&self) -> &Value {
        self.values[VALUE].as_ref().unwrap_or(&Value::Nil)
    }

    /// The entry of the client with this number.
    pub fn parse(mut self, process: u64, functions: &Functions) -> Result<ParsedEntry, LineError> {
        if self.values[PROCESS] == Some(Value::Nil) {
            return Err(self.invalid(PROCESS, "the number or the name of the client"));
        }

        let phase = self.phase()?;
        let function = self.function(functions)?;
        let is_set = |field| self.name(field).is_some_and(|text| text == "true");
        let marks =
            Marks { is_final: is_set(FINAL), seeks_to_beginning: is_set(SEEK_TO_BEGINNING) };
        Ok(ParsedEntry {
            line: self.line,
            index: self.index()?,
            process,
            phase,
            time: self.time()?,
            value: self.values[VALUE].take().map(|it| respell_micro_operations(&function, it)),
            function,
            others: self.others,
            marks,
        })
    }

    /// The remark; `None` if the entry is of another process.
    pub fn remark(&self) -> Result<Option<Remark>, LineError> {
        if self.name(PROCESS).is_none_or(|name| name != Remark::PROCESS) {
            return Ok(None);
        }

        let Some(subject) = self.name(FUNCTION) else {
            return Err(self.missing(FUNCTION, "what the remark is about, such as `model`"));
        };
        let value = self.value().clone();
        let time = self.time()?.unwrap_or(0);
        Ok(Some(Remark { line: self.line, subject: subject.into(), value, time }))
    }

    fn name(&self, field: usize) -> Option<Cow<'_, str>> {
        match &self.values[field] {
            Some(Value::Text(text)) => Some(plain_name(text)),
            _ => None,
        }
    }

    /// The value of a field that may hold a number in quotes, as JavaScript writes a large one.
    fn number_or_value(&self, field: usize) -> Option<Value> {
        let value = self.values[field].as_ref()?;
        let quoted = match value {
            Value::Text(text) => number_value(text).filter(|number| number.as_int().is_some()),
            _ => None,
        };
        quoted.or_else(|| Some(value.clone()))
    }

    fn time(&self) -> Result<Option<u64>, LineError> {
        self.unsigned(TIME, "nanoseconds as a whole number")
    }

    pub fn index(&self) -> Result<Option<u64>, LineError> {
        self.unsigned(INDEX, "a whole number from 0")
    }

    fn unsigned(&self, field: usize, expected: &str) -> Result<Option<u64>, LineError> {
        match self.number_or_value(field) {
            None | Some(Value::Nil | Value::Int(ABSENT)) => Ok(None),
            Some(Value::Int(number @ 0..)) => Ok(Some(number as u64)),
            Some(_) => Err(self.invalid(field, expected)),
        }
    }

    fn invalid(&self, field: usize, expected: &str) -> LineError {
        let found = self.values[field].as_ref().expect("the caller found a value in this field");
        self.error(format!("`{}` is {found}; expected {expected}", KEYS[field]))
    }

    fn missing(&self, field: usize, expected: &str) -> LineError {
        let others = self.others.iter().take(KEYS_SHOWN);
        let others: Vec<String> = others.map(|(key, _)| format!("`{key}`")).collect();
        let instead =
            if others.is_empty() { String::new() } else { format!(", but {}", join_list(others)) };
        self.error(format!("the entry has no `{}`{instead}; expected {expected}", KEYS[field]))
    }

    fn error(&self, message: String) -> LineError {
        LineError::new(self.line, message)
    }
}
