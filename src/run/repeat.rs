//! Finds the first difference between runs that should be identical.

use elara_base::trace::{Event, Fact};
use elara_scenario::expectations::RecordedFailure;

use crate::inputs::changed_inputs;
use crate::programs::{explain_divergence, with_call_notes};
use crate::report::{RunRecording, RunReport};

/// The number of runs to compare: some causes, such as races, show only in some runs.
const RUNS: usize = 4;

/// Repeats a run and describes the first event that differs. Returns `None` if all runs are identical and have the
/// given digests. `run` must keep the trace.
///
/// # Errors
/// The first error of `run`.
pub fn difference<E>(
    digests: &[&str],
    mut run: impl FnMut() -> Result<RunReport, E>,
) -> Result<Option<String>, E> {
    let mut run = || with_call_notes(&mut run);
    let first = run()?;
    let describe = |event: Option<&Event>, recording: &RunRecording| {
        let Some(event) = event else { return "the end of the run".into() };
        let content = recording.texts.get(&event.number).map(|text| format!(": {text}"));
        first.with_names(&event.to_string()) + &content.unwrap_or_default()
    };
    for _ in 1..RUNS {
        let repeated = run()?;
        let traces = [&first.recording.trace[..], &repeated.recording.trace];
        if let Some((one, other)) = first_difference(traces) {
            let both = one.zip(other).map(|(one, other)| [(traces[0], one), (traces[1], other)]);
            let explanation = both.and_then(explain_divergence).unwrap_or_default();
            let explanation = first.with_names(&explanation);
            let (one, other) =
                (describe(one, &first.recording), describe(other, &repeated.recording));
            return Ok(Some(format!(
                "the first event that differs is\n  {one}\n  {other}{explanation}"
            )));
        }
    }
    let differs = digests.iter().any(|digest| *digest != first.digest);
    Ok(differs.then(|| format!("the difference is intermittent: {RUNS} more runs were identical")))
}

/// The first fact that differs, from each run. Notes do not count: they are not part of the digest.
fn first_difference([one, other]: [&[Event]; 2]) -> Option<(Option<&Event>, Option<&Event>)> {
    let is_fact = |event: &&Event| !matches!(event.fact, Fact::Note(_));
    let key = |event: &Event| (event.at, event.node, event.group);
    let (mut one, mut other) = (one.iter().filter(is_fact), other.iter().filter(is_fact));
    loop {
        match (one.next(), other.next()) {
            (None, None) => return None,
            (Some(one), Some(other)) if key(one) == key(other) && one.fact == other.fact => {}
            different => return Some(different),
        }
    }
}

/// Explains why a replay differs from the recorded run: the nodes are not deterministic, or the program or the file has changed.
/// `run` repeats the replay and must keep its trace.
///
/// # Errors
/// The first error of `run`.
pub fn explain_replay_mismatch<E>(
    replay: &RunReport,
    recorded: &RecordedFailure,
    run: impl FnMut() -> Result<RunReport, E>,
) -> Result<String, E> {
    if let Some(difference) = difference(&[&replay.digest], run)? {
        return Ok(format!("the nodes are not deterministic; {difference}"));
    }
    if let Some(changes) = changed_inputs(replay) {
        return Ok(changes);
    }
    let (then, now) = (&recorded.elara, &replay.elara);
    let versions =
        if then == now { String::new() } else { format!(" (elara {then} then, {now} now)") };
    Ok(format!(
        "the run is the same each time, so the program or the scenario file has changed since the recording{versions}"
    ))
}
