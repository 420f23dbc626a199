//! Errors of scenarios: the problem, its location and the fix.

use std::fmt;
use std::io::Read;

use crate::SIZE_MAX;
use crate::encoding::as_utf8;
use crate::json::{Json, Origin};
use crate::syntax::{self, Diagnosis};

/// A scenario that cannot be used. Its text is one line: location, path, problem, fix.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScenarioError {
    /// Where the problem is.
    pub location: ErrorLocation,
    /// The path to the value, such as `faults[0].for`; empty for the whole scenario.
    pub path: String,
    /// A description of the problem.
    pub problem: String,
    /// How to fix it; empty if there is no obvious way.
    pub hint: String,
    /// The line of the file, if the error is about one.
    #[doc(hidden)]
    pub excerpt: Option<Box<SourceExcerpt>>,
}

/// A line of a file, truncated to a width that a terminal can show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceExcerpt {
    /// The part of the line that is shown.
    pub line: String,
    /// The column of the error in it, from 1.
    pub column: usize,
}

/// The location of a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorLocation {
    /// A whole file.
    File(String),
    /// A line of a file.
    Line {
        /// The file's name, as the user gave it.
        file: String,
        /// The line, from 1.
        line: usize,
        /// The column in characters, from 1.
        column: usize,
    },
    /// A `--set` option.
    Override(String),
    /// A scenario of this name, made in code.
    Code(String),
}

impl fmt::Display for ErrorLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(file) => f.write_str(file),
            Self::Line { file, line, column } => write!(f, "{file}:{line}:{column}"),
            Self::Override(text) => write!(f, "--set {text}"),
            Self::Code(name) => write!(f, "the scenario {name}"),
        }
    }
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.location)?;
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.problem)?;
        if self.hint.is_empty() { Ok(()) } else { write!(f, "; {}", self.hint) }
    }
}

impl std::error::Error for ScenarioError {}

impl ScenarioError {
    /// An error without a path or an excerpt.
    #[must_use]
    #[doc(hidden)]
    pub fn new(location: ErrorLocation, problem: &str, hint: &str) -> Self {
        Self {
            location,
            path: String::new(),
            problem: problem.into(),
            hint: hint.into(),
            excerpt: None,
        }
    }
}

/// The result of reading a part of a scenario.
pub type Decoded<T> = Result<T, Problem>;

/// The problem of a value or key. [`Document::error`] adds its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The id of the JSON value or key.
    pub id: u32,
    pub message: String,
    pub hint: String,
}

impl Problem {
    pub fn at(json: &Json, message: impl Into<String>) -> Self {
        Self::at_id(json.id, message)
    }

    /// A problem at the value of a key of `object`, or at the object itself if it lacks the key.
    pub fn at_key(object: &Json, key: &str, message: impl Into<String>) -> Self {
        Self::at(object.get(key).unwrap_or(object), message)
    }

    /// A problem at the JSON value or key with this id, from which its line is looked up later.
    pub fn at_id(id: u32, message: impl Into<String>) -> Self {
        Self { id, message: message.into(), hint: String::new() }
    }

    /// A value of the wrong kind.
    pub fn expected(json: &Json, expected: impl fmt::Display) -> Self {
        Self::at(json, format!("expected {expected}, found {}", json.describe()))
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }
}

/// The input from which a scenario is read.
pub struct Document<'a> {
    /// The file's name, as the user gave it.
    pub file: &'a str,
    pub text: &'a str,
    /// The `--set` options.
    pub overrides: &'a [String],
}

impl Document<'_> {
    /// Adds the path and the location to a problem in `tree`, which was parsed from this document.
    pub fn error(&self, tree: &Json, problem: Problem) -> ScenarioError {
        let (path, origin) =
            tree.locate(problem.id).expect("a problem is about a value or key of its document");
        let (location, excerpt) = match origin {
            Origin::Text(offset) => self.line_at(offset),
            Origin::Override(index) => {
                (ErrorLocation::Override(self.overrides[index].clone()), None)
            }
            Origin::Code => {
                unreachable!("the tree of a document comes from its text and its overrides")
            }
        };
        ScenarioError { location, path, problem: problem.message, hint: problem.hint, excerpt }
    }

    /// Explains why the text is not JSON.
    pub fn syntax_error(&self, error: &serde_json::Error) -> ScenarioError {
        let full = error.to_string();
        let message = full.split(" at line ").next().unwrap_or(&full);

        // serde_json gives a line and a column, both from 1.
        let lines_before = self.text.split_inclusive('\n').take(error.line().saturating_sub(1));
        let line_start: usize = lines_before.map(str::len).sum();
        let offset = (line_start + error.column().saturating_sub(1)).min(self.text.len());

        let Diagnosis { offset, problem, hint } =
            syntax::explain(self.text, self.floor_char_boundary(offset), message);
        let (location, excerpt) = self.line_at(offset);
        let problem = format!("not JSON: {problem}");
        ScenarioError { location, path: String::new(), problem, hint, excerpt }
    }

    fn floor_char_boundary(&self, offset: usize) -> usize {
        (0..=offset).rev().find(|&at| self.text.is_char_boundary(at)).unwrap_or(0)
    }

    /// The line and the column of a byte offset, and an excerpt of that line.
    fn line_at(&self, offset: usize) -> (ErrorLocation, Option<Box<SourceExcerpt>>) {
        let offset = self.floor_char_boundary(offset);
        let before = &self.text[..offset];
        let start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line = before.matches('\n').count() + 1;
        let column = self.text[start..offset].chars().count() + 1;

        let full_line = self.text[start..].lines().next().unwrap_or("");
        let location = ErrorLocation::Line { file: self.file.to_owned(), line, column };
        (location, Some(Box::new(excerpt(full_line, column))))
    }
}

/// Checks the size of a file, and decodes it.
pub fn decode_text(file: &str, bytes: &[u8]) -> Result<String, ScenarioError> {
    let error = |problem: &str, hint: &str| {
        ScenarioError::new(ErrorLocation::File(file.to_owned()), problem, hint)
    };

    if bytes.len() as u64 > SIZE_MAX {
        return Err(too_large(file));
    }

    let mut decoded = Vec::new();
    as_utf8(bytes).read_to_end(&mut decoded).expect("reading from memory cannot fail");
    let text = String::from_utf8(decoded).map_err(|invalid| {
        let valid = &invalid.as_bytes()[..invalid.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        error(&format!("line {line} is not UTF-8 text"), "save the file as UTF-8")
    })?;
    // JSON has no zero bytes, but UTF-16 without a byte order mark has many.
    if text.contains('\0') {
        return Err(error("not UTF-8 text: it has zero bytes", "save the file as UTF-8"));
    }
    if text.trim().is_empty() {
        return Err(error("the file is empty", "`elara new NAME` writes a scenario to start from"));
    }
    Ok(text)
}

/// The error for a file that is larger than [`SIZE_MAX`].
#[must_use]
pub fn too_large(file: &str) -> ScenarioError {
    let problem = format!("the file is larger than {} MiB", SIZE_MAX >> 20);
    ScenarioError::new(
        ErrorLocation::File(file.to_owned()),
        &problem,
        "a scenario is a JSON file of a few KiB",
    )
}

/// At most 100 characters of a line, around a column.
fn excerpt(line: &str, column: usize) -> SourceExcerpt {
    const WIDTH: usize = 100;

    let is_long = line.chars().count() > WIDTH;
    let skipped = if is_long { column.saturating_sub(WIDTH / 2) } else { 0 };

    let visible = line.chars().skip(skipped).take(WIDTH);
    let line = visible.map(|c| if c.is_control() { ' ' } else { c }).collect();
    SourceExcerpt { line, column: column - skipped }
}
