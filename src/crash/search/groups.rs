//! Groups the failed states by their mistakes.
//!
//! One mistake fails thousands of states, and a diagnosis takes dozens of tests. So failures that probably have the same cause
//! form a class, of which only the first, the middle and the last are diagnosed. Each of the others counts for the diagnosed one
//! before it. A failure is in the class of
//!
//! 1. one at the same crash point with the same complaint, which needs only some of its losses; or else
//! 2. one at the crash point before, with the same kinds of losses and the same complaint; or else
//! 3. all others with these kinds of losses and this complaint that begin after the same kind of step.

use std::ops::ControlFlow;

use elara_base::node::unsynced::{Loss, LostPart};
use elara_base::primitives::sorted::SortedMap;

use crate::diagnosis::{CrashDiagnosis, diagnose};
use crate::report::{ChosenCrash, CrashCase, FailureGroup};
use crate::search::{CrashOptions, FailedState, Tally};
use crate::step::masked;
use crate::subject::Subject;

/// The number of classes that are still diagnosed when the user wants to stop.
const CLASSES_AFTER_STOP: usize = 2;

/// The number of groups whose places in the source are looked up; each place takes a run.
const PLACED_GROUPS_MAX: usize = 10;

/// A diagnosed failure, and the number of states that count for it.
#[derive(Clone)]
pub struct Explained {
    pub diagnosis: CrashDiagnosis,
    pub case: CrashCase,
    pub states: u64,
}

/// Diagnoses a case whose last power failure, `crash`, is one of this subject.
pub(super) fn explain(
    subject: &dyn Subject,
    case: &CrashCase,
    crash: &ChosenCrash,
    options: &CrashOptions<'_>,
) -> Option<Explained> {
    let diagnosis = diagnose(subject, &options.point(crash.at), &crash.loses)?;
    let mut case = case.clone();
    let reduced = ChosenCrash { at: diagnosis.point.steps, loses: diagnosis.losses.clone() };
    *case.recovery_crash.as_mut().unwrap_or(&mut case.crash) = reduced;
    Some(Explained { diagnosis, case, states: 0 })
}

pub(super) fn add_places(subject: &dyn Subject, group: &mut Explained) {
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

/// The number of steps by which the last power failure of a case follows that of another; `None` if they differ before it.
fn distance(earlier: &CrashCase, later: &CrashCase) -> Option<usize> {
    let first = |case: &CrashCase| case.recovery_crash.as_ref().map(|_| case.crash.clone());
    let is_same_run = earlier.error == later.error && first(earlier) == first(later);
    later.last_crash().at.checked_sub(earlier.last_crash().at).filter(|_| is_same_run)
}

/// The classes of failures that are sorted by their positions, and there by the numbers of their losses.
fn classes(failed: &[FailedState]) -> Vec<Vec<&FailedState>> {
    let (mut classes, mut class_of): (Vec<Vec<&FailedState>>, Vec<usize>) = Default::default();
    let (mut by_start, mut latest) = (SortedMap::new(), SortedMap::<_, usize>::new());
    for (index, state) in failed.iter().enumerate() {
        let steps_since = |other: &usize| distance(&failed[*other].case, &state.case);
        let loses = |other: usize| &failed[other].case.last_crash().loses;
        let here = (0..index).rev().take_while(|other| steps_since(other) == Some(0));
        let is_simpler = |&other: &usize| {
            loses(other).iter().all(|it| loses(index).contains(it))
                && failed[other].complaint.kind() == state.complaint.kind()
        };
        let simpler = here.filter(is_simpler).last();
        let symptoms = symptoms(state);
        let continued = latest
            .insert(symptoms.clone(), index)
            .filter(|it| matches!(steps_since(it), Some(0 | 1)));
        let class = match simpler.or(continued) {
            Some(other) => class_of[other],
            None => *by_start.entry((symptoms, &state.step)).or_insert_with(|| classes.len()),
        };
        classes.resize_with(classes.len().max(class + 1), Vec::new);
        classes[class].push(state);
        class_of.push(class);
    }
    classes
}

impl Tally<'_> {
    /// Assigns the states that have failed since the last call to groups.
    pub fn explain(&mut self, explain: &(dyn Fn(&CrashCase) -> Option<Explained> + Sync)) {
        let mut failed = std::mem::take(&mut self.unexplained);
        failed.sort_by_key(|it| (it.case.position(), it.case.last_crash().loses.len()));
        let classes = classes(&failed);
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

    fn add_to_group(&mut self, explained: Option<Explained>, members: &[&FailedState]) {
        let Some(explained) = explained else {
            let reason = "it failed once, but not when it was repeated".to_owned();
            self.unknown.get_or_insert((0, reason)).0 += members.len() as u64;
            return;
        };
        let signature = &explained.diagnosis.finding.signature;
        let known = self.groups.iter().position(|it| it.diagnosis.finding.signature == *signature);
        let index = known.unwrap_or(self.groups.len());
        match self.groups.get_mut(index) {
            None => self.groups.push(explained),
            Some(group) if explained.case.position() < group.case.position() => {
                *group = Explained { states: group.states, ..explained };
            }
            Some(_) => {}
        }
        self.groups[index].states += members.len() as u64;
        for member in members {
            self.seen.insert(member.state, Some(index));
        }
    }

    /// The groups in the order of the run, with their places in the source.
    pub(super) fn finish_groups(
        &mut self,
        add_places: &(dyn Fn(&mut Explained) + Sync),
    ) -> Vec<FailureGroup> {
        let mut order: Vec<usize> = (0..self.groups.len()).collect();
        order.sort_by_key(|&index| self.groups[index].case.position());
        for group in self.seen.values_mut().flatten() {
            *group = order.iter().position(|index| index == group).expect("each is in the order");
        }
        let (groups, stop, mut finished) = (&self.groups, self.options.stop, Vec::new());
        let work = |rank: u64| {
            let mut group = groups[order[rank as usize]].clone();
            if (rank as usize) < PLACED_GROUPS_MAX && !stop() {
                add_places(&mut group);
            }
            ControlFlow::<(), _>::Continue(group)
        };
        _ = self.options.pool.in_order(
            order.len() as u64,
            work,
            |_, Explained { diagnosis, case, states }| {
                finished.push(FailureGroup {
                    finding: diagnosis.finding,
                    case,
                    states,
                    replay: String::new(),
                });
                ControlFlow::Continue(())
            },
        );
        finished
    }
}
