//! The spans of time in a scene: faults, the absences of nodes, and their roles.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::{Event, Fact};
use elara_base::words::pictures;
use elara_run::report::RunReport;
use serde::Serialize;

/// The number of colours for generations.
pub(crate) const COLOURS: usize = 6;

/// A period in which a fault was active.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneFault {
    /// Its index in the schedule.
    pub index: u32,
    /// Its kind, as in a scenario: `partition`, `crash` ...
    pub kind: &'static str,
    /// The sides of a partition, or else the nodes that it hits.
    pub text: String,
    /// For a partition: the nodes on each side.
    #[serde(skip)]
    pub sides: Vec<Vec<NodeId>>,
    /// Whether it stops or pauses nodes, so that their absences show it.
    #[serde(skip)]
    pub stops_nodes: bool,
    /// Whether it severs links, so that they show it.
    #[serde(skip)]
    pub severs_links: bool,
    /// When it began.
    pub from_ns: u64,
    /// When it ended.
    pub to_ns: u64,
}

/// A time in which a node did not run.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneAbsence {
    /// The node's lane.
    pub lane: usize,
    /// Whether the node was only paused.
    pub is_pause: bool,
    /// The reason, in one or two words.
    pub text: String,
    /// When it began.
    pub from_ns: u64,
    /// When it ended.
    pub to_ns: u64,
}

/// A role of a node in one of its groups (replicated logs).
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SceneRole {
    /// The node's lane.
    pub lane: usize,
    /// The role.
    pub role: Role,
    /// Its generation.
    pub generation: Generation,
    /// Its group, if several groups have roles. Leaders of different groups are no rivals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupId>,
    /// The position of the group among those of the node, from 0, and their number.
    pub part: (usize, usize),
    /// The number of the colour for the generation.
    pub colour: usize,
    /// The role in words.
    pub text: String,
    /// The labels of its band if it is a leader, from the longest to the shortest.
    #[serde(skip)]
    pub leader_labels: [String; 3],
    /// When it began.
    pub from_ns: u64,
    /// When it ended.
    pub to_ns: u64,
}

pub(super) fn faults(run: &RunReport) -> Vec<SceneFault> {
    let overview = &run.overview;
    let periods = overview.fault_periods().filter(|(span, _)| !span.has_missed());
    let faults = periods.map(|(span, period)| SceneFault {
        index: span.index,
        kind: span.fault.kind().name(),
        text: overview.sides.get(&span.index).cloned().unwrap_or_else(|| {
            span.nodes.iter().map(|node| overview.name(*node)).collect::<Vec<_>>().join(", ")
        }),
        sides: overview.nodes_by_side(span),
        stops_nodes: span.fault.traits().halts_nodes(),
        severs_links: span.fault.traits().severs_links(),
        from_ns: period.start.as_nanos(),
        to_ns: period.end.as_nanos(),
    });
    faults.collect()
}

pub(super) fn absences(run: &RunReport) -> Vec<SceneAbsence> {
    let absences = run.overview.health.downtimes().iter().map(|downtime| SceneAbsence {
        lane: downtime.node.index(),
        is_pause: downtime.is_pause(),
        text: downtime.reason.name().replace('-', " "),
        from_ns: downtime.from.as_nanos(),
        to_ns: downtime.to.as_nanos(),
    });
    absences.collect()
}

/// The roles in these events, each until the next one of its node and group, or until the node
/// stopped.
pub(super) fn roles(events: &[&Event], run: &RunReport) -> Vec<SceneRole> {
    let role_of = |event: &Event| match event.claim()? {
        (node, &Claim::Role { generation, role, .. }) => Some((node, generation, role)),
        _ => None,
    };

    let mut groups = SortedSet::new();
    let mut generations = SortedSet::new();
    // For each node and each of its groups, the position of its current role.
    let mut nodes: SortedMap<NodeId, SortedMap<GroupId, Option<usize>>> = SortedMap::new();
    for event in events {
        let Some((node, generation, _)) = role_of(event) else { continue };
        nodes.entry(node).or_default().insert(event.group, None);
        groups.insert(event.group);
        if generation.0 > 0 {
            generations.insert(generation);
        }
    }
    let generations: Vec<Generation> = generations.into_iter().collect();

    let words = run.overview.words();
    let mut roles: Vec<SceneRole> = Vec::new();
    for event in events {
        let Some(own) = event.node.and_then(|node| nodes.get_mut(&node)) else { continue };
        let from_ns = event.at.as_nanos();
        if let Fact::Stopped(_) = event.fact {
            for current in own.values_mut().filter_map(Option::take) {
                roles[current].to_ns = from_ns;
            }
        } else if let Some((node, generation, role)) = role_of(event) {
            if let Some(Some(previous)) = own.insert(event.group, Some(roles.len())) {
                roles[previous].to_ns = from_ns;
            }
            let group = (groups.len() > 1).then_some(event.group);
            roles.push(SceneRole {
                lane: node.index(),
                role,
                generation,
                group,
                part: (own.range(..event.group).count(), own.len()),
                // Successive generations (terms) of the run take the colours in turn.
                colour: generations.partition_point(|other| *other <= generation) % COLOURS,
                text: pictures::role(&words, role, generation, group),
                leader_labels: pictures::leader_labels(&words, generation, group),
                from_ns,
                to_ns: run.virtual_ns,
            });
        }
    }

    // The log of a server need not show that it steps down, so take the end of each leadership from
    // the overview, which lists the same leaders in the same order.
    if run.overview.host().is_black_box() {
        let leaders = roles.iter_mut().filter(|role| role.role == Role::Leader);
        for (role, span) in leaders.zip(&run.overview.leaders) {
            role.to_ns = span.to.as_nanos();
        }
    }
    roles
}
