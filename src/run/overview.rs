//! Builds the report of a run from the outcome of its simulation.

mod own_faults;
mod partitions;

use std::mem::take;
use std::time::Duration;

use elara_base::book::lesson::Lesson;
use elara_base::primitives::ids::ClientId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::{Instant, nanos};
use elara_base::words::format_duration;
use elara_checkers::histories::progress;
use elara_checkers::invariant::{Invariant, InvariantKind};
use elara_checkers::registry::PropertyKind;
use elara_checkers::{Evidence, Observation, Severity, Violation, registry};
use elara_scenario::Scenario;
use elara_scenario::book::PATTERNS;
use elara_scenario::expectations::Expectation;
use elara_simulation::outcome::{FaultSpan, Outcome};
use elara_simulation::world::assumptions::{Assumptions, BrokenAssumption};

use crate::assumptions::{broken_by, excuses};
use crate::checker_selection::patience;
use crate::overview::own_faults::{why_missed, why_never_struck, withdraw_excused};
use crate::overview::partitions::sides;
use crate::report::{
    EarlyStop, Exposure, Latency, MessageCounts, NodeSymptoms, Overview, RunRecording, RunReport,
    RunVerdict, ViolationReport,
};
use crate::warnings::Warning;

/// The inputs of a run that its report needs.
pub(super) struct RunContext<'a> {
    /// The expanded scenario. Its `faults` lack those that a swarm adds during the run.
    pub scenario: &'a Scenario,
    pub seed: u64,
    pub without: Vec<String>,
    pub invariants: &'a [Invariant],
    pub stop_at: Option<String>,
    /// The run is ok only if each of these checkers had something to check.
    pub required: Vec<String>,
    /// The maximal staleness of a bounded read.
    pub staleness: Duration,
    /// The time in which the system must settle after the faults.
    pub settle: Duration,
    /// The choices of a swarm, in lines.
    pub drawn: Vec<String>,
    /// The kinds of faults that the nemesis has in any seed; none without a nemesis.
    pub possible_kinds: Vec<&'static str>,
    pub assumptions: Assumptions,
    /// A setting with which even a correct system may never answer.
    pub cannot_work: Option<Warning>,
}

pub(super) fn report(context: RunContext<'_>, mut outcome: Outcome) -> RunReport {
    let scenario = context.scenario;
    if let Some(warning) = &context.cannot_work {
        withdraw_missed_deadlines(&mut outcome, context.invariants, warning);
    }
    if let Some(servers) = &scenario.system.deployment {
        withdraw_excused(&mut outcome, servers.recovery);
    }
    let overview = overview(&context, &mut outcome);
    let broken = broken_by(&context.assumptions, &overview.faults, &outcome.silent_losses);
    let mut violations = violations(&outcome, &overview, broken.as_ref());
    let known = mark_known(scenario, &mut violations, &overview);
    let conclusive: Vec<&str> =
        violations.iter().filter(|found| !found.excused).map(|found| &*found.checker).collect();
    let mut unknown_because: Vec<String> = broken
        .iter()
        .map(|broken| format!("assumption broken: {}", overview.with_names(&broken.reason)))
        .collect();
    let stopped = EarlyStop::of(&outcome, &overview);
    match (&stopped, &outcome.untested) {
        // All that it has not reached may have come later.
        (Some(stop), _) => unknown_because.push(stop.to_string()),
        (None, Some(why)) => unknown_because.push(format!("nothing was tested, because {why}")),
        (None, None) => unknown_because.append(&mut unknown_reasons(&context, &outcome, &overview)),
    }
    let is_faultless = !context.possible_kinds.is_empty() && !outcome.has_nemesis_struck;
    let lacks_only_faults = is_faultless && violations.is_empty() && unknown_because.is_empty();
    unknown_because.extend(lacks_only_faults.then(|| why_never_struck(scenario, &overview)));
    let verdict = if !conclusive.is_empty() {
        RunVerdict::Violation
    } else if unknown_because.is_empty() {
        RunVerdict::Ok
    } else {
        RunVerdict::Unknown
    };

    let as_expected = match &scenario.expect {
        Expectation::Ok => verdict == RunVerdict::Ok || !known.is_empty(),
        Expectation::Violation(checker) => conclusive.contains(&checker.as_str()),
    };
    let coverage = outcome.coverage.iter().map(|(mark, count)| ((*mark).to_owned(), *count));
    let nothing_to_check = outcome.vacuous.iter();
    let nothing_to_check = nothing_to_check
        .map(|(checker, reason)| ((*checker).to_owned(), overview.with_names(reason)));
    let marks = scenario.system.description.reachable_marks();
    let marks = marks.chain(outcome.declared_marks.iter().copied());
    let never_reached = marks.filter(|mark| !outcome.coverage.contains_key(mark));
    RunReport {
        elara: env!("CARGO_PKG_VERSION").to_owned(),
        scenario: scenario.name.clone(),
        system: scenario.subject().to_owned(),
        seed: context.seed,
        without: context.without,
        verdict,
        as_expected,
        known,
        exposure: Exposure::of(&overview, &context.possible_kinds, outcome.operations_in_faults),
        violations,
        unknown_because,
        lacks_only_faults,
        stopped,
        difference: None,
        setup_ns: overview.setup_end.map(Instant::as_nanos),
        roles: overview.roles.iter().map(|it| overview.role_names(it)).collect(),
        held: outcome.ok.iter().map(|checker| (*checker).to_owned()).collect(),
        nothing_to_check: nothing_to_check.collect(),
        digest: format!("{:016x}", outcome.digest),
        virtual_ns: outcome.end.as_nanos(),
        wall_ns: 0,
        usage: None,
        events: outcome.events,
        messages: message_counts(&outcome),
        disk: outcome.disk,
        faults: count_by_name(overview.faults.iter().map(|fault| fault.fault.kind())),
        held_back: count_by_name(overview.held_back.iter().map(|fault| fault.kind)),
        operations: outcome.operations,
        latency_ns: latency(&outcome),
        figures: outcome.figures.iter().map(|it| (it.name.to_owned(), it.value)).collect(),
        symptoms: symptoms(&outcome, &overview),
        notices: crate::notices::reports(&outcome, &overview),
        coverage: coverage.collect(),
        never_reached: never_reached.map(str::to_owned).collect(),
        overview,
        recording: RunRecording {
            trace: outcome.trace,
            texts: outcome.texts,
            snapshots: outcome.snapshots,
            history: outcome.history,
        },
        ..RunReport::default()
    }
}

fn latency(outcome: &Outcome) -> Latency {
    Latency {
        p50: nanos(outcome.latencies.percentile(50)),
        p99: nanos(outcome.latencies.percentile(99)),
        max: nanos(outcome.latencies.max()),
    }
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

/// Marks the known violations, and returns their names if the run has no other. Operations that are
/// not answered after the known end of a server are taken for its result.
fn mark_known(
    scenario: &Scenario,
    all: &mut [ViolationReport],
    overview: &Overview,
) -> Vec<String> {
    let (mut names, mut has_ended) = (SortedSet::new(), false);
    for violation in all.iter_mut().filter(|it| !it.excused && !scenario.known.is_empty()) {
        // This wording does not depend on whether the trace was kept.
        let (checker, message) =
            (&violation.checker, overview.words().resolve(&violation.found.message));
        let known = scenario.known.iter().find(|known| known.matches(checker, &message));
        names.extend(known.map(|it| it.name.clone()));
        has_ended |= known.is_some() && checker == "exit";
        violation.is_known = known.is_some() || has_ended && checker == progress::NAME;
    }
    let has_no_other = all.iter().all(|it| it.excused || it.is_known);
    names.into_iter().filter(|_| has_no_other).collect()
}

fn symptoms(outcome: &Outcome, overview: &Overview) -> Vec<NodeSymptoms> {
    let named = outcome.symptoms.iter().map(|(node, symptoms)| NodeSymptoms {
        node: overview.endpoint_name((*node).into()),
        symptoms: symptoms.clone(),
    });
    named.collect()
}

/// Turns the violations that only say "too late" into unknown verdicts: those of liveness, and the internal work that checkers
/// find unfinished at the end. Wrong answers, lost writes and rules that broke during the run stay violations.
fn withdraw_missed_deadlines(outcome: &mut Outcome, invariants: &[Invariant], warning: &Warning) {
    for (position, (checker, violation)) in take(&mut outcome.violations).into_iter().enumerate() {
        let is_late = registry::entry(checker).is_some_and(|entry| {
            let is_unfinished =
                position >= outcome.found_under_way && entry.severity == Severity::InternalRule;
            entry.kind == PropertyKind::Liveness || is_unfinished
        });
        if is_late || is_invariant(invariants, checker, InvariantKind::Eventually) {
            let Warning { paths, message } = warning;
            let reason = format!(", but these times cannot work ({}: {message})", paths[0]);
            outcome.unknown.push((checker, violation.message.then(reason)));
        } else {
            outcome.violations.push((checker, violation));
        }
    }
}

fn is_invariant(invariants: &[Invariant], checker: &str, kind: InvariantKind) -> bool {
    invariants.iter().any(|invariant| (invariant.name, invariant.kind) == (checker, kind))
}

fn count_by_name(names: impl Iterator<Item = &'static str>) -> SortedMap<String, u64> {
    let mut counts = SortedMap::new();
    for name in names {
        *counts.entry(name.to_owned()).or_default() += 1;
    }
    counts
}

/// The violations, in order of time. A violation is excused if a broken assumption explains it: it proves nothing about the
/// system.
fn violations(
    outcome: &Outcome,
    overview: &Overview,
    broken: Option<&BrokenAssumption>,
) -> Vec<ViolationReport> {
    let is_excused = |checker: &str, at| broken.is_some_and(|broken| excuses(broken, checker, at));
    let mut words = overview.words();
    // Only the trace says which operation a request is.
    if !outcome.violations.is_empty() && !outcome.trace.is_empty() {
        words = words.with_trace(&outcome.trace, &outcome.texts);
    }
    let to_report = |(checker, violation): &(&str, Violation)| {
        let mut found = violation.clone();
        if *checker == progress::NAME {
            found.evidence.extend(waiting_evidence(outcome, overview));
        }
        ViolationReport {
            checker: (*checker).to_owned(),
            at_ns: found.at.as_nanos(),
            message: words.resolve(&found.message),
            evidence: found.evidence.iter().map(|fact| fact.line(&words)).collect(),
            excused: is_excused(checker, found.at),
            is_known: false,
            found,
        }
    };
    let mut violations: Vec<ViolationReport> = outcome.violations.iter().map(to_report).collect();
    violations.sort_by_key(|violation| violation.at_ns);
    violations
}

/// Shows what each node waits for, to explain why the system makes no progress.
fn waiting_evidence<'a>(
    outcome: &'a Outcome,
    overview: &'a Overview,
) -> impl Iterator<Item = Evidence> {
    let end = outcome.end;
    overview.cluster.nodes().filter_map(move |node| {
        let downtime =
            overview.downtimes.iter().find(|downtime| downtime.node == node && downtime.to == end);
        let waits = overview.waiting.iter().find(|(it, _)| *it == node);
        let observation = match (downtime, waits) {
            (Some(downtime), _) => {
                let reason = if downtime.exit_reason.is_empty() {
                    downtime.reason
                } else {
                    downtime.exit_reason
                };
                Observation::Remark(Text::from("is still down (").quote(reason).then(")"))
            }
            // A healthy server is blocked too, so its waits prove nothing.
            (None, _) if overview.has_servers => return None,
            (None, Some((_, text))) if !text.is_empty() => Observation::Waits(text.into()),
            (None, _) => Observation::Remark("does not report what it waits for".into()),
        };
        Some(Evidence { actor: Some(node.into()), ..observation.into() })
    })
}

/// The reasons why the run is not known to be ok: marks that it did not reach, and checkers that could not decide.
fn unknown_reasons(
    context: &RunContext<'_>,
    outcome: &Outcome,
    overview: &Overview,
) -> Vec<String> {
    let mut unknown_reasons: Vec<String> = overview
        .required_but_not_reached
        .iter()
        .map(|mark| {
            format!("the run never reached {mark}, a coverage point that the scenario requires")
        })
        .collect();
    for (checker, reason) in &outcome.unknown {
        unknown_reasons.push(format!("{checker}: {}", overview.words().resolve(reason)));
    }
    for (checker, reason) in &outcome.vacuous {
        if context.required.iter().any(|required| required == checker) {
            unknown_reasons.push(format!("{checker}: {}", overview.with_names(reason)));
        }
    }
    let mut roles = (0..).zip(&overview.cluster.roles);
    if let Some((_, role)) =
        roles.find(|(index, _)| overview.roles.iter().all(|it| it.index != *index))
    {
        let at = format_duration(role.at.since(Instant::ZERO));
        let why = if overview.leaders.is_empty() {
            "; no node has ever reported that it leads"
        } else {
            ""
        };
        unknown_reasons.push(format!(
            "the roles at {at} were never bound, because no nodes matched all of them{why}"
        ));
    }
    let missed = outcome.missed.iter();
    unknown_reasons.extend(missed.map(|it| why_missed(it, context.scenario, overview)));
    let checkers = outcome.ok.iter().copied().chain(context.required.iter().map(String::as_str));
    let needs_reads = |name: &str| match registry::entry(name) {
        Some(entry) => entry.needs_final_reads,
        None => overview.levels.iter().any(|level| level.checker == name && !level.is_eventual),
    };
    let unread: u64 = outcome.failed_final_reads.values().sum();
    if unread > 0 && checkers.into_iter().any(needs_reads) {
        let reasons =
            outcome.failed_final_reads.iter().map(|(reason, count)| format!("{count}: {reason}"));
        let reasons = reasons.collect::<Vec<_>>().join("; ");
        unknown_reasons.push(format!(
            "{unread} final reads did not end ok ({reasons}), so the final state is not known"
        ));
    }
    let is_coverage =
        |name: &&str| is_invariant(context.invariants, name, InvariantKind::Sometimes);
    if outcome.ok.iter().all(is_coverage)
        && outcome.violations.is_empty()
        && unknown_reasons.is_empty()
    {
        unknown_reasons.push("no checker had anything to check".to_owned());
    }
    unknown_reasons
}

/// The scenario's lesson, as far as it applies to this run.
fn lesson(context: &RunContext<'_>) -> Option<Lesson> {
    let scenario = context.scenario;
    let mut lesson = scenario.lesson.clone()?;
    if context.seed != scenario.seed || context.without != scenario.without {
        lesson.drop_captions();
    }
    if lesson.with.is_empty() && lesson.without.is_empty() {
        // The user may have moved a fault. Those at time 0 only set the scene.
        let faults = scenario.faults.iter().map(|it| it.at.since(Instant::ZERO));
        lesson.from = faults.filter(|at| !at.is_zero()).fold(lesson.from, Ord::min);
    }
    Some(lesson)
}

/// Moves large data out of the outcome instead of copying it.
fn overview(context: &RunContext<'_>, outcome: &mut Outcome) -> Overview {
    let scenario = context.scenario;
    let unreached =
        scenario.coverage.iter().filter(|mark| !outcome.coverage.contains_key(mark.as_str()));
    let sides = |fault: &FaultSpan| Some((fault.index, sides(scenario, fault)?));
    let off =
        PATTERNS.iter().filter(|pattern| context.without.iter().any(|name| name == pattern.name));
    Overview {
        lesson: lesson(context),
        about: scenario.about.clone(),
        answer_within: scenario.service_level.map(|level| level.within),
        disk_capacity: scenario.disk.capacity,
        views: off.flat_map(|pattern| pattern.views).copied().collect(),
        stop_at: context.stop_at.clone(),
        expect: scenario.expect.clone(),
        cluster: scenario.cluster.clone(),
        system: Some(scenario.system.description),
        has_servers: scenario.system.deployment.is_some(),
        has_declared_marks: !outcome.declared_marks.is_empty(),
        voters: context.assumptions.voters.iter().copied().collect(),
        setup_end: outcome.setup_end,
        roles: take(&mut outcome.roles),
        phases: take(&mut outcome.phases),
        failed: take(&mut outcome.failed),
        sides: outcome.faults.iter().filter_map(sides).collect(),
        drawn: context.drawn.clone(),
        played: take(&mut outcome.played),
        core: outcome.core.take(),
        groups: group_names(scenario),
        clients: scenario.workload.groups().collect(),
        step: outcome.step,
        workload: scenario.workload.kind,
        levels: scenario.levels(),
        patience: patience(scenario),
        staleness: context.staleness,
        settle: context.settle,
        undecided: outcome.unknown.iter().map(|(checker, _)| *checker).collect(),
        required_but_not_reached: unreached.cloned().collect(),
        faults: take(&mut outcome.faults),
        held_back: take(&mut outcome.held_back),
        power_losses: take(&mut outcome.power_losses),
        downtimes: take(&mut outcome.downtimes),
        waiting: take(&mut outcome.waiting),
        replayed: take(&mut outcome.replayed),
        leaders: take(&mut outcome.leaders),
        timeline: take(&mut outcome.timeline),
    }
}

/// The name of each group of clients: its region or `clients`, with the range of ids if several groups share that name.
fn group_names(scenario: &Scenario) -> Vec<String> {
    let groups = &scenario.workload.clients;
    let regions = &scenario.cluster.regions;
    let name = |near: Option<usize>| near.map_or("clients", |region| regions[region].name.as_str());
    let mut next_id = 0;
    let names = groups.iter().map(|group| {
        let (first_id, last_id) =
            (ClientId(next_id), ClientId(next_id + group.count.saturating_sub(1)));
        next_id += group.count;
        let is_unique =
            groups.iter().filter(|other| name(other.near) == name(group.near)).count() == 1;
        match name(group.near) {
            name if is_unique => name.to_owned(),
            name if first_id == last_id => format!("{name} {first_id}"),
            name => format!("{name} {first_id}-{last_id}"),
        }
    });
    names.collect()
}
