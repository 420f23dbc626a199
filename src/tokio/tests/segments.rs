//! Seeds differ in how they cut writes into segments, and some of them expose a naive parser.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use elara::run::RunReport;
use elara_tokio::net::{TcpListener, TcpStream};
use elara_tokio::{Cluster, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::common::{run, service};

fn message(size: usize) -> Vec<u8> {
    (0..size).map(|index| (index % 251) as u8).collect()
}

/// A node that sends one message in one write, and a script that reads it.
fn one_message(
    size: usize,
    read: impl AsyncFn(TcpStream) -> Result + Send + Sync + 'static,
) -> Cluster {
    let sender = service(async move |_| {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        Ok(listener.accept().await?.0.write_all(&message(size)).await?)
    });
    sender.nodes(1).script("reader", async move |_| read(TcpStream::connect("n1:7").await?).await)
}

#[test]
fn a_parser_that_takes_one_read_for_one_message_fails_within_32_seeds() {
    for size in [12, 2_000, 16 << 10] {
        let naive = one_message(size, async move |mut stream| {
            let count = stream.read(&mut vec![0; size]).await?;
            if count == size { Ok(()) } else { Err("the message is short".into()) }
        });
        for first in [1, 1_000, 123_456_789] {
            let failure = (first..first + 32).map(|seed| run(&naive, seed)).find(RunReport::fails);
            let failure = failure.unwrap_or_else(|| panic!("{size} bytes pass from seed {first}"));
            assert!(failure.violations[0].message.contains("the message is short"), "{failure}");
        }
    }
}

#[test]
fn most_seeds_send_a_message_whole_and_the_others_in_packets_or_at_random() {
    const SIZE: usize = 4 * 1_448;
    let all_reads = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&all_reads);
    let cluster = one_message(SIZE, async move |mut stream| {
        let (mut bytes, mut reads) = (Vec::with_capacity(2 * SIZE), Vec::new());
        while let count @ 1.. = stream.read_buf(&mut bytes).await? {
            reads.push(count);
        }
        assert_eq!(bytes, message(SIZE));
        recorded.lock().unwrap().push(reads);
        Ok(())
    });
    // Segments that overtake each other would be read together.
    let cluster = cluster.set("network.delay=1ms");

    let mut counts = BTreeMap::new();
    for seed in 32..64 {
        let run = run(&cluster, seed);
        assert!(!run.fails(), "{run}");
        let way = match all_reads.lock().unwrap().pop().unwrap()[..] {
            [SIZE] => "whole",
            [1_448, 1_448, 2_896] => "packets",
            _ => "random",
        };
        *counts.entry(way).or_insert(0) += 1;
    }
    assert_eq!(counts, [("whole", 24), ("packets", 4), ("random", 4)].into());
}
