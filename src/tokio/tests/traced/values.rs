//! The values of a test reach its nodes: what closures capture, settings, and faults.

use elara::node::Machine;
use proptest::prelude::ProptestConfig;

use super::*;

/// A node that reaches the coverage point which `name` returns.
fn covering(name: impl Fn(HostContext) -> String + Send + Sync + 'static) -> Cluster {
    let start = async move |host| {
        cover(&name(host));
        Ok(())
    };
    service(start).nodes(1).set("nemesis=[]").set("duration=100ms")
}

/// Expects the point in a run. Unlike `run`, this does nothing in the node of a later cluster.
#[track_caller]
fn expect_point(cluster: &Cluster, point: &str) {
    if !elara_sdk::is_traced() {
        let run = run(cluster, 1);
        assert!(!run.fails() && run.coverage.contains_key(point), "{point}: {:?}", run.coverage);
    }
}

#[test]
fn each_cluster_of_a_test_has_its_own_code_and_values() {
    fn of<T: std::fmt::Debug + Send + Sync + 'static>(value: T) {
        let point = format!("{value:?}");
        expect_point(&covering(move |_| format!("{value:?}")).traced(), &point);
    }

    [true, false, true].into_iter().for_each(of);
    [3, u64::MAX].into_iter().for_each(of);
    [(true, false), (false, true)].into_iter().for_each(of);
    [&"one", &"other"].into_iter().for_each(of);
    of(0.5);

    let names: [fn() -> String; 2] = [|| "first".into(), || "second".into()];
    for name in names {
        expect_point(&covering(move |_| name()).traced(), &name());
    }
    expect_point(&covering(|_| "third".into()).traced(), "third");
    expect_point(&covering(|_| "fourth".into()).traced(), "fourth");
}

#[test]
fn a_loop_finds_the_value_that_fails() {
    let test = || {
        for batch in 1..=3_u32 {
            let start = async move |_| if batch == 3 { Err("too large".into()) } else { Ok(()) };
            service(start).nodes(1).traced().set("nemesis=[]").expect_ok(1..=1);
        }
    };
    assert!(failure_of(test).contains("too large"));
}

proptest::proptest! {
    #![proptest_config(ProptestConfig::with_cases(effort::sample_size(4, 40)))]

    /// The nodes draw other values, and capture the same flag.
    #[test]
    fn parameters_bring_the_values_of_proptest(number: u64, millis in 1..9_000_u32, is_safe: bool) {
        let is_shown = true;
        let cluster = covering(move |host| {
            let config = host.config();
            let (number, wait) = (config.number("number"), config.duration("wait"));
            format!("{is_shown} {number} {wait:?} {}", config.is_on("fsync"))
        });
        let wait = millis * MILLISECOND;
        let mut cluster = cluster.parameter("number", number).parameter("wait", wait);
        cluster = cluster.safeguard("fsync", "It does not sync.");
        if !is_safe {
            cluster = cluster.without("fsync");
        }
        expect_point(&cluster.traced(), &format!("true {number} {wait:?} {is_safe}"));
    }
}

#[test]
fn a_seed_gives_the_settings_that_it_gives_in_process() {
    let cluster = || {
        let cluster = covering(|host| {
            let config = host.config();
            let drawn = (config.limit("batch"), config.choice("mode"), config.is_on("cache"));
            format!("seen {drawn:?} {} {}", config.text("name"), config.cluster_size())
        });
        let cluster = cluster.limit("batch", 64).choice("mode", &["a", "b", "c"]).switch("cache");
        cluster.parameter("name", "none").set("system.options.name=it's").set("nemesis=swarm")
    };
    let seen = |cluster: &Cluster| -> Vec<_> {
        let points = (1..=6).flat_map(|seed| run(cluster, seed).coverage.into_keys());
        points.filter(|point| point.starts_with("seen")).collect()
    };

    let traced = seen(&cluster().traced());
    assert_eq!(traced, seen(&cluster()));
    assert!(traced.iter().any(|point| *point != traced[0]), "{traced:?}");
}

#[test]
fn a_failure_with_settings_is_not_left_to_elaras_command_line() {
    let cluster = service::<()>(async |_| Err("a bug".into())).nodes(1).switch("cache");
    expect_failure(&cluster.traced().set("nemesis=[]"), &["a bug", "expect_fixed"]);
}

#[test]
fn any_thread_sees_a_fault_point_for_as_long_as_it_fires() {
    let start = async |_| {
        thread::spawn(|| {
            assert!(Machine::current(|machine| machine.is_first_start()));
            for _ in 0..20 {
                thread::sleep(100 * MILLISECOND);
                assert!(!Machine::current(|machine| machine.fault_point("other")));
                _ = Machine::current(|machine| machine.fault_point("slow-path"));
            }
        });
        Ok(())
    };
    let fault =
        r#"{"at": "950ms", "for": "300ms", "fault-point": {"nodes": "n1", "name": "slow-path"}}"#;
    let cluster = service(start).nodes(2).fault_point("slow-path").fault_point("other").traced();
    let run =
        run(&cluster.set("nemesis=[]").set("duration=3s").set(format!("faults=[{fault}]")), 1);
    assert!(!run.fails() && run.coverage.get("slow-path") == Some(&3), "{run}");
}

#[test]
fn a_cancellation_finds_a_handler_that_is_not_safe_to_cancel() {
    let register = |is_careless: bool| {
        service(async |_| Ok(tokio::sync::Mutex::new(Value::Nil)))
            .nodes(1)
            .client(&["read", "write"], async move |node, operation| {
                let mut cell = node.service().await.lock().await;
                let old = if is_careless {
                    std::mem::replace(&mut *cell, Value::Nil)
                } else {
                    cell.clone()
                };
                sleep(MILLISECOND).await;
                *cell = if operation.is_read() { old } else { operation.value };
                cell.clone()
            })
            .survives([Fault::Cancellation])
            .traced()
            .set(r#"nemesis={"swarm": ["cancel"]}"#)
            .set("workload.keys=1")
            .set("duration=2s")
    };
    register(false).expect_ok(1..=3);
    let careless = register(true);
    let failure = failure_of(|| careless.expect_ok(1..=10));
    assert!(failure.contains("linearizability") && failure.contains("n1 drops the handler of"));
}

#[test]
fn the_nodes_skip_an_earlier_cluster_that_runs_in_process() {
    let start = async |_| if elara_sdk::is_traced() { Err("it runs again".into()) } else { Ok(()) };
    service(start).set("nemesis=[]").set("duration=1s").expect_ok(1..=1);
    covering(|_| "later".into()).traced().expect_ok(1..=1);
}
