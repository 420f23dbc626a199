//! Makes a failing run explicit: random choices become lists, whose items can be removed one by
//! one.
//!
//! Each step is a candidate like any other: if the explicit scenario does not fail, that part stays
//! random.

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_diagnosis::reduction::{Granularity, reduce};
use elara_run::options::RunOptions;
use elara_run::run_valid;
use elara_scenario::Scenario;
use elara_simulation::client::script::{ScriptedOperation, script_from_trace};
use elara_simulation::outcome::FaultSpan;
use elara_simulation::world::cluster::NodeName;
use elara_simulation::world::nemesis::assign_stream_ids;
use elara_simulation::world::network::fates::fates_from_trace;

use crate::losses;
use crate::shrink::lists::{self, client_count};
use crate::shrink::simplify::constant;
use crate::shrink::{ScenarioEdit, ShrinkError, Shrinker, edit};

/// The maximal number of messages with an explicit fate (lost, delayed, duplicated or damaged). If
/// the failure needs more, fates stay random.
const MESSAGES_MAX: usize = 20;
/// With real programs, a longer list of fates is not reduced. It would take hundreds of runs, and
/// most of it is segments of TCP.
const FATES_OF_PROGRAMS_MAX: usize = 2 * MESSAGES_MAX;

/// The edits that keep only the faults that took effect, fix their random draws, and turn the
/// operations into a script.
pub(super) fn faults_and_operations(shrinker: &Shrinker<'_>) -> Vec<ScenarioEdit> {
    let spans = shrinker.report().overview.faults.iter().filter(|span| !span.has_missed());
    let effective: Vec<usize> = spans.map(|span| span.index as usize).collect();
    let script = script(shrinker);

    vec![
        edit(fix_stream_ids),
        edit(move |scenario| {
            scenario.workload.script.get_or_insert_with(|| script.clone());
        }),
        edit(move |scenario| {
            let mut index = 0;
            scenario.faults.retain(|_| {
                index += 1;
                effective.contains(&(index - 1))
            });
        }),
        // Random faults may be held back to keep the system's assumptions. Make them unconditional.
        edit(|scenario| {
            scenario.faults.iter_mut().for_each(|fault| fault.can_be_held_back = false);
        }),
    ]
}

/// Replaces each role, a name that is bound to nodes during the run, by the nodes that it got. The
/// faults and operations that use a role which was never bound are removed.
pub(super) fn fix_roles(shrinker: &mut Shrinker<'_>) {
    let mut scenario = shrinker.best().clone();
    let overview = &shrinker.report().overview;
    for role in 0..std::mem::take(&mut scenario.cluster.roles).len() as u32 {
        fix_stream_ids(&mut scenario);
        let binding = overview.roles.iter().find(|binding| binding.index == role);
        let bound = binding.map(|binding| (overview.scenario_time(binding.at), &binding.nodes));

        let end = scenario.fault_window().to;
        scenario.faults.retain_mut(|fault| {
            if let Some((at, nodes)) = bound
                && at < end
                && fault.names_role(role)
            {
                fault.bind(role, nodes);
                fault.at = fault.at.max(at);
            }
            !fault.names_role(role)
        });

        let Some(script) = &mut scenario.workload.script else { continue };
        let name = Some(NodeName::Role(role));
        script.retain_mut(|entry| {
            if let Some((at, nodes)) = bound
                && entry.to == name
            {
                entry.to = Some(NodeName::Fixed(nodes[0]));
                entry.at = entry.at.max(at);
            }
            entry.to != name
        });
    }

    shrinker.keep_first(scenario.validate().is_ok().then_some(scenario));
}

/// Gives each fault a fixed random stream, so that its draws stay the same when other faults are
/// removed.
pub fn fix_stream_ids(scenario: &mut Scenario) {
    assign_stream_ids(&mut scenario.faults);
}

/// The operations that clients invoke in the best scenario, with their times and nodes.
pub(super) fn script(shrinker: &Shrinker<'_>) -> Vec<ScriptedOperation> {
    let best = shrinker.best();
    // A trace does not show the requests of real clients. Such a client's server depends on its
    // number, so the script names the server, in case the client is renumbered.
    if best.host().has_client_programs {
        let servers = best.cluster.served().len() as u32;
        let to = |client: u32| Some(NodeId(client % servers));

        let invoked = shrinker.report().invoked();
        let entries =
            invoked.filter_map(|(_, event)| ScriptedOperation::of(event, to(event.client.0)));
        let time = |at| shrinker.report().overview.scenario_time(at);
        let entries = entries.map(|entry| ScriptedOperation { at: time(entry.at), ..entry });
        return entries.filter(|entry| entry.at < best.fault_window().to).collect();
    }

    let Some(report) = shrinker.runner.run_with_trace(&shrinker.best) else { return Vec::new() };
    // With servers, the times of a scenario count from the end of their set-up.
    let start = report.overview.setup_end.unwrap_or(Instant::ZERO);
    let end = start + best.fault_window().to.since(Instant::ZERO);
    let mut script = script_from_trace(&report.recording.trace, client_count(best), end);
    for entry in &mut script {
        entry.at = report.overview.scenario_time(entry.at);
    }
    script
}

/// Replaces a random network by a reliable one and a short list of *fates*: the single messages
/// that must be lost, delayed, duplicated or damaged for the failure. Returns whether it did.
pub(super) fn fix_message_fates(shrinker: &mut Shrinker<'_>) -> bool {
    let random = shrinker.best.clone();
    let network = &random.scenario.network;
    let Distribution::Constant(delay) = constant(network.link.delay) else { return false };
    if network.without_randomness(delay) == *network {
        return false;
    }

    let options = RunOptions { keep_trace: true, ..RunOptions::default() };
    let run =
        run_valid(shrinker.runner.system(), &random.scenario, &options, shrinker.options.stop);
    let Some(run) = shrinker.runner.or_end(run.map_err(ShrinkError::Run)) else { return false };

    let mut explicit = network.without_randomness(delay);
    let end = Instant::from_nanos(run.virtual_ns);
    explicit.fates = fates_from_trace(&run.recording.trace, random.scenario.cluster.size(), end);
    if random.scenario.host().has_slow_events() && explicit.fates.len() > FATES_OF_PROGRAMS_MAX {
        return false;
    }

    if !shrinker.apply(move |scenario| scenario.network = explicit.clone()) {
        return false;
    }
    lists::remove_fates(shrinker);

    // A long list explains less than a probability.
    let is_short = shrinker.best().network.fates.len() <= MESSAGES_MAX;
    if !is_short {
        shrinker.best = random;
    }
    is_short
}

/// Lists the losses of all power failures, and keeps only those that the failure needs. Returns
/// whether the scenario changed.
pub(super) fn fix_losses(shrinker: &mut Shrinker<'_>) -> bool {
    let before = shrinker.best().clone();
    if shrinker.report().overview.power_losses.is_empty() {
        return false;
    }

    // `reduce` proposes shorter lists of losses, and asks for the first one that still fails.
    let lost = losses::of_run(&before, shrinker.report());
    let granularity = if before.host().has_slow_start() {
        Granularity::WholeFiles
    } else {
        Granularity::SingleLosses
    };
    reduce(lost, granularity, &mut |lists| {
        let all: Vec<Scenario> =
            lists.iter().map(|list| losses::with_only(&before, list)).collect();
        // The best scenario is known to fail, so only the candidates before it need a run.
        let known = all.iter().position(|candidate| candidate == shrinker.best());
        let count = known.unwrap_or(all.len());
        shrinker.first_failing(count, &|_, index| Some(all[index].clone())).or(known)
    });
    *shrinker.best() != before
}

/// Pins each fault to what it did in the best run: a target such as `leader` or a random partition
/// becomes actual nodes, and a trigger becomes a time, unless the failure needs the trigger.
pub(super) fn fix_fault_targets(shrinker: &mut Shrinker<'_>) {
    let overview = &shrinker.report().overview;
    let mut edits: Vec<ScenarioEdit> = Vec::new();
    for span in overview.scheduled_faults() {
        let index = span.index as usize;
        let from = overview.scenario_time(span.from);

        // Two edits per fault: the first pins its nodes and its time, the second only its nodes.
        let fault = span.fault.clone();
        edits.push(edit(move |scenario| {
            let scheduled = &mut scenario.faults[index];
            scheduled.fault = fault.clone();
            scheduled.at = from;
            scheduled.trigger = None;
            if let Some(failure) = losses::power_failure(scenario, index) {
                failure.aim = Duration::ZERO;
            }
        }));

        let fault = span.fault.clone();
        edits.push(edit(move |scenario| scenario.faults[index].fault = fault.clone()));
    }
    shrinker.apply_all(edits);
}

/// The edit that replaces all targets such as `leader`, and all random partitions, by the nodes
/// that they hit in the best run.
pub(super) fn all_fault_targets(shrinker: &Shrinker<'_>) -> ScenarioEdit {
    let spans: Vec<FaultSpan> = shrinker.report().overview.scheduled_faults().cloned().collect();
    edit(move |scenario| {
        for FaultSpan { index, fault, .. } in &spans {
            scenario.faults[*index as usize].fault = fault.clone();
        }
    })
}

/// The best scenario with a fixed time for each fault that has waited: for an event, for unsynced
/// data (its `aim`), or for the set-up of servers. That time is `margin` after the fault actually
/// began.
pub(super) fn with_fault_times(shrinker: &Shrinker<'_>, margin: Duration) -> Scenario {
    let mut scenario = shrinker.best().clone();
    let overview = &shrinker.report().overview;
    for span in overview.scheduled_faults() {
        let index = span.index as usize;
        let from = overview.scenario_time(span.from);

        let scheduled = &mut scenario.faults[index];
        if scheduled.trigger.take().is_some() {
            scheduled.fault = span.fault.clone();
            scheduled.at = from + margin;
        } else if scheduled.at < from {
            scheduled.at = from + margin;
        }
        if let Some(failure) = losses::power_failure(&mut scenario, index) {
            failure.aim = Duration::ZERO;
        }
    }
    scenario
}
