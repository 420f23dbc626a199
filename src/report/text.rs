//! The report of a run as text, in reading order: the scenario, the phases and the timeline, the verdict with its reasons, and
//! the command that replays the run.

mod phases;

use crate::kernel::sorted::SortedMap;
use crate::kernel::time::Instant;
use crate::report::shrink::story_text;
use crate::report::{chaos, operations, timeline};
use crate::run::report::{Expectation, RunReport, RunVerdict, ViolationReport};
use crate::story::Story;
pub(super) use crate::story::with_thousands_separators;
pub(super) use crate::words::count_of;

/// The level of detail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// The verdict in one line, and the replay command if it is not as expected.
    Quiet,
    /// The story.
    #[default]
    Normal,
    /// The story, with all events, evidence and counts.
    Verbose,
}

/// Whether to use colours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ColorMode {
    /// None.
    #[default]
    Plain,
    /// ANSI escape sequences.
    Ansi,
}

/// The style of a report.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// The level of detail.
    pub detail: Detail,
    /// Whether to use colours.
    pub colors: ColorMode,
    /// The number of columns. Commands are not wrapped, because people copy them.
    pub width: usize,
}

impl Default for Style {
    fn default() -> Self {
        Self { detail: Detail::default(), colors: ColorMode::default(), width: WIDTH }
    }
}

/// A colour of the terminal's own palette.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextColor {
    /// For headings.
    Bold,
    /// For less important text.
    Dim,
    /// For failures.
    Red,
    /// For success.
    Green,
    /// For unknown results.
    Yellow,
}

impl ColorMode {
    /// Colours a text.
    #[must_use]
    pub fn paint(self, color: TextColor, text: &str) -> String {
        let code = match color {
            TextColor::Bold => "1",
            TextColor::Dim => "2",
            TextColor::Red => "1;31",
            TextColor::Green => "32",
            TextColor::Yellow => "33",
        };
        match self {
            Self::Plain => text.to_owned(),
            Self::Ansi => format!("\x1b[{code}m{text}\x1b[0m"),
        }
    }
}

/// The default number of columns.
pub const WIDTH: usize = 80;
/// The width of the names of fields.
const NAME_COLUMNS: usize = 12;
/// The maximal number of events in a phase, and of facts of evidence, unless the report is verbose.
const SHOWN_MAX: usize = 12;

/// The report of one run, with the story of its violation if there is one.
#[must_use]
pub fn render(run: &RunReport, story: Option<&Story>, style: Style) -> String {
    if style.detail == Detail::Quiet {
        return quiet(run, style.colors);
    }
    let mut text = String::new();
    title(run, style, &mut text);
    text += &chaos::swarm_generators(run);
    phases::render(run, style, &mut text);
    text += &timeline::render(&run.overview, run.virtual_ns, style);
    let mut page = Page { text, colors: style.colors, width: style.width };
    statistics(run, style, &mut page);
    page.field_lines("Held back", &chaos::held_back(run, page.value_width()));
    page.field_lines("Quiet phase", chaos::healed_nodes(run).as_slice());
    coverage(run, style, &mut page);
    verdict(run, story, style, &mut page);
    // The real duration is unknown if the run was one of many.
    let wall = if run.wall_ns == 0 { String::new() } else { format!(" in {}", span(run.wall_ns)) };
    let events = with_thousands_separators(run.events);
    let virtual_time = span(run.virtual_ns);
    page.field("Run", &format!("{virtual_time} of virtual time{wall}, {events} events"));
    page.line(&format!("digest {}", run.digest));
    page.field("Replay", &page.colors.paint(TextColor::Bold, &run.replay));
    page.text
}

fn quiet(run: &RunReport, colors: ColorMode) -> String {
    let (color, outcome) = outcome(run);
    let outcome = colors.paint(color, &outcome);
    let mut text = format!("{} seed {}: {outcome}\n", run.scenario, run.seed);
    if !run.as_expected {
        text += &format!("  replay: {}\n", run.replay);
    }
    text
}

fn title(run: &RunReport, style: Style, text: &mut String) {
    let mut parts = vec![run.system.clone(), format!("{} nodes", run.overview.cluster.size())];
    parts.push(format!("seed {}", run.seed));
    if !run.without.is_empty() {
        parts.push(format!("without {}", run.without.join(", ")));
    }
    let name = style.colors.paint(TextColor::Bold, &run.scenario);
    *text += &format!("{name}  {}\n", parts.join(" · "));
    // A scenario describes the run that it expects, which is not this one.
    let is_ablated = !run.without.is_empty() && !run.as_expected && !run.overview.about.is_empty();
    let label = if is_ablated { "The scenario expects this: " } else { "" };
    for line in wrapped(&format!("{label}{}", run.overview.about), style.width) {
        *text += &format!("{line}\n");
    }
    text.push('\n');
}

/// A text of named fields: the name on the left, and the lines of its value on the right.
pub(super) struct Page {
    pub text: String,
    pub colors: ColorMode,
    /// The number of columns.
    pub width: usize,
}

impl Page {
    /// The number of columns for a value, after its name.
    pub const fn value_width(&self) -> usize {
        self.width - NAME_COLUMNS - 1
    }

    pub fn field(&mut self, name: &str, value: &str) {
        let name = self.colors.paint(TextColor::Bold, &format!("{name:<NAME_COLUMNS$}"));
        self.text += &format!("{name} {value}\n");
    }

    /// Adds a field with several lines, if there are any.
    pub fn field_lines(&mut self, name: &str, lines: &[String]) {
        for (index, line) in lines.iter().enumerate() {
            if index == 0 { self.field(name, line) } else { self.line(line) }
        }
    }

    /// Adds a line to the value of the last field.
    pub fn line(&mut self, value: &str) {
        self.text += &format!("{:<NAME_COLUMNS$} {value}\n", "");
    }

    /// Adds a field, wrapped into as many lines as it needs.
    pub fn wrapped_field(&mut self, name: &str, value: &str) {
        self.field_lines(name, &wrapped(value, self.value_width()));
    }

    pub fn wrapped_line(&mut self, value: &str) {
        for line in wrapped(value, self.value_width()) {
            self.line(&line);
        }
    }
}

fn statistics(run: &RunReport, style: Style, page: &mut Page) {
    let latency = run.latency_ns;
    let (p50, p99, max) = (span(latency.p50), span(latency.p99), span(latency.max));
    page.field("Operations", &operations::outcome_counts(run.operations));
    let latency = format!("latency: p50 {p50}, p99 {p99}, max {max}");
    let latency = if run.operations.ok == 0 { String::new() } else { latency };
    for text in [operations::failure_reasons(run), latency] {
        page.wrapped_line(&text);
    }
    let messages = run.messages;
    let [sent, delivered, lost, cut] =
        [messages.sent, messages.delivered, messages.lost, messages.cut]
            .map(with_thousands_separators);
    page.wrapped_field(
        "Messages",
        &format!("{sent} sent, {delivered} delivered, {lost} lost, {cut} dropped by partitions"),
    );
    if style.detail == Detail::Verbose {
        page.line(&format!("{} duplicated", with_thousands_separators(messages.duplicated)));
        let disk = run.disk;
        let [writes, syncs, bytes] =
            [disk.writes, disk.syncs, disk.bytes].map(with_thousands_separators);
        page.field("Disks", &format!("{writes} writes, {syncs} syncs, {bytes} bytes"));
        page.line(&format!(
            "{} sectors lost, {} torn",
            with_thousands_separators(disk.lost_sectors),
            with_thousands_separators(disk.torn_sectors)
        ));
        page.field("Faults", &names_with_counts(&run.faults));
    }
}

fn coverage(run: &RunReport, style: Style, page: &mut Page) {
    page.wrapped_field("Coverage", &names_with_counts(&run.coverage));
    let required = &run.overview.required_but_not_reached;
    if !required.is_empty() {
        let missing = format!("required, but never reached: {}", required.join(", "));
        page.line(&page.colors.paint(TextColor::Yellow, &missing));
    } else if style.detail == Detail::Verbose && !run.never_reached.is_empty() {
        let missing = format!("never reached: {}", run.never_reached.join(", "));
        page.wrapped_line(&missing);
    } else if !run.never_reached.is_empty() {
        let marks = match run.never_reached.len() {
            1 => format!("1 other coverage mark of {} was", run.system),
            count => format!("{count} other coverage marks of {} were", run.system),
        };
        page.wrapped_line(&format!(
            "{marks} not reached (-v lists them); this scenario does not require them"
        ));
    }
}

fn verdict(run: &RunReport, story: Option<&Story>, style: Style, page: &mut Page) {
    let (color, outcome) = outcome(run);
    let lines = wrapped(&outcome, page.value_width());
    let lines: Vec<String> = lines.iter().map(|line| page.colors.paint(color, line)).collect();
    page.field_lines("Verdict", &lines);
    // These reasons explain an unknown verdict. After any other verdict they matter little, and need -v.
    if run.verdict == RunVerdict::Unknown || style.detail == Detail::Verbose {
        for reason in &run.unknown_because {
            page.wrapped_line(&run.with_names(reason));
        }
    }
    if let Some(stop) = &run.stopped
        && run.verdict == RunVerdict::Violation
        && style.detail != Detail::Verbose
    {
        page.wrapped_line(&stop.to_string());
    }
    if run.verdict == RunVerdict::Ok || style.detail == Detail::Verbose {
        passed_checks(run, style, page);
    }
    if let Some(story) = story {
        page.text += &format!("\n{}\n", story_text(&story.lines(), page.width));
    }
    if story.is_none() || style.detail == Detail::Verbose {
        for violation in &run.violations {
            evidence(run, violation, style, page);
        }
    }
}

/// The checks that passed, and those that had nothing to check.
fn passed_checks(run: &RunReport, style: Style, page: &mut Page) {
    page.wrapped_field("Held", &comma_list(&run.held));
    let nothing = &run.nothing_to_check;
    if style.detail == Detail::Verbose {
        for (checker, reason) in nothing {
            page.wrapped_line(&format!("nothing to check for {checker}: {reason}"));
        }
    } else if !nothing.is_empty() {
        page.line(&format!("{} checkers had nothing to check (-v shows why)", nothing.len()));
    }
}

fn evidence(run: &RunReport, violation: &ViolationReport, style: Style, page: &mut Page) {
    let message = format!("{}: {}", violation.checker, run.with_names(&violation.message));
    page.wrapped_line(&message);
    let limit = if style.detail == Detail::Verbose { usize::MAX } else { SHOWN_MAX };
    for fact in violation.evidence.iter().take(limit) {
        page.line(&format!("  {}", run.with_names(fact)));
    }
    if violation.evidence.len() > limit {
        page.line(&format!("  and {} more (-v shows all)", violation.evidence.len() - limit));
    }
}

/// The verdict, and whether it was expected, in a few words and with a colour.
fn outcome(run: &RunReport) -> (TextColor, String) {
    let mut checkers: Vec<&str> = run.violations.iter().map(|v| v.checker.as_str()).collect();
    checkers.dedup();
    let verdict = match run.verdict {
        RunVerdict::Ok => "ok".into(),
        RunVerdict::Violation => format!("violation of {}", checkers.join(", ")),
        RunVerdict::Unknown => "unknown".into(),
    };
    let color = match (run.as_expected, run.verdict) {
        (true, _) => TextColor::Green,
        (false, RunVerdict::Unknown) => TextColor::Yellow,
        (false, _) => TextColor::Red,
    };
    (color, format!("{verdict}, {}", expectation(run)))
}

/// Compares the verdict with the one that the scenario expects, and names the patterns that were off where that matters.
pub(super) fn expectation(run: &RunReport) -> String {
    match (&run.overview.expect, run.as_expected) {
        (_, true) if run.verdict == RunVerdict::Ok && !run.without.is_empty() => {
            let off = run.without.join(" and ");
            format!("though {off} is off: this run did not need it. Try other seeds and faults")
        }
        (_, true) => "as expected".into(),
        (Expectation::Ok, false)
            if run.verdict == RunVerdict::Violation && !run.without.is_empty() =>
        {
            format!("with {} off", run.without.join(", "))
        }
        (Expectation::Ok, false) => "not as expected".into(),
        (Expectation::Violation(name), false) => format!("expected a violation of {name}"),
    }
}

fn names_with_counts(counts: &SortedMap<String, u64>) -> String {
    let entry = |(name, count): (_, &u64)| format!("{name} {}", with_thousands_separators(*count));
    comma_list(counts.iter().map(entry))
}

pub(super) fn comma_list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "none".into() } else { items.join(", ") }
}

/// A duration in a suitable unit. Values below 100 have decimals, unless these are zero.
#[must_use]
pub fn span(nanos: u64) -> String {
    let (unit, size) = match nanos {
        0 => return "0s".into(),
        1..1_000 => ("ns", 1_u64),
        1_000..1_000_000 => ("us", 1_000),
        1_000_000..1_000_000_000 => ("ms", 1_000_000),
        _ => ("s", 1_000_000_000),
    };
    let decimals = match nanos / size {
        0..10 => 2,
        10..100 => 1,
        _ => 0,
    };
    let scale = 10_u64.pow(decimals);
    let scaled = u128::from(nanos) * u128::from(scale) / u128::from(size);
    let (whole, rest) = (scaled / u128::from(scale), scaled % u128::from(scale));
    let fraction = format!("{rest:0width$}", width = decimals as usize);
    let fraction = fraction.trim_end_matches('0');
    let point = if fraction.is_empty() { "" } else { "." };
    format!("{whole}{point}{fraction}{unit}")
}

/// A time in seconds, to the millisecond.
pub(super) fn precise(at: Instant) -> String {
    let millis = at.as_nanos() / 1_000_000;
    format!("{}.{:03}s", millis / 1_000, millis % 1_000)
}

/// Wraps a text into lines of at most `width` columns, unless a word is longer.
#[must_use]
pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                *line += &format!(" {word}");
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests;
