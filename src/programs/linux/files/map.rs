//! The real files behind mappings and executables.
//!
//! The real kernel can map and execute only real files. So a file of the node gets a *cache*: a
//! memfd with its content. A *store* is a program's write to a shared mapping.

use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::rc::Rc;

use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::errno::{EACCES, ELOOP, EPERM, Result, ensure};
use crate::files::cache::Cache;
use crate::files::inode::{Inode, Volume};
use crate::files::{MappedRegion, disk, find};
use crate::memory::Pointer;
use crate::transport::Mapping;

/// A file that may be executed.
#[derive(Debug)]
pub(crate) struct Executable {
    /// A real file with its content, open for reading only.
    pub content: File,
    /// Its absolute path, without symbolic links.
    pub path: Vec<u8>,
}

/// Finds the file for `execveat`, with its flags.
pub(crate) fn open_executable(
    call: &mut Call<'_>,
    directory: Fd,
    path: &[u8],
    flags: i32,
) -> Result<Executable> {
    let inode = find(call, directory, path, flags)?;
    ensure(inode.kind() != libc::S_IFLNK, ELOOP)?;
    ensure(inode.kind() == libc::S_IFREG, EACCES)?;
    inode.check_access(libc::X_OK)?;

    // If the file is open elsewhere too, duplicate its descriptor.
    let content = Rc::try_unwrap(read_only(call, &inode)?).or_else(|file| file.try_clone())?;
    let path = inode.path().unwrap_or_else(|| format!("/#{} (deleted)", inode.number).into());
    Ok(Executable { content, path })
}

/// A read-only real file with the inode's content: the original, or else the cache.
fn read_only(call: &mut Call<'_>, inode: &Inode) -> Result<Rc<File>> {
    if let Some(real) = inode.content()?.borrow_mut().real_file()? {
        return Ok(real);
    }

    inode.load_cache(call)?;
    inode.content()?.borrow().cache.as_ref().expect("it was just loaded").read_only().map(Rc::new)
}

/// Maps a regular file. `is_shared` is whether the mapping is shared and its descriptor is open for
/// writing.
pub(crate) fn map_file(
    call: &mut Call<'_>,
    inode: &Rc<Inode>,
    mapping: Mapping,
    is_shared: bool,
) -> Result<Pointer> {
    let content = inode.content()?;
    let is_sealed = content.borrow().seals & (libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE) != 0;
    let has_prot_write = mapping.protection & libc::PROT_WRITE != 0;
    ensure(!(is_shared && is_sealed && has_prot_write), EPERM)?;
    content.borrow_mut().was_shared |= mapping.flags & libc::MAP_SHARED != 0;

    // elara does not see `mprotect`. It assumes that a `PROT_NONE` mapping will become writable,
    // and that a read-only mapping of a named file will not. Otherwise, looking for stores would
    // slow down each sync of a database that only reads through its mapping.
    let expects_stores = has_prot_write || mapping.protection == libc::PROT_NONE;
    let is_writable = is_shared && !is_sealed && (expects_stores || !inode.is_linked());
    if !is_writable {
        let file = read_only(call, inode)?;
        if is_shared {
            call.kernel.files.page_cache.add_mapped(inode);
        }
        return call.map(file.as_fd(), mapping);
    }

    inode.load_cache(call)?;
    // No crash undoes a store, so the earlier disk operations must complete first.
    disk::wait_for_operations(call)?;
    call.kernel.files.page_cache.add_mapped_for_writing(inode);

    let mut content = content.borrow_mut();
    let cache = content.cache.as_mut().expect("it was just loaded");
    if inode.volume == Volume::Disk {
        cache.track_stores()?;
    }
    call.map(cache.file.as_fd(), mapping)
}

/// Moves the shared mappings of a real file, in all processes, to the cache of the node's copy.
/// Doing so only now spares a copy of each large file that is only read, such as Java's classes.
pub(super) fn move_mappings(call: &mut Call<'_>, real: &Path, cache: &Cache) -> Result {
    let kernel = &mut *call.kernel;
    let copy = cache.read_only()?;

    for pid in kernel.processes_where(|process| process.end.is_none()) {
        let thread = kernel.threads.values_mut().find(|thread| thread.process == pid);
        let tracee = &mut thread.expect("a living process has a thread").tracee;
        for region in MappedRegion::all(tracee.memory())? {
            let MappedRegion { addresses, protection, offset, .. } = region;
            if region.is_shared && region.path == real.to_string_lossy() {
                let address = Pointer(addresses.start);
                let length = (addresses.end - addresses.start) as usize;
                let flags = libc::MAP_SHARED | libc::MAP_FIXED;
                let mapping = Mapping { address, length, protection, flags, offset };
                kernel.tracer.map(tracee, copy.as_fd(), mapping)?;
            }
        }
    }
    Ok(())
}

/// Maps `/dev/zero`.
pub(crate) fn map_zeros(call: &mut Call<'_>, mapping: Mapping) -> Result<Pointer> {
    const ADDRESS_SPACE_BYTES: u64 = 1 << 48;

    // The program chooses the length, and no mapping is larger than the address space.
    let zeros = Cache::new((mapping.length as u64).min(ADDRESS_SPACE_BYTES))?;
    call.map(zeros.file.as_fd(), Mapping { offset: 0, ..mapping })
}

/// The file of the disk whose cache has this real inode number.
pub(crate) fn mapped_file(call: &Call<'_>, real_number: u64) -> Option<Rc<Inode>> {
    let cache_number = |inode: &Inode| {
        let content = inode.content().ok()?.borrow();
        let metadata = content.cache.as_ref()?.file.metadata().ok()?;
        Some(metadata.ino())
    };

    let mapped = call.kernel.files.page_cache.mapped();
    mapped.into_iter().find(|inode| cache_number(inode) == Some(real_number))
}
