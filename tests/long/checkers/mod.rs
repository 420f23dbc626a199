//! The checkers of histories, compared with brute force and with the verdicts of runs.

mod histories;
mod transactions;
mod cross_check;
