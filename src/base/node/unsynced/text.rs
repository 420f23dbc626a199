//! A loss as text, for scenarios and command lines: a word, a space, and the path.
//!
//! ```text
//!   rename count.new        also create, make-directory, link, exchange, remove, resize,
//!                           mode, times, xattr
//!   rename~1 count.new      not the latest such change, but the one before it
//!   writes db/12.sst        all its unsynced writes
//!   tail:4096 log           those from this offset on
//!   bytes:512..1024 log     these bytes; the file keeps its length
//! ```

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::node::unsynced::{AttributeKind, ChangeKind, Loss, LostPart};

/// The word for each kind of change in the text of a loss.
const CHANGES: [(ChangeKind, &str); 10] = [
    (ChangeKind::Create, "create"),
    (ChangeKind::MakeDirectory, "make-directory"),
    (ChangeKind::Link, "link"),
    (ChangeKind::Rename, "rename"),
    (ChangeKind::Exchange, "exchange"),
    (ChangeKind::Remove, "remove"),
    (ChangeKind::Resize, "resize"),
    (ChangeKind::Attribute(AttributeKind::Mode), "mode"),
    (ChangeKind::Attribute(AttributeKind::Times), "times"),
    (ChangeKind::Attribute(AttributeKind::Extended), "xattr"),
];

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.part {
            LostPart::Change(kind) => {
                let (_, word) =
                    CHANGES.iter().find(|(other, _)| other == kind).expect("each has a word");
                f.write_str(word)?;
            }
            LostPart::Tail(0) => f.write_str("writes")?,
            LostPart::Tail(from) => write!(f, "tail:{from}")?,
            LostPart::Bytes(bytes) => write!(f, "bytes:{bytes:?}")?,
        }

        if self.back > 0 {
            write!(f, "~{}", self.back)?;
        }
        write!(f, " {}", self.path)
    }
}

impl FromStr for Loss {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_loss(text).ok_or_else(|| {
            let changes = CHANGES.map(|(_, word)| word).join(", ");
            format!(
                "a loss is a word and a path, such as `rename count.new`; the words are {changes}, \
                 writes, tail:FROM and bytes:FROM..TO"
            )
        })
    }
}

fn parse_loss(text: &str) -> Option<Loss> {
    let (word, path) = text.split_once(' ').filter(|(_, path)| !path.is_empty())?;
    let (word, back) = word.split_once('~').unwrap_or((word, "0"));

    let part = match word.split_once(':') {
        None if word == "writes" => LostPart::Tail(0),
        None => LostPart::Change(CHANGES.iter().find(|(_, other)| *other == word)?.0),
        Some(("tail", from)) => LostPart::Tail(from.parse().ok()?),
        Some(("bytes", range)) => {
            let (from, to) = range.split_once("..")?;
            let bytes = from.parse().ok()?..to.parse().ok()?;
            if bytes.is_empty() {
                return None;
            }
            LostPart::Bytes(bytes)
        }
        Some(_) => return None,
    };
    Some(Loss { path: path.to_owned(), back: back.parse().ok()?, part })
}

impl Serialize for Loss {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Loss {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_written_as_it_is_read_and_nonsense_is_refused() {
        for text in ["rename a b~1", "resize~2 a", "writes a", "tail:7~1 a/b", "bytes:1..2 a"] {
            assert_eq!(text.parse::<Loss>().map(|loss| loss.to_string()).as_deref(), Ok(text));
        }
        for text in ["", "rename", "rename ", "move a", "tail: a", "bytes:2..2 a", "writes~ a"] {
            assert!(text.parse::<Loss>().is_err(), "{text}");
        }
    }
}
