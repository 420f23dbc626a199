//! A web service with the published crates axum and reqwest.

mod repeated;
mod store;

use std::io;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use elara_tokio::{Operation, Value};
use tokio::net::TcpListener;
use tokio::sync::Mutex;

use crate::store::Store;

type Shared = Arc<Mutex<Store>>;

async fn serve(syncs: bool) -> io::Result<()> {
    let store = Arc::new(Mutex::new(Store::open(syncs).await?));
    let app = Router::new()
        .route("/{key}", get(read))
        .route("/{key}/{value}", post(write))
        .with_state(store);
    axum::serve(TcpListener::bind("[::]:8080").await?, app).await
}

async fn read(State(store): State<Shared>, Path(key): Path<String>) -> String {
    store.lock().await.values.get(&key).cloned().unwrap_or_default()
}

async fn write(State(store): State<Shared>, Path((key, value)): Path<(String, String)>) {
    store.lock().await.write(key, value).await.expect("the disk has no faults");
}

/// Clients on all nodes use the service on the first node.
async fn ask(operation: Operation) -> reqwest::Result<Value> {
    let url = format!("http://n1:8080/{}", operation.key);
    if operation.function == "read" {
        let text = reqwest::get(url).await?.text().await?;
        return Ok(text.parse().map_or(Value::Nil, Value::Int));
    }
    let url = format!("{url}/{}", operation.value);
    reqwest::Client::new().post(url).send().await?.error_for_status()?;
    Ok(operation.value)
}

fn cluster(syncs: bool) -> elara_tokio::Cluster {
    elara_tokio::service(async move |_| serve(syncs).await)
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
#[should_panic(expected = "that it had not synced")]
fn a_write_is_lost_without_a_sync() {
    cluster(false).expect_ok(1..=4);
}
