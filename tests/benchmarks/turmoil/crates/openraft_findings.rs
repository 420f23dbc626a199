//! The two failures of openraft 0.9 in docs/findings.md, without the simulator: on real tokio, with
//! real sockets and files.

use std::net::TcpListener;
use std::time::Duration;

use openraft::error::Fatal;
use replicated_map::server::{Request, Response, Server, Settings};
use temp_dir::TempDir;

/// The settings of three servers without the example's precautions.
fn settings(folders: &[TempDir; 3]) -> [Settings; 3] {
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = ports.map(|listener| listener.local_addr().unwrap());
    [0, 1, 2].map(|id| Settings {
        snapshot_every: 4,
        purges_after_snapshot: false,
        keeps_leader: false,
        ..Settings::new(id as u64, folders[id].path().into(), addresses.into())
    })
}

/// Writes a key, and returns the server that has done it.
async fn write(servers: &[Server]) -> &Server {
    for server in servers.iter().cycle().take(3_000) {
        if server.handle(Request::Write(0, 0)).await == Response::Done {
            return server;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("no server leads");
}

#[tokio::test]
async fn a_leader_that_has_removed_itself_panics_at_the_next_change() {
    let (folders, mut servers) = ([(); 3].map(|()| TempDir::new().unwrap()), Vec::new());
    for settings in settings(&folders) {
        servers.push(Server::start(settings).await.unwrap());
    }
    let leader = &write(&servers).await.raft;
    let id = leader.metrics().borrow().id;
    let others = || (0..3).filter(move |other| *other != id);
    leader.change_membership(others(), false).await.unwrap();
    let error = leader.change_membership(others(), false).await.unwrap_err();
    assert_eq!(error.into_fatal(), Some(Fatal::Panicked));
}

#[tokio::test]
async fn a_follower_purges_its_log_before_it_stores_the_snapshot() {
    let folders = [(); 3].map(|()| TempDir::new().unwrap());
    let [first, second, late] = settings(&folders);
    let servers = [Server::start(first).await.unwrap(), Server::start(second).await.unwrap()];
    while write(&servers).await.store.state().purged.is_none_or(|last| last.index < 10) {}
    let follower = Server::start(late).await.unwrap().raft;
    let wait = follower.wait(Some(Duration::from_secs(60)));
    wait.applied_index_at_least(Some(10), "it catches up").await.unwrap();

    // A crash before the snapshot leaves this much of the journal.
    let journal = std::fs::read_to_string(folders[2].child("journal")).unwrap();
    let (before, _) = journal.split_once(r#"{"Snapshot""#).unwrap();
    assert!(before.contains(r#"{"Purge""#), "{journal}");
}
