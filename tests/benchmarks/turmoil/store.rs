//! A small key-value store with three clients, and as many reads as writes.

use std::cell::Cell;
use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use elara_tokio::{Cluster, Operation, Value};
use tokio::sync::mpsc;

#[path = "."]
mod on_elara {
    use elara_tokio::net::{TcpListener, TcpStream};
    pub mod service;
}

#[path = "."]
mod on_turmoil {
    use turmoil::net::{TcpListener, TcpStream};
    pub mod service;
}

pub fn cluster() -> Cluster {
    elara_tokio::service(async |host| Ok(on_elara::service::serve(host.index() as u8).await?))
        .client(&["read", "write"], async |_, operation| client(operation).await)
}

async fn client(Operation { function, key, value }: Operation) -> io::Result<Value> {
    let line = if function == "read" { format!("get {key}") } else { format!("set {key} {value}") };
    let answer = on_elara::service::ask(Ipv4Addr::LOCALHOST.into(), &line).await?;
    Ok(answer.parse().map_or(Value::Nil, Value::Int))
}

pub fn run_turmoil(seed: u64, count: u8, pause: u64, length: Duration) -> u64 {
    use on_turmoil::service::{address, ask, serve};
    let mut simulation = crate::new_turmoil(seed);
    let operations = Rc::new(Cell::new(0));
    // As in elara, each operation begins on a random node. A client is the state of its random
    // numbers, and moves there.
    let (nodes, arrivals): (Vec<_>, Vec<_>) = (0..count).map(|_| mpsc::unbounded_channel()).unzip();
    let nodes = Rc::new(nodes);
    for (node, arrivals) in (0..).zip(arrivals) {
        if node < 3 {
            nodes[node as usize].send(3 * seed + u64::from(node)).expect("the node receives");
        }
        let (nodes, operations) = (Rc::clone(&nodes), Rc::clone(&operations));
        let execute = Rc::new(async move |state: u64| {
            let state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let [is_read, key, next] =
                [(state >> 63), (state >> 48) % 3, (state >> 32) % u64::from(count)];
            let line = if is_read == 1 {
                format!("get {key}")
            } else {
                format!("set {key} {}", operations.get())
            };
            let answer = ask(Ipv4Addr::LOCALHOST.into(), &line).await;
            operations.set(operations.get() + u64::from(answer.is_ok()));
            tokio::time::sleep(Duration::from_millis(pause)).await;
            nodes[next as usize].send(state).expect("the node receives");
        });
        let once = Cell::new(Some((arrivals, execute)));
        simulation.host(address(node), move || {
            let (mut arrivals, execute) = once.take().expect("no host restarts");
            async move {
                tokio::task::spawn_local(async move {
                    while let Some(state) = arrivals.recv().await {
                        let execute = Rc::clone(&execute);
                        tokio::task::spawn_local(async move { execute(state).await });
                    }
                });
                Ok(serve(node).await?)
            }
        });
    }
    crate::finish_turmoil(simulation, length);
    operations.get()
}
