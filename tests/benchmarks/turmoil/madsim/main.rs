//! Makes one measurement on madsim, and prints the number of its operations.

#[path = "../shapes.rs"]
mod shapes;

#[path = ".."]
mod store {
    use madsim::net::{TcpListener, TcpStream};
    use madsim::task::spawn;
    use madsim::time::{sleep, timeout};

    pub mod clients;
    pub mod service;
}

use std::sync::atomic::Ordering;
use std::time::Duration;

use madsim::runtime::Runtime;

use crate::shapes::{Runs, Shape};

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [shape, seeds, millis] = &arguments[..] else {
        panic!("usage: on-madsim SHAPE SEEDS MILLISECONDS");
    };

    let runs = Runs::parse(seeds, millis);
    runs.print_operations(|seed| {
        let mut config = madsim::Config::default();
        config.net.send_latency = Duration::from_micros(500)..Duration::from_millis(2);
        let simulation = Runtime::with_seed_and_config(seed, config);

        let (hosts, operations) = store::clients::hosts(Shape::named(shape), seed);
        for host in hosts {
            let address = store::service::address(host.node);
            simulation.create_node().ip(address).build().spawn(host.run());
        }
        simulation.block_on(async move { madsim::time::sleep(runs.length).await });
        operations.load(Ordering::Relaxed)
    });
}
