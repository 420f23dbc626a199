//! Runs a scenario. [`run_on`] is the one function behind the command line, the tests and every search
//! over seeds: it switches patterns off, selects the checkers, simulates and
//! returns a report.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

mod exposure;
pub mod default_scenario;
mod checker_selection;
pub mod inputs;
pub mod minimize;
mod experiment;
mod notices;
mod workload;
pub mod options;
pub mod programs;
pub mod repeat;
pub mod report;
mod overview;
pub mod pool;
pub mod shard;
pub mod state;
mod stop;
pub mod systems;
pub mod untested;
mod validation;
pub mod variations;
mod verdict;
pub mod warnings;

use std::fmt;
use std::ops::ControlFlow;

use elara_base::node::Detached;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::system::SystemConfig;
use elara_base::trace::Endpoint;
use elara_base::words::Words;
use elara_checkers::PANIC;
use elara_checkers::registry::DURABILITY;
use elara_checkers::{Property, ViolationKind, When};
use elara_scenario::expectations::Expectation;
use elara_scenario::{Scenario, ScenarioError};
use elara_simulation::Simulation;
use elara_simulation::inspection::RunDisks;
use elara_simulation::options::{RecordingLevel, SimulationOptions};
use elara_simulation::outcome::Outcome;
use elara_simulation::world::assumptions::{Assumptions, Budget};
use elara_simulation::world::cluster::KindTolerance;

pub use crate::checker_selection::broken_rules;
use crate::experiment::Experiment;
pub use crate::experiment::search::searches_off;
pub use crate::experiment::unused::not_tested;
pub use crate::experiment::{QUIET_SEED, expand, has_quiet_seed, survives_steps};
use crate::options::RunOptions;
use crate::overview::RunContext;
use crate::programs::Programs;
use crate::report::{RunReport, StopCause};
use crate::systems::{HostRecord, PlannedRun, System};

/// Why a scenario cannot be run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunError {
    /// Where the problem is.
    pub kind: RunErrorKind,
    /// The problem, and the fix.
    pub message: String,
}

/// Where the problem of a [`RunError`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RunErrorKind {
    /// The scenario is invalid, or does not fit the system or the options of the run.
    Scenario,
    /// This machine lacks a program, a permission or a resource. The nodes are not to blame.
    Machine,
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
    /// An error in the scenario.
    #[doc(hidden)]
    pub fn new(message: impl Into<String>) -> Self {
        Self { kind: RunErrorKind::Scenario, message: message.into() }
    }

    /// An error of this machine.
    #[must_use]
    #[doc(hidden)]
    pub const fn of_machine(message: String) -> Self {
        Self { kind: RunErrorKind::Machine, message }
    }
}

/// Runs a scenario once, on the given system, such as one of your own nodes.
///
/// # Errors
/// If the scenario is not valid ([`Scenario::validate`]), or is for another system; if it or
/// `options` names a pattern, a checker or a fault that does not apply; if the nemesis draws too
/// many faults, or can draw none; if a listed step is impossible; or if the nodes cannot run here.
pub fn run_on(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
) -> Result<RunReport, RunError> {
    run_until(system, scenario, options, &|| false)
}

/// Like [`run_on`], but stops the run when `stop` returns true. It is called about once in a
/// thousand events.
///
/// # Errors
/// As [`run_on`].
pub fn run_until(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<RunReport, RunError> {
    let expected = scenario.system.name();
    let given = system.description().name;
    if expected != given {
        let message = format!("the scenario is for the system {expected}, not for {given}");
        return Err(RunError::new(message));
    }

    validation::validate(scenario)?;
    checker_selection::validate_names(system, scenario, &options.annotations)?;
    run_valid(system, scenario, options, stop)
}

/// Like [`run_until`], for a replay. It records everything needed to explain a failure, so the
/// nodes print their output and hit their breakpoints only once (twice if the sandbox must first
/// initialise their lazy statics). If the trace overflows, the run is repeated without a trace.
///
/// # Errors
/// As [`run_on`].
pub fn run_explained(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<RunReport, RunError> {
    let options = &RunOptions { is_replay: true, ..options.clone() };
    let run = run_until(system, scenario, &options.clone().explained(), stop)?;
    if run.was_stopped_by(StopCause::Trace) && !options.keep_trace {
        return run_until(system, scenario, options, stop);
    }
    Ok(run)
}

/// Runs a scenario without validating it. The shrinker makes thousands of short runs, and
/// validating a long script takes as long as a run.
///
/// # Errors
/// As [`run_on`], but it skips [`Scenario::validate`] and the checks of system and checker names.
///
/// # Panics
/// May panic if the scenario is not valid.
pub fn run_valid(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<RunReport, RunError> {
    let ((mut report, mistake, load_began), host) =
        with_simulation(system, scenario, options, |simulation, context| {
            let mut outcome = simulation.run_with_progress(&mut |now| {
                options.progress.reached(now);
                // After an error of the real machine, the rest of the run would be wasted.
                let must_stop = stop() || system.programs().is_some_and(Programs::has_host_error);
                if must_stop { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            let mistake = take_mistake(&mut outcome);
            let load_began = outcome.load_began;
            (overview::report(context, outcome), mistake, load_began)
        })?;
    if let Some(mistake) = mistake {
        let mistake = report.overview.with_names(&mistake);
        return Err(RunError::new(format!("with seed {}, {mistake}", report.seed)));
    }

    // A listed step that could not be taken is a mistake in the scenario.
    if let Some(problem) = &report.overview.played.first_skipped
        && !scenario.skips_impossible_steps
    {
        let fix = "Correct the step, or set `skip-impossible-steps`";
        return Err(RunError::new(format!("{problem}. {fix}")));
    }

    // Claims cannot tell why an invariant is false, or why the nodes panic or are stuck.
    report.overview.shows_messages |= system.description().shows_messages()
        && report.violations.iter().any(|violation| needs_states(system, &violation.property));
    count_invariants(system, &mut report);
    note_missing_actions(system, load_began, &mut report);
    report.metrics.lost_writes = lost_writes(&report);
    Ok(RunReport { inputs: host.inputs, usage: host.usage, ..report })
}

/// Whether only the messages and states of the nodes can explain a violation of this property.
fn needs_states(system: &dyn System, property: &Property) -> bool {
    *property == PANIC || property.is_liveness() || system.properties().contains(property)
}

/// The mistake in the test that has ended a run. After a violation it may be a consequence of the
/// bug, so the run then has only that violation.
fn take_mistake(outcome: &mut Outcome) -> Option<String> {
    let mistake = outcome.mistake.take()?;
    let position = outcome.violations.iter().position(|(property, _)| *property == PANIC)?;
    if position == 0 {
        return Some(mistake);
    }

    outcome.violations.remove(position);
    outcome.violations_before_end -= 1;
    None
}

/// Whether some node of a scenario has an action with this text.
///
/// # Errors
/// If the scenario turns off a pattern that its system lacks.
pub fn has_action(system: &dyn System, scenario: &Scenario, text: &str) -> Result<bool, RunError> {
    let host = system.host(system_config(scenario, &scenario.without)?);
    Ok(scenario.cluster.nodes().any(|node| host.has_action(node, text)))
}

/// Notes which of the system's `always` and `eventually` the run has judged.
fn count_invariants(system: &dyn System, run: &mut RunReport) {
    for invariant in system.invariants() {
        let Property { name, when, .. } = invariant.property;
        let is_judged = run.held.iter().any(|held| held == name)
            || run.violations.iter().any(|found| found.checker == name);
        if when != When::Sometimes {
            run.exposure.invariants.insert(name.to_owned(), is_judged.into());
        }
    }
}

/// Adds the likely reason to each `eventually` that is false in a run in which nothing has happened
/// to the nodes, although they have actions; and to each measure that lacked a load.
fn note_missing_actions(system: &dyn System, load_began: Option<Instant>, run: &mut RunReport) {
    const NOTE: &str = "; but until then, this run has no fault and no action. Actions are not \
        promised, so an invariant that needs one must say so, as in \
        \"if anybody has proposed, all decide\": \
        `!nodes.iter().any(|node| node.has_proposed) || nodes.iter().all(|node| node.has_decided)`";
    const LOAD_NOTE: &str = "; but this run has no fault. If an action hinders progress by design, \
        declare it with `.disruption(..)`; if a node need not progress, let its measure be `None`";
    const NO_LOAD_NOTE: &str = "; but the load is empty: the nodes have no actions, and clients \
        send nothing meanwhile. If the measure grows only with input, add `.action(..)`";

    let has_actions = system.description().has_actions();
    let is_undisturbed =
        run.overview.faults.is_empty() && run.messages.lost == 0 && run.exposure.steps == 0;

    for violation in &mut run.violations {
        let mut invariants = system.invariants().iter();
        let Some(invariant) = invariants.find(|found| found.property.name == violation.checker)
        else {
            continue;
        };

        let is_stuck = invariant.needs_load() && violation.found.kind == ViolationKind::Liveness;
        let is_false = invariant.property.when == When::Eventually && !invariant.needs_load();
        let is_after_load = load_began.is_some_and(|began| began.as_nanos() < violation.at_ns);
        let note = if is_stuck && !has_actions {
            NO_LOAD_NOTE
        } else if is_stuck && is_undisturbed {
            LOAD_NOTE
        } else if is_false && has_actions && !is_after_load && is_undisturbed {
            NOTE
        } else {
            continue;
        };
        violation.message.push_str(note);
        violation.found.message = violation.found.message.clone().then(note);
    }
}

/// The number of writes that the checker `durability` found lost; `None` if it has no verdict.
fn lost_writes(run: &RunReport) -> Option<u64> {
    match run.violations.iter().find(|found| found.checker == DURABILITY.name) {
        Some(loss) => Some(loss.found.requests.len() as u64),
        None => run.held.iter().any(|held| held == DURABILITY.name).then_some(0),
    }
}

/// Runs a valid scenario up to `time`, and hands the real processes of a node or a client to
/// `debug`, for a debugger. They are `None` if that machine has no processes at that time.
///
/// # Errors
/// As [`run_valid`].
pub fn detach_at<T: Send>(
    system: &dyn System,
    scenario: &Scenario,
    machine: &str,
    time: Instant,
    mut debug: impl FnMut(Option<Detached>) -> T + Send,
) -> Result<T, RunError> {
    let options = &RunOptions::default();
    let (result, _) = with_simulation(system, scenario, options, |simulation, context| {
        // A swarm may have left some machines out.
        let index = machine_names(context.scenario).iter().position(|name| name == machine);
        debug(index.and_then(|index| simulation.detach_at(NodeId(index as u32), time)))
    })?;
    Ok(result)
}

/// The names of all machines, by endpoint. Clients have machines only if they are programs.
#[must_use]
pub fn machine_names(scenario: &Scenario) -> Vec<String> {
    let nodes = &scenario.cluster.names;
    let clients = scenario.workload.groups().count();

    // Each client program has a machine, and so does the administrator: the extra client that runs
    // the set-up and an operator's commands.
    let mut count = nodes.len();
    if scenario.host().has_client_programs {
        count += clients + 1;
    }

    let words = Words::of_cluster(nodes, clients);
    (0..count as u32).map(|number| words.endpoint(Endpoint(number))).collect()
}

/// Repeats a run to capture its disks. Power failures after the first violation are ignored.
///
/// # Errors
/// As [`run_valid`].
pub fn disks_of(
    system: &dyn System,
    scenario: &Scenario,
    run: &RunReport,
) -> Result<RunDisks, RunError> {
    let options =
        RunOptions { seed: Some(run.seed), without: run.without.clone(), ..RunOptions::default() };
    let end = Instant::from_nanos(run.virtual_ns);
    let first = run.conclusive_violations().next().or(run.violations.first());
    let violation = first.map_or(end, |violation| violation.found.at);

    let capture = |simulation: Simulation, _: RunContext<'_>| simulation.disks(violation, end);
    let (disks, _) = with_simulation(system, scenario, &options, capture)?;
    Ok(disks)
}

/// Makes the choices of one seed, and passes its simulation to `then`, inside
/// [`System::around_run`]. The system may have that done twice.
fn with_simulation<T: Send>(
    system: &dyn System,
    scenario: &Scenario,
    options: &RunOptions,
    mut then: impl FnMut(Simulation, RunContext<'_>) -> T + Send,
) -> Result<(T, HostRecord), RunError> {
    let seed = options.seed.unwrap_or(scenario.seed);
    let without = scenario.patterns_off_with(&options.without);
    let draw = || {
        let mut experiment = Experiment::draw(scenario, seed)?;
        // Adapt the clients to the checkers, where those need unique writes or forbid timeouts.
        experiment.scenario =
            notices::with_unlimited_timeout(workload::with_unique_writes(experiment.scenario));
        Ok::<_, RunError>(experiment)
    };

    let experiment = draw()?;
    let config = &system_config(&experiment.scenario, &without)?.with_seed(seed);
    let scheduled = experiment.scenario.faults.iter().map(|scheduled| scheduled.fault.kind());
    let fault_kinds: Vec<_> = scheduled.chain(experiment.possible_kinds.iter().copied()).collect();

    let planned = PlannedRun {
        scenario,
        options,
        seed,
        config,
        fault_kinds: &fault_kinds,
        is_measuring: false,
    };

    let mut unused = Some(experiment);
    let mut result = None;
    let mut run = || {
        let experiment = unused.take().map_or_else(draw, Ok)?;
        result = Some(simulate(system, experiment, config, options, &mut then)?);
        Ok(())
    };
    let host = system.around_run(&planned, &mut run)?;
    Ok((result.expect("the system has made the run"), host))
}

/// Builds the simulation and the checkers of an experiment, and passes them to `then`.
fn simulate<T>(
    system: &dyn System,
    experiment: Experiment,
    config: &SystemConfig,
    options: &RunOptions,
    then: impl FnOnce(Simulation, RunContext<'_>) -> T,
) -> Result<T, RunError> {
    let Experiment { scenario, swarm, steps, lines, possible_kinds, searches } = experiment;
    let scenario = &scenario;
    let seed = options.seed.unwrap_or(scenario.seed);
    let without = scenario.patterns_off_with(&options.without);

    // Real servers begin with the disks that their `files` and `init` have prepared.
    let first_disks = match system.programs().zip(scenario.system.deployment.as_ref()) {
        Some((programs, deployment)) => programs.first_disks(deployment).map_err(RunError::new)?,
        None => [].into(),
    };

    let checker_options = checker_selection::options(scenario, config, steps.as_ref());
    let mut checkers =
        checker_selection::select(scenario, config, system, checker_options.clone())?;
    // The triage tells new violations from known or excused ones during the run.
    checkers.triage = Box::new(verdict::triage(scenario));

    if let Some(name) = &options.stop_at
        && name != PANIC.name
        && !checkers.names().any(|running| running == name)
    {
        let message =
            format!("the run cannot stop at a violation of {name}: this checker does not run");
        return Err(RunError::new(message));
    }

    let assumptions = Assumptions {
        voters: checker_selection::voters(scenario, config),
        other_kinds: checker_selection::other_kinds(scenario),
        repair: checker_selection::repair_time(scenario),
        relies_on: scenario.system.description.relies_on.clone(),
        // For a stepped run, this is decided at its end, when its length is known.
        clocks_understate: steps.is_none()
            && scenario.clock.may_exceed_bound(scenario.duration + scenario.recovery),
    };
    let mut simulation = simulation_options(system, scenario, config, options);
    simulation.swarm = swarm;
    simulation.steps = steps;
    simulation.tolerance = tolerance(scenario, &assumptions.voters);
    if scenario.budget == Budget::Assumptions {
        simulation.budget = Some(assumptions.clone());
    }

    let unworkable_setting = warnings::first_unworkable_setting(scenario, config);
    let measures = system.invariants().iter().filter(|invariant| invariant.needs_load());
    let context = RunContext {
        scenario,
        config,
        measures: measures.map(|invariant| invariant.property).collect(),
        seed,
        without,
        annotations: &options.annotations,
        stops_at_wrong_answer: options.stops_at_wrong_answer,
        checker_options,
        drawn: lines,
        possible_kinds,
        searches,
        assumptions,
        unworkable_setting,
    };
    let simulation = Simulation::with_host(simulation, system.host(config.clone()), checkers);
    Ok(then(simulation.with_first_disks(&first_disks), context))
}

/// The settings of a scenario that its nodes can read, with these patterns off.
fn system_config(scenario: &Scenario, without: &[String]) -> Result<SystemConfig, RunError> {
    let cluster = &scenario.cluster;
    let mut config = scenario.system.config(without).map_err(RunError::new)?;
    config = config.with_workload(scenario.workload.kind.map_or("", |kind| kind.name));
    config = config.with_node_names(cluster.names.clone());
    config = config.with_kinds(cluster.kind_sizes(), cluster.twinned.clone());
    config = config.with_fifo_tasks(scenario.cpu.fifo_tasks);
    if let Some(deployment) = &scenario.system.deployment {
        config = config.with_deployment(deployment.clone(), scenario.workload.groups().count());
    }
    Ok(config)
}

/// The nodes of each of the system's kinds, with their tolerance. Of the first kind, only the
/// voters count.
fn tolerance(scenario: &Scenario, voters: &SortedSet<NodeId>) -> Vec<KindTolerance> {
    let first_kind: Vec<NodeId> = voters.iter().copied().collect();
    let other_kinds = scenario.cluster.kinds.iter().skip(1).map(|kind| kind.nodes.clone());
    let nodes = [first_kind].into_iter().chain(other_kinds);

    let kinds = scenario.system.description.kinds.iter().zip(nodes);
    kinds
        .map(|(kind, nodes)| KindTolerance {
            nodes,
            may_lose: kind.may_lose,
            may_stop: kind.may_stop,
        })
        .collect()
}

/// Translates a scenario for the simulator, and decides how much of the run it records.
fn simulation_options(
    system: &dyn System,
    scenario: &Scenario,
    config: &SystemConfig,
    options: &RunOptions,
) -> SimulationOptions {
    let is_lesson = options.keep_trace && options.annotations.lesson.is_some();
    // The explanation of a stepped run shows what each step has changed.
    let explains_steps = (options.keep_trace || options.keep_events) && scenario.steps.is_some();
    // The time from which the states of the nodes are kept. Most programs have none to show.
    let states_from = if is_lesson || explains_steps {
        Some(Instant::ZERO)
    } else if scenario.host().has_processes && system.state_format().is_empty() {
        None
    } else {
        options.states_from
    };

    let description = &scenario.system.description;
    let explains_messages = description.has_wrapped_messages() || description.shows_messages();
    let shows_states = options.keep_trace || (options.keep_events && description.shows_messages());
    let recording = if explains_steps || (shows_states && states_from.is_some()) {
        RecordingLevel::Snapshots
    } else if options.keep_trace || (options.keep_events && explains_messages) {
        RecordingLevel::Trace
    } else if options.keep_events {
        RecordingLevel::Events
    } else if options.keep_history {
        RecordingLevel::History
    } else {
        RecordingLevel::Digest
    };

    let mut workload = scenario.workload.clone();
    // Clients use the first argument range listed for a function, so the defaults go last.
    let defaults = description.arguments.iter();
    workload.arguments.extend(defaults.map(|&(function, range)| (function.to_owned(), range)));
    workload.keys = workload.keys.min(description.keys_max);

    SimulationOptions {
        seed: options.seed.unwrap_or(scenario.seed),
        cluster: scenario.cluster.clone(),
        host: scenario.host(),
        deployment: scenario.system.deployment.clone(),
        rollout: config.rollout(),
        network: scenario.network.clone(),
        disk: scenario.disk,
        added_sync: options.added_sync.clone(),
        clock: scenario.clock,
        cpu: scenario.cpu,
        workload,
        faults: scenario.faults.clone(),
        duration: scenario.duration,
        recovery: scenario.recovery,
        repair: scenario.repair,
        sessions: description.sessions,
        heal_scope: scenario.heal_scope.unwrap_or_default(),
        recording,
        states_from,
        dump_times: options.dump_times.clone(),
        snapshots_skipped: options.snapshots_skipped.clone(),
        state_format: system.state_format(),
        tap: options.tap.clone(),
        limits: scenario.limits,
        events_max: options.events_max,
        stop_at: options.stop_at.clone(),
        stops_at_wrong_answer: options.stops_at_wrong_answer
            && options.annotations.expect == Expectation::Ok,
        watched_lines: scenario.known.iter().filter_map(|known| known.log).collect(),
        ..SimulationOptions::default()
    }
}
