//! Follows a property test from its first case to its end, for which proptest has no hook.
//!
//! The runs of a test are judged together, at one of two moments:
//!
//! - Usually the strategy lives as long as the test, and its drop is the end.
//! - With `prop_flat_map`, each case has a strategy of its own. With `fork` or `timeout`, the cases
//!   run in a process that drops nothing. Then the end is the drop of the last case, which is within
//!   the body of the test.
//!
//! So a test is not identified by its strategy, but by its thread and by the call of `cases`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;

use elara::scenario::Scenario;
use elara_explore::testing::CaseRuns;
use proptest::test_runner::TestRunner;

/// The call that has created a strategy, and its scenario file.
pub type Origin = (&'static Location<'static>, Option<String>);

/// All but the description on which the scenario of a case depends: the system's
/// `default_scenario_digest`, and the changes of `Case::set`.
pub type ScenarioKey = (u64, Vec<String>);

thread_local! {
    static TESTS: RefCell<BTreeMap<Origin, Test>> = const { RefCell::new(BTreeMap::new()) };
}

/// One execution of a property test.
#[derive(Clone, Debug, Default)]
pub struct Test(Arc<Mutex<Progress>>);

/// What the cases of a test share.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Progress {
    /// The scenarios that are derived already. Deriving one takes runs of the nodes.
    pub scenarios: BTreeMap<ScenarioKey, Scenario>,
    /// The runs so far, if there are any.
    pub runs: Option<CaseRuns>,
    /// Whether a check has passed.
    pub has_passed: bool,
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
    /// Whether the drop of the strategy is not the end of the test.
    ends_with_last_case: bool,
    has_ended: bool,
}

/// A failure that elara has shrunk and explained.
#[derive(Debug)]
pub struct FirstFailure {
    /// The number of its [`Attempt`].
    pub attempt: u64,
    pub message: String,
}

impl Test {
    /// The test of this thread that draws a case from a strategy with this origin, and a token that
    /// lives as long as that case. `None` if the runner does not tell how far the test has come.
    pub fn begin_case(origin: &Origin, runner: &TestRunner) -> Option<(Self, Arc<()>)> {
        let successes = successes_of(runner)?;
        let test = TESTS.with_borrow_mut(|tests| {
            let test = tests.entry(origin.clone()).or_default();
            if test.progress().is_of_earlier_test(successes) {
                *test = Self::default();
            }
            test.clone()
        });

        let mut progress = test.progress();
        // While proptest shrinks a `prop_flat_map`, it draws further values for the same case.
        let case = progress.case.upgrade().unwrap_or_else(|| {
            let case = Arc::new(());
            progress.case = Arc::downgrade(&case);
            progress.failure = None;
            progress.successes = successes;
            progress.required = runner.config().cases;
            progress.ends_with_last_case |= runner.config().fork();
            case
        });
        drop(progress);
        Some((test, case))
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
            progress.end();
        }
        progress.has_ended = true;
    }
}

impl Progress {
    /// Whether a runner with this many `successes` has begun another test in the same place.
    fn is_of_earlier_test(&self, successes: u32) -> bool {
        let is_over =
            self.is_shrinking || successes < self.successes || (self.has_ended && successes == 0);
        is_over && self.case.strong_count() == 0
    }

    const fn is_at_last_case(&self) -> bool {
        self.successes + 1 >= self.required
    }

    /// Judges the runs together, unless the test has failed already.
    fn end(&mut self) {
        let has_failed = self.failure.is_some() || self.is_shrinking || thread::panicking();
        if let Some(runs) = self.runs.as_mut().filter(|_| !has_failed && !self.has_ended) {
            self.has_ended = true;
            runs.conclude().unwrap_or_else(|message| panic!("{message}"));
        }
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
        if progress.ends_with_last_case && progress.is_at_last_case() && !progress.is_rejected {
            progress.end();
        }
    }
}

/// The number of cases that have passed. A runner has it only in its statistics.
fn successes_of(runner: &TestRunner) -> Option<u32> {
    let statistics = runner.to_string();
    statistics.lines().find_map(|line| line.trim().strip_prefix("successes: ")?.parse().ok())
}
