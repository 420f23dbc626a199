//! The key-value store in elara and in turmoil.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use elara_tokio::{Cluster, Operation, Value};

use self::on_elara::service::Server;
use crate::shapes::Shape;

#[path = "."]
mod on_elara {
    use elara_tokio::net::{TcpListener, TcpStream};
    use tokio::spawn;
    use tokio::time::timeout;

    pub mod service;
}

#[path = "."]
mod on_turmoil {
    use tokio::spawn;
    use tokio::time::{sleep, timeout};
    use turmoil::net::{TcpListener, TcpStream};

    pub mod clients;
    pub mod service;
}

pub fn cluster(shape: Shape) -> Cluster<Arc<Server>> {
    let number = |value| if let Value::Int(number) = value { Some(number) } else { None };
    elara_tokio::service(async move |host| Ok(Server::start(host.index() as u8, shape).await?))
        .client(&["read", "write"], async move |node, Operation { key, value, .. }| {
            let key = number(key).expect("a key is a number");
            let answer = node.service().await.execute(key, number(value)).await;
            answer.map(|answer| answer.map_or(Value::Nil, Value::Int))
        })
        .nodes(usize::from(shape.nodes))
        .set(format!(r#"workload.clients=[{{"count":{}}}]"#, shape.clients))
        .set(format!("workload.keys={}", shape.keys))
        .set(format!("workload.think={}ms", shape.pause.as_millis()))
}

/// Returns the number of its operations.
pub fn run_turmoil(shape: Shape, seed: u64, length: Duration) -> u64 {
    let mut simulation = crate::new_turmoil(seed, length);
    let (hosts, operations) = on_turmoil::clients::hosts(shape, seed);
    for host in hosts {
        let address = on_turmoil::service::address(host.node);
        let host = Cell::new(Some(host));
        simulation.host(address, move || {
            let host = host.take().expect("no host restarts");
            async move {
                host.run().await;
                Ok(())
            }
        });
    }
    crate::finish_turmoil(simulation, length);
    operations.load(Ordering::Relaxed)
}
