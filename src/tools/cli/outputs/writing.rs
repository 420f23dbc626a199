//! Writes an output with its checksum, in place of nothing but an unedited one of its kind.
//!
//! The file was checked before the work began, but a sweep may take hours. If it has been edited
//! meanwhile, both must survive, so the output gets another name.

use std::fs::File;
use std::path::{Path, PathBuf};

use crate::Failure;
use crate::files::{self, Destination, StreamedContent};
use crate::outputs::checksum::{self, Existing};
use crate::outputs::kind::Kind;

/// Why an output must not replace the file at its path, as a clause; `None` if it may.
pub(super) fn objection(path: &Path, kind: &Kind) -> Result<Option<String>, Failure> {
    if !path.is_file() || Destination::file(path).is_none() {
        return Ok(None);
    }

    let existing = File::open(path).and_then(|file| checksum::examine(file, kind));
    Ok(match existing.map_err(|error| files::cannot_read(path.display(), &error))? {
        Existing::Blank | Existing::Unedited => None,
        Existing::Edited => Some("has been edited since elara wrote it".to_owned()),
        Existing::OtherKind => Some(format!("is not {}", kind.noun())),
        Existing::Unknown => Some("lacks the checksum of an earlier output".to_owned()),
    })
}

/// Checks that nothing is lost if this option or command writes to `path`.
pub fn check_replaced(writer: &str, path: &Path, kind: &Kind) -> Result<(), Failure> {
    let Some(objection) = objection(path, kind)? else { return Ok(()) };
    Err(Failure::Other(format!(
        "{writer} would replace {}, which {objection}; choose another name, or remove it first",
        path.display()
    )))
}

/// Writes an output atomically.
pub fn write(path: &Path, kind: &Kind, content: &str) -> Result<(), Failure> {
    stream(path, kind, &|out| out.write_all(content.as_bytes()))
}

/// Like [`write()`], for a document that is written in pieces.
pub fn stream(path: &Path, kind: &Kind, content: StreamedContent<'_>) -> Result<(), Failure> {
    replace(path, kind, &|out| checksum::write(out, kind, kind.syntax(path), content))
}

/// Like [`stream`], for a document that has its checksum already.
pub(super) fn replace(
    path: &Path,
    kind: &Kind,
    with_checksum: StreamedContent<'_>,
) -> Result<(), Failure> {
    if objection(path, kind)?.is_none() {
        return files::stream_atomically(path, with_checksum);
    }

    for number in 1_u64.. {
        let mut other = path.as_os_str().to_owned();
        other.push(format!(".{}-{number}", std::process::id()));
        let other = PathBuf::from(other);
        // `shrink` writes many versions, which all get the same name.
        if objection(&other, kind)?.is_none() {
            files::stream_atomically(&other, with_checksum)?;
            return Err(Failure::Other(format!(
                "{} has changed while this command ran, so the output is in {}",
                path.display(),
                other.display()
            )));
        }
    }
    unreachable!("a folder has fewer files")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use temp_dir::TempDir;

    use super::*;

    #[test]
    fn an_edit_during_the_work_is_kept_and_so_is_the_output() {
        let folder = TempDir::new().unwrap();
        let path = folder.child("a.html");
        write(&path, &Kind::Page, "first\n").unwrap();
        fs::write(&path, "mine").unwrap();

        for version in ["second\n", "third\n"] {
            let message = write(&path, &Kind::Page, version).unwrap_err().to_string();
            let (_, other) = message.split_once("the output is in ").unwrap();
            assert!(fs::read_to_string(other).unwrap().starts_with(version));
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), "mine");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
