//! The calls on files. A node with a [`Posix`] gets its simulated disk, except for the real files
//! that it may read. For any other node, a real file is an escape.

use std::ffi::{CStr, OsStr};
use std::io::{self, ErrorKind, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;
use std::{mem, ptr, vec};

use libc::{AT_FDCWD, c_char, c_int, c_long, c_uint, c_void, dirent64, timespec};

use super::descriptors::{
    Returned, is_simulated, items, refuse_look_at, returned, room, serve, serve_read, unserved,
};
use super::machine::{ASSERTIONS, ASSERTIONS_PATH, open_name_file};
use super::{fail_with_errno, is_in_turn, posix, refuses};
use crate::posix::{Entry, Fd, IfExists, Location, NewTime, Posix, Status};
use crate::real_files::{FileUse, NULL_DEVICE, is_real, may_read, note_folder};
use crate::{Escape, in_turn, on_run};

/// The size of a block, as on ext4.
const BLOCK_BYTES: u32 = 4_096;

unsafe extern "C" {
    /// glibc's `realpath` into new memory.
    fn canonicalize_file_name(path: *const c_char) -> *mut c_char;
}

// SAFETY, for each block in this list that has no comment: it passes on the caller's pointers to a
// function that requires of them what the manual page does.
overrides! {
    extern "C";

    fn open(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        unsafe { open_at(AT_FDCWD, path, flags, mode) }
    }

    fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        unsafe { open_at(AT_FDCWD, path, flags, mode) }
    }

    fn openat(directory: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        unsafe { open_at(directory, path, flags, mode) }
    }

    fn openat64(directory: c_int, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        unsafe { open_at(directory, path, flags, mode) }
    }

    fn pread(fd: c_int, bytes: *mut u8, count: usize, offset: u64) -> isize {
        serve_read(fd, |posix| posix.read(fd, unsafe { room(bytes, count) }, Some(offset)))
    }

    fn pread64(fd: c_int, bytes: *mut u8, count: usize, offset: u64) -> isize {
        serve_read(fd, |posix| posix.read(fd, unsafe { room(bytes, count) }, Some(offset)))
    }

    fn pwrite(fd: c_int, bytes: *const u8, count: usize, offset: u64) -> isize {
        serve(fd, |posix| posix.write(fd, &[unsafe { items(bytes, count) }], Some(offset)))
    }

    fn pwrite64(fd: c_int, bytes: *const u8, count: usize, offset: u64) -> isize {
        serve(fd, |posix| posix.write(fd, &[unsafe { items(bytes, count) }], Some(offset)))
    }

    fn lseek(fd: c_int, offset: i64, whence: c_int) -> i64 {
        seek(fd, offset, whence)
    }

    fn lseek64(fd: c_int, offset: i64, whence: c_int) -> i64 {
        seek(fd, offset, whence)
    }

    fn ftruncate(fd: c_int, length: u64) -> c_int {
        serve(fd, |posix| posix.truncate(fd, length))
    }

    fn ftruncate64(fd: c_int, length: u64) -> c_int {
        serve(fd, |posix| posix.truncate(fd, length))
    }

    fn fsync(fd: c_int) -> c_int {
        serve(fd, |posix| posix.sync(fd, true))
    }

    fn fdatasync(fd: c_int) -> c_int {
        serve(fd, |posix| posix.sync(fd, false))
    }

    fn flock(fd: c_int, operation: c_int) -> c_int {
        serve(fd, |posix| posix.flock(fd, operation))
    }

    fn statx(
        directory: c_int, path: *const c_char, flags: c_int, mask: c_uint, found: *mut libc::statx
    ) -> c_int {
        unsafe {
            on_path(directory, path, libc::O_PATH, |posix, at| {
                posix.stat(at).map(|status| found.write(statx_of(&status)))
            })
        }
    }

    fn access(path: *const c_char, mode: c_int) -> c_int {
        unsafe { on_path(AT_FDCWD, path, libc::O_PATH, |posix, at| check_access(posix, at, mode)) }
    }

    fn faccessat(directory: c_int, path: *const c_char, mode: c_int, flags: c_int) -> c_int {
        unsafe { on_path(directory, path, libc::O_PATH, |posix, at| check_access(posix, at, mode)) }
    }

    fn readlink(path: *const c_char, target: *mut c_char, count: usize) -> isize {
        unsafe { read_link(AT_FDCWD, path) }
    }

    fn readlinkat(directory: c_int, path: *const c_char, to: *mut c_char, count: usize) -> isize {
        unsafe { read_link(directory, path) }
    }

    fn realpath(path: *const c_char, resolved: *mut c_char) -> *mut c_char {
        let served = unsafe { location(AT_FDCWD, path) }.map(|(posix, at)| {
            pointer_or_null(posix.realpath(at).and_then(|path| unsafe { to_c(&path, resolved) }))
        });
        served
            .or_else(|| unsafe { deny_open(AT_FDCWD, path, libc::O_PATH) }.map(|_| ptr::null_mut()))
            // The real call looks at each folder above the path, which the guard would refuse.
            .or_else(|| in_turn(|run| run.turns.suspended(|| unsafe { realpath(path, resolved) })))
            // `dlsym` may find the oldest version of `realpath`, which rejects a null buffer.
            .or_else(|| resolved.is_null().then(|| unsafe { canonicalize_file_name(path) }))
    }

    fn chmod(path: *const c_char, mode: c_uint) -> c_int {
        unsafe { change(AT_FDCWD, path, |posix, at| posix.chmod(at, mode)) }
    }

    fn fchmod(fd: c_int, mode: c_uint) -> c_int {
        serve(fd, |posix| posix.chmod(open_file(fd), mode)).or_else(deny_change)
    }

    fn fchmodat(directory: c_int, path: *const c_char, mode: c_uint, flags: c_int) -> c_int {
        unsafe { change(directory, path, |posix, at| posix.chmod(at, mode)) }
    }

    fn futimens(fd: c_int, times: *const [timespec; 2]) -> c_int {
        // SAFETY: it is null, or points to the times of the last access and the last change.
        serve(fd, |posix| set_times(posix, open_file(fd), unsafe { times.as_ref() }))
            .or_else(deny_change)
    }

    fn mkdir(path: *const c_char, mode: c_uint) -> c_int {
        unsafe {
            note_real_folder(path, true);
            change(AT_FDCWD, path, |posix, at| posix.mkdir(at, mode))
        }
    }

    fn mkdirat(directory: c_int, path: *const c_char, mode: c_uint) -> c_int {
        unsafe { change(directory, path, |posix, at| posix.mkdir(at, mode)) }
    }

    fn chdir(path: *const c_char) -> c_int {
        // The real call would move the whole test program.
        posix().map(|_| returned::<(), _>(Err(unserved("chdir"))))
    }

    fn rmdir(path: *const c_char) -> c_int {
        unsafe {
            note_real_folder(path, false);
            deny_removal(path).or_else(|| change(AT_FDCWD, path, |posix, at| posix.rmdir(at)))
        }
    }

    fn unlink(path: *const c_char) -> c_int {
        unsafe {
            deny_removal(path).or_else(|| change(AT_FDCWD, path, |posix, at| posix.unlink(at)))
        }
    }

    fn remove(path: *const c_char) -> c_int {
        unsafe {
            deny_removal(path).or_else(|| change(AT_FDCWD, path, |_, _| Err(unserved("remove"))))
        }
    }

    fn unlinkat(directory: c_int, path: *const c_char, flags: c_int) -> c_int {
        unsafe {
            note_real_folder(path, false);
            deny_removal(path).or_else(|| change(directory, path, |posix, at| {
                if flags & libc::AT_REMOVEDIR == 0 { posix.unlink(at) } else { posix.rmdir(at) }
            }))
        }
    }

    fn rename(from: *const c_char, to: *const c_char) -> c_int {
        unsafe { on_rename((AT_FDCWD, from), (AT_FDCWD, to), 0) }
    }

    fn renameat(
        from_directory: c_int, from: *const c_char, to_directory: c_int, to: *const c_char
    ) -> c_int {
        unsafe { on_rename((from_directory, from), (to_directory, to), 0) }
    }

    fn link(from: *const c_char, to: *const c_char) -> c_int {
        unsafe { on_two_paths((AT_FDCWD, from), (AT_FDCWD, to), Posix::link) }
    }

    fn linkat(
        from_directory: c_int, from: *const c_char, to_directory: c_int, to: *const c_char,
        flags: c_int
    ) -> c_int {
        unsafe { on_two_paths((from_directory, from), (to_directory, to), Posix::link) }
    }

    fn renameat2(
        from_directory: c_int, from: *const c_char, to_directory: c_int, to: *const c_char,
        flags: c_uint
    ) -> c_int {
        unsafe { on_rename((from_directory, from), (to_directory, to), flags) }
    }

    fn symlink(target: *const c_char, path: *const c_char) -> c_int {
        unsafe { change(AT_FDCWD, path, |_, _| Err(unserved("symlink"))) }
    }

    fn symlinkat(target: *const c_char, directory: c_int, path: *const c_char) -> c_int {
        unsafe { change(directory, path, |_, _| Err(unserved("symlinkat"))) }
    }

    fn utimensat(
        directory: c_int, path: *const c_char, times: *const [timespec; 2], flags: c_int
    ) -> c_int {
        unsafe { change(directory, path, |posix, at| set_times(posix, at, times.as_ref())) }
    }

    fn mkdtemp(path: *const c_char) -> *mut c_char {
        unsafe { change(AT_FDCWD, path, |_, _| Err(unserved("mkdtemp"))) }.map(|_| ptr::null_mut())
    }

    fn fopen(path: *const c_char, mode: *const c_char) -> *mut c_void {
        unsafe { open_stream(path, mode) }
    }

    fn fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void {
        unsafe { open_stream(path, mode) }
    }

    fn opendir(path: *const c_char) -> *mut Directory {
        match unsafe { location(AT_FDCWD, path) } {
            Some((posix, at)) => {
                let opened = posix.open(at, libc::O_DIRECTORY, 0);
                let listed = |fd| Directory::of(posix, fd).inspect_err(|_| posix.close(fd));
                Some(pointer_or_null(opened.and_then(listed)))
            }
            None => unsafe { deny_open(AT_FDCWD, path, libc::O_RDONLY) }.map(|_| ptr::null_mut()),
        }
    }

    fn fdopendir(fd: c_int) -> *mut Directory {
        match posix() {
            Some(posix) if is_simulated(fd) => Some(pointer_or_null(Directory::of(posix, fd))),
            _ => None,
        }
    }

    fn readdir(directory: *mut Directory) -> *mut dirent64 {
        unsafe { Directory::if_simulated(directory) }.map(Directory::next)
    }

    fn readdir64(directory: *mut Directory) -> *mut dirent64 {
        unsafe { Directory::if_simulated(directory) }.map(Directory::next)
    }

    fn closedir(directory: *mut Directory) -> c_int {
        // SAFETY: a simulated directory is a box, and owns its descriptor.
        unsafe {
            let is_simulated = Directory::if_simulated(directory).is_some();
            is_simulated.then(|| libc::close(Box::from_raw(directory).fd))
        }
    }
}

/// Defines calls that are refused on a simulated directory, which is their first argument.
macro_rules! unserved_on_directories {
    ($($name:ident)*) => {overrides! {
        extern "C";
        $(fn $name(directory: *mut Directory, x1: c_long, x2: c_long) -> c_long {
            // SAFETY: the caller provides an open directory.
            let directory = unsafe { Directory::if_simulated(directory) };
            directory.map(|_| returned::<(), _>(Err(unserved(stringify!($name)))))
        })*
    }};
}

unserved_on_directories!(readdir_r readdir64_r rewinddir seekdir telldir);

/// Defines calls that change the file at the path in their first argument, and are not served.
macro_rules! unserved_changes {
    ($($name:ident)*) => {overrides! {
        extern "C";
        $(fn $name(path: *const c_char, x1: c_long, x2: c_long, x3: c_long, x4: c_long) -> c_int {
            // SAFETY: the caller provides a path.
            unsafe { change(AT_FDCWD, path, |_, _| Err(unserved(stringify!($name)))) }
        })*
    }};
}

unserved_changes! {
    chown creat creat64 lchown lutimes mkfifo mkostemp mkostemp64 mkstemp mkstemp64
    removexattr setxattr truncate truncate64 utime utimes
}

/// Defines calls that ask for the free space at a path. The simulated disk does not say.
macro_rules! unserved_queries {
    ($($name:ident)*) => {overrides! {
        extern "C";
        $(fn $name(path: *const c_char, found: *mut c_void) -> c_int {
            // SAFETY: the caller provides a path.
            let simulated = unsafe { location(AT_FDCWD, path) };
            simulated.map(|_| returned::<(), _>(Err(unserved(stringify!($name)))))
        })*
    }};
}

unserved_queries!(statfs statfs64 statvfs statvfs64);

/// Defines the `stat` of C. Before version 2.33, glibc has none of these symbols, so they end in
/// the system call.
macro_rules! stats {
    ($($($name:ident)* => $arguments:tt $call:block)*) => {$($(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name $arguments -> c_int {
            // SAFETY: the caller provides a path, and room for the result.
            unsafe { $call }
        }
    )*)*};
}

stats! {
    stat stat64 => (path: *const c_char, found: *mut libc::stat64) {
        stat_at(AT_FDCWD, path, found, 0)
    }
    lstat lstat64 => (path: *const c_char, found: *mut libc::stat64) {
        stat_at(AT_FDCWD, path, found, libc::AT_SYMLINK_NOFOLLOW)
    }
    fstat fstat64 => (fd: c_int, found: *mut libc::stat64) {
        stat_at(fd, c"".as_ptr(), found, libc::AT_EMPTY_PATH)
    }
    fstatat fstatat64 => (fd: c_int, path: *const c_char, found: *mut libc::stat64, flags: c_int) {
        stat_at(fd, path, found, flags)
    }
}

/// An open directory of the simulated disk. Like glibc's `DIR` it begins with its descriptor, which
/// tells the two apart, and which the real `dirfd` reads.
#[repr(C)]
struct Directory {
    fd: Fd,
    entries: vec::IntoIter<Entry>,
    current: dirent64,
}

impl Directory {
    fn of(posix: &dyn Posix, fd: Fd) -> io::Result<*mut Self> {
        // SAFETY: zeros are a valid entry.
        let current = unsafe { mem::zeroed() };
        Ok(Box::into_raw(Box::new(Self { fd, entries: posix.list(fd)?.into_iter(), current })))
    }

    /// # Safety
    /// `directory` must be null, or a result of `opendir` that nothing else uses meanwhile.
    unsafe fn if_simulated<'a>(directory: *mut Self) -> Option<&'a mut Self> {
        // SAFETY: both kinds begin with a descriptor.
        unsafe { is_simulated(*directory.cast::<Fd>().as_ref()?).then(|| &mut *directory) }
    }

    /// The next entry, or null at the end.
    fn next(&mut self) -> *mut dirent64 {
        let Some(entry) = self.entries.next() else { return ptr::null_mut() };
        self.current.d_ino = entry.inode;
        self.current.d_type = if entry.is_directory { libc::DT_DIR } else { libc::DT_REG };
        self.current.d_name.fill(0);
        let letters = self.current.d_name.split_last_mut().expect("a name has room").1;
        for (letter, byte) in letters.iter_mut().zip(entry.name.as_bytes()) {
            *letter = *byte as c_char;
        }
        &raw mut self.current
    }
}

fn open_file(fd: Fd) -> Location<'static> {
    Location { directory: Some(fd), path: Path::new("") }
}

/// The result of a call for C: its pointer, or null with `errno` set.
fn pointer_or_null<T>(result: io::Result<*mut T>) -> *mut T {
    result.unwrap_or_else(|error| {
        returned::<(), c_int>(Err(error));
        ptr::null_mut()
    })
}

fn seek(fd: Fd, offset: i64, whence: c_int) -> Option<i64> {
    serve_read(fd, |posix| match whence {
        libc::SEEK_SET => posix.seek(fd, SeekFrom::Start(offset as u64)),
        libc::SEEK_CUR => posix.seek(fd, SeekFrom::Current(offset)),
        libc::SEEK_END => posix.seek(fd, SeekFrom::End(offset)),
        _ => Err(ErrorKind::InvalidInput.into()),
    })
}

/// As for root, only execution needs a permission.
fn check_access(posix: &dyn Posix, at: Location<'_>, wanted: c_int) -> io::Result<()> {
    let mode = posix.stat(at)?.mode;
    if wanted & libc::X_OK != 0 && mode & libc::S_IFMT != libc::S_IFDIR && mode & 0o111 == 0 {
        return Err(io::Error::from_raw_os_error(libc::EACCES));
    }
    Ok(())
}

/// Takes the times of the last access and of the last change. `None` is the present.
fn set_times(posix: &dyn Posix, at: Location<'_>, times: Option<&[timespec; 2]>) -> io::Result<()> {
    let decode = |time: &timespec| match time.tv_nsec {
        libc::UTIME_OMIT => Ok(NewTime::Unchanged),
        libc::UTIME_NOW => Ok(NewTime::Now),
        // A time before 1970 wraps around, and back again in `stat`.
        0..1_000_000_000 => Ok(NewTime::At(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))),
        _ => Err(ErrorKind::InvalidInput),
    };
    let times = match times {
        Some([accessed, modified]) => [decode(accessed)?, decode(modified)?],
        None => [NewTime::Now; 2],
    };
    if times == [NewTime::Unchanged; 2] { Ok(()) } else { posix.set_times(at, times) }
}

/// The space that a file takes, in units of 512 bytes.
const fn blocks_of(status: &Status) -> u64 {
    status.data_bytes.next_multiple_of(BLOCK_BYTES as u64) / 512
}

fn statx_of(status: &Status) -> libc::statx {
    // SAFETY: zeros are valid for all fields.
    let mut found: libc::statx = unsafe { mem::zeroed() };
    found.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
    (found.stx_ino, found.stx_mode) = (status.inode, status.mode as u16);
    (found.stx_size, found.stx_blksize) = (status.len, BLOCK_BYTES);
    (found.stx_nlink, found.stx_blocks) = (status.links, blocks_of(status));
    for (field, time) in [
        (&mut found.stx_atime, status.accessed),
        (&mut found.stx_mtime, status.modified),
        (&mut found.stx_ctime, status.changed),
        (&mut found.stx_btime, status.created),
    ] {
        (field.tv_sec, field.tv_nsec) = (time.as_secs() as i64, time.subsec_nanos());
    }
    found
}

#[allow(clippy::useless_conversion, reason = "the type of `st_nlink` depends on the processor")]
fn stat_of(status: &Status) -> libc::stat64 {
    // SAFETY: zeros are valid for all fields.
    let mut found: libc::stat64 = unsafe { mem::zeroed() };
    (found.st_ino, found.st_mode) = (status.inode, status.mode);
    (found.st_size, found.st_blocks) = (status.len as i64, blocks_of(status) as i64);
    found.st_nlink = libc::nlink_t::from(status.links);
    found.st_blksize = (BLOCK_BYTES as u16).into();
    let encode = |time: Duration| (time.as_secs() as i64, time.subsec_nanos().into());
    (found.st_atime, found.st_atime_nsec) = encode(status.accessed);
    (found.st_mtime, found.st_mtime_nsec) = encode(status.modified);
    (found.st_ctime, found.st_ctime_nsec) = encode(status.changed);
    found
}

/// # Safety
/// The arguments must be valid for fstatat(2).
unsafe fn stat_at(
    directory: Fd,
    path: *const c_char,
    found: *mut libc::stat64,
    flags: c_int,
) -> c_int {
    // SAFETY: the caller says so.
    unsafe {
        if let Some((posix, at)) = location(directory, path) {
            return returned(posix.stat(at).map(|it| found.write(stat_of(&it))));
        }
        refuse_look_at(directory);
        libc::syscall(libc::SYS_newfstatat, directory, path, found, flags) as c_int
    }
}

/// Writes a path for C, into new memory if `to` is null.
///
/// # Safety
/// `to` must be null, or have room for `PATH_MAX` bytes.
unsafe fn to_c(path: &Path, to: *mut c_char) -> io::Result<*mut c_char> {
    let text = std::ffi::CString::new(path.as_os_str().as_bytes())?;
    if text.count_bytes() >= libc::PATH_MAX as usize {
        return Err(ErrorKind::InvalidFilename.into());
    }
    // SAFETY: the text ends with a zero, and fits.
    Ok(unsafe {
        if to.is_null() { libc::strdup(text.as_ptr()) } else { libc::strcpy(to, text.as_ptr()) }
    })
}

/// # Safety
/// `path` must be null, or end with a zero.
pub(super) unsafe fn path_of<'a>(path: *const c_char) -> Option<&'a Path> {
    // SAFETY: it is not null, so it ends with a zero.
    (!path.is_null())
        .then(|| OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes()).as_ref())
}

/// The place of a path on the running node's disk; `None` if it is a real one. A relative path
/// starts at the open `directory`.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn location<'a>(
    directory: Fd,
    path: *const c_char,
) -> Option<(&'static dyn Posix, Location<'a>)> {
    let posix = posix()?;
    // SAFETY: the caller says so.
    let path = unsafe { path_of(path) }?;
    if directory != AT_FDCWD && path.is_relative() {
        let at = Location { directory: Some(directory), path };
        return is_simulated(directory).then_some((posix, at));
    }
    (!in_turn(|run| is_real(run, path))?).then_some((posix, Location { directory: None, path }))
}

/// Serves a call on a path of the simulated disk. A real path counts as opened with these flags.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn on_path<T: Returned>(
    directory: Fd,
    path: *const c_char,
    flags: c_int,
    call: impl FnOnce(&dyn Posix, Location<'_>) -> io::Result<T>,
) -> Option<c_int> {
    // SAFETY: the caller says so.
    match unsafe { location(directory, path) } {
        Some((posix, at)) => Some(returned(call(posix, at))),
        // SAFETY: the caller says so.
        None => unsafe { deny_open(directory, path, flags) },
    }
}

/// Serves a call that gives a file another name. Each path comes with its directory.
///
/// # Safety
/// Each path must be null, or end with a zero.
unsafe fn on_two_paths(
    from: (Fd, *const c_char),
    to: (Fd, *const c_char),
    call: impl FnOnce(&'static dyn Posix, Location<'_>, Location<'_>) -> io::Result<()>,
) -> Option<c_int> {
    // SAFETY: the caller says so.
    unsafe {
        on_path(to.0, to.1, libc::O_WRONLY, |_, to| {
            let (posix, from) = location(from.0, from.1).ok_or(ErrorKind::CrossesDevices)?;
            call(posix, from, to)
        })
    }
}

/// Like [`on_two_paths`], for renameat2(2), which also takes the first name away.
///
/// # Safety
/// Each path must be null, or end with a zero.
unsafe fn on_rename(
    from: (Fd, *const c_char),
    to: (Fd, *const c_char),
    flags: c_uint,
) -> Option<c_int> {
    let call = |posix: &dyn Posix, from: Location<'_>, to: Location<'_>| match flags {
        0 => posix.rename(from, to, IfExists::Replace),
        libc::RENAME_NOREPLACE => posix.rename(from, to, IfExists::Fail),
        libc::RENAME_EXCHANGE => posix.rename(from, to, IfExists::Exchange),
        _ => Err(ErrorKind::InvalidInput.into()),
    };
    // SAFETY: the caller says so.
    unsafe { deny_removal(from.1).or_else(|| on_two_paths(from, to, call)) }
}

/// The simulated disk has no symbolic links.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn read_link(directory: Fd, path: *const c_char) -> Option<isize> {
    // SAFETY: the caller says so.
    let (posix, at) = unsafe { location(directory, path) }?;
    Some(returned::<(), _>(posix.stat(at).and_then(|_| Err(ErrorKind::InvalidInput.into()))))
}

/// Notes a folder that code outside the runs creates or removes.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn note_real_folder(path: *const c_char, exists: bool) {
    // SAFETY: the caller says so.
    if let (Some(path), None) = (unsafe { path_of(path) }, on_run(|_| ())) {
        note_folder(path, exists);
    }
}

/// Fails the removal of a real file by a node that is not confined. It may still log to real files.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn deny_removal(path: *const c_char) -> Option<c_int> {
    // SAFETY: the caller says so.
    let path = unsafe { path_of(path) }?;
    in_turn(|run| (!run.is_confined()).then(|| run.forbid(Escape::FileRemoval(path.into()))))??;
    Some(fail_with_errno(libc::EACCES))
}

/// Serves a change of a path on the simulated disk, and denies that of a real one.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn change(
    directory: Fd,
    path: *const c_char,
    call: impl FnOnce(&dyn Posix, Location<'_>) -> io::Result<()>,
) -> Option<c_int> {
    // SAFETY: the caller says so.
    let served = unsafe { location(directory, path) };
    served.map(|(posix, at)| returned(call(posix, at))).or_else(deny_change)
}

/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn open_at(directory: Fd, path: *const c_char, flags: c_int, mode: c_uint) -> Option<c_int> {
    // SAFETY: the caller says so.
    let name = unsafe { path_of(path) }?;
    if name.as_os_str().as_bytes() == ASSERTIONS_PATH.to_bytes() {
        return Some(ASSERTIONS);
    }
    // SAFETY: the caller says so.
    unsafe { on_path(directory, path, flags, |posix, at| posix.open(at, flags, mode)) }
        .or_else(|| open_name_file(name))
}

/// Refuses a stream of C on the simulated disk, because its reads and writes would not reach our
/// overrides. Denies one that changes a real file.
///
/// # Safety
/// `path` must be null, or end with a zero. `mode` must end with one.
unsafe fn open_stream(path: *const c_char, mode: *const c_char) -> Option<*mut c_void> {
    // SAFETY: the caller says so.
    let (simulated, mode) = unsafe { (location(AT_FDCWD, path), CStr::from_ptr(mode).to_bytes()) };
    if simulated.is_some() {
        return Some(pointer_or_null(Err(unserved("fopen"))));
    }
    let changes = !mode.starts_with(b"r") || mode.contains(&b'+');
    let flags = if changes { libc::O_WRONLY | libc::O_APPEND } else { libc::O_RDONLY };
    // SAFETY: the caller says so.
    unsafe { deny_open(AT_FDCWD, path, flags) }.map(|_| ptr::null_mut())
}

/// Fails a node's call that may not open this real file; `None` if it may, or outside a node.
///
/// # Safety
/// `path` must be null, or end with a zero.
unsafe fn deny_open(directory: Fd, path: *const c_char, flags: c_int) -> Option<c_int> {
    if !is_in_turn() && !crate::other_threads::works_for_node() {
        return None;
    }

    refuse_look_at(directory);
    // SAFETY: the caller says so.
    let path = unsafe { path_of(path) }.filter(|path| *path != Path::new(NULL_DEVICE))?;
    let file_use = FileUse {
        reads: flags & (libc::O_WRONLY | libc::O_PATH) == 0,
        looks_up: flags & libc::O_PATH != 0,
        changes: flags & (libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT) != 0,
        creates: flags & (libc::O_CREAT | libc::O_APPEND) == libc::O_CREAT,
    };
    // A file without a name cannot be found again after a crash.
    if flags & libc::O_TMPFILE != libc::O_TMPFILE {
        in_turn(|run| run.note_file_use(directory, path, file_use));
    }
    if file_use.changes {
        return deny_change();
    }

    let is_allowed = in_turn(|run| may_read(run, directory, path))?;
    (!is_allowed).then(|| fail_with_errno(libc::ENOENT))
}

/// Fails a confined node's change to a real file with `EACCES`. `None` lets the real call go ahead.
fn deny_change() -> Option<c_int> {
    refuses(Escape::FileChange).then(|| fail_with_errno(libc::EACCES))
}
