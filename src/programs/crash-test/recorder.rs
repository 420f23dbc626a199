//! A disk that keeps a log of its calls. Replaying a prefix of the log gives the disk of that
//! moment, without the program.

mod injector;

use std::ops::Range;

use elara_base::node::disk::{
    DiskDriver, DiskError, DiskResult, DiskTicket, FileId, OpenMode, TimedResult,
};
use elara_base::node::inodes::{
    DiskMetadata, DiskSpace, DiskTarget, ErrorVisibility, InodeDriver, SyncScope,
};
use elara_base::node::unsynced::{AttributeKind, CallEffect, ChangeKind, FileSystem};
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::fault::DiskFault;

use crate::execution::{FailingCall, LoggedCall};
use crate::recorder::injector::{InjectedFailure, Injector, SpaceNeeded};

/// The ID of the disk fault that makes a call fail.
const FAULT_ID: u32 = 0;

/// A disk, and the log of its calls.
pub(crate) struct Recorder {
    pub disk: SimulatedDisk,
    /// `None` if nothing is recorded.
    pub log: Option<Vec<LoggedCall>>,
    /// The number of bytes in the logged writes.
    pub bytes: u64,
    pub injector: Injector,
    /// The background sync that fails with `ENOSPC`.
    full_ticket: Option<DiskTicket>,
    now: Instant,
}

impl Recorder {
    pub fn new(
        disk: SimulatedDisk,
        is_recording: bool,
        failing: Option<FailingCall>,
        file_system: FileSystem,
    ) -> Self {
        let injector = Injector::new(failing, file_system);
        let log = is_recording.then(Vec::new);
        Self { disk, log, bytes: 0, injector, full_ticket: None, now: Instant::ZERO }
    }

    /// The number of the last call.
    pub fn calls(&self) -> u64 {
        self.disk.last_effect().call
    }

    /// Makes all calls so far final. They have ended by `now`.
    pub fn begin_operation(&mut self, now: Instant) {
        self.now = now;
        self.call(SimulatedDisk::begin_handler);
    }

    /// The result of a background sync that ends `now`.
    pub fn take_sync_result(&mut self, now: Instant, ticket: DiskTicket) -> DiskResult {
        self.now = now;
        let result = self.call(move |disk| disk.take_sync_result(ticket));
        let is_full = self.full_ticket == Some(ticket);
        result.map_err(|error| if is_full { DiskError::Full } else { error })
    }

    /// Makes a call, and logs it.
    fn call<T>(&mut self, call: impl Fn(&mut SimulatedDisk) -> T + Send + Sync + 'static) -> T {
        let result = call(&mut self.disk);
        self.add_to_log(move |disk| drop(call(disk)));
        result
    }

    /// Makes a call about an inode, and logs it.
    fn call_on_inode(
        &mut self,
        target: DiskTarget<'_>,
        call: impl Fn(&mut SimulatedDisk, DiskTarget<'_>) -> DiskResult + Send + Sync + 'static,
    ) -> DiskResult {
        match target {
            DiskTarget::Open(file) => self.call(move |disk| call(disk, DiskTarget::Open(file))),
            DiskTarget::Path(path) => {
                let path = path.to_owned();
                self.call(move |disk| call(disk, DiskTarget::Path(&path)))
            }
        }
    }

    /// Makes a call that takes time, and logs it.
    fn timed<T>(
        &mut self,
        now: Instant,
        call: impl Fn(&mut SimulatedDisk) -> TimedResult<T> + Send + Sync + 'static,
    ) -> TimedResult<T> {
        let timed = call(&mut self.disk);
        self.now = now + timed.took;
        self.add_to_log(move |disk| drop(call(disk)));
        timed
    }

    fn add_to_log(&mut self, repeat: impl Fn(&mut SimulatedDisk) + Send + Sync + 'static) {
        let Some(log) = &mut self.log else { return };
        let number = self.disk.last_effect().call;
        assert!(log.last().is_none_or(|last| last.number <= number), "calls are in order");
        log.push(LoggedCall {
            repeat: Box::new(repeat),
            ended: self.now,
            number,
            bytes: self.bytes,
        });
    }

    /// Makes a call. If it is to fail, the disk has a fault for that call alone.
    fn with_fault_if<T>(
        &mut self,
        now: Instant,
        fails: bool,
        call: impl FnOnce(&mut Self) -> T,
    ) -> T {
        if !fails {
            return call(self);
        }

        let always = Some(Probability::ALWAYS);
        let fault = DiskFault { write_error: always, sync_failure: always, ..DiskFault::default() };
        self.call(move |disk| disk.begin_fault(FAULT_ID, 0, fault, Instant::MAX));
        self.begin_operation(now);

        let result = call(self);
        self.call(|disk| disk.end_fault(FAULT_ID));
        self.begin_operation(self.now);

        result
    }

    /// Makes a call that takes time. With a `failure`, it fails with that error.
    fn timed_with_failure<T>(
        &mut self,
        now: Instant,
        failure: Option<InjectedFailure>,
        call: impl Fn(&mut SimulatedDisk) -> TimedResult<T> + Send + Sync + 'static,
    ) -> TimedResult<T> {
        let timed =
            self.with_fault_if(now, failure.is_some(), |recorder| recorder.timed(now, call));
        assert!(failure.is_none() || timed.result.is_err(), "the fault fails every call");
        TimedResult {
            result: failure.map_or(timed.result, |failure| Err(failure.error)),
            took: timed.took,
        }
    }

    /// Changes a name or a length.
    fn change<T>(
        &mut self,
        now: Instant,
        kind: ChangeKind,
        needs: SpaceNeeded,
        call: impl Fn(&mut SimulatedDisk) -> TimedResult<T> + Send + Sync + 'static,
    ) -> TimedResult<T> {
        let failure = self.injector.change(self.calls() + 1, kind, needs);
        self.timed_with_failure(now, failure, call)
    }

    /// Starts a background sync, and returns its ticket and the time at which it ends.
    fn start_background_sync(
        &mut self,
        now: Instant,
        file: FileId,
        call: impl Fn(&mut SimulatedDisk) -> (DiskTicket, Instant) + Send + Sync + 'static,
    ) -> (DiskTicket, Instant) {
        let failure = self.injector.sync(self.calls() + 1, Some(file));
        let (ticket, end) =
            self.with_fault_if(now, failure.is_some(), |recorder| recorder.call(call));
        if failure.is_some_and(|failure| failure.error == DiskError::Full) {
            self.full_ticket = Some(ticket);
        }
        (ticket, end)
    }

    fn length(&self, file: FileId) -> u64 {
        self.disk.metadata(DiskTarget::Open(file)).map_or(0, |metadata| metadata.len)
    }
}

impl DiskDriver for Recorder {
    fn open(&mut self, now: Instant, path: &str, mode: OpenMode) -> TimedResult<FileId> {
        let path = path.to_owned();
        let open = move |disk: &mut SimulatedDisk| disk.open(now, &path, mode);
        if mode == OpenMode::New {
            self.change(now, ChangeKind::Create, SpaceNeeded::Name, open)
        } else {
            self.timed(now, open)
        }
    }

    fn close(&mut self, file: FileId) {
        self.call(move |disk| disk.close(file));
    }

    fn describe(&self, file: FileId) -> (String, u64) {
        self.disk.describe(file)
    }

    fn last_effect(&self) -> CallEffect {
        self.disk.last_effect()
    }

    fn len(&mut self, now: Instant, file: FileId) -> TimedResult<u64> {
        self.timed(now, move |disk| disk.len(now, file))
    }

    fn read(
        &mut self,
        now: Instant,
        file: FileId,
        offset: u64,
        buffer: &mut [u8],
    ) -> TimedResult<usize> {
        let timed = self.disk.read(now, file, offset, buffer);
        // Bytes take no time on this disk, so a read of none has the same effect on it.
        self.add_to_log(move |disk| _ = disk.read(now, file, offset, &mut []));
        timed
    }

    fn write(&mut self, now: Instant, file: FileId, offset: u64, bytes: &[u8]) -> TimedResult<()> {
        let end = offset + bytes.len() as u64;
        let failure = self.injector.write(self.calls() + 1, file, offset..end, self.length(file));

        // A write that fails stores nothing, and a short write only its first bytes.
        let written_end =
            failure.as_ref().map_or(end, |failure| failure.short_at.unwrap_or(offset));
        let count = written_end - offset;
        self.bytes += count;
        let bytes = bytes[..count as usize].to_vec();

        let timed = self.timed(now, move |disk| disk.write(now, file, offset, &bytes));

        TimedResult {
            result: failure.map_or(timed.result, |failure| Err(failure.error)),
            took: timed.took,
        }
    }

    fn append(&mut self, now: Instant, file: FileId, bytes: &[u8]) -> TimedResult<u64> {
        let offset = self.length(file);
        let TimedResult { result, took } = self.write(now, file, offset, bytes);
        TimedResult { result: result.map(|()| offset), took }
    }

    fn set_len(&mut self, now: Instant, file: FileId, len: u64) -> TimedResult<()> {
        let needs = if len > self.length(file) { SpaceNeeded::Data } else { SpaceNeeded::None };
        self.change(now, ChangeKind::Resize, needs, move |disk| disk.set_len(now, file, len))
    }

    fn sync(&mut self, now: Instant, file: FileId) -> TimedResult<()> {
        let failure = self.injector.sync(self.calls() + 1, Some(file));
        self.timed_with_failure(now, failure, move |disk| disk.sync(now, file))
    }

    fn start_sync(&mut self, now: Instant, file: FileId) -> (DiskTicket, Instant) {
        self.start_background_sync(now, file, move |disk| disk.start_sync(now, file))
    }

    fn finish_sync(&mut self, now: Instant, ticket: DiskTicket) -> TimedResult<()> {
        self.timed(now, move |disk| disk.finish_sync(now, ticket))
    }

    fn create_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        self.change(now, ChangeKind::MakeDirectory, SpaceNeeded::Data, move |disk| {
            disk.create_directory(now, &path)
        })
    }

    fn list(&mut self, now: Instant, path: &str) -> TimedResult<Vec<String>> {
        let path = path.to_owned();
        self.timed(now, move |disk| disk.list(now, &path))
    }

    fn sync_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        let failure = self.injector.sync(self.calls() + 1, None);
        self.timed_with_failure(now, failure, move |disk| disk.sync_directory(now, &path))
    }

    fn rename(&mut self, now: Instant, from: &str, to: &str) -> TimedResult<()> {
        let replaces = self.disk.metadata(DiskTarget::Path(to)).is_ok();
        let needs = if replaces { SpaceNeeded::None } else { SpaceNeeded::Name };
        let from = from.to_owned();
        let to = to.to_owned();
        self.change(now, ChangeKind::Rename, needs, move |disk| disk.rename(now, &from, &to))
    }

    fn remove(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        self.change(now, ChangeKind::Remove, SpaceNeeded::None, move |disk| disk.remove(now, &path))
    }

    fn power_failures(&self) -> u64 {
        self.disk.power_failures()
    }

    fn inodes(&mut self) -> Option<&mut dyn InodeDriver> {
        Some(self)
    }
}

impl InodeDriver for Recorder {
    fn link(&mut self, now: Instant, file: FileId, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        self.change(now, ChangeKind::Link, SpaceNeeded::Name, move |disk| {
            disk.link(now, file, &path)
        })
    }

    fn exchange(&mut self, now: Instant, first: &str, second: &str) -> TimedResult<()> {
        let first = first.to_owned();
        let second = second.to_owned();
        self.change(now, ChangeKind::Exchange, SpaceNeeded::None, move |disk| {
            disk.exchange(now, &first, &second)
        })
    }

    fn start_range_sync(
        &mut self,
        now: Instant,
        file: FileId,
        scope: SyncScope,
    ) -> (DiskTicket, Instant) {
        self.start_background_sync(now, file, move |disk| {
            disk.start_range_sync(now, file, scope.clone())
        })
    }

    fn set_attributes(&mut self, now: Instant, target: DiskTarget<'_>, bytes: &[u8]) -> DiskResult {
        let bytes = bytes.to_vec();
        self.call_on_inode(target, move |disk, target| disk.set_attributes(now, target, &bytes))
    }

    fn change_attribute(
        &mut self,
        now: Instant,
        target: DiskTarget<'_>,
        kind: AttributeKind,
        bytes: &[u8],
    ) -> DiskResult {
        let bytes = bytes.to_vec();
        self.now = now;
        self.call_on_inode(target, move |disk, target| {
            disk.change_attribute(now, target, kind, &bytes)
        })
    }

    fn install(&mut self, path: &str, attributes: &[u8], content: Option<&[u8]>) -> DiskResult {
        self.bytes += content.map_or(0, |content| content.len() as u64);

        let path = path.to_owned();
        let attributes = attributes.to_vec();
        let content = content.map(<[u8]>::to_vec);
        self.call(move |disk| disk.install(&path, &attributes, content.as_deref()))
    }

    fn hold(&mut self, path: &str) -> DiskResult<FileId> {
        let path = path.to_owned();
        self.call(move |disk| disk.hold(&path))
    }

    fn links(&self, target: DiskTarget<'_>) -> DiskResult<u32> {
        self.disk.links(target)
    }

    fn metadata(&self, target: DiskTarget<'_>) -> DiskResult<DiskMetadata> {
        self.disk.metadata(target)
    }

    fn names(&self, path: &str) -> DiskResult<Vec<String>> {
        self.disk.names(path)
    }

    fn next_data(&self, file: FileId, offset: u64) -> Option<Range<u64>> {
        self.disk.next_data(file, offset)
    }

    fn space(&self) -> DiskSpace {
        DiskSpace { is_full: self.injector.is_full(), ..self.disk.space() }
    }

    fn fails_close(&mut self, file: FileId) -> bool {
        self.injector.fails_close(file)
    }

    fn replace_error_visibility(&mut self, visibility: ErrorVisibility) -> ErrorVisibility {
        std::mem::replace(&mut self.injector.visibility, visibility)
    }
}
