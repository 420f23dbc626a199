//! A crash test as a plain `#[test]`, with closures in place of commands.
//!
//! A closure cannot be sent to another process. So the test program is started again on elara's
//! kernel, comes to the same crash test, and there executes one of the closures: see `phase.rs`.

mod phase;

use std::cell::RefCell;
use std::env;
use std::fmt::Display;
use std::panic::Location;
use std::path::{Path, PathBuf};

use elara_base::command_line::quoted;
use elara_base::node::unsynced::FileSystem;
use elara_run::pool::Pool;
use elara_run::report::RunVerdict;

use crate::closures::phase::{Closures, Outcome};
use crate::report::{CrashCase, CrashReport};
use crate::search::{CrashOptions, KnownMistake, crash_test, printed_path, replay_case};
use crate::{Commands, CrashFaults};
use elara_explore::this_test::{command_of_this_test, test_name};

/// Selects one state of one crash test. Its value is the number of the crash test, a colon, and a
/// [`CrashCase`] as JSON.
const REPLAY: &str = "ELARA_REPLAY";

/// Names the real folder into which a replay writes its state.
const EXPORT: &str = "ELARA_EXPORT";

thread_local! {
    /// The outcomes of the crash tests that this thread has made. The harness gives each test a
    /// thread of its own.
    static OUTCOMES: RefCell<Vec<Outcome>> = const { RefCell::new(Vec::new()) };
}

/// The result of a closure of a [`CrashTest`]: `()`, or a `Result` whose error fails it as a panic
/// does.
pub trait ClosureResult {
    /// The error as text, if there is one.
    fn error(self) -> Option<String>;
}

impl ClosureResult for () {
    fn error(self) -> Option<String> {
        None
    }
}

impl<E: Display> ClosureResult for Result<(), E> {
    fn error(self) -> Option<String> {
        self.err().map(|error| format!("{error:#}"))
    }
}

/// Lets power fail at every operation of a closure, and checks the states that this can leave: all
/// if they are few, and otherwise the likeliest.
///
/// The closures use `std::fs` or any crate. They see the real files, but all that they write stays
/// on a simulated disk. Each runs in a process of its own, in which the test function is executed
/// again up to this crash test. So the code before it must do the same each time, and should be
/// quick.
#[must_use = "nothing is tested before `expect_ok` or `report`"]
pub struct CrashTest<'a> {
    closures: Closures<'a>,
    options: CrashOptions<'a>,
    faults: CrashFaults,
    known: Vec<String>,
    /// Whether `run` can go on from any state that it has left.
    pub(crate) can_run_twice: bool,
    seed: u64,
    place: &'static Location<'static>,
}

impl<'a> CrashTest<'a> {
    /// `run` changes files, and acknowledges its work with `println!`. After each power failure,
    /// `check` gets the lines that `run` had printed by then. It fails by a panic or an error.
    #[track_caller]
    pub fn new<R: ClosureResult, C: ClosureResult>(
        run: impl FnOnce() -> R + 'a,
        check: impl FnOnce(&[&str]) -> C + 'a,
    ) -> Self {
        let closures = Closures {
            setup: Box::new(|| None),
            run: Box::new(|| run().error()),
            check: Box::new(|acknowledged| check(acknowledged).error()),
        };
        Self {
            closures,
            options: CrashOptions::default(),
            faults: CrashFaults::All,
            known: Vec::new(),
            can_run_twice: true,
            seed: 1,
            place: Location::caller(),
        }
    }

    /// Makes the first state. All that `setup` writes is durable.
    pub fn setup<S: ClosureResult>(mut self, setup: impl FnOnce() -> S + 'a) -> Self {
        self.closures.setup = Box::new(|| setup().error());
        self
    }

    /// The rules of the disk; `ext4` by default.
    pub const fn file_system(mut self, file_system: FileSystem) -> Self {
        self.options.file_system = file_system;
        self
    }

    /// Also tests states in which a part of one sector was written.
    pub const fn tear_sectors(mut self) -> Self {
        self.options.tears_sectors = true;
        self
    }

    /// Also lets power fail during `check`, and then checks again.
    pub const fn crash_recovery(mut self) -> Self {
        self.options.crashes_recovery = true;
        self
    }

    /// Also fails each change of the disk and each sync of `run` in turn, as `--errors` does.
    pub const fn inject_errors(mut self) -> Self {
        self.options.injects_errors = true;
        self
    }

    /// Also executes `run` again on what a crash has left, and crashes it again. `check` then gets
    /// the lines of both lives.
    ///
    /// # Panics
    /// For [`of_store`](Self::of_store), whose check continues the store by itself.
    pub const fn second_life(mut self) -> Self {
        assert!(
            self.can_run_twice,
            "the check of a store is its second life; use `crash_recovery`"
        );
        self.options.has_second_life = true;
        self
    }

    /// The ways in which `run` is stopped; power failures and kills by default.
    pub const fn faults(mut self, faults: CrashFaults) -> Self {
        self.faults = faults;
        self
    }

    /// Counts the mistakes in whose text this regular expression matches, without failing for them.
    pub fn known(mut self, pattern: &str) -> Self {
        self.known.push(pattern.to_owned());
        self
    }

    /// The seed of the order of threads and of the random bytes that the closures get; 1 by
    /// default.
    pub const fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// The threads that check states; one for each core by default.
    pub const fn pool(mut self, pool: Pool) -> Self {
        self.options.pool = pool;
        self
    }

    /// Makes the test, and expects that every state passes. It prints how much was covered.
    ///
    /// # Panics
    /// If a state fails, with the explanation and the command that replays it; if the verdict is
    /// unknown; and as [`report`](Self::report).
    #[track_caller]
    pub fn expect_ok(self) {
        let report = self.report();
        assert!(report.verdict() == RunVerdict::Ok, "{}", failure_text(&report));
        println!("ok: {}", report.lines().join("\n"));
    }

    /// Makes the test, and returns its report, whatever the verdict.
    ///
    /// # Panics
    /// If there can be no test: `setup` or `run` fails without a fault, a pattern is invalid, or
    /// this machine cannot run programs.
    #[must_use]
    #[track_caller]
    pub fn report(self) -> CrashReport {
        let number = OUTCOMES.with_borrow(Vec::len) + 1;
        let outcome = match phase::Request::of_this_process() {
            None => self.execute(number),
            Some(request) if request.number == number => request.serve(self.closures, self.place),
            Some(_) => phase::earlier_outcome(number),
        };
        OUTCOMES.with_borrow_mut(|outcomes| outcomes.push(outcome.clone()));

        match outcome {
            Ok(report) => report,
            Err(error) => panic!("the crash test cannot be made: {error}"),
        }
    }

    fn execute(&self, number: usize) -> Outcome {
        let commands = OUTCOMES
            .with_borrow(|earlier| phase::commands(earlier, self.place, self.seed, self.faults))?;
        let parse = |pattern: &String| {
            pattern.parse().map_err(|error| format!("`known({pattern:?})`: {error}"))
        };
        let known: Vec<KnownMistake> = self.known.iter().map(parse).collect::<Result<_, _>>()?;
        let options = CrashOptions { known: &known, ..self.options };

        let export = env::var_os(EXPORT).map(PathBuf::from);
        let mut report = match replayed_case()? {
            Some((replayed, case)) if replayed == number => {
                let mut report = replay_case(&commands, &options, &case, export.as_deref())?;
                report.remarks.extend(export.map(|folder| real_check_remark(&commands, &folder)));
                report
            }
            None if export.is_some() => {
                return Err(format!("{EXPORT} needs the {REPLAY} that a failure has printed"));
            }
            _ => crash_test(&commands, &options)?,
        };

        report.subject = format!("the crash test at {}", self.place);
        for group in report.groups.iter_mut().chain(&mut report.known) {
            group.replay = replay_command(number, &group.case);
            group.finding.complaint.output.retain(|line| line != "running 1 test");
        }
        Ok(report)
    }
}

/// The number of the crash test that the user wants to replay, and its state.
fn replayed_case() -> Result<Option<(usize, CrashCase)>, String> {
    let Some(value) = env::var_os(REPLAY) else { return Ok(None) };
    let parse = |text: &str| {
        let (number, case) = text.split_once(':')?;
        Some((number.parse().ok()?, serde_json::from_str(case).ok()?))
    };
    match value.to_str().and_then(parse) {
        Some(replayed) => Ok(Some(replayed)),
        None => Err(format!("{REPLAY} is invalid; copy it from a failure, or unset it")),
    }
}

fn replay_command(number: usize, case: &CrashCase) -> String {
    let case = serde_json::to_string(case).expect("a case is plain data");
    let test = |test| format!("cargo test {test} -- --exact --include-ignored");
    let command = test_name().map_or_else(command_of_this_test, test);
    format!("{REPLAY}={} {command}", quoted(&format!("{number}:{case}")))
}

/// The sentence with the command that executes the check in an exported folder.
fn real_check_remark(commands: &Commands, folder: &Path) -> String {
    let quoted_path = |path: &Path| quoted(&path.to_string_lossy());
    let input = quoted_path(&printed_path(folder));
    let folder = quoted_path(folder);

    let export = |variable: &String| format!("export {} && ", quoted(variable));
    let variables: String = commands.environment.iter().map(export).collect();
    let check = commands.check.as_deref().expect("a crash test has a check");
    format!(
        "The state is in {folder}. To check it on the real kernel: (cd {folder} && \
         {variables}{check}) < {input}"
    )
}

fn failure_text(report: &CrashReport) -> String {
    let mut lines = report.lines();
    let is_failed = !report.groups.is_empty();
    lines[0].insert_str(0, if is_failed { "violation: " } else { "unknown: " });
    if is_failed && env::var_os(EXPORT).is_none() {
        lines.push(format!("With {EXPORT}=FOLDER, a replay writes its state to the real disk."));
    }
    lines.join("\n")
}
