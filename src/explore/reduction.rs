//! Finds by experiment, in a few reruns, which faults a failure can do without.
//!
//! ```text
//!   all faults -> none -> those of one class -> halves, quarters ... single ones
//! ```
//!
//! If a rerun fails in the same way, the faults that it lacks were not needed. A rerun that passes
//! proves little, because each fault shifts the timing of all that follows. So the faults that
//! remain are enough, but need not be necessary. [`shrink`](crate::shrink) also removes operations
//! and nodes, and takes a hundred times as many runs.
//!
//! A short list of steps is cheap to rerun, so a failure that has that form is shrunk instead.

use std::collections::BTreeSet;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::words::count_of;
use elara_explanation::Explanation;
use elara_explanation::faults::why_no_effect;
use elara_run::minimize::minimize;
use elara_run::options::RunOptions;
use elara_run::pool::Pool;
use elara_run::report::{FaultOrigin, FaultSpan, RunRecording, RunReport, ViolationReport};
use elara_run::systems::System;
use elara_run::{RunError, expand, run_valid};
use elara_scenario::Scenario;
use elara_simulation::world::fault::{Fault, FaultClass};
use elara_simulation::world::nemesis::HealScope;

use crate::failure::{Failure, failure_scenario, file_stem, worst_violation};
use crate::shrink::explicit::fix_stream_ids;
use crate::shrink::forms::{in_steps, mostly_waits};
use crate::shrink::times::end_soon_after;
use crate::shrink::{ShrinkError, ShrinkOptions, for_single_run, shrink_run};
use crate::trials::{MakeCandidate, StopRequest, TrialBudget, Trials, event_cost, has_script};

/// The work for one failure, in events of nodes in Rust: about a second.
const EVENTS: u64 = 2_000_000;
/// The reruns for one failure, however long or short they are. Real servers get the fewest.
const RERUNS_MIN: u64 = 10;
const RERUNS_MAX: u64 = 40;
/// The reruns of a stepped run. Most have only some dozens of steps.
const STEPPED_RERUNS_MAX: u64 = 2_000;

/// A failing run with fewer faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReducedRun {
    /// Its record, which lists the faults or the steps.
    pub scenario: Scenario,
    /// The run, without a trace.
    pub run: RunReport,
    /// The classes of the faults with which the original run still fails.
    pub needs: BTreeSet<FaultClass>,
    /// Whether a time limit or Ctrl-C has ended the reruns.
    pub was_stopped: bool,
    /// The number of faults before the violation in the original run.
    faults_before: usize,
    /// The number of steps before shrinking; 0 if no steps were shrunk.
    steps_before: usize,
    reruns: u64,
    reruns_max: u64,
}

/// The time of the worst violation of a run, in nanoseconds.
fn violated_at(run: &RunReport) -> u64 {
    worst_violation(run).map_or(0, |worst| worst.at_ns)
}

/// The faults and the repairs that have begun by the worst violation of a run.
fn spans(run: &RunReport) -> impl Iterator<Item = &FaultSpan> {
    let end = violated_at(run);
    run.overview.faults.iter().filter(move |span| span.from.as_nanos() <= end)
}

/// The faults that have taken effect by the worst violation of a run, without repairs.
fn effective_faults(run: &RunReport) -> impl Iterator<Item = &FaultSpan> {
    spans(run)
        .filter(|span| !span.fault.is_repair() && why_no_effect(&run.overview, span).is_none())
}

/// The nodes that the recovery phase has switched off by the worst violation of a run.
fn switched_off(run: &RunReport) -> impl Iterator<Item = &NodeId> {
    spans(run).filter(|span| span.origin == FaultOrigin::RecoveryPhase).flat_map(|span| &span.nodes)
}

/// The classes of the faults before the worst violation of a run.
pub(crate) fn fault_classes(run: &RunReport) -> BTreeSet<FaultClass> {
    // Steps delay and lose messages.
    let of_steps = (step_count(run) > 0).then_some(FaultClass::Network);
    effective_faults(run).map(|span| span.fault.traits().class).chain(of_steps).collect()
}

fn step_count(run: &RunReport) -> usize {
    run.overview.played.steps.as_ref().map_or(0, Vec::len)
}

impl ReducedRun {
    /// Reruns a failing run of this scenario with fewer faults, and keeps the smallest that fails
    /// in the same way. The result depends on real time only if `stop` does. `None` if there is
    /// nothing to remove, or no rerun could be made.
    ///
    /// # Errors
    /// If this machine can no longer run the nodes.
    pub fn of(
        system: &dyn System,
        scenario: &Scenario,
        run: &RunReport,
        pool: Pool,
        stop: StopRequest<'_>,
    ) -> Result<Option<Self>, RunError> {
        let worst = worst_violation(run).map(ViolationReport::failure_id);
        let Some((worst, Failure { cause, .. })) = worst.zip(Failure::of(run)) else {
            return Ok(None);
        };

        let expanded = for_single_run(&expand(scenario, run));
        let mut listed = Scenario { seed: run.seed, without: run.without.clone(), ..expanded };
        fix_stream_ids(&mut listed);

        if run.overview.stop_at.is_some() && listed.steps.is_none() {
            // The reruns that pass must not take much longer than the one that has failed.
            let stopped = run.overview.scenario_time(Instant::from_nanos(run.virtual_ns));
            let last_fault = listed.faults.iter().map(|fault| fault.at).max();
            let end = stopped.max(last_fault.unwrap_or_default());
            listed = end_soon_after(end)(&listed).unwrap_or(listed);
            listed.calm = listed.calm.min(listed.duration);
        }

        let reruns_max = match EVENTS / (run.events * event_cost(system)).max(1) {
            // The start of a server takes long, however few events it has.
            _ if run.overview.host().has_slow_start() => RERUNS_MIN,
            affordable => affordable.clamp(RERUNS_MIN, RERUNS_MAX),
        };
        let faults_before = effective_faults(run).count();
        let best = Self {
            scenario: listed,
            run: run.clone(),
            was_stopped: false,
            faults_before,
            steps_before: 0,
            needs: BTreeSet::new(),
            reruns: 0,
            reruns_max,
        };

        let keeps_stated = has_script(system) || scenario.watch.is_some();
        let budget = TrialBudget { runs: reruns_max, pool, ..TrialBudget::until(stop) };
        let mut reduced = Trials::scope(system, Some(&worst), budget, |trials| {
            let mut reducer = Reducer { trials, cause, keeps_stated, best };
            if faults_before > 0 && step_count(run) == 0 {
                reducer.heal_all_nodes();
                reducer.remove_classes();
                reducer.remove_single_faults();
            }
            Self { reruns: trials.runs(), needs: fault_classes(&reducer.best.run), ..reducer.best }
        })?;

        reduced.shrink_steps(system, pool, stop)?;
        reduced.was_stopped = stop();
        if reduced.reruns == 0 || !reduced.make_record(system, scenario, &run.replay)? {
            return Ok(None);
        }
        Ok(Some(reduced))
    }

    /// Shrinks the run as a list of steps (single deliveries, timers, requests and restarts), if it
    /// is such a list or fails in that form too.
    fn shrink_steps(
        &mut self,
        system: &dyn System,
        pool: Pool,
        stop: StopRequest<'_>,
    ) -> Result<(), RunError> {
        let found = worst_violation(&self.run).expect("the run fails");
        let listed = in_steps(system, &self.scenario, &self.run, found, stop)?;
        let listed = listed.as_ref().map_or(&self.scenario, |(listed, _)| listed);
        let Some(steps) = &listed.steps else { return Ok(()) };

        let options = ShrinkOptions {
            checker: Some(found.checker.clone()),
            runs_max: STEPPED_RERUNS_MAX,
            pool,
            stop,
            ..ShrinkOptions::default()
        };
        let shrunk = match shrink_run(system, listed, &options, false) {
            Ok(shrunk) => shrunk,
            Err(ShrinkError::Run(error)) => return Err(error),
            // The repetition for its explanation reports nodes that are not deterministic.
            Err(_) => return Ok(()),
        };

        if self.scenario.steps.is_none() && mostly_waits(&shrunk.scenario) {
            return Ok(());
        }

        self.steps_before = steps.len();
        if self.scenario.steps.is_some() {
            self.needs = fault_classes(&shrunk.report);
        }
        self.reruns = shrunk.runs;
        self.reruns_max = STEPPED_RERUNS_MAX;
        self.scenario = shrunk.scenario;
        self.run = RunReport { recording: RunRecording::default(), ..shrunk.report };
        Ok(())
    }

    /// Turns the reduced scenario into a recorded failure that can be replayed. `original` and
    /// `command` are the scenario and the command line that found it. Returns whether it still
    /// fails.
    fn make_record(
        &mut self,
        system: &dyn System,
        original: &Scenario,
        command: &str,
    ) -> Result<bool, RunError> {
        if self.run.overview.stop_at.is_some() {
            self.run = run_valid(system, &self.scenario, &RunOptions::default(), &|| false)?;
        }

        // If no rerun has failed, this is still the swarm's run, whose faults are listed already.
        self.run.overview.played.faults.clear();
        command.clone_into(&mut self.run.replay);
        let Some(mut record) = failure_scenario(&self.scenario, &self.run) else {
            return Ok(false);
        };

        let failure = record.failure.as_mut().expect("it is a record");
        failure.reduced = true;
        failure.origin = original.origin_settings();
        failure.variations = self.scenario.failure.as_ref().and_then(|shrunk| shrunk.variations);
        self.scenario = record;
        Ok(true)
    }

    /// A name for its file. The digest tells apart the settings of a sweep.
    #[must_use]
    pub fn file_name(&self) -> String {
        format!("{}-{:.6}.json", file_stem(&self.run), self.run.digest)
    }

    /// Its explanation, from a repetition with a trace.
    #[must_use]
    pub fn explanation(&self, traced: &RunReport) -> Option<Explanation> {
        let explanation = Explanation::of_first(&self.scenario, traced)?;
        Some(Explanation { experiments: vec![self.sentence()], ..explanation })
    }

    /// The sentence that tells how this run differs from the original one.
    fn sentence(&self) -> String {
        let seed = self.run.seed;

        // The number of reruns matters only if they are slow or were cut short.
        let stopped = if self.was_stopped { "stopped after " } else { "" };
        let cost = if self.was_stopped || self.run.overview.host().has_slow_events() {
            format!(" ({stopped}{} of at most {})", count_of(self.reruns, "rerun"), self.reruns_max)
        } else {
            String::new()
        };

        if self.steps_before > 0 {
            let kept = step_count(&self.run);
            let all = count_of(self.steps_before as u64, "step");
            return format!("This is seed {seed}, shrunk from {all} to {kept}{cost}.");
        }

        let before = count_of(self.faults_before as u64, "fault") + " before the violation";
        match effective_faults(&self.run).count() {
            0 => format!("This is seed {seed} without its {before}: it still fails{cost}."),
            kept if kept < self.faults_before => {
                format!(
                    "This is seed {seed} with only {kept} of its {before}: it still fails{cost}."
                )
            }
            _ => format!(
                "Seed {seed} has {before}; brief reruns with fewer did not fail in this way{cost}."
            ),
        }
    }
}

/// The search for a run with fewer faults.
struct Reducer<'a> {
    trials: &'a Trials<'a>,
    /// The cause that a rerun must have: its first broken rule.
    cause: String,
    /// Whether the checks rely on the faults that the scenario states, so that these must stay.
    keeps_stated: bool,
    best: ReducedRun,
}

impl Reducer<'_> {
    /// Tries a recovery phase that heals all nodes, if the violation came after one that did not.
    fn heal_all_nodes(&mut self) {
        let ReducedRun { run, scenario, .. } = &self.best;
        let health = &run.overview.health;
        let is_after_faults =
            health.recovery_since().is_some_and(|since| since.as_nanos() <= violated_at(run));
        if health.core().is_some() && is_after_faults {
            let healed = Scenario { tail: Some(HealScope::All), ..scenario.clone() };
            self.keep_first(1, &|_| Some(healed.clone()));
        }
    }

    /// Tries no faults, and then each class of faults alone (such as network or disk), beginning
    /// with the class of the latest fault.
    fn remove_classes(&mut self) {
        let scenario = self.best.scenario.clone();
        let run = &self.best.run;

        let mut classes: Vec<FaultClass> = Vec::new();
        for span in effective_faults(run) {
            classes.retain(|known| *known != span.fault.traits().class);
            classes.insert(0, span.fault.traits().class);
        }

        let mut lists = vec![Vec::new()];
        if classes.len() > 1 {
            // Half of the reruns are left for the single faults.
            classes.truncate(self.best.reruns_max as usize / 2);
            for class in classes {
                let is_kept = |fault: &Fault| fault.traits().class == class || fault.is_repair();
                let kept = spans(run).filter(|span| is_kept(&span.fault));
                lists.push(kept.map(|span| span.index).collect());
            }
        }
        self.keep_first_list(&scenario, lists.len(), &|index| lists[index].clone());
    }

    /// Removes halves of the remaining faults, then quarters, and so on down to single ones.
    fn remove_single_faults(&mut self) {
        let scenario = self.best.scenario.clone();
        let listed = spans(&self.best.run).filter(|span| span.origin == FaultOrigin::Schedule);
        let mut all: Vec<u32> = listed.map(|span| span.index).collect();

        // `minimize` removes from the end, and the earliest faults are the likeliest to be idle.
        all.reverse();
        minimize(all.len(), &mut |count, list| {
            self.keep_first_list(&scenario, count, &|index| {
                list(index).into_iter().map(|position| all[position]).collect()
            })
        });
    }

    /// Tries `count` subsets of a scenario's faults; `list(i)` gives the positions in subset `i`.
    /// Returns the index of the first that still fails, as [`keep_first`](Self::keep_first) does.
    fn keep_first_list(
        &mut self,
        scenario: &Scenario,
        count: usize,
        list: &(dyn Fn(usize) -> Vec<u32> + Sync),
    ) -> Option<usize> {
        let keeps_stated = self.keeps_stated;
        self.keep_first(count, &|index| {
            let kept = list(index);
            let listed = (0..).zip(&scenario.faults).filter(|(position, fault)| {
                kept.contains(position) || keeps_stated && !fault.can_be_held_back
            });
            let faults: Vec<_> = listed.map(|(_, fault)| fault.clone()).collect();
            (faults != scenario.faults).then(|| Scenario { faults, ..scenario.clone() })
        })
    }

    /// Returns the index of the first candidate that fails in the same way, and keeps it unless it
    /// has more faults than the best one.
    fn keep_first(&mut self, count: usize, make: MakeCandidate<'_>) -> Option<usize> {
        let valid = |index| make(index).filter(|candidate| candidate.validate().is_ok());
        let stop_at = self.best.run.overview.stop_at.clone();
        let options = RunOptions { stop_at, ..RunOptions::default() };

        let (index, (candidate, run)) =
            self.trials.first(count, &valid, &options, |candidate, run, _| {
                Ok(self.is_alike(&run).then_some((candidate, run)))
            })?;

        // A rerun may fail later than the best one, and so after more faults.
        if effective_faults(&run).count() <= effective_faults(&self.best.run).count() {
            self.best.scenario = candidate;
            self.best.run = run;
        }
        Some(index)
    }

    /// Whether a run that has the failure can stand for the original one in a report.
    fn is_alike(&self, run: &RunReport) -> bool {
        // A node that a removed fault had kept down may be switched off instead: a new fault.
        let was_off = |node| switched_off(&self.best.run).any(|off| off == node);
        if !switched_off(run).all(was_off) {
            return false;
        }

        let worst = worst_violation(run).map(ViolationReport::failure_id);
        worst.as_ref() == self.trials.failure
            && Failure::of(run).is_some_and(|failure| failure.cause == self.cause)
    }
}
