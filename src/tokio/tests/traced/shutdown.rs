//! A graceful stop sends a real signal, and the shutdown is judged.

use std::io::BufWriter;
use std::process::exit;

use tokio::signal::ctrl_c;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

use super::*;

const STOP: &str = r#"{"at": "1s", "stop": "n1", "grace": "2s", "restart": "100ms"}"#;
const PARTITION: &str = r#"{"at": "500ms", "for": "1s", "partition": [["n1"], ["n2"]]}"#;

fn stopped(start: impl AsyncFn() -> Result + Send + Sync + 'static) -> Cluster {
    let cluster = service(async move |_| start().await).nodes(2).traced();
    cluster.set("nemesis=[]").set("duration=5s").set(format!("faults=[{STOP}]"))
}

fn partitioned(cluster: Cluster) -> Cluster {
    cluster.set(format!("faults=[{PARTITION}, {STOP}]"))
}

/// Makes the node one that the network can affect.
fn greet() -> io::Result<usize> {
    std::net::UdpSocket::bind("0.0.0.0:0")?.send_to(b"hello", "10.0.0.2:9")
}

fn expect_excused(cluster: Cluster) {
    let run = run(&partitioned(cluster), 1);
    assert!(!run.fails() && run.coverage.get("stop.excused") == Some(&1), "{run}");
}

#[expect(clippy::unnecessary_wraps, reason = "a service ends with it")]
fn done() -> Result {
    cover("done");
    Ok(())
}

async fn fail() -> Result {
    ctrl_c().await?;
    Ok(fs::rename("no-such-file", "checkpoint")?)
}

async fn greet_and_fail() -> Result {
    greet()?;
    fail().await
}

async fn hang() -> Result {
    elara_tokio::signal::ctrl_c().await?;
    pending().await
}

#[test]
fn a_service_gets_sigint_if_it_listens_only_to_that() {
    expect_done(&stopped(async || ctrl_c().await.map(|()| done())?), 1);
}

#[test]
fn a_service_gets_only_sigterm_if_it_listens_to_both() {
    let start = async || {
        let mut interrupt = signal(SignalKind::interrupt())?;
        signal(SignalKind::terminate())?.recv().await;
        assert!(timeout(SECOND, interrupt.recv()).await.is_err());
        done()
    };
    expect_done(&stopped(start), 1);
}

#[test]
fn a_service_that_does_not_listen_ends_at_once_and_is_told_so() {
    let run = run(&stopped(async || pending().await), 1);
    let untested = run.exposure.not_tested(&[]).concat();
    assert!(!run.fails() && untested.contains("shutdown code"), "{run}");
}

#[test]
fn a_service_may_exit_after_the_signal() {
    let start = async || {
        ctrl_c().await?;
        done()?;
        exit(0)
    };
    expect_done(&stopped(start), 1);
}

/// Leaves its last writes to a destructor and to blocking work.
async fn save_at_the_end() -> Result {
    if fs::exists("log")? {
        assert_eq!([fs::read("log")?, fs::read("blocking")?], [b"saved"; 2]);
        return done();
    }

    let mut writer = BufWriter::new(File::create("log")?);
    writer.write_all(b"saved")?;
    tokio::spawn(async move {
        let _writer = writer;
        pending::<()>().await;
    });
    ctrl_c().await?;
    tokio::task::spawn_blocking(|| {
        thread::sleep(SECOND / 2);
        fs::write("blocking", "saved")
    });
    sleep(10 * MILLISECOND).await;
    Ok(())
}

#[test]
fn destructors_and_blocking_work_finish_after_the_service_has_returned() {
    expect_done(&stopped(save_at_the_end), 1);
}

#[test]
fn they_also_do_beside_a_worker() {
    expect_done(&stopped(async || block_in_place(save_at_the_end).await), 1);
}

#[test]
fn a_service_that_has_returned_before_ends_with_its_last_task() {
    let start = async || {
        tokio::spawn(async {
            ctrl_c().await.unwrap();
            sleep(SECOND).await;
            cover("done");
        });
        Ok(())
    };
    expect_done(&stopped(start), 1);
}

#[test]
fn an_error_is_a_violation_unless_a_fault_explains_it() {
    expect_violation(&stopped(greet_and_fail), "exit", &["No such file"]);
    expect_excused(stopped(greet_and_fail));
}

#[test]
fn the_network_explains_nothing_in_a_node_that_has_not_used_it() {
    expect_violation(&partitioned(stopped(fail)), "exit", &["No such file"]);
}

#[test]
fn an_exit_code_is_a_violation() {
    let start = async || {
        ctrl_c().await?;
        exit(3)
    };
    expect_violation(&stopped(start), "exit", &["code 3"]);
}

#[test]
fn no_fault_explains_a_panic() {
    let start = async || {
        greet()?;
        ctrl_c().await?;
        panic!("the drain is broken")
    };
    expect_violation(&partitioned(stopped(start)), "exit", &["the drain is broken"]);
}

#[test]
fn a_hang_is_a_violation_on_both_hosts_unless_a_fault_explains_it() {
    async fn start() -> Result {
        let socket = elara_tokio::net::UdpSocket::bind("0.0.0.0:0").await?;
        socket.send_to(b"hello", "10.0.0.2:9").await?;
        hang().await
    }

    let traced = stopped(start);
    let in_process = service(async |_| start().await).nodes(2).set("nemesis=[]");
    for mut cluster in [traced, in_process.set(format!("faults=[{STOP}]"))] {
        // The second run would begin its recovery phase during the grace period.
        for duration in ["duration=5s", "duration=1500ms"] {
            cluster = cluster.set(duration);
            expect_violation(&cluster, "exit", &["n1 has not shut down in time"]);
        }
        expect_excused(cluster.set("duration=5s"));
    }
}

#[test]
fn a_swarm_finds_a_shutdown_that_always_fails_or_hangs_and_no_other() {
    let swarm = |outcome: u8| {
        let start = async move |_| match outcome {
            0 => {
                ctrl_c().await?;
                sleep(2 * SECOND).await;
                Ok(())
            }
            1 => fail().await,
            _ => hang().await,
        };
        service(start).survives([Fault::Shutdown]).traced().set("duration=3s")
    };
    let [slow, failing, hanging] = [0, 1, 2].map(swarm);
    slow.expect_ok(1..=20);
    for cluster in [failing, hanging] {
        assert!((1..=20).any(|seed| run(&cluster, seed).fails()));
    }
}

#[test]
fn the_exit_of_the_host_context_is_no_failure_after_the_signal() {
    let start = async |host: HostContext| {
        ctrl_c().await?;
        host.exit("drained");
        Ok(())
    };
    let cluster = service(start).traced().set("nemesis=[]").set("duration=2s");
    cluster.set(format!("faults=[{STOP}]")).expect_ok(1..=1);
}
