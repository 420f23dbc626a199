//! async-raft with its published store, over TCP. That store is in memory, so no node crashes.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteRequest, InstallSnapshotRequest,
    InstallSnapshotResponse, VoteRequest, VoteResponse,
};
use async_raft::{Config, RaftMetrics, RaftNetwork};
use async_trait::async_trait;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara_tokio::net::{TcpListener, TcpStream};
use elara_tokio::{Cluster, Fault, HostContext};
use memstore::{ClientRequest, ClientResponse, MemStore};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch::Receiver;

type Raft = async_raft::Raft<ClientRequest, ClientResponse, Tcp, MemStore>;
type Metrics = Receiver<RaftMetrics>;

const LONGER_THAN_A_RUN: Duration = Duration::from_secs(3_600);
/// The state in which the bug of docs/findings.md leaves the cluster.
const HUNG_WRITE: &str = "all follow one leader, and its last entry is on no follower";

#[derive(Serialize, Deserialize)]
enum Call {
    Append(AppendEntriesRequest<ClientRequest>),
    Install(InstallSnapshotRequest),
    Vote(VoteRequest),
}

async fn send(stream: &mut TcpStream, message: impl Serialize) -> Result<()> {
    stream.write_all(&serde_json::to_vec(&message)?).await?;
    Ok(stream.shutdown().await?)
}

async fn receive<T: DeserializeOwned>(stream: &mut TcpStream) -> Result<T> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await?;
    Ok(serde_json::from_slice(&bytes)?)
}

async fn ask<T: DeserializeOwned>(id: u64, call: Call) -> Result<T> {
    let mut stream = TcpStream::connect(format!("n{}:7000", id + 1)).await?;
    send(&mut stream, call).await?;
    receive(&mut stream).await
}

async fn answer(mut stream: TcpStream, raft: Raft) -> Result<()> {
    match receive(&mut stream).await? {
        Call::Append(request) => send(&mut stream, raft.append_entries(request).await?).await,
        Call::Install(request) => send(&mut stream, raft.install_snapshot(request).await?).await,
        Call::Vote(request) => send(&mut stream, raft.vote(request).await?).await,
    }
}

struct Tcp;

#[async_trait]
impl RaftNetwork<ClientRequest> for Tcp {
    async fn append_entries(
        &self,
        id: u64,
        request: AppendEntriesRequest<ClientRequest>,
    ) -> Result<AppendEntriesResponse> {
        ask(id, Call::Append(request)).await
    }

    async fn install_snapshot(
        &self,
        id: u64,
        request: InstallSnapshotRequest,
    ) -> Result<InstallSnapshotResponse> {
        ask(id, Call::Install(request)).await
    }

    async fn vote(&self, id: u64, request: VoteRequest) -> Result<VoteResponse> {
        ask(id, Call::Vote(request)).await
    }
}

async fn start(host: HostContext, write_timeout: Duration) -> elara_tokio::Result<Metrics> {
    let (id, config) = (host.index().into(), Config::build("test".into()).validate()?);
    let raft = Raft::new(id, config.into(), Arc::new(Tcp), Arc::new(MemStore::new(id)));
    raft.initialize((0..host.nodes().len() as u64).collect()).await?;
    let (listener, server, writer) =
        (TcpListener::bind("0.0.0.0:7000").await?, raft.clone(), raft.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream, server.clone()));
        }
    });
    tokio::spawn(async move {
        for serial in 0.. {
            let write = ClientRequest { client: host.name().into(), serial, status: "up".into() };
            let response = writer.client_write(ClientWriteRequest::new(write));
            _ = tokio::time::timeout(write_timeout, response).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    Ok(raft.metrics())
}

fn cluster(write_timeout: Duration) -> Cluster<Metrics> {
    elara_tokio::service(async move |host| start(host, write_timeout).await)
        .assumes_no([Fault::Crash, Fault::PowerFailure, Fault::SlowDisk])
        .set("duration=3s")
        .eventually("entries-are-applied", |nodes| {
            let nodes: Vec<_> = nodes.iter().map(|metrics| metrics.borrow().clone()).collect();
            entries_are_applied(&nodes).map_err(str::to_owned)
        })
}

fn entries_are_applied(nodes: &[RaftMetrics]) -> Result<(), &'static str> {
    if nodes.iter().any(|node| node.last_applied > 5) {
        return Ok(());
    }

    let leader = nodes.iter().find(|node| node.state.is_leader()).ok_or("there is no leader")?;
    for follower in nodes.iter().filter(|node| node.id != leader.id) {
        if follower.current_leader != Some(leader.id) {
            return Err("a node does not follow the leader");
        }
        if follower.last_log_index >= leader.last_log_index {
            return Err("a follower's log is as long as the leader's");
        }
    }
    Err(HUNG_WRITE)
}

fn run_seed(cluster: &Cluster<Metrics>, seed: u64) -> RunReport {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    run_on(cluster, &cluster.scenario(), &options).expect("the scenario is valid")
}

/// The signature of the known bug: the run's only violation is the hung write, and the same seed is
/// ok if the client gives up on that write and sends the next one.
fn is_the_known_bug(run: &RunReport) -> bool {
    let [violation] = &run.violations[..] else { return false };
    violation.message.contains(HUNG_WRITE)
        && run_seed(&cluster(Duration::from_secs(10)), run.seed).verdict == RunVerdict::Ok
}

#[test]
fn async_raft_repeats_and_fails_only_with_its_known_bug() {
    for run in crate::repeated::runs_that_repeat(&cluster(LONGER_THAN_A_RUN)) {
        let is_expected = run.verdict == RunVerdict::Ok || is_the_known_bug(&run);
        assert!(is_expected, "seed {}: {run}", run.seed);
    }
}

#[test]
fn async_raft_can_leave_a_write_uncommitted_until_the_next_one() {
    let cluster = cluster(LONGER_THAN_A_RUN);
    let failure = (1..=2_000).map(|seed| run_seed(&cluster, seed)).find(RunReport::fails);
    let failure = failure.expect("some run is stuck");
    assert!(is_the_known_bug(&failure), "seed {}: {failure}", failure.seed);

    // A second violation in that run is not excused.
    let failure = run_seed(&cluster.eventually("never", |_| false), failure.seed);
    assert!(failure.fails() && !is_the_known_bug(&failure), "{failure}");
}

#[test]
fn a_cluster_that_is_stuck_for_another_reason_does_not_have_the_known_bug() {
    // Every election times out before its votes arrive.
    let cluster = cluster(LONGER_THAN_A_RUN).set("nemesis=[]").set("network.delay=500ms");
    let run = run_seed(&cluster, 1);

    let checkers: Vec<_> = run.violations.iter().map(|violation| &violation.checker).collect();
    assert_eq!(checkers, ["entries-are-applied"], "{run}");
    assert!(!is_the_known_bug(&run), "{run}");
}
