//! All access of programs to the real machine's files, working directory and `PATH`.
//!
//! During a run, each lookup and each listing is remembered. So all nodes see the same files, and
//! a failure can be recorded with them. The answers come through a `View`, which makes this machine
//! look like any other one, and in a replay like the recorded one.
//!
//! All kernels of a run are on one thread, which holds this state. Outside [`with_inputs`],
//! programs see the machine as it is. Paths are those that programs see, unless they are *real*.

mod cache;
mod dependencies;
mod machine;
mod search_path;
mod view;
mod watch;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use elara_base::system::inputs::{
    Fingerprint, ListedName, ReadInputs, RecordedFile, RecordedInputs,
};
use nix::libc;

pub use self::cache::cached;
pub(crate) use self::dependencies::note_placement_seen;
pub use self::dependencies::was_placement_seen;
pub(crate) use self::machine::RealFile;
pub use self::machine::own_inputs;
use self::view::{Restoration, View};
pub use self::watch::InputWatch;

/// The greatest number of symlinks in the resolution of one path.
pub(crate) const LINKS_MAX: u32 = 40;

/// The permissions of a directory whose real ones do not show, such as a mount point.
pub(crate) const DIRECTORY_MODE: u32 = 0o755;

thread_local!(static CURRENT: RefCell<Option<RunInputs>> = const { RefCell::new(None) });

/// All that the programs of a run have seen of the real machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunInputs {
    view: Arc<View>,
    restoration: Restoration,
    files: BTreeMap<OsString, RealFile>,
    listings: BTreeMap<OsString, Vec<ListedName>>,
}

/// Executes `run`, whose programs see the `recorded` machine as far as possible, or else this one.
/// The real `folder`, which may be relative, is their [`directory`].
pub fn with_inputs<T>(
    recorded: Option<&RecordedInputs>,
    folder: &Path,
    run: impl FnOnce() -> T,
) -> (T, RunInputs) {
    with_view(View::pinned(recorded.cloned().unwrap_or_else(own_inputs), folder), run)
}

/// Executes `run`, whose programs see the machine through `view`. Also returns all that they saw.
fn with_view<T>(view: View, run: impl FnOnce() -> T) -> (T, RunInputs) {
    /// Puts the earlier state back, also after a panic.
    struct RestoreOnDrop(Option<RunInputs>);
    impl Drop for RestoreOnDrop {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }

    let inputs = RunInputs {
        restoration: view.restoration(),
        view: Arc::new(view),
        files: BTreeMap::new(),
        listings: BTreeMap::new(),
    };
    let _restore = RestoreOnDrop(CURRENT.replace(Some(inputs)));
    let result = run();
    (result, CURRENT.take().expect("it was set above"))
}

/// Calls `action` with the inputs of the current run. `None` outside a run.
fn in_run<T>(action: impl FnOnce(&mut RunInputs) -> T) -> Option<T> {
    CURRENT.with_borrow_mut(|current| current.as_mut().map(action))
}

impl ReadInputs for RunInputs {
    fn record(&self) -> Option<RecordedInputs> {
        let mut files = BTreeMap::new();
        for (path, file) in &self.files {
            files.insert(path, file.record(&self.view.real_path(path.as_ref())));
        }
        // The record of a directory that was listed also has its names.
        for (path, names) in &self.listings {
            let mode = match self.files.get(path) {
                Some(&RealFile::Directory { mode }) => mode,
                _ => DIRECTORY_MODE,
            };
            files.insert(path, RecordedFile::Directory { mode, names: Some(names.clone()) });
        }

        let files =
            files.into_iter().filter_map(|(path, file)| Some((path.to_str()?.to_owned(), file)));
        Some(RecordedInputs {
            directory: self.view.directory.to_str().filter(|path| !path.is_empty())?.to_owned(),
            search_path: self.view.search_path.clone(),
            files: files.collect(),
        })
    }

    fn fingerprint(&self) -> Fingerprint {
        let installed = self.files.iter().filter_map(|(path, file)| {
            let path = path.to_str().filter(|path| indicates_version(path, file))?;
            let checksum = machine::checksum(&self.view.real_path(path.as_ref()))?;
            Some((path.to_owned(), format!("{checksum:08x}")))
        });
        let search_path = self.view.visible_search_path().map(|path| ("PATH".to_owned(), path));
        Fingerprint(installed.chain(search_path).collect())
    }

    fn changes(&self) -> Vec<String> {
        self.view.changes(&self.files)
    }
}

impl RunInputs {
    /// The inputs of the current run so far.
    #[must_use]
    pub fn so_far() -> Option<Self> {
        in_run(|run| run.clone())
    }

    /// Adds these inputs to those of the current run, which reuses work that depended on them.
    /// Returns false, and adds nothing, if that run has another view of the machine.
    #[must_use]
    pub fn try_reuse(&self) -> bool {
        let add = |run: &mut Self| {
            let is_same = run.view == self.view;
            if is_same {
                // The record now applies only where it has applied in both runs.
                run.restoration = run.restoration.min(self.restoration);
                run.files.extend(self.files.clone());
                run.listings.extend(self.listings.clone());
            }
            is_same
        };
        in_run(add).unwrap_or(false)
    }

    fn look_up(&mut self, path: &Path) -> RealFile {
        if let Some(known) = self.files.get(path.as_os_str()) {
            return known.clone();
        }
        let file = self.view.look_up(path, &mut self.restoration);
        self.files.insert(path.into(), file.clone());
        file
    }

    fn list(&mut self, path: &Path) -> Vec<ListedName> {
        let list = || self.view.list(path, self.restoration);
        self.listings.entry(path.into()).or_insert_with(list).clone()
    }
}

/// Whether a file belongs to an installed package, and is likely to change with its version.
fn indicates_version(path: &str, file: &RealFile) -> bool {
    let RealFile::Regular { mode, .. } = file else { return false };

    let in_python_package =
        path.rsplit_once("-packages/").and_then(|(_, rest)| rest.split_once('/'));
    let is_library = in_python_package.is_some_and(|(_, rest)| rest == "__init__.py")
        || [".so", ".jar", "/package.json"].iter().any(|ending| path.ends_with(ending))
        || (path.contains(".so.") && !path.starts_with("/etc/"));
    let is_executable = mode & libc::S_IXUSR != 0;
    (is_library || is_executable) && !view::is_of_project(path.as_ref())
}

/// For a link in `/_path`, the folder of links that programs have on their `PATH`: the path at
/// which the user's shell would have found the program. `None` for any other path.
///
/// If several folders have the program, it may be a *shim*: a wrapper that searches the `PATH` for
/// the next program of its name. Its `environment` then gets a `PATH` with the real folders.
pub(crate) fn follow_program_link(link: &Path, environment: &mut [Vec<u8>]) -> Option<PathBuf> {
    let view = in_run(|run| Arc::clone(&run.view))?;
    let program = view.link_target(link)?;
    // The whole `PATH` of the user, in the order in which a record has it.
    let pinned = view.search_path.as_ref()?;
    let name = link.file_name()?;

    let has_program = |folder: &&str| view.real_path(&Path::new(folder).join(name)).is_file();
    if let Some(new) = search_path::for_shim(pinned, has_program)
        && let Some(variable) =
            environment.iter_mut().find(|variable| variable.starts_with(b"PATH="))
    {
        let old = search_path::visible(pinned);
        *variable = String::from_utf8_lossy(variable).replacen(&old, &new, 1).into_bytes();
    }
    Some(program)
}

/// The file at an absolute path that leads through no symbolic link.
pub(crate) fn look_up(path: &Path) -> RealFile {
    let file = in_run(|run| run.look_up(path)).unwrap_or_else(|| machine::look_up(path));
    dependencies::note_look_up(path, &file);
    file
}

pub(crate) fn list(directory: &Path) -> Vec<ListedName> {
    let names = in_run(|run| run.list(directory)).unwrap_or_else(|| machine::list(directory));
    dependencies::note_listing(directory, &names);
    names
}

/// The real path of the file at an absolute path that leads through no symbolic link.
#[must_use]
pub fn real_path(path: &Path) -> PathBuf {
    in_run(|run| run.view.real_path(path)).unwrap_or_else(|| path.to_owned())
}

/// The path by which programs have reached a real file.
pub(crate) fn visible_path(real: &Path) -> PathBuf {
    let seen = |run: &mut RunInputs| {
        run.view.visible_paths(real).find(|path| run.files.contains_key(path.as_os_str()))
    };
    in_run(seen).flatten().unwrap_or_else(|| real.to_owned())
}

/// The directory from which the relative paths of commands start.
#[must_use]
pub fn directory() -> PathBuf {
    in_run(|run| run.view.project.clone()).unwrap_or_else(machine::directory)
}

/// The `PATH` of programs.
#[must_use]
pub fn search_path() -> Option<String> {
    in_run(|run| run.view.visible_search_path()).unwrap_or_else(machine::search_path)
}

/// Like [`Path::canonicalize`], in the tree that programs see.
#[must_use]
pub fn resolve(path: &Path) -> Option<PathBuf> {
    /// Follows `path` from the directory `at`. `None` if a file is absent, a name is too long, or
    /// there are too many links.
    fn walk(mut at: PathBuf, path: &Path, links_left: &mut u32) -> Option<PathBuf> {
        for component in path.components() {
            match component {
                Component::RootDir | Component::Prefix(_) => at = "/".into(),
                Component::CurDir => {}
                Component::ParentDir => _ = at.pop(),
                Component::Normal(name) if name.len() > crate::files::NAME_MAX => return None,
                Component::Normal(name) => match look_up(&at.join(name)) {
                    RealFile::Absent => return None,
                    RealFile::Link(target) => {
                        *links_left = links_left.checked_sub(1)?;
                        at = walk(at, &target, links_left)?;
                    }
                    RealFile::Directory { .. } | RealFile::Regular { .. } => at.push(name),
                },
            }
        }
        Some(at)
    }

    let mut links_left = LINKS_MAX;
    walk(directory(), path, &mut links_left)
}
