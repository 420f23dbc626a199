//! `elara sweep`: runs scenarios under many seeds, and groups the failures by their causes.

#![allow(clippy::disallowed_types, reason = "the duration is measured with the wall clock")]

mod execution;
mod job;
mod output;
mod rows;
mod settings;
mod time_limit;

use std::time::Instant as WallClock;

use elara_base::primitives::sorted::SortedSet;
use elara_report::Exit;

use crate::arguments::Format;
use crate::arguments::sweep::SweepArguments;
use crate::program::Program;
use crate::sweep::execution::run_job;
use crate::sweep::job::{check_setup, create_keep_folders, new_job};
pub use crate::sweep::output::{finish, open_outputs, print_text};
use crate::sweep::output::{print_notices, trace_examples};
pub use crate::sweep::settings::Variable;
use crate::sweep::settings::settings;
use crate::sweep::time_limit::TimeLimit;
use crate::{Failure, files, interrupt};

/// The maximal number of causes of a scenario that are printed as notices.
const NOTICES_MAX: usize = 3;

/// Sweeps over scenarios, one after the other. All of them are read before the first one runs.
pub fn sweep(arguments: &SweepArguments, program: &Program<'_>) -> Result<Exit, Failure> {
    let SweepArguments { output, metrics, .. } = arguments;
    let settings = settings(&arguments.vary)?;
    let mut jobs = Vec::new();
    let mut warnings = SortedSet::new();
    for name in &arguments.scenarios {
        let text = files::read_scenario(name, &program.shipped)?;
        for (number, setting) in (1..).zip(&settings) {
            jobs.push(new_job(name, &text, number, setting, &mut warnings, arguments, program)?);
        }
    }

    jobs.iter().try_for_each(check_setup)?;
    let mut rows = open_outputs(output, metrics)?;
    create_keep_folders(&jobs)?;

    interrupt::catch_interrupts();
    let mut time_left = arguments.time.map(TimeLimit::new);
    let mut reports = Vec::new();
    let mut examples = Vec::new();
    // An error is reported after all results have been written.
    let mut result = Ok(());
    for (index, job) in jobs.iter().enumerate() {
        // The remaining scenarios share the remaining time.
        let time = time_left.map(|left| left.share(jobs.len() - index));
        let start = WallClock::now();
        let (mut report, job_result) = run_job(job, time, rows.as_mut(), program);

        if let Some(seed_file) = &job.seed_file {
            if let Some(notice) = seed_file.mismatch(&report.fingerprint) {
                program.terminal.notice(&notice);
            }
            if let Err(failure) = seed_file.add(&report) {
                program.terminal.notice(&format!("the failing seeds were not saved: {failure}"));
            }
        }

        if output.report.is_some() {
            let is_late = || time.is_some_and(|time| start.elapsed() >= time.total());
            let stop = || is_late() || interrupt::is_interrupted();
            examples.push(trace_examples(job, &mut report, &stop, program));
        }
        if let Some((left, share)) = time_left.as_mut().zip(time) {
            left.spend(share, start.elapsed());
        }

        result = result.and(job_result);
        if output.format != Format::Text {
            print_notices(&report, program);
        }

        // A scenario is printed when its last setting has run.
        reports.push(report);
        if reports.len() % settings.len() == 0 {
            let of_scenario = &reports[reports.len() - settings.len()..];
            result = result.and(print_text(of_scenario, output, metrics, program));
        }
    }

    result.and(finish(&reports, &examples, rows.as_ref(), output, metrics))
}
