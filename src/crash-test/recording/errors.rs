//! The runs of a command in which a call fails.

use elara_base::words::join_list;

use crate::execution::FailingCall;
use crate::recording::{Origin, RecordedCommand};
use crate::step::{DiskStep, InjectedError, InjectedErrorKind};
use crate::subject::Subject;

impl RecordedCommand<'_> {
    /// All errors that can be injected, in order.
    #[must_use]
    pub fn errors(&self) -> Vec<InjectedError> {
        (1..=self.steps().len()).flat_map(|step| self.errors_of(step)).collect()
    }

    fn errors_of(&self, step: usize) -> Vec<InjectedError> {
        let found = step.checked_sub(1).and_then(|index| self.steps().get(index));
        let Some(found) = found.filter(|it| !it.is_acknowledgement()) else { return Vec::new() };
        let possible = &self.execution.possible_errors;
        let later = &possible[possible.partition_point(|it| it.number < found.call)..];
        let own = later.iter().take_while(|it| it.number == found.call);
        own.map(|it| InjectedError { step, kind: it.kind }).collect()
    }

    /// The same run, in which a call fails. It may end in any way.
    ///
    /// # Errors
    /// If that is none of its [errors](Self::errors).
    pub fn with_error(&self, error: InjectedError) -> Result<Self, String> {
        let (InjectedError { step, kind }, possible) = (error, self.errors_of(error.step));
        if possible.is_empty() {
            return Err(format!("step {step} is no call that can fail; --steps lists the steps"));
        }
        if !possible.contains(&error) {
            let possible = join_list(possible.iter().map(|it| format!("`{it}`")).collect());
            return Err(format!("step {step} cannot fail in that way; it allows {possible}"));
        }
        let failing = Some(FailingCall { number: self.steps()[step - 1].call, kind });
        Ok(self.record(Origin { failing, ..self.origin.clone() }, self.checkpoints[&0].clone()))
    }

    /// If `error` has filled the disk in the run `failed`: the error that fills it only at the
    /// next other call that it has refused there. If that does the same harm, `error` is innocent.
    #[must_use]
    pub fn next_error(&self, error: InjectedError, failed: &Self) -> Option<InjectedError> {
        let mut hit = failed.steps().iter().filter(|it| it.error.is_some());
        let first = hit.next()?;
        let same_step = |other: &DiskStep| {
            let later = (1..).zip(self.steps()).skip(error.step);
            let alike = later.filter(|(_, it)| it.repeats(other));
            alike
                .flat_map(|(step, _)| self.errors_of(step))
                .find(|it| it.kind == InjectedErrorKind::Full)
        };
        hit.filter(|it| !it.repeats(first)).find_map(same_step)
    }
}
