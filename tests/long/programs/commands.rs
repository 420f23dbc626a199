//! The kernel under a command of a crash test: its folder, the order of its effects, and the export
//! of its files.

mod like_linux;

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::process::Command;

use elara_base::node::context::{Disk, Machine, MachineParts};
use elara_base::node::disk::{DiskAction, OpenMode};
use elara_base::node::effects::{Effect, Effects};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::time::{Instant, LinearClock};
use elara_crash_test::export::export;
use elara_process::source::source_location_of_disk_call;
use elara_process::{Kernel, command};
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::options::DiskOptions;
use support::needs;
use temp_dir::TempDir;

/// A disk on which a power failure loses all that is not synced, and a real folder.
pub struct Sandbox {
    disk: SimulatedDisk,
    now: Instant,
    pub folder: TempDir,
}

#[derive(Debug, Default)]
pub struct Outcome {
    output: String,
    errors: String,
    has_succeeded: bool,
    in_memory: Option<String>,
    /// The output and the changes of the disk, in order. Each change has the number of its call.
    pub effects: Vec<(String, u64)>,
}

fn stream(purpose: Purpose) -> Stream {
    Stream::new(1, purpose, 0, 0)
}

impl Sandbox {
    pub fn new() -> Self {
        needs::ptrace();
        let options =
            DiskOptions { survival: Probability::per_million(0), ..DiskOptions::default() };
        let disk = SimulatedDisk::new(options, stream(Purpose::Disk), stream(Purpose::Power));
        Self { disk, now: Instant::ZERO, folder: TempDir::new().expect("a folder") }
    }

    /// With the real files `a`, `b` and `real/c`, each of which holds its name.
    fn with_files() -> Self {
        let sandbox = Self::new();
        fs::create_dir(sandbox.folder.child("real")).unwrap();
        for name in ["a", "b", "real/c"] {
            fs::write(sandbox.folder.child(name), name).unwrap();
        }
        sandbox
    }

    /// Calls `handler` with a simulated machine, as the simulator would call a handler of a node.
    fn handle<T>(
        &mut self,
        effects: &mut Effects,
        handler: impl FnOnce(&mut Machine<'_>) -> T,
    ) -> T {
        self.disk.begin_handler();
        effects.now = self.now;

        let result = handler(&mut Machine::new(MachineParts {
            node: NodeId(0),
            nodes: 1,
            clock: &LinearClock::default(),
            random: &mut stream(Purpose::Kernel),
            disk: &mut self.disk,
            effects,
            first_start: true,
            fault_points: &[],
        }));

        self.now = effects.now;
        result
    }

    /// Runs a command under elara to its end, with `folder` as its working directory.
    pub fn run_in(&mut self, folder: &Path, line: &str, input: &[u8]) -> Result<Outcome, String> {
        let mut effects = Effects { tracing: true, ..Effects::default() };
        let launch = command::launch(line, folder, &["LANG=C".to_owned()]);
        let kernel = self.handle(&mut effects, |machine| Kernel::start(launch, machine));
        let mut kernel = kernel.map_err(|error| format!("{error:?}"))?;
        kernel.write_input(input);
        kernel.close_input();

        let mut outcome = Outcome::default();
        loop {
            let step = self.handle(&mut effects, |machine| kernel.take_turn(machine));
            let mut wait = step.next_after;
            for (_, effect) in effects.list.drain(..) {
                if let Effect::Background(ticket, ..) = effect {
                    kernel.on_synced(ticket, self.disk.take_sync_result(ticket));
                    wait = Some(std::time::Duration::ZERO);
                }
                outcome.effects.extend(disk_change(&effect));
            }

            let output = String::from_utf8_lossy(&step.output);
            outcome.effects.extend(output.lines().map(|line| (format!("print {line}"), 0)));
            outcome.output += &output;
            outcome.errors += &String::from_utf8_lossy(&step.errors);

            if let Some(end) = step.end {
                self.disk.crash(self.now);
                let in_memory = kernel.first_file_in_memory();
                return Ok(Outcome { has_succeeded: end.is_success(), in_memory, ..outcome });
            }
            self.now = self.now + wait.expect("it does not hang");
        }
    }

    /// Runs a command that must succeed.
    pub fn run(&mut self, line: &str) -> Outcome {
        let folder = self.folder.path().to_owned();
        let outcome = self.run_in(&folder, line, b"").unwrap();
        assert!(outcome.has_succeeded, "{line}: {}", outcome.errors);
        outcome
    }

    /// Runs a real command in the folder.
    pub fn natively(&self, line: &str) -> String {
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", line]).current_dir(self.folder.path()).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

/// The text and the call number of an effect, if it changes the disk.
fn disk_change(effect: &Effect) -> Option<(String, u64)> {
    let (verb, file) = match effect {
        Effect::Disk { action: DiskAction::Open | DiskAction::Read, .. } => return None,
        Effect::Disk { action, file, .. } => (format!("{action:?}").to_lowercase(), file),
        Effect::Background(_, _, file) => ("sync".to_owned(), file),
        _ => return None,
    };
    file.get().map(|file| (format!("{verb} {}", file.path), file.effect.call))
}

impl Outcome {
    fn effects(&self) -> String {
        self.effects.iter().map(|(text, _)| &**text).collect::<Vec<_>>().join(", ")
    }
}

/// Prints each file with its content.
const SHOW_FILES: &str = "grep -r '' . | sort | tr '\\n' ' '";

#[test]
fn a_command_is_a_line_of_a_shell_with_an_input_and_an_exit_code() {
    let mut sandbox = Sandbox::new();
    let folder = sandbox.folder.path().to_owned();

    let counted =
        sandbox.run_in(&folder, "mkdir d && cd d && cat | wc -c", &vec![7; 3 << 20]).unwrap();
    assert_eq!((&*counted.output, counted.has_succeeded), ("3145728\n", true));
    for line in ["false", "kill $$", "no-such-command", "./no-such-file", "exit 3", "./d"] {
        assert!(!sandbox.run_in(&folder, line, b"").unwrap().has_succeeded, "{line}");
    }

    let expected = format!("C\n{}\nb\n", folder.canonicalize().unwrap().display());
    assert_eq!(sandbox.run("A=b printenv LANG PWD A").output, expected);
    assert_eq!(sandbox.run("echo $LANG; echo $PWD; echo b").output, expected);

    sandbox.natively("echo 'echo without an interpreter' > script; chmod +x script");
    assert_eq!(sandbox.run("./script").output, "without an interpreter\n");
}

#[test]
fn output_and_stores_to_a_mapping_are_in_order_with_the_calls_of_the_disk() {
    needs::tool("cc");
    let mut sandbox = Sandbox::new();
    let printed = sandbox.run("echo 1; echo a > a; echo 2; echo b > b").effects();
    assert_eq!(printed, "print 1, write a, print 2, write b");

    sandbox
        .natively(&format!("cc {}/tests/programs/stores.c -o stores", env!("CARGO_MANIFEST_DIR")));
    let expected = "setlength mapped, write mapped, write , link named, write mapped, print \
        stored, write mapped, sync named, write mapped";
    assert_eq!(sandbox.run("./stores").effects(), expected);
    assert_eq!(sandbox.run("head -c 4 mapped; cat named").output, "abcdx");
}

#[test]
fn a_change_of_a_real_file_is_one_operation_that_a_power_failure_can_lose() {
    let before = "./a:a ./b:b ./real/c:real/c ";
    for (line, effects, after) in [
        ("mv a new", "rename a", "./b:b ./new:a ./real/c:real/c "),
        ("mv a b", "rename a", "./b:a ./real/c:real/c "),
        ("rm a", "remove a", "./b:b ./real/c:real/c "),
        ("echo x > a", "setlength a, write a", "./a:x ./b:b ./real/c:real/c "),
        ("mv real new", "rename real", "./a:a ./b:b ./new/c:real/c "),
        ("rm -r real; mkdir real", "remove real/c, remove real, directory real", "./a:a ./b:b "),
        ("exec 3< a; rm a; cat <&3 >> b", "remove a, write b", "./b:ba ./real/c:real/c "),
    ] {
        let mut sandbox = Sandbox::with_files();
        assert_eq!(sandbox.run(line).effects(), effects);
        assert_eq!(sandbox.run(SHOW_FILES).output, after, "{line}");

        sandbox.disk.power_failure(sandbox.now);
        assert_eq!(sandbox.run(SHOW_FILES).output, before, "{line}");

        sandbox.run(&format!("{line}; sync"));
        sandbox.disk.power_failure(sandbox.now);
        assert_eq!(sandbox.run(SHOW_FILES).output, after, "{line}");
        assert_eq!(sandbox.natively(SHOW_FILES), before);
    }
}

#[test]
fn any_real_directory_can_be_the_root_of_the_disk() {
    let in_target = env!("CARGO_TARGET_TMPDIR");
    for folder in ["/", "/tmp", "/var", "/var/tmp", "/etc", "/dev/shm", "/usr/lib", in_target] {
        let mut sandbox = Sandbox::new();
        let line = "echo 1 > elara-test; echo 2 > ~/h; echo 3 > /run/m; sync; pwd";
        let outcome = sandbox.run_in(folder.as_ref(), line, b"").unwrap();
        assert_eq!(Path::new(outcome.output.trim_end()), fs::canonicalize(folder).unwrap());
        assert!(outcome.effects().starts_with("write elara-test, write "), "{outcome:?}");
        assert_eq!(outcome.in_memory.as_deref(), Some("/run/m"));
        sandbox.disk.power_failure(sandbox.now);
        let read = sandbox.run_in(folder.as_ref(), "cat $PWD/elara-test ~/h", b"").unwrap();
        assert_eq!(read.output, "1\n2\n", "{folder}");
        assert!(!Path::new(folder).join("elara-test").exists());
    }

    for folder in ["/proc", "/no/such/folder", "/bin/sh"] {
        let refusal = Sandbox::new().run_in(folder.as_ref(), "true", b"").unwrap_err();
        assert!(refusal.contains("cannot be the working directory"), "{refusal}");
    }
}

#[test]
fn an_export_has_what_the_command_sees() {
    let mut sandbox = Sandbox::with_files();
    sandbox.natively("mkdir large; truncate -s 1G large/file; ln -s a link");
    sandbox.run(
        "rm b; mv real moved; echo x > '%root'; ln '%root' hard; ln -s ../nowhere soft; mkfifo \
         fifo; truncate -s 9G sparse; mkdir closed; echo y > closed/$(printf '\\377'); chmod 4500 \
         closed/* closed; echo z > /var/lib/elara-test",
    );

    let to = sandbox.folder.child("out");
    let exported = export(&mut sandbox.disk, Some(sandbox.folder.path()), &to).unwrap();
    assert_eq!(
        (exported.linked, exported.omitted),
        (vec![to.join("large")], vec![to.join("fifo")])
    );
    assert_eq!(fs::read(exported.outside.unwrap().join("var/lib/elara-test")).unwrap(), b"z\n");

    let show = "cat a link moved/c hard closed/*; readlink soft; stat -c '%s %h %Y' a hard sparse; \
        ls -d b real out 2>&1 | wc -l";
    assert_eq!(
        sandbox.natively(&format!("cd out; {show}")),
        sandbox.run(&show.replace(" out", " none")).output
    );

    assert_eq!(to.join("closed").metadata().unwrap().mode() & 0o7777, 0o500);
    assert_eq!(to.join("sparse").metadata().unwrap().blocks(), 0);
    assert!(export(&mut sandbox.disk, None, &to).unwrap_err().to_string().contains("not empty"));
    sandbox.natively("chmod u+w out/closed");
}

#[test]
fn no_file_name_lets_an_export_escape_its_folder() {
    let mut sandbox = Sandbox::new();
    let mut effects = Effects::default();
    let mut disk = Disk::new(&mut sandbox.disk, &mut effects);
    disk.create_directory("..").unwrap();
    for path in ["../escaped", "100%", "%root", "%2E"] {
        disk.open(path, OpenMode::New).unwrap();
    }

    fs::create_dir(sandbox.folder.child("empty")).unwrap();
    symlink("empty", sandbox.folder.child("out")).unwrap();
    export(&mut sandbox.disk, None, &sandbox.folder.child("out")).unwrap();
    let files = sandbox.natively("find . -type f | LC_ALL=C sort");
    assert_eq!(files, "./empty/%2E\n./empty/%2E%2E/escaped\n./empty/%root\n./empty/100%\n");
}

/// Runs `build` natively, and `line` under elara. Returns the source location of each effect, or an
/// empty string if it is unknown.
fn source_locations(build: &str, line: &str) -> Vec<String> {
    needs::tool("addr2line");
    let mut sandbox = Sandbox::new();
    sandbox
        .natively(&format!("cp {}/tests/programs/places/* .; {build}", env!("CARGO_MANIFEST_DIR")));

    let disk = sandbox.disk.clone();
    let effects = sandbox.run(line).effects.into_iter();
    let location = |(_, call)| {
        sandbox.disk = disk.clone();
        source_location_of_disk_call(NodeId(0), call, || drop(sandbox.run(line)))
            .unwrap_or_default()
    };
    effects.map(location).collect()
}

#[test]
fn the_source_location_of_a_call_is_in_the_programs_own_code() {
    needs::tool("cc");
    needs::tool("go");

    let in_c = ["save at save.c:8", "save at save.c:9"];
    let main = "main at save.c:12";
    let in_rust = ["save::save at save.rs:9", "save::save at save.rs:10"];
    let in_go = ["main.save at save.go:13", "main.save at save.go:14"];
    for (build, innermost, caller) in [
        ("cc -g -O0 save.c -o save", in_c, main),
        ("cc -g -O2 save.c -o save", in_c, main),
        ("cc -g -O2 -static save.c -o save", in_c, main),
        ("cc -O1 save.c -o save", ["save", "save"], "main"),
        ("rustc -g save.rs", in_rust, "save::main at save.rs:14"),
        ("rustc save.rs", ["save::save", "save::save"], "save::main"),
        ("go build save.go", in_go, "main.main at save.go:17"),
    ] {
        let expected = innermost.map(|frame| format!("{frame}, called from {caller}"));
        assert_eq!(source_locations(build, "./save"), expected, "{build}");
    }
}

#[test]
fn an_uncertain_or_foreign_source_location_is_omitted() {
    needs::tool("cc");
    let script = "-c 'import os; file = os.open(\"file\", 0o101); os.write(file, b\"text\"); \
        os.fsync(file)'";
    for (build, line) in [
        ("cc -s -rdynamic save.c -o save", "./save".to_owned()),
        ("cc -g save.c -o coreutils", "./coreutils".to_owned()),
        ("true", "echo text | dd of=file conv=fsync".to_owned()),
        ("cc -static save.c -o save", "./save".to_owned()),
        ("true", super::runnable(&format!("python3 {script}"))),
    ] {
        assert_eq!(source_locations(build, &line), ["", ""], "{build}");
    }

    let build = format!("cc -g {}/tests/programs/stores.c -o stores", env!("CARGO_MANIFEST_DIR"));
    assert_eq!(
        source_locations(&build, "./stores")[..3],
        ["main at stores.c:10", "", "main at stores.c:13"]
    );
}
