//! The one thing that the page can ask for: a run of simulated nodes.
//!
//! Anybody may have written a request, because a link can contain a scenario. So its name is never
//! a path, and no trust of the user applies to it.

use std::io::{self, Write, stdin, stdout};

use elara_report::page;
use elara_run::options::RunOptions;
use elara_run::run_until;
use elara_scenario::Scenario;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::program::{Program, with_program_name};
use crate::{Failure, compare, run};

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PageRequest {
    pub want: Wanted,
    /// The name of a shipped scenario, or the name that `text` has in messages.
    pub name: String,
    pub text: Option<String>,
    /// Overrides, as for `--set`.
    #[serde(default)]
    pub set: Vec<String>,
}

#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wanted {
    /// The data of the page of `run`.
    Run,
    /// The data of the page of `compare`.
    Comparison,
    /// Only the verdict and the digest, which need no trace.
    Verdict,
}

impl PageRequest {
    /// The answer, as one line of JSON.
    pub fn answer(&self, program: &Program<'_>) -> Result<String, Failure> {
        let Self { want, name, text, set } = self;
        let Some(text) = text.as_deref().or_else(|| program.shipped.text(name)) else {
            return Err(Failure::Other(format!("there is no shipped scenario `{name}`")));
        };
        let scenario = Scenario::parse_with(&program.descriptions(), name, text.as_bytes(), set)?;
        let system = program.admit_simulated(name, &scenario)?;
        match want {
            Wanted::Run => run::page_data(name, (scenario, system), set, program),
            Wanted::Comparison => compare::page_data(name, text.as_bytes(), set, program),
            Wanted::Verdict => {
                let run = run_until(system, &scenario, &RunOptions::default(), &|| false)
                    .map_err(|error| Failure::cannot_run(name, &error))?;
                Ok(page::data(&json!({ "verdict": run.verdict, "digest": run.digest })))
            }
        }
    }
}

/// The answer if there is no run.
pub fn refusal(message: &str) -> String {
    json!({ "error": message }).to_string()
}

/// Reads a line with a request, and prints the answer as the last line: nodes may print too.
pub fn work(program: &Program<'_>) -> io::Result<()> {
    let mut line = String::new();
    stdin().read_line(&mut line)?;
    let request: PageRequest = serde_json::from_str(&line)?;
    // The input ends with the server, even if that is killed.
    #[cfg(not(target_family = "wasm"))]
    std::thread::Builder::new().spawn(|| {
        let _ = io::copy(&mut stdin(), &mut io::sink());
        std::process::exit(elara_report::Exit::Unknown as i32)
    })?;
    let answer = request
        .answer(program)
        .unwrap_or_else(|failure| refusal(&with_program_name(program.name, &failure.to_string())));
    writeln!(stdout(), "\n{answer}")
}
