//! A group without the pattern *two-phase commit*: it executes its part of a transaction at once,
//! and nobody votes.

use elara_base::node::context::Machine;

use crate::txn_kv::command::{Access, TransactionId};
use crate::txn_kv::store::{ALREADY_FINISHED, CommandResult, Store};

impl Store {
    /// Prepares and commits this group's part in a single command.
    pub(super) fn execute_at_once(
        &mut self,
        id: TransactionId,
        accesses: &[Access],
        machine: &mut Machine<'_>,
    ) -> CommandResult {
        if self.transactions.has_ended(&id) {
            return ALREADY_FINISHED;
        }

        // No participants are listed, because nobody will have to recover this transaction.
        let executed = self.lock_and_execute(accesses, &[], machine);
        match self.record_vote(id, executed) {
            CommandResult::Yes(at, results) => {
                self.finish(id, Some(at), machine);
                CommandResult::Executed(at, results)
            }
            refusal => refusal,
        }
    }
}
