//! The operations of a subject: its changes of the disk, its syncs, and its acknowledgements. Power
//! may fail after each.

use std::fmt;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::str::FromStr;

use elara_base::node::disk::{DiskAction, DiskError, DiskFile};
use elara_base::node::unsynced::{ChangeKind, Loss, Unsynced};
use elara_base::words::losses::shown_path;
use elara_base::words::{count_of, with_thousands_separators};
use serde::{Deserialize, Serialize};

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskOperation {
    /// Its kind.
    pub kind: DiskOperationKind,
    /// The file or the directory; after a rename, the old path. Empty for the root, and for an
    /// acknowledgement.
    pub path: String,
    /// The second path of a rename or an exchange.
    pub new_path: Option<String>,
    /// The file that it creates, resizes, writes or syncs.
    pub inode: Option<u64>,
    /// The bytes that it writes or syncs; see
    /// [`CallEffect::bytes`](elara_base::node::unsynced::CallEffect::bytes).
    pub bytes: Range<u64>,
    /// The number of its disk call. A background sync has that of its start, and an acknowledgement
    /// that of the last call before.
    pub call: u64,
    /// The fault that has made it fail, or has cut it short.
    pub error: Option<DiskError>,
    /// If the program has got a short count in place of that error: the offset at which its write
    /// has ended.
    pub short_at: Option<u64>,
}

/// The kind of a [`DiskOperation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOperationKind {
    /// A name, a length or an attribute changes.
    Change(ChangeKind),
    /// Bytes are written to the cache.
    Write,
    /// The sync of a file ends.
    Sync,
    /// The sync of a directory ends.
    SyncDirectory,
    /// A file is closed. That is an operation only if it fails.
    Close,
    /// The subject prints, replies or sends. The text is a clause in the past tense:
    /// `printed "ok 7"`, "acknowledged write 7".
    Acknowledge(String),
    /// A message to another node, which may rely on it as on an acknowledgement; as a clause.
    Send(String),
}

impl DiskOperation {
    /// The operation of a call to the disk, as a trace has it. `None` if it changes nothing.
    #[must_use]
    pub fn of_operation(
        action: DiskAction,
        error: Option<DiskError>,
        file: &DiskFile,
    ) -> Option<Self> {
        let kind = match (action, file.effect.change) {
            _ if error.is_some_and(|error| !error.is_fault()) => return None,
            (_, Some(change)) => DiskOperationKind::Change(change),
            (DiskAction::Write, _) => DiskOperationKind::Write,
            (DiskAction::Sync, _) => DiskOperationKind::Sync,
            (DiskAction::SyncDirectory, _) => DiskOperationKind::SyncDirectory,
            _ => return None,
        };
        Some(Self::of_call(kind, error, file))
    }

    /// The operation of a call on this file, which has failed with `error` if there is one.
    #[must_use]
    pub fn of_call(kind: DiskOperationKind, error: Option<DiskError>, file: &DiskFile) -> Self {
        Self {
            kind,
            path: file.path.clone(),
            new_path: file.new_path.clone(),
            inode: file.effect.inode,
            bytes: file.effect.bytes.clone(),
            call: file.effect.call,
            error,
            short_at: None,
        }
    }

    /// Whether it is an acknowledgement, and so no call of the disk.
    #[must_use]
    pub const fn is_acknowledgement(&self) -> bool {
        matches!(self.kind, DiskOperationKind::Acknowledge(_) | DiskOperationKind::Send(_))
    }

    /// Whether it is the same kind of operation as another one, on the same path.
    #[must_use]
    pub fn repeats(&self, other: &Self) -> bool {
        self.kind == other.kind && self.path == other.path
    }

    /// Whether it is a write of which this loss takes some bytes.
    #[must_use]
    pub fn is_hit_by(&self, loss: &Loss, unsynced: &Unsynced) -> bool {
        let overlaps =
            |lost: Range<u64>| lost.start < self.bytes.end && self.bytes.start < lost.end;
        self.kind == DiskOperationKind::Write
            && unsynced.file_of(loss).is_some_and(|file| Some(file.inode) == self.inode)
            && loss.part.bytes().is_some_and(overlaps)
    }

    /// The operation as a clause in the past tense, such as "renamed a to b".
    #[must_use]
    pub fn clause(&self) -> String {
        let path = self.shown_path();
        let new_path = self.new_path.as_deref().map(shown_path).unwrap_or_default();
        let size = count_of(self.bytes.end - self.bytes.start, "byte");
        let offset = with_thousands_separators(self.bytes.start);

        if let Some(end) = self.short_at.map(with_thousands_separators) {
            return format!("got a short count from a write to {path} that ended at offset {end}");
        }
        if let Some(error) = self.error {
            let code = if error == DiskError::Full { "ENOSPC" } else { "EIO" };
            return match self.kind {
                DiskOperationKind::Change(ChangeKind::Rename) => {
                    format!("got {code} from the rename of {path} to {new_path}")
                }
                DiskOperationKind::Change(_) => {
                    format!("got {code} from the {}", self.description())
                }
                _ => format!("got {code} from a {}", self.description()),
            };
        }

        match &self.kind {
            DiskOperationKind::Change(ChangeKind::Create) => format!("created {path}"),
            DiskOperationKind::Change(ChangeKind::MakeDirectory) => {
                format!("created the directory {path}")
            }
            DiskOperationKind::Change(ChangeKind::Link) => format!("created the link {path}"),
            DiskOperationKind::Change(ChangeKind::Rename) => {
                format!("renamed {path} to {new_path}")
            }
            DiskOperationKind::Change(ChangeKind::Exchange) => {
                format!("exchanged {path} and {new_path}")
            }
            DiskOperationKind::Change(ChangeKind::Remove) => format!("removed {path}"),
            DiskOperationKind::Change(ChangeKind::Resize) => {
                format!("set the length of {path} to {}", count_of(self.bytes.start, "byte"))
            }
            DiskOperationKind::Change(ChangeKind::Attribute(kind)) => {
                format!("changed {} of {path}", kind.noun())
            }
            DiskOperationKind::Write if self.bytes.start == 0 => format!("wrote {size} to {path}"),
            DiskOperationKind::Write => format!("wrote {size} to {path} at offset {offset}"),
            DiskOperationKind::Sync if self.bytes.is_empty() => format!("synced {path}"),
            DiskOperationKind::Sync => format!("synced only {size} of {path} at offset {offset}"),
            DiskOperationKind::SyncDirectory => format!("synced {}", directory_name(&self.path)),
            DiskOperationKind::Close => format!("closed {path}"),
            DiskOperationKind::Acknowledge(clause) | DiskOperationKind::Send(clause) => {
                clause.clone()
            }
        }
    }

    /// The kind of the operation as a noun, such as "rename".
    #[must_use]
    pub const fn noun(&self) -> &'static str {
        match self.kind {
            DiskOperationKind::Change(
                ChangeKind::Create | ChangeKind::MakeDirectory | ChangeKind::Link,
            ) => "creation",
            DiskOperationKind::Change(ChangeKind::Rename) => "rename",
            DiskOperationKind::Change(ChangeKind::Exchange) => "exchange",
            DiskOperationKind::Change(ChangeKind::Remove) => "removal",
            DiskOperationKind::Change(ChangeKind::Resize) => "change of length",
            DiskOperationKind::Change(ChangeKind::Attribute(_)) => "change of an attribute",
            DiskOperationKind::Write => "write",
            DiskOperationKind::Close => "close",
            DiskOperationKind::Sync | DiskOperationKind::SyncDirectory => "sync",
            DiskOperationKind::Acknowledge(_) => "acknowledgement",
            DiskOperationKind::Send(_) => "message",
        }
    }

    /// The noun with its file, such as "write to db/log".
    #[must_use]
    pub fn description(&self) -> String {
        match self.kind {
            DiskOperationKind::Acknowledge(_) | DiskOperationKind::Send(_) => {
                self.noun().to_owned()
            }
            DiskOperationKind::Write => format!("write to {}", self.shown_path()),
            DiskOperationKind::SyncDirectory => format!("sync of {}", directory_name(&self.path)),
            _ => format!("{} of {}", self.noun(), self.shown_path()),
        }
    }

    /// Equal for operations that the same code probably takes, at different times.
    #[must_use]
    pub fn signature(&self) -> String {
        let path = self.new_path.as_ref().unwrap_or(&self.path);
        format!("{} {}", self.noun(), masked(path)).trim_end().to_owned()
    }

    fn shown_path(&self) -> String {
        if self.path.is_empty() {
            "a file without a name".to_owned()
        } else {
            shown_path(&self.path)
        }
    }

    /// An acknowledgement that follows the disk call with this number.
    #[must_use]
    pub const fn acknowledgement(clause: String, call: u64) -> Self {
        let kind = DiskOperationKind::Acknowledge(clause);
        Self {
            kind,
            path: String::new(),
            new_path: None,
            inode: None,
            bytes: 0..0,
            call,
            error: None,
            short_at: None,
        }
    }
}

/// A directory in a sentence.
pub(crate) fn directory_name(path: &str) -> String {
    if path.is_empty() {
        "the working directory".to_owned()
    } else {
        format!("the directory {}", shown_path(path))
    }
}

/// A text without the parts that change from one occurrence to the next: numbers, digests, and the
/// ends of temporary names.
#[must_use]
pub fn masked(text: &str) -> String {
    text.split_inclusive(['/', ' ']).map(mask_name).collect()
}

/// Masks one component of a path. All that follows "tmp" or "temp" is dropped.
fn mask_name(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    let end_of = |marker: &str| Some(lower.find(marker)? + marker.len());
    let end = end_of("tmp").or_else(|| end_of("temp")).unwrap_or(name.len());
    name[..end].split_inclusive(is_separator).map(mask_word).collect()
}

pub(crate) fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}

/// Masks a word, which may end with a separator.
fn mask_word(word: &str) -> String {
    let letters = word.trim_end_matches(is_separator);
    let separator = &word[letters.len()..];

    let is_hex = letters.chars().all(|letter| letter.is_ascii_hexdigit());
    let is_digest = is_hex && (separator == "/" || letters.len() > 6);
    let is_random =
        letters.chars().skip(1).any(char::is_uppercase) && letters.chars().any(char::is_lowercase);
    let has_digit = letters.chars().any(|letter| letter.is_ascii_digit());

    let varies = is_digest || is_random || has_digit;
    if varies && !letters.is_empty() { format!("#{separator}") } else { word.to_owned() }
}

/// A call that is made to fail. As text it is `3:EIO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct InjectedError {
    /// The number of its operation in the run without errors, from 1.
    pub operation: usize,
    /// The way in which it fails.
    pub kind: InjectedErrorKind,
}

/// The kind of an [`InjectedError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InjectedErrorKind {
    /// This one call gets `EIO`.
    Io,
    /// The disk becomes full, and stays so. A write is short if a part of it fits.
    Full,
    /// The disk is full for this one call, and for an attempt to write what that has left over.
    FullOnce,
    /// The operation is a write, which succeeds. The close of its file gets `EIO`.
    Close,
}

impl InjectedErrorKind {
    const ALL: [Self; 4] = [Self::Io, Self::Full, Self::FullOnce, Self::Close];

    const fn name(self) -> &'static str {
        match self {
            Self::Io => "EIO",
            Self::Full => "ENOSPC",
            Self::FullOnce => "ENOSPC-once",
            Self::Close => "close",
        }
    }
}

impl fmt::Display for InjectedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.operation, self.kind.name())
    }
}

impl FromStr for InjectedError {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let error = text.split_once(':').and_then(|(operation, name)| {
            let kind = InjectedErrorKind::ALL.into_iter().find(|kind| kind.name() == name)?;
            Some(Self { operation: operation.parse::<NonZeroUsize>().ok()?.get(), kind })
        });
        error.ok_or(
            "expected an operation, from 1, and an error: `3:EIO`, `3:ENOSPC`, `3:ENOSPC-once` \
            or `3:close`",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_differ_only_in_generated_parts_are_masked_alike() {
        for (one, other) in [
            ("log/000012.sst", "log/000013.sst"),
            ("objects/ab/tmp_obj_qwerty", "objects/0f/tmp_obj_X1yz"),
            ("sedAbCdEf", "sed1bcdef"),
        ] {
            assert_eq!(masked(one), masked(other));
        }

        assert_ne!(masked("store/1.sst"), masked("store/1.log"));
        assert_ne!(masked("MANIFEST"), masked("CURRENT"));
    }
}
