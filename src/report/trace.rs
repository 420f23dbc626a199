//! The trace of a run for other programs: one JSON object for each event.
//!
//! `docs/trace.md` describes the fields. The page of a run reads the same objects.

use serde_json::{Map, Value, json};

use crate::run::report::{Claim, Event, Fact, HistoryEvent, NoteKind, RunReport, Stop};

/// The trace, with one event per line.
#[must_use]
pub fn json_lines(run: &RunReport) -> String {
    let mut text = String::new();
    for event in &run.recording.trace {
        text += &Value::Object(record(event, run)).to_string();
        text.push('\n');
    }
    text
}

/// One event: its number and time, what caused it, where it happened, its kind, and the fields of that kind.
#[must_use]
pub fn record(event: &Event, run: &RunReport) -> Map<String, Value> {
    let mut record = Map::new();
    let mut field = |name: &str, value: Value| record.insert(name.into(), value);
    field("event", json!(event.number));
    field("at-ns", json!(event.at.as_nanos()));
    if event.cause != 0 {
        field("cause", json!(event.cause));
    }
    if let Some(endpoint) = run.endpoint_of(event) {
        field("on", json!(run.overview.endpoint_name(endpoint)));
    }
    if event.group.0 != 0 {
        field("group", json!(event.group.0));
    }
    field("kind", json!(kind(&event.fact)));
    for (name, value) in fields(event, run) {
        field(name, value);
    }
    let text = run.recording.texts.get(&event.number);
    if let Some(text) = text.filter(|_| !matches!(event.fact, Fact::Disk { .. })) {
        field("text", json!(text));
    }
    record
}

const fn kind(fact: &Fact) -> &'static str {
    match fact {
        Fact::Started { .. } => "started",
        Fact::Stopped(_) => "stopped",
        Fact::Paused => "paused",
        Fact::Resumed => "resumed",
        Fact::Wiped => "wiped",
        Fact::DiskSuspect => "disk-suspect",
        Fact::Sent { .. } => "sent",
        Fact::Delivered { .. } => "delivered",
        Fact::Lost { .. } => "lost",
        Fact::Held { .. } => "held",
        Fact::Misaddressed { .. } => "misaddressed",
        Fact::LinkDown { .. } => "link-down",
        Fact::TimerFired { .. } => "timer",
        Fact::Requested(_) => "requested",
        Fact::Replied { .. } => "replied",
        Fact::Disk { .. } => "disk",
        Fact::DiskLost { .. } => "disk-lost",
        Fact::Claimed(_) => "claim",
        Fact::Marked(_) => "mark",
        Fact::FaultBegan { .. } => "fault-began",
        Fact::FaultEnded { .. } => "fault-ended",
        Fact::LeftCutOff { .. } => "left-cut-off",
        Fact::PhaseBegan(_) => "phase",
        Fact::History(_) => "operation",
        Fact::Note(_) => "note",
    }
}

type Fields = Vec<(&'static str, Value)>;

fn fields(event: &Event, run: &RunReport) -> Fields {
    let name_of = |endpoint| json!(run.overview.endpoint_name(endpoint));
    match &event.fact {
        Fact::Started { incarnation } => vec![("incarnation", json!(incarnation))],
        Fact::Stopped(stop) => match stop {
            Stop::Crash => vec![("reason", json!("crash"))],
            Stop::PowerFailure => vec![("reason", json!("power-failure"))],
            Stop::Exit(why) => vec![("reason", json!("exit")), ("why", json!(why))],
        },
        Fact::Sent { from, to, number, kind, .. } => vec![
            ("from", name_of(*from)),
            ("to", name_of(*to)),
            ("message", json!(kind)),
            ("number", json!(number)),
        ],
        Fact::Delivered { from, number, kind } => {
            vec![("from", name_of(*from)), ("message", json!(kind)), ("number", json!(number))]
        }
        Fact::Lost { to, number, kind, reason } => vec![
            ("to", name_of(*to)),
            ("message", json!(kind)),
            ("number", json!(number)),
            ("reason", json!(reason)),
        ],
        Fact::Held { to, number } => vec![("to", name_of(*to)), ("number", json!(number))],
        Fact::Misaddressed { to, kind, .. } => {
            vec![("to", json!(to.to_string())), ("message", json!(kind))]
        }
        Fact::LinkDown { peer } => vec![("peer", json!(run.overview.name(*peer)))],
        Fact::Requested(request) => vec![("request", json!(request.to_string()))],
        Fact::Replied { to, .. } => vec![("to", name_of(*to))],
        Fact::Disk { action, bytes, error } => {
            let file = run.recording.texts.get(&event.number).map_or("", String::as_str);
            let mut fields =
                vec![("action", json!(action)), ("bytes", json!(bytes)), ("file", json!(file))];
            fields.extend(error.map(|error| ("error", json!(error.to_string()))));
            fields
        }
        Fact::DiskLost { lost, survived, torn, was_reported_durable } => {
            let mut fields =
                vec![("lost", json!(lost)), ("survived", json!(survived)), ("torn", json!(torn))];
            if *was_reported_durable {
                fields.push(("was-reported-durable", json!(true)));
            }
            fields
        }
        Fact::Claimed(claim) => claim_fields(claim, run),
        Fact::Marked(mark) => vec![("mark", json!(mark))],
        Fact::FaultBegan { index, kind } | Fact::FaultEnded { index, kind } => {
            vec![("fault", json!(kind)), ("index", json!(index))]
        }
        Fact::LeftCutOff { index } => vec![("index", json!(index))],
        Fact::PhaseBegan(phase) => vec![("phase", json!(phase))],
        Fact::History(history) => operation_fields(history),
        Fact::Note(note) => {
            let known_node = match note.kind {
                NoteKind::Knows(node) => Some(("knows-of", json!(run.overview.name(node)))),
                _ => None,
            };
            let text = json!(run.with_names(&event.fact.to_string()));
            known_node.into_iter().chain([("text", text)]).collect()
        }
        Fact::Paused
        | Fact::Resumed
        | Fact::Wiped
        | Fact::DiskSuspect
        | Fact::TimerFired { .. } => Vec::new(),
    }
}

/// A claim: its name, its numbers if it is about elections or a log, and a sentence.
fn claim_fields(claim: &Claim, run: &RunReport) -> Fields {
    let mut fields = vec![("claim", json!(claim_name(claim)))];
    fields.extend(match claim {
        Claim::Role { generation, role, .. } => {
            let role = format!("{role:?}").to_lowercase();
            vec![("generation", json!(generation)), ("role", json!(role))]
        }
        Claim::Vote { generation, candidate } => {
            let candidate = run.overview.name(*candidate);
            vec![("generation", json!(generation)), ("candidate", json!(candidate))]
        }
        Claim::Append { index, generation, .. } | Claim::Snapshot { index, generation, .. } => {
            vec![("generation", json!(generation)), ("index", json!(index))]
        }
        Claim::Truncate { from: index } | Claim::Durable { index } | Claim::Commit { index } => {
            vec![("index", json!(index))]
        }
        Claim::Apply { index, request, .. } => {
            let request = request.map(|request| ("request", json!(request.to_string())));
            [("index", json!(index))].into_iter().chain(request).collect()
        }
        Claim::Recovered { last, applied, .. } => {
            vec![("index", json!(last)), ("applied", json!(applied))]
        }
        // Padded with zeros, so that sorting the texts sorts the timestamps, unless they are negative.
        Claim::Stamped { stamp, .. } => {
            let text = format!("{:020}+{:020}", stamp.wall.as_nanos(), stamp.counter);
            vec![("stamp", json!(text))]
        }
        Claim::Custom { a, b, .. } => {
            [("a", json!(a))].into_iter().chain(b.map(|b| ("b", json!(b)))).collect()
        }
        _ => Vec::new(),
    });
    fields.push(("text", json!(run.with_names(&claim.to_string()))));
    fields
}

/// The name of a claim about elections or a log, or of your own claim; for any other claim, the name of its protocol.
#[must_use]
pub const fn claim_name(claim: &Claim) -> &'static str {
    match claim {
        Claim::Role { .. } => "role",
        Claim::Vote { .. } => "vote",
        Claim::Append { .. } => "append",
        Claim::Truncate { .. } => "truncate",
        Claim::Durable { .. } => "durable",
        Claim::Snapshot { .. } => "snapshot",
        Claim::Commit { .. } => "commit",
        Claim::Apply { .. } => "apply",
        Claim::Recovering => "recovering",
        Claim::Recovered { .. } => "recovered",
        Claim::LeaseHeld { .. } | Claim::LeaseEnded { .. } | Claim::TokenAccepted { .. } => "lease",
        Claim::Custom { name, .. } => name,
        Claim::Shown { .. } => "shown",
        Claim::Holds { .. } => "holds",
        Claim::Stamped { .. } => "stamp",
        Claim::Gauge { resource, .. } => resource,
        Claim::Agreement(_) => "agreement",
        Claim::Versioning(_) => "version",
        Claim::Membership(_) => "membership",
        Claim::Ownership(_) => "ownership",
        Claim::Delivery(_) => "delivery",
    }
}

/// The invocation or the completion of an operation.
fn operation_fields(history: &HistoryEvent) -> Fields {
    let mut fields = vec![
        ("phase", json!(history.phase.to_string())),
        ("operation", json!(history.operation.to_string())),
        ("process", json!(history.process)),
        ("request", json!(history.request.to_string())),
    ];
    if !history.reason.is_empty() {
        fields.push(("reason", json!(history.reason)));
    }
    fields
}

#[cfg(test)]
mod tests {
    use crate::kernel::sorted::{SortedMap, SortedSet};

    use super::*;
    use crate::claim::agreement::Agreement;
    use crate::claim::delivery::Delivery;
    use crate::claim::membership::{Membership, Opinion};
    use crate::claim::ownership::Ownership;
    use crate::claim::versioning::{Stamp, Versioning};
    use crate::history::{EndedBy, Operation, Phase};
    use crate::kernel::ids::{ClientId, Generation, GroupId, LogIndex, NodeId, RequestId};
    use crate::kernel::time::{Instant, WallTime};
    use crate::node::disk::{DiskAction, DiskError};
    use crate::node::note::Note;
    use crate::report::sample;
    use crate::run::report::{Endpoint, LossReason, Role};

    const DOCUMENT: &str = include_str!("../../docs/trace.md");
    const REQUEST: RequestId = RequestId { session: 1, sequence: 1 };

    fn event(number: u64, cause: u64, node: Option<NodeId>, fact: Fact) -> Event {
        Event { at: Instant::from_nanos(9), number, cause, node, group: GroupId(0), fact }
    }

    #[test]
    fn a_line_has_the_names_of_nodes_and_clients_and_the_content_of_a_message() {
        let mut run = sample::split_brain();
        let (from, to) = (Endpoint(2), Endpoint(4));
        let sent = Fact::Sent { from, to, number: 5, kind: "reply", digest: 1 };
        let delivered = Fact::Delivered { from, number: 5, kind: "reply" };
        run.recording.trace =
            vec![event(1, 0, Some(NodeId(2)), sent), event(2, 1, None, delivered)];
        run.recording.texts.insert(1, "Ok(7)".into());
        let lines = json_lines(&run).replace('"', "'");
        let expected = "\
{'event':1,'at-ns':9,'on':'w1','kind':'sent','from':'w1','to':'c1','message':'reply','number':5,'text':'Ok(7)'}
{'event':2,'at-ns':9,'cause':1,'on':'c1','kind':'delivered','from':'w1','message':'reply','number':5}
";
        assert_eq!(lines, expected, "\n{lines}");
    }

    /// Returns facts of all kinds, one after the other, with all fields that they can have. A new kind breaks this `match`:
    /// describe it in `docs/trace.md`.
    fn next_fact(fact: &Fact) -> Option<Fact> {
        let (from, to, number, kind, digest) = (Endpoint(0), Endpoint(1), 0, "append", 0);
        Some(match fact {
            Fact::Started { .. } => Fact::Stopped(Stop::Exit("the disk failed")),
            Fact::Stopped(_) => Fact::Paused,
            Fact::Paused => Fact::Resumed,
            Fact::Resumed => Fact::Wiped,
            Fact::Wiped => Fact::DiskSuspect,
            Fact::DiskSuspect => Fact::Sent { from, to, number, kind, digest },
            Fact::Sent { .. } => Fact::Delivered { from, number, kind },
            Fact::Delivered { .. } => Fact::Lost { to, number, kind, reason: LossReason::Cut },
            Fact::Lost { .. } => Fact::Held { to, number },
            Fact::Held { .. } => Fact::Misaddressed { to: NodeId(9), kind, digest },
            Fact::Misaddressed { .. } => Fact::LinkDown { peer: NodeId(1) },
            Fact::LinkDown { .. } => Fact::TimerFired { timer: 0 },
            Fact::TimerFired { .. } => Fact::Requested(REQUEST),
            Fact::Requested(_) => Fact::Replied { to, digest },
            Fact::Replied { .. } => {
                Fact::Disk { action: DiskAction::Sync, bytes: 0, error: Some(DiskError::Full) }
            }
            Fact::Disk { .. } => {
                Fact::DiskLost { lost: 0, survived: 0, torn: 0, was_reported_durable: true }
            }
            Fact::DiskLost { .. } => Fact::Marked("raft.elected"),
            Fact::Marked(_) => Fact::FaultBegan { index: 0, kind },
            Fact::FaultBegan { .. } => Fact::FaultEnded { index: 0, kind },
            Fact::FaultEnded { .. } => Fact::LeftCutOff { index: 0 },
            Fact::LeftCutOff { .. } => Fact::PhaseBegan("calm"),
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
            })),
            Fact::History(_) => {
                let note = Note::from("a note").kind(NoteKind::Knows(NodeId(1)));
                Fact::Note(Box::new(note))
            }
            Fact::Note(_) => Fact::Claimed(Claim::Recovering),
            Fact::Claimed(claim) => return next_claim(claim).map(Fact::Claimed),
        })
    }

    /// The same for claims.
    fn next_claim(claim: &Claim) -> Option<Claim> {
        let (index, generation, digest) = (LogIndex(1), Generation(1), 0);
        let (resource, token, object) = (1, 1, 1);
        Some(match claim {
            Claim::Recovering => Claim::Role { generation, role: Role::Leader, reason: None },
            Claim::Role { .. } => Claim::Vote { generation, candidate: NodeId(0) },
            Claim::Vote { .. } => Claim::Append { index, generation, digest },
            Claim::Append { .. } => Claim::Truncate { from: index },
            Claim::Truncate { .. } => Claim::Durable { index },
            Claim::Durable { .. } => Claim::Snapshot { index, generation, state: 0 },
            Claim::Snapshot { .. } => Claim::Commit { index },
            Claim::Commit { .. } => Claim::Apply { index, digest, request: Some(REQUEST) },
            Claim::Apply { .. } => Claim::Recovered { last: index, applied: index, state: 0 },
            Claim::Recovered { .. } => Claim::Custom { name: "its own name", a: 1, b: Some(1) },
            Claim::Custom { .. } => Claim::LeaseHeld { resource, token },
            Claim::LeaseHeld { .. } => Claim::LeaseEnded { resource, token },
            Claim::LeaseEnded { .. } => Claim::TokenAccepted { resource, token, holder: 1 },
            Claim::TokenAccepted { .. } => Claim::Shown { index, digest, mark: index },
            Claim::Shown { .. } => Claim::Holds { object, digest },
            Claim::Holds { .. } => {
                Claim::Stamped { stamp: Stamp::NONE, after: Stamp::NONE, clock: WallTime::ZERO }
            }
            Claim::Stamped { .. } => Agreement::Proposed { instance: 1, value: 1 }.into(),
            Claim::Agreement(_) => {
                Versioning::Answered { object, request: REQUEST, siblings: 1 }.into()
            }
            Claim::Versioning(_) => {
                Membership::Thinks { of: NodeId(0), opinion: Opinion::Trusts }.into()
            }
            Claim::Membership(_) => Ownership::Mapped { key: 1, partition: 1 }.into(),
            Claim::Ownership(_) => Delivery::Changed { object, revision: 1 }.into(),
            Claim::Delivery(_) => {
                Claim::Gauge { resource: "the name of a resource", value: 1, cap: 1 }
            }
            Claim::Gauge { .. } => return None,
        })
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
        let first = Fact::Started { incarnation: 1 };
        let facts = std::iter::successors(Some(first), next_fact);
        let (mut kinds, mut claims) = (SortedMap::new(), SortedMap::new());
        let mut common = SortedSet::from(["text".to_owned()]);
        for fact in facts {
            let mut event = event(2, 1, Some(NodeId(0)), fact);
            event.group = GroupId(1);
            let common_fields = ["event", "at-ns", "cause", "on", "group", "kind"];
            common.extend(common_fields.map(str::to_owned));
            let mut record = record(&event, &run);
            record.remove("text");
            for name in common_fields.iter().filter(|name| **name != "kind") {
                assert!(record.remove(*name).is_some(), "{name}");
            }
            let kind = record.remove("kind").expect("each event has a kind");
            let claim = (kind == "claim").then(|| record.remove("claim")).flatten();
            let mut fields: SortedSet<String> = record.into_iter().map(|(name, _)| name).collect();
            if let Some(claim) = claim {
                claims.insert(claim.as_str().expect("a name").to_owned(), fields);
                fields = SortedSet::from(["claim".to_owned()]);
            }
            kinds.insert(kind.as_str().expect("a name").to_owned(), fields);
        }
        assert_eq!(table("## JSON Lines").into_keys().collect::<SortedSet<_>>(), common);
        assert_eq!(table("### Kinds"), kinds);
        let (_, others) =
            DOCUMENT.split_once("All others have their `text` only.").expect("a sentence");
        let others = others.split("\n\n").next().expect("a paragraph").replace('\n', " ");
        let mut described = table("### Claims");
        for name in words(&others).into_iter().filter(|name| name != "claim") {
            described.insert(name, SortedSet::new());
        }
        assert!(others.contains("the name of a resource"), "{others}");
        described.insert("the name of a resource".to_owned(), SortedSet::new());
        assert_eq!(described, claims);
    }
}
