//! The statics of published crates. Those that their macros put into our crate raise no alarm, and
//! those that keep a run from repeating are named.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use elara_tokio::{Cluster, Result, service};
use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, UdpSocket};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// A script that sends a text, which so becomes part of the run's digest.
fn sending(text: impl AsyncFn() -> String + Send + Sync + 'static) -> Cluster {
    service(async |_| Ok(())).nodes(1).script("script", async move |_| {
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        socket.send_to(text().await.as_bytes(), "n1:9").await?;
        Ok(())
    })
}

#[track_caller]
fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    *panic.downcast().expect("it has a message")
}

#[track_caller]
fn expect_failure(test: impl FnOnce(), parts: &[&str]) {
    let failure = failure_of(test);
    for part in parts {
        assert!(failure.contains(part), "no {part:?} in\n{failure}");
    }
}

/// Expects that the runs differ, and that the report names this static and the way out.
#[track_caller]
fn expect_leak(cluster: &Cluster, name: &str) {
    expect_failure(|| cluster.expect_ok(1..=20), &["not deterministic", name, "`.traced()`"]);
}

#[test]
fn the_statics_of_macros_need_no_declaration() {
    #[derive(Parser)]
    struct Arguments {
        #[arg(long, default_value_t = 7)]
        port: u16,
        #[arg(long, default_values_t = [1, 2])]
        peers: Vec<u8>,
    }

    let cluster = sending(async || {
        let Arguments { port, peers } = Arguments::parse_from(["server"]);
        metrics::counter!("starts", "kind" => "first").increment(1);
        log::info!("started");
        tracing::info_span!("start").in_scope(|| tracing::info!("started"));
        format!("{port} {peers:?} {}", lazy_regex::regex!("^a+$").is_match("aa"))
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_static_of_lazy_static_has_the_name_that_its_user_wrote() {
    lazy_static::lazy_static! {
        static ref GREETING: String = "hello".into();
    }
    let cluster = sending(async || GREETING.clone());
    expect_failure(|| cluster.expect_ok(1..=1), &["that_its_user_wrote::GREETING\")"]);
}

#[test]
fn a_static_without_a_path_is_refused() {
    use std::sync::atomic::{AtomicBool, Ordering};

    #[unsafe(no_mangle)]
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    let cluster = sending(async || HAS_RUN.swap(true, Ordering::Relaxed).to_string());
    expect_failure(|| cluster.expect_ok(1..=1), &[".shares(\"HAS_RUN\")"]);
}

#[test]
fn a_second_logger_names_the_way_out() {
    let start = async |_| {
        env_logger::init();
        Ok(())
    };
    let cluster = service(start).nodes(2).set("duration=1s");
    expect_failure(|| cluster.expect_ok(1..=1), &["share one logger", "traced"]);
}

#[test]
fn the_context_of_uuid_is_named() {
    expect_leak(&sending(async || uuid::Uuid::now_v7().to_string()), "`uuid::");
}

#[test]
fn the_seed_of_futures_select_is_named() {
    let choose = async || {
        futures_util::select! {
            one = async { 'a' }.fuse() => one,
            two = async { 'b' }.fuse() => two,
        }
    };
    let cluster = sending(async move || {
        let mut choices = String::new();
        for _ in 0..32 {
            choices.push(choose().await);
        }
        choices
    });
    expect_leak(&cluster, "`futures_util::async_await::random::");
}

#[test]
fn the_counter_of_tokio_postgres_is_named() {
    // It lets a client in, and then only listens.
    let database = async |_| -> Result {
        let (mut stream, _) = TcpListener::bind("0.0.0.0:5432").await?.accept().await?;
        stream.read_u32().await?;
        stream.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await?;
        copy(&mut stream, &mut sink()).await?;
        Ok(())
    };
    let cluster = service(database).nodes(1).script("app", async |_| {
        sleep(SECOND).await;
        let connect = tokio_postgres::connect("host=n1 user=me", tokio_postgres::NoTls);
        let (client, connection) = connect.await?;
        tokio::spawn(connection);
        _ = timeout(SECOND, client.query("SELECT 1", &[])).await;
        Ok(())
    });
    expect_leak(&cluster, "`tokio_postgres::prepare::NEXT_ID`");
}

#[test]
fn the_table_of_parking_lot_is_named() {
    let cluster = sending(async || {
        let order = Arc::new(parking_lot::Mutex::new(String::new()));
        let mut jobs = tokio::task::JoinSet::new();
        for job in 'a'..='d' {
            let order = Arc::clone(&order);
            jobs.spawn_blocking(move || {
                for _ in 0..8 {
                    let mut order = order.lock();
                    fs::File::create("log").unwrap().sync_all().unwrap();
                    order.push(job);
                }
            });
        }
        jobs.join_all().await;
        order.lock().clone()
    });
    expect_leak(&cluster, "`parking_lot_core::");
}

/// `DashMap` counts the processors once, so its order depends on who has made the first one.
#[test]
fn a_replay_that_differs_names_the_static_of_dashmap() {
    drop(dashmap::DashMap::<u8, u8>::new());
    let start = async |_| -> Result {
        let map: dashmap::DashMap<_, _> = (0..20).map(|key| (key, ())).collect();
        Err(format!("{map:?}").into())
    };
    let cluster = service(start).nodes(1).set("duration=1s");

    // Let it look as if another process had recorded this failure.
    let failure = failure_of(|| cluster.expect_ok(1..=1));
    let file = failure.split_whitespace().skip_while(|word| *word != "saved:").nth(1).unwrap();
    let mut record: serde_json::Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    record["failure"]["digest"] = "0123456789abcdef".into();
    fs::write(file, record.to_string()).unwrap();

    let replay = || drop(elara::testing::replay_on(&cluster, file));
    expect_failure(replay, &["`dashmap::default_shard_amount::", "`.traced()`"]);
}
