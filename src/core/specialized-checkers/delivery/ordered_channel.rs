//! **Ordered channel**: on each connection the frames that arrive are a prefix of those sent, and
//! connections do not interleave.
//!
//! A channel is one direction between two nodes; each of its connections is an epoch. The frames of
//! an epoch arrive as 1, 2, 3 ... with the content that was sent. After the first frame of an
//! epoch, no frame of an older epoch arrives. Source: RFC 9293 (TCP), section 3.4; Junqueira, Reed
//! and Serafini 2011 (Zab), which relies on it.
//!
//! Input: `FrameSent` and `FrameDelivered`. Not covered: frames that were lost with their
//! connection and never retransmitted on the next one (other claims show that, for example through
//! `log-matching`).

use elara_base::claim::Claim;
use elara_base::claim::delivery::{ChannelFrame, Delivery};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest, Moment};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::recent::CAPACITY;
use elara_checkers::registry::{AppliesTo, Build, RegistryEntry, new_checker};
use elara_checkers::run_state::RunState;
use elara_checkers::{Evidence, Property, Verdict, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "On each connection the frames that arrive are a prefix of those sent, and \
            connections do not interleave.",
        relies_on_disks: false,
        is_required: false,
        ..Property::new("ordered-channel", When::Always)
    },
    applies_to: AppliesTo::EverySystem,
    interest: Interest::PROTOCOL_CLAIMS,
    source: "Junqueira, Reed and Serafini 2011, section III; RFC 9293, section 3.4",
    needs: "`FrameSent`, `FrameDelivered`",
    build: Build::Once(new_checker::<OrderedChannel>),
};

/// The epoch and the sequence number of a frame.
type FramePosition = (u64, u64);

/// A node's claim that it has sent or delivered a frame.
#[derive(Clone, Copy, Debug)]
struct FrameClaim {
    frame: ChannelFrame,
    node: NodeId,
    at: Moment,
}

#[derive(Debug, Default)]
struct Channel {
    /// The frames in flight.
    sent: SortedMap<FramePosition, FrameClaim>,
    /// The last frame that was dropped from `sent` to bound the memory.
    evicted_through: Option<FramePosition>,
    /// Whether such a frame has arrived, so that its content could not be compared.
    has_unchecked_frame: bool,
    last_delivered: Option<FrameClaim>,
}

#[derive(Debug, Default)]
struct OrderedChannel {
    channels: SortedMap<u64, Channel>,
    has_delivered: bool,
}

impl Channel {
    /// Remembers a sent frame until it arrives. If too many are in flight, it forgets the oldest.
    fn send(&mut self, frame: ChannelFrame, node: NodeId, at: Moment) {
        self.sent.insert((frame.epoch, frame.sequence), FrameClaim { frame, node, at });
        if self.sent.len() > CAPACITY {
            self.evicted_through = self.sent.pop_first().map(|(position, _)| position);
        }
    }

    /// Checks that a frame arrives in order, and with the content that was sent.
    fn deliver(
        &mut self,
        event: &Event,
        node: NodeId,
        frame: ChannelFrame,
    ) -> Result<(), Violation> {
        let ChannelFrame { channel, epoch, sequence, .. } = frame;
        let delivered = FrameClaim { frame, node, at: event.moment() };
        let last_delivered = self.last_delivered.replace(delivered);
        let violation = |message: String| {
            let previous = last_delivered.map(|last| {
                Evidence::claimed(last.at, last.node, Delivery::FrameDelivered(last.frame))
            });
            Violation::new(event.at, message)
                .because_all(previous)
                .because(event)
                .blaming(event.moment())
        };

        let expected = match last_delivered.map(|last| last.frame) {
            Some(last) if epoch < last.epoch => {
                let message = format!(
                    "a frame of epoch {epoch} arrives on channel {channel} after one of epoch {}",
                    last.epoch
                );
                return Err(violation(message));
            }
            Some(last) if epoch == last.epoch => last.sequence + 1,
            _ => 1,
        };
        if sequence != expected {
            let message = format!(
                "frame {sequence} of epoch {epoch} arrives on channel {channel} where frame \
                 {expected} was due"
            );
            return Err(violation(message));
        }

        // No frame of an older epoch may arrive any more.
        while self.sent.pop_first_if(|&(sent_epoch, _)| sent_epoch < epoch).is_some() {}

        match self.sent.remove(&(epoch, sequence)) {
            Some(sent) if sent.frame.digest == frame.digest => Ok(()),
            Some(sent) => {
                let message = format!(
                    "frame {sequence} of epoch {epoch} on channel {channel} arrives with different \
                     content than was sent"
                );
                let evidence =
                    Evidence::claimed(sent.at, sent.node, Delivery::FrameSent(sent.frame));
                Err(violation(message).because(evidence))
            }
            // The frame may have been sent and then evicted, so its absence proves nothing.
            None if self.evicted_through.is_some_and(|position| (epoch, sequence) <= position) => {
                self.has_unchecked_frame = true;
                Ok(())
            }
            None => Err(violation(format!(
                "frame {sequence} of epoch {epoch} arrives on channel {channel}, and nobody has \
                 sent it"
            ))),
        }
    }
}

impl BuiltInChecker for OrderedChannel {
    fn observe(&mut self, event: &Event, _: &RunState) -> Result<(), Violation> {
        match event.claim() {
            Some((node, &Claim::Delivery(Delivery::FrameSent(frame)))) => {
                self.channels.entry(frame.channel).or_default().send(frame, node, event.moment());
                Ok(())
            }
            Some((node, &Claim::Delivery(Delivery::FrameDelivered(frame)))) => {
                self.has_delivered = true;
                self.channels.entry(frame.channel).or_default().deliver(event, node, frame)
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self, _: Instant, _: &RunState) -> Verdict {
        if let Some((id, _)) = self.channels.iter().find(|(_, it)| it.has_unchecked_frame) {
            return Verdict::Unknown(format!(
                "channel {id} had too many frames in flight to compare all with what was sent"
            ));
        }
        Verdict::ok_if(self.has_delivered, "no frame ever arrived on an ordered channel")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Script, assert_ok, assert_unknown, assert_violation};

    const NAME: &str = "ordered-channel";

    /// A frame of channel 3, whose content is its sequence plus 100.
    fn frame((epoch, sequence): FramePosition) -> ChannelFrame {
        ChannelFrame { channel: 3, epoch, sequence, digest: sequence + 100 }
    }

    impl Script {
        fn frames(self, positions: impl IntoIterator<Item = FramePosition>) -> Self {
            let send =
                |script: Self, position| script.claim(0, Delivery::FrameSent(frame(position)));
            positions.into_iter().fold(self, send)
        }

        fn receives(self, frame: ChannelFrame) -> Self {
            self.claim(1, Delivery::FrameDelivered(frame))
        }

        fn arrive(self, positions: &[FramePosition]) -> Self {
            positions.iter().fold(self, |script, position| script.receives(frame(*position)))
        }
    }

    /// Three frames on the first connection, and two on the second.
    fn sent() -> Script {
        Script::new().frames([(1, 1), (1, 2), (1, 3), (2, 1), (2, 2)])
    }

    #[test]
    fn a_prefix_of_each_connection_is_in_order() {
        assert_ok(&sent().arrive(&[(1, 1), (1, 2), (1, 3), (2, 1), (2, 2)]).check(NAME));
        assert_ok(&sent().arrive(&[(1, 1), (2, 1)]).check(NAME));
        assert_ok(&sent().arrive(&[(2, 1), (2, 2)]).check(NAME));

        let other = ChannelFrame { channel: 4, ..frame((1, 1)) };
        let script = sent().arrive(&[(2, 1)]).claim(0, Delivery::FrameSent(other)).receives(other);
        assert_ok(&script.check(NAME));
    }

    #[test]
    fn a_gap_is_a_violation() {
        let verdict = sent().arrive(&[(1, 1), (1, 3)]).check(NAME);
        assert_violation(&verdict, "frame 3 of epoch 1 arrives on channel 3 where frame 2 was due");
        assert_violation(&verdict, "node#1 takes frame 1 (0x");
        assert_violation(&sent().arrive(&[(1, 2)]).check(NAME), "where frame 1 was due");
        assert_violation(&sent().arrive(&[(1, 1), (2, 2)]).check(NAME), "where frame 1 was due");
    }

    #[test]
    fn a_frame_that_arrives_twice_is_a_violation() {
        let verdict = sent().arrive(&[(1, 1), (1, 1)]).check(NAME);
        assert_violation(&verdict, "frame 1 of epoch 1 arrives on channel 3 where frame 2 was due");
    }

    #[test]
    fn a_frame_of_an_old_connection_is_a_violation() {
        let verdict = sent().arrive(&[(1, 1), (2, 1), (1, 2)]).check(NAME);
        assert_violation(&verdict, "a frame of epoch 1 arrives on channel 3 after one of epoch 2");
        assert_violation(&verdict, ") of epoch 2");
    }

    #[test]
    fn a_frame_that_was_not_sent_is_a_violation() {
        let verdict = sent().arrive(&[(2, 1), (2, 2), (2, 3)]).check(NAME);
        assert_violation(
            &verdict,
            "frame 3 of epoch 2 arrives on channel 3, and nobody has sent it",
        );
        assert_violation(&Script::new().arrive(&[(1, 1)]).check(NAME), "nobody has sent it");
    }

    #[test]
    fn a_frame_with_another_content_is_a_violation() {
        let damaged = ChannelFrame { digest: 7, ..frame((1, 1)) };
        let verdict = sent().receives(damaged).check(NAME);
        assert_violation(&verdict, "arrives with different content than was sent");
        assert_violation(&verdict, "node#0 sends frame 1 (0x0000000000000065)");
    }

    #[test]
    fn without_arrivals_there_is_nothing_to_check() {
        assert_unknown(&sent().check(NAME), "no frame ever arrived");
    }

    #[test]
    fn the_arrival_of_a_forgotten_frame_makes_the_verdict_unknown() {
        let many = Script::new().frames((1..=CAPACITY as u64 + 2).map(|sequence| (1, sequence)));
        assert_unknown(&many.clone().arrive(&[(1, 1)]).check(NAME), "too many frames in flight");
        assert_ok(&many.frames([(2, 1)]).arrive(&[(2, 1)]).check(NAME));

        let mut channel = Channel::default();
        let at = Script::new().start(1).events()[0].moment();
        for sequence in 1..=CAPACITY as u64 + 2 {
            channel.send(frame((1, sequence)), NodeId(0), at);
        }
        assert_eq!((channel.sent.len(), channel.evicted_through), (CAPACITY, Some((1, 2))));

        (1..=3).for_each(|sequence| channel.send(frame((2, sequence)), NodeId(0), at));
        let event = Script::new().start(1).events()[0].clone();
        assert!(channel.deliver(&event, NodeId(0), frame((2, 1))).is_ok());
        assert_eq!(channel.sent.len(), 2, "delivered and older frames are forgotten");
    }
}
