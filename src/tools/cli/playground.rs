//! `elara playground`: serves the playground to the user's browser.
//!
//! The page sends a [`request`] for each run. A separate process answers it: a child of the server,
//! or, on the static site, this program as WebAssembly.

pub mod branch;
mod catalog;
#[cfg(not(target_family = "wasm"))]
mod http;
mod request;
#[cfg(not(target_family = "wasm"))]
mod server;

use std::path::PathBuf;

use clap::Args;
use elara_report::{Exit, playground};

use crate::playground::catalog::Catalog;
use crate::program::Program;
use crate::terminal::Terminal;
use crate::{Failure, files};

const EXAMPLES: &str = "\
Examples:
  elara playground majority-quorum        the lesson of a pattern
  elara playground west-coast-partition   a shipped scenario
  elara playground my.json --port 8080    your own, at a fixed address
";

#[derive(Args, Debug)]
#[command(before_help = EXAMPLES)]
pub struct PlaygroundArguments {
    /// A scenario file, or the name of a pattern or of a shipped scenario; default: the first
    /// lesson
    #[arg(value_name = "SCENARIO")]
    scenario: Option<String>,
    /// The port on 127.0.0.1; default: any free one
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Print the page of the static site, around this build of the program for wasm32-wasip1
    #[arg(long, value_name = "FILE", hide = true)]
    wasm: Option<PathBuf>,
    /// Answer one request of the page, from standard input
    #[arg(long, hide = true)]
    worker: bool,
}

/// Runs `elara playground`, which serves the page on this machine. With `--worker` it answers one
/// request of that page instead, and with `--wasm` it prints a page that needs no server.
pub fn playground(arguments: &PlaygroundArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    if arguments.worker {
        return answer_request(program);
    }

    let mut catalog = Catalog::new(arguments.scenario.as_deref(), program)?;
    if let Some(path) = &arguments.wasm {
        let wasm =
            std::fs::read(path).map_err(|error| files::cannot_read(path.display(), &error))?;
        catalog.prepare_first_lesson(program)?;
        Terminal::print(&playground::render(&catalog, Some(&wasm)))?;
    } else {
        #[cfg(not(target_family = "wasm"))]
        server::serve(playground::render(&catalog, None), arguments.port, &program.terminal)?;
    }
    Ok(Exit::AsExpected)
}

/// Answers one request of the page, from standard input.
pub fn answer_request(program: &Program<'_>) -> Result<Exit, Failure> {
    request::serve_as_worker(program).map_err(|error| Failure::Other(error.to_string()))?;
    Ok(Exit::AsExpected)
}
