//! A replica as a database would build it on the crate raft. It does no I/O.
//!
//! Its host feeds it ticks, messages and requests, and calls [`Peer::poll`] after each. The host
//! then sends the messages of the [`Output`]. As late as it likes, it writes the records and calls
//! [`Peer::on_persisted`], and calls [`Peer::apply_next`].

use std::collections::{BTreeSet, VecDeque};
use std::fmt;

use protobuf::Message as _;
use raft::prelude::*;
use raft::{INVALID_ID, ProgressState, StateRole};

use crate::storage::{Position, RecordKind, StateMachine, Store};

/// The shortest election timeout, in ticks. The longest is twice as long.
const ELECTION_TICKS: usize = 10;
const HEARTBEAT_TICKS: usize = 2;

/// After at most this many ticks, the transport gives up on a snapshot that has no answer.
const SNAPSHOT_TICKS: u64 = 5;

/// The usual size of an entry, in bytes.
const ENTRY_BYTES: u64 = 32;

/// The configuration of a replica.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Settings {
    /// Its id, from 1.
    pub id: u64,
    /// raft's option of this name.
    pub pre_vote: bool,
    /// raft's option of this name.
    pub check_quorum: bool,
    /// The log is compacted when it has this many applied entries.
    pub log_entries: u64,
    /// The most unacknowledged appends for one follower.
    pub inflight_appends: u64,
    /// About the most entries in one append.
    pub append_entries: u64,
    /// Whether a leader drops the copies of a forwarded read.
    pub has_unique_reads: bool,
    /// Whether the only voter waits for its disk before it campaigns, and before it leads.
    pub has_synced_sole_voter: bool,
}

/// A record for the disk. Records must be written in order.
pub struct Write {
    /// The number for [`Peer::on_persisted`].
    pub ready: u64,
    /// Empty if there is nothing to write.
    pub record: Vec<u8>,
    /// Whether it counts as persisted only after an fsync.
    pub must_sync: bool,
}

/// The pending work of the host.
#[derive(Default)]
pub struct Output {
    /// The messages to send.
    pub messages: Vec<Message>,
    /// The records to write.
    pub writes: VecDeque<Write>,
    /// The reads that may be served from the state machine now.
    pub reads: Vec<u64>,
    /// The changes of the members that are done.
    pub changes: Vec<u64>,
}

/// The latest vote and the highest acknowledgement that a process has sent.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Promised {
    /// Its latest vote: the term, and the candidate.
    pub vote: (u64, u64),
    /// The term in which it has last acknowledged entries, and the highest of them.
    pub acknowledged: Position,
}

/// A read that may be served when the state machine has reached its index.
#[derive(Clone, Copy)]
pub struct IndexedRead {
    /// The id of the read.
    pub id: u64,
    /// Its read index.
    pub index: u64,
}

/// The messages and the snapshot that wait until a `Ready` is durable.
struct Unpersisted {
    ready: u64,
    term: u64,
    last: Position,
    messages: Vec<Message>,
    snapshot: Option<Box<Snapshot>>,
}

/// A replica of the state machine `M`.
pub struct Peer<M: StateMachine> {
    /// The crate's node.
    pub node: RawNode<Store<M>>,
    /// The work for the host.
    pub output: Output,
    /// The last entry that is known to be durable.
    pub durable: Position,
    /// The last term that is known to be durable.
    pub durable_term: u64,
    /// For the invariants: its promises.
    pub promised: Promised,
    /// For the invariants: the last read that it has begun.
    pub last_read: u64,
    /// For the invariants: the reads that have got their index in the last `Ready`.
    pub last_indexed: Vec<IndexedRead>,
    settings: Settings,
    unpersisted: VecDeque<Unpersisted>,
    unapplied: VecDeque<Entry>,
    /// The reads that wait for the state machine.
    reads: Vec<IndexedRead>,
    /// The forwarded reads that have arrived.
    forwarded_reads: BTreeSet<u64>,
    last_ready: u64,
    ticks: u64,
    /// The source of its election timeouts. It also tells the processes of a node apart.
    pub seed: u64,
}

impl<M: StateMachine> Peer<M> {
    /// Starts a replica from its recovered state. `seed` is a random number.
    #[must_use]
    pub fn new(settings: Settings, store: Store<M>, seed: u64) -> Self {
        let config = Config {
            id: settings.id,
            applied: store.applied.index,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: HEARTBEAT_TICKS,
            pre_vote: settings.pre_vote,
            check_quorum: settings.check_quorum,
            max_inflight_msgs: settings.inflight_appends as usize,
            max_size_per_msg: (settings.append_entries - 1) * ENTRY_BYTES,
            max_committed_size_per_ready: raft::NO_LIMIT,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());

        Self {
            durable: store.last(),
            durable_term: store.hard_state.term,
            node: RawNode::new(&config, store, &logger).expect("the configuration is valid"),
            output: Output::default(),
            promised: Promised::default(),
            last_read: 0,
            last_indexed: Vec::new(),
            settings,
            unpersisted: VecDeque::new(),
            unapplied: VecDeque::new(),
            reads: Vec::new(),
            forwarded_reads: BTreeSet::new(),
            last_ready: 0,
            ticks: 0,
            seed,
        }
    }

    /// Whether it believes that it is the leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// Whether it is in a joint configuration, which needs two majorities.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.node.store().members.voters_outgoing.is_empty()
    }

    /// Whether a snapshot of the leader is not installed yet. The members are then unknown, so the
    /// node must not campaign.
    fn awaits_install(&self) -> bool {
        self.node.snap().is_some() || self.unpersisted.iter().any(|ready| ready.snapshot.is_some())
    }

    /// The only voter wins its election at once, and raft then asserts that its log is durable.
    fn may_campaign(&self) -> bool {
        let raft = &self.node.raft;
        let awaits_sync = self.settings.has_synced_sole_voter
            && raft.prs().is_singleton()
            && raft.raft_log.persisted < raft.raft_log.last_index();
        !awaits_sync && !self.awaits_install()
    }

    /// Lets one tick pass.
    pub fn tick(&mut self) {
        if !self.leads() && !self.may_campaign() {
            return;
        }

        // raft draws its timeouts from `thread_rng`, which repeats only on Linux.
        let draw = (self.seed ^ self.node.raft.term).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 33;
        let timeout = ELECTION_TICKS + draw as usize % ELECTION_TICKS;
        self.node.raft.set_randomized_election_timeout(timeout);
        self.node.tick();

        self.ticks += 1;
        if self.leads() && self.ticks.is_multiple_of(SNAPSHOT_TICKS) {
            let followers = self.node.raft.prs().iter();
            let waiting = followers.filter(|(_, own)| own.state == ProgressState::Snapshot);
            for id in waiting.map(|(id, _)| *id).collect::<Vec<_>>() {
                self.node.report_snapshot(id, SnapshotStatus::Failure);
            }
        }
    }

    /// Handles a message of another replica.
    pub fn step(&mut self, mut message: Message) {
        self.tell_term_to_stale_sender(&message);
        self.renew_informative_rejection(&mut message);

        let is_wanted = match message.msg_type {
            MessageType::MsgTimeoutNow => self.may_campaign(),
            MessageType::MsgRequestVote => !self.is_from_removed_node(&message),
            MessageType::MsgReadIndex if self.settings.has_unique_reads => {
                read_of(&message).is_some_and(|id| self.forwarded_reads.insert(id))
            }
            _ => true,
        };

        // raft returns an error for the answers of nodes that are no members any more.
        if is_wanted {
            _ = self.node.step(message);
        }
    }

    /// A removed leader may be the only node that knows of the commit of its removal. It says so
    /// when it rejects a pre-vote, but raft ignores that if its term is older.
    fn renew_informative_rejection(&self, message: &mut Message) {
        let raft = &self.node.raft;
        let is_rejection =
            message.msg_type == MessageType::MsgRequestPreVoteResponse && message.reject;
        if is_rejection && message.commit > raft.raft_log.committed {
            message.term = message.term.max(raft.term);
        }
    }

    /// Without pre-vote, raft mostly ignores older terms: it expects this node's campaigns to
    /// inform the sender. But they never reach it if this node's members are out of date.
    fn tell_term_to_stale_sender(&mut self, message: &Message) {
        let raft = &self.node.raft;
        if raft.pre_vote || raft.leader_id != INVALID_ID || message.term >= raft.term {
            return;
        }

        let is_ignored = match message.msg_type {
            MessageType::MsgRequestVote => true,
            MessageType::MsgHeartbeat => !raft.check_quorum,
            _ => false,
        };
        if is_ignored {
            // This is raft's own answer to an old heartbeat under check-quorum.
            self.output.messages.push(Message {
                msg_type: MessageType::MsgAppendResponse,
                from: raft.id,
                to: message.from,
                term: raft.term,
                ..Message::default()
            });
        }
    }

    /// A removed node may never learn of its removal. Its campaigns would depose every leader.
    fn is_from_removed_node(&self, request: &Message) -> bool {
        let last = Position { term: request.log_term, index: request.index };
        self.node.raft.prs().get(request.from).is_none() && last <= self.node.store().applied
    }

    /// Proposes a command. Returns false if it has no effect.
    pub fn propose(&mut self, command: Vec<u8>) -> bool {
        // A follower would forward it, and the leader would append each copy of that message.
        self.leads() && self.node.propose(Vec::new(), command).is_ok()
    }

    /// Begins a read, also on a follower or a learner. `id` must be unique in the cluster. Returns
    /// false if this node cannot serve it.
    pub fn read(&mut self, id: u64) -> bool {
        let raft = &self.node.raft;
        if raft.leader_id == INVALID_ID || raft.prs().get(raft.id).is_none() {
            return false;
        }
        self.last_read = id;
        self.node.read_index(id.to_le_bytes().into());
        true
    }

    /// Proposes new voters. Of those that leave, the odd ones become learners. raft makes a joint
    /// change if several differ. Returns false if the proposal has no effect.
    pub fn change_voters(&mut self, id: u64, voters: &[u64]) -> bool {
        let members = &self.node.store().members;
        if !self.leads() || self.node.raft.has_pending_conf() || self.is_joint() {
            return false;
        }

        let mut change = ConfChangeV2::default();
        let mut add = |change_type, node_id| {
            change.changes.push(ConfChangeSingle { change_type, node_id, ..Default::default() });
        };
        for &node in voters.iter().filter(|node| !members.voters.contains(node)) {
            add(ConfChangeType::AddNode, node);
        }
        for &node in members.voters.iter().filter(|node| !voters.contains(node)) {
            let stays = node % 2 == 1;
            add(
                if stays { ConfChangeType::AddLearnerNode } else { ConfChangeType::RemoveNode },
                node,
            );
        }

        if change.changes.is_empty() {
            self.output.changes.push(id);
            return true;
        }
        self.node.propose_conf_change(id.to_le_bytes().into(), change).is_ok()
    }

    /// Replaces the applied entries by a snapshot.
    pub fn compact(&mut self) {
        if self.awaits_install() {
            return;
        }

        let store = self.node.mut_store();
        if let Ok(snapshot) = store.snapshot(store.base.index + 1, INVALID_ID) {
            store.compact();
            let record = store.record(RecordKind::Checkpoint, &snapshot, &[]);
            self.output.writes.push_back(Write {
                ready: self.last_ready,
                record,
                must_sync: false,
            });
        }
    }

    /// Turns raft's next `Ready` into output, without waiting for the disk.
    pub fn poll(&mut self) {
        if !self.node.has_ready() {
            return;
        }
        let mut ready = self.node.ready();
        self.last_ready = ready.number();

        // The only voter leads before its term is durable. A power failure would let it lead that
        // term twice, with other entries.
        let term = self.node.raft.term;
        let mut held = ready.take_persisted_messages();
        if self.settings.has_synced_sole_voter && term > self.durable_term {
            held.extend(ready.take_messages());
        } else {
            self.send(ready.take_messages());
        }

        let record = self.store(&ready);
        let must_sync = ready.must_sync();
        self.output.writes.push_back(Write { ready: ready.number(), record, must_sync });
        self.unpersisted.push_back(Unpersisted {
            ready: ready.number(),
            term,
            last: self.node.store().last(),
            messages: held,
            snapshot: (!ready.snapshot().is_empty()).then(|| Box::new(ready.snapshot().clone())),
        });

        self.unapplied.extend(ready.take_committed_entries());
        self.last_indexed.clear();
        for ReadState { index, request_ctx } in ready.take_read_states() {
            self.last_indexed.extend(id_in(&request_ctx).map(|id| IndexedRead { id, index }));
        }
        self.reads.extend(&self.last_indexed);
        self.node.advance_append_async(ready);
        self.release_reads();
    }

    /// Changes the log in memory, and returns the record of that change.
    fn store(&mut self, ready: &Ready) -> Vec<u8> {
        let store = self.node.mut_store();
        let mut kind = RecordKind::Entries;
        if !ready.snapshot().is_empty() {
            kind = RecordKind::Install;
            store.clear_log(ready.snapshot());
            self.unapplied.clear();
        } else if ready.entries().is_empty() && ready.hs().is_none() {
            return Vec::new();
        }

        store.append(ready.entries());
        if let Some(hard_state) = ready.hs() {
            store.hard_state = hard_state.clone();
        }
        store.record(kind, ready.snapshot(), ready.entries())
    }

    /// Notes that the writes up to this one are done.
    pub fn on_persisted(&mut self, ready: u64) {
        self.node.on_persist_ready(ready);
        while self.unpersisted.front().is_some_and(|next| next.ready <= ready) {
            let done = self.unpersisted.pop_front().expect("there is one");
            self.durable = done.last;
            self.durable_term = done.term;
            self.send(done.messages);

            if let Some(snapshot) = done.snapshot {
                self.node.mut_store().load(&snapshot);
                self.node.advance_apply_to(snapshot.get_metadata().index);
            }
        }
        self.release_reads();
    }

    fn send(&mut self, mut messages: Vec<Message>) {
        for message in messages.iter().filter(|message| !message.reject) {
            let Promised { vote, acknowledged } = &mut self.promised;
            match message.msg_type {
                MessageType::MsgRequestVote => *vote = (message.term, self.settings.id),
                MessageType::MsgRequestVoteResponse => *vote = (message.term, message.to),
                MessageType::MsgAppendResponse => {
                    let position = Position { term: message.term, index: message.index };
                    *acknowledged = position.max(*acknowledged);
                }
                _ => {}
            }
        }
        self.output.messages.append(&mut messages);
    }

    /// Whether committed entries wait for [`apply_next`](Self::apply_next).
    #[must_use]
    pub fn has_unapplied(&self) -> bool {
        !self.unapplied.is_empty()
    }

    /// Applies the next committed entry, if there is one. `execute` gets it if it is a command.
    pub fn apply_next(&mut self, execute: impl FnOnce(&mut M, &[u8])) {
        let Some(entry) = self.unapplied.pop_front() else { return };
        if entry.entry_type == EntryType::EntryConfChangeV2 {
            self.apply_change(&entry);
        } else if !entry.data.is_empty() {
            execute(&mut self.node.mut_store().machine, &entry.data);
        }

        self.node.mut_store().applied = Position { term: entry.term, index: entry.index };
        self.node.advance_apply_to(entry.index);
        self.release_reads();
        if entry.index >= self.node.store().base.index + self.settings.log_entries {
            self.compact();
        }
    }

    fn apply_change(&mut self, entry: &Entry) {
        let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("it is a change");
        let members = self.node.apply_conf_change(&change).expect("the change is valid");
        self.node.mut_store().members = members;
        self.output.changes.extend(id_in(&entry.context));

        // raft leaves it to its user to depose a leader that is no voter any more.
        if self.leads() && !self.node.raft.promotable() {
            let term = self.node.raft.term;
            self.node.raft.become_follower(term, INVALID_ID);
        }
    }

    fn release_reads(&mut self) {
        let applied = self.node.store().applied.index;
        let due = self.reads.extract_if(.., |read| read.index <= applied);
        self.output.reads.extend(due.map(|read| read.id));
    }
}

fn id_in(context: &[u8]) -> Option<u64> {
    context.try_into().ok().map(u64::from_le_bytes)
}

/// The id of the read that a message asks for, confirms or answers.
#[must_use]
pub fn read_of(message: &Message) -> Option<u64> {
    match message.msg_type {
        MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => {
            id_in(&message.entries.first()?.data)
        }
        _ => id_in(&message.context),
    }
}

/// The state that counterexamples show. `RawNode` has no `Debug`.
impl<M: StateMachine> fmt::Debug for Peer<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let raft = &self.node.raft;
        let store = self.node.store();
        let sorted = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();

        f.debug_struct("Peer")
            .field("role", &raft.state)
            .field("term", &raft.term)
            .field("vote", &raft.vote)
            .field("compacted", &store.base)
            .field("last", &store.last())
            .field("durable", &self.durable)
            .field("commit", &raft.raft_log.committed)
            .field("applied", &store.applied.index)
            .field("voters", &sorted(&store.members.voters))
            .field("outgoing", &sorted(&store.members.voters_outgoing))
            .field("learners", &sorted(&store.members.learners))
            .finish_non_exhaustive()
    }
}
