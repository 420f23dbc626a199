//! Ctrl-C: the first one stops the current runs, so that their results are reported; the second one
//! ends the program.

use std::io::{Write, stderr};
use std::sync::atomic::{AtomicBool, Ordering};

/// The exit code that a shell expects after Ctrl-C.
const EXIT_CODE: i32 = 130;

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// From now on, the first interruption is only recorded, and the second one ends the program.
pub fn catch_interrupts() {
    install_handler("stopping; press Ctrl-C again to stop immediately");
}

/// Like [`catch_interrupts`], without the message, for a command that stops at once.
pub fn catch_interrupts_quietly() {
    install_handler("");
}

fn install_handler(message: &'static str) {
    let handler = move || {
        if INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(EXIT_CODE);
        }
        // The terminal may be gone.
        let _ = writeln!(stderr(), "{message}");
    };

    // The process may have another handler already, which then decides when to end.
    #[cfg(not(target_family = "wasm"))]
    let _ = ctrlc::set_handler(handler);
    // WebAssembly has no signals.
    #[cfg(target_family = "wasm")]
    let _ = handler;
}

pub fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}
