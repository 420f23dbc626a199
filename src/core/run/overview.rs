//! Builds the report of a run from the outcome of its simulation.

mod partitions;

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;

use elara_base::book::lesson::Lesson;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::Instant;
use elara_base::system::SystemConfig;
use elara_base::trace::FaultKind;
use elara_base::trace::Interest;
use elara_base::words::format_duration;
use elara_checkers::registry::{PANIC, PROGRESS};
use elara_checkers::{CheckerOptions, Evidence, Observation, Property, Verdict, Violation};
use elara_scenario::{Annotations, Scenario};
use elara_simulation::outcome::{FaultOrigin, FaultSpan, Outcome};
use elara_simulation::world::assumptions::{Assumptions, BrokenAssumption, TOO_MANY_DOWN};

use crate::exposure::Search;
use crate::overview::partitions::sides;
use crate::packet_texts::without_secrets;
use crate::report::{
    Exposure, MessageCounts, NodeSymptoms, Overview, RunRecording, RunReport, ViolationReport,
    ViolationStatus,
};
use crate::verdict::{Circumstances, judge};
use crate::warnings::Warning;

/// The inputs of a run that its report needs.
pub(super) struct RunContext<'a> {
    /// The expanded scenario. Its `faults` lack those that a swarm adds during the run.
    pub scenario: &'a Scenario,
    /// The settings that the nodes have got.
    pub config: &'a SystemConfig,
    /// The properties that a measure must grow under load.
    pub measures: Vec<Property>,
    pub seed: u64,
    pub without: Vec<String>,
    pub annotations: &'a Annotations,
    pub stops_at_wrong_answer: bool,
    pub checker_options: CheckerOptions,
    /// The choices of a swarm, in lines.
    pub drawn: Vec<String>,
    /// The kinds of faults that the nemesis can inject with some seed; none without a nemesis.
    pub possible_kinds: Vec<FaultKind>,
    pub searches: Vec<Search>,
    pub assumptions: Assumptions,
    /// A setting with which even a correct system may never answer.
    pub unworkable_setting: Option<Warning>,
}

/// Judges a finished simulation, and gathers all its data in a report.
pub(super) fn report(mut context: RunContext<'_>, mut outcome: Outcome) -> RunReport {
    let scenario = context.scenario;
    // Only now is the length of a stepped run known, and so whether its clocks may have drifted
    // beyond their stated bound.
    if scenario.steps.is_some() {
        let length = outcome.end.since(Instant::ZERO);
        context.assumptions.clocks_understate = scenario.clock.may_exceed_bound(length);
    }

    let mut overview = overview(&context, &mut outcome);
    let broken = broken_assumption(&context.assumptions, &overview, &outcome);
    overview.has_broken_assumption = broken.is_some();

    let circumstances = Circumstances {
        scenario,
        outcome: &outcome,
        overview: &overview,
        broken,
        unworkable_setting: context.unworkable_setting,
        has_nemesis: !context.possible_kinds.is_empty(),
        measures: &context.measures,
    };
    let judged = judge(&circumstances, violations(&outcome, &overview));

    let coverage = outcome.coverage.iter().map(|(point, count)| ((*point).to_owned(), *count));
    let coverage_points = scenario.system.description.reachable_coverage_points();
    let coverage_points = coverage_points.chain(outcome.declared_coverage_points.iter().copied());
    let never_reached = coverage_points.filter(|point| !outcome.coverage.contains_key(point));

    let mut exposure =
        Exposure::of(scenario, &overview, &context.possible_kinds, &context.searches, &outcome);
    exposure.discount_unread_settings(&scenario.system.description, context.config);

    RunReport {
        elara: env!("CARGO_PKG_VERSION").to_owned(),
        scenario: scenario.name.clone(),
        system: scenario.subject().to_owned(),
        seed: context.seed,
        without: context.without,
        exposure,
        setup_ns: overview.setup_end.map(Instant::as_nanos),
        roles: overview.roles.iter().map(|role| overview.role_names(role)).collect(),
        digest: format!("{:016x}", outcome.digest),
        virtual_ns: outcome.end.as_nanos(),
        events: outcome.events,
        messages: message_counts(&outcome),
        disk: outcome.disk,
        faults: count_by_name(overview.faults.iter().map(|fault| fault.fault.kind())),
        held_back: count_by_name(overview.held_back.iter().map(|fault| fault.kind)),
        operations: outcome.operations,
        metrics: take(&mut outcome.metrics),
        figures: outcome
            .figures
            .iter()
            .map(|figure| (figure.name.to_owned(), figure.value))
            .collect(),
        symptoms: symptoms(&outcome, &overview),
        notices: crate::notices::reports(&outcome, &overview),
        coverage: coverage.collect(),
        never_reached: never_reached.map(str::to_owned).collect(),
        recording: RunRecording {
            texts: without_secrets(outcome.texts, &outcome.trace, overview.cluster.size()),
            trace: outcome.trace,
            snapshots: outcome.snapshots,
            snapshot_gaps: outcome.snapshot_gaps.clone(),
            history: outcome.history,
        },
        overview,
        ..judged
    }
}

/// The first assumption that was broken: by the faults, by a disk that lost synced data, or because
/// too many nodes were down.
fn broken_assumption(
    assumptions: &Assumptions,
    overview: &Overview,
    outcome: &Outcome,
) -> Option<BrokenAssumption> {
    let by_fault =
        assumptions.broken_by(&FaultSpan::past_faults(&overview.faults, &overview.health));
    let by_loss = outcome.silent_losses.first().map(BrokenAssumption::from);
    let by_outage =
        outcome.too_many_down.map(|at| BrokenAssumption { at, reason: TOO_MANY_DOWN.to_owned() });
    by_loss.into_iter().chain(by_fault).chain(by_outage).min_by_key(|broken| broken.at)
}

const fn message_counts(outcome: &Outcome) -> MessageCounts {
    MessageCounts {
        sent: outcome.network.sent,
        delivered: outcome.delivered,
        lost: outcome.network.lost,
        duplicated: outcome.network.duplicated,
        cut: outcome.network.cut,
    }
}

fn symptoms(outcome: &Outcome, overview: &Overview) -> Vec<NodeSymptoms> {
    let named = outcome.symptoms.iter().map(|(node, symptoms)| NodeSymptoms {
        node: overview.endpoint_name((*node).into()),
        symptoms: symptoms.clone(),
    });
    named.collect()
}

fn count_by_name(kinds: impl Iterator<Item = FaultKind>) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for kind in kinds {
        *counts.entry(kind.to_string()).or_default() += 1;
    }
    counts
}

/// A run with more steps than this is explained with the states of the nodes too.
const SHORT_LIST_MAX: usize = 60;

/// The violations in words, in the order in which they were found.
fn violations(outcome: &Outcome, overview: &Overview) -> Vec<ViolationReport> {
    let mut words = overview.words();
    // Only the trace says which operation a request is.
    if !outcome.violations.is_empty() && !outcome.trace.is_empty() {
        words = words.with_trace(&outcome.trace, &outcome.texts);
    }

    let to_report = |(property, mut found): (Property, Violation)| {
        if property == PROGRESS {
            found.evidence.extend(waiting_evidence(outcome, overview));
        }

        let later = overview.pending_timers.iter().find(|timer| timer.due > outcome.end);
        if let Some(timer) = later.filter(|_| property.is_liveness()) {
            let due = format_duration(timer.due.since(Instant::ZERO));
            found.message = found.message.then(format!(
                "; {timer} is due only at {due}, so raise `recovery` if that is meant to repair it"
            ));
        }

        // A short list of steps shows what each one has changed, so no state dump is needed.
        let has_short_step_list =
            overview.played.steps.as_ref().is_some_and(|steps| steps.len() <= SHORT_LIST_MAX)
                && overview.health.recovery_since().is_none_or(|since| found.at <= since);
        if has_short_step_list && property != PANIC {
            found.dump = None;
        }

        ViolationReport {
            checker: property.name.to_owned(),
            at_ns: found.at.as_nanos(),
            message: words.resolve(&found.message),
            evidence: found.evidence.iter().map(|fact| fact.line(&words)).collect(),
            state: found.dump.iter().flat_map(|dump| crate::state::lines(dump, &words)).collect(),
            status: ViolationStatus::Counts,
            property,
            found,
        }
    };
    outcome.violations.iter().cloned().map(to_report).collect()
}

impl Overview {
    /// The faults that the scenario lists or its nemesis drew, in the order in which they began.
    /// Their indices refer to the faults of the expanded scenario.
    #[doc(hidden)]
    pub fn scheduled_faults(&self) -> impl Iterator<Item = &FaultSpan> {
        self.faults.iter().filter(|span| span.origin == FaultOrigin::Schedule)
    }

    /// The periods in which faults were active, in the order of their starts, each with its fault.
    #[doc(hidden)]
    pub fn fault_periods(&self) -> impl Iterator<Item = (&FaultSpan, Range<Instant>)> {
        FaultSpan::periods(&self.faults, &self.health)
    }
}

/// Shows what each node waits for, to explain why the system makes no progress.
fn waiting_evidence<'a>(
    outcome: &'a Outcome,
    overview: &'a Overview,
) -> impl Iterator<Item = Evidence> {
    let end = outcome.end;
    overview.cluster.nodes().filter_map(move |node| {
        let waits = overview.waiting.iter().find(|(waiter, _)| *waiter == node);
        let observation = match (overview.health.absence(node, end), waits) {
            (Some(absence), _) => {
                let reason = absence.exit_reason().unwrap_or(absence.name());
                Observation::Remark(Text::from("is still down (").quote(reason).then(")"))
            }
            // A store only answers calls.
            (None, _) if overview.cluster.stores().contains(&node) => return None,
            // A healthy server is blocked too, so its waits prove nothing.
            (None, _) if overview.host().is_black_box() => return None,
            (None, Some((_, text))) if !text.is_empty() => Observation::Waits(text.into()),
            // Their messages show what they do.
            (None, _) if overview.description().shows_messages() => return None,
            (None, _) => Observation::Remark("does not report what it waits for".into()),
        };
        Some(Evidence { actor: Some(node.into()), ..observation.into() })
    })
}

/// The scenario's lesson, which describes an animation of the run. Its captions are dropped if the
/// seed or the disabled patterns differ from those that they were written for.
fn lesson(context: &RunContext<'_>) -> Option<Lesson> {
    let scenario = context.scenario;
    let mut lesson = context.annotations.lesson.clone()?;
    if context.seed != scenario.seed || context.without != scenario.without {
        lesson.drop_captions();
    }

    if lesson.with.is_empty() && lesson.without.is_empty() {
        // The user may have moved a fault before `from`. Faults at time 0 are only set-up.
        let faults = scenario.faults.iter().map(|fault| fault.at.since(Instant::ZERO));
        lesson.from = faults.filter(|at| !at.is_zero()).fold(lesson.from, Ord::min);
    }
    Some(lesson)
}

/// The period of each action that was taken in the playground: from its time to that of the next.
fn branch_periods(context: &RunContext<'_>, outcome: &Outcome) -> Vec<Range<Instant>> {
    let branches = &context.annotations.branches;
    // The last period ends with the faults, unless an action comes after their end. It leaves out
    // their last nanosecond, in which the playground adds operations only for the checkers.
    let faults_end = context.scenario.fault_window().to.as_nanos().saturating_sub(1);
    let faults_end = Instant::from_nanos(faults_end);
    let has_later_action = branches.iter().any(|at| *at >= faults_end);
    let end = if has_later_action { outcome.end } else { outcome.end.min(faults_end) };
    let actions = || branches.iter().copied().filter(|at| *at < end);

    actions().zip(actions().skip(1).chain([end])).map(|(at, to)| at..to).collect()
}

/// The classes of claims that together suffice to explain a failure of a replicated log.
const LOG_CLAIMS: [Interest; 4] =
    [Interest::ELECTIONS, Interest::ENTRIES, Interest::COMMITS, Interest::APPLIED];

/// Builds the overview. Large data is moved out of the outcome instead of being copied.
fn overview(context: &RunContext<'_>, outcome: &mut Outcome) -> Overview {
    let scenario = context.scenario;
    let unreached =
        scenario.coverage.iter().filter(|point| !outcome.coverage.contains_key(point.as_str()));
    let partition_sides = |fault: &FaultSpan| Some((fault.index, sides(scenario, fault)?));
    let disabled_patterns = scenario
        .system
        .description
        .catalog
        .iter()
        .filter(|pattern| context.without.iter().any(|name| name == pattern.name));

    let undecided =
        outcome.verdicts.iter().filter(|(_, verdict)| matches!(verdict, Verdict::Unknown(_)));

    let declared = &scenario.system.description.invariants;
    let optional = outcome.verdicts.iter().filter(|(property, _)| !property.is_required);
    let undeclared =
        optional.map(|(property, _)| property.name).filter(|name| !declared.contains(name));

    let listed = outcome.verdicts.iter().filter(|(property, _)| scenario.checks.lists(property));

    let mut levels = scenario.levels();
    levels.retain(|level| !scenario.checks.removes(&level.property));

    Overview {
        annotations: Annotations { lesson: lesson(context), ..context.annotations.clone() },
        branches: branch_periods(context, outcome),
        action_requests: (scenario.workload.script.iter().flatten())
            .filter(|entry| entry.to.is_some() && context.annotations.branches.contains(&entry.at))
            .cloned()
            .collect(),
        listed: listed.map(|(property, _)| property.name).collect(),
        about: scenario.about.clone(),
        answer_within: scenario.service_level.map(|level| level.within),
        disk_capacity: scenario.disk.capacity,
        views: disabled_patterns.flat_map(|pattern| pattern.views).copied().collect(),
        shows_messages: scenario.system.description.shows_messages()
            && !LOG_CLAIMS.iter().all(|&class| outcome.classes.intersects(class)),
        stops_at_wrong_answer: context.stops_at_wrong_answer,
        stop_at: outcome.stop_at.clone(),
        cluster: scenario.cluster.clone(),
        system: Some(scenario.system.description.clone()),
        has_declared_coverage_points: !outcome.declared_coverage_points.is_empty(),
        voters: context.assumptions.voters.iter().copied().collect(),
        setup_end: outcome.setup_end,
        roles: take(&mut outcome.roles),
        phases: take(&mut outcome.phases),
        failed: take(&mut outcome.failed),
        sides: outcome.faults.iter().filter_map(partition_sides).collect(),
        drawn: context.drawn.clone(),
        played: take(&mut outcome.played),
        groups: scenario.workload.group_names(&scenario.cluster),
        clients: scenario.workload.groups().collect(),
        step: outcome.step,
        workload: scenario.workload.kind,
        levels,
        final_reads_from: outcome.final_reads_from,
        limit_passed: outcome.limit_passed,
        has_broken_assumption: false,
        checker_options: Some(context.checker_options.clone()),
        staleness: context.checker_options.staleness_bound,
        undecided: undecided.map(|(property, _)| property.name).collect(),
        undeclared: undeclared.collect(),
        required_but_not_reached: unreached.cloned().collect(),
        faults: take(&mut outcome.faults),
        held_back: take(&mut outcome.held_back),
        power_losses: take(&mut outcome.power_losses),
        health: take(&mut outcome.health),
        waiting: take(&mut outcome.waiting),
        pending_timers: take(&mut outcome.pending_timers),
        replayed: take(&mut outcome.replayed),
        leaders: take(&mut outcome.leaders),
        timeline: take(&mut outcome.timeline),
    }
}
