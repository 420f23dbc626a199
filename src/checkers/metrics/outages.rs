//! Finds the longest outage in a stream of operations.
//!
//! An outage is the time between two successes. But a pause of the clients is none, and neither is
//! a lock that somebody else holds. So a gap counts in full only if one *wait* fills at least half
//! of it, and otherwise only its longest wait counts. A wait begins with an invocation, and lasts
//! until any answer, also beyond refusals and timeouts.

use std::time::Duration;

use elara_base::primitives::time::Instant;

use crate::metrics::TimeSpan;

/// The end of an operation, as its client sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Success,
    /// The answer is that the state does not allow it.
    Conflict,
    Unanswered,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OutageFinder {
    pending: u32,
    waiting_since: Option<Instant>,
    last_success: Option<Instant>,
    last_ending: Instant,
    /// The longest finished wait since the last success.
    longest_wait: Option<TimeSpan>,
    longest: Option<TimeSpan>,
}

impl OutageFinder {
    /// Forgets all that happened before this time.
    pub fn restart(&mut self, at: Instant) {
        let waiting_since = self.waiting_since.map(|_| at);
        *self = Self { pending: self.pending, waiting_since, last_ending: at, ..Self::default() };
    }

    pub fn on_invocation(&mut self, at: Instant) {
        self.pending += 1;
        self.waiting_since.get_or_insert(at);
    }

    pub fn on_ending(&mut self, at: Instant, ending: Ending) {
        self.pending -= 1;
        self.last_ending = at;
        if ending != Ending::Unanswered {
            self.end_wait(at, false);
        }
        if ending == Ending::Success {
            self.end_gap(at);
        }
    }

    /// Records that nothing succeeds any more, even without contention. So the conflicts since the
    /// last success were an outage too.
    pub fn on_lasting_failure(&mut self, at: Instant) {
        if let Some(from) = self.last_success {
            TimeSpan { is_unfinished: true, ..TimeSpan::between(from, at) }
                .offer_to(&mut self.longest);
        }
    }

    fn end_wait(&mut self, at: Instant, is_unfinished: bool) {
        if let Some(since) = self.waiting_since {
            TimeSpan { is_unfinished, ..TimeSpan::between(since, at) }
                .offer_to(&mut self.longest_wait);
        }
        self.waiting_since = (self.pending > 0).then_some(at);
    }

    fn end_gap(&mut self, at: Instant) {
        let gap = self.last_success.replace(at).map(|from| TimeSpan::between(from, at));
        let Some(wait @ TimeSpan { is_unfinished, .. }) = self.longest_wait.take() else { return };
        let outage = gap.filter(|gap| gap.length_ns <= 2 * wait.length_ns).unwrap_or(wait);
        TimeSpan { is_unfinished, ..outage }.offer_to(&mut self.longest);
    }

    /// The length of the unfinished wait; zero without one.
    pub fn current_wait(&self, now: Instant) -> Duration {
        now.since(self.waiting_since.unwrap_or(now))
    }

    /// The last moment at which a client was waiting, in a run with this end.
    pub const fn last_activity(&self, end: Instant) -> Instant {
        if self.pending > 0 { end } else { self.last_ending }
    }

    /// The longest outage of a run with this end; `None` without operations.
    pub fn longest(mut self, end: Instant) -> Option<TimeSpan> {
        let at = self.last_activity(end);
        self.end_wait(at, true);
        self.end_gap(at);
        self.longest
    }
}
