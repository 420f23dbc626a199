//! The short form of a report, for assertions about one. It has the checkers' own words, because a
//! report without a trace has no explanation: `explore::account` repeats a run for that. The long
//! forms are in `report`.

use std::fmt;

use elara_base::primitives::time::Instant;

use crate::report::{RunReport, RunVerdict};

const EVIDENCE_MAX: usize = 5;

impl fmt::Display for RunReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} seed {}", self.scenario, self.seed)?;
        if !self.without.is_empty() {
            write!(f, " without {}", self.without.join(", "))?;
        }
        f.write_str(match self.verdict {
            RunVerdict::Ok => ": ok",
            RunVerdict::Violation => ": violation",
            RunVerdict::Unknown => ": unknown",
        })?;
        for violation in &self.violations {
            let at = Instant::from_nanos(violation.at_ns);
            write!(f, "\n  {} at {at}: {}", violation.checker, violation.message)?;
            for fact in violation.evidence.iter().take(EVIDENCE_MAX) {
                write!(f, "\n    {fact}")?;
            }
            if violation.evidence.len() > EVIDENCE_MAX {
                write!(f, "\n    and {} more", violation.evidence.len() - EVIDENCE_MAX)?;
            }
        }
        for reason in &self.unknown_because {
            write!(f, "\n  unknown: {reason}")?;
        }
        if !self.replay.is_empty() {
            write!(f, "\n  replay: {}", self.replay)?;
        }
        Ok(())
    }
}
