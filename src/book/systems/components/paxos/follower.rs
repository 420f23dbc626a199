//! The follower: accepts the leader's proposals, and learns what is chosen.
//!
//! The *host* is the node that contains Paxos and applies the chosen values. `self.rules` holds the
//! rules that an ablation may replace; by default they are those of the paper.

use std::rc::Rc;

use elara_base::claim::agreement::Agreement;
use elara_base::claim::{Claim, RoleEvent};
use elara_base::node::disk::{DiskError, DiskResult};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_patterns::paxos::BallotNumber;
use elara_patterns::replicated_log::Position;

use crate::components::engine::{Command, Output};
use crate::components::paxos::acceptors::HostSnapshot;
use crate::components::paxos::messages::{
    AcceptRequest, AcceptResponse, PaxosMessage, SnapshotRequest,
};
use crate::components::paxos::options::PhaseOne;
use crate::components::paxos::{Ctx, Paxos};

impl<C: Command> Paxos<C> {
    /// Phase 2b: accepts the values, unless a higher ballot was promised, and syncs them before it
    /// responds. Then learns what is chosen.
    pub(super) fn on_accept_request(
        &mut self,
        from: NodeId,
        request: &AcceptRequest<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let chosen = self.chosen.get();
        let Some(ballot) = self.follow_leader(from, request.ballot, ctx)? else { return Ok(()) };

        // Accept the values, except in slots that are known to be chosen. `first` is the slot that
        // the request names; only an ablation uses `first_free` instead.
        let first_free = self.acceptors.accepted_through(chosen, ballot).next();
        let first = (self.rules.first_slot)(request.first, first_free);
        let skipped = chosen.next().0.saturating_sub(first.0) as usize;
        if skipped < request.values.len() {
            let first = LogIndex(first.0 + skipped as u64);
            self.acceptors.accept(ballot, first, &request.values[skipped..], ctx.machine())?;
            self.acceptors.make_durable(ctx.machine())?;
        }

        let through = self.acceptors.accepted_through(chosen, ballot);
        let sent = self.me.time(ctx.now());
        let response =
            AcceptResponse { ballot: request.ballot, round: request.round, through, sent };
        ctx.send(from, PaxosMessage::Accepted(response));

        // For a chosen slot, a leader can only propose the chosen value. So a value that this node
        // accepted from the leader, in a slot through `request.chosen`, is the chosen one.
        self.learn_through((self.rules.follower_chosen)(request.chosen, through), ctx);

        // For reads with bounded staleness: a follower that has caught up is as fresh as the
        // leader. `since` is a time on this node's clock, so a restart makes it void.
        if let Some(since) = request.fresh_since
            && since.incarnation == self.me.incarnation
            && self.chosen.get() >= request.chosen
        {
            self.me.outputs.push_back(Output::Fresh(since.at));
        }
        Ok(())
    }

    /// Follows a leader, and returns the ballot for its proposals; `None` if a higher one was
    /// promised and the leader was rejected.
    fn follow_leader(
        &mut self,
        leader: NodeId,
        ballot: BallotNumber,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Option<BallotNumber>, DiskError> {
        let promised = self.acceptors.promised();
        // Only an ablation skips phase 1. Then any node but a leader accepts lower ballots too.
        let ignores_promises = self.rules.phase_one == PhaseOne::Skipped && self.leader.is_none();
        if ballot < promised && !ignores_promises {
            self.reject(leader, ctx);
            return Ok(None);
        }

        self.adopt_ballot(ballot, ctx)?;
        self.change_role(RoleEvent::HeardLeader(leader), ctx);
        self.report_role_and_leader(ctx);
        self.pre_votes.clear();
        self.me.on_leader_contact(ctx);
        Ok(Some(ballot.max(promised)))
    }

    /// The accepted values through `chosen` are chosen: gives them to the host, in order.
    pub(super) fn learn_through(&mut self, chosen: LogIndex, ctx: &mut Ctx<'_, C>) {
        let first = self.chosen.get().next();
        let Some(index) = self.chosen.advance(chosen) else { return };
        ctx.claim(Claim::Commit { index });

        for index in (first.0..=index.0).map(LogIndex) {
            let proposal =
                self.acceptors.accepted(index).expect("only accepted values are learned");
            let payload = proposal.value.clone();
            let generation = self.acceptors.generation(proposal.ballot);
            ctx.claim(Agreement::Chosen { instance: index.0, value: payload.digest() });
            self.me.outputs.push_back(Output::Committed(Position { generation, index }, payload));
        }
    }

    /// Saves the host's state after the chosen slots, and discards the values of these slots,
    /// except for the last `log_kept`.
    pub(super) fn take_snapshot(&mut self, bytes: Rc<[u8]>, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let slot = self.chosen.get();
        let discard_through = LogIndex(slot.0.saturating_sub(self.me.options.log_kept));
        self.store_snapshot(HostSnapshot { slot, bytes }, discard_through, ctx)
    }

    /// Writes a snapshot to disk, and discards the values through the slot `discard_through`.
    fn store_snapshot(
        &mut self,
        snapshot: HostSnapshot,
        discard_through: LogIndex,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        self.acceptors.save_snapshot(&snapshot, discard_through, ctx.machine())?;
        ctx.claim(self.snapshot_claim(&snapshot));
        self.snapshot = Some(snapshot);
        Ok(())
    }

    pub(super) fn snapshot_claim(&self, snapshot: &HostSnapshot) -> Claim {
        Claim::Snapshot {
            index: snapshot.slot,
            generation: self.current_generation(),
            state: Digest::of(&snapshot.bytes[..]),
        }
    }

    /// Installs the leader's snapshot, because the leader has discarded the values that this node
    /// lacks.
    pub(super) fn on_snapshot_request(
        &mut self,
        from: NodeId,
        request: SnapshotRequest,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let SnapshotRequest { ballot, round, slot, state } = request;
        if self.follow_leader(from, ballot, ctx)?.is_none() {
            return Ok(());
        }

        if slot > self.chosen.get() {
            self.store_snapshot(HostSnapshot { slot, bytes: Rc::clone(&state) }, slot, ctx)?;
            ctx.cover("paxos.snapshot-installed");
            ctx.claim(Agreement::CaughtUp { through: slot.0 });
            self.chosen.advance(slot);
            self.me.outputs.push_back(Output::Restored(slot, state));
        }

        let through = self.acceptors.accepted_through(self.chosen.get(), ballot);
        let sent = self.me.time(ctx.now());
        ctx.send(from, PaxosMessage::Accepted(AcceptResponse { ballot, round, through, sent }));
        Ok(())
    }
}
