//! Elections: a candidate needs promises from a majority, for all slots at once (§3), to become the
//! leader.
//!
//! ```text
//!   election timeout      pre-vote won            promises of a majority
//!  ---------> pre-vote --------------> candidate ---------> leader
//!                ^                        with a new ballot, which it
//!                |                        first promises itself, durably
//!                +--- no majority responds: retry with longer timeouts
//! ```
//!
//! Paxos is safe with any number of proposers, but makes progress only with one. So a node starts
//! with a pre-vote: any node that has heard from a leader within the minimum election timeout
//! refuses. An isolated node that comes back does not disturb the leader. (The pre-vote is from
//! Ongaro's dissertation, 2014, §9.6; Paxos does not say how to choose the leader.)

use std::rc::Rc;

use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::note::Note;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::paxos::BallotNumber;

use crate::components::engine::Command;
use crate::components::paxos::messages::{AcceptedProposals, PaxosMessage};
use crate::components::paxos::options::{Concurrency, PhaseOne};
use crate::components::paxos::{Ctx, Paxos};

/// A promise that is being written while the acceptor handles other requests, with
/// [`Concurrency::TaskPerRequest`].
#[derive(Debug)]
pub(super) struct PendingPromise<C> {
    ticket: DiskTicket,
    to: NodeId,
    ballot: BallotNumber,
    /// The first requested slot, and the accepted proposals from there on at the time of the
    /// request.
    first: LogIndex,
    accepted: Rc<AcceptedProposals<C>>,
}

impl<C: Command> Paxos<C> {
    /// No leader was heard in time: starts a pre-vote.
    pub(super) fn on_election_timeout(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.change_role(RoleEvent::TimedOut, ctx);
        self.report_role_and_leader(ctx);

        // Wait longer next time if no majority responded to the last pre-vote.
        if !self.pre_votes.is_empty() {
            let majority_responded = self.pre_votes.len() >= self.quorum(ctx);
            self.me.back_off(majority_responded);
        }

        self.pre_votes = SortedMap::from([(self.me.id, true)]);
        let first = self.chosen.get().next();
        ctx.broadcast(&PaxosMessage::PreVote { first });
        self.me.reset_election_timer(ctx);
        self.count_pre_votes(ctx)
    }

    /// Grants a pre-vote if this node has no leader, and could promise the slots from `first` on:
    /// those that the sender does not know to be chosen.
    pub(super) fn on_pre_vote(&self, from: NodeId, first: LogIndex, ctx: &mut Ctx<'_, C>) {
        let granted = !self.me.has_leader(ctx.now()) && self.acceptors.has_all_from(first);
        if !granted {
            ctx.cover("paxos.pre-vote-refused");
        }

        let promised = self.acceptors.promised();
        ctx.send(from, PaxosMessage::PreVoteResponse { granted, promised });
    }

    /// Counts a pre-vote. It also notes the ballot that the sender has `promised`, so that this
    /// node's next ballot is higher.
    pub(super) fn on_pre_vote_response(
        &mut self,
        from: NodeId,
        granted: bool,
        promised: BallotNumber,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        self.highest_ballot = self.highest_ballot.max(promised);
        if self.pre_votes.is_empty() {
            return Ok(()); // a leader has appeared
        }

        self.pre_votes.insert(from, granted);
        self.count_pre_votes(ctx)
    }

    /// Starts phase 1 if a majority has granted the pre-vote, and this node still awaits a leader.
    fn count_pre_votes(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let granted = self.pre_votes.values().filter(|&&granted| granted).count();
        let may_win = granted >= self.quorum(ctx);
        if may_win && self.me.awaits_leader() { self.start_phase_one(ctx) } else { Ok(()) }
    }

    /// Phase 1a, for all slots that are not known to be chosen. The candidate writes its own
    /// promise to disk first, so it never reuses the ballot number (§2.5).
    fn start_phase_one(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let ballot = self.highest_ballot.max(self.acceptors.promised()).next_for(self.me.id);
        self.highest_ballot = ballot;

        self.change_role(RoleEvent::ElectionStarted, ctx);
        self.acceptors.promise(ballot, ctx.machine())?;
        self.report_role_and_leader(ctx);
        self.claim_promise(self.me.id, ballot, ctx);

        self.promises.clear();
        if self.rules.phase_one == PhaseOne::Skipped {
            // The ablation pretends that all nodes have promised, and have accepted nothing.
            self.promises = ctx.nodes().map(|node| (node, Rc::default())).collect();
            return self.become_leader(ctx);
        }

        let first = self.chosen.get().next();
        ctx.broadcast(&PaxosMessage::Prepare { ballot, first });
        self.me.reset_election_timer(ctx);

        // The candidate is an acceptor too, and counts its own promise.
        let accepted = Rc::new(self.acceptors.accepted_from(first));
        self.on_promise(self.me.id, ballot, accepted, ctx)
    }

    /// Phase 1b: durably promises the ballot, and reports the accepted proposals from the slot
    /// `first` on. It does neither if it has promised a higher ballot, or has discarded that slot.
    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        ballot: BallotNumber,
        first: LogIndex,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        if ballot < self.acceptors.promised() {
            self.reject(from, ctx);
            return Ok(());
        }
        if !self.acceptors.has_all_from(first) {
            return Ok(()); // the candidate is too far behind: its slots were discarded here
        }

        let accepted = Rc::new(self.acceptors.accepted_from(first));
        if self.rules.concurrency == Concurrency::TaskPerRequest
            && let Some(ticket) = self.acceptors.start_promise(ballot, ctx.machine())?
        {
            // The ablation responds when the write ends. By then, `accepted` may be out of date.
            let pending = PendingPromise { ticket, to: from, ballot, first, accepted };
            self.pending_promises.push(pending);
            return Ok(());
        }
        self.send_promise(from, ballot, accepted, ctx)
    }

    /// Makes a promise durable, and sends it.
    fn send_promise(
        &mut self,
        to: NodeId,
        ballot: BallotNumber,
        accepted: Rc<AcceptedProposals<C>>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        self.adopt_ballot(ballot, ctx)?;
        self.report_role_and_leader(ctx);
        self.claim_promise(to, ballot, ctx);
        ctx.send(to, PaxosMessage::Promise { ballot, accepted });
        Ok(())
    }

    fn claim_promise(&self, candidate: NodeId, ballot: BallotNumber, ctx: &mut Ctx<'_, C>) {
        ctx.claim(Claim::Vote { generation: self.acceptors.generation(ballot), candidate });
    }

    /// Sends the [`PendingPromise`] whose write has ended with this `ticket`, if there is one. It
    /// reports the accepted proposals from the time of the request, which may be out of date.
    pub(super) fn finish_promise(
        &mut self,
        ticket: DiskTicket,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let Some(index) = self.pending_promises.iter().position(|task| task.ticket == ticket)
        else {
            return Ok(());
        };

        let PendingPromise { to, ballot, first, accepted, .. } =
            self.pending_promises.remove(index);
        if self.acceptors.accepted_from(first) != *accepted {
            ctx.note(|| {
                Note::from(format!("tells {to} what it had accepted when {to} asked"))
                    .contradicted_by("it has accepted more since")
            });
        }

        if ballot > self.acceptors.promised() {
            self.change_role(RoleEvent::NewerGeneration, ctx);
            self.me.reset_election_timer(ctx);
        }
        self.acceptors.promise_in_memory(ballot);
        self.send_promise(to, ballot, accepted, ctx)
    }

    /// Promises a higher ballot, writes it to disk, and becomes a follower.
    pub(super) fn adopt_ballot(
        &mut self,
        ballot: BallotNumber,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        if ballot > self.acceptors.promised() {
            self.highest_ballot = self.highest_ballot.max(ballot);
            self.change_role(RoleEvent::NewerGeneration, ctx);
            self.pre_votes.clear();
            self.acceptors.promise(ballot, ctx.machine())?;
            self.me.reset_election_timer(ctx);
        }
        Ok(())
    }

    /// Rejects a proposer with a lower ballot than promised.
    pub(super) fn reject(&self, from: NodeId, ctx: &mut Ctx<'_, C>) {
        ctx.cover("paxos.outbid");
        ctx.send(from, PaxosMessage::Outbid { promised: self.acceptors.promised() });
    }

    /// An acceptor has promised a higher ballot: steps down. The next election uses a ballot above
    /// it.
    pub(super) fn on_outbid(&mut self, promised: BallotNumber, ctx: &mut Ctx<'_, C>) {
        self.highest_ballot = self.highest_ballot.max(promised);
        let is_proposer = matches!(self.me.role(), Role::Candidate | Role::Leader);
        if is_proposer && promised > self.acceptors.promised() {
            self.step_down(RoleEvent::NewerGeneration, ctx);
        }
    }

    /// Counts a promise for this candidate's ballot. With a majority, phase 1 is complete.
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        ballot: BallotNumber,
        accepted: Rc<AcceptedProposals<C>>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        if self.me.role() != Role::Candidate || ballot != self.acceptors.promised() {
            return Ok(());
        }

        self.promises.insert(from, accepted);
        if self.promises.len() < self.quorum(ctx) {
            return Ok(());
        }
        self.become_leader(ctx)
    }
}
