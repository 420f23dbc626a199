//! Selects the checkers of a run and sets their options from the scenario.

use std::time::Duration;

use elara_base::primitives::ids::{ClientId, NodeId};
use elara_base::primitives::random::Probability;
use elara_base::primitives::sorted::SortedSet;
use elara_base::system::{LatencyBounds, ServedBy, SystemConfig};
use elara_checkers::registry::{
    AppliesTo, ELECTION_SAFETY, FRESH_READS, PANIC, PROGRESS, RegistryEntry,
};
use elara_checkers::{
    Category, Check, CheckerOptions, Checkers, Novelty, PartitionedMinority, Property, ScenarioKey,
    Severity, Violation, ViolationKind, When,
};
use elara_scenario::checkers;
use elara_scenario::expectations::{Checks, Expectation};
use elara_scenario::workload::assumes_a_model;
use elara_scenario::{Annotations, Scenario, name_hint};
use elara_simulation::steps::plan::{Steps, scheduled_time_max};
use elara_simulation::world::assumptions::Budget;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, FaultRole, MachineFault, Target};
use elara_simulation::world::network::RETRANSMISSION;
use elara_workloads::commands::COMMANDS;
use elara_workloads::level::{Level, Method};
use elara_workloads::{WORKLOADS, Workload};

use crate::RunError;
use crate::report::RunReport;
use crate::systems::System;

/// The [`repair_time`] of nodes whose state is as small as a simulation makes it.
const REPAIR_TIME: Duration = Duration::from_secs(10);

/// The checkers of a run: the system's, the workload's, the host's and those that `checks` lists,
/// without those that it removes.
pub(super) fn select(
    scenario: &Scenario,
    config: &SystemConfig,
    system: &dyn System,
    options: CheckerOptions,
) -> Result<Checkers, RunError> {
    let mut checks: Vec<Check> = system.checkers(config).into_iter().map(Check::from).collect();
    checks.extend(
        scenario.levels().into_iter().map(|level| level.for_run(scenario.cluster.served())),
    );
    for entry in checkers::checkers() {
        if let Some(check) = built_in_check(entry, scenario, &options)? {
            checks.push(check);
        }
    }
    checks.extend(system.invariants().iter().map(Check::from));

    let is_missing = |name: &&String| checks.iter().all(|check| check.property.name != **name);
    if let Some(name) = scenario.checks.listed().iter().find(is_missing) {
        let problem = format!("the checker `{name}` does not apply to this scenario");
        return Err(RunError::new(format!(
            "{problem}; `elara explain {name}` says what it checks"
        )));
    }

    // A listed checker, except a `Sometimes` one, makes the run unknown if it has nothing to check.
    for Check { property, .. } in &mut checks {
        property.is_required |= scenario.checks.lists(property) && property.when != When::Sometimes;
    }
    checks.retain(|Check { property, .. }| {
        let is_skipped_liveness = property.is_liveness() && !checks_liveness_of(scenario, property);
        !scenario.checks.removes(property) && !is_skipped_liveness
    });
    Ok(checks.into_iter().fold(Checkers::new(options), Checkers::with))
}

/// The violations of internal rules in the trace of a run, in order of time, for its explanation.
///
/// A run reports only the first violation of each checker, and a shrunk one has only one checker.
/// So the system's built-in checkers go over the trace again, and continue as far as they can.
#[must_use]
pub fn broken_rules(scenario: &Scenario, run: &RunReport) -> Vec<(Property, Violation)> {
    let mut broken = Vec::new();
    for reported in run.conclusive_violations() {
        if reported.severity() == Severity::InternalRule {
            broken.push((reported.property, reported.found.clone()));
        }
    }

    // After a broken assumption, a node may break a rule without being to blame.
    let options = match &run.overview.checker_options {
        Some(options) if !run.overview.has_broken_assumption => options,
        _ => return broken,
    };

    let may_be_broken = |entry: &&RegistryEntry| {
        let Property { name, when, severity, .. } = entry.property;
        let has_held =
            run.held.iter().chain(run.nothing_to_check.keys()).any(|checker| checker == name);
        when == When::Always
            && severity == Severity::InternalRule
            && entry.key().is_none()
            && !is_known_or_switched_off(scenario, name)
            && !has_held
    };
    let rules = checkers::checkers().filter(may_be_broken);
    let checks = rules.filter_map(|entry| built_in_check(entry, scenario, options).ok().flatten());
    let mut checkers = checks.fold(Checkers::new(options.clone()), Checkers::with);
    // Tolerate every violation, so that the checkers go on after it.
    checkers.triage = Box::new(|_, _| Novelty::Tolerated);

    for event in &run.recording.trace {
        checkers.observe(event, event.fact.class(), |property, found, _| {
            let is_reported = run.violations.iter().any(|reported| reported.found == found);
            if found.kind == ViolationKind::Safety && !is_reported {
                broken.push((property, found));
            }
        });
    }

    broken.sort_by_key(|(_, found)| found.at);
    broken
}

/// Whether a scenario lists this checker in `known`, or switches it off with `all-but`.
fn is_known_or_switched_off(scenario: &Scenario, name: &str) -> bool {
    scenario.known.iter().any(|known| known.checker == name)
        || matches!(&scenario.checks, Checks::AllBut(off) if off.iter().any(|off| off == name))
}

/// Whether a scenario accepts reads that are not linearizable.
fn allows_stale_reads(scenario: &Scenario) -> bool {
    // A level is a consistency level of the workload.
    let is_strict = |level: &Level| matches!(level.method, Method::Linearizable);
    let has_weaker_level =
        || scenario.workload.kind.is_some() && !scenario.levels().iter().any(is_strict);
    is_known_or_switched_off(scenario, "linearizability") || has_weaker_level()
}

/// The check for an entry of the registry, if the scenario lists it or it fits the system. Fails if
/// the scenario asks for the checker, but lacks a setting that it needs.
fn built_in_check(
    entry: &RegistryEntry,
    scenario: &Scenario,
    options: &CheckerOptions,
) -> Result<Option<Check>, RunError> {
    let system = &scenario.system.description;
    let workload = &scenario.workload;
    let property @ Property { name, .. } = entry.property;
    let is_listed = scenario.checks.lists(&property);
    let is_promised = system.promised().contains(&name);

    let needs = |what: &str| Err(RunError::new(format!("{name} needs {what}")));
    let fits = match entry.applies_to {
        // Only the user can know that the terms in the logs of servers are those of one election.
        _ if property == ELECTION_SAFETY && scenario.host().is_black_box() => {
            if is_listed && scenario.has_leaders_without_terms() {
                return needs("the term as the first group of each pattern `leader`");
            }
            false
        }
        _ if property == FRESH_READS && is_promised && system.promises_replace_level => true,
        _ if property == FRESH_READS && allows_stale_reads(scenario) => false,
        // The model of the history does not know what an update of the user's own does.
        _ if !is_promised && system.own_functions().next().is_some() && assumes_a_model(name) => {
            false
        }
        // From the logs of real servers, elara learns only which one leads or follows.
        AppliesTo::EverySystem if scenario.host().is_black_box() => property == PANIC,
        // `progress` needs test updates after the faults. A command is a whole test by itself, and
        // is not repeated for that.
        _ if property == PROGRESS && workload.kind == Some(COMMANDS) => false,
        AppliesTo::ScenariosWithKey(key)
            if (is_listed || is_promised) && !key.is_given(options) =>
        {
            let other_fix = if is_listed { ", or remove the checker from `checks`" } else { "" };
            return needs(&format!("{}; add it{other_fix}", key.about()));
        }
        AppliesTo::ScenariosWithKey(key)
            if key.is_given(options)
                && property.is_liveness()
                && scenario.checks == Checks::Safety =>
        {
            return needs(&format!(
                "more than `\"checks\": \"safety\"`; remove that, or {}",
                key.about()
            ));
        }
        AppliesTo::ScenariosWithKey(ScenarioKey::ServiceLevel)
            if options.service_level.is_some() && workload.clients.is_empty() =>
        {
            return needs("clients; add `workload.clients`, or remove `service-level`");
        }
        AppliesTo::ScenariosWithKey(key) => key.is_given(options),
        AppliesTo::EverySystem => true,
        AppliesTo::MostSystems if system.promises.is_none() => true,
        AppliesTo::MostSystems | AppliesTo::SystemsThatPromiseIt => {
            is_promised || system.invariants.contains(&name)
        }
    };

    if !is_listed && !fits {
        return Ok(None);
    }
    // The levels of a named workload bring their checkers, with the right model.
    if workload.kind.is_some() && assumes_a_model(name) {
        return Ok(None);
    }

    let mut check = Check::from(entry);
    check.property.is_required |= is_promised || entry.key().is_some();
    Ok(Some(check))
}

/// Rejects an unknown checker name, and two checkers with the same name.
pub(super) fn validate_names(
    system: &dyn System,
    scenario: &Scenario,
    annotations: &Annotations,
) -> Result<(), RunError> {
    let levels = scenario.workload.kind.iter().flat_map(|kind| (kind.levels)());
    let mut names = checkers::names();
    names.extend(levels.map(|level| level.property.name));
    for Property { name, .. } in system.properties() {
        if names.contains(&name) {
            let problem = format!("another checker is called `{name}` already");
            return Err(RunError::new(format!("{problem}; give yours another name")));
        }
        names.push(name);
    }

    let mut used: Vec<&String> = scenario.known.iter().map(|known| &known.checker).collect();
    used.extend(annotations.ablations.iter().flat_map(|pair| &pair.violates));
    if let Checks::Also(listed) | Checks::Only(listed) | Checks::AllBut(listed) = &scenario.checks {
        used.extend(listed);
    }
    if let Expectation::Violation(name) = &annotations.expect {
        used.push(name);
    }

    let promised = system.description().promised().iter().copied();
    let mut used = used.into_iter().map(String::as_str).chain(promised);
    let Some(name) = used.find(|name| !names.contains(name)) else { return Ok(()) };
    let has_checker =
        |kind: &&&Workload| (kind.levels)().iter().any(|level| level.property.name == name);
    if let Some(kind) = WORKLOADS.iter().find(has_checker) {
        let kind = kind.name;
        return Err(RunError::new(format!(
            "the checker `{name}` comes only with a workload such as `{kind}`; give the clients \
             that one"
        )));
    }
    Err(RunError::new(format!("there is no checker `{name}`; {}", name_hint(name, names))))
}

/// Liveness is checked only if the faults stay within the system's assumptions, and not with
/// `"checks": "safety"`.
pub(super) fn checks_liveness(scenario: &Scenario) -> bool {
    scenario.budget == Budget::Assumptions && scenario.checks != Checks::Safety
}

/// Whether this liveness property is checked. A performance goal that the scenario has set for
/// itself must hold whatever its faults are.
pub(super) fn checks_liveness_of(scenario: &Scenario, property: &Property) -> bool {
    checks_liveness(scenario) || property.category == Category::Performance
}

/// The time without faults after which a node has refilled an empty or restored disk from its
/// peers. A real server may need all the time of a recovery for that.
pub(super) fn repair_time(scenario: &Scenario) -> Duration {
    if scenario.host().has_slow_start() {
        scenario.recovery
    } else {
        scenario.recovery.min(REPAIR_TIME)
    }
}

/// The options of the built-in checkers.
pub(super) fn options(
    scenario: &Scenario,
    config: &SystemConfig,
    steps: Option<&Steps>,
) -> CheckerOptions {
    let cluster = &scenario.cluster;
    let has_scheduled_change = scenario
        .faults
        .iter()
        .any(|scheduled| scheduled.fault.traits().role == FaultRole::MembershipChange);
    let may_reconfigure = has_scheduled_change || steps.is_some_and(Steps::may_reconfigure);

    // The longest time of the steps counts twice, because it also extends the limit `recovery`.
    let duration =
        if steps.is_some() { 2 * scheduled_time_max(scenario.duration) } else { scenario.duration };

    CheckerOptions {
        nodes: cluster.size(),
        voters: if may_reconfigure { None } else { Some(voters(scenario, config).len()) },
        corrects_clocks: scenario.host().is_supervised,
        // A timestamp may come from the upper end of a clock's uncertainty interval.
        clock_bound: CheckerOptions::new(cluster.size()).clock_bound
            + 2 * clock_error_max(scenario, duration + scenario.recovery),
        staleness_bound: staleness(scenario, config),
        service_level: scenario.service_level,
        availability: scenario.availability,
        // The key `watch` names a minority and a period, for `quiet-minority` and `stability`.
        watch: scenario.watch.as_ref().map(|watch| {
            let nodes = nodes_of(&watch.minority, cluster);
            PartitionedMinority {
                from: watch.from,
                to: watch.to,
                voters: if may_reconfigure {
                    cluster.members().collect()
                } else {
                    voters(scenario, config).into_iter().collect()
                },
                clients: clients_near(scenario, &nodes),
                nodes,
                messages_max: watch.messages_max,
                refused_within: scenario.workload.timeout.max(3 * scenario.workload.retry),
            }
        }),
    }
}

/// The greatest error that a clock may have or state within this time, by the scenario's settings
/// or during a fault.
fn clock_error_max(scenario: &Scenario, within: Duration) -> Duration {
    let in_faults = scenario.faults.iter().filter_map(|scheduled| match scheduled.fault {
        ConcreteFault::Machine { effect: MachineFault::Clock(clock), .. } => clock.bound,
        _ => None,
    });
    in_faults.chain(scenario.clock.bound).fold(scenario.clock.error_max(within), Duration::max)
}

/// Whether every message arrives while no fault is active.
fn is_lossless(scenario: &Scenario) -> bool {
    let network = &scenario.network;
    let link = &network.link;
    let changes = network.regions.iter().map(|region| region.change);
    let probabilities = changes.flat_map(|change| [change.loss, change.corruption]).flatten();

    scenario.steps.is_none()
        && network.fates.is_empty()
        && link.queue_bytes.is_none()
        && probabilities
            .chain([link.loss, link.corruption])
            .all(|probability| probability == Probability::default())
}

/// The voters at the beginning of the run.
pub(super) fn voters(scenario: &Scenario, config: &SystemConfig) -> SortedSet<NodeId> {
    match config.voters() {
        Some(members) => members.iter().copied().collect(),
        None if scenario.system.description.served_by == ServedBy::FirstNode => [NodeId(0)].into(),
        // Servers of further kinds, such as proxies, may have no copy of the data.
        None => scenario.cluster.first_kind().collect(),
    }
}

/// The nodes of each kind but the first, except for real servers. Each kind may have its own state.
pub(super) fn other_kinds(scenario: &Scenario) -> Vec<SortedSet<NodeId>> {
    if scenario.system.deployment.is_some() {
        return Vec::new();
    }
    let further = scenario.cluster.kinds.iter().skip(1);
    further.map(|kind| kind.nodes.iter().copied().collect()).collect()
}

/// The system's bound on the staleness of reads, given the scenario's worst latencies.
fn staleness(scenario: &Scenario, config: &SystemConfig) -> Duration {
    let delays = scenario.network.regions.iter().filter_map(|region| region.change.delay);
    let delays = delays.chain(scenario.network.client_delay);
    let delays = delays.chain([scenario.network.link.delay]).map(|delay| delay.upper_bound());
    let mut delay = delays.max().expect("there is at least the default link");
    // On a connection, a lost message is late, and so is every message behind it.
    if scenario.network.ordered && !is_lossless(scenario) {
        delay += RETRANSMISSION;
    }

    let write = scenario.disk.sync.upper_bound() + scenario.disk.access.upper_bound();
    let nodes = scenario.cluster.size();
    let handler = scenario.cpu.handler;
    let latencies = LatencyBounds { nodes, round_trip: 2 * (delay + handler), write, handler };
    (scenario.system.description.staleness)(config, latencies)
}

/// The nodes that a target can match. Targets that are resolved during the run can match any node.
fn nodes_of(target: &Target, cluster: &Topology) -> Vec<NodeId> {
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
    let is_inside = |region: usize| {
        scenario.cluster.regions[region].nodes.iter().all(|node| nodes.contains(node))
    };

    let mut clients = Vec::new();
    let mut next_id = 0;
    for group in &scenario.workload.clients {
        let ids = next_id..next_id + group.count;
        next_id = ids.end;
        if group.near.is_some_and(is_inside) {
            clients.extend(ids.map(ClientId));
        }
    }
    clients
}
