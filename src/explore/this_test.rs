//! The test that is running, so that it can be started again: by its user, or on elara's kernel.

use std::{env, thread};

use elara_base::command_line::quoted;

/// The name of the current test: the harness names threads after their tests. `None` in the `main`
/// of a program.
#[must_use]
pub fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// The command line that runs this code again: the current test alone, or `main` with the same
/// arguments.
#[must_use]
pub fn command_of_this_test() -> String {
    let program = env::current_exe().expect("a running program has a path");
    let mut words = vec![program.to_string_lossy().into_owned()];

    match test_name() {
        Some(test) => {
            let only = [&test, "--exact", "--nocapture", "--include-ignored", "--test-threads=1"];
            words.extend(only.map(str::to_owned));
        }
        None => words.extend(env::args().skip(1)),
    }

    words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
}
