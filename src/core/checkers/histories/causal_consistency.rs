//! **Causal consistency**: a process that sees an effect also sees its causes.
//!
//! ```text
//! p1   |- write x 1 -|   |- write x 2 -|
//! p2                                      |- read x: 2 -|   |- write y 3 -|
//! p3        a read of y: 3, then of x: 1 is wrong           |- read y: 3 -|   |- read x: 1 -|
//! ```
//!
//! Operation A *causes* operation B if A precedes B in the same process, if B reads the value that
//! A wrote, or through a chain of these. The checker handles registers in which no value is written
//! to a key twice. Then the write behind each read is known, and the absence of *bad patterns*
//! decides the property in polynomial time (Bouajjani, Enea, Guerraoui and Hamza, *On Verifying
//! Causal Consistency*, POPL 2017, table 2):
//!
//! - `ThinAirRead`: a read of a value that was never written;
//! - `CyclicCO`: an operation that causes itself;
//! - `WriteCOInitRead`: a read of nil although a write of the key is among its causes;
//! - `WriteCORead`: a read of a value that another write among its causes has overwritten;
//! - `CyclicCF`: two processes that must have seen two writes in opposite orders. This breaks only
//!   causal *convergence*, in which all processes finally agree on one order of conflicting writes.
//!
//! A write of unknown outcome took effect if a process read its value.

use std::collections::VecDeque;

use elara_base::history::{HistoryEvent, Operation, Value};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;

use crate::histories::ordering::{Call, Failures, Recording};
use crate::models::{Effect, KeyValue, SequentialSpecification};
use crate::recorded::{Counterexample, HistoryChecker, HistoryVerdict, Losses};
use crate::registry::{AppliesTo, Build, RegistryEntry};
use crate::{Evidence, Property, Severity, Violation, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "A process that sees an effect also sees its causes.",
        severity: Severity::WrongAnswer,
        is_required: false,
        ..Property::new(NAME, When::Always)
    },
    applies_to: AppliesTo::SystemsThatPromiseIt,
    interest: Losses::INTEREST,
    source: "Ahamad et al. 1995; Bouajjani et al. 2017, table 2",
    needs: "the history",
    build: Build::Once(|_| {
        Box::new(HistoryChecker::new(|history| check(history, CausalStrength::Causal)))
    }),
};

/// The name of the checker.
pub const NAME: &str = "causal-consistency";

/// The property to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CausalStrength {
    /// No process misses a cause of an effect that it saw.
    Causal,
    /// Also, all processes can agree on one order of the writes (causal convergence).
    Convergent,
}

/// Checks a history of registers: functions `read` and `write`.
///
/// The verdict is unknown if a value is written to a key twice, if `nil` is written, or if another
/// function changes a register: then the write behind a read is ambiguous.
#[must_use]
pub fn check(history: &[HistoryEvent], strength: CausalStrength) -> HistoryVerdict {
    let Recording { calls, ignored, failures, .. } =
        Recording::from_history(history, &KeyValue::REGISTER);
    if !calls.iter().any(|call| call.effect == Effect::ReadOnly) {
        return HistoryVerdict::Vacuous(format!(
            "no read was answered; {ignored} operations with other functions were ignored"
        ));
    }

    let is_other_update = |event: &&HistoryEvent| {
        KeyValue::REGISTER.effect(&event.operation).is_none()
            && KeyValue::ALL.effect(&event.operation) == Some(Effect::Update)
    };
    if let Some(other) = history.iter().find(is_other_update) {
        let function = &other.operation.function;
        return HistoryVerdict::Unknown(format!(
            "only `read` and `write` can be checked, but the history has the function {function}"
        ));
    }

    let writers = match writers(&calls) {
        Ok(writers) => writers,
        Err(reason) => return HistoryVerdict::Unknown(reason),
    };
    match CausalOrder::new(&calls, &writers, &failures).and_then(|order| order.check(strength)) {
        Ok(()) => HistoryVerdict::Ok,
        Err(found) => HistoryVerdict::Violation(*found),
    }
}

/// The index of the call that wrote each (key, value).
type Writers<'a> = SortedMap<(&'a Value, &'a Value), usize>;

/// Indexes the writes by key and value. Fails if a read could be ambiguous.
fn writers(calls: &[Call]) -> Result<Writers<'_>, String> {
    let mut writers = Writers::new();
    for (index, call) in calls.iter().enumerate() {
        if call.effect == Effect::ReadOnly {
            continue;
        }

        let Operation { key, value, .. } = &call.operation;
        if *value == Value::Nil {
            return Err(format!("nil is written to key {key}, so a read of nil is ambiguous"));
        }

        if writers.insert((key, value), index).is_some() {
            return Err(format!(
                "{value} is written to key {key} twice, so a read of it is ambiguous"
            ));
        }
    }
    Ok(writers)
}

/// The write that a read reads from; `None` for writes and for reads of nil. Fails with
/// `ThinAirRead` if no write of that value can have taken effect.
fn writer_of(
    call: &Call,
    writers: &Writers<'_>,
    failures: &Failures,
) -> Result<Option<usize>, Box<Counterexample>> {
    let answer = match &call.answer {
        Some(answer) if call.effect == Effect::ReadOnly => &answer.value,
        _ => return Ok(None),
    };
    if *answer == Value::Nil {
        return Ok(None);
    }

    if let Some(&writer) = writers.get(&(&call.operation.key, answer)) {
        return Ok(Some(writer));
    }

    let message = format!(
        "ThinAirRead: {}, but no write of this value can have taken effect",
        call.sentence()
    );
    let found = counterexample(message, &[call], Vec::new());

    // A write of this value that was still pending could explain the read until it failed. So the
    // violation is certain only from that failure on.
    let failed_writes = failures.late.iter().filter(|(write, _)| {
        write.operation.key == call.operation.key && write.operation.value == *answer
    });
    let failure_times = failed_writes.map(|(_, failed_at)| *failed_at);
    Err(not_before(found, failure_times).into())
}

/// The position of an operation in its process.
#[derive(Clone, Copy)]
struct ProcessPosition {
    /// The index of the process, from 0.
    process: usize,
    /// The number of the operation in that process, from 1.
    number: u32,
}

/// A write that must precede another one, because a read knows both and returns the other's value.
#[derive(Clone, Copy)]
struct WriteConflict {
    earlier_write: usize,
    read: usize,
}

/// The causal order of the operations.
struct CausalOrder<'a> {
    calls: &'a [Call],
    /// The position of each operation.
    positions: Vec<ProcessPosition>,
    /// The previous operation in the same process.
    previous: Vec<Option<usize>>,
    /// The write that a read reads from.
    reads_from: Vec<Option<usize>>,
    /// The vector clock of each operation: how many operations of each process cause it, itself
    /// included.
    clocks: Vec<Vec<u32>>,
    /// The writes of each key by each process, in order.
    writes: SortedMap<(&'a Value, usize), Vec<usize>>,
}

impl<'a> CausalOrder<'a> {
    /// Fails on a read of a value that was never written, and on a cycle.
    fn new(
        calls: &'a [Call],
        writers: &Writers<'a>,
        failures: &Failures,
    ) -> Result<Self, Box<Counterexample>> {
        // The index of each process, and its operations so far.
        let mut processes: SortedMap<u64, (usize, Vec<usize>)> = SortedMap::new();
        let mut order = Self {
            calls,
            positions: Vec::new(),
            previous: Vec::new(),
            reads_from: Vec::new(),
            clocks: Vec::new(),
            writes: SortedMap::new(),
        };

        for (index, call) in calls.iter().enumerate() {
            let next_index = processes.len();
            let (process, earlier_calls) =
                processes.entry(call.process).or_insert((next_index, Vec::new()));
            order.previous.push(earlier_calls.last().copied());
            earlier_calls.push(index);
            let number = earlier_calls.len() as u32;
            order.positions.push(ProcessPosition { process: *process, number });

            order.reads_from.push(writer_of(call, writers, failures)?);
            if call.effect == Effect::Update {
                let key = (&call.operation.key, *process);
                order.writes.entry(key).or_default().push(index);
            }
        }

        order.set_clocks(processes.len())?;
        Ok(order)
    }

    /// Computes the vector clocks, in causal order.
    fn set_clocks(&mut self, processes: usize) -> Result<(), Box<Counterexample>> {
        let order = topological_order(self.calls.len(), |index| self.direct_causes(index));
        let order = order.map_err(|cycle| {
            let operations: Vec<&Call> = cycle.iter().map(|index| &self.calls[*index]).collect();
            let message = format!("CyclicCO: {} is a cause of itself", operations[0].noun());
            counterexample(message, &operations, self.explain_path(&cycle))
        })?;

        self.clocks = vec![Vec::new(); self.calls.len()];
        for index in order {
            let mut clock = vec![0; processes];
            for cause in self.direct_causes(index) {
                for (count, other) in clock.iter_mut().zip(&self.clocks[cause]) {
                    *count = (*count).max(*other);
                }
            }

            let ProcessPosition { process, number } = self.positions[index];
            clock[process] = number;
            self.clocks[index] = clock;
        }
        Ok(())
    }

    /// The previous operation of the same process, and for a read the write that it reads from.
    fn direct_causes(&self, index: usize) -> Vec<usize> {
        self.previous[index].into_iter().chain(self.reads_from[index]).collect()
    }

    /// Whether one operation causes another, directly or through a chain, by their vector clocks.
    fn is_cause(&self, cause: usize, effect: usize) -> bool {
        let ProcessPosition { process, number } = self.positions[cause];
        cause != effect && self.clocks[effect][process] >= number
    }

    /// For each process, its last write of the read's key among the causes of the read.
    fn last_writes(&self, read: usize) -> impl Iterator<Item = usize> {
        let key = &self.calls[read].operation.key;
        let clock = &self.clocks[read];
        clock.iter().enumerate().filter_map(move |(process, seen)| {
            let writes = self.writes.get(&(key, process))?;
            let end = writes.partition_point(|&write| self.positions[write].number <= *seen);
            writes[..end].last().copied()
        })
    }

    /// Looks for stale reads, and with [`CausalStrength::Convergent`] also for `CyclicCF`.
    fn check(&self, strength: CausalStrength) -> Result<(), Box<Counterexample>> {
        // For each write, the other writes that a reader of its value must have seen before it.
        let mut conflicts: Vec<Vec<WriteConflict>> = vec![Vec::new(); self.calls.len()];
        let reads =
            (0..self.calls.len()).filter(|&call| self.calls[call].effect == Effect::ReadOnly);
        for read in reads {
            for other in self.last_writes(read) {
                match self.reads_from[read] {
                    // The read returns nil, although it knows of a write.
                    None => return Err(self.stale_read(None, other, read).into()),
                    // The read returns a value that `other` has overwritten.
                    Some(write) if self.is_cause(write, other) => {
                        return Err(self.stale_read(Some(write), other, read).into());
                    }
                    // The read knows both writes and returns `write`, so `other` comes first.
                    Some(write) if write != other => {
                        conflicts[write].push(WriteConflict { earlier_write: other, read });
                    }
                    Some(_) => {}
                }
            }
        }

        match strength {
            CausalStrength::Causal => Ok(()),
            CausalStrength::Convergent => self.check_convergence(&conflicts),
        }
    }

    /// Checks that the causal order and the conflicts of each write have no cycle together.
    fn check_convergence(
        &self,
        conflicts: &[Vec<WriteConflict>],
    ) -> Result<(), Box<Counterexample>> {
        let predecessors = |index: usize| {
            let writes = conflicts[index].iter().map(|conflict| conflict.earlier_write);
            self.direct_causes(index).into_iter().chain(writes).collect()
        };
        let Err(cycle) = topological_order(self.calls.len(), predecessors) else { return Ok(()) };

        let operations: Vec<&Call> = cycle.iter().map(|index| &self.calls[*index]).collect();
        let message = format!(
            "CyclicCF: the {} processes cannot agree on one order of the writes",
            self.clocks.first().map_or(0, Vec::len)
        );
        let found = counterexample(message, &operations, self.explain_path(&cycle));

        // The reads that order the writes are not in the cycle, but they are part of the proof.
        let read_times = cycle.windows(2).filter_map(|edge| {
            conflicts[edge[1]]
                .iter()
                .filter(|conflict| conflict.earlier_write == edge[0])
                .map(|conflict| self.calls[conflict.read].last_event_at())
                .min()
        });
        Err(not_before(found, read_times).into())
    }

    /// `read` returned the value of `write` (nil if `None`), although the write `later` is among
    /// its causes.
    fn stale_read(&self, write: Option<usize>, later: usize, read: usize) -> Counterexample {
        let name = if write.is_some() { "WriteCORead" } else { "WriteCOInitRead" };
        let message = format!(
            "{name}: {}, although {} is among its causes{}",
            self.calls[read].sentence(),
            self.calls[later].noun(),
            if write.is_some() { " and overwrites this value" } else { "" }
        );

        let first = write.map(|write| self.path(write, later)).unwrap_or_default();
        let second = self.path(later, read);
        let facts = [self.explain_path(&first), self.explain_path(&second)].concat();

        let indices = write.into_iter().chain([later, read]);
        let operations: Vec<&Call> = indices.map(|index| &self.calls[index]).collect();
        counterexample(message, &operations, facts)
    }

    /// A shortest chain of causes from one operation to another that it causes.
    fn path(&self, from: usize, to: usize) -> Vec<usize> {
        // Search breadth-first, backwards from `to`.
        let mut next: SortedMap<usize, usize> = SortedMap::new();
        let mut queue = VecDeque::from([to]);
        while let Some(index) = queue.pop_front() {
            for cause in self.direct_causes(index) {
                if cause != to && !next.contains_key(&cause) {
                    next.insert(cause, index);
                    queue.push_back(cause);
                }
            }
        }

        let mut path = vec![from];
        while let Some(index) = path.last().and_then(|last| next.get(last)) {
            path.push(*index);
        }
        path
    }

    /// Explains why each operation of a chain precedes the next.
    fn explain_path(&self, path: &[usize]) -> Vec<String> {
        let pairs = path.windows(2).map(|pair| (pair[0], pair[1]));
        let step = |(cause, effect): (usize, usize)| {
            let [first, second] = [cause, effect].map(|index| self.calls[index].noun());
            if self.reads_from[effect] == Some(cause) {
                format!("{second} reads what {first} wrote")
            } else if self.previous[effect] == Some(cause) {
                format!("{second} comes after {first} in its process")
            } else {
                format!(
                    "{first} must come before {second}: a process that knows both reads the value \
                     of the second"
                )
            }
        };
        pairs.map(step).collect()
    }
}

/// The violation that these calls prove, dated at their last event. `facts` are sentences about
/// the order of the calls.
fn counterexample(message: String, calls: &[&Call], facts: Vec<String>) -> Counterexample {
    let at = calls
        .iter()
        .map(|call| call.last_event_at())
        .max()
        .expect("a violation involves operations");
    let evidence =
        calls.iter().map(|call| call.evidence()).chain(facts.into_iter().map(Evidence::from));
    let operations = calls.iter().map(|call| call.line).collect();
    Counterexample::new(Violation::new(at, message).because_all(evidence), operations)
}

/// Dates the violation no earlier than these times.
fn not_before(mut found: Counterexample, times: impl Iterator<Item = Instant>) -> Counterexample {
    found.violation.at = times.fold(found.violation.at, Ord::max);
    found
}

/// Sorts the indices below `count` so that each comes after its predecessors. The error is a cycle
/// that begins and ends with the same index.
fn topological_order(
    count: usize,
    predecessors: impl Fn(usize) -> Vec<usize>,
) -> Result<Vec<usize>, Vec<usize>> {
    let mut successors: Vec<Vec<usize>> = vec![Vec::new(); count];
    let mut in_degree = vec![0; count];
    for (index, in_degree) in in_degree.iter_mut().enumerate() {
        for earlier in predecessors(index) {
            successors[earlier].push(index);
            *in_degree += 1;
        }
    }

    // Kahn's algorithm. The end of `order`, from `next` on, is the queue.
    let mut order: Vec<usize> = (0..count).filter(|&index| in_degree[index] == 0).collect();
    let mut next = 0;
    while let Some(&index) = order.get(next) {
        next += 1;
        for &later in &successors[index] {
            in_degree[later] -= 1;
            if in_degree[later] == 0 {
                order.push(later);
            }
        }
    }
    let Some(stuck) = (0..count).find(|&index| in_degree[index] > 0) else { return Ok(order) };

    // Each remaining index has a remaining predecessor, so following them leads into a cycle.
    let mut path = vec![stuck];
    loop {
        let last = *path.last().expect("the path is not empty");
        let earlier = predecessors(last).into_iter().find(|&index| in_degree[index] > 0);
        let earlier = earlier.expect("a remaining index has a remaining predecessor");

        if let Some(start) = path.iter().position(|&index| index == earlier) {
            let mut cycle = path.split_off(start);
            cycle.push(earlier);
            cycle.reverse();
            return Err(cycle);
        }
        path.push(earlier);
    }
}

#[cfg(test)]
mod cross_check;
#[cfg(test)]
mod tests;
