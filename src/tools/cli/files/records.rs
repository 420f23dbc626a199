//! Saves recorded failures under the names that elara chooses.
//!
//! Nobody has asked for such a file to be replaced, and it may have the user's edits or another
//! failure. So a record that differs from `NAME.json` becomes `NAME-2.json`, and so on. A record
//! that is there already is not written again.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crc32c::crc32c;
use elara_base::primitives::sorted::SortedMap;
use elara_explore::records;

use crate::Failure;
use crate::files::cannot_write;

/// The records that this process has created. It may replace only those, until they are edited.
#[derive(Default)]
pub struct Records {
    /// The CRC of each.
    created: Mutex<SortedMap<PathBuf, u32>>,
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
        let (path, is_new) =
            records::save(wanted, json).map_err(|error| cannot_write(wanted, &error))?;

        let crc = crc32c(json.as_bytes());
        let is_own = |draft: &Path| {
            let written = created.get(draft);
            written.is_some_and(|&old| fs::read(draft).is_ok_and(|bytes| crc32c(&bytes) == old))
        };
        match draft.filter(|draft| *draft != path && is_own(draft)) {
            Some(draft) if is_new => {
                fs::rename(&path, draft).map_err(|error| cannot_write(draft, &error))?;
                created.insert(draft.to_owned(), crc);
                return Ok(draft.to_owned());
            }
            Some(draft) => {
                // A draft that stays does no harm.
                let _ = fs::remove_file(draft);
                created.remove(draft);
            }
            None if is_new => _ = created.insert(path.clone(), crc),
            None => {}
        }
        Ok(path)
    }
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

    #[test]
    fn an_edited_draft_stays() {
        let folder = TempDir::new().unwrap();
        let records = Records::default();
        let wanted = folder.child("a.json");
        for draft in ["first", "second"] {
            assert_eq!(records.save(&wanted, draft, Some(&wanted)).unwrap(), wanted);
        }

        fs::write(&wanted, "mine").unwrap();
        assert_eq!(records.save(&wanted, "last", Some(&wanted)).unwrap(), folder.child("a-2.json"));
        assert_eq!(fs::read_to_string(&wanted).unwrap(), "mine");
    }
}
