//! One direction of a link: decides whether and when each message on it arrives.
//!
//! Message `k` uses the `k`-th [`Draws`] of the link's stream, whether it needs them or not. So its
//! random outcome depends only on the link and on `k`, not on other links, earlier faults or
//! earlier messages. The words are used like this:
//!
//! ```text
//!     word 0, low half    loss                 word 1, low half    corruption
//!     word 0, high half   duplication          word 1, high half   unused
//!     word 2              delay                word 3              the duplicate's delay
//! ```
//!
//! If the scenario prescribes the outcome ([`ExplicitFate`]), the stream only decides an
//! unspecified delay.
//!
//! A slowdown draws from the delay's word, mixed with the slowdown's index on the link. The steps
//! of a message:
//!
//! ```text
//! send -> cut? -> queue full? -> bandwidth -> lost? -> damaged? -> stalled? -> delay -> arrives?
//! ```
//!
//! The link's epoch increases when all messages in flight are lost: when a cut begins (unless it
//! keeps them), and on a connection when the receiver restarts. A message of an earlier epoch does
//! not arrive, however short the cut was.

use std::time::Duration;

use elara_base::primitives::digest::Digest;
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Draws, Probability, Stream};
use elara_base::primitives::time::Instant;
use elara_base::trace::LossReason;

use crate::world::fault::LinkChange;
use crate::world::network::effect::{Impairment, InFlight};
use crate::world::network::fates::{DeliveryPlan, ExplicitFate, LinkFates};
use crate::world::network::{ArrivalOutcome, Frame, SendOutcome, SendResult};
use crate::world::options::LinkOptions;

/// The maximum number of messages that a stalled link holds. Further ones are lost, as with a full
/// socket buffer. An ordered link has no limit, because the sender buffers unacknowledged data.
pub const HELD_MAX: u32 = 1_024;

/// The additional delay of a retransmission on an ordered link: the minimum retransmission timeout
/// of TCP on Linux.
pub const RETRANSMISSION: Duration = Duration::from_millis(200);

/// The queue of a link whose bandwidth a fault limits holds this many seconds of traffic, unless
/// the scenario states a size. Queued messages keep their times, so an endless queue would go on
/// delivering long after the fault has ended.
const FAULT_QUEUE_SECONDS: u64 = 2;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

#[derive(Clone, Debug)]
pub(super) struct Link {
    stream: Stream,
    condition: LinkCondition,
    fates: LinkFates,
    next_number: u64,
    /// Whether the link is one direction of a connection, which retransmits lost messages.
    ordered: bool,
    epoch: u32,
    /// The number of messages that a stall holds.
    held: u32,
    /// When the last queued message has been transmitted, if the bandwidth is limited.
    busy_until: Instant,
}

/// The random or prescribed outcome of one message, before faults apply.
struct PlannedOutcome {
    lost: bool,
    /// Whether a connection must retransmit it.
    retransmitted: bool,
    frame: Frame,
    delay: Delay,
    /// The delay of a second copy, if there is one.
    duplicate: Option<Delay>,
}

enum Delay {
    /// The link's delay for this random word, from the departure.
    Random(u64),
    /// An explicit delay, from the send.
    Explicit(Duration),
}

impl PlannedOutcome {
    /// Decides by four random words whether a message is lost, corrupted or duplicated. The halves
    /// of the first word decide loss and duplication; the last two become delays later.
    #[inline]
    fn random(options: &LinkOptions, [chances, damage, delay, duplicate_delay]: Draws) -> Self {
        let damaged = options.corruption.happens(damage as u32);
        let duplicate = options.duplication.happens((chances >> 32) as u32);
        Self {
            lost: options.loss.happens(chances as u32),
            retransmitted: false,
            frame: if damaged { Frame::Damaged } else { Frame::Intact },
            delay: Delay::Random(delay),
            duplicate: duplicate.then_some(Delay::Random(duplicate_delay)),
        }
    }

    /// The plan for a message whose loss or delivery the scenario prescribes. The random `word`
    /// decides only a delay that the scenario leaves open.
    fn explicit(fate: ExplicitFate, [_, _, word, _]: Draws) -> Self {
        let (frame, delay, duplicate) = match fate {
            ExplicitFate::Lost => (Frame::Intact, None, None),
            ExplicitFate::LostAfter(delay) => (Frame::Lost, Some(delay), None),
            ExplicitFate::Delivered(DeliveryPlan { delay, duplicate, damaged }) => {
                (if damaged { Frame::Damaged } else { Frame::Intact }, delay, duplicate)
            }
        };
        Self {
            lost: fate == ExplicitFate::Lost,
            retransmitted: false,
            frame,
            delay: delay.map_or(Delay::Random(word), Delay::Explicit),
            duplicate: duplicate.map(Delay::Explicit),
        }
    }

    /// Adapts the plan to a connection: TCP hides loss, corruption and duplicates, but adds delay.
    fn on_connection(self) -> Self {
        let retransmitted = self.lost || self.frame != Frame::Intact;
        Self { lost: false, retransmitted, frame: Frame::Intact, duplicate: None, ..self }
    }
}

/// A link's current properties: a pure function of its own options and the faults on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LinkCondition {
    options: LinkOptions,
    cut: bool,
    /// Whether sent messages are held.
    stalled: bool,
    /// Whether arriving messages are held.
    holds_arrivals: bool,
    slowdowns: Vec<Distribution>,
    changes: LinkChange,
}

impl LinkCondition {
    pub(super) fn healthy(options: LinkOptions) -> Self {
        Self {
            options,
            cut: false,
            stalled: false,
            holds_arrivals: false,
            slowdowns: Vec::new(),
            changes: LinkChange::default(),
        }
    }

    /// Adds the effect of one fault to those of the faults that began before it.
    pub(super) fn impair(&mut self, impairment: &Impairment) {
        match *impairment {
            Impairment::Cut(_) => self.cut = true,
            Impairment::Stalled(in_flight) => {
                self.stalled = true;
                self.holds_arrivals |= in_flight == InFlight::Affected;
            }
            Impairment::Slowed(extra) => self.slowdowns.push(extra),
            Impairment::Changed(change) => {
                self.changes = self.changes.merge(change);
                apply(&mut self.options, &self.changes);
            }
        }
    }

    /// Whether no message passes. A connection retransmits what is lost or corrupted.
    pub(super) fn is_severed(&self, is_ordered: bool) -> bool {
        self.cut || self.stalled || (!is_ordered && loses_everything(&self.options))
    }

    /// The arrival of a message that is sent at `now` and departs at `departs`. Slowdowns add to a
    /// drawn delay.
    #[inline]
    fn arrival(&self, now: Instant, departs: Instant, delay: &Delay) -> Instant {
        let word = match *delay {
            Delay::Random(word) => word,
            Delay::Explicit(span) => return now + span,
        };

        let mut nanos = self.options.delay.sample_nanos(word);
        for (index, extra) in self.slowdowns.iter().enumerate() {
            nanos = nanos.saturating_add(extra.sample_nanos(mix(word, index)));
        }
        add_nanos(departs, nanos)
    }
}

impl Link {
    pub(super) const fn new(
        stream: Stream,
        condition: LinkCondition,
        fates: LinkFates,
        ordered: bool,
    ) -> Self {
        let busy_until = Instant::ZERO;
        Self { stream, condition, fates, next_number: 0, ordered, epoch: 0, held: 0, busy_until }
    }

    /// Numbers a message of `size` bytes, and decides whether and when it arrives. That is random,
    /// unless the scenario prescribes it. Active faults apply in both cases.
    #[inline]
    pub(super) fn send(&mut self, now: Instant, size: usize) -> SendResult {
        let number = self.next_number;
        self.next_number += 1;

        let draws = self.stream.draws(number);
        let planned = match self.take_explicit_fate(number) {
            None => PlannedOutcome::random(&self.condition.options, draws),
            Some(fate) => PlannedOutcome::explicit(fate, draws),
        };
        let planned = if self.ordered { planned.on_connection() } else { planned };

        let (outcome, duplicate) = self.decide_outcome(now, size as u64, &planned);
        SendResult { number, epoch: self.epoch, outcome, duplicate }
    }

    /// Sends a message as if the link were slower by `delay`, for this message only.
    pub(super) fn send_delayed(
        &mut self,
        now: Instant,
        size: usize,
        delay: Duration,
    ) -> SendResult {
        self.condition.slowdowns.push(Distribution::Constant(delay));
        let sent = self.send(now, size);
        self.condition.slowdowns.pop();
        sent
    }

    /// Sends a message that a `drop-message` fault drops. A connection retransmits it.
    pub(super) fn send_dropped(&mut self, now: Instant, size: usize) -> SendResult {
        if self.ordered {
            let mut sent = self.send(now, size);
            if let SendOutcome::Deliver { at, .. } = &mut sent.outcome {
                *at = *at + RETRANSMISSION;
            }
            return sent;
        }

        let number = self.next_number;
        self.next_number += 1;
        SendResult {
            number,
            epoch: self.epoch,
            outcome: SendOutcome::Lost(LossReason::Aimed),
            duplicate: None,
        }
    }

    /// The loss or delivery that the scenario prescribes for the message with this number, if any.
    /// Numbers must increase from call to call.
    #[inline]
    fn take_explicit_fate(&mut self, number: u64) -> Option<ExplicitFate> {
        while let Some(&(next, fate)) = self.fates.last()
            && next <= number
        {
            self.fates.pop();
            if next == number {
                return Some(fate);
            }
        }
        None
    }

    /// Decides whether a message is lost, held or delivered, by applying the link's faults and
    /// bandwidth to the outcome that chance or the scenario has `planned`. Also returns the arrival
    /// time of its second copy, if it has one.
    #[inline]
    fn decide_outcome(
        &mut self,
        now: Instant,
        size: u64,
        planned: &PlannedOutcome,
    ) -> (SendOutcome, Option<Instant>) {
        if self.condition.cut {
            return (SendOutcome::Lost(LossReason::Cut), None);
        }

        // A message on a stalled link is held, so it does not enter the bandwidth queue.
        let stalled = self.condition.stalled;
        let departs = if stalled { Some(now) } else { self.enqueue(now, size) };
        let Some(departs) = departs else {
            return (SendOutcome::Lost(LossReason::QueueFull), None);
        };
        let departs = if planned.retransmitted { departs + RETRANSMISSION } else { departs };
        if planned.lost {
            return (SendOutcome::Lost(LossReason::Loss), None);
        }

        let frame = planned.frame;
        if stalled {
            let outcome = if self.try_hold() {
                SendOutcome::Held { frame }
            } else {
                SendOutcome::Lost(LossReason::QueueFull)
            };
            return (outcome, None);
        }

        let arrival = |delay: &Delay| self.condition.arrival(now, departs, delay);
        let duplicate = planned.duplicate.as_ref().map(arrival);
        (SendOutcome::Deliver { at: arrival(&planned.delay), frame }, duplicate)
    }

    /// Whether a message that is due now arrives. `epoch` is the link's epoch at the send: it
    /// increases whenever all messages in flight are lost, as at the start of a cut.
    #[inline]
    pub(super) fn arrives(&mut self, epoch: u32) -> ArrivalOutcome {
        assert!(epoch <= self.epoch, "a message is sent before it arrives");
        if epoch != self.epoch {
            ArrivalOutcome::Lost(LossReason::CutInFlight)
        } else if !self.condition.holds_arrivals {
            ArrivalOutcome::Received
        } else if self.try_hold() {
            ArrivalOutcome::Held
        } else {
            ArrivalOutcome::Lost(LossReason::QueueFull)
        }
    }

    /// Holds one more message in a stall. Returns whether there was room for it.
    const fn try_hold(&mut self) -> bool {
        if self.held == HELD_MAX && !self.ordered {
            return false;
        }
        self.held += 1;
        true
    }

    /// Adds a message to the bandwidth queue, and returns when it leaves; `None` if the queue is
    /// full. An idle link accepts a message of any size.
    #[inline]
    fn enqueue(&mut self, now: Instant, size: u64) -> Option<Instant> {
        let LinkOptions { bandwidth, queue_bytes, .. } = self.condition.options;
        let Some(bandwidth) = bandwidth else { return Some(now) };
        let bandwidth = bandwidth.max(1);

        let fault_bandwidth = self.condition.changes.bandwidth;
        let fault_queue_bytes =
            fault_bandwidth.map(|rate| rate.saturating_mul(FAULT_QUEUE_SECONDS));
        let queue_bytes = queue_bytes.or(fault_queue_bytes);

        // The queue is not stored: its size follows from the time that it takes to drain.
        let wait = self.busy_until.as_nanos().saturating_sub(now.as_nanos());
        let queued_bytes = u128::from(wait) * u128::from(bandwidth) / u128::from(NANOS_PER_SECOND);
        let has_room = self.ordered
            || queue_bytes.is_none_or(|max| queued_bytes + u128::from(size) <= u128::from(max));
        if wait > 0 && !has_room {
            return None;
        }

        let span = size.saturating_mul(NANOS_PER_SECOND).div_ceil(bandwidth);
        self.busy_until = add_nanos(self.busy_until.max(now), span);
        Some(self.busy_until)
    }

    pub(super) const fn is_cut(&self) -> bool {
        self.condition.cut
    }

    /// Loses all messages in flight: they carry the old epoch, which `arrives` rejects.
    pub(super) const fn lose_in_flight(&mut self) {
        self.epoch += 1;
    }

    /// Changes the link's properties. Queued messages keep their times; with a new bandwidth the
    /// queue starts empty.
    pub(super) fn set_condition(&mut self, condition: LinkCondition) {
        if condition.options.bandwidth != self.condition.options.bandwidth {
            self.busy_until = Instant::ZERO;
        }
        self.condition = condition;
    }

    /// Releases the held messages, unless a stall remains. Returns whether there were any.
    pub(super) fn release(&mut self) -> bool {
        if self.held == 0 || self.condition.stalled || self.condition.holds_arrivals {
            return false;
        }
        self.held = 0;
        true
    }

    #[cfg(test)]
    pub(super) const fn condition(&self) -> &LinkCondition {
        &self.condition
    }
}

/// Applies the given changes, and leaves the other options as they are.
pub(super) fn apply(options: &mut LinkOptions, change: &LinkChange) {
    let LinkChange { delay, loss, duplication, corruption, bandwidth } = *change;
    options.delay = delay.unwrap_or(options.delay);
    options.loss = loss.unwrap_or(options.loss);
    options.duplication = duplication.unwrap_or(options.duplication);
    options.corruption = corruption.unwrap_or(options.corruption);
    options.bandwidth = bandwidth.or(options.bandwidth);
}

/// Whether each message is lost, or dropped by its receiver because it is corrupt.
pub(super) fn loses_everything(options: &LinkOptions) -> bool {
    options.loss.max(options.corruption) == Probability::ALWAYS
}

/// Derives another random word from `word`, so that each slowdown of a link gets its own delay
/// without using up random numbers.
fn mix(word: u64, index: usize) -> u64 {
    let mut digest = Digest::default();
    digest.word(word);
    digest.word(index as u64);
    digest.value()
}

#[inline]
const fn add_nanos(moment: Instant, nanos: u64) -> Instant {
    Instant::from_nanos(moment.as_nanos().saturating_add(nanos))
}
