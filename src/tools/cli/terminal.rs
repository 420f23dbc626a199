//! Standard output and standard error: whether they are terminals, and how wide.
//!
//! Reports and messages quote files that others may have written, so all output is made
//! [`printable`].

use std::io::{self, ErrorKind, IsTerminal, Write, stderr, stdout};

use elara_base::primitives::printable::{escape, is_printable};
use elara_report::text::{ColorMode, Detail, Style, TextColor, WIDTH};
use elara_scenario::{ScenarioError, SourceExcerpt};

use crate::Failure;
use crate::arguments::ColorChoice;
use crate::files::StreamedContent;
use crate::program::with_program_name;

const WIDTH_MIN: usize = 60;
/// Longer lines are hard to read.
const WIDTH_MAX: usize = 160;

#[derive(Debug)]
pub struct Terminal {
    /// For standard output.
    pub colors: ColorMode,
    /// The number of columns for reports.
    pub width: usize,
    /// For standard error.
    error_colors: ColorMode,
}

impl Terminal {
    pub fn new(color: ColorChoice) -> Self {
        let colors = |is_terminal: bool| match color {
            ColorChoice::Always => ColorMode::Ansi,
            ColorChoice::Auto if is_terminal && colors_wanted() => ColorMode::Ansi,
            ColorChoice::Auto | ColorChoice::Never => ColorMode::Plain,
        };

        // For standard output only. `terminal_size_of` would be clearer, but WebAssembly does not
        // have it.
        let size = if stdout().is_terminal() { terminal_size::terminal_size() } else { None };
        let width = size.map_or(WIDTH, |(terminal_size::Width(columns), _)| usize::from(columns));
        Self {
            colors: colors(stdout().is_terminal()),
            width: width.clamp(WIDTH_MIN, WIDTH_MAX),
            error_colors: colors(stderr().is_terminal()),
        }
    }

    pub const fn style(&self, detail: Detail) -> Style {
        Style { detail, colors: self.colors, width: self.width }
    }

    /// Prints a result. A closed pipe (`| head`) is not an error.
    pub fn print(text: &str) -> Result<(), Failure> {
        Self::stream(&|out| out.write_all(text.as_bytes()))
    }

    /// Prints a result in pieces, each of which has whole characters.
    pub fn stream(content: StreamedContent<'_>) -> Result<(), Failure> {
        let mut out = PrintableWriter(io::BufWriter::new(stdout().lock()));
        match content(&mut out).and_then(|()| out.flush()) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                Err(Failure::Other(format!("cannot write to standard output: {error}")))
            }
            _ => Ok(()),
        }
    }

    /// Prints a message that is not part of the result.
    pub fn notice(&self, text: &str) {
        let label = self.error_colors.paint(TextColor::Yellow, "notice:");
        print_to_stderr(&format!("{label} {text}\n"));
    }

    /// Whether a user sees the result immediately.
    pub fn is_interactive() -> bool {
        stdout().is_terminal()
    }

    /// Prints why a command failed, with the line of the scenario that the error is about.
    pub fn print_failure(&self, failure: &Failure, program: &str) {
        let text = with_program_name(program, &failure.to_string());
        let excerpt = match failure {
            Failure::Scenario(error) => error.excerpt.as_deref(),
            Failure::NotDeterministic(_) | Failure::Other(_) => None,
        };
        self.print_problem(TextColor::Red, "error:", &text, excerpt);
    }

    /// Prints a problem of a scenario that can still run.
    pub fn warn(&self, problem: &ScenarioError) {
        self.print_problem(
            TextColor::Yellow,
            "warning:",
            &problem.to_string(),
            problem.excerpt.as_deref(),
        );
    }

    /// Prints a labelled message, and the `excerpt` of the scenario with a caret under the problem.
    fn print_problem(
        &self,
        color: TextColor,
        label: &str,
        text: &str,
        excerpt: Option<&SourceExcerpt>,
    ) {
        let mut text = format!("{} {text}\n", self.error_colors.paint(color, label));
        if let Some(SourceExcerpt { line, column }) = excerpt {
            let caret = self.error_colors.paint(color, "^");
            let indent = column - 1;
            text += &format!("  | {line}\n  | {:indent$}{caret}\n", "");
        }
        print_to_stderr(&text);
    }
}

/// Makes all that is written [`printable`].
struct PrintableWriter<W>(W);

impl<W: Write> Write for PrintableWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0
            .write_all(printable(&String::from_utf8_lossy(bytes)).as_bytes())
            .map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Ignores errors, because standard error may be gone.
pub fn print_to_stderr(text: &str) {
    let _ = stderr().lock().write_all(printable(text).as_bytes());
}

/// Escapes the characters with which a text could erase, hide or reorder what a terminal shows.
/// Lines, tabs and colours stay. The escapes are those of JSON, so a JSON document keeps its value.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for (index, character) in text.char_indices() {
        let is_safe = match character {
            '\n' | '\t' => true,
            '\x1b' => starts_with_color(&text[index..]),
            _ => is_printable(character),
        };
        if is_safe {
            shown.push(character);
        } else {
            shown += &escape(character);
        }
    }
    shown
}

/// Whether a text starts with a sequence that [`ColorMode::paint`] writes. None of them makes text
/// invisible.
fn starts_with_color(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("\x1b[") else { return false };
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != ';').unwrap_or(rest.len());
    // Reset, bold, dim, red, green and yellow.
    let is_known = |code| matches!(code, "0" | "1" | "2" | "31" | "32" | "33");
    rest[end..].starts_with('m') && rest[..end].split(';').all(is_known)
}

/// Whether this process is a job of a CI service.
pub fn is_ci() -> bool {
    std::env::var_os("CI").is_some_and(|value| !value.is_empty() && value != "false")
}

/// Whether the environment allows colours: `NO_COLOR` is unset or empty (<https://no-color.org>),
/// and the terminal is not a dumb one.
fn colors_wanted() -> bool {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    !is_set("NO_COLOR") && !is_dumb
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_tabs_and_our_colours_reach_the_terminal() {
        for color in
            [TextColor::Red, TextColor::Green, TextColor::Yellow, TextColor::Bold, TextColor::Dim]
        {
            let painted = ColorMode::Ansi.paint(color, "a\té\n");
            assert_eq!(printable(&painted), painted);
        }

        let hostile = "\x1b[8m\x1b[1;8m\x1b[2K\r\u{9b}\u{202e}\x1b[";
        assert_eq!(printable(hostile), r"\u001b[8m\u001b[1;8m\u001b[2K\u000d\u009b\u202e\u001b[");

        let document = serde_json::json!([hostile, "\\\u{202e}"]);
        assert_eq!(
            printable(&document.to_string()).parse::<serde_json::Value>().ok(),
            Some(document)
        );
    }
}
