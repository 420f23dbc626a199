//! Lets power fail at every step of a command or a scenario, checks each state that it can leave, and groups the failures.
//!
//! ```text
//!   crash points, a few of each kind first --> pool of threads: states --> tally, in order --> diagnoses --> CrashReport
//! ```
//!
//! So the report does not depend on the number of threads, and a test that is stopped early has seen every kind of step.

mod commands;
pub mod groups;

use std::ops::ControlFlow;

use elara_base::node::unsynced::FileSystem;
use elara_base::node::unsynced::Loss;
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::count_of;
use elara_run::pool::Pool;
use elara_run::shard::Shard;

use crate::report::{ChosenCrash, Covered, CrashCase, CrashReport};
pub use crate::search::commands::{crash_test, list_steps, printed_path, replay_case};
use crate::states::states;
use crate::step::DiskStep;
use crate::subject::{Complaint, CrashPoint, StateVerdict, Subject, Tested};

/// The number of crash points of each kind that are visited before all others.
const FIRST_OF_KIND: usize = 3;

/// The options of a crash test.
#[derive(Clone, Copy)]
pub struct CrashOptions<'a> {
    /// The rules of the disk.
    pub file_system: FileSystem,
    /// Whether a sector may be written in part.
    pub tears_sectors: bool,
    /// Whether power fails again at every step of the check. For commands only.
    pub crashes_recovery: bool,
    /// Whether each write and each sync is made to fail, in turn. For commands only.
    pub injects_errors: bool,
    /// The part of the crash points to visit; `None`: all.
    pub shard: Option<Shard>,
    /// The threads. The result does not depend on their number.
    pub pool: Pool,
    /// Called before each state; returns whether to stop with the result so far.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Called after each crash point.
    pub watch: &'a (dyn Fn(CrashProgress) + Sync),
}

impl Default for CrashOptions<'_> {
    /// All crash points of the run, on ext4, with all cores.
    fn default() -> Self {
        Self {
            file_system: FileSystem::Ext4,
            tears_sectors: false,
            crashes_recovery: false,
            injects_errors: false,
            shard: None,
            pool: Pool::default(),
            stop: &|| false,
            watch: &|_| {},
        }
    }
}

impl CrashOptions<'_> {
    pub const fn point(&self, steps: usize) -> CrashPoint {
        CrashPoint { steps, file_system: self.file_system, added_sync: None }
    }

    /// The items of the shard.
    fn share<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let shard = self.shard.unwrap_or(Shard::WHOLE);
        (0..)
            .zip(items)
            .filter(|(position, _)| shard.has(*position))
            .map(|(_, item)| item)
            .collect()
    }
}

/// The progress of a crash test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CrashProgress {
    /// The number of crash points, recoveries and errors that are done.
    pub done: u64,
    /// The number of those that are known so far.
    pub total: u64,
    /// The number of different states that were checked.
    pub states: u64,
    /// The number of those that failed.
    pub failed_states: u64,
}

/// Visits every crash point of a subject.
#[must_use]
pub fn visit(subject: &dyn Subject, options: &CrashOptions<'_>) -> CrashReport {
    let mut tally = Tally::new(subject.name(), options);
    tally.visit_points(subject);
    tally.explain(&|case| groups::explain(subject, case, &case.crash, options));
    tally.finish(&|group| groups::add_places(subject, group))
}

/// A tested state, and the way to it.
#[derive(Clone)]
struct Trial {
    case: CrashCase,
    /// The signature of the last step.
    step: String,
    tested: Tested,
}

impl Trial {
    /// Tests a case whose last power failure is one of this subject.
    fn of(subject: &dyn Subject, case: CrashCase, options: &CrashOptions<'_>) -> Self {
        let ChosenCrash { at, loses } = case.last_crash();
        let step = subject.steps()[..*at].last().map(DiskStep::signature).unwrap_or_default();
        Self { tested: subject.test(&options.point(*at), loses), step, case }
    }
}

/// A state that has failed.
struct FailedState {
    state: u64,
    case: CrashCase,
    step: String,
    complaint: Complaint,
}

/// The results so far.
pub struct Tally<'a> {
    options: &'a CrashOptions<'a>,
    pub report: CrashReport,
    progress: CrashProgress,
    /// The states that were checked, each with the index of its group once it is explained.
    seen: SortedMap<u64, Option<usize>>,
    /// The first way to each state that has passed, if its recovery is to be crashed.
    passed: Vec<CrashCase>,
    unexplained: Vec<FailedState>,
    groups: Vec<groups::Explained>,
    /// The number of states without a verdict, and the reason for the first one.
    unknown: Option<(u64, String)>,
    was_stopped: bool,
}

impl<'a> Tally<'a> {
    pub fn new(subject: String, options: &'a CrashOptions<'a>) -> Self {
        let CrashOptions { file_system, shard, .. } = *options;
        Self {
            options,
            report: CrashReport { subject, file_system, shard, ..CrashReport::default() },
            progress: CrashProgress::default(),
            seen: SortedMap::new(),
            passed: Vec::new(),
            unexplained: Vec::new(),
            groups: Vec::new(),
            unknown: None,
            was_stopped: false,
        }
    }

    pub fn visit_points(&mut self, subject: &dyn Subject) {
        let (options, all) = (self.options, order_of_points(subject.steps()));
        let of = all.len() as u64;
        let tested = self.work(&options.share(all), |&steps| {
            let case = |crash| CrashCase { crash, ..CrashCase::default() };
            Some((1, test_point(subject, steps, options, &case)?))
        });
        self.report.points = Covered { tested, of };
    }

    /// Tests the items in parallel. `test` returns how much an item covers, or `None` if it was stopped. Returns the sum.
    fn work<T: Sync>(
        &mut self,
        items: &[T],
        test: impl Fn(&T) -> Option<(u64, Vec<Trial>)> + Sync,
    ) -> u64 {
        self.progress.total += items.len() as u64;
        let (mut covered, pool) = (0, self.options.pool);
        let work = |index| {
            test(&items[index as usize]).map_or(ControlFlow::Break(()), ControlFlow::Continue)
        };
        let end = pool.in_order(items.len() as u64, work, |_, (count, trials)| {
            covered += count;
            for trial in trials {
                self.add(trial);
            }
            self.progress.done += 1;
            (self.options.watch)(self.progress);
            ControlFlow::Continue(())
        });
        self.was_stopped |= end.is_break();
        covered
    }

    fn add(&mut self, Trial { case, step, tested: Tested { state, verdict } }: Trial) {
        if self.seen.contains_key(&state) {
            return;
        }
        self.seen.insert(state, None);
        self.progress.states += 1;
        match verdict {
            StateVerdict::Passed if self.options.crashes_recovery => self.passed.push(case),
            StateVerdict::Passed => {}
            StateVerdict::Failed(complaint) => {
                self.progress.failed_states += 1;
                self.unexplained.push(FailedState { state, case, step, complaint });
            }
            StateVerdict::Unknown(reason) => self.unknown.get_or_insert((0, reason)).0 += 1,
        }
    }

    pub fn finish(mut self, add_places: &(dyn Fn(&mut groups::Explained) + Sync)) -> CrashReport {
        assert!(self.unexplained.is_empty(), "each phase explains its failures");
        let groups = self.finish_groups(add_places);
        let mut report = self.report;
        (report.states, report.failed_states) = (self.progress.states, self.progress.failed_states);
        report.groups = groups;
        if report.shard.is_some() {
            report.shard_states = self.seen.into_iter().collect();
        }
        if let Some((count, reason)) = self.unknown {
            report.doubts.push(format!(
                "{} could not be checked; for the first one, {reason}.",
                count_of(count, "state")
            ));
        }
        if self.was_stopped {
            report.doubts.push("The test was stopped before its end.".to_owned());
        }
        report
    }
}

/// Tests the states after this number of steps. `None` if it is stopped.
fn test_point(
    subject: &dyn Subject,
    steps: usize,
    options: &CrashOptions<'_>,
    case: &dyn Fn(ChosenCrash) -> CrashCase,
) -> Option<Vec<Trial>> {
    let point = options.point(steps);
    let last = subject.steps()[..steps].last();
    let test = |loses: Vec<Loss>| {
        (!(options.stop)())
            .then(|| Trial::of(subject, case(ChosenCrash { at: steps, loses }), options))
    };
    states(&subject.unsynced(&point), last, options.tears_sectors).into_iter().map(test).collect()
}

/// The crash points after each step: first a few of each kind, then the others. The last two steps decide the kind.
fn order_of_points(steps: &[DiskStep]) -> Vec<usize> {
    let mut counts: SortedMap<(&str, &str), usize> = SortedMap::new();
    let signatures: Vec<String> = steps.iter().map(DiskStep::signature).collect();
    let mut ranked = Vec::new();
    for (index, signature) in signatures.iter().enumerate() {
        let previous = signatures[..index].last().map_or("", String::as_str);
        let count = counts.entry((previous, signature)).or_default();
        ranked.push(((*count).min(FIRST_OF_KIND), index + 1));
        *count += 1;
    }
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, point)| point).collect()
}
