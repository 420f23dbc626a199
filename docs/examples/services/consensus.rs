//! The published crate openraft with a durable log. Nodes communicate over TCP.
//!
//! Each node has a journal with one line per promise (a vote, or a change of its log), and reads it when it starts.

mod repeated;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::File;
use std::io::{self, Cursor, Write};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use elara_tokio::{Node, NodeId, Operation, Reply, Value};
use openraft::error::{InstallSnapshotError, RPCError, RaftError, Unreachable};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    BasicNode, Config, Entry, EntryPayload, LogId, LogState, Raft, RaftLogReader,
    RaftSnapshotBuilder, Snapshot, SnapshotMeta, SnapshotPolicy, StorageError, StorageIOError,
    StoredMembership, Vote,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// A write: a key and its new value.
type Change = (String, i64);

openraft::declare_raft_types!(
    pub Types: D = Change, R = (), NodeId = u64, Node = BasicNode, Entry = Entry<Types>, SnapshotData = Cursor<Vec<u8>>
);

/// A record of the journal, on which other nodes rely.
#[derive(Serialize, Deserialize)]
enum Promise {
    Vote(Vote<u64>),
    Append(Entry<Types>),
    /// Removes all entries from this index on.
    Truncate(u64),
}

#[derive(Default)]
struct State {
    vote: Option<Vote<u64>>,
    log: BTreeMap<u64, Entry<Types>>,
    applied: Option<LogId<u64>>,
    members: StoredMembership<u64, BasicNode>,
    values: BTreeMap<String, i64>,
}

impl State {
    fn keep(&mut self, promise: Promise) {
        match promise {
            Promise::Vote(vote) => self.vote = Some(vote),
            Promise::Append(entry) => {
                self.log.insert(entry.log_id.index, entry);
            }
            Promise::Truncate(index) => drop(self.log.split_off(&index)),
        }
    }
}

/// The log and the state machine of one node.
#[derive(Clone)]
struct Store {
    state: Arc<Mutex<State>>,
    journal: Arc<Mutex<File>>,
    /// Whether a promise is durable before other nodes rely on it.
    syncs: bool,
}

impl Store {
    fn open(syncs: bool) -> io::Result<Self> {
        let mut state = State::default();
        let journal = File::options().create(true).read(true).append(true).open("journal")?;
        let text = io::read_to_string(&journal)?;
        let mut whole = 0;
        for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
            // A power failure interrupted the write of this line or a later one. No other node relies on them.
            let Ok(promise) = serde_json::from_str(line) else { break };
            state.keep(promise);
            whole += line.len();
        }
        if whole < text.len() {
            elara_claims::mark("journal.torn");
        }
        journal.set_len(whole as u64)?;
        File::open(".")?.sync_all()?;
        let (state, journal) = (Arc::new(Mutex::new(state)), Arc::new(Mutex::new(journal)));
        Ok(Self { state, journal, syncs })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with it")
    }

    fn promise(
        &self,
        promises: impl IntoIterator<Item = Promise>,
    ) -> Result<(), StorageError<u64>> {
        let mut lines = String::new();
        for promise in promises {
            lines += &serde_json::to_string(&promise).expect("it is plain data");
            lines.push('\n');
            self.state().keep(promise);
        }
        let mut journal = self.journal.lock().expect("nobody panics with it");
        let written = journal.write_all(lines.as_bytes());
        let synced = written.and_then(|()| if self.syncs { journal.sync_data() } else { Ok(()) });
        synced.map_err(|error| StorageIOError::write_logs(&error).into())
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>, StorageError<u64>> {
        Ok(self.state().log.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError<u64>> {
        let last_log_id = self.state().log.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StorageError<u64>> {
        self.promise([Promise::Vote(*vote)])
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StorageError<u64>> {
        Ok(self.state().vote)
    }

    async fn append<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), StorageError<u64>> {
        self.promise(entries.into_iter().map(Promise::Append))?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.promise([Promise::Truncate(from.index)])
    }

    async fn purge(&mut self, _: LogId<u64>) -> Result<(), StorageError<u64>> {
        // Keeps the whole log, because a node applies it again after a restart.
        Ok(())
    }
}

impl RaftSnapshotBuilder<Types> for Store {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError<u64>> {
        let state = self.state();
        let (last_log_id, last_membership) = (state.applied, state.members.clone());
        let snapshot_id = format!("{last_log_id:?}");
        let meta = SnapshotMeta { last_log_id, last_membership, snapshot_id };
        let bytes = serde_json::to_vec(&state.values).expect("it is plain data");
        Ok(Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) })
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u64>>, StoredMembership<u64, BasicNode>), StorageError<u64>> {
        let state = self.state();
        Ok((state.applied, state.members.clone()))
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
    ) -> Result<Vec<()>, StorageError<u64>> {
        let mut state = self.state();
        let apply = |entry: Entry<Types>| {
            // openraft's log begins at 0.
            elara_claims::applied(entry.log_id.index + 1, &json(&entry));
            state.applied = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal((key, value)) => drop(state.values.insert(key, value)),
                EntryPayload::Membership(members) => {
                    state.members = StoredMembership::new(Some(entry.log_id), members);
                }
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(
        &mut self,
    ) -> Result<Box<Cursor<Vec<u8>>>, StorageError<u64>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, BasicNode>,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError<u64>> {
        let values = serde_json::from_slice(snapshot.get_ref());
        let mut state = self.state();
        state.values = values.map_err(|error| StorageIOError::read_snapshot(None, &error))?;
        (state.applied, state.members) = (meta.last_log_id, meta.last_membership.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError<u64>> {
        Ok(None)
    }
}

/// A request to a node, as a line of JSON.
#[derive(Serialize, Deserialize)]
enum Question {
    Append(AppendEntriesRequest<Types>),
    Install(InstallSnapshotRequest<Types>),
    Vote(VoteRequest<u64>),
    Write(String, i64),
    Read(String),
}

/// The reply to a client: a value, or the leader.
type Answer = Result<Option<i64>, Option<u64>>;

struct Peers;

/// The connection to another node.
struct Peer(BasicNode, Option<BufReader<TcpStream>>);

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Peer {
        Peer(node.clone(), None)
    }
}

impl Peer {
    async fn ask<T: DeserializeOwned>(&mut self, question: Question) -> io::Result<T> {
        // A failed connection is not reused.
        let mut stream = match self.1.take() {
            Some(stream) => stream,
            None => BufReader::new(TcpStream::connect(&self.0.addr).await?),
        };
        stream.write_all((serde_json::to_string(&question)? + "\n").as_bytes()).await?;
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        self.1 = Some(stream);
        Ok(serde_json::from_str(&line)?)
    }
}

type CallError<E = openraft::error::Infallible> = RPCError<u64, BasicNode, RaftError<u64, E>>;

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        let answer = self.ask(Question::Append(request)).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, CallError<InstallSnapshotError>> {
        let answer = self.ask(Question::Install(request)).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError> {
        let answer = self.ask(Question::Vote(request)).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }
}

async fn serve(node: Node, syncs: bool) -> io::Result<()> {
    let config = Config {
        heartbeat_interval: 50,
        election_timeout_min: 150,
        election_timeout_max: 300,
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    };
    let store = Store::open(syncs)?;
    let is_new = store.state().log.is_empty();
    let (me, storage) = (u64::from(node.index), store.clone());
    let raft = Raft::new(me, Arc::new(config), Peers, storage.clone(), storage).await;
    let raft: Raft<Types> = raft.map_err(io::Error::other)?;
    if is_new {
        let members = node.addresses().map(|address| BasicNode::new(format!("{address}:7000")));
        // openraft rejects this if the node has already received messages from others.
        let _ = raft.initialize((0..).zip(members).collect::<BTreeMap<u64, _>>()).await;
    }
    let (listener, server) = (TcpListener::bind("[::]:7000").await?, raft.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(BufReader::new(stream), server.clone(), store.clone()));
        }
    });
    claim_roles(raft).await;
    // openraft stops after an error of the disk. The node must exit then, so that it is started again.
    Err(io::Error::other("openraft has stopped"))
}

/// Claims each change of this node's role, for elara's checkers, until openraft stops.
async fn claim_roles(raft: Raft<Types>) {
    let (mut metrics, mut last) = (raft.metrics(), None);
    while let Ok(now) = metrics.wait_for(|now| last != Some((now.state, now.current_term))).await {
        let state = now.state;
        // openraft allows several leaders in one of its terms: a leader with a greater id replaces the others.
        let term = now.current_term * 1_000 + now.id;
        if state.is_leader() {
            elara_claims::leads(term);
        } else {
            elara_claims::follows(term);
        }
        last = Some((state, now.current_term));
    }
}

async fn answer(
    mut stream: BufReader<TcpStream>,
    raft: Raft<Types>,
    store: Store,
) -> io::Result<()> {
    let mut line = String::new();
    while stream.read_line(&mut line).await? > 0 {
        let answer = match serde_json::from_str(&line)? {
            Question::Append(request) => raft.append_entries(request).await.ok().map(json),
            Question::Install(request) => raft.install_snapshot(request).await.ok().map(json),
            Question::Vote(request) => raft.vote(request).await.ok().map(json),
            Question::Write(key, value) => match raft.client_write((key, value)).await {
                Ok(_) => Some(json(Answer::Ok(Some(value)))),
                Err(error) => {
                    let leader = error.forward_to_leader();
                    leader.map(|it| json(Answer::Err(it.leader_id)))
                }
            },
            Question::Read(key) => match raft.ensure_linearizable().await {
                Ok(_) => Some(json(Answer::Ok(store.state().values.get(&key).copied()))),
                Err(error) => {
                    let leader = error.forward_to_leader();
                    leader.map(|it| json(Answer::Err(it.leader_id)))
                }
            },
        };
        // A failed request gets no reply.
        let Some(answer) = answer else { return Ok(()) };
        stream.write_all((answer + "\n").as_bytes()).await?;
        line.clear();
    }
    Ok(())
}

fn json(answer: impl Serialize) -> String {
    serde_json::to_string(&answer).expect("it is plain data")
}

/// Sends the request to the local node, which redirects the client if another node leads.
async fn ask(operation: Operation) -> io::Result<Reply> {
    let key = operation.key.to_string();
    let question = match operation.value.as_int() {
        Some(value) if operation.function == "write" => Question::Write(key, value),
        _ => Question::Read(key),
    };
    let answer = Peer(BasicNode::new("[::1]:7000"), None).ask::<Answer>(question).await?;
    Ok(match answer {
        Ok(value) => Reply::ok(value.map_or(Value::Nil, Value::Int)),
        Err(leader) => Reply::NotLeader(leader.map(|index| NodeId(index as u32))),
    })
}

fn cluster(syncs: bool) -> elara_tokio::Cluster {
    elara_tokio::service(async move |node| serve(node, syncs).await)
        .client(&["read", "write"], async |_, operation| ask(operation).await)
}

#[test]
fn it_is_linearizable_through_cuts_and_power_failures() {
    // Each of these checkers must have something to check.
    let checks =
        r#"checks=["linearizability", "progress", "election-safety", "state-machine-safety"]"#;
    cluster(true).set(checks).expect_ok(1..=4);
}

#[test]
fn its_runs_can_be_repeated() {
    repeated::expect_the_same_run_elsewhere(cluster(true));
}

#[test]
#[should_panic(expected = "linearizability")]
fn without_a_sync_it_is_not() {
    let all = r#"nemesis=[{ "power-failure": "all", "every": "2s", "restart": "0.3s" }]"#;
    cluster(false).set(all).expect_ok(1..=4);
}
