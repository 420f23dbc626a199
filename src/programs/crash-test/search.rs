//! Lets power fail at every operation of a command or a scenario, checks states that it can leave,
//! and groups the failures.
//!
//! ```text
//!   crash points, a few of each kind first --> pool of threads: states --> tally, in order
//!     --> diagnoses --> CrashReport
//! ```
//!
//! So the report does not depend on the number of threads, and a test that is stopped early has
//! seen every kind of operation.

mod commands;
mod groups;
mod points;
mod second_crash;

use std::ops::ControlFlow;

use elara_base::node::unsynced::FileSystem;
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::count_of;
use elara_run::pool::Pool;
use elara_run::shard::Shard;

use crate::report::{ChosenCrash, CrashCase, CrashReport, SeenState};
pub use crate::search::commands::{crash_test, list_operations, printed_path, replay_case};
pub use crate::search::groups::{DiagnosedFailure, KnownMistake};
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::states::SectorWrites;
use elara_diagnosis::subject::{Complaint, CrashPoint, StateResult, StateVerdict, Subject};

/// The default of [`CrashOptions::budget`].
const BUDGET: usize = 4096;

/// The options of a crash test.
#[derive(Clone, Copy)]
#[allow(clippy::struct_excessive_bools, reason = "each is an option of the command line")]
pub struct CrashOptions<'a> {
    /// The rules of the disk.
    pub file_system: FileSystem,
    /// Whether a sector may be written in part.
    pub tears_sectors: bool,
    /// Whether power fails again at every operation of the check. For commands only.
    pub crashes_recovery: bool,
    /// Whether each disk call is made to fail, in turn. For commands only.
    pub injects_errors: bool,
    /// Whether the program runs again after a crash, and crashes again. For commands only.
    pub has_second_life: bool,
    /// The number of states that all crash points share, beyond the first ones that each gets.
    pub budget: usize,
    /// Whether a test without a failure then goes on, until it is stopped or no state is left.
    pub runs_until_stopped: bool,
    /// The mistakes that do not fail the test.
    pub known: &'a [KnownMistake],
    /// The part of the crash points to visit; `None`: all.
    pub shard: Option<Shard>,
    /// The threads. The result does not depend on their number.
    pub pool: Pool,
    /// Called before each state; returns whether to stop with the result so far.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Called after each crash point, and each further state.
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
            has_second_life: false,
            budget: BUDGET,
            runs_until_stopped: false,
            known: &[],
            shard: None,
            pool: Pool::default(),
            stop: &|| false,
            watch: &|_| {},
        }
    }
}

impl CrashOptions<'_> {
    const fn sector_writes(&self) -> SectorWrites {
        if self.tears_sectors { SectorWrites::MayTear } else { SectorWrites::Atomic }
    }

    /// The report of a test that has found nothing yet.
    #[must_use]
    pub fn empty_report(&self, subject: String) -> CrashReport {
        let Self { file_system, shard, .. } = *self;
        CrashReport { subject, file_system, shard, ..CrashReport::default() }
    }

    /// The crash point after this number of operations.
    #[must_use]
    pub const fn point(&self, operations: usize) -> CrashPoint {
        CrashPoint { operations, file_system: self.file_system, added_sync: None }
    }

    /// The items of the shard.
    fn share<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let shard = self.shard.unwrap_or(Shard::WHOLE);
        let numbered = (0..).zip(items);
        numbered.filter(|(position, _)| shard.has(*position)).map(|(_, item)| item).collect()
    }
}

/// The progress of a crash test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CrashProgress {
    /// The number of crash points, further states, recoveries and errors that are done.
    pub done: u64,
    /// The number of those that are known so far.
    pub total: u64,
    /// The number of different states that were checked.
    pub states: u64,
    /// The number of those that failed.
    pub failed_states: u64,
}

/// Explains a failed state. `None` if it does not fail again.
pub type Explain<'a> = &'a (dyn Fn(&CrashCase) -> Option<DiagnosedFailure> + Sync);

/// Visits every crash point of a subject.
#[must_use]
pub fn visit(
    subject: &dyn Subject,
    options: &CrashOptions<'_>,
    explain: Explain<'_>,
) -> CrashReport {
    let mut tally = Tally::new(subject.name(), options);
    tally.visit_points(subject);
    tally.visit_further(subject);
    tally.explain(explain);
    tally.continue_until_stopped(subject, explain);
    tally.finish(&|_| {})
}

/// A tested state, and the case that produces it.
#[derive(Clone)]
struct Trial {
    case: CrashCase,
    /// The signature of the last operation.
    operation: String,
    tested: StateResult,
}

impl Trial {
    /// Tests a case whose last power failure is one of this subject.
    fn of(subject: &dyn Subject, case: CrashCase, options: &CrashOptions<'_>) -> Self {
        let ChosenCrash { at, loses } = case.last_crash();
        let operation =
            subject.operations()[..*at].last().map(DiskOperation::signature).unwrap_or_default();
        Self { tested: subject.test(&options.point(*at), loses), operation, case }
    }
}

/// A state that has failed.
struct FailedState {
    /// Its digest.
    state: u64,
    case: CrashCase,
    operation: String,
    complaint: Complaint,
}

/// The states without a verdict.
struct UnknownStates {
    count: u64,
    first_reason: String,
}

/// The results so far.
struct Tally<'a> {
    options: &'a CrashOptions<'a>,
    report: CrashReport,
    progress: CrashProgress,
    /// The states that were checked, each with the index of its group once it is explained.
    seen: SortedMap<u64, SeenState>,
    /// The crash points of the run that have untried states.
    open_points: Vec<points::OpenPoint>,
    /// One case for each of the first states that has passed. Second crashes start from these.
    passed: Vec<CrashCase>,
    unexplained: Vec<FailedState>,
    groups: Vec<DiagnosedFailure>,
    unknown: Option<UnknownStates>,
    was_stopped: bool,
}

impl<'a> Tally<'a> {
    fn new(subject: String, options: &'a CrashOptions<'a>) -> Self {
        Self {
            options,
            report: options.empty_report(subject),
            progress: CrashProgress::default(),
            seen: SortedMap::new(),
            open_points: Vec::new(),
            passed: Vec::new(),
            unexplained: Vec::new(),
            groups: Vec::new(),
            unknown: None,
            was_stopped: false,
        }
    }

    /// Tests the items in parallel. `test` returns how much an item covers, or `None` if it was
    /// stopped. Returns the sum.
    fn test_in_parallel<T: Sync>(
        &mut self,
        items: &[T],
        test: impl Fn(&T) -> Option<(u64, Vec<Trial>)> + Sync,
    ) -> u64 {
        self.progress.total += items.len() as u64;
        let test_item = |index| {
            test(&items[index as usize]).map_or(ControlFlow::Break(()), ControlFlow::Continue)
        };

        let mut covered = 0;
        let pool = self.options.pool;
        let end = pool.in_order(items.len() as u64, test_item, |_, (count, trials)| {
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

    fn add(&mut self, trial: Trial) {
        let Trial { case, operation, tested: StateResult { state, verdict } } = trial;
        let is_further = case.error.is_some() || case.second_crash.is_some();
        if let Some(seen) = self.seen.get_mut(&state) {
            seen.is_further &= is_further;
            return;
        }

        self.seen.insert(state, SeenState { group: None, is_further });
        self.progress.states += 1;

        // `points` is only set after the first states of all crash points.
        let is_first_state = self.report.points.of == 0;
        match verdict {
            StateVerdict::Passed if is_first_state => self.passed.push(case),
            StateVerdict::Passed => {}
            StateVerdict::Failed(complaint) => {
                self.progress.failed_states += 1;
                self.unexplained.push(FailedState { state, case, operation, complaint });
            }
            StateVerdict::Unknown(reason) => self.add_unknown(1, reason),
        }
    }

    fn add_unknown(&mut self, count: u64, reason: String) {
        self.unknown.get_or_insert(UnknownStates { count: 0, first_reason: reason }).count += count;
    }

    fn finish(mut self, add_places: &(dyn Fn(&mut DiagnosedFailure) + Sync)) -> CrashReport {
        assert!(self.unexplained.is_empty(), "each phase explains its failures");

        let groups = self.finish_groups(add_places);
        let mut report = self.report;
        report.set_results(groups, self.seen);
        // After a stop, some failed states have no group.
        report.failed_states = self.progress.failed_states;

        if let Some(UnknownStates { count, first_reason: reason }) = self.unknown {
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
