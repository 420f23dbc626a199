//! The running program: its name, its systems and its terminal.
//!
//! The program `elara` has the systems that come with elara, and your own program has yours. This
//! is the only difference, so commands must take all names from here.
//!
//! A command must get the system that runs a user's scenario from [`Program::admit`], which asks
//! the user about the shell commands in a file. The playground never asks: it refuses all shell
//! commands.

use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Command, CommandFactory};
use elara_base::book::Pattern;
use elara_base::command_line::quoted;
use elara_base::primitives::sorted::SortedSet;
use elara_base::system::Description;
use elara_explore::testing::COMMAND_VARIABLE;
use elara_report::text::WIDTH;
use elara_run::systems::System;
use elara_run::warnings::{Warning, warnings};
use elara_scenario::schema::schema;
use elara_scenario::{KnownName, Scenario, ScenarioFile};
use elara_workloads::Workload;

use crate::arguments::Arguments;
use crate::outputs::{self, Kind};
use crate::shipped::Shipped;
use crate::terminal::Terminal;
use crate::trust::{CommandSource, Trust};
use crate::{Failure, files};

/// The name of the program in built-in texts.
const ELARA: &str = "elara";

/// The scenarios and patterns of the book that the examples in the help use.
const BOOK_NAMES: [&str; 4] =
    ["total-power-failure", "west-coast-partition", "majority-quorum", "pre-vote"];

/// The examples that `-h` shows.
const SHORT_EXAMPLES_MAX: usize = 2;

/// The context of every command.
pub struct Program<'a> {
    /// The beginning of the commands that it prints: its [`invocation`].
    pub name: &'static str,
    pub systems: &'a [&'a dyn System],
    pub shipped: Shipped<'a>,
    /// The path and the text of each file that `new --server` writes.
    pub server_files: &'a [(&'a str, &'a str)],
    pub terminal: Terminal,
    pub trust: Trust,
    pub records: files::Records,
    /// Whether the scenarios and their overrides come from the playground, and so are untrusted.
    pub is_playground: bool,
}

impl<'a> Program<'a> {
    pub fn descriptions(&self) -> Vec<Arc<Description>> {
        descriptions(self.systems)
    }

    pub fn workloads(&self) -> Vec<Workload> {
        elara_workloads::known(&self.descriptions())
    }

    /// The JSON Schema of scenario files.
    pub fn schema(&self) -> String {
        let custom: Vec<&str> = self
            .systems
            .iter()
            .flat_map(|system| system.properties())
            .map(|property| property.name)
            .collect();
        format!("{:#}\n", schema(&self.descriptions(), &custom))
    }

    /// Reads a scenario, applies the `--set` options in `set`, and finds the system that runs it.
    /// Fails if the user does not trust the scenario's shell commands.
    pub fn load_scenario(
        &self,
        name: &str,
        set: &[String],
    ) -> Result<(ScenarioFile, &'a dyn System), Failure> {
        let text = files::read_scenario(name, &self.shipped)?;
        self.parse_scenario(name, &text, set, &mut SortedSet::new())
    }

    /// Like [`load_scenario`](Self::load_scenario), for a text that was read already. It does not
    /// repeat the warnings in `printed`.
    pub fn parse_scenario(
        &self,
        name: &str,
        text: &[u8],
        set: &[String],
        printed: &mut SortedSet<String>,
    ) -> Result<(ScenarioFile, &'a dyn System), Failure> {
        let file = self.parse_and_warn_once(name, text, set, printed)?;
        let system = self.admit(name, &file.scenario, CommandSource::File { text, set })?;
        Ok((file, system))
    }

    /// Like [`parse_scenario`](Self::parse_scenario), for a text that was built from the command
    /// line alone. The user has typed its shell commands, so they run without a question.
    pub fn parse_trusted_scenario(
        &self,
        name: &str,
        text: &[u8],
        set: &[String],
    ) -> Result<(ScenarioFile, &'a dyn System), Failure> {
        let file = self.parse_and_warn(name, text, set)?;
        let system = self.admit(name, &file.scenario, CommandSource::Trusted)?;
        Ok((file, system))
    }

    /// Parses a scenario without printing warnings. Every command applies `--set` through this
    /// function, which marks those values as fixed, so that a swarm does not vary them.
    pub fn parse_quietly(
        &self,
        name: &str,
        text: &[u8],
        set: &[String],
    ) -> Result<ScenarioFile, Failure> {
        let mut file = ScenarioFile::parse(&self.descriptions(), name, text, set)?;
        file.scenario.mark_as_fixed(set);
        Ok(file)
    }

    /// Parses a scenario, and prints the warnings about it.
    pub fn parse_and_warn(
        &self,
        name: &str,
        text: &[u8],
        set: &[String],
    ) -> Result<ScenarioFile, Failure> {
        self.parse_and_warn_once(name, text, set, &mut SortedSet::new())
    }

    /// Parses a scenario with the `--set` options in `set`, whose values no seed may then vary.
    /// Prints the warnings that are not in `printed` yet, and adds them to it.
    fn parse_and_warn_once(
        &self,
        name: &str,
        text: &[u8],
        set: &[String],
        printed: &mut SortedSet<String>,
    ) -> Result<ScenarioFile, Failure> {
        let file = self.parse_quietly(name, text, set)?;

        for Warning { paths, message } in warnings(&file) {
            // Attach the place in the file, or the `--set` option, that the warning is about.
            let warning = ScenarioFile::locate(name, text, set, &paths, &message)?;
            if printed.insert(warning.to_string()) {
                self.terminal.warn(&warning);
            }
        }
        Ok(file)
    }

    /// The system that runs a scenario, if the user trusts the scenario's commands. It may ask the
    /// user.
    pub fn admit(
        &self,
        name: &str,
        scenario: &Scenario,
        source: CommandSource<'_>,
    ) -> Result<&'a dyn System, Failure> {
        if self.is_playground {
            return self.admit_simulated(name, scenario);
        }
        self.trust.require(name, scenario, source, &self.terminal)?;

        let mut systems = self.systems.iter().copied();
        let found = systems.find(|system| system.description().name == scenario.system.name());
        let system = found.expect("only scenarios of known systems are read");
        if let Some(notice) = system.machine_notice() {
            self.terminal.notice(notice);
        }
        Ok(system)
    }

    /// The system that runs a scenario in the playground. Anybody may have written that scenario,
    /// so it is rejected if it starts a process or names a file of this machine, even with
    /// `--trust`.
    pub fn admit_simulated(
        &self,
        name: &str,
        scenario: &Scenario,
    ) -> Result<&'a dyn System, Failure> {
        let mut simulated =
            self.systems.iter().filter(|system| !system.description().host.has_processes);
        let found = simulated.find(|system| system.description().name == scenario.system.name());
        if let Some(system) = found
            && scenario.commands().is_empty()
        {
            return Ok(*system);
        }

        let command = self.run_command(name, &[], &[]);
        Err(Failure::Other(format!(
            "{name} runs real programs, which the playground never starts; \
             `{command} --report run.html --open` shows its run"
        )))
    }

    /// Writes a scenario to the file that the user has named. Those of its shell commands that this
    /// process may run are saved as accepted, so that a replay in this working directory does not
    /// ask about them.
    pub fn write_scenario(
        &self,
        path: &Path,
        kind: &Kind,
        file: &ScenarioFile,
    ) -> Result<(), Failure> {
        outputs::write(path, kind, &file.to_json())?;
        self.trust.remember(&file.scenario, &self.terminal);
        Ok(())
    }

    /// As [`write_scenario`](Self::write_scenario), for a name that elara has chosen. Returns the
    /// path of the record, which differs from `wanted` if another file has that name. The record
    /// takes the place of `draft`, an earlier version of it.
    pub fn save_record(
        &self,
        wanted: &Path,
        record: &ScenarioFile,
        draft: Option<&Path>,
    ) -> Result<PathBuf, Failure> {
        self.save_record_text(wanted, &record.scenario, &record.to_json(), draft)
    }

    /// As [`save_record`](Self::save_record), if `json` is its text already.
    pub fn save_record_text(
        &self,
        wanted: &Path,
        scenario: &Scenario,
        json: &str,
        draft: Option<&Path>,
    ) -> Result<PathBuf, Failure> {
        let path = self.records.save(wanted, json, draft)?;
        self.trust.remember(scenario, &self.terminal);
        Ok(path)
    }

    /// Maps a synonym to the name of its pattern, unless a system has a pattern with exactly this
    /// name.
    pub fn resolve_pattern(&self, name: &str) -> String {
        match self.shipped.patterns().iter().find(|pattern| known_name(pattern).matches(name)) {
            Some(pattern) if !has_ablation(&self.descriptions(), name) => pattern.name.to_owned(),
            _ => name.to_owned(),
        }
    }

    /// The command line that runs a scenario, without its seed, such as
    /// `elara run my.json --without pre-vote --set network.loss=0.05`.
    pub fn run_command(&self, scenario: &str, without: &[String], set: &[String]) -> String {
        self.command_for("run", &files::argument(scenario), without, set)
    }

    /// A command with the options `--without` and `--set`. `target` is already quoted for a shell.
    pub fn command_for(
        &self,
        verb: &str,
        target: &str,
        without: &[String],
        set: &[String],
    ) -> String {
        let mut command = format!("{} {verb} {target}", self.name);
        for pattern in without {
            command += &format!(" --without {pattern}");
        }
        for option in set {
            command += &format!(" --set {}", quoted(option));
        }
        command
    }

    /// The command that replays a recorded failure.
    pub fn replay_command(&self, file: &str) -> String {
        format!("{} replay {}", self.name, files::argument(file))
    }
}

/// A pattern's name, with its synonyms.
pub const fn known_name(pattern: &Pattern) -> KnownName<'static> {
    KnownName { name: pattern.name, synonyms: pattern.synonyms }
}

pub fn descriptions(systems: &[&dyn System]) -> Vec<Arc<Description>> {
    systems.iter().map(|system| system.description().clone()).collect()
}

/// Whether one of the systems can switch off the pattern of this name.
pub fn has_ablation(systems: &[Arc<Description>], name: &str) -> bool {
    systems.iter().flat_map(|system| &system.ablations).any(|ablation| ablation.name == name)
}

/// The name by which this process was started.
pub fn program_name() -> &'static str {
    let path = env::args_os().next().unwrap_or_default();
    let name = Path::new(&path).file_name().unwrap_or(ELARA.as_ref()).to_string_lossy();
    let name = name.strip_suffix(env::consts::EXE_SUFFIX).unwrap_or(&name);
    // clap needs the name until the process ends.
    String::leak(name.to_owned())
}

/// The shell command that starts this program again.
pub fn invocation() -> &'static str {
    let is_elara = program_name() == ELARA;
    let path = env::args_os().next().unwrap_or_default();
    // A path would run stale code after a fix, so a crate can name a command that builds first.
    match env::var_os(COMMAND_VARIABLE) {
        Some(command) if !is_elara => command.to_string_lossy().into_owned().leak(),
        // The absolute path of an installed elara would be wrong on the reader's machine.
        _ if is_elara && Path::new(&path).has_root() => ELARA,
        _ => quoted(&path.to_string_lossy()).leak(),
    }
}

/// Replaces `elara` by the name of this program in the commands of a text.
pub fn with_program_name(program: &str, text: &str) -> String {
    text.replace("`elara ", &format!("`{program} "))
}

/// The command line of a program with these systems, without the examples that they cannot run.
pub fn command(name: &'static str, shipped: &Shipped<'_>) -> Command {
    let mut command = Arguments::command().name(name).bin_name(name);
    if name != ELARA {
        // The program's own version is unknown here.
        command = command.version(concat!("on elara ", env!("CARGO_PKG_VERSION")));
    }

    // Looking up a scenario parses it, so we do that once for all examples.
    let mut unavailable = BOOK_NAMES.to_vec();
    unavailable
        .retain(|word| !has_ablation(&shipped.systems, word) && shipped.text(word).is_none());

    let adapt = |command| with_short_help(adapt_examples(command, name, &unavailable));
    adapt(command).mut_subcommands(adapt)
}

/// Keeps the examples that the program can run, with its name in them. `-h` shows only a few.
fn adapt_examples(command: Command, name: &str, unavailable: &[&str]) -> Command {
    let Some(text) = command.get_before_help().map(ToString::to_string) else { return command };
    let is_unavailable = |word: &str| unavailable.contains(&word);
    let runnable = text.lines().filter(|line| !line.split(' ').any(is_unavailable));
    let lines: Vec<String> = runnable.map(|line| line.replace(ELARA, name)).collect();

    // The first line is the heading.
    let fitting = lines.iter().filter(|line| line.len() <= WIDTH).take(1 + SHORT_EXAMPLES_MAX);
    let short = fitting.map(String::as_str).collect::<Vec<_>>().join("\n");
    command.before_help(short).before_long_help(lines.join("\n"))
}

/// Hides the options that have a heading from `-h`, so that it fits on one screen.
fn with_short_help(command: Command) -> Command {
    command.mut_args(|option| {
        let is_rare = option.get_help_heading().is_some();
        option.hide_short_help(is_rare)
    })
}

#[cfg(test)]
mod tests {
    use elara_base::system::DEFAULT_DESCRIPTION;

    use super::*;

    #[test]
    fn your_own_program_only_shows_examples_that_it_can_run() {
        let shipped =
            Shipped { texts: &[], systems: vec![DEFAULT_DESCRIPTION.clone()], clusters: &[] };
        let mut command = command("counters", &shipped);
        let mut all_help = command.render_long_help().to_string();
        for subcommand in command.get_subcommands() {
            if let Some(examples) = subcommand.get_before_long_help() {
                all_help += &examples.to_string();
            }
        }

        let help = command.try_get_matches_from(["counters", "help", "run"]).unwrap_err();
        assert!(help.to_string().contains("Usage: counters run "), "{help}");
        assert!(all_help.contains("  counters run my.json --seed 7  "), "{all_help}");

        // Two spaces separate the command of an example from its description.
        let examples = all_help.lines().filter(|line| line.starts_with("  counters "));
        let commands = examples.filter_map(|line| line.trim().split("  ").next());
        for word in commands.flat_map(|command| command.split(' ')) {
            let file = format!("{}/../../../scenarios/{word}.json", env!("CARGO_MANIFEST_DIR"));
            let is_pattern = elara_patterns::PATTERNS.iter().any(|pattern| pattern.name == word);
            assert!(!is_pattern && !Path::new(&file).exists(), "add `{word}` to BOOK_NAMES");
        }
    }

    #[test]
    fn commands_have_the_name_of_the_program() {
        let text = "`elara list` shows them, and this elara is new";
        assert_eq!(with_program_name("own", text), "`own list` shows them, and this elara is new");
    }
}
