//! The module `programs` where elara cannot trace a program: there is no system that runs one.

use std::sync::Arc;

use elara_base::node::StackFrame;
use elara_base::primitives::ids::NodeId;
use elara_base::system::deployment::Deployment;
use elara_base::system::inputs::{Fingerprint, RecordedInputs};
use elara_base::trace::Event;
use elara_simulation::world::disk::DiskImage;
use elara_workloads::Workload;

use crate::systems::System;

/// The systems that run programs: none on this platform.
#[must_use]
pub fn programs() -> Vec<&'static dyn System> {
    Vec::new()
}

/// The systems that run programs with workloads of your own: none on this platform.
#[must_use]
pub fn programs_with(_: &[&'static Workload]) -> Vec<&'static dyn System> {
    Vec::new()
}

/// Executes `run`: there are no system calls to note on this platform.
pub(crate) fn with_call_notes<T>(run: impl FnOnce() -> T) -> T {
    run()
}

/// Does nothing: there are no backtraces on this platform.
pub fn name_frames(_: Vec<&mut StackFrame>) {}

/// The place in a program that has called its disk: none on this platform.
#[must_use]
pub fn source_location_of_disk_call(_: NodeId, _: u64, _: impl FnOnce()) -> Option<String> {
    None
}

/// Executes `run`: there are no programs with sources of randomness on this platform.
pub(crate) fn uncontrolled_sources<T>(run: impl FnOnce() -> T) -> (T, Vec<String>) {
    (run(), Vec::new())
}

/// The system calls at which two runs of a program diverge: none on this platform.
pub(crate) fn diverging_calls<'a>(_: [(&'a [Event], &Event); 2]) -> Option<[&'a Event; 2]> {
    None
}

pub(crate) fn first_disks(_: &Deployment) -> Result<Arc<[DiskImage]>, String> {
    Err("real servers need the feature `programs`, and Linux on x86-64 or arm64; see \
        docs/guides/docker.md"
        .to_owned())
}

pub(crate) const fn has_host_error() -> bool {
    false
}

/// The inputs that programs have read from the real machine: none on this platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoInputs;

pub use self::NoInputs as RunInputs;

impl NoInputs {
    /// There is nothing to record.
    #[must_use]
    pub const fn record(&self) -> Option<RecordedInputs> {
        None
    }

    /// The fingerprint is empty.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::default()
    }

    /// No file can have changed.
    #[must_use]
    pub const fn changes(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The working directory and the `PATH` of programs: none on this platform.
#[must_use]
pub fn own_inputs() -> RecordedInputs {
    RecordedInputs::default()
}
