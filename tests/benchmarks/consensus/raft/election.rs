//! Leader election: sections 5.2 and 5.4.1 of the Raft paper. Check-quorum and pre-vote are from
//! sections 6.2 and 9.6 of the dissertation.

use std::collections::BTreeSet;

use elara::prelude::*;

use super::server::{Ctx, Rpc, Server, Timer, Variant};
use super::storage::{Position, Record};

/// The shortest election timeout. The longest is twice as long.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(150);

impl Server {
    pub fn reset_election_timer(ctx: &mut Ctx<'_>) {
        let jitter = ctx.random().below(ELECTION_TIMEOUT.as_micros() as u64);
        ctx.set_timer(Timer::Election, ELECTION_TIMEOUT + Duration::from_micros(jitter));
    }

    fn set_role(&mut self, role: Role, ctx: &mut Ctx<'_>) {
        self.role = role;
        self.leader = None;
        self.pre_votes = None;
        ctx.claim_role(Generation(self.storage.term), role);
    }

    pub fn become_follower(&mut self, ctx: &mut Ctx<'_>) {
        if self.role == Role::Leader {
            self.abandon_change(ctx);
            ctx.cancel_timer(Timer::Heartbeat);
            ctx.cancel_timer(Timer::CheckQuorum);
            Self::reset_election_timer(ctx);
        }
        self.set_role(Role::Follower, ctx);
    }

    /// Notes a sign of life from the leader of the current term.
    pub fn follow(&mut self, leader: NodeId, ctx: &mut Ctx<'_>) {
        if self.role != Role::Follower {
            self.become_follower(ctx);
        }

        self.leader = Some((leader, ctx.now()));
        self.pre_votes = None;
        Self::reset_election_timer(ctx);
    }

    pub fn on_election_timeout(&mut self, ctx: &mut Ctx<'_>) {
        self.leader = None;

        if self.is_removed(ctx.id()) {
            Self::reset_election_timer(ctx);
        } else if self.variant == Variant::PreVote {
            self.start_pre_vote(ctx);
        } else {
            self.become_candidate(ctx);
        }
    }

    fn start_pre_vote(&mut self, ctx: &mut Ctx<'_>) {
        self.pre_votes = Some(BTreeSet::new());
        Self::reset_election_timer(ctx);

        ctx.broadcast(&Rpc::RequestPreVote { term: self.storage.term, last: self.storage.last() });
        self.count_pre_vote(ctx.id(), ctx);
    }

    pub fn on_request_pre_vote(&self, from: NodeId, term: u64, last: Position, ctx: &mut Ctx<'_>) {
        let has_leader = self.role == Role::Leader
            || self.leader.is_some_and(|(_, heard)| ctx.now().since(heard) < ELECTION_TIMEOUT);
        let granted = term == self.storage.term && last >= self.storage.last() && !has_leader;
        ctx.send(from, Rpc::PreVote { term: self.storage.term, granted });
    }

    pub fn count_pre_vote(&mut self, voter: NodeId, ctx: &mut Ctx<'_>) {
        let Some(pre_votes) = &mut self.pre_votes else { return };
        pre_votes.insert(voter);

        if self.is_majority(self.pre_votes.iter().flatten()) {
            self.become_candidate(ctx);
        }
    }

    fn become_candidate(&mut self, ctx: &mut Ctx<'_>) {
        let term = self.storage.term + 1;
        self.persist(Record::Term(term), ctx);
        self.vote_for(ctx.id(), ctx);
        self.set_role(Role::Candidate, ctx);

        ctx.broadcast(&Rpc::RequestVote { term, last: self.storage.last() });
        self.votes.clear();
        self.count_vote(ctx.id(), term, ctx);
    }

    pub fn on_request_vote(&mut self, from: NodeId, term: u64, last: Position, ctx: &mut Ctx<'_>) {
        let is_free = self.storage.voted_for.is_none_or(|candidate| candidate == from);
        let is_up_to_date = last >= self.storage.last() || self.is_off("election-restriction");
        let granted = term == self.storage.term && is_free && is_up_to_date;

        if granted {
            self.vote_for(from, ctx);
        }
        ctx.send(from, Rpc::Vote { term: self.storage.term, granted });
    }

    fn vote_for(&mut self, candidate: NodeId, ctx: &mut Ctx<'_>) {
        if self.is_off("durable-vote") {
            self.storage.voted_for = Some(candidate);
        } else if self.storage.voted_for.is_none() {
            self.persist(Record::Vote(candidate), ctx);
        }
        Self::reset_election_timer(ctx);
    }

    pub fn count_vote(&mut self, voter: NodeId, term: u64, ctx: &mut Ctx<'_>) {
        if self.role != Role::Candidate {
            return;
        }
        if term != self.storage.term && !self.is_off("current-term-votes") {
            return;
        }
        if self.votes.contains(&voter) && !self.is_off("distinct-voters") {
            return;
        }

        self.votes.push(voter);
        if self.is_majority(&self.votes) {
            self.become_leader(ctx);
        }
    }

    fn become_leader(&mut self, ctx: &mut Ctx<'_>) {
        self.set_role(Role::Leader, ctx);
        ctx.cancel_timer(Timer::Election);

        self.next_index = vec![self.storage.log.len() + 1; ctx.cluster_size()];
        if !self.is_off("match-index-reset") {
            self.match_index.fill(0);
        }

        if self.variant == Variant::PreVote && !self.is_off("check-quorum") {
            self.schedule_quorum_check(ctx);
        }
        self.send_heartbeats(ctx);
    }

    fn schedule_quorum_check(&mut self, ctx: &mut Ctx<'_>) {
        self.responsive.clear();
        ctx.set_timer(Timer::CheckQuorum, 2 * ELECTION_TIMEOUT);
    }

    pub fn check_quorum(&mut self, ctx: &mut Ctx<'_>) {
        if self.is_majority(self.responsive.iter().chain([&ctx.id()])) {
            self.schedule_quorum_check(ctx);
        } else {
            self.become_follower(ctx);
        }
    }
}
