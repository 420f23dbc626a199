//! A service as a team writes it, with axum, reqwest, retries, a lease in an object store and a
//! graceful shutdown. Each of its planted bugs is found, and its counterexample has the cause.

mod service;

use std::sync::Arc;

use elara_tokio::{Cluster, Fault, Value};
use object_store::memory::InMemory;

use self::service::{Add, Bugs, Http};
use crate::counterexample::expect_steps;

fn cluster(bugs: Bugs) -> Cluster<Http> {
    elara_tokio::service(async move |host| {
        let store = Arc::new(host.remote::<InMemory>("s3"));
        let serving = service::serve(host.name().to_owned(), store, bugs);
        tokio::spawn(async move { host.exit(format!("{:?}", serving.await)) });
        Ok(Http::new())
    })
    .store("s3", InMemory::new)
    .client(&["read", "increment"], async |node, operation| {
        let amount = operation.value.as_int().unwrap_or(0);
        let add = Add { amount, id: rand::random(), forwarded: false };
        let sum = node.service().await.add("localhost", &operation.key.to_string(), &add).await;
        sum.map(|sum| if sum == 0 { Value::Nil } else { sum.into() })
    })
    .survives([Fault::Shutdown])
}

#[test]
fn it_passes_without_a_bug() {
    cluster(Bugs::default()).expect_ok(effort::seeds(20, 300));
}

#[test]
fn its_runs_repeat() {
    crate::repeated::expect_the_same_run_elsewhere(cluster(Bugs::default()));
}

#[test]
fn a_retry_with_a_new_id_adds_twice() {
    let steps =
        ["linearizability", "\"forwarded\":true", "retrying", "\"forwarded\":true", "`200 OK`"];
    expect_steps(&cluster(Bugs { fresh_id: true, ..Bugs::default() }), &steps);
}

#[test]
fn a_lease_that_counts_from_the_reply_lasts_too_long() {
    let steps = ["linearizability", "put lease", "put counters/", "put lease", "reads key"];
    expect_steps(&cluster(Bugs { late_lease: true, ..Bugs::default() }), &steps);
}

#[test]
fn a_dropped_handler_leaves_its_key_busy() {
    let steps = ["progress", "hyper drops the handler", "`503 Service Unavailable` with `busy`"];
    expect_steps(&cluster(Bugs { no_guard: true, ..Bugs::default() }), &steps);
}

#[test]
fn a_leader_serves_after_it_has_released_its_lease_at_shutdown() {
    let steps = ["linearizability", "is asked to stop", "put lease = 0 bytes", "reads key"];
    expect_steps(&cluster(Bugs { early_release: true, ..Bugs::default() }), &steps);
}
