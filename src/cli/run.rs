//! `elara run` and `elara replay`.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

use std::path::{Path, PathBuf};
use std::time::Instant as WallClock;

use elara_base::primitives::time::nanos;
use elara_explore::diagnosis::{DiagnosisEffort, add_diagnosis};
use elara_report::page::RunPage;
use elara_report::scene::Scene;
use elara_report::{Exit, history, page};
use elara_run::check::remarks_of;
use elara_run::inputs::changed_inputs;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict, StopCause};
use elara_run::systems::System;
use elara_run::{repeat, resolve_swarm, run_until};
use elara_scenario::Scenario;
use elara_simulation::world::fault::Fault;
use elara_story::Story;
use serde::Serialize;

use crate::arguments::program::LogArguments;
use crate::arguments::{Format, OutputArguments, ReplayArguments, RunArguments, TraceFile};
use crate::next::{self, ScenarioSource};
use crate::program::Program;
use crate::terminal::Terminal;
use crate::{Failure, debugging, export, files, interrupt, other_program, progress};

/// A scenario, and how to run it.
struct Job<'a> {
    /// The name that the user gave.
    name: String,
    system: &'a dyn System,
    scenario: Scenario,
    options: RunOptions,
    /// The command that repeats the run.
    command: String,
    origin: ScenarioSource<'a>,
    /// Whether to run twice and compare.
    check_determinism: bool,
}

/// Runs scenarios. All of them are read before the first one runs.
pub fn run(arguments: &RunArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    check_single_run(arguments)?;
    check_writable(&arguments.output, arguments.drawn.as_deref())?;
    let jobs: Vec<Job<'_>> = if arguments.program.is_given() {
        program_jobs(arguments, program)?
    } else {
        let jobs = arguments.scenarios.iter().map(|name| scenario_job(name, arguments, program));
        jobs.collect::<Result<_, _>>()?
    };
    interrupt::catch_interrupts();
    let mut reports = Vec::new();
    let mut exit = Exit::AsExpected;
    for job in &jobs {
        write_drawn(job, arguments, program)?;
        let (explained, job_exit) =
            run_and_report(job, &arguments.output, arguments.program.log, program)?;
        exit = exit.more_severe(job_exit);
        reports.push(explained);
        if interrupt::is_interrupted() && reports.len() < jobs.len() {
            exit = exit.more_severe(Exit::Unknown);
            break;
        }
    }
    print_document(&reports, &arguments.output)?;
    Ok(exit)
}

/// Replays a recorded failure, and checks that it is the same run.
pub fn replay(arguments: &ReplayArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let name = &arguments.file;
    check_writable(&arguments.output, None)?;
    let (scenario, system) = program.load_scenario(name, &[])?;
    let Some(recorded) = scenario.failure.clone() else {
        let message = format!("{name} is not a recorded failure; `elara run {name}` runs it");
        return Err(Failure::Other(message));
    };
    if let Some((node, time)) = &arguments.debug {
        return debugging::stop_for_debugger(node, *time, (&scenario, system), &program.terminal);
    }
    let options = run_options(&arguments.output);
    let command = program.replay_command(name);
    let check_determinism = arguments.output.check_determinism;
    let origin = ScenarioSource::Record(name);
    let job =
        Job { name: name.clone(), system, scenario, options, command, origin, check_determinism };
    interrupt::catch_interrupts();
    let (explained, exit) =
        run_and_report(&job, &arguments.output, LogArguments::default(), program)?;
    print_document(std::slice::from_ref(&explained), &arguments.output)?;
    let (report, _) = explained;
    if is_partial(&report) {
        return Ok(exit.more_severe(Exit::Unknown));
    }
    if let Some(binary) = &arguments.on {
        let run = run_job(&job, &traced_options(&job))?;
        let run = whole(run)?;
        let difference = other_program::describe_difference(binary, &job.scenario, &run)
            .map_err(Failure::Other)?;
        program.terminal.notice(&difference);
    }
    if report.digest == recorded.digest {
        if let Some(changes) = changed_inputs(&report) {
            program.terminal.notice(&format!("this is the recorded run, although {changes}"));
        }
        return Ok(exit);
    }
    let reason = repeat::explain_replay_mismatch(&report, &recorded, || {
        run_job(&job, &traced_options(&job)).and_then(whole)
    })?;
    program.terminal.notice(&format!("this is not the run that {name} records: {reason}"));
    Ok(Exit::NotDeterministic)
}

/// Checks the output files before the run, so that its result is not lost.
fn check_writable(output: &OutputArguments, drawn: Option<&Path>) -> Result<(), Failure> {
    output.export.as_deref().map_or(Ok(()), export::check)?;
    output.logs.as_deref().map_or(Ok(()), files::check_folder)?;
    let trace = output.trace.as_ref().map(|trace| &trace.path);
    let files = [trace, output.history.as_ref(), output.diagram.as_ref(), output.report.as_ref()];
    let mut files = files.into_iter().flatten().map(PathBuf::as_path).chain(drawn);
    files.try_for_each(files::check_writable)
}

/// Writes the scenario with the random choices of its seed, and with the patterns that are off.
fn write_drawn(
    job: &Job<'_>,
    arguments: &RunArguments,
    program: &Program<'_>,
) -> Result<(), Failure> {
    let Some(path) = &arguments.drawn else { return Ok(()) };
    let original = &job.scenario;
    let seed = job.options.seed.unwrap_or(original.seed);
    let without = original.without_also(&job.options.without);
    // The recorded failure is only valid for the unchanged scenario.
    let is_unchanged =
        seed == original.seed && without == original.without && arguments.set.is_empty();
    let failure = original.failure.clone().filter(|_| is_unchanged);
    let scenario = Scenario { seed, without, failure, ..resolve_swarm(original, seed) };
    program.write_scenario(path, &scenario)
}

fn check_single_run(arguments: &RunArguments) -> Result<(), Failure> {
    let RunArguments { program, scenarios, .. } = arguments;
    let runs = if program.is_given() { program.test_count } else { scenarios.len() as u64 };
    let output = &arguments.output;
    let files =
        [&output.history, &output.diagram, &output.report, &output.export, &arguments.drawn];
    let writes_files =
        output.trace.is_some() || output.logs.is_some() || files.iter().any(|file| file.is_some());
    if runs > 1 && writes_files {
        let message = "a file holds one run; name one scenario, or write no files";
        return Err(Failure::Other(message.into()));
    }
    Ok(())
}

/// The jobs that run a program on each node: one for each seed.
fn program_jobs<'a>(
    arguments: &RunArguments,
    program: &Program<'a>,
) -> Result<Vec<Job<'a>>, Failure> {
    let RunArguments { program: options, scenarios: rest, without, set, .. } = arguments;
    let test = options.test(rest).map_err(Failure::Other)?;
    let text = test.scenario().map_err(Failure::Other)?.to_string();
    let (scenario, system) = program.parse_own_scenario(&test.workload, text.as_bytes(), set)?;
    let command = program.run_command_for(&options.command_line(&test), without, set);
    let first_seed = arguments.seed.unwrap_or(scenario.seed);
    let job = |index| {
        let (loaded, seed) = ((scenario.clone(), system), first_seed.wrapping_add(index));
        let mut job = new_job(
            &test.workload,
            ScenarioSource::Program,
            loaded,
            &command,
            (arguments, Some(seed)),
        );
        // A program that is tried for the first time may not be deterministic, so it runs twice.
        job.check_determinism |= arguments.seed.is_none() && index == 0;
        job.options.keep_trace |= options.log.is_any();
        job
    };
    Ok((0..options.test_count).map(job).collect())
}

fn scenario_job<'a>(
    name: &'a str,
    arguments: &'a RunArguments,
    program: &Program<'a>,
) -> Result<Job<'a>, Failure> {
    let loaded = program.load_scenario(name, &arguments.set)?;
    let command = program.run_command(name, &arguments.without, &arguments.set);
    Ok(new_job(
        name,
        ScenarioSource::Scenario(name, arguments),
        loaded,
        &command,
        (arguments, arguments.seed),
    ))
}

/// The job for a scenario. `command` runs it without its seed.
fn new_job<'a>(
    name: &str,
    origin: ScenarioSource<'a>,
    (scenario, system): (Scenario, &'a dyn System),
    command: &str,
    (arguments, seed): (&RunArguments, Option<u64>),
) -> Job<'a> {
    let command = format!("{command} --seed {}", seed.unwrap_or(scenario.seed));
    let without = arguments.without.clone();
    let options = RunOptions { seed, without, ..run_options(&arguments.output) };
    let check_determinism = arguments.output.check_determinism;
    Job { name: name.to_owned(), system, scenario, options, command, origin, check_determinism }
}

fn run_options(output: &OutputArguments) -> RunOptions {
    RunOptions {
        keep_trace: output.trace.is_some() || output.diagram.is_some() || output.report.is_some(),
        keep_events: output.logs.is_some(),
        keep_history: output.history.is_some(),
        ..RunOptions::default()
    }
}

/// Runs a job, writes its files, and prints its report if the format is text.
fn run_and_report(
    job: &Job<'_>,
    output: &OutputArguments,
    log: LogArguments,
    program: &Program<'_>,
) -> Result<((RunReport, Option<Story>), Exit), Failure> {
    let mut report = run_job(job, &job.options)?;
    report.replay.clone_from(&job.command);
    if let Some(node) = &output.strace {
        let run = || run_job(job, &traced_options(job));
        debugging::print_system_calls(node, &job.scenario, &program.terminal, run)?;
    }
    log.lines(&report).for_each(|line| program.terminal.notice(&line));
    let story = build_story(job, &mut report, program)?;
    if report.verdict != RunVerdict::Ok || output.verbosity.verbose {
        debugging::name_functions(&mut report);
    }
    write_files(job, &report, story.as_ref(), output)?;
    if let Some(folder) = &output.export {
        let run = (job.system, &job.scenario, &job.options);
        export::write_disks(run, &report, folder, &program.terminal)?;
    }
    if output.format == Format::Text {
        let style = program.terminal.style(output.verbosity.detail());
        let next = next::command(job.origin, &job.scenario, &report, program);
        Terminal::print(&elara_report::text::render(
            &report,
            story.as_ref(),
            next.as_deref(),
            style,
        ))?;
    }
    let mut exit = Exit::of(&report);
    if job.check_determinism {
        exit = exit.more_severe(check_determinism(job, &report, program)?);
    }
    Ok(((report, story), exit))
}

fn run_job(job: &Job<'_>, options: &RunOptions) -> Result<RunReport, Failure> {
    let start = WallClock::now();
    let length = job.scenario.length();
    let result = progress::with_bar(&job.scenario.name, length, &options.progress, || {
        run_until(job.system, &job.scenario, options, &interrupt::is_interrupted)
    });
    let mut report = result.map_err(|error| Failure::cannot_run(&job.name, &error))?;
    report.wall_ns = nanos(start.elapsed());
    Ok(report)
}

/// Repeats a run. If the digests differ, finds the first event that differs.
fn check_determinism(
    job: &Job<'_>,
    first: &RunReport,
    program: &Program<'_>,
) -> Result<Exit, Failure> {
    let second = run_job(job, &job.options)?;
    if [first, &second].iter().any(|run| run.was_stopped_by(StopCause::Interrupted)) {
        return Ok(Exit::Unknown);
    }
    if second.digest == first.digest {
        program.terminal.notice(&format!("2 runs, identical: digest {}", first.digest));
        return Ok(Exit::AsExpected);
    }
    let digests = [&*first.digest, &*second.digest];
    let difference =
        repeat::difference(&digests, || run_job(job, &traced_options(job)).and_then(whole))?;
    let difference = difference.expect("two digests differ");
    program
        .terminal
        .notice(&format!("2 runs differ, so the nodes are not deterministic; {difference}"));
    Ok(Exit::NotDeterministic)
}

/// Whether a run has ended earlier than it would without a trace and without Ctrl-C.
pub fn is_partial(run: &RunReport) -> bool {
    run.was_stopped_by(StopCause::Interrupted) || run.was_stopped_by(StopCause::Trace)
}

/// Rejects a partial run, which would differ from any other only because it is shorter.
pub fn whole(run: RunReport) -> Result<RunReport, Failure> {
    match &run.stopped {
        Some(stop) if is_partial(&run) => {
            Err(Failure::Other(format!("cannot compare runs: {stop}")))
        }
        _ => Ok(run),
    }
}

fn traced_options(job: &Job<'_>) -> RunOptions {
    RunOptions { keep_trace: true, ..job.options.clone() }
}

/// The story of the first violation, or of one that a broken assumption explains. It needs the trace, so the run is repeated if
/// it has none.
fn build_story(
    job: &Job<'_>,
    report: &mut RunReport,
    program: &Program<'_>,
) -> Result<Option<Story>, Failure> {
    if report.violations.is_empty() {
        return Ok(None);
    }
    if report.recording.trace.is_empty() {
        let traced = run_job(job, &RunOptions { keep_events: true, ..job.options.clone() })?;
        if let Some(stop) = traced.stopped.as_ref().filter(|_| is_partial(&traced)) {
            if stop.cause == StopCause::Trace {
                program.terminal.notice(&format!("the violation cannot be explained: {stop}"));
            }
            return Ok(None);
        }
        // Events are numbered differently in a traced run, so the whole report is replaced.
        let (replay, wall_ns) = (std::mem::take(&mut report.replay), report.wall_ns);
        *report = RunReport { wall_ns, replay, ..traced };
    }
    let Some(mut story) = Story::of_first(&job.scenario, report) else {
        return Ok(Story::of_excused(&job.scenario, report));
    };
    // Losses are listed in the records of `shrink` and `crash-test`, which are short.
    let is_reduced =
        job.scenario.faults.iter().any(
            |it| matches!(&it.fault, Fault::PowerFailure(failure) if !failure.loses.is_empty()),
        );
    let effort = if is_reduced { DiagnosisEffort::Whole } else { DiagnosisEffort::Brief };
    add_diagnosis(
        job.system,
        &job.scenario,
        report,
        &mut story,
        (effort, &interrupt::is_interrupted),
    );
    Ok(Some(story))
}

fn write_files(
    job: &Job<'_>,
    report: &RunReport,
    story: Option<&Story>,
    output: &OutputArguments,
) -> Result<(), Failure> {
    write_pictures(job, report, story, output)?;
    if let Some(TraceFile { path, render }) = &output.trace {
        files::write_atomically(path, &render(report))?;
    }
    if let Some(folder) = &output.logs {
        files::create_folder(folder)?;
        for (name, log) in elara_report::logs::render(report) {
            files::write_atomically(&folder.join(format!("{name}.log")), &log)?;
        }
    }
    if let Some(path) = &output.history {
        let render = if has_extension(path, "edn") { history::edn } else { history::json_lines };
        files::write_atomically(path, &render(&report.recording.history, &remarks_of(report)))?;
    }
    Ok(())
}

/// Writes the diagram and the page of a run.
fn write_pictures(
    job: &Job<'_>,
    report: &RunReport,
    story: Option<&Story>,
    output: &OutputArguments,
) -> Result<(), Failure> {
    if output.diagram.is_none() && output.report.is_none() {
        return Ok(());
    }
    let scene = Scene::around(report, story, output.at);
    if let Some(path) = &output.diagram {
        files::write_atomically(path, &elara_report::diagram::render(report, &scene))?;
    }
    if let Some(path) = &output.report {
        let scenario = &job.scenario.to_json();
        write_page(path, &RunPage { run: report, scene: &scene, scenario })?;
    }
    Ok(())
}

/// Writes a page, or only its data if the name of the file ends in `.json`.
pub fn write_page(path: &Path, content: &impl Serialize) -> Result<(), Failure> {
    let render = if has_extension(path, "json") { page::data } else { page::render };
    files::write_atomically(path, &render(content))
}

/// The scene of a run, which must have its trace.
pub fn scene(scenario: &Scenario, report: &RunReport) -> Scene {
    Scene::of(report, Story::of_first(scenario, report).as_ref())
}

pub fn has_extension(path: &Path, expected: &str) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(expected))
}

/// Prints the JSON or XML document.
fn print_document(
    runs: &[(RunReport, Option<Story>)],
    output: &OutputArguments,
) -> Result<(), Failure> {
    match output.format {
        Format::Text => Ok(()),
        Format::Json => {
            Terminal::print(&elara_report::json::render(runs.iter().map(|(run, _)| run)))
        }
        Format::Junit => Terminal::print(&elara_report::junit::render(runs)),
    }
}
