//! `elara shrink`: reduces a failure to its cause.

#![allow(
    clippy::disallowed_types,
    reason = "the duration is measured and limited with the wall clock"
)]

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant as WallClock};

use clap::Args;
use elara_base::primitives::time::nanos;
use elara_explore::shrink::{
    RUNS_MAX_DEFAULT, ShrinkError, ShrinkOptions, Shrunk, shrink as shrink_failure,
};
use elara_report::Exit;
use elara_report::page::RunPage;
use elara_report::scene::Scene;
use elara_report::shrink::{SavedRecord, json, text};
use elara_report::text::Detail;
use elara_run::pool::Pool;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};

use crate::arguments::sweep::{parse_jobs, parse_time};
use crate::arguments::{LIMITS, OUTPUT, ScenarioChanges, TextOrJson, parse_seed};
use crate::browser::BrowserArguments;
use crate::files::Destination;
use crate::outputs::Kind;
use crate::program::Program;
use crate::progress::ShrinkBar;
use crate::run::write_page;
use crate::terminal::Terminal;
use crate::{Failure, interrupt};

const EXAMPLES: &str = "\
Examples:
  elara shrink my.json --seed 7
  elara shrink failure.json -o shorter.json
  elara shrink west-coast-partition --without majority-quorum --checker durability
  elara shrink my.json --seed 7 --for 10m --runs 100000
";

/// The description of a result that is saved before shrinking has ended.
const CHECKPOINT_ABOUT: &str =
    "The best result so far of `elara shrink`, which has not finished. Shrink this file to go on.";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct ShrinkArguments {
    /// A scenario that fails (a file, or the name of a shipped one), or a recorded failure
    #[arg(value_name = "FILE")]
    pub file: String,
    /// The seed: a number, or a git commit hash
    #[arg(long, value_name = "N", value_parser = parse_seed, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub changes: ScenarioChanges,
    /// The checker that must find the violation; default: the one with the earliest violation, or
    /// that of a shrunk record
    #[arg(long, value_name = "CHECKER")]
    pub checker: Option<String>,
    /// Where to write the counterexample; default: a file in this folder, named after scenario,
    /// seed, patterns and checker
    #[arg(short, long, value_name = "FILE", help_heading = OUTPUT)]
    pub out: Option<PathBuf>,
    /// Write a page that shows the counterexample, as one self-contained HTML file, or only its
    /// data if the name ends in .json
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub browser: BrowserArguments,
    /// Stop after this many runs
    #[arg(
        long,
        value_name = "N",
        default_value_t = RUNS_MAX_DEFAULT,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    #[arg(help_heading = LIMITS)]
    pub runs: u64,
    /// Stop after this time, such as 60s, and keep the best result so far
    #[arg(long = "for", value_name = "TIME", value_parser = parse_time)]
    #[arg(help_heading = LIMITS)]
    pub time: Option<Duration>,
    /// How many runs in parallel; default: one for each core
    #[arg(short, long, value_name = "J", value_parser = parse_jobs)]
    #[arg(help_heading = LIMITS)]
    pub jobs: Option<Pool>,
    /// The output format
    #[arg(long, value_enum, default_value_t = TextOrJson::Text)]
    #[arg(help_heading = OUTPUT)]
    pub format: TextOrJson,
    /// Print only the violation and the name of the file
    #[arg(short, long, help_heading = OUTPUT)]
    pub quiet: bool,
}

/// Shrinks a failure, writes it to a file, and prints its explanation.
pub fn shrink(arguments: &ShrinkArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let name = &arguments.file;
    let (mut failing, system) = program.load_scenario(name, &arguments.changes.set)?;
    let scenario = &mut failing.scenario;
    scenario.seed = arguments.seed.unwrap_or(scenario.seed);
    scenario.without = scenario.patterns_off_with(&arguments.changes.without);

    let checkpoint = Mutex::new(Checkpoint::default());
    let (shrunk, elapsed) = timed_shrink(arguments, system, &failing, &checkpoint, program)?;
    let mut checkpoint = checkpoint.into_inner().expect("nothing panics with the lock");
    let file = checkpoint.write(arguments, &shrunk.file_name, &shrunk.record, program)?;

    let path_text = file.display().to_string();
    let replay = program.replay_command(&path_text);
    if let Some(page) = &arguments.report {
        write_failure_page(&shrunk, &replay, page)?;
    }

    let saved = SavedRecord { file: path_text, replay, wall_ns: nanos(elapsed) };
    let detail = if arguments.quiet { Detail::Quiet } else { Detail::Normal };
    Terminal::print(&match arguments.format {
        TextOrJson::Text => text(&shrunk, &saved, program.terminal.style(detail)),
        TextOrJson::Json => json(&shrunk, &saved),
    })?;
    Ok(Exit::AsExpected)
}

/// Writes the page of `--report` for a shrunk failure. `replay` is the command that repeats it.
fn write_failure_page(
    Shrunk { record, explanation, report, seed, .. }: &Shrunk,
    replay: &str,
    page: &Path,
) -> Result<(), Failure> {
    let run = &RunReport { replay: replay.to_owned(), ..report.clone() };
    let scene = &Scene { shrunk_from_seed: Some(*seed), ..Scene::of(run, Some(explanation)) };
    let scenario = &record.to_json();
    write_page(page, &RunPage { run, scene, scenario })
}

/// Shrinks with a progress bar, and saves the best scenario on the way. Also returns the real time
/// that it took.
fn timed_shrink(
    arguments: &ShrinkArguments,
    system: &dyn System,
    failing: &ScenarioFile,
    checkpoint: &Mutex<Checkpoint>,
    program: &Program<'_>,
) -> Result<(Shrunk, Duration), Failure> {
    let name = &arguments.file;
    interrupt::catch_interrupts();
    let start = WallClock::now();
    let bar = ShrinkBar::new(&failing.scenario.name);
    let is_out_of_time = || arguments.time.is_some_and(|time| start.elapsed() >= time);

    let options = ShrinkOptions {
        checker: arguments.checker.clone(),
        runs_max: arguments.runs,
        pool: arguments.jobs.unwrap_or_default(),
        command: original_command(arguments, failing, program),
        stop: &|| interrupt::is_interrupted() || is_out_of_time(),
        watch: &|step| {
            bar.show(step);
            let mut checkpoint = checkpoint.lock().expect("nothing panics with the lock");
            checkpoint.update(arguments, step.file_name, step.best, program);
        },
    };

    let result = shrink_failure(system, failing.clone(), &options);
    bar.clear();
    let shrunk = result.map_err(|error| {
        let message = format!("cannot shrink {name}: {error}");
        match error {
            ShrinkError::NotDeterministic(_) => Failure::NotDeterministic(message),
            _ => Failure::Other(message),
        }
    })?;
    Ok((shrunk, start.elapsed()))
}

/// The best scenario so far. It is saved to the output file, so that killing the process does not
/// lose the work.
#[derive(Default)]
struct Checkpoint {
    scenario: Option<Scenario>,
    /// The file that it was saved to.
    path: Option<PathBuf>,
    /// No write begins before this time.
    next_write: Option<WallClock>,
}

impl Checkpoint {
    /// The pause after a write, as a multiple of the time that the write took. Runs of nodes in
    /// Rust may be quicker than a write.
    const PAUSE_FACTOR: u32 = 20;

    /// Saves the smallest failing scenario so far, if it has changed. Writes are spaced out, so
    /// that they take only a small share of the time.
    fn update(
        &mut self,
        arguments: &ShrinkArguments,
        default_name: &str,
        best: &Scenario,
        program: &Program<'_>,
    ) {
        let start = WallClock::now();
        let is_due = self.next_write.is_none_or(|next| next <= start);
        // A stream such as /dev/stdout would show each version.
        let is_stream = |out: &Path| Destination::file(out).is_none();
        if !is_due
            || self.scenario.as_ref() == Some(best)
            || arguments.out.as_deref().is_some_and(is_stream)
        {
            return;
        }

        let file = Scenario { about: CHECKPOINT_ABOUT.into(), ..best.clone() }.into();
        // An error is ignored here. If it persists, the write of the final result reports it.
        let is_written = self.write(arguments, default_name, &file, program).is_ok();
        self.scenario = is_written.then(|| best.clone());
        self.next_write = Some(WallClock::now() + start.elapsed() * Self::PAUSE_FACTOR);
    }

    /// Writes a result in place of the previous one, and returns its path.
    fn write(
        &mut self,
        arguments: &ShrinkArguments,
        default_name: &str,
        file: &ScenarioFile,
        program: &Program<'_>,
    ) -> Result<PathBuf, Failure> {
        let path = match &arguments.out {
            Some(out) => {
                program.write_scenario(out, &Kind::record(arguments, out), file)?;
                out.clone()
            }
            None => program.save_record(Path::new(default_name), file, self.path.as_deref())?,
        };
        self.path = Some(path.clone());
        Ok(path)
    }
}

/// The command that found the failure.
fn original_command(
    arguments: &ShrinkArguments,
    failing: &ScenarioFile,
    program: &Program<'_>,
) -> String {
    let ShrinkArguments { file, changes, .. } = arguments;
    let ScenarioChanges { without, set } = changes;
    let ScenarioFile { scenario, annotations } = failing;
    match &annotations.failure {
        Some(failure) => failure.command.clone(),
        None => format!("{} --seed {}", program.run_command(file, without, set), scenario.seed),
    }
}
