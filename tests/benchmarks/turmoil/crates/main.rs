//! Published crates run without a fork, and repeat.

mod async_raft_findings;
mod gossip;
mod noraft_findings;
mod openraft_findings;
mod raft;
#[path = "../../../../docs/examples/services/repeated.rs"]
mod repeated;

use elara_tokio::{claims, service};

#[test]
fn the_usual_sources_of_randomness_repeat() {
    repeated::expect_the_same_run_elsewhere(service(async |_| {
        let numbers = [rand::random(), rand8::random(), fastrand::u64(..)];
        claims::cover(&format!("{numbers:?} {}", uuid::Uuid::new_v4()));
        Ok(())
    }));
}
