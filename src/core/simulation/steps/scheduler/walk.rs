//! A search of stepped runs: a random walk over all possible steps.
//!
//! Production code has many features, and its bugs are where two or three of them meet: a snapshot
//! that arrives while another is written, or a leader transfer during a change of the members. No
//! plan reaches those. So the walk has none: it mostly delivers messages, and now and then makes
//! any other move. Each seed draws the weights of the moves anew, and gives some of them none.
//!
//! Sources: Groce et al. 2012 (*Swarm Testing*); the simulator of `TigerBeetle`.

use elara_base::primitives::ids::NodeId;

use crate::steps::messages::MessageId;
use crate::steps::scheduler::Scheduler;
use crate::steps::scheduler::time::Advance;
use crate::steps::strategy::{Disturbance, Move, MoveWeights};

/// The most timers that fire in a row on one node. Tick-based nodes time out after ten or more.
const BURST_MAX: u64 = 12;

const PER_MILLE: u64 = 1_000;
/// Even of the rarest messages, at most this many in a thousand are disturbed.
const DISTURB_MAX: u64 = 500;

impl Scheduler<'_, '_> {
    /// Makes random moves until the run's budget of steps is spent.
    pub(super) fn walk(&mut self, weights: &MoveWeights) {
        while self.has_budget() {
            let budget = self.steps_left;
            let chosen = weights.draw(&mut self.random);
            self.make_move(chosen);

            // A move costs a step even if it could not happen.
            self.steps_left = self.steps_left.min(budget - 1);
        }
    }

    /// Plays the steps of one move, mostly at a random node. If no message can arrive, `Deliver`
    /// sends a request or fires a timer instead.
    fn make_move(&mut self, chosen: Move) {
        if chosen == Move::Deliver
            && let Some(id) = self.take_ready()
        {
            // A late message often arrives just before its retransmission.
            if let Some(late) = self.take_delayed_like(id) {
                self.deliver_or_disturb(late);
            }
            return self.deliver_or_disturb(id);
        }

        let node = self.any_participant();
        match chosen {
            Move::Deliver => self.request_or_fire_timer(node),
            Move::Burst => {
                for _ in 0..=self.random.below(BURST_MAX) {
                    self.fire_next_timer(node);
                }
            }
            Move::TimeOut => self.advance(node, Advance::ToNextTimer),
            Move::AskLeader => self.request(self.leader_from(node)),
            Move::AskAny => self.request(node),
            Move::DelayedMessage => {
                if let Some(id) = self.take_delayed() {
                    self.deliver_or_disturb(id);
                }
            }
            Move::OldMessage => {
                if let Some(id) = self.pick_old_of_any_kind() {
                    self.deliver_or_disturb(id);
                }
            }
            Move::Partition => self.partition_at_random(),
            Move::Heal => self.set_partition(self.participants.clone()),
            Move::Restart => _ = self.restart(node, None),
            Move::Stall => self.stall_work_of(node),
            Move::Resume => self.resume_any_work(),
        }
    }

    /// The move for an idle network: sends a request to a leader, or else fires a timer. Heartbeats
    /// alone would test little.
    fn request_or_fire_timer(&mut self, node: NodeId) {
        let leader = self.leader_from(node);
        if (self.leads(leader) || !self.sees_roles) && self.chance(self.strategy.load) {
            self.request(leader);
        } else if self.chance(self.strategy.uneven_time) {
            self.fire_next_timer(node);
        } else {
            self.fire_earliest_timer_of_all();
        }
    }

    /// Delivers a message, or aims a fault at it. Each kind of message gets about as many faults as
    /// any other, so a snapshot is hit far more often than a heartbeat.
    fn deliver_or_disturb(&mut self, id: MessageId) {
        // The chance of a fault is `strategy.disturb` per mille, scaled by the rarity in percent.
        let draw = self.random.below(PER_MILLE);
        if self.strategy.disturb == 0
            || draw >= DISTURB_MAX
            || draw >= self.strategy.disturb * self.rarity(id) / 100
        {
            return self.deliver(id);
        }

        let receiver = self.message(id).to;
        match self.random.one_of(&self.strategy.disturbances) {
            Disturbance::Delay => self.delay(id),
            Disturbance::Stall => {
                self.stall_work_of(receiver);
                self.deliver(id);
            }
            Disturbance::Restart => {
                self.deliver(id);
                self.restart(receiver, None);
            }
            Disturbance::Cut => {
                self.deliver(id);
                self.partition_around(receiver);
            }
        }
    }

    /// The first node that believes that it leads, in a search that starts at `first` and wraps
    /// around. That may be a deposed leader. If there is none, it is the last known leader.
    fn leader_from(&self, first: NodeId) -> NodeId {
        let later = self.participants.iter().skip_while(|node| **node != first);
        let mut nodes = later.chain(&self.participants).copied();
        nodes.find(|&node| self.leads(node)).unwrap_or(self.leader)
    }

    fn partition_at_random(&mut self) {
        let mut side = self.participants.clone();
        self.random.shuffle(&mut side);
        side.truncate(1 + self.random.below(side.len() as u64 - 1) as usize);
        self.set_partition(side);
    }
}
