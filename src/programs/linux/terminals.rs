//! Pseudo-terminals. See pty(7) and termios(3).
//!
//! The line discipline is a small one: raw input, or lines with erase, kill and end of file; echo;
//! the keys that send signals; and the translations `ICRNL` and `ONLCR`. There is no flow control,
//! no timer (`VTIME`), no `SIGHUP` and no job control.
//!
//! The *master* is the end of the terminal emulator: it writes keys, and reads the screen's output.
//! The *slave* is the end that a program uses as its terminal.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use nix::libc;

use crate::call::{Call, OnSignal};
use crate::descriptors::{
    Description, Events, File, OnExec, Queues, READABLE, Status, Transfer, WRITABLE,
};
use crate::errno::{EAGAIN, EINVAL, EIO, ENOENT, ENOSPC, ENOTTY, EPERM, Result, ensure};
use crate::memory::{Pointer, Structure};
use crate::processes::Pid;

const TERMINALS_MAX: usize = 256;

/// How many bytes may wait in each direction.
const BUFFER_MAX: usize = 4_096;

/// The kernel's `struct termios`: its size, and the offsets of its fields.
const TERMIOS_SIZE: usize = 36;
const C_IFLAG: usize = 0;
const C_OFLAG: usize = 4;
const C_CFLAG: usize = 8;
const C_LFLAG: usize = 12;
const C_CC: usize = 17;

const SIGNAL_KEYS: [(usize, i32); 3] =
    [(libc::VINTR, libc::SIGINT), (libc::VQUIT, libc::SIGQUIT), (libc::VSUSP, libc::SIGTSTP)];

/// The bytes on their way through a terminal, and the rules for them.
#[derive(Debug)]
struct LineDiscipline {
    settings: Structure,
    /// The line that is being typed.
    line: Vec<u8>,
    /// The input of the slave. One read returns at most one part, and an empty part is an end of
    /// file.
    input: VecDeque<Vec<u8>>,
    /// The input of the master.
    output: Vec<u8>,
}

impl LineDiscipline {
    fn new() -> Self {
        let echo = libc::ECHO | libc::ECHOE | libc::ECHOK | libc::ECHOCTL | libc::ECHOKE;
        let mut settings = Structure::zeroed(TERMIOS_SIZE);
        settings
            .set(C_IFLAG, libc::ICRNL | libc::IXON)
            .set(C_OFLAG, libc::OPOST | libc::ONLCR)
            .set(C_CFLAG, libc::B38400 | libc::CS8 | libc::CREAD)
            .set(C_LFLAG, libc::ISIG | libc::ICANON | libc::IEXTEN | echo)
            // The default special characters of Linux, such as `^C` for `VINTR`.
            .set_bytes(C_CC, b"\x03\x1c\x7f\x15\x04\0\x01\0\x11\x13\x1a\0\x12\x0f\x17\x16");
        Self { settings, line: Vec::new(), input: VecDeque::new(), output: Vec::new() }
    }

    fn has_flags(&self, field: usize, flags: u32) -> bool {
        self.settings.get::<u32>(field) & flags == flags
    }

    /// Whether the byte is the special character with the index `key`, such as `VEOF`.
    fn is_key(&self, key: usize, byte: u8) -> bool {
        byte != 0 && self.settings.0[C_CC + key] == byte
    }

    /// Whether the master or the slave can write.
    fn has_room(&self, is_master: bool) -> bool {
        if !is_master {
            return self.has_output_room();
        }
        // An end of file has no bytes, but counts as one, so that the queue stays bounded.
        let input_length: usize = self.input.iter().map(|part| part.len().max(1)).sum();
        input_length < BUFFER_MAX
    }

    const fn has_output_room(&self) -> bool {
        self.output.len() < BUFFER_MAX
    }

    /// Appends a byte to the output that the master reads.
    fn print(&mut self, byte: u8) {
        if byte == b'\n' && self.has_flags(C_OFLAG, libc::OPOST | libc::ONLCR) {
            self.output.push(b'\r');
        }
        self.output.push(byte);
    }

    fn echo(&mut self, bytes: &[u8]) {
        if self.has_flags(C_LFLAG, libc::ECHO) && self.has_output_room() {
            for &byte in bytes {
                self.print(byte);
            }
        }
    }

    /// Handles a byte that the master has typed. Returns the signal that it stands for, if any.
    fn receive_key(&mut self, byte: u8) -> Option<i32> {
        let byte = if byte == b'\r' && self.has_flags(C_IFLAG, libc::ICRNL) { b'\n' } else { byte };

        if self.has_flags(C_LFLAG, libc::ISIG)
            && let Some(&(_, signal)) = SIGNAL_KEYS.iter().find(|(key, _)| self.is_key(*key, byte))
        {
            self.discard_input();
            // The echo is in caret notation, such as `^C`.
            self.echo(&[b'^', byte ^ 0x40]);
            return Some(signal);
        }

        if !self.has_flags(C_LFLAG, libc::ICANON) {
            self.echo(&[byte]);
            self.line.push(byte);
            self.join_input();
        } else if self.is_key(libc::VERASE, byte) || self.is_key(libc::VKILL, byte) {
            let count = if self.is_key(libc::VKILL, byte) {
                self.line.len()
            } else {
                self.line.len().min(1)
            };
            self.line.truncate(self.line.len() - count);
            // Backspace, space, backspace: this wipes a character off the screen.
            self.echo(&b"\x08 \x08".repeat(count));
        } else if self.is_key(libc::VEOF, byte) {
            // This passes the line on without a newline. An empty one reads as an end of file.
            self.input.push_back(std::mem::take(&mut self.line));
        } else if byte == b'\n' {
            self.echo(&[byte]);
            self.line.push(byte);
            self.input.push_back(std::mem::take(&mut self.line));
        } else if self.line.len() < BUFFER_MAX - 1 {
            // The last byte of the buffer is reserved for the newline.
            self.echo(&[byte]);
            self.line.push(byte);
        }
        None
    }

    /// Makes all input readable at once, as it is without `ICANON`.
    fn join_input(&mut self) {
        let mut all = self.input.pop_front().unwrap_or_default();
        all.extend(self.input.drain(..).flatten().chain(self.line.drain(..)));
        if !all.is_empty() {
            self.input.push_back(all);
        }
    }

    fn discard_input(&mut self) {
        self.line.clear();
        self.input.clear();
    }

    /// The bytes that the next read may return.
    fn readable(&mut self, is_master: bool) -> Option<&mut Vec<u8>> {
        if is_master {
            (!self.output.is_empty()).then_some(&mut self.output)
        } else {
            self.input.front_mut()
        }
    }
}

/// The state that a master and its slaves share.
#[derive(Debug)]
struct Terminal {
    number: usize,
    discipline: RefCell<LineDiscipline>,
    window: Cell<u64>,
    is_locked: Cell<bool>,
    has_master: Cell<bool>,
    /// The number of open slaves; `None` until the first.
    slaves: Cell<Option<usize>>,
    /// The group that gets the signals; 0 unless this is a controlling terminal.
    foreground: Cell<Pid>,
    /// Both ends share them.
    queues: Queues,
}

/// The terminals of a node, by number.
#[derive(Debug, Default)]
pub(crate) struct Terminals(Vec<Weak<Terminal>>);

impl Terminals {
    /// The numbers in `/dev/pts`.
    pub fn numbers(&self) -> impl Iterator<Item = usize> {
        self.0
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|terminal| terminal.has_master.get())
            .map(|terminal| terminal.number)
    }

    /// Opens `/dev/ptmx`.
    pub fn open_master(&mut self, flags: i32) -> Result<Rc<Description>> {
        // Take the lowest number whose terminal is gone.
        let number = self.0.iter().take_while(|terminal| terminal.strong_count() > 0).count();
        ensure(number < TERMINALS_MAX, ENOSPC)?;

        let terminal = Rc::new(Terminal {
            number,
            discipline: RefCell::new(LineDiscipline::new()),
            window: Cell::new(0),
            is_locked: Cell::new(true),
            has_master: Cell::new(true),
            slaves: Cell::new(None),
            foreground: Cell::new(0),
            queues: Queues::default(),
        });

        self.0.resize(self.0.len().max(number + 1), Weak::new());
        self.0[number] = Rc::downgrade(&terminal);
        Ok(Description::new(TerminalEnd { terminal, is_master: true }, flags))
    }

    /// Opens a file in `/dev/pts`.
    pub fn open_slave(&self, number: usize, flags: i32) -> Result<Rc<Description>> {
        let terminal = self.0.get(number).and_then(Weak::upgrade).ok_or(ENOENT)?;
        ensure(terminal.has_master.get(), ENOENT)?;
        ensure(!terminal.is_locked.get(), EIO)?;

        terminal.slaves.set(Some(terminal.slaves.get().unwrap_or(0) + 1));
        Ok(Description::new(TerminalEnd { terminal, is_master: false }, flags))
    }
}

/// The status of a file in `/dev/pts`. `ttyname` compares that of the path with that of the
/// descriptor.
pub(crate) fn slave_status(number: usize) -> Status {
    // As in Linux, slaves have the major number 136, and their inode numbers begin at 3.
    let special_device = libc::makedev(136, number as u32);
    Status {
        device: 16,
        special_device,
        ..Status::anonymous(libc::S_IFCHR | 0o620, number as u64 + 3)
    }
}

#[derive(Debug)]
pub(crate) struct TerminalEnd {
    terminal: Rc<Terminal>,
    is_master: bool,
}

impl TerminalEnd {
    /// Opens its device again, as through `/proc/self/fd`. For a master, that is `/dev/ptmx`, which
    /// makes a new terminal.
    pub fn reopen(&self, call: &mut Call<'_>, flags: i32) -> Result<Rc<Description>> {
        if self.is_master {
            call.kernel.terminals.open_master(flags)
        } else {
            call.kernel.terminals.open_slave(self.terminal.number, flags)
        }
    }

    /// Whether the other side is closed. A master is not hung up before its first slave was opened.
    fn is_hung_up(&self) -> bool {
        if self.is_master {
            self.terminal.slaves.get() == Some(0)
        } else {
            !self.terminal.has_master.get()
        }
    }

    /// Sends a signal to the foreground process group, if there is one.
    fn signal_foreground(&self, call: &mut Call<'_>, signal: i32) {
        if self.terminal.foreground.get() != 0 {
            call.kernel.signal_group(self.terminal.foreground.get(), signal);
        }
    }
}

impl Drop for TerminalEnd {
    fn drop(&mut self) {
        let terminal = &self.terminal;
        if self.is_master {
            terminal.has_master.set(false);
            terminal.discipline.borrow_mut().discard_input();
        } else {
            terminal.slaves.set(terminal.slaves.get().map(|count| count - 1));
        }
        terminal.queues.wake_both();
    }
}

impl File for TerminalEnd {
    fn name(&self, _: &Call<'_>) -> Vec<u8> {
        if self.is_master {
            b"/dev/ptmx".into()
        } else {
            format!("/dev/pts/{}", self.terminal.number).into()
        }
    }

    fn status(&self, _: &mut Call<'_>) -> Result<Status> {
        if !self.is_master {
            return Ok(slave_status(self.terminal.number));
        }
        Ok(Status {
            special_device: libc::makedev(5, 2),
            ..Status::anonymous(libc::S_IFCHR | 0o666, 2)
        })
    }

    fn read(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        let mut discipline = self.terminal.discipline.borrow_mut();
        // In raw mode with a `VMIN` of 0, a read of the slave never blocks.
        let is_polling = !discipline.has_flags(C_LFLAG, libc::ICANON)
            && discipline.settings.0[C_CC + libc::VMIN] == 0;

        let Some(bytes) = discipline.readable(self.is_master) else {
            // After a hang-up, the master gets `EIO`, and a slave an end of file.
            ensure(!(self.is_master && self.is_hung_up()), EIO)?;
            if self.is_hung_up() || transfer.buffers.len() == 0 || (is_polling && !self.is_master) {
                return Ok(0);
            }
            ensure(!transfer.is_non_blocking(), EAGAIN)?;
            return Err(call.block([&self.terminal.queues.readable], None, OnSignal::Restart));
        };

        let count = bytes.len().min(transfer.buffers.len());
        transfer.buffers.scatter(0, bytes.drain(..count).as_slice())?;
        if bytes.is_empty() && !self.is_master {
            discipline.input.pop_front();
        }

        self.terminal.queues.writable.wake();
        Ok(count)
    }

    fn write(&self, call: &mut Call<'_>, transfer: &Transfer<'_>) -> Result<usize> {
        ensure(self.is_master || !self.is_hung_up(), EIO)?;

        let mut discipline = self.terminal.discipline.borrow_mut();
        while call.progress.transferred < transfer.buffers.len() {
            if !discipline.has_room(self.is_master) {
                ensure(!transfer.is_non_blocking(), EAGAIN)?;
                return Err(call.block([&self.terminal.queues.writable], None, OnSignal::Restart));
            }

            for byte in transfer.buffers.gather(call.progress.transferred, BUFFER_MAX)? {
                if !self.is_master {
                    discipline.print(byte);
                } else if let Some(signal) = discipline.receive_key(byte) {
                    self.signal_foreground(call, signal);
                }
                call.progress.transferred += 1;
            }
            self.terminal.queues.readable.wake();
        }
        Ok(call.progress.transferred)
    }

    fn ioctl(&self, call: &mut Call<'_>, request: u32, argument: Pointer) -> Result<i64> {
        ensure(self.is_master || !self.is_hung_up(), EIO)?;
        let terminal = &self.terminal;
        let memory = call.memory;
        let mut discipline = terminal.discipline.borrow_mut();

        match libc::Ioctl::from(request) {
            libc::TCGETS => memory.write(argument, &discipline.settings.0)?,
            request @ (libc::TCSETS | libc::TCSETSW | libc::TCSETSF) => {
                discipline.settings = memory.structure(argument, TERMIOS_SIZE)?;
                if request == libc::TCSETSF {
                    discipline.discard_input();
                } else if !discipline.has_flags(C_LFLAG, libc::ICANON) {
                    discipline.join_input();
                }
                terminal.queues.wake_both();
            }
            // Output never waits for a line, so `tcdrain` has nothing to do.
            libc::TCSBRK => {}
            libc::FIONREAD => {
                let count = discipline.readable(self.is_master).map_or(0, |bytes| bytes.len());
                memory.set(argument, count as i32)?;
            }
            libc::TIOCGWINSZ => memory.set(argument, terminal.window.get())?,
            libc::TIOCSWINSZ => {
                let window = memory.get(argument)?;
                if terminal.window.replace(window) != window {
                    self.signal_foreground(call, libc::SIGWINCH);
                }
            }
            // Only the leader of a session can make it its controlling terminal.
            libc::TIOCSCTTY => {
                ensure(call.process().session == call.pid, EPERM)?;
                terminal.foreground.set(call.process().group);
            }
            libc::TIOCGPGRP if self.is_master || terminal.foreground.get() != 0 => {
                memory.set(argument, terminal.foreground.get())?;
            }
            libc::TIOCSPGRP if terminal.foreground.get() != 0 => {
                let group = memory.get(argument)?;
                ensure(group > 0, EINVAL)?;
                terminal.foreground.set(group);
            }
            libc::TIOCGPTN if self.is_master => memory.set(argument, terminal.number as u32)?,
            libc::TIOCSPTLCK if self.is_master => {
                terminal.is_locked.set(memory.get::<i32>(argument)? != 0);
            }
            libc::TIOCGPTPEER if self.is_master => {
                let flags = argument.0 as i32;
                let slave = call.kernel.terminals.open_slave(terminal.number, flags)?;
                drop(discipline);
                let fd = call.install_description(slave, OnExec::of(flags, libc::O_CLOEXEC))?;
                return Ok(fd.0.into());
            }
            _ => return Err(ENOTTY),
        }
        Ok(0)
    }

    fn events(&self, _: &Call<'_>) -> Events {
        if self.is_hung_up() && !self.is_master {
            return READABLE | WRITABLE | libc::POLLHUP | libc::POLLERR;
        }

        let mut discipline = self.terminal.discipline.borrow_mut();
        let mut events = 0;
        if discipline.readable(self.is_master).is_some() {
            events |= READABLE;
        }
        if discipline.has_room(self.is_master) {
            events |= WRITABLE;
        }
        if self.is_hung_up() {
            events |= libc::POLLHUP;
        }
        events
    }

    fn queues(&self) -> Option<Queues> {
        Some(self.terminal.queues.clone())
    }
}
