//! The uncaught exceptions in the output of a program in Python, JavaScript, Java or Ruby.
//!
//! Correct programs log the stack traces of exceptions that they have handled. So a trace counts
//! only if a marker shows that the runtime has printed it. In doubt it does not count.

use std::sync::LazyLock;
use std::time::Duration;

use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::time::LocalTime;
use elara_base::words::log_lines::masked;
use elara_linux::ProgramEnd;
use regex_lite::Regex;

use crate::guest::Activity;
use crate::protocol::excerpt;

/// An interpreter exits within this time after it has printed the exception of its main thread.
const EXIT_WITHIN: Duration = Duration::from_millis(400);

/// A traceback of Python begins at the frame that has caught it. These are the files and the
/// functions of the runtime's own frames, around a thread, a child process and a callback.
const PYTHON_RUNTIME: [(&str, &str); 3] = [
    ("/threading.py\"", "in _bootstrap_inner"),
    ("/multiprocessing/process.py\"", "in _bootstrap"),
    ("/asyncio/events.py\"", "in _run"),
];

static RUBY_ERROR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^\S+:\d+:in [`'][^']*': (.* \([A-Z][\w:]*\))$").expect("the tests compile it")
});

/// The reader of one program's output.
#[derive(Default)]
pub(super) struct Exceptions {
    errors: StreamReader,
    output: StreamReader,
}

impl Exceptions {
    /// Reads a turn that ends `now`, and returns the exceptions that it shows to be uncaught.
    pub fn read(&mut self, turn: &Activity, now: LocalTime) -> Vec<Incident> {
        // The interpreters exit with 1 after an uncaught exception in the main thread.
        let has_failed = turn.end == Some(ProgramEnd::Exit(1));
        let mut texts = self.errors.read(&turn.log, has_failed, now);
        texts.extend(self.output.read(&turn.lines, has_failed, now));
        let incident = |text: &String| {
            Incident::new(IncidentKind::Exception, excerpt(text), excerpt(&masked(text, &[])))
        };
        texts.iter().map(incident).collect()
    }
}

/// The line that a reader expects next.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Expected {
    #[default]
    Anything,
    PythonFrame,
    PythonError {
        is_main: bool,
    },
    PythonTask,
    NodeError,
    RubyError,
}

/// A state machine over the lines of one stream: standard output or standard error.
#[derive(Default)]
struct StreamReader {
    expected: Expected,
    /// Whether the latest chain of tracebacks came with a line that may be a logger's message.
    is_logged: bool,
    /// An exception in the latest lines. It has ended the main thread if the program fails now.
    main_exception: Option<(LocalTime, String)>,
    /// The latest error that was shown below its source. If it is uncaught, Node.js then prints its
    /// version.
    node_error: Option<String>,
}

impl StreamReader {
    /// Reads the lines of one turn, and returns the uncaught exceptions. `has_failed` says that the
    /// program has now exited with 1.
    fn read(&mut self, lines: &[String], has_failed: bool, now: LocalTime) -> Vec<String> {
        self.main_exception.take_if(|(at, _)| *at + EXIT_WITHIN < now);

        let mut found = Vec::new();
        let mut previous = None;
        for line in lines.iter().filter(|line| !line.is_empty()) {
            // Python draws a margin around a group of exceptions.
            found.extend(self.read_line(line.trim_start_matches("  | "), previous, now));
            previous = Some(line.as_str());
        }

        if has_failed && let Some((_, text)) = self.main_exception.take() {
            found.push(text);
        }
        found
    }

    /// Advances by one line, and returns the exception if the line proves it uncaught. `previous`
    /// is the line before it, but only within the same turn, because a logger writes its message
    /// and its traceback at once.
    fn read_line(&mut self, line: &str, previous: Option<&str>, now: LocalTime) -> Option<String> {
        let is_indented = line.starts_with(char::is_whitespace);
        let ruby_error = || Some(RUBY_ERROR.captures(line)?[1].to_owned());
        match std::mem::take(&mut self.expected) {
            Expected::PythonFrame => self.read_first_frame(line),
            frames @ Expected::PythonError { .. } if is_indented => self.expected = frames,
            Expected::PythonError { is_main: true } => {
                self.main_exception = Some((now, line.into()));
            }
            Expected::PythonError { is_main: false } => return Some(line.into()),
            Expected::PythonTask => {
                let (_, exception) = line.split_once(" exception=")?;
                return Some(exception.trim_end_matches('>').into());
            }
            Expected::NodeError => self.node_error = Some(line.into()),
            Expected::RubyError => return Some(ruby_error().unwrap_or_else(|| line.into())),
            Expected::Anything if line.contains(":in ") && !is_indented => {
                // Ruby prints the causes of an exception after it, so the first one is kept.
                self.main_exception =
                    ruby_error().map(|text| self.main_exception.take().unwrap_or((now, text)));
            }
            Expected::Anything => {
                // A program that prints something new has survived the exception.
                if !is_indented && !line.starts_with("Did you mean?") {
                    self.main_exception = None;
                }
                return self.read_marker(line, previous);
            }
        }
        None
    }

    /// Reads the first frame of a Python traceback, which shows where the exception was caught. The
    /// traceback counts only if that is the runtime, or the main module without a logger.
    fn read_first_frame(&mut self, line: &str) {
        let is_main = line.ends_with("in <module>") || line.ends_with("in _run_module_as_main");
        let is_runtime =
            PYTHON_RUNTIME.iter().any(|(file, end)| line.contains(file) && line.ends_with(end));
        if is_runtime || (is_main && !self.is_logged) {
            self.expected = Expected::PythonError { is_main };
        }
    }

    /// Looks for a line with which a runtime begins or ends its report. Returns the exception if
    /// the line completes the report.
    fn read_marker(&mut self, line: &str, previous: Option<&str>) -> Option<String> {
        if line.ends_with("Traceback (most recent call last):") {
            // Python links tracebacks by a sentence with "The above exception" or "the above
            // exception".
            let is_chained =
                previous.is_some_and(|previous| previous.contains("he above exception"));
            if !is_chained {
                // A logger's message comes first: on the same line, or on the line above.
                let is_routine = |line: &str| line.contains("INFO") || line.contains("DEBUG");
                let has_prefix = !line.starts_with("Traceback") && !line.starts_with("  + ");
                self.is_logged = has_prefix || !previous.is_none_or(is_routine);
            }
            self.expected = Expected::PythonFrame;
        } else if line.ends_with("Task exception was never retrieved") {
            self.expected = Expected::PythonTask;
        } else if line.ends_with("terminated with exception (report_on_exception is true):") {
            self.expected = Expected::RubyError;
        } else if line.ends_with('^') && line.trim_start().bytes().all(|byte| byte == b'^') {
            // Node.js underlines the source line, and prints the error below it.
            self.expected = Expected::NodeError;
        } else if line.starts_with("Node.js v") {
            return self.node_error.take();
        }

        // Java names the thread and the exception in one line.
        let (_thread, exception) =
            line.strip_prefix("Exception in thread \"")?.split_once("\" ")?;
        Some(exception.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The exceptions of a program that prints this, and then fails or goes on.
    fn found(output: &str, has_failed: bool) -> Vec<String> {
        let lines: Vec<String> = output.lines().map(str::to_owned).collect();
        StreamReader::default().read(&lines, has_failed, LocalTime::default())
    }

    const RUBY: &str = "a.rb:1:in `f': boom (RuntimeError)\n\tfrom a.rb:2:in `<main>'\n";
    const JAVA: &str = "java.lang.IllegalStateException: boom\n\tat A.run(A.java:1)\n";

    #[test]
    fn the_runtimes_of_java_and_ruby_mark_their_reports() {
        let java = format!("Exception in thread \"pool 1\" {JAVA}");
        assert_eq!(found(&java, false), ["java.lang.IllegalStateException: boom"]);

        let thread =
            "#<Thread:0x7f a.rb:1 run> terminated with exception (report_on_exception is true):";
        assert_eq!(found(&format!("{thread}\n{RUBY}"), false), ["boom (RuntimeError)"]);

        let with_cause = format!("{RUBY}a.rb:7:in 'A#g': closed (IOError)\n");
        assert_eq!(found(&with_cause, true), ["boom (RuntimeError)"]);
    }

    #[test]
    fn a_stack_trace_alone_is_a_handled_exception() {
        let logged = "E, [00:00:01 #7] ERROR -- : boom (RuntimeError)\na.rb:1:in `f'\n";
        let gives_up = format!("{RUBY}giving up\n");
        for (output, has_failed) in [(JAVA, true), (RUBY, false), (logged, true), (&gives_up, true)]
        {
            assert_eq!(found(output, has_failed), [""; 0], "{output}");
        }
    }
}
