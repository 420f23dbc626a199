//! Tells whether two clusters run the same code of a user.

use std::any::TypeId;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Identifies a function of the user within this process. Functions with equal ids behave alike.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct CodeId {
    pub(crate) of_type: TypeId,
    /// Tells apart the values of that type, if it has several: the address of a function, or a new
    /// number for each closure that captures variables, because those cannot be compared.
    pub instance: Option<usize>,
    /// What it captures, if that is a single number, flag or reference to a constant.
    pub scalar: Option<u64>,
}

impl CodeId {
    #[must_use]
    pub fn of<F: 'static>(function: &F) -> Self {
        static INSTANCES: AtomicUsize = AtomicUsize::new(0);
        let instance = (size_of::<F>() > 0).then(|| INSTANCES.fetch_add(1, Ordering::Relaxed));
        Self {
            of_type: TypeId::of::<F>(),
            instance,
            scalar: elara_sandbox::captures::scalar_of(function),
        }
    }
}
