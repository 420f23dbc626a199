//! The options that look inside the program of a node.

use std::time::Duration;
use std::{io, thread};

use elara_base::node::Detached;
use elara_base::primitives::time::Instant;
use elara_report::Exit;
use elara_run::detach_at;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_scenario::{Scenario, duration_text};

use crate::tap::check_machine_name;
use crate::terminal::Terminal;
use crate::{Failure, interrupt};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Looks up the functions in the backtraces of a report. That is slow, so a run itself records only
/// files and addresses.
pub fn symbolize_backtraces(system: &dyn System, report: &mut RunReport) {
    let Some(programs) = system.programs() else { return };
    let threads = report.symptoms.iter_mut().flat_map(|node| &mut node.symptoms.threads);
    programs.name_frames(threads.flat_map(|thread| &mut thread.backtrace).collect());
}

/// Runs a scenario up to `time`, and keeps the processes of the node `name` stopped until the user
/// has finished with them.
pub fn stop_for_debugger(
    name: &str,
    time: Instant,
    scenario: &Scenario,
    system: &dyn System,
    terminal: &Terminal,
) -> Result<Exit, Failure> {
    if !system.description().host.has_processes {
        return Err(Failure::Other(format!(
            "`--debug` is only for real programs, and these nodes run inside this process; start \
             the replay in a debugger, or see the state of {name} with `--report run.html --at {}`",
            duration_text(time.since(Instant::ZERO))
        )));
    }
    check_machine_name(name, scenario)?;

    // Run until `time`, and detach from the node's processes so that a debugger can attach.
    let debug = |detached| wait_for_debugger(name, time, detached, terminal);
    detach_at(system, scenario, name, time, debug)
        .map_err(|error| Failure::cannot_run(&scenario.name, &error))?
}

/// Says how to attach to the processes that the node `name` has at `time`, and waits for the user.
fn wait_for_debugger(
    name: &str,
    time: Instant,
    detached: Option<Detached>,
    terminal: &Terminal,
) -> Result<Exit, Failure> {
    let Some(detached) = detached else {
        return Err(Failure::Other(format!(
            "{name} runs no program at {time}; if it is down or the run is over by then, choose an \
             earlier time"
        )));
    };

    interrupt::catch_interrupts_quietly();
    terminal
        .notice(&format!("{name} is stopped at {time}; attach to a process in another terminal"));
    for (id, command) in &detached.processes {
        Terminal::print(&format!("gdb -p {id}  # {command}\n"))?;
    }
    terminal.notice(
        "if that is not permitted (see `sysctl kernel.yama.ptrace_scope`), try it with `sudo`",
    );
    terminal.notice("when you have left the debugger, press Enter or Ctrl-C to kill the processes");

    #[allow(clippy::disallowed_methods, reason = "the run is over, and Ctrl-C does not end a read")]
    let reader = thread::Builder::new().spawn(|| io::stdin().read_line(&mut String::new()));
    let reader = reader.map_err(|error| {
        Failure::Other(format!("cannot start a thread: {error}; raise `ulimit -u`"))
    })?;
    while !reader.is_finished() && !interrupt::is_interrupted() {
        thread::sleep(POLL_INTERVAL);
    }
    Ok(Exit::AsExpected)
}
