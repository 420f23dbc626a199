//! The quiet phase of a run, in which liveness is checked: when it began, and which nodes are live.
//!
//! A time limit starts at the latest of these moments: the action became due, the quiet phase
//! began, the backlog of the faults ended, or a node involved started, resumed or reconnected. The
//! action is *overdue* if it has not happened when the limit has passed.

use std::ops::Range;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Health};

/// The age from which a state of the quiet phase counts as evidence. A condition that has held for
/// this long is taken to be stable, and work that has been pending for this long may be stuck.
pub const STEADY: Duration = Duration::from_millis(500);

/// The time at which [`Health`] gives the state after the latest event.
const NOW: Instant = Instant::MAX;

/// Tracks which nodes are live, and when the quiet phase began, in which no new faults start.
/// [Checkers](super::Checker) of liveness need both.
///
/// ```
/// # mod elara {
/// #     pub mod prelude {
/// #         pub use std::time::Duration;
/// #
/// #         pub use elara_checkers::{Checker, Property, QuietPeriod, Verdict, Violation, When};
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
///     quiet: QuietPeriod,
///     ready: BTreeSet<NodeId>,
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
///         self.quiet.observe(event);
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
///     fn finish(&mut self, end: VirtualInstant) -> Verdict {
///         let within = Duration::from_secs(2);
///         let had_time = |node: &NodeId| {
///             let since = self.quiet.live_since(*node);
///             since.is_some_and(|since| self.quiet.overdue(since, within, end))
///         };
///         let nodes: Vec<NodeId> = self.quiet.nodes().filter(had_time).collect();
///         match nodes.iter().find(|node| !self.ready.contains(node)) {
///             Some(node) => {
///                 Verdict::Violation(Violation::new(end, format!("{node} is not ready")))
///             }
///             None => Verdict::ok_if(!nodes.is_empty(), "no node ran for 2 s in the quiet phase"),
///         }
///     }
/// }
/// ```
///
/// A `QuietPeriod` needs the events of the class
/// [`Interest::FAULTS`](elara_base::trace::Interest::FAULTS).
#[derive(Clone, Debug, Default)]
pub struct QuietPeriod {
    health: Health,
    /// The end of the backlog that the faults have left, if they have left one.
    backlog_end: Option<Instant>,
}

impl QuietPeriod {
    /// Observes an event.
    pub fn observe(&mut self, event: &Event) {
        self.health.observe(event);
        if let Fact::Backlog { until } = event.fact {
            self.backlog_end = Some(until);
        }
    }

    /// The condition of the cluster so far, in all phases.
    #[must_use]
    pub const fn health(&self) -> &Health {
        &self.health
    }

    /// Whether the quiet phase has begun.
    #[must_use]
    pub const fn has_begun(&self) -> bool {
        self.phase_began().is_some()
    }

    /// When the quiet phase began, whatever backlog the faults have left.
    pub(crate) const fn phase_began(&self) -> Option<Instant> {
        self.health.quiet_since()
    }

    /// Since when no fault has been active, in any phase; `None` during a fault. If the faults have
    /// left a backlog, this is its end, which may be in the future.
    #[must_use]
    pub fn fault_free_since(&self) -> Option<Instant> {
        let since = self.health.fault_free_since(NOW)?;
        Some(since.max(self.backlog_end.unwrap_or_default()))
    }

    /// The longest part of a period in which no fault, and no backlog of faults, could hinder a
    /// node. The quiet phase counts only if the node is live now, and only since it has been.
    #[must_use]
    pub fn longest_without_faults(&self, node: NodeId, period: Range<Instant>) -> Duration {
        let length = |part: Range<Instant>| {
            let Some(quiet) = self.phase_began().filter(|quiet| *quiet < part.end) else {
                return part.end.since(part.start);
            };
            let before_quiet = quiet.since(part.start);
            let Some(live) = self.live_since(node) else { return before_quiet };
            let start = part.start.max(live).max(self.backlog_end.unwrap_or_default());
            part.end.since(start).max(before_quiet)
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

    /// Whether the quiet phase has left a node unavailable. One that stops later does not count.
    pub(crate) fn is_left_out(&self, node: NodeId) -> bool {
        let downtime = self.health.downtime_at(node, NOW);
        downtime.is_some_and(|down| down.is_pause() || Some(down.from) <= self.phase_began())
            || self.is_cut_off(node)
    }

    pub(super) fn is_down(&self, node: NodeId) -> bool {
        self.health.absence(node, NOW).is_some()
    }

    /// Whether the quiet phase left a node partitioned, and it still is.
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

    /// The deadline of an action that has been due since `since`; `None` before the quiet phase.
    #[must_use]
    pub fn deadline(&self, since: Instant, within: Duration) -> Option<Instant> {
        let began = self.backlog_end.or(self.phase_began())?;
        Some(began.max(since) + within)
    }

    /// Whether an action that has been due since `since` has missed its deadline at `now`.
    #[must_use]
    pub fn overdue(&self, since: Instant, within: Duration, now: Instant) -> bool {
        self.deadline(since, within).is_some_and(|deadline| deadline < now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Bounds;
    use crate::testing::Script;
    use elara_base::trace::FaultKind;

    fn at(millis: u64) -> Instant {
        Instant::from_nanos(millis * 1_000_000)
    }

    fn after(script: &Script) -> QuietPeriod {
        let mut quiet = QuietPeriod::default();
        script.events().iter().for_each(|event| quiet.observe(event));
        quiet
    }

    #[test]
    fn a_node_is_live_since_its_last_start_or_resume() {
        let quiet = after(&Script::new().start(0).start(1).start(2).pause(1).stop(2).resume(1));
        assert_eq!(quiet.live_since(NodeId(0)), Some(at(0)));
        assert_eq!(quiet.live_since(NodeId(1)), Some(at(5)));
        assert_eq!(
            (quiet.live_since(NodeId(2)), quiet.stopped_since(NodeId(2))),
            (None, Some(at(4)))
        );
        assert_eq!(quiet.stopped_since(NodeId(0)), None);
        let paused = after(&Script::new().start(0).pause(0));
        assert_eq!(paused.live_since(NodeId(0)).or(paused.stopped_since(NodeId(0))), None);
    }

    #[test]
    fn a_partitioned_node_is_live_once_it_reconnects() {
        let left = Script::new().start(0).start(1).quiet_phase();
        let left = left.left_cut_off(1, 0).left_cut_off(1, 1);
        assert_eq!(after(&left).live_since(NodeId(0)), Some(at(0)));
        let once = left.clone().at(40).fault_ends(0);
        for script in [&left, &once, &left.clone().stop(1).start(1)] {
            let quiet = after(script);
            assert_eq!(quiet.live_since(NodeId(1)).or(quiet.stopped_since(NodeId(1))), None);
        }
        let reconnected = after(&once.at(50).fault_ends(1));
        assert_eq!(reconnected.live_since(NodeId(1)), Some(at(50)));
        assert_eq!(reconnected.running_since(NodeId(1)), Some(at(1)));
    }

    #[test]
    fn a_fault_that_outlasts_the_quiet_phase_hinders_only_the_nodes_that_are_away() {
        let script = Script::new().start(0).start(1).at(10).fault(FaultKind::Partition);
        let quiet = after(&script.at(100).quiet_phase().left_cut_off(1, 0));
        let longest = |node| quiet.longest_without_faults(NodeId(node), at(2)..at(500)).as_millis();
        assert_eq!([longest(0), longest(1)], [500 - 100, 10 - 2]);
    }

    #[test]
    fn time_limits_start_in_the_quiet_phase_or_later() {
        let within = Duration::from_millis(10);
        assert!(!after(&Script::new()).overdue(at(0), within, Instant::MAX));
        assert!(!after(&Script::new()).has_begun());
        let quiet = after(&Script::new().at(100).chaos_phase().quiet_phase());
        assert!(quiet.has_begun());
        assert_eq!(quiet.deadline(at(5), within), Some(at(111)));
        assert_eq!(quiet.deadline(at(150), within), Some(at(160)));
        assert!(!quiet.overdue(at(5), within, at(111)));
        assert!(quiet.overdue(at(5), within, at(112)));
        assert!(!quiet.overdue(at(5), Bounds::none().settle, Instant::MAX));
    }
}
