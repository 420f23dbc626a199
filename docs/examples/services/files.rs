//! The TFTP server `tftpd`, which opens its own sockets, files and threads: an invariant over a
//! traced service. The server does not fsync, and TFTP does not ask it to. So its files survive a
//! crash, but not a power failure.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use std::{fs, io, thread};

use elara_tokio::{Cluster, Operation, Result, Value};
use tftpd::{Config, Packet, Server};
use tokio::net::UdpSocket;
use tokio::time::timeout;

#[allow(clippy::disallowed_methods, reason = "a traced service may start threads")]
fn start() -> Result {
    let ip_address = Ipv4Addr::UNSPECIFIED.into();
    let defaults = Config::new(["tftpd".to_owned()].into_iter())?;
    let mut server = Server::new(&Config { ip_address, port: 6969, overwrite: true, ..defaults })?;
    thread::spawn(move || server.listen());
    Ok(())
}

/// Uploads an empty file that is named after the value.
async fn upload(operation: Operation) -> Result<Value> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    let filename = format!("file-{}", operation.value);
    let request = Packet::Wrq { filename, mode: "octet".into(), options: Vec::new() };

    // The server answers from another port, to which the data must go.
    let mut server = "10.0.0.1:6969".parse()?;
    for packet in [request, Packet::Data { block_num: 1, data: Vec::new() }] {
        socket.send_to(&packet.serialize()?, server).await?;
        let mut answer = [0; 4];
        (_, server) = timeout(Duration::from_secs(1), socket.recv_from(&mut answer)).await??;
        let Packet::Ack(_) = Packet::deserialize(&answer)? else { return Err("refused".into()) };
    }
    Ok(operation.value)
}

fn stored_files() -> io::Result<BTreeSet<String>> {
    fs::read_dir(".")?.map(|entry| Ok(entry?.file_name().display().to_string())).collect()
}

fn cluster(fault: &str) -> Cluster<(), BTreeSet<String>> {
    let mut seen = BTreeSet::new();
    elara_tokio::service(async |_| start())
        .client(&["write"], async |_, operation| upload(operation).await)
        .view(|()| stored_files().expect("the disk is sound"))
        .always("files-stay", move |nodes| {
            seen.extend(nodes.iter().flatten().cloned());
            nodes.iter().all(|files| *files == seen)
        })
        .sometimes("uploaded", |nodes| nodes.iter().any(|files| files.len() > 1))
        .traced()
        .nodes(1)
        .set(r#"checks={ "only": ["files-stay", "uploaded", "exit"] }"#)
        .set(format!(r#"nemesis=[{{ "{fault}": "n1", "every": "1s", "restart": "0.2s" }}]"#))
        .set("workload.think=400ms")
        .set("duration=4s")
}

#[test]
fn files_survive_crashes() {
    cluster("crash").expect_ok(1..=4);
}

#[test]
fn the_loss_in_a_power_failure_is_shrunk_and_replayed() {
    let cluster = cluster("power-failure");
    let failure = catch_unwind(AssertUnwindSafe(|| cluster.expect_ok(1..=4))).unwrap_err();
    let message = failure.downcast_ref::<String>().unwrap();
    assert!(message.contains("counterexample: 1 node, 1 operation, 1 fault ("), "{message}");

    let (_, rest) = message.split_once("saved: ").unwrap();
    let replay = elara::testing::replay_on(&cluster, rest.split(' ').next().unwrap());
    assert_eq!(replay.violations[0].checker, "files-stay");
}
