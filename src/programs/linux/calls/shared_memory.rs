//! The shared memory of System V. See sysvipc(7).
//!
//! A segment is a real file in memory, which the programs really map. The real kernel copies and
//! removes these mappings at `fork`, `execve`, `munmap` and the end of a process. So the
//! attachments are not recorded here, but counted on demand.

use std::collections::BTreeMap;
use std::fs::File;
use std::mem::offset_of;
use std::ops::Range;
use std::os::fd::AsFd;

use nix::libc::{self, ipc_perm, shmid_ds};
use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::call::Call;
use crate::clock::ClockKind;
use crate::errno::{EACCES, EEXIST, EINVAL, ENOENT, ENOMEM, ENOSPC, Result, ensure};
use crate::host_error::checked;
use crate::identity::{GROUP, MEMORY_BYTES, USER};
use crate::memory::{Memory, PAGE, Pointer, Structure};
use crate::processes::Pid;
use crate::transport::Mapping;

/// Each segment takes one of elara's real descriptors.
const SEGMENTS_MAX: usize = 128;

/// The name of a segment's real file is this prefix, followed by its id.
const NAME: &str = "SYSV";

/// The mode bit of a removed segment, which is destroyed when its last attachment ends.
const SHM_DEST: u16 = 0o1000;
const SHM_EXEC: i32 = 0o100_000;

const MODE: usize = offset_of!(ipc_perm, mode);

#[derive(Debug)]
struct Segment {
    content: File,
    key: libc::key_t,
    mode: u16,
    size: u64,
    creator: Pid,
    last_user: Pid,
    /// The three times are in seconds since 1970.
    attached_at: u64,
    detached_at: u64,
    changed_at: u64,
}

/// The segments of a node, by id.
#[derive(Debug, Default)]
pub(crate) struct Segments {
    by_id: BTreeMap<i32, Segment>,
    next_id: i32,
}

/// A mapping of a segment, or of a part of it.
#[derive(Debug, PartialEq, Eq)]
struct Attachment {
    id: i32,
    addresses: Range<u64>,
    offset: u64,
}

impl Attachment {
    /// Decodes a line of `/proc/PID/maps`, if it is about a segment.
    fn parse(line: &str) -> Option<Self> {
        // The fields are the addresses, permissions, offset, device, inode and path.
        let fields: Vec<_> = line.split_ascii_whitespace().collect();
        let id = fields.get(5)?.strip_prefix("/memfd:")?.strip_prefix(NAME)?.parse().ok()?;

        let number = |text| u64::from_str_radix(text, 16).ok();
        let (start, end) = fields[0].split_once('-')?;
        Some(Self { id, addresses: number(start)?..number(end)?, offset: number(fields[2])? })
    }

    fn all_in(memory: Memory) -> Vec<Self> {
        let maps = checked(std::fs::read(format!("/proc/{}/maps", memory.0))).unwrap_or_default();
        String::from_utf8_lossy(&maps).lines().filter_map(Self::parse).collect()
    }
}

fn count_attachments(call: &Call<'_>, id: i32) -> usize {
    let living = call.kernel.processes.values().filter(|process| process.end.is_none());
    let attachments = living.flat_map(|process| Attachment::all_in(process.memory));
    attachments.filter(|attachment| attachment.id == id).count()
}

/// Destroys the removed segments that nobody has attached any more.
fn destroy_removed(call: &mut Call<'_>) {
    let mut unused = Vec::new();
    for (&id, segment) in &call.kernel.segments.by_id {
        if segment.mode & SHM_DEST != 0 && count_attachments(call, id) == 0 {
            unused.push(id);
        }
    }
    call.kernel.segments.by_id.retain(|id, _| !unused.contains(id));
}

fn segment<'a>(call: &'a mut Call<'_>, id: i32) -> Result<&'a mut Segment> {
    call.kernel.segments.by_id.get_mut(&id).ok_or(EINVAL)
}

fn wall_seconds(call: &Call<'_>) -> u64 {
    call.kernel.clock.read(ClockKind::Wall).as_secs()
}

/// Returns the id of the segment with this key, or of a new one. `IPC_PRIVATE` always creates one.
pub(crate) fn shmget(call: &mut Call<'_>, key: libc::key_t, size: u64, flags: i32) -> Result<i32> {
    destroy_removed(call);
    let now = wall_seconds(call);
    let mode = flags as u16 & 0o777;
    let segments = &mut call.kernel.segments;

    if key != libc::IPC_PRIVATE {
        if let Some((id, segment)) = segments.by_id.iter().find(|(_, segment)| segment.key == key) {
            ensure(flags & libc::IPC_CREAT == 0 || flags & libc::IPC_EXCL == 0, EEXIST)?;
            ensure(size <= segment.size, EINVAL)?;
            ensure(mode & 0o700 & !segment.mode == 0, EACCES)?;
            return Ok(*id);
        }
        ensure(flags & libc::IPC_CREAT != 0, ENOENT)?;
    }

    ensure(size > 0, EINVAL)?;
    let used: u64 = segments.by_id.values().map(|segment| segment.size).sum();
    ensure(flags & libc::SHM_HUGETLB == 0 && size <= MEMORY_BYTES - used, ENOMEM)?;
    ensure(segments.by_id.len() < SEGMENTS_MAX && segments.next_id < i32::MAX, ENOSPC)?;

    let id = segments.next_id;
    let content = File::from(memfd_create(format!("{NAME}{id}").as_str(), MFdFlags::MFD_CLOEXEC)?);
    content.set_len(size)?;
    let segment = Segment {
        content,
        key,
        mode,
        size,
        creator: call.pid,
        last_user: 0,
        attached_at: 0,
        detached_at: 0,
        changed_at: now,
    };
    assert!(segments.by_id.insert(id, segment).is_none(), "an id is used once");
    segments.next_id += 1;
    Ok(id)
}

/// Maps a segment into the calling process, and returns its address. With a null `address`, the
/// real kernel chooses it.
pub(crate) fn shmat(call: &mut Call<'_>, id: i32, address: Pointer, flags: i32) -> Result<Pointer> {
    destroy_removed(call);
    ensure(address.0.is_multiple_of(PAGE) || flags & libc::SHM_RND != 0, EINVAL)?;
    let address = Pointer(address.0 / PAGE * PAGE);
    let placement = match (address.is_null(), flags & libc::SHM_REMAP != 0) {
        (true, true) => return Err(EINVAL),
        (true, false) => 0,
        (false, true) => libc::MAP_FIXED,
        (false, false) => libc::MAP_FIXED_NOREPLACE,
    };

    let mut protection = libc::PROT_READ;
    let mut needed_mode = 0o400;
    if flags & libc::SHM_RDONLY == 0 {
        protection |= libc::PROT_WRITE;
        needed_mode |= 0o200;
    }
    if flags & SHM_EXEC != 0 {
        protection |= libc::PROT_EXEC;
        needed_mode |= 0o100;
    }
    let Segment { content, mode, size, .. } = segment(call, id)?;
    ensure(needed_mode & !*mode == 0, EACCES)?;

    let mapping = Mapping {
        address,
        length: *size as usize,
        protection,
        flags: libc::MAP_SHARED | placement,
        offset: 0,
    };
    let content = content.try_clone()?;
    // If the address is in use, `mmap` fails with `EEXIST`, but `shmat` with `EINVAL`.
    let address = call
        .map(content.as_fd(), mapping)
        .map_err(|error| if error == EEXIST { EINVAL } else { error })?;

    let pid = call.pid;
    let now = wall_seconds(call);
    let segment = segment(call, id)?;
    segment.last_user = pid;
    segment.attached_at = now;
    Ok(address)
}

pub(crate) fn shmdt(call: &mut Call<'_>, address: Pointer) -> Result {
    // `mprotect` may have split the mapping, so find all parts whose segment begins at `address`.
    let mut parts = Attachment::all_in(call.memory);
    parts.retain(|part| part.addresses.start.checked_sub(part.offset) == Some(address.0));
    let id = parts.first().ok_or(EINVAL)?.id;
    for Attachment { addresses, .. } in parts.iter().filter(|part| part.id == id) {
        call.unmap(Pointer(addresses.start), (addresses.end - addresses.start) as usize)?;
    }

    let pid = call.pid;
    let now = wall_seconds(call);
    let segment = segment(call, id)?;
    segment.last_user = pid;
    segment.detached_at = now;

    destroy_removed(call);
    Ok(())
}

pub(crate) fn shmctl(call: &mut Call<'_>, id: i32, command: i32, buffer: Pointer) -> Result {
    destroy_removed(call);
    let memory = call.memory;
    let now = wall_seconds(call);

    match command {
        libc::IPC_STAT => {
            let attachments = count_attachments(call, id);
            let segment = segment(call, id)?;
            ensure(segment.mode & 0o400 != 0, EACCES)?;
            memory.write(buffer, &segment.status(attachments).0)
        }
        libc::IPC_SET => {
            let mode: u16 = memory.get(buffer + MODE)?;
            let segment = segment(call, id)?;
            segment.mode = segment.mode & !0o777 | mode & 0o777;
            segment.changed_at = now;
            Ok(())
        }
        libc::IPC_RMID => {
            let segment = segment(call, id)?;
            segment.mode |= SHM_DEST;
            // Free the key at once, although the segment lives on until its last attachment ends.
            segment.key = libc::IPC_PRIVATE;
            destroy_removed(call);
            Ok(())
        }
        // A node has no swap space.
        libc::SHM_LOCK | libc::SHM_UNLOCK => segment(call, id).map(drop),
        _ => Err(call.refuse(format!("the command {command} of `shmctl`"), EINVAL)),
    }
}

impl Segment {
    fn status(&self, attachments: usize) -> Structure {
        let mut status = Structure::zeroed(size_of::<shmid_ds>());
        status
            .set(0, self.key)
            .set(offset_of!(ipc_perm, uid), USER)
            .set(offset_of!(ipc_perm, gid), GROUP)
            .set(offset_of!(ipc_perm, cuid), USER)
            .set(offset_of!(ipc_perm, cgid), GROUP)
            .set(MODE, self.mode)
            .set(offset_of!(shmid_ds, shm_segsz), self.size)
            .set(offset_of!(shmid_ds, shm_atime), self.attached_at)
            .set(offset_of!(shmid_ds, shm_dtime), self.detached_at)
            .set(offset_of!(shmid_ds, shm_ctime), self.changed_at)
            .set(offset_of!(shmid_ds, shm_cpid), self.creator)
            .set(offset_of!(shmid_ds, shm_lpid), self.last_user)
            .set(offset_of!(shmid_ds, shm_nattch), attachments);
        status
    }
}
