//! Decides whether broken assumptions make a run inconclusive.
//!
//! If the faults broke an assumption of the system (`world::assumptions` has the rule), neither a violation nor its absence
//! proves anything, and the run ends *unknown*. Violations found before that moment still count, and so do those of rules that
//! hold even if disks lose data.

use elara_base::primitives::time::Instant;
use elara_checkers::registry;
use elara_simulation::outcome::FaultSpan;
use elara_simulation::world::assumptions::{Assumptions, BrokenAssumption, PastFault, SilentLoss};

/// The first assumption that was broken: by the faults, or by a disk that lost what it had reported as durable.
pub(super) fn broken_by(
    assumptions: &Assumptions,
    spans: &[FaultSpan],
    silent_losses: &[SilentLoss],
) -> Option<BrokenAssumption> {
    let faults: Vec<PastFault<'_>> = spans
        .iter()
        .map(|span| PastFault {
            fault: &span.fault,
            nodes: &span.nodes,
            from: span.from,
            to: span.to,
        })
        .collect();
    let by_loss = silent_losses.first().map(BrokenAssumption::from);
    let by_fault = assumptions.broken_by(&faults);
    by_loss.into_iter().chain(by_fault).min_by_key(|broken| broken.at)
}

/// Whether the broken assumption explains this checker's violation at this time.
pub(super) fn excuses(broken: &BrokenAssumption, checker: &str, at: Instant) -> bool {
    broken.at <= at && registry::entry(checker).is_some_and(|entry| entry.relies_on_disks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violations_count_if_found_earlier_or_if_the_checker_needs_no_disk() {
        let at = Instant::from_nanos;
        let broken = BrokenAssumption { at: at(5), reason: String::new() };
        assert!(excuses(&broken, "durability", at(5)));
        assert!(!excuses(&broken, "durability", at(4)));
        assert!(!excuses(&broken, "panic", at(6)));
        assert!(!excuses(&broken, "leader-append-only", at(6)));
    }
}
