//! The circumstances under which a violation proves nothing about the system.
//!
//! | circumstance | it excuses |
//! |---|---|
//! | the run was stopped | what checkers find at its end, except wrong answers |
//! | only safety is checked | violations of liveness |
//! | its time limits or its routing cannot work | a missing recovery |
//! | a fault has [damaged](super::damage) a node's disk | that it gives up, until it recovers |
//! | a server is away for that, or a known failure | a missing recovery, failed clients meanwhile |
//! | the effect of a fault takes half of `recovery` or more | a missing recovery |
//! | an assumption is broken | later violations of properties that rely on disks |

use elara_base::words::format_duration;
use elara_checkers::{DamagedNode, Property, Severity, Violation, ViolationKind};
use elara_simulation::outcome::LingeringEffect;

use crate::checker_selection::checks_liveness_of;
use crate::verdict::Circumstances;
use crate::verdict::damage::Damage;
use crate::warnings::Warning;

/// The effect of a circumstance on a violation, with the reason as a clause.
pub enum Excuse {
    /// It is not a violation. It makes the run *unknown* only if its checker stopped there.
    Dismisses(String),
    /// It may or may not be a violation, so the run is *unknown*.
    LeavesOpen(String),
    /// The harm is real, but no system could have prevented it.
    Explains(String),
}

impl Circumstances<'_> {
    /// The reason why a violation may not be the system's fault; `None` if there is none.
    pub(super) fn excuse(
        &self,
        property: &Property,
        found: &Violation,
        is_found_at_end: bool,
    ) -> Option<Excuse> {
        let kind = kind_of(property, found, is_found_at_end);

        // Checkers assume that all work is done at the end of the run, which is false if it ended
        // early. Only a wrong answer stays wrong, whatever would have followed.
        let stays_wrong =
            kind == ViolationKind::Safety && property.severity == Severity::WrongAnswer;
        if is_found_at_end
            && !stays_wrong
            && let Some(reason) = self.early_end()
        {
            return Some(Excuse::Dismisses(reason));
        }

        // A node may exit cleanly over a damaged disk. If it has crashed instead, or has had the
        // time to repair its data, the damage is only a possible cause.
        if let Some(DamagedNode { node, has_crashed }) = found.damaged
            && let Some(Damage { cause, has_recovered }) = self.damage(node, found.at)
        {
            let node = self.overview.name(node);
            return Some(if has_crashed || has_recovered {
                Excuse::LeavesOpen(format!(
                    "{cause} has affected the disk of {node}, which may be why"
                ))
            } else {
                Excuse::Dismisses(format!("{node} may give up after {cause}"))
            });
        }

        if kind == ViolationKind::Liveness && !checks_liveness_of(self.scenario, property) {
            return Some(Excuse::Dismisses("only safety is checked".to_owned()));
        }
        if kind != ViolationKind::Safety
            && let Some(reason) = self.excuse_for_missed_deadline(found)
        {
            return Some(Excuse::LeavesOpen(self.overview.with_names(&reason)));
        }

        if property.relies_on_disks && self.broken.as_ref()?.at <= found.at {
            return self.broken_assumption().map(Excuse::Explains);
        }
        None
    }

    /// A clause about the setting with which even a correct system may never answer.
    fn describe_unworkable_setting(&self) -> Option<String> {
        let Warning { paths, message } = self.unworkable_setting.as_ref()?;
        Some(format!("these settings cannot work ({}: {message})", paths[0]))
    }

    /// Why even a correct system could have missed this deadline.
    fn excuse_for_missed_deadline(&self, found: &Violation) -> Option<String> {
        // Only an absent server excuses a failed client.
        if found.kind == ViolationKind::Unserved {
            return self.absent_server(found);
        }
        self.describe_unworkable_setting()
            .or_else(|| self.absent_server(found))
            .or_else(|| self.long_lingering_effect())
    }

    /// Excuses a missed deadline with a clause about another server that has exited for an accepted
    /// reason (a damaged disk or a known failure), and may not be back yet.
    fn absent_server(&self, missed_deadline: &Violation) -> Option<String> {
        // The excuse is the wait for a supervisor to restart the process that has exited.
        if !self.scenario.host().is_supervised {
            return None;
        }

        let mut others = self
            .overview
            .cluster
            .nodes()
            .filter(|node| missed_deadline.failed_node() != Some(*node));
        others.find_map(|node| {
            // Skips a node that has not exited, or has had the time to start again.
            let exit = self.recent_exit(node, missed_deadline.at)?;
            if let Some(Damage { cause, .. }) = self.damage(node, exit.from) {
                return Some(format!(
                    "{node} has given up after {cause}, as it may with a bad disk"
                ));
            }

            let mut causes = self.outcome.violations.iter().filter(|(_, found)| {
                found.failed_node() == Some(node) && self.explains_exit(found.at, exit)
            });
            let known = causes.find_map(|(property, found)| self.known_as(property, found))?;
            Some(format!("{node} is down after the known failure `{}`", known.name))
        })
    }

    /// Describes an effect that outlasts its fault, such as a backlog of disk work, if it may take
    /// half of the time limit `recovery` or more. Even a correct system may then miss that limit.
    fn long_lingering_effect(&self) -> Option<String> {
        let LingeringEffect { node, cause, lasts } = self.outcome.lingering_effect?;
        (self.scenario.recovery / 2 <= lasts).then(|| {
            format!("at {node}, {cause} may last for {}; raise `recovery`", format_duration(lasts))
        })
    }
}

/// Classifies a violation as one of safety or liveness. Its property may overrule the stated kind.
pub fn kind_of(property: &Property, found: &Violation, is_found_at_end: bool) -> ViolationKind {
    match found.kind {
        _ if property.is_liveness() => ViolationKind::Liveness,
        // An internal rule that fails only at the end may be about unfinished work.
        ViolationKind::Safety if is_found_at_end && property.severity == Severity::InternalRule => {
            ViolationKind::Either
        }
        stated => stated,
    }
}
