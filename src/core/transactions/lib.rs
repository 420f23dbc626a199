//! Transactions: finds the anomalies in a history that a consistency level forbids, as Elle does.
//!
//! A transaction is a list of reads and writes of several keys. In general, it is NP-complete to
//! decide whether a history is serializable. It is easy if each read shows the writes before it:
//! then the reads reveal which transactions must precede which others. If the dependencies form a
//! cycle that a level forbids, the history violates the level. The cycle is the proof, and the
//! kinds of its edges give the anomaly its name (Adya 1999).
//!
//! ```text
//! history -> table -> list_append | rw_register -> graph -> components -> cycles -> messages
//!            writers  versions and dependencies  + orders   Tarjan     shortest
//! ```
//!
//! Each stage is linear in the size of the history, except the search for the *shortest* cycle,
//! which has a budget. If the reads of a register do not reveal the order of its versions,
//! `rw_register/polygraph.rs` searches for one, also with a budget.
//!
//! Sources: Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
//! Observations", VLDB 2020; Adya, "Weak Consistency", MIT 1999. Where the paper leaves a case
//! open, this code follows Elle's implementation: a transaction that ended with `info` may have
//! taken effect, and it did if another transaction read one of its writes. Its own reads are
//! unknown.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

mod consistency;
mod cycles;
pub mod external_consistency;
mod findings;
mod graph;
mod intern;
mod list_append;
mod multiversion;
mod orders;
mod rw_register;
pub mod snapshot_read;
mod table;
#[cfg(test)]
#[path = "../checkers/testing/script.rs"]
mod testing;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_evidence;
pub mod txn;

use std::fmt;

pub use consistency::{CONSISTENCIES, Consistency};
use elara_base::history::{Phase, Value};
use elara_base::primitives::ids::ClientId;
use elara_base::primitives::sorted::SortedMap;

use crate::consistency::{Isolation, Order};
use crate::cycles::{Cycle, Step, cycles};
use crate::findings::Findings;
use crate::graph::{DependencyKind, GraphBuilder};
use crate::list_append::ListAppend;
use crate::rw_register::RwRegister;
use crate::rw_register::polygraph::{OrderError, find_version_order};
use crate::table::{Status, TransactionTable};
use crate::txn::level_entry;
use elara_checkers::Verdict;
use elara_checkers::registry::RegistryEntry;

/// The checkers of timestamps, and one for each consistency level.
pub static CHECKERS: &[&[RegistryEntry]] = &[&[
    external_consistency::ENTRY,
    snapshot_read::ENTRY,
    level_entry::<0>(),
    level_entry::<1>(),
    level_entry::<2>(),
    level_entry::<3>(),
    level_entry::<4>(),
    level_entry::<5>(),
    level_entry::<6>(),
    level_entry::<7>(),
    level_entry::<8>(),
    level_entry::<9>(),
    level_entry::<10>(),
    level_entry::<11>(),
    level_entry::<12>(),
    level_entry::<13>(),
]];

/// The function of an operation in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MicroFunction {
    /// Reads the key: `r`.
    Read,
    /// Appends the value to the list at the key: `append`.
    Append,
    /// Sets the key to the value: `w`.
    Write,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MicroOperation {
    /// The function.
    pub function: MicroFunction,
    /// The key.
    pub key: Value,
    /// The value that was written or read. In a read, nil stands for a result that is not known
    /// yet, and for a key that was never written. In the workload list-append, reads return lists.
    pub value: Value,
}

/// One line of a history of transactions. The order of lines is the order of real time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionEvent {
    /// Its index in the history, to which messages and anomalies refer.
    pub index: u64,
    /// The process, in Jepsen's sense: it has one transaction at a time.
    pub process: u64,
    /// The client behind the process; `None` if the history does not say.
    pub client: Option<ClientId>,
    /// The phase of the transaction.
    pub phase: Phase,
    /// Its operations, with the results if the phase is `Ok`.
    pub operations: Vec<MicroOperation>,
}

/// The data type and its update operation, as in Elle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataType {
    /// Lists, to which unique elements are appended.
    ListAppend,
    /// Registers, to which unique values are written.
    RwRegister,
}

/// An anomaly that a level forbids, and the transactions that show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// Its name according to Adya and Elle: `G0`, `G1a`, `G-single-realtime`, `lost-update`.
    pub name: &'static str,
    /// The problem, in a sentence.
    pub message: String,
    /// The transactions, and the reason for each dependency between them.
    pub evidence: Vec<String>,
    /// The indices of the transactions' completions, or of their invocations if there are none.
    pub operations: Vec<u64>,
}

impl Anomaly {
    /// Its meaning in plain words, and then its name.
    #[must_use]
    pub fn summary(&self) -> String {
        let kind = self.name.trim_end_matches("-realtime").trim_end_matches("-process");
        let needs_order = kind != self.name;
        let meaning = match (kind, needs_order) {
            ("G0", false) => "transactions overwrite each other's writes",
            ("G0", true) => "a write takes effect before one that was committed earlier",
            ("G1a", _) => "a transaction reads a write of an aborted one",
            ("G1b", _) => "a transaction reads an intermediate write of another one",
            ("G1c", false) => "transactions depend on each other's writes",
            ("G1c", true) => "a transaction depends on a write of a later one",
            ("G-single", false) => "a transaction misses a write of one that it depends on",
            ("G-single", true) => "a transaction misses a write that precedes it",
            ("G-nonadjacent", _) => "transactions see writes in different orders",
            ("G2-item", _) => "transactions miss each other's writes",
            ("lost-update", _) => "several transactions update the same version of a key",
            ("dirty-update", _) => "a committed write builds on an aborted one",
            ("incompatible-order", _) => "two reads disagree about the appends to a list",
            ("duplicate-elements", _) => "a list has an element twice",
            ("cyclic-versions", _) => "no order of the writes to a key fits the transactions",
            ("garbage-read", _) => "a transaction reads a value that nobody had written",
            ("future-read", _) => "a transaction reads its own write before it makes it",
            ("internal", _) => "a read contradicts an earlier step of its own transaction",
            (other, _) => unreachable!("no level forbids {other}"),
        };

        format!("{meaning} ({})", self.name)
    }
}

/// The anomalies in a history that the level forbids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomalies {
    /// Some anomalies of each kind, with the reasons.
    pub examples: Vec<Anomaly>,
    /// The number of anomalies of each kind; for cycles, the number of strongly connected
    /// components that contain one.
    pub counts: SortedMap<&'static str, u64>,
}

/// The verdict on a history of transactions.
pub type TransactionsVerdict = Verdict<Anomalies>;

/// A malformed history, which cannot be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The index of the malformed event.
    pub index: u64,
    /// The problem, and how to fix it.
    pub message: String,
}

impl Malformed {
    fn new(event: &TransactionEvent, message: String) -> Self {
        Self { index: event.index, message }
    }
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "index {}: {}", self.index, self.message)
    }
}

impl std::error::Error for Malformed {}

/// Checks a history of transactions, given in the order of real time.
///
/// # Errors
/// The history is malformed: a completion without invocation, two transactions of one process at a
/// time, an operation that the workload does not know, or two writes of the same value to the same
/// key.
pub fn check(
    history: &[TransactionEvent],
    workload: DataType,
    consistency: &Consistency,
) -> Result<TransactionsVerdict, Malformed> {
    let mut table = TransactionTable::new(history, workload)?;
    let mut findings = Findings::new(*consistency);
    let mut graph = ordered_graph(&table, consistency.order);

    let analysis = match workload {
        DataType::ListAppend => {
            Analysis::Lists(ListAppend::analyse(&mut table, &mut findings, &mut graph))
        }
        DataType::RwRegister => Analysis::Registers(RwRegister::analyse(
            &mut table,
            &mut findings,
            &mut graph,
            consistency.order,
        )),
    };

    let graph = graph.build();
    for cycle in cycles(&graph, *consistency) {
        analysis.report(&cycle, &table, &mut findings);
    }

    // The inferred order of a register's versions may be partial. Some complete order must fit.
    if findings.anomalies.is_empty()
        && let Analysis::Registers(registers) = &analysis
        && !is_explained_by_real_time(&mut table, *consistency)
    {
        match find_version_order(registers, &table, &graph, *consistency) {
            Ok(()) => {}
            Err(OrderError::Impossible(proof)) => proof.report(registers, &table, &mut findings),
            Err(OrderError::Unknown(reason)) => return Ok(TransactionsVerdict::Unknown(reason)),
        }
    }

    if !findings.anomalies.is_empty() {
        let Findings { anomalies, counts, .. } = findings;
        return Ok(TransactionsVerdict::Violation(Anomalies { examples: anomalies, counts }));
    }

    let is_read = |operation: &MicroOperation| operation.function == MicroFunction::Read;
    let has_committed_read = table.transactions.iter().any(|transaction| {
        transaction.status == Status::Committed && transaction.operations.iter().any(is_read)
    });
    if has_committed_read {
        return Ok(TransactionsVerdict::Ok);
    }
    let count = table.transactions.len();
    Ok(TransactionsVerdict::Vacuous(format!("no read was committed in {count} transactions")))
}

/// A graph with the edges of this order between the transactions.
fn ordered_graph(table: &TransactionTable<'_>, order: Order) -> GraphBuilder {
    let mut graph = GraphBuilder::new(table.transactions.len());
    if order >= Order::Session {
        orders::add_process_edges(table, &mut graph);
    }
    if order >= Order::RealTime {
        orders::add_real_time_edges(table, &mut graph);
    }
    graph
}

/// Whether the level holds if the versions are ordered as their writes were in real time.
///
/// This is a shortcut for levels that ignore real time. It leaves only concurrent writes to order,
/// and it succeeds for most stores, even with stale reads. `false` proves nothing.
fn is_explained_by_real_time(table: &mut TransactionTable<'_>, consistency: Consistency) -> bool {
    if consistency.order == Order::RealTime || consistency.isolation < Isolation::Snapshot {
        return false;
    }

    let mut findings = Findings::new(consistency);
    let mut graph = ordered_graph(table, consistency.order);
    let registers = RwRegister::analyse(table, &mut findings, &mut graph, Order::RealTime);
    let graph = graph.build();

    findings.anomalies.is_empty()
        && cycles(&graph, consistency).is_empty()
        && find_version_order(&registers, table, &graph, consistency).is_ok()
}

/// The inferred orders of versions, which explain the dependencies.
enum Analysis<'a> {
    Lists(ListAppend<'a>),
    Registers(RwRegister),
}

impl Analysis<'_> {
    /// Adds a cycle to the findings, with the reason for each of its dependencies.
    fn report(&self, cycle: &Cycle, table: &TransactionTable<'_>, findings: &mut Findings) {
        let transactions: Vec<u32> = cycle.steps.iter().map(|step| step.from).collect();
        findings.add_with_evidence(cycle.name, table, &transactions, || {
            let names: Vec<String> = transactions.iter().map(|&id| table.name(id)).collect();
            let cycle_text = format!("{} -> {}", names.join(" -> "), names[0]);
            let reasons = cycle.steps.iter().map(|step| self.explain(step, table)).collect();
            (format!("{cycle_text}: each must come before the next, so none can be first"), reasons)
        });
    }

    fn explain(&self, step: &Step, table: &TransactionTable<'_>) -> String {
        explain_step(step, table, |from, to, kind| match self {
            Self::Lists(lists) => lists.explain(table, from, to, kind),
            Self::Registers(registers) => registers.explain(table, from, to, kind),
        })
    }
}

/// Describes a dependency with its reason. `explain` gives the reason for a dependency that comes
/// from reads and writes.
fn explain_step(
    step: &Step,
    table: &TransactionTable<'_>,
    explain: impl FnOnce(u32, u32, DependencyKind) -> Option<String>,
) -> String {
    let first = table.name(step.from);
    let second = table.name(step.to);
    let reason = match step.kind {
        DependencyKind::Process => {
            let process = table.transactions[step.from as usize].process_name();
            format!("{process} executed {first} first")
        }
        DependencyKind::RealTime => format!("{first} completed before {second} was invoked"),
        kind => {
            explain(step.from, step.to, kind).expect("each dependency comes from a read or a write")
        }
    };
    format!("{first} -> {second}: {reason}")
}
