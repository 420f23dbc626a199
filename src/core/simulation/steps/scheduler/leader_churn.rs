//! A search of stepped runs: leader churn, or one short term after another.
//!
//! # The problem
//!
//! The deep bugs of consensus need three or four leaders in a row, each of which leaves its work
//! half done. Figure 8 of the Raft paper is one of them. A healthy network repairs such logs within
//! a heartbeat, and so does a loop that picks any message: sooner or later it picks the repair.
//!
//! # The idea
//!
//! At any moment, only the nodes of one *side* hear each other. The scheduler gives a candidate a
//! majority, and **takes it away as soon as the candidate wins**:
//!
//! ```text
//!                election      term       election      term       election
//!   n1            stands     leads, + x                             stands
//!   n2            votes           + x                               votes
//!   n3            votes                    votes                    votes
//!   n4                                     votes
//!   n5                                     stands     leads, + y
//!   the side    n1 n2 n3      n1 n2      n3 n4 n5       n5        n1 n2 n3
//! ```
//!
//! The candidate is usually the last leader but one, and its voters are those that know least of
//! the last leader. So two rival logs grow, and each gets the chance to overwrite the other.
//!
//! Sources: Bano et al. 2021 (*Twins*), for a new partition in each round; Drăgoi et al. 2020
//! (*Testing consensus implementations using communication closure*).

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::sort_by_key;

use crate::steps::scheduler::Scheduler;
use crate::steps::scheduler::time::Advance;
use crate::steps::strategy::Percent;

/// The timeouts of the candidate in one election, and then those of any node of the side.
const CANDIDATE_TIMEOUTS: u32 = 2;
const OTHER_TIMEOUTS: u32 = 6;

/// The share of requests among the inputs of a term. The others are heartbeats.
const REQUEST: Percent = 65;

/// The chance that an input which bypasses the leader goes to the former leader.
const TO_FORMER_LEADER: Percent = 50;

/// The chance that the voters are drawn from the members that the candidate last asked for.
const CHANGED_MEMBERS: Percent = 75;

impl Scheduler<'_, '_> {
    /// Lets a leader work briefly and then forces an election, over and over, until the budget of
    /// steps is spent.
    pub(super) fn churn_leaders(&mut self) {
        // A turn counts as a step, because nodes may have nothing left to do.
        while self.spend_step() {
            self.run_term();
            self.maybe_restore_members();
            let candidate = self.choose_candidate();
            self.elect(candidate);
        }
    }

    /// Runs one short term: a random number of requests and heartbeats, mostly at the
    /// leader. Their messages are delivered among the nodes that can reach each other.
    pub(super) fn run_term(&mut self) {
        // A restart may end the term early. Otherwise it has `term_inputs` inputs on average.
        while self.restarted.is_none() && self.random.below(self.strategy.term_inputs + 1) > 0 {
            let node = self.choose_input_node();
            if self.chance(REQUEST) {
                self.request(node);
            } else {
                self.advance(node, Advance::ToNextTimer);
            }

            self.maybe_deliver_old(node);
            self.deliver_within_side();
        }
        self.deliver_within_side();
    }

    /// The node that gets the next request or heartbeat: usually the leader if it is reachable, and
    /// at times the former leader or any node, which tests those that wrongly believe that they
    /// lead.
    fn choose_input_node(&mut self) -> NodeId {
        if self.chance(self.strategy.bypass_leader) {
            if self.chance(TO_FORMER_LEADER) { self.former_leader } else { self.any_participant() }
        } else if self.side.contains(&self.leader) {
            self.leader
        } else {
            self.any_of_side()
        }
    }

    /// Gives a candidate a majority, and lets nodes time out until one of them leads.
    pub(super) fn elect(&mut self, candidate: NodeId) {
        let won_before = self.elections_won;
        let voters = self.choose_voters(candidate);
        self.set_partition(voters);

        // If the nodes report no roles, we assume that the candidate will win.
        if !self.sees_roles {
            self.set_leader(candidate);
        }
        self.deliver_within_side();

        for attempt in 0..CANDIDATE_TIMEOUTS + OTHER_TIMEOUTS {
            if self.elections_won > won_before || self.restarted.is_some() {
                return;
            }

            // In many protocols, a node votes only if it has given up on the leader too.
            let node = if attempt < CANDIDATE_TIMEOUTS { candidate } else { self.any_of_side() };
            self.time_out(node);
            // At times, the messages wait, so that the next timeout can create a rival candidate.
            if !self.chance(self.strategy.rival) {
                self.deliver_within_side();
            }
        }
    }

    /// The next node to time out: one whose restart has ended the last leadership, or else often
    /// the former leader, whose log may conflict with the current one's, or else any.
    fn choose_candidate(&mut self) -> NodeId {
        if let Some(restarted) = self.restarted.take() {
            restarted
        } else if self.former_leader != self.leader && self.chance(self.strategy.reelect_former) {
            self.former_leader
        } else {
            self.any_participant()
        }
    }

    /// The nodes that reach each other in an election: all, or a bare quorum with the candidate.
    /// It often prefers those that have heard no leader for longest, whose logs are likely stale.
    fn choose_voters(&mut self, candidate: NodeId) -> Vec<NodeId> {
        if self.chance(self.strategy.everybody) {
            return self.participants.clone();
        }

        // Another leader may have undone the change of members that the candidate began.
        let is_changed = self.chance(CHANGED_MEMBERS);
        let members =
            if is_changed { &self.views[candidate.index()].members } else { &self.participants };
        let mut voters = members.clone();
        let quorum = self.quorum_sizes(&voters);

        voters.retain(|&node| node != candidate);
        self.random.shuffle(&mut voters);
        if self.chance(self.strategy.stale_voters) {
            sort_by_key(&mut voters, |node| self.views[node.index()].heard_leader);
        }
        voters.insert(0, candidate);
        self.first_quorum(voters, quorum)
    }
}
