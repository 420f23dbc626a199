//! Stalls one thread while the others go on, as a page fault or a throttled processor may.
//!
//! Most threads of a server are idle most of the time, and nobody would notice if one of those
//! stalled. The moments that matter lie between a decision and its effect, which is where people
//! put failpoints. So a stall takes a thread that is about to write, send or sync.

use crate::arguments::Fd;
use crate::files::OpenFile;
use crate::kernel::Kernel;
use crate::processes::{Pid, ThreadState};
use crate::table;
use crate::transport::Request;

/// The moment at which a thread stalls.
#[derive(Clone, Debug)]
pub struct StallPoint {
    /// The processes whose calls count.
    pub processes: Vec<Pid>,
    /// Whether only calls that change or sync files count, and not output to sockets and pipes.
    pub is_at_file: bool,
    /// The number of such calls that pass first.
    pub after_calls: u64,
}

#[derive(Debug)]
pub(super) enum Stall {
    Armed(StallPoint),
    /// The thread may have been killed since.
    Holding(Pid),
}

/// Where a system call has its effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Output {
    File,
    Elsewhere,
}

impl Kernel {
    /// Holds the thread that reaches this point, before its call has any effect.
    ///
    /// # Panics
    /// If a stall has this `id` already.
    pub fn begin_stall(&mut self, id: u32, point: StallPoint) {
        let earlier = self.stalls.insert(id, Stall::Armed(point));
        assert!(earlier.is_none(), "each stall has its own id");
    }

    /// The process of the thread that a stall holds, and the name of its call.
    #[must_use]
    pub fn stalled_call(&self, id: u32) -> Option<(Pid, &'static str)> {
        let Stall::Holding(tid) = self.stalls.get(&id)? else { return None };
        let thread = self.threads.get(tid)?;
        let ThreadState::Stalled { request, .. } = &thread.state else { return None };
        Some((thread.process, table::name(request)?))
    }

    /// Ends a stall, if there is one with this `id`. A [`take_turn`](Self::take_turn) must follow.
    pub fn end_stall(&mut self, id: u32) {
        if let Some(Stall::Holding(tid)) = self.stalls.remove(&id)
            && let Some(thread) = self.threads.get_mut(&tid)
            && let ThreadState::Stalled { is_over, .. } = &mut thread.state
        {
            *is_over = true;
        }
    }

    /// Counts a call for each armed stall. Returns whether one of them now holds the thread.
    pub(super) fn stall_if_due(&mut self, tid: Pid, request: Request) -> bool {
        if self.stalls.is_empty() {
            return false;
        }

        let pid = self.thread(tid).process;
        let Some(output) = self.output_of(pid, &request) else { return false };

        for stall in self.stalls.values_mut() {
            let Stall::Armed(point) = stall else { continue };
            let is_matching_output = !point.is_at_file || output == Output::File;
            if !point.processes.contains(&pid) || !is_matching_output {
                continue;
            }

            if point.after_calls == 0 {
                *stall = Stall::Holding(tid);
                self.thread_mut(tid).state = ThreadState::Stalled { request, is_over: false };
                return true;
            }
            point.after_calls -= 1;
        }
        false
    }

    /// Where a call has its effect. `None` if a stall does not count this call.
    fn output_of(&self, pid: Pid, request: &Request) -> Option<Output> {
        match table::name(request)? {
            "write" | "writev" | "pwrite64" | "pwritev" | "pwritev2" => {
                let fd = Fd(request.arguments[0] as i32);
                let description = self.process(pid).descriptors.get(fd).ok()?;
                let is_file = description.downcast::<OpenFile>().is_some();
                Some(if is_file { Output::File } else { Output::Elsewhere })
            }
            "fsync" | "fdatasync" | "msync" | "rename" | "renameat" | "renameat2" | "unlink"
            | "unlinkat" => Some(Output::File),
            "sendto" | "sendmsg" | "sendmmsg" => Some(Output::Elsewhere),
            _ => None,
        }
    }
}
