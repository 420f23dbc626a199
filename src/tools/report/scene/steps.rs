//! The steps of an explanation as the rows of a sequence diagram, with the states of all nodes.
//!
//! A *folded* step of an explanation stands for several routine steps.

use elara_base::primitives::ids::NodeId;
use elara_base::trace::{Event, Fact};
use elara_base::words::Words;
use elara_explanation::{Explanation, ExplanationStep};
use elara_run::report::RunReport;
use serde::Serialize;

use crate::scene::conditions::{Condition, Conditions};
use crate::scene::explained_violation;
use crate::scene::states::{self, StateChange};

/// A folded step that stands for more steps than this stays one row.
const UNFOLDED_MAX: usize = 200;

/// The data of the page of a counterexample.
#[derive(Clone, Debug, Serialize)]
pub struct StepTable {
    rows: Vec<StepRow>,
    /// The changes of the nodes' states. In place of an event, each has the number of its row, from
    /// 1. The states before the first row have 0.
    states: Vec<StateChange>,
}

/// One step.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
struct StepRow {
    /// `None` for the final state of a liveness failure.
    number: Option<usize>,
    at_ns: u64,
    action: String,
    effects: Vec<String>,
    /// The reason why it is wrong, if it is: `violation of election-safety`.
    label: Option<String>,
    /// The lane of the node that acts.
    lane: Option<usize>,
    /// The input of that node, unless it is a message: `timer`, `stop`, or the name of a client.
    mark: Option<String>,
    arrows: Vec<Arrow>,
    /// Whether it also stands for later inputs of its kind.
    repeats: bool,
    /// The cuts, stalls and absences that last after it.
    conditions: Vec<Condition>,
    /// Its last event.
    #[serde(skip)]
    end: u64,
}

/// A message that arrives in a step, or is lost in it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Arrow {
    from: u32,
    to: u32,
    name: &'static str,
    is_lost: bool,
    /// The position of the row in which it was sent. A half means between two rows.
    sent_row: f64,
}

impl StepTable {
    pub(super) fn of(run: &RunReport, words: &Words<'_>, explanation: &Explanation) -> Self {
        let mut rows: Vec<StepRow> = Vec::new();
        for (first, step) in explanation.numbered_steps() {
            let steps = match step.folded.len() {
                1..=UNFOLDED_MAX => &step.folded[..],
                _ => std::slice::from_ref(step),
            };
            for (number, step) in (first..).zip(steps) {
                rows.push(row(number, step, &rows, run, words));
            }
        }

        let violation = explained_violation(run, Some(explanation));
        if violation.is_some_and(|violation| violation.property.is_liveness()) {
            // The last steps may show what the nodes wait for, long after the first timeout.
            let last_ns = rows.last().map_or(0, |row| row.at_ns);
            rows.push(final_row(run, explanation.at.as_nanos().max(last_ns)));
        }
        add_conditions(&mut rows, run, words);

        // The states are sampled just before the first step, and at the end of each row.
        let first_event = explanation.steps.iter().find_map(|step| step.events.first());
        let start = run.overview.played.steps.iter().flatten().next().map(|step| step.first_event);
        let start = start.or(first_event.copied()).map_or(0, |event| event - 1);
        let ends = [start].into_iter().chain(rows.iter().map(|row| row.end));
        Self { states: states::until_events(run, words, (0..).zip(ends)), rows }
    }
}

/// The row of the state in which the nodes are stuck.
fn final_row(run: &RunReport, at_ns: u64) -> StepRow {
    StepRow {
        at_ns,
        action: "the final state, after the time for recovery".to_owned(),
        end: last_event_until(run, at_ns),
        ..StepRow::default()
    }
}

/// The number of the last event at or before a time in nanoseconds; 0 if there is none.
fn last_event_until(run: &RunReport, ns: u64) -> u64 {
    let trace = &run.recording.trace;
    let earlier = &trace[..trace.partition_point(|event| event.at.as_nanos() <= ns)];
    earlier.last().map_or(0, |event| event.number)
}

fn add_conditions(rows: &mut [StepRow], run: &RunReport, words: &Words<'_>) {
    let listed = run.overview.played.steps.as_ref().map_or(0, Vec::len);
    let mut conditions = Conditions::of(run, words);
    let mut last_event = 0;

    for position in 0..rows.len() {
        let StepRow { number, at_ns, end, .. } = rows[position];
        let next = rows.get(position + 1);

        // A row outside the list ends with its first event, but a fault has several at that time.
        let is_listed = number.is_some_and(|number| number <= listed);
        let before_next = next.map_or(u64::MAX, |next| next.end.saturating_sub(1));
        let own = if is_listed { end } else { last_event_until(run, at_ns).min(before_next) };
        last_event = last_event.max(own).max(end);

        let steps = next.and_then(|next| next.number).map_or(usize::MAX, |next| next - 1);
        rows[position].conditions = conditions.after(last_event, steps);
    }
}

/// The row of a step that follows the `earlier` rows.
fn row(
    number: usize,
    step: &ExplanationStep,
    earlier: &[StepRow],
    run: &RunReport,
    words: &Words<'_>,
) -> StepRow {
    let events: Vec<&Event> =
        step.events.iter().filter_map(|at| words.index().event(*at)).collect();
    let mark = |event: &&Event| match &event.fact {
        Fact::TimerFired { .. } => Some("timer".to_owned()),
        Fact::Stopped(_) => Some("stop".to_owned()),
        Fact::History(line) => Some(words.client(line.client)),
        _ => None,
    };

    // A step without events describes the state at its time.
    let until_then = || last_event_until(run, step.at.as_nanos());
    // `last_event` is 0 unless the run is a list of steps.
    let own_end = match step.folded.last().unwrap_or(step).last_event {
        0 => events.first().map_or_else(until_then, |event| event.number),
        last => last,
    };

    StepRow {
        number: Some(number),
        at_ns: step.at.as_nanos(),
        action: step.action(),
        effects: step.effects().to_vec(),
        label: step.label(),
        lane: step.node.map(NodeId::index),
        mark: events.iter().find_map(mark),
        arrows: events.iter().filter_map(|event| arrow(event, earlier, run, words)).collect(),
        repeats: step.repeats,
        conditions: Vec::new(),
        end: earlier.last().map_or(own_end, |previous| own_end.max(previous.end)),
    }
}

/// The arrow of an event that delivers or loses a message between nodes.
fn arrow(end: &Event, earlier: &[StepRow], run: &RunReport, words: &Words<'_>) -> Option<Arrow> {
    let is_lost = match end.fact {
        Fact::Delivered { .. } => false,
        Fact::Lost { .. } => true,
        _ => return None,
    };
    let sent = words.index().event(end.cause)?;
    let Fact::Sent { from, to, kind, .. } = sent.fact else { return None };

    // Find the row that sent the message. In a timed run, a row ends with its input, which is the
    // cause of the sending. In a list of steps, a row also covers the effects of its input.
    let next = earlier.partition_point(|row| row.end < sent.number);
    let is_sender = |row: &StepRow| row.lane == Some(from.0 as usize);
    let is_next_sender =
        earlier.get(next).is_some_and(|row| is_sender(row) && row.at_ns <= sent.at.as_nanos());
    let sent_row = match earlier.iter().position(|row| row.end == sent.cause && is_sender(row)) {
        Some(position) => position as f64,
        None if is_next_sender => next as f64,
        None => next as f64 - 0.5,
    };

    let is_between_nodes = (from.0.max(to.0) as usize) < run.overview.cluster.size();
    let name = words.message_type(end, kind);
    is_between_nodes.then_some(Arrow { from: from.0, to: to.0, name, is_lost, sent_row })
}
