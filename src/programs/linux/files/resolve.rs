//! Resolves paths to inodes. See `path_resolution`(7).

use std::collections::BTreeMap;
use std::rc::Rc;

use nix::libc;

use crate::arguments::Fd;
use crate::call::Call;
use crate::errno::{ELOOP, ENAMETOOLONG, ENOENT, ENOTDIR, Result, ensure};
use crate::files::generated::{self, Generated};
use crate::files::inode::{Body, Inode, Volume};
use crate::files::open_file::DirectoryEntry;
use crate::files::{inode_of, real};
use crate::inputs::LINKS_MAX;

/// The greatest length of a name.
pub(crate) const NAME_MAX: usize = 255;

/// The last component of a path, in its directory.
#[derive(Debug)]
pub(crate) struct ResolvedPath {
    pub directory: Rc<Inode>,
    /// It is empty for the root, and may be `.` or `..`.
    pub name: Vec<u8>,
    /// The inode with that name, if it exists.
    pub inode: Option<Rc<Inode>>,
    /// Whether a slash follows the name, which must therefore be that of a directory.
    pub has_slash: bool,
}

impl ResolvedPath {
    /// Whether the name is an entry that could be removed or created.
    pub fn is_entry(&self) -> bool {
        !matches!(&self.name[..], b"" | b"." | b"..")
    }

    pub fn existing(&self) -> Result<Rc<Inode>> {
        let inode = self.inode.clone().ok_or(ENOENT)?;
        ensure(!self.has_slash || inode.is_directory(), ENOTDIR)?;
        Ok(inode)
    }
}

/// The treatment of a last component that is a symbolic link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Follow {
    Always,
    /// As with `AT_SYMLINK_NOFOLLOW`.
    BeforeSlash,
    /// As with `O_CREAT`, which fails at a slash.
    WithoutSlash,
    /// As in the calls that create and remove names.
    Never,
}

/// Resolves a path whose last component need not exist. A relative one begins at `start`.
pub(crate) fn resolve_path(
    call: &Call<'_>,
    start: Fd,
    path: &[u8],
    follow: Follow,
) -> Result<ResolvedPath> {
    let start = match path.first().ok_or(ENOENT)? {
        b'/' => Rc::clone(&call.kernel.files.root),
        _ => start_of(call, start)?,
    };
    let mut links_followed = 0;
    walk(call, start, path, follow, &mut links_followed)
}

/// Finds an inode. Of `flags`, `AT_EMPTY_PATH` and `AT_SYMLINK_NOFOLLOW` count.
pub(crate) fn find(call: &Call<'_>, start: Fd, path: &[u8], flags: i32) -> Result<Rc<Inode>> {
    if path.is_empty() && flags & libc::AT_EMPTY_PATH != 0 {
        return start_of(call, start);
    }

    let follow =
        if flags & libc::AT_SYMLINK_NOFOLLOW == 0 { Follow::Always } else { Follow::BeforeSlash };
    resolve_path(call, start, path, follow)?.existing()
}

fn start_of(call: &Call<'_>, fd: Fd) -> Result<Rc<Inode>> {
    if fd == Fd::WORKING_DIRECTORY {
        return Ok(Rc::clone(&call.process().directories.working));
    }
    call.process().descriptors.get(fd).map(inode_of)
}

/// Resolves a path, one component at a time. `follow` applies only to the last component: links
/// before it are always followed. `links_followed` counts the links of the whole resolution.
fn walk(
    call: &Call<'_>,
    start: Rc<Inode>,
    path: &[u8],
    follow: Follow,
    links_followed: &mut u32,
) -> Result<ResolvedPath> {
    let start = if path.starts_with(b"/") { Rc::clone(&call.kernel.files.root) } else { start };
    let inode = Some(Rc::clone(&start));
    let mut resolved = ResolvedPath { directory: start, name: Vec::new(), inode, has_slash: false };

    let mut names = path.split(|&byte| byte == b'/').filter(|name| !name.is_empty()).peekable();
    while let Some(name) = names.next() {
        let directory = resolved.inode.ok_or(ENOENT)?;
        // This fails with `ENOTDIR` if the previous component is not a directory.
        directory.directory()?;
        directory.check_access(libc::X_OK)?;
        ensure(name.len() <= NAME_MAX, ENAMETOOLONG)?;

        let is_last = names.peek().is_none();
        let has_slash = is_last && path.ends_with(b"/");
        let inode = directory.look_up(call, name);
        resolved = ResolvedPath { directory, name: name.to_vec(), inode, has_slash };

        let follow = if is_last { follow } else { Follow::Always };
        resolved = match (follow, has_slash) {
            (Follow::Always, _) | (Follow::BeforeSlash, true) => {
                follow_link(call, resolved, Follow::Always, links_followed)?
            }
            (Follow::WithoutSlash, false) => follow_link(call, resolved, follow, links_followed)?,
            _ => resolved,
        };
    }
    Ok(resolved)
}

/// Resolves the target if `resolved` is a symbolic link, and returns it unchanged otherwise.
fn follow_link(
    call: &Call<'_>,
    resolved: ResolvedPath,
    follow: Follow,
    links_followed: &mut u32,
) -> Result<ResolvedPath> {
    let Some(link) = resolved.inode.as_ref().filter(|inode| inode.kind() == libc::S_IFLNK) else {
        return Ok(resolved);
    };
    *links_followed += 1;
    ensure(*links_followed <= LINKS_MAX, ELOOP)?;

    // A link in `/proc/PID/fd` leads directly to the open file, which may have no path.
    if let Body::Generated(Generated::Descriptor(description)) = &link.body {
        return Ok(ResolvedPath { inode: Some(inode_of(description)), ..resolved });
    }
    let target = link.attributes.borrow().target.clone();
    let found = walk(call, resolved.directory, &target, follow, links_followed)?;
    Ok(ResolvedPath { has_slash: found.has_slash || resolved.has_slash, ..found })
}

impl Inode {
    /// The inode with a name in this directory.
    pub(super) fn look_up(self: &Rc<Self>, call: &Call<'_>, name: &[u8]) -> Option<Rc<Self>> {
        let directory = self.directory().ok()?;
        match name {
            b"." => Some(Rc::clone(self)),
            b".." if self.is_root() => Some(Rc::clone(self)),
            b".." => self.parent(),
            _ if directory.has_generated => {
                generated::look_up(call, self, name).or_else(|| self.entry(name))
            }
            _ => self.entry(name),
        }
    }

    /// The node's own inode with a name in this directory, or else the real one.
    pub(super) fn entry(self: &Rc<Self>, name: &[u8]) -> Option<Rc<Self>> {
        if let Some(inode) = self.directory().ok()?.entries.borrow().get(name) {
            return Some(Rc::clone(inode));
        }

        let inode = Rc::new(self.real_entry(name)?);
        self.attach(name, &inode);
        Some(inode)
    }

    /// The real inode with a name in this directory, unless the node has removed it.
    pub(super) fn real_entry(&self, name: &[u8]) -> Option<Self> {
        let directory = self.directory().ok()?;
        if directory.removed.borrow().contains(name) {
            return None;
        }
        real::look_up(directory.real.as_ref()?, name, self.volume)
    }

    /// The entries of this directory, sorted, without `.` and `..`.
    pub(super) fn list(self: &Rc<Self>, call: &Call<'_>) -> Result<Vec<DirectoryEntry>> {
        let directory = self.directory()?;

        // The real `/tmp` is full of the files of other programs. They can be opened, but are not
        // listed.
        let hides_real = directory.is_mount_point && self.volume == Volume::Memory;
        let mut entries = BTreeMap::new();
        if !hides_real && let Some(real) = &directory.real {
            for entry in real::entries(real) {
                if !directory.removed.borrow().contains(&entry.name) {
                    entries.insert(entry.name.clone(), entry);
                }
            }
        }

        let mut names: Vec<_> = directory.entries.borrow().keys().cloned().collect();
        if directory.has_generated {
            names.extend(generated::names(call, self));
        }
        for name in names {
            let Some(inode) = self.look_up(call, &name) else { continue };
            // A lookup attaches a real inode to `entries`, so it must be hidden here too. A real
            // directory that was renamed is not stored either, but has no real entry of its new
            // name, and so is listed.
            let is_hidden =
                hides_real && !inode.is_stored.get() && self.real_entry(&name).is_some();
            if !is_hidden {
                entries.insert(name.clone(), DirectoryEntry::new(name, &inode));
            }
        }
        Ok(entries.into_values().collect())
    }
}
