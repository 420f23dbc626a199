//! The mappings of files: mmap(2) and msync(2). The real kernel handles anonymous memory.

use std::ops::Range;

use elara_base::node::inodes::SyncScope;
use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::errno::{EACCES, EINVAL, ENODEV, ENOMEM, Result, ensure};
use crate::files::{self, Body, Device, Generated, MappedRegion};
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

    let inode = files::inode_of(&description);
    let mapping = Mapping { address, length, protection, flags, offset };
    match inode.body {
        Body::Content(_) => {
            files::map_file(call, &inode, mapping, is_shared && description.may_write())
        }
        Body::Generated(Generated::Device(Device::Zero)) => files::map_zeros(call, mapping),
        _ => Err(ENODEV),
    }
}

/// Syncs the pages of the shared mappings in the range.
pub(crate) fn msync(
    call: &mut Call<'_>,
    address: Pointer,
    length: usize,
    flags: i32,
) -> Result<usize> {
    // A sync blocks, and this handler then runs again from its start. So each run syncs one
    // mapping, and makes that sync return the number of mappings that are done.
    let done = files::resume_sync(call).transpose()?.unwrap_or(0);
    ensure(flags & !(libc::MS_SYNC | libc::MS_ASYNC | libc::MS_INVALIDATE) == 0, EINVAL)?;
    ensure(flags & libc::MS_SYNC == 0 || flags & libc::MS_ASYNC == 0, EINVAL)?;
    ensure(address.0.is_multiple_of(PAGE), EINVAL)?;

    let end =
        address.0.checked_add(length as u64).and_then(|end| end.checked_next_multiple_of(PAGE));
    let range = address.0..end.ok_or(ENOMEM)?;
    let shared = shared_inodes(&MappedRegion::all(call.memory)?, range).ok_or(ENOMEM)?;

    let mapped = |(number, bytes)| Some((files::mapped_file(call, number)?, bytes));
    match shared.into_iter().filter_map(mapped).nth(done) {
        Some((inode, bytes)) if flags & libc::MS_SYNC != 0 => {
            files::sync_file(call, &inode, SyncScope::data(bytes), done + 1)
        }
        _ => Ok(0),
    }
}

/// The shared mappings in a range: for each the real inode number, and the bytes of the file.
/// `None` if the range has a gap.
fn shared_inodes(
    regions: &[MappedRegion],
    mut range: Range<u64>,
) -> Option<Vec<(u64, Range<u64>)>> {
    let mut regions = regions.iter();
    let mut shared = Vec::new();
    while !range.is_empty() {
        let region = regions.find(|region| region.addresses.contains(&range.start))?;
        let Range { start, end } = region.addresses;
        if region.is_shared {
            let offset = |address: u64| region.offset + (address - start);
            shared.push((region.inode, offset(range.start)..offset(end.min(range.end))));
        }
        range.start = end;
    }
    Some(shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_the_files_of_its_shared_mappings() {
        let maps = "1000-2000 rw-s 00000000 00:01 7 /a\n2000-3000 r--s 00001000 00:01 7 /a\n\
                    3000-4000 rw-p 00000000 00:01 8 /b\n5000-6000 rw-s 00000000 00:01 9 /c\n";
        let maps = &maps.lines().filter_map(MappedRegion::parse).collect::<Vec<_>>();

        assert_eq!(
            shared_inodes(maps, 0x1000..0x3001),
            Some(vec![(7, 0..0x1000), (7, 0x1000..0x2000)])
        );
        assert_eq!(shared_inodes(maps, 0x5000..0x6000), Some(vec![(9, 0..0x1000)]));
        assert_eq!(shared_inodes(maps, 0x3000..0x6000), None);
    }
}
