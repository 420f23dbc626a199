//! `elara crash-test`.

#![allow(clippy::disallowed_types, reason = "the time limit is measured with the wall clock")]

mod scenario;

use std::path::{Path, PathBuf};
use std::time::Instant as WallClock;

use elara_base::command_line::quoted;
use elara_base::node::unsynced::FileSystem;
use elara_crash_test::report::{CrashCase, CrashReport};
use elara_crash_test::search::{self as engine, CrashOptions};
use elara_crash_test::{Commands, CrashFaults};
use elara_report::crash_test::{self as report, CrashAdvice};
use elara_report::{Exit, json, junit};
use elara_run::pool::Pool;
use elara_run::report::RunVerdict;

use crate::arguments::Format;
use crate::arguments::crash_test::{CaseArguments, CrashTestArguments};
use crate::arguments::sweep::SweepOutput;
use crate::program::Program;
use crate::progress::CrashBar;
use crate::run::has_extension;
use crate::shard::ShardChoice;
use crate::terminal::Terminal;
use crate::{Failure, files, interrupt};

/// The seed if the user names none.
const DEFAULT_SEED: u64 = 1;

/// Tests what the arguments name, and reports the result.
pub fn crash_test(arguments: &CrashTestArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    for path in [&arguments.output.out, &arguments.output.report].into_iter().flatten() {
        files::check_writable(path)?;
    }
    let (start, bar) = (WallClock::now(), CrashBar::new());
    let stop = || {
        interrupt::is_interrupted() || arguments.time.is_some_and(|time| start.elapsed() >= time)
    };
    let options = CrashOptions {
        file_system: arguments.file_system.unwrap_or(FileSystem::Ext4),
        tears_sectors: arguments.torn_sectors,
        crashes_recovery: arguments.crash_recovery,
        injects_errors: arguments.errors,
        has_second_life: arguments.second_life,
        goes_on: arguments.time.is_some(),
        known: &arguments.known,
        shard: arguments.shard.map(ShardChoice::shard).transpose()?,
        pool: arguments.jobs.map_or_else(Pool::default, Pool::new),
        stop: &stop,
        watch: &|progress| bar.show(progress),
        ..CrashOptions::default()
    };
    if let Some(name) = &arguments.of_scenario.scenario {
        let tested = scenario::test(name, arguments, &options, program);
        bar.clear();
        let (report, advice) = tested?;
        return finish(&report, &advice, &arguments.output, program);
    }
    let commands = commands(arguments)?;
    if arguments.steps {
        let steps =
            engine::list_steps(&commands, &options, arguments.case.fail).map_err(Failure::Other)?;
        Terminal::print(&report::render_steps(&steps))?;
        return Ok(Exit::AsExpected);
    }
    interrupt::catch_interrupts();
    let tested = test_commands(&commands, &options, arguments, program);
    bar.clear();
    let (mut report, native) = tested?;
    for group in report.groups.iter_mut().chain(&mut report.known) {
        group.replay = replay_command(&group.case, arguments, program);
    }
    // Without the patterns, a replay may trace a new mistake back to a known one.
    for group in &mut report.groups {
        group.replay += &known_options(arguments);
    }
    let next = next_command(&report, arguments, program);
    finish(&report, &CrashAdvice { native, next }, &arguments.output, program)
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

/// Tests all states or the chosen one. If a folder is exported, also returns the command that
/// checks it without elara.
fn test_commands(
    commands: &Commands,
    options: &CrashOptions<'_>,
    arguments: &CrashTestArguments,
    program: &Program<'_>,
) -> Result<(CrashReport, Option<String>), Failure> {
    // Without a slash at its end, the name of the folder is the start of that of the file beside
    // it.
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
    // The result of a long test is worth more than its export, so a problem here is only a notice.
    let options = CrashOptions { stop: &|| false, shard: None, known: &[], ..*options };
    let first = report.groups.first().ok_or_else(|| "no state has failed".to_owned());
    match first.and_then(|it| engine::replay_case(commands, &options, &it.case, Some(folder))) {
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

/// The command that runs the check on an exported folder.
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

/// The command without the options that only select states.
fn base_command(
    arguments: &CrashTestArguments,
    file_system: Option<FileSystem>,
    program: &Program<'_>,
) -> String {
    let file_system = file_system.map(|it| format!(" --file-system {}", it.name()));
    let torn = if arguments.torn_sectors { " --torn-sectors" } else { "" };
    let (name, subject) = (program.name, arguments.subject());
    format!("{name} crash-test {subject}{}{torn}", file_system.unwrap_or_default())
}

fn replay_command(
    case: &CrashCase,
    arguments: &CrashTestArguments,
    program: &Program<'_>,
) -> String {
    base_command(arguments, arguments.file_system, program) + &CaseArguments::text_of(case)
}

fn known_options(arguments: &CrashTestArguments) -> String {
    arguments.known.iter().flat_map(|it| [" --known ".to_owned(), quoted(it.pattern())]).collect()
}

/// After a failure, its export; after a pass, the harder test.
fn next_command(
    report: &CrashReport,
    arguments: &CrashTestArguments,
    program: &Program<'_>,
) -> Option<String> {
    if let Some(first) = report.groups.first() {
        let folder = (1..).map(|number| match number {
            1 => PathBuf::from("crashed"),
            _ => PathBuf::from(format!("crashed-{number}")),
        });
        let is_free = |folder: &PathBuf| check_export(folder, arguments).is_ok();
        let folder = folder.take(100).find(is_free).filter(|_| arguments.export.is_none())?;
        return Some(format!("{} --export {}", first.replay, folder.display()));
    }
    let is_whole = arguments.check.is_some() && arguments.case.at.is_none();
    if report.verdict() != RunVerdict::Ok || !is_whole || arguments.shard.is_some() {
        return None;
    }
    let file_system = match (arguments.crash_recovery && arguments.errors, report.file_system) {
        (false, _) => arguments.file_system,
        (true, FileSystem::Ext4) if arguments.faults() != CrashFaults::Kill => {
            Some(FileSystem::Posix)
        }
        (true, _) => return None,
    };
    let mut words = vec![base_command(arguments, file_system, program) + &known_options(arguments)];
    words.extend(arguments.second_life.then(|| "--second-life".to_owned()));
    Some(words.join(" ") + " --crash-recovery --errors")
}

/// Writes the page, writes and prints the report, and returns the exit code.
pub fn finish(
    report: &CrashReport,
    advice: &CrashAdvice,
    output: &SweepOutput,
    program: &Program<'_>,
) -> Result<Exit, Failure> {
    let document = json::render_crash_test(report);
    let page = output.report.as_ref().map_or(Ok(()), |path| {
        let is_data = has_extension(path, "json");
        let page = if is_data { document.clone() } else { report::page::render(report) };
        files::write_atomically(path, &page)
    });
    let file = output.out.as_ref().map_or(Ok(()), |path| files::write_atomically(path, &document));
    let style = program.terminal.style(output.verbosity.detail());
    Terminal::print(&match output.format {
        Format::Text => report::render(report, advice, style),
        Format::Json => document,
        Format::Junit => junit::render_crash_test(report),
    })?;
    page.and(file)?;
    // JSON and XML usually go to a file.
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
