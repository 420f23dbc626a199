//! Link counts. Each `stat` needs one, so the tree keeps the number of each inode's names.

use elara_base::node::layout::{OUTSIDE, REMOVED};

use crate::world::disk::tree::{FileTree, InodeId, ROOT, set_name};

impl FileTree {
    /// The link count of an inode in the cache. The directories with reserved names do not count.
    pub fn links(&self, inode: InodeId) -> usize {
        let names = self.name_counts[inode.0 as usize] as usize;
        if !self.is_directory(inode) || (names == 0 && inode != ROOT) {
            return names;
        }

        let mut subdirectories = 0;
        for (name, &entry) in &self.directory(inode).cached {
            if self.is_directory(entry) && ![OUTSIDE, REMOVED].contains(&&**name) {
                subdirectories += 1;
            }
        }
        2 + subdirectories
    }

    /// Sets a name's inode in the cache; returns the previous one.
    pub(super) fn set_cached_name(
        &mut self,
        directory: InodeId,
        name: &str,
        new: Option<InodeId>,
    ) -> Option<InodeId> {
        let old = set_name(&mut self.directory_mut(directory).cached, name, new);
        if let Some(InodeId(index)) = old.map(|entry| self.follow(entry)) {
            self.name_counts[index as usize] -= 1;
        }
        if let Some(InodeId(index)) = new.map(|entry| self.follow(entry)) {
            self.name_counts[index as usize] += 1;
        }
        old
    }

    /// Counts all names again, after whole directories have changed.
    pub(super) fn count_names(&mut self) {
        let mut counts = vec![0; self.inodes.len()];
        for &entry in self.directories().flat_map(|(_, directory)| directory.cached.values()) {
            counts[self.follow(entry).0 as usize] += 1;
        }
        self.name_counts = counts;
    }
}
