//! Explains how a run came to a violation: the steps that led to it, with their reasons, in order of time.
//!
//! A checker reports the problem and its evidence, and the trace has the cause of each event. A story has the evidence, and
//! the faults, elections, restarts, stops and client operations that are nearest to it. Further steps are only counted.

mod answers;
mod causes;
mod clients;
mod comparison;
mod decisions;
mod elections;
mod facts;
pub(crate) mod faults;
mod headline;
mod names;
mod notes;
mod subject;
mod transactions;
mod words;

use std::time::Duration;

use crate::kernel::sorted::SortedMap;
use crate::kernel::time::Instant;
use crate::run::report::{RunReport, Severity, ViolationReport};
use crate::scenario::Scenario;
pub use crate::story::causes::uses_promises;
pub(crate) use crate::story::clients::is_still_read;
pub use crate::story::clients::{short_answer, short_request};
pub use crate::story::comparison::side_by_side;
use crate::story::names::Names;
use crate::story::subject::Subjects;
#[cfg(feature = "cli")]
pub(crate) use crate::story::words::with_thousands_separators;
use crate::story::words::{format_duration, join_list};

/// The maximal number of steps in a story.
const STEPS_MAX: usize = 14;
/// The maximal number of notes among them: the nodes' own explanations of their decisions.
const NOTES_MAX: usize = 4;
/// The maximal number of other violations that clients see.
const OTHER_VIOLATIONS_MAX: usize = 2;
/// Nodes that do the same within this time share a step.
const SAME_TIME: Duration = Duration::from_millis(100);

/// How wrong a step was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepSeverity {
    /// The step was correct.
    #[default]
    None,
    /// It should not have happened, but was only the result of earlier mistakes.
    Minor,
    /// It contradicts a fact that the node knew, or should have known.
    Major,
    /// It is the root cause.
    RootCause,
}

/// One step on the way to a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoryStep {
    /// When it happened.
    pub at: Instant,
    /// The event, as a sentence without time and full stop.
    pub text: String,
    /// The fact that should have prevented it, as a clause; empty if there is none.
    pub contradicted_by: String,
    /// The other nodes that did the same at about the same time.
    pub also: Vec<String>,
    /// The numbers of its events in the trace.
    pub events: Vec<u64>,
    /// How wrong it was.
    pub severity: StepSeverity,
}

impl StoryStep {
    fn new(at: Instant, text: impl Into<String>, events: impl IntoIterator<Item = u64>) -> Self {
        let (text, events) = (text.into(), events.into_iter().collect());
        Self { at, text, events, ..Self::default() }
    }

    /// Adds the fact that should have prevented the step, unless the text is empty.
    fn contradicted_by(self, text: impl Into<String>) -> Self {
        let contradicted_by = text.into();
        let severity = if contradicted_by.is_empty() { self.severity } else { StepSeverity::Major };
        Self { contradicted_by, severity, ..self }
    }

    fn with_severity(self, severity: StepSeverity) -> Self {
        Self { severity, ..self }
    }

    /// The event, and the fact that should have prevented it.
    #[must_use]
    pub fn sentence(&self) -> String {
        let sentence = match &self.contradicted_by[..] {
            "" => self.text.clone(),
            fact => format!("{}, though {fact}", self.text),
        };
        match &self.also[..] {
            [] => sentence,
            [one] => format!("{sentence}; {one} does the same"),
            all => format!("{sentence}; {} do the same", join_list(all.to_vec())),
        }
    }

    fn has_event(&self, event: u64) -> bool {
        self.events.contains(&event)
    }

    fn shares_event_with(&self, others: &[Self]) -> bool {
        others.iter().any(|other| other.events.iter().any(|event| self.has_event(*event)))
    }
}

/// How a run came to a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Story {
    /// The problem.
    pub violation: String,
    /// The checker that found it.
    pub checker: String,
    /// Whether clients see the violation in their answers.
    pub is_seen: bool,
    /// Whether a broken assumption explains it, so that it proves nothing about the system.
    pub excused: bool,
    /// The time of the violation.
    pub at: Instant,
    /// The patterns that were off, each with its naive replacement, in a sentence.
    pub off: Vec<String>,
    /// The events that led to it, in the order of time.
    pub steps: Vec<StoryStep>,
    /// The two steps that contradict each other, in a sentence; empty if there are none.
    pub contradiction: String,
    /// The number of steps that are not shown.
    pub omitted: usize,
}

impl Story {
    /// The story of the violation `found`. The run must have its trace. If clients see violations in their answers, the story
    /// explains the worst of these instead.
    #[must_use]
    pub fn of(scenario: &Scenario, run: &RunReport, found: &ViolationReport) -> Self {
        let is_visible = |it: &&ViolationReport| it.severity() <= Severity::WrongAnswer;
        let violation = run
            .conclusive_violations()
            .filter(is_visible)
            .min_by_key(|it| it.severity())
            .unwrap_or(found);
        let names = Names::new(run);
        let end = Instant::from_nanos(violation.at_ns);
        let missed_update = notes::missed_update(run, violation);
        let is_missed_update = !missed_update.is_empty();
        let proof =
            if is_missed_update { missed_update } else { facts::proof(run, violation, &names) };
        let (operations, keys) = clients::steps(run, violation);
        let mut nearby: Vec<StoryStep> = decisions::steps(run, end, &names, &proof);
        let times: Vec<Instant> =
            operations.iter().chain(&proof).map(|step| step.at).chain([end]).collect();
        let candidates = [
            faults::steps(run, end),
            elections::steps(run, end, violation.severity()),
            facts::node_steps(run, &scenario.disk, end),
            if is_missed_update { Vec::new() } else { facts::lost_messages(run, end, &times) },
            facts::suspicions(run, &proof),
            clients::retries(run, violation),
            if keys.len() > 1 {
                transactions::partial_commits(run, end, &names)
            } else {
                Vec::new()
            },
        ];
        for step in candidates.into_iter().flatten() {
            if !step.shares_event_with(&nearby) {
                nearby.push(step);
            }
        }
        let mut notes =
            if is_missed_update { Vec::new() } else { notes::steps(run, end, &keys, &proof) };
        // If no node made a mistake during the snapshot read, a later write got a timestamp before the snapshot.
        let start = clients::start_time(run, violation);
        let is_wrong = |note: &StoryStep| note.at >= start && !note.contradicted_by.is_empty();
        if violation.checker == "snapshot-read" && !notes.iter().any(is_wrong) {
            notes = notes::steps(run, end + SAME_TIME, &keys, &proof);
        }
        notes.retain(|note| !note.shares_event_with(&operations));
        let subjects = Subjects::new(run, violation);
        let mut selection =
            Selection { anchors: vec![end], steps: Vec::new(), omitted: 0, subjects };
        selection.add_all(operations);
        // If a nearby step has the same event as a piece of evidence, that step is better: it also has the reason.
        selection
            .add_all(proof.into_iter().filter(|fact| !fact.shares_event_with(&nearby)).collect());
        selection.mark_root_cause(&mut nearby, &mut notes);
        if let Some(root_cause) = selection.root_cause() {
            nearby.retain(|step| facts::may_matter(run, step, root_cause));
            if let Some(origin) = notes::origin(run, root_cause) {
                notes.retain(|note| note.events != origin.events);
                selection.add_all(vec![origin]);
            }
        }
        selection.add_nearest(nearby, STEPS_MAX);
        selection.add_nearest(notes, NOTES_MAX);
        let Selection { mut steps, omitted, .. } = selection;
        let visible_violations = run
            .conclusive_violations()
            .filter(|it| it.severity() < Severity::InternalRule && it.checker != violation.checker);
        steps.extend(visible_violations.take(OTHER_VIOLATIONS_MAX).filter_map(|other| {
            let text = format!("{} ({})", headline::problem(run, other)?, other.checker);
            Some(StoryStep::new(clients::start_time(run, other), text, []))
        }));
        steps.sort_by_key(|step| (step.at, step.events.first().copied().unwrap_or(u64::MAX)));
        let steps = merge_similar(steps, &run.overview.cluster.names);
        let missed_update = steps.last().filter(|_| is_missed_update).map(|it| it.text.clone());
        let headline = headline::headline(run, violation).or(missed_update);
        let pair = clients::stale_read(run, violation).or(violation.found.contradiction);
        Self {
            violation: headline.unwrap_or_else(|| names.substitute(&violation.message)),
            checker: violation.checker.clone(),
            is_seen: violation.severity() <= Severity::WrongAnswer,
            excused: violation.excused,
            at: end,
            off: scenario
                .without_also(&run.without)
                .iter()
                .map(|off| describe_ablation(scenario, off))
                .collect(),
            contradiction: pair.map(|pair| contradiction(&steps, pair)).unwrap_or_default(),
            steps,
            omitted,
        }
    }

    /// The story of the first conclusive violation, if there is one.
    #[must_use]
    pub fn of_first(scenario: &Scenario, run: &RunReport) -> Option<Self> {
        run.conclusive_violations().next().map(|found| Self::of(scenario, run, found))
    }

    /// The story of the worst violation that a broken assumption explains, if there is one.
    #[must_use]
    pub fn of_excused(scenario: &Scenario, run: &RunReport) -> Option<Self> {
        let excused = run.violations.iter().filter(|found| found.excused);
        let worst = excused.min_by_key(|found| found.severity());
        worst.map(|found| Self::of(scenario, run, found))
    }

    /// The violation, and the patterns that were off.
    #[must_use]
    pub fn summary(&self) -> Vec<String> {
        let heading = if self.excused { "Explained by the broken assumption" } else { "Violation" };
        let violation = format!("{heading}: {} ({}).", self.violation, self.checker);
        [violation].into_iter().chain(self.off.iter().cloned()).collect()
    }

    /// The summary, and then the steps as numbered sentences.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = self.summary();
        for (index, step) in self.steps.iter().enumerate() {
            let marker = if step.severity == StepSeverity::RootCause { ", root cause" } else { "" };
            let (at, text) = (format_time(step.at), step.sentence());
            lines.push(format!("{}. {at}{marker}: {text}.", index + 1));
        }
        lines.extend((!self.contradiction.is_empty()).then(|| format!("{}.", self.contradiction)));
        match self.omitted {
            0 => {}
            1 => lines.push("1 more step is not shown.".into()),
            omitted => lines.push(format!("{omitted} more steps are not shown.")),
        }
        lines
    }
}

/// A description of each log entry, by its digest, such as `c0's write of 5 to key 0`.
#[must_use]
pub fn contents(run: &RunReport) -> SortedMap<String, String> {
    Names::new(run).into_contents()
}

/// Like [`contents`], in one or two words, such as `write 5`.
#[must_use]
pub fn short_contents(run: &RunReport) -> SortedMap<String, String> {
    Names::new(run).into_short_contents()
}

/// The naive replacement of a pattern that is off, in a sentence.
fn describe_ablation(scenario: &Scenario, off: &str) -> String {
    let mut ablations = scenario.system.description.ablations.iter();
    let about =
        ablations.find(|ablation| ablation.name == off).map_or("", |ablation| ablation.about);
    let first = about.split_once(". ").map_or(about, |(first, _)| first).trim_end_matches('.');
    format!("Without {off}: {first}.")
}

/// Selects the steps of a story.
struct Selection<'a> {
    /// The times of the most important steps. Others are selected if they are near them.
    anchors: Vec<Instant>,
    steps: Vec<StoryStep>,
    omitted: usize,
    subjects: Subjects<'a>,
}

impl Selection<'_> {
    /// Adds all of these steps, as anchors for further ones.
    fn add_all(&mut self, steps: Vec<StoryStep>) {
        self.anchors.extend(steps.iter().map(|step| step.at));
        self.steps.extend(steps);
    }

    /// Adds the steps that are nearest to the anchors: at most `max`, if there is room for them.
    fn add_nearest(&mut self, mut steps: Vec<StoryStep>, max: usize) {
        let distance = |step: &StoryStep| {
            let all = self.anchors.iter().map(|at| at.as_nanos().abs_diff(step.at.as_nanos()));
            all.min()
        };
        steps.sort_by_cached_key(distance);
        let room = STEPS_MAX.saturating_sub(self.steps.len()).min(max);
        self.omitted += steps.len().saturating_sub(room);
        steps.truncate(room);
        self.steps.extend(steps);
    }

    /// Marks the root cause: the step that was most wrong. Among equals, it prefers a step about the same entry or request as the
    /// violation, and then the last one. Adds the root cause to the story if it is not there yet.
    fn mark_root_cause(&mut self, nearby: &mut Vec<StoryStep>, notes: &mut Vec<StoryStep>) {
        let Self { steps, subjects, .. } = self;
        let candidates = steps.iter_mut().chain(&mut *nearby).chain(&mut *notes);
        let wrong = candidates.filter(|step| step.severity > StepSeverity::None);
        let worst =
            wrong.max_by_key(|step| (step.severity, subjects.overlaps(&step.events), step.at));
        if let Some(worst) = worst {
            worst.severity = StepSeverity::RootCause;
        }
        for steps in [nearby, notes] {
            self.add_all(
                steps.extract_if(.., |step| step.severity == StepSeverity::RootCause).collect(),
            );
        }
    }

    fn root_cause(&self) -> Option<&StoryStep> {
        self.steps.iter().find(|step| step.severity == StepSeverity::RootCause)
    }
}

/// Merges the steps of different nodes that did the same at about the same time.
fn merge_similar(steps: Vec<StoryStep>, nodes: &[String]) -> Vec<StoryStep> {
    let mut merged: Vec<StoryStep> = Vec::new();
    for mut step in steps {
        let (node, action) = step.text.split_once(' ').unwrap_or_default();
        let is_same = |other: &StoryStep| {
            let (other_node, other_action) = other.text.split_once(' ').unwrap_or_default();
            step.at.since(other.at) < SAME_TIME
                && node != other_node
                && nodes.iter().any(|it| it == other_node)
                && (action, &step.contradicted_by) == (other_action, &other.contradicted_by)
        };
        let is_node = nodes.iter().any(|it| it == node);
        if let Some(index) = merged.iter().position(is_same).filter(|_| is_node) {
            // A step must not move ahead of an earlier step of its node.
            let is_of_node = |other: &StoryStep| other.text.split([' ', ',']).next() == Some(node);
            let can_move = !merged[index..].iter().any(is_of_node);
            let first = &mut merged[index];
            if step.severity > first.severity {
                std::mem::swap(&mut step.severity, &mut first.severity);
            }
            if can_move {
                first.also.push(node.to_owned());
                first.events.extend(&step.events);
                continue;
            }
        }
        merged.push(step);
    }
    merged
}

/// A sentence that names the two steps which contradict each other; empty if the story does not have both.
fn contradiction(steps: &[StoryStep], (one, other): (u64, u64)) -> String {
    let step = |event| steps.iter().position(|step| step.has_event(event));
    match step(one).zip(step(other)) {
        Some((one, other)) if one != other => {
            format!("Steps {} and {} contradict each other", one.min(other) + 1, one.max(other) + 1)
        }
        _ => String::new(),
    }
}

/// A time in the run, rounded down to the millisecond.
fn format_time(at: Instant) -> String {
    format_duration(at.since(Instant::ZERO))
}
