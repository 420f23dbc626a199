//! A leader: it appends events, sends them to its followers, and tracks which followers are in
//! sync.
//!
//! Each connection to a follower has its own *epoch*. The *assignment* names the leader and the
//! in-sync replicas. A leader changes it by a proposal to the *metadata*, a Raft group.

use elara_base::claim::Role;
use elara_base::claim::delivery::Delivery;
use elara_base::node::disk::DiskResult;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::LocalTime;
use elara_patterns::majority_quorum::Voters;
use elara_patterns::single_socket_channel::ChannelSender;

use crate::components::engine::{EntryContent, Payload};
use crate::partition_log::broker::Broker;
use crate::partition_log::follower::{channel_frame, generation_ends};
use crate::partition_log::producers::Producers;
use crate::partition_log::{Batch, Ctx, PartitionMessage};

/// A leader steps down if its proposals have no effect for this many election timeouts.
const PROPOSAL_TIMEOUTS: u32 = 4;

/// The state of a leader.
pub struct Leadership {
    /// The epoch of the newest connection.
    epoch: u64,
    followers: SortedMap<NodeId, Follower>,
    /// The nodes that must have an event before it is committed: the in-sync replicas, and all that
    /// this leader has proposed, because any proposal may still take effect. Kafka calls this the
    /// maximal ISR.
    required: SortedSet<NodeId>,
    /// When it first proposed the change of the in-sync set that is still pending.
    proposes_since: Option<LocalTime>,
    pub(super) producers: Producers,
}

struct Follower {
    channel: ChannelSender,
    /// The next entry to send; `None` until the follower has answered on this connection.
    next: Option<LogIndex>,
    /// The last entry that is durable on the follower.
    match_index: LogIndex,
    last_contact: LocalTime,
    /// The end of the leader's log at `target_set_at`. A follower that does not reach it in time
    /// leaves the in-sync set.
    catch_up_target: LogIndex,
    target_set_at: LocalTime,
    /// Whether the follower has reached a target. Then it has all entries that the leader had when
    /// it was elected.
    has_caught_up: bool,
}

impl Broker {
    /// Starts leading: opens a connection to each follower. Their epochs follow `epoch`.
    pub(super) fn become_leader(&mut self, epoch: u64, ctx: &mut Ctx<'_>) -> DiskResult {
        let now = ctx.now();
        let catch_up_target = self.log.last_index();
        let follower = |node| {
            let follower = Follower {
                channel: ChannelSender::open(epoch),
                next: None,
                match_index: LogIndex(0),
                last_contact: now,
                catch_up_target,
                target_set_at: now,
                has_caught_up: false,
            };
            (node, follower)
        };
        let followers = ctx.peers().map(follower).collect();

        let assignment = self.metadata.state().expect("the metadata names this node as the leader");
        let required = assignment.in_sync.members().iter().copied().collect();
        let producers = Producers::of(&self.log);
        self.leadership =
            Some(Leadership { epoch, followers, required, proposes_since: None, producers });

        for peer in ctx.peers() {
            self.connect(peer, ctx);
        }
        // Without followers, no acknowledgement will come to commit the old events. So try now.
        self.commit_replicated(ctx);
        self.log.start_sync(ctx.machine())
    }

    /// Opens a new connection to a follower. Its first frame contains the last entry of each
    /// generation in this log.
    fn connect(&mut self, to: NodeId, ctx: &mut Ctx<'_>) {
        let Some(leadership) = &mut self.leadership else { return };
        leadership.epoch += 1;
        if let Some(follower) = leadership.followers.get_mut(&to) {
            follower.channel = ChannelSender::open(leadership.epoch);
            follower.next = None;
        }

        let first = Batch { generation_ends: generation_ends(&self.log), ..self.heartbeat() };
        self.send(to, first, ctx);
    }

    /// A batch without entries.
    fn heartbeat(&self) -> Batch {
        let high_water_mark = self.high_water_mark.get();
        Batch { generation_ends: Vec::new(), entries: Vec::new(), high_water_mark }
    }

    fn send(&mut self, to: NodeId, batch: Batch, ctx: &mut Ctx<'_>) {
        let Some(follower) = self.follower(to) else { return };
        let frame = follower.channel.send(batch, ctx.now());
        ctx.claim(Delivery::FrameSent(channel_frame(ctx.id(), to, &frame)));
        ctx.send(to, PartitionMessage::Frame(frame));
    }

    fn follower(&mut self, node: NodeId) -> Option<&mut Follower> {
        self.leadership.as_mut()?.followers.get_mut(&node)
    }

    /// Sends a follower the entries that it lacks, as many as the window allows.
    fn send_entries(&mut self, to: NodeId, ctx: &mut Ctx<'_>) {
        let window = self.settings.options.window as u64;
        let batch_max = self.settings.options.batch_max;
        let last = self.log.last_index();

        while let Some(follower) = self.follower(to)
            && let Some(next) = follower.next
            && next <= last
            && follower.channel.in_flight() < window
        {
            let batch_last = last.0.min(next.0 + batch_max as u64 - 1);
            follower.next = Some(LogIndex(batch_last + 1));
            let entries =
                self.log.entries_from(next, batch_max).map(|(_, entry)| entry.clone()).collect();
            self.send(to, Batch { entries, ..self.heartbeat() }, ctx);
        }
    }

    /// Appends the pending events, unless the disk is busy: then they share the next sync.
    pub(super) fn append_pending(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        if self.pending.is_empty() || self.log.is_syncing() {
            return Ok(());
        }

        // A retry is not appended again. It gets the offset of its first copy, if that is known.
        let mut events = Vec::new();
        let mut producers = Vec::new();
        for (event, producer) in std::mem::take(&mut self.pending) {
            let next = LogIndex(self.log.last_index().0 + 1 + events.len() as u64);
            let offset = self.offset_of(event.request, next);
            if offset == Some(next) {
                events.push(Payload::new(EntryContent::Command(event)));
            } else {
                ctx.cover("client.duplicate-suppressed");
            }
            producers.push((offset, producer));
        }

        self.log.append(self.generation, events, ctx.machine())?;
        for (offset, producer) in producers {
            self.answer_producer(offset, producer, ctx);
        }

        self.log.start_sync(ctx.machine())?;
        for peer in ctx.peers() {
            self.send_entries(peer, ctx);
        }
        Ok(())
    }

    /// A follower has acknowledged the frames through `sequence` of the connection `epoch`. Its log
    /// is durable through the index `through`.
    pub fn on_acknowledgement(
        &mut self,
        from: NodeId,
        epoch: u64,
        sequence: u64,
        through: LogIndex,
        ctx: &mut Ctx<'_>,
    ) {
        let now = ctx.now();
        let last = self.log.last_index();
        let resume_after = self.settings.parts.resume_after;

        let Some(follower) = self.follower(from) else { return };
        // Ignore an acknowledgement from an earlier connection.
        if !follower.channel.on_ack(epoch, sequence, now) {
            return;
        }

        // The first acknowledgement on a connection shows from where the follower needs entries.
        follower.next.get_or_insert_with(|| resume_after(through, last).next());
        follower.match_index = through;
        follower.last_contact = now;
        // The follower keeps up, so its next target is the current end of the log.
        if through >= follower.catch_up_target {
            follower.catch_up_target = last;
            follower.target_set_at = now;
            follower.has_caught_up = true;
        }

        self.commit_replicated(ctx);
        self.send_entries(from, ctx);
    }

    /// Commits the events that all required nodes have on their disks.
    pub(super) fn commit_replicated(&mut self, ctx: &mut Ctx<'_>) {
        let Some(Leadership { followers, required, .. }) = &self.leadership else { return };
        let durable = self.log.durable();
        // This node is the only required one that is not a follower.
        let match_of = |node| followers.get(node).map_or(durable, |follower| follower.match_index);
        let committed = required.iter().map(match_of).min().unwrap_or_default();
        self.advance_high_water_mark(ctx, |mark| mark.advance(committed));
    }

    /// Sends each follower a heartbeat, or reopens its connection if that is broken.
    fn send_heartbeats(&mut self, ctx: &mut Ctx<'_>) {
        let (timeout_min, _) = self.settings.options.election_timeout;
        let is_broken = self.settings.parts.is_broken;

        for peer in ctx.peers() {
            let now = ctx.now();
            let channel = self.follower(peer).map(|follower| &follower.channel);
            if channel.is_some_and(|channel| is_broken(channel, now, timeout_min)) {
                ctx.cover("partition.channel-reopened");
                self.connect(peer, ctx);
            } else {
                self.send(peer, self.heartbeat(), ctx);
            }
        }
    }

    /// Sends heartbeats. Then proposes a new in-sync set if necessary, or steps down if no majority
    /// responds or its proposals have had no effect for too long.
    pub(super) fn maintain_followers(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        self.send_heartbeats(ctx);

        let now = ctx.now();
        let (_, timeout_max) = self.settings.options.election_timeout;
        let quorum = (self.settings.parts.in_sync_min)(ctx.cluster_size());
        let Some(Leadership { followers, required, proposes_since, .. }) = &mut self.leadership
        else {
            return Ok(());
        };

        let is_responsive =
            |follower: &&Follower| now.since(follower.last_contact) <= 2 * timeout_max;
        let responsive_nodes = 1 + followers.values().filter(is_responsive).count();
        if responsive_nodes < quorum {
            self.step_down(ctx);
            return Ok(());
        }

        // A follower stays in sync while it keeps up. To join, it must have all committed events.
        let Some(assignment) = self.metadata.state() else { return Ok(()) };
        let mark = self.high_water_mark.get();
        let is_in_sync = |node: &NodeId| {
            let Some(follower) = followers.get(node) else { return true }; // the leader itself
            let keeps_up = now.since(follower.target_set_at) <= timeout_max;
            let has_all_committed = follower.has_caught_up && follower.match_index >= mark;
            keeps_up && (has_all_committed || assignment.in_sync.contains(*node))
        };
        let in_sync = Voters::of(ctx.nodes().filter(is_in_sync));

        let is_current = assignment.generation == self.generation;
        // A proposal that seems lost may still take effect, so its nodes stay required. If one of
        // them is out of sync, only a new generation frees the leader from waiting for it.
        let is_unchanged =
            in_sync == assignment.in_sync && required.iter().all(|node| in_sync.contains(*node));
        if !is_current || is_unchanged || in_sync.members().len() < quorum {
            *proposes_since = None;
            return Ok(());
        }

        // A leader that cannot reach the leader of the metadata would block the log for ever.
        let first_proposed_at = *proposes_since.get_or_insert(now);
        if now.since(first_proposed_at) > PROPOSAL_TIMEOUTS * timeout_max {
            self.step_down(ctx);
            return Ok(());
        }

        ctx.cover("partition.in-sync-changed");
        // The proposed replicas must have each event from now on: see `Leadership::required`.
        (self.settings.parts.add_required)(required, &in_sync);
        let next = assignment.successor(ctx.id(), in_sync);
        self.propose(next, ctx)
    }

    /// Steps down because no majority responds, or the metadata is out of reach. Another node may
    /// already lead, so producers must not wait here.
    fn step_down(&mut self, ctx: &mut Ctx<'_>) {
        self.leadership = None;
        self.leader = None;
        ctx.claim_role(self.generation, Role::Follower);
        self.fail_producers(ctx);
        self.reset_leader_timeout(ctx);
    }
}
