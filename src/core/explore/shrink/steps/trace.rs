//! Reads the order of deliveries, timers, requests, actions and crashes from the trace of a run.
//!
//! Partitions and pauses need no steps: they only decide that order. The list is a guess, because
//! it has no times, so its caller runs it.

use std::sync::Arc;

use elara_base::history::functions;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TraceIndex;
use elara_base::trace::{Event, Fact, FaultKind, HELLO, Stop};
use elara_run::report::RunReport;
use elara_simulation::client::script::ScriptedOperation;
use elara_simulation::steps::plan::{Firings, MessageName, Step, first_word};
use elara_simulation::world::fault::ConcreteFault;

/// Orders the steps: the number of the event after which a step belongs, and that of its own event.
type SortKey = (u64, u64);

/// The steps of a traced run until `end`. With `interrupts`, each crash comes after the same disk
/// operation as in the run, and otherwise after a whole handler.
pub(crate) fn from_trace(run: &RunReport, end: Instant, interrupts: bool) -> Vec<Step> {
    let mut reader = TraceReader {
        run,
        index: TraceIndex::new(&run.recording.trace),
        interrupts,
        steps: SortedMap::new(),
        origins: SortedMap::new(),
        latest: SortedMap::new(),
        arrived: SortedSet::new(),
        requested: SortedSet::new(),
        starts: SortedMap::new(),
    };
    for event in run.recording.trace.iter().take_while(|event| event.at <= end) {
        reader.read(event);
    }
    reader.into_steps()
}

/// Turns the events of a trace into steps, one event after the other.
struct TraceReader<'a> {
    run: &'a RunReport,
    index: TraceIndex<'a>,
    interrupts: bool,
    steps: SortedMap<SortKey, Step>,
    /// For each event, the step that has led to it.
    origins: SortedMap<u64, SortKey>,
    latest: SortedMap<NodeId, LatestStep>,
    /// The sends of the messages that have arrived.
    arrived: SortedSet<u64>,
    /// The requests that have reached a node. If one arrives again, that is a retry.
    requested: SortedSet<RequestId>,
    /// The event in which each node's process has started, and the kinds of work that are stalled
    /// since.
    starts: SortedMap<NodeId, (u64, Vec<Arc<str>>)>,
}

/// The latest step of a node, and how far its disk has got since.
struct LatestStep {
    key: SortKey,
    disk_waits: u32,
    now: Instant,
}

impl TraceReader<'_> {
    /// Adds the step that an event begins. Any other event is attributed to the step that has led
    /// to it, so that a delivery can later name the step that sent its message.
    fn read(&mut self, event: &Event) {
        let action = self.action_of(event);
        let Some(node) = action.map(|(node, _)| node).or(event.node) else { return };
        let latest_key = self.latest.get(&node).map(|latest| latest.key);

        let action = action.map(|(node, action)| Step::Action { node, action });
        if let Some(step) = action.or_else(|| self.step_of(node, event)) {
            // A crash can interrupt only the step before it, so it sorts right after its node's
            // latest step. The node has done nothing in between.
            let key = match (&step, latest_key) {
                (Step::Restart { .. }, Some((after, _))) => (after, event.number),
                _ => (event.number, event.number),
            };
            self.steps.insert(key, step);
            self.origins.insert(event.number, key);
            self.latest.insert(node, LatestStep { key, disk_waits: 0, now: event.at });
            return;
        }

        if let Some(origin) = self.origins.get(&event.cause).copied().or(latest_key) {
            self.origins.insert(event.number, origin);
        }
        // Count how often the step has waited for its disk: each time, virtual time has passed.
        if matches!(event.fact, Fact::Disk { .. })
            && let Some(latest) = self.latest.get_mut(&node)
        {
            if event.at > latest.now {
                latest.disk_waits += 1;
            }
            latest.now = event.at;
        }
    }

    /// The node and the text of the action that an event begins, if it begins one.
    fn action_of(&self, event: &Event) -> Option<(NodeId, &'static str)> {
        let Fact::FaultBegan { index, kind: FaultKind::Action } = event.fact else { return None };
        let span = self.run.overview.faults.iter().find(|span| span.index == index)?;
        let ConcreteFault::Action { action, .. } = span.fault else { return None };
        Some((span.nodes[0], action?))
    }

    /// The step that an event of this node begins, if it begins one.
    fn step_of(&mut self, node: NodeId, event: &Event) -> Option<Step> {
        match event.fact {
            // A hello opens a connection. If it is not the first message on its link, it reopens
            // it. Only the hello of the node with the lower id counts.
            Fact::Sent { to, kind: HELLO, number: 1.., .. } if node.0 < to.0 => {
                Some(Step::Reconnect([node, NodeId(to.0)]))
            }
            // Endpoints are numbered with the nodes first, and then the clients.
            Fact::Delivered { from, kind, .. } if (from.0 as usize) < self.nodes() => {
                if from.0 == node.0 || kind == HELLO {
                    return None;
                }
                self.delivery(self.index.event(event.cause)?)
            }
            // A message from a client. The event after its delivery names the request.
            Fact::Delivered { from, .. } => {
                let Fact::Requested(id) = self.index.event(event.number + 1)?.fact else {
                    return None;
                };
                self.request(from.0 - self.nodes() as u32, node, id)
            }
            Fact::TimerFired { .. } => {
                let name = self.run.recording.texts.get(&event.number)?.as_str();
                if event.fact.is_deferred_work() {
                    return Some(self.deferred_work_step(node, first_word(name).into(), event));
                }
                Some(Step::Timer { node, name: name.into(), times: Firings::ONCE })
            }
            Fact::Started { .. } => {
                self.starts.insert(node, (event.number, Vec::new()));
                None
            }
            Fact::Stopped(ref stop) => {
                // The power failures of a timed run become crashes, which lose no data. So a
                // failure that needs lost data will not reproduce as steps, and stays timed.
                let is_stepped = self.run.overview.played.steps.is_some();
                let loses_power = is_stepped && *stop == Stop::PowerFailure;
                let after_disk_waits = match self.latest.get(&node) {
                    Some(latest) if self.interrupts => Some(latest.disk_waits),
                    _ => None,
                };
                Some(Step::Restart { node, loses_power, after_disk_waits })
            }
            _ => None,
        }
    }

    /// The step that runs one piece of deferred work. Work of that kind is stalled from the node's
    /// start on, so that each piece waits for its step.
    fn deferred_work_step(&mut self, node: NodeId, work: Arc<str>, event: &Event) -> Step {
        let (start, stalled) = self.starts.entry(node).or_default();
        if !stalled.contains(&work) {
            stalled.push(Arc::clone(&work));
            self.steps
                .insert((*start, event.number), Step::Stall { node, work: Arc::clone(&work) });
        }
        Step::Resume { node, work, is_once: true }
    }

    /// The step that delivers the message of this send event.
    fn delivery(&mut self, sent: &Event) -> Option<Step> {
        let Fact::Sent { from, to, kind, .. } = sent.fact else { return None };
        let is_copy = !self.arrived.insert(sent.number);

        // One handler may send a node several messages of a kind. The step skips the earlier ones.
        let earlier = self.index.before(sent.number).iter().rev();
        let is_sibling = |other: &&Event| match other.fact {
            Fact::Sent { to: other_to, kind: other_kind, .. }
                if other_to == to && other_kind == kind =>
            {
                is_copy || !self.arrived.contains(&other.number)
            }
            _ => false,
        };
        let siblings = earlier.take_while(|other| other.cause == sent.cause).filter(is_sibling);
        Some(Step::Deliver(MessageName {
            from: NodeId(from.0),
            to: NodeId(to.0),
            kind,
            sent_in: None,
            skip: siblings.count() as u32,
            is_copy,
        }))
    }

    /// The step in which a request reaches a node: a first attempt, a retry or a reconfiguration.
    fn request(&mut self, client: u32, to: NodeId, id: RequestId) -> Option<Step> {
        let invoked = self.index.operation(id).map(|operation| operation.invoked);
        // A client beyond those of the workload is the one that requests changes of membership.
        if client as usize >= self.run.overview.clients.len() {
            let change =
                &invoked.filter(|line| line.operation.function == functions::RECONFIGURE)?;
            let ids = change.operation.value.elements().iter();
            let members = ids.filter_map(|id| Some(NodeId(id.as_int()? as u32))).collect();
            return Some(Step::Reconfigure { to, members });
        }

        if !self.requested.insert(id) {
            return Some(Step::Retry { client, to });
        }

        let scripted = invoked.and_then(|invoked| ScriptedOperation::of(invoked, None));
        Some(Step::Request { client, to, operation: scripted.map(|entry| entry.operation) })
    }

    fn nodes(&self) -> usize {
        self.run.overview.cluster.size()
    }

    /// The steps in order, each delivery with the number of the step that has sent its message.
    fn into_steps(self) -> Vec<Step> {
        let keys: Vec<SortKey> = self.steps.keys().copied().collect();
        let mut steps = Vec::new();
        for ((_, event), mut step) in self.steps {
            if let Step::Deliver(message) = &mut step {
                let origin =
                    self.index.event(event).and_then(|arrival| self.origins.get(&arrival.cause));
                // The sending step's number from 1, or 0 if there is none. It cannot follow the
                // delivery.
                let number = keys.partition_point(|key| Some(key) <= origin);
                message.sent_in = Some(number.min(steps.len()) as u32);
            }
            steps.push(step);
        }
        steps
    }
}
