//! The state of a transaction at its coordinator.
//!
//! ```text
//! reads only:  Read --> answer
//! otherwise:   Prepare --all say yes--> Decide --commit--> CommitWait --> answer, Finish
//!                 |                       |
//!                 |                       +--abort--> answer, Finish
//!                 +--a no, or a timeout--> answer, Finish
//! ```
//!
//! After a timeout in `Decide` the outcome is unknown, so the coordinator neither commits nor
//! aborts.
//!
//! An administrator's request to place partitions has only one phase, `Place`.

use elara_base::history::Value;
use elara_base::node::Request;
use elara_base::node::note::Note;
use elara_base::primitives::ids::{Generation, GroupId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;
use elara_patterns::hybrid_clock::HybridTime;
use elara_patterns::two_phase_commit::Coordinator;

use crate::txn_kv::command::{Access, Results, TransactionId, TxnCommand};

/// The phase of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The groups read the snapshot at the time when the transaction began.
    Read,
    /// The groups lock the keys, and vote.
    Prepare,
    /// The group with the lowest id logs the decision. `Some` proposes to commit with this
    /// timestamp, `None` to abort.
    Decide(Option<HybridTime>),
    /// The transaction is committed, but hidden until its timestamp has passed on every clock.
    CommitWait,
    /// The groups apply the decision. After a commit, the group that logged the decision finishes
    /// last, because the others may still look it up.
    Finish(Option<HybridTime>),
    /// The first group logs a new partition table.
    Place {
        /// The groups that get the partitions.
        groups: Vec<GroupId>,
        /// The epoch of the table that the coordinator saw.
        after: Generation,
    },
    /// The groups execute their parts at once. Without two-phase commit, this is the only phase.
    Execute,
}

/// A transaction that this node coordinates.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The client that waits; `None` if it has its answer, or if another node began the
    /// transaction.
    pub client: Option<Request>,
    /// The accesses, by the group that has their keys.
    pub accesses: SortedMap<GroupId, Vec<Access>>,
    /// Its phase.
    pub phase: Phase,
    /// The coordinator's side of two-phase commit: it knows the groups that have not yet responded
    /// in this phase.
    pub coordinator: Coordinator<GroupId>,
    /// The results so far.
    pub results: SortedMap<u64, Value>,
    /// When the unanswered requests are retried.
    pub retry_at: LocalTime,
    /// When this node gives up. The groups then find the decision without it.
    pub deadline: LocalTime,
}

impl Transaction {
    /// A transaction that enters its first phase.
    #[must_use]
    pub fn new(
        client: Option<Request>,
        accesses: SortedMap<GroupId, Vec<Access>>,
        phase: Phase,
        deadline: LocalTime,
    ) -> Self {
        let mut transaction = Self {
            client,
            accesses,
            phase: phase.clone(),
            coordinator: Coordinator::new([]),
            results: SortedMap::new(),
            retry_at: LocalTime::ZERO,
            deadline,
        };
        transaction.enter(phase);
        transaction
    }

    /// Begins the next phase, without any answers.
    pub fn enter(&mut self, phase: Phase) {
        let groups = self.accesses.keys().copied();
        // The first group has the decision, so it finishes a commit after the others.
        self.coordinator = match phase {
            Phase::Decide(_) => Coordinator::new(groups.take(1)),
            Phase::CommitWait => Coordinator::new([]),
            Phase::Finish(Some(_)) if self.accesses.len() > 1 => Coordinator::new(groups.skip(1)),
            Phase::Read
            | Phase::Prepare
            | Phase::Execute
            | Phase::Finish(_)
            | Phase::Place { .. } => Coordinator::new(groups),
        };
        self.phase = phase;
    }

    /// Moves on to the *decider*, the group that logged the decision, which finishes a commit after
    /// all others. Call this when all awaited groups have finished; `last` responded last. Returns
    /// whether the decider must still finish.
    pub fn advance_to_decider(&mut self, last: GroupId) -> bool {
        let decider = self.accesses.keys().next().copied();
        let is_decider_left = matches!(self.phase, Phase::Finish(Some(_))) && decider != Some(last);
        self.coordinator = Coordinator::new(decider);
        is_decider_left
    }

    /// Records the results of a group. Returns whether all groups have responded.
    pub fn record_response(&mut self, group: GroupId, results: Results) -> bool {
        self.results.extend(results);
        self.coordinator.on_response(&group)
    }

    /// A note if the coordinator gives up now, after some groups have executed their parts without
    /// a vote.
    #[must_use]
    pub fn note_on_partial_execution(&self) -> Option<Note> {
        if self.phase != Phase::Execute {
            return None;
        }

        let has_responded =
            |group: &&GroupId| self.coordinator.missing().all(|missing| missing != *group);
        let done = self.accesses.keys().find(has_responded)?;
        let missing = self.coordinator.missing().next()?;
        let note =
            Note::from(format!("gives up a transaction whose part in {missing} is not confirmed"));
        Some(note.contradicted_by(format!("{done} has applied its part already")))
    }

    /// The command for a group in this phase. It is idempotent.
    #[must_use]
    pub fn command_for(&self, transaction: TransactionId, group: GroupId) -> TxnCommand {
        let accesses = || self.accesses.get(&group).cloned().unwrap_or_default();
        match &self.phase {
            Phase::Read => TxnCommand::Read { at: transaction.began, accesses: accesses() },
            Phase::Prepare => {
                let participants = self.accesses.keys().copied().collect();
                TxnCommand::Prepare { transaction, accesses: accesses(), participants }
            }
            Phase::Execute => TxnCommand::Execute { transaction, accesses: accesses() },
            Phase::Decide(commit) => TxnCommand::Decide {
                transaction,
                commit: *commit,
                request: self.client.as_ref().map(|client| client.id),
            },
            Phase::Finish(commit) => TxnCommand::Finish { transaction, commit: *commit },
            Phase::Place { groups, after } => {
                TxnCommand::Place { groups: groups.clone(), after: *after }
            }
            Phase::CommitWait => unreachable!("a commit wait sends no requests"),
        }
    }
}
