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
//! `proptest-regressions`, to try it first the next time. The run itself is shrunk by elara, which
//! knows its faults, operations and messages.

use std::collections::BTreeMap;
use std::slice;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, fs, thread};

use elara::explore::ScenarioFile;
use elara::run::{RunReport, RunVerdict};
use elara::scenario::Scenario;
use elara::system::System;
use elara_explore::testing::{
    Exposure, ShrinkBudget, Tolerance, check_case, check_without_actions, chosen_seed,
    coverage_points, expect_reached, not_tested, print_known, print_summary, recorded_scenario,
};
use proptest::arbitrary::any;
use proptest::strategy::{Just, NewTree, Strategy, ValueTree};
use proptest::test_runner::{Config, TestCaseError, TestRunner};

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
/// # Panics
/// When it is dropped at the end of a test that has passed all its cases, if no case has reached
/// some [`sometimes`](elara::Cluster::sometimes) of the system.
#[derive(Debug)]
#[must_use]
pub struct Cases(Arc<SharedByCases>);

#[derive(Debug)]
struct SharedByCases {
    file: Option<ScenarioText>,
    tally: Mutex<CaseTally>,
    /// The scenarios that are derived already. Deriving one takes two runs of the nodes.
    scenarios: Mutex<BTreeMap<ScenarioKey, Scenario>>,
}

/// All but the description on which the scenario of a case depends:
/// [`System::default_scenario_digest`], and the changes of [`Case::set`].
type ScenarioKey = (u64, Vec<String>);

/// A test that builds another cluster for each case keeps at most this many scenarios.
const SCENARIOS_MAX: usize = 64;

#[derive(Clone, Debug)]
struct ScenarioText {
    path: String,
    text: Vec<u8>,
}

#[derive(Debug, Default)]
struct CaseTally {
    /// The number of cases that the test must pass.
    required: u64,
    passed: u64,
    /// The number of unknown cases that are tolerated only while they are a minority.
    unknown: u64,
    /// The number of cases with each known failure, and of passed cases with any of them.
    known: BTreeMap<String, u64>,
    with_known: u64,
    /// Whether each coverage point was reached.
    reached: BTreeMap<&'static str, bool>,
    /// proptest prints a line for each distinct reason, so all unknown runs give the first one.
    first_rejection: Option<String>,
    /// The name of the scenario, the faults that it lacks, and all that its runs have been through.
    name: String,
    not_tested: Vec<String>,
    exposure: Exposure,
}

/// The share of unknown cases is judged as if this many more had passed, because the first few may
/// all be unknown.
const ASSUMED_PASSES: u64 = 16;

impl SharedByCases {
    fn tally(&self) -> MutexGuard<'_, CaseTally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn scenarios(&self) -> MutexGuard<'_, BTreeMap<ScenarioKey, Scenario>> {
        self.scenarios.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cases {
    fn new(file: Option<ScenarioText>) -> Self {
        Self(Arc::new(SharedByCases { file, tally: Mutex::default(), scenarios: Mutex::default() }))
    }
}

impl Strategy for Cases {
    type Tree = Just<Case>;
    type Value = Case;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        // 32 bits are enough for any test, and short enough to type.
        let drawn = any::<u32>().new_tree(runner)?.current();
        self.0.tally().required = runner.config().cases.into();
        Ok(Just(Case {
            shared: Arc::clone(&self.0),
            seed: chosen_seed().unwrap_or(drawn.into()),
            set: Vec::new(),
            without: Vec::new(),
            budget: shrink_budget(runner.config()),
        }))
    }
}

/// proptest has no hook for the end of a test, so the final checks run when the strategy is
/// dropped.
impl Drop for Cases {
    fn drop(&mut self) {
        let tally = self.0.tally();
        if tally.passed >= tally.required && !thread::panicking() {
            if let Some(clause) = tally.exposure.unknown_search() {
                panic!("{clause}; {}", tally.first_rejection.as_deref().unwrap_or_default());
            }

            let unreached = tally.reached.iter().filter(|(_, is_reached)| !**is_reached);
            expect_reached(&unreached.map(|(name, _)| *name).collect::<Vec<_>>(), tally.passed);
            if tally.passed > 0 {
                let ok = tally.passed - tally.with_known;
                print_summary(&tally.name, ok, &tally.exposure, &tally.not_tested);
                print_known(&tally.known);
            }
        }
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
    budget
}

/// One case of a property test: a scenario and a seed.
#[derive(Clone)]
#[must_use = "a case tests nothing until `check` runs it"]
pub struct Case {
    shared: Arc<SharedByCases>,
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
        // A replay runs the nodes only once, and the default scenario would run them too.
        let scenario = match recorded_scenario(system) {
            Some(record) => record,
            None => self.scenario(system)?,
        };
        if self.shared.tally().passed == 0 {
            check_without_actions(system, &scenario).map_err(TestCaseError::fail)?;
        }
        let run = check_case(system, &scenario, self.budget).map_err(TestCaseError::fail)?;

        let mut tally = self.shared.tally();
        tally.exposure.add_run(&run);
        for known in &scenario.known {
            let has_it = run.known.contains(&known.name);
            *tally.known.entry(known.name.clone()).or_default() += u64::from(has_it);
        }

        if run.verdict == RunVerdict::Unknown {
            tally.unknown += u64::from(run.tolerance == Tolerance::Minority);
            if !run.tolerance.accepts(tally.unknown, tally.passed + ASSUMED_PASSES) {
                let reasons = run.unknown_because.join("; ");
                return Err(TestCaseError::fail(format!(
                    "seed {} is unknown: {reasons}",
                    run.seed
                )));
            }

            let reason = tally.first_rejection.get_or_insert_with(|| {
                format!("unknown runs; with seed {}: {}", run.seed, run.unknown_because.join("; "))
            });
            return Err(TestCaseError::reject(reason.clone()));
        }

        tally.passed += 1;
        tally.with_known += u64::from(!run.known.is_empty());
        if tally.passed == 1 {
            tally.not_tested = not_tested(&scenario);
            tally.name = scenario.name;
        }

        for name in coverage_points(system) {
            // The scenario may have left it out.
            let has_held = run.held.iter().any(|held| held == name);
            if has_held || run.nothing_to_check.contains_key(name) {
                *tally.reached.entry(name).or_default() |= has_held;
            }
        }
        Ok(run)
    }

    /// The scenario of this case, with its seed. It reuses that of an earlier case only if the two
    /// cannot differ, so that a seed gives the same run whichever cases have come before.
    fn scenario(&self, system: &dyn System) -> Result<Scenario, TestCaseError> {
        let key = system.default_scenario_digest().map(|digest| (digest, self.set.clone()));
        let known = key.as_ref().and_then(|key| self.shared.scenarios().get(key).cloned());
        let scenario = match known {
            Some(scenario) if scenario.system.description == *system.description() => scenario,
            _ => self.derive_scenario(system)?,
        };

        let mut scenarios = self.shared.scenarios();
        if let Some(key) = key
            && scenarios.len() < SCENARIOS_MAX
        {
            scenarios.entry(key).or_insert_with(|| scenario.clone());
        }

        let without = scenario.patterns_off_with(&self.without);
        Ok(Scenario { seed: self.seed, without, ..scenario })
    }

    fn derive_scenario(&self, system: &dyn System) -> Result<Scenario, TestCaseError> {
        let ScenarioText { path, text } = if let Some(file) = &self.shared.file {
            file.clone()
        } else {
            let problem = "this system has no default scenario; use `cases_of(FILE)`";
            let default =
                system.default_scenario().ok_or_else(|| TestCaseError::fail(problem))??;
            ScenarioText { text: default.to_json().into_bytes(), path: default.name }
        };

        let mut scenario =
            ScenarioFile::parse(slice::from_ref(system.description()), &path, &text, &self.set)?
                .scenario;
        scenario.mark_as_fixed(&self.set);
        Ok(scenario)
    }
}

/// One line, because proptest prints it, and writes it into its file of regressions.
impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.shared.file {
            Some(file) => write!(f, "{} --seed {}", file.path, self.seed),
            None => write!(f, "seed {}", self.seed),
        }
    }
}
