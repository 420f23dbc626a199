//! The two orders that a level may add to the dependencies: the order of each process, and real
//! time.
//!
//! In real time, each transaction precedes all those that were invoked after its completion. Elle
//! adds edges only to the nearest of them, but their number grows with the concurrency. A chain of
//! gates needs three edges per transaction, however concurrent the history is. A *gate* is a node
//! that is no transaction: completions lead into it, and `Pass` edges lead out (see `graph.rs`).

use elara_base::primitives::sorted::SortedMap;

use crate::graph::{DependencyKind, GraphBuilder};
use crate::table::{NONE, Status, TransactionTable};

/// Each transaction follows the last committed one of its process. A transaction of unknown outcome
/// precedes no other, since it may take effect late.
pub(super) fn add_process_edges(table: &TransactionTable<'_>, graph: &mut GraphBuilder) {
    let mut last: SortedMap<u64, u32> = SortedMap::new();
    for (id, transaction) in (0..).zip(&table.transactions) {
        if transaction.status == Status::Aborted {
            continue;
        }
        if let Some(&before) = last.get(&transaction.process) {
            graph.edge(before, id, DependencyKind::Process);
        }
        if transaction.status == Status::Committed {
            last.insert(transaction.process, id);
        }
    }
}

/// A committed transaction precedes those that are invoked after its completion.
pub(super) fn add_real_time_edges(table: &TransactionTable<'_>, graph: &mut GraphBuilder) {
    // The transaction that is invoked or committed by each event.
    let mut events = vec![NONE; table.events];
    for (id, transaction) in (0..).zip(&table.transactions) {
        if transaction.status != Status::Aborted {
            events[transaction.invoked as usize] = id;
        }
        if transaction.status == Status::Committed {
            events[transaction.completed as usize] = id;
        }
    }

    // Consecutive completions share a gate. The next invocation closes it: a later completion does
    // not precede that invocation, so it needs a new gate.
    let mut gate = None;
    let mut is_closed = true;
    for (index, &id) in (0..).zip(&events).filter(|(_, id)| **id != NONE) {
        let is_invocation = table.transactions[id as usize].invoked == index;
        if is_invocation {
            if let Some(gate) = gate {
                graph.edge(gate, id, DependencyKind::Pass);
            }
            is_closed = true;
            continue;
        }

        if is_closed {
            let next = graph.gate();
            if let Some(gate) = gate {
                graph.edge(gate, next, DependencyKind::Pass);
            }
            gate = Some(next);
            is_closed = false;
        }
        graph.edge(id, gate.expect("it was just opened"), DependencyKind::RealTime);
    }
}
