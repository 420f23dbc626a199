//! Five servers under random crashes, power failures, partitions and membership changes.

use std::collections::BTreeMap;

use elara::prelude::{Ablation, Assumption, Description, OptionKind, OptionSchema};
use elara_tokio::{ClientContext, Cluster, DEFAULTS, HostContext, NodeId, Operation, Reply, Value};
use replicated_map::server::{Request, Response, Server, Settings};

const OPENRAFT: Description = Description {
    name: "openraft",
    options: &[
        limit("snapshot-every", 32, "the entries between two snapshots"),
        limit("batch", 16, "the entries in one message"),
    ],
    ablations: &[
        Ablation { name: "fsync", about: "Never syncs.", violates: &["applied-agree", "panic"] },
        Ablation { name: "late-purge", about: "Purges at once.", violates: &["exit", "panic"] },
        Ablation {
            name: "keep-leader",
            about: "Lets a leader remove itself.",
            violates: &["panic", "progress"],
        },
    ],
    survives: &[
        "crash",
        "power-failure",
        "pause",
        "freeze",
        "partition",
        "reset-connections",
        "link",
        "slower",
        "reconfigure",
    ],
    relies_on: &[Assumption::DurableDisks, Assumption::AllNodesReturn],
    nodes_min: Some(3),
    ..DEFAULTS
};

/// A bug of openraft 0.9.26, in about one run of 1,000: see docs/findings.md.
const KNOWN: &str = r#"known=[{
    "name": "a snapshot for an ended replication",
    "checker": "exit",
    "matching": "replication channel closed"
}]"#;

/// The swarm and shrinking also try lower values of a limit.
const fn limit(name: &'static str, default: u64, about: &'static str) -> OptionSchema {
    OptionSchema { name, kind: OptionKind::Limit(default), about, exceeds: &[] }
}

async fn start(host: HostContext) -> elara_tokio::Result<Server> {
    let addresses = host.nodes().map(|ip| (ip, 7000).into()).collect();
    let settings = Settings {
        snapshot_every: host.config().number("snapshot-every"),
        batch: host.config().number("batch"),
        fsyncs: !host.config().is_off("fsync"),
        purges_after_snapshot: !host.config().is_off("late-purge"),
        keeps_leader: !host.config().is_off("keep-leader"),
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
        .described(&OPENRAFT)
        .nodes(5)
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
    fn the_map_is_linearizable(case in elara_proptest::cases_of(&cluster().scenario())) {
        case.check(&cluster())?;
    }
}

#[test]
fn without_fsync_a_power_failure_loses_acknowledged_writes() {
    let cluster = cluster().set("nemesis=[]").set(r#"without=["fsync"]"#).set("disk.survival=0");
    let cluster = cluster.set(r#"faults=[{"at": "2s", "power-failure": "all", "restart": "1s"}]"#);
    let run = elara::run::run_on(&cluster, &cluster.scenario(), &Default::default()).unwrap();
    assert!(run.violations.iter().any(|found| found.checker == "linearizability"), "{run}");
}
