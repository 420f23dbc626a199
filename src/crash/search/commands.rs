//! The crash test of a command: its crash points, then those of its recoveries, then its errors.

use std::path::{Path, PathBuf};

use elara_base::node::unsynced::{LostPart, PendingChange, Unsynced};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::losses::{loss_clause, loss_clauses};
use elara_base::words::{count_of, join_list};

use crate::Commands;
use crate::finding::Mistake;
use crate::recording::RecordedCommand;
use crate::report::{ChosenCrash, Covered, CrashCase, CrashReport};
use crate::search::groups::{self, Explained};
use crate::search::{CrashOptions, Tally, Trial, test_point, visit};
use crate::step::{DiskStep, InjectedError};
use crate::subject::{StateVerdict, Subject};

/// The number of acknowledgements after an injected error at which power fails, besides the end.
const ACKNOWLEDGEMENTS_AFTER_ERROR: usize = 2;

/// Tests a command at every crash point. Without a check, it lists what a power failure at the end could lose.
///
/// # Errors
/// If this machine cannot run programs, the set-up or the run fails, or the check refuses the first state.
pub fn crash_test(commands: &Commands, options: &CrashOptions<'_>) -> Result<CrashReport, String> {
    let run = match RecordedCommand::of_run(commands, options.file_system, options.stop) {
        Err(_) if (options.stop)() => {
            let mut report = Tally::new(commands.run.clone(), options).report;
            report.doubts.push("The test was stopped before the program had ended.".to_owned());
            return Ok(report);
        }
        recorded => recorded?,
    };
    let stop = &|| (options.stop)() || run.check_host().is_err();
    let options = &CrashOptions { stop, ..*options };
    let mut tally = Tally::new(commands.run.clone(), options);
    review(&run, &mut tally.report);
    if commands.check.is_none() {
        tally.report.at_risk = Some(at_risk(&run.unsynced(&run.point(run.steps().len()))));
        return Ok(tally.report);
    }
    check_first_state(&run)?;
    let explain = |case: &CrashCase| explain(&run, case, options);
    tally.visit_points(&run);
    let end = (!tally.was_stopped).then(|| run.test(&run.point(run.steps().len()), &[]).verdict);
    if matches!(end, Some(StateVerdict::Failed(_))) {
        let remark = "The check also fails if the program ends and nothing is lost, so the check itself may be wrong.";
        tally.report.remarks.push(remark.to_owned());
    }
    tally.explain(&explain);
    let mut mistakes: Vec<Mistake> =
        tally.groups.iter().map(|it| it.diagnosis.finding.mistake).collect();
    if options.crashes_recovery {
        crash_recoveries(&run, &mut tally);
    }
    if options.injects_errors {
        if options.shard.is_some() {
            // The mistakes of the other shards must not be blamed on errors either.
            let whole = visit(&run, &CrashOptions { shard: None, watch: &|_| {}, ..*options });
            mistakes = whole.groups.iter().map(|group| group.finding.mistake).collect();
        }
        inject_errors(&run, &mistakes, &mut tally);
    }
    tally.explain(&explain);
    let report = tally.finish(&|group| add_places(&run, group));
    run.check_host().map(|()| report)
}

/// Tests one state. With `export`, also writes its folder there, and the input of the check to [`printed_path`].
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
    if commands.check.is_none() && case.recovery_crash.is_some() {
        return Err("the recovery is the check command, and there is none".to_owned());
    }
    let mut tally = Tally::new(commands.run.clone(), options);
    with_subject(&run, case, |subject, crash| {
        let point = subject.point(crash.at);
        if commands.check.is_some() {
            tally.add(Trial::of(subject, case.clone(), options));
        } else {
            let clauses = loss_clauses(&subject.unsynced(&point), &crash.loses);
            tally.report.at_risk = Some(clauses.into_iter().map(|clause| clause + ".").collect());
        }
    })?;
    tally.report.points = Covered { tested: 1, of: run.steps().len() as u64 };
    tally.explain(&|case| explain(&run, case, options));
    let mut report = tally.finish(&|group| add_places(&run, group));
    // Last of all, because the commands would see the exported files.
    if let Some(folder) = export {
        let notices =
            with_subject(&run, case, |subject, crash| export_state(subject, crash, folder))?;
        report.remarks.extend(notices?);
    }
    run.check_host().map(|()| report)
}

/// Returns the ways in which the folder differs from the crashed one.
fn export_state(
    subject: &RecordedCommand<'_>,
    crash: &ChosenCrash,
    folder: &Path,
) -> Result<Vec<String>, String> {
    let (point, path) = (subject.point(crash.at), printed_path(folder));
    let failed = |path: &Path, error| format!("cannot write {}: {error}", path.display());
    let exported =
        subject.export(&point, &crash.loses, folder).map_err(|error| failed(folder, error))?;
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

/// The steps of the run, each as a clause.
///
/// # Errors
/// If this machine cannot run programs, or the set-up or the run fails.
pub fn list_steps(commands: &Commands, options: &CrashOptions<'_>) -> Result<Vec<String>, String> {
    let run = RecordedCommand::of_run(commands, options.file_system, options.stop)?;
    Ok(run.steps().iter().map(DiskStep::clause).collect())
}

/// Notes the ways in which a run is not what its author probably thinks.
fn review(run: &RecordedCommand<'_>, report: &mut CrashReport) {
    let steps = run.steps();
    let in_memory = run.file_in_memory().map(|path| {
        format!("The program changed {path}, which is in memory here: every power failure loses it. Use the working directory.")
    });
    let Some(last_operation) = steps.iter().rposition(|step| !step.is_acknowledgement()) else {
        report.doubts.push("The program changed nothing on the disk.".to_owned());
        report.doubts.extend(in_memory);
        return;
    };
    report.remarks.extend(in_memory);
    let lines = |steps| run.printed(&run.point(steps)).split(|&byte| byte == b'\n').count() - 1;
    if lines(last_operation + 1) == 0 && lines(steps.len()) > 1 {
        report.remarks.push(
            "The program printed all its lines after its last disk operation, so before that the check could demand none of \
             them. If they are acknowledgements, flush standard output after each one."
                .to_owned(),
        );
    }
}

/// All that could be lost, each by itself. Files that have been removed or replaced are left out.
fn at_risk(unsynced: &Unsynced) -> Vec<String> {
    let data = unsynced.files.iter().filter(|it| it.back == 0).map(|it| it.loss(LostPart::Tail(0)));
    let mut counts: SortedMap<String, (usize, u64)> = SortedMap::new();
    for (index, loss) in data.chain(unsynced.changes.iter().map(PendingChange::loss)).enumerate() {
        counts.entry(loss_clause(unsynced, &loss)).or_insert_with(|| (index, 0)).1 += 1;
    }
    let mut clauses: Vec<_> = counts.into_iter().collect();
    clauses.sort_by_key(|(_, (first, _))| *first);
    let sentence = |(clause, (_, count))| match count {
        1 => format!("{clause}."),
        _ => format!("{clause} ({}).", count_of(count, "time")),
    };
    clauses.into_iter().map(sentence).collect()
}

fn check_first_state(run: &RecordedCommand<'_>) -> Result<(), String> {
    let StateVerdict::Failed(complaint) = run.test(&run.point(0), &[]).verdict else {
        return Ok(());
    };
    let lines: String = complaint.output.iter().flat_map(|line| ["\n  | ", line]).collect();
    Err(format!(
        "the check refuses the first state, which a power failure before the first step leaves. Make it accept that state, with \
         nothing printed yet, or create another one with a setup command.\n{}{lines}",
        complaint.message
    ))
}

/// Calls `then` with the recording in which the last power failure of a case happens, and that failure.
fn with_subject<T>(
    run: &RecordedCommand<'_>,
    case: &CrashCase,
    then: impl FnOnce(&RecordedCommand<'_>, &ChosenCrash) -> T,
) -> Result<T, String> {
    let with_error = case.error.map(|error| run.with_error(error)).transpose()?;
    let run = with_error.as_ref().unwrap_or(run);
    validate(run, &case.crash)?;
    let Some(crash) = &case.recovery_crash else { return Ok(then(run, &case.crash)) };
    let recovery = run.of_recovery(&run.point(case.crash.at), &case.crash.loses);
    validate(&recovery, crash)?;
    Ok(then(&recovery, crash))
}

fn validate(
    subject: &RecordedCommand<'_>,
    ChosenCrash { at, loses }: &ChosenCrash,
) -> Result<(), String> {
    subject.check_host()?;
    let (name, steps) = (subject.name().to_lowercase(), subject.steps().len());
    if *at > steps {
        return Err(format!(
            "there is no step {at}: {name} takes {}",
            count_of(steps as u64, "step")
        ));
    }
    let unsynced = subject.unsynced(&subject.point(*at));
    let Some(loss) = loses.iter().find(|loss| unsynced.effective(&[(*loss).clone()]).is_empty())
    else {
        return Ok(());
    };
    let all: Vec<_> = unsynced.all().iter().take(10).map(|loss| format!("`{loss}`")).collect();
    let possible = if all.is_empty() {
        "all is durable then".to_owned()
    } else {
        format!("it can lose {}", join_list(all))
    };
    Err(format!("{name} cannot lose `{loss}` after step {at}; {possible}"))
}

fn explain(
    run: &RecordedCommand<'_>,
    case: &CrashCase,
    options: &CrashOptions<'_>,
) -> Option<Explained> {
    let explained =
        with_subject(run, case, |subject, crash| groups::explain(subject, case, crash, options));
    run.check_host().ok()?;
    let mut explained = explained.expect("the case was tested")?;
    if case.recovery_crash.is_some() {
        let ChosenCrash { at, loses } = &case.crash;
        let after =
            run.steps()[..*at].last().map_or_else(|| "started".to_owned(), DiskStep::clause);
        let unsynced = run.unsynced(&run.point(*at));
        let lost = loss_clauses(&unsynced, loses).first().map(|clause| format!(", and {clause}"));
        let first = format!(
            "The program {after}. Power failed for the first time{}.",
            lost.unwrap_or_default()
        );
        let finding = &mut explained.diagnosis.finding;
        finding.story.insert(0, first);
        finding.signature.insert_str(0, "recovery: ");
    }
    Some(explained)
}

fn add_places(run: &RecordedCommand<'_>, group: &mut Explained) {
    let case = group.case.clone();
    let added = with_subject(run, &case, |subject, _| groups::add_places(subject, group));
    assert!(added.is_ok() || run.check_host().is_err(), "the case was tested");
}

/// Visits the crash points of the check, on each state that has passed.
fn crash_recoveries(run: &RecordedCommand<'_>, tally: &mut Tally<'_>) {
    let (options, passed) = (tally.options, std::mem::take(&mut tally.passed));
    let tested = tally.work(&passed, |first| {
        let recovery = (!(options.stop)())
            .then(|| run.of_recovery(&run.point(first.crash.at), &first.crash.loses))?;
        let case = |crash| CrashCase { recovery_crash: Some(crash), ..first.clone() };
        // The last step is the end, which adds nothing to the one before it.
        let points =
            (1..recovery.steps().len()).map(|steps| test_point(&recovery, steps, options, &case));
        let trials: Vec<_> = points.collect::<Option<_>>()?;
        Some((trials.len() as u64, trials.concat()))
    });
    tally.report.recovery_points = Some(Covered { tested, of: tested });
}

/// Lets each write and each sync fail, and then power. `mistakes` are those that the run makes without an error.
fn inject_errors(run: &RecordedCommand<'_>, mistakes: &[Mistake], tally: &mut Tally<'_>) {
    let options = tally.options;
    let steps = (1..).zip(run.steps()).filter(|(_, step)| step.can_fail());
    let errors: Vec<_> = steps
        .flat_map(|(step, _)| [false, true].map(|is_full| InjectedError { step, is_full }))
        .collect();
    let of = errors.len() as u64;
    tally.report.errors = Some(Covered { tested: 0, of });
    // A failure that needs no error must not be blamed on one.
    if mistakes.iter().any(|it| matches!(it, Mistake::NotAtomic | Mistake::EarlyAcknowledgement)) {
        tally
            .report
            .remarks
            .push("No errors were injected, because the check fails without any.".to_owned());
        return;
    }
    let tested = tally.work(&options.share(errors), |&error| {
        let run =
            (!(options.stop)()).then(|| run.with_error(error).expect("that step can fail"))?;
        let later =
            (1..).zip(run.steps()).skip(error.step).filter(|(_, step)| step.is_acknowledgement());
        let points =
            later.map(|(at, _)| at).take(ACKNOWLEDGEMENTS_AFTER_ERROR).chain([run.steps().len()]);
        let mut trials = Vec::new();
        for at in points {
            let all = mistakes.is_empty().then(|| run.unsynced(&run.point(at)).all());
            for loses in [Vec::new()].into_iter().chain(all) {
                let crash = ChosenCrash { at, loses };
                let case = CrashCase { error: Some(error), crash, recovery_crash: None };
                trials.push(Trial::of(&run, case, options));
            }
        }
        Some((1, trials))
    });
    tally.report.errors = Some(Covered { tested, of });
}
