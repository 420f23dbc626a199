//! Writes the files of a simulated disk to the real one, so that a failure can be seen without
//! elara.
//!
//! The names come from a program that is not trusted. Each is checked to be a single component, and
//! each file, directory and link is created under a name that is new. So nothing is ever written
//! through a link, or outside the destination.

mod real;
mod unix;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Component, Path, PathBuf};

use elara_base::node::context::Disk;
use elara_base::node::disk::{DiskDriver, OpenMode};
use elara_base::node::effects::Effects;
use elara_base::node::inodes::{DiskMetadata, DiskTarget};
use elara_base::node::layout::{Attributes, OUTSIDE, REMOVED, join, unescape, whiteout};

/// The name of the folder for the files that a program has written outside its working directory.
const OUTSIDE_FOLDER: &str = "outside-working-directory";

/// The types of inode(7).
const REGULAR_FILE: u32 = 0o100_000;
const SYMBOLIC_LINK: u32 = 0o120_000;

/// The most bytes that are read at once.
const CHUNK: u64 = 1 << 20;

/// The ways in which an exported folder differs from the working directory. The paths begin with
/// that of the folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    /// The folder with the changes outside the working directory, if there are any.
    pub outside: Option<PathBuf>,
    /// Symbolic links to real files and directories that were too large to copy. A write through
    /// one changes the original.
    pub linked: Vec<PathBuf>,
    /// FIFOs and sockets, and real files that cannot be read.
    pub omitted: Vec<PathBuf>,
}

impl Exported {
    /// One clause for each difference, for the person who will use the folder.
    #[must_use]
    pub fn notices(&self) -> Vec<String> {
        let notice = |path: &Path, what| format!("{} {what}", path.display());

        let mut notices = Vec::new();
        if let Some(path) = &self.outside {
            notices.push(notice(path, "has the changes outside the working directory"));
        }
        for path in &self.linked {
            notices.push(notice(path, "is too large to copy, so it is a link to the original"));
        }
        for path in &self.omitted {
            notices.push(notice(path, "is left out: it is a FIFO or a socket, or cannot be read"));
        }
        notices
    }
}

/// Checks that a folder can take an [`export`], without changing anything.
///
/// # Errors
/// If it exists, and is not an empty directory.
pub fn check_destination(to: &Path) -> io::Result<()> {
    let is_empty = fs::read_dir(to).map(|mut entries| entries.next().is_none());
    match is_empty {
        Ok(false) => Err(io::Error::other("it is not empty; remove it, or name a new folder")),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Whether an [`export`] of this disk may write anything.
pub fn has_files(disk: &mut dyn DiskDriver) -> bool {
    !Disk::new(disk, &mut Effects::default()).names("").is_ok_and(|names| names.is_empty())
}

/// Writes the working directory of a program, or the disk of any other node, into the folder `to`.
/// `folder` is the real directory in which a command has run: its untouched files are copied too.
/// The disk is read, so its later random numbers differ.
///
/// # Errors
/// If `to` exists and is not empty, if it cannot be written, or if the simulated disk cannot be
/// read.
pub fn export(disk: &mut dyn DiskDriver, folder: Option<&Path>, to: &Path) -> io::Result<Exported> {
    check_destination(to)?;
    let folder = folder.map(Path::canonicalize).transpose()?;
    fs::create_dir_all(to)?;

    let mut effects = Effects::default();
    let mut disk = Disk::new(disk, &mut effects);
    let mut writer = Writer {
        whiteouts: disk.names(REMOVED).unwrap_or_default().into_iter().collect(),
        disk,
        files: BTreeMap::new(),
        directories: Vec::new(),
        untouched: Vec::new(),
        exported: Exported::default(),
    };

    writer.write_directory("", folder.as_deref(), to)?;
    real::copy(writer.untouched, &to.canonicalize()?, &mut writer.exported)?;

    // A directory may forbid writing, so it gets its attributes after all its entries.
    for (path, attributes) in writer.directories {
        unix::set_attributes(&File::open(path)?, &attributes)?;
    }
    Ok(writer.exported)
}

struct Writer<'a> {
    disk: Disk<'a>,
    whiteouts: BTreeSet<String>,
    /// The first copy of each file, by its inode.
    files: BTreeMap<u64, PathBuf>,
    /// The directories that have attributes, each after those in it.
    directories: Vec<(PathBuf, Attributes)>,
    /// The real files and directories that show in the working directory, each with its
    /// destination.
    untouched: Vec<(PathBuf, PathBuf)>,
    exported: Exported,
}

impl Writer<'_> {
    /// Fills the empty directory `to` from a directory of the simulated disk, and from the `real`
    /// directory that it overlays.
    fn write_directory(
        &mut self,
        directory: &str,
        real: Option<&Path>,
        to: &Path,
    ) -> io::Result<()> {
        let mut taken = BTreeSet::new();
        let mut has_outside = false;

        for name in self.disk.names(directory).map_err(io::Error::other)? {
            let path = join(directory, &name);
            let metadata = self.disk.metadata(DiskTarget::Path(&path)).map_err(io::Error::other)?;
            let attributes = Attributes::decode(&metadata.attributes);

            // Only the files of programs have attributes, and their names are escaped.
            let bytes =
                if attributes.is_some() { unescape(&name) } else { Some(name.into_bytes()) };
            let Some(bytes) = bytes else {
                has_outside |= path == OUTSIDE;
                continue;
            };
            let name = single_name(&bytes);
            self.write_entry(&path, &metadata, attributes, &to.join(&name))?;
            taken.insert(name);
        }

        for path in real.map(real::entries).unwrap_or_default() {
            let name = PathBuf::from(path.file_name().expect("an entry has a name"));
            let is_hidden = self.whiteouts.contains(&whiteout(path.as_os_str().as_encoded_bytes()));
            if !is_hidden && taken.insert(name.clone()) {
                self.untouched.push((path, to.join(name)));
            }
        }

        if has_outside {
            let mut names = (0..).map(|count| PathBuf::from("_".repeat(count) + OUTSIDE_FOLDER));
            let to = to.join(names.find(|name| !taken.contains(name)).expect("one is free"));
            fs::create_dir(&to)?;
            self.write_directory(OUTSIDE, None, &to)?;
            self.exported.outside = Some(to);
        }
        Ok(())
    }

    /// Writes one directory, link or file of the simulated disk to the path `to`.
    fn write_entry(
        &mut self,
        path: &str,
        metadata: &DiskMetadata,
        attributes: Option<Attributes>,
        to: &Path,
    ) -> io::Result<()> {
        if metadata.is_directory {
            fs::create_dir(to)?;
            let is_inside = !Path::new(path).starts_with(OUTSIDE);
            let real = match &attributes {
                Some(Attributes { origin, .. }) if is_inside && !origin.is_empty() => {
                    Some(unix::path(origin))
                }
                _ => None,
            };
            self.write_directory(path, real.as_deref(), to)?;

            if let Some(attributes) = attributes {
                self.directories.push((to.to_owned(), attributes));
            }
            return Ok(());
        }

        match &attributes {
            Some(attributes) if attributes.kind() == SYMBOLIC_LINK => {
                return unix::link(&unix::path(&attributes.target), to);
            }
            Some(attributes) if attributes.kind() != REGULAR_FILE => {
                self.exported.omitted.push(to.to_owned());
            }
            _ if self.files.contains_key(&metadata.inode) => {
                fs::hard_link(&self.files[&metadata.inode], to)?;
            }
            _ => {
                let mut file = File::create_new(to)?;
                file.set_len(metadata.len)?;
                self.write_content(path, &mut file)?;
                if let Some(attributes) = &attributes {
                    unix::set_attributes(&file, attributes)?;
                }
                self.files.insert(metadata.inode, to.to_owned());
            }
        }
        Ok(())
    }

    /// Writes the bytes of a file that are not in holes.
    fn write_content(&mut self, path: &str, to: &mut File) -> io::Result<()> {
        let failed = |error| io::Error::other(format!("{path} on the simulated disk: {error}"));
        let file = self.disk.open(path, OpenMode::Existing).map_err(failed)?;

        let mut offset = 0;
        while let Some(run) = self.disk.next_data(file, offset) {
            offset = run.end.min(run.start + CHUNK);
            let mut bytes = vec![0; (offset - run.start) as usize];
            self.disk.read(file, run.start, &mut bytes).map_err(failed)?;
            to.seek(SeekFrom::Start(run.start))?;
            to.write_all(&bytes)?;
        }

        self.disk.close(file);
        Ok(())
    }
}

/// A name as a single path component. It is escaped if this system would give it a special meaning,
/// as with `..`.
fn single_name(name: &[u8]) -> PathBuf {
    let path = unix::path(name);
    let is_plain =
        path.components().eq([Component::Normal(path.as_os_str())]) && !name.contains(&0);
    if is_plain {
        path
    } else {
        name.iter().map(|byte| format!("%{byte:02X}")).collect::<Vec<_>>().concat().into()
    }
}
