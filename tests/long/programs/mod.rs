//! Programs in other languages as nodes.

mod blank_server;
mod bounds;
mod commands;
mod causes;
mod check_command;
mod containment;
mod crash_errors;
mod crash_model;
mod crash_search;
mod databases;
mod debugging;
mod deployment;
mod elsewhere;
mod everyday;
mod evidence;
mod files;
mod first_disks;
mod host_errors;
mod idioms;
mod maelstrom;
mod notices;
mod orphans;
mod processes;
mod processor;
mod recovery;
mod server_faults;
mod server_swarms;
mod server_explanations;
mod servers;
mod shrinking;
mod stuck_programs;
mod threads;
mod traffic;
mod verdicts;
mod workloads;

use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use elara_cli::maelstrom::Test;
use elara_process::systems::programs;
use elara_process::with_computation_limit;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_on;
use elara_scenario::{Scenario, ScenarioFile};
use support::needs;

/// The option for a test that needs only the verdict of a run. Without room for a trace, elara
/// neither repeats a violation nor diagnoses it, which may take 100 runs. The nightly build does.
fn verdict_only() -> &'static str {
    effort::sample_size(" --set limits.trace=1", "")
}

/// Fails if this machine cannot run the command as a node. Otherwise returns it, with the
/// interpreter itself in place of `python3`. That name may be a script that chooses among versions,
/// which takes far longer than a node.
fn runnable(command: &str) -> String {
    static PYTHON: LazyLock<String> = LazyLock::new(|| {
        let output =
            Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
        String::from_utf8(output.expect("python3 is installed").stdout).expect("it is a path")
    });

    needs::ptrace();
    let (language, arguments) = command.split_once(' ').expect("a command has arguments");
    if language != "sh" {
        needs::tool(language);
    }
    match language {
        "python3" => format!("{} -S {arguments}", PYTHON.trim_end()),
        _ => command.to_owned(),
    }
}

/// Runs a program on three nodes.
pub fn run(command: &str, workload: &str, set: &[&str]) -> RunReport {
    let test = Test {
        nodes: 3,
        clients: Some(6),
        time_limit: Duration::from_secs(6),
        rate: 50.0,
        latency: Duration::from_millis(5),
        ..Test::new(&runnable(command), workload)
    };

    let text =
        test.scenario(&elara_workloads::known(&[])).expect("the workload exists").to_string();
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    run_with(&parse(&text, &set), &RunOptions { keep_history: true, ..RunOptions::default() })
}

/// A valid scenario of programs or servers, with these values of `--set`.
fn parse(text: &str, set: &[String]) -> Scenario {
    let known: Vec<_> = programs().into_iter().map(|system| system.description().clone()).collect();
    let scenario = ScenarioFile::parse(&known, "s.json", text.as_bytes(), set);
    scenario.unwrap_or_else(|error| panic!("{error}")).scenario
}

/// Makes one run on this thread. The command line would repeat one that fails, to explain it.
fn run_with(scenario: &Scenario, options: &RunOptions) -> RunReport {
    let system =
        programs().into_iter().find(|system| system.description().name == scenario.system.name());
    let report = run_on(system.expect("it is known"), scenario, options);
    report.unwrap_or_else(|error| panic!("{error}"))
}

/// Runs a program that computes without end. Only the nightly build waits for elara's real limit.
fn run_endless(scenario: &Scenario) -> RunReport {
    let run = || run_with(scenario, &RunOptions::default());
    match effort::sample_size(Some(Duration::from_millis(500)), None) {
        Some(limit) => with_computation_limit(limit, run),
        None => run(),
    }
}
