//! `elara watch`: runs scenarios again whenever something that they depend on has changed.
//!
//! Each run is a separate process. So a new build of this program is used immediately, and a change
//! ends a long run.

#![allow(clippy::disallowed_types, reason = "files have the time of the wall clock")]

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, SystemTime};
use std::{env, fs};

use clap::Args;
use elara_base::system::OptionValue;
use elara_report::Exit;
use elara_scenario::Scenario;

use crate::arguments::RunArguments;
use crate::program::Program;
use crate::terminal::Terminal;
use crate::trust::CommandSource;
use crate::{Failure, files, interrupt};

const EXAMPLES: &str = "\
Examples:
  elara watch my.json
  elara watch my.json --seed 7 --report page.html --open
  elara watch --node 'python3 node.py' -w lin-kv --node-count 5
";

/// The interval between two checks of the files. After a change, they must stay the same for this
/// time.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct WatchArguments {
    #[command(flatten)]
    pub run: RunArguments,
}

/// Runs the scenarios until Ctrl-C.
pub fn watch(arguments: &RunArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    if arguments.scenarios.iter().any(|name| name == files::STANDARD_INPUT) {
        return Err(Failure::Other("standard input does not change; name a file".into()));
    }
    let to_failure = |error| Failure::Other(format!("cannot run {} again: {error}", program.name));
    // The path is read once: after a rebuild, the operating system reports the executable as
    // deleted.
    let binary = env::current_exe().map_err(to_failure)?;
    let mut command_line: Vec<OsString> = env::args_os().skip(1).collect();
    let name = command_line.iter_mut().find(|word| *word == "watch");
    *name.expect("it is the name of this command") = "run".into();
    // Each run checks this too, because a file may change. A refusal at the start ends this
    // command.
    for name in &arguments.scenarios {
        if let Some((scenario, text)) = read_valid(name, arguments, program) {
            program.admit(
                name,
                &scenario,
                CommandSource::File { text: &text, set: &arguments.set },
            )?;
        }
    }
    interrupt::catch_interrupts_quietly();
    while !interrupt::is_interrupted() {
        let watched = watched_files(arguments, &binary, program);
        let before = versions(&watched);
        Terminal::clear();
        let mut run = Command::new(&binary);
        let mut run = run.args(&command_line).stdin(Stdio::null()).spawn().map_err(to_failure)?;
        let mut has_exited = false;
        while versions(&watched) == before && !interrupt::is_interrupted() {
            if !has_exited && let Some(status) = run.try_wait().map_err(to_failure)? {
                has_exited = true;
                // Open the page only once; the user can reload it. An invalid scenario has not
                // written a page yet.
                if status.code() != Some(Exit::BadInput as i32) {
                    command_line.retain(|word| !word.to_string_lossy().starts_with("--open"));
                }
                program
                    .terminal
                    .notice(&format!("waiting for a change of {}", join_paths(&watched)));
            }
            sleep(POLL_INTERVAL);
        }
        kill(&mut run);
        wait_until_unchanged(&watched);
    }
    Ok(Exit::AsExpected)
}

fn kill(run: &mut Child) {
    // An error means that the process has already exited.
    let _ = run.kill();
    let _ = run.wait();
}

/// A scenario and its text; `None` if it has an error, which its run reports.
fn read_valid(
    name: &str,
    arguments: &RunArguments,
    program: &Program<'_>,
) -> Option<(Scenario, Vec<u8>)> {
    let systems = program.descriptions();
    let text = files::read_scenario(name, &program.shipped).ok()?;
    Some((Scenario::parse_with(&systems, name, &text, &arguments.set).ok()?, text))
}

/// The files that a run depends on: this program, the scenarios, and the programs that they start.
fn watched_files(arguments: &RunArguments, binary: &Path, program: &Program<'_>) -> Vec<PathBuf> {
    let options = arguments
        .scenarios
        .iter()
        .filter_map(|name| read_valid(name, arguments, program))
        .flat_map(|(scenario, _)| scenario.system.options);
    let commands = options.filter_map(|(_, value)| match value {
        OptionValue::Text(command) => Some(command),
        _ => None,
    });
    let commands: Vec<String> = commands.chain(arguments.program.command()).collect();
    let words = commands.iter().flat_map(|command| command.split_whitespace());
    let words = words.map(|word| PathBuf::from(word.trim_matches(['\'', '"'])));
    // A scenario that is not there yet may be written later. Shipped ones are in this program.
    let scenarios = arguments.scenarios.iter().map(PathBuf::from);
    let scenarios = scenarios.filter(|path| !arguments.program.is_given() || path.is_file());
    let mut watched: Vec<PathBuf> = scenarios.chain(words.filter(|path| path.is_file())).collect();
    watched.push(binary.to_owned());
    watched
}

/// The modification time and the size of each file; `None` if it is missing.
fn versions(files: &[PathBuf]) -> Vec<Option<(SystemTime, u64)>> {
    let version = |path: &PathBuf| {
        let metadata = fs::metadata(path).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    files.iter().map(version).collect()
}

/// Waits until nothing changes any more, because editors and linkers write in several steps.
fn wait_until_unchanged(files: &[PathBuf]) {
    let binary = files.last().expect("this program is one of them");
    loop {
        let before = versions(files);
        sleep(POLL_INTERVAL);
        if interrupt::is_interrupted() || (versions(files) == before && binary.is_file()) {
            return;
        }
    }
}

fn join_paths(files: &[PathBuf]) -> String {
    let names: Vec<String> = files.iter().map(|path| path.display().to_string()).collect();
    names.join(", ")
}
