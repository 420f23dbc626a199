//! The real threads of a program, for the person who debugs it.
//!
//! A backtrace follows frame pointers: each points to the caller's one, and the return address comes next. Libraries are mostly
//! built without them. So for a thread in a library, the stack is first searched for the way back into the executable file.

use std::fs;
use std::iter::successors;
use std::ops::Range;

use elara_base::node::StackFrame;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::Signal;

use crate::memory::Pointer;
use crate::transport::{Tracee, Tracer, arch};

const FRAMES_MAX: usize = 8;

/// The number of words at the top of a stack that are searched.
const SEARCHED_MAX: usize = 512;

/// The offset of `e_type` in an ELF file.
const ELF_TYPE: u64 = 16;

/// Machine code that is mapped from a file.
struct Code<'a> {
    addresses: Range<u64>,
    file: &'a str,
    /// The address of the file's first byte.
    base: u64,
}

/// The code in the text of `/proc/PID/maps`.
fn mapped_code(maps: &str) -> Vec<Code<'_>> {
    let mut base = 0;
    let code = maps.lines().filter_map(|line| {
        let (file, mut fields) = (&line[line.find('/')?..], line.split([' ', '-']));
        let mut address = || u64::from_str_radix(fields.next()?, 16).ok();
        let addresses = address()?..address()?;
        let mut fields = line.split(' ').skip(1);
        let (rights, offset) = (fields.next()?, u64::from_str_radix(fields.next()?, 16).ok()?);
        if offset == 0 {
            base = addresses.start;
        }
        rights.contains('x').then_some(Code { addresses, file, base })
    });
    code.collect()
}

impl Tracee {
    /// Its innermost functions, as far as they can be found.
    pub fn backtrace(&self) -> Vec<StackFrame> {
        let maps = fs::read_to_string(format!("/proc/{}/maps", self.leader)).unwrap_or_default();
        let code = mapped_code(&maps);
        let code_at = |address: u64| code.iter().find(|it| it.addresses.contains(&address));
        let word = |at: u64| self.memory().get::<u64>(Pointer(at)).ok();
        let frame = |address: u64, is_guess: bool| {
            let Code { file, base, .. } = *code_at(address)?;
            let kind = self.memory().get::<u16>(Pointer(base + ELF_TYPE));
            let address = if kind == Ok(libc::ET_EXEC) { address } else { address - base };
            Some(StackFrame { file: file.to_owned(), address, is_guess, source: None })
        };
        // A return address may belong to the line after the call.
        let caller = |record: u64| frame(word(record.checked_add(8)?)?.checked_sub(1)?, false);
        // The executable file has the lowest addresses.
        let is_own = |address| code_at(address).is_some_and(|it| it.base == code[0].base);

        let (counter, top) =
            (arch::program_counter(&self.registers).0, arch::stack_pointer(&self.registers).0);
        let mut frames = Vec::from_iter(frame(counter, false));
        let (mut records, mut lowest) = (vec![arch::frame_pointer(&self.registers).0], top);
        if !is_own(counter) {
            let stack =
                (0..SEARCHED_MAX as u64).map_while(|index| word(top.checked_add(8 * index)?));
            let mut passed = Vec::new();
            for value in stack {
                if is_own(value) {
                    frames.extend(frame(value - 1, true));
                    lowest = top + 8 * passed.len() as u64;
                    // A library that uses the register for something else has saved it on the stack.
                    records.extend(passed.iter().rev());
                    break;
                }
                passed.push(value);
            }
        }
        let first =
            records.into_iter().find(|&record| record >= lowest && caller(record).is_some());
        let records = successors(first, |&record| word(record).filter(|&next| next > record));
        frames.into_iter().chain(records.map_while(caller)).take(FRAMES_MAX).collect()
    }
}

impl Tracer {
    /// Leaves threads stopped, with their own registers and without a tracer. The filter stays, and without a tracer it fails
    /// each call at which it would stop. So they remain confined if a debugger lets them run.
    pub fn detach(&mut self, mut tracees: Vec<&mut Tracee>) {
        // These steps fail only if somebody has killed the process, or if there is no Yama.
        for tracee in &mut tracees {
            // Yama lets only ancestors attach without this. The call also ends at a trap: only a stop for a signal can be
            // left with another signal.
            let _ = self.execute(tracee, libc::SYS_prctl, &[libc::PR_SET_PTRACER as u64, u64::MAX]);
            let _ = ptrace::setregs(tracee.id, tracee.registers);
        }
        // The first signal stops a whole process, so all calls come before it.
        for tracee in tracees {
            let _ = ptrace::detach(tracee.id, Signal::SIGSTOP);
        }
    }
}
