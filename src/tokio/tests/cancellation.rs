//! The fault `cancel`, which drops the handler of a client's operation.

use std::cell::Cell;

use elara_tokio::claims::cover;
use elara_tokio::{Cluster, Fault, Reply, Value};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::common::{MILLISECOND, expect_failure, expect_violation, failure_of, run, service};

/// A register whose handlers wait in the middle. If it `is_careless`, the value is out of its cell
/// during that wait. Only n1 has the register: other nodes wait too, and then refuse.
fn register(is_careless: bool) -> Cluster<Mutex<Value>> {
    service(async |_| Ok(Mutex::new(Value::Nil)))
        .nodes(1)
        .assumes_no([Fault::Crash, Fault::PowerFailure])
        .client(&["read", "write"], async move |node, operation| {
            if node.host().name() != "n1" {
                sleep(MILLISECOND).await;
                return Reply::Refused("only n1 has the register");
            }

            let mut cell = node.service().await.lock().await;
            let old = cell.clone();
            if is_careless {
                *cell = Value::Nil;
            }

            sleep(MILLISECOND).await;
            *cell = if operation.is_read() { old } else { operation.value };
            Reply::ok(cell.clone())
        })
        .set("workload.keys=1")
        .set("duration=2s")
}

#[test]
fn a_handler_that_is_not_safe_to_cancel_fails_only_if_the_cluster_states_the_fault() {
    let silent = register(true);
    silent.expect_ok(1..=5);
    let not_tested = elara_run::not_tested(&silent.scenario())
        .iter()
        .map(ToString::to_string)
        .collect::<String>();
    assert!(
        not_tested.contains("cancelled handlers") && not_tested.contains("Fault::Cancellation"),
        "{not_tested}"
    );

    let message = failure_of(|| register(true).survives([Fault::Cancellation]).expect_ok(1..=20));
    for part in ["linearizability", "n1 drops the handler of", " 1 fault (shrunk"] {
        assert!(message.contains(part), "no {part:?} in\n{message}");
    }
    register(false).survives([Fault::Cancellation]).expect_ok(effort::seeds(10, 500));
}

#[test]
fn a_fault_that_cancels_on_several_nodes_shows_the_handler_that_matters() {
    let operation =
        |at, node, rest| format!(r#"{{"client": 0, "at": "{at}", "to": "{node}", {rest}}}"#);
    let write = operation("10ms", "n1", r#""do": "write", "key": 0, "value": 7"#);
    let reads = ["200ms", "1500ms"].map(|at| operation(at, "n1", r#""do": "read", "key": 0"#));
    let late = operation("1800ms", "n2", r#""do": "read", "key": 1"#);

    let cluster = register(true)
        .nodes(2)
        .set("nemesis=[]")
        .set("cpu.fifo-tasks=true")
        .set(format!("workload.script=[{write}, {}, {late}]", reads.join(", ")))
        .set(r#"faults=[{"at": "100ms", "cancel": "all"}]"#);
    expect_violation(&cluster, "linearizability", &["n1 drops the handler of"]);
}

/// Reports how many waits its handler had passed when it was dropped.
struct Progress(Cell<usize>);

impl Drop for Progress {
    fn drop(&mut self) {
        cover(["dropped.first", "dropped.second", "finished"][self.0.get()]);
    }
}

#[test]
fn each_wait_has_two_chances_and_the_count_goes_on_in_the_next_handler() {
    let handler = async |_, _| {
        let progress = Progress(Cell::new(0));
        for passed in 1..=2 {
            sleep(10 * MILLISECOND).await;
            progress.0.set(passed);
        }
        Value::Nil
    };

    let expected =
        ["dropped.first", "dropped.first", "dropped.second", "dropped.second", "dropped.first"];
    for (nth, point) in (1..).zip(expected) {
        let cluster = service(async |_| Ok(()))
            .nodes(1)
            .client(&["bump"], handler)
            .set("nemesis=[]")
            .set("duration=1s")
            .set("cpu.fifo-tasks=true")
            .set(format!(r#"faults=[{{"at": "100ms", "cancel": "n1", "nth": {nth}}}]"#));

        let run = run(&cluster, 1);
        let mut dropped = run.coverage.iter().filter(|(name, _)| name.starts_with("dropped"));
        assert_eq!(
            dropped.next().map(|(name, count)| (&**name, *count)),
            Some((point, 1)),
            "{nth}"
        );
        assert_eq!(dropped.next(), None);
    }
}

#[test]
fn a_cancellation_that_finds_no_wait_makes_the_run_unknown() {
    let cluster = service(async |_| Ok(()))
        .client(&["bump"], async |_, _| Value::Nil)
        .set("nemesis=[]")
        .set("cpu.fifo-tasks=true")
        .set(r#"faults=[{"at": "1s", "cancel": "n1"}]"#);
    expect_failure(&cluster, &["no handler waited often enough"]);
}

#[test]
fn a_service_without_handlers_cannot_state_cancellations() {
    let cluster = service(async |_| Ok(())).survives([Fault::Cancellation]);
    expect_failure(&cluster, &["only the `client` function of an async service"]);
}

#[test]
fn the_count_zero_drops_a_running_handler_at_once_or_else_the_next_one() {
    let handler = async |_, _| {
        let progress = Progress(Cell::new(0));
        for passed in 1..=2 {
            sleep(100 * MILLISECOND).await;
            progress.0.set(passed);
        }
        Value::Nil
    };

    for (at, point) in [("50ms", "dropped.first"), ("250ms", "dropped.second")] {
        let cluster = service(async |_| Ok(()))
            .nodes(1)
            .client(&["bump"], handler)
            .set("nemesis=[]")
            .set("duration=1s")
            .set("cpu.fifo-tasks=true")
            .set(r#"workload.script=[{"client": 0, "at": "100ms", "do": "bump"}]"#)
            .set(format!(r#"faults=[{{"at": "{at}", "cancel": "n1", "nth": 0}}]"#));

        let run = run(&cluster, 1);
        let dropped = run.coverage.iter().filter(|(name, _)| name.starts_with("dropped"));
        let dropped: Vec<_> = dropped.map(|(name, count)| (&**name, *count)).collect();
        assert_eq!(dropped, [(point, 1)], "{at}");
    }
}
