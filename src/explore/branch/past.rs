//! Keeps all that a run did before the action, and replaces its future by the horizon.
//!
//! No fault can begin in the quiet phase, so a branch moves that phase behind its horizon. If the
//! phase had begun, the scenario must now state what it did: it healed all faults, it made clients
//! retry forever, and it may have made the final reads. That is not all: the phase may heal only a
//! majority, and it restarts nodes that have stopped themselves. So such a branch is verified.

use std::mem::{replace, take};
use std::time::Duration;

use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::Fact;
use elara_checkers::options::Bounds;
use elara_checkers::registry::checks_performance;
use elara_run::options::RunOptions;
use elara_run::report::RunReport;
use elara_run::run_on;
use elara_run::systems::System;
use elara_scenario::Scenario;
use elara_scenario::expectations::{Checks, Expectation};
use elara_simulation::client::workload::WorkloadEnd;
use elara_simulation::world::fault::{Fault, ScheduledFault, Target};
use elara_simulation::world::network::fates::LinkEnd;

use crate::branch::Branch;

/// The horizon is half of the time that the system needs to settle, within these limits.
const HORIZON_MIN: Duration = Duration::from_secs(3);
const HORIZON_MAX: Duration = Duration::from_secs(6);
/// The quiet phase is this much longer than the system needs to settle.
const QUIET_MARGIN: Duration = Duration::from_secs(1);

const SERVICE_LEVEL: &str = "service-level";

/// Whether nodes and clients do the same before `at` in a branch as in the original run.
pub(super) fn is_kept(
    system: &dyn System,
    branch: &Scenario,
    original: &RunReport,
    at: Instant,
) -> Result<bool, String> {
    let scenario = Scenario { without: original.without.clone(), ..branch.clone() };
    let options = RunOptions { keep_events: true, ..RunOptions::default() };
    let run = run_on(system, &scenario, &options).map_err(|error| error.to_string())?;
    let [old, new] = [original, &run].map(|run| {
        let past = run.recording.trace.iter().take_while(move |event| event.at < at);
        past.filter(|event| event.node.is_some() || matches!(event.fact, Fact::History(_)))
            .map(|event| (event.at, event.node, &event.fact))
    });
    Ok(old.eq(new))
}

impl Branch<'_> {
    pub(super) fn keep_past(&mut self) -> Result<(), String> {
        if self.at.as_nanos() > self.run.virtual_ns + 1 {
            return Err("the run has ended by then".into());
        }
        self.remove_later_faults();
        if Instant::ZERO + self.scenario.duration < self.at {
            self.reproduce_quiet_phase();
        }
        self.set_horizon();
        self.remove_expectations();
        self.scenario.branches.retain(|earlier| *earlier < self.at);
        self.scenario.branches.push(self.at);
        Ok(())
    }

    /// Whether the past has operations that would be different without its quiet phase.
    pub(super) fn has_quiet_operations(&self) -> bool {
        let workload = &self.scenario.workload;
        let depends_on_phase = workload.eager || workload.until == WorkloadEnd::Quiet;
        let is_quiet = Instant::ZERO + self.scenario.duration < self.at;
        self.run.audit() < self.at || (is_quiet && depends_on_phase)
    }

    fn remove_later_faults(&mut self) {
        let (mut begun, mut last_sent) = (SortedSet::new(), SortedMap::new());
        let link_end = |end| LinkEnd::from_endpoint(end, self.scenario.cluster.size());
        for event in self.past() {
            match event.fact {
                Fact::FaultBegan { index, .. } => _ = begun.insert(index),
                Fact::Sent { from, to, number, .. } => {
                    _ = last_sent.insert([from, to].map(link_end), number);
                }
                _ => {}
            }
        }
        let scenario = &mut self.scenario;
        for (index, mut fault) in (0..).zip(take(&mut scenario.faults)) {
            // A random fault that was due hurried eager clients, even if it did not begin.
            let has_hurried = scenario.workload.eager && fault.at < self.at;
            if begun.contains(&index) || (has_hurried && fault.can_be_held_back) {
                // Its random choices depend on its index, unless it names a stream.
                if scenario.faults.len() != index as usize {
                    fault.stream_id.get_or_insert(index.into());
                }
                scenario.faults.push(fault);
            }
        }
        scenario.network.fates.retain(|fate| {
            let link = [fate.from, fate.to];
            last_sent.get(&link).is_some_and(|last| fate.number <= *last)
        });
    }

    fn reproduce_quiet_phase(&mut self) {
        let began = Instant::ZERO + self.scenario.duration;
        let workload = &mut self.scenario.workload;
        let ends_early = workload.until == WorkloadEnd::Quiet;
        workload.retry_forever_from.get_or_insert(if ends_early {
            self.run.audit()
        } else {
            began
        });
        workload.final_reads_at.get_or_insert(self.run.audit());
        if !self.scenario.faults.is_empty() {
            let heal = Fault::Heal { target: Target::All };
            self.scenario.faults.push(ScheduledFault::new(began, heal));
        }
    }

    fn set_horizon(&mut self) {
        let scenario = &mut self.scenario;
        let settle = self.run.overview.settle;
        let horizon = (settle / 2).clamp(HORIZON_MIN, HORIZON_MAX);
        let roles = scenario.cluster.roles.iter().map(|role| role.at);
        let end = roles.fold(self.at + horizon, Ord::max);
        let old_end = Instant::ZERO + replace(&mut scenario.duration, end.since(Instant::ZERO));
        // Lessons and shrunk scenarios often end too soon for the liveness checkers.
        let is_cut_short = scenario.workload.script.is_some() || scenario.checks != Checks::Default;
        let needed =
            (is_cut_short && settle != Bounds::none().settle).then(|| settle + QUIET_MARGIN);
        scenario.quiet = needed.unwrap_or(scenario.quiet.max(QUIET_MARGIN));
        scenario.calm = scenario.calm.min(scenario.duration);
        scenario.workload.retry_forever_from.take_if(|from| *from >= self.at);
        scenario.workload.final_reads_at.take_if(|at| *at >= self.at);
        let has_old_probes = !scenario.branches.is_empty();
        let probes = self
            .probes(end, Instant::ZERO + self.scenario.length().saturating_sub(QUIET_MARGIN / 2));
        if let Some(script) = &mut self.scenario.workload.script {
            let is_old_probe = |at| has_old_probes && at >= old_end && at > self.at;
            script.retain(|entry| entry.at < end && !is_old_probe(entry.at));
            script.extend(probes);
        }
    }

    /// A verdict, a latency or a stable leader was expected of the original faults only. And an
    /// action may break other properties than the one that a lesson is about.
    fn remove_expectations(&mut self) {
        let scenario = &mut self.scenario;
        if scenario.failure.take().is_some() {
            scenario.about.clear();
        }
        scenario.expect = Expectation::Ok;
        scenario.coverage.clear();
        (scenario.watch, scenario.availability) = (None, None);
        if let Checks::Only(names) = &mut scenario.checks {
            scenario.checks = Checks::Also(take(names));
        }
        if let Checks::Also(names) = &mut scenario.checks {
            names.retain(|name| !checks_performance(name));
            if names.is_empty() {
                scenario.checks = Checks::Default;
            }
        }
        // The view of latency draws the service level, so it stays if its checker can be removed.
        if scenario.service_level.is_some() {
            let unchecked = Checks::AllBut(vec![SERVICE_LEVEL.into()]);
            if [&Checks::Default, &unchecked].contains(&&scenario.checks) {
                scenario.checks = unchecked;
            } else {
                scenario.service_level = None;
            }
        }
    }
}
