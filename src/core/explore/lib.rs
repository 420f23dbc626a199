//! Explores many runs: finds failing seeds, and shrinks failures.
//!
//! Each run uses one thread and is independent of the others. This module selects the runs, makes
//! them in parallel, and combines the results in an order that does not depend on timing.
//!
//! ```text
//! seeds, shard, remembered seeds --> queue --> pool of threads --> runs, in order --> SweepReport
//!                                                                       |
//!                             variations <-- shrink <-- recorded failures
//! ```
//!
//! Every search that asks whether another scenario has the same failure runs it through
//! `trials.rs`.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod failure_text;
pub mod causes;
pub mod diagnosis;
pub mod failure;
pub mod fix;
pub mod judgement;
pub mod losses;
mod queue;
pub mod records;
pub mod seeds;
mod slow_build;
pub mod summary;
pub mod sweep;
pub mod shrink;
pub mod testing;
pub mod this_test;
pub mod trials;
pub mod variations;
