//! The lines of a trace are those that `docs/reference/traces.md` describes.

use elara_base::claim::agreement::{Agreement, CommitVote, Decision};
use elara_base::claim::delivery::{ChannelFrame, Delivery};
use elara_base::claim::membership::{Membership, Opinion};
use elara_base::claim::ownership::{KeyRange, Ownership};
use elara_base::claim::versioning::{Stamp, VersionId, Versioning};
use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::history::{EndedBy, Lateness, Operation, Phase};
use elara_base::node::disk::{DiskAction, DiskError};
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::node::note::Note;
use elara_base::primitives::ids::{ClientId, Generation, GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::network_error::NetworkError;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::{Instant, WallTime};
use elara_base::primitives::traced::Traced;
use elara_base::trace::{DamageKind, DamagedFile, Endpoint, FaultKind, LinkSet, LossReason, Stage};

use super::*;
use crate::sample;

const DOCUMENT: &str = include_str!("../../../../docs/reference/traces.md");
const REQUEST: RequestId = RequestId { session: 1, sequence: 1 };
const CANCELLED: InterventionResult = InterventionResult::Cancelled { request: REQUEST, nth: 1 };
const FAILED_LOOKUP: InterventionResult =
    InterventionResult::NetworkError { error: NetworkError::LookupFails, peer: NodeId(1) };

fn event(number: u64, cause: u64, node: Option<NodeId>, fact: Fact) -> Event {
    Event { at: Instant::from_nanos(9), number, cause, node, group: GroupId(0), fact }
}

#[test]
fn a_line_has_the_names_of_nodes_and_clients_and_the_content_of_a_message() {
    let mut run = sample::split_brain();
    let from = Endpoint(2);
    let to = Endpoint(4);
    let sent = Fact::Sent { from, to, number: 5, kind: "reply", digest: 1 };
    let delivered = Fact::Delivered { from, number: 5, kind: "reply" };
    run.recording.trace = vec![event(1, 0, Some(NodeId(2)), sent), event(2, 1, None, delivered)];
    run.recording.texts.insert(1, "Ok(7)".into());

    let mut bytes = Vec::new();
    write_json_lines(&run, &mut bytes).unwrap();
    let lines = String::from_utf8(bytes).unwrap().replace('"', "'");
    let expected = "\
{'event':1,'at-ns':9,'on':'w1','kind':'sent','from':'w1','to':'c1',\
    'message':'reply','number':5,'text':'Ok(7)'}
{'event':2,'at-ns':9,'cause':1,'on':'c1','kind':'delivered','from':'w1',\
    'message':'reply','number':5}
";
    assert_eq!(lines, expected, "\n{lines}");
}

/// Returns facts of all kinds, one after the other, with all fields that they can have. A new kind
/// breaks this `match`: describe it in `docs/reference/traces.md`.
#[deny(clippy::wildcard_enum_match_arm)]
fn next_fact(fact: &Fact) -> Option<Fact> {
    let [from, to] = [0, 1].map(Endpoint);
    let [number, digest] = [0; 2];
    let kind = "append";

    Some(match fact {
        Fact::Started { .. } => Fact::Stopped(Stop::Exit("the disk failed")),
        Fact::Stopped(_) => Fact::Paused,
        Fact::Paused => Fact::Resumed,
        Fact::Resumed => Fact::Wiped,
        Fact::Wiped => Fact::DiskSuspect,
        Fact::DiskSuspect => Fact::StopRequested,
        Fact::StopRequested => Fact::Upgraded("next"),
        Fact::Upgraded(_) => Fact::Restored(Instant::ZERO),
        Fact::Restored(_) => Fact::Damaged(Box::new(DamagedFile {
            path: "wal".into(),
            kind: DamageKind::Flip,
            bytes: 0..1,
        })),
        Fact::Damaged(_) => Fact::CommandEnded(CommandEnd::Failed("it exited with the code 1")),
        Fact::CommandEnded(_) => Fact::Intervened(InterventionResult::Killed("worker")),
        Fact::Intervened(InterventionResult::Killed(process)) => {
            Fact::Intervened(InterventionResult::ThreadPaused { process, call: "write" })
        }
        Fact::Intervened(InterventionResult::ThreadPaused { .. }) => {
            Fact::Intervened(InterventionResult::Reset(2))
        }
        Fact::Intervened(InterventionResult::Reset(_)) => Fact::Intervened(CANCELLED),
        Fact::Intervened(InterventionResult::Cancelled { .. }) => {
            Fact::Intervened(InterventionResult::Executed(CommandEnd::Failed("no")))
        }
        Fact::Intervened(InterventionResult::Executed(_)) => Fact::Intervened(FAILED_LOOKUP),
        Fact::Intervened(_) => Fact::ClockCorrected(-5),
        Fact::ClockCorrected(_) => Fact::Sent { from, to, number, kind, digest },
        Fact::Sent { .. } => Fact::Delivered { from, number, kind },
        Fact::Delivered { .. } => Fact::Lost { to, number, kind, reason: LossReason::Cut },
        Fact::Lost { .. } => Fact::Held { to, number },
        Fact::Held { .. } => Fact::Misaddressed { to: NodeId(9), kind, digest },
        Fact::Misaddressed { .. } => Fact::LinkDown { peer: NodeId(1) },
        Fact::LinkDown { .. } => Fact::TimerFired { timer: 0, is_work: Traced::default() },
        Fact::TimerFired { .. } => Fact::Requested(REQUEST),
        Fact::Requested(_) => Fact::Addressed { request: REQUEST, to: NodeId(1) },
        Fact::Addressed { .. } => {
            Fact::Replied { to, digest, reply: Traced::when(true, || Reply::ok(1)) }
        }
        Fact::Replied { .. } => {
            let file = DiskFile {
                path: "a".into(),
                length: Some(1),
                new_path: Some("b".into()),
                ..DiskFile::default()
            };
            let file = Traced::when(true, || file);
            Fact::Disk { action: DiskAction::Sync, bytes: 0, error: Some(DiskError::Full), file }
        }
        Fact::Disk { .. } => Fact::DiskLost {
            lost: 0,
            survived: 0,
            torn: 0,
            changes: 0,
            was_reported_durable: true,
            details: Traced::default(),
        },
        Fact::DiskLost { .. } => Fact::Covered("raft.elected"),
        Fact::Covered(_) => Fact::FaultBegan { index: 0, kind: FaultKind::Crash },
        Fact::FaultBegan { .. } => Fact::FaultEnded { index: 0, kind: FaultKind::Crash },
        Fact::FaultEnded { .. } => Fact::FaultResumed { index: 0, kind: FaultKind::Crash },
        Fact::FaultResumed { .. } => Fact::Severed(one_link().into()),
        Fact::Severed(_) => Fact::CoreHealed([NodeId(0)].into()),
        Fact::CoreHealed(_) => Fact::Recovery(Milestone::Unserved(ClientId(0))),
        Fact::Recovery(_) => Fact::Acted("Write"),
        Fact::Acted(_) => Fact::PhaseBegan(Stage::Calm),
        Fact::PhaseBegan(_) => Fact::History(Box::new(HistoryEvent {
            at: Instant::ZERO,
            process: 0,
            client: ClientId(0),
            request: REQUEST,
            phase: Phase::Fail,
            operation: Operation::new("read", 1, 1),
            version: 0,
            reason: "timeout",
            ended_by: EndedBy::Timeout,
            lateness: Lateness::default(),
        })),
        Fact::History(_) => Fact::Note(Note::from("text").kind(NoteKind::Knows(NodeId(1))).into()),
        Fact::Note(_) => {
            let incident = Incident::new(IncidentKind::Log, "panic".into(), String::new());
            Fact::Incident(Box::new(incident))
        }
        Fact::Incident(_) | Fact::Claimed(_) => return None,
        _ => unreachable!("the lint on this function finds a variant without an arm"),
    })
}

/// A claim of each kind, with all fields that it can have.
fn claims() -> Vec<Claim> {
    let index = LogIndex(1);
    let generation = Generation(1);
    let epoch = generation;
    let [digest, state] = [0; 2];
    let [resource, token, object, transaction, participant, instance, value, key, partition] =
        [1; 9];
    let watcher = 1;
    let revision = 1;
    let node = NodeId(0);
    let request = REQUEST;
    let dot = VersionId::default();
    let range = KeyRange { first: 0, last: u64::MAX };
    let frame = ChannelFrame { channel: 1, epoch: 1, sequence: 1, digest };

    vec![
        Claim::Role {
            generation,
            role: Role::Follower,
            reason: Some(RoleEvent::HeardLeader(node)),
        },
        Claim::Vote { generation, candidate: node },
        Claim::Append { index, generation, digest },
        Claim::Truncate { from: index },
        Claim::Durable { index },
        Claim::Snapshot { index, generation, state },
        Claim::Commit { index },
        Claim::Apply { index, digest, request: Some(request) },
        Claim::Recovering,
        Claim::Recovered { last: index, applied: index, state },
        Claim::Custom { name: "commit", a: 1, b: Some(1) },
        Claim::LeaseHeld { resource, token },
        Claim::LeaseEnded { resource, token },
        Claim::TokenAccepted { resource, token, holder: 1 },
        Claim::Shown { index, digest, mark: index },
        Claim::Holds { object, digest },
        Claim::Stamped { stamp: Stamp::NONE, after: Stamp::NONE, clock: WallTime::ZERO },
        Claim::Gauge { resource: "queue", value, cap: 1 },
        Agreement::Began { transaction, participants: 1 }.into(),
        Agreement::Voted { transaction, participant, vote: CommitVote::Yes }.into(),
        Agreement::Decided { transaction, participant, decision: Decision::Abort }.into(),
        Agreement::Proposed { instance, value }.into(),
        Agreement::Accepted { instance, generation, value }.into(),
        Agreement::Chosen { instance, value }.into(),
        Agreement::CaughtUp { through: 1 }.into(),
        Versioning::Wrote { object, dot, request }.into(),
        Versioning::Supersedes { object, newer: dot, older: dot }.into(),
        Versioning::Discarded { object, dot, by: dot }.into(),
        Versioning::Answered { object, request, siblings: 1 }.into(),
        Versioning::Returned { request, dot }.into(),
        Membership::Thinks { of: node, opinion: Opinion::Trusts }.into(),
        Membership::Viewed { view: 1, leader: node }.into(),
        Membership::Left { member: node }.into(),
        Membership::WatchesAll.into(),
        Ownership::Owns { range, epoch }.into(),
        Ownership::Disowns { range }.into(),
        Ownership::WriteAccepted { key, epoch }.into(),
        Ownership::Mapped { key, partition }.into(),
        Ownership::Placed { partition, on: node, epoch }.into(),
        Delivery::FrameSent(frame).into(),
        Delivery::FrameDelivered(frame).into(),
        Delivery::Changed { object, revision }.into(),
        Delivery::Watches { watcher, object, from: 1 }.into(),
        Delivery::Notified { watcher, object, revision }.into(),
        Delivery::WatchEnded { watcher }.into(),
    ]
}

/// The words in back-ticks.
fn words(text: &str) -> SortedSet<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// The rows of the table under this heading: the name and the fields of each.
fn table(heading: &str) -> SortedMap<String, SortedSet<String>> {
    let (_, part) = DOCUMENT.split_once(heading).expect("the document has this heading");
    let rows = part.lines().skip_while(|line| !line.starts_with("|--")).skip(1);
    let row = |line: &str| {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        // The words after a colon are values.
        let fields = cells[2].split(',').map(|field| field.split(':').next().unwrap_or(field));
        (cells[1].trim_matches(['`', '*']).to_owned(), fields.flat_map(words).collect())
    };
    rows.take_while(|line| line.starts_with('|')).map(row).collect()
}

#[test]
fn the_document_describes_every_kind_and_field_and_no_others() {
    let run = sample::split_brain();
    let facts = std::iter::successors(Some(Fact::Started { incarnation: 1 }), next_fact);
    let mut kinds = SortedMap::new();
    let mut described_claims = SortedMap::new();
    let common = ["event", "at-ns", "cause", "on", "group", "kind", "text"];

    for fact in facts.chain(claims().into_iter().map(Fact::Claimed)) {
        let event = Event { group: GroupId(1), ..event(2, 1, Some(NodeId(0)), fact) };
        let Record(all) = Record::of(&event, &run);
        let fields: SortedMap<&str, Value> = all.iter().cloned().collect();
        assert_eq!(fields.len(), all.len(), "two fields have one name: {all:?}");
        assert!(common.iter().all(|name| *name == "text" || fields.contains_key(name)), "{all:?}");

        let name = |field| fields[field].as_str().expect("a name").to_owned();
        let own = fields.keys().filter(|name| !common.contains(name)).map(|&name| name.to_owned());
        let (of_all_claims, mut own): (SortedSet<_>, SortedSet<_>) =
            own.partition(|name| ["claim", "protocol"].contains(&&**name));
        if !of_all_claims.is_empty() {
            assert_eq!(
                described_claims.insert(name("claim"), own),
                None,
                "two claims have one name"
            );
            own = of_all_claims;
        }
        kinds.entry(name("kind")).or_insert_with(SortedSet::new).extend(own);
    }

    let documented: SortedSet<String> = table("## JSON Lines").into_keys().collect();
    // The writer of the file adds the checksum.
    assert_eq!(documented, common.into_iter().chain(["checksum"]).map(str::to_owned).collect());
    assert_eq!(table("### Kinds"), kinds);
    assert_eq!(table("### Claims"), described_claims);
}

#[test]
fn a_number_that_javascript_would_round_is_a_string() {
    let claim = Ownership::Disowns { range: KeyRange { first: 1 << 53, last: u64::MAX } };
    let event = event(1, 0, Some(NodeId(0)), Fact::Claimed(claim.into()));
    let line = serde_json::to_string(&Record::of(&event, &sample::split_brain())).expect("JSON");

    assert!(
        line.ends_with(r#"{"first":9007199254740992,"last":"18446744073709551615"}}"#),
        "{line}"
    );
}

fn one_link() -> LinkSet {
    let mut links = LinkSet::empty(2);
    links.insert(Endpoint(0), Endpoint(1));
    links
}
