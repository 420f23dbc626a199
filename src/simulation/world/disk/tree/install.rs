//! Inodes that come into being without a pending change: those that were always there, and those
//! without a name.

use crate::world::disk::file::FileContent;
use crate::world::disk::tree::{Directory, EntryLocation, FileTree, Inode, InodeId, set_name};

impl FileTree {
    /// Adds a durable file with this content, or else a durable directory, under a name that has
    /// never been used.
    pub fn install(&mut self, location: EntryLocation<'_>, content: Option<&[u8]>) -> InodeId {
        let id = self.allocate(match content {
            Some(bytes) => Inode::File(FileContent::durable(bytes)),
            None => Inode::Directory(Directory::default()),
        });

        let Directory { cached, platter } = self.directory_mut(location.directory);
        for names in [cached, platter] {
            let before = set_name(names, location.name, Some(id));
            assert!(before.is_none(), "the name was never used");
        }
        id
    }

    /// Creates an empty file without a name.
    pub fn create_unnamed(&mut self) -> InodeId {
        self.unlinked += 1;
        self.allocate(Inode::File(FileContent::default()))
    }

    pub(super) fn allocate(&mut self, inode: Inode) -> InodeId {
        if let Some(free) = self.free.pop() {
            self.inodes[free.0 as usize] = inode;
            return free;
        }
        self.inodes.push(inode);
        InodeId(u32::try_from(self.inodes.len() - 1).expect("fewer than 2^32 files"))
    }
}
