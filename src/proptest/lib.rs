//! Property tests of distributed protocols: elara's simulation as a strategy of `proptest`.
//!
//! ```
//! use elara::prelude::*;
//! use proptest::prelude::*;
//!
//! /// Tells all others the highest id that it knows.
//! #[derive(Debug)]
//! struct Gossip(NodeId);
//!
//! impl Node for Gossip {
//!     type Message = NodeId;
//!     type Timer = ();
//!
//!     fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
//!         self.on_timer((), ctx);
//!     }
//!
//!     fn on_timer(&mut self, (): (), ctx: &mut Context<'_, Self>) {
//!         ctx.broadcast(&self.0);
//!         ctx.set_timer((), Duration::from_millis(500));
//!     }
//!
//!     fn on_message(&mut self, _: NodeId, highest: NodeId, _: &mut Context<'_, Self>) {
//!         self.0 = self.0.max(highest);
//!     }
//! }
//!
//! proptest! {
//!     #![proptest_config(ProptestConfig::with_cases(8))]
//!
//! #   /*
//!     #[test]
//! #   */
//!     fn all_agree(size in 2..=5_usize, case in elara_proptest::cases()) {
//!         let cluster = Cluster::of(size, |config| Gossip(config.id()))
//!             .eventually("all-agree", |nodes| nodes.pairs().all(|(a, b)| a.0 == b.0));
//!         case.check(&cluster)?;
//!     }
//! }
//! # all_agree();
//! ```
//!
//! A [`Case`] is a scenario with a random seed: that of a file, or with [`cases`] the default one
//! of your cluster. The seed draws the faults and the operations as in a sweep, so a property test
//! finds what a sweep finds, and injects only the faults that the scenario and the system allow.
//!
//! proptest counts the cases, shrinks the other arguments of the test, and saves a failure in
//! `proptest-regressions`, to try it first the next time. The run itself is shrunk once, by elara,
//! which knows its faults, operations and messages.

mod progress;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, fs, slice};

use elara::explore::ScenarioFile;
use elara::run::{RunReport, RunVerdict};
use elara::scenario::Scenario;
use elara::system::System;
use elara_explore::testing::{CaseRole, CaseRuns, Replay, ShrinkBudget, check_case};
use proptest::arbitrary::any;
use proptest::strategy::{NewTree, Strategy, ValueTree};
use proptest::test_runner::{Config, TestCaseError, TestRunner};

use crate::progress::{Attempt, FirstFailure, Test};

/// A test that builds another cluster for each case keeps at most this many scenarios.
const SCENARIOS_MAX: usize = 64;

/// The cases of a cluster's default scenario: each has another seed. If the environment variable
/// `ELARA_SEED` is set, all have that seed.
///
/// The scenario is derived from the nodes' timers, once for the whole test. But if each case builds
/// its cluster from closures that capture values, each case derives its own. Pass other arguments
/// of the test to the nodes in that way, and not through a `static`.
pub fn cases() -> Cases {
    Cases::new(None)
}

/// As [`cases`], for a scenario file. Under `cargo test`, the path is relative to the root of the
/// package.
///
/// # Panics
/// If the file cannot be read.
#[track_caller]
pub fn cases_of(file: &str) -> Cases {
    match fs::read(file) {
        Ok(text) => Cases::new(Some(ScenarioText { path: file.to_owned(), text })),
        Err(error) => panic!("cannot read {file}: {error}"),
    }
}

/// The strategy of [`cases`].
///
/// With `prop_flat_map`, `fork` or `timeout`, proptest blames the last case for a verdict on all
/// runs.
///
/// # Panics
/// At the end of a test that has passed all its cases, if a sweep with the same runs would not
/// pass: for example, if no case has reached some [`sometimes`](elara::Cluster::sometimes) of a
/// system. Also if no case was checked, or if the test has ignored a failed check.
#[derive(Debug)]
#[must_use]
pub struct Cases {
    file: Option<Arc<ScenarioText>>,
    /// The test of its latest case.
    test: Mutex<Option<Test>>,
}

#[derive(Clone, Debug)]
struct ScenarioText {
    path: String,
    text: Vec<u8>,
}

impl Cases {
    fn new(file: Option<ScenarioText>) -> Self {
        Self { file: file.map(Arc::new), test: Mutex::default() }
    }
}

impl Strategy for Cases {
    type Tree = CaseTree;
    type Value = Case;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        // 32 bits are enough for any test, and short enough to type.
        let drawn = any::<u32>().new_tree(runner)?.current();
        let (test, case) = Test::begin_case(runner)?;
        let earlier =
            self.test.lock().unwrap_or_else(PoisonError::into_inner).replace(test.clone());
        if let Some(earlier) = earlier.filter(|earlier| !earlier.is(&test)) {
            earlier.end_strategy();
        }

        let seed = match Replay::chosen() {
            Some(Replay::Seed(seed, _)) => seed,
            _ => drawn.into(),
        };
        let budget = shrink_budget(runner.config());
        Ok(CaseTree { test, _case: case, file: self.file.clone(), seed, budget })
    }
}

impl Drop for Cases {
    fn drop(&mut self) {
        if let Some(test) = self.test.get_mut().unwrap_or_else(PoisonError::into_inner) {
            test.end_strategy();
        }
    }
}

/// The value tree of a [`Case`]. It has no simpler value, because elara shrinks the run.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct CaseTree {
    test: Test,
    _case: Arc<()>,
    file: Option<Arc<ScenarioText>>,
    seed: u64,
    budget: ShrinkBudget,
}

impl ValueTree for CaseTree {
    type Value = Case;

    fn current(&self) -> Case {
        Case {
            attempt: Arc::new(self.test.attempt()),
            file: self.file.clone(),
            seed: self.seed,
            set: Vec::new(),
            without: Vec::new(),
            budget: self.budget,
        }
    }

    fn simplify(&mut self) -> bool {
        self.test.progress().is_shrinking = true;
        false
    }

    fn complicate(&mut self) -> bool {
        false
    }
}

/// proptest's limits on shrinking, where the user has set them.
fn shrink_budget(config: &Config) -> ShrinkBudget {
    let mut budget = ShrinkBudget::default();
    if config.max_shrink_iters != u32::MAX {
        budget.runs = config.max_shrink_iters.into();
    }
    if config.max_shrink_time != 0 {
        budget.time = Duration::from_millis(config.max_shrink_time.into());
    }
    // At its timeout, proptest kills the process, and the message would be lost.
    if config.timeout() != 0 {
        budget.time = budget.time.min(Duration::from_millis(config.timeout().into()) / 2);
    }
    budget
}

/// One case of a property test: a scenario and a seed.
#[derive(Clone)]
#[must_use = "a case tests nothing until `check` runs it"]
pub struct Case {
    attempt: Arc<Attempt>,
    file: Option<Arc<ScenarioText>>,
    seed: u64,
    set: Vec<String>,
    without: Vec<String>,
    budget: ShrinkBudget,
}

impl Case {
    /// Changes the scenario, as `--set` does on the command line: `cluster.nodes=5`. A swarm keeps
    /// such a value, although it varies those in the file.
    pub fn set(mut self, change: impl Into<String>) -> Self {
        self.set.push(change.into());
        self
    }

    /// Switches a pattern off, as `--without` does on the command line.
    pub fn without(mut self, pattern: impl Into<String>) -> Self {
        self.without.push(pattern.into());
        self
    }

    /// The seed.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// Runs the case on a system, with its invariants and checkers. Returns the report of a run
    /// that is ok, for further assertions.
    ///
    /// # Errors
    /// A failure if the run has a violation: with the shrunk counterexample, which is saved in
    /// `target/elara`, its explanation, and the command that replays it. Also a failure if the
    /// nodes are not deterministic, or the scenario is invalid.
    ///
    /// A run that is *unknown* proves nothing. If a sweep would tolerate it, it is a rejection, and
    /// proptest draws another case. Otherwise it is a failure too.
    pub fn check(&self, system: &dyn System) -> Result<RunReport, TestCaseError> {
        let Attempt { test, number } = &*self.attempt;
        let name = system.description().name;
        let mut progress = test.progress();
        progress.expect_final_checks().map_err(TestCaseError::fail)?;
        progress.is_rejected = false;
        let role = if progress.passed.contains(&name) { CaseRole::Later } else { CaseRole::First };
        // proptest now tries smaller arguments. The run is shrunk only for the first ones.
        let first = progress.failure.as_ref().filter(|first| first.attempt != *number);
        let first = first.map(|first| first.message.clone());
        drop(progress);

        let result = self.run(system, role, first.is_none());
        let mut progress = test.progress();
        match (result, first) {
            (Ok(run), _) if run.verdict == RunVerdict::Unknown => {
                progress.is_rejected = true;
                let reason = progress.rejection.get_or_insert_with(|| {
                    let reasons = run.unknown_because.join("; ");
                    format!("unknown runs; with seed {}: {reasons}", run.seed)
                });
                Err(TestCaseError::reject(reason.clone()))
            }
            (Ok(run), first) => {
                if role == CaseRole::First && first.is_none() {
                    progress.passed.push(name);
                }
                Ok(run)
            }
            (Err(message), None) => {
                progress.failure =
                    Some(FirstFailure { attempt: *number, message: message.clone() });
                Err(TestCaseError::fail(message))
            }
            (Err(message), Some(first)) => Err(TestCaseError::fail(format!(
                "{first}\nThat is for the first arguments that have failed, which proptest saves. \
                 With the minimal ones below: {}",
                message.lines().next().unwrap_or_default().trim_end_matches('.')
            ))),
        }
    }

    /// Makes the run. Unless `is_new`, its case has failed with other arguments, and it neither
    /// counts nor is explained.
    fn run(&self, system: &dyn System, role: CaseRole, is_new: bool) -> Result<RunReport, String> {
        if let Some(replay) = Replay::chosen() {
            let role = if is_new { role } else { CaseRole::Later };
            return replay.check(system, &|_| self.scenario(system), role);
        }

        let scenario = &self.scenario(system)?;
        let run = check_case(system, scenario, role, is_new.then_some(self.budget))?;
        if is_new {
            let mut progress = self.attempt.test.progress();
            let cases = progress.required.into();
            let runs = progress
                .runs
                .entry(system.description().name)
                .or_insert_with(|| CaseRuns::new(system, scenario));
            runs.add(system, scenario, &run, cases)?;
        }
        Ok(run)
    }

    /// The scenario of this case, with its seed. It reuses that of an earlier case only if the two
    /// cannot differ, so that a seed gives the same run whichever cases have come before.
    fn scenario(&self, system: &dyn System) -> Result<Scenario, String> {
        let file = self.file.as_ref().map(|file| file.path.clone());
        let key = system.default_scenario_digest().map(|digest| (file, digest, self.set.clone()));
        let test = &self.attempt.test;
        let known = key.as_ref().and_then(|key| test.progress().scenarios.get(key).cloned());
        let scenario = match known {
            Some(scenario) if scenario.system.description == *system.description() => scenario,
            _ => self.derive_scenario(system)?,
        };

        let scenarios = &mut test.progress().scenarios;
        if let Some(key) = key
            && scenarios.len() < SCENARIOS_MAX
        {
            scenarios.entry(key).or_insert_with(|| scenario.clone());
        }

        let without = scenario.patterns_off_with(&self.without);
        Ok(Scenario { seed: self.seed, without, ..scenario })
    }

    fn derive_scenario(&self, system: &dyn System) -> Result<Scenario, String> {
        let ScenarioText { path, text } = if let Some(file) = &self.file {
            ScenarioText::clone(file)
        } else {
            let problem = "this system has no default scenario; use `cases_of(FILE)`";
            let default =
                system.default_scenario().ok_or(problem)?.map_err(|error| error.to_string())?;
            ScenarioText { text: default.to_json().into_bytes(), path: default.name }
        };

        let mut scenario =
            ScenarioFile::parse(slice::from_ref(system.description()), &path, &text, &self.set)
                .map_err(|error| error.to_string())?
                .scenario;
        scenario.mark_as_fixed(&self.set);
        Ok(scenario)
    }
}

/// One line, because proptest prints it, and writes it into its file of regressions.
impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.file {
            Some(file) => write!(f, "{} --seed {}", file.path, self.seed),
            None => write!(f, "seed {}", self.seed),
        }
    }
}
