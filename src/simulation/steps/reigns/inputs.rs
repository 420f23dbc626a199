//! Chooses the timers that fire, and the requests.
//!
//! The scheduler takes a node's longest timer for its election timeout, and its shortest for its
//! heartbeat. If that timer does nothing visible, it may be the tick of a counter, or the guess may
//! be wrong. So the node's timers then fire in their own order, until one does.

use elara_base::primitives::ids::NodeId;

use crate::client::step::{Firings, Step};
use crate::steps::reigns::Scheduler;
use crate::steps::timers::HeldTimer;
use crate::world::nemesis::swarm::theme::Percent;

/// The timers that a node gets to show a reaction. The `raft` crate counts up to 20 ticks.
const TICKS_MAX: u32 = 32;

/// A timer that is longer than the run's time, divided by this, never fires before its turn.
const LONG_TIMER_DIVISOR: u32 = 32;

/// The chance of any timer instead of the guessed one, so that all have their turn.
const ANY_TIMER: Percent = 10;

/// The chance that a reign ends with the return of all members.
const RESTORE_MEMBERS: Percent = 25;

/// The chance that a client repeats its request, if it can.
const RETRY: Percent = 30;

/// The chance that a change of the members leaves out some nodes.
const REMOVE_MEMBERS: Percent = 90;

/// The chance that the nodes outside the group are the first to be left out.
const REMOVE_UNREACHABLE: Percent = 80;

impl Scheduler<'_, '_> {
    /// Fires the timer that seems to be the node's election timeout.
    pub(super) fn time_out(&mut self, node: NodeId) {
        match self.timers_of(node).max_by_key(|timer| timer.length) {
            Some(longest) => self.provoke(longest),
            // In a protocol without a leader, it is a request that starts a ballot.
            None => self.request(node),
        }
    }

    /// Fires the timer that seems to be the node's heartbeat.
    pub(super) fn heartbeat(&mut self, node: NodeId) {
        if let Some(shortest) = self.timers_of(node).min_by_key(|timer| timer.length) {
            self.provoke(shortest);
        }
    }

    /// Lets the time of a whole timeout pass, even if the node's timers are overdue.
    pub(super) fn wait_for_a_timeout(&mut self, node: NodeId) {
        let longest = self.timers_of(node).map(|timer| timer.length).max();
        if let Some(length) = longest
            && self.spend_step()
        {
            self.stepper.begin(Step::Wait(length));
        }
    }

    pub(super) fn fire_earliest_timer(&mut self) {
        let timers = self.group.iter().flat_map(|&node| self.stepper.timers_of(node));
        if let Some(earliest) = timers.min_by_key(|timer| timer.deadline) {
            self.fire(earliest);
        }
    }

    /// Fires this timer, and then others until its node sends a message or changes its role.
    fn provoke(&mut self, mut timer: HeldTimer) {
        let node = timer.node;
        if self.chance(ANY_TIMER) {
            let all: Vec<HeldTimer> = self.timers_of(node).collect();
            timer = *self.random.pick(&all).expect("it has this timer");
        }

        let before = (self.messages_sent(), self.stepper.role(node));
        for _ in 0..TICKS_MAX {
            self.fire(timer);
            if (self.messages_sent(), self.stepper.role(node)) != before {
                return;
            }
            match self.timers_of(node).min_by_key(|timer| timer.deadline) {
                Some(next) => timer = next,
                None => return,
            }
        }
    }

    fn fire(&mut self, timer: HeldTimer) {
        let name = self.stepper.name_of(timer);
        self.step(timer.node, Step::Timer { node: timer.node, name, times: Firings::ONCE });
    }

    /// The timers of a node that are short enough to fire out of turn.
    fn timers_of(&self, node: NodeId) -> impl Iterator<Item = HeldTimer> {
        let length_max = self.stepper.simulation.options.duration / LONG_TIMER_DIVISOR;
        self.stepper.timers_of(node).filter(move |timer| timer.length <= length_max)
    }

    /// Sends this node a membership change, a client's new operation or a retry, and follows one
    /// redirection. A client that is bound to a node sends to that one instead.
    pub(super) fn request(&mut self, node: NodeId) {
        if self.chance(self.theme.reconfigure) {
            return self.reconfigure(node);
        }

        let count = self.stepper.simulation.clients.of_workload().len() as u32;
        if count == 0 {
            return;
        }
        let any = self.random.below(count.into()) as u32;
        let is_retry = self.stepper.client(any).can_resend() && self.chance(RETRY);

        // A client that gives up leaves an unknown outcome, which says little to the checkers.
        let mut clients = (any..count).chain(0..any);
        let idle = clients.find(|&client| !self.stepper.client(client).awaits_reply());
        let client = if is_retry { any } else { idle.unwrap_or(any) };

        let to = self.stepper.client(client).home().unwrap_or(node);
        if is_retry {
            self.step(to, Step::Retry { client, to });
        } else {
            self.step(to, Step::Request { client, to, operation: None });
        }
        if let Some(to) = self.stepper.client(client).redirected_to() {
            self.step(to, Step::Retry { client, to });
        }
    }

    /// Now and then takes all nodes back as members, so that the next leaders have a choice. Faults
    /// are suspended for that change. Then the leader works on under a new partition.
    pub(super) fn maybe_restore_members(&mut self) {
        if self.theme.reconfigure == 0 || !self.chance(RESTORE_MEMBERS) {
            return;
        }

        let calm = self.theme.calm();
        let theme = std::mem::replace(&mut self.theme, calm);
        self.regroup(self.cast.clone());
        self.step(self.leader, Step::Reconfigure { to: self.leader, members: self.cast.clone() });
        self.heartbeat(self.leader);
        self.deliver_within_group();
        self.theme = theme;

        for view in &mut self.views {
            view.members.clone_from(&self.cast);
        }
        self.cut_around(self.leader);
        self.reign();
    }

    /// Sends the node `to` a membership change that keeps at least a majority of the nodes. Like an
    /// operator, it mostly removes those that cannot be reached.
    fn reconfigure(&mut self, to: NodeId) {
        let mut members = self.cast.clone();
        self.random.shuffle(&mut members);
        if self.chance(REMOVE_UNREACHABLE) {
            members.sort_by_key(|node| !self.group.contains(node));
        }

        let majority = members.len() / 2 + 1;
        if members.len() > majority && self.chance(REMOVE_MEMBERS) {
            let spare = (members.len() - majority) as u64;
            members.truncate(majority + self.random.below(spare) as usize);
        }
        members.sort_unstable();

        let sent_before = self.messages_sent();
        self.step(to, Step::Reconfigure { to, members: members.clone() });
        if self.messages_sent() > sent_before {
            self.views[to.index()].members = members;
        }
    }
}
