//! The texts, the documents and the page of sweeps.

use std::path::PathBuf;

use elara_explanation::Explanation;
use elara_explore::summary::SweepReport;
use elara_report::page::{RunPage, SweepPage};
use elara_report::scene::Scene;
use elara_report::{Exit, plot};
use elara_run::options::RunOptions;
use elara_run::repeat::{Repeater, Repetition};
use elara_run::report::RunReport;
use serde_json::value::{RawValue, to_raw_value};

use crate::arguments::Format;
use crate::arguments::sweep::{MetricsOutput, SweepOutput};
use crate::files::StreamedContent;
use crate::outputs::Kind;
use crate::program::Program;
use crate::run::write_page;
use crate::sweep::NOTICES_MAX;
use crate::sweep::job::Job;
use crate::sweep::rows::RowFile;
use crate::terminal::Terminal;
use crate::{Failure, outputs};

/// One example run for each cause of failures, with its scene for the HTML report. The example is
/// the shrunk run if there is one. Otherwise the failing run is repeated to record its events.
/// `stop` can end these repetitions, except that of the worst failure.
pub(super) fn trace_examples(
    job: &Job<'_>,
    report: &mut SweepReport,
    stop: &(dyn Fn() -> bool + Sync),
    program: &Program<'_>,
) -> Vec<TracedFailure> {
    let mut traced = Vec::new();
    for cause in report.causes.clone() {
        let seed = cause.example.seed;
        let shrunk_from_seed = report.shrunk.contains_key(&seed).then_some(seed);
        let (file, mut run, explanation) = if let Some(shrunk) = report.shrunk.remove(&seed) {
            (shrunk.record, shrunk.report, Some(shrunk.explanation))
        } else {
            let mut repeater = Repeater::new(job.system, &job.scenario);
            if !traced.is_empty() {
                repeater.stop = stop;
            }
            let run = rerun_with_trace(repeater, report.examples[&seed].clone(), report, program);
            let explanation = if run.recording.trace.is_empty() {
                None
            } else {
                Explanation::of_first(&job.scenario, &run)
            };
            (run.file_of(job.scenario.clone()), run, explanation)
        };
        cause.replay().clone_into(&mut run.replay);

        let scene = &Scene { shrunk_from_seed, ..Scene::of(&run, explanation.as_ref()) };
        // Keep only the data of the page. The traces of many causes may not fit in memory.
        let page = RunPage { run: &run, scene, scenario: &file.to_json() };
        traced.push(to_raw_value(&page).expect("plain data can be written as JSON"));
    }
    traced
}

/// Repeats a failing run to record its events. If that fails, returns the original run. If the two
/// runs differ, that is added to `report`.
fn rerun_with_trace(
    repeater: Repeater<'_>,
    mut run: RunReport,
    report: &mut SweepReport,
    program: &Program<'_>,
) -> RunReport {
    let focus = run.conclusive_violations().next().map(|first| first.found.at);
    let options = RunOptions::default().showing(&run, focus.as_slice());
    match repeater.repeat(&mut run, &options) {
        Ok(Repetition::Same(again)) => return again,
        Ok(Repetition::CutShort(_)) => {}
        Ok(Repetition::Different) => report.add_difference(&run),
        Err(error) => program.terminal.notice(&format!("the page lacks events: {error}")),
    }
    run
}

/// If a JSON or CSV output needs a row for each run, returns a temporary file that collects them.
pub fn open_outputs(
    output: &SweepOutput,
    metrics: &MetricsOutput,
) -> Result<Option<RowFile>, Failure> {
    let has_rows = output.format == Format::Json || output.out.is_some() || metrics.csv.is_some();
    has_rows.then(RowFile::create).transpose()
}

/// Prints the results of one scenario, if the format is text. `settings` has a report for each
/// combination of the values of `--vary`, or a single one without that option.
pub fn print_text(
    settings: &[SweepReport],
    output: &SweepOutput,
    metrics: &MetricsOutput,
    program: &Program<'_>,
) -> Result<(), Failure> {
    if output.format != Format::Text {
        return Ok(());
    }

    let style = program.terminal.style(output.verbosity.detail());
    Terminal::print(&match settings {
        [report] if report.setting.is_empty() => elara_report::sweep::render(report, style),
        _ => elara_report::sweep::render_settings(settings, &metrics.columns, style),
    })
}

/// Prints notices about the disabled searches and the worst causes, because JSON and XML output
/// usually goes to a file.
pub(super) fn print_notices(report: &SweepReport, program: &Program<'_>) {
    let scenario = report.title();
    for sentence in &report.searches_off {
        program.terminal.notice(&format!("in {scenario}, {sentence}"));
    }

    for cause in report.causes.iter().take(NOTICES_MAX) {
        let seed = cause.example.seed;
        let commands = cause.replay_lines().join("\n  ");
        let headline = cause.headline();
        program.terminal.notice(&format!("{scenario} seed {seed}: {headline}\n  {commands}"));
    }
    let more = report.causes.len().saturating_sub(NOTICES_MAX);
    if more > 0 {
        program.terminal.notice(&format!("{more} more causes of failures in {scenario}"));
    }
}

/// A failure that the page of a sweep shows: the JSON of its [`RunPage`].
pub type TracedFailure = Box<RawValue>;

/// Writes the page, writes and prints the documents, and returns the exit code. An output that
/// fails does not keep the others from being written.
pub fn finish(
    reports: &[SweepReport],
    examples: &[Vec<TracedFailure>],
    rows: Option<&RowFile>,
    output: &SweepOutput,
    metrics: &MetricsOutput,
) -> Result<Exit, Failure> {
    let page_written = output.report.as_ref().map_or(Ok(()), |path| {
        write_page(path, &SweepPage::of(reports, &metrics.columns, examples))
    });

    let rows = || rows.expect("`open_outputs` has created it for this output");
    let json: StreamedContent<'_> = &|out| rows().write_json(reports, out);
    let write = |path: &Option<PathBuf>, kind: Kind, content: StreamedContent<'_>| {
        path.as_ref().map_or(Ok(()), |path| outputs::stream(path, &kind, content))
    };
    let json_written = write(&output.out, Kind::Results, json);
    let csv_written = write(&metrics.csv, Kind::Table, &|out| rows().write_csv(reports, out));
    let plot_written = write(&metrics.plot, Kind::Picture, &|out| {
        out.write_all(plot::of_sweeps(reports).as_bytes())
    });

    let printed = match output.format {
        Format::Text => Ok(()),
        Format::Json => Terminal::stream(json),
        Format::Junit => Terminal::print(&elara_report::junit::render_sweeps(reports)),
    };

    page_written.and(json_written).and(csv_written).and(plot_written).and(printed)?;
    let exits = reports.iter().map(Exit::of_sweep);
    Ok(exits.fold(Exit::AsExpected, Exit::more_severe))
}
