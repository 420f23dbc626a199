//! The counterexamples of traced services show requests.

use elara::run::{RunOptions, run_on};

use super::*;

const REQUEST: &[u8] = b"POST /add HTTP/1.1\r\nContent-Length: 1\r\n\r\n1";

/// Responds to the first request after its client has left, and to later ones at once.
async fn serve(_: HostContext) -> Result {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let (mut first, _) = listener.accept().await?;
    first.read_to_end(&mut Vec::new()).await?;
    drop(first);
    loop {
        let (mut stream, _) = listener.accept().await?;
        stream.read_exact(&mut [0; REQUEST.len()]).await?;
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n2").await?;
    }
}

async fn post(server: &str) -> io::Result<usize> {
    let mut stream = TcpStream::connect((server, 80)).await?;
    stream.write_all(REQUEST).await?;
    stream.read_to_end(&mut Vec::new()).await
}

fn retrying(is_local: bool) -> Cluster {
    let add = r#"{"client": 0, "at": "50ms", "do": "increment", "key": 0, "value": 1}"#;
    service(serve)
        .nodes(1)
        .host("api", serve)
        .client(&["increment"], async move |_, _| {
            let server = if is_local { "127.0.0.1" } else { "api" };
            _ = timeout(30 * MILLISECOND, post(server)).await;
            post(server).await.map(|_| 2_i64)
        })
        .traced()
        .set("nemesis=[]")
        .set("duration=1s")
        .set(format!("workload.script=[{add}]"))
}

fn expect_both_attempts(cluster: &Cluster, server: &str) {
    let message = violation_message(cluster).split_whitespace().collect::<Vec<_>>().join(" ");
    let attempt = format!("n1 sends `POST /add` with `1` to {server}");
    assert_eq!(message.matches(&attempt).count(), 2, "{message}");
    for part in ["n1 closes the connection", "finds the client gone", "responds `200 OK` with `2`"]
    {
        assert!(message.contains(part), "no {part:?} in\n{message}");
    }

    let options = RunOptions { seed: Some(1), ..RunOptions::default() }.explained();
    let explained = run_on(cluster, &cluster.scenario(), &options).unwrap();
    assert_eq!(explained.digest, run(cluster, 1).digest);
}

#[test]
fn those_to_another_host() {
    expect_both_attempts(&retrying(false), "api");
}

#[test]
fn those_within_a_node() {
    expect_both_attempts(&retrying(true), "itself");
}
