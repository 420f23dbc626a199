//! The ways in which pending changes of names reach the platter, and so become durable: a sync, a
//! commit of the journal, or survival in a power failure.

use std::mem;

use crate::world::disk::tree::change::{DirectoryChange, NameChange, changes_made_durable};
use crate::world::disk::tree::{FileTree, Inode, InodeId, set_name};

/// The effects of a directory sync, for undoing it.
#[derive(Clone, Debug)]
pub struct DirectorySync {
    /// The changes that were pending before it.
    pub pending: Vec<DirectoryChange>,
    /// The names written on the platter; `before` is what the platter had.
    written: Vec<NameChange>,
}

impl FileTree {
    /// Makes the changes of a directory durable, with the earlier changes that they depend on.
    pub fn sync(&mut self, directory: InodeId) -> DirectorySync {
        let pending = mem::take(&mut self.pending);
        let is_durable = changes_made_durable(&pending, directory);

        let mut written = Vec::new();
        for (change, is_durable) in pending.iter().zip(is_durable) {
            if !is_durable {
                self.pending.push(change.clone());
                continue;
            }
            for entry in &change.names {
                let before = self.write_to_platter(entry);
                written.push(NameChange { before, ..entry.clone() });
            }
        }
        DirectorySync { pending, written }
    }

    /// Makes nothing durable, though the sync of this directory reports success.
    pub fn lying_sync(&mut self, directory: InodeId) -> DirectorySync {
        let pending = self.pending.clone();
        let is_reported = changes_made_durable(&pending, directory);
        for (change, is_reported) in self.pending.iter_mut().zip(is_reported) {
            change.is_reported_durable |= is_reported;
        }
        DirectorySync { pending, written: Vec::new() }
    }

    /// Undoes the last sync of a directory.
    pub fn undo_sync(&mut self, sync: DirectorySync) {
        for entry in sync.written.iter().rev() {
            set_name(&mut self.directory_mut(entry.directory).platter, &entry.name, entry.before);
        }
        self.pending = sync.pending;
    }

    /// Moves the oldest pending changes to the platter, as long as they are durable. This cannot be
    /// undone.
    pub fn settle(&mut self, is_durable: impl Fn(&DirectoryChange) -> bool) {
        let mut pending = mem::take(&mut self.pending);
        let count = pending.iter().take_while(|change| is_durable(change)).count();
        for entry in pending.drain(..count).flat_map(|change| change.names) {
            self.write_to_platter(&entry);
        }
        self.pending = pending;
    }

    /// Drops the cache in a power failure: applies the surviving pending changes to the platter,
    /// and reloads the cache from it. `survives` is called for each, in order.
    pub fn lose_cache(&mut self, mut survives: impl FnMut(&DirectoryChange) -> bool) {
        let mut lost_directory_move = false;
        for change in mem::take(&mut self.pending) {
            // Moves of directories survive only in order, or two could end up inside each other.
            if !survives(&change) || (change.moves_directory && lost_directory_move) {
                lost_directory_move |= change.moves_directory;
                continue;
            }

            // An inode has only one name. If an earlier rename of it was lost, the platter still
            // has an older name, which must go.
            let is_rename = change.names.len() > 1;
            for entry in change.names {
                if is_rename && let Some(file) = entry.after {
                    self.remove_platter_names(file);
                }
                self.write_to_platter(&entry);
            }
        }

        for inode in &mut self.inodes {
            if let Inode::Directory(directory) = inode {
                directory.cached.clone_from(&directory.platter);
            }
        }
        self.count_names();
        // Any inode may have lost its name, so this makes a garbage collection due.
        self.unlinked = self.inodes.len();
    }

    /// Applies the change of one name to the platter. Returns the inode that had the name there.
    fn write_to_platter(&mut self, entry: &NameChange) -> Option<InodeId> {
        let names = &mut self.directory_mut(entry.directory).platter;
        let before = set_name(names, &entry.name, entry.after);
        if before.is_some() {
            self.unlinked += 1;
        }
        before
    }

    fn remove_platter_names(&mut self, file: InodeId) {
        for inode in &mut self.inodes {
            if let Inode::Directory(directory) = inode {
                directory.platter.retain(|_, &mut named| named != file);
            }
        }
    }
}
