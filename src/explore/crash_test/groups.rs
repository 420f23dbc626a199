//! Groups the failed states by their mistakes.
//!
//! One mistake fails thousands of states, and a diagnosis takes dozens of tests. So failures with the same kinds of losses and the
//! same complaint form a class, of which only the first, the middle and the last are diagnosed. Each of the others counts for the
//! diagnosed one before it.

use std::ops::ControlFlow;

use elara_base::node::unsynced::{Loss, LostPart};
use elara_base::primitives::sorted::SortedMap;
use elara_crash::diagnosis::{Diagnosis, diagnose};
use elara_crash::step::masked;
use elara_crash::subject::Subject;

use crate::crash_test::report::{ChosenCrash, CrashCase, FailureGroup};
use crate::crash_test::{CrashOptions, FailedState, Tally};

/// The number of classes that are still diagnosed when the user wants to stop.
const CLASSES_AFTER_STOP: usize = 2;

/// The number of groups whose places in the source are looked up; each place takes a run.
const PLACED_GROUPS_MAX: usize = 10;

/// A diagnosed failure, and the number of states that count for it.
#[derive(Clone)]
pub(super) struct Explained {
    pub diagnosis: Diagnosis,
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

fn class(FailedState { case, complaint, .. }: &FailedState) -> (Vec<String>, String) {
    let kind = |loss: &Loss| match loss.part {
        LostPart::Change(kind) => format!("{kind:?} {}", masked(&loss.path)),
        LostPart::Tail(_) | LostPart::Bytes(_) => masked(&loss.path),
    };
    let crash = case.recovery_crash.as_ref().unwrap_or(&case.crash);
    let mut kinds: Vec<String> = crash.loses.iter().map(kind).collect();
    kinds.sort_unstable();
    kinds.dedup();
    (kinds, masked(&complaint.message))
}

impl Tally<'_> {
    /// Assigns the states that have failed since the last call to groups.
    pub(super) fn explain(&mut self, explain: &(dyn Fn(&CrashCase) -> Option<Explained> + Sync)) {
        let mut failed = std::mem::take(&mut self.unexplained);
        failed.sort_by_key(|failed| (failed.case.position(), failed.case.crash.loses.len()));
        let mut classes: SortedMap<_, Vec<&FailedState>> = SortedMap::new();
        for state in &failed {
            classes.entry(class(state)).or_default().push(state);
        }
        let mut parts: Vec<&[&FailedState]> = Vec::new();
        for members in classes.values() {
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
