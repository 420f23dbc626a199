//! The shipped systems, built from patterns.
//!
//! A system sees only its [`Context`](elara_base::node::context::Context), not the simulated world
//! behind it. The rest of elara sees only its [`Description`].
//!
//! `raft-kv` stacks three components: `Replicated` executes each client request once, `Raft` agrees
//! on a log, and `Storage` keeps it on disk. `paxos-kv` replaces only the middle one. A node in
//! several consensus groups calls each through `Context::part`, which tags its claims with the
//! group. A system's `ablations.rs` has the naive designs that replace its patterns under
//! `--without`.
//!
//! To add a system, add its module here, and a row to `SYSTEMS`.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod components;
pub mod options;
mod ablations;
pub mod raft_kv;
pub mod paxos_kv;
pub mod lsm_store;
pub mod gossip_membership;
pub mod quorum_kv;
pub mod consistent_core;
pub mod partition_log;
pub mod txn_kv;

pub use elara_base::book::ShippedSystem;
use std::sync::{Arc, LazyLock};

use elara_base::node::host::{Host, NodeHost};
use elara_base::node::{Message, Node};
use elara_base::primitives::ids::NodeId;
use elara_base::system::{Description, ExplainedBy, SystemConfig};

use crate::components::every_node_orders::leaderless;

/// The systems, in the order of `elara list`. To add a system, add a folder and a row in this
/// table.
pub static SYSTEMS: LazyLock<Vec<ShippedSystem>> = LazyLock::new(|| {
    vec![
        ShippedSystem {
            description: Arc::new(raft_kv::description::description()),
            host: |config| {
                host_with_or_without_leader(
                    raft_kv::description::node,
                    |_, config| leaderless(raft_kv::description::settings(config)),
                    config,
                )
            },
        },
        ShippedSystem {
            description: Arc::new(paxos_kv::description::description()),
            host: |config| {
                host_with_or_without_leader(
                    paxos_kv::description::node,
                    |_, config| leaderless(paxos_kv::description::settings(config)),
                    config,
                )
            },
        },
        ShippedSystem {
            description: Arc::new(lsm_store::description::description()),
            host: |config| host(lsm_store::description::node, config),
        },
        ShippedSystem {
            description: Arc::new(gossip_membership::description::description()),
            host: |config| host(gossip_membership::description::node, config),
        },
        ShippedSystem {
            description: Arc::new(quorum_kv::description::description()),
            host: |config| host(quorum_kv::description::node, config),
        },
        ShippedSystem {
            description: Arc::new(consistent_core::description::description()),
            host: |config| host(consistent_core::description::node, config),
        },
        ShippedSystem {
            description: Arc::new(partition_log::description::description()),
            host: |config| {
                host_with_or_without_leader(
                    partition_log::description::node,
                    |_, _| partition_log::EveryNodeAppends::default(),
                    config,
                )
            },
        },
        ShippedSystem {
            description: Arc::new(txn_kv::description::description()),
            host: |config| host(txn_kv::description::node, config),
        },
    ]
});

/// The part of their descriptions that all these systems share.
fn base_description(name: &'static str) -> Description {
    Description {
        ships_with_elara: true,
        has_closed_names: true,
        explained_by: ExplainedBy::Claims,
        catalog: elara_patterns::PATTERNS,
        ..Description::new(name)
    }
}

/// Hosts `node`, or `leaderless_node` if the pattern Leader and Followers is off. That ablation
/// replaces the whole protocol, so its nodes have another type.
fn host_with_or_without_leader<N: Node<Message: Message>, L: Node<Message: Message>>(
    node: fn(NodeId, &SystemConfig) -> N,
    leaderless_node: fn(NodeId, &SystemConfig) -> L,
    config: SystemConfig,
) -> Box<dyn Host> {
    let is_leaderless = config.is_off(ablations::LEADER_AND_FOLLOWERS.name);
    if is_leaderless { host(leaderless_node, config) } else { host(node, config) }
}

fn host<N: Node<Message: Message>>(
    node: fn(NodeId, &SystemConfig) -> N,
    config: SystemConfig,
) -> Box<dyn Host> {
    Box::new(NodeHost::new(move |id| node(id, &config)))
}
