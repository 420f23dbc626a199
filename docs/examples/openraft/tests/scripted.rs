//! Scripted tests of Raft, after the cases of the labs of MIT's course 6.5840.
//!
//! A command is a write of a number to the key of that number, so the keys of a server are the
//! commands that it has applied.

use std::collections::BTreeMap;
use std::time::Duration;

use elara_tokio::{HostContext, NodeId, Result, ScriptContext};
use replicated_map::network::ask;
use replicated_map::server::{Request, Response, Server, Settings};
use tokio::time::{sleep, timeout};

type Sim = ScriptContext<Server>;

const PORT: u16 = 7000;
/// Longer than any election timeout.
const A_WHILE: Duration = Duration::from_secs(1);
/// Longer than several elections, and than TCP's retransmissions after a partition.
const TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn a_healthy_cluster_keeps_its_leader() {
    test(3, async |sim| {
        let first = commit(&sim, 1, &sim.nodes()).await;
        let first_term = term(&sim, first);

        sleep(2 * A_WHILE).await;
        assert_eq!(leader(&sim, &sim.nodes()).await, first);
        assert!(sim.nodes().iter().all(|&node| term(&sim, node) == first_term));
    });
}

#[test]
fn re_election() {
    test(3, async |sim| {
        let old = commit(&sim, 1, &sim.nodes()).await;
        let old_term = term(&sim, old);

        let cut = sim.isolate(old).await;
        let new = leader(&sim, &sim.nodes_except(old)).await;
        assert!(term(&sim, new) > old_term);

        cut.heal().await;
        until("the old leader learns of the new term", || term(&sim, old) > old_term).await;
    });
}

#[test]
fn no_election_without_a_majority() {
    test(3, async |sim| {
        let old = commit(&sim, 1, &sim.nodes()).await;
        let [absent, lonely] = sim.nodes_except(old)[..] else { unreachable!() };

        sim.crash([old, absent]).await;
        sleep(2 * A_WHILE).await;
        assert!(!leads(&sim, lonely));

        sim.restart(absent).await;
        commit(&sim, 2, &[absent, lonely]).await;
    });
}

#[test]
fn agreement_with_a_disconnected_follower() {
    test(3, async |sim| {
        let leader = commit(&sim, 1, &sim.nodes()).await;
        let follower = sim.nodes_except(leader)[0];

        let cut = sim.isolate(follower).await;
        commit(&sim, 2, &sim.nodes_except(follower)).await;
        assert_eq!(applied(&sim, follower), [1]);

        cut.heal().await;
        commit(&sim, 3, &sim.nodes()).await;
        assert_eq!(applied(&sim, follower), [1, 2, 3]);
    });
}

#[test]
fn no_agreement_without_a_majority() {
    test(5, async |sim| {
        let leader = commit(&sim, 1, &sim.nodes()).await;
        for follower in &sim.nodes_except(leader)[..3] {
            sim.isolate(follower).await;
        }

        assert!(!propose(&sim, leader, 2).await);
        sleep(A_WHILE).await;
        assert!(sim.nodes().iter().all(|&node| applied(&sim, node) == [1]));

        sim.heal_all().await;
        commit(&sim, 3, &sim.nodes()).await;
    });
}

#[test]
fn a_leader_that_rejoins_drops_its_uncommitted_entries() {
    test(3, async |sim| {
        let old = commit(&sim, 1, &sim.nodes()).await;
        let cut = sim.isolate(old).await;
        assert!(!propose(&sim, old, 2).await);
        let new = commit(&sim, 3, &sim.nodes_except(old)).await;

        sim.isolate(new).await;
        cut.heal().await;
        commit(&sim, 4, &sim.nodes_except(new)).await;
        assert_eq!(applied(&sim, old), [1, 3, 4]);
    });
}

#[test]
fn a_leader_that_was_paused_serves_no_stale_read() {
    test(3, async |sim| {
        let old = commit(&sim, 1, &sim.nodes()).await;
        let pause = sim.pause(old).await;
        sim.hold(old, sim.nodes_except(old)).await;
        commit(&sim, 2, &sim.nodes_except(old)).await;

        pause.heal().await;
        assert!(leads(&sim, old));
        assert_ne!(request(&sim, old, Request::Read(2)).await, Some(Response::Value(None)));
    });
}

#[test]
fn persistence() {
    test(3, async |sim| {
        let leader = commit(&sim, 1, &sim.nodes()).await;
        let [witness, absent] = sim.nodes_except(leader)[..] else { unreachable!() };
        sim.cut_power(absent).await;
        commit(&sim, 2, &[leader, witness]).await;

        // Only the disk of the witness still has the second command.
        sim.cut_power([leader, witness]).await;
        sim.restart([witness, absent]).await;
        commit(&sim, 3, &[witness, absent]).await;
        assert_eq!(applied(&sim, absent), [1, 2, 3]);
    });
}

#[test]
fn a_follower_catches_up_from_a_snapshot() {
    test(3, async |sim| {
        let leader = commit(&sim, 1, &sim.nodes()).await;
        let follower = sim.nodes_except(leader)[0];

        let outage = sim.crash(follower).await;
        for command in 2..40 {
            commit(&sim, command, &sim.nodes_except(follower)).await;
        }
        let has_purged = |server: &Server| server.store.state().purged.is_some();
        until("the leader purges its log", || sim.read(leader, has_purged) == Some(true)).await;

        outage.heal().await;
        commit(&sim, 40, &sim.nodes()).await;
        assert_eq!(applied(&sim, follower), Vec::from_iter(1..=40));
    });
}

/// Figure 8 of the Raft paper, with its case (e).
#[test]
fn figure_8() {
    test(5, async |sim| {
        // (a) The first leader gives an entry to one follower.
        let s1 = commit(&sim, 1, &sim.nodes()).await;
        let s2 = sim.nodes_except(s1)[0];
        let cut = sim.isolate([s1, s2]).await;
        assert!(!propose(&sim, s1, 2).await);

        // (b) The others elect a leader, whose own entry at that index reaches nobody.
        let others = sim.nodes_except([s1, s2]);
        let s5 = leader(&sim, &others).await;
        sim.isolate(s5).await;
        assert!(!propose(&sim, s5, 3).await);

        // (c) One of the first two leads again, and replicates the old entry. Only an entry of its
        // own term commits that.
        sim.crash(sim.nodes_except([s1, s2, s5])[0]).await;
        cut.heal().await;
        let majority = [s1, s2, sim.nodes_except([s1, s2, s5])[1]];
        let third = commit(&sim, 4, &majority).await;
        assert_eq!(applied(&sim, third), [1, 2, 4]);

        // (e) So the second leader can no longer overwrite it.
        sim.heal_all().await;
        sim.crash(third).await;
        commit(&sim, 5, &sim.nodes_except(third)).await;
        assert_eq!(applied(&sim, s5), [1, 2, 4, 5]);
    });
}

/// Runs a script against this many servers, which must never apply different entries.
fn test(nodes: usize, script: impl AsyncFn(Sim) + Send + Sync + 'static) {
    let mut applied = BTreeMap::new();
    elara_tokio::service(start)
        .nodes(nodes)
        .generation_name("ballot")
        .script("tester", async move |sim| {
            script(sim).await;
            Ok(())
        })
        .always("applied-agree", move |servers| {
            let mut last = servers.iter().filter_map(|server| server.store.state().applied);
            last.all(|id| *applied.entry(id.index).or_insert(id) == id)
        })
        // With this delay, a script can cut off a new leader before its first entry arrives.
        .set(r#"network.delay={ "uniform": ["3ms", "6ms"] }"#)
        .set("disk.survival=0")
        .set("duration=15s")
        .expect_ok(effort::seeds(2, 100));
}

async fn start(host: HostContext) -> Result<Server> {
    let addresses = host.nodes().map(|ip| (ip, PORT).into()).collect();
    let server = Server::start(Settings::new(host.index().into(), ".".into(), addresses)).await?;
    let running = server.clone().run();
    tokio::spawn(async move { host.exit(running.await) });
    Ok(server)
}

fn leads(sim: &Sim, node: NodeId) -> bool {
    sim.read(node, |server| server.raft.metrics().borrow().state.is_leader()) == Some(true)
}

fn term(sim: &Sim, node: NodeId) -> Option<u64> {
    sim.read(node, |server| server.raft.metrics().borrow().current_term)
}

fn applied(sim: &Sim, node: NodeId) -> Vec<i64> {
    sim.read(node, |server| server.store.state().values.keys().copied().collect())
        .unwrap_or_default()
}

/// Waits until a condition holds.
async fn until(what: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    assert!(timeout(TIMEOUT, wait).await.is_ok(), "timed out waiting until {what}");
}

/// Waits until one of these nodes leads, and returns the one with the latest term.
async fn leader(sim: &Sim, nodes: &[NodeId]) -> NodeId {
    let leaders = || nodes.iter().copied().filter(|&node| leads(sim, node));
    until("there is a leader", || leaders().next().is_some()).await;
    leaders().max_by_key(|&node| term(sim, node)).unwrap()
}

async fn request(sim: &Sim, node: NodeId, request: Request) -> Option<Response> {
    let answer = ask((sim.address(node), PORT).into(), request);
    timeout(Duration::from_millis(100), answer).await.ok()?.ok()
}

/// Gives a command to one node. Returns whether it commits at once.
async fn propose(sim: &Sim, node: NodeId, command: i64) -> bool {
    request(sim, node, Request::Write(command, command)).await == Some(Response::Done)
}

/// Waits until all these nodes have applied a command. Returns the one that has committed it.
async fn commit(sim: &Sim, command: i64, nodes: &[NodeId]) -> NodeId {
    loop {
        let leader = leader(sim, nodes).await;
        if propose(sim, leader, command).await {
            let has_applied = |&node: &NodeId| applied(sim, node).contains(&command);
            until("all apply the command", || nodes.iter().all(has_applied)).await;
            return leader;
        }
    }
}
