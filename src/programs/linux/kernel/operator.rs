//! The actions of an operator with a shell on the machine: `ps`, `kill`, `ss -K`, and any other
//! command. A [`take_turn`](Kernel::take_turn) must follow each change.

use std::cell::Cell;
use std::rc::Rc;

use elara_base::node::context::Machine;
use nix::libc;
use nix::sys::signal::Signal;

use crate::ProgramEnd;
use crate::call::Progress;
use crate::host_error::checked;
use crate::kernel::{Kernel, Launch};
use crate::memory::Pointer;
use crate::pipes::StandardStreams;
use crate::processes::{End, INIT, Pid, Process, Thread};
use crate::signals::SignalInformation;
use crate::transport::Tracer;

/// A command that runs beside the program of a kernel, in a session of its own.
#[derive(Debug)]
pub struct SideCommand {
    pid: Pid,
    streams: StandardStreams,
    end: Rc<Cell<Option<End>>>,
}

impl SideCommand {
    /// Returns the bytes that it has written since the last call. Its standard error goes to the
    /// same pipe as its standard output, so the lines of both are in order.
    #[must_use]
    pub fn take_output(&self) -> Vec<u8> {
        self.streams.take_output().concat()
    }

    /// `None` while it runs. An error says how it has ended, as in "it exited with code 1".
    #[must_use]
    pub fn result(&self) -> Option<Result<(), String>> {
        let end = ProgramEnd::from(self.end.get()?);
        Some(if end.is_success() { Ok(()) } else { Err(end.to_string()) })
    }
}

impl Kernel {
    /// The ids of the living processes.
    #[must_use]
    pub fn living_processes(&self) -> Vec<Pid> {
        self.processes_where(|process| process.end.is_none())
    }

    /// The command line of a living process, as `ps` shows it. It is read from the real process,
    /// because servers write titles over their arguments.
    #[must_use]
    pub fn command_line(&self, pid: Pid) -> String {
        let path = format!("/proc/{}/cmdline", self.process(pid).memory.0);
        let bytes = checked(std::fs::read(path)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).replace('\0', " ").trim_end().to_owned()
    }

    /// Sends the signal of this name, such as `SIGTERM`, to a process if it still exists. `None`
    /// means the first process.
    ///
    /// # Panics
    /// If there is no such signal.
    pub fn send_signal(&mut self, pid: Option<Pid>, name: &str) {
        let signal: Signal = name.parse().expect("the caller names a signal");
        let pid = pid.unwrap_or(self.first_process);
        if self.processes.contains_key(&pid) {
            let information = SignalInformation::from_process(signal as i32, libc::SI_USER, INIT);
            self.signal_process(pid, information);
        }
    }

    /// The first of `SIGTERM` and `SIGINT` for which the first process has a handler.
    #[must_use]
    pub fn handled_stop_signal(&self) -> Option<&'static str> {
        let actions = &self.processes.get(&self.first_process)?.actions;
        let mut signals = [Signal::SIGTERM, Signal::SIGINT].into_iter();
        signals.find(|&signal| actions.has_handler(signal as i32)).map(Signal::as_str)
    }

    /// Resets the connections to other nodes. Returns their number.
    pub fn reset_connections(&mut self) -> u64 {
        self.network.reset_connections()
    }

    /// The faults that wait for a call of a socket.
    pub const fn socket_faults(&mut self) -> &mut elara_tcp::faults::SocketFaults {
        &mut self.network.faults
    }

    /// Starts a command without input. Of `launch`, only `arguments`, `plain_words` and
    /// `environment` count.
    ///
    /// # Errors
    /// The reason, if the command cannot be executed.
    pub fn start_side_command(
        &mut self,
        launch: Launch,
        machine: &mut Machine<'_>,
    ) -> Result<SideCommand, String> {
        self.clock.update(machine);

        // Fork a real process: no flags, no new stack, and no thread pointer. Any real process will
        // do as the parent: it is confined, and passes on only its real limits on memory.
        let parent = self.threads.values_mut().next().ok_or("the program has ended")?;
        let tracee = Tracer::clone(&mut self.tracer, &mut parent.tracee, 0, Pointer::NULL, 0)
            .map_err(|error| format!("`fork` failed: {error}"))?;

        self.last_pid += 1;
        let pid = self.last_pid;

        let inodes = std::array::from_fn(|_| self.new_inode());
        let (mut streams, [input, output, _]) = StandardStreams::new(inodes);
        streams.close_input();
        // As with `2>&1`, which keeps its lines in order.
        let descriptions = [input, Rc::clone(&output), output];

        let end = Rc::default();
        let mut process =
            Process::first(pid, tracee.memory(), descriptions, self.files.first_directories());
        process.started_at = self.clock.now();
        process.end_report = Some(Rc::clone(&end));
        self.processes.insert(pid, process);
        self.add_thread(Thread::new(pid, pid, tracee));

        if let Err(error) = launch.load(&mut self.call(pid, Progress::default(), machine)) {
            self.kill(pid, End::Signal(libc::SIGKILL));
            return Err(error);
        }
        Ok(SideCommand { pid, streams, end })
    }

    /// Kills the process group of a command.
    pub fn kill_command(&mut self, command: &SideCommand) {
        self.signal_group(command.pid, libc::SIGKILL);
    }
}
