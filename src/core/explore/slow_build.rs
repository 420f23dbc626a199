//! Says once that a search is slow because elara is not optimised. Cargo lets no dependency choose
//! its own profile.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use elara_base::profile::IS_OPTIMISED;

/// The searches of a process are slow once their runs have taken this long in all.
const SLOW: Duration = Duration::from_secs(5);

const NOTICE: &str = "\
notice: this search is slow because elara is not optimised. Add these lines to .cargo/config.toml:

[profile.dev.package.\"*\"]
debug = false
opt-level = 2

";

/// Calls `run`, which makes a run of a search, and prints the notice if that is now due.
#[allow(clippy::disallowed_types, reason = "no run depends on this time")]
pub(crate) fn timed<R>(run: impl FnOnce() -> R) -> R {
    static SPENT_MICROS: AtomicU64 = AtomicU64::new(0);

    if IS_OPTIMISED {
        return run();
    }
    let start = std::time::Instant::now();
    let result = run();

    if becomes_slow(&SPENT_MICROS, start.elapsed()) {
        // The test harness would hide `eprintln!` if the test passes.
        _ = io::stderr().write_all(NOTICE.as_bytes());
    }
    result
}

/// Adds the time of a run to the total, and returns whether that has now reached [`SLOW`].
fn becomes_slow(spent_micros: &AtomicU64, taken: Duration) -> bool {
    let [taken, slow] = [taken, SLOW].map(|time| time.as_micros() as u64);
    let earlier = spent_micros.fetch_add(taken, Ordering::Relaxed);
    earlier < slow && earlier + taken >= slow
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_run_makes_the_searches_slow() {
        let spent = AtomicU64::new(0);
        let runs = [2, 2, 1, 0, 9].map(|time| becomes_slow(&spent, Duration::from_secs(time)));
        assert_eq!(runs, [false, false, true, false, false]);
    }
}
