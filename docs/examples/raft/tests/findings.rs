//! Five bugs of raft 0.7.0, shown with nothing but the crate and its own `MemStorage`. Each test
//! asserts the wrong behaviour. `docs/findings/raft.md` has the reports.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use raft::prelude::MessageType::*;
use raft::prelude::*;
use raft::storage::MemStorage;
use raft::{StateRole, Storage};

/// Three nodes whose messages arrive only when the test says so.
struct Group {
    nodes: Vec<RawNode<MemStorage>>,
    /// All messages that were sent, oldest first.
    sent: Vec<Message>,
    reads: Vec<ReadState>,
}

impl Group {
    /// n1 leads term 1, and all nodes have committed its empty entry.
    fn new() -> Self {
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let start = |id| {
            let store = MemStorage::new_with_conf_state(([1, 2, 3], []));
            RawNode::new(&Config::new(id), store, &logger).unwrap()
        };
        let mut group = Self { nodes: [1, 2, 3].map(start).into(), sent: vec![], reads: vec![] };

        group.on(1, |node| node.campaign().unwrap());
        group.exchange(0, &[1, 2, 3]);
        group
    }

    fn raft(&self, id: u64) -> &Raft<MemStorage> {
        &self.nodes[id as usize - 1].raft
    }

    /// Calls a node, and handles its `Ready` as the crate's documentation says. Returns the number
    /// of the first message that this sends.
    fn on(&mut self, id: u64, call: impl FnOnce(&mut RawNode<MemStorage>)) -> usize {
        let first = self.sent.len();
        let node = &mut self.nodes[id as usize - 1];
        call(node);

        while node.has_ready() {
            let mut ready = node.ready();
            let store = node.store().clone();
            if !ready.snapshot().is_empty() {
                store.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
            }
            store.wl().append(ready.entries()).unwrap();
            self.sent.extend(ready.take_messages());
            self.sent.extend(ready.take_persisted_messages());
            self.reads.extend(ready.take_read_states());

            self.sent.extend(node.advance(ready).take_messages());
            store.wl().set_hardstate(node.raft.hard_state());
            node.advance_apply();
        }
        first
    }

    fn deliver(&mut self, message: &Message) -> usize {
        self.on(message.to, |node| node.step(message.clone()).unwrap())
    }

    /// Delivers the messages from the number `first` on among these nodes, and their answers.
    fn exchange(&mut self, first: usize, among: &[u64]) {
        for number in first.. {
            let Some(message) = self.sent.get(number).cloned() else { return };
            if among.contains(&message.from) && among.contains(&message.to) {
                self.deliver(&message);
            }
        }
    }

    fn last(&self, kind: MessageType, to: u64) -> Message {
        let is_wanted = |message: &&Message| message.msg_type == kind && message.to == to;
        self.sent.iter().rfind(is_wanted).unwrap().clone()
    }
}

/// A group in which n2 has dropped entry 3, which n1 has committed with its acknowledgement.
fn after_an_old_snapshot() -> Group {
    // n2 asks for a snapshot, which is slow.
    let mut group = Group::new();
    group.on(2, |node| node.request_snapshot().unwrap());
    group.deliver(&group.last(MsgAppendResponse, 1));
    let first_snapshot = group.last(MsgSnapshot, 2);

    // n1 commits entry 2, gives up on that snapshot, and sends a second one.
    let first = group.on(1, |node| node.propose(vec![], b"earlier".into()).unwrap());
    group.exchange(first, &[1, 3]);
    group.on(1, |node| node.report_snapshot(2, SnapshotStatus::Failure));
    group.on(1, RawNode::ping);
    group.deliver(&group.last(MsgHeartbeat, 2));
    group.deliver(&group.last(MsgAppendResponse, 1));
    let second_snapshot = group.last(MsgSnapshot, 2);

    // The first arrives after all, and n2 catches up.
    group.deliver(&first_snapshot);
    group.on(1, |node| node.report_snapshot(2, SnapshotStatus::Failure));
    let first = group.on(1, RawNode::ping);
    group.exchange(first, &[1, 2]);

    // n1 commits entry 3 with n2, which does not learn of that.
    group.on(1, |node| node.propose(vec![], b"acknowledged".into()).unwrap());
    group.deliver(&group.last(MsgAppend, 2));
    group.deliver(&group.last(MsgAppendResponse, 1));
    assert_eq!(group.raft(1).raft_log.committed, 3);

    // n2 asks again, and the second snapshot arrives.
    group.on(2, |node| node.request_snapshot().unwrap());
    group.deliver(&second_snapshot);
    assert_eq!(group.raft(2).raft_log.last_index(), 2);
    group
}

#[test]
#[should_panic(expected = "to_commit 3 is out of range")]
fn an_old_snapshot_lets_the_next_heartbeat_panic() {
    let mut group = after_an_old_snapshot();
    group.on(1, RawNode::ping);
    group.deliver(&group.last(MsgHeartbeat, 2));
}

#[test]
fn an_old_snapshot_loses_a_committed_entry() {
    let mut group = after_an_old_snapshot();
    let first = group.on(3, |node| node.campaign().unwrap());
    group.exchange(first, &[2, 3]);

    assert_eq!(group.raft(3).raft_log.committed, 3);
    assert_eq!([1, 3].map(|id| group.raft(id).store().term(3).unwrap()), [1, 2]);
}

#[test]
fn copies_of_two_messages_let_a_deposed_leader_confirm_a_read() {
    let mut group = Group::new();
    let first = group.on(2, |node| node.read_index(b"early".into()));
    group.exchange(first, &[1, 2]);
    let old_request = group.last(MsgReadIndex, 1);
    let old_answer = group.last(MsgHeartbeatResponse, 1);

    // n2 and n3 go on without n1.
    let first = group.on(2, |node| node.campaign().unwrap());
    group.exchange(first, &[2, 3]);
    let first = group.on(2, |node| node.propose(vec![], b"acknowledged".into()).unwrap());
    group.exchange(first, &[2, 3]);
    assert_eq!(group.raft(2).raft_log.committed, 3);
    assert_eq!(group.raft(1).state, StateRole::Leader);

    group.on(1, |node| node.read_index(b"late".into()));
    group.deliver(&old_request);
    group.deliver(&old_answer);

    let stale = ReadState { index: 1, request_ctx: b"late".into() };
    assert_eq!(group.reads.last(), Some(&stale));
}

#[test]
#[should_panic(expected = "left: 3\n right: 2")]
fn the_only_voter_panics_if_it_campaigns_while_its_log_is_written() {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let store = MemStorage::new_with_conf_state(([1, 2], []));
    let mut node = RawNode::new(&Config::new(2), store.clone(), &logger).unwrap();

    // n1 has committed its own removal at index 2, and had proposed entry 3 before it applied that.
    let mut removal = ConfChange { node_id: 1, ..ConfChange::default() };
    removal.change_type = ConfChangeType::RemoveNode;
    let entry = |index| Entry { term: 1, index, ..Entry::default() };
    let mut change = Entry { entry_type: EntryType::EntryConfChange, ..entry(2) };
    change.data = protobuf::Message::write_to_bytes(&removal).unwrap().into();
    let append = Message { msg_type: MsgAppend, from: 1, to: 2, term: 1, ..Message::default() };

    node.step(Message { entries: vec![entry(1), change].into(), ..append.clone() }).unwrap();
    let ready = node.ready();
    store.wl().append(ready.entries()).unwrap();
    node.advance(ready);

    // n2 applies the removal, and is still writing entry 3 when its election timeout ends.
    let entries = vec![entry(3)].into();
    node.step(Message { index: 2, log_term: 1, commit: 2, entries, ..append }).unwrap();
    let ready = node.ready();
    assert_eq!(ready.committed_entries().len(), 2);
    store.wl().append(ready.entries()).unwrap();
    node.advance_append_async(ready);
    node.apply_conf_change(&removal).unwrap();
    node.advance_apply_to(2);

    while node.raft.state == StateRole::Follower {
        node.tick();
    }
}

#[test]
fn the_only_voter_leads_one_term_twice_and_its_learner_applies_another_entry() {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let start = |id| {
        let store = MemStorage::new_with_conf_state(([1], [2]));
        RawNode::new(&Config::new(id), store, &logger).unwrap()
    };
    let mut group = Group { nodes: [1, 2].map(start).into(), sent: vec![], reads: vec![] };

    // n1 sends what it may send before its write, which then is lost in a power failure.
    let leader = &mut group.nodes[0];
    leader.campaign().unwrap();
    leader.propose(vec![], b"lost".into()).unwrap();
    while group.nodes[0].has_ready() {
        let mut ready = group.nodes[0].ready();
        let messages = ready.take_messages();
        group.nodes[0].store().wl().append(ready.entries()).unwrap();
        group.nodes[0].advance_append_async(ready);

        for message in messages {
            group.deliver(&message);
        }
        for answer in std::mem::take(&mut group.sent) {
            group.nodes[0].step(answer).unwrap();
        }
    }
    group.nodes[0] = start(1);

    let first = group.on(1, |node| {
        node.campaign().unwrap();
        node.propose(vec![], b"acknowledged".into()).unwrap();
    });
    group.exchange(first, &[1, 2]);

    let committed = |id| {
        let log = &group.raft(id).raft_log;
        log.all_entries()[log.committed as usize - 1].data.clone()
    };
    assert_eq!([1, 2].map(committed), ["acknowledged", "lost"]);
}

/// The role of n2 after ten election timeouts on a healthy network. Before them, the leader n1 has
/// removed itself, and n2 does not know that this is committed. `before` is called on n2 then.
fn role_after_the_leader_is_removed(before: fn(&mut RawNode<MemStorage>)) -> StateRole {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let start = |id| {
        let store = MemStorage::new_with_conf_state(([1, 2], []));
        RawNode::new(&Config { pre_vote: true, ..Config::new(id) }, store, &logger).unwrap()
    };
    let mut group = Group { nodes: [1, 2].map(start).into(), sent: vec![], reads: vec![] };
    group.on(1, |node| node.campaign().unwrap());
    group.exchange(0, &[1, 2]);

    // n1 commits its removal at index 2, and has a further entry. Its later messages are lost.
    let mut removal = ConfChange { node_id: 1, ..ConfChange::default() };
    removal.change_type = ConfChangeType::RemoveNode;
    group.on(1, |node| node.propose_conf_change(vec![], removal.clone()).unwrap());
    group.deliver(&group.last(MsgAppend, 2));
    group.on(1, |node| node.propose(vec![], b"later".into()).unwrap());
    group.deliver(&group.last(MsgAppendResponse, 1));
    group.on(1, |node| {
        node.apply_conf_change(&removal).unwrap();
        node.raft.become_follower(1, raft::INVALID_ID);
    });
    group.on(2, before);

    let mut has_applied = false;
    for _ in 0..10 * Config::default().election_tick {
        let first = group.on(1, |node| _ = node.tick());
        group.on(2, |node| _ = node.tick());
        group.exchange(first, &[1, 2]);

        if group.raft(2).raft_log.committed >= 2 && !has_applied {
            group.on(2, |node| _ = node.apply_conf_change(&removal).unwrap());
            has_applied = true;
        }
    }
    group.raft(2).state
}

#[test]
fn a_removed_leader_with_an_older_term_prevents_all_elections() {
    assert_eq!(role_after_the_leader_is_removed(|_| ()), StateRole::Leader);

    // n1 has asked n2 to take over, and the request for its vote is lost.
    let takes_over = |node: &mut RawNode<MemStorage>| {
        let order =
            Message { msg_type: MsgTimeoutNow, from: 1, to: 2, term: 1, ..Message::default() };
        node.step(order).unwrap();
    };
    assert_eq!(role_after_the_leader_is_removed(takes_over), StateRole::PreCandidate);
}
