//! `elara replay`: repeats a failure, and after a change of the code tells whether it is fixed.
//!
//! A *record* is a scenario file with the key `failure`, as `shrink` and `sweep --keep` write it.

use std::path::Path;

use elara_explore::failure::{failure_scenario, variation_file_name};
use elara_explore::records::{record_files, with_more_time, with_present_sizes};
use elara_explore::testing::FOLDER;
use elara_explore::variations::{
    VARIATIONS, Variations, search, second_bug_notice, vanished_failure,
};
use elara_report::Exit;
use elara_run::inputs::{changed_inputs, fingerprint};
use elara_run::options::RunOptions;
use elara_run::repeat::ReplayMismatch;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::variations::Recurrence;
use elara_scenario::expectations::RecordedFailure;
use elara_scenario::{Scenario, ScenarioFile};

use crate::arguments::program::LogArguments;
use crate::arguments::{Format, OutputArguments, ReplayArguments};
use crate::next::ScenarioSource;
use crate::program::Program;
use crate::progress::{RunOutcome, SweepBar};
use crate::run::{
    FirstRun, Job, ReportedRun, check_one_run, first_run, repeater, report_run, run_each,
    run_options,
};
use crate::seed_file::SeedFile;
use crate::terminal::Terminal;
use crate::{Failure, debugging, files, interrupt};

/// Replays recorded failures, or a seed. All files are read before the first one runs.
pub fn replay(arguments: &ReplayArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let output = &arguments.output;
    let mut names = Vec::new();
    for name in &arguments.files {
        let paths =
            record_files(name.as_ref()).map_err(|error| files::cannot_read(name, &error))?;
        names.extend(paths.iter().map(|path| path.display().to_string()));
    }

    check_one_run(names.len() as u64, output, None)?;
    let jobs = names.iter().map(|name| replay_job(name, arguments, program));
    let jobs: Vec<Job<'_>> = jobs.collect::<Result<_, _>>()?;

    if let Some((node, time)) = &arguments.debug {
        let [job] = &jobs[..] else {
            return Err(Failure::Other("`--debug` stops one run; name one file".into()));
        };
        return debugging::stop_for_debugger(
            node,
            *time,
            &job.scenario,
            job.system,
            &program.terminal,
        );
    }

    run_each(&jobs, output, |job| {
        if jobs.len() > 1 && output.format == Format::Text {
            Terminal::print(&format!("== {}\n", job.name))?;
        }

        let (job, mut first, change) = run_fitted(job, output, program)?;
        let job = &job;
        compare_with_record(job, &mut first.report, change, program)?;
        // If the recorded failure no longer happens, variations must show that it is fixed.
        match vanished_failure(&job.file(), &first.report) {
            Some(failure) => report_variations(job, failure, first, output, program),
            None => report_run(job, first, output, LogArguments::default(), program),
        }
    })
}

/// Runs a job with the present sizes and timers of its cluster. Returns the job that has run, and a
/// clause about its difference from the record if they have changed.
fn run_fitted<'a>(
    job: &Job<'a>,
    output: &OutputArguments,
    program: &Program<'_>,
) -> Result<(Job<'a>, FirstRun, Option<String>), Failure> {
    let mut job = job.clone();
    let mut change = None;
    let resized = with_present_sizes(&job.file());
    if let Some((record, clause)) =
        resized.map_err(|error| Failure::cannot_run(&job.name, &error))?
    {
        (job.scenario, change) = (record.scenario, Some(clause));
    }

    let mut first = first_run(&job, output, program)?;
    if let Some((record, clause)) = with_more_time(job.system, &job.file(), &first.report) {
        (job.scenario, job.options.annotations) = (record.scenario, record.annotations);
        change = Some(clause);
        first = first_run(&job, output, program)?;
    }
    Ok((job, first, change))
}

/// Prints how a replay differs from the failure that it should repeat. `change` is a known reason.
/// If nothing explains a difference, the run is marked as not deterministic.
fn compare_with_record(
    job: &Job<'_>,
    run: &mut RunReport,
    change: Option<String>,
    program: &Program<'_>,
) -> Result<(), Failure> {
    let name = &job.name;
    let terminal = &program.terminal;
    if run.is_partial() {
        return Ok(());
    }

    // A plain seed has no record to compare with, so only warn that its run may have changed.
    let Some(recorded) = &job.options.annotations.failure else {
        if let Some(notice) =
            SeedFile::beside(name).and_then(|file| file.mismatch(&fingerprint(run)))
        {
            terminal.notice(&notice);
        }
        if run.verdict == RunVerdict::Ok {
            terminal.notice(
                "after any change of the code or its packages, a seed is another run, so this \
                 shows no fix; for that, replay a file that `shrink` or `sweep --keep` has \
                 recorded",
            );
        }
        return Ok(());
    };

    let mismatch = repeater(job)
        .replay_mismatch(run, recorded)
        .map_err(|error| Failure::cannot_run(name, &error))?;
    let mismatch = mismatch.map(|found| match (found, change) {
        (ReplayMismatch::Changed(_), Some(change)) => ReplayMismatch::Changed(change),
        (found, _) => found,
    });
    if let Some(reason) = &mismatch {
        terminal.notice(&format!("this is not the run that {name} records: {reason}"));
    } else if let Some(changes) = changed_inputs(run) {
        terminal.notice(&format!("this is the recorded run, although {changes}"));
    }
    // Tell the user if the run fails, but with another failure than the recorded one.
    if run.fails() && Recurrence::in_run(run, recorded) == Some(Recurrence::Other) {
        terminal.notice(&Recurrence::Other.verdict("the recorded run fails", &recorded.id));
    }

    let notice = second_bug_notice(job.system, &job.file(), run, &interrupt::is_interrupted);
    if let Some(notice) = notice {
        terminal.notice(&notice);
    }

    if matches!(mismatch, Some(ReplayMismatch::Unexplained)) {
        run.difference = Some(format!("one is this replay, and the other is recorded in {name}"));
    }
    Ok(())
}

/// Checks whether a recorded failure that now passes is really fixed: runs variations of it, such
/// as with other delays. If one fails, saves it, and makes it the subject of the report and files.
fn report_variations(
    job: &Job<'_>,
    failure: &RecordedFailure,
    mut first: FirstRun,
    output: &OutputArguments,
    program: &Program<'_>,
) -> Result<ReportedRun, Failure> {
    let run = &mut first.report;
    let mut bar = SweepBar::new("variations", None);
    let ended = &mut |has_failed| {
        let outcome = if has_failed { RunOutcome::Failed } else { RunOutcome::Passed };
        bar.record_run(VARIATIONS, outcome);
    };
    let found = search(job.system, &job.file(), failure, run, &interrupt::is_interrupted, ended);
    bar.clear();
    let Variations { report, failing } =
        found.map_err(|error| Failure::cannot_run(&job.name, &error))?;

    // No variation fails. The verdict is then that of the search: ok, or unknown with a reason.
    let Some((variation, failing)) = failing else {
        run.verdict = report.verdict();
        run.as_expected = run.verdict == RunVerdict::Ok;
        if report.replay_unknown_reason.is_none() {
            run.unknown_because = Vec::from_iter(report.doubt());
        }
        run.variations = Some(report);
        return report_run(job, first, output, LogArguments::default(), program);
    };

    let failing = RunReport { replay: job.command.clone(), ..failing };
    let record = failure_scenario(&variation, &failing).expect("the variation has failed");
    let path = Path::new(FOLDER).join(variation_file_name(job.name.as_ref(), &failing));
    let saved = program.save_record(&path, &record, None);
    let saved = saved.map(|path| path.display().to_string());
    // Without the new file, the same command finds the variation again.
    let name = saved.as_ref().unwrap_or(&job.name);
    program.terminal.notice(&match &saved {
        Ok(file) => format!("the first failing variation is recorded in {file}"),
        Err(failure) => format!("the failing variation was not recorded: {failure}"),
    });

    // Run the failing variation again, with the outputs that the user has asked for.
    let job = Job {
        name: name.clone(),
        scenario: record.scenario,
        command: program.replay_command(name),
        origin: ScenarioSource::Record(name),
        options: RunOptions { annotations: record.annotations, ..job.options.clone() },
        ..*job
    };
    let mut again = first_run(&job, output, program)?;
    // After Ctrl-C, the new run ends before the violation.
    if !again.report.fails() {
        again.report = failing;
    }
    again.report.variations = Some(report);
    report_run(&job, again, output, LogArguments::default(), program)
}

/// The job for a recorded failure, or for a scenario with `--seed`.
fn replay_job<'a>(
    name: &'a str,
    arguments: &'a ReplayArguments,
    program: &Program<'a>,
) -> Result<Job<'a>, Failure> {
    let ReplayArguments { without, set, output, .. } = arguments;
    let (ScenarioFile { mut scenario, mut annotations }, system) =
        program.load_scenario(name, set)?;
    let seed = arguments.seed.unwrap_or(scenario.seed);
    let off = scenario.patterns_off_with(without);
    // With another seed or other patterns this is another run. The recorded failure and the
    // captions of a lesson do not apply to it.
    if seed != scenario.seed || off != scenario.without {
        scenario = Scenario { seed, without: off, ..scenario };
        annotations.failure = None;
        if let Some(lesson) = &mut annotations.lesson {
            lesson.drop_captions();
        }
    }

    let command = program.command_for("replay", &files::argument(name), without, set);
    let (origin, command) = match (&annotations.failure, arguments.seed) {
        (Some(_), _) => (ScenarioSource::Record(name), program.replay_command(name)),
        (None, Some(_)) => {
            (ScenarioSource::Scenario { name, without, set }, format!("{command} --seed {seed}"))
        }
        (None, None) => {
            return Err(Failure::Other(format!(
                "{name} is not a recorded failure; name the seed, as in `{command} --seed {seed}`"
            )));
        }
    };

    Ok(Job {
        name: name.to_owned(),
        system,
        scenario,
        options: RunOptions { annotations, ..run_options(output) },
        command,
        origin,
        check_determinism: output.check_determinism,
        is_replay: true,
    })
}
