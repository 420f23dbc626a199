//! A comparison of two runs as text, in columns.

use std::mem::take;

use elara_base::primitives::time::Instant;
use elara_checkers::metrics::named;
use elara_run::report::RunReport;

use crate::compare::{ComparedStep, Comparison, Divergence, RunSummary, Side};
use crate::metrics::{detection, latency, list, outages};
use crate::operations::outcome_counts;
use crate::text::{Detail, Style, TextColor, hanging, precise, with_thousands_separators, wrapped};

/// The width of the first column, which has names and times, and the space after it.
const NAME_WIDTH: usize = 11;
const GAP: usize = 2;
/// Between the columns of the two runs. A line without it is about both.
const SEPARATOR: &str = " │ ";

/// The comparison as text.
#[must_use]
pub fn render(comparison: &Comparison<'_>, style: Style) -> String {
    let Comparison { runs, divergence, .. } = comparison;
    let table = Table { style };

    let mut text = table.heading(runs);
    text += &table.results(runs);
    if style.detail != Detail::Quiet {
        for (name, values) in numbers(runs) {
            text += &table.row(name, &values, [None; 2]);
        }
    }
    text.push('\n');

    let Some(divergence) = divergence else {
        text += "The two runs are the same: all events and their times.\n";
        return text;
    };
    text += &table.divergence(runs, divergence);
    if style.detail != Detail::Quiet && !comparison.steps.is_empty() {
        text += &table.steps(comparison);
    }

    for run in runs {
        let name = style.colors.paint(TextColor::Bold, &format!("Replay {}", run.label));
        text += &format!("{name}\n  {}\n", run.report.replay);
    }
    text
}

/// The numbers that differ.
pub(crate) fn numbers(runs: &[RunSummary<'_>; 2]) -> Vec<(&'static str, [String; 2])> {
    type Number = fn(&RunReport) -> String;
    let all: [(&str, Number); 9] = [
        ("Operations", |run| outcome_counts(run.operations)),
        ("Outage", |run| outages("longest", &run.metrics)),
        ("Service", |run| list(&[named::AVAILABILITY, named::THROUGHPUT], &run.metrics)),
        ("Leader", |run| list(&[named::FAILOVER, named::LEADERLESS], &run.metrics)),
        ("Latency", |run| latency(&run.metrics)),
        ("Detection", |run| detection(&run.metrics)),
        ("Messages", |run| with_thousands_separators(run.messages.sent)),
        ("Disk syncs", |run| with_thousands_separators(run.disk.syncs)),
        ("Events", |run| with_thousands_separators(run.events)),
    ];
    let rows = all.map(|(name, number)| (name, [0, 1].map(|side| number(runs[side].report))));
    rows.into_iter().filter(|(_, values)| values[0] != values[1]).collect()
}

/// Two columns, with a narrow one before them.
struct Table {
    style: Style,
}

impl Table {
    /// The width of a column.
    fn column(&self) -> usize {
        (self.style.width - NAME_WIDTH - GAP - SEPARATOR.chars().count()) / 2
    }

    fn heading(&self, runs: &[RunSummary<'_>; 2]) -> String {
        let [first, second] = runs.each_ref().map(|run| run.report);
        let seed = if first.seed == second.seed {
            format!("seed {}", first.seed)
        } else {
            format!("seeds {} and {}", first.seed, second.seed)
        };
        let names = if first.scenario == second.scenario {
            first.scenario.clone()
        } else {
            format!("{} and {}", first.scenario, second.scenario)
        };

        let names = self.style.colors.paint(TextColor::Bold, &names);
        let title = format!("{names}  {} · {seed}\n\n", first.system);
        let labels = runs.each_ref().map(|run| run.label.clone());
        title + &self.row("", &labels, [Some(TextColor::Bold); 2])
    }

    fn results(&self, runs: &[RunSummary<'_>; 2]) -> String {
        let colours = runs.each_ref().map(|run| TextColor::of_verdict(run.report.verdict));
        self.row("Result", &runs.each_ref().map(|run| run.result.clone()), colours.map(Some))
    }

    /// A row with two values, each wrapped into its column.
    fn row(&self, name: &str, values: &[String; 2], colours: [Option<TextColor>; 2]) -> String {
        let width = self.column();
        let columns = values.each_ref().map(|value| wrapped(value, width));
        let count = columns.iter().map(Vec::len).max().unwrap_or(0);

        let lines = (0..count).map(|line| {
            let cell = |side: usize| {
                let text = columns[side].get(line).map_or("", String::as_str);
                let space = " ".repeat(width.saturating_sub(text.chars().count()));
                match colours[side] {
                    Some(colour) if !text.is_empty() => {
                        self.style.colors.paint(colour, text) + &space
                    }
                    _ => text.to_owned() + &space,
                }
            };
            let name = if line == 0 { name } else { "" };
            let line = format!("{name:<NAME_WIDTH$}  {}{SEPARATOR}{}", cell(0), cell(1));
            line.trim_end().to_owned() + "\n"
        });
        lines.collect()
    }

    /// The paragraph that says how long the runs are the same, and what each of them does then.
    fn divergence(&self, runs: &[RunSummary<'_>; 2], divergence: &Divergence) -> String {
        let text = match divergence.same_events {
            0 => format!("{}:", divergence.sentence()),
            _ => format!("{}. Then", divergence.sentence()),
        };

        let mut text = wrapped(&text, self.style.width).join("\n") + "\n";
        for (run, then) in runs.iter().zip(&divergence.then) {
            text += &hanging(&format!("{}: {then}", run.label), "  ", self.style.width);
        }
        text + "\n"
    }

    /// The steps of both runs. Those that only one run has are in its column, beside those of the
    /// other run at the same time.
    fn steps(&self, comparison: &Comparison<'_>) -> String {
        let mut text = self.style.colors.paint(TextColor::Bold, "What happened") + "\n";
        for steps in comparison.steps.chunk_by(|one, next| one.at_ns == next.at_ns) {
            // Only the first line shows the time, because `take` leaves it empty.
            let mut time = precise(Instant::from_nanos(steps[0].at_ns));
            let steps_of = |side| steps.iter().filter(move |step| step.run == side);
            for step in steps_of(Side::Both) {
                let lines = wrapped(&sentence(step), self.style.width - NAME_WIDTH - GAP);
                let space = format!("\n{}", " ".repeat(NAME_WIDTH + GAP));
                text += &format!("{:<NAME_WIDTH$}  {}\n", take(&mut time), lines.join(&space));
            }

            let mut first = steps_of(Side::First);
            let mut second = steps_of(Side::Second);
            loop {
                let pair = [first.next(), second.next()];
                if pair == [None; 2] {
                    break;
                }
                let colours = pair
                    .map(|step| step.is_some_and(|step| step.is_wrong).then_some(TextColor::Red));
                let sentences = pair.map(|step| step.map(sentence).unwrap_or_default());
                text += &self.row(&take(&mut time), &sentences, colours);
            }
        }
        text + "\n"
    }
}

fn sentence(step: &ComparedStep) -> String {
    format!("{}{}", if step.is_wrong { "mistake: " } else { "" }, step.text)
}
