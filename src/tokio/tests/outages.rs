//! The faults around an outage, and those between two calls of a node.
//!
//! Each bug is planted in one small service, in which a node asks the host `api` for each read. The
//! swarm must find it, and the counterexample must show the fault that it needs.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use elara_tokio::claims::cover;
use elara_tokio::{Cluster, Fault, Result, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};

use crate::common::{MILLISECOND, SECOND, failure_of, run, service};

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    UnwrapsLookup,
    KeepsAddress,
    KnowsFewErrors,
    EndsAtAcceptError,
    /// It counts on a write to succeed if a read just has.
    UnwrapsWrite,
    /// It counts on finding the two bytes of an answer, which are sent apart, in two reads.
    ReadsOneMessage,
}

async fn api(bug: Bug) -> Result {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        match listener.accept().await {
            Ok((stream, _)) => _ = tokio::spawn(answer(stream)),
            Err(error) if bug == Bug::EndsAtAcceptError => return Err(error.into()),
            Err(_) => sleep(10 * MILLISECOND).await,
        }
    }
}

async fn answer(mut stream: TcpStream) -> io::Result<()> {
    stream.write_u8(1).await?;
    sleep(5 * MILLISECOND).await;
    stream.write_u8(2).await?;
    stream.read_u8().await.map(drop)
}

async fn address() -> io::Result<SocketAddr> {
    Ok(lookup_host("api:80").await?.next().ok_or(ErrorKind::NotFound)?)
}

async fn start() -> Result<SocketAddr> {
    loop {
        if let Ok(address) = address().await {
            return Ok(address);
        }
        sleep(100 * MILLISECOND).await;
    }
}

async fn read(bug: Bug, at_start: SocketAddr) -> io::Result<Value> {
    let address = match bug {
        Bug::UnwrapsLookup => address().await.unwrap(),
        Bug::KeepsAddress => at_start,
        _ => address().await?,
    };
    let connected = TcpStream::connect(address).await;
    if let (Bug::KnowsFewErrors, Err(error)) = (bug, &connected) {
        use ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, TimedOut};
        let known = [BrokenPipe, ConnectionRefused, ConnectionReset, TimedOut];
        assert!(known.contains(&error.kind()), "fatal: {error}");
    }

    let mut stream = connected?;
    let count = stream.read(&mut [0; 2]).await?;
    assert!(count < 2 || bug != Bug::ReadsOneMessage, "two messages in one read");
    if count == 1 {
        stream.read_u8().await?;
        let written = stream.write_u8(3).await;
        assert!(written.is_ok() || bug != Bug::UnwrapsWrite, "{written:?}");
    }
    Ok(Value::Nil)
}

fn cluster(bug: Bug) -> Cluster<SocketAddr> {
    service(async |_| start().await)
        .nodes(1)
        .host("api", async move |_| api(bug).await)
        .client(&["read"], async move |node, _| {
            timeout(300 * MILLISECOND, read(bug, *node.service().await)).await?
        })
        .survives([Fault::AcceptError, Fault::NewAddress])
        .set("workload.think=400ms")
}

/// Expects a counterexample with one fault and these parts, within 60 seeds.
#[track_caller]
fn expect_found(cluster: &Cluster<SocketAddr>, parts: &[&str]) {
    let message = failure_of(|| cluster.expect_ok(1..=60));
    for part in parts.iter().chain(&[" 1 fault (shrunk"]) {
        assert!(message.contains(part), "no {part:?} in\n{message}");
    }
}

#[test]
fn the_correct_service_passes() {
    cluster(Bug::None).expect_ok(effort::seeds(60, 1_000));
}

#[test]
fn a_look_up_can_fail() {
    let parts = ["n1 fails to look up api", "Temporary failure in name resolution"];
    expect_found(&cluster(Bug::UnwrapsLookup), &parts);
}

#[test]
fn a_host_can_restart_at_a_new_address() {
    expect_found(&cluster(Bug::KeepsAddress), &["api restarts at a new address"]);
}

#[test]
fn a_host_can_be_unreachable() {
    expect_found(&cluster(Bug::KnowsFewErrors), &["n1 has no route to api", "(os error 113)"]);
}

#[test]
fn accept_can_fail() {
    let parts = ["api gets `EMFILE` from `accept`", "Too many open files"];
    expect_found(&cluster(Bug::EndsAtAcceptError), &parts);
}

#[test]
fn a_reset_can_fall_between_a_read_and_a_write() {
    let message = failure_of(|| cluster(Bug::UnwrapsWrite).expect_ok(1..=60));
    assert!(message.contains("just before a write"), "{message}");

    // The node panics in the turn in which the fault hits.
    let cluster = cluster(Bug::UnwrapsWrite).set(r#"nemesis={"swarm": ["reset-before-write"]}"#);
    expect_found(&cluster, &["n1 loses 1 connection just before a write"]);
}

#[test]
fn a_node_can_wake_late() {
    let cluster = cluster(Bug::ReadsOneMessage)
        .set("network.delay=1ms")
        .set(r#"nemesis={"swarm": ["late-wake"]}"#);
    let message = failure_of(|| cluster.expect_ok(1..=60));
    assert!(message.contains("two messages") && message.contains("n1 is paused"), "{message}");
}

#[test]
fn the_faults_that_are_off_by_default_are_named() {
    let not_tested = |cluster: Cluster<_>| {
        elara_run::not_tested(&cluster.scenario())
            .iter()
            .map(ToString::to_string)
            .collect::<String>()
    };
    let off = [Fault::AcceptError, Fault::NewAddress];
    let text = not_tested(cluster(Bug::None).assumes_no(off));
    assert!(text.contains("errors of `accept` and new addresses: add `.survives(["), "{text}");
    assert!(!text.contains("look-ups"), "{text}");
    assert!(!not_tested(cluster(Bug::None)).contains("new addresses"));
}

/// Reports what the look-up of `api` and a connection to the result give at 3 s.
async fn observe(has_own_types: bool) -> Result {
    sleep(3 * SECOND).await;
    // No fault hits these.
    assert!(lookup_host("n1:1").await.is_ok() && lookup_host("localhost:1").await.is_ok());

    let began = Instant::now();
    let found = if has_own_types {
        elara_tokio::net::lookup_host("api:80").await.map(|mut found| found.next().unwrap())
    } else {
        address().await
    };
    if began.elapsed() >= 5 * SECOND {
        cover("slow");
    }
    let found = match found {
        Ok(found) => found,
        Err(error) => {
            assert!(error.to_string().contains("Temporary failure in name resolution"), "{error}");
            cover("no name");
            return Ok(());
        }
    };
    if found != SocketAddr::from(([10, 0, 0, 2], 80)) {
        cover("moved");
    }

    let connect = async {
        if has_own_types {
            elara_tokio::net::TcpStream::connect(found).await?.read_u8().await
        } else {
            TcpStream::connect(found).await?.read_u8().await
        }
    };
    cover(match timeout(SECOND, connect).await {
        Ok(Ok(_)) => "answered",
        Ok(Err(error)) if error.raw_os_error() == Some(libc::EHOSTUNREACH) => "no route",
        Ok(Err(error)) => panic!("{error}"),
        Err(_) => "silent",
    });
    Ok(())
}

/// Reports the error of its first `accept`, and then serves.
async fn observe_accept() -> Result {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let mut accepted = listener.accept().await;
    if accepted.as_ref().is_err_and(|error| error.raw_os_error() == Some(libc::EMFILE)) {
        cover("no descriptor");
        accepted = listener.accept().await;
    }
    Ok(accepted?.0.write_u8(1).await?)
}

fn observers(has_own_types: bool) -> Cluster {
    service(async move |_| {
        tokio::spawn(async move { observe(has_own_types).await.unwrap() });
        Ok(())
    })
    .nodes(1)
    .host("api", async |_| {
        tokio::spawn(async { observe_accept().await.unwrap() });
        std::future::pending::<Result>().await
    })
    .set("nemesis=[]")
    .set("duration=10s")
}

/// A fault that lasts through a restart of n1, and so meets its second process.
fn error(node: &str, how: &str) -> String {
    let restart = r#"{"at": "1s", "crash": "n1", "restart": "100ms"}"#;
    format!(
        r#"{{"at": "0.5s", "network-error": "{node}", "how": "{how}", "for": "5s"}}, {restart}"#
    )
}

#[track_caller]
fn expect_symptoms(cluster: Cluster, faults: &str, expected: &[&str]) {
    let symptoms = ["answered", "moved", "no descriptor", "no name", "no route", "silent", "slow"];
    let run = run(&cluster.set(format!("faults=[{faults}]")), 1);
    let seen: Vec<_> = symptoms.into_iter().filter(|it| run.coverage.contains_key(*it)).collect();
    assert_eq!(seen, expected, "{faults}:\n{run}");
    assert!(run.violations.is_empty(), "{run}");
    assert!(!run.unknown_because.concat().contains("never took effect"), "{run}");
}

/// The errors that a service gets both in process and traced.
fn check_common_errors(observers: impl Fn() -> Cluster) {
    expect_symptoms(observers(), "", &["answered"]);
    expect_symptoms(observers(), &error("n1", "lookup-fails"), &["no name"]);
    expect_symptoms(observers(), &error("n1", "host-unreachable"), &["no route"]);
    expect_symptoms(observers(), &error("api", "accept-fails"), &["answered", "no descriptor"]);
}

#[test]
fn each_error_has_its_symptom_in_process() {
    for has_own_types in [false, true] {
        let observers = || observers(has_own_types);
        check_common_errors(observers);
        expect_symptoms(observers(), &error("n1", "lookup-slow"), &["answered", "slow"]);

        let moving = || observers().set("network.new-addresses=true");
        let restart = r#"{"at": "1s", "crash": "api", "restart": "100ms"}"#;
        expect_symptoms(moving(), restart, &["answered", "moved"]);
        expect_symptoms(
            moving(),
            &format!("{restart}, {}", error("n1", "lookup-stale")),
            &["silent"],
        );
    }
}

/// The look-up goes through the real glibc here, so its error judges the one in process.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
#[test]
fn a_traced_service_has_each_error_or_says_that_it_cannot() {
    let observers = || observers(false).traced();
    check_common_errors(observers);

    let slow = format!("faults=[{}]", error("n1", "lookup-slow"));
    for change in [&slow, "network.new-addresses=true", r#"nemesis={"swarm": ["lookup-stale"]}"#] {
        let failure = failure_of(|| drop(observers().set(change).scenario()));
        assert!(failure.contains("needs an async service in process"), "{failure}");
    }
    let not_tested = elara_run::not_tested(&observers().scenario());
    let line = "slow look-ups and new addresses: traced nodes and real servers cannot have these";
    assert!(not_tested.iter().any(|omission| omission.to_string() == line), "{not_tested:?}");
}

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
#[test]
fn a_reset_can_fall_before_the_write_of_a_traced_service() {
    let reset = r#"faults=[{"at": "1s", "reset-connections": "n1", "before-write": 2}]"#;
    let cluster = cluster(Bug::UnwrapsWrite).traced().set("nemesis=[]").set("duration=5s");
    let run = run(&cluster.set(reset), 1);
    assert!(run.fails() && run.to_string().contains("ConnectionReset"), "{run}");
}

#[test]
fn an_error_that_meets_no_call_has_no_effect() {
    let fault =
        r#"faults=[{"at": "1s", "network-error": "n1", "how": "lookup-fails", "for": "1s"}]"#;
    let run = run(&observers(false).set(fault), 1);
    assert!(run.unknown_because.concat().contains("no call that can have this error"), "{run}");
}
