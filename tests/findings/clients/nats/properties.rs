//! What a user expects of async-nats under random faults. Each release has a copy of this module.

use std::sync::atomic::Ordering;
use std::time::Duration;

use elara_tokio::{Cluster, ScriptContext};
use futures_util::StreamExt;
use tokio::time::{Instant, sleep, timeout};

use super::async_nats::connection::State;
use super::async_nats::{Client, ConnectOptions};
use crate::nats::server::{Server, certificate};
use crate::{FAULTS, SLACK};

const ROOTS: &str = "roots.pem";
const TIMEOUT: Duration = Duration::from_secs(1);
const PING_INTERVAL: Duration = Duration::from_millis(300);

fn cluster(
    script: impl AsyncFn(ScriptContext<Server>) -> elara_tokio::Result + Send + Sync + 'static,
) -> Cluster<Server> {
    let server = elara_tokio::service(async |_| Server::start().await).nodes(1);
    let client = async move |sim| {
        std::fs::write(ROOTS, certificate())?;
        script(sim).await
    };
    server.script("client", client).set("nemesis=swarm")
}

fn options() -> ConnectOptions {
    ConnectOptions::new()
        .require_tls(true)
        .add_root_certificates(ROOTS.into())
        .connection_timeout(TIMEOUT)
        .ping_interval(PING_INTERVAL)
}

/// Has a timeout of its own, so that it does not depend on that of the library.
async fn connect() -> Client {
    loop {
        if let Ok(Ok(client)) = timeout(TIMEOUT, options().connect("n1:4222")).await {
            return client;
        }
        sleep(TIMEOUT).await;
    }
}

pub fn connecting_ends_in_time() -> Cluster<Server> {
    cluster(async |_| {
        let start = Instant::now();
        while start.elapsed() < FAULTS {
            let attempt = timeout(TIMEOUT + SLACK, options().connect("n1:4222")).await;
            assert!(attempt.is_ok(), "`connect` outlasts its timeout");
            sleep(TIMEOUT / 2).await;
        }
        Ok(())
    })
}

pub fn a_limited_subscription_ends() -> Cluster<Server> {
    const LIMIT: usize = 20;
    cluster(async |sim| {
        let start = Instant::now();
        let client = connect().await;
        let mut subscribers = Vec::new();
        while start.elapsed() < FAULTS {
            let mut subscriber = client.subscribe("ticks").await?;
            subscriber.unsubscribe_after(LIMIT as u64).await?;
            let count = subscriber.by_ref().take(LIMIT + 1).count().await;
            assert_eq!(count, LIMIT, "the subscriber gets a wrong number of messages");
            subscribers.push(subscriber);
        }

        sleep(3 * FAULTS).await;
        let left = sim.read(sim.nodes()[0], Server::subscriptions);
        assert_eq!(left, Some(0), "the server still sends to a subscription that has ended");
        Ok(())
    })
}

pub fn a_silent_server_is_noticed() -> Cluster<Server> {
    cluster(async |_| {
        let start = Instant::now();
        let client = connect().await;
        let mut subscriber = client.subscribe("ticks").await?;
        let connections = || client.statistics().connects.load(Ordering::Relaxed);

        let mut last_news = Instant::now();
        while start.elapsed() < FAULTS {
            let before = connections();
            client.publish("status", "up".into()).await?;
            let has_message = timeout(PING_INTERVAL / 2, subscriber.next()).await.is_ok();
            let is_connected = client.connection_state() == State::Connected;
            if has_message || !is_connected || connections() != before {
                last_news = Instant::now();
            }
            let silence = last_news.elapsed();
            assert!(silence < 6 * PING_INTERVAL, "the client stays connected to a silent server");
        }
        Ok(())
    })
}
