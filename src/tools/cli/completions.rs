//! `elara completions` and `elara man`: the files that clap generates from the command line.

use std::path::Path;

use clap::Args;
use clap_complete::Shell;
use clap_mangen::Man;
use elara_report::Exit;

use crate::outputs::{self, Kind};
use crate::program::{Program, command, program_name};
use crate::terminal::Terminal;
use crate::{Failure, files};

const EXAMPLES: &str = "\
Examples:
  elara completions bash > ~/.local/share/bash-completion/completions/elara
  elara completions zsh > ~/.zfunc/_elara
  elara completions fish > ~/.config/fish/completions/elara.fish
";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct CompletionsArguments {
    /// The shell
    #[arg(value_enum, value_name = "SHELL")]
    pub shell: Shell,
}

pub fn completions(
    arguments: &CompletionsArguments,
    program: &Program<'_>,
) -> Result<Exit, Failure> {
    Terminal::print(&script(arguments.shell, command(program_name(), &program.shipped)))?;
    Ok(Exit::AsExpected)
}

pub fn man(folder: &Path, program: &Program<'_>) -> Result<Exit, Failure> {
    let mut root = command(program_name(), &program.shipped).disable_help_subcommand(true);
    root.build();
    let subcommands = root.get_subcommands().filter(|command| !command.is_hide_set());
    let pages = subcommands.chain([&root]).map(|command| Man::new(command.clone()));
    let pages: Vec<_> = pages.map(|page| (folder.join(page.get_filename()), page)).collect();

    for (path, _) in &pages {
        outputs::check_replaced("man", path, &Kind::ManPage)?;
    }
    files::create_folder(folder)?;
    for (path, page) in &pages {
        outputs::stream(path, &Kind::ManPage, &|out| page.render(out))?;
    }
    Ok(Exit::AsExpected)
}

fn script(shell: Shell, mut command: clap::Command) -> String {
    let mut bytes = Vec::new();
    let name = command.get_name().to_owned();
    clap_complete::generate(shell, &mut command, name, &mut bytes);
    String::from_utf8(bytes).expect("the names of commands are text")
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, ValueEnum};

    use super::*;
    use crate::arguments::Arguments;

    #[test]
    fn each_script_has_every_command() {
        for shell in Shell::value_variants() {
            let script = script(*shell, Arguments::command());
            for command in Arguments::command().get_subcommands() {
                let name = command.get_name();
                assert!(script.contains(name), "the script for {shell} does not know {name}");
            }
            assert!(script.contains("check-determinism"), "{shell}: no options");
        }
    }
}
