//! Async services that are stuck never pass.

use std::cell::{Cell, RefCell};
use std::future::pending;

use elara_tokio::{AtMost, Cluster, Fault, Reply, Value, service};
use support::stuck::{Store, assert_none_passes};
use tokio::time::{Instant, sleep};

use crate::common::{MILLISECOND, run};

#[test]
fn no_stuck_service_passes() {
    assert_none_passes(effort::sample_size(23, 200), |case| {
        let defect = case.defect;
        let cluster =
            service(async move |_| Ok((Instant::now(), RefCell::new(Store::new(defect)))));
        let cluster = cluster.client(&[], async |client, operation| {
            let (started, store) = client.service().await;
            let reply = store.borrow_mut().execute(&operation, started.elapsed());
            match reply {
                Some(reply) => reply,
                None => pending().await,
            }
        });
        let cluster = cluster.nodes(1).may_lose(AtMost::Minority).set(Store::CHECKS);
        let cluster = case.set.iter().fold(cluster, Cluster::set);
        run(&cluster, cluster.scenario().seed)
    });
}

/// Each handler takes one of `permits` at this wait, and gives it back after the wait. It leaks the
/// permit if it is dropped there.
fn leaks_a_permit_at(wait: u32, permits: u32) -> Cluster<Cell<u32>> {
    service(async move |_| Ok(Cell::new(permits)))
        .nodes(1)
        .client(&["bump"], async move |node, _| {
            let free = node.service().await;
            for _ in 1..wait {
                sleep(MILLISECOND).await;
            }
            if free.get() == 0 {
                return Reply::Refused("busy");
            }

            free.set(free.get() - 1);
            sleep(MILLISECOND).await;
            free.set(free.get() + 1);
            Reply::ok(Value::Nil)
        })
        .survives([Fault::Cancellation])
        .set(r#"nemesis={"swarm": ["cancel"]}"#)
        .set("cpu.fifo-tasks=true")
}

fn is_stuck_in_some_run(cluster: &Cluster<Cell<u32>>) -> bool {
    let is_stuck = |seed| run(cluster, seed).violations.iter().any(|it| it.checker == "progress");
    (1..=500).any(is_stuck)
}

#[test]
fn a_swarm_cancels_a_handler_at_any_wait() {
    for wait in [2, 6, 20, 70] {
        assert!(is_stuck_in_some_run(&leaks_a_permit_at(wait, 1)), "{wait}");
    }
}

#[test]
fn some_runs_cancel_often_enough_to_drain_a_pool() {
    assert!(is_stuck_in_some_run(&leaks_a_permit_at(1, 64)));
}
