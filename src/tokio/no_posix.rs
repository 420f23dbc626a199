//! Stands in for `posix.rs` on other platforms, where the C library cannot be overridden.

use elara_sandbox::posix::Posix;

pub(crate) const SERVED: Option<&dyn Posix> = None;

#[derive(Default)]
pub(crate) struct Table {
    pub is_unparked: bool,
}
