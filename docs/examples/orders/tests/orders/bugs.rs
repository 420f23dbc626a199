//! The four planted bugs, each in the run to which a search has shrunk it.

#[path = "../../../services/counterexample.rs"]
mod counterexample;

use elara_tokio::Cluster;

use self::counterexample::expect_steps;
use crate::{serve, with_database};

/// The service with this bug. Each order is a time and a client, and goes to n1.
fn planted(bug: &'static str, orders: &[(&str, u32)], faults: &str) -> Cluster {
    let entry = |(cart, (at, client))| {
        format!(r#"{{"client":{client},"at":"{at}","to":"n1","do":"enqueue","value":{cart}}}"#)
    };
    let script: Vec<String> = (1..).zip(orders.iter().copied()).map(entry).collect();

    with_database(elara_tokio::service(async move |_| serve(bug).await))
        .set("nemesis=[]")
        .set("duration=1500ms")
        .set("recovery=10s")
        .set(format!("workload.script=[{}]", script.join(",")))
        .set(format!("faults=[{faults}]"))
}

/// Resets the connections of the database between its next sync and its answer.
fn reset_after_commit(at: &str) -> String {
    let sync = r#"{"file":"*","operation":"sync","of":"db1"}"#;
    format!(r#"{{"at":"{at}","reset-connections":"db","upon":{sync}}}"#)
}

#[test]
fn a_commit_without_an_answer_is_repeated() {
    let cluster = planted("retry-commit", &[("200ms", 0)], &reset_after_commit("200ms"));
    let order = "INSERT INTO orders";
    expect_steps(&cluster, &["done twice", order, "COMMIT -> (no full answer)", order, "COMMIT"]);
}

#[test]
fn two_orders_overwrite_each_others_stock() {
    let cluster = planted("lost-update", &[("200ms", 0), ("200ms", 1)], "");
    let update = "UPDATE stock SET units = 99999";
    expect_steps(&cluster, &["add up to 100001", update, update]);
}

#[test]
fn an_order_is_marked_but_never_charged() {
    let cluster = planted("mark-first", &[("200ms", 0)], &reset_after_commit("400ms"));
    expect_steps(&cluster, &["is not done", "UPDATE outbox SET sent = true"]);
}

#[test]
fn a_cancelled_handler_leaves_its_transaction_open() {
    let insert = r#"{"message":"tcp-data","of":"n1","nth":4}"#;
    let cancel = format!(r#"{{"at":"100ms","cancel":"n1","nth":0,"upon":{insert}}}"#);
    let cluster = planted("raw-begin", &[("100ms", 0), ("300ms", 0), ("500ms", 0)], &cancel);
    expect_steps(
        &cluster,
        &["already a transaction", "INSERT INTO orders", "drops the handler", "still open"],
    );
}
