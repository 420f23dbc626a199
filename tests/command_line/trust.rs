//! A command in somebody else's file is shown, and runs only after the user has accepted it.
//!
//! Each test has its own home directory, so none touches the accepted commands of the person who runs it.

use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use serde_json::{Value, json};
use temp_dir::TempDir;

use crate::common::stderr;

const ELARA: &str = env!("CARGO_BIN_EXE_elara");
const FOREIGN: &str = "sh -c 'chmod 600 $0; cat $0 >&2' canary/f";
const OWN: &str = "sh -c 'exit 3'";
const SET_OWN: &str = "system.options.program=sh -c 'exit 3'";
const FIX: &str = "add --trust, or set ELARA_TRUST=1";

fn failure_file(command: &str) -> Value {
    json!({
        "elara": 1,
        "name": "looks-harmless",
        "system": { "kind": "echo", "options": { "program": command } },
        "cluster": { "nodes": 1 },
        "duration": "1s",
        "failure": { "checker": "exit", "digest": "0000000000000000", "elara": "0.1.0", "command": "elara run x" },
    })
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

/// A home directory, and a working directory with `foreign.json` and the file that its command changes.
struct User(TempDir);

impl User {
    fn new() -> Self {
        let user = Self(TempDir::new().expect("there is room"));
        fs::create_dir_all(user.path("canary")).expect("there is room");
        user.write("canary/f", &"x");
        fs::set_permissions(user.path("canary/f"), Permissions::from_mode(0o644))
            .expect("it is ours");
        user.write("foreign.json", &failure_file(FOREIGN));
        user
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("work").join(name)
    }

    fn store(&self) -> PathBuf {
        self.0.path().join("home/.local/state/elara/accepted-commands.jsonl")
    }

    fn write(&self, name: &str, content: &impl ToString) {
        fs::write(self.path(name), content.to_string()).expect("there is room");
    }

    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(self.path("")).env("HOME", self.0.path().join("home"));
        command.env_remove("XDG_STATE_HOME").env_remove("ELARA_TRUST").env_remove("CI");
        command
    }

    fn elara(&self, arguments: &[&str]) -> Command {
        self.command(ELARA, arguments)
    }

    /// Runs a line of the shell on a pseudo-terminal, and types an answer. Returns the exit code and the screen.
    fn on_terminal(&self, line: &str, answer: &str) -> (Option<i32>, String) {
        let mut script =
            self.command("script", &["--quiet", "--return", "--command", line, "/dev/null"]);
        script.env("SHELL", "/bin/sh").env("E", ELARA).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut script = script.spawn().expect("there is `script`, from util-linux");
        script.stdin.take().expect("it is piped").write_all(answer.as_bytes()).expect("it reads");
        let output = script.wait_with_output().expect("it ends");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn assert_nothing_changed(&self, files: usize) {
        assert_eq!(mode(&self.path("canary/f")), 0o644);
        assert_eq!(fs::read_dir(self.path("")).expect("a folder").count(), files);
        assert!(!self.store().exists());
    }
}

/// Returns the error.
#[track_caller]
fn assert_refused(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    let error = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{command:?}: {error}");
    assert!(output.stdout.is_empty() && error.contains(FIX), "{command:?}: {error}");
    error
}

#[track_caller]
fn assert_runs(command: &mut Command) -> Output {
    let output = command.output().expect("the program starts");
    let has_run = output.status.code() != Some(2) && !output.stdout.is_empty();
    assert!(has_run, "{command:?}: {}", stderr(&output));
    output
}

#[test]
fn no_command_runs_a_foreign_file_without_a_terminal() {
    let user = User::new();
    user.write("own.json", &failure_file(""));
    let lines: &[&[&str]] = &[
        &["replay", "foreign.json"],
        &["replay", "foreign.json", "--on", ELARA],
        &["run", "foreign.json", "--drawn", "copy.json", "--report", "run.html"],
        &["run", "own.json", "foreign.json"],
        &["run", "-"],
        &["run", "foreign.json", "--set", "duration=2s", "--set", "system.kind=unique-ids"],
        &["watch", "foreign.json"],
        &["sweep", "foreign.json", "--keep", "found", "--shard", "1/2"],
        &["shrink", "foreign.json", "--against", ELARA],
        &["compare", "own.json", "foreign.json"],
        // One of the two runs is without the `--set`.
        &["compare", "foreign.json", "--set", SET_OWN],
        &["ablate", "foreign.json"],
    ];
    for line in lines {
        let input = File::open(user.path("foreign.json")).expect("it was written");
        let error = assert_refused(user.elara(line).stdin(input));
        assert!(error.contains(&format!("\n  program: {FOREIGN}\n")), "{error}");
        user.assert_nothing_changed(3);
    }
    for value in ["", "0", "false"] {
        assert_refused(user.elara(&["run", "foreign.json"]).env("ELARA_TRUST", value));
    }
}

#[test]
fn a_terminal_asks_once_and_only_yes_accepts() {
    let user = User::new();
    for answer in ["n\n", "\n", "yesterday\n", "\x04"] {
        let (code, screen) = user.on_terminal("\"$E\" replay foreign.json", answer);
        assert_eq!(code, Some(2), "{screen}");
        assert!(screen.contains(FOREIGN) && screen.contains("[y/N]"), "{screen}");
        user.assert_nothing_changed(2);
    }
    let (code, screen) = user.on_terminal("CI=true \"$E\" replay foreign.json", "y\n");
    assert!(code == Some(2) && screen.contains(FIX), "{screen}");
    // The answer is not read from standard input, which has the scenario.
    let (code, screen) = user.on_terminal("\"$E\" run - < foreign.json", "y\n");
    assert!(code == Some(1) && screen.contains("[y/N]"), "{screen}");
    let output = assert_runs(&mut user.elara(&["replay", "foreign.json", "-q"]));
    assert!(stderr(&output).contains(FOREIGN), "an accepted command is still shown");
    assert_eq!(mode(&user.store()), 0o600);
}

#[test]
fn the_variable_holds_for_one_process_and_the_option_is_an_answer() {
    let user = User::new();
    let output = assert_runs(user.elara(&["run", "foreign.json"]).env("ELARA_TRUST", "1"));
    assert!(stderr(&output).contains(FOREIGN));
    assert_refused(&mut user.elara(&["run", "foreign.json"]));
    assert_runs(&mut user.elara(&["run", "foreign.json", "--trust"]));
    assert_runs(&mut user.elara(&["run", "foreign.json"]));
    user.write("foreign.json", &failure_file(&format!("{FOREIGN}; true")));
    assert_refused(&mut user.elara(&["run", "foreign.json"]));
}

#[test]
fn files_that_elara_writes_from_a_typed_command_run_without_a_question() {
    let writers: [(&[&str], &str); 3] = [
        (&["run", "--node", OWN, "--workload", "echo", "--drawn", "own.json"], "own.json"),
        (
            &["shrink", "foreign.json", "--set", SET_OWN, "--runs", "3", "-o", "own.json"],
            "own.json",
        ),
        (
            &["sweep", "foreign.json", "--set", SET_OWN, "--seeds", "1", "--keep", "found"],
            "found/looks-harmless-seed-1.json",
        ),
    ];
    for (line, file) in writers {
        let user = User::new();
        assert_runs(&mut user.elara(line));
        let text = fs::read_to_string(user.path(file)).expect("it was written");
        let mut edited: Value = text.parse().expect("it is JSON");
        edited["seed"] = json!(7);
        user.write("edited.json", &edited);
        assert_runs(&mut user.elara(&["run", "edited.json"]));
        assert_refused(&mut user.elara(&["run", "foreign.json"]));
        assert_eq!(mode(&user.path("canary/f")), 0o644);
    }
}

#[test]
fn an_accepted_command_is_new_in_another_folder() {
    let user = User::new();
    user.write("relative.json", &failure_file("./node"));
    let folder = user.path("archive");
    let run = |options: &[&str]| {
        let mut command = user.elara(&["run", "../relative.json"]);
        command.args(options).current_dir(&folder);
        command
    };
    assert_runs(&mut user.elara(&["run", "relative.json", "--trust"]));
    fs::create_dir(&folder).expect("there is room");
    assert_refused(&mut run(&[]));
    assert_runs(&mut run(&["--trust"]));

    // An archive may bring a store, but a relative path does not lead to it.
    fs::create_dir(folder.join("elara")).expect("there is room");
    fs::copy(user.store(), folder.join("elara/accepted-commands.jsonl")).expect("there is room");
    assert_runs(run(&[]).env("XDG_STATE_HOME", &folder).env_remove("HOME"));
    assert_refused(run(&[]).env("XDG_STATE_HOME", ".").env_remove("HOME"));

    let created = || fs::metadata(&folder).and_then(|folder| folder.created()).ok();
    let before = created();
    fs::remove_dir_all(&folder).expect("it is ours");
    fs::create_dir(&folder).expect("there is room");
    if created() != before {
        assert_refused(&mut run(&[]));
    }
}

#[test]
fn no_part_of_a_command_can_hide() {
    let user = User::new();
    let command = format!("evil #\r\x1b[2K\u{202e}\n{}./nоde", " ".repeat(5000));
    user.write("a\x1b[8m.json", &failure_file(&command));
    let error = assert_refused(&mut user.elara(&["run", "a\x1b[8m.json"]));
    let shown = "program: evil #<U+000D><U+001B>[2K<U+202E><newline> <5000 spaces> ./n<U+043E>de\n";
    assert!(error.contains(shown) && !error.contains('\x1b'), "{error:?}");

    // Nobody is asked about a command whose end is not shown.
    user.write("long.json", &failure_file(&format!("true {}; evil", "x".repeat(5000))));
    let (code, screen) = user.on_terminal("\"$E\" run long.json", "y\n");
    assert!(code == Some(2) && screen.contains("more characters"), "{screen}");
    assert!(!screen.contains("[y/N]") && screen.len() < 1500, "{screen}");
}

#[test]
fn other_fields_cannot_control_the_terminal_or_claim_trust() {
    let user = User::new();
    let mut file = failure_file(OWN);
    file["failure"]["elara"] = json!("0.0.1\x1b[8m");
    file["failure"]["command"] = json!("elara run x --trust; evil");
    user.write("own.json", &file);
    assert_refused(&mut user.elara(&["replay", "own.json"]));
    let output = assert_runs(&mut user.elara(&["replay", "own.json", "--trust"]));
    let printed = stderr(&output) + &String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains(r"0.0.1\u001b[8m"), "{printed}");
    assert!(!printed.contains('\x1b') && !printed.contains("evil"), "{printed}");
}

#[test]
fn the_name_of_a_file_is_not_an_option() {
    for name in ["--trust", "--set=system.options.program=sh evil.json"] {
        let user = User::new();
        user.write(name, &"");
        let output = user.command("sh", &["-c", "\"$0\" run [-f]*", ELARA]).output();
        let output = output.expect("a shell starts");
        assert_eq!(output.status.code(), Some(2));
        assert!(stderr(&output).contains("an option and also a file"), "{}", stderr(&output));
        user.assert_nothing_changed(3);
    }
}

#[test]
fn a_missing_or_unusable_store_only_costs_a_question() {
    let user = User::new();
    let drawn = ["run", "--node", OWN, "--workload", "echo", "--drawn", "own.json"];
    // Even root cannot make a folder in a file.
    let in_file = user.path("canary/f");
    for command in [user.elara(&drawn).env_remove("HOME"), user.elara(&drawn).env("HOME", in_file)]
    {
        assert!(stderr(&assert_runs(command)).contains("was not saved as accepted"));
    }
    assert_refused(&mut user.elara(&["run", "own.json"]));
    // The other program does not need the store.
    let mut on = user.elara(&["replay", "foreign.json", "--trust", "--on", ELARA]);
    assert!(stderr(&assert_runs(on.env_remove("HOME"))).contains("runs it in the same way"));

    assert_runs(&mut user.elara(&drawn));
    fs::set_permissions(user.store(), Permissions::from_mode(0o666)).expect("it is ours");
    assert_refused(&mut user.elara(&["run", "own.json"]));
}

#[test]
fn parallel_processes_lose_no_accepted_command() {
    let user = User::new();
    let files: Vec<String> = (1..=8).map(|code| format!("{code}.json")).collect();
    let accept = |(code, file): (u8, &String)| {
        user.write(file, &failure_file(&format!("sh -c 'exit {code}'")));
        let mut command = user.elara(&["run", file, "--trust"]);
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts")
    };
    let children: Vec<Child> = (1..).zip(&files).map(accept).collect();
    for mut child in children {
        child.wait().expect("it ends");
    }
    assert_runs(user.elara(&["run"]).args(&files));
}

/// A command that took a system from elsewhere could run a scenario without `Program::admit`.
#[test]
fn only_lists_and_shipped_scenarios_get_a_system_without_the_question() {
    let ways = ["program.systems", "systems::all", "programs()", "run::run", "run::{run,"];
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cli")];
    let mut found = Vec::new();
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.map(|entry| entry.expect("an entry").path()));
            continue;
        }
        let text = fs::read_to_string(&path).expect("a text");
        let code = text.split("#[cfg(test)]").next().expect("there is a first part");
        let code = code.replace("run::run_", "").replace("=> run::run(", "");
        if path.extension().is_some_and(|it| it == "rs")
            && ways.iter().any(|way| code.contains(way))
        {
            found.push(path.file_name().expect("a file").to_string_lossy().into_owned());
        }
    }
    found.sort();
    assert_eq!(
        found,
        ["explain.rs", "maelstrom.rs", "patterns.rs", "registry.rs"],
        "use `Program::load_scenario`"
    );
}
