//! A data node: it reports to the core, and learns from it which partitions it owns.
//!
//! A data node may serve a partition while its lease is valid and the last change that it has seen
//! names it as the owner. This is safe because one message carries both the lease renewal and the
//! changes: when the lease was renewed, no other node owned the partition. No other node gets the
//! partition before the lease expires, unless this node releases it, and it stops serving the
//! partition before it does.
//!
//! The *revision* counts the changes of owners. A *watch* begins with the full table of owners, and
//! then gets each later change. A partition is *open* while this node serves it: see `serving.rs`.

use std::rc::Rc;
use std::time::Duration;

use elara_base::claim::delivery::Delivery;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;
use elara_patterns::emergent_leader::Member;
use elara_patterns::lease::{Grant, HeldLease};
use elara_patterns::state_watch::WatchPosition;

use crate::components::core_state::lease_note;
use crate::components::core_state::{MemberReport, OWNERS, Owners};
use crate::consistent_core::each_node_decides::LocalView;
use crate::consistent_core::serving::Partition;
use crate::consistent_core::{
    Assigner, CoreUpdate, Ctx, Message, OnTable, OwnerUpdate, Roles, Settings, Subscription, Timer,
    shown_owners,
};

/// The coverage points of a data node.
pub const COVERAGE_POINTS: &[&str] =
    &["data.begins-anew", "data.gives-back", "data.lease-over", "data.other-core-node"];

/// The number of reports that a data node sends during one lease.
const REPORTS_PER_LEASE: u32 = 8;

/// The state of a data node's watch on the owners. It determines the next subscription.
#[derive(Clone, Copy, Debug)]
pub struct WatchState {
    /// The last change that the node has seen; `None` if it needs the full table first.
    pub position: Option<WatchPosition>,
    /// The time since the node last requested the full table.
    pub table_age: Duration,
    /// Whether the node has just switched to another node of the core.
    pub has_switched_node: bool,
}

/// A data node.
pub struct DataNode {
    pub(super) settings: Settings,
    pub(super) roles: Rc<Roles>,
    /// This node. Its random `generation` tells responses to this incarnation from those to an
    /// earlier one.
    pub(super) me: Member,
    pub(super) lease: HeldLease,
    /// The owners of all partitions, as of the last change that this node knows.
    pub(super) owners: Owners,
    position: Option<WatchPosition>,
    /// The revision at which the last watch ended. Older tables of owners are ignored.
    min_table_revision: u64,
    table_requested_at: LocalTime,
    /// The partitions that this node owns.
    pub(super) open: SortedMap<u64, Partition>,
    /// The partition that this node is releasing, and its token, until the core confirms the
    /// release.
    released: Option<(u64, u64)>,
    pub(super) last_store_request: u64,
    /// The index in `roles.core` of the node that gets the reports.
    core_index: usize,
    /// When that node was chosen, or last renewed the lease.
    core_contact: LocalTime,
    /// Used only without a core.
    pub(super) local_view: LocalView,
}

impl DataNode {
    pub(super) fn new(settings: Settings, roles: Rc<Roles>, ctx: &mut Ctx<'_>) -> Self {
        let now = ctx.now();
        let generation = ctx.random().word();
        let core_index = ctx.random().below(roles.core.len() as u64) as usize;

        Self {
            me: Member { node: ctx.id(), generation },
            lease: HeldLease::new(settings.lease),
            owners: Owners::new(),
            position: None,
            min_table_revision: 0,
            table_requested_at: now,
            open: SortedMap::new(),
            released: None,
            last_store_request: 0,
            core_index,
            core_contact: now,
            local_view: LocalView::new(ctx.cluster_size(), settings.lease),
            settings,
            roles,
        }
    }

    /// Reports to the core that this node is alive, and retries unanswered store requests.
    pub(super) fn report(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now();
        let lease = self.settings.lease;
        ctx.set_timer(Timer::Report, lease / REPORTS_PER_LEASE);
        self.retry_store_requests(ctx);

        // An ablation: there is no core, so the node decides from heartbeats who owns what.
        if self.settings.parts.assigner == Assigner::EachNode {
            for &node in &self.roles.data {
                if node != self.me.node {
                    ctx.send(node, Message::Alive);
                }
            }
            let owners =
                self.local_view.owners(self.me, &self.roles, self.settings.partitions, now);
            return self.apply_table(&owners, ctx);
        }

        // If the chosen node of the core has not renewed the lease for a while, try the next one.
        let has_switched_node = now.since(self.core_contact) > lease / 4;
        if has_switched_node {
            ctx.cover("data.other-core-node");
            self.core_index = (self.core_index + 1) % self.roles.core.len();
            self.core_contact = now;
        }

        let table_age = now.since(self.table_requested_at);
        let watch = WatchState { position: self.position, table_age, has_switched_node };
        let subscription = (self.settings.parts.subscription)(&watch);
        if subscription == Subscription::Owners {
            self.table_requested_at = now;
        }

        let report = MemberReport { member: self.me, requested_at: now, released: self.released };
        ctx.send(self.roles.core[self.core_index], Message::Report(report, subscription));
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Update(update) if update.member == self.me => self.on_update(update, ctx),
            Message::Stored(owner, number, outcome) if owner == self.me => {
                self.on_store_response(number, outcome, ctx);
            }
            Message::Alive => self.local_view.on_heartbeat(from),
            _ => {} // for an earlier incarnation of this node, or for a store that is not open yet
        }
    }

    /// Applies the owners in a message from the core, and only then the lease renewal in it.
    fn on_update(&mut self, update: CoreUpdate, ctx: &mut Ctx<'_>) {
        // The id of this incarnation, by which checkers tell watches apart.
        let watcher = self.me.generation;
        match (update.content, &mut self.position) {
            (OwnerUpdate::Changes { after, changes }, Some(position)) => {
                // Skip the changes that are known. If earlier ones are missing, ignore the message.
                let Some(changes) = position.advance(after, changes) else { return };
                for (revision, change) in changes {
                    ctx.claim(Delivery::Notified { watcher, object: OWNERS, revision });
                    self.set_owner(change.partition, change.owner, ctx);
                }
            }
            // The core has discarded changes that this node needs, so start again from a table.
            (OwnerUpdate::Forgotten, Some(position)) => {
                ctx.claim(Delivery::WatchEnded { watcher });
                self.min_table_revision = position.through;
                self.position = None;
                return;
            }
            // An older table may still name this node as the owner of a partition that it has
            // released.
            (OwnerUpdate::Owners { revision, owners }, None)
                if revision >= self.min_table_revision =>
            {
                self.start_watch(revision, &owners, ctx);
            }
            // An ablation: the node polls the table instead of watching it.
            (OwnerUpdate::Owners { revision, owners }, Some(position))
                if self.settings.parts.on_table == OnTable::Apply =>
            {
                if position.through != revision {
                    ctx.claim(Delivery::Notified { watcher, object: OWNERS, revision });
                }
                position.through = revision;
                self.apply_table(&owners, ctx);
            }
            (OwnerUpdate::Nothing, _) => {}
            _ => return, // a late message
        }

        if let Some(requested_at) = update.renewed {
            self.lease.renew(requested_at);
            let now = ctx.now();
            ctx.note(|| lease_note(self.me.node, self.lease.remaining(now)));
            self.core_contact = self.core_contact.max(requested_at);
        }

        if update.has_too_many && self.released.is_none() {
            self.release_idle_partition(ctx);
        }
    }

    /// Starts a watch from the full table of owners. All partitions are closed first: even those
    /// that this node still owns may have had another owner in between.
    fn start_watch(&mut self, revision: u64, owners: &Owners, ctx: &mut Ctx<'_>) {
        ctx.cover("data.begins-anew");
        let watcher = self.me.generation;
        ctx.claim(Delivery::Watches { watcher, object: OWNERS, from: revision + 1 });
        self.position = Some(WatchPosition { through: revision });

        let open: Vec<u64> = self.open.keys().copied().collect();
        for partition in open {
            self.close(partition, ctx);
        }
        self.apply_table(owners, ctx);
    }

    /// Closes the partitions that this node has lost, and opens those that it has gained.
    fn apply_table(&mut self, owners: &Owners, ctx: &mut Ctx<'_>) {
        for partition in 0..self.settings.partitions {
            self.set_owner(partition, owners.get(&partition).copied(), ctx);
        }
    }

    /// Records the owner of a partition, and opens or closes the partition if necessary.
    fn set_owner(&mut self, partition: u64, owner: Option<Grant<Member>>, ctx: &mut Ctx<'_>) {
        match owner {
            Some(grant) => drop(self.owners.insert(partition, grant)),
            None => drop(self.owners.remove(&partition)),
        }

        // The core may not have processed this node's release yet, and so still names it as the
        // owner. Any other owner or token shows that the release is over.
        let is_released =
            owner.is_some_and(|grant| self.released == Some((partition, grant.token)));
        if !is_released && self.released.is_some_and(|(released, _)| released == partition) {
            self.released = None;
        }

        if let Some(grant) = owner
            && grant.holder == self.me
            && !is_released
        {
            if !self.open.contains_key(&partition) {
                self.open(partition, grant.token, ctx);
            }
        } else {
            self.close(partition, ctx);
        }
    }

    /// Closes one idle partition, and releases it with the next report.
    fn release_idle_partition(&mut self, ctx: &mut Ctx<'_>) {
        let idle = self.open.iter().rev().find(|(_, open)| open.is_idle());
        let Some((&partition, _)) = idle else { return };

        ctx.cover("data.gives-back");
        self.released = self.owners.get(&partition).map(|grant| (partition, grant.token));
        self.close(partition, ctx);
    }

    /// The node's state as short texts, for animations.
    pub(super) fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let cache = self.open.values().filter_map(|partition| partition.objects.as_ref()).flatten();
        let position = self.position.iter().map(|position| format!("#{}", position.through).into());
        vec![
            ("position", position.collect()),
            ("owners", shown_owners(&self.owners)),
            ("cache", cache.map(|(key, value)| format!("k{key} = {value}").into()).collect()),
            ("running", self.open.values().flat_map(Partition::shown_writes).collect()),
            ("queue", self.open.values().flat_map(Partition::shown_queue).collect()),
        ]
    }

    pub(super) fn waits_for(&self) -> String {
        let open: Vec<String> = self.open.keys().map(ToString::to_string).collect();
        let event = if self.position.is_some() { "requests" } else { "the core" };
        if open.is_empty() {
            return format!("{event} (it owns no partition)");
        }
        format!("{event} (it owns the partitions {})", open.join(", "))
    }
}
