//! The calls that open files: open(2) and `memfd_create`(2).

use std::rc::Rc;

use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::descriptors::{Description, OnExec};
use crate::errno::{EEXIST, EINVAL, EISDIR, ELOOP, ENAMETOOLONG, ENXIO, Result, ensure};
use crate::files::{self, Body, Device, Follow, Generated, Inode, OpenFile, Volume, names};
use crate::pipes::{self, PipeEnd};
use crate::terminals::TerminalEnd;

/// The kernel's `O_LARGEFILE`, which it adds to the flags of every file. The C library defines it
/// as 0.
const LARGE_FILE: i32 = if cfg!(target_arch = "x86_64") { 0o100_000 } else { 0o400_000 };

/// The flags that count together with `O_PATH`.
const PATH_FLAGS: i32 = libc::O_PATH | libc::O_CLOEXEC | libc::O_DIRECTORY | libc::O_NOFOLLOW;

/// The greatest length of a memfd's name, with its final zero.
const MEMFD_NAME_MAX: usize = 250;

pub(crate) fn open(call: &mut Call<'_>, path: PathPointer, flags: i32, mode: u32) -> Result<Fd> {
    openat(call, Fd::WORKING_DIRECTORY, path, flags, mode)
}

pub(crate) fn creat(call: &mut Call<'_>, path: PathPointer, mode: u32) -> Result<Fd> {
    open(call, path, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, mode)
}

pub(crate) fn openat(
    call: &mut Call<'_>,
    directory: Fd,
    path: PathPointer,
    flags: i32,
    mode: u32,
) -> Result<Fd> {
    let flags = if flags & libc::O_PATH == 0 { flags | LARGE_FILE } else { flags & PATH_FLAGS };
    let has = |wanted: i32| flags & wanted == wanted;
    ensure(!has(libc::O_CREAT | libc::O_DIRECTORY), EINVAL)?;
    ensure(!has(libc::O_TMPFILE) || flags & libc::O_ACCMODE != libc::O_RDONLY, EINVAL)?;
    let path = path.read(call.memory)?;
    // Fail with `EMFILE` before a file is created.
    call.process().descriptors.lowest_free(0, call.process().limits.descriptors())?;

    let is_exclusive = has(libc::O_CREAT | libc::O_EXCL);
    // Whether to follow a symbolic link at the end of the path. A trailing slash overrides
    // `O_NOFOLLOW`, and is an error with `O_CREAT`.
    let follow = match (has(libc::O_CREAT), is_exclusive || has(libc::O_NOFOLLOW)) {
        (false, false) => Follow::Always,
        (false, true) => Follow::BeforeSlash,
        (true, false) => Follow::WithoutSlash,
        (true, true) => Follow::Never,
    };
    let resolved = files::resolve_path(call, directory, &path, follow)?;
    ensure(!(has(libc::O_CREAT) && resolved.has_slash && resolved.is_entry()), EISDIR)?;

    let permissions = mode & 0o7777 & !call.process().directories.umask;
    let description = if has(libc::O_CREAT) && resolved.inode.is_none() {
        let no_link_target = &[];
        let inode = names::create(call, &resolved, libc::S_IFREG | permissions, no_link_target)?;
        Description::new(OpenFile::new(call, inode), flags)
    } else if has(libc::O_TMPFILE) {
        let directory = resolved.existing()?;
        // Fails with `ENOTDIR` for any other inode.
        directory.directory()?;
        directory.check_access(libc::W_OK | libc::X_OK)?;
        let inode = names::create_unnamed(call, directory.volume, permissions)?;
        inode.may_get_first_name.set(!has(libc::O_EXCL));
        Description::new(OpenFile::new(call, inode), flags)
    } else {
        ensure(!is_exclusive, EEXIST)?;
        open_existing(call, resolved.existing()?, flags)?
    };

    if !has(libc::O_PATH)
        && let Some(file) = description.downcast::<OpenFile>()
    {
        file.notify_opened(flags);
    }
    call.install_description(description, OnExec::of(flags, libc::O_CLOEXEC))
}

/// Checks the flags and the permissions, and opens an inode according to its type. Applies
/// `O_TRUNC` to a regular file.
fn open_existing(call: &mut Call<'_>, inode: Rc<Inode>, flags: i32) -> Result<Rc<Description>> {
    if flags & libc::O_DIRECTORY != 0 {
        inode.directory()?;
    }
    if flags & libc::O_PATH != 0 {
        return Ok(Description::new(OpenFile::new(call, inode), flags));
    }

    let access = flags & libc::O_ACCMODE;
    let truncates = flags & libc::O_TRUNC != 0;
    let writes = access != libc::O_RDONLY || truncates;
    ensure(inode.kind() != libc::S_IFLNK, ELOOP)?;
    ensure(!inode.is_directory() || (!writes && flags & libc::O_CREAT == 0), EISDIR)?;
    let read_permission = if access == libc::O_WRONLY { 0 } else { libc::R_OK };
    let write_permission = if writes { libc::W_OK } else { 0 };
    inode.check_access(read_permission | write_permission)?;

    match (&inode.body, inode.kind()) {
        // A link in `/proc/self/fd` to an object outside the tree. Only a terminal or a pipe can be
        // opened again.
        (Body::Generated(Generated::Object(object)), _) => {
            if let Some(terminal) = object.downcast::<TerminalEnd>() {
                return terminal.reopen(call, flags);
            }
            object.downcast::<PipeEnd>().ok_or(ENXIO)?.reopen(call, flags)
        }
        (Body::Generated(Generated::Device(Device::Terminal)), _) | (_, libc::S_IFSOCK) => {
            Err(ENXIO)
        }
        (Body::Generated(Generated::Device(Device::TerminalMaster)), _) => {
            call.kernel.terminals.open_master(flags)
        }
        (Body::Generated(Generated::Device(Device::TerminalSlave(number))), _) => {
            call.kernel.terminals.open_slave(*number, flags)
        }
        (_, libc::S_IFIFO) => {
            let pipe = call.kernel.files.pipe_of(&inode);
            let node = Rc::new(OpenFile::new(call, inode));
            pipes::open_named(call, &pipe, node, flags)
        }
        (Body::Content(_), _) => {
            if writes {
                // A file of the real machine is first replaced by the node's private copy.
                inode.prepare_change(call)?;
            }
            if truncates {
                inode.set_size(call, 0)?;
                inode.touch(call);
            }
            Ok(Description::new(OpenFile::with_content(call, inode)?, flags))
        }
        _ => Ok(Description::new(OpenFile::new(call, inode), flags)),
    }
}

pub(crate) fn memfd_create(call: &mut Call<'_>, name: PathPointer, flags: u32) -> Result<Fd> {
    ensure(flags & !(libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING) == 0, EINVAL)?;
    let name = call.memory.string(name.0, MEMFD_NAME_MAX);
    let name = name.map_err(|error| if error == ENAMETOOLONG { EINVAL } else { error })?;

    let inode = names::create_unnamed(call, Volume::Memory, 0o777)?;
    // A new file has `F_SEAL_SEAL`, which forbids further seals.
    if flags & libc::MFD_ALLOW_SEALING != 0 {
        inode.content()?.borrow_mut().seals = 0;
    }

    let mut file = OpenFile::new(call, inode);
    file.first_path = [b"/memfd:", &name[..]].concat();
    let close_on_exec = if flags & libc::MFD_CLOEXEC == 0 { 0 } else { libc::O_CLOEXEC };
    call.install(file, libc::O_RDWR | LARGE_FILE | close_on_exec)
}
