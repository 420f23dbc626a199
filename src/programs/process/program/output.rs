//! The lines that a program writes, and what they show if it ends or falls silent.

use std::collections::VecDeque;

use elara_base::node::Reply;
use elara_base::words::count_of;
use elara_base::words::log_lines::{LogSeverity, severity};

use crate::protocol::excerpt;

/// The number of lines of standard error that are kept. A stack trace may follow the error.
const KEPT_MAX: usize = 200;

/// The number of characters that are kept of each; more than a report shows.
const LINE_LENGTH_MAX: usize = 200;

/// The number of lines that a report shows.
const SHOWN_MAX: usize = 8;

/// The number of lines that a report shows of a panic in Rust, with its backtrace.
const PANIC_SHOWN_MAX: usize = 30;

/// The words before the place of a panic in Rust. The message follows in the next line.
pub(crate) const PANICKED: &str = "panicked at ";

/// The output of a program.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// The last lines of standard error; the last one may be incomplete.
    errors: VecDeque<String>,
    is_error_line_open: bool,
    /// The number of the latest replies that were errors, and the text of the last one.
    error_replies: Option<(u64, &'static str)>,
}

impl Output {
    /// Adds text from standard error, which may begin or end in the middle of a line.
    pub fn add_errors(&mut self, text: &str) {
        for part in text.split_inclusive('\n') {
            let start = if self.is_error_line_open { self.errors.pop_back() } else { None };
            self.is_error_line_open = !part.ends_with('\n');
            let line = start.unwrap_or_default() + part;
            self.errors.push_back(line.chars().take(LINE_LENGTH_MAX).collect());

            if self.errors.len() > KEPT_MAX {
                self.errors.pop_front();
            }
        }
    }

    /// Counts the error replies in a row. Any other reply resets the count, even a definite
    /// failure: a compare-and-set that finds another value is a normal result.
    pub fn add_reply(&mut self, reply: &Reply) {
        let earlier = self.error_replies.map_or(0, |(count, _)| count);
        self.error_replies = match *reply {
            Reply::Unknown(text) | Reply::Refused(text) => Some((earlier + 1, text)),
            _ => None,
        };
    }

    /// A clause about the errors with which the program has answered since its last result, if
    /// there are any.
    pub fn error_replies(&self) -> Option<String> {
        Some(match self.error_replies? {
            (1, text) => format!("answered its last request with the error \"{text}\""),
            (count, text) => format!(
                "answered its last {} with errors, the last one \"{text}\"",
                count_of(count, "request")
            ),
        })
    }

    /// The lines of standard error that a report shows: the start of a panic, or else the last
    /// lines. An earlier line comes first if it is more severe than all of those.
    pub fn last_errors(&self) -> Vec<String> {
        let lines = self.errors.iter().map(String::as_str).filter(|line| !line.trim().is_empty());
        let lines: Vec<&str> = lines.collect();

        // Rust and Go write the error first, and then the stacks.
        if let Some(start) = final_panic(&lines) {
            return lines[start..].iter().take(PANIC_SHOWN_MAX).map(|line| excerpt(line)).collect();
        }
        if let Some(start) = lines.iter().position(|line| is_go_error(line)) {
            return lines[start..].iter().take(SHOWN_MAX).map(|line| excerpt(line)).collect();
        }

        let (earlier, last) = lines.split_at(lines.len().saturating_sub(SHOWN_MAX));
        let last_severity =
            last.iter().map(|line| severity(line)).fold(LogSeverity::Plain, LogSeverity::max);
        let mut shown = Vec::new();
        if let Some(&worst) = earlier.iter().max_by_key(|line| severity(line))
            && severity(worst) > last_severity
        {
            shown.extend([worst, "..."]);
        }
        shown.extend(last);
        shown.into_iter().map(excerpt).collect()
    }
}

/// The index of the line that starts the Rust panic with which the output ends. A panic does not
/// count if many unindented lines follow: a program may survive the panic of a thread, and end much
/// later for another reason.
fn final_panic(lines: &[&str]) -> Option<usize> {
    let start =
        lines.iter().rposition(|line| line.starts_with("thread '") && line.contains(PANICKED))?;
    let later = lines[start..].iter().filter(|line| !line.starts_with(char::is_whitespace));
    (later.count() <= SHOWN_MAX).then_some(start)
}

fn is_go_error(line: &str) -> bool {
    line.starts_with("panic: ") || line.starts_with("fatal error: ")
}

/// The line with the error in the last output of a program: the last one that is not part of a
/// stack trace or of general advice. Of a panic in Rust, it is the place and the first line of the
/// message.
pub(crate) fn error_message(errors: &str) -> Option<&str> {
    let lines: Vec<&str> = errors.split_inclusive('\n').collect();
    if let Some(index) = final_panic(&lines) {
        let offset_of =
            |index: usize| lines.iter().take(index).map(|line| line.len()).sum::<usize>();
        // Two lines: the location, and the start of the message.
        let panic = &errors[offset_of(index)..offset_of(index + 2)];
        return panic.find(PANICKED).map(|start| panic[start..].trim_end());
    }

    let is_message = |line: &&str| {
        let is_general = ["note: ", "Node.js v"].iter().any(|start| line.starts_with(start));
        !is_general && !line.starts_with(char::is_whitespace) && line.contains(char::is_alphabetic)
    };
    // The stack traces of Go are not indented.
    errors.lines().find(|line| is_go_error(line)).or_else(|| errors.lines().rfind(is_message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_is_found_among_stack_traces() {
        let go = format!(
            "panic: boom\n\n{}",
            "goroutine 1 [running]:\nmain.main()\n\t/node.go:1 +0x25\n".repeat(9)
        );
        for errors in [
            "starting\nTraceback (most recent call last):\n  File \"node.py\", line 1\nKeyError: \
             boom\n",
            "thread 'main' panicked at main.rs:1:1:\nboom\nnote: run with `RUST_BACKTRACE=1`\n",
            "Error: boom\n    at main (node.js:1:1) {\n  code: 7\n}\n\nNode.js v20.20.2\n",
            &go,
            "Exception in thread \"main\" java.lang.Error: boom\n\tat Node.main(Node.java:1)\n",
        ] {
            assert!(error_message(errors).is_some_and(|line| line.ends_with("boom")), "{errors}");

            let mut output = Output::default();
            output.add_errors(&"a line of the log\n".repeat(300));
            errors.split_inclusive('o').for_each(|part| output.add_errors(part));
            assert!(output.last_errors().iter().any(|line| line.ends_with("boom")), "{errors}");
        }

        assert_eq!(error_message("\n"), None);
    }

    #[test]
    fn a_panic_has_its_place_and_backtrace_unless_the_program_went_on() {
        let frames = "   0: store::apply\n      at src/store.rs:7:5\n".repeat(10);
        let panic = format!(
            "log\nthread 'main' (7) panicked at src/store.rs:7:5:\nboom\n  left: 2\nstack \
             backtrace:\n{frames}"
        );
        assert_eq!(error_message(&panic), Some("panicked at src/store.rs:7:5:\nboom"));
        let mut output = Output::default();
        output.add_errors(&panic);
        assert_eq!(output.last_errors(), panic.lines().skip(1).collect::<Vec<_>>());

        let later = "a line of the log\n".repeat(SHOWN_MAX) + "no disk\n";
        assert_eq!(error_message(&(panic + &later)), Some("no disk"));
        output.add_errors(&later);
        assert_eq!(output.last_errors().pop().as_deref(), Some("no disk"));
    }
}
