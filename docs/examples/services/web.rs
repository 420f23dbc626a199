//! A web service on axum, and its client on reqwest. Only `ask` and the tests know of elara.

mod repeated;
mod store;

use std::io;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use elara::run::{RunOptions, run_on};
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
    // axum cancels a handler whose client is gone, but a write must not stop between disk and
    // memory.
    let write = tokio::spawn(async move { store.lock().await.write(key, value).await });
    write.await.expect("it does not panic").expect("the disk has no faults");
}

/// Clients on all nodes use the service on the first node.
async fn ask(Operation { function, key, value }: Operation) -> reqwest::Result<Value> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let request = match &*function {
        "read" => client.get(format!("http://n1:8080/{key}")),
        _ => client.post(format!("http://n1:8080/{key}/{value}")),
    };
    let body = request.send().await?.error_for_status()?.text().await?;
    Ok(body.parse().map_or(value, Value::Int))
}

fn cluster(syncs: bool) -> elara_tokio::Cluster {
    elara_tokio::service(async move |_| Ok(serve(syncs).await?))
        .client(&["read", "write"], async |_, operation| ask(operation).await)
}

#[test]
fn no_write_is_lost() {
    cluster(true).expect_ok(1..=20);
}

#[test]
fn those_seeds_find_a_missing_sync() {
    let cluster = cluster(false);
    assert!((1..=20).any(|seed| {
        let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
        run_on(&cluster, &cluster.scenario(), &options).expect("it is valid").fails()
    }));
}

#[test]
fn its_runs_can_be_repeated() {
    repeated::expect_the_same_run_elsewhere(cluster(true));
}

#[test]
#[should_panic(expected = "that it had not synced")]
fn a_write_is_lost_without_a_sync() {
    let fault = r#"faults=[{ "at": "0.5s", "power-failure": "n1", "restart": "0.1s" }]"#;
    cluster(false).set("nemesis=[]").set(fault).set("duration=1s").expect_ok(1..=4);
}
