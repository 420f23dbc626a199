//! Elections (§5.2, §5.4.1), with a pre-vote that protects a healthy leader (dissertation §9.6).
//!
//! ```text
//!   election timeout      pre-vote won            vote won
//!  ---------> pre-vote --------------> candidate ---------> leader
//!                ^                        in a new generation; its own
//!                |                        vote is on disk first
//!                +--- no majority responds: retry with longer timeouts
//! ```
//!
//! A pre-vote changes no state. A node refuses it if it has heard from a leader within the minimum
//! election timeout, so an isolated node that comes back cannot depose a healthy leader. It refuses
//! a real vote for the same reason. But then a node with a higher generation rejects the leader,
//! while the others reject that node. To resolve this, a leader steps down when a response contains
//! a higher generation (raft-rs had this deadlock between pre-vote and check-quorum).
//!
//! A node that reaches no majority waits longer each time, up to four times its election timeout,
//! so a minority sends few messages.
//!
//! A *generation* is the paper's term. A *learner* is a node that has lost its disk, and may not
//! vote until it is readmitted. `self.rules` holds the rules that an ablation may replace.

use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::node::disk::DiskResult;
use elara_base::primitives::ids::{Generation, NodeId};
use elara_patterns::majority_quorum::{VoteReply, VoteResult};

use crate::components::engine::Command;
use crate::components::raft::messages::{RaftMessage, Vote, VoteRequest, VoteResponse};
use crate::components::raft::options::{ElectionStart, OnLeaderTimeout};
use crate::components::raft::{Ctx, Raft};

impl<C: Command> Raft<C> {
    /// No leader was heard in time: starts a pre-vote or an election (§5.2), if it may campaign.
    pub(super) fn on_election_timeout(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        if (self.rules.on_leader_timeout)(self.log.last()) == OnLeaderTimeout::Wait {
            return Ok(());
        }

        self.change_role(RoleEvent::TimedOut, ctx);
        self.report_role_and_leader(ctx);
        if !self.may_campaign() {
            return Ok(());
        }

        self.update_back_off(ctx);
        match self.rules.election_start {
            ElectionStart::PreVote => self.start_pre_vote(ctx)?,
            ElectionStart::Vote => self.start_election(ctx)?,
        }
        self.me.reset_election_timer(ctx);
        Ok(())
    }

    /// Increases the election timeout if no majority responded to the last election.
    fn update_back_off(&mut self, ctx: &Ctx<'_, C>) {
        if self.votes.is_empty() {
            return; // no earlier election is open
        }

        // A refusal is a response too.
        let responded = |node| {
            if self.votes.contains_key(&node) { VoteReply::Granted } else { VoteReply::Missing }
        };
        let majority_responded = self.quorum(ctx).tally(responded) == VoteResult::Won;
        self.me.back_off(majority_responded);
    }

    /// Whether a majority has granted the last request for votes or pre-votes.
    fn has_won_vote(&self, ctx: &Ctx<'_, C>) -> bool {
        let vote = |node| self.votes.get(&node).copied().unwrap_or(VoteReply::Missing);
        self.quorum(ctx).tally(vote) == VoteResult::Won
    }

    /// Asks whether this node would get the votes of the next generation, without entering it.
    fn start_pre_vote(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.request_votes(self.generation.current().next(), RaftMessage::PreVote, ctx);
        self.count_pre_votes(ctx)
    }

    /// Starts an election in a new generation (§5.2). Its own vote is on disk before it requests
    /// others.
    fn start_election(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.change_role(RoleEvent::ElectionStarted, ctx);
        assert_eq!(
            self.me.role(),
            Role::Candidate,
            "only a follower without a leader starts an election"
        );

        let generation = self.generation.advance();
        self.voted_for = Some(self.me.id);
        self.save_hard_state(ctx)?;
        self.report_role_and_leader(ctx);
        ctx.claim(Claim::Vote { generation, candidate: self.me.id });

        self.request_votes(generation, RaftMessage::Vote, ctx);
        self.count_votes(ctx)
    }

    /// Votes for itself, and requests the votes of the other members.
    fn request_votes(
        &mut self,
        generation: Generation,
        message: fn(VoteRequest) -> RaftMessage<C>,
        ctx: &mut Ctx<'_, C>,
    ) {
        self.votes.clear();
        self.votes.insert(self.me.id, VoteReply::Granted);

        let request = VoteRequest { generation, last: self.log.last() };
        for peer in self.members.current().members().filter(|&node| node != self.me.id) {
            // Start the peer's response timer, by which this node tells who is reachable.
            self.monitor.expect(peer, ctx.now());
            ctx.send(peer, message(request));
        }
    }

    /// `PreVote`, receiver (dissertation §9.6): grants it if this node has no leader, and could
    /// vote for the sender in the requested generation.
    pub(super) fn on_pre_vote_request(
        &mut self,
        from: NodeId,
        request: VoteRequest,
        ctx: &mut Ctx<'_, C>,
    ) {
        if self.me.role() == Role::Learner {
            return; // a learner has forgotten its earlier votes, so it must not vote
        }

        let grants = request.generation > self.generation.current()
            && !self.me.has_leader(ctx.now())
            && (self.rules.up_to_date)(request.last, self.log.last());
        let response = if grants {
            VoteResponse { generation: request.generation, vote: Vote::Granted }
        } else {
            ctx.cover("raft.pre-vote-refused");
            VoteResponse { generation: self.generation.current(), vote: Vote::Refused }
        };
        ctx.send(from, RaftMessage::PreVoteResponse(response));
    }

    /// Counts a pre-vote, or adopts the higher generation of a node that refuses it.
    pub(super) fn on_pre_vote_response(
        &mut self,
        from: NodeId,
        response: VoteResponse,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let requested = self.generation.current().next();
        if response.vote == Vote::Refused && response.generation >= requested {
            return self.adopt_generation(response.generation, ctx);
        }

        // A grant repeats the requested generation, which shows whether it is stale. A refusal does
        // not, so it always counts.
        let is_current = response.vote == Vote::Refused || response.generation == requested;
        let is_pre_vote_open = self.me.awaits_leader() && !self.votes.is_empty();
        if is_pre_vote_open && is_current {
            self.votes.insert(from, response.vote.into());
            self.count_pre_votes(ctx)?;
        }
        Ok(())
    }

    /// Starts the real election if a majority has granted the pre-vote.
    fn count_pre_votes(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        if self.has_won_vote(ctx) {
            self.start_election(ctx)?;
            self.me.reset_election_timer(ctx);
        }
        Ok(())
    }

    /// `RequestVote`, receiver (§5.2, §5.4): grants one vote per generation, and only to a
    /// candidate whose log is at least as up to date. The vote is on disk before it is sent.
    pub(super) fn on_vote_request(
        &mut self,
        from: NodeId,
        request: VoteRequest,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        // A learner has forgotten its earlier votes, so it must not vote. A node with a live leader
        // ignores candidates of higher generations, so that they do not depose that leader.
        let is_newer = request.generation > self.generation.current();
        let protects_leader =
            self.rules.election_start == ElectionStart::PreVote && self.me.has_leader(ctx.now());
        if self.me.role() == Role::Learner || (protects_leader && is_newer) {
            return Ok(());
        }

        if is_newer {
            self.enter_generation(request.generation, ctx);
        }

        let generation = self.generation.current();
        let grants = request.generation == generation
            && self.voted_for.is_none_or(|candidate| candidate == from)
            && self.me.awaits_leader() // otherwise this generation already has a leader
            && (self.rules.up_to_date)(request.last, self.log.last());
        if grants {
            self.voted_for = Some(from);
        }
        // Even a refusal may have entered a new generation, which must be on disk before the
        // response.
        self.save_hard_state(ctx)?;
        self.report_role_and_leader(ctx);

        if grants {
            ctx.claim(Claim::Vote { generation, candidate: from });
            self.me.reset_election_timer(ctx);
        }
        let vote = if grants { Vote::Granted } else { Vote::Refused };
        ctx.send(from, RaftMessage::VoteResponse(VoteResponse { generation, vote }));
        Ok(())
    }

    /// Counts a vote of the current election, or adopts the voter's higher generation.
    pub(super) fn on_vote_response(
        &mut self,
        from: NodeId,
        response: VoteResponse,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let generation = self.generation.current();
        if response.generation > generation {
            return self.adopt_generation(response.generation, ctx);
        }

        if self.me.role() == Role::Candidate && response.generation == generation {
            self.votes.insert(from, response.vote.into());
            self.count_votes(ctx)?;
        }
        Ok(())
    }

    /// Becomes the leader if a majority has granted its vote (§5.2).
    fn count_votes(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        if self.has_won_vote(ctx) {
            self.become_leader(ctx)?;
        }
        Ok(())
    }

    /// Adopts a higher generation from a message, becomes a follower (§5.1), and writes the
    /// generation to disk.
    pub(super) fn adopt_generation(
        &mut self,
        generation: Generation,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        self.enter_generation(generation, ctx);
        self.save_hard_state(ctx)?;
        self.report_role_and_leader(ctx);
        Ok(())
    }

    /// Like [`adopt_generation`](Self::adopt_generation), but only in memory. The caller must write
    /// it to disk before it sends a message.
    pub(super) fn enter_generation(&mut self, generation: Generation, ctx: &mut Ctx<'_, C>) {
        assert!(generation > self.generation.current(), "a generation is entered once");
        self.generation.observe(generation);
        self.voted_for = None;
        self.change_role(RoleEvent::NewerGeneration, ctx);
        self.votes.clear();
    }
}
