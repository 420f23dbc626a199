//! The fields of an entry: selects the known keys of an object or a map, and validates their
//! values.

use std::io::Read;
use std::sync::Arc;

use elara_base::history::{Phase, Value};

use crate::recorded::bytes::Bytes;
use crate::recorded::{LineError, Marks, Remark};

/// An entry that is not yet matched with its invocation.
#[derive(Debug)]
pub(super) struct ParsedEntry {
    pub line: u64,
    pub index: Option<u64>,
    pub process: u64,
    pub phase: Phase,
    pub function: Arc<str>,
    pub value: Value,
    pub time: Option<u64>,
    pub marks: Marks,
}

/// The values of the known keys of an object or a map.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub line: u64,
    values: [Option<Value>; KEYS.len()],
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
        Ok(fields)
    }

    /// Stores the value of a known key; ignores other keys.
    pub fn insert(&mut self, key: &str, value: Value) -> Result<(), LineError> {
        let Some(field) = KEYS.iter().position(|name| *name == key) else { return Ok(()) };
        if self.values[field].replace(value).is_some() {
            return Err(self.error(format!("the entry has two keys `{key}`; keep one")));
        }
        Ok(())
    }

    /// The entry; `None` if the process is not a number.
    pub fn parse(&self) -> Result<Option<ParsedEntry>, LineError> {
        let process = match &self.values[PROCESS] {
            Some(Value::Int(number)) => u64::try_from(*number).map_err(|_| {
                self.error(format!("process {number} is negative; number processes from 0"))
            })?,
            Some(_) => return Ok(None),
            None => return Err(self.missing(PROCESS, "the number of the process")),
        };

        let expected = "`invoke`, `ok`, `fail` or `info`";
        let phase = match &self.values[TYPE] {
            Some(Value::Text(name)) => match &**name {
                "invoke" => Phase::Invoke,
                "ok" => Phase::Ok,
                "fail" => Phase::Fail,
                "info" => Phase::Info,
                _ => return Err(self.invalid(TYPE, expected)),
            },
            Some(_) => return Err(self.invalid(TYPE, expected)),
            None => return Err(self.missing(TYPE, expected)),
        };

        let function = match &self.values[FUNCTION] {
            Some(Value::Text(name)) => Arc::clone(name),
            Some(_) => return Err(self.invalid(FUNCTION, "the name of a function")),
            // A model with one function needs no names.
            None => Arc::from(""),
        };

        let value = self.values[VALUE].clone().unwrap_or_default();
        let index = self.index()?;
        let time = self.time()?;
        let marks = Marks {
            is_final: self.has_text(FINAL, "true"),
            seeks_to_beginning: self.has_text(SEEK_TO_BEGINNING, "true"),
        };
        Ok(Some(ParsedEntry {
            line: self.line,
            index,
            process,
            phase,
            function,
            value,
            time,
            marks,
        }))
    }

    /// The remark; `None` if the entry is of another process.
    pub fn remark(&self) -> Result<Option<Remark>, LineError> {
        if !self.has_text(PROCESS, Remark::PROCESS) {
            return Ok(None);
        }

        let Some(Value::Text(subject)) = self.values[FUNCTION].clone() else {
            return Err(self.missing(FUNCTION, "what the remark is about, such as `model`"));
        };
        let value = self.values[VALUE].clone().unwrap_or_default();
        Ok(Some(Remark { line: self.line, subject, value, time: self.time()?.unwrap_or(0) }))
    }

    pub fn is_invocation(&self) -> bool {
        self.has_text(TYPE, "invoke")
    }

    fn has_text(&self, field: usize, text: &str) -> bool {
        matches!(&self.values[field], Some(Value::Text(found)) if **found == *text)
    }

    fn time(&self) -> Result<Option<u64>, LineError> {
        self.unsigned(TIME, "nanoseconds as a whole number")
    }

    pub fn index(&self) -> Result<Option<u64>, LineError> {
        self.unsigned(INDEX, "a whole number from 0")
    }

    fn unsigned(&self, field: usize, expected: &str) -> Result<Option<u64>, LineError> {
        match &self.values[field] {
            None | Some(Value::Nil) => Ok(None),
            Some(Value::Int(number)) => match u64::try_from(*number) {
                Ok(number) => Ok(Some(number)),
                Err(_) => Err(self.invalid(field, expected)),
            },
            Some(_) => Err(self.invalid(field, expected)),
        }
    }

    fn invalid(&self, field: usize, expected: &str) -> LineError {
        let found = self.values[field].as_ref().expect("the caller found a value in this field");
        self.error(format!("`{}` is {found}; expected {expected}", KEYS[field]))
    }

    fn missing(&self, field: usize, expected: &str) -> LineError {
        self.error(format!("the entry has no `{}`; expected {expected}", KEYS[field]))
    }

    fn error(&self, message: String) -> LineError {
        LineError::new(self.line, message)
    }
}
