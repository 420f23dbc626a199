//! The attributes of an inode, and their encoding on the disk. See inode(7).

use std::collections::BTreeMap;
use std::time::Duration;

use nix::libc;

use crate::memory::Structure;

/// The times of everything that has none of its own, such as a real directory: a day before each run begins.
pub(crate) const INSTALLED_AT: Duration = Duration::from_secs(1_699_913_600);

/// The size of the fixed part of the encoding.
const HEADER_SIZE: usize = 56;

/// The owner is not among them: it is always the node's user, who cannot give a file away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attributes {
    /// The type and the permissions.
    pub mode: u32,
    pub accessed: Duration,
    pub modified: Duration,
    pub changed: Duration,
    /// The target of a symbolic link.
    pub target: Vec<u8>,
    /// The extended attributes of xattr(7).
    pub extended: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Whether it is a directory through which the real one with the same path shows.
    pub is_merged: bool,
}

impl Attributes {
    pub const fn new(mode: u32, now: Duration) -> Self {
        Self {
            mode,
            accessed: now,
            modified: now,
            changed: now,
            target: Vec::new(),
            extended: BTreeMap::new(),
            is_merged: false,
        }
    }

    /// The type, such as `S_IFREG`.
    pub const fn kind(&self) -> u32 {
        self.mode & libc::S_IFMT
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut header = Structure::zeroed(HEADER_SIZE);
        header.set(0, self.mode).set(4, u32::from(self.is_merged));
        header.set_timespec(8, self.accessed).set_timespec(24, self.modified);
        header.set_timespec(40, self.changed);
        let mut bytes = header.0;
        let extended = self.extended.iter().flat_map(|(name, value)| [name, value]);
        for string in [&self.target].into_iter().chain(extended) {
            bytes.extend((string.len() as u32).to_le_bytes());
            bytes.extend(string);
        }
        bytes
    }

    /// `None` for an inode that has no attributes on the disk.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (header, mut rest) = bytes.split_at_checked(HEADER_SIZE)?;
        let header = Structure(header.to_vec());
        let time = |offset| Duration::new(header.get(offset), header.get(offset + 8));
        let mut strings = std::iter::from_fn(|| {
            let (length, tail) = rest.split_first_chunk()?;
            let (string, tail) = tail.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            rest = tail;
            Some(string.to_vec())
        });
        Some(Self {
            mode: header.get(0),
            is_merged: header.get::<u32>(4) != 0,
            accessed: time(8),
            modified: time(24),
            changed: time(40),
            target: strings.next()?,
            extended: std::iter::from_fn(|| strings.next().zip(strings.next())).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_survive_their_encoding() {
        let attributes = Attributes {
            modified: Duration::new(1 << 40, 999_999_999),
            target: b"../\xff".to_vec(),
            extended: [(b"user.a".to_vec(), vec![]), (b"user.b".to_vec(), vec![0, 1])].into(),
            is_merged: true,
            ..Attributes::new(libc::S_IFLNK | 0o777, INSTALLED_AT)
        };
        assert_eq!(Attributes::decode(&attributes.encode()), Some(attributes));
        assert_eq!(Attributes::decode(&[]), None);
    }
}
