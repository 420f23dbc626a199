//! How hard elara's own tests search.
//!
//! A test that draws a sample states two sizes. `cargo test` and the gate use the small one, and
//! `ELARA_EFFORT=nightly` selects the large one.

use std::env;
use std::ops::RangeInclusive;

/// The number of cases to draw.
///
/// # Panics
///
/// If `ELARA_EFFORT` has an unknown value. A typo must not weaken a search in silence.
#[must_use]
pub fn sample_size<T>(default: T, nightly: T) -> T {
    match env::var_os("ELARA_EFFORT") {
        None => default,
        Some(effort) if effort == "nightly" => nightly,
        Some(effort) => {
            panic!("ELARA_EFFORT is `{}`: unset it, or use `nightly`", effort.display())
        }
    }
}

/// Consecutive seeds, for a property that must hold with every seed.
///
/// They begin at `PROPTEST_RNG_SEED`, or else at 1. So the one number that a nightly job prints
/// repeats both these seeds and the cases of proptest.
///
/// # Panics
///
/// If that variable is not a number, or as [`sample_size`] does.
#[must_use]
pub fn seeds(default: u64, nightly: u64) -> RangeInclusive<u64> {
    let first = match env::var_os("PROPTEST_RNG_SEED") {
        None => 1,
        Some(seed) => seed.to_string_lossy().parse().expect("PROPTEST_RNG_SEED is a number"),
    };
    first..=first + sample_size(default, nightly) - 1
}
