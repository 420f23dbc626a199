//! A data node: it reports to the core, and learns from it which partitions it owns.
//!
//! It may serve a partition while its lease is valid and the last change that it knows names it as the owner. This is safe,
//! because one message contains both the renewal of the lease and the changes: when the lease was renewed, no other node owned
//! the partition. No other node gets the partition before the lease ends, unless this node gives it back. This node stops serving
//! the partition first.

use std::rc::Rc;
use std::time::Duration;

use crate::claim::delivery::Delivery;
use crate::components::core_state::{MemberReport, OWNERS, Owners};
use crate::consistent_core::each_node_decides::OwnOpinion;
use crate::consistent_core::serving::Partition;
use crate::consistent_core::{
    CoreUpdate, Ctx, Decides, Message, OnTable, OwnerUpdate, Roles, Settings, Subscription, Timer,
};
use crate::kernel::ids::NodeId;
use crate::kernel::sorted::SortedMap;
use crate::kernel::time::LocalTime;
use crate::patterns::emergent_leader::Member;
use crate::patterns::lease::{Grant, HeldLease};
use crate::patterns::state_watch::WatchPosition;

/// The coverage marks of a data node.
pub const MARKS: &[&str] =
    &["data.begins-anew", "data.gives-back", "data.lease-over", "data.other-core-node"];

/// The number of reports that a data node sends during one lease.
const REPORTS_PER_LEASE: u32 = 8;

/// A data node's knowledge of the owners, on which its next request to the core depends.
#[derive(Clone, Copy, Debug)]
pub struct Knowledge {
    /// The last change that it knows; `None` if it needs all owners first.
    pub position: Option<WatchPosition>,
    /// How long ago it last asked for all owners.
    pub age: Duration,
    /// Whether it now reports to a different node of the core than before.
    pub is_at_other_node: bool,
}

/// A data node.
pub struct DataNode {
    pub(super) settings: Settings,
    pub(super) roles: Rc<Roles>,
    /// This node, with a random `life`: answers to an earlier incarnation are recognised by it.
    pub(super) me: Member,
    pub(super) lease: HeldLease,
    /// The owners of all partitions, as of the last change that this node knows.
    pub(super) owners: Owners,
    position: Option<WatchPosition>,
    /// The last revision that this node knew when it had to start again. It ignores older tables of owners.
    forgotten: u64,
    /// When it last asked for all owners.
    asked_all: LocalTime,
    /// The partitions that this node owns.
    pub(super) open: SortedMap<u64, Partition>,
    /// A partition that it gives back, with its token, until the core confirms that.
    released: Option<(u64, u64)>,
    /// The number of the last request to the store.
    pub(super) last_number: u64,
    /// The index in `roles.core` of the node that it reports to, and the time when that node was chosen or last renewed the
    /// lease.
    core: (usize, LocalTime),
    /// Its own view of the live nodes, if there is no core.
    pub(super) opinion: OwnOpinion,
}

impl DataNode {
    pub(super) fn new(settings: Settings, roles: Rc<Roles>, ctx: &mut Ctx<'_>) -> Self {
        let (now, life) = (ctx.now(), ctx.random().word());
        let first = ctx.random().below(roles.core.len() as u64) as usize;
        Self {
            me: Member { node: ctx.id(), generation: life },
            lease: HeldLease::new(settings.lease),
            owners: Owners::new(),
            position: None,
            forgotten: 0,
            asked_all: now,
            open: SortedMap::new(),
            released: None,
            last_number: 0,
            core: (first, now),
            opinion: OwnOpinion::new(ctx.cluster_size(), settings.lease),
            settings,
            roles,
        }
    }

    /// Reports that this node is alive, and repeats unanswered requests to the store.
    pub(super) fn report(&mut self, ctx: &mut Ctx<'_>) {
        let (now, lease) = (ctx.now(), self.settings.lease);
        ctx.set_timer(Timer::Report, lease / REPORTS_PER_LEASE);
        self.repeat_requests(ctx);
        if self.settings.parts.decides == Decides::EachNode {
            let others = self.roles.data.iter().filter(|node| **node != self.me.node);
            others.for_each(|node| ctx.send(*node, Message::Alive));
            let owners = self.opinion.owners(self.me, &self.roles, self.settings.partitions, now);
            return self.compare(&owners, ctx);
        }
        let is_at_other_node = now.since(self.core.1) > lease / 4;
        if is_at_other_node {
            ctx.mark("data.other-core-node");
            self.core = ((self.core.0 + 1) % self.roles.core.len(), now);
        }
        let (position, age) = (self.position, now.since(self.asked_all));
        let wants = (self.settings.parts.wants)(&Knowledge { position, age, is_at_other_node });
        if wants == Subscription::Owners {
            self.asked_all = now;
        }
        let report = MemberReport { member: self.me, requested_at: now, released: self.released };
        ctx.send(self.roles.core[self.core.0], Message::Report(report, wants));
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Update(update) if update.member == self.me => self.on_update(update, ctx),
            Message::Stored(owner, number, outcome) if owner == self.me => {
                self.on_stored(number, outcome, ctx);
            }
            Message::Alive => self.opinion.received(from),
            _ => {} // for an earlier incarnation of this node, or for a store that is not open yet
        }
    }

    fn on_update(&mut self, update: CoreUpdate, ctx: &mut Ctx<'_>) {
        let watcher = self.me.generation;
        match (update.content, &mut self.position) {
            (OwnerUpdate::Changes { after, changes }, Some(position)) => {
                let Some(changes) = position.advance(after, changes) else { return };
                for (revision, change) in changes {
                    ctx.claim(Delivery::Notified { watcher, object: OWNERS, revision });
                    self.owner_changed(change.partition, change.owner, ctx);
                }
            }
            (OwnerUpdate::Forgotten, Some(position)) => {
                ctx.claim(Delivery::WatchEnded { watcher });
                self.forgotten = position.through;
                self.position = None;
                return;
            }
            // An older table may still name this node as the owner of a partition that it has given back.
            (OwnerUpdate::Owners { revision, owners }, None) if revision >= self.forgotten => {
                self.begin(revision, &owners, ctx);
            }
            (OwnerUpdate::Owners { revision, owners }, Some(position))
                if self.settings.parts.on_table == OnTable::Compare =>
            {
                if position.through != revision {
                    ctx.claim(Delivery::Notified { watcher, object: OWNERS, revision });
                }
                position.through = revision;
                self.compare(&owners, ctx);
            }
            (OwnerUpdate::Nothing, _) => {}
            _ => return, // a late message
        }
        if let Some(requested_at) = update.renewed {
            self.lease.renew(requested_at);
            self.core.1 = self.core.1.max(requested_at);
        }
        if update.has_too_many && self.released.is_none() {
            self.give_back(ctx);
        }
    }

    /// Starts again from the table of all owners. It closes all partitions first: even those that it still owns may have had
    /// another owner in between.
    fn begin(&mut self, revision: u64, owners: &Owners, ctx: &mut Ctx<'_>) {
        ctx.mark("data.begins-anew");
        let (watcher, from) = (self.me.generation, revision + 1);
        ctx.claim(Delivery::Watches { watcher, object: OWNERS, from });
        self.position = Some(WatchPosition { through: revision });
        let open: Vec<u64> = self.open.keys().copied().collect();
        for partition in open {
            self.close(partition, ctx);
        }
        self.compare(owners, ctx);
    }

    /// Closes the partitions that it has lost, and opens the new ones.
    fn compare(&mut self, owners: &Owners, ctx: &mut Ctx<'_>) {
        for partition in 0..self.settings.partitions {
            self.owner_changed(partition, owners.get(&partition).copied(), ctx);
        }
    }

    /// Takes in the owner of a partition (`None`: no owner), and opens or closes the partition if necessary.
    fn owner_changed(&mut self, partition: u64, owner: Option<Grant<Member>>, ctx: &mut Ctx<'_>) {
        match owner {
            Some(grant) => drop(self.owners.insert(partition, grant)),
            None => drop(self.owners.remove(&partition)),
        }
        // The core may not have heard yet that this node gives the partition back.
        let is_released = owner.is_some_and(|it| self.released == Some((partition, it.token)));
        if !is_released {
            self.released = self.released.filter(|(released, _)| *released != partition);
        }
        match owner.filter(|grant| grant.holder == self.me && !is_released) {
            Some(grant) if !self.open.contains_key(&partition) => {
                self.open(partition, grant.token, ctx);
            }
            Some(_) => {}
            None => self.close(partition, ctx),
        }
    }

    /// Closes a partition for which no request is under way, and gives it back.
    fn give_back(&mut self, ctx: &mut Ctx<'_>) {
        let idle = self.open.iter().rev().find(|(_, open)| open.is_idle());
        let Some(partition) = idle.map(|(partition, _)| *partition) else { return };
        ctx.mark("data.gives-back");
        self.released = self.owners.get(&partition).map(|grant| (partition, grant.token));
        self.close(partition, ctx);
    }

    pub(super) fn waits_for(&self) -> String {
        let open: Vec<String> = self.open.keys().map(ToString::to_string).collect();
        let event = if self.position.is_some() { "requests" } else { "the core" };
        format!("{event} (it owns the partitions {})", open.join(", "))
    }
}
