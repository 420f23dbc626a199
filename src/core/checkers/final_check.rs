//! Judges the final check: the key `check` of a scenario with servers, or that of a Rust test.
//!
//! The machine that runs the check repeats it, and reports only its success or its last failure.

use elara_base::node::incident::IncidentKind;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::system::deployment::{CHECK, CHECK_SUCCEEDED};
use elara_base::trace::{Event, Fact, Interest, Stage};
use elara_base::words::format_duration;

use crate::{Checker, Property, RecoveryPhase, Verdict, Violation, ViolationKind, When};

/// Checks that the check succeeds in time.
#[derive(Debug, Default)]
pub struct CheckSucceeds {
    began_at: Instant,
    recovery: RecoveryPhase,
    has_succeeded: bool,
    /// Whether it has failed. Later runs only show whether traffic helps.
    has_failed: bool,
}

impl CheckSucceeds {
    fn describe_failure(&self, now: Instant) -> String {
        let setting = match self.recovery.lasting_faults() {
            Some(faults) => format!("while {faults}"),
            None => "without faults".to_owned(),
        };

        if self.has_succeeded {
            return format!("the check no longer succeeds after further operations {setting}: ");
        }
        let time = format_duration(now.since(self.began_at));
        format!("the check has not succeeded in {time} {setting}: ")
    }
}

impl Checker for CheckSucceeds {
    fn property(&self) -> Property {
        Property {
            about: "After the faults, the final `check` succeeds within `recovery`.",
            ..Property::new(CHECK, When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS.and(Interest::OTHER)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.recovery.observe(event);
        match &event.fact {
            // The message counts from the start of the recovery phase, or a later change of the
            // links.
            Fact::PhaseBegan(Stage::Recovery) | Fact::Severed(_) => self.began_at = event.at,
            Fact::Covered(CHECK_SUCCEEDED) => self.has_succeeded = true,
            Fact::Incident(incident)
                if incident.kind == IncidentKind::Check && !self.has_failed =>
            {
                self.has_failed = true;
                let message = Text::from(self.describe_failure(event.at)).quote(&incident.text);
                let violation = Violation::new(event.at, message).because(event);
                return Err(violation
                    .with_signature(&incident.signature)
                    .with_kind(ViolationKind::Either));
            }
            _ => {}
        }
        Ok(())
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_succeeded, "the run ended before the check did")
    }
}
