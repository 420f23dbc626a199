//! Strategies for `proptest` that generate faults and workloads, so that property tests also shrink the scenario of a
//! failing run.
//!
//! A failing case first gets fewer faults and clients, then earlier and shorter faults. The seed and the `stream_id` of
//! each fault do not shrink. So removing one fault does not change the random choices of the others, and the smaller
//! case usually fails for the same reason.
//!
//! The faults are those of a swarm ([`elara::world::nemesis::swarm`]). They can be held back
//! ([`ScheduledFault::can_be_held_back`]): one that would break what the system relies on, or that finds no running node,
//! does not make the verdict unknown.

use std::time::Duration;

use elara::client::workload::{ClientGroup, Routing, Workload};
use elara::primitives::distribution::Distribution;
use elara::primitives::time::Instant;
use elara::scenario::Scenario;
use elara::world::cluster::Cluster;
use elara::world::fault::ScheduledFault;
use elara::world::nemesis::Nemesis;
use elara::world::nemesis::swarm::draw_one_fault;
use elara::world::options::NetworkOptions;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{Strategy, any};
use proptest::sample::{select, subsequence};
use proptest::strategy::BoxedStrategy;

/// The maximum number of faults in a schedule.
const FAULTS_MAX: usize = 6;
/// The maximum duration of a generated fault, in milliseconds.
const LASTS_MAX: u64 = 3_000;

/// Up to six faults of all kinds that the cluster allows, but no fault points, whose names only a system knows. They begin
/// within `window`, in time order.
pub fn fault_schedule(cluster: &Cluster, window: Duration) -> BoxedStrategy<Vec<ScheduledFault>> {
    fault_schedule_of(&[], cluster, window)
}

/// Like [`fault_schedule`], but only with these kinds, named as in the `swarm` of a scenario; with all if there are none.
///
/// # Panics
/// If a name is unknown, or if a kind cannot happen in this cluster: without regions, no link between them can fail.
pub fn fault_schedule_of(
    kinds: &[&str],
    cluster: &Cluster,
    window: Duration,
) -> BoxedStrategy<Vec<ScheduledFault>> {
    let is_possible = |kind| draw_one_fault(0, cluster, &[kind]).is_some();
    assert!(
        kinds.iter().copied().all(is_possible),
        "not all of {kinds:?} can happen in this cluster"
    );
    let kinds: Vec<String> = kinds.iter().map(ToString::to_string).collect();
    let cluster = cluster.clone();
    let at = 0..=window.as_millis() as u64;
    let lasts = option::weighted(0.9, 50..=LASTS_MAX);
    let scheduled = move |(at, lasts, number): (u64, Option<u64>, u32)| {
        let kinds: Vec<&str> = kinds.iter().map(String::as_str).collect();
        let drawn = draw_one_fault(number.into(), &cluster, &kinds).expect("each kind is possible");
        ScheduledFault {
            at: Instant::ZERO + Duration::from_millis(at),
            lasts: drawn.lasts.and(lasts).map(Duration::from_millis),
            fault: drawn.fault,
            trigger: drawn.trigger,
            stream_id: Some(number.into()),
            can_be_held_back: true,
        }
    };
    let sorted = |mut schedule: Vec<ScheduledFault>| {
        schedule.sort_by_key(|scheduled| scheduled.at);
        schedule
    };
    let fault = (at, lasts, any::<u32>().no_shrink()).prop_map(scheduled);
    vec(fault, 0..=FAULTS_MAX).prop_map(sorted).boxed()
}

/// One to three groups of clients that use some of these functions, near any region or none.
///
/// # Panics
/// If there is no function.
pub fn workload(cluster: &Cluster, functions: &[&str]) -> BoxedStrategy<Workload> {
    assert!(!functions.is_empty(), "clients need at least one function");
    let functions: Vec<String> = functions.iter().map(ToString::to_string).collect();
    let count = functions.len();
    let weighted = (subsequence(functions, 1..=count), vec(1..=4_u32, count))
        .prop_map(|(functions, weights)| functions.into_iter().zip(weights).collect());
    (vec(group(cluster), 1..=3), weighted, 1..=8_u64, 2..=40_u64)
        .prop_map(|(clients, operations, keys, think)| Workload {
            clients,
            operations,
            keys,
            think: Distribution::Exponential(Duration::from_millis(think)),
            ..Workload::default()
        })
        .boxed()
}

fn group(cluster: &Cluster) -> BoxedStrategy<ClientGroup> {
    let near = match cluster.regions.len() {
        0 => proptest::strategy::Just(None).boxed(),
        regions => option::of(0..regions).boxed(),
    };
    let routing = option::of(select(vec![Routing::Leader, Routing::ReadsNear, Routing::Roaming]));
    (1..=3_u32, near, routing)
        .prop_map(|(count, near, routing)| ClientGroup { near, routing, ..ClientGroup::of(count) })
        .boxed()
}

/// The scenario with other faults, another workload of the same functions, and another seed. Cluster, options, system,
/// times and checkers stay. Parts that refer to the old faults or operations (the watched window, the service level,
/// explicit fates, ablations, a recorded failure) are removed.
///
/// # Panics
/// If the scenario's clients have no functions.
pub fn scenario(base: &Scenario) -> BoxedStrategy<Scenario> {
    scenario_with(base, fault_schedule(&base.cluster, base.duration))
}

/// Like [`scenario`], with faults from this strategy.
///
/// # Panics
/// As [`scenario`].
pub fn scenario_with(
    base: &Scenario,
    faults: BoxedStrategy<Vec<ScheduledFault>>,
) -> BoxedStrategy<Scenario> {
    let mut functions: Vec<&str> = Vec::new();
    let groups = base.workload.clients.iter().map(|group| &group.operations);
    for (name, weight) in groups.chain([&base.workload.operations]).flatten() {
        if *weight > 0 && !functions.contains(&name.as_str()) {
            functions.push(name);
        }
    }
    let workload = workload(&base.cluster, &functions);
    let base = Scenario {
        network: NetworkOptions { fates: Vec::new(), ..base.network.clone() },
        nemesis: Nemesis::default(),
        watch: None,
        service_level: None,
        availability: None,
        ablations: Vec::new(),
        failure: None,
        inputs: None,
        ..base.clone()
    };
    (faults, workload, any::<u32>().no_shrink())
        .prop_map(move |(faults, drawn, seed)| Scenario {
            seed: seed.into(),
            faults,
            workload: Workload {
                clients: drawn.clients,
                operations: drawn.operations,
                keys: drawn.keys,
                think: drawn.think,
                script: None,
                ..base.workload.clone()
            },
            ..base.clone()
        })
        .boxed()
}

#[cfg(test)]
mod tests {
    use elara::primitives::sorted::SortedSet;
    use elara::scenario::fault::FAULTS;
    use elara::scenario::systems::SystemChoice;
    use elara::world::cluster::Region;
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    use super::*;

    /// Five nodes in two regions, or a single node.
    fn base(nodes: usize) -> Scenario {
        let mut cluster = Cluster::of_size(nodes);
        if nodes > 1 {
            let mut all: Vec<_> = cluster.nodes().collect();
            let west = all.split_off(nodes / 2);
            let region = |name: &str, nodes| Region { name: name.to_owned(), nodes };
            cluster.regions = vec![region("east", all), region("west", west)];
        }
        Scenario {
            workload: Workload::of(1, &[("write", 1), ("read", 1), ("cas", 1)]),
            ..Scenario::new("drawn", SystemChoice::named("raft-kv"), cluster)
        }
    }

    #[test]
    fn every_kind_of_fault_is_drawn_and_can_be_written_down() {
        let mut runner = TestRunner::deterministic();
        let mut drawn = SortedSet::new();
        for base in [base(5), base(1)] {
            let strategy = scenario(&base);
            for _ in 0..300 {
                let case = strategy.new_tree(&mut runner).expect("nothing is rejected").current();
                let again = Scenario::parse("drawn.json", case.to_json().as_bytes(), &[]);
                drawn.extend(case.faults.iter().map(|scheduled| scheduled.fault.kind()));
                assert_eq!(again, Ok(case));
            }
        }
        let not_in_a_swarm = ["administer", "fault-point", "heal", "restart"];
        let all = FAULTS.iter().map(|form| form.name).filter(|name| !not_in_a_swarm.contains(name));
        assert_eq!(drawn, all.collect());
    }

    #[test]
    fn only_the_kinds_that_were_asked_for_are_drawn() {
        let mut runner = TestRunner::deterministic();
        let cluster = Cluster::of_size(3);
        let strategy = fault_schedule_of(&["crash", "clock"], &cluster, Duration::from_secs(1));
        for _ in 0..100 {
            let schedule = strategy.new_tree(&mut runner).expect("nothing is rejected").current();
            assert!(schedule.is_sorted_by_key(|scheduled| scheduled.at));
            let kinds = schedule.iter().map(|scheduled| scheduled.fault.kind());
            assert!(kinds.into_iter().all(|kind| ["crash", "clock"].contains(&kind)));
        }
    }

    #[test]
    fn functions_keep_the_ranges_of_their_arguments() {
        let mut base = base(3);
        base.workload.arguments = vec![("write".into(), (1, 5))];
        let case = scenario(&base).new_tree(&mut TestRunner::deterministic());
        let drawn = case.expect("nothing is rejected").current().workload;
        assert_eq!(drawn.arguments, base.workload.arguments);
    }

    /// The smallest case has no fault, one client, one function, and the original seed.
    #[test]
    fn a_case_shrinks_to_nothing_but_its_seed() {
        let mut runner = TestRunner::deterministic();
        let mut tree = scenario(&base(5)).new_tree(&mut runner).expect("nothing is rejected");
        let seed = tree.current().seed;
        while tree.simplify() {}
        let smallest = tree.current();
        assert_eq!(smallest.faults, []);
        assert_eq!(smallest.workload.clients, [ClientGroup::of(1)]);
        assert_eq!(smallest.workload.operations.len(), 1);
        assert_eq!((smallest.seed, smallest.workload.keys), (seed, 1));
    }
}
