//! The changes that a rename, an exchange and a removal make, and the reasons to refuse them.

use elara_base::node::disk::DiskError;
use elara_base::node::unsynced::ChangeKind;

use crate::world::disk::tree::change::{DirectoryChange, NameChange};
use crate::world::disk::tree::{EntryLocation, FileTree, InodeId};

impl FileTree {
    /// The change for a rename; `None` if both names lead to the same inode.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if a file and a directory would replace each other, if the replaced
    /// directory is not empty, or if a directory would move into itself.
    pub fn plan_rename(&self, from: &str, to: &str) -> Result<Option<DirectoryChange>, DiskError> {
        let is_into_itself = is_below(to, from);
        let from = self.locate(from)?;
        let to = self.locate(to)?;
        let moved = self.entry(from).ok_or(DiskError::NotFound)?;
        if self.look_up(from) == self.look_up(to) {
            return Ok(None);
        }

        let moves_directory = self.is_directory(moved);
        let cannot_be_replaced =
            |inode| self.is_directory(inode) != moves_directory || self.has_entries(inode);
        if is_into_itself || self.entry(to).is_some_and(cannot_be_replaced) {
            return Err(DiskError::WrongKind);
        }

        let names = vec![self.name_change(from, None), self.name_change(to, Some(moved))];
        Ok(Some(DirectoryChange {
            moves_directory,
            ..DirectoryChange::new(ChangeKind::Rename, names)
        }))
    }

    /// The change that swaps two names; `None` if both lead to the same inode.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if one is a directory that contains the other.
    pub fn plan_exchange(
        &self,
        first: &str,
        second: &str,
    ) -> Result<Option<DirectoryChange>, DiskError> {
        let is_nested = is_below(first, second) || is_below(second, first);
        let first = self.locate(first)?;
        let second = self.locate(second)?;
        let one = self.entry(first).ok_or(DiskError::NotFound)?;
        let other = self.entry(second).ok_or(DiskError::NotFound)?;

        if is_nested {
            return Err(DiskError::WrongKind);
        }
        if self.look_up(first) == self.look_up(second) {
            return Ok(None);
        }

        let moves_directory = self.is_directory(one) || self.is_directory(other);
        let names = vec![self.name_change(first, Some(other)), self.name_change(second, Some(one))];
        Ok(Some(DirectoryChange {
            moves_directory,
            ..DirectoryChange::new(ChangeKind::Exchange, names)
        }))
    }

    fn has_entries(&self, inode: InodeId) -> bool {
        self.is_directory(inode) && !self.directory(inode).cached.is_empty()
    }

    /// The change for the removal of a file or an empty directory.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if it is a directory that is not empty.
    pub fn plan_remove(&self, path: &str) -> Result<DirectoryChange, DiskError> {
        let location = self.locate(path)?;
        let inode = self.entry(location).ok_or(DiskError::NotFound)?;
        if self.has_entries(inode) {
            return Err(DiskError::WrongKind);
        }
        Ok(DirectoryChange::new(ChangeKind::Remove, vec![self.name_change(location, None)]))
    }

    /// The change that gives this name to `after`, or removes the name.
    pub(super) fn name_change(
        &self,
        location: EntryLocation<'_>,
        after: Option<InodeId>,
    ) -> NameChange {
        let before = self.entry(location);
        NameChange { directory: location.directory, name: location.name.into(), before, after }
    }
}

fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}
