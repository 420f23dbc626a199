//! The questions that the core has for a system whose nodes are real programs.

use std::sync::Arc;

use elara_base::node::StackFrame;
use elara_base::primitives::ids::NodeId;
use elara_base::system::deployment::Deployment;
use elara_base::system::inputs::RecordedInputs;
use elara_simulation::world::disk::DiskImage;

/// Runs real programs. [`System::programs`](crate::systems::System::programs) returns it.
pub trait Programs {
    /// The disks with which real servers begin.
    ///
    /// # Errors
    /// Which of them could not be made, and why.
    fn first_disks(&self, deployment: &Deployment) -> Result<Arc<[DiskImage]>, String>;

    /// Whether the real machine has failed in the current run.
    fn has_host_error(&self) -> bool;

    /// Calls `runs`, whose traces then have a note for each system call. Returns the sources of
    /// nondeterminism that their programs have used.
    fn watch_calls(&self, runs: &mut dyn FnMut()) -> Vec<String>;

    /// The place in the source code of the disk call with this number, which `run` makes.
    fn place_of_disk_call(&self, node: NodeId, call: u64, run: &dyn Fn()) -> Option<String>;

    /// Looks up the functions of these frames.
    fn name_frames(&self, frames: Vec<&mut StackFrame>);

    /// The working directory and the `PATH` that programs get from this process.
    fn own_inputs(&self) -> RecordedInputs;
}
