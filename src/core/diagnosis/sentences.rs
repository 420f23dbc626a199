//! The words of a finding. Each sentence rests on an experiment of the diagnosis.

use elara_base::node::unsynced::{Loss, LostPart, SyncTarget, Unsynced};
use elara_base::words::losses::{loss_clause, loss_clauses, shown_path};
use elara_base::words::{count_of, join_list};

use crate::finding::{Likeness, Mistake, ShownOperation};
use crate::operation::{DiskOperation, DiskOperationKind, directory_name, is_separator, masked};
use crate::subject::Complaint;

/// The number of losses that an explanation names.
pub const LOSSES_MAX: usize = 3;

/// The number of the last operations before a power failure that a finding lists, and the most that
/// it lists in all.
const LAST_OPERATIONS: usize = 8;
const SHOWN_OPERATIONS_MAX: usize = 24;

const TORN_WRITE: &str = "Broken rule: a write is not atomic, and no fsync makes it so. The \
    recovery must accept a part of it, or it must go to a place that is not in use yet.";
const EARLY_ACKNOWLEDGEMENT: &str = "Broken rule: acknowledge only what is done.";
const AFTER_ERROR: &str =
    "Broken rule: the state after an error, and after its handling, must be recoverable.";
const NOT_ATOMIC: &str = "Broken rule: the state after every operation must be recoverable.";
const FAILED_SYNC: &str = "Broken rule: a failed fsync drops the unsynced data, and a later fsync \
    does not bring them back. Stop, or write them again.";
const FAILED_DIRECTORY_SYNC: &str =
    "Broken rule: after a failed fsync of a directory, its changes are not durable.";
const FAILED_CLOSE: &str = "Broken rule: a close can fail, as on NFS, and drop the unsynced data. \
                            Check its result, or call fsync before it.";
const FAILED_CHANGE: &str =
    "Broken rule: a change of a name or a length can fail, and has then not happened.";
const SHORT_WRITE: &str =
    "Broken rule: a write may take only a part of its bytes, without an error. Write the rest.";
const FAILED_WRITE: &str =
    "Broken rule: a write that fails may have written any part of its bytes, or none.";

/// A sync that fixes a failure.
pub(crate) struct ProvedSync {
    pub target: SyncTarget,
    /// The path of its file or directory at that time.
    pub path: String,
    /// The index of the operation before which it belongs: the last one, or the rename of its file.
    pub before: usize,
}

/// The results of a diagnosis.
pub(crate) struct Evidence<'a> {
    pub name: String,
    pub mistake: Mistake,
    /// The operations before the power failure. Before the last one, the same losses are harmless.
    pub operations: &'a [DiskOperation],
    pub unsynced: &'a Unsynced,
    pub losses: &'a [Loss],
    pub missing: Option<ProvedSync>,
    /// The next operation after which the recovery passes without losses.
    pub passes_again: Option<&'a DiskOperation>,
    /// Whether the process was killed, while the machine kept its power.
    pub is_kill: bool,
}

/// The index of the last write between the final acknowledgements and the one before them.
pub(crate) fn acknowledged_write(operations: &[DiskOperation]) -> Option<usize> {
    let backwards = operations.iter().enumerate().rev();
    let mut operations = backwards
        .skip_while(|(_, operation)| operation.is_acknowledgement())
        .take_while(|(_, operation)| !operation.is_acknowledgement());
    operations
        .find(|(_, operation)| operation.kind == DiskOperationKind::Write)
        .map(|(index, _)| index)
}

impl Evidence<'_> {
    /// The indices of the operations in the explanation, in order.
    pub fn named_operations(&self) -> Vec<usize> {
        let mut operations = Vec::new();
        for loss in self.losses.iter().take(LOSSES_MAX) {
            operations.extend(self.origins(loss).last().copied());
        }
        operations.extend(self.failed_operation());
        operations.extend(self.operations.len().checked_sub(1));
        operations.extend(self.missing.as_ref().map(|sync| sync.before));
        operations
            .extend(self.operations.iter().position(|operation| operation.short_at.is_some()));

        // Also name a sync of the same file that missed the data, or the reader would doubt the
        // rest.
        let first = operations.iter().min().copied().unwrap_or(0);
        let is_futile = |&index: &usize| {
            let operation = &self.operations[index];
            operation.kind == DiskOperationKind::Sync
                && (!operation.bytes.is_empty() || self.operations[first].error.is_some())
                && operation.inode == self.operations[first].inode
        };
        operations.extend((first..self.operations.len()).rfind(is_futile));

        if self.mistake == Mistake::NotRecovered
            && let Some(write) = acknowledged_write(self.operations)
        {
            operations.push(write);
            operations.extend(self.sync_of(write));
        }

        operations.sort_unstable();
        operations.dedup();
        operations
    }

    /// The index of the first sync of the whole file after the write with this index.
    fn sync_of(&self, write: usize) -> Option<usize> {
        (write..self.operations.len()).find(|&index| {
            let operation = &self.operations[index];
            operation.kind == DiskOperationKind::Sync
                && operation.bytes.is_empty()
                && operation.inode == self.operations[write].inode
        })
    }

    /// The operations of the explanation, and the latest of those that are lost or directly before
    /// the power failure.
    pub fn shown_operations(&self) -> Vec<ShownOperation> {
        let count = self.operations.len();
        let losses = self.unsynced.effective(self.losses);
        let lost: Vec<usize> =
            losses.iter().flat_map(|loss| self.origins_before(loss, count)).collect();

        let is_near = |index: &usize| index + LAST_OPERATIONS >= count || lost.contains(index);
        let mut shown: Vec<usize> =
            (0..count).rev().filter(is_near).take(SHOWN_OPERATIONS_MAX).collect();
        shown.extend(self.named_operations());
        shown.sort_unstable();
        shown.dedup();

        let operation = |index: usize| ShownOperation {
            number: index + 1,
            clause: self.operations[index].clause(),
            is_lost: lost.contains(&index),
            follows_missing_sync: self.missing.as_ref().is_some_and(|sync| sync.before == index),
        };
        shown.into_iter().map(operation).collect()
    }

    /// The operation that relies on the lost data.
    fn relying_operation(&self) -> Option<&DiskOperation> {
        self.missing
            .as_ref()
            .map_or(self.operations.last(), |sync| self.operations.get(sync.before))
    }

    /// The failed operations that may have done the harm. A full disk fails many, so those on the
    /// file of the harmful operation are preferred.
    fn failed_operations(&self) -> Vec<&DiskOperation> {
        let failed = self.operations.iter().filter(|operation| operation.error.is_some());
        let is_on_file = |operation: &&DiskOperation| {
            self.operations.last().is_some_and(|last| last.path == operation.path)
        };
        let (own, others): (Vec<_>, Vec<_>) = failed.partition(is_on_file);
        if own.is_empty() { others } else { own }
    }

    /// The last failed attempt at the first of those operations.
    fn failed_operation(&self) -> Option<usize> {
        let first = *self.failed_operations().first()?;
        self.operations
            .iter()
            .rposition(|operation| operation.error.is_some() && operation.repeats(first))
    }

    /// The operations whose effect a loss undoes. If a sync is missing, only writes before it
    /// count.
    fn origins(&self, loss: &Loss) -> Vec<usize> {
        let end = self.missing.as_ref().map_or(self.operations.len(), |sync| sync.before);
        self.origins_before(loss, end)
    }

    /// The operations whose effect a loss undoes, in order; of writes, only those before the index
    /// `end`.
    fn origins_before(&self, loss: &Loss, end: usize) -> Vec<usize> {
        if let Some(change) = self.unsynced.change_of(loss) {
            return self
                .operations
                .iter()
                .position(|operation| operation.call == change.call)
                .into_iter()
                .collect();
        }
        let Some(file) = self.unsynced.file_of(loss) else { return Vec::new() };
        let Some(lost) = loss.part.bytes() else { return Vec::new() };

        // Walk back through the operations on this file. Once a lost write is found, a sync of the
        // whole file or a change of it ends the search.
        let mut writes = Vec::new();
        let operations = self.operations[..end].iter().enumerate().rev();
        for (index, operation) in
            operations.filter(|(_, operation)| operation.inode == Some(file.inode))
        {
            let bytes = operation.bytes.start.max(lost.start)..operation.bytes.end.min(lost.end);
            match operation.kind {
                DiskOperationKind::Write if file.loses(&LostPart::Bytes(bytes)) => {
                    writes.push(index);
                }
                DiskOperationKind::Write => {}
                DiskOperationKind::Sync if writes.is_empty() || !operation.bytes.is_empty() => {}
                _ if writes.is_empty() => {}
                _ => break,
            }
        }

        writes.reverse();
        writes
    }

    /// The clause of an operation. The last of several lost writes to a file stands for all of
    /// them.
    fn clause(&self, index: usize) -> String {
        let operation = &self.operations[index];
        let mut origins = self.losses.iter().take(LOSSES_MAX).map(|loss| self.origins(loss));
        match origins.find(|writes| writes.len() > 1 && writes.last() == Some(&index)) {
            Some(writes) if self.mistake != Mistake::TornWrite && operation.error.is_none() => {
                let ranges = writes.iter().map(|&write| &self.operations[write].bytes);
                let size = count_of(ranges.map(|bytes| bytes.end - bytes.start).sum(), "byte");
                let count = count_of(writes.len() as u64, "write");
                format!("wrote {size} to {} in {count}", shown_path(&operation.path))
            }
            _ => operation.clause(),
        }
    }

    /// An entry for the operations that matter, if there are any, and one for the crash and its
    /// outcome.
    pub fn explanation(&self) -> Vec<String> {
        let Some(last) = self.operations.last() else {
            return vec!["Power failed before the first operation.".to_owned()];
        };

        let named = self.named_operations();
        let mut clauses: Vec<String> = named.iter().map(|&index| self.clause(index)).collect();
        let final_clause = clauses.pop().expect("the last operation is named");
        let actions = match clauses.len() {
            0 => final_clause,
            _ => format!("{}, and {final_clause}", clauses.join(", ")),
        };

        // For a missing sync, name the later disk call that survived the loss.
        let is_call = |operation: &&DiskOperation| !operation.is_acknowledgement();
        let is_intact = |operation: &DiskOperation| {
            !self.losses.iter().any(|loss| operation.is_hit_by(loss, self.unsynced))
        };
        let last_call = if last.is_acknowledgement() {
            self.relying_operation().filter(is_call)
        } else {
            Some(last)
        };
        let survivor = last_call.filter(|operation| self.missing.is_some() && is_intact(operation));

        let follows_error = matches!(self.mistake, Mistake::IgnoredError | Mistake::AfterError);
        let outcome = match (self.lost(), survivor) {
            (None, _) if follows_error => {
                ". That lost nothing; only the error has done harm".to_owned()
            }
            (None, _) => ". Nothing was lost, as if the process had been killed".to_owned(),
            (Some(lost), Some(operation)) if operation.kind == DiskOperationKind::Write => {
                format!(". The last write survived, but {lost}")
            }
            (Some(lost), Some(operation)) => {
                format!(". The {} survived, but {lost}", operation.noun())
            }
            (Some(lost), None) => format!(", and {lost}"),
        };

        // The data that a failed sync or close drops may stay in the cache until power fails.
        let is_seen_at_once = |operation: &DiskOperation| {
            operation.error.is_none()
                || matches!(operation.kind, DiskOperationKind::Write | DiskOperationKind::Change(_))
        };
        let end = if follows_error
            && self.losses.is_empty()
            && self.operations.iter().all(is_seen_at_once)
        {
            "The check ran on the files as they were then.".into()
        } else if self.is_kill {
            "It was killed.".into()
        } else {
            format!("Power failed{outcome}.")
        };
        vec![format!("{} {actions}.", self.name), end]
    }

    /// The losses as a clause; `None` if there are none.
    fn lost(&self) -> Option<String> {
        // The one loss that matters comes first, then those that the file system takes with it.
        let mut clauses = match self.losses {
            [loss] => vec![loss_clause(self.unsynced, loss)],
            losses => loss_clauses(self.unsynced, losses).into_iter().take(LOSSES_MAX).collect(),
        };

        let others = self.unsynced.effective(self.losses).len().saturating_sub(clauses.len());
        if others > 0 {
            let verb = if others == 1 { "is" } else { "are" };
            clauses.push(format!("{} {verb} lost too", count_of(others as u64, "other change")));
        }
        (!clauses.is_empty()).then(|| clauses.join("; "))
    }

    pub fn conclusion(&self) -> String {
        let noun = self.operations.last().map_or("operation", DiskOperation::noun);
        match (self.mistake, &self.missing) {
            (Mistake::MissingSync, Some(ProvedSync { target, path, before })) => {
                let target = match target {
                    SyncTarget::File(_) => shown_path(path),
                    SyncTarget::Directory(_) => directory_name(path),
                };
                let is_last = before + 1 == self.operations.len();
                let last_noun = noun;
                let noun = self.operations[*before].noun();
                if noun == "write" && self.operations[*before].path != *path {
                    let write = self.operations[*before].description();
                    return format!("Missing fsync of {target} before the {write}.");
                }

                let which = match noun {
                    "write" => "the last",
                    _ if !is_last && noun == last_noun => "its",
                    _ => "that",
                };
                format!("Missing fsync of {target} before {which} {noun}.")
            }
            (Mistake::IgnoredError, _) => self.ignored_error(),
            (Mistake::AfterError, _) => AFTER_ERROR.to_owned(),
            (Mistake::NotRecovered, _) => self.not_recovered(),
            (Mistake::TornWrite, _) => TORN_WRITE.to_owned(),
            (Mistake::EarlyAcknowledgement, _) => format!(
                "{EARLY_ACKNOWLEDGEMENT} The check does not find it{}, so no fsync helps.",
                self.until()
            ),
            (Mistake::NotAtomic, _) => {
                format!("{NOT_ATOMIC} This one is not{}, and no fsync helps.", self.until())
            }
            (Mistake::MissingSync | Mistake::NoLoss | Mistake::Unexplained, _) => format!(
                "An fsync before that {noun} does not make the failure go, so its cause is not \
                 known."
            ),
        }
    }

    fn not_recovered(&self) -> String {
        let done = acknowledged_write(self.operations).map(|write| {
            let how = if self.sync_of(write).is_some() { "made and synced" } else { "made" };
            format!(
                "The {} was {how} before the acknowledgement. ",
                self.operations[write].description()
            )
        });
        let done = done.unwrap_or_default();
        let until = self.until();
        format!(
            "{done}The recovery does not find what was acknowledged{until}, and no fsync helps."
        )
    }

    /// The operation that ends the failure, such as " until the write to log"; empty if none is
    /// known.
    fn until(&self) -> String {
        let Some(operation) = self.passes_again.map(DiskOperation::description) else {
            return String::new();
        };
        let is_alike = self.operations.last().is_some_and(|last| last.description() == operation);
        format!(" until {} {operation}", if is_alike { "a later" } else { "the" })
    }

    /// The rule that the subject has broken by ignoring an error.
    fn ignored_error(&self) -> String {
        let failed =
            &self.operations[self.failed_operation().expect("the mistake follows an error")];
        let is_unrelated =
            |other: &&DiskOperation| other.path != failed.path && other.kind != failed.kind;

        let rule = match failed.kind {
            // No experiment tells which of these errors matters.
            _ if self.failed_operations().iter().any(is_unrelated) => AFTER_ERROR,
            DiskOperationKind::Sync => FAILED_SYNC,
            DiskOperationKind::SyncDirectory => FAILED_DIRECTORY_SYNC,
            DiskOperationKind::Close => FAILED_CLOSE,
            DiskOperationKind::Change(_) => FAILED_CHANGE,
            _ if failed.short_at.is_some() => SHORT_WRITE,
            _ => FAILED_WRITE,
        };
        rule.to_owned()
    }

    pub fn likeness(&self, complaint: &Complaint) -> Likeness {
        let named: Vec<&DiskOperation> =
            self.named_operations().iter().map(|&index| &self.operations[index]).collect();
        let paths = named
            .iter()
            .flat_map(|operation| [&operation.path].into_iter().chain(&operation.new_path));
        let paths: Vec<String> = paths.map(|path| shown_path(path)).collect();

        // The symptom leaves out the words that occur in those paths.
        let is_name =
            |word: &str| paths.iter().any(|path| path.split(is_separator).any(|part| part == word));
        let kind = complaint.kind();
        let words = kind.split(is_separator).filter(|word| !word.is_empty() && !is_name(word));

        // The shape names each file by the position of the first operation on it.
        let role = |operation: &&DiskOperation| {
            let file = named.iter().take_while(|other| other.path != operation.path).count();
            format!("{} {file}", operation.noun())
        };
        Likeness {
            file: paths.first().filter(|path| !path.is_empty()).cloned(),
            shape: named.iter().map(role).collect::<Vec<_>>().join(", "),
            symptom: words.collect::<Vec<_>>().join(" "),
            stacks: Vec::new(),
        }
    }

    pub fn signature(&self) -> String {
        let last = self.relying_operation().map_or_else(String::new, DiskOperation::signature);
        let lost =
            || join_list(self.losses.iter().take(1).map(|loss| masked(&loss.path)).collect());

        match (self.mistake, &self.missing) {
            (Mistake::MissingSync, Some(ProvedSync { target: SyncTarget::File(_), path, .. })) => {
                format!("sync of {} before {last}", masked(path))
            }
            (Mistake::MissingSync, _) => {
                format!("sync of the directory of {} before {last}", lost())
            }
            (Mistake::IgnoredError | Mistake::AfterError, _) => {
                let failed =
                    self.failed_operation().map(|index| self.operations[index].signature());
                format!("failed {}", failed.unwrap_or_default())
            }
            (Mistake::TornWrite, _) => format!("torn {last}"),
            (Mistake::EarlyAcknowledgement, _) => format!("early {last}"),
            (Mistake::NotRecovered, _) => format!("unrecovered {last}"),
            (Mistake::NotAtomic, _) => format!("state after {last}"),
            (Mistake::NoLoss | Mistake::Unexplained, _) => {
                format!("loss of {} after {last}", lost())
            }
        }
    }
}
