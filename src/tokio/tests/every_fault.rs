//! Each kind of fault either reaches a service or is refused, in process and traced.
//!
//! The service is a probe: it reports each symptom that it notices as a coverage point. A new kind
//! of fault fails these tests until [`case`] says what a service notices of it.

use std::io::{self, ErrorKind};
use std::time::SystemTime;

use elara::node::Machine;
use elara::run::RunReport;
use elara_scenario::fault::FAULTS;
use elara_tokio::claims::cover;
use elara_tokio::fs::{self, File};
use elara_tokio::net::{TcpListener, TcpStream, lookup_host};
use elara_tokio::{Cluster, Fault, HostContext, Operation, Result, Value, service};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

use crate::common::{MILLISECOND, SECOND, failure_of, run};

/// The expected outcome of a fault.
enum Outcome {
    /// The probe reaches this coverage point.
    Symptom(&'static str),
    /// The test fails at once, with this text.
    Refusal(&'static str),
}

/// The keys of a fault of this kind that hits n1, and its outcome.
fn case(kind: &str, is_traced: bool) -> (&'static str, Outcome) {
    use Outcome::{Refusal, Symptom};
    let if_traced =
        if is_traced { Symptom("task.stalled") } else { Refusal("run the service with `traced`") };
    match kind {
        "partition" => (r#"[["n1"], ["n2"]], "for": "1s""#, Symptom("peer.slow")),
        "link" => (r#"{"from": "n1", "to": "n2", "loss": 1}, "for": "1s""#, Symptom("peer.slow")),
        "drop-message" => {
            (r#"{"from": "n1", "to": "n2", "kind": "tcp-data"}"#, Symptom("peer.slow"))
        }
        "delay-message" => {
            (r#"{"from": "n1", "to": "n2", "kind": "tcp-data", "by": "1s"}"#, Symptom("peer.slow"))
        }
        "crash" | "stop" => (r#""n1", "restart": "100ms""#, Symptom("peer.back")),
        "upgrade" => (r#""n1""#, Symptom("version.next")),
        "power-failure" => (r#""n1", "restart": "100ms""#, Symptom("unsynced.lost")),
        "wipe" => (r#""n1", "restart": "100ms""#, Symptom("disk.empty")),
        "restore" => (r#""n1", "age": "1.8s", "restart": "100ms""#, Symptom("disk.older")),
        "damage" => (
            r#"{"nodes": "n1", "file": "first", "how": "flip"}, "restart": "100ms""#,
            Symptom("file.damaged"),
        ),
        "pause" | "freeze" => (r#""n1", "for": "1s""#, Symptom("task.stalled")),
        "kill-process" => (r#""n1", "matching": ".""#, Refusal("needs real servers")),
        "pause-process" | "pause-thread" => (r#""n1", "matching": ".", "for": "2s""#, if_traced),
        "reset-connections" => (r#""n1""#, Symptom("connection.reset")),
        "network-error" => {
            (r#""n2", "how": "lookup-fails", "for": "1s""#, Symptom("lookup.failed"))
        }
        "cancel" => (r#""all""#, Symptom("handler.dropped")),
        // The tests of `docs/examples/object-log` have an object store.
        "put-error" => (r#""n1""#, Refusal("needs an async service with a store")),
        "execute" => (r#""true", "on": "n1""#, Refusal("needs real servers")),
        "slow-cpu" => {
            (r#"{"nodes": "n1", "handler": "600ms"}, "for": "1s""#, Symptom("task.stalled"))
        }
        "fault-point" => {
            (r#"{"nodes": "n1", "name": "probe.fails"}, "for": "1s""#, Symptom("probe.fails"))
        }
        "disk" => (r#"{"nodes": "n1", "write-error": 1}, "for": "1s""#, Symptom("disk.failed")),
        "clock" => (r#"{"nodes": "n1", "step": "5s"}"#, Symptom("clock.jumped")),
        "reconfigure" => (r#"["n1", "n2"]"#, Symptom("members.requested")),
        "administer" => (r#""true""#, Refusal("only real servers can be administered")),
        "action" => (r#""any""#, Refusal("have no actions")),
        // They end the outage that precedes them.
        "restart" | "heal" => (r#""n1""#, Symptom("peer.back")),
        _ => panic!("state here what a service notices of the new fault `{kind}`"),
    }
}

async fn probe(host: HostContext) -> Result {
    let is_next = Machine::current(|machine| machine.version() == "next");
    cover_if(is_next, "version.next");

    // Random faults may make any of the files unreadable.
    _ = check_files().await;
    tokio::spawn(async {
        sleep(SECOND).await;
        _ = store("second").await;
    });
    tokio::spawn(watch_machine());
    tokio::spawn(watch_names());
    if host.index() == 1 {
        tokio::spawn(watch_peer());
    }

    let listener = TcpListener::bind("0.0.0.0:7").await?;
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        let (mut reader, mut writer) = stream.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}

fn cover_if(is_noticed: bool, symptom: &'static str) {
    if is_noticed {
        cover(symptom);
    }
}

/// Writes a file durably. Its content is its name.
async fn store(name: &str) -> io::Result<()> {
    let mut file = File::create(name).await?;
    file.write_all(name.as_bytes()).await?;
    file.sync_all().await?;
    File::open(".").await?.sync_all().await
}

/// Compares the disk with what earlier starts have left there.
async fn check_files() -> io::Result<()> {
    if !fs::try_exists("first").await? {
        cover("disk.empty");
        return store("first").await;
    }
    cover("node.restarted");
    cover_if(fs::read("first").await? != b"first", "file.damaged");
    cover_if(!fs::try_exists("second").await?, "disk.older");
    cover_if(!fs::read("unsynced").await.is_ok_and(|data| data == b"data"), "unsynced.lost");
    Ok(())
}

async fn watch_machine() {
    loop {
        let (start, wall_start) = (Instant::now(), SystemTime::now());
        sleep(250 * MILLISECOND).await;
        cover_if(fs::write("unsynced", "data").await.is_err(), "disk.failed");
        _ = Machine::current(|machine| machine.fault_point("probe.fails"));

        let passed = start.elapsed();
        cover_if(passed > 500 * MILLISECOND, "task.stalled");
        cover_if(wall_start.elapsed().is_ok_and(|wall| wall > passed + SECOND), "clock.jumped");
    }
}

async fn watch_names() {
    loop {
        sleep(250 * MILLISECOND).await;
        cover_if(lookup_host("n1:7").await.is_err(), "lookup.failed");
    }
}

/// Keeps a connection to n1 busy.
async fn watch_peer() {
    let mut lost_at: Option<Instant> = None;
    loop {
        sleep(50 * MILLISECOND).await;
        let Ok(mut stream) = TcpStream::connect("n1:7").await else { continue };
        // The recovery phase, which starts all nodes, comes too late for this.
        cover_if(lost_at.is_some_and(|at| at.elapsed() < 2 * SECOND), "peer.back");

        let error = loop {
            if let Err(error) = ping(&mut stream).await {
                break error;
            }
            sleep(150 * MILLISECOND).await;
        };
        cover_if(error.kind() == ErrorKind::ConnectionReset, "connection.reset");
        lost_at = Some(Instant::now());
    }
}

async fn ping(stream: &mut TcpStream) -> io::Result<()> {
    let start = Instant::now();
    stream.write_u8(1).await?;
    stream.read_u8().await?;
    cover_if(start.elapsed() > 100 * MILLISECOND, "peer.slow");
    Ok(())
}

/// Notices that it is dropped before the end of its handler.
struct Unfinished;

impl Drop for Unfinished {
    fn drop(&mut self) {
        cover("handler.dropped");
    }
}

async fn answer(operation: Operation) -> Value {
    cover_if(&*operation.function == "reconfigure", "members.requested");
    let unfinished = Unfinished;
    sleep(MILLISECOND).await;
    std::mem::forget(unfinished);
    operation.value
}

/// Three probes. They rely on nothing, so that no kind of fault is ruled out.
fn probes() -> Cluster {
    service(probe)
        .client(&["read"], async |_, operation| answer(operation).await)
        .survives([Fault::Reconfigure, Fault::DiskRollback])
        .fault_point("probe.fails")
        .set("nemesis=[]")
        .set("duration=5s")
        .set("disk.survival=0")
        .set("workload.think=500ms")
        .set("checks=safety")
}

/// Each kind at a stated time. The probe must notice it more often than without the fault.
fn check_stated_faults(probes: impl Fn() -> Cluster, is_traced: bool) {
    let run_with = |faults: &str| run(&probes().set(format!("faults=[{faults}]")), 1);
    let outage = r#"{"at": "1.5s", "crash": "n1"}"#;
    let (calm, with_outage) = (run_with(""), run_with(outage));

    for kind in FAULTS.map(|spec| spec.name) {
        let (keys, outcome) = case(kind, is_traced);
        let mut faults = format!(r#"{{"at": "2s", "{kind}": {keys}}}"#);
        let mut control = &calm;
        if ["restart", "heal"].contains(&kind) {
            faults = format!("{outage}, {faults}");
            control = &with_outage;
        }

        match outcome {
            Outcome::Symptom(symptom) => {
                let count = |run: &RunReport| run.coverage.get(symptom).copied().unwrap_or(0);
                let run = run_with(&faults);
                assert!(count(&run) > count(control), "{kind} causes no {symptom}:\n{run}");
                assert!(run.violations.is_empty(), "{kind}:\n{run}");
                assert!(!run.unknown_because.concat().contains("never took effect"), "{run}");
            }
            Outcome::Refusal(reason) => {
                let failure = failure_of(|| drop(run_with(&faults)));
                assert!(failure.contains(reason), "{kind}: {failure}");
            }
        }
    }
}

/// Each kind in a swarm. One that works must be injected. Any other must be refused, also if the
/// swarm has other kinds to draw.
fn check_swarms(probes: impl Fn() -> Cluster, is_traced: bool) {
    for kind in FAULTS.map(|spec| spec.name) {
        let swarm = |kinds: &str| probes().set(format!(r#"nemesis={{"swarm": [{kinds}]}}"#));
        let is_repair = ["restart", "heal"].contains(&kind);

        if is_repair || matches!(case(kind, is_traced).1, Outcome::Refusal(_)) {
            let failure = failure_of(|| drop(swarm(&format!(r#""crash", "{kind}""#)).scenario()));
            assert!(failure.contains("nemesis.swarm[1]"), "{kind}: {failure}");
        } else {
            let cluster = swarm(&format!(r#""{kind}""#));
            let is_injected = |seed| {
                let run = run(&cluster, seed);
                assert!(run.violations.is_empty(), "{kind}:\n{run}");
                // A run is unknown if none of its random faults has taken effect.
                run.unknown_because.is_empty()
            };
            assert!((1..=3).any(is_injected), "{kind}:\n{}", run(&cluster, 1));
        }
    }
}

#[test]
fn a_service_in_process_notices_each_fault_or_refuses_it() {
    check_stated_faults(probes, false);
    check_swarms(probes, false);
}

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
#[test]
fn a_traced_service_notices_each_fault_or_refuses_it() {
    let probes = || probes().traced();
    check_stated_faults(probes, true);
    check_swarms(probes, true);
}
