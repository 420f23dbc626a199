//! A node that never waits fails, and does not hang. Each test reaches the real limit of a step.

use std::time::Instant;

use elara::run::RunVerdict;
use elara_tokio::Cluster;
use elara_tokio::net::{TcpListener, TcpStream};
use tokio::io::AsyncReadExt;

use crate::common::{SECOND, run, scripted};

#[track_caller]
fn expect_spin(cluster: &Cluster) {
    let run = run(cluster, 1);
    assert!(run.fails() && run.violations[0].message.contains("it spins"), "{run}");
}

#[test]
fn a_node_that_blocks_for_good_names_its_seed() {
    let cluster = scripted(async |_| {
        let (sender, receiver) = std::sync::mpsc::channel();
        tokio::spawn(async move { sender.send(()) });
        Ok(receiver.recv()?)
    });

    let errors = support::failure_alone(|| cluster.expect_ok(7..=7), &[]);
    let headline = "with seed 7, at 0 s, script's `on_start` has not returned for 15s of real time";
    assert!(errors.contains(headline) && errors.contains("replay: ELARA_RECORD="), "{errors}");
}

#[test]
fn so_does_blocking_work_that_never_waits_and_it_is_in_the_backtrace() {
    #[inline(never)]
    fn compute() {
        while std::hint::black_box(true) {}
    }
    let cluster = scripted(async |_| Ok(tokio::task::spawn_blocking(compute).await?));

    let errors = support::failure_alone(|| cluster.expect_ok(7..=7), &[]);
    assert!(errors.contains("with seed 7") && errors.contains("not returned for 15s"), "{errors}");
    assert!(errors.contains("compute"), "{errors}");
}

#[test]
fn a_loop_that_waits_for_the_clock_spins() {
    expect_spin(&scripted(async |_| {
        let start = Instant::now();
        while start.elapsed() < SECOND {}
        Ok(())
    }));
}

#[test]
fn a_loop_around_a_closed_socket_spins_and_a_long_one_that_ends_does_not() {
    let reader = async || -> std::io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        drop(TcpStream::connect("localhost:7").await?);
        let (mut stream, _) = listener.accept().await?;
        loop {
            _ = stream.read(&mut [0]).await?;
        }
    };
    let cluster = scripted(async move |_| Ok(reader().await?));
    expect_spin(&cluster);

    let busy = scripted(async |_| {
        for _ in 0..400_000 {
            tokio::task::consume_budget().await;
        }
        Ok(())
    });
    assert_eq!(run(&busy, 1).verdict, RunVerdict::Ok);
}
