//! Generated sequences of calls on files, for the [differential tests](crate::differential).
//!
//! A sequence has a few names and three slots for open files, so that its calls meet. No path leads
//! out of the sequence's folder. Every mode lets the owner read and write, so the results are the
//! same for root. Like ext4 and tmpfs, the scratch folder must count the links of directories.

#![allow(clippy::duplicate_mod, reason = "the calls are compiled for both sets of types")]

use std::ffi::OsString;
use std::fs::Metadata;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use serde::{Deserialize, Serialize};

use crate::differential::{Suite, Types};

#[path = "files"]
mod theirs {
    use tokio::fs;
    pub mod calls;
}

#[path = "files"]
mod ours {
    use elara_tokio::fs;
    pub mod calls;
}

/// The number of files that can be open at once.
const SLOTS: usize = 3;

/// A time that a call has set is before this second, and the present is after it.
const RECENT: i64 = 1_000;

/// Most paths are these. A sequence begins with the file `a` and the directory `d`, both open.
const PLAIN: [&str; 10] = ["a", "a", "b", "b", "d", "d", "d/a", "d/b", "b/a", "d/b/a"];

/// Paths that test the resolution. Each `..` follows a name, so it stays within the folder.
const ODD: [&str; 20] = [
    "a/",
    "b/",
    "d/",
    "d//a",
    "d/a/",
    "./a",
    "a/.",
    "b/.",
    "d/.",
    "d/./",
    "d/..",
    "d/b/..",
    "a/../b",
    "b/../a",
    "d/../a",
    "d/b/../a",
    "%root",
    "100%",
    "a\0",
    "<no text>",
];

/// Names at the limit. With two paths, the hosts may report the other one's error first.
const LONG: [&str; 4] = ["<255 bytes>", "<256 bytes>", "b/<256 bytes>", "<256 bytes>/a"];

/// A path within the folder, from the lists above.
type Name = String;
type Slot = usize;

fn path_of(folder: &Path, name: &str) -> PathBuf {
    // The calls remove whole trees on the real disk, so this checks the lists.
    assert!(!name.starts_with('/') && without_dots(name).is_relative());
    if name == "<no text>" {
        return folder.join(OsString::from_vec(vec![0xff, b'\n']));
    }
    let name = name.replace("<255 bytes>", &"k".repeat(255));
    folder.join(name.replace("<256 bytes>", &"k".repeat(256)))
}

/// What `open` takes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Options {
    /// Some of `r`ead, `w`rite, `a`ppend, `t`runcate, `c`reate and `n`ew.
    letters: String,
    mode: Option<u32>,
    flags: Option<i32>,
}

/// How a rename treats a target that exists.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Rename {
    Replace,
    NoReplace,
    Exchange,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    Open(Slot, Name, Options),
    Duplicate(Slot, Slot),
    On(Slot, FileCall),
    ReadWhole(Name),
    WriteWhole(Name, usize),
    Copy(Name, Name),
    Rename(Name, Name),
    Link(Name, Name),
    Remove(Name),
    CreateDir(Name),
    CreateDirAll(Name),
    RemoveDir(Name),
    RemoveDirAll(Name),
    List(Name),
    Exists(Name),
    Status(Name),
    Chmod(Name, u32),
    SetTime(Name, i64),
    Canonical(Name),
    ReadLink(Name),
    IsExecutable(Name),
    RenameWith(Name, Name, Rename),
}

/// A call on an open file or directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FileCall {
    Close,
    Read(usize),
    ReadAt(usize, u64),
    Write(usize),
    WriteAt(usize, u64),
    WriteParts(usize, usize),
    SeekStart(u64),
    SeekCurrent(i64),
    SeekEnd(i64),
    SetLen(u64),
    SyncAll,
    SyncData,
    Chmod(u32),
    /// The seconds of the last access and of the last change, since 1970.
    SetTimes(Option<i64>, Option<i64>),
    SetAppend(bool),
    TryLock {
        is_shared: bool,
    },
    Unlock,
    Advise,
    List,
    CreateIn(Name),
    MakeDirectoryIn(Name),
    RemoveIn(Name),
    MoveInto(Name, Name),
}

fn name_among(names: &'static [&'static str]) -> impl Strategy<Value = Name> {
    select(names).prop_map(Name::from)
}

fn short_name() -> impl Strategy<Value = Name> {
    prop_oneof![3 => name_among(&PLAIN), 1 => name_among(&ODD)]
}

fn name() -> impl Strategy<Value = Name> {
    prop_oneof![20 => short_name(), 1 => name_among(&LONG)]
}

/// The paths of a rename. If one contains the other and a slash is wrong too, the error depends on
/// the version of Linux.
fn renamed() -> impl Strategy<Value = (Name, Name)> {
    (short_name(), short_name()).prop_filter("nested, with a slash", |(from, to)| {
        let [one, other] = [from, to].map(|name| without_dots(name));
        let is_nested = one != other && (one.starts_with(&other) || other.starts_with(&one));
        !is_nested || !(from.ends_with('/') || to.ends_with('/'))
    })
}

fn without_dots(name: &str) -> PathBuf {
    let mut path = PathBuf::new();
    for part in name.split('/') {
        match part {
            "" | "." => {}
            ".." => assert!(path.pop(), "no path leads out of the folder"),
            _ => path.push(part),
        }
    }
    path
}

fn mode() -> impl Strategy<Value = u32> {
    select(&[0o700, 0o750, 0o777, 0o1775][..])
}

fn seconds() -> impl Strategy<Value = i64> {
    -2..9_i64
}

/// Sizes and offsets, around sectors and pages.
fn size() -> impl Strategy<Value = usize> {
    prop_oneof![0..3_usize, 0..1_500_usize, 4_090..4_100_usize]
}

fn options() -> impl Strategy<Value = Options> {
    let usual = name_among(&["r", "rw", "rwc", "rwc", "wct", "ac", "ra", "wn"]);
    let letters = prop_oneof![4 => usual, 1 => "r?w?a?t?c?n?"];
    let flags = select(&[libc::O_DSYNC, libc::O_SYNC, libc::O_DIRECTORY, libc::O_TRUNC][..]);
    let sometimes = 0.15;
    let mode = prop::option::weighted(sometimes, prop_oneof![mode(), Just(0o600)]);
    (letters, mode, prop::option::weighted(sometimes, flags)).prop_map(|(letters, mode, flags)| {
        // Before Linux 6.4, `O_CREAT` with `O_DIRECTORY` could create a file and then fail.
        let flags =
            flags.filter(|flags| *flags != libc::O_DIRECTORY || !letters.contains(['c', 'n']));
        Options { letters, mode, flags }
    })
}

fn file_call() -> impl Strategy<Value = FileCall> {
    let offset = || prop_oneof![20 => size().prop_map(|size| size as u64), 1 => Just(u64::MAX)];
    let distance = || -750..750_i64;
    let entry = || name_among(&["a", "b"]);
    let time = || prop::option::of(seconds());
    prop_oneof![
        1 => Just(FileCall::Close),
        2 => size().prop_map(|size| FileCall::Read(size + 1)),
        2 => (size(), offset()).prop_map(|(size, offset)| FileCall::ReadAt(size, offset)),
        4 => size().prop_map(FileCall::Write),
        2 => (size(), offset()).prop_map(|(size, offset)| FileCall::WriteAt(size, offset)),
        1 => (size(), size()).prop_map(|(one, other)| FileCall::WriteParts(one, other)),
        1 => offset().prop_map(FileCall::SeekStart),
        1 => distance().prop_map(FileCall::SeekCurrent),
        1 => distance().prop_map(FileCall::SeekEnd),
        2 => size().prop_map(|size| FileCall::SetLen(size as u64)),
        2 => Just(FileCall::SyncAll),
        2 => Just(FileCall::SyncData),
        1 => mode().prop_map(FileCall::Chmod),
        3 => (time(), time()).prop_map(|(one, other)| FileCall::SetTimes(one, other)),
        1 => any::<bool>().prop_map(FileCall::SetAppend),
        3 => any::<bool>().prop_map(|is_shared| FileCall::TryLock { is_shared }),
        1 => Just(FileCall::Unlock),
        1 => Just(FileCall::Advise),
        1 => Just(FileCall::List),
        1 => entry().prop_map(FileCall::CreateIn),
        1 => entry().prop_map(FileCall::MakeDirectoryIn),
        1 => entry().prop_map(FileCall::RemoveIn),
        1 => (name_among(&PLAIN), entry()).prop_map(|(from, to)| FileCall::MoveInto(from, to)),
    ]
}

fn call() -> impl Strategy<Value = Call> {
    let names = || (short_name(), short_name());
    let open = (0..SLOTS, name(), options());
    let rename = select(&[Rename::Replace, Rename::NoReplace, Rename::Exchange][..]);
    prop_oneof![
        7 => open.prop_map(|(slot, name, options)| Call::Open(slot, name, options)),
        1 => (0..SLOTS, 0..SLOTS).prop_map(|(from, to)| Call::Duplicate(from, to)),
        28 => (0..SLOTS, file_call()).prop_map(|(slot, call)| Call::On(slot, call)),
        2 => name().prop_map(Call::ReadWhole),
        2 => (name(), size()).prop_map(|(name, size)| Call::WriteWhole(name, size)),
        2 => names().prop_map(|(from, to)| Call::Copy(from, to)),
        4 => renamed().prop_map(|(from, to)| Call::Rename(from, to)),
        3 => names().prop_map(|(from, to)| Call::Link(from, to)),
        2 => name().prop_map(Call::Remove),
        2 => name().prop_map(Call::CreateDir),
        2 => name().prop_map(Call::CreateDirAll),
        1 => name().prop_map(Call::RemoveDir),
        1 => name().prop_map(Call::RemoveDirAll),
        1 => name().prop_map(Call::List),
        1 => name().prop_map(Call::Exists),
        3 => name().prop_map(Call::Status),
        1 => (name(), mode()).prop_map(|(name, mode)| Call::Chmod(name, mode)),
        2 => (name(), seconds()).prop_map(|(name, seconds)| Call::SetTime(name, seconds)),
        1 => name().prop_map(Call::Canonical),
        1 => name().prop_map(Call::ReadLink),
        1 => name().prop_map(Call::IsExecutable),
        2 => (renamed(), rename).prop_map(|((from, to), how)| Call::RenameWith(from, to, how)),
    ]
}

pub struct Files;

impl Suite for Files {
    type Call = Call;

    fn sequence() -> impl Strategy<Value = Vec<Call>> {
        prop::collection::vec(call(), 1..40)
    }

    async fn results(types: Types, folder: &Path, calls: &[Call]) -> Vec<String> {
        results(types, folder, calls, Duration::ZERO).await
    }
}

/// Makes the calls, each after this pause, and returns their results.
pub async fn results(types: Types, folder: &Path, calls: &[Call], pause: Duration) -> Vec<String> {
    // On Linux, take the mask that a node has. No test of this program depends on another.
    if folder.is_absolute() {
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
        std::fs::set_permissions(folder, PermissionsExt::from_mode(0o755)).unwrap();
    }
    match types {
        Types::Theirs => theirs::calls::results(folder, calls, pause).await,
        Types::Ours => ours::calls::results(folder, calls, pause).await,
    }
}

/// The parts of a status that depend neither on the file system nor on the clock.
pub fn status(found: &Metadata) -> String {
    let len = if found.is_dir() { 0 } else { found.len() };
    let modified = match found.mtime() {
        seconds @ ..RECENT => format!("{seconds} s {} ns", found.mtime_nsec()),
        _ => "now".to_owned(),
    };
    format!("{:o}, {} links, {len} bytes, {modified}", found.mode(), found.nlink())
}
