//! Directories: the names in the cache, the durable names on the platter, and the pending changes.
//!
//! A create, link, rename, exchange or remove is one [`DirectoryChange`]: one or two names change
//! together. It applies to the cache at once, and is pending until its directory is synced: for a
//! rename, that of the new name. The changes that survive a power failure are applied in order.
//!
//! Three rules keep the platter consistent:
//!
//! - A sync of a directory also makes the earlier changes durable on which its own changes depend,
//!   even in other directories.
//! - An inode has only one name: a surviving rename removes its other name, wherever it is. So a
//!   hard link is an inode of its own, which points to the file, and renames never add to a file's
//!   names or take from them.
//! - Renames of directories become durable in order. Otherwise two directories could contain each
//!   other.

mod attributes;
mod change;
mod durable;
mod image;
mod links;
mod paths;
#[cfg(test)]
mod tests;

use std::mem;

use elara_base::node::disk::DiskError;
use elara_base::node::unsynced::ChangeKind;
use elara_base::primitives::sorted::SortedMap;

use crate::world::disk::differences::CallStamp;
use crate::world::disk::file::FileContent;
pub use crate::world::disk::tree::attributes::AttributeChange;
pub use crate::world::disk::tree::change::DirectoryChange;
use crate::world::disk::tree::change::NameChange;
pub use crate::world::disk::tree::durable::DirectorySync;
pub use crate::world::disk::tree::paths::LastPaths;

/// A file or a directory, independent of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct InodeId(u32);

impl InodeId {
    pub const fn number(self) -> u64 {
        self.0 as u64
    }
}

/// The root directory, which always exists.
const ROOT: InodeId = InodeId(0);

#[derive(Clone, Debug)]
enum Inode {
    /// Free for reuse.
    Free,
    File(FileContent),
    Directory(Directory),
    /// A further name of this file.
    Link(InodeId),
}

type Names = SortedMap<Box<str>, InodeId>;

#[derive(Clone, Debug, Default)]
struct Directory {
    cached: Names,
    platter: Names,
}

/// The files and directories of one disk.
#[derive(Clone, Debug)]
pub struct FileTree {
    inodes: Vec<Inode>,
    /// For each inode, the number of names in the cache that lead to it.
    name_counts: Vec<u32>,
    /// The attributes of the inodes that have some.
    attributes: SortedMap<InodeId, Box<[u8]>>,
    attribute_changes: Vec<AttributeChange>,
    free: Vec<InodeId>,
    pending: Vec<DirectoryChange>,
    /// The number of inodes that lost a name since the last
    /// [`collect_garbage`](Self::collect_garbage).
    unlinked: usize,
}

impl Default for FileTree {
    fn default() -> Self {
        Self {
            inodes: vec![Inode::Directory(Directory::default())],
            name_counts: vec![0],
            attributes: SortedMap::new(),
            attribute_changes: Vec::new(),
            free: Vec::new(),
            pending: Vec::new(),
            unlinked: 0,
        }
    }
}

/// A name in a directory. The directory exists; the name may be unused.
#[derive(Clone, Copy, Debug)]
pub struct EntryLocation<'p> {
    directory: InodeId,
    name: &'p str,
}

impl FileTree {
    pub fn file(&self, file: InodeId) -> &FileContent {
        match &self.inodes[file.0 as usize] {
            Inode::File(content) => content,
            _ => unreachable!("an open file is a file"),
        }
    }

    pub fn file_mut(&mut self, file: InodeId) -> &mut FileContent {
        match &mut self.inodes[file.0 as usize] {
            Inode::File(content) => content,
            _ => unreachable!("an open file is a file"),
        }
    }

    /// All files, named or not, in order.
    pub fn files(&self) -> impl Iterator<Item = (InodeId, &FileContent)> {
        (0..).map(InodeId).zip(&self.inodes).filter_map(|(id, inode)| match inode {
            Inode::File(content) => Some((id, content)),
            _ => None,
        })
    }

    /// Like [`files`](Self::files).
    pub fn files_mut(&mut self) -> impl Iterator<Item = (InodeId, &mut FileContent)> {
        self.inodes.iter_mut().enumerate().filter_map(|(index, inode)| match inode {
            Inode::File(content) => Some((InodeId(index as u32), content)),
            _ => None,
        })
    }

    fn directories(&self) -> impl Iterator<Item = (InodeId, &Directory)> {
        (0..).map(InodeId).zip(&self.inodes).filter_map(|(id, inode)| match inode {
            Inode::Directory(directory) => Some((id, directory)),
            _ => None,
        })
    }

    /// The total size, in bytes, of all files that have a name.
    pub fn used_bytes(&self) -> u64 {
        let named = self.files().filter(|(id, _)| self.name_counts[id.0 as usize] > 0);
        named.map(|(_, content)| content.bytes().len() as u64).sum()
    }

    /// A path of a file or a directory; empty if it has no name.
    pub fn path(&self, inode: InodeId) -> String {
        let mut names = self.directories().flat_map(|(id, directory)| {
            directory.cached.iter().map(move |(name, named)| (id, name, *named))
        });
        match names.find(|(.., named)| self.follow(*named) == inode) {
            None => String::new(),
            Some((ROOT, name, _)) => name.to_string(),
            Some((parent, name, _)) => format!("{}/{name}", self.path(parent)),
        }
    }

    /// The directory of this path.
    ///
    /// # Errors
    /// `NotFound`; `WrongKind` if a part of the path is a file.
    pub fn find_directory(&self, path: &str) -> Result<InodeId, DiskError> {
        if path.is_empty() {
            return Ok(ROOT);
        }
        path.split('/').try_fold(ROOT, |directory, name| {
            let inode = *self.directory(directory).cached.get(name).ok_or(DiskError::NotFound)?;
            if self.is_directory(inode) { Ok(inode) } else { Err(DiskError::WrongKind) }
        })
    }

    /// The directory and the last name of a path.
    ///
    /// # Errors
    /// `NotFound` if the directory does not exist or the name is empty; `WrongKind` if a part of
    /// the path is a file, and for the root.
    pub fn locate<'p>(&self, path: &'p str) -> Result<EntryLocation<'p>, DiskError> {
        if path.is_empty() {
            return Err(DiskError::WrongKind);
        }

        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let directory = self.find_directory(parent)?;
        if name.is_empty() {
            return Err(DiskError::NotFound);
        }
        Ok(EntryLocation { directory, name })
    }

    /// Like [`locate`](Self::locate), for a name that is to be created.
    ///
    /// # Errors
    /// Also `Exists`.
    pub fn locate_unused<'p>(&self, path: &'p str) -> Result<EntryLocation<'p>, DiskError> {
        if path.is_empty() {
            return Err(DiskError::Exists);
        }
        let location = self.locate(path)?;
        if self.entry(location).is_some() { Err(DiskError::Exists) } else { Ok(location) }
    }

    /// The file or the directory with this name.
    pub fn look_up(&self, location: EntryLocation<'_>) -> Option<InodeId> {
        self.entry(location).map(|entry| self.follow(entry))
    }

    /// The inode with this name, which may be a link.
    fn entry(&self, location: EntryLocation<'_>) -> Option<InodeId> {
        self.directory(location.directory).cached.get(location.name).copied()
    }

    /// The file of a link; any other inode itself.
    pub fn follow(&self, entry: InodeId) -> InodeId {
        match self.inodes[entry.0 as usize] {
            Inode::Link(file) => file,
            _ => entry,
        }
    }

    pub fn is_directory(&self, inode: InodeId) -> bool {
        matches!(self.inodes[inode.0 as usize], Inode::Directory(_))
    }

    pub fn list(&self, directory: InodeId) -> Vec<String> {
        self.directory(directory).cached.keys().map(ToString::to_string).collect()
    }

    /// Creates an empty file under an unused name.
    pub fn create_file(&mut self, location: EntryLocation<'_>) -> InodeId {
        self.create(location, Inode::File(FileContent::default()))
    }

    /// Creates an empty directory under an unused name.
    pub fn create_directory(&mut self, location: EntryLocation<'_>) -> InodeId {
        self.create(location, Inode::Directory(Directory::default()))
    }

    /// Gives a file a further name, which is unused.
    pub fn create_link(&mut self, location: EntryLocation<'_>, file: InodeId) {
        assert!(matches!(self.inodes[file.0 as usize], Inode::File(_)), "only files have links");
        self.create(location, Inode::Link(file));
    }

    fn create(&mut self, location: EntryLocation<'_>, inode: Inode) -> InodeId {
        let kind = match inode {
            Inode::Directory(_) => ChangeKind::MakeDirectory,
            Inode::Link(_) => ChangeKind::Link,
            Inode::File(_) | Inode::Free => ChangeKind::Create,
        };

        let id = self.allocate(inode);
        let entry = self.name_change(location, Some(id));
        assert!(entry.before.is_none(), "callers check that the name is unused");
        self.apply(DirectoryChange::new(kind, vec![entry]));
        id
    }

    /// Adds a durable file with this content, or else a durable directory, under a name that has
    /// never been used.
    pub fn install(&mut self, location: EntryLocation<'_>, content: Option<&[u8]>) -> InodeId {
        let id = self.allocate(match content {
            Some(bytes) => Inode::File(FileContent::durable(bytes)),
            None => Inode::Directory(Directory::default()),
        });

        let EntryLocation { directory, name } = location;
        let cached = self.set_cached_name(directory, name, Some(id));
        let durable = set_name(&mut self.directory_mut(directory).platter, name, Some(id));
        assert!(cached.is_none() && durable.is_none(), "the name was never used");
        id
    }

    /// Creates an empty file without a name.
    pub fn create_unnamed(&mut self) -> InodeId {
        self.unlinked += 1;
        self.allocate(Inode::File(FileContent::default()))
    }

    fn allocate(&mut self, inode: Inode) -> InodeId {
        if let Some(free) = self.free.pop() {
            self.inodes[free.0 as usize] = inode;
            return free;
        }
        self.inodes.push(inode);
        self.name_counts.push(0);
        InodeId(u32::try_from(self.inodes.len() - 1).expect("fewer than 2^32 files"))
    }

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
    fn name_change(&self, location: EntryLocation<'_>, after: Option<InodeId>) -> NameChange {
        let before = self.entry(location);
        NameChange { directory: location.directory, name: location.name.into(), before, after }
    }

    /// Applies a change to the cache. It is pending from now on.
    pub fn apply(&mut self, change: DirectoryChange) {
        for entry in &change.names {
            let before = self.set_cached_name(entry.directory, &entry.name, entry.after);
            assert!(before == entry.before, "no name has changed since the plan");
        }

        self.unlinked += change.names.iter().filter(|entry| entry.before.is_some()).count();
        self.pending.push(change);
    }

    /// Notes the call that has made the last change. Returns its kind, and the file or directory
    /// that it concerns.
    pub fn stamp_last(&mut self, stamp: CallStamp) -> (ChangeKind, InodeId) {
        let change = self.pending.last_mut().expect("a change was just made");
        change.stamp = stamp;
        let kind = change.kind;
        let subject = change.subject();
        (kind, self.follow(subject))
    }

    /// The changes that are not on the platter, the oldest first.
    pub fn pending(&self) -> &[DirectoryChange] {
        &self.pending
    }

    /// Undoes the last pending change.
    pub fn undo(&mut self) {
        let change = self.pending.pop().expect("a change that is undone was pending");
        for entry in change.names.iter().rev() {
            let after = self.set_cached_name(entry.directory, &entry.name, entry.before);
            assert!(after == entry.after, "changes are undone in reverse order");
        }
        // If the change has created an inode, that is now garbage.
        self.unlinked += 1;
    }

    /// Whether enough inodes lost their names to make [`collect_garbage`](Self::collect_garbage)
    /// worthwhile.
    pub const fn needs_garbage_collection(&self) -> bool {
        self.unlinked > self.inodes.len() / 4
    }

    /// Frees the inodes that no name or pending change refers to, except those `in_use`.
    pub fn collect_garbage(&mut self, in_use: impl Iterator<Item = InodeId>) {
        let mut worklist: Vec<InodeId> = in_use.chain([ROOT]).collect();
        for entry in self.pending.iter().flat_map(|change| &change.names) {
            worklist.push(entry.directory);
            worklist.extend(entry.before);
            worklist.extend(entry.after);
        }

        let mut used = vec![false; self.inodes.len()];
        while let Some(inode) = worklist.pop() {
            if mem::replace(&mut used[inode.0 as usize], true) {
                continue;
            }
            match &self.inodes[inode.0 as usize] {
                Inode::Directory(Directory { cached, platter }) => {
                    worklist.extend(cached.values().chain(platter.values()));
                }
                Inode::Link(file) => worklist.push(*file),
                Inode::File(_) | Inode::Free => {}
            }
        }

        self.attributes.retain(|inode, _| used[inode.0 as usize]);
        self.attribute_changes.retain(|change| used[change.inode.0 as usize]);
        for (index, used) in used.into_iter().enumerate() {
            if !used && !matches!(self.inodes[index], Inode::Free) {
                self.inodes[index] = Inode::Free;
                self.free.push(InodeId(index as u32));
            }
        }
        self.count_names();
        self.unlinked = 0;
    }

    /// All names and pending changes as text, for comparisons.
    #[cfg(test)]
    pub fn describe(&self) -> String {
        let directories: Vec<_> = self.directories().collect();
        let attributes = (&self.attributes, &self.attribute_changes);
        format!("{directories:?} {:?} {attributes:?}", self.pending)
    }

    fn directory(&self, directory: InodeId) -> &Directory {
        match &self.inodes[directory.0 as usize] {
            Inode::Directory(directory) => directory,
            _ => unreachable!("a name is in a directory"),
        }
    }

    fn directory_mut(&mut self, directory: InodeId) -> &mut Directory {
        match &mut self.inodes[directory.0 as usize] {
            Inode::Directory(directory) => directory,
            _ => unreachable!("a name is in a directory"),
        }
    }
}

/// Sets a name's inode; returns the previous one.
fn set_name(names: &mut Names, name: &str, new: Option<InodeId>) -> Option<InodeId> {
    match new {
        Some(inode) => names.insert(name.into(), inode),
        None => names.remove(name),
    }
}

fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}
