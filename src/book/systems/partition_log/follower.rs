//! A follower: it appends the entries that its leader sends.
//!
//! A *frame* is a numbered message on a connection from the leader. Each connection has an *epoch*,
//! which grows with the leader's generation (leader epoch in Kafka).

use elara_base::claim::delivery::{ChannelFrame, Delivery};
use elara_base::node::disk::DiskResult;
use elara_base::node::note::Note;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_patterns::replicated_log::{Position, ReplicatedLog};
use elara_patterns::single_socket_channel::{ChannelReceiver, Frame};

use crate::components::engine::Payload;
use crate::partition_log::broker::{Broker, generation_of};
use crate::partition_log::{Batch, Ctx, OnOlderEpoch, PartitionMessage, ProducedEvent};

/// A frame, as claims report it.
pub(super) fn channel_frame(from: NodeId, to: NodeId, frame: &Frame<Batch>) -> ChannelFrame {
    // The id of a channel is the pair of its sender and its receiver.
    let channel = u64::from(from.0) << 32 | u64::from(to.0);
    let digest = Digest::of(&frame.content);
    ChannelFrame { channel, epoch: frame.epoch, sequence: frame.sequence, digest }
}

const fn is_first_of_connection(frame: &Frame<Batch>) -> bool {
    frame.sequence == 1
}

/// The last entry of each generation in a log.
pub(super) fn generation_ends(log: &ReplicatedLog<Payload<ProducedEvent>>) -> Vec<Position> {
    let mut last_entries: Vec<Position> = Vec::new();
    for (index, entry) in log.entries_from(LogIndex(1), usize::MAX) {
        let generation = entry.generation;
        match last_entries.last_mut() {
            Some(last) if last.generation == generation => last.index = index,
            _ => last_entries.push(Position { generation, index }),
        }
    }
    last_entries
}

/// The last entry that two logs share, given the last entry of each generation in both. Only one
/// leader writes a generation, so it begins after the same entry in every log.
fn last_common(local_ends: &[Position], leader_ends: &[Position]) -> LogIndex {
    let shared = |leader: &Position| {
        let local = local_ends.iter().find(|local| local.generation == leader.generation)?;
        Some(local.index.min(leader.index))
    };
    leader_ends.iter().rev().find_map(shared).unwrap_or_default()
}

impl Broker {
    /// Handles a frame from the leader, or from an earlier leader.
    pub fn on_frame(&mut self, from: NodeId, frame: Frame<Batch>, ctx: &mut Ctx<'_>) -> DiskResult {
        if frame.epoch > self.channel.epoch() {
            self.enter_epoch(frame.epoch, from, ctx)?;
        } else if is_first_of_connection(&frame)
            && self.settings.parts.on_older_epoch == OnOlderEpoch::Follow
        {
            self.follow_older(frame.epoch, from, ctx);
        }
        if frame.epoch >= self.channel.epoch() {
            self.last_contact = ctx.now();
        }

        // The channel buffers a frame that is early, and returns those that are now in order.
        let frames = (self.settings.parts.receive)(&mut self.channel, frame, self.log.last());
        for frame in frames {
            ctx.claim(Delivery::FrameDelivered(channel_frame(from, ctx.id(), &frame)));
            let mark = frame.content.high_water_mark;
            if is_first_of_connection(&frame) {
                self.truncate_to_leader(&frame.content.generation_ends, mark, ctx)?;
            }

            self.log.extend(frame.content.entries, ctx.machine())?;
            let last = self.log.last_index();
            // Adopt the leader's high-water mark, as far as this log reaches.
            self.advance_high_water_mark(ctx, |local| local.learn(mark, last));
            self.last_sequence = frame.sequence;
        }

        self.log.start_sync(ctx.machine())?;
        self.acknowledge(ctx);
        Ok(())
    }

    /// Accepts the connection of a node that is not this follower's leader, whatever its epoch is.
    /// Only an ablation does this.
    fn follow_older(&mut self, epoch: u64, from: NodeId, ctx: &mut Ctx<'_>) {
        if self.leadership.is_some() || self.leader.is_none_or(|leader| leader == from) {
            return;
        }

        ctx.note(|| {
            let note = Note::from(format!("follows {from}"));
            let generation = generation_of(epoch);
            // After it has followed an older leader, it may come back to the current one.
            if generation < self.generation {
                note.contradicted_by(format!("{from} is the deposed leader of {generation}"))
            } else {
                note
            }
        });

        self.leader = Some(from);
        self.last_sequence = 0;
        self.channel = ChannelReceiver::after(epoch - 1);
    }

    /// Truncates the log where it diverges from the leader's, at the start of a connection. The
    /// removed entries were never acknowledged to a producer.
    ///
    /// `leader_ends` has the last entry of each generation in the leader's log, and `mark` is the
    /// leader's high-water mark.
    fn truncate_to_leader(
        &mut self,
        leader_ends: &[Position],
        mark: LogIndex,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let parts = self.settings.parts;
        let last = self.log.last_index();
        let common = last_common(&generation_ends(&self.log), leader_ends);

        // By default, `verified` and `last_kept` are both `common`.
        let verified = (parts.verified_through)(common, last);
        self.advance_high_water_mark(ctx, |local| local.learn(mark, verified));

        let last_kept = (parts.truncate_after)(common, self.high_water_mark.get()).min(last);
        if last_kept < last {
            ctx.cover("partition.log-cut");
            self.log.truncate_from(last_kept.next(), ctx.machine())?;
        }
        self.log.make_durable(last_kept, ctx.machine())
    }

    /// Acknowledges frames to the leader, with the last durable entry.
    pub(super) fn acknowledge(&self, ctx: &mut Ctx<'_>) {
        let Some(leader) = self.leader else { return };
        // No frame of this connection has been accepted yet.
        if self.last_sequence == 0 {
            return;
        }

        let acknowledgement = PartitionMessage::Acknowledge {
            epoch: self.channel.epoch(),
            sequence: self.last_sequence,
            through: self.log.durable(),
        };
        ctx.send(leader, acknowledgement);
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::Generation;

    use super::*;

    /// The generation ends of a log, from pairs of a generation and its last index.
    fn log(pairs: &[(u64, u64)]) -> Vec<Position> {
        let position = |&(generation, index)| Position {
            generation: Generation(generation),
            index: LogIndex(index),
        };
        pairs.iter().map(position).collect()
    }

    #[test]
    fn two_logs_agree_through_their_last_common_generation() {
        let leader = log(&[(1, 5), (3, 9)]);
        for (local, common) in [
            (&[(1, 5), (3, 7)][..], 7),
            (&[(1, 5), (3, 12)], 9),
            (&[(1, 8)], 5),
            (&[(1, 4)], 4),
            (&[(1, 4), (2, 11)], 4),
            (&[(2, 3)], 0),
            (&[], 0),
        ] {
            assert_eq!(last_common(&log(local), &leader), LogIndex(common), "{local:?}");
        }
    }
}
