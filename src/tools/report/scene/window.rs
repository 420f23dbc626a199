//! Selects the events of a scene: all events around each violation and each step of the
//! explanation, which may be minutes apart. The rest of the run only has landmarks: faults,
//! restarts and elections.
//!
//! Each complete part begins with the latest claims of each node, because they still hold.

use std::ops::Range;

use elara_base::claim::{Claim, Role};
use elara_base::trace::index::TraceIndex;
use elara_base::trace::latest::latest_claims;
use elara_base::trace::{Event, Fact, Interest};

/// The number of an event, and how many events are missing before it.
type Gap = (u64, u64);

/// The maximal number of events that the moments of main interest share.
const SHARED_MAX: usize = 25_000;
/// The number of events shown at least before and after a moment, and the maximal number of moments
/// that get them.
const AROUND_MOMENT: usize = 250;
const MOMENTS_MAX: usize = 40;
/// The maximal number of landmarks.
const LANDMARKS_MAX: usize = 3_000;
/// Smaller gaps are not reported.
const MISSING_MIN: u64 = 100;

/// The complete parts, as positions in the trace, sorted by their beginnings. They may overlap.
pub(super) struct Window(Vec<Range<usize>>);

/// Landmarks help readers to find their way in a long run.
const fn is_landmark(event: &Event) -> bool {
    match event.fact {
        Fact::Started { .. }
        | Fact::Stopped(_)
        | Fact::Paused
        | Fact::Resumed
        | Fact::Wiped
        | Fact::Restored(_)
        | Fact::Damaged(_)
        | Fact::Upgraded(_)
        | Fact::FaultBegan { .. }
        | Fact::FaultEnded { .. }
        | Fact::PhaseBegan(_) => true,
        Fact::Claimed(Claim::Role { role, .. }) => matches!(role, Role::Leader),
        _ => false,
    }
}

/// The widest ranges around these positions of a list that have at most `most` items in all, or
/// only the positions if these are more. Three quarters of each are before its position. The ranges
/// are in order, and do not touch each other.
pub(super) fn surroundings(positions: &[usize], length: usize, most: usize) -> Vec<Range<usize>> {
    let mut positions = positions.to_vec();
    positions.sort_unstable();

    let ranges = |after: usize| {
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for position in &positions {
            let end = (position + after + 1).min(length);
            let start = position.saturating_sub(3 * after).min(end);
            match ranges.last_mut() {
                Some(last) if start <= last.end => last.end = end,
                _ => ranges.push(start..end),
            }
        }
        ranges
    };

    // A binary search for the greatest width that fits.
    let mut fitting = 0;
    let mut too_wide = length + 1;
    while fitting + 1 < too_wide {
        let middle = usize::midpoint(fitting, too_wide);
        if ranges(middle).iter().map(ExactSizeIterator::len).sum::<usize>() <= most {
            fitting = middle;
        } else {
            too_wide = middle;
        }
    }
    ranges(fitting)
}

impl Window {
    /// The complete parts around the `moments`, which are positions in the trace, the most
    /// important first. If the user has `chosen` a position, the moments get only a few events.
    pub fn around(length: usize, moments: &[usize], chosen: Option<usize>) -> Self {
        let moments = &moments[..moments.len().min(MOMENTS_MAX)];
        let main = if chosen.is_some() { chosen.as_slice() } else { moments };

        let mut parts = surroundings(main, length, SHARED_MAX);
        parts.extend(moments.iter().map(|position| {
            position.saturating_sub(AROUND_MOMENT)..(position + AROUND_MOMENT).min(length)
        }));
        parts.sort_by_key(|part| part.start);
        Self(parts)
    }

    /// The events to show, and the gaps between them. A gap at the end has the number after the
    /// last event.
    pub fn events<'a>(&self, index: &TraceIndex<'a>) -> (Vec<&'a Event>, Vec<Gap>) {
        let trace = index.events();
        let is_inside = |position: &usize| self.0.iter().any(|part| part.contains(position));
        let landmarks = index.select(Interest::FAULTS.and(Interest::ELECTIONS), u64::MAX);
        let landmarks = landmarks.into_iter().filter(|event| is_landmark(event));
        let landmarks = landmarks.map(|event| index.before(event.number).len());
        let landmarks = landmarks.filter(|position| !is_inside(position)).take(LANDMARKS_MAX);

        // Each part to show, and whether it is a complete part rather than a single landmark.
        let mut parts: Vec<(Range<usize>, bool)> = Vec::new();
        for position in landmarks {
            parts.push((position..position + 1, false));
        }
        parts.extend(self.0.iter().map(|part| (part.clone(), true)));
        parts.sort_by_key(|(part, _)| part.start);

        let mut events = Vec::new();
        let mut missing = Vec::new();
        // The end of what is shown so far, and of the last complete part.
        let mut shown = 0;
        let mut complete = 0;
        for (Range { start, end }, is_complete) in parts {
            if start > shown {
                missing.push((trace[start].number, (start - shown) as u64));
            }
            if is_complete {
                // The claims that still hold, from the gap since the last complete part.
                events.extend(latest_claims(&trace[complete.min(start)..start]));
                complete = complete.max(end);
            }
            events.extend(&trace[start.max(shown).min(end)..end]);
            shown = shown.max(end);
        }

        missing.extend(trace.last().map(|last| (last.number + 1, (trace.len() - shown) as u64)));
        missing.retain(|(_, skipped)| *skipped >= MISSING_MIN);
        events.sort_by_key(|event| event.number);
        events.dedup_by_key(|event| event.number);
        (events, missing)
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::{GroupId, LogIndex, NodeId};
    use elara_base::primitives::time::Instant;
    use elara_base::trace::Stop;

    use super::*;

    #[test]
    fn steps_keep_their_surroundings_and_complete_parts_begin_with_the_latest_claims() {
        let event = |number: u64| {
            let fact = match number {
                20_000 => Fact::Stopped(Stop::Crash),
                20_001 => Fact::Started { incarnation: 2 },
                _ => Fact::Claimed(Claim::Commit { index: LogIndex(number) }),
            };
            let at = Instant::from_nanos(number);
            Event { at, number, cause: 0, node: Some(NodeId(0)), group: GroupId(0), fact }
        };

        let trace: Vec<Event> = (1..=100_000).map(event).collect();
        let index = TraceIndex::new(&trace);

        let (events, missing) = Window::around(trace.len(), &[9_999], Some(90_000)).events(&index);
        let numbers: Vec<u64> = events.iter().map(|event| event.number).collect();

        let first_of_focus = 90_000 - 3 * 6_249 + 1;
        let expected = [9_749, 9_750, 10_249, 20_000, 20_001, first_of_focus - 1, first_of_focus];
        let has = |number: &u64| numbers.contains(number);
        assert!(expected.iter().all(has), "{:?}", &numbers[..600]);
        assert_eq!(numbers.len(), 24_997 + 500 + 4);
        assert!(numbers.is_sorted());
        // The restart is a landmark inside the gap.
        let gaps = [(9_750, 9_749), (20_000, 9_750), (first_of_focus, 51_252), (100_001, 3_750)];
        assert_eq!(missing, gaps);
    }

    #[test]
    fn moments_share_the_room_and_a_short_list_is_whole() {
        assert_eq!(surroundings(&[900, 100], 1_000, 82), [70..111, 870..911]);
        assert_eq!(surroundings(&[100, 101, 1_000], 1_000, 72), [70..112, 970..1_000]);
        assert_eq!(surroundings(&[1, 5, 9], 1_000, 2), [1..2, 5..6, 9..10]);
        for position in [0, 500, 1_000] {
            assert_eq!(surroundings(&[position], 1_000, 1_000), std::slice::from_ref(&(0..1_000)));
        }
    }
}
