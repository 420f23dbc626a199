//! Draws the operations of a client from its own stream, so that they do not depend on other clients. Only keys that retire are
//! shared: see `keys.rs`.

pub(super) mod keys;
pub(crate) mod logs;
mod transactions;

use std::borrow::Cow;
use std::time::Duration;

use elara_base::history::{Operation, Value, functions};
use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::ids::ClientId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::{SortedMap, SortedSet};

use crate::client::final_reads::{final_reads, read_in_transaction};
use crate::client::generator::keys::KeyChooser;
use crate::client::generator::logs::LogPositions;
use crate::client::generator::transactions::write_in_transaction;
use crate::client::workload::{TRANSACTION_LENGTH, Workload};

#[derive(Clone, Debug)]
pub struct OperationGenerator {
    operations: Vec<(Cow<'static, str>, u64)>,
    total_weight: u64,
    arguments: Vec<(String, (i64, i64))>,
    keys: u64,
    has_keys: bool,
    chooser: KeyChooser,
    transaction_length: u64,
    /// The first key of each key range (registers, counters, lists) that some client writes. Reads pick among them.
    key_ranges: Vec<u64>,
    think: Distribution,
    /// The next value to write. Each of `n` clients uses every `n`-th number, so that written values are unique.
    next_value: i64,
    clients: i64,
    /// The last value that the client saw at a register, for its compare-and-set.
    last_seen: SortedMap<Value, Value>,
    pub(crate) logs: LogPositions,
}

impl OperationGenerator {
    pub(super) fn new(
        id: ClientId,
        operations: &[(String, u32)],
        workload: &Workload,
        chooser: KeyChooser,
    ) -> Self {
        let operations: Vec<_> = operations
            .iter()
            .map(|(function, weight)| (Cow::Owned(function.clone()), u64::from(*weight)))
            .collect();
        Self {
            total_weight: operations.iter().map(|(_, weight)| weight).sum(),
            operations,
            arguments: workload.arguments.clone(),
            keys: workload.keys.max(1),
            has_keys: workload.keys > 0,
            chooser,
            transaction_length: workload.transaction_length.unwrap_or(TRANSACTION_LENGTH),
            key_ranges: written_key_ranges(workload),
            think: workload.think,
            next_value: i64::from(id.0) + 1,
            clients: workload.clients.iter().map(|group| i64::from(group.count)).sum(),
            last_seen: SortedMap::new(),
            logs: LogPositions::new(workload),
        }
    }

    pub(super) fn think_time(&self, stream: &mut Stream) -> Duration {
        self.think.draw(stream)
    }

    pub(super) fn next_operation(&mut self, stream: &mut Stream) -> Operation {
        let function = self.pick_function(stream);
        if let Some(write) = write_in_transaction(&function) {
            return self.transaction(write, stream);
        }
        if let Some(operation) = self.log_operation(&function, stream) {
            return operation;
        }
        match &*function {
            functions::TRANSFER => return self.transfer(stream),
            functions::BALANCES => return self.balances(),
            _ => {}
        }
        let key = stream.below(self.keys);
        let range_start = match &self.key_ranges[..] {
            _ if !functions::is_read(&function) => first_key(&function, self.keys),
            [only] => *only,
            several => *stream.pick(several).expect("`key_ranges` is never empty"),
        };
        let key = if self.has_keys { Value::Int((range_start + key) as i64) } else { Value::Nil };
        let value = match &*function {
            functions::WRITE | functions::APPEND => self.fresh_value(),
            functions::INCREMENT => Value::Int(1),
            functions::CAS => {
                let seen = self.last_seen.get(&key).filter(|value| **value != Value::Nil).cloned();
                let stated = self.arguments.iter().find(|(name, _)| name == functions::CAS);
                let expected = seen.or(stated.map(|(_, range)| range.0.into())).unwrap_or_default();
                Value::list([expected, self.fresh_value()])
            }
            custom => match self.arguments.iter().find(|(name, _)| name == custom) {
                Some(&(_, (low, high))) => {
                    let offset = stream.below(high.abs_diff(low).saturating_add(1));
                    Value::Int(low.wrapping_add_unsigned(offset))
                }
                // As in Maelstrom they begin with 0, which some programs take for "no value".
                None if [functions::BROADCAST, functions::ADD_ELEMENT].contains(&custom) => {
                    Value::Int(self.fresh_value().as_int().expect("it is a number") - 1)
                }
                None => Value::Nil,
            },
        };
        Operation { function, key, value }
    }

    fn pick_function(&self, stream: &mut Stream) -> Cow<'static, str> {
        let mut draw = stream.below(self.total_weight.max(1));
        for (function, weight) in &self.operations {
            if draw < *weight {
                return function.clone();
            }
            draw -= weight;
        }
        Cow::Borrowed(functions::READ)
    }

    fn fresh_value(&mut self) -> Value {
        let value = Value::Int(self.next_value);
        self.next_value += self.clients;
        value
    }

    /// Remembers what the client learned about a register.
    pub(super) fn learn(&mut self, operation: &Operation, result: &Value) {
        let value = match (&*operation.function, &operation.value) {
            (functions::READ, _) => result.clone(),
            (functions::WRITE, value) => value.clone(),
            (functions::CAS, Value::List(values)) => values[1].clone(),
            (functions::DELETE, _) => Value::Nil,
            _ => return,
        };
        self.last_seen.insert(operation.key.clone(), value);
    }

    /// Reads of all keys that the operations use, possibly with duplicates.
    pub fn final_reads(&self) -> Vec<Operation> {
        let mut reads = Vec::new();
        for (function, _) in &self.operations {
            if [functions::TRANSFER, functions::BALANCES].contains(&&**function) {
                reads.push(self.balances());
                continue;
            }
            if write_in_transaction(function).is_some() {
                reads.extend(self.chooser.used().into_iter().map(read_in_transaction));
                continue;
            }
            for offset in 0..self.keys {
                let key = Value::Int((first_key(function, self.keys) + offset) as i64);
                reads.extend(final_reads(&Operation {
                    function: function.clone(),
                    key,
                    value: Value::Nil,
                }));
            }
        }
        reads
    }
}

/// The first key of each range that the workload writes; the registers' range if it writes nothing.
fn written_key_ranges(workload: &Workload) -> Vec<u64> {
    let functions = workload.clients.iter().flat_map(|group| workload.operations_of(group));
    let updates = functions.filter(|(function, weight)| {
        *weight > 0 && functions::is_about_a_key(function) && !functions::is_read(function)
    });
    let ranges: SortedSet<u64> =
        updates.map(|(function, _)| first_key(function, workload.keys)).collect();
    if ranges.is_empty() { vec![0] } else { ranges.into_iter().collect() }
}

/// Registers, counters and lists have separate keys: a write to a counter would hide lost increments.
fn first_key(function: &str, keys: u64) -> u64 {
    let range_size = if keys <= 1_000 { 1_000 } else { 1_000_000 };
    match function {
        functions::INCREMENT => range_size,
        functions::APPEND => 2 * range_size,
        _ => 0,
    }
}

/// The value that the history shows for an operation that took effect: its argument, or its result.
pub(super) fn history_value(operation: &Operation, result: Value) -> Value {
    match &*operation.function {
        functions::WRITE | functions::CAS | functions::DELETE | functions::COMMIT_OFFSETS => {
            operation.value.clone()
        }
        _ => result,
    }
}
