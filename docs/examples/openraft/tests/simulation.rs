//! Five servers under random crashes, power failures, partitions and membership changes.

use std::collections::BTreeMap;

use elara_tokio::{ClientContext, Cluster, Fault, HostContext, NodeId, Operation, Reply, Value};
use replicated_map::server::{Request, Response, Server, Settings};

/// A bug of openraft 0.9.26, in about one run of 1,000: see docs/findings.md.
const KNOWN: &str = r#"known=[{
    "name": "a snapshot for an ended replication",
    "checker": "exit",
    "matching": "replication channel closed"
}]"#;

async fn start(host: HostContext) -> elara_tokio::Result<Server> {
    let addresses = host.nodes().map(|ip| (ip, 7000).into()).collect();
    let config = host.config();
    let settings = Settings {
        snapshot_every: config.limit("snapshot-every"),
        batch: config.limit("batch"),
        fsyncs: config.is_on("fsync"),
        purges_after_snapshot: config.is_on("late-purge"),
        keeps_leader: config.is_on("keep-leader"),
        ..Settings::new(host.index().into(), ".".into(), addresses)
    };
    let server = Server::start(settings).await?;
    let running = server.clone().run();
    tokio::spawn(async move { host.exit(running.await) });
    Ok(server)
}

async fn execute(client: ClientContext<Server>, operation: Operation) -> Reply {
    let Operation { function, key, value } = operation;
    let int = |value: &Value| value.as_int().expect("the workload has only numbers");
    let request = match &*function {
        "read" => Request::Read(int(&key)),
        "write" => Request::Write(int(&key), int(&value)),
        _ => Request::SetVoters(value.elements().iter().map(|id| int(id) as u64).collect()),
    };
    match client.service().await.handle(request).await {
        Response::Value(read) => Reply::ok(read.map_or(Value::Nil, Value::Int)),
        Response::Done => Reply::ok(value),
        Response::NotLeader(leader) => Reply::NotLeader(leader.map(|id| NodeId(id as u32))),
        Response::CannotRemoveLeader => Reply::Fail("the leader cannot remove itself"),
        Response::Unknown => Reply::Unknown("it was not committed here"),
    }
}

pub fn cluster() -> Cluster<Server> {
    let mut applied = BTreeMap::new();
    elara_tokio::service(start)
        .client(&["read", "write"], execute)
        .named("openraft")
        .generation_name("ballot")
        .nodes(3..=5)
        .survives([Fault::Reconfigure])
        .limit("snapshot-every", 32)
        .limit("batch", 16)
        .safeguard("fsync", "Never syncs.")
        .safeguard("late-purge", "Purges at once.")
        .safeguard("keep-leader", "Lets a leader remove itself.")
        .set(KNOWN)
        .always("applied-agree", move |servers| {
            let mut last = servers.iter().filter_map(|server| server.store.state().applied);
            last.all(|id| *applied.entry(id.index).or_insert(id) == id)
        })
        .sometimes("log-is-purged", |servers| {
            servers.iter().any(|server| server.store.state().purged.is_some())
        })
        .sometimes("members-change", |servers| {
            let changed_at = |server: &Server| *server.store.state().members.log_id();
            servers.iter().filter_map(changed_at).any(|id| id.index > 0)
        })
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(16))]

    #[test]
    fn the_map_is_linearizable(case in elara_proptest::cases()) {
        case.check(&cluster())?;
    }
}

#[test]
fn without_fsync_a_power_failure_loses_acknowledged_writes() {
    let cluster = cluster().set("nemesis=[]").without("fsync").set("disk.survival=0");
    let cluster = cluster.set(r#"faults=[{"at": "2s", "power-failure": "all", "restart": "1s"}]"#);
    let run = elara::run::run_on(&cluster, &cluster.scenario(), &Default::default()).unwrap();
    assert!(run.violations.iter().any(|found| found.checker == "linearizability"), "{run}");
}
