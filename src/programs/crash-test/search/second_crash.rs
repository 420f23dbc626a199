//! A second crash: in the recovery, or in a second life of the program.
//!
//! A state that passes the check may still cause a later failure. A recovery may destroy what it
//! repairs. A program may append after a torn record, or skip a sync because it finds its data in
//! the page cache.

use std::sync::Mutex;

use elara_base::words::losses::loss_clauses;

use crate::CrashFaults;
use crate::recording::RecordedCommand;
use crate::report::{ChosenCrash, Covered, CrashCase, SecondStart};
use crate::search::points::{FIRST_OF_KIND, ranked_points, test_point};
use crate::search::{CrashOptions, Tally, Trial};
use elara_diagnosis::finding::CrashFinding;
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::sentences::LOSSES_MAX;
use elara_diagnosis::subject::{StateVerdict, Subject};

const CANNOT_RUN_TWICE: &str = "The check also fails in a second life if the first one has ended \
    normally. The program must go on from what it finds, and the check reads the lines of both \
    lives.";

/// Visits the crash points of the check, on each of the first states that has passed.
pub(super) fn crash_recoveries(run: &RecordedCommand<'_>, tally: &mut Tally<'_>) {
    let options = tally.options;
    let passed = tally.passed.clone();

    let tested = tally.test_in_parallel(&passed, |first| {
        if (options.stop)() {
            return None;
        }
        let recovery = run.after(&first.crash, SecondStart::Check);
        // The last operation is the end, which adds nothing to the one before it.
        let points = 1..recovery.operations().len();
        test_points(&recovery, &first.crash, SecondStart::Check, points, options)
    });
    tally.report.recovery_points = Some(Covered { tested, of: tested });
}

/// The outcome of one second life that ran to its end.
struct SecondLife {
    first_crash_at: usize,
    operations: u64,
    failure: Option<String>,
}

/// Runs the program again after a crash, and crashes it again. The cost is the product of both
/// lives, so the first life has only a few crash points of each kind, and the second only one.
pub(super) fn crash_second_lives(
    run: &RecordedCommand<'_>,
    faults: CrashFaults,
    tally: &mut Tally<'_>,
) {
    let options = tally.options;
    let mut points = options.share(ranked_points(run.operations()));
    points.retain(|point| point.rank < FIRST_OF_KIND);

    let mut starts = Vec::new();
    if faults != CrashFaults::PowerFailure {
        for point in &points {
            if !(options.stop)() && !fails_without_loss(run, point.at) {
                let crash = ChosenCrash { at: point.at, loses: Vec::new() };
                starts.push((crash, SecondStart::RunAfterKill));
            }
        }
    }
    if faults != CrashFaults::Kill {
        for case in &tally.passed {
            if points.iter().any(|point| point.at == case.crash.at) {
                starts.push((case.crash.clone(), SecondStart::Run));
            }
        }
    }

    let lives = Mutex::new(Vec::new());
    let tested = tally.test_in_parallel(&starts, |(first, start)| {
        if (options.stop)() {
            return None;
        }
        let life = run.after(first, *start);
        lives.lock().expect("no holder panics").push(SecondLife {
            first_crash_at: first.at,
            operations: life.operations().len() as u64,
            failure: life.failure().map(str::to_owned),
        });
        test_points(&life, first, *start, one_of_each_kind(&life), options)
    });
    let lives = lives.into_inner().expect("no holder panics");

    let report = &mut tally.report;
    report.second_points =
        Some(Covered { tested, of: lives.iter().map(|life| life.operations).sum() });
    let failures =
        lives.iter().filter_map(|life| Some((life.first_crash_at, life.failure.as_ref()?)));
    if let Some((at, reason)) = failures.clone().min() {
        let count = failures.count();
        let all = lives.len();
        report.doubts.push(format!(
            "The program failed in {count} of {all} second lives; after a crash at operation {at}, \
             {reason}. If that is right, let the command exit with 0 then."
        ));
    }

    // If only second lives fail, perhaps the program cannot run twice at all.
    tally.was_stopped |= (options.stop)();
    if !tally.unexplained.is_empty() && tally.groups.is_empty() && !tally.was_stopped {
        let end = ChosenCrash { at: run.operations().len(), loses: Vec::new() };
        let life = run.after(&end, SecondStart::Run);
        if one_of_each_kind(&life).any(|at| fails_without_loss(&life, at)) {
            report.remarks.push(CANNOT_RUN_TWICE.to_owned());
        }
    }
}

pub(super) fn fails_without_loss(run: &RecordedCommand<'_>, at: usize) -> bool {
    matches!(run.test(&run.point(at), &[]).verdict, StateVerdict::Failed(_))
}

/// The first crash point of each kind, and the end.
fn one_of_each_kind(life: &RecordedCommand<'_>) -> impl Iterator<Item = usize> {
    let end = life.operations().len();
    let points = ranked_points(life.operations()).into_iter();
    points.filter(move |point| point.rank == 0 || point.at == end).map(|point| point.at)
}

/// Tests crash points of the command that starts after the `first` crash. Returns the number of
/// points and their trials, or `None` if it is stopped.
fn test_points(
    second: &RecordedCommand<'_>,
    first: &ChosenCrash,
    start: SecondStart,
    points: impl Iterator<Item = usize>,
    options: &CrashOptions<'_>,
) -> Option<(u64, Vec<Trial>)> {
    let case =
        |crash| CrashCase { error: None, crash: first.clone(), second_crash: Some((start, crash)) };
    let trials: Vec<_> =
        points.map(|at| test_point(second, at, options, &case)).collect::<Option<_>>()?;
    Some((trials.len() as u64, trials.concat()))
}

/// Begins the explanation of a second crash with the first one.
pub(super) fn add_first_crash(
    run: &RecordedCommand<'_>,
    ChosenCrash { at, loses }: &ChosenCrash,
    start: SecondStart,
    finding: &mut CrashFinding,
) {
    let after =
        run.operations()[..*at].last().map_or_else(|| "started".to_owned(), DiskOperation::clause);
    let crash = if start == SecondStart::RunAfterKill || run.is_only_killed() {
        "It was killed, and all its writes survived".to_owned()
    } else {
        let clauses = loss_clauses(&run.unsynced(&run.point(*at)), loses);
        let lost = match clauses.len() {
            0 => "nothing was lost".to_owned(),
            1..=LOSSES_MAX => format!("{}. All else survived", clauses.join("; ")),
            _ => format!("{}; more is lost", clauses[..LOSSES_MAX].join("; ")),
        };
        format!("Power failed for the first time, and {lost}")
    };

    let again = if start == SecondStart::Check { "" } else { " Then it ran again." };
    finding.explanation.insert(0, format!("The program {after}. {crash}.{again}"));

    // A second life that repeats a mistake of the first belongs to its group.
    if start == SecondStart::Check {
        finding.signature.insert_str(0, "recovery: ");
        finding.likeness.shape.insert_str(0, "recovery: ");
    }
}
