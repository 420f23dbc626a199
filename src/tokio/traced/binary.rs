//! A service that is its own binary. The test program then runs only its clients and other hosts.

use std::ffi::OsStr;
use std::path;
use std::process::Command;

use elara_base::command_line::quoted;
use elara_base::system::deployment::CommandLine;

use crate::cluster::{Cluster, service};

/// Begins the definition of a test whose service is a program, such as
/// `Command::new(env!("CARGO_BIN_EXE_shop")).env("PORT", "80")`. End it with
/// [`traced`](Cluster::traced).
///
/// Each node runs the program on its own disk, with only these arguments and variables. They may
/// have the placeholders of a scenario, such as `{name}` and `{peers:{name}:7000}`. The function of
/// the [clients](Cluster::client) runs on the same machine, so it reaches the program at
/// `localhost`. A panic in the program's log fails the test, and so does its exit, unless it is
/// [`supervised`](Cluster::supervised).
///
/// # Panics
/// If the program does not exist, if the command has a directory, or if it is not UTF-8.
#[track_caller]
pub fn binary(command: &Command) -> Cluster {
    assert!(
        command.get_current_dir().is_none(),
        "each node starts in a folder on its own disk; leave `current_dir` out"
    );
    let text = |text: &OsStr| text.to_str().expect("the command must be UTF-8").to_owned();

    let program = command.get_program();
    let Some(path) = path::absolute(program).ok().filter(|path| path.is_file()) else {
        panic!(
            "there is no program {}; name its file, as with `env!(\"CARGO_BIN_EXE_NAME\")`",
            program.display()
        );
    };
    let words = [path.as_os_str()].into_iter().chain(command.get_args());
    let words: Vec<String> = words.map(|word| quoted(&text(word))).collect();
    let variables = command.get_envs().filter_map(|(name, value)| Some((text(name), text(value?))));

    let mut cluster = service(async |_| Ok(()));
    let line = CommandLine { run: words.join(" "), environment: variables.collect() };
    cluster.definition.edit().binary = Some(line);
    cluster
}
