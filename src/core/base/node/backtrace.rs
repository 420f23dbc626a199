//! The backtrace of a panic, a crash or a forbidden call in a node.
//!
//! It has dozens of frames of elara, of tokio and of the standard library, and a report shows few
//! lines. So only the frames of the node and of its other dependencies are kept.

/// A frame is left out if its source location contains one of these.
const RUNTIME_FILES: [&str; 5] =
    ["/rustc/", "sandbox/overrides", "tokio/traced", "/rustlib/", "/tokio-1."];

/// A frame is left out if its function is in one of these crates.
const RUNTIME_CRATES: [&str; 6] = ["std", "core", "alloc", "test", "__rustc", "tokio"];
/// The same for elara's crates, without their prefix.
const SIMULATOR_CRATES: [&str; 5] = ["base", "checkers", "sandbox", "simulation", "tokio"];

/// The panic hook runs inside this function.
const PANIC_HOOK_FRAME: &str = "__rust_end_short_backtrace";

/// A frame is a caller of node code if its function or its source location contains one of these.
const NODE_CALLERS: [&str; 6] = [
    "::Simulation",
    "::nodes::Nodes<",
    "/node/host.rs:",
    "/tokio/host.rs:",
    "/runtime/task/core.rs:",
    "tokio::runtime::task::",
];

/// The number of frames that are kept, from the innermost one on.
const FRAMES_MAX: usize = 20;

/// Reduces a panic's backtrace to the frames of the node's own code, one line for each. `backtrace`
/// is the text of a [`std::backtrace::Backtrace`], in which the line of a frame may be followed by
/// one with its source location.
#[must_use]
pub fn own_frames(backtrace: &str) -> Vec<String> {
    let mut frames = frames_of_node(backtrace);
    // A recursion would fill all lines.
    frames.dedup();
    frames.into_iter().take(FRAMES_MAX).map(line_of).collect()
}

/// The functions of the [`own_frames`]. A closure counts as the function that contains it. A build
/// with only line tables does not name that function, so the source location stands for it.
#[must_use]
pub fn own_functions(backtrace: &str) -> Vec<&str> {
    let mut functions = Vec::new();
    for (function, location) in frames_of_node(backtrace) {
        if function.starts_with('{') {
            functions.extend(location.map(without_registry));
        } else {
            functions.extend(function.split("::{").next());
        }
    }
    functions.dedup();
    functions
}

/// A function, and its source location if that is known.
type Frame<'a> = (&'a str, Option<&'a str>);

fn frames_of_node(backtrace: &str) -> Vec<Frame<'_>> {
    let mut frames: Vec<Frame<'_>> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        if let Some(location) = line.strip_prefix("at ")
            && let Some((_, last_location)) = frames.last_mut()
        {
            *last_location = Some(location);
        } else {
            let function = line.split_once(": ").map_or(line, |(_number, function)| function);
            frames.push((function, None));
        }
    }

    // The innermost frames come first. Skip those of the panic hook, which took the backtrace.
    let first =
        frames.iter().position(|(function, _)| function.contains(PANIC_HOOK_FRAME)).unwrap_or(0);
    frames[first..]
        .iter()
        .take_while(|&&(function, location)| !calls_node(function, location.unwrap_or("")))
        .copied()
        .filter(|&frame| is_own(frame))
        .collect()
}

/// Whether this frame is simulator or tokio code that calls into a node. The node's part of a
/// backtrace ends there.
fn calls_node(function: &str, location: &str) -> bool {
    NODE_CALLERS.iter().any(|part| function.contains(part) || location.contains(part))
}

/// Whether a frame is neither of the standard library, the C library, tokio nor the simulator.
fn is_own((function, location): Frame<'_>) -> bool {
    let path = function.trim_start_matches(['<', '&']).trim_start_matches("mut ");
    let name = path.split("::").next().unwrap_or_default();
    let is_of_simulator =
        name.strip_prefix("elara_").is_some_and(|rest| SIMULATOR_CRATES.contains(&rest));
    if is_of_simulator || RUNTIME_CRATES.contains(&name) {
        return false;
    }

    // A function of the C library has neither a module path nor a Rust source file.
    let Some(location) = location else { return path.contains("::") };
    location.contains(".rs:") && !RUNTIME_FILES.iter().any(|part| location.contains(part))
}

/// Formats a frame as `src/raft.rs:10:5 in raft::step`.
fn line_of((function, location): Frame<'_>) -> String {
    let Some(location) = location else { return function.to_owned() };
    format!("{} in {function}", without_registry(location))
}

/// A location in a published crate is shown from the crate's name and version on.
fn without_registry(location: &str) -> &str {
    let published =
        location.split_once("/registry/src/").and_then(|(_, rest)| rest.split_once('/'));
    published.map_or(location, |(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_of_the_runtime_and_the_simulator_are_removed() {
        let backtrace = "   0: core::panicking::panic_fmt
             at /rustc/5980/library/core/src/panicking.rs:80:14
   1: store::apply
             at ./src/store.rs:7:5
   2: <tokio::task::local::RunUntil<T> as core::future::future::Future>::poll
   3: <redb::Table as Drop>::drop
   4: block_on<F>
             at /home/u/.cargo/registry/src/index.crates.io-1949/\
             tokio-1.54.2/src/runtime/runtime.rs:348:18
   5: commit
             at /home/u/.cargo/registry/src/index.crates.io-1949/redb-3.0.0/src/db.rs:9:1
   6: __libc_start_main
   7: elara_simulation::Simulation::run_handler
   8: store::tests::run
";
        assert_eq!(
            own_frames(backtrace),
            [
                "./src/store.rs:7:5 in store::apply",
                "<redb::Table as Drop>::drop",
                "redb-3.0.0/src/db.rs:9:1 in commit"
            ]
        );
    }

    #[test]
    fn a_method_of_a_reference_belongs_to_the_crate_of_its_type() {
        let backtrace = "   0: <&std::fs::File as std::io::Write>::write
   1: <&mut tokio::fs::File as tokio::io::AsyncWrite>::poll_write
   2: <&store::Log as std::io::Write>::write
";
        assert_eq!(own_functions(backtrace), ["<&store::Log as std::io::Write>::write"]);
    }

    #[test]
    fn a_closure_without_the_name_of_its_function_is_named_by_its_location() {
        let backtrace = "   0: store::compact::{{closure}}
   1: {async_closure#0}
             at ./tests/store.rs:7:5
";
        assert_eq!(own_functions(backtrace), ["store::compact", "./tests/store.rs:7:5"]);
    }
}
