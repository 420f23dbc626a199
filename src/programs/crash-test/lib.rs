//! Pulls the plug at every operation of a program or a node, and explains the failures.
//!
//! ```text
//!   operations --> for each crash point: all that is unsynced --> states --> test --> complaint
//! ```
//!
//! This crate searches the crash points of a recorded command or of a scenario. The crate
//! `elara-diagnosis` then names the mistake behind a complaint.
//!
//! Source: Pillai et al. 2014, *All File Systems Are Not Created Equal* (ALICE), for recording once
//! and checking many states; Gu et al. 2025, *Scalable and Accurate Application-Level
//! Crash-Consistency Testing via Representative Testing* (Pathfinder), for trying a few of each
//! kind of crash point first.
//!
//! **This crate is internal to elara.** Any release may change it; depend on `elara` instead.

pub mod closures;
mod execution;
pub mod export;
#[cfg_attr(
    not(all(
        feature = "programs",
        target_os = "linux",
        any(target_arch = "x86_64", target_arch = "aarch64")
    )),
    path = "no_kernel.rs"
)]
mod kernel;
#[cfg(all(
    feature = "programs",
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod recorder;
pub mod recording;
pub mod report;
pub mod scenario;
pub mod search;
pub mod store;

pub use crate::recording::{Commands, CrashFaults};
