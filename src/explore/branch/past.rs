//! Keeps all that a run did before the action, and replaces its future by the horizon.
//!
//! No fault can begin in the recovery phase, so a branch moves that phase behind its horizon. Its
//! probes are nothing that a scenario can state. So of a recovery phase that has begun, a branch
//! keeps only the healing, and takes its action right after that.

use std::mem::take;
use std::time::Duration;

use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::Fact;
use elara_checkers::registry::checks_performance;
use elara_scenario::expectations::{Checks, Expectation};
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::world::fault::{Fault, ScheduledFault, Target};
use elara_simulation::world::network::fates::LinkEnd;

use crate::branch::Branch;

/// The time for which an action has its effect: enough for a few elections.
const HORIZON: Duration = Duration::from_secs(3);

const SERVICE_LEVEL: &str = "service-level";

impl Branch<'_> {
    pub(super) fn keep_past(&mut self) {
        self.remove_later_faults();
        let recovery = self.scenario.chaos().to;
        if recovery < self.at && !self.scenario.faults.is_empty() {
            let heal = Fault::Heal { target: Target::All };
            self.scenario.faults.push(ScheduledFault::new(recovery, heal));
        }
        self.set_horizon();
        self.remove_expectations();
        self.note_action();
    }

    /// The scenario no longer has the run that it expects or records.
    pub(super) fn note_action(&mut self) {
        if self.scenario.failure.take().is_some() {
            self.scenario.about.clear();
        }
        self.scenario.expect = Expectation::Ok;
        self.scenario.branches.retain(|earlier| *earlier < self.at);
        self.scenario.branches.push(self.at);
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

    fn set_horizon(&mut self) {
        let scenario = &mut self.scenario;
        let roles = scenario.cluster.roles.iter().map(|role| role.at);
        // A request may have to wait until its client has given up the last one.
        let horizon = HORIZON.max(scenario.workload.timeout);
        let end = roles.fold(self.at + horizon, Ord::max);
        let last_moment = |end: Instant| Instant::from_nanos(end.as_nanos().saturating_sub(1));
        let old_last_moment = last_moment(scenario.chaos().to);
        scenario.duration = end.since(Instant::ZERO);
        scenario.calm = scenario.calm.min(scenario.duration);
        if let Some(script) = &mut scenario.workload.script {
            // The operations that an earlier action has added below move with the horizon.
            for entry in script.iter_mut() {
                if entry.at == old_last_moment && entry.at > self.at {
                    entry.at = last_moment(end);
                }
            }
            script.retain(|entry| entry.at < end);
        }

        for operation in self.missing_operations() {
            let entry = ScriptedOperation { client: 0, at: last_moment(end), to: None, operation };
            let script = self.scenario.workload.script.get_or_insert_default();
            if !script.contains(&entry) {
                script.push(entry);
            }
        }
    }

    /// A latency or a stable leader was expected of the original faults only. And an
    /// action may break other properties than the one that a lesson is about.
    fn remove_expectations(&mut self) {
        let scenario = &mut self.scenario;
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
