//! Reads the counterexample of a service with a planted bug.

use std::panic::{AssertUnwindSafe, catch_unwind};

use elara_tokio::Cluster;

/// Expects that a search finds the bug, and that its counterexample has these parts in this order.
#[track_caller]
pub fn expect_steps<S: 'static>(cluster: &Cluster<S>, parts: &[&str]) {
    let test = AssertUnwindSafe(|| cluster.expect_ok(1..=200));
    let message: String = *catch_unwind(test).expect_err("the test fails").downcast().unwrap();

    let mut rest = message.as_str();
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { panic!("no {part:?} in\n{message}") };
        rest = after;
    }
}
