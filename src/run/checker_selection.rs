//! Selects the checkers of a run and sets their options from the scenario.

use std::time::Duration;

use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::sorted::SortedSet;
use elara_base::system::{Description, LatencyBounds, SessionSupport, SystemConfig, TimeBounds};
use elara_checkers::histories::progress;
use elara_checkers::invariant::{Invariant, InvariantKind};
use elara_checkers::registry::{self, AppliesTo, CheckerEntry, PropertyKind};
use elara_checkers::{
    Bounds, CONVERGES_WITHIN, CheckerOptions, Checkers, PartitionedMinority, Patience, ScenarioKey,
};
use elara_scenario::Scenario;
use elara_scenario::expectations::Checks;
use elara_scenario::workload::assumes_a_model;
use elara_simulation::PANIC;
use elara_simulation::client::workload::WorkloadEnd;
use elara_simulation::world::assumptions::Budget;
use elara_simulation::world::cluster::Cluster;
use elara_simulation::world::fault::{Fault, MachineFault, Target};
use elara_simulation::world::nemesis::HealScope;
use elara_workloads::commands::COMMANDS;

use crate::RunError;
use crate::systems::System;
use crate::warnings::why_times_cannot_work;

const ELECTION_SAFETY: &str = "election-safety";

/// The checkers of a run.
pub(super) struct RunCheckers {
    pub checkers: Checkers,
    /// The run is ok only if each of these had something to check.
    pub required: Vec<String>,
    /// The maximal staleness of a bounded read.
    pub staleness: Duration,
    /// The time in which the system must settle after the faults.
    pub settle: Duration,
}

impl RunCheckers {
    /// The checkers that the scenario names, or else those that fit its system; and the custom checkers of the system.
    pub(super) fn select(
        scenario: &Scenario,
        config: &SystemConfig,
        system: &dyn System,
    ) -> Result<Self, RunError> {
        let mut custom = system.checkers(config);
        let mut invariants: Vec<&Invariant> = system.invariants().iter().collect();
        let excluded: &[String] = match &scenario.checks {
            Checks::AllBut(names) => names,
            _ => &[],
        };
        let mut custom_names: Vec<&str> = custom.iter().map(|checker| checker.name()).collect();
        custom_names.extend(
            scenario.workload.kind.iter().flat_map(|it| (it.levels)()).map(|it| it.checker),
        );
        for &Invariant { name, .. } in &invariants {
            // Reports and the shrinker know a checker only by its name.
            if custom_names.contains(name) || registry::entry(name).is_some() {
                return Err(RunError::new(format!(
                    "another checker is called `{name}` already; give the invariant another name"
                )));
            }
            custom_names.push(name);
        }
        let known = || registry::names().into_iter().chain(custom_names.iter().copied());
        if let Some(name) = excluded.iter().find(|name| known().all(|known| known != **name)) {
            return Err(RunError::unknown_checker(name, known()));
        }
        let is_included = |name: &str| excluded.iter().all(|excluded| excluded != name);
        custom.retain(|checker| is_included(checker.name()));
        invariants.retain(|it| {
            is_included(it.name)
                && (it.kind != InvariantKind::Eventually || checks_liveness(scenario))
        });
        let options = options(scenario, config);
        let system = scenario.system.description;
        let (mut names, mut required) = match &scenario.checks {
            Checks::Default | Checks::Safety | Checks::AllBut(_) => {
                let enabled_by_key: Vec<&str> =
                    enabled_by_key(|key| key.is_given(&options)).collect();
                let promised = [system.promises.unwrap_or_default(), &enabled_by_key].concat();
                // Only the user can know that the terms in the logs of servers are those of one election.
                let fits = |name: &&str| *name != ELECTION_SAFETY || config.deployment().is_none();
                (defaults_for(system).filter(fits).chain(enabled_by_key).collect(), promised)
            }
            Checks::Only(names) => {
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                (names.clone(), names)
            }
        };
        let levels = scenario.levels();
        names.retain(|name| can_be_checked(scenario, name) && is_included(name));
        required.retain(|name| can_be_checked(scenario, name) && is_included(name));
        required.extend(levels.iter().map(|level| level.checker));
        required.extend(custom.iter().filter(|it| it.is_required()).map(|checker| checker.name()));
        let of_each_run = invariants.iter().filter(|it| it.kind != InvariantKind::Sometimes);
        required.extend(of_each_run.map(|invariant| invariant.name));
        if let Some(name) =
            enabled_by_key(|key| !key.is_given(&options)).find(|name| names.contains(name))
        {
            let key =
                registry::entry(name).and_then(CheckerEntry::key).map_or("", ScenarioKey::about);
            return Err(RunError::new(format!("{name} needs a {key}")));
        }
        if names.contains(&ELECTION_SAFETY) && scenario.has_leaders_without_terms() {
            let needs = "the term as the first group of each pattern `leader`";
            return Err(RunError::new(format!("{ELECTION_SAFETY} needs {needs}")));
        }
        let (staleness, settle) = (options.staleness_bound, options.bounds.settle);
        let checkers = custom.into_iter().fold(Checkers::new(options), Checkers::with_custom);
        let patience = Patience::of_run(patience(scenario));
        let checkers =
            levels.iter().fold(checkers, |all, level| level.add_to(all, patience.clone()));
        let checkers = names.into_iter().fold(checkers, Checkers::with);
        let checkers = invariants.into_iter().fold(checkers, Checkers::with_invariant);
        let required = required.into_iter().map(str::to_owned).collect();
        let selected = Self { checkers, required, staleness, settle };
        if let Some(name) = selected.required.iter().find(|name| !selected.has(name)) {
            return Err(RunError::unknown_checker(name, registry::names()));
        }
        Ok(selected)
    }

    /// Whether this checker can report a violation. Panics are caught in every run.
    pub(super) fn has(&self, name: &str) -> bool {
        name == PANIC || self.checkers.names().any(|checker| checker == name)
    }
}

/// Liveness is checked only if the faults stay within the system's assumptions, and not with `"checks": "safety"`.
fn checks_liveness(scenario: &Scenario) -> bool {
    scenario.budget == Budget::Assumptions && scenario.checks != Checks::Safety
}

fn can_be_checked(scenario: &Scenario, name: &str) -> bool {
    let is_liveness = registry::entry(name).is_some_and(|it| it.kind == PropertyKind::Liveness);
    let (kind, until) = (scenario.workload.kind, scenario.workload.until);
    // It needs operations in the quiet phase.
    if name == progress::NAME
        && (until == WorkloadEnd::Quiet || kind == Some(COMMANDS))
        && !matches!(scenario.checks, Checks::Only(_))
    {
        return false;
    }
    // The levels of a named workload bring their checkers, with the right model.
    (checks_liveness(scenario) || !is_liveness) && !(kind.is_some() && assumes_a_model(name))
}

/// The time after the faults in which an eventual promise must come true.
pub(super) fn patience(scenario: &Scenario) -> Duration {
    scenario.system.deployment.as_ref().map_or(CONVERGES_WITHIN, |it| it.recovery)
}

/// The checkers enabled by a scenario key, for keys that pass `wanted`.
fn enabled_by_key(wanted: impl Fn(ScenarioKey) -> bool) -> impl Iterator<Item = &'static str> {
    let entries = registry::checkers();
    entries.filter(move |entry| entry.key().is_some_and(&wanted)).map(|entry| entry.name)
}

/// The default checkers of a system, without those that need a scenario key.
fn defaults_for(system: &Description) -> impl Iterator<Item = &'static str> {
    let fits = |entry: &&CheckerEntry| match entry.applies_to {
        AppliesTo::EverySystem => true,
        AppliesTo::MostSystems if system.promises.is_none() => true,
        AppliesTo::MostSystems | AppliesTo::SystemsThatPromiseIt => {
            let mut names = system.promises.into_iter().flatten().chain(system.invariants);
            names.any(|name| *name == entry.name)
        }
        AppliesTo::ScenariosWithKey(_) => false,
    };
    registry::checkers().filter(fits).map(|entry| entry.name)
}

fn options(scenario: &Scenario, config: &SystemConfig) -> CheckerOptions {
    let cluster = &scenario.cluster;
    let within = progress_within(scenario, config);
    let reconfigured =
        scenario.faults.iter().any(|fault| matches!(fault.fault, Fault::Reconfigure { .. }));
    let mut bounds = match scenario.budget {
        Budget::Assumptions => Bounds::all(within),
        Budget::Unlimited => Bounds::none(),
    };
    // A timestamp may come from the upper end of a clock's uncertainty interval.
    bounds.clock += 2 * clock_error_max(scenario);
    CheckerOptions {
        nodes: cluster.size(),
        voters: (!reconfigured).then(|| voters(scenario, config).len()),
        progress_within: within,
        once: scenario.workload.once,
        bounds,
        // To a node whose time limits are too short, a late message is a lost one.
        lossless: is_lossless(scenario) && why_times_cannot_work(scenario, config).is_none(),
        staleness_bound: time_bounds(scenario, config).staleness,
        service_level: scenario.service_level,
        availability: scenario.availability,
        watch: scenario.watch.as_ref().map(|watch| {
            let nodes = nodes_of(&watch.minority, cluster);
            PartitionedMinority {
                from: watch.from,
                to: watch.to,
                clients: clients_near(scenario, &nodes),
                nodes,
                messages_max: watch.messages_max,
                refused_within: scenario.workload.timeout.max(3 * scenario.workload.retry),
            }
        }),
    }
}

/// The greatest error that a clock may have or state, in the scenario's settings or during a fault.
fn clock_error_max(scenario: &Scenario) -> Duration {
    let in_faults = scenario.faults.iter().filter_map(|scheduled| match scheduled.fault {
        Fault::Machine { effect: MachineFault::Clock(clock), .. } => clock.bound,
        _ => None,
    });
    in_faults
        .chain(scenario.clock.bound)
        .fold(scenario.clock.error_max(scenario.length()), Duration::max)
}

/// Whether every message arrives while no fault is active.
fn is_lossless(scenario: &Scenario) -> bool {
    let network = &scenario.network;
    let link = &network.link;
    let changes = network.regions.iter().map(|region| region.change);
    let probabilities = changes.flat_map(|change| [change.loss, change.corruption]).flatten();
    network.fates.is_empty()
        && link.queue_bytes.is_none()
        && probabilities
            .chain([link.loss, link.corruption])
            .all(|probability| probability == Probability::default())
}

/// The voters at the beginning of the run.
pub(super) fn voters(scenario: &Scenario, config: &SystemConfig) -> SortedSet<NodeId> {
    match config.voters() {
        Some(members) => members.iter().copied().collect(),
        // Servers of further kinds, such as proxies, may have no copy of the data.
        None => scenario.cluster.served().collect(),
    }
}

/// The time limit of the `progress` checker: the recovery time, three attempts of a client, and one more attempt for each node
/// that the quiet phase leaves faulty.
pub(super) fn progress_within(scenario: &Scenario, config: &SystemConfig) -> Duration {
    let still_faulty = match scenario.tail.unwrap_or_default() {
        HealScope::All => 0,
        HealScope::Core => (scenario.cluster.size() as u32 - 1) / 2,
    };
    let attempt = match scenario.system.description.sessions {
        SessionSupport::Opened => scenario.workload.retry,
        SessionSupport::None => scenario.workload.timeout,
    };
    // The client of a real server tries no other one.
    let attempts = if scenario.system.deployment.is_some() { 1 } else { 3 + still_faulty };
    time_bounds(scenario, config).recovery + attempts * attempt
}

/// The system's recovery time and staleness on these machines.
fn time_bounds(scenario: &Scenario, config: &SystemConfig) -> TimeBounds {
    let delays = scenario.network.regions.iter().filter_map(|region| region.change.delay);
    let delays = delays.chain([scenario.network.link.delay]).map(|delay| delay.upper_bound());
    let delay = delays.max().expect("there is at least the default link");
    let write = scenario.disk.sync.upper_bound() + scenario.disk.access.upper_bound();
    let (nodes, handler) = (scenario.cluster.size(), scenario.cpu.handler);
    let clock_error = clock_error_max(scenario);
    let latencies =
        LatencyBounds { nodes, round_trip: 2 * (delay + handler), write, handler, clock_error };
    let bounds = (scenario.system.description.times)(config, latencies);
    let recovery = scenario.system.deployment.as_ref().map_or(bounds.recovery, |it| it.recovery);
    TimeBounds { recovery, ..bounds }
}

/// The nodes that a target can match. Targets that are resolved during the run can match any node.
fn nodes_of(target: &Target, cluster: &Cluster) -> Vec<NodeId> {
    match target {
        Target::Node(node) => vec![*node],
        Target::Region(region) => cluster.regions[*region].nodes.clone(),
        Target::List(targets) => {
            targets.iter().flat_map(|target| nodes_of(target, cluster)).collect()
        }
        _ => cluster.nodes().collect(),
    }
}

/// The clients near regions that consist of these nodes only.
fn clients_near(scenario: &Scenario, nodes: &[NodeId]) -> Vec<ClientId> {
    let inside = |near: Option<usize>| {
        near.is_some_and(|region| {
            scenario.cluster.regions[region].nodes.iter().all(|node| nodes.contains(node))
        })
    };
    let groups = scenario.workload.clients.iter();
    let regions = groups.flat_map(|group| std::iter::repeat_n(group.near, group.count as usize));
    let clients = regions.enumerate().filter(|(_, near)| inside(*near));
    clients.map(|(id, _)| ClientId(id as u32)).collect()
}
