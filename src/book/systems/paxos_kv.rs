//! paxos-kv: the key-value store of [`raft_kv`](crate::raft_kv), on Paxos.
//!
//! State machine, sessions, clients and reads are the same components; only the engine differs.
//! This folder contains the description of the system, and its ablations.

pub mod ablations;
pub mod description;

use crate::components::key_value::{KeyValue, Update};
use crate::components::paxos::options::Rules;
use crate::components::paxos::{Paxos, PaxosSettings};
use crate::components::replicated::sessions::{SessionCommand, Sessions};
use crate::components::replicated::{Replicated, ServiceSettings};
use crate::options::ServiceParts;

/// The engine of paxos-kv.
pub type Engine = Paxos<SessionCommand<Update>>;

/// A node of paxos-kv.
pub type PaxosKv = Replicated<Engine, Sessions<KeyValue>>;

/// The settings of a node of paxos-kv.
pub type Settings = ServiceSettings<PaxosSettings, Sessions<KeyValue>>;

/// The rules that an ablation may replace.
#[derive(Clone, Copy, Default)]
pub struct Parts {
    /// The rules of Paxos.
    pub paxos: Rules,
    /// The rules of the service.
    pub service: ServiceParts,
}
