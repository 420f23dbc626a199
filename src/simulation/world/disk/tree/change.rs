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

    /// The inode that had the first name, or else has got it.
    pub fn subject(&self) -> InodeId {
        self.names[0].before.or(self.names[0].after).expect("a name that changes has an inode")
    }

    /// Whether POSIX makes it durable with a sync of this directory. For a rename, only that of the
    /// new name counts.
    fn belongs_to(&self, directory: InodeId) -> bool {
        let mut names = self.names.iter().skip(usize::from(self.kind == ChangeKind::Rename));
        names.any(|entry| entry.directory == directory)
    }
}

/// Whether a sync of `directory` makes each pending change durable: those in it, and the earlier
/// changes of names that these also change.
pub fn changes_made_durable(pending: &[DirectoryChange], directory: InodeId) -> Vec<bool> {
    let mut is_durable = vec![false; pending.len()];
    let mut needed: Vec<&NameChange> = Vec::new();
    let mut needs_moves = false;
    let moves_out =
        |it: &DirectoryChange| it.names[0].directory == directory && !it.belongs_to(directory);
    let has_moves_out = pending.iter().any(moves_out);
    for (index, change) in pending.iter().enumerate().rev() {
        let depended_on = |entry: &NameChange| needed.iter().any(|later| later.is_same_name(entry));
        let is_needed = change.belongs_to(directory) || change.names.iter().any(depended_on);
        if is_needed || (change.moves_directory && needs_moves) {
            needs_moves |= change.moves_directory;
            is_durable[index] = true;
            // Names in the directory itself mostly need no entry: all of their changes are durable
            // anyway.
            needed.extend(
                change.names.iter().filter(|it| has_moves_out || it.directory != directory),
            );
        }
    }
    is_durable
}
