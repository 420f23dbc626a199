//! Three bugs of omnipaxos 0.2.4, shown with nothing but the crate and its makers' `MemoryStorage`.
//! Each test asserts the wrong behaviour. `docs/findings/omnipaxos.md` has the reports.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use omnipaxos::storage::{Entry, Snapshot, Storage};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Number(u64);

impl Entry for Number {
    type Snapshot = Numbers;
}

/// A snapshot that keeps all entries.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Numbers(Vec<u64>);

impl Snapshot<Number> for Numbers {
    fn create(entries: &[Number]) -> Self {
        Self(entries.iter().map(|number| number.0).collect())
    }

    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        true
    }
}

type Server = OmniPaxos<Number, MemoryStorage<Number>>;

/// A new cluster of this size.
fn start(size: u64) -> Vec<Server> {
    (1..=size).map(|pid| recover(pid, size, MemoryStorage::default())).collect()
}

fn recover(pid: u64, size: u64, storage: MemoryStorage<Number>) -> Server {
    let nodes = (1..=size).collect();
    let cluster_config = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
    let server_config = ServerConfig { pid, ..ServerConfig::default() };
    OmniPaxosConfig { cluster_config, server_config }.build(storage).unwrap()
}

/// Delivers the messages among these servers until there are no more, and loses all others.
fn exchange(servers: &mut [Server], among: &[u64]) {
    loop {
        let mut messages = Vec::new();
        for server in &mut *servers {
            server.take_outgoing_messages(&mut messages);
        }
        if messages.is_empty() {
            return;
        }

        for message in messages {
            let receiver = message.get_receiver();
            if among.contains(&message.get_sender()) && among.contains(&receiver) {
                servers[receiver as usize - 1].handle_incoming(message);
            }
        }
    }
}

/// Delivers the waiting messages of one server to these receivers, and loses its others.
fn deliver_once(servers: &mut [Server], sender: usize, receivers: &[u64]) {
    let mut messages = Vec::new();
    servers[sender - 1].take_outgoing_messages(&mut messages);

    for message in messages {
        let receiver = message.get_receiver();
        if receivers.contains(&receiver) {
            servers[receiver as usize - 1].handle_incoming(message);
        }
    }
}

fn decided(server: &Server) -> Vec<u64> {
    let numbers = |entry| match entry {
        LogEntry::Decided(Number(number)) => vec![number],
        LogEntry::Snapshotted(entry) => entry.snapshot.0,
        other => panic!("{other:?} is not decided"),
    };
    server.read_decided_suffix(0).unwrap().into_iter().flat_map(numbers).collect()
}

#[test]
fn a_follower_that_catches_up_by_a_delta_snapshot_loses_its_decided_entries() {
    let mut servers = start(3);
    servers[0].try_become_leader();
    exchange(&mut servers, &[1, 2, 3]);
    servers[0].append(Number(10)).unwrap();
    exchange(&mut servers, &[1, 2, 3]);
    assert_eq!(decided(&servers[2]), [10]);

    // Server 3 misses one entry, and reconnects.
    servers[0].append(Number(20)).unwrap();
    exchange(&mut servers, &[1, 2]);
    servers[2].reconnected(1);
    exchange(&mut servers, &[1, 2, 3]);

    assert_eq!(decided(&servers[0]), [10, 20]);
    assert_eq!(servers[2].get_decided_idx(), 2);
    assert_eq!(decided(&servers[2]), [20]);
}

#[test]
fn a_restarted_server_whose_promise_is_above_the_ballot_of_the_leader_never_catches_up() {
    // Server 3 promises its own ballot, and restarts before anybody hears of that.
    let mut servers = start(3);
    servers[2].try_become_leader();
    let mut storage = MemoryStorage::default();
    storage.set_promise(servers[2].get_promise()).unwrap();
    servers[2] = recover(3, 3, storage);

    servers[1].try_become_leader();
    exchange(&mut servers, &[1, 2, 3]);
    servers[1].append(Number(10)).unwrap();
    for _ in 0..10_000 {
        servers.iter_mut().for_each(Server::tick);
        exchange(&mut servers, &[1, 2, 3]);
    }

    assert_eq!(decided(&servers[0]), [10]);
    assert_eq!(servers[2].get_decided_idx(), 0);
}

#[test]
fn a_leader_forgets_the_decided_index_of_a_promise_but_keeps_its_snapshot() {
    // Servers 1, 3 and 4 accept an entry, but only server 1 learns that it is decided.
    let mut servers = start(5);
    servers[0].try_become_leader();
    exchange(&mut servers, &[1, 3, 4]);
    servers[0].append(Number(10)).unwrap();
    deliver_once(&mut servers, 1, &[3, 4]);
    deliver_once(&mut servers, 3, &[1]);
    deliver_once(&mut servers, 4, &[1]);
    deliver_once(&mut servers, 1, &[]);
    assert_eq!(decided(&servers[0]), [10]);

    // Server 1 promises to server 2, and then takes that back by reconnecting.
    servers[1].try_become_leader();
    deliver_once(&mut servers, 2, &[1, 3, 5]);
    servers[0].reconnected(2);
    deliver_once(&mut servers, 1, &[2]);

    exchange(&mut servers, &[2, 3, 5]);
    servers[1].append(Number(20)).unwrap();
    exchange(&mut servers, &[2, 3, 5]);

    assert_eq!(decided(&servers[0]), [10]);
    assert_eq!(decided(&servers[4]), [20]);
}
