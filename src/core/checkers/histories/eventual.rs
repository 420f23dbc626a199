//! **Eventual consistency** of a set and of a counter: once the faults are over and the updates had
//! time to spread, every node returns all of them.
//!
//! An update is *known* from its acknowledgement on, or from the first read that returns it.
//! [`VisibilityDeadline`] decides when a read must show it. A run is *ok* only if every node that
//! serves clients has answered a read that is late enough, and shows all. While one lacks
//! something, the final reads are repeated.
//!
//! So there are two deadlines. A read that lacks an update which it *should* show is only
//! incomplete. A read that lacks an update which it *must* show is a violation.
//!
//! Source: Jepsen's checker `set-full`, and Maelstrom's workload `pn-counter`.

mod sum;

use std::time::Duration;

use elara_base::history::{HistoryEvent, Phase, Value, functions};
use elara_base::node::Reply;
use elara_base::primitives::ids::{NodeId, RequestId};
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_base::words::{count_of, join_list};

pub use self::sum::Sum;
use crate::recorded::Settling;
use crate::{
    Awaited, Checker, Figure, FigureValue, Property, Verdict, Violation, VisibilityDeadline, When,
};

/// The checkers need the history, the phases and the nodes' starts, and the arrival of requests.
const INTEREST: Interest = Interest::HISTORY.and(Interest::FAULTS).and(Interest::OTHER);

/// An operation that has not ended.
#[derive(Debug)]
struct Pending {
    argument: Value,
    invoked: Instant,
    /// The nodes that got it. A recorded history names none.
    nodes: SortedSet<NodeId>,
}

/// A read that was answered.
struct Read<'a> {
    answer: &'a HistoryEvent,
    invoked: Instant,
    /// The node that answered, if only one was asked.
    node: Option<NodeId>,
}

impl Read<'_> {
    fn subject(&self) -> String {
        let at = self.node.map(|node| format!(" at {node}")).unwrap_or_default();
        format!("{}'s read{at}", self.answer.actor())
    }
}

/// An event of the history that matters to a set or a counter.
enum ClientEvent<'a> {
    /// The invocation or the end of an update, with the update's argument.
    Update(Value, &'a HistoryEvent),
    Read(Read<'a>),
}

/// Pairs the events of operations, and decides which updates a read must show.
#[derive(Debug, Default)]
struct Reads {
    visibility: VisibilityDeadline,
    pending: SortedMap<RequestId, Pending>,
    /// The nodes that have answered a late read, and whether their last one was complete. `None` is
    /// a node that is not known.
    checked: SortedMap<Option<NodeId>, bool>,
    /// The real servers that have clients. Those of other kinds answer no reads.
    addressed: SortedSet<NodeId>,
    /// The nodes that have referred a client to the leader. They need not answer reads either.
    referring: SortedSet<NodeId>,
}

impl Reads {
    /// Tracks the pending operations, and the nodes that got them. Returns the event if it begins
    /// or ends an update, or answers a read. `update` is the name of the function that updates the
    /// object.
    fn observe<'a>(&mut self, update: &str, event: &'a Event) -> Option<ClientEvent<'a>> {
        let history = match &event.fact {
            Fact::History(history) => history,
            Fact::Addressed { request, to } => {
                self.addressed.insert(*to);
                self.pending.get_mut(request)?.nodes.insert(*to);
                return None;
            }
            Fact::Requested(request) => {
                self.pending.get_mut(request)?.nodes.extend(event.node);
                return None;
            }
            Fact::Replied { reply, .. } if matches!(reply.get(), Some(Reply::NotLeader(_))) => {
                self.referring.extend(event.node);
                return None;
            }
            _ => {
                self.visibility.observe(event);
                return None;
            }
        };

        let function = &*history.operation.function;
        if history.phase == Phase::Invoke {
            let argument = history.operation.value.clone();
            let pending =
                Pending { argument: argument.clone(), invoked: event.at, nodes: SortedSet::new() };
            self.pending.insert(history.request, pending);
            return (function == update).then_some(ClientEvent::Update(argument, history));
        }

        let Pending { argument, invoked, nodes } = self.pending.remove(&history.request)?;
        if function == update {
            return Some(ClientEvent::Update(argument, history));
        }

        let node = if nodes.len() == 1 { nodes.first().copied() } else { None };
        let is_read = function == functions::READ && history.phase == Phase::Ok;
        is_read.then_some(ClientEvent::Read(Read { answer: history, invoked, node }))
    }

    /// Whether a read must show what has been known since this time.
    fn must_show(&self, known: Instant, read: &Read<'_>) -> bool {
        self.visibility.must_show(known, read.answer, read.invoked)
    }

    /// Whether a read is incomplete without an update that has been known since this time.
    fn should_show(&self, known: Instant, read: &Read<'_>) -> bool {
        self.visibility.should_show(known, read.answer, read.invoked)
    }

    fn is_behind(&self) -> bool {
        self.checked.values().any(|is_complete| !is_complete)
    }

    /// The verdict if no read was a violation. It is *ok* if every node that serves clients has
    /// answered a late read (one that should show some update), and its last one was complete.
    fn verdict(&self, has_known_update: bool) -> Verdict {
        if !has_known_update {
            return Verdict::Vacuous("no update was acknowledged".into());
        }

        let late_enough = match self.visibility.stated {
            Some(Settling::AtOnce) => "after an update".to_owned(),
            _ => "in the recovery phase, with all nodes up".to_owned(),
        };
        let serves = |node: &NodeId| {
            self.visibility.served.as_ref().is_none_or(|served| served.contains(node))
                && (self.addressed.is_empty() || self.addressed.contains(node))
                && !self.referring.contains(node)
        };
        let unchecked = self
            .visibility
            .recovery
            .nodes()
            .filter(serves)
            .filter(|node| !self.checked.contains_key(&Some(*node)));
        let unchecked: Vec<String> = unchecked.map(|node| node.to_string()).collect();

        if self.checked.is_empty() {
            Verdict::Vacuous(match self.visibility.stated {
                Some(Settling::FinalReads(_)) => {
                    "no update was acknowledged in time for a final read that was answered".into()
                }
                _ => format!("no read was answered {late_enough}"),
            })
        } else if self.is_behind() {
            let when = self.visibility.limit_in_words();
            Verdict::Unknown(format!(
                "a final read lacks updates, and no read shows that it still does {when}"
            ))
        } else if unchecked.is_empty() {
            Verdict::Ok
        } else {
            let nodes = join_list(unchecked);
            Verdict::Unknown(format!("{nodes} answered no read {late_enough}"))
        }
    }
}

/// An invocation that adds an element.
#[derive(Debug)]
struct ElementAddition {
    request: RequestId,
    /// The number of the event that invoked it.
    invocation: u64,
}

/// The first answer that acknowledged or returned an element.
#[derive(Debug)]
struct ElementWitness {
    event: Event,
    request: RequestId,
}

#[derive(Debug, Default)]
struct Element {
    /// Its additions that have not failed.
    additions: Vec<ElementAddition>,
    /// The last addition that has failed.
    failed: Option<RequestId>,
    /// `None` until the element is known.
    witness: Option<ElementWitness>,
    /// The latest invocation of a read that returned it, and of one that did not.
    last_present: Option<Instant>,
    last_absent: Option<Instant>,
}

impl Element {
    /// The time that the element took to spread (Jepsen's stable latency): from when it became
    /// known to the invocation of the last read that lacked it. `None` unless a later read returned
    /// it.
    fn stable_latency(&self) -> Option<Duration> {
        let known_at = self.witness.as_ref()?.event.at;
        let is_stable = self.last_present.is_some() && self.last_absent <= self.last_present;
        is_stable.then(|| self.last_absent.unwrap_or(known_at).since(known_at))
    }

    /// Records that an addition has failed. That is a violation if an earlier answer has shown the
    /// element, and no other addition explains that answer.
    fn fail_addition(
        &mut self,
        value: &Value,
        request: RequestId,
        failure: &Event,
    ) -> Result<(), Violation> {
        let index = self.additions.iter().rposition(|addition| addition.request == request);
        self.additions.remove(index.expect("it was invoked"));
        self.failed = Some(request);

        let Some(witness) = &self.witness else { return Ok(()) };
        if self.additions.iter().any(|addition| addition.invocation <= witness.event.number) {
            return Ok(());
        }

        let message = format!("adding {value} fails, though a read has returned it");
        let violation = Violation::new(failure.at, message).because_both(&witness.event, failure);
        Err(violation.about(request).about(witness.request))
    }
}

/// Checks that a read shows only added elements, and in the end all known ones. It measures how
/// long they take to spread.
#[derive(Debug)]
pub struct Union {
    name: &'static str,
    function: &'static str,
    reads: Reads,
    elements: SortedMap<Value, Element>,
    /// The greatest number of repeated elements in one read.
    duplicates: usize,
}

impl Union {
    /// A checker named `name`, for elements that `function` adds.
    #[must_use]
    pub fn new(name: &'static str, function: &'static str, visibility: VisibilityDeadline) -> Self {
        let reads = Reads { visibility, ..Reads::default() };
        Self { name, function, reads, elements: SortedMap::new(), duplicates: 0 }
    }

    /// Checks the set that a read returns, and records whether the read was complete. `event` is
    /// its answer.
    fn check_read(&mut self, read: &Read<'_>, event: &Event) -> Result<(), Violation> {
        let returned: SortedSet<&Value> = match &read.answer.operation.value {
            Value::List(values) => values.iter().collect(),
            _ => SortedSet::new(),
        };
        let duplicates = read.answer.operation.value.elements().len() - returned.len();
        self.duplicates = self.duplicates.max(duplicates);

        let request = read.answer.request;
        let violation = |problem: String| {
            Violation::new(event.at, format!("{} {problem}", read.subject())).about(request)
        };

        // Each returned element must have been added.
        for &value in &returned {
            let (why, failed) = match self.elements.get(value) {
                None => ("which nobody had added", None),
                Some(Element { additions, failed, .. }) if additions.is_empty() => {
                    ("though adding it had failed", *failed)
                }
                Some(_) => continue,
            };
            let violation = violation(format!("returns {value}, {why}")).because(event);
            // If an addition has failed, name its request too.
            return Err(failed.into_iter().fold(violation, Violation::about));
        }

        // Each known element must be returned, once it had time to spread.
        let mut missing = Vec::new();
        let mut is_any_expected = false;
        let mut is_complete = true;
        for (value, element) in &mut self.elements {
            let known_at = element.witness.as_ref().map(|witness| witness.event.at);
            let is_due = known_at.is_some_and(|at| self.reads.must_show(at, read));
            let is_expected = known_at.is_some_and(|at| self.reads.should_show(at, read));
            is_any_expected |= is_expected;

            if returned.contains(&value) {
                element
                    .witness
                    .get_or_insert_with(|| ElementWitness { event: event.clone(), request });
                element.last_present = element.last_present.max(Some(read.invoked));
            } else {
                is_complete &= !is_expected;
                element.last_absent = element.last_absent.max(Some(read.invoked));
                if is_due && let Some(witness) = &element.witness {
                    missing.push((value, witness));
                }
            }
        }
        if is_any_expected {
            self.reads.checked.insert(read.node, is_complete);
        }

        // Report the element that has been known the longest.
        let oldest = missing.iter().min_by_key(|(_, witness)| witness.event.number);
        let Some((value, witness)) = oldest else { return Ok(()) };
        let is_read = matches!(
            &witness.event.fact,
            Fact::History(history) if history.operation.function == functions::READ
        );
        let how = if is_read { "an earlier read returned" } else { "was acknowledged" };
        let more = match missing.len() as u64 - 1 {
            0 => String::new(),
            more => format!(", and {}", count_of(more, "other value")),
        };
        let violation = violation(format!("lacks {value}, which {how}{more}"));
        Err(violation.because_both(&witness.event, event).about(witness.request))
    }
}

impl Checker for Union {
    fn property(&self) -> Property {
        let is_at_once = self.reads.visibility.stated == Some(Settling::AtOnce);
        Property::of_answers(self.name, if is_at_once { When::Always } else { When::Eventually })
    }

    fn interest(&self) -> Interest {
        INTEREST
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        match self.reads.observe(self.function, event) {
            Some(ClientEvent::Update(value, history)) => {
                let element = self.elements.entry(value.clone()).or_default();
                let request = history.request;
                match history.phase {
                    Phase::Invoke => {
                        element
                            .additions
                            .push(ElementAddition { request, invocation: event.number });
                    }
                    Phase::Fail => element.fail_addition(&value, request, event)?,
                    Phase::Ok if element.witness.is_none() => {
                        element.witness = Some(ElementWitness { event: event.clone(), request });
                    }
                    Phase::Ok | Phase::Info => {}
                }
                Ok(())
            }
            Some(ClientEvent::Read(read)) => self.check_read(&read, event),
            None => Ok(()),
        }
    }

    fn awaits(&self, _: Instant) -> Option<Awaited> {
        self.reads.is_behind().then_some(Awaited::Data)
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        self.reads.verdict(self.elements.values().any(|element| element.witness.is_some()))
    }

    fn figures(&self) -> Vec<Figure> {
        let mut latencies: Vec<_> =
            self.elements.values().filter_map(Element::stable_latency).collect();
        latencies.sort_unstable();
        let Some(&max) = latencies.last() else { return Vec::new() };

        let median = latencies[latencies.len() / 2];
        let mut figures = vec![
            Figure { name: "median-stable-latency-ns", value: FigureValue::Time(median) },
            Figure { name: "maximum-stable-latency-ns", value: FigureValue::Time(max) },
        ];
        if self.duplicates > 0 {
            let value = FigureValue::Count(self.duplicates as u64);
            figures.push(Figure { name: "duplicates-in-a-read", value });
        }
        figures
    }
}

#[cfg(test)]
mod tests;
