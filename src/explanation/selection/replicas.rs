//! Picks claims of replicas: the fate of a log entry, the leaders, and the news that a node missed.

use std::time::Duration;

use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedSet;
use elara_run::report::{
    Agreement, Claim, Event, Fact, Interest, Membership, NoteKind, Role, TracedOperation,
};

use crate::Relevance::{Context, Linked};
use crate::selection::Selection;
use crate::selection::notes::note_of;

/// A message that was lost longer before a suspicion than this is not shown with it.
const PROBE_TIME_MAX: Duration = Duration::from_secs(1);
/// The changes of leadership that are shown of a run that has passed.
const CHANGES_MAX: usize = 4;

/// The index and the digest of the entry that a claim is about. An instance counts as an index.
const fn entry(event: &Event) -> Option<(LogIndex, u64)> {
    match event.fact {
        Fact::Claimed(
            Claim::Append { index, digest, .. }
            | Claim::Apply { index, digest, .. }
            | Claim::Shown { index, digest, .. },
        ) => Some((index, digest)),
        Fact::Claimed(Claim::Agreement(
            Agreement::Proposed { instance, value }
            | Agreement::Accepted { instance, value, .. }
            | Agreement::Chosen { instance, value },
        )) => Some((LogIndex(instance), value)),
        _ => None,
    }
}

const fn is_election(event: &Event) -> bool {
    matches!(event.fact, Fact::Claimed(Claim::Role { role: Role::Leader, .. }))
}

impl<'a> Selection<'a> {
    /// A claim about the entry in which an operation was executed, or else that was made for it.
    fn entry_of(&self, operation: &TracedOperation<'_>) -> Option<&'a Event> {
        let request = operation.invoked.request;
        self.index.applications(request).first().copied().or_else(|| {
            let handler = self.index.handler_of(self.index.arrivals(request).pop()?);
            handler.into_iter().find(|event| entry(event).is_some())
        })
    }

    pub(super) fn follow_entry_of(&mut self, operation: &TracedOperation<'_>) {
        let applications = self.index.applications(operation.invoked.request);
        self.touched.extend(applications.iter().map(|event| event.number));
        if let Some(claim) = self.entry_of(operation) {
            self.follow_entry(claim);
        }
    }

    /// Picks what a piece of evidence depends on because of its kind.
    pub(super) fn follow_claim(&mut self, event: &'a Event) -> Option<()> {
        match *event.claim()?.1 {
            Claim::Role { role: Role::Leader, .. } => self.follow_election(event),
            // A node changes its role for the one that has begun the generation.
            Claim::Role { generation, .. } => {
                let first = self.claims(Interest::ELECTIONS, event).into_iter().find(|other| {
                    matches!(
                        other.fact,
                        Fact::Claimed(Claim::Role { generation: begun, .. }) if begun == generation
                    )
                });
                self.pick(first, Linked);
            }
            Claim::Commit { index } | Claim::Truncate { from: index } => {
                let claims = self.claims(Interest::ENTRIES, event).into_iter();
                let mut own =
                    claims.filter(|own| own.node == event.node && own.number < event.number);
                self.follow_entry(own.rfind(|own| entry(own).is_some_and(|(at, _)| at == index))?);
            }
            Claim::Membership(Membership::Thinks { of, .. }) => self.pick_lost_probe(event, of),
            Claim::Holds { .. } => self.pick_missed_news(event.node?)?,
            _ => self.follow_entry(event)?,
        }
        Some(())
    }

    /// The claims of these classes until the violation, in the group of an event.
    fn claims(&self, classes: Interest, event: &Event) -> Vec<&'a Event> {
        let mut claims = self.index.select(classes, self.last);
        claims.retain(|claim| claim.group == event.group);
        claims
    }

    /// If an entry was removed, or its index has another one: picks where each came from, the
    /// first removal, and the later of their leaders.
    fn follow_entry(&mut self, claim: &Event) -> Option<()> {
        let (index, digest) = entry(claim)?;
        let (mut own, mut rivals, mut removals) = (Vec::new(), Vec::new(), Vec::new());
        let (mut holders, mut commit) = (SortedSet::new(), None);
        for event in self.claims(Interest::CLAIMS, claim) {
            let is_gone = match (entry(event), &event.fact) {
                (Some(other), _) if other == (index, digest) => {
                    own.push(event);
                    holders.insert(event.node);
                    false
                }
                (Some((at, _)), _) => {
                    rivals.extend((at == index).then_some(event));
                    false
                }
                (_, Fact::Claimed(Claim::Commit { index: through })) if commit.is_none() => {
                    commit = (index <= *through && holders.contains(&event.node)).then_some(event);
                    false
                }
                (_, Fact::Claimed(Claim::Truncate { from })) => *from <= index,
                // An acceptor does not claim all that it recovers.
                (_, Fact::Claimed(Claim::Recovered { last, .. })) => {
                    *last < index && !self.index.has_promises()
                }
                _ => false,
            };
            removals.extend((is_gone && holders.remove(&event.node)).then_some(event));
        }
        let all = own.iter().chain(&rivals).chain(&removals).chain(&commit);
        self.touched.extend(all.map(|event| event.number));

        // An older entry that was simply overwritten is no rival.
        let made = *own.first()?;
        let rival = rivals
            .iter()
            .rfind(|rival| rival.number > made.number || rival.fact.class() == Interest::APPLIED);
        let rival =
            rival.and_then(|last| rivals.iter().copied().find(|first| entry(first) == entry(last)));
        if rival.is_some() || !removals.is_empty() {
            self.pick(removals.first().copied(), Linked);
            self.pick([made].into_iter().chain(rival), Context);
        }
        let elections = self.claims(Interest::ELECTIONS, claim);
        let leads_at = |election: &Event, now: &Event| {
            election.node == now.node && election.number < now.number
        };
        let rival = rival?;
        let later = elections.into_iter().rfind(|election| {
            is_election(election) && (leads_at(election, made) || leads_at(election, rival))
        });
        self.follow_election(later?);
        Some(())
    }

    fn follow_election(&mut self, election: &'a Event) {
        let Some((candidate, &Claim::Role { generation, .. })) = election.claim() else { return };
        let vote = Fact::Claimed(Claim::Vote { generation, candidate });
        let votes = self
            .claims(Interest::ELECTIONS, election)
            .into_iter()
            .filter(|claim| claim.fact == vote);
        self.touched.extend(votes.map(|vote| vote.number));
        self.pick([election], Linked);
        if !self.run.overview.host().is_black_box() {
            self.follow_handler(election);
        }
    }

    /// Picks the last change of leader, unless an election is picked, and an older leader that has
    /// not stepped down. If nodes are stuck, also their last votes.
    pub(super) fn pick_leader(&mut self) {
        let Some(now) = self.index.event(*self.period.end()) else { return };
        let claims = self.index.select(Interest::ELECTIONS, now.number);
        let mut elections = claims.iter().copied().filter(|claim| is_election(claim));
        let last = elections.next_back();
        let mut earlier = elections.filter(|old| last.is_some_and(|last| old.group == last.group));
        let (overview, is_stuck) =
            (&self.run.overview, self.evidence.iter().any(|(fact, _)| fact.at.is_none()));
        // Only its log tells which server leads, so there the first leader is news too.
        let is_news =
            overview.host().is_black_box() || is_stuck || earlier.clone().next().is_some();
        if is_news && !self.picked().any(is_election) {
            let deposed = earlier.rfind(|old| {
                let mut leaders = overview.leaders.iter().filter(|span| now.at <= span.to);
                leaders.any(|span| (Some(span.node), span.from) == (old.node, old.at))
            });
            let deposed = deposed.filter(|old| self.is_at_picked_node(old));
            self.pick(deposed.into_iter().chain(last), Context);
        }
        if is_stuck {
            let since = claims
                .into_iter()
                .filter(|claim| last.is_none_or(|last| claim.number > last.number));
            let votes =
                since.filter(|claim| matches!(claim.fact, Fact::Claimed(Claim::Vote { .. })));
            self.pick(votes.rev().take(self.run.overview.voters.len().min(CHANGES_MAX)), Context);
        }
    }

    /// Picks the last elections, and the claims with which leaders have stepped down.
    pub(super) fn pick_changes_of_role(&mut self) {
        let mut leaders = SortedSet::new();
        let mut claims = self.index.select(Interest::ELECTIONS, self.last);
        claims.retain(|claim| match claim.fact {
            _ if is_election(claim) => leaders.insert((claim.node, claim.group)),
            Fact::Claimed(Claim::Role { .. }) => leaders.remove(&(claim.node, claim.group)),
            _ => false,
        });
        self.pick(claims.into_iter().rev().take(CHANGES_MAX), Context);
    }

    /// Picks the last lost message between a node and the one that it has an opinion of.
    fn pick_lost_probe(&mut self, opinion: &Event, other: NodeId) {
        self.nodes.insert(other);
        let earlier = self.index.before(opinion.number).iter().rev();
        let mut recent = earlier.take_while(|event| opinion.at.since(event.at) <= PROBE_TIME_MAX);
        let lost = recent.find(|event| {
            let Fact::Lost { to, .. } = event.fact else { return false };
            let ends = [event.node, Some(NodeId(to.0))];
            event.at < opinion.at && ends.contains(&opinion.node) && ends.contains(&Some(other))
        });
        self.pick(lost, Context);
    }

    /// Picks the last announcement that a node has never learnt, and its lost message.
    fn pick_missed_news(&mut self, node: NodeId) -> Option<()> {
        let notes = self.index.notes().iter().copied().filter(|event| event.number <= self.last);
        let mut sources = SortedSet::new();
        let news = notes.clone().rfind(|event| {
            note_of(event).is_some_and(|note| Some(note.kind) == event.node.map(NoteKind::Knows))
                && sources.insert(event.node)
                && !notes.clone().any(|other| other.node == Some(node) && other.fact == event.fact)
        })?;
        let lost = self.index.after(news.number).iter().find(|event| {
            matches!(event.fact, Fact::Lost { to, .. } if to == node.into())
                && self.index.event(event.cause).is_some_and(|sent| sent.cause == news.cause)
        });
        self.pick([news].into_iter().chain(lost), Linked);
        self.follow_handler(news);
        Some(())
    }
}
