//! The rules of Paxos that an ablation (a run with a pattern switched off) may replace.
//! [`Rules::default`] is Paxos with all patterns.

use elara_base::primitives::ids::LogIndex;

use crate::components::storage::{LogRules, WritePolicy};

/// How a candidate becomes the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PhaseOne {
    /// It needs promises first, and acceptors reject lower ballots.
    Promises,
    /// It proposes at once, and acceptors accept every proposal.
    Skipped,
}

/// The leader's proposal for a slot in which a value was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnAcceptedValue {
    /// The accepted value, which may be chosen.
    Adopt,
    /// A new value, which may overwrite a chosen one.
    ProposeOwn,
}

/// How an acceptor handles requests that arrive during a disk write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concurrency {
    /// It finishes each request before the next.
    Sequential,
    /// It handles each prepare request in its own task, which reads the state first and responds
    /// after its write.
    TaskPerRequest,
}

/// The rules of the protocol.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// How a candidate becomes the leader.
    pub phase_one: PhaseOne,
    /// The leader's proposal for a slot in which a value was accepted.
    pub on_accepted_value: OnAcceptedValue,
    /// When promises become durable.
    pub promise_writes: WritePolicy,
    /// How an acceptor handles requests that arrive during a disk write.
    pub concurrency: Concurrency,
    /// The number of acceptors of which a quorum is the majority, given the number of nodes.
    pub acceptors: fn(usize) -> usize,
    /// The slot in which a follower accepts the first value of a request, given the slot in the
    /// request and its first free one.
    pub first_slot: fn(LogIndex, LogIndex) -> LogIndex,
    /// The last slot that a follower applies, given the leader's last chosen slot and the last one
    /// that it has accepted.
    pub follower_chosen: fn(LogIndex, LogIndex) -> LogIndex,
    /// The read index of a leader, given the last slot that may be chosen and its last proposal.
    pub read_index: fn(LogIndex, LogIndex) -> LogIndex,
    /// When accepted proposals become durable, and which may be deleted.
    pub log: LogRules,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            phase_one: PhaseOne::Promises,
            on_accepted_value: OnAcceptedValue::Adopt,
            promise_writes: WritePolicy::WriteThrough,
            concurrency: Concurrency::Sequential,
            acceptors: |nodes| nodes,
            first_slot: |requested, _| requested,
            follower_chosen: Ord::min,
            read_index: |chosen, _| chosen,
            log: LogRules::default(),
        }
    }
}
