//! The faults that alter a disk while its machine is off: `wipe`, `restore` and `damage`.
//!
//! They cut the power first. So no process sees its files change, and no page cache hides the
//! change or writes over it.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::Fact;

use crate::faults::{FaultId, ScheduleIndex};
use crate::outcome::FaultSpan;
use crate::world::disk::DiskCopy;
use crate::world::fault::{ConcreteFault, DataEffect, FileDamage};
use crate::{QueuedEvent, Simulation};

/// The copies of the disks that one `restore` may need, and the time at which they were made.
pub(super) struct Backup {
    made_at: Instant,
    copies: SortedMap<NodeId, DiskCopy>,
}

impl Simulation {
    /// If the fault is a `restore`, schedules the backup that it will put back, `age` before the
    /// fault. So only runs with this fault copy any disk.
    pub(crate) fn plan_backup(&mut self, index: ScheduleIndex) {
        let scheduled = self.options.fault(index);
        if let ConcreteFault::Restore { age, .. } = scheduled.fault {
            let at = Instant::ZERO + scheduled.at.since(Instant::ZERO).saturating_sub(age);
            self.queue.push(at.max(self.now), QueuedEvent::Backup(index));
        }
    }

    /// Copies the disks of all nodes that the target of the fault may include.
    pub(crate) fn make_backup(&mut self, index: ScheduleIndex) {
        let cluster = &self.options.cluster;
        let named = self.options.fault(index).fault.targets()[0].nodes(cluster);
        let nodes = named.unwrap_or_else(|| cluster.nodes().collect()).into_iter();
        let copies = nodes.map(|node| (node, self.machines[node.index()].copy_disk(self.now)));
        self.faults.backups.insert(index, Backup { made_at: self.now, copies: copies.collect() });
    }

    /// The age of the copies of a `restore`; `None` if they have not been made.
    pub(super) fn backup_age(&self, index: ScheduleIndex) -> Option<Duration> {
        self.faults.backups.get(&index).map(|backup| self.now.since(backup.made_at))
    }

    /// Whether a fault has lost or corrupted durable data of this node. An empty or older disk
    /// counts only until replication has had the time to refill it.
    pub(crate) fn may_lack_durable_data(&self, node: NodeId) -> bool {
        if self.faults.silent_losses.iter().any(|loss| loss.node == node) {
            return true;
        }

        let faults = FaultSpan::past_faults(&self.faults.spans, &self.observer.outcome.health);
        let assumptions = self.options.budget.as_ref();
        let is_repaired =
            |past| assumptions.is_some_and(|assumed| assumed.is_repaired(past, &faults, self.now));
        faults.iter().any(|past| {
            past.nodes.contains(&node)
                && past.fault.traits().data != DataEffect::Kept
                && !is_repaired(past)
        })
    }

    pub(super) fn wipe(&mut self, node: NodeId, fault_id: FaultId) {
        self.discard_disk(node, fault_id);
        self.machines[node.index()].disk.wipe();
        self.record(self.cause, Some(node), Fact::Wiped);
    }

    /// Cuts a node's power, and replaces its disk by the older backup that was made for this fault.
    pub(super) fn restore(&mut self, node: NodeId, fault_id: FaultId) {
        self.discard_disk(node, fault_id);

        let index = self.faults.schedule_index(fault_id);
        let backup = self.faults.backups.get_mut(&index).expect("the fault has waited for it");
        let made_at = backup.made_at;
        let copy = backup.copies.remove(&node).expect("each possible target has a copy");
        self.machines[node.index()].disk.restore(copy);

        self.record(self.cause, Some(node), Fact::Restored(made_at));
        self.record(self.cause, Some(node), Fact::DiskSuspect);
    }

    /// Cuts a node's power, and damages one of its files. The fault misses if no file matches.
    pub(super) fn damage(
        &mut self,
        node: NodeId,
        fault_id: FaultId,
        damage: &FileDamage,
        stream: &mut Stream,
    ) {
        self.lose_power(node, fault_id);

        // The power failure may have taken the last matching file.
        if let Some(file) = self.machines[node.index()].disk.damage(damage, stream) {
            self.faults.mark_effective(fault_id);
            self.record(self.cause, Some(node), Fact::Damaged(Box::new(file)));
            self.record(self.cause, Some(node), Fact::DiskSuspect);
        }
    }

    /// Cuts the power of a node whose disk is about to be replaced. If that loses data which an
    /// fsync had reported as durable, it does not count as a broken assumption: the disk is gone
    /// anyway.
    fn discard_disk(&mut self, node: NodeId, fault_id: FaultId) {
        let losses_before = self.faults.silent_losses.len();
        self.lose_power(node, fault_id);
        self.faults.silent_losses.truncate(losses_before);
    }
}
