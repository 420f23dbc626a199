//! The real files of a run of programs: their record, and their changes since a recording.

use elara_base::system::inputs::{Fingerprint, ReadInputs, RecordedInputs};

use crate::report::RunReport;

/// The number of changed files that are named. A new version of an interpreter changes hundreds.
const NAMED_MAX: usize = 10;

/// Describes the real files that the run's programs have used, so that a replay can tell which have
/// changed. It reads them all. `None` if the run had no programs.
#[must_use]
pub fn record_inputs(run: &RunReport) -> Option<RecordedInputs> {
    run.inputs.as_ref()?.record()
}

/// The fingerprint of the packages that this run has used.
#[must_use]
pub fn fingerprint(run: &RunReport) -> Fingerprint {
    run.inputs.as_deref().map(ReadInputs::fingerprint).unwrap_or_default()
}

/// Names the files that differ from the `inputs` of the replayed scenario, if there are any.
#[must_use]
pub fn changed_inputs(replay: &RunReport) -> Option<String> {
    describe_changes(replay.inputs.as_deref()?)
}

/// Lists the files that differ from the recording; `None` if none does.
#[must_use]
pub fn describe_changes(inputs: &dyn ReadInputs) -> Option<String> {
    let mut lines = inputs.changes();
    if lines.is_empty() {
        return None;
    }

    // A single further file is named too, because counting it would save no line.
    if lines.len() > NAMED_MAX + 1 {
        let rest = lines.split_off(NAMED_MAX).len();
        lines.push(format!("and {rest} more"));
    }
    Some(format!("these files differ from the recording:\n  {}", lines.join("\n  ")))
}
