//! A scenario as the subject of a crash test: one of its power failures is moved from operation to
//! operation. A *loss* is a piece of unsynced data that the power failure destroys.

use std::sync::Arc;
use std::time::Duration;

use elara_base::node::unsynced::{Loss, Unsynced};
use elara_base::primitives::time::Instant;
use elara_diagnosis::operation::DiskOperation;
use elara_diagnosis::subject::{CrashPoint, StateResult, StateVerdict, Subject};
use elara_run::options::RunOptions;
use elara_scenario::Scenario;
use elara_simulation::world::fault::Target;

use crate::diagnosis::operations::OperationMoment;
use crate::diagnosis::states::{StateTrials, TestedState};
use crate::losses::power_failure;
use crate::shrink::times::end_at;

/// In a search, the time for which nodes are without power.
pub const OUTAGE: Duration = Duration::from_millis(100);

/// The purpose of a [`ScenarioSubject`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SubjectMode {
    /// The diagnosis of one node. The other nodes lose what the scenario lists.
    Diagnosis,
    /// Like `Diagnosis`, but after the last operation the power fails at its original moment, which
    /// the failure needs.
    DiagnosisAtMoment,
    /// The search through the operations of all nodes. The run ends soon after the recovery. If the
    /// node that has made the last operation loses something, the others lose all that they can: a
    /// replica that keeps its copy would hide the loss.
    Search,
}

/// A power failure of a scenario, and the operations after which it may happen. Losses are those of
/// the node of the last operation.
pub struct ScenarioSubject<'a> {
    /// The runs that test its states.
    pub trials: &'a StateTrials<'a>,
    /// Its power failures list the losses of all nodes that they may hit.
    pub scenario: Scenario,
    /// The index of the power failure among the faults.
    pub fault: usize,
    /// The purpose of its tests.
    pub mode: SubjectMode,
    /// For each of the `operations`, its position in the run.
    pub moments: Vec<OperationMoment>,
    /// The operations after which the power may fail.
    pub operations: Vec<DiskOperation>,
}

impl ScenarioSubject<'_> {
    /// The moment of the last operation before a crash point.
    fn moment(&self, point: &CrashPoint) -> Option<OperationMoment> {
        self.moments[..point.operations].last().copied()
    }

    /// The scenario in which power fails at this point, which must follow an operation, with these
    /// losses.
    #[must_use]
    pub fn scenario_at(&self, point: &CrashPoint, losses: &[Loss]) -> Scenario {
        let moment = self.moment(point).expect("the point follows an operation");
        let mut scenario = self.scenario.clone();
        scenario.disk.file_system = point.file_system;

        let failure = power_failure(&mut scenario, self.fault).expect("it is a power failure");
        // The node of the last operation is known by now, so name it, and give it a list of losses.
        if failure.target == Target::TriggerNode {
            failure.target = Target::Node(moment.node);
            failure.loses = vec![(moment.node, Vec::new())];
        }

        // In a search, the other nodes lose all that they can. A run without losses shows how much.
        let others_lose_all = self.mode == SubjectMode::Search && !losses.is_empty();
        let lossless = others_lose_all.then(|| self.run(point, &self.scenario_at(point, &[])));
        for (node, listed) in &mut failure.loses {
            if *node == moment.node {
                *listed = losses.to_vec();
            } else if let Some(lossless) = &lossless
                && let Some(outage) = lossless.outage(self.fault, *node)
            {
                *listed = outage.loss.unsynced.all();
            }
        }

        // Power fails right after the operation, without a random delay or a wait for unsynced
        // data.
        if self.mode != SubjectMode::DiagnosisAtMoment || point.operations < self.operations.len() {
            failure.within = Duration::ZERO;
            failure.aim = Duration::ZERO;
            let scheduled = &mut scenario.faults[self.fault];
            scheduled.at = moment.armed_at;
            scheduled.trigger = Some(moment.trigger);
            scheduled.can_be_held_back = false;
        }

        if self.mode == SubjectMode::Search {
            end_at(&mut scenario, moment.armed_at.since(Instant::ZERO) + OUTAGE);
        }
        scenario
    }

    /// The scenario in which power fails at this point with these losses, and its run.
    #[must_use]
    pub fn run_with_losses(
        &self,
        point: &CrashPoint,
        losses: &[Loss],
    ) -> (Scenario, Arc<TestedState>) {
        let scenario = self.scenario_at(point, losses);
        let rerun = self.run(point, &scenario);
        (scenario, rerun)
    }

    /// Runs `scenario`. If the point adds a sync, the node of its last operation makes that sync.
    fn run(&self, point: &CrashPoint, scenario: &Scenario) -> Arc<TestedState> {
        let node = self.moment(point).expect("the point follows an operation").node;
        self.trials.test(scenario, point.added_sync.clone().map(|sync| (node, sync)))
    }
}

impl Subject for ScenarioSubject<'_> {
    fn name(&self) -> String {
        match (self.mode, self.moments.first()) {
            (SubjectMode::Search, _) | (_, None) => self.scenario.name.clone(),
            (_, Some(moment)) => self.scenario.cluster.name(moment.node).to_owned(),
        }
    }

    fn operations(&self) -> &[DiskOperation] {
        &self.operations
    }

    /// The data that the node of the last operation has not synced at this point. A run in which
    /// power fails there without any loss shows it.
    fn unsynced(&self, point: &CrashPoint) -> Unsynced {
        let view = self.moment(point).and_then(|moment| {
            let rerun = self.run(point, &self.scenario_at(point, &[]));
            Some(rerun.outage(self.fault, moment.node)?.loss.unsynced.clone())
        });
        view.unwrap_or_else(|| Unsynced { file_system: point.file_system, ..Unsynced::default() })
    }

    /// Runs the scenario with a power failure at this point that has these losses. The verdict is
    /// unknown if the power failure has missed its operation.
    fn test(&self, point: &CrashPoint, losses: &[Loss]) -> StateResult {
        let unknown = |state, reason: &str| StateResult {
            state,
            verdict: StateVerdict::Unknown(reason.to_owned()),
        };
        let Some(moment) = self.moment(point) else {
            return unknown(0, "no operation has happened");
        };
        let (_, rerun) = self.run_with_losses(point, losses);

        // In a search, power must fail at exactly the recorded time of the operation. A diagnosis
        // cannot require that: an added sync shortens later ones, and the two file systems sync
        // different things.
        let must_keep_time = self.mode == SubjectMode::Search;
        let outage = rerun.outage(self.fault, moment.node);
        if outage.is_some_and(|outage| outage.at == moment.at || !must_keep_time)
            || matches!(rerun.tested.verdict, StateVerdict::Unknown(_))
        {
            return rerun.tested.clone();
        }
        unknown(
            rerun.tested.state,
            "the run did not repeat up to its operation, so the nodes may not be deterministic",
        )
    }

    /// The place in the source code that has made the disk call of this operation, if it is known.
    /// For a real program, that takes a further run.
    fn place(&self, operation: usize) -> Option<String> {
        let OperationMoment { node, caller, .. } = self.moments[operation];
        let is_server = self.scenario.servers().is_some_and(|all| all.kind_of(node).is_some());
        let is_program = self.scenario.host().has_processes || is_server;
        let (true, Some(programs)) = (is_program, self.trials.system.programs()) else {
            // An async node's files call the disk later, from elara's code, so that caller is
            // useless.
            let is_async = |file: &str| file.contains("src/tokio/") || file.contains("elara-tokio");
            let caller = caller.filter(|caller| !is_async(caller.file()));
            return caller.map(|caller| format!("{}:{}", caller.file(), caller.line()));
        };

        programs.place_of_disk_call(node, self.operations[operation].call, &|| {
            _ = self.trials.report(&self.scenario, RunOptions::default());
        })
    }
}
