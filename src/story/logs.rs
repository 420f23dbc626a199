//! Replays the claims about elections and logs, so that each claim can be compared with the state before it.
//!
//! This file has the steps that need that state: a node comes back from a restart, or removes entries. [`decisions`] finds the
//! wrong decisions.

use elara_base::claim::agreement::Agreement;
use elara_base::claim::{Claim, Role};
use elara_base::primitives::ids::{Generation, GroupId, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::Interest;
use elara_base::words::with_thousands_separators;
use elara_run::report::{Event, Fact};

use crate::inquiry::{Draft, Inquiry, ReplicaId};
use crate::{StepSeverity, StoryStep, decisions};

/// An entry of a log, and the event that appended it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub index: LogIndex,
    pub generation: Generation,
    pub digest: u64,
    pub event: u64,
}

impl Entry {
    pub const fn is_same_as(&self, other: &Self) -> bool {
        self.generation.0 == other.generation.0 && self.digest == other.digest
    }
}

/// The claims of a replica so far.
#[derive(Default)]
pub(super) struct Replica {
    /// Consecutive entries.
    pub log: Vec<Entry>,
    /// The last entry that its snapshot covers, without a digest.
    snapshot: Option<Entry>,
    pub generation: Generation,
    /// The claim with which it became leader, and its generation, while it leads.
    pub leadership: Option<(u64, Generation)>,
    pub is_recovering: bool,
    /// Its last entry before it stopped, until it has recovered.
    before_restart: Option<Entry>,
    /// Whether it has ever claimed an entry.
    pub has_log: bool,
    /// The last promise, the proposer that got it, and its event.
    pub promise: Option<(Generation, NodeId, u64)>,
    /// For each instance, the event and the value that was accepted.
    pub accepted: SortedMap<u64, (u64, u64)>,
}

impl Replica {
    pub fn entry(&self, index: LogIndex) -> Option<&Entry> {
        self.log.get(index.0.checked_sub(self.log.first()?.index.0)? as usize)
    }

    /// Its last entry, which may be in its snapshot.
    pub fn last(&self) -> Option<Entry> {
        // A broken node may have cut its log off before the end of its snapshot.
        self.snapshot.into_iter().chain(self.log.last().copied()).max_by_key(|entry| entry.index)
    }

    fn truncate(&mut self, from: LogIndex) {
        let first = self.log.first().map_or(0, |entry| entry.index.0);
        self.log.truncate(from.0.saturating_sub(first) as usize);
    }

    fn record(&mut self, event: u64, claim: &Claim) {
        match *claim {
            Claim::Append { index, generation, digest } => {
                // A node that leaves a gap breaks a rule of claims, which a checker reports.
                if self.log.last().is_some_and(|last| last.index.0 + 1 != index.0) {
                    self.log.clear();
                }
                self.has_log = true;
                self.log.push(Entry { index, generation, digest, event });
            }
            Claim::Role { generation, role, .. } => {
                self.generation = generation;
                self.leadership = (role == Role::Leader).then_some((event, generation));
            }
            Claim::Vote { generation, candidate } => {
                self.generation = generation;
                self.promise = self.promise.max(Some((generation, candidate, event)));
            }
            Claim::Recovering => {
                // A recovery that was interrupted has changed nothing.
                if !self.is_recovering {
                    self.before_restart = self.last();
                }
                (self.snapshot, self.leadership, self.is_recovering) = (None, None, true);
                self.log.clear();
            }
            Claim::Recovered { .. } => self.is_recovering = false,
            Claim::Truncate { from } => self.truncate(from),
            Claim::Snapshot { index, generation, .. } => {
                self.snapshot = Some(Entry { index, generation, digest: 0, event });
                let is_past = self.log.first().is_some_and(|first| index < first.index);
                if !is_past && self.entry(index).is_none_or(|entry| entry.generation != generation)
                {
                    self.log.clear();
                }
            }
            Claim::Agreement(Agreement::Accepted { instance, value, .. }) => {
                self.accepted.insert(instance, (event, value));
            }
            _ => {}
        }
    }
}

/// The state of all replicas.
#[derive(Default)]
pub(super) struct Logs {
    /// By node, and then by group.
    replicas: Vec<Vec<(GroupId, Replica)>>,
    /// For each voter, the candidate that got its vote (in Paxos, its promise), and the event.
    pub votes: SortedMap<(GroupId, Generation, NodeId), (NodeId, u64)>,
}

impl Logs {
    pub fn replica(&self, (node, group): ReplicaId) -> Option<&Replica> {
        self.replicas.get(node.index())?.iter().find(|(it, _)| it.0 == group.0).map(|(_, it)| it)
    }

    pub fn replica_mut(&mut self, (node, group): ReplicaId) -> &mut Replica {
        if self.replicas.len() <= node.index() {
            self.replicas.resize_with(node.index() + 1, Vec::new);
        }
        let groups = &mut self.replicas[node.index()];
        let position = groups.iter().position(|(it, _)| it.0 == group.0).unwrap_or_else(|| {
            groups.push((group, Replica::default()));
            groups.len() - 1
        });
        &mut groups[position].1
    }
}

/// The steps for wrong decisions, for restarts, and for entries that are removed.
pub(super) fn steps<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let mut classes = Interest::ELECTIONS.and(Interest::ENTRIES).and(Interest::FAULTS);
    if inquiry.index.has_promises() {
        classes = classes.and(Interest::PROTOCOL_CLAIMS);
    }
    let (mut logs, mut drafts) = (Logs::default(), decisions::repeated_executions(inquiry));
    // The nodes that have a step for their last restart. A node of several groups has a log in each, and comes back once.
    let mut are_back: Vec<NodeId> = Vec::new();
    for event in inquiry.index.select(classes, inquiry.last) {
        let (claim, node) = match (&event.fact, event.node) {
            (Fact::Claimed(claim), Some(node)) => (claim, node),
            (Fact::Started { incarnation }, Some(node)) => {
                are_back.retain(|other| *other != node);
                are_back.extend((*incarnation == 1).then_some(node));
                continue;
            }
            _ => continue,
        };
        let id = (node, event.group);
        if inquiry.may_be_cause(event) {
            decisions::check(inquiry, &logs, event, &mut drafts);
        }
        match *claim {
            Claim::Truncate { from } => drafts.extend(truncation(inquiry, &logs, event, from)),
            Claim::Recovered { last, .. } => {
                let replica = logs.replica_mut(id);
                let before = replica.before_restart.take().filter(|_| replica.has_log);
                if before.is_some_and(|it| it.index != last) || !are_back.contains(&node) {
                    are_back.push(node);
                    drafts.push(restart(inquiry, event, last, before));
                }
            }
            Claim::Vote { generation, candidate } => {
                logs.votes.insert((event.group, generation, node), (candidate, event.number));
            }
            _ => {}
        }
        logs.replica_mut(id).record(event.number, claim);
    }
    drafts
}

/// A step for a node whose log ends at `last` after a restart. `before` was its last entry.
fn restart<'a>(
    inquiry: &'a Inquiry<'a>,
    event: &'a Event,
    last: LogIndex,
    before: Option<Entry>,
) -> Draft<'a> {
    Draft::new(event, move |step| {
        inquiry.retell(event, step);
        // An acceptor does not claim the values that it recovers, only those that it knows as chosen.
        if inquiry.index.has_promises() && before.is_none() {
            step.text = "is back".into();
        }
        let Some(before) = before else { return };
        step.grounds.push(before.event);
        step.text += &match before.index {
            index if index == last => ", as before".to_owned(),
            index if last == LogIndex(0) => format!(" with an empty log; it had ended at {index}"),
            index => format!("; it had ended at {index}"),
        };
    })
}

/// A step for a node that removes the entries from `first` on, if it has any.
fn truncation<'a>(
    inquiry: &'a Inquiry<'a>,
    logs: &Logs,
    event: &'a Event,
    first: LogIndex,
) -> Option<Draft<'a>> {
    let replica = logs.replica((event.node?, event.group)).filter(|it| !it.is_recovering)?;
    let last = replica.last().filter(|last| first <= last.index)?;
    let message = inquiry.causing_message(event);
    let sender = message.and_then(|(_, from, _)| logs.replica((NodeId(from.0), event.group)));
    let deposed = sender.and_then(|it| it.leadership).filter(|(_, led)| *led < replica.generation);
    let describe = move |step: &mut StoryStep| {
        inquiry.retell(event, step);
        step.grounds.push(last.event);
        step.text += &match last.index.0 - first.0 + 1 {
            1 => " (1 entry)".to_owned(),
            count => format!(" ({} entries)", with_thousands_separators(count)),
        };
        let Some((arrival, from, kind)) = message else { return };
        let other = inquiry.words.endpoint(from);
        step.grounds.push(arrival.number);
        step.text += &format!(", because of {} from {other}", inquiry.words.message(arrival, kind));
        if let Some((elected, led)) = deposed {
            let led = inquiry.words.generation(led);
            step.contradict(format!("{other} is the deposed leader of {led}"), [elected]);
        }
    };
    let severity = if deposed.is_some() { StepSeverity::Major } else { StepSeverity::None };
    Some(Draft::new(event, describe).with_severity(severity))
}
