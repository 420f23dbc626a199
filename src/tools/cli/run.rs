//! `elara run` and `elara replay`.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

mod outputs;
mod replay;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Instant as WallClock;

use elara_base::primitives::time::{Instant, nanos};
use elara_explanation::Explanation;
use elara_explore::diagnosis::{Effort, add_diagnosis};
use elara_report::page::RunPage;
use elara_report::scene::Scene;
use elara_report::{Exit, page};
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::{RunReport, RunVerdict, StopCause};
use elara_run::systems::System;
use elara_run::{expand, run_explained, run_until};
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::world::fault::ConcreteFault;

use crate::arguments::program::LogArguments;
use crate::arguments::{
    Format, OutputArguments, RunArguments, ScenarioChanges, TraceFile, TraceFormat,
};
use crate::next::{self, ScenarioSource};
use crate::outputs::Kind;
use crate::program::Program;
use crate::run::outputs::{check_one_run, print_document, write_files};
pub use crate::run::outputs::{has_extension, write_page};
pub use crate::run::replay::replay;
use crate::tap::LiveOutput;
use crate::terminal::Terminal;
use crate::{Failure, debugging, export, interrupt, progress};

/// A scenario, and how to run it.
#[derive(Clone)]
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
    is_replay: bool,
}

impl Job<'_> {
    /// The file that it runs.
    fn file(&self) -> ScenarioFile {
        ScenarioFile {
            scenario: self.scenario.clone(),
            annotations: self.options.annotations.clone(),
        }
    }

    /// Whether the user's code runs inside this process.
    fn runs_user_code(&self) -> bool {
        let description = self.system.description();
        !description.host.has_processes && !description.ships_with_elara
    }

    /// Whether to explain a violation from the first run, instead of running again. A replay of the
    /// user's code does that, because a second run would repeat its output and hit its breakpoints
    /// again.
    fn is_single_run(&self) -> bool {
        self.is_replay && self.runs_user_code()
    }
}

/// A run that has been reported.
struct ReportedRun {
    run: RunReport,
    /// The explanation of the run's violation.
    explanation: Option<Explanation>,
    /// The exit code, or the error if an output file could not be written.
    exit: Result<Exit, Failure>,
}

/// Runs scenarios. All of them are read before the first one runs.
pub fn run(arguments: &RunArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let runs = if arguments.program.is_given() {
        arguments.program.test_count
    } else {
        arguments.scenarios.len() as u64
    };
    check_one_run(runs, &arguments.output, arguments.drawn.as_deref())?;

    let jobs: Vec<Job<'_>> = if arguments.program.is_given() {
        program_jobs(arguments, program)?
    } else {
        let jobs = arguments.scenarios.iter().map(|name| scenario_job(name, arguments, program));
        jobs.collect::<Result<_, _>>()?
    };

    run_each(&jobs, &arguments.output, |job| {
        let first = first_run(job, &arguments.output, program)?;
        let mut reported =
            report_run(job, first, &arguments.output, arguments.program.log, program)?;
        let drawn = write_drawn(job, &reported.run, arguments, program);
        reported.exit = reported.exit.and_then(|exit| drawn.map(|()| exit));
        Ok(reported)
    })
}

/// Runs jobs until an error or Ctrl-C. With `--format json` or `junit`, it then prints one document
/// for all jobs that have ended.
fn run_each(
    jobs: &[Job<'_>],
    output: &OutputArguments,
    run_one: impl Fn(&Job<'_>) -> Result<ReportedRun, Failure>,
) -> Result<Exit, Failure> {
    interrupt::catch_interrupts();
    let mut reports = Vec::new();
    let mut exit = Exit::AsExpected;

    let result = jobs.iter().try_for_each(|job| {
        // The first job always runs, so that there is a report. A skipped job counts as unknown.
        if interrupt::is_interrupted() && !reports.is_empty() {
            exit = exit.more_severe(Exit::Unknown);
            return Ok(());
        }
        let reported = run_one(job)?;
        reports.push((reported.run, reported.explanation));
        exit = exit.more_severe(reported.exit?);
        Ok(())
    });

    if !reports.is_empty() {
        print_document(&reports, output)?;
    }
    result.map(|()| exit)
}

/// Writes the file of `--drawn`, if that option is given: the scenario with the faults and settings
/// that its seed chose at random spelled out, and with the patterns that are off.
fn write_drawn(
    job: &Job<'_>,
    run: &RunReport,
    arguments: &RunArguments,
    program: &Program<'_>,
) -> Result<(), Failure> {
    let Some(path) = &arguments.drawn else { return Ok(()) };
    let original = &job.scenario;
    let seed = job.options.seed.unwrap_or(original.seed);
    let without = original.patterns_off_with(&job.options.without);

    // The recorded failure is only valid for the unchanged scenario.
    let is_unchanged =
        seed == original.seed && without == original.without && arguments.changes.set.is_empty();
    let mut file = run.file_of(Scenario { seed, without, ..expand(original, run) });
    if !is_unchanged {
        file.annotations.failure = None;
    }
    program.write_scenario(path, &Kind::Scenario, &file)
}

/// The jobs that run a program on each node: one for each seed.
fn program_jobs<'a>(
    arguments: &RunArguments,
    program: &Program<'a>,
) -> Result<Vec<Job<'a>>, Failure> {
    let RunArguments { program: options, scenarios: bin_arguments, changes, .. } = arguments;
    let ScenarioChanges { without, set } = changes;
    let test = options.test(bin_arguments).map_err(Failure::Other)?;
    let text = test.scenario(&program.workloads()).map_err(Failure::Other)?.to_string();
    let (file, system) = program.parse_trusted_scenario(&test.workload, text.as_bytes(), set)?;

    let command = program.command_for("run", &options.command_line(&test), without, set);
    let first_seed = arguments.seed.unwrap_or(file.scenario.seed);

    let job = |index| {
        let seed = Some(first_seed.wrapping_add(index));
        let origin = ScenarioSource::Program;
        let mut job =
            new_job(&test.workload, origin, file.clone(), system, &command, seed, arguments);
        // A program that is tried for the first time may not be deterministic, so it runs twice.
        job.check_determinism |= arguments.seed.is_none() && index == 0;
        job.options.keep_trace |= options.log.is_enabled();
        job
    };
    Ok((0..options.test_count).map(job).collect())
}

fn scenario_job<'a>(
    name: &'a str,
    arguments: &'a RunArguments,
    program: &Program<'a>,
) -> Result<Job<'a>, Failure> {
    let RunArguments { changes, seed, .. } = arguments;
    let ScenarioChanges { without, set } = changes;
    let (file, system) = program.load_scenario(name, set)?;
    let command = program.run_command(name, without, set);
    let origin = ScenarioSource::Scenario { name, without, set };
    Ok(new_job(name, origin, file, system, &command, *seed, arguments))
}

/// The job for a scenario. `command` runs it without its seed.
fn new_job<'a>(
    name: &str,
    origin: ScenarioSource<'a>,
    ScenarioFile { scenario, annotations }: ScenarioFile,
    system: &'a dyn System,
    command: &str,
    seed: Option<u64>,
    arguments: &RunArguments,
) -> Job<'a> {
    let command = format!("{command} --seed {}", seed.unwrap_or(scenario.seed));
    let without = arguments.changes.without.clone();
    let options = RunOptions { seed, without, annotations, ..run_options(&arguments.output) };
    Job {
        name: name.to_owned(),
        system,
        scenario,
        options,
        command,
        origin,
        check_determinism: arguments.output.check_determinism,
        is_replay: false,
    }
}

/// The options with which a run records all that the output files need.
fn run_options(output: &OutputArguments) -> RunOptions {
    let has_events = matches!(output.trace, Some(TraceFile { format: TraceFormat::Events(_), .. }));
    RunOptions {
        keep_trace: has_events || output.diagram.is_some() || output.report.is_some(),
        keep_events: output.logs.is_some(),
        states_from: output.report.as_ref().map(|_| Instant::ZERO),
        keep_history: output.history.is_some() || output.plot.is_some(),
        ..RunOptions::default()
    }
}

/// The first run of a job. Only this one writes the live output: system calls and packets.
struct FirstRun {
    report: RunReport,
    /// The result of writing the live output.
    written: Result<(), Failure>,
}

/// Runs a job, and meanwhile writes the system calls and packets that `output` asks for. Later
/// runs, which explain a violation or check determinism, do not write them again.
fn first_run(
    job: &Job<'_>,
    output: &OutputArguments,
    program: &Program<'_>,
) -> Result<FirstRun, Failure> {
    let live = Arc::new(LiveOutput::open(output, &job.scenario, job.system)?);
    let run = run_job(job, &RunOptions { tap: Some(live.clone()), ..job.options.clone() })?;
    let report = RunReport { replay: job.command.clone(), ..run };
    Ok(FirstRun { report, written: live.finish(&program.terminal) })
}

/// Explains a run, writes its files, and prints its report if the format is text. If the job checks
/// determinism, it first repeats the run. `log` selects the events to print from a program's run.
fn report_run(
    job: &Job<'_>,
    FirstRun { mut report, mut written }: FirstRun,
    output: &OutputArguments,
    log: LogArguments,
    program: &Program<'_>,
) -> Result<ReportedRun, Failure> {
    // All repetitions come before the report, because any of them may find a violation.
    let is_identical = job.check_determinism
        && matches!(repeat_job(job, &mut report, &job.options)?, Repetition::Same(_));
    if job.check_determinism && !is_identical && report.difference.is_none() && report.as_expected {
        report.verdict = RunVerdict::Unknown;
        report.as_expected = false;
        report.unknown_because.push("the second run was cut short, so it may differ".to_owned());
    }
    log.print(&report, &program.terminal);
    let explanation = build_explanation(job, &mut report, program);
    record_missing_states(job, &mut report, explanation.as_ref(), output.at)?;

    if report.verdict != RunVerdict::Ok || output.verbosity.verbose {
        debugging::symbolize_backtraces(job.system, &mut report);
    }
    written = written.and(write_files(job, &report, explanation.as_ref(), output));
    if let Some(folder) = &output.export {
        let exported =
            export::write_disks(job.system, &job.scenario, &report, folder, &program.terminal);
        written = written.and(exported);
    }

    if output.format == Format::Text {
        let style = program.terminal.style(output.verbosity.detail());
        let next = next::command(job.origin, &report, program);
        let text =
            elara_report::text::render(&report, explanation.as_ref(), next.as_deref(), style);
        Terminal::print(&text)?;
    }

    let exit = Exit::of(&report);
    if let Some(difference) = report.difference_notice() {
        program.terminal.notice(&difference);
    } else if is_identical {
        program.terminal.notice(&format!("2 runs, identical: digest {}", report.digest));
    }
    Ok(ReportedRun { run: report, explanation, exit: written.map(|()| exit) })
}

/// Runs a job with a progress bar, and measures the real time and the resources that it takes.
fn run_job(job: &Job<'_>, options: &RunOptions) -> Result<RunReport, Failure> {
    let start = WallClock::now();
    let length = job.scenario.duration;
    let runner = if job.is_single_run() { run_explained } else { run_until };
    let options = &RunOptions { measures_usage: true, ..options.clone() };
    let run = || runner(job.system, &job.scenario, options, &interrupt::is_interrupted);

    // A progress bar would garble the output of `--strace`.
    let prints_system_calls = options.tap.as_ref().is_some_and(|tap| tap.interest().calls);
    let result = if prints_system_calls {
        run()
    } else {
        progress::with_bar(&job.scenario.name, length, &options.progress, run)
    };

    let mut report = result.map_err(|error| Failure::cannot_run(&job.name, &error))?;
    report.wall_ns = nanos(start.elapsed());
    Ok(report)
}

fn repeater<'a>(job: &'a Job<'_>) -> Repeater<'a> {
    Repeater { system: job.system, scenario: &job.scenario, stop: &interrupt::is_interrupted }
}

/// Repeats `run` with `options`, which may record more, and tells whether both runs were the same.
/// If they differ, that is noted in `run`.
fn repeat_job(
    job: &Job<'_>,
    run: &mut RunReport,
    options: &RunOptions,
) -> Result<Repetition, Failure> {
    let length = job.scenario.duration;
    let result = progress::with_bar(&job.scenario.name, length, &options.progress, || {
        repeater(job).repeat(run, options)
    });
    result.map_err(|error| Failure::cannot_run(&job.name, &error))
}

/// Explains the first violation, or else one that is excused because the faults broke an assumption
/// of the system. That needs the trace, so a run without one is repeated, and `report` is replaced.
fn build_explanation(
    job: &Job<'_>,
    report: &mut RunReport,
    program: &Program<'_>,
) -> Option<Explanation> {
    // If reruns with small changes (variations) have decided the verdict, a known or excused
    // violation needs no explanation.
    if report.violations.is_empty() || (report.variations.is_some() && !report.fails()) {
        return None;
    }

    // An explanation of the user's nodes also shows their states, so the run must have kept them.
    let lacks_state =
        !job.is_single_run() && job.options.states_from.is_none() && job.runs_user_code();
    if report.recording.trace.is_empty() || lacks_state {
        let cannot_explain = |reason: &dyn Display| {
            program.terminal.notice(&format!("the violation cannot be explained: {reason}"));
            None
        };
        match repeat_job(job, report, &job.options.clone().explaining(report)) {
            // Events are numbered differently in a traced run, so the whole report is replaced.
            // Only the verdict stays, because it may rest on more than this run.
            Ok(Repetition::Same(traced)) => {
                *report = RunReport {
                    verdict: report.verdict,
                    as_expected: report.as_expected,
                    unknown_because: std::mem::take(&mut report.unknown_because),
                    variations: report.variations.take(),
                    ..traced
                };
            }
            Ok(Repetition::CutShort(traced)) => {
                return match traced.stopped {
                    Some(stop) if stop.cause == StopCause::Trace => cannot_explain(&stop),
                    _ => None,
                };
            }
            Ok(Repetition::Different) => return None,
            Err(failure) => return cannot_explain(&failure),
        }
    }

    let Some(mut explanation) = Explanation::of_first(&job.scenario, report) else {
        return Explanation::of_excused(&job.scenario, report);
    };
    // A diagnosis compares runs, so it proves nothing about nodes that are not deterministic.
    if report.difference.is_some() || job.is_single_run() {
        return Some(explanation);
    }

    // A file that lists what a power failure loses usually comes from `shrink` or `crash-test`.
    // Such runs are short, so the full search for a missing fsync is affordable.
    let lists_losses = job.scenario.faults.iter().any(|scheduled| match &scheduled.fault {
        ConcreteFault::PowerFailure(failure) => !failure.loses.is_empty(),
        _ => false,
    });
    let effort = if lists_losses { Effort::Whole } else { Effort::Brief };
    // Find by reruns whether the failure needs a loss of unsynced data, and add the results.
    let diagnosed = add_diagnosis(
        job.system,
        &job.scenario,
        report,
        &mut explanation,
        effort,
        &interrupt::is_interrupted,
    );
    // The violation is certain, so report it even if the diagnosis fails.
    if let Err(error) = diagnosed {
        program.terminal.notice(&format!("the search for a missing fsync has failed: {error}"));
    }
    Some(explanation)
}

/// A run records only a limited number of node states. If those at the time `at` are missing, or
/// without `at` those at a step of the explanation, this repeats the run to record them.
fn record_missing_states(
    job: &Job<'_>,
    run: &mut RunReport,
    explanation: Option<&Explanation>,
    at: Option<Instant>,
) -> Result<(), Failure> {
    let moments = match (at, explanation) {
        (Some(at), _) => vec![at],
        (None, Some(why)) => why.steps.iter().map(|step| step.at).chain([why.at]).collect(),
        (None, None) => return Ok(()),
    };

    let gaps = &run.recording.snapshot_gaps;
    if gaps.iter().any(|gap| moments.iter().any(|moment| gap.contains(moment))) {
        let options = job.options.clone().showing(run, &moments);
        if let Repetition::Same(again) = repeat_job(job, run, &options)? {
            run.recording = again.recording;
        }
    }
    Ok(())
}

/// [`Scene::of`] or [`Scene::outline`].
pub type SceneOf = fn(&RunReport, Option<&Explanation>) -> Scene;

/// Runs a scenario for the playground, and returns the JSON that `--report` would write. `scene_of`
/// builds the animation. The overrides in `set` are applied already, and only appear in commands.
pub fn page_data(
    name: &str,
    ScenarioFile { scenario, annotations }: ScenarioFile,
    system: &dyn System,
    set: &[String],
    scene_of: SceneOf,
    program: &Program<'_>,
) -> Result<String, Failure> {
    let job = Job {
        name: name.to_owned(),
        command: format!("{} --seed {}", program.run_command(name, &[], set), scenario.seed),
        system,
        scenario,
        options: RunOptions { keep_trace: true, annotations, ..RunOptions::default().explained() },
        origin: ScenarioSource::Scenario { name, without: &[], set },
        check_determinism: false,
        is_replay: false,
    };

    let mut run = RunReport { replay: job.command.clone(), ..run_job(&job, &job.options)? };
    let explanation = build_explanation(&job, &mut run, program);
    let scene = scene_of(&run, explanation.as_ref());
    let scenario = &job.file().to_json_with_defaults();
    Ok(page::data(&RunPage { run: &run, scene: &scene, scenario }))
}
