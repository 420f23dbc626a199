//! The attributes of inodes, and their changes that a power failure can undo.

use std::mem;

use elara_base::node::unsynced::AttributeKind;

use crate::world::disk::differences::CallStamp;
use crate::world::disk::tree::{FileTree, InodeId};

/// A change that a program has asked for, such as a `chmod`.
#[derive(Clone, Debug)]
pub struct AttributeChange {
    pub inode: InodeId,
    pub kind: AttributeKind,
    pub stamp: CallStamp,
    /// All attributes before it. An inode is written as a whole, so a loss brings all of them back.
    before: Box<[u8]>,
}

impl FileTree {
    pub fn attributes(&self, inode: InodeId) -> &[u8] {
        self.attributes.get(&inode).map_or(&[], |attributes| attributes)
    }

    /// Sets the attributes of an inode; returns the previous ones.
    pub fn replace_attributes(&mut self, inode: InodeId, new: Box<[u8]>) -> Box<[u8]> {
        assert!(self.follow(inode) == inode, "a link shares the attributes of its file");
        let old = if new.is_empty() {
            self.attributes.remove(&inode)
        } else {
            self.attributes.insert(inode, new)
        };
        old.unwrap_or_default()
    }

    /// Sets the attributes of an inode, and keeps the previous ones for as long as a power failure
    /// could bring them back.
    pub fn change_attribute(
        &mut self,
        inode: InodeId,
        kind: AttributeKind,
        stamp: CallStamp,
        new: &[u8],
    ) {
        let before = self.replace_attributes(inode, new.into());
        self.attribute_changes.push(AttributeChange { inode, kind, stamp, before });
    }

    /// The changes that are not settled, the oldest first.
    pub fn attribute_changes(&self) -> &[AttributeChange] {
        &self.attribute_changes
    }

    /// Undoes the last change.
    pub fn undo_attribute_change(&mut self) {
        let change = self.attribute_changes.pop().expect("a change that is undone is not settled");
        self.replace_attributes(change.inode, change.before);
    }

    /// Forgets the changes that are durable. This cannot be undone.
    pub fn settle_attributes(&mut self, is_durable: impl Fn(&AttributeChange) -> bool) {
        self.attribute_changes.retain(|change| !is_durable(change));
    }

    /// Undoes the changes that a power failure loses, and settles the others.
    pub fn lose_attributes(&mut self, is_lost: impl Fn(&AttributeChange) -> bool) {
        for change in mem::take(&mut self.attribute_changes).into_iter().rev().filter(is_lost) {
            self.replace_attributes(change.inode, change.before);
        }
    }
}
