//! A test fails if and only if something in it is wrong.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::pending;

use elara::run::{RunOptions, RunVerdict, run_on};
use elara_proptest::cases;
use elara_tokio::{Cluster, Fault, HostContext, NodeId, Reply, Value, claims, workload};
use proptest::test_runner::{Config, TestError, TestRunner};
use tokio::time::sleep;

use crate::common::{SECOND, expect_failure, expect_violation, failure_of, run, scripted, service};

/// One register in memory, without faults. `start` runs first, and each read goes through `answer`.
fn register(
    start: fn(),
    answer: impl Fn(Value) -> Value + Send + Sync + 'static,
) -> Cluster<RefCell<Value>> {
    let cluster = service(async move |_| {
        start();
        Ok(RefCell::new(Value::Nil))
    });
    let cluster = cluster.client(&["read", "write"], async move |client, operation| {
        let held = client.service().await;
        match &*operation.function {
            "read" => return answer(held.borrow().clone()),
            "write" => _ = held.replace(operation.value.clone()),
            _ => assert_eq!(operation.value, Value::list([0.into()]), "only n1 can be a member"),
        }
        operation.value
    });
    cluster.nodes(1).set("workload.keys=1").set("nemesis=[]").set("duration=2s")
}

#[test]
fn a_panic_in_any_task_fails_the_test() {
    async fn audit() {
        sleep(SECOND).await;
        panic!("the books are wrong");
    }
    register(|| (), |value| value).expect_ok(1..=2);
    let starts: [fn(); 3] = [
        || drop(tokio::spawn(audit())),
        || drop(tokio::task::spawn_local(audit())),
        || drop(elara_tokio::task::spawn_blocking(|| panic!("the books are wrong"))),
    ];
    for start in starts {
        expect_violation(
            &register(start, |value| value),
            "panic",
            &["n1 panicked: the books are wrong", file!()],
        );
    }
    expect_violation(&register(|| (), |_| panic!("a bad answer")), "panic", &["a bad answer"]);
}

#[test]
fn the_arguments_of_proptest_reach_the_nodes() {
    // This also limits the shrinking of each run.
    let config = Config { failure_persistence: None, max_shrink_iters: 4, ..Config::default() };
    let mut runner = TestRunner::new(config);
    let result = runner.run(&(0..4, cases()), |(batch, case)| {
        let answer = move |value| if batch == 2 { Value::Int(-1) } else { value };
        case.check(&register(|| (), answer).set("duration=1s")).map(drop)
    });
    assert!(matches!(result, Err(TestError::Fail(_, (2, _)))), "{result:?}");
}

#[test]
fn each_turn_of_a_loop_runs_its_own_service() {
    for (is_broken, verdict) in [(false, RunVerdict::Ok), (true, RunVerdict::Violation)] {
        let answer = move |value| if is_broken { Value::Int(-1) } else { value };
        assert_eq!(run(&register(|| (), answer), 1).verdict, verdict);
    }
}

#[test]
fn only_a_snapshot_may_skip_entries() {
    fn apply<const INSTALLS: bool>() {
        claims::applied(1, "first");
        if INSTALLS {
            claims::snapshot(8, 1, "state");
        }
        claims::applied(9, "ninth");
    }
    register(apply::<true>, |value| value).expect_ok(1..=2);
    expect_violation(
        &register(apply::<false>, |value| value),
        "state-machine-safety",
        &["applies index 9 after index 1"],
    );
}

#[test]
fn members_change_if_the_cluster_survives_that() {
    let cluster = register(|| (), |value| value).host("proxy", async |_| Ok(()));
    let cluster = cluster.set(r#"faults=[{"at": "1s", "reconfigure": "all"}]"#);
    expect_failure(&cluster, &["fixed members"]);
    cluster.survives([Fault::Reconfigure]).expect_ok(1..=2);
}

#[test]
fn a_key_for_servers_is_rejected_as_such() {
    let cluster = register(|| (), |value| value).set(r#"forbid=["uncaught-exception"]"#);
    expect_failure(&cluster, &["only for real servers"]);
}

#[test]
fn invariants_see_the_state_of_the_service_which_sees_its_options() {
    let step = |host: &HostContext| if host.config().is_on("small-steps") { 1 } else { 3 };
    let cluster = service(async move |host| Ok(u64::from(host.index()) * step(&host)))
        .safeguard("small-steps", "The numbers of the nodes are three apart.")
        .host("other", async |_| Ok(u64::MAX))
        .always("small", |nodes| nodes.iter().all(|number| *number < 3));
    cluster.expect_ok(1..=5);
    let parts =
        ["`small` is false from the start", "counterexample: 4 nodes, 0 operations, 0 faults"];
    expect_failure(&cluster.without("small-steps"), &parts);
}

#[test]
fn a_script_must_finish_without_an_error() {
    expect_violation(
        &scripted(async |_| pending().await).set("checks=safety"),
        "main-returns",
        &["script has not finished"],
    );
    expect_violation(
        &scripted(async |_| Err("no luck".into())),
        "exit",
        &["script ended: no luck"],
    );
}

#[test]
fn shrinking_keeps_the_faults_on_which_a_script_may_rely() {
    let cluster = scripted(async |_| {
        sleep(9 * SECOND).await;
        Err("too late".into())
    });
    let cluster = cluster.set(r#"faults=[{"at": "1s", "pause": "n2", "for": "1s"}]"#);
    expect_failure(
        &cluster.nodes(3).set("nemesis=swarm"),
        &["4 nodes, 0 operations, 1 fault", "pause"],
    );
}

#[test]
fn the_names_of_hosts_are_unique() {
    expect_failure(
        &scripted(async |_| Ok(())).host("n1", async |_| Ok(())),
        &["a host `n1` already"],
    );
    let twice = || drop(scripted(async |_| Ok(())).host("script", async |_| Ok(())));
    assert!(failure_of(twice).contains("two hosts are called `script`"));
}

#[test]
fn the_error_of_a_client_is_shown_though_it_retries() {
    let cluster =
        service(async |_| Ok(())).client(&["read"], async |_, _| Err::<i64, _>("bad page 7"));
    let cluster = cluster.nodes(1).set("nemesis=[]").set("duration=1s");
    expect_violation(
        &cluster.set("workload.clients[0].count=1").set("workload.backoff=0.5s"),
        "progress",
        &["bad page 7"],
    );
}

#[test]
fn tracing_goes_to_the_log_of_the_node_at_its_virtual_time() {
    let cluster = service(async |_| {
        sleep(2 * SECOND).await;
        tracing::debug!("too fine");
        tracing::info!(target: "raft", term = 7, "elected");
        Ok(())
    });
    let cluster = cluster.nodes(1).set("nemesis=[]");
    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let traced = run_on(&cluster, &cluster.scenario(), &options).unwrap();
    let lines =
        traced.recording.trace.iter().map(|event| (event.at.as_nanos(), event.fact.to_string()));
    let lines: Vec<_> =
        lines.filter(|(_, line)| line.contains("elected") || line.contains("fine")).collect();
    assert!(
        matches!(&lines[..], [(2_000_000_000, line)] if line.contains("INFO raft: elected term=7")),
        "{lines:?}"
    );
    assert_eq!(traced.digest, run(&cluster, 1).digest);
}

#[test]
fn invariants_do_not_pass_a_node_that_hangs_in_its_start() {
    let cluster = service(async |host| if host.index() == 2 { pending().await } else { Ok(()) });
    let cluster = cluster.eventually("all-agree", |_| true);
    assert_eq!(run(&cluster, 1).verdict, RunVerdict::Unknown);
    expect_failure(&cluster, &["invariants cannot see n3"]);
}

#[test]
fn a_fault_of_all_nodes_does_not_restart_the_script() {
    let cluster = scripted(async |_| {
        claims::cover("script.began");
        Ok(())
    });
    let cluster = cluster.set(r#"faults=[{"at": "1s", "power-failure": "all", "restart": "1s"}]"#);
    assert_eq!(run(&cluster, 1).coverage["script.began"], 1);
}

#[test]
fn a_failure_shows_the_state_and_the_backtrace_of_its_task() {
    #[inline(never)]
    fn reject(value: Value) -> Value {
        assert_eq!(value, Value::Nil);
        value
    }
    expect_violation(&register(|| (), reject), "panic", &["::reject\n"]);
    let is_empty = |held: &RefCell<Value>| *held.borrow() == Value::Nil;
    let cluster =
        register(|| (), |value| value).always("empty", move |nodes| nodes.iter().all(is_empty));
    expect_failure(&cluster, &["n1 changed:\n  value: Nil -> Int("]);
}

#[test]
fn a_swarm_refuses_a_kind_that_the_default_assumptions_rule_out() {
    for (kind, assumption) in [("wipe", "DurableDisks"), ("reconfigure", "FixedMembers")] {
        let nemesis = format!(r#"nemesis={{"swarm": ["crash", "{kind}"]}}"#);
        let cluster = service(async |_| Ok(())).set(nemesis);
        let error = run_on(&cluster, &cluster.scenario(), &RunOptions::default()).unwrap_err();
        assert!(error.message.contains(kind) && error.message.contains(assumption), "{error}");
    }
}

#[test]
fn a_service_without_a_client_function_refuses_membership_changes() {
    let stated = r#"faults=[{"at": "1s", "reconfigure": ["n1"]}]"#;
    for change in [stated, r#"nemesis={"swarm": ["crash", "reconfigure"]}"#] {
        let cluster = service(async |_| Ok(())).set(change);
        let cluster = cluster.survives([Fault::Reconfigure]);
        let error = run_on(&cluster, &cluster.scenario(), &RunOptions::default()).unwrap_err();
        assert!(error.message.contains("add it with `.client(..)`"), "{error}");
    }
}

#[test]
fn a_view_also_works_in_process() {
    let cluster = service(async |host| Ok(host)).view(HostContext::index);
    let cluster = cluster.always("few", |indices| indices.iter().all(|index| *index < 2));
    expect_violation(&cluster, "few", &["`few` is false"]);
}

/// A set in the memory of the first node, to which the others refer their clients. It forgets the
/// element `lost`.
fn set_in_memory(lost: Option<i64>) -> Cluster<RefCell<BTreeSet<i64>>> {
    service(async |_| Ok(RefCell::new(BTreeSet::<i64>::new())))
        .assumes_no([Fault::Crash, Fault::PowerFailure])
        .client(&workload::SET, async move |client, operation| {
            if client.host().index() > 0 {
                return Reply::NotLeader(Some(NodeId(0)));
            }

            let mut set = client.service().await.borrow_mut();
            if operation.is_read() {
                return Reply::ok(Value::list(set.iter().map(|&element| element.into())));
            }
            set.extend(operation.value.as_int().filter(|&element| Some(element) != lost));
            Reply::ok(Value::Nil)
        })
}

#[test]
fn a_host_without_clients_need_not_answer_the_reads_of_a_set() {
    let beside_host = |lost| set_in_memory(lost).nodes(1).host("store", async |_| Ok(()));
    beside_host(None).expect_ok(1..=3);
    assert!(run(&beside_host(Some(1)), 1).fails());
}

#[test]
fn a_standby_may_refer_the_last_reads_of_a_set_to_its_leader() {
    set_in_memory(None).nodes(2).expect_ok(1..=3);
    assert!(run(&set_in_memory(Some(1)).nodes(2), 1).fails());
}
