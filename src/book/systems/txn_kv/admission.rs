//! Admission control: retries add no work, and a leader with a backlog starts nothing new.
//!
//! Otherwise one slow moment is enough for a permanent outage. Late answers cause retries, each
//! retry becomes a log entry, and so answers get later still, until none meets its deadline. This
//! is a *metastable failure*: Bronson et al., *Metastable Failures in Distributed Systems* (2021).

use elara_base::node::Request;
use elara_base::node::disk::DiskResult;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::time::LocalTime;

use crate::components::group::GroupInput;
use crate::txn_kv::command::{TransactionId, TxnCommand};
use crate::txn_kv::{Ctx, TxnKv};

/// A coordinator that waits for the result of a command.
pub(super) struct Waiter {
    pub coordinator: NodeId,
    pub id: TransactionId,
    command_digest: u64,
    since: LocalTime,
}

impl TxnKv {
    /// Begins a transaction, unless one is running for an earlier attempt of this request.
    pub(super) fn admit_request(&mut self, request: Request, ctx: &mut Ctx<'_>) -> DiskResult {
        for running in self.transactions.values_mut().filter_map(|txn| txn.client.as_mut()) {
            if running.id == request.id {
                // The reply goes to the latest attempt.
                running.token = request.token;
                return Ok(());
            }
        }
        self.begin(request, ctx)
    }

    /// Proposes a command to a group. It is dropped if it is proposed already, or if it is new work
    /// and the group has a backlog. The coordinator retries until its deadline.
    pub(super) fn admit_command(
        &mut self,
        coordinator: NodeId,
        id: TransactionId,
        group: GroupId,
        command: TxnCommand,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let now = ctx.now();
        let command_digest = Digest::of(&command);
        let replica = &self.groups[group.0 as usize];

        let is_proposed = replica.waiters().any(|other| {
            other.coordinator == coordinator
                && other.id == id
                && other.command_digest == command_digest
        });
        let oldest = replica.waiters().next();
        let has_backlog =
            oldest.is_some_and(|oldest| now.since(oldest.since) > self.settings.retry_interval());

        // Shed only new requests of clients. Most other commands finish transactions and moves,
        // whose keys are unavailable until then.
        let is_new_work = matches!(
            command,
            TxnCommand::Read { .. } | TxnCommand::Prepare { .. } | TxnCommand::Place { .. }
        );
        if is_proposed || (has_backlog && is_new_work) {
            return Ok(());
        }

        let waiter = Waiter { coordinator, id, command_digest, since: now };
        self.handle_group(group, GroupInput::Execute(command, waiter), ctx)
    }
}
