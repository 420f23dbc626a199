//! Guesses which events and findings matter for a violation.
//!
//! All heuristics of an explanation are in this module and its children. They only pick events, and
//! never write a sentence.
//!
//! ```text
//!   the checker's proof -> the handlers of its operations        (operations)
//!                       -> their log entries, and the leaders    (replicas)
//!                       -> the broken rules that touch all that
//!                       -> transactions of databases             (transactions)
//!                       -> notes and log lines                   (notes)
//!                       -> faults, and what they have hit        (faults)
//!                       -> requests on TCP connections           (requests)
//!                       -> calls to stores, and their objects    (calls)
//! ```
//!
//! The *proof* is the client operations that show the violation. A *finding* is a broken rule that
//! a checker reports. A *note* is a remark that a node writes into the trace. To *follow* an event
//! is to pick the events that explain it.

mod anomalies;
mod calls;
mod faults;
mod mentions;
mod notes;
mod operations;
mod replicas;
mod requests;
mod senders;
mod transactions;

use std::ops::RangeInclusive;

use elara_base::claim::Claim;
use elara_base::history::Value;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::index::{TraceIndex, TracedOperation};
use elara_base::trace::{Event, Fact};
use elara_base::words::Words;
use elara_checkers::{Actor, Evidence, Observation, Property, Severity, Violation};
use elara_run::report::{RunReport, ViolationReport};
use elara_workloads::proof::HistoryProof;

use crate::Relevance::{self, Context, Essential, Linked};
pub(crate) use crate::selection::faults::FaultList;
use crate::selection::operations::WithNote;
pub(crate) use crate::selection::replicas::is_election;
use crate::traffic::{Exchange, Transaction};

/// The number of pieces of a checker's evidence that are shown.
const EVIDENCE_MAX: usize = 6;

/// The parts of a run that its explanation shows.
pub(crate) struct Selection<'a> {
    /// The events, by their numbers.
    pub events: SortedMap<u64, (&'a Event, Relevance)>,
    /// The transactions of databases, in the order of their starts.
    pub transactions: Vec<(&'a Transaction<'a>, Relevance)>,
    /// The evidence that says more than an event.
    pub evidence: Vec<(Evidence, Relevance)>,
    /// The broken rules that get a step.
    pub findings: Vec<(Property, &'a Violation)>,
    /// The paths of the files that seem to matter.
    pub files: Vec<String>,
    /// The number of faults that are left out.
    pub other_faults: usize,
    /// The number of the last event until the violation.
    pub last: u64,

    run: &'a RunReport,
    words: &'a Words<'a>,
    index: &'a TraceIndex<'a>,
    /// The events from the beginning of the proof to its end.
    period: RangeInclusive<u64>,
    /// The keys of the operations that have been followed.
    keys: Vec<Value>,
    /// The nodes that are involved in anything picked so far.
    nodes: SortedSet<NodeId>,
    /// Events that the proof depends on. They are too ordinary for a step, unless they are wrong.
    touched: SortedSet<u64>,
    /// The picked HTTP requests. Those of the proof come first.
    requests: Vec<&'a Exchange<'a>>,
    /// The ids in the essential transactions, such as UUIDs.
    ids: Vec<&'a str>,
    /// Whether the picked transactions show an anomaly, which may need no fault.
    has_anomaly: bool,
}

/// The event that a checker blames, or else the one that completes its evidence.
pub(crate) fn decisive_event(found: &Violation) -> Option<u64> {
    found.mistake.or_else(|| found.evidence.iter().filter_map(|fact| fact.event).max())
}

impl<'a> Selection<'a> {
    /// An empty selection from the events until `end`.
    pub fn until(run: &'a RunReport, words: &'a Words<'a>, end: Instant) -> Self {
        let index = words.index();
        let events = index.events();
        let earlier = &events[..events.partition_point(|event| event.at <= end)];
        let last = earlier.last().map_or(0, |event| event.number);

        Self {
            events: SortedMap::new(),
            transactions: Vec::new(),
            evidence: Vec::new(),
            findings: Vec::new(),
            files: Vec::new(),
            other_faults: 0,
            last,
            run,
            words,
            index,
            period: 0..=last,
            keys: Vec::new(),
            nodes: SortedSet::new(),
            touched: SortedSet::new(),
            requests: Vec::new(),
            ids: Vec::new(),
            has_anomaly: false,
        }
    }

    /// Picks all that may explain a violation. `proof` has the client operations that show it, and
    /// `rules` the invariants that the run has broken, in order.
    pub fn pick_for_violation(
        &mut self,
        violation: &'a ViolationReport,
        proof: &HistoryProof<'a>,
        rules: &'a [(Property, Violation)],
        faults: FaultList,
        transactions: &'a [Transaction<'a>],
    ) {
        self.pick_proof(violation, proof);
        self.pick_evidence(violation, proof.operations.first().copied());
        self.pick_findings(violation, rules);

        self.pick_transactions(violation, proof, transactions);

        self.pick_flagged_note(violation);
        if !self.has_mistake() && !self.has_essential_transaction() {
            self.pick_last_decisions();
        }
        self.pick_leader();

        // Complaints are the log lines with signs of trouble.
        let mut complaints = self.complaints();
        self.pick_log_lines(violation, proof, &mut complaints);
        self.pick_faults(faults, &complaints);
        self.pick_input_of_panic(violation);
    }

    /// Picks the message, the timer or the request whose handler has panicked.
    fn pick_input_of_panic(&mut self, violation: &ViolationReport) {
        // The task of an async service may be doing anything while a packet arrives.
        if !self.run.overview.host().can_be_stepped() {
            return;
        }
        let Some(input) = violation.found.dump.as_ref().and_then(|dump| dump.input) else { return };

        let index = self.index;
        self.pick(index.event(input), Essential);
        // If the input has delivered a client's request, the next event names that request.
        if let Some(&Fact::Requested(request)) = index.event(input + 1).map(|next| &next.fact) {
            self.pick(index.operation(request).map(|operation| operation.begin), Essential);
        }
    }

    /// Picks the events to show of a run that has passed: these operations with the nodes' notes
    /// about them, the last changes of leader, and the nearest faults.
    pub fn pick_for_passed_run(&mut self, operations: &[&'a TracedOperation<'a>]) {
        for operation in operations {
            self.follow_operation(operation, WithNote::Yes);
        }
        self.pick_changes_of_role();

        self.pick_faults(FaultList::Original, &[]);
    }

    /// Adds events to the selection. An event that is picked twice keeps its higher relevance.
    pub fn pick(&mut self, events: impl IntoIterator<Item = &'a Event>, relevance: Relevance) {
        for event in events {
            let (_, stored) = self.events.entry(event.number).or_insert((event, relevance));
            // The most relevant variant is the least one.
            *stored = relevance.min(*stored);
            self.touched.insert(event.number);
            self.nodes.extend(event.node);
        }
    }

    fn picked(&self) -> impl Iterator<Item = &'a Event> {
        self.events.values().map(|(event, _)| *event)
    }

    /// The picked operations with their relevance. Those of the proof come first.
    fn picked_operations(&self) -> Vec<(&'a TracedOperation<'a>, Relevance)> {
        let with_relevance = |operation: &'a TracedOperation<'a>| {
            Some((operation, self.events.get(&operation.begin.number)?.1))
        };
        let mut picked: Vec<_> =
            self.index.operations().iter().filter_map(with_relevance).collect();
        picked.sort_by_key(|(_, relevance)| *relevance);
        picked
    }

    fn is_at_picked_node(&self, event: &Event) -> bool {
        event.node.is_some_and(|node| self.nodes.contains(&node))
    }

    /// The cause of an event, the cause of that, and so on.
    fn causes(&self, event: &Event) -> impl Iterator<Item = &'a Event> + use<'a> {
        let index = self.index;
        std::iter::successors(index.event(event.cause), |input| index.event(input.cause))
    }

    /// Whether the selection has a checker's finding, or a note in which a node flags a mistake.
    fn has_mistake(&self) -> bool {
        !self.findings.is_empty() || self.picked().any(notes::is_flagged)
    }

    /// Picks the evidence that the operations of the proof do not show already. `wrong` is the
    /// operation with the wrong or late answer, if the proof has one.
    fn pick_evidence(&mut self, violation: &ViolationReport, wrong: Option<&TracedOperation<'_>>) {
        if wrong.is_none()
            && let Some((one, other)) = violation.found.contradiction
        {
            self.period = one.min(other)..=self.last;
        }

        let index = self.index;
        let repeats_answer = |fact: &Evidence| {
            let claim = fact.event.and_then(|number| index.event(number)?.claim());
            matches!(claim, Some((_, Claim::Apply { .. } | Claim::Versioning(_))))
        };
        // Leave out evidence about clients, claims that only repeat a wrong answer, and gauges that
        // are within their caps.
        let is_informative = |fact: &&Evidence| match (&fact.observation, fact.actor) {
            (Observation::Fact(Fact::Incident(_)), _) => true,
            (_, Some(Actor::Client(_))) => false,
            (_, None) => fact.at.is_some() && fact.request.is_some() && fact.event.is_none(),
            _ if violation.severity() <= Severity::WrongAnswer && repeats_answer(fact) => false,
            (Observation::Fact(Fact::Claimed(Claim::Gauge { value, cap, .. })), _) => value > cap,
            // If the answer has come, although late, the final waits only show idle nodes.
            (Observation::Waits(_), _) => wrong.is_none_or(|late| late.succeeded().is_none()),
            _ => true,
        };

        let evidence = violation.found.evidence.iter().filter(is_informative).take(EVIDENCE_MAX);
        for (position, fact) in evidence.enumerate() {
            // The final states of many nodes must not crowd out their cause.
            let is_further_state = position > 0 && fact.event.is_none();
            self.follow_evidence(fact, if is_further_state { Context } else { Essential });
        }
    }

    /// Picks a piece of evidence, as a plain event if it says no more, and the events behind it.
    fn follow_evidence(&mut self, fact: &Evidence, relevance: Relevance) {
        let event = fact.event.and_then(|number| self.index.event(number));
        if event.is_some() && matches!(fact.observation, Observation::Fact(_)) {
            self.pick(event, relevance);
        } else if self.evidence.iter().all(|(known, _)| known != fact) {
            self.evidence.push((fact.clone(), relevance));
            self.touched.extend(fact.event);
            if let Some(Actor::Node(node)) = fact.actor {
                self.nodes.insert(node);
            }
        }

        if let Some(event) = event {
            self.follow_handler(event);
            if relevance == Essential {
                self.follow_claim(event);
            }
        }
    }

    /// Picks up to two of the `rules` that broke before the violation. One is the first rule that
    /// broke at an event on which the violation depends. The other is the first rule of the whole
    /// run; it is left out if the former already blames a node's decision. The violation itself is
    /// picked too, if it blames a decision and is not excused.
    fn pick_findings(
        &mut self,
        violation: &'a ViolationReport,
        rules: &'a [(Property, Violation)],
    ) {
        // Internal rules that break at the same moment are redundant, so only one is shown.
        let is_internal = violation.severity() == Severity::InternalRule;
        let mut earlier = rules.iter().filter(|(property, found)| {
            *property != violation.property
                && (found.at < violation.found.at
                    || (!is_internal && found.at == violation.found.at))
        });

        let related = earlier.clone().find(|(_, found)| {
            decisive_event(found).is_some_and(|event| self.touched.contains(&event))
        });
        let first = earlier.next().filter(|(first, _)| {
            related.is_none_or(|(property, found)| property != first && found.mistake.is_none())
        });
        for (property, found) in first.into_iter().chain(related) {
            self.findings.push((*property, found));
            self.follow_finding(found);
        }

        if violation.found.mistake.is_some() && !violation.is_excused() {
            self.findings.push((violation.property, &violation.found));
        }
    }

    /// Picks the events that a reader needs to understand a broken invariant: the earlier event
    /// that is contradicted, the node's note about its decision, and the client's operation.
    fn follow_finding(&mut self, found: &Violation) {
        // The finding's message describes its last event. The reader also needs the earlier event
        // that this one contradicts.
        let contradicted = match found.contradiction {
            Some((one, other)) => {
                found.evidence.iter().find(|fact| fact.event == Some(one.min(other)))
            }
            None if found.mistake.is_none() && found.evidence.len() == 2 => found.evidence.first(),
            None => None,
        };
        if let Some(fact) = contradicted
            && matches!(fact.actor, Some(Actor::Node(_)))
        {
            self.follow_evidence(fact, Linked);
            if let Some(event) = fact.event {
                self.period = event.min(*self.period.start())..=*self.period.end();
            }
        }

        if let Some(last) = decisive_event(found).and_then(|number| self.index.event(number))
            && let Some(node) = last.node
        {
            self.nodes.insert(node);
            self.follow_handler(last);
        }

        if let Some(&request) = found.requests.first()
            && let Some(operation) = self.index.operation(request)
        {
            self.follow_operation(operation, WithNote::No);
        }
    }
}
