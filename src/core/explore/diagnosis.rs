//! Names the loss that a violation needs, and the sync that is missing, for programs and Rust nodes
//! alike.
//!
//! ```text
//!   failing run --> its losses, as lists --> the fewest that still fail --> a node that has one
//!               --> elara_diagnosis::diagnosis
//! ```
//!
//! A *loss* is a piece of unsynced data that a power failure destroys. An *outage* is one power
//! failure at one node. A host with a *slow start* is a real server, each of whose runs takes
//! seconds.
//!
//! No loss of the reduced list can be left out. So if several nodes must lose something, the sync
//! of any one of them is missing. The explanation is about the one that has answered a client.

pub mod states;
pub mod operations;
pub mod subject;
mod unwritten;

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::Fact;
use elara_base::words::format_duration;
use elara_base::words::losses::loss_clauses;
use elara_diagnosis::diagnosis::{CrashDiagnosis, diagnose};
use elara_diagnosis::finding::{CrashFinding, Mistake};
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::reduction::{Granularity, ListedLoss, are_too_many_for_servers, reduce};
use elara_diagnosis::subject::{CrashPoint, StateVerdict, Subject};
use elara_explanation::Explanation;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::systems::System;
use elara_run::{RunError, expand};
use elara_scenario::Scenario;
use elara_simulation::outcome::NodePowerLoss;
use elara_simulation::world::fault::Target;

use crate::diagnosis::operations::OperationMoment;
use crate::diagnosis::states::StateTrials;
use crate::diagnosis::subject::{ScenarioSubject, SubjectMode};
use crate::losses::{self, listed_outage};
use crate::trials::{TrialBudget, event_cost};

/// The work of a brief diagnosis, in events of nodes in Rust: a fraction of a second.
const BRIEF_EVENTS: u64 = 600_000;
/// A diagnosis seldom succeeds with fewer runs than these, so it is not begun.
const RUNS_MIN: u64 = 12;
/// The runs of a brief diagnosis, however short they are.
const BRIEF_RUNS_MAX: u64 = 100;
/// The runs of any diagnosis.
const RUNS_MAX: u64 = 2_000;
/// The runs of a diagnosis of real servers. Each takes seconds, and they follow each other.
const SERVER_RUNS_MAX: u64 = 21;
/// The number of nodes that are diagnosed.
const NODES_MAX: usize = 3;
/// The number of losses that a sentence names.
const NAMED_LOSSES_MAX: usize = 3;

/// Extra restart delays, which test whether a failure needs a loss or only its timing.
const RESTART_DELAYS_MICROS: [u64; 6] = [1_000, 7_000, 30_000, 300, 3_000, 15_000];
/// A loss is a cause only if the failure recurs with it after this many of those delays.
const RECURRENCES_MIN: usize = 3;

/// How many runs a diagnosis or shrinking may take. No result depends on their real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// Few enough runs to finish at once. A long run gets no diagnosis, and no diagnosis gets
    /// source locations.
    Brief,
    /// All that are needed.
    Whole,
}

/// Finds by further runs whether a violation needs a power failure to lose unsynced data, and if
/// so, which mistake allows that, such as a missing fsync. Adds the results to
/// [`Explanation::experiments`], and returns the mistake if one was found.
///
/// # Errors
/// If this machine can no longer run the nodes.
pub fn add_diagnosis(
    system: &dyn System,
    scenario: &Scenario,
    run: &RunReport,
    explanation: &mut Explanation,
    effort: Effort,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Option<CrashFinding>, RunError> {
    let explained = run.conclusive_violations().find(|found| found.checker == explanation.checker);
    let Some((violation, runs)) = explained.zip(runs_max(system, run, effort)) else {
        return Ok(None);
    };

    // A user's nodes that are only stuck get no diagnosis: a lost write may put a protocol into a
    // state from which it should recover. Only a node that has stopped itself shows that it could
    // not read its disk.
    let has_exited = |node| {
        let absence = run.overview.health.absence(node, violation.found.at);
        absence.is_some_and(|absence| absence.exit_reason().is_some())
    };
    let is_stuck = violation.property.is_liveness() && !scenario.cluster.nodes().any(has_exited);
    if is_stuck && scenario.system.description.shows_messages() {
        return Ok(None);
    }

    // A run without the failure may be far longer than the one that it has ended.
    let events = (effort == Effort::Brief).then(|| 3 * BRIEF_EVENTS / event_cost(system));
    let budget = TrialBudget { runs, events, ..TrialBudget::until(stop) };
    StateTrials::scope(system, Some(&violation.failure_id()), budget, |trials| {
        add_experiments(trials, scenario, run, explanation, effort)
    })
}

/// The number of runs for the diagnosis of a run; `None` if it gets none.
fn runs_max(system: &dyn System, run: &RunReport, effort: Effort) -> Option<u64> {
    let has_slow_start = run.overview.host().has_slow_start();
    match effort {
        Effort::Whole if has_slow_start => Some(SERVER_RUNS_MAX),
        Effort::Whole => Some(RUNS_MAX),
        // The start of a server takes long, however few events it has.
        Effort::Brief if has_slow_start => None,
        Effort::Brief => {
            let runs = BRIEF_EVENTS / (run.events * event_cost(system)).max(1);
            (runs >= RUNS_MIN).then_some(runs.min(BRIEF_RUNS_MAX))
        }
    }
}

/// Does the work of [`add_diagnosis`], within the budget of these trials: reduces the data lost in
/// power failures to the part that the violation needs, and then looks for the mistake behind it.
fn add_experiments(
    trials: &StateTrials<'_>,
    scenario: &Scenario,
    run: &RunReport,
    explanation: &mut Explanation,
    effort: Effort,
) -> Option<CrashFinding> {
    let has_slow_start = run.overview.host().has_slow_start();
    let expanded = expand(scenario, run);
    let scenario = Scenario { seed: run.seed, without: run.without.clone(), ..expanded };

    // A later power failure may cause the same failure again, but the explanation is not about that
    // one.
    let mut lost = losses::of_run(&scenario, run);
    lost.retain(|loss| outage_of(run, loss).is_some_and(|outage| outage.at <= explanation.at));

    // A real server may have acknowledged an update that it had not even written yet.
    if run.overview.host().is_black_box() {
        let sentence = unwritten::next_durable_file(trials, &scenario, run, explanation);
        explanation.experiments.extend(sentence);
    }

    // A rule that is broken before any loss points to another bug.
    let first_mistake =
        explanation.first_mistake().map_or(explanation.at, |operation| operation.at);
    if !may_explain(explanation, run, &lost, first_mistake)
        || (has_slow_start && are_too_many_for_servers(&lost))
    {
        return None;
    }

    let cause = LossCause::reduced(trials, &scenario, lost.clone())?;
    if !may_explain(explanation, run, &cause.losses, explanation.at)
        || cause.has_faulty_disk()
        || cause.is_chance()
    {
        return None;
    }

    let is_cause_known = !trials.has_ended();
    let diagnosis = match cause.diagnose(effort) {
        Some((diagnosis, _)) if !trials.has_ended() => Some(diagnosis),
        _ => None,
    };

    // If the budget has run out, report nothing. Real servers are the exception: their few runs may
    // suffice to reduce the losses, though not to find the mistake.
    if trials.has_ended() && !(has_slow_start && is_cause_known) {
        return None;
    }

    let sentences = &mut explanation.experiments;
    let is_reduced = losses::of_run(&cause.scenario, &cause.run) != lost;
    if diagnosis.as_ref().is_some_and(|diagnosis| diagnosis.losses.is_empty()) {
        sentences
            .push("Further runs show that it needs no loss at all if power fails earlier.".into());
    } else if is_reduced || effort == Effort::Brief {
        // Unless the run was shrunk, the sentences are about an earlier power failure, or a smaller
        // loss.
        sentences.push("Further runs show the cause in its simplest form.".into());
    }

    let finding = diagnosis.map(|diagnosis| diagnosis.finding);
    match &finding {
        Some(finding) => sentences.extend(finding.lines_without_complaint()),
        None => sentences.extend(cause.describe_losses(None)),
    }
    finding
}

/// The outage of a run in which this loss has happened.
fn outage_of<'a>(run: &'a RunReport, loss: &ListedLoss) -> Option<&'a NodePowerLoss> {
    let all = &run.overview.power_losses;
    all.get(listed_outage(all, loss.fault, loss.node)?)
}

/// Whether any of these losses of unsynced data can have caused the violation. If the explanation
/// marks an operation as the first mistake, the loss must come by `until`. The loss must also hit
/// that operation's node, or follow the first claim (such as a vote) that the explanation shows, if
/// any: a node can forget only what it has already claimed.
fn may_explain(
    explanation: &Explanation,
    run: &RunReport,
    lost: &[ListedLoss],
    until: Instant,
) -> bool {
    let shown = explanation
        .steps
        .iter()
        .filter_map(|operation| run.recording.event(*operation.events.first()?));
    let first_claim = shown.filter(|event| event.claim().is_some()).map(|event| event.at).min();

    lost.iter().filter_map(|loss| outage_of(run, loss)).any(|outage| {
        explanation.first_mistake().is_none_or(|mistake| {
            let may_forget = first_claim.is_none_or(|claimed| claimed <= outage.at);
            outage.at <= until && (may_forget || mistake.node == Some(outage.node))
        })
    })
}

/// A failure with only the losses that it needs.
pub struct LossCause<'a> {
    trials: &'a StateTrials<'a>,
    /// The scenario that lists these losses.
    pub scenario: Scenario,
    /// The losses.
    pub losses: Vec<ListedLoss>,
    /// The run of that scenario, with its events.
    pub run: RunReport,
}

impl<'a> LossCause<'a> {
    /// Finds the fewest of the `lost` pieces of unsynced data with which a scenario still fails.
    /// `None` if it does not fail even when all of them are listed explicitly.
    pub fn reduced(
        trials: &'a StateTrials<'a>,
        scenario: &Scenario,
        lost: Vec<ListedLoss>,
    ) -> Option<Self> {
        let losses = reduce(lost, Granularity::SingleLosses, &mut |lists| {
            lists.iter().position(|list| trials.fails(&losses::with_only(scenario, list)))
        })?;

        let scenario = losses::with_only(scenario, &losses);
        let options = RunOptions { keep_events: true, ..RunOptions::default() };
        let run = trials.report(&scenario, options)?;
        Some(Self { trials, scenario, losses, run })
    }

    /// Whether a disk has lost data that it had reported as synced. An added sync would only hide
    /// that.
    #[must_use]
    pub fn has_faulty_disk(&self) -> bool {
        self.run.overview.power_losses.iter().any(|outage| outage.loss.was_reported_durable)
    }

    /// Whether the losses may only have changed the course of the run. They change the timing of
    /// all that follows, so one run that passes without them shows little. If power returns a
    /// little later, a failure that they cause recurs with them, and never without them.
    fn is_chance(&self) -> bool {
        let Some(first) = self.losses.first() else { return false };
        let fails_after = |losses: &[ListedLoss], micros: u64| {
            let mut delayed = losses::with_only(&self.scenario, losses);
            let failure = losses::power_failure(&mut delayed, first.fault).expect("it has losses");
            let delay = Duration::from_micros(micros);
            failure.restart = failure.restart.map(|downtime| match downtime {
                // The nodes keep their order, which the failure may need besides the losses.
                Distribution::Uniform(low, high) if !losses.is_empty() => {
                    Distribution::Uniform(low + delay, high + delay)
                }
                _ => Distribution::Constant(downtime.upper_bound() + delay),
            });
            self.trials.fails(&delayed)
        };

        // Each run of servers takes seconds.
        if self.run.overview.host().has_slow_start() {
            return fails_after(&[], RESTART_DELAYS_MICROS[0]);
        }
        let delays = RESTART_DELAYS_MICROS.into_iter();
        let recurrences = delays.clone().filter(|&micros| fails_after(&self.losses, micros));
        delays.into_iter().any(|micros| fails_after(&[], micros))
            || recurrences.take(RECURRENCES_MIN).count() < RECURRENCES_MIN
    }

    /// Examines the nodes that have lost data, until one shows a mistake such as a missing fsync.
    /// Returns that diagnosis, and the scenario that shows it.
    #[must_use]
    pub fn diagnose(&self, effort: Effort) -> Option<(CrashDiagnosis, Scenario)> {
        let all = operations::of_run(&self.run);
        let mut outages: Vec<(usize, NodeId)> =
            self.losses.iter().rev().map(|loss| (loss.fault, loss.node)).collect();
        outages.dedup();
        // Without a loss, only a single node can be blamed.
        if outages.is_empty() && self.scenario.cluster.size() == 1 {
            let first = self.run.overview.power_losses.first();
            outages.extend(first.map(|outage| (outage.index as usize, outage.node)));
        }

        let subjects =
            outages.into_iter().filter_map(|(fault, node)| self.subject(&all, fault, node));
        let mut subjects: Vec<ScenarioSubject<'_>> = subjects.collect();
        // The nodes that have answered a client come first.
        subjects.sort_by_key(|subject| !subject.moments.iter().any(|moment| moment.is_reply));

        // Each run of servers takes seconds.
        let count = if self.run.overview.host().has_slow_start() { 1 } else { NODES_MAX };
        subjects.into_iter().take(count).find_map(|subject| self.diagnose_node(subject, effort))
    }

    /// Prepares a crash test of one node, which moves the power failure with the index `fault`
    /// across the node's disk operations and sends since its previous outage. `all`
    /// has the operations of all nodes. `None` if the node has no such operations, or if one has
    /// failed.
    fn subject(
        &self,
        all: &[(OperationMoment, DiskOperation)],
        fault: usize,
        node: NodeId,
    ) -> Option<ScenarioSubject<'a>> {
        let position = listed_outage(&self.run.overview.power_losses, fault, node)?;
        let trace = &self.run.recording.trace;
        let outages = trace.iter().filter(|event| matches!(event.fact, Fact::DiskLost { .. }));

        // The numbers of the events between the node's previous outage and this one. Each turn of
        // the loop starts the range where the last one ended.
        let mut events = 0..0;
        for outage in outages.take(position + 1).filter(|event| event.node == Some(node)) {
            events = events.end..outage.number;
        }

        let of_node =
            all.iter().filter(|(moment, _)| moment.node == node && events.contains(&moment.event));
        let (moments, operations): (Vec<OperationMoment>, Vec<DiskOperation>) =
            of_node.cloned().unzip();
        if operations.is_empty() || operations.iter().any(|operation| operation.error.is_some()) {
            return None;
        }

        // At another operation, a role such as `leader` may be another node.
        let mut scenario = self.scenario.clone();
        let span = self.run.overview.faults.iter().find(|span| span.index as usize == fault)?;
        let failure = losses::power_failure(&mut scenario, fault)?;
        failure.target = Target::of(&span.nodes);
        failure.loses.retain(|(node, _)| span.nodes.contains(node));

        let mode = SubjectMode::Diagnosis;
        Some(ScenarioSubject { trials: self.trials, scenario, fault, mode, moments, operations })
    }

    /// Runs the crash test of one node. Returns the node's mistake, and the scenario that shows it;
    /// `None` if the runs prove no mistake.
    fn diagnose_node(
        &self,
        mut subject: ScenarioSubject<'_>,
        effort: Effort,
    ) -> Option<(CrashDiagnosis, Scenario)> {
        let node = subject.moments[0].node;
        let node_losses = losses::of_node(&self.losses, subject.fault, node);
        let file_system = self.scenario.disk.file_system;
        let point =
            CrashPoint { operations: subject.operations.len(), file_system, added_sync: None };
        // If a power failure right after the last operation does no harm, its original time is
        // kept.
        if !matches!(subject.test(&point, &node_losses).verdict, StateVerdict::Failed(_)) {
            subject.mode = SubjectMode::DiagnosisAtMoment;
        }
        let mut diagnosis = diagnose(&subject, &point, &node_losses)?;

        // All mistakes but a missing sync are concluded from the last operation and the losses of
        // one disk, which must then be all that matters.
        let is_only_cause =
            node_losses.len() == self.losses.len() && subject.mode == SubjectMode::Diagnosis;
        let is_proven = match diagnosis.finding.mistake {
            Mistake::MissingSync => true,
            Mistake::TornWrite | Mistake::NotAtomic => is_only_cause,
            Mistake::EarlyAcknowledgement | Mistake::NotRecovered => {
                is_only_cause && self.scenario.cluster.size() == 1
            }
            Mistake::IgnoredError
            | Mistake::AfterError
            | Mistake::NoLoss
            | Mistake::Unexplained => false,
        };
        if !is_proven {
            return None;
        }

        if effort == Effort::Whole {
            diagnosis = diagnosis.with_places(&subject);
        }
        diagnosis.finding.explanation.extend(self.describe_losses(Some((subject.fault, node))));
        let scenario = subject.scenario_at(&diagnosis.point, &diagnosis.losses);
        Some((diagnosis, scenario))
    }

    /// A sentence about the lost data: "The violation needs this loss: at n1, ...". It leaves out
    /// the losses of `except`, the index of a fault and a node. `None` if no loss remains.
    #[must_use]
    pub fn describe_losses(&self, except: Option<(usize, NodeId)>) -> Option<String> {
        let mut clauses = Vec::new();
        for node_losses in
            self.losses.chunk_by(|one, next| (one.fault, one.node) == (next.fault, next.node))
        {
            let ListedLoss { fault, node, .. } = node_losses[0];
            let Some(outage) = outage_of(&self.run, &node_losses[0]) else { continue };
            if except == Some((fault, node)) {
                continue;
            }

            // A node may lose the same thing twice.
            let is_repeated =
                self.losses.iter().any(|other| other.node == node && other.fault != fault);
            let when = if is_repeated {
                format!(" ({})", format_duration(outage.at.since(Instant::ZERO)))
            } else {
                String::new()
            };

            let name = self.scenario.cluster.name(node);
            for clause in
                loss_clauses(&outage.loss.unsynced, &losses::of_node(node_losses, fault, node))
            {
                clauses.push(format!("at {name}{when}, {clause}"));
            }
        }

        let noun = match clauses.len() {
            0 => return None,
            1 => "this loss".to_owned(),
            count if count <= NAMED_LOSSES_MAX => format!("{count} losses"),
            count => format!("{count} losses, among them"),
        };
        clauses.truncate(NAMED_LOSSES_MAX);
        let also = if except.is_some() { " also" } else { "" };
        Some(format!("The violation{also} needs {noun}: {}.", clauses.join("; ")))
    }
}
