//! Repeats a run, and compares the repetition with the first run.
//!
//! A search keeps no trace, so a run is repeated for its explanation, its page and its shrinking.
//! Nodes that are not deterministic may behave differently then. So each such repetition goes
//! through [`Repeater::repeat`], which guarantees two things: the report has a violation if any of
//! the runs has found one, and it records any difference between the runs.

use std::fmt;
use std::ops::ControlFlow;

use elara_base::trace::{Event, Fact};
use elara_scenario::Scenario;
use elara_scenario::expectations::RecordedFailure;

use crate::inputs::changed_inputs;
use crate::options::RunOptions;
use crate::report::{RunReport, RunVerdict, ViolationReport};
use crate::setup::with_simulation;
use crate::systems::System;
use crate::{RunError, run_valid};

/// The number of runs to compare: some causes, such as races, show only in some runs.
const RUNS: usize = 4;

const EARLIER_SET: &str = "the order of a `HashSet` that was built before the run";

/// Repeats runs of one scenario.
#[derive(Clone, Copy)]
pub struct Repeater<'a> {
    /// The system of the first run.
    pub system: &'a dyn System,
    /// The scenario of the first run.
    pub scenario: &'a Scenario,
    /// Called during each run; returns whether to stop.
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

/// The result of repeating a run.
#[derive(Debug)]
pub enum Repetition {
    /// It is the same run again.
    Same(RunReport),
    /// It was interrupted or its trace was full, so the runs cannot be compared.
    CutShort(RunReport),
    /// The runs differ. [`RunReport::difference`] of the first one says how.
    Different,
}

/// Why a replay is not the run that its scenario records.
#[derive(Debug)]
pub enum ReplayMismatch {
    /// The code or the scenario has changed, as this clause says.
    Changed(String),
    /// Repetitions of the replay differ too.
    NotDeterministic,
    /// All known inputs are the recorded ones.
    Unexplained,
}

impl fmt::Display for ReplayMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Changed(change) => change,
            Self::NotDeterministic => "the nodes are not deterministic",
            Self::Unexplained => {
                "no recorded input has changed, so the cause may be another \
                processor or another build of elara"
            }
        })
    }
}

impl<'a> Repeater<'a> {
    /// A repeater that nothing interrupts.
    #[must_use]
    pub fn new(system: &'a dyn System, scenario: &'a Scenario) -> Self {
        Self { system, scenario, stop: &|| false }
    }

    /// Repeats `run` with its seed and its ablations. `options` choose what the repetition keeps.
    /// If the two differ, `run` gets its [`difference`](RunReport::difference); and if only a
    /// repetition has a violation, that repetition takes the place of `run`.
    ///
    /// # Errors
    /// If this machine can no longer run the nodes.
    pub fn repeat(self, run: &mut RunReport, options: &RunOptions) -> Result<Repetition, RunError> {
        let mut second = self.run_again(run, options)?;
        if second.is_partial() {
            return Ok(Repetition::CutShort(second));
        }
        if !is_same_run(run, &second) {
            keep_violation(run, second);
            self.record_difference(run)?;
            return Ok(Repetition::Different);
        }

        // The repetition was stopped by a limit of events, so it takes the first run's real reason.
        if run.is_partial() {
            second.stopped.clone_from(&run.stopped);
            second.unknown_because.clone_from(&run.unknown_because);
            second.idle_reasons.clone_from(&run.idle_reasons);
        }
        Ok(Repetition::Same(with_annotations_of(run, second)))
    }

    /// Records in `run` that a repetition has differed from it. It makes more runs to find the
    /// first event that differs, and lists the possible sources of nondeterminism.
    fn record_difference(self, run: &mut RunReport) -> Result<(), RunError> {
        if run.difference.is_some() {
            return Ok(());
        }

        let mut found = Ok(None);
        let mut search = || found = self.find_difference(run);
        let mut sources = Vec::new();
        match self.system.programs() {
            Some(programs) => sources = programs.watch_calls(&mut search),
            None => search(),
        }
        if !self.scenario.host().has_processes {
            sources.splice(..0, self.shared_statics(run).into_iter().chain(self.system.leaks()));
        }

        let rare = || format!("the difference is intermittent: {RUNS} more runs were identical");
        let mut difference = found?.unwrap_or_else(rare);
        if !sources.is_empty() {
            difference =
                format!("{difference}\nelara does not control:\n  {}", sources.join("\n  "));
        }
        run.difference = Some(difference);
        Ok(())
    }

    /// Explains why a replay is not the run that its scenario records; `None` if it is.
    ///
    /// # Errors
    /// As [`repeat`](Self::repeat).
    pub fn replay_mismatch(
        self,
        replay: &mut RunReport,
        recorded: &RecordedFailure,
    ) -> Result<Option<ReplayMismatch>, RunError> {
        if replay.digest == recorded.digest || replay.is_partial() {
            return Ok(None);
        }
        if recorded.digest.is_empty() {
            return Ok(Some(ReplayMismatch::Changed("that one has ended the process".into())));
        }

        // Rule out nondeterminism first. If a change is known, one repetition is enough for that.
        let change = self.change_since(replay, recorded);
        let repetitions = if change.is_some() { 1 } else { RUNS };
        for _ in 0..repetitions {
            self.repeat(replay, &RunOptions::default())?;
            if replay.difference.is_some() {
                return Ok(Some(ReplayMismatch::NotDeterministic));
            }
        }

        // A change of the code would be known if the programs were recorded, or are part of elara.
        let knows_code =
            self.scenario.inputs.is_some() || self.system.description().ships_with_elara;
        Ok(Some(match change {
            Some(change) => ReplayMismatch::Changed(change),
            None if knows_code => ReplayMismatch::Unexplained,
            None => ReplayMismatch::Changed(format!(
                "the run is the same each time, so the code has changed, or it uses a value that \
                 differs between processes, such as {}",
                self.shared_statics(replay).as_deref().unwrap_or(EARLIER_SET),
            )),
        }))
    }

    /// The statics that the nodes change in this run, with the remedy; `None` if there are none.
    fn shared_statics(self, run: &RunReport) -> Option<String> {
        if self.scenario.host().has_processes {
            return None;
        }
        let seeking = RunOptions { seeks_shared_statics: true, ..RunOptions::default() };
        let options = options_again(run, &seeking);
        let ((), host) = with_simulation(self.system, self.scenario, &options, |simulation, _| {
            _ = simulation.run_with_progress(&mut |_| {
                if (self.stop)() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
        })
        .ok()?;
        host.shared_statics
    }

    /// A clause about a known change since the recording: of the inputs, the scenario or elara.
    fn change_since(self, replay: &RunReport, recorded: &RecordedFailure) -> Option<String> {
        if let Some(changes) = changed_inputs(replay) {
            return Some(changes);
        }
        let file = replay.file_of(self.scenario.clone());
        if recorded.settings.as_ref().is_some_and(|digest| *digest != file.settings_digest()) {
            return Some("the file has been edited, or a default has changed".to_owned());
        }

        let old = &recorded.elara;
        let new = &replay.elara;
        (old != new).then(|| format!("it was recorded by elara {old}, and this is {new}"))
    }

    /// Runs the scenario with the seed and the ablations of `run`, and otherwise with `options`.
    fn run_again(self, run: &RunReport, options: &RunOptions) -> Result<RunReport, RunError> {
        run_valid(self.system, self.scenario, &options_again(run, options), self.stop)
    }

    /// Repeats the run several times with a trace, and describes the first difference between the
    /// repetitions; `None` if they are identical. If `run` has no violation, a repetition that has
    /// one replaces it.
    fn find_difference(self, run: &mut RunReport) -> Result<Option<String>, RunError> {
        let traced = RunOptions { keep_trace: true, ..RunOptions::default() };
        let first = self.run_again(run, &traced)?;

        let mut difference = None;
        for _ in 1..RUNS {
            let other = self.run_again(run, &traced)?;
            difference = describe_difference([&first, &other]);
            keep_violation(run, other);
            if difference.is_some() {
                break;
            }
        }

        keep_violation(run, first);
        Ok(difference)
    }
}

/// These `options`, with the seed and the ablations of `run`.
fn options_again(run: &RunReport, options: &RunOptions) -> RunOptions {
    RunOptions {
        seed: Some(run.seed),
        without: run.without.clone(),
        annotations: run.overview.annotations.clone(),
        stops_at_wrong_answer: run.overview.stops_at_wrong_answer,
        is_replay: false,
        // A run that was interrupted must end at the same event again.
        events_max: if run.is_partial() { Some(run.events) } else { options.events_max },
        ..options.clone()
    }
}

/// The sentence about a seed whose runs have this [difference](RunReport::difference).
#[must_use]
pub fn difference_notice(seed: u64, difference: &str) -> String {
    format!("2 runs differ with seed {seed}, so the nodes are not deterministic; {difference}")
}

/// Whether two runs have the same digest and the same violations. The digest alone would miss a
/// panic, or a difference in the memory of a node.
fn is_same_run(one: &RunReport, other: &RunReport) -> bool {
    // If only one run has stopped at the first violation of a checker, compare only that violation.
    let stop_checkers = (&one.overview.stop_at, &other.overview.stop_at);
    if let (Some(checker), None) | (None, Some(checker)) = stop_checkers {
        let violation_time = |run: &RunReport| {
            let found = run.conclusive_violations().find(|found| found.checker == *checker)?;
            Some(found.at_ns)
        };

        // A run that was stopped early may report the violation at another time.
        if one.stopped.is_some() || other.stopped.is_some() {
            return violation_time(one).is_some() == violation_time(other).is_some();
        }
        return violation_time(one) == violation_time(other);
    }

    let key = |found: &ViolationReport| (found.checker.clone(), found.at_ns);
    one.digest == other.digest
        && one.violations.iter().map(key).eq(other.violations.iter().map(key))
}

/// Replaces `run` by its repetition, if only that one has a violation.
fn keep_violation(run: &mut RunReport, repetition: RunReport) {
    if run.verdict != RunVerdict::Violation && repetition.verdict == RunVerdict::Violation {
        *run = with_annotations_of(run, repetition);
    }
}

/// Copies into a repetition the fields that were filled in after the first run had ended.
fn with_annotations_of(first: &RunReport, repetition: RunReport) -> RunReport {
    RunReport {
        difference: first.difference.clone(),
        wall_ns: first.wall_ns,
        usage: first.usage,
        replay: first.replay.clone(),
        ..repetition
    }
}

/// The first event in which two runs with traces differ; `None` if they are identical.
fn describe_difference(runs: [&RunReport; 2]) -> Option<String> {
    let traces = runs.map(|run| &run.recording.trace[..]);
    let difference = first_difference(traces);
    // If a trace was cut short, its end is not a real difference.
    let has_both_events = matches!(difference, Some((Some(_), Some(_))));
    if !has_both_events
        && let Some(partial) = runs.iter().find(|run| run.is_partial())
        && let Some(stop) = &partial.stopped
    {
        return Some(format!("the first event that differs was not found, because {stop}"));
    }
    let Some((one, other)) = difference else {
        let only_verdicts = "the runs have the same events, but not the same violations";
        return (!is_same_run(runs[0], runs[1])).then(|| only_verdicts.to_owned());
    };

    let describe = |event: Option<&Event>, run: &RunReport| {
        let Some(event) = event else { return "the end of the run".into() };
        let content = run.recording.texts.get(&event.number).map(|text| format!(": {text}"));
        run.overview.words().line(event) + &content.unwrap_or_default()
    };

    let both = one.zip(other).map(|(one, other)| [(traces[0], one), (traces[1], other)]);
    let calls = both.and_then(diverging_calls).map_or_else(String::new, |calls| {
        let [one, other] = calls.map(|call| runs[0].overview.words().line(call));
        format!("\nbecause of these system calls:\n  {one}\n  {other}")
    });

    let mut lines = [describe(one, runs[0]), describe(other, runs[1])];
    // Skip the first word: it is the event's number, which differs if the notes do.
    let reads_alike = lines[0].split(' ').skip(1).eq(lines[1].split(' ').skip(1));
    if reads_alike && let (Some(one), Some(other)) = (one, other) {
        for (line, detail) in lines.iter_mut().zip(differing_field([one, other])) {
            *line = format!("{line} ({detail})");
        }
    }

    let [one, other] = lines;
    Some(format!("the first event that differs is\n  {one}\n  {other}{calls}"))
}

/// The first field in which two events differ, as text for each. It is needed when their lines in a
/// report look the same, because those round the time and leave out digests.
fn differing_field(events: [&Event; 2]) -> [String; 2] {
    let [one, other] = events.map(|Event { at, node, group, fact, .. }| {
        format!("at {} ns\n{node:?}\n{group:?}\n{fact:#?}", at.as_nanos())
    });
    let fields = one.lines().zip(other.lines()).find(|(one, other)| one != other);
    let (one, other) = fields.unwrap_or(("with one content", "with another"));
    [one, other].map(|field| field.trim_matches([' ', ',']).to_owned())
}

/// The first fact that differs, from each run. Notes do not count: they are not part of the digest.
fn first_difference([one, other]: [&[Event]; 2]) -> Option<(Option<&Event>, Option<&Event>)> {
    let is_fact = |event: &&Event| !matches!(event.fact, Fact::Note(_));
    let key = |event: &Event| (event.at, event.node, event.group);

    let mut one = one.iter().filter(is_fact);
    let mut other = other.iter().filter(is_fact);
    loop {
        match (one.next(), other.next()) {
            (None, None) => return None,
            (Some(one), Some(other)) if key(one) == key(other) && one.fact == other.fact => {}
            different => return Some(different),
        }
    }
}

/// The system calls at which two runs of a program diverge. `runs` has the trace of each run, and
/// the first event that differs.
fn diverging_calls<'a>(runs: [(&'a [Event], &Event); 2]) -> Option<[&'a Event; 2]> {
    let [one, other] = runs.map(|(trace, event)| calls_before(trace, event));
    let (one, other) =
        one.iter().zip(&other).find(|(one, other)| note_text(one) != note_text(other))?;
    Some([one, other])
}

/// The system calls of the event's node since its previous input, from the notes in the trace.
fn calls_before<'a>(trace: &'a [Event], last: &Event) -> Vec<&'a Event> {
    let before = trace.iter().rev().skip_while(|event| event.number >= last.number);
    let before = before.filter(|event| event.node == last.node);
    let is_input = |event: &&Event| {
        matches!(
            event.fact,
            Fact::Started { .. }
                | Fact::Delivered { .. }
                | Fact::Requested(_)
                | Fact::TimerFired { .. }
        )
    };

    let notes = before.take_while(|event| !is_input(event));
    let mut calls: Vec<&Event> = notes.filter(|event| note_text(event).is_some()).collect();
    calls.reverse();
    calls
}

fn note_text(event: &Event) -> Option<&str> {
    match &event.fact {
        Fact::Note(note) => Some(&note.text),
        _ => None,
    }
}
