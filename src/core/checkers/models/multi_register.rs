//! Registers that are read and written together.

use elara_base::history::functions::TRANSACTION;
use elara_base::history::{Operation, Value};

use crate::models::{Effect, RemainingOperation, SequentialSpecification};

/// Registers with `txn`, a list of steps `["r", key, nil]` and `["w", key, value]`; all nil at
/// first. Unlike in the transaction workload `rw-register`, a value may be written repeatedly.
///
/// The state is `[initial, [[key, value], ...]]`: the value of all unwritten registers, and the
/// written registers by key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MultiRegister;

/// The written registers while a transaction takes effect.
struct Registers {
    initial: Value,
    /// The pairs `[key, value]`, sorted by key.
    written: Vec<Value>,
}

impl Registers {
    fn decode(state: &Value) -> Self {
        let [initial, written] = state.elements() else { unreachable!("the state has two parts") };
        Self { initial: initial.clone(), written: written.elements().to_vec() }
    }

    fn encode(self) -> Value {
        Value::list([self.initial, Value::list(self.written)])
    }

    fn position(&self, key: &Value) -> Result<usize, usize> {
        self.written.binary_search_by(|pair| pair.elements()[0].cmp(key))
    }

    fn get(&self, key: &Value) -> Value {
        match self.position(key) {
            Ok(position) => self.written[position].elements()[1].clone(),
            Err(_) => self.initial.clone(),
        }
    }

    fn set(&mut self, key: &Value, value: &Value) {
        let pair = Value::list([key.clone(), value.clone()]);
        match self.position(key) {
            Ok(position) => self.written[position] = pair,
            Err(position) => self.written.insert(position, pair),
        }
    }

    /// Executes a step. Returns it with the value that it read or wrote.
    fn step(&mut self, step: &Value) -> Option<Value> {
        let [function, key, value] = step.elements() else { return None };
        let value = match effect_of(function)? {
            Effect::ReadOnly => self.get(key),
            Effect::Update => {
                self.set(key, value);
                value.clone()
            }
        };
        Some(Value::list([function.clone(), key.clone(), value]))
    }
}

fn effect_of(function: &Value) -> Option<Effect> {
    match function {
        Value::Text(name) if matches!(&**name, "r" | "read") => Some(Effect::ReadOnly),
        Value::Text(name) if matches!(&**name, "w" | "write") => Some(Effect::Update),
        _ => None,
    }
}

/// The key and the value of each step of a transaction that has this effect.
fn accesses(transaction: &Value, effect: Effect) -> impl Iterator<Item = (&Value, &Value)> {
    transaction.elements().iter().filter_map(move |step| match step.elements() {
        [function, key, value] if effect_of(function) == Some(effect) => Some((key, value)),
        _ => None,
    })
}

impl SequentialSpecification for MultiRegister {
    type State = Value;

    fn initial(&self) -> Value {
        Registers { initial: Value::Nil, written: Vec::new() }.encode()
    }

    fn initial_from(&self, value: &Value) -> Option<Value> {
        Some(Registers { initial: value.clone(), written: Vec::new() }.encode())
    }

    fn effect(&self, operation: &Operation) -> Option<Effect> {
        let has_writes = accesses(&operation.value, Effect::Update).next().is_some();
        let effect = if has_writes { Effect::Update } else { Effect::ReadOnly };
        (operation.function == TRANSACTION).then_some(effect)
    }

    fn step(&self, state: &Value, operation: &Operation) -> Option<(Value, Value)> {
        let mut registers = Registers::decode(state);
        let steps = operation.value.elements().iter().map(|step| registers.step(step));
        let answer = steps.collect::<Option<Vec<Value>>>()?;
        Some((registers.encode(), Value::list(answer)))
    }

    /// Each read needs a source of its value, the state or a write, that no write must replace
    /// before the read.
    fn is_dead_end<'a>(
        &self,
        state: &Value,
        lookahead: &mut dyn FnMut() -> Vec<RemainingOperation<'a>>,
    ) -> bool {
        let registers = Registers::decode(state);
        let lookahead = lookahead();
        let mut writes = Vec::new();
        for writer in &lookahead {
            let written = accesses(&writer.operation.value, Effect::Update);
            writes.extend(written.map(|(key, value)| (key, value, writer)));
        }
        writes.sort_unstable_by_key(|&(key, ..)| key);

        let has_source = |reader: &RemainingOperation<'_>, key: &Value, value: &Value| {
            let first = writes.partition_point(|&(other, ..)| other < key);
            let of_key = writes[first..].iter().take_while(|&&(other, ..)| other == key);
            let mut earlier = of_key.clone().filter(|(.., writer)| writer.must_precede(reader));
            let mut sources = of_key.filter(|&&(_, written, _)| written == value);

            sources.any(|(.., source)| {
                let is_replaced = || earlier.clone().any(|(.., other)| source.must_precede(other));
                source.span == reader.span || (source.may_precede(reader) && !is_replaced())
            }) || (registers.get(key) == *value && earlier.next().is_none())
        };
        lookahead.iter().filter(|reader| reader.is_required).any(|reader| {
            let mut reads = accesses(reader.answer.unwrap_or(&Value::Nil), Effect::ReadOnly);
            reads.any(|(key, value)| !has_source(reader, key, value))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_see_earlier_steps_and_initial_values() {
        let step = |function: &str, key: i64, value: Value| {
            Value::list([function.into(), key.into(), value])
        };
        let steps = [step("r", 1, Value::Nil), step("w", 1, 5.into()), step("read", 1, Value::Nil)];
        let operation = Operation::new("txn", Value::Nil, Value::list(steps));
        let zero =
            MultiRegister.initial_from(&0.into()).expect("every value is a valid initial state");

        let (_, answer) = MultiRegister.step(&zero, &operation).expect("all steps are valid");
        let read = [step("r", 1, 0.into()), step("w", 1, 5.into()), step("read", 1, 5.into())];
        assert_eq!(answer, Value::list(read));

        let other = Operation::new("txn", Value::Nil, Value::list([step("append", 1, 5.into())]));
        assert_eq!(MultiRegister.step(&zero, &other), None);
    }
}
