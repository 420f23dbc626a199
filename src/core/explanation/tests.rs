//! The rules of selection and rendering, on hand-made traces.

use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::{Claim, Role};
use elara_base::history::{EndedBy, HistoryEvent, Lateness, Operation, Phase, Value};
use elara_base::node::disk::{DiskAction, DiskError};
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::ids::{ClientId, Generation, GroupId, LogIndex, NodeId};
use elara_base::primitives::traced::Traced;
use elara_base::system::{Description, HostProfile};
use elara_base::trace::{Endpoint, Event, LossReason};
use elara_checkers::{CheckerOptions, Property, Violation};
use elara_scenario::expectations::Checks;
use elara_scenario::systems::SystemChoice;
use elara_simulation::outcome::FaultSpan;
use elara_simulation::world::cluster::Topology;
use elara_simulation::world::fault::{ConcreteFault, DiskFault, MachineFault, Target};

use super::*;

/// A run of the nodes n1 to n5, whose event number N is at N milliseconds.
struct FakeRun {
    scenario: Scenario,
    run: RunReport,
}

impl FakeRun {
    fn new() -> Self {
        let cluster = Topology::of_size(5);
        let mut run = RunReport::default();
        run.overview.cluster = cluster.clone();
        run.overview.clients = vec![0; 3];
        run.overview.checker_options = Some(CheckerOptions::new(5));
        Self { scenario: Scenario::new("hand-made", SystemChoice::own(), cluster), run }
    }

    fn next_time(&self) -> Instant {
        Instant::from_nanos(self.run.virtual_ns + 1_000_000)
    }

    /// Adds an event of the node with this number from 1, or of no node for 0.
    fn event(&mut self, node: u32, cause: u64, fact: Fact) -> Event {
        let at = self.next_time();
        let number = self.run.recording.trace.len() as u64 + 1;
        let node = node.checked_sub(1).map(NodeId);
        let event = Event { at, number, cause, node, group: GroupId(0), fact };

        self.run.recording.trace.push(event.clone());
        self.run.virtual_ns = at.as_nanos();
        event
    }

    fn claim(&mut self, node: u32, claim: impl Into<Claim>) -> Event {
        self.event(node, 0, Fact::Claimed(claim.into()))
    }

    fn elect(&mut self, leader: u32, generation: u64, voters: &[u32]) {
        let generation = Generation(generation);
        let candidate = NodeId(leader - 1);
        for &voter in voters {
            self.claim(voter, Claim::Vote { generation, candidate });
        }
        self.claim(leader, Claim::Role { generation, role: Role::Leader, reason: None });
    }

    fn fault(&mut self, fault: ConcreteFault, nodes: &[u32]) -> u64 {
        let index = self.run.overview.faults.len() as u32;
        let began = self.event(0, 0, Fact::FaultBegan { index, kind: fault.kind() });
        let nodes = nodes.iter().map(|node| NodeId(node - 1)).collect();
        self.run.overview.faults.push(FaultSpan::new(index, fault, nodes, began.at));
        began.number
    }

    fn crash(&mut self, nodes: &[u32]) -> u64 {
        self.fault(ConcreteFault::Crash { target: Target::All, restart: None }, nodes)
    }

    /// Adds a line of the only operation of a client, which is about key 1.
    fn history(
        &mut self,
        client: u32,
        phase: Phase,
        cause: u64,
        (function, value): (&str, Value),
    ) -> RequestId {
        let request = RequestId { session: client.into(), sequence: 1 };
        let line = HistoryEvent {
            at: self.next_time(),
            process: client.into(),
            client: ClientId(client),
            request,
            phase,
            operation: Operation::new(elara_workloads::resolve(None, function).1, 1, value),
            version: 0,
            reason: "",
            ended_by: EndedBy::Answer,
            lateness: Lateness::default(),
        };
        self.event(0, cause, Fact::History(Box::new(line)));
        request
    }

    /// Sends a message between endpoints, of which number 6 is c0. Returns its event.
    fn send(&mut self, (sender, receiver): (u32, u32), cause: u64, kind: &'static str) -> u64 {
        let from = Endpoint(sender - 1);
        let to = Endpoint(receiver - 1);
        self.event(sender % 6, cause, Fact::Sent { from, to, number: 0, kind, digest: 0 }).number
    }

    /// Sends and delivers a message. Returns the event of its arrival.
    fn deliver(&mut self, (sender, receiver): (u32, u32), cause: u64, kind: &'static str) -> u64 {
        let sent = self.send((sender, receiver), cause, kind);
        let from = Endpoint(sender - 1);
        self.event(receiver % 6, sent, Fact::Delivered { from, number: 0, kind }).number
    }

    /// c0 reads -1 from n1, and a checker objects.
    fn wrong_read(&mut self) {
        let request = self.history(0, Phase::Invoke, 0, ("read", Value::Nil));
        let arrival = self.deliver((6, 1), 0, "tcp-data");
        let answer = self.deliver((1, 6), arrival, "tcp-data");
        self.history(0, Phase::Ok, answer, ("read", Value::Int(-1)));
        self.violate("answers", Severity::WrongAnswer, |found| found.about(request));
    }

    fn violate(
        &mut self,
        name: &'static str,
        severity: Severity,
        prove: impl FnOnce(Violation) -> Violation,
    ) {
        let at_ns = self.run.virtual_ns;
        let property = Property { name, severity, ..Property::default() };
        let found = prove(Violation::new(Instant::from_nanos(at_ns), "it is wrong"));

        let report = ViolationReport {
            checker: name.into(),
            at_ns,
            property,
            found,
            ..ViolationReport::default()
        };
        self.run.violations.push(report);
    }

    fn blame(&mut self, event: &Event) {
        self.violate("own-rule", Severity::InternalRule, |found| found.because(event));
    }

    fn explanation(&self) -> Explanation {
        Explanation::of_first(&self.scenario, &self.run).unwrap()
    }

    fn sentences(&self) -> Vec<String> {
        self.explanation().steps.iter().map(ExplanationStep::sentence).collect()
    }
}

const READ: &str = "c0 reads key 1; n1 answers -1 after 5 ms";

#[test]
fn a_small_quorum_is_wrong_only_if_a_checker_of_the_run_forbids_it() {
    let mut fake = FakeRun::new();
    fake.elect(1, 1, &[1, 2, 3]);
    fake.elect(2, 2, &[2, 3]);
    fake.wrong_read();

    assert_eq!(
        fake.sentences(),
        ["n2 becomes leader of generation 2, after the votes of n2 and n3", READ]
    );
    assert_eq!(fake.explanation().first_mistake(), None);
    assert_eq!(
        fake.explanation().violation,
        "it is wrong",
        "two leaders do not make it a split brain"
    );

    fake.scenario.checks = Checks::Also(vec!["majority-election".into()]);
    assert_eq!(
        fake.explanation().step_lines()[0],
        "1. 7 ms, violation of majority-election: n2 becomes leader of generation 2 with the votes \
         of n2 and n3 (2 of 5: not a majority)."
    );

    fake.run.overview.has_broken_assumption = true;
    assert_eq!(fake.explanation().first_mistake(), None);
}

#[test]
fn a_disabled_checker_has_no_step() {
    let mut fake = FakeRun::new();
    fake.elect(1, 1, &[]);
    fake.elect(2, 1, &[]);
    fake.wrong_read();

    let source = fake.explanation().first_mistake().map(ExplanationStep::source);
    assert_eq!(source, Some(StepSource::Checker("election-safety")));

    fake.scenario.checks = Checks::AllBut(vec!["election-safety".into()]);
    assert_eq!(fake.explanation().first_mistake(), None);
}

#[test]
fn of_many_broken_rules_the_one_that_replaces_the_entry_is_shown() {
    let mut fake = FakeRun::new();
    fake.scenario.checks = Checks::Also(vec!["majority-election".into()]);
    let append =
        |digest| Claim::Append { index: LogIndex(1), generation: Generation(digest), digest };
    fake.elect(5, 1, &[5]);
    fake.elect(1, 2, &[1, 2, 3]);
    let lost = fake.claim(1, append(2));
    fake.elect(4, 3, &[4]);
    fake.claim(4, append(3));
    fake.claim(1, Claim::Truncate { from: LogIndex(1) });
    fake.blame(&lost);

    let expected = [
        "n1 appends index 1 of generation 2 (#0002)",
        "n4 becomes leader of generation 3 with the vote of n4 (1 of 5: not a majority)",
        "n4 appends index 1 of generation 3 (#0003)",
        "n1 truncates its log from index 1 on",
    ];
    assert_eq!(fake.sentences(), expected);
}

#[test]
fn a_broken_rule_does_not_hide_the_fault() {
    let mut fake = FakeRun::new();
    fake.crash(&[3]);
    let claim = fake.claim(3, ("applied", 2));
    fake.blame(&claim);
    fake.wrong_read();

    assert_eq!(fake.sentences(), ["n3 crashes", "it is wrong", READ]);
}

#[test]
fn many_faults_are_all_shown_only_after_a_reduction() {
    let mut fake = FakeRun::new();
    for node in [1, 2, 3, 4, 5, 2, 3] {
        fake.crash(&[node]);
    }
    fake.wrong_read();

    assert_eq!(fake.sentences(), ["n1 crashes", "n2 crashes", "n3 crashes", READ]);
    assert!(fake.explanation().remarks().unwrap().starts_with("Not shown: 4 other faults"));

    let reduced = Explanation::explain(
        &fake.scenario,
        &fake.run,
        &fake.run.violations[0],
        FaultList::Reduced,
    );
    assert_eq!((reduced.steps.len(), reduced.remarks()), (8, None));
}

#[test]
fn a_fault_comes_with_the_operation_in_flight_the_failed_write_and_the_first_error() {
    let mut fake = FakeRun::new();
    fake.history(2, Phase::Invoke, 0, ("write", 6.into()));
    fake.history(2, Phase::Ok, 0, ("write", 6.into()));
    fake.history(1, Phase::Invoke, 0, ("write", 7.into()));
    let effect = MachineFault::Disk(DiskFault { full: Some(true), ..DiskFault::default() });
    fake.fault(ConcreteFault::Machine { target: Target::All, effect }, &[2]);
    let action = DiskAction::Write;
    let error = Some(DiskError::Full);
    fake.event(2, 0, Fact::Disk { action, bytes: 0, error, file: Traced::default() });
    for line in ["all is well", "ERROR cannot append", "ERROR cannot compact"] {
        fake.event(2, 0, Fact::Note(Box::new(Note::from(line).kind(NoteKind::Log))));
    }
    fake.wrong_read();

    let expected = [
        "c1 writes 7 to key 1, and gets no result",
        "the disk of n2 is full",
        "n2 cannot write to its disk: no space left on the disk",
        "n2 logs: ERROR cannot append",
        READ,
    ];
    assert_eq!(fake.sentences(), expected);
}

#[test]
fn of_many_disks_the_loss_of_the_failing_node_is_shown() {
    let mut fake = FakeRun::new();
    let fault = fake.crash(&[1, 2, 3, 4]);
    for node in 1..=4 {
        let lost = node.into();
        let details = Traced::default();
        let loss = Fact::DiskLost {
            lost,
            survived: 0,
            torn: 0,
            changes: 0,
            was_reported_durable: false,
            details,
        };
        fake.event(node, fault, loss);
    }
    let exit = fake.event(4, 0, Fact::Stopped(Stop::Exit("bad state")));
    fake.blame(&exit);

    assert_eq!(
        fake.sentences()[1..],
        ["n4 loses 4 sectors that it had not synced", "n4 stops itself: bad state"]
    );
}

#[test]
fn the_result_of_a_client_program_is_not_attributed_to_a_server() {
    fn servers() -> Description {
        Description { host: HostProfile::REAL_SERVERS, ..Description::new("servers") }
    }
    let mut fake = FakeRun::new();
    fake.run.overview.system = Some(servers().into());
    fake.run.overview.waiting.push((NodeId(1), "a client".into()));
    fake.wrong_read();

    assert_eq!(fake.sentences(), ["c0 reads key 1, contacting n1, and gets -1 after 5 ms"]);
}

#[test]
fn a_nearby_lost_message_is_shown_but_not_called_the_cause() {
    let mut fake = FakeRun::new();
    let sent = fake.send((4, 2), 0, "ack");
    fake.event(
        4,
        sent,
        Fact::Lost { to: Endpoint(1), number: 0, kind: "ack", reason: LossReason::Loss },
    );
    let suspicion = fake.claim(2, Membership::Thinks { of: NodeId(3), opinion: Opinion::Suspects });
    fake.blame(&suspicion);

    assert_eq!(fake.sentences(), ["message ack from n4 to n2 is lost", "n2 suspects n4"]);
}

#[test]
fn nodes_share_a_step_only_if_they_share_its_time() {
    let mut fake = FakeRun::new();
    let [first, second] = [1, 2].map(|node| fake.claim(node, ("ticket", 7)));
    fake.violate("once", Severity::InternalRule, |found| found.because_both(&first, &second));
    assert_eq!(fake.sentences(), ["n1 claims ticket 7", "n2 claims ticket 7"]);

    fake.run.recording.trace[0].at = second.at;
    assert_eq!(fake.sentences(), ["n1 claims ticket 7; n2 does the same"]);
}

#[test]
fn a_flagged_note_about_the_key_is_preferred_to_a_later_one() {
    let mut fake = FakeRun::new();
    for key in [1, 2] {
        let note = Note::from(format!("drops key {key}")).contradicted_by("it is in use");
        fake.event(1, 0, Fact::Note(Box::new(note.about(Value::Int(key)))));
    }
    fake.wrong_read();

    assert_eq!(
        fake.explanation().step_lines()[0],
        "1. 1 ms, flagged by the node: n1 drops key 1, though it is in use."
    );
}

#[test]
fn a_wrong_sum_is_shown_with_the_limit_that_it_exceeds() {
    let mut fake = FakeRun::new();
    fake.history(1, Phase::Invoke, 0, ("increment", 2.into()));
    fake.history(2, Phase::Invoke, 0, ("increment", 3.into()));
    let read = fake.history(0, Phase::Invoke, 0, ("read", Value::Nil));
    fake.history(0, Phase::Ok, 0, ("read", 7.into()));
    fake.violate("linearizability", Severity::WrongAnswer, |found| found.about(read));

    assert!(
        fake.explanation()
            .violation
            .ends_with("returns 7, but the additions until then come to at most 5")
    );
}

#[test]
fn a_failed_sync_explains_only_the_next_loss_of_its_node() {
    let loss = || Fact::DiskLost {
        lost: 1,
        survived: 0,
        torn: 0,
        changes: 0,
        was_reported_durable: false,
        details: Traced::default(),
    };
    let failed_sync = Fact::Disk {
        action: DiskAction::Sync,
        bytes: 0,
        error: Some(DiskError::Sync),
        file: Traced::default(),
    };

    let mut fake = FakeRun::new();
    fake.event(1, 0, failed_sync);
    fake.event(2, 0, loss());
    let first = fake.event(1, 0, loss());
    let second = fake.event(1, 0, loss());

    let run = &fake.run;
    let words = &run.words();
    let renderer = Renderer::new(run, words, second.at);
    assert_eq!(renderer.sentence(&first).clause, "loses data that had not reached its disk");
    assert_eq!(renderer.sentence(&second).clause, "loses 1 sector that it had not synced");
}
