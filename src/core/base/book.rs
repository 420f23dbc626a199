//! The rows of the book's two tables: its patterns, and the systems that are built from them.
//!
//! The types are here and the tables are not, so that the rest of elara can be built without the
//! book.

pub mod lesson;

use std::sync::Arc;

use crate::node::host::Host;
pub use crate::system::pattern::{Pattern, PatternOrigin, StateView};
use crate::system::{Description, SystemConfig};

/// A shipped system.
#[derive(Clone, Debug)]
pub struct ShippedSystem {
    /// Its description.
    pub description: Arc<Description>,
    /// Creates its nodes for a configuration.
    pub host: fn(SystemConfig) -> Box<dyn Host>,
}
