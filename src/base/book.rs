//! The rows of the book's two tables: its patterns, and the systems that are built from them.
//!
//! The types are here and the tables are not, so that the rest of elara can be built without the book.

use crate::node::host::Host;
use crate::system::{Description, SystemConfig};

/// A pattern, or an additional rule of a protocol.
#[derive(Clone, Copy, Debug)]
pub struct Pattern {
    /// Its name, in kebab-case.
    pub name: &'static str,
    /// Where it is described.
    pub origin: PatternOrigin,
    /// Its purpose, in one sentence.
    pub about: &'static str,
    /// Other words by which people look for it, in kebab-case: synonyms, its parts, and the problem that it solves.
    pub synonyms: &'static [&'static str],
    /// The content of its file; empty if it has none.
    pub source: &'static str,
}

/// The publication that describes a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternOrigin {
    /// A chapter of the book.
    Chapter(u8),
    /// A publication other than the book.
    Publication(&'static str),
}

/// A shipped system.
#[derive(Clone, Copy, Debug)]
pub struct ShippedSystem {
    /// Its description.
    pub description: &'static Description,
    /// Creates its nodes for a configuration.
    pub host: fn(SystemConfig) -> Box<dyn Host>,
}
