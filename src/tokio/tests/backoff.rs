//! The backoff of TCP after a cut. Real TCP on the loopback interface is the judge, with a socket
//! filter that drops all packets in place of the cut.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::time::Duration;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_explore::shrink::{ShrinkOptions, Shrunk, shrink};
use elara_tokio::claims::cover;
use elara_tokio::{Cluster, Result, ScriptContext, Value, service};
use socket2::{SockFilter, SockRef};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::common::{MILLISECOND, SECOND, run};

const BACKOFF: &str = "network.linux-backoff=true";

/// It outlasts the fourth retransmission, after which the timeout exceeds a second.
const SHORT_CUT: Duration = Duration::from_secs(2);

async fn echo() -> Result {
    let listener = TcpListener::bind("0.0.0.0:7").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        while let Ok(byte) = stream.read_u8().await {
            stream.write_u8(byte).await?;
        }
    }
}

/// The time from a write at the beginning of a cut until its answer.
async fn time_of_answer(sim: &ScriptContext, cut: Duration) -> Result<Duration> {
    sleep(100 * MILLISECOND).await;
    let mut stream = TcpStream::connect("n1:7").await?;
    sleep(100 * MILLISECOND).await;

    let partition = sim.partition("script", "n1").await;
    let start = Instant::now();
    stream.write_u8(1).await?;
    sleep(cut).await;
    partition.heal().await;
    stream.read_u8().await?;
    Ok(start.elapsed())
}

/// The same on this machine, until the byte arrives.
fn real_time_of_arrival(cut: Duration) -> io::Result<Duration> {
    /// The instruction `ret #0` of BPF, which keeps no byte of a packet.
    const DROP: SockFilter = SockFilter::new(6, 0, 0, 0);

    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let mut client = std::net::TcpStream::connect(listener.local_addr()?)?;
    let (mut server, _) = listener.accept()?;

    SockRef::from(&server).attach_filter(&[DROP])?;
    let start = std::time::Instant::now();
    client.write_all(&[1])?;
    std::thread::sleep(cut);
    SockRef::from(&server).detach_filter()?;
    server.read_exact(&mut [0])?;
    Ok(start.elapsed())
}

/// A script that reports the time of the answer in tenths of a second, for two cuts.
fn two_cuts() -> Cluster {
    let cluster = service(async |_| echo().await).nodes(1).script("script", async |sim| {
        for (name, cut) in [("short", SHORT_CUT), ("long", 60 * SECOND)] {
            cover(&format!("{name} {}", time_of_answer(&sim, cut).await?.as_millis() / 100));
        }
        Ok(())
    });
    cluster.set("duration=120s").set("network.delay=0ms")
}

/// The times of the answers after the short and the long cut, in tenths of a second.
fn times(cluster: &Cluster) -> [u32; 2] {
    let run = run(cluster, 1);
    ["short ", "long "].map(|name| {
        let time = run.coverage.keys().find_map(|point| point.strip_prefix(name)?.parse().ok());
        time.unwrap_or_else(|| panic!("{run}"))
    })
}

/// Linux takes 3.3 s and 105 s, since it rounds its first timeout of 200 ms up to its ticks.
fn expect_times(cluster: Cluster) {
    assert_eq!(times(&cluster), [24, 604]);
    assert_eq!(times(&cluster.set(BACKOFF)), [32, 1_024]);
}

#[test]
fn in_process_a_connection_resumes_later_only_with_the_backoff() {
    expect_times(two_cuts());
}

#[test]
fn traced_a_connection_resumes_later_only_with_the_backoff() {
    expect_times(two_cuts().traced());
}

/// A busy machine can only delay the real connection, so that gets several attempts.
#[test]
fn with_the_backoff_a_connection_resumes_when_a_real_one_does() {
    let [tenths, _] = times(&two_cuts().set(BACKOFF));
    let simulated = tenths * SECOND / 10;

    let mut attempts = (0..5).map(|_| real_time_of_arrival(SHORT_CUT).unwrap());
    let is_close = attempts.any(|real| {
        assert!(real >= simulated, "Linux resumes after {real:?}, and elara after {simulated:?}");
        real <= simulated * 6 / 5
    });
    assert!(is_close, "Linux resumes much later than after {simulated:?}");
}

/// Correct counters. Each operation uses their one connection, without a timeout.
fn patient_service() -> Cluster<Mutex<(TcpStream, BTreeMap<Value, i64>)>> {
    let cluster = service(async |_| {
        // The recovery phase waits longer for a node whose next timer is far away.
        tokio::spawn(async {
            loop {
                sleep(SECOND / 2).await;
            }
        });
        Ok(Mutex::new((TcpStream::connect("api:7").await?, BTreeMap::<Value, i64>::new())))
    });
    let cluster = cluster.nodes(1).host("api", async |_| echo().await);
    cluster.client(&["increment"], async |node, operation| {
        let (stream, sums) = &mut *node.service().await.lock().await;
        stream.write_u8(1).await?;
        stream.read_u8().await?;

        let sum = sums.entry(operation.key).or_default();
        *sum += operation.value.as_int().unwrap_or(0);
        io::Result::Ok(if *sum == 0 { Value::Nil } else { (*sum).into() })
    })
}

#[test]
fn the_recovery_phase_waits_for_a_silent_connection() {
    let cut = r#"faults=[{"at": "1s", "partition": [["n1"], ["api"]]}]"#;
    let cluster = patient_service().set("nemesis=[]").set(cut).set("workload.think=500ms");
    let run = run(&cluster.set("duration=20s").set("recovery=3s").set(BACKOFF), 1);

    assert_eq!(run.verdict, RunVerdict::Ok, "{run}");
    assert!(Duration::from_nanos(run.virtual_ns) > 26 * SECOND, "it has resumed early: {run}");
}

#[test]
fn some_seeds_of_a_swarm_back_off_unless_the_scenario_decides_and_their_runs_repeat() {
    let cluster = patient_service().set(r#"nemesis={"swarm": ["partition"]}"#);
    let cluster = cluster.set("duration=5s").set("workload.think=500ms");
    let seeds_with_backoff = |cluster: &Cluster<_>| {
        let has_backoff = |&seed: &u64| {
            let first = run(cluster, seed);
            assert!(!first.fails(), "{first}");
            let record = elara_run::expand(&cluster.scenario(), &first);
            let options = RunOptions { seed: Some(seed), ..RunOptions::default() };
            assert_eq!(run_on(cluster, &record, &options).unwrap().digest, first.digest);
            record.network.linux_backoff == Some(true)
        };
        (1..=40).filter(has_backoff).collect::<Vec<_>>()
    };

    let seeds = seeds_with_backoff(&cluster);
    assert!((1..=10).contains(&seeds.len()), "{seeds:?}");
    assert_eq!(seeds_with_backoff(&cluster.set("network.linux-backoff=false")), [0_u64; 0]);
}

/// The counterexample of a script that expects its answer within `limit`, across a cut of 15 s.
fn counterexample(limit: Duration) -> Shrunk {
    let cluster = service(async |_| echo().await).nodes(1);
    let cluster = cluster.script("script", async move |sim| {
        if time_of_answer(&sim, 15 * SECOND).await? > limit {
            return Err("the answer is late".into());
        }
        Ok(())
    });
    let cluster = cluster.set("duration=40s").set(BACKOFF);
    shrink(&cluster, cluster.scenario(), &ShrinkOptions::default()).unwrap()
}

#[test]
fn a_counterexample_keeps_and_names_the_backoff_only_if_it_needs_it() {
    for (limit, is_needed) in [(20 * SECOND, true), (10 * SECOND, false)] {
        let Shrunk { record, explanation, .. } = counterexample(limit);
        assert_eq!(record.scenario.network.linux_backoff, is_needed.then_some(true));
        let names_it = |sentence: &String| sentence.contains("needs TCP to back off as on Linux");
        assert_eq!(explanation.experiments.iter().any(names_it), is_needed);
    }
}
