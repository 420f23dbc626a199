//! Builds the simulation of one seed: its random choices, its nodes, its checkers and its options.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::system::SystemConfig;
use elara_checkers::PANIC;
use elara_scenario::Scenario;
use elara_scenario::expectations::Expectation;
use elara_simulation::Simulation;
use elara_simulation::options::{RecordingLevel, SimulationOptions};
use elara_simulation::world::assumptions::{Assumptions, Budget};
use elara_simulation::world::cluster::KindTolerance;

use crate::experiment::Experiment;
use crate::options::RunOptions;
use crate::overview::RunContext;
use crate::systems::{HostRecord, PlannedRun, System};
use crate::{RunError, checker_selection, notices, verdict, warnings, workload};

/// Makes the choices of one seed, and passes its simulation to `then`, inside
/// [`System::around_run`]. The system may have that done twice.
pub(super) fn with_simulation<T: Send>(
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
        system,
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
    let first_disks = match system.programs().zip(config.deployment()) {
        Some((programs, (deployment, _))) => {
            programs.first_disks(deployment).map_err(RunError::new)?
        }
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
pub(super) fn system_config(
    scenario: &Scenario,
    without: &[String],
) -> Result<SystemConfig, RunError> {
    let cluster = &scenario.cluster;
    let mut config = scenario.system.config(without).map_err(RunError::new)?;
    config = config.with_workload(scenario.workload.kind.map_or("", |kind| kind.name));
    config = config.with_node_names(cluster.names.clone());
    config = config.with_kinds(cluster.kind_sizes(), cluster.twinned.clone());
    config = config.with_fifo_tasks(scenario.cpu.fifo_tasks);
    config = config.with_linux_backoff(scenario.network.has_linux_backoff());
    if let Some(deployment) = scenario.servers() {
        config = config.with_deployment(deployment, scenario.workload.groups().count());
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
pub(super) fn simulation_options(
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
    let restart_delays =
        scenario.cluster.nodes().filter_map(|node| Some((node, config.restart_delay(node)?)));

    SimulationOptions {
        seed: options.seed.unwrap_or(scenario.seed),
        cluster: scenario.cluster.clone(),
        host: scenario.host(),
        deployment: scenario.servers(),
        restart_delays: restart_delays.collect(),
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
