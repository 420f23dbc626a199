//! The report of a run as text, in reading order: the verdict in one sentence, the explanation, the
//! timeline, and the next command. A verbose report also has the scenario, the phases, all counts,
//! and the checkers' own evidence.

mod events;
pub(crate) mod notices;
pub(crate) mod numbers;
mod page;
mod programs;
mod steps;
mod wrapping;

use elara_base::primitives::time::Instant;
pub(super) use elara_base::words::{count_of, with_thousands_separators};
use elara_explanation::Explanation;
use elara_explore::failure_text::also_violated;
use elara_run::report::{Exposure, RunReport, RunVerdict, ViolationReport, ViolationStatus};
use elara_scenario::expectations::Expectation;

pub(super) use self::page::Page;
pub use self::wrapping::wrapped;
pub(crate) use self::wrapping::{hanging, one_line, words};
use crate::shrink::explanation_text;
use crate::{chaos, metrics, timeline};

/// The level of detail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// The verdict in one line, and the replay command if it is not as expected.
    Quiet,
    /// The explanation.
    #[default]
    Normal,
    /// The explanation, with all events, evidence and counts.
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

impl TextColor {
    pub(crate) fn of_verdict(verdict: RunVerdict) -> Self {
        match verdict {
            RunVerdict::Ok => Self::Green,
            RunVerdict::Violation => Self::Red,
            RunVerdict::Unknown => Self::Yellow,
        }
    }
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

pub(crate) fn verdict_name(verdict: RunVerdict) -> &'static str {
    match verdict {
        RunVerdict::Ok => "ok",
        RunVerdict::Violation => "violation",
        RunVerdict::Unknown => "unknown",
    }
}

/// The default number of columns.
pub const WIDTH: usize = 80;
/// The width of the names of fields.
const NAME_COLUMNS: usize = 12;
/// The number of rows of a terminal in which a report should fit, unless it is verbose.
pub const ROWS_MAX: usize = 35;

/// The report of one run, with the explanation of its violation and the next command if there are
/// any. The first line is the verdict. It is not wrapped, so that scripts get all of it.
#[must_use]
pub fn render(
    run: &RunReport,
    explanation: Option<&Explanation>,
    next: Option<&str>,
    style: Style,
) -> String {
    // A replay may also have tried variations of its record. Their result comes first.
    let Some(variations) = &run.variations else { return of_run(run, explanation, next, style) };

    let mut lines = variations.lines();
    lines[0] = style.colors.paint(color(run), &lines[0]);
    let text = lines.join("\n") + "\n";
    if run.as_expected && style.detail != Detail::Verbose {
        return text;
    }
    text + &of_run(run, explanation, next, style)
}

/// The report of the run itself: the head, the explanation or the events, and the tail.
fn of_run(
    run: &RunReport,
    explanation: Option<&Explanation>,
    next: Option<&str>,
    style: Style,
) -> String {
    if style.detail == Detail::Quiet {
        return quiet(run, explanation, style.colors);
    }

    let head = head(run, explanation, style);
    let diagnosis = match explanation {
        Some(Explanation { experiments, .. }) if !experiments.is_empty() => {
            explanation_text(experiments, style.width) + "\n"
        }
        _ => String::new(),
    };
    let tail = diagnosis + &tail(run, next, style);

    // The steps get the rows that the head and the tail leave.
    let middle = match explanation {
        _ if style.detail == Detail::Verbose => verbose_body(run, explanation, style),
        Some(explanation) => {
            let used = rows(&head, style.width) + rows(&tail, style.width);
            steps::render(explanation, ROWS_MAX.saturating_sub(used), style.width)
        }
        None => events::brief(run, style.width),
    };
    head + &middle + &state_text(run, explanation, "") + &tail
}

/// The paragraph about the state of the nodes at a violation, if there is one. It is not wrapped.
pub(crate) fn state_text(
    run: &RunReport,
    explanation: Option<&Explanation>,
    indent: &str,
) -> String {
    let lines = run.state_lines(explanation.map(|explanation| explanation.at));
    let text: String = lines.iter().flat_map(|line| [indent, line, "\n"]).collect();
    if text.is_empty() { text } else { text + "\n" }
}

/// The number of rows that a text takes in a terminal with `width` columns. Colours take no room.
#[must_use]
pub fn rows(text: &str, width: usize) -> usize {
    let columns = |line: &str| -> usize {
        // A colour is an escape sequence from `\x1b` to the next `m`.
        let mut parts = line.split('\x1b');
        let first = parts.next().into_iter();
        let others = parts.map(|part| part.split_once('m').map_or(part, |(_, text)| text));
        first.chain(others).map(|part| part.chars().count()).sum()
    };
    text.lines().map(|line| columns(line).div_ceil(width).max(1)).sum()
}

/// The report in one line, and the replay command if the verdict is not as expected.
fn quiet(run: &RunReport, explanation: Option<&Explanation>, colors: ColorMode) -> String {
    let expected = expectation(run);
    let outcome = match (run.verdict, violation(run, explanation)) {
        (RunVerdict::Ok | RunVerdict::Unknown, _) if run.difference.is_some() => {
            "not deterministic".to_owned()
        }
        (RunVerdict::Violation, Some((checker, problem))) => {
            format!("violation of {checker}, {expected}: {problem}")
        }
        (RunVerdict::Ok, _) if !run.caveats.is_empty() && run.as_expected => {
            format!("ok, but {}", run.caveats.join("; "))
        }
        (RunVerdict::Ok, _) => format!("ok, {expected}"),
        _ => format!("unknown, {expected}: {}", first_unknown_reason(run)),
    };

    let outcome = colors.paint(color(run), &one_line(&outcome));
    let mut text = format!("{} seed {}: {outcome}\n", run.scenario, run.seed);
    if !run.as_expected || run.difference.is_some() {
        text += &format!("  replay: {}\n", run.replay);
    }
    text
}

/// The checker and the problem of the violation that the report is about.
fn violation<'a>(
    run: &'a RunReport,
    explanation: Option<&'a Explanation>,
) -> Option<(&'a str, String)> {
    let from_explanation =
        explanation.map(|explanation| (&*explanation.checker, explanation.violation.clone()));
    let first = run.conclusive_violations().next();
    from_explanation.or_else(|| first.map(|found| (&*found.checker, found.message.clone())))
}

fn first_unknown_reason(run: &RunReport) -> String {
    run.unknown_because.first().map_or("no reason is known", String::as_str).to_owned()
}

/// The verdict in one sentence.
pub(crate) fn verdict_line(run: &RunReport, explanation: Option<&Explanation>) -> String {
    let checked = || {
        let operations = match run.operations.total() {
            0 => String::new(),
            total => format!(" over {}", count_of(total, "operation")),
        };
        format!("{} held{operations}", count_of(run.held.len() as u64, "check"))
    };

    one_line(&match (run.verdict, violation(run, explanation), &run.overview.annotations.expect) {
        (RunVerdict::Violation, Some((checker, problem)), _) => {
            let from_explanation =
                explanation.and_then(|explanation| explanation.summary().into_iter().next());
            from_explanation.unwrap_or_else(|| format!("Violation: {problem} ({checker})."))
        }
        _ if run.difference.is_some() => {
            format!("Not deterministic: two runs of seed {} differ.", run.seed)
        }
        (RunVerdict::Ok, _, Expectation::Violation(checker)) => {
            format!("Not as expected: no violation of {checker} was found; {}.", checked())
        }
        (RunVerdict::Ok, ..) if !run.caveats.is_empty() => {
            format!("Ok: {}, but {}.", checked(), run.caveats.join("; "))
        }
        (RunVerdict::Ok, ..) if run.without.is_empty() && run.metrics.lost_writes == Some(0) => {
            format!("Ok: no acknowledged write was lost, and {}.", checked())
        }
        (RunVerdict::Ok, ..) if run.without.is_empty() => format!("Ok: {}.", checked()),
        (RunVerdict::Ok, ..) => format!("Ok: {}, {}.", checked(), expectation(run)),
        _ => format!("Unknown: {}.", first_unknown_reason(run)),
    })
}

/// The verdict, the identity of the run, and the notes.
fn head(run: &RunReport, explanation: Option<&Explanation>, style: Style) -> String {
    format!(
        "{}\n{}  {}\n{}\n",
        style.colors.paint(color(run), &verdict_line(run, explanation)),
        style.colors.paint(TextColor::Bold, &run.scenario),
        run_properties(run, explanation).join(" · "),
        explanation_text(&notes(run, explanation, style), style.width)
    )
}

/// The system, its size, the seed, and all else that identifies a run.
fn run_properties(run: &RunReport, explanation: Option<&Explanation>) -> Vec<String> {
    let cluster = &run.overview.cluster;
    let noun = if run.overview.host().has_client_programs { "server" } else { "node" };
    let mut parts = vec![run.system.clone(), count_of(cluster.size() as u64, noun)];
    parts.push(format!("seed {}", run.seed));
    // Real servers need time to start. Reports count from their first start, and the scenario
    // from the end of this set-up.
    parts.extend(run.setup_ns.map(|end| format!("set-up {}", span(end))));
    parts.extend(run.roles.iter().map(|(role, nodes)| format!("{role} is {}", nodes.join(", "))));

    // An explanation names the patterns that were off.
    if !run.without.is_empty() && explanation.is_none() {
        parts.push(format!("without {}", run.without.join(", ")));
    }

    // By default a scenario should pass, which is not worth saying here. A known failure, or the
    // expectation of a violation, is.
    let is_worth_saying = run.as_expected || run.overview.annotations.expect != Expectation::Ok;
    if run.verdict != RunVerdict::Ok && is_worth_saying {
        parts.push(expectation(run));
    }
    parts
}

/// The sentences that the first line has no room for.
fn notes(run: &RunReport, explanation: Option<&Explanation>, style: Style) -> Vec<String> {
    let mut notes = Vec::new();
    // These reasons explain an unknown verdict. After any other verdict they matter little, and
    // need -v.
    if run.verdict == RunVerdict::Unknown || style.detail == Detail::Verbose {
        // The first line has the first reason, if the verdict is unknown.
        let already_shown = usize::from(run.verdict == RunVerdict::Unknown);
        let others = run.unknown_because.iter().skip(already_shown);
        notes.extend(others.map(|reason| format!("Unknown: {reason}.")));
    } else if let Some(stop) = &run.stopped {
        notes.push(format!("Note: {stop}."));
    }

    if let Some(explanation) = explanation {
        // The first line has the violation already, if that is the verdict.
        let already_shown = usize::from(run.verdict == RunVerdict::Violation);
        notes.extend(explanation.summary().into_iter().skip(already_shown));
    }
    if run.verdict == RunVerdict::Unknown {
        notes.extend(run.caveats.iter().map(|caveat| format!("Note: {caveat}.")));
    }

    if style.detail == Detail::Verbose {
        for ViolationReport { checker, message, status, .. } in
            run.violations.iter().chain(&run.withdrawn)
        {
            match status {
                ViolationStatus::Counts => {}
                ViolationStatus::Known(name) => {
                    notes.push(format!("Known as {name}: {message} ({checker})."));
                }
                ViolationStatus::Excused(why) => {
                    notes.push(format!("Excused ({why}): {message} ({checker})."));
                }
            }
        }
    }

    notes.extend(run.earlier_known_notice());
    notes.extend(violation(run, explanation).and_then(|(checker, _)| also_violated(run, checker)));
    notes
}

/// The timeline, the metrics, and the commands.
fn tail(run: &RunReport, next: Option<&str>, style: Style) -> String {
    let text = timeline::render(&run.overview, run.virtual_ns, style);
    let mut page = Page { text, colors: style.colors, width: style.width };
    let is_verbose = style.detail == Detail::Verbose;

    programs::symptoms(run, is_verbose, &mut page);
    notices::of_run(run, is_verbose, &mut page);
    if run.verdict != RunVerdict::Violation && !is_verbose {
        metrics::summary(&run.metrics, &mut page);
    }
    programs::figures(run, &mut page);
    if is_verbose {
        numbers::render(run, &mut page);
    } else {
        programs::unreached_coverage_points(run, &mut page);
    }

    if run.verdict == RunVerdict::Ok && !run.exposure.faults.is_empty() {
        page.wrapped_field("Survived", &run.exposure.injected());
        // The events above show who has led, so do not mention a missing change of leader.
        let exposure = Exposure { leader_changes: None, ..run.exposure.clone() };
        page.wrapped_line(&exposure.untested());
    }
    if run.verdict != RunVerdict::Violation || is_verbose {
        page.wrapped_field("Not checked", run.overview.unchecked_property().unwrap_or_default());
    }

    // After a violation, the next command has all options of the run.
    if run.verdict != RunVerdict::Violation || is_verbose || next.is_none() {
        page.field("Replay", &run.replay);
    }
    if let Some(next) = next {
        page.field("Next", &page.colors.paint(TextColor::Bold, next));
    }
    page.text
}

/// The whole explanation, the scenario, and all that happened in each phase.
fn verbose_body(run: &RunReport, explanation: Option<&Explanation>, style: Style) -> String {
    let mut text = explanation.map_or_else(String::new, |explanation| {
        steps::render(explanation, usize::MAX, style.width)
    });

    // A scenario describes the run that it expects, which is not this one.
    let is_ablated = !run.without.is_empty() && !run.as_expected;
    let label = if is_ablated { "The scenario expects this: " } else { "" };
    if !run.overview.about.is_empty() {
        text += &wrapped(&format!("{label}{}", run.overview.about), style.width).join("\n");
        text += "\n\n";
    }

    text += &chaos::drawn(run, style.width);
    events::by_phase(run, style, &mut text);
    text
}

/// The colour of the verdict.
const fn color(run: &RunReport) -> TextColor {
    match (run.as_expected, run.verdict) {
        _ if run.difference.is_some() => TextColor::Red,
        (true, _) => TextColor::Green,
        (false, RunVerdict::Unknown) => TextColor::Yellow,
        (false, _) => TextColor::Red,
    }
}

/// Compares the verdict with the one that the scenario expects, and names the patterns that were
/// off where that matters.
pub(super) fn expectation(run: &RunReport) -> String {
    match (&run.overview.annotations.expect, run.as_expected) {
        (_, true) if run.verdict == RunVerdict::Ok && !run.without.is_empty() => {
            let off = run.without.join(" and ");
            let (is, it) = if run.without.len() == 1 { ("is", "it") } else { ("are", "them") };
            format!("though {off} {is} off: this run did not need {it}. Try other seeds and faults")
        }
        (_, true) if !run.known.is_empty() => format!("known as {}", comma_list(&run.known)),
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
    let digits = nanos * 10_u64.pow(decimals) / size;
    metrics::decimal(digits, decimals as usize) + unit
}

/// A time in seconds, to the millisecond.
pub(super) fn precise(at: Instant) -> String {
    let millis = at.as_nanos() / 1_000_000;
    format!("{}.{:03}s", millis / 1_000, millis % 1_000)
}

#[cfg(test)]
mod tests;
