//! The runs of a command in which a call fails.

use elara_base::words::join_list;

use crate::execution::FailingCall;
use crate::recording::{RecordedCommand, RecordingInputs};
use elara_diagnosis::operation::{DiskOperation, InjectedError, InjectedErrorKind};
use elara_diagnosis::subject::Subject;

impl RecordedCommand<'_> {
    /// All errors that can be injected, in order.
    #[must_use]
    pub fn errors(&self) -> Vec<InjectedError> {
        (1..=self.operations().len()).flat_map(|operation| self.errors_of(operation)).collect()
    }

    /// The errors that the operation with this number, from 1, can have.
    fn errors_of(&self, operation: usize) -> Vec<InjectedError> {
        let call = match operation.checked_sub(1).and_then(|index| self.operations().get(index)) {
            Some(found) if !found.is_acknowledgement() => found.call,
            _ => return Vec::new(),
        };

        let possible = &self.execution.possible_errors;
        let first = possible.partition_point(|error| error.number < call);
        let of_call = possible[first..].iter().take_while(|error| error.number == call);
        of_call.map(|error| InjectedError { operation, kind: error.kind }).collect()
    }

    /// The same run, in which a call fails. It may end in any way.
    ///
    /// # Errors
    /// If `error` is not one of its [errors](Self::errors).
    pub fn with_error(&self, error: InjectedError) -> Result<Self, String> {
        let InjectedError { operation, kind } = error;
        let possible = self.errors_of(operation);
        if possible.is_empty() {
            return Err(format!(
                "operation {operation} is no call that can fail; --operations lists the operations"
            ));
        }
        if !possible.contains(&error) {
            let possible = join_list(possible.iter().map(|error| format!("`{error}`")).collect());
            return Err(format!(
                "operation {operation} cannot fail in that way; it allows {possible}"
            ));
        }

        let failing = Some(FailingCall { number: self.operations()[operation - 1].call, kind });
        Ok(self.record(
            RecordingInputs { failing, ..self.inputs.clone() },
            self.checkpoints[&0].clone(),
        ))
    }

    /// If `error` has filled the disk in the run `failed`, returns the error that fills it later:
    /// at the next different call that the full disk refused. If that error does the same harm,
    /// `error` is not the cause.
    #[must_use]
    pub fn next_error(&self, error: InjectedError, failed: &Self) -> Option<InjectedError> {
        let full_disk_at = |refused: &DiskOperation| {
            let later = (1..).zip(self.operations()).skip(error.operation);
            let alike = later.filter(|(_, operation)| operation.repeats(refused));
            let mut errors = alike.flat_map(|(number, _)| self.errors_of(number));
            errors.find(|error| error.kind == InjectedErrorKind::Full)
        };

        let mut refused = failed.operations().iter().filter(|operation| operation.error.is_some());
        let first = refused.next()?;
        refused.filter(|operation| !operation.repeats(first)).find_map(full_disk_at)
    }
}
