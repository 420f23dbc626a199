//! The keys `drawn` and `setup-synced`. A swarm draws those settings of real servers that a
//! file does not state. A file that elara writes states all of them, so it needs the list.

use elara_base::system::deployment::Deployment;
use serde_json::json;

use crate::codec::{Codec, FLAG};
use crate::keys::Keys;
use crate::overrides::value_at;
use crate::schema;
use crate::values::{list_of, one_of};

/// The paths of the settings that a swarm can draw for real servers.
const DRAWABLE: [&str; 11] = [
    "setup-synced",
    "network.delay",
    "network.client-delay",
    "disk.sync",
    "clients.count",
    "workload.think",
    "workload.eager",
    "workload.keys",
    "workload.operations",
    "workload.timeout",
    "duration",
];

const DRAWN: Codec<Vec<&'static str>> = Codec::new(
    || schema::list(&schema::one_of(&DRAWABLE)),
    |json, _| list_of(one_of("key that can be drawn", DRAWABLE.to_vec()))(json),
    |keys, _| json!(keys),
);

/// Lists `setup-synced` and `drawn`. A swarm draws those settings that a file does not state. A
/// file that elara writes states all of them, so it needs the list `drawn`.
pub(super) fn swarm_keys(deployment: &mut Deployment, keys: &mut Keys<'_>) {
    keys.key("setup-synced", "whether all disks are synced at the end of the set-up")
        .omit_default(&mut deployment.is_setup_synced, FLAG);

    keys.check(|json, _| {
        let is_stated = |key: &str| value_at(json, key).is_some();
        deployment.drawn = DRAWABLE.into_iter().filter(|key| !is_stated(key)).collect();
        if is_stated("workload.clients") {
            deployment.drawn.retain(|key| *key != "clients.count");
        }
        Ok(())
    });
    keys.key("drawn", "the keys whose values a swarm draws; default: those that are not stated")
        .defaulted(&mut deployment.drawn, DRAWN);
}
