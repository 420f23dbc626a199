//! Crash points of recovery, enumerated: all nodes lose power under load, and each loses it again
//! right after the k-th disk operation of its recovery, for every k. Nothing that was acknowledged
//! may be missing, whatever k is.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::Probability;
use elara_run::report::RunVerdict;
use elara_simulation::world::fault::ConcreteFault;

#[test]
fn recovery_may_be_interrupted_after_each_of_its_disk_operations() {
    let mut scenario = support::load(support::POWER_FAILURE);
    // Load after the recovery would add no crash point.
    scenario.duration = Duration::from_secs(11);

    let mut interrupted = 0;
    for k in 1.. {
        for fault in &mut scenario.faults {
            if let ConcreteFault::PowerFailure(failure) = &mut fault.fault {
                failure.restart =
                    Some(Distribution::Uniform(Duration::ZERO, Duration::from_secs(1)));
                failure.again = Probability::NEVER;
                failure.again_after_operations = Some(k);
            }
        }
        let report = support::run(&scenario, k, &[]);
        let shown = support::shown(support::POWER_FAILURE, &report);
        assert!(report.verdict == RunVerdict::Ok, "k = {k}: {shown}");
        match report.coverage.get("recovery.interrupted") {
            Some(times) => interrupted += times,
            // Each recovery was over before its k-th operation.
            None => break,
        }
    }
    assert!(interrupted > 100, "only {interrupted} recoveries were interrupted");
}
