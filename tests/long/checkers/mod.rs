//! The checkers of histories, compared with brute force and with the verdicts of runs.

pub mod histories;
mod transactions;
mod cross_check;
