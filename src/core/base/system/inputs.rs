//! The parts of the real machine on which a run of programs has depended.
//!
//! A race repeats only if the program makes the same system calls again. One more folder on the
//! `PATH` or a newer modification time changes them, so a recorded failure has all of this.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

use serde::{Deserialize, Serialize};

use crate::primitives::sorted::SortedMap;

/// All that the programs of a run have seen of the real machine.
pub trait ReadInputs: Debug + Send + Sync + RefUnwindSafe {
    /// Their record. It reads the files, for their checksums. Paths that are not UTF-8 are left
    /// out. `None` if the working directory is unknown or not UTF-8.
    fn record(&self) -> Option<RecordedInputs>;

    /// The `PATH`, and the checksums of the installed programs and libraries that the run has used.
    fn fingerprint(&self) -> Fingerprint;

    /// In a replay: a message about each file that differs from the record.
    fn changes(&self) -> Vec<String>;
}

/// Two reports of a run are equal if it has met the same changes.
impl PartialEq for dyn ReadInputs {
    fn eq(&self, other: &Self) -> bool {
        self.changes() == other.changes()
    }
}

impl Eq for dyn ReadInputs {}

/// The real machine, as the programs of a recorded failure saw it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordedInputs {
    /// The absolute path of elara's working directory.
    pub directory: String,
    /// The variable `PATH`. If it has `/_path`, programs see that folder of links in place of most
    /// others.
    pub search_path: Option<String>,
    /// All that the programs have looked up, by absolute path.
    pub files: SortedMap<String, RecordedFile>,
}

/// The inputs of some runs that elara cannot pin: the `PATH`, and a checksum for each installed
/// program and library. Runs use different files, so only common entries can be compared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint(pub SortedMap<String, String>);

impl Fingerprint {
    /// Whether no program has run.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the entries that it lacks.
    pub fn add(&mut self, other: &Self) {
        for (name, value) in &other.0 {
            self.0.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }

    /// Lists the first few inputs, such as installed programs, that both fingerprints have with
    /// different values. `None` if they agree on all common ones.
    #[must_use]
    pub fn mismatch(&self, other: &Self) -> Option<String> {
        const NAMED_MAX: usize = 5;

        let mut names = Vec::new();
        for (name, value) in &self.0 {
            if other.0.get(name).is_some_and(|other_value| other_value != value) {
                names.push(name.clone());
            }
        }

        if names.len() > NAMED_MAX {
            let rest = names.split_off(NAMED_MAX).len();
            names.push(format!("and {rest} more"));
        }
        (!names.is_empty()).then(|| names.join(", "))
    }
}

/// The result of looking up a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordedFile {
    /// There was nothing.
    Absent,
    /// A directory.
    Directory {
        /// Its permissions.
        mode: u32,
        /// Its entries, if a program has listed them.
        names: Option<Vec<ListedName>>,
    },
    /// A symbolic link, with its target.
    Link(String),
    /// A regular file.
    File {
        /// The CRC-32C of its content.
        checksum: u32,
        /// Its permissions.
        mode: u32,
        /// Its modification time, in seconds since 1970.
        modified: u64,
    },
}

/// An entry of a directory.
pub type ListedName = (Vec<u8>, ListedKind);

/// The type of an entry of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ListedKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link.
    Link,
}
