//! Reads files up to a maximal size, and writes files atomically.

mod records;
mod writing;

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read, stdin};
use std::path::Path;

use elara_base::command_line::quoted;
use elara_scenario::{SIZE_MAX, did_you_mean, too_large};

use crate::Failure;
pub use crate::files::records::Records;
pub use crate::files::writing::{
    Destination, StreamedContent, check_writable, create_unnamed, open_stream, stream_atomically,
    write_atomically,
};
use crate::shipped::Shipped;

/// The name for standard input.
pub const STANDARD_INPUT: &str = "-";

/// Reads a scenario: a file, standard input (`-`), or else a shipped scenario or the default
/// scenario of a cluster with this name.
pub fn read_scenario(name: &str, shipped: &Shipped<'_>) -> Result<Vec<u8>, Failure> {
    if name == STANDARD_INPUT {
        return read_within_limit(name, stdin().lock());
    }

    let path = Path::new(name);
    // The name of a cluster is often that of its crate's folder or program too.
    if !path.is_file()
        && let Some(scenario) = shipped.default_scenario(name)
    {
        return Ok(scenario?.to_json().into_bytes());
    }
    if !path.exists() {
        return shipped
            .text(name)
            .map(|text| text.as_bytes().to_vec())
            .ok_or_else(|| Failure::Other(not_found_message(name, shipped)));
    }

    let to_failure = |error| cannot_read(name, &error);
    let metadata = fs::metadata(path).map_err(to_failure)?;
    if metadata.is_dir() {
        return Err(Failure::Other(format!(
            "{name} is a directory; name the scenario files in it"
        )));
    }
    if metadata.len() > SIZE_MAX {
        return Err(too_large(name).into());
    }
    read_within_limit(name, File::open(path).map_err(to_failure)?)
}

/// Reads a scenario of at most `SIZE_MAX` bytes. The size of a pipe or a device is not known in
/// advance, so this reads one byte more to find out whether it is too large.
fn read_within_limit(name: &str, source: impl Read) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    source.take(SIZE_MAX + 1).read_to_end(&mut bytes).map_err(|error| cannot_read(name, &error))?;
    if bytes.len() as u64 > SIZE_MAX { Err(too_large(name).into()) } else { Ok(bytes) }
}

/// Opens a history: a file, or standard input (`-`).
pub fn open_history(name: &str) -> Result<Box<dyn Read>, Failure> {
    if name == STANDARD_INPUT {
        return Ok(Box::new(stdin().lock()));
    }
    // Windows refuses to open a directory, so this check comes first.
    if Path::new(name).is_dir() {
        let message = format!("{name} is a directory; name a history file in it");
        return Err(Failure::Other(message));
    }
    Ok(Box::new(File::open(name).map_err(|error| cannot_read(name, &error))?))
}

/// Reads a text file that elara wrote, and that an editor or a shell may have saved. `None` if it
/// has more than `size_max` bytes.
pub fn read_text(path: &Path, size_max: u64) -> Result<Option<String>, Failure> {
    let read = || {
        let file = File::open(path)?;
        if file.metadata()?.len() > size_max {
            return Ok(None);
        }

        // The size of a pipe is not known in advance.
        let mut limited = file.take(size_max + 1);
        let text = io::read_to_string(elara_scenario::as_utf8(&mut limited));
        if limited.limit() == 0 { Ok(None) } else { text.map(Some) }
    };
    read().map_err(|error| cannot_read(path.display(), &error))
}

pub fn cannot_read(name: impl Display, error: &io::Error) -> Failure {
    Failure::Other(format!("cannot read {name}: {error}"))
}

pub fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::Other(format!("cannot write {}: {error}", path.display()))
}

/// The error for an unknown scenario. It suggests `NAME.json`, or a similar shipped scenario.
fn not_found_message(name: &str, shipped: &Shipped<'_>) -> String {
    let with_ending = format!("{name}.json");
    if Path::new(&with_ending).exists() {
        return format!("there is no file `{name}`; did you mean `{with_ending}`?");
    }

    let known = shipped.scenarios();
    if known.is_empty() {
        return format!("there is no file `{name}`");
    }
    let question = did_you_mean(name, known.iter().map(|(name, _)| name.as_str()));
    let hint = question.unwrap_or_else(|| "`elara list scenarios` shows the shipped ones".into());
    format!("there is no file and no shipped scenario `{name}`; {hint}")
}

/// Checks that files can be written into a folder, which need not exist yet.
pub fn check_folder(path: &Path) -> Result<(), Failure> {
    if path.is_dir() {
        return writing::check_replaceable(&path.join("file"))
            .map_err(|error| cannot_write(path, &error));
    }
    check_absent(path).and_then(|()| check_writable(path))
}

/// Checks that nothing exists at the path of a new file or folder.
pub fn check_absent(path: &Path) -> Result<(), Failure> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    let path_text = path.display();
    let message = format!("{path_text} exists already; choose another name, or remove it first");
    Err(Failure::Other(message))
}

pub fn create_folder(path: &Path) -> Result<(), Failure> {
    fs::create_dir_all(path).map_err(|error| {
        Failure::Other(format!("cannot make the folder {}: {error}", path.display()))
    })
}

/// A path as an argument of a printed command: quoted for a shell, and not like an option.
pub fn argument(path: &str) -> String {
    if path.starts_with('-') && path != STANDARD_INPUT {
        return quoted(&format!("./{path}"));
    }
    quoted(path)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_read_only_up_to_its_limit() {
        let folder = temp_dir::TempDir::new().unwrap();
        let path = folder.child("text");
        fs::write(&path, "four").unwrap();

        assert_eq!(read_text(&path, 4).unwrap().as_deref(), Some("four"));
        assert_eq!(read_text(&path, 3).unwrap(), None);
        assert_eq!(read_text(Path::new("/dev/zero"), 1 << 16).unwrap(), None);
    }
}
