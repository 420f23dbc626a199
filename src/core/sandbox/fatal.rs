//! Ends the process if a user's code hangs or crashes, and says where and how to repeat that.
//!
//! Rust can neither take a thread away nor unwind from a signal. So the thread of the run only
//! notes what it was doing, and stops for good. The thread that waits for it prints the report: its
//! stack and its allocator are still intact.

use std::backtrace::Backtrace;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use std::thread::{self, Thread};
use std::time::Duration;
use std::{fmt, fs, process};

use elara_base::node::backtrace::own_frames;
use elara_base::node::turn::{Code, Turn};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::words::format_duration;

use crate::overrides::{self, Requests, ThreadId};
use crate::{Run, Sandbox, on_run};

/// The real time between two checks of a run.
const CHECK_PERIOD: Duration = Duration::from_millis(250);
/// A turn that lasts for this many checks is stuck. We count checks, so that an hour in which
/// the process is stopped is only one.
const CHECKS_MAX: u32 = 60;
/// So is one that lasts for a second, if the process grows by this much meanwhile. The kernel would
/// soon kill it without a word.
const GROWTH_GIB_MAX: u64 = 2;
const GROWTH_CHECKS_MIN: u32 = 4;

/// How many checks the report waits for each note of the run's thread.
const NOTE_CHECKS_MAX: u32 = 12;
/// How long that thread waits for the report, which may need a lock that it holds.
const REPORT_TIME_MAX: Duration = Duration::from_secs(60);

const TRACED: &str = "All nodes share this process, its statics and its locks. With `.traced()`, \
    each is a process of its own, which may exit, abort or block.";

const PANICS_SHOWN: usize = 3;

/// The exit code of a violation.
const EXIT_CODE: i32 = 1;

/// Why a run cannot go on.
pub(crate) enum FatalError {
    Hang,
    Growth,
    StackOverflow,
    Abort,
    /// A fault of the processor, by the name of its signal.
    Signal(&'static str),
    /// A predicate, such as ``calls `exit` ``.
    Stated(String),
}

impl fmt::Display for FatalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Hang => write!(
                f,
                "has not returned for {:?} of real time: it is in an endless loop, or blocks its \
                 only thread in a lock, a channel or a `block_on`",
                CHECK_PERIOD * CHECKS_MAX
            ),
            Self::Growth => {
                write!(f, "has not returned while the process grew by {GROWTH_GIB_MAX} GiB")
            }
            Self::StackOverflow => f.write_str("has overflowed its stack"),
            Self::Abort => f.write_str("has aborted"),
            Self::Signal(name) => write!(f, "has died of {name}"),
            Self::Stated(predicate) => f.write_str(predicate),
        }
    }
}

/// What the thread of a run was doing when it stopped.
struct Activity {
    turn: Option<Turn>,
    at: Instant,
    panics: Vec<String>,
}

/// The state that the thread of a run shares with the one that waits for it.
pub(crate) struct Watch {
    /// Odd during a turn, and different in each.
    pub progress: AtomicU64,
    /// Whether the run waits until the others have ended their turns.
    pub is_waiting: AtomicBool,
    /// Whether the thread of the run has stopped for good. One of a pool may still be ending.
    pub has_stopped: AtomicBool,
    /// The code that the waiting thread must execute for the run.
    pub requests: Requests,
    waiter: Thread,
    runner: OnceLock<ThreadId>,
    has_ended: AtomicBool,
    fatal_error: OnceLock<FatalError>,
    activity: OnceLock<Activity>,
    backtrace: OnceLock<Backtrace>,
}

/// Ends the watch when it is dropped, so also after a panic.
pub(crate) struct EndOfRun<'a>(&'a Watch);

impl Drop for EndOfRun<'_> {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Ordering::Release);
        self.0.wake_waiter();
    }
}

impl Watch {
    /// A watch for which this thread will [`wait`](Self::wait).
    pub fn new() -> Self {
        Self {
            progress: AtomicU64::new(0),
            is_waiting: AtomicBool::new(false),
            has_stopped: AtomicBool::new(false),
            requests: Requests::default(),
            waiter: thread::current(),
            runner: OnceLock::new(),
            has_ended: AtomicBool::new(false),
            fatal_error: OnceLock::new(),
            activity: OnceLock::new(),
            backtrace: OnceLock::new(),
        }
    }

    pub fn wake_waiter(&self) {
        self.waiter.unpark();
    }

    /// Makes this thread the one that is watched.
    pub fn begin(&self) -> EndOfRun<'_> {
        self.runner.get_or_init(overrides::this_thread);
        EndOfRun(self)
    }

    /// Waits until the run has ended. If it cannot, this reports why, and ends the process.
    pub fn wait(&self, sandbox: &Sandbox<'_>) {
        let mut stall = Stall::default();
        while !self.has_ended.load(Ordering::Acquire) {
            if let Some(fatal_error) = self.fatal_error.get() {
                self.report(fatal_error, sandbox);
            }

            thread::park_timeout(CHECK_PERIOD);
            // A run that makes requests is not stuck, and the kernel has limits of its own.
            if self.requests.serve() {
                continue;
            }
            if let Some(fatal_error) = stall.check(self.progress.load(Ordering::Relaxed))
                && self.fatal_error.set(fatal_error).is_ok()
            {
                overrides::interrupt(*self.runner.get().expect("it has begun a turn"));
            }
        }
    }

    /// Prints the report, and ends the process. The seed comes first, because the rest does more
    /// work in a process that may be damaged.
    fn report(&self, fatal_error: &FatalError, sandbox: &Sandbox<'_>) -> ! {
        // Several runs may fail at once. The first one reports.
        static REPORTING: Mutex<()> = Mutex::new(());
        let _lock = REPORTING.lock();

        // One write for each part, because another run may print its own end meanwhile.
        let mut output = unlocked_stderr();
        let mut print = |text: String| _ = output.write_all((text + "\n").as_bytes());
        let activity = wait_for(&self.activity);
        let subject = Subject { activity, node_names: sandbox.node_names };
        print(format!("\nerror: with seed {}, {subject} {fatal_error}", sandbox.seed));

        for panic in activity.iter().flat_map(|activity| &activity.panics).take(PANICS_SHOWN) {
            print(format!("It had {panic}"));
        }
        print("The process cannot go on, so this run is not shrunk.".to_owned());
        if sandbox.is_service {
            print(TRACED.to_owned());
        }
        print((sandbox.save_for_replay)());

        let backtrace = activity.and_then(|_| wait_for(&self.backtrace));
        let frames = backtrace.map(|all| own_frames(&all.to_string())).unwrap_or_default();
        if !frames.is_empty() {
            print(format!("Backtrace:\n  {}", frames.join("\n  ")));
        }

        // `exit` may be the call that is in progress, and cannot be entered twice.
        overrides::exit_at_once(EXIT_CODE)
    }
}

/// Standard error, without the lock that the stopped thread may hold. The test harness would also
/// capture `eprintln!`, and never get to show it.
fn unlocked_stderr() -> Box<dyn Write> {
    #[cfg(unix)]
    if let Ok(copy) = std::os::fd::AsFd::as_fd(&io::stderr()).try_clone_to_owned() {
        return Box::new(fs::File::from(copy));
    }
    Box::new(io::stderr())
}

/// The value that the thread of a run is about to set; `None` if it does not within some seconds.
fn wait_for<T>(note: &OnceLock<T>) -> Option<&T> {
    for _ in 0..NOTE_CHECKS_MAX {
        if note.get().is_none() {
            thread::park_timeout(CHECK_PERIOD);
        }
    }
    note.get()
}

/// For how long a run has been in one turn.
#[derive(Default)]
struct Stall {
    progress: u64,
    checks: u32,
    /// The size of the process at the first of these checks.
    first_bytes: u64,
}

impl Stall {
    /// Takes the run's progress at one check, and returns the reason if it is stuck.
    fn check(&mut self, progress: u64) -> Option<FatalError> {
        let is_in_turn = progress % 2 == 1;
        if !is_in_turn || progress != self.progress {
            *self = Self { progress, ..Self::default() };
            return None;
        }

        // Somebody may step through a handler.
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        if number_in(&status, "TracerPid:") != 0 {
            return None;
        }

        let bytes = number_in(&status, "VmRSS:") << 10;
        if self.checks == 0 {
            self.first_bytes = bytes;
        }
        self.checks += 1;

        if self.checks >= CHECKS_MAX {
            return Some(FatalError::Hang);
        }
        let has_grown = bytes.saturating_sub(self.first_bytes) >= GROWTH_GIB_MAX << 30;
        (has_grown && self.checks >= GROWTH_CHECKS_MIN).then_some(FatalError::Growth)
    }
}

/// A number in Linux's status of a process; 0 if it is missing.
fn number_in(status: &str, label: &str) -> u64 {
    let rest = status.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default();
    rest.split_whitespace().next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// The code that was running, as the subject of a sentence.
struct Subject<'a> {
    activity: Option<&'a Activity>,
    node_names: &'a [String],
}

impl fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(&Activity { turn, at, .. }) = self.activity else {
            return f.write_str("the code of a node or of an invariant");
        };
        let Some(Turn { node, code }) = turn else {
            return f.write_str("a checker or elara itself");
        };

        let name =
            |node: NodeId| self.node_names.get(node.index()).map_or("a node", String::as_str);
        let node = name(node);
        write!(f, "at {}, ", format_duration(at.since(Instant::ZERO)))?;
        match code {
            Code::Factory => write!(f, "the function that builds {node}"),
            Code::Message(from, "message") => {
                write!(f, "{node}'s handler of a message from {}", name(from))
            }
            Code::Message(from, kind) => {
                write!(f, "{node}'s handler of `{kind}` from {}", name(from))
            }
            Code::Timer("") => write!(f, "{node}'s handler of a timer"),
            Code::Timer(kind) => write!(f, "{node}'s handler of the timer `{kind}`"),
            Code::Action(text) => write!(f, "{node}'s handler of the action `{text}`"),
            Code::Handler(handler) => write!(f, "{node}'s `{handler}`"),
            Code::Invariant(invariant) => {
                write!(f, "after a step of {node}, the invariant `{invariant}`")
            }
            Code::Auxiliary => {
                write!(f, "code of {node} outside its handlers, such as `Drop`, `Debug` or `show`,")
            }
        }
    }
}

impl Run<'_> {
    /// Stops the thread of the run for good, and has the waiting thread report why. It may be
    /// called in a signal handler, so it allocates only when the activity is noted. If the running
    /// thread crashes after the end of its node's process, only that thread stops.
    pub(crate) fn stop(&self, fatal_error: FatalError) -> ! {
        // After one thread has called `exit`, Rust would block each other that ends the process.
        // The interrupt of a hang is no crash.
        if !matches!(fatal_error, FatalError::Stated(_)) && self.watch.fatal_error.get().is_none() {
            overrides::threads::exit_if_process_has_ended();
        }

        let Self { turns, watch, .. } = self;
        watch.has_stopped.store(!overrides::threads::is_pool_thread(), Ordering::SeqCst);
        let turn = turns.unfinished();
        let at = turn.map_or(Instant::ZERO, |turn| turns.clock_of(turn.node).1);

        // After an interrupt, the watch has its own reason already.
        _ = watch.fatal_error.set(fatal_error);
        let is_first =
            watch.activity.set(Activity { turn, at, panics: turns.take_panics() }).is_ok();

        // A thread that a node's turn wakes may change no file, but this one must save the run.
        turns.suspended(|| {
            watch.waiter.unpark();
            // A further call means that the backtrace has crashed.
            _ = watch.backtrace.set(if is_first {
                Backtrace::force_capture()
            } else {
                Backtrace::disabled()
            });
            watch.waiter.unpark();
            thread::sleep(REPORT_TIME_MAX);
            overrides::exit_at_once(EXIT_CODE)
        })
    }
}

/// Ends the process, because the running code has made a call that cannot return. `predicate` says
/// what it does, as in ``calls `exit` ``.
pub fn end_process(predicate: &str) -> ! {
    on_run(|run| run.stop(FatalError::Stated(predicate.to_owned())));
    _ = writeln!(io::stderr(), "error: a node {predicate}");
    process::abort()
}
