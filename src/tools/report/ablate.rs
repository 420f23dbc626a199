//! The report of paired runs, and its text: a row for each pattern that was switched off, with its
//! naive replacement and the command that shows the violation.
//!
//! Each row *pairs* runs of one scenario: those with the pattern must pass, and one without it must
//! fail.

use elara_base::primitives::sorted::SortedSet;
use serde::Serialize;

use crate::text::{
    ColorMode, Detail, Style, TextColor, count_of, with_thousands_separators, wrapped,
};

/// All paired runs: the JSON document of `elara ablate`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct AblationReport {
    /// The version of elara.
    pub elara: String,
    /// One row for each entry of a scenario's `ablations`.
    pub rows: Vec<AblationRow>,
    /// Whether it was interrupted, so that rows are missing.
    pub interrupted: bool,
    /// Whether all rows are present and as expected.
    pub as_expected: bool,
    /// The duration, in nanoseconds. The only field that differs between identical runs.
    pub wall_ns: u64,
}

/// The result of one paired run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct AblationRow {
    /// The pattern; the first one if several are off.
    pub pattern: String,
    /// The system's name.
    pub system: String,
    /// The scenario's name.
    pub scenario: String,
    /// The patterns that are off.
    pub off: Vec<String>,
    /// The naive design that replaces them.
    pub naive: String,
    /// The checkers of which one must find a violation.
    pub violates: Vec<String>,
    /// The maximal number of seeds to try with the patterns off.
    pub within_seeds: u64,
    /// The runs with every pattern on.
    pub on: RunsWithPattern,
    /// The first violation by one of these checkers with the patterns off; `None` if none was
    /// found.
    pub off_result: Option<RunWithoutPattern>,
    /// Other checkers that found violations with the patterns off.
    pub also: SortedSet<String>,
    /// Whether every run with all patterns was ok, and a violation was found without these.
    pub as_expected: bool,
}

/// The runs with every pattern on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct RunsWithPattern {
    /// The number of runs.
    pub runs: u64,
    /// Runs with a violation.
    pub violations: u64,
    /// Runs with an unknown verdict.
    pub unknown: u64,
    /// Seeds whose repeated run was different.
    pub not_deterministic: Vec<u64>,
    /// The first problem; empty if there is none.
    pub problem: String,
}

/// The run that shows what a pattern prevents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct RunWithoutPattern {
    /// The number of runs until it was found.
    pub runs_to_find: u64,
    /// Its seed.
    pub seed: u64,
    /// The checker that found the violation.
    pub checker: String,
    /// The violation, in one sentence.
    pub message: String,
    /// The command that repeats it; empty if there is none.
    pub replay: String,
    /// How its repetition has differed, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub difference: Option<String>,
}

/// The report of paired runs.
#[must_use]
pub fn render(report: &AblationReport, style: Style) -> String {
    if style.detail == Detail::Quiet {
        let mut text = String::new();
        for row in report.rows.iter().filter(|row| !row.as_expected) {
            text +=
                &format!("{} in {}\n{}", row.off.join(", "), row.scenario, problems(row, style));
        }
        return text + &format!("{}\n", outcome(report, style.colors));
    }

    table(&report.rows, style) + &format!("{}\n", outcome(report, style.colors))
}

fn table(rows: &[AblationRow], style: Style) -> String {
    let off = |row: &AblationRow| row.off.join(", ");
    let column_width = |name: &str, lengths: &mut dyn Iterator<Item = usize>| {
        lengths.max().unwrap_or(0).max(name.len())
    };
    let pattern_width = column_width("pattern", &mut rows.iter().map(|row| off(row).len()));
    let system_width = column_width("system", &mut rows.iter().map(|row| row.system.len()));
    let result_width =
        column_width("with it", &mut rows.iter().map(|row| result_with_pattern(row).len()));

    let header = format!(
        "{:<pattern_width$}  {:<system_width$}  {:<result_width$}  without it",
        "pattern", "system", "with it"
    );
    let mut text = format!("{}\n", style.colors.paint(TextColor::Bold, &header));

    for (index, row) in rows.iter().enumerate() {
        // The naive replacement is not repeated for the same pattern in another scenario.
        let previous = index.checked_sub(1).map(|previous| &rows[previous]);
        let is_repeated = previous
            .is_some_and(|previous| previous.off == row.off && previous.system == row.system);
        if index > 0 && !is_repeated {
            text.push('\n');
        }

        let name = style.colors.paint(TextColor::Bold, &format!("{:<pattern_width$}", off(row)));
        let is_clean = row.on.problem.is_empty();
        let on = paint_result(
            &format!("{:<result_width$}", result_with_pattern(row)),
            is_clean,
            style.colors,
        );
        let off =
            paint_result(&result_without_pattern(row), row.off_result.is_some(), style.colors);
        text += &format!("{name}  {:<system_width$}  {on}  {off}\n", row.system);

        if !is_repeated {
            text += &naive_design(row, style);
        }
        text += &replay(row, style);
        text += &problems(row, style);
    }
    text + "\n"
}

fn paint_result(text: &str, is_good: bool, colors: ColorMode) -> String {
    colors.paint(if is_good { TextColor::Green } else { TextColor::Red }, text)
}

/// The result of the runs with all patterns. A problem without a violation or an unknown verdict
/// can only be that two runs differed.
fn result_with_pattern(row: &AblationRow) -> String {
    let on = &row.on;
    let runs = with_thousands_separators(on.runs);
    if on.violations > 0 {
        format!("{} of {runs} fail", with_thousands_separators(on.violations))
    } else if on.unknown > 0 {
        format!("{} of {runs} unknown", with_thousands_separators(on.unknown))
    } else if on.problem.is_empty() {
        format!("{runs} ok")
    } else {
        "not deterministic".to_owned()
    }
}

fn result_without_pattern(row: &AblationRow) -> String {
    match &row.off_result {
        Some(found) => {
            format!("{} breaks after {}", found.checker, count_of(found.runs_to_find, "run"))
        }
        None => format!("nothing breaks in {}", count_of(row.within_seeds, "run")),
    }
}

/// The naive replacement of the pattern: the first sentence of its description, or all of it if the
/// report is verbose.
fn naive_design(row: &AblationRow, style: Style) -> String {
    let text = match style.detail {
        Detail::Verbose => &row.naive,
        _ => row.naive.split_inclusive(". ").next().unwrap_or_default(),
    };
    indented(text, TextColor::Dim, style)
}

/// The command that shows the violation, after its message if the report is verbose.
fn replay(row: &AblationRow, style: Style) -> String {
    let Some(found) = &row.off_result else { return String::new() };
    let message = match style.detail {
        Detail::Verbose => indented(&found.message, TextColor::Dim, style),
        _ => String::new(),
    };
    message + &format!("  {}\n", found.replay)
}

fn indented(text: &str, color: TextColor, style: Style) -> String {
    let mut lines = String::new();
    for line in wrapped(text, style.width - 2) {
        lines += &format!("  {}\n", style.colors.paint(color, &line));
    }
    lines
}

/// The problems of a row; empty if all is as expected.
fn problems(row: &AblationRow, style: Style) -> String {
    let mut problems = Vec::new();
    if !row.on.problem.is_empty() {
        problems.push(format!("With every pattern on, {}", row.on.problem));
    }
    if let Some(off) = &row.off_result {
        problems.extend(off.difference.clone());
    }

    if row.off_result.is_none() {
        let mut missing = format!("Expected a violation of {}", row.violates.join(" or "));
        if !row.also.is_empty() {
            let also: Vec<&str> = row.also.iter().map(String::as_str).collect();
            missing += &format!("; found {} instead", also.join(", "));
        }
        problems.push(missing);
    }

    problems.iter().map(|problem| indented(problem, TextColor::Red, style)).collect()
}

fn outcome(report: &AblationReport, colors: ColorMode) -> String {
    let rows = report.rows.len();
    let unexpected = report.rows.iter().filter(|row| !row.as_expected).count();
    let all = count_of(rows as u64, "experiment");

    if unexpected > 0 {
        let text =
            format!("Failed: {unexpected} of {all} did not show that the pattern is needed.");
        colors.paint(TextColor::Red, &text)
    } else if report.interrupted {
        let text = format!("Interrupted after {all}. So far, each pattern was needed.");
        colors.paint(TextColor::Yellow, &text)
    } else {
        colors.paint(TextColor::Green, &format!("Ok: each pattern is needed ({all})."))
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;
    use crate::sample;

    #[test]
    fn each_row_has_the_violation_and_the_command_that_repeats_it() {
        let text = render(&sample::ablation(), Style::default());
        expect_file!["golden/ablate.txt"].assert_eq(&text);
    }

    #[test]
    fn a_pattern_in_two_scenarios_is_explained_once() {
        let mut report = sample::ablation();
        report.rows[1] = AblationRow { scenario: "coast".into(), ..report.rows[0].clone() };
        let text = render(&report, Style::default());
        assert_eq!(text.matches("majority-quorum  raft-kv").count(), 2, "{text}");
        assert_eq!(text.matches("A node needs a majority").count(), 1, "{text}");
    }

    #[test]
    fn a_quiet_report_has_only_unexpected_rows() {
        let style = Style { detail: Detail::Quiet, ..Style::default() };
        let mut report = sample::ablation();
        let text = render(&report, style);
        assert!(
            !text.contains("majority-quorum") && text.contains("pre-vote in coast\n"),
            "{text}"
        );

        report.rows.truncate(1);
        assert_eq!(render(&report, style), "Ok: each pattern is needed (1 experiment).\n");

        report.interrupted = true;
        let interrupted = "Interrupted after 1 experiment. So far, each pattern was needed.\n";
        assert_eq!(render(&report, style), interrupted);
    }
}
