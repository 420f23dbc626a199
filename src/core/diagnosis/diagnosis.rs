//! Finds the cause of a failure by experiments.
//!
//! 1. *Which loss matters?* The losses are reduced until none can be left out.
//! 2. *Since when?* The power failure is moved back, with the same loss, as long as the recovery
//!    fails. The operation before which it passes is the one that relies on the lost data.
//! 3. *Is a sync missing?* Only if adding that sync before that operation fixes the failure.
//!
//! ```text
//!   operations   write 12.sst    write MANIFEST.new    sync it    rename it    print "ok 7"
//!   12.sst lost     passes            passes           passes      FAILS         FAILS
//!                                                                ^ a sync of 12.sst belongs here
//! ```

mod earliest;

use elara_base::node::unsynced::{
    AddedSync, ChangeKind, FileSystem, Loss, LostPart, SECTOR, SyncTarget, Unsynced,
};

use crate::diagnosis::earliest::earliest_failure;
use crate::finding::{CrashFinding, Mistake};
use crate::operation::{DiskOperation, DiskOperationKind};
use crate::sentences::{Evidence, ProvedSync, acknowledged_write};
use crate::states::{SectorWrites, StateSequence};
use crate::subject::{Complaint, CrashPoint, StateVerdict, Subject};

/// The number of operations by which the power failure is moved back one at a time, before the
/// distance doubles.
const SINGLE_OPERATIONS: usize = 8;

/// The number of later operations among which a diagnosis looks for one that ends the failure.
const LOOKAHEAD_OPERATIONS: usize = 32;

/// The cause of a failure.
#[derive(Clone, Debug)]
pub struct CrashDiagnosis {
    /// Its explanation.
    pub finding: CrashFinding,
    /// The first crash point with this failure.
    pub point: CrashPoint,
    /// The losses that it needs there: usually one, or none.
    pub losses: Vec<Loss>,
    /// The indices of the operations that the explanation names.
    pub operations: Vec<usize>,
}

impl CrashDiagnosis {
    /// Adds the places in the source at which the subject makes the operations of the explanation.
    #[must_use]
    pub fn with_places(mut self, subject: &dyn Subject) -> Self {
        let operations = subject.operations();
        let mut sentences = Vec::new();
        let mut stacks = Vec::new();

        for &index in &self.operations {
            if operations[index].is_acknowledgement() {
                continue;
            }
            let Some(place) = subject.place(index) else { continue };

            // Tell apart two operations that have the same description.
            let description = operations[index].description();
            let is_alike =
                |other: &usize| *other != index && operations[*other].description() == description;
            let which = match self.operations.iter().copied().find(is_alike) {
                Some(other) if other > index => "earlier ",
                Some(_) => "later ",
                None => "",
            };
            sentences.push(format!("The {which}{description} is in {place}."));
            stacks.push(place);
        }

        self.finding.places = sentences;
        self.finding.likeness.stacks = stacks;
        self
    }
}

/// Explains the failure of a subject with these losses. `None` if it does not fail.
#[must_use]
pub fn diagnose(
    subject: &dyn Subject,
    point: &CrashPoint,
    losses: &[Loss],
) -> Option<CrashDiagnosis> {
    Some(earliest_failure(subject, point, losses, false)?.explain())
}

/// Like [`diagnose`], with losses that a user reads and replays. With `keeps_apart`, the failure is
/// not traced to an earlier one that may have another cause: that one may be accepted as known.
pub fn diagnose_command(
    subject: &dyn Subject,
    point: &CrashPoint,
    losses: &[Loss],
    keeps_apart: bool,
) -> Option<CrashDiagnosis> {
    let mut failure = earliest_failure(subject, point, losses, keeps_apart)?;
    failure.narrow_to_unsynced_bytes();
    Some(failure.explain())
}

/// Tests a state, and returns the complaint if it fails.
fn complaint(subject: &dyn Subject, point: &CrashPoint, losses: &[Loss]) -> Option<Complaint> {
    match subject.test(point, losses).verdict {
        StateVerdict::Failed(complaint) => Some(complaint),
        StateVerdict::Passed | StateVerdict::Unknown(_) => None,
    }
}

/// The same losses at another crash point. Paths change from operation to operation, but calls and
/// inodes do not.
fn translate(losses: &[Loss], from: &Unsynced, to: &Unsynced) -> Vec<Loss> {
    let translate = |loss: &Loss| {
        if let Some(change) = from.change_of(loss) {
            return Some(to.changes.iter().find(|other| other.call == change.call)?.loss());
        }

        let inode = from.file_of(loss)?.inode;
        let file = to.files.iter().find(|file| file.inode == inode && file.loses(&loss.part))?;
        Some(file.loss(loss.part.clone()))
    };
    losses.iter().filter_map(translate).collect()
}

/// Whether a loss has no end within a block that the file system writes as a whole. Tearing a
/// sector is up to the device.
fn is_aligned(loss: &Loss, unsynced: &Unsynced) -> bool {
    let Some(file) = unsynced.file_of(loss) else { return true };
    let is_allowed_bound = |offset: &u64| {
        !offset.is_multiple_of(SECTOR)
            || unsynced.boundary(file, *offset) == *offset
            || file.lengths.contains(offset)
            || *offset >= file.len
    };
    match &loss.part {
        LostPart::Tail(from) => is_allowed_bound(from),
        LostPart::Bytes(bytes) => is_allowed_bound(&bytes.start) && is_allowed_bound(&bytes.end),
        LostPart::Change(_) => true,
    }
}

/// The file or the directory whose sync prevents a loss, and its path.
fn sync_target(loss: &Loss, unsynced: &Unsynced) -> Option<(SyncTarget, String)> {
    let Some(change) = unsynced.change_of(loss) else {
        return Some((SyncTarget::File(unsynced.file_of(loss)?.inode), loss.path.clone()));
    };
    let target = change.sync_target();
    let path = match &target {
        SyncTarget::Directory(path) => path.clone(),
        SyncTarget::File(_) => loss.path.clone(),
    };
    Some((target, path))
}

/// The simplest failing state so far.
struct FailingState<'a> {
    subject: &'a dyn Subject,
    point: CrashPoint,
    losses: Vec<Loss>,
    complaint: Complaint,
    /// See [`diagnose_command`].
    keeps_apart: bool,
}

impl FailingState<'_> {
    fn explain(self) -> CrashDiagnosis {
        let operations = &self.subject.operations()[..self.point.operations];
        let unsynced = self.subject.unsynced(&self.point);
        let missing = self.prove_missing_sync(&unsynced);
        let passes_again = if self.losses.is_empty() { self.passes_again() } else { None };
        let mistake = self.mistake(&unsynced, missing.is_some(), passes_again);

        let evidence = Evidence {
            name: self.subject.name(),
            mistake,
            operations,
            unsynced: &unsynced,
            losses: &self.losses,
            missing,
            passes_again,
            is_kill: self.subject.is_only_killed(),
        };

        let finding = CrashFinding {
            mistake,
            signature: evidence.signature(),
            likeness: evidence.likeness(&self.complaint),
            explanation: evidence.explanation(),
            complaint: self.complaint.clone(),
            conclusion: evidence.conclusion(),
            places: Vec::new(),
            operations: evidence.shown_operations(),
            is_forbidden_on_ext4: self.is_forbidden_on_ext4(&unsynced),
            file_systems: FileSystem::ALL
                .into_iter()
                .filter(|&file_system| !evidence.is_kill && self.fails_on(file_system, &unsynced))
                .collect(),
        };

        let operations = evidence.named_operations();
        CrashDiagnosis { finding, point: self.point, losses: self.losses, operations }
    }

    /// Classifies the mistake. The more specific kinds need a proof; without one, a neutral kind is
    /// chosen. `fixing_operation` is the later operation after which the subject passes again.
    fn mistake(
        &self,
        unsynced: &Unsynced,
        lacks_sync: bool,
        fixing_operation: Option<&DiskOperation>,
    ) -> Mistake {
        let operations = &self.subject.operations()[..self.point.operations];
        // A sync that has failed is not missing. After a failed write, one may be.
        let is_to_blame = |operation: &DiskOperation| {
            operation.error.is_some() && (!lacks_sync || operation.kind != DiskOperationKind::Write)
        };

        match (operations.last(), operations.iter().position(is_to_blame)) {
            // The harmful operation follows the error, and is made without the error too.
            (Some(last), Some(failed)) => {
                let mut usual = self.subject.operations_without_error().iter().skip(failed);
                let is_usual = usual.any(|operation| operation.repeats(last));
                if is_usual && last.error.is_none() {
                    Mistake::IgnoredError
                } else {
                    Mistake::AfterError
                }
            }
            _ if lacks_sync => Mistake::MissingSync,
            // The acknowledgement is early if a later operation does the work. If another file was
            // written before it, that write may have been the work.
            (Some(last), _) if last.is_acknowledgement() && self.losses.is_empty() => {
                let write = acknowledged_write(operations).map(|index| &operations[index]);
                if fixing_operation.is_some_and(|fixing_operation| {
                    write.is_none_or(|write| write.path == fixing_operation.path)
                }) {
                    Mistake::EarlyAcknowledgement
                } else {
                    Mistake::NotRecovered
                }
            }
            _ if self.losses.is_empty() => Mistake::NotAtomic,
            (Some(last), _) if self.losses.iter().any(|loss| last.is_hit_by(loss, unsynced)) => {
                Mistake::TornWrite
            }
            _ => Mistake::Unexplained,
        }
    }

    /// The sync with which the subject passes. A file that was renamed needs it before that: with a
    /// later one, the same code would fail as soon as the rename replaces something.
    fn prove_missing_sync(&self, unsynced: &Unsynced) -> Option<ProvedSync> {
        if self.losses.is_empty() {
            return None;
        }
        let last = self.point.operations.checked_sub(1)?;

        let renames_lost_file = |operation: &DiskOperation| match &self.losses[..] {
            [loss] if loss.back == 0 && unsynced.file_of(loss).is_some() => {
                operation.new_path.as_ref() == Some(&loss.path)
                    && operation.kind == DiskOperationKind::Change(ChangeKind::Rename)
            }
            _ => false,
        };
        let rename = self.subject.operations()[..=last].iter().rposition(renames_lost_file);
        if let Some(rename) = rename
            && rename < last
            && let Some(sync) = self.prove_sync_before(rename, unsynced)
        {
            return Some(sync);
        }
        self.prove_sync_before(last, unsynced)
    }

    /// Finds a sync that fixes the failure if the disk adds it before the operation with this
    /// index.
    fn prove_sync_before(&self, index: usize, unsynced: &Unsynced) -> Option<ProvedSync> {
        let before = self.subject.unsynced(&CrashPoint { operations: index, ..self.point.clone() });
        let operation = &self.subject.operations()[index];
        let is_call = !operation.is_acknowledgement();
        let after_call = operation.call - u64::from(is_call);

        let candidates = translate(&self.losses, unsynced, &before);
        let mut targets = candidates.iter().filter_map(|loss| sync_target(loss, &before));
        let (target, path) = targets.find(|(target, _)| {
            let added_sync = Some(AddedSync { after_call, target: target.clone() });
            let point = CrashPoint { added_sync, ..self.point.clone() };
            let losses = translate(&self.losses, unsynced, &self.subject.unsynced(&point));
            match self.subject.test(&point, &losses).verdict {
                StateVerdict::Passed => true,
                StateVerdict::Unknown(_) => false,
                // Only a failure that needs no loss may be left.
                StateVerdict::Failed(left) => {
                    !self.subject.is_same_failure(&self.complaint, &left)
                        && complaint(self.subject, &self.point, &[]) == Some(left)
                }
            }
        })?;
        Some(ProvedSync { target, path, before: index })
    }

    /// The operation after which the subject passes again without losses, if that is soon.
    fn passes_again(&self) -> Option<&DiskOperation> {
        let later = self.subject.operations().iter().enumerate().skip(self.point.operations);
        let passes = |index: usize| {
            let point = CrashPoint { operations: index + 1, ..self.point.clone() };
            self.subject.test(&point, &[]).verdict == StateVerdict::Passed
        };
        later
            .take(LOOKAHEAD_OPERATIONS)
            .find(|(index, _)| passes(*index))
            .map(|(_, operation)| operation)
    }

    /// Whether the journal of ext4 forbids these losses: it would lose more with a lost change, or
    /// a later sync would have committed that change. It protects no data.
    fn is_forbidden_on_ext4(&self, unsynced: &Unsynced) -> bool {
        let file_system = FileSystem::Ext4;
        let journaled = Unsynced { file_system, ..unsynced.clone() };
        let operations = &self.subject.operations()[..self.point.operations];
        let last_sync = operations.iter().rfind(|operation| {
            matches!(operation.kind, DiskOperationKind::Sync | DiskOperationKind::SyncDirectory)
                && operation.error.is_none()
        });

        let is_committed = |loss: &Loss| {
            let Some(change) = unsynced.change_of(loss) else { return false };
            let point = CrashPoint { file_system, ..self.point.clone() };
            last_sync.is_some_and(|sync| change.call < sync.call)
                && self.subject.unsynced(&point).change_of(loss).is_none()
        };

        journaled.effective(&self.losses) != unsynced.effective(&self.losses)
            || self.losses.iter().any(is_committed)
    }

    /// Whether the same things can be lost on a file system, with a failure. It may allow other
    /// shapes of them.
    fn fails_on(&self, file_system: FileSystem, unsynced: &Unsynced) -> bool {
        if file_system == self.point.file_system {
            return true;
        }

        let point = CrashPoint { file_system, ..self.point.clone() };
        let other = self.subject.unsynced(&point);
        // Inodes are reused at other times on another file system, but the paths are the same.
        let is_durable = |loss| other.change_of(loss).is_none() && other.file_of(loss).is_none();
        if self.losses.iter().any(is_durable) {
            return false;
        }

        let losses = unsynced.effective(&self.losses);
        let mut candidates = vec![losses.clone()];

        // ext4 writes new blocks whole, so try its own shapes in place of a loss inside a block.
        let (aligned, unaligned): (Vec<_>, Vec<_>) =
            losses.into_iter().partition(|loss| is_aligned(loss, &other));
        if !unaligned.is_empty() && file_system == FileSystem::Ext4 {
            let files: Vec<_> = unaligned.iter().filter_map(|loss| other.file_of(loss)).collect();
            let is_same_file = |loss| other.file_of(loss).is_some_and(|file| files.contains(&file));
            let operations = &self.subject.operations()[..point.operations];
            let states = StateSequence::new(&other, operations, SectorWrites::Atomic).first();
            let same =
                states.iter().filter(|state| matches!(&state[..], [loss] if is_same_file(loss)));
            candidates = same.map(|shape| [&aligned[..], shape].concat()).collect();
        }

        candidates.iter().any(|losses| complaint(self.subject, &point, losses).is_some())
    }
}
