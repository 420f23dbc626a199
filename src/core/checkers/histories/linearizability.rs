//! **Linearizability**: each operation seems to take effect at once, at a moment between its start
//! and its end.
//!
//! ```text
//! p1   |--- write 1 ---|                     one legal order:
//! p2         |------ read: 1 ------|         write 1, read: 1, write 2, read: 2
//! p3                |---- write 2 ----|
//! p1                        |-- read: 2 --|
//! ```
//!
//! A history is linearizable if its operations fit into one order that is legal for the sequential
//! object and keeps the order of operations that do not overlap (Herlihy and Wing 1990,
//! *Linearizability: A Correctness Condition for Concurrent Objects*). The property is local
//! (theorem 1 of the same paper), so each key is checked alone.
//!
//! Deciding it takes exponential time in the worst case (Gibbons and Korach 1997), but real
//! histories have little concurrency. `checkers/histories/ordering.rs` describes how the search
//! handles the rest. Before a search to the end of a history, the models of sets and queues
//! [leave out](crate::models::SequentialSpecification::reduce) the elements that cannot change the
//! verdict.
//!
//! [`check`] checks a whole recorded history. [`Linearizability`] checks a history of any length
//! online, with the same search: it decides one segment after another, and keeps only the
//! configurations in which each may end.
//!
//! ```text
//!                            the state is 2; write 3 comes after write 2, in the next segment,
//!                                         :   or came right before write 2
//! p1   |--- write 1 ---|   |- write 2 -|  :
//! p2         |--- read: 1 ---|  |---------:-- write 3 --|
//!                                         : a segment ends here
//! ```
//!
//! A configuration is the state, and the set of operations that have taken effect although they are
//! pending or their outcome is unknown. A segment ends where as few operations as possible are
//! pending, at best none, so few configurations are possible there. If clients never pause, there
//! may be too many configurations to find them all. Then the checker retries when the segment has
//! doubled, since fewer operations may be pending there. Tests compare both checkers with brute
//! force.

mod online;
mod segment;

use elara_base::history::Value;
use elara_base::trace::Interest;

use crate::models::{KeyValue, SequentialSpecification};
use crate::registry::{AppliesTo, Build, RegistryEntry};
use crate::{Checker, Property, Severity, When};

pub(crate) const ENTRY: RegistryEntry = RegistryEntry {
    property: Property {
        about: "Each operation seems to take effect at once, at a moment between its start and its \
            end.",
        severity: Severity::WrongAnswer,
        needs_final_reads: true,
        is_required: false,
        ..Property::new("linearizability", When::Always)
    },
    applies_to: AppliesTo::MostSystems,
    interest: Interest::HISTORY,
    source: "Herlihy and Wing 1990; Wing and Gong 1993; Lowe 2017",
    needs: "the history",
    build: Build::Once(|_| Box::new(Linearizability::new(&KeyValue::ALL))),
};

/// The online checker for the model of a workload.
///
/// It is not generic, so that the search is compiled in this crate, which test profiles optimise.
#[must_use]
#[inline(never)]
pub fn online_checker(
    model: &'static (dyn SequentialSpecification<State = Value> + Sync),
) -> Box<dyn Checker> {
    Box::new(Linearizability::new(model))
}

pub use online::Linearizability;
pub(in crate::histories) use segment::check_recording;
pub use segment::{check, holds};

#[cfg(test)]
mod tests;
