//! Picks claims of replicas: the history of a log entry, the leaders, and missed announcements.
//!
//! A *generation* is a term in Raft. `self.touched` has the events that the violation depends on,
//! even if they get no step. `self.last` is the number of the last event until the violation.

use std::time::Duration;

use elara_base::claim::agreement::Agreement;
use elara_base::claim::membership::Membership;
use elara_base::claim::{Claim, Role};
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact, Interest};

use crate::Relevance::{Context, Linked};
use crate::selection::Selection;
use crate::selection::notes::note_of;

/// A message that was lost longer before a suspicion than this is not shown with it.
const PROBE_TIME_MAX: Duration = Duration::from_secs(1);
/// The number of changes of leadership, or of votes of stuck nodes, that are shown.
const CHANGES_MAX: usize = 4;

/// The index and the digest of the log entry that a node reports on in this event. For Paxos and
/// the like, the number of the consensus instance counts as the index.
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

/// Whether a node claims in this event that it has become a leader.
pub const fn is_election(event: &Event) -> bool {
    matches!(event.fact, Fact::Claimed(Claim::Role { role: Role::Leader, .. }))
}

/// The claims about one entry of a replicated log, in order.
#[derive(Default)]
struct EntryHistory<'a> {
    /// The claims that name the entry itself.
    mentions: Vec<&'a Event>,
    /// The claims that name another entry at the same index.
    conflicts: Vec<&'a Event>,
    /// The truncations and restarts in which a node has lost the entry.
    removals: Vec<&'a Event>,
    /// The first commit of the entry by a node that has it.
    commit: Option<&'a Event>,
}

impl<'a> Selection<'a> {
    /// A claim about the log entry of an operation: its first application, or else its creation.
    fn entry_of(&self, operation: &TracedOperation<'_>) -> Option<&'a Event> {
        let request = operation.invoked.request;
        if let Some(&application) = self.index.applications(request).first() {
            return Some(application);
        }

        let handler = self.index.handler_of(self.index.arrivals(request).pop()?);
        handler.into_iter().find(|event| entry(event).is_some())
    }

    /// Picks the events that show how an operation's log entry was removed or replaced, if it was.
    pub(super) fn follow_entry_of(&mut self, operation: &TracedOperation<'_>) {
        let applications = self.index.applications(operation.invoked.request);
        self.touched.extend(applications.iter().map(|event| event.number));
        if let Some(claim) = self.entry_of(operation) {
            self.follow_entry(claim);
        }
    }

    /// Picks the events behind a claim, a node's report of a step in its protocol: for a commit,
    /// for example, the history of the entry. The result only allows `?`, and means nothing.
    pub(super) fn follow_claim(&mut self, event: &'a Event) -> Option<()> {
        let (_, claim) = event.claim()?;
        match *claim {
            Claim::Role { role: Role::Leader, .. } => self.follow_election(event),
            // A node changes its role because of the node that has begun the generation.
            Claim::Role { generation, .. } => {
                let first = self.claims(Interest::ELECTIONS, event).into_iter().find(|other| {
                    matches!(
                        other.fact,
                        Fact::Claimed(Claim::Role { generation: begun, .. }) if begun == generation
                    )
                });
                self.pick(first, Linked);
            }
            // Follow the entry that this node has last claimed at the index.
            Claim::Commit { index } | Claim::Truncate { from: index } => {
                let claims = self.claims(Interest::ENTRIES, event).into_iter();
                let mut earlier =
                    claims.filter(|other| other.node == event.node && other.number < event.number);
                let is_about_index =
                    |other: &&Event| entry(other).is_some_and(|(at, _)| at == index);
                self.follow_entry(earlier.rfind(is_about_index)?);
            }
            Claim::Membership(Membership::Thinks { of, .. }) => self.pick_lost_probe(event, of),
            Claim::Holds { .. } => self.pick_missed_announcement(event.node?)?,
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

    /// The history of the entry that a claim is about; `None` if the claim is about no entry.
    fn entry_history(&self, claim: &Event) -> Option<EntryHistory<'a>> {
        let (index, digest) = entry(claim)?;
        let removes_entry = |event: &Event| match event.fact {
            Fact::Claimed(Claim::Truncate { from }) => from <= index,
            // A Paxos acceptor does not claim all that it recovers, so its short log is no loss.
            Fact::Claimed(Claim::Recovered { last, .. }) => {
                last < index && !self.index.has_promises()
            }
            _ => false,
        };

        let mut history = EntryHistory::default();
        let mut holders = SortedSet::new();
        for event in self.claims(Interest::CLAIMS, claim) {
            if entry(event) == Some((index, digest)) {
                history.mentions.push(event);
                holders.insert(event.node);
            } else if entry(event).is_some_and(|(at, _)| at == index) {
                history.conflicts.push(event);
            } else if let Fact::Claimed(Claim::Commit { index: through }) = event.fact
                && index <= through
                && holders.contains(&event.node)
            {
                history.commit.get_or_insert(event);
            } else if removes_entry(event) && holders.remove(&event.node) {
                history.removals.push(event);
            }
        }
        Some(history)
    }

    /// If the log entry that `claim` is about was removed, or a conflicting entry has the same
    /// index, picks the creation of both, the first removal, and the election of the later of their
    /// leaders. The result only allows `?`, and means nothing.
    fn follow_entry(&mut self, claim: &Event) -> Option<()> {
        let EntryHistory { mentions, conflicts, removals, commit } = self.entry_history(claim)?;
        let all = mentions.iter().chain(&conflicts).chain(&removals).chain(&commit);
        self.touched.extend(all.map(|event| event.number));

        // An older entry that was simply overwritten is no conflict. Take the last real conflict,
        // and then the first claim about that conflicting entry.
        let created = *mentions.first()?;
        let conflict = conflicts.iter().rfind(|conflict| {
            conflict.number > created.number || conflict.fact.class() == Interest::APPLIED
        });
        let conflict = conflict
            .and_then(|last| conflicts.iter().copied().find(|first| entry(first) == entry(last)));
        if conflict.is_some() || !removals.is_empty() {
            self.pick(removals.first().copied(), Linked);
            self.pick([created].into_iter().chain(conflict), Context);
        }

        let conflict = conflict?;
        let elections = self.claims(Interest::ELECTIONS, claim);
        let precedes_on_same_node = |election: &Event, event: &Event| {
            election.node == event.node && election.number < event.number
        };
        let later = elections.into_iter().rfind(|election| {
            is_election(election)
                && (precedes_on_same_node(election, created)
                    || precedes_on_same_node(election, conflict))
        });
        self.follow_election(later?);
        Some(())
    }

    /// Picks an election, and the note that the new leader has written about it.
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

    /// Picks the last election, and an older leader that has not stepped down, if the leader
    /// matters and no election is picked yet. If nodes are stuck, also picks their last votes.
    pub(super) fn pick_leader(&mut self) {
        let Some(now) = self.index.event(*self.period.end()) else { return };
        let claims = self.index.select(Interest::ELECTIONS, now.number);
        let mut elections = claims.iter().copied().filter(|claim| is_election(claim));
        let last = elections.next_back();
        let mut earlier = elections.filter(|old| last.is_some_and(|last| old.group == last.group));

        // A real server's leader shows only in its log, so even its first election is worth a step.
        let overview = &self.run.overview;
        // Evidence without a time describes the final state of a node, as when it is stuck.
        let is_stuck = self.evidence.iter().any(|(fact, _)| fact.at.is_none());
        let has_changed = earlier.clone().next().is_some();
        let leader_matters = overview.host().is_black_box() || is_stuck || has_changed;
        if leader_matters && !self.picked().any(is_election) {
            let deposed = earlier.rfind(|old| {
                let mut leaders = overview.leaders.iter().filter(|span| now.at <= span.to);
                leaders.any(|span| Some(span.node) == old.node && span.from == old.at)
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
            self.pick(votes.rev().take(overview.voters.len().min(CHANGES_MAX)), Context);
        }
    }

    /// Picks the last elections, and the claims with which leaders have stepped down.
    pub(super) fn pick_changes_of_role(&mut self) {
        let mut leaders = SortedSet::new();
        let mut claims = self.index.select(Interest::ELECTIONS, self.last);
        // Keep a claim only if it adds a node to the current leaders, or removes one.
        claims.retain(|claim| match claim.fact {
            _ if is_election(claim) => leaders.insert((claim.node, claim.group)),
            Fact::Claimed(Claim::Role { .. }) => leaders.remove(&(claim.node, claim.group)),
            _ => false,
        });
        self.pick(claims.into_iter().rev().take(CHANGES_MAX), Context);
    }

    /// Picks the last message that was lost between two nodes shortly before `opinion`, the event
    /// in which one of them judges whether `other` is alive. A lost ping may explain a false
    /// suspicion.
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

    /// Picks the last news that another node has announced about itself and `node` has never
    /// learnt, and the lost message that carried it. Returns `None` if the node has missed nothing.
    fn pick_missed_announcement(&mut self, node: NodeId) -> Option<()> {
        let notes = self.index.notes().iter().copied().filter(|event| event.number <= self.last);

        // An announcement is a note in which a node `Knows` something about itself. Only the latest
        // one of each source counts. `node` has missed it unless it has written the same note.
        let mut sources = SortedSet::new();
        let missed = notes.clone().rfind(|event| {
            note_of(event).is_some_and(|note| Some(note.kind) == event.node.map(NoteKind::Knows))
                && sources.insert(event.node)
                && !notes.clone().any(|other| other.node == Some(node) && other.fact == event.fact)
        })?;

        let lost = self.index.after(missed.number).iter().find(|event| {
            matches!(event.fact, Fact::Lost { to, .. } if to == node.into())
                && self.index.event(event.cause).is_some_and(|sent| sent.cause == missed.cause)
        });
        self.pick([missed].into_iter().chain(lost), Linked);
        self.follow_handler(missed);
        Some(())
    }
}
