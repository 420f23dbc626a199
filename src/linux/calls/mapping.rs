//! The mappings of files: mmap(2) and msync(2). Anonymous memory is the real kernel's business.

use std::ops::Range;

use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::errno::{EACCES, EINVAL, ENODEV, ENOMEM, Result, ensure};
use crate::files::{self, Body, Device, Generated};
use crate::memory::{PAGE, Pointer};
use crate::transport::Mapping;

pub(crate) fn mmap(
    call: &mut Call<'_>,
    address: Pointer,
    length: usize,
    protection: i32,
    flags: i32,
    fd: Fd,
    offset: u64,
) -> Result<Pointer> {
    ensure(offset.is_multiple_of(PAGE), EINVAL)?;
    let description = files::opened(call, fd)?;
    ensure(length > 0, EINVAL)?;
    let is_shared = flags & libc::MAP_SHARED != 0;
    ensure(description.may_read(), EACCES)?;
    ensure(description.may_write() || !is_shared || protection & libc::PROT_WRITE == 0, EACCES)?;
    let (inode, mapping) =
        (files::inode_of(&description), Mapping { address, length, protection, flags, offset });
    match inode.body {
        Body::Content(_) => {
            files::map_file(call, &inode, mapping, is_shared && description.may_write())
        }
        Body::Generated(Generated::Device(Device::Zero)) => files::map_zeros(call, mapping),
        _ => Err(ENODEV),
    }
}

/// Syncs the whole of each file that has a shared mapping in the range.
pub(crate) fn msync(
    call: &mut Call<'_>,
    address: Pointer,
    length: usize,
    flags: i32,
) -> Result<usize> {
    // The value of each sync is the number of files that are done.
    let done = files::resume_sync(call).transpose()?.unwrap_or(0);
    ensure(flags & !(libc::MS_SYNC | libc::MS_ASYNC | libc::MS_INVALIDATE) == 0, EINVAL)?;
    ensure(flags & libc::MS_SYNC == 0 || flags & libc::MS_ASYNC == 0, EINVAL)?;
    ensure(address.0.is_multiple_of(PAGE), EINVAL)?;
    let range = address.0..address.0.checked_add(length as u64).ok_or(ENOMEM)?;
    let maps = std::fs::read(format!("/proc/{}/maps", call.memory.0))?;
    let shared = shared_inodes(&String::from_utf8_lossy(&maps), range).ok_or(ENOMEM)?;
    match shared.into_iter().filter_map(|number| files::mapped_file(call, number)).nth(done) {
        Some(inode) if flags & libc::MS_SYNC != 0 => files::sync_file(call, &inode, done + 1),
        _ => Ok(0),
    }
}

/// The real inode numbers of the shared mappings in a range, from the text of `/proc/PID/maps`. `None` if the range has a gap.
fn shared_inodes(maps: &str, mut range: Range<u64>) -> Option<Vec<u64>> {
    let (mut lines, mut numbers) = (maps.lines(), Vec::new());
    while !range.is_empty() {
        let mut fields = lines.next()?.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let (start, end) =
            (u64::from_str_radix(start, 16).ok()?, u64::from_str_radix(end, 16).ok()?);
        if (start..end).contains(&range.start) {
            range.start = end;
            if fields.next()?.ends_with('s') {
                numbers.push(fields.nth(2)?.parse().ok()?);
            }
        }
    }
    numbers.dedup();
    Some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_the_files_of_its_shared_mappings() {
        let maps = "1000-2000 rw-s 00000000 00:01 7 /a\n2000-3000 r--s 00001000 00:01 7 /a\n\
                    3000-4000 rw-p 00000000 00:01 8 /b\n5000-6000 rw-s 00000000 00:01 9 /c\n";
        assert_eq!(shared_inodes(maps, 0x1000..0x3001), Some(vec![7]));
        assert_eq!(shared_inodes(maps, 0x5000..0x6000), Some(vec![9]));
        assert_eq!(shared_inodes(maps, 0x3000..0x6000), None);
    }
}
