//! Moves from a failing state to the earliest and simplest one with the same failure.

use elara_base::node::unsynced::{Loss, LostPart, SECTOR};
use elara_base::primitives::ids::NodeId;

use crate::diagnosis::{FailingState, SINGLE_OPERATIONS, complaint, is_aligned, translate};
use crate::reduction::{Granularity, ListedLoss, reduce};
use crate::subject::{CrashPoint, Subject};

/// `None` if the subject does not fail with these losses.
pub(super) fn earliest_failure<'a>(
    subject: &'a dyn Subject,
    point: &CrashPoint,
    losses: &[Loss],
    keeps_apart: bool,
) -> Option<FailingState<'a>> {
    let complaint = complaint(subject, point, losses)?;
    let losses = subject.unsynced(point).effective(losses);
    let mut failure =
        FailingState { subject, point: point.clone(), losses, complaint, keeps_apart };

    failure.reduce_losses();
    while failure.move_back() || failure.move_to_failure_without_losses() {
        failure.reduce_losses();
    }
    failure.exclude_last_write();
    Some(failure)
}

impl FailingState<'_> {
    /// Moves to another state if the subject has this failure there.
    ///
    /// One mistake has many symptoms, so the complaint may change. But where the subject fails even
    /// without losses, a second mistake is at work, and then only the same complaint counts.
    fn try_state(&mut self, point: CrashPoint, losses: Vec<Loss>) -> bool {
        let Some(other) = complaint(self.subject, &point, &losses) else { return false };
        let is_same = (self.losses.is_empty() && !self.keeps_apart)
            || self.subject.is_same_failure(&self.complaint, &other)
            || complaint(self.subject, &point, &[]).is_none();

        if is_same {
            self.point = point;
            self.losses = losses;
            self.complaint = other;
        }
        is_same
    }

    fn try_losses(&mut self, losses: Vec<Loss>) -> bool {
        self.try_state(self.point.clone(), losses)
    }

    /// Drops the losses that the failure does not need.
    fn reduce_losses(&mut self) {
        let all = self.subject.unsynced(&self.point).effective(&self.losses);
        let listed = all.iter().cloned().map(|loss| ListedLoss { fault: 0, node: NodeId(0), loss });

        reduce(listed.collect(), Granularity::SingleLosses, &mut |lists| {
            lists.iter().position(|list| {
                let losses: Vec<Loss> = list.iter().map(|listed| listed.loss.clone()).collect();
                // A wider loss may also include the cause of an earlier failure.
                let is_wider = losses.iter().any(|loss| !all.contains(loss));
                if self.keeps_apart && is_wider && self.fails_before(&losses) {
                    return false;
                }
                self.try_losses(losses)
            })
        });
    }

    /// Whether the subject fails with these losses before the last operation.
    fn fails_before(&self, losses: &[Loss]) -> bool {
        let point = CrashPoint {
            operations: self.point.operations.saturating_sub(1),
            ..self.point.clone()
        };
        let from = self.subject.unsynced(&self.point);
        let to = self.subject.unsynced(&point);
        complaint(self.subject, &point, &translate(losses, &from, &to)).is_some()
    }

    /// Whether the failure is to be kept apart from one without losses before the operation with
    /// this index, because it needs the loss of data that this operation does not touch.
    fn is_apart_from(&self, index: usize) -> bool {
        let path = &self.subject.operations()[index].path;
        self.keeps_apart
            && self.losses.iter().any(|loss| loss.part.bytes().is_some() && loss.path != *path)
    }

    /// Narrows each lost range to its unsynced bytes. The state stays the same.
    pub(super) fn narrow_to_unsynced_bytes(&mut self) {
        let unsynced = self.subject.unsynced(&self.point);
        let narrow = |loss: &Loss| {
            let file = unsynced.file_of(loss)?;
            let LostPart::Bytes(lost) = &loss.part else { return None };
            let first = file.dirty.iter().find(|run| lost.start < run.end)?;
            let last = file.dirty.iter().rfind(|run| run.start < lost.end)?;
            let bytes = lost.start.max(first.start).max(file.first_written)..lost.end.min(last.end);
            (!bytes.is_empty()).then(|| file.loss(LostPart::Bytes(bytes)))
        };
        let losses: Vec<_> =
            self.losses.iter().map(|loss| narrow(loss).unwrap_or_else(|| loss.clone())).collect();

        let state = |losses| self.subject.test(&self.point, losses).state;
        if state(&losses) == state(&self.losses) {
            self.losses = losses;
        }
    }

    /// Moves the power failure back to a point with the same failure, directly after one without
    /// it. Returns whether it moved.
    fn move_back(&mut self) -> bool {
        let start = self.point.operations;
        let losses = self.losses.clone();
        let unsynced = self.subject.unsynced(&self.point);

        let mut fails_at = |operations: usize| {
            let point = CrashPoint { operations, ..self.point.clone() };
            let earlier = translate(&losses, &unsynced, &self.subject.unsynced(&point));
            // Before the rename of a lost file, a failure without any loss is another mistake.
            let is_renamed = |loss: &Loss| loss.part.bytes().is_some() && !losses.contains(loss);
            let is_other = (earlier.iter().any(is_renamed) || self.is_apart_from(operations))
                && complaint(self.subject, &point, &[]).is_some();
            !is_other && self.try_state(point, earlier)
        };

        // Go back in single operations, then in doubling ones. Once a point passes, bisect.
        let mut failing = start;
        let mut passing = None;
        while failing > passing.map_or(0, |passing| passing + 1) {
            let next = match passing {
                Some(passing) => usize::midpoint(passing, failing),
                None if start - failing < SINGLE_OPERATIONS => failing - 1,
                None => failing.saturating_sub(start - failing),
            };
            if fails_at(next) { failing = next } else { passing = Some(next) }
        }

        assert_eq!(self.point.operations, failing, "the last failure is the earliest");
        failing < start
    }

    /// Narrows a loss that reaches into the last write to the bytes before or behind that write, if
    /// those suffice.
    fn exclude_last_write(&mut self) {
        let Some(write) = self.subject.operations()[..self.point.operations].last() else { return };
        let [loss] = &self.losses.clone()[..] else { return };
        let unsynced = self.subject.unsynced(&self.point);
        let Some(lost) = loss.part.bytes() else { return };
        if !write.is_hit_by(loss, &unsynced) {
            return;
        }

        let file = unsynced.file_of(loss).expect("a write is hit by a loss of data");
        let before = lost.start..write.bytes.start / SECTOR * SECTOR;
        let behind = write.bytes.end.next_multiple_of(SECTOR)..lost.end.min(file.len);
        for part in [before, behind].map(LostPart::Bytes) {
            if !file.loses(&part) {
                continue;
            }
            let narrower = file.loss(part);
            if is_aligned(&narrower, &unsynced) && self.try_losses(vec![narrower]) {
                return;
            }
        }
    }

    /// Moves to the operation before, if the subject fails there without losses, and only the last
    /// operation cures that. A sync would only swap one failure for another: two writes that must
    /// happen together are not cured by an order.
    fn move_to_failure_without_losses(&mut self) -> bool {
        if self.losses.is_empty() {
            return false;
        }
        let Some(operations) = self.point.operations.checked_sub(1) else { return false };
        let point = CrashPoint { operations, ..self.point.clone() };

        // A rename of unsynced data is wrong, whatever came before it.
        let new_path = self.subject.operations()[point.operations].new_path.as_ref();
        let is_renamed = |loss: &Loss| loss.part.bytes().is_some() && Some(&loss.path) == new_path;
        if self.losses.iter().any(is_renamed)
            || self.is_apart_from(point.operations)
            || complaint(self.subject, &self.point, &[]).is_some()
        {
            return false;
        }

        let Some(complaint) = complaint(self.subject, &point, &[]) else { return false };
        self.point = point;
        self.losses = Vec::new();
        self.complaint = complaint;
        true
    }
}
