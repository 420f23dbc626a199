//! Interrupts a thread that has computed for long without a system call, so that elara can [look at
//! it](super::spinning).
//!
//! The moment depends on the real time. So nothing that follows may depend on it, except the end of
//! a run at a limit.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use std::{io, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid as RealPid;

use crate::usage::processor_time;

const TICK: Duration = Duration::from_millis(5);

/// The processor time that a thread must use before each interruption. On a loaded machine it may
/// have waited for a processor during the whole tick.
const USED_MIN: Duration = Duration::from_millis(2);

/// A node's [`Watch`], as the watchdog last saw it.
struct WatchedNode {
    running: Weak<AtomicU64>,
    /// The value of `running` when the watchdog last saw a process run.
    seen: u64,
    /// The processor time of the process when it was first seen, or last interrupted.
    used: Duration,
}

static WATCHED: Mutex<Vec<WatchedNode>> = Mutex::new(Vec::new());

/// Shows the watchdog which process of a node runs.
#[derive(Debug)]
pub(super) struct Watch {
    /// The number of the resumption in the upper half, and the process in the lower one; 0 if none
    /// runs.
    running: Arc<AtomicU64>,
    resumptions: u32,
}

impl Watch {
    /// Registers a node with the watchdog. The first call starts the watchdog's thread, which
    /// serves all runs.
    #[allow(clippy::disallowed_methods, reason = "the thread only watches")]
    pub fn new() -> io::Result<Self> {
        static IS_STARTED: Mutex<bool> = Mutex::new(false);
        let mut is_started = IS_STARTED.lock().unwrap_or_else(PoisonError::into_inner);
        if !*is_started {
            thread::Builder::new().spawn(|| {
                loop {
                    thread::sleep(TICK);
                    WATCHED
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .retain_mut(WatchedNode::tick);
                }
            })?;
            *is_started = true;
        }

        let running = Arc::default();
        let watched =
            WatchedNode { running: Arc::downgrade(&running), seen: 0, used: Duration::ZERO };
        WATCHED.lock().unwrap_or_else(PoisonError::into_inner).push(watched);
        Ok(Self { running, resumptions: 0 })
    }

    /// Shows that a thread of this process begins to run. The count tells this resumption from the
    /// previous one of the same process.
    pub fn begin(&mut self, process: RealPid) {
        assert!(process.as_raw() > 0, "a signal to another id would reach many processes");
        self.resumptions = self.resumptions.wrapping_add(1);
        let running = (u64::from(self.resumptions) << 32) | process.as_raw() as u64;
        self.running.store(running, Ordering::Relaxed);
    }

    pub fn end(&self) {
        self.running.store(0, Ordering::Relaxed);
    }
}

impl WatchedNode {
    /// Interrupts the running thread if it has kept computing since an earlier tick. Returns
    /// whether the node still exists.
    fn tick(&mut self) -> bool {
        let Some(running) = self.running.upgrade() else { return false };
        let running = running.load(Ordering::Relaxed);
        if running == 0 {
            return true;
        }

        let process = RealPid::from_raw(running as i32);
        let used = processor_time(process);
        if running != self.seen {
            self.seen = running;
            self.used = used;
        } else if used >= self.used + USED_MIN {
            self.used = used;
            // All other threads are stopped, so the running one gets it. An untraced process would
            // ignore it.
            let _ = kill(process, Signal::SIGURG);
        }
        true
    }
}
