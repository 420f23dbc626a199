//! The first program of a kernel, and its environment.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;

use crate::call::Call;
use crate::calls::exec::first_program;
use crate::errno::ENOENT;
use crate::files::{HOME, PageCache};
use crate::identity::USER_NAME;
use crate::kernel::WatchedCall;

/// The environment of every program. It makes language runtimes deterministic, and connects the
/// Antithesis SDK.
const ENVIRONMENT: [(&str, &str); 9] = [
    ("HOME", HOME),
    ("USER", USER_NAME),
    ("LANG", "C.UTF-8"),
    ("GOMAXPROCS", "1"),
    ("GODEBUG", "asyncpreemptoff=1"),
    ("PYTHONHASHSEED", "0"),
    ("PYTHONDONTWRITEBYTECODE", "1"),
    ("ANTITHESIS_OUTPUT_DIR", "/dev/antithesis"),
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/antithesis/sdk.jsonl"),
];

/// The program of a node, and its environment.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The path of the program, and its arguments.
    pub arguments: Vec<String>,
    /// If `arguments` start a shell for a command of plain words: these words, which may begin with
    /// variable assignments. The kernel then skips the shell, unless it cannot execute them. Empty
    /// otherwise.
    pub plain_words: Vec<String>,
    /// Variables, as `NAME=value`. The kernel adds those that make language runtimes deterministic,
    /// unless they are here.
    pub environment: Vec<String>,
    /// The host names of all nodes, by id.
    pub host_names: Rc<[String]>,
    /// Further names of nodes. Several nodes may share one.
    pub aliases: Vec<(NodeId, String)>,
    /// The wall clock at time 0, as the time since 1970; `None`: a day in November 2023.
    pub date: Option<Duration>,
    /// Whether the retransmission timeout of TCP doubles up to two minutes, as on Linux.
    pub has_linux_backoff: bool,
    /// The memory that the node has kept from its earlier starts.
    pub page_cache: PageCache,
    /// Whether the trace gets a note about each system call.
    pub notes_calls: bool,
    /// Whether it is a node of a cluster, or a command.
    pub kind: LaunchKind,
    /// A call of the disk for which a backtrace is wanted.
    pub watched_call: Option<Rc<WatchedCall>>,
}

/// The ways to run a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaunchKind {
    /// A node of a cluster. It starts in `/node`.
    Node,
    /// A real server or its client: a node that starts in a real directory, as a command does.
    Server {
        /// The directory.
        folder: PathBuf,
    },
    /// The command of a crash test. Its effects are in their exact order: the standard output of a
    /// turn was written after all its calls of the disk. Stores to a shared mapping are written to
    /// the disk, unsynced, before the next change of the disk, the next sync, the next output, and
    /// the end.
    Command {
        /// The real directory in which it starts. That is the root of the simulated disk: its real
        /// files show, and never change.
        folder: PathBuf,
    },
}

impl LaunchKind {
    pub(crate) const fn has_exact_order(&self) -> bool {
        matches!(self, Self::Command { .. })
    }
}

impl Launch {
    /// Loads the program into the calling process. An error is a clause for a message to the user.
    pub(super) fn load(self, call: &mut Call<'_>) -> Result<(), String> {
        let directory = call.process().directories.working.path().expect("it was just mounted");
        let defaults = ENVIRONMENT.map(|(name, value)| format!("{name}={value}").into_bytes());
        let mut variables = [&defaults[..], &to_bytes(&self.environment)].concat();
        variables.push([b"PWD=", &directory[..]].concat());

        if load_plain(call, &self.plain_words, &variables).is_some() {
            return Ok(());
        }

        let arguments = to_bytes(&self.arguments);
        let path = arguments.first().cloned().unwrap_or_default();
        first_program(call, path, arguments, without_overridden(&variables))
            .map_err(|error| format!("`{}` did not start: {error}", self.arguments.join(" ")))
    }
}

/// Executes a simple command, such as `A=1 server -v`, as a shell would. `None` on any error: the
/// caller then starts the real shell, which prints the proper message.
fn load_plain(call: &mut Call<'_>, words: &[String], variables: &[Vec<u8>]) -> Option<()> {
    let command_start = words.iter().position(|word| !word.contains('='))?;
    let (assignments, arguments) = words.split_at(command_start);
    let environment = without_overridden(&[variables, &to_bytes(assignments)].concat());

    let name = arguments[0].as_bytes();
    let candidates = if name.contains(&b'/') {
        vec![name.to_vec()]
    } else {
        let search_path =
            environment.iter().find_map(|variable| variable.strip_prefix(b"PATH="))?;
        search_path
            .split(|&byte| byte == b':')
            .map(|folder| [if folder.is_empty() { b"." } else { folder }, b"/", name].concat())
            .collect()
    };

    // Like a shell, try the next folder only if this one has no such file.
    for path in candidates {
        let result = first_program(call, path, to_bytes(arguments), environment.clone());
        if result != Err(ENOENT) {
            return result.ok();
        }
    }
    None
}

/// Keeps only the last variable of each name, and sorts them by name.
fn without_overridden(variables: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let mut by_name = BTreeMap::new();
    for variable in variables {
        let name = variable.split(|&byte| byte == b'=').next();
        by_name.insert(name, variable);
    }
    by_name.into_values().cloned().collect()
}

fn to_bytes(words: &[String]) -> Vec<Vec<u8>> {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}
