//! Sequential specifications: the behaviour of an object when operations come one at a time. They
//! define *correct* for every checker that searches for an order of the operations in a history.
//!
//! A custom model needs three functions: the [initial](SequentialSpecification::initial) state, the
//! [effect](SequentialSpecification::effect) of an operation, and one
//! [step](SequentialSpecification::step). The defaults of the other functions fit every object
//! whose state determines its answers.
//!
//! A model that states the [required state](SequentialSpecification::required_state) of each
//! operation makes the search faster by orders of magnitude, especially with many operations of
//! unknown outcome.

mod bank;
mod counter;
mod fenced_lock;
mod key_value;
mod kv;
mod multi_register;
mod mutex;
mod queue;
mod set;

use std::fmt;
use std::hash::Hash;

pub use bank::Bank;
pub use counter::Counter;
use elara_base::history::{Operation, Value};
pub use fenced_lock::FencedLock;
pub use key_value::KeyValue;
pub use kv::Kv;
pub use multi_register::MultiRegister;
pub use mutex::Mutex;
pub use queue::Queue;
pub use set::Set;

/// Whether an operation can change an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It never changes the state. It may only reveal a state that was unknown until then.
    ReadOnly,
    /// It may change the state.
    Update,
}

/// The state that an operation needs to return its answer, or to succeed if its answer is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequiredState<T> {
    /// Any state: both the answer and the state after it are always the same.
    Any,
    /// Exactly this state; the state after it is always the same.
    Exactly(T),
    /// Neither: the answer or the state after it depends on the current state.
    Depends,
}

/// The line on which an operation of unknown outcome ends.
pub(crate) const NEVER: usize = usize::MAX;

/// An operation that [`reduce`](SequentialSpecification::reduce) has kept.
#[derive(Clone, Debug)]
pub struct KeptOperation {
    /// Its index among the operations of the history.
    pub index: usize,
    /// Its answer in the reduced history, if it is known.
    pub answer: Option<Value>,
}

/// An operation that has not taken effect yet.
#[derive(Clone, Copy, Debug)]
pub struct RemainingOperation<'a> {
    /// The operation, as it was invoked.
    pub operation: &'a Operation,
    /// Its answer, if it is known.
    pub answer: Option<&'a Value>,
    /// Whether it must take effect. If so, the lookahead of
    /// [`is_dead_end`](SequentialSpecification::is_dead_end) contains all operations that may
    /// precede it.
    pub is_required: bool,
    /// The lines of the history between which it takes effect.
    pub span: (usize, usize),
}

impl RemainingOperation<'_> {
    /// Whether this operation may take effect before the other one.
    #[must_use]
    pub fn may_precede(&self, other: &Self) -> bool {
        let (start, _) = self.span;
        let (_, other_end) = other.span;
        start < other_end && self.span != other.span
    }

    /// Whether this operation must take effect before the other one.
    #[must_use]
    pub fn must_precede(&self, other: &Self) -> bool {
        let (_, end) = self.span;
        let (other_start, _) = other.span;
        self.is_required && end < other_start
    }
}

/// A sequential object. Operations on different keys are operations on different objects.
pub trait SequentialSpecification: fmt::Debug {
    /// The state of one object.
    type State: Clone + Ord + Hash + fmt::Debug + fmt::Display;

    /// The state of an object without operations.
    fn initial(&self) -> Self::State;

    /// The state of an object that starts with this value; `None` if the model does not support
    /// that.
    fn initial_from(&self, value: &Value) -> Option<Self::State> {
        let _ = value;
        None
    }

    /// The effect that the operation can have; `None` if this model does not know the function.
    fn effect(&self, operation: &Operation) -> Option<Effect>;

    /// The state after the operation, and its answer; `None` if the operation fails in this state.
    /// An answer without information is `Nil`.
    ///
    /// If several answers are possible, this returns one of them, and the state that permits the
    /// most continuations: the search uses this state if the outcome is unknown.
    fn step(&self, state: &Self::State, operation: &Operation) -> Option<(Self::State, Value)>;

    /// The state after the operation got this answer; `None` if this model never gives that answer
    /// in this state.
    fn step_with_answer(
        &self,
        state: &Self::State,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Self::State> {
        let (next, expected) = self.step(state, operation)?;
        (expected == *answer).then_some(next)
    }

    /// The state that the operation needs for this answer, or for any answer if it is unknown. It
    /// must agree with [`step`](Self::step) and [`step_with_answer`](Self::step_with_answer).
    /// [`Depends`](RequiredState::Depends) is always correct, but slow.
    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Self::State> {
        let _ = (operation, answer);
        RequiredState::Depends
    }

    /// Whether operations whose required state is [`Depends`](RequiredState::Depends) can turn this
    /// state into the other one. `true` is always correct.
    fn may_reach(&self, state: &Self::State, goal: &Self::State) -> bool {
        let _ = (state, goal);
        true
    }

    /// Whether an object in this state can never give all the remaining answers. `lookahead` lists
    /// the next operations. `false` is always correct. If many clients change an object
    /// concurrently, early detection of dead ends saves the search from trying all orders.
    fn is_dead_end<'a>(
        &self,
        state: &Self::State,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let _ = (state, lookahead);
        false
    }

    /// A part of the history that is linearizable from the state `initial` exactly if the whole is.
    /// `history` lists all operations in the order of invocation, and the result keeps that order.
    /// `None` is always correct. The search stores each state whole, so without this its cost grows
    /// with the square of a history in which the state keeps growing.
    fn reduce<'a>(
        &self,
        initial: &Self::State,
        history: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> Option<Vec<KeptOperation>> {
        let _ = (initial, history);
        None
    }
}

/// The same object with another initial state.
#[derive(Debug)]
pub struct WithInitialState<'a> {
    /// The object.
    pub specification: &'a dyn SequentialSpecification<State = Value>,
    /// Its initial state.
    pub initial: Value,
}

impl SequentialSpecification for WithInitialState<'_> {
    type State = Value;

    fn initial(&self) -> Value {
        self.initial.clone()
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        self.specification.effect(operation)
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        self.specification.step(state, operation)
    }

    fn step_with_answer(
        &self,
        state: &Value,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Value> {
        self.specification.step_with_answer(state, operation, answer)
    }

    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Value> {
        self.specification.required_state(operation, answer)
    }

    fn may_reach(&self, state: &Value, goal: &Value) -> bool {
        self.specification.may_reach(state, goal)
    }

    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        self.specification.is_dead_end(state, lookahead)
    }

    fn reduce<'a>(
        &self,
        initial: &Value,
        history: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> Option<Vec<KeptOperation>> {
        self.specification.reduce(initial, history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A light with a switch: a model that uses all defaults.
    #[derive(Debug)]
    struct Light;

    impl SequentialSpecification for Light {
        type State = bool;

        fn initial(&self) -> bool {
            false
        }

        fn effect(&self, _operation: &Operation) -> Option<Effect> {
            Some(Effect::Update)
        }

        fn step(&self, state: &bool, _operation: &Operation) -> Option<(bool, Value)> {
            Some((!state, Value::Int((!state).into())))
        }
    }

    #[test]
    fn by_default_the_state_determines_the_answer() {
        let switch = Operation::new("switch", 1, Value::Nil);
        assert_eq!(Light.step_with_answer(&false, &switch, &1.into()), Some(true));
        assert_eq!(Light.step_with_answer(&true, &switch, &1.into()), None);
        assert_eq!(Light.required_state(&switch, Some(&1.into())), RequiredState::Depends);
        assert!(Light.may_reach(&true, &true) && Light.may_reach(&true, &false));
    }
}
