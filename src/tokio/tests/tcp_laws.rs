//! The laws of TCP, asserted by services that see only their sockets and their files.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_explore::shrink::{ShrinkOptions, shrink};
use elara_tokio::fs::{self, File};
use elara_tokio::net::{TcpListener, TcpStream};
use elara_tokio::{Cluster, Result, ScriptContext, claims};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::common::{MILLISECOND, SECOND, run, service};

/// More than the receiver's window.
const LARGE: usize = 300_000;

/// The sizes of the writes of one stream.
const WRITES: [usize; 6] = [1, 10, 5_000, LARGE, 100, 2_000];

/// The laws that any run of a cluster has broken, also a run that shrinking discards.
type BrokenLaws = Arc<Mutex<Vec<String>>>;

fn content() -> Vec<u8> {
    let mut content = b"0123456".repeat(LARGE / 6);
    content.truncate(WRITES.iter().sum());
    content
}

/// Sends a stream. The lengths of two files tell how far its writes have begun and returned.
async fn send_stream(mut stream: TcpStream, number: u8) -> io::Result<()> {
    let begun = File::create(format!("begun-{number}")).await?;
    let returned = File::create(format!("returned-{number}")).await?;
    let content = content();

    let mut start = 0;
    for size in WRITES {
        let end = start + size;
        begun.set_len(end as u64).await?;
        stream.write_all(&content[start..end]).await?;
        returned.set_len(end as u64).await?;
        start = end;
        sleep(100 * MILLISECOND).await;
    }
    Ok(())
}

/// Answers the first request for a stream with its content, and later ones with the two lengths.
async fn answer(mut stream: TcpStream) -> io::Result<()> {
    let number = stream.read_u8().await?;
    let Ok(returned) = fs::metadata(format!("returned-{number}")).await else {
        return send_stream(stream, number).await;
    };
    stream.write_u64(returned.len()).await?;
    stream.write_u64(fs::metadata(format!("begun-{number}")).await?.len()).await
}

/// Returns the connection once the answer begins. Until then a crash may reset it, and the reset
/// may be lost.
async fn request(number: u8) -> Result<TcpStream> {
    sleep(100 * MILLISECOND).await;
    let exchange = async {
        let mut stream = TcpStream::connect("n1:7").await?;
        stream.write_u8(number).await?;
        if stream.peek(&mut [0]).await? == 0 {
            return Err("there is no answer".into());
        }
        Ok(stream)
    };
    timeout(SECOND, exchange).await?
}

async fn read_all(mut stream: TcpStream) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let end = timeout(60 * SECOND, stream.read_to_end(&mut bytes)).await;
    end.map_err(|_| "the end of the stream never arrives")??;
    Ok(bytes)
}

/// Reads streams, and returns whether one was cut short. An error is a broken law.
async fn check_streams() -> Result<bool> {
    let start = Instant::now();
    let content = content();
    let mut has_short_stream = false;

    for number in (0..u8::MAX).take_while(|_| start.elapsed() < 4 * SECOND) {
        let Ok(stream) = request(number).await else { continue };
        // A slow reader closes its window.
        sleep(u32::from(number % 2) * 700 * MILLISECOND).await;
        let bytes = read_all(stream).await?;
        if !content.starts_with(&bytes) {
            return Err("the stream is garbled".into());
        }
        has_short_stream |= bytes.len() < content.len();

        let mut lengths = Vec::new();
        while lengths.len() < 2 * size_of::<u64>() {
            if let Ok(stream) = request(number).await {
                lengths = read_all(stream).await?;
            }
        }
        let mut lengths = &lengths[..];
        let written = lengths.read_u64().await?..=lengths.read_u64().await?;
        if !written.contains(&(bytes.len() as u64)) {
            return Err(format!("{} bytes have arrived, of {written:?}", bytes.len()).into());
        }
    }
    Ok(has_short_stream)
}

/// A writer and a reader under random faults. The reader fails if a crash has cut a stream short,
/// which is legal, so that there is something to shrink.
fn streams(broken: &BrokenLaws) -> Cluster {
    let broken = Arc::clone(broken);
    let cluster = service(async |_| {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        loop {
            tokio::spawn(answer(listener.accept().await?.0));
        }
    });
    let cluster = cluster.nodes(1).script("reader", async move |_| {
        match check_streams().await {
            Ok(true) => return Err("a stream is short".into()),
            Ok(false) => {}
            Err(law) => broken.lock().unwrap().push(law.to_string()),
        }
        Ok(())
    });

    let cluster = cluster.set(r#"nemesis={"swarm": ["crash", "stop", "pause", "freeze"]}"#);
    cluster.set("network.loss=0.15").set("network.duplication=0.1").set("duration=4s")
}

#[test]
fn all_that_was_written_arrives_and_then_the_end_also_in_replays_and_shrunk_runs() {
    let broken = BrokenLaws::default();
    let mut failing = Vec::new();
    for seed in effort::seeds(24, 1_000) {
        let cluster = streams(&broken).set(format!("seed={seed}"));
        let first = run(&cluster, seed);
        assert_eq!(broken.lock().unwrap().first(), None, "seed {seed}");
        assert!(first.violations.iter().all(|found| found.checker != "panic"), "{first}");

        if first.verdict == RunVerdict::Violation {
            let record = elara_run::expand(&cluster.scenario(), &first);
            let replay = run_on(&cluster, &record, &RunOptions::default().explained()).unwrap();
            assert_eq!(replay.digest, first.digest, "seed {seed}");
            failing.push(cluster);
        }
    }

    assert!(!failing.is_empty(), "no crash has hit a stream");
    for cluster in failing.iter().take(effort::sample_size(1, 20)) {
        let runs_max = effort::sample_size(10, 200);
        let options = ShrinkOptions { runs_max, ..ShrinkOptions::default() };
        shrink(cluster, cluster.scenario(), &options).unwrap();
        assert_eq!(broken.lock().unwrap().first(), None);
    }
}

/// A node that writes `LARGE` bytes a second after a connection, and a script that gets this
/// connection when a partition has lost those bytes and the node has crashed.
fn after_unheard_crash(
    script: impl AsyncFn(&ScriptContext<TcpStream>, TcpStream) -> Result + Send + Sync + 'static,
) -> Cluster<TcpStream> {
    let cluster = service(async |_| {
        let (mut stream, _) = TcpListener::bind("0.0.0.0:7").await?.accept().await?;
        sleep(SECOND).await;
        stream.write_all(&vec![1; LARGE]).await?;
        Ok(stream)
    });
    cluster.nodes(1).script("reader", async move |sim| {
        let stream = TcpStream::connect("n1:7").await?;
        sleep(SECOND / 2).await;
        let cut = sim.partition("reader", "n1").await;
        sleep(SECOND).await;
        sim.crash("n1").await;
        sleep(50 * MILLISECOND).await;
        cut.heal().await;
        script(&sim, stream).await
    })
}

#[test]
fn a_machine_retransmits_whether_its_process_is_down_back_or_paused() {
    for stage in 0..4 {
        let cluster = after_unheard_crash(async move |sim, stream| {
            if stage > 0 {
                sim.restart("n1").await;
            }
            match stage {
                2 => _ = sim.pause("n1").await,
                3 => _ = sim.crash("n1").await,
                _ => {}
            }
            assert_eq!(timeout(3 * SECOND, read_all(stream)).await??.len(), LARGE);
            Ok(())
        });
        cluster.expect_ok(1..=1);
    }
}

#[test]
fn a_power_failure_ends_the_retransmissions() {
    let cluster = after_unheard_crash(async |sim, mut stream| {
        sim.cut_power("n1").await.heal().await;
        assert!(timeout(5 * SECOND, stream.read_u8()).await.is_err());
        Ok(())
    });
    cluster.expect_ok(1..=1);
}

#[test]
fn a_frozen_machine_retransmits_only_when_it_continues() {
    let cluster = after_unheard_crash(async |sim, mut stream| {
        sim.restart("n1").await;
        assert!(timeout(3 * SECOND, stream.read_u8()).await.is_err());
        assert_eq!(read_all(stream).await?.len(), LARGE);
        Ok(())
    });
    cluster.set(r#"faults=[{"at": "1580ms", "freeze": "n1", "for": "4s"}]"#).expect_ok(1..=1);
}

#[test]
fn data_for_a_killed_process_resets_the_connection() {
    let cluster = after_unheard_crash(async |_, mut stream| {
        stream.write_u8(1).await?;
        let error = stream.read_to_end(&mut Vec::new()).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
        Ok(())
    });
    cluster.expect_ok(1..=1);
}

#[test]
fn a_process_that_ends_between_two_writes_delivers_only_the_first() {
    for trigger in [None, Some(r#"{"coverage": "between"}"#), Some(r#"{"log": "between"}"#)] {
        let cluster = service(async move |host| {
            let (mut stream, _) = TcpListener::bind("0.0.0.0:7").await?.accept().await?;
            let error = fs::write("big", vec![1; 2 << 20]).await.unwrap_err();
            stream.write_all(b"before").await?;
            // A crash undoes all writes of the step that it interrupts. An exit does not.
            if trigger.is_some() {
                sleep(MILLISECOND).await;
            }
            tracing::info!("between");
            claims::cover("between");
            if trigger.is_none() {
                host.exit(error);
            }
            Ok(stream.write_all(b"after").await?)
        });
        let mut cluster = cluster.nodes(1).script("reader", async |_| {
            assert_eq!(read_all(TcpStream::connect("n1:7").await?).await?, b"before");
            Ok(())
        });

        if let Some(trigger) = trigger {
            let crash = format!(r#"faults=[{{"at": "0s", "upon": {trigger}, "crash": "n1"}}]"#);
            cluster = cluster.set(crash);
        }
        cluster.set("disk.capacity=1048576").expect_ok(1..=2);
    }
}

#[test]
fn a_crash_can_come_between_the_writes_to_two_peers() {
    let cluster = service(async |_| {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        for (mut stream, _) in [listener.accept().await?, listener.accept().await?] {
            stream.write_all(&[1; 5_000]).await?;
        }
        Ok(())
    });
    let cluster = cluster.nodes(1).script("reader", async |_| {
        let mut bytes = 0;
        for stream in [TcpStream::connect("n1:7").await?, TcpStream::connect("n1:7").await?] {
            bytes += read_all(stream).await?.len();
        }
        assert_eq!(bytes, 5_000);
        Ok(())
    });
    let crash = r#"faults=[{"at": "0s", "upon": {"message": "tcp-data"}, "crash": "n1"}]"#;
    cluster.set(crash).expect_ok(1..=2);
}
