//! The options that look inside the program of a node.

use elara_base::primitives::ids::NodeId;
use elara_run::programs::with_call_notes;
use elara_run::report::{Event, Fact, RunReport};
use elara_scenario::{Scenario, name_hint};

use crate::Failure;
use crate::run::is_partial;
use crate::terminal::Terminal;

/// The value of `--strace` without a node. No node has this name.
pub const ALL_NODES: &str = "*";

/// Prints the system calls of a node. `run` must keep its trace. It is a run of its own, because the many notes may fill the
/// trace, which would change the verdict.
pub fn print_system_calls(
    name: &str,
    scenario: &Scenario,
    terminal: &Terminal,
    run: impl FnOnce() -> Result<RunReport, Failure>,
) -> Result<(), Failure> {
    let node = (name != ALL_NODES).then(|| node_named(name, scenario)).transpose()?;
    let run = with_call_notes(run)?;
    let is_wanted = |event: &&Event| {
        let Fact::Note(note) = &event.fact else { return false };
        let is_call = note.text.starts_with("calls ") || note.text.starts_with("resumes ");
        is_call && (node.is_none() || event.node == node)
    };
    let words = run.words();
    for event in run.recording.trace.iter().filter(is_wanted) {
        terminal.notice(&format!("{} {}", event.at, words.sentence(event)));
    }
    if let Some(stop) = run.stopped.as_ref().filter(|_| is_partial(&run)) {
        terminal.notice(&format!("later system calls are missing: {stop}"));
    }
    Ok(())
}

fn node_named(name: &str, scenario: &Scenario) -> Result<NodeId, Failure> {
    let cluster = &scenario.cluster;
    cluster.nodes().find(|&node| cluster.name(node) == name).ok_or_else(|| {
        let hint = name_hint(name, cluster.nodes().map(|node| cluster.name(node)));
        Failure::Other(format!("there is no node `{name}`; {hint}"))
    })
}
