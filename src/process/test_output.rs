//! Finds the first failed test in the output of a test runner, whose last line only counts them.
//!
//! No verdict depends on this, only the sentence and the signature of a failed command.

use crate::program::output::PANICKED;

/// The number of lines after the name of a test in which its message is looked for.
const LINES_MAX: usize = 1_000;

/// The number of characters that are kept of each; more than a report shows.
const LINE_MAX: usize = 300;

#[derive(Clone, Copy, Debug)]
enum Format {
    Pytest,
    /// One line with the name and the message.
    PytestSummary,
    Unittest,
    Cargo,
    Go,
    /// The Test Anything Protocol, which Node.js wrote to pipes before version 23.
    Tap,
    NodeSpec,
}

/// The part of a command's output that is about its first failed test.
#[derive(Debug, Default)]
pub(crate) struct TestOutput {
    /// The line before that with the name.
    previous: String,
    failed: Option<(Format, String)>,
    later: Vec<String>,
}

impl TestOutput {
    pub fn add(&mut self, line: &str) {
        if self.failed.is_some() {
            if self.later.len() < LINES_MAX && !line.trim().is_empty() {
                self.later.push(line.chars().take(LINE_MAX).collect());
            }
        } else if let Some((format, name)) = failed_test(line.trim(), &self.previous) {
            self.failed = Some((format, name.to_owned()));
        } else {
            line.clone_into(&mut self.previous);
        }
    }

    /// The name of the test, and the start of its message.
    pub fn first_failure(&self) -> Option<String> {
        let (format, name) = self.failed.as_ref()?;
        Some(match self.message(*format) {
            Some(message) => format!("{name}: {}", message.trim()),
            None => name.clone(),
        })
    }

    fn message(&self, format: Format) -> Option<String> {
        let mut lines = self.later.iter().map(String::as_str);
        let message = match format {
            Format::Pytest => lines
                .take_while(|it| !it.starts_with("__"))
                .find_map(|it| it.strip_prefix("E  "))?,
            Format::PytestSummary => return None,
            Format::Unittest => {
                lines.find(|it| it.starts_with("Traceback"))?;
                lines.find(|it| !it.starts_with(' '))?
            }
            Format::Cargo => {
                let mut own = lines.take_while(|it| !it.starts_with("---- "));
                let error = own.find(|it| it.contains(PANICKED) || it.starts_with("Error: "))?;
                if error.contains(PANICKED) { own.next()? } else { error }
            }
            // With `-v`, the lines of a test come before its result.
            Format::Go => {
                let own = lines.take_while(|it| it.starts_with(' ') || it.starts_with("panic: "));
                let own = std::iter::once(&*self.previous).chain(own);
                own.filter(|it| it.contains(".go:") || it.starts_with("panic: ")).last()?
            }
            Format::Tap => {
                let mut own = lines.take_while(|it| it.starts_with(' ')).map(str::trim);
                let error = own.find_map(|it| it.strip_prefix("error: "))?;
                if error == "|-" {
                    let block = own.take_while(|it| !it.starts_with("code: ") && *it != "...");
                    return Some(block.collect::<Vec<_>>().join(" "));
                }
                error
            }
            Format::NodeSpec => lines.find(|it| it.starts_with(' ') && it.contains("Error"))?,
        };
        Some(message.to_owned())
    }
}

/// The name of the test whose failure a line announces.
fn failed_test<'a>(line: &'a str, previous: &str) -> Option<(Format, &'a str)> {
    let (first, rest) = line.split_once(' ')?;
    let before_bracket = |text: &'a str| Some(text.rsplit_once(" (")?.0);
    let is_after =
        |title| previous.starts_with("===") && previous.trim_matches(['=', ' ']) == title;
    Some(match first {
        _ if first.starts_with('_') && (is_after("FAILURES") || is_after("ERRORS")) => {
            (Format::Pytest, rest.rsplit_once(' ')?.0)
        }
        "FAILED" if is_after("short test summary info") => (Format::PytestSummary, rest),
        "FAIL:" | "ERROR:" if is_after("") => (Format::Unittest, before_bracket(rest)?),
        "----" => (Format::Cargo, rest.strip_suffix(" stdout ----")?),
        "---" => (Format::Go, before_bracket(rest.strip_prefix("FAIL: ")?)?),
        // A directive after `#` says that the failure is expected.
        "not" if !rest.contains(" # ") => {
            (Format::Tap, rest.strip_prefix("ok ")?.split_once(' ')?.1.trim_start_matches("- "))
        }
        "✖" if rest.ends_with("ms)") => (Format::NodeSpec, before_bracket(rest)?),
        _ => return None,
    })
}
