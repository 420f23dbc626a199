//! Runs the same service in elara and in turmoil, and prints the processor time of an operation.
//!
//! Both have three nodes, three clients, as many reads as writes, delays of 0.5 to 2 ms and no faults. turmoil keeps its default
//! tick of 1 ms, and its clients run on the nodes, because each further host would make it slower. elara's time includes the
//! start of the nodes and the check of linearizability. The runs alternate, and the table has their medians.

use std::cell::Cell;
use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_tokio::{Cluster, Node, Operation, Value};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use tokio::sync::mpsc;

#[path = "."]
mod on_tokio {
    use tokio::net::{TcpListener, TcpStream};
    pub mod service;
}

#[path = "."]
mod on_turmoil {
    use turmoil::net::{TcpListener, TcpStream};
    pub mod service;
}

/// The virtual duration of a run.
const SECONDS: u64 = 20;
const SEEDS: u64 = 3;

fn main() {
    let cluster = elara_tokio::service(|node: Node| on_tokio::service::serve(node.index as u8))
        .client(&["read", "write"], async |_, operation| client(operation).await)
        .set("nemesis=[]")
        .set(format!("duration={SECONDS}s"))
        .set("quiet=0.1s");
    println!("| pause of a client | turmoil | elara | ratio |");
    println!("|---|---|---|---|");
    // The default of `elara-tokio` is 50 ms, and that of a scenario file is 20 ms.
    for pause in [50, 20, 5, 0] {
        let cluster = cluster.clone().set(format!("workload.think={pause}ms"));
        let pairs = (1..=SEEDS).map(|seed| {
            let turmoil = micros_per_operation(|| run_turmoil(seed, pause));
            (turmoil, micros_per_operation(|| run_elara(&cluster, seed)))
        });
        let pairs: Vec<(f64, f64)> = pairs.collect();
        let median = |of: fn(&(f64, f64)) -> f64| {
            let mut values: Vec<f64> = pairs.iter().map(of).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        let (turmoil, elara, ratio) =
            (median(|it| it.0), median(|it| it.1), median(|it| it.1 / it.0));
        println!("| {pause} ms | {turmoil:.0} us | {elara:.0} us | {ratio:.1} |");
    }
}

/// `run` returns the number of its operations.
fn micros_per_operation(run: impl FnOnce() -> u64) -> f64 {
    let used = || -> i64 {
        let usages = [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].map(getrusage);
        let times = usages.into_iter().flatten().map(|it| it.user_time() + it.system_time());
        times.map(|time| time.num_microseconds()).sum()
    };
    let before = used();
    let operations = run();
    (used() - before) as f64 / operations as f64
}

async fn client(Operation { function, key, value }: Operation) -> io::Result<Value> {
    let line = if function == "read" { format!("get {key}") } else { format!("set {key} {value}") };
    let answer = on_tokio::service::ask(Ipv4Addr::LOCALHOST.into(), &line).await?;
    Ok(answer.parse().map_or(Value::Nil, Value::Int))
}

fn run_elara(cluster: &Cluster, seed: u64) -> u64 {
    let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
    let run = run_on(cluster, &cluster.scenario(), &options).expect("the scenario is valid");
    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    run.operations.ok
}

fn run_turmoil(seed: u64, pause: u64) -> u64 {
    use on_turmoil::service::{address, ask, serve};
    let mut simulation = turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(Duration::from_secs(SECONDS + 1))
        .min_message_latency(Duration::from_micros(500))
        .max_message_latency(Duration::from_millis(2))
        .build();
    let operations = Rc::new(Cell::new(0));
    // As in elara, each operation begins on a random node. A client is the state of its random numbers, and moves there.
    let (nodes, arrivals): (Vec<_>, Vec<_>) = (0..3).map(|_| mpsc::unbounded_channel()).unzip();
    let nodes = Rc::new(nodes);
    for (node, arrivals) in (0..).zip(arrivals) {
        nodes[node as usize].send(3 * seed + u64::from(node)).expect("the node receives");
        let (nodes, operations) = (Rc::clone(&nodes), Rc::clone(&operations));
        let execute = Rc::new(async move |state: u64| {
            let state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let [is_read, key, next] = [(state >> 63), (state >> 48) % 3, (state >> 32) % 3];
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
    while simulation.elapsed() < Duration::from_secs(SECONDS) {
        simulation.step().expect("no host fails");
    }
    operations.get()
}
