//! The backtrace of a panic in a service.
//!
//! A backtrace of async code has dozens of frames of tokio and of the standard library, and a report shows few lines. So only the
//! frames of the service and of its other dependencies are printed.

use std::backtrace::Backtrace;
use std::{panic, thread};

/// The frames that are left out, by a part of their place.
const RUNTIME_FILES: [&str; 4] = ["/rustc/", "/tokio-1.", "tokio/traced", "tokio/host.rs"];

/// The same for a program without debug information, by the start of their function. Those of the C library have no path.
const RUNTIME_FUNCTIONS: [&str; 7] =
    ["std::", "core::", "alloc::", "test::", "__rustc::", "tokio::", "elara_tokio::"];

/// The number of frames that are printed, from the innermost one on.
const FRAMES_MAX: usize = 20;

/// Makes each later panic, in any task or thread, print its backtrace and end the process.
/// `RUST_BACKTRACE` would also slow down each error of `anyhow`.
pub(super) fn exit_at_panics() {
    panic::set_hook(Box::new(|panic| {
        let thread = thread::current();
        // Resolving the symbols takes long and may fail, so the message comes first.
        eprintln!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>"));
        eprint!("stack backtrace:\n{}", own_frames(&Backtrace::force_capture().to_string()));
        std::process::exit(101);
    }));
}

/// One line for each frame that is not left out. In `backtrace`, the line of a frame may be followed by one with its place.
fn own_frames(backtrace: &str) -> String {
    let mut frames: Vec<(&str, Option<&str>)> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(place), Some(frame)) => frame.1 = Some(place),
            _ => frames.push((line.split_once(": ").map_or(line, |(_, function)| function), None)),
        }
    }
    let own = frames.into_iter().filter_map(|(function, place)| own_frame(function, place));
    own.take(FRAMES_MAX).collect()
}

/// The line for a frame; `None` if it is left out.
fn own_frame(function: &str, place: Option<&str>) -> Option<String> {
    let path = function.trim_start_matches('<');
    if RUNTIME_FUNCTIONS.iter().any(|start| path.starts_with(start)) {
        return None;
    }
    let Some(place) = place else { return path.contains("::").then(|| format!("  {function}\n")) };
    if RUNTIME_FILES.iter().any(|part| place.contains(part)) || !place.contains(".rs:") {
        return None;
    }
    // The place of a published crate starts with its name and version.
    let published = place.split_once("/registry/src/").and_then(|(_, rest)| rest.split_once('/'));
    Some(format!("  {} in {function}\n", published.map_or(place, |(_, rest)| rest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_frames_of_the_service_stay() {
        let backtrace = "   0: core::panicking::panic_fmt
             at /rustc/5980/library/core/src/panicking.rs:80:14
   1: store::apply
             at ./src/store.rs:7:5
   2: <tokio::task::local::RunUntil<T> as core::future::future::Future>::poll
   3: <redb::Table as Drop>::drop
   4: block_on<F>
             at /home/u/.cargo/registry/src/index.crates.io-1949/tokio-1.54.2/src/runtime/runtime.rs:348:18
   5: commit
             at /home/u/.cargo/registry/src/index.crates.io-1949/redb-3.0.0/src/db.rs:9:1
   6: __libc_start_main
";
        assert_eq!(
            own_frames(backtrace),
            "  ./src/store.rs:7:5 in store::apply\n  <redb::Table as Drop>::drop\n  redb-3.0.0/src/db.rs:9:1 in commit\n"
        );
    }
}
