//! The trigger of a fault: the key `upon`.

use elara_simulation::world::fault::{Fault, Trigger};
use serde_json::json;

use crate::codec::Codec;
use crate::entries::{Variant, variant};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};
use crate::named::{Named, names, read_named, write_named};
use crate::schema;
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

pub const TRIGGER: Codec<Trigger> = Codec::new(
    || schema::any_of([schema::one_of(&names::<Trigger>()), schema::variant(DISK_OPERATION)]),
    |json, _| read(json),
    |trigger, _| match trigger {
        Trigger::DiskOperation(nth) => json!({ "disk-operation": nth }),
        other => write_named(other),
    },
);

fn read(json: &Json) -> Decoded<Trigger> {
    if let JsonContent::Object(_) = json.content {
        let (_, nth) = variant(json, "the trigger", &[DISK_OPERATION])?;
        return count(1..=u64::MAX)(nth).map(Trigger::DiskOperation);
    }
    read_named(json)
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
