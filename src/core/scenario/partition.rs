//! Partitions: which links are affected, and how.

use elara_base::primitives::ids::NodeId;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{Partition, PartitionMode, PartitionShape, Target};
use serde_json::{Value, json};

use crate::codec::{Codec, Named, POSITIVE_DURATION, names, read_named, write_named};
use crate::distribution::DISTRIBUTION;
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::keys::{Context, Keys};
use crate::schema::{self, reference};
use crate::target::{self, TARGET};
use crate::values::{non_empty_list_of, one_of};

pub fn keys(partition: &mut Partition, keys: &mut Keys<'_>) {
    keys.key("partition", "the sides that cannot reach each other, or another form")
        .required(&mut partition.shape, SHAPE);
    keys.key(
        "mode",
        "messages are lost (`cut`, the default), held until the end (`stalled`) or slowed",
    )
    .defaulted(&mut partition.mode, MODE);
    keys.key("flapping", "it is on for this time, then off for the same time, and so on")
        .optional(&mut partition.flapping, POSITIVE_DURATION);
    keys.key("in-flight", "whether messages in flight when it begins are lost too; default `lost`")
        .defaulted(&mut partition.keeps_in_flight, IN_FLIGHT);
}

const SHAPE: Codec<PartitionShape> = Codec::new(
    || {
        schema::any_of([
            schema::with_description(schema::list(&reference("target")), SIDES_ABOUT),
            schema::with_description(schema::one_of(&names::<PartitionShape>()), RANDOM_ABOUT),
            schema::variant(ISOLATE),
            schema::variant(ONE_WAY),
            schema::variant(BRIDGE),
            schema::variant(PAIRS),
        ])
    },
    read_shape,
    write_shape,
);

const MODE: Codec<PartitionMode> = Codec::new(
    || schema::any_of([schema::one_of(&names::<PartitionMode>()), schema::variant(SLOWED)]),
    read_mode,
    |mode, cluster| match mode {
        PartitionMode::Slowed(delay) => json!({ "delay": (DISTRIBUTION.write)(delay, cluster) }),
        mode => write_named(mode),
    },
);

const IN_FLIGHT: Codec<bool> = Codec::new(
    || schema::one_of(&["lost", "kept"]),
    |json, _| {
        let word = one_of("fate of messages in flight", vec!["lost", "kept"])(json)?;
        Ok(word == "kept")
    },
    |kept, _| json!(if *kept { "kept" } else { "lost" }),
);

const SIDES_ABOUT: &str = "The sides. A list of nodes contains no clients: they still reach every \
    side. A region contains the clients near it.";
const RANDOM_ABOUT: &str =
    "Two random sides; each node reaches a different majority; or one of Jepsen's usual shapes.";

const ISOLATE: Variant = Variant::new(
    "isolate",
    || reference("target"),
    "the nodes to cut off",
    "The target reaches no other node and no client, so no client sees its answers. To keep the \
     clients connected, write sides: [[\"n1\"], [\"n2\", \"n3\"]].",
);

const ONE_WAY: Variant = Variant::new(
    "one-way",
    || schema::of_keys(|keys| direction_keys(&mut Target::All, &mut Target::All, keys)),
    "the direction that is cut",
    "No message passes from the first to the second; the opposite direction works.",
);

const BRIDGE: Variant = Variant::new(
    "bridge",
    || reference("target"),
    "the node that reaches both halves; `any` draws one",
    "Two halves that are only connected by this node.",
);

const PAIRS: Variant = Variant::new(
    "pairs",
    || schema::non_empty_list(&schema::pair(&reference("name"))),
    "the pairs of nodes",
    "These pairs only, both ways.",
);

const SLOWED: Variant = Variant::new(
    "delay",
    || reference("distribution"),
    "how much longer a message takes",
    "Messages take longer.",
);

fn direction_keys(from: &mut Target, to: &mut Target, keys: &mut Keys<'_>) {
    keys.object("the direction", "The senders and the receivers.");
    keys.key("from", "the senders").required(from, TARGET);
    keys.key("to", "the receivers").required(to, TARGET);
    keys.check(|json, context| reject_overlap(json, from, to, context.cluster()));
}

/// The shapes without parameters.
impl Named for PartitionShape {
    const TYPE_NAME: &'static str = "form of a partition";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("random-sides", Self::RandomSides),
        ("ring-majority", Self::RingMajority),
        ("random-shape", Self::RandomShape),
    ];
}

/// The modes without parameters.
impl Named for PartitionMode {
    const TYPE_NAME: &'static str = "mode of a partition";
    const NAMES: &'static [(&'static str, Self)] =
        &[("cut", Self::Cut), ("stalled", Self::Stalled)];
}

fn read_mode(json: &Json, context: &Context<'_>) -> Decoded<PartitionMode> {
    if json.is_object() {
        let (_, value) = variant(json, "the mode", &[SLOWED])?;
        return (DISTRIBUTION.read)(value, context).map(PartitionMode::Slowed);
    }
    read_named(json)
}

fn read_shape(json: &Json, context: &Context<'_>) -> Decoded<PartitionShape> {
    let cluster = context.cluster();
    match &json.content {
        JsonContent::List(items) => read_sides(json, items, cluster),
        JsonContent::Text(name) => read_named(json).map_err(|problem| {
            // The user may have named a single side.
            let is_target = target::read(cluster)(json).is_ok();
            let hint = format!("write {{ \"isolate\": \"{name}\" }} to cut it off from the others");
            if is_target { problem.hint(hint) } else { problem }
        }),
        JsonContent::Object(_) => read_variant(json, context),
        _ => Err(Problem::expected(json, "the sides of the partition, or another form")),
    }
}

/// Reads a shape that is written as an object, such as `{ "isolate": "n1" }`.
fn read_variant(json: &Json, context: &Context<'_>) -> Decoded<PartitionShape> {
    let cluster = context.cluster();
    let (name, value) = variant(json, "the partition", &[ISOLATE, ONE_WAY, BRIDGE, PAIRS])?;
    match name {
        "isolate" => target::read(cluster)(value).map(PartitionShape::Isolate),
        "bridge" => target::read(cluster)(value).map(PartitionShape::Bridge),
        "pairs" => {
            non_empty_list_of(|json| read_pair(json, cluster))(value).map(PartitionShape::Pairs)
        }
        "one-way" => {
            let mut from = Target::All;
            let mut to = Target::All;
            Keys::read(value, context, |keys| direction_keys(&mut from, &mut to, keys))?;
            Ok(PartitionShape::OneWay(from, to))
        }
        other => unreachable!("{other} is not a shape of a partition"),
    }
}

fn read_sides(json: &Json, items: &[Json], cluster: &Topology) -> Decoded<PartitionShape> {
    let sides: Vec<Target> = items.iter().map(target::read(cluster)).collect::<Decoded<_>>()?;
    if sides.len() < 2 {
        let problem = format!("a partition has at least two sides, found {}", sides.len());
        let hint = "add a side, or write {\"isolate\": ...} to cut one off from everybody";
        return Err(Problem::at(json, problem).hint(hint));
    }

    for (index, side) in sides.iter().enumerate() {
        for earlier in &sides[..index] {
            reject_overlap(&items[index], earlier, side, cluster)?;
        }
    }
    Ok(PartitionShape::Sides(sides))
}

/// Rejects two sides that have a node in common.
fn reject_overlap(json: &Json, first: &Target, second: &Target, cluster: &Topology) -> Decoded<()> {
    match target::common_node(first, second, cluster) {
        None => Ok(()),
        Some(node) => {
            let problem = format!("the node `{}` would be cut from itself", cluster.name(node));
            Err(Problem::at(json, problem).hint("name each node on one side only"))
        }
    }
}

/// Reads the names of two different nodes. For other targets, such as `leader` or a region, the
/// error shows how to write them as the sides of a partition.
fn read_pair(json: &Json, cluster: &Topology) -> Decoded<(NodeId, NodeId)> {
    let nodes = non_empty_list_of(target::read_node(cluster))(json).map_err(|problem| {
        let Ok(targets) = non_empty_list_of(target::read(cluster))(json) else { return problem };
        let sides = write_shape(&PartitionShape::Sides(targets), cluster);
        problem.hint(format!(
            "write the pair as two sides, in a fault of its own: \"partition\": {sides}"
        ))
    })?;

    match nodes.as_slice() {
        &[a, b] if a != b => Ok((a, b)),
        &[a, _] => {
            let problem = format!("the node `{}` would be cut from itself", cluster.name(a));
            Err(Problem::at(json, problem).hint("a pair is two nodes"))
        }
        other => {
            let problem = format!("expected a pair of nodes, found {}", other.len());
            Err(Problem::at(json, problem))
        }
    }
}

fn write_shape(shape: &PartitionShape, cluster: &Topology) -> Value {
    let target = |target: &Target| target::write(target, cluster);
    match shape {
        PartitionShape::Sides(sides) => sides.iter().map(target).collect(),
        PartitionShape::Isolate(nodes) => json!({ "isolate": target(nodes) }),
        PartitionShape::OneWay(from, to) => {
            let keys =
                |keys: &mut Keys<'_>| direction_keys(&mut from.clone(), &mut to.clone(), keys);
            json!({ "one-way": Keys::write(cluster, keys) })
        }
        PartitionShape::Bridge(nodes) => json!({ "bridge": target(nodes) }),
        random @ (PartitionShape::RandomSides
        | PartitionShape::RingMajority
        | PartitionShape::RandomShape) => write_named(random),
        PartitionShape::Pairs(pairs) => {
            let pair = |&(a, b): &(NodeId, NodeId)| {
                json!([target::node_value(a, cluster), target::node_value(b, cluster)])
            };
            json!({ "pairs": pairs.iter().map(pair).collect::<Value>() })
        }
    }
}
