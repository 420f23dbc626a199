//! The real processor time of a run, and the stops of its programs. They differ from run to run,
//! so they are only reported: nothing in a run reads them.
//!
//! Like [errors of the real machine](crate::host_error), they are collected for the thread on which
//! all kernels of a run are.

use std::cell::RefCell;
use std::time::Duration;

use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid as RealPid;

/// The purposes between which processor time is divided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeAccount {
    /// `init`, the set-up, and each server until it is ready.
    Starts,
    /// Clients, and the other commands after the set-up.
    Clients,
    /// Servers that are ready, and programs that are nodes.
    Servers,
    /// The simulation and its kernels.
    Elara,
}

/// The real cost of running programs.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostUsage {
    /// The processor time of each [`TimeAccount`], in their order.
    pub times: [Duration; 4],
    /// How often a thread has stopped for elara.
    pub stops: u64,
    /// The stops that were single steps.
    pub single_steps: u64,
}

thread_local!(static USAGE: RefCell<HostUsage> = RefCell::default());

/// Executes `run`, which starts and drops kernels on this thread. Also returns its cost.
pub fn measure_usage<T>(run: impl FnOnce() -> T) -> (T, HostUsage) {
    let own_time = || ClockId::CLOCK_THREAD_CPUTIME_ID.now().map_or(Duration::ZERO, Duration::from);
    let outer = USAGE.take();
    let before = own_time();

    let result = run();

    charge(TimeAccount::Elara, own_time().saturating_sub(before));
    (result, USAGE.replace(outer))
}

pub(crate) fn charge(account: TimeAccount, time: Duration) {
    USAGE.with_borrow_mut(|usage| usage.times[account as usize] += time);
}

pub(crate) fn count_stop() {
    USAGE.with_borrow_mut(|usage| usage.stops += 1);
}

pub(crate) fn count_single_step() {
    USAGE.with_borrow_mut(|usage| usage.single_steps += 1);
}

/// The time that all threads of a real process have used; zero if it is gone.
pub(crate) fn processor_time(process: RealPid) -> Duration {
    clock_getcpuclockid(process).and_then(ClockId::now).map_or(Duration::ZERO, Duration::from)
}
