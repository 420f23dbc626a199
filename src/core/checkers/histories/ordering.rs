//! The search for a legal order of the operations in a recorded history.
//!
//! ```text
//! configuration:  which operations have taken effect, and the state of each object
//!
//!   {}, nil ──write 1──> {w1}, 1 ──write 2──> {w1 w2}, 2     a read of 1 remains, but 1 is
//!      │                                                     unreachable: backtrack
//!      └────write 2──> {w2}, 2 ──write 1──> {w1 w2}, 1 ──read: 1──> done
//! ```
//!
//! The search is depth-first: operations take effect one by one, as far as the order of the history
//! and the sequential specification allow, and the search backtracks when no operation fits (Wing
//! and Gong 1993). It enters no configuration twice (Lowe 2017): it stores visited configurations
//! completely, the operations as a bit set and the states by id, so a hash collision cannot cause a
//! wrong verdict. The [`Frontier`] decides which operations may come next: by real time for
//! linearizability, by the order of each process for sequential consistency.
//!
//! # Pruning
//!
//! These rules are exact: if there is a legal order, the search finds one.
//!
//! 1. A read-only operation takes effect as soon as the state explains its answer: it must do so at
//!    some time, and has no influence on the others.
//! 2. Of several operations with the same input and the same answer, the one that ended first takes
//!    effect first. This holds for linearizability only: for sequential consistency, it matters
//!    which process executes which of them.
//! 3. The search backtracks if a remaining answer needs one exact state that is *unreachable*: no
//!    remaining operation can produce it. Some specifications know which states can follow a state,
//!    so the search backtracks earlier: for example, appends never change the prefix of a string.
//!    The specifications of queues and sets also look ahead at the next operations: for example,
//!    the element that must be dequeued first cannot be behind others.
//! 4. Operations of unknown outcome need not take effect. So a configuration that used fewer of
//!    them subsumes one that used more, and those with the same input are counted instead of
//!    identified.
//! 5. If an operation of unknown outcome is followed directly, on its object, by one that ignores
//!    the state, it may as well not have taken effect. So the search does not try this order.
//! 6. An operation of unknown outcome that overwrites the state is tried only right before an
//!    operation that needs the new state.
//! 7. An operation of unknown outcome waits while an answered one with the same input and the same
//!    effect may be next: the two could swap places. This holds for linearizability only.
//!
//! # Stalls
//!
//! If the search makes no progress for a while, it first looks for an answer that is impossible in
//! any order (`refutation.rs`). Then it tries its remaining steps in another order
//! (`search/best_first.rs`).

mod classes;
mod explain;
mod frontier;
mod memo;
mod optional;
mod reachability;
mod recording;
mod refutation;
mod search;

pub(super) use explain::{LongestOrder, describe};
pub(super) use frontier::{ProgramOrder, RealTime};
pub(super) use recording::{Call, Failures, Recording, prefix};
pub(super) use search::{Configuration, Search};
