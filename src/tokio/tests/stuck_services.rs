//! Async services that are stuck never pass.

use std::cell::RefCell;
use std::future::pending;

use elara_tokio::{AtMost, Cluster, service};
use support::stuck::{Store, assert_none_passes};
use tokio::time::Instant;

use crate::common::run;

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
