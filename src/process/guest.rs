//! A program that runs in virtual time, one thread at a time.
//!
//! A thread runs until it blocks, or until its turn is over. When all threads are blocked, the step is over: the program's output
//! is read, and its earliest deadline becomes a timer of the node. Real time does not matter, because the program sees only
//! simulated clocks, and two threads never run in parallel. So a step depends only on its input.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::rc::Rc;

use elara_base::command_line::quoted;
use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::stat::fstat;
use nix::unistd::Pid;

use crate::address::Address;
use crate::arch::Syscall;
use crate::call_notes;
use crate::calls::{EMULATED_AFTER_WAIT, READ_CALLS, is_ready, is_writable, report_nothing_ready};
use crate::clock::Clock;
use crate::datagrams::Datagram;
use crate::folder::Folder;
use crate::memory::Memory;
use crate::process::Process;
use crate::program::ProgramMessage;
use crate::sandbox::{self, DiskErrors, Pause, Sandbox, Step};
use crate::sockets::Sockets;
use crate::start::start;
use crate::timer_calls::DescriptorTimer;

/// The event that a thread waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    Nothing,
    Descriptor,
    /// A futex at this address, while it has this value.
    Futex(u64, u32),
    Time,
    /// All other threads are blocked. A sync that blocks the whole node waits for this, so that earlier output is sent first.
    AllBlocked,
    /// The end of the sync of a file. If it succeeds, the system call has this result.
    Sync(DiskTicket, i64),
    /// The deadline. The system call then fails with this error.
    Error(i32),
    Child,
    /// An event in the kernel: the thread sleeps in a system call that elara does not emulate.
    Kernel,
    /// The response to the connection request of this socket.
    Connection(u64),
    /// The child of a `vfork`, which uses its memory until it calls `execve`.
    Vfork(Pid),
}

/// Identifies a thread of a program. Unlike the kernel's id, it is the same in each run.
pub(crate) type ThreadId = u64;

/// A thread of the program, or of a process that the program started.
#[derive(Debug)]
pub(crate) struct Thread {
    pub tid: Pid,
    pub process: Rc<Process>,
    pub wait: Wait,
    /// Its deadline, compared with [`Clock::now`]; `u64::MAX` if it has none.
    pub until: u64,
    /// The system call in which it is blocked.
    pub call: Option<Syscall>,
    /// Whether it has waited, and its system call must be emulated now.
    pub must_emulate: bool,
    /// The number of consecutive non-blocking polls without a result.
    pub polls: u32,
    /// The return address and the number of its current system call, if the trace has a note about it.
    pub recorded_call: Option<(u64, i64)>,
}

#[derive(Debug)]
pub(crate) struct Guest {
    /// The id of its first process, and of its process group.
    pub id: Pid,
    /// The id that the first process sees.
    pub virtual_pid: i64,
    pub threads: SortedMap<ThreadId, Thread>,
    pub last_thread_id: ThreadId,
    /// The runnable threads. The seed decides which one runs next.
    pub queue: Vec<ThreadId>,
    /// Threads that stopped before their parent reported their creation.
    pub early_threads: Vec<Pid>,
    pub clock: Clock,
    pub timers: Vec<DescriptorTimer>,
    pub folder: Folder,
    pub sockets: Sockets,
    pub disk_errors: DiskErrors,
    /// The last unsupported call in this step, with advice. It may be the reason why the program ends.
    pub refused_call: Option<&'static str>,
    /// The zombies (ended child processes whose parent has not waited for them), as pairs of parent and child.
    pub ended_children: Vec<(Pid, Pid)>,
    input: File,
    /// Input that did not fit into the pipe.
    pending_input: Vec<u8>,
    output: File,
    errors: File,
    /// The size of both at the last call of [`Guest::has_written_more`].
    written: i64,
    /// The reason why the program has ended, if it has.
    pub end: Option<String>,
    /// Whether the trace gets a note about each system call.
    pub records_calls: bool,
}

/// An empty in-memory file, to which the program can only append.
fn sink(name: &str) -> io::Result<File> {
    let file = File::from(memfd_create(name, MFdFlags::MFD_CLOEXEC)?);
    fcntl(&file, FcntlArg::F_SETFL(OFlag::O_APPEND))?;
    Ok(file)
}

fn file_size(file: &File) -> i64 {
    fstat(file).map_or(0, |file| file.st_size)
}

/// Converts file names in a command to absolute paths, because the program runs in another folder. A name within quotes is taken
/// for a word of an inner command, as in `sh -c '...'`, so its path is quoted for both shells.
fn with_absolute_paths(command: &str, folder: &Path) -> String {
    let mut open_quote = None;
    let full = |word: &str| {
        let path = folder.join(word);
        let is_file = word.contains(['/', '.']) && quoted(word) == word && path.exists();
        let path = quoted(&path.to_string_lossy());
        let full = match open_quote {
            _ if !is_file => word.to_owned(),
            None => path,
            Some(quote) => format!("{quote}{}{quote}", quoted(&path)),
        };
        let mut characters = word.chars();
        while let Some(character) = characters.next() {
            match (open_quote, character) {
                (None | Some('"'), '\\') => _ = characters.next(),
                (None, '"' | '\'') => open_quote = Some(character),
                (Some(quote), _) if quote == character => open_quote = None,
                _ => {}
            }
        }
        full
    };
    command.split(' ').map(full).collect::<Vec<_>>().join(" ")
}

impl Guest {
    /// Starts a program, stopped before its first instruction.
    pub fn start(
        command: &str,
        folder: Folder,
        sockets: Sockets,
        random: &mut Stream,
    ) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        fcntl(&writer, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let (output, errors) = (sink("output")?, sink("errors")?);
        let mut shell = Command::new("/bin/sh");
        shell
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name == "PATH"))
            // `elara-claims` does nothing without it, and `elara-tokio` sets it to the name of a service.
            .env("ELARA_NODE", "")
            .envs(sandbox::ENVIRONMENT)
            .current_dir(&folder.path)
            .stdin(reader)
            .stdout(Stdio::from(output.try_clone()?))
            .stderr(Stdio::from(errors.try_clone()?));
        let id = start(&with_absolute_paths(command, &std::env::current_dir()?), &mut shell)?;
        let process = Rc::new(Process::of(id, id, 0).ok_or(io::ErrorKind::NotFound)?);
        let mut guest = Self {
            id,
            virtual_pid: sandbox::process_id(random),
            threads: SortedMap::new(),
            last_thread_id: 0,
            queue: Vec::new(),
            early_threads: Vec::new(),
            clock: Clock::new(random),
            timers: Vec::new(),
            folder,
            sockets,
            disk_errors: DiskErrors::default(),
            refused_call: None,
            ended_children: Vec::new(),
            input: File::from(OwnedFd::from(writer)),
            pending_input: Vec::new(),
            output,
            errors,
            written: 0,
            end: None,
            records_calls: call_notes::are_enabled(),
        };
        guest.add(id, process);
        Ok(guest)
    }

    /// Whether its standard output or standard error has changed since the last call.
    pub fn has_written_more(&mut self) -> bool {
        let written = file_size(&self.output) + file_size(&self.errors);
        std::mem::replace(&mut self.written, written) != written
    }

    pub fn add(&mut self, id: Pid, process: Rc<Process>) {
        let thread = Thread {
            tid: id,
            process,
            wait: Wait::Nothing,
            until: u64::MAX,
            call: None,
            must_emulate: false,
            polls: 0,
            recorded_call: None,
        };
        self.last_thread_id += 1;
        self.threads.insert(self.last_thread_id, thread);
        self.queue.push(self.last_thread_id);
    }

    /// Writes as much input as fits into the pipe. Errors are ignored: the program may have closed it.
    fn write_input(&mut self) {
        while !self.pending_input.is_empty()
            && let Ok(count @ 1..) = self.input.write(&self.pending_input)
        {
            self.pending_input.drain(..count);
        }
    }

    fn has_output(&self) -> bool {
        file_size(&self.output) > 0 || self.sockets.has_output()
    }

    /// Takes the text that the program has written to its standard output and standard error.
    fn take_output(&mut self) -> [String; 2] {
        [&mut self.output, &mut self.errors].map(|file| {
            let mut bytes = Vec::new();
            if file_size(file) == 0 {
                return String::new();
            }
            // The program appends, so the shared file position does not matter.
            let _ = file.seek(SeekFrom::Start(0)).and_then(|_| file.read_to_end(&mut bytes));
            let _ = file.set_len(0);
            sandbox::text_of(bytes)
        })
    }

    /// Runs the program until all threads are blocked, or until its output must be sent.
    fn run_threads(&mut self, machine: &mut Machine<'_>) -> Pause {
        self.clock.update(machine);
        self.clock.on_call();
        while self.end.is_none() {
            if self.queue.is_empty() {
                self.write_input();
                self.wake();
            }
            if self.queue.is_empty() {
                let mut syncing = self.threads.iter().filter(|(_, it)| it.wait == Wait::AllBlocked);
                let Some((&thread_id, _)) = syncing.next() else { break };
                if self.has_output() {
                    return Pause::Sync;
                }
                self.release(thread_id, None);
            }
            let next = match self.queue.len() as u64 {
                1 => 0,
                count => machine.random().below(count),
            };
            let thread = self.queue.remove(next as usize);
            self.run_thread(thread, machine);
        }
        // After an error, the changes stay pending.
        let _ = self.folder.save(machine);
        let timers = self.timers.iter().filter_map(DescriptorTimer::wakes_at);
        let deadlines = self.threads.values().map(|thread| thread.until).chain(timers);
        Pause::until_first(deadlines, machine.now())
    }

    /// Unblocks the threads whose event has occurred.
    fn wake(&mut self) {
        let now = self.clock.now();
        self.timers.iter_mut().for_each(|timer| timer.expire(now));
        let thread_ids: Vec<ThreadId> = self.threads.keys().copied().collect();
        for thread_id in thread_ids {
            let thread = &self.threads[&thread_id];
            let Some(call) = thread.call else { continue };
            let (wait, is_expired) = (thread.wait, thread.until <= now);
            let process = Rc::clone(&thread.process);
            let result = match wait {
                Wait::Descriptor if is_ready(&process, &call) => None,
                Wait::Descriptor if is_expired && READ_CALLS.contains(&(call.number)) => {
                    Some(-i64::from(libc::EAGAIN))
                }
                Wait::Descriptor if is_expired => {
                    report_nothing_ready(&process, &call);
                    Some(0)
                }
                Wait::Connection(socket) => match self.sockets.outcome(socket) {
                    Some(error) => Some(-i64::from(error)),
                    None => continue,
                },
                Wait::Child if self.child_has_ended(process.id, &call) => None,
                Wait::Kernel if is_expired || is_writable(&process, &call) => None,
                Wait::Error(code) if is_expired => Some(-i64::from(code)),
                Wait::Time if is_expired => Some(0),
                Wait::Futex(at, value) if process.word(at) != value => Some(0),
                Wait::Futex(..) if is_expired => Some(-i64::from(libc::ETIMEDOUT)),
                _ => continue,
            };
            self.release(thread_id, result);
        }
    }

    /// Unblocks a thread. Its system call returns `result`; if that is `None`, the call is executed now.
    pub fn release(&mut self, thread_id: ThreadId, result: Option<i64>) {
        let thread = self.threads.get_mut(&thread_id).expect("a thread that waits");
        let call = thread.call.take();
        let is_emulated = thread.wait == Wait::AllBlocked
            || call.is_some_and(|call| EMULATED_AFTER_WAIT.contains(&(call.number)));
        thread.must_emulate = result.is_none() && is_emulated;
        (thread.wait, thread.until) = (Wait::Nothing, u64::MAX);
        if let (Some(call), Some(result)) = (call, result) {
            // If the thread has died, `run_thread` notices it.
            let _ = self.finish(thread_id, &call, result);
        }
        self.queue.push(thread_id);
    }
}

impl Sandbox for Guest {
    fn write(&mut self, line: &str) {
        self.pending_input.extend(line.bytes().chain([b'\n']));
        self.write_input();
    }

    fn run(&mut self, machine: &mut Machine<'_>) -> Step {
        let (pause, [output, errors]) = (self.run_threads(machine), self.take_output());
        Step { pause, output, errors, end: self.end.take(), refused_call: self.refused_call.take() }
    }

    fn receive(&mut self, from: NodeId, message: ProgramMessage, now: LocalTime) -> bool {
        match message {
            ProgramMessage::Segment(segment) => self.sockets.receive(from, segment, now),
            ProgramMessage::Datagram(Datagram { from: port, to, bytes }) => {
                self.sockets.datagrams.deliver(to, Address::of(from, port), &bytes)
            }
            ProgramMessage::Line(_) => false,
        }
    }

    fn send(&mut self, now: LocalTime, send: &mut dyn FnMut(NodeId, ProgramMessage)) -> bool {
        let (messages, may_continue) = self.sockets.take_output(now);
        for (to, message) in messages {
            send(to, message);
        }
        may_continue
    }

    fn retransmit_at(&self) -> Option<LocalTime> {
        self.sockets.retransmit_at()
    }

    fn on_synced(&mut self, ticket: DiskTicket, synced: DiskResult) {
        self.end_sync(ticket, synced);
    }

    fn has_disk_error(&self) -> bool {
        self.disk_errors.is_recent()
    }
}
