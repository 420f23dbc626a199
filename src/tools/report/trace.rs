//! The trace of a run for other programs: one JSON object for each event.
//!
//! `docs/reference/traces.md` describes the fields. The page of a run gets the same fields.

pub(super) mod claims;

use std::io;

use elara_base::history::HistoryEvent;
use elara_base::node::Reply;
use elara_base::node::disk::DiskFile;
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::NodeId;
use elara_base::trace::{CommandEnd, Event, Fact, InterventionResult, Milestone, Stop};
use elara_base::words::Words;
use elara_run::report::RunReport;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

/// The greatest number up to which JavaScript and `jq` round no integer.
pub(super) const EXACT_INTEGER_MAX: u64 = 1 << 53;

/// The record of a message, the most frequent event, has at most this many fields.
const USUAL_FIELDS_MAX: usize = 11;

type Fields = Vec<(&'static str, Value)>;

/// The fields of one event, in order: its number and time, what caused it, where it happened, its
/// kind, and those of that kind.
pub(super) struct Record(pub Fields);

impl Serialize for Record {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

/// Writes the trace, with one event per line. The text is larger than the trace in memory, so it is
/// not collected first.
///
/// # Errors
/// Those of `out`.
pub fn write_json_lines(run: &RunReport, out: &mut dyn io::Write) -> io::Result<()> {
    let words = run.words();
    let mut line = Vec::new();
    for event in &run.recording.trace {
        line.clear();
        serde_json::to_writer(&mut line, &Record::with_text(event, run, &words))?;
        line.push(b'\n');
        out.write_all(&line)?;
    }
    Ok(())
}

impl Record {
    pub fn of(event: &Event, run: &RunReport) -> Self {
        let mut all = Fields::with_capacity(USUAL_FIELDS_MAX);
        all.push(("event", event.number.into()));
        all.push(("at-ns", event.at.as_nanos().into()));

        if event.cause != 0 {
            all.push(("cause", event.cause.into()));
        }
        if let Some(endpoint) = run.endpoint_of(event) {
            all.push(("on", run.overview.endpoint_name(endpoint).into()));
        }
        if event.group.0 != 0 {
            all.push(("group", event.group.0.into()));
        }

        all.push(("kind", kind(&event.fact).into()));
        all.append(&mut fields(event, run));
        Self(all)
    }

    /// Like [`of`](Self::of), with the node's description of a message or timer, or a claim's text.
    pub fn with_text(event: &Event, run: &RunReport, words: &Words<'_>) -> Self {
        let text = match event.fact {
            Fact::Claimed(_) => Some(words.predicate(&event.fact).to_string()),
            _ => run.recording.texts.get(&event.number).cloned(),
        };

        let Self(mut fields) = Self::of(event, run);
        if let Some(text) = text {
            fields.push(("text", text.into()));
        }
        Self(fields)
    }
}

/// A number, or its digits as a string if readers would round it.
fn number<T: Copy + Into<i128> + Into<Value> + ToString>(number: T) -> Value {
    let is_exact = Into::<i128>::into(number).abs() <= EXACT_INTEGER_MAX.into();
    if is_exact { number.into() } else { number.to_string().into() }
}

#[deny(clippy::wildcard_enum_match_arm)]
pub(super) fn kind(fact: &Fact) -> &'static str {
    match fact {
        Fact::Started { .. } => "started",
        Fact::Stopped(_) => "stopped",
        Fact::Paused => "paused",
        Fact::Resumed => "resumed",
        Fact::Wiped => "wiped",
        Fact::DiskSuspect => "disk-suspect",
        Fact::StopRequested => "stop-requested",
        Fact::Upgraded(_) => "upgraded",
        Fact::Restored(_) => "restored",
        Fact::Damaged(_) => "damaged",
        Fact::CommandEnded(_) => "command-ended",
        Fact::Intervened(_) => "intervened",
        Fact::ClockCorrected(_) => "clock-corrected",
        Fact::Sent { .. } => "sent",
        Fact::Delivered { .. } => "delivered",
        Fact::Lost { .. } => "lost",
        Fact::Held { .. } => "held",
        Fact::Misaddressed { .. } => "misaddressed",
        Fact::LinkDown { .. } => "link-down",
        Fact::TimerFired { .. } => "timer",
        Fact::Acted(_) => "action",
        Fact::Requested(_) => "requested",
        Fact::Addressed { .. } => "addressed",
        Fact::Replied { .. } => "replied",
        Fact::Disk { .. } => "disk",
        Fact::DiskLost { .. } => "disk-lost",
        Fact::Claimed(_) => "claim",
        Fact::Covered(_) => "covered",
        Fact::FaultBegan { .. } => "fault-began",
        Fact::FaultEnded { .. } => "fault-ended",
        Fact::Recovery(_) => "recovery",
        Fact::FaultResumed { .. } => "fault-resumed",
        Fact::Severed(_) => "severed",
        Fact::CoreHealed(_) => "core-healed",
        Fact::PhaseBegan(_) => "phase",
        Fact::History(_) => "operation",
        Fact::Note(_) => "note",
        Fact::Incident(_) => "incident",
        _ => unreachable!("the lint on this function finds a variant without an arm"),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn fields(event: &Event, run: &RunReport) -> Fields {
    let name_of = |endpoint| Value::from(run.overview.endpoint_name(endpoint));
    match &event.fact {
        Fact::Started { incarnation } => vec![("incarnation", json!(incarnation))],
        Fact::Stopped(stop) => match stop {
            Stop::Crash => vec![("reason", json!("crash"))],
            Stop::PowerFailure => vec![("reason", json!("power-failure"))],
            Stop::Exit(why) => vec![("reason", json!("exit")), ("why", json!(why))],
            Stop::Shutdown => vec![("reason", json!("shutdown"))],
            Stop::Killed => vec![("reason", json!("killed"))],
        },
        Fact::Upgraded(version) => vec![("version", json!(version))],
        Fact::Restored(copied) => vec![("copied-at-ns", number(copied.as_nanos()))],
        Fact::Damaged(file) => vec![
            ("path", json!(file.path)),
            ("how", json!(file.kind)),
            ("offset", number(file.bytes.start)),
            ("bytes", number(file.bytes.end - file.bytes.start)),
        ],
        Fact::CommandEnded(end) => command_fields(*end),
        Fact::Intervened(result) => intervention_fields(*result, |node| name_of(node.into())),
        Fact::ClockCorrected(step) => vec![("step-ns", json!(step))],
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
        Fact::Addressed { request, to } => {
            vec![("request", json!(request.to_string())), ("to", json!(run.overview.name(*to)))]
        }
        Fact::Requested(request) => vec![("request", json!(request.to_string()))],
        Fact::Replied { to, reply, .. } => {
            let mut fields = vec![("to", name_of(*to))];
            if let Some(reply) = reply.get() {
                fields.push(("reply", reply_name(reply).into()));
            }
            fields
        }
        fact @ (Fact::Disk { .. } | Fact::DiskLost { .. }) => disk_fields(fact),
        Fact::Claimed(claim) => claims::fields(*claim, &run.overview),
        Fact::Acted(action) => vec![("action", json!(action))],
        Fact::Covered(point) => vec![("point", json!(point))],
        Fact::FaultBegan { index, kind }
        | Fact::FaultEnded { index, kind }
        | Fact::FaultResumed { index, kind } => {
            vec![("fault", json!(kind.name())), ("index", json!(index))]
        }
        Fact::Recovery(milestone) => {
            let mut fields = vec![("milestone", json!(milestone.name()))];
            if let Milestone::Unserved(client) = milestone {
                fields.push(("client", json!(client.to_string())));
            }
            fields
        }
        Fact::Severed(links) => {
            let names = |side: Vec<_>| side.into_iter().map(name_of).collect::<Vec<_>>();
            let group = |(from, to)| json!({ "from": names(from), "to": names(to) });
            vec![("links", links.groups().into_iter().map(group).collect())]
        }
        Fact::CoreHealed(core) => {
            vec![("nodes", core.iter().map(|node| name_of((*node).into())).collect())]
        }
        Fact::PhaseBegan(phase) => vec![("phase", json!(phase.name()))],
        Fact::History(history) => operation_fields(history),
        Fact::Incident(incident) => {
            vec![("incident", json!(incident.kind)), ("text", json!(incident.text))]
        }
        Fact::Note(note) => note_fields(note.kind, &event.fact, run),
        Fact::Paused
        | Fact::Resumed
        | Fact::Wiped
        | Fact::DiskSuspect
        | Fact::StopRequested
        | Fact::TimerFired { .. } => Vec::new(),
        _ => unreachable!("the lint on this function finds a variant without an arm"),
    }
}

fn note_fields(kind: NoteKind, note: &Fact, run: &RunReport) -> Fields {
    let mut fields = Vec::new();
    if let NoteKind::Knows(node) = kind {
        fields.push(("knows-of", json!(run.overview.name(node))));
    }
    fields.push(("text", json!(run.overview.words().predicate(note).clause)));
    fields
}

fn command_fields(end: CommandEnd) -> Vec<(&'static str, Value)> {
    match end {
        CommandEnd::Succeeded => vec![("result", json!("succeeded"))],
        CommandEnd::Failed(why) => vec![("result", json!("failed")), ("why", json!(why))],
        CommandEnd::GivenUp => vec![("result", json!("given-up"))],
    }
}

fn intervention_fields(result: InterventionResult, name_of: impl Fn(NodeId) -> Value) -> Fields {
    let (result, detail) = match result {
        InterventionResult::Killed(process) => ("killed", ("process", json!(process))),
        InterventionResult::Paused(process) => ("paused", ("process", json!(process))),
        InterventionResult::ThreadPaused { process, call } => {
            let result = ("result", json!("paused"));
            return vec![result, ("process", json!(process)), ("call", json!(call))];
        }
        InterventionResult::Released(process) => ("released", ("process", json!(process))),
        InterventionResult::Reset(count) => ("reset", ("connections", json!(count))),
        InterventionResult::ResetBeforeWrite(count) => {
            ("reset-before-write", ("connections", json!(count)))
        }
        InterventionResult::NetworkError { error, peer } => (error.name(), ("peer", name_of(peer))),
        InterventionResult::NewAddress => return vec![("result", json!("new-address"))],
        InterventionResult::Cancelled { request, .. } => {
            ("cancelled", ("request", json!(request.to_string())))
        }
        InterventionResult::PutFailed(error) => ("put-failed", ("why", json!(error.name()))),
        InterventionResult::NoProcess => return vec![("result", json!("no-process"))],
        InterventionResult::Executed(end) => return command_fields(end),
    };
    vec![("result", json!(result)), detail]
}

fn disk_fields(fact: &Fact) -> Fields {
    match fact {
        Fact::Disk { action, bytes, error, file } => {
            let mut fields = vec![("action", json!(action)), ("bytes", json!(bytes))];
            if let Some(DiskFile { path, length, new_path, .. }) = file.get() {
                fields.push(("file", json!(path)));
                if let Some(length) = length {
                    fields.push(("length", json!(length)));
                }
                if let Some(new_path) = new_path {
                    fields.push(("new-file", json!(new_path)));
                }
            }
            if let Some(error) = error {
                fields.push(("error", json!(error.to_string())));
            }
            fields
        }
        Fact::DiskLost { lost, survived, torn, changes, was_reported_durable, details } => {
            let mut fields = vec![
                ("lost", json!(lost)),
                ("survived", json!(survived)),
                ("torn", json!(torn)),
                ("changes", json!(changes)),
            ];
            let losses = details.get().map_or(&[][..], |details| &details.losses);
            fields.push(("loses", json!(losses)));
            if *was_reported_durable {
                fields.push(("was-reported-durable", json!(true)));
            }
            fields
        }
        _ => unreachable!("it is a fact about a disk"),
    }
}

const fn reply_name(reply: &Reply) -> &'static str {
    match reply {
        Reply::Ok { .. } => "ok",
        Reply::Fail(_) => "fail",
        Reply::Refused(_) => "refused",
        Reply::NotLeader(_) => "not-leader",
        Reply::SessionExpired => "session-expired",
        Reply::Unknown(_) => "unknown",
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
mod tests;
