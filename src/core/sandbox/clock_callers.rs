//! Finds out whether an invariant has read a clock, or only its allocator, as mimalloc does.
//!
//! Rust's `Instant::now` and `SystemTime::now` call the C library from one place, and an allocator
//! from another. That place is the last return address that the stacks of these two have in common.
//! If the compiler has inlined it, that address is one of ours, and so each reading counts.

use std::cell::Cell;
use std::hint::black_box;
use std::sync::OnceLock;

/// The return addresses on a stack, from the innermost one on.
pub(crate) type Callers = [usize; 24];

/// The position and the value of that return address.
static STANDARD_CALLER: OnceLock<(usize, usize)> = OnceLock::new();

/// The readings of clocks in turns in which no node acts.
#[derive(Default)]
pub(crate) struct ClockCallers {
    last: Cell<Callers>,
}

impl ClockCallers {
    /// Notes a reading. Returns whether the standard library has made it.
    pub fn note(&self, callers: Callers) -> bool {
        self.last.set(callers);
        STANDARD_CALLER.get().is_none_or(|&(position, address)| callers[position] == address)
    }

    /// Finds the standard library's place, by reading both clocks in such a turn.
    #[expect(clippy::disallowed_types, reason = "they are the node's clocks")]
    pub fn calibrate(&self) {
        black_box(std::time::Instant::now());
        let monotonic = self.last.get();
        black_box(std::time::SystemTime::now());
        let wall = self.last.get();

        let common = monotonic.iter().zip(wall).take_while(|(one, other)| **one == *other).count();
        if (1..wall.len()).contains(&common) {
            STANDARD_CALLER.get_or_init(|| (common - 1, wall[common - 1]));
        }
    }
}
