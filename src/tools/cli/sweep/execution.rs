//! Runs the seeds of one job, and shrinks and saves its failures.

use std::ops::Add;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant as WallClock};

use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::nanos;
use elara_explore::failure::file_name;
use elara_explore::failure_text::announcement;
use elara_explore::shrink::ShrinkOptions;
use elara_explore::summary::{Stopped, SweepReport};
use elara_explore::sweep::{
    AbortedSweep, EndedRun, FailureRecord, Findings, SweepObserver, search,
};

use crate::program::{Program, with_program_name};
use crate::progress::{RunOutcome, ShrinkBar, SweepBar};
use crate::sweep::NOTICES_MAX;
use crate::sweep::job::Job;
use crate::sweep::rows::RowFile;
use crate::sweep::time_limit::TimeLimit;
use crate::{Failure, interrupt};

/// Runs one scenario with all its seeds within the time limit, and adds a row for each run to
/// `rows`. Returns the results so far even if an error has ended the sweep, with that error.
pub(super) fn run_job(
    job: &Job<'_>,
    time: Option<TimeLimit>,
    rows: Option<&mut RowFile>,
    program: &Program<'_>,
) -> (SweepReport, Result<(), Failure>) {
    let start = WallClock::now();
    let mut write_errors = SortedSet::new();
    let findings = search_seeds(job, time, rows, &mut write_errors, program);

    let time_left = time.map(|time| time.total().saturating_sub(start.elapsed()));
    let (mut report, result) = match explain_failures(job, findings, time_left, program) {
        Ok(report) => (report, Ok(())),
        Err(aborted) => (*aborted.report, Err(Failure::cannot_run(&job.name, &aborted.error))),
    };

    if let Err(error) = save_shrunk(&mut report, job, program) {
        write_errors.insert(error.to_string());
    }
    // A write error is only a notice, because the failure can be reproduced from its seed.
    for error in write_errors {
        program.terminal.notice(&format!("a failure was not written to a file: {error}"));
    }

    report.setting.clone_from(&job.setting);
    report.wall_ns = nanos(start.elapsed());
    (report, result)
}

/// Runs the seeds of a job, and prints the first failure of each cause at once. A failure that
/// cannot be saved adds its error to `write_errors`.
fn search_seeds<'a>(
    job: &'a Job<'_>,
    time: Option<TimeLimit>,
    mut rows: Option<&mut RowFile>,
    write_errors: &mut SortedSet<String>,
    program: &Program<'_>,
) -> Findings<'a> {
    let start = WallClock::now();
    let time = time.map(|time| time.search);
    let stop = || match time {
        _ if interrupt::is_interrupted() => Some(Stopped::Interrupted),
        Some(time) if start.elapsed() >= time => Some(Stopped::Time),
        _ => None,
    };

    let mut bar = SweepBar::new(&job.label, time);
    let mut announced = SortedSet::new();
    let mut usage = None;
    let mut on_run_ended = |ended: EndedRun<'_>| {
        // Sum up the processor usage. Only runs of real programs have one.
        usage = usage.into_iter().chain(ended.usage).reduce(Add::add);
        if let Some(rows) = &mut rows {
            rows.add_run(ended.run, &job.options);
        }

        let outcome = if ended.failure.is_some() { RunOutcome::Failed } else { RunOutcome::Passed };
        bar.record_run(ended.runs, outcome);
        let Some(failure) = ended.failure else { return };

        if announced.len() < NOTICES_MAX && announced.insert(failure.cause.clone()) {
            let text = format!("in {}, {}", job.label, announcement(ended.run));
            bar.suspend(|| program.terminal.notice(&text));
        }
        if let Some(FailureRecord { file, json }) = ended.record {
            let path = job.folder.join(file_name(ended.run));
            match program.save_record_text(&path, &file.scenario, json, None) {
                Ok(path) => failure.file = Some(path.display().to_string()),
                Err(error) => drop(write_errors.insert(error.to_string())),
            }
        }
    };

    let mut observer = SweepObserver { stop: &stop, ended: &mut on_run_ended };
    let mut findings = search(job.system, &job.scenario, &job.options, &mut observer);
    bar.clear();
    if let Some(rows) = rows {
        rows.end_sweep();
    }

    findings.report.usage = usage;
    findings
}

/// Groups, shrinks and explains the failures of a job, in about this much real time at most.
fn explain_failures(
    job: &Job<'_>,
    mut findings: Findings<'_>,
    time: Option<Duration>,
    program: &Program<'_>,
) -> Result<SweepReport, AbortedSweep> {
    if !job.options.shrinks {
        let no_further_runs = ShrinkOptions { stop: &|| true, ..ShrinkOptions::default() };
        return findings.explain(job.shown, &no_further_runs);
    }

    let start = WallClock::now();
    let was_stopped = AtomicBool::new(false);
    let stop = || {
        let is_late = time.is_some_and(|time| start.elapsed() >= time);
        let must_stop = is_late || interrupt::is_interrupted();
        was_stopped.fetch_or(must_stop, Ordering::Relaxed);
        must_stop
    };

    let bar = ShrinkBar::new(&format!("{}: shrinking", job.label));
    let options = ShrinkOptions {
        pool: job.options.pool,
        stop: &stop,
        watch: &|progress| bar.show(progress),
        ..ShrinkOptions::default()
    };
    findings.find_needed_faults(&options);
    let result = findings.explain(job.shown, &options);
    bar.clear();

    if was_stopped.into_inner() {
        let text = "was stopped before its end; `elara shrink` shrinks a failure completely";
        let text = with_program_name(program.name, text);
        program.terminal.notice(&format!("in {}, shrinking {text}", job.label));
    }
    result
}

/// Saves the shrunk example of each cause of failures, in place of its whole run, and adds the
/// command that replays it to the report.
fn save_shrunk(
    report: &mut SweepReport,
    job: &Job<'_>,
    program: &Program<'_>,
) -> Result<(), Failure> {
    for cause in &mut report.causes {
        let seed = cause.example.seed;
        let Some(shrunk) = report.shrunk.get(&seed) else { continue };
        let path = job.folder.join(file_name(&report.examples[&seed]));
        let whole_run = cause.example.file.as_deref().map(Path::new);
        let path = program.save_record(&path, &shrunk.record, whole_run)?;
        let of_seed = report.failures.iter_mut().filter(|failure| failure.seed == seed);
        for file in of_seed.chain([&mut cause.example]).filter_map(|failure| failure.file.as_mut())
        {
            *file = path.display().to_string();
        }
        cause.shrunk = Some(program.replay_command(&path.to_string_lossy()));
    }
    Ok(())
}
