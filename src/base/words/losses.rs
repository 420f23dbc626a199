//! The words for the losses of a power failure, and for the paths of a disk.
//!
//! A clause gives the state of a file ("is empty") only if no other loss can make that untrue.
//! Otherwise it only names the loss.

use std::ops::Range;

use crate::node::layout::{OUTSIDE, unescape};
use crate::node::unsynced::{
    ChangeKind, Loss, LostPart, PendingChange, PendingFile, SECTOR, Unsynced,
};
use crate::primitives::sorted::SortedSet;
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
    // Only the clause about data depends on other losses, and data take nothing with them.
    Lost { unsynced, losses: std::slice::from_ref(loss) }.clause(loss).with_reason()
}

/// The [effective](Unsynced::effective) losses of a list as clauses, each kind first, by harm, and
/// none twice.
#[must_use]
pub fn loss_clauses(unsynced: &Unsynced, listed: &[Loss]) -> Vec<String> {
    Lost { unsynced, losses: &unsynced.effective(listed) }.clauses(&|_| true, Clause::with_reason)
}

/// The amount that a [`Fact::DiskLost`] has lost, as a predicate: "loses 2 sectors that it had not
/// synced".
#[must_use]
pub fn lost_amount(fact: &Fact) -> Option<String> {
    let &Fact::DiskLost { lost, torn, changes, was_reported_durable, .. } = fact else {
        return None;
    };
    let (sectors, changed) = (count_of(lost + torn, "sector"), count_of(changes, "change"));
    Some(match (lost + torn, changes) {
        _ if was_reported_durable => "loses data that its disk had reported as synced".into(),
        (0, 0) => "loses nothing".into(),
        (_, 0) => format!("loses {sectors} that it had not synced"),
        (0, _) => format!("loses {changed} that it had not synced"),
        _ => format!("loses {sectors} and {changed} that it had not synced"),
    })
}

/// The losses of a [`Fact::DiskLost`] as in [`loss_clauses`]. There are none unless a trace was
/// kept.
#[must_use]
pub fn lost_parts(fact: &Fact) -> Vec<String> {
    lost_parts_if(fact, &|_, _| true)
}

/// Like [`lost_parts`], for the losses that pass a test.
#[must_use]
pub fn lost_parts_if(fact: &Fact, is_wanted: &dyn Fn(&Unsynced, &Loss) -> bool) -> Vec<String> {
    let Fact::DiskLost { details, was_reported_durable, .. } = fact else { return Vec::new() };
    let Some(details) = details.get() else { return Vec::new() };
    let lost = Lost { unsynced: &details.unsynced, losses: &details.losses };
    // After a lying sync, "it was not synced" may be untrue.
    lost.clauses(
        &|loss| is_wanted(lost.unsynced, loss),
        if *was_reported_durable { |clause| clause.effect } else { Clause::with_reason },
    )
}

/// The predicate of a [`Fact::DiskLost`]: the amount, and the first few losses.
pub(super) fn lost_predicate(fact: &Fact) -> String {
    let mut parts = lost_parts(fact);
    if parts.len() > NAMED_MAX {
        parts.truncate(NAMED_MAX);
        parts.push("more is lost".into());
    }
    lost_amount(fact).into_iter().chain(parts).collect::<Vec<_>>().join("; ")
}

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
struct Lost<'a> {
    unsynced: &'a Unsynced,
    losses: &'a [Loss],
}

impl Lost<'_> {
    fn clauses(
        &self,
        is_wanted: &dyn Fn(&Loss) -> bool,
        text: fn(Clause) -> String,
    ) -> Vec<String> {
        let mut losses: Vec<&Loss> = self.losses.iter().filter(|it| is_wanted(it)).collect();
        losses.sort_by_key(|loss| harm_rank(loss));
        // A sentence names only the first few, so one frequent kind must not hide the other kinds.
        let kinds = losses.chunk_by(|one, other| harm_rank(one) == harm_rank(other));
        let losses = kinds.clone().map(|it| &it[0]).chain(kinds.flat_map(|it| &it[1..]));
        let mut said = SortedSet::new();
        let clauses = losses.map(|loss| text(self.clause(loss)));
        clauses.filter(|clause| said.insert(clause.clone())).collect()
    }

    fn clause(&self, loss: &Loss) -> Clause {
        if let Some(change) = self.unsynced.change_of(loss) {
            return self.change(change);
        }
        let Some(file) = self.unsynced.file_of(loss) else {
            return Clause::new(format!("`{loss}` loses nothing"), "no such thing was unsynced");
        };
        let former = if file.back > 0 { "the former " } else { "" };
        let name = format!("{former}{}", shown_path(&file.path));
        let state = match &loss.part {
            _ if !self.is_in_place(file) => None,
            LostPart::Tail(from) => lost_end(file, &name, *from),
            LostPart::Bytes(bytes) => self.lost_bytes(file, &name, bytes),
            LostPart::Change(_) => unreachable!("a file loses data"),
        };
        let place = match &loss.part {
            LostPart::Tail(from @ 1..) => {
                format!(" from offset {} on", with_thousands_separators(*from))
            }
            LostPart::Bytes(bytes) => {
                // The first dirty sector may begin with bytes that are durable.
                let end = bytes.end.min(file.len);
                let start = if file.first_written < end {
                    bytes.start.max(file.first_written)
                } else {
                    bytes.start
                };
                format!(", in {},", bytes_at(&(start..end)))
            }
            _ => String::new(),
        };
        state.unwrap_or_else(|| {
            Clause::new(
                format!("the last writes to {name}{place} are lost"),
                "they were not synced",
            )
        })
    }

    fn change(&self, change: &PendingChange) -> Clause {
        let (path, other) =
            (shown_path(&change.path), shown_path(change.new_path.as_deref().unwrap_or("")));
        let mut changes = self.unsynced.changes.iter();
        let is_renamed = changes.any(|it| {
            it.new_path.is_some() && (it.inode == change.inode || it.kind == ChangeKind::Exchange)
        });
        let directory =
            |path: &str| path.rsplit_once('/').map(|(directory, _)| directory.to_owned());
        let effect = match (change.kind, change.lengths) {
            (ChangeKind::MakeDirectory, _)
                if !is_renamed && change.back == 0 && !self.has_predecessor(change) =>
            {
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
        };
        let reason = match change.kind {
            ChangeKind::Resize => "the file was not synced",
            ChangeKind::Attribute(_) => "its inode was not synced",
            ChangeKind::Rename if directory(&path) != directory(&other) => {
                "its new directory was not synced"
            }
            ChangeKind::Exchange if directory(&path) != directory(&other) => {
                "their directories were not synced"
            }
            ChangeKind::Exchange => "their directory was not synced",
            _ if change.is_directory => "its parent was not synced",
            _ => "its directory was not synced",
        };
        Clause::new(effect, reason)
    }

    /// Whether an earlier directory with this name may come back.
    fn has_predecessor(&self, change: &PendingChange) -> bool {
        self.unsynced.changes.iter().any(|it| it.path == change.path && it.call < change.call)
    }

    /// Whether the file has its path and its `durable_len` after the failure: no lost change
    /// concerns it or its directories.
    fn is_in_place(&self, file: &PendingFile) -> bool {
        let leads_to_it = |path: &str| {
            file.path
                .strip_prefix(path)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let changes = self.losses.iter().filter_map(|loss| self.unsynced.change_of(loss));
        let mut changes = changes.filter(|it| !matches!(it.kind, ChangeKind::Attribute(_)));
        file.back == 0
            && !changes.any(|it| {
                it.inode == file.inode || leads_to_it(it.new_path.as_ref().unwrap_or(&it.path))
            })
    }

    fn lost_bytes(&self, file: &PendingFile, name: &str, bytes: &Range<u64>) -> Option<Clause> {
        let Range { start, end } = bytes.start..bytes.end.min(file.len);
        let mut others = self.losses.iter().filter(|loss| file.is_named_by(loss));
        if others.any(|loss| matches!(loss.part, LostPart::Tail(from) if from < end)) {
            return None;
        }
        let sector = start / SECTOR * SECTOR;
        let is_end_of_write = start == file.durable_len || file.lengths.contains(&start);
        let new = start.max(file.durable_len)..end;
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
        } else if new == (0..file.len) {
            Clause::new(format!("{name} has only zeros"), &all_unsynced(file))
        } else if start.max(file.first_written) >= file.durable_len {
            Clause::new(
                format!("{name} has zeros in {}", bytes_at(&new)),
                "the data were not synced",
            )
        } else {
            return None;
        })
    }
}

/// The rank of a kind of loss: 0 for the most harmful.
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

/// The clause for a file whose writes from this offset on are lost, if they have all appended to
/// it.
fn lost_end(file: &PendingFile, name: &str, from: u64) -> Option<Clause> {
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

fn all_unsynced(file: &PendingFile) -> String {
    format!(
        "its {} {} not synced",
        count_of(file.len, "byte"),
        if file.len == 1 { "was" } else { "were" }
    )
}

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
