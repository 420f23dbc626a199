//! The checker that every run of programs has.

use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest, Stop};
use elara_checkers::{Checker, Verdict, Violation};

use crate::program::ENDED;

/// Checks that no program exits.
#[derive(Debug, Default)]
pub struct Exit {
    has_started: bool,
}

impl Checker for Exit {
    fn name(&self) -> &'static str {
        "exit"
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match (&event.fact, event.node) {
            (Fact::Started { .. }, _) => self.has_started = true,
            (Fact::Stopped(Stop::Exit(reason)), Some(node)) => {
                if let Some(why) = reason.strip_prefix(ENDED) {
                    let message = format!("the program of {node} ended: {why}");
                    return Err(Violation::new(event.at, message).because(event));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_started, "no program was started")
    }
}
