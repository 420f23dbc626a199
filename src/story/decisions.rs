//! Finds wrong decisions about elections and logs, such as a vote for a log that lacks a committed entry.
//!
//! The trace has the claims of all nodes before each decision, so the rules are checked again here. Checkers find that a rule was
//! broken; this finds the decision that was wrong. Not every design follows Raft's rules, so a decision that only Raft forbids is
//! a mistake only if it did harm.

use elara_base::claim::agreement::Agreement;
use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::trace::Interest;
use elara_base::words::Words;
use elara_run::report::{Event, Fact};

use crate::inquiry::{Draft, Inquiry, ReplicaId, is_sync, loses_unsynced};
use crate::logs::{Entry, Logs};
use crate::subject::Subject;
use crate::{StepSeverity, clients};

/// Checks a claim against the state before it, and adds a step if it is a mistake.
pub(super) fn check<'a>(
    inquiry: &'a Inquiry<'a>,
    logs: &mut Logs,
    event: &'a Event,
    drafts: &mut Vec<Draft<'a>>,
) {
    let Some((node, claim)) = event.claim() else { return };
    let (id, decision) = ((node, event.group), Decision { inquiry, logs, event });
    match *claim {
        Claim::Vote { generation, candidate } => match logs.votes.get(&(id.1, generation, node)) {
            Some(&(earlier, vote)) if earlier != candidate => {
                let fact = move |words: &Words<'_>| {
                    format!("it had voted for {} in the same one", words.node(earlier))
                };
                decision.breaks_promise(vote, inquiry.mistake(event, vec![vote], fact), drafts);
            }
            _ => drafts.extend(decision.vote(id, generation, candidate)),
        },
        Claim::Append { index, generation, digest } => {
            let entry = Entry { index, generation, digest, event: event.number };
            let mistake = decision.append(id, entry);
            let had_diverged =
                std::mem::replace(&mut logs.replica_mut(id).has_diverged, mistake.is_some());
            drafts.extend(mistake.filter(|_| !had_diverged));
        }
        Claim::Agreement(Agreement::Accepted { generation, .. }) => {
            let promise = logs.replica(id).and_then(|replica| replica.promise);
            if let Some((promised, to, vote)) = promise.filter(|(it, ..)| generation < *it) {
                let fact = move |words: &Words<'_>| {
                    format!(
                        "it had promised {} to accept nothing older than {promised}",
                        words.node(to)
                    )
                };
                decision.breaks_promise(vote, inquiry.mistake(event, vec![vote], fact), drafts);
            }
        }
        Claim::Agreement(Agreement::Proposed { instance, value }) => {
            drafts.extend(decision.proposal(id, instance, value));
        }
        _ => {}
    }
}

/// Words a fact, given the name of the leader.
type FactAboutLeader = Box<dyn FnOnce(&Words<'_>, String) -> String>;

/// A claim, and the state before it.
struct Decision<'a, 'b> {
    inquiry: &'a Inquiry<'a>,
    logs: &'b Logs,
    event: &'a Event,
}

impl<'a> Decision<'a, '_> {
    /// Adds the step of a node that breaks its earlier vote or promise. If it had sent that vote before it was on disk, and then
    /// lost it in a power failure, sending it was the mistake.
    fn breaks_promise(&self, vote: u64, mistake: Draft<'a>, drafts: &mut Vec<Draft<'a>>) {
        let (inquiry, node) = (self.inquiry, self.event.node);
        let later = inquiry.index.after(vote).iter().take_while(|it| it.number < self.event.number);
        let is_loss = |event: &&Event| matches!(event.fact, Fact::DiskLost { .. });
        let next = later.filter(|it| it.node == node).find(|it| is_sync(it) || is_loss(it));
        let Some((vote, loss)) = inquiry
            .index
            .event(vote)
            .filter(|vote| inquiry.follows_unsynced_write(vote))
            .zip(next.filter(|it| loses_unsynced(it)))
        else {
            return drafts.push(mistake);
        };
        if !drafts.iter().rev().take(RECENT_STEPS).any(|draft| draft.step.has_event(vote.number)) {
            let fact = |_: &Words<'_>| "its disk has not synced that yet".to_owned();
            drafts.push(inquiry.mistake(vote, vec![loss.number, self.event.number], fact));
        }
        drafts.push(mistake.with_severity(StepSeverity::None));
    }

    /// A vote must not make a leader of a candidate whose log is behind the voter's.
    fn vote(
        &self,
        (node, group): ReplicaId,
        generation: Generation,
        candidate: NodeId,
    ) -> Option<Draft<'a>> {
        // A candidate that is recovering from a restart has not claimed its whole log yet.
        let theirs = self.logs.replica((candidate, group)).filter(|it| !it.is_recovering)?;
        // In Paxos, a new leader fetches what it lacks.
        let own = self.logs.replica((node, group)).filter(|it| it.has_log)?;
        let (own_last, their_last) = (own.last()?, theirs.last());
        let position = |entry: Entry| (entry.generation, entry.index);
        let mut leaders = self.inquiry.run.overview.leaders.iter();
        if their_last.map(position) >= Some(position(own_last))
            || !leaders
                .any(|it| (it.node, it.group, it.generation) == (candidate, group, generation))
        {
            return None;
        }
        let is_missing = |entry: &&Entry| match theirs.entry(entry.index) {
            Some(other) => !other.is_same_as(entry),
            None => their_last.is_none_or(|last| last.index < entry.index),
        };
        let is_applied = |entry: &Entry| {
            self.inquiry.index.claims_about(entry.digest).iter().any(|event| {
                matches!(event.fact, Fact::Claimed(Claim::Apply { index, .. }) if index == entry.index)
                    && event.group == group
            })
        };
        // A snapshot has only committed entries.
        let does_harm = own.log.iter().rev().take_while(is_missing).last().is_none_or(is_applied);
        let grounds = their_last.into_iter().chain([own_last]).map(|entry| entry.event).collect();
        let fact = move |words: &Words<'_>| {
            let ends = |it: Entry| format!("at {} of {}", it.index, it.generation);
            let theirs =
                their_last.map_or_else(|| "is empty".into(), |it| format!("ends {}", ends(it)));
            format!("{}'s log {theirs}, and its own ends {}", words.node(candidate), ends(own_last))
        };
        let severity = if does_harm { StepSeverity::Major } else { StepSeverity::Minor };
        Some(self.inquiry.mistake(self.event, grounds, fact).with_severity(severity))
    }

    /// An entry that a follower appends must match the log that the leader had when it sent the entry.
    fn append(&self, id: ReplicaId, entry: Entry) -> Option<Draft<'a>> {
        let own =
            self.logs.replica(id).filter(|it| !it.is_recovering && it.leadership.is_none())?;
        let (arrival, from, _) = self.inquiry.causing_message(self.event)?;
        let (leader, sent) = (NodeId(from.0), arrival.cause);
        // The sender's log is the one from which it sent only if it has led since.
        let has_led = |(since, _): (u64, Generation)| since < sent;
        let theirs =
            self.logs.replica((leader, id.1)).filter(|it| it.leadership.is_some_and(has_led))?;
        let mistake = |grounds: &[&Entry], fact: FactAboutLeader| {
            let grounds = grounds.iter().map(|entry| entry.event).collect();
            Some(
                self.inquiry
                    .mistake(self.event, grounds, move |words| fact(words, words.node(leader))),
            )
        };
        match theirs.entry(entry.index).filter(|other| other.event < sent) {
            Some(&other) if !other.is_same_as(&entry) => {
                return mistake(
                    &[&other],
                    Box::new(move |words, leader| {
                        format!(
                            "{leader}, which sent it, has {} there",
                            words.content(other.digest)
                        )
                    }),
                );
            }
            Some(_) => {}
            None => {
                let mut recent = theirs.log.iter().rev().take(RECENT_ENTRIES);
                let other = *recent.find(|other| other.is_same_as(&entry) && other.event < sent)?;
                // The sender may claim an entry only after it has sent it, and two entries may have the same content.
                theirs.entry(entry.index).is_none_or(|it| !it.is_same_as(&entry)).then_some(())?;
                return mistake(
                    &[&other],
                    Box::new(move |_, leader| {
                        format!("{leader}, which sent it, has it at {}", other.index)
                    }),
                );
            }
        }
        let previous = entry.index.previous();
        let (own, theirs) = (*own.entry(previous)?, *theirs.entry(previous)?);
        if own.is_same_as(&theirs) {
            return None;
        }
        mistake(
            &[&own, &theirs],
            Box::new(move |words, leader| {
                let describe =
                    |it: Entry| format!("{} of {}", words.content(it.digest), it.generation);
                format!(
                    "the entry before it is {} here, and {} at {leader}",
                    describe(own),
                    describe(theirs)
                )
            }),
        )
    }

    /// A proposer must adopt a value that its followers had accepted before their promise.
    fn proposal(&self, (node, group): ReplicaId, instance: u64, value: u64) -> Option<Draft<'a>> {
        let (elected, generation) = self.logs.replica((node, group))?.leadership?;
        // A promise that is still in flight at the election binds the proposer to nothing.
        let has_arrived = |voter: NodeId, promise: u64| {
            let until_election =
                self.inquiry.index.after(promise).iter().take_while(|it| it.number < elected);
            let mut here = until_election.filter(|it| it.node == Some(node) && it.cause > promise);
            voter == node
                || here
                    .any(|it| matches!(it.fact, Fact::Delivered { from, .. } if from.0 == voter.0))
        };
        let all = (group, generation, NodeId(0))..=(group, generation, NodeId(u32::MAX));
        let promises = self.logs.votes.range(all).filter(|(_, (candidate, _))| *candidate == node);
        let accepted = promises.filter_map(|((.., voter), (_, promise))| {
            let (event, value) = *self.logs.replica((*voter, group))?.accepted.get(&instance)?;
            (event < *promise).then_some((event, value, *voter, *promise))
        });
        let accepted: Vec<_> = accepted.collect();
        // If they had accepted several values, it adopts one of them.
        if accepted.iter().any(|(_, other, ..)| *other == value) {
            return None;
        }
        let &(event, other, voter, promise) =
            accepted.iter().filter(|it| has_arrived(it.2, it.3)).max_by_key(|it| it.2 == node)?;
        let fact = move |words: &Words<'_>| match words.content(other) {
            other if voter == node => format!("it had accepted {other} there itself"),
            other => format!(
                "{}, which promised to follow it, had accepted {other} there",
                words.node(voter)
            ),
        };
        // Minor, because the proposer may not have received the accepted value.
        Some(
            self.inquiry
                .mistake(self.event, vec![event, promise], fact)
                .with_severity(StepSeverity::Minor),
        )
    }
}

/// How many of the latest steps are searched for a vote that has a step already.
const RECENT_STEPS: usize = 100;
/// How many of the last entries of a leader are searched for one that a follower has appended in the wrong place.
const RECENT_ENTRIES: usize = 1_000;

/// The wrong commits and executions of the entries and requests that the violations are about.
pub(super) fn about_subjects<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let mut drafts = repeated_executions(inquiry);
    let evidence =
        inquiry.first_broken.into_iter().chain(inquiry.violation).flat_map(|it| &it.found.evidence);
    let mut is_blamed = false;
    for event in evidence.filter_map(|fact| inquiry.index.event(fact.event?)) {
        match event.fact {
            Fact::Claimed(Claim::Commit { index }) => {
                drafts.extend(early_commit(inquiry, event, index));
            }
            // Other nodes only follow the first one.
            Fact::Claimed(Claim::Apply { index, .. } | Claim::Shown { index, .. })
                if !is_blamed =>
            {
                let mistake = uncommitted(inquiry, event, index);
                is_blamed = mistake.is_some();
                drafts.extend(mistake);
            }
            _ => {}
        }
    }
    drafts
}

/// The second execution of each request on the keys of the violations.
fn repeated_executions<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let position = |event: &Event| match event.fact {
        Fact::Claimed(Claim::Apply { index, .. }) => index,
        _ => LogIndex(0),
    };
    let repeated =
        inquiry.index.repeated_executions().into_iter().filter(|(request, _, second)| {
            let keys =
                inquiry.index.operation(*request).map(|it| clients::keys(&it.invoked.operation));
            inquiry.may_be_cause(second)
                && keys.is_some_and(|keys| keys.iter().any(|key| inquiry.keys.contains(key)))
        });
    let steps = repeated.map(|(_, first, second)| {
        let fact =
            move |_: &Words<'_>| format!("it had executed the same request at {}", position(first));
        inquiry.mistake(second, vec![first.number], fact)
    });
    steps.collect()
}

/// A node must not execute an entry, or show it to a reader, before some node counts it as committed.
pub(super) fn uncommitted<'a>(
    inquiry: &'a Inquiry<'a>,
    event: &'a Event,
    index: LogIndex,
) -> Option<Draft<'a>> {
    let commits = inquiry.index.select(Interest::COMMITS, u64::MAX).into_iter();
    let mut commits = commits.filter_map(|other| match other.fact {
        Fact::Claimed(Claim::Commit { index }) if other.group == event.group => {
            Some((other, index))
        }
        _ => None,
    });
    // If no node reports commits, it is unknown whether an entry is committed. A handler may report them last.
    commits.clone().next()?;
    // A node that never had this entry has committed another one.
    let claims = inquiry.index.claims_about(event.claim()?.1.entry()?);
    let has_entry = |node| claims.iter().any(|it| it.node == node && it.group == event.group);
    // Only leaders count, if there are any, because a follower may report too much as committed.
    let leaders = || inquiry.run.overview.leaders.iter().filter(|it| it.group == event.group);
    let counts = |commit: &Event| {
        leaders().next().is_none()
            || leaders().any(|it| {
                Some(it.node) == commit.node && it.from <= commit.at && commit.at <= it.to
            })
    };
    let commit = commits
        .find(|(commit, committed)| index <= *committed && has_entry(commit.node) && counts(commit))
        .map(|(commit, _)| commit);
    let is_late = commit.is_none_or(|it| {
        it.number > event.number && (it.node, it.cause) != (event.node, event.cause)
    });
    let grounds = vec![commit.map_or(inquiry.final_event(), |commit| commit.number)];
    is_late.then(|| inquiry.mistake(event, grounds, |_| "it is not committed yet".into()))
}

/// A leader must not commit by counting the copies of an entry of an older generation (figure 8 in the Raft paper).
fn early_commit<'a>(
    inquiry: &'a Inquiry<'a>,
    event: &'a Event,
    index: LogIndex,
) -> Option<Draft<'a>> {
    let claims = inquiry.index.select(Interest::ELECTIONS.and(Interest::ENTRIES), event.number);
    let mut own = claims.iter().rev().filter(|it| (it.node, it.group) == (event.node, event.group));
    let (elected, led) = own.clone().find_map(|other| match other.fact {
        Fact::Claimed(Claim::Role { generation, role, .. }) => {
            Some((role == Role::Leader).then_some((other.number, generation)))
        }
        _ => None,
    })??;
    let (appended, generation) = own.find_map(|other| match other.fact {
        Fact::Claimed(Claim::Append { index: at, generation, .. }) if at == index => {
            Some((other.number, generation))
        }
        _ => None,
    })?;
    let has_votes = claims
        .iter()
        .any(|it| it.group == event.group && matches!(it.fact, Fact::Claimed(Claim::Vote { .. })));
    let is_subject = inquiry.subjects.contain(Subject::Entries(event.group, LogIndex(0), index));
    let fact = move |_: &Words<'_>| {
        format!("it leads {led}, and a later leader may still replace this entry of {generation}")
    };
    (has_votes && is_subject && generation < led)
        .then(|| inquiry.mistake(event, vec![elected, appended], fact))
}
