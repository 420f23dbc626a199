//! Two bugs of raft 0.7.0, shown with nothing but the crate and its own `MemStorage`. Each test
//! asserts the wrong behaviour. `docs/findings/raft.md` has the reports.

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

#[test]
fn a_follower_that_has_requested_a_snapshot_takes_an_old_one_and_a_committed_entry_is_lost() {
    let mut group = Group::new();
    let first = group.on(2, |node| node.request_snapshot().unwrap());
    group.exchange(first, &[1, 2]);
    let old_snapshot = group.last(MsgSnapshot, 2);

    // n1 commits entry 2 with n2. Before n2 learns of that, n1 is cut off.
    let first = group.on(1, RawNode::ping);
    group.exchange(first, &[1, 2]);
    group.on(1, |node| node.propose(vec![], b"acknowledged".into()).unwrap());
    group.deliver(&group.last(MsgAppend, 2));
    group.deliver(&group.last(MsgAppendResponse, 1));
    assert_eq!(group.raft(1).raft_log.committed, 2);

    // n2 asks again, and the network repeats the first snapshot.
    group.on(2, |node| node.request_snapshot().unwrap());
    group.deliver(&old_snapshot);
    assert_eq!(group.raft(2).raft_log.last_index(), 1);

    let first = group.on(3, |node| node.campaign().unwrap());
    group.exchange(first, &[2, 3]);
    assert_eq!(group.raft(3).raft_log.committed, 2);
    assert_eq!([1, 3].map(|id| group.raft(id).store().term(2).unwrap()), [1, 2]);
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
