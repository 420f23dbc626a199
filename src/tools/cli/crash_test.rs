//! `elara crash-test`: cuts the power at every operation of a command, or of the nodes of a
//! scenario.

#![allow(clippy::disallowed_types, reason = "the time limit is measured with the wall clock")]

use std::path::{Path, PathBuf};
use std::time::Instant as WallClock;

use elara_base::command_line::quoted;
use elara_base::node::unsynced::FileSystem;
use elara_crash_test::report::CrashReport;
use elara_crash_test::scenario::{ScenarioCrashReport, crash_test_scenario};
use elara_crash_test::search::{self as engine, CrashOptions};
use elara_crash_test::{Commands, CrashFaults};
use elara_report::crash_test::{self as report, CrashAdvice};
use elara_report::{Exit, json, junit};
use elara_run::report::RunVerdict;
use elara_scenario::ScenarioFile;
use elara_scenario::duration_text;

use crate::arguments::Format;
use crate::arguments::crash_test::{CaseArguments, CrashScenarioArguments, CrashTestArguments};
use crate::arguments::sweep::SweepOutput;
use crate::outputs::{self, Kind};
use crate::program::Program;
use crate::progress::CrashBar;
use crate::shard::ShardChoice;
use crate::terminal::Terminal;
use crate::{Failure, files, interrupt};

/// The seed if the user names none.
const DEFAULT_SEED: u64 = 1;

/// The number of names that are tried for the folder of a suggested export.
const EXPORT_NAMES_MAX: u32 = 100;

/// Tests what the arguments name, and reports the result.
pub fn crash_test(arguments: &CrashTestArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let start = WallClock::now();
    let bar = CrashBar::new();
    let stop = || {
        interrupt::is_interrupted() || arguments.time.is_some_and(|time| start.elapsed() >= time)
    };
    let options = CrashOptions {
        file_system: arguments.file_system.unwrap_or(FileSystem::Ext4),
        tears_sectors: arguments.torn_sectors,
        crashes_recovery: arguments.crash_recovery,
        injects_errors: arguments.errors,
        has_second_life: arguments.second_life,
        runs_until_stopped: arguments.time.is_some(),
        known: &arguments.known,
        shard: arguments.shard.map(ShardChoice::shard).transpose()?,
        pool: arguments.jobs.unwrap_or_default(),
        stop: &stop,
        watch: &|progress| bar.show(progress),
        ..CrashOptions::default()
    };

    if let Some(name) = &arguments.of_scenario.scenario {
        let tested = test_scenario(name, arguments, &options, program);
        bar.clear();
        let (report, advice) = tested?;
        return finish(&report, &advice, &arguments.output, program);
    }

    let commands = commands(arguments)?;
    if arguments.operations {
        let operations = engine::list_operations(&commands, &options, arguments.case.fail)
            .map_err(Failure::Other)?;
        Terminal::print(&report::render_operations(&operations))?;
        return Ok(Exit::AsExpected);
    }

    interrupt::catch_interrupts();
    let tested = test_commands(&commands, &options, arguments, program);
    bar.clear();
    let (mut report, native) = tested?;

    let command = base_command(arguments, arguments.file_system, program);
    for group in report.groups.iter_mut().chain(&mut report.known) {
        group.replay = format!("{command}{}", CaseArguments::format_options(&group.case));
    }
    // Without the `--known` options, a replay may trace a new bug back to a known one.
    for group in &mut report.groups {
        group.replay += &known_options(arguments);
    }

    let next = next_command(&report, arguments, program);
    finish(&report, &CrashAdvice { native, next }, &arguments.output, program)
}

/// Cuts the power at each operation of the nodes of the scenario `name`. Each bug that this finds
/// is written to a scenario file in the current folder, for `replay` and `shrink`.
fn test_scenario(
    name: &str,
    arguments: &CrashTestArguments,
    options: &CrashOptions<'_>,
    program: &Program<'_>,
) -> Result<(CrashReport, CrashAdvice), Failure> {
    let CrashScenarioArguments { until, without, set, .. } = &arguments.of_scenario;
    let (ScenarioFile { mut scenario, .. }, system) = program.load_scenario(name, set)?;
    scenario.seed = arguments.seed.unwrap_or(scenario.seed);
    scenario.without = scenario.patterns_off_with(without);
    let options = CrashOptions {
        file_system: arguments.file_system.unwrap_or(scenario.disk.file_system),
        tears_sectors: options.tears_sectors || !scenario.disk.tearing.is_never(),
        ..*options
    };

    interrupt::catch_interrupts();
    let ScenarioCrashReport { mut report, records } =
        crash_test_scenario(system, &scenario, *until, &options)
            .map_err(|error| Failure::Other(format!("cannot test {name}: {error}")))?;

    let mut subject = files::argument(name);
    if let Some(seed) = arguments.seed {
        subject += &format!(" --seed {seed}");
    }
    if let Some(until) = until {
        subject += &format!(" --until {}", duration_text(*until));
    }
    subject += &disk_options(arguments, arguments.file_system);

    let mut next = None;
    for (group, (mut file, mut record)) in report.groups.iter_mut().zip(records) {
        if let Some(failure) = &mut record.annotations.failure {
            failure.command = program.command_for("crash-test", &subject, without, set);
        }
        // A write error is only a notice, so that the result of a long test is not lost.
        match program.save_record(Path::new(&file), &record, None) {
            Ok(path) => file = path.display().to_string(),
            Err(problem) => program.terminal.print_failure(&problem, program.name),
        }
        group.replay = program.replay_command(&file);
        next.get_or_insert_with(|| {
            program.command_for("shrink", &files::argument(&file), &[], &[])
        });
    }
    Ok((report, CrashAdvice { native: None, next }))
}

fn commands(arguments: &CrashTestArguments) -> Result<Commands, Failure> {
    let folder = std::env::current_dir();
    let folder = folder
        .map_err(|error| Failure::Other(format!("cannot read the current folder: {error}")))?;
    Ok(Commands {
        setup: arguments.setup.clone(),
        run: arguments.run.clone().expect("clap requires a command or a scenario"),
        check: arguments.check.clone(),
        folder,
        environment: arguments.environment.clone(),
        seed: arguments.seed.unwrap_or(DEFAULT_SEED),
        faults: arguments.faults(),
    })
}

/// Tests the states of the disk that a crash of the command can leave, or only the one of `--at`.
/// If a state is exported to a folder, also returns the command that checks it without elara.
fn test_commands(
    commands: &Commands,
    options: &CrashOptions<'_>,
    arguments: &CrashTestArguments,
    program: &Program<'_>,
) -> Result<(CrashReport, Option<String>), Failure> {
    // This removes a trailing slash, because a file beside the folder is named after it.
    let export = arguments.export.as_ref().map(|folder| folder.components().collect::<PathBuf>());
    if let Some(folder) = &export {
        check_export(folder, arguments)?;
    }
    let native = export.as_deref().and_then(|folder| native_command(commands, folder));

    if let Some(case) = arguments.case.case().map_err(Failure::Other)? {
        let report = engine::replay_case(commands, options, &case, export.as_deref());
        return Ok((report.map_err(Failure::Other)?, native));
    }

    let mut report = engine::crash_test(commands, options).map_err(Failure::Other)?;
    let Some(folder) = &export else { return Ok((report, None)) };

    // An export error is only a notice, so that the result of a long test is not lost.
    let options = CrashOptions { stop: &|| false, shard: None, known: &[], ..*options };
    let first = report.groups.first().ok_or_else(|| "no state has failed".to_owned());
    match first.and_then(|group| engine::replay_case(commands, &options, &group.case, Some(folder)))
    {
        Ok(exported) => {
            report.remarks.extend(exported.remarks);
            Ok((report, native))
        }
        Err(problem) => {
            program.terminal.notice(&format!("{} was not exported: {problem}", folder.display()));
            Ok((report, None))
        }
    }
}

/// Checks that `--export` has a crash state to write, and that it would overwrite neither the
/// folder nor the file `FOLDER.stdout` beside it.
fn check_export(folder: &Path, arguments: &CrashTestArguments) -> Result<(), Failure> {
    if arguments.check.is_none() && arguments.case.at.is_none() {
        let message =
            "--export needs a state: add --check to find one that fails, or choose one with --at";
        return Err(Failure::Other(message.into()));
    }
    files::check_absent(folder)?;
    files::check_absent(&engine::printed_path(folder))?;
    files::check_writable(folder)
}

/// The shell command that runs the check on an exported folder without elara, such as
/// `(cd ./crashed && sh -c ./load) < ./crashed.stdout`. Its input is the output of the program
/// before the crash. `None` without a check.
fn native_command(commands: &Commands, folder: &Path) -> Option<String> {
    let path = |path: &Path| quoted(&Path::new(".").join(path).to_string_lossy());
    let mut words = Vec::new();
    if !commands.environment.is_empty() {
        words.push("env".to_owned());
        words.extend(commands.environment.iter().map(|variable| quoted(variable)));
    }
    words.push(format!("sh -c {}", quoted(commands.check.as_ref()?)));

    let printed = engine::printed_path(folder);
    Some(format!("(cd {} && {}) < {}", path(folder), words.join(" "), path(&printed)))
}

/// This `crash-test` command line with `file_system`, and without the options that choose crashes,
/// such as `--at` or `--errors`. Suggested commands append their own.
fn base_command(
    arguments: &CrashTestArguments,
    file_system: Option<FileSystem>,
    program: &Program<'_>,
) -> String {
    let disk = disk_options(arguments, file_system);
    format!("{} crash-test {}{disk}", program.name, arguments.subject())
}

/// The options that describe the disk, each after a space.
fn disk_options(arguments: &CrashTestArguments, file_system: Option<FileSystem>) -> String {
    let file_system = file_system.map(|chosen| format!(" --file-system {}", chosen.name()));
    let torn = if arguments.torn_sectors { " --torn-sectors" } else { "" };
    file_system.unwrap_or_default() + torn
}

/// The `--known` options, each after a space.
fn known_options(arguments: &CrashTestArguments) -> String {
    arguments
        .known
        .iter()
        .flat_map(|known| [" --known ".to_owned(), quoted(known.pattern())])
        .collect()
}

/// The command to suggest: after a failure, its export; after a pass, a harder test.
fn next_command(
    report: &CrashReport,
    arguments: &CrashTestArguments,
    program: &Program<'_>,
) -> Option<String> {
    if let Some(first) = report.groups.first() {
        if arguments.export.is_some() {
            return None;
        }
        let mut folders = (1..=EXPORT_NAMES_MAX).map(|number| match number {
            1 => PathBuf::from("crashed"),
            _ => PathBuf::from(format!("crashed-{number}")),
        });
        let folder = folders.find(|folder| check_export(folder, arguments).is_ok())?;
        return Some(format!("{} --export {}", first.replay, folder.display()));
    }

    let has_checked_all_states = arguments.check.is_some() && arguments.case.at.is_none();
    if report.verdict() != RunVerdict::Ok || !has_checked_all_states || arguments.shard.is_some() {
        return None;
    }

    // Crashes of the recovery and disk errors come first, then the weaker promises of POSIX.
    let file_system = if !arguments.crash_recovery || !arguments.errors {
        arguments.file_system
    } else if report.file_system == FileSystem::Ext4 && arguments.faults() != CrashFaults::Kill {
        Some(FileSystem::Posix)
    } else {
        return None;
    };

    let command = base_command(arguments, file_system, program) + &known_options(arguments);
    let second_life = if arguments.second_life { " --second-life" } else { "" };
    Some(format!("{command}{second_life} --crash-recovery --errors"))
}

/// Writes the page, writes and prints the report, and returns the exit code.
pub fn finish(
    report: &CrashReport,
    advice: &CrashAdvice,
    output: &SweepOutput,
    program: &Program<'_>,
) -> Result<Exit, Failure> {
    let document = json::render_crash_test(report);

    // Print the report even if a file cannot be written, and fail afterwards.
    let page_written = output.report.as_ref().map_or(Ok(()), |path| {
        let kind = Kind::page(path);
        let is_data = kind == Kind::PageData;
        let page = if is_data { document.clone() } else { report::page::render(report) };
        outputs::write(path, &kind, &page)
    });
    let json_written =
        output.out.as_ref().map_or(Ok(()), |path| outputs::write(path, &Kind::Results, &document));

    let style = program.terminal.style(output.verbosity.detail());
    Terminal::print(&match output.format {
        Format::Text => report::render(report, advice, style),
        Format::Json => document,
        Format::Junit => junit::render_crash_test(report),
    })?;
    page_written.and(json_written)?;

    // JSON and XML usually go to a file, so show the main result on standard error too.
    if output.format != Format::Text {
        if let Some(first) = report.groups.first() {
            program.terminal.notice(&format!("{}\n  {}", first.finding.conclusion, first.replay));
        }
        if let Some(native) = &advice.native {
            program.terminal.notice(&format!("check the exported folder with\n  {native}"));
        }
    }
    Ok(Exit::of_verdict(report.verdict()))
}
