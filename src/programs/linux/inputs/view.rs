//! Makes this machine look like any other one, so that a seed is the same run everywhere. The
//! project shows at a fixed path, and without Python's caches.
//!
//! A replay goes further. Files that have moved show at their recorded paths. Modes, modification
//! times and listings are the recorded ones, and what was absent stays so. Content always comes
//! from this machine.
//!
//! A *visible* path is one that programs see, and a *real* path is one of this machine. A *move*
//! maps a visible file or tree to its real path. The *project* is the folder in which commands
//! start.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{env, iter};

use elara_base::primitives::printable::printable_line;
use elara_base::primitives::sorted::SortedMap;
use elara_base::system::inputs::{ListedName, RecordedFile, RecordedInputs};
use nix::libc;

use crate::files::GENERATED;
use crate::inputs::DIRECTORY_MODE;
use crate::inputs::machine::{self, RealFile};
use crate::inputs::search_path::{self, LINKS};

/// The path at which programs see the project. Each `_` is one of the folders above it, so that
/// `../target` works, also in a program that removes the `..` from a path by itself.
const PROJECT: &str = "/_/_/_/_/_/_project";

const PYTHON_CACHE: &str = "__pycache__";

/// The greatest number of characters of a path in a message.
const SHOWN_MAX: usize = 300;

/// Where times, listings and absent files are restored. Changed code may need new files, and an
/// old time could make a stale cache look valid. So a change outside the working directory ends
/// the restoration outside, and a change inside ends all of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Restoration {
    Nowhere,
    InDirectory,
    Everywhere,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    /// elara's working directory; in a replay, the recorded one.
    pub directory: PathBuf,
    /// The directory from which the relative paths of commands start.
    pub project: PathBuf,
    pub search_path: Option<String>,
    /// The real path of each file or tree that is not where it was.
    moves: BTreeMap<PathBuf, PathBuf>,
    recorded: SortedMap<String, RecordedFile>,
    /// The recorded files and links that differ here, each with a phrase such as "is missing".
    changed: Vec<(PathBuf, &'static str)>,
}

impl View {
    pub fn of_this_machine() -> Self {
        Self {
            directory: machine::directory(),
            project: machine::directory(),
            search_path: machine::search_path(),
            ..Self::default()
        }
    }

    /// The view in which `folder` is the project. Outside a replay, `record` has no files.
    pub fn pinned(record: RecordedInputs, folder: &Path) -> Self {
        let mut view = Self {
            directory: record.directory.into(),
            project: PROJECT.into(),
            search_path: record.search_path,
            recorded: record.files.clone(),
            ..Self::default()
        };

        // A replay needs the recorded files and links. Find where they are on this machine, and
        // then note those that differ.
        let mut needed: Vec<&Path> = Vec::new();
        for (path, file) in &record.files {
            if matches!(file, RecordedFile::File { .. } | RecordedFile::Link(_)) {
                needed.push(Path::new(path));
            }
        }

        view.find_directory(&needed);
        view.show_project(folder, &needed);
        for path in &needed {
            view.moves.extend(view.find_program(path));
        }

        for path in needed {
            if let Some(change) = view.change(path) {
                view.changed.push((path.into(), change));
            }
        }
        view
    }

    /// Shows a folder at [`PROJECT`]. If it has none of the recorded files, the replay was started
    /// in another directory, and the recorded one may still exist.
    fn show_project(&mut self, folder: &Path, needed: &[&Path]) {
        let here = machine::directory().join(self.real_path(folder));
        let has_files = |project: &PathBuf| {
            let mut inside = needed.iter().filter_map(|path| path.strip_prefix(PROJECT).ok());
            inside.any(|path| exists(&project.join(path)))
        };

        let found = [here.clone(), self.directory.join(folder)].into_iter().find(has_files);
        let real = found.unwrap_or(here);
        let mut real = real.canonicalize().unwrap_or(real);

        // Each `_` above the project maps to the real folder at the same distance.
        for visible in Path::new(PROJECT).ancestors().filter(|path| is_of_project(path)) {
            self.moves.insert(visible.into(), real.clone());
            if !real.pop() {
                break;
            }
        }
    }

    /// Maps the recorded working directory to the present one, assuming that it is a copy. Its
    /// neighbours may have been copied with it, as `../target` is with a crate of a workspace.
    fn find_directory(&mut self, needed: &[&Path]) {
        let recorded = &self.directory;
        let present = machine::directory();
        let inside: Vec<_> =
            needed.iter().filter_map(|path| path.strip_prefix(recorded).ok()).collect();
        let has_files = |directory: &Path| inside.iter().any(|path| exists(&directory.join(path)));
        // Nothing has moved if only the recorded directory has the files.
        if *recorded == present || (has_files(recorded) && !has_files(&present)) {
            return;
        }

        // The root also has the system's files, so only parts of it can have moved.
        if recorded.parent().is_some() {
            self.moves.insert(recorded.clone(), present.clone());
        }
        for path in needed {
            if let Some((old, new)) = moved_neighbour(path, recorded, &present) {
                self.moves.insert(old, new);
            }
        }
    }

    /// Finds a recorded program that is no longer in its folder of the recorded `PATH`, but is on
    /// the user's `PATH`. Returns its old and its new path. If its whole prefix is missing, such as
    /// `/home/ci/.pyenv`, and both folders have the same name, it returns the two prefixes: the
    /// libraries have moved with the program.
    fn find_program(&self, path: &Path) -> Option<(PathBuf, PathBuf)> {
        let old = path.parent()?;
        let name = path.file_name()?;
        let is_on_path =
            self.search_path.as_ref()?.split(':').any(|folder| Path::new(folder) == old);
        if !is_on_path || old == Path::new(LINKS) || exists(&self.real_path(path)) {
            return None;
        }

        let new = env::split_paths(&machine::search_path()?)
            .find(|folder| folder.join(name).is_file())?;
        let new = new.canonicalize().ok()?;

        if old.file_name() == new.file_name()
            && let Some(old_prefix) = old.parent()
            && let Some(new_prefix) = new.parent()
            && !exists(&self.real_path(old_prefix))
        {
            return Some((old_prefix.into(), new_prefix.into()));
        }
        Some((path.into(), new.join(name).canonicalize().ok()?))
    }

    /// How a recorded file differs on this machine, if it does.
    fn change(&self, path: &Path) -> Option<&'static str> {
        use RecordedFile::{Absent, File};

        let real = self.real_path(path);
        match (self.recorded(path)?, &self.current(path).record(&real)) {
            (_, Absent) => Some("is missing"),
            (File { checksum: then, .. }, File { checksum: 0, .. }) if *then != 0 => {
                Some("is empty or cannot be read")
            }
            (File { checksum: then, .. }, File { checksum: now, .. }) if then != now => {
                Some("has changed")
            }
            // Only the executable bit counts: Git keeps no other, and the real kernel needs it.
            (File { mode: then, .. }, File { mode: now, .. }) => {
                ((then ^ now) & libc::S_IXUSR != 0).then_some("has other permissions")
            }
            (then, now) => (then != now).then_some("has changed"),
        }
    }

    /// A message about each difference from the record, after a run that has seen these files.
    /// Those in the working directory come first.
    pub fn changes(&self, seen: &BTreeMap<OsString, RealFile>) -> Vec<String> {
        let mut all = self.changed.clone();
        for (path, file) in seen {
            let path = Path::new(path);
            let was_absent = self.recorded(path) == Some(&RecordedFile::Absent);
            if was_absent && self.current(path) != RealFile::Absent {
                let is_hidden = *file == RealFile::Absent;
                let what = if is_hidden { "is new, and was hidden from the run" } else { "is new" };
                all.push((path.to_owned(), what));
            }
        }

        // A change in the working directory leaves the least restoration, so it sorts first.
        all.sort_by_key(|(path, _)| self.restoration_after_change(path));
        let shown = |path| printable_line(&self.real_path(path).to_string_lossy(), SHOWN_MAX);
        all.iter().map(|(path, what)| format!("{} {what}", shown(path))).collect()
    }

    /// The restoration with which a run begins.
    pub fn restoration(&self) -> Restoration {
        let limits = self.changed.iter().map(|(path, _)| self.restoration_after_change(path));
        limits.min().unwrap_or(Restoration::Everywhere)
    }

    /// The restoration that remains possible if the file at `path` has changed.
    fn restoration_after_change(&self, path: &Path) -> Restoration {
        if path.starts_with(&self.project) || path.starts_with(&self.directory) {
            Restoration::Nowhere
        } else {
            Restoration::InDirectory
        }
    }

    fn recorded(&self, path: &Path) -> Option<&RecordedFile> {
        self.recorded.get(path.to_str()?)
    }

    /// The record of a file, if `restoration` covers its path.
    fn restored(&self, path: &Path, restoration: Restoration) -> Option<&RecordedFile> {
        // A change at `path` would reduce `restoration` exactly if it covers `path`.
        if restoration > self.restoration_after_change(path) { self.recorded(path) } else { None }
    }

    /// The file that a program sees at `path`. A regular file that is not in the record counts as a
    /// change, and reduces `restoration`: the run has diverged from the recorded one.
    pub fn look_up(&self, path: &Path, restoration: &mut Restoration) -> RealFile {
        // The directories above a moved path exist, whatever this machine has there.
        if self.moves.keys().any(|moved| moved != path && moved.starts_with(path)) {
            return match self.recorded(path) {
                Some(&RecordedFile::Directory { mode, .. }) => RealFile::Directory { mode },
                _ => RealFile::Directory { mode: DIRECTORY_MODE },
            };
        }

        let file = self.current(path);
        match (self.restored(path, *restoration), &file) {
            (Some(RecordedFile::Absent), _) => return RealFile::Absent,
            (
                Some(&RecordedFile::Directory { mode, .. }),
                RealFile::Absent | RealFile::Directory { .. },
            ) => return RealFile::Directory { mode },
            (
                Some(&RecordedFile::File { mode, modified, .. }),
                &RealFile::Regular { size, version, .. },
            ) => {
                return RealFile::Regular { size, mode, modified, version };
            }
            (None, RealFile::Regular { .. }) => {
                *restoration = self.restoration_after_change(path).min(*restoration);
            }
            _ => {}
        }
        file
    }

    /// The names that a program sees in a directory: the recorded ones, if `restoration` covers it.
    pub fn list(&self, path: &Path, restoration: Restoration) -> Vec<ListedName> {
        if let Some(RecordedFile::Directory { names: Some(names), .. }) =
            self.restored(path, restoration)
        {
            return names.clone();
        }

        let mut names = machine::list(&self.real_path(path));
        names.retain(|(name, _)| !self.is_hidden(&path.join(OsStr::from_bytes(name))));
        names
    }

    pub fn real_path(&self, path: &Path) -> PathBuf {
        translate(path, self.moves.iter())
    }

    /// All paths at which a real file shows.
    pub fn visible_paths(&self, real: &Path) -> impl Iterator<Item = PathBuf> {
        let moved =
            self.moves.iter().map(|(visible, to)| translate(real, iter::once((to, visible))));
        iter::once(real.to_owned()).chain(moved).filter(move |path| self.real_path(path) == real)
    }

    pub fn visible_search_path(&self) -> Option<String> {
        self.search_path.as_deref().map(search_path::visible)
    }

    /// The target of a link in [`LINKS`].
    pub fn link_target(&self, link: &Path) -> Option<PathBuf> {
        if link.parent() != Some(LINKS.as_ref()) {
            return None;
        }
        let name = link.file_name()?;
        search_path::link_target(self.search_path.as_ref()?, name, |path| self.real_path(path))
    }

    /// The file at a path, without any restoration.
    fn current(&self, path: &Path) -> RealFile {
        match self.link_target(path) {
            Some(target) => RealFile::Link(target),
            None if path == Path::new(LINKS) => RealFile::Directory { mode: DIRECTORY_MODE },
            None if self.is_hidden(path) => RealFile::Absent,
            None if self.is_alias_of_project(path) => RealFile::Link(PROJECT.into()),
            None => machine::look_up(&self.real_path(path)),
        }
    }

    /// Whether another path leads to the project's real directory. It must be a link, so that a
    /// node sees its changes of the project by both paths.
    fn is_alias_of_project(&self, path: &Path) -> bool {
        path != self.project && self.moves.get(&self.project) == Some(&self.real_path(path))
    }

    /// Whether a cache is that of Python itself, or of a package that pip has installed. Every
    /// machine has those, and without them each start would compile the package again.
    fn is_installed(&self, cache: &Path) -> bool {
        if cache.to_string_lossy().contains("/lib/python3") {
            return true;
        }

        // pip puts a `.dist-info` folder beside each package. Look for one between the cache and
        // the project.
        let has_packages = |folder: &Path| {
            let entries = machine::list(&self.real_path(folder));
            entries.iter().any(|(name, _)| name.ends_with(b".dist-info"))
        };
        let mut folders =
            cache.ancestors().skip(1).take_while(|folder| !self.project.starts_with(folder));
        folders.any(has_packages)
    }

    /// Whether programs must not see a path in or near the project, because it differs between
    /// machines: a cache of Python, or one of the system's real folders.
    fn is_hidden(&self, path: &Path) -> bool {
        if !is_of_project(path) {
            return false;
        }
        if path.ends_with(PYTHON_CACHE) && !self.is_installed(path) {
            return true;
        }

        // A folder above the project may be the root, with the real `/proc` and `/etc`.
        let real = self.real_path(path);
        let is_real_etc = real == Path::new("/etc") && path != self.project;
        let is_generated =
            GENERATED.iter().any(|top| real.starts_with(top)) && !real.starts_with("/dev/shm");
        is_real_etc || is_generated
    }
}

/// The old and the new path of the tree that contains `path`, if that tree has moved together with
/// the working directory from `recorded` to `present`.
fn moved_neighbour(path: &Path, recorded: &Path, present: &Path) -> Option<(PathBuf, PathBuf)> {
    // Go up from both directories in step, until the recorded one contains the path.
    let mut pairs = recorded.ancestors().zip(present.ancestors());
    let (old, new) = pairs.find(|(old, _)| path.starts_with(old))?;
    let rest = path.strip_prefix(old).ok()?;
    let top = rest.iter().next()?;

    // The caller maps the working directory as a whole, unless it is the root. A tree beside it can
    // have moved only with a common ancestor other than the root.
    let is_root = old.parent().is_none();
    let may_move = if old == recorded { is_root } else { !is_root && old != new };
    let to = new.join(top);
    let is_plain = !to.is_symlink() && !GENERATED.iter().any(|generated| to.starts_with(generated));
    (may_move && is_plain && exists(&new.join(rest))).then(|| (old.join(top), to))
}

/// Whether a path leads into [`PROJECT`], or into one of its neighbours.
pub(super) fn is_of_project(path: &Path) -> bool {
    path.starts_with("/_")
}

fn exists(real: &Path) -> bool {
    machine::look_up(real) != RealFile::Absent
}

/// Replaces the longest prefix of a path that has a replacement.
fn translate<'a>(
    path: &Path,
    prefixes: impl Iterator<Item = (&'a PathBuf, &'a PathBuf)>,
) -> PathBuf {
    let matches = prefixes.filter_map(|(from, to)| Some((to, path.strip_prefix(from).ok()?)));
    let best = matches.min_by_key(|(_, rest)| rest.as_os_str().len());
    best.map_or_else(|| path.to_owned(), |(to, rest)| to.iter().chain(rest).collect())
}
