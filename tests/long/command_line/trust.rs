//! The question about a command on a terminal, and the store of accepted commands. These tests need
//! more than Rust, or start many processes.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Child, Stdio};

use support::stderr;
use support::user::{FIX, FOREIGN, OWN, User, assert_refused, assert_runs, failure_file, mode};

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
fn an_accepted_command_is_not_trusted_in_another_folder() {
    let user = User::new();
    user.write("relative.json", &failure_file("./node"));
    let folder = user.path("archive");
    let run = |options: &[&str]| {
        let mut command = user.elara(&["run", "../relative.json"]);
        command.args(options).current_dir(&folder);
        command
    };

    symlink("/bin/false", user.path("node")).expect("there is room");
    assert_runs(&mut user.elara(&["run", "relative.json", "--trust"]));
    fs::create_dir(&folder).expect("there is room");
    symlink("/bin/false", folder.join("node")).expect("there is room");
    assert_refused(&mut run(&[]));
    assert_runs(&mut run(&["--trust"]));

    // An archive may bring a store, but a relative path does not lead to it.
    fs::create_dir(folder.join("elara")).expect("there is room");
    fs::copy(user.store(), folder.join("elara/accepted-commands.jsonl")).expect("there is room");
    assert_runs(run(&[]).env("XDG_STATE_HOME", &folder).env_remove("HOME"));
    assert_refused(run(&[]).env("XDG_STATE_HOME", ".").env_remove("HOME"));

    let created = fs::metadata(&folder).and_then(|folder| folder.created());
    created.expect("this test needs TMPDIR on a file system with times of creation, such as ext4");
    fs::remove_dir_all(&folder).expect("it is ours");
    fs::create_dir(&folder).expect("there is room");
    assert_refused(&mut run(&[]));
}

#[test]
fn control_characters_and_padding_cannot_hide_part_of_a_command() {
    let user = User::new();
    let command = format!("evil #\r\x1b[2K\u{202e}\n{}./nоde", " ".repeat(5000));
    user.write("a\x1b[8m.json", &failure_file(&command));
    let error = assert_refused(&mut user.elara(&["run", "a\x1b[8m.json"]));
    let shown = "command: evil #<U+000D><U+001B>[2K<U+202E><newline> <5000 spaces> ./n<U+043E>de\n";
    assert!(error.contains(shown) && !error.contains('\x1b'), "{error:?}");

    // A long command is shown page by page, and only an answer after its end counts.
    user.write("long.json", &failure_file(&format!("true {}; evil", "x".repeat(2500))));
    let (code, screen) = user.on_terminal("\"$E\" run long.json", "y\ny\nn\n");
    assert!(code == Some(2) && screen.contains("you did not answer `y`"), "{screen}");
    let (shown, _) = screen.split_once("[y/N]").expect("it asks");
    assert!(shown.matches("press Enter").count() == 2 && shown.contains("; evil"), "{screen}");
}

#[test]
fn a_missing_or_unusable_store_does_not_prevent_a_run() {
    let user = User::new();
    let drawn = ["run", "--node", OWN, "--workload", "echo", "--drawn", "own.json"];

    // Even root cannot make a folder in a file.
    let in_file = user.path("canary/f");
    for command in [user.elara(&drawn).env_remove("HOME"), user.elara(&drawn).env("HOME", in_file)]
    {
        assert!(stderr(&assert_runs(command)).contains("was not saved as accepted"));
    }
    assert_refused(&mut user.elara(&["run", "own.json"]));
    assert_runs(user.elara(&["replay", "foreign.json", "--trust"]).env_remove("HOME"));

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
