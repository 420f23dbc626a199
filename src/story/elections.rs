//! Elections, and leaders that step down, with their reasons, as sentences.

use crate::kernel::sorted::SortedMap;

use crate::claim::{Claim, Role, RoleEvent};
use crate::kernel::ids::{Generation, GroupId, NodeId};
use crate::kernel::time::Instant;
use crate::run::report::{Event, Fact, FaultSpan, NoteKind, RunReport, Severity};
use crate::story::causes::{ReplicaId, causing_message, leader_before, silence, uses_promises};
use crate::story::words::join_list;
use crate::story::{StepSeverity, StoryStep};
use crate::world::fault::Fault;

/// The elections that a node has started since it last had a leader, or was one.
struct Candidacy {
    started_at: Instant,
    /// Why the node started, as a relative clause; empty if that is unknown.
    motive: String,
    generation: Generation,
    events: Vec<u64>,
    /// Whether a leader stepped down because of one of them, although no other node had voted in it.
    is_disruptive: bool,
}

struct Elections<'a> {
    /// Split votes are normal, but they may be the reason if clients get no answer.
    split_vote_severity: StepSeverity,
    run: &'a RunReport,
    steps: Vec<(ReplicaId, StoryStep)>,
    leader_generations: SortedMap<ReplicaId, Generation>,
    candidacies: SortedMap<ReplicaId, Candidacy>,
    /// The voters of each candidate.
    votes: SortedMap<(GroupId, Generation, NodeId), Vec<NodeId>>,
    /// The members, as each node's last note describes them.
    members: SortedMap<NodeId, String>,
    /// Whether nodes belong to several groups, each with a log and a leader of its own.
    has_groups: bool,
    /// Whether nodes give promises instead of votes, as in Paxos.
    has_promises: bool,
}

/// A step for each election that was won, for those that failed, and for each leader that stepped down.
pub(super) fn steps(run: &RunReport, end: Instant, severity: Severity) -> Vec<StoryStep> {
    let split_vote_severity =
        if severity == Severity::NoAnswer { StepSeverity::Minor } else { StepSeverity::None };
    let mut elections = Elections {
        split_vote_severity,
        run,
        steps: Vec::new(),
        leader_generations: SortedMap::new(),
        candidacies: SortedMap::new(),
        votes: SortedMap::new(),
        members: SortedMap::new(),
        has_groups: run.recording.trace.iter().any(|event| event.group != GroupId(0)),
        has_promises: uses_promises(run),
    };
    for event in run.recording.events_until(end) {
        let Some(node) = event.node else { continue };
        let replica = (node, event.group);
        match event.fact {
            Fact::Note(ref note) if note.kind == NoteKind::Members => {
                elections.members.insert(node, run.with_names(&note.text));
            }
            Fact::Claimed(Claim::Vote { generation, candidate }) => {
                let votes = elections.votes.entry((event.group, generation, candidate));
                votes.or_default().push(node);
            }
            Fact::Claimed(Claim::Role { generation, role, reason }) => match role {
                Role::Leader => elections.on_leader(event, replica, generation),
                Role::Candidate => elections.on_candidate(event, replica, generation),
                Role::Follower | Role::Learner => elections.on_follower(event, replica, reason),
            },
            Fact::Stopped(_) => {
                elections.leader_generations.retain(|(other, _), _| *other != node);
                elections.candidacies.retain(|(other, _), _| *other != node);
            }
            _ => {}
        }
    }
    let unfinished: Vec<ReplicaId> = elections.candidacies.keys().copied().collect();
    for replica in unfinished {
        elections.add_failed_elections(replica);
    }
    let steps = elections.steps;
    let mut counts: SortedMap<GroupId, usize> = SortedMap::new();
    for ((_, group), _) in &steps {
        *counts.entry(*group).or_default() += 1;
    }
    // If a group has one leader all the time, and nothing happens to it, its election explains nothing.
    let matters = |((node, group), step): &(ReplicaId, StoryStep)| {
        counts[group] > 1 || step.severity > StepSeverity::None || was_faulty(run, *node, end)
    };
    steps.into_iter().filter(matters).map(|(_, step)| step).collect()
}

/// Whether a node was down, paused or cut off before this time.
fn was_faulty(run: &RunReport, node: NodeId, end: Instant) -> bool {
    let overview = &run.overview;
    overview.downtimes.iter().any(|it| it.node == node && it.from <= end)
        || overview.faults.iter().any(|it| it.from <= end && it.cut_off.contains(&node))
}

impl Elections<'_> {
    fn on_candidate(&mut self, event: &Event, replica: ReplicaId, generation: Generation) {
        self.leader_generations.remove(&replica);
        if let Some(candidacy) = self.candidacies.get_mut(&replica) {
            candidacy.generation = generation;
            candidacy.events.push(event.number);
            return;
        }
        let leader = leader_before(self.run, event, replica);
        let silence = leader.and_then(|leader| silence(self.run, event, replica.0, leader));
        let motive = silence.map(|silence| format!(", which {silence},")).unwrap_or_default();
        let (started_at, events) = (event.at, vec![event.number]);
        self.candidacies.insert(
            replica,
            Candidacy { started_at, motive, generation, events, is_disruptive: false },
        );
    }

    fn on_leader(&mut self, event: &Event, replica: ReplicaId, generation: Generation) {
        if self.leader_generations.insert(replica, generation).is_some() {
            return; // it still leads
        }
        let (node, group) = replica;
        let candidacy = self.candidacies.remove(&replica);
        let motive = candidacy.map(|candidacy| candidacy.motive).unwrap_or_default();
        let (votes, severity) = self.describe_votes(event.at, (node, group), generation);
        let text = format!("{}{motive} becomes leader of {generation}{votes}", self.name(replica));
        let step = StoryStep::new(event.at, text, [event.number]).with_severity(severity);
        self.steps.push((replica, step));
    }

    /// Describes the votes for a new leader: the voters and their share, or the members if they have changed.
    fn describe_votes(
        &self,
        at: Instant,
        (node, group): ReplicaId,
        generation: Generation,
    ) -> (String, StepSeverity) {
        let mut voters = self.votes.get(&(group, generation, node)).cloned().unwrap_or_default();
        if voters.is_empty() {
            return Default::default();
        }
        voters.sort_unstable();
        voters.dedup();
        let overview = &self.run.overview;
        let names = voters.iter().map(|&voter| overview.name(voter)).collect();
        let (count, total) = (voters.len(), overview.voters.len());
        let is_reconfiguration =
            |it: &FaultSpan| it.from <= at && matches!(it.fault, Fault::Reconfigure { .. });
        let (share, severity) = match 2 * count > total {
            _ if overview.faults.iter().any(is_reconfiguration) => {
                let members = self.members.get(&node).map(|counts| format!(" ({counts})"));
                (members.unwrap_or_default(), StepSeverity::None)
            }
            true => (format!(" ({count} of {total})"), StepSeverity::None),
            false => (format!(" ({count} of {total}: no majority)"), StepSeverity::Major),
        };
        let noun = if self.has_promises { "promises" } else { "votes" };
        (format!(" with the {noun} of {}{share}", join_list(names)), severity)
    }

    fn on_follower(&mut self, event: &Event, replica: ReplicaId, reason: Option<RoleEvent>) {
        if matches!(reason, Some(RoleEvent::HeardLeader(_))) {
            self.add_failed_elections(replica);
        }
        let Some(generation) = self.leader_generations.remove(&replica) else { return };
        let is_newer = |((_, group), newer): (&ReplicaId, &Generation)| {
            *group == replica.1 && *newer > generation
        };
        if reason.is_none() && self.leader_generations.iter().any(is_newer) {
            return; // another node leads already
        }
        let name = self.name(replica);
        let message = causing_message(self.run, event);
        let mut contradicted_by = String::new();
        let reason_clause = match (reason, message) {
            (Some(RoleEvent::NewerGeneration), Some((from, kind))) => {
                let from = self.run.overview.endpoint_name(from);
                if let Some(candidate) = self.sole_voter(replica.1, event) {
                    if let Some(candidacy) = self.candidacies.get_mut(&(candidate, replica.1)) {
                        candidacy.is_disruptive = true;
                    }
                    let candidate = self.run.overview.name(candidate);
                    contradicted_by = format!("nobody but {candidate} has voted in it");
                }
                format!(": message {kind} from {from} has a newer generation")
            }
            (Some(reason), _) => format!(": {}", self.run.overview.words().role_reason(reason)),
            (None, _) => String::new(),
        };
        let text = self
            .run
            .with_names(&format!("{name}, the leader of {generation}, steps down{reason_clause}"));
        // At most minor: a leader must step down when it sees a newer generation.
        let severity =
            if contradicted_by.is_empty() { StepSeverity::None } else { StepSeverity::Minor };
        let step = StoryStep::new(event.at, text, [event.number]).contradicted_by(contradicted_by);
        self.steps.push((replica, step.with_severity(severity)));
    }

    /// The only node that has voted in the generation of this event, if it voted for itself.
    fn sole_voter(&self, group: GroupId, event: &Event) -> Option<NodeId> {
        let Fact::Claimed(Claim::Role { generation, .. }) = event.fact else { return None };
        let mut candidates = self.candidates(group, generation);
        let (candidate, voters) = candidates.next()?;
        (candidates.next().is_none() && voters == [candidate]).then_some(candidate)
    }

    /// The nodes that got votes in a generation, each with its voters.
    fn candidates(
        &self,
        group: GroupId,
        generation: Generation,
    ) -> impl Iterator<Item = (NodeId, &[NodeId])> {
        let all = (group, generation, NodeId(0))..=(group, generation, NodeId(u32::MAX));
        self.votes.range(all).map(|((.., candidate), voters)| (*candidate, &voters[..]))
    }

    /// Adds a step for the elections that this node has started without success.
    fn add_failed_elections(&mut self, replica: ReplicaId) {
        let Some(candidacy) = self.candidacies.remove(&replica) else { return };
        let is_harmful = candidacy.is_disruptive && self.were_requests_lost(&candidacy);
        let Candidacy { started_at, motive, generation, events, .. } = candidacy;
        let name = self.name(replica);
        let rivals =
            self.candidates(replica.1, generation).filter(|(rival, _)| *rival != replica.0);
        let rivals: Vec<String> = rivals.map(|(rival, _)| self.run.overview.name(rival)).collect();
        let (rivals, severity) = match &rivals[..] {
            [] => (String::new(), StepSeverity::None),
            [one] => (
                format!(", as {one} asks at the same time and votes for itself"),
                self.split_vote_severity,
            ),
            _ => {
                let all = join_list(rivals);
                (
                    format!(", as {all} ask at the same time and vote for themselves"),
                    self.split_vote_severity,
                )
            }
        };
        let count = events.len();
        if is_harmful && severity == StepSeverity::None {
            // The node's last election made the leader step down.
            let last = events.last().and_then(|last| self.run.recording.event(*last));
            let before = match count {
                1 => ", and gets too few".into(),
                2 => ", after a failed election".into(),
                _ => format!(", after {} failed elections", count - 1),
            };
            let text = format!("{name}{motive} asks for votes in {generation}{before}");
            let at = last.map_or(started_at, |event| event.at);
            self.steps.push((
                replica,
                StoryStep::new(at, text, events).contradicted_by("nobody can hear it"),
            ));
            return;
        }
        let text = if count == 1 {
            format!("{name}{motive} asks for votes in {generation}, and gets too few{rivals}")
        } else {
            format!(
                "{name}{motive} starts the first of {count} failed elections, the last in {generation}{rivals}"
            )
        };
        self.steps
            .push((replica, StoryStep::new(started_at, text, events).with_severity(severity)));
    }

    /// Whether all vote requests of a node were lost.
    fn were_requests_lost(&self, candidacy: &Candidacy) -> bool {
        let recording = &self.run.recording;
        let is_vote_request = |event: &Event| {
            let cause = recording.event(event.cause).map(|sent| sent.cause);
            candidacy
                .events
                .iter()
                .any(|&election| recording.event(election).map(|election| election.cause) == cause)
        };
        let is_end =
            |event: &&Event| matches!(event.fact, Fact::Lost { .. } | Fact::Delivered { .. });
        let mut ends =
            recording.trace.iter().filter(is_end).filter(|event| is_vote_request(event)).peekable();
        ends.peek().is_some() && ends.all(|event| matches!(event.fact, Fact::Lost { .. }))
    }

    fn name(&self, (node, group): ReplicaId) -> String {
        let name = self.run.overview.name(node);
        if self.has_groups { format!("{name} ({group})") } else { name }
    }
}
