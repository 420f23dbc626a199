//! Saves recorded failures under the names that elara chooses.
//!
//! Nobody has asked for such a file to be replaced, and it may have the user's edits or another
//! failure. So a record that differs from `NAME.json` becomes `NAME-2.json`, and so on. A record
//! that is there already is not written again.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use elara_base::primitives::sorted::SortedSet;

use crate::Failure;
use crate::files::{cannot_write, write_atomically};

/// The records that this process has created. It may replace only those.
#[derive(Default)]
pub struct Records {
    created: Mutex<SortedSet<PathBuf>>,
}

impl Records {
    /// Saves a record as `wanted` or under a numbered name, and returns its path. `draft` is the
    /// path of an earlier version of it, which is replaced or removed if this process created it.
    pub fn save(
        &self,
        wanted: &Path,
        json: &str,
        draft: Option<&Path>,
    ) -> Result<PathBuf, Failure> {
        let mut created = self.created.lock().expect("nothing panics with the lock");
        let draft = draft.filter(|draft| created.contains(*draft));

        let mut existing = names(wanted).take_while(|path| path.symlink_metadata().is_ok());
        if let Some(same) = existing.find(|path| has_content(path, json)) {
            if let Some(draft) = draft.filter(|draft| *draft != same) {
                // A draft that stays does no harm.
                let _ = fs::remove_file(draft);
                created.remove(draft);
            }
            return Ok(same);
        }
        if let Some(draft) = draft {
            return write_atomically(draft, json).map(|()| draft.to_owned());
        }

        let path = reserve(wanted)?;
        write_atomically(&path, json).inspect_err(|_| drop(fs::remove_file(&path)))?;
        created.insert(path.clone());
        Ok(path)
    }
}

/// `NAME.json`, `NAME-2.json`, `NAME-3.json` and so on, without end.
fn names(wanted: &Path) -> impl Iterator<Item = PathBuf> {
    let stem = wanted.file_stem().unwrap_or_default().display();
    let numbered =
        (2_u64..).map(move |number| wanted.with_file_name(format!("{stem}-{number}.json")));
    std::iter::once(wanted.to_owned()).chain(numbered)
}

/// Creates an empty file under the first free name, so that no other process takes it too.
fn reserve(wanted: &Path) -> Result<PathBuf, Failure> {
    let create = |path: PathBuf| match File::create_new(&path) {
        Ok(_) => Some(Ok(path)),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => None,
        Err(error) => Some(Err(cannot_write(&path, &error))),
    };
    names(wanted).find_map(create).expect("the names have no end")
}

fn has_content(path: &Path, text: &str) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.len() == text.len() as u64)
        && fs::read(path).is_ok_and(|bytes| bytes == text.as_bytes())
}

#[cfg(test)]
mod tests {
    use temp_dir::TempDir;

    use super::*;

    /// Saves a draft and then its final version, as a new process. Returns the name of the latter.
    fn save_both(folder: &TempDir, draft: &str, last: &str) -> String {
        let records = Records::default();
        let wanted = folder.child("a.json");
        let draft = records.save(&wanted, draft, None).unwrap();
        let path = records.save(&wanted, last, Some(&draft)).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), last);
        path.file_name().unwrap().display().to_string()
    }

    #[test]
    fn a_record_replaces_only_the_draft_of_its_own_process() {
        let folder = TempDir::new().unwrap();
        let count = || fs::read_dir(folder.path()).unwrap().count();

        assert_eq!((save_both(&folder, "whole", "shrunk"), count()), ("a.json".into(), 1));
        assert_eq!((save_both(&folder, "whole", "shrunk"), count()), ("a.json".into(), 1));
        // The draft equals a file that was there before, such as the input.
        assert_eq!((save_both(&folder, "shrunk", "shorter"), count()), ("a-2.json".into(), 2));
        assert_eq!(fs::read_to_string(folder.child("a.json")).unwrap(), "shrunk");
    }
}
