//! Calls between servers, and those of clients: one line of JSON each way, over TCP.

use std::error::Error;
use std::io;
use std::net::SocketAddr;

use openraft::EmptyNode;
use openraft::error::{
    Infallible, InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::to_string;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::net::{TcpListener, TcpStream};
use super::server::{Request, Response, Server, Types};

#[derive(Serialize, Deserialize)]
enum Call {
    Append(AppendEntriesRequest<Types>),
    Install(InstallSnapshotRequest<Types>),
    Vote(VoteRequest<u64>),
    Client(Request),
}

pub(super) async fn serve(listener: TcpListener, server: Server) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(answer_calls(stream, server.clone()));
    }
}

async fn answer_calls(stream: TcpStream, server: Server) -> io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    while let Some(line) = lines.next_line().await? {
        let answer = match serde_json::from_str(&line)? {
            Call::Append(request) => to_string(&server.raft.append_entries(request).await),
            Call::Install(request) => to_string(&server.raft.install_snapshot(request).await),
            Call::Vote(request) => to_string(&server.raft.vote(request).await),
            Call::Client(request) => to_string(&server.handle(request).await),
        };
        lines.get_mut().write_all((answer? + "\n").as_bytes()).await?;
    }
    Ok(())
}

/// Sends the request of a client to a server.
pub async fn ask(address: SocketAddr, request: Request) -> io::Result<Response> {
    exchange(&mut None, address, Call::Client(request)).await
}

/// Makes a call. The connection is only kept after a whole answer, since a call may be cancelled.
async fn exchange<T: DeserializeOwned>(
    idle: &mut Option<BufReader<TcpStream>>,
    address: SocketAddr,
    call: Call,
) -> io::Result<T> {
    let mut stream = match idle.take() {
        Some(stream) => stream,
        None => BufReader::new(TcpStream::connect(address).await?),
    };
    stream.write_all((to_string(&call)? + "\n").as_bytes()).await?;
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let answer = serde_json::from_str(&line)?;
    *idle = Some(stream);
    Ok(answer)
}

/// The addresses of all servers, by id.
pub(super) struct Peers(pub Vec<SocketAddr>);

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Peer {
        Peer { id, address: self.0[id as usize], idle: None }
    }
}

pub(super) struct Peer {
    id: u64,
    address: SocketAddr,
    idle: Option<BufReader<TcpStream>>,
}

type CallResult<T, E = Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;

impl Peer {
    async fn call<T, E: Error>(&mut self, call: Call) -> CallResult<T, E>
    where
        Result<T, RaftError<u64, E>>: DeserializeOwned,
    {
        let answer = exchange(&mut self.idle, self.address, call).await;
        let answer: Result<T, RaftError<u64, E>> =
            answer.map_err(|error| Unreachable::new(&error))?;
        Ok(answer.map_err(|error| RemoteError::new(self.id, error))?)
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> CallResult<AppendEntriesResponse<u64>> {
        self.call(Call::Append(request)).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> CallResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        self.call(Call::Install(request)).await
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> CallResult<VoteResponse<u64>> {
        self.call(Call::Vote(request)).await
    }
}
