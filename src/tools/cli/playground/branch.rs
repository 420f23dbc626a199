//! Branches a run: edits its scenario so that the run stays the same up to a moment, and then takes
//! an [`Action`]. Each click in the playground is such an edit.
//!
//! ```text
//!   the run      ---- fault ------+---- fault ----| recovery phase |
//!                                 |
//!   its branch   ---- fault ------+ action ............| recovery phase |
//!                    the past         the horizon
//! ```
//!
//! The branch drops all later faults and scripted operations, because they were chosen for the
//! original run, and would pass for effects of the action. The action's
//! fault lasts until another action undoes it, or until the *horizon* ends: the few seconds for
//! which the branch goes on. Only `PullPlug` ends by itself. The recovery phase heals the rest.

use std::mem::take;
use std::time::Duration;

use elara_base::history::{HistoryEvent, Operation, Phase, Value, functions};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Absence, Endpoint, Event, Fact, Stop};
use elara_run::report::RunReport;
use elara_scenario::checkers::checks_performance;
use elara_scenario::expectations::{Checks, Expectation};
use elara_scenario::{Annotations, Scenario, ScenarioFile};
use elara_simulation::client::script::{ScriptedOperation, script_from_trace};
use elara_simulation::client::workload::ClientGroup;
use elara_simulation::outcome::{FaultOrigin, FaultSpan};
use elara_simulation::world::cluster::NodeName;
use elara_simulation::world::fault::{
    ConcreteFault, MachineFault, Partition, PartitionMode, PartitionShape, PowerFailure,
    ProcessEffect, ScheduledFault, Target,
};
use elara_simulation::world::network::fates::{ExplicitFate, LinkEnd, MessageFate};
use serde::{Deserialize, Serialize};

/// The time for which an action has its effect: enough for a few elections, or for gossiping nodes
/// to remove a member.
const HORIZON: Duration = Duration::from_secs(5);

/// The name of the checker of a scenario's service level.
const SERVICE_LEVEL: &str = "service-level";

/// After a total power failure, the machines boot one by one within this span.
const POWER_RETURNS: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(1_500)];

/// Something that a person does to a running cluster. Nodes and clients are given by their names.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// Kills the process of a node that is not down.
    Crash(String),
    /// Cuts the power of a node that is not down.
    PowerOff(String),
    /// Starts a node that is down.
    Restart(String),
    /// Pauses a running node.
    Pause(String),
    /// Resumes a paused node.
    Resume(String),
    /// Cuts the power of all nodes, for about a second.
    PullPlug,
    /// Cuts the links between two sets of nodes. If both are regions, their clients are cut off
    /// too. Other clients still reach both.
    Cut([Vec<String>; 2]),
    /// Heals the links between two sets of nodes, and no others.
    Heal([Vec<String>; 2]),
    /// Sends a read to a node, from the first client that is free.
    Read(String),
    /// Sends a write to a node, in the same way.
    Write(String),
    /// Drops a message that is in flight.
    Drop {
        /// The sender.
        from: String,
        /// The receiver.
        to: String,
        /// The message's number on that link, from 0.
        number: u64,
    },
}

/// The scenario of a branch, while it is edited.
struct Branch<'a> {
    scenario: Scenario,
    annotations: Annotations,
    run: &'a RunReport,
    /// The time of the action. All earlier events are the past.
    at: Instant,
}

/// Returns a file whose run has the events of `run` before `at`, and takes the action at `at`.
/// `run` is a run of `file` with its trace; it may have other patterns turned off. Of the
/// recovery phase, the new run repeats only the healing and the clients' operations.
///
/// # Errors
/// A sentence, if the action is impossible at that time: a node that is down cannot crash.
pub fn branch(
    file: &ScenarioFile,
    run: &RunReport,
    at: Instant,
    action: &Action,
) -> Result<ScenarioFile, String> {
    assert!(!run.recording.trace.is_empty(), "the run has its trace");
    if at.as_nanos() > run.virtual_ns + 1 {
        return Err("the run has ended by then".into());
    }
    if run.overview.played.steps.is_some() {
        return Err("the steps of this run decide all that happens; choose another seed".into());
    }

    // List the run's random faults and settings explicitly, so that they can be edited.
    let scenario = elara_run::expand(&file.scenario, run);
    // The lesson keeps its captions only if they were written for this run.
    let lesson = run.overview.annotations.lesson.clone();
    let annotations = Annotations { lesson, ..file.annotations.clone() };

    let mut branch = Branch { scenario, annotations, run, at };
    if let Action::Drop { from, to, number } = action
        && branch.is_in_recovery()
    {
        // The fate of a message holds in any phase, so nothing else changes, not even the end.
        if at.as_nanos() > run.virtual_ns {
            return Err("the run ends before that message arrives".into());
        }
        branch.drop_message([from, to], *number)?;
        branch.record_action_time();
        return Ok(ScenarioFile { scenario: branch.scenario, annotations: branch.annotations });
    }

    branch.remove_later_operations();
    // The spans of the run refer to faults by index, so an action ends them before any is removed.
    let faults = branch.apply(action)?;
    branch.keep_past();

    let Branch { mut scenario, annotations, .. } = branch;
    scenario.faults.extend(faults);
    scenario.validate().map_err(|error| error.problem)?;
    Ok(ScenarioFile { scenario, annotations })
}

impl<'a> Branch<'a> {
    /// Edits the scenario for an action, and returns the faults to add.
    fn apply(&mut self, action: &Action) -> Result<Vec<ScheduledFault>, String> {
        let is_running = |absence: Option<Absence>| absence.is_none();
        let is_paused = |absence| absence == Some(Absence::Paused);
        let is_down = |absence| matches!(absence, Some(Absence::Down(_)));
        let has_process = |absence| !is_down(absence);
        let target = |name, is_allowed| self.node_in_state(name, is_allowed).map(Target::Node);

        let fault = match action {
            Action::Crash(name) => {
                ConcreteFault::Crash { target: target(name, &has_process)?, restart: None }
            }
            Action::PowerOff(name) => power_failure(target(name, &has_process)?, None),
            Action::Restart(name) => ConcreteFault::Restart { target: target(name, &is_down)? },
            Action::Pause(name) => MachineFault::Pause.on(target(name, &is_running)?),
            Action::PullPlug => {
                if self.scenario.cluster.nodes().all(|node| is_down(self.absence(node))) {
                    return Err("all nodes are down".into());
                }
                let [min, max] = POWER_RETURNS;
                power_failure(Target::All, Some(Distribution::Uniform(min, max)))
            }
            Action::Cut(sides) => cut(PartitionShape::Sides(self.targets(&self.sides(sides)?))),
            Action::Heal(sides) => return self.heal(&self.sides(sides)?),
            Action::Resume(name) => return Ok(self.resume(self.node_in_state(name, &is_paused)?)),
            Action::Read(name) | Action::Write(name) => {
                let is_read = matches!(action, Action::Read(_));
                let operation = if is_read { self.next_read() } else { self.next_write() };
                self.send(operation, self.node(name)?);
                return Ok(Vec::new());
            }
            Action::Drop { from, to, number } => {
                self.drop_message([from, to], *number)?;
                return Ok(Vec::new());
            }
        };
        Ok(vec![ScheduledFault::new(self.at, fault)])
    }

    fn node(&self, name: &str) -> Result<NodeId, String> {
        let cluster = &self.scenario.cluster;
        let node = cluster.nodes().find(|node| cluster.name(*node) == name);
        node.ok_or_else(|| format!("there is no node `{name}`"))
    }

    /// The node with this name, if its state allows the action. The error names its state.
    fn node_in_state(
        &self,
        name: &str,
        is_allowed: &dyn Fn(Option<Absence>) -> bool,
    ) -> Result<NodeId, String> {
        let node = self.node(name)?;
        match self.absence(node) {
            absence if is_allowed(absence) => Ok(node),
            None => Err(format!("{name} is running")),
            Some(Absence::Paused) => Err(format!("{name} is paused")),
            Some(Absence::Down(_)) => Err(format!("{name} is down")),
        }
    }

    fn sides(&self, sides: &[Vec<String>; 2]) -> Result<[Vec<NodeId>; 2], String> {
        let nodes = |names: &[String]| -> Result<_, _> {
            names.iter().map(|name| self.node(name)).collect()
        };
        Ok([nodes(&sides[0])?, nodes(&sides[1])?])
    }

    /// The two sides of a partition, as targets of a fault. If each side is exactly one region, the
    /// targets are those regions, so that their clients are cut off too.
    fn targets(&self, sides: &[Vec<NodeId>; 2]) -> Vec<Target> {
        let region_of = |side: &Vec<NodeId>| {
            let mut regions = self.scenario.cluster.regions.iter().map(|region| &region.nodes);
            regions.position(|all| all.len() == side.len() && all.iter().all(|n| side.contains(n)))
        };
        let list = |side: &Vec<_>| Target::List(side.iter().copied().map(Target::Node).collect());

        match sides.each_ref().map(region_of) {
            [Some(one), Some(other)] => vec![Target::Region(one), Target::Region(other)],
            _ => sides.iter().map(list).collect(),
        }
    }

    /// The beginning of the run's recovery phase, until `set_horizon` moves it.
    fn recovery(&self) -> Instant {
        self.scenario.fault_window().to
    }

    fn is_in_recovery(&self) -> bool {
        self.recovery() < self.at
    }

    /// The events before the action.
    fn past(&self) -> &'a [Event] {
        let trace = &self.run.recording.trace;
        &trace[..trace.partition_point(|event| event.at < self.at)]
    }

    /// Why a node does not run at the end of the past; `None` if it runs.
    fn absence(&self, node: NodeId) -> Option<Absence> {
        match self.at.as_nanos().checked_sub(1) {
            Some(last) => self.run.overview.health.absence(node, Instant::from_nanos(last)),
            // No machine has been switched on yet.
            None => Some(Absence::Down(Stop::PowerFailure)),
        }
    }

    fn active_faults(&self) -> Vec<&'a FaultSpan> {
        let spans = self.run.overview.scheduled_faults();
        spans.filter(|span| span.from < self.at && self.at <= span.to).collect()
    }

    /// Ends an active fault now. Returns the faults in `rest`, which last as long as it would have.
    fn replace_fault(&mut self, span: &FaultSpan, rest: Vec<ConcreteFault>) -> Vec<ScheduledFault> {
        let elapsed = self.at.since(span.from);
        let lasts = self.scenario.faults[span.index as usize].lasts.replace(elapsed);
        let left = lasts.map(|lasts| lasts.saturating_sub(elapsed));
        if left == Some(Duration::ZERO) {
            return Vec::new();
        }

        rest.into_iter().map(|fault| ScheduledFault::new(self.at, fault).lasting(left)).collect()
    }

    /// Ends each fault that pauses this node, and pauses its other nodes again.
    fn resume(&mut self, node: NodeId) -> Vec<ScheduledFault> {
        let mut faults = Vec::new();
        for span in self.active_faults().into_iter().filter(|span| span.nodes.contains(&node)) {
            if span.fault.traits().process == ProcessEffect::Paused {
                let others = span.nodes.iter().copied().filter(|other| *other != node);
                let paused = others.filter(|other| self.absence(*other) == Some(Absence::Paused));
                let rest = paused.map(|other| MachineFault::Pause.on(Target::Node(other)));
                faults.extend(self.replace_fault(span, rest.collect()));
            }
        }
        faults
    }

    /// Ends each fault that severs a link between the two sides, and returns new faults that keep
    /// its other links cut. Fails if no link between the sides is cut.
    fn heal(&mut self, [one, other]: &[Vec<NodeId>; 2]) -> Result<Vec<ScheduledFault>, String> {
        let crosses = |from, to| one.contains(&from) && other.contains(&to);
        let mut faults: Option<Vec<_>> = None;
        for span in self.active_faults() {
            let links = span.fault.severed_links(&self.scenario.cluster);
            let pairs = links.iter().map(|(from, to)| (NodeId(from.0), NodeId(to.0)));
            let (healed, still_cut): (Vec<_>, Vec<_>) =
                pairs.partition(|&(from, to)| crosses(from, to) || crosses(to, from));
            if healed.is_empty() {
                continue;
            }

            // Links are directed. One that is cut in both directions becomes a single pair.
            let (mut both_ways, one_way): (Vec<_>, Vec<_>) = still_cut
                .into_iter()
                .partition(|&(from, to)| links.contains(to.into(), from.into()));
            both_ways.retain(|(from, to)| from < to);
            let mut shapes: Vec<PartitionShape> = one_way
                .into_iter()
                .map(|(from, to)| PartitionShape::OneWay(Target::Node(from), Target::Node(to)))
                .collect();
            if !both_ways.is_empty() {
                shapes.push(PartitionShape::Pairs(both_ways));
            }

            let cut_again = |shape| match &span.fault {
                ConcreteFault::Partition(partition) => {
                    ConcreteFault::Partition(Partition { shape, ..*partition })
                }
                _ => cut(shape),
            };
            let rest = shapes.into_iter().map(cut_again).collect();
            faults.get_or_insert_default().extend(self.replace_fault(span, rest));
        }
        faults.ok_or_else(|| "no link between these nodes is cut".into())
    }

    /// Edits the scenario so that a message in flight is lost now. `names` are its sender and its
    /// receiver, and `number` is its number on that link, from 0.
    fn drop_message(&mut self, names: [&String; 2], number: u64) -> Result<(), String> {
        let has_names = |ends: [Endpoint; 2]| {
            ends.map(|end| self.run.overview.endpoint_name(end)).each_ref() == names
        };
        let sent = self.past().iter().rev().find_map(|event| match event.fact {
            Fact::Sent { from, to, number: sent_number, .. }
                if sent_number == number && has_names([from, to]) =>
            {
                Some((event, [from, to]))
            }
            _ => None,
        });

        // The delivery or the loss of a message is an event whose cause is its send.
        let is_in_flight = |sent: &Event| self.past().iter().all(|end| end.cause != sent.number);
        let Some((sent, ends)) = sent.filter(|(sent, _)| is_in_flight(sent)) else {
            return Err("this message is not in flight".into());
        };

        let [from, to] = ends.map(|end| LinkEnd::from_endpoint(end, self.scenario.cluster.size()));
        let fate = ExplicitFate::LostAfter(self.at.since(sent.at));
        let fates = &mut self.scenario.network.fates;
        fates.retain(|other| (other.from, other.to, other.number) != (from, to, number));
        fates.push(MessageFate { from, to, number, fate });
        Ok(())
    }
}

/// A plain partition of this shape: it drops all messages, even those in flight.
const fn cut(shape: PartitionShape) -> ConcreteFault {
    let mode = PartitionMode::Cut;
    ConcreteFault::Partition(Partition { shape, mode, flapping: None, keeps_in_flight: false })
}

fn power_failure(target: Target, restart: Option<Distribution>) -> ConcreteFault {
    ConcreteFault::PowerFailure(PowerFailure {
        restart,
        ..PowerFailure::of(target, Duration::ZERO)
    })
}

impl Branch<'_> {
    /// Keeps all that the run did before the action, and removes the later faults. The run then
    /// goes on for a few seconds, the *horizon*, before its final recovery phase heals all faults.
    ///
    /// No fault can begin in the recovery phase, so a branch moves that phase behind its horizon.
    /// If the phase has begun, faults and a script take the place of the part that is past.
    fn keep_past(&mut self) {
        self.remove_later_faults();
        if self.is_in_recovery() {
            self.repeat_healing();
        }

        self.set_horizon();
        self.remove_expectations();
        self.record_action_time();
    }

    /// Adds the faults that do what the recovery phase did at its beginning: it heals all nodes, or
    /// else only a core, and may switch off others.
    fn repeat_healing(&mut self) {
        let recovery = self.recovery();
        let overview = &self.run.overview;
        let faults = &mut self.scenario.faults;

        if !faults.is_empty() {
            let target = overview.health.core().map_or(Target::All, Target::of);
            faults.push(ScheduledFault::new(recovery, ConcreteFault::Heal { target }));
        }
        for span in overview.faults.iter().filter(|span| span.origin == FaultOrigin::RecoveryPhase)
        {
            faults.push(ScheduledFault::new(recovery, span.fault.clone()));
        }
    }

    /// Records the time of the action. The scenario no longer has the run that it expects or
    /// records, so it forgets both.
    fn record_action_time(&mut self) {
        if self.annotations.failure.take().is_some() {
            self.scenario.about.clear();
        }
        self.annotations.expect = Expectation::Ok;
        self.annotations.branches.retain(|earlier| *earlier < self.at);
        self.annotations.branches.push(self.at);
    }

    /// Removes the faults that have not begun by the time of the action, and the listed fates (such
    /// as a loss or a delay) of messages that have not been sent by then.
    fn remove_later_faults(&mut self) {
        let mut begun = SortedSet::new();
        let mut last_sent = SortedMap::new();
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
            // Eager clients skip their think time when a random fault is due, even if it never
            // begins.
            let has_affected_clients = scenario.workload.eager && fault.at < self.at;
            if begun.contains(&index) || (has_affected_clients && fault.can_be_held_back) {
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

    /// Ends the scenario at least `HORIZON` after the action, so that the action can take effect.
    /// If the clients' script lacks operations that checkers need, adds them at the very end.
    fn set_horizon(&mut self) {
        // The effect may have to wait for a fault that ends by itself, such as a partition.
        let fault_ends = self.active_faults().into_iter().map(|span| span.to);
        let from = fault_ends.filter(|end| *end < self.recovery()).fold(self.at, Ord::max);

        // A request waits until its client has finished or given up the earlier ones.
        let script = self.scenario.workload.script.iter().flatten();
        let waiting = script.count().saturating_sub(self.invoked_before(self.at).len());
        let horizon = HORIZON.max(self.scenario.workload.timeout * (waiting as u32 + 1));

        let scenario = &mut self.scenario;
        // A role is a name that is bound to nodes at a set time. The run must last until then.
        let roles = scenario.cluster.roles.iter().map(|role| role.at);
        let end = roles.fold(from + horizon, Ord::max);
        scenario.duration = end.since(Instant::ZERO);
        scenario.calm = scenario.calm.min(scenario.duration);

        let last_moment = Instant::from_nanos(end.as_nanos() - 1);
        for operation in self.missing_operations() {
            let entry = ScriptedOperation { client: 0, at: last_moment, to: None, operation };
            self.scenario.workload.script.get_or_insert_default().push(entry);
        }
    }

    /// Removes the checks of performance, which hold only for the original faults. Turns the
    /// default checkers on, because an action may break other properties than a lesson is about.
    fn remove_expectations(&mut self) {
        let scenario = &mut self.scenario;
        scenario.coverage.clear();
        scenario.watch = None;
        scenario.availability = None;

        if let Checks::Only(names) = &mut scenario.checks {
            scenario.checks = Checks::Also(take(names));
        }
        if let Checks::Also(names) = &mut scenario.checks {
            names.retain(|name| !checks_performance(name));
            if names.is_empty() {
                scenario.checks = Checks::Default;
            }
        }

        // The latency chart shows the service level, so keep it if its checker can be turned off.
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

/// The reads and writes of actions. They imitate the run's own operations, so they fit any system:
/// a write is an increment of a counter, a message for a log, or a transfer in a bank.
impl Branch<'_> {
    fn client_count(&self) -> u32 {
        self.scenario.workload.groups().count() as u32
    }

    /// The operations that the clients have invoked before a time, as a script.
    fn invoked_before(&self, until: Instant) -> Vec<ScriptedOperation> {
        script_from_trace(self.past(), self.client_count(), until)
    }

    /// Removes the scripted operations that have not been invoked, except for the requests of
    /// earlier actions that wait for their clients. A random workload goes on, unless the recovery
    /// phase has ended it.
    fn remove_later_operations(&mut self) {
        let is_in_recovery = self.is_in_recovery();
        let mut of_load = self.invoked_before(self.at);
        let of_recovery =
            of_load.split_off(of_load.partition_point(|entry| entry.at < self.recovery()));

        let script = match &mut self.scenario.workload.script {
            Some(script) => script,
            None if is_in_recovery => self.scenario.workload.script.insert(of_load.clone()),
            None => return,
        };

        // A client may be behind its script, so count its invocations instead of comparing times.
        let mut invocations = SortedMap::<u32, usize>::new();
        for entry in &of_load {
            *invocations.entry(entry.client).or_default() += 1;
        }
        script.retain(|entry| {
            let left = invocations.entry(entry.client).or_default();
            let is_invoked = *left > 0;
            *left = left.saturating_sub(1);

            let is_waiting = !is_in_recovery && self.annotations.branches.contains(&entry.at);
            entry.at < self.at && (is_invoked || is_waiting)
        });
        script.extend(of_recovery);
    }

    /// The operations of the run and of its script, sorted by their distance in time from the
    /// action. Those of earlier actions come first, so that a read gets the key of such a write.
    fn nearest_operations(&self) -> Vec<Operation> {
        let trace = &self.run.recording.trace;
        let mut script = script_from_trace(trace, self.client_count(), self.run.final_reads_from());
        let workload = &self.scenario.workload;
        script.extend(workload.script.iter().flatten().map(|entry| workload.resolved(entry)));
        script.sort_by_key(|entry| {
            let is_action = entry.at <= self.at && self.annotations.branches.contains(&entry.at);
            (!is_action, entry.at.as_nanos().abs_diff(self.at.as_nanos()))
        });
        script.into_iter().map(|entry| entry.operation).collect()
    }

    /// A write like the nearest one, with new values: many checkers need them to be unique.
    fn next_write(&self) -> Operation {
        let mut writes = self.nearest_operations();
        writes.retain(|operation| !is_query(operation));
        let mut last = writes.iter().map(|write| write.value.highest_number()).max().unwrap_or(0);
        // Each new value is the next multiple of ten: after 23 come 30, 40 and so on.
        let mut new_value = || {
            last = (last / 10 + 1).saturating_mul(10);
            Value::Int(last)
        };

        let simple = writes.iter().find(|write| write.value.as_int().is_some());
        let Some(write) = simple.or(writes.first()) else {
            return Operation::new(functions::WRITE, Value::Int(0), new_value());
        };

        let value = match &write.value {
            Value::Int(_) => new_value(),
            // The steps of a transaction are lists of a function, a key and a value.
            Value::List(steps) => Value::list(steps.iter().map(|step| match step.elements() {
                [function, key, Value::Int(_)] => {
                    Value::list([function.clone(), key.clone(), new_value()])
                }
                _ => step.clone(),
            })),
            other => other.clone(),
        };
        Operation { value, ..write.clone() }
    }

    /// A read that would show the next write.
    fn next_read(&self) -> Operation {
        let write = self.next_write();
        let mut reads = self.nearest_operations().into_iter().filter(is_query);
        let read = reads.find(|read| read.key == write.key);
        read.or_else(|| write.final_reads().into_iter().next())
            .unwrap_or_else(|| Operation::new(functions::READ, write.key, Value::Nil))
    }

    /// The operations that a script lacks for a verdict of all checkers: an update, a read like
    /// those of the run, and a read of a register, because checkers of registers ignore a system's
    /// own functions.
    fn missing_operations(&self) -> Vec<Operation> {
        let Some(script) = &self.scenario.workload.script else { return Vec::new() };
        let mut missing = Vec::new();
        if self.client_count() == 0 {
            return missing;
        }

        if script.iter().all(|entry| is_query(&entry.operation)) {
            missing.push(self.next_write());
        }

        let read = self.next_read();
        let standard = self.scenario.system.description.standard_functions;
        let is_custom = !functions::is_read(&read.function);
        // The final reads that follow from an update are standard reads.
        if is_custom && script.iter().all(|entry| entry.operation != read) {
            missing.push(read.clone());
        }
        if standard.contains(&functions::READ) && is_custom && read.key != Value::Nil {
            missing.push(Operation::new(functions::READ, read.key, Value::Nil));
        }
        missing
    }

    /// Adds an operation to the script. A random workload first becomes a script of its past.
    fn send(&mut self, operation: Operation, to: NodeId) {
        let at = self.at;
        if self.scenario.workload.script.is_none() {
            self.scenario.workload.script = Some(self.invoked_before(at));
        }
        if self.client_count() == 0 {
            let group = ClientGroup { count: 1, near: None, operations: Vec::new(), routing: None };
            self.scenario.workload.clients = vec![group];
        }

        let client = self.best_client(to);
        let script = self.scenario.workload.script.get_or_insert_default();
        script.push(ScriptedOperation { client, at, to: Some(NodeName::Fixed(to)), operation });
        script.sort_by_key(|entry| entry.at);
    }

    /// A client that waits for no answer, if there is one; among those, one near the node.
    fn best_client(&self, node: NodeId) -> u32 {
        let is_busy = |client| {
            let mut history = self.past().iter().rev().filter_map(|event| match &event.fact {
                Fact::History(line) => Some(&**line),
                _ => None,
            });
            let latest = history.find(|line| line.client.0 == client);
            matches!(latest, Some(HistoryEvent { phase: Phase::Invoke, .. }))
        };

        let workload = &self.scenario.workload;
        let regions = &self.scenario.cluster.regions;
        let region = regions.iter().position(|region| region.nodes.contains(&node));
        let cost = |&(client, group): &(u32, usize)| {
            (is_busy(client), workload.clients[group].near != region)
        };
        let (client, _) = (0..).zip(workload.groups()).min_by_key(cost).expect("there is a client");
        client
    }
}

/// Whether an operation only reads. A system does not say that of its own functions, so we assume
/// it of those without an argument.
fn is_query(operation: &Operation) -> bool {
    operation.is_read()
        || (operation.value == Value::Nil && operation.function != functions::DELETE)
}
