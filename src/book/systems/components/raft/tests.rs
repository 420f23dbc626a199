//! Tests of the Raft handlers: given this state and this message, they return exactly these
//! effects. Each test names the section of the paper or the dissertation that it checks.

use std::rc::Rc;
use std::time::Duration;

use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::time::LocalTime;
use elara_patterns::follower_reads::Round;
use elara_patterns::majority_quorum::{JointQuorum, Voters};
use elara_patterns::replicated_log::{LogEntry, Position};

use crate::components::engine::{Engine, EngineTimer, EntryContent, Output, Payload};
use crate::components::engine_bench::{Bench, Observed, ObservedOf, TimerChange};
use crate::components::leadership_proof::NodeTime;
use crate::components::raft::messages::{
    AppendRequest, AppendResponse, AppendResult, RaftMessage, Vote, VoteRequest, VoteResponse,
    Voting,
};
use crate::components::raft::options::{ElectionStart, Rules};
use crate::components::raft::{Raft, RaftSettings};

type Node = Raft<u64>;
type Effect = ObservedOf<Node>;

const ELECTION_TIMER_SET: Effect = Observed::Timer(EngineTimer::Election, TimerChange::Set);

/// The log position with this generation and index.
fn at(generation: u64, index: u64) -> Position {
    Position { generation: Generation(generation), index: LogIndex(index) }
}

/// Node 0 of three, just started.
fn follower() -> Bench<Node> {
    Bench::start(3, &RaftSettings::default())
}

/// A candidate in generation 1, without pre-vote as in the paper.
fn candidate() -> Bench<Node> {
    let rules = Rules { election_start: ElectionStart::Vote, ..Rules::default() };
    let mut bench = Bench::start(3, &RaftSettings { rules, ..RaftSettings::default() });
    bench.fire(EngineTimer::Election);
    bench
}

/// The leader of generation 1. Its no-op at index 1 is durable only here.
fn leader() -> Bench<Node> {
    let mut bench = candidate();
    bench.receive(1, vote_response(1, Vote::Granted));
    assert_eq!(Engine::leader(&bench.engine), Some(NodeId(0)));
    bench.end_syncs();
    bench
}

fn vote_request(generation: u64, last: Position) -> RaftMessage<u64> {
    RaftMessage::Vote(VoteRequest { generation: Generation(generation), last })
}

fn vote_response(generation: u64, vote: Vote) -> RaftMessage<u64> {
    RaftMessage::VoteResponse(VoteResponse { generation: Generation(generation), vote })
}

/// New entries of this generation after `previous`, committed through `commit`.
fn append(generation: u64, previous: Position, commands: &[u64], commit: u64) -> RaftMessage<u64> {
    let entry = |&command: &u64| LogEntry {
        generation: Generation(generation),
        command: Payload::new(EntryContent::Command(command)),
    };
    RaftMessage::Append(AppendRequest {
        generation: Generation(generation),
        round: Round(1),
        previous,
        entries: commands.iter().map(entry).collect::<Rc<[_]>>(),
        commit: LogIndex(commit),
        fresh_since: None,
    })
}

/// A voter's response: its log matches the leader's through the index `through`.
fn matched(generation: u64, round: u64, through: u64) -> RaftMessage<u64> {
    RaftMessage::AppendResponse(AppendResponse {
        generation: Generation(generation),
        round: Round(round),
        result: AppendResult::Matched(LogIndex(through)),
        voting: Voting::Voter,
        sent: NodeTime { incarnation: 1, at: LocalTime::ZERO },
    })
}

/// The result of each response to a leader.
fn append_results(effects: &[Effect]) -> Vec<AppendResult> {
    let result = |effect: &Effect| match effect {
        Observed::Sent(_, RaftMessage::AppendResponse(response)) => Some(response.result),
        _ => None,
    };
    effects.iter().filter_map(result).collect()
}

/// The sent messages, with their receivers.
fn sent(effects: &[Effect]) -> Vec<(u32, RaftMessage<u64>)> {
    let message = |effect: &Effect| match effect {
        Observed::Sent(to, message) => Some((to.0, message.clone())),
        _ => None,
    };
    effects.iter().filter_map(message).collect()
}

/// The indexes of the entries that the host receives as committed.
fn committed(effects: &[Effect]) -> Vec<LogIndex> {
    let index = |effect: &Effect| match effect {
        Observed::Host(Output::Committed(position, _)) => Some(position.index),
        _ => None,
    };
    effects.iter().filter_map(index).collect()
}

fn role(generation: u64, role: Role, reason: RoleEvent) -> Effect {
    let generation = Generation(generation);
    Observed::Claimed(Claim::Role { generation, role, reason: Some(reason) })
}

fn vote(generation: u64, candidate: u32) -> Effect {
    let generation = Generation(generation);
    Observed::Claimed(Claim::Vote { generation, candidate: NodeId(candidate) })
}

#[test]
fn s5_2_a_candidate_saves_its_own_vote_before_it_requests_others() {
    let rules = Rules { election_start: ElectionStart::Vote, ..Rules::default() };
    let mut bench: Bench<Node> =
        Bench::start(3, &RaftSettings { rules, ..RaftSettings::default() });

    let request = vote_request(1, at(0, 0));
    let expected = [
        Observed::Synced,
        role(1, Role::Candidate, RoleEvent::TimedOut),
        vote(1, 0),
        Observed::Sent(NodeId(1), request.clone()),
        Observed::Sent(NodeId(2), request),
        ELECTION_TIMER_SET,
    ];
    assert_eq!(bench.fire(EngineTimer::Election), expected);
}

#[test]
fn s5_2_a_vote_is_durable_before_it_is_sent() {
    let mut bench = follower();
    let expected = [
        Observed::Synced,
        role(1, Role::Follower, RoleEvent::NewerGeneration),
        vote(1, 2),
        Observed::Sent(NodeId(2), vote_response(1, Vote::Granted)),
        ELECTION_TIMER_SET,
    ];
    assert_eq!(bench.receive(2, vote_request(1, at(0, 0))), expected);
}

#[test]
fn s5_2_a_node_votes_for_one_candidate_per_generation() {
    let mut bench = follower();
    bench.receive(2, vote_request(1, at(0, 0)));

    let other = bench.receive(1, vote_request(1, at(0, 0)));
    assert_eq!(other, [Observed::Sent(NodeId(1), vote_response(1, Vote::Refused))]);

    let again = bench.receive(2, vote_request(1, at(0, 0)));
    assert_eq!(sent(&again), [(2, vote_response(1, Vote::Granted))]);
}

#[test]
fn s5_2_a_new_leader_replicates_a_no_op_at_once() {
    let mut bench = candidate();
    let effects = bench.receive(1, vote_response(1, Vote::Granted));

    assert_eq!(effects[0], role(1, Role::Leader, RoleEvent::ElectionWon));
    let to: Vec<u32> = sent(&effects).into_iter().map(|(to, _)| to).collect();
    assert_eq!(to[..2], [1, 2], "both followers get the no-op");
    assert!(effects.contains(&Observed::SyncStarted), "the leader syncs meanwhile");
    assert!(effects.contains(&Observed::Host(Output::Leader(Some(NodeId(0))))));
}

#[test]
fn s5_2_votes_of_an_older_generation_are_ignored() {
    let mut bench = candidate();
    bench.fire(EngineTimer::Election); // generation 2
    assert_eq!(bench.receive(1, vote_response(1, Vote::Granted)), []);
}

#[test]
fn s5_1_a_leader_steps_down_for_a_newer_generation() {
    let mut bench = leader();
    let effects = bench.receive(1, vote_response(5, Vote::Refused));
    assert!(effects.contains(&role(5, Role::Follower, RoleEvent::NewerGeneration)));
    assert_eq!(effects.last(), Some(&Observed::Host(Output::Leader(None))));
}

#[test]
fn s5_1_a_stale_leader_is_rejected() {
    let mut bench = follower();
    bench.receive(1, append(3, at(0, 0), &[], 0));

    let effects = bench.receive(2, append(2, at(0, 0), &[7], 1));
    assert_eq!(append_results(&effects), [AppendResult::Stale]);
    assert_eq!(effects.len(), 1, "nothing else happens: {effects:?}");
}

#[test]
fn s5_3_a_follower_syncs_entries_before_it_acknowledges_them() {
    let mut bench = follower();
    bench.receive(1, append(1, at(0, 0), &[], 0));

    let effects = bench.receive(1, append(1, at(0, 0), &[7, 8], 1));

    let sync = effects.iter().position(|effect| *effect == Observed::Synced);
    let response = effects.iter().position(|effect| matches!(effect, Observed::Sent(..)));
    assert!(sync.expect("it syncs") < response.expect("it answers"));
    assert_eq!(append_results(&effects), [AppendResult::Matched(LogIndex(2))]);
    assert_eq!(committed(&effects), [LogIndex(1)], "the leader's commit index");
}

#[test]
fn s5_3_a_rejection_after_a_gap_reports_where_the_logs_may_match() {
    let mut bench = follower();
    bench.receive(1, append(1, at(0, 0), &[7], 0));

    let effects = bench.receive(1, append(1, at(1, 5), &[9], 0));
    let mismatch = AppendResult::Mismatched { previous: LogIndex(5), hint: LogIndex(1) };
    assert_eq!(append_results(&effects), [mismatch]);
}

#[test]
fn s5_3_a_conflict_truncates_the_log() {
    let mut bench = follower();
    bench.receive(1, append(1, at(0, 0), &[7, 8, 9], 0));

    let effects = bench.receive(2, append(2, at(1, 1), &[6], 0));
    assert!(effects.contains(&Observed::Claimed(Claim::Truncate { from: LogIndex(2) })));
    assert_eq!(append_results(&effects), [AppendResult::Matched(LogIndex(2))]);
    assert_eq!(bench.engine.log.last(), at(2, 2));
}

#[test]
fn s5_3_a_delayed_append_does_not_truncate() {
    let mut bench = follower();
    bench.receive(1, append(1, at(0, 0), &[7, 8, 9], 0));

    let effects = bench.receive(1, append(1, at(0, 0), &[7], 0));
    assert_eq!(append_results(&effects), [AppendResult::Matched(LogIndex(1))]);
    assert_eq!(bench.engine.log.last_index(), LogIndex(3));
}

#[test]
fn s5_3_an_entry_on_a_majority_of_disks_is_committed() {
    let mut bench = leader();
    let effects = bench.receive(1, matched(1, 1, 1));
    assert_eq!(committed(&effects), [LogIndex(1)]);
    assert!(effects.contains(&Observed::Claimed(Claim::Commit { index: LogIndex(1) })));
}

#[test]
fn s5_3_the_leader_counts_its_own_entry_after_its_sync() {
    let mut bench = leader();
    bench.call(|engine, ctx| engine.propose(vec![7], ctx).map(drop));
    assert_eq!(committed(&bench.receive(1, matched(1, 1, 2))), [LogIndex(1)]);
    assert_eq!(committed(&bench.end_syncs()), [LogIndex(2)]);
}

#[test]
fn s5_4_1_a_candidate_with_an_older_log_gets_no_vote() {
    let mut bench = follower();
    bench.receive(1, append(2, at(0, 0), &[7, 8], 0));
    bench.wait(Duration::from_secs(1)); // longer than the election timeout
    bench.fire(EngineTimer::Election);

    for (last, vote) in
        [(at(1, 9), Vote::Refused), (at(2, 1), Vote::Refused), (at(2, 2), Vote::Granted)]
    {
        let generation = bench.engine.generation.current().0 + 1;
        let effects = bench.receive(2, vote_request(generation, last));
        assert_eq!(sent(&effects), [(2, vote_response(generation, vote))], "{last:?}");
    }
}

/// Figure 8: an entry of an older generation may be overwritten although a majority has it.
#[test]
fn s5_4_2_only_entries_of_the_current_generation_commit_by_counting() {
    let mut bench = follower();
    bench.receive(1, append(1, at(0, 0), &[7], 0)); // entry 1, of generation 1

    bench.wait(Duration::from_secs(1));
    bench.fire(EngineTimer::Election);
    let pre_vote = VoteResponse { generation: Generation(2), vote: Vote::Granted };
    bench.receive(2, RaftMessage::PreVoteResponse(pre_vote));
    bench.receive(2, vote_response(2, Vote::Granted)); // leads generation 2; its no-op is entry 2
    bench.end_syncs();

    assert_eq!(committed(&bench.receive(2, matched(2, 1, 1))), [], "a majority has entry 1");
    assert_eq!(committed(&bench.receive(2, matched(2, 1, 2))), [LogIndex(1), LogIndex(2)]);
}

/// A follower that lost its disk counts only after its readmission. A delayed response from before
/// must not make it count.
#[test]
fn a_delayed_response_does_not_readmit_a_node() {
    let mut bench = leader();
    let response = |voting, through| {
        let RaftMessage::AppendResponse(sent) = matched(1, 1, through) else { unreachable!() };
        RaftMessage::AppendResponse(AppendResponse { voting, ..sent })
    };

    bench.receive(1, response(Voting::NonVoter { incarnation: 9 }, 1));
    assert_eq!(committed(&bench.receive(1, response(Voting::Voter, 0))), []);
    assert_eq!(committed(&bench.receive(2, response(Voting::Voter, 1))), [LogIndex(1)]);
}

/// A success would be wrong while the joint configuration may still come back.
#[test]
fn s6_a_change_of_members_succeeds_only_when_committed() {
    let mut bench = leader(); // nothing of its generation is committed yet
    let all = Voters::of([0, 1, 2].map(NodeId));
    let effects = bench.call(|engine, ctx| engine.reconfigure(all.clone(), ctx));
    assert!(matches!(effects[..], [Observed::Host(Output::Reconfigured(Err(_)))]), "{effects:?}");

    bench.receive(1, matched(1, 1, 1));

    // The members are the same, but only a quorum can confirm that this node still leads.
    let mut effects = bench.call(|engine, ctx| engine.reconfigure(all, ctx));
    effects.extend(bench.end_syncs());
    effects.extend(bench.receive(1, matched(1, 1, 2))); // commits the joint configuration
    effects.extend(bench.end_syncs());
    let is_answer = |effect| matches!(effect, &Observed::Host(Output::Reconfigured(_)));
    assert!(!effects.iter().any(is_answer), "{effects:?}");

    let effects = bench.receive(1, matched(1, 1, 3));
    assert!(
        effects.contains(&Observed::Host(Output::Reconfigured(Ok(LogIndex(3))))),
        "{effects:?}"
    );
}

/// Until the others have the new configuration, the removed node may be the only one that can win.
#[test]
fn s4_2_2_of_the_dissertation_a_removed_member_may_campaign_until_the_commit() {
    let mut bench = follower();

    let others = JointQuorum::simple(Voters::of([1, 2].map(NodeId)));
    let removal = LogEntry {
        generation: Generation(1),
        command: Payload::new(EntryContent::Members(others)),
    };
    let RaftMessage::Append(request) = append(1, at(0, 0), &[], 0) else { unreachable!() };
    bench.receive(1, RaftMessage::Append(AppendRequest { entries: Rc::new([removal]), ..request }));

    bench.wait(Duration::from_secs(1));
    assert_eq!(sent(&bench.fire(EngineTimer::Election)).len(), 2, "it requests both pre-votes");

    bench.receive(1, append(1, at(1, 1), &[], 1));
    bench.wait(Duration::from_secs(1));
    assert_eq!(sent(&bench.fire(EngineTimer::Election)), []);
}

#[test]
fn s6_2_of_the_dissertation_a_leader_without_a_majority_steps_down() {
    let mut bench = leader();
    bench.fire(EngineTimer::Heartbeat);
    bench.wait(Duration::from_millis(601)); // longer than the maximum election timeout

    // Pre-vote requests do not count as responses to the leader.
    let last = at(0, 0);
    for node in [1, 2] {
        let request = VoteRequest { generation: Generation(2), last };
        bench.receive(node, RaftMessage::PreVote(request));
    }

    let expected = [
        role(1, Role::Follower, RoleEvent::QuorumLost),
        Observed::Timer(EngineTimer::Heartbeat, TimerChange::Cancelled),
        ELECTION_TIMER_SET,
        Observed::Host(Output::Leader(None)),
    ];
    assert_eq!(bench.fire(EngineTimer::Heartbeat), expected);
}

#[test]
fn s6_4_of_the_dissertation_a_read_waits_for_a_round_that_starts_after_it() {
    let mut bench = leader();
    bench.receive(1, matched(1, 1, 1));

    let read_effects = bench.call(|engine, ctx| engine.read_index(7, ctx));
    assert_eq!(sent(&read_effects).len(), 2, "a round starts at once");

    let round = bench.engine.leader.as_ref().expect("it leads").proof.round();
    let is_served = |effects: &[Effect]| {
        effects.contains(&Observed::Host(Output::ReadIndex(7, Some(LogIndex(1)))))
    };
    assert!(
        !is_served(&bench.receive(1, matched(1, round.0 - 1, 1))),
        "an answer to an earlier round"
    );
    assert!(is_served(&bench.receive(1, matched(1, round.0, 1))));
}

/// A restarted leader no longer leads. Its pre-vote request must not count as a message from the
/// leader, or the followers would refuse it and the next candidate.
#[test]
fn s9_6_of_the_dissertation_only_messages_of_a_leader_prevent_elections() {
    let mut bench = follower();
    bench.receive(1, append(1, at(0, 0), &[], 0));
    bench.wait(Duration::from_millis(299));

    let pre_vote = |generation| {
        RaftMessage::PreVote(VoteRequest { generation: Generation(generation), last: at(0, 0) })
    };
    let response = |bench: &mut Bench<Node>, from| {
        let effects = bench.receive(from, pre_vote(2));
        match &sent(&effects)[..] {
            [(_, RaftMessage::PreVoteResponse(response))] => response.vote,
            other => panic!("one answer, not {other:?}"),
        }
    };

    assert_eq!(response(&mut bench, 1), Vote::Refused, "the leader was heard 299 ms ago");

    bench.wait(Duration::from_millis(1));
    assert_eq!(response(&mut bench, 1), Vote::Granted, "the restarted leader");
    assert_eq!(response(&mut bench, 2), Vote::Granted, "and the next candidate");
}
