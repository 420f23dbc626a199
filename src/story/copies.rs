//! Looks up the copies of a log entry, and the leaders that have made and committed it.

use elara_base::claim::agreement::Agreement;
use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, GroupId, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_run::report::{Event, Fact, LeaderSpan};
use elara_simulation::world::fault::Fault;

use crate::answers::LoggedEntry;
use crate::inquiry::{Inquiry, is_sync, loses_unsynced};

/// An entry in the log of one node.
#[derive(Clone, Copy)]
pub(super) struct EntryCopy<'a> {
    pub node: NodeId,
    /// The node's first claim of it.
    pub first: &'a Event,
    /// Its last one: a node claims its log again after each restart.
    pub added: &'a Event,
    /// The claim which shows that it is gone, if it is.
    pub removal: Option<&'a Event>,
}

impl EntryCopy<'_> {
    pub fn is_lost_in_restart(&self) -> bool {
        self.removal.is_some_and(|it| matches!(it.fact, Fact::Claimed(Claim::Recovered { .. })))
    }
}

impl<'a> Inquiry<'a> {
    /// The claims about logs between two events, of one replica.
    pub fn log_claims(
        &self,
        (node, group): (NodeId, GroupId),
        from: u64,
        to: u64,
    ) -> impl DoubleEndedIterator<Item = &'a Event> {
        let [from, to] = [from, to].map(|it| self.logs.partition_point(|event| event.number <= it));
        let claims = self.logs[from.min(to)..to].iter().copied();
        claims.filter(move |it| it.node == Some(node) && it.group == group)
    }

    /// The copies of an entry that nodes have had until `now`.
    pub fn copies(&self, entry: LoggedEntry<'a>, now: &Event) -> Vec<EntryCopy<'a>> {
        let mut copies: SortedMap<NodeId, EntryCopy<'a>> = SortedMap::new();
        for added in entry.claims(self.index).into_iter().filter(|it| it.number <= now.number) {
            if let Some((
                node,
                Claim::Append { .. } | Claim::Agreement(Agreement::Accepted { .. }),
            )) = added.claim()
            {
                let new = || EntryCopy { node, first: added, added, removal: None };
                copies.entry(node).or_insert_with(new).added = added;
            }
        }
        let with_removal =
            |it: &EntryCopy<'a>| EntryCopy { removal: self.removal(it, entry, now), ..*it };
        copies.values().map(with_removal).collect()
    }

    fn removal(
        &self,
        copy: &EntryCopy<'a>,
        entry: LoggedEntry<'a>,
        now: &Event,
    ) -> Option<&'a Event> {
        // An acceptor of Paxos does not claim what it recovers, so only its disk shows a loss.
        let is_acceptor = matches!(copy.added.fact, Fact::Claimed(Claim::Agreement(_)));
        for event in self.log_claims((copy.node, copy.added.group), copy.added.number, now.number) {
            let is_gone = match *event.claim()?.1 {
                Claim::Truncate { from } => from <= entry.index,
                Claim::Recovered { last, .. } if is_acceptor => {
                    let loss = self.first_loss(copy.added, event);
                    last < entry.index && loss.is_some_and(|it| !self.syncs_between(copy.added, it))
                }
                Claim::Recovered { last, .. } => last < entry.index,
                Claim::Append { .. } | Claim::Agreement(Agreement::Accepted { .. }) => {
                    LoggedEntry::of(event).is_some_and(|it| it.index == entry.index)
                }
                _ => false,
            };
            if is_gone {
                return Some(event);
            }
        }
        None
    }

    /// The first loss of unsynced data at the node of `from`, before `to`.
    fn first_loss(&self, from: &Event, to: &Event) -> Option<&'a Event> {
        let mut own = self.disk_failures.iter().copied().filter(|it| it.node == from.node);
        own.find(|it| (from.number..to.number).contains(&it.number) && loses_unsynced(it))
    }

    /// Whether a copy has gone with unsynced data, from a sound disk.
    pub fn loses_unsynced_copy(&self, copy: &EntryCopy<'_>) -> bool {
        let Some(removal) = copy.removal.filter(|_| copy.is_lost_in_restart()) else {
            return false;
        };
        let Some(loss) = self.first_loss(copy.added, removal) else { return false };
        let is_faulty = self.lifecycle.iter().any(|it| {
            it.node == loss.node
                && it.number < removal.number
                && matches!(it.fact, Fact::Wiped | Fact::DiskSuspect)
        });
        // A sync may have been one of another file. But a node that loses its whole log after a sync
        // has another problem.
        let is_empty =
            matches!(removal.fact, Fact::Claimed(Claim::Recovered { last: LogIndex(0), .. }));
        !(is_faulty || is_empty && self.syncs_between(copy.first, loss))
    }

    /// Whether the node of `from` syncs any file before `to`.
    pub fn syncs_between(&self, from: &Event, to: &Event) -> bool {
        self.between(from.number, to.number).iter().any(|it| it.node == from.node && is_sync(it))
    }

    /// Another entry at the same index: the first one that is used, or else that replaces a copy
    /// or is from the last leader.
    pub fn rival(&self, entry: LoggedEntry<'a>) -> Option<LoggedEntry<'a>> {
        let claims = self.logs.iter().filter_map(|it| LoggedEntry::of(it));
        let rivals: Vec<_> = claims
            .filter(|it| {
                it.index == entry.index
                    && it.digest != entry.digest
                    && it.event.group == entry.event.group
            })
            .collect();
        let is_used = |it: &&LoggedEntry<'_>| {
            matches!(
                it.event.fact,
                Fact::Claimed(
                    Claim::Apply { .. }
                        | Claim::Shown { .. }
                        | Claim::Agreement(Agreement::Chosen { .. })
                )
            )
        };
        let newest = self.last_election(entry.event.group, self.index.event(self.last)?, |_| true);
        let is_newest =
            |it: &&LoggedEntry<'_>| newest.is_some() && self.election_of(it.event) == newest;
        let is_replacement = |it: &&LoggedEntry<'_>| {
            let claims = entry.claims(self.index);
            claims.iter().any(|own| own.node == it.event.node && own.number < it.event.number)
        };
        let rival = rivals
            .iter()
            .find(is_used)
            .or_else(|| rivals.iter().find(|it| is_replacement(it) || is_newest(it)));
        rival.map(|it| it.first(self.index))
    }

    /// The entry that the replica of `now` has claimed last at an index.
    pub fn entry_at(&self, index: LogIndex, now: &Event) -> Option<LoggedEntry<'a>> {
        let claims = self.log_claims((now.node?, now.group), 0, now.number);
        claims
            .rev()
            .filter_map(LoggedEntry::of)
            .find(|it| it.index == index)
            .map(|it| it.first(self.index))
    }

    /// The last two different entries that the nodes of two events have at one index before that of
    /// `entry`, in claims of its kind.
    pub fn divergence(
        &self,
        events: [&Event; 2],
        entry: LoggedEntry<'_>,
    ) -> Option<[LoggedEntry<'a>; 2]> {
        let [one, other] = events.map(|now| {
            let claims = self.log_claims((now.node?, entry.event.group), 0, now.number);
            let claims = claims.filter(|it| it.fact.class() == entry.event.fact.class());
            let mut log = SortedMap::new();
            for claim in claims.filter_map(LoggedEntry::of).filter(|it| it.index < entry.index) {
                log.insert(claim.index, claim);
            }
            Some(log)
        });
        let (one, other) = one.zip(other)?;
        let pairs = one.values().filter_map(|it| Some([*it, *other.get(&it.index)?]));
        let pair = pairs.rev().find(|[one, other]| one.digest != other.digest)?;
        Some(pair.map(|it| it.first(self.index)))
    }

    /// The generation and the index at which a node's log ends at an event, and the claim of them.
    pub fn last_entry(
        &self,
        node: NodeId,
        group: GroupId,
        now: &Event,
    ) -> Option<(Generation, LogIndex, u64)> {
        let (mut end, mut snapshot) = (LogIndex(u64::MAX), None);
        for event in self.log_claims((node, group), 0, now.number).rev() {
            match *event.claim()?.1 {
                Claim::Truncate { from } => end = end.min(from),
                Claim::Snapshot { index, generation, .. } => {
                    snapshot = snapshot.max(Some((generation, index, event.number)));
                }
                Claim::Append { index, generation, .. } if index < end => {
                    return snapshot.max(Some((generation, index, event.number)));
                }
                Claim::Recovering => break,
                _ => {}
            }
        }
        snapshot
    }

    /// The first claim that an entry is committed or chosen.
    pub fn commit_of(&self, entry: LoggedEntry<'a>) -> Option<&'a Event> {
        let later = &self.logs[self.logs.partition_point(|it| it.number < entry.event.number)..];
        let mut holders = Vec::new();
        later.iter().copied().filter(|it| it.group == entry.event.group).find(|event| {
            if let Some(it) = LoggedEntry::of(event).filter(|it| it.index == entry.index) {
                holders.retain(|node| *node != event.node);
                holders.extend((it.digest == entry.digest).then_some(event.node));
            }
            let is_commit = match event.fact {
                Fact::Claimed(Claim::Commit { index }) => entry.index <= index,
                Fact::Claimed(Claim::Agreement(Agreement::Chosen { instance, .. })) => {
                    instance == entry.index.0
                }
                _ => false,
            };
            is_commit && holders.contains(&event.node) && self.leads(event)
        })
    }

    /// If a deposed leader commits an entry: the election of its successor, unless that has the entry.
    pub fn successor_without(&self, entry: LoggedEntry<'a>, commit: &Event) -> Option<&'a Event> {
        let own = self.election_of(commit).filter(|_| self.commit_of(entry) == Some(commit))?;
        let next = self.last_election(commit.group, commit, |span| own.at < span.from)?;
        let has_it = |copy: &EntryCopy<'_>| Some(copy.node) == next.node && copy.removal.is_none();
        (!self.copies(entry, commit).iter().any(has_it)).then_some(next)
    }

    /// Whether the replica of a claim leads, or its group has no leaders.
    pub fn leads(&self, event: &Event) -> bool {
        let mut leaders =
            self.run.overview.leaders.iter().filter(|it| it.group == event.group).peekable();
        leaders.peek().is_none()
            || leaders
                .any(|it| Some(it.node) == event.node && it.from <= event.at && event.at <= it.to)
    }

    /// The claim with which the replica of a claim has become leader, if it leads.
    pub fn election_of(&self, claim: &Event) -> Option<&'a Event> {
        self.election_in(claim.group, claim)
    }

    /// The claim with which the node of an event has become the leader of a group, if it leads.
    pub fn election_in(&self, group: GroupId, now: &Event) -> Option<&'a Event> {
        self.last_election(group, now, |span| Some(span.node) == now.node && now.at <= span.to)
    }

    /// The last election of a group until `now` whose leadership satisfies a condition.
    pub fn last_election(
        &self,
        group: GroupId,
        now: &Event,
        is_it: impl Fn(&LeaderSpan) -> bool,
    ) -> Option<&'a Event> {
        let mut leaders = self.run.overview.leaders.iter();
        let span = leaders.rfind(|it| it.group == group && it.from <= now.at && is_it(it))?;
        self.elections.iter().copied().find(|it| {
            (it.at, it.node, it.group) == (span.from, Some(span.node), group)
                && matches!(it.fact, Fact::Claimed(Claim::Role { role: Role::Leader, .. }))
        })
    }

    /// The voters of a group at an event; `None` after a reconfiguration, when they are not known.
    pub fn voters(&self, group: GroupId, now: &Event) -> Option<Vec<NodeId>> {
        let mut earlier = self.faults.iter().take_while(|(event, _)| event.number < now.number);
        let mut voters = self.run.overview.voters.clone();
        if self.index.has_groups() {
            let replicas = self.index.replicas(group);
            voters.retain(|voter| replicas.contains(voter));
        }
        (!earlier.any(|(_, span)| matches!(span.fault, Fault::Reconfigure { .. })))
            .then_some(voters)
    }
}
