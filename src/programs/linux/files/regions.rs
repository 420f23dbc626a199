//! The mappings of a process, which only the real kernel knows. See `proc_pid_maps`(5).

use std::ops::Range;

use nix::libc;

use crate::errno::Result;
use crate::memory::Memory;

/// A line of `/proc/PID/maps`.
#[derive(Debug)]
pub(crate) struct MappedRegion {
    pub addresses: Range<u64>,
    pub protection: i32,
    pub is_shared: bool,
    pub offset: u64,
    /// The number and the path of the real file.
    pub inode: u64,
    pub path: String,
}

impl MappedRegion {
    /// In the order of their addresses.
    pub fn all(memory: Memory) -> Result<Vec<Self>> {
        let maps = std::fs::read(format!("/proc/{}/maps", memory.0))?;
        Ok(String::from_utf8_lossy(&maps).lines().filter_map(Self::parse).collect())
    }

    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let permissions = fields.next()?;
        let offset = fields.next()?;
        let _device = fields.next()?;
        let inode = fields.next()?;
        let path = fields.next().unwrap_or_default();

        let mut protection = libc::PROT_NONE;
        for (letter, bit) in
            [('r', libc::PROT_READ), ('w', libc::PROT_WRITE), ('x', libc::PROT_EXEC)]
        {
            if permissions.contains(letter) {
                protection |= bit;
            }
        }

        let hex = |text| u64::from_str_radix(text, 16).ok();
        Some(Self {
            addresses: hex(start)?..hex(end)?,
            protection,
            is_shared: permissions.ends_with('s'),
            offset: hex(offset)?,
            inode: inode.parse().ok()?,
            // The kernel escapes a newline in a path as `\012`.
            path: path.trim_start().replace("\\012", "\n"),
        })
    }
}
