//! The time that a system gets before a read must show an update, in runs and in recorded
//! histories.

use std::time::Duration;

use elara_base::history::HistoryEvent;
use elara_base::primitives::time::Instant;
use elara_base::trace::Event;
use elara_base::words::format_duration;

use crate::QuietPeriod;
use crate::recorded::Settling;

/// The time that Maelstrom gives a system to converge. Real servers get their `recovery` instead.
pub const CONVERGES_WITHIN: Duration = Duration::from_secs(10);

/// Decides from when on a read must show an update. It must [`observe`](Self::observe) the events
/// of the class `Interest::FAULTS`.
#[derive(Clone, Debug)]
pub struct Patience {
    pub(crate) quiet: QuietPeriod,
    pub(crate) within: Duration,
    /// The rule that replaces `quiet`, as in a recorded history, which has no events for it.
    pub(crate) stated: Option<Settling>,
}

impl Default for Patience {
    fn default() -> Self {
        Self::of_run(CONVERGES_WITHIN)
    }
}

impl Patience {
    /// This long after the update, the beginning of the quiet phase, and the return of the last
    /// node.
    #[must_use]
    #[doc(hidden)]
    pub fn of_run(within: Duration) -> Self {
        Self { quiet: QuietPeriod::default(), within, stated: None }
    }

    /// By this rule.
    #[must_use]
    #[doc(hidden)]
    pub fn stated(rule: Settling) -> Self {
        let within =
            if let Settling::Quiet { within, .. } = rule { within } else { Duration::ZERO };
        Self { stated: Some(rule), ..Self::of_run(within) }
    }

    /// Observes an event.
    pub fn observe(&mut self, event: &Event) {
        self.quiet.observe(event);
    }

    /// Whether a read that was invoked at `invoked` must show what has been known since `known`.
    /// While a node is down, no read has to: that node may be the only one with the update.
    #[must_use]
    pub fn must_show(&self, known: Instant, read: &HistoryEvent, invoked: Instant) -> bool {
        self.has_waited(self.within, known, read, invoked)
    }

    /// Whether it must show that in order to count as complete. That takes no longer than
    /// Maelstrom waits, however long the system may take.
    #[must_use]
    #[doc(hidden)]
    pub fn should_show(&self, known: Instant, read: &HistoryEvent, invoked: Instant) -> bool {
        self.has_waited(self.within.min(CONVERGES_WITHIN), known, read, invoked)
    }

    fn has_waited(
        &self,
        within: Duration,
        known: Instant,
        read: &HistoryEvent,
        invoked: Instant,
    ) -> bool {
        match &self.stated {
            Some(Settling::Quiet { since, .. }) => known.max(*since) + within <= invoked,
            Some(Settling::FinalReads(reads)) => known < invoked && reads.contains(&read.request),
            Some(Settling::AtOnce) => known < invoked,
            None => {
                let deadline = self.quiet.deadline(known.max(self.quiet.last_node_back()), within);
                !self.quiet.is_any_node_away() && deadline.is_some_and(|it| it <= invoked)
            }
        }
    }

    /// The limit, to end a sentence: `20 s after the faults`.
    #[must_use]
    pub fn limit_in_words(&self) -> String {
        match self.stated {
            None | Some(Settling::Quiet { .. }) => {
                format!("{} after the faults", format_duration(self.within))
            }
            Some(_) => "in the end".to_owned(),
        }
    }
}
