//! Chooses the timers that fire.
//!
//! The scheduler does not know what a timer is for. It lets the time of one node pass until that
//! node reacts: a leader then sends a heartbeat, and a follower starts an election. This costs one
//! step of the run's budget of steps. A *silent tick* is a timer that fires without a visible
//! reaction. Silent ticks are free, up to a limit that only endless backoff reaches.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::steps::plan::{Firings, Step, scheduled_time_max};
use crate::steps::scheduler::{Reaction, Scheduler};
use crate::steps::timers::{HeldTimer, SILENT_TICKS_MAX};

/// The ticks that a node always gets to react. The `raft` crate counts up to 20.
const TICKS_MIN: u32 = 32;

/// The silent ticks of a run that cost no step.
pub(super) const FREE_TICKS: u32 = 20_000;

/// One wait takes at most the remaining time divided by this, so that a few long timers cannot use
/// up the time of all others.
const WAIT_DIVISOR: u32 = 3;

/// How far the time of a node advances in one step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Advance {
    ToNextTimer,
    /// As in a pause. So a node gets to a timeout, even if a frequent timer sends all the time.
    ToAnyTimer,
}

impl Scheduler<'_, '_> {
    /// Tries to make the node start an election.
    pub(super) fn time_out(&mut self, node: NodeId) {
        if self.timers_of(node).next().is_none() {
            // In a protocol without a leader, it is a request that starts a ballot.
            self.request(node);
        } else if self.strategy.skips_time {
            self.advance(node, Advance::ToAnyTimer);
        } else {
            self.advance(node, Advance::ToNextTimer);
        }
    }

    /// Fires the node's timers until it reacts: it sends a message, changes its role or completes
    /// an operation. The number of ticks is limited, because some nodes never react.
    pub(super) fn advance(&mut self, node: NodeId, advance: Advance) {
        if !self.spend_step() {
            return;
        }

        let ticks_max = self.views[node.index()].ticks_max.max(2 * self.longest_silence);
        for ticks in 0..ticks_max.min(SILENT_TICKS_MAX) {
            let timer = match advance {
                Advance::ToNextTimer => self.timers_of(node).min_by_key(|timer| timer.deadline),
                Advance::ToAnyTimer => {
                    let timers: Vec<HeldTimer> = self.timers_of(node).collect();
                    self.random.pick(&timers).copied()
                }
            };
            let Some(timer) = timer else { return };

            if self.fire(timer) != Reaction::Silent {
                self.longest_silence = self.longest_silence.max(ticks);
                return;
            }

            if self.free_ticks > 0 {
                self.free_ticks -= 1;
            } else if !self.spend_step() {
                return;
            }
        }

        // A learner may tick in silence for ever. From now on it gets about what others needed.
        self.views[node.index()].ticks_max = TICKS_MIN;
    }

    /// Fires the next timer of the whole side, as a timed run would.
    pub(super) fn fire_earliest_timer(&mut self) {
        if let Some(earliest) = self.timers_of_side().min_by_key(|timer| timer.deadline) {
            self.fire(earliest);
        }
    }

    /// Like [`fire_earliest_timer`](Self::fire_earliest_timer), on both sides of a partition.
    pub(super) fn fire_earliest_timer_of_all(&mut self) {
        let timers = self.participants.iter().flat_map(|&node| self.timers_of(node));
        if let Some(earliest) = timers.min_by_key(|timer| timer.deadline) {
            self.fire(earliest);
        }
    }

    pub(super) fn fire_next_timer(&mut self, node: NodeId) {
        if let Some(next) = self.timers_of(node).min_by_key(|timer| timer.deadline) {
            self.fire(next);
        }
    }

    fn fire(&mut self, timer: HeldTimer) -> Reaction {
        let name = self.stepper.name_of(timer.node, timer.key);
        self.play_step(timer.node, Step::Timer { node: timer.node, name, times: Firings::ONCE })
    }

    fn timers_of_side(&self) -> impl Iterator<Item = HeldTimer> {
        self.side.iter().flat_map(|&node| self.timers_of(node))
    }

    /// The timers of a node, except those so far ahead that waiting for them would use up too much
    /// of the run's remaining time.
    fn timers_of(&self, node: NodeId) -> impl Iterator<Item = HeldTimer> {
        let now = self.stepper.simulation.now;
        let remaining = scheduled_time_max(self.stepper.simulation.options.duration)
            .saturating_sub(now.since(Instant::ZERO));
        let latest = now + remaining / WAIT_DIVISOR;
        self.stepper.timers_of(node).filter(move |timer| timer.deadline <= latest)
    }
}
