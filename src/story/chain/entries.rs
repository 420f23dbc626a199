//! The fate of a log entry: who had it, who lost it, and which leader replaced it.
//!
//! Protocols differ in their rules. A voter of Raft refuses a stale candidate, while a new leader of
//! Viewstamped Replication or Paxos fetches what it lacks. So a decision is blamed here only for the
//! harm that it has done to this entry, in words that are true of all of them.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::primitives::ids::NodeId;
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
        if rival.is_none() && copies.iter().any(|copy| copy.removal.is_none()) {
            return;
        }
        for claim in [entry].into_iter().chain(rival).flat_map(|it| it.claims(inquiry.index)) {
            self.examine(claim);
        }
        self.blame_reliance(entry, rival, &copies);
        self.blame_uncommitted(entry, &copies);
        let mut removed = copies.iter().filter_map(|it| Some((it.node, it.removal?)));
        let Some(rival) = rival else {
            return removed.for_each(|(node, _)| self.ask(Question::Lacks(node, entry, now)));
        };
        let first = removed.clone().min_by_key(|(_, removal)| removal.number);
        self.explain(first.map(|(_, removal)| removal));
        if let Some((_, wrong)) = removed.find(|(_, removal)| self.is_mistake(removal)) {
            self.explain([wrong]);
        }
        self.follow_conflict(entry, rival);
    }

    /// Of the two leaders that have made different entries for one index, the later one did not know
    /// the entry of the other.
    fn follow_conflict(&mut self, entry: LoggedEntry<'a>, rival: LoggedEntry<'a>) -> Option<()> {
        let inquiry = self.inquiry;
        let election = |it: &LoggedEntry<'a>| inquiry.election_of(it.event);
        let mut pair = [entry, rival];
        pair.sort_by_key(|it| (election(it).map(|it| it.number), it.event.number));
        let [older, newer] = pair;
        self.ask(Question::Lacks(newer.event.node?, older, newer.event));
        match election(&newer) {
            Some(won) if Some(won) != election(&older) => self.follow_leader(won, older),
            _ => self.explain([older.event, newer.event]),
        }
        // The older entry may win after all, if a still later leader has it.
        let reliance = self.reliance(entry)?;
        let spreads = |it: &&Event| it.number > reliance.at.number;
        let mut later = rival.claims(inquiry.index).into_iter().filter(spreads);
        let won = later.find_map(|it| inquiry.election_of(it)).filter(spreads)?;
        self.follow_leader(won, entry);
        Some(())
    }

    /// Explains how a node could be elected without an entry.
    pub(super) fn follow_leader(&mut self, election: &'a Event, entry: LoggedEntry<'a>) {
        let (inquiry, words) = (self.inquiry, self.inquiry.words);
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
        // A log with a newer generation may replace this entry. Then it was wrong to commit it.
        let own = inquiry.last_entry(leader, election);
        let is_ahead = |it: &&EntryCopy<'_>| {
            it.removal.is_none() && inquiry.last_entry(it.node, election) > own
        };
        if let Some(copy) = copies.iter().find(is_ahead).filter(|_| !inquiry.index.has_promises()) {
            let log = own.map_or_else(
                || "its log is empty".into(),
                |(generation, index, _)| format!("its log ends at {index} of {generation}"),
            );
            let (voter, content) = (words.node(copy.node), words.content(entry.digest));
            let fact = format!(
                "{log}, and lacks {content}, which its voter {voter} has at {}",
                entry.index
            );
            let grounds = own.map(|it| it.2).into_iter().chain([copy.added.number]);
            self.blame(election, fact, grounds.collect());
        } else if let Some(commit) =
            inquiry.commit_of(entry).filter(|it| it.number < election.number)
            && copies.iter().any(|copy| copy.removal.is_none())
            && let Some((fact, grounds)) = decisions::early_commit(inquiry, commit)
        {
            self.blame(commit, fact, grounds);
        }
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
        self.explain([removal]);
        if let Some(loss) =
            copy.is_lost_in_restart().then(|| self.follow_losses(node, copy.added, removal))
        {
            if let Some(loss) = loss.filter(|it| loses_unsynced(it)) {
                self.blame_durable(copy, entry, loss);
            }
        } else if let Some((arrival, ..)) = inquiry.causing_message(removal) {
            let sent = inquiry.index.event(arrival.cause);
            let sent = sent.map(|sent| Event { group: removal.group, ..sent.clone() });
            self.explain(sent.and_then(|sent| inquiry.election_of(&sent)));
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
        rival: Option<LoggedEntry<'a>>,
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
        let until = |last: u64| Vec::from_iter(copies.iter().filter(|it| it.first.number <= last));
        let logged = until(at.number);
        let in_time = until(rival.map_or(u64::MAX, |it| it.event.number.max(at.number)));
        let is_lost = |it: &&EntryCopy<'_>| inquiry.loses_unsynced_copy(it);
        let mut synced = logged.clone();
        synced.retain(|it| !is_lost(it) && inquiry.syncs_between(it.first, at));
        let fact = if copies.is_empty() {
            return None; // the nodes do not claim their logs
        } else if logged.is_empty() {
            "nobody had it in the log by then".into()
        } else if is_minority(&in_time) || voters.is_none() && in_time.len() == 1 && rival.is_some()
        {
            format!("only {} had it in the log by then", names(&logged))
        } else if !copies.iter().any(|it| is_lost(&it)) {
            return None;
        } else if synced.is_empty() {
            "no disk had synced it by then".into()
        } else if is_minority(&synced) {
            format!("at most {} had synced it by then", names(&synced))
        } else {
            return None;
        };
        let mut grounds = vec![entry.event.number, at.number];
        grounds.extend(logged.iter().map(|it| it.first.number));
        // Its leader may never have had a majority.
        if is_minority(&in_time)
            && let Some(election) = inquiry.election_of(entry.event)
        {
            self.examine(election);
        }
        let fact = if at == step { format!("{fact} ({})", entry.index) } else { fact };
        self.blame(step, fact, grounds);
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
        let is_told = self.reliance(entry).and_then(|it| self.position(it.step.number));
        if is_told.is_some_and(|it| self.steps[it].severity >= StepSeverity::Major) {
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
