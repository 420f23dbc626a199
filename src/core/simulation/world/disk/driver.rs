//! The disk operations that a node can call: their costs, their faults, and their undo records.
//!
//! Most operations work on the write-back cache: they get a number (`count_call`), then a duration
//! and random numbers (`begin_cache_call`), and take effect at once. They leave a record in the
//! undo log, because a crash may turn out to come before them.

use std::ops::Range;
use std::time::Duration;

use elara_base::node::disk::{
    DiskDriver, DiskError, DiskResult, DiskTicket, FileId, OpenMode, TimedResult,
};
use elara_base::node::inodes::{
    ATTRIBUTE_BYTES_MAX, DiskMetadata, DiskSpace, DiskTarget, FILE_BYTES_MAX, InodeDriver,
    SyncScope,
};
use elara_base::node::unsynced::{AttributeKind, CallEffect, ChangeKind};
use elara_base::primitives::random::{Draws, scaled};
use elara_base::primitives::time::Instant;

use crate::world::disk::SimulatedDisk;
use crate::world::disk::differences::CallStamp;
use crate::world::disk::faults::OperationDraws;
use crate::world::disk::sectors::{SECTOR_BYTES, Sector};
use crate::world::disk::tree::{DirectoryChange, FileTree, InodeId};
use crate::world::disk::undo_log::Undo;

/// The times and the random words of one operation.
#[derive(Clone, Copy)]
pub(super) struct DiskCall {
    pub began: Instant,
    pub ended: Instant,
    /// Word 0 decides the latency, word 1 whether a fault hits, and word 2 the fault's details.
    draws: Draws,
}

impl DiskCall {
    /// The random numbers that decide whether an active disk fault hits this operation.
    pub const fn fault_draws(&self) -> OperationDraws {
        OperationDraws::new(self.draws[1])
    }

    /// A uniform choice below `bound`, for the random details of a fault.
    const fn random_below(&self, bound: usize) -> usize {
        scaled(self.draws[2], bound as u64) as usize
    }

    /// Pairs a result with the time that a caller at `now` waits for it.
    pub fn timed<T>(&self, now: Instant, result: Result<T, DiskError>) -> TimedResult<T> {
        TimedResult { result, took: self.ended.since(now) }
    }
}

/// The outcome of an operation that fails without using the disk.
const fn fail_at_once<T>(error: DiskError) -> TimedResult<T> {
    TimedResult { result: Err(error), took: Duration::ZERO }
}

impl DiskDriver for SimulatedDisk {
    fn open(&mut self, now: Instant, path: &str, mode: OpenMode) -> TimedResult<FileId> {
        self.count_call(now);
        let call = self.begin_cache_call(now);
        let result = self.try_open(&call, path, mode);
        call.timed(now, result)
    }

    fn close(&mut self, file: FileId) {
        self.open.remove(&file);
    }

    fn describe(&self, file: FileId) -> (String, u64) {
        let Some(&inode) = self.open.get(&file) else { return (String::new(), 0) };
        let len = if self.tree.is_directory(inode) { 0 } else { self.file_len(inode) };
        (self.tree.path(inode), len)
    }

    /// The change that the latest disk call has made. It is empty for a call such as a read, which
    /// leaves an earlier call's effect in `self.effect`.
    fn last_effect(&self) -> CallEffect {
        let call = self.undo_log.calls;
        if self.effect.call == call {
            self.effect.clone()
        } else {
            CallEffect { call, ..CallEffect::default() }
        }
    }

    fn len(&mut self, now: Instant, file: FileId) -> TimedResult<u64> {
        self.count_call(now);
        let Some(&inode) = self.open.get(&file) else { return fail_at_once(DiskError::NotFound) };
        TimedResult { result: Ok(self.file_len(inode)), took: Duration::ZERO }
    }

    fn read(
        &mut self,
        now: Instant,
        file: FileId,
        offset: u64,
        buffer: &mut [u8],
    ) -> TimedResult<usize> {
        self.count_call(now);
        let Some(&inode) = self.open.get(&file) else { return fail_at_once(DiskError::NotFound) };

        let len = self.tree.file(inode).bytes().len();
        let start = len.min(usize::try_from(offset).unwrap_or(len));
        let end = len.min(start.saturating_add(buffer.len()));

        let call = self.begin_cache_call(now);
        let content = self.tree.file(inode);
        if self.faults.fails_read(call.fault_draws()) || !content.is_readable(start, end) {
            return call.timed(now, Err(DiskError::Read));
        }

        content.bytes().read(start, &mut buffer[..end - start]);
        call.timed(now, Ok(end - start))
    }

    fn write(&mut self, now: Instant, file: FileId, offset: u64, bytes: &[u8]) -> TimedResult<()> {
        self.count_call(now);
        let Some(&inode) = self.open.get(&file) else { return fail_at_once(DiskError::NotFound) };
        let call = self.begin_cache_call(now);
        let result = self.try_write(&call, inode, offset, bytes);
        call.timed(now, result)
    }

    fn append(&mut self, now: Instant, file: FileId, bytes: &[u8]) -> TimedResult<u64> {
        self.count_call(now);
        let Some(&inode) = self.open.get(&file) else { return fail_at_once(DiskError::NotFound) };
        let call = self.begin_cache_call(now);
        let end = self.file_len(inode);
        let result = self.try_write(&call, inode, end, bytes);
        call.timed(now, result.map(|()| end))
    }

    fn set_len(&mut self, now: Instant, file: FileId, len: u64) -> TimedResult<()> {
        self.count_call(now);
        let Some(&inode) = self.open.get(&file) else { return fail_at_once(DiskError::NotFound) };
        let call = self.begin_cache_call(now);
        let result = self.try_set_len(&call, inode, len);
        call.timed(now, result)
    }

    fn sync(&mut self, now: Instant, file: FileId) -> TimedResult<()> {
        self.count_call(now);
        let Some(&inode) = self.open.get(&file) else { return fail_at_once(DiskError::NotFound) };
        self.sync_file(now, inode)
    }

    fn start_sync(&mut self, now: Instant, file: FileId) -> (DiskTicket, Instant) {
        self.start_background_sync(now, file, &SyncScope::ALL)
    }

    /// The result of a background sync, and how much longer the caller must wait for it.
    fn finish_sync(&mut self, now: Instant, ticket: DiskTicket) -> TimedResult<()> {
        // The caller blocks, so a stall must not hold this sync or the earlier ones any longer.
        self.release_syncs(now, ticket.number);
        if let Some(running) = self.running_sync(ticket) {
            return TimedResult {
                result: running.outcome.result(),
                took: running.ended.since(now),
            };
        }

        let failure = self.failed_tickets.iter().find(|(number, _)| *number == ticket.number);
        let result = failure.map_or(Ok(()), |(_, error)| Err(*error));
        TimedResult { result, took: Duration::ZERO }
    }

    fn create_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        self.count_call(now);
        let call = self.begin_cache_call(now);
        let result = self.try_create_directory(&call, path);
        call.timed(now, result)
    }

    fn list(&mut self, now: Instant, path: &str) -> TimedResult<Vec<String>> {
        self.count_call(now);
        let call = self.begin_cache_call(now);
        let result = self.tree.find_directory(path).and_then(|directory| {
            if self.faults.fails_read(call.fault_draws()) {
                return Err(DiskError::Read);
            }
            Ok(self.tree.list(directory))
        });
        call.timed(now, result)
    }

    fn sync_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        self.count_call(now);
        match self.tree.find_directory(path) {
            Ok(directory) => self.sync_names(now, directory),
            Err(error) => fail_at_once(error),
        }
    }

    fn rename(&mut self, now: Instant, from: &str, to: &str) -> TimedResult<()> {
        self.change_names(now, |tree| tree.plan_rename(from, to))
    }

    fn remove(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        self.change_names(now, |tree| tree.plan_remove(path).map(Some))
    }

    fn is_clean(&self, file: FileId) -> bool {
        self.open.get(&file).is_some_and(|&inode| !self.needs_sync(inode))
    }

    fn power_failures(&self) -> u64 {
        self.power_failures
    }

    fn alterations(&self) -> u64 {
        self.alterations
    }

    fn inodes(&mut self) -> Option<&mut dyn InodeDriver> {
        Some(self)
    }
}

/// Hard links, exchanges, attributes and holes: the operations that only the hosts of programs and
/// of async services call.
impl InodeDriver for SimulatedDisk {
    fn link(&mut self, now: Instant, file: FileId, path: &str) -> TimedResult<()> {
        self.count_call(now);
        let call = self.begin_cache_call(now);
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

    /// Replaces the attributes of an inode as a side effect of the last disk call, such as the new
    /// time of modification after a write. It does not count as a call of its own.
    fn set_attributes(&mut self, now: Instant, target: DiskTarget<'_>, bytes: &[u8]) -> DiskResult {
        assert!(bytes.len() <= ATTRIBUTE_BYTES_MAX, "attributes are short");
        let inode = self.find(target)?;
        let old = self.tree.replace_attributes(inode, bytes.into());

        // If the call has changed a name, the attributes are undone together with that change.
        let name_change_began = self.undo_log.start_of_name_change(now);
        let stamp = self.stamp(now);
        // The marks tell whether a later `fsync` of the inode must commit the journal.
        let marks = self.inode_marks.entry(inode).or_default();
        let old_marks = *marks;
        let is_new_inode = old.is_empty();
        marks.touch(stamp, is_new_inode, name_change_began.is_some());

        let began = name_change_began.unwrap_or(now);
        self.undo_log.push(began, now, Undo::Attributes(inode, old, old_marks));
        Ok(())
    }

    /// Changes an attribute at a program's request, as `chmod` does. `bytes` encodes all attributes
    /// after the change, which a power failure can undo until it is durable.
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

    /// Adds a file with this `content`, or a directory for `None`. It is durable at once.
    fn install(&mut self, path: &str, attributes: &[u8], content: Option<&[u8]>) -> DiskResult {
        assert!(attributes.len() <= ATTRIBUTE_BYTES_MAX, "attributes are short");
        let inode = self.tree.install(self.tree.locate_unused(path)?, content);
        self.tree.replace_attributes(inode, attributes.into());
        Ok(())
    }

    fn hold(&mut self, path: &str) -> DiskResult<FileId> {
        let inode = self.find(DiskTarget::Path(path))?;
        Ok(self.add_open(inode))
    }

    fn links(&self, target: DiskTarget<'_>) -> DiskResult<u32> {
        Ok(self.tree.links(self.find(target)?) as u32)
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
    /// Gives the next disk call its number. If a sync was to be inserted after the previous call
    /// (see `add_sync`), it happens only now, so that it cannot come between the creation of a name
    /// and the setting of its attributes.
    #[inline]
    pub(super) fn count_call(&mut self, now: Instant) {
        if self.added_sync.is_some() {
            self.make_added_sync(now);
        }
        self.undo_log.calls += 1;
    }

    /// The number and start time of the current disk call, by which the journal later tells whether
    /// the call's change is durable.
    const fn stamp(&self, began: Instant) -> CallStamp {
        CallStamp { call: self.undo_log.calls, began }
    }

    fn find(&self, target: DiskTarget<'_>) -> DiskResult<InodeId> {
        match target {
            DiskTarget::Path("") => self.tree.find_directory(""),
            DiskTarget::Path(path) => {
                self.tree.look_up(self.tree.locate(path)?).ok_or(DiskError::NotFound)
            }
            DiskTarget::Open(file) => self.open.get(&file).copied().ok_or(DiskError::NotFound),
        }
    }

    fn file_len(&self, file: InodeId) -> u64 {
        self.tree.file(file).bytes().len() as u64
    }

    /// Notes the effect of the current call, for [`DiskDriver::last_effect`]. `change` is `None`
    /// for a write or a sync, and `bytes` is `0..0` if the call concerns no particular range of the
    /// file.
    pub(super) const fn note_effect(
        &mut self,
        inode: InodeId,
        change: Option<ChangeKind>,
        bytes: Range<u64>,
    ) {
        self.effect =
            CallEffect { call: self.undo_log.calls, inode: Some(inode.number()), change, bytes };
    }

    /// Records the change of names that this call has just made.
    fn record_change(&mut self, call: &DiskCall) {
        let (kind, inode) = self.tree.stamp_last(self.stamp(call.began));
        self.note_effect(inode, Some(kind), 0..0);
        self.undo_log.push(call.began, call.ended, Undo::Name);
    }

    /// Performs a rename, an exchange or a removal. `plan` checks the paths and returns the change
    /// to apply, or `None` if there is nothing to do, as for a rename of a file to itself.
    fn change_names(
        &mut self,
        now: Instant,
        plan: impl FnOnce(&FileTree) -> Result<Option<DirectoryChange>, DiskError>,
    ) -> TimedResult<()> {
        self.count_call(now);
        let call = self.begin_cache_call(now);

        let result = plan(&self.tree).and_then(|change| {
            self.check_can_write(&call)?;
            if let Some(change) = change {
                self.tree.apply(change);
                self.record_change(&call);
            }
            Ok(())
        });
        call.timed(now, result)
    }

    /// Starts a cache operation. It does not wait for the device.
    fn begin_cache_call(&mut self, now: Instant) -> DiskCall {
        self.complete_syncs_until(now);
        let draws = self.next_draws();
        let took = self.options.access.sample(draws[0]);
        DiskCall { began: now, ended: self.faults.end_time(now, took), draws }
    }

    /// Queues a sync. It begins when the device has finished all earlier ones.
    pub(super) fn queue_on_device(&mut self, now: Instant) -> DiskCall {
        let draws = self.next_draws();
        let began = now.max(self.device_free_at);
        let took = self.options.sync.sample(draws[0]);
        self.device_free_at = self.faults.end_time(began, took);
        DiskCall { began, ended: self.device_free_at, draws }
    }

    /// The random numbers for the next operation's latency and faults. They depend on how many
    /// operations came before it, but not on what those did.
    fn next_draws(&mut self) -> Draws {
        self.operations += 1;
        self.fault_stream.draws(self.operations)
    }

    /// Opens the file at `path`, and creates it if `mode` allows that. With `OpenMode::Unnamed`,
    /// `path` is a directory, and the new file gets no name, as with `O_TMPFILE`.
    fn try_open(
        &mut self,
        call: &DiskCall,
        path: &str,
        mode: OpenMode,
    ) -> Result<FileId, DiskError> {
        if mode == OpenMode::Unnamed {
            self.tree.find_directory(path)?;
            self.check_can_create(call)?;
            let inode = self.tree.create_unnamed();
            return Ok(self.add_open(inode));
        }

        let location = self.tree.locate(path)?;
        let inode = match (self.tree.look_up(location), mode) {
            (Some(_), OpenMode::New) => return Err(DiskError::Exists),
            (Some(inode), _) if self.tree.is_directory(inode) => return Err(DiskError::WrongKind),
            (Some(inode), _) => inode,
            (None, OpenMode::Existing) => return Err(DiskError::NotFound),
            (None, _) => {
                self.check_can_create(call)?;
                let inode = self.tree.create_file(location);
                self.record_change(call);
                inode
            }
        };
        Ok(self.add_open(inode))
    }

    fn add_open(&mut self, inode: InodeId) -> FileId {
        let file = FileId(self.next_file);
        self.next_file += 1;
        self.open.insert(file, inode);
        file
    }

    fn try_create_directory(&mut self, call: &DiskCall, path: &str) -> Result<(), DiskError> {
        let location = self.tree.locate_unused(path)?;
        self.check_can_create(call)?;
        self.tree.create_directory(location);
        self.record_change(call);
        Ok(())
    }

    fn check_can_create(&self, call: &DiskCall) -> Result<(), DiskError> {
        if self.faults.is_full() {
            return Err(DiskError::Full);
        }
        self.check_can_write(call)
    }

    fn check_can_write(&self, call: &DiskCall) -> Result<(), DiskError> {
        if self.faults.fails_write(call.fault_draws()) { Err(DiskError::Write) } else { Ok(()) }
    }

    /// Writes all bytes. On an error, a prefix may have been written.
    fn try_write(
        &mut self,
        call: &DiskCall,
        file: InodeId,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(), DiskError> {
        if bytes.is_empty() {
            return Ok(());
        }

        let end = offset.saturating_add(bytes.len() as u64);
        self.note_effect(file, None, offset..end);

        // Both the free space of the disk and the limit on a file's data may cut the write short.
        let max_end = self.max_len(file, end);
        let fits = bytes.len().min(usize::try_from(max_end.saturating_sub(offset)).unwrap_or(0));
        let fits = self.tree.file(file).bytes().room_at(offset as usize, fits);

        let (prefix, result) = if self.faults.fails_write(call.fault_draws()) {
            (call.random_below(fits + 1), Err(DiskError::Write))
        } else if fits < bytes.len() {
            (fits, Err(DiskError::Full))
        } else {
            (fits, Ok(()))
        };
        if prefix > 0 {
            self.write_to_cache(call, file, offset as usize, &bytes[..prefix]);
        }
        result
    }

    /// The greatest length up to `end` for which the file has space.
    fn max_len(&self, file: InodeId, end: u64) -> u64 {
        let len = self.file_len(file);
        if end <= len {
            return end;
        }
        if self.faults.is_full() {
            return len;
        }

        let free = self
            .options
            .capacity
            .map_or(u64::MAX, |capacity| capacity.saturating_sub(self.tree.used_bytes()));
        end.min(len.saturating_add(free)).min(FILE_BYTES_MAX)
    }

    /// Writes `bytes` into the cache, and logs how to undo that. A fault may send them to another
    /// offset.
    fn write_to_cache(&mut self, call: &DiskCall, file: InodeId, offset: usize, bytes: &[u8]) {
        // The periodic write-back has no timer, so it catches up before each edit.
        self.write_back_if_old(call.began, file);
        let mut target = offset;
        if self.faults.misdirects(call.fault_draws()) {
            target = self.misdirect(call, file, offset, bytes.len());
        }

        let stamp = self.stamp(call.began);
        let edit = self.tree.file_mut(file).write(stamp, target, bytes, &mut self.undo_log.saved);
        self.undo_log.push(call.began, call.ended, Undo::Edit(file, edit));

        self.statistics.writes += 1;
        self.statistics.bytes += bytes.len() as u64;
    }

    /// Simulates a misdirected write: returns the offset of a random other sector of the file,
    /// where the data land instead. The file still grows as for the intended write.
    fn misdirect(&mut self, call: &DiskCall, file: InodeId, offset: usize, len: usize) -> usize {
        let stamp = self.stamp(call.began);
        let content = self.tree.file_mut(file);
        let file_len = content.bytes().len();
        let end = offset + len;
        if file_len < end {
            let edit = content.allocate(stamp, offset.max(file_len)..end, &mut self.undo_log.saved);
            self.undo_log.push(call.began, call.ended, Undo::Edit(file, edit));
        }

        let sectors = end.max(file_len).div_ceil(SECTOR_BYTES);
        if sectors == 1 {
            // The file has no other sector, so the write goes to its start.
            return 0;
        }

        let intended = offset / SECTOR_BYTES;
        let other = call.random_below(sectors - 1);
        let sector = if other >= intended { other + 1 } else { other };
        Sector(sector as u32).start()
    }

    /// Truncates or extends the file in the cache. An extension needs space for the whole length.
    fn try_set_len(&mut self, call: &DiskCall, file: InodeId, len: u64) -> Result<(), DiskError> {
        self.check_can_write(call)?;
        if self.max_len(file, len) < len {
            return Err(DiskError::Full);
        }

        if self.file_len(file) != len {
            self.write_back_if_old(call.began, file);
            self.note_effect(file, Some(ChangeKind::Resize), len..len);
            let stamp = self.stamp(call.began);
            let edit =
                self.tree.file_mut(file).set_len(stamp, len as usize, &mut self.undo_log.saved);
            self.undo_log.push(call.began, call.ended, Undo::Edit(file, edit));
        }
        Ok(())
    }
}
