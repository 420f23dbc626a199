//! The log under elara: correct with all its safeguards, and broken without each of them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use elara_tokio::{Cluster, Fault, HostContext, Operation, Remote, Value};
use futures_util::{FutureExt, TryStreamExt};
use object_log::{Safeguards, Writer, entry_path, snapshot};
use object_store::ObjectStore;
use object_store::memory::InMemory;
use tokio::sync::Mutex;

type Node = Mutex<Writer<Remote<InMemory>>>;

async fn start(host: HostContext) -> elara_tokio::Result<Node> {
    let config = host.config();
    let safeguards = Safeguards {
        conditional_put: config.is_on("conditional-put"),
        own_entry_check: config.is_on("own-entry-check"),
        read_barrier: config.is_on("read-barrier"),
        snapshot_check: config.is_on("snapshot-check"),
        apply_after_put: config.is_on("apply-after-put"),
    };

    let bucket = host.remote::<InMemory>("s3");
    Ok(Mutex::new(Writer::new(bucket, safeguards)))
}

async fn execute(node: &Node, operation: Operation) -> object_store::Result<Value> {
    let mut writer = node.lock().await;
    let counter = operation.key.as_int().unwrap();
    match operation.value.as_int() {
        Some(amount) => Ok(writer.add(counter, amount, rand::random()).await?.into()),
        None => Ok(writer.read(counter).await?.map_or(Value::Nil, Value::from)),
    }
}

/// Whether the entries from the snapshot on follow each other without a gap.
async fn has_no_gap(bucket: &InMemory) -> bool {
    let (snapshot, _) = snapshot(bucket).await.unwrap();
    let listed: Vec<_> = bucket.list(Some(&"log".into())).try_collect().await.unwrap();

    let index_of = |name: &str| name.parse::<u64>().unwrap();
    let last = listed.iter().filter_map(|entry| entry.location.filename()).map(index_of).max();
    let is_listed = |index| listed.iter().any(|entry| entry.location == entry_path(index));
    (snapshot.entries..last.unwrap_or(0)).all(is_listed)
}

fn cluster() -> Cluster<Node> {
    elara_tokio::service(start)
        .store("s3", InMemory::new)
        .client(&["read", "increment"], async |node, op| execute(node.service().await, op).await)
        .survives([Fault::Cancellation])
        .nodes(2..=3)
        .always("no-gap", |nodes| {
            let buckets = nodes.of::<InMemory>();
            buckets.iter().all(|bucket| has_no_gap(bucket).now_or_never().unwrap())
        })
        .named("object-log")
        .safeguard("conditional-put", "A put overwrites the entry of another writer.")
        .safeguard("own-entry-check", "A put that finds its own entry is made again.")
        .safeguard("read-barrier", "A read trusts the writer's memory.")
        .safeguard("snapshot-check", "Any put that succeeds is acknowledged.")
        .safeguard("apply-after-put", "The memory changes first, and is rolled back on an error.")
}

#[test]
fn the_log_is_linearizable() {
    cluster().expect_ok(effort::seeds(40, 2_000));
}

/// Expects that a search finds the bug, and that its counterexample has these parts.
#[track_caller]
fn expect_bug(cluster: &Cluster<Node>, parts: &[&str]) {
    let test = AssertUnwindSafe(|| cluster.expect_ok(1..=500));
    let message: String = *catch_unwind(test).expect_err("the test fails").downcast().unwrap();
    for part in parts {
        assert!(message.contains(part), "no {part:?} in\n{message}");
    }
}

#[test]
fn a_plain_put_overwrites_an_acknowledged_entry() {
    expect_bug(&cluster().without("conditional-put"), &["linearizability"]);
}

#[test]
fn a_retry_of_a_put_that_has_taken_effect_adds_twice() {
    let careless = || cluster().without("own-entry-check");
    let refusal = "refused, it already exists";
    expect_bug(
        &careless().set(r#"nemesis={"swarm": ["lost-call"]}"#),
        &["gets a timeout", refusal],
    );

    let resent = careless().set(r#"nemesis={"swarm": ["put-error"]}"#);
    expect_bug(&resent, &["gets a 500 for a put that has succeeded", "(resent)", refusal]);
}

/// The writer once looked for its own entry only after a retry of its own.
#[test]
fn a_put_that_the_client_has_resent_adds_once() {
    elara::testing::expect_fixed(&cluster(), "scenarios/regressions");
}

#[test]
fn a_read_from_memory_is_stale() {
    expect_bug(&cluster().without("read-barrier"), &["linearizability"]);
}

#[test]
fn a_slow_put_succeeds_where_a_snapshot_has_deleted_the_fence() {
    expect_bug(&cluster().without("snapshot-check"), &["`delete log/", " earlier: ok"]);
}

#[test]
fn only_a_cancellation_skips_the_rollback() {
    let careless = || cluster().without("apply-after-put");
    expect_bug(&careless(), &["drops the handler of"]);
    careless().assumes_no([Fault::Cancellation]).expect_ok(effort::seeds(20, 500));
}
