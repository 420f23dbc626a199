//! Explains why no legal order contains all operations: shows the longest one, and the operations
//! that do not fit into it.

use elara_base::history::Value;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::words::operations::result;
use elara_base::words::with_thousands_separators;

use crate::Evidence;
use crate::histories::ordering::recording::Call;
use crate::models::SequentialSpecification;

/// The maximum number of operations listed per kind.
const LISTED_MAX: usize = 8;

/// The longest legal order that a search found. Some answered operations do not fit into it.
#[derive(Debug)]
pub(in crate::histories) struct LongestOrder<'a, S: SequentialSpecification + ?Sized> {
    specification: &'a S,
    calls: &'a [Call],
    order: Vec<usize>,
    states: SortedMap<&'a Value, S::State>,
    /// Whether the search has tried all orders.
    pub is_exhaustive: bool,
}

impl<'a, S: SequentialSpecification + ?Sized> LongestOrder<'a, S> {
    /// Replays `order`, which contains indices into `calls`, to find the state of each object after
    /// it. Each object starts in the state `initial`.
    pub fn new(
        specification: &'a S,
        calls: &'a [Call],
        order: Vec<usize>,
        initial: &S::State,
    ) -> Self {
        let keys = calls.iter().map(|call| &call.operation.key);
        let mut states: SortedMap<&Value, S::State> =
            keys.map(|key| (key, initial.clone())).collect();

        for call in order.iter().map(|index| &calls[*index]) {
            let state = states.get_mut(&call.operation.key).expect("every key has a state");
            let after = match &call.answer {
                Some(answer) => {
                    specification.step_with_answer(state, &call.operation, &answer.value)
                }
                None => specification.step(state, &call.operation).map(|(after, _)| after),
            };
            *state = after.expect("the order is legal");
        }
        Self { specification, calls, order, states, is_exhaustive: false }
    }

    /// The answered operations that are not in the order.
    pub fn unplaced(&self) -> Vec<&'a Call> {
        let placed: SortedSet<usize> = self.order.iter().copied().collect();
        let calls = self.calls.iter().enumerate();
        let unplaced =
            calls.filter(|(index, call)| call.answer.is_some() && !placed.contains(index));
        unplaced.map(|(_, call)| call).collect()
    }

    /// The words that must follow "the longest" if a longer order may exist.
    pub fn qualifier(&self) -> &'static str {
        // No order contains all operations, so one that lacks a single operation is the longest.
        let is_longest = self.is_exhaustive || self.unplaced().len() == 1;
        if is_longest { "" } else { " that was found within the budget" }
    }

    /// The lines that invoked the operations of the order.
    pub fn order(&self) -> Vec<usize> {
        self.order.iter().map(|index| self.calls[*index].line).collect()
    }

    /// The evidence: the end of the order, the state there, and why the other operations do not
    /// fit. `waits_for(a, b)` returns whether `a` may only take effect after `b`.
    pub fn evidence(&self, waits_for: impl Fn(&Call, &Call) -> bool) -> Vec<Evidence> {
        let answered = self.calls.iter().filter(|call| call.answer.is_some()).count();
        let unplaced = self.unplaced();
        let placed = answered - unplaced.len();
        let ending = if self.order.len() > LISTED_MAX { "; it ends:" } else { ":" };
        let heading = format!(
            "the longest legal order{} contains {} of {} answered operations{ending}",
            self.qualifier(),
            with_thousands_separators(placed as u64),
            with_thousands_separators(answered as u64),
        );
        let mut evidence = vec![Evidence::from(heading)];

        let first = self.order.len().saturating_sub(LISTED_MAX);
        evidence.extend(self.order[first..].iter().map(|index| self.calls[*index].evidence()));

        let keys: SortedSet<&Value> = unplaced.iter().map(|call| &call.operation.key).collect();
        for key in keys.into_iter().take(LISTED_MAX) {
            let of_key = if *key == Value::Nil { String::new() } else { format!(" of key {key}") };
            evidence.push(format!("after it, the state{of_key} is {}", self.states[key]).into());
        }

        for call in unplaced.iter().take(LISTED_MAX) {
            let blocker = unplaced.iter().find(|other| waits_for(call, other));
            let text = format!("does not fit: {}: {}", describe(call), self.reason(call, blocker));
            evidence.push(Evidence::from(text).about(call.request));
        }
        if unplaced.len() > LISTED_MAX {
            evidence.push(format!("and {} more do not fit", unplaced.len() - LISTED_MAX).into());
        }

        // Operations of unknown outcome may or may not have taken effect, so show the latest too.
        let unknown: Vec<&Call> = self.calls.iter().filter(|call| call.answer.is_none()).collect();
        let (earlier, latest) = unknown.split_at(unknown.len().saturating_sub(LISTED_MAX));
        evidence.extend(latest.iter().map(|call| call.evidence()));
        if !earlier.is_empty() {
            evidence.push(
                format!("and {} more before these, whose outcome is unknown", earlier.len()).into(),
            );
        }
        evidence
    }

    /// Explains why `call` does not fit. `blocker` is an unplaced operation that must precede it.
    fn reason(&self, call: &Call, blocker: Option<&&Call>) -> String {
        if let Some(blocker) = blocker {
            return format!("it comes after {}, which does not fit", blocker.noun());
        }

        let Call { operation, answer, .. } = call;
        let answer = &answer.as_ref().expect("an operation that does not fit has an answer").value;
        let state = &self.states[&operation.key];
        if let Some(next) = self.specification.step_with_answer(state, operation, answer) {
            return format!(
                "it could come next and leave the state {next}, but the others could not follow"
            );
        }

        match self.specification.step(state, operation) {
            Some((_, expected)) => format!("its answer would be {}", result(operation, &expected)),
            None => "it would fail".to_owned(),
        }
    }
}

impl Call {
    pub fn evidence(&self) -> Evidence {
        Evidence::from(describe(self)).about(self.request)
    }
}

/// The call as a sentence, after its times unless it is from a file.
pub(in crate::histories) fn describe(call: &Call) -> String {
    match &call.answer {
        _ if call.is_from_a_file => call.sentence(),
        Some(answer) => format!("{} to {} {}", call.at, answer.at, call.sentence()),
        None => format!("{} to ? {}", call.at, call.sentence()),
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::Operation;

    use super::*;
    use crate::histories::ordering::recording::Recording;
    use crate::models::KeyValue;
    use crate::testing::Script;

    fn read(key: impl Into<Value>) -> Operation {
        Operation::new("read", key, Value::Nil)
    }

    fn evidence(script: &Script, order: Vec<usize>) -> Vec<String> {
        let calls = Recording::from_history(&script.recorded(), &KeyValue::REGISTER).calls;
        let mut longest = LongestOrder::new(&KeyValue::REGISTER, &calls, order, &Value::Nil);
        longest.is_exhaustive = true;
        longest.evidence(|_, _| false).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn evidence_lists_the_order_the_states_the_unplaced_and_the_unknown_operations() {
        let script = Script::new()
            .invoke(4, read(2))
            .ok(4, 7)
            .invoke(1, Operation::new("write", 1, 1))
            .ok(1, Value::Nil)
            .invoke(2, read(1))
            .ok(2, 5)
            .invoke(2, read(1))
            .ok(2, 6)
            .invoke(3, Operation::new("write", 1, 9));

        assert_eq!(
            evidence(&script, vec![1]),
            [
                "the longest legal order contains 1 of 4 answered operations:",
                "0.002000s to 0.003000s p1's write of 1 to key 1 is acknowledged",
                "after it, the state of key 1 is 1",
                "after it, the state of key 2 is nil",
                "does not fit: 0.000000s to 0.001000s p4's read of key 2 is answered with 7: its \
                 answer would be nil",
                "does not fit: 0.004000s to 0.005000s p2's read of key 1 is answered with 5: its \
                 answer would be 1",
                "does not fit: 0.006000s to 0.007000s p2's read of key 1 is answered with 6: its \
                 answer would be 1",
                "0.008000s to ? p3's write of 9 to key 1 has an unknown outcome",
            ]
        );

        let calls = Recording::from_history(&script.recorded(), &KeyValue::REGISTER).calls;
        assert_eq!(
            LongestOrder::new(&KeyValue::REGISTER, &calls, vec![1], &Value::Nil).order(),
            [2]
        );
    }

    /// The evidence for this many writes in order, and this many reads that do not fit.
    fn facts(placed: i64, unplaced: usize) -> Vec<String> {
        let script = (1..=placed).fold(Script::new(), |script, value| {
            script.invoke(1, Operation::new("write", Value::Nil, value)).ok(1, Value::Nil)
        });
        let script =
            (0..unplaced).fold(script, |script, _| script.invoke(1, read(Value::Nil)).ok(1, 99));
        evidence(&script, (0..placed as usize).collect())
    }

    #[test]
    fn a_long_order_and_many_unplaced_operations_are_shortened() {
        let all = facts(LISTED_MAX as i64, LISTED_MAX);
        assert!(all[0].ends_with("answered operations:"), "{all:#?}");
        assert!(all[1].contains("write of 1 is acknowledged"), "{all:#?}");
        assert_eq!(
            (&*all[LISTED_MAX + 1], all.len()),
            ("after it, the state is 8", 2 * LISTED_MAX + 2)
        );

        let part = facts(LISTED_MAX as i64 + 1, LISTED_MAX + 1);
        assert!(part[0].ends_with("answered operations; it ends:"), "{part:#?}");
        assert!(part[1].contains("write of 2 is acknowledged"), "{part:#?}");
        assert_eq!(
            (&*part[2 * LISTED_MAX + 2], part.len()),
            ("and 1 more do not fit", 2 * LISTED_MAX + 3)
        );
    }

    #[test]
    fn many_keys_and_many_unknown_operations_are_shortened() {
        let many = LISTED_MAX as i64 + 1;
        let script = (0..many).fold(Script::new(), |script, key| {
            let script = script.invoke(1, read(key)).ok(1, 99);
            script.invoke(2, Operation::new("write", key, 1)).info(2)
        });

        let facts = evidence(&script, Vec::new());
        let count = |text: &str| facts.iter().filter(|fact| fact.contains(text)).count();
        assert_eq!(
            (count("after it, the state of k"), count("unknown outcome")),
            (LISTED_MAX, LISTED_MAX)
        );
        assert_eq!((count("write of 1 to key 0"), count("and 1 more before these")), (0, 1));
    }
}
