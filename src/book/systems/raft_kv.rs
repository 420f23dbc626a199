//! raft-kv: a replicated key-value store with counters, compare-and-set, lists and sessions, on
//! Raft.
//!
//! It combines components: [`Raft`] replicates a log of commands, [`Replicated`] serves clients,
//! [`Sessions`] execute each request once, and [`KeyValue`] is the state machine. This folder
//! contains the description of the system, and its ablations.
//!
//! # A node without a majority
//!
//! Such a node refuses updates at once, and reports no leader. It does not increase its generation
//! (term), append to its log or write to its disk. It only sends pre-votes, less and less often. So
//! when the link heals, it does not disturb the current leader, and follows it after the first
//! heartbeat.

pub mod ablations;
pub mod description;

use crate::components::key_value::{KeyValue, Update};
use crate::components::raft::options::Rules;
use crate::components::raft::{Raft, RaftSettings};
use crate::components::replicated::sessions::{SessionCommand, Sessions};
use crate::components::replicated::{Replicated, ServiceSettings};
use crate::options::ServiceParts;

/// The engine of raft-kv.
pub type Engine = Raft<SessionCommand<Update>>;

/// A node of raft-kv.
pub type RaftKv = Replicated<Engine, Sessions<KeyValue>>;

/// The settings of a node of raft-kv.
pub type Settings = ServiceSettings<RaftSettings, Sessions<KeyValue>>;

/// The rules that an ablation may replace.
#[derive(Clone, Copy, Default)]
pub struct Parts {
    /// The rules of Raft.
    pub raft: Rules,
    /// The rules of the service.
    pub service: ServiceParts,
}
