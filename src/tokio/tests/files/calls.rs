//! Makes the calls of a sequence. The module around this one chooses the types. A call that they do
//! not have is made with the standard library or with rustix, on the same descriptor.

use std::fmt::Debug;
use std::fs::{FileTimes, Permissions};
use std::io::{IoSlice, Result, SeekFrom};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::{
    self as raw, Access, Advice, AtFlags, CWD, FlockOperation, Mode, OFlags, RenameFlags, Timespec,
    Timestamps,
};
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

use super::fs::{self, File};
use crate::files::{Call, FileCall, Options, RECENT, Rename, SLOTS, path_of, status};

/// The result of each call, with the status of each open file after it.
pub async fn results(folder: &Path, calls: &[Call], pause: Duration) -> Vec<String> {
    fs::create_dir(folder.join("d")).await.unwrap();
    let mut slots: [Option<File>; SLOTS] = Default::default();
    slots[0] = Some(File::create_new(folder.join("a")).await.unwrap());
    slots[1] = Some(File::open(folder.join("d")).await.unwrap());

    let mut results = Vec::new();
    for (byte, call) in (1..).zip(calls) {
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        let mut result = match execute(call, byte, folder, &mut slots).await {
            Ok(result) => result,
            Err(error) => format!("{:?} {:?}", error.kind(), error.raw_os_error()),
        };
        for file in &slots {
            let found = file.as_ref().map(|file| as_std(file)?.metadata().map(|it| status(&it)));
            let found = found.map(|found| found.unwrap_or_else(|error| error.to_string()));
            result = format!("{result} | {}", found.unwrap_or_default());
        }
        results.push(result);
    }
    results
}

async fn execute(
    call: &Call,
    byte: u8,
    folder: &Path,
    slots: &mut [Option<File>],
) -> Result<String> {
    let at = |name: &str| path_of(folder, name);
    Ok(match call {
        Call::Open(slot, name, options) => {
            let file = slots[*slot].insert(open(&at(name), options).await?);
            let shown = OFlags::ACCMODE | OFlags::APPEND | OFlags::SYNC;
            text((raw::fcntl_getfl(file)? & shown).bits())
        }
        Call::Duplicate(from, to) => {
            let Some(file) = &slots[*from] else { return Ok(String::new()) };
            slots[*to] = Some(file.try_clone().await?);
            String::new()
        }
        Call::On(slot, call) => return on_file(call, byte, folder, &mut slots[*slot]).await,
        Call::ReadWhole(name) => runs(&fs::read(at(name)).await?),
        Call::WriteWhole(name, size) => done(fs::write(at(name), vec![byte; *size]).await)?,
        Call::Copy(from, to) => text(fs::copy(at(from), at(to)).await?),
        Call::Rename(from, to) => done(fs::rename(at(from), at(to)).await)?,
        Call::Link(from, to) => done(fs::hard_link(at(from), at(to)).await)?,
        Call::Remove(name) => done(fs::remove_file(at(name)).await)?,
        Call::CreateDir(name) => done(fs::create_dir(at(name)).await)?,
        Call::CreateDirAll(name) => done(fs::create_dir_all(at(name)).await)?,
        Call::RemoveDir(name) => done(fs::remove_dir(at(name)).await)?,
        Call::RemoveDirAll(name) => done(fs::remove_dir_all(at(name)).await)?,
        Call::List(name) => {
            let mut entries = fs::read_dir(at(name)).await?;
            let mut found = Vec::new();
            while let Some(entry) = entries.next_entry().await? {
                assert_eq!(entry.path(), at(name).join(entry.file_name()));
                let is_directory = entry.file_type().await?.is_dir();
                found.push((entry.file_name(), is_directory, status(&entry.metadata().await?)));
            }
            found.sort();
            text(found)
        }
        Call::Exists(name) => text(fs::try_exists(at(name)).await?),
        Call::Status(name) => {
            let found = fs::metadata(at(name)).await?;
            let is_same = |file| Some(as_std(file).ok()?.metadata().ok()?.ino() == found.ino());
            let same: Vec<_> = slots.iter().map(|file| file.as_ref().and_then(is_same)).collect();
            text((status(&found), same, found.created()? > time(RECENT)))
        }
        Call::Chmod(name, mode) => {
            done(std::fs::set_permissions(at(name), Permissions::from_mode(*mode)))?
        }
        Call::SetTime(name, seconds) => {
            let time = Timespec { tv_sec: *seconds, tv_nsec: 5 };
            let times = Timestamps { last_access: time, last_modification: time };
            done(raw::utimensat(CWD, at(name), &times, AtFlags::empty()))?
        }
        Call::Canonical(name) => {
            let root = std::env::current_dir()?.join(folder).canonicalize()?;
            text(at(name).canonicalize()?.strip_prefix(root))
        }
        Call::ReadLink(name) => text(std::fs::read_link(at(name))?),
        Call::IsExecutable(name) => {
            done(raw::accessat(CWD, at(name), Access::EXEC_OK, AtFlags::EACCESS))?
        }
        Call::RenameWith(from, to, how) => {
            let flags = match how {
                Rename::Replace => RenameFlags::empty(),
                Rename::NoReplace => RenameFlags::NOREPLACE,
                Rename::Exchange => RenameFlags::EXCHANGE,
            };
            done(raw::renameat_with(CWD, at(from), CWD, at(to), flags))?
        }
    })
}

async fn open(path: &Path, Options { letters, mode, flags }: &Options) -> Result<File> {
    let has = |letter| letters.contains(letter);
    let mut options = File::options();
    options.read(has('r')).write(has('w')).append(has('a')).truncate(has('t'));
    options.create(has('c')).create_new(has('n'));
    if let Some(mode) = mode {
        options.mode(*mode);
    }
    if let Some(flags) = flags {
        options.custom_flags(*flags);
    }
    options.open(path).await
}

async fn on_file(
    call: &FileCall,
    byte: u8,
    folder: &Path,
    slot: &mut Option<File>,
) -> Result<String> {
    let Some(file) = slot else { return Ok(String::new()) };
    let is_directory = file.metadata().await?.is_dir();
    Ok(match *call {
        FileCall::Close => text(slot.take().is_some()),
        FileCall::Read(size) => {
            let mut bytes = vec![0; size];
            let count = file.read(&mut bytes).await?;
            runs(&bytes[..count])
        }
        FileCall::ReadAt(size, offset) => {
            let mut bytes = vec![0; size];
            let count = as_std(file)?.read_at(&mut bytes, offset)?;
            runs(&bytes[..count])
        }
        FileCall::Write(size) => text((file.write(&vec![byte; size]).await?, file.flush().await?)),
        FileCall::WriteAt(size, offset) => text(as_std(file)?.write_at(&vec![byte; size], offset)?),
        FileCall::WriteParts(one, other) => {
            let parts = [vec![byte; one], vec![!byte; other]];
            let count = file.write_vectored(&parts.each_ref().map(|it| IoSlice::new(it))).await?;
            text((count, file.flush().await?))
        }
        // The positions in a directory depend on the file system.
        FileCall::SeekStart(_) | FileCall::SeekCurrent(_) | FileCall::SeekEnd(_)
            if is_directory =>
        {
            String::new()
        }
        FileCall::SeekStart(offset) => text(file.seek(SeekFrom::Start(offset)).await?),
        FileCall::SeekCurrent(offset) => text(file.seek(SeekFrom::Current(offset)).await?),
        FileCall::SeekEnd(offset) => text(file.seek(SeekFrom::End(offset)).await?),
        FileCall::SetLen(len) => done(file.set_len(len).await)?,
        FileCall::SyncAll => done(file.sync_all().await)?,
        FileCall::SyncData => done(file.sync_data().await)?,
        FileCall::Chmod(mode) => done(file.set_permissions(Permissions::from_mode(mode)).await)?,
        FileCall::SetTimes(accessed, modified) => {
            let mut times = FileTimes::new();
            times = accessed.map_or(times, |seconds| times.set_accessed(time(seconds)));
            times = modified.map_or(times, |seconds| times.set_modified(time(seconds)));
            as_std(file)?.set_times(times)?;
            // Only on Linux can a read change the time of the last access, so it is shown only now.
            text(accessed.and(Some(file.metadata().await?.atime())))
        }
        FileCall::SetAppend(appends) => {
            let mut flags = raw::fcntl_getfl(&file)?;
            flags.set(OFlags::APPEND, appends);
            raw::fcntl_setfl(&file, flags)?;
            text(raw::fcntl_getfl(&file)?.contains(OFlags::APPEND))
        }
        FileCall::TryLock { is_shared: true } => {
            done(raw::flock(file, FlockOperation::NonBlockingLockShared))?
        }
        FileCall::TryLock { is_shared: false } => {
            done(raw::flock(file, FlockOperation::NonBlockingLockExclusive))?
        }
        FileCall::Unlock => done(raw::flock(file, FlockOperation::Unlock))?,
        FileCall::Advise => done(raw::fadvise(file, 0, None, Advice::Sequential))?,
        FileCall::List => {
            let mut names = Vec::new();
            for entry in raw::Dir::read_from(file)? {
                names.push(entry?.file_name().to_owned());
            }
            names.retain(|name| ![c".", c".."].contains(&name.as_c_str()));
            names.sort();
            text(names)
        }
        FileCall::CreateIn(ref name) => {
            done(raw::openat(file, name, OFlags::CREATE | OFlags::WRONLY, Mode::RWXU).map(drop))?
        }
        FileCall::MakeDirectoryIn(ref name) => done(raw::mkdirat(file, name, Mode::RWXU))?,
        FileCall::RemoveIn(ref name) => done(raw::unlinkat(file, name, AtFlags::empty()))?,
        FileCall::MoveInto(ref from, ref to) => {
            done(raw::renameat(CWD, path_of(folder, from), file, to))?
        }
    })
}

fn as_std(file: &File) -> Result<std::fs::File> {
    Ok(file.as_fd().try_clone_to_owned()?.into())
}

fn time(seconds: i64) -> SystemTime {
    let distance = Duration::from_secs(seconds.unsigned_abs());
    if seconds < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance }
}

/// Each run of equal bytes, with its length.
fn runs(bytes: &[u8]) -> String {
    text(bytes.chunk_by(u8::eq).map(|run| (run[0], run.len())).collect::<Vec<_>>())
}

fn text(value: impl Debug) -> String {
    format!("{value:?}")
}

fn done<E>(result: std::result::Result<(), E>) -> std::result::Result<String, E> {
    result.map(|()| "ok".to_owned())
}
