//! The checkers of histories, compared with brute force and with the verdicts of runs.

mod generated;
pub mod histories;
mod transactions;
mod cross_check;
