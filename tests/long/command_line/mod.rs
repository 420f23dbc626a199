//! The program from outside, where that takes many runs or a terminal.

mod edited_outputs;
mod explanations;
mod metrics;
mod passing;
mod reports;
#[cfg(target_os = "linux")]
mod restored_disks;
#[cfg(target_os = "linux")]
mod trust;
mod cli;
mod sweep_cli;
#[cfg(target_os = "linux")]
mod crash_test;
#[cfg(target_os = "linux")]
mod logs;
#[cfg(target_os = "linux")]
mod maintenance;
#[cfg(target_os = "linux")]
mod new_server;
mod shipped;
#[cfg(target_os = "linux")]
mod trusted_files;
mod playground;
