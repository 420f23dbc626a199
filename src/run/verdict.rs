//! The verdict on a run: one pure function of the checkers' results and the circumstances.
//!
//! Each violation gets one status: it counts, it is known, or it is [excused](excuses) for a stated
//! reason. A run has a *violation* if one counts. Otherwise it is *unknown* if an excuse or a
//! [gap](gaps) leaves a doubt, and else *ok*. Commands, sweeps, tests and the shrinker all read this
//! answer from the report.

mod excuses;
mod gaps;

use elara_base::primitives::sorted::SortedSet;
use elara_checkers::{Verdict, When};
use elara_scenario::Scenario;
use elara_scenario::expectations::Expectation;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::assumptions::BrokenAssumption;

use crate::report::{EarlyStop, Overview, RunReport, RunVerdict, ViolationReport, ViolationStatus};
use crate::verdict::excuses::Excuse;
use crate::warnings::Warning;

/// All that decides what the checkers' results are worth.
pub(super) struct Circumstances<'a> {
    pub scenario: &'a Scenario,
    pub outcome: &'a Outcome,
    pub overview: &'a Overview,
    /// The first assumption of the system that the faults have broken.
    pub broken: Option<BrokenAssumption>,
    /// A setting with which even a correct system may never answer.
    pub cannot_work: Option<Warning>,
    pub has_nemesis: bool,
}

/// Returns a report with the verdict, its reasons and the checkers' results, and nothing else.
/// `violations` are those of the outcome, in the same order.
pub(super) fn judge(run: &Circumstances<'_>, violations: Vec<ViolationReport>) -> RunReport {
    let Circumstances { scenario, outcome, overview, .. } = run;
    let mut report =
        RunReport { stopped: EarlyStop::of(outcome, overview), ..RunReport::default() };
    let early_end = run.early_end();
    report.unknown_because.extend(run.broken_assumption().into_iter().chain(early_end.clone()));
    for (position, violation) in violations.into_iter().enumerate() {
        add_violation(&mut report, run, violation, position >= outcome.found_under_way);
    }
    report.violations.sort_by_key(|violation| violation.at_ns);
    // All that a stopped run has not reached or violated may have come later.
    if early_end.is_none() {
        add_other_results(&mut report, run);
    }

    let statuses = report.violations.iter().map(|violation| &violation.status);
    let has_new = statuses.clone().any(|status| *status == ViolationStatus::Counts);
    let known = statuses.filter_map(|status| match status {
        ViolationStatus::Known(name) if !has_new => Some(name.clone()),
        _ => None,
    });
    report.known = known.collect::<SortedSet<_>>().into_iter().collect();
    let is_certain = report.unknown_because.is_empty();
    report.as_expected = match &scenario.expect {
        Expectation::Ok => !has_new && (is_certain || !report.known.is_empty()),
        Expectation::Violation(name) => {
            report.violations.iter().any(|found| found.checker == *name && !found.is_excused())
        }
    };
    report.verdict = if has_new || !report.known.is_empty() {
        RunVerdict::Violation
    } else if is_certain {
        RunVerdict::Ok
    } else {
        RunVerdict::Unknown
    };
    report
}

/// Gives a violation its status. `is_final`: its checker has found it only at the end of the run.
fn add_violation(
    report: &mut RunReport,
    run: &Circumstances<'_>,
    mut violation: ViolationReport,
    is_final: bool,
) {
    let ViolationReport { property, found, .. } = &violation;
    // This wording does not depend on whether the trace was kept.
    let (name, message) = (property.name, run.overview.words().resolve(&found.message));
    let (status, list) = match run.excuse(property, found, is_final) {
        Some(Excuse::Explains(reason)) => {
            (ViolationStatus::Excused(reason), &mut report.violations)
        }
        Some(Excuse::Dismisses(reason)) => {
            (ViolationStatus::Excused(reason), &mut report.withdrawn)
        }
        Some(Excuse::LeavesOpen(reason)) => {
            report.unknown_because.push(format!("{name}: {message}; but {reason}"));
            (ViolationStatus::Excused(reason), &mut report.withdrawn)
        }
        None => match run.scenario.known.iter().find(|known| known.matches(name, &message)) {
            Some(known) => (ViolationStatus::Known(known.name.clone()), &mut report.violations),
            None => (ViolationStatus::Counts, &mut report.violations),
        },
    };
    violation.status = status;
    list.push(violation);
}

/// Adds the properties that have held in a finished run, and all that it has not tested.
fn add_other_results(report: &mut RunReport, run: &Circumstances<'_>) {
    let Circumstances { scenario, outcome, overview, .. } = run;
    let mut has_checked = false;
    for (property, verdict) in &outcome.verdicts {
        let name = property.name.to_owned();
        match verdict {
            Verdict::Ok => {
                has_checked |= property.when != When::Sometimes;
                report.held.push(name);
            }
            Verdict::Vacuous(why) => {
                _ = report.nothing_to_check.insert(name, overview.with_names(why))
            }
            Verdict::Unknown(_) | Verdict::Violation(_) => {}
        }
    }
    report.unknown_because.append(&mut gaps::of(scenario, outcome, overview));
    if !report.violations.is_empty() || !report.unknown_because.is_empty() {
        return;
    }
    if !has_checked {
        report.unknown_because.push("no checker had anything to check".to_owned());
    } else if run.has_nemesis && !outcome.has_nemesis_struck {
        report.unknown_because.push(gaps::why_never_struck(scenario, overview));
        report.lacks_only_faults = true;
    }
}

impl Circumstances<'_> {
    /// Why the run has not reached its end, if it has not.
    fn early_end(&self) -> Option<String> {
        let Outcome { untested, ended_by, .. } = self.outcome;
        let stop = EarlyStop::of(self.outcome, self.overview).map(|stop| stop.to_string());
        stop.or_else(|| Some(format!("nothing was tested, because {}", untested.as_ref()?)))
            .or_else(|| {
                let name = ended_by.as_ref()?.name;
                Some(format!("the run ended at a violation of {name}; others have no verdict"))
            })
    }

    fn broken_assumption(&self) -> Option<String> {
        let reason = self.overview.with_names(&self.broken.as_ref()?.reason);
        Some(format!("assumption broken: {reason}"))
    }
}
