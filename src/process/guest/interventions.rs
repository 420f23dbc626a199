//! Carries out the faults that strike within a machine: its processes, its connections, a command.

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
use crate::last_words::LastWords;
use crate::lines::LineBuffer;

const COMMAND_LINE_CHARACTERS_MAX: usize = 100;
/// A server that ends later than this after a fault has ended by itself.
const DYING_MAX: Duration = Duration::from_secs(1);

/// A thread is paused within the next 2, 4, 8 or this many calls that count.
const CALLS_BEFORE_PAUSE_MAX: u64 = 16;

/// The faults that are under way in one kernel, by their numbers.
#[derive(Default)]
pub(super) struct Interventions {
    /// The processes that each has stopped, and the command line if it is aimed at one.
    pauses: SortedMap<u32, (Vec<i32>, Option<&'static str>)>,
    /// Those that pause a thread, each with its command line once it has found one.
    stalls: SortedMap<u32, Option<&'static str>>,
    /// Also those that have ended: their children may still write.
    commands: SortedMap<u32, Execution>,
    /// The last time at which a fault has killed a process, or its command has run.
    struck_at: Option<LocalTime>,
    /// Whether a fault may have sent a deadly signal shortly before the last step.
    pub may_have_killed: bool,
}

struct Execution {
    command: SideCommand,
    lines: LineBuffer,
    /// `None` once its end is reported.
    last_words: Option<LastWords>,
}

impl Interventions {
    /// Returns the result, if there is one by now. `launch` makes the launch of a command.
    pub fn carry_out(
        &mut self,
        (fault, order): (u32, InterventionOrder),
        kernel: &mut Kernel,
        launch: impl FnOnce(&str, &GuestContext<'_>) -> Launch,
        ctx: &mut GuestContext<'_>,
    ) -> Option<InterventionResult> {
        let (intervention, word) = match order {
            InterventionOrder::Begin(intervention, word) => (intervention, word),
            InterventionOrder::PauseAll => {
                self.pause(fault, kernel.living_processes(), None, kernel);
                return None;
            }
            InterventionOrder::End => {
                if let Some(process) = self.stalls.remove(&fault) {
                    kernel.end_stall(fault);
                    return process.map(InterventionResult::Released);
                }
                return self.resume(fault, kernel).or_else(|| self.give_up(fault, kernel));
            }
        };
        Some(match intervention {
            Intervention::KillProcess(pattern) => draw_process(pattern, word, kernel).map_or(
                InterventionResult::NoProcess,
                |(pid, line)| {
                    self.struck_at = Some(ctx.now());
                    kernel.send_signal(Some(pid), "SIGKILL");
                    InterventionResult::Killed(line)
                },
            ),
            Intervention::PauseProcess(pattern) => draw_process(pattern, word, kernel).map_or(
                InterventionResult::NoProcess,
                |(pid, line)| {
                    self.pause(fault, vec![pid], Some(line), kernel);
                    InterventionResult::Paused(line)
                },
            ),
            Intervention::PauseThread(pattern) => match matching_processes(pattern, kernel) {
                processes if processes.is_empty() => InterventionResult::NoProcess,
                processes => {
                    // A server sends far more often than it writes to a file.
                    let is_at_file = word % 2 == 0;
                    let after_calls = scaled(word, CALLS_BEFORE_PAUSE_MAX >> (word / 2 % 4));
                    kernel.begin_stall(fault, StallPoint { processes, is_at_file, after_calls });
                    self.stalls.insert(fault, None);
                    return None;
                }
            },
            Intervention::ResetConnections => InterventionResult::Reset(kernel.reset_connections()),
            Intervention::Execute(text) => match kernel
                .start_beside(launch(text, ctx), ctx.machine())
            {
                Ok(command) => {
                    let (lines, last_words) = (LineBuffer::default(), Some(LastWords::default()));
                    self.commands.insert(fault, Execution { command, lines, last_words });
                    self.struck_at = Some(ctx.now());
                    return None;
                }
                Err(why) => InterventionResult::Executed(CommandEnd::Failed(interned(&why))),
            },
        })
    }

    fn pause(
        &mut self,
        fault: u32,
        pids: Vec<i32>,
        line: Option<&'static str>,
        kernel: &mut Kernel,
    ) {
        for &pid in &pids {
            kernel.send_signal(Some(pid), "SIGSTOP");
        }
        self.pauses.insert(fault, (pids, line));
    }

    /// A process continues when its last pause has ended.
    fn resume(&mut self, fault: u32, kernel: &mut Kernel) -> Option<InterventionResult> {
        let (pids, line) = self.pauses.remove(&fault)?;
        for pid in pids {
            if !self.pauses.values().any(|(others, _)| others.contains(&pid)) {
                kernel.send_signal(Some(pid), "SIGCONT");
            }
        }
        line.map(InterventionResult::Released)
    }

    fn give_up(&mut self, fault: u32, kernel: &mut Kernel) -> Option<InterventionResult> {
        let execution = self.commands.get_mut(&fault)?;
        execution.last_words.take()?;
        kernel.kill_command(&execution.command);
        Some(InterventionResult::Executed(CommandEnd::GivenUp))
    }

    /// Reports the threads that have been paused in the last step.
    pub fn report_stalls(&mut self, kernel: &Kernel, ctx: &mut GuestContext<'_>) {
        for (&fault, reported) in self.stalls.iter_mut().filter(|(_, process)| process.is_none()) {
            if let Some((pid, call)) = kernel.stalled_call(fault) {
                let process = *reported.insert(shown_command_line(pid, kernel));
                let result = InterventionResult::ThreadPaused { process, call };
                ctx.machine().report_intervention(fault, result);
            }
        }
    }

    /// Logs the output of the commands, and reports their ends. It is not the server's log, so it
    /// shows no role and no bug.
    pub fn after_step(&mut self, ctx: &mut GuestContext<'_>) {
        for (&fault, Execution { command, lines, last_words }) in &mut self.commands {
            let (output, result) = (command.take_output(), command.result());
            for line in lines.add(&output, result.is_some()) {
                ctx.log(&line);
            }
            let Some(words) = last_words else { continue };
            self.struck_at = Some(ctx.now());
            words.add(ctx.now(), &String::from_utf8_lossy(&output), None);
            let end = match result {
                None => continue,
                Some(Ok(())) => CommandEnd::Succeeded,
                Some(Err(clause)) => CommandEnd::Failed(interned(&words.explain(&clause))),
            };
            *last_words = None;
            ctx.machine().report_intervention(fault, InterventionResult::Executed(end));
        }
        self.may_have_killed = self.struck_at.is_some_and(|at| ctx.now() <= at + DYING_MAX);
    }
}

/// One of the processes whose command lines match.
fn draw_process(pattern: &str, word: u64, kernel: &Kernel) -> Option<(i32, &'static str)> {
    let matching = matching_processes(pattern, kernel);
    let pid = *matching.get(scaled(word, matching.len().max(1) as u64) as usize)?;
    Some((pid, shown_command_line(pid, kernel)))
}

fn shown_command_line(pid: i32, kernel: &Kernel) -> &'static str {
    interned(&printable_line(&kernel.command_line(pid), COMMAND_LINE_CHARACTERS_MAX))
}

/// A shell with `-c` does not count, because its line quotes those of its children.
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
