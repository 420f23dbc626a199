//! The default report of a sweep: the answer on one screen, and nothing about how it was found.

use std::slice;

use elara_explore::causes::distinct;
use elara_explore::summary::SweepReport;

use crate::metrics;
use crate::shrink::explanation_text;
use crate::sweep::{distributions, runs, unknown_reasons};
use crate::text::{Page, TextColor, comma_list, count_of, notices, one_line};

/// The failures that are named besides the one that is explained.
pub(super) const OTHERS_MAX: usize = 2;
/// More coverage points are only counted.
const POINTS_MAX: usize = 5;

pub(super) fn render(sweep: &SweepReport, page: &mut Page) {
    let is_plain = sweep.stopped.is_none()
        && sweep.known.is_empty()
        && sweep.remembered.runs == 0
        && sweep.not_deterministic.is_empty();
    if !is_plain {
        runs(sweep, page);
    }
    notices::of_sweep(sweep, page);
    unknown_reasons(sweep, page);
    page.text.push('\n');

    if sweep.causes.is_empty() { evidence(sweep, page) } else { failures(sweep, page) }
}

/// The faults, checks and metrics of runs that have passed.
fn evidence(sweep: &SweepReport, page: &mut Page) {
    for (label, text) in sweep.exposure.summary(&sweep.not_tested) {
        page.wrapped_field(label, &text);
    }

    let held = sweep.checkers.values().filter(|runs| runs.failed == 0 && runs.held > 0);
    let mut checks = format!("{} held", held.count());
    let vacuous = sweep.checkers.iter().filter(|(_, runs)| runs.is_never_reached());
    let vacuous: Vec<&String> = vacuous.map(|(name, _)| name).collect();
    if !vacuous.is_empty() {
        checks += &format!("; nothing to check: {} (-v shows why)", comma_list(vacuous));
    }
    page.wrapped_field("Checks", &checks);

    let unreached = match sweep.never_reached.len() {
        0 => String::new(),
        1..=POINTS_MAX => format!("never reached: {}", comma_list(&sweep.never_reached)),
        count => format!("{count} cases in the system's code were never reached (-v lists them)"),
    };
    page.wrapped_field("Coverage", &unreached);

    // Under a swarm, the metrics would measure its faults more than the system.
    if !sweep.is_swarm || sweep.checkers.contains_key("service-level") {
        main_metrics(sweep, page);
    }

    if sweep.as_expected() && sweep.violations == 0 {
        let more = sweep.runs.saturating_mul(10);
        page.wrapped_field("Next", &format!("rarer bugs need more runs: try --seeds {more}"));
    }
}

fn main_metrics(sweep: &SweepReport, page: &mut Page) {
    let shown = distributions::main_metrics(slice::from_ref(sweep));
    let table = metrics::aligned(&distributions::cells(sweep, &shown));
    page.field_lines("Metrics", &table);
    if table.iter().any(|row| row.contains('>')) {
        page.wrapped_line("> is a lower bound: it was not over when the measurement ended.");
    }
    if !shown.is_empty() && sweep.exposure.steps > 0 {
        page.wrapped_line("Runs with a chosen order of steps are not measured.");
    }
}

/// Explains the worst failure, and names those with other causes. The worst one's command is last.
fn failures(sweep: &SweepReport, page: &mut Page) {
    let mut distinct = distinct(&sweep.causes);
    let worst = distinct.remove(0);
    let mut lines = vec![format!("Seed {}: {}.", worst.example.seed, one_line(&worst.headline()))];
    lines.extend(worst.explanation.iter().skip(1).cloned());
    page.text += &explanation_text(&lines, page.width);
    page.text.push('\n');

    for other in distinct.iter().take(OTHERS_MAX) {
        page.wrapped_field("Other seeds", &(other.headline() + &other.needs()));
        page.line(other.replay());
    }
    if distinct.len() > OTHERS_MAX {
        let more = count_of((distinct.len() - OTHERS_MAX) as u64, "more kind");
        page.line(&format!("-v shows {more} of failure"));
    }

    if let Some(file) = &worst.example.file {
        page.field("Saved", file);
    }
    if worst.shrunk.is_some() {
        page.field("Whole run", &worst.example.replay);
    }
    page.field("Replay", &page.colors.paint(TextColor::Bold, worst.replay()));
}
