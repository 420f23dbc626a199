//! `elara new --node NAME --language python`: writes a program that is a node, with a bug that can
//! be switched on.

use std::path::Path;

use clap::ValueEnum;
use elara_base::command_line::quoted;
use elara_report::Exit;

use crate::terminal::Terminal;
use crate::{Failure, files};

/// The languages with an example. Any other language works too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Language {
    /// Python 3.
    Python,
    /// Go.
    Go,
    /// JavaScript, for Node.js.
    Javascript,
}

/// One of the examples, which the tests run.
struct Example {
    extension: &'static str,
    text: &'static str,
    /// The command that runs it. `FILE` is its name, and `NAME` the same without the extension.
    run_command: &'static str,
    /// The command that builds it; empty if it needs none.
    build_command: &'static str,
    /// The arguments of `elara run` that test it.
    workload: &'static str,
    /// The argument of the program that switches its bug on.
    bug_argument: &'static str,
}

/// The bug is a missing sync, so the workload needs power failures.
const IDS_WORKLOAD: &str =
    "-w unique-ids --node-count 3 --time-limit 20 --rate 20 --nemesis power-failure";

impl Language {
    const fn example(self) -> Example {
        match self {
            Self::Python => Example {
                extension: "py",
                text: include_str!("ids.py"),
                run_command: "python3 FILE",
                build_command: "",
                workload: IDS_WORKLOAD,
                bug_argument: "no-sync",
            },
            Self::Go => Example {
                extension: "go",
                text: include_str!("ids.go"),
                run_command: "./NAME",
                build_command: "go build -o NAME FILE",
                workload: IDS_WORKLOAD,
                bug_argument: "no-sync",
            },
            Self::Javascript => Example {
                extension: "js",
                text: include_str!("store.js"),
                run_command: "node FILE",
                build_command: "",
                workload: "-w lin-kv --node-count 3 --time-limit 20 --rate 20",
                bug_argument: "everywhere",
            },
        }
    }
}

/// Writes the program, and prints what to do next.
pub fn new_program(name: &Path, language: Language, program_name: &str) -> Result<Exit, Failure> {
    let Example { extension, text, run_command, build_command, workload, bug_argument } =
        language.example();
    let path = name.with_extension(extension);
    let file = path.display().to_string();
    files::check_absent(&path)?;
    files::write_atomically(&path, text)?;

    let fill_in = |command: &str| {
        let name = path.with_extension("").display().to_string();
        command.replace("FILE", &file).replace("NAME", &name)
    };
    let command = |bug_argument: &str| {
        let node = quoted(&format!("{}{bug_argument}", fill_in(run_command)));
        format!("  {program_name} run --node {node} {workload}\n")
    };

    let build = if build_command.is_empty() {
        String::new()
    } else {
        format!("  {}\n", fill_in(build_command))
    };
    let correct = command("");
    let buggy = command(&format!(" {bug_argument}"));
    Terminal::print(&format!(
        "Wrote {file}. The last of these commands switches a bug on, and elara finds it:\n\n\
         {build}{correct}{buggy}"
    ))?;
    Ok(Exit::AsExpected)
}
