//! The fate of a log entry: who had it, who lost it, and which leader replaced it.
//!
//! Protocols differ in their rules. A voter of Raft refuses a stale candidate, while a new leader of
//! Viewstamped Replication or Paxos fetches what it lacks. So a decision is blamed here only for the
//! harm that it has done to this entry, in words that are true of all of them.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::words::join_list;
use elara_run::report::{Event, Fact};

use crate::answers::{LoggedEntry, ServedAnswer, log_entry_of};
use crate::chain::{Chain, Question};
use crate::copies::EntryCopy;
use crate::inquiry::loses_unsynced;
use crate::{StepSeverity, StoryStep, decisions, elections};

/// The moment at which somebody began to rely on an entry, and the event of its step.
struct Reliance<'a> {
    at: &'a Event,
    step: &'a Event,
}

impl<'a> Chain<'a> {
    /// Explains how an entry was replaced or lost, if it was.
    pub(super) fn fate(&mut self, entry: LoggedEntry<'a>) {
        let inquiry = self.inquiry;
        let entry = entry.first(inquiry.index);
        let rival = inquiry.rival(entry);
        let Some(now) = inquiry.index.event(inquiry.last) else { return };
        let copies = inquiry.copies(entry, now);
        let removals = copies.iter().filter_map(|it| Some((it.node, it.removal?)));
        // The leader that lacks it: the maker of its rival, or else the first to be elected without it.
        let leader = match rival {
            Some(rival) => inquiry.election_of(rival.event),
            None => self.first_leader_without(entry, now),
        };
        if rival.is_none() && leader.is_none() && copies.iter().any(|it| it.removal.is_none()) {
            return;
        }
        // A node that has put anything else there has not helped to keep the entry.
        let claims = inquiry.logs.iter().filter_map(|it| LoggedEntry::of(it));
        for claim in
            claims.filter(|it| (it.event.group, it.index) == (entry.event.group, entry.index))
        {
            self.examine(claim.event);
        }
        for made in [entry].into_iter().chain(rival) {
            self.blame_misplaced(made);
        }
        self.blame_reliance(entry, rival.map(|it| it.event).or(leader), &copies);
        // The others only follow the first node that removes it, but each restart has its own loss.
        let first = removals.clone().min_by_key(|(_, removal)| removal.number);
        let restarts = copies.iter().filter(|it| leader.is_none() && it.is_lost_in_restart());
        for node in first.map(|it| it.0).into_iter().chain(restarts.map(|it| it.node)) {
            self.lacks(node, entry, now);
        }
        self.explain(removals.map(|it| it.1).find(|it| self.is_mistake(it)));
        match (rival, leader) {
            (Some(rival), _) => self.follow_conflict(entry, rival),
            (None, Some(leader)) => self.follow_leader(leader, entry),
            (None, None) => {}
        }
        self.blame_uncommitted(entry, &copies);
    }

    /// The election of the first leader that has not got an entry, if the last leader lacks it too.
    fn first_leader_without(&self, entry: LoggedEntry<'a>, now: &Event) -> Option<&'a Event> {
        let inquiry = self.inquiry;
        let last = inquiry.last_election(entry.event.group, now, |_| true)?;
        let lacks = |election: &Event, now: &Event| {
            let has_copy =
                |it: &EntryCopy<'_>| Some(it.node) == election.node && it.removal.is_none();
            // It may have got the entry in a snapshot.
            let end = election.node.and_then(|it| inquiry.last_entry(it, election.group, now));
            end.is_none_or(|(_, index, _)| index < entry.index)
                && !inquiry.copies(entry, now).iter().any(has_copy)
        };
        let later = inquiry.elections.iter().copied().filter(|it| it.number > entry.event.number);
        let mut won =
            later.filter(|it| it.group == last.group && inquiry.election_of(it) == Some(it));
        let is_older = last.number < entry.event.number;
        lacks(last, now).then(|| won.find(|it| lacks(it, it)).or(is_older.then_some(last)))?
    }

    /// Of the two nodes that have made different entries for one index, the one that was elected
    /// later did not know the entry of the other.
    pub(super) fn follow_conflict(&mut self, entry: LoggedEntry<'a>, rival: LoggedEntry<'a>) {
        let inquiry = self.inquiry;
        let mut pair = [entry, rival].map(|it| (inquiry.election_of(it.event), it));
        pair.sort_by_key(|(election, it)| (election.map(|it| it.number), it.event.number));
        let [(earlier, older), (later, newer)] = pair;
        match (earlier, later) {
            (Some(earlier), Some(later)) if earlier != later => self.follow_leader(later, older),
            (None, None) if older.event.node != newer.event.node => {
                self.explain([older.event, newer.event]);
            }
            (None, None) => {}
            // One of them was made by a follower, or both by one leader.
            _ => return,
        }
        // The entry of the earlier leader has prevailed.
        self.explain((older == rival && later.is_some()).then_some(rival.event));
        if let Some(node) = newer.event.node {
            self.ask(Question::Lacks(node, older, newer.event));
        }
    }

    /// Explains how a node could be elected without an entry.
    pub(super) fn follow_leader(&mut self, election: &'a Event, entry: LoggedEntry<'a>) {
        let inquiry = self.inquiry;
        self.explain([election]);
        let Some(leader) = election.node.filter(|_| entry.event.number < election.number) else {
            return;
        };
        self.ask(Question::Lacks(leader, entry, election));
        let mut copies = inquiry.copies(entry, election);
        let votes = elections::counted_votes(inquiry, election);
        if copies.iter().any(|it| it.node == leader && it.removal.is_none()) {
            return;
        }
        copies.retain(|it| {
            votes.iter().any(|vote| vote.node == Some(it.node) && it.added.number < vote.number)
        });
        if copies.is_empty() && !votes.is_empty() && self.reliance(entry).is_some() {
            self.follow_members(election);
        }
        for copy in &copies {
            self.ask(Question::Lacks(copy.node, entry, election));
        }
        let had_it = |copy: &&EntryCopy<'_>| {
            let mut own = votes.iter().filter(|vote| vote.node == Some(copy.node));
            copy.removal.is_none_or(|it| own.all(|vote| vote.number < it.number))
        };
        if let Some(copy) = copies.iter().find(had_it).filter(|_| !inquiry.index.has_promises()) {
            self.blame_election(election, entry, copy);
        }
    }

    /// Blames the election of a leader that lacks an entry which one of its voters had.
    fn blame_election(
        &mut self,
        election: &'a Event,
        entry: LoggedEntry<'a>,
        copy: &EntryCopy<'a>,
    ) -> Option<()> {
        let (inquiry, words) = (self.inquiry, self.inquiry.words);
        let [own, theirs] =
            [election.node?, copy.node].map(|it| inquiry.last_entry(it, election.group, election));
        // An entry that nobody relies on may be dropped.
        let commit = inquiry.commit_of(entry)?;
        // Raft lets a log with a newer generation win. Then it was wrong to commit the entry.
        if own >= theirs && elections::is_self_nominated(inquiry, election) {
            let (fact, grounds) = decisions::early_commit(inquiry, commit)?;
            self.blame(commit, fact, grounds);
            let newer = inquiry.entry_at(own?.1, election)?.event;
            self.explain([newer].into_iter().chain(inquiry.election_of(newer)));
            return Some(());
        }
        let log = own.map_or_else(
            || "its log is empty".into(),
            |(generation, index, _)| {
                format!("its log ends at {index} of {}", words.generation(generation))
            },
        );
        let voter = if election.node == Some(copy.node) {
            "it".into()
        } else {
            format!("its voter {}", words.node(copy.node))
        };
        // Two leaders may have put the same request there.
        let has_twin =
            inquiry.index.claims_about(entry.digest).into_iter().filter_map(LoggedEntry::of).any(
                |it| {
                    (it.event.node, it.index) == (election.node, entry.index)
                        && !it.is_same_as(LoggedEntry { event: copy.added, ..entry })
                },
            );
        let lacked = match copy.added.fact {
            Fact::Claimed(Claim::Append { generation, .. }) if has_twin => {
                format!("the entry of {}", words.generation(generation))
            }
            _ => words.content(entry.digest),
        };
        let fact = format!("{log}, and lacks {lacked} at {}, where {voter} had it", entry.index);
        self.blame(
            election,
            fact,
            own.map(|it| it.2).into_iter().chain([copy.added.number]).collect(),
        );
        Some(())
    }

    /// Explains why a node does not have an entry at an event: it has lost it, or has never got it.
    pub(super) fn lacks(&mut self, node: NodeId, entry: LoggedEntry<'a>, now: &'a Event) {
        let inquiry = self.inquiry;
        let entry = entry.first(inquiry.index);
        let Some(copy) = inquiry.copies(entry, now).into_iter().find(|it| it.node == node) else {
            if let Some(author) = entry.event.node {
                self.follow_news((author, node), entry.event, now);
            }
            return;
        };
        let Some(removal) = copy.removal else { return };
        if copy.is_lost_in_restart() {
            let Some(loss) = self.follow_losses(node, copy.added, removal) else {
                return self.explain([removal]);
            };
            self.step(removal);
            if loses_unsynced(loss) {
                self.blame_durable(copy, entry, loss);
            }
            return;
        }
        // A wrong proposal says more than its acceptance.
        if !matches!(removal.fact, Fact::Claimed(Claim::Agreement(_))) || !self.has_mistake_ahead()
        {
            self.explain([removal]);
        }
        if let Some((arrival, ..)) = inquiry.causing_message(removal) {
            let sent = inquiry.index.event(arrival.cause);
            let remover = sent.and_then(|sent| inquiry.election_in(removal.group, sent));
            // Of the two leaders, the later one tells why there are two.
            let both = remover.into_iter().chain(inquiry.election_of(entry.event));
            if let Some(later) = both.max_by_key(|it| it.number).filter(|_| remover.is_some()) {
                self.follow_leader(later, entry);
            }
        }
    }

    /// The acknowledgement of the entry's operation if that is a step, or else its commit.
    fn reliance(&self, entry: LoggedEntry<'a>) -> Option<Reliance<'a>> {
        let inquiry = self.inquiry;
        let operation = inquiry.named.iter().find(|it| {
            let own = log_entry_of(inquiry.index, it.invoked.request);
            it.succeeded().is_some() && own.is_some_and(|it| it.digest == entry.digest)
        });
        let answer =
            operation.and_then(|it| Some((ServedAnswer::find(inquiry, it)?.sent(), it.begin)));
        let (at, step) = answer.or_else(|| inquiry.commit_of(entry).map(|it| (it, it)))?;
        Some(Reliance { at, step })
    }

    /// Blames an acknowledgement or a commit that came too early, if waiting would have saved the
    /// entry: a majority has never got it, or some have lost it for want of a sync.
    fn blame_reliance(
        &mut self,
        entry: LoggedEntry<'a>,
        rival: Option<&Event>,
        copies: &[EntryCopy<'a>],
    ) -> Option<()> {
        let (inquiry, Reliance { at, step }) = (self.inquiry, self.reliance(entry)?);
        let voters = inquiry.voters(entry.event.group, at);
        let is_minority = |copies: &[&EntryCopy<'_>]| {
            voters.as_ref().is_some_and(|all| {
                2 * copies.iter().filter(|it| all.contains(&it.node)).count() <= all.len()
            })
        };
        let names = |copies: &[&EntryCopy<'_>]| {
            join_list(copies.iter().map(|it| inquiry.words.node(it.node)).collect())
        };
        let until =
            |last: u64| copies.iter().filter(|it| it.first.number <= last).collect::<Vec<_>>();
        let logged = until(at.number);
        let in_time = until(rival.map_or(u64::MAX, |it| it.number.max(at.number)));
        let is_lost = |it: &&EntryCopy<'_>| inquiry.loses_unsynced_copy(it);
        let mut synced = logged.clone();
        synced.retain(|it| !is_lost(it) && inquiry.syncs_between(it.first, at));
        let is_batch =
            matches!(step.fact, Fact::Claimed(Claim::Commit { index }) if index != entry.index);
        let it = if is_batch { entry.index.to_string() } else { "it".into() };
        let fact = if copies.is_empty() {
            return None; // the nodes do not claim their logs
        } else if entry.is_misplaced(inquiry.index) {
            return None; // the others have confirmed it, and waiting would not have helped
        } else if logged.is_empty() {
            format!("nobody had {it} in the log by then")
        } else if is_minority(&in_time) || voters.is_none() && in_time.len() == 1 && rival.is_some()
        {
            format!("only {} had {it} in the log by then", names(&logged))
        } else if !copies.iter().any(|it| is_lost(&it)) {
            return None;
        } else if synced.is_empty() {
            format!("no disk had synced {it} by then")
        } else if is_minority(&synced) {
            format!("at most {} had synced {it} by then", names(&synced))
        } else {
            return None;
        };
        let mut grounds = vec![entry.event.number, at.number];
        grounds.extend(logged.iter().map(|it| it.first.number));
        // Its leader may never have had a majority.
        if is_minority(&in_time)
            && let Some(election) = inquiry.election_of(entry.event)
            && voters.is_some_and(|all| 2 * self.supporters(election) <= all.len())
        {
            self.examine(election);
        }
        self.blame(step, fact, grounds);
        Some(())
    }

    /// The number of nodes that vote for a leader, including those that it has not waited for.
    fn supporters(&self, election: &Event) -> usize {
        let Some((candidate, &Claim::Role { generation, .. })) = election.claim() else { return 0 };
        let vote = Fact::Claimed(Claim::Vote { generation, candidate });
        let claims = self.inquiry.elections.iter();
        let votes = claims.filter(|it| it.group == election.group && it.fact == vote);
        votes.map(|it| it.node).collect::<SortedSet<_>>().len()
    }

    /// A wrong entry may only continue a shift of the log. Returns the one with which that began.
    pub(super) fn start_of_shift(&self, append: &'a Event) -> Option<&'a Event> {
        let is_wrong = |it: &&Event| self.wrong_appends.contains(&it.number);
        let mut first = LoggedEntry::of(append).filter(|it| is_wrong(&it.event))?;
        let shift = first.shift(self.inquiry.index).filter(|it| *it != 0)?;
        let earlier = self.inquiry.log_claims((append.node?, append.group), 0, append.number);
        for entry in earlier.rev().filter(is_wrong).filter_map(LoggedEntry::of) {
            if entry.index.next() == first.index && entry.shift(self.inquiry.index) == Some(shift) {
                first = entry;
            }
        }
        (first.event != append).then_some(first.event)
    }

    /// Blames an acceptor that has put a value into another instance than its proposer.
    fn blame_misplaced(&mut self, entry: LoggedEntry<'a>) -> Option<()> {
        let (_, Claim::Agreement(Agreement::Accepted { .. })) = entry.event.claim()? else {
            return None;
        };
        let (arrival, ..) = self.inquiry.causing_message(entry.event)?;
        let mut claims = self.inquiry.index.claims_about(entry.digest).into_iter().rev();
        let (proposal, instance) = claims.find_map(|it| match it.fact {
            Fact::Claimed(Claim::Agreement(Agreement::Proposed { instance, .. }))
                if it.number < arrival.cause =>
            {
                Some((it, instance))
            }
            _ => None,
        })?;
        let fact = format!(
            "{} has proposed it for instance {instance}",
            self.inquiry.words.node(proposal.node?)
        );
        self.blame(entry.event, fact, vec![proposal.number]);
        Some(())
    }

    /// Blames a node that has reported a copy as durable, and then lost it for want of a sync.
    fn blame_durable(
        &mut self,
        copy: EntryCopy<'a>,
        entry: LoggedEntry<'a>,
        loss: &Event,
    ) -> Option<()> {
        let inquiry = self.inquiry;
        let position = self.reliance(entry).and_then(|it| self.position(it.step.number));
        if position.is_some_and(|it| self.steps[it].severity >= StepSeverity::Major) {
            return None;
        }
        let report = inquiry.between(copy.added.number, loss.number).iter().find(|it| {
            (it.node, it.group) == (copy.added.node, copy.added.group)
                && matches!(it.fact, Fact::Claimed(Claim::Durable { index }) if entry.index <= index)
        })?;
        let fact = format!("it has not synced its disk since it wrote {}", entry.index);
        (!inquiry.syncs_between(copy.first, report))
            .then(|| self.blame(report, fact, vec![copy.added.number]))
    }

    /// Blames the first use of an entry that no leader had committed, and a node that has kept it
    /// under the entries of another leader.
    fn blame_uncommitted(&mut self, entry: LoggedEntry<'a>, copies: &[EntryCopy<'a>]) {
        let inquiry = self.inquiry;
        let is_use = |it: &&Event| {
            matches!(it.fact, Fact::Claimed(Claim::Apply { .. } | Claim::Shown { .. }))
        };
        let Some(used) = entry.claims(inquiry.index).into_iter().find(is_use) else { return };
        // After another mistake, the node only follows its log.
        if used.number > inquiry.last || self.has_grave_mistake() {
            return;
        }
        let Some(mistake) = decisions::uncommitted(inquiry, used) else { return };
        let StoryStep { contradicted_by, grounds, .. } = mistake.into_step();
        self.blame(used, contradicted_by, grounds);
        if let Some(copy) = copies.iter().find(|it| Some(it.node) == used.node) {
            let mut later = inquiry.between(copy.first.number, used.number).iter();
            let is_append = |it: &Event| {
                matches!(
                    it.fact,
                    Fact::Claimed(
                        Claim::Append { .. } | Claim::Agreement(Agreement::Accepted { .. })
                    )
                )
            };
            self.explain(
                later.find(|it| it.node == used.node && is_append(it) && self.is_mistake(it)),
            );
        }
    }
}
