//! `elara replay`: repeats a failure, and after a change of the code tells whether it is fixed.
//!
//! A *record* is a scenario file with the key `failure`, as `shrink` and `sweep --keep` write it.

use std::path::Path;

use elara_explore::failure::{failure_scenario, variation_file_name};
use elara_explore::fix::{Fix, FixJudgement, FixQuestion, Replayer, judge_fix};
use elara_explore::records::record_files;
use elara_explore::testing::FOLDER;
use elara_explore::variations::{VARIATIONS, second_bug_notice};
use elara_report::Exit;
use elara_run::RunError;
use elara_run::inputs::fingerprint;
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, RunVerdict};
use elara_run::variations::Recurrence;
use elara_scenario::{Scenario, ScenarioFile};

use crate::arguments::program::LogArguments;
use crate::arguments::{Format, OutputArguments, ReplayArguments};
use crate::next::ScenarioSource;
use crate::program::Program;
use crate::progress::{RunOutcome, SweepBar};
use crate::run::{
    FirstRun, Job, ReportedRun, check_one_run, first_run, report_run, run_each, run_options,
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

        if job.options.annotations.failure.is_some() {
            replay_record(job, output, program)
        } else {
            replay_seed(job, output, program)
        }
    })
}

/// Replays a plain seed. It has no record to compare with, so this only warns that its run may have
/// changed.
fn replay_seed(
    job: &Job<'_>,
    output: &OutputArguments,
    program: &Program<'_>,
) -> Result<ReportedRun, Failure> {
    let first = first_run(job, output, program)?;
    let run = &first.report;
    if !run.is_partial() {
        let seed_file = SeedFile::beside(&job.name);
        if let Some(notice) = seed_file.and_then(|file| file.mismatch(&fingerprint(run))) {
            program.terminal.notice(&notice);
        }
        if run.verdict == RunVerdict::Ok {
            program.terminal.notice(
                "after any change of the code or its packages, a seed is another run, so this \
                 shows no fix; for that, replay a file that `shrink` or `sweep --keep` has \
                 recorded",
            );
        }
    }
    report_run(job, first, output, LogArguments::default(), program)
}

/// Runs a record with the live output and the progress bars of the command line.
struct CommandReplayer<'a> {
    /// The job that has run last.
    job: Job<'a>,
    output: &'a OutputArguments,
    program: &'a Program<'a>,
    /// The result of writing its live output.
    written: Result<(), Failure>,
    bar: Option<SweepBar>,
}

impl Replayer for CommandReplayer<'_> {
    type Error = Failure;

    fn run(&mut self, record: &ScenarioFile) -> Result<RunReport, Failure> {
        self.job.scenario.clone_from(&record.scenario);
        self.job.options.annotations.clone_from(&record.annotations);
        let FirstRun { report, written } = first_run(&self.job, self.output, self.program)?;
        self.written = written;
        Ok(report)
    }

    fn cannot_run(&self, error: &RunError) -> Failure {
        Failure::cannot_run(&self.job.name, error)
    }

    fn notice(&self, text: &str) {
        self.program.terminal.notice(text);
    }

    fn variation_ended(&mut self, has_failed: bool) {
        let outcome = if has_failed { RunOutcome::Failed } else { RunOutcome::Passed };
        let bar = self.bar.get_or_insert_with(|| SweepBar::new("variations", None));
        bar.record_run(VARIATIONS, outcome);
    }
}

/// Replays a record, and reports whether its bug is fixed.
fn replay_record(
    job: &Job<'_>,
    output: &OutputArguments,
    program: &Program<'_>,
) -> Result<ReportedRun, Failure> {
    let stop = &interrupt::is_interrupted;
    let system = job.system;
    let question =
        FixQuestion { system, file: &job.name, record: job.file(), has_variations: true, stop };
    let mut replayer =
        CommandReplayer { job: job.clone(), output, program, written: Ok(()), bar: None };
    let fix = judge_fix(question, &mut replayer);
    let CommandReplayer { job, written, bar, .. } = replayer;
    if let Some(bar) = bar {
        bar.clear();
    }
    let Fix { judgement, record, run } = fix?;

    if matches!(judgement, FixJudgement::RunFails) && !run.is_partial() {
        let recorded = record.annotations.failure.as_ref().expect("it is a record");
        if Recurrence::in_run(&run, recorded) == Some(Recurrence::Other) {
            let verdict = Recurrence::Other.verdict("the recorded run fails", &recorded.id);
            program.terminal.notice(&verdict);
        }
        if let Some(notice) = second_bug_notice(system, &record, &run, stop) {
            program.terminal.notice(&notice);
        }
    }

    let exit = Exit::of_fix(&judgement);
    let mut reported = if let FixJudgement::VariationFails(failing) = judgement {
        report_variation(&job, *failing, run, output, program)?
    } else {
        let first = FirstRun { report: run, written };
        report_run(&job, first, output, LogArguments::default(), program)?
    };
    // The runs for the report may still find that the nodes are not deterministic.
    reported.exit = reported.exit.map(|of_report| exit.more_severe(of_report));
    Ok(reported)
}

/// Saves a failing variation, and makes it the subject of the report and the files. `replay` is the
/// recorded run, which has passed.
fn report_variation(
    job: &Job<'_>,
    (variation, failing): (Scenario, RunReport),
    replay: RunReport,
    output: &OutputArguments,
    program: &Program<'_>,
) -> Result<ReportedRun, Failure> {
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
    again.report.variations = replay.variations;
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
