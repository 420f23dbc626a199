//! Elections, and leaders that step down, with their reasons, as sentences.

use crate::kernel::sorted::SortedMap;

use crate::claim::{Claim, Role, RoleEvent};
use crate::kernel::ids::{Generation, GroupId, NodeId};
use crate::kernel::time::Instant;
use crate::run::report::{Event, Fact, FaultSpan, NoteKind, RunReport, Severity};
use crate::story::past::{Member, causing_message, gives_promises, leader_before, silence};
use crate::story::words::listed;
use crate::story::{StepSeverity, StoryStep};
use crate::world::fault::Fault;

/// The elections that a node has started since it last had a leader, or was one.
struct Attempts {
    first: Instant,
    why: String,
    generation: Generation,
    events: Vec<u64>,
    /// Whether a leader stepped down because of one of them, although no other node had voted in it.
    is_disruptive: bool,
}

struct Elections<'a> {
    /// Split votes are normal, but if clients wait, they may be the reason.
    split_vote: StepSeverity,
    run: &'a RunReport,
    steps: Vec<(Member, StoryStep)>,
    leader_generations: SortedMap<Member, Generation>,
    attempts: SortedMap<Member, Attempts>,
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
pub(super) fn steps(run: &RunReport, end: Instant, damage: Severity) -> Vec<StoryStep> {
    let split_vote =
        if damage == Severity::NoAnswer { StepSeverity::Minor } else { StepSeverity::None };
    let mut elections = Elections {
        split_vote,
        run,
        steps: Vec::new(),
        leader_generations: SortedMap::new(),
        attempts: SortedMap::new(),
        votes: SortedMap::new(),
        members: SortedMap::new(),
        has_groups: run.recording.trace.iter().any(|event| event.group != GroupId(0)),
        has_promises: gives_promises(run),
    };
    for event in run.recording.trace.iter().take_while(|event| event.at <= end) {
        let Some(node) = event.node else { continue };
        let member = (node, event.group);
        match event.fact {
            Fact::Note(ref note) if note.kind == NoteKind::Members => {
                elections.members.insert(node, run.with_names(&note.text));
            }
            Fact::Claimed(Claim::Vote { generation, candidate }) => {
                let votes = elections.votes.entry((event.group, generation, candidate));
                votes.or_default().push(node);
            }
            Fact::Claimed(Claim::Role { generation, role, reason }) => match role {
                Role::Leader => elections.won(event, member, generation),
                Role::Candidate => elections.started(event, member, generation),
                Role::Follower | Role::Learner => elections.follows(event, member, reason),
            },
            Fact::Stopped(_) => {
                elections.leader_generations.retain(|(of, _), _| *of != node);
                elections.attempts.retain(|(of, _), _| *of != node);
            }
            _ => {}
        }
    }
    let unfinished: Vec<Member> = elections.attempts.keys().copied().collect();
    for member in unfinished {
        elections.add_failed(member);
    }
    let steps = elections.steps;
    let mut counts: SortedMap<GroupId, usize> = SortedMap::new();
    for ((_, group), _) in &steps {
        *counts.entry(*group).or_default() += 1;
    }
    // If a group has one leader all the time, and nothing happens to it, its election explains nothing.
    let matters = |((node, group), step): &(Member, StoryStep)| {
        counts[group] > 1 || step.severity > StepSeverity::None || is_hit(run, *node, end)
    };
    steps.into_iter().filter(matters).map(|(_, step)| step).collect()
}

/// Whether a node was down, paused or cut off before this time.
fn is_hit(run: &RunReport, node: NodeId, end: Instant) -> bool {
    let overview = &run.overview;
    overview.downtimes.iter().any(|it| it.node == node && it.from <= end)
        || overview.faults.iter().any(|it| it.from <= end && it.cut_off.contains(&node))
}

impl Elections<'_> {
    fn started(&mut self, event: &Event, member: Member, generation: Generation) {
        self.leader_generations.remove(&member);
        if let Some(attempts) = self.attempts.get_mut(&member) {
            attempts.generation = generation;
            attempts.events.push(event.number);
            return;
        }
        let leader = leader_before(self.run, event, member);
        let why = leader.and_then(|leader| silence(self.run, event, member.0, leader));
        let why = why.map(|why| format!(", which {why},")).unwrap_or_default();
        let (first, events) = (event.at, vec![event.number]);
        self.attempts
            .insert(member, Attempts { first, why, generation, events, is_disruptive: false });
    }

    fn won(&mut self, event: &Event, member: Member, generation: Generation) {
        if self.leader_generations.insert(member, generation).is_some() {
            return; // it still leads
        }
        let (node, group) = member;
        let attempts = self.attempts.remove(&member);
        let why = attempts.map(|attempts| attempts.why).unwrap_or_default();
        let (votes, severity) = self.describe_votes(event.at, (node, group), generation);
        let text = format!("{}{why} becomes leader of {generation}{votes}", self.name(member));
        let step = StoryStep::new(event.at, text, [event.number]).with_severity(severity);
        self.steps.push((member, step));
    }

    /// Describes the votes for a new leader: the voters and their share, or the members if they have changed.
    fn describe_votes(
        &self,
        at: Instant,
        (node, group): Member,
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
        let (count, all) = (voters.len(), overview.voters.len());
        let changes =
            |it: &FaultSpan| it.from <= at && matches!(it.fault, Fault::Reconfigure { .. });
        let (share, severity) = match 2 * count > all {
            _ if overview.faults.iter().any(changes) => {
                let members = self.members.get(&node).map(|counts| format!(" ({counts})"));
                (members.unwrap_or_default(), StepSeverity::None)
            }
            true => (format!(" ({count} of {all})"), StepSeverity::None),
            false => (format!(" ({count} of {all}: no majority)"), StepSeverity::Major),
        };
        let what = if self.has_promises { "promises" } else { "votes" };
        (format!(" with the {what} of {}{share}", listed(names)), severity)
    }

    fn follows(&mut self, event: &Event, member: Member, reason: Option<RoleEvent>) {
        if matches!(reason, Some(RoleEvent::HeardLeader(_))) {
            self.add_failed(member);
        }
        let Some(generation) = self.leader_generations.remove(&member) else { return };
        let is_newer =
            |((_, group), newer): (&Member, &Generation)| *group == member.1 && *newer > generation;
        if reason.is_none() && self.leader_generations.iter().any(is_newer) {
            return; // another node leads already
        }
        let name = self.name(member);
        let by = causing_message(self.run, event);
        let mut contradicted_by = String::new();
        let why = match (reason, by) {
            (Some(RoleEvent::NewerGeneration), Some((from, kind))) => {
                let from = self.run.overview.endpoint_name(from);
                if let Some(candidate) = self.sole_voter(member.1, event) {
                    if let Some(attempts) = self.attempts.get_mut(&(candidate, member.1)) {
                        attempts.is_disruptive = true;
                    }
                    let candidate = self.run.overview.name(candidate);
                    contradicted_by = format!("nobody but {candidate} has voted in it");
                }
                format!(": message {kind} from {from} has a newer generation")
            }
            (Some(reason), _) => format!(": {reason}"),
            (None, _) => String::new(),
        };
        let text =
            self.run.with_names(&format!("{name}, the leader of {generation}, steps down{why}"));
        // The leader had no choice.
        let severity =
            if contradicted_by.is_empty() { StepSeverity::None } else { StepSeverity::Minor };
        let step = StoryStep::new(event.at, text, [event.number]).contradicted_by(contradicted_by);
        self.steps.push((member, step.with_severity(severity)));
    }

    /// The only node that has voted in the generation of this event, if it voted for itself.
    fn sole_voter(&self, group: GroupId, event: &Event) -> Option<NodeId> {
        let Fact::Claimed(Claim::Role { generation, .. }) = event.fact else { return None };
        let is_newest =
            |it: &(&(GroupId, Generation, NodeId), _)| (it.0.0, it.0.1) == (group, generation);
        let mut candidates = self.votes.iter().filter(is_newest);
        let ((.., candidate), voters) = candidates.next()?;
        let is_alone = candidates.next().is_none() && voters[..] == [*candidate];
        is_alone.then_some(*candidate)
    }

    /// Adds a step for the elections that this node has started without success.
    fn add_failed(&mut self, member: Member) {
        let Some(attempts) = self.attempts.remove(&member) else { return };
        let is_harmful = attempts.is_disruptive && self.is_unheard(&attempts);
        let Attempts { first, why, generation, events, .. } = attempts;
        let name = self.name(member);
        let is_rival =
            |((of, at, candidate), _): &(&(GroupId, Generation, NodeId), &Vec<NodeId>)| {
                (*of, *at) == (member.1, generation) && *candidate != member.0
            };
        let rivals = self.votes.iter().filter(is_rival);
        let rivals: Vec<String> =
            rivals.map(|((.., rival), _)| self.run.overview.name(*rival)).collect();
        let (rivals, severity) = match &rivals[..] {
            [] => (String::new(), StepSeverity::None),
            [one] => {
                (format!(", as {one} asks at the same time and votes for itself"), self.split_vote)
            }
            _ => {
                let all = listed(rivals);
                (
                    format!(", as {all} ask at the same time and vote for themselves"),
                    self.split_vote,
                )
            }
        };
        let count = events.len();
        if is_harmful && severity == StepSeverity::None {
            // Its last election made the leader step down.
            let last = events.last().and_then(|last| self.run.recording.event(*last));
            let before = match count {
                1 => ", and gets too few".into(),
                2 => ", after a failed election".into(),
                _ => format!(", after {} failed elections", count - 1),
            };
            let text = format!("{name}{why} asks for votes in {generation}{before}");
            let at = last.map_or(first, |event| event.at);
            self.steps.push((
                member,
                StoryStep::new(at, text, events).contradicted_by("nobody can hear it"),
            ));
            return;
        }
        let text = if count == 1 {
            format!("{name}{why} asks for votes in {generation}, and gets too few{rivals}")
        } else {
            format!(
                "{name}{why} starts the first of {count} failed elections, the last in {generation}{rivals}"
            )
        };
        self.steps.push((member, StoryStep::new(first, text, events).with_severity(severity)));
    }

    /// Whether all vote requests of a node were lost.
    fn is_unheard(&self, attempts: &Attempts) -> bool {
        let kept = &self.run.recording;
        let asks = |event: &Event| {
            let cause = kept.event(event.cause).map(|sent| sent.cause);
            attempts.events.iter().any(|&ask| kept.event(ask).map(|ask| ask.cause) == cause)
        };
        let is_end =
            |event: &&Event| matches!(event.fact, Fact::Lost { .. } | Fact::Delivered { .. });
        let mut ends = kept.trace.iter().filter(is_end).filter(|event| asks(event)).peekable();
        ends.peek().is_some() && ends.all(|event| matches!(event.fact, Fact::Lost { .. }))
    }

    fn name(&self, (node, group): Member) -> String {
        let name = self.run.overview.name(node);
        if self.has_groups { format!("{name} ({group})") } else { name }
    }
}
