//! Selects the events of a scene: all events around the focus and around each step of the
//! explanation, which may be minutes earlier. The rest of the run only has landmarks: faults,
//! restarts and elections.
//!
//! Each complete part begins with the latest claims of each node, because they still hold.

use std::ops::Range;

use elara_base::claim::{Claim, Role};
use elara_base::trace::index::TraceIndex;
use elara_base::trace::latest::latest_claims;
use elara_base::trace::{Event, Fact, Interest};
use elara_explanation::Explanation;

/// The number of an event, and how many events are missing before it.
type Gap = (u64, u64);

/// The maximal number of events around the focus.
const AROUND_FOCUS: usize = 25_000;
/// The number of events shown before and after an event of the explanation, and the maximal number
/// of such events.
const AROUND_STEP: usize = 250;
const STEPS_MAX: usize = 30;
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

impl Window {
    /// The complete parts: one around the time `focus`, in nanoseconds, and one around each of the
    /// explanation's last events.
    pub fn around(index: &TraceIndex<'_>, focus: u64, explanation: Option<&Explanation>) -> Self {
        let trace = index.events();
        // Most of the events are before the focus.
        let after = trace.partition_point(|event| event.at.as_nanos() <= focus);
        let from = (after + AROUND_FOCUS / 4).min(trace.len()).saturating_sub(AROUND_FOCUS);

        let steps = explanation.iter().flat_map(|explanation| explanation.steps.iter().rev());
        let positions = steps.flat_map(|step| {
            let first = trace.partition_point(|event| event.at < step.at);
            step.events.iter().map(|number| index.before(*number).len()).chain([first])
        });
        let around_steps = positions
            .take(STEPS_MAX)
            .map(|position| (position.saturating_sub(AROUND_STEP), position + AROUND_STEP));

        let parts = around_steps.chain([(from, from + AROUND_FOCUS)]);
        let mut parts: Vec<_> = parts.map(|(from, to)| from..to.min(trace.len())).collect();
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
        let mut step = crate::sample::step(10_000, "");
        step.events.push(10_000);
        let explanation = Explanation { steps: vec![step], ..Explanation::default() };
        let index = TraceIndex::new(&trace);

        let (events, missing) = Window::around(&index, 90_000, Some(&explanation)).events(&index);
        let numbers: Vec<u64> = events.iter().map(|event| event.number).collect();

        let first_of_focus = 96_250 - 25_000 + 1;
        let expected = [9_749, 9_750, 10_249, 20_000, 20_001, first_of_focus - 1, first_of_focus];
        let has = |number: &u64| numbers.contains(number);
        assert!(expected.iter().all(has), "{:?}", &numbers[..600]);
        assert_eq!(numbers.len(), 25_000 + 500 + 4);
        assert!(numbers.is_sorted());
        // The restart is a landmark inside the gap.
        let gaps = [(9_750, 9_749), (20_000, 9_750), (first_of_focus, 51_249), (100_001, 3_750)];
        assert_eq!(missing, gaps);
    }
}
