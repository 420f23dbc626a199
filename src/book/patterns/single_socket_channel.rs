//! Single-Socket Channel: a leader sends everything to a follower on one connection, which keeps
//! the order.
//!
//! **Problem**: TCP keeps the order within one connection only, so if a leader uses several, or
//! resends blindly, its messages reach a follower out of order, twice, or not at all. A follower
//! that appends what arrives then has a different log from its leader's.
//!
//! **Rule**: The leader has one connection to each follower, and sends everything over it,
//! heartbeats too. Its messages (*frames*) are numbered, and the receiver delivers them in this
//! order. If a frame is not acknowledged in time, the connection is broken: the sender opens
//! another one, finds out which log entries the receiver has, and continues from there. Each
//! connection has a higher number than the last, its *epoch* (not the leader's term). Frames of
//! older epochs are rejected.
//!
//! **Invariant**: `ordered-channel`: the receiver delivers frames in the order of sending, without
//! a gap. So once the two logs are reconciled, the follower's stays a prefix of the leader's, which
//! implies `log-matching`. An acknowledgement also covers everything that was sent before.
//!
//! **What your code must do**: Never use an epoch twice. At the receiver, sync a new epoch to disk
//! before you process its first frame: copies of old frames may arrive after a restart. Use the
//! first frame to find the last entry that both logs share. Send heartbeats, so that a broken
//! connection is noticed.
//!
//! **Source**: Joshi (2023), ch. 30. Zab, the protocol of ZooKeeper, relies on such channels:
//! Junqueira, Reed and Serafini (2011), section III.

use std::time::Duration;

use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;

/// One message on a connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Frame<T> {
    /// The id of the connection, higher for each new one.
    pub epoch: u64,
    /// The number of the frame on its connection: 1, 2, 3 ...
    pub sequence: u64,
    /// The content.
    pub content: T,
}

/// The sender's end of a connection.
#[derive(Clone, Debug)]
pub struct ChannelSender {
    epoch: u64,
    sent: u64,
    acknowledged: u64,
    /// When the sender began to wait for the next acknowledgement.
    waiting_since: LocalTime,
}

impl ChannelSender {
    /// Opens a connection. Its epoch must be higher than all before.
    #[must_use]
    pub const fn open(epoch: u64) -> Self {
        Self { epoch, sent: 0, acknowledged: 0, waiting_since: LocalTime::ZERO }
    }

    /// Wraps `content` in the next frame.
    pub fn send<T>(&mut self, content: T, now: LocalTime) -> Frame<T> {
        if self.in_flight() == 0 {
            self.waiting_since = now;
        }
        self.sent += 1;
        Frame { epoch: self.epoch, sequence: self.sent, content }
    }

    /// Records an acknowledgement of all frames through `sequence`. Returns whether it belongs to
    /// this connection.
    pub fn on_ack(&mut self, epoch: u64, sequence: u64, now: LocalTime) -> bool {
        if epoch != self.epoch {
            return false;
        }

        if sequence > self.acknowledged {
            self.acknowledged = sequence;
            self.waiting_since = now;
        }
        true
    }

    /// The number of unacknowledged frames.
    #[must_use]
    pub const fn in_flight(&self) -> u64 {
        self.sent - self.acknowledged
    }

    /// Whether a frame or its acknowledgement seems to be lost. Then open another connection.
    #[must_use]
    pub fn is_broken(&self, now: LocalTime, timeout: Duration) -> bool {
        self.in_flight() > 0 && now.since(self.waiting_since) > timeout
    }
}

/// The receiver's end of a channel, over all of its connections.
#[derive(Clone, Debug)]
pub struct ChannelReceiver<T> {
    epoch: u64,
    /// The next frame to deliver; `None` if the connection is from before a restart.
    next: Option<u64>,
    /// The frames that wait for an earlier one, by their numbers.
    out_of_order: SortedMap<u64, T>,
}

impl<T> ChannelReceiver<T> {
    /// A receiver that accepts only epochs greater than `epoch`.
    #[must_use]
    pub const fn after(epoch: u64) -> Self {
        Self { epoch, next: None, out_of_order: SortedMap::new() }
    }

    /// The epoch of the newest connection.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The numbers of the frames that wait for an earlier one.
    pub fn buffered(&self) -> impl Iterator<Item = u64> {
        self.out_of_order.keys().copied()
    }

    // The pattern:
    /// Buffers a frame, and returns those that can now be delivered, in order.
    pub fn receive(&mut self, frame: Frame<T>) -> Vec<Frame<T>> {
        // A newer connection replaces the old one, with all frames that it has buffered.
        if frame.epoch > self.epoch {
            *self = Self { epoch: frame.epoch, next: Some(1), out_of_order: SortedMap::new() };
        }
        let Some(next) = &mut self.next else { return Vec::new() };

        // Drop frames of older connections, and duplicates of delivered ones.
        if frame.epoch == self.epoch && frame.sequence >= *next {
            self.out_of_order.insert(frame.sequence, frame.content);
        }

        let mut deliverable = Vec::new();
        while let Some(content) = self.out_of_order.remove(next) {
            deliverable.push(Frame { epoch: self.epoch, sequence: *next, content });
            *next += 1;
        }
        deliverable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Receives a frame with the content `10 * sequence`, and returns the delivered contents.
    fn receive(receiver: &mut ChannelReceiver<u64>, epoch: u64, sequence: u64) -> Vec<u64> {
        let frame = Frame { epoch, sequence, content: 10 * sequence };
        receiver.receive(frame).into_iter().map(|frame| frame.content).collect()
    }

    #[test]
    fn frames_are_delivered_once_and_in_order_however_they_arrive() {
        let mut receiver = ChannelReceiver::after(0);
        assert!(receive(&mut receiver, 1, 2).is_empty());
        assert!(receive(&mut receiver, 1, 3).is_empty());
        assert_eq!(receive(&mut receiver, 1, 1), [10, 20, 30]);

        assert!(receive(&mut receiver, 1, 2).is_empty());
        assert_eq!(receive(&mut receiver, 1, 4), [40]);
    }

    #[test]
    fn a_new_connection_ends_the_old_one() {
        let mut receiver = ChannelReceiver::after(0);
        assert_eq!(receive(&mut receiver, 1, 1), [10]);
        assert!(receive(&mut receiver, 2, 2).is_empty());
        assert!(receive(&mut receiver, 1, 2).is_empty());
        assert_eq!(receive(&mut receiver, 2, 1), [10, 20]);
    }

    #[test]
    fn a_restarted_receiver_ignores_old_frames() {
        let mut restarted = ChannelReceiver::after(7);
        assert!(receive(&mut restarted, 7, 1).is_empty());
        assert_eq!(receive(&mut restarted, 8, 1), [10]);
    }

    #[test]
    fn a_lost_frame_breaks_the_connection_but_idleness_does_not() {
        let at = LocalTime::from_nanos;
        let timeout = Duration::from_nanos(10);
        let mut sender = ChannelSender::open(3);
        assert!(!sender.is_broken(at(99), timeout));

        assert_eq!(sender.send('a', at(100)).sequence, 1);
        assert_eq!(sender.send('b', at(105)).sequence, 2);

        assert!(!sender.on_ack(2, 2, at(106)), "an answer on an older connection");
        assert!(sender.on_ack(3, 1, at(108)));
        assert!(!sender.is_broken(at(118), timeout));
        assert!(sender.is_broken(at(119), timeout));

        assert!(sender.on_ack(3, 2, at(119)));
        assert!(!sender.is_broken(at(999), timeout));
    }
}
