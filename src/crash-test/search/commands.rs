//! The crash test of a command: the first states of its crash points, its errors, further states,
//! and second crashes. So a test with little time has tried the likeliest mistakes of each kind.

use std::path::{Path, PathBuf};

use elara_base::node::unsynced::{LostPart, PendingChange, Unsynced};
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::losses::{loss_clause, loss_clauses};
use elara_base::words::{count_of, join_list};

use crate::Commands;
use crate::finding::{CrashFinding, Mistake};
use crate::recording::RecordedCommand;
use crate::report::{ChosenCrash, Covered, CrashCase, CrashReport, SecondStart};
use crate::search::groups::{self, Explained};
use crate::search::second_crash::{
    add_first_crash, crash_recoveries, fails_without_loss, live_again,
};
use crate::search::{CrashOptions, Tally, Trial, visit};
use crate::step::{DiskStep, InjectedError};
use crate::subject::{StateVerdict, Subject};

/// The number of acknowledgements after an injected error at which power fails, besides the end.
const ACKNOWLEDGEMENTS_AFTER_ERROR: usize = 2;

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
    review(&run, &mut tally.report);
    if commands.check.is_none() {
        tally.report.at_risk = Some(at_risk(&run.unsynced(&run.point(run.steps().len()))));
        return run.conclude(Ok(tally.report), options);
    }
    check_first_state(&run)?;
    let explain = |case: &CrashCase| explain(&run, case, options);
    tally.visit_points(&run);
    if !tally.was_stopped && fails_without_loss(&run, run.steps().len()) {
        let remark = "The check also fails if the program ends and nothing is lost, so the check \
            itself may be wrong.";
        tally.report.remarks.push(remark.to_owned());
    }
    if options.injects_errors {
        tally.explain(&explain);
        let mut usual: Vec<_> =
            tally.groups.iter().map(|group| group.diagnosis.finding.clone()).collect();
        if options.shard.is_some() {
            // The mistakes of the other shards must not be blamed on errors either.
            let all = CrashOptions {
                shard: None,
                watch: &|_| {},
                budget: 0,
                runs_until_stopped: false,
                known: &[],
                ..*options
            };
            usual = visit(&run, &all, &explain).groups.into_iter().map(|it| it.finding).collect();
        }
        inject_errors(&run, &usual, &mut tally);
        tally.explain(&explain);
    }
    tally.visit_further(&run);
    tally.explain(&explain);
    if options.has_second_life {
        live_again(&run, commands.faults, &mut tally);
    }
    if options.crashes_recovery {
        crash_recoveries(&run, &mut tally);
    }
    tally.explain(&explain);
    tally.go_on(&run, &explain);
    let report = tally.finish(&|group| add_places(&run, group));
    run.conclude(Ok(report), options)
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
    tally.report.points = Covered { tested: 1, of: run.steps().len() as u64 };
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

/// The steps of the run, with this error if there is one, each as a clause.
///
/// # Errors
/// If this machine cannot run programs, the set-up or the run fails, or it cannot have that error.
pub fn list_steps(
    commands: &Commands,
    options: &CrashOptions<'_>,
    error: Option<InjectedError>,
) -> Result<Vec<String>, String> {
    let run = RecordedCommand::of_run(commands, options.file_system, options.stop)?;
    let run = error.map(|error| run.with_error(error)).transpose()?.unwrap_or(run);
    run.check_host()?;
    Ok(run.steps().iter().map(DiskStep::clause).collect())
}

/// Notes the ways in which a run is not what its author probably thinks.
fn review(run: &RecordedCommand<'_>, report: &mut CrashReport) {
    let steps = run.steps();
    let in_memory = run.file_in_memory().map(|path| {
        format!(
            "The program changed {path}, which is in memory here: every power failure loses \
            it. Use the working directory."
        )
    });
    let Some(last_operation) = steps.iter().rposition(|step| !step.is_acknowledgement()) else {
        report.doubts.push("The program changed nothing on the disk.".to_owned());
        report.doubts.extend(in_memory);
        return;
    };
    report.remarks.extend(in_memory);
    if run.is_only_killed() {
        report.remarks.push("The program was only killed, so no fsync was tested.".to_owned());
    }
    let lines = |steps| run.printed(&run.point(steps)).split(|&byte| byte == b'\n').count() - 1;
    if lines(last_operation + 1) == 0 && lines(steps.len()) > 1 {
        report.remarks.push(
            "The program printed all its lines after its last disk operation, so before that the \
             check could demand none of them. If they are acknowledgements, flush standard output \
             after each one."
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
        "the check refuses the first state, which a power failure before the first step leaves. \
         Make it accept that state, with nothing printed yet, or create another one with a setup \
         command.\n{}{lines}",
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
    let possible = if subject.is_only_killed() {
        "a kill loses nothing".to_owned()
    } else if all.is_empty() {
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
    match &explained.case.second_crash {
        // It needs no step of the second life, so power could have failed in place of the kill.
        Some((SecondStart::RunAfterKill, ChosenCrash { at: 0, loses })) => {
            let crash = ChosenCrash { at: case.crash.at, loses: loses.clone() };
            return explain(run, &CrashCase { crash, second_crash: None, ..*case }, options);
        }
        Some((start, _)) => {
            add_first_crash(run, (&case.crash, *start), &mut explained.diagnosis.finding);
        }
        None => {}
    }
    Some(explained)
}

fn add_places(run: &RecordedCommand<'_>, group: &mut Explained) {
    let case = group.case.clone();
    let added = with_subject(run, &case, |subject, _| groups::add_places(subject, group));
    assert!(added.is_ok() || run.check_host().is_err(), "the case was tested");
}

/// Lets each call fail, and then power. `mistakes` are those that the run makes without an error.
fn inject_errors(run: &RecordedCommand<'_>, mistakes: &[CrashFinding], tally: &mut Tally<'_>) {
    let options = tally.options;
    let errors = run.errors();
    let of = errors.len() as u64;
    tally.report.errors = Some(Covered { tested: 0, of });
    // A failure that needs no error must not be blamed on one.
    let needs_no_loss = |it: &&CrashFinding| {
        matches!(
            it.mistake,
            Mistake::NotAtomic | Mistake::EarlyAcknowledgement | Mistake::NotRecovered
        )
    };
    let usual: Vec<_> =
        mistakes.iter().filter(needs_no_loss).map(|it| it.complaint.kind()).collect();
    let is_usual = |it: &Trial| {
        matches!(
            &it.tested.verdict,
            StateVerdict::Failed(it) if usual.contains(&it.kind())
        )
    };
    if !mistakes.is_empty() {
        let remark =
            "The check also fails without an error, which may hide failures that need one.";
        tally.report.remarks.push(remark.to_owned());
    }
    let try_error = |error| {
        let run =
            (!(options.stop)()).then(|| run.with_error(error).expect("that step can fail"))?;
        let later = (1..)
            .zip(run.steps())
            .skip_while(|(_, step)| step.error.is_none())
            .filter(|(_, step)| step.is_acknowledgement());
        let points =
            later.map(|(at, _)| at).take(ACKNOWLEDGEMENTS_AFTER_ERROR).chain([run.steps().len()]);
        let mut trials = Vec::new();
        for at in points {
            let all = mistakes.is_empty().then(|| run.unsynced(&run.point(at)).all());
            for loses in [Vec::new()].into_iter().chain(all) {
                let crash = ChosenCrash { at, loses };
                let case = CrashCase { error: Some(error), crash, second_crash: None };
                trials.push(Trial::of(&run, case, options));
            }
        }
        trials.retain(|trial| !is_usual(trial));
        Some((run, trials))
    };
    let complaint = |trial: &Trial| match &trial.tested.verdict {
        StateVerdict::Failed(complaint) => Some(complaint.kind()),
        StateVerdict::Passed | StateVerdict::Unknown(_) => None,
    };
    let tested = tally.work(&options.share(errors), |&error| {
        let (failed, mut trials) = try_error(error)?;
        // A full disk refuses many calls. A failure is left to the last error that causes it.
        if trials.iter().any(|it| complaint(it).is_some())
            && let Some(next) = run.next_error(error, &failed)
        {
            let later: Vec<_> = try_error(next)?.1.iter().filter_map(complaint).collect();
            trials.retain(|trial| complaint(trial).is_none_or(|it| !later.contains(&it)));
        }
        Some((1, trials))
    });
    tally.report.errors = Some(Covered { tested, of });
}
