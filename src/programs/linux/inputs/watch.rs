//! Notices a real file that changes during or between several runs. Only what a program has looked
//! at counts: a file, the absence of one, or the names in a directory.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use crate::inputs::view::View;
use crate::inputs::{RunInputs, machine, with_view};

/// The real files as they were when one of several runs first saw them.
#[derive(Debug, Default)]
pub struct InputWatch(Mutex<Option<RunInputs>>);

impl InputWatch {
    /// Executes `run`. Also returns a file that its programs have seen, and that was different in
    /// an earlier run, or is different now.
    pub fn run<T>(&self, run: impl FnOnce() -> T) -> (T, Option<PathBuf>) {
        let (result, seen) = with_view(View::of_this_machine(), run);
        let changed = seen.changed_file().or_else(|| {
            let mut first = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            first.get_or_insert_with(|| seen.clone()).add(seen)
        });
        (result, changed)
    }
}

impl RunInputs {
    /// A file that is no longer as it was seen. Its content may have been read after the change.
    fn changed_file(&self) -> Option<PathBuf> {
        let mut files = self.files.iter();
        let (path, _) = files.find(|(path, file)| machine::look_up(path.as_ref()) != **file)?;
        Some(path.into())
    }

    /// Adds the inputs of another run. Stops at the first file about which the two disagree, and
    /// returns its path.
    fn add(&mut self, other: Self) -> Option<PathBuf> {
        // The `PATH` leaves out most folders that do not exist. So a difference means that a folder
        // was created or removed.
        let [ours, theirs] = [&self.view, &other.view].map(|view| {
            view.search_path.iter().flat_map(|path| path.split(':')).collect::<Vec<_>>()
        });
        if let Some(folder) = only_in_one(&ours, &theirs) {
            return Some(folder.into());
        }

        if let Some((path, _)) = merge(&mut self.files, other.files) {
            return Some(path.into());
        }

        // If a directory's listings differ, name the entry that only one of them has.
        let (directory, names) = merge(&mut self.listings, other.listings)?;
        let (name, _) = only_in_one(&self.listings[&directory], &names)?;
        Some(PathBuf::from(directory).join(&*String::from_utf8_lossy(name)))
    }
}

/// Adds the `new` entries. Stops at the first one that is known with another value, and returns it.
fn merge<T: PartialEq>(
    known: &mut BTreeMap<OsString, T>,
    new: BTreeMap<OsString, T>,
) -> Option<(OsString, T)> {
    for (path, value) in new {
        match known.get(&path) {
            None => _ = known.insert(path, value),
            Some(old) if *old != value => return Some((path, value)),
            Some(_) => {}
        }
    }
    None
}

fn only_in_one<'a, T: PartialEq>(one: &'a [T], other: &'a [T]) -> Option<&'a T> {
    let only_in_first = one.iter().find(|item| !other.contains(item));
    only_in_first.or_else(|| other.iter().find(|item| !one.contains(item)))
}
