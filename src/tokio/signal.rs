//! Signals.

use std::future::pending;
use std::io;

use crate::process::Process;

/// As [`tokio::signal::ctrl_c`]. In a simulation nobody presses Ctrl-C, so it never completes.
///
/// # Errors
/// As tokio's, and none in a simulation.
pub async fn ctrl_c() -> io::Result<()> {
    if Process::current().is_some() {
        return pending().await;
    }
    tokio::signal::ctrl_c().await
}
