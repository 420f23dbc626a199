//! The first difference between two traces.

use crate::trace::Event;

/// The first pair of events at which two runs differ, or `None` if the runs are equal. Within the
/// pair, `None` stands for the end of a run.
#[must_use]
pub fn first_difference<'a>(
    one: &'a [Event],
    other: &'a [Event],
) -> Option<(Option<&'a Event>, Option<&'a Event>)> {
    let differs = one.iter().zip(other).position(|(left, right)| left != right);
    let index = differs.unwrap_or(one.len().min(other.len()));
    match (one.get(index), other.get(index)) {
        (None, None) => None,
        events => Some(events),
    }
}
