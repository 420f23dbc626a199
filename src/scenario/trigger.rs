//! The trigger of a fault: the key `upon`.

use elara_base::primitives::ids::NodeId;
use elara_simulation::world::fault::{Fault, Target, Trigger};
use serde_json::json;

use crate::codec::{Codec, ORDINAL, object, read_object, schema_of};
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::keys::{Context, Keys, Object};
use crate::named::{Named, names, read_named, write_named};
use crate::schema;
use crate::target::{self, read_node};
use crate::values::count;

/// The triggers without parameters.
impl Named for Trigger {
    const TYPE_NAME: &'static str = "trigger";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("commit", Self::Commit),
        ("election", Self::Election),
        ("leadership", Self::Leadership),
        ("recovery", Self::Recovery),
    ];
}

const DISK_OPERATION: Variant = Variant::new(
    "disk-operation",
    || schema::number("integer", 1, u64::MAX),
    "its number, from 1",
    "The k-th disk operation from `at` on, on the nodes that can be the target.",
);

const ACTION: Variant = Variant::new(
    "action",
    schema_of::<NodeAction>,
    "its node and its number",
    "The k-th disk operation, message or reply of one node, from `at` on.",
);

/// The value of the trigger `action`.
#[derive(Clone)]
struct NodeAction {
    node: NodeId,
    nth: u64,
}

impl Object for NodeAction {
    fn blank() -> Self {
        Self { node: NodeId(0), nth: 1 }
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        const NODE: Codec<NodeId> = Codec::new(
            || schema::reference("name"),
            |json, context| read_node(context.cluster())(json),
            |node, cluster| target::write(&Target::Node(*node), cluster),
        );
        keys.object("the action", "A disk operation, a message or a reply of a node.");
        keys.key("of", "the node").required(&mut self.node, NODE);
        keys.key("nth", "its number from `at` on, from 1").required(&mut self.nth, ORDINAL);
    }
}

pub const TRIGGER: Codec<Trigger> = Codec::new(
    || {
        let named = schema::one_of(&names::<Trigger>());
        schema::any_of([named, schema::variant(DISK_OPERATION), schema::variant(ACTION)])
    },
    read,
    |trigger, cluster| match *trigger {
        Trigger::DiskOperation(nth) => json!({ "disk-operation": nth }),
        Trigger::Action { node, nth } => {
            json!({ "action": (object().write)(&NodeAction { node, nth }, cluster) })
        }
        _ => write_named(trigger),
    },
);

fn read(json: &Json, context: &Context<'_>) -> Decoded<Trigger> {
    let JsonContent::Object(_) = json.content else { return read_named(json) };
    match variant(json, "the trigger", &[DISK_OPERATION, ACTION])? {
        (key, action) if key == ACTION.key => {
            let NodeAction { node, nth } = read_object(action, context)?;
            Ok(Trigger::Action { node, nth })
        }
        (_, nth) => count(1..=u64::MAX)(nth).map(Trigger::DiskOperation),
    }
}

/// Rejects the target `there` without a trigger, and a trigger for a fault that cannot wait.
pub fn check(json: &Json, fault: &Fault, trigger: Option<Trigger>) -> Decoded<()> {
    if trigger.is_none() && fault.targets().iter().any(|target| target.contains_trigger_node()) {
        let problem =
            "`there` is the node at which a trigger happened, but the fault has no trigger";
        let hint = "add one, such as \"upon\": \"commit\", or name another target";
        return Err(Problem::at(json, problem).hint(hint));
    }
    if trigger.is_some() && matches!(fault, Fault::Swizzle { .. }) {
        let problem = "a swizzle is many faults at different times and cannot wait for a trigger";
        return Err(Problem::at(json, problem).hint("leave `upon` out"));
    }
    Ok(())
}
