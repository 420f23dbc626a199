//! Histories of transactions for the benchmark and for measuring memory, by a store that the tests
//! use too.

use elara_transactions::{Consistency, DataType, TransactionEvent, TransactionsVerdict, check};
use support::transaction_store as store;

/// The history of a correct store with 20 clients: about four operations in a transaction, 16
/// writes for each key.
pub fn history(workload: DataType, transactions: u64) -> Vec<TransactionEvent> {
    let load = store::Load { processes: 20, keys: 20, ..store::Load::new(workload, transactions) };
    store::run(store::Bug::None, load, 1)
}

/// Judges a history, by the strongest level; returns how many events were judged.
pub fn judge(history: &[TransactionEvent], workload: DataType) -> u64 {
    let level = Consistency::named("strict-serializable").expect("the level is known");
    let verdict = check(history, workload, level).expect("the history is well formed");
    assert_eq!(verdict, TransactionsVerdict::Ok);
    history.len() as u64
}
