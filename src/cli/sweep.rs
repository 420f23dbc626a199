//! `elara sweep`: runs scenarios under many seeds, and groups the failures by their causes.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

mod rows;
mod settings;
mod time_limit;

use std::collections::BTreeSet;
use std::ops::Add;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant as WallClock};

use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::nanos;
use elara_explanation::Explanation;
use elara_explore::causes::Shown;
use elara_explore::failure::{file_name, sanitize_file_name};
use elara_explore::failure_text::announcement;
use elara_explore::seeds::Seeds;
use elara_explore::shrink::ShrinkOptions;
use elara_explore::summary::{Stopped, SweepReport};
use elara_explore::sweep::{
    AbortedSweep, EndedRun, FailingRuns, FailureRecord, Findings, SweepObserver, SweepOptions,
    search,
};
use elara_explore::testing::FOLDER;
use elara_report::page::{RunPage, SweepPage};
use elara_report::scene::Scene;
use elara_report::{Exit, plot};
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::RunReport;
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};
use serde_json::value::{RawValue, to_raw_value};

use crate::arguments::Format;
use crate::arguments::sweep::{MetricsOutput, SweepArguments, SweepOutput};
use crate::files::StreamedContent;
use crate::program::{Program, with_program_name};
use crate::progress::{RunOutcome, ShrinkBar, SweepBar};
use crate::run::write_page;
use crate::seed_file::SeedFile;
use crate::shard::ShardChoice;
pub use crate::sweep::rows::ROWS_KEY;
use crate::sweep::rows::RowFile;
pub use crate::sweep::settings::Variable;
use crate::sweep::settings::settings;
use crate::sweep::time_limit::TimeLimit;
use crate::terminal::Terminal;
use crate::{Failure, files, interrupt};

/// The seeds if only the time is limited: more than a sweep can run in a month.
const UNLIMITED_SEEDS: Seeds = Seeds { from: 1, to: 1_000_000_000 };

/// The maximal number of causes of a scenario that are printed as notices.
const NOTICES_MAX: usize = 3;

/// A scenario, and how to sweep it.
struct Job<'a> {
    /// The name that the user gave.
    name: String,
    /// The name on the progress bar.
    label: String,
    system: &'a dyn System,
    scenario: Scenario,
    options: SweepOptions,
    /// The file with its failing seeds, if they are saved.
    seed_file: Option<SeedFile>,
    /// The values of `--vary`, each as `PATH=VALUE`.
    setting: Vec<String>,
    /// The folder for its failures.
    folder: PathBuf,
    /// The examples of failures that are printed or written.
    shown: Shown,
}

/// Sweeps over scenarios, one after the other. All of them are read before the first one runs.
pub fn sweep(arguments: &SweepArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let SweepArguments { output, metrics, .. } = arguments;
    let settings = settings(&arguments.vary)?;
    let mut jobs = Vec::new();
    let mut warnings = SortedSet::new();
    for name in &arguments.scenarios {
        let text = files::read_scenario(name, &program.shipped)?;
        for (number, setting) in (1..).zip(&settings) {
            jobs.push(new_job(name, &text, number, setting, &mut warnings, arguments, program)?);
        }
    }

    jobs.iter().try_for_each(check_setup)?;
    let mut rows = open_outputs(output, metrics)?;
    create_keep_folders(&jobs)?;

    interrupt::catch_interrupts();
    let mut time_left = arguments.time.map(TimeLimit::new);
    let mut reports = Vec::new();
    let mut examples = Vec::new();
    // An error is reported after all results have been written.
    let mut result = Ok(());
    for (index, job) in jobs.iter().enumerate() {
        // The remaining scenarios share the remaining time.
        let time = time_left.map(|left| left.share(jobs.len() - index));
        let start = WallClock::now();
        let (mut report, job_result) = run_job(job, time, rows.as_mut(), program);

        if let Some(seed_file) = &job.seed_file {
            if let Some(notice) = seed_file.mismatch(&report.fingerprint) {
                program.terminal.notice(&notice);
            }
            if let Err(failure) = seed_file.add(&report) {
                program.terminal.notice(&format!("the failing seeds were not saved: {failure}"));
            }
        }

        if output.report.is_some() {
            let is_late = || time.is_some_and(|time| start.elapsed() >= time.total());
            let stop = || is_late() || interrupt::is_interrupted();
            examples.push(trace_examples(job, &mut report, &stop, program));
        }
        if let Some((left, share)) = time_left.as_mut().zip(time) {
            left.spend(share, start.elapsed());
        }

        result = result.and(job_result);
        if output.format != Format::Text {
            print_notices(&report, program);
        }

        // A scenario is printed when its last setting has run.
        reports.push(report);
        if reports.len() % settings.len() == 0 {
            let of_scenario = &reports[reports.len() - settings.len()..];
            result = result.and(print_text(of_scenario, output, metrics, program));
        }
    }

    result.and(finish(&reports, &examples, rows.as_ref(), output, metrics))
}

/// One example run for each cause of failures, with its scene for the HTML report. The example is
/// the shrunk run if there is one. Otherwise the failing run is repeated to record its events.
/// `stop` can end these repetitions, except that of the worst failure.
fn trace_examples(
    job: &Job<'_>,
    report: &mut SweepReport,
    stop: &(dyn Fn() -> bool + Sync),
    program: &Program<'_>,
) -> Vec<TracedFailure> {
    let mut traced = Vec::new();
    for cause in report.causes.clone() {
        let seed = cause.example.seed;
        let shrunk_from_seed = report.shrunk.contains_key(&seed).then_some(seed);
        let (file, mut run, explanation) = if let Some(shrunk) = report.shrunk.remove(&seed) {
            (shrunk.record, shrunk.report, Some(shrunk.explanation))
        } else {
            let mut repeater = Repeater::new(job.system, &job.scenario);
            if !traced.is_empty() {
                repeater.stop = stop;
            }
            let run = rerun_with_trace(repeater, report.examples[&seed].clone(), report, program);
            let explanation = if run.recording.trace.is_empty() {
                None
            } else {
                Explanation::of_first(&job.scenario, &run)
            };
            (run.file_of(job.scenario.clone()), run, explanation)
        };
        cause.replay().clone_into(&mut run.replay);

        let scene = &Scene { shrunk_from_seed, ..Scene::of(&run, explanation.as_ref()) };
        // Keep only the data of the page. The traces of many causes may not fit in memory.
        let page = RunPage { run: &run, scene, scenario: &file.to_json() };
        traced.push(to_raw_value(&page).expect("plain data can be written as JSON"));
    }
    traced
}

/// Repeats a failing run to record its events. If that fails, returns the original run. If the two
/// runs differ, that is added to `report`.
fn rerun_with_trace(
    repeater: Repeater<'_>,
    mut run: RunReport,
    report: &mut SweepReport,
    program: &Program<'_>,
) -> RunReport {
    let focus = run.conclusive_violations().next().map(|first| first.found.at);
    let options = RunOptions::default().showing(&run, focus.as_slice());
    match repeater.repeat(&mut run, &options) {
        Ok(Repetition::Same(again)) => return again,
        Ok(Repetition::CutShort(_)) => {}
        Ok(Repetition::Different) => report.add_difference(&run),
        Err(error) => program.terminal.notice(&format!("the page lacks events: {error}")),
    }
    run
}

/// The job for a scenario with one setting of `--vary`. `number` counts the settings from 1.
fn new_job<'a>(
    name: &str,
    text: &[u8],
    number: usize,
    setting: &[String],
    printed_warnings: &mut SortedSet<String>,
    arguments: &SweepArguments,
    program: &Program<'a>,
) -> Result<Job<'a>, Failure> {
    let set = [&arguments.changes.set, setting].concat();
    let (ScenarioFile { scenario, annotations }, system) = program
        .parse_scenario(name, text, &set, printed_warnings)
        .map_err(|failure| add_setting_to_error(failure, setting))?;

    // The seed file holds the seeds that have failed before, and these run first. It applies only
    // to the unchanged scenario: with other options, other seeds may fail.
    let is_unchanged = arguments.changes.without.is_empty() && set.is_empty();
    let seed_file =
        if is_unchanged && !arguments.no_remember { SeedFile::beside(name) } else { None };

    let seeds = match (arguments.seeds, arguments.time) {
        (Some(seeds), _) => seeds,
        (None, Some(_)) => UNLIMITED_SEEDS,
        (None, None) => Seeds::default(),
    };
    let options = SweepOptions {
        seeds,
        shard: arguments.shard.map(ShardChoice::shard).transpose()?,
        pool: arguments.jobs.unwrap_or_default(),
        without: arguments.changes.without.clone(),
        annotations,
        failures_max: arguments.max_failures,
        remembered: seed_file.as_ref().map_or(Ok(BTreeSet::new()), SeedFile::seeds)?,
        command: program.command_for(
            "replay",
            &files::argument(name),
            &arguments.changes.without,
            &set,
        ),
        shrinks: !arguments.no_shrink,
        failing_runs: match arguments.keep {
            Some(_) => FailingRuns::Recorded,
            None => FailingRuns::StoppedEarly,
        },
    };

    let mut folder = arguments.keep.clone().unwrap_or_else(|| FOLDER.into());
    if !setting.is_empty() {
        folder.push(format!("setting-{number}"));
    }
    let label = if setting.is_empty() {
        scenario.name.clone()
    } else {
        format!("{}, setting {number}", scenario.name)
    };

    Ok(Job {
        name: name.to_owned(),
        label,
        system,
        scenario,
        options,
        seed_file,
        setting: setting.to_vec(),
        folder,
        shown: shown_examples(arguments),
    })
}

/// The examples of failures that the outputs of this command have.
fn shown_examples(arguments: &SweepArguments) -> Shown {
    let SweepArguments { output, keep, vary, .. } = arguments;
    let writes_files = output.out.is_some() || output.report.is_some() || keep.is_some();
    if writes_files || output.format != Format::Text {
        return Shown::All;
    }

    let detail = output.verbosity.detail();
    if vary.is_empty() {
        elara_report::sweep::shown(detail)
    } else {
        elara_report::sweep::shown_of_settings(detail)
    }
}

/// Adds to an error the values of `--vary` with which it occurred, each as `PATH=VALUE`. They are
/// applied like `--set`, so an error that blames one of them as `--set` is reworded.
fn add_setting_to_error(failure: Failure, setting: &[String]) -> Failure {
    if setting.is_empty() {
        return failure;
    }

    let text = failure.to_string();
    let about_setting = text
        .strip_prefix("--set ")
        .filter(|rest| setting.iter().any(|part| rest.starts_with(&format!("{part}: "))));
    Failure::Other(match about_setting {
        Some(rest) => format!("--vary {rest}"),
        None => format!("with {}: {text}", setting.join(" ")),
    })
}

/// Processes a single event, to report an invalid setup before any scenario is swept.
fn check_setup(job: &Job<'_>) -> Result<(), Failure> {
    let Job { name, system, scenario, options, .. } = job;
    let one_event = RunOptions {
        seed: Some(options.seeds.from),
        without: options.without.clone(),
        annotations: options.annotations.clone(),
        events_max: Some(1),
        ..RunOptions::default()
    };
    run_on(*system, scenario, &one_event)
        .map_err(|error| add_setting_to_error(Failure::cannot_run(name, &error), &job.setting))?;
    Ok(())
}

/// If a JSON or CSV output needs a row for each run, returns a temporary file that collects them.
pub fn open_outputs(
    output: &SweepOutput,
    metrics: &MetricsOutput,
) -> Result<Option<RowFile>, Failure> {
    let has_rows = output.format == Format::Json || output.out.is_some() || metrics.csv.is_some();
    has_rows.then(RowFile::create).transpose()
}

/// Creates the folders of `--keep`, unless two jobs would overwrite each other's files.
fn create_keep_folders(jobs: &[Job<'_>]) -> Result<(), Failure> {
    let keeping = jobs.iter().filter(|job| job.options.failing_runs == FailingRuns::Recorded);
    let destinations = keeping.map(|job| (&*job.folder, sanitize_file_name(&job.scenario.name)));
    let destinations: SortedSet<(&Path, String)> = destinations.collect();
    // `--keep` applies to all jobs or to none, so fewer destinations than jobs means a duplicate.
    if !destinations.is_empty() && destinations.len() < jobs.len() {
        let message =
            "--keep names files after scenarios, and two have the same name; sweep them one by one";
        return Err(Failure::Other(message.into()));
    }
    destinations.iter().try_for_each(|(folder, _)| files::create_folder(folder))
}

/// Runs one scenario with all its seeds within the time limit, and adds a row for each run to
/// `rows`. Returns the results so far even if an error has ended the sweep, with that error.
fn run_job(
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

/// Prints the results of one scenario, if the format is text. `settings` has a report for each
/// combination of the values of `--vary`, or a single one without that option.
pub fn print_text(
    settings: &[SweepReport],
    output: &SweepOutput,
    metrics: &MetricsOutput,
    program: &Program<'_>,
) -> Result<(), Failure> {
    if output.format != Format::Text {
        return Ok(());
    }

    let style = program.terminal.style(output.verbosity.detail());
    Terminal::print(&match settings {
        [report] if report.setting.is_empty() => elara_report::sweep::render(report, style),
        _ => elara_report::sweep::render_settings(settings, &metrics.columns, style),
    })
}

/// Prints notices about the disabled searches and the worst causes, because JSON and XML output
/// usually goes to a file.
fn print_notices(report: &SweepReport, program: &Program<'_>) {
    let scenario = report.title();
    for sentence in &report.searches_off {
        program.terminal.notice(&format!("in {scenario}, {sentence}"));
    }

    for cause in report.causes.iter().take(NOTICES_MAX) {
        let seed = cause.example.seed;
        let commands = cause.replay_lines().join("\n  ");
        let headline = cause.headline();
        program.terminal.notice(&format!("{scenario} seed {seed}: {headline}\n  {commands}"));
    }
    let more = report.causes.len().saturating_sub(NOTICES_MAX);
    if more > 0 {
        program.terminal.notice(&format!("{more} more causes of failures in {scenario}"));
    }
}

/// A failure that the page of a sweep shows: the JSON of its [`RunPage`].
pub type TracedFailure = Box<RawValue>;

/// Writes the page, writes and prints the documents, and returns the exit code. An output that
/// fails does not keep the others from being written.
pub fn finish(
    reports: &[SweepReport],
    examples: &[Vec<TracedFailure>],
    rows: Option<&RowFile>,
    output: &SweepOutput,
    metrics: &MetricsOutput,
) -> Result<Exit, Failure> {
    let page_written = output.report.as_ref().map_or(Ok(()), |path| {
        write_page(path, &SweepPage::of(reports, &metrics.columns, examples))
    });

    let rows = || rows.expect("`open_outputs` has created it for this output");
    let json: StreamedContent<'_> = &|out| rows().write_json(reports, out);
    let write = |path: &Option<PathBuf>, content: StreamedContent<'_>| {
        path.as_ref().map_or(Ok(()), |path| files::stream_atomically(path, content))
    };
    let json_written = write(&output.out, json);
    let csv_written = write(&metrics.csv, &|out| rows().write_csv(reports, out));
    let plot_written =
        write(&metrics.plot, &|out| out.write_all(plot::of_sweeps(reports).as_bytes()));

    let printed = match output.format {
        Format::Text => Ok(()),
        Format::Json => Terminal::stream(json),
        Format::Junit => Terminal::print(&elara_report::junit::render_sweeps(reports)),
    };

    page_written.and(json_written).and(csv_written).and(plot_written).and(printed)?;
    let exits = reports.iter().map(Exit::of_sweep);
    Ok(exits.fold(Exit::AsExpected, Exit::more_severe))
}
