//! Replaces the module `kernel` without the feature `programs`, or where elara cannot trace.

use std::path::PathBuf;

use elara_base::node::unsynced::FileSystem;
use elara_simulation::world::disk::SimulatedDisk;

use crate::execution::{CommandRun, Execution};

const NEEDS_LINUX: &str = "a crash test of a program needs the feature `programs`, \
    and Linux on x86-64 or arm64; see docs/guides/docker.md";

#[derive(Default)]
pub(crate) struct InputWatch;

impl InputWatch {
    #[expect(clippy::unused_self, reason = "it has the form of the real one")]
    pub fn run<T>(&self, run: impl FnOnce() -> T) -> (T, Option<PathBuf>) {
        (run(), None)
    }
}

pub(crate) fn check_machine() -> Result<(), String> {
    Err(NEEDS_LINUX.to_owned())
}

pub(crate) fn execute(_: &CommandRun<'_>, _: SimulatedDisk, _: FileSystem) -> Execution {
    unreachable!("`check_machine` has refused")
}

pub(crate) fn place_of_call(_: u64, _: impl FnOnce()) -> Option<String> {
    None
}
