//! Tests of the Paxos handlers: given this state and this message, they return exactly these
//! effects. Each test names the section of *Paxos Made Simple* that it checks.

use std::rc::Rc;
use std::time::Duration;

use elara_base::claim::agreement::Agreement;
use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_patterns::follower_reads::Round;
use elara_patterns::paxos::{BallotNumber, Proposal};

use crate::components::engine::{Engine, EngineTimer, EntryContent, Output, Payload};
use crate::components::engine_bench::{Bench, Observed, ObservedOf, TimerChange};
use crate::components::leadership_proof::NodeTime;
use crate::components::paxos::messages::{AcceptRequest, AcceptResponse, PaxosMessage};
use crate::components::paxos::{Paxos, PaxosSettings};

type Node = Paxos<u64>;
type Effect = ObservedOf<Node>;
type Message = PaxosMessage<u64>;

const ELECTION_TIMER_SET: Effect = Observed::Timer(EngineTimer::Election, TimerChange::Set);

fn ballot(round: u64, node: u32) -> BallotNumber {
    BallotNumber { round, node: NodeId(node) }
}

fn value(command: u64) -> Payload<u64> {
    Payload::new(EntryContent::Command(command))
}

/// Node 0 of three, just started.
fn acceptor() -> Bench<Node> {
    Bench::start(3, &PaxosSettings::default())
}

/// Node 0, which has requested promises for ballot 1.0.
fn candidate() -> Bench<Node> {
    let mut bench = acceptor();
    bench.fire(EngineTimer::Election);
    bench.receive(2, PaxosMessage::PreVoteResponse { granted: true, promised: ballot(0, 0) });
    bench
}

/// The leader in ballot 1.0, without earlier proposals.
fn leader() -> Bench<Node> {
    let mut bench = candidate();
    bench.receive(1, promise(ballot(1, 0), &[]));
    assert_eq!(Engine::leader(&bench.engine), Some(NodeId(0)));
    bench
}

fn prepare(ballot: BallotNumber, first: u64) -> Message {
    PaxosMessage::Prepare { ballot, first: LogIndex(first) }
}

/// A promise with accepted proposals: slot, ballot, command.
fn promise(ballot: BallotNumber, accepted: &[(u64, BallotNumber, u64)]) -> Message {
    let proposal = |&(slot, ballot, command): &(u64, BallotNumber, u64)| {
        (LogIndex(slot), Proposal { ballot, value: value(command) })
    };
    PaxosMessage::Promise { ballot, accepted: Rc::new(accepted.iter().map(proposal).collect()) }
}

/// Commands for the slots from `first` on; everything through `chosen` is chosen.
fn accept(ballot: BallotNumber, first: u64, commands: &[u64], chosen: u64) -> Message {
    PaxosMessage::Accept(AcceptRequest {
        ballot,
        round: Round(1),
        first: LogIndex(first),
        values: commands.iter().copied().map(value).collect(),
        chosen: LogIndex(chosen),
        fresh_since: None,
    })
}

/// A follower's response: it has accepted all slots through `through`.
fn accepted(ballot: BallotNumber, round: u64, through: u64) -> Message {
    let sent = NodeTime { incarnation: 1, at: LocalTime::ZERO };
    PaxosMessage::Accepted(AcceptResponse {
        ballot,
        round: Round(round),
        through: LogIndex(through),
        sent,
    })
}

/// With three nodes, ballot 8.2 is generation 3 * 8 + 2.
fn role(generation: u64, role: Role, reason: RoleEvent) -> Effect {
    let generation = Generation(generation);
    Observed::Claimed(Claim::Role { generation, role, reason: Some(reason) })
}

fn vote(generation: u64, candidate: u32) -> Effect {
    let generation = Generation(generation);
    Observed::Claimed(Claim::Vote { generation, candidate: NodeId(candidate) })
}

/// The sent messages, with their receivers.
fn sent(effects: &[Effect]) -> Vec<(u32, Message)> {
    let message = |effect: &Effect| match effect {
        Observed::Sent(to, message) => Some((to.0, message.clone())),
        _ => None,
    };
    effects.iter().filter_map(message).collect()
}

/// The last slot of each acknowledgement.
fn through(effects: &[Effect]) -> Vec<u64> {
    let slot = |(_, message): (u32, Message)| match message {
        PaxosMessage::Accepted(response) => Some(response.through.0),
        _ => None,
    };
    sent(effects).into_iter().filter_map(slot).collect()
}

/// The slots and contents that the host applies.
fn applied(effects: &[Effect]) -> Vec<(u64, EntryContent<u64>)> {
    let entry = |effect: &Effect| match effect {
        Observed::Host(Output::Committed(position, payload)) => {
            Some((position.index.0, payload.content().clone()))
        }
        _ => None,
    };
    effects.iter().filter_map(entry).collect()
}

/// The proposals of the leader to node 1.
fn proposed(effects: &[Effect]) -> Vec<(u64, EntryContent<u64>)> {
    let mut proposals = Vec::new();
    for (to, message) in sent(effects) {
        if let PaxosMessage::Accept(request) = message
            && to == 1
        {
            let contents = request.values.iter().map(|value| value.content().clone());
            proposals.extend((request.first.0..).zip(contents));
        }
    }
    proposals
}

#[test]
fn s2_5_a_promise_is_durable_before_it_is_sent() {
    let expected = [
        Observed::Synced,
        role(5, Role::Follower, RoleEvent::NewerGeneration),
        vote(5, 2),
        Observed::Sent(NodeId(2), promise(ballot(1, 2), &[])),
        ELECTION_TIMER_SET,
    ];
    assert_eq!(acceptor().receive(2, prepare(ballot(1, 2), 1)), expected);
}

#[test]
fn s2_5_a_proposer_saves_its_ballot_before_it_uses_it() {
    let mut bench = acceptor();
    bench.fire(EngineTimer::Election);

    let granted = PaxosMessage::PreVoteResponse { granted: true, promised: ballot(7, 2) };
    let effects = bench.receive(2, granted);

    let expected = [
        Observed::Synced,
        role(24, Role::Candidate, RoleEvent::TimedOut),
        vote(24, 0),
        Observed::Sent(NodeId(1), prepare(ballot(8, 0), 1)),
        Observed::Sent(NodeId(2), prepare(ballot(8, 0), 1)),
        ELECTION_TIMER_SET,
    ];
    assert_eq!(effects, expected, "higher than all known ballots");
}

#[test]
fn s2_5_an_accepted_value_is_durable_before_it_is_acknowledged() {
    let mut bench = acceptor();
    let effects = bench.receive(1, accept(ballot(1, 1), 1, &[7], 0));

    let sync = effects.iter().rposition(|effect| *effect == Observed::Synced);
    let answer = effects.iter().position(|effect| matches!(effect, Observed::Sent(..)));
    assert!(sync.expect("it syncs") < answer.expect("it answers"));
    assert_eq!((through(&effects), applied(&effects)), (vec![1], vec![]));
}

#[test]
fn s2_2_p1a_ballots_below_the_promise_are_rejected() {
    let mut bench = acceptor();
    bench.receive(2, prepare(ballot(3, 2), 1));

    let outbid = PaxosMessage::Outbid { promised: ballot(3, 2) };
    for lower in [prepare(ballot(3, 1), 1), accept(ballot(3, 1), 1, &[7], 1)] {
        assert_eq!(bench.receive(1, lower), [Observed::Sent(NodeId(1), outbid.clone())]);
    }
}

/// P2c, for each slot; and section 3: a no-op fills a gap.
#[test]
fn s3_a_new_leader_adopts_accepted_values_and_fills_gaps() {
    let mut bench = acceptor();
    bench.receive(1, accept(ballot(1, 1), 1, &[10], 0)); // in slot 1, in ballot 1.1
    bench.wait(Duration::from_secs(1));
    bench.fire(EngineTimer::Election);
    bench.receive(2, PaxosMessage::PreVoteResponse { granted: true, promised: ballot(1, 2) });

    let accepted = [(1, ballot(1, 2), 20), (3, ballot(1, 1), 30)];
    let effects = bench.receive(2, promise(ballot(2, 0), &accepted));

    let expected =
        [(1, EntryContent::Command(20)), (2, EntryContent::NoOp), (3, EntryContent::Command(30))];
    assert_eq!(proposed(&effects), expected);
}

#[test]
fn s3_a_promise_contains_the_accepted_proposals() {
    let mut bench = acceptor();
    bench.receive(1, accept(ballot(1, 1), 1, &[7, 8], 0));
    bench.receive(1, accept(ballot(1, 1), 4, &[9], 0));

    let effects = bench.receive(2, prepare(ballot(1, 2), 2));
    let accepted = [(2, ballot(1, 1), 8), (4, ballot(1, 1), 9)];
    assert_eq!(sent(&effects), [(2, promise(ballot(1, 2), &accepted))]);
}

#[test]
fn s3_slots_are_accepted_in_any_order_and_applied_in_sequence() {
    let mut bench = acceptor();
    let second = bench.receive(1, accept(ballot(1, 1), 2, &[8], 2));
    assert_eq!((through(&second), applied(&second)), (vec![0], vec![]), "slot 1 is missing");

    let first = bench.receive(1, accept(ballot(1, 1), 1, &[7], 2));
    assert_eq!(through(&first), [2]);
    assert_eq!(applied(&first), [(1, EntryContent::Command(7)), (2, EntryContent::Command(8))]);
}

#[test]
fn s2_3_a_value_is_chosen_when_a_majority_accepted_it_durably() {
    let mut bench = leader();
    let effects = bench.call(|engine, ctx| engine.propose(vec![7], ctx).map(drop));
    assert_eq!(proposed(&effects), [(1, EntryContent::Command(7))]);
    assert!(effects.contains(&Observed::SyncStarted), "the leader syncs meanwhile");

    assert_eq!(
        applied(&bench.receive(1, accepted(ballot(1, 0), 1, 1))),
        [],
        "the leader's own copy is not durable"
    );

    let effects = bench.end_syncs();
    assert_eq!(applied(&effects), [(1, EntryContent::Command(7))]);
    let chosen = Agreement::Chosen { instance: 1, value: value(7).digest() };
    assert!(effects.contains(&Observed::Claimed(chosen.into())));
}

#[test]
fn s2_3_responses_to_another_ballot_are_ignored() {
    let mut bench = leader();
    bench.call(|engine, ctx| engine.propose(vec![7], ctx).map(drop));
    bench.end_syncs();
    assert_eq!(bench.receive(1, accepted(ballot(0, 1), 1, 1)), []);
}

/// The follower accepted a value in slot 1 in an older ballot. Only the leader knows whether it was
/// chosen.
#[test]
fn s2_3_a_follower_learns_only_values_of_this_leader() {
    let mut bench = acceptor();
    bench.receive(1, accept(ballot(1, 1), 1, &[7], 0));

    let effects = bench.receive(2, accept(ballot(1, 2), 2, &[], 1));
    assert_eq!((through(&effects), applied(&effects)), (vec![0], vec![]));

    let effects = bench.receive(2, accept(ballot(1, 2), 1, &[9], 1));
    assert_eq!(applied(&effects), [(1, EntryContent::Command(9))]);
}

/// "If an acceptor ignores a prepare or accept request because it has already received a prepare
/// request with a higher number, then it should probably inform the proposer, who should then
/// abandon its proposal."
#[test]
fn s2_2_an_outbid_leader_steps_down_and_uses_a_higher_ballot() {
    let mut bench = leader();
    let effects = bench.receive(1, PaxosMessage::Outbid { promised: ballot(4, 2) });
    assert_eq!(effects[0], role(3, Role::Follower, RoleEvent::NewerGeneration));
    assert_eq!(effects.last(), Some(&Observed::Host(Output::Leader(None))));

    bench.fire(EngineTimer::Election);
    let granted = PaxosMessage::PreVoteResponse { granted: true, promised: ballot(1, 0) };
    assert_eq!(sent(&bench.receive(1, granted))[0], (1, prepare(ballot(5, 0), 1)));
}

#[test]
fn a_leader_resends_lost_values() {
    let mut bench = leader();
    bench.call(|engine, ctx| engine.propose(vec![7, 8], ctx).map(drop));

    bench.fire(EngineTimer::Heartbeat); // round 2 may overtake the values
    assert_eq!(proposed(&bench.receive(1, accepted(ballot(1, 0), 2, 0))), []);

    bench.fire(EngineTimer::Heartbeat); // round 3 started an interval later
    let effects = bench.receive(1, accepted(ballot(1, 0), 3, 1));
    assert_eq!(proposed(&effects), [(2, EntryContent::Command(8))]);
}

/// Otherwise, the follower would still process the queued messages of a failed leader, as if that
/// leader were alive.
#[test]
fn the_window_limits_the_messages_to_a_slow_follower() {
    let mut bench = leader();
    let propose = |bench: &mut Bench<Node>, command| {
        proposed(&bench.call(|engine, ctx| engine.propose(vec![command], ctx).map(drop))).len()
    };

    assert_eq!(propose(&mut bench, 1), 1, "the first goes alone");
    assert_eq!(propose(&mut bench, 2), 0);

    let effects = bench.receive(1, accepted(ballot(1, 0), 1, 1));
    assert_eq!(proposed(&effects), [(2, EntryContent::Command(2))]);

    let sent: usize = (3..=40).map(|command| propose(&mut bench, command)).sum();
    assert_eq!(sent, 15, "16 messages are in flight");

    let effects = bench.receive(1, accepted(ballot(1, 0), 1, 2));
    assert_eq!(proposed(&effects).len(), 23, "the next message contains all remaining values");
}

#[test]
fn a_leader_stays_while_followers_respond_even_if_they_accept_nothing() {
    let mut bench = candidate();
    // This value is proposed again, and accepted late.
    bench.receive(1, promise(ballot(1, 0), &[(1, ballot(0, 1), 7)]));

    for round in 2..20 {
        bench.wait(Duration::from_millis(60));
        bench.fire(EngineTimer::Heartbeat);
        bench.receive(1, accepted(ballot(1, 0), round, 0));
    }

    assert_eq!(Engine::leader(&bench.engine), Some(NodeId(0)));
}

#[test]
fn a_leader_without_a_majority_steps_down() {
    let mut bench = leader();
    bench.wait(Duration::from_millis(601)); // longer than the maximum election timeout
    let expected = [
        role(3, Role::Follower, RoleEvent::QuorumLost),
        Observed::Timer(EngineTimer::Heartbeat, TimerChange::Cancelled),
        ELECTION_TIMER_SET,
        Observed::Host(Output::Leader(None)),
    ];
    assert_eq!(bench.fire(EngineTimer::Heartbeat), expected);
}

#[test]
fn a_node_with_a_leader_refuses_a_pre_vote() {
    let mut bench = acceptor();
    let grants_pre_vote = |bench: &mut Bench<Node>| {
        let effects = bench.receive(2, PaxosMessage::PreVote { first: LogIndex(1) });
        match &sent(&effects)[..] {
            [(2, PaxosMessage::PreVoteResponse { granted, .. })] => *granted,
            other => panic!("one answer, not {other:?}"),
        }
    };
    assert!(grants_pre_vote(&mut bench));

    bench.receive(1, accept(ballot(1, 1), 1, &[], 0));
    bench.wait(Duration::from_millis(299));
    assert!(!grants_pre_vote(&mut bench), "the leader was heard 299 ms ago");

    bench.wait(Duration::from_millis(1));
    assert!(grants_pre_vote(&mut bench));
}

#[test]
fn a_read_waits_for_a_round_that_starts_after_it() {
    let mut bench = leader();
    let read_effects = bench.call(|engine, ctx| engine.read_index(7, ctx));
    assert_eq!(sent(&read_effects).len(), 2, "a round starts at once: the second");

    let is_served = |effects: &[Effect]| {
        effects.contains(&Observed::Host(Output::ReadIndex(7, Some(LogIndex(0)))))
    };
    assert!(
        !is_served(&bench.receive(1, accepted(ballot(1, 0), 1, 0))),
        "an answer to an earlier round"
    );
    assert!(is_served(&bench.receive(1, accepted(ballot(1, 0), 2, 0))));
}
