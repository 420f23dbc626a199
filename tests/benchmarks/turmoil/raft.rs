//! The openraft example with its journal: five servers, and three clients at the leader.

#[path = "../../../docs/examples/openraft/tests/simulation.rs"]
mod on_elara;

#[path = "../../../docs/examples/openraft/src"]
#[allow(dead_code, reason = "the comparison uses only a part of it")]
mod on_turmoil {
    use turmoil::fs::shim::tokio::fs;
    use turmoil::net;

    pub mod network;
    pub mod server;
    pub mod store;
}

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use self::on_turmoil::server::{Request, Response, Server, Settings};

pub fn cluster() -> elara_tokio::Cluster<replicated_map::server::Server> {
    on_elara::cluster().set("workload.routing=leader")
}

pub fn run_turmoil(seed: u64, length: Duration) -> u64 {
    let (mut simulation, operations) = (crate::new_turmoil(seed, length), Rc::new(Cell::new(0)));
    let all = [1, 2, 3, 4, 5].map(|last| SocketAddr::from(([10, 0, 0, last], 7000)));
    for (id, address) in all.into_iter().enumerate() {
        let operations = Rc::clone(&operations);
        simulation.host(address.ip(), move || {
            let (mut addresses, operations) = (all.to_vec(), Rc::clone(&operations));
            // turmoil cannot bind the address of a host.
            addresses[id].set_ip(Ipv4Addr::UNSPECIFIED.into());
            async move {
                // Nor can it open a directory for an fsync. But it lets a file have the same path.
                turmoil::fs::shim::tokio::fs::write("/", "").await?;
                let server = Server::start(Settings::new(id as u64, "/".into(), addresses)).await?;
                for key in 0..3 {
                    tokio::task::spawn_local(client(server.clone(), key, Rc::clone(&operations)));
                }
                Err(server.run().await.into())
            }
        });
    }
    crate::finish_turmoil(simulation, length);
    operations.get()
}

async fn client(server: Server, key: i64, operations: Rc<Cell<u64>>) {
    for step in 0.. {
        let request = if step % 2 == 0 { Request::Read(key) } else { Request::Write(key, step) };
        let is_ok = matches!(server.handle(request).await, Response::Done | Response::Value(_));
        operations.set(operations.get() + u64::from(is_ok));
        // The clients of the followers only wait for their turn.
        let pause = if is_ok { 50 + 3 * key as u64 } else { 300 };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}
