//! Cycles of small graphs: hand-made ones, and random ones compared with all their simple cycles.

use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::{SortedMap, SortedSet};

use super::names::NAMES;
use super::*;
use crate::consistency::CONSISTENCIES;
use crate::graph::GraphBuilder;

const WORDS: [(&str, DependencyKind); 6] = [
    ("ww", DependencyKind::WriteWrite),
    ("wr", DependencyKind::WriteRead),
    ("rw", DependencyKind::ReadWrite),
    ("process", DependencyKind::Process),
    ("time", DependencyKind::RealTime),
    ("pass", DependencyKind::Pass),
];

/// Parses steps such as `0 ww 1 rw 0`. Nodes from the number of transactions on are gates.
fn steps(chain: &str) -> Vec<Step> {
    let parts: Vec<&str> = chain.split_whitespace().collect();
    let number = |at: usize| parts[at].parse().expect("a number");
    let kind = |at: usize| {
        let (_, kind) = WORDS.iter().find(|(word, _)| *word == parts[at]).expect("a kind");
        *kind
    };
    let indices = (0..parts.len() - 1).step_by(2);
    indices.map(|at| Step { from: number(at), to: number(at + 2), kind: kind(at + 1) }).collect()
}

/// Formats steps in the same way.
fn chain(steps: &[Step]) -> String {
    let word = |kind| {
        let (word, _) = WORDS.iter().find(|(_, known)| *known == kind).expect("a kind");
        word
    };
    let rest = steps.iter().map(|step| format!(" {} {}", word(step.kind), step.to));
    format!("{}{}", steps[0].from, rest.collect::<String>())
}

/// A graph with these chains of steps, one per line.
fn graph(transactions: usize, lines: &str) -> Graph {
    let steps: Vec<Step> = lines.lines().flat_map(steps).collect();

    let mut builder = GraphBuilder::new(transactions);
    let nodes = steps.iter().flat_map(|step| [step.from, step.to]).max().expect("steps") + 1;
    for _ in transactions as u32..nodes {
        builder.gate();
    }

    for step in steps {
        builder.edge(step.from, step.to, step.kind);
    }
    builder.build()
}

fn level(name: &str) -> Consistency {
    *Consistency::named(name).expect("the level is known")
}

/// The cycles found in a component for a level and with a step budget, as text, and the rest
/// of the budget.
fn found(part: &Graph, name: &str, steps_left: u64) -> (Vec<String>, u64) {
    let mut search = CycleSearch::new(part, steps_left);
    search.run(level(name));
    let found = search.found.iter().map(|cycle| format!("{}: {}", cycle.name, chain(&cycle.steps)));
    (found.collect(), search.bfs.steps_left)
}

/// Like [`found`], without the rest of the budget.
fn cycles_within(part: &Graph, name: &str, steps_left: u64) -> Vec<String> {
    let (cycles, _) = found(part, name, steps_left);
    cycles
}

#[track_caller]
fn assert_finds(part: &Graph, name: &str, expected: &[&str]) {
    assert_eq!(cycles_within(part, name, STEPS_MAX), expected);
}

#[test]
fn cycles_are_named_by_their_anti_dependencies_and_orders() {
    for (cycle, expected) in [
        ("0 ww 1 ww 0", "G0"),
        ("0 ww 1 process 0", "G0-process"),
        ("0 ww 1 wr 0", "G1c"),
        ("0 rw 1 wr 0", "G-single"),
        ("0 rw 1 process 2 time 0", "G-single-realtime"),
        ("0 rw 1 ww 2 rw 3 wr 0", "G-nonadjacent"),
        ("0 rw 1 process 2 rw 3 wr 0", "G-nonadjacent-process"),
        ("0 rw 1 rw 0", "G2-item"),
        ("0 rw 1 rw 2 wr 0", "G2-item"),
        ("0 rw 1 wr 2 rw 0", "G2-item"),
        ("0 rw 1 wr 2 rw 3 rw 4 time 0", "G2-item-realtime"),
    ] {
        assert_eq!(name(&steps(cycle)), expected, "{cycle}");
    }
}

#[test]
fn each_kind_is_reported_once_and_without_an_order_if_possible() {
    let lines = "0 ww 1 ww 0
                 1 wr 0
                 1 process 0
                 1 rw 0
                 0 rw 1
                 1 time 0";
    let expected =
        ["G0: 0 ww 1 ww 0", "G1c: 1 wr 0 ww 1", "G-single: 0 rw 1 ww 0", "G2-item: 0 rw 1 rw 0"];
    assert_finds(&graph(2, lines), "strict-serializable", &expected);
}

#[test]
fn the_first_of_the_shortest_cycles_is_reported() {
    // All components of a kind are searched together.
    let apart = "0 ww 1 ww 2 ww 0\n 2 wr 3 ww 4 ww 3\n 4 wr 0";
    assert_finds(&graph(5, apart), "read-uncommitted", &["G0: 3 ww 4 ww 3"]);

    // Cycles of three transactions, along two paths and from each start.
    let lines = "0 ww 1 ww 2 ww 0\n 0 ww 3 ww 2";
    assert_finds(&graph(4, lines), "read-uncommitted", &["G0: 0 ww 1 ww 2 ww 0"]);

    let shorter = "0 ww 1 ww 2 ww 3 ww 0\n 3 ww 1";
    assert_finds(&graph(4, shorter), "read-uncommitted", &["G0: 1 ww 2 ww 3 ww 1"]);

    // A path through gates is one dependency.
    let gates = "0 ww 1 ww 2 ww 3 time 0\n 3 time 4 pass 5 pass 1";
    assert_finds(&graph(4, gates), "strong-read-uncommitted", &["G0-realtime: 1 ww 2 ww 3 time 1"]);
}

#[test]
fn a_single_anti_dependency_is_reported_even_if_a_cycle_with_several_is_shorter() {
    let lines = "0 rw 1 ww 2 rw 3 ww 0\n 1 ww 4 ww 5 ww 6 ww 0";
    assert_finds(&graph(7, lines), "snapshot-isolation", &["G-single: 0 rw 1 ww 4 ww 5 ww 6 ww 0"]);
}

/// The components decide in linear time whether a search is needed.
#[test]
fn no_step_is_taken_if_the_level_forbids_nothing() {
    for (name, lines) in [
        ("read-uncommitted", "0 ww 1 wr 0"),
        ("read-uncommitted", "0 ww 1 rw 0"),
        ("read-uncommitted", "0 ww 1 process 0"),
        ("strong-session-read-uncommitted", "0 ww 1 time 0"),
        ("read-committed", "0 wr 1 rw 0"),
        ("read-committed", "0 wr 1 process 0"),
        ("snapshot-isolation", "0 rw 1 rw 0"),
        ("snapshot-isolation", "0 rw 1 process 0"),
        ("strong-session-snapshot-isolation", "0 rw 1 rw 2 wr 0"),
    ] {
        assert_eq!(found(&graph(3, lines), name, 100), (Vec::new(), 100), "{name}: {lines}");
    }
}

#[test]
fn without_a_budget_a_cycle_is_found_but_not_the_shortest() {
    // A shorter cycle starts at 1.
    let part = graph(3, "0 ww 1 ww 2 ww 0\n 2 ww 1");
    assert_finds(&part, "read-uncommitted", &["G0: 1 ww 2 ww 1"]);
    assert_eq!(cycles_within(&part, "read-uncommitted", 0), ["G0: 0 ww 1 ww 2 ww 0"]);
    assert_eq!(found(&part, "read-uncommitted", 2), (vec!["G0: 0 ww 1 ww 2 ww 0".into()], 0));

    // No cycle of the class starts at 0.
    let part = graph(2, "0 ww 1 wr 0");
    assert_eq!(cycles_within(&part, "read-committed", 0), ["G1c: 1 wr 0 ww 1"]);

    // A component does not guarantee two adjacent anti-dependencies: another cycle is reported
    // instead.
    let part = graph(3, "0 ww 1 rw 2 rw 0");
    assert_finds(&part, "serializable", &["G2-item: 1 rw 2 rw 0 ww 1"]);
    assert_eq!(cycles_within(&part, "serializable", 0), ["G2-item: 0 ww 1 rw 2 rw 0"]);

    // It does not guarantee a single one either, but it does guarantee several without adjacent
    // ones.
    let part = graph(2, "0 rw 1 ww 0");
    assert_eq!(CycleSearch::new(&part, 0).shortest(CycleClass::Single, &[0, 1], Order::Free), None);
    assert_eq!(cycles_within(&part, "snapshot-isolation", 0), ["G-single: 0 rw 1 ww 0"]);
}

#[test]
fn a_closed_walk_is_shortened_to_a_forbidden_cycle() {
    for (class, walk, expected) in [
        // The walk visits 1 twice. The inner part would have adjacent anti-dependencies.
        (CycleClass::Nonadjacent, "0 wr 1 rw 2 wr 3 rw 1 wr 0", "0 wr 1 wr 0"),
        (CycleClass::Nonadjacent, "0 rw 1 wr 2 rw 3 ww 1 ww 0", "1 wr 2 rw 3 ww 1"),
        // The part with adjacent anti-dependencies is kept, whether it is the inner or the outer
        // one.
        (CycleClass::Adjacent, "0 rw 1 rw 2 wr 1 rw 0", "0 rw 1 rw 0"),
        (CycleClass::Adjacent, "0 rw 1 rw 2 rw 1 wr 0", "1 rw 2 rw 1"),
        (CycleClass::Adjacent, "0 rw 1 rw 2 rw 1 rw 0", "1 rw 2 rw 1"),
        (CycleClass::Adjacent, "0 rw 1 rw 2 wr 1 wr 0", "1 rw 2 wr 1"),
        // Cut more than once.
        (CycleClass::Nonadjacent, "0 wr 1 rw 2 wr 3 wr 2 wr 4 rw 1 wr 0", "2 wr 3 wr 2"),
        (CycleClass::Nonadjacent, "0 rw 1 wr 0", "0 rw 1 wr 0"),
    ] {
        assert_eq!(chain(&simplify(steps(walk), class)), expected, "{walk}");
    }
}

/// The dependencies between transactions, through gates or not.
fn dependencies(graph: &Graph) -> Vec<Step> {
    let mut found = SortedSet::new();
    for from in 0..graph.len() as u32 {
        let mut open: Vec<(u32, DependencyKind)> = graph.edges(from).collect();
        while let Some((to, kind)) = open.pop() {
            if graph.is_gate(to) {
                open.extend(graph.edges(to).map(|(next, _)| (next, kind)));
            } else if !graph.is_gate(from) {
                found.insert((from, to, kind));
            }
        }
    }
    found.into_iter().map(|(from, to, kind)| Step { from, to, kind }).collect()
}

/// All simple cycles, each from its smallest transaction on.
fn simple_cycles(dependencies: &[Step]) -> Vec<Vec<Step>> {
    let mut closed = Vec::new();
    let mut open: Vec<Vec<Step>> = dependencies.iter().map(|&step| vec![step]).collect();
    while let Some(path) = open.pop() {
        let start = path[0].from;
        let end = path[path.len() - 1].to;
        if start == end {
            closed.push(path);
            continue;
        }
        for &step in dependencies.iter().filter(|step| step.from == end && step.to >= start) {
            if step.to == start || path.iter().all(|before| before.from != step.to) {
                open.push([&path[..], &[step]].concat());
            }
        }
    }

    closed.retain(|cycle| cycle.iter().all(|step| step.from >= cycle[0].from));
    closed
}

/// The same cycle, from its smallest transaction on.
fn rotated(steps: &[Step]) -> Vec<Step> {
    let first = (0..steps.len()).min_by_key(|&at| steps[at].from).expect("a cycle has steps");
    [&steps[first..], &steps[..first]].concat()
}

fn order(name: &str) -> Order {
    match (name.ends_with("-realtime"), name.ends_with("-process")) {
        (true, _) => Order::RealTime,
        (_, true) => Order::Session,
        _ => Order::Free,
    }
}

/// Up to six transactions, and up to two gates of real time in a row. The edges are of all kinds,
/// or mostly anti-dependencies. In half of the graphs, no two anti-dependencies are adjacent.
fn random_graph(stream: &mut Stream) -> Graph {
    let transactions = 2 + stream.below(5);
    let mut builder = GraphBuilder::new(transactions as usize);
    let kinds = [[0, 1, 2, 3, 4], [2, 2, 2, 0, 4], [2, 2, 1, 3, 4]][stream.below(3) as usize];
    let is_apart = stream.below(2) == 0;

    for _ in 0..stream.below(3 * transactions) {
        let from = stream.below(transactions);
        let to = stream.below(transactions);
        let (_, kind) = WORDS[kinds[stream.below(5) as usize]];
        // Anti-dependencies from even to odd nodes, and other edges back.
        let parities = if kind == DependencyKind::ReadWrite { (0, 1) } else { (1, 0) };
        if !is_apart || (from % 2, to % 2) == parities {
            builder.edge(from as u32, to as u32, kind);
        }
    }

    let gates: Vec<u32> = (0..stream.below(3)).map(|_| builder.gate()).collect();
    if let [first, second] = gates[..] {
        builder.edge(first, second, DependencyKind::Pass);
    }

    for &gate in &gates {
        // No transaction comes before itself.
        for transaction in 0..transactions as u32 {
            match stream.below(3) {
                0 if transaction % 2 == 0 => {
                    builder.edge(transaction, gate, DependencyKind::RealTime);
                }
                1 if transaction % 2 == 1 => builder.edge(gate, transaction, DependencyKind::Pass),
                _ => {}
            }
        }
    }
    builder.build()
}

#[test]
fn reported_cycles_agree_with_all_simple_cycles() {
    let mut stream = Stream::new(2, Purpose::User, 0, 0);
    let mut reported = SortedMap::<&str, u32>::new();
    for _ in 0..8_000 {
        let graph = random_graph(&mut stream);
        let all = simple_cycles(&dependencies(&graph));
        let components = components(&Subgraph { graph: &graph, usable: |_| true });
        for consistency in CONSISTENCIES {
            let found = cycles(&graph, *consistency);
            let case = || format!("{}: {found:?} in {:?}", consistency.name, dependencies(&graph));

            for cycle in &found {
                assert!(all.contains(&rotated(&cycle.steps)), "there is no {cycle:?}: {}", case());
                *reported.entry(cycle.name).or_default() += 1;
            }

            for members in &components {
                let inside = |cycle: &Vec<Step>| members.contains(&cycle[0].from);
                let reported: Vec<&Cycle> =
                    found.iter().filter(|cycle| inside(&cycle.steps)).collect();
                let forbidden: Vec<&Vec<Step>> = all
                    .iter()
                    .filter(|cycle| inside(cycle) && consistency.forbids(name(cycle)))
                    .collect();
                assert_agrees(&reported, &forbidden, &case);
            }
        }
    }

    assert!(NAMES.iter().flatten().all(|name| reported.get(name) > Some(&3)), "{reported:?}");
}

/// Checks that each kind of cycle in a component is reported once, with the weakest order that it
/// needs, and that no such cycle is shorter. G-single and G-nonadjacent are searched for in smaller
/// components, so only cycles that share a step are compared.
fn assert_agrees(reported: &[&Cycle], forbidden: &[&Vec<Step>], case: &dyn Fn() -> String) {
    assert_eq!(reported.is_empty(), forbidden.is_empty(), "{}", case());

    let mut least: SortedMap<&str, &str> = SortedMap::new();
    for cycle in forbidden {
        let name = name(cycle);
        let weakest = least.entry(base_name(name)).or_insert(name);
        *weakest = if order(name) < order(weakest) { name } else { weakest };
    }

    let reported_as = |kind: &str| {
        reported.iter().filter(|cycle| base_name(cycle.name) == kind).collect::<Vec<_>>()
    };
    for (index, [kind, ..]) in NAMES.iter().enumerate() {
        assert!(reported_as(kind).len() <= 1, "{kind} is reported twice: {}", case());
        let Some(&expected) = least.get(kind) else { continue };
        // A cycle with several anti-dependencies may be skipped for one with fewer.
        let mut fewer = NAMES[..index].iter().filter_map(|[kind, ..]| least.get(kind));
        let may_miss = index > 2 && fewer.any(|other| order(other) <= order(expected));
        let found = reported_as(kind).first().map(|cycle| cycle.name);
        assert!(found == Some(expected) || may_miss, "{expected} is not reported: {}", case());
    }

    for cycle in reported {
        assert_eq!(cycle.name, name(&cycle.steps), "{}", case());
        let is_anywhere = ["G0", "G1c", "G2-item"].contains(&base_name(cycle.name));
        let alike = |other: &&&Vec<Step>| {
            let is_near = other.iter().any(|step| cycle.steps.contains(step));
            name(other) == cycle.name && (is_anywhere || is_near)
        };
        let shortest = forbidden.iter().filter(alike).map(|other| other.len()).min();
        assert_eq!(shortest, Some(cycle.steps.len()), "{cycle:?} is not shortest: {}", case());
    }
}
