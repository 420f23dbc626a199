//! Runs a scenario. [`run`] is the one function behind the command line, the tests and every search over seeds: it looks up the
//! system, switches patterns off, selects the checkers, simulates and returns a report.

mod assumptions;
pub mod check;
mod display;
mod checker_selection;
mod nemesis;
pub mod options;
pub mod programs;
pub mod repeat;
pub mod report;
mod overview;
pub mod systems;
pub mod warnings;

use std::fmt;

use crate::checkers::registry;
use crate::kernel::ids::ClientId;
use crate::run::checker_selection::RunCheckers;
pub use crate::run::nemesis::{expand, resolve_swarm};
use crate::run::options::RunOptions;
use crate::run::overview::RunContext;
use crate::run::report::RunReport;
use crate::run::systems::System;
use crate::scenario::expectations::Expectation;
use crate::scenario::{Scenario, ScenarioError, cure};
use crate::simulation::Simulation;
use crate::simulation::options::{RecordingLevel, SimulationOptions};
use crate::world::assumptions::{Assumptions, Budget};

/// Why a scenario cannot be run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunError {
    /// The problem, and the fix.
    pub message: String,
}

impl fmt::Display for RunError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for RunError {}

impl From<ScenarioError> for RunError {
    fn from(error: ScenarioError) -> Self {
        Self::new(error.to_string())
    }
}

impl RunError {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into() }
    }

    fn unknown_checker<'a>(name: &str, checkers: impl IntoIterator<Item = &'a str>) -> Self {
        Self::new(format!("there is no checker `{name}`; {}", cure(name, checkers)))
    }
}

/// Runs a scenario once.
///
/// # Errors
/// If the scenario is not valid ([`Scenario::validate`]); if its system does not have a pattern that should be off; if its
/// nemesis draws too many faults; or if the run should stop at a checker that does not run.
pub fn run(scenario: &Scenario, options: &RunOptions) -> Result<RunReport, RunError> {
    run_on(systems::shipped(&scenario.system)?, scenario, options)
}

/// Runs a scenario once, on the given system, such as one of your own nodes.
///
/// # Errors
/// As [`run`].
pub fn run_on(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
) -> Result<RunReport, RunError> {
    let (expected, given) = (scenario.system.name(), system.description().name);
    if expected != given {
        let message = format!("the scenario is for the system {expected}, not for {given}");
        return Err(RunError::new(message));
    }
    scenario.validate()?;
    validate_expected_checkers(system, scenario)?;
    nemesis::validate_swarm(scenario)?;
    run_valid(system, scenario, options)
}

/// Rejects an expected violation of an unknown checker: it could never occur.
fn validate_expected_checkers(system: &dyn System, scenario: &Scenario) -> Result<(), RunError> {
    let custom = system.checkers();
    let known: Vec<&str> =
        registry::names().into_iter().chain(custom.iter().map(|checker| checker.name())).collect();
    let expected = match &scenario.expect {
        Expectation::Violation(name) => Some(name),
        Expectation::Ok => None,
    };
    let mut checkers = scenario.ablations.iter().flat_map(|pair| &pair.violates).chain(expected);
    match checkers.find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(RunError::unknown_checker(name, known)),
        None => Ok(()),
    }
}

/// Runs a scenario without validating it. The shrinker makes thousands of short runs, and validating a long script takes as
/// long as a run.
pub(crate) fn run_valid(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
) -> Result<RunReport, RunError> {
    let seed = options.seed.unwrap_or(scenario.seed);
    let swarm = nemesis::swarm_lines(scenario, seed);
    let scenario = &expand(scenario, seed)?;
    let without = scenario.without_also(&options.without);
    let config = scenario.system.config(&without).map_err(RunError::new)?;
    let checkers = RunCheckers::select(scenario, &config, system.checkers())?;
    if let Some(name) = options.stop_at.as_ref().filter(|name| !checkers.has(name)) {
        let message =
            format!("the run cannot stop at a violation of {name}: this checker does not run");
        return Err(RunError::new(message));
    }
    let assumptions = Assumptions {
        voters: checker_selection::voters(scenario, &config),
        repair: checker_selection::progress_within(scenario, &config),
        relies_on: scenario.system.description.relies_on,
        clocks_understate: scenario.clock.understate(scenario.length()),
    };
    let mut simulation = simulation_options(scenario, options);
    // Three recovery times: to recover if there was no quiet phase, for the last operations, and for the audit's reads.
    simulation.audit_max = 3 * assumptions.repair;
    if scenario.budget == Budget::Assumptions {
        simulation.budget = Some(assumptions.clone());
    }
    let mut context = run_context(scenario, options, &without, &checkers);
    context.assumptions = assumptions;
    context.schedule.clone_from(&simulation.faults);
    context.drawn = swarm;
    let simulation = Simulation::of(simulation, system.host(config), checkers.checkers);
    let outcome = simulation.run_watched(&mut |now| options.progress.reached(now));
    Ok(overview::report(context, outcome))
}

fn simulation_options(scenario: &Scenario, options: &RunOptions) -> SimulationOptions {
    let recording = match (options.keep_trace, options.keep_history) {
        (true, _) => RecordingLevel::Trace,
        (false, true) => RecordingLevel::History,
        (false, false) => RecordingLevel::Digest,
    };
    SimulationOptions {
        seed: options.seed.unwrap_or(scenario.seed),
        cluster: scenario.cluster.clone(),
        network: scenario.network.clone(),
        disk: scenario.disk,
        clock: scenario.clock,
        cpu: scenario.cpu,
        workload: scenario.workload.clone(),
        faults: scenario.faults.clone(),
        duration: scenario.duration,
        quiet: scenario.quiet,
        sessions: scenario.system.description.sessions,
        tail: scenario.tail.unwrap_or_default(),
        recording,
        events_max: options.events_max,
        stop_at: options.stop_at.clone(),
        ..SimulationOptions::default()
    }
}

/// The name of each group of clients: its region or `clients`, with the range of ids if several groups share that name.
fn group_names(scenario: &Scenario) -> Vec<String> {
    let groups = &scenario.workload.clients;
    let regions = &scenario.cluster.regions;
    let name = |near: Option<usize>| near.map_or("clients", |region| regions[region].name.as_str());
    let mut next_id = 0;
    let names = groups.iter().map(|group| {
        let (first_id, last_id) =
            (ClientId(next_id), ClientId(next_id + group.count.saturating_sub(1)));
        next_id += group.count;
        let is_unique =
            groups.iter().filter(|other| name(other.near) == name(group.near)).count() == 1;
        match name(group.near) {
            name if is_unique => name.to_owned(),
            name if first_id == last_id => format!("{name} {first_id}"),
            name => format!("{name} {first_id}-{last_id}"),
        }
    });
    names.collect()
}

fn run_context(
    scenario: &Scenario,
    options: &RunOptions,
    without: &[String],
    checkers: &RunCheckers,
) -> RunContext {
    RunContext {
        scenario: scenario.name.clone(),
        about: scenario.about.clone(),
        system: scenario.system.name().to_owned(),
        seed: options.seed.unwrap_or(scenario.seed),
        without: without.to_vec(),
        cluster: scenario.cluster.clone(),
        groups: group_names(scenario),
        clients: scenario.workload.groups().collect(),
        expect: scenario.expect.clone(),
        marks: scenario.system.description.reachable().collect(),
        coverage: scenario.coverage.clone(),
        required: checkers.required.clone(),
        staleness: checkers.staleness,
        ..RunContext::default()
    }
}
