//! Whole systems, elara's and your own, and the verdicts on their runs.

mod convergence;
mod descriptions;
mod false_accusations;
mod first_runs;
mod late_service;
mod paxos_kv;
mod named_workloads;
mod progress;
mod workloads;
