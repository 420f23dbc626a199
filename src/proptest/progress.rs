//! Follows a property test from its first case to its end, for which proptest has no hook.
//!
//! The runs of a test are judged together, at one of two moments:
//!
//! - Usually the strategy lives as long as the test, and its drop is the end.
//! - With `prop_flat_map`, each case has a strategy of its own. With `fork` or `timeout`, the cases
//!   run in a process that drops nothing. Then the end is the drop of the last case, which is
//!   within the body of the test.
//!
//! So a test is not identified by a strategy, of which it may have many, but by its thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::{env, thread};

use elara::scenario::Scenario;
use elara_explore::testing::CaseRuns;
use proptest::test_runner::TestRunner;

/// proptest sets this environment variable in the process that it has forked.
const FORK_VARIABLE: &str = "_PROPTEST_FORKFILE";

/// All but the description on which the scenario of a case depends: its file, the system's
/// `default_scenario_digest`, and the changes of `Case::set`.
pub type ScenarioKey = (Option<String>, u64, Vec<String>);

thread_local! {
    static LATEST: RefCell<Test> = RefCell::default();
}

/// One execution of a property test.
#[derive(Clone, Debug, Default)]
pub struct Test(Arc<Mutex<Progress>>);

/// The shared state of all cases of a property test.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Progress {
    /// The scenarios that are derived already. Deriving one takes runs of the nodes.
    pub scenarios: BTreeMap<ScenarioKey, Scenario>,
    /// The runs so far, by the name of their system. Each system is judged by itself.
    pub runs: BTreeMap<&'static str, CaseRuns>,
    /// The systems with which a check has passed.
    pub passed: Vec<&'static str>,
    /// The reason for all rejections, because proptest prints a line for each distinct one.
    pub rejection: Option<String>,
    /// The first failure of the current case.
    pub failure: Option<FirstFailure>,
    /// Whether the latest check was rejected, so that another case will follow.
    pub is_rejected: bool,
    /// Whether proptest shrinks the arguments of the current case, because it has failed.
    pub is_shrinking: bool,
    /// The number of cases that the test must pass, and that it has passed before the current one.
    pub required: u32,
    successes: u32,
    /// It is alive while proptest holds the value tree of the current case.
    case: Weak<()>,
    /// The number of values that the trees have given out.
    attempts: u64,
    /// Whether the drop of a strategy is not the end of the test.
    ends_with_last_case: bool,
    has_ended: bool,
    /// Whether this process only draws the cases, which proptest runs in a fork.
    is_parent_of_fork: bool,
}

/// A failure that elara has shrunk and explained.
#[derive(Debug)]
pub struct FirstFailure {
    /// The number of its [`Attempt`].
    pub attempt: u64,
    pub message: String,
}

impl FirstFailure {
    fn ignored(&self) -> String {
        format!(
            "the test has ignored this result of `check`; pass it on with `?`:\n{}",
            self.message
        )
    }
}

impl Test {
    /// The test of this thread that draws a case, and a token that lives as long as that case.
    ///
    /// # Errors
    /// Why the test cannot go on.
    pub fn begin_case(runner: &TestRunner) -> Result<(Self, Arc<()>), String> {
        let successes = successes_of(runner).ok_or(
            "this version of proptest does not tell how many cases have passed, so elara cannot \
             make the final checks of the test; use an earlier one",
        )?;
        let test = LATEST.with_borrow_mut(|latest| {
            if latest.progress().is_of_earlier_test(successes) {
                *latest = Self::default();
            }
            latest.clone()
        });

        let mut progress = test.progress();
        // A case may have several values, and proptest draws further ones to shrink a
        // `prop_flat_map`.
        let case = match progress.case.upgrade() {
            Some(case) => case,
            None => progress.begin_case(runner, successes)?,
        };
        drop(progress);
        Ok((test, case))
    }

    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a call of the test's body.
    pub fn attempt(&self) -> Attempt {
        let mut progress = self.progress();
        progress.attempts += 1;
        Attempt { test: self.clone(), number: progress.attempts }
    }

    /// Notes that a strategy which has drawn cases of this test is dropped, or serves another one.
    pub fn end_strategy(&self) {
        let mut progress = self.progress();
        if progress.case.strong_count() > 0 {
            progress.ends_with_last_case = true;
            return;
        }

        // A single case that was drawn by hand is no test.
        if progress.successes > 0 || progress.is_at_last_case() {
            // proptest takes a further value from the tree of a case that has failed.
            if let Some(failure) = &progress.failure
                && failure.attempt == progress.attempts
                && !progress.has_ended
                && !thread::panicking()
            {
                let message = failure.ignored();
                progress.has_ended = true;
                panic!("{message}");
            }
            progress.end();
        }
        progress.has_ended = true;
    }
}

impl Progress {
    /// Whether a runner with this many `successes` has begun another test.
    fn is_of_earlier_test(&self, successes: u32) -> bool {
        let is_over =
            self.is_shrinking || successes < self.successes || (self.has_ended && successes == 0);
        is_over && self.case.strong_count() == 0
    }

    fn begin_case(&mut self, runner: &TestRunner, successes: u32) -> Result<Arc<()>, String> {
        if let Some(failure) = self.failure.take()
            && successes > self.successes
        {
            self.has_ended = true;
            return Err(failure.ignored());
        }

        let config = runner.config();
        self.successes = successes;
        self.required = config.cases;
        self.ends_with_last_case |= config.fork();
        // The parent of a fork only draws the cases again.
        self.is_parent_of_fork = config.fork() && env::var_os(FORK_VARIABLE).is_none();
        self.has_ended |= self.is_parent_of_fork;

        let case = Arc::new(());
        self.case = Arc::downgrade(&case);
        Ok(case)
    }

    /// Makes sure that the test will get its final checks. Call it in the body of the test.
    ///
    /// # Errors
    /// If this process is a fork that lacks the [`FORK_VARIABLE`]: its parent runs no body.
    pub const fn expect_final_checks(&self) -> Result<(), &'static str> {
        if self.is_parent_of_fork && self.is_at_last_case() {
            return Err(
                "this version of proptest does not tell which process is its fork, so elara cannot \
                 make the final checks of the test; use an earlier one, or turn off `fork` and \
                 `timeout`",
            );
        }
        Ok(())
    }

    const fn is_at_last_case(&self) -> bool {
        self.successes + 1 >= self.required
    }

    /// Judges the runs together, unless the test has failed already.
    fn end(&mut self) {
        if self.has_ended || self.failure.is_some() || self.is_shrinking || thread::panicking() {
            return;
        }

        self.has_ended = true;
        for runs in self.runs.values_mut() {
            runs.conclude().unwrap_or_else(|message| panic!("{message}"));
        }
        assert!(
            !self.passed.is_empty(),
            "Unknown: no case has called `check`, so there was no run."
        );
    }
}

/// One call of a test's body. A case has several if proptest shrinks its other arguments.
#[derive(Debug)]
pub struct Attempt {
    pub test: Test,
    pub number: u64,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let mut progress = self.test.progress();
        // A filter or an assumption may discard a value, so the only case must have been checked.
        let is_last = progress.is_at_last_case()
            && !progress.is_rejected
            && (progress.successes > 0 || !progress.passed.is_empty());
        if progress.ends_with_last_case && is_last {
            progress.end();
        }
    }
}

/// The number of cases that have passed. A runner has it only in its statistics.
fn successes_of(runner: &TestRunner) -> Option<u32> {
    let statistics = runner.to_string();
    statistics.lines().find_map(|line| line.trim().strip_prefix("successes: ")?.parse().ok())
}
