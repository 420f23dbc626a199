//! Scripts inject ordinary faults.

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_tokio::net::UdpSocket;
use elara_tokio::{Cluster, NodeId, Result, ScriptContext, Value, fs};
use proptest::prelude::*;
use tokio::time::{sleep, timeout};

use crate::common::{MILLISECOND, SECOND, expect_failure, expect_violation, run, service};

/// Nodes that echo datagrams. Each returns whether it has found the unsynced file of an earlier
/// start.
fn echoes(
    script: impl AsyncFn(ScriptContext<bool>) -> Result + Send + Sync + 'static,
) -> Cluster<bool> {
    let start = async |_| {
        tokio::spawn(echo(UdpSocket::bind("0.0.0.0:7").await?));
        let has_file = fs::try_exists("file").await?;
        fs::write("file", "").await?;
        Ok(has_file)
    };
    service(start).script("operator", script).set("disk.survival=0")
}

async fn echo(socket: UdpSocket) -> std::io::Result<()> {
    loop {
        let (_, sender) = socket.recv_from(&mut [0]).await?;
        socket.send_to(&[0], sender).await?;
    }
}

async fn ping(host: &str) -> Result<UdpSocket> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    socket.send_to(&[0], (host, 7)).await?;
    Ok(socket)
}

async fn is_answered(socket: &UdpSocket) -> bool {
    matches!(timeout(100 * MILLISECOND, socket.recv_from(&mut [0])).await, Ok(Ok(_)))
}

#[test]
fn a_partition_loses_packets_and_a_hold_or_a_pause_keeps_them() {
    let cluster = echoes(async |sim| {
        for round in 0..8 {
            let (fault, keeps_packets) = match round % 4 {
                0 => (sim.partition("n1", "operator").await, false),
                1 => (sim.partition_one_way("n1", "operator").await, false),
                2 => (sim.hold("n1", "operator").await, true),
                _ => (sim.pause("n1").await, true),
            };
            let socket = ping("n1").await?;
            assert!(!is_answered(&socket).await, "round {round}");
            assert!(is_answered(&ping("n2").await?).await, "round {round}");

            fault.heal().await;
            assert_eq!(is_answered(&socket).await, keeps_packets, "round {round}");
            assert!(is_answered(&ping("n1").await?).await, "round {round}");
        }
        Ok(())
    });
    cluster.expect_ok(1..=10);
}

#[test]
fn healing_a_fault_leaves_the_others() {
    let cluster = echoes(async |sim| {
        let wide = sim.partition(["n1", "n2"], "operator").await;
        sim.partition("n1", "operator").await;
        wide.heal().await;
        assert!(!is_answered(&ping("n1").await?).await && is_answered(&ping("n2").await?).await);

        sim.heal_all().await;
        assert!(is_answered(&ping("n1").await?).await);
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_crash_keeps_unsynced_data_and_a_power_failure_does_not() {
    let cluster = echoes(async |sim| {
        let states = || [0, 1, 2].map(|node| sim.read(NodeId(node), |has_file| *has_file));
        sleep(10 * MILLISECOND).await;
        sim.crash("n1").await;
        sim.cut_power("n2").await;
        assert_eq!(states(), [None, None, Some(false)]);

        sim.restart(sim.nodes()).await;
        sleep(10 * MILLISECOND).await;
        assert_eq!(states(), [Some(true), Some(false), Some(false)]);
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn the_explanation_has_the_faults_of_the_script() {
    let cluster = echoes(async |sim| {
        sleep(SECOND).await;
        let cut = sim.isolate("n2").await;
        sleep(SECOND).await;
        cut.heal().await;
        sim.crash("n3").await;
        Err("it gives up".into())
    });
    let parts =
        ["1 s: the links between n2 and (n1 and n3) are cut for 1", "n3 crashes", "2 faults"];
    expect_failure(&cluster, &parts);
    expect_failure(&cluster.set("nemesis=swarm"), &parts);
}

#[test]
fn the_faults_of_a_script_outlast_the_duration() {
    let cluster = echoes(async |sim| {
        for _ in 0..2 {
            let cut = sim.partition("n1", "operator").await;
            sleep(30 * SECOND).await;
            assert!(!is_answered(&ping("n1").await?).await);
            cut.heal().await;
            sleep(SECOND).await;
        }
        sim.cut_power("n2").await;
        Ok(())
    });
    cluster.expect_ok(1..=2);

    let cluster = cluster.client(&["read"], async |_, _| Value::Nil).set("workload.think=1s");
    cluster.set("nemesis=swarm").expect_ok(effort::seeds(6, 100));
}

#[test]
fn a_script_never_goes_on_without_a_fault_that_it_has_asked_for() {
    // The first fault comes after `duration`, or it outlasts `recovery` too.
    for (start, length) in [(11, 2), (9, 7)] {
        let cluster = echoes(async move |sim| {
            sleep(start * SECOND).await;
            sim.crash("n1").await;
            sleep(length * SECOND).await;
            Ok(())
        });
        let cluster = cluster.set("recovery=5s");
        expect_violation(
            &cluster,
            "main-returns",
            &["operator is not done with them", "a longer `duration`"],
        );
        cluster.set("duration=14s").expect_ok(1..=1);
    }
}

#[test]
fn isolating_all_nodes_advises_a_partition() {
    let cluster = echoes(async |sim| {
        sim.isolate(sim.nodes()).await;
        Ok(())
    });
    expect_violation(&cluster, "panic", &["there are none", "call `partition`"]);
}

#[test]
fn wrong_hosts_are_named() {
    for (hosts, problem) in [
        (&["n4"][..], "no host `n4`; the hosts are n1, n2, n3, operator"),
        (&["n1"], "n1 is on both sides"),
        (&[], "is empty"),
    ] {
        let cluster = echoes(async move |sim| {
            sim.partition("n1", hosts).await;
            Ok(())
        });
        expect_violation(&cluster, "panic", &[problem]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: effort::sample_size(8, 256),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_faults_go_with_a_swarm_and_its_record_is_the_same_run(
        orders in prop::collection::vec((0..8, 0..3_u32, 0..400_u32), 1..20),
        seed in 0..1_000_u64,
    ) {
        let cluster = echoes(async move |sim| {
            let mut faults = Vec::new();
            for &(kind, node, pause) in &orders {
                let node = NodeId(node);
                match kind {
                    0 => faults.push(sim.isolate(node).await),
                    1 => faults.push(sim.hold(node, "operator").await),
                    2 => faults.push(sim.crash(node).await),
                    3 => faults.push(sim.cut_power(sim.nodes_except(node)).await),
                    4 => faults.push(sim.pause(node).await),
                    5 => sim.restart(node).await,
                    6 if !faults.is_empty() => faults.remove(0).heal().await,
                    _ => sim.heal_all().await,
                }
                ping("n1").await?;
                sleep(pause * MILLISECOND).await;
            }
            Ok(())
        });
        // Some scripts outlast the duration.
        let cluster = cluster.set("duration=2s").set("nemesis=swarm").set(format!("seed={seed}"));

        let first = run(&cluster, seed);
        prop_assert_ne!(first.verdict, RunVerdict::Violation, "{}", first);
        let record = elara_run::expand(&cluster.scenario(), &first);
        prop_assert_eq!(run_on(&cluster, &record, &RunOptions::default())?.digest, first.digest);
    }
}
