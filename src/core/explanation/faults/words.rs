//! Describes the faults of a schedule.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::random::Probability;
use elara_base::words::{format_duration, join_list};
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{
    ClockFault, ConcreteFault, DiskFault, Intervention, LinkChange, LinkFault, MachineFault,
    MessageFault, NetworkError, Partition, PartitionMode, PartitionShape, PowerFailure, Target,
    Upgrade,
};
use elara_simulation::world::nemesis::swarm::ANY_PROCESS;

const COMMAND_CHARACTERS_MAX: usize = 200;

/// Describes a fault on these nodes as a clause, such as "n1 and n2 crash for 2 s". A `duration` of
/// zero is left out.
pub(super) fn describe_fault(
    fault: &ConcreteFault,
    nodes: &[NodeId],
    cluster: &Topology,
    duration: Duration,
) -> String {
    let name = |target| describe_target(target, cluster);
    let lasts = &duration_phrase(fault, nodes, duration);
    let names = join_list(nodes.iter().map(|&node| cluster.name(node).to_owned()).collect());
    let each = if nodes.len() > 1 { format!("each of {names}") } else { names.clone() };
    let outage = format!("{names} {} power{lasts}", if nodes.len() > 1 { "lose" } else { "loses" });

    match fault {
        ConcreteFault::Partition(partition) => {
            let text = format!("{}{lasts}", partition_effect(partition, &names, cluster));
            // A flapping partition ends in a comma, which must go if no duration follows.
            text.trim_end_matches(',').to_owned()
        }
        ConcreteFault::Link(LinkFault { from: from @ Target::List(_), to, change, .. })
            if from == to =>
        {
            format!("the links between {} {}{lasts}", name(from), link_effect(change))
        }
        ConcreteFault::Link(LinkFault { from, to, both_ways, change }) => {
            let from = name(from);
            let to = name(to);
            let back = if *both_ways { " and back" } else { "" };
            format!("the links from {from} to {to}{back} {}{lasts}", link_effect(change))
        }
        ConcreteFault::Message(MessageFault { from, to, kind, nth, delay }) => {
            let kind = kind.as_deref().unwrap_or("message");
            let from = name(from);
            let to = name(to);
            let harm = match delay {
                Some(delay) => format!("delayed by {}", format_duration(*delay)),
                None => "dropped".to_owned(),
            };
            match nth {
                0 | 1 => format!("the next {kind} from {from} to {to} is to be {harm}"),
                nth => {
                    format!("{kind} number {nth} from now on, from {from} to {to}, is to be {harm}")
                }
            }
        }
        ConcreteFault::Crash { .. } if nodes.len() > 1 => format!("{names} crash{lasts}"),
        ConcreteFault::Crash { .. } => format!("{names} crashes{lasts}"),
        ConcreteFault::PowerFailure(PowerFailure { within, .. }) if !within.is_zero() => {
            format!("within {}, {outage}", format_duration(*within))
        }
        ConcreteFault::PowerFailure(_) => outage,
        ConcreteFault::Restart { .. } => format!("{each} is started"),
        ConcreteFault::Wipe { .. } => format!("the disk of {each} is replaced by an empty one"),
        ConcreteFault::Stop { .. } => format!("{each} is asked to stop{lasts}"),
        ConcreteFault::Upgrade(Upgrade { version, .. }) => {
            let version = match version {
                Some(version) => format!("the version `{version}`"),
                None => "another version".into(),
            };
            let rolling = if nodes.len() > 1 { "rolling " } else { "" };
            format!("a {rolling}restart of {names} in {version} begins")
        }
        ConcreteFault::Restore { age, .. } => {
            let age = format_duration(*age);
            format!("the disk of {each} is replaced by a copy that is {age} old")
        }
        ConcreteFault::Damage(damage) => {
            format!("{outage}, with damage aimed at `{}`", damage.file)
        }
        ConcreteFault::Administer { command, .. } => {
            let command = printable_line(command, COMMAND_CHARACTERS_MAX);
            format!("an administrator runs `{command}` against {names}")
        }
        ConcreteFault::Machine { effect, .. } => machine_effect(effect, &names, &each, lasts),
        ConcreteFault::Reconfigure { .. } => {
            // The system decides whether these are members, or stand for groups.
            format!("the administrator requests a reconfiguration, and names {names}")
        }
        ConcreteFault::Action { action: Some(action), .. } => {
            format!("{names} takes the action {action}")
        }
        ConcreteFault::Action { action: None, .. } => format!("{names} takes an action"),
        ConcreteFault::Heal { .. } => format!("all faults on {names} end"),
    }
}

/// The end of a fault's clause, such as " for up to 2 s". It is empty for a duration of zero.
fn duration_phrase(fault: &ConcreteFault, nodes: &[NodeId], duration: Duration) -> String {
    if duration.is_zero() {
        return String::new();
    }

    let restart = match fault {
        ConcreteFault::Crash { restart, .. } | ConcreteFault::Stop { restart, .. } => *restart,
        ConcreteFault::Damage(damage) => damage.restart,
        ConcreteFault::PowerFailure(failure) => failure.restart,
        _ => None,
    };

    // With a random restart delay or a delayed power failure, the downtime differs from node to
    // node, so `duration` is only its maximum.
    let is_random = restart.is_some_and(|delay| !matches!(delay, Distribution::Constant(_)));
    let is_delayed =
        matches!(fault, ConcreteFault::PowerFailure(failure) if !failure.within.is_zero());
    let up_to = if (is_random && nodes.len() > 1) || is_delayed { "up to " } else { "" };
    format!(" for {up_to}{}", format_duration(duration))
}

/// Describes a fault of a machine. `names` reads "n1 and n2", and `each` "each of n1 and n2".
/// `lasts` reads " for 2 s", or is empty.
///
/// The results of interventions have their own events, so these clauses only say what was tried.
fn machine_effect(effect: &MachineFault, names: &str, each: &str, lasts: &str) -> String {
    let quoted = |text| printable_line(text, COMMAND_CHARACTERS_MAX);
    let process = |pattern| match pattern {
        ANY_PROCESS => "any process".to_owned(),
        _ => format!("`{}`", quoted(pattern)),
    };

    match effect {
        MachineFault::Pause => format!("{each} is paused{lasts}"),
        MachineFault::Freeze => format!("{each} is frozen{lasts}"),
        MachineFault::Kernel(Intervention::KillProcess(pattern)) => {
            format!("SIGKILL is aimed at {} on {each}", process(*pattern))
        }
        MachineFault::Kernel(Intervention::PauseProcess(pattern)) => {
            format!("SIGSTOP is aimed at {} on {each}{lasts}", process(*pattern))
        }
        MachineFault::Kernel(Intervention::PauseThread(pattern)) => {
            format!("a pause is aimed at a thread of {} on {each}{lasts}", process(*pattern))
        }
        MachineFault::Kernel(Intervention::ResetConnections) => {
            format!("a reset is aimed at the connections of {names}")
        }
        MachineFault::Kernel(Intervention::Cancel(0)) => {
            format!("a cancellation is aimed at the newest handler of {names}")
        }
        MachineFault::Kernel(Intervention::ResetBeforeWrite(_)) => {
            format!("a reset is aimed at the next writes of {names}")
        }
        MachineFault::Network(error) => match error {
            NetworkError::LookupFails => format!("the look-ups of {names} fail{lasts}"),
            NetworkError::LookupSlow => format!("the look-ups of {names} are slow{lasts}"),
            NetworkError::LookupStale => {
                format!("the look-ups of {names} give old addresses{lasts}")
            }
            NetworkError::HostUnreachable => {
                format!("the new connections of {names} have no route{lasts}")
            }
            NetworkError::AcceptFails => format!("`accept` fails on {each}{lasts}"),
        },
        MachineFault::Kernel(Intervention::Cancel(_)) => {
            format!("a cancellation is aimed at the next handlers of {names}")
        }
        MachineFault::Kernel(Intervention::FailPut(_)) => {
            format!("an error is aimed at the next put of {names}")
        }
        MachineFault::Kernel(Intervention::Execute(command)) => {
            format!("`{}` runs on {each}", quoted(command))
        }
        MachineFault::SlowCpu(handler) => {
            format!("each handler of {names} takes {}{lasts}", format_duration(*handler))
        }
        MachineFault::Point(name) => format!("the fault point `{name}` fires on {each}{lasts}"),
        MachineFault::Disk(effect) => format!("the disk of {each} {}{lasts}", disk_effect(effect)),
        MachineFault::Clock(effect) => {
            // A drift ends, but a step and an error bound stay.
            let lasts = if effect.drift_ppm.is_some() { lasts } else { "" };
            format!("the clock of {each} {}{lasts}", clock_effect(effect))
        }
    }
}

/// Describes a partition, as in "the links between (n1 and n2) and n3 are cut". `names` lists the
/// nodes that the fault hits.
fn partition_effect(partition: &Partition, names: &str, cluster: &Topology) -> String {
    let state = match partition.mode {
        PartitionMode::Cut => "cut",
        PartitionMode::Stalled => "stalled",
        PartitionMode::Slowed(_) => "slow",
    };
    let state = match partition.flapping.map(format_duration) {
        Some(turn) => format!("{state}, {turn} on and {turn} off,"),
        None => state.to_owned(),
    };

    match &partition.shape {
        PartitionShape::Sides(sides) => {
            let side = |side: &Target| match side {
                Target::List(nodes) if nodes.len() > 1 => {
                    format!("({})", describe_target(side, cluster))
                }
                side => describe_target(side, cluster),
            };
            let sides: Vec<String> = sides.iter().map(side).collect();
            format!("the links between {} are {state}", join_list(sides))
        }
        PartitionShape::Isolate(_) => {
            format!("the links between {names} and everybody else are {state}")
        }
        PartitionShape::OneWay(from, to) => {
            let from = describe_target(from, cluster);
            let to = describe_target(to, cluster);
            format!("the links from {from} to {to} are {state}")
        }
        PartitionShape::Pairs(pairs) if pairs.is_empty() => format!("no links are {state}"),
        PartitionShape::Pairs(pairs) => {
            let pair =
                |&(a, b): &(NodeId, NodeId)| format!("{} | {}", cluster.name(a), cluster.name(b));
            format!("the links {} are {state}", join_list(pairs.iter().map(pair).collect()))
        }
        // They are resolved to sides or pairs when the fault begins.
        PartitionShape::RandomSides
        | PartitionShape::Bridge(_)
        | PartitionShape::RingMajority
        | PartitionShape::RandomShape => {
            format!("some links of {names} are {state}")
        }
    }
}

/// Completes "the links from n1 to n2 ...", as in "are slow and lose messages (50 %)".
fn link_effect(change: &LinkChange) -> String {
    let loses_all = change.loss == Some(Probability::ALWAYS);
    let effects = [
        change.delay.map(|_| "are slow".to_owned()),
        with_percentage(
            if loses_all { "lose every message" } else { "lose messages" },
            change.loss,
        ),
        with_percentage("duplicate messages", change.duplication),
        with_percentage("corrupt messages", change.corruption),
        change.bandwidth.map(|_| "have little bandwidth".to_owned()),
    ];
    join_effects(effects, "work without faults")
}

fn join_effects<const N: usize>(effects: [Option<String>; N], fallback: &str) -> String {
    let effects: Vec<String> = effects.into_iter().flatten().collect();
    if effects.is_empty() { fallback.into() } else { join_list(effects) }
}

/// An effect, with the percentage of the messages or operations that it hits; `None` if it hits
/// none.
fn with_percentage(effect: &str, probability: Option<Probability>) -> Option<String> {
    let percent = probability.filter(|chance| !chance.is_never())?.as_f64() * 100.0;
    let part = if percent < 1.0 { format!("{percent:.2}") } else { format!("{percent:.0}") };
    Some(if percent < 100.0 { format!("{effect} ({part} %)") } else { effect.to_owned() })
}

/// Completes "the disk of n1 ...", as in "fails on fsync (10 %) and is full".
fn disk_effect(effect: &DiskFault) -> String {
    let flag = |text: &str, applies: bool| applies.then(|| text.to_owned());
    let effects = [
        with_percentage("fails on fsync", effect.sync_failure),
        with_percentage("lies about fsync", effect.lying_sync),
        with_percentage("fails to read", effect.read_error),
        with_percentage("fails to write", effect.write_error),
        flag("is full", effect.full == Some(true)),
        effect.slower.map(|times| format!("is {times} times slower")),
        flag("is stalled", effect.stalled == Some(true)),
        flag("flips bits", effect.bit_rot.is_some()),
        with_percentage("writes to the wrong place", effect.misdirected_write),
        flag("loses sectors", effect.latent_sectors.is_some()),
    ];
    join_effects(effects, "works without faults")
}

/// Completes "the clock of n1 ...", as in "jumps back by 2 s and drifts by 100 ppm".
fn clock_effect(effect: &ClockFault) -> String {
    let mut text = Vec::new();
    if let Some(step) = effect.step {
        let by = format_duration(Duration::from_nanos(step.unsigned_abs()));
        text.push(format!("jumps {} by {by}", if step < 0 { "back" } else { "forward" }));
    }
    if let Some(drift) = effect.drift_ppm {
        text.push(format!("drifts by {drift} ppm"));
    }
    if let Some(bound) = effect.bound {
        text.push(format!("claims an error of at most {}", format_duration(bound)));
    }
    join_list(text)
}

fn describe_target(target: &Target, cluster: &Topology) -> String {
    let each = |parts: &[Target]| -> Vec<String> {
        parts.iter().map(|part| describe_target(part, cluster)).collect()
    };
    match target {
        Target::Node(node) => cluster.name(*node).to_owned(),
        Target::Region(region) => {
            let region = &cluster.regions[*region];
            let nodes = region.nodes.iter().map(|&node| cluster.name(node).to_owned()).collect();
            format!("{} ({})", region.name, join_list(nodes))
        }
        Target::List(parts) => join_list(each(parts)),
        role => format!("{role:?}").to_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(fault: &ConcreteFault, nodes: &[u32]) -> String {
        let nodes: Vec<NodeId> = nodes.iter().copied().map(NodeId).collect();
        describe_fault(fault, &nodes, &Topology::of_size(4), Duration::from_secs(1))
    }

    #[test]
    fn the_sides_of_a_partition_are_distinguishable() {
        let sides = [[0, 1], [2, 3]].map(|side| Target::of(&side.map(NodeId)));
        let mut partition = Partition {
            shape: PartitionShape::Sides(sides.to_vec()),
            mode: PartitionMode::Cut,
            flapping: None,
            keeps_in_flight: false,
        };
        let partition_effect =
            describe(&ConcreteFault::Partition(partition.clone()), &[0, 1, 2, 3]);
        assert_eq!(
            partition_effect,
            "the links between (n1 and n2) and (n3 and n4) are cut for 1 s"
        );

        partition.flapping = Some(Duration::from_millis(500));
        let flaps = describe(&ConcreteFault::Partition(partition), &[0, 1, 2, 3]);
        assert!(flaps.ends_with("are cut, 500 ms on and 500 ms off, for 1 s"), "{flaps}");
    }

    #[test]
    fn loss_is_shown_in_percent_and_zero_loss_is_no_fault() {
        let lossy = |parts| {
            let loss = Some(Probability::per_million(parts));
            let change = LinkChange { loss, ..LinkChange::default() };
            let from = Target::Node(NodeId(0));
            let to = Target::All;
            describe(&ConcreteFault::Link(LinkFault { from, to, both_ways: false, change }), &[0])
        };
        assert_eq!(lossy(500_000), "the links from n1 to all lose messages (50 %) for 1 s");
        assert_eq!(lossy(1_000_000), "the links from n1 to all lose every message for 1 s");
        assert_eq!(lossy(0), "the links from n1 to all work without faults for 1 s");
    }

    #[test]
    fn a_disk_fault_without_effects_has_a_singular_verb() {
        let fault = DiskFault { sync_failure: Some(Probability::NEVER), ..DiskFault::default() };
        assert_eq!(disk_effect(&fault), "works without faults");
    }
}
