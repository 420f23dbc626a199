//! The transactions of a history, with ids for keys and versions, and the writer of each version.
//!
//! A *version* is a value of a register, or an element of a list, which stands for the list that
//! its append produced. Each has at most one writer, which Elle calls *recoverability*. A history
//! that writes a value to a key twice is rejected.

use elara_base::history::{Phase, Value};
use elara_base::primitives::ids::ClientId;
use elara_base::primitives::sorted::SortedMap;

use crate::intern::Interner;
use crate::{DataType, Malformed, MicroFunction, MicroOperation, TransactionEvent};

/// The known effect of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// It took effect, and its reads are known.
    Committed,
    /// It may have taken effect; its reads are not known.
    Unknown,
    /// It did not take effect.
    Aborted,
}

/// No position, or no writer.
pub(super) const NONE: u32 = u32::MAX;

/// One transaction.
#[derive(Debug)]
pub(super) struct Transaction<'a> {
    /// The `:index` of its completion in the history, or of its invocation if there is no
    /// completion.
    pub index: u64,
    pub process: u64,
    client: Option<ClientId>,
    pub status: Status,
    /// Its operations, as in its completion if it committed, otherwise as in its invocation.
    pub operations: &'a [MicroOperation],
    /// The offset of its first operation in [`TransactionTable::key_ids`].
    pub first_operation: usize,
    /// The offset of its invocation in the list of events.
    pub invoked: u32,
    /// The offset of its completion in that list; [`NONE`] if its outcome is unknown.
    pub completed: u32,
}

impl Transaction<'_> {
    /// The name of the simulated client, such as `c0`; in a recorded history, `process 3`.
    pub fn process_name(&self) -> String {
        self.client.map_or_else(|| format!("process {}", self.process), |client| client.to_string())
    }
}

/// All transactions, in the order of their invocations.
#[derive(Debug, Default)]
pub(super) struct TransactionTable<'a> {
    pub transactions: Vec<Transaction<'a>>,
    /// The number of events.
    pub events: usize,
    pub keys: Interner<'a>,
    /// The key of each operation.
    pub key_ids: Vec<u32>,
    /// The pairs of key and value: first the written ones, in the order of their transactions, then
    /// those that were only read.
    pub versions: Interner<'a>,
    /// The writer of each version.
    pub writers: Vec<u32>,
    /// Whether each written version was the last one that its writer wrote to the key.
    pub is_final: Vec<bool>,
}

/// The operations of one transaction on one key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access<'t> {
    pub transaction: u32,
    pub key: u32,
    /// Their positions in the transaction, in order.
    pub positions: &'t [u32],
}

impl<'a> TransactionTable<'a> {
    /// Pairs invocations with completions, and interns the keys and versions.
    pub fn new(history: &'a [TransactionEvent], workload: DataType) -> Result<Self, Malformed> {
        let mut table = Self { events: history.len(), ..Self::default() };
        table.pair_events(history)?;

        table.key_ids = vec![0; table.operation_count()];
        // Keys share one scope of the interner, 0. The scope of a version is the id of its key.
        let operations = (0..table.transactions.len()).flat_map(|id| {
            let transaction = &table.transactions[id];
            (transaction.first_operation..).zip(transaction.operations)
        });
        for (position, operation) in operations {
            table.key_ids[position] = table.keys.intern(0, &operation.key);
        }

        for id in 0..table.transactions.len() {
            table.check_workload(id, workload)?;
            table.intern_writes(id)?;
        }
        table.mark_final();
        Ok(table)
    }

    fn operation_count(&self) -> usize {
        self.transactions.last().map_or(0, |last| last.first_operation + last.operations.len())
    }

    /// Adds a transaction for each invocation, with the outcome from its completion.
    fn pair_events(&mut self, history: &'a [TransactionEvent]) -> Result<(), Malformed> {
        let mut pending: SortedMap<u64, u32> = SortedMap::new();
        for (position, event) in history.iter().enumerate() {
            let position = u32::try_from(position).expect("fewer than 2^32 events");
            let process = event.process;
            if event.phase == Phase::Invoke {
                let id = self.transactions.len() as u32;
                if let Some(other) = pending.insert(process, id) {
                    let first = self.transactions[other as usize].index;
                    return Err(Malformed::new(
                        event,
                        format!(
                            "process {process} invokes while its transaction of index {first} is \
                             open; a process has one transaction at a time"
                        ),
                    ));
                }
                self.transactions.push(Transaction {
                    index: event.index,
                    process,
                    client: event.client,
                    status: Status::Unknown,
                    operations: &event.operations,
                    first_operation: 0,
                    invoked: position,
                    completed: NONE,
                });
                continue;
            }

            let Some(id) = pending.remove(&process) else {
                let phase = event.phase;
                return Err(Malformed::new(
                    event,
                    format!(
                        "process {process} has `{phase}` without an `invoke` before it; add the \
                         invocation"
                    ),
                ));
            };

            let transaction = &mut self.transactions[id as usize];
            transaction.index = event.index;
            transaction.status = match event.phase {
                Phase::Ok => Status::Committed,
                Phase::Fail => Status::Aborted,
                Phase::Info | Phase::Invoke => Status::Unknown,
            };
            if event.phase == Phase::Ok {
                transaction.operations = &event.operations;
            }
            if event.phase != Phase::Info {
                transaction.completed = position;
            }
        }

        let mut first = 0;
        for transaction in &mut self.transactions {
            transaction.first_operation = first;
            first += transaction.operations.len();
        }
        Ok(())
    }

    /// Checks that the writes, and the values that were read, fit the workload.
    fn check_workload(&self, id: usize, workload: DataType) -> Result<(), Malformed> {
        let transaction = &self.transactions[id];
        let malformed = |message: String| Err(Malformed { index: transaction.index, message });
        for operation in transaction.operations {
            match (workload, operation.function, &operation.value) {
                (DataType::ListAppend, MicroFunction::Write, _) => {
                    return malformed(
                        "list-append has no `w`; for a history with `w`, use rw-register".into(),
                    );
                }
                (DataType::RwRegister, MicroFunction::Append, _) => {
                    return malformed(
                        "rw-register has no `append`; for a history with `append`, use list-append"
                            .into(),
                    );
                }
                (DataType::RwRegister, MicroFunction::Write, Value::Nil) => {
                    return malformed(format!(
                        "nil is written to {}, but nil means that a key was never written; write \
                         another value",
                        operation.key
                    ));
                }
                (DataType::ListAppend, MicroFunction::Read, Value::Int(_) | Value::Text(_))
                    if transaction.status == Status::Committed =>
                {
                    return malformed(format!(
                        "the read of {} returned {}, not a list; is the workload rw-register?",
                        operation.key, operation.value
                    ));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Gives an id to each version that a transaction wrote. Fails if one was written before.
    fn intern_writes(&mut self, id: usize) -> Result<(), Malformed> {
        let Transaction { first_operation: first, operations, .. } = self.transactions[id];
        for (position, operation) in operations.iter().enumerate() {
            if operation.function == MicroFunction::Read {
                continue;
            }

            let key = self.key_ids[first + position];
            let version = self.versions.intern(key, &operation.value) as usize;
            // Ids count up, so an id that has a writer already belongs to an earlier write.
            if version < self.writers.len() {
                let other = &self.transactions[self.writers[version] as usize];
                let other = other.index;
                return Err(Malformed {
                    index: self.transactions[id].index,
                    message: format!(
                        "{} is written to {} here and by the transaction of index {other}; \
                         write unique values, so that each read shows its writer",
                        operation.value, operation.key
                    ),
                });
            }

            self.writers.push(id as u32);
        }
        Ok(())
    }

    /// Finds the writes that the same transaction overwrote: they are not final.
    fn mark_final(&mut self) {
        let mut is_final = vec![true; self.writers.len()];
        for status in [Status::Committed, Status::Unknown, Status::Aborted] {
            self.for_each_access(status, |access| {
                let is_write = |position: &&u32| {
                    self.operation(access.transaction, **position).function != MicroFunction::Read
                };
                // All writes to the key but the last one.
                for &position in access.positions.iter().filter(is_write).rev().skip(1) {
                    is_final[self.version(access, position) as usize] = false;
                }
            });
        }
        self.is_final = is_final;
    }

    /// The version that an operation read or wrote. It must be interned already.
    pub fn version(&self, access: Access<'_>, position: u32) -> u32 {
        let value = &self.operation(access.transaction, position).value;
        self.versions.find(access.key, value).expect("every accessed version is interned")
    }

    /// The id of a version that was read, even if no transaction wrote it.
    pub fn intern_version(&mut self, key: u32, value: &'a Value) -> u32 {
        let version = self.versions.intern(key, value);
        if version as usize == self.writers.len() {
            self.writers.push(NONE);
        }
        version
    }

    /// The writer of a version, if there is one.
    pub fn writer(&self, version: u32) -> Option<u32> {
        let writer = self.writers[version as usize];
        (writer != NONE).then_some(writer)
    }

    /// The writer of a version, unless it aborted.
    pub fn unaborted_writer(&self, version: u32) -> Option<u32> {
        self.writer(version).filter(|&writer| self.status(writer) != Status::Aborted)
    }

    pub fn status(&self, transaction: u32) -> Status {
        self.transactions[transaction as usize].status
    }

    /// An operation by its transaction and its position there.
    pub fn operation(&self, transaction: u32, position: u32) -> &'a MicroOperation {
        let operations: &'a [MicroOperation] = self.transactions[transaction as usize].operations;
        &operations[position as usize]
    }

    /// Visits the operations of each transaction with this status, key by key.
    pub fn for_each_access(&self, status: Status, mut visit: impl FnMut(Access<'_>)) {
        let mut by_key: Vec<(u32, u32)> = Vec::new();
        let mut positions: Vec<u32> = Vec::new();
        for (id, transaction) in self.transactions.iter().enumerate() {
            if transaction.status != status {
                continue;
            }

            // Sort the operations by key, and then by position.
            let key_ids =
                &self.key_ids[transaction.first_operation..][..transaction.operations.len()];
            by_key.clear();
            by_key.extend(key_ids.iter().copied().zip(0..));
            by_key.sort_unstable();

            for group in by_key.chunk_by(|(key, _), (next_key, _)| key == next_key) {
                let (key, _) = group[0];
                positions.clear();
                positions.extend(group.iter().map(|(_, position)| position));
                visit(Access { transaction: id as u32, key, positions: &positions });
            }
        }
    }

    /// A transaction's name in messages.
    pub fn name(&self, transaction: u32) -> String {
        format!("T{}", self.transactions[transaction as usize].index)
    }

    /// A key's name in messages.
    pub fn key(&self, key: u32) -> &'a Value {
        self.keys.value(key)
    }
}
