//! Snapshots (§7) replace the log before them.
//!
//! A snapshot contains the cluster state from the committed entries, and the state of the *host*:
//! the node that contains Raft and applies the commands. A *generation* is the paper's term.

use std::rc::Rc;

use elara_base::claim::Claim;
use elara_base::node::disk::DiskResult;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::majority_quorum::JointQuorum;
use elara_patterns::replicated_log::Position;

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::Encodable;
use crate::components::engine::{Command, Output};
use crate::components::raft::messages::{AppendResult, RaftMessage, SnapshotRequest};
use crate::components::raft::{Ctx, Raft};
use crate::components::storage::Snapshot;

/// The cluster state from the committed entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClusterState {
    /// The index of the last committed configuration entry, and its members.
    pub members: (LogIndex, JointQuorum),
    /// The last readmitted incarnation of each node.
    pub readmitted: SortedMap<NodeId, u64>,
}

impl ClusterState {
    pub(super) const fn initial(members: JointQuorum) -> Self {
        Self { members: (LogIndex(0), members), readmitted: SortedMap::new() }
    }

    /// Encodes the body of a snapshot: this cluster state, followed by the host's `state`.
    pub(super) fn encode(&self, state: &[u8]) -> Rc<[u8]> {
        let mut writer = Writer::default();
        let (configured_at, members) = &self.members;
        configured_at.write(&mut writer);
        writer.members(members);
        self.readmitted.write(&mut writer);
        writer.bytes(state);
        writer.finish().into()
    }

    /// Decodes the body of a snapshot; `None` if it is invalid.
    pub(super) fn decode(body: &[u8]) -> Option<(Self, Rc<[u8]>)> {
        let mut reader = Reader::new(body);
        let members = (LogIndex(reader.number()?), reader.members()?);
        let cluster = Self { members, readmitted: SortedMap::read(&mut reader)? };
        let state = Rc::from(reader.bytes()?);
        reader.is_at_end().then_some((cluster, state))
    }
}

impl<C: Command> Raft<C> {
    /// The last index that the newest snapshot covers.
    pub(super) fn snapshot_index(&self) -> LogIndex {
        self.snapshot.as_ref().map_or(LogIndex(0), |snapshot| snapshot.index)
    }

    /// Saves the host's state after the delivered entries, and discards the log before it.
    pub(super) fn take_snapshot(&mut self, state: &[u8], ctx: &mut Ctx<'_, C>) -> DiskResult {
        let index = self.delivered;
        let Some(generation) = self.log.generation_at(index) else { return Ok(()) };

        let snapshot = Snapshot { index, generation, body: self.cluster.encode(state) };
        self.log.save_snapshot(&snapshot, self.me.options.log_kept, ctx.machine())?;
        let state = Digest::of(&snapshot.body[..]);
        ctx.claim(Claim::Snapshot { index, generation, state });

        self.members.compact(index, &self.cluster.members);
        self.snapshot = Some(snapshot);
        Ok(())
    }

    /// Sends the latest snapshot to a follower that needs discarded entries.
    pub(super) fn send_snapshot(&mut self, to: NodeId, ctx: &mut Ctx<'_, C>) {
        let generation = self.generation.current();
        let snapshot = self.snapshot.as_ref().expect("only entries in a snapshot are discarded");
        let Some(leader) = &mut self.leader else { return };
        let Some(progress) = leader.progress.get_mut(&to) else { return };

        let position = Position { generation: snapshot.generation, index: snapshot.index };
        // Stop streaming entries until the follower has acknowledged the snapshot.
        progress.pipeline.become_probe();
        progress.pending_snapshot = Some((position.index, ctx.now()));

        let round = leader.proof.round();
        let body = Rc::clone(&snapshot.body);
        let request = SnapshotRequest { generation, round, position, body };
        self.monitor.expect(to, ctx.now());
        ctx.send(to, RaftMessage::Snapshot(request));
    }

    /// `InstallSnapshot`, receiver (figure 13).
    pub(super) fn on_snapshot_request(
        &mut self,
        from: NodeId,
        request: SnapshotRequest,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let SnapshotRequest { generation, round, position, body } = request;
        if self.is_stale(generation) {
            self.reject_stale(from, ctx);
            return Ok(());
        }
        self.follow_leader(from, generation, ctx)?;

        // A snapshot of entries that are committed here already brings nothing new. But the
        // response acknowledges them, so they must be on disk.
        if position.index > self.commit.get() {
            let Position { generation, index } = position;
            self.restore(Snapshot { index, generation, body }, ctx)?;
        } else {
            self.log.make_durable(position.index, ctx.machine())?;
        }

        self.respond(from, round, AppendResult::Matched(position.index), ctx);
        self.deliver_committed(ctx)
    }

    /// Replaces the state by a snapshot, and the log if it does not match.
    fn restore(&mut self, snapshot: Snapshot, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let (cluster, state) =
            ClusterState::decode(&snapshot.body).expect("a leader sends only valid snapshots");
        let Snapshot { index, generation, .. } = snapshot;

        self.log.install_snapshot(&snapshot, self.commit.get(), ctx.machine())?;
        ctx.cover("raft.snapshot-installed");
        let digest = Digest::of(&snapshot.body[..]);
        ctx.claim(Claim::Snapshot { index, generation, state: digest });

        // If no entry follows the snapshot, no configuration does.
        if self.log.last_index() == index {
            self.members.truncate_from(index.next());
        }
        self.members.compact(index, &cluster.members);

        self.commit.advance(index);
        self.delivered = index;
        self.cluster = cluster;
        self.snapshot = Some(snapshot);
        self.me.outputs.push_back(Output::Restored(index, state));
        Ok(())
    }
}
