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
use crate::recorder::injector::{Hit, Injector, Space};

/// A disk, and the log of all that was done to it.
pub(crate) struct Recorder {
    pub disk: SimulatedDisk,
    /// `None` if nothing is recorded.
    pub log: Option<Vec<LoggedCall>>,
    /// The number of bytes in the logged writes.
    pub bytes: u64,
    pub injector: Injector,
    /// The background sync that fails with a full disk.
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
    pub fn begin_step(&mut self, now: Instant) {
        self.now = now;
        self.call(SimulatedDisk::begin_handler);
    }

    /// The result of a background sync that ends `now`.
    pub fn take_sync_result(&mut self, now: Instant, ticket: DiskTicket) -> DiskResult {
        self.now = now;
        let result = self.call(move |disk| disk.take_sync_result(ticket));
        result
            .map_err(|error| if self.full_ticket == Some(ticket) { DiskError::Full } else { error })
    }

    /// Makes a call, and logs it.
    fn call<T>(&mut self, call: impl Fn(&mut SimulatedDisk) -> T + Send + Sync + 'static) -> T {
        let result = call(&mut self.disk);
        self.push(move |disk| drop(call(disk)));
        result
    }

    /// Makes a call about an inode, and logs it.
    fn call_on(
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
        self.push(move |disk| drop(call(disk)));
        timed
    }

    fn push(&mut self, repeat: impl Fn(&mut SimulatedDisk) + Send + Sync + 'static) {
        if let Some(log) = &mut self.log {
            let (ended, number) = (self.now, self.disk.last_effect().call);
            assert!(log.last().is_none_or(|last| last.number <= number), "calls are in order");
            log.push(LoggedCall { repeat: Box::new(repeat), ended, number, bytes: self.bytes });
        }
    }

    /// Makes a call. If it is to fail, the disk has a fault for that call alone.
    fn fallible<T>(&mut self, now: Instant, fails: bool, call: impl FnOnce(&mut Self) -> T) -> T {
        if !fails {
            return call(self);
        }
        let always = Some(Probability::ALWAYS);
        let fault = DiskFault { write_error: always, sync_failure: always, ..DiskFault::default() };
        self.call(move |disk| disk.begin_fault(0, 0, fault, Instant::MAX));
        self.begin_step(now);
        let result = call(self);
        self.call(|disk| disk.end_fault(0));
        self.begin_step(self.now);
        result
    }

    fn fallible_timed<T>(
        &mut self,
        now: Instant,
        hit: Option<Hit>,
        call: impl Fn(&mut SimulatedDisk) -> TimedResult<T> + Send + Sync + 'static,
    ) -> TimedResult<T> {
        let timed = self.fallible(now, hit.is_some(), |recorder| recorder.timed(now, call));
        assert!(hit.is_none() || timed.result.is_err(), "the fault fails every call");
        TimedResult { result: hit.map_or(timed.result, |hit| Err(hit.error)), took: timed.took }
    }

    /// Changes a name or a length.
    fn change<T>(
        &mut self,
        now: Instant,
        kind: ChangeKind,
        needs: Space,
        call: impl Fn(&mut SimulatedDisk) -> TimedResult<T> + Send + Sync + 'static,
    ) -> TimedResult<T> {
        let hit = self.injector.change(self.calls() + 1, kind, needs);
        self.fallible_timed(now, hit, call)
    }

    fn background(
        &mut self,
        now: Instant,
        file: FileId,
        call: impl Fn(&mut SimulatedDisk) -> (DiskTicket, Instant) + Send + Sync + 'static,
    ) -> (DiskTicket, Instant) {
        let hit = self.injector.sync(self.calls() + 1, Some(file));
        let started = self.fallible(now, hit.is_some(), |recorder| recorder.call(call));
        if hit.is_some_and(|hit| hit.error == DiskError::Full) {
            self.full_ticket = Some(started.0);
        }
        started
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
            self.change(now, ChangeKind::Create, Space::Name, open)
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
        self.push(move |disk| _ = disk.read(now, file, offset, &mut []));
        timed
    }

    fn write(&mut self, now: Instant, file: FileId, offset: u64, bytes: &[u8]) -> TimedResult<()> {
        let end = offset + bytes.len() as u64;
        let hit = self.injector.write(self.calls() + 1, file, offset..end, self.length(file));
        let count = hit.as_ref().map_or(end, |hit| hit.short_at.unwrap_or(offset)) - offset;
        self.bytes += count;
        let bytes = bytes[..count as usize].to_vec();
        let timed = self.timed(now, move |disk| disk.write(now, file, offset, &bytes));
        TimedResult { result: hit.map_or(timed.result, |hit| Err(hit.error)), took: timed.took }
    }

    fn append(&mut self, now: Instant, file: FileId, bytes: &[u8]) -> TimedResult<u64> {
        let offset = self.length(file);
        let TimedResult { result, took } = self.write(now, file, offset, bytes);
        TimedResult { result: result.map(|()| offset), took }
    }

    fn set_len(&mut self, now: Instant, file: FileId, len: u64) -> TimedResult<()> {
        let needs = if len > self.length(file) { Space::Data } else { Space::None };
        self.change(now, ChangeKind::Resize, needs, move |disk| disk.set_len(now, file, len))
    }

    fn sync(&mut self, now: Instant, file: FileId) -> TimedResult<()> {
        let hit = self.injector.sync(self.calls() + 1, Some(file));
        self.fallible_timed(now, hit, move |disk| disk.sync(now, file))
    }

    fn start_sync(&mut self, now: Instant, file: FileId) -> (DiskTicket, Instant) {
        self.background(now, file, move |disk| disk.start_sync(now, file))
    }

    fn finish_sync(&mut self, now: Instant, ticket: DiskTicket) -> TimedResult<()> {
        self.timed(now, move |disk| disk.finish_sync(now, ticket))
    }

    fn create_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        self.change(now, ChangeKind::MakeDirectory, Space::Data, move |disk| {
            disk.create_directory(now, &path)
        })
    }

    fn list(&mut self, now: Instant, path: &str) -> TimedResult<Vec<String>> {
        let path = path.to_owned();
        self.timed(now, move |disk| disk.list(now, &path))
    }

    fn sync_directory(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        let hit = self.injector.sync(self.calls() + 1, None);
        self.fallible_timed(now, hit, move |disk| disk.sync_directory(now, &path))
    }

    fn rename(&mut self, now: Instant, from: &str, to: &str) -> TimedResult<()> {
        let replaces = self.disk.metadata(DiskTarget::Path(to)).is_ok();
        let needs = if replaces { Space::None } else { Space::Name };
        let (from, to) = (from.to_owned(), to.to_owned());
        self.change(now, ChangeKind::Rename, needs, move |disk| disk.rename(now, &from, &to))
    }

    fn remove(&mut self, now: Instant, path: &str) -> TimedResult<()> {
        let path = path.to_owned();
        self.change(now, ChangeKind::Remove, Space::None, move |disk| disk.remove(now, &path))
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
        self.change(now, ChangeKind::Link, Space::Name, move |disk| disk.link(now, file, &path))
    }

    fn exchange(&mut self, now: Instant, first: &str, second: &str) -> TimedResult<()> {
        let (first, second) = (first.to_owned(), second.to_owned());
        self.change(now, ChangeKind::Exchange, Space::None, move |disk| {
            disk.exchange(now, &first, &second)
        })
    }

    fn start_range_sync(
        &mut self,
        now: Instant,
        file: FileId,
        scope: SyncScope,
    ) -> (DiskTicket, Instant) {
        self.background(now, file, move |disk| disk.start_range_sync(now, file, scope.clone()))
    }

    fn set_attributes(&mut self, now: Instant, target: DiskTarget<'_>, bytes: &[u8]) -> DiskResult {
        let bytes = bytes.to_vec();
        self.call_on(target, move |disk, target| disk.set_attributes(now, target, &bytes))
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
        self.call_on(target, move |disk, target| disk.change_attribute(now, target, kind, &bytes))
    }

    fn install(&mut self, path: &str, attributes: &[u8], content: Option<&[u8]>) -> DiskResult {
        self.bytes += content.map_or(0, |content| content.len() as u64);
        let (path, attributes, content) =
            (path.to_owned(), attributes.to_vec(), content.map(<[u8]>::to_vec));
        self.call(move |disk| disk.install(&path, &attributes, content.as_deref()))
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
