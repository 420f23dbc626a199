//! The verdict on a run: one pure function of the checkers' results and the circumstances.
//!
//! Each violation gets one status: it counts, it is [known], or it is [excused](excuses) for a
//! stated reason. A run has a *violation* if one counts. Otherwise it is *unknown* if an excuse or
//! a [gap](gaps) leaves a doubt, and else *ok*. Commands, sweeps, tests and the shrinker all read
//! this answer from the report.

mod damage;
mod excuses;
mod gaps;
mod known;
#[cfg(test)]
mod tests;

use elara_base::node::hosted::PANICKED;
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::FaultKind;
use elara_base::words::count_of;
use elara_checkers::{PANIC, Property, Verdict, Violation, ViolationKind, When};
use elara_scenario::Scenario;
use elara_scenario::expectations::Expectation;
use elara_simulation::outcome::Outcome;
use elara_simulation::world::assumptions::BrokenAssumption;

use crate::checker_selection::checks_liveness;
use crate::report::{
    EarlyStop, Overview, RunReport, RunVerdict, Tolerance, ViolationReport, ViolationStatus,
};
use crate::verdict::damage::LostNode;
use crate::verdict::excuses::Excuse;
pub use crate::verdict::gaps::NO_UPDATE;
pub(super) use crate::verdict::known::triage;
use crate::warnings::Warning;

/// The reason for the verdict *unknown* if all checkers were vacuous.
const NOTHING_CHECKED: &str = "no checker had anything to check";

/// The facts about a run that decide whether the checkers' results can be trusted.
pub(super) struct Circumstances<'a> {
    pub scenario: &'a Scenario,
    pub outcome: &'a Outcome,
    pub overview: &'a Overview,
    /// The first assumption of the system that the faults have broken.
    pub broken: Option<BrokenAssumption>,
    /// A setting with which even a correct system may never answer.
    pub unworkable_setting: Option<Warning>,
    pub has_nemesis: bool,
    /// The properties that a measure must grow under load.
    pub measures: &'a [Property],
}

/// Returns a report with the verdict, its reasons and the checkers' results, and nothing else.
/// `violations` are those of the outcome, in the same order.
pub(super) fn judge(run: &Circumstances<'_>, violations: Vec<ViolationReport>) -> RunReport {
    let Circumstances { outcome, overview, .. } = run;
    let mut report =
        RunReport { stopped: EarlyStop::of(outcome, overview), ..RunReport::default() };
    let early_end = run.early_end();
    report.unknown_because.extend(run.broken_assumption());
    report.unknown_because.extend(early_end.clone());

    for (position, violation) in violations.into_iter().enumerate() {
        let is_found_at_end = position >= outcome.violations_before_end;
        add_violation(&mut report, run, violation, is_found_at_end);
    }
    report.violations.sort_by_key(|violation| violation.at_ns);

    // A run that stopped early proves nothing about the properties that it has not violated yet.
    if early_end.is_none() {
        add_other_results(&mut report, run);
    }

    // A violation is new if it is neither known nor excused.
    let has_new = report.violations.iter().any(|found| found.status == ViolationStatus::Counts);
    if !has_new {
        let known = report.violations.iter().filter_map(|found| match &found.status {
            ViolationStatus::Known(name) => Some(name.clone()),
            _ => None,
        });
        report.known = known.collect::<SortedSet<_>>().into_iter().collect();
    }
    if !report.known.is_empty() {
        account_for_known_failures(&mut report, run);
    }

    let is_certain = report.unknown_because.is_empty();
    report.as_expected = match &overview.annotations.expect {
        Expectation::Ok => !has_new && is_certain,
        Expectation::Violation(name) => {
            report.violations.iter().any(|found| found.checker == *name && !found.is_excused())
        }
    };
    report.verdict = if !has_new && !is_certain && !report.as_expected {
        RunVerdict::Unknown
    } else if has_new || !report.known.is_empty() {
        RunVerdict::Violation
    } else {
        RunVerdict::Ok
    };

    assert!(!has_new || report.verdict == RunVerdict::Violation, "no doubt hides a violation");
    report
}

/// Handles a run whose violations are all listed in the scenario's `known`. Decides whether a sweep
/// accepts it if it is *unknown*, and names these failures in each reason for that verdict.
fn account_for_known_failures(report: &mut RunReport, run: &Circumstances<'_>) {
    let Circumstances { outcome, overview, .. } = run;

    // A known failure often leaves parts of a run unchecked, which is tolerated. It does not
    // explain an exceeded limit, a broken assumption, or another node that cannot start.
    let has_failed =
        |node| outcome.violations.iter().any(|(_, found)| found.failed_node() == Some(node));
    let mut others = overview.cluster.nodes().filter(|node| !has_failed(*node));
    let is_lost = |node| run.lost_node(node).is_some_and(|lost| lost.is_unexplained);
    let is_tolerated = report.stopped.is_none()
        && run.broken.is_none()
        && (overview.host().is_supervised || !others.any(is_lost));
    report.tolerance = if is_tolerated { Tolerance::Any } else { Tolerance::None };

    let names = report.known.join("`, `");
    for reason in &mut report.unknown_because {
        *reason =
            format!("the run has the known failure `{names}`, and was not fully checked: {reason}");
    }
}

/// Adds a violation to the report, with its status: it counts, is known, or is excused. If that
/// leaves a doubt, it also adds a reason for the verdict *unknown*. `is_found_at_end` means that
/// the checker reported it in its final check, not during the run.
fn add_violation(
    report: &mut RunReport,
    run: &Circumstances<'_>,
    violation: ViolationReport,
    is_found_at_end: bool,
) {
    use ViolationStatus::{Counts, Excused, Known};
    let ViolationReport { checker, property, found, .. } = &violation;

    // If the checker stopped at this violation, the rest of the run is unchecked. A checker reports
    // a missed deadline at the end only if it has found nothing worse, so it has seen everything.
    let has_verdict = run.outcome.verdicts.iter().any(|(finished, _)| finished == property);
    let is_missed_deadline = is_found_at_end
        && excuses::kind_of(property, found, is_found_at_end) != ViolationKind::Safety;
    let has_seen_all = has_verdict || is_missed_deadline;
    let unchecked = (!has_seen_all && run.early_end().is_none())
        .then(|| format!("{checker} cannot continue after its first violation"));

    let (list, status, doubt) =
        match (run.excuse(property, found, is_found_at_end), run.known_as(property, found)) {
            (Some(Excuse::Explains(why)), _) => (&mut report.violations, Excused(why), None),
            (Some(Excuse::Dismisses(why)), _) => (&mut report.withdrawn, Excused(why), unchecked),
            (_, Some(known)) => (&mut report.violations, Known(known.name.clone()), unchecked),
            (Some(Excuse::LeavesOpen(why)), None) => {
                let doubt = format!("{checker}: {}; but {why}", run.message(found));
                (&mut report.withdrawn, Excused(why), Some(doubt))
            }
            (None, None) => (&mut report.violations, Counts, None),
        };

    // A checker that continues after a violation may report it many times.
    let is_duplicate =
        list.iter().any(|earlier| earlier.property == *property && earlier.status == status);
    if !is_duplicate {
        report.unknown_because.extend(doubt);
        list.push(ViolationReport { status, ..violation });
    }
}

/// Adds the properties that held in a finished run, and the reasons why others were not tested.
fn add_other_results(report: &mut RunReport, run: &Circumstances<'_>) {
    let Circumstances { scenario, outcome, overview, .. } = run;
    let mut has_checked = false;
    for (property, verdict) in &outcome.verdicts {
        let name = property.name.to_owned();
        match verdict {
            _ if report.violations.iter().any(|found| found.property == *property) => {}
            Verdict::Ok => {
                // A property that need only hold sometimes does not count as a check.
                has_checked |= property.when != When::Sometimes;
                report.held.push(name);
            }
            Verdict::Vacuous(why) => {
                report.nothing_to_check.insert(name, overview.with_names(why));
            }
            Verdict::Unknown(_) | Verdict::Violation(_) => {}
        }
    }

    for LostNode { text, is_unexplained } in
        overview.cluster.nodes().filter_map(|node| run.lost_node(node))
    {
        // For real servers, the checker of process exits decides whether a lost node is a failure.
        let is_doubt =
            is_unexplained && !overview.host().is_supervised && checks_liveness(scenario);
        if is_doubt {
            report.unknown_because.push(text);
        } else {
            report.caveats.push(text);
        }
    }

    let mut stops = overview.cluster.nodes().flat_map(|node| run.stops_of(node));
    if stops.any(|stop| stop.reason.exit_reason() == Some(PANICKED)) {
        report.caveats.push("a node panicked after a fault of its disk".to_owned());
    }

    let first_level = scenario.levels().into_iter().next();
    if let Some(level) = first_level
        && scenario.checks.removes(&level.property)
    {
        report.caveats.push(format!("`checks` switches off the workload's level `{}`", level.name));
    }

    if overview.played.skipped_steps > 0 {
        let skipped = count_of(overview.played.skipped_steps, "listed step");
        report.caveats.push(format!("{skipped} could not happen"));
    }

    // A sweep tolerates some unknown runs if chance explains all of their gaps.
    gaps::add(report, scenario, outcome, overview);
    let misses = gaps::count_chance_misses(outcome, overview, run.measures);
    if misses > 0 && misses == report.unknown_because.len() {
        report.tolerance = Tolerance::Minority;
    }

    if report.violations.is_empty() {
        // Without any other check, the assertions of a user's handlers are the test.
        let has_handlers = !outcome.message_counts.is_empty()
            || outcome.timer_counts.iter().any(|(_, count)| *count > 0)
            || overview.faults.iter().any(|span| span.fault.kind() == FaultKind::Action);
        if !has_checked && scenario.system.description.shows_messages() && has_handlers {
            report.held.push(PANIC.name.to_owned());
            has_checked = true;
        }
        mark_unknown_if_vacuous(report, run, has_checked);
    }
}

/// Makes a run *unknown* if it has passed without an update, a check or a fault. `has_checked` says
/// whether any checker had something to check.
fn mark_unknown_if_vacuous(report: &mut RunReport, run: &Circumstances<'_>, has_checked: bool) {
    let Circumstances { scenario, outcome, overview, .. } = run;

    // A list of steps, like a script, may test something other than updates, so it needs none.
    let has_listed_steps = scenario.steps.is_some() && !run.has_nemesis;
    if !has_listed_steps && let Some(reason) = gaps::why_no_update(scenario, outcome, overview) {
        if report.unknown_because.is_empty() {
            report.tolerance = Tolerance::Minority;
        }
        report.idle_reasons.push(report.unknown_because.len());
        report.unknown_because.push(reason);
    }
    if !report.unknown_because.is_empty() {
        return;
    }

    if !has_checked {
        report.unknown_because.push(NOTHING_CHECKED.to_owned());
    } else if run.has_nemesis && !outcome.nemesis_took_effect {
        report.unknown_because.push(gaps::why_no_fault(scenario, overview));
        report.tolerance = Tolerance::Any;
    }
}

impl Circumstances<'_> {
    /// The reason why the run ended early, if it did.
    fn early_end(&self) -> Option<String> {
        if let Some(stop) = EarlyStop::of(self.outcome, self.overview) {
            return Some(stop.to_string());
        }
        if let Some(reason) = &self.outcome.untested {
            return Some(format!("nothing was tested, because {reason}"));
        }

        let name = self.outcome.ended_by.as_ref()?.name;
        Some(format!("the run ended at a violation of {name}; others have no verdict"))
    }

    /// The message of a violation, in a wording that does not depend on whether the trace was kept.
    fn message(&self, found: &Violation) -> String {
        self.overview.words().resolve(&found.message)
    }

    fn broken_assumption(&self) -> Option<String> {
        let reason = self.overview.with_names(&self.broken.as_ref()?.reason);
        Some(format!("assumption broken: {reason}"))
    }
}
