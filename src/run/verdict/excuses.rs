//! The circumstances under which a violation proves nothing about the system.
//!
//! | circumstance | it excuses |
//! |---|---|
//! | the run was stopped | what checkers find at its end, except wrong answers |
//! | only safety is checked | violations of liveness |
//! | its time limits cannot work | missed deadlines |
//! | a server has given up on a bad disk | missed deadlines, until it is back |
//! | a clock was set back | missed deadlines |
//! | an assumption is broken | later violations of properties that rely on disks |

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_base::words::format_duration;
use elara_checkers::{Property, Severity, Violation, ViolationKind};
use elara_simulation::outcome::Downtime;
use elara_simulation::world::assumptions::harms_disk;

use crate::checker_selection::checks_liveness;
use crate::verdict::Circumstances;
use crate::warnings::Warning;

/// A server that was started less than this ago may be about to give up again.
const START_MAX: Duration = Duration::from_secs(5);

/// What a circumstance does to a violation, with the reason as a clause.
pub enum Excuse {
    /// It is no violation, and adds no doubt.
    Dismisses(String),
    /// It may or may not be a violation, so the run is *unknown*.
    LeavesOpen(String),
    /// The harm is real, but no system could have prevented it.
    Explains(String),
}

impl Circumstances<'_> {
    /// The excuse for a violation, if it has one.
    pub(super) fn excuse(
        &self,
        property: &Property,
        found: &Violation,
        is_final: bool,
    ) -> Option<Excuse> {
        let kind = kind_of(property, found, is_final);
        // Checkers take the end of the run for the time at which all work is done. Only a wrong
        // answer stays wrong, whatever would have followed.
        let stays_wrong =
            kind == ViolationKind::Safety && property.severity == Severity::WrongAnswer;
        if is_final
            && !stays_wrong
            && let Some(reason) = self.early_end()
        {
            return Some(Excuse::Dismisses(reason));
        }
        if kind == ViolationKind::Liveness && !checks_liveness(self.scenario) {
            return Some(Excuse::Dismisses("only safety is checked".to_owned()));
        }
        if kind != ViolationKind::Safety
            && let Some(reason) = self.reason_to_be_late(found)
        {
            return Some(Excuse::LeavesOpen(self.overview.with_names(&reason)));
        }
        let is_explained = property.relies_on_disks && self.broken.as_ref()?.at <= found.at;
        self.broken_assumption().filter(|_| is_explained).map(Excuse::Explains)
    }

    /// Why even a correct system could have missed this deadline.
    fn reason_to_be_late(&self, found: &Violation) -> Option<String> {
        if found.kind == ViolationKind::Unserved {
            return self.given_up(found.at);
        }
        if let Some(Warning { paths, message }) = &self.cannot_work {
            return Some(format!("these times cannot work ({}: {message})", paths[0]));
        }
        let recovery = self.scenario.system.deployment.as_ref()?.recovery;
        self.given_up(found.at).or_else(|| self.set_back(found.at, recovery))
    }

    /// A clause about a server with a bad disk that has ended by itself, and is not back at this time.
    fn given_up(&self, at: Instant) -> Option<String> {
        let is_away =
            |it: &&Downtime| it.reason == "exit" && it.from <= at && at <= it.to + START_MAX;
        self.overview.downtimes.iter().filter(is_away).find_map(
            |Downtime { node, from, .. }| {
                let mut earlier = self.overview.faults.iter().filter(|it| it.from <= *from);
                let kind = earlier
                    .find(|it| it.nodes.contains(node) && harms_disk(&it.fault))?
                    .fault
                    .kind();
                Some(format!(
                    "{node} has given up after the fault `{kind}`, as it may with a bad disk"
                ))
            },
        )
    }

    /// A clause about a clock that was so far ahead that its deadlines may not pass within the recovery.
    fn set_back(&self, at: Instant, recovery: Duration) -> Option<String> {
        let (node, step) = self.outcome.clock_setback.filter(|&(_, step)| recovery / 2 <= step)?;
        let is_after =
            self.overview.phases.iter().any(|phase| phase.name == "quiet" && phase.from <= at);
        let step = format_duration(step);
        is_after.then(|| {
            format!("the clock of {node} was set back by {step}, so its leases may still last")
        })
    }
}

/// The kind of a violation, where its checker need not state it.
pub fn kind_of(property: &Property, found: &Violation, is_final: bool) -> ViolationKind {
    match found.kind {
        _ if property.is_liveness() => ViolationKind::Liveness,
        // An internal rule that fails only at the end may be about unfinished work.
        ViolationKind::Safety if is_final && property.severity == Severity::InternalRule => {
            ViolationKind::Either
        }
        stated => stated,
    }
}
