//! Explains how a run came to a violation. Heuristics select the sentences, but never write them.
//!
//! | sentence | written by |
//! |---|---|
//! | an *event* of the trace | `render`, from that event and those that it refers to |
//! | a *finding*, or a piece of its evidence | the checker, or the node that flags its own note |
//! | an *experiment*: a rerun and its result | the code in `elara_explore` that ran it |
//!
//! Only a finding calls a step wrong.
//!
//! `selection` guesses which events and findings matter. It returns only references, and nothing
//! can edit the sentence of an [`ExplanationStep`]. So a bad guess makes an explanation irrelevant,
//! but not false. For a stepped run and for a user's own nodes, `listing` shows the messages and
//! the timers, each with the fields that it has changed.
//!
//! A *stepped run* follows a list of `steps`, such as the delivery of one message, instead of
//! virtual delays. A *proof* is the client operations that show a violation.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

mod calls;
mod comparison;
pub mod faults;
mod listing;
mod render;
mod repeats;
mod requests;
mod selection;
pub mod servers;
mod step;
mod traffic;
mod transactions;

use elara_base::primitives::ids::RequestId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, Stop};
use elara_base::words::{count_of, format_duration, join_list};
use elara_checkers::{Evidence, Observation, Severity};
use elara_run::broken_rules;
use elara_run::report::{RunReport, ViolationReport};
use elara_scenario::Scenario;
use elara_workloads::proof::{TracedHistory, prove, transaction_number};

pub use crate::comparison::side_by_side;
use crate::render::Renderer;
use crate::selection::FaultList;
use crate::selection::Selection;
pub use crate::step::{ExplanationStep, Relevance, StepSource};
use crate::traffic::Traffic;

/// The effects of a longer step get a line of their own.
const LINE_WIDTH: usize = 76;

/// How a run came to a violation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The problem, in the words of its checker.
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
    /// The events and findings, in the order of time.
    pub steps: Vec<ExplanationStep>,
    /// The acknowledged update that the wrong answer has missed, if the checker names one.
    pub missed: Option<RequestId>,
    /// The events of two steps that contradict each other, if the checker names such.
    pub contradicting: Option<(u64, u64)>,
    /// The checker's reasons why the transactions of the steps have no order, in a sentence.
    pub dependencies: Option<String>,
    /// The transactions that these reasons name, each with the number in its name, as in `T1`.
    pub transactions: Vec<(RequestId, u64)>,
    /// The requests whose answers the steps show with their versions.
    pub versioned: Vec<RequestId>,
    /// The number of earlier faults that have no step.
    pub other_faults: usize,
    /// Whether the steps list the inputs of nodes, such as their messages and timers.
    pub lists_inputs: bool,
    /// The number of such inputs that no step shows or counts.
    pub other_inputs: usize,
    /// The results of further runs, such as the faults that can go, or the fsync that is missing.
    pub experiments: Vec<String>,
}

impl Explanation {
    /// Explains the violation `found`. The run must have its trace.
    ///
    /// If clients have seen violations in their answers, the worst of these is explained instead,
    /// unless `found` is the exit of a program, or its own report of a bug.
    #[must_use]
    pub fn of(scenario: &Scenario, run: &RunReport, found: &ViolationReport) -> Self {
        let record = run.overview.annotations.failure.as_ref();
        let is_reduced = record.is_some_and(|record| record.shrunk && record.digest == run.digest);
        let faults = if is_reduced { FaultList::Reduced } else { FaultList::Original };
        Self::explain(scenario, run, found, faults)
    }

    /// Selects the events of a run that lead to a violation, and puts them into words.
    fn explain(
        scenario: &Scenario,
        run: &RunReport,
        reported: &ViolationReport,
        faults: FaultList,
    ) -> Self {
        let violation = worst_violation(run, reported);
        let found = &violation.found;
        let at = Instant::from_nanos(violation.at_ns);
        // Describes events, and replaces references in messages with the names of this run.
        let words = &run.words();

        let Traffic { exchanges, transactions: queries } =
            &Traffic::of(words.index().notes(), run.overview.cluster.size());

        let mut selection = Selection::until(run, words, at);
        let history = TracedHistory {
            words,
            lines: &run.recording.history,
            final_reads: run.final_reads_from(),
            last: selection.last,
            levels: scenario.levels(),
            staleness: run.overview.staleness,
        };
        // Find the operations that show the violation, and all invariants that the run has broken.
        let proof = prove(&history, violation.property, found);
        let rules = broken_rules(scenario, run);
        selection.pick_for_violation(violation, &proof, &rules, faults, queries);
        if faults == FaultList::Reduced && scenario.workload.script.is_some() {
            selection.pick_all_operations_if_few(violation);
        }
        selection.pick_requests(violation, proof.operations.first().copied(), exchanges);
        selection.pick_calls(violation);
        selection.pick_repeated_line(violation);

        let transactions = if proof.dependencies.is_some() { &proof.operations[..] } else { &[] };
        // Without a headline from the proof, this checker has compared versions. The answers may
        // look right, so their sentences must show the versions.
        let is_by_versions = violation.checker == "session-guarantees" && proof.headline.is_none();
        let renderer = Renderer {
            transactions,
            files: &selection.files,
            exchanges,
            versioned: if is_by_versions { &found.requests } else { &[] },
            ..Renderer::new(run, words, at)
        };
        let summary = found.summary.as_deref().unwrap_or(&found.message);

        // If the wrong answer has missed an acknowledged update, these two contradict each other.
        let update_and_answer =
            proof.missed.map(|update| (update.begin.number, proof.operations[0].begin.number));
        let disabled_patterns = describe_ablations(scenario, run);
        let mut explanation = Self {
            violation: proof.headline.clone().unwrap_or_else(|| words.resolve(summary)),
            checker: violation.checker.clone(),
            is_seen: violation.severity() <= Severity::WrongAnswer,
            excused: violation.is_excused(),
            at,
            off: disabled_patterns,
            steps: step::of_selection(&selection, &renderer),
            missed: proof.missed.map(|update| update.invoked.request),
            contradicting: update_and_answer.or(found.contradiction),
            versioned: renderer.versioned.to_vec(),
            dependencies: proof.dependencies.clone(),
            transactions: (transactions.iter())
                .map(|named| (named.invoked.request, transaction_number(transactions, named)))
                .collect(),
            other_faults: selection.other_faults,
            lists_inputs: run.overview.played.steps.is_some() || run.overview.shows_messages,
            other_inputs: 0,
            experiments: Vec::new(),
        };

        if explanation.lists_inputs {
            let listed = listing::list_inputs(explanation.steps, violation, &selection, &renderer);
            explanation.steps = listed.steps;
            explanation.other_inputs = listed.other_inputs;
        }
        // In a stepped run, every fault is one of the listed steps.
        if run.overview.played.steps.is_some() {
            explanation.other_faults = 0;
        }

        explanation
    }

    /// The earliest step that is [wrong](ExplanationStep::is_wrong). It need not be the cause.
    #[must_use]
    pub fn first_mistake(&self) -> Option<&ExplanationStep> {
        self.steps.iter().find(|step| step.is_wrong())
    }

    /// The explanation of the recorded violation, or else of the first conclusive one, if there is
    /// one.
    #[must_use]
    pub fn of_first(scenario: &Scenario, run: &RunReport) -> Option<Self> {
        let record = run.overview.annotations.failure.as_ref();
        let recorded = record.and_then(|failure| run.violation_of(&failure.id));
        let found = recorded.or_else(|| run.conclusive_violations().next())?;
        Some(Self::of(scenario, run, found))
    }

    /// The explanation of the worst violation that a broken assumption explains, if there is one.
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

    /// The summary, the steps, and the experiments.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        [self.summary(), self.step_lines(), self.experiments.clone()].concat()
    }

    /// The steps as numbered sentences, and then the remarks about them.
    #[must_use]
    pub fn step_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (number, step) in self.numbered_steps() {
            let at = format_duration(step.at.since(Instant::ZERO));
            let label = step.label().map(|label| format!(", {label}")).unwrap_or_default();
            let head = match step.folded.len() {
                0 => format!("{number}. {at}{label}:"),
                count => format!("{number}-{}. from {at}:", number + count - 1),
            };

            let whole = format!("{head} {}.", step.sentence());
            if step.is_transaction && !step.effects().is_empty() {
                lines.push(format!("{head} {}:", step.action()));
                lines.extend(step.effects().iter().map(|statement| format!("     {statement}")));
            } else if whole.len() > LINE_WIDTH && !step.effects().is_empty() {
                lines.push(format!("{head} {}", step.action()));
                lines.push(format!("   => {}.", step.effects().join("; ")));
            } else {
                lines.push(whole);
            }
        }

        lines.extend(self.remarks().map(|remarks| remarks + "."));
        lines
    }

    /// Each step with its number, from 1. A *fold* stands for several routine steps: it has the
    /// number of the first, and uses up the numbers of the others.
    pub fn numbered_steps(&self) -> impl Iterator<Item = (usize, &ExplanationStep)> {
        self.steps.iter().scan(1, |next, step| {
            let number = *next;
            *next += step.folded.len().max(1);
            Some((number, step))
        })
    }

    /// The steps that contradict each other, and all that is left out, without a full stop.
    #[must_use]
    pub fn remarks(&self) -> Option<String> {
        let counts = [(self.other_faults, "other fault"), (self.other_inputs, "earlier input")];
        let counts = counts.into_iter().filter(|(count, _)| *count > 0);
        let left_out: Vec<String> =
            counts.map(|(count, noun)| count_of(count as u64, noun)).collect();
        let left_out =
            (!left_out.is_empty()).then(|| format!("Not shown: {}", join_list(left_out)));

        let remarks = self.contradiction().into_iter().chain(left_out);
        remarks.reduce(|one, other| format!("{one}. {other}"))
    }

    /// A sentence that names the steps which contradict each other, if the explanation has them.
    #[must_use]
    pub fn contradiction(&self) -> Option<String> {
        if self.dependencies.is_some() {
            return self.dependencies.clone();
        }

        let step_number = |event| {
            let mut steps = self.numbered_steps();
            steps.find_map(|(number, step)| step.events.contains(&event).then_some(number))
        };
        let (one, other) = self.contradicting?;
        let one = step_number(one)?;
        let other = step_number(other)?;
        if one == other {
            return None;
        }
        Some(format!("Steps {} and {} contradict each other", one.min(other), one.max(other)))
    }
}

/// The violation to explain: the worst one that clients have seen in their answers, or else
/// `found`.
fn worst_violation<'a>(run: &'a RunReport, found: &'a ViolationReport) -> &'a ViolationReport {
    // Keep the exit of a program, or its own report of a bug. A program that ends loses its memory,
    // so wrong answers after that say little.
    if let [Evidence { observation: Observation::Fact(fact), .. }] = &found.found.evidence[..]
        && matches!(fact, Fact::Stopped(Stop::Exit(_)) | Fact::Incident(_))
    {
        return found;
    }

    // If a stepped run fails before its recovery phase, violations in that phase are ignored.
    let recovery = run.overview.health.recovery_since().map_or(u64::MAX, Instant::as_nanos);
    let is_among_steps = run.overview.played.steps.is_some() && found.at_ns <= recovery;

    let seen = run.conclusive_violations().filter(|other| {
        other.severity() <= Severity::WrongAnswer && (!is_among_steps || other.at_ns <= recovery)
    });
    seen.min_by_key(|other| other.severity()).unwrap_or(found)
}

/// A sentence for each design pattern that was switched off in this run. It begins "Without NAME:",
/// and says what the system does instead.
fn describe_ablations(scenario: &Scenario, run: &RunReport) -> Vec<String> {
    let describe = |off: &String| {
        let mut ablations = scenario.system.description.ablations.iter();
        let about =
            ablations.find(|ablation| ablation.name == off).map_or("", |ablation| ablation.about);
        let first_sentence = about.split_once(". ").map_or(about, |(first, _)| first);
        format!("Without {off}: {}.", first_sentence.trim_end_matches('.'))
    };

    scenario.patterns_off_with(&run.without).iter().map(describe).collect()
}

#[cfg(test)]
mod tests;
