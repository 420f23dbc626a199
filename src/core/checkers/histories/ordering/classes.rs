//! Interns operations and states. Operations with the same input and the same answer are one
//! *class*. Each step of the specification is computed once and cached.

use std::hash::{Hash, Hasher};

use elara_base::history::{Operation, Value};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::SortedMap;

use crate::hash_index::HashIndex;
use crate::histories::ordering::recording::Call;
use crate::models::{Effect, RemainingOperation, RequiredState, SequentialSpecification};

/// States of different objects have different ids.
pub(super) type StateId = u32;
pub(super) type ClassId = u32;

/// The size of one in this many states is measured, and counts for them all.
const SAMPLE_INTERVAL: u64 = 64;

/// Estimates the memory of a value from the bytes that it hashes.
#[derive(Default)]
struct Size(u64);

impl Hasher for Size {
    fn write(&mut self, bytes: &[u8]) {
        // A number in a list hashes 16 bytes, and takes 24.
        self.0 += bytes.len() as u64 * 3 / 2;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// [`RequiredState`] with interned states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Precondition {
    /// Any state; the operation always produces `after`.
    Any { after: StateId },
    /// Exactly `before`, which becomes `after`; `None` if the operation can never take effect.
    Exactly { before: StateId, after: Option<StateId> },
    /// The answer or the new state depends on the current state, so the specification must compute
    /// each step.
    Depends,
}

/// Operations with the same object, the same input and the same answer, or none.
#[derive(Clone, Debug)]
pub(super) struct Class {
    pub operation: Operation,
    pub answer: Option<Value>,
    pub object: usize,
    pub is_read_only: bool,
    pub precondition: Precondition,
}

/// The arguments and the result of one call of [`Classes::step`].
#[derive(Debug)]
struct CachedStep {
    before: StateId,
    class: ClassId,
    after: Option<StateId>,
}

/// All classes and states of a search.
#[derive(Debug)]
pub(super) struct Classes<'a, S: SequentialSpecification + ?Sized> {
    specification: &'a S,
    objects: SortedMap<Value, usize>,
    items: Vec<Class>,
    class_index: HashIndex,
    /// The object and the value of each state, by id.
    states: Vec<(usize, S::State)>,
    state_index: HashIndex,
    /// The estimated memory of the states, in bytes.
    pub state_bytes: u64,
    steps: Vec<CachedStep>,
    step_index: HashIndex,
}

impl<'a, S: SequentialSpecification + ?Sized> Classes<'a, S> {
    pub fn new(specification: &'a S) -> Self {
        Self {
            specification,
            objects: SortedMap::new(),
            items: Vec::new(),
            class_index: HashIndex::default(),
            states: Vec::new(),
            state_index: HashIndex::default(),
            state_bytes: 0,
            steps: Vec::new(),
            step_index: HashIndex::default(),
        }
    }

    /// The class of the call, which is added if it is new.
    pub fn class_of(&mut self, call: &Call) -> ClassId {
        let answer = call.answer.as_ref().map(|answer| &answer.value);
        let hash = Digest::of(&(&call.operation, answer));
        let existing = self.class_index.find(hash, |class| {
            let existing = &self.items[class as usize];
            existing.operation == call.operation && existing.answer.as_ref() == answer
        });
        if let Some(class) = existing {
            return class;
        }

        let operation = call.operation.clone();
        let answer = answer.cloned();
        let next_object = self.objects.len();
        let object = *self.objects.entry(operation.key.clone()).or_insert(next_object);
        let precondition = self.precondition(object, &operation, answer.as_ref());
        let is_read_only = call.effect == Effect::ReadOnly;

        let class = self.items.len() as ClassId;
        self.items.push(Class { operation, answer, object, is_read_only, precondition });
        self.class_index.insert(hash, class);
        class
    }

    /// Asks the specification which state an operation needs for this answer, and precomputes the
    /// state after it where that is always the same.
    fn precondition(
        &mut self,
        object: usize,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> Precondition {
        let apply = |state: &S::State| self.apply(state, operation, answer);
        match self.specification.required_state(operation, answer) {
            // The operation ignores the state, as a write does, so any state gives its result.
            RequiredState::Any => match apply(&self.specification.initial()) {
                Some(after) => Precondition::Any { after: self.intern_state(object, after) },
                None => Precondition::Depends,
            },
            RequiredState::Exactly(state) => {
                let after = apply(&state).map(|after| self.intern_state(object, after));
                Precondition::Exactly { before: self.intern_state(object, state), after }
            }
            RequiredState::Depends => Precondition::Depends,
        }
    }

    /// The state after an operation; `None` if it cannot take effect in `state`, or would give
    /// another answer. Without an `answer`, any answer will do.
    fn apply(
        &self,
        state: &S::State,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> Option<S::State> {
        match answer {
            Some(answer) => self.specification.step_with_answer(state, operation, answer),
            None => self.specification.step(state, operation).map(|(state, _)| state),
        }
    }

    /// The initial state of each object.
    pub fn initial(&mut self) -> Vec<StateId> {
        let objects = 0..self.objects.len();
        objects.map(|object| self.intern_state(object, self.specification.initial())).collect()
    }

    /// The id of this state of an object. A new state gets the next id.
    pub fn intern_state(&mut self, object: usize, state: S::State) -> StateId {
        let hash = Digest::of(&(object, &state));
        let existing = self.state_index.find(hash, |id| {
            let (other, existing) = &self.states[id as usize];
            *other == object && *existing == state
        });

        existing.unwrap_or_else(|| {
            let id = self.states.len() as StateId;
            if u64::from(id) % SAMPLE_INTERVAL == SAMPLE_INTERVAL - 1 {
                let mut size = Size::default();
                state.hash(&mut size);
                self.state_bytes += SAMPLE_INTERVAL * size.finish();
            }
            self.states.push((object, state));
            self.state_index.insert(hash, id);
            id
        })
    }

    /// The state after an operation of this class; `None` if it cannot take effect in this state.
    pub fn step(&mut self, state: StateId, class: ClassId) -> Option<StateId> {
        match self.items[class as usize].precondition {
            Precondition::Any { after } => return Some(after),
            Precondition::Exactly { before, after } if before == state => return after,
            Precondition::Exactly { .. } => return None,
            Precondition::Depends => {}
        }

        // The result depends on the state. Look it up in the cache, or else compute and cache it.
        let hash = Digest::of(&(u64::from(state) << 32 | u64::from(class)));
        let existing = self.step_index.find(hash, |step| {
            let cached = &self.steps[step as usize];
            cached.before == state && cached.class == class
        });
        if let Some(step) = existing {
            return self.steps[step as usize].after;
        }

        let Class { operation, answer, object, .. } = &self.items[class as usize];
        let object = *object;
        let (_, before) = self.state(state);
        let after = self.apply(before, operation, answer.as_ref());
        let after = after.map(|after| self.intern_state(object, after));

        self.step_index.insert(hash, self.steps.len() as u32);
        self.steps.push(CachedStep { before: state, class, after });
        after
    }

    pub fn class(&self, class: ClassId) -> &Class {
        &self.items[class as usize]
    }

    pub fn all(&self) -> impl Iterator<Item = &Class> {
        self.items.iter()
    }

    /// Whether state-dependent operations may turn the first state into the second.
    pub fn may_reach(&self, state: StateId, goal: StateId) -> bool {
        let (object, state) = self.state(state);
        let (goal_object, goal) = self.state(goal);
        object == goal_object && self.specification.may_reach(state, goal)
    }

    /// Whether an object in this state can never give all the remaining answers.
    pub fn is_dead_end<'b>(
        &self,
        state: StateId,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'b>>,
    ) -> bool {
        let (_, state) = self.state(state);
        self.specification.is_dead_end(state, lookahead)
    }

    pub fn object_count(&self) -> usize {
        self.objects.len()
    }

    pub fn state_count(&self) -> usize {
        self.states.len()
    }

    /// The index of the object that has this state, and the state's value.
    pub fn state(&self, state: StateId) -> (usize, &S::State) {
        let (object, state) = &self.states[state as usize];
        (*object, state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histories::ordering::recording::Recording;
    use crate::models::Kv;
    use crate::testing::Script;

    fn append(key: i64) -> Operation {
        Operation::new("append", key, "x")
    }

    #[test]
    fn operations_with_the_same_input_and_answer_are_one_class() {
        let script = Script::new().invoke(1, append(1)).invoke(2, append(1));
        let script = script.invoke(3, append(1)).ok(3, Value::Nil).invoke(4, append(2));
        let calls = Recording::from_history(&script.recorded(), &Kv).calls;
        let mut classes = Classes::new(&Kv);
        let numbers: Vec<ClassId> = calls.iter().map(|call| classes.class_of(call)).collect();
        assert_eq!(numbers, [0, 0, 1, 2]);
    }

    #[test]
    fn each_step_is_computed_once() {
        let calls =
            Recording::from_history(&Script::new().invoke(1, append(1)).recorded(), &Kv).calls;
        let mut classes = Classes::new(&Kv);
        let append = classes.class_of(&calls[0]);
        let empty = classes.initial()[0];

        for _ in 0..3 {
            let x = classes.step(empty, append).expect("it is a text");
            let xx = classes.step(x, append).expect("it is a text");
            assert_eq!(*classes.state(xx).1, Value::from("xx"));
        }
        assert_eq!(classes.steps.len(), 2);
    }

    #[test]
    fn states_with_similar_hashes_are_distinguished() {
        // The table keeps half of each hash; some of these states agree in it.
        let mut classes = Classes::new(&Kv);
        let numbers = (0..150_000).map(|state| classes.intern_state(0, Value::Int(state)));
        assert!(numbers.eq(0..150_000));
    }

    #[test]
    fn states_of_different_objects_never_follow_each_other() {
        let mut classes = Classes::new(&Kv);
        let [x, xy, y, other] = [(0, "x"), (0, "xy"), (0, "y"), (1, "xy")]
            .map(|(object, text)| classes.intern_state(object, text.into()));
        assert!(classes.may_reach(x, xy));
        assert!(!classes.may_reach(y, xy) && !classes.may_reach(x, other));
    }
}
