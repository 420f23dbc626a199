//! The commands in the logs of txn-kv, and the accesses of a client's request.

use elara_base::history::{Operation, Value, functions};
use elara_base::primitives::ids::{Generation, GroupId, RequestId};
use elara_patterns::hybrid_clock::HybridTime;
use elara_patterns::key_range_partitions::KeyInterval;

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::{Encodable, impl_encodable};
use crate::components::engine::Command;
use crate::components::key_value::{Change, Update};

/// The id of a transaction. Ids are ordered by the start of their transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId {
    /// When it began.
    pub began: HybridTime,
    /// A random number, which no other transaction has.
    pub number: u64,
}
impl_encodable!(struct TransactionId { began, number });

/// One read or one change, as a part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Access {
    /// Its index in the client's request.
    pub index: u64,
    /// The key, with its point: see [`ownership`](crate::txn_kv::ownership).
    pub key: RoutedKey,
    /// The change; `None` for a read.
    pub change: Option<Change>,
    /// The epoch of the key's range, as the coordinator knows it. The group refuses the access if
    /// the range has another one.
    pub epoch: Generation,
}
impl_encodable!(struct Access { index, key, change, epoch });

impl Access {
    /// The point of its key.
    pub(super) const fn point(&self) -> u64 {
        let (point, _) = self.key;
        point
    }

    /// Its key as the client wrote it, without the point.
    pub(super) const fn client_key(&self) -> &Value {
        let (_, key) = &self.key;
        key
    }
}

/// A key, preceded by its point in the key space: the number of its partition, or its position in
/// the order of keys.
pub type RoutedKey = (u64, Value);

/// A version of a value.
pub type Row = ((RoutedKey, HybridTime), Option<Value>);

/// The results of accesses, by index.
pub type Results = Vec<(u64, Value)>;

/// A command in the log of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TxnCommand {
    /// Reads the snapshot at a time.
    Read {
        /// The time.
        at: HybridTime,
        /// The reads.
        accesses: Vec<Access>,
    },
    /// The first phase of a transaction: can this group commit it?
    Prepare {
        /// The transaction.
        transaction: TransactionId,
        /// The part of this group.
        accesses: Vec<Access>,
        /// All groups that have a part. The decision will be in the log of the first.
        participants: Vec<GroupId>,
    },
    /// Decides a transaction, unless it is decided already.
    Decide {
        /// The transaction.
        transaction: TransactionId,
        /// The proposal: to commit at this time. `None`: to abort.
        commit: Option<HybridTime>,
        /// The client's request.
        request: Option<RequestId>,
    },
    /// The second phase: the transaction is decided. The group that has the decision finishes last.
    Finish {
        /// The transaction.
        transaction: TransactionId,
        /// The commit timestamp; `None` for an abort.
        commit: Option<HybridTime>,
    },
    /// Assigns the partitions to these groups.
    Place {
        /// The groups.
        groups: Vec<GroupId>,
        /// The epoch of the partition table that the coordinator saw. If the table is a newer one,
        /// nothing changes.
        after: Generation,
    },
    /// The source of a move stops serving a range.
    Release {
        /// The first point of the range.
        first: u64,
        /// The target of the move.
        to: GroupId,
    },
    /// The target of a move takes over the range.
    Adopt {
        /// The range.
        range: KeyInterval,
        /// Its values.
        rows: Vec<Row>,
        /// An upper bound of the timestamps of the previous owner's reads and writes. The new owner
        /// commits only at later ones.
        floor: HybridTime,
    },
    /// The source of a move deletes its copy, because the target has adopted the range.
    Released {
        /// The range.
        range: KeyInterval,
    },
    /// The group splits a range.
    Split {
        /// The first point of the upper half.
        at: u64,
    },
    /// Executes a part of a transaction at once. Only the ablation of two-phase commit sends this.
    Execute {
        /// The transaction.
        transaction: TransactionId,
        /// The part of this group.
        accesses: Vec<Access>,
    },
}
impl_encodable!(enum TxnCommand {
    0 Read { at, accesses }
    1 Prepare { transaction, accesses, participants }
    2 Decide { transaction, commit, request }
    3 Finish { transaction, commit }
    4 Place { groups, after }
    5 Release { first, to }
    6 Adopt { range, rows, floor }
    7 Released { range }
    8 Split { at }
    9 Execute { transaction, accesses }
});

impl Command for TxnCommand {
    fn encode(&self, writer: &mut Writer) {
        self.write(writer);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Self::read(reader)
    }
}

/// The reads and changes that a client's request consists of, in order; `None` if it is malformed.
#[must_use]
pub fn reads_and_changes(operation: &Operation) -> Option<Vec<(Value, Option<Change>)>> {
    Some(match operation.function.as_ref() {
        functions::TRANSACTION => {
            as_list(&operation.value)?.iter().map(parse_micro_operation).collect::<Option<_>>()?
        }
        functions::TRANSFER => {
            let [from, to, amount] = as_list(&operation.value)? else { return None };
            let amount = amount.as_int()?;
            vec![
                (from.clone(), Some(Change::Increment(amount.checked_neg()?))),
                (to.clone(), Some(Change::Increment(amount))),
            ]
        }
        functions::BALANCES => {
            as_list(&operation.value)?.iter().map(|key| (key.clone(), None)).collect()
        }
        function if functions::is_read(function) => vec![(operation.key.clone(), None)],
        _ => {
            let Update { key, change } = Update::parse(operation)?;
            vec![(key, Some(change))]
        }
    })
}

/// Parses a part of a transaction in the format of Jepsen: `[function, key, value]`.
fn parse_micro_operation(part: &Value) -> Option<(Value, Option<Change>)> {
    let [Value::Text(function), key, value] = as_list(part)? else { return None };
    let change = match &**function {
        "r" => None,
        "w" => Some(Change::Write(value.clone())),
        "append" => Some(Change::Append(value.clone())),
        _ => return None,
    };
    Some((key.clone(), change))
}

fn as_list(value: &Value) -> Option<&[Value]> {
    match value {
        Value::List(items) => Some(items),
        _ => None,
    }
}

/// The value in the reply to a client, from the results of its accesses in order.
pub fn reply_value(operation: &Operation, results: impl Iterator<Item = Value>) -> Value {
    // An operation on a single key has one access, and so one result.
    let Value::List(arguments) = &operation.value else {
        return results.last().unwrap_or_default();
    };

    match operation.function.as_ref() {
        functions::TRANSACTION => {
            // The reply repeats the request, with the result in each read.
            Value::list(arguments.iter().zip(results).map(|(part, result)| match part {
                Value::List(part) if part[0] == "r".into() => {
                    Value::list([part[0].clone(), part[1].clone(), result])
                }
                _ => part.clone(),
            }))
        }
        functions::BALANCES => {
            let pairs = arguments.iter().cloned().zip(results);
            Value::list(pairs.map(|(account, balance)| Value::list([account, balance])))
        }
        functions::TRANSFER => Value::Nil,
        _ => results.last().unwrap_or_default(),
    }
}
