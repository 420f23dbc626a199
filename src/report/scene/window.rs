//! Selects the events of a scene: all events around the focus and around each step of the story, which may be minutes earlier.
//! The rest of the run only has landmarks: faults, restarts and elections.
//!
//! Each complete part begins with the latest claims of each node, because they still hold.

use crate::kernel::sorted::SortedMap;
use std::mem::take;

use serde_json::{Map, Value};

use crate::report::trace::{claim_name, record};
use crate::run::report::{Claim, Event, Fact, NoteKind, Role, RunReport};
use crate::story::Story;

/// The number of an event, and how many events are missing before it.
type Gap = (u64, u64);

/// The maximal number of events around the focus.
const AROUND_FOCUS: usize = 25_000;
/// The number of events shown before and after an event of the story, and the maximal number of such events.
const AROUND_STEP: usize = 250;
const STEPS_MAX: usize = 30;
/// The maximal number of landmarks.
const LANDMARKS_MAX: usize = 3_000;
/// Smaller gaps are not reported.
const MISSING_MIN: u64 = 100;
/// The maximal number of characters in a text.
const TEXT_MAX: usize = 400;

/// For each event of the trace, whether it is in a complete part.
pub(super) struct Window(Vec<bool>);

/// Landmarks help readers to find their way in a long run.
const fn is_landmark(event: &Event) -> bool {
    match event.fact {
        Fact::Started { .. }
        | Fact::Stopped(_)
        | Fact::Paused
        | Fact::Resumed
        | Fact::Wiped
        | Fact::FaultBegan { .. }
        | Fact::FaultEnded { .. }
        | Fact::PhaseBegan(_) => true,
        Fact::Claimed(Claim::Role { role, .. }) => matches!(role, Role::Leader),
        _ => false,
    }
}

impl Window {
    pub fn around(run: &RunReport, focus: u64, story: Option<&Story>) -> Self {
        let trace = &run.recording.trace;
        let mut shown = vec![false; trace.len()];
        // Most of the events are before the focus.
        let after = trace.partition_point(|event| event.at.as_nanos() <= focus);
        let to = (after + AROUND_FOCUS / 4).min(trace.len());
        let from = to.saturating_sub(AROUND_FOCUS);
        shown[from..(from + AROUND_FOCUS).min(trace.len())].fill(true);
        let steps = story.iter().flat_map(|story| story.steps.iter().rev());
        let positions = steps.flat_map(|step| {
            let first = trace.partition_point(|event| event.at < step.at);
            let events = step
                .events
                .iter()
                .map(|number| trace.partition_point(|event| event.number < *number));
            events.chain([first]).collect::<Vec<_>>()
        });
        for position in positions.take(STEPS_MAX) {
            let to = (position + AROUND_STEP).min(trace.len());
            shown[position.saturating_sub(AROUND_STEP).min(to)..to].fill(true);
        }
        Self(shown)
    }

    /// The events to show, and the gaps between them. A gap at the end has the number after the last event.
    pub fn events(&self, run: &RunReport) -> (Vec<Map<String, Value>>, Vec<Gap>) {
        // The latest claim of each kind since the last complete part of the run, by node and group.
        let mut latest: SortedMap<(Option<u32>, u32, &str), &Event> = SortedMap::new();
        let mut events: Vec<&Event> = Vec::new();
        let mut landmarks = 0;
        let (mut missing, mut skipped) = (Vec::new(), 0);
        for (event, shown) in run.recording.trace.iter().zip(&self.0) {
            let is_landmark = !*shown && is_landmark(event) && landmarks < LANDMARKS_MAX;
            if (*shown || is_landmark) && skipped > 0 {
                missing.push((event.number, take(&mut skipped)));
            }
            if *shown {
                events.extend(take(&mut latest).into_values());
                events.push(event);
                continue;
            }
            let node = event.node.map(|node| node.0);
            if is_landmark {
                landmarks += 1;
                events.push(event);
                if matches!(event.fact, Fact::Stopped(_)) {
                    latest.retain(|(other, ..), _| *other != node);
                }
                continue;
            }
            skipped += 1;
            let (part, kind) = match &event.fact {
                Fact::Claimed(claim) => (event.group.0, claim_name(claim)),
                Fact::Note(note) => match note.kind {
                    NoteKind::Knows(other) => (other.0, "knows"),
                    _ => continue,
                },
                _ => continue,
            };
            latest.insert((node, part, kind), event);
        }
        events.sort_by_key(|event| event.number);
        if let Some(last) = run.recording.trace.last().filter(|_| skipped > 0) {
            missing.push((last.number + 1, skipped));
        }
        missing.retain(|(_, skipped)| *skipped >= MISSING_MIN);
        (events.into_iter().map(|event| truncate_text(record(event, run))).collect(), missing)
    }
}

fn truncate_text(mut event: Map<String, Value>) -> Map<String, Value> {
    if let Some(Value::String(text)) = event.get_mut("text")
        && let Some((end, _)) = text.char_indices().nth(TEXT_MAX)
    {
        text.truncate(end);
        text.push_str(" ...");
    }
    event
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::ids::{GroupId, LogIndex, NodeId};
    use crate::kernel::time::Instant;
    use crate::report::sample;
    use crate::run::report::Stop;
    use crate::story::StoryStep;

    #[test]
    fn steps_keep_their_surroundings_and_complete_parts_begin_with_the_latest_claims() {
        let mut run = sample::split_brain();
        let event = |number: u64| {
            let fact = match number {
                20_000 => Fact::Stopped(Stop::Crash),
                20_001 => Fact::Started { incarnation: 2 },
                _ => Fact::Claimed(Claim::Commit { index: LogIndex(number) }),
            };
            let (at, node) = (Instant::from_nanos(number), Some(NodeId(0)));
            Event { at, number, cause: 0, node, group: GroupId(0), fact }
        };
        run.recording.trace = (1..=100_000).map(event).collect();
        let at = Instant::from_nanos(10_000);
        let step = StoryStep { at, events: vec![10_000], ..StoryStep::default() };
        let story = Story { steps: vec![step], ..Story::default() };
        let window = Window::around(&run, 90_000, Some(&story));
        let (events, missing) = window.events(&run);
        let numbers: Vec<u64> = events.iter().filter_map(|event| event["event"].as_u64()).collect();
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
