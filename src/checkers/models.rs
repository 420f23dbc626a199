//! Sequential specifications: the behaviour of an object when operations come one at a time. They define *correct* for every
//! checker that searches for an order of the operations in a history.
//!
//! A custom model needs three functions: the [initial](SequentialSpecification::initial) state, the
//! [effect](SequentialSpecification::effect) of an operation, and one [step](SequentialSpecification::step). The defaults of the
//! other functions fit every object whose state determines its answers.
//!
//! A model that states the [required state](SequentialSpecification::required_state) of each operation makes the search faster
//! by orders of magnitude, especially with many operations of unknown outcome.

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
    /// It never changes the state.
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

/// An operation that has not taken effect yet.
#[derive(Clone, Copy, Debug)]
pub struct RemainingOperation<'a> {
    /// The operation, as it was invoked.
    pub operation: &'a Operation,
    /// Its answer, if it is known.
    pub answer: Option<&'a Value>,
    /// Whether it must take effect. If so, the lookahead of [`is_dead_end`](SequentialSpecification::is_dead_end) contains all
    /// operations that may precede it.
    pub is_required: bool,
    /// The lines of the history between which it takes effect.
    pub span: (usize, usize),
}

impl RemainingOperation<'_> {
    /// Whether this operation may take effect before the other one.
    #[must_use]
    pub fn may_precede(&self, other: &Self) -> bool {
        self.span.0 < other.span.1 && self.span != other.span
    }

    /// Whether this operation must take effect before the other one.
    #[must_use]
    pub fn must_precede(&self, other: &Self) -> bool {
        self.is_required && self.span.1 < other.span.0
    }
}

/// A sequential object. Operations on different keys are operations on different objects.
pub trait SequentialSpecification: fmt::Debug {
    /// The state of one object.
    type State: Clone + Ord + Hash + fmt::Debug + fmt::Display;

    /// The state of an object without operations.
    fn initial(&self) -> Self::State;

    /// The state of an object that starts with this value; `None` if the model does not support that.
    fn initial_from(&self, value: &Value) -> Option<Self::State> {
        let _ = value;
        None
    }

    /// The effect that the operation can have; `None` if this model does not know the function.
    fn effect(&self, operation: &Operation) -> Option<Effect>;

    /// The state after the operation, and its answer; `None` if the operation fails in this state. An answer without information
    /// is `Nil`.
    ///
    /// If several answers are possible, this returns one of them, and the state that permits the most continuations: the search
    /// uses this state if the outcome is unknown.
    fn step(&self, state: &Self::State, operation: &Operation) -> Option<(Self::State, Value)>;

    /// The state after the operation got this answer; `None` if this model never gives that answer in this state.
    fn step_with_answer(
        &self,
        state: &Self::State,
        operation: &Operation,
        answer: &Value,
    ) -> Option<Self::State> {
        let (next, expected) = self.step(state, operation)?;
        (expected == *answer).then_some(next)
    }

    /// The state that the operation needs for this answer, or for any answer if it is unknown. It must agree with
    /// [`step`](Self::step) and [`step_with_answer`](Self::step_with_answer).
    /// [`Depends`](RequiredState::Depends) is always correct, but slow.
    fn required_state(
        &self,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> RequiredState<Self::State> {
        let _ = (operation, answer);
        RequiredState::Depends
    }

    /// Whether operations whose required state is [`Depends`](RequiredState::Depends) can turn this state into the other one.
    /// `true` is always correct.
    fn may_reach(&self, state: &Self::State, goal: &Self::State) -> bool {
        let _ = (state, goal);
        true
    }

    /// Whether an object in this state can never give all the remaining answers. `lookahead` lists the next operations.
    /// `false` is always correct. If many clients change an object concurrently, early detection of dead ends saves the search
    /// from trying all orders.
    fn is_dead_end<'a>(
        &self,
        state: &Self::State,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let _ = (state, lookahead);
        false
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
}

/// A model for checking histories.
#[derive(Clone, Copy, Debug)]
pub struct ModelEntry {
    /// The model's name, in kebab-case.
    pub name: &'static str,
    /// The object, in one sentence.
    pub about: &'static str,
    /// Whether a history may have many of these objects, each with a key.
    pub has_keys: bool,
    /// Its functions, each with a description of its value and its answer.
    pub functions: &'static [(&'static str, &'static str)],
    /// The sequential object.
    pub specification: &'static dyn SequentialSpecification<State = Value>,
}

/// All models for recorded histories.
///
/// With several independent objects, each operation names its key. An answer is compared only if the function's description says
/// what the operation is answered with.
pub const MODELS: &[ModelEntry] = &[
    ModelEntry {
        name: "register",
        about: "A value that is read and written; nil until it is written.",
        has_keys: true,
        functions: &[("read", "nil; answered with the value"), ("write", "the value")],
        specification: &KeyValue::REGISTER,
    },
    ModelEntry {
        name: "cas-register",
        about: "A register with compare-and-set.",
        has_keys: true,
        functions: &[
            ("read", "nil; answered with the value"),
            ("write", "the value"),
            ("cas", "[from, to]; fails if the value is not `from`"),
        ],
        specification: &KeyValue::CAS_REGISTER,
    },
    ModelEntry {
        name: "kv",
        about: "A string that is read, replaced and appended to; empty until it is written.",
        has_keys: true,
        functions: &[
            ("get", "nil; answered with the string, or nil if it is empty"),
            ("put", "the string"),
            ("append", "the string to append"),
        ],
        specification: &Kv,
    },
    ModelEntry {
        name: "key-value",
        about: "The object of elara's own systems: a value to read, write, increment and append to; nil until it is written.",
        has_keys: true,
        functions: &[
            ("read", "nil; answered with the value"),
            ("write", "the value"),
            ("cas", "[from, to]; fails if the value is not `from`"),
            ("delete", "nil"),
            ("increment", "the number to add; answered with the new number, or nil"),
            ("append", "the element; answered with the new list, or nil"),
        ],
        specification: &KeyValue::ALL,
    },
    ModelEntry {
        name: "multi-register",
        about: "Registers that are read and written together; nil until they are written.",
        has_keys: false,
        functions: &[(
            "txn",
            "a list of [\"r\", key, nil] and [\"w\", key, value]; answered with the values that were read",
        )],
        specification: &MultiRegister,
    },
    ModelEntry {
        name: "bank",
        about: "Accounts between which money is moved; the first read shows their balances.",
        has_keys: false,
        functions: &[
            ("read", "nil; answered with a map of accounts and balances"),
            ("balances", "the accounts; answered like `read`"),
            ("transfer", "a map of `from`, `to` and `amount`, or [from, to, amount]"),
        ],
        specification: &Bank,
    },
    ModelEntry {
        name: "counter",
        about: "A number that is added to and read; 0 at first.",
        has_keys: true,
        functions: &[
            ("read", "nil; answered with the number"),
            ("add", "the number to add, possibly negative; the answer is ignored"),
            ("increment", "the number to add, nil for 1; answered with the new number, or nil"),
        ],
        specification: &Counter,
    },
    ModelEntry {
        name: "set",
        about: "A set of values; empty at first.",
        has_keys: true,
        functions: &[
            ("add", "the element"),
            ("remove", "the element, which need not be there"),
            ("read", "nil; answered with the list of elements, in any order"),
        ],
        specification: &Set,
    },
    ModelEntry {
        name: "queue",
        about: "A queue, first in, first out; empty at first.",
        has_keys: true,
        functions: &[
            ("enqueue", "the element"),
            ("dequeue", "nil; answered with the element, or nil if the queue is empty"),
        ],
        specification: &Queue,
    },
    ModelEntry {
        name: "mutex",
        about: "A lock that is held by at most one owner; free at first.",
        has_keys: true,
        functions: &[
            ("acquire", "the owner, or nil if owners are not distinguished"),
            ("release", "the owner, which must hold the lock, or nil for the current owner"),
        ],
        specification: &Mutex,
    },
    ModelEntry {
        name: "fenced-lock",
        about: "A lock that numbers its holders with growing fencing tokens; free at first.",
        has_keys: true,
        functions: &[
            ("acquire", "anything; answered with the token, above 0 and above all earlier ones"),
            ("release", "the token, which must hold the lock, or nil for the current one"),
        ],
        specification: &FencedLock,
    },
];

/// The model with this name.
#[must_use]
pub fn model(name: &str) -> Option<&'static ModelEntry> {
    MODELS.iter().find(|entry| entry.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn models_are_listed_once_and_know_their_functions() {
        for (index, entry) in MODELS.iter().enumerate() {
            assert!(MODELS[..index].iter().all(|other| other.name != entry.name), "{}", entry.name);
            assert!(entry.about.ends_with('.'), "{}: a sentence", entry.name);
            for (function, _) in entry.functions {
                let operation = Operation::new(function, Value::Nil, Value::Nil);
                assert!(entry.specification.effect(&operation).is_some(), "{function}");
            }
            let other = Operation::new("no-such-function", Value::Nil, Value::Nil);
            assert_eq!(entry.specification.effect(&other), None);
            assert_eq!(model(entry.name).map(|found| found.about), Some(entry.about));
        }
        assert!(model("no-such-model").is_none());
    }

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
