//! The faults `put-error` of one process that have not hit a put yet.

use std::sync::{Mutex, MutexGuard};

use elara_base::node::intervention::PutError;

/// The number of each fault, and its error, in the order of their starts.
#[derive(Default)]
pub(crate) struct PutErrors(Mutex<Vec<(u32, PutError)>>);

impl PutErrors {
    fn armed(&self) -> MutexGuard<'_, Vec<(u32, PutError)>> {
        self.0.lock().expect("no code panics with this lock")
    }

    pub fn arm(&self, fault: u32, error: PutError) {
        self.armed().push((fault, error));
    }

    pub fn disarm(&self, fault: u32) {
        self.armed().retain(|(armed, _)| *armed != fault);
    }

    /// Whether a fault gives this error to the running put. If so, that fault is reported and ends.
    #[cfg(feature = "object_store")]
    pub fn hits(&self, error: PutError) -> bool {
        use elara_base::node::context::Machine;
        use elara_base::node::intervention::InterventionResult;

        let fault = self.armed().iter().find(|(_, armed)| *armed == error).map(|(fault, _)| *fault);
        let Some(fault) = fault else { return false };

        self.disarm(fault);
        let result = InterventionResult::PutFailed(error);
        Machine::current(|machine| machine.report_intervention(fault, result));
        true
    }
}
