//! The crash test of a scenario: its power failure is moved to every operation of every node that
//! it may hit. A *state* is one possible content of the disks after the power failure.
//!
//! A simulation cannot be copied, so each state is a run from the beginning, and the cost grows
//! with the square of the number of operations. That is why a test covers only the beginning of a
//! long scenario, unless `until` is set.

use std::sync::Mutex;
use std::time::Duration;

use crate::report::{CrashCase, CrashReport};
use crate::search::{CrashOptions, DiagnosedFailure, visit};
use elara_base::node::unsynced::FileSystem;
use elara_base::primitives::time::Instant;
use elara_base::words::{format_duration, with_thousands_separators};
use elara_diagnosis::diagnosis::CrashDiagnosis;
use elara_diagnosis::finding::{CrashFinding, Likeness, Mistake};
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::subject::Complaint;
use elara_explanation::Explanation;
use elara_run::options::RunOptions;
use elara_run::report::{StopCause, ViolationReport, ViolationStatus};
use elara_run::systems::System;
use elara_run::{expand, run_until, run_valid};
use elara_scenario::{Scenario, ScenarioFile};
use elara_simulation::world::fault::{ConcreteFault, PowerFailure, ScheduledFault, Target};
use elara_simulation::world::nemesis::HealScope;

use elara_explore::diagnosis::operations::{self, ARMING_UNIT, OperationMoment};
use elara_explore::diagnosis::states::{StateTrials, complaint};
use elara_explore::diagnosis::subject::{OUTAGE, ScenarioSubject, SubjectMode};
use elara_explore::diagnosis::{Effort, LossCause};
use elara_explore::failure::{failure_scenario, file_stem, worst_violation};
use elara_explore::losses;
use elara_explore::shrink::explicit::fix_stream_ids;
use elara_explore::shrink::for_edits;
use elara_explore::shrink::forms::to_timed_scenario;
use elara_explore::shrink::times::end_at;
use elara_explore::trials::{TrialBudget, event_cost};

/// Without an end, a test has about this number of crash points for nodes in Rust, and fewer for
/// programs.
const POINTS_DEFAULT: u64 = 2_000;

/// Without an end, a test looks for its crash points in this number of events.
const EVENTS_DEFAULT: u64 = 200_000;

/// A state is a whole run, so a scenario gets only this part of the budget of a command.
const STATE_COST: u64 = 4;

/// The result of [`crash_test_scenario`].
#[derive(Clone, Debug)]
pub struct ScenarioCrashReport {
    /// The report. A crash point is the number of an operation among those of all nodes.
    pub report: CrashReport,
    /// For each of its groups, a name for a file, and the record that replays the failure.
    pub records: Vec<(String, ScenarioFile)>,
}

/// Lets the first power failure of a scenario happen after each operation that its nodes take
/// before `until`, instead of at its time. The scenario's other power failures are left out.
/// Without `until`, a long scenario is cut, and the report says where.
///
/// # Errors
/// If the scenario cannot be run, or has a violation without any power failure.
pub fn crash_test_scenario(
    system: &dyn System,
    scenario: &Scenario,
    until: Option<Duration>,
    options: &CrashOptions<'_>,
) -> Result<ScenarioCrashReport, String> {
    scenario.validate().map_err(|error| error.to_string())?;
    let explicit = with_explicit_faults(system, scenario, options)?;
    let (mut base, failure) = without_power_failures(&explicit, options.file_system);

    let mut remarks = Vec::new();
    let failure = failure.unwrap_or_else(|| {
        remarks.push(
            "The scenario has no power failure, so the test lets all nodes lose power together."
                .to_owned(),
        );
        PowerFailure::of(Target::All, OUTAGE)
    });

    let (operations, end) = match record_operations(system, &base, &failure.target, until, options)
    {
        Err(_) if (options.stop)() => {
            let mut report = options.empty_report(scenario.name.clone());
            report.doubts.push("The test was stopped before its first crash point.".to_owned());
            return Ok(ScenarioCrashReport { report, records: Vec::new() });
        }
        recorded => recorded?,
    };
    if end < base.duration {
        let [end, whole] = [end, base.duration].map(format_duration);
        remarks.push(format!(
            "The test covers the first {end} of the scenario's {whole}; `--until` sets that time."
        ));
    }

    // The power failure becomes fault 0, and loses nothing. The search sets its time and losses.
    base.faults.insert(0, ScheduledFault::new(Instant::ZERO, ConcreteFault::PowerFailure(failure)));
    let base = losses::with_only(&base, &[]);
    let has_operations = !operations.is_empty();
    let (moments, operations) = operations.into_iter().unzip();

    // The search stops between two states, so that each state that it counts has a verdict.
    let result = StateTrials::scope(system, None, TrialBudget::until(&|| false), |trials| {
        let mode = SubjectMode::Search;
        let subject =
            ScenarioSubject { trials, scenario: base, fault: 0, mode, moments, operations };
        let stop = &|| (options.stop)() || trials.has_ended();
        let budget = options.budget / (STATE_COST * event_cost(system)) as usize;
        search(system, &subject, &CrashOptions { budget, stop, ..*options })
    });
    let mut result = result.map_err(|error| error.message)?;

    result.report.remarks.append(&mut remarks);
    if !has_operations {
        let doubt = "No node has made an operation, so there is no crash point.";
        result.report.doubts.push(doubt.to_owned());
    }
    Ok(result)
}

/// Replaces the scenario's nemesis, its generator of random faults, by the list of faults that this
/// generates in one run. The settings of real servers are not randomized.
fn with_explicit_faults(
    system: &dyn System,
    scenario: &Scenario,
    options: &CrashOptions<'_>,
) -> Result<Scenario, String> {
    if scenario.steps.is_some() {
        let problem = "a crash test cannot add its power failures to `steps`";
        return Err(format!("{problem}; use `workload.script` and `faults` instead"));
    }

    let mut scenario = scenario.clone();
    if let Some(deployment) = &mut scenario.system.deployment {
        deployment.drawn.clear();
    }
    if scenario.nemesis.is_none() {
        return Ok(scenario);
    }

    let run = run_valid(system, &scenario, &RunOptions::default(), options.stop);
    let run = run.map_err(|error| error.message)?;

    let mut explicit = expand(&scenario, &run);
    if explicit.steps.is_some() {
        explicit = to_timed_scenario(&explicit, &run);
        end_at(&mut explicit, scenario.duration);
    }
    Ok(explicit)
}

/// Returns the scenario without its power failures, and the earliest of them as a template that the
/// test can place after any operation.
fn without_power_failures(
    scenario: &Scenario,
    file_system: FileSystem,
) -> (Scenario, Option<PowerFailure>) {
    let mut base = for_edits(scenario);
    fix_stream_ids(&mut base);
    base.disk.file_system = file_system;

    // These goals hold only for the scenario's original faults.
    base.watch = None;
    base.service_level = None;
    base.availability = None;

    // With real servers, the recovery phase heals all nodes. Other systems get the default.
    base.heal_scope = base.system.deployment.as_ref().map(|_| HealScope::All);

    let failures = base.faults.iter().filter_map(|scheduled| match &scheduled.fault {
        ConcreteFault::PowerFailure(failure) => Some((scheduled.at, failure)),
        _ => None,
    });
    let first = failures.min_by_key(|(at, _)| *at).map(|(_, failure)| {
        // Random majorities become all nodes. Any other target that depends on the run, such as the
        // leader, becomes the node that has made the operation.
        let target = match &failure.target {
            Target::Majority | Target::Most => Target::All,
            target if target.nodes(&base.cluster).is_some() => target.clone(),
            _ => Target::TriggerNode,
        };
        PowerFailure::of(target, OUTAGE)
    });

    base.faults.retain(|scheduled| !matches!(scheduled.fault, ConcreteFault::PowerFailure(_)));
    (base, first)
}

/// Runs the scenario without power failures. Returns the operations of the nodes that the target
/// may hit, and the time up to which that list is complete.
fn record_operations(
    system: &dyn System,
    base: &Scenario,
    target: &Target,
    until: Option<Duration>,
    options: &CrashOptions<'_>,
) -> Result<(Vec<(OperationMoment, DiskOperation)>, Duration), String> {
    let mut scenario = base.clone();
    end_at(&mut scenario, until.map_or(base.duration, |until| until.min(base.duration)));
    let events_max = until.is_none().then(|| EVENTS_DEFAULT / event_cost(system));
    let traced = RunOptions { keep_events: true, events_max, ..RunOptions::default() };
    let run = run_until(system, &scenario, &traced, options.stop).map_err(|error| error.message)?;

    if let Some(ViolationReport { checker, message, .. }) = worst_violation(&run) {
        return Err(format!(
            "it fails without a power failure, so fix that first: {message} ({checker})"
        ));
    }
    if let Some(stop) = &run.stopped
        && (until.is_some() || stop.cause != StopCause::Events)
    {
        return Err(format!("its operations cannot be recorded: {stop}"));
    }

    let nodes = target.nodes(&base.cluster);
    let mut operations = operations::of_run(&run);
    operations
        .retain(|(moment, _)| nodes.as_ref().is_none_or(|nodes| nodes.contains(&moment.node)));

    // Without `until`, the list ends at the default number of crash points.
    let time = |at| run.overview.scenario_time(at);
    let end = match operations.get((POINTS_DEFAULT / event_cost(system)) as usize) {
        Some((first_left_out, _)) if until.is_none() => first_left_out.armed_at,
        _ => time(Instant::from_nanos(run.virtual_ns)),
    };
    // A burst of operations at the start is tested as a whole.
    let end = end.max(Instant::ZERO + ARMING_UNIT);
    operations.retain(|(moment, _)| time(moment.at) < end);
    Ok((operations, end.since(Instant::ZERO).min(scenario.duration)))
}

/// Tests the disk states that a power failure may leave after each operation. For each group of
/// failures, keeps a record: a scenario that replays it.
fn search(
    system: &dyn System,
    subject: &ScenarioSubject<'_>,
    options: &CrashOptions<'_>,
) -> ScenarioCrashReport {
    let records = Mutex::new(Vec::new());
    let lock = || records.lock().expect("nothing panics while it has the lock");
    let mut report = visit(subject, options, &|case| {
        let (explained, record) = explain(system, subject, case, options)?;
        lock().push((case.clone(), record));
        Some(explained)
    });

    // The other nodes lose all or nothing, so most states of a cluster are not even counted.
    if subject.scenario.cluster.size() > 1 {
        report.untried_states = None;
    }

    let record = |case: &CrashCase| {
        let records = lock();
        let (_, record) =
            records.iter().find(|(known, _)| known == case).expect("it was explained");
        record.clone()
    };
    let records = report.groups.iter().map(|group| record(&group.case)).collect();
    ScenarioCrashReport { report, records }
}

/// Diagnoses a failed case of a crash test. Returns the diagnosis, with a file name and a scenario
/// that replays the failure. `None` if the case does not fail again.
fn explain(
    system: &dyn System,
    subject: &ScenarioSubject<'_>,
    case: &CrashCase,
    options: &CrashOptions<'_>,
) -> Option<(DiagnosedFailure, (String, ScenarioFile))> {
    let point = options.point(case.crash.at);
    let (scenario, _) = subject.run_with_losses(&point, &case.crash.loses);
    let first = subject.trials.report(&scenario, RunOptions::default())?;
    let failure = worst_violation(&first)?.failure_id();

    let diagnose = |trials: &StateTrials<'_>| {
        let cause = LossCause::reduced(trials, &scenario, losses::of_run(&scenario, &first))?;
        let diagnosed = if cause.has_faulty_disk() { None } else { cause.diagnose(Effort::Whole) };
        Some(diagnosed.unwrap_or_else(|| {
            let finding = unexplained(subject, case, &cause, trials, &failure.checker);
            let losses = case.crash.loses.clone();
            (
                CrashDiagnosis { finding, point, losses, operations: Vec::new() },
                cause.scenario.clone(),
            )
        }))
    };
    // Diagnose in separate trials that look for this failure only. If the real machine fails in
    // them, the whole search ends.
    let stop = || subject.trials.has_ended();
    let (mut diagnosis, mut scenario) =
        StateTrials::scope(system, Some(&failure), TrialBudget::until(&stop), diagnose)
            .map_err(|error| subject.trials.abort(error))
            .ok()??;

    let traced = RunOptions { keep_events: true, ..RunOptions::default() };
    let run = subject.trials.report(&scenario, traced)?;
    let found = run.violation_of(&failure)?;
    let explanation = Explanation::of(&scenario, &run, found);
    let message =
        if explanation.checker == found.checker { &explanation.violation } else { &found.message };
    diagnosis.finding.complaint = complaint(&run, found, message);
    scenario.about = diagnosis.finding.lines().join(" ");

    let name = format!("{}-crash-{:.6}.json", file_stem(&run), run.digest);
    let known = match &found.status {
        ViolationStatus::Known(name) => Some(name.clone()),
        ViolationStatus::Counts | ViolationStatus::Excused(_) => None,
    };
    let explained = DiagnosedFailure { diagnosis, case: case.clone(), known };
    Some((explained, (name, failure_scenario(&scenario, &run)?)))
}

/// The finding for a failure in which no single node has made a mistake that can be named. It says
/// after which operation power failed, which losses the violation needs, and on which file systems.
fn unexplained(
    subject: &ScenarioSubject<'_>,
    case: &CrashCase,
    cause: &LossCause<'_>,
    trials: &StateTrials<'_>,
    checker: &str,
) -> CrashFinding {
    let last_operation = case.crash.at - 1;
    let when = format!(
        "Power failed after operation {}, in which {} {}.",
        with_thousands_separators(case.crash.at as u64),
        subject.scenario.cluster.name(subject.moments[last_operation].node),
        subject.operations[last_operation].clause()
    );

    let needs = cause.describe_losses(None);
    let conclusion = match (&needs, cause.has_faulty_disk()) {
        (_, true) => "A disk has lost data that it had reported as synced.",
        (None, _) => "No fsync is missing: the violation needs no loss.",
        (Some(_), _) => "No single fsync was found with which the violation goes.",
    };

    let fails_on = |file_system: &FileSystem| {
        let mut scenario = cause.scenario.clone();
        scenario.disk.file_system = *file_system;
        trials.fails(&scenario)
    };
    CrashFinding {
        mistake: if cause.losses.is_empty() { Mistake::NoLoss } else { Mistake::Unexplained },
        signature: format!("{checker}: {conclusion}"),
        explanation: [when].into_iter().chain(needs).collect(),
        likeness: Likeness::default(),
        complaint: Complaint::default(),
        conclusion: conclusion.to_owned(),
        places: Vec::new(),
        operations: Vec::new(),
        file_systems: FileSystem::ALL.into_iter().filter(fails_on).collect(),
        is_forbidden_on_ext4: false,
    }
}
