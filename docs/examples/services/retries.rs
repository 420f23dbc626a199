//! Two bugs of HTTP services that a client's timeout brings out, and their counterexamples.

mod counterexample;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use elara_tokio::net::TcpListener;
use elara_tokio::{Cluster, Result, Value};
use tokio::time::{sleep, timeout};

use crate::counterexample::expect_steps;

const TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Counter {
    sum: AtomicI64,
    is_busy: AtomicBool,
}

async fn add(State(counter): State<Arc<Counter>>, Path(amount): Path<i64>) -> String {
    (counter.sum.fetch_add(amount, Ordering::Relaxed) + amount).to_string()
}

/// The bug: if the handler is dropped during its wait, the counter stays busy.
async fn add_alone(counter: State<Arc<Counter>>, amount: Path<i64>) -> (StatusCode, String) {
    if counter.is_busy.swap(true, Ordering::Relaxed) {
        return (StatusCode::SERVICE_UNAVAILABLE, "busy".to_owned());
    }
    sleep(Duration::from_millis(10)).await;
    counter.is_busy.store(false, Ordering::Relaxed);
    (StatusCode::OK, add(counter, amount).await)
}

async fn send(path: &str) -> Result<Value> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let sum: i64 = client.post(format!("http://api{path}")).send().await?.text().await?.parse()?;
    Ok(if sum == 0 { Value::Nil } else { sum.into() })
}

/// The clients post to `route`, and try again after a timeout until they have made `attempts`.
fn cluster(route: &'static str, attempts: usize) -> Cluster {
    elara_tokio::service(async |_| Ok(()))
        .nodes(1)
        .host("api", async |_| {
            let routes = Router::new()
                .route("/add/{amount}", post(add))
                .route("/add-alone/{amount}", post(add_alone))
                .with_state(Arc::default());
            Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, routes).await?)
        })
        .spared("api")
        .client(&["increment"], async move |_, operation| {
            let path = format!("/{route}/{}", operation.value.as_int().unwrap_or(0));
            for _ in 0..attempts {
                if let Ok(result) = timeout(TIMEOUT, send(&path)).await {
                    return result;
                }
            }
            Err("timed out".into())
        })
        .set("workload.keys=1")
        .set("duration=3s")
}

#[test]
fn a_retried_post_adds_twice() {
    let attempt = "sends `POST /add/1` to api";
    let response = "api responds `200 OK` with `";
    expect_steps(&cluster("add", 2), &["linearizability", attempt, response, attempt, response]);
}

#[test]
fn a_dropped_handler_leaves_the_counter_busy() {
    let steps = [
        "progress",
        "api finds the client gone, and ends `POST /add-alone/",
        "without a response",
        "hyper drops the handler",
        "api responds `503 Service Unavailable` with `busy`",
    ];
    // The search for a shorter run of a stuck service is slow, so this starts with a short one.
    let write = r#"{"client": 0, "at": "10ms", "do": "increment", "key": 0, "value": 1}"#;
    let crash = r#"{"at": "18ms", "crash": "n1", "restart": "100ms"}"#;
    let cluster = cluster("add-alone", 1)
        .set("nemesis=[]")
        .set("network.delay=1ms")
        .set(format!("workload.script=[{write}]"))
        .set(format!("faults=[{crash}]"));
    expect_steps(&cluster, &steps);
}
