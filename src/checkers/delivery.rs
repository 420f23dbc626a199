//! Checkers of delivery (once, in order, within bounds) for requests, frames, notifications and
//! their queues.

pub mod at_most_once;
pub mod bounded_resources;
pub mod ordered_channel;
pub mod watch_completeness;

use crate::registry::RegistryEntry;

pub(crate) const CHECKERS: &[RegistryEntry] = &[
    at_most_once::ENTRY,
    watch_completeness::ENTRY,
    ordered_channel::ENTRY,
    bounded_resources::ENTRY,
];
