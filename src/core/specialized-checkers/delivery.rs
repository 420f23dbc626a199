//! Checkers of delivery in order, for frames and for notifications.

pub mod ordered_channel;
pub mod watch_completeness;

use elara_checkers::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] = &[watch_completeness::ENTRY, ordered_channel::ENTRY];
