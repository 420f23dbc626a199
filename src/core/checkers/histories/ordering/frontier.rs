//! The operations that may take effect next.
//!
//! Answered operations are *required*; they are indexed in the order of invocation. Operations of
//! unknown outcome are *optional*: they may take effect at any time from their invocation on, or
//! never. A *line* is the position of an invocation or an answer in the history.

use elara_base::primitives::sorted::SortedMap;

use crate::histories::ordering::recording::Call;
use crate::models::NEVER;

/// The lines of the history on which an operation is invoked and answered, in this order.
pub(super) type Span = (usize, usize);

/// [`Frontier::lookahead`] returns at least this many required operations beyond those that may be
/// next, if there are enough.
const LOOKAHEAD: usize = 32;

/// The required operations that have taken effect, and those that may be next.
pub(in crate::histories) trait Frontier {
    /// Whether the search needs to try only the first of several next operations with the same key,
    /// input and answer.
    const CLASSES_ARE_INTERCHANGEABLE: bool;

    /// Starts with no operation in effect. Both lists are in the order of invocation.
    fn new(required: &[&Call], optional: &[&Call]) -> Self;

    /// The required operations that may be next, in the order in which the search should try them.
    fn next(&mut self, next: &mut Vec<u32>);

    /// The number of these optional operations (sorted) that may be next or have taken effect
    /// already. Requires an earlier call of [`Self::next`].
    fn available(&self, optional: &[u32]) -> usize;

    /// Adds a required operation to the order.
    fn place(&mut self, call: u32);

    /// Undoes the last call of [`Self::place`].
    fn undo(&mut self, call: u32);

    /// Whether a required operation has not taken effect.
    fn is_remaining(&self, call: u32) -> bool;

    /// The first required operation that has not taken effect; any index if all have.
    fn first_remaining(&self) -> u32;

    /// The next remaining required operations with their spans, and the invocation line of the
    /// first one that is left out. Empty if lines do not determine the order. Requires an earlier
    /// call of [`Self::next`].
    fn lookahead(&self) -> (Vec<(u32, Span)>, usize);

    /// The earliest line at which an optional operation may take effect.
    fn earliest_line(&self, call: u32) -> usize;

    /// A number that is lower for a required operation that should take effect earlier.
    fn deadline(&self, call: u32) -> usize;

    /// The span of each required operation; `None` if lines do not determine the order.
    fn spans(&self) -> Option<&[Span]>;

    /// Appends words that identify the set of operations in effect. Requires an earlier call of
    /// [`Self::next`].
    fn key(&self, key: &mut Vec<u64>);
}

/// Real-time order: an operation takes effect between its invocation and its answer. This is
/// linearizability.
///
/// Times are lines of the history. Intervals are closed, and all lines differ.
#[derive(Debug)]
pub(in crate::histories) struct RealTime {
    /// The lines of the invocation and the answer of each required operation.
    spans: Vec<Span>,
    earliest_line: Vec<usize>,
    /// One bit for each required operation, and at least one more that is never set.
    placed: Vec<u64>,
    /// All operations before this one have taken effect.
    base: usize,
    /// No operation from this one on has taken effect.
    limit: usize,
    /// The first answer of a remaining operation: operations invoked after it must come later.
    horizon: usize,
}

impl RealTime {
    fn is_placed(&self, call: usize) -> bool {
        self.placed[call / 64] >> (call % 64) & 1 == 1
    }
}

impl Frontier for RealTime {
    const CLASSES_ARE_INTERCHANGEABLE: bool = true;

    fn new(required: &[&Call], optional: &[&Call]) -> Self {
        let span =
            |call: &&Call| (call.line, call.answer.as_ref().map_or(NEVER, |answer| answer.line));
        Self {
            spans: required.iter().map(span).collect(),
            earliest_line: optional.iter().map(|call| call.line).collect(),
            placed: vec![0; required.len() / 64 + 1],
            base: 0,
            limit: 0,
            horizon: NEVER,
        }
    }

    /// Lists the remaining operations that were invoked before the first answer of any remaining
    /// one. An operation that was invoked after that answer must wait, so it cannot be next.
    fn next(&mut self, next: &mut Vec<u32>) {
        next.clear();
        self.horizon = NEVER;
        self.limit = self.spans.len();

        for (call, &(invoked, answered)) in self.spans.iter().enumerate().skip(self.base) {
            if invoked > self.horizon {
                self.limit = call;
                break;
            }
            if !self.is_placed(call) {
                next.push(call as u32);
                self.horizon = self.horizon.min(answered);
            }
        }

        // Try the operation with the earliest answer first.
        next.sort_unstable_by_key(|&call| {
            let (_, answered) = self.spans[call as usize];
            answered
        });
    }

    fn available(&self, optional: &[u32]) -> usize {
        optional.partition_point(|&call| self.earliest_line[call as usize] < self.horizon)
    }

    fn place(&mut self, call: u32) {
        let call = call as usize;
        self.placed[call / 64] |= 1 << (call % 64);
        // The extra bit that is never set ends this loop.
        while self.is_placed(self.base) {
            self.base += 1;
        }
    }

    fn undo(&mut self, call: u32) {
        let call = call as usize;
        self.placed[call / 64] &= !(1 << (call % 64));
        self.base = self.base.min(call);
    }

    fn is_remaining(&self, call: u32) -> bool {
        !self.is_placed(call as usize)
    }

    fn first_remaining(&self) -> u32 {
        self.base as u32
    }

    /// Takes the first remaining operations: twice as many as lie between `base` and `limit`, and
    /// `LOOKAHEAD` more.
    fn lookahead(&self) -> (Vec<(u32, Span)>, usize) {
        let remaining = (self.base..self.spans.len()).filter(|&call| !self.is_placed(call));
        let mut remaining = remaining.map(|call| (call as u32, self.spans[call]));
        let count = LOOKAHEAD + 2 * (self.limit - self.base);
        let next = remaining.by_ref().take(count).collect();
        let first_omitted = remaining.next().map_or(NEVER, |(_, (invoked, _))| invoked);
        (next, first_omitted)
    }

    fn earliest_line(&self, call: u32) -> usize {
        self.earliest_line[call as usize]
    }

    fn deadline(&self, call: u32) -> usize {
        let (_, answered) = self.spans[call as usize];
        answered
    }

    fn spans(&self) -> Option<&[Span]> {
        Some(&self.spans)
    }

    fn key(&self, key: &mut Vec<u64>) {
        // All bits before `base` are set, and none from `limit` on, so the words between suffice.
        key.push(self.base as u64);
        key.extend_from_slice(&self.placed[self.base / 64..=self.limit / 64]);
    }
}

/// Program order: each process keeps the order of its operations, whatever their times. This is
/// sequential consistency.
#[derive(Debug)]
pub(in crate::histories) struct ProgramOrder {
    /// The required operations of each process, in order.
    processes: Vec<Vec<u32>>,
    /// The number of required operations of each process that have taken effect.
    placed_counts: Vec<u32>,
    /// The process of each required operation.
    process_of: Vec<u32>,
    /// The process of each optional operation, and the number of required ones before it there.
    optional_after: Vec<(u32, u32)>,
}

impl ProgramOrder {
    /// The first remaining operation of each process that has one.
    fn next_of_each_process(&self) -> impl Iterator<Item = u32> {
        let processes = self.processes.iter().zip(&self.placed_counts);
        processes.filter_map(|(calls, &placed)| calls.get(placed as usize).copied())
    }
}

impl Frontier for ProgramOrder {
    /// Equal operations of two processes are not interchangeable, since different operations follow
    /// them.
    const CLASSES_ARE_INTERCHANGEABLE: bool = false;

    /// Numbers the processes from 0, and lists the required operations of each. An optional
    /// operation may take effect after the required ones that precede it in its process.
    fn new(required: &[&Call], optional: &[&Call]) -> Self {
        let mut process_ids: SortedMap<u64, u32> = SortedMap::new();
        let mut process_id = |call: &&Call| {
            let next_id = process_ids.len() as u32;
            *process_ids.entry(call.process).or_insert(next_id)
        };
        let process_of: Vec<u32> = required.iter().map(&mut process_id).collect();
        let optional_processes: Vec<u32> = optional.iter().map(&mut process_id).collect();

        let mut processes = vec![Vec::new(); process_ids.len()];
        for (call, process) in process_of.iter().enumerate() {
            processes[*process as usize].push(call as u32);
        }

        let after = |(call, process): (&&Call, u32)| {
            let earlier = |other: &u32| required[*other as usize].line < call.line;
            (process, processes[process as usize].partition_point(earlier) as u32)
        };
        Self {
            optional_after: optional.iter().zip(optional_processes).map(after).collect(),
            placed_counts: vec![0; processes.len()],
            processes,
            process_of,
        }
    }

    fn next(&mut self, next: &mut Vec<u32>) {
        next.clear();
        next.extend(self.next_of_each_process());
        // Real systems nearly keep the order of time, so try that first.
        next.sort_unstable();
    }

    fn available(&self, optional: &[u32]) -> usize {
        let is_next = |call: &&u32| {
            let (process, after) = self.optional_after[**call as usize];
            self.placed_counts[process as usize] >= after
        };
        optional.iter().filter(is_next).count()
    }

    fn place(&mut self, call: u32) {
        self.placed_counts[self.process_of[call as usize] as usize] += 1;
    }

    fn undo(&mut self, call: u32) {
        self.placed_counts[self.process_of[call as usize] as usize] -= 1;
    }

    fn is_remaining(&self, call: u32) -> bool {
        // The operations of a process take effect in the order of their indices.
        let process = self.process_of[call as usize] as usize;
        let next = self.processes[process].get(self.placed_counts[process] as usize);
        next.is_some_and(|next| *next <= call)
    }

    fn first_remaining(&self) -> u32 {
        self.next_of_each_process().min().unwrap_or(0)
    }

    fn lookahead(&self) -> (Vec<(u32, Span)>, usize) {
        (Vec::new(), 0)
    }

    fn earliest_line(&self, _: u32) -> usize {
        0
    }

    fn deadline(&self, call: u32) -> usize {
        call as usize
    }

    fn spans(&self) -> Option<&[Span]> {
        None
    }

    fn key(&self, key: &mut Vec<u64>) {
        key.extend(self.placed_counts.iter().copied().map(u64::from));
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value};
    use elara_base::primitives::sorted::SortedSet;

    use super::*;
    use crate::histories::ordering::recording::Recording;
    use crate::models::KeyValue;
    use crate::testing::Script;

    /// The frontier of the operations in this script, none of which has taken effect.
    fn frontier<F: Frontier>(script: &Script) -> F {
        let calls = Recording::from_history(&script.recorded(), &KeyValue::REGISTER).calls;
        F::new(&calls.iter().collect::<Vec<_>>(), &[])
    }

    fn write() -> Operation {
        Operation::new("write", 1, 1)
    }

    fn sequential(operations: u64) -> Script {
        let write = |script: Script, _| script.invoke(1, write()).ok(1, Value::Nil);
        (0..operations).fold(Script::new(), write)
    }

    fn concurrent(operations: u64) -> Script {
        let script =
            (0..operations).fold(Script::new(), |script, process| script.invoke(process, write()));
        (0..operations).fold(script, |script, process| script.ok(process, Value::Nil))
    }

    fn next(frontier: &mut impl Frontier) -> Vec<u32> {
        let mut next = Vec::new();
        frontier.next(&mut next);
        next
    }

    fn key(frontier: &mut impl Frontier) -> Vec<u64> {
        next(frontier);
        let mut key = Vec::new();
        frontier.key(&mut key);
        key
    }

    #[test]
    fn different_sets_of_operations_have_different_keys() {
        let mut keys = SortedSet::new();
        let mut frontier: RealTime = self::frontier(&sequential(200));
        assert!(keys.insert(key(&mut frontier)));
        for call in 0..200 {
            frontier.place(call);
            assert!(keys.insert(key(&mut frontier)), "{call}");
        }
        let longest = keys.iter().map(Vec::len).max();
        assert!(longest <= Some(3), "where the order is known the key is short, not {longest:?}");

        let mut keys = SortedSet::new();
        let mut frontier: RealTime = self::frontier(&concurrent(100));
        for call in 0..100 {
            frontier.place(call);
            assert!(keys.insert(key(&mut frontier)), "{call}");
            frontier.undo(call);
        }
    }

    #[test]
    fn undone_operations_remain() {
        let mut frontier: RealTime = self::frontier(&concurrent(3));
        frontier.place(0);
        frontier.place(2);
        let remaining = |frontier: &RealTime| [0, 1, 2].map(|call| frontier.is_remaining(call));
        assert_eq!((remaining(&frontier), frontier.first_remaining()), ([false, true, false], 1));

        frontier.undo(2);
        frontier.undo(0);
        assert_eq!((remaining(&frontier), frontier.first_remaining()), ([true; 3], 0));
    }

    #[test]
    fn program_order_tries_the_oldest_invocation_first() {
        // Process 1 invokes operations 0 and 2, process 2 invokes operation 1.
        let script = [1, 2, 1].into_iter().fold(Script::new(), |script, process| {
            script.invoke(process, write()).ok(process, Value::Nil)
        });
        let mut frontier: ProgramOrder = self::frontier(&script);
        let remaining = |frontier: &ProgramOrder| [0, 1, 2].map(|call| frontier.is_remaining(call));
        assert_eq!((next(&mut frontier), remaining(&frontier)), (vec![0, 1], [true; 3]));
        frontier.place(0);
        assert_eq!((next(&mut frontier), remaining(&frontier)), (vec![1, 2], [false, true, true]));
        frontier.place(2);
        assert_eq!((next(&mut frontier), remaining(&frontier)), (vec![1], [false, true, false]));
    }
}
