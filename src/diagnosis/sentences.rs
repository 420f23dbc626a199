//! The words of a finding. Each sentence rests on an experiment of the diagnosis.

use elara_base::node::unsynced::{Loss, LostPart, SyncTarget, Unsynced};
use elara_base::words::losses::{loss_clause, loss_clauses, shown_path};
use elara_base::words::{count_of, join_list};

use crate::finding::{Likeness, Mistake, ShownStep};
use crate::step::{DiskStep, DiskStepKind, directory_name, is_separator, masked};
use crate::subject::Complaint;

/// The number of losses that an explanation names.
pub const LOSSES_MAX: usize = 3;

/// The number of the last steps before a power failure that a finding lists, and the most that it
/// lists in all.
const LAST_STEPS: usize = 8;
const SHOWN_STEPS_MAX: usize = 24;

const TORN_WRITE: &str = "Broken rule: a write is not atomic, and no fsync makes it so. The \
    recovery must accept a part of it, or it must go to a place that is not in use yet.";
const EARLY_ACKNOWLEDGEMENT: &str = "Broken rule: acknowledge only what is done.";
const AFTER_ERROR: &str =
    "Broken rule: the state after an error, and after its handling, must be recoverable.";
const NOT_ATOMIC: &str = "Broken rule: the state after every step must be recoverable.";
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
    /// The index of the step before which it belongs: the last one, or the rename of its file.
    pub before: usize,
}

/// The results of a diagnosis.
pub(crate) struct Evidence<'a> {
    pub name: String,
    pub mistake: Mistake,
    /// The steps before the power failure. Before the last one, the same losses are harmless.
    pub steps: &'a [DiskStep],
    pub unsynced: &'a Unsynced,
    pub losses: &'a [Loss],
    pub missing: Option<ProvedSync>,
    /// The next step after which the recovery passes without losses.
    pub passes_again: Option<&'a DiskStep>,
    /// Whether the process was killed, while the machine kept its power.
    pub is_kill: bool,
}

/// The index of the last write between the final acknowledgements and the one before them.
pub(crate) fn acknowledged_write(steps: &[DiskStep]) -> Option<usize> {
    let backwards = steps.iter().enumerate().rev();
    let mut operations = backwards
        .skip_while(|(_, step)| step.is_acknowledgement())
        .take_while(|(_, step)| !step.is_acknowledgement());
    operations.find(|(_, step)| step.kind == DiskStepKind::Write).map(|(index, _)| index)
}

impl Evidence<'_> {
    /// The indices of the steps in the explanation, in order.
    pub fn named_steps(&self) -> Vec<usize> {
        let mut steps = Vec::new();
        for loss in self.losses.iter().take(LOSSES_MAX) {
            steps.extend(self.origins(loss).last().copied());
        }
        steps.extend(self.failed_step());
        steps.extend(self.steps.len().checked_sub(1));
        steps.extend(self.missing.as_ref().map(|sync| sync.before));
        steps.extend(self.steps.iter().position(|step| step.short_at.is_some()));

        // Also name a sync of the same file that missed the data, or the reader would doubt the
        // rest.
        let first = steps.iter().min().copied().unwrap_or(0);
        let is_futile = |&index: &usize| {
            let step = &self.steps[index];
            step.kind == DiskStepKind::Sync
                && (!step.bytes.is_empty() || self.steps[first].error.is_some())
                && step.inode == self.steps[first].inode
        };
        steps.extend((first..self.steps.len()).rfind(is_futile));

        if self.mistake == Mistake::NotRecovered
            && let Some(write) = acknowledged_write(self.steps)
        {
            steps.push(write);
            steps.extend(self.sync_of(write));
        }

        steps.sort_unstable();
        steps.dedup();
        steps
    }

    /// The index of the first sync of the whole file after the write with this index.
    fn sync_of(&self, write: usize) -> Option<usize> {
        (write..self.steps.len()).find(|&index| {
            let step = &self.steps[index];
            step.kind == DiskStepKind::Sync
                && step.bytes.is_empty()
                && step.inode == self.steps[write].inode
        })
    }

    /// The steps of the explanation, and the latest of those that are lost or directly before the
    /// power failure.
    pub fn shown_steps(&self) -> Vec<ShownStep> {
        let count = self.steps.len();
        let losses = self.unsynced.effective(self.losses);
        let lost: Vec<usize> =
            losses.iter().flat_map(|loss| self.origins_before(loss, count)).collect();

        let is_near = |index: &usize| index + LAST_STEPS >= count || lost.contains(index);
        let mut shown: Vec<usize> =
            (0..count).rev().filter(is_near).take(SHOWN_STEPS_MAX).collect();
        shown.extend(self.named_steps());
        shown.sort_unstable();
        shown.dedup();

        let step = |index: usize| ShownStep {
            number: index + 1,
            clause: self.steps[index].clause(),
            is_lost: lost.contains(&index),
            follows_missing_sync: self.missing.as_ref().is_some_and(|sync| sync.before == index),
        };
        shown.into_iter().map(step).collect()
    }

    /// The step that relies on the lost data.
    fn relying_step(&self) -> Option<&DiskStep> {
        self.missing.as_ref().map_or(self.steps.last(), |sync| self.steps.get(sync.before))
    }

    /// The failed steps that may have done the harm. A full disk fails many, so those on the file
    /// of the harmful step are preferred.
    fn failed_steps(&self) -> Vec<&DiskStep> {
        let failed = self.steps.iter().filter(|step| step.error.is_some());
        let is_on_file =
            |step: &&DiskStep| self.steps.last().is_some_and(|last| last.path == step.path);
        let (own, others): (Vec<_>, Vec<_>) = failed.partition(is_on_file);
        if own.is_empty() { others } else { own }
    }

    /// The last failed attempt at the first of those steps.
    fn failed_step(&self) -> Option<usize> {
        let first = *self.failed_steps().first()?;
        self.steps.iter().rposition(|step| step.error.is_some() && step.repeats(first))
    }

    /// The steps whose effect a loss undoes. If a sync is missing, only writes before it count.
    fn origins(&self, loss: &Loss) -> Vec<usize> {
        let end = self.missing.as_ref().map_or(self.steps.len(), |sync| sync.before);
        self.origins_before(loss, end)
    }

    /// The steps whose effect a loss undoes, in order; of writes, only those before the index
    /// `end`.
    fn origins_before(&self, loss: &Loss, end: usize) -> Vec<usize> {
        if let Some(change) = self.unsynced.change_of(loss) {
            return self
                .steps
                .iter()
                .position(|step| step.call == change.call)
                .into_iter()
                .collect();
        }
        let Some(file) = self.unsynced.file_of(loss) else { return Vec::new() };
        let Some(lost) = loss.part.bytes() else { return Vec::new() };

        // Walk back through the steps on this file. Once a lost write is found, a sync of the whole
        // file or a change of it ends the search.
        let mut writes = Vec::new();
        let steps = self.steps[..end].iter().enumerate().rev();
        for (index, step) in steps.filter(|(_, step)| step.inode == Some(file.inode)) {
            let bytes = step.bytes.start.max(lost.start)..step.bytes.end.min(lost.end);
            match step.kind {
                DiskStepKind::Write if file.loses(&LostPart::Bytes(bytes)) => writes.push(index),
                DiskStepKind::Write => {}
                DiskStepKind::Sync if writes.is_empty() || !step.bytes.is_empty() => {}
                _ if writes.is_empty() => {}
                _ => break,
            }
        }

        writes.reverse();
        writes
    }

    /// The clause of a step. The last of several lost writes to a file stands for all of them.
    fn clause(&self, index: usize) -> String {
        let step = &self.steps[index];
        let mut origins = self.losses.iter().take(LOSSES_MAX).map(|loss| self.origins(loss));
        match origins.find(|writes| writes.len() > 1 && writes.last() == Some(&index)) {
            Some(writes) if self.mistake != Mistake::TornWrite && step.error.is_none() => {
                let ranges = writes.iter().map(|&write| &self.steps[write].bytes);
                let size = count_of(ranges.map(|bytes| bytes.end - bytes.start).sum(), "byte");
                let count = count_of(writes.len() as u64, "write");
                format!("wrote {size} to {} in {count}", shown_path(&step.path))
            }
            _ => step.clause(),
        }
    }

    /// An entry for the steps that matter, if there are any, and one for the crash and its outcome.
    pub fn explanation(&self) -> Vec<String> {
        let Some(last) = self.steps.last() else {
            return vec!["Power failed before the first step.".to_owned()];
        };

        let named = self.named_steps();
        let mut clauses: Vec<String> = named.iter().map(|&index| self.clause(index)).collect();
        let final_clause = clauses.pop().expect("the last step is named");
        let actions = match clauses.len() {
            0 => final_clause,
            _ => format!("{}, and {final_clause}", clauses.join(", ")),
        };

        // For a missing sync, name the later disk call that survived the loss.
        let is_call = |step: &&DiskStep| !step.is_acknowledgement();
        let is_intact =
            |step: &DiskStep| !self.losses.iter().any(|loss| step.is_hit_by(loss, self.unsynced));
        let last_call = if last.is_acknowledgement() {
            self.relying_step().filter(is_call)
        } else {
            Some(last)
        };
        let survivor = last_call.filter(|step| self.missing.is_some() && is_intact(step));

        let follows_error = matches!(self.mistake, Mistake::IgnoredError | Mistake::AfterError);
        let outcome = match (self.lost(), survivor) {
            (None, _) if follows_error => {
                ". That lost nothing; only the error has done harm".to_owned()
            }
            (None, _) => ". Nothing was lost, as if the process had been killed".to_owned(),
            (Some(lost), Some(step)) if step.kind == DiskStepKind::Write => {
                format!(". The last write survived, but {lost}")
            }
            (Some(lost), Some(step)) => format!(". The {} survived, but {lost}", step.noun()),
            (Some(lost), None) => format!(", and {lost}"),
        };

        // The data that a failed sync or close drops may stay in the cache until power fails.
        let is_seen_at_once = |step: &DiskStep| {
            step.error.is_none()
                || matches!(step.kind, DiskStepKind::Write | DiskStepKind::Change(_))
        };
        let end =
            if follows_error && self.losses.is_empty() && self.steps.iter().all(is_seen_at_once) {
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
        let noun = self.steps.last().map_or("step", DiskStep::noun);
        match (self.mistake, &self.missing) {
            (Mistake::MissingSync, Some(ProvedSync { target, path, before })) => {
                let target = match target {
                    SyncTarget::File(_) => shown_path(path),
                    SyncTarget::Directory(_) => directory_name(path),
                };
                let is_last = before + 1 == self.steps.len();
                let last_noun = noun;
                let noun = self.steps[*before].noun();
                if noun == "write" && self.steps[*before].path != *path {
                    let write = self.steps[*before].description();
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
        let done = acknowledged_write(self.steps).map(|write| {
            let how = if self.sync_of(write).is_some() { "made and synced" } else { "made" };
            format!(
                "The {} was {how} before the acknowledgement. ",
                self.steps[write].description()
            )
        });
        let done = done.unwrap_or_default();
        let until = self.until();
        format!(
            "{done}The recovery does not find what was acknowledged{until}, and no fsync helps."
        )
    }

    /// The step that ends the failure, such as " until the write to log"; empty if none is known.
    fn until(&self) -> String {
        let Some(step) = self.passes_again.map(DiskStep::description) else { return String::new() };
        let is_alike = self.steps.last().is_some_and(|last| last.description() == step);
        format!(" until {} {step}", if is_alike { "a later" } else { "the" })
    }

    /// The rule that the subject has broken by ignoring an error.
    fn ignored_error(&self) -> String {
        let failed = &self.steps[self.failed_step().expect("the mistake follows an error")];
        let is_unrelated =
            |other: &&DiskStep| other.path != failed.path && other.kind != failed.kind;

        let rule = match failed.kind {
            // No experiment tells which of these errors matters.
            _ if self.failed_steps().iter().any(is_unrelated) => AFTER_ERROR,
            DiskStepKind::Sync => FAILED_SYNC,
            DiskStepKind::SyncDirectory => FAILED_DIRECTORY_SYNC,
            DiskStepKind::Close => FAILED_CLOSE,
            DiskStepKind::Change(_) => FAILED_CHANGE,
            _ if failed.short_at.is_some() => SHORT_WRITE,
            _ => FAILED_WRITE,
        };
        rule.to_owned()
    }

    pub fn likeness(&self, complaint: &Complaint) -> Likeness {
        let named: Vec<&DiskStep> =
            self.named_steps().iter().map(|&index| &self.steps[index]).collect();
        let paths = named.iter().flat_map(|step| [&step.path].into_iter().chain(&step.new_path));
        let paths: Vec<String> = paths.map(|path| shown_path(path)).collect();

        // The symptom leaves out the words that occur in those paths.
        let is_name =
            |word: &str| paths.iter().any(|path| path.split(is_separator).any(|part| part == word));
        let kind = complaint.kind();
        let words = kind.split(is_separator).filter(|word| !word.is_empty() && !is_name(word));

        // The shape names each file by the position of the first step on it.
        let role = |step: &&DiskStep| {
            let file = named.iter().take_while(|other| other.path != step.path).count();
            format!("{} {file}", step.noun())
        };
        Likeness {
            file: paths.first().filter(|path| !path.is_empty()).cloned(),
            shape: named.iter().map(role).collect::<Vec<_>>().join(", "),
            symptom: words.collect::<Vec<_>>().join(" "),
            stacks: Vec::new(),
        }
    }

    pub fn signature(&self) -> String {
        let last = self.relying_step().map_or_else(String::new, DiskStep::signature);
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
                let failed = self.failed_step().map(|index| self.steps[index].signature());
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
