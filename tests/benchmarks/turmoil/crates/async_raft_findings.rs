//! The two failures of async-raft 0.6.1 in docs/findings.md, without the simulator. Three nodes
//! call each other on plain tokio, and no message is lost. tokio's paused clock skips the waits.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteRequest, Entry, EntryConfigChange,
    EntryPayload, InstallSnapshotRequest, InstallSnapshotResponse, MembershipConfig, VoteRequest,
    VoteResponse,
};
use async_raft::storage::HardState;
use async_raft::{Config, RaftNetwork, RaftStorage};
use async_trait::async_trait;
use memstore::{ClientRequest, ClientResponse, MemStore};
use tokio::time::{sleep, timeout};

type Raft = async_raft::Raft<ClientRequest, ClientResponse, Cluster, MemStore>;

const LEADER: u64 = 0;
/// Delays the first heartbeat, so that a write is in the send buffer when the followers reject it.
const LATENCY: Duration = Duration::from_millis(10);
/// Time for 200 heartbeats.
const LONG: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Cluster {
    nodes: [OnceLock<Raft>; 3],
    /// The highest commit index that the leader has sent.
    commit_index: AtomicU64,
}

impl Cluster {
    /// Restarts three nodes whose logs have these lengths, and returns as soon as the first leads.
    async fn restart(log_lengths: [u64; 3]) -> Result<Arc<Self>> {
        let cluster = Arc::new(Self::default());
        for (id, length) in (0..).zip(log_lengths) {
            let election_timeout_ms = if id == LEADER { 200 } else { 2_000 };
            let config = Config::build("test".into())
                .election_timeout_min(election_timeout_ms)
                .election_timeout_max(2 * election_timeout_ms)
                .validate()?;
            let store = store_after_first_term(id, length).await?;
            cluster.nodes[id as usize]
                .get_or_init(|| Raft::new(id, config.into(), cluster.clone(), store.into()));
        }

        let mut metrics = cluster.node(LEADER).metrics();
        metrics.wait_for(|metrics| metrics.state.is_leader()).await?;
        Ok(cluster)
    }

    fn node(&self, id: u64) -> &Raft {
        self.nodes[id as usize].get().expect("all nodes have started")
    }

    fn log_lengths(&self) -> [u64; 3] {
        [0, 1, 2].map(|id| self.node(id).metrics().borrow().last_log_index)
    }

    async fn write(&self, serial: u64) {
        let write = ClientRequest { client: "client".into(), serial, status: "up".into() };
        let response = self.node(LEADER).client_write(ClientWriteRequest::new(write));
        response.await.expect("the node still leads");
    }
}

#[async_trait]
impl RaftNetwork<ClientRequest> for Cluster {
    async fn append_entries(
        &self,
        id: u64,
        request: AppendEntriesRequest<ClientRequest>,
    ) -> Result<AppendEntriesResponse> {
        self.commit_index.fetch_max(request.leader_commit, Ordering::Relaxed);
        sleep(LATENCY).await;
        Ok(self.node(id).append_entries(request).await?)
    }

    async fn install_snapshot(
        &self,
        id: u64,
        request: InstallSnapshotRequest,
    ) -> Result<InstallSnapshotResponse> {
        Ok(self.node(id).install_snapshot(request).await?)
    }

    async fn vote(&self, id: u64, request: VoteRequest) -> Result<VoteResponse> {
        Ok(self.node(id).vote(request).await?)
    }
}

async fn store_after_first_term(id: u64, log_length: u64) -> Result<MemStore> {
    let store = MemStore::new(id);
    store.save_hard_state(&HardState { current_term: 1, voted_for: Some(LEADER) }).await?;

    let membership = MembershipConfig { members: [0, 1, 2].into(), members_after_consensus: None };
    let payload = EntryPayload::ConfigChange(EntryConfigChange { membership });
    store.append_entry_to_log(&Entry { term: 1, index: 1, payload }).await?;
    for index in 2..=log_length {
        store.append_entry_to_log(&Entry { term: 1, index, payload: EntryPayload::Blank }).await?;
    }
    Ok(store)
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_commits_an_entry_that_no_follower_has() {
    let cluster = Cluster::restart([6, 5, 5]).await.unwrap();
    sleep(LONG).await;

    // Entry 7 is the no-op of the new term.
    assert_eq!(cluster.log_lengths(), [7, 5, 5]);
    assert_eq!(cluster.commit_index.load(Ordering::Relaxed), 6);
}

#[tokio::test(start_paused = true)]
async fn a_write_stays_uncommitted_until_the_next_one() {
    let cluster = Cluster::restart([6, 5, 5]).await.unwrap();
    timeout(LONG, cluster.write(1)).await.expect_err("the first write hangs");
    assert_eq!(cluster.log_lengths()[1..], [5, 5], "the followers got nothing");

    timeout(LONG, cluster.write(2)).await.expect("the second write commits both");
}

#[tokio::test(start_paused = true)]
async fn the_first_write_commits_if_the_logs_are_equal() {
    let cluster = Cluster::restart([6, 6, 6]).await.unwrap();
    timeout(LONG, cluster.write(1)).await.expect("no follower rejects it");
}
