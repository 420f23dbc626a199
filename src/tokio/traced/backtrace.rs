//! The backtrace of a panic in a service that runs as a real process.

use std::backtrace::Backtrace;
use std::{panic, thread};

use elara_base::node::backtrace::own_frames;
use elara_base::node::hosted::panic_text;
use elara_process::program::PANIC_EXIT_CODE;

use crate::panics::remedy;

/// Makes each later panic, in any task or thread, print its backtrace and end the process.
/// `RUST_BACKTRACE` would also slow down each error of `anyhow`.
pub(super) fn exit_at_panics() {
    panic::set_hook(Box::new(|panic| {
        let thread = thread::current();
        // Resolving the symbols takes long and may fail, so the message comes first.
        eprintln!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>"));
        if let Some(remedy) = remedy(panic_text(panic.payload())) {
            eprintln!("under elara, {remedy}");
        }

        let frames = own_frames(&Backtrace::force_capture().to_string());
        eprintln!("stack backtrace:\n  {}", frames.join("\n  "));
        std::process::exit(PANIC_EXIT_CODE.into());
    }));
}
