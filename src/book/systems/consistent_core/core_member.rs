//! A node of the core: it keeps the owners in a replicated log, and informs the data nodes that
//! report to it.
//!
//! A *report* is a data node's heartbeat: it renews the node's lease, and may release a partition.
//! The *revision* counts the changes of owners.
//!
//! A data node may report to any node of the core. That node forwards the report to the leader, and
//! sends the data node the changes from its own replica. One message carries both the changes and
//! the lease renewal. So a data node whose lease was renewed at some log entry also knows which
//! partitions it owned at that entry.

use std::time::Duration;

use elara_base::node::disk::DiskResult;
use elara_base::node::note::Note;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;
use elara_base::words::format_duration;
use elara_patterns::consistent_core::ConsistentCore;
use elara_patterns::emergent_leader::Member;
use elara_patterns::state_watch::ChangesSince;

use crate::components::core_state::{CoreState, MemberReport, StampedReport};
use crate::components::group::{Group, GroupInput};
use crate::components::raft::{Raft, RaftSettings};
use crate::consistent_core::{
    CoreUpdate, Ctx, Message, OwnerUpdate, Roles, Settings, Subscription, shown_owners,
};

/// A data node that reports to this node.
struct Watcher {
    subscription: Subscription,
    /// The last renewal that this node has sent to it.
    renewed: Option<LocalTime>,
    last_contact: LocalTime,
}

/// A node of the core.
pub struct CoreMember {
    /// The replicated log of the core. Reports have no results.
    group: Group<Raft<StampedReport>, CoreState, ()>,
    watchers: SortedMap<Member, Watcher>,
    /// The length of a lease. A watcher that has not reported for this long is dropped: it has
    /// switched to another node.
    lease: Duration,
}

impl CoreMember {
    pub(super) fn new(settings: &Settings, roles: &Roles) -> Self {
        let Settings { partitions, lease, changes_kept, engine, parts, .. } = settings;
        let engine = RaftSettings {
            options: engine.clone(),
            members: Some(roles.core.clone()),
            rules: parts.raft,
        };
        let initial = CoreState::new(*partitions, (parts.grant_length)(*lease), *changes_kept);
        let group = Group::new(GroupId(0), engine, initial);
        Self { group, watchers: SortedMap::new(), lease: *lease }
    }

    /// Passes an input to the replicated log, and notifies the watchers.
    pub(super) fn handle(
        &mut self,
        input: GroupInput<Raft<StampedReport>, ()>,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        self.group.handle(input, ctx)?;
        self.notify_watchers(ctx);
        Ok(())
    }

    /// Forwards a data node's report to the leader, and answers with the changes that it lacks.
    pub(super) fn on_report(
        &mut self,
        report: MemberReport,
        subscription: Subscription,
        ctx: &mut Ctx<'_>,
    ) -> DiskResult {
        let watcher = Watcher { subscription, renewed: None, last_contact: ctx.now() };
        self.watchers.insert(report.member, watcher);

        match self.group.leader() {
            Some(leader) if leader != ctx.id() => ctx.send(leader, Message::Forwarded(report)),
            _ => self.propose(report, ctx)?,
        }
        self.notify_watchers(ctx);
        Ok(())
    }

    /// Appends a report to the log, if this node leads. Otherwise the report is lost, and the data
    /// node soon sends the next one.
    pub(super) fn propose(&mut self, report: MemberReport, ctx: &mut Ctx<'_>) -> DiskResult {
        let Some(state) = self.group.state() else { return Ok(()) };
        // Without leases, a silent data node keeps its partitions. Point that out in the trace.
        ctx.note_if(|| {
            let (partition, holder) = state.grant_of_silent_member(self.lease)?;
            let text = format!("leaves partition {partition} with {}", holder.node);
            let silence = format_duration(self.lease);
            let contradicted_by = format!("the process that got it has not reported for {silence}");
            Some(Note::from(text).contradicted_by(contradicted_by))
        });

        let command = state.stamped(report, ctx.now());
        self.handle(GroupInput::Execute(command, ()), ctx)
    }

    /// Sends each watcher its missing changes and its lease renewal, if there is anything new.
    /// Drops the watchers that are silent, or whose subscription has ended.
    fn notify_watchers(&mut self, ctx: &mut Ctx<'_>) {
        let Some(facts) = self.group.state().map(CoreState::facts) else { return };
        let now = ctx.now();

        self.watchers.retain(|&member, watcher| {
            if now.since(watcher.last_contact) >= self.lease {
                return false;
            }

            let renewed = facts.owners.leases.get(&member).map(|lease| lease.requested_at);
            // If this replica lags behind the watcher, send nothing yet, but keep the watcher.
            let Some(content) = owner_update(watcher.subscription, facts) else { return true };
            let has_content = match &content {
                OwnerUpdate::Nothing => false,
                OwnerUpdate::Changes { changes, .. } => !changes.is_empty(),
                OwnerUpdate::Forgotten | OwnerUpdate::Owners { .. } => true,
            };
            if !has_content && renewed == watcher.renewed {
                return true;
            }

            watcher.renewed = renewed;
            if let Subscription::ChangesAfter(revision) = &mut watcher.subscription {
                *revision = facts.changes.revision;
            }

            // A full table or `Forgotten` ends the subscription. The data node subscribes again
            // with its next report.
            let stays_subscribed =
                matches!(&content, OwnerUpdate::Nothing | OwnerUpdate::Changes { .. });
            let has_too_many = facts.has_too_many(member);
            let update = CoreUpdate { member, renewed, has_too_many, content };
            ctx.send(member.node, Message::Update(update));
            stays_subscribed
        });
    }

    /// The node that owns a partition, as far as this node knows.
    pub(super) fn owner_of(&self, partition: u64) -> Option<NodeId> {
        let grants = &self.group.state()?.facts().owners.grants;
        grants.get(&partition).map(|grant| grant.holder.node)
    }

    /// The owners and their recent changes, as short texts for animations.
    pub(super) fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let Some(facts) = self.group.state().map(CoreState::facts) else { return Vec::new() };

        let history = &facts.changes;
        let first_revision = history.revision + 1 - history.changes.len() as u64;
        let changes = (first_revision..).zip(&history.changes).map(|(revision, change)| {
            let partition = change.partition;
            match change.owner {
                Some(grant) => format!("#{revision} p{partition}\u{2192}{}", grant.holder.node),
                None => format!("#{revision} p{partition} free"),
            }
        });

        vec![
            ("grants", shown_owners(&facts.owners.grants)),
            ("changes", changes.map(Text::from).collect()),
        ]
    }

    pub(super) fn waits_for(&self) -> String {
        self.group.waits_for()
    }
}

/// The update for a subscription; `None` if this replica lags behind the subscriber.
fn owner_update(subscription: Subscription, facts: &ConsistentCore<Member>) -> Option<OwnerUpdate> {
    Some(match subscription {
        Subscription::Nothing => OwnerUpdate::Nothing,
        Subscription::Owners => OwnerUpdate::Owners {
            revision: facts.changes.revision,
            owners: facts.owners.grants.clone(),
        },
        Subscription::ChangesAfter(after) => match facts.changes.since(after) {
            ChangesSince::Changes(changes) => OwnerUpdate::Changes { after, changes },
            ChangesSince::Compacted => OwnerUpdate::Forgotten,
            ChangesSince::Behind => return None,
        },
    })
}
