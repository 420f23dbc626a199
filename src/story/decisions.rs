//! Finds wrong decisions, such as a vote for a log that is less up to date, or the application of an entry that is not committed.
//!
//! The trace has the claims of all nodes before each decision, so the rules of elections and logs are checked again here.
//! Checkers find that a rule was broken; this finds the decision that was wrong.

use crate::kernel::sorted::{SortedMap, SortedSet};

use crate::claim::agreement::Agreement;
use crate::claim::{Claim, Role};
use crate::kernel::ids::{Generation, GroupId, LogIndex, NodeId, RequestId};
use crate::kernel::time::Instant;
use crate::run::report::{Endpoint, Event, Fact, RunReport};
use crate::story::causes::{ReplicaId, causing_message, is_sync, uses_promises};
use crate::story::names::Names;
use crate::story::{StepSeverity, StoryStep};

/// The generation and the digest of an entry.
type LoggedEntry = (Generation, u64);

/// Why an entry must not be applied. Only the first node that applies it makes a major mistake.
const NOT_COMMITTED: &str = "it is not committed yet";

/// The claims of a replica so far.
#[derive(Default)]
struct Replica {
    /// The entries, each with the number of the event that appended it.
    log: SortedMap<LogIndex, (LoggedEntry, u64)>,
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

/// Replays the claims of a run, and checks each decision against the earlier ones.
struct DecisionAudit<'a> {
    run: &'a RunReport,
    /// The evidence of the violation.
    proof: &'a [StoryStep],
    replicas: SortedMap<ReplicaId, Replica>,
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
    let is_commit = |event: &Event| matches!(event.fact, Fact::Claimed(Claim::Commit { .. }));
    let mut audit = DecisionAudit {
        run,
        proof,
        replicas: SortedMap::new(),
        votes: SortedMap::new(),
        committed: SortedMap::new(),
        has_commits: run.recording.trace.iter().any(is_commit),
    };
    let mut steps = Vec::new();
    // The replicas whose logs differ from their leader's. Their further mistakes only follow from that, and are skipped.
    let mut diverged: SortedSet<ReplicaId> = SortedSet::new();
    for event in run.recording.events_until(end) {
        let Some((node, claim)) = event.claim() else { continue };
        let id = (node, event.group);
        let broken_rule = audit.broken_rule(id, event, claim);
        if broken_rule.is_none() && matches!(claim, Claim::Append { .. }) {
            diverged.remove(&id);
        }
        if let Some((broken_rule, mut severity)) = broken_rule {
            if broken_rule == NOT_COMMITTED
                && steps.iter().any(|step: &StoryStep| step.contradicted_by == NOT_COMMITTED)
            {
                severity = StepSeverity::Minor;
            }
            let is_about_log =
                matches!(claim, Claim::Append { .. } | Claim::Apply { .. } | Claim::Commit { .. });
            if is_about_log && diverged.contains(&id) {
                audit.record(id, event, claim);
                continue;
            }
            if matches!(claim, Claim::Append { .. }) {
                diverged.insert(id);
            }
            if let Some(lost) = audit.lost_promise(id, event, claim) {
                severity = StepSeverity::Minor;
                if !steps.contains(&lost) {
                    steps.push(lost);
                }
            }
            // The evidence describes the event in the words of the violated rule.
            let text = proof.iter().find(|fact| fact.has_event(event.number));
            let text = text.map(|fact| fact.text.clone());
            let text = text.unwrap_or_else(|| names.substitute(&format!("{node} {claim}")));
            let step = StoryStep::new(event.at, text, [event.number])
                .contradicted_by(names.substitute(&broken_rule));
            steps.push(step.with_severity(severity));
        }
        audit.record(id, event, claim);
    }
    steps
}

impl DecisionAudit<'_> {
    fn replica(&self, id: ReplicaId) -> Option<&Replica> {
        self.replicas.get(&id)
    }

    /// The fact that should have prevented a claim, as a clause.
    fn broken_rule(
        &self,
        id: ReplicaId,
        event: &Event,
        claim: &Claim,
    ) -> Option<(String, StepSeverity)> {
        let replica = self.replica(id)?;
        let broken_rule = match *claim {
            Claim::Vote { generation, candidate } => self.check_vote(id, generation, candidate),
            Claim::Append { index, generation, digest }
                if !replica.is_recovering && replica.leader_generation.is_none() =>
            {
                self.check_append(id, event, index, (generation, digest))
            }
            Claim::Commit { index } => {
                let ((generation, _), _) = replica.log.get(&index)?;
                // The rule (figure 8 in the Raft paper) only applies to systems that elect leaders by their logs.
                let has_votes = self.votes.keys().any(|(group, ..)| *group == id.1);
                let is_older = has_votes
                    && replica
                        .leader_generation
                        .is_some_and(|leader_generation| *generation < leader_generation);
                is_older.then(|| {
                    "a later leader may still replace an entry of an older generation".into()
                })
            }
            Claim::Apply { index, request, .. } => self.check_apply(id, event, index, request),
            Claim::Agreement(Agreement::Accepted { generation, .. }) => {
                let (promised, to) =
                    replica.promise.filter(|(promised, _)| generation < *promised)?;
                Some(format!("it had promised {to} to accept nothing older than {promised}"))
            }
            // Minor, because the proposer may not have known of the accepted value.
            Claim::Agreement(Agreement::Proposed { instance, value }) => {
                return Some((self.check_proposal(id, instance, value)?, StepSeverity::Minor));
            }
            _ => None,
        };
        Some((broken_rule?, StepSeverity::Major))
    }

    /// The earlier vote or promise that a decision breaks, if the node sent it before it was on disk, and then lost it in a power
    /// failure. Sending it was the mistake.
    fn lost_promise(
        &self,
        (node, group): ReplicaId,
        event: &Event,
        claim: &Claim,
    ) -> Option<StoryStep> {
        let generation = match claim {
            Claim::Vote { generation, .. } => *generation,
            Claim::Agreement(Agreement::Accepted { .. }) => self.replica((node, group))?.promise?.0,
            _ => return None,
        };
        let (to, vote) = *self.votes.get(&(group, generation, node))?;
        let mut later = self
            .run
            .recording
            .events_from(vote + 1)
            .iter()
            .take_while(|other| other.number < event.number);
        let is_lost = later.find_map(|other| match other.fact {
            _ if other.node != Some(node) => None,
            _ if is_sync(other) => Some(false),
            Fact::DiskLost { .. } => Some(true),
            _ => None,
        });
        let vote = self.run.recording.event(vote).filter(|_| is_lost == Some(true))?;
        let action = if uses_promises(self.run) {
            format!("promises {to} to accept nothing older than {generation}")
        } else {
            format!("votes for {to} in {generation}")
        };
        let text = self.run.with_names(&format!("{node} {action}"));
        let step = StoryStep::new(vote.at, text, [vote.number]);
        Some(step.contradicted_by("its disk has not synced that yet"))
    }

    fn check_apply(
        &self,
        id: ReplicaId,
        event: &Event,
        index: LogIndex,
        request: Option<RequestId>,
    ) -> Option<String> {
        let replica = self.replica(id)?;
        let earlier = request.and_then(|request| replica.executed.get(&request));
        if let Some(earlier) = earlier.filter(|earlier| **earlier != index) {
            return Some(format!("it had executed the same request at {earlier}"));
        }
        // If no node reports commits, it is unknown whether an entry is committed.
        let is_committed =
            !self.has_commits || self.committed.get(&id.1).is_some_and(|last| index <= *last);
        let is_proof = self.proof.iter().any(|fact| fact.has_event(event.number));
        (is_proof && !is_committed).then(|| NOT_COMMITTED.into())
    }

    fn check_vote(
        &self,
        (node, group): ReplicaId,
        generation: Generation,
        candidate: NodeId,
    ) -> Option<String> {
        if let Some((earlier, _)) = self.votes.get(&(group, generation, node))
            && *earlier != candidate
        {
            return Some(format!("it had voted for {earlier} in the same one"));
        }
        // A candidate that is recovering from a restart has not claimed its whole log yet.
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
    fn check_append(
        &self,
        id: ReplicaId,
        event: &Event,
        index: LogIndex,
        entry: LoggedEntry,
    ) -> Option<String> {
        let (Endpoint(from), _) = causing_message(self.run, event)?;
        let leader = NodeId(from);
        let leader_log = &self.replica((leader, id.1)).filter(|_| leader != id.0)?.log;
        let own_log = &self.replica(id)?.log;
        let sent = self.run.recording.event(event.cause)?.cause;
        match leader_log.get(&index) {
            Some((_, appended)) if *appended > sent => return None,
            Some((other, _)) if *other != entry => {
                return Some(format!("{leader}, which sent it, has {:#018x} there", other.1));
            }
            None => {
                let position = leader_log.iter().find(|(_, (other, _))| *other == entry)?.0;
                return Some(format!("{leader}, which sent it, has it at {position}"));
            }
            Some(_) => {}
        }
        let previous = index.previous();
        let ((own_previous, _), (leader_previous, appended)) =
            (own_log.get(&previous)?, leader_log.get(&previous)?);
        let describe =
            |(generation, digest): &LoggedEntry| format!("{digest:#018x} of {generation}");
        (own_previous != leader_previous && *appended < sent).then(|| {
            format!(
                "the entry before it is {} here, and {} at {leader}",
                describe(own_previous),
                describe(leader_previous)
            )
        })
    }

    /// A proposer must adopt the values that its followers had accepted before their promise.
    fn check_proposal(
        &self,
        (node, group): ReplicaId,
        instance: u64,
        value: u64,
    ) -> Option<String> {
        let promises = self.votes.iter().filter(|((vote_group, _, _), (candidate, _))| {
            (*vote_group, *candidate) == (group, node)
        });
        let latest = promises.clone().map(|((_, generation, _), _)| *generation).max()?;
        let mut accepted = promises
            .filter(|((_, generation, _), _)| *generation == latest)
            .filter_map(|((_, _, voter), (_, event))| {
                let (accepted_in, other) =
                    self.replica((*voter, group))?.accepted.get(&instance)?;
                (accepted_in < event && *other != value).then_some((*voter, *other))
            });
        let (voter, other) = accepted.next()?;
        Some(if voter == node {
            format!("it had accepted {other:#018x} there itself")
        } else {
            format!("{voter}, which promised to follow it, had accepted {other:#018x} there")
        })
    }

    fn record(&mut self, id: ReplicaId, event: &Event, claim: &Claim) {
        let replica = self.replicas.entry(id).or_default();
        match *claim {
            Claim::Role { generation, role, .. } => {
                replica.leader_generation = (role == Role::Leader).then_some(generation);
            }
            Claim::Vote { generation, candidate } => {
                let (node, group) = id;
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
                let committed = self.committed.entry(id.1).or_default();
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
