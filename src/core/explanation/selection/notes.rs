//! Picks the output of nodes: the notes of Rust nodes, and the log lines of programs.
//!
//! `self.period` is the range of events that the violation's proof spans. `self.nodes` and
//! `self.keys` are those involved in the events picked so far. A *black box* is a real server,
//! which elara knows only by its packets, its files and its log.

use std::cmp::Reverse;

use elara_base::claim::Claim;
use elara_base::claim::membership::Membership;
use elara_base::claim::ownership::Ownership;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::printable::excerpt;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::system::deployment::HALF_OPEN;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::log_lines::{LogSeverity, masked, message, severity};
use elara_checkers::{Evidence, Observation, Severity, ViolationKind};
use elara_run::report::ViolationReport;
use elara_simulation::world::fault::FaultRole;
use elara_workloads::proof::HistoryProof;

use crate::Relevance::{self, Context, Essential, Linked};
use crate::repeats::repeated_lines;
use crate::selection::Selection;

/// The number of nodes whose last decision or last log line is shown.
const NODES_MAX: usize = 3;
/// The number of lines at the end of a log among which the rarest is looked for.
const LINES_MAX: usize = 2_000;

/// A log line with a sign of trouble, unlike any line that was logged during the healthy start.
pub(super) struct LoggedComplaint<'a> {
    pub event: &'a Event,
    pub text: &'a str,
    severity: LogSeverity,
}

/// The note in an event: a remark that a node has written into the trace, or a line of its log.
/// `None` for other events, and for a note that is empty, holds a state or records traffic.
pub(super) fn note_of(event: &Event) -> Option<&Note> {
    match &event.fact {
        Fact::Note(note) if note.kind.is_traffic() => None,
        Fact::Note(note) if note.state.is_none() && !note.text.is_empty() => Some(note),
        _ => None,
    }
}

/// Whether an event is a note in which a node flags its own decision as a mistake.
pub(super) fn is_flagged(event: &Event) -> bool {
    note_of(event).is_some_and(|note| !note.contradicted_by.is_empty())
}

impl<'a> Selection<'a> {
    fn notes(&self) -> impl DoubleEndedIterator<Item = (&'a Event, &'a Note)> + Clone + use<'a> {
        self.index.notes().iter().filter_map(|&event| Some((event, note_of(event)?)))
    }

    /// Picks the note in which a node explains the decision behind an event. Of the notes from the
    /// same call of its handler, one that flags a mistake is preferred, and then the nearest.
    pub(super) fn follow_handler(&mut self, event: &Event) {
        let mut notes = self.index.handler_of(event);

        // A node may decide about several peers at once, and claim its opinions in later handlers.
        // So for an opinion, take the node's last decision that mentions this peer.
        if let Fact::Claimed(Claim::Membership(Membership::Thinks { of, .. })) = event.fact {
            let mut earlier =
                self.notes().filter(|(other, _)| other.node == event.node && other.at <= event.at);
            let last = earlier
                .rfind(|(_, note)| note.kind == NoteKind::Decision && note.text.mentions(of));
            notes = last.map(|(last, _)| last).into_iter().collect();
        }

        let faults = &self.run.overview.faults;
        let is_decision = |note: &Note| match note.kind {
            // A list of the voters matters only if the members can change.
            NoteKind::Members => {
                faults.iter().any(|span| span.fault.traits().role == FaultRole::MembershipChange)
            }
            NoteKind::Routine | NoteKind::Log | NoteKind::Knows(_) => false,
            _ => true,
        };
        notes.retain(|note| note_of(note).is_some_and(is_decision));

        let distance = |note: &&Event| (!is_flagged(note), note.number.abs_diff(event.number));
        let Some(note) = notes.into_iter().min_by_key(distance) else { return };
        self.follow_note(note, Linked);

        // A note that restates the event takes its place, unless the event is essential.
        if note_of(note).is_some_and(|note| note.kind == NoteKind::Restates) {
            self.events.retain(|number, (_, relevance)| {
                *number != event.number || *relevance == Essential
            });
        }
    }

    /// Picks a node's note and its background. If the note names files, the background is the note
    /// that created or removed them. If it names a data partition, the background is the latest
    /// claim of an involved node to own that partition, unless it is the note's own node.
    pub(super) fn follow_note(&mut self, event: &'a Event, relevance: Relevance) {
        let Some(note) = note_of(event) else { return };
        self.pick([event], if is_flagged(event) { Essential } else { relevance });

        if !note.files.is_empty() && note.kind != NoteKind::Files {
            let origin = self.notes().rfind(|(earlier, other)| {
                other.kind == NoteKind::Files
                    && earlier.node == event.node
                    && earlier.number < event.number
                    && note.files.iter().all(|file| other.files.contains(file))
            });
            self.pick(origin.map(|(origin, _)| origin), Context);
        }

        if let Some(partition) = note.partition {
            let mut claims = self.index.select(Interest::PROTOCOL_CLAIMS, event.number).into_iter();
            let owner = claims.rfind(|claim| match claim.fact {
                Fact::Claimed(Claim::Ownership(Ownership::Owns { range, .. })) => {
                    range.contains(partition) && self.is_at_picked_node(claim)
                }
                _ => false,
            });
            self.pick(owner.filter(|owner| owner.node != event.node), Linked);
        }
    }

    /// Picks a note in which a node objects to its own decision, unless one is picked already. It
    /// prefers a note about the keys, then the events, and then the nodes involved in the
    /// violation.
    pub(super) fn pick_flagged_note(&mut self, violation: &ViolationReport) {
        if self.picked().any(is_flagged) {
            return;
        }

        let end = *self.period.end();
        let mut flagged =
            self.notes().filter(|(event, _)| is_flagged(event) && event.number <= end);
        let closest = flagged.clone().max_by_key(|(event, note)| {
            let key_score = match &note.key {
                Some(key) if self.keys.contains(key) => 1,
                None => 0,
                Some(_) => -1,
            };
            (key_score, self.touched.contains(&event.number), self.is_at_picked_node(event))
        });
        let Some((closest, note)) = closest else { return };

        // A node that is stuck repeats its note, and a replica repeats that of its leader. In both
        // cases, pick the first of the equal notes.
        let is_liveness =
            violation.property.is_liveness() || violation.found.kind == ViolationKind::Liveness;
        let is_stuck = is_liveness && !self.touched.contains(&closest.number);
        let first = flagged.find(|(event, _)| {
            let is_replicated =
                note.kind == NoteKind::Replicated && self.period.contains(&event.number);
            event.fact == closest.fact && (is_replicated || is_stuck)
        });
        self.follow_note(first.map_or(closest, |(first, _)| first), Essential);
    }

    /// Picks the last decision of each node of the proof. A program has only its log, in which the
    /// rarest kind of line is the likeliest to be a decision.
    pub(super) fn pick_last_decisions(&mut self) {
        let end = *self.period.end();
        for node in self.nodes.clone().into_iter().take(NODES_MAX) {
            let newest_first = self
                .notes()
                .rev()
                .filter(|(event, _)| event.node == Some(node) && event.number <= end);
            let decision = newest_first.clone().find(|(_, note)| {
                note.kind == NoteKind::Decision
                    && note.key.as_ref().is_none_or(|key| self.keys.contains(key))
            });

            if let Some((decision, _)) = decision {
                self.pick([decision], Context);
            } else if !self.run.overview.host().is_black_box() {
                self.pick(self.rarest_line(newest_first), Context);
            }
        }
    }

    /// If a service is stuck, picks the line that an involved node still repeats after the last
    /// fault: the most severe, and then the one that has begun last, since routine begins early.
    pub fn pick_repeated_line(&mut self, violation: &ViolationReport) {
        if !violation.property.is_liveness() && violation.found.kind != ViolationKind::Liveness {
            return;
        }

        let overview = &self.run.overview;
        let since = overview.health.recovery_since().unwrap_or_default();
        let nodes: Vec<NodeId> = if self.nodes.is_empty() {
            overview.cluster.members().collect()
        } else {
            self.nodes.iter().copied().collect()
        };
        let rank = |lines: &Vec<&Event>| {
            let recent = lines.len() - lines.partition_point(|line| line.at < since);
            (recent > 1, note_of(lines[0]).map(|note| severity(&note.text)), lines[0].number)
        };

        let end = violation.found.at;
        let groups = nodes.into_iter().flat_map(|it| repeated_lines(self.run, self.words, it, end));
        if let Some(lines) = groups.filter(|lines| rank(lines).0).max_by_key(rank) {
            // Its sentence counts the other lines of the group. Lines from before the failing
            // operation were only guesses.
            let start = *self.period.start();
            self.events.retain(|number, (event, _)| {
                let is_line = note_of(event).is_some_and(|note| note.kind == NoteKind::Log);
                !(is_line && *number < start) && lines.iter().all(|line| line.number != *number)
            });
            self.pick(lines.last().copied(), Linked);
        }
    }

    /// The latest log line of the rarest template, among notes that come newest first. Lines have
    /// the same template if they differ only in details such as numbers and names of nodes.
    fn rarest_line(&self, notes: impl Iterator<Item = (&'a Event, &'a Note)>) -> Option<&'a Event> {
        let mut templates: SortedMap<String, (usize, &Event)> = SortedMap::new();
        for (event, note) in notes.filter(|(_, note)| note.kind == NoteKind::Log).take(LINES_MAX) {
            let template = masked(&note.text, &self.run.overview.cluster.names);
            let (count, _) = templates.entry(template).or_insert((0, event));
            *count += 1;
        }

        let rarest = templates.values().min_by_key(|(count, last)| (*count, Reverse(last.number)));
        rarest.map(|(_, last)| *last)
    }

    /// The log lines with signs of trouble until the violation, in order. Lines like those that
    /// were logged during the healthy start of the run are left out.
    pub(super) fn complaints(&self) -> Vec<LoggedComplaint<'a>> {
        let overview = &self.run.overview;

        // The start is healthy until the first operation succeeds, or an earlier fault begins. The
        // end of the set-up is only a fallback: it may come before the servers have started.
        let success = self.index.operations().first().and_then(TracedOperation::succeeded);
        let started = success.map(|answer| answer.at).or(overview.setup_end).unwrap_or_default();
        let healthy_until =
            overview.faults.iter().map(|span| span.from).fold(started, Instant::min);

        let mut healthy = SortedSet::new();
        let mut complaints = Vec::new();
        for (event, note) in self.log_lines().take_while(|(event, _)| event.number <= self.last) {
            let text = &*note.text;
            let severity = severity(text);
            if severity <= LogSeverity::Plain {
                continue;
            }

            let template = masked(&message(text), &overview.cluster.names);
            if event.at < healthy_until {
                healthy.insert(template);
            } else if !healthy.contains(&template) {
                complaints.push(LoggedComplaint { event, text, severity });
            }
        }
        complaints
    }

    fn log_lines(&self) -> impl DoubleEndedIterator<Item = (&'a Event, &'a Note)> + use<'a> {
        self.notes().filter(|(_, note)| note.kind == NoteKind::Log)
    }

    /// Picks the most severe of `complaints`, the log lines with signs of trouble, and removes the
    /// irrelevant ones from that list. If real servers have left work undone, also picks the last
    /// line about it, or else the last lines of the servers that should have done it.
    pub(super) fn pick_log_lines(
        &mut self,
        violation: &ViolationReport,
        proof: &HistoryProof<'a>,
        complaints: &mut Vec<LoggedComplaint<'a>>,
    ) {
        // If a server has exited or reported a bug, only its own log lines matter.
        let failed_node = violation.found.failed_node();
        complaints.retain(|line| failed_node.is_none() || line.event.node == failed_node);
        self.remember_lost_files(complaints);
        // Do not repeat a line that the violation's message quotes.
        complaints.retain(|line| !violation.message.contains(&excerpt(&message(line.text))));

        let is_unanswered = violation.severity() == Severity::NoAnswer;
        let in_time = complaints.iter().filter(|line| {
            if self.has_essential_transaction() && !is_unanswered {
                return self.is_near_transaction(line.event.at, line.event.at);
            }
            is_unanswered || self.period.contains(&line.event.number)
        });
        let most_severe =
            in_time.min_by_key(|line| (line.event.node.is_none(), Reverse(line.severity)));
        self.pick(most_severe.map(|line| line.event), Linked);

        // A wrong answer that is no safety violation lacks the result of some work, such as a job.
        let is_work_undone = violation.severity() == Severity::WrongAnswer
            && violation.found.kind != ViolationKind::Safety;
        // A failed test does not say whether it has waited for something.
        let is_test = matches!(violation.property.name, "check" | "commands");
        if !self.run.overview.host().is_black_box() || !(is_unanswered || is_work_undone || is_test)
        {
            return;
        }

        if let Some(line) = proof.missed.and_then(|job| self.last_line_about(job)) {
            return self.pick([line], Linked);
        }

        if self.has_anomaly {
            return;
        }

        // Otherwise, show where the servers that should have done the work are stuck.
        let mut stalled: Vec<NodeId> = if is_unanswered && !is_test {
            self.nodes.iter().copied().collect()
        } else {
            self.workers()
        };
        // Servers on half-open connections are the likeliest to be stuck, so they come first.
        if is_work_undone {
            let half_open: Vec<NodeId> = self.half_open_servers().collect();
            stalled.retain(|server| !half_open.contains(server));
            stalled.splice(..0, half_open);
        }
        if is_test {
            stalled.retain(|server| self.last_line(*server).is_some());
        }

        for server in stalled.into_iter().take(NODES_MAX) {
            // A server that ignores its clients may go on logging as if nothing had happened.
            let mut lines = complaints.iter().map(|line| line.event);
            let complaint =
                if is_unanswered { lines.rfind(|line| line.node == Some(server)) } else { None };
            self.pick_final_state(server, complaint);
        }
    }

    /// The last log line that names a job of a task queue, in the period that the violation spans.
    fn last_line_about(&self, job: &TracedOperation<'_>) -> Option<&'a Event> {
        // Libraries log a job like a call, with its argument in parentheses.
        let argument = job.invoked.operation.value.to_string();
        let names_job =
            |note: &Note| note.text.split(['(', ')']).skip(1).any(|part| part == argument);

        let (line, _) = self
            .log_lines()
            .rfind(|(event, note)| self.period.contains(&event.number) && names_job(note))?;
        Some(line)
    }

    /// The servers that wait on a connection that its other end has forgotten.
    fn half_open_servers(&self) -> impl Iterator<Item = NodeId> {
        let waiting = self.run.overview.waiting.iter();
        waiting.filter(|(_, text)| text.contains(HALF_OPEN)).map(|(server, _)| *server)
    }

    /// The servers of the kinds that no client talks to, such as the workers of a queue.
    fn workers(&self) -> Vec<NodeId> {
        let cluster = &self.run.overview.cluster;
        // Endpoints are numbered with the nodes first, so a greater number is a client.
        let served = self.index.events().iter().filter_map(|event| match event.fact {
            Fact::Delivered { from, .. } if from.0 as usize >= cluster.size() => event.node,
            _ => None,
        });
        let served: SortedSet<NodeId> = served.collect();

        let kinds = cluster
            .kinds
            .iter()
            .filter(|kind| !kind.nodes.iter().any(|node| served.contains(node)));
        kinds.flat_map(|kind| kind.nodes.iter().copied()).collect()
    }

    /// The last line of a server, unless it has logged the same during the set-up.
    fn last_line(&self, server: NodeId) -> Option<&'a Event> {
        let lines = || self.log_lines().filter(|(line, _)| line.node == Some(server));
        let (last, note) = lines().rfind(|(_, note)| severity(&note.text) > LogSeverity::Noise)?;

        let mut early =
            lines().take_while(|(line, _)| Some(line.at) <= self.run.overview.setup_end);
        early.all(|(_, other)| message(&other.text) != message(&note.text)).then_some(last)
    }

    /// Picks a server's complaint or else its last line, and what it waits for in the end.
    fn pick_final_state(&mut self, server: NodeId, complaint: Option<&'a Event>) {
        self.pick(complaint.or_else(|| self.last_line(server)), Linked);

        let mut waiting = self.run.overview.waiting.iter();
        if let Some((_, awaited)) = waiting.find(|(node, text)| *node == server && !text.is_empty())
        {
            let fact = Evidence {
                actor: Some(server.into()),
                ..Observation::Waits(awaited.into()).into()
            };
            self.evidence.push((fact, Linked));
        }
    }
}
