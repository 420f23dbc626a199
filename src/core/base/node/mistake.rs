//! A mistake in a test, as opposed to a bug in the system that it tests.

use std::panic::resume_unwind;

/// The payload of a panic that ends a run with an error instead of a verdict. Its text names the
/// mistake and the fix.
#[derive(Debug)]
pub struct Mistake(pub String);

impl Mistake {
    /// Ends the run. Call it only where a panic counts as one of node code.
    #[cold]
    pub fn raise(text: String) -> ! {
        resume_unwind(Box::new(Self(text)))
    }
}
