//! The targets of faults.

use elara_base::primitives::ids::NodeId;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::Target;
use serde_json::{Value, json};

use crate::codec::Codec;
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent, shorten};
use crate::schema::reference;
use crate::suggest::{self, KnownName};
use crate::values::non_empty_list_of;

/// The reserved target names, each with its target and its synonyms.
pub const ROLES: [(&str, Target, &[&str]); 8] = [
    ("all", Target::All, &["everybody", "every", "cluster"]),
    ("any", Target::Any, &["one", "random", "random-node"]),
    ("leader", Target::Leader, &["primary", "primaries", "master"]),
    ("follower", Target::Follower, &["secondary", "replica", "backup", "slave"]),
    ("majority", Target::Majority, &["quorum"]),
    ("minority", Target::Minority, &["minority-third"]),
    ("most", Target::Most, &[]),
    ("there", Target::TriggerNode, &["here"]),
];

pub const LEADER_OF: Variant = Variant::new(
    "leader",
    || reference("target"),
    "a kind of server, a region, or a list of nodes",
    "The leader among these nodes; of several groups, that of a random one.",
);

pub const FOLLOWER_OF: Variant = Variant::new(
    "follower",
    || reference("target"),
    "a kind of server, a region, or a list of nodes",
    "A random running one of these nodes that leads no group.",
);

pub const TARGET: Codec<Target> =
    Codec::new(|| reference("target"), |json, context| read(context.cluster())(json), write);

/// The name of a node.
pub const NODE: Codec<NodeId> = Codec::new(
    || reference("name"),
    |json, context| read_node(context.cluster())(json),
    |node, cluster| node_value(*node, cluster),
);

/// The name of a region, read as its index.
pub const REGION: Codec<usize> = Codec::new(
    || reference("name"),
    |json, context| {
        let name = json.as_str().ok_or_else(|| Problem::expected(json, "the name of a region"))?;
        let cluster = context.cluster();
        cluster
            .region(name)
            .ok_or_else(|| unknown_name(json, "region", name, region_names(cluster)))
    },
    |region, cluster| region_value(*region, cluster),
);

/// Reads the nodes that a fault hits: a name such as `"n1"`, `"east"` or `"leader"`, a list of
/// targets, or a role among them such as `{ "leader": ["n1", "n2"] }`.
pub fn read(cluster: &Topology) -> impl Fn(&Json) -> Decoded<Target> {
    move |json| match &json.content {
        JsonContent::Text(name) => read_name(json, name, cluster),
        JsonContent::List(_) => non_empty_list_of(read(cluster))(json).map(Target::List),
        JsonContent::Object(_) => match variant(json, "the target", &[LEADER_OF, FOLLOWER_OF])? {
            ("leader", among) => Ok(Target::LeaderOf(read(cluster)(among)?.into())),
            (_, among) => Ok(Target::FollowerOf(read(cluster)(among)?.into())),
        },
        _ => {
            let problem = Problem::expected(json, "a node, a region, a role or a list of them");
            let first = node_names(cluster).next().unwrap_or_default();
            Err(problem.hint(format!("write a name, such as \"{first}\" or \"leader\"")))
        }
    }
}

/// Reads the name of one fixed node.
pub fn read_node(cluster: &Topology) -> impl Fn(&Json) -> Decoded<NodeId> {
    move |json| {
        let name = json.as_str().ok_or_else(|| Problem::expected(json, "the name of a node"))?;
        cluster.node(name).ok_or_else(|| {
            if read_name(json, name, cluster).is_err() {
                return unknown_name(json, "node", name, node_names(cluster));
            }

            Problem::at(json, format!("`{name}` is a role or a group, but this needs a fixed node"))
                .hint(format!("name one, such as `{}`", cluster.name(NodeId(0))))
        })
    }
}

/// Resolves a name to a role, a region, a kind of server, or a node. A role is a reserved word such
/// as `leader` or `any`, or a name that the scenario defines in `roles`.
fn read_name(json: &Json, name: &str, cluster: &Topology) -> Decoded<Target> {
    if let Some((_, role, _)) = ROLES.iter().find(|(role, ..)| *role == name) {
        return Ok(role.clone());
    }
    if let Some(role) = cluster.roles.iter().position(|role| role.name == name) {
        return Ok(Target::Role(role as u32));
    }
    if let Some(region) = cluster.region(name) {
        return Ok(Target::Region(region));
    }
    if let Some(kind) = cluster.named_kinds().find(|kind| kind.name == name) {
        return Ok(Target::of(&kind.nodes));
    }

    cluster.node(name).map(Target::Node).ok_or_else(|| {
        let roles = ROLES.iter().map(|(name, _, synonyms)| KnownName { name, synonyms });
        let kinds = cluster.named_kinds().map(|kind| kind.name.as_str());
        let names = node_names(cluster)
            .chain(region_names(cluster))
            .chain(kinds)
            .chain(cluster.roles.iter().map(|role| role.name.as_str()))
            .map(KnownName::from);
        unknown_name(json, "node or region", name, names.chain(roles))
    })
}

fn unknown_name<'a, K: Into<KnownName<'a>>>(
    json: &Json,
    kind: &str,
    name: &str,
    known: impl Iterator<Item = K>,
) -> Problem {
    let problem = format!("there is no {kind} `{}` in the cluster", shorten(name));
    Problem::at(json, problem).hint(suggest::name_hint(name, known))
}

fn node_names(cluster: &Topology) -> impl Iterator<Item = &str> {
    cluster.names.iter().map(String::as_str)
}

fn region_names(cluster: &Topology) -> impl Iterator<Item = &str> {
    cluster.regions.iter().map(|region| region.name.as_str())
}

/// Writes the name of a node. An unknown node gets an invalid name, which reading rejects.
pub fn node_value(node: NodeId, cluster: &Topology) -> Value {
    cluster.names.get(node.index()).map_or_else(|| json!(node.to_string()), |name| json!(name))
}

/// Writes the names of nodes as a list.
pub fn nodes_value(nodes: &[NodeId], cluster: &Topology) -> Value {
    nodes.iter().map(|&node| node_value(node, cluster)).collect()
}

/// Writes the name of a region, or an invalid name like `node_value`.
pub fn region_value(region_index: usize, cluster: &Topology) -> Value {
    let region = cluster.regions.get(region_index);
    region.map_or_else(|| json!(format!("region#{region_index}")), |region| json!(region.name))
}

pub fn write(target: &Target, cluster: &Topology) -> Value {
    match target {
        Target::Node(node) => node_value(*node, cluster),
        Target::Region(region) => region_value(*region, cluster),
        Target::List(targets) => targets.iter().map(|target| write(target, cluster)).collect(),
        Target::LeaderOf(among) => json!({ "leader": write(among, cluster) }),
        Target::FollowerOf(among) => json!({ "follower": write(among, cluster) }),
        Target::Role(index) => json!(cluster.roles.get(*index as usize).map(|role| &role.name)),
        role => {
            let (name, ..) = ROLES
                .iter()
                .find(|(_, known, _)| known == role)
                .expect("every other target is a role");
            json!(name)
        }
    }
}

/// A node that is in both targets, if that is known before the run.
pub fn common_node(first: &Target, second: &Target, cluster: &Topology) -> Option<NodeId> {
    let first = first.nodes(cluster)?;
    let second = second.nodes(cluster)?;
    first.into_iter().find(|node| second.contains(node))
}
