//! `elara new`: writes a scenario to start from, with comments, a node of your own, or the folder
//! of a real server.

mod server;

use std::path::{Path, PathBuf};

use clap::Args;
use elara_report::Exit;
use elara_scenario::{Scenario, ScenarioFile};
use serde_json::Value;

use crate::ablate::paired_runs;
use crate::new::server::{ExampleServer, new_server};
use crate::node::program::{Language, new_program};
use crate::node::{NODE, SERVICE, new_node};
use crate::program::Program;
use crate::terminal::Terminal;
use crate::{Failure, files};

const EXAMPLES: &str = "\
Examples:
  elara new first               write first.json
  elara new scenarios/first     write scenarios/first.json
  elara new --node my-node      write my-node/, a crate with a node of your own
  elara new --node db --async   write db/, a crate with a service on tokio
  elara new --node ids --language python
                                write ids.py, a program that is a node
  elara new --server redis      write redis/, which tests a real Redis
  elara new --server blank db   write db/, for a server of your own
";

/// The template, with comments for the user.
const SCENARIO_TEMPLATE: &str = include_str!("starting_point.json");

/// The schema beside a new scenario, for editors. Its name is hidden, so that `*.json` does not
/// match it.
const SCHEMA_FILE: &str = ".elara.schema.json";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct NewArguments {
    /// The scenario's name; the file NAME.json is written
    #[arg(value_name = "NAME", required_unless_present = "server")]
    pub name: Option<PathBuf>,
    /// Write a crate with a node of your own instead: the folder NAME
    #[arg(long)]
    pub node: bool,
    /// The node is an async service on tokio
    #[arg(long = "async", requires = "node", conflicts_with_all = ["language", "server"])]
    pub is_async: bool,
    /// The language of the node: one file is written, which `elara run --node` runs
    #[arg(long, value_enum, value_name = "NAME", requires = "node")]
    pub language: Option<Language>,
    /// Write scenarios and a client for this real server instead: the folder NAME, by default
    /// SERVER
    #[arg(long, value_enum, value_name = "SERVER", conflicts_with_all = ["node", "language"])]
    pub server: Option<ExampleServer>,
}

/// Writes the kind of starting point that the arguments choose.
pub fn new(arguments: &NewArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    if let Some(server) = arguments.server {
        return new_server(server, arguments.name.as_deref(), program);
    }
    let name = arguments.name.as_ref().expect("only a server has a default name");
    match arguments.language {
        Some(language) => new_program(name, language, program.name),
        None if arguments.is_async => new_node(name, &SERVICE),
        None if arguments.node => new_node(name, &NODE),
        None => new_scenario(name, program),
    }
}

/// Writes a scenario and its schema, and prints what to do next.
fn new_scenario(name: &Path, program: &Program<'_>) -> Result<Exit, Failure> {
    let path = with_json_extension(name);
    let file = path.display().to_string();
    files::check_absent(&path)?;

    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let systems = program.descriptions();
    let text = with_schema(&scenario_text(&name, program)?);
    let content = ScenarioFile::parse(&systems, &file, text.as_bytes(), &[])?;
    files::write_atomically(&path, &text)?;
    write_schema(&path.with_file_name(SCHEMA_FILE), program)?;

    let run = program.run_command(&file, &[], &[]);
    let mut next = vec![run.clone(), format!("{run} --seed 7")];
    if let Some(pair) = content.annotations.ablations.first() {
        next.push(program.run_command(&file, &pair.off, &[]));
    }
    next.push(format!("{} sweep {} --seeds 1000", program.name, files::argument(&file)));
    let next = next.join("\n  ");
    Terminal::print(&format!(
        "Wrote {file}. Editors explain and check it with {SCHEMA_FILE}. Try:\n\n  {next}\n"
    ))?;
    Ok(Exit::AsExpected)
}

/// Writes the schema, unless its file exists: the scenarios of a folder share it, and the user may
/// have changed it.
fn write_schema(path: &Path, program: &Program<'_>) -> Result<(), Failure> {
    let schema = program.schema();
    if files::check_absent(path).is_ok() {
        return files::write_atomically(path, &schema);
    }

    let old = files::read_text(path, schema.len() as u64);
    if !old.is_ok_and(|old| old == Some(schema)) {
        let file = files::argument(&path.display().to_string());
        program.terminal.notice(&format!(
            "{file} differs from this program's schema, and is kept; `{} schema > {file}` \
             replaces it",
            program.name
        ));
    }
    Ok(())
}

fn with_json_extension(name: &Path) -> PathBuf {
    let mut path = name.as_os_str().to_owned();
    if name.extension().is_none_or(|ending| ending != "json") {
        path.push(".json");
    }
    path.into()
}

/// Inserts `$schema` as the first key of a scenario's text, so that editors can check the file.
fn with_schema(scenario: &str) -> String {
    // Editors resolve the path relative to the file only if it begins with a dot.
    let schema = format!("{{\n  \"$schema\": \"./{SCHEMA_FILE}\",\n");
    scenario.replacen("{\n", &schema, 1)
}

/// The commented template if the program has its system, or else the default scenario of the
/// program's first cluster.
fn scenario_text(name: &str, program: &Program<'_>) -> Result<String, Failure> {
    if ScenarioFile::parse(&program.descriptions(), "", SCENARIO_TEMPLATE.as_bytes(), &[]).is_ok() {
        return Ok(SCENARIO_TEMPLATE.replacen("\"NAME\"", &Value::from(name).to_string(), 1));
    }

    let Some((system, default)) = program.shipped.first_default_scenario() else {
        let problem = "this program has no system for which a scenario could be written";
        return Err(Failure::Other(format!("{problem}; use `--server` or `--node`")));
    };
    let mut file = ScenarioFile::from(Scenario { name: name.to_owned(), ..default? });
    file.annotations.ablations = paired_runs(system, &file.scenario);
    Ok(file.to_json())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json_extension_is_optional() {
        for name in ["a/first", "a/first.json"] {
            assert_eq!(with_json_extension(Path::new(name)), Path::new("a/first.json"));
        }
        assert_eq!(with_json_extension(Path::new("v1.2")), Path::new("v1.2.json"));
    }
}
