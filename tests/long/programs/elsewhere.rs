//! A seed and a recorded failure are the same run in a copy of their project, with another `PATH`.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use support::elara_path;
use support::stderr;
use support::user::assert_refused;
use temp_dir::TempDir;

use crate::programs::runnable;

const RECORD: &str = "failures/it-seed-1.json";

/// A project with a library beside its working directory, and a tool on its user's `PATH`.
struct Checkout {
    home: TempDir,
    name: &'static str,
}

impl Checkout {
    fn new(name: &'static str) -> Self {
        let checkout = Self { home: TempDir::new().expect("there is room"), name };
        checkout.write("main.py", include_str!("../../programs/surroundings.py"));
        checkout.write("../library/helper.py", "VERSION = 1");

        fs::create_dir_all(checkout.tools()).expect("there is room");
        // If this process wrote it, the child of another test could inherit the open file.
        let copied = Command::new("cp").arg("/bin/sh").arg(checkout.tools().join("tool")).status();
        assert!(copied.expect("it starts").success());
        checkout
    }

    fn path(&self, file: &str) -> PathBuf {
        self.home.path().join(self.name).join("app").join(file)
    }

    fn tools(&self) -> PathBuf {
        self.home.path().join(format!("{}-tools/bin", self.name))
    }

    fn write(&self, file: &str, content: &str) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().expect("it has a folder")).expect("there is room");
        fs::write(&path, content).expect("there is room");
        let modified = UNIX_EPOCH + Duration::from_secs(self.name.len() as u64);
        File::open(path).and_then(|file| file.set_modified(modified)).expect("it is ours");
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect("it was written")
    }

    fn elara(&self, arguments: &str) -> Command {
        let mut command = Command::new(elara_path());
        command.args(arguments.split(' ')).current_dir(self.path("")).env_clear();
        command.env("HOME", self.home.path());
        command.env("PATH", format!("{}:/usr/bin:/bin", self.tools().display()));
        command
    }

    /// Returns all that elara has printed.
    #[track_caller]
    fn expect(&self, code: i32, arguments: &str) -> String {
        let output = self.elara(arguments).output().expect("it starts");
        let printed = stderr(&output) + &String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{arguments}: {printed}");
        printed
    }
}

fn command(argument: &str) -> String {
    format!("tool -c '{} {argument} || exit'", runnable("python3 main.py"))
}

fn node() -> Value {
    let system = json!({ "kind": "program", "options": { "command": command("node") } });
    json!({
        "elara": 1, "name": "it", "system": system, "workload": "echo", "cluster": { "nodes": 1 },
        "duration": "1s",
    })
}

/// The notice of a replay whose digest differs.
const OTHER_RUN: &str = "this is not the run";

/// Records a failure in one checkout, removes that, and returns another one with the record.
fn recorded_elsewhere(scenario: &Value) -> Checkout {
    let first = Checkout::new("ci");
    let second = Checkout::new("a/longer path");
    first.write("it.json", &scenario.to_string());
    for (path, mode) in [("../library", 0o700), ("../library/helper.py", 0o600)] {
        fs::set_permissions(first.path(path), fs::Permissions::from_mode(mode))
            .expect("it is ours");
    }

    first.expect(1, "sweep it.json --seeds 1 --keep failures --trust");
    second.write(RECORD, &first.read(RECORD));
    second
}

#[test]
fn a_failure_of_a_node_replays_and_shrinks_in_another_checkout() {
    let second = recorded_elsewhere(&node());
    let third = Checkout::new("third");
    let printed = second.expect(1, &format!("replay {RECORD} --trust"));
    assert!(!printed.contains("differ") && !printed.contains(OTHER_RUN), "{printed}");
    second.elara(&format!("shrink {RECORD} --runs 3 -o small.json")).output().expect("it starts");

    third.write("small.json", &second.read("small.json"));
    third.write("settings", "");
    let printed = third.expect(1, "replay small.json --trust");
    assert!(printed.contains("third/app/settings is new, and was hidden"), "{printed}");
    assert!(!printed.contains(OTHER_RUN), "{printed}");
}

#[test]
fn a_failure_of_a_server_replays_in_another_checkout() {
    let server = json!({
        "init": command("init"), "run": format!("sleep 1; {}; kill -SEGV $$", command("run")),
    });
    let clients = json!({ "run": "sleep 2", "count": 1 });
    let scenario = json!({
        "elara": 1, "name": "it", "servers": { "db": server }, "clients": clients,
        "workload": "commands", "duration": "2s",
    });

    let printed = recorded_elsewhere(&scenario).expect(1, &format!("replay {RECORD} --trust"));
    assert!(!printed.contains(OTHER_RUN), "{printed}");
}

#[test]
fn replay_names_the_file_that_differs() {
    let checkout = recorded_elsewhere(&node());
    let replay = format!("replay {RECORD} --trust");
    checkout.write("../library/helper.py", "from added import VERSION");
    checkout.write("../library/added.py", "VERSION = 2");

    let printed = checkout.expect(1, &replay);
    assert!(printed.contains("longer path/library/helper.py has changed"), "{printed}");
    assert!(printed.contains("saw "), "changed code can use new files: {printed}");

    fs::remove_file(checkout.tools().join("tool")).expect("it is ours");
    assert!(checkout.expect(2, &replay).contains("bin/tool is missing"));
}

#[test]
fn a_recorded_path_needs_trust_even_if_the_command_has_it() {
    let checkout = recorded_elsewhere(&node());
    checkout.write("it.json", &node().to_string());
    checkout.expect(1, "sweep it.json --seeds 1 --keep own --trust");

    let error = assert_refused(&mut checkout.elara(&format!("replay {RECORD}")));
    assert!(
        error.contains("inputs.path: PATH=") && error.contains("inputs.directory: "),
        "{error}"
    );

    let own = checkout.elara("replay own/it-seed-1.json").env("PATH", "/bin").output();
    assert_eq!(own.expect("it starts").status.code(), Some(1));
}

/// A server that runs this command, and a client that waits for it.
fn server(command: &str) -> String {
    let scenario = json!({
        "elara": 1, "name": "it",
        "servers": { "db": { "run": format!("{command} > seen 2>&1; sleep 99") } },
        "clients": { "run": "echo > mine; sleep 1", "count": 1 }, "workload": "commands",
        "nemesis": [], "duration": "1s",
    });
    scenario.to_string()
}

impl Checkout {
    /// The output of a server's command.
    fn seen_by(&self, command: &str) -> String {
        self.write("it.json", &server(command));
        self.expect(0, "run it.json --trust --export ../out");
        assert_eq!(self.read("../out/at-end/c0/mine"), "\n");
        let seen = self.read("../out/at-end/db1/seen");
        fs::remove_dir_all(self.path("../out")).expect("it is ours");
        seen
    }

    fn install(&self, name: &str, script: &str) {
        let path = self.tools().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}")).expect("there is room");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
    }
}

#[test]
fn programs_see_the_same_directory_and_path_in_every_checkout() {
    let plain = Checkout::new("ci");
    let other = Checkout::new("a/much/deeper path");
    other.install("unused", "");
    other.install("sort", "");
    other.write("__pycache__/main.pyc", "");
    other.write("../library/__pycache__/helper.pyc", "");

    let look = "tool -c 'pwd -P; echo $PATH; ls . ../library; cat __pycache__/main.pyc \
        ../library/helper.py'";
    let seen = plain.seen_by(look);
    assert!(seen.ends_with("VERSION = 1"), "{seen}");
    assert_eq!(seen, other.seen_by(look));

    other.write("../library/helper-1.0.dist-info/RECORD", "");
    assert_eq!(other.seen_by("ls ../library/__pycache__"), "helper.pyc\n", "pip has installed it");
}

#[test]
fn the_fixed_path_finds_the_programs_that_the_users_own_finds() {
    let checkout = Checkout::new("ci");
    checkout.install("where", "dirname $0");
    assert_eq!(checkout.seen_by("where"), format!("{}\n", checkout.tools().display()));
    checkout.install("dirname", "echo overridden");
    assert_eq!(checkout.seen_by("where"), "overridden\n");
    checkout.install("dirname", r#"PATH=${PATH#"${0%/*}:"} exec dirname /system/own"#);
    assert_eq!(checkout.seen_by("where"), "/system\n", "a shim does not find itself again");
}

#[test]
fn a_node_sees_its_files_by_each_path_into_the_project() {
    let checkout = Checkout::new("ci");
    let command = format!("echo a > new; cat ../app/new {}", checkout.path("new").display());
    assert_eq!(checkout.seen_by(&command), "a\na\n");
}

#[test]
fn no_folder_above_the_project_leads_to_the_real_proc() {
    let paths = (1..9).map(|up| format!("{}proc/{}/cmdline", "../".repeat(up), std::process::id()));
    let seen = Checkout::new("ci").seen_by(&format!("cat {}", paths.collect::<Vec<_>>().join(" ")));
    assert_eq!(seen.matches("No such file").count(), 8, "{seen}");
}

#[test]
fn shards_and_remembered_seeds_name_a_package_that_has_changed() {
    let checkout = Checkout::new("ci");
    checkout.write("it.json", &server("exec package"));
    checkout.install("package", "sleep 0.5; kill -SEGV $$");

    let sweep =
        |shard| format!("sweep it.json --trust --seeds 2 --shard {shard}/2 --out {shard}.json");
    for arguments in [sweep(1), sweep(2), "merge 1.json 2.json".into()] {
        assert!(!checkout.expect(1, &arguments).contains("differ"));
    }

    checkout.install("package", "sleep 99");
    for (code, arguments) in
        [(0, &*sweep(2)), (1, "merge 1.json 2.json"), (0, "replay it.json --seed 1")]
    {
        let printed = checkout.expect(code, arguments);
        assert!(printed.contains("ci-tools/bin/package, so "), "{printed}");
    }
}

#[test]
fn a_client_can_be_stopped_for_a_debugger() {
    let checkout = Checkout::new("ci");
    checkout.write("it.json", &server("true"));
    let printed = checkout.expect(0, "replay it.json --trust --seed 1 --debug c0@900ms");
    assert!(printed.contains("gdb -p ") && printed.contains("# sleep 1\n"), "{printed}");
}
