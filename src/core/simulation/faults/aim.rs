//! Aimed power failures: they wait for a moment at which one of their nodes has something to lose.
//!
//! A node that syncs has unsynced data only for a small part of its time, so a power failure at a
//! random time mostly tests nothing. An aimed one is armed like a fault with a trigger. It counts
//! the actions of its nodes (disk operations, messages and replies) after which something is
//! unsynced. It lets a random number of them pass, so that it hits every phase of an update.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::faults::trigger::ArmedFault;
use crate::faults::{AIM_STREAM, ScheduleIndex};
use crate::world::fault::ConcreteFault;
use crate::{QueuedEvent, Simulation};

/// Power fails after at most this many actions. An update by a rename has five to seven.
const AWAITED_ACTIONS_MAX: u64 = 8;

impl Simulation {
    /// Delays a power failure until one of its nodes has unsynced data to lose, if it should wait
    /// for that. Returns false if the caller must begin the fault now.
    ///
    /// The fault is due a second time when its wait is over. It must begin then, unless it has
    /// begun meanwhile.
    pub(super) fn wait_for_unsynced_data(&mut self, index: ScheduleIndex) -> bool {
        let has_waited = self.faults.aimed.remove(&index).is_some();
        if has_waited {
            // A fault that is no longer armed has begun.
            let position = self.faults.armed.iter().position(|armed| armed.index == index);
            let Some(position) = position else { return true };
            self.faults.armed.remove(position);
            return false;
        }

        let ConcreteFault::PowerFailure(failure) = &self.options.fault(index).fault else {
            return false;
        };
        // No fault begins in the recovery phase, so the wait ends just before it.
        let last_chance =
            Instant::from_nanos(self.options.recovery_start().as_nanos().saturating_sub(1));
        let until = (self.now + failure.aim).min(last_chance);
        if until <= self.now {
            return false;
        }

        let Some((_, nodes)) = self.resolve_targets(index) else { return false };
        if nodes.iter().any(|&node| self.has_unsynced(node)) {
            return false;
        }

        let mut stream = self.fault_stream(index, AIM_STREAM);
        self.faults.armed.push(ArmedFault::aimed(index, 1 + stream.below(AWAITED_ACTIONS_MAX)));
        self.faults.aimed.insert(index, nodes);
        self.queue.push(until, QueuedEvent::FaultDue(index));
        true
    }

    /// Whether the power failure at `index`, which waits for unsynced data, could begin now: this
    /// node is one of its targets, and has such data.
    pub(super) fn can_lose_data_on(&self, index: ScheduleIndex, node: NodeId) -> bool {
        self.faults.aimed.get(&index).is_some_and(|nodes| nodes.contains(&node))
            && self.has_unsynced(node)
    }

    fn has_unsynced(&self, node: NodeId) -> bool {
        let machine = &self.machines[node.index()];
        machine.disk.may_lose(machine.interruption(self.now))
    }
}
