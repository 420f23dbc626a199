//! Settings of a scenario that defeat its purpose. The scenario is valid and runs, but its author
//! has probably made a mistake.
//!
//! A time limit gets a warning only if it is too short even for fast messages, so a scenario can
//! still test a slow network. With such a limit, a system that answers late or never is not to
//! blame, and the run is *unknown*.

use std::time::Duration;

use elara_base::primitives::random::Probability;
use elara_base::system::{
    LatencyBounds, LowerBound, OptionValue, ServedBy, SessionSupport, SystemConfig, TooLow,
};
use elara_scenario::expectations::Checks;
use elara_scenario::{Scenario, ScenarioFile, duration_text};
use elara_simulation::client::workload::Routing;
use elara_simulation::world::fault::{ConcreteFault, PartitionShape};
use elara_simulation::world::nemesis::swarm::{MAELSTROM_KINDS, SwarmObstacle};
use elara_simulation::world::nemesis::{Nemesis, SwarmEntry};

use crate::experiment::impossible_kinds;

/// The limit `recovery` should be this many times as long as a timeout of the system, so that a few
/// elections may fail.
const TIMEOUTS_IN_RECOVERY: u32 = 4;

/// A setting that defeats the purpose of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The keys that cause it, the most important one first. A file may leave some of them out.
    pub paths: Vec<String>,
    /// The problem, and what will happen.
    pub message: String,
}

/// The warnings about a valid scenario. A recorded failure has none, because elara wrote it.
#[must_use]
pub fn warnings(file: &ScenarioFile) -> Vec<Warning> {
    let ScenarioFile { scenario, annotations } = file;
    let Ok(config) = scenario.system.config(&scenario.without) else { return Vec::new() };
    if annotations.failure.is_some() {
        return Vec::new();
    }

    let mut warnings = Warnings::about_unworkable_settings(scenario, &config);
    if !scenario.workload.clients.is_empty() {
        warnings.check_clients(scenario);
        warnings.check_think_time(scenario);
        warnings.check_rate(scenario);
    }
    warnings.check_promises(scenario);
    warnings.check_scheduled_faults(scenario);
    warnings.check_random_faults(scenario);
    warnings.check_lesson(file);
    warnings.0
}

/// The first setting with which even a correct system may never answer, if there is one.
pub(super) fn first_unworkable_setting(
    scenario: &Scenario,
    config: &SystemConfig,
) -> Option<Warning> {
    Warnings::about_unworkable_settings(scenario, config).0.into_iter().next()
}

/// The latencies of fast messages and fast disk writes.
fn fast_latencies(scenario: &Scenario) -> LatencyBounds {
    let Scenario { network, disk, cpu, .. } = scenario;
    LatencyBounds {
        nodes: scenario.cluster.size(),
        round_trip: 2 * network.fast_delay(),
        write: disk.sync.tenth_percentile() + disk.access.tenth_percentile(),
        handler: cpu.handler,
    }
}

/// A fast round trip of a client, and the key that sets it.
fn client_round_trip(Scenario { network, .. }: &Scenario) -> (Duration, &'static str) {
    match network.client_delay {
        Some(delay) => (2 * delay.tenth_percentile(), "network.client-delay"),
        None => (2 * network.fast_delay(), "network.delay"),
    }
}

struct Warnings(Vec<Warning>);

impl Warnings {
    /// The settings that leave the system no way to answer in time.
    fn about_unworkable_settings(scenario: &Scenario, config: &SystemConfig) -> Self {
        let mut warnings = Self(Vec::new());
        for option in &config.too_low(fast_latencies(scenario)) {
            warnings.check_option(option);
        }
        if !scenario.workload.clients.is_empty() {
            warnings.check_routing(scenario);
            warnings.check_attempts_fit(scenario);
        }
        warnings.check_timeouts_fit(scenario);
        warnings
    }

    fn add(&mut self, paths: &[&str], message: String) {
        let paths = paths.iter().map(|path| (*path).to_owned()).collect();
        self.0.push(Warning { paths, message });
    }

    /// Warns about an option of the system that does not exceed its lower bound.
    fn check_option(&mut self, too_low: &TooLow) {
        let TooLow { option, value, bound, threshold } = *too_low;
        let path = |name| format!("system.options.{name}");
        let counted = |count, noun| match count {
            1 => format!("a {noun}"),
            count => format!("{count} {noun}s"),
        };
        let (other_path, name, effect) = match bound {
            LowerBound::Option(name, effect) => (path(name), format!("`{name}`"), effect),
            LowerBound::RoundTrips(count, effect) => {
                ("network.delay".into(), counted(count, "round trip"), effect)
            }
            LowerBound::Syncs(count, effect) => ("disk".into(), counted(count, "sync"), effect),
            LowerBound::Handlers(count, effect) => {
                ("cpu.handler".into(), counted(count, "handler"), effect)
            }
        };

        let value = duration_text(value);
        let threshold = rounded_text(threshold);
        let message =
            format!("`{option}` ({value}) is not longer than {name} ({threshold}): {effect}");
        self.add(&[&path(option), &other_path, "system"], message);
    }

    /// Warns if clients stay with one node, though that node may refer them to another.
    fn check_routing(&mut self, scenario: &Scenario) {
        let system = &scenario.system.description;
        let size = scenario.cluster.size();
        let has_fixed_clients =
            !scenario.workload.fixed_nodes(&scenario.cluster.served()).is_empty();
        if has_fixed_clients && size > 1 && system.served_by != ServedBy::AnyNode {
            let message = format!(
                "nodes of {} refer clients to another node, and those with the routing `fixed` do \
                 not follow: some may never be answered; use `leader`",
                system.name
            );
            self.add(&["workload.routing", "workload.clients"], message);
        }
    }

    /// Warns if the time limit `recovery` is too short for several attempts of a client. A client
    /// may have to try each node before it finds one that serves it.
    fn check_attempts_fit(&mut self, scenario: &Scenario) {
        let Scenario { workload, cluster, .. } = scenario;
        let nodes = cluster.served().len();
        if nodes == 1 || workload.routing == Routing::Fixed {
            return;
        }

        let mut waits =
            vec![("workload.retry", workload.retry), ("workload.backoff", workload.backoff)];
        // Without sessions, an update is not retried, so its attempt lasts for the whole timeout.
        if scenario.system.description.sessions == SessionSupport::None {
            waits.push(("workload.timeout", workload.timeout));
        }
        let attempts = (nodes as u32).min(TIMEOUTS_IN_RECOVERY);
        for (path, wait) in waits {
            self.check_waits_fit(path, wait, attempts, scenario.recovery);
        }
    }

    /// Warns if the time limit `recovery` is too short for several timeouts of the protocol, such
    /// as failed elections. Each duration option with a lower bound is taken for such a timeout.
    fn check_timeouts_fit(&mut self, scenario: &Scenario) {
        let options = &scenario.system.description.options;
        for (name, value) in &scenario.system.options {
            if let OptionValue::Duration(longest) | OptionValue::DurationRange(_, longest) = value
                && options.iter().any(|option| option.name == name && !option.exceeds.is_empty())
            {
                self.check_waits_fit(
                    &format!("system.options.{name}"),
                    *longest,
                    TIMEOUTS_IN_RECOVERY,
                    scenario.recovery,
                );
            }
        }
    }

    /// Warns if `count` waits of this length do not fit into the recovery phase.
    fn check_waits_fit(&mut self, path: &str, wait: Duration, count: u32, recovery: Duration) {
        if count * wait > recovery {
            let [wait, needed, recovery] = [wait, count * wait, recovery].map(duration_text);
            let message = format!(
                "a recovery may take {count} waits of {wait}, and `recovery` is {recovery}: raise \
                 it to at least {needed}"
            );
            self.add(&[path, "recovery"], message);
        }
    }

    /// Warns if the network is too slow or too lossy for clients to get their answers.
    fn check_clients(&mut self, scenario: &Scenario) {
        let (round_trip, delay_path) = client_round_trip(scenario);
        let Scenario { workload, service_level, network, .. } = scenario;
        let within = service_level.map(|level| level.within);
        let times = [
            (
                "workload.timeout",
                Some(workload.timeout),
                "clients give up before they are answered",
            ),
            (
                "workload.retry",
                Some(workload.retry),
                "clients repeat requests before they are answered",
            ),
            ("service-level.within", within, "no operation is answered in time"),
        ];

        for (path, time, effect) in times {
            if let Some(time) = time
                && time <= round_trip
            {
                let time = duration_text(time);
                let round_trip_text = rounded_text(round_trip);
                let message =
                    format!("{time} is not longer than a round trip ({round_trip_text}): {effect}");
                self.add(&[path, delay_path], message);
            }
        }

        if network.link.loss == Probability::ALWAYS && network.regions.is_empty() {
            let message = "every message is lost: no client is ever answered".to_owned();
            self.add(&["network.loss"], message);
        }
    }

    /// Warns if a fixed rate makes each client's operations due faster than they can be answered.
    fn check_rate(&mut self, scenario: &Scenario) {
        let (round_trip, _) = client_round_trip(scenario);
        if let Some(interval) = scenario.workload.interval()
            && interval <= round_trip
        {
            let [interval, round_trip] = [interval, round_trip].map(rounded_text);
            let message = format!(
                "each client is due every {interval}, but a round trip takes {round_trip}: latency \
                 will measure their own backlog; add clients"
            );
            self.add(&["workload.rate"], message);
        }
    }

    /// Warns if clients wait longer between two operations than the run lasts.
    fn check_think_time(&mut self, scenario: &Scenario) {
        let Scenario { workload, duration, .. } = scenario;
        let think = workload.pause().tenth_percentile();
        if workload.script.is_none() && scenario.steps.is_none() && think >= *duration {
            let message = format!(
                "clients pause for {} after each operation, and the run lasts {}: each client \
                 invokes at most one operation",
                rounded_text(think),
                duration_text(*duration)
            );
            self.add(&["workload.rate", "workload.think", "duration"], message);
        }
    }

    /// Warns if the system promises convergence, but has only one node. No run could check that
    /// promise, so each would be *unknown*.
    fn check_promises(&mut self, scenario: &Scenario) {
        let promises = scenario.system.description.promised();
        if scenario.checks != Checks::Default || !promises.contains(&"convergence") {
            return;
        }
        if scenario.cluster.size() == 1 {
            let message = "`convergence` needs two nodes: it is not checked".to_owned();
            self.add(&["cluster.nodes"], message);
        }
    }

    /// Warns about scheduled faults that can have no effect, and partitions that cannot flap.
    fn check_scheduled_faults(&mut self, scenario: &Scenario) {
        let end = scenario.fault_window().to;
        let cluster = &scenario.cluster;
        // A single node still has links to cut if it has a region, which includes its clients, or
        // if the clients are programs.
        let is_alone = cluster.size() == 1
            && cluster.regions.is_empty()
            && !scenario.host().has_client_programs;

        for (index, scheduled) in scenario.faults.iter().enumerate() {
            let needs_peers = match &scheduled.fault {
                ConcreteFault::Partition(cut) => !matches!(cut.shape, PartitionShape::Isolate(_)),
                fault => matches!(fault, ConcreteFault::Link(_)),
            };
            if needs_peers && is_alone {
                let message =
                    "one node has no link to another: this fault has no effect".to_owned();
                self.add(&[&format!("faults[{index}]"), "cluster.nodes"], message);
            }

            let Some(lasts) = scheduled.lasts else { continue };
            if scheduled.at >= end {
                let end = duration_text(scenario.duration);
                let message =
                    format!("all faults end after {end} (`duration`): this one has no effect");
                self.add(&[&format!("faults[{index}].at"), "duration"], message);
            }

            let ConcreteFault::Partition(partition) = &scheduled.fault else { continue };
            if let Some(on) = partition.flapping
                && on >= lasts
            {
                let on = duration_text(on);
                let lasts = duration_text(lasts);
                let message =
                    format!("it would pause after {on}, and ends after {lasts}: it does not flap");
                self.add(&[&format!("faults[{index}].flapping")], message);
            }
        }
    }

    /// Warns if the nemesis will inject some of its faults rarely or never.
    fn check_random_faults(&mut self, scenario: &Scenario) {
        let window = scenario.duration.saturating_sub(scenario.calm);
        if window.is_zero() && !scenario.nemesis.is_none() {
            let message = "the whole run is calm: there are no random faults".to_owned();
            return self.add(&["calm", "duration"], message);
        }

        let generators = match &scenario.nemesis {
            Nemesis::Generators(generators) => generators,
            Nemesis::Swarm(entries) => return self.check_swarm(scenario, entries),
        };
        for (index, generator) in generators.iter().enumerate() {
            let every = generator.every.tenth_percentile();
            // With `in-turn`, the first fault begins at once.
            if every > window && !generator.in_turn {
                let every = rounded_text(every);
                let window = duration_text(window);
                let message = format!(
                    "the first one comes after {every}, and the time for random faults is \
                     {window}: most runs have none"
                );
                self.add(&[&format!("nemesis[{index}].every"), "duration"], message);
            }
        }
    }

    /// Warns about kinds of faults for which the cluster is too small. They are no error, so that
    /// one list of kinds serves clusters of several sizes.
    fn check_swarm(&mut self, scenario: &Scenario, entries: &[SwarmEntry]) {
        // The command line writes this list for any number of nodes. The user has not named it.
        if entries.iter().cloned().eq(MAELSTROM_KINDS.iter().map(|&kind| SwarmEntry::from(kind))) {
            return;
        }

        for (index, kind, obstacle) in impossible_kinds(scenario, entries) {
            if obstacle == SwarmObstacle::SmallCluster {
                let message = format!(
                    "the swarm never injects `{kind}`: the cluster has too few nodes or regions \
                     for it"
                );
                self.add(&[&format!("nemesis.swarm[{index}]")], message);
            }
        }
    }

    /// Warns if the scenario's animation, its `lesson`, begins only after the faults and the load.
    fn check_lesson(&mut self, file: &ScenarioFile) {
        let end = file.scenario.duration;
        if file.annotations.lesson.as_ref().is_some_and(|lesson| lesson.from >= end) {
            let end = duration_text(end);
            let message =
                format!("the faults and the load end after {end}: there is nothing to animate");
            self.add(&["lesson.from", "duration"], message);
        }
    }
}

/// A duration as text. A long one is rounded down to whole milliseconds.
fn rounded_text(span: Duration) -> String {
    let is_long = span >= Duration::from_millis(10);
    duration_text(if is_long { Duration::from_millis(span.as_millis() as u64) } else { span })
}
