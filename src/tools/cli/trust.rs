//! Decides whether the commands in a scenario may run. Failure files are sent around, and their
//! commands run with the rights of the user who replays them.
//!
//! The decision is about a command in a working directory, not about a file. So a file cannot claim
//! to be trusted, a user can edit its other fields, and `./node` must be accepted again in a folder
//! that came with somebody's archive.

mod store;

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, IsTerminal, Write, stderr};
use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::{env, iter};

use elara_run::programs::Programs;
use elara_run::systems::System;
use elara_scenario::systems::ShellCommand;
use elara_scenario::{ErrorLocation, Scenario, ScenarioFile};

use crate::Failure;
use crate::terminal::{Terminal, is_ci, printable};

/// With the value 1, all commands run without a question.
const TRUST_VARIABLE: &str = "ELARA_TRUST";

/// The maximal number of characters of a scenario's commands that are shown at once. More could
/// scroll their beginning off the screen.
const PAGE_SIZE: usize = 1000;

/// The maximal number of spaces in a row that are shown as they are.
const SPACES_MAX: usize = 3;

/// Where the commands of a scenario come from.
#[derive(Clone, Copy)]
pub enum CommandSource<'a> {
    /// The command line, or the scenarios that are part of this program.
    Trusted,
    /// The text of a file that anybody may have written, and the user's `--set` options.
    File { text: &'a [u8], set: &'a [String] },
}

impl CommandSource<'_> {
    /// Whether the command comes from the user or from this program, and not from a file.
    fn is_trusted(self, command: &ShellCommand) -> bool {
        let Self::File { text, set } = self else { return true };
        // A command is the user's own if its option was set by `--set`. Only the location matters,
        // so the file name and the message for `locate` are empty.
        let path = format!("system.options.{}", command.option);
        let found = ScenarioFile::locate("", text, set, &[path], "");
        found.is_ok_and(|found| matches!(found.location, ErrorLocation::Override(_)))
    }
}

/// The commands that this process may run.
#[derive(Debug, Default)]
pub struct Trust {
    /// Whether the command line has `--trust`.
    has_trust_flag: bool,
    allowed: Mutex<Vec<AllowedCommand>>,
}

#[derive(Debug)]
struct AllowedCommand {
    command: ShellCommand,
    /// Whether this process has passed it to the store, even if that failed.
    is_saved: bool,
}

impl Trust {
    /// At first, only the current directory and `PATH` are allowed.
    pub fn new(has_trust_flag: bool, systems: &[&dyn System]) -> Self {
        // A recorded failure names its working directory and `PATH`, and both need consent like
        // commands. Those of this process are safe: they select the programs that the shell would.
        let programs = systems.iter().find_map(|system| system.programs());
        let own = programs.map(Programs::own_inputs).unwrap_or_default();
        let inputs = ShellCommand::of_inputs(&own);
        let allowed = inputs.map(|command| AllowedCommand { command, is_saved: false });
        Self { has_trust_flag, allowed: Mutex::new(allowed.into()) }
    }

    /// Fails unless all shell commands of a scenario may run. The user's own always may; for new
    /// ones from a file, the user is asked. `name` is the name of that file.
    pub fn require(
        &self,
        name: &str,
        scenario: &Scenario,
        source: CommandSource<'_>,
        terminal: &Terminal,
    ) -> Result<(), Failure> {
        let mut allowed = self.allowed();
        let mut commands = scenario.commands();
        commands.retain(|command| allowed.iter().all(|known| known.command != *command));

        let from_file: Vec<&ShellCommand> =
            commands.iter().filter(|command| !source.is_trusted(command)).collect();
        if !from_file.is_empty() {
            // The commands and files of servers would fill the screen at each run.
            let is_brief = scenario.system.deployment.is_none();
            self.decide(name, &from_file, is_brief, terminal)?;
        }

        allowed.extend(
            commands.into_iter().map(|command| AllowedCommand { command, is_saved: false }),
        );
        Ok(())
    }

    /// Saves the commands of a scenario that elara has written, so that the file runs without a
    /// question. A command that this process was not allowed to run is left out: copying it must
    /// not make it trusted.
    pub fn remember(&self, scenario: &Scenario, terminal: &Terminal) {
        let commands = scenario.commands();
        for allowed in self.allowed().iter_mut() {
            if !allowed.is_saved && commands.contains(&allowed.command) {
                allowed.is_saved = true;
                save(&[&allowed.command], terminal);
            }
        }
    }

    /// Fails unless the user accepts the commands of the file `name`: by `--trust`, by the
    /// environment, by an earlier answer, or by an answer now. `is_brief` says that they are short
    /// enough to be shown even if they are accepted already.
    fn decide(
        &self,
        name: &str,
        commands: &[&ShellCommand],
        is_brief: bool,
        terminal: &Terminal,
    ) -> Result<(), Failure> {
        let listing = listing(commands);
        let preview = first_page(&listing);
        let name = visible(name);
        let (noun, pronoun) =
            if commands.len() == 1 { ("a command", "it") } else { ("commands", "them") };

        let has_variable = env::var_os(TRUST_VARIABLE).is_some_and(|value| value == "1");
        let are_stored = || commands.iter().copied().all(store::contains);
        if self.has_trust_flag || has_variable || are_stored() {
            // Show long commands only when `--trust` accepts them for the first time.
            if is_brief || (self.has_trust_flag && !are_stored()) {
                terminal.notice(&format!("{name} runs {noun}:\n{preview}"));
            }
            if self.has_trust_flag {
                save(commands, terminal);
            }
            return Ok(());
        }

        let problem = format!("{name} has {noun} that you have not accepted in this folder:");
        let question = format!(
            "A command runs with your rights, and can read your files. Run {pronoun}, now and \
             later? [y/N] "
        );
        let refusal = match ask(&problem, &listing, &question) {
            Some(true) => {
                save(commands, terminal);
                return Ok(());
            }
            Some(false) => format!("{name} was not run, because you did not answer `y`"),
            None => {
                let rest =
                    if listing.len() > PAGE_SIZE { "Read the rest in the file. " } else { "" };
                format!(
                    "{problem}\n{preview}\n{rest}If you trust {pronoun}, add --trust, or set \
                     {TRUST_VARIABLE}=1"
                )
            }
        };
        Err(Failure::Other(refusal))
    }

    fn allowed(&self) -> MutexGuard<'_, Vec<AllowedCommand>> {
        self.allowed.lock().expect("nothing panics while it has the lock")
    }
}

/// Saves commands as accepted in this folder. If that fails, the user is only asked again later, so
/// it is a notice and not an error.
fn save(commands: &[&ShellCommand], terminal: &Terminal) {
    if let Err(reason) = commands.iter().copied().try_for_each(store::add) {
        terminal.notice(&format!(
            "the command was not saved as accepted ({reason}); a file with it needs your answer, \
             or --trust"
        ));
    }
}

/// Shows the whole listing, page by page, and returns whether the user answers the question with
/// yes; `None` without a terminal. It uses `/dev/tty`, because standard input may be the scenario.
fn ask(problem: &str, mut listing: &str, question: &str) -> Option<bool> {
    // Some CI services give their jobs a terminal, on which a question would wait for ever.
    if !stderr().is_terminal() || is_ci() {
        return None;
    }

    let mut terminal =
        BufReader::new(OpenOptions::new().read(true).write(true).open("/dev/tty").ok()?);
    let mut heading = format!("{problem}\n");
    let mut prompt = |text: String| {
        // Only the first page has the heading.
        let page = std::mem::take(&mut heading) + &text;
        terminal.get_mut().write_all(printable(&page).as_bytes()).ok()?;
        let mut answer = String::new();
        terminal.read_line(&mut answer).ok().map(|_| answer)
    };

    while listing.len() > PAGE_SIZE {
        // Enter gives a newline, so an empty answer is the end of the input (Ctrl-D).
        if prompt(format!("{}; press Enter to see them ", first_page(listing)))?.is_empty() {
            return Some(false);
        }
        listing = &listing[PAGE_SIZE..];
    }
    let answer = prompt(format!("{listing}\n{question}"))?;
    Some(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}

/// Rejects an option that is also the name of a file: in a folder from somebody else, `*` may
/// expand to `--trust`, and `*.json` to a `--set` with a command.
pub fn reject_options_from_globs() -> Result<(), Failure> {
    let mut words = env::args_os().skip(1).take_while(|word| word != "--");
    let found = words.find(|word| {
        word.as_encoded_bytes().starts_with(b"--") && Path::new(word).symlink_metadata().is_ok()
    });
    let Some(word) = found else { return Ok(()) };

    let word = visible(&word.to_string_lossy());
    Err(Failure::Other(format!(
        "`{word}` is an option and also a file here, so a pattern such as * may have added it; \
         rename or remove that file"
    )))
}

/// Commands as they are shown, one in each line. The text is ASCII.
fn listing(commands: &[&ShellCommand]) -> String {
    let line = |command: &&ShellCommand| {
        format!("  {}: {}", visible(command.option), visible(&command.text))
    };
    commands.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn first_page(listing: &str) -> String {
    match listing.split_at_checked(PAGE_SIZE) {
        Some((page, rest)) if !rest.is_empty() => {
            format!("{page}\n  ... and {} more characters", rest.len())
        }
        _ => listing.to_owned(),
    }
}

/// A text as one line of printable ASCII, in which no part can hide, reorder or imitate another.
fn visible(text: &str) -> String {
    let mut shown = String::new();
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            ' ' => {
                let count = 1 + iter::from_fn(|| characters.next_if_eq(&' ')).count();
                if count <= SPACES_MAX {
                    shown += &" ".repeat(count);
                } else {
                    shown += &format!(" <{count} spaces> ");
                }
            }
            '\n' => shown += "<newline>",
            '!'..='~' => shown.push(character),
            _ => shown += &format!("<U+{:04X}>", u32::from(character)),
        }
    }
    shown
}
