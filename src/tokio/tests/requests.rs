//! Counterexamples that show requests. Those of axum and tonic are in `docs/examples/services`.

use std::io;

use elara::run::{RunOptions, run_on};
use elara_explanation::Explanation;
use elara_tokio::net::{TcpListener, TcpStream, UdpSocket};
use elara_tokio::{Cluster, HostContext, Reply, Result, Value};
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any};
use proptest::proptest;
use proptest::sample::Index;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::sleep;

use crate::common::{
    MILLISECOND, SECOND, expect_failure, expect_violation, run, service, violation_message,
};

const ONE_INCREMENT: &str = r#"workload.script=[
    {"client": 0, "at": "10ms", "do": "increment", "key": 0, "value": 1}
]"#;

/// The only operation sends `pieces` to `server`, which reads them all and writes `response`. Then
/// the operation gets a wrong sum.
fn wrong_sum(server: &'static str, pieces: Vec<Vec<u8>>, response: &'static [u8]) -> Cluster {
    let length = pieces.concat().len();
    let serve = async move |_| -> Result {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            tokio::spawn(async move {
                stream.read_exact(&mut vec![0; length]).await?;
                stream.write_all(response).await
            });
        }
    };
    service(serve)
        .nodes(1)
        .host("api", serve)
        .client(&["increment"], async move |_, _| {
            let mut stream = TcpStream::connect((server, 80)).await?;
            for piece in &pieces {
                stream.write_all(piece).await?;
                sleep(MILLISECOND).await;
            }
            stream.read_to_end(&mut Vec::new()).await?;
            io::Result::Ok(Value::Int(7))
        })
        .set("nemesis=[]")
        .set("duration=1s")
        .set("workload.timeout=60s")
        .set(ONE_INCREMENT)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(8, 100)))]

    #[test]
    fn pipelined_requests_are_shown_once_however_they_travel(
        seed in 1..1_000_u64,
        is_local in any::<bool>(),
        cuts in vec(any::<Index>(), 0..8),
    ) {
        let requests = b"PUT /a HTTP/1.1\r\nContent-Length: 3\r\n\r\n<b>GET /b HTTP/1.1\r\n\r\n";
        let responses = b"HTTP/1.1 204 No Content\r\n\r\n\
            HTTP/1.1 503 Busy\r\nContent-Length: 4\r\n\r\na\r\nb";
        let mut ends: Vec<usize> = cuts.iter().map(|cut| cut.index(requests.len())).collect();
        ends.extend([0, requests.len()]);
        ends.sort_unstable();
        let pieces = ends.windows(2).map(|ends| requests[ends[0]..ends[1]].to_vec()).collect();

        let link = r#"{"between": ["n1", "api"], "loss": 0.3, "duplication": 0.3}"#;
        let cluster = wrong_sum(if is_local { "localhost" } else { "api" }, pieces, responses)
            .set(format!(r#"faults=[{{"at": "0s", "link": {link}}}]"#))
            .set(format!("seed={seed}"));
        let message = violation_message(&cluster);
        for part in [
            "sends `PUT /a` with `<b>` to ",
            "responds `204 No Content`",
            "sends `GET /b` to ",
            "responds `503 Busy` with `a\\u000d\\u000ab`",
        ] {
            assert_eq!(message.matches(part).count(), 1, "{part:?} in\n{message}");
        }

        let options = RunOptions { seed: Some(seed), ..RunOptions::default() }.explained();
        let traced = run_on(&cluster, &cluster.scenario(), &options).unwrap();
        assert_eq!(traced.digest, run(&cluster, seed).digest);
    }
}

/// Answers each request of the form `GET /N` after 10 ms.
async fn serve_gets() -> Result {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        tokio::spawn(async move {
            stream.read_exact(&mut [0; 19]).await?;
            sleep(10 * MILLISECOND).await;
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await
        });
    }
}

async fn get(server: &str, key: &Value) -> io::Result<usize> {
    let mut stream = TcpStream::connect((server, 80)).await?;
    stream.write_all(format!("GET /{key} HTTP/1.1\r\n\r\n").as_bytes()).await?;
    stream.read_to_end(&mut Vec::new()).await
}

/// The entry of a script in which each key has its own client, 5 ms after that of the last key.
fn increment(key: u32) -> String {
    let at = 10 + 5 * key;
    format!(r#"{{"client": {key}, "at": "{at}ms", "do": "increment", "key": {key}, "value": 1}}"#)
}

#[test]
fn the_failing_operation_shows_all_its_attempts_and_none_of_a_concurrent_one() {
    let cluster = service(async |_| Ok(()))
        .nodes(1)
        .host("api", async |_| serve_gets().await)
        .client(&["increment"], async |_, operation| {
            for _ in 0..4 {
                get("api", &operation.key).await?;
            }
            io::Result::Ok(Value::Int(if operation.key == Value::Int(1) { 7 } else { 1 }))
        })
        .set("nemesis=[]")
        .set("network.delay=1ms")
        .set("duration=1s")
        .set(format!("workload.script=[{}]", [0, 1, 2].map(increment).join(", ")));

    let message = violation_message(&cluster);
    assert_eq!(message.matches("sends `GET /").count(), 4, "{message}");
}

#[test]
fn a_pipelined_request_belongs_to_the_operation_that_has_sent_the_one_before() {
    let cluster = service(async |_| Ok(()))
        .nodes(1)
        .host("api", async |_| serve_gets().await)
        .client(&["increment"], async |_, operation| {
            let mut stream = TcpStream::connect("api:80").await?;
            stream.write_all(b"GET /a HTTP/1.1\r\n\r\n").await?;
            sleep(MILLISECOND).await;
            let second = format!("GET /b HTTP/1.1\r\nrequest-id: {}\r\n\r\n", operation.key);
            stream.write_all(second.as_bytes()).await?;
            stream.read_u8().await.ok();
            io::Result::Ok(Value::Int(if operation.key == Value::Int(1) { 7 } else { 1 }))
        })
        .set("nemesis=[]")
        .set("network.delay=1ms")
        .set("duration=1s")
        .set(format!("workload.script=[{}]", [0, 1].map(increment).join(", ")));

    let message = violation_message(&cluster);
    assert!(message.contains("sends `GET /b` (request-id: 1)"), "{message}");
}

#[test]
fn an_answer_from_memory_shows_the_lease_and_its_takeover() {
    let start = async |host: HostContext| {
        let store = host.remote::<()>("s3");
        sleep(100 * MILLISECOND * host.index()).await;
        store.call(format!("put lease {}", host.name()), async |()| ()).await?;
        for _ in 0..20 {
            store.call("get other", async |()| ()).await?;
        }
        serve_gets().await
    };
    let increment =
        r#"{"client": 0, "at": "1s", "to": "n1", "do": "increment", "key": 0, "value": 1}"#;
    let cluster = service(async move |host| Ok(tokio::task::spawn_local(start(host))))
        .nodes(2)
        .store("s3", || ())
        .client(&["increment"], async |_, operation| {
            get("localhost", &operation.key).await.map(|_| Value::Int(7))
        })
        .set("nemesis=[]")
        .set("duration=2s")
        .set(format!("workload.script=[{increment}]"));

    let options = RunOptions::default().explained();
    let scenario = cluster.scenario();
    let run = run_on(&cluster, &scenario, &options).unwrap();
    let steps = Explanation::of_first(&scenario, &run).unwrap().step_lines().join("\n");
    assert!(steps.contains("`put lease n1`") && steps.contains("`put lease n2`"), "{steps}");
    assert!(!steps.contains("get other"), "{steps}");
}

#[test]
fn another_protocol_shows_its_first_printable_bytes() {
    let cluster = wrong_sum("api", vec![b"GET key\x1b[2J\r\n".to_vec()], b"$1\r\n7\r\n");
    let parts = [r#"n1 sends "GET key.[2J.." (13 bytes) to api"#, r#"api sends "$1..7.." (7 b"#];
    expect_violation(&cluster, "linearizability", &parts);
}

#[test]
fn a_websocket_shows_its_frames_after_the_upgrade() {
    let upgrade = b"GET /ws HTTP/1.1\r\nupgrade: websocket\r\n\r\n".to_vec();
    let frame = b"\x81\x85\0\0\0\0add 1".to_vec();
    let response = b"HTTP/1.1 101 Switching Protocols\r\n\r\n\x81\x05wrong";
    let parts = [
        "api responds `101 Switching Protocols`",
        r#"n1 sends "......add 1" (11 bytes) to api"#,
        r#"api sends "..wrong" (7 bytes) to n1"#,
    ];
    expect_violation(&wrong_sum("api", vec![upgrade, frame], response), "linearizability", &parts);
}

#[test]
fn a_service_shows_its_commands_to_redis_without_the_password() {
    let commands = [&b"*2\r\n$4\r\nAUTH\r\n$7\r\nhunter2\r\n"[..], b"INCRBY 0 1\r\n"];
    let cluster = wrong_sum("api", commands.map(<[u8]>::to_vec).to_vec(), b"+OK\r\n:7\r\n");
    let message = violation_message(&cluster);
    assert!(message.contains("n1 sends `INCRBY 0 1` to api; api answers `7`"), "{message}");
    assert!(!message.contains("hunter2"), "{message}");
}

#[test]
fn a_datagram_shows_its_first_printable_bytes() {
    let serve = async |_| -> Result {
        let socket = UdpSocket::bind("0.0.0.0:53").await?;
        let (_, sender) = socket.recv_from(&mut [0; 16]).await?;
        socket.send_to(b"value 7", sender).await?;
        Ok(())
    };
    let cluster = service(async |_| Ok(()))
        .nodes(1)
        .host("api", serve)
        .client(&["increment"], async |_, _| {
            let socket = UdpSocket::bind("0.0.0.0:0").await?;
            socket.send_to(b"get key", "api:53").await?;
            socket.recv_from(&mut [0; 16]).await?;
            io::Result::Ok(Value::Int(7))
        })
        .set("nemesis=[]")
        .set("checks=safety")
        .set(ONE_INCREMENT);
    expect_failure(&cluster, &["linearizability", r#""value 7..." from api"#]);
}

#[test]
fn a_server_that_panics_shows_the_request_that_it_has_got() {
    let serve = async |_| -> Result {
        let (mut stream, _) = TcpListener::bind("0.0.0.0:80").await?.accept().await?;
        stream.read_u8().await?;
        panic!("no such route");
    };
    let cluster = service(serve).nodes(1).script("user", async |_| {
        sleep(MILLISECOND).await;
        let mut stream = TcpStream::connect("n1:80").await?;
        stream.write_all(b"GET /missing HTTP/1.1\r\n\r\n").await?;
        sleep(SECOND).await;
        Ok(())
    });
    expect_violation(&cluster, "panic", &["user sends `GET /missing` to n1; there is no response"]);
}

#[test]
fn a_stuck_node_shows_the_line_that_it_repeats() {
    let start = async |_| -> Result {
        tracing::error!("this happens only once");
        for attempt in 0_u64.. {
            tracing::info!("tick");
            if attempt % 2 == 1 {
                tracing::warn!(attempt, "the lease is taken");
            }
            sleep(SECOND).await;
        }
        Ok(())
    };
    let cluster = service(start)
        .nodes(1)
        .client(&["read"], async |_, _| Reply::Refused("no lease"))
        .set("nemesis=[]")
        .set("duration=1s");

    let message = violation_message(&cluster);
    let line = message.lines().find(|line| line.contains("the lease is taken attempt="));
    assert!(line.is_some_and(|line| line.contains(" such lines, from 1 ")), "{message}");
}
