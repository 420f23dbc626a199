//! The states that remaining answers need, and whether remaining operations can still produce them
//! (rule 3 of [`ordering`](super)).
//!
//! A *required* operation has an answer, and must take effect; an *optional* one need not. A
//! *class* is all operations with the same object, input and answer. An update is *state-dependent*
//! if its result depends on the state before, as for an append.

use elara_base::primitives::sorted::SortedSet;

use crate::histories::ordering::classes::{Class, ClassId, Classes, Precondition, StateId};
use crate::models::SequentialSpecification;

/// Counts of the remaining operations.
#[derive(Debug, Default)]
pub(super) struct Reachability {
    /// For each state, how many required operations need exactly it.
    needed_by: Vec<u32>,
    /// For each state, how many operations always produce it.
    producers: Vec<u32>,
    /// For each object, how many updates produce a state that depends on the one before.
    state_dependent: Vec<u32>,
    /// For each state, the needed states that such updates may turn it into.
    reachable_goals: Vec<Vec<StateId>>,
    /// For each needed state, how many operations produce a state that such updates may turn into
    /// it; `None` if there are no state-dependent operations, or too many pairs of states to
    /// compare.
    sources: Option<Vec<u32>>,
}

/// The maximum number of pairs of states to compare.
const PAIRS_MAX: usize = 1 << 22;

impl Reachability {
    /// Starts without any remaining operation. `classes` must already contain all classes.
    pub fn new<S: SequentialSpecification + ?Sized>(classes: &Classes<'_, S>) -> Self {
        let states = classes.state_count();
        let objects = classes.object_count();
        let mut counts = Self {
            needed_by: vec![0; states],
            producers: vec![0; states],
            state_dependent: vec![0; objects],
            reachable_goals: vec![Vec::new(); states],
            sources: None,
        };

        let mut produced = SortedSet::new();
        let mut needed = SortedSet::new();
        for class in classes.all() {
            produced.extend(produced_by(class));
            if let Precondition::Exactly { before, .. } = class.precondition {
                needed.insert(before);
            }
        }

        // For each state that some operation produces, find the needed states that state-dependent
        // updates may turn it into. This compares all pairs, so it is skipped if there are too
        // many.
        let has_state_dependent =
            classes.all().any(|class| class.precondition == Precondition::Depends);
        if has_state_dependent && produced.len() * needed.len() <= PAIRS_MAX {
            for state in produced {
                let reached = needed.iter().copied().filter(|&goal| classes.may_reach(state, goal));
                counts.reachable_goals[state as usize] = reached.collect();
            }
            counts.sources = Some(vec![0; states]);
        }
        counts
    }

    /// Adds `delta` to the number of remaining required operations of this class. They count like
    /// optional ones, and in addition their states are needed.
    pub fn count_required<S: SequentialSpecification + ?Sized>(
        &mut self,
        classes: &Classes<'_, S>,
        class: ClassId,
        delta: i32,
    ) {
        if let Precondition::Exactly { before, .. } = classes.class(class).precondition {
            add(&mut self.needed_by[before as usize], delta);
        }
        self.count_optional(classes, class, delta);
    }

    /// Adds `delta` to the number of remaining optional operations of this class. They can produce
    /// states, but need none.
    pub fn count_optional<S: SequentialSpecification + ?Sized>(
        &mut self,
        classes: &Classes<'_, S>,
        class: ClassId,
        delta: i32,
    ) {
        let class = classes.class(class);
        if let Some(after) = produced_by(class) {
            add(&mut self.producers[after as usize], delta);
            if let Some(sources) = &mut self.sources {
                for &goal in &self.reachable_goals[after as usize] {
                    add(&mut sources[goal as usize], delta);
                }
            }
        } else if class.precondition == Precondition::Depends && !class.is_read_only {
            add(&mut self.state_dependent[class.object], delta);
        }
    }

    /// Whether the state is needed, but its object can never reach it from the current one.
    pub fn is_unreachable<S: SequentialSpecification + ?Sized>(
        &self,
        classes: &Classes<'_, S>,
        state: StateId,
        current: StateId,
    ) -> bool {
        let index = state as usize;
        // States found during the search are not in the counts: no answer needs exactly them.
        let is_needed = self.needed_by.get(index).is_some_and(|needed_by| *needed_by > 0);
        if !is_needed || state == current || self.producers[index] > 0 {
            return false;
        }

        // Only state-dependent updates can still reach it.
        let (object, _) = classes.state(state);
        if self.state_dependent[object] == 0 {
            return true;
        }
        let has_no_source = self.sources.as_ref().is_some_and(|sources| sources[index] == 0);
        has_no_source && !classes.may_reach(current, state)
    }

    /// Whether to look for states that a step makes unreachable, besides the one that it leaves.
    /// True if some operations depend on the state, unless there are too many pairs of states.
    pub const fn needs_lookahead(&self) -> bool {
        self.sources.is_some()
    }

    /// Whether any needed state is unreachable from the current states of the objects.
    pub fn any_is_unreachable<S: SequentialSpecification + ?Sized>(
        &self,
        classes: &Classes<'_, S>,
        current: &[StateId],
    ) -> bool {
        (0..self.needed_by.len() as StateId).any(|state| {
            let (object, _) = classes.state(state);
            self.is_unreachable(classes, state, current[object])
        })
    }
}

fn add(count: &mut u32, delta: i32) {
    *count = count.checked_add_signed(delta).expect("only remaining operations take effect");
}

/// The state that an operation always produces, unless it leaves the state as it was.
pub(super) fn produced_by(class: &Class) -> Option<StateId> {
    match class.precondition {
        Precondition::Any { after } => Some(after),
        Precondition::Exactly { before, after } => after.filter(|after| *after != before),
        Precondition::Depends => None,
    }
}

#[cfg(test)]
mod tests {
    use elara_base::history::{Operation, Value};

    use super::*;
    use crate::histories::ordering::recording::{Call, Recording};
    use crate::models::{KeyValue, Kv};
    use crate::testing::Script;

    /// Sequential operations with their answers; `None` stands for an unknown outcome.
    fn calls<S: SequentialSpecification>(
        specification: &S,
        operations: Vec<(&'static str, Value, Option<Value>)>,
    ) -> Vec<Call> {
        let script = (1..).zip(operations).fold(Script::new(), |script, (process, operation)| {
            let (function, value, answer) = operation;
            let script = script.invoke(process, Operation::new(function, 1, value));
            match answer {
                Some(answer) => script.ok(process, answer),
                None => script,
            }
        });
        Recording::from_history(&script.recorded(), specification).calls
    }

    #[test]
    fn a_needed_state_is_unreachable_if_no_remaining_operation_produces_it() {
        let write = ("write", Value::Int(1), Some(Value::Nil));
        let calls = calls(&KeyValue::REGISTER, vec![write, ("read", Value::Nil, Some(1.into()))]);
        let mut classes = Classes::new(&KeyValue::REGISTER);
        let [write, read] = [0, 1].map(|call| classes.class_of(&calls[call]));
        let nil = classes.initial()[0];
        let one = classes.step(nil, write).expect("it can always be written");

        let mut counts = Reachability::new(&classes);
        assert!(!counts.needs_lookahead(), "what a write leads to is known");
        counts.count_required(&classes, write, 1);
        assert!(!counts.any_is_unreachable(&classes, &[nil]), "nobody needs any state");

        counts.count_required(&classes, write, -1);
        counts.count_required(&classes, read, 1);
        assert!(
            counts.is_unreachable(&classes, one, nil)
                && counts.any_is_unreachable(&classes, &[nil])
        );
        assert!(!counts.is_unreachable(&classes, one, one), "it is there");

        counts.count_optional(&classes, write, 1);
        assert!(!counts.is_unreachable(&classes, one, nil), "the write is left");
        counts.count_optional(&classes, write, -1);
        assert!(counts.is_unreachable(&classes, one, nil), "the write has taken effect");
        counts.count_required(&classes, read, -1);
        assert!(!counts.is_unreachable(&classes, one, nil), "nobody needs it any more");
    }

    #[test]
    fn state_dependent_updates_reach_only_the_successors_of_a_state() {
        let operations = vec![
            ("put", "a".into(), Some(Value::Nil)),
            ("put", "b".into(), Some(Value::Nil)),
            ("append", "b".into(), None),
            ("get", Value::Nil, Some("ab".into())),
            ("get", Value::Nil, Some(Value::list([]))),
        ];
        let calls = calls(&Kv, operations);
        let mut classes = Classes::new(&Kv);
        let [a, b, append, get, wrong] = [0, 1, 2, 3, 4].map(|call| classes.class_of(&calls[call]));
        let empty = classes.initial()[0];
        let [state_a, state_b] = [a, b].map(|put| classes.step(empty, put).expect("it is a text"));
        let ab = classes.step(state_a, append).expect("it is a text");

        let mut counts = Reachability::new(&classes);
        assert!(counts.needs_lookahead());
        // An answer that is not a text is no state that an operation could produce.
        counts.count_required(&classes, wrong, 1);
        counts.count_required(&classes, get, 1);
        assert!(counts.is_unreachable(&classes, ab, empty), "there is nothing to append");
        counts.count_required(&classes, wrong, -1);

        counts.count_optional(&classes, append, 1);
        assert!(
            !counts.is_unreachable(&classes, ab, empty)
                && !counts.is_unreachable(&classes, ab, state_a)
        );
        assert!(counts.is_unreachable(&classes, ab, state_b), "a text never loses its front");

        counts.count_optional(&classes, b, 1);
        assert!(counts.is_unreachable(&classes, ab, state_b), "nor if it is put again");
        counts.count_optional(&classes, a, 1);
        assert!(
            !counts.is_unreachable(&classes, ab, state_b),
            "it may be replaced by the right front"
        );

        counts.count_optional(&classes, a, -1);
        assert!(counts.is_unreachable(&classes, ab, state_b), "it was replaced already");
        counts.count_optional(&classes, append, -1);
        assert!(counts.is_unreachable(&classes, ab, state_a), "nothing is left to append");
    }

    #[test]
    fn too_many_pairs_of_states_are_not_compared() {
        // The product of their numbers is above the limit, the sum is not.
        let many = PAIRS_MAX.isqrt() as i64 + 1;
        let put = |number: i64| ("put", Value::Int(number), None);
        let get = |number: i64| ("get", Value::Nil, Some(Value::Int(number)));
        let operations = (0..many).map(put).chain((0..many).map(get));
        let calls = calls(&Kv, operations.chain([("append", 0.into(), None)]).collect());
        let mut classes = Classes::new(&Kv);
        for call in &calls {
            classes.class_of(call);
        }
        assert!(!Reachability::new(&classes).needs_lookahead());
    }
}
