//! Finds decisions about elections and logs that break a promise, such as a second vote.
//!
//! The trace has the claims of all nodes before each decision, so the rules are checked again here.
//! Most wrong decisions do no harm: one becomes a step only if the [chain](crate::chain) reaches it.

use elara_base::claim::Claim;
use elara_base::claim::agreement::Agreement;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::words::Words;
use elara_run::report::{Event, Fact};

use crate::StepSeverity;
use crate::answers::LoggedEntry;
use crate::elections::counted_votes;
use crate::inquiry::{Draft, Inquiry, ReplicaId, is_sync, loses_unsynced};
use crate::logs::{Entry, Logs};

/// Checks a claim against the state before it, and adds a step if it is a mistake.
pub(super) fn check<'a>(
    inquiry: &'a Inquiry<'a>,
    logs: &Logs,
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
            _ => {}
        },
        Claim::Append { index, generation, digest } => {
            let entry = Entry { index, generation, digest, event: event.number };
            drafts.extend(decision.append(id, entry));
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
        drafts.push(mistake.with_severity(StepSeverity::Minor));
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
        if let Some((elected, led)) = theirs.leadership.filter(|(_, led)| *led < own.generation) {
            return Some(self.inquiry.mistake(self.event, vec![elected], move |words| {
                format!("{} is the deposed leader of {}", words.node(leader), words.generation(led))
            }));
        }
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
                let describe = |it: Entry| {
                    format!("{} of {}", words.content(it.digest), words.generation(it.generation))
                };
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
        accepted.first()?;
        // A promise that is still in flight at the election binds the proposer to nothing.
        let counted = counted_votes(self.inquiry, self.inquiry.index.event(elected)?);
        let has_arrived = |promise| counted.iter().any(|it| it.number == promise);
        let &(event, other, voter, promise) =
            accepted.iter().filter(|it| has_arrived(it.3)).max_by_key(|it| it.2 == node)?;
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
const RECENT_ENTRIES: usize = 200;

/// The second execution of each request that has one.
pub(super) fn repeated_executions<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let position = |event: &Event| match event.fact {
        Fact::Claimed(Claim::Apply { index, .. }) => index,
        _ => LogIndex(0),
    };
    let repeated = inquiry.index.repeated_executions().into_iter();
    let repeated = repeated.filter(|(.., second)| inquiry.may_be_cause(second));
    let steps = repeated.map(|(_, first, second)| {
        let fact =
            move |_: &Words<'_>| format!("it had executed the same request at {}", position(first));
        inquiry.mistake(second, vec![first.number], fact)
    });
    steps.collect()
}

/// A node must not execute an entry, or show it to a reader, before some node counts it as committed.
pub(super) fn uncommitted<'a>(inquiry: &'a Inquiry<'a>, event: &'a Event) -> Option<Draft<'a>> {
    // If no node reports commits, it is unknown whether an entry is committed.
    let mut later = inquiry.index.events().iter().filter(|it| it.group == event.group);
    later.find(|it| matches!(it.fact, Fact::Claimed(Claim::Commit { .. })))?;
    // A misplaced entry may well be committed, at its right index.
    let entry = LoggedEntry::of(event)?.first(inquiry.index);
    entry
        .shift(inquiry.index)
        .is_none_or(|it| it == 0 || inquiry.leads(entry.event))
        .then_some(())?;
    let commit = inquiry.commit_of(entry);
    // A handler may report its commit last.
    let is_late = commit.is_none_or(|it| {
        it.number > event.number && (it.node, it.cause) != (event.node, event.cause)
    });
    let grounds = vec![commit.map_or(inquiry.final_event(), |commit| commit.number)];
    is_late.then(|| inquiry.mistake(event, grounds, |_| "it is not committed yet".into()))
}

/// A leader must not commit by counting the copies of an entry of an older generation (figure 8 in
/// the Raft paper). Returns that fact and its grounds.
pub(super) fn early_commit(inquiry: &Inquiry<'_>, commit: &Event) -> Option<(String, Vec<u64>)> {
    let (_, &Claim::Commit { index }) = commit.claim()? else { return None };
    let (elected, entry) = (inquiry.election_of(commit)?, inquiry.entry_at(index, commit)?);
    let appended = entry.first(inquiry.index).event;
    match (elected.claim()?.1, appended.claim()?.1) {
        (Claim::Role { generation: led, .. }, Claim::Append { generation, .. })
            if generation < led =>
        {
            let [generation, led] = [*generation, *led].map(|it| inquiry.words.generation(it));
            let fact = format!(
                "it leads {led}, and a later leader may still replace this entry of {generation}"
            );
            Some((fact, vec![elected.number, appended.number]))
        }
        _ => None,
    }
}
