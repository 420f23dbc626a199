//! Explains how a run came to a violation: the steps that led to it, with their reasons, in order of time.
//!
//! A story begins with the checker's proof, and works backwards to what that depends on (`chain`).
//! Faults that it does not depend on are only counted.
//!
//! A story is checked like a verdict (`tests/long/exploring/true_stories.rs`), so it follows these rules:
//!
//! - Each step names its events, and the further events that prove what it says about them.
//! - The root cause is a wrong decision on that chain. If there is none, there is no root cause.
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
mod chain;
mod clients;
mod comparison;
mod copies;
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
mod proof;
mod protocols;
pub mod servers;
mod staleness;
mod words;

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::words::{count_of, format_duration, join_list};
use elara_run::report::{Evidence, Fact, Observation, RunReport, Severity, Stop, ViolationReport};
use elara_scenario::Scenario;

use crate::chain::Chain;
pub use crate::comparison::side_by_side;
pub use crate::headline::is_still_read;
use crate::inquiry::{Draft, Inquiry};

/// Nodes that do the same within this time share a step.
const SAME_TIME: Duration = Duration::from_millis(100);

/// How wrong a step was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepSeverity {
    /// The step was correct, or only the result of earlier mistakes.
    #[default]
    None,
    /// It is the first broken invariant of the run, which need not be a cause of the violation.
    FirstBroken,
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
    /// The number of dependencies between it and the proof; 0 for the proof and its nearest faults.
    pub distance: u32,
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
    /// The events of two steps that contradict each other, if there are such.
    pub contradicting: Option<(u64, u64)>,
    /// The reasons why the transactions of the steps have no order, in a sentence.
    pub dependencies: Option<String>,
    /// The number of earlier faults that have no step.
    pub other_faults: usize,
    /// Whether a fault has its step only because of where and when it struck.
    pub has_suspects: bool,
    /// The checkers of the run's violations that are on the way to this one, including its own.
    pub includes: Vec<String>,
    /// If the violation needs data that a power failure has lost: sentences about that loss, and the sync that is missing. Only
    /// further runs can prove them, so they are added by `elara_explore::diagnosis`.
    pub diagnosis: Vec<String>,
}

impl Story {
    /// The story of the violation `found`. The run must have its trace. If clients see violations in their answers, the story
    /// explains the worst of these instead, unless `found` is the end of a program, or its own report of a bug.
    #[must_use]
    pub fn of(scenario: &Scenario, run: &RunReport, found: &ViolationReport) -> Self {
        Self::tell(scenario, run, Self::worst(run, found))
    }

    /// A story that includes the violation `found`. It goes on to what clients see only if that
    /// depends on it: a run may have two bugs.
    #[must_use]
    pub fn including(scenario: &Scenario, run: &RunReport, found: &ViolationReport) -> Self {
        let story = Self::of(scenario, run, found);
        if story.includes.contains(&found.checker) {
            story
        } else {
            Self::tell(scenario, run, found)
        }
    }

    fn worst<'a>(run: &'a RunReport, found: &'a ViolationReport) -> &'a ViolationReport {
        let is_visible = |it: &&ViolationReport| it.severity() <= Severity::WrongAnswer;
        // A program that ends loses its memory, so wrong answers after that say little.
        let is_stop = |it: &Evidence| {
            matches!(
                it.observation,
                Observation::Fact(Fact::Stopped(Stop::Exit(_)) | Fact::Incident(_))
            )
        };
        let is_exit = matches!(&found.found.evidence[..], [only] if is_stop(only));
        run.conclusive_violations()
            .filter(|it| is_visible(it) && !is_exit)
            .min_by_key(|it| it.severity())
            .unwrap_or(found)
    }

    fn tell(scenario: &Scenario, run: &RunReport, violation: &ViolationReport) -> Self {
        let words = run.words();
        let inquiry = Inquiry::of_violation(scenario, run, &words, violation);
        let mut chain = Chain::of(&inquiry, violation, inquiry.drafts(scenario));
        if scenario.failure.as_ref().is_some_and(|it| it.shrunk && it.digest == run.digest) {
            chain.add_all_inputs();
        }
        let included = run.violations.iter().filter(|it| *it == violation || chain.includes(it));
        let includes = included.map(|it| it.checker.clone()).collect();
        let (other_faults, has_suspects) = (chain.other_faults().len(), chain.has_suspects);
        let steps = chain.into_steps();
        let missed_update =
            || notes::missed_update(&inquiry).pop().map(|it| it.into_step().sentence());
        let headline = headline::headline(&inquiry, violation, &steps).or_else(missed_update);
        let missed = servers::missed_update(&inquiry);
        let pair = missed.map(|(read, update)| (update.begin.number, read.begin.number));
        Self {
            violation: headline.unwrap_or_else(|| words.resolve(&violation.found.message)),
            checker: violation.checker.clone(),
            is_seen: violation.severity() <= Severity::WrongAnswer,
            excused: violation.is_excused(),
            at: inquiry.end,
            off: describe_ablations(scenario, run),
            contradicting: pair.or(violation.found.contradiction),
            dependencies: inquiry.proof.dependencies.clone(),
            steps,
            other_faults,
            has_suspects,
            includes,
            diagnosis: Vec::new(),
        }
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
        let excused = run.violations.iter().filter(|found| found.is_excused());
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
            let marker = match step.severity {
                StepSeverity::RootCause => ", root cause",
                StepSeverity::FirstBroken => ", first broken invariant",
                _ => "",
            };
            let (at, text) = (format_time(step.at), step.sentence());
            lines.push(format!("{}. {at}{marker}: {text}.", index + 1));
        }
        let others = count_of(self.other_faults as u64, "other fault");
        let remarks = [
            self.contradiction().map(|it| format!("{it}.")),
            self.has_suspects.then(|| {
                "These faults are only the likeliest; `shrink` finds those that are needed.".into()
            }),
            (self.other_faults > 0).then(|| format!("Not shown: {others}.")),
        ];
        let remarks: Vec<String> = remarks.into_iter().flatten().collect();
        lines.extend((!remarks.is_empty()).then(|| remarks.join(" ")));
        lines
    }

    /// A sentence that names the steps which contradict each other, if the story has them.
    #[must_use]
    pub fn contradiction(&self) -> Option<String> {
        if self.dependencies.is_some() {
            return self.dependencies.clone();
        }
        let number = |event| Some(self.steps.iter().position(|step| step.has_event(event))? + 1);
        let (one, other) = self.contradicting?;
        let (one, other) = number(one).zip(number(other)).filter(|(one, other)| one != other)?;
        Some(format!("Steps {} and {} contradict each other", one.min(other), one.max(other)))
    }
}

impl<'a> Inquiry<'a> {
    /// The possible steps that say more than their events do.
    fn drafts(&'a self, scenario: &Scenario) -> Vec<Draft<'a>> {
        let has_servers = self.run.overview.has_servers;
        let mut drafts = logs::steps(self);
        drafts.extend(protocols::mistakes(self));
        drafts.extend(faults::steps(self));
        drafts.extend(if has_servers { servers::leaders(self) } else { elections::steps(self) });
        drafts.extend(facts::full_disks(self, &scenario.disk));
        drafts.extend(notes::steps(self));
        drafts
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

/// A time in the run, rounded down to the millisecond.
fn format_time(at: Instant) -> String {
    format_duration(at.since(Instant::ZERO))
}
