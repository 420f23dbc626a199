//! The lines that a program writes, and what they show if it ends or falls silent.

use std::collections::VecDeque;

use crate::protocol::excerpt;

/// The number of lines of standard error that are kept. A stack trace may follow the error.
const KEPT_MAX: usize = 200;

/// The number of characters that are kept of each; more than a report shows.
const LINE_MAX: usize = 200;

/// The number of lines that a report shows.
const SHOWN_MAX: usize = 8;

/// The output of a program.
#[derive(Debug, Default)]
pub(super) struct Output {
    /// The text on standard output since the last line break.
    pub partial_line: String,
    /// The last lines of standard error; the last one may be incomplete.
    errors: VecDeque<String>,
    is_error_line_open: bool,
}

impl Output {
    /// Adds text from standard output, and returns the lines that it completes.
    pub fn complete_lines(&mut self, text: &str) -> String {
        let Some((lines, rest)) = text.rsplit_once('\n') else {
            self.partial_line += text;
            return String::new();
        };
        std::mem::replace(&mut self.partial_line, rest.to_owned()) + lines
    }

    /// Adds text from standard error.
    pub fn add_errors(&mut self, text: &str) {
        for part in text.split_inclusive('\n') {
            let start = if self.is_error_line_open { self.errors.pop_back() } else { None };
            self.is_error_line_open = !part.ends_with('\n');
            let line = start.unwrap_or_default() + part;
            self.errors.push_back(line.chars().take(LINE_MAX).collect());
            if self.errors.len() > KEPT_MAX {
                self.errors.pop_front();
            }
        }
    }

    /// The last lines of standard error. Go writes its error first, and then the stacks of all threads.
    pub fn last_errors(&self) -> Vec<String> {
        let lines: Vec<&String> = self.errors.iter().filter(|it| !it.trim().is_empty()).collect();
        let start = lines.iter().position(|line| is_go_error(line));
        let start = start.unwrap_or(lines.len().saturating_sub(SHOWN_MAX));
        lines[start..].iter().take(SHOWN_MAX).map(|line| excerpt(line)).collect()
    }
}

fn is_go_error(line: &str) -> bool {
    line.starts_with("panic: ") || line.starts_with("fatal error: ")
}

/// The line with the error in the last output of a program: the last one that is not part of a stack trace or of general advice.
pub(super) fn error_message(errors: &str) -> Option<&str> {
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
            "starting\nTraceback (most recent call last):\n  File \"node.py\", line 1\nKeyError: boom\n",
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
}
