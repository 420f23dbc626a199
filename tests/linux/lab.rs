//! Runs a program natively or under elara: in an empty folder, never as root, for a limited time,
//! and with no process left behind.

#![allow(clippy::disallowed_types, reason = "a program that hangs is ended by the real clock")]

use std::fs::{self, File, Permissions};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use temp_dir::TempDir;

/// The user and the group that replace root. As root, some tests of `CPython` set the real clock
/// and the host name.
const NOBODY: u32 = 65_534;

/// The environment on both sides. elara gives its programs the same values.
const ENVIRONMENT: [&str; 5] = [
    "PATH=/usr/bin:/bin",
    "HOME=/nowhere",
    "LANG=C.UTF-8",
    "PYTHONHASHSEED=0",
    "PYTHONDONTWRITEBYTECODE=1",
];

/// A run without faults and without requests. Its verdict does not matter.
const ELARA_OPTIONS: &str = "--workload echo --seed 1 --time-limit 1000 \
    --set workload.limit=0 --set checks={\"only\":[\"exit\"]} --log-stderr --quiet";

/// The time in which elara must report after Ctrl-C.
const REPORT_TIME: Duration = Duration::from_secs(10);

/// The default of [`Lab::processor_limit`].
const PROCESSOR_LIMIT: Duration = Duration::from_secs(5);

/// How often a run is looked at. It is also the unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// The number of ticks after which the processes of a run are looked up again.
const TICKS_PER_SCAN: u32 = 50;

/// The length from which an ending names no more refused calls.
const ENDING_MAX: usize = 300;

/// The result of a run.
pub struct Run {
    /// The lines that the programs wrote to standard error.
    pub lines: Vec<String>,
    /// Whether it had to be ended.
    pub has_hung: bool,
    /// How it ended, for people.
    pub ending: String,
}

/// A folder that every user can read, with copies of elara and the programs. [`NOBODY`] may have no
/// access to the originals.
pub struct Lab {
    /// The processor time of one run, with all its processes. It ends a loop early, and does not
    /// depend on the machine's load.
    pub processor_limit: Duration,
    folder: TempDir,
    runs: AtomicUsize,
}

impl Lab {
    pub fn new() -> Self {
        let folder = TempDir::new().expect("a temporary folder");
        fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).expect("it is ours");
        let lab = Self { processor_limit: PROCESSOR_LIMIT, folder, runs: AtomicUsize::new(0) };
        lab.install(Path::new(env!("CARGO_BIN_EXE_elara")), "elara");
        lab
    }

    pub fn path(&self, name: &str) -> String {
        self.folder.child(name).display().to_string()
    }

    /// Copies a file here. Another process does it: a program cannot start while a fork of ours
    /// still has it open for writing.
    pub fn install(&self, source: &Path, name: &str) {
        let status = Command::new("install").arg("-m755").arg(source).arg(self.path(name)).status();
        assert!(status.is_ok_and(|status| status.success()), "cannot copy {}", source.display());
    }

    pub fn natively(&self, command: &[&str], limit: Duration) -> Run {
        self.run(command, limit, None)
    }

    pub fn under_elara(&self, command: &[&str], nodes: usize, limit: Duration) -> Run {
        let quoted: Vec<String> = command.iter().map(|word| format!("'{word}'")).collect();
        let node = quoted.join(" ");
        let nodes = nodes.to_string();
        let elara = self.path("elara");
        let mut command = vec![&*elara, "run", "--node", &node, "--node-count", &nodes];
        command.extend(ELARA_OPTIONS.split_whitespace());
        let Run { lines: log, has_hung, mut ending } = self.run(&command, limit, Some(REPORT_TIME));

        let mut lines = Vec::new();
        for line in log {
            // As in `notice: 0.100000s n0 writes: text`.
            match line.split_once(" writes: ") {
                Some((_, text)) => lines.push(text.to_owned()),
                None if line.contains(" is refused ") && ending.len() > ENDING_MAX => {}
                None => ending = format!("{ending}; {line}"),
            }
        }
        Run { lines, has_hung, ending }
    }

    /// After `limit` of real time, or at the processor limit, kills the command and all that it has
    /// started. With `grace`, it first gets SIGINT and this much time: elara prints the output of
    /// its programs only at the end of a run.
    fn run(&self, command: &[&str], limit: Duration, grace: Option<Duration>) -> Run {
        let name = self.runs.fetch_add(1, Ordering::Relaxed).to_string();
        let folder = self.folder.child(&name);
        let log = self.folder.child(name + ".log");
        let mut child = start(command, &folder, &log);
        let session = Pid::from_raw(child.id() as i32);
        let living = || members(session, &folder).into_iter();

        let started = Instant::now();
        let exceeded = wait_for(&mut child, |tick| {
            let used = || living().map(|member| member.processor_time).sum::<Duration>();
            if tick % TICKS_PER_SCAN == 0 && used() > self.processor_limit {
                return Some(format!("no end within {:?} of processor time", self.processor_limit));
            }
            (started.elapsed() > limit).then(|| format!("no end within {limit:?} of real time"))
        });

        if exceeded.is_some()
            && let Some(grace) = grace
        {
            kill(session, Signal::SIGINT).expect("it is our child");
            let interrupted = Instant::now();
            wait_for(&mut child, |_| (interrupted.elapsed() > grace).then_some(()));
        }

        while kill_all(living()) > 0 {
            thread::sleep(TICK);
        }
        let status = child.wait().expect("it is our child");

        let mut output = String::new();
        child.stdout.take().expect("a pipe").read_to_string(&mut output).expect("a text");
        let log = fs::read(log).expect("it was created above");
        let lines = String::from_utf8_lossy(&log).lines().map(str::to_owned).collect();
        let has_hung = exceeded.is_some();
        let verdict = || output.lines().next().map(|line| format!("the run is over: {line}"));
        let ending = exceeded.or_else(verdict).unwrap_or_else(|| status.to_string());
        Run { lines, has_hung, ending }
    }
}

/// The folder of this suite in the sources.
pub fn sources() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/linux")
}

/// Does some work for each item, on this many threads. Returns the results in the order of the
/// items.
pub fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let worker = || {
        let indices = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indices.map_while(|index| Some((index, work(items.get(index)?)))).collect::<Vec<_>>()
    };

    let mut results: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("the work succeeds")).collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Starts a command in a new folder and a new session. It inherits no terminal, variable, ignored
/// signal or limit of descriptors.
fn start(command: &[&str], folder: &Path, log: &Path) -> Child {
    fs::create_dir(folder).expect("a new folder");
    let log_file = File::options().append(true).create(true).open(log).expect("a new file");

    let mut start = Command::new("setsid");
    // Ctrl-C does not reach another session, so the command dies with this thread.
    start.args(["setpriv", "--pdeathsig", "KILL"]);
    start.args(["prlimit", "--nofile=1024:4096", "--core=0"]);
    start.env_clear().args(["env", "--default-signal"]).args(ENVIRONMENT);
    start.arg(format!("TMPDIR={}", folder.display())).args(command).current_dir(folder);

    // A new file belongs to the user who runs this test.
    if log_file.metadata().expect("it is open").uid() == 0 {
        for path in [folder, log] {
            chown(path, Some(NOBODY), Some(NOBODY)).expect("root may give files away");
        }
        start.uid(NOBODY).gid(NOBODY);
    }

    start.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log_file);
    start.spawn().expect("`setsid` starts; it is in the package util-linux")
}

/// Waits for the end of a child, or until `give_up` returns a reason. It gets the number of the
/// tick, from 1.
fn wait_for<R>(child: &mut Child, give_up: impl Fn(u32) -> Option<R>) -> Option<R> {
    let is_running = |_: &u32| {
        thread::sleep(TICK);
        child.try_wait().expect("it is our child").is_none()
    };
    (1..u32::MAX).take_while(is_running).find_map(give_up)
}

/// A process of a run.
struct Member {
    id: Pid,
    /// In ticks since the machine started.
    started_at: u64,
    /// Includes that of the children that it has waited for.
    processor_time: Duration,
}

/// The living processes of a run: those in its session, and those that have left it but work in its
/// folder.
fn members(session: Pid, folder: &Path) -> Vec<Member> {
    let member = |path: PathBuf| {
        let id = Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?);
        let stat = fs::read_to_string(path.join("stat")).ok()?;

        // The fields after the name, as in proc(5).
        let fields: Vec<&str> = stat.rsplit(") ").next()?.split(' ').collect();
        let state = fields[0];
        let its_session = fields[3];
        let ticks: u32 = fields[11..15].iter().filter_map(|time| time.parse::<u32>().ok()).sum();
        let threads = fields[17];
        let started_at = fields[19].parse().ok()?;

        // A zombie with more than one thread still runs.
        let is_dead = state == "Z" && threads == "1";
        let is_inside = path.join("cwd").read_link().is_ok_and(|cwd| cwd.starts_with(folder));
        let is_member = !is_dead && (its_session == session.to_string() || is_inside);
        is_member.then_some(Member { id, started_at, processor_time: ticks * TICK })
    };

    let processes = fs::read_dir("/proc").expect("Linux has it");
    let mut members: Vec<Member> =
        processes.flatten().filter_map(|entry| member(entry.path())).collect();
    // Parents are killed first, or one could report the death of its child as the result of a test.
    members.sort_by_key(|member| member.started_at);
    members
}

/// Returns how many were still there.
fn kill_all(processes: impl Iterator<Item = Member>) -> usize {
    processes.filter(|member| kill(member.id, Signal::SIGKILL).is_ok()).count()
}
