//! The calls of inotify(7).

use nix::libc;

use crate::arguments::{Fd, PathPointer};
use crate::call::Call;
use crate::errno::{EINVAL, Result, ensure};
use crate::files::{self, Inotify};

pub(crate) fn inotify_init(call: &mut Call<'_>) -> Result<Fd> {
    inotify_init1(call, 0)
}

pub(crate) fn inotify_init1(call: &mut Call<'_>, flags: i32) -> Result<Fd> {
    ensure(flags & !(libc::IN_CLOEXEC | libc::IN_NONBLOCK) == 0, EINVAL)?;
    call.install(Inotify::default(), libc::O_RDONLY | flags)
}

pub(crate) fn inotify_add_watch(
    call: &mut Call<'_>,
    fd: Fd,
    path: PathPointer,
    mask: u32,
) -> Result<i32> {
    ensure(mask != 0, EINVAL)?;
    let description = files::opened(call, fd)?;
    let inotify = description.downcast::<Inotify>().ok_or(EINVAL)?;

    let flags = if mask & libc::IN_DONT_FOLLOW == 0 { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
    let inode = files::find(call, Fd::WORKING_DIRECTORY, &path.read(call.memory)?, flags)?;
    if mask & libc::IN_ONLYDIR != 0 {
        // Fails with `ENOTDIR` for any other inode.
        inode.directory()?;
    }
    inode.check_access(libc::R_OK)?;

    inotify.watch(&inode, mask)
}

pub(crate) fn inotify_rm_watch(call: &mut Call<'_>, fd: Fd, id: i32) -> Result {
    files::opened(call, fd)?.downcast::<Inotify>().ok_or(EINVAL)?.unwatch(id)
}
