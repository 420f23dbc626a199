//! Paired runs: is a pattern needed?
//!
//! ```text
//!                      seeds 1, 2, 3 ...             expected
//!   every pattern on   all seeds                     every run is ok
//!   one pattern off    until a violation is found    by a checker that the scenario names
//! ```
//!
//! Both sides use the same seeds and faults, so only the pattern differs. The seed with the
//! violation is always run with every pattern on too.

use std::ops::ControlFlow::{Break, Continue};

use elara_base::primitives::sorted::SortedSet;
use elara_explanation::Explanation;
use elara_report::ablate::{AblationRow, RunWithoutPattern, RunsWithPattern};
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::report::{RunReport, ViolationReport};
use elara_run::systems::System;
use elara_run::{RunError, run_until};
use elara_scenario::expectations::PairedRun;
use elara_scenario::{Annotations, Scenario, ScenarioFile};

use elara_explore::failure_text::rerun_with_trace;
use elara_explore::seeds::Seeds;
use elara_explore::summary::{Stopped, SweepReport};
use elara_explore::sweep::{SweepObserver, SweepOptions, sweep_with_observer};

/// The default number of seeds to run with every pattern on.
pub const SEEDS_DEFAULT: u64 = 20;

/// The options of paired runs.
pub struct AblateOptions<'a> {
    /// The minimal number of seeds to run with every pattern on.
    pub seeds: u64,
    /// The threads. The result does not depend on their number.
    pub pool: Pool,
    /// The command that runs the scenario. `--without` and `--seed` are added to it.
    pub command: String,
    /// Called before each run; returns whether to stop.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Called after each run, on the calling thread.
    pub ended: &'a dyn Fn(),
}

impl Default for AblateOptions<'_> {
    /// [`SEEDS_DEFAULT`] seeds on all cores.
    fn default() -> Self {
        Self {
            seeds: SEEDS_DEFAULT,
            pool: Pool::default(),
            command: String::new(),
            stop: &|| false,
            ended: &|| {},
        }
    }
}

/// Tests that a system needs its design patterns: runs the same seeds with a pattern switched off,
/// which must fail, and with all on, which must pass. Returns one row for each entry of the
/// scenario's `ablations`, or none if it was stopped.
///
/// # Errors
/// As [`run_on`](elara_run::run_on).
pub fn ablate(
    system: &dyn System,
    file: &ScenarioFile,
    options: &AblateOptions<'_>,
) -> Result<Vec<AblationRow>, RunError> {
    let scenario = &file.scenario;
    let mut rows = Vec::new();
    for pair in &file.annotations.ablations {
        rows.push(run_without_patterns(system, scenario, pair, options)?);
    }

    let violations = rows.iter().filter_map(|row| row.off_result.as_ref());
    let seeds = violations.map(|violation| violation.seed).fold(options.seeds.max(1), u64::max);
    let on = run_with_all_patterns(system, scenario, seeds, options)?;

    for row in &mut rows {
        let is_repeatable = row.off_result.as_ref().is_some_and(|off| off.difference.is_none());
        row.as_expected = on.problem.is_empty() && is_repeatable;
        row.on = on.clone();
    }

    if (options.stop)() { Ok(Vec::new()) } else { Ok(rows) }
}

/// Runs the seeds 1 to `seeds` with no design pattern switched off. These runs are the control
/// group, so all of them should pass.
fn run_with_all_patterns(
    system: &dyn System,
    scenario: &Scenario,
    seeds: u64,
    options: &AblateOptions<'_>,
) -> Result<RunsWithPattern, RunError> {
    let sweep_options = SweepOptions {
        seeds: Seeds { from: 1, to: seeds },
        pool: options.pool,
        command: options.command.clone(),
        ..SweepOptions::default()
    };
    let mut observer = SweepObserver {
        stop: &|| (options.stop)().then_some(Stopped::Interrupted),
        ended: &mut |_| (options.ended)(),
    };
    let sweep = sweep_with_observer(system, scenario, &sweep_options, &mut observer)
        .map_err(|aborted| aborted.error)?;

    Ok(RunsWithPattern {
        runs: sweep.runs,
        violations: sweep.failures.len() as u64,
        unknown: sweep.unknown,
        problem: first_problem(&sweep),
        not_deterministic: sweep.not_deterministic,
    })
}

/// The first reason why a sweep is not as expected; empty if there is none.
fn first_problem(sweep: &SweepReport) -> String {
    if sweep.as_expected() {
        return String::new();
    }

    if let Some(cause) = sweep.causes.first() {
        return format!("seed {}: {}", cause.example.seed, cause.headline());
    }
    if let Some((seed, difference)) = sweep.differences.first_key_value() {
        return format!("seed {seed} is not deterministic: {difference}");
    }
    match sweep.untolerated_unknowns().min_by_key(|(_, reason)| reason.first_seed) {
        Some((text, reason)) => format!("seed {}: {text}", reason.first_seed),
        None => sweep.headline().text,
    }
}

/// Runs seed after seed without some patterns, until one of the named checkers finds a violation.
fn run_without_patterns(
    system: &dyn System,
    scenario: &Scenario,
    pair: &PairedRun,
    options: &AblateOptions<'_>,
) -> Result<AblationRow, RunError> {
    // `Break` ends the search: with the failing run, with `None` if stopped, or with an error.
    let work = |index| {
        if (options.stop)() {
            return Break(Ok(None));
        }

        let run_options = RunOptions {
            seed: Some(index + 1),
            without: pair.off.clone(),
            // The run checks that the pair names only checkers that exist.
            annotations: Annotations { ablations: vec![pair.clone()], ..Annotations::default() },
            ..RunOptions::default()
        };
        match run_until(system, scenario, &run_options, options.stop) {
            Ok(run) if expected_violation(&run, pair).is_some() => Break(Ok(Some(Box::new(run)))),
            Ok(run) => Continue(run),
            Err(error) => Break(Err(error)),
        }
    };

    let mut also = SortedSet::new();
    let mut count_run = |run: &RunReport| {
        (options.ended)();
        also.extend(run.conclusive_violations().map(|violation| violation.checker.clone()));
    };
    let end = options.pool.in_order(pair.within_seeds, work, |_, run| {
        count_run(&run);
        Continue(())
    });

    // The run that has ended the search was not passed to the closure above, so count it here.
    let run = end.break_value().transpose()?.flatten();
    if let Some(run) = &run {
        count_run(run);
    }
    also.retain(|checker| !pair.violates.contains(checker));

    let ablations = scenario.system.description.ablations.iter();
    let naive = ablations.filter(|ablation| pair.off.iter().any(|off| off == ablation.name));
    Ok(AblationRow {
        pattern: pair.off.first().cloned().unwrap_or_default(),
        system: scenario.system.name().to_owned(),
        scenario: scenario.name.clone(),
        off: pair.off.clone(),
        naive: naive.map(|ablation| ablation.about).collect::<Vec<_>>().join(" "),
        violates: pair.violates.clone(),
        within_seeds: pair.within_seeds,
        off_result: run
            .map(|mut run| describe(system, scenario, &mut run, pair, &options.command))
            .transpose()?,
        also,
        ..AblationRow::default()
    })
}

fn expected_violation<'a>(run: &'a RunReport, pair: &PairedRun) -> Option<&'a ViolationReport> {
    run.conclusive_violations().find(|violation| pair.violates.contains(&violation.checker))
}

/// Describes a run that has the expected violation, if possible in the words of its explanation.
/// That takes a second run with a trace; if this differs from the first, `run` records it.
fn describe(
    system: &dyn System,
    scenario: &Scenario,
    run: &mut RunReport,
    pair: &PairedRun,
    command: &str,
) -> Result<RunWithoutPattern, RunError> {
    let traced = rerun_with_trace(system, scenario, run)?;
    let violation = expected_violation(traced.as_ref().unwrap_or(run), pair)
        .expect("the run was chosen for it");
    let from_explanation =
        traced.as_ref().map(|run| match Explanation::of(scenario, run, violation) {
            explanation if explanation.checker == violation.checker => explanation.violation,
            // The explanation is about a worse violation.
            _ => run.words().resolve(&violation.found.message),
        });

    let off = pair.off.join(" --without ");
    let replay = format!("{command} --without {off} --seed {}", run.seed);
    Ok(RunWithoutPattern {
        // Seeds are tried in order, starting at 1.
        runs_to_find: run.seed,
        seed: run.seed,
        checker: violation.checker.clone(),
        message: from_explanation.unwrap_or_else(|| violation.message.clone()),
        replay: if command.is_empty() { String::new() } else { replay },
        difference: run.difference_notice(),
    })
}
