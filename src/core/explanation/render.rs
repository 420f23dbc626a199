//! The sentence of an event in an explanation.
//!
//! It begins with the sentence from [`Words`], and adds the events that an id ties to this one: the
//! end of an operation, the results of a fault, the votes for a leader, the input of a handler. The
//! renderer knows neither the violation nor the other steps, so it cannot give a reason or a blame.
//!
//! An event's `cause` is the number of the event that led to it: that of a delivery or a loss is
//! the sending. Endpoints are numbered with the nodes first, and then the clients.

use std::ops::Range;

use elara_base::claim::membership::Membership;
use elara_base::claim::{Claim, Role};
use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::node::disk::DiskAction;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId, RequestId};
use elara_base::primitives::printable::printable_line;
use elara_base::primitives::sorted::SortedSet;
use elara_base::primitives::time::Instant;
use elara_base::system::ExplainedBy;
use elara_base::trace::HELLO;
use elara_base::trace::calls::TracedCall;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact, Interest, Stop};
use elara_base::words::losses::{lost_amount, lost_parts, lost_parts_if, shown_path};
use elara_base::words::{
    Sentence, Words, format_duration, join_list, log_lines, operations, with_thousands_separators,
};
use elara_run::report::RunReport;
use elara_run::state::{changes, readable};
use elara_workloads::proof::transaction_number;

use crate::traffic::{Exchange, peer_of};
use crate::{faults, repeats, servers};

/// The number of characters that are quoted of a line of a log.
const LINE_MAX: usize = 200;
/// The number of characters that are shown of a message.
const MESSAGE_MAX: usize = 320;
/// Fewer printable bytes at the start of a packet are likely to be binary data.
const PREVIEW_MIN: usize = 4;
/// The number of losses that are named of one disk.
const LOSSES_MAX: usize = 2;

/// Puts the events of one run into words.
pub(crate) struct Renderer<'a> {
    pub run: &'a RunReport,
    pub words: &'a Words<'a>,
    /// A fault that lasts beyond this time is shown without its duration.
    pub end: Instant,
    /// The operations that have names such as `T1`.
    pub transactions: &'a [&'a TracedOperation<'a>],
    /// The paths of the files whose losses are named first.
    pub files: &'a [String],
    /// The requests whose answers are shown with the version of the state that they have seen.
    pub versioned: &'a [RequestId],
    /// The requests on the connections of async services, in the order of their writes.
    pub exchanges: &'a [Exchange<'a>],
}

impl<'a> Renderer<'a> {
    /// A renderer without names of transactions, preferred files, versions and requests.
    pub const fn new(run: &'a RunReport, words: &'a Words<'a>, end: Instant) -> Self {
        Self { run, words, end, transactions: &[], files: &[], versioned: &[], exchanges: &[] }
    }

    /// The numbers of the events that an event's step covers. The step of a lost message includes
    /// its sending, and the step of an invocation includes the end of the operation.
    pub fn events(&self, event: &Event) -> Vec<u64> {
        if matches!(event.fact, Fact::Lost { .. }) {
            return vec![event.cause, event.number];
        }
        if let Some(call) = self.call_noted_by(event) {
            return Self::events_of_call(call, event);
        }
        if peer_of(event).is_some() {
            return self.events_of_socket(event);
        }

        let end = self.operation_invoked_by(event).and_then(|operation| self.shown_end(operation));
        [event.number].into_iter().chain(end.map(|(end, _)| end.number)).collect()
    }

    /// Describes an event, together with the events that belong to it.
    pub fn sentence(&self, event: &Event) -> Sentence {
        if let Some(operation) = self.operation_invoked_by(event) {
            return self.describe_operation(operation);
        }
        if let Some(call) = self.call_noted_by(event) {
            return self.describe_call(call, event);
        }
        if let Some(sentence) = peer_of(event).and_then(|_| self.describe_socket(event)) {
            return sentence;
        }

        let words = self.words;
        let Sentence { mut subject, clause, mut detail } = words.sentence(event);
        if let Some(node) = event.node
            && is_about_a_log(event)
        {
            subject = words.replica(node, event.group);
        }

        let clause = match &event.fact {
            Fact::FaultBegan { index, .. } => {
                return Sentence {
                    clause: self.describe_fault(event, *index),
                    ..Sentence::default()
                };
            }
            Fact::History(ended) if self.is_command(ended) && ended.phase == Phase::Fail => {
                subject += "'s command";
                "fails".into()
            }
            Fact::Stopped(Stop::PowerFailure) => {
                let node = event.node.expect("only nodes stop");
                match faults::describe_repeated_outage(&self.run.overview, node, event.at, self.end)
                {
                    Some(clause) => return Sentence { clause, ..Sentence::default() },
                    None => clause,
                }
            }
            Fact::Delivered { from, .. } => match self.debug_text(event.cause) {
                Some(message) => format!("receives {message} from {}", words.endpoint(*from)),
                None => clause,
            },
            Fact::Lost { to, .. } => {
                if let Some((message, from)) = self.debug_text(event.cause).zip(event.node) {
                    let sender = words.node(from);
                    let receiver = words.endpoint(*to);
                    subject = format!("{message} from {sender} to {receiver}");
                }
                clause
            }
            Fact::TimerFired { .. } => {
                subject = self.timer_name(event).unwrap_or(subject);
                clause
            }
            Fact::DiskLost { .. } => self.describe_losses(event),
            Fact::Disk { file, .. } => {
                match file.get().map(|file| (shown_path(&file.path), &file.new_path)) {
                    Some((path, Some(new))) => format!("{clause} ({path} to {})", shown_path(new)),
                    Some((path, None)) if !path.is_empty() => format!("{clause} ({path})"),
                    _ => clause,
                }
            }
            Fact::Note(note) => self.describe_note(note, event, clause),
            Fact::Claimed(Claim::Role { generation, role: Role::Leader, .. }) => {
                detail.clear();
                clause + &self.votes_phrase(event, *generation).unwrap_or_default()
            }
            Fact::Claimed(Claim::Recovered { last, .. })
                if words.index().follows_restart(event) =>
            {
                detail.clear();
                match last {
                    // In Paxos, an acceptor claims only the values that it knows as chosen. It may
                    // have more, so do not state the length of its log.
                    _ if words.index().has_promises() => "is back".into(),
                    LogIndex(0) => format!("{clause} with an empty log"),
                    _ => clause,
                }
            }
            Fact::Claimed(
                Claim::Truncate { .. }
                | Claim::Append { .. }
                | Claim::Role { role: Role::Follower, .. }
                | Claim::Membership(Membership::Thinks { .. }),
            ) => clause + &self.input_phrase(event).unwrap_or_default(),
            _ => clause,
        };
        Sentence { subject, clause, detail }
    }

    /// Describes the note of `event`, whose plain wording is `clause`.
    fn describe_note(&self, note: &Note, event: &Event, clause: String) -> String {
        match note.kind {
            NoteKind::Log => {
                let line = printable_line(&log_lines::message(&note.text), LINE_MAX);
                format!("logs: {line}{}", self.repeats_phrase(event).unwrap_or_default())
            }
            NoteKind::Knows(source) if event.node == Some(source) => {
                format!("announces that {clause}")
            }
            NoteKind::Knows(source) => {
                format!("learns of {} that {clause}", self.words.node(source))
            }
            _ => clause,
        }
    }

    /// The phrase " (one of 58 such lines, from 3 s to 20 s)" for a line that an async service has
    /// repeated.
    fn repeats_phrase(&self, line: &Event) -> Option<String> {
        let groups = repeats::repeated_lines(self.run, self.words, line.node?, self.end);
        let lines = groups.iter().find(|lines| lines.iter().any(|it| it.number == line.number))?;
        let [from, to] =
            [lines.first()?, lines.last()?].map(|it| format_duration(it.at.since(Instant::ZERO)));
        let count = with_thousands_separators(lines.len() as u64);
        Some(format!(" (one of {count} such lines, from {from} to {to})"))
    }

    /// Describes an event briefly, for the list of its step's effects.
    pub fn effect(&self, event: &Event) -> String {
        match &event.fact {
            Fact::DiskLost { .. } | Fact::Note(_) | Fact::Delivered { .. } | Fact::Lost { .. } => {
                self.sentence(event).to_string()
            }
            Fact::Claimed(_) => {
                Sentence { detail: String::new(), ..self.words.sentence(event) }.to_string()
            }
            Fact::History(ended) => {
                self.words.sentence(event).to_string() + &self.version_phrase(ended)
            }
            _ => self.words.sentence(event).to_string(),
        }
    }

    /// Describes an invocation, without the end of its operation.
    pub fn invocation(&self, begin: &Event) -> Sentence {
        let mut sentence = self.words.sentence(begin);
        if let Fact::History(line) = &begin.fact
            && line.operation.function == functions::RECONFIGURE
        {
            let ids = line.operation.value.elements().iter().filter_map(Value::as_int);
            let members: Vec<String> = ids.map(|id| self.words.node(NodeId(id as u32))).collect();
            sentence.clause = format!("requests a membership change to {{{}}}", members.join(", "));
        }
        sentence
    }

    /// The fields of a node that have changed during these events; `None` if the run does not show
    /// them.
    pub fn state_changes(&self, node: NodeId, events: Range<u64>) -> Option<Vec<String>> {
        let [before, after] = self.states_around(node, events)?;
        Some(changes(before, after, self.words))
    }

    /// The `Debug` texts of a node before and after these events, if the run has both.
    pub fn states_around(&self, node: NodeId, events: Range<u64>) -> Option<[&'a str; 2]> {
        let recording = &self.run.recording;
        let snapshot_before = |event: u64| {
            let count = recording.snapshots.partition_point(|snapshot| snapshot.after < event);
            recording.snapshots[..count].iter().rfind(|snapshot| snapshot.node == node)
        };
        let before = snapshot_before(events.start)?;
        let after = snapshot_before(events.end)?;

        // If snapshots were skipped in this period, the two states may be outdated.
        let end = recording.events_before(events.end).last()?.at;
        if recording.snapshot_gaps.iter().any(|gap| gap.start <= end && before.at < gap.end) {
            return None;
        }
        Some([before.state.as_deref()?, after.state.as_deref()?])
    }

    /// Whether an event delivers or loses a message of a protocol from one node to another.
    pub fn is_between_nodes(&self, event: &Event) -> bool {
        let (Fact::Delivered { from: peer, kind, .. } | Fact::Lost { to: peer, kind, .. }) =
            event.fact
        else {
            return false;
        };
        // `HELLO` only opens a connection, so it is no part of the protocol.
        let is_node = (peer.0 as usize) < self.run.overview.cluster.size();
        is_node && kind != HELLO && event.node.is_some_and(|node| node.0 != peer.0)
    }

    /// Whether an event is the loss of a message from one node to another.
    pub fn is_lost_message(&self, event: &Event) -> bool {
        matches!(event.fact, Fact::Lost { .. }) && self.is_between_nodes(event)
    }

    /// The `Debug` text of the message that the event with this number sends, or of its timer, if
    /// the run has kept that.
    fn debug_text(&self, number: u64) -> Option<String> {
        let index = self.words.index();
        if let Some(call) = index.event(number).and_then(|sent| index.call_of(sent)) {
            return Some(Self::call_message(call, number));
        }

        let overview = &self.run.overview;
        if overview.host().has_tasks {
            return self.packet_text(index.event(number)?);
        }

        let is_listed = overview.shows_messages || overview.played.steps.is_some();
        if !is_listed || !overview.host().can_be_stepped() {
            return None;
        }

        let text = self.run.recording.texts.get(&number).filter(|text| !text.is_empty())?;
        Some(printable_line(&readable(text, self.words), MESSAGE_MAX))
    }

    /// The name of a service's packet with its first bytes, if these are text.
    fn packet_text(&self, sent: &Event) -> Option<String> {
        let Fact::Sent { kind, .. } = sent.fact else { return None };
        // The `Debug` text of a packet has them in quotes.
        let text = self.run.recording.texts.get(&sent.number)?;
        let (start, _) = text.split_once('"')?.1.rsplit_once("...\"")?;

        let name = self.words.message(sent, kind);
        (servers::has_data(kind) && start.len() >= PREVIEW_MIN)
            .then(|| format!("{name} \"{}...\"", printable_line(start, MESSAGE_MAX)))
    }

    /// A timer or deferred work as the node's code names it: `n1's timer Session(n2)`.
    fn timer_name(&self, fired: &Event) -> Option<String> {
        if self.run.overview.description().explained_by == ExplainedBy::Claims {
            return None;
        }

        let name = self.debug_text(fired.number).filter(|name| name != "()")?;
        let noun = if fired.fact.is_deferred_work() { "deferred" } else { "timer" };
        Some(format!("{}'s {noun} {name}", self.words.node(fired.node?)))
    }

    /// The phrase ", at version 3" for the end of an operation, if its version is shown.
    fn version_phrase(&self, ended: &HistoryEvent) -> String {
        if self.versioned.contains(&ended.request) && ended.phase == Phase::Ok {
            return format!(", at version {}", ended.version);
        }
        String::new()
    }

    /// The phrase " while handling ... from n2", if a message from another node has led to `claim`:
    /// an event in which a node reports a change, such as a truncation of its log.
    fn input_phrase(&self, claim: &Event) -> Option<String> {
        let arrival = self.words.index().event(claim.cause)?;
        let Fact::Delivered { from, kind, .. } = arrival.fact else { return None };

        // Do not name the input of a real server, which may be doing anything while a packet
        // arrives.
        let overview = &self.run.overview;
        let is_from_node = (from.0 as usize) < overview.cluster.size();
        if overview.host().is_black_box() || !is_from_node {
            return None;
        }

        let message = self.words.message(arrival, kind);
        Some(format!(" while handling {message} from {}", self.words.endpoint(from)))
    }

    /// The phrase ", after the votes of n1 and n2" for the election of a leader; `None` without
    /// votes. It names all votes that were cast by then, so some may still be in flight.
    fn votes_phrase(&self, election: &Event, generation: Generation) -> Option<String> {
        let vote = Fact::Claimed(Claim::Vote { generation, candidate: election.node? });
        let claims = self.words.index().select(Interest::ELECTIONS, election.number).into_iter();
        let votes = claims.filter(|claim| claim.group == election.group && claim.fact == vote);
        let voters: SortedSet<NodeId> = votes.filter_map(|vote| vote.node).collect();

        let ending = if voters.first()? == voters.last()? { "" } else { "s" };
        let names = join_list(voters.iter().map(|voter| self.words.node(*voter)).collect());
        Some(format!(", after the {}{ending} of {names}", self.words.vote()))
    }

    /// Describes a fault, its results, and the event that has triggered it. `position` is the
    /// fault's index in the schedule.
    fn describe_fault(&self, began: &Event, position: u32) -> String {
        let overview = &self.run.overview;
        let index = self.words.index();
        let span =
            overview.faults.iter().find(|span| (span.index, span.from) == (position, began.at));
        let mut parts =
            vec![faults::describe(overview, span.expect("each fault has a span"), self.end)];

        let events = index.select(Interest::FAULTS, u64::MAX).into_iter();
        let results = events.filter(|event| event.cause == began.number && event.at <= self.end);
        for result in results.filter(|event| is_result_of_fault(event)) {
            let sentence = self.sentence(result);
            parts.push(match result.at.since(began.at) {
                delay if delay.as_millis() == 0 => sentence.to_string(),
                delay => format!("{} later, {sentence}", format_duration(delay)),
            });
        }

        // Name the trigger, unless it is the start of a phase: the description of a fault of the
        // recovery phase already says why it happens.
        if let Some(trigger) = index.event(began.cause)
            && !matches!(trigger.fact, Fact::PhaseBegan(_))
        {
            let trigger = match trigger.fact {
                Fact::Disk { .. } | Fact::Note(_) => self.sentence(trigger),
                _ => self.words.sentence(trigger),
            };
            parts.push(format!("this is right after {trigger}"));
        }
        parts.join("; ")
    }

    /// Describes how much a disk has lost, and a few of the losses, preferably in `self.files`.
    fn describe_losses(&self, event: &Event) -> String {
        let loss = &event.fact;
        let all = lost_parts(loss);
        let mut named = lost_parts_if(loss, &|_, lost| {
            self.files.iter().any(|file| std::path::Path::new(file).starts_with(&*lost.path))
        });
        if named.is_empty() {
            named.clone_from(&all);
        }
        named.truncate(LOSSES_MAX);

        // If some losses are left out, name at least a few of their files.
        if let Fact::DiskLost { details, .. } = loss
            && named.len() < all.len()
        {
            let losses = details.get().into_iter().flat_map(|details| &details.losses);
            let paths: SortedSet<String> = losses.map(|lost| shown_path(&lost.path)).collect();
            let is_unnamed = |path: &String| named.iter().all(|clause| !clause.contains(path));
            let others: Vec<String> =
                paths.into_iter().filter(is_unnamed).take(LOSSES_MAX).collect();
            if others.is_empty() {
                named.push("more is lost".into());
            } else {
                named.push(format!("more is lost, also of {}", join_list(others)));
            }
        }

        let mut amount = lost_amount(loss);
        if matches!(loss, Fact::DiskLost { lost: 1.., was_reported_durable: false, .. })
            && self.follows_failed_sync(event)
        {
            // A retried fsync can succeed without writing the pages that the failed one dropped.
            amount = Some("loses data that had not reached its disk".to_owned());
        }
        amount.into_iter().chain(named).collect::<Vec<_>>().join("; ")
    }

    /// Whether an fsync of the node has failed between its previous power failure and this loss. A
    /// mere crash does not count, because the page cache survives it.
    fn follows_failed_sync(&self, loss: &Event) -> bool {
        let earlier = self.words.index().select(Interest::DISK, loss.number - 1);
        earlier
            .into_iter()
            .rev()
            .filter(|event| event.node == loss.node)
            .take_while(|event| !matches!(event.fact, Fact::DiskLost { .. }))
            .any(is_failed_sync)
    }

    /// The operation that an event invokes, if it is an invocation.
    fn operation_invoked_by(&self, event: &Event) -> Option<&TracedOperation<'_>> {
        let all = self.words.index().operations();
        let position = all.binary_search_by_key(&event.number, |operation| operation.begin.number);
        Some(&all[position.ok()?])
    }

    /// The call to a store, if an event is the note of its start or of its effect.
    fn call_noted_by(&self, event: &Event) -> Option<&TracedCall<'_>> {
        match &event.fact {
            Fact::Note(note) if matches!(note.kind, NoteKind::Call(..)) => {
                self.words.index().call_of(event)
            }
            _ => None,
        }
    }

    /// Whether an operation is a test command, which may take as long as the run.
    fn is_command(&self, line: &HistoryEvent) -> bool {
        self.run.overview.host().has_client_programs && line.operation.function == functions::RUN
    }

    /// The end of an operation, if the sentence of its invocation includes that end. It does not
    /// for a failed command, whose failure gets a step of its own, after the faults.
    fn shown_end<'t>(
        &self,
        operation: &TracedOperation<'t>,
    ) -> Option<(&'t Event, &'t HistoryEvent)> {
        operation.end.filter(|(_, ended)| !self.is_command(ended) || ended.phase != Phase::Fail)
    }

    /// An operation and its outcome, even if that came after the violation.
    fn describe_operation(&self, operation: &TracedOperation<'_>) -> Sentence {
        let Sentence { mut subject, mut clause, .. } = self.invocation(operation.begin);
        if self.transactions.iter().any(|named| named.begin.number == operation.begin.number) {
            subject = format!("{subject} (T{})", transaction_number(self.transactions, operation));
        }

        let has_client_programs = self.run.overview.host().has_client_programs;
        if self.is_command(operation.invoked) {
            if operation.invoked.operation.value == Value::Nil {
                clause = "starts its command".into();
            }
        } else if has_client_programs
            && let servers @ [_, ..] = &servers::contacted(self.words, operation)[..]
        {
            let names = servers.iter().map(|server| self.words.endpoint(*server));
            clause = format!("{clause}, contacting {}", join_list(names.collect()));
        }

        clause += &match self.shown_end(operation) {
            Some((end, ended)) => {
                self.outcome_phrase(operation.invoked, end, ended) + &self.version_phrase(ended)
            }
            None if operation.end.is_some() => String::new(),
            // The client may have received errors or redirects, and retried.
            None => ", and gets no result".into(),
        };
        Sentence { subject, clause, detail: String::new() }
    }

    /// The end of an operation's sentence: its result, its latency and the node that has answered.
    fn outcome_phrase(&self, invoked: &HistoryEvent, end: &Event, ended: &HistoryEvent) -> String {
        let after = format_duration(ended.at.since(invoked.at));
        if ended.phase != Phase::Ok {
            let outcome =
                if ended.phase == Phase::Fail { "it has failed" } else { "its outcome is unknown" };
            let reason = if ended.reason.is_empty() {
                String::new()
            } else {
                format!(" ({})", ended.reason)
            };
            return format!("; after {after} {outcome}{reason}");
        }

        // A read always shows its result, even if `answer` finds nothing new in the reply. For
        // example, a transaction that finds nothing is answered with its own text.
        let request = &invoked.operation;
        let reads = request.is_read()
            || (request.function == functions::TRANSACTION
                && (request.function.definition().observes)(request));
        let result = match operations::answer(request, &ended.operation) {
            _ if self.is_command(invoked) => None,
            None if reads => Some(operations::result(request, &ended.operation.value)),
            answer => answer,
        };

        // Name the node whose reply has ended the operation. Not so if the client is a program,
        // which may return a result that no server has sent.
        let node = match self.words.index().event(end.cause).map(|arrival| &arrival.fact) {
            Some(Fact::Delivered { from, .. }) if !self.run.overview.host().has_client_programs => {
                Some(self.words.endpoint(*from))
            }
            _ => None,
        };

        match (node, result) {
            (Some(node), Some(result)) => format!("; {node} answers {result} after {after}"),
            (Some(node), None) => format!("; {node} acknowledges it after {after}"),
            (None, Some(result)) => format!(", and gets {result} after {after}"),
            (None, None) => format!("; it succeeds after {after}"),
        }
    }
}

pub(crate) const fn is_failed_sync(event: &Event) -> bool {
    matches!(event.fact, Fact::Disk { action: DiskAction::Sync, error: Some(_), .. })
}

/// Whether an event is about a replicated log. If nodes have several, its sentence names the group.
const fn is_about_a_log(event: &Event) -> bool {
    let logs =
        Interest::ELECTIONS.and(Interest::ENTRIES).and(Interest::COMMITS).and(Interest::APPLIED);
    event.fact.class().intersects(logs)
}

/// Whether an event shows something about its fault that the schedule does not.
const fn is_result_of_fault(event: &Event) -> bool {
    matches!(
        event.fact,
        Fact::Damaged(_)
            | Fact::CommandEnded(_)
            | Fact::Intervened(_)
            | Fact::ClockCorrected(_)
            | Fact::Stopped(Stop::Killed)
    )
}
