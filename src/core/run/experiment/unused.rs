//! The statements of a user's cluster that have no effect in a scenario, and the common ones that
//! it lacks. A test and a sweep print them as "Not tested".

use elara_base::primitives::random::Probability;
use elara_base::system::survived::{Fault, INJECTED, swarm_kinds};
use elara_base::system::{DefaultClients, HostProfile, OptionKind, SessionSupport, SwarmKind};
use elara_base::trace::FaultKind;
use elara_scenario::expectations::Checks;
use elara_scenario::{Scenario, path_covers};
use elara_simulation::world::fault::{ConcreteFault, MachineFault};
use elara_simulation::world::nemesis::{HealScope, Nemesis, SwarmEntry};

use crate::experiment::{allowed_faults, settings, size};
use crate::exposure::Search;
use crate::untested::{Omission, Part, Reason};

const LOST_NODES: Part = Part::Search(Search::LostNodes);
const LASTING_CUTS: Part = Part::Search(Search::LastingCuts);

/// The faults that most clusters should survive.
const COMMON: [Fault; 12] = [
    Fault::Partition,
    Fault::Link,
    Fault::Pause,
    Fault::Crash,
    Fault::PowerFailure,
    Fault::ClockSkew,
    Fault::DiskError,
    Fault::Call,
    Fault::Cancellation,
    Fault::Lookup,
    Fault::AcceptError,
    Fault::NewAddress,
];

/// The parts of a user's cluster that no run of this scenario tests.
#[must_use]
pub fn not_tested(scenario: &Scenario) -> Vec<Omission> {
    if !scenario.system.description.lists_omissions {
        return Vec::new();
    }

    let mut omissions = match &scenario.nemesis {
        Nemesis::Swarm(entries) => left_out_by_swarm(scenario, entries),
        Nemesis::Generators(_) => Vec::from_iter(drawn_only_by_swarms(scenario)),
    };
    omissions.extend(limits_of_steps(scenario));
    omissions.extend(missing_clients(scenario));
    omissions.extend(unjudged_answers(scenario));
    omissions.extend(missing_changes(scenario));
    omissions.extend(undamaged_messages(scenario));
    omissions.extend(limits_of_kernel(scenario));
    omissions
}

/// The faults that an async service can have in process, but not on elara's kernel.
fn limits_of_kernel(scenario: &Scenario) -> Option<Omission> {
    let host = scenario.host();
    let parts = [Part::SlowLookups, Part::Fault(Fault::NewAddress)];
    Omission::of(parts, Reason::Traced).filter(|_| host.has_tasks && !host.can_change_addresses())
}

/// The corruption that a scenario states for the messages of Rust nodes, which are values.
pub(crate) fn undamaged_messages(scenario: &Scenario) -> Option<Omission> {
    let network = &scenario.network;
    let faults = scenario.faults.iter().map(|scheduled| &scheduled.fault);
    let of_faults =
        faults.chain(scenario.nemesis.stated_faults()).filter_map(|fault| match fault {
            ConcreteFault::Link(link) => link.change.corruption,
            _ => None,
        });
    let of_regions = network.regions.iter().filter_map(|region| region.change.corruption);
    let mut stated = of_faults.chain(of_regions).chain([network.link.corruption]);

    let is_stated =
        scenario.host().can_be_stepped() && stated.any(|share| share > Probability::NEVER);
    Omission::of(is_stated.then_some(Part::DamagedMessages), Reason::MessagesAreValues)
}

/// The omissions of a scenario with a swarm of these `entries`.
fn left_out_by_swarm(scenario: &Scenario, entries: &[SwarmEntry]) -> Vec<Omission> {
    let system = &scenario.system.description;
    let mut omissions = Vec::new();

    if entries.is_empty() {
        omissions.extend(not_survived(scenario));
    }
    // One node has nothing to be cut off from.
    if let Ok(allowed) = allowed_faults(scenario, entries)
        && (!entries.is_empty() || scenario.cluster.size() > 1)
    {
        let mut left_out = Vec::new();
        for (fault, ..) in INJECTED {
            let is_drawn = swarm_kinds(fault, system.host).iter().any(|kind| allowed.has(*kind));
            if system.survives_fault(fault) && system.is_exposed_to(fault) && !is_drawn {
                left_out.push(Part::Fault(fault));
            }
        }
        if !system.fault_points.is_empty() && !allowed.has(SwarmKind::Point) {
            left_out.push(Part::FaultPoints);
        }
        let reason = if entries.is_empty() { Reason::TooManySpared } else { Reason::OtherFaults };
        omissions.extend(Omission::of(left_out, reason));
    }

    let heals_all = match scenario.heal_scope {
        Some(scope) => scope == HealScope::All,
        None => scenario.checks == Checks::Safety,
    };
    if heals_all && can_lose_nodes(scenario) {
        omissions.extend(Omission::of([LOST_NODES], Reason::AllHealed));
    }

    let fixed_key = size::key_that_needs_full_size(scenario)
        .or(scenario.is_fixed("cluster.nodes").then_some("fixed"))
        .or(size::has_named_nodes(scenario).then_some("cluster.regions"));
    if let Some(key) = fixed_key {
        omissions.extend(Omission::of(smaller_clusters(scenario), Reason::NeedsAllNodes(key)));
    }
    omissions
}

/// The common faults that the cluster does not claim to survive.
fn not_survived(scenario: &Scenario) -> Vec<Omission> {
    let system = &scenario.system.description;
    let mut parts = Vec::new();
    let mut faults = Vec::new();
    for (fault, ..) in INJECTED {
        if COMMON.contains(&fault) && system.is_exposed_to(fault) && !system.survives_fault(fault) {
            parts.push(Part::Fault(fault));
            faults.push(fault);
        }
    }

    // Cuts last only around nodes that are lost.
    let has_cuts = system.survives_fault(Fault::Partition) && can_lose_nodes(scenario);
    if has_cuts && !system.survives_lasting_cuts {
        parts.push(LASTING_CUTS);
        faults.push(Fault::LastingCut);
    }
    let mut omissions = Vec::from_iter(Omission::of(parts, Reason::NotSurvived(faults)));

    let losses =
        [LOST_NODES].into_iter().chain(system.survives_lasting_cuts.then_some(LASTING_CUTS));
    let nodes = scenario.cluster.members().len();
    if system.tolerates_losses() && !can_lose_nodes(scenario) {
        omissions.extend(Omission::of(losses, Reason::NoSpareNode(nodes)));
    } else if !system.tolerates_losses() && (nodes > 1 || system.survives_lasting_cuts) {
        omissions.extend(Omission::of(losses, Reason::NoLossTolerated));
    }
    omissions
}

/// The statements that only a swarm acts on, for a scenario without one.
fn drawn_only_by_swarms(scenario: &Scenario) -> Option<Omission> {
    let system = &scenario.system.description;
    let mut faults: Vec<&ConcreteFault> =
        scenario.faults.iter().map(|scheduled| &scheduled.fault).collect();
    if let Nemesis::Generators(generators) = &scenario.nemesis {
        faults.extend(generators.iter().map(|generator| &generator.fault));
    }
    let stated: Vec<FaultKind> = faults.iter().map(|fault| fault.kind()).collect();

    let mut parts = Vec::new();
    for (fault, kind, _) in INJECTED {
        let is_stated = match fault {
            Fault::NewAddress => scenario.network.new_addresses,
            _ => faults.iter().any(|stated| is_instance(stated, fault, kind)),
        };
        if system.survives_fault(fault) && system.is_exposed_to(fault) && !is_stated {
            parts.push(Part::Fault(fault));
        }
    }
    if !system.fault_points.is_empty() && !stated.contains(&FaultKind::FaultPoint) {
        parts.push(Part::FaultPoints);
    }
    if system.has_actions() && !stated.contains(&FaultKind::Action) {
        parts.push(if system.has_load { Part::ActionsBeforeLoad } else { Part::Actions });
    }

    if system.survives_lasting_cuts && scenario.heal_scope != Some(HealScope::Core) {
        parts.push(LASTING_CUTS);
    }
    if system.tolerates_losses() && scenario.heal_scope.unwrap_or_default() == HealScope::All {
        parts.push(LOST_NODES);
    }
    parts.extend(smaller_clusters(scenario));
    Omission::of(parts, Reason::NoSwarm)
}

/// Whether a fault of a scenario is one of a builder, whose `kind` is that in [`INJECTED`].
fn is_instance(stated: &ConcreteFault, fault: Fault, kind: FaultKind) -> bool {
    if fault == Fault::Call {
        return matches!(stated, ConcreteFault::Message(_)) || stated.kind() == FaultKind::PutError;
    }
    if let ConcreteFault::Machine { effect: MachineFault::Network(error), .. } = stated {
        return kind == FaultKind::NetworkError
            && swarm_kinds(fault, HostProfile::ASYNC_SERVICES)
                .contains(&SwarmKind::NetworkError(*error));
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

/// The smaller clusters that the builder allows, if there are any.
fn smaller_clusters(scenario: &Scenario) -> Option<Part> {
    let mut kinds = scenario.system.description.kinds.iter().zip(scenario.cluster.kind_sizes());
    let can_be_smaller = kinds.any(|(kind, size)| kind.count_min < kind.count_max.min(size));
    can_be_smaller.then(|| Part::FewerNodes(scenario.cluster.members().len()))
}

/// The limits that keep their maximum, because the scenario lists its steps.
fn limits_of_steps(scenario: &Scenario) -> Option<Omission> {
    scenario.steps.as_ref()?;
    let mut limits = settings::unstated(scenario);
    limits.retain(|option| matches!(option.kind, OptionKind::Limit(_)));

    let names: Vec<_> = limits.iter().map(|option| option.name).collect();
    Omission::of((!names.is_empty()).then_some(Part::LowerLimits(names)), Reason::ListedSteps)
}

/// The statements on clients, if the scenario has none or other ones.
fn missing_clients(scenario: &Scenario) -> Option<Omission> {
    let system = &scenario.system.description;
    let workload = &scenario.workload;
    if workload.clients.is_empty() {
        let expects_clients = system.default_clients != DefaultClients::None
            || system.sessions == SessionSupport::Required
            || system.kinds.iter().any(|kind| kind.serves_clients);
        return Omission::of(expects_clients.then_some(Part::Clients), Reason::NoClients);
    }

    let called = workload.called_functions();
    let uncalled = |functions: &[&'static str]| -> Vec<Part> {
        let uncalled = functions.iter().filter(|function| !called.contains(function));
        uncalled.copied().map(Part::Function).collect()
    };
    let missing = match system.default_clients {
        DefaultClients::None => return None,
        DefaultClients::Workload(name) => match workload.kind.filter(|kind| kind.name == name) {
            None => vec![Part::Workload(name)],
            Some(kind) => {
                let usual = kind.functions.iter().filter(|(_, weight)| *weight > 0);
                uncalled(&usual.map(|(function, _)| function.name).collect::<Vec<_>>())
            }
        },
        DefaultClients::Functions(functions) => uncalled(functions),
    };
    Omission::of(missing, Reason::OtherOperations)
}

/// The standard functions whose answers no checker judges, because the clients also
/// call functions of the user's own.
fn unjudged_answers(scenario: &Scenario) -> Option<Omission> {
    let system = &scenario.system.description;
    let DefaultClients::Functions(functions) = system.default_clients else { return None };
    let own: Vec<_> = system.own_functions().collect();
    if own.is_empty() || own.len() == functions.len() || system.promises.is_some() {
        return None;
    }
    Omission::of([Part::Linearizability], Reason::OwnFunctions(own))
}

/// The builder's changes of the default scenario that this scenario lacks. A
/// value that is fixed was set on purpose.
fn missing_changes(scenario: &Scenario) -> Option<Omission> {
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
            missing.push(Part::Change(change.clone()));
        }
    }
    Omission::of(missing, Reason::OtherScenario)
}
