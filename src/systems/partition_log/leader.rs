//! A leader: it appends events, sends them to its followers, and tracks which followers are in sync.

use crate::claim::Role;
use crate::claim::delivery::Delivery;
use crate::components::engine::{EntryContent, Payload};
use crate::kernel::ids::{LogIndex, NodeId};
use crate::kernel::sorted::{SortedMap, SortedSet};
use crate::kernel::time::LocalTime;
use crate::node::disk::DiskResult;
use crate::partition_log::broker::Broker;
use crate::partition_log::follower::{claimed, ends};
use crate::partition_log::{Batch, Ctx, PartitionMessage};
use crate::patterns::majority_quorum::{Voters, majority};
use crate::patterns::single_socket_channel::ChannelSender;

/// The state of a leader.
pub struct Leadership {
    /// The epoch of the newest connection.
    epoch: u64,
    followers: SortedMap<NodeId, Follower>,
    /// The nodes that must have an event before it is committed: the in-sync replicas, and those that this leader has proposed.
    /// It is unknown which proposal takes effect.
    required: SortedSet<NodeId>,
}

/// A leader's knowledge of a follower.
struct Follower {
    channel: ChannelSender,
    /// The next entry to send; `None` until the follower has answered on this connection.
    next: Option<LogIndex>,
    /// The last entry that is durable on the follower.
    has: LogIndex,
    last_contact: LocalTime,
    /// The leader's log ended here at `goal_set`. A follower that does not reach this entry in time is removed from the in-sync
    /// set.
    goal: LogIndex,
    goal_set: LocalTime,
    /// Whether the follower has reached a goal. Then it has all entries that the leader had when it was elected.
    has_caught_up: bool,
}

impl Broker {
    /// Starts leading: opens a connection to each follower.
    pub(super) fn lead(&mut self, epoch: u64, ctx: &mut Ctx<'_>) -> DiskResult {
        let (now, goal) = (ctx.now(), self.log.last_index());
        let follower = |node| {
            let follower = Follower {
                channel: ChannelSender::open(epoch),
                next: None,
                has: LogIndex(0),
                last_contact: now,
                goal,
                goal_set: now,
                has_caught_up: false,
            };
            (node, follower)
        };
        let followers = ctx.peers().map(follower).collect();
        let assignment = self.metadata.state().expect("the metadata names this node as the leader");
        let required = assignment.in_sync.members().iter().copied().collect();
        self.leadership = Some(Leadership { epoch, followers, required });
        ctx.peers().for_each(|peer| self.connect(peer, ctx));
        self.log.start_sync(ctx.machine())
    }

    /// Opens a new connection to a follower. Its first frame contains the last entry of each generation in this log.
    fn connect(&mut self, to: NodeId, ctx: &mut Ctx<'_>) {
        let Some(leadership) = &mut self.leadership else { return };
        leadership.epoch += 1;
        if let Some(follower) = leadership.followers.get_mut(&to) {
            (follower.channel, follower.next) = (ChannelSender::open(leadership.epoch), None);
        }
        let ends = ends(&self.log);
        self.send(to, Batch { ends, entries: Vec::new(), mark: self.mark.get() }, ctx);
    }

    fn send(&mut self, to: NodeId, batch: Batch, ctx: &mut Ctx<'_>) {
        let Some(follower) = self.follower(to) else { return };
        let frame = follower.channel.send(batch, ctx.now());
        ctx.claim(Delivery::FrameSent(claimed(ctx.id(), to, &frame)));
        ctx.send(to, PartitionMessage::Frame(frame));
    }

    fn follower(&mut self, node: NodeId) -> Option<&mut Follower> {
        self.leadership.as_mut()?.followers.get_mut(&node)
    }

    /// Sends a follower the entries that it lacks, as many as the window allows.
    fn send_entries(&mut self, to: NodeId, ctx: &mut Ctx<'_>) {
        let (window, batch_max) = (self.settings.options.window, self.settings.options.batch_max);
        let last = self.log.last_index();
        while let Some(follower) = self.follower(to)
            && let Some(next) = follower.next.filter(|next| *next <= last)
            && follower.channel.in_flight() < window as u64
        {
            follower.next = Some(LogIndex(last.0.min(next.0 + batch_max as u64 - 1) + 1));
            let entries =
                self.log.entries_from(next, batch_max).map(|(_, entry)| entry.clone()).collect();
            self.send(to, Batch { ends: Vec::new(), entries, mark: self.mark.get() }, ctx);
        }
    }

    /// Appends the pending events, unless the disk is busy: then they share the next sync.
    pub(super) fn append_pending(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        if self.pending.is_empty() || self.log.is_syncing() {
            return Ok(());
        }
        let deadline = ctx.now() + self.settings.request_deadline;
        let mut index = self.log.last_index();
        let mut events = Vec::new();
        for (event, producer) in std::mem::take(&mut self.pending) {
            index = index.next();
            self.waiting.add((index, self.generation), deadline, producer);
            events.push(Payload::new(EntryContent::Command(event)));
        }
        self.log.append(self.generation, events, ctx.machine())?;
        self.log.start_sync(ctx.machine())?;
        ctx.peers().for_each(|peer| self.send_entries(peer, ctx));
        Ok(())
    }

    /// A follower acknowledged frames. Its log is durable through `through`.
    pub fn on_acknowledgement(
        &mut self,
        from: NodeId,
        (epoch, sequence): (u64, u64),
        through: LogIndex,
        ctx: &mut Ctx<'_>,
    ) {
        let (now, last, resume) = (ctx.now(), self.log.last_index(), self.settings.parts.resume);
        let Some(follower) = self.follower(from) else { return };
        if !follower.channel.on_ack(epoch, sequence, now) {
            return;
        }
        follower.next.get_or_insert_with(|| resume(through, last).next());
        (follower.has, follower.last_contact) = (through, now);
        if through >= follower.goal {
            (follower.goal, follower.goal_set, follower.has_caught_up) = (last, now, true);
        }
        self.advance_high_water_mark(ctx);
        self.send_entries(from, ctx);
    }

    /// Commits the events that all required nodes have on their disks.
    pub(super) fn advance_high_water_mark(&mut self, ctx: &mut Ctx<'_>) {
        let Some(Leadership { followers, required, .. }) = &self.leadership else { return };
        let durable = self.log.durable();
        let has = |node| followers.get(node).map_or(durable, |follower| follower.has);
        let decided = required.iter().map(has).min().unwrap_or_default();
        self.advance_mark(ctx, |mark| mark.advance(decided));
    }

    /// Sends heartbeats, and reopens broken connections. Then stops leading if no majority answers, or proposes a new in-sync set
    /// if necessary.
    pub(super) fn maintain_followers(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let timeout = self.settings.options.election_timeout;
        let is_broken = self.settings.parts.is_broken;
        for peer in ctx.peers() {
            let now = ctx.now();
            if self.follower(peer).is_some_and(|it| is_broken(&it.channel, now, timeout.0)) {
                ctx.mark("partition.channel-reopened");
                self.connect(peer, ctx);
            } else {
                let mark = self.mark.get();
                self.send(peer, Batch { ends: Vec::new(), entries: Vec::new(), mark }, ctx);
            }
        }
        let (now, mark, needed) = (ctx.now(), self.mark.get(), majority(ctx.cluster_size()));
        let Some(Leadership { followers, required, .. }) = &mut self.leadership else {
            return Ok(());
        };
        let is_heard = |follower: &&Follower| now.since(follower.last_contact) <= 2 * timeout.1;
        if 1 + followers.values().filter(is_heard).count() < needed {
            self.resign(ctx);
            return Ok(());
        }
        let Some(assignment) = self.metadata.state() else { return Ok(()) };
        let require = self.settings.parts.require;
        let is_in_sync = |node: &NodeId| {
            followers.get(node).is_none_or(|follower| {
                let has_all = follower.has_caught_up && follower.has >= mark;
                now.since(follower.goal_set) <= timeout.1
                    && (has_all || assignment.in_sync.contains(*node))
            })
        };
        let in_sync = Voters::of(ctx.nodes().filter(is_in_sync));
        let is_current = assignment.generation == self.generation;
        if !is_current || in_sync == assignment.in_sync || in_sync.members().len() < needed {
            return Ok(());
        }
        ctx.mark("partition.in-sync-changed");
        require(required, &in_sync);
        let next = assignment.followed_by(ctx.id(), in_sync);
        self.propose(next, ctx)
    }

    /// Stops leading, because no majority answers: another node may already lead, and producers must not wait here.
    fn resign(&mut self, ctx: &mut Ctx<'_>) {
        (self.leadership, self.leader) = (None, None);
        ctx.claim_role(self.generation, Role::Follower);
        self.dismiss_producers(ctx);
        self.await_leader(ctx);
    }
}
