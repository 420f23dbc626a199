//! The file tree of a program or an async service, as its host stores it on the simulated disk.
//!
//! ```text
//!   data/wal, in the working directory   data/wal                 traces show the program's names
//!   /var/lib/x                           %root/var/lib/x          `%root/var` and `%root/var/lib`
//!                                                                 mirror real directories
//!   /etc/motd, once it was changed       %root/etc/motd           its copy, which may be renamed
//!                                                                 or removed like any file
//!                                        %removed/%2Fetc%2Fmotd   a whiteout: it hides the real
//!                                                                 file for ever
//! ```
//!
//! A program's own `%`, and bytes that are not text, are escaped as in a URL. So it can never use
//! one of the reserved names. Symbolic links, FIFOs and sockets are empty files, whose
//! [`Attributes`] have their type. A `Node` that uses its `Disk` directly gives its files no
//! attributes, and its names are not escaped.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

/// The directory for all that is outside the first working directory.
pub const OUTSIDE: &str = "%root";

/// The directory of the whiteouts.
pub const REMOVED: &str = "%removed";

/// The bits of a mode that hold the type of the file.
const S_IFMT: u32 = 0o170_000;

/// The attributes of an inode; see inode(7). The owner is not among them: it is always the node's
/// user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attributes {
    /// The type and the permissions.
    pub mode: u32,
    /// The time of the last access, since 1970.
    pub accessed: Duration,
    /// The time of the last change of the content.
    pub modified: Duration,
    /// The time of the last change of the content or the attributes.
    pub changed: Duration,
    /// The time of its creation.
    pub created: Duration,
    /// The target of a symbolic link.
    pub target: Vec<u8>,
    /// The path of the real file of which it is a copy, or of the real directory that shows through
    /// it. Otherwise it is empty.
    pub origin: Vec<u8>,
    /// The extended attributes of xattr(7).
    pub extended: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Attributes {
    /// The attributes of a new inode.
    #[must_use]
    pub const fn new(mode: u32, now: Duration) -> Self {
        Self {
            mode,
            accessed: now,
            modified: now,
            changed: now,
            created: now,
            target: Vec::new(),
            origin: Vec::new(),
            extended: BTreeMap::new(),
        }
    }

    /// The type, such as `S_IFREG`.
    #[must_use]
    pub const fn kind(&self) -> u32 {
        self.mode & S_IFMT
    }

    /// Encodes the attributes for the disk: the mode, the four times, and then the strings, each
    /// after its length.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        // This is enough unless there are strings.
        let mut bytes = Vec::with_capacity(64);
        bytes.extend_from_slice(&self.mode.to_le_bytes());
        for time in [self.accessed, self.modified, self.changed, self.created] {
            bytes.extend_from_slice(&time.as_secs().to_le_bytes());
            bytes.extend_from_slice(&time.subsec_nanos().to_le_bytes());
        }

        let extended = self.extended.iter().flat_map(|(name, value)| [name, value]);
        for string in [&self.target, &self.origin].into_iter().chain(extended) {
            bytes.extend_from_slice(&(string.len() as u32).to_le_bytes());
            bytes.extend_from_slice(string);
        }
        bytes
    }

    /// The reverse of [`encode`](Self::encode); `None` for an inode without attributes on the disk.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mode = u32::from_le_bytes(take(&mut bytes)?);

        let mut time = || {
            let seconds = Duration::from_secs(u64::from_le_bytes(take(&mut bytes)?));
            seconds.checked_add(Duration::from_nanos(u32::from_le_bytes(take(&mut bytes)?).into()))
        };
        let accessed = time()?;
        let modified = time()?;
        let changed = time()?;
        let created = time()?;

        let mut strings = std::iter::from_fn(|| {
            let length = u32::from_le_bytes(take(&mut bytes)?);
            bytes.split_off(..length as usize).map(<[u8]>::to_vec)
        });
        let target = strings.next()?;
        let origin = strings.next()?;
        let extended = std::iter::from_fn(|| strings.next().zip(strings.next())).collect();

        Some(Self { mode, accessed, modified, changed, created, target, origin, extended })
    }
}

/// Removes and returns the first `N` bytes; `None` if there are fewer.
fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

/// The path of a name in a directory of the disk.
#[must_use]
pub fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { [directory, "/", name].concat() }
}

/// The name of the marker in [`REMOVED`] that hides a real file from a program, as in overlayfs:
/// `/etc/motd` becomes `%2Fetc%2Fmotd`. [`unescape`] reverses it.
#[must_use]
pub fn whiteout(real_path: &[u8]) -> String {
    escape(real_path).replace('/', "%2F")
}

/// Converts a program's name for a file to its name on the disk. `%`, control characters and
/// invalid UTF-8 become `%XX`.
#[must_use]
pub fn escape(name: &[u8]) -> String {
    let mut text = String::with_capacity(name.len());
    for chunk in name.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character == '%' || character.is_ascii_control() {
                _ = write!(text, "%{:02X}", character as u8);
            } else {
                text.push(character);
            }
        }
        for byte in chunk.invalid() {
            _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// Decodes each `%XX`, which reverses [`escape`]. `None` for a name that the simulator reserves,
/// such as `%root`.
#[must_use]
pub fn unescape(text: &str) -> Option<Vec<u8>> {
    let mut parts = text.split('%');
    let mut name = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        name.push(u8::from_str_radix(digits, 16).ok()?);
        name.extend(rest.as_bytes());
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_round_trip_through_their_encoding() {
        let attributes = Attributes {
            modified: Duration::new(1 << 40, 999_999_999),
            created: Duration::from_secs(3),
            target: b"../\xff".to_vec(),
            origin: b"/a".to_vec(),
            extended: [(b"user.a".to_vec(), vec![]), (b"user.b".to_vec(), vec![0, 1])].into(),
            ..Attributes::new(0o120_777, Duration::from_secs(7))
        };

        assert_eq!(Attributes::decode(&attributes.encode()), Some(attributes));
        assert_eq!(Attributes::decode(&[]), None);
    }

    #[test]
    fn escaping_round_trips_and_never_yields_a_reserved_name() {
        for name in [&b"%root"[..], b"a\nb", b"/\xff%2F", "größe".as_bytes()] {
            assert_eq!(unescape(&escape(name)).as_deref(), Some(name));
            assert_eq!(unescape(&whiteout(name)).as_deref(), Some(name));
        }
        assert_eq!([OUTSIDE, REMOVED].map(unescape), [None, None]);
    }
}
