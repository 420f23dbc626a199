//! The program from outside: its commands, its output and its files.

#[cfg(target_os = "linux")]
mod browser;
mod check_claims;
mod check_cli;
mod check_forms;
mod check_workloads;
mod cli;
mod compare;
#[cfg(target_os = "linux")]
mod crash_test;
mod killed_shrink;
#[cfg(target_os = "linux")]
mod maintenance;
mod saved_files;
mod stored_files;
mod output_files;
mod shards;
mod sweep_cli;
#[cfg(target_os = "linux")]
mod trust;
