//! Services on tokio's own sockets and files: faults reach them, and their limits are named.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use elara::run::RunVerdict;
use elara_tokio::{Cluster, Value, service};
use socket2::{SockRef, TcpKeepalive};
use tokio::fs::{self, File};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use crate::common::{SECOND, expect_failure, run, scripted};

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    NoFileSync,
    NoDirectorySync,
    /// It answers, and then saves with calls that block the node.
    AnswersFirst,
}

async fn save(sum: i64, bug: Bug) -> io::Result<()> {
    let mut file = File::create("sum.new").await?;
    file.write_i64(sum).await?;
    file.flush().await?;
    if bug != Bug::NoFileSync {
        file.sync_all().await?;
    }
    fs::rename("sum.new", "sum").await?;
    if bug != Bug::NoDirectorySync {
        File::open(".").await?.sync_all().await?;
    }
    Ok(())
}

fn save_blocking(sum: i64) -> io::Result<()> {
    let mut file = std::fs::File::create("sum.new")?;
    file.write_all(&sum.to_be_bytes())?;
    file.sync_all()?;
    std::fs::rename("sum.new", "sum")?;
    std::fs::File::open(".")?.sync_all()
}

async fn serve(bug: Bug) -> io::Result<()> {
    let saved = if fs::try_exists("sum").await? { fs::read("sum").await? } else { vec![0; 8] };
    let sum = Arc::new(tokio::sync::Mutex::new(saved.as_slice().read_i64().await?));
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let sum = Arc::clone(&sum);
        tokio::spawn(async move {
            let amount = stream.read_i64().await?;
            let mut sum = sum.lock().await;
            *sum += amount;
            if bug == Bug::AnswersFirst {
                _ = stream.write_i64(*sum).await;
                return save_blocking(*sum);
            }
            save(*sum, bug).await?;
            stream.write_i64(*sum).await
        });
    }
}

fn counter(bug: Bug) -> Cluster {
    let cluster = service(async |_| Ok(())).nodes(1);
    let cluster = cluster.host("counter", async move |_| Ok(serve(bug).await?));
    let cluster = cluster.client(&["increment"], async |_, operation| {
        let mut stream = TcpStream::connect("counter:7000").await?;
        stream.write_i64(operation.value.as_int().unwrap_or(0)).await?;
        stream.read_i64().await.map(|sum| if sum == 0 { Value::Nil } else { sum.into() })
    });
    cluster.set("workload.keys=1").set("duration=2s").set(r#"nemesis={"swarm":["power-failure"]}"#)
}

#[test]
fn power_failures_find_each_bug_of_a_counter_and_no_other() {
    counter(Bug::None).expect_ok(1..=effort::sample_size(4, 200));
    for bug in [Bug::NoFileSync, Bug::NoDirectorySync, Bug::AnswersFirst] {
        let cluster = counter(bug);
        assert!((1..=40).any(|seed| run(&cluster, seed).verdict == RunVerdict::Violation));
    }
}

#[test]
fn keepalive_finds_a_peer_that_has_lost_its_power() {
    let cluster = service(async |_| {
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        let mut streams = Vec::new();
        loop {
            streams.push(listener.accept().await?);
        }
    });
    let cluster: Cluster = cluster.nodes(1).script("script", async |sim| {
        let mut silent = TcpStream::connect("n1:7000").await?;
        let mut probed = TcpStream::connect("n1:7000").await?;
        SockRef::from(&probed).set_tcp_keepalive(&TcpKeepalive::new().with_time(3 * SECOND))?;
        sleep(SECOND).await;
        sim.cut_power("n1").await.heal().await;

        let reset = timeout(5 * SECOND, probed.read_u8()).await?;
        assert_eq!(reset.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert!(timeout(5 * SECOND, silent.read_u8()).await.is_err());
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_file_that_passes_to_another_host_is_named() {
    let log = Arc::new(Mutex::new(None));
    let cluster = service(async move |_| {
        let mut log = log.lock().unwrap();
        Ok(log.get_or_insert_with(|| std::fs::File::create("log").unwrap()).write_all(b"up")?)
    });
    let run = run(&cluster.set("nemesis=[]"), 1);
    assert!(run.violations[0].message.contains("another host or run has opened"), "{run}");
}

#[test]
fn a_task_that_another_host_wakes_is_named() {
    let pool = Arc::new(tokio::sync::Notify::new());
    let shared = Arc::clone(&pool);
    let cluster = service(async move |_| {
        pool.notified().await;
        Ok(())
    });
    let cluster = cluster.nodes(1).script("script", async move |_| {
        sleep(SECOND).await;
        shared.notify_waiters();
        Ok(())
    });
    let run = run(&cluster, 1);
    assert!(run.violations[0].message.contains("wakes a task of another host"), "{run}");
}

#[test]
fn a_call_that_is_not_served_is_named_with_its_caller() {
    #[inline(never)]
    fn link_current() {
        _ = std::hint::black_box(&std::os::unix::fs::symlink("v2", "current"));
    }

    let link = scripted(async |_| Ok(tokio::task::spawn_blocking(link_current).await?));
    expect_failure(&link, &["calls `symlink`", "`Cluster::traced`", "link_current`"]);
    let moves = scripted(async |_| Ok(std::env::set_current_dir("tests")?));
    expect_failure(&moves, &["calls `chdir`"]);
    let unix = scripted(async |_| Ok(tokio::net::UnixListener::bind("socket").map(drop)?));
    expect_failure(&unix, &["calls `socket(AF_UNIX)`"]);
    let pair = scripted(async |_| Ok(tokio::net::UnixStream::pair().map(drop)?));
    expect_failure(&pair, &["calls `socketpair`"]);
}

#[test]
fn the_temporary_folder_and_the_working_directory_are_on_the_simulated_disk() {
    let cluster = scripted(async |_| {
        std::fs::write("/tmp/elara-scratch", "")?;
        std::fs::write(std::env::temp_dir().join("elara-scratch"), "")?;
        std::fs::write(std::env::current_dir()?.join("elara-log"), "x")?;
        assert_eq!(std::fs::read("elara-log")?, b"x");
        assert!(!std::fs::exists("/elara-log")? && !std::fs::exists("Cargo.toml")?);
        Ok(())
    });
    cluster.expect_ok(1..=1);
    assert!(!std::fs::exists("elara-log").unwrap());
    assert!(!std::fs::exists("/tmp/elara-scratch").unwrap());
}

#[test]
fn the_working_directory_is_simulated_though_it_is_a_fixture() {
    let cluster = scripted(async |_| {
        std::fs::write("elara-log", std::fs::read("Cargo.toml")?)?;
        let names = std::fs::read_dir(".")?.map(|entry| entry.unwrap().file_name());
        assert_eq!(names.collect::<Vec<_>>(), ["elara-log"]);
        Ok(())
    });
    cluster.fixtures(env!("CARGO_MANIFEST_DIR")).expect_ok(1..=1);
}
