//! The statements of a user's cluster that have no effect in a scenario, and the common ones that
//! it lacks. A test and a sweep print them as "Not tested".

use elara_base::system::survived::{Fault, INJECTED, swarm_kinds};
use elara_base::system::{DefaultClients, OptionKind, SessionSupport, SwarmKind};
use elara_base::trace::FaultKind;
use elara_base::words::join_list;
use elara_scenario::expectations::Checks;
use elara_scenario::{Scenario, path_covers};
use elara_simulation::world::fault::{ConcreteFault, MachineFault};
use elara_simulation::world::nemesis::{HealScope, Nemesis, SwarmEntry};

use crate::experiment::{allowed_faults, settings, size};

/// The faults that most clusters should survive.
const COMMON: [Fault; 9] = [
    Fault::Partition,
    Fault::Link,
    Fault::Pause,
    Fault::Crash,
    Fault::PowerFailure,
    Fault::ClockSkew,
    Fault::DiskError,
    Fault::Call,
    Fault::Cancellation,
];

/// A sentence for each part of a user's cluster that no run of this scenario tests. Each has the
/// reason or the remedy.
#[must_use]
pub fn not_tested(scenario: &Scenario) -> Vec<String> {
    if !scenario.system.description.is_built_by_user() {
        return Vec::new();
    }

    let mut sentences = match &scenario.nemesis {
        Nemesis::Swarm(entries) => left_out_by_swarm(scenario, entries),
        Nemesis::Generators(_) => Vec::from_iter(drawn_only_by_swarms(scenario)),
    };
    sentences.extend(limits_of_steps(scenario));
    sentences.extend(missing_clients(scenario));
    sentences.extend(unjudged_answers(scenario));
    sentences.extend(missing_changes(scenario));
    sentences
}

/// The sentences about a scenario with a swarm of these `entries`.
fn left_out_by_swarm(scenario: &Scenario, entries: &[SwarmEntry]) -> Vec<String> {
    let system = &scenario.system.description;
    let mut sentences = Vec::new();

    if entries.is_empty() {
        sentences.extend(not_survived(scenario));
    }
    // One node has nothing to be cut off from.
    if let Ok(allowed) = allowed_faults(scenario, entries)
        && (!entries.is_empty() || scenario.cluster.size() > 1)
    {
        let mut left_out = Vec::new();
        for (fault, _, noun) in INJECTED {
            let is_drawn = swarm_kinds(fault, system.host).iter().any(|kind| allowed.has(*kind));
            if system.survives_fault(fault) && system.is_exposed_to(fault) && !is_drawn {
                left_out.push(noun.to_owned());
            }
        }
        if !system.fault_points.is_empty() && !allowed.has(SwarmKind::Point) {
            left_out.push("fault points".to_owned());
        }
        if !left_out.is_empty() {
            let why = if entries.is_empty() {
                "the cluster has too few nodes that are not spared"
            } else {
                "the swarm has other faults"
            };
            sentences.push(format!("{}: {why}", join_list(left_out)));
        }
    }

    let heals_all = match scenario.heal_scope {
        Some(scope) => scope == HealScope::All,
        None => scenario.checks == Checks::Safety,
    };
    if heals_all && can_lose_nodes(scenario) {
        sentences.push("nodes that are lost for good: the recovery phase heals all".to_owned());
    }

    let fixed_key = size::key_that_needs_full_size(scenario)
        .or(scenario.is_fixed("cluster.nodes").then_some("fixed"))
        .or(size::has_named_nodes(scenario).then_some("cluster.regions"));
    if let Some((sizes, key)) = smaller_clusters(scenario).zip(fixed_key) {
        sentences.push(format!("{sizes}: the scenario's `{key}` needs all nodes"));
    }
    sentences
}

/// The sentences about common faults that the cluster does not claim to survive, each with the call
/// that adds them.
fn not_survived(scenario: &Scenario) -> Vec<String> {
    let system = &scenario.system.description;
    let mut nouns = Vec::new();
    let mut variants = Vec::new();
    for (fault, _, noun) in INJECTED {
        if COMMON.contains(&fault) && system.is_exposed_to(fault) && !system.survives_fault(fault) {
            nouns.push(noun.to_owned());
            variants.push(format!("Fault::{fault:?}"));
        }
    }

    // Cuts last only around nodes that are lost.
    let has_cuts = system.survives_fault(Fault::Partition) && can_lose_nodes(scenario);
    if has_cuts && !system.survives_lasting_cuts {
        nouns.push("lasting cuts".to_owned());
        variants.push("Fault::LastingCut".to_owned());
    }

    let mut sentences = Vec::new();
    if !nouns.is_empty() {
        sentences.push(format!("{}: add `.survives([{}])`", join_list(nouns), variants.join(", ")));
    }

    let cuts = if system.survives_lasting_cuts { ", and lasting cuts" } else { "" };
    let nodes = scenario.cluster.members().len();
    if system.tolerates_losses() && !can_lose_nodes(scenario) {
        sentences.push(format!("nodes that are lost for good{cuts}: {nodes} cannot spare any"));
    } else if !system.tolerates_losses() && (nodes > 1 || system.survives_lasting_cuts) {
        sentences.push(format!("nodes that are lost for good{cuts}: add `.may_lose(..)`"));
    }
    sentences
}

/// The sentence about the statements that only a swarm acts on, for a scenario without one.
fn drawn_only_by_swarms(scenario: &Scenario) -> Option<String> {
    let system = &scenario.system.description;
    let mut faults: Vec<&ConcreteFault> =
        scenario.faults.iter().map(|scheduled| &scheduled.fault).collect();
    if let Nemesis::Generators(generators) = &scenario.nemesis {
        faults.extend(generators.iter().map(|generator| &generator.fault));
    }
    let stated: Vec<FaultKind> = faults.iter().map(|fault| fault.kind()).collect();

    let mut parts = Vec::new();
    for (fault, kind, noun) in INJECTED {
        let is_stated = faults.iter().any(|stated| is_instance(stated, fault, kind));
        if system.survives_fault(fault) && system.is_exposed_to(fault) && !is_stated {
            parts.push(noun.to_owned());
        }
    }
    if !system.fault_points.is_empty() && !stated.contains(&FaultKind::FaultPoint) {
        parts.push("fault points".to_owned());
    }
    if system.has_actions() && !stated.contains(&FaultKind::Action) {
        parts.push(if system.has_load { "actions before the load" } else { "actions" }.to_owned());
    }
    // A script or a step may cause any of these, but no seed chooses them.
    if let Some(first) = parts.first_mut() {
        first.insert_str(0, "random ");
    }

    if system.survives_lasting_cuts && scenario.heal_scope != Some(HealScope::Core) {
        parts.push("lasting cuts".to_owned());
    }
    if system.tolerates_losses() && scenario.heal_scope.unwrap_or_default() == HealScope::All {
        parts.push("nodes that are lost for good".to_owned());
    }
    parts.extend(smaller_clusters(scenario));

    (!parts.is_empty()).then(|| format!("{}: only a swarm draws these", join_list(parts)))
}

/// Whether a fault of a scenario is one of a builder, whose `kind` is that in [`INJECTED`].
fn is_instance(stated: &ConcreteFault, fault: Fault, kind: FaultKind) -> bool {
    if fault == Fault::Call {
        return matches!(stated, ConcreteFault::Message(_));
    }
    let ConcreteFault::Machine { effect: MachineFault::Disk(disk), .. } = stated else {
        return stated.kind() == kind;
    };

    let errors = [disk.sync_failure, disk.read_error, disk.write_error];
    match fault {
        Fault::SlowDisk => disk.slower.is_some(),
        Fault::DiskError => {
            errors.iter().any(Option::is_some) || disk.full.or(disk.stalled).is_some()
        }
        Fault::DiskCorruption => disk.silent_damage().next().is_some(),
        _ => false,
    }
}

/// Whether the cluster of the scenario is large enough to lose a node.
fn can_lose_nodes(scenario: &Scenario) -> bool {
    let mut kinds = scenario.system.description.kinds.iter().zip(scenario.cluster.kind_sizes());
    kinds.any(|(kind, size)| kind.may_lose.of(size) > 0)
}

/// Words for the smaller clusters that the builder allows, if there are any.
fn smaller_clusters(scenario: &Scenario) -> Option<String> {
    let mut kinds = scenario.system.description.kinds.iter().zip(scenario.cluster.kind_sizes());
    let can_be_smaller = kinds.any(|(kind, size)| kind.count_min < kind.count_max.min(size));
    can_be_smaller.then(|| format!("fewer than {} nodes", scenario.cluster.members().len()))
}

/// The sentence about the limits that keep their maximum, because the scenario lists its steps.
fn limits_of_steps(scenario: &Scenario) -> Option<String> {
    scenario.steps.as_ref()?;
    let mut limits = settings::unstated(scenario);
    limits.retain(|option| matches!(option.kind, OptionKind::Limit(_)));

    let names: Vec<String> = limits.iter().map(|option| format!("`{}`", option.name)).collect();
    (!names.is_empty())
        .then(|| format!("lower values of {}: listed steps keep the maximum", join_list(names)))
}

/// The sentence about the statements on clients, if the scenario has none or other ones.
fn missing_clients(scenario: &Scenario) -> Option<String> {
    let system = &scenario.system.description;
    let workload = &scenario.workload;
    if workload.clients.is_empty() {
        let expects_clients = system.default_clients != DefaultClients::None
            || system.sessions == SessionSupport::Required
            || system.kinds.iter().any(|kind| kind.serves_clients);
        return expects_clients.then(|| "clients: the scenario has none".to_owned());
    }

    let called = workload.called_functions();
    let uncalled = |functions: &[&str]| -> Vec<String> {
        let uncalled = functions.iter().filter(|function| !called.contains(function));
        uncalled.map(|function| format!("`{function}`")).collect()
    };
    let missing = match system.default_clients {
        DefaultClients::None => return None,
        DefaultClients::Workload(name) => match workload.kind.filter(|kind| kind.name == name) {
            None => vec![format!("the workload {name}")],
            Some(kind) => {
                let usual = kind.functions.iter().filter(|(_, weight)| *weight > 0);
                uncalled(&usual.map(|(function, _)| function.name).collect::<Vec<_>>())
            }
        },
        DefaultClients::Functions(functions) => uncalled(functions),
    };
    (!missing.is_empty())
        .then(|| format!("{}: the scenario has other operations", join_list(missing)))
}

/// The sentence about standard functions whose answers no checker judges, because the clients also
/// call functions of the user's own.
fn unjudged_answers(scenario: &Scenario) -> Option<String> {
    let system = &scenario.system.description;
    let DefaultClients::Functions(functions) = system.default_clients else { return None };
    let own: Vec<String> = system.own_functions().map(|name| format!("`{name}`")).collect();
    if own.is_empty() || own.len() == functions.len() || system.promises.is_some() {
        return None;
    }

    Some(format!(
        "linearizability: elara does not know the effect of {}; if there is none on the keys, add \
         `.promises(&[\"linearizability\", \"progress\"])`",
        join_list(own)
    ))
}

/// The sentence about the builder's changes of the default scenario that this scenario lacks. A
/// value that is fixed was set on purpose.
fn missing_changes(scenario: &Scenario) -> Option<String> {
    let changes = &scenario.system.description.default_changes;
    let path_of = |change: &str| change.split('=').next().unwrap_or_default().trim().to_owned();
    // A changed scenario has no recorded inputs.
    let scenario = &Scenario { inputs: None, ..scenario.clone() };

    let mut missing = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        let path = path_of(change);
        let is_replaced = changes[index + 1..]
            .iter()
            .map(|later| path_of(later))
            .any(|later| path_covers(&later, &path) || path_covers(&path, &later));
        if is_replaced || path == "fixed" || scenario.is_fixed(&path) {
            continue;
        }
        if scenario.set(change).as_ref() != Ok(scenario) {
            missing.push(format!("`{change}`"));
        }
    }
    (!missing.is_empty())
        .then(|| format!("{}: `set` changes only the default scenario", join_list(missing)))
}
