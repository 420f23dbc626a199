//! Keeps the results of slow work by programs on the real disk, for other processes.
//!
//! ```text
//!   KEY-ANSWERS.result:   checksum | answers | length | questions | result
//! ```
//!
//! A key has one file for each set of [`Dependencies`] that it has met. A file gets its name when
//! it is complete, and its checksum reveals damage. Every error only means that the work is done
//! again. A lock for each key lets other processes wait for the result instead of repeating the
//! work; no result depends on it. The files that were used longest ago make room for new ones.

#![expect(clippy::disallowed_types, reason = "the real time only orders the eviction of files")]

use std::cmp::Reverse;
use std::fs::{self, DirBuilder, File, Metadata, TryLockError};
use std::hash::Hash;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{env, process, thread};

use elara_base::primitives::digest::Digest;

use crate::has_host_error;
use crate::inputs::dependencies::Dependencies;
use crate::inputs::in_run;

/// The variable that names another folder for the cache, or turns it off.
const VARIABLE: &str = "ELARA_CACHE";

/// The folder of the files, within elara's folder.
const FOLDER: &str = "first-disks";

const BYTES_MAX: u64 = 256 << 20;
const FILES_MAX: usize = 100;

/// The longest wait for another process, which may have been suspended.
const WAIT_MAX: Duration = Duration::from_secs(120);
const WAIT_STEP: Duration = Duration::from_millis(20);

const RESULT: &str = "result";
const PARTIAL: &str = "partial";
const LOCK: &str = "lock";

/// The result of `work`, which runs programs as a part of the current run. It comes from the cache
/// if `key` is the same, and the programs would see the same real files. `placement` must be the
/// same only if they [have seen it](super::was_placement_seen). Either way, the files become inputs
/// of the current run.
///
/// # Errors
/// That of `work`. It is not cached.
pub fn cached<E>(
    key: &impl Hash,
    placement: &impl Hash,
    work: impl FnOnce() -> Result<Vec<u8>, E>,
) -> Result<Vec<u8>, E> {
    let placement = Digest::of(placement);
    let key = in_run(|run| Digest::of(&(key, &run.view.project, &run.view.search_path)));
    let entry = folder().zip(key).map(|(folder, key)| Entry { folder, key: format!("{key:016x}") });
    let Some(entry) = entry else { return Dependencies::of(placement, work).0 };

    if let Some(result) = entry.load(placement) {
        return Ok(result);
    }
    let _lock = entry.lock();
    // The last holder of the lock may have done the work.
    if let Some(result) = entry.load(placement) {
        return Ok(result);
    }

    let (result, dependencies) = Dependencies::of(placement, work);
    if let Ok(result) = &result
        && !has_host_error()
    {
        entry.store(&dependencies, result);
    }
    result
}

/// The folder of the cache: in Cargo's target folder if this program is there, as a test is, and
/// else in the user's cache. It is never taken from the working directory, which is not trusted.
fn folder() -> Option<PathBuf> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(chosen) = variable(VARIABLE) {
        return (chosen != Path::new("off")).then(|| chosen.join(FOLDER));
    }

    let program = env::current_exe().unwrap_or_default();
    let absolute = |name| variable(name).filter(|path| path.is_absolute());
    let target = program.ancestors().skip(1).find(|folder| is_target(folder)).map(Path::to_owned);
    let parent = target
        .or_else(|| absolute("XDG_CACHE_HOME"))
        .or_else(|| Some(absolute("HOME")?.join(".cache")))?;
    Some(parent.join("elara").join(FOLDER))
}

/// Whether Cargo has marked a folder as its target folder. It tags only one that it has created.
fn is_target(folder: &Path) -> bool {
    folder.join(".rustc_info.json").is_file()
        || fs::read_to_string(folder.join("CACHEDIR.TAG")).is_ok_and(|tag| tag.contains("cargo"))
}

/// The files of one key.
struct Entry {
    folder: PathBuf,
    key: String,
}

impl Entry {
    /// A result whose dependencies hold in the current run, which gets them as inputs.
    fn load(&self, placement: u64) -> Option<Vec<u8>> {
        own_files(&self.folder).into_iter().find_map(|(path, _)| {
            let name = path.file_name()?.to_str()?;
            if !name.starts_with(&self.key) || !name.ends_with(RESULT) {
                return None;
            }

            let (dependencies, result) = decode(fs::read(&path).ok()?)?;
            let inputs = dependencies.inputs_after(placement)?;
            in_run(|run| *run = inputs);
            _ = File::open(&path).and_then(|file| file.set_modified(SystemTime::now()));
            Some(result)
        })
    }

    /// Creates the folder, and waits until no other process works on this key.
    fn lock(&self) -> Option<Lock> {
        // A result may have copies of files that only this user can read.
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder).ok()?;
        let path = self.folder.join(format!("{}.{LOCK}", self.key));
        let file = File::options().append(true).create(true).open(&path).ok()?;

        for _ in 0..WAIT_MAX.as_millis() / WAIT_STEP.as_millis() {
            match file.try_lock() {
                Ok(()) => return Some(Lock { file, path }),
                Err(TryLockError::WouldBlock) => thread::sleep(WAIT_STEP),
                Err(TryLockError::Error(_)) => break,
            }
        }
        None
    }

    fn store(&self, dependencies: &Dependencies, result: &[u8]) {
        let bytes = encode(dependencies, result);
        let Some(room) = BYTES_MAX.checked_sub(bytes.len() as u64) else { return };
        evict(&self.folder, room, FILES_MAX - 1);

        let partial = self.folder.join(format!("{}-{}.{PARTIAL}", self.key, process::id()));
        let name = format!("{}-{:016x}.{RESULT}", self.key, dependencies.answers);
        let write = || -> io::Result<()> {
            let mut file =
                File::options().write(true).create_new(true).mode(0o600).open(&partial)?;
            file.write_all(&bytes)?;
            fs::rename(&partial, self.folder.join(name))
        };
        if write().is_err() {
            _ = fs::remove_file(&partial);
        }
    }
}

struct Lock {
    file: File,
    path: PathBuf,
}

impl Drop for Lock {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.path);
        // Closing would not be enough if a child process had inherited the file.
        _ = self.file.unlock();
    }
}

/// The files that the cache has made in a folder, the one that was used last first.
fn own_files(folder: &Path) -> Vec<(PathBuf, Metadata)> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let own = entries.filter_map(|entry| {
        let path = entry.path();
        let metadata = entry.metadata().ok()?;
        let is_own = [RESULT, PARTIAL, LOCK].contains(&path.extension()?.to_str()?);
        (is_own && metadata.is_file()).then_some((path, metadata))
    });

    let mut files: Vec<_> = own.collect();
    files.sort_by_key(|(_, metadata)| Reverse(metadata.modified().ok()));
    files
}

/// Removes the files that were used longest ago, until the rest is within these limits. That
/// includes those that killed processes have left.
fn evict(folder: &Path, bytes_max: u64, files_max: usize) {
    let mut bytes = 0;
    for (index, (path, metadata)) in own_files(folder).into_iter().enumerate() {
        bytes += metadata.len();
        if bytes > bytes_max || index >= files_max {
            _ = fs::remove_file(path);
        }
    }
}

fn encode(dependencies: &Dependencies, result: &[u8]) -> Vec<u8> {
    let Dependencies { questions, answers } = dependencies;
    let [answers, len] = [*answers, questions.len() as u64].map(u64::to_le_bytes);
    let content = [&answers, &len, questions.as_slice(), result].concat();
    [&crc32c::crc32c(&content).to_le_bytes(), content.as_slice()].concat()
}

/// `None` if the bytes are damaged.
fn decode(mut bytes: Vec<u8>) -> Option<(Dependencies, Vec<u8>)> {
    let (checksum, content) = bytes.split_first_chunk()?;
    if u32::from_le_bytes(*checksum) != crc32c::crc32c(content) {
        return None;
    }

    let (answers, rest) = content.split_first_chunk()?;
    let (len, rest) = rest.split_first_chunk()?;
    let (questions, result) = rest.split_at_checked(u64::from_le_bytes(*len) as usize)?;
    let dependencies =
        Dependencies { questions: questions.to_vec(), answers: u64::from_le_bytes(*answers) };

    bytes.drain(..bytes.len() - result.len());
    Some((dependencies, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eviction_keeps_the_files_that_were_used_last_and_those_of_others() {
        let folder = env::temp_dir().join(format!("elara-eviction-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        let names = ["notes.txt", "a.partial", "b.result", "c.result", "d.result"];
        for (second, name) in (1..).zip(names) {
            let file = File::create(folder.join(name)).unwrap();
            file.set_len(10).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }
        let kept = || names.map(|name| folder.join(name).exists());

        evict(&folder, 40, 3);
        assert_eq!(kept(), [true, false, true, true, true]);
        evict(&folder, 19, 3);
        assert_eq!(kept(), [true, false, false, false, true]);
        fs::remove_dir_all(folder).unwrap();
    }
}
