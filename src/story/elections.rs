//! Elections, and leaders that step down, with their reasons.

use std::mem::take;

use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::primitives::ids::{Generation, GroupId, NodeId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::Interest;
use elara_base::words::join_list;
use elara_run::report::{Event, Fact, FaultSpan, NoteKind, Severity};
use elara_simulation::world::fault::Fault;

use crate::inquiry::{Draft, Inquiry, ReplicaId};
use crate::{StepSeverity, StoryStep};

/// This many split votes in a row are no bad luck any more.
const SPLIT_VOTES_MIN: usize = 3;

/// How many events after a vote are searched for its message.
const CARRIER_EVENTS_MAX: usize = 10_000;

/// The elections that a node has started since it last had a leader, or was one.
struct Candidacy<'a> {
    elections: Vec<&'a Event>,
    /// The generation of the last one.
    generation: Generation,
    /// The last leader of the group before the first one, if that was another node.
    old_leader: Option<NodeId>,
    /// Whether a leader stepped down because of one of them, although no other node had voted in it.
    is_disruptive: bool,
}

struct Elections<'a> {
    inquiry: &'a Inquiry<'a>,
    drafts: Vec<Draft<'a>>,
    /// The generation of each leader, and the event in which it was elected.
    leaders: SortedMap<ReplicaId, (Generation, u64)>,
    last_leaders: SortedMap<GroupId, NodeId>,
    candidacies: SortedMap<ReplicaId, Candidacy<'a>>,
    /// The votes for each candidate.
    votes: SortedMap<(GroupId, Generation, NodeId), Vec<&'a Event>>,
    /// The nodes that take part in the elections of each group at any time of the run.
    members: SortedSet<(GroupId, NodeId)>,
}

/// A step for each election that was won, for those that failed, and for each leader that stepped down.
pub(super) fn steps<'a>(inquiry: &'a Inquiry<'a>) -> Vec<Draft<'a>> {
    let events = inquiry.index.select(Interest::ELECTIONS.and(Interest::FAULTS), u64::MAX);
    let mut elections = Elections {
        inquiry,
        drafts: Vec::new(),
        leaders: SortedMap::new(),
        last_leaders: SortedMap::new(),
        candidacies: SortedMap::new(),
        votes: SortedMap::new(),
        members: events.iter().filter_map(|it| Some((it.group, it.claim()?.0))).collect(),
    };
    for &event in events.iter().take_while(|event| event.number <= inquiry.last) {
        let Some(node) = event.node else { continue };
        let replica = (node, event.group);
        match event.fact {
            Fact::Claimed(Claim::Vote { generation, candidate }) => {
                elections
                    .votes
                    .entry((event.group, generation, candidate))
                    .or_default()
                    .push(event);
            }
            Fact::Claimed(Claim::Role { generation, role, reason }) => match role {
                Role::Leader => elections.on_leader(event, replica, generation),
                Role::Candidate => elections.on_candidate(event, replica, generation),
                Role::Follower | Role::Learner => elections.on_follower(event, replica, reason),
            },
            Fact::Stopped(_) => {
                elections.leaders.retain(|(other, _), _| *other != node);
                elections.candidacies.retain(|(other, _), _| *other != node);
            }
            _ => {}
        }
    }
    for (replica, candidacy) in take(&mut elections.candidacies) {
        elections.add_failed_elections(replica, candidacy, true);
    }
    elections.drafts
}

/// The votes that a new leader had received when it was elected.
pub(super) fn counted_votes<'a>(inquiry: &Inquiry<'a>, election: &Event) -> Vec<&'a Event> {
    let Some((candidate, &Claim::Role { generation, role: Role::Leader, .. })) = election.claim()
    else {
        return Vec::new();
    };
    let vote = Fact::Claimed(Claim::Vote { generation, candidate });
    let earlier = inquiry.elections.iter().copied().take_while(|it| it.number < election.number);
    earlier
        .filter(|it| {
            it.group == election.group && it.fact == vote && has_arrived(inquiry, it, election)
        })
        .collect()
}

/// Whether a leader has voted for itself before its voters knew of the generation, as in Raft. In a
/// view change, the others decide whose turn it is.
pub(super) fn is_self_nominated(inquiry: &Inquiry<'_>, election: &Event) -> bool {
    let generation = |event: &Event| match *event.claim()?.1 {
        Claim::Role { generation, .. } | Claim::Vote { generation, .. } => {
            Some((event.group, generation))
        }
        _ => None,
    };
    let votes = counted_votes(inquiry, election);
    let claims = inquiry.elections.iter().filter(|it| generation(it) == generation(election));
    let of_voters = claims.filter(|it| votes.iter().any(|vote| vote.node == it.node));
    // It need not claim its own vote.
    votes.iter().all(|vote| vote.node != election.node)
        || of_voters.take_while(|it| it.node == election.node).any(|it| votes.contains(it))
}

/// The message that takes a vote to its candidate: the handler's next one, or else its last one, or
/// else the voter's next one. `None` if the voter does not write to the candidate.
pub(super) fn carrier<'a>(inquiry: &Inquiry<'a>, vote: &Event) -> Option<&'a Event> {
    let (voter, &Claim::Vote { candidate, .. }) = vote.claim()? else { return None };
    let route = (voter != candidate).then(|| (voter.into(), candidate.into()))?;
    let is_sent =
        |it: &&Event| matches!(it.fact, Fact::Sent { from, to, .. } if (from, to) == route);
    let is_own = |it: &&Event| it.cause == vote.cause;
    let next = inquiry.index.after(vote.number).iter().take(CARRIER_EVENTS_MAX).find(is_sent);
    let last = || inquiry.between(vote.cause, vote.number).iter().rfind(is_sent).filter(is_own);
    next.filter(is_own).or_else(last).or(next)
}

/// Whether the candidate had handled the message with a vote, or a repetition of it, by its election.
fn has_arrived(inquiry: &Inquiry<'_>, vote: &Event, election: &Event) -> bool {
    let Some(sent) = carrier(inquiry, vote) else { return true };
    let Fact::Sent { from: voter, kind: carrying, .. } = sent.fact else { return true };
    // Messages that arrive after the input of the handler wait for their turn.
    inquiry.between(sent.number, election.cause).iter().any(|it| {
        it.node == election.node
            && it.cause >= sent.number
            && matches!(it.fact, Fact::Delivered { from, kind, .. } if (from, kind) == (voter, carrying))
    })
}

/// Writes the sentence of an election into its step, and adds how long the node has heard nothing from the old leader.
fn describe_election(
    inquiry: &Inquiry<'_>,
    event: &Event,
    old_leader: Option<NodeId>,
    step: &mut StoryStep,
) {
    inquiry.retell(event, step);
    if let Some(silence) = old_leader.and_then(|old| inquiry.silence(event, old, &mut step.grounds))
    {
        step.subject = format!("{}, which {silence},", step.subject);
    }
}

impl<'a> Elections<'a> {
    fn on_candidate(&mut self, event: &'a Event, replica: ReplicaId, generation: Generation) {
        self.leaders.remove(&replica);
        let old_leader = self.last_leaders.get(&replica.1).copied().filter(|old| *old != replica.0);
        let new =
            || Candidacy { elections: Vec::new(), generation, old_leader, is_disruptive: false };
        let candidacy = self.candidacies.entry(replica).or_insert_with(new);
        // A node may claim its role again within one election.
        if candidacy.elections.is_empty() || candidacy.generation != generation {
            candidacy.generation = generation;
            candidacy.elections.push(event);
        }
    }

    fn on_leader(&mut self, event: &'a Event, replica: ReplicaId, generation: Generation) {
        let (node, group) = replica;
        self.last_leaders.insert(group, node);
        if self.leaders.insert(replica, (generation, event.number)).is_some() {
            return; // it still leads
        }
        let old_leader = self.candidacies.remove(&replica).and_then(|it| it.old_leader);
        let mut votes = self.votes.get(&(group, generation, node)).cloned().unwrap_or_default();
        votes.retain(|vote| has_arrived(self.inquiry, vote, event));
        let voters: SortedSet<NodeId> = votes.iter().filter_map(|vote| vote.node).collect();
        let total = self.number_of_voters(event);
        // A node may count its own vote without claiming it.
        let count = voters.len() + usize::from(!voters.contains(&node));
        let is_minority = !voters.is_empty() && total.is_some_and(|total| 2 * count <= total);
        let inquiry = self.inquiry;
        let draft = Draft::new(event, move |step| {
            describe_election(inquiry, event, old_leader, step);
            if voters.is_empty() {
                return;
            }
            step.grounds.extend(votes.iter().map(|vote| vote.number));
            let share = match total {
                Some(total) if is_minority => {
                    format!(" ({} of {total}: not a majority)", voters.len())
                }
                Some(total) => format!(" ({} of {total})", voters.len()),
                None => members(inquiry, event, step).unwrap_or_default(),
            };
            let names = join_list(voters.iter().map(|voter| inquiry.words.node(*voter)).collect());
            let ending = if voters.len() == 1 { "" } else { "s" };
            step.text = format!(
                "{} with the {}{ending} of {names}{share}",
                step.text,
                inquiry.words.vote()
            );
        });
        let severity = if is_minority { StepSeverity::Major } else { StepSeverity::None };
        self.drafts.push(draft.with_severity(severity));
    }

    /// The number of voters in the group of an election; `None` if it is not known.
    fn number_of_voters(&self, election: &Event) -> Option<usize> {
        let overview = &self.inquiry.run.overview;
        let is_reconfiguration = |it: &FaultSpan| {
            it.from <= election.at && matches!(it.fault, Fault::Reconfigure { .. })
        };
        let is_member = |voter: &NodeId| self.members.contains(&(election.group, *voter));
        let is_whole = !self.inquiry.index.has_groups() || overview.voters.iter().all(is_member);
        (is_whole && !overview.faults.iter().any(is_reconfiguration))
            .then_some(overview.voters.len())
    }

    fn on_follower(&mut self, event: &'a Event, replica: ReplicaId, reason: Option<RoleEvent>) {
        if matches!(reason, Some(RoleEvent::HeardLeader(_)))
            && let Some(candidacy) = self.candidacies.remove(&replica)
        {
            self.add_failed_elections(replica, candidacy, false);
        }
        let Some((generation, elected)) = self.leaders.remove(&replica) else { return };
        let is_newer = |((_, group), (newer, _)): (&ReplicaId, &(Generation, u64))| {
            *group == replica.1 && *newer > generation
        };
        if reason.is_none() && self.leaders.iter().any(is_newer) {
            return; // another node leads already
        }
        let inquiry = self.inquiry;
        let message =
            inquiry.causing_message(event).filter(|_| reason == Some(RoleEvent::NewerGeneration));
        let sole_vote = message.and_then(|_| self.sole_vote(event));
        let candidacy =
            sole_vote.and_then(|vote| self.candidacies.get_mut(&(vote.node?, replica.1)));
        if let Some(candidacy) = candidacy {
            candidacy.is_disruptive = true;
        }
        // It is no mistake: a leader must step down when it sees a newer generation.
        let draft = Draft::new(event, move |step| {
            let words = inquiry.words;
            step.subject = format!(
                "{}, the leader of {},",
                words.replica(replica.0, replica.1),
                words.generation(generation)
            );
            step.grounds.push(elected);
            step.grounds.extend(message.map(|(arrival, ..)| arrival.number));
            step.text = match (message, reason) {
                (Some((arrival, from, kind)), _) => {
                    format!(
                        "steps down: {} from {} has a newer {}",
                        words.message(arrival, kind),
                        words.endpoint(from),
                        words.generation_name()
                    )
                }
                (None, Some(reason)) => format!("steps down: {}", words.role_reason(reason)),
                (None, None) => "steps down".into(),
            };
            if let Some((vote, voter)) = sole_vote.and_then(|vote| Some((vote, vote.node?))) {
                step.contradict(
                    format!("nobody but {} has voted in it", words.node(voter)),
                    [vote.number],
                );
            }
        });
        self.drafts.push(draft);
    }

    /// The only vote in the generation of this event, if a node gave it to itself.
    fn sole_vote(&self, event: &Event) -> Option<&'a Event> {
        let Fact::Claimed(Claim::Role { generation, .. }) = event.fact else { return None };
        let mut candidates = self.candidates(event.group, generation);
        match (candidates.next()?, candidates.next()) {
            ((candidate, &[vote]), None) if vote.node == Some(candidate) => Some(vote),
            _ => None,
        }
    }

    /// The nodes that got votes in a generation, each with its votes.
    fn candidates(
        &self,
        group: GroupId,
        generation: Generation,
    ) -> impl Iterator<Item = (NodeId, &[&'a Event])> {
        let all = (group, generation, NodeId(0))..=(group, generation, NodeId(u32::MAX));
        self.votes.range(all).map(|((.., candidate), votes)| (*candidate, &votes[..]))
    }

    /// The votes that the other candidates of a generation have given themselves.
    fn rivals(&self, (node, group): ReplicaId, generation: Generation) -> Vec<&'a Event> {
        let others = self.candidates(group, generation).filter(|(rival, _)| *rival != node);
        others
            .filter_map(|(rival, votes)| votes.iter().copied().find(|it| it.node == Some(rival)))
            .collect()
    }

    /// Adds a step for the elections that a node has started without success. `is_open` if it is still a candidate at the end.
    fn add_failed_elections(
        &mut self,
        replica: ReplicaId,
        candidacy: Candidacy<'a>,
        is_open: bool,
    ) {
        let Candidacy { elections, generation, old_leader, is_disruptive } = candidacy;
        let inquiry = self.inquiry;
        let mut leaders = inquiry.run.overview.leaders.iter();
        if is_open
            && leaders.any(|it| ((it.node, it.group), it.generation) == (replica, generation))
        {
            return; // it wins after the end of the story
        }
        let rivals = self.rivals(replica, generation);
        // The last election may be the one that a rival has won at last.
        let generations = elections.iter().filter_map(|it| match it.fact {
            Fact::Claimed(Claim::Role { generation, .. }) => Some(generation),
            _ => None,
        });
        let split = generations
            .rev()
            .max_by_key(|it| self.rivals(replica, *it).len())
            .unwrap_or(generation);
        let (count, first, last) = (elections.len(), elections[0], elections[elections.len() - 1]);
        // The node's last election made the leader step down.
        let losses = if is_disruptive && rivals.is_empty() {
            lost_requests(inquiry, last)
        } else {
            Vec::new()
        };
        let has_leader = self.leaders.keys().any(|(_, group)| *group == replica.1);
        let is_stuck = !(is_open && has_leader) && count >= SPLIT_VOTES_MIN && !rivals.is_empty();
        let severity = match inquiry.severity() {
            Some(Severity::NoAnswer) if is_stuck => StepSeverity::Minor,
            _ if !losses.is_empty() && inquiry.is_of("stability") => StepSeverity::Major,
            _ => StepSeverity::None,
        };
        let shown = if losses.is_empty() { first } else { last };
        let rivals = self.rivals(replica, split);
        let draft = Draft::new(shown, move |step| {
            describe_election(inquiry, shown, old_leader, step);
            step.grounds.extend(elections.iter().chain(&rivals).map(|event| event.number));
            step.grounds.push(inquiry.final_event());
            let names = rivals.iter().filter_map(|vote| Some(inquiry.words.node(vote.node?)));
            let rivals = match rivals.len() {
                0 => String::new(),
                1 => format!(", in which {} votes for itself", join_list(names.collect())),
                _ => format!(", in which {} vote for themselves", join_list(names.collect())),
            };
            step.text += &match count {
                1 => {
                    format!("{rivals}{} and does not win", if rivals.is_empty() { "" } else { "," })
                }
                _ if losses.is_empty() => {
                    format!(", and loses {count} elections, such as that of {split}{rivals}")
                }
                _ => format!(", its election number {count}"),
            };
            if !losses.is_empty() {
                step.contradict("nobody can hear it".into(), losses);
            }
        });
        self.drafts.push(draft.with_severity(severity));
    }
}

/// The members, as a new leader's note lists them.
fn members(inquiry: &Inquiry<'_>, election: &Event, step: &mut StoryStep) -> Option<String> {
    let is_list =
        |event: &&Event| matches!(&event.fact, Fact::Note(note) if note.kind == NoteKind::Members);
    let note = inquiry.index.handler_of(election).into_iter().find(is_list)?;
    step.grounds.push(note.number);
    Some(format!(" ({})", inquiry.words.sentence(note).clause))
}

/// The losses of the messages that a node sent when it started an election, if all of them were lost.
fn lost_requests(inquiry: &Inquiry<'_>, election: &Event) -> Vec<u64> {
    let later =
        inquiry.index.after(election.cause).iter().filter(|event| event.node == election.node);
    let is_effect = |event: &&Event| matches!(event.fact, Fact::Sent { .. } | Fact::Claimed(_));
    let handler = later.filter(is_effect).skip_while(|it| it.cause != election.cause);
    let sent =
        handler.take_while(|it| it.cause == election.cause).filter(|it| it.claim().is_none());
    // A cut link drops a message at once.
    let loss = |sent: &Event| {
        let next = inquiry.index.event(sent.number + 1)?;
        (next.cause == sent.number && matches!(next.fact, Fact::Lost { .. })).then_some(next.number)
    };
    sent.map(loss).collect::<Option<_>>().unwrap_or_default()
}
