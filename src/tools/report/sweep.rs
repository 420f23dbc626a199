//! The report of a sweep as text. The first line is the verdict. After a failure comes one example
//! with the command that replays it, and otherwise what the runs have been through. A verbose
//! report has all counts, and every group of failures.
//!
//! A *sweep* runs one scenario with many seeds. Its failures are grouped by *cause*, and each group
//! has one example. *Remembered* seeds are run first, even if they are outside the range. A
//! *setting* is one combination of the values of `--vary`.

mod brief;
pub(crate) mod distributions;

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use elara_explore::causes::{CauseReport, SAMPLE_SIZE, Shown, group_of, may_belong};
use elara_explore::failure::Failure;
use elara_explore::judgement::{Headline, Judgement, judge_all};
use elara_explore::summary::{Stopped, SweepReport};

use crate::metrics;
use crate::shrink::explanation_text;
use crate::text::{
    Detail, Page, Style, TextColor, comma_list, count_of, notices, numbers, one_line, span,
    with_thousands_separators, wrapped,
};

/// The maximal number of listed causes, of listed failures of one cause, and of listed reasons for
/// unknown verdicts.
const LISTED_MAX: usize = 20;

/// The examples that [`render`] shows with this detail. A sweep need not explain the others.
#[must_use]
pub const fn shown(detail: Detail) -> Shown {
    match detail {
        Detail::Quiet => Shown::Worst(1),
        Detail::Normal => Shown::Worst(1 + brief::OTHERS_MAX),
        Detail::Verbose => Shown::All,
    }
}

/// The examples of each setting that [`render_settings`] shows with this detail.
#[must_use]
pub const fn shown_of_settings(detail: Detail) -> Shown {
    match detail {
        Detail::Quiet | Detail::Normal => shown(Detail::Quiet),
        Detail::Verbose => shown(Detail::Verbose),
    }
}

/// The report of one sweep.
#[must_use]
pub fn render(sweep: &SweepReport, style: Style) -> String {
    let mut page = Page { text: String::new(), colors: style.colors, width: style.width };
    if style.detail == Detail::Quiet {
        page.text = format!("{} seeds {}: {}\n", sweep.title(), sweep.seeds, outcome(sweep, style));
        for sentence in &sweep.searches_off {
            page.text += &format!("  {sentence}\n");
        }
        if let Some(worst) = sweep.causes.first() {
            page.text += &format!("  {}\n", worst.replay_lines().join("\n  "));
        }
        return page.text;
    }

    page.text = format!("{}\n", outcome(sweep, style));
    title(&sweep.title(), sweep, &mut page);
    searches_off([sweep], &mut page);
    if style.detail != Detail::Verbose {
        brief::render(sweep, &mut page);
        return page.text;
    }

    runs(sweep, &mut page);
    for (label, text) in sweep.exposure.summary(&sweep.not_tested) {
        // The table of faults follows.
        page.wrapped_field(if label == "Faults" { "In all" } else { label }, &text);
    }
    table("Faults", &sweep.faults, &mut page);
    table("Held back", &sweep.held_back, &mut page);
    table("Coverage", &sweep.coverage, &mut page);
    if !sweep.never_reached.is_empty() {
        let missing = format!("never reached: {}", comma_list(&sweep.never_reached));
        for line in wrapped(&missing, page.value_width()) {
            page.line(&page.colors.paint(TextColor::Yellow, &line));
        }
    }

    checkers(sweep, &mut page);
    let shown = distributions::all_metrics(slice::from_ref(sweep));
    page.field_lines("Metrics", &metrics::aligned(&distributions::cells(sweep, &shown)));
    notices::of_sweep(sweep, &mut page);
    unknown_reasons(sweep, &mut page);
    failures(sweep, style, &mut page);

    if let Some(usage) = &sweep.usage {
        numbers::processor(usage, &mut page);
    }
    let virtual_time = span(sweep.virtual_ns);
    let events = with_thousands_separators(sweep.events);
    let wall = span(sweep.wall_ns);
    page.field("Sweep", &format!("{virtual_time} of virtual time in {wall}, {events} events"));
    page.text
}

/// The report of the settings of one scenario: the verdict, a row for each, and their problems.
#[must_use]
pub fn render_settings(sweeps: &[SweepReport], columns: &[String], style: Style) -> String {
    let render_each = |detail| -> String {
        sweeps.iter().map(|sweep| render(sweep, Style { detail, ..style })).collect()
    };
    let first = match sweeps.first() {
        Some(first) if style.detail != Detail::Quiet => first,
        _ => return render_each(Detail::Quiet),
    };

    let (judgement, headline) = judge_all(sweeps, "setting");
    let text = style.colors.paint(color(&judgement, &headline), &headline.sentence()) + "\n";
    let mut page = Page { text, colors: style.colors, width: style.width };
    title(&first.scenario, first, &mut page);
    page.wrapped_field("Varied", &distributions::varied_paths(first));
    searches_off(sweeps, &mut page);
    page.text += &format!("\n{}", distributions::settings_table(sweeps, columns, style.width));
    if style.detail == Detail::Verbose {
        return page.text + &render_each(Detail::Verbose);
    }

    let is_clean = |sweep: &SweepReport| {
        sweep.as_expected()
            && sweep.unknown == 0
            && sweep.known.is_empty()
            && sweep.caveats.is_empty()
            && sweep.exposure.failing_commands().next().is_none()
    };
    for sweep in sweeps.iter().filter(|sweep| !is_clean(sweep)) {
        page.text += &render(sweep, Style { detail: Detail::Quiet, ..style });
        unknown_reasons(sweep, &mut page);
    }
    if sweeps.iter().all(is_clean) {
        page.wrapped_field("Next", "-v shows all metrics, and --csv FILE writes those of each run");
    }
    page.text
}

/// Says which kinds of search the settings have ruled out in any of these sweeps.
fn searches_off<'a>(sweeps: impl IntoIterator<Item = &'a SweepReport>, page: &mut Page) {
    let all = sweeps.into_iter().flat_map(|sweep| &sweep.searches_off);
    for sentence in all.collect::<BTreeSet<_>>() {
        page.wrapped_field("Search", sentence);
    }
}

fn title(name: &str, sweep: &SweepReport, page: &mut Page) {
    let name = page.colors.paint(TextColor::Bold, name);
    page.text += &format!("{name}  {}\n", properties(sweep).join(" · "));
}

/// The system, the seeds, and all else that identifies a sweep of a scenario.
pub(crate) fn properties(sweep: &SweepReport) -> Vec<String> {
    let mut parts = vec![sweep.system.clone(), format!("seeds {}", sweep.seeds)];
    if let Some(shard) = sweep.shard {
        parts.push(format!("shard {shard}"));
    }
    if !sweep.without.is_empty() {
        parts.push(format!("without {}", sweep.without.join(", ")));
    }
    parts
}

/// The number of runs, and their numbers by verdict.
pub(crate) fn run_counts(sweep: &SweepReport) -> String {
    let [runs, ok, unknown] = [sweep.runs, sweep.ok, sweep.unknown].map(with_thousands_separators);
    format!("{runs}: {ok} ok, {}, {unknown} unknown", count_of(sweep.violations, "violation"))
}

/// A line for each known failure, and one for the remembered seeds if there are any.
pub(crate) fn known_and_remembered(sweep: &SweepReport) -> Vec<String> {
    let known =
        |(name, runs): (_, &u64)| format!("known failure in {}: {name}", count_of(*runs, "run"));
    let mut lines: Vec<String> = sweep.known.iter().map(known).collect();

    if sweep.remembered.runs > 0 {
        let [runs, failures] =
            [sweep.remembered.runs, sweep.remembered.failures].map(with_thousands_separators);
        lines.push(format!("{runs} remembered seeds ran first: {failures} failed"));
    }
    lines
}

/// Says why the sweep has not run all its seeds, if it has not.
pub(crate) fn early_stop(sweep: &SweepReport) -> Option<String> {
    let reason = match sweep.stopped? {
        Stopped::Time => "the time is up",
        Stopped::Interrupted => "interrupted",
        Stopped::Setup => "no set-up has succeeded",
        Stopped::EmptyShard => "a shard has no runs",
        Stopped::Error => "a seed could not be run",
        Stopped::MaxFailures => "--max-failures is reached",
    };
    Some(format!("stopped early: {reason}"))
}

/// Adds the field `Runs`: the counts by verdict, and any known failures, remembered seeds, runs
/// that did not repeat, and early stop.
fn runs(sweep: &SweepReport, page: &mut Page) {
    page.field("Runs", &run_counts(sweep));
    for line in known_and_remembered(sweep) {
        page.wrapped_line(&line);
    }

    if sweep.not_deterministic.is_empty() && sweep.run_twice > 0 {
        page.line(&format!("{} repeated: identical", count_of(sweep.run_twice, "run")));
    } else if !sweep.not_deterministic.is_empty() {
        let seeds = comma_list(sweep.not_deterministic.iter().take(LISTED_MAX));
        let different = format!("not deterministic: seeds {seeds}");
        page.line(&page.colors.paint(TextColor::Red, &different));
        if let Some((seed, difference)) = sweep.differences.first_key_value() {
            format!("seed {seed}: {difference}").lines().for_each(|line| page.line(line));
        }
    }

    if let Some(stop) = early_stop(sweep) {
        page.line(&page.colors.paint(TextColor::Yellow, &stop));
    }
}

/// The number of runs for each entry.
fn table(name: &str, counts: &BTreeMap<String, u64>, page: &mut Page) {
    let width = counts.keys().map(String::len).max().unwrap_or(0);
    page.field(name, if counts.is_empty() { "none" } else { "number of runs" });
    for (entry, runs) in counts {
        page.line(&format!("  {entry:<width$} {:>9}", with_thousands_separators(*runs)));
    }
}

fn unknown_reasons(sweep: &SweepReport, page: &mut Page) {
    for (index, (reason, occurrences)) in sweep.unknown_because.iter().take(LISTED_MAX).enumerate()
    {
        let runs = with_thousands_separators(occurrences.runs);
        let text = format!("{reason} (runs: {runs}, first seed: {})", occurrences.first_seed);
        page.wrapped_field(if index == 0 { "Unknown" } else { "" }, &text);
    }

    let reasons = sweep.unknown_because.len();
    if reasons > LISTED_MAX {
        page.line(&format!("and {} more reasons", reasons - LISTED_MAX));
    }
}

/// The verdicts of each checker.
fn checkers(sweep: &SweepReport, page: &mut Page) {
    page.field("Checkers", if sweep.checkers.is_empty() { "none" } else { "number of runs" });
    for (checker, runs) in &sweep.checkers {
        let vacuous = format!("nothing to check: {}", runs.why.as_deref().unwrap_or_default());
        let verdicts =
            [(runs.held, "held"), (runs.failed, "failed"), (runs.nothing_to_check, &vacuous)];
        let verdicts = verdicts.iter().filter(|(runs, _)| *runs > 0);
        let verdicts = verdicts
            .map(|(runs, verdict)| format!("{} {verdict}", with_thousands_separators(*runs)));
        indented(&format!("{checker}: {}", comma_list(verdicts)), page);
    }
}

/// Adds the field `Failures`: for each cause its explanation, its replay commands and its other
/// seeds.
fn failures(sweep: &SweepReport, style: Style, page: &mut Page) {
    for (index, group) in sweep.causes.iter().take(LISTED_MAX).enumerate() {
        let CauseReport { runs, example, first_broken, .. } = group;
        let name = if index == 0 { "Failures" } else { "" };
        let such_as = if *runs == 1 { "" } else { "; for example" };
        let count = count_of(*runs, "run");
        let needs = group.needs();
        page.wrapped_field(name, &format!("{count}{such_as}{needs}: {}", group.headline()));

        if let [_headline, explanation @ ..] = &group.explanation[..]
            && !explanation.is_empty()
        {
            for line in explanation_text(explanation, page.value_width() - 2).lines() {
                page.line(&format!("  {line}"));
            }
        } else {
            if let Some(rule) = first_broken {
                indented(&format!("broken rule: {rule}"), page);
            }
            indented(&group.diagnosis.join(" "), page);
            if let Some(stop) = &example.stopped {
                indented(&stop.to_string(), page);
            }
        }

        if let Some(shrunk) = &group.shrunk {
            page.line(&format!("  {}", style.colors.paint(TextColor::Bold, shrunk)));
        }
        // The lines above describe a shrunk run, so say that the next command replays the original.
        if group.shrunk.is_some() || example.needs.is_some() && !example.faults.is_empty() {
            indented("The original run:", page);
        }
        page.line(&format!("  {}", style.colors.paint(TextColor::Bold, &example.replay)));
        if let Some(file) = &example.file {
            page.line(&format!("  recorded in {file}"));
        }
        other_failures(sweep, group, page);
    }

    unshrunk(sweep, page);
    if sweep.causes.len() > LISTED_MAX {
        let more = sweep.causes.len() - LISTED_MAX;
        page.line(&format!("and {more} more causes (--format json lists all)"));
    }
}

/// Counts the failures that were grouped without being shrunk, and names one that fits no group.
fn unshrunk(sweep: &SweepReport, page: &mut Page) {
    // Only a failure in a sample has `needs`: the classes of faults that remained after shrinking.
    let mut others = sweep
        .failures
        .iter()
        .filter(|failure| failure.needs.is_none() && !failure.faults.is_empty());
    let count = others.clone().count();
    if count == 0 || sweep.failures.iter().all(|failure| failure.needs.is_none()) {
        return;
    }

    let runs = count_of(count as u64, "run");
    page.wrapped_line(&format!(
        "Not shrunk: {runs}; a sweep shrinks {SAMPLE_SIZE} for each broken rule."
    ));

    let fits =
        |failure: &Failure| sweep.causes.iter().any(|group| may_belong(failure, &group.example));
    if let Some(Failure { seed, .. }) = others.find(|failure| !fits(failure)) {
        page.wrapped_line(&format!(
            "Seed {seed} lacks the faults of each example, so it may have another bug."
        ));
    }
}

/// The failures of a cause besides its example, each with the checkers that found violations.
fn other_failures(sweep: &SweepReport, group: &CauseReport, page: &mut Page) {
    let position = |failure| group_of(failure, sweep.causes.iter().map(|other| &other.example));
    let own = position(&group.example);
    let seed = group.example.seed;
    let others =
        sweep.failures.iter().filter(|failure| failure.seed != seed && position(failure) == own);
    for failure in others.take(LISTED_MAX) {
        let checkers = comma_list([&failure.checker].into_iter().chain(&failure.also));
        indented(&format!("seed {}: {checkers}", failure.seed), page);
    }

    let more = (group.runs - 1).saturating_sub(LISTED_MAX as u64);
    if more > 0 {
        page.line(&format!(
            "  and {} more (--format json lists all)",
            with_thousands_separators(more)
        ));
    }
}

/// Adds a text that belongs to the line above it.
fn indented(text: &str, page: &mut Page) {
    for line in wrapped(text, page.value_width() - 2) {
        page.line(&format!("  {line}"));
    }
}

/// The verdict of a sweep in one coloured line. A quiet report has no other place for its example.
fn outcome(sweep: &SweepReport, style: Style) -> String {
    let judgement = sweep.judgement();
    let headline = sweep.headline();
    let text = match (style.detail, sweep.causes.first()) {
        (Detail::Quiet, Some(worst)) if judgement == Judgement::Violation => {
            let such_as = if sweep.failures.len() == 1 { "" } else { "; for example" };
            format!("{}{such_as}: {}", sweep.failure_count(), one_line(&worst.headline()))
        }
        (Detail::Quiet, _) => headline.text.clone(),
        _ => headline.sentence(),
    };
    style.colors.paint(color(&judgement, &headline), &text)
}

const fn color(judgement: &Judgement, headline: &Headline) -> TextColor {
    match judgement {
        Judgement::Ok if !headline.has_caveat => TextColor::Green,
        Judgement::Ok | Judgement::Unknown(_) => TextColor::Yellow,
        Judgement::Violation | Judgement::NotDeterministic => TextColor::Red,
    }
}

#[cfg(test)]
mod tests {
    use elara_explore::failure_text::FailureText;
    use expect_test::expect_file;

    use super::*;
    use crate::sample;

    #[test]
    fn the_report_summarises_all_runs() {
        let text = render(&sample::sweep(), Style::default());
        expect_file!["golden/sweep.txt"].assert_eq(&text);
    }

    #[test]
    fn each_cause_has_one_example_and_a_verbose_report_lists_the_other_failures() {
        let mut sweep = sample::sweep();
        let failure = |seed: u64| Failure {
            seed,
            checker: "at-most-once".into(),
            cause: if seed < 25 { "twice".into() } else { format!("cause {seed}") },
            replay: format!("run {seed}"),
            ..Failure::default()
        };
        sweep.failures = (1..=50).map(failure).collect();
        let cause = |runs, seed| CauseReport::new(runs, failure(seed), FailureText::default());
        sweep.causes =
            [cause(24, 1)].into_iter().chain((25..=50).map(|seed| cause(1, seed))).collect();

        let text = render(&sweep, Style::default());
        let replays = text.lines().filter(|line| line.contains("  run ")).count();
        assert_eq!(replays, 3, "{text}");
        assert!(text.contains("-v shows 24 more kinds of failure"), "{text}");
        assert!(!text.contains("seed 2:"), "{text}");

        let style = Style { detail: Detail::Verbose, ..Style::default() };
        let text = render(&sweep, style);
        assert!(text.contains("Failures     24 runs; ") && text.contains("and 7 more causes"));
        assert!(text.contains("  seed 2: ") && text.contains("  seed 21: "), "{text}");
        assert!(!text.contains("  seed 22: ") && text.contains("  and 3 more ("), "{text}");
    }

    #[test]
    fn a_quiet_report_is_the_outcome_and_the_first_replay() {
        let style = Style { detail: Detail::Quiet, ..Style::default() };
        let mut sweep = sample::sweep();
        sweep.not_deterministic.clear();
        let expected = "coast seeds 1 to 100: 2 of 80 runs failed; for example: c0's write of <7> \
            is lost (durability)\n  replay: elara run coast.json --seed 7\n";
        assert_eq!(render(&sweep, style), expected);

        sweep.failures.clear();
        sweep.causes.clear();
        sweep.unknown_because.clear();
        sweep.unknown = 0;
        sweep.violations = 0;
        assert!(render(&sweep, style).ends_with("; but no run failed over to another leader\n"));

        sweep.exposure.leader_changes = Some(1);
        assert_eq!(render(&sweep, style), "coast seeds 1 to 100: ok: all 80 runs passed\n");
    }

    #[test]
    fn a_verbose_report_has_the_number_of_runs_for_each_fault_and_coverage_point() {
        let style = Style { detail: Detail::Verbose, ..Style::default() };
        let text = render(&sample::sweep(), style);
        assert!(text.contains("  power-failure         3\n"), "{text}");
        assert!(text.contains("  wal.torn-tail-cut         2\n"), "{text}");
        assert!(text.contains("  durability: 77 held, 2 failed\n"), "{text}");
        assert!(text.contains("  at-most-once: 80 nothing to check: no request was repeated\n"));
    }
}
