//! Finds the first failed test in the output of a test runner, whose last line only counts them.
//!
//! No verdict depends on this, only the sentence and the signature of a failed command.

use crate::program::output::PANICKED;

/// The number of lines after the name of a test in which its message is looked for.
const LINES_MAX: usize = 1_000;

/// The number of characters that are kept of each; more than a report shows.
const LINE_LENGTH_MAX: usize = 300;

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
    /// The last line before the one that names the failed test.
    previous: String,
    /// The format of the test runner, and the name of the failed test.
    failed: Option<(Format, String)>,
    /// The lines after that name.
    later: Vec<String>,
}

impl TestOutput {
    /// Reads the next line of the output.
    pub fn add(&mut self, line: &str) {
        if self.failed.is_some() {
            if self.later.len() < LINES_MAX && !line.trim().is_empty() {
                self.later.push(line.chars().take(LINE_LENGTH_MAX).collect());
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

    /// The error message of the failed test, from the place where its runner prints it.
    fn message(&self, format: Format) -> Option<String> {
        let mut lines = self.later.iter().map(String::as_str);
        let message = match format {
            Format::Pytest => lines
                .take_while(|line| !line.starts_with("__"))
                .find_map(|line| line.strip_prefix("E  "))?,
            Format::PytestSummary => return None,
            Format::Unittest => {
                lines.find(|line| line.starts_with("Traceback"))?;
                lines.find(|line| !line.starts_with(' '))?
            }
            Format::Cargo => {
                let mut section = lines.take_while(|line| !line.starts_with("---- "));
                let error =
                    section.find(|line| line.contains(PANICKED) || line.starts_with("Error: "))?;
                if error.contains(PANICKED) { section.next()? } else { error }
            }
            // With `-v`, the lines of a test come before its result.
            Format::Go => {
                let section =
                    lines.take_while(|line| line.starts_with(' ') || line.starts_with("panic: "));
                let section = std::iter::once(&*self.previous).chain(section);
                section
                    .filter(|line| line.contains(".go:") || line.starts_with("panic: "))
                    .last()?
            }
            Format::Tap => {
                let mut section = lines.take_while(|line| line.starts_with(' ')).map(str::trim);
                let error = section.find_map(|line| line.strip_prefix("error: "))?;
                // In YAML, `|-` begins a text of several lines.
                if error == "|-" {
                    let block =
                        section.take_while(|line| !line.starts_with("code: ") && *line != "...");
                    return Some(block.collect::<Vec<_>>().join(" "));
                }
                error
            }
            Format::NodeSpec => {
                lines.find(|line| line.starts_with(' ') && line.contains("Error"))?
            }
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
            let (_number, name) = rest.strip_prefix("ok ")?.split_once(' ')?;
            (Format::Tap, name.trim_start_matches("- "))
        }
        "✖" if rest.ends_with("ms)") => (Format::NodeSpec, before_bracket(rest)?),
        _ => return None,
    })
}
