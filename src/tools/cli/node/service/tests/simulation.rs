//! The counter in elara's simulation.

use counter::{add, serve};
use elara_tokio::{Cluster, Value};

/// Three clients add numbers, while the node crashes, pauses and loses power.
pub fn cluster() -> Cluster {
    elara_tokio::service(async |_| Ok(serve("0.0.0.0:7000").await?))
        .client(&["increment"], async |_, operation| {
            let sum = add("n1:7000", operation.value.as_int().unwrap_or(0)).await;
            // The final read adds 0. In elara's model, a key that was never changed is nil.
            sum.map(|sum| if sum == 0 { Value::Nil } else { sum.into() })
        })
        .named("counter")
        .nodes(1)
        .portable()
        .set("workload.keys=1")
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(32))]

    #[test]
    fn the_sum_is_linearizable(case in elara_proptest::cases()) {
        case.check(&cluster())?;
    }
}

#[test]
fn the_sum_survives_a_power_failure() {
    elara_tokio::service(async |_| Ok(serve("0.0.0.0:7000").await?))
        .script("client", async |sim| {
            assert_eq!(add("n1:7000", 2).await?, 2);
            sim.cut_power("n1").await;
            sim.restart("n1").await;
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            assert_eq!(add("n1:7000", 3).await?, 5);
            Ok(())
        })
        .portable()
        .expect_ok(1..=100);
}
