//! The options that look inside the program of a node.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use elara_base::primitives::ids::NodeId;
use elara_run::programs::with_call_notes;
use elara_run::report::{Event, Fact, RunReport, StackFrame};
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

/// Looks up the functions in the backtraces of a report. That is slow, so a run itself records only files and addresses.
pub fn name_functions(report: &mut RunReport) {
    let mut by_file: BTreeMap<String, Vec<&mut StackFrame>> = BTreeMap::new();
    let threads = report.symptoms.iter_mut().flat_map(|node| &mut node.symptoms.threads);
    for frame in threads.flat_map(|thread| &mut thread.backtrace) {
        by_file.entry(frame.file.clone()).or_default().push(frame);
    }
    for (file, frames) in by_file {
        let mut command = Command::new("addr2line");
        command.args(["--functions", "--demangle", "--basenames", "--exe", &file]);
        command.args(frames.iter().map(|frame| format!("{:#x}", frame.address)));
        // Without binutils, the report shows the addresses.
        let Ok(output) = command.stdin(Stdio::null()).output() else { return };
        let text = String::from_utf8_lossy(&output.stdout);
        let lines: Vec<&str> = text.lines().collect();
        for (frame, [function, line]) in frames.into_iter().zip(lines.as_chunks().0) {
            let line = line.split(" (discriminator").next().unwrap_or(line);
            frame.source = match *function {
                "??" => None,
                // A stripped file has only its exported names, and the nearest may be that of another function.
                _ if line.starts_with("??") || line.ends_with('?') => {
                    Some(format!("{file}+{:#x}, near {function}", frame.address))
                }
                _ => Some(format!("{function} ({line})")),
            };
        }
    }
}

fn node_named(name: &str, scenario: &Scenario) -> Result<NodeId, Failure> {
    let cluster = &scenario.cluster;
    cluster.nodes().find(|&node| cluster.name(node) == name).ok_or_else(|| {
        let hint = name_hint(name, cluster.nodes().map(|node| cluster.name(node)));
        Failure::Other(format!("there is no node `{name}`; {hint}"))
    })
}
