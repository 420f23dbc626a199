//! A counter does not show which additions it has, so a read is compared with the possible sums.

use elara_base::history::Phase;
use elara_base::primitives::ids::RequestId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use super::{ClientEvent, INTEREST, Read, Reads};
use crate::{Awaited, Checker, Property, Verdict, Violation, VisibilityDeadline, When};

/// Checks that in the end a read returns the sum of all acknowledged additions, and of some whose
/// outcome is unknown.
#[derive(Debug, Default)]
pub struct Sum {
    reads: Reads,
    /// The additions that have not failed.
    additions: SortedMap<RequestId, CounterAddition>,
}

#[derive(Clone, Copy, Debug)]
struct CounterAddition {
    delta: i64,
    /// The time of its acknowledgement, if it has one.
    acknowledged: Option<Instant>,
}

/// The number of possible sums above which only the least and the greatest are checked.
const SUMS_MAX: usize = 100_000;

/// Whether some of these numbers add up to `sum`. Also true if there are too many sums to try.
fn is_subset_sum(numbers: &[i128], sum: i128) -> bool {
    let mut sums = vec![0];
    for number in numbers {
        if sums.len() > SUMS_MAX {
            return true;
        }
        sums.extend(sums.clone().iter().map(|sum| sum + number));
        sums.sort_unstable();
        sums.dedup();
    }
    sums.contains(&sum)
}

impl Sum {
    /// A checker that waits this long.
    #[must_use]
    pub fn new(visibility: VisibilityDeadline) -> Self {
        Self { reads: Reads { visibility, ..Reads::default() }, ..Self::default() }
    }

    /// Compares a read with two deadlines. If it lacks additions that it should show, it only
    /// counts as incomplete. If it lacks additions that it must show, it is a violation.
    fn check_read(&mut self, read: &Read<'_>, event: &Event) -> Result<(), Violation> {
        // Skip a read that need not show even the oldest possible addition.
        let is_expected = |at| self.reads.should_show(at, read);
        if !is_expected(Instant::ZERO) {
            return Ok(());
        }

        let is_complete = self.compare(read, event, &is_expected).is_ok();
        if self.additions.values().any(|addition| addition.acknowledged.is_some_and(is_expected)) {
            self.reads.checked.insert(read.node, is_complete);
        }

        if is_complete || !self.reads.must_show(Instant::ZERO, read) {
            return Ok(());
        }
        self.compare(read, event, &|at| self.reads.must_show(at, read))
    }

    /// Checks that a read returns the sum of all due additions, plus any subset of the others.
    /// `is_due` gets the time of an addition's acknowledgement.
    fn compare(
        &self,
        read: &Read<'_>,
        event: &Event,
        is_due: &dyn Fn(Instant) -> bool,
    ) -> Result<(), Violation> {
        let mut certain = 0;
        let mut optional = Vec::new();
        for &CounterAddition { delta, acknowledged } in self.additions.values() {
            if acknowledged.is_some_and(is_due) {
                certain += i128::from(delta);
            } else {
                optional.push(i128::from(delta));
            }
        }
        // The lowest sum has all negative optional additions, and the highest all positive ones.
        let lowest = certain + optional.iter().map(|delta| delta.min(&0)).sum::<i128>();
        let highest = certain + optional.iter().map(|delta| delta.max(&0)).sum::<i128>();

        let returned = &read.answer.operation.value;
        let expected = match returned.as_int().map(i128::from) {
            Some(sum) if (lowest..=highest).contains(&sum) => {
                if is_subset_sum(&optional, sum - certain) {
                    return Ok(());
                }
                format!("{certain}, and the additions that may also count cannot make up the rest")
            }
            _ if lowest == highest => lowest.to_string(),
            Some(sum) if sum > highest => format!("at most {highest}"),
            _ => format!("at least {lowest}"),
        };

        let message = format!("{} returns {returned}, but the sum is {expected}", read.subject());
        Err(Violation::new(event.at, message).because(event).about(read.answer.request))
    }
}

impl Checker for Sum {
    fn property(&self) -> Property {
        Property::of_answers("sum", When::Eventually)
    }

    fn interest(&self) -> Interest {
        INTEREST
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match self.reads.observe("add", event) {
            Some(ClientEvent::Update(_, history)) if history.phase == Phase::Fail => {
                self.additions.remove(&history.request);
            }
            Some(ClientEvent::Update(delta, history)) => {
                let acknowledged = (history.phase == Phase::Ok).then_some(event.at);
                let delta = delta.as_int().unwrap_or_default();
                self.additions.insert(history.request, CounterAddition { delta, acknowledged });
            }
            Some(ClientEvent::Read(read)) => return self.check_read(&read, event),
            None => {}
        }
        Ok(())
    }

    fn awaits(&self, _: Instant) -> Option<Awaited> {
        self.reads.is_behind().then_some(Awaited::Data)
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        self.reads.verdict(self.additions.values().any(|addition| addition.acknowledged.is_some()))
    }
}
