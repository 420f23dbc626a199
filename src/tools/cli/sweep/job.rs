//! A scenario with the options of its sweep, checked before anything runs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use elara_base::primitives::sorted::SortedSet;
use elara_explore::causes::Shown;
use elara_explore::failure::sanitize_file_name;
use elara_explore::seeds::Seeds;
use elara_explore::sweep::{FailingRuns, SweepOptions};
use elara_explore::testing::FOLDER;
use elara_run::options::RunOptions;
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::{Scenario, ScenarioFile};

use crate::arguments::Format;
use crate::arguments::sweep::SweepArguments;
use crate::program::Program;
use crate::seed_file::SeedFile;
use crate::shard::ShardChoice;
use crate::{Failure, files};

/// The seeds if only the time is limited: more than a sweep can run in a month.
const UNLIMITED_SEEDS: Seeds = Seeds { from: 1, to: 1_000_000_000 };

/// A scenario, and how to sweep it.
pub(super) struct Job<'a> {
    /// The name that the user gave.
    pub name: String,
    /// The name on the progress bar.
    pub label: String,
    pub system: &'a dyn System,
    pub scenario: Scenario,
    pub options: SweepOptions,
    /// The file with its failing seeds, if they are saved.
    pub seed_file: Option<SeedFile>,
    /// The values of `--vary`, each as `PATH=VALUE`.
    pub setting: Vec<String>,
    /// The folder for its failures.
    pub folder: PathBuf,
    /// The examples of failures that are printed or written.
    pub shown: Shown,
}

/// The job for a scenario with one setting of `--vary`. `number` counts the settings from 1.
pub(super) fn new_job<'a>(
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
pub(super) fn check_setup(job: &Job<'_>) -> Result<(), Failure> {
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

/// Creates the folders of `--keep`, unless two jobs would overwrite each other's files.
pub(super) fn create_keep_folders(jobs: &[Job<'_>]) -> Result<(), Failure> {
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
