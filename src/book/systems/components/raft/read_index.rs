//! Linearizable reads without a log entry (§8; dissertation §6.4).
//!
//! The leader uses its commit index, or the index of its no-op if that is higher: earlier leaders
//! may have acknowledged entries that it does not know to be committed. A round of heartbeats that
//! starts now proves that it still leads. A follower requests this index from the leader. The host
//! serves the read when it has applied the index.

use elara_base::node::disk::DiskResult;
use elara_patterns::follower_reads::Round;

use crate::components::engine::Command;
use crate::components::leadership_proof::PendingRead;
use crate::components::raft::progress::Progress;
use crate::components::raft::{Ctx, Raft};

impl<C: Command> Raft<C> {
    /// Handles a read. The leader starts a round, unless other reads wait for one already.
    pub(super) fn handle_read(&mut self, read: PendingRead, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let index = (self.rules.read_index)(self.commit.get(), self.log.last_index());
        let Some(leader) = &mut self.leader else {
            self.me.forward_read(read, ctx);
            return Ok(());
        };

        let wants_round = leader.proof.add_read(index.max(leader.no_op_index), read);
        if wants_round { self.send_heartbeats(ctx) } else { Ok(()) }
    }

    /// Answers the reads whose round a majority has acknowledged, and starts the next round if
    /// other reads need it.
    pub(super) fn advance_reads(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        if self.leader.as_ref().is_none_or(|leader| leader.proof.is_settled()) {
            return Ok(());
        }

        let Some(proven) = self.proven_round(ctx) else { return Ok(()) };
        let Some(leader) = &mut self.leader else { return Ok(()) };

        // The commit index covers the entries of earlier leaders once the no-op is committed.
        let is_current = self.commit.get() >= leader.no_op_index;
        let wants_round = self.me.serve_reads(&mut leader.proof, proven, is_current, ctx);
        if wants_round { self.send_heartbeats(ctx) } else { Ok(()) }
    }

    /// The last round that a majority has acknowledged. A response proves that its sender had not
    /// voted for a newer leader when it was sent.
    fn proven_round(&self, ctx: &Ctx<'_, C>) -> Option<Round> {
        let leader = self.leader.as_ref()?;
        self.quorum(ctx).quorum_position(|node| {
            if node == self.me.id {
                return leader.proof.round();
            }

            // The response of a node that has lost its votes proves nothing.
            let is_voter = leader.progress.get(&node).is_some_and(Progress::is_voter);
            if is_voter { leader.proof.acked_round(node) } else { Round(0) }
        })
    }
}
