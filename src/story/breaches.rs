//! Finds wrong decisions, such as a vote for a log that is less up to date, or the application of an entry that is not committed.
//!
//! The trace has the claims of all nodes before each decision, so the rules of elections and logs are checked again here.
//! Checkers find that a rule was broken; this finds the decision that was wrong.

use crate::kernel::sorted::{SortedMap, SortedSet};

use crate::claim::agreement::Agreement;
use crate::claim::{Claim, Role};
use crate::kernel::ids::{Generation, GroupId, LogIndex, NodeId, RequestId};
use crate::kernel::time::Instant;
use crate::run::report::{DiskAction, Endpoint, Event, Fact, RunReport};
use crate::story::names::Names;
use crate::story::past::{Member, causing_message, gives_promises};
use crate::story::{StepSeverity, StoryStep};

/// The generation and the digest of an entry.
type Entry = (Generation, u64);

/// The fact against applying an entry. Only the first node that applies it is to blame.
const NOT_COMMITTED: &str = "it is not committed yet";

/// The claims of a replica so far.
#[derive(Default)]
struct Replica {
    /// The entries, each with the number of the event that appended it.
    log: SortedMap<LogIndex, (Entry, u64)>,
    /// The last generation and the last index that its snapshot covers.
    snapshot: (Generation, LogIndex),
    leader_generation: Option<Generation>,
    is_recovering: bool,
    /// The entry in which each request was executed.
    executed: SortedMap<RequestId, LogIndex>,
    /// The last promise, and the proposer that got it.
    promise: Option<(Generation, NodeId)>,
    /// For each instance, the event and the value that was accepted.
    accepted: SortedMap<u64, (u64, u64)>,
}

impl Replica {
    /// The generation and the index of its last entry, which voters compare.
    fn last(&self) -> (Generation, LogIndex) {
        let last = self.log.last_key_value();
        let last = last.map(|(index, ((generation, _), _))| (*generation, *index));
        last.unwrap_or_default().max(self.snapshot)
    }
}

struct Review<'a> {
    run: &'a RunReport,
    /// The evidence of the violation.
    proof: &'a [StoryStep],
    members: SortedMap<Member, Replica>,
    /// For each voter, the candidate that got its vote (in Paxos, its promise), and the event.
    votes: SortedMap<(GroupId, Generation, NodeId), (NodeId, u64)>,
    /// The last entry that a leader reported as committed.
    committed: SortedMap<GroupId, LogIndex>,
    has_commits: bool,
}

/// The wrong decisions before a violation, each with the fact that should have prevented it.
pub(super) fn steps(
    run: &RunReport,
    end: Instant,
    names: &Names<'_>,
    proof: &[StoryStep],
) -> Vec<StoryStep> {
    let commits = |event: &Event| matches!(event.fact, Fact::Claimed(Claim::Commit { .. }));
    let mut review = Review {
        run,
        proof,
        members: SortedMap::new(),
        votes: SortedMap::new(),
        committed: SortedMap::new(),
        has_commits: run.recording.trace.iter().any(commits),
    };
    let mut steps = Vec::new();
    // The replicas whose logs differ from their leader's. Until they match again, all that they do is a consequence.
    let mut diverged: SortedSet<Member> = SortedSet::new();
    for event in run.recording.trace.iter().take_while(|event| event.at <= end) {
        let Some((node, claim)) = event.claim() else { continue };
        let objection = review.objection((node, event.group), event, claim);
        if objection.is_none() && matches!(claim, Claim::Append { .. }) {
            diverged.remove(&(node, event.group));
        }
        if let Some((objection, mut severity)) = objection {
            if objection == NOT_COMMITTED
                && steps.iter().any(|step: &StoryStep| step.contradicted_by == NOT_COMMITTED)
            {
                severity = StepSeverity::Minor;
            }
            let is_about_log =
                matches!(claim, Claim::Append { .. } | Claim::Apply { .. } | Claim::Commit { .. });
            if is_about_log && diverged.contains(&(node, event.group)) {
                review.record((node, event.group), event, claim);
                continue;
            }
            if matches!(claim, Claim::Append { .. }) {
                diverged.insert((node, event.group));
            }
            if let Some(lost) = review.lost_promise((node, event.group), event, claim) {
                severity = StepSeverity::Minor;
                if !steps.contains(&lost) {
                    steps.push(lost);
                }
            }
            // The evidence describes the event in the words of the violated rule.
            let text = proof.iter().find(|fact| fact.has(event.number));
            let text = text.map(|fact| fact.text.clone());
            let text = text.unwrap_or_else(|| names.put_into(&format!("{node} {claim}")));
            let step = StoryStep::new(event.at, text, [event.number])
                .contradicted_by(names.put_into(&objection));
            steps.push(step.with_severity(severity));
        }
        review.record((node, event.group), event, claim);
    }
    steps
}

impl Review<'_> {
    fn replica(&self, member: Member) -> Option<&Replica> {
        self.members.get(&member)
    }

    /// The fact that should have prevented a claim, as a clause.
    fn objection(
        &self,
        member: Member,
        event: &Event,
        claim: &Claim,
    ) -> Option<(String, StepSeverity)> {
        let replica = self.replica(member)?;
        let objection = match *claim {
            Claim::Vote { generation, candidate } => self.vote(member, generation, candidate),
            Claim::Append { index, generation, digest }
                if !replica.is_recovering && replica.leader_generation.is_none() =>
            {
                self.append(member, event, (index, (generation, digest)))
            }
            Claim::Commit { index } => {
                let ((generation, _), _) = replica.log.get(&index)?;
                // Where nobody votes, a new leader is not chosen by its log.
                let has_votes = self.votes.keys().any(|(group, ..)| *group == member.1);
                let is_older = has_votes
                    && replica
                        .leader_generation
                        .is_some_and(|leader_generation| *generation < leader_generation);
                is_older.then(|| {
                    "a later leader may still replace an entry of an older generation".into()
                })
            }
            Claim::Apply { index, request, .. } => self.apply(member, event, index, request),
            Claim::Agreement(Agreement::Accepted { generation, .. }) => {
                let (promised, to) =
                    replica.promise.filter(|(promised, _)| generation < *promised)?;
                Some(format!("it had promised {to} to accept nothing older than {promised}"))
            }
            // The proposer may not have known that.
            Claim::Agreement(Agreement::Proposed { instance, value }) => {
                return Some((self.proposal(member, instance, value)?, StepSeverity::Minor));
            }
            _ => None,
        };
        Some((objection?, StepSeverity::Major))
    }

    /// The earlier vote or promise that a decision breaks, if the node sent it before it was on disk, and then lost it in a power
    /// failure. Sending it was the mistake.
    fn lost_promise(
        &self,
        (node, group): Member,
        event: &Event,
        claim: &Claim,
    ) -> Option<StoryStep> {
        let generation = match claim {
            Claim::Vote { generation, .. } => *generation,
            Claim::Agreement(Agreement::Accepted { .. }) => self.replica((node, group))?.promise?.0,
            _ => return None,
        };
        let (to, vote) = *self.votes.get(&(group, generation, node))?;
        let since = self.run.recording.trace.partition_point(|it| it.number <= vote);
        let mut later =
            self.run.recording.trace[since..].iter().take_while(|it| it.number < event.number);
        let is_lost = later.find_map(|it| match it.fact {
            _ if it.node != Some(node) => None,
            Fact::Disk { action: DiskAction::Sync, error: None, .. } => Some(false),
            Fact::DiskLost { .. } => Some(true),
            _ => None,
        });
        let vote = self.run.recording.event(vote).filter(|_| is_lost == Some(true))?;
        let what = if gives_promises(self.run) {
            format!("promises {to} to accept nothing older than {generation}")
        } else {
            format!("votes for {to} in {generation}")
        };
        let text = self.run.with_names(&format!("{node} {what}"));
        let step = StoryStep::new(vote.at, text, [vote.number]);
        Some(step.contradicted_by("its disk has not synced that yet"))
    }

    fn apply(
        &self,
        member: Member,
        event: &Event,
        index: LogIndex,
        request: Option<RequestId>,
    ) -> Option<String> {
        let replica = self.replica(member)?;
        let earlier = request.and_then(|request| replica.executed.get(&request));
        if let Some(earlier) = earlier.filter(|earlier| **earlier != index) {
            return Some(format!("it had executed the same request at {earlier}"));
        }
        // If no node reports commits, it is unknown whether an entry is committed.
        let is_agreed =
            !self.has_commits || self.committed.get(&member.1).is_some_and(|last| index <= *last);
        let is_proof = self.proof.iter().any(|fact| fact.has(event.number));
        (is_proof && !is_agreed).then(|| NOT_COMMITTED.into())
    }

    fn vote(
        &self,
        (node, group): Member,
        generation: Generation,
        candidate: NodeId,
    ) -> Option<String> {
        if let Some((earlier, _)) = self.votes.get(&(group, generation, node))
            && *earlier != candidate
        {
            return Some(format!("it had voted for {earlier} in the same one"));
        }
        // A candidate that has restarted since it asked has not claimed its whole log yet.
        let candidate_replica =
            self.replica((candidate, group)).filter(|replica| !replica.is_recovering)?;
        let (own_last, candidate_last) =
            (self.replica((node, group))?.last(), candidate_replica.last());
        (candidate_last < own_last).then(|| {
            let describe =
                |(generation, index): (Generation, LogIndex)| format!("{index} of {generation}");
            format!(
                "{candidate}'s log ends at {}, and its own at {}",
                describe(candidate_last),
                describe(own_last)
            )
        })
    }

    /// An entry that a follower appends must match the log that the leader had when it sent the entry.
    fn append(
        &self,
        member: Member,
        event: &Event,
        (index, entry): (LogIndex, Entry),
    ) -> Option<String> {
        let (Endpoint(from), _) = causing_message(self.run, event)?;
        let leader = NodeId(from);
        let leader_log = &self.replica((leader, member.1)).filter(|_| leader != member.0)?.log;
        let own_log = &self.replica(member)?.log;
        let sent = self.run.recording.event(event.cause)?.cause;
        match leader_log.get(&index) {
            Some((_, appended)) if *appended > sent => return None,
            Some((other, _)) if *other != entry => {
                return Some(format!("{leader}, which sent it, has {:016x} there", other.1));
            }
            None => {
                let position = leader_log.iter().find(|(_, (other, _))| *other == entry)?.0;
                return Some(format!("{leader}, which sent it, has it at {position}"));
            }
            Some(_) => {}
        }
        let previous = index.previous();
        let ((here, _), (there, appended)) = (own_log.get(&previous)?, leader_log.get(&previous)?);
        let describe = |(generation, digest): &Entry| format!("{digest:016x} of {generation}");
        (here != there && *appended < sent).then(|| {
            format!(
                "the entry before it is {} here, and {} at {leader}",
                describe(here),
                describe(there)
            )
        })
    }

    /// A proposer must adopt the values that its followers had accepted before their promise.
    fn proposal(&self, (node, group): Member, instance: u64, value: u64) -> Option<String> {
        let promises = self
            .votes
            .iter()
            .filter(|((of, _, _), (candidate, _))| (*of, *candidate) == (group, node));
        let latest = promises.clone().map(|((_, generation, _), _)| *generation).max()?;
        let mut accepted = promises
            .filter(|((_, generation, _), _)| *generation == latest)
            .filter_map(|((_, _, voter), (_, event))| {
                let (when, other) = self.replica((*voter, group))?.accepted.get(&instance)?;
                (when < event && *other != value).then_some((*voter, *other))
            });
        let (voter, other) = accepted.next()?;
        Some(if voter == node {
            format!("it had accepted {other:016x} there itself")
        } else {
            format!("{voter}, which promised to follow it, had accepted {other:016x} there")
        })
    }

    fn record(&mut self, member: Member, event: &Event, claim: &Claim) {
        let replica = self.members.entry(member).or_default();
        match *claim {
            Claim::Role { generation, role, .. } => {
                replica.leader_generation = (role == Role::Leader).then_some(generation);
            }
            Claim::Vote { generation, candidate } => {
                let (node, group) = member;
                self.votes.insert((group, generation, node), (candidate, event.number));
                replica.promise = replica.promise.max(Some((generation, candidate)));
            }
            Claim::Recovering => {
                let promise = replica.promise;
                let accepted = std::mem::take(&mut replica.accepted);
                *replica = Replica { is_recovering: true, promise, accepted, ..Replica::default() };
            }
            Claim::Recovered { .. } => replica.is_recovering = false,
            Claim::Append { index, generation, digest } => {
                replica.log.insert(index, ((generation, digest), event.number));
            }
            Claim::Truncate { from } => drop(replica.log.split_off(&from)),
            Claim::Snapshot { index, generation, .. } => replica.snapshot = (generation, index),
            // Only the claims of leaders count, because a follower may report too much as committed.
            Claim::Commit { index } if replica.leader_generation.is_some() => {
                let committed = self.committed.entry(member.1).or_default();
                *committed = index.max(*committed);
            }
            Claim::Apply { index, request: Some(request), .. } => {
                replica.executed.insert(request, index);
            }
            Claim::Agreement(Agreement::Accepted { instance, value, .. }) => {
                replica.accepted.insert(instance, (event.number, value));
            }
            _ => {}
        }
    }
}
