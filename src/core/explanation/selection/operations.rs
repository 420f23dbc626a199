//! Picks the operations of a proof, and what happened while nodes handled them.
//!
//! A *proof* is the client operations that show a violation. Its `missed` operation, if any, is the
//! acknowledged update that the wrong answer lacks, or an earlier read that saw a newer version.
//! A *note* is a remark of a node in the trace.
//! `self.touched` has the events that the proof depends on, even if they get no step.

use std::time::Duration;

use elara_base::history::{Operation, Phase, Value, functions};
use elara_base::node::disk::DiskAction;
use elara_base::node::note::NoteKind;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::trace::index::TracedOperation;
use elara_base::trace::{Event, Fact, Interest};
use elara_checkers::Severity;
use elara_run::report::ViolationReport;
use elara_workloads::proof::HistoryProof;

use crate::Relevance::{Context, Essential, Linked, Nearby};
use crate::selection::Selection;
use crate::selection::notes::note_of;
use crate::servers::{contacted, during, end_of, has_data, sent_answer};

/// A reduced run with no more operations than this shows them all.
const FEW_OPERATIONS: usize = 6;
/// A message takes two hops in the chain of causes: its sending and its delivery.
const HOPS_PER_MESSAGE: usize = 2;
/// A request is followed over two round trips.
const HOPS_MAX: usize = 4 * HOPS_PER_MESSAGE;
/// The effects of an operation are looked for until this long after its end.
const EFFECTS_WINDOW: Duration = Duration::from_millis(200);
/// The number of events that are searched for the effects of an operation.
const EVENTS_MAX: usize = 50_000;

/// Whether [`Selection::follow_operation`] also picks a node's note about the operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WithNote {
    Yes,
    No,
}

/// The keys that an operation is about.
pub(super) fn keys(operation: &Operation) -> Vec<Value> {
    match (&*operation.function, &operation.value) {
        (functions::BALANCES, Value::List(accounts)) => accounts.to_vec(),
        (functions::TRANSACTION, steps) => {
            steps.elements().iter().filter_map(|step| step.elements().get(1).cloned()).collect()
        }
        _ => vec![operation.key.clone()],
    }
}

impl<'a> Selection<'a> {
    /// Picks the operations that prove a violation, and narrows the period to them. The first of
    /// them has the wrong or late answer.
    pub(super) fn pick_proof(&mut self, violation: &ViolationReport, proof: &HistoryProof<'a>) {
        let Some(&wrong) = proof.operations.first() else { return };

        let from = proof.operations.iter().map(|operation| operation.begin.number).min();
        // A checker of whole histories reports long after the last answer that it needs. So for a
        // wrong answer, the period ends with the operations.
        let ends = proof.operations.iter().map(|operation| end_of(operation).min(self.last));
        let to = if violation.severity() == Severity::WrongAnswer { ends.max() } else { None };
        self.period = from.unwrap_or(0)..=to.unwrap_or(self.last);

        for operation in &proof.operations {
            self.nodes.extend(self.answer_event(operation).and_then(|sent| sent.node));
        }
        for (position, operation) in proof.operations.iter().enumerate() {
            let with_note = if position == 0 { WithNote::Yes } else { WithNote::No };
            self.follow_operation(operation, with_note);
            if violation.severity() != Severity::NoAnswer {
                self.follow_entry_of(operation);
            }
        }

        if violation.severity() == Severity::NoAnswer
            && self.picked().all(|event| note_of(event).is_none())
        {
            self.pick_work_during(wrong);
        }

        if let Some(update) = proof.missed {
            self.pick_other_reads(update, wrong);
            self.follow_packets(update);
        }

        // If the nodes make no claims, only their messages can show what they did.
        if !self.run.overview.host().has_client_programs
            && self.index.select(Interest::CLAIMS, self.last).is_empty()
        {
            for operation in [wrong].into_iter().chain(proof.missed) {
                self.pick_messages(operation);
            }
        }
    }

    /// Picks a client's operation and, for an update, a message of it that was lost. With
    /// `with_note`, also picks a remark that a node has written while handling it.
    pub(super) fn follow_operation(
        &mut self,
        operation: &'a TracedOperation<'a>,
        with_note: WithNote,
    ) {
        self.pick([operation.begin], Essential);
        self.touched.insert(end_of(operation));
        self.keys.extend(keys(&operation.invoked.operation));

        // With real client programs, no chain of causes links a request to its handling. Only the
        // contacted servers are known, and whether a test command has failed.
        if self.run.overview.host().has_client_programs {
            self.nodes
                .extend(contacted(self.words, operation).iter().map(|server| NodeId(server.0)));
            let failure = operation.end.filter(|(_, ended)| {
                ended.operation.function == functions::RUN && ended.phase == Phase::Fail
            });
            return self.pick(failure.map(|(end, _)| end), Essential);
        }

        let effects = self.effects(operation);
        self.touched.extend(effects.iter().map(|event| event.number));
        if with_note == WithNote::Yes {
            self.pick_note_about(operation, &effects);
        }
        if !operation.invoked.operation.is_read() {
            self.pick_lost_message(operation, &effects);
        }
    }

    /// Picks the first note of an operation's last handler, or else the last among its effects.
    fn pick_note_about(&mut self, operation: &TracedOperation<'_>, effects: &[&'a Event]) {
        // Routine work explains the value of a read, or a delay.
        let shows_routine =
            operation.invoked.operation.is_read() || self.run.overview.answer_within.is_some();
        let is_explanation = |event: &&Event| {
            note_of(event).is_some_and(|note| shows_routine || note.kind != NoteKind::Routine)
                && event.number < end_of(operation)
        };

        let arrival = self.index.arrivals(operation.invoked.request).pop();
        let mut notes = effects.iter().copied().filter(is_explanation);
        let in_last_handler =
            notes.clone().find(|note| arrival.is_some_and(|arrival| note.cause == arrival.cause));
        if let Some(note) = in_last_handler.or(notes.next_back()) {
            self.follow_note(note, Context);
        }
    }

    /// Picks the lost reply to an update and the client's retry, or else another lost message,
    /// preferably to a picked node.
    fn pick_lost_message(&mut self, operation: &TracedOperation<'_>, effects: &[&'a Event]) {
        let request = operation.invoked.request;
        let client = self.words.endpoint_of(operation.begin);
        let losses = effects.iter().filter_map(|&event| match event.fact {
            Fact::Lost { to, .. } => Some((event, to)),
            _ => None,
        });

        if let Some((reply, _)) = losses.clone().find(|(_, to)| Some(*to) == client) {
            let retry =
                self.index.arrivals(request).pop().filter(|retry| retry.number > reply.number);
            self.pick([reply].into_iter().chain(retry), Linked);
        } else if operation.succeeded().is_some() && self.index.applications(request).is_empty() {
            // Only for an update that no node claims to have applied. Otherwise those claims say
            // more than any single message.
            let nearest = losses.min_by_key(|(_, to)| !self.nodes.contains(&NodeId(to.0)));
            self.pick(nearest.map(|(loss, _)| loss), Linked);
        }
    }

    /// The event in which a node has sent the answer to an operation.
    pub(super) fn answer_event(&self, operation: &TracedOperation<'_>) -> Option<&'a Event> {
        if self.run.overview.host().has_client_programs {
            return sent_answer(self.words, operation);
        }

        // The end is caused by the delivery of the answer, and the delivery by its sending.
        let (end, _) = operation.end?;
        self.causes(end).nth(1).filter(|sent| sent.node.is_some())
    }

    /// The events on the chain of causes from an invocation to its end, the last one first.
    fn causal_path(&self, operation: &TracedOperation<'_>) -> Vec<&'a Event> {
        let causes = operation.end.into_iter().flat_map(|(end, _)| self.causes(end));
        causes.take_while(|cause| cause.number > operation.begin.number).collect()
    }

    /// The events of the handlers that a request has led to, or that have led to its answer.
    fn effects(&self, operation: &TracedOperation<'_>) -> Vec<&'a Event> {
        // The events whose effects count, each with the hops that it has used up. So the handlers
        // on the path to the answer are not followed further, those that apply the request are
        // followed for one message, and those that receive it for `HOPS_MAX` hops.
        let mut hops: SortedMap<u64, usize> =
            self.causal_path(operation).iter().map(|input| (input.number, HOPS_MAX)).collect();
        let request = operation.invoked.request;
        for event in self.index.applications(request) {
            hops.insert(event.cause, HOPS_MAX - HOPS_PER_MESSAGE);
        }
        for event in self.index.arrivals(request) {
            hops.insert(event.cause, 0);
        }

        let until = operation.ended().map(|ended| ended.at + EFFECTS_WINDOW);
        let later = self.index.after(operation.begin.number).iter().take(EVENTS_MAX);
        let mut effects = Vec::new();
        for event in later.take_while(|event| until.is_none_or(|until| event.at <= until)) {
            if event.node.is_none() {
                continue;
            }
            let Some(&count) = hops.get(&event.cause) else { continue };
            effects.push(event);

            let travels = matches!(
                event.fact,
                Fact::Sent { .. } | Fact::Delivered { .. } | Fact::Replied { .. }
            );
            if travels && count < HOPS_MAX {
                hops.insert(event.number, count + 1);
            }
        }
        effects
    }

    /// Picks the last two messages between nodes on the way to an operation's answer. If nodes do
    /// not report their votes, commits and the like, only messages show their protocol.
    fn pick_messages(&mut self, operation: &TracedOperation<'_>) {
        let size = self.run.overview.cluster.size();
        // Clients are numbered after the nodes. The path has its last event first.
        let between_nodes = self.causal_path(operation).into_iter().filter(|event| {
            event.node.is_some()
                && matches!(event.fact, Fact::Delivered { from, .. } if (from.0 as usize) < size)
        });
        self.pick(between_nodes.take(2), Nearby);
    }

    /// Remembers the files that were written during an update, and picks the first packet of a
    /// server that was lost around that time.
    fn follow_packets(&mut self, update: &TracedOperation<'_>) {
        let meanwhile = during(self.words, update);
        self.files.extend(meanwhile.iter().filter_map(|event| match &event.fact {
            Fact::Disk { action: DiskAction::Write, file, .. } => Some(file.get()?.path.clone()),
            _ => None,
        }));

        // A server may pass an update on only after it has acknowledged it.
        let until = update.ended().unwrap_or(update.invoked).at + EFFECTS_WINDOW;
        let mut later =
            self.index.after(update.begin.number).iter().take_while(|event| event.at <= until);
        let loss = later.find(|event| {
            matches!(event.fact, Fact::Lost { kind, .. } if has_data(kind))
                && event.node.is_some()
                && event.cause > update.begin.number
        });
        self.pick(loss, Context);
    }

    /// Picks the first note of the node that was slow to answer.
    fn pick_work_during(&mut self, late: &TracedOperation<'_>) {
        let Some(node) = self.answer_event(late).and_then(|sent| sent.node) else { return };
        let mut of_node = during(self.words, late).iter().filter(|event| event.node == Some(node));
        self.pick(of_node.find(|event| note_of(event).is_some()), Context);
    }

    /// The read `wrong` lacks the element that `update` has added to a list. Other reads at the
    /// same node show whether that is a lag or a loss. Picks the last earlier read that has the
    /// element, the read after that one, and the first later read that has it again.
    fn pick_other_reads(&mut self, update: &TracedOperation<'_>, wrong: &TracedOperation<'_>) {
        let Operation { key, value, .. } = &update.invoked.operation;
        let has_element = |read: &TracedOperation<'_>| match &read.succeeded()?.operation.value {
            Value::List(elements) if read.invoked.operation.is_read() => {
                Some(elements.contains(value))
            }
            _ => None,
        };

        let node = |read: &TracedOperation<'_>| self.answer_event(read).and_then(|sent| sent.node);
        let reader = node(wrong);
        let mut reads = self.index.operations_on(key, u64::MAX);
        reads.retain(|read| has_element(read).is_some() && node(read) == reader);
        let (earlier, later) =
            reads.split_at(reads.partition_point(|read| read.begin.number < wrong.begin.number));

        if let Some(seen) = earlier.iter().rposition(|read| has_element(read) == Some(true)) {
            let miss = earlier.get(seen + 1);
            self.period =
                earlier[seen].begin.number..=miss.map_or(*self.period.end(), |miss| end_of(miss));
            self.pick([&earlier[seen]].into_iter().chain(miss).map(|read| read.begin), Context);
        }

        let seen_again = later.iter().find(|read| has_element(read) == Some(true));
        self.pick(seen_again.map(|read| read.begin), Context);
    }

    /// Picks all operations of a shrunk run, which needs each of them, unless they are many. If
    /// data is lost, also picks a final read that shows it.
    pub fn pick_all_operations_if_few(&mut self, violation: &ViolationReport) {
        let of_clients = self.index.operations().iter().filter(|operation| {
            operation.begin.number <= self.last
                && operation.invoked.client.index() < self.run.overview.clients.len()
        });
        let (inputs, final_reads): (Vec<&TracedOperation<'_>>, Vec<_>) =
            of_clients.partition(|operation| operation.begin.at < self.run.final_reads_from());
        if inputs.len() > FEW_OPERATIONS {
            return;
        }
        self.pick(inputs.into_iter().map(|operation| operation.begin), Linked);

        if violation.severity() == Severity::DataLoss {
            let final_read = final_reads.into_iter().rfind(|read| {
                read.succeeded().is_some() && self.keys.contains(&read.invoked.operation.key)
            });
            self.pick(final_read.map(|read| read.begin), Context);
        }
    }
}
