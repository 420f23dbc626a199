//! A server: openraft with its store and its network, and the requests of clients.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use elara_tokio::claims;
use openraft::{ChangeMembers, Config, EmptyNode, Raft, SnapshotPolicy, TokioRuntime};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::net::TcpListener;
use super::network::{self, Peers};
use super::store::Store;

openraft::declare_raft_types!(
    pub Types: D = (i64, i64), R = (), Node = EmptyNode, AsyncRuntime = TokioRuntime
);

const CHANGE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct Settings {
    pub id: u64,
    pub folder: PathBuf,
    /// The addresses of all servers, by id.
    pub addresses: Vec<SocketAddr>,
    /// The number of entries between two snapshots.
    pub snapshot_every: u64,
    /// The greatest number of entries in one message.
    pub batch: u64,
    /// The tests switch these three off, to show why they are needed.
    pub fsyncs: bool,
    pub purges_after_snapshot: bool,
    pub keeps_leader: bool,
}

impl Settings {
    pub fn new(id: u64, folder: PathBuf, addresses: Vec<SocketAddr>) -> Self {
        Self {
            id,
            folder,
            addresses,
            snapshot_every: 32,
            batch: 16,
            fsyncs: true,
            purges_after_snapshot: true,
            keeps_leader: true,
        }
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Request {
    Read(i64),
    Write(i64, i64),
    SetVoters(BTreeSet<u64>),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    Value(Option<i64>),
    Done,
    /// The request has no effect here. It names the leader, if one is known.
    NotLeader(Option<u64>),
    /// The change is refused. Stop the leader first, and ask its successor.
    CannotRemoveLeader,
    /// The request may or may not take effect.
    Unknown,
}

#[derive(Clone)]
pub struct Server {
    pub raft: Raft<Types>,
    pub store: Store,
    keeps_leader: bool,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.state().fmt(f)
    }
}

impl Server {
    /// Recovers the state from the disk, and begins to serve.
    pub async fn start(settings: Settings) -> io::Result<Self> {
        let store = Store::open(settings.clone()).await?;
        let is_new = store.state().last_log_id().is_none();
        let Settings { id, addresses, snapshot_every, batch, .. } = settings;
        let address =
            addresses.get(id as usize).ok_or(io::Error::other("this id has no address"))?;
        let listener = TcpListener::bind(*address).await?;
        let config = Config {
            snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
            max_in_snapshot_log_to_keep: snapshot_every / 4,
            max_payload_entries: batch,
            ..Config::default()
        };
        let all: BTreeSet<u64> = (0..addresses.len() as u64).collect();
        let raft = Raft::new(id, config.into(), Peers(addresses), store.clone(), store.clone());
        let raft = raft.await.map_err(io::Error::other)?;
        if is_new {
            // This fails if the server has voted already, and then another one has done it.
            _ = raft.initialize(all).await;
        }
        let server = Self { raft, store, keeps_leader: settings.keeps_leader };
        tokio::spawn(network::serve(listener, server.clone()));
        Ok(server)
    }

    /// Returns when openraft has stopped, with the reason. Until then it reports the role to elara,
    /// which does nothing in production.
    pub async fn run(self) -> String {
        let (mut metrics, mut role) = (self.raft.metrics(), None);
        while let Ok(now) =
            metrics.wait_for(|now| role != Some((now.state, now.current_term))).await
        {
            role = Some((now.state, now.current_term));
            // openraft allows several leaders in a term, and orders them by their ids, as Paxos
            // does. So report a ballot: 12 is the term 1 of the server with the id 2.
            let ballot = now.current_term * 10 + now.id;
            if now.state.is_leader() { claims::leads(ballot) } else { claims::follows(ballot) }
        }
        format!("openraft has stopped: {:?}", metrics.borrow().running_state)
    }

    pub async fn handle(&self, request: Request) -> Response {
        let metrics = self.raft.metrics();
        let (id, leader) = (metrics.borrow().id, metrics.borrow().current_leader);
        if !metrics.borrow().state.is_leader() {
            // A leader that has removed itself still names itself.
            return Response::NotLeader(leader.filter(|leader| *leader != id));
        }
        let is_done = match request {
            Request::Read(key) if self.raft.ensure_linearizable().await.is_ok() => {
                return Response::Value(self.store.state().values.get(&key).copied());
            }
            Request::Read(_) => return Response::NotLeader(None),
            Request::Write(key, value) => self.raft.client_write((key, value)).await.is_ok(),
            // In openraft 0.9, a leader that removes itself can panic, or leave the cluster without
            // a leader for good: see docs/findings.md.
            Request::SetVoters(voters) if self.keeps_leader && !voters.contains(&id) => {
                return Response::CannotRemoveLeader;
            }
            Request::SetVoters(voters) => self.set_voters(voters).await,
        };
        if is_done { Response::Done } else { Response::Unknown }
    }

    async fn set_voters(&self, voters: BTreeSet<u64>) -> bool {
        let learners = voters.iter().map(|&id| (id, EmptyNode {})).collect();
        for step in [ChangeMembers::AddNodes(learners), ChangeMembers::ReplaceAllVoters(voters)] {
            // A leader that is deposed may never learn the result.
            let change = timeout(CHANGE_TIMEOUT, self.raft.change_membership(step, false));
            let Ok(Ok(_)) = change.await else { return false };
        }
        true
    }
}
