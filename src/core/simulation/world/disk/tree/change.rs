//! Pending changes of names, and the dependencies between them.

use elara_base::node::unsynced::ChangeKind;

use crate::world::disk::differences::CallStamp;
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
    pub kind: ChangeKind,
    /// For a rename: the old name, and then the new one.
    pub names: Vec<NameChange>,
    pub stamp: CallStamp,
    /// Whether a sync has reported it as durable, though it is still pending.
    pub is_reported_durable: bool,
    pub moves_directory: bool,
}

impl DirectoryChange {
    pub fn new(kind: ChangeKind, names: Vec<NameChange>) -> Self {
        let stamp = CallStamp::default();
        Self { kind, names, stamp, is_reported_durable: false, moves_directory: false }
    }

    /// The inode that the change concerns: the one that loses the first name, or else gets it.
    pub fn subject(&self) -> InodeId {
        self.names[0].before.or(self.names[0].after).expect("a name that changes has an inode")
    }

    /// Whether POSIX makes the change durable with a sync of this directory. For a rename, only the
    /// directory of the new name counts.
    fn belongs_to(&self, directory: InodeId) -> bool {
        let names = if self.kind == ChangeKind::Rename { &self.names[1..] } else { &self.names };
        names.iter().any(|entry| entry.directory == directory)
    }
}

/// For each pending change, whether a sync of `directory` makes it durable. That holds for:
///
/// - the changes that belong to the directory;
/// - the earlier changes of a name that a durable change also changes;
/// - the moves of directories before a durable one, because such moves become durable in order.
pub fn changes_made_durable(pending: &[DirectoryChange], directory: InodeId) -> Vec<bool> {
    let has_moves_out = pending
        .iter()
        .any(|change| change.names[0].directory == directory && !change.belongs_to(directory));

    // A change depends only on earlier ones, so one pass from the newest finds them all.
    let mut is_durable = vec![false; pending.len()];
    let mut needed: Vec<&NameChange> = Vec::new();
    let mut needs_moves = false;
    for (index, change) in pending.iter().enumerate().rev() {
        let depended_on = |entry: &NameChange| needed.iter().any(|later| later.is_same_name(entry));
        let is_needed = change.belongs_to(directory) || change.names.iter().any(depended_on);
        if is_needed || (change.moves_directory && needs_moves) {
            needs_moves |= change.moves_directory;
            is_durable[index] = true;

            // Names in the directory itself need no entry, because all of their changes are durable
            // anyway. The exception is a rename out of the directory.
            let names = change.names.iter();
            needed.extend(names.filter(|entry| has_moves_out || entry.directory != directory));
        }
    }
    is_durable
}
