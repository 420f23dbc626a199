//! The trace of a run for [Perfetto](https://ui.perfetto.dev) and other viewers of Chrome's JSON
//! trace events.
//!
//! Nodes and clients do one thing at a time: these are slices on a thread. Faults, background syncs
//! and downtimes may overlap: these are asynchronous slices. An arrow connects the handler or the
//! operation that sent a message with the one that received it.
//!
//! Viewers only attach an arrow to a slice if its end is strictly inside, and they drop overlapping
//! slices on a thread. So a slice is at least three nanoseconds long, and the next one begins after
//! its end.
//!
//! The key `ph` is the type of a trace event: `M` names a process or a thread, `X` is a slice, `b`
//! and `e` begin and end an asynchronous slice, `i` is an instant, and `s` and `f` start and finish
//! an arrow.

use elara_base::claim::Claim;
use elara_base::history::{HistoryEvent, Phase};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::trace::{Endpoint, Event, Fact};
use elara_run::report::RunReport;
use serde_json::{Value, json};

const SLICE_NS_MIN: u64 = 3;
/// The process id of faults, phases and violations.
const WORLD_PID: u32 = 1;
const CLIENTS_PID: u32 = 2;
/// Each node is a process of its own.
const FIRST_NODE_PID: u32 = 3;

/// The trace as one JSON document, with one event per line.
#[must_use]
pub fn render(run: &RunReport) -> String {
    let mut writer = TraceWriter { run, events: Vec::new() };
    writer.add_names();
    writer.add_world();

    let mut lanes = SortedMap::new();
    writer.add_handlers(&mut lanes);
    writer.add_operations(&mut lanes);
    writer.add_roles();

    for (endpoint, lane) in &lanes {
        for slice in &lane.slices {
            writer.add_slice(writer.thread(*endpoint), slice);
        }
    }
    writer.add_arrows(&lanes);

    let lines: Vec<String> = writer.events.iter().map(Value::to_string).collect();
    format!("{{\"displayTimeUnit\":\"ns\",\"traceEvents\":[\n{}\n]}}\n", lines.join(",\n"))
}

#[derive(Clone, Copy)]
struct ViewerThread {
    pid: u32,
    tid: u32,
}

impl ViewerThread {
    /// The id under which a process as a whole is named.
    const fn of_process(pid: u32) -> Self {
        Self { pid, tid: 0 }
    }
}

/// The thread that shows the roles of one node in one group.
struct RoleThread {
    thread: ViewerThread,
    /// The current role, which has no end yet.
    current: Option<Slice>,
}

/// An activity with its beginning and its end, in nanoseconds.
struct Slice {
    from: u64,
    to: u64,
    name: String,
    args: Value,
}

/// The activities of one node or client, in order.
#[derive(Default)]
struct Lane {
    slices: Vec<Slice>,
    /// The slice that each event triggered.
    by_trigger: SortedMap<u64, usize>,
}

impl Lane {
    /// Begins a slice at this time, or at the end of the last one. Returns its index.
    fn begin(&mut self, at: u64, name: String, args: Value) -> usize {
        let from = self.slices.last().map_or(at, |last| last.to.max(at));
        self.slices.push(Slice { from, to: from + SLICE_NS_MIN, name, args });
        self.slices.len() - 1
    }

    /// The time nearest to `at` that is strictly inside a slice.
    fn clamp_into(&self, index: usize, at: u64) -> u64 {
        let Slice { from, to, .. } = self.slices[index];
        at.clamp(from, to - 2)
    }

    /// The slice of a client's operation at this time.
    fn slice_at(&self, at: u64) -> Option<usize> {
        let index = self.slices.partition_point(|slice| slice.from <= at).checked_sub(1)?;
        (at < self.slices[index].to).then_some(index)
    }
}

struct TraceWriter<'a> {
    run: &'a RunReport,
    events: Vec<Value>,
}

impl TraceWriter<'_> {
    /// The thread of a node's handlers, or of a client's operations. Thread ids begin at 1.
    fn thread(&self, Endpoint(index): Endpoint) -> ViewerThread {
        let nodes = self.run.overview.cluster.size() as u32;
        let pid = if index < nodes { FIRST_NODE_PID + index } else { CLIENTS_PID };
        ViewerThread { pid, tid: index + 1 }
    }

    fn add_name(&mut self, kind: &str, ViewerThread { pid, tid }: ViewerThread, name: &str) {
        let args = json!({ "name": name });
        self.events.push(json!({ "ph": "M", "name": kind, "pid": pid, "tid": tid, "args": args }));
    }

    fn add_names(&mut self) {
        self.add_name("process_name", ViewerThread::of_process(WORLD_PID), "world");
        self.add_name("process_name", ViewerThread::of_process(CLIENTS_PID), "clients");

        let overview = &self.run.overview;
        // One more for the administrator, which follows the clients.
        let count = (overview.cluster.size() + overview.clients.len()) as u32 + 1;
        for endpoint in (0..count).map(Endpoint) {
            let thread = self.thread(endpoint);
            let name = overview.endpoint_name(endpoint);
            if thread.pid == CLIENTS_PID {
                self.add_name("thread_name", thread, &name);
            } else {
                self.add_name("process_name", ViewerThread::of_process(thread.pid), &name);
                self.add_name("thread_name", thread, "handlers");
            }
        }
    }

    fn add_slice(&mut self, ViewerThread { pid, tid }: ViewerThread, slice: &Slice) {
        let Slice { from, to, name, args } = slice;
        self.events.push(json!({
            "ph": "X", "name": name, "pid": pid, "tid": tid, "ts": timestamp_us(*from),
            "dur": duration_us(to - from), "args": args,
        }));
    }

    /// Adds an asynchronous slice, which may overlap with others.
    fn add_async(&mut self, process: u32, kind: &str, slice: &Slice) {
        let Slice { from, to, name, args } = slice;
        let id = self.events.len();
        for (phase, at, args) in [("b", from, args), ("e", to, &json!({}))] {
            self.events.push(json!({
                "ph": phase, "cat": kind, "id": id, "name": name, "pid": process, "tid": 0,
                "ts": timestamp_us(*at), "args": args,
            }));
        }
    }

    /// Phases, faults, downtimes and violations.
    fn add_world(&mut self) {
        let overview = &self.run.overview;
        for phase in &overview.phases {
            let slice = Slice {
                from: phase.from.as_nanos(),
                to: phase.to.as_nanos(),
                name: phase.stage.name().into(),
                args: json!({}),
            };
            self.add_async(WORLD_PID, "phase", &slice);
        }

        for (fault, period) in overview.fault_periods() {
            let nodes: Vec<String> = fault.nodes.iter().map(|node| overview.name(*node)).collect();
            let slice = Slice {
                from: period.start.as_nanos(),
                to: period.end.as_nanos(),
                name: fault.fault.kind().to_string(),
                args: json!({ "nodes": nodes, "sides": overview.sides.get(&fault.index) }),
            };
            self.add_async(WORLD_PID, "fault", &slice);
        }

        for downtime in overview.health.downtimes() {
            let slice = Slice {
                from: downtime.from.as_nanos(),
                to: downtime.to.as_nanos(),
                name: downtime.reason.name().into(),
                args: json!({ "reason": downtime.reason.exit_reason().unwrap_or_default() }),
            };
            self.add_async(FIRST_NODE_PID + downtime.node.0, "absence", &slice);
        }

        for violation in &self.run.violations {
            let name = format!("{} is violated", violation.checker);
            self.events.push(json!({
                "ph": "i", "s": "g", "name": name, "pid": WORLD_PID, "tid": 0,
                "ts": timestamp_us(violation.at_ns), "args": { "message": violation.message },
            }));
        }
    }

    /// The handlers of nodes, each until its last effect.
    fn add_handlers(&mut self, lanes: &mut SortedMap<Endpoint, Lane>) {
        let trace = &self.run.recording.trace;
        // A background sync triggers a handler. Any other disk operation is part of a handler.
        let causes: SortedSet<u64> = trace.iter().map(|event| event.cause).collect();
        for event in trace {
            let Some(node) = event.node else { continue };
            let lane = lanes.entry(Endpoint(node.0)).or_default();
            let at = event.at.as_nanos();
            // The slice of the handler that has caused this event, and whether it is the latest.
            let parent = lane.by_trigger.get(&event.cause).copied();
            let is_current = parent.is_some_and(|index| index + 1 == lane.slices.len());

            if let Some(name) = triggered_slice(event, self.run, causes.contains(&event.number)) {
                let index = lane.begin(at, name, json!({ "event": event.number }));
                lane.by_trigger.insert(event.number, index);
                // A background sync lasts from the handler that began it until now.
                if matches!(event.fact, Fact::Disk { .. })
                    && let Some(parent) = parent
                {
                    let from = lane.slices[parent].from;
                    let args = json!({ "event": event.number });
                    let slice = Slice { from, to: at.max(from), name: "sync".into(), args };
                    self.add_async(FIRST_NODE_PID + node.0, "disk", &slice);
                }
            } else if is_current && !matches!(event.fact, Fact::Stopped(_)) {
                // An effect of the current handler extends its slice.
                let slice = lane.slices.last_mut().expect("it is the last one");
                slice.to = slice.to.max(at + SLICE_NS_MIN);
            }
        }
    }

    /// The operations of clients, each until its end.
    fn add_operations(&mut self, lanes: &mut SortedMap<Endpoint, Lane>) {
        let end = self.run.virtual_ns;
        for event in &self.run.recording.history {
            let HistoryEvent { phase, operation, .. } = event;
            let lane = lanes.entry(self.run.overview.client(event.client)).or_default();
            if *phase == Phase::Invoke {
                let args = json!({ "operation": operation.to_string() });
                let index = lane.begin(event.at.as_nanos(), operation.function.to_string(), args);
                // It lasts to the end of the run, unless its end follows.
                lane.slices[index].to = lane.slices[index].to.max(end);
                continue;
            }

            let slice = lane.slices.last_mut().expect("an operation ends after its invocation");
            slice.to = event.at.as_nanos().max(slice.from) + SLICE_NS_MIN;
            slice.args["outcome"] = json!(phase.to_string());
            let (name, value) = match phase {
                Phase::Ok => ("result", operation.value.to_string()),
                _ => ("reason", event.reason.to_owned()),
            };
            slice.args[name] = json!(value);
        }
    }

    /// The roles of nodes, each until the next one or until the node stopped. Each group of a node
    /// has its own thread.
    fn add_roles(&mut self) {
        let overview = &self.run.overview;
        // The ids of these threads follow those of all nodes and clients.
        let mut last_thread_id = (overview.cluster.size() + overview.clients.len()) as u32 + 2;
        let mut threads: SortedMap<(u32, u32), RoleThread> = SortedMap::new();

        for event in &self.run.recording.trace {
            let Some(node) = event.node else { continue };
            let at = event.at.as_nanos();
            let key = (node.0, event.group.0);

            // A stop ends the roles in all groups, and a new role only the one in its group.
            let ended: Vec<_> = match &event.fact {
                Fact::Stopped(_) => {
                    threads.range((node.0, 0)..(node.0 + 1, 0)).map(|(key, _)| *key).collect()
                }
                Fact::Claimed(Claim::Role { .. }) => vec![key],
                _ => continue,
            };
            for key in ended {
                if let Some(RoleThread { thread, current }) = threads.get_mut(&key)
                    && let Some(slice) = current.take()
                {
                    self.add_slice(*thread, &Slice { to: at.max(slice.from + 1), ..slice });
                }
            }

            if let Fact::Claimed(Claim::Role { generation, role, .. }) = &event.fact {
                let role_thread = threads.entry(key).or_insert_with(|| {
                    last_thread_id += 1;
                    let thread = ViewerThread { pid: FIRST_NODE_PID + node.0, tid: last_thread_id };
                    let name = if event.group.0 == 0 {
                        "role".into()
                    } else {
                        format!("role in {}", event.group)
                    };
                    self.add_name("thread_name", thread, &name);
                    RoleThread { thread, current: None }
                });
                let args = json!({ "generation": generation });
                let name = role.name().to_owned();
                role_thread.current = Some(Slice { from: at, to: at, name, args });
            }
        }

        for RoleThread { thread, current } in threads.into_values() {
            if let Some(slice) = current {
                let to = self.run.virtual_ns.max(slice.from + 1);
                self.add_slice(thread, &Slice { to, ..slice });
            }
        }
    }

    /// An arrow for each message that arrived.
    fn add_arrows(&mut self, lanes: &SortedMap<Endpoint, Lane>) {
        for event in &self.run.recording.trace {
            let Fact::Delivered { kind, .. } = event.fact else { continue };
            let Some(sent) = self.run.recording.event(event.cause) else { continue };
            let ends = [(sent, sent.cause), (event, event.number)].map(|(event, trigger)| {
                let endpoint = self.run.endpoint_of(event)?;
                let lane = lanes.get(&endpoint)?;
                let at = event.at.as_nanos();
                let slice = match event.node {
                    Some(_) => lane.by_trigger.get(&trigger).copied(),
                    None => lane.slice_at(at),
                }?;
                Some((self.thread(endpoint), lane.clamp_into(slice, at)))
            });

            // A late answer may reach its client after the operation.
            let [Some((sender, sent_at)), Some((receiver, received_at))] = ends else { continue };
            // Without network delay, a slice may begin too late for its arrow.
            if sent_at > received_at {
                continue;
            }

            for (phase, thread, at) in [("s", sender, sent_at), ("f", receiver, received_at)] {
                let mut arrow = json!({
                    "ph": phase, "cat": "message", "id": event.number, "name": kind,
                    "pid": thread.pid, "tid": thread.tid, "ts": timestamp_us(at),
                });
                if phase == "f" {
                    // Bind the arrow's end to the enclosing slice, not to the next one.
                    arrow["bp"] = json!("e");
                }
                self.events.push(arrow);
            }
        }
    }
}

/// The name of the slice that an event triggers; `None` if the event is an action of the node.
/// `is_cause` says that the event has caused another one.
fn triggered_slice(event: &Event, run: &RunReport, is_cause: bool) -> Option<String> {
    match &event.fact {
        Fact::Started { .. } => Some("start".into()),
        Fact::Delivered { kind, .. } => Some((*kind).to_owned()),
        Fact::TimerFired { .. } => {
            let timer = run.recording.texts.get(&event.number).map_or("timer", String::as_str);
            Some(timer.to_owned())
        }
        Fact::Disk { .. } if is_cause => Some("sync ended".into()),
        _ => None,
    }
}

/// A time in microseconds, plus a tenth of a nanosecond, because viewers truncate binary fractions.
fn timestamp_us(nanos: u64) -> f64 {
    (nanos as f64).mul_add(10.0, 1.0) / 10_000.0
}

/// A length in microseconds, minus half a nanosecond, so that a slice does not overlap with the
/// next one.
fn duration_us(nanos: u64) -> f64 {
    (nanos as f64).mul_add(10.0, -5.0) / 10_000.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    /// A time or a length in whole nanoseconds, as viewers read it.
    fn nanos(value: &Value) -> u64 {
        (value.as_f64().expect("a number") * 1_000.0) as u64
    }

    fn thread(event: &Value) -> (u64, u64) {
        (event["pid"].as_u64().expect("a process"), event["tid"].as_u64().expect("a thread"))
    }

    #[test]
    fn slices_do_not_overlap_and_arrows_connect_slices() {
        let run = sample::traced();
        let document: Value = serde_json::from_str(&render(&run)).expect("it is JSON");
        let events = document["traceEvents"].as_array().expect("a list");
        let of = |phase: &'static str| events.iter().filter(move |event| event["ph"] == phase);

        let named: SortedSet<_> =
            of("M").filter(|event| event["name"] == "thread_name").map(thread).collect();
        let mut slices: SortedMap<(u64, u64), Vec<(u64, u64)>> = SortedMap::new();
        for slice in of("X") {
            let from = nanos(&slice["ts"]);
            let thread = slices.entry(thread(slice)).or_default();
            assert!(thread.last().is_none_or(|(_, end)| *end <= from), "it overlaps: {slice}");
            thread.push((from, from + nanos(&slice["dur"])));
        }
        assert!(slices.keys().all(|thread| named.contains(thread)));

        let mut arrows = SortedMap::new();
        for arrow in of("s").chain(of("f")) {
            let at = nanos(&arrow["ts"]);
            let holds = |&(from, to): &(u64, u64)| from <= at && at < to;
            assert!(slices[&thread(arrow)].iter().any(holds), "it hangs in the air: {arrow}");
            arrows.entry(arrow["id"].as_u64()).or_insert_with(Vec::new).push(at);
        }
        assert!(arrows.values().all(|ends| ends.len() == 2 && ends[0] <= ends[1]));

        let delivered = |event: &&Event| matches!(event.fact, Fact::Delivered { .. });
        let delivered = run.recording.trace.iter().filter(delivered).count();
        assert!(arrows.len() * 10 > delivered * 9, "{} of {delivered} messages", arrows.len());

        for (from, to) in of("b").zip(of("e")) {
            assert_eq!((&from["id"], &from["cat"]), (&to["id"], &to["cat"]));
            assert!(nanos(&from["ts"]) <= nanos(&to["ts"]));
        }

        let lasting: SortedSet<_> = of("b").filter_map(|event| event["name"].as_str()).collect();
        for name in ["calm", "pause", "partition", "power-failure", "sync"] {
            assert!(lasting.contains(name), "{name} is missing in {lasting:?}");
        }
    }
}
