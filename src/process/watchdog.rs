//! Interrupts threads that sleep in a system call that elara does not emulate, and those in an endless loop.
//!
//! Only one thread of a program runs at a time, so a sleeping thread waits for another one, for example because a pipe is full.
//! It would sleep forever and block elara, so it is interrupted after a while. The exact time of the interruption does not affect
//! the result.

#![allow(clippy::disallowed_types, reason = "it measures how long a thread really sleeps")]

use std::fs;
use std::sync::{Mutex, Once, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The time after which a sleeping thread is interrupted.
const TIMEOUT: Duration = Duration::from_millis(20);

/// The processor time without a system call after which a thread is in an endless loop: a minute, in hundredths of a second.
const CPU_TICKS_MAX: u64 = 6_000;

/// A thread that runs.
struct RunningThread {
    id: Pid,
    process: Pid,
    since: Instant,
    /// The processor time that it had used at the first check, in hundredths of a second.
    used_before: Option<u64>,
}

static RUNNING: Mutex<Vec<RunningThread>> = Mutex::new(Vec::new());

/// Watches a thread until the guard is dropped.
pub(crate) struct WatchdogGuard(Pid);

impl WatchdogGuard {
    #[allow(clippy::disallowed_methods, reason = "the thread only watches")]
    pub fn new(thread: Pid, process: Pid) -> Self {
        static START: Once = Once::new();
        START.call_once(|| {
            thread::spawn(|| {
                loop {
                    thread::sleep(TIMEOUT);
                    interrupt();
                }
            });
        });
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.push(RunningThread {
            id: thread,
            process,
            since: Instant::now(),
            used_before: None,
        });
        Self(thread)
    }
}

impl Drop for WatchdogGuard {
    fn drop(&mut self) {
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|thread| thread.id != self.0);
    }
}

fn interrupt() {
    let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    for thread in running.iter_mut().filter(|thread| thread.since.elapsed() > TIMEOUT) {
        let Some((sleeps, used)) = state(thread) else { continue };
        let signal = if sleeps {
            Signal::SIGSTOP
        } else if used - *thread.used_before.get_or_insert(used) >= CPU_TICKS_MAX {
            Signal::SIGXCPU
        } else {
            continue;
        };
        // All other threads are stopped, so this one gets the signal.
        let _ = kill(thread.process, signal);
    }
}

/// Whether a thread sleeps, and the processor time that it has used.
fn state(thread: &RunningThread) -> Option<(bool, u64)> {
    let text = fs::read_to_string(format!("/proc/{}/task/{}/stat", thread.process, thread.id));
    let text = text.ok()?;
    // The fields follow the name in brackets: the state, where `S` means sleeping, and ten fields later the times.
    let mut fields = text.rsplit(") ").next()?.split(' ');
    let sleeps = fields.next()? == "S";
    let user: u64 = fields.nth(10)?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some((sleeps, user + system))
}
