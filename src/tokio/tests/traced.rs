//! Traced services that check what they see of their machine.

mod files;
mod network;
mod processes;
mod refusals;
mod requests;
mod shutdown;
mod sockets;
mod threads;
mod values;
mod views;
mod worker;

use std::collections::HashSet;
use std::fs::{self, File};
use std::future::pending;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Instant, SystemTime};

use elara_tokio::claims::cover;
use elara_tokio::{Cluster, Fault, HostContext, Result, Value, service};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};

use crate::common::{
    MILLISECOND, SECOND, expect_failure, expect_violation, failure_of, run, violation_message,
};

/// Two nodes without faults. Each executes `check`, and then reaches the coverage point `done`.
fn cluster(check: impl AsyncFn(HostContext) -> io::Result<()> + Send + Sync + 'static) -> Cluster {
    let serve = async move |node| {
        check(node).await?;
        elara_sdk::cover("done");
        Ok(())
    };
    let cluster = service(serve).client(&["read"], async |_, _| Value::Nil).nodes(2).traced();
    cluster.set("nemesis=[]").set("duration=5s").set("workload.think=1s")
}

/// Expects that `count` starts of nodes pass their check, and that the run can be repeated.
fn expect_done(cluster: &Cluster, count: u64) {
    let first = run(cluster, 1);
    assert!(first.violations.is_empty(), "{first}");
    assert_eq!(first.coverage.get("done"), Some(&count), "{first}");
    assert_eq!(run(cluster, 1).digest, first.digest);
}

fn expect_end(cluster: &Cluster, reason: &str) {
    let run = run(cluster, 1);
    assert!(run.fails() && run.violations[0].message.contains(reason), "{run}");
}

fn kind<T>(result: io::Result<T>) -> Option<ErrorKind> {
    result.err().map(|error| error.kind())
}

/// Connects the second node to the first, and returns the end of this node.
async fn connection(node: &HostContext) -> io::Result<TcpStream> {
    if node.index() == 0 {
        return Ok(TcpListener::bind("0.0.0.0:80").await?.accept().await?.0);
    }
    sleep(50 * MILLISECOND).await;
    TcpStream::connect("n1:80").await
}
