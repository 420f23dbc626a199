//! Finds the longest outage in a stream of operations.
//!
//! An outage is the time between two successes, called a *gap*. But idle clients are no outage, and
//! neither is a lock that somebody else holds. So a gap counts in full only if one *wait* fills at
//! least half of it, and otherwise only its longest wait counts. A wait begins with an invocation,
//! and lasts until any answer, also beyond refusals and timeouts.
//!
//! The *load* is the workload before the recovery phase. The last gap is followed beyond the end of
//! the load, to the first answer. There, clients are idle whenever the recovery phase has no work
//! for them, so less of a gap is proven to be an outage.

use std::ops::Range;
use std::time::Duration;

use elara_base::primitives::time::Instant;

use crate::metrics::TimeSpan;

/// A pause of the clients hides the end of an outage if it is longer than the wait divided by this.
const PAUSE_DIVISOR: u32 = 4;

/// The outcome of an operation, as its client sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallOutcome {
    Success,
    /// The answer is that the state does not allow it.
    Conflict,
    Unanswered,
}

/// Finds the longest outage in the invocations and completions of some operations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OutageFinder {
    /// The number of operations in progress.
    pending: u32,
    waiting_since: Option<Instant>,
    last_success: Option<Instant>,
    last_completion: Instant,
    /// The longest finished wait since the last success.
    longest_wait: Option<TimeSpan>,
    longest: Option<TimeSpan>,
    /// The number of invocations since the last answer.
    unanswered: u32,
    /// Once the load has ended, only this changes.
    last_gap: Option<LastGap>,
}

/// The reason why a wait ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitEnd {
    Answer,
    EndOfMeasurement,
}

/// The time from the end of the load to the next answer.
#[derive(Clone, Copy, Debug)]
struct LastGap {
    load_end: Instant,
    /// A shorter wait in the recovery phase proves no outage.
    wait_min: Duration,
    pending: u32,
    waiting_since: Option<Instant>,
    last_completion: Instant,
    /// The start and the end of the latest part of the wait in which no operation was pending.
    pause: Option<(Instant, Instant)>,
    is_answered: bool,
}

impl LastGap {
    fn on_invocation(&mut self, at: Instant) {
        if self.is_answered {
            return;
        }
        if self.pending == 0 && self.waiting_since.is_some() {
            self.pause = Some((self.last_completion, at));
        }

        self.pending += 1;
        self.waiting_since.get_or_insert(at);
    }

    fn on_completion(&mut self, at: Instant, outcome: CallOutcome) {
        if !self.is_answered {
            self.pending -= 1;
            self.last_completion = at;
            self.is_answered = outcome != CallOutcome::Unanswered;
        }
    }

    /// The period in which clients waited for the next answer; `None` if none did. If an operation
    /// is still pending, the period lasts until `end`, the end of the run.
    fn wait(&self, end: Instant) -> Option<Range<Instant>> {
        let start = self.waiting_since?;
        let is_waiting = self.pending > 0 && !self.is_answered;
        Some(if is_waiting { start..end } else { start..self.last_completion })
    }
}

impl OutageFinder {
    /// Forgets all that happened before this time.
    pub fn restart(&mut self, at: Instant) {
        let waiting_since = self.waiting_since.map(|_| at);
        *self =
            Self { pending: self.pending, waiting_since, last_completion: at, ..Self::default() };
    }

    /// Records the end of the load. If only one of the `clients` is waiting, it may have lost a
    /// message while the others would be served. So its wait proves an outage only if it goes on
    /// for more than `lone_wait`.
    pub fn end_load(&mut self, at: Instant, clients: u32, lone_wait: Duration) {
        let affects_several = self.unanswered >= clients.min(2) || self.pending >= clients;
        self.last_gap = Some(LastGap {
            load_end: at,
            wait_min: if affects_several { Duration::ZERO } else { lone_wait },
            pending: self.pending,
            waiting_since: self.waiting_since,
            last_completion: self.last_completion,
            pause: None,
            is_answered: false,
        });
    }

    pub fn on_invocation(&mut self, at: Instant) {
        if let Some(gap) = &mut self.last_gap {
            return gap.on_invocation(at);
        }

        self.unanswered += 1;
        self.pending += 1;
        self.waiting_since.get_or_insert(at);
    }

    pub fn on_completion(&mut self, at: Instant, outcome: CallOutcome) {
        if let Some(gap) = &mut self.last_gap {
            return gap.on_completion(at, outcome);
        }

        self.pending -= 1;
        self.last_completion = at;

        if outcome != CallOutcome::Unanswered {
            self.unanswered = 0;
            self.end_wait(at, WaitEnd::Answer);
        }
        if outcome == CallOutcome::Success {
            self.end_gap(at);
        }
    }

    /// Records that nothing succeeds any more, even without contention. So the conflicts since the
    /// last success were an outage too.
    pub fn on_lasting_failure(&mut self, at: Instant) {
        if let Some(from) = self.last_success {
            TimeSpan { is_unfinished: true, ..TimeSpan::between(from, at) }
                .record_if_longest(&mut self.longest);
        }
    }

    /// Ends the current wait. The next one begins at once if operations are pending.
    fn end_wait(&mut self, at: Instant, reason: WaitEnd) {
        if let Some(since) = self.waiting_since {
            let is_unfinished = reason == WaitEnd::EndOfMeasurement;
            let wait = TimeSpan { is_unfinished, ..TimeSpan::between(since, at) };
            wait.record_if_longest(&mut self.longest_wait);
        }
        self.waiting_since = (self.pending > 0).then_some(at);
    }

    /// Ends the gap since the last success, and records the outage in it.
    fn end_gap(&mut self, at: Instant) {
        if let Some(wait) = self.longest_wait.take() {
            self.outage_of(wait, at).record_if_longest(&mut self.longest);
        }
        self.last_success = Some(at);
    }

    /// The outage in the gap from the last success until `at`, given its longest wait.
    fn outage_of(&self, wait: TimeSpan, at: Instant) -> TimeSpan {
        // The whole gap counts only if the wait fills at least half of it.
        let outage = match self.last_success.map(|from| TimeSpan::between(from, at)) {
            Some(gap) if gap.length_ns <= 2 * wait.length_ns => gap,
            _ => wait,
        };
        TimeSpan { is_unfinished: wait.is_unfinished, ..outage }
    }

    /// An upper bound for the outage at the end of the load; `None` if there was no such outage.
    pub fn possible_open_outage(&self, end: Instant) -> Option<TimeSpan> {
        if self.unanswered == 0 {
            return None;
        }
        let wait = self.last_gap?.wait(end)?;
        Some(self.outage_of(TimeSpan::between(wait.start, wait.end), wait.end))
    }

    /// A lower bound for the outage at the end of the load: the part that clients have seen. `None`
    /// if their wait proves no such outage. `end` is the end of the run.
    pub fn proven_open_outage(&self, end: Instant) -> Option<TimeSpan> {
        let gap = self.last_gap?;
        let Range { start: from, end: mut to } = gap.wait(end)?;
        let mut is_unfinished = !gap.is_answered;

        // If clients paused for long and then got a quick answer, the service may have come back at
        // any time in the pause. So the outage is proven only until the pause began.
        if gap.is_answered
            && let Some((paused, resumed)) = gap.pause
            && resumed.since(paused) > (to.since(from) / PAUSE_DIVISOR).max(to.since(resumed))
        {
            to = paused;
            is_unfinished = true;
        }

        let outage = self.outage_of(TimeSpan { is_unfinished, ..TimeSpan::between(from, to) }, to);
        let is_proven = to.since(from.max(gap.load_end)) > gap.wait_min;
        (is_proven && outage.start() < gap.load_end).then_some(outage)
    }

    /// The length of the unfinished wait; zero without one.
    pub fn current_wait(&self, now: Instant) -> Duration {
        now.since(self.waiting_since.unwrap_or(now))
    }

    /// The last moment at which a client was waiting, in a run with this end.
    pub const fn last_activity(&self, end: Instant) -> Instant {
        if self.pending > 0 { end } else { self.last_completion }
    }

    /// The longest outage of a run with this end; `None` without operations.
    pub fn longest(mut self, end: Instant) -> Option<TimeSpan> {
        if let Some(open) = self.proven_open_outage(end) {
            open.record_if_longest(&mut self.longest);
        }

        // Close the wait and the gap that were still open at the end of the load.
        let at = self.last_activity(self.last_gap.map_or(end, |gap| gap.load_end));
        self.end_wait(at, WaitEnd::EndOfMeasurement);
        self.end_gap(at);
        self.longest
    }
}
