//! Walks of the whole tree: the paths of all inodes that a power failure could leave, and a digest
//! of the cache.

use std::hash::{Hash, Hasher};

use elara_base::primitives::digest::Digest;

use crate::world::disk::tree::{Directory, FileTree, InodeId, ROOT};

/// For each inode, its current name. An inode without one has the last name that a pending change
/// gave it or took from it, because a power failure may bring that name back.
pub struct LastPaths<'a> {
    names: Vec<Option<LastName<'a>>>,
}

#[derive(Clone, Copy)]
struct LastName<'a> {
    directory: InodeId,
    name: &'a str,
    /// The last call that has changed the name; `None` if the name is in the cache.
    until: Option<u64>,
}

impl LastPaths<'_> {
    /// The path of an inode; `None` if no power failure can leave the inode in the tree.
    pub fn of(&self, mut inode: InodeId) -> Option<String> {
        let mut parts = Vec::new();
        while inode != ROOT {
            let LastName { directory, name, .. } = self.names[inode.0 as usize]?;
            parts.push(name);
            inode = directory;
            if parts.len() > self.names.len() {
                // Names of different times may form a cycle.
                return None;
            }
        }

        parts.reverse();
        Some(parts.join("/"))
    }

    /// The path of a name in a directory; `None` as for [`of`](Self::of).
    pub fn of_name(&self, directory: InodeId, name: &str) -> Option<String> {
        let parent = self.of(directory)?;
        Some(if parent.is_empty() { name.to_owned() } else { format!("{parent}/{name}") })
    }

    /// The call by which an inode has lost its last name; `None` if it still has one.
    pub fn unnamed_by(&self, inode: InodeId) -> Option<u64> {
        self.names[inode.0 as usize]?.until
    }
}

impl FileTree {
    /// The paths of all inodes that a power failure could leave in the tree. The first `committed`
    /// pending changes cannot be lost any more, so their old names do not count.
    pub fn last_paths(&self, committed: usize) -> LastPaths<'_> {
        let mut names = vec![None; self.inodes.len()];
        for change in &self.pending[committed..] {
            for entry in &change.names {
                let name = LastName {
                    directory: entry.directory,
                    name: &entry.name,
                    until: Some(change.stamp.call),
                };
                for inode in entry.before.into_iter().chain(entry.after) {
                    names[self.follow(inode).0 as usize] = Some(name);
                }
            }
        }

        // Current names replace those of the changes. Hard links go first, so that a file's own
        // name replaces them too.
        for wants_links in [true, false] {
            for (directory, Directory { cached, .. }) in self.directories() {
                for (name, &entry) in cached {
                    let inode = self.follow(entry);
                    let is_link = inode != entry;
                    if is_link == wants_links {
                        names[inode.0 as usize] = Some(LastName { directory, name, until: None });
                    }
                }
            }
        }
        LastPaths { names }
    }

    /// A digest of the names, inode numbers, attributes and bytes in the cache.
    pub fn digest(&self) -> u64 {
        let mut digest = Digest::default();
        let mut worklist = vec![ROOT];
        while let Some(inode) = worklist.pop() {
            (inode.0, self.is_directory(inode), self.attributes(inode)).hash(&mut digest);
            if self.is_directory(inode) {
                let names = &self.directory(inode).cached;
                digest.write_usize(names.len());
                names.keys().for_each(|name| name.hash(&mut digest));
                worklist.extend(names.values().map(|&entry| self.follow(entry)));
            } else {
                self.file(inode).bytes().hash(&mut digest);
            }
        }
        digest.value()
    }
}
