//! Judges the run of a scenario as one *state* of a crash test: one point at which power fails,
//! with one choice of the unsynced data that is lost. A *trial* is such a run.

use std::sync::Arc;

use elara_base::node::unsynced::AddedSync;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::Stage;
use elara_diagnosis::subject::{Complaint, StateResult, StateVerdict};
use elara_run::options::RunOptions;
use elara_run::report::{RunReport, ViolationReport};
use elara_scenario::Scenario;
use elara_simulation::outcome::NodePowerLoss;

use crate::failure::worst_violation;
use crate::losses::listed_outage;
use crate::trials::{Ended, Trial, TrialVerdict, Trials};

/// The trials of a diagnosis or of a crash test.
pub type StateTrials<'a> = Trials<'a, TestedState>;

/// The parts of a run that a diagnosis needs.
pub struct TestedState {
    /// The verdict on the state.
    pub tested: StateResult,
    power_losses: Vec<NodePowerLoss>,
}

impl TestedState {
    /// The outcome of the fault with this index for a node; `None` if it has not hit the node.
    #[must_use]
    pub fn outage(&self, fault: usize, node: NodeId) -> Option<&NodePowerLoss> {
        listed_outage(&self.power_losses, fault, node).map(|position| &self.power_losses[position])
    }
}

impl StateTrials<'_> {
    /// Whether the run of this scenario has the failure.
    pub fn fails(&self, scenario: &Scenario) -> bool {
        matches!(self.test(scenario, None).tested.verdict, StateVerdict::Failed(_))
    }

    /// Judges a scenario, in which one node may make an extra sync. The result is cached.
    pub fn test(
        &self,
        scenario: &Scenario,
        added_sync: Option<(NodeId, AddedSync)>,
    ) -> Arc<TestedState> {
        let options = RunOptions { added_sync, ..self.up_to_failure() };
        self.cached(scenario, &options, |state, trial| {
            let (verdict, power_losses) = match trial {
                Ok(trial) => (self.state_verdict(&trial), trial.run.overview.power_losses),
                Err(Ended) => (StateVerdict::Unknown("the test was stopped".into()), Vec::new()),
            };
            TestedState { tested: StateResult { state, verdict }, power_losses }
        })
    }

    /// Runs a scenario up to the failure. `None` if the trials have ended.
    pub fn report(&self, scenario: &Scenario, options: RunOptions) -> Option<RunReport> {
        if self.has_ended() {
            return None;
        }
        let options = RunOptions { stop_at: self.up_to_failure().stop_at, ..options };
        self.run(scenario, &options).ok().map(|trial| trial.run)
    }

    /// The options for a run that stops as soon as the checker of the sought failure objects.
    fn up_to_failure(&self) -> RunOptions {
        let stop_at = self.failure.map(|failure| failure.checker.clone());
        RunOptions { stop_at, ..RunOptions::default() }
    }

    /// Translates the result of a rerun into the verdict of a crash test. If no particular failure
    /// is sought, any violation fails, and a run passes only if the system has visibly recovered.
    fn state_verdict(&self, Trial { verdict, run }: &Trial) -> StateVerdict {
        let failed = |found: Option<&ViolationReport>| {
            let found = found.expect("the run has reproduced it");
            StateVerdict::Failed(complaint(run, found, &found.message))
        };
        match (verdict, self.failure) {
            (TrialVerdict::Reproduced, Some(failure)) => failed(run.violation_of(failure)),
            (TrialVerdict::Reproduced, None) => failed(worst_violation(run)),
            (TrialVerdict::Gone, Some(_)) => StateVerdict::Passed,
            (TrialVerdict::Unchecked(reason), Some(_)) => StateVerdict::Unknown(reason.clone()),
            (_, None) => {
                why_recovery_is_unproven(run).map_or(StateVerdict::Passed, StateVerdict::Unknown)
            }
        }
    }
}

/// Formats a violation for the report of a crash test, with the standard error of a node whose
/// process has ended, if there is one.
#[must_use]
pub fn complaint(run: &RunReport, found: &ViolationReport, message: &str) -> Complaint {
    let ended = run.symptoms.iter().find(|node| node.symptoms.has_ended);
    Complaint {
        message: format!("Violation: {message} ({}).", found.checker),
        output: ended.map(|node| node.symptoms.standard_error.clone()).unwrap_or_default(),
    }
}

/// The reason why a run without a violation does not show that the system has recovered. A run that
/// is cut short leaves some checkers without anything to check, so a successful operation counts.
fn why_recovery_is_unproven(run: &RunReport) -> Option<String> {
    // Power may fail before the first update.
    let mut reasons = run.unknown_because.iter().enumerate();
    if let Some((_, reason)) = reasons.find(|(position, _)| !run.idle_reasons.contains(position)) {
        return Some(reason.clone());
    }

    let overview = &run.overview;
    let is_down = |node: &_| overview.health.absence(*node, Instant::MAX).is_some();
    if let Some(node) = overview.cluster.nodes().find(is_down) {
        return Some(format!("{} is down at the end", overview.name(node)));
    }

    let mut healed = overview.phases.iter().skip_while(|phase| phase.stage != Stage::Recovery);
    let has_served = healed.any(|phase| phase.operations.ok > 0);
    (!has_served && !run.unknown_because.is_empty())
        .then(|| "no operation succeeded after the restart".to_owned())
}
