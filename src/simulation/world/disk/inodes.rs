//! Hard links, exchanges, attributes and holes: the operations that only a kernel calls.

use std::ops::Range;

use elara_base::node::disk::{DiskError, DiskResult, DiskTicket, FileId, TimedResult};
use elara_base::node::inodes::{
    ATTRIBUTE_BYTES_MAX, DiskMetadata, DiskSpace, DiskTarget, InodeDriver, SyncScope,
};
use elara_base::node::unsynced::{AttributeKind, ChangeKind};
use elara_base::primitives::time::Instant;

use crate::world::disk::SimulatedDisk;
use crate::world::disk::tree::InodeId;
use crate::world::disk::undo_log::Undo;

impl InodeDriver for SimulatedDisk {
    fn link(&mut self, now: Instant, file: FileId, path: &str) -> TimedResult<()> {
        self.count_call(now);
        let call = self.begin_cache_call(now, 0);
        let result = self.find(DiskTarget::Open(file)).and_then(|file| {
            let location = self.tree.locate_unused(path)?;
            self.check_can_create(&call)?;
            self.tree.create_link(location, file);
            self.record_change(&call);
            Ok(())
        });
        call.timed(now, result)
    }

    fn exchange(&mut self, now: Instant, first: &str, second: &str) -> TimedResult<()> {
        self.change_names(now, |tree| tree.plan_exchange(first, second))
    }

    fn start_range_sync(
        &mut self,
        now: Instant,
        file: FileId,
        scope: SyncScope,
    ) -> (DiskTicket, Instant) {
        self.start_background_sync(now, file, &scope)
    }

    fn set_attributes(&mut self, now: Instant, target: DiskTarget<'_>, bytes: &[u8]) -> DiskResult {
        assert!(bytes.len() <= ATTRIBUTE_BYTES_MAX, "attributes are short");
        let inode = self.find(target)?;
        let old = self.tree.replace_attributes(inode, bytes.into());

        let name_change_began = self.undo_log.start_of_name_change(now);
        let stamp = self.stamp(now);
        let marks = self.inode_marks.entry(inode).or_default();
        let old_marks = *marks;
        marks.touch(stamp, old.is_empty(), name_change_began.is_some());

        let began = name_change_began.unwrap_or(now);
        self.undo_log.push(began, now, Undo::Attributes(inode, old, old_marks));
        Ok(())
    }

    fn change_attribute(
        &mut self,
        now: Instant,
        target: DiskTarget<'_>,
        kind: AttributeKind,
        bytes: &[u8],
    ) -> DiskResult {
        assert!(bytes.len() <= ATTRIBUTE_BYTES_MAX, "attributes are short");
        self.count_call(now);
        let inode = self.find(target)?;

        self.tree.change_attribute(inode, kind, self.stamp(now), bytes);
        self.note_effect(inode, Some(ChangeKind::Attribute(kind)), 0..0);
        self.undo_log.push(now, now, Undo::AttributeChange);
        Ok(())
    }

    fn install(&mut self, path: &str, attributes: &[u8], content: Option<&[u8]>) -> DiskResult {
        assert!(attributes.len() <= ATTRIBUTE_BYTES_MAX, "attributes are short");
        let inode = self.tree.install(self.tree.locate_unused(path)?, content);
        self.tree.replace_attributes(inode, attributes.into());
        Ok(())
    }

    fn metadata(&self, target: DiskTarget<'_>) -> DiskResult<DiskMetadata> {
        let inode = self.find(target)?;
        let is_directory = self.tree.is_directory(inode);
        let bytes = (!is_directory).then(|| self.tree.file(inode).bytes());

        Ok(DiskMetadata {
            inode: inode.number(),
            is_directory,
            len: bytes.map_or(0, |bytes| bytes.len() as u64),
            data_bytes: bytes.map_or(0, |bytes| bytes.data_len() as u64),
            attributes: self.tree.attributes(inode).to_vec(),
        })
    }

    fn names(&self, path: &str) -> DiskResult<Vec<String>> {
        Ok(self.tree.list(self.tree.find_directory(path)?))
    }

    fn next_data(&self, file: FileId, offset: u64) -> Option<Range<u64>> {
        let bytes = self.tree.file(*self.open.get(&file)?).bytes();
        let data = bytes.next_data(usize::try_from(offset).ok()?)?;
        Some(data.start as u64..data.end as u64)
    }

    fn space(&self) -> DiskSpace {
        DiskSpace {
            capacity: self.options.capacity,
            used: self.tree.used_bytes(),
            is_full: self.faults.is_full(),
        }
    }
}

impl SimulatedDisk {
    fn find(&self, target: DiskTarget<'_>) -> DiskResult<InodeId> {
        match target {
            DiskTarget::Path("") => self.tree.find_directory(""),
            DiskTarget::Path(path) => {
                self.tree.look_up(self.tree.locate(path)?).ok_or(DiskError::NotFound)
            }
            DiskTarget::Open(file) => self.open.get(&file).copied().ok_or(DiskError::NotFound),
        }
    }
}
