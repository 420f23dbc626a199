//! The files and documents of `run` and `replay`.

use std::path::Path;

use elara_explanation::Explanation;
use elara_history_check::remarks_of;
use elara_report::page::{PageData, RunPage};
use elara_report::scene::Scene;
use elara_report::{history, page};
use elara_run::report::RunReport;

use crate::arguments::{Format, OutputArguments, TraceFile, TraceFormat};
use crate::outputs::Kind;
use crate::run::Job;
use crate::terminal::Terminal;
use crate::{Failure, files, outputs};

/// Each output file holds one run, so none is allowed if `runs` is above 1. `drawn` is the scenario
/// file that `--drawn` asks for.
pub(super) fn check_one_run(
    runs: u64,
    output: &OutputArguments,
    drawn: Option<&Path>,
) -> Result<(), Failure> {
    let OutputArguments { trace, history, diagram, plot, report, export, logs, .. } = output;
    let has_files = [history, diagram, plot, report, export, logs].into_iter().any(Option::is_some);
    if runs > 1 && (has_files || trace.is_some() || drawn.is_some()) {
        let message = "a file holds one run; name one scenario, or write no files";
        return Err(Failure::Other(message.into()));
    }
    Ok(())
}

pub(super) fn write_files(
    job: &Job<'_>,
    report: &RunReport,
    explanation: Option<&Explanation>,
    output: &OutputArguments,
) -> Result<(), Failure> {
    write_pictures(job, report, explanation, output)?;
    if let Some(TraceFile { path, format: TraceFormat::Events(write) }) = &output.trace {
        outputs::stream(path, &Kind::Trace, &|out| write(report, out))?;
    }
    if let Some(path) = &output.plot {
        outputs::write(path, &Kind::Picture, &elara_report::plot::of_run(report))?;
    }
    if let Some(folder) = &output.logs {
        let logs = elara_report::logs::render(report);
        // The seed may have drawn more clients than the scenario names.
        outputs::check_logs(folder, logs.iter().map(|(name, _)| name.clone()))?;
        files::create_folder(folder)?;
        for (name, log) in logs {
            outputs::write(&folder.join(name), &Kind::Log, &log)?;
        }
    }
    if let Some(path) = &output.history {
        let render = if has_extension(path, "edn") { history::edn } else { history::json_lines };
        let text = render(&report.recording.history, &remarks_of(report));
        outputs::write(path, &Kind::History, &text)?;
    }
    Ok(())
}

/// Writes the diagram and the page of a run.
fn write_pictures(
    job: &Job<'_>,
    report: &RunReport,
    explanation: Option<&Explanation>,
    output: &OutputArguments,
) -> Result<(), Failure> {
    if output.diagram.is_none() && output.report.is_none() {
        return Ok(());
    }

    let scene = Scene::around(report, explanation, output.at);
    if let Some(path) = &output.diagram {
        outputs::write(path, &Kind::Picture, &elara_report::diagram::render(report, &scene))?;
    }
    if let Some(path) = &output.report {
        let scenario = &job.file().to_json();
        write_page(path, &RunPage { run: report, scene: &scene, scenario })?;
    }
    Ok(())
}

/// Writes a page, or only its data if the name of the file ends in `.json`.
pub fn write_page(path: &Path, content: &impl PageData) -> Result<(), Failure> {
    let kind = Kind::page(path);
    let render = if kind == Kind::PageData { page::data } else { page::render };
    outputs::write(path, &kind, &render(content))
}

pub fn has_extension(path: &Path, expected: &str) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(expected))
}

/// Prints the JSON or XML document.
pub(super) fn print_document(
    runs: &[(RunReport, Option<Explanation>)],
    output: &OutputArguments,
) -> Result<(), Failure> {
    match output.format {
        Format::Text => Ok(()),
        Format::Json => {
            Terminal::print(&elara_report::json::render(runs.iter().map(|(run, _)| run)))
        }
        Format::Junit => Terminal::print(&elara_report::junit::render(runs)),
    }
}
