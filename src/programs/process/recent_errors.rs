//! The likely reason why a program has ended: the error that it printed, and the thing that elara
//! refused it.
//!
//! Both may lie some turns before the end, since a turn ends whenever the program's clock is a
//! millisecond ahead.

use std::time::Duration;

use elara_base::primitives::time::LocalTime;
use elara_base::words::log_lines::masked;

use crate::program::output::{PANICKED, error_message};
use crate::protocol::excerpt;

/// An error or a refusal that is older than this is taken to have nothing to do with the end.
const AGE_MAX: Duration = Duration::from_millis(100);

/// The number of bytes of standard error in which the error is looked for.
const ERRORS_MAX: usize = 64 << 10;

/// The recent errors of a program, and its last refusal.
#[derive(Debug, Default)]
pub struct RecentErrors {
    /// Standard error, with the time of its last write.
    errors: Option<(LocalTime, String)>,
    /// The last thing that the kernel refused, with its time.
    refused: Option<(LocalTime, String)>,
}

impl RecentErrors {
    /// Adds a turn that ends `now`: its standard error, and the request that the kernel has refused
    /// in it, if any. Forgets those that are older than `AGE_MAX`.
    pub fn add(&mut self, now: LocalTime, errors: &str, refused: Option<String>) {
        for latest in [&mut self.errors, &mut self.refused] {
            latest.take_if(|(at, _)| *at + AGE_MAX < now);
        }

        if !errors.is_empty() {
            let mut text = self.errors.take().map(|(_, text)| text).unwrap_or_default();
            if text.len() >= ERRORS_MAX {
                text.clear();
            }
            self.errors = Some((now, text + errors));
        }
        if let Some(what) = refused {
            self.refused = Some((now, what));
        }
    }

    /// Replaces the recent errors by one line.
    pub(crate) fn replace(&mut self, now: LocalTime, line: &str) {
        self.errors = Some((now, line.to_owned()));
    }

    /// The line of standard error that states the error.
    fn error(&self) -> Option<&str> {
        let (_, text) = self.errors.as_ref()?;
        error_message(text)
    }

    /// Adds the error and the refusal to `end`, the kernel's clause about the end.
    #[must_use]
    pub fn explain(&self, end: &str) -> String {
        let error = self.error().map(|line| format!(" ({})", excerpt(line)));
        let refused = self.refused.as_ref().map(|(_, what)| format!("; elara had refused {what}"));
        end.to_owned() + &error.unwrap_or_default() + &refused.unwrap_or_default()
    }

    /// A text that is equal in all runs with the same bug: `end`, and the error with its numbers
    /// and the names of `nodes` masked. For a panic in Rust, its source location replaces the
    /// error.
    #[must_use]
    pub fn signature(&self, end: &str, nodes: &[String]) -> String {
        let Some(line) = self.error().and_then(|error| error.lines().next()) else {
            return end.into();
        };
        let stable = if line.starts_with(PANICKED) { line.into() } else { masked(line, nodes) };
        format!("{end} ({})", excerpt(stable.trim_end_matches(':')))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_has_the_end_and_the_error_without_the_details_of_one_run() {
        let signature = |errors: &str| {
            let mut words = RecentErrors::default();
            words.add(LocalTime::default(), errors, None);
            words.signature("code 1", &["east".to_owned()])
        };

        for (errors, expected) in [
            ("", "code 1"),
            ("KeyError: -17\n", "code 1 (KeyError: #)"),
            ("east lacks [1, 2, 30] of n2 in db/012.sst", "code 1 (# lacks [#] of # in db/#.sst)"),
            ("bad id deadbeef at 0x7ffe, 10.0.0.1:80", "code 1 (bad id # at #)"),
            ("thread 'a' panicked at a.rs:7:5:\nno key\n", "code 1 (panicked at a.rs:7:5)"),
        ] {
            assert_eq!(signature(errors), expected);
        }
    }

    #[test]
    fn errors_and_refusals_of_earlier_turns_count_until_they_expire() {
        let at = |millis| LocalTime::default() + Duration::from_millis(millis);
        let mut words = RecentErrors::default();
        words.add(at(1), "", Some("a thread".into()));
        words.add(at(3), "Error: no", None);
        words.add(at(5), " thread\n", None);
        words.add(at(7), "", None);

        assert_eq!(
            words.explain("it exited"),
            "it exited (Error: no thread); elara had refused a thread"
        );

        words.add(at(500), "", None);
        assert_eq!(words.explain("it exited"), "it exited");
    }
}
