//! The command of a program: how it is started, and a check before the run that it can be.
//!
//! A command that does not exist is a mistake in the input. Without this check it would look like a
//! program that ends at once, which is a violation. The command is never executed here: its first
//! words are read as a shell reads them. If only a shell can find out what they mean, as in
//! `$HOME/node`, the command passes.

use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use elara_base::command_line::quoted;
use elara_base::primitives::ids::NodeId;
use elara_linux::{Launch, LaunchKind, PageCache, inputs};

use crate::protocol::excerpt;
use crate::{call_notes, source};

/// The number of bytes in which Linux looks for the line `#!interpreter`; see execve(2).
const FIRST_LINE_MAX: u64 = 255;

/// The commands of a shell that are also programs, with another behaviour.
const BUILT_IN: [&str; 6] = ["echo", "kill", "printf", "pwd", "test", "time"];

/// Words that begin commands of a shell, and are not programs.
const KEYWORDS: [&str; 21] = [
    "!", ".", ":", "case", "cd", "command", "eval", "exec", "exit", "export", "for", "if", "read",
    "set", "trap", "ulimit", "umask", "unset", "until", "wait", "while",
];

/// The launch of a shell's command line on a machine of its own, for a crash test. It starts in the
/// real directory `folder`. It gets the user's `PATH`, and `environment`, whose entries are
/// `NAME=value`.
#[must_use]
pub fn launch(command: &str, folder: &Path, environment: &[String]) -> Launch {
    Launch {
        arguments: in_shell(command),
        plain_words: without_shell(command),
        environment: search_path().into_iter().chain(environment.iter().cloned()).collect(),
        host_names: ["n0".to_owned()].into(),
        aliases: Vec::new(),
        date: None,
        has_linux_backoff: false,
        page_cache: PageCache::default(),
        notes_calls: call_notes::are_enabled(),
        kind: LaunchKind::Command { folder: folder.to_owned() },
        watched_call: source::watched_call(NodeId(0)),
    }
}

/// Adapts the result of `launch` to a machine of a cluster, on which it runs like a server.
pub(crate) fn on_node(
    launch: Launch,
    node: NodeId,
    host_names: Rc<[String]>,
    page_cache: PageCache,
) -> Launch {
    let kind = match launch.kind {
        LaunchKind::Command { folder } => LaunchKind::Server { folder },
        kind => kind,
    };
    Launch { host_names, page_cache, kind, watched_call: source::watched_call(node), ..launch }
}

/// The launch of a node's program: its arguments, its environment and its machine.
pub(crate) fn launch_node(
    command: &str,
    node: NodeId,
    host_names: Rc<[String]>,
    page_cache: PageCache,
) -> Launch {
    let command = with_absolute_paths(command, &inputs::directory());
    Launch {
        // `exec` replaces the shell, and `env` lets the command begin with `NAME=value`.
        arguments: in_shell(&format!("exec env {command}")),
        plain_words: without_shell(&command),
        // `elara-sdk` does nothing without this variable, and `elara-tokio` sets it to the name of
        // a service.
        environment: search_path().into_iter().chain(["ELARA_NODE=".to_owned()]).collect(),
        host_names,
        aliases: Vec::new(),
        date: None,
        has_linux_backoff: false,
        page_cache,
        notes_calls: call_notes::are_enabled(),
        kind: LaunchKind::Node,
        watched_call: source::watched_call(node),
    }
}

/// The only variable that a program gets from elara's user.
fn search_path() -> Option<String> {
    inputs::search_path().map(|path| format!("PATH={path}"))
}

/// The real file that programs see at a path.
pub(crate) fn real_file(path: &Path) -> Option<PathBuf> {
    inputs::resolve(path).map(|path| inputs::real_path(&path))
}

pub(crate) fn in_shell(command: &str) -> Vec<String> {
    ["/bin/sh", "-c", command].map(str::to_owned).into()
}

/// The words of a command if a shell would only execute them; otherwise none. Starting a shell
/// takes longer than many programs run.
fn without_shell(command: &str) -> Vec<String> {
    let (words, is_complete) = plain_words(command);
    let program = words.iter().find(|word| !is_assignment(word));
    let is_program =
        program.is_some_and(|word| !word.contains('=') && !BUILT_IN.contains(&word.as_str()));
    if is_complete && is_program { words } else { Vec::new() }
}

/// Whether a word sets a variable, as in `NAME=value`.
fn is_assignment(word: &str) -> bool {
    let Some((name, _)) = word.split_once('=') else { return false };
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}

/// Converts file names in a command to absolute paths, because the program runs in another folder.
/// A name within quotes is taken for a word of an inner command, as in `sh -c '...'`, so its path
/// is quoted for both shells.
fn with_absolute_paths(command: &str, folder: &Path) -> String {
    let mut open_quote = None;
    let mut words = Vec::new();

    for word in command.split(' ') {
        let path = folder.join(word);
        let is_relative = word.contains(['/', '.']) && !word.starts_with('/');
        // A word that needs quotes may mean something else to a shell, so it stays as it is.
        let is_file = is_relative && quoted(word) == word && real_file(&path).is_some();
        let path = quoted(&path.to_string_lossy());

        words.push(match open_quote {
            _ if !is_file => word.to_owned(),
            None => path,
            Some(quote) => format!("{quote}{}{quote}", quoted(&path)),
        });
        open_quote = open_quote_after(word, open_quote);
    }
    words.join(" ")
}

/// The quote that is open after a word, given the one that is open before it.
fn open_quote_after(word: &str, mut open_quote: Option<char>) -> Option<char> {
    let mut characters = word.chars();
    while let Some(character) = characters.next() {
        match (open_quote, character) {
            (None | Some('"'), '\\') => _ = characters.next(),
            (None, '"' | '\'') => open_quote = Some(character),
            (Some(quote), _) if quote == character => open_quote = None,
            _ => {}
        }
    }
    open_quote
}

/// Checks that the first word of a command, after its variables, is a file that can be executed.
///
/// # Errors
/// The reason why it cannot be started, and the remedy.
pub fn check(command: &str) -> Result<(), String> {
    if command.trim().is_empty() {
        return Err("no command was given; set `system.options.command`".to_owned());
    }
    check_program(command)
}

/// Like [`check`], for a command that may be empty.
pub(crate) fn check_program(command: &str) -> Result<(), String> {
    let mut search_path =
        OsString::from(inputs::search_path().as_deref().unwrap_or("/bin:/usr/bin"));

    let (words, _) = plain_words(command);
    for word in words {
        match word.split_once('=') {
            Some(("PATH", value)) => search_path = value.into(),
            // Another variable.
            Some(_) => {}
            // Only a shell can tell what follows a keyword, so the command passes.
            None if KEYWORDS.contains(&&*word) => break,
            None => {
                let checked =
                    find(&word, &search_path).and_then(|file| check_file(&file, &search_path));
                return checked
                    .map_err(|why| format!("`{}` cannot be started: {why}", excerpt(command)));
            }
        }
    }
    Ok(())
}

/// The words of a command without their quotes, up to the first one that a shell would expand or
/// interpret. Also whether that is the whole command.
fn plain_words(command: &str) -> (Vec<String>, bool) {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut open_quote = None;

    for character in command.chars().chain([' ']) {
        match (open_quote, character) {
            (Some(quote), _) if quote == character => open_quote = None,
            (None, '\'' | '"') => {
                open_quote = Some(character);
                // Empty quotes are a word too.
                word.get_or_insert_default();
            }
            (None, ' ' | '\t') => words.extend(word.take()),
            (None | Some('"'), '$' | '`' | '\\') => return (words, false),
            (None, _) if "~*?[{()<>;|&#\n".contains(character) => return (words, false),
            _ => word.get_or_insert_default().push(character),
        }
    }
    (words, open_quote.is_none())
}

fn is_executable(file: &Path) -> bool {
    let Some(path) = real_file(file) else { return false };
    path.metadata()
        .is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & 0o111 != 0)
}

fn in_path(name: &str, search_path: &OsString) -> Option<PathBuf> {
    env::split_paths(search_path).map(|folder| folder.join(name)).find(|file| is_executable(file))
}

/// The file that a word names. One with a dot, such as `node.py`, may be in the working directory.
fn find(word: &str, search_path: &OsString) -> Result<PathBuf, String> {
    let exists = real_file(word.as_ref()).is_some();
    if word.contains('/') || (word.contains('.') && exists) {
        return Ok(word.into());
    }

    in_path(word, search_path).ok_or_else(|| {
        let name = excerpt(word);
        let remedy = if exists {
            format!("write ./{name} for the file here")
        } else {
            "install it, or give its path".to_owned()
        };
        format!("there is no command {name} on the PATH; {remedy}")
    })
}

/// Checks that the file exists and is executable, and that a script's interpreter exists. An error
/// names the remedy.
fn check_file(file: &Path, search_path: &OsString) -> Result<(), String> {
    let name = excerpt(&quoted(&file.to_string_lossy()));
    if !real_file(file).is_some_and(|path| path.is_file()) {
        return Err(format!(
            "there is no file {name}; build it, or correct its path, which starts at {}",
            inputs::real_path(&inputs::directory()).display()
        ));
    }

    if !is_executable(file) {
        return Err(format!(
            "{name} is not executable; run `chmod +x {name}`, or put its interpreter before it"
        ));
    }

    match missing_interpreter(file, search_path) {
        // A carriage return at the end of the line `#!` becomes a part of the name.
        Some(missing) if missing.ends_with('\r') => {
            Err(format!("{name} has the line ends of Windows; convert them to those of Unix"))
        }
        Some(missing) => Err(format!(
            "{name} needs the interpreter {}; install it, or correct the line `#!`",
            excerpt(&missing)
        )),
        None => Ok(()),
    }
}

/// The interpreter that the first line of a script names, if it does not exist.
fn missing_interpreter(script: &Path, search_path: &OsString) -> Option<String> {
    let mut start = Vec::new();
    File::open(real_file(script)?).ok()?.take(FIRST_LINE_MAX).read_to_end(&mut start).ok()?;

    let start = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    let mut words = start.split('\n').next()?.split([' ', '\t']).filter(|word| !word.is_empty());
    let interpreter = words.next()?;
    if !is_executable(interpreter.as_ref()) {
        return Some(interpreter.to_owned());
    }

    // `env` looks for its first argument on the PATH.
    let name = words.next()?;
    if !interpreter.ends_with("/env") || name.starts_with('-') {
        return None;
    }
    in_path(name, search_path).is_none().then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_words_end_at_the_first_shell_expansion_or_operator() {
        assert_eq!(plain_words(r#" A='b $c'  "my node"x last"#).0, ["A=b $c", "my nodex", "last"]);
        assert_eq!(plain_words("A=b $HOME/node").0, ["A=b"]);
        assert_eq!(plain_words("node|cat").0, [""; 0]);
    }

    #[test]
    fn only_a_plain_command_needs_no_shell() {
        assert_eq!(without_shell("A_1=b tool '' x=y"), ["A_1=b", "tool", "", "x=y"]);
        for command in ["", "A=b", "a/b=c tool", "tool 'open", "tool > file", "tool $A", "echo -e"]
        {
            assert_eq!(without_shell(command), [""; 0], "{command}");
        }
    }

    #[test]
    fn only_a_command_that_surely_fails_is_refused() {
        for command in ["sh -c 'exit 3'", "A=b /bin/sh", "~/node", "$(which node)"] {
            assert_eq!(check(command), Ok(()));
        }

        for (command, remedy) in [
            (" ", "set `system.options.command`"),
            ("A=b no-such-command x", "no command no-such-command on the PATH; install it"),
            ("PATH=/nowhere sh", "no command sh on the PATH"),
            ("'./no such file'", "no file './no such file'; build it"),
            ("/bin", "no file /bin"),
            ("Cargo.toml", "run `chmod +x Cargo.toml`"),
        ] {
            let error = check(command).expect_err(command);
            assert!(error.contains(remedy), "{error}");
        }
    }
}
