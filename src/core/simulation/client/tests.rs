//! The client as a state machine: its requests, its retries, and its records.

use elara_base::history::{EndedBy, Phase, Value, functions};

use super::*;
use crate::client::recovery::Task;
use crate::client::workload::ClientGroup;

const LIMIT: Duration = Duration::from_secs(60);

fn client() -> Client {
    let group = ClientGroup::of(1);
    let workload = WorkloadOptions {
        clients: vec![group],
        operations: vec![("write".into(), 1)],
        ..WorkloadOptions::default()
    };
    create_clients(1, &Topology::of_size(3), &workload, SessionSupport::Required, 1).swap_remove(0)
}

fn sent(actions: &[Action]) -> &Request {
    let mut requests = actions.iter().filter_map(|action| match action {
        Action::Send(_, request) => Some(request),
        _ => None,
    });
    requests.next_back().expect("the client sent a request")
}

fn recorded(actions: &[Action]) -> &HistoryEvent {
    let mut events = actions.iter().filter_map(|action| match action {
        Action::Record(event) => Some(event),
        _ => None,
    });
    events.next_back().expect("the client recorded something")
}

fn at(millis: u64) -> Instant {
    Instant::ZERO + Duration::from_millis(millis)
}

/// The client has invoked a write, and has asked for a session for it.
fn client_opening_session() -> (Client, Vec<Action>) {
    let mut client = client();
    let mut actions = Vec::new();
    client.wake(at(0), &mut actions);
    assert_eq!(sent(&actions).operation.function, functions::OPEN_SESSION);
    (client, actions)
}

/// The session is open and the write has been sent.
fn client_with_sent_write() -> (Client, Vec<Action>) {
    let (mut client, mut actions) = client_opening_session();
    client.on_reply(sent(&actions).token, Reply::ok(0), at(1), &mut actions);
    (client, actions)
}

/// Each of the three nodes replies that it knows no leader.
fn refuse_three_times(client: &mut Client, begin: u64, actions: &mut Vec<Action>) {
    for attempt in 0..3 {
        if attempt > 0 {
            client.wake(at(begin + 50 * attempt), actions);
        }
        let token = sent(actions).token;
        client.on_reply(token, Reply::NotLeader(None), at(begin + 50 * attempt), actions);
    }
}

#[test]
fn the_history_has_the_request_id() {
    let (mut client, mut actions) = client_with_sent_write();
    let invoked = recorded(&actions).request;
    let request = sent(&actions).clone();
    assert_eq!(request.id, invoked);

    client.on_reply(request.token, Reply::ok(0), at(2), &mut actions);
    assert_eq!((recorded(&actions).phase, recorded(&actions).request), (Phase::Ok, invoked));
}

/// Otherwise, removing an operation from a script would invalidate the later ones.
#[test]
fn a_scripted_session_read_uses_the_version_of_this_run() {
    let scripted = |at_millis, function| ScriptedOperation {
        client: 0,
        at: at(at_millis),
        to: None,
        operation: Operation::new(function, Value::Int(0), Value::Nil),
    };
    let script = [scripted(0, functions::READ), scripted(5, functions::READ_SESSION)];
    let workload = WorkloadOptions { script: Some(script.into()), ..WorkloadOptions::of(1, &[]) };
    let mut client =
        create_clients(1, &Topology::of_size(3), &workload, SessionSupport::Required, 0)
            .swap_remove(0);

    let mut actions = Vec::new();
    client.wake(at(0), &mut actions);
    let saw = Reply::Ok { value: Value::Nil, version: 17 };
    client.on_reply(sent(&actions).token, saw, at(1), &mut actions);
    client.wake(at(5), &mut actions);

    assert_eq!(sent(&actions).operation.value, Value::Int(17));
}

#[test]
fn timeouts_grow_during_recovery_and_the_last_attempt_begins_after_the_limit() {
    let (mut client, mut actions) = client_with_sent_write();
    client.begin_recovery(LIMIT);

    let mut wakes = Vec::new();
    while let Some(&Action::Wake(next)) = actions.last() {
        wakes.push(next);
        client.wake(next, &mut actions);
    }

    assert_eq!(actions.last(), Some(&Action::Retire));
    let [first, second, .., in_time, last, end] = wakes[..] else { panic!("{wakes:?}") };
    assert!(in_time < first + LIMIT && first + LIMIT <= last);
    assert!(end.since(last) > 20 * second.since(first));
}

#[test]
fn an_operation_that_every_node_refused_has_failed() {
    let (mut client, mut actions) = client_with_sent_write();
    refuse_three_times(&mut client, 10, &mut actions);
    assert_eq!((recorded(&actions).phase, recorded(&actions).reason), (Phase::Fail, "no-leader"));
}

#[test]
fn an_operation_with_an_unanswered_attempt_is_unknown() {
    let (mut client, mut actions) = client_with_sent_write();
    client.wake(at(400), &mut actions); // the first attempt stays unanswered
    refuse_three_times(&mut client, 410, &mut actions);
    assert_eq!(recorded(&actions).phase, Phase::Info);
}

#[test]
fn an_operation_without_a_session_has_failed() {
    let (mut client, mut actions) = client_opening_session();
    for wake in [301, 602, 903, 1_000] {
        client.wake(at(wake), &mut actions);
    }
    assert_eq!((recorded(&actions).phase, recorded(&actions).reason), (Phase::Fail, "timeout"));
}

#[test]
fn a_retry_has_the_same_id_and_a_new_token() {
    let (mut client, mut actions) = client_with_sent_write();
    let first = sent(&actions).clone();

    client.wake(at(400), &mut actions);
    let second = sent(&actions).clone();
    assert_eq!((first.id, first.operation), (second.id, second.operation));
    assert_ne!(first.token, second.token);

    // The answer to the first attempt still counts.
    client.on_reply(first.token, Reply::ok(0), at(410), &mut actions);
    assert_eq!(recorded(&actions).phase, Phase::Ok);
}

#[test]
fn a_roaming_client_tries_every_node_before_repeating_one() {
    let mut client = client();
    let mut actions = Vec::new();
    client.routing = Routing::Roaming;

    for attempt in 0..3 {
        client.wake(at(300 * attempt), &mut actions);
    }

    let to = |action: &Action| match action {
        Action::Send(to, _) => Some(*to),
        _ => None,
    };
    let mut tried: Vec<NodeId> = actions.iter().filter_map(to).collect();
    tried.sort();
    assert_eq!(tried, [0, 1, 2].map(NodeId));
}

#[test]
fn a_persistent_client_retries_until_it_is_answered() {
    let (mut client, mut actions) = client_with_sent_write();
    client.begin_recovery(LIMIT);
    let first = sent(&actions).clone();

    refuse_three_times(&mut client, 10, &mut actions);
    client.wake(at(200), &mut actions);
    client.on_reply(sent(&actions).token, Reply::Unknown("deposed"), at(201), &mut actions);
    for wake in [300, 600, 900, 1_200, 1_500] {
        client.wake(at(wake), &mut actions);
    }

    let last = sent(&actions).clone();
    assert_eq!((first.id, first.operation), (last.id, last.operation));
    assert_eq!(recorded(&actions).phase, Phase::Invoke, "it has not ended");

    client.on_reply(last.token, Reply::ok(0), at(1_501), &mut actions);
    assert_eq!(recorded(&actions).phase, Phase::Ok);
}

#[test]
fn without_sessions_updates_are_never_retried() {
    for retries_forever in [false, true] {
        let mut client = client();
        let mut actions = Vec::new();
        client.sessions = SessionSupport::None;
        client.retries_forever = retries_forever;

        client.wake(at(0), &mut actions);
        let first = sent(&actions).clone();
        assert_eq!(actions.last(), Some(&Action::Wake(at(1_000))));
        client.wake(at(1_000), &mut actions);
        assert_eq!(recorded(&actions).phase, Phase::Info);

        client.wake(at(1_025), &mut actions);
        let second = sent(&actions).clone();
        assert_ne!(first.id, second.id);
        assert_eq!(first.operation == second.operation, retries_forever, "it is invoked again");
    }
}

/// A client of one node without sessions, which has sent its first operation with this token.
fn client_without_session() -> (Client, ReplyToken) {
    let workload =
        WorkloadOptions { clients: vec![ClientGroup::of(1)], ..WorkloadOptions::default() };
    let mut clients = create_clients(1, &Topology::of_size(1), &workload, SessionSupport::None, 1);
    let mut client = clients.swap_remove(0);

    let mut actions = Vec::new();
    client.wake(at(0), &mut actions);
    assert_eq!(ended(&actions), (Phase::Invoke, EndedBy::Nothing));
    (client, sent(&actions).token)
}

fn ended(actions: &[Action]) -> (Phase, EndedBy) {
    (recorded(actions).phase, recorded(actions).ended_by)
}

#[test]
fn the_history_distinguishes_answers_from_refusals() {
    let replies = [
        (Reply::ok(Value::Nil), Phase::Ok, EndedBy::Answer),
        (Reply::Fail("cas-mismatch"), Phase::Fail, EndedBy::Answer),
        (Reply::Unknown("leadership was lost"), Phase::Info, EndedBy::Answer),
        (Reply::NotLeader(None), Phase::Fail, EndedBy::Refusal),
        (Reply::Refused("too-stale"), Phase::Fail, EndedBy::Refusal),
        (Reply::SessionExpired, Phase::Fail, EndedBy::Refusal),
    ];
    for (reply, phase, ended_by) in replies {
        let (mut client, token) = client_without_session();
        let mut actions = Vec::new();
        client.on_reply(token, reply, at(0), &mut actions);
        assert_eq!(ended(&actions), (phase, ended_by));
    }
}

#[test]
fn a_timeout_is_neither_an_answer_nor_a_refusal() {
    let (mut client, _) = client_without_session();
    let mut actions = Vec::new();
    client.wake(at(1_000), &mut actions);
    assert_eq!(ended(&actions), (Phase::Info, EndedBy::Timeout));
}

#[test]
fn after_an_unanswered_attempt_a_refused_operation_is_unknown() {
    let (mut client, token) = client_without_session();
    let mut actions = Vec::new();
    client.wake(at(300), &mut actions);
    let token = ReplyToken { attempt: token.attempt + 1, ..token };
    client.on_reply(token, Reply::NotLeader(None), at(300), &mut actions);
    assert_eq!(ended(&actions), (Phase::Info, EndedBy::Refusal));
}

/// The invocations of a consumer for which `answer` gives the replies, at most `count`.
fn consume(
    client: &mut Client,
    count: usize,
    mut answer: impl FnMut(&Operation) -> Reply,
) -> Vec<Operation> {
    let mut invoked = Vec::new();
    while invoked.len() < count {
        let mut actions = Vec::new();
        client.wake(at(0), &mut actions);
        if client.is_done() {
            break;
        }
        let Request { operation, token, .. } = sent(&actions).clone();
        client.on_reply(token, answer(&operation), at(0), &mut actions);
        invoked.push(operation);
    }
    invoked
}

fn consumer(script: impl IntoIterator<Item = Operation>) -> Client {
    let entry = |operation| ScriptedOperation { client: 0, at: at(0), to: None, operation };
    let workload = WorkloadOptions {
        script: Some(script.into_iter().map(entry).collect()),
        ..WorkloadOptions::of(1, &[(functions::LIST_COMMITTED_OFFSETS, 1)])
    };
    create_clients(1, &Topology::of_size(1), &workload, SessionSupport::None, 0).swap_remove(0)
}

/// The reply of a node whose log 7 has events at the offsets 0 and 2, and that returns one at a
/// time.
fn one_event(operation: &Operation) -> Reply {
    let from =
        elara_base::history::logs::offsets(operation).find(|(log, _)| **log == Value::Int(7));
    let offset = from.and_then(|(_, from)| [0, 2].into_iter().find(|offset| *offset >= from));
    let events = |offset: i64| Value::list([Value::list([offset.into(), 50.into()])]);
    Reply::ok(Value::list(offset.map(|offset| Value::list([7.into(), events(offset)]))))
}

#[test]
fn a_consumer_commits_what_it_polled_and_keeps_its_offsets_until_it_crashes() {
    let assign = |logs: &[i64]| {
        let logs = Value::list(logs.iter().map(|log| Value::Int(*log)));
        Operation::new(functions::LIST_COMMITTED_OFFSETS, Value::Nil, logs)
    };
    let poll = || Operation::new(functions::POLL, Value::Nil, Value::Nil);
    let crash = Operation::new(functions::POLL, Value::Nil, Value::list([]));
    let script = [poll(), assign(&[7]), poll(), assign(&[8, 7]), poll(), poll(), crash, poll()];
    let expected = [
        "poll []",
        "list-committed-offsets [7]",
        "poll [[7, 0]]",
        "commit-offsets [[7, 0]]",
        "list-committed-offsets [8, 7]",
        "poll [[7, 1], [8, 0]]",
        "commit-offsets [[7, 2]]",
        "poll [[7, 3], [8, 0]]",
        "poll []",
        "poll []",
    ];

    let invoked = consume(&mut consumer(script), 20, one_event);
    assert_eq!(invoked.iter().map(Operation::to_string).collect::<Vec<_>>(), expected);

    let recorded: Vec<Operation> = invoked.iter().filter_map(script::as_scripted).collect();
    assert_eq!(consume(&mut consumer(recorded.clone()), 20, one_event), invoked);
    let without_events = consume(&mut consumer(recorded), 20, |_| Reply::ok(Value::list([])));
    let mut offsets = without_events.iter().flat_map(elara_base::history::logs::offsets);
    assert!(without_events.len() == 8 && offsets.all(|(_, offset)| offset == 0));
}

#[test]
fn final_polls_go_on_until_they_have_caught_up_or_stall() {
    let final_polls = |end: i64| {
        let mut client = consumer([Operation::new(functions::SEND, 7, 1)]);
        consume(&mut client, 1, |_| Reply::ok(end));
        client.begin_recovery(LIMIT);
        client.generator.begin_final();
        client.assign(Task::Reads(VecDeque::new()), at(0), &mut Vec::new());

        let invoked = consume(&mut client, 100, one_event);
        assert_eq!(client.unfinished_reads(), 0);
        invoked
            .iter()
            .map(Operation::to_string)
            .filter(|operation| operation.starts_with("poll"))
            .collect::<Vec<_>>()
    };

    assert_eq!(final_polls(2), ["poll [[7, 0]]", "poll [[7, 1]]"]);
    assert_eq!(final_polls(3)[2..], ["poll [[7, 3]]"; 15]);
}
