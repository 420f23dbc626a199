//! The report of a crash test as text. The first line has the verdict and the coverage. Each
//! mistake follows, with the explanation of one state that shows it, and the command that replays
//! that state.

pub mod page;

use elara_base::primitives::printable::printable_line;
use elara_crash_test::report::{CrashReport, FailureGroup};
use elara_run::report::RunVerdict;

use crate::text::{Detail, Page, Style, TextColor, count_of, one_line};

/// The maximal number of mistakes, and of things at risk, in a report that is not verbose.
const LISTED_MAX: usize = 20;
/// The maximal number of characters that are shown of a line of the check, and of the tested
/// command.
const QUOTED_MAX: usize = 200;

/// The commands that the report suggests to the reader.
#[derive(Clone, Debug, Default)]
pub struct CrashAdvice {
    /// The one that runs the check on the exported folder, without elara.
    pub native: Option<String>,
    /// The one that the reader most likely wants next.
    pub next: Option<String>,
}

/// The report of a crash test.
#[must_use]
pub fn render(report: &CrashReport, advice: &CrashAdvice, style: Style) -> String {
    let color = match report.verdict() {
        RunVerdict::Violation => TextColor::Red,
        RunVerdict::Ok if report.at_risk.as_ref().is_none_or(Vec::is_empty) => TextColor::Green,
        RunVerdict::Ok | RunVerdict::Unknown => TextColor::Yellow,
    };

    let text = format!("{}\n", style.colors.paint(color, &verdict_line(report)));
    let mut page = Page { text, colors: style.colors, width: style.width };
    if style.detail == Detail::Quiet {
        let replay = report.groups.first().map(|first| format!("  replay: {}\n", first.replay));
        let native = advice.native.as_ref().map(|native| format!("  natively: {native}\n"));
        return [Some(page.text), replay, native].into_iter().flatten().collect();
    }

    let name = style.colors.paint(TextColor::Bold, &subject(report));
    page.text += &format!("{name}  {}\n", conditions(report));
    let listed = if style.detail == Detail::Verbose { usize::MAX } else { LISTED_MAX };
    list("At risk", report.at_risk.as_deref().unwrap_or_default(), listed, &mut page);
    // The first line has the first doubt, unless a state has failed.
    let doubts_shown = usize::from(report.groups.is_empty());
    let doubts = report.doubts.get(doubts_shown..);
    list("Unknown", doubts.unwrap_or_default(), listed, &mut page);
    list("Known", &known(report), listed, &mut page);
    list("Note", &report.remarks, listed, &mut page);

    for (index, group) in report.groups.iter().take(listed).enumerate() {
        mistake(index + 1, group, &mut page);
    }
    if report.groups.len() > listed {
        page.line(&format!("and {} more (-v lists all)", report.groups.len() - listed));
    }

    if advice.native.is_some() || advice.next.is_some() {
        page.text.push('\n');
    }
    for (name, command) in [("Natively", &advice.native), ("Next", &advice.next)] {
        if let Some(command) = command {
            page.field(name, &style.colors.paint(TextColor::Bold, command));
        }
    }
    page.text
}

/// The operations of a run, each with the number by which options name it.
#[must_use]
pub fn render_operations(operations: &[String]) -> String {
    let width = operations.len().to_string().len();
    let line = |(index, operation): (usize, &String)| {
        format!("{:>width$} {}\n", index + 1, safe(operation))
    };
    operations.iter().enumerate().map(line).collect()
}

/// The verdict and the coverage, in one line.
pub(crate) fn verdict_line(report: &CrashReport) -> String {
    let finding = finding(report);
    let coverage = report.coverage();
    match report.verdict() {
        RunVerdict::Violation => format!("Violation: {finding} ({coverage})."),
        RunVerdict::Unknown if report.points.of == 0 => format!("Unknown: {finding}"),
        RunVerdict::Unknown => format!("Unknown ({coverage}): {finding}"),
        RunVerdict::Ok if report.at_risk.is_some() => format!("Not checked: {finding}."),
        RunVerdict::Ok => format!("Ok: {finding} ({coverage})."),
    }
}

/// The result in a few words; a doubt is a whole sentence.
fn finding(report: &CrashReport) -> String {
    // Without a check, a crash point is only tested if the user has chosen it.
    let failure =
        if report.points.tested == 0 { "a power failure at the end" } else { "this power failure" };
    match (&report.groups[..], report.doubts.first(), report.at_risk.as_deref()) {
        ([only], ..) => only.finding.mistake.name().to_owned(),
        ([_, _, ..], ..) => count_of(report.groups.len() as u64, "mistake"),
        ([], Some(doubt), _) => safe(&one_line(doubt)),
        ([], None, Some([])) => format!("{failure} would lose nothing"),
        ([], None, Some(_)) => format!("{failure} could lose data"),
        ([], None, None) if !report.known.is_empty() => {
            format!("no new mistake, and {}", count_of(report.known.len() as u64, "known one"))
        }
        ([], None, None) if report.states == 1 => "the state passed the check".to_owned(),
        ([], None, None) if report.untried_states == Some(0) && report.further_states == 0 => {
            "every state passed the check".to_owned()
        }
        ([], None, None) => "each state that was tried passed the check".to_owned(),
    }
}

pub(crate) fn subject(report: &CrashReport) -> String {
    printable_line(&one_line(&report.subject), QUOTED_MAX)
}

/// The file system and the shard.
pub(crate) fn conditions(report: &CrashReport) -> String {
    let shard = report.shard.map(|shard| format!(" · shard {shard}"));
    format!("on {}{}", report.file_system.name(), shard.unwrap_or_default())
}

/// One sentence for each known mistake.
pub(crate) fn known(report: &CrashReport) -> Vec<String> {
    report
        .known
        .iter()
        .map(|group| format!("{}. {}", group.summary(), group.finding.conclusion))
        .collect()
}

/// The sentences about a mistake: those before the output of the check, and those after it. The
/// latter begin with the conclusion.
pub(crate) fn sentences(group: &FailureGroup) -> (Vec<String>, Vec<String>) {
    let mut before: Vec<String> = group.finding.lines().iter().map(|line| safe(line)).collect();
    before.extend(group.spread().map(|spread| safe(&spread)));
    let after = before.split_off(group.finding.explanation.len() + 1);
    (before, after)
}

/// The last lines of the check.
pub(crate) fn check_output(group: &FailureGroup) -> impl Iterator<Item = String> {
    group.finding.complaint.output.iter().map(|line| printable_line(line, QUOTED_MAX))
}

/// Makes a sentence printable. Sentences quote file names and the output of programs, which must
/// not send escape sequences to the terminal.
pub(crate) fn safe(text: &str) -> String {
    printable_line(text, usize::MAX)
}

fn mistake(number: usize, group: &FailureGroup, page: &mut Page) {
    page.text.push('\n');
    page.field(&format!("Mistake {number}"), &page.colors.paint(TextColor::Red, &group.summary()));

    let (before, after) = sentences(group);
    for sentence in &before {
        page.wrapped_line(sentence);
    }
    for line in check_output(group) {
        page.line(&page.colors.paint(TextColor::Dim, format!("  | {line}").trim_end()));
    }
    for sentence in &after {
        page.wrapped_line(sentence);
    }

    page.field("Replay", &group.replay);
}

/// Adds a field with at most `listed` sentences, and counts the others.
fn list(name: &str, sentences: &[String], listed: usize, page: &mut Page) {
    for (index, sentence) in sentences.iter().take(listed).enumerate() {
        page.wrapped_field(if index == 0 { name } else { "" }, &safe(sentence));
    }
    if sentences.len() > listed {
        page.line(&format!("and {} more (-v lists all)", sentences.len() - listed));
    }
}
