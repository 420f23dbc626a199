//! The time that a system gets before a read must show an update, in runs and in recorded
//! histories.

use elara_base::history::HistoryEvent;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::Event;
use elara_base::words::format_duration;

use crate::RecoveryPhase;
use crate::recorded::Settling;

/// Decides from when on a read must show an update. It must [`observe`](Self::observe) the events
/// of the class `Interest::FAULTS`.
#[derive(Clone, Debug, Default)]
pub struct VisibilityDeadline {
    pub(crate) recovery: RecoveryPhase,
    /// The rule that replaces `recovery`, as in a recorded history, which has no events for it.
    pub(crate) stated: Option<Settling>,
    /// The nodes that serve clients; `None` if that is not known.
    pub(crate) served: Option<Vec<NodeId>>,
}

impl VisibilityDeadline {
    /// Uses this rule instead of the events of a recovery phase.
    #[must_use]
    #[doc(hidden)]
    pub fn stated(rule: Settling) -> Self {
        Self { stated: Some(rule), ..Self::default() }
    }

    /// The deadline of a run in which these nodes serve clients. No other must show an update.
    #[must_use]
    pub fn of_nodes(served: Vec<NodeId>) -> Self {
        Self { served: Some(served), ..Self::default() }
    }

    /// The same, but each read must show all updates that were known when it began.
    #[must_use]
    pub fn at_once(&self) -> Self {
        Self { served: self.served.clone(), ..Self::stated(Settling::AtOnce) }
    }

    /// Observes an event.
    pub fn observe(&mut self, event: &Event) {
        self.recovery.observe(event);
    }

    /// Whether it is a violation if `read` lacks an update. The read was invoked at `invoked`, and
    /// the update has been known since `known`. Without a stated rule, it never is while a node is
    /// down, paused or cut off: that node may be the only one with the update.
    #[must_use]
    pub fn must_show(&self, known: Instant, read: &HistoryEvent, invoked: Instant) -> bool {
        match &self.stated {
            None => self.recovery.must_show(known, invoked),
            Some(Settling::Recovery { limit_passed, .. }) => {
                limit_passed.is_some_and(|limit| known < limit && limit <= invoked)
                    && self.should_show(known, read, invoked)
            }
            Some(Settling::FinalReads(_) | Settling::AtOnce) => {
                self.should_show(known, read, invoked)
            }
        }
    }

    /// Whether a read must show the update in order to count as complete. After an incomplete read,
    /// a checker [awaits data](crate::Awaited::Data).
    #[must_use]
    pub fn should_show(&self, known: Instant, read: &HistoryEvent, invoked: Instant) -> bool {
        match &self.stated {
            None => self.recovery.should_show(known, invoked),
            Some(Settling::Recovery { since, .. }) => known.max(*since) <= invoked,
            Some(Settling::FinalReads(reads)) => known < invoked && reads.contains(&read.request),
            Some(Settling::AtOnce) => known < invoked,
        }
    }

    /// The deadline as the end of a sentence, such as `20 s after the faults`.
    #[must_use]
    pub fn limit_in_words(&self) -> String {
        let times = match self.stated {
            None => self.recovery.phase_began().zip(self.recovery.limit_passed()),
            Some(Settling::Recovery { since, limit_passed }) => Some(since).zip(limit_passed),
            Some(Settling::FinalReads(_) | Settling::AtOnce) => None,
        };

        match times {
            Some((since, limit)) => {
                format!("{} after the faults", format_duration(limit.since(since)))
            }
            None => "in the end".to_owned(),
        }
    }
}
