//! A counterexample is never larger than the run that it came from.

use std::cell::Cell;
use std::rc::Rc;

use elara_tokio::Value;
use elara_tokio::claims::cover;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::common::{MILLISECOND, failure_of, run, service};

/// Whether another task runs during an operation of tokio that is ready.
async fn is_preempted() -> bool {
    let has_run = Rc::new(Cell::new(false));
    let shared = Rc::clone(&has_run);
    spawn_local(async move { shared.set(true) });
    drop(tokio::sync::Mutex::new(()).lock().await);
    has_run.get()
}

/// The node fails after a race, or else at its 44th operation. So tokio's plain order of tasks has
/// the same failure with fewer events, but with more operations.
#[test]
fn shrinking_adds_no_operations() {
    let cluster = service(async |_| Ok(Cell::new(0)))
        .nodes(1)
        .client(&["read"], async |node, _| {
            let count = node.service().await;
            count.set(count.get() + 1);
            let has_raced = count.get() <= 14 && is_preempted().await;
            if has_raced {
                cover("raced");
                for _ in 0..500 {
                    sleep(MILLISECOND).await;
                }
            }
            assert!(!has_raced && count.get() < 44, "it has failed");
            Value::Nil
        })
        .set("nemesis=[]")
        .set(r#"workload.clients=[{"count": 1}]"#)
        .set("workload.timeout=5s")
        .set("workload.think=100ms");

    let seed = (1..=100).find(|seed| run(&cluster, *seed).coverage.contains_key("raced"));
    let seed = seed.expect("some seed has the race");
    let message = failure_of(|| cluster.expect_ok(seed..=seed));

    let sizes = message.lines().find(|line| line.contains("shrunk from")).expect(&message);
    let count = |text: &str| text.rsplit(' ').next()?.parse::<u32>().ok();
    let counts: Vec<u32> = sizes.split(" operation").filter_map(count).collect();
    assert!(matches!(counts[..], [after, before] if after <= before && before <= 14), "{message}");
}
