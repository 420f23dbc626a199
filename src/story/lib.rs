//! Explains how a run came to a violation: the steps that led to it, with their reasons, in order of time.
//!
//! A checker reports the problem and its evidence, and the trace has the cause of each event. A story has the evidence, and
//! the faults, elections, restarts, stops and client operations that are nearest to it. Further steps are only counted.
//!
//! A story is checked like a verdict (`tests/long/exploring/true_stories.rs`), so it follows these rules:
//!
//! - Each step names its events, and the further events that prove what it says about them.
//! - The root cause is a decision that the trace shows to be wrong, and it is not later than the first broken rule. If there is
//!   no such decision, there is no root cause.
//! - A run that passed has no mistakes, and loses nothing.
//! - Finding the candidates for steps takes a few passes over parts of the trace. Only the selected ones get their words and
//!   their reasons, which may take a search.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

#![allow(
    clippy::format_push_string,
    reason = "a step is short, and `write!` to a `String` cannot fail"
)]

mod answers;
mod clients;
mod comparison;
mod decisions;
mod elections;
mod facts;
pub mod faults;
mod headline;
mod inquiry;
mod logs;
mod lost_writes;
mod notes;
mod programs;
mod protocols;
mod selection;
pub mod servers;
mod staleness;
mod subject;
mod words;

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::words::{format_duration, join_list};
use elara_run::report::{Evidence, Fact, Observation, RunReport, Severity, Stop, ViolationReport};
use elara_scenario::Scenario;

pub use crate::comparison::side_by_side;
pub use crate::headline::is_still_read;
use crate::inquiry::Inquiry;
use crate::selection::Selection;

/// The maximal number of steps in a story.
const STEPS_MAX: usize = 14;
/// The maximal number of notes among them: the nodes' own explanations of their decisions.
const NOTES_MAX: usize = 4;
/// Nodes that do the same within this time share a step.
const SAME_TIME: Duration = Duration::from_millis(100);

/// How wrong a step was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepSeverity {
    /// The step was correct, or only the result of earlier mistakes.
    #[default]
    None,
    /// It should not have happened, but an earlier mistake may have made it unavoidable.
    Minor,
    /// It contradicts a fact that the node knew, or should have known.
    Major,
    /// It is the root cause.
    RootCause,
}

/// One step on the way to a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoryStep {
    /// When it happened: the time of its first event. A step without events describes the state at this time.
    pub at: Instant,
    /// The node that acts, if a node does.
    pub node: Option<NodeId>,
    /// The subject of its sentence; empty if `text` is the whole sentence.
    pub subject: String,
    /// The rest of the sentence, without time and full stop.
    pub text: String,
    /// The fact that should have prevented it, as a clause; empty if there is none.
    pub contradicted_by: String,
    /// The other nodes that did the same at about the same time.
    pub also: Vec<String>,
    /// The numbers of its events in the trace.
    pub events: Vec<u64>,
    /// The numbers of further events that prove what the step says, such as the votes for a leader. A statement about all that
    /// happens until some time, such as that no answer comes, has the last event of that time.
    pub grounds: Vec<u64>,
    /// How wrong it was.
    pub severity: StepSeverity,
}

impl StoryStep {
    /// Adds the fact that should have prevented the step, and the events that prove it.
    fn contradict(&mut self, fact: String, grounds: impl IntoIterator<Item = u64>) {
        self.contradicted_by = fact;
        self.grounds.extend(grounds);
    }

    /// The event, and the fact that should have prevented it.
    #[must_use]
    pub fn sentence(&self) -> String {
        let space = if self.subject.is_empty() { "" } else { " " };
        let though = if self.contradicted_by.is_empty() { "" } else { ", though " };
        let sentence =
            format!("{}{space}{}{though}{}", self.subject, self.text, self.contradicted_by);
        match &self.also[..] {
            [] => sentence,
            [one] => format!("{sentence}; {one} does the same"),
            all => format!("{sentence}; {} do the same", join_list(all.to_vec())),
        }
    }

    fn has_event(&self, event: u64) -> bool {
        self.events.contains(&event)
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
    /// If the violation needs data that a power failure has lost: sentences about that loss, and the sync that is missing. Only
    /// further runs can prove them, so they are added by `elara_explore::diagnosis`.
    pub diagnosis: Vec<String>,
}

impl Story {
    /// The story of the violation `found`. The run must have its trace. If clients see violations in their answers, the story
    /// explains the worst of these instead, unless `found` is the end of a program, or its own report of a bug.
    #[must_use]
    pub fn of(scenario: &Scenario, run: &RunReport, found: &ViolationReport) -> Self {
        let is_visible = |it: &&ViolationReport| it.severity() <= Severity::WrongAnswer;
        // A program that ends loses its memory, so wrong answers after that say little.
        let is_stop = |it: &Evidence| {
            matches!(
                it.observation,
                Observation::Fact(Fact::Stopped(Stop::Exit(_)) | Fact::Incident(_))
            )
        };
        let is_exit = matches!(&found.found.evidence[..], [only] if is_stop(only));
        let violation = run
            .conclusive_violations()
            .filter(|it| is_visible(it) && !is_exit)
            .min_by_key(|it| it.severity())
            .unwrap_or(found);
        let words = run.words();
        let inquiry = Inquiry::of_violation(run, &words, violation);
        let (steps, omitted) = inquiry.steps(scenario);
        let missed_update =
            || notes::missed_update(&inquiry).pop().map(|it| it.into_step().sentence());
        let headline = headline::headline(&inquiry, violation, &steps).or_else(missed_update);
        let pair = staleness::contradiction(&inquiry, violation).or(violation.found.contradiction);
        let story = Self {
            violation: headline.unwrap_or_else(|| words.resolve(&violation.found.message)),
            checker: violation.checker.clone(),
            is_seen: violation.severity() <= Severity::WrongAnswer,
            excused: violation.excused,
            at: inquiry.end,
            off: describe_ablations(scenario, run),
            contradiction: pair.map(|pair| contradiction(&steps, pair)).unwrap_or_default(),
            steps,
            omitted,
            diagnosis: Vec::new(),
        };
        let is_in_time =
            story.root_cause().is_none_or(|cause| cause.at <= inquiry.first_broken_at());
        assert!(is_in_time, "the root cause is not later than the first broken rule");
        story
    }

    /// The step that is the root cause, if the trace shows one.
    #[must_use]
    pub fn root_cause(&self) -> Option<&StoryStep> {
        self.steps.iter().find(|step| step.severity == StepSeverity::RootCause)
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

    /// The summary, the steps, and the diagnosis.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        [self.summary(), self.step_lines(), self.diagnosis.clone()].concat()
    }

    /// The steps as numbered sentences, and then the remarks about them.
    #[must_use]
    pub fn step_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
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

impl Inquiry<'_> {
    /// The steps of the story, in order of time, and the number of those that are left out.
    fn steps(&self, scenario: &Scenario) -> (Vec<StoryStep>, usize) {
        let missed_update = notes::missed_update(self);
        let is_missed_update = !missed_update.is_empty();
        let mut selection = Selection::new(self);
        selection.require(clients::operations(self));
        let mut nearby = logs::steps(self);
        nearby.extend(protocols::mistakes(self));
        nearby.extend(faults::steps(self));
        let has_servers = self.run.overview.has_servers;
        nearby.extend(if has_servers { servers::leaders(self) } else { elections::steps(self) });
        nearby.extend(facts::failures(self, &scenario.disk));
        nearby.extend(clients::retries(self));
        let proof = if is_missed_update { missed_update } else { facts::proof(self) };
        let mut notes = Vec::new();
        if has_servers {
            // TCP repeats a lost packet, so its loss explains nothing.
            selection.require(programs::evidence(self));
        } else if !is_missed_update {
            let times: Vec<Instant> =
                proof.iter().map(|it| it.step.at).chain(selection.anchors()).collect();
            nearby.extend(facts::lost_messages(self, &times));
            notes = notes::steps(self);
        }
        selection.require_proof(proof, &mut nearby);
        let root_cause = selection.mark_root_cause(&mut nearby, &mut notes, headline::blamed(self));
        if let Some(root_cause) = &root_cause {
            nearby.retain(|draft| facts::may_matter(self, &draft.step, root_cause));
            selection.require(notes::origin(self, root_cause).into_iter().collect());
        }
        selection.add_nearest(nearby, STEPS_MAX);
        selection.add_nearest(notes, NOTES_MAX);
        selection.finish(headline::other_violations(self, root_cause.as_ref()))
    }
}

/// The patterns that were off, each with its naive replacement, in a sentence.
fn describe_ablations(scenario: &Scenario, run: &RunReport) -> Vec<String> {
    let describe = |off: &String| {
        let mut ablations = scenario.system.description.ablations.iter();
        let about = ablations.find(|it| it.name == off).map_or("", |ablation| ablation.about);
        let first = about.split_once(". ").map_or(about, |(first, _)| first).trim_end_matches('.');
        format!("Without {off}: {first}.")
    };
    scenario.without_also(&run.without).iter().map(describe).collect()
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
