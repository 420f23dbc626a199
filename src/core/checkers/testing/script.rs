//! Hand-made traces for the tests of checkers: a script of events, one millisecond apart, and the
//! verdict on it. Each crate of checkers includes this file in its tests.

#![allow(dead_code, reason = "each of these crates uses a part of it")]

use std::sync::Arc;
use std::time::Duration;

use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::versioning::{VersionId, Versioning};
use elara_base::claim::{Claim, Role};
use elara_base::history::{EndedBy, HistoryEvent, Lateness, Operation, Phase, Value, functions};
use elara_base::primitives::ids::{ClientId, Generation, GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{
    Endpoint, Event, Fact, FaultKind, Health, LinkSet, Milestone, Stage, Stop,
};

use elara_checkers::checker_set::BuiltInChecker;
use elara_checkers::metrics::{MeasuredClients, Meter};
use elara_checkers::run_state::RunState;
use elara_checkers::{Awaited, CheckerOptions, Checkers, RegistryEntry, Verdict};

/// The number of nodes and clients that the network of a script has room for.
const ENDPOINTS: u32 = 10;

/// A trace under construction. Log entries are written `(index, generation)`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Script {
    events: Vec<Event>,
    /// The time of the next event, in milliseconds.
    now: u64,
    /// The pending operation of each process, with its request.
    pending: SortedMap<u64, (RequestId, Operation)>,
    sequence: u64,
    /// The isolated nodes, each with the index of its partition.
    isolated: Vec<(u32, u32)>,
}

/// The checker of this name, in the crate under test.
pub(crate) fn entry(name: &str) -> &'static RegistryEntry {
    let mut entries = crate::CHECKERS.iter().copied().flatten();
    entries.find(|entry| entry.property.name == name).expect("the checker is registered")
}

/// The request of the `sequence`-th operation that a script invokes.
pub(crate) fn request(sequence: u64) -> RequestId {
    RequestId { session: 1, sequence }
}

/// The dot `(actor, counter)`.
pub(crate) fn dot((actor, counter): (u32, u64)) -> VersionId {
    VersionId { actor, counter }
}

/// A read of key 1.
pub(crate) fn read() -> Operation {
    Operation::new(functions::READ, 1, Value::Nil)
}

/// A write to key 1.
pub(crate) fn write(value: i64) -> Operation {
    Operation::new(functions::WRITE, 1, value)
}

/// Process 1 invokes an operation, which completes with this answer.
pub(crate) fn call(script: Script, operation: Operation, answer: impl Into<Value>) -> Script {
    script.invoke(1, operation).ok(1, answer)
}

impl Script {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// The next event happens at this millisecond.
    pub fn at(mut self, millis: u64) -> Self {
        assert!(millis >= self.now, "a trace is in order");
        self.now = millis;
        self
    }

    /// The next event happens at the same time as the last one.
    pub fn at_once(mut self) -> Self {
        self.now -= 1;
        self
    }

    fn instant(&self) -> Instant {
        Instant::from_nanos(self.now * 1_000_000)
    }

    fn push(mut self, node: Option<u32>, fact: Fact) -> Self {
        let at = self.instant();
        let number = self.events.len() as u64 + 1;
        let node = node.map(NodeId);
        self.events.push(Event { at, number, cause: 0, node, group: GroupId(0), fact });
        self.now += 1;
        self
    }

    /// Moves the last event to another group.
    pub fn in_group(mut self, group: u32) -> Self {
        self.events.last_mut().expect("the script has an event").group = GroupId(group);
        self
    }

    pub fn claim(self, node: u32, claim: impl Into<Claim>) -> Self {
        self.push(Some(node), Fact::Claimed(claim.into()))
    }

    pub fn start(self, node: u32) -> Self {
        self.push(Some(node), Fact::Started { incarnation: 1 })
    }

    pub fn stop(self, node: u32) -> Self {
        self.push(Some(node), Fact::Stopped(Stop::PowerFailure))
    }

    /// The node stops itself.
    pub fn exit(self, node: u32, why: &'static str) -> Self {
        self.push(Some(node), Fact::Stopped(Stop::Exit(why)))
    }

    pub fn pause(self, node: u32) -> Self {
        self.push(Some(node), Fact::Paused)
    }

    pub fn resume(self, node: u32) -> Self {
        self.push(Some(node), Fact::Resumed)
    }

    pub fn wipe(self, node: u32) -> Self {
        self.push(Some(node), Fact::Wiped)
    }

    pub fn disk_suspect(self, node: u32) -> Self {
        self.push(Some(node), Fact::DiskSuspect)
    }

    pub fn recovery_phase(self) -> Self {
        self.push(None, Fact::PhaseBegan(Stage::Recovery))
    }

    pub fn limit_passes(self) -> Self {
        self.push(None, Fact::Recovery(Milestone::LimitPassed))
    }

    /// The client of this process gives up for good.
    pub fn unserved(self, process: u32) -> Self {
        self.push(None, Fact::Recovery(Milestone::Unserved(ClientId(process))))
    }

    /// The recovery phase leaves this node isolated by the partition with this index.
    pub fn left_cut_off(mut self, node: u32, index: u32) -> Self {
        // A node that has had no event is unknown to the checkers.
        if self.events.iter().collect::<Health>().nodes().all(|known| known != NodeId(node)) {
            self = self.start(node).at_once();
        }

        let core = (0..ENDPOINTS).filter(|other| *other != node).map(NodeId).collect();
        self.push(None, Fact::CoreHealed(core)).at_once().isolate(node, index)
    }

    /// The partition with this index isolates a node.
    pub fn isolate(mut self, node: u32, index: u32) -> Self {
        self.isolated.push((node, index));
        self.sever_isolated()
    }

    /// Cuts exactly the links of the isolated nodes.
    fn sever_isolated(self) -> Self {
        let all: Vec<Endpoint> = (0..ENDPOINTS).map(Endpoint).collect();
        let mut links = LinkSet::empty(all.len());
        for &(node, _) in &self.isolated {
            links.insert_between(&[Endpoint(node)], &all);
        }
        self.push(None, Fact::Severed(Arc::new(links)))
    }

    /// Exactly these links pass no message from now on.
    pub fn sever(self, pairs: &[(u32, u32)]) -> Self {
        let mut links = LinkSet::empty(ENDPOINTS as usize);
        for &(from, to) in pairs {
            links.insert(Endpoint(from), Endpoint(to));
        }
        self.push(None, Fact::Severed(Arc::new(links)))
    }

    pub fn fault_ends(mut self, index: u32) -> Self {
        self.isolated.retain(|&(_, partition)| partition != index);
        let ended = self.push(None, Fact::FaultEnded { index, kind: FaultKind::Partition });
        ended.at_once().sever_isolated()
    }

    pub fn fault(self, kind: FaultKind) -> Self {
        self.push(None, Fact::FaultBegan { index: 0, kind })
    }

    pub fn sent(self, from: u32, to: u32) -> Self {
        let fact = Fact::Sent {
            from: Endpoint(from),
            to: Endpoint(to),
            number: 0,
            kind: "probe",
            digest: 0,
        };
        self.push(Some(from), fact)
    }

    pub fn role(self, node: u32, generation: u64, role: Role) -> Self {
        self.claim(node, Claim::Role { generation: Generation(generation), role, reason: None })
    }

    pub fn leader(self, node: u32, generation: u64) -> Self {
        self.role(node, generation, Role::Leader)
    }

    pub fn follower(self, node: u32, generation: u64) -> Self {
        self.role(node, generation, Role::Follower)
    }

    pub fn vote(self, node: u32, generation: u64, candidate: u32) -> Self {
        let candidate = NodeId(candidate);
        self.claim(node, Claim::Vote { generation: Generation(generation), candidate })
    }

    pub fn append(self, node: u32, (index, generation): (u64, u64), digest: u64) -> Self {
        let generation = Generation(generation);
        self.claim(node, Claim::Append { index: LogIndex(index), generation, digest })
    }

    pub fn truncate(self, node: u32, from: u64) -> Self {
        self.claim(node, Claim::Truncate { from: LogIndex(from) })
    }

    pub fn durable(self, node: u32, index: u64) -> Self {
        self.claim(node, Claim::Durable { index: LogIndex(index) })
    }

    pub fn snapshot(self, node: u32, (index, generation): (u64, u64), state: u64) -> Self {
        let generation = Generation(generation);
        self.claim(node, Claim::Snapshot { index: LogIndex(index), generation, state })
    }

    pub fn commit(self, node: u32, index: u64) -> Self {
        self.claim(node, Claim::Commit { index: LogIndex(index) })
    }

    /// Applies an entry without a request.
    pub fn apply(self, node: u32, index: u64, digest: u64) -> Self {
        self.claim(node, Claim::Apply { index: LogIndex(index), digest, request: None })
    }

    /// Applies an entry for the request of the `sequence`-th operation.
    pub fn apply_for(self, node: u32, index: u64, digest: u64, sequence: u64) -> Self {
        let request = Some(request(sequence));
        self.claim(node, Claim::Apply { index: LogIndex(index), digest, request })
    }

    /// Shows an entry `(index, digest)` to a reader, at this high-water mark.
    pub fn shown(self, node: u32, (index, digest): (u64, u64), mark: u64) -> Self {
        self.claim(node, Claim::Shown { index: LogIndex(index), digest, mark: LogIndex(mark) })
    }

    /// A node's opinion of another node.
    pub fn thinks(self, node: u32, of: u32, opinion: Opinion) -> Self {
        self.claim(node, Membership::Thinks { of: NodeId(of), opinion })
    }

    /// Node 0 writes the version `(actor, counter)` of an object for the `sequence`-th operation.
    pub fn writes(self, object: u64, version: (u32, u64), sequence: u64) -> Self {
        self.claim(0, Versioning::Wrote { object, dot: dot(version), request: request(sequence) })
    }

    /// The writer of the newer version knew the older one.
    pub fn supersedes(self, object: u64, newer: (u32, u64), older: (u32, u64)) -> Self {
        self.claim(0, Versioning::Supersedes { object, newer: dot(newer), older: dot(older) })
    }

    pub fn recovering(self, node: u32) -> Self {
        self.claim(node, Claim::Recovering)
    }

    /// Recovery ends with a log up to `last`, and with the digest `state` after index `applied`.
    pub fn recovered(self, node: u32, last: u64, (applied, state): (u64, u64)) -> Self {
        let applied = LogIndex(applied);
        self.claim(node, Claim::Recovered { last: LogIndex(last), applied, state })
    }

    /// A process (and the client of the same number) invokes an operation. The n-th operation of a
    /// script has request n.
    pub fn invoke(mut self, process: u64, mut operation: Operation) -> Self {
        let (_, function) = elara_workloads::resolve(None, &operation.function);
        operation.function = function;

        self.sequence += 1;
        self.pending.insert(process, (request(self.sequence), operation));
        self.history(process, Phase::Invoke, None, 0)
    }

    /// The request of a process arrives at a node.
    pub fn arrives_at(self, process: u64, node: u32) -> Self {
        let (request, _) = self.pending[&process];
        self.push(Some(node), Fact::Requested(request))
    }

    pub fn ok(self, process: u64, value: impl Into<Value>) -> Self {
        self.history(process, Phase::Ok, Some(value.into()), 0)
    }

    /// Completes with `ok` and the version of the state.
    pub fn ok_at(self, process: u64, version: u64) -> Self {
        self.history(process, Phase::Ok, None, version)
    }

    /// A node answers that the operation has not happened.
    pub fn fail(self, process: u64) -> Self {
        self.history(process, Phase::Fail, None, 0)
    }

    /// Like [`Self::fail`], with a reason.
    pub fn fail_because(self, process: u64, reason: &'static str) -> Self {
        let event = HistoryEvent {
            phase: Phase::Fail,
            ended_by: EndedBy::Answer,
            reason,
            ..self.invocation_of(process)
        };
        self.push(None, Fact::History(Box::new(event)))
    }

    /// The client times out.
    pub fn info(self, process: u64) -> Self {
        self.gives_up(process, Phase::Info, EndedBy::Timeout)
    }

    pub fn gives_up(self, process: u64, phase: Phase, ended_by: EndedBy) -> Self {
        let event = HistoryEvent { phase, ended_by, ..self.invocation_of(process) };
        self.push(None, Fact::History(Box::new(event)))
    }

    /// Adds an event to the pending operation of a process. `value` replaces the operation's value.
    fn history(self, process: u64, phase: Phase, value: Option<Value>, version: u64) -> Self {
        let ended_by = if phase == Phase::Invoke { EndedBy::Nothing } else { EndedBy::Answer };
        let mut event = HistoryEvent { phase, version, ended_by, ..self.invocation_of(process) };
        if let Some(value) = value {
            event.operation.value = value;
        }
        self.push(None, Fact::History(Box::new(event)))
    }

    /// The last invocation of a process, dated now.
    fn invocation_of(&self, process: u64) -> HistoryEvent {
        let (request, operation) = self.pending[&process].clone();
        HistoryEvent {
            at: self.instant(),
            process,
            client: ClientId(process as u32),
            request,
            phase: Phase::Invoke,
            operation,
            version: 0,
            reason: "",
            ended_by: EndedBy::Nothing,
            lateness: Lateness::default(),
        }
    }

    /// A transaction of reads and writes; a read of 0 finds nothing.
    pub fn steps_of(steps: &[(&str, &str, i64)]) -> Operation {
        let step = |&(function, key, value): &(&str, &str, i64)| {
            let value = if function == "r" && value == 0 { Value::Nil } else { Value::Int(value) };
            Value::list([function.into(), key.into(), value])
        };
        Operation::new(functions::TRANSACTION, Value::Nil, Value::list(steps.iter().map(step)))
    }

    /// The transaction of a process completes with these results, at a timestamp.
    pub fn answered(self, process: u64, steps: &[(&str, &str, i64)], timestamp: u64) -> Self {
        self.history(process, Phase::Ok, Some(Self::steps_of(steps).value), timestamp)
    }

    /// A process invokes a transaction, which completes.
    pub fn transaction(self, process: u64, steps: &[(&str, &str, i64)], timestamp: u64) -> Self {
        self.invoke(process, Self::steps_of(steps)).answered(process, steps, timestamp)
    }

    pub fn recorded(&self) -> Vec<HistoryEvent> {
        let history = self.events.iter().filter_map(|event| match &event.fact {
            Fact::History(history) => Some((**history).clone()),
            _ => None,
        });
        history.collect()
    }

    /// The verdict of the checker of this name, for a cluster of three.
    pub fn check(&self, name: &str) -> Verdict {
        self.check_with(name, &CheckerOptions::new(3))
    }

    pub fn check_with(&self, name: &str, options: &CheckerOptions) -> Verdict {
        let mut checkers = Checkers::new(options.clone()).with(entry(name));
        let groups = vec![(String::new(), 100)];
        *checkers.meter() =
            Meter::new(MeasuredClients { groups, timeout: Duration::MAX, has_rate: false });

        let mut found = None;
        for event in &self.events {
            checkers.observe(event, event.fact.class(), |_, violation, _| found = Some(violation));
        }
        if let Some(violation) = found {
            return Verdict::Violation(violation);
        }

        let (_, verdict) = checkers.finish(self.instant()).remove(0);
        verdict
    }

    /// The reason for which a checker prolongs the run after this trace. Panics on a violation.
    pub fn awaited_by(&self, name: &str) -> Option<Awaited> {
        let entry = entry(name);
        let mut checkers = Checkers::default().with(entry);
        for event in &self.events {
            checkers.observe(event, event.fact.class(), |_, found, _| panic!("{found:?}"));
        }
        checkers.awaited(self.instant())
    }

    /// Passes the trace to a checker, which finds no violation, and returns the state of the run.
    pub fn pass_to(&self, checker: &mut dyn BuiltInChecker) -> RunState {
        let mut run = RunState::new(CheckerOptions::new(3));
        for event in &self.events {
            run.select_group(event);
            assert_eq!(checker.observe(event, &run), Ok(()));
            run.observe(event);
        }
        run
    }
}

#[track_caller]
pub(crate) fn assert_ok(verdict: &Verdict) {
    assert_eq!(*verdict, Verdict::Ok);
}

/// Expects a violation whose message or evidence contains `expected`.
#[track_caller]
pub(crate) fn assert_violation(verdict: &Verdict, expected: &str) {
    let Verdict::Violation(violation) = verdict else {
        panic!("expected a violation, not {verdict:?}");
    };
    let text = format!("{}\n{}", violation.message, violation.facts().join("\n"));
    assert!(text.contains(expected), "expected {expected:?} in:\n{text}");
    assert!(!violation.evidence.is_empty(), "a violation has evidence: {text}");
}

/// Expects a violation that is dated at this millisecond.
#[track_caller]
pub(crate) fn assert_violation_at(verdict: &Verdict, millis: u64) {
    let Verdict::Violation(violation) = verdict else {
        panic!("expected a violation, not {verdict:?}");
    };
    assert_eq!(violation.at, Instant::from_nanos(millis * 1_000_000), "{}", violation.message);
}

/// Expects a vacuous or unknown verdict whose reason contains `expected`.
#[track_caller]
pub(crate) fn assert_unknown(verdict: &Verdict, expected: &str) {
    let (Verdict::Vacuous(why) | Verdict::Unknown(why)) = verdict else {
        panic!("expected unknown, not {verdict:?}");
    };
    assert!(why.contains(expected), "expected {expected:?} in {why:?}");
}
