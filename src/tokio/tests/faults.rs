//! Sockets and files during faults.

use std::io::ErrorKind;

use elara::run::{RunOptions, run_on};
use elara_base::trace::Fact;
use elara_tokio::fs::{self, File};
use elara_tokio::net::{TcpListener, TcpStream, UdpSocket};
use elara_tokio::{Cluster, Result, Value, claims};
use expect_test::expect;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::common::{MILLISECOND, SECOND, expect_violation, run, scripted, service};

async fn echo() -> Result {
    let listener = TcpListener::bind("[::]:7").await?;
    loop {
        let (mut reader, mut writer) = listener.accept().await?.0.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}

/// A script that has a connection to an echo, when this fault hits.
fn after(
    fault: &str,
    script: impl AsyncFn(TcpStream) -> Result + Send + Sync + 'static,
) -> Cluster {
    let cluster = service(async |_| echo().await).nodes(1).script("script", async move |_| {
        let mut stream = TcpStream::connect("n1:7").await?;
        stream.write_u8(1).await?;
        stream.read_u8().await?;
        claims::cover("connected");
        script(stream).await
    });
    cluster.set(format!(r#"faults=[{{"at": "0s", "upon": {{"coverage": "connected"}}, {fault}}}]"#))
}

#[test]
fn a_crash_closes_connections_and_refuses_new_ones() {
    let cluster = after(r#""crash": "n1""#, async |mut stream| {
        assert_eq!(timeout(SECOND, stream.read(&mut [0])).await??, 0);
        assert_eq!(
            TcpStream::connect("n1:7").await.unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
        Ok(())
    });
    cluster.expect_ok(1..=10);
}

#[test]
fn a_power_failure_is_silent_until_the_node_is_back() {
    let cluster = after(r#""power-failure": "n1", "restart": "2s""#, async |mut stream| {
        stream.write_u8(2).await?;
        assert!(timeout(SECOND, stream.read_u8()).await.is_err());
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
        Ok(())
    });
    cluster.expect_ok(1..=10);
}

#[test]
fn a_connection_survives_a_partition() {
    let cluster = after(r#""partition": [["n1"], ["script"]], "for": "3s""#, async |mut stream| {
        let start = Instant::now();
        stream.write_u8(2).await?;
        assert_eq!(stream.read_u8().await?, 2);
        assert!(start.elapsed() >= 3 * SECOND);
        Ok(())
    });
    cluster.expect_ok(1..=10);
}

#[test]
fn a_reset_reaches_both_ends() {
    let is_reset = async |mut stream: TcpStream| {
        let error = timeout(SECOND, stream.read_u8()).await?.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
        Ok(())
    };
    after(r#""reset-connections": "n1""#, is_reset).expect_ok(1..=3);
    after(r#""reset-connections": "script""#, is_reset).expect_ok(1..=3);
}

/// Two nodes, of which n2 forwards the operations of clients to n1 over one connection.
fn forwarding(reconnects: bool) -> Cluster<Mutex<Option<TcpStream>>> {
    let cluster = service(async |_| {
        tokio::task::spawn_local(echo());
        Ok(Mutex::new(None))
    });
    let cluster = cluster.client(&["read"], async move |client, _| {
        let mut connection = client.service().await.lock().await;
        if connection.is_none() {
            *connection = Some(TcpStream::connect("n1:7").await?);
        }
        let stream = connection.as_mut().expect("it is connected");
        let answer = async {
            stream.write_u8(1).await?;
            stream.read_u8().await
        };
        let answer = answer.await;
        if answer.is_err() && reconnects {
            *connection = None;
        }
        answer.map(|_| Value::Nil)
    });
    cluster.nodes(2).set("workload.routing=fixed").set("workload.think=200ms")
}

#[test]
fn a_reset_catches_a_service_that_does_not_reconnect() {
    let stated = ["nemesis=[]", r#"faults=[{"at": "2s", "reset-connections": "n1"}]"#];
    let drawn = [r#"nemesis={"swarm": ["reset-connections"]}"#, "faults=[]"];
    for [nemesis, faults] in [stated, drawn] {
        forwarding(true).set(nemesis).set(faults).expect_ok(1..=effort::sample_size(1, 5));

        let run = run(&forwarding(false).set(nemesis).set(faults), 1);
        assert!(run.violations.iter().any(|found| found.checker == "progress"), "{run}");
    }
    forwarding(false).set("nemesis=[]").expect_ok(1..=1);
}

#[test]
fn the_default_swarm_resets_connections_unless_there_is_one_machine() {
    let resets = |nodes, seeds| {
        let cluster = forwarding(true).nodes(nodes).set("duration=2s");
        let has_reset = |seed| run(&cluster, seed).overview.drawn.concat().contains("reset-conn");
        (1..=seeds).find(|seed| has_reset(*seed))
    };
    let first = resets(2, 40).expect("some seed draws a reset");
    assert_eq!(resets(1, first.max(effort::sample_size(12, 40))), None);
}

#[test]
fn a_paused_node_accepts_connections_and_a_frozen_one_does_not() {
    for (fault, accepts) in [("pause", true), ("freeze", false)] {
        let cluster =
            after(&format!(r#""{fault}": "n1", "for": "3s""#), async move |mut stream| {
                let start = Instant::now();
                sleep(100 * MILLISECOND).await;
                assert_eq!(timeout(SECOND, TcpStream::connect("n1:7")).await.is_ok(), accepts);

                stream.write_u8(2).await?;
                assert_eq!(stream.read_u8().await?, 2);
                assert!(start.elapsed() > 2900 * MILLISECOND);
                Ok(())
            });
        cluster.expect_ok(1..=3);
    }
}

#[test]
fn a_paused_node_answers_its_clients_and_stops_only_when_its_last_pause_ends() {
    let pauses = r#"{"at": "1s", "pause": "n1", "for": "1s"},
        {"at": "1.5s", "pause": "n1", "for": "1s"}"#;
    let cluster = |faults: &str| {
        let cluster = service(async |_| Ok(())).client(&["read"], async |_, _| Value::Nil);
        let cluster = cluster.nodes(1).set("workload.timeout=5s").set("workload.retry=5s");
        cluster.set("nemesis=[]").set(format!("faults=[{faults}]"))
    };

    // The millisecond of n1's first such event after the first pause has begun.
    let first = |faults: &str, is_such: fn(&Fact) -> bool| {
        let cluster = cluster(faults);
        let run = run_on(&cluster, &cluster.scenario(), &RunOptions::default().explained());
        let events = run.expect("the scenario is valid").recording.trace;
        let events = events.iter().filter(|event| event.node.is_some() && is_such(&event.fact));
        events.map(|event| event.at.as_nanos() / 1_000_000).find(|&at| at > 1_000)
    };

    assert_eq!(first(pauses, |fact| matches!(fact, Fact::Sent { .. })), Some(2_500));
    let with_stop = format!(r#"{pauses}, {{"at": "1.2s", "stop": "n1"}}"#);
    assert_eq!(first(&with_stop, |fact| matches!(fact, Fact::Stopped(_))), Some(2_500));
}

#[test]
fn streams_through_a_proxy_are_never_garbled() {
    let proxy = async |_| -> Result {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (mut near, _) = listener.accept().await?;
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut near, &mut TcpStream::connect("n2:7").await?)
                    .await
            });
        }
    };
    let exchange = async |sent: &[u8], echo: &mut Vec<u8>| {
        let mut stream = TcpStream::connect("proxy:80").await?;
        stream.write_all(sent).await?;
        stream.shutdown().await?;
        stream.read_to_end(echo).await
    };
    let cluster =
        service(async |_| echo().await).host("proxy", proxy).script("script", async move |_| {
            let (sent, start, mut echo) = (b"0123456".repeat(15_000), Instant::now(), Vec::new());
            while start.elapsed() < 10 * SECOND || echo != sent {
                echo.clear();
                _ = timeout(5 * SECOND, exchange(&sent, &mut echo)).await;
                assert!(sent.starts_with(&echo));
                sleep(100 * MILLISECOND).await;
            }
            Ok(())
        });
    let cluster = cluster.set("network.loss=0.05").set("network.duplication=0.2");
    cluster.set("nemesis=swarm").expect_ok(1..=effort::sample_size(3, 30));
}

#[test]
fn datagrams_reach_other_hosts_with_their_sender() {
    let cluster = service(async |host| {
        let socket = UdpSocket::bind((host.address(), 53)).await?;
        let (_, asker) = socket.recv_from(&mut []).await?;
        Ok(socket.send_to(host.name().as_bytes(), asker).await?)
    });
    let cluster = cluster.script("script", async |sim| {
        let (socket, mut name) = (UdpSocket::bind("0.0.0.0:0").await?, [0; 2]);
        socket.send_to(&[], "n3:53").await?;
        let (_, from) = socket.recv_from(&mut name).await?;
        assert_eq!((&name, Some(from.ip())), (b"n3", sim.host().nodes().last()));
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

/// A node that expects its file after this fault.
fn keeping_a_file(fault: &str, syncs: bool) -> Cluster {
    let cluster = service(async move |_| {
        if fs::try_exists("data").await? {
            assert_eq!(fs::read_to_string("data").await?, "kept", "the file is lost");
            claims::cover("recovered");
        }
        let mut file = File::create("data").await?;
        File::open(".").await?.sync_all().await?;
        file.write_all(b"kept").await?;
        Ok(if syncs { file.sync_all().await } else { file.flush().await }?)
    });
    let faults = format!(r#"faults=[{{"at": "1s", "{fault}": "n1", "restart": "1s"}}]"#);
    cluster.nodes(1).set("nemesis=[]").set("disk.survival=0").set(faults)
}

#[test]
fn only_a_power_failure_loses_data_and_only_if_it_was_not_synced() {
    for cluster in [keeping_a_file("crash", false), keeping_a_file("power-failure", true)] {
        assert_eq!(run(&cluster, 1).coverage.get("recovered"), Some(&1));
    }
    expect_violation(&keeping_a_file("power-failure", false), "panic", &["the file is lost"]);
}

#[test]
fn other_tasks_run_during_an_fsync() {
    let cluster = scripted(async |_| {
        let (mut file, start) = (File::create("log").await?, Instant::now());
        file.write_all(b"entry").await?;
        let fsync = tokio::spawn(async move { file.sync_all().await });
        sleep(10 * MILLISECOND).await;
        assert!(start.elapsed() < 20 * MILLISECOND && !fsync.is_finished());
        fsync.await??;
        assert!(start.elapsed() >= SECOND);
        Ok(())
    });
    cluster.set("disk.sync=1s").expect_ok(1..=1);
}

#[test]
fn the_destructors_of_a_crashed_node_reach_nothing() {
    struct Farewell(TcpStream);
    impl Drop for Farewell {
        fn drop(&mut self) {
            _ = self.0.try_write(b"goodbye");
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            _ = std::pin::pin!(fs::write("goodbye", "")).poll(&mut context);
            tokio::spawn(async {});
            panic!("a destructor has run");
        }
    }
    let cluster = service(async |_| {
        assert!(!fs::try_exists("goodbye").await?);
        Ok(Farewell(TcpListener::bind("0.0.0.0:7").await?.accept().await?.0))
    });
    let cluster = cluster.script("script", async |_| {
        assert_eq!(TcpStream::connect("n1:7").await?.read(&mut [0]).await?, 0);
        Ok(())
    });
    cluster.set(r#"faults=[{"at": "1s", "crash": "n1", "restart": "1s"}]"#).expect_ok(1..=1);
}

#[test]
fn a_service_may_only_end_after_a_disk_error() {
    let full = service(async |_| Ok(fs::write("big", vec![1; 2 << 20]).await?));
    let run = run(&full.set("nemesis=[]").set("disk.capacity=1048576"), 1);
    assert!(run.violations.is_empty(), "{run}");
    let missing = service(async |_| Ok(fs::read("missing").await?));
    expect_violation(&missing, "exit", &["ended: No such file or directory"]);
}

#[test]
fn nothing_after_an_exit_has_an_effect() {
    let cluster = service::<()>(async |host| {
        let (mut stream, _) = TcpListener::bind("0.0.0.0:7").await?.accept().await?;
        host.exit(fs::write("big", vec![1; 2 << 20]).await.unwrap_err());
        stream.write_all(b"stored").await?;
        unreachable!()
    });
    let cluster = cluster.script("script", async |_| {
        assert!(TcpStream::connect("n1:7").await?.read_u8().await.is_err());
        Ok(())
    });
    cluster.set("disk.capacity=1048576").expect_ok(1..=1);
}

/// If a change of this digest is intended, explain it in the changelog: users' seeds change too.
#[test]
fn a_service_with_sockets_files_and_faults_gives_its_pinned_digest() {
    let cluster = service(async |_| echo().await).nodes(2).script("script", async |_| {
        for round in 0..20 {
            let exchange = async {
                let mut stream = TcpStream::connect(["n1:7", "n2:7"][round % 2]).await?;
                stream.write_u8(round as u8).await?;
                stream.read_u8().await
            };
            let result = timeout(SECOND, exchange).await;
            fs::write("last", [u8::from(matches!(result, Ok(Ok(_))))]).await?;
            sleep(200 * MILLISECOND).await;
        }
        Ok(())
    });
    let faults = r#"faults=[
        {"at": "500ms", "crash": "n1", "restart": "300ms"},
        {"at": "1500ms", "partition": [["n2"], ["script"]], "for": "500ms"},
        {"at": "2500ms", "pause": "n1", "for": "500ms"},
        {"at": "3500ms", "power-failure": "n2", "restart": "300ms"}]"#;

    let run = run(&cluster.set(faults), 1);
    assert!(run.as_expected, "{:?}", run.unknown_because);
    expect!["7c6eafbff05a7528, 282 events"]
        .assert_eq(&format!("{}, {} events", run.digest, run.events));
}
