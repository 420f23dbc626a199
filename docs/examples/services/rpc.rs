//! A gRPC service with the published crate tonic: HTTP/2 with many requests on one connection.
//!
//! The messages and the service are as `tonic-build` generates them from a `.proto` file.

mod counterexample;
mod repeated;
mod store;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use elara_tokio::{Operation, Value};
use tokio::sync::Mutex;
use tonic::body::Body;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{NamedService, UnaryService};
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

use crate::store::Store;

const WRITE: &str = "/store.Store/Write";
const READ: &str = "/store.Store/Read";

#[derive(Clone, PartialEq, prost::Message)]
struct Entry {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

/// The service, and each of its methods.
#[derive(Clone)]
struct StoreService {
    store: Arc<Mutex<Store>>,
    writes: bool,
}

impl NamedService for StoreService {
    const NAME: &'static str = "store.Store";
}

impl Service<http::Request<Body>> for StoreService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let method = Self { writes: request.uri().path() == WRITE, ..self.clone() };
        let mut grpc = tonic::server::Grpc::new(ProstCodec::<Entry, Entry>::default());
        Box::pin(async move { Ok(grpc.unary(method, request).await) })
    }
}

impl UnaryService<Entry> for StoreService {
    type Response = Entry;
    type Future = BoxFuture<Response<Entry>, Status>;

    fn call(&mut self, request: Request<Entry>) -> Self::Future {
        let Self { store, writes } = self.clone();
        // tonic cancels a call whose client is gone, but a write must not stop between disk and
        // memory.
        let call = tokio::spawn(async move {
            let Entry { key, value } = request.into_inner();
            let mut store = store.lock().await;
            if writes {
                store.write(key.clone(), value).await?;
            }
            let value = store.values.get(&key).cloned().unwrap_or_default();
            Ok(Response::new(Entry { key, value }))
        });
        Box::pin(async { call.await.expect("it does not panic") })
    }
}

async fn serve(syncs: bool) -> io::Result<()> {
    let store = Arc::new(Mutex::new(Store::open(syncs).await?));
    let service = StoreService { store, writes: false };
    Server::builder().serve(([0; 4], 50_051).into(), service).await.map_err(io::Error::other)
}

/// Clients on all nodes use the service on the first node.
async fn ask(operation: Operation) -> io::Result<Value> {
    let channel = Channel::from_static("http://n1:50051").connect().await;
    let mut client = tonic::client::Grpc::new(channel.map_err(io::Error::other)?);
    client.ready().await.map_err(io::Error::other)?;
    let path = PathAndQuery::from_static(if operation.function == "read" { READ } else { WRITE });
    let entry = Entry { key: operation.key.to_string(), value: operation.value.to_string() };
    let answer = client.unary(Request::new(entry), path, ProstCodec::<Entry, Entry>::default());
    let Entry { value, .. } = answer.await.map_err(io::Error::other)?.into_inner();
    Ok(value.parse().map_or(Value::Nil, Value::Int))
}

fn cluster(syncs: bool) -> elara_tokio::Cluster {
    elara_tokio::service(async move |_| Ok(serve(syncs).await?))
        .client(&["read", "write"], async |_, operation| ask(operation).await)
}

#[test]
fn no_write_is_lost() {
    cluster(true).expect_ok(1..=4);
}

#[test]
fn its_runs_can_be_repeated() {
    repeated::expect_the_same_run_elsewhere(cluster(true));
}

#[test]
fn a_write_is_lost_without_a_sync() {
    let fault = r#"faults=[{ "at": "0.5s", "power-failure": "n1", "restart": "0.1s" }]"#;
    let steps = [
        "sends `POST /store.Store/Write`",
        "n1 responds `200` (grpc-status: 0)",
        "that it had not synced",
        "sends `POST /store.Store/Read`",
    ];
    let cluster = cluster(false).set("nemesis=[]").set(fault).set("duration=1s");
    counterexample::expect_steps(&cluster, &steps);
}
