//! The clients of the store in turmoil and madsim, which have none of their own.
//!
//! They run on the nodes, because each further host would make turmoil slower. As in elara, each
//! operation begins on a random node. A client is the state of its random numbers, and moves there.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::service::Server;
use super::{sleep, spawn};
use crate::shapes::Shape;

/// One node, with the clients that come to it.
pub struct Host {
    pub node: u8,
    shape: Shape,
    arrivals: UnboundedReceiver<u64>,
    all: Arc<[UnboundedSender<u64>]>,
    operations: Arc<AtomicU64>,
}

/// The hosts of one run, and its count of completed operations.
pub fn hosts(shape: Shape, seed: u64) -> (Vec<Host>, Arc<AtomicU64>) {
    let (all, arrivals): (Vec<_>, Vec<_>) = (0..shape.nodes).map(|_| unbounded_channel()).unzip();
    for (client, host) in (0..shape.clients).zip(all.iter().cycle()) {
        host.send(seed << 8 | u64::from(client)).expect("the host receives");
    }

    let (all, operations) = (Arc::<[_]>::from(all), Arc::new(AtomicU64::new(0)));
    let host = |(node, arrivals)| Host {
        node,
        shape,
        arrivals,
        all: Arc::clone(&all),
        operations: Arc::clone(&operations),
    };
    ((0..).zip(arrivals).map(host).collect(), operations)
}

impl Host {
    pub async fn run(self) {
        let Self { node, shape, mut arrivals, all, operations } = self;
        let server = Server::start(node, shape).await.expect("the port is free");
        // All hosts listen before the first operation.
        sleep(Duration::from_millis(2)).await;

        while let Some(state) = arrivals.recv().await {
            let (server, all, operations) = (server.clone(), all.clone(), operations.clone());
            spawn(async move {
                let state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let key = (state >> 48 & 0x7fff) as i64 % i64::from(shape.keys);
                let value = (state >> 63 == 1).then(|| operations.load(Ordering::Relaxed) as i64);
                server.execute(key, value).await.expect("there are no faults");
                operations.fetch_add(1, Ordering::Relaxed);

                if !shape.pause.is_zero() {
                    sleep(shape.pause).await;
                }
                _ = all[(state >> 32 & 0xffff) as usize % all.len()].send(state);
            });
        }
    }
}
