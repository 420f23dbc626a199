//! Spends a client's random operations where they test most: more of them around faults, if it is
//! [eager](super::workload::WorkloadOptions::eager), and fewer in a long outage.

use std::time::Duration;

use elara_base::history::Operation;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::time::Instant;

use crate::client::{Action, Client, OperationSource, State};

/// The longest think time of an eager client that was woken early, or is in a burst.
const EAGER_THINK_MAX: Duration = Duration::from_millis(1);

/// The time without an answer after which the client of a real server slows down, and then the
/// longest time between its operations.
const LONG_OUTAGE: Duration = Duration::from_secs(2);

/// A client that slows down pauses for the time beyond [`LONG_OUTAGE`], divided by this.
const OUTAGE_DIVISOR: u32 = 4;

/// One seed in this many has bursts, and then at one fault in this many. Bursts cost much, and most
/// bugs need none.
const BURSTS_ONE_IN: u64 = 4;

/// A burst has this many operations, or two or four times as many.
const BURST_MIN: u32 = 8;

/// The first key of the random streams of bursts. It is the id of no client.
const BURST_STREAMS: u64 = u64::MAX;

/// The reason why eager clients skip their think time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WakeReason {
    /// A fault is due. Any operation will do: some should be in flight when the fault begins.
    FaultDue,
    /// A fault is due, and this many operations follow without a pause. Queues fill up, and the
    /// victim of the fault falls far behind.
    Burst(u32),
    /// Clients update, so that the former leader misses something.
    NewLeader,
    /// Clients read, before the next update hides what is stale or lost.
    FaultEnded,
    /// Clients read until they get an answer, because a recovery takes time.
    Restart,
}

impl WakeReason {
    /// Decides at random how clients react to a fault that is due: with one immediate operation or,
    /// rarely, with a burst of them. `stream_id` identifies the fault's random numbers.
    pub fn of_fault(seed: u64, stream_id: u64) -> Self {
        let stream = |id| Stream::new(seed, Purpose::Client, BURST_STREAMS, id);
        let mut run_stream = stream(u64::MAX);
        let mut fault_stream = stream(stream_id);

        if run_stream.below(BURSTS_ONE_IN) == 0 && fault_stream.below(BURSTS_ONE_IN) == 0 {
            Self::Burst(BURST_MIN << fault_stream.below(3))
        } else {
            Self::FaultDue
        }
    }
}

/// The state that shortens or lengthens a client's think time.
#[derive(Debug, Default)]
pub(super) struct ClientPace {
    /// Whether the client slows down during a long outage.
    has_outage_backoff: bool,
    /// Since when its operations have had no definite answer.
    unserved_since: Option<Instant>,
    /// The earliest start of the next random operation.
    pub backs_off_until: Instant,
    /// Before this time, the client reacts to a fault that is due only if that starts a burst.
    ignores_faults_until: Instant,
    /// Why the client was last woken early. It decides the kind of the next operation.
    wake_reason: Option<WakeReason>,
    /// Whether it has had no answer since a node restarted.
    awaits_recovery: bool,
    /// The operations that remain of a burst.
    burst: u32,
}

impl ClientPace {
    /// Adapts the pace to the end of an operation. `is_definite` means that a node has answered
    /// with success or failure. Otherwise a burst ends, and the client may slow down.
    pub fn on_completion(&mut self, is_definite: bool, invoked_at: Instant) {
        if is_definite {
            self.awaits_recovery = false;
            self.unserved_since = None;
            return;
        }

        self.burst = 0;
        let since = *self.unserved_since.get_or_insert(invoked_at);

        // The attempts of a long outage would be most of a run's cost, and of its history.
        if self.has_outage_backoff {
            // This is zero until the outage has lasted for `LONG_OUTAGE`.
            let beyond = invoked_at.since(since + LONG_OUTAGE);
            self.backs_off_until = invoked_at + (beyond / OUTAGE_DIVISOR).min(LONG_OUTAGE);
        }
    }
}

impl Client {
    /// Makes the client slow down during a long outage, because each of its attempts is expensive.
    pub(crate) const fn enable_outage_backoff(&mut self) {
        self.pace.has_outage_backoff = true;
    }

    /// The time of the next random operation: by the fixed rate, or else after a think time.
    pub(super) fn next_random_start(&mut self, now: Instant) -> Instant {
        let stream = &mut self.workload_stream;
        if let Some(schedule) = &mut self.schedule {
            return now.max(schedule.next_due(now, |max| stream.duration(Duration::ZERO, max)));
        }

        let mut think = self.options.think.draw(stream);
        if self.pace.burst > 0 {
            self.pace.burst -= 1;
            think = think.min(EAGER_THINK_MAX);
        }
        self.pace.backs_off_until.max(now + think)
    }

    /// Cuts the pause before the next random operation short, so that it coincides with a fault, an
    /// election or a restart. A client with a fixed rate keeps its rate.
    pub fn skip_think_time(
        &mut self,
        wake_reason: WakeReason,
        now: Instant,
        actions: &mut Vec<Action>,
    ) {
        if self.schedule.is_some() {
            return;
        }

        if let WakeReason::Burst(operations) = wake_reason {
            self.pace.burst = operations;
        }
        if wake_reason == WakeReason::FaultDue {
            if now < self.pace.ignores_faults_until {
                return;
            }
            // Further faults are ignored for one typical think time.
            self.pace.ignores_faults_until = now + self.options.think.median();
        }

        self.pace.wake_reason = Some(wake_reason);
        self.pace.awaits_recovery |= wake_reason == WakeReason::Restart;

        let is_idle = self.state == State::Thinking && self.follow_up.is_none();
        if is_idle && self.source == OperationSource::Random {
            let pause = self.workload_stream.duration(EAGER_THINK_MAX / 1_000, EAGER_THINK_MAX);
            actions.push(Action::Wake(now + pause));
        }
    }

    /// Chooses a random operation. After a restart or the end of a fault it prefers a read, to see
    /// stale or lost data. After an election it prefers an update, which the old leader misses.
    pub(super) fn draw_operation(&mut self) -> Option<Operation> {
        let prefers_read = match self.pace.wake_reason.take() {
            _ if self.pace.awaits_recovery => Some(true),
            Some(WakeReason::FaultEnded) => Some(true),
            Some(WakeReason::NewLeader) => Some(false),
            Some(WakeReason::FaultDue | WakeReason::Burst(_) | WakeReason::Restart) | None => None,
        };

        let stream = &mut self.workload_stream;
        let preferred =
            prefers_read.and_then(|is_read| self.generator.draw_access(stream, is_read));
        preferred.or_else(|| self.generator.draw(stream))
    }
}
