//! Progress bars for long runs and sweeps, on a terminal only.

#![allow(clippy::disallowed_types, reason = "progress is measured with the wall clock")]

use std::io::{IsTerminal, stderr};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant as WallClock};

use elara_base::primitives::time::nanos;
use elara_crash_test::search::CrashProgress;
use elara_explore::shrink::ShrinkProgress;
use elara_run::options::Progress;
use indicatif::{HumanDuration, ProgressBar, ProgressStyle};

/// A run that ends earlier shows no progress.
const BAR_DELAY: Duration = Duration::from_secs(1);
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Calls `work`. If that takes long, another thread shows a progress bar: the virtual time that the
/// run reports in `progress`, out of `length`.
pub fn with_bar<T>(
    name: &str,
    length: Duration,
    progress: &Progress,
    work: impl FnOnce() -> T,
) -> T {
    if !stderr().is_terminal() {
        return work();
    }

    // Nothing is ever sent: dropping the sender tells the thread that the work is done.
    let (end, ended) = channel::<()>();
    thread::scope(|scope| {
        // If the machine has no room for a thread, there is no bar.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            if ended.recv_timeout(BAR_DELAY) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            let bar = new_bar(
                "{msg} [{wide_bar}] {percent}% of virtual time, {elapsed}",
                Some(nanos(length)),
            )
            .with_message(name.to_owned());
            while ended.recv_timeout(REFRESH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                bar.set_position(progress.at().as_nanos());
            }
            bar.finish_and_clear();
        });

        let result = work();
        drop(end);
        result
    })
}

/// A bar with this layout, which is hidden unless standard error is a terminal.
fn new_bar(template: &str, length: Option<u64>) -> ProgressBar {
    if !stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(template).expect("the template is well formed");
    length.map_or_else(ProgressBar::no_length, ProgressBar::new).with_style(style)
}

/// Whether a run counts as failed in a [`SweepBar`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RunOutcome {
    Passed,
    Failed,
}

/// The progress of many runs: by their number or by the time limit, whichever is further.
pub struct SweepBar {
    bar: ProgressBar,
    start: WallClock,
    /// The time limit of the sweep.
    limit: Option<Duration>,
    runs: u64,
    failures: u64,
}

impl SweepBar {
    pub fn new(name: &str, limit: Option<Duration>) -> Self {
        let bar = new_bar("{prefix} [{bar:10}] {wide_msg}", Some(BAR_LENGTH))
            .with_prefix(name.to_owned());
        Self { bar, start: WallClock::now(), limit, runs: 0, failures: 0 }
    }

    /// Counts one of `total` runs as finished, and estimates the time left. The bar shows the share
    /// of the runs or of the time limit, whichever is greater.
    pub fn record_run(&mut self, total: u64, outcome: RunOutcome) {
        self.runs += 1;
        self.failures += u64::from(outcome == RunOutcome::Failed);
        if self.bar.is_hidden() {
            return;
        }

        let elapsed = self.start.elapsed();
        // Without a limit this is 1, the least position, so only the runs count.
        let by_time = self
            .limit
            .map_or(1, |limit| position(elapsed.as_millis() as u64, limit.as_millis() as u64));
        let done = position(self.runs, total).max(by_time);
        let remaining = HumanDuration(elapsed.mul_f64((BAR_LENGTH - done) as f64 / done as f64));
        let rate = self.runs as f64 / elapsed.as_secs_f64();

        let Self { runs, failures, .. } = *self;
        self.bar.set_position(done);
        self.bar
            .set_message(format!("{runs} runs, {failures} failed, {remaining} left, {rate:.1}/s"));
    }

    /// Hides the bar while `print` writes to the terminal.
    pub fn suspend(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    pub fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

/// The progress of a crash test.
pub struct CrashBar(ProgressBar);

impl CrashBar {
    pub fn new() -> Self {
        Self(new_bar("[{wide_bar}] {pos} of {len}, {msg}, {eta} left", None))
    }

    pub fn show(&self, progress: CrashProgress) {
        let CrashProgress { done, total, states, failed_states } = progress;
        self.0.update(|bar| {
            bar.set_len(total);
            bar.set_pos(done);
        });
        self.0.set_message(format!("{states} states, {failed_states} failed"));
    }

    pub fn clear(&self) {
        self.0.finish_and_clear();
    }
}

/// The progress of shrinking. The total is unknown, so it shows the current size instead of a bar.
pub struct ShrinkBar(ProgressBar);

impl ShrinkBar {
    pub fn new(name: &str) -> Self {
        let bar = new_bar("{prefix} {spinner} {pos} runs, {elapsed}: {wide_msg}", None);
        Self(bar.with_prefix(name.to_owned()))
    }

    pub fn show(&self, step: ShrinkProgress<'_>) {
        let ShrinkProgress { runs, size, .. } = step;
        self.0.set_position(runs);
        self.0
            .set_message(format!("{} faults and {} operations left", size.faults, size.operations));
    }

    pub fn clear(&self) {
        self.0.finish_and_clear();
    }
}

const BAR_LENGTH: u64 = 1_000_000;

/// Scales `done / total` to the length of the bar. The result is at least 1, because the time
/// estimate divides by it.
fn position(done: u64, total: u64) -> u64 {
    let scaled = u128::from(done) * u128::from(BAR_LENGTH) / u128::from(total.max(1));
    scaled.clamp(1, BAR_LENGTH.into()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_position_is_between_one_and_the_length_of_the_bar() {
        assert_eq!(
            [position(1, 4), position(0, 4), position(9, 4), position(0, 0)],
            [250_000, 1, BAR_LENGTH, 1]
        );
    }
}
