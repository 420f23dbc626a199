//! The key `inputs` of a recorded failure. Each file takes one line, so that two records can be
//! compared with `diff`.

use std::fmt::Write;

use elara_base::primitives::sorted::SortedMap;
use elara_base::system::inputs::{ListedKind, ListedName, RecordedFile, RecordedInputs};

use crate::codec::{Codec, TEXT};
use crate::entries::read_pairs;
use crate::error::Problem;
use crate::json::JsonEntry;
use crate::keys::{Keys, Object};
use crate::schema;
use crate::systems::ShellCommand;
use crate::values::text;

const HINT: &str = "elara writes `inputs`; remove that key to run with the files as they are here";

/// The largest mode of a recorded file: all permissions, and the sticky bit.
const MODE_MAX: u32 = 0o1777;

const OWNER_MAY_EXECUTE: u32 = 0o100;

impl ShellCommand {
    /// Presents the working directory and the `PATH` of a recorded failure as commands that the
    /// user must accept before a replay, because they decide which program a command starts.
    #[must_use]
    pub fn of_inputs(inputs: &RecordedInputs) -> [Self; 2] {
        let path =
            inputs.search_path.as_deref().map_or("no PATH".into(), |path| format!("PATH={path}"));
        [
            Self { option: "inputs.directory", text: inputs.directory.clone() },
            Self { option: "inputs.path", text: path },
        ]
    }
}

impl Object for RecordedInputs {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object(
            "the inputs",
            "The real machine, as the programs of a recorded failure saw it.",
        );
        keys.key("directory", "the working directory of elara")
            .required(&mut self.directory, DIRECTORY);
        keys.key("path", "their variable PATH").omit_none(&mut self.search_path, TEXT);
        keys.key("files", "the paths that they looked up, and what they found")
            .required(&mut self.files, FILES);
    }
}

const DIRECTORY: Codec<String> = Codec {
    read: |json, _| match text(json)? {
        path if is_plain_path(path) => Ok(path.to_owned()),
        _ => Err(Problem::expected(json, "an absolute path without `.`, `..` or an empty part")
            .hint(HINT)),
    },
    ..TEXT
};

const FILES: Codec<SortedMap<String, RecordedFile>> = Codec::new(
    || schema::map(None, &schema::text()),
    |json, _| {
        let read = |entry: &JsonEntry| match parse(text(&entry.value)?) {
            Some(file) if is_plain_path(&entry.key) => Ok(file),
            _ => Err(Problem::at_id(entry.id, "this is not the record of a file").hint(HINT)),
        };
        Ok(read_pairs(json, "paths with their files", read)?.into_iter().collect())
    },
    |files, _| files.iter().map(|(path, file)| (path.clone(), format(file))).collect(),
);

/// Whether a path is absolute, and has no `.`, `..` or empty part.
fn is_plain_path(path: &str) -> bool {
    let has_names = |names: &str| names.split('/').all(|name| is_name(name.as_bytes()));
    path == "/" || path.strip_prefix('/').is_some_and(has_names)
}

/// Whether an entry of a directory can have this name.
fn is_name(name: &[u8]) -> bool {
    !matches!(name, b"" | b"." | b"..")
        && name.len() <= 255
        && !name.iter().any(|byte| b"/\0".contains(byte))
}

/// The default permissions of this kind of file. The record of a file states only other ones.
fn usual_mode(kind: &str) -> u32 {
    if kind == "file" { 0o644 } else { 0o755 }
}

/// Writes the record of a file as one line, such as `file(600) crc32c=00000001 mtime=0`.
fn format(file: &RecordedFile) -> String {
    let head = |kind: &str, mode: u32| {
        if mode == usual_mode(kind) { kind.to_owned() } else { format!("{kind}({mode:o})") }
    };

    match file {
        RecordedFile::Absent => "absent".to_owned(),
        RecordedFile::Directory { mode, names: None } => head("directory", *mode),
        RecordedFile::Directory { mode, names: Some(names) } => {
            let mut words = vec![head("directory", *mode) + ":"];
            words.extend(names.iter().map(format_name));
            words.join(" ")
        }
        RecordedFile::Link(target) => format!("link {target}"),
        RecordedFile::File { checksum, mode, modified } => {
            let kind = if mode & OWNER_MAY_EXECUTE == 0 { "file" } else { "executable" };
            format!("{} crc32c={checksum:08x} mtime={modified}", head(kind, *mode))
        }
    }
}

/// Reads a line that [`format()`] wrote: a kind, perhaps a mode in parentheses, and the details.
fn parse(text: &str) -> Option<RecordedFile> {
    let (head, rest) = text.split_once(' ').unwrap_or((text, ""));
    // A colon after `directory` means that the names of its entries follow.
    let is_listed = head.ends_with(':');
    let head = head.strip_suffix(':').unwrap_or(head);
    let (kind, mode) = match head.strip_suffix(')').and_then(|head| head.split_once('(')) {
        Some((kind, mode)) => {
            (kind, u32::from_str_radix(mode, 8).ok().filter(|&mode| mode <= MODE_MAX)?)
        }
        None => (head, usual_mode(head)),
    };

    Some(match (kind, is_listed, rest) {
        ("absent", false, "") => RecordedFile::Absent,
        ("directory", false, "") => RecordedFile::Directory { mode, names: None },
        ("directory", true, names) => {
            let names = names.split_ascii_whitespace().map(parse_name);
            RecordedFile::Directory { mode, names: Some(names.collect::<Option<_>>()?) }
        }
        ("link", false, target) => RecordedFile::Link(target.to_owned()),
        ("file" | "executable", false, rest) => {
            let (checksum, modified) = rest.strip_prefix("crc32c=")?.split_once(" mtime=")?;
            RecordedFile::File {
                checksum: u32::from_str_radix(checksum, 16).ok()?,
                mode,
                modified: modified.parse::<i64>().ok()?.try_into().ok()?,
            }
        }
        _ => return None,
    })
}

/// Writes an entry of a directory as one word, marked as by `ls -F` and escaped as in a URL. The
/// subdirectory `my data` becomes `my%20data/`.
fn format_name((name, kind): &ListedName) -> String {
    let mut text = String::new();
    for &byte in name {
        if byte.is_ascii_graphic() && !b"%@".contains(&byte) {
            text.push(byte.into());
        } else {
            write!(text, "%{byte:02X}").expect("a string grows");
        }
    }

    text + match kind {
        ListedKind::File => "",
        ListedKind::Directory => "/",
        ListedKind::Link => "@",
    }
}

/// Reads a name that [`format_name`] wrote.
fn parse_name(text: &str) -> Option<ListedName> {
    let (text, kind) = match (text.strip_suffix('/'), text.strip_suffix('@')) {
        (Some(text), _) => (text, ListedKind::Directory),
        (_, Some(text)) => (text, ListedKind::Link),
        _ => (text, ListedKind::File),
    };

    let mut parts = text.split('%');
    let mut name = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        name.push(u8::from_str_radix(code, 16).ok()?);
        name.extend(rest.bytes());
    }

    is_name(&name).then_some((name, kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_file_round_trips_through_text() {
        for text in [
            "absent",
            "directory",
            "directory:",
            "directory: a%20b%FF%40 lib/ python3@",
            "directory(700)",
            "directory(1777): a",
            "file(600) crc32c=00000001 mtime=0",
            "link ../a b",
            "file crc32c=00000001 mtime=0",
            "executable crc32c=ffffffff mtime=1700000000",
        ] {
            assert_eq!(format(&parse(text).expect(text)), text);
        }
    }

    #[test]
    fn names_cannot_lead_out_of_their_directory() {
        for text in ["directory: ../", "directory: a%2Fb", "directory: %0", "file"] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert!(is_plain_path("/a/b") && !is_plain_path("/a/../b") && !is_plain_path("a"));
    }
}
