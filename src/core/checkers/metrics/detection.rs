//! Measures failure detectors by their claims: the detection time, and the number of mistakes.
//!
//! Source: Chen, Toueg and Aguilera, *On the Quality of Service of Failure Detectors*, 2002,
//! section 2.2.

use elara_base::claim::Claim;
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};

use crate::metrics::TimeSpan;
use crate::opinions::{Opinions, Pair};

#[derive(Debug, Default)]
pub(super) struct Detection {
    /// The longest time from a stop until the first suspicion.
    pub first: Option<TimeSpan>,
    /// The longest time from a stop until no watcher trusted the stopped node.
    pub full: Option<TimeSpan>,
    /// `None` if no node has claimed an opinion.
    pub false_suspicions: Option<u64>,
}

/// A stopped node that some others still trust.
#[derive(Debug)]
struct UndetectedStop {
    at: Instant,
    is_suspected: bool,
    trusted_by: SortedSet<NodeId>,
}

#[derive(Debug, Default)]
pub(super) struct DetectionMeter {
    opinions: Opinions,
    undetected: SortedMap<NodeId, UndetectedStop>,
    result: Detection,
}

impl DetectionMeter {
    pub fn observe(&mut self, event: &Event) {
        let Some(node) = event.node else { return };
        match event.fact {
            Fact::Stopped(_) | Fact::Paused => self.on_stop(node, event.at),
            Fact::Started { .. } => self.record_undetected(node, event.at),
            Fact::Claimed(Claim::Membership(Membership::Thinks { of, opinion })) => {
                self.on_opinion((node, of), opinion, event.at);
            }
            Fact::Claimed(Claim::Membership(Membership::WatchesAll)) => {
                // The run has a failure detector, so report 0 mistakes instead of no figure.
                self.result.false_suspicions.get_or_insert(0);
            }
            // A pause that is too short to be noticed is no failure.
            Fact::Resumed => drop(self.undetected.remove(&node)),
            _ => return,
        }
        self.opinions.observe(event);
    }

    fn holds(&self, pair: Pair, opinion: Opinion) -> bool {
        self.opinions.get(pair).is_some_and(|held| held.opinion == opinion)
    }

    /// Starts to time the detection of a node that has stopped or paused, if any node trusts it.
    fn on_stop(&mut self, node: NodeId, at: Instant) {
        // The node no longer trusts the others that have stopped.
        for stopped in self.undetected.keys().copied().collect::<Vec<_>>() {
            self.end_trust((node, stopped), at);
        }

        let trusts = |watcher: &NodeId| self.holds((*watcher, node), Opinion::Trusts);
        let trusted_by: SortedSet<NodeId> = self.opinions.recovery.nodes().filter(trusts).collect();
        if !trusted_by.is_empty() {
            let stop = UndetectedStop { at, is_suspected: false, trusted_by };
            self.undetected.entry(node).or_insert(stop);
        }
    }

    /// Counts a false suspicion, or advances the detection of `watched` if that node has stopped.
    fn on_opinion(&mut self, pair @ (watcher, watched): Pair, opinion: Opinion, at: Instant) {
        let is_new_suspicion = opinion == Opinion::Suspects && !self.holds(pair, opinion);
        let is_false = is_new_suspicion && !self.opinions.recovery.is_down(watched);
        *self.result.false_suspicions.get_or_insert(0) += u64::from(is_false);

        let Some(stop) = self.undetected.get_mut(&watched) else { return };
        if is_new_suspicion && !stop.is_suspected {
            stop.is_suspected = true;
            TimeSpan::between(stop.at, at).record_if_longest(&mut self.result.first);
        }

        if opinion == Opinion::Trusts {
            stop.trusted_by.insert(watcher);
        } else {
            self.end_trust(pair, at);
        }
    }

    /// Records that a watcher no longer trusts a stopped node. The last one completes the
    /// detection.
    fn end_trust(&mut self, (watcher, watched): Pair, at: Instant) {
        let stop = self.undetected.get_mut(&watched).expect("the callers have found it");
        stop.trusted_by.remove(&watcher);
        if stop.trusted_by.is_empty() {
            // If all watchers have stopped too, nothing was detected.
            if stop.is_suspected {
                TimeSpan::between(stop.at, at).record_if_longest(&mut self.result.full);
            }
            self.undetected.remove(&watched);
        }
    }

    /// Records lower bounds for a node that is still trusted at its restart, or at the end.
    fn record_undetected(&mut self, node: NodeId, at: Instant) {
        let Some(stop) = self.undetected.remove(&node) else { return };
        let so_far = TimeSpan { is_unfinished: true, ..TimeSpan::between(stop.at, at) };
        so_far.record_if_longest(&mut self.result.full);
        if !stop.is_suspected {
            so_far.record_if_longest(&mut self.result.first);
        }
    }

    pub fn finish(mut self, end: Instant) -> Detection {
        while let Some((&node, _)) = self.undetected.first_key_value() {
            self.record_undetected(node, end);
        }
        self.result
    }
}
