//! Runs a scenario with another program that was built with elara, such as an older version.
//!
//! Only the command line of that program is used, so the two may have different sources and
//! compilers.

use std::ffi::OsStr;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;

use elara_report::{Exit, trace};
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use serde_json::Value;

use crate::trust::TRUST_VARIABLE;

/// Whether this checker finds a violation when the other program runs a scenario.
pub fn fails(program: &Path, scenario: &Scenario, checker: &str) -> Result<bool, String> {
    let report = run(program, scenario, &[])?;
    let mut violations = report["violations"].as_array().into_iter().flatten();
    let is_violated = violations.any(|violation| violation["checker"] == checker);
    Ok(is_violated && report["verdict"] == "violation")
}

/// Describes where the other program's run of a scenario differs from this one, which must have its
/// trace.
pub fn describe_difference(
    program: &Path,
    scenario: &Scenario,
    here: &RunReport,
) -> Result<String, String> {
    let name = program.display();
    let file = std::env::temp_dir().join(format!("elara-{}.jsonl", std::process::id()));
    let result = run(program, scenario, &[OsStr::new("--trace"), file.as_os_str()]);
    let events = fs::read_to_string(&file);
    let _ = fs::remove_file(&file); // There is no file if the run failed.
    let there = result?;
    let events = events.map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    if there["digest"] == *here.digest {
        return Ok(format!("{name} runs it in the same way: digest {}", here.digest));
    }
    let violations = there["violations"].as_array().into_iter().flatten();
    let checkers: Vec<&str> =
        violations.filter_map(|violation| violation["checker"].as_str()).collect();
    let verdict = match &checkers[..] {
        [] => there["verdict"].as_str().unwrap_or("unknown").to_owned(),
        names => format!("{} is violated", names.join(", ")),
    };
    let difference = match first_difference(&trace::json_lines(here), &events) {
        Some((one, other)) => {
            format!("the first event that differs is\n  here:  {one}\n  there: {other}")
        }
        None => "the events are the same, but the content of messages or disks differs".to_owned(),
    };
    Ok(format!("with {name}: {verdict}; {difference}"))
}

/// The first line in which two texts differ.
fn first_difference<'a>(one: &'a str, other: &'a str) -> Option<(&'a str, &'a str)> {
    let (mut one, mut other) = (one.lines(), other.lines());
    loop {
        match (one.next(), other.next()) {
            (None, None) => return None,
            (here, there) if here == there => {}
            (here, there) => {
                let end = "the end of the run";
                return Some((here.unwrap_or(end), there.unwrap_or(end)));
            }
        }
    }
}

/// Runs a scenario with the other program, and returns its report.
fn run(program: &Path, scenario: &Scenario, extra: &[&OsStr]) -> Result<Value, String> {
    let name = program.display();
    let output = spawn_and_wait(program, scenario, extra).map_err(|error| {
        format!(
            "cannot start {name}: {error}; name a program that was built with elara, with its path"
        )
    })?;
    if output.status.code() == Some(Exit::BadInput as i32) {
        let reason = String::from_utf8_lossy(&output.stderr);
        // Notices may come before the error.
        let reason = reason.split_once("error: ").map_or(&*reason, |(_, error)| error).trim();
        return Err(format!("{name} cannot run this scenario: {reason}"));
    }
    serde_json::from_slice(&output.stdout).map_err(|_| {
        format!(
            "{name} returned no report ({}); name a program that was built with elara",
            output.status
        )
    })
}

fn spawn_and_wait(
    program: &Path,
    scenario: &Scenario,
    extra: &[&OsStr],
) -> std::io::Result<Output> {
    let mut command = Command::new(program);
    command.args(["run", "-", "--format", "json"]).args(extra);
    if !scenario.commands().is_empty() {
        // This process has admitted the scenario.
        command.env(TRUST_VARIABLE, "1");
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // Ctrl-C must only reach this program, which then shuts down cleanly.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.spawn()?;
    let mut input = child.stdin.take().expect("it is piped");
    let text = scenario.to_json();
    thread::scope(|scope| {
        // If the program does not read its input, its own error message explains why.
        thread::Builder::new().spawn_scoped(scope, move || input.write_all(text.as_bytes()))?;
        child.wait_with_output()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_differs_may_be_the_end() {
        assert_eq!(first_difference("a\nb\n", "a\nb\n"), None);
        assert_eq!(first_difference("a\nb\n", "a\nc\n"), Some(("b", "c")));
        assert_eq!(first_difference("a\n", "a\nc\n"), Some(("the end of the run", "c")));
    }
}
