//! async-raft with its published store, over TCP. That store is in memory, so no node crashes.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteRequest, InstallSnapshotRequest,
    InstallSnapshotResponse, VoteRequest, VoteResponse,
};
use async_raft::{Config, RaftNetwork};
use async_trait::async_trait;
use elara::run::{RunOptions, run_on};
use elara::system::Description;
use elara_tokio::net::{TcpListener, TcpStream};
use elara_tokio::{Cluster, DEFAULTS, HostContext};
use memstore::{ClientRequest, ClientResponse, MemStore};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch::Receiver;

type Raft = async_raft::Raft<ClientRequest, ClientResponse, Tcp, MemStore>;
type Metrics = Receiver<async_raft::RaftMetrics>;

const LONGER_THAN_A_RUN: Duration = Duration::from_secs(3_600);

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
        .described(&Description { survives: &["partition", "pause", "link"], ..DEFAULTS })
        .eventually("entries-are-applied", |nodes| {
            nodes.iter().any(|metrics| metrics.borrow().last_applied > 5)
        })
}

#[test]
fn async_raft_replicates_and_repeats() {
    crate::repeated::expect_the_same_run_elsewhere(cluster(LONGER_THAN_A_RUN));
}

/// docs/findings.md describes this bug of async-raft.
#[test]
fn async_raft_can_leave_a_write_uncommitted_until_the_next_one() {
    let is_stuck = |write_timeout, seed| {
        let cluster = cluster(write_timeout).set("duration=3s");
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        let run = run_on(&cluster, &cluster.scenario(), &options).expect("the scenario is valid");
        run.violations.iter().any(|found| found.checker == "entries-are-applied")
    };

    let seed = (1..=2_000).find(|&seed| is_stuck(LONGER_THAN_A_RUN, seed));
    let seed = seed.expect("some run is stuck");
    assert!(!is_stuck(Duration::from_secs(10), seed), "the next write frees seed {seed}");
}
