//! Chooses the form of a counterexample. A *stepped* one lists the order of its deliveries, timers,
//! requests and restarts. A *timed* one has faults and operations at given times.
//!
//! The cause of a bug in a protocol is usually in a message, and only steps show each one. So a
//! timed failure of a user's nodes is tried as steps too, in the order of its trace, if they must
//! survive any order. It stays timed if it needs its times, a clock or a disk, if its scenario
//! neither delays nor loses anything, or if most of its steps would be timers.
//!
//! The other way round, a stepped run that loses unsynced data is tried with only its restarts,
//! because the search for a missing fsync needs faults at times. elara's own systems prefer that
//! form too: their claims tell the cause in fewer lines than their messages do.

use std::time::Duration;

use elara_base::primitives::time::Instant;
use elara_run::report::RunReport;
use elara_run::survives_steps;
use elara_scenario::Scenario;
use elara_simulation::outcome::FaultOrigin;
use elara_simulation::steps::plan::Step;
use elara_simulation::world::fault::ScheduledFault;

use crate::shrink::Shrinker;
use crate::shrink::runner::fails_among_steps;
use crate::shrink::steps::{from_trace, is_among_steps};

/// A longer list would take longer to shrink than its faults.
const STEPS_MAX: usize = 10_000;

/// A handwritten list of steps can skip hours at no cost, but a timed run must simulate them.
const TIMED_LENGTH_MAX: Duration = Duration::from_secs(600);

/// This many timers do not hide the other steps, however few those are.
const FEW_TIMERS: usize = 10;

/// Continues with only the restarts of the original run, as timed faults, if that run is stepped
/// and not too long. Returns whether these fail too. `original_run` is not cut at the violation.
pub(super) fn try_times(shrinker: &mut Shrinker<'_>, original_run: &RunReport) -> bool {
    if shrinker.original.steps.is_none() || length_of(original_run) > TIMED_LENGTH_MAX {
        return false;
    }

    let checks = shrinker.best().checks.clone();
    let candidate = Scenario { checks, ..to_timed_scenario(shrinker.original, original_run) };
    let Some(timed) = shrinker.runner.run_other_form(candidate) else { return false };
    shrinker.restart_from(timed);
    true
}

/// Whether a missing fsync may be the cause: the best run violates a safety property, and a power
/// failure in it has lost data.
pub(super) fn may_lack_fsync(shrinker: &Shrinker<'_>) -> bool {
    shrinker.report().exposure.lossy_power_failures > 0
        && !shrinker.violation().property.is_liveness()
}

/// Turns the best run into a list of steps, and returns whether that fails too. A run that is
/// stepped already is rewritten only if it violates a safety property after its last step, in the
/// recovery phase. The new list then includes the steps of that phase.
pub(super) fn try_steps(shrinker: &mut Shrinker<'_>) -> bool {
    let scenario = shrinker.best();
    let found = shrinker.violation();
    let is_liveness = found.property.is_liveness();
    let is_suited = match scenario.steps {
        Some(_) => !is_liveness && !is_among_steps(shrinker.report(), found.at_ns),
        None => shrinker.shows_messages && may_delay(shrinker.original) && survives_steps(scenario),
    };
    if !is_suited || shrinker.runner.must_stop() {
        return false;
    }

    let Some(traced) = shrinker.runner.run_with_trace(&shrinker.best) else { return false };
    // The steps of a liveness failure only lead to the state from which the nodes cannot recover.
    let end = match traced.overview.health.recovery_since() {
        Some(recovery) if is_liveness => recovery,
        _ => found.found.at,
    };

    // Crashes are first placed between handlers, which is simpler, and then inside them.
    for crashes_inside_handlers in [false, true] {
        let mut steps = from_trace(&traced, end, crashes_inside_handlers);
        let has_messages = is_liveness || steps.iter().any(|step| matches!(step, Step::Deliver(_)));
        if steps.len() > STEPS_MAX || !has_messages {
            break;
        }
        // Lose all messages that are still in flight, so that the recovery phase cannot deliver
        // them.
        if is_liveness && !scenario.network.ordered {
            steps.push(Step::Lose(None));
        }

        if let Some(listed) = shrinker.runner.run_other_form(with_steps(scenario, steps))
            && (is_liveness || fails_among_steps(&listed.report, &found.checker))
        {
            shrinker.restart_from(listed);
            return true;
        }
    }
    false
}

/// Whether most of its steps are timers. The failure then needs time to pass, as a lease does, and
/// one fault with a length says that better.
pub(super) fn mostly_waits(scenario: &Scenario) -> bool {
    let Some(steps) = &scenario.steps else { return false };
    let timers = steps.iter().filter(|step| matches!(step, Step::Timer { .. })).count();
    timers > FEW_TIMERS && 2 * timers > steps.len()
}

/// Whether messages or timers may be late. If not, shrinking steps would add a kind of fault.
fn may_delay(scenario: &Scenario) -> bool {
    let network = &scenario.network;
    scenario.steps.is_some()
        || *network != network.without_randomness(network.link.delay.tenth_percentile())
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

/// The scenario of a stepped run without its steps, and with its restarts as faults at their times.
#[must_use]
pub fn to_timed_scenario(stepped: &Scenario, run: &RunReport) -> Scenario {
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
