//! A client's request on its way through the groups that have its keys.
//!
//! ```text
//! reads only:  Read -----------------------------------------------------> answer
//! otherwise:   Prepare --all say yes--> Decide --> Hidden --clocks--> Finish
//!                 |                       |                   |
//!                 +--a no, or no answer---+--> Finish         +-> answer
//! ```
//!
//! An administrator's request to place partitions has only one phase, `Place`.

use crate::history::Value;
use crate::kernel::ids::{Generation, GroupId};
use crate::kernel::sorted::SortedMap;
use crate::kernel::time::LocalTime;
use crate::node::Request;
use crate::patterns::hybrid_clock::HybridTime;
use crate::patterns::two_phase_commit::Coordinator;
use crate::txn_kv::command::{Results, TransactionId, TransactionStep, TxnCommand};

/// The phase of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The groups read the snapshot at the time when the transaction began.
    Read,
    /// The groups promise that they can commit.
    Prepare,
    /// The first group logs the decision. The proposal is to commit at this time, or to abort.
    Decide(Option<HybridTime>),
    /// It is committed, and hidden until its time has passed on every clock.
    Hidden,
    /// The groups apply the decision. The group that logged it is last, because the others may need it until then.
    Finish(Option<HybridTime>),
    /// The first group logs that these groups get the partitions.
    Place {
        /// These groups.
        groups: Vec<GroupId>,
        /// The number of the table that the coordinator knows.
        after: Generation,
    },
}

/// A transaction that this node coordinates.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The client that waits; `None` if it has its answer, or if another node began the transaction.
    pub client: Option<Request>,
    /// The steps, by the group that has their keys.
    pub steps: SortedMap<GroupId, Vec<TransactionStep>>,
    /// Its phase.
    pub phase: Phase,
    /// The groups whose answers are missing in this phase.
    pub coordinator: Coordinator<GroupId>,
    /// The results so far.
    pub results: SortedMap<u64, Value>,
    /// When the requests to the missing groups are repeated.
    pub ask_again: LocalTime,
    /// When this node gives up. The groups then find the decision without it.
    pub deadline: LocalTime,
}

impl Transaction {
    /// A transaction that enters its first phase.
    #[must_use]
    pub fn new(
        client: Option<Request>,
        steps: SortedMap<GroupId, Vec<TransactionStep>>,
        phase: Phase,
        deadline: LocalTime,
    ) -> Self {
        let mut transaction = Self {
            client,
            steps,
            phase: phase.clone(),
            coordinator: Coordinator::new([]),
            results: SortedMap::new(),
            ask_again: LocalTime::ZERO,
            deadline,
        };
        transaction.enter(phase);
        transaction
    }

    /// Begins the next phase, without any answers.
    pub fn enter(&mut self, phase: Phase) {
        let all = self.steps.len();
        // The first group has the decision, so it finishes a commit after the others.
        let (first, count) = match phase {
            Phase::Decide(_) => (0, 1),
            Phase::Hidden => (0, 0),
            Phase::Finish(Some(_)) if all > 1 => (1, all),
            Phase::Read | Phase::Prepare | Phase::Finish(_) | Phase::Place { .. } => (0, all),
        };
        self.phase = phase;
        self.coordinator = Coordinator::new(self.steps.keys().copied().skip(first).take(count));
    }

    /// All groups of this phase have finished, `finished` as the last one. Returns whether the group with the decision must still
    /// finish.
    pub fn finish_last(&mut self, finished: GroupId) -> bool {
        let decider = self.steps.keys().next().copied();
        let is_left = matches!(self.phase, Phase::Finish(Some(_))) && decider != Some(finished);
        self.coordinator = Coordinator::new(decider);
        is_left
    }

    /// Takes in the results of a group. Returns whether all groups have answered.
    pub fn answered(&mut self, group: GroupId, results: Results) -> bool {
        self.results.extend(results);
        self.coordinator.on_response(&group)
    }

    /// The request to a group in this phase. It may be sent twice.
    #[must_use]
    pub fn question(&self, transaction: TransactionId, group: GroupId) -> TxnCommand {
        let steps = || self.steps.get(&group).cloned().unwrap_or_default();
        match &self.phase {
            Phase::Read => TxnCommand::Read { at: transaction.began, steps: steps() },
            Phase::Prepare => {
                let participants = self.steps.keys().copied().collect();
                TxnCommand::Prepare { transaction, steps: steps(), participants }
            }
            Phase::Decide(commit) => TxnCommand::Decide {
                transaction,
                commit: *commit,
                request: self.client.as_ref().map(|client| client.id),
            },
            Phase::Finish(commit) => TxnCommand::Finish { transaction, commit: *commit },
            Phase::Place { groups, after } => {
                TxnCommand::Place { groups: groups.clone(), after: *after }
            }
            Phase::Hidden => unreachable!("nobody is asked while a result is hidden"),
        }
    }
}
