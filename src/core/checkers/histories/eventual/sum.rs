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
    /// Why a read that had to be complete could not be checked.
    unknown_reason: Option<String>,
}

#[derive(Clone, Copy, Debug)]
struct CounterAddition {
    delta: i64,
    /// The time of its acknowledgement, if it has one.
    acknowledged: Option<Instant>,
}

/// The number of possible sums above which the search for a sum gives up.
const SUMS_MAX: usize = 100_000;

/// Whether some of these numbers add up to `sum`; `None` if there are too many sums to try.
fn is_subset_sum(numbers: &[i128], sum: i128) -> Option<bool> {
    // The numbers that are left out add up to the rest, which may be found sooner.
    let rest = numbers.iter().sum::<i128>() - sum;
    let is_found = |sums: &[i128]| [sum, rest].iter().any(|goal| sums.binary_search(goal).is_ok());

    let mut sums = vec![0];
    for number in numbers {
        if is_found(&sums) {
            return Some(true);
        }
        if sums.len() > SUMS_MAX {
            return None;
        }
        sums.extend(sums.clone().iter().map(|sum| sum + number));
        sums.sort_unstable();
        sums.dedup();
    }
    Some(is_found(&sums))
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

        let verdict = self.compare(read, event, &is_expected);
        let is_complete = !verdict.is_violation();
        if self.additions.values().any(|addition| addition.acknowledged.is_some_and(is_expected)) {
            self.reads.checked.insert(read.node, is_complete);
        }

        let must_show = |at| self.reads.must_show(at, read);
        let verdict = match verdict {
            Verdict::Violation(_) if must_show(Instant::ZERO) => {
                self.compare(read, event, &must_show)
            }
            Verdict::Violation(_) => return Ok(()),
            other => other,
        };
        match verdict {
            Verdict::Violation(violation) => return Err(violation),
            Verdict::Unknown(reason) => self.unknown_reason = Some(reason),
            Verdict::Ok | Verdict::Vacuous(_) => {}
        }
        Ok(())
    }

    /// Checks that a read returns the sum of all due additions, plus any subset of the others.
    /// `is_due` gets the time of an addition's acknowledgement.
    fn compare(&self, read: &Read<'_>, event: &Event, is_due: &dyn Fn(Instant) -> bool) -> Verdict {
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
                let Some(is_possible) = is_subset_sum(&optional, sum - certain) else {
                    return Verdict::Unknown(format!(
                        "{} returns {returned}, and the additions that may count have too many \
                         sums to try",
                        read.subject()
                    ));
                };
                if is_possible {
                    return Verdict::Ok;
                }
                format!("{certain}, and the additions that may also count cannot make up the rest")
            }
            _ if lowest == highest => lowest.to_string(),
            Some(sum) if sum > highest => format!("at most {highest}"),
            _ => format!("at least {lowest}"),
        };

        let message = format!("{} returns {returned}, but the sum is {expected}", read.subject());
        let violation = Violation::new(event.at, message).because(event);
        Verdict::Violation(violation.about(read.answer.request))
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
        let has_updates = self.additions.values().any(|addition| addition.acknowledged.is_some());
        match (self.reads.verdict(has_updates), self.unknown_reason.take()) {
            (Verdict::Ok, Some(reason)) => Verdict::Unknown(reason),
            (verdict, _) => verdict,
        }
    }
}
