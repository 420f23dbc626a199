//! Calls to stores: their outcomes under faults, the mistakes of a test, and their explanations.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::time::Duration;

use elara::run::{RunOptions, run_on};
use elara_base::trace::index::TraceIndex;
use elara_base::trace::{Fact, FaultKind};
use elara_tokio::net::{TcpListener, TcpStream};
use elara_tokio::{Cluster, Fault, HostContext, NodeId, Remote, Result, Value};
use expect_test::expect;
use proptest::prelude::{ProptestConfig, any};
use proptest::proptest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::common::{
    MILLISECOND, SECOND, expect_failure, expect_violation, failure_of, run, service,
    violation_message,
};

type List = RefCell<Vec<u64>>;

async fn push(list: &Remote<List>, item: u64) -> io::Result<()> {
    list.call(format!("push list {item}"), async move |list| list.borrow_mut().push(item)).await
}

async fn items(list: &Remote<List>) -> io::Result<Vec<u64>> {
    list.call("read list", async |list| list.borrow().clone()).await
}

fn with_list<S: 'static>(
    start: impl AsyncFn(HostContext) -> Result<S> + Send + Sync + 'static,
) -> Cluster<S> {
    service(start).nodes(1).store("s3", List::default)
}

/// A script that calls the list, under a fault that begins at once.
fn under(
    fault: &str,
    script: impl AsyncFn(Remote<List>) -> Result + Send + Sync + 'static,
) -> Cluster {
    with_list(async |_| Ok(()))
        .script("user", async move |sim| {
            sleep(MILLISECOND).await;
            script(sim.host().remote("s3")).await
        })
        .set(format!(r#"faults=[{{"at": "0s", {fault}}}]"#))
}

#[test]
fn a_lost_request_fails_without_an_effect() {
    let lost = r#""drop-message": {"from": "user", "to": "s3", "kind": "push"}"#;
    let cluster = under(lost, async |list| {
        let began = Instant::now();
        assert_eq!(push(&list, 1).await.unwrap_err().kind(), ErrorKind::TimedOut);
        assert_eq!(began.elapsed().as_secs(), 1);
        assert!(items(&list).await?.is_empty());
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_lost_reply_fails_after_the_effect() {
    let lost = r#""drop-message": {"from": "s3", "to": "user", "kind": "push-reply"}"#;
    let cluster = under(lost, async |list| {
        push(&list, 1).await.unwrap_err();
        assert_eq!(items(&list).await?, [1]);
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_slow_request_takes_effect_after_its_timeout_and_after_later_calls() {
    let slow = r#""delay-message": {"from": "user", "to": "s3", "by": "2s"}"#;
    let cluster = under(slow, async |list| {
        push(&list, 1).await.unwrap_err();
        push(&list, 2).await?;
        sleep(2 * SECOND).await;
        assert_eq!(items(&list).await?, [2, 1]);
        Ok(())
    });
    cluster.expect_ok(1..=3);

    let patient = under(slow, async |list| Ok(push(&list.with_timeout(3 * SECOND), 1).await?));
    patient.expect_ok(1..=3);
}

#[test]
fn a_slow_request_arrives_when_the_faults_end() {
    let start = async |host: HostContext| {
        sleep(MILLISECOND).await;
        _ = push(&host.remote("s3"), 1).await;
        Ok(())
    };
    with_list(start)
        .eventually("pushed", |nodes| {
            nodes.of::<List>().iter().all(|list| list.borrow().len() == 1)
        })
        .set("nemesis=[]")
        .set("duration=1s")
        .set("recovery=1m")
        .set(r#"faults=[{"at": "0s", "delay-message": {"from": "n1", "to": "s3", "by": "60m"}}]"#)
        .expect_ok(1..=1);
}

#[test]
fn a_duplicated_request_runs_once_and_a_dropped_call_still_runs() {
    let twice = r#""link": {"between": ["user", "s3"], "duplication": 1}"#;
    let cluster = under(twice, async |list| {
        timeout(Duration::ZERO, push(&list, 1)).await.ok();
        sleep(SECOND).await;
        push(&list, 2).await?;
        sleep(SECOND).await;
        assert_eq!(items(&list).await?, [1, 2]);
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

#[test]
fn a_node_that_a_script_isolates_cannot_call_the_store() {
    let start = async |host: HostContext| {
        sleep(SECOND).await;
        push(&host.remote("s3"), 1).await.unwrap_err();
        Ok(())
    };
    let cluster = with_list(start).script("user", async |sim| {
        sim.isolate("n1").await;
        sleep(3 * SECOND).await;
        assert!(items(&sim.host().remote("s3")).await?.is_empty());
        Ok(())
    });
    cluster.expect_ok(1..=1);
}

#[test]
fn a_request_outlives_its_caller_and_its_reply_does_not_reach_the_next_process() {
    let start = async |host: HostContext| {
        let list = host.remote::<List>("s3").with_timeout(5 * SECOND);
        let length = list.call("push list", async |list| {
            let length = list.borrow().len() as u64;
            list.borrow_mut().push(length);
            sleep(SECOND).await;
            length
        });
        Ok(length.await?)
    };

    let cluster = with_list(start).script("user", async |sim| {
        // The first request is still in flight.
        sim.crash("n1").await.heal().await;
        sleep(2 * SECOND).await;
        assert_eq!(items(&sim.host().remote("s3")).await?, [0, 1]);
        assert_eq!(sim.read(NodeId(0), |length| *length), Some(1));
        Ok(())
    });
    cluster.set("network.delay=1ms").expect_ok(1..=3);
}

#[test]
fn a_paused_node_gets_its_reply_when_it_resumes() {
    let cluster = with_list(async |host| Ok(push(&host.remote("s3"), 1).await.is_ok()));
    let cluster = cluster.script("user", async |sim| {
        let pause = sim.pause("n1").await;
        sleep(SECOND / 2).await;
        assert_eq!(sim.read(NodeId(0), |is_ok| *is_ok), None);

        pause.heal().await;
        sleep(MILLISECOND).await;
        assert_eq!(sim.read(NodeId(0), |is_ok| *is_ok), Some(true));
        Ok(())
    });
    cluster.expect_ok(1..=3);
}

/// Stateless nodes that keep one register in a store.
fn register() -> Cluster {
    service(async |_| Ok(()))
        .store("s3", || RefCell::new(Value::Nil))
        .client(&["read", "write"], async |node, operation| {
            let cell = node.host().remote::<RefCell<Value>>("s3");
            let label = format!("{} cell", operation.function);
            let work = async move |cell: &RefCell<Value>| {
                if !operation.is_read() {
                    cell.replace(operation.value);
                }
                cell.borrow().clone()
            };
            cell.call(label, work).await
        })
        .set("workload.keys=1")
        .set("duration=3s")
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(12, 500)))]

    /// Whatever faults meet, the store keeps running and keeps its data, and the run repeats with
    /// and without a trace.
    #[test]
    fn a_store_is_linearizable_under_any_faults(seed in any::<u32>(), nodes in 1..=3_usize) {
        let faults = [Fault::Cancellation, Fault::ClockSkew, Fault::Shutdown, Fault::DiskError];
        let cluster = register().nodes(nodes).survives(faults);
        let plain = run(&cluster, seed.into());
        assert!(!plain.fails(), "{plain}");

        let options = RunOptions { seed: Some(seed.into()), ..RunOptions::default() }.explained();
        let traced = run_on(&cluster, &cluster.scenario(), &options).unwrap();
        assert_eq!(traced.digest, plain.digest);

        let store = traced.overview.cluster.stores()[0];
        assert_eq!(traced.overview.health.downtimes_of(store).count(), 0);

        // Each arrival at the store belongs to a call, and each call runs once.
        let trace = &traced.recording.trace;
        let index = TraceIndex::new(trace);
        let arrivals = trace.iter().filter(|event| matches!(event.fact, Fact::Delivered { .. }));
        assert!(arrivals.filter(|event| event.node == Some(store)).all(|event| index.call_of(event).is_some()));
        let replies = trace.iter().filter(|event| matches!(event.fact, Fact::Sent { .. }) && event.node == Some(store));
        let arrived = index.calls().iter().filter(|call| call.request.arrival().is_some());
        assert_eq!(replies.count(), arrived.count());
    }
}

#[test]
fn most_seeds_disturb_single_calls_and_some_cut_off_the_store() {
    let cluster = register().nodes(1);
    let runs: Vec<_> = (1..=16).map(|seed| run(&cluster, seed)).collect();
    let count = |kinds: &[FaultKind]| {
        let has_kind = |run: &&elara::run::RunReport| {
            kinds
                .iter()
                .any(|kind| run.exposure.faults.get(kind.name()).is_some_and(|count| *count > 0))
        };
        runs.iter().filter(has_kind).count()
    };
    assert!(count(&[FaultKind::DropMessage, FaultKind::DelayMessage]) > runs.len() / 2);

    let faults = runs.iter().flat_map(|run| &run.overview.faults);
    let mut partitions = faults.filter(|span| span.fault.kind() == FaultKind::Partition);
    assert!(partitions.any(|span| span.nodes.contains(&NodeId(1))));

    let careful = register().assumes_no([Fault::Call]);
    assert!((1..=4).all(|seed| !run(&careful, seed).exposure.faults.contains_key("drop-message")));
    let not_tested = elara_run::not_tested(&careful.scenario())
        .iter()
        .map(ToString::to_string)
        .collect::<String>();
    assert!(not_tested.contains("Fault::Call"), "{not_tested}");
}

#[test]
fn the_calls_of_a_spared_host_are_disturbed_too() {
    let gateway = async |host: HostContext| -> Result {
        loop {
            _ = items(&host.remote("s3")).await;
            sleep(10 * MILLISECOND).await;
        }
    };
    let cluster = with_list(async |_| Ok(())).host("gateway", gateway).spared("gateway");
    let cluster = cluster.always("true", |_| true).set("duration=2s");
    assert!((1..=8).any(|seed| run(&cluster, seed).exposure.faults["drop-message"] > 0));
}

#[test]
fn the_faults_of_calls_that_nobody_makes_are_not_counted() {
    let idle = with_list(async |_| Ok(())).always("true", |_| true);
    for seed in 1..=4 {
        let faults = run(&idle, seed).exposure.faults;
        assert_eq!([faults["drop-message"], faults["delay-message"]], [0, 0]);
    }
}

#[test]
fn a_spared_host_keeps_its_memory() {
    let serve = async |_| -> Result {
        let listener = TcpListener::bind("0.0.0.0:9000").await?;
        let mut stored = 0;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let Ok(Ok(request)) = timeout(SECOND / 10, stream.read_i64()).await else { continue };
            stored = if request == 0 { stored } else { request };
            _ = stream.write_i64(stored).await;
        }
    };
    let cluster = || {
        service(async |_| Ok(()))
            .host("fake", serve)
            .client(&["read", "write"], async |_, operation| {
                let mut stream = TcpStream::connect("fake:9000").await?;
                stream.write_i64(operation.value.as_int().unwrap_or(0)).await?;
                let stored = stream.read_i64().await?;
                io::Result::Ok(if stored == 0 { Value::Nil } else { stored.into() })
            })
            .set("workload.keys=1")
            .set("duration=3s")
    };

    let exposed = cluster();
    assert!((1..=20).any(|seed| run(&exposed, seed).fails()));
    cluster().spared("fake").expect_ok(effort::seeds(10, 500));
}

#[test]
fn invariants_read_the_store_and_the_failure_is_told_in_calls() {
    let start = async |host: HostContext| {
        let list = host.remote("s3");
        tokio::spawn(async move {
            for _ in 0..12 {
                _ = items(&list).await;
            }
            while push(&list, 7).await.is_err() {}
        });
        Ok(())
    };
    let cluster = with_list(start)
        .always("pushed-once", |nodes| nodes.of::<List>().iter().next().unwrap().borrow().len() < 2)
        .set("nemesis=[]")
        .set("network.delay=1ms")
        .set(r#"faults=[{"at": "0s", "drop-message": {"from": "s3", "to": "n1", "nth": 13}}]"#);

    let message = violation_message(&cluster);
    let steps = message.lines().filter(|line| line.starts_with(char::is_numeric));
    let steps: Vec<String> = steps.map(|step| step.replace("; ", ";\n   ")).collect();
    expect![[r"
        1. 23 ms: s3 executes n1's `read list`: [].
        2. 25 ms: s3 executes n1's `push list 7`: ();
           the reply is lost;
           n1 gets a timeout after 1 s.
        3. 1.025 s: s3 receives the call `push list 7` from n1;
           when s3 has handled that, `pushed-once` is false.
        4. 1.025 s: s3 executes n1's `push list 7`: ()."]]
    .assert_eq(&steps.join("\n"));
}

#[test]
fn a_handler_that_panics_shows_its_first_and_its_last_read() {
    let read = r#"{"client": 0, "at": "10ms", "do": "read", "key": 0}"#;
    let write = r#"{"client": 1, "at": "20ms", "do": "write", "key": 0, "value": 7}"#;
    let cluster = with_list(async |_| Ok(()))
        .client(&["read", "write"], async |node, operation| -> io::Result<Value> {
            let list = node.host().remote("s3");
            if !operation.is_read() {
                push(&list, 7).await?;
                return Ok(Value::Nil);
            }

            let before = items(&list).await?;
            for _ in 0..12 {
                list.call("peek other", async |_| ()).await?;
            }
            assert!(items(&list).await? == before, "the list has changed");
            Ok(Value::Nil)
        })
        .set("nemesis=[]")
        .set("network.delay=1ms")
        .set(format!("workload.script=[{read}, {write}]"));

    let parts = [
        "c0 reads key 0",
        "`read list` for c0's read: [].",
        "`push list 7` for c1's write",
        "`read list` for c0's read: [7].",
    ];
    expect_violation(&cluster, "panic", &parts);
}

#[test]
fn a_store_that_panics_names_the_call() {
    let cluster = with_list(async |host| {
        let first = async |list: &List| {
            sleep(MILLISECOND).await;
            list.borrow()[0]
        };
        Ok(host.remote("s3").call("peek list", first).await?)
    });
    let parts =
        ["s3 panicked: index out of bounds", "(in n1's call `peek list`)", "n1 calls `peek"];
    expect_violation(&cluster, "panic", &parts);
}

#[test]
fn a_wrong_name_or_type_is_an_error_that_names_the_stores() {
    let stores =
        "the cluster has only `s3` of the type `core::cell::RefCell<alloc::vec::Vec<u64>>`";
    let misnamed = with_list(async |host| Ok(host.remote::<List>("s4")));
    expect_failure(&misnamed, &["n1 asks for the store `s4`", stores]);

    let in_task =
        async |host: HostContext| Ok(tokio::spawn(async move { host.remote::<u8>("s3") }));
    let mistyped = with_list(in_task);
    expect_failure(&mistyped, &["`s3` of the type `u8`", stores]);
    assert!(run_on(&mistyped, &mistyped.scenario(), &RunOptions::default()).is_err());

    let without = service(async |host| Ok(host.remote::<List>("s3")));
    expect_failure(&without, &["there are no stores; add `.store(\"s3\", ..)`"]);
}

#[test]
fn statements_that_cannot_hold_with_a_store_are_errors() {
    let idle = || with_list(async |_| Ok(()));
    for fault in ["crash", "power-failure", "pause", "wipe"] {
        let cluster = idle().set(format!(r#"faults=[{{"at": "1s", "{fault}": ["n1", "s3"]}}]"#));
        expect_failure(&cluster, &["s3 is a store, which never stops", r#"{ "isolate": "s3" }"#]);
    }

    let script = idle().script("user", async |sim| {
        sim.crash("s3").await.heal().await;
        Ok(())
    });
    expect_violation(&script, "panic", &["s3 is a store, which never stops"]);

    let alike = with_list(async |_| Ok(List::default())).always("true", |_| true);
    expect_failure(&alike, &["invariants cannot tell them apart"]);

    let without = service(async |_| Ok(())).set(r#"nemesis={"swarm": ["lost-call"]}"#);
    expect_failure(&without, &["`lost-call` needs a store"]);
    assert!(failure_of(|| drop(idle().spared("s4"))).contains("there is no host `s4`"));
}
