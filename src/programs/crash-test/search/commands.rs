//! The crash test of a command. It tries, in this order: the first states of each crash point,
//! injected errors, further states, and second crashes. So even a short test tries the likeliest
//! mistakes of each kind.

use std::path::{Path, PathBuf};

use elara_base::node::unsynced::{Loss, LostPart, PendingChange, Unsynced};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::losses::{loss_clause, loss_clauses};
use elara_base::words::{count_of, join_list};

use crate::Commands;
use crate::recording::RecordedCommand;
use crate::report::{ChosenCrash, Covered, CrashCase, CrashReport, SecondStart};
use crate::search::groups::{self, DiagnosedFailure};
use crate::search::second_crash::{
    add_first_crash, crash_recoveries, crash_second_lives, fails_without_loss,
};
use crate::search::{CrashOptions, Explain, Tally, Trial, visit};
use elara_diagnosis::finding::{CrashFinding, Mistake};
use elara_diagnosis::operation::{DiskOperation, InjectedError};
use elara_diagnosis::subject::{StateVerdict, Subject};

/// The number of acknowledgements after an injected error at which power fails, besides the end.
const ACKNOWLEDGEMENTS_AFTER_ERROR: usize = 2;

/// The number of possible losses that an error message lists.
const LISTED_LOSSES_MAX: usize = 10;

/// Tests a command at every crash point. Without a check, it lists what a power failure at the end
/// could lose.
///
/// # Errors
/// If this machine cannot run programs, the set-up or the run fails, or the check refuses the first
/// state.
pub fn crash_test(commands: &Commands, options: &CrashOptions<'_>) -> Result<CrashReport, String> {
    let run = match RecordedCommand::of_run(commands, options.file_system, options.stop) {
        Err(_) if (options.stop)() => {
            let mut report = options.empty_report(commands.run.clone());
            report.doubts.push("The test was stopped before the program had ended.".to_owned());
            return Ok(report);
        }
        recorded => recorded?,
    };

    let stop = &|| (options.stop)() || run.check_host().is_err();
    let options = &CrashOptions { stop, ..*options };
    let mut tally = Tally::new(commands.run.clone(), options);
    add_warnings(&run, &mut tally.report);

    if commands.check.is_none() {
        let unsynced_at_end = run.unsynced(&run.point(run.operations().len()));
        tally.report.at_risk = Some(at_risk(&unsynced_at_end));
        return run.conclude(Ok(tally.report), options);
    }
    check_first_state(&run)?;

    let explain = |case: &CrashCase| explain(&run, case, options);
    tally.visit_points(&run);
    if !tally.was_stopped && fails_without_loss(&run, run.operations().len()) {
        let remark = "The check also fails if the program ends and nothing is lost, so the check \
            itself may be wrong.";
        tally.report.remarks.push(remark.to_owned());
    }

    if options.injects_errors {
        tally.explain(&explain);
        let findings = findings_without_errors(&run, &tally, &explain);
        inject_errors(&run, &findings, &mut tally);
        tally.explain(&explain);
    }

    tally.visit_further(&run);
    tally.explain(&explain);
    if options.has_second_life {
        crash_second_lives(&run, commands.faults, &mut tally);
    }
    if options.crashes_recovery {
        crash_recoveries(&run, &mut tally);
    }
    tally.explain(&explain);

    tally.continue_until_stopped(&run, &explain);
    let report = tally.finish(&|group| add_places(&run, group));
    run.conclude(Ok(report), options)
}

/// The findings that need no injected error. A shard also looks for those of the other shards,
/// which must not be blamed on errors either.
fn findings_without_errors(
    run: &RecordedCommand<'_>,
    tally: &Tally<'_>,
    explain: Explain<'_>,
) -> Vec<CrashFinding> {
    if tally.options.shard.is_none() {
        return tally.groups.iter().map(|group| group.diagnosis.finding.clone()).collect();
    }

    let all_shards = CrashOptions {
        shard: None,
        watch: &|_| {},
        budget: 0,
        runs_until_stopped: false,
        known: &[],
        ..*tally.options
    };
    visit(run, &all_shards, explain).groups.into_iter().map(|group| group.finding).collect()
}

/// Tests one state. With `export`, also writes its folder there, and the input of the check to
/// [`printed_path`].
///
/// # Errors
/// As [`crash_test`]; if the run has no such state; if the export fails.
pub fn replay_case(
    commands: &Commands,
    options: &CrashOptions<'_>,
    case: &CrashCase,
    export: Option<&Path>,
) -> Result<CrashReport, String> {
    let run = RecordedCommand::of_run(commands, options.file_system, options.stop)?;
    run.conclude(replay(&run, commands, options, case, export), options)
}

fn replay(
    run: &RecordedCommand<'_>,
    commands: &Commands,
    options: &CrashOptions<'_>,
    case: &CrashCase,
    export: Option<&Path>,
) -> Result<CrashReport, String> {
    if commands.check.is_none() && matches!(case.second_crash, Some((SecondStart::Check, _))) {
        return Err("the recovery is the check command, and there is none".to_owned());
    }

    let mut tally = Tally::new(commands.run.clone(), options);
    with_subject(run, case, |subject, crash| {
        let point = subject.point(crash.at);
        if commands.check.is_some() {
            tally.add(Trial::of(subject, case.clone(), options));
        } else {
            let clauses = loss_clauses(&subject.unsynced(&point), &crash.loses);
            tally.report.at_risk = Some(clauses.into_iter().map(|clause| clause + ".").collect());
        }
    })?;

    tally.report.points = Covered { tested: 1, of: run.operations().len() as u64 };
    tally.explain(&|case| explain(run, case, options));
    let mut report = tally.finish(&|group| add_places(run, group));

    // Last of all, because the commands would see the exported files.
    if let Some(folder) = export {
        let notices =
            with_subject(run, case, |subject, crash| export_state(subject, crash, folder))?;
        report.remarks.extend(notices?);
    }
    Ok(report)
}

/// Exports the state of a crash. Returns the ways in which the folder differs from that state.
fn export_state(
    subject: &RecordedCommand<'_>,
    crash: &ChosenCrash,
    folder: &Path,
) -> Result<Vec<String>, String> {
    let point = subject.point(crash.at);
    let failed = |path: &Path, error| format!("cannot write {}: {error}", path.display());
    let exported =
        subject.export(&point, &crash.loses, folder).map_err(|error| failed(folder, error))?;

    let path = printed_path(folder);
    std::fs::write(&path, subject.printed(&point)).map_err(|error| failed(&path, error))?;
    Ok(exported.notices())
}

/// The file beside an exported folder that has the input of the check.
#[must_use]
pub fn printed_path(folder: &Path) -> PathBuf {
    let mut path = folder.as_os_str().to_owned();
    path.push(".stdout");
    path.into()
}

/// The operations of the run, with this error if there is one, each as a clause.
///
/// # Errors
/// If this machine cannot run programs, the set-up or the run fails, or it cannot have that error.
pub fn list_operations(
    commands: &Commands,
    options: &CrashOptions<'_>,
    error: Option<InjectedError>,
) -> Result<Vec<String>, String> {
    let mut run = RecordedCommand::of_run(commands, options.file_system, options.stop)?;
    if let Some(error) = error {
        run = run.with_error(error)?;
    }
    run.check_host()?;
    Ok(run.operations().iter().map(DiskOperation::clause).collect())
}

/// Adds doubts and remarks about a run that tests less than its author probably expects.
fn add_warnings(run: &RecordedCommand<'_>, report: &mut CrashReport) {
    let operations = run.operations();
    let in_memory = run.file_in_memory().map(|path| {
        format!(
            "The program changed {path}, which is in memory here: every power failure loses \
            it. Use the working directory."
        )
    });

    let Some(last_operation) =
        operations.iter().rposition(|operation| !operation.is_acknowledgement())
    else {
        report.doubts.push("The program changed nothing on the disk.".to_owned());
        report.doubts.extend(in_memory);
        return;
    };

    report.remarks.extend(in_memory);
    if run.is_only_killed() {
        report.remarks.push("The program was only killed, so no fsync was tested.".to_owned());
    }

    let lines_after =
        |operations| run.printed(&run.point(operations)).split(|&byte| byte == b'\n').count() - 1;
    if lines_after(last_operation + 1) == 0 && lines_after(operations.len()) > 1 {
        report.remarks.push(
            "The program printed all its lines after its last disk operation, so before that the \
             check could demand none of them. If they are acknowledgements, flush standard output \
             after each one."
                .to_owned(),
        );
    }
}

/// One sentence for each different possible loss, except of data in removed or replaced files.
fn at_risk(unsynced: &Unsynced) -> Vec<String> {
    struct Occurrences {
        first: usize,
        count: u64,
    }

    let current_files = unsynced.files.iter().filter(|file| file.back == 0);
    let data = current_files.map(|file| file.loss(LostPart::Tail(0)));
    let changes = unsynced.changes.iter().map(PendingChange::loss);

    let mut by_clause = SortedMap::new();
    for (index, loss) in data.chain(changes).enumerate() {
        let clause = loss_clause(unsynced, &loss);
        by_clause.entry(clause).or_insert(Occurrences { first: index, count: 0 }).count += 1;
    }

    let mut clauses: Vec<_> = by_clause.into_iter().collect();
    clauses.sort_by_key(|(_, occurrences)| occurrences.first);
    let sentence = |(clause, Occurrences { count, .. })| match count {
        1 => format!("{clause}."),
        _ => format!("{clause} ({}).", count_of(count, "time")),
    };
    clauses.into_iter().map(sentence).collect()
}

/// Returns an error if the check fails before the run has made any operation.
fn check_first_state(run: &RecordedCommand<'_>) -> Result<(), String> {
    let StateVerdict::Failed(complaint) = run.test(&run.point(0), &[]).verdict else {
        return Ok(());
    };

    let lines: String = complaint.output.iter().flat_map(|line| ["\n  | ", line]).collect();
    Err(format!(
        "the check refuses the first state, which a power failure before the first operation \
         leaves. Make it accept that state, with nothing printed yet, or create another one with a \
         setup command.\n{}{lines}",
        complaint.message
    ))
}

/// Calls `then` with the recording in which the last power failure of a case happens, and that
/// failure.
fn with_subject<T>(
    run: &RecordedCommand<'_>,
    case: &CrashCase,
    then: impl FnOnce(&RecordedCommand<'_>, &ChosenCrash) -> T,
) -> Result<T, String> {
    let with_error = case.error.map(|error| run.with_error(error)).transpose()?;
    let run = with_error.as_ref().unwrap_or(run);

    validate(run, &case.crash)?;

    let Some((start, crash)) = &case.second_crash else { return Ok(then(run, &case.crash)) };
    let second = run.after(&case.crash, *start);
    validate(&second, crash)?;
    Ok(then(&second, crash))
}

/// Checks that the subject has the operation of a crash, and that its losses are possible there.
fn validate(subject: &RecordedCommand<'_>, crash: &ChosenCrash) -> Result<(), String> {
    let ChosenCrash { at, loses } = crash;
    subject.check_host()?;

    let name = subject.name().to_lowercase();
    let operations = subject.operations().len();
    if *at > operations {
        return Err(format!(
            "there is no operation {at}: {name} makes {}",
            count_of(operations as u64, "operation")
        ));
    }

    let unsynced = subject.unsynced(&subject.point(*at));
    let is_impossible = |loss: &&Loss| unsynced.effective(std::slice::from_ref(loss)).is_empty();
    let Some(loss) = loses.iter().find(is_impossible) else { return Ok(()) };

    let all: Vec<_> =
        unsynced.all().iter().take(LISTED_LOSSES_MAX).map(|loss| format!("`{loss}`")).collect();
    let possible = if subject.is_only_killed() {
        "a kill loses nothing".to_owned()
    } else if all.is_empty() {
        "all is durable then".to_owned()
    } else {
        format!("it can lose {}", join_list(all))
    };
    Err(format!("{name} cannot lose `{loss}` after operation {at}; {possible}"))
}

/// Diagnoses a failed case. `None` if it does not fail again, or if the real machine interfered.
fn explain(
    run: &RecordedCommand<'_>,
    case: &CrashCase,
    options: &CrashOptions<'_>,
) -> Option<DiagnosedFailure> {
    let explained =
        with_subject(run, case, |subject, crash| groups::explain(subject, case, crash, options));
    run.check_host().ok()?;
    let mut explained = explained.expect("the case was tested")?;

    match &explained.case.second_crash {
        // It needs no operation of the second life, so power could have failed in place of the
        // kill.
        Some((SecondStart::RunAfterKill, ChosenCrash { at: 0, loses })) => {
            let crash = ChosenCrash { at: case.crash.at, loses: loses.clone() };
            return explain(run, &CrashCase { crash, second_crash: None, ..*case }, options);
        }
        Some((start, _)) => {
            add_first_crash(run, &case.crash, *start, &mut explained.diagnosis.finding);
        }
        None => {}
    }
    Some(explained)
}

fn add_places(run: &RecordedCommand<'_>, group: &mut DiagnosedFailure) {
    let case = group.case.clone();
    let added = with_subject(run, &case, |subject, _| groups::add_places(subject, group));
    assert!(added.is_ok() || run.check_host().is_err(), "the case was tested");
}

/// Makes each disk call fail in turn, and then lets power fail. `mistakes` are those that the run
/// makes without an error.
fn inject_errors(run: &RecordedCommand<'_>, mistakes: &[CrashFinding], tally: &mut Tally<'_>) {
    let options = tally.options;
    let errors = run.errors();
    let of = errors.len() as u64;
    tally.report.errors = Some(Covered { tested: 0, of });

    // A failure that needs no error must not be blamed on one.
    let needs_no_loss = |finding: &&CrashFinding| {
        matches!(
            finding.mistake,
            Mistake::NotAtomic | Mistake::EarlyAcknowledgement | Mistake::NotRecovered
        )
    };
    let usual_complaints: Vec<_> =
        mistakes.iter().filter(needs_no_loss).map(|finding| finding.complaint.kind()).collect();

    if !mistakes.is_empty() {
        let remark =
            "The check also fails without an error, which may hide failures that need one.";
        tally.report.remarks.push(remark.to_owned());
    }

    let try_error = |error| {
        if (options.stop)() {
            return None;
        }
        let run = run.with_error(error).expect("that operation can fail");

        let mut trials = Vec::new();
        for at in points_after_error(run.operations()) {
            let mut states = vec![Vec::new()];
            if mistakes.is_empty() {
                states.push(run.unsynced(&run.point(at)).all());
            }
            for loses in states {
                let crash = ChosenCrash { at, loses };
                let case = CrashCase { error: Some(error), crash, second_crash: None };
                trials.push(Trial::of(&run, case, options));
            }
        }
        drop_failures(&mut trials, &usual_complaints);
        Some((run, trials))
    };

    let tested = tally.test_in_parallel(&options.share(errors), |&error| {
        let (run_with_error, mut trials) = try_error(error)?;

        // A full disk refuses many calls. Blame a failure on the last error that causes it.
        if trials.iter().any(|trial| complaint_kind(trial).is_some())
            && let Some(next) = run.next_error(error, &run_with_error)
        {
            let (_, later_trials) = try_error(next)?;
            let later_complaints: Vec<_> = later_trials.iter().filter_map(complaint_kind).collect();
            drop_failures(&mut trials, &later_complaints);
        }
        Some((1, trials))
    });
    tally.report.errors = Some(Covered { tested, of });
}

/// The crash points after the first acknowledgements that follow an error, and the end.
fn points_after_error(operations: &[DiskOperation]) -> impl Iterator<Item = usize> {
    let from_error = (1..).zip(operations).skip_while(|(_, operation)| operation.error.is_none());
    let acknowledgements = from_error.filter(|(_, operation)| operation.is_acknowledgement());
    acknowledgements.map(|(at, _)| at).take(ACKNOWLEDGEMENTS_AFTER_ERROR).chain([operations.len()])
}

/// The kind of the complaint, if the trial has failed.
fn complaint_kind(trial: &Trial) -> Option<String> {
    match &trial.tested.verdict {
        StateVerdict::Failed(complaint) => Some(complaint.kind()),
        StateVerdict::Passed | StateVerdict::Unknown(_) => None,
    }
}

/// Removes the trials that failed with one of these kinds of complaints.
fn drop_failures(trials: &mut Vec<Trial>, kinds: &[String]) {
    trials.retain(|trial| complaint_kind(trial).is_none_or(|kind| !kinds.contains(&kind)));
}
