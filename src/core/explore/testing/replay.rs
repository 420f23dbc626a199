//! The replay of one run in place of a test's own, which environment variables ask for.
//!
//! Any edit changes the run of a seed or a record, and so can a value that differs between
//! processes. So a replay compares its run with the one that has failed, and if it passes, similar
//! runs must pass too.

use std::env;

use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_explained;
use elara_run::systems::System;
use elara_scenario::{Scenario, seed};

use crate::judgement::{Judgement, UnknownCause};
use crate::seeds::Seeds;
use crate::summary::SweepReport;
use crate::testing::regressions::{Purpose, check_record};
use crate::testing::{
    CaseRole, ShrinkBudget, counterexample, print_notice, print_searches_off, read_for,
    search_until_failure, why_not_passed,
};
use crate::variations::sample_size;

/// The environment variable with the seed that tests run.
pub(super) const SEED_VARIABLE: &str = "ELARA_SEED";

/// The environment variable with the digest that the run of that seed had when it failed.
pub(super) const DIGEST_VARIABLE: &str = "ELARA_DIGEST";

/// The environment variable with a recorded failure that tests run in place of their scenario.
pub(super) const RECORD_VARIABLE: &str = "ELARA_RECORD";

/// The run that the user has asked for.
#[derive(Clone, Debug)]
pub enum Replay {
    /// A seed of the test's scenario, and the digest of the run that has failed, if it is known.
    Seed(u64, Option<String>),
    /// The file of a record.
    Record(String),
}

impl Replay {
    /// The replay that the environment names, if any.
    ///
    /// # Panics
    /// If `ELARA_SEED` is set, but is no seed.
    #[must_use]
    pub fn chosen() -> Option<Self> {
        let variable = |name| {
            let value = env::var_os(name).filter(|value| !value.is_empty())?;
            Some(value.to_string_lossy().into_owned())
        };
        if let Some(file) = variable(RECORD_VARIABLE) {
            return Some(Self::Record(file));
        }

        let seed = seed::parse(&variable(SEED_VARIABLE)?);
        let seed = seed.unwrap_or_else(|| panic!("{SEED_VARIABLE} must be {}", seed::EXPECTED));
        Some(Self::Seed(seed, variable(DIGEST_VARIABLE)))
    }

    /// Makes the run. `scenario` gives that of the test with a seed, and may run the nodes for
    /// that. Only the first case of a test goes on with similar runs.
    ///
    /// # Errors
    /// The message of the failed test.
    ///
    /// # Panics
    /// If the record cannot be read.
    #[track_caller]
    pub fn check(
        &self,
        system: &dyn System,
        scenario: &dyn Fn(u64) -> Result<Scenario, String>,
        role: CaseRole,
    ) -> Result<RunReport, String> {
        match self {
            Self::Seed(seed, digest) => {
                check_seed(system, &scenario(*seed)?, digest.as_deref(), role)
            }
            Self::Record(file) => match read_for(system, file) {
                record if record.annotations.failure.is_some() => {
                    check_record(system, file, record, Purpose::Replay(role))
                }
                plain => check_seed(system, &plain.scenario, None, role),
            },
        }
    }
}

/// Runs a scenario with its own seed. `digest` is that of the run that has failed.
fn check_seed(
    system: &dyn System,
    scenario: &Scenario,
    digest: Option<&str>,
    role: CaseRole,
) -> Result<RunReport, String> {
    let Scenario { name, seed, .. } = scenario;
    print_searches_off(scenario);
    let run = run_explained(system, scenario, &RunOptions::default(), &|| false)
        .map_err(|error| format!("cannot run {name}: {error}"))?;

    if digest.is_some_and(|digest| digest != run.digest) {
        let text = format!(
            "this is not the run of seed {seed} that has failed: the code has changed, or it uses \
             a value that differs between processes"
        );
        print_notice(name, &text);
    }
    if run.fails() {
        return Err(counterexample::report(system, scenario, run, ShrinkBudget::default()));
    }

    let mut report = SweepReport::before_runs(system, scenario, &[]);
    report.add_run(&run);
    report.add_problems(&run);
    check_part(&report)?;

    if digest.is_none() {
        let text = format!(
            "{SEED_VARIABLE} is set, so only seed {seed} has run. It passes; but after any change \
             of the code it is another run, so this shows no fix; for that, replay the saved file \
             with {RECORD_VARIABLE}"
        );
        print_notice(name, &text);
    } else if role == CaseRole::First {
        let count = sample_size(system);
        let from = seed.checked_add(count).map_or(1, |_| seed + 1);
        let seeds = Seeds { from, to: from + (count - 1) };
        check_part(&search_until_failure(system, scenario, seeds, &|| None)?)?;
        print_notice(
            name,
            &format!("seed {seed} passes on this cluster, and so do {count} others"),
        );
    }
    Ok(run)
}

/// Judges some runs of a test. The others may reach its `sometimes`.
fn check_part(report: &SweepReport) -> Result<(), String> {
    match report.judgement() {
        Judgement::Ok | Judgement::Unknown(UnknownCause::Unreached(_)) => Ok(()),
        _ => Err(why_not_passed(report)),
    }
}
