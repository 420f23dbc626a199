//! Draws transactions: those of Elle on lists and registers, and those of a bank.

use elara_base::history::{Operation, Value, functions};
use elara_base::primitives::random::Stream;

use crate::client::generator::OperationGenerator;

const TRANSFER_AMOUNT_MAX: u64 = 9;

/// The write micro-operation of a transaction workload, as in Elle; `None` if `function` is not a transaction.
pub(super) fn write_in_transaction(function: &str) -> Option<&'static str> {
    match function {
        functions::TRANSACTION => Some("append"),
        functions::REGISTER_TRANSACTION => Some("w"),
        _ => None,
    }
}

impl OperationGenerator {
    /// A transaction of reads and of writes with the function `write`.
    pub(super) fn transaction(&mut self, write: &'static str, stream: &mut Stream) -> Operation {
        let count = 1 + stream.below(self.transaction_length);
        let operations = (0..count).map(|_| self.micro_operation(write, stream));
        Operation::new(functions::TRANSACTION, Value::Nil, Value::list(operations))
    }

    /// One read or write of a transaction.
    fn micro_operation(&mut self, write: &'static str, stream: &mut Stream) -> Value {
        let slot = self.chooser.draw(stream);
        if stream.below(2) == 0 {
            return Value::list(["r".into(), self.chooser.read(slot), Value::Nil]);
        }
        let (key, value) = self.chooser.write(slot);
        Value::list([write.into(), key, value.unwrap_or_else(|| self.fresh_value())])
    }

    /// Moves money between two accounts.
    pub(super) fn transfer(&self, stream: &mut Stream) -> Operation {
        let from = stream.below(self.keys);
        let to = (from + 1 + stream.below((self.keys - 1).max(1))) % self.keys;
        let amount = 1 + stream.below(TRANSFER_AMOUNT_MAX);
        let value = Value::list([from, to, amount].map(|number| Value::Int(number as i64)));
        Operation::new(functions::TRANSFER, Value::Nil, value)
    }

    /// Reads all accounts.
    pub(super) fn balances(&self) -> Operation {
        let accounts = (0..self.keys).map(|account| Value::Int(account as i64));
        Operation::new(functions::BALANCES, Value::Nil, Value::list(accounts))
    }
}
