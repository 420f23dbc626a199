//! The sentence and the label of each kind of event.

use crate::claim::Claim;
use crate::history::{HistoryEvent, Phase};
use crate::node::Reply;
use crate::node::disk::{DiskAction, DiskError};
use crate::node::incident::{Incident, IncidentKind};
use crate::node::intervention::PutError;
use crate::node::note::{CallStage, Note, NoteKind, SocketUse};
use crate::primitives::network_error::NetworkError;
use crate::trace::{
    CommandEnd, DamageKind, DamagedFile, Endpoint, Event, Fact, HELLO, InterventionResult, LinkSet,
    LossReason, Milestone, Stop,
};
use crate::words::debug::rust_name;
use crate::words::{
    Sentence, Words, count_of, format_duration, join_list, losses, operations,
    with_thousands_separators,
};

/// A description of links with more names than this is replaced by their number.
const LINK_NAMES_MAX: usize = 32;

impl Words<'_> {
    /// An event as a sentence.
    #[must_use]
    pub fn sentence(&self, event: &Event) -> Sentence {
        let mut sentence = self.predicate_naming(&event.fact, &|kind| self.message(event, kind));
        sentence.subject = self.subject(event);

        // A node claims a recovery at its first start too, when it has not been away.
        if matches!(event.fact, Fact::Claimed(Claim::Recovered { .. }))
            && !self.index.events().is_empty()
            && !self.index.follows_restart(event)
        {
            sentence.clause = "has read its disk".into();
        }
        sentence
    }

    /// The subject of an event's sentence: usually its node or client.
    fn subject(&self, event: &Event) -> String {
        let actor = match (&event.fact, event.node) {
            (Fact::History(history), _) => self.client(history.client),
            (Fact::Claimed(_), Some(node)) if event.group.0 != 0 => self.replica(node, event.group),
            _ => self.endpoint_of(event).map(|end| self.endpoint(end)).unwrap_or_default(),
        };
        // The name of a timer, in plain words, from the `Debug` text that the trace has for it.
        let description = |number| Some(rust_name(self.descriptions?.get(&number)?));

        match &event.fact {
            Fact::Lost { to, kind, .. } => {
                format!("{} from {actor} to {}", self.message(event, kind), self.endpoint(*to))
            }
            fact if fact.is_deferred_work() => match description(event.number) {
                Some(name) if !name.is_empty() => format!("{actor}'s deferred {name}"),
                _ => format!("{actor}'s deferred work"),
            },
            Fact::TimerFired { .. } => match description(event.number) {
                Some(name) if !name.is_empty() => format!("{actor}'s {name} timer"),
                _ => format!("{actor}'s timer"),
            },
            Fact::FaultBegan { kind, .. }
            | Fact::FaultEnded { kind, .. }
            | Fact::FaultResumed { kind, .. } => {
                format!("the fault {kind}")
            }
            Fact::PhaseBegan(phase) => format!("the {phase} phase"),
            Fact::CommandEnded(_) => "the administrator's command".into(),
            Fact::Intervened(InterventionResult::Executed(_)) => format!("the command on {actor}"),
            _ => actor,
        }
    }

    /// A fact as a sentence without a subject, such as `loses power`.
    #[must_use]
    pub fn predicate(&self, fact: &Fact) -> Sentence {
        // Without its event, the content of a message is unknown.
        self.predicate_naming(fact, &|kind| self.message_name(kind, ""))
    }

    /// Puts a fact into words, and leaves the subject empty: `sends AppendEntries to n2`. `message`
    /// gives the name for a kind of message.
    fn predicate_naming(&self, fact: &Fact, message: &dyn Fn(&str) -> String) -> Sentence {
        let mut detail = String::new();
        let clause = match fact {
            Fact::Started { incarnation: 1 } => "starts".into(),
            Fact::Started { .. } => "restarts".into(),
            Fact::Stopped(Stop::Crash) => "crashes".into(),
            Fact::Stopped(Stop::PowerFailure) => "loses power".into(),
            Fact::Stopped(Stop::Exit(reason)) => format!("stops itself: {reason}"),
            Fact::Stopped(Stop::Shutdown) => "shuts down".into(),
            Fact::Stopped(Stop::Killed) => "is killed before it has shut down".into(),
            Fact::StopRequested => "is asked to stop".into(),
            Fact::Upgraded(version) => format!("gets the version `{version}`"),
            Fact::Restored(copied) => format!("gets its disk back as it was at {copied}"),
            Fact::Damaged(file) => damage_clause(file),
            Fact::CommandEnded(end) => command_clause(*end),
            Fact::Intervened(result) => self.intervention_clause(*result),
            Fact::ClockCorrected(step) => correction_clause(*step),
            Fact::Paused => "is paused".into(),
            Fact::Resumed => "resumes".into(),
            Fact::Wiped => "gets an empty disk".into(),
            Fact::DiskSuspect => "has a disk that may lose data from now on".into(),

            Fact::Sent { to, kind: HELLO, .. } => {
                format!("opens a connection to {}", self.endpoint(*to))
            }
            Fact::Delivered { from, kind: HELLO, .. } => {
                format!("has a new connection to {} (`Up`)", self.endpoint(*from))
            }
            Fact::Sent { to, kind, .. } => {
                format!("sends {} to {}", message(kind), self.endpoint(*to))
            }
            Fact::Delivered { from, kind, .. } => {
                format!("receives {} from {}", message(kind), self.endpoint(*from))
            }
            Fact::Lost { reason, .. } => {
                detail = loss_reason(*reason).unwrap_or_default().into();
                "is lost".into()
            }
            Fact::Held { to, .. } => {
                format!("has a message to {} that waits on a stalled link", self.endpoint(*to))
            }
            Fact::Misaddressed { to, kind, .. } => {
                format!("sends message {kind} to node number {}, which does not exist", to.0)
            }
            Fact::Acted(action) => format!("takes the action {action}"),
            Fact::LinkDown { peer } => {
                format!("notices that its connection to {} is broken (`Down`)", self.node(*peer))
            }

            fact if fact.is_deferred_work() => "runs".into(),
            Fact::TimerFired { .. } => "fires".into(),
            Fact::Addressed { request, to } => {
                format!("{} is meant for {}", self.request(*request), self.node(*to))
            }
            Fact::Requested(request) => format!("receives {}", self.request(*request)),
            Fact::Replied { to, reply, .. } => match reply.get() {
                Some(reply) => format!("answers {}: {}", self.endpoint(*to), self.reply(reply)),
                None => format!("answers {}", self.endpoint(*to)),
            },

            Fact::Disk { action, bytes, error, .. } => disk_clause(*action, *bytes, *error),
            Fact::DiskLost { .. } => losses::lost_predicate(fact),
            Fact::Claimed(claim) => {
                detail = self.claim_detail(claim);
                self.claim(claim)
            }
            Fact::Covered(point) => format!("reaches the coverage point {point}"),

            Fact::FaultBegan { .. } | Fact::PhaseBegan(_) => "begins".into(),
            Fact::FaultEnded { .. } => "ends".into(),
            Fact::Recovery(Milestone::ReadsBegan) => "clients begin their final reads".to_owned(),
            Fact::Recovery(Milestone::ProbesBegan) => "clients begin their probes".to_owned(),
            Fact::Recovery(Milestone::ProbesSucceeded) => "all probes have succeeded".to_owned(),
            Fact::Recovery(Milestone::Unserved(client)) => format!("{client} gives up for good"),
            Fact::Recovery(Milestone::LoadBegan) => "a steady load of actions begins".to_owned(),
            Fact::Recovery(Milestone::GrowthAwaited) => "the nodes must now progress".to_owned(),
            Fact::Recovery(Milestone::LoadEnded) => "the load of actions ends".to_owned(),
            Fact::Recovery(Milestone::LimitPassed) => "the limit `recovery` has passed".to_owned(),
            Fact::FaultResumed { .. } => "takes effect again".into(),
            Fact::Severed(links) if links.is_empty() => "all links pass messages again".into(),
            Fact::Severed(links) => format!("no message passes {}", self.links(links)),
            Fact::CoreHealed(core) => {
                let names = core.iter().map(|node| self.node(*node)).collect();
                format!("the recovery phase heals only {}", join_list(names))
            }

            Fact::History(history) => {
                detail = history.reason.into();
                self.operation_clause(history)
            }
            Fact::Incident(incident) => incident_clause(incident),
            Fact::Note(note) => self.note_clause(note),
        };
        Sentence { subject: String::new(), clause, detail }
    }

    /// The outcome of a fault that is aimed at processes, tasks or connections, as a clause without
    /// a subject: `loses 2 connections`.
    fn intervention_clause(&self, result: InterventionResult) -> String {
        match result {
            InterventionResult::Killed(process) => format!("has its process `{process}` killed"),
            InterventionResult::Paused(process) => format!("has its process `{process}` paused"),
            InterventionResult::ThreadPaused { process, call } => {
                format!("has a thread of `{process}` paused before `{call}`")
            }
            InterventionResult::Released(process) => format!("ends this pause of `{process}`"),
            InterventionResult::NoProcess => "has no such process".into(),
            InterventionResult::Reset(0) => "has no connection to reset".into(),
            InterventionResult::Reset(count) => format!("loses {}", count_of(count, "connection")),
            InterventionResult::ResetBeforeWrite(count) => {
                format!("loses {} just before a write", count_of(count, "connection"))
            }
            InterventionResult::NewAddress => "restarts at a new address".into(),
            InterventionResult::NetworkError { error, peer } => {
                let peer = self.node(peer);
                match error {
                    NetworkError::LookupFails => format!("fails to look up {peer}"),
                    NetworkError::LookupSlow => format!("begins a slow look-up of {peer}"),
                    NetworkError::LookupStale => {
                        format!("looks up {peer}, and gets its old address")
                    }
                    NetworkError::HostUnreachable => {
                        format!("has no route to {peer}: `connect` gets `EHOSTUNREACH`")
                    }
                    NetworkError::AcceptFails => "gets `EMFILE` from `accept`".into(),
                }
            }
            InterventionResult::Executed(end) => command_clause(end),
            InterventionResult::Cancelled { request, .. } => {
                format!("drops the handler of {} at an `await`", self.request(request))
            }
            InterventionResult::PutFailed(error) => match error {
                PutError::ServerError => {
                    "gets a 500 for a put that has succeeded; the S3 client resends such a put"
                }
                PutError::Timeout => {
                    "has a put that hangs in the store; the S3 client resends it after the timeout"
                }
                PutError::Conflict => {
                    "has a put that meets a 409; the S3 client reports that as `AlreadyExists`"
                }
            }
            .into(),
        }
    }

    /// A note, as a clause to follow the name of its node.
    fn note_clause(&self, Note { text, contradicted_by, kind, bytes, .. }: &Note) -> String {
        match kind {
            NoteKind::Log => format!("writes: {text}"),
            NoteKind::Call(_, CallStage::Sent { .. }) => format!("calls `{text}`"),
            NoteKind::Call(id, CallStage::Executed { .. }) => {
                format!("answers a call of {}: {text}", self.node(id.caller))
            }
            NoteKind::Call(_, CallStage::TimedOut) => format!("gets a timeout for `{text}`"),
            NoteKind::Call(_, CallStage::Dropped) => format!("stops waiting for `{text}`"),
            NoteKind::Socket(socket, usage) => {
                let peer = self.endpoint(socket.peer.into());
                match usage {
                    // One write does not show whether its bytes are a password.
                    SocketUse::Wrote => {
                        format!("writes {} to {peer}", count_of(bytes.len() as u64, "byte"))
                    }
                    SocketUse::Read(0) => format!("reads the end of a stream from {peer}"),
                    SocketUse::Read(count) => {
                        format!("reads {} from {peer}", count_of(*count as u64, "byte"))
                    }
                    SocketUse::Closed => format!("closes a connection to {peer}"),
                    SocketUse::Overflow => "has more traffic than a trace keeps".into(),
                }
            }
            _ if contradicted_by.is_empty() => self.resolve(text),
            _ => format!("{}, though {}", self.resolve(text), self.resolve(contradicted_by)),
        }
    }

    /// Names some links, such as "between n1 and (n2, n3)", or counts them if they have no short
    /// description.
    fn links(&self, links: &LinkSet) -> String {
        // Each group is a list of senders, and the receivers that they have in common.
        let groups = links.groups();
        let named: usize = groups.iter().map(|(from, to)| from.len() + to.len()).sum();
        if named > LINK_NAMES_MAX {
            return format!("on {}", count_of(links.len() as u64, "link"));
        }

        let side = |endpoints: &[Endpoint]| {
            let names: Vec<String> = endpoints.iter().map(|end| self.endpoint(*end)).collect();
            if names.len() == 1 { names.concat() } else { format!("({})", names.join(", ")) }
        };
        let mut clauses = Vec::new();
        for (from, to) in &groups {
            let is_mutual =
                groups.iter().any(|(senders, receivers)| senders == to && receivers == from);
            if !is_mutual {
                clauses.push(format!("from {} to {}", side(from), side(to)));
            } else if from < to {
                // A two-way cut appears as two groups, so only one of them is named.
                clauses.push(format!("between {} and {}", side(from), side(to)));
            }
        }
        clauses.join(", or ")
    }

    /// A node's reply to a client in a few words, without its result.
    fn reply(&self, reply: &Reply) -> String {
        match *reply {
            Reply::Ok { .. } => "ok".into(),
            Reply::Fail(reason) => format!("failed ({reason})"),
            Reply::Refused(reason) => format!("refused ({reason})"),
            Reply::NotLeader(Some(leader)) => format!("not leader, ask {}", self.node(leader)),
            Reply::NotLeader(None) => "not leader".into(),
            Reply::SessionExpired => "the session has expired".into(),
            Reply::Unknown(reason) => format!("outcome unknown ({reason})"),
        }
    }

    /// The invocation or the completion of an operation, as a clause about its client.
    fn operation_clause(&self, history: &HistoryEvent) -> String {
        // In a successful completion, the result has replaced the argument.
        let invoked = self.index.operation(history.request).map(|traced| &traced.invoked.operation);
        let noun = operations::noun(invoked.unwrap_or(&history.operation));

        match (history.phase, invoked) {
            (Phase::Invoke, _) => operations::clause(&history.operation),
            (Phase::Ok, None) => format!("gets the answer {}", history.operation),
            (Phase::Ok, Some(invoked)) => match operations::answer(invoked, &history.operation) {
                Some(answer) => format!("gets the answer to its {noun}: {answer}"),
                None => format!("gets the acknowledgement of its {noun}"),
            },
            (Phase::Fail, _) => format!("learns that its {noun} has failed"),
            (Phase::Info, _) if history.operation.is_read() => {
                format!("gets no result for its {noun}")
            }
            (Phase::Info, _) => format!("does not learn whether its {noun} took effect"),
        }
    }
}

/// A real program's sign of a bug, as a clause to follow the name of its node or client.
fn incident_clause(Incident { kind, text, .. }: &Incident) -> String {
    match kind {
        IncidentKind::Crash | IncidentKind::Exit => format!("has a program that ends: {text}"),
        IncidentKind::Log => format!("logs: {text}"),
        IncidentKind::Assertion => format!("fails the assertion {text}"),
        IncidentKind::Exception => format!("has an uncaught exception: {text}"),
        IncidentKind::Killed => format!("is killed and started again: {text}"),
        IncidentKind::Overdue => format!("has not shut down in time: {text}"),
        IncidentKind::Unreadable => text.clone(),
        IncidentKind::Malformed => format!("prints a {text}"),
        IncidentKind::RetriedCheck => format!("has had to repeat the check: {text}"),
        IncidentKind::Check => format!("gives up the check: {text}"),
    }
}

/// The damage that a fault has done to a file, as a clause to follow the name of its node.
fn damage_clause(DamagedFile { path, kind, bytes }: &DamagedFile) -> String {
    let start = with_thousands_separators(bytes.start);
    let count = bytes.end - bytes.start;
    let bits = count_of(count, "bit");
    let bytes = count_of(count, "byte");

    match kind {
        DamageKind::Flip => format!("has {bits} flipped in `{path}`, at offset {start}"),
        DamageKind::Zero => format!("has {bytes} of `{path}` zeroed, at offset {start}"),
        DamageKind::Truncate => format!("loses the last {bytes} of `{path}`, from offset {start}"),
        DamageKind::Remove => format!("loses the file `{path}`"),
    }
}

/// The clause for a wall clock that is corrected by `step` nanoseconds.
fn correction_clause(step: i64) -> String {
    let span = format_duration(std::time::Duration::from_nanos(step.unsigned_abs()));
    let direction = if step < 0 { "back" } else { "forward" };
    format!("has its clock set right at the end of the faults, {span} {direction}")
}

fn command_clause(end: CommandEnd) -> String {
    match end {
        CommandEnd::Succeeded => "succeeds".into(),
        CommandEnd::Failed(why) => format!("fails: {why}"),
        CommandEnd::GivenUp => "is given up, and killed".into(),
    }
}

/// Why a message was lost, as a sentence; `None` if it was lost by chance.
#[must_use]
pub const fn loss_reason(reason: LossReason) -> Option<&'static str> {
    Some(match reason {
        LossReason::Loss => return None,
        LossReason::Cut => "the link is cut",
        LossReason::CutInFlight => "its link or connection broke on the way",
        LossReason::QueueFull => "the link's queue is full",
        LossReason::Damaged => "it was damaged on the way",
        LossReason::ReceiverDown => "the receiver is down",
        LossReason::MailboxFull => "the receiver's buffer is full",
        LossReason::Aimed => "a fault was aimed at it",
    })
}

/// A disk operation in the words that follow "cannot" if it fails.
const fn disk_verb(action: DiskAction) -> &'static str {
    match action {
        DiskAction::Open => "open a file",
        DiskAction::Read => "read its disk",
        DiskAction::Write => "write to its disk",
        DiskAction::SetLength => "change the length of a file",
        DiskAction::Sync | DiskAction::SyncDirectory => "sync its disk",
        DiskAction::Directory => "use a directory",
        DiskAction::Rename => "rename a file",
        DiskAction::Remove => "remove a file",
        DiskAction::Link => "link a file",
        DiskAction::Exchange => "exchange two files",
        DiskAction::SetAttribute => "set an attribute",
    }
}

/// A disk operation as a clause to follow the name of its node. `bytes` is the amount that it has
/// read or written.
fn disk_clause(action: DiskAction, bytes: u64, error: Option<DiskError>) -> String {
    if let Some(error) = error {
        return format!("cannot {}: {error}", disk_verb(action));
    }

    match action {
        DiskAction::Open => "opens a file".into(),
        DiskAction::Read => format!("reads {} from its disk", count_of(bytes, "byte")),
        DiskAction::Write => format!("writes {} to its disk", count_of(bytes, "byte")),
        DiskAction::SetLength => "changes the length of a file".into(),
        DiskAction::Sync => "syncs a file".into(),
        DiskAction::SyncDirectory => "syncs a directory".into(),
        DiskAction::Directory => "lists or creates a directory".into(),
        DiskAction::Rename => "renames a file".into(),
        DiskAction::Remove => "removes a file".into(),
        DiskAction::Link => "links a file".into(),
        DiskAction::Exchange => "exchanges two files".into(),
        DiskAction::SetAttribute => "sets an attribute of a file".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_byte_is_singular() {
        assert_eq!(disk_clause(DiskAction::Read, 1, None), "reads 1 byte from its disk");
        assert_eq!(disk_clause(DiskAction::Write, 1, None), "writes 1 byte to its disk");
    }
}
