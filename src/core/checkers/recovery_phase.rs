//! The recovery phase as checkers see it: whether it has begun, which nodes are live, and whether
//! its limit has passed.
//!
//! No checker has a deadline of its own. It says what it still [awaits](Awaited), and the
//! simulation goes on until no checker awaits anything, or until the limit `recovery` has passed.
//!
//! The recovery phase may heal only a majority of the nodes, the *core*. The other nodes then stay
//! down, paused or partitioned. A *cut* is a set of links that lose all messages.

use std::ops::Range;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Health, Milestone};

/// The age from which a state of the recovery phase counts as evidence. A condition that has held
/// for this long is taken to be stable, and work that has been pending for this long may be stuck.
pub const STEADY: Duration = Duration::from_millis(500);

/// The time `STEADY` before `now`, or zero. Only pending work from before that time may be stuck:
/// healthy nodes may always have some newer work.
#[must_use]
pub fn stale_before(now: Instant) -> Instant {
    Instant::ZERO + now.since(Instant::ZERO + STEADY)
}

/// The reason why a checker needs the recovery phase to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Awaited {
    /// The nodes have not reached a state that they must reach by themselves. Clients hold back
    /// their final reads and probes, as for an `eventually`. If the limit passes, the checker's
    /// [`finish`](super::Checker::finish) is called at once, and its verdict stands.
    Convergence,
    /// The nodes have not reached some state yet. Clients go on with their probes, which may help.
    Nodes,
    /// An update has not reached all replicas yet. Clients repeat their final reads, and hold back
    /// their probes, which could overwrite the difference.
    Data,
}

/// The time at which [`Health`] gives the state after the latest event.
const NOW: Instant = Instant::MAX;

/// Tracks which nodes are live, and when the recovery phase began, in which no new faults start.
/// [Checkers](super::Checker) of liveness need both.
///
/// ```
/// # mod elara {
/// #     pub mod prelude {
/// #         pub use elara_checkers::{Awaited, Checker, Property, RecoveryPhase};
/// #         pub use elara_checkers::{Verdict, Violation, When};
/// #         pub use elara_base::claim::Claim;
/// #         pub use elara_base::primitives::ids::NodeId;
/// #         pub use elara_base::primitives::time::Instant as VirtualInstant;
/// #         pub use elara_base::trace::{Event, Fact, Interest};
/// #     }
/// # }
/// use std::collections::BTreeSet;
///
/// use elara::prelude::*;
///
/// /// At the end each live node has called `ctx.claim(("ready", 1))`.
/// #[derive(Default)]
/// struct AllReady {
///     recovery: RecoveryPhase,
///     ready: BTreeSet<NodeId>,
/// }
///
/// impl AllReady {
///     fn laggard(&self) -> Option<NodeId> {
///         let is_live = |node: &NodeId| self.recovery.live_since(*node).is_some();
///         self.recovery.nodes().filter(is_live).find(|node| !self.ready.contains(node))
///     }
/// }
///
/// impl Checker for AllReady {
///     fn property(&self) -> Property {
///         Property::new("all-ready", When::Eventually)
///     }
///
///     fn interest(&self) -> Interest {
///         Interest::FAULTS.and(Interest::CUSTOM_CLAIMS)
///     }
///
///     fn observe(&mut self, event: &Event) -> Result<(), Violation> {
///         self.recovery.observe(event);
///         match (&event.fact, event.node) {
///             (Fact::Stopped(_), Some(node)) => self.ready.remove(&node),
///             (Fact::Claimed(Claim::Custom { name: "ready", .. }), Some(node)) => {
///                 self.ready.insert(node)
///             }
///             _ => false,
///         };
///         Ok(())
///     }
///
///     fn awaits(&self, _: VirtualInstant) -> Option<Awaited> {
///         self.laggard().map(|_| Awaited::Convergence)
///     }
///
///     fn finish(&mut self, end: VirtualInstant) -> Verdict {
///         match self.laggard() {
///             Some(node) => {
///                 Verdict::Violation(Violation::new(end, format!("{node} is not ready")))
///             }
///             None => Verdict::Ok,
///         }
///     }
/// }
/// ```
///
/// A `RecoveryPhase` needs the events of the class
/// [`Interest::FAULTS`](elara_base::trace::Interest::FAULTS).
#[derive(Clone, Debug, Default)]
pub struct RecoveryPhase {
    health: Health,
    limit_passed: Option<Instant>,
}

impl RecoveryPhase {
    /// Observes an event.
    pub fn observe(&mut self, event: &Event) {
        self.health.observe(event);
        if matches!(event.fact, Fact::Recovery(Milestone::LimitPassed)) {
            self.limit_passed = Some(event.at);
        }
    }

    /// The condition of the cluster so far, in all phases.
    #[must_use]
    pub const fn health(&self) -> &Health {
        &self.health
    }

    /// Whether the recovery phase has begun.
    #[must_use]
    pub const fn has_begun(&self) -> bool {
        self.phase_began().is_some()
    }

    /// When the recovery phase began.
    pub(crate) const fn phase_began(&self) -> Option<Instant> {
        self.health.recovery_since()
    }

    /// Since when no fault has been active, in any phase; `None` during a fault.
    #[must_use]
    pub fn fault_free_since(&self) -> Option<Instant> {
        self.health.fault_free_since(NOW)
    }

    /// The longest part of a period in which no fault could hinder a node. The recovery phase
    /// counts only if the node is live now, and only since it has been.
    #[must_use]
    pub fn longest_without_faults(&self, node: NodeId, period: Range<Instant>) -> Duration {
        // The length of a fault-free part. If it reaches into the recovery phase, only the longer
        // of two pieces counts: the one before that phase, or the one since the node is live.
        let length = |part: Range<Instant>| {
            let recovery_start = match self.phase_began() {
                Some(began) if began < part.end => began,
                _ => return part.end.since(part.start),
            };

            let before_recovery = recovery_start.since(part.start);
            let Some(live_since) = self.live_since(node) else { return before_recovery };
            let while_live = part.end.since(part.start.max(live_since));
            while_live.max(before_recovery)
        };

        let parts = self.health.fault_free_periods(period, |_| true);
        parts.into_iter().map(length).max().unwrap_or_default()
    }

    /// All nodes that have ever started, in order.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.health.nodes()
    }

    /// Since when a node has been running and reachable; `None` if it is down, paused or still
    /// partitioned.
    #[must_use]
    pub fn live_since(&self, node: NodeId) -> Option<Instant> {
        self.health.live_since(node)
    }

    /// Like [`live_since`](Self::live_since), but a reconnection does not reset the time.
    pub(super) fn running_since(&self, node: NodeId) -> Option<Instant> {
        if self.is_cut_off(node) {
            return None;
        }
        self.health.up_since(node)
    }

    /// Whether any node is stopped, paused or still partitioned.
    #[must_use]
    pub fn is_any_node_away(&self) -> bool {
        self.health.is_any_node_away()
    }

    /// Whether a node is paused, is still partitioned, or has been down since the recovery phase
    /// began. A node that stopped later in that phase does not count.
    pub(crate) fn is_left_out(&self, node: NodeId) -> bool {
        let downtime = self.health.downtime_at(node, NOW);
        downtime.is_some_and(|down| down.is_pause() || Some(down.from) <= self.phase_began())
            || self.is_cut_off(node)
    }

    /// Whether messages between these nodes are lost in at least one direction.
    pub(crate) fn is_link_cut(&self, one: NodeId, other: NodeId) -> bool {
        self.health.severed(NOW).is_some_and(|links| links.separates(one.into(), other.into()))
    }

    /// Whether a lasting cut does more than isolate some nodes from the live ones. A live node may
    /// then lag for ever in a correct system, because it cannot hear the leader.
    pub(crate) fn has_partial_cut(&self) -> bool {
        if self.health.core().is_none() || self.health.severed(NOW).is_none() {
            return false;
        }

        // In a clean cut, a live node exchanges messages with exactly the other live nodes.
        let is_live = |node| self.live_since(node).is_some();
        let running = || self.nodes().filter(|node| !self.is_down(*node));
        for live in running().filter(|node| is_live(*node)) {
            for peer in running().filter(|peer| *peer != live) {
                let should_reach = is_live(peer);
                if self.health.reaches(live, peer, NOW) != should_reach
                    || self.health.reaches(peer, live, NOW) != should_reach
                {
                    return true;
                }
            }
        }
        false
    }

    /// A clause about the faults that the recovery phase has left in place, such as `n3 stays
    /// down`; `None` if all faults are over.
    #[must_use]
    #[doc(hidden)]
    pub fn lasting_faults(&self) -> Option<String> {
        let core = self.health.core()?;
        let mut clauses = Vec::new();
        for node in self.nodes().filter(|node| !core.contains(node)) {
            let is_cut = |peer: &NodeId| {
                // The cut between two nodes outside the core is named only once.
                let is_listed = *peer <= node && !core.contains(peer);
                !is_listed && self.is_link_cut(node, *peer)
            };
            let peers: Vec<_> = self.nodes().filter(is_cut).map(|peer| peer.to_string()).collect();

            match self.health.downtime_at(node, NOW) {
                Some(down) if down.is_pause() => clauses.push(format!("{node} stays paused")),
                Some(_) if self.is_left_out(node) => clauses.push(format!("{node} stays down")),
                _ if peers.is_empty() => {}
                _ => {
                    let peers = peers.join(", ");
                    clauses.push(format!("the cut of {node} from {peers} lasts for ever"));
                }
            }
        }

        if clauses.is_empty() {
            return self.health.severed(NOW).map(|_| "a cut lasts for ever".to_owned());
        }
        Some(clauses.join(", and "))
    }

    /// Whether a node is stopped or paused.
    pub(super) fn is_down(&self, node: NodeId) -> bool {
        self.health.absence(node, NOW).is_some()
    }

    /// Whether the recovery phase left a node partitioned, and it still is.
    pub(super) fn is_cut_off(&self, node: NodeId) -> bool {
        self.health.is_cut_off_from_core(node)
    }

    /// The last time at which any node started, resumed or reconnected. Such a node may have data
    /// that the others lack.
    #[must_use]
    pub const fn last_node_back(&self) -> Instant {
        self.health.last_node_back()
    }

    /// Since when a node has been stopped; `None` if it is not.
    #[must_use]
    pub fn stopped_since(&self, node: NodeId) -> Option<Instant> {
        let downtime = self.health.downtime_at(node, NOW)?;
        (!downtime.is_pause()).then_some(downtime.from)
    }

    /// When the limit `recovery` last passed for a client or a checker. Work from before that time
    /// is overdue.
    #[must_use]
    pub const fn limit_passed(&self) -> Option<Instant> {
        self.limit_passed
    }

    /// Whether a read should show an update. The read was invoked at `invoked`, and the update has
    /// been known since `known`. Only reads of the recovery phase should, and none while a node is
    /// away: that node may be the only one with the update.
    #[must_use]
    pub fn should_show(&self, known: Instant, invoked: Instant) -> bool {
        let is_after_faults = self.phase_began().is_some_and(|began| began <= invoked);
        is_after_faults && known <= invoked && !self.is_any_node_away()
    }

    /// Whether a read that lacks this update proves that it is lost: it should show the update, and
    /// the limit `recovery` has passed between the two.
    #[must_use]
    pub fn must_show(&self, known: Instant, invoked: Instant) -> bool {
        let is_late = self.limit_passed.is_some_and(|limit| known < limit && limit <= invoked);
        is_late && self.should_show(known, invoked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Script;
    use elara_base::trace::FaultKind;

    fn at(millis: u64) -> Instant {
        Instant::from_nanos(millis * 1_000_000)
    }

    fn after(script: &Script) -> RecoveryPhase {
        let mut recovery = RecoveryPhase::default();
        script.events().iter().for_each(|event| recovery.observe(event));
        recovery
    }

    #[test]
    fn a_node_is_live_since_its_last_start_or_resume() {
        let recovery = after(&Script::new().start(0).start(1).start(2).pause(1).stop(2).resume(1));
        assert_eq!(recovery.live_since(NodeId(0)), Some(at(0)));
        assert_eq!(recovery.live_since(NodeId(1)), Some(at(5)));
        assert_eq!(
            (recovery.live_since(NodeId(2)), recovery.stopped_since(NodeId(2))),
            (None, Some(at(4)))
        );
        assert_eq!(recovery.stopped_since(NodeId(0)), None);

        let paused = after(&Script::new().start(0).pause(0));
        assert_eq!(paused.live_since(NodeId(0)).or(paused.stopped_since(NodeId(0))), None);
    }

    #[test]
    fn a_partitioned_node_is_live_once_it_reconnects() {
        let left = Script::new().start(0).start(1).recovery_phase();
        let left = left.left_cut_off(1, 0).left_cut_off(1, 1);
        assert_eq!(after(&left).live_since(NodeId(0)), Some(at(0)));

        let once = left.clone().at(40).fault_ends(0);
        for script in [&left, &once, &left.clone().stop(1).start(1)] {
            let recovery = after(script);
            assert_eq!(recovery.live_since(NodeId(1)).or(recovery.stopped_since(NodeId(1))), None);
        }

        let reconnected = after(&once.at(50).fault_ends(1));
        assert_eq!(reconnected.live_since(NodeId(1)), Some(at(50)));
        assert_eq!(reconnected.running_since(NodeId(1)), Some(at(1)));
    }

    #[test]
    fn a_fault_that_outlasts_the_recovery_phase_hinders_only_the_nodes_that_are_away() {
        let script = Script::new().start(0).start(1).at(10).fault(FaultKind::Partition);
        let recovery = after(&script.at(100).recovery_phase().left_cut_off(1, 0));
        let longest =
            |node| recovery.longest_without_faults(NodeId(node), at(2)..at(500)).as_millis();
        assert_eq!([longest(0), longest(1)], [500 - 100, 10 - 2]);
    }

    #[test]
    fn only_a_read_after_the_limit_proves_that_an_earlier_update_is_lost() {
        let script = Script::new().start(0).at(100).recovery_phase();
        assert!(!after(&script).should_show(at(5), at(99)));
        assert!(after(&script).should_show(at(5), at(100)));
        assert!(!after(&script).must_show(at(5), Instant::MAX));

        let late = script.at(200).limit_passes();
        assert!(after(&late).must_show(at(5), at(200)));
        assert!(!after(&late).must_show(at(5), at(199)));
        assert!(!after(&late).must_show(at(201), at(300)));
        assert!(!after(&late.stop(0)).must_show(at(5), at(300)));
    }
}
