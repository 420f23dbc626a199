//! The real machine under the commands of a test. It may fail, and its files may change.

use std::sync::OnceLock;

use elara_base::node::unsynced::FileSystem;
use elara_base::primitives::printable::printable_line;
use elara_simulation::world::disk::SimulatedDisk;

use crate::execution::{CommandRun, End, Execution};
use crate::kernel::{self, InputWatch};
use crate::recording::RecordedCommand;
use crate::report::{Covered, CrashReport};
use crate::search::CrashOptions;
use elara_diagnosis::subject::Subject;

/// The greatest number of characters of a path in a message.
const SHOWN_MAX: usize = 300;

#[derive(Default)]
pub(super) struct Host {
    inputs: InputWatch,
    /// Its first error in any command, with the remedy.
    error: OnceLock<String>,
    /// The sentences about the first real file that a command has seen change.
    change: OnceLock<String>,
}

impl Host {
    /// Executes a command. Once a real file has changed, every command ends with a host error,
    /// because its own result proves nothing.
    pub fn execute(
        &self,
        run: &CommandRun<'_>,
        disk: SimulatedDisk,
        file_system: FileSystem,
    ) -> Execution {
        let (mut execution, changed) = self.inputs.run(|| kernel::execute(run, disk, file_system));
        if let End::HostError(error) = &execution.end {
            self.error.get_or_init(|| error.clone());
        } else if let Some(path) = changed {
            let path = printable_line(&path.to_string_lossy(), SHOWN_MAX);
            _ = self.change.set(format!(
                "The real file {path} has changed during the test, and a command has looked at it \
                 or listed it. Test again while it stays as it is."
            ));
        }

        if let Some(change) = self.change.get() {
            execution.end = End::HostError(change.clone());
        }
        execution
    }

    /// Like [`Execution::demand_success`], but a change is left to [`RecordedCommand::conclude`].
    pub fn demand_success(&self, execution: Execution, role: &str) -> Result<Execution, String> {
        if self.change.get().is_some() { Ok(execution) } else { execution.demand_success(role) }
    }
}

impl RecordedCommand<'_> {
    /// Checks that the real machine has not disturbed any command of this test so far.
    ///
    /// # Errors
    /// Its first error or the first change of a real file, with the remedy.
    pub fn check_host(&self) -> Result<(), String> {
        let Host { error, change, .. } = &*self.inputs.host;
        match error.get().or_else(|| change.get()) {
            Some(message) => Err(message.clone()),
            None => Ok(()),
        }
    }

    /// The result of a test, unless the real machine has disturbed it. If a real file has changed,
    /// no state counts: nothing tells which version of the file is the one that was meant.
    pub(crate) fn conclude(
        &self,
        result: Result<CrashReport, String>,
        options: &CrashOptions<'_>,
    ) -> Result<CrashReport, String> {
        let Host { error, change, .. } = &*self.inputs.host;
        if let Some(error) = error.get() {
            return Err(error.clone());
        }
        let Some(change) = change.get() else { return result };

        // The totals stay, so that shards can be merged.
        let report = result.unwrap_or_default();
        let untested = |covered| Covered { tested: 0, ..covered };
        Ok(CrashReport {
            points: Covered { tested: 0, of: self.operations().len() as u64 },
            recovery_points: report.recovery_points.map(untested),
            second_points: report.second_points.map(untested),
            errors: report.errors.map(untested),
            doubts: vec![change.clone()],
            ..options.empty_report(self.inputs.commands.run.clone())
        })
    }
}
