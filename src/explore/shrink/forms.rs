//! Chooses the form of a counterexample: a list of steps, or faults at times.
//!
//! The cause of a bug in a protocol is usually in a message, and only steps show each one. So a
//! timed failure is tried as steps too, in the order of its trace. It stays timed if it needs its
//! times, a clock or a disk.
//!
//! The other way round, a stepped run that loses unsynced data is tried with only its restarts,
//! because the search for a missing fsync needs faults at times. elara's own systems prefer that
//! form too: their claims tell the cause in fewer lines than their messages do.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_run::options::RunOptions;
use elara_run::report::{FaultOrigin, RunReport, ViolationReport};
use elara_run::systems::System;
use elara_run::{RunError, run_until, survives_steps};
use elara_scenario::Scenario;
use elara_scenario::systems::is_built_in;
use elara_simulation::client::step::Step;
use elara_simulation::world::fault::ScheduledFault;

use crate::shrink::Shrunk;
use crate::shrink::runner::{fails_among_steps, has_new_failure, violation_by};
use crate::shrink::steps::{from_trace, is_among_steps};
use crate::trials::{StopRequest, TrialBudget, Trials};

/// A longer list would take longer to shrink than its faults.
const STEPS_MAX: usize = 10_000;

/// A handwritten list of steps can skip hours at no cost, but a timed run must simulate them.
const TIMED_LENGTH_MAX: Duration = Duration::from_secs(600);

/// This many timers do not hide the other steps, however few those are.
const FEW_TIMERS: usize = 10;

/// A scenario, and its run.
type Form = (Scenario, RunReport);

/// Converts a run between its two forms: faults at times, and an explicit list of steps such as
/// deliveries and timers. `None` unless the result has the same failure and explains it better.
pub(super) fn better_form(
    system: &dyn System,
    scenario: &Scenario,
    run: &RunReport,
    found: &ViolationReport,
    stop: StopRequest<'_>,
) -> Result<Option<Form>, RunError> {
    let prefers_times = is_built_in(scenario.system.description)
        || run.exposure.lossy_power_failures > 0
        || found.property.is_liveness();
    if scenario.steps.is_some()
        && prefers_times
        && length_of(run) <= TIMED_LENGTH_MAX
        && let Some(timed) = with_failure(system, timed_twin(scenario, run), found, stop)?
    {
        return Ok(Some(timed));
    }
    in_steps(system, scenario, run, found, stop)
}

/// The scenario to shrink next, if `shrunk` may read better in the other form: as a list of single
/// steps instead of faults at times, or the reverse.
///
/// A long timed run often goes another way without its times, where its shrunk form does not.
pub(super) fn second_attempt(
    system: &dyn System,
    original: &Scenario,
    shrunk: &Shrunk,
    stop: StopRequest<'_>,
) -> Result<Option<Scenario>, RunError> {
    if !shrunk.complete {
        return Ok(None);
    }
    if shrunk.after.steps.is_some() {
        let needs_time = shrunk.before.steps.is_none() && mostly_waits(&shrunk.scenario);
        return Ok(needs_time.then(|| original.clone()));
    }

    let Some(found) = violation_by(&shrunk.report, &shrunk.checker) else { return Ok(None) };
    let listed = in_steps(system, &shrunk.scenario, &shrunk.report, found, stop)?;
    Ok(listed.map(|(scenario, _)| scenario))
}

/// Rewrites a run as an explicit list of steps (deliveries, timers, requests and restarts) that
/// reaches the violation `found`. A run that is such a list already is rewritten only if it fails
/// after its last step. `None` if the run is not suited, or the list does not fail.
pub(crate) fn in_steps(
    system: &dyn System,
    scenario: &Scenario,
    run: &RunReport,
    found: &ViolationReport,
    stop: StopRequest<'_>,
) -> Result<Option<Form>, RunError> {
    let may_step = scenario.steps.is_some()
        || may_delay(scenario)
            && survives_steps(scenario)
            && !is_built_in(scenario.system.description);
    if !may_step || found.property.is_liveness() || is_among_steps(run, found.at_ns) {
        return Ok(None);
    }

    let stop_at = Some(found.checker.clone());
    let options = RunOptions { keep_trace: true, stop_at, ..RunOptions::default() };
    let traced = run_until(system, scenario, &options, stop)?;

    // Crashes are first placed between handlers, which is simpler, and then inside them.
    for interrupts in [false, true] {
        let steps = from_trace(&traced, found.found.at, interrupts);
        if steps.len() > STEPS_MAX || !steps.iter().any(|step| matches!(step, Step::Deliver(_))) {
            break;
        }
        if let Some((listed, run)) = with_failure(system, with_steps(scenario, steps), found, stop)?
            && fails_among_steps(&run, &found.checker)
        {
            return Ok(Some((listed, run)));
        }
    }
    Ok(None)
}

/// Whether most of its steps are timers. The failure then needs time to pass, as a lease does, and
/// one fault with a length says that better.
pub(crate) fn mostly_waits(scenario: &Scenario) -> bool {
    let Some(steps) = &scenario.steps else { return false };
    let timers = steps.iter().filter(|step| matches!(step, Step::Timer { .. })).count();
    timers > FEW_TIMERS && 2 * timers > steps.len()
}

/// Whether messages or timers may be late. If not, shrinking steps would add a kind of fault.
fn may_delay(scenario: &Scenario) -> bool {
    let network = &scenario.network;
    *network != network.without_randomness(network.link.delay.tenth_percentile())
        || !network.fates.is_empty()
        || scenario.faults.iter().any(|scheduled| scheduled.fault.traits().class.only_delays())
}

/// The scenario with these steps in place of its faults, its load and its random network.
fn with_steps(scenario: &Scenario, steps: Vec<Step>) -> Scenario {
    let mut listed = scenario.clone();
    listed.steps = Some(steps);
    listed.skips_impossible_steps = true;
    listed.faults.clear();
    listed.cluster.roles.clear();

    listed.workload.script = None;
    listed.workload.rate = None;
    listed.workload.eager = false;

    listed.network =
        listed.network.without_randomness(listed.network.link.delay.tenth_percentile());
    listed.network.fates.clear();
    listed
}

/// Runs a scenario; `None` if it is invalid or lacks this failure.
fn with_failure(
    system: &dyn System,
    scenario: Scenario,
    found: &ViolationReport,
    stop: StopRequest<'_>,
) -> Result<Option<Form>, RunError> {
    if scenario.validate().is_err() {
        return Ok(None);
    }

    let options = RunOptions { keep_history: true, ..RunOptions::default() };
    Trials::<()>::scope(system, Some(&found.failure_id()), TrialBudget::until(stop), |trials| {
        let trial = trials.run(&scenario, &options).ok()?;
        let fails = trial.run.stopped.is_none() && has_new_failure(&trial, &found.checker);
        fails.then_some((scenario, trial.run))
    })
}

/// The scenario of a stepped run without its steps, and with its restarts as faults at their times.
pub(crate) fn timed_twin(stepped: &Scenario, run: &RunReport) -> Scenario {
    let spans = run.overview.faults.iter().filter(|span| span.origin == FaultOrigin::Step);
    let faults = spans.map(|span| ScheduledFault {
        can_be_held_back: true,
        ..ScheduledFault::new(span.from, span.fault.clone())
    });
    Scenario {
        steps: None,
        skips_impossible_steps: false,
        faults: faults.collect(),
        duration: length_of(run),
        ..stepped.clone()
    }
}

/// The time that the steps of a run have taken, rounded up to seconds.
pub(super) fn length_of(run: &RunReport) -> Duration {
    let end = run.overview.health.recovery_since().map_or(run.virtual_ns, Instant::as_nanos);
    Duration::from_secs(Duration::from_nanos(end).as_secs() + 1)
}
