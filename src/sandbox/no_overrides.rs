//! Stands in for `overrides.rs` on other platforms. A run then sees the real machine, and of its
//! fatal errors only a hang is reported.

use std::cell::Cell;

#[derive(Clone, Copy)]
pub(crate) struct ThreadId;

pub(crate) const fn this_thread() -> ThreadId {
    ThreadId
}

pub(crate) const fn interrupt(_thread: ThreadId) {}

pub(crate) const fn seed_hash_maps(_keys: [u64; 2]) -> Option<&'static Cell<u64>> {
    None
}

pub(crate) fn with_signal_handlers(run: impl FnOnce()) {
    run();
}

pub(crate) fn exit_at_once(code: i32) -> ! {
    std::process::exit(code)
}
