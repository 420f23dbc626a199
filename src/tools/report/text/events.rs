//! The notable events of a run as text: the first few in a short report, and all of them by phase
//! in a verbose one.

use elara_base::primitives::time::Instant;
use elara_run::report::RunReport;

use crate::narrative::{self, Durations, NotableEvent, Topic};
use crate::operations;
use crate::text::{Style, TextColor, count_of, precise, rows, span, wrapped};

/// The width of the time before an event.
const TIME_COLUMNS: usize = 15;
/// The maximal number of rows for events other than effects in a short report.
const ROWS_MAX: usize = 8;

/// The first events and all effects, in order of time, and the number of the other events.
pub(super) fn brief(run: &RunReport, width: usize) -> String {
    let mut text = String::new();
    let mut used_rows = 0;
    let mut omitted = 0;
    for event in events(run) {
        let lines = event_lines(&event, width);
        if event.topic != Topic::Effects {
            used_rows += rows(&lines, width);
            if used_rows > ROWS_MAX {
                omitted += 1;
                continue;
            }
        }
        text += &lines;
    }

    if omitted > 0 {
        let more = count_of(omitted, "more event");
        text += &format!("    {:>9}  and {more} (-v shows all)\n", "...");
    }
    if text.is_empty() { text } else { text + "\n" }
}

/// Appends the part "What happened": each phase of the run, with its operations and its events.
pub(super) fn by_phase(run: &RunReport, style: Style, text: &mut String) {
    let events = events(run);
    let phases = &run.overview.phases;

    *text += &format!("{}\n", style.colors.paint(TextColor::Bold, "What happened"));
    for (index, phase) in phases.iter().enumerate() {
        let head =
            format!("{} {} to {}", phase.stage, phase_time(phase.from), phase_time(phase.to));
        let counts = phase.operations;
        let outcome =
            if counts.total() == 0 { String::new() } else { operations::outcome_counts(counts) };
        *text += format!("  {head:<22} {outcome}").trim_end();
        text.push('\n');

        // An event at the very end belongs to the last phase.
        let is_last = index + 1 == phases.len();
        for event in &events {
            if phase.from <= event.at && (event.at < phase.to || is_last) {
                *text += &event_lines(event, style.width);
            }
        }
    }
    text.push('\n');
}

fn events(run: &RunReport) -> Vec<NotableEvent> {
    narrative::events(run, &run.overview.words(), Durations::Shown)
}

/// The start or the end of a phase. It is as precise as the times of the events, so that none of
/// them seems to be outside its phase.
fn phase_time(at: Instant) -> String {
    match at.as_nanos() {
        nanos @ ..1_000_000_000 => span(nanos),
        _ => format!("{}s", precise(at).trim_end_matches(['s', '0']).trim_end_matches('.')),
    }
}

/// An event after its time.
fn event_lines(event: &NotableEvent, width: usize) -> String {
    let mut text = String::new();
    for (index, line) in wrapped(&event.text, width - TIME_COLUMNS).iter().enumerate() {
        let at = if index == 0 { precise(event.at) } else { String::new() };
        text += &format!("    {at:>9}  {line}\n");
    }
    text
}
