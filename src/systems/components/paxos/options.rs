//! The rules of Paxos that an ablation (a run with a pattern switched off) may replace. [`Rules::default`] is Paxos with all
//! patterns.

use crate::components::storage::WritePolicy;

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
    /// It handles each prepare request in its own task, which reads the state first and responds after its write.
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
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            phase_one: PhaseOne::Promises,
            on_accepted_value: OnAcceptedValue::Adopt,
            promise_writes: WritePolicy::WriteThrough,
            concurrency: Concurrency::Sequential,
        }
    }
}
