//! The only request that the page can make: a run of simulated nodes.
//!
//! A request is untrusted, because a link can contain a scenario. So its name is never treated as a
//! path, and the commands that the user has accepted do not apply to it.

use std::io::{self, Write, stdin, stdout};

use elara_base::primitives::time::Instant;
use elara_report::page;
use elara_report::scene::Scene;
use elara_run::options::RunOptions;
use elara_run::run_on;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::playground::branch::{Action, branch};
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
    /// Whether to leave out the events, which only the list below the animation needs.
    #[serde(default)]
    pub outline: bool,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wanted {
    /// The data of the page of `run`.
    Run,
    /// The data of the page of `compare`.
    Comparison,
    /// Only the verdict and the digest, which need no trace.
    Verdict,
    /// The text of the scenario after an action in its run. `set` only selects that run: the text
    /// has the same patterns turned off as before.
    Branch { ns: u64, action: Action },
}

impl PageRequest {
    /// Runs the scenario that the playground's page asks for, and returns the wanted result as one
    /// line of JSON.
    pub fn answer(&self, program: &Program<'_>) -> Result<String, Failure> {
        let Self { want, name, text, set, outline } = self;
        let Some(text) = text.as_deref().or_else(|| program.shipped.text(name)) else {
            return Err(Failure::Other(format!("there is no shipped scenario `{name}`")));
        };
        let parse = |set| program.parse_quietly(name, text.as_bytes(), set);
        let mut file = parse(set)?;
        // Find the scenario's system. This fails if the scenario would start real programs.
        let system = program.admit_simulated(name, &file.scenario)?;

        let scene_of = if *outline { Scene::outline } else { Scene::of };
        let run = |options| {
            run_on(system, &file.scenario, &options)
                .map_err(|error| Failure::cannot_run(name, &error))
        };
        match want {
            Wanted::Run => run::page_data(name, file, system, set, scene_of, program),
            Wanted::Comparison => compare::page_data(name, text.as_bytes(), set, scene_of, program),
            Wanted::Verdict => {
                let run = run(RunOptions::of_file(&file))?;
                Ok(page::data(&json!({ "verdict": run.verdict, "digest": run.digest })))
            }
            // The user has acted at the time `ns` of the run, and gets a scenario with that action.
            // It is parsed again without `set`, so that it keeps its own `without` and `failure`.
            Wanted::Branch { ns, action } => {
                let run = run(RunOptions { keep_events: true, ..RunOptions::of_file(&file) })?;
                let unchanged = parse(&[])?;
                file.scenario.without = unchanged.scenario.without;
                file.annotations.failure = unchanged.annotations.failure;
                let branched = branch(&file, &run, Instant::from_nanos(*ns), action)
                    .map_err(|reason| Failure::Other(format!("That is not possible: {reason}.")))?;
                Ok(json!({ "text": branched.to_json() }).to_string())
            }
        }
    }
}

/// The JSON answer that tells the page why its request has no result.
pub fn error_json(message: &str) -> String {
    json!({ "error": message }).to_string()
}

/// Reads a line with a request, and prints the answer as the last line: nodes may print too.
pub fn serve_as_worker(program: &Program<'_>) -> io::Result<()> {
    let mut line = String::new();
    stdin().read_line(&mut line)?;
    let request: PageRequest = serde_json::from_str(&line)?;

    // Exit when the server ends. That closes our input, even if the server is killed.
    #[cfg(not(target_family = "wasm"))]
    std::thread::Builder::new().spawn(|| {
        let _ = io::copy(&mut stdin(), &mut io::sink());
        std::process::exit(elara_report::Exit::Unknown as i32)
    })?;

    let answer = request.answer(program).unwrap_or_else(|failure| {
        error_json(&with_program_name(program.name, &failure.to_string()))
    });
    writeln!(stdout(), "\n{answer}")
}
