//! Notes about the system calls of a program, to find out why two runs differ.

use std::cell::Cell;

thread_local!(static IS_ENABLED: Cell<bool> = const { Cell::new(false) });

/// Executes `run`. Meanwhile, the traces of programs on this thread get a note about each system
/// call.
pub fn with_call_notes<T>(run: impl FnOnce() -> T) -> T {
    let before = IS_ENABLED.replace(true);
    let result = run();
    IS_ENABLED.set(before);
    result
}

pub(crate) fn are_enabled() -> bool {
    IS_ENABLED.get()
}
