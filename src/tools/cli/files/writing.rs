//! The one way in which the command line writes a file.
//!
//! A regular file is replaced atomically, and keeps its mode and its owner. All else is a *stream*,
//! and is appended to: a device, a pipe, or an open descriptor such as `/dev/stdout`, even if the
//! shell has redirected it to a file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use crate::Failure;
use crate::files::cannot_write;

/// The length of a chain of symbolic links at which Linux gives up.
const LINKS_MAX: usize = 40;

/// The resolved target of an output path.
#[derive(Debug, PartialEq, Eq)]
pub enum Destination {
    /// A regular file or a folder, which need not exist. The path is absolute and has no links, so
    /// two names of one file give the same path.
    File(PathBuf),
    StandardOutput,
    StandardError,
    OtherStream,
}

impl Destination {
    /// Follows links one by one, because the link of a descriptor must not be followed, and the
    /// target of the last one may not exist yet.
    pub fn of(path: &Path) -> io::Result<Self> {
        let mut path = std::path::absolute(path)?;
        for _ in 0..LINKS_MAX {
            let Some((folder, name)) = path.parent().zip(path.file_name()) else {
                return path.canonicalize().map(Self::File);
            };
            let folder = folder.canonicalize()?;

            if Path::new("/dev/fd").canonicalize().is_ok_and(|own| own == folder) {
                return match name.to_str() {
                    Some("0") => Err(io::Error::other("it is standard input")),
                    Some("1") => Ok(Self::StandardOutput),
                    Some("2") => Ok(Self::StandardError),
                    _ => Ok(Self::OtherStream),
                };
            }
            // A descriptor of another process. That of process 1 leads to the log of a container.
            if folder.starts_with("/proc") && folder.ends_with("fd") {
                return Ok(Self::OtherStream);
            }

            match fs::read_link(&path) {
                Ok(target) => path = folder.join(target),
                // This also corrects the case of the name, if the file system ignores it.
                Err(_) if path.is_file() || path.is_dir() => {
                    return path.canonicalize().map(Self::File);
                }
                Err(_) if path.exists() => return Ok(Self::OtherStream),
                Err(_) => return Ok(Self::File(folder.join(name))),
            }
        }
        Err(io::Error::other("too many levels of symbolic links"))
    }

    /// The regular file or the folder that a path names; `None` for a stream or an invalid path.
    pub fn file(path: &Path) -> Option<PathBuf> {
        match Self::of(path) {
            Ok(Self::File(file)) => Some(file),
            _ => None,
        }
    }
}

/// Writes a file atomically: a reader sees either the old content or the new one, even if writing
/// fails.
pub fn write_atomically(path: &Path, content: &str) -> Result<(), Failure> {
    stream_atomically(path, &|out| out.write_all(content.as_bytes()))
}

/// Writes a document that may be too large for the memory.
pub type StreamedContent<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

/// Like [`write_atomically`], for a document that is written in pieces.
pub fn stream_atomically(path: &Path, content: StreamedContent<'_>) -> Result<(), Failure> {
    let write = |out: &mut dyn Write| {
        let mut out = io::BufWriter::new(out);
        content(&mut out).and_then(|()| out.flush())
    };
    let to_failure = |error| cannot_write(path, &error);

    let Destination::File(target) = Destination::of(path).map_err(to_failure)? else {
        return open_stream(path).and_then(|mut stream| write(&mut stream)).map_err(to_failure);
    };

    let (temporary, mut file) = create_replacement(&target).map_err(to_failure)?;
    let written = write(&mut file);
    drop(file);
    written.and_then(|()| fs::rename(&temporary, &target)).map_err(|error| {
        // The first error is the important one.
        let _ = fs::remove_file(&temporary);
        to_failure(error)
    })
}

/// Opens a stream, to append to it.
pub fn open_stream(path: &Path) -> io::Result<Box<dyn Write + Send>> {
    Ok(match Destination::of(path)? {
        Destination::File(_) => return Err(io::Error::other("it is no longer a stream")),
        // A second descriptor would have its own position, and what is printed would overwrite
        // what is written.
        Destination::StandardOutput => Box::new(io::stdout()),
        Destination::StandardError => Box::new(io::stderr()),
        Destination::OtherStream => Box::new(OpenOptions::new().append(true).open(path)?),
    })
}

/// Checks that [`write_atomically`] will be able to write a file.
pub fn check_writable(path: &Path) -> Result<(), Failure> {
    let check = || {
        // Opening a pipe would wait for its reader.
        let Destination::File(target) = Destination::of(path)? else {
            return path.metadata().map(drop);
        };
        if target.is_dir() {
            return Err(io::Error::other("it is a directory"));
        }
        // A rename would replace even a file that is read-only. This also finds an invalid name.
        match OpenOptions::new().append(true).open(&target) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => check_replaceable(&target),
        }
    };
    check().map_err(|error| cannot_write(path, &error))
}

/// Checks that the folder of `target` can take its replacement.
pub fn check_replaceable(target: &Path) -> io::Result<()> {
    create_unnamed(target).map(drop)
}

/// Creates a file without a name in the folder of `target`. It ends with this process.
pub fn create_unnamed(target: &Path) -> io::Result<File> {
    let (temporary, file) = create_replacement(target)?;
    fs::remove_file(temporary).map(|()| file)
}

/// Creates an empty file that is to replace `target`, with its mode and its owner. It is in the
/// same folder, because a rename cannot cross file systems.
fn create_replacement(target: &Path) -> io::Result<(PathBuf, File)> {
    let old = target.metadata().ok();
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    // Others could open the file before it gets its mode, and read it later.
    #[cfg(unix)]
    if old.is_some() {
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    }

    // Processes in different containers may share a folder and have the same id.
    let mut attempt = 0;
    let (path, file) = loop {
        let path = target.with_file_name(format!(".elara-{}-{attempt}.tmp", std::process::id()));
        match options.open(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => attempt += 1,
            opened => break (path, opened?),
        }
    };

    // Only root can give a file away, and some file systems have neither owners nor modes.
    if let Some(old) = old {
        #[cfg(unix)]
        {
            use std::os::unix::fs::{MetadataExt, fchown};
            let _ = fchown(&file, None, Some(old.gid()));
            let _ = fchown(&file, Some(old.uid()), None);
        }
        let _ = file.set_permissions(old.permissions());
    }
    Ok((path, file))
}
