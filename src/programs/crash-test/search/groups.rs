//! Groups the failed states by their mistakes.
//!
//! One mistake fails thousands of states, and a diagnosis takes dozens of tests. So failures that
//! probably have the same cause form a class, of which only the first, the middle and the last are
//! diagnosed. Each of the others counts for the diagnosed one before it. A failure is in the class
//! of
//!
//! 1. one at the same crash point with the same complaint, which needs only some of its kinds of
//!    losses; or else
//! 2. one at the crash point before, with the same kinds of losses and the same complaint; or else
//! 3. all others with these kinds of losses and this complaint that begin after the same kind of
//!    operation.
//!
//! That guess must not decide the verdict. So if mistakes are known, each failure is diagnosed, and
//! accepted only by its own text.

use std::ops::ControlFlow;
use std::str::FromStr;

use elara_base::node::unsynced::{Loss, LostPart};
use elara_base::primitives::sorted::SortedMap;
use regex_lite::Regex;

use crate::report::{ChosenCrash, CrashCase, FailureGroup};
use crate::search::{CrashOptions, Explain, FailedState, Tally};
use elara_diagnosis::diagnosis::{CrashDiagnosis, diagnose_command};
use elara_diagnosis::finding::CrashFinding;
use elara_diagnosis::operation::masked;
use elara_diagnosis::subject::Subject;

/// The number of classes that are still diagnosed when the user wants to stop.
const CLASSES_AFTER_STOP: usize = 2;

/// The number of groups whose places in the source are looked up; each place takes a run.
const PLACED_GROUPS_MAX: usize = 10;

/// A diagnosed failure.
#[derive(Clone)]
pub struct DiagnosedFailure {
    /// Its cause.
    pub diagnosis: CrashDiagnosis,
    /// Its state.
    pub case: CrashCase,
    /// The name by which the subject lists it as known, or the pattern that accepts it.
    pub known: Option<String>,
}

/// A mistake that a test counts without failing: a regular expression that matches in its text.
#[derive(Clone, Debug)]
pub struct KnownMistake(Regex);

impl FromStr for KnownMistake {
    type Err = String;

    fn from_str(pattern: &str) -> Result<Self, String> {
        match Regex::new(pattern) {
            Ok(regex) if regex.is_match("") => Err("it would accept every mistake".to_owned()),
            Ok(regex) => Ok(Self(regex)),
            Err(error) => Err(format!("expected a regular expression: {error}")),
        }
    }
}

impl KnownMistake {
    /// The regular expression.
    #[must_use]
    pub fn pattern(&self) -> &str {
        self.0.as_str()
    }

    fn matches(&self, finding: &CrashFinding) -> bool {
        let mut lines = finding.lines();
        let after_complaint = finding.explanation.len() + 1;
        lines.splice(after_complaint..after_complaint, finding.complaint.output.clone());
        self.0.is_match(&format!("{} {}", finding.mistake.name(), lines.join(" ")))
    }
}

/// The first pattern that matches a finding.
fn matching_pattern(known: &[KnownMistake], finding: &CrashFinding) -> Option<String> {
    let mistake = known.iter().find(|mistake| mistake.matches(finding))?;
    Some(mistake.pattern().to_owned())
}

/// Diagnoses a case whose last power failure, `crash`, is one of this subject.
pub(super) fn explain(
    subject: &dyn Subject,
    case: &CrashCase,
    crash: &ChosenCrash,
    options: &CrashOptions<'_>,
) -> Option<DiagnosedFailure> {
    let keeps_apart = !options.known.is_empty();
    let diagnosis = diagnose_command(subject, &options.point(crash.at), &crash.loses, keeps_apart)?;

    let mut case = case.clone();
    let reduced = ChosenCrash { at: diagnosis.point.operations, loses: diagnosis.losses.clone() };
    match &mut case.second_crash {
        Some((_, second)) => *second = reduced,
        None => case.crash = reduced,
    }
    Some(DiagnosedFailure { diagnosis, case, known: None })
}

pub(super) fn add_places(subject: &dyn Subject, group: &mut DiagnosedFailure) {
    group.diagnosis = group.diagnosis.clone().with_places(subject);
}

/// The kinds of the losses of a state, and of its complaint.
fn symptoms(FailedState { case, complaint, .. }: &FailedState) -> (Vec<String>, String) {
    let kind = |loss: &Loss| match loss.part {
        LostPart::Change(kind) => format!("{kind:?} {}", masked(&loss.path)),
        LostPart::Tail(_) | LostPart::Bytes(_) => masked(&loss.path),
    };

    let mut kinds: Vec<String> = case.last_crash().loses.iter().map(kind).collect();
    kinds.sort_unstable();
    kinds.dedup();
    (kinds, complaint.kind())
}

/// The number of operations by which the last power failure of a case follows that of another;
/// `None` if they differ before it.
fn distance(earlier: &CrashCase, later: &CrashCase) -> Option<usize> {
    let first_crash = |case: &CrashCase| {
        case.second_crash.as_ref().map(|(start, _)| (*start, case.crash.clone()))
    };
    if earlier.error != later.error || first_crash(earlier) != first_crash(later) {
        return None;
    }
    later.last_crash().at.checked_sub(earlier.last_crash().at)
}

/// Puts failures into classes, by the three rules of this module. `failed` must be sorted by
/// position, and then by the number of losses.
fn classes(failed: &[FailedState]) -> Vec<Vec<&FailedState>> {
    let all_symptoms: Vec<_> = failed.iter().map(symptoms).collect();
    let mut classes: Vec<Vec<&FailedState>> = Vec::new();
    let mut class_of: Vec<usize> = Vec::new();
    let mut class_by_start = SortedMap::new();
    let mut latest_with_symptoms = SortedMap::<_, usize>::new();

    for (index, state) in failed.iter().enumerate() {
        let operations_since = |other: &usize| distance(&failed[*other].case, &state.case);
        let symptoms @ (kinds, complaint) = &all_symptoms[index];

        // Rule 1: a simpler failure at the same crash point.
        let at_same_point = (0..index).rev().take_while(|other| operations_since(other) == Some(0));
        let is_simpler = |&other: &usize| {
            let (other_kinds, other_complaint) = &all_symptoms[other];
            other_complaint == complaint && other_kinds.iter().all(|kind| kinds.contains(kind))
        };
        let simpler = at_same_point.filter(is_simpler).last();

        // Rule 2: the same symptoms, at most one operation earlier.
        let latest = latest_with_symptoms.insert(symptoms, index);
        let continued = latest.filter(|other| matches!(operations_since(other), Some(0 | 1)));

        // Rule 3: the same symptoms after the same kind of operation.
        let class = match simpler.or(continued) {
            Some(other) => class_of[other],
            None => {
                *class_by_start.entry((symptoms, &state.operation)).or_insert_with(|| classes.len())
            }
        };

        classes.resize_with(classes.len().max(class + 1), Vec::new);
        classes[class].push(state);
        class_of.push(class);
    }
    classes
}

impl Tally<'_> {
    /// Assigns the states that have failed since the last call to groups.
    pub(super) fn explain(&mut self, explain: Explain<'_>) {
        let mut failed = std::mem::take(&mut self.unexplained);
        failed.sort_by_key(|state| (state.case.position(), state.case.last_crash().loses.len()));

        let classes = match self.options.known {
            [] => classes(&failed),
            _ => failed.iter().map(|state| vec![state]).collect(),
        };

        // Split each class into up to three parts. The first state of a part is diagnosed for all.
        let mut parts: Vec<&[&FailedState]> = Vec::new();
        for members in &classes {
            let (rest, last) = members.split_at(members.len() - 1);
            let (first, middle) = rest.split_at(rest.len() / 2);
            parts.extend([first, middle, last].into_iter().filter(|part| !part.is_empty()));
        }
        parts.sort_by_key(|part| part[0].case.position());
        self.progress.total += parts.len() as u64;

        let CrashOptions { pool, stop, watch, .. } = *self.options;
        let work = |index: u64| {
            if index as usize >= CLASSES_AFTER_STOP && stop() {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(explain(&parts[index as usize][0].case))
        };

        let end = pool.in_order(parts.len() as u64, work, |index, explained| {
            self.add_to_group(explained, parts[index as usize]);
            self.progress.done += 1;
            watch(self.progress);
            ControlFlow::Continue(())
        });
        self.was_stopped |= end.is_break();
    }

    fn add_to_group(&mut self, explained: Option<DiagnosedFailure>, members: &[&FailedState]) {
        let Some(mut explained) = explained else {
            let reason = "it failed once, but not when it was repeated".to_owned();
            self.add_unknown(members.len() as u64, reason);
            return;
        };

        let finding = &explained.diagnosis.finding;
        let known = self.options.known;
        explained.known = explained.known.or_else(|| matching_pattern(known, finding));

        // A pattern may still match the places in the source, which are looked up once per group.
        // So an unsettled failure only joins a group that names the very same operations.
        let is_settled = known.is_empty() || explained.known.is_some();
        let same = self.groups.iter().position(|group| {
            let is_same_mistake = group.diagnosis.finding.signature == finding.signature
                && group.known == explained.known;
            let has_same_operations = group.case.position() == explained.case.position()
                && group.diagnosis.operations == explained.diagnosis.operations;
            is_same_mistake && (is_settled || has_same_operations)
        });

        // The earliest failure represents its group.
        let index = same.unwrap_or(self.groups.len());
        match self.groups.get_mut(index) {
            None => self.groups.push(explained),
            Some(group) if explained.case.position() < group.case.position() => {
                *group = explained;
            }
            Some(_) => {}
        }

        for member in members {
            self.seen.get_mut(&member.state).expect("it was checked").group = Some(index);
        }
    }

    /// The groups with their places in the source, and with the patterns that accept them.
    pub(super) fn finish_groups(
        &mut self,
        add_places: &(dyn Fn(&mut DiagnosedFailure) + Sync),
    ) -> Vec<FailureGroup> {
        let groups = &self.groups;
        let CrashOptions { pool, stop, known, runs_until_stopped, .. } = *self.options;
        let has_time = (runs_until_stopped && !self.was_stopped) || !stop();
        let work = |index: u64| {
            let mut group = groups[index as usize].clone();
            // A pattern may name a place.
            if has_time && ((index as usize) < PLACED_GROUPS_MAX || !known.is_empty()) {
                add_places(&mut group);
            }
            ControlFlow::<(), _>::Continue(group)
        };

        let mut finished = Vec::new();
        _ = pool.in_order(groups.len() as u64, work, |_, group| {
            let finding = group.diagnosis.finding;
            finished.push(FailureGroup {
                known: group.known.or_else(|| matching_pattern(known, &finding)),
                files: Vec::from_iter(finding.likeness.file.clone()),
                finding,
                case: group.case,
                states: 0,
                replay: String::new(),
            });
            ControlFlow::Continue(())
        });

        // Only a complete test shows that a pattern is unused.
        let is_complete = self.report.points.tested == self.report.points.of && !self.was_stopped;
        if is_complete {
            for known in known {
                if !finished.iter().any(|group| known.matches(&group.finding)) {
                    let remark = format!("No mistake matches the known `{}`.", known.pattern());
                    self.report.remarks.push(remark);
                }
            }
        }
        finished
    }
}
