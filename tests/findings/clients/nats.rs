//! async-nats, over TLS.

mod server;

#[path = "nats"]
mod old {
    use nats_old as async_nats;

    pub mod properties;
}

#[path = "nats"]
mod newest {
    use nats_new as async_nats;

    pub mod properties;
}

#[test]
#[should_panic(expected = "`connect` outlasts its timeout")]
fn the_old_release_has_no_timeout_for_the_handshake() {
    old::properties::connecting_ends_in_time().expect_ok(1..=100);
}

/// Without power failures, the missing timeout cannot make the client hang first.
#[test]
#[should_panic(expected = "the server still sends to a subscription that has ended")]
fn the_old_release_forgets_the_limit_of_a_subscription() {
    let cluster = old::properties::a_limited_subscription_ends();
    cluster.assumes_no([elara_tokio::Fault::PowerFailure]).expect_ok(1..=100);
}

#[test]
#[should_panic(expected = "the client stays connected to a silent server")]
fn the_old_release_sends_no_pings_while_it_publishes() {
    old::properties::a_silent_server_is_noticed().expect_ok(1..=100);
}

#[test]
fn the_newest_release_connects_or_fails_in_time() {
    newest::properties::connecting_ends_in_time().expect_ok(effort::seeds(20, 200));
}

#[test]
fn the_newest_release_ends_a_limited_subscription() {
    newest::properties::a_limited_subscription_ends().expect_ok(effort::seeds(20, 200));
}

#[test]
fn the_newest_release_notices_a_silent_server() {
    newest::properties::a_silent_server_is_noticed().expect_ok(effort::seeds(20, 200));
}

#[test]
fn runs_repeat() {
    let cluster = newest::properties::a_silent_server_is_noticed();
    crate::repeated::expect_the_same_run_elsewhere(cluster);
}
