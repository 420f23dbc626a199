//! The key-value store in elara and in turmoil.

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::shapes::Shape;

#[path = "."]
pub mod on_elara {
    use elara_tokio::net::{TcpListener, TcpStream};
    use tokio::spawn;
    use tokio::time::timeout;

    pub mod cluster;
    pub mod service;
}

#[path = "."]
pub mod unchanged {
    use tokio::net::{TcpListener, TcpStream};
    use tokio::spawn;
    use tokio::time::timeout;

    pub mod cluster;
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
