//! Carries out the faults inside a machine: on its processes, on its connections, or by a command.
//!
//! A *pause* stops whole processes with `SIGSTOP`. A *stall* holds only one thread: the kernel
//! catches it later, at one of its system calls.

use std::time::Duration;

use elara_base::node::intervention::{Intervention, InterventionOrder, InterventionResult};
use elara_base::primitives::names::interned;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::random::scaled;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;
use elara_base::trace::CommandEnd;
use elara_linux::{Kernel, Launch, SideCommand, StallPoint};
use regex_lite::Regex;

use crate::guest::GuestContext;
use crate::lines::LineBuffer;
use crate::recent_errors::RecentErrors;

const COMMAND_LINE_CHARACTERS_MAX: usize = 100;
/// A server that ends later than this after a fault has ended by itself.
const KILL_DELAY_MAX: Duration = Duration::from_secs(1);

/// A thread is paused within the next 2, 4, 8 or this many calls that count.
const CALLS_BEFORE_PAUSE_MAX: u64 = 16;

/// The faults that are under way in one kernel, by their numbers.
#[derive(Default)]
pub(super) struct Interventions {
    pauses: SortedMap<u32, PausedProcesses>,
    /// The faults that stall a thread. Each has the command line of the thread's process, or `None`
    /// while it has not caught a thread.
    stalls: SortedMap<u32, Option<&'static str>>,
    /// The commands of faults, including those that have ended: their children may still write.
    commands: SortedMap<u32, Execution>,
    /// The last time at which a fault has killed a process, or its command has run.
    last_interference: Option<LocalTime>,
    /// Whether a fault may have sent a deadly signal shortly before the last turn.
    pub may_have_killed: bool,
}

/// The processes that a fault has stopped.
struct PausedProcesses {
    pids: Vec<i32>,
    /// `None` if the fault pauses all processes.
    command_line: Option<&'static str>,
}

/// The command of a fault.
struct Execution {
    command: SideCommand,
    lines: LineBuffer,
    /// `None` once its end is reported.
    recent_errors: Option<RecentErrors>,
}

impl Interventions {
    /// Begins or ends the fault with the number `fault`. Returns its result, unless that is known
    /// only after a later turn or there is none. `launch` prepares the command of a fault.
    pub fn carry_out(
        &mut self,
        fault: u32,
        order: InterventionOrder,
        kernel: &mut Kernel,
        launch: impl FnOnce(&str, &GuestContext<'_>) -> Launch,
        ctx: &mut GuestContext<'_>,
    ) -> Option<InterventionResult> {
        match order {
            InterventionOrder::Begin(intervention, random) => {
                self.begin(fault, intervention, random, kernel, launch, ctx)
            }
            InterventionOrder::PauseAll => {
                self.pause(
                    fault,
                    PausedProcesses { pids: kernel.living_processes(), command_line: None },
                    kernel,
                );
                None
            }
            InterventionOrder::End => {
                // The fault is a reset, a stall, a pause or a command.
                kernel.socket_faults().disarm_reset(fault);
                if let Some(command_line) = self.stalls.remove(&fault) {
                    kernel.end_stall(fault);
                    return command_line.map(InterventionResult::Released);
                }
                self.resume(fault, kernel).or_else(|| self.give_up(fault, kernel))
            }
        }
    }

    /// Begins a fault, and returns its result if that is known at once. All its random choices are
    /// derived from the one number `random`.
    fn begin(
        &mut self,
        fault: u32,
        intervention: Intervention,
        random: u64,
        kernel: &mut Kernel,
        launch: impl FnOnce(&str, &GuestContext<'_>) -> Launch,
        ctx: &mut GuestContext<'_>,
    ) -> Option<InterventionResult> {
        match intervention {
            Intervention::KillProcess(pattern) => {
                let Some((pid, line)) = draw_process(pattern, random, kernel) else {
                    return Some(InterventionResult::NoProcess);
                };
                self.last_interference = Some(ctx.now());
                kernel.send_signal(Some(pid), "SIGKILL");
                Some(InterventionResult::Killed(line))
            }
            Intervention::PauseProcess(pattern) => {
                let Some((pid, line)) = draw_process(pattern, random, kernel) else {
                    return Some(InterventionResult::NoProcess);
                };
                self.pause(
                    fault,
                    PausedProcesses { pids: vec![pid], command_line: Some(line) },
                    kernel,
                );
                Some(InterventionResult::Paused(line))
            }
            Intervention::PauseThread(pattern) => {
                let processes = matching_processes(pattern, kernel);
                if processes.is_empty() {
                    return Some(InterventionResult::NoProcess);
                }

                // A server sends far more often than it writes to a file, so half of the stalls
                // wait for a call on a file.
                let is_at_file = random.is_multiple_of(2);
                // Choose a limit of 16, 8, 4 or 2 calls, and then a random number below it.
                let after_calls = scaled(random, CALLS_BEFORE_PAUSE_MAX >> (random / 2 % 4));
                kernel.begin_stall(fault, StallPoint { processes, is_at_file, after_calls });
                self.stalls.insert(fault, None);
                None
            }
            Intervention::ResetConnections => {
                Some(InterventionResult::Reset(kernel.reset_connections()))
            }
            Intervention::ResetBeforeWrite(nth) => {
                kernel.socket_faults().arm_reset(fault, nth);
                None
            }
            Intervention::Cancel(_) | Intervention::FailPut(_) => {
                unreachable!("no kernel carries out `{}`", intervention.kind())
            }
            Intervention::Execute(text) => {
                let command = match kernel.start_side_command(launch(text, ctx), ctx.machine()) {
                    Ok(command) => command,
                    Err(why) => {
                        let end = CommandEnd::Failed(interned(&why));
                        return Some(InterventionResult::Executed(end));
                    }
                };

                let recent_errors = Some(RecentErrors::default());
                self.commands.insert(
                    fault,
                    Execution { command, lines: LineBuffer::default(), recent_errors },
                );
                self.last_interference = Some(ctx.now());
                None
            }
        }
    }

    fn pause(&mut self, fault: u32, pause: PausedProcesses, kernel: &mut Kernel) {
        for &pid in &pause.pids {
            kernel.send_signal(Some(pid), "SIGSTOP");
        }
        self.pauses.insert(fault, pause);
    }

    /// Ends the pause of this fault, if it has one. A process continues unless another fault pauses
    /// it too.
    fn resume(&mut self, fault: u32, kernel: &mut Kernel) -> Option<InterventionResult> {
        let PausedProcesses { pids, command_line } = self.pauses.remove(&fault)?;
        for pid in pids {
            if !self.pauses.values().any(|other| other.pids.contains(&pid)) {
                kernel.send_signal(Some(pid), "SIGCONT");
            }
        }
        command_line.map(InterventionResult::Released)
    }

    /// Kills the command of a fault if it is still running.
    fn give_up(&mut self, fault: u32, kernel: &mut Kernel) -> Option<InterventionResult> {
        let execution = self.commands.get_mut(&fault)?;
        // Its end may already be reported.
        execution.recent_errors.take()?;
        kernel.kill_command(&execution.command);
        Some(InterventionResult::Executed(CommandEnd::GivenUp))
    }

    /// Reports each stall that has caught a thread in the last turn, with the thread's system call.
    /// The stall then stores the command line, so that it is reported only once.
    pub fn report_stalls(&mut self, kernel: &Kernel, ctx: &mut GuestContext<'_>) {
        for (&fault, stored) in self.stalls.iter_mut().filter(|(_, stored)| stored.is_none()) {
            if let Some((pid, call)) = kernel.stalled_call(fault) {
                let command_line = shown_command_line(pid, kernel);
                *stored = Some(command_line);

                let result = InterventionResult::ThreadPaused { process: command_line, call };
                ctx.machine().report_intervention(fault, result);
            }
        }
    }

    /// Logs the output of the faults' commands, and reports their ends. That output is not the
    /// server's log, so it is not searched for roles or bugs.
    pub fn after_turn(&mut self, ctx: &mut GuestContext<'_>) {
        for (&fault, Execution { command, lines, recent_errors }) in &mut self.commands {
            let output = command.take_output();
            let result = command.result();
            for line in lines.add(&output, result.is_some()) {
                ctx.log(&line);
            }

            let Some(errors) = recent_errors else { continue };
            // A command that still runs may kill the server at any time.
            self.last_interference = Some(ctx.now());
            errors.add(ctx.now(), &String::from_utf8_lossy(&output), None);
            let end = match result {
                None => continue,
                Some(Ok(())) => CommandEnd::Succeeded,
                Some(Err(clause)) => CommandEnd::Failed(interned(&errors.explain(&clause))),
            };
            *recent_errors = None;
            ctx.machine().report_intervention(fault, InterventionResult::Executed(end));
        }

        self.may_have_killed =
            self.last_interference.is_some_and(|at| ctx.now() <= at + KILL_DELAY_MAX);
    }
}

/// Picks a random process whose command line matches. Returns its id and that line.
fn draw_process(pattern: &str, random: u64, kernel: &Kernel) -> Option<(i32, &'static str)> {
    let matching = matching_processes(pattern, kernel);
    let pid = *matching.get(scaled(random, matching.len().max(1) as u64) as usize)?;
    Some((pid, shown_command_line(pid, kernel)))
}

fn shown_command_line(pid: i32, kernel: &Kernel) -> &'static str {
    interned(&printable_line(&kernel.command_line(pid), COMMAND_LINE_CHARACTERS_MAX))
}

/// The processes whose command lines match. A shell with `-c` does not count, because its line
/// quotes those of its children.
fn matching_processes(pattern: &str, kernel: &Kernel) -> Vec<i32> {
    let pattern = Regex::new(pattern).expect("it was checked with the scenario");
    let is_shell = |line: &str| {
        line.split_once(' ').is_some_and(|(name, rest)| {
            matches!(name.rsplit('/').next(), Some("sh" | "bash" | "dash"))
                && rest.starts_with("-c ")
        })
    };

    let matches = |line: String| pattern.is_match(&line) && !is_shell(&line);
    kernel.living_processes().into_iter().filter(|&pid| matches(kernel.command_line(pid))).collect()
}
