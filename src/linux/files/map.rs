//! The real files behind mappings and executables.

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
    inode.permit(libc::X_OK)?;
    let content = Rc::try_unwrap(read_only(call, &inode)?).or_else(|file| file.try_clone())?;
    let path = inode.path().unwrap_or_else(|| format!("/#{} (deleted)", inode.number).into());
    Ok(Executable { content, path })
}

/// A real file with the content of a regular one.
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
    // `mprotect` does not stop. A mapping without access is made for it, but one for reading hardly
    // is: to look for its stores would slow down each sync of a database that only reads through
    // its mapping.
    let wants_stores =
        mapping.protection & libc::PROT_WRITE != 0 || mapping.protection == libc::PROT_NONE;
    let is_sealed =
        inode.content()?.borrow().seals & (libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE) != 0;
    ensure(!(is_shared && is_sealed && mapping.protection & libc::PROT_WRITE != 0), EPERM)?;
    let is_writable = is_shared && !is_sealed && (wants_stores || !inode.is_linked());
    inode.content()?.borrow_mut().was_shared |= mapping.flags & libc::MAP_SHARED != 0;
    if !is_writable {
        let file = read_only(call, inode)?;
        if is_shared {
            call.kernel.files.page_cache.add_mapped(inode, false);
        }
        return call.map(file.as_fd(), mapping);
    }
    inode.load_cache(call)?;
    disk::catch_up(call)?;
    call.kernel.files.page_cache.add_mapped(inode, true);
    let mut content = inode.content()?.borrow_mut();
    let cache = content.cache.as_mut().expect("it was just loaded");
    if inode.volume == Volume::Disk {
        cache.watch()?;
    }
    call.map(cache.file.as_fd(), mapping)
}

/// Moves the shared mappings of a real file, in all processes, to the cache of the node's copy.
/// Doing so only now spares a copy of each large file that is only read, such as Java's classes.
pub(super) fn move_mappings(call: &mut Call<'_>, real: &Path, cache: &Cache) -> Result {
    let (kernel, copy) = (&mut *call.kernel, cache.read_only()?);
    for pid in kernel.processes_where(|process| process.end.is_none()) {
        let thread = kernel.threads.values_mut().find(|thread| thread.process == pid);
        let tracee = &mut thread.expect("a living process has a thread").tracee;
        for region in MappedRegion::all(tracee.memory())? {
            let MappedRegion { addresses, protection, offset, .. } = region;
            if region.is_shared && region.path == real.to_string_lossy() {
                let (address, length) =
                    (Pointer(addresses.start), (addresses.end - addresses.start) as usize);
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
    let zeros = Cache::new((mapping.length as u64).min(1 << 48))?;
    call.map(zeros.file.as_fd(), Mapping { offset: 0, ..mapping })
}

/// The file of the disk whose cache has this real inode number.
pub(crate) fn mapped_file(call: &Call<'_>, real_number: u64) -> Option<Rc<Inode>> {
    let number = |inode: &Inode| {
        Some(inode.content().ok()?.borrow().cache.as_ref()?.file.metadata().ok()?.ino())
    };
    call.kernel.files.page_cache.mapped().into_iter().find(|it| number(it) == Some(real_number))
}
