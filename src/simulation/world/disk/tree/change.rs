//! Pending changes of names, and the dependencies between them.

use crate::world::disk::tree::InodeId;

/// The change of one name: its inode before and after.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameChange {
    pub directory: InodeId,
    pub name: Box<str>,
    pub before: Option<InodeId>,
    pub after: Option<InodeId>,
}

impl NameChange {
    fn is_same_name(&self, other: &Self) -> bool {
        self.directory == other.directory && self.name == other.name
    }
}

/// A create, link, rename, exchange or remove: all of its names change, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryChange {
    pub names: Vec<NameChange>,
    /// Whether a sync has reported it as durable, though it is still pending.
    pub is_reported_durable: bool,
    pub moves_directory: bool,
}

impl DirectoryChange {
    pub const fn new(names: Vec<NameChange>) -> Self {
        Self { names, is_reported_durable: false, moves_directory: false }
    }
}

/// Whether a sync of `directory` makes each pending change durable: those in it, and the earlier changes of names that these also
/// change.
pub fn changes_made_durable(pending: &[DirectoryChange], directory: InodeId) -> Vec<bool> {
    let mut is_durable = vec![false; pending.len()];
    let mut needed: Vec<&NameChange> = Vec::new();
    let mut needs_moves = false;
    for (index, change) in pending.iter().enumerate().rev() {
        let depended_on = |entry: &NameChange| needed.iter().any(|later| later.is_same_name(entry));
        let is_needed =
            change.names.iter().any(|entry| entry.directory == directory || depended_on(entry));
        if is_needed || (change.moves_directory && needs_moves) {
            needs_moves |= change.moves_directory;
            is_durable[index] = true;
            // Names in the directory itself need no entry: all of their changes are durable anyway.
            needed.extend(change.names.iter().filter(|entry| entry.directory != directory));
        }
    }
    is_durable
}
