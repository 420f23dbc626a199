//! The numbers of a run or a sweep on its page, each with its name. They are those of the terminal.

use elara_explore::summary::SweepReport;
use elara_run::report::RunReport;

use crate::operations::outcome_counts;
use crate::sweep;
use crate::text::{numbers, span, with_thousands_separators};

/// A name and its value.
pub(super) type Figure = (&'static str, String);

pub(super) fn of_run(run: &RunReport) -> Vec<Figure> {
    vec![
        ("virtual time", span(run.virtual_ns)),
        ("nodes", run.overview.cluster.size().to_string()),
        ("events", with_thousands_separators(run.events)),
        ("digest", run.digest.clone()),
        ("operations", outcome_counts(run.operations)),
        ("messages", numbers::message_counts(run.messages)),
        ("duplicated messages", with_thousands_separators(run.messages.duplicated)),
        ("faults", numbers::names_with_counts(&run.faults)),
    ]
}

pub(super) fn of_sweep(sweep: &SweepReport) -> Vec<Figure> {
    let mut figures = vec![
        ("Runs", sweep::run_counts(sweep)),
        ("Events", with_thousands_separators(sweep.events)),
        ("Virtual time", span(sweep.virtual_ns)),
    ];
    // The heading has what the runs have not tested.
    let exposure = sweep.exposure.summary(&[]).into_iter();
    figures.extend(exposure.filter(|(name, _)| !["", "Not tested"].contains(name)));
    figures
}
