//! Tells whether two clusters run the same code of a user.

use std::any::TypeId;
use std::sync::atomic::{AtomicUsize, Ordering};

use elara_sandbox::captures::scalar_of;

/// Identifies a function of the user within this process. Functions with equal ids behave alike.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct CodeId {
    pub(crate) of_type: TypeId,
    /// Tells apart the values of that type, if it has several: the address of a function, or a new
    /// number for each closure that captures variables, because those cannot be compared.
    pub(crate) instance: Option<usize>,
    /// Its captured value, if that can be compared between processes.
    pub(crate) scalar: Option<u64>,
}

impl CodeId {
    #[must_use]
    pub fn of<F: 'static>(function: &F) -> Self {
        static INSTANCES: AtomicUsize = AtomicUsize::new(0);
        let instance = (size_of::<F>() > 0).then(|| INSTANCES.fetch_add(1, Ordering::Relaxed));
        let scalar = if instance.is_none() { Some(0) } else { scalar_of(function) };
        Self { of_type: TypeId::of::<F>(), instance, scalar }
    }

    /// Identifies the function in any process of this program; `None` if what it captures cannot be
    /// compared.
    #[must_use]
    pub fn across_processes(&self) -> Option<(TypeId, u64)> {
        Some((self.of_type, self.scalar?))
    }
}
