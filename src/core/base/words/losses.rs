//! The wording of the losses of a power failure, and of the paths on a disk.
//!
//! A clause gives the state of a file ("is empty") only if no other loss can make that untrue.
//! Otherwise it only names the loss.
//!
//! A *change* is an unsynced creation, rename, removal, resize or the like. A *tail* is all
//! unsynced data of a file from some offset on. A file's `durable_len` is its length without its
//! unsynced writes, and `first_written` is the lowest offset that they have set.

use std::ops::Range;

use crate::node::layout::{OUTSIDE, unescape};
use crate::node::unsynced::{
    ChangeKind, Loss, LostPart, PendingChange, PendingFile, SECTOR, Unsynced,
};
use crate::primitives::sorted::{SortedSet, sort_by_key};
use crate::trace::Fact;
use crate::words::{count_of, with_thousands_separators};

/// The sentence of an event names no more than this many losses.
const NAMED_MAX: usize = 3;

/// A path of the disk as its program sees it: `%root/var/x` is `/var/x`.
#[must_use]
pub fn shown_path(path: &str) -> String {
    let path = match path.strip_prefix(OUTSIDE) {
        Some("") => "/",
        Some(absolute) if absolute.starts_with('/') => absolute,
        _ => path,
    };

    // Bytes that cannot be printed stay escaped.
    let text = unescape(path).and_then(|bytes| String::from_utf8(bytes).ok());
    text.filter(|text| !text.contains(char::is_control)).unwrap_or_else(|| path.to_owned())
}

/// A loss and its reason: "db/12.sst is empty: its 4,096 bytes were not synced". It is true if this
/// is the only listed loss; for several, use [`loss_clauses`].
#[must_use]
pub fn loss_clause(unsynced: &Unsynced, loss: &Loss) -> String {
    // Only a clause about data depends on other losses, and a loss of data implies no others.
    EffectiveLosses { unsynced, losses: std::slice::from_ref(loss) }.clause(loss).with_reason()
}

/// The [effective](Unsynced::effective) losses of a list as clauses, without duplicates. One loss
/// of each kind comes first, the most harmful kind at the top. The other losses follow.
#[must_use]
pub fn loss_clauses(unsynced: &Unsynced, listed: &[Loss]) -> Vec<String> {
    EffectiveLosses { unsynced, losses: &unsynced.effective(listed) }
        .clauses(&|_| true, Clause::with_reason)
}

/// The amount that a [`Fact::DiskLost`] has lost, as a predicate: "loses 2 sectors that it had not
/// synced".
#[must_use]
pub fn lost_amount(fact: &Fact) -> Option<String> {
    let &Fact::DiskLost { lost, torn, changes, was_reported_durable, .. } = fact else {
        return None;
    };

    let sectors = count_of(lost + torn, "sector");
    let changed = count_of(changes, "change");
    Some(match (lost + torn, changes) {
        _ if was_reported_durable => "loses data that its disk had reported as synced".into(),
        (0, 0) => "loses nothing".into(),
        (_, 0) => format!("loses {sectors} that it had not synced"),
        (0, _) => format!("loses {changed} that it had not synced"),
        _ => format!("loses {sectors} and {changed} that it had not synced"),
    })
}

/// Describes each thing that a power failure ([`Fact::DiskLost`]) has lost, as [`loss_clauses`]
/// does: "log is empty: its 9 bytes were not synced". The list is empty unless a trace was kept.
#[must_use]
pub fn lost_parts(fact: &Fact) -> Vec<String> {
    lost_parts_if(fact, &|_, _| true)
}

/// Like [`lost_parts`], but only for the losses that `is_wanted` accepts.
#[must_use]
pub fn lost_parts_if(fact: &Fact, is_wanted: &dyn Fn(&Unsynced, &Loss) -> bool) -> Vec<String> {
    let Fact::DiskLost { details, was_reported_durable, .. } = fact else { return Vec::new() };
    let Some(details) = details.get() else { return Vec::new() };
    let lost = EffectiveLosses { unsynced: &details.unsynced, losses: &details.losses };

    // After a lying sync, "it was not synced" may be untrue.
    let format: fn(Clause) -> String =
        if *was_reported_durable { |clause| clause.effect } else { Clause::with_reason };
    lost.clauses(&|loss| is_wanted(lost.unsynced, loss), format)
}

/// Describes a power failure ([`Fact::DiskLost`]) by its amount and its first few losses: "loses 1
/// sector that it had not synced; log is empty: ...".
pub(super) fn lost_predicate(fact: &Fact) -> String {
    let mut parts = lost_parts(fact);
    if parts.len() > NAMED_MAX {
        parts.truncate(NAMED_MAX);
        parts.push("more is lost".into());
    }
    lost_amount(fact).into_iter().chain(parts).collect::<Vec<_>>().join("; ")
}

/// A loss in words, such as "log is empty", and its reason, such as "it was not synced".
struct Clause {
    effect: String,
    reason: String,
}

impl Clause {
    fn new(effect: String, reason: &str) -> Self {
        Self { effect, reason: reason.to_owned() }
    }

    fn with_reason(self) -> String {
        format!("{}: {}", self.effect, self.reason)
    }
}

/// All effective losses of one power failure.
struct EffectiveLosses<'a> {
    unsynced: &'a Unsynced,
    losses: &'a [Loss],
}

impl EffectiveLosses<'_> {
    /// The wanted losses in the order of [`loss_clauses`], each formatted by `text`.
    fn clauses(
        &self,
        is_wanted: &dyn Fn(&Loss) -> bool,
        text: fn(Clause) -> String,
    ) -> Vec<String> {
        let mut losses: Vec<&Loss> = self.losses.iter().filter(|loss| is_wanted(loss)).collect();
        sort_by_key(&mut losses, |loss| harm_rank(loss));

        // A sentence names only the first few, so one frequent kind must not hide the other kinds.
        let kinds = losses.chunk_by(|one, other| harm_rank(one) == harm_rank(other));
        let first_of_each = kinds.clone().map(|kind| &kind[0]);
        let others = kinds.flat_map(|kind| &kind[1..]);

        let mut seen = SortedSet::new();
        let clauses = first_of_each.chain(others).map(|loss| text(self.clause(loss)));
        clauses.filter(|clause| seen.insert(clause.clone())).collect()
    }

    /// Describes one loss: by the state in which it leaves its file, if that is certain.
    fn clause(&self, loss: &Loss) -> Clause {
        if let Some(change) = self.unsynced.change_of(loss) {
            return Clause::new(self.change_effect(change), change_reason(change));
        }
        let Some(file) = self.unsynced.file_of(loss) else {
            return Clause::new(format!("`{loss}` loses nothing"), "no such thing was unsynced");
        };

        // A `back` above 0 means that the file no longer has this path.
        let former = if file.back > 0 { "the former " } else { "" };
        let name = format!("{former}{}", shown_path(&file.path));
        let state = match &loss.part {
            _ if !self.keeps_path_and_length(file) => None,
            LostPart::Tail(from) => lost_tail(file, &name, *from),
            LostPart::Bytes(bytes) => self.lost_bytes(file, &name, bytes),
            LostPart::Change(_) => unreachable!("a file loses data"),
        };
        state.unwrap_or_else(|| lost_writes(file, &name, &loss.part))
    }

    /// Names a lost change: "the rename of a to b is lost".
    fn change_effect(&self, change: &PendingChange) -> String {
        let path = shown_path(&change.path);
        let other = shown_path(change.new_path.as_deref().unwrap_or(""));

        match (change.kind, change.lengths) {
            (ChangeKind::MakeDirectory, _) if self.loses_whole_directory(change) => {
                format!("the directory {path} is lost, with all that is in it")
            }
            (ChangeKind::MakeDirectory, _) => {
                format!("the creation of the directory {path} is lost")
            }
            (ChangeKind::Create, _) => format!("the creation of {path} is lost"),
            (ChangeKind::Link, _) => format!("the link {path} is lost"),
            (ChangeKind::Rename, _) => format!("the rename of {path} to {other} is lost"),
            (ChangeKind::Exchange, _) => format!("the exchange of {path} and {other} is lost"),
            (ChangeKind::Remove, _) => format!("the removal of {path} is lost"),
            (ChangeKind::Attribute(kind), _) => {
                format!("the change of {} of {path} is lost", kind.noun())
            }
            (ChangeKind::Resize, None) => format!("the new length of {path} is lost"),
            (ChangeKind::Resize, Some((old, new))) => {
                let noun = if new < old { "truncation" } else { "extension" };
                format!("the {noun} of {path} to {} is lost", count_of(new, "byte"))
            }
        }
    }

    /// Whether a directory is certainly gone if its creation is lost: no rename may have moved it,
    /// and no other directory with its path may take its place.
    fn loses_whole_directory(&self, creation: &PendingChange) -> bool {
        let changes = &self.unsynced.changes;
        let is_renamed = changes.iter().any(|change| {
            change.new_path.is_some()
                && (change.inode == creation.inode || change.kind == ChangeKind::Exchange)
        });
        let has_predecessor = changes
            .iter()
            .any(|change| change.path == creation.path && change.call < creation.call);

        // A `back` of 0 means that this is the latest creation with this path.
        creation.back == 0 && !is_renamed && !has_predecessor
    }

    /// Whether the file has its path and its `durable_len` after the failure: no lost change
    /// concerns it or its directories. It must also still have had that path, which a `back` of 0
    /// shows.
    fn keeps_path_and_length(&self, file: &PendingFile) -> bool {
        let concerns_file = |change: &PendingChange| {
            let below = file.path.strip_prefix(change.new_path.as_ref().unwrap_or(&change.path));
            let is_on_path = below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
            let is_attribute = matches!(change.kind, ChangeKind::Attribute(_));
            !is_attribute && (change.inode == file.inode || is_on_path)
        };

        let mut lost_changes = self.losses.iter().filter_map(|loss| self.unsynced.change_of(loss));
        file.back == 0 && !lost_changes.any(concerns_file)
    }

    /// The state of a file that loses these bytes: a torn sector, old content, or zeros. `None` if
    /// a lost tail overlaps them, or if they are partly old content and partly zeros.
    fn lost_bytes(&self, file: &PendingFile, name: &str, bytes: &Range<u64>) -> Option<Clause> {
        let start = bytes.start;
        let end = bytes.end.min(file.len);
        let mut others = self.losses.iter().filter(|loss| file.is_named_by(loss));
        if others.any(|loss| matches!(loss.part, LostPart::Tail(from) if from < end)) {
            return None;
        }

        // A sector is torn if the loss begins inside it, in the middle of a write, and ends with
        // the sector or the file. Otherwise, lost bytes below `durable_len` keep their old content,
        // and lost bytes that were appended read as zeros.
        let sector = start / SECTOR * SECTOR;
        let is_end_of_write = start == file.durable_len || file.lengths.contains(&start);
        let appended = start.max(file.durable_len)..end;
        let is_torn = start > sector.max(file.first_written) && !is_end_of_write;

        Some(if is_torn && end == file.len.min(sector + SECTOR) {
            let offset = with_thousands_separators(sector);
            let effect = format!(
                "the sector of {name} at offset {offset} is torn after {}",
                count_of(start - sector, "byte")
            );
            Clause::new(effect, "it was not synced")
        } else if end <= file.durable_len {
            Clause::new(
                format!("{name} keeps its old content in {}", bytes_at(&(start..end))),
                "the new one was not synced",
            )
        } else if appended == (0..file.len) {
            Clause::new(format!("{name} has only zeros"), &all_unsynced(file))
        } else if start.max(file.first_written) >= file.durable_len {
            Clause::new(
                format!("{name} has zeros in {}", bytes_at(&appended)),
                "the data were not synced",
            )
        } else {
            return None;
        })
    }
}

/// Names the missing sync that would have made a change durable.
fn change_reason(change: &PendingChange) -> &'static str {
    let directory =
        |path: &str| shown_path(path).rsplit_once('/').map(|(parent, _)| parent.to_owned());
    let crosses_directories =
        directory(&change.path) != change.new_path.as_deref().and_then(directory);

    match change.kind {
        ChangeKind::Resize => "the file was not synced",
        ChangeKind::Attribute(_) => "its inode was not synced",
        ChangeKind::Rename if crosses_directories => "its new directory was not synced",
        ChangeKind::Exchange if crosses_directories => "their directories were not synced",
        ChangeKind::Exchange => "their directory was not synced",
        _ if change.is_directory => "its parent was not synced",
        _ => "its directory was not synced",
    }
}

/// Names the lost writes to a file, and says nothing about the state in which that leaves it.
fn lost_writes(file: &PendingFile, name: &str, part: &LostPart) -> Clause {
    let range = match part {
        LostPart::Tail(from @ 1..) => {
            format!(" from offset {} on", with_thousands_separators(*from))
        }
        LostPart::Bytes(bytes) => {
            // The first dirty sector may begin with bytes that are durable.
            let mut lost = bytes.start..bytes.end.min(file.len);
            if file.first_written < lost.end {
                lost.start = lost.start.max(file.first_written);
            }
            format!(", in {},", bytes_at(&lost))
        }
        _ => String::new(),
    };
    Clause::new(format!("the last writes to {name}{range} are lost"), "they were not synced")
}

/// The rank of a kind of loss, so that reports name the most harmful first; that one has rank 0.
/// Lost data rank higher if their file still has its name (`back == 0`).
const fn harm_rank(loss: &Loss) -> u8 {
    match loss.part {
        LostPart::Change(ChangeKind::MakeDirectory) => 0,
        LostPart::Change(ChangeKind::Rename | ChangeKind::Exchange) => 1,
        LostPart::Change(ChangeKind::Create | ChangeKind::Link) => 2,
        LostPart::Tail(0) if loss.back == 0 => 3,
        // A reader of a log stops at the first hole.
        LostPart::Bytes(ref bytes) if loss.back == 0 && bytes.start % SECTOR == 0 => 4,
        LostPart::Tail(_) if loss.back == 0 => 5,
        LostPart::Bytes(_) if loss.back == 0 => 6,
        LostPart::Change(ChangeKind::Resize) => 7,
        LostPart::Change(ChangeKind::Remove) => 8,
        LostPart::Tail(_) | LostPart::Bytes(_) => 9,
        LostPart::Change(ChangeKind::Attribute(_)) => 10,
    }
}

/// Describes a file whose unsynced writes from offset `from` on are lost: "log loses its last 9
/// bytes". `None` if the file gets no shorter, or if one of these writes has overwritten durable
/// data.
fn lost_tail(file: &PendingFile, name: &str, from: u64) -> Option<Clause> {
    let kept = from.max(file.durable_len);
    let overwritten = from.max(file.first_written)..file.durable_len;
    if kept >= file.len || file.loses(&LostPart::Bytes(overwritten)) {
        return None;
    }

    Some(match (kept, file.len - kept) {
        (0, _) => Clause::new(format!("{name} is empty"), &all_unsynced(file)),
        (_, 1) => Clause::new(format!("{name} loses its last byte"), "it was not synced"),
        (_, lost) => Clause::new(
            format!("{name} loses its last {}", count_of(lost, "byte")),
            "they were not synced",
        ),
    })
}

/// The reason why a file loses all its content: "its 4,096 bytes were not synced".
fn all_unsynced(file: &PendingFile) -> String {
    let verb = if file.len == 1 { "was" } else { "were" };
    format!("its {} {verb} not synced", count_of(file.len, "byte"))
}

/// A range of a file in words: "512 bytes at offset 1,024".
fn bytes_at(bytes: &Range<u64>) -> String {
    let count = count_of(bytes.end.saturating_sub(bytes.start), "byte");
    format!("{count} at offset {}", with_thousands_separators(bytes.start))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::unsynced::FileSystem;

    /// `log` had 1,000 bytes, and has 3,000; its first sector is overwritten too. `%root/new` was
    /// created, filled and renamed.
    fn unsynced() -> Unsynced {
        let change = |call, kind, path: &str, new_path: Option<&str>| PendingChange {
            call,
            kind,
            path: path.into(),
            new_path: new_path.map(Into::into),
            back: 0,
            inode: if kind == ChangeKind::MakeDirectory { 3 } else { 2 },
            is_directory: kind == ChangeKind::MakeDirectory,
            lengths: None,
        };

        let file = |inode, path: &str, durable_len, len| {
            let dirty = std::iter::once(0..len).collect();
            PendingFile {
                inode,
                path: path.into(),
                back: 0,
                dirty,
                durable_len,
                len,
                lengths: Vec::new(),
                growths: Vec::new(),
                first_written: 0,
            }
        };

        Unsynced {
            file_system: FileSystem::Posix,
            changes: vec![
                change(1, ChangeKind::Create, "%root/new", None),
                change(3, ChangeKind::Rename, "%root/new", Some("%root/100%25")),
                change(4, ChangeKind::MakeDirectory, "data", None),
            ],
            files: vec![file(1, "log", 1_000, 3_000), file(2, "%root/100%25", 0, 4_096)],
        }
    }

    #[test]
    fn each_loss_has_its_clause() {
        for (loss, expected) in [
            (
                "rename %root/new",
                "the rename of /new to /100% is lost: its directory was not synced",
            ),
            (
                "make-directory data",
                "the directory data is lost, with all that is in it: its parent was not synced",
            ),
            ("writes %root/100%25", "/100% is empty: its 4,096 bytes were not synced"),
            ("bytes:0..4096 %root/100%25", "/100% has only zeros: its 4,096 bytes were not synced"),
            ("writes log", "the last writes to log are lost: they were not synced"),
            ("tail:1000 log", "log loses its last 2,000 bytes: they were not synced"),
            (
                "bytes:1000..2048 log",
                "log has zeros in 1,048 bytes at offset 1,000: the data were not synced",
            ),
            (
                "bytes:0..512 log",
                "log keeps its old content in 512 bytes at offset 0: the new one was not synced",
            ),
            (
                "bytes:1030..1536 log",
                "the sector of log at offset 1,024 is torn after 6 bytes: it was not synced",
            ),
        ] {
            assert_eq!(loss_clause(&unsynced(), &loss.parse().unwrap()), expected);
        }
    }

    #[test]
    fn a_file_whose_rename_is_lost_too_is_not_called_empty() {
        let losses = ["writes %root/100%25", "rename %root/new"].map(|loss| loss.parse().unwrap());
        let expected = [
            "the rename of /new to /100% is lost: its directory was not synced",
            "the last writes to /100% are lost: they were not synced",
        ];
        assert_eq!(loss_clauses(&unsynced(), &losses), expected);
    }
}
