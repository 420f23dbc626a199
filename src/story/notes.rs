//! Turns notes, the log messages that nodes write to the trace, into steps of a story.

use crate::kernel::sorted::{SortedMap, SortedSet};

use crate::history::Value;
use crate::kernel::ids::NodeId;
use crate::kernel::time::Instant;
use crate::run::report::{Endpoint, Event, Fact, Note, NoteKind, RunReport, ViolationReport};
use crate::story::causes::earlier;
use crate::story::{StepSeverity, StoryStep};

/// A note that occurs more often than this is shown only once.
const REPEATS_MAX: usize = 5;

/// The notes until this time, each with its event and its node.
fn notes_until(run: &RunReport, end: Instant) -> impl Iterator<Item = (&Event, NodeId, &Note)> {
    run.recording.events_until(end).filter_map(|event| match &event.fact {
        Fact::Note(note) => Some((event, event.node?, &**note)),
        _ => None,
    })
}

fn step(run: &RunReport, event: &Event, node: NodeId, note: &Note) -> StoryStep {
    let text = run.with_names(&format!("{node} {}", note.text));
    StoryStep::new(event.at, text, [event.number])
        .contradicted_by(run.with_names(&note.contradicted_by))
}

/// Returns the notes about decisions that a node wrote at the same time as one of its events in `evidence`. If there are none,
/// returns those about `keys` or about no key.
pub(super) fn steps(
    run: &RunReport,
    end: Instant,
    keys: &[Value],
    evidence: &[StoryStep],
) -> Vec<StoryStep> {
    let events = evidence.iter().flat_map(|step| &step.events);
    let events = events.filter_map(|number| run.recording.event(*number));
    let moments: Vec<_> = events.map(|event| (event.at, event.node)).collect();
    let mut seen = SortedSet::new();
    let notes = notes_until(run, end).filter_map(|(event, node, note)| {
        let is_at_evidence = moments.contains(&(event.at, event.node));
        let is_candidate = match note.kind {
            NoteKind::Decision | NoteKind::Files => true,
            // Every replica writes this note; only the first one counts.
            NoteKind::Replicated => seen.insert((&note.text, &note.contradicted_by)),
            NoteKind::Routine | NoteKind::Knows(_) | NoteKind::Members => false,
        };
        let has_relevant_key = note.key.as_ref().is_none_or(|key| keys.contains(key));
        let is_shown = is_candidate && (is_at_evidence || has_relevant_key);
        is_shown.then(|| (is_at_evidence, step(run, event, node, note)))
    });
    let mut notes: Vec<(bool, StoryStep)> = notes.collect();
    if notes.iter().any(|(is_at_evidence, _)| *is_at_evidence) {
        notes.retain(|(is_at_evidence, _)| *is_at_evidence);
    }
    let mut counts: SortedMap<String, usize> = SortedMap::new();
    for (_, step) in &notes {
        *counts.entry(step.text.clone()).or_default() += 1;
    }
    // Only the first of many equal notes is shown.
    let is_kept = |step: &StoryStep| {
        let count = counts.get_mut(&step.text).expect("it was counted");
        let is_shown = *count > 0;
        if *count > REPEATS_MAX {
            *count = 0;
        }
        is_shown
    };
    notes.into_iter().map(|(_, step)| step).filter(is_kept).collect()
}

/// If the root cause names files: the latest earlier note that names all of them. It shows how they were created or removed.
pub(super) fn origin(run: &RunReport, root_cause: &StoryStep) -> Option<StoryStep> {
    let event = run.recording.event(*root_cause.events.first()?)?;
    let Fact::Note(decision) = &event.fact else { return None };
    let files: SortedSet<u64> = decision.files.iter().copied().collect();
    if files.is_empty() {
        return None;
    }
    earlier(run, event).find_map(|event| match &event.fact {
        Fact::Note(note)
            if note.kind == NoteKind::Files
                && files.is_subset(&note.files.iter().copied().collect()) =>
        {
            Some(step(run, event, event.node?, note))
        }
        _ => None,
    })
}

/// If replicas differ at the end of a run, the last update that one of them missed: its announcement, the lost message, and the
/// node that still does not know it.
pub(super) fn missed_update(run: &RunReport, violation: &ViolationReport) -> Vec<StoryStep> {
    if violation.checker != "convergence" {
        return Vec::new();
    }
    let end = Instant::from_nanos(violation.at_ns);
    let mut beliefs: SortedMap<(NodeId, NodeId), (&str, &Event)> = SortedMap::new();
    for event in run.recording.events_until(end) {
        match (&event.fact, event.node) {
            (Fact::Note(note), Some(node)) => {
                if let NoteKind::Knows(source) = note.kind {
                    beliefs.insert((node, source), (&note.text, event));
                }
            }
            (Fact::Stopped(_), Some(node)) => beliefs.retain(|(holder, _), _| *holder != node),
            _ => {}
        }
    }
    let missed = beliefs.iter().filter_map(|(&(node, source), (belief, _))| {
        let (truth, announcement) =
            *beliefs.get(&(source, source)).filter(|(truth, _)| truth != belief)?;
        Some((announcement, lost_update(run, announcement, source, node)?, truth, source, node))
    });
    let Some((announcement, lost, truth, sender, node)) =
        missed.max_by_key(|(announcement, ..)| announcement.number)
    else {
        return Vec::new();
    };
    let first = run.with_names(&format!("{sender} announces that {truth}"));
    let still = format!("{node} still does not know what {sender} announced ({truth})");
    vec![
        StoryStep::new(announcement.at, first, [announcement.number]),
        lost,
        StoryStep::new(end, run.with_names(&still), []),
    ]
}

/// The lost message that contained the update for another node.
fn lost_update(
    run: &RunReport,
    announcement: &Event,
    from: NodeId,
    to: NodeId,
) -> Option<StoryStep> {
    let after = run.recording.events_from(announcement.number);
    let ends = (Endpoint(from.0), Endpoint(to.0));
    let is_sent =
        |it: &&Event| matches!(it.fact, Fact::Sent { from, to, .. } if (from, to) == ends);
    let sent = after.iter().filter(|it| it.cause == announcement.cause).find(is_sent)?;
    let lost =
        after.iter().find(|it| it.cause == sent.number && matches!(it.fact, Fact::Lost { .. }))?;
    let Fact::Sent { kind, .. } = sent.fact else { return None };
    let (from, to) = (run.overview.name(from), run.overview.name(to));
    let text = format!("{from} sends it to {to}, and that {kind} message is lost");
    Some(
        StoryStep::new(lost.at, text, [sent.number, lost.number])
            .with_severity(StepSeverity::Major),
    )
}
