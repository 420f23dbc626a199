//! The source of a client's operations.
//!
//! A client draws from its own stream, so that its operations do not depend on other clients. Only
//! keys that retire are shared: see `keys.rs`.
//!
//! After the faults, the recovery phase tests the system with *probes*, updates that must succeed.
//! Its *final reads* then show which updates have survived.

pub(crate) mod keys;
mod mix;
mod probes;

use std::time::Duration;

use elara_base::history::{FunctionName, HistoryEvent, Operation, Value};
use elara_base::primitives::random::Stream;

use crate::generator::keys::KeyChooser;
pub use crate::generator::mix::{Mix, MixOptions};
pub use crate::generator::probes::Probe;

/// Makes the operations of one client. A function with the signature of [`draw`](Self::draw) is a
/// generator without memory.
pub trait OperationGenerator {
    /// Draws the key and the argument of a function that was chosen by its weight.
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation;

    /// Learns from the end of an operation that was invoked with `argument`. Returns the operation
    /// that must follow it, such as the release of a lock, with the pause before it.
    ///
    /// Shrinking replaces [`draw`](Self::draw) by a script, and still calls this.
    fn learn(&mut self, _argument: &Value, _ended: &HistoryEvent) -> Option<(Duration, Operation)> {
        None
    }

    /// An operation that removes the cause of a probe's failure, such as a deposit after a refused
    /// withdrawal. The recovery phase repeats each probe until it succeeds.
    fn unblock(&mut self, _failed: &Operation, _choices: &mut Choices<'_>) -> Option<Operation> {
        None
    }

    /// An update of the same keys as `example`, with fresh values.
    #[doc(hidden)]
    fn renew(&mut self, example: &Operation, choices: &mut Choices<'_>) -> Operation {
        // Draw another call, and take only its argument.
        match self.draw(example.function, choices).value {
            Value::Nil => example.clone(),
            value => Operation { value, ..example.clone() },
        }
    }

    /// The number of keys that probes of this function should update; 0 if it only reads.
    #[doc(hidden)]
    fn probed_keys(&self, function: FunctionName, plan: &RunPlan) -> u64 {
        let is_read = Operation::new(function, Value::Nil, Value::Nil).is_read();
        if is_read { 0 } else { plan.keys.max(1) }
    }

    /// Adds the arguments that come from earlier answers, just before an invocation.
    #[doc(hidden)]
    fn complete(&mut self, _operation: &mut Operation) {}

    /// The final reads for all calls of a function that may have been drawn. Clients share them.
    #[doc(hidden)]
    fn final_reads(&self, function: FunctionName, plan: &RunPlan) -> Vec<Operation> {
        let keys = (0..plan.keys.max(1)).map(|key| plan.key(key));
        keys.flat_map(|key| Operation::new(function, key, Value::Nil).final_reads()).collect()
    }

    /// Begins a round of final operations. Returns the final reads that come from its memory.
    #[doc(hidden)]
    fn begin_final(&mut self) -> Vec<Operation> {
        Vec::new()
    }

    /// Its next final operation that depends on the answers, after its share of the final reads.
    #[doc(hidden)]
    fn next_final(&mut self) -> Option<Operation> {
        None
    }

    /// An estimate of the number of remaining [`next_final`](Self::next_final) operations, and the
    /// pause before the next one. The estimate falls while they make progress.
    #[doc(hidden)]
    fn final_operations_left(&self) -> (usize, Duration) {
        (0, Duration::ZERO)
    }
}

impl<F: Fn(FunctionName, &mut Choices<'_>) -> Operation> OperationGenerator for F {
    fn draw(&mut self, function: FunctionName, choices: &mut Choices<'_>) -> Operation {
        self(function, choices)
    }
}

/// The default generator: see [`Choices::call`].
pub(crate) fn call(function: FunctionName, choices: &mut Choices<'_>) -> Operation {
    choices.call(function)
}

/// The settings that all generators of a run share.
#[derive(Debug)]
pub struct RunPlan {
    clients: usize,
    /// The functions of all clients, with their weights.
    pub(crate) functions: Vec<(FunctionName, u32)>,
    /// The inclusive range of the argument, by function. The first entry for a function counts.
    arguments: Vec<(String, (i64, i64))>,
    /// 0 if there is only one object.
    pub(crate) keys: u64,
    pub(crate) chooser: KeyChooser,
    pub(crate) transaction_length: u64,
}

impl RunPlan {
    /// A clone of this generator for each client. They share whatever it keeps in an `Rc`.
    #[must_use]
    pub fn each(
        &self,
        generator: &(impl OperationGenerator + Clone + 'static),
    ) -> Vec<Box<dyn OperationGenerator>> {
        (0..self.clients).map(|_| Box::new(generator.clone()) as _).collect()
    }

    /// The key with this number; nil if there is only one object.
    pub(crate) const fn key(&self, number: u64) -> Value {
        if self.keys == 0 { Value::Nil } else { Value::Int(number as i64) }
    }

    /// The lowest and the highest argument of a function, if it has a range.
    pub(crate) fn range(&self, function: &str) -> Option<(i64, i64)> {
        self.arguments.iter().find(|(name, _)| name == function).map(|(_, range)| *range)
    }
}

/// The random choices for one operation.
#[derive(Debug)]
pub struct Choices<'a> {
    /// The client's own random stream.
    pub stream: &'a mut Stream,
    pub(crate) plan: &'a RunPlan,
    /// Each of `n` clients uses every `n`-th number.
    next_unique: &'a mut i64,
    /// For a probe: the number of the key that it must update, until that is drawn.
    probed_key: Option<u64>,
    is_probe: bool,
}

impl Choices<'_> {
    /// One of the keys; nil if there is only one object. The probes of the recovery phase get each
    /// key in turn.
    pub fn key(&mut self) -> Value {
        let number = self.key_number();
        self.plan.key(number)
    }

    /// The number of the probed key the first time, and otherwise a random one.
    pub(crate) fn key_number(&mut self) -> u64 {
        self.probed_key.take().unwrap_or_else(|| self.stream.below(self.plan.keys.max(1)))
    }

    /// Whether the operation is a probe of the recovery phase, which should be likely to succeed.
    #[must_use]
    pub const fn is_probe(&self) -> bool {
        self.is_probe
    }

    /// A positive number that no client of the run gets again.
    pub const fn unique(&mut self) -> i64 {
        let number = *self.next_unique;
        *self.next_unique += self.plan.clients as i64;
        number
    }

    /// A number in the range of this function's `arguments`, if it has one.
    pub fn argument(&mut self, function: FunctionName) -> Option<i64> {
        let (low, high) = self.plan.range(&function)?;
        let count = high.abs_diff(low).saturating_add(1);
        Some(low.wrapping_add_unsigned(self.stream.below(count)))
    }

    /// A call with a [`key`](Self::key) and an [`argument`](Self::argument).
    pub fn call(&mut self, function: FunctionName) -> Operation {
        let key = self.key();
        let argument = self.argument(function).map_or(Value::Nil, Value::Int);
        Operation::new(function, key, argument)
    }
}
