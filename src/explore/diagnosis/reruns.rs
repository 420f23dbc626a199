//! Runs the variants of one scenario, each at most once, and judges them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use elara_base::node::unsynced::AddedSync;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::Stage;
use elara_crash_test::subject::{Complaint, StateVerdict, Tested};
use elara_run::options::RunOptions;
use elara_run::report::{NodePowerLoss, RunReport, ViolationReport};
use elara_run::run_valid;
use elara_run::systems::System;
use elara_scenario::Scenario;

use crate::failure::violations_by_harm;
use crate::losses::listed_outage;

/// The parts of a run that a diagnosis needs.
pub(crate) struct Rerun {
    pub tested: Tested,
    power_losses: Vec<NodePowerLoss>,
}

impl Rerun {
    /// The outcome of the fault with this index for a node; `None` if it has not hit the node.
    pub fn outage(&self, fault: usize, node: NodeId) -> Option<&NodePowerLoss> {
        listed_outage(&self.power_losses, fault, node).map(|position| &self.power_losses[position])
    }
}

/// The runs so far.
pub(crate) struct Reruns<'a> {
    pub system: &'a dyn System,
    /// The failure that counts; `None`: every violation.
    failure: Option<&'a ViolationReport>,
    stop: &'a (dyn Fn() -> bool + Sync),
    /// The number of runs after which all others are unknown.
    runs_max: usize,
    /// The number of events after which all other runs are unknown, if there is one.
    pub events_max: Option<u64>,
    /// The error of the first run that could not be made, as when the real machine has failed.
    pub error: Arc<OnceLock<String>>,
    events: AtomicU64,
    done: Mutex<SortedMap<u64, Arc<Rerun>>>,
}

impl<'a> Reruns<'a> {
    pub fn new(
        system: &'a dyn System,
        failure: Option<&'a ViolationReport>,
        runs_max: usize,
        stop: &'a (dyn Fn() -> bool + Sync),
    ) -> Self {
        Self {
            system,
            failure,
            stop,
            runs_max,
            events_max: None,
            error: Arc::default(),
            events: AtomicU64::new(0),
            done: Mutex::default(),
        }
    }

    fn done(&self) -> MutexGuard<'_, SortedMap<u64, Arc<Rerun>>> {
        self.done.lock().expect("nothing panics while it has the lock")
    }

    /// Whether runs may have been left out. Conclusions from their verdicts are then worthless.
    pub fn is_exhausted(&self) -> bool {
        self.done().len() >= self.runs_max
            || self.events_left() == Some(0)
            || self.error.get().is_some()
            || (self.stop)()
    }

    fn events_left(&self) -> Option<u64> {
        self.events_max.map(|most| most.saturating_sub(self.events.load(Ordering::Relaxed)))
    }

    pub fn fails(&self, scenario: &Scenario) -> bool {
        matches!(self.run(scenario, None).tested.verdict, StateVerdict::Failed(_))
    }

    pub fn run(&self, scenario: &Scenario, added_sync: Option<(NodeId, AddedSync)>) -> Arc<Rerun> {
        let key = Digest::of_debug(&(scenario, &added_sync));
        if let Some(known) = self.done().get(&key) {
            return Arc::clone(known);
        }
        let run = self.report(scenario, RunOptions { added_sync, ..RunOptions::default() });
        let (verdict, power_losses) = match run {
            Ok(run) => (self.verdict(&run), run.overview.power_losses),
            Err(reason) => (StateVerdict::Unknown(reason), Vec::new()),
        };
        let rerun = Arc::new(Rerun { tested: Tested { state: key, verdict }, power_losses });
        self.done().insert(key, Arc::clone(&rerun));
        rerun
    }

    /// Runs a scenario up to the failure.
    pub fn report(&self, scenario: &Scenario, options: RunOptions) -> Result<RunReport, String> {
        if self.is_exhausted() {
            return Err("the test was stopped".to_owned());
        }
        let stop_at = self.failure.map(|it| it.checker.clone());
        let options = RunOptions { stop_at, events_max: self.events_left(), ..options };
        let run = run_valid(self.system, scenario, &options, self.stop)
            .map_err(|error| self.error.get_or_init(|| error.message).clone())?;
        self.events.fetch_add(run.events, Ordering::Relaxed);
        Ok(run)
    }

    fn verdict(&self, run: &RunReport) -> StateVerdict {
        let counts = |found: &&ViolationReport| {
            self.failure.is_none_or(|it| it.failure_id() == found.failure_id())
        };
        if let Some(found) = violations_by_harm(run).into_iter().find(counts) {
            return StateVerdict::Failed(complaint(run, found, &found.message));
        }
        let doubt = match self.failure {
            Some(failure) => doubt_about(run, &failure.checker),
            None => doubt_about_recovery(run),
        };
        doubt.map_or(StateVerdict::Passed, StateVerdict::Unknown)
    }
}

/// A violation as the objection to a state.
pub(crate) fn complaint(run: &RunReport, found: &ViolationReport, message: &str) -> Complaint {
    let ended = run.symptoms.iter().find(|it| it.symptoms.has_ended);
    Complaint {
        message: format!("Violation: {message} ({}).", found.checker),
        output: ended.map(|it| it.symptoms.standard_error.clone()).unwrap_or_default(),
    }
}

/// The reason why a run without the failure does not show that it is gone.
fn doubt_about(run: &RunReport, checker: &str) -> Option<String> {
    let is_open = run.violations.iter().chain(&run.withdrawn).any(|it| it.checker == checker)
        || run.overview.undecided.contains(&checker);
    let stop = run.stopped.as_ref().map(ToString::to_string);
    stop.or_else(|| is_open.then(|| format!("{checker} has no verdict about this failure")))
}

/// The reason why a run without a violation does not show that the system has recovered. A run that
/// is cut short leaves some checkers without anything to check, so its clients are the witnesses.
fn doubt_about_recovery(run: &RunReport) -> Option<String> {
    let vacuous: Vec<String> = run
        .nothing_to_check
        .iter()
        .map(|(checker, reason)| format!("{checker}: {reason}"))
        .collect();
    if let Some(reason) = run.unknown_because.iter().find(|reason| !vacuous.contains(reason)) {
        return Some(reason.clone());
    }
    let overview = &run.overview;
    if let Some(down) =
        overview.health.downtimes().iter().find(|it| it.to.as_nanos() == run.virtual_ns)
    {
        return Some(format!("{} is down at the end", overview.name(down.node)));
    }
    let mut healed = overview.phases.iter().skip_while(|phase| phase.stage != Stage::Quiet);
    let has_served = healed.any(|phase| phase.operations.ok > 0);
    (!has_served && !run.unknown_because.is_empty())
        .then(|| "no operation succeeded after the restart".to_owned())
}
