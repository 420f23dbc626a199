//! SlateDB with a standby. The node that holds a lease opens the database, and so fences the other.
//!
//! The lease only keeps the nodes from fencing each other all the time. Safety must come from
//! SlateDB alone. The garbage collector runs far sooner than by default, as a run is short.

#[cfg(feature = "old")]
mod old_store;

use std::cell::RefCell;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use elara_tokio::{Cluster, HostContext, Operation, Remote, Reply, Value};
#[cfg(not(feature = "old"))]
use new as slatedb;
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
#[cfg(feature = "old")]
use old as slatedb;
use slatedb::config::{
    CompactorOptions, GarbageCollectorDirectoryOptions, GarbageCollectorOptions, Settings,
};
use slatedb::{Db, Error};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

const LEASE: Duration = Duration::from_secs(1);
const RENEWAL: Duration = Duration::from_millis(300);
/// How often the compactor and the garbage collector look for work.
const BACKGROUND: Duration = Duration::from_millis(500);

/// The database, while this node has it open.
type Writer = Rc<RefCell<Option<Db>>>;

async fn open(host: &HostContext) -> Result<Db, Error> {
    let config = host.config();
    let mut soon = GarbageCollectorDirectoryOptions::default();
    soon.interval = Some(BACKGROUND);
    soon.min_age = Duration::from_millis(config.limit("min-age-ms"));

    let collector = GarbageCollectorOptions {
        wal_options: config.is_on("collect-wal").then_some(soon),
        manifest_options: config.is_on("collect-manifests").then_some(soon),
        ..Default::default()
    };
    let compactor = CompactorOptions { poll_interval: BACKGROUND, ..Default::default() };
    let mut settings = Settings {
        flush_interval: Some(Duration::from_millis(25)),
        l0_sst_size_bytes: 32 + config.limit("memtable-bytes") as usize,
        compactor_options: Some(compactor),
        garbage_collector_options: Some(collector),
        ..Default::default()
    };

    // The old compactor starts a real thread. Without a compactor, level 0 must have room for all.
    if cfg!(feature = "old") {
        settings.compactor_options = None;
        settings.l0_max_ssts = 10_000;
    }

    let bucket = host.remote::<InMemory>("s3");
    #[cfg(feature = "old")]
    let bucket = old_store::OldStore(bucket);
    Db::builder("db", Arc::new(bucket)).with_settings(settings).build().await
}

/// One node's view of the lease.
struct Lease {
    bucket: Remote<InMemory>,
    name: String,
    /// The etag that it has last seen, and since when.
    seen: (Option<String>, Instant),
}

impl Lease {
    /// Renews the lease, or takes one that has expired. Returns whether this node has it.
    async fn claim(&mut self) -> object_store::Result<bool> {
        let path = "lease".into();
        let mode = match self.bucket.get(&path).await {
            Ok(lease) => {
                let e_tag = lease.meta.e_tag.clone();
                if e_tag != self.seen.0 {
                    self.seen = (e_tag.clone(), Instant::now());
                }
                if lease.bytes().await? != self.name && self.seen.1.elapsed() < LEASE {
                    return Ok(false);
                }
                PutMode::Update(UpdateVersion { e_tag, version: None })
            }
            Err(object_store::Error::NotFound { .. }) => PutMode::Create,
            Err(other) => return Err(other),
        };
        Ok(self.bucket.put_opts(&path, self.name.clone().into(), mode.into()).await.is_ok())
    }
}

async fn start(host: HostContext) -> elara_tokio::Result<Writer> {
    let (has_lease, mut lease_changes) = watch::channel(false);
    let name = host.name().to_owned();
    let mut lease = Lease { bucket: host.remote("s3"), name, seen: (None, Instant::now()) };
    tokio::spawn(async move {
        loop {
            has_lease.send_replace(lease.claim().await.unwrap_or(false));
            sleep(RENEWAL).await;
        }
    });

    let writer = Writer::default();
    let slot = Rc::clone(&writer);
    tokio::task::spawn_local(async move {
        loop {
            _ = lease_changes.wait_for(|is_mine| *is_mine).await;
            if let Ok(db) = open(&host).await {
                slot.replace(Some(db.clone()));
                _ = db.subscribe().wait_for(|status| status.close_reason.is_some()).await;
                slot.replace(None);
                _ = db.close().await;
            }
            sleep(RENEWAL).await;
        }
    });
    Ok(writer)
}

/// Returns when the write is durable.
async fn put(db: &Db, key: &str, value: &str) -> Result<(), Error> {
    let _write = db.put(key, value).await?;
    #[cfg(not(feature = "old"))]
    _write.await_durable().await?;
    Ok(())
}

async fn execute(writer: &Writer, operation: Operation) -> Result<Reply, Error> {
    let Some(db) = writer.borrow().clone() else { return Ok(Reply::Refused("standby")) };
    let key = operation.key.to_string();
    if !operation.is_read() {
        put(&db, &key, &operation.value.to_string()).await?;
        return Ok(Reply::ok(Value::Nil));
    }

    let value = db.get(key).await?;
    // A later durable write proves that the value is durable, and that this node was the writer.
    put(&db, "barrier", "x").await?;
    let number = |bytes| Value::Int(str::from_utf8(bytes).unwrap().parse().unwrap());
    Ok(Reply::ok(value.as_deref().map_or(Value::Nil, number)))
}

fn cluster() -> Cluster<Writer> {
    elara_tokio::service(start)
        .named("slatedb")
        .nodes(2)
        .store("s3", InMemory::new)
        .client(&["read", "write"], async |node, op| execute(node.service().await, op).await)
        .limit("memtable-bytes", 1024)
        .limit("min-age-ms", 1000)
        .switch("collect-wal")
        .switch("collect-manifests")
}

fn main() -> ExitCode {
    elara::cli::main(&[&cluster()])
}

#[cfg(not(feature = "old"))]
#[test]
fn the_newest_release_is_linearizable() {
    cluster().expect_ok(1..=1_000);
}

/// Each bug needs one of the garbage collectors, so its seed passes without that.
#[cfg(feature = "old")]
#[test]
fn the_old_release_loses_writes_and_panics_after_garbage_collection() {
    use elara::run::{RunOptions, run_on};

    let checker_that_fails = |cluster: &Cluster<Writer>, seed| {
        let mut options = RunOptions::default();
        options.seed = Some(seed);
        let run = run_on(cluster, &cluster.scenario(), &options).unwrap();
        run.violations.first().map(|found| found.checker.clone())
    };

    let any_settings = cluster();
    for (checker, collector) in [("linearizability", "collect-wal"), ("panic", "collect-manifests")]
    {
        let fails =
            |seed: &u64| checker_that_fails(&any_settings, *seed).as_deref() == Some(checker);
        let seed = (1..=5_000).find(fails).unwrap_or_else(|| panic!("no run violates {checker}"));

        let without = cluster().set(format!("system.options.{collector}=off"));
        assert_ne!(checker_that_fails(&without, seed).as_deref(), Some(checker), "seed {seed}");
    }
}
