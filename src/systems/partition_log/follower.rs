//! A follower: it appends what its leader sends.

use crate::claim::delivery::{ChannelFrame, Delivery};
use crate::components::engine::Payload;
use crate::kernel::digest::Digest;
use crate::kernel::ids::{LogIndex, NodeId};
use crate::node::disk::DiskResult;
use crate::partition_log::broker::Broker;
use crate::partition_log::{Batch, Ctx, PartitionMessage, ProducedEvent};
use crate::patterns::replicated_log::{Position, ReplicatedLog};
use crate::patterns::single_socket_channel::Frame;

/// A frame, as claims report it.
pub(super) fn claimed(from: NodeId, to: NodeId, frame: &Frame<Batch>) -> ChannelFrame {
    let channel = u64::from(from.0) << 32 | u64::from(to.0);
    let digest = Digest::of(&frame.content);
    ChannelFrame { channel, epoch: frame.epoch, sequence: frame.sequence, digest }
}

/// The last entry of each generation in a log.
pub(super) fn ends(log: &ReplicatedLog<Payload<ProducedEvent>>) -> Vec<Position> {
    let mut ends: Vec<Position> = Vec::new();
    for (index, entry) in log.entries_from(LogIndex(1), usize::MAX) {
        let generation = entry.generation;
        match ends.last_mut() {
            Some(end) if end.generation == generation => end.index = index,
            _ => ends.push(Position { generation, index }),
        }
    }
    ends
}

/// The last entry that two logs share, given the last entry of each generation in both. A generation begins after the same entry
/// in every log, because a single leader began it.
fn last_common(own: &[Position], leaders: &[Position]) -> LogIndex {
    let shared = |leaders: &Position| {
        let own = own.iter().find(|own| own.generation == leaders.generation)?;
        Some(own.index.min(leaders.index))
    };
    leaders.iter().rev().find_map(shared).unwrap_or_default()
}

impl Broker {
    /// A frame arrived from the leader, or from an older one.
    pub fn on_frame(&mut self, from: NodeId, frame: Frame<Batch>, ctx: &mut Ctx<'_>) -> DiskResult {
        if frame.epoch > self.channel.epoch() {
            self.enter(frame.epoch, from, ctx)?;
        }
        if frame.epoch >= self.channel.epoch() {
            self.last_contact = ctx.now();
        }
        let frames = (self.settings.parts.receive)(&mut self.channel, frame, self.log.last());
        for frame in frames {
            ctx.claim(Delivery::FrameDelivered(claimed(from, ctx.id(), &frame)));
            let Batch { ends, entries, mark } = frame.content;
            if frame.sequence == 1 {
                self.agree_with_leader(&ends, mark, ctx)?;
            }
            self.log.extend(entries, ctx.machine())?;
            let last = self.log.last_index();
            self.advance_mark(ctx, |own| own.learn(mark, last));
            self.taken = frame.sequence;
        }
        self.log.start_sync(ctx.machine())?;
        self.acknowledge(ctx);
        Ok(())
    }

    /// Handles the start of a connection: removes the entries that the leader does not have. They were never acknowledged.
    fn agree_with_leader(
        &mut self,
        leaders: &[Position],
        mark: LogIndex,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let (parts, last) = (self.settings.parts, self.log.last_index());
        let common = last_common(&ends(&self.log), leaders);
        self.advance_mark(ctx, |own| own.learn(mark, (parts.verified)(common, last)));
        let kept = (parts.keep)(common, self.mark.get());
        if kept < last {
            ctx.mark("partition.log-cut");
            self.log.truncate_from(kept.next(), ctx.machine())?;
        }
        self.log.make_durable(kept, ctx.machine())
    }

    /// Acknowledges frames to the leader, with the last durable entry.
    pub(super) fn acknowledge(&self, ctx: &mut Ctx<'_>) {
        let Some(leader) = self.leader.filter(|_| self.taken > 0) else { return };
        let (epoch, sequence, through) = (self.channel.epoch(), self.taken, self.log.durable());
        ctx.send(leader, PartitionMessage::Acknowledge { epoch, sequence, through });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::ids::Generation;

    fn log(ends: &[(u64, u64)]) -> Vec<Position> {
        let position = |&(generation, index)| Position {
            generation: Generation(generation),
            index: LogIndex(index),
        };
        ends.iter().map(position).collect()
    }

    #[test]
    fn two_logs_agree_through_their_last_common_generation() {
        let leader = log(&[(1, 5), (3, 9)]);
        for (own, common) in [
            (&[(1, 5), (3, 7)][..], 7),
            (&[(1, 5), (3, 12)], 9),
            (&[(1, 8)], 5),
            (&[(1, 4)], 4),
            (&[(1, 4), (2, 11)], 4),
            (&[(2, 3)], 0),
            (&[], 0),
        ] {
            assert_eq!(last_common(&log(own), &leader), LogIndex(common), "{own:?}");
        }
    }
}
