//! The checkers of the results of clients, and of the logs of servers.

use elara_base::history::functions::RUN;
use elara_base::history::{EndedBy, Phase};
use elara_base::node::incident::IncidentKind;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::system::deployment::Deployment;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::log_lines::masked;
use elara_checkers::final_check::CheckSucceeds;
use elara_checkers::incidents::{DamagedDisks, violation};
use elara_checkers::{Checker, Property, Verdict, Violation, ViolationKind, When};

use crate::servers::forbid::Forbidden;

/// The checkers that only runs of servers have. Without a deployment, all that a run can have.
#[must_use]
pub fn of_servers(deployment: Option<&Deployment>) -> Vec<Box<dyn Checker>> {
    let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(CleanLogs::default())];
    if deployment.is_none_or(|deployment| deployment.check.is_some()) {
        checkers.push(Box::new(CheckSucceeds::default()));
    }
    if deployment.is_none_or(|deployment| !deployment.forbid.is_empty()) {
        checkers.push(Box::new(Forbidden::new(
            deployment.map_or(&[], |deployment| &deployment.forbid),
        )));
    }
    checkers
}

/// Checks that each client that is a plain command ends with the exit code 0.
#[derive(Debug, Default)]
pub struct CommandsSucceed {
    started: u64,
    succeeded: u64,
    failed: u64,
    /// Whether the commands are meant to test something. The command `true` leaves the verdict to
    /// the other checkers.
    are_tests: bool,
    /// The number of commands that had succeeded when the first fault began.
    before_faults: Option<u64>,
}

impl CommandsSucceed {
    /// The checker for clients with this command.
    #[must_use]
    pub fn of(command: &str) -> Self {
        Self { are_tests: command != "true", ..Self::default() }
    }
}

impl Checker for CommandsSucceed {
    fn property(&self) -> Property {
        Property {
            about: "Each client that is a plain command ends with the exit code 0.",
            ..Property::new("commands", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::HISTORY.and(Interest::FAULTS)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        if matches!(event.fact, Fact::FaultBegan { .. }) {
            self.before_faults.get_or_insert(self.succeeded);
        }

        let Fact::History(history) = &event.fact else { return Ok(()) };
        match history.phase {
            _ if history.operation.function != RUN => {}
            Phase::Invoke => self.started += 1,
            Phase::Ok => self.succeeded += 1,
            // The command itself has failed. One that elara gave up leaves the verdict unknown.
            Phase::Fail if history.ended_by == EndedBy::Answer => {
                self.failed += 1;
                let message = Text::from(format!("the command of {} failed: ", history.actor()))
                    .quote(history.reason);
                let violation =
                    Violation::new(event.at, message).because(event).about(history.request);
                let violation = violation.with_kind(ViolationKind::Unserved);
                return Err(violation.with_signature(masked(history.reason, &[])));
            }
            Phase::Fail | Phase::Info => {}
        }
        Ok(())
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        if self.succeeded + self.failed < self.started {
            return Verdict::Unknown(
                "a command had not ended within `workload.timeout`; raise that, or make this a \
                 violation with `\"forbid\": [\"killed-client\"]`"
                    .into(),
            );
        }

        if self.are_tests && self.started > 0 && self.before_faults == Some(self.succeeded) {
            return Verdict::Unknown(
                "all commands had ended before the first fault; let them repeat their tests".into(),
            );
        }
        Verdict::ok_if(self.started > 0, "no command was started")
    }
}

/// Checks that no line in the log of a server shows a bug.
#[derive(Debug, Default)]
pub struct CleanLogs {
    damaged: DamagedDisks,
}

impl Checker for CleanLogs {
    fn property(&self) -> Property {
        Property {
            about: "No line in the log of a server shows a bug, such as a panic or a failed \
                assertion.",
            relies_on_disks: false,
            ..Property::new("logs", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match self.damaged.observe(event) {
            Some(incident) if incident.kind == IncidentKind::Log => {
                // On a node with a damaged disk, the failure may be excused: `mark` records that.
                Err(self.damaged.mark(violation(event, incident), incident.kind))
            }
            _ => Ok(()),
        }
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::Ok
    }
}
