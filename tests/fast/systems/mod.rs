//! Whole systems, elara's and your own, and the verdicts on their runs.

mod background_sync;
mod background_work;
mod clusters;
mod convergence;
mod descriptions;
mod false_accusations;
mod first_runs;
mod late_service;
mod paxos_kv;
mod named_workloads;
mod progress;
mod workloads;
