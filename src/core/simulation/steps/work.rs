//! The pending work of the nodes in a stepped run: background syncs, and work that they defer.
//!
//! It ends by itself, within the step that began it. A step can *stall* one kind of it on one node.
//! That work then waits, across messages and elections, until a step resumes it or a restart loses
//! it. So a list names only the delays that matter, and the shrinker can remove each of them.

use std::sync::Arc;

use elara_base::node::disk::DiskTicket;
use elara_base::node::timers::TimerKey;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::QueuedEvent;
use crate::steps::plan::{SYNC_WORK, Step, first_word};
use crate::steps::stepper::Stepper;

/// One kind of work of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WorkKind {
    pub node: NodeId,
    pub name: Arc<str>,
}

#[derive(Default)]
pub(super) struct PendingWork {
    /// The kinds that the nodes have had so far.
    pub kinds: Vec<WorkKind>,
    /// The kinds that are stalled, each with the incarnation of its node's process.
    stalls: Vec<(WorkKind, u32)>,
    /// The items whose events are out of the queue, oldest first.
    items: Vec<WorkItem>,
}

/// One background sync or one piece of deferred work, which waits for its turn.
struct WorkItem {
    /// An index into [`PendingWork::kinds`].
    kind: usize,
    incarnation: u32,
    input: WorkInput,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WorkInput {
    /// The end of a sync, which the disk cannot reach before this time.
    Sync(DiskTicket, Instant),
    Deferred(TimerKey),
}

impl WorkKind {
    fn is(&self, node: NodeId, name: &str) -> bool {
        self.node == node && *self.name == *name
    }
}

impl PendingWork {
    /// Remembers that a node has this kind of work, and returns its index.
    pub fn note_kind(&mut self, node: NodeId, name: &str) -> usize {
        self.kinds.iter().position(|kind| kind.is(node, name)).unwrap_or_else(|| {
            self.kinds.push(WorkKind { node, name: name.into() });
            self.kinds.len() - 1
        })
    }
}

impl Stepper<'_> {
    /// The kinds of work that are stalled now.
    pub fn stalls(&self) -> impl Iterator<Item = &WorkKind> {
        let is_current = |(kind, incarnation): &&(WorkKind, u32)| {
            self.simulation.machines[kind.node.index()].is_running(*incarnation)
        };
        self.work.stalls.iter().filter(is_current).map(|(kind, _)| kind)
    }

    pub fn is_stalled(&self, node: NodeId, name: &str) -> bool {
        self.stalls().any(|kind| kind.is(node, name))
    }

    /// Keeps the end of a sync whose event was taken out of the queue.
    pub fn hold_sync(&mut self, node: NodeId, ticket: DiskTicket, due: Instant) {
        self.hold_item(node, SYNC_WORK, WorkInput::Sync(ticket, due));
    }

    /// Keeps deferred work whose event was taken out of the queue.
    pub fn hold_deferred_work(&mut self, node: NodeId, key: TimerKey) {
        // The node may have withdrawn earlier work with this key.
        let PendingWork { kinds, items, .. } = &mut self.work;
        items.retain(|old| (kinds[old.kind].node, old.input) != (node, WorkInput::Deferred(key)));

        let name = self.name_of(node, key);
        self.hold_item(node, first_word(&name), WorkInput::Deferred(key));
    }

    fn hold_item(&mut self, node: NodeId, name: &str, input: WorkInput) {
        let kind = self.work.note_kind(node, name);
        let incarnation = self.simulation.machines[node.index()].incarnation;
        self.work.items.push(WorkItem { kind, incarnation, input });
    }

    /// Runs the oldest item of work whose kind is not stalled. Returns whether there was one.
    pub fn run_deferred_work(&mut self) -> bool {
        if self.work.items.is_empty() {
            return false;
        }

        self.forget_lost_items();
        let can_run = |item: &WorkItem| {
            let kind = &self.work.kinds[item.kind];
            !self.is_stalled(kind.node, &kind.name)
        };
        let Some(position) = self.work.items.iter().position(can_run) else { return false };
        // The run may have reached a limit, and must then stop before this event.
        if !self.count_event() {
            return false;
        }

        self.run_item(position);
        self.hold_step_events();
        true
    }

    /// Stalls a kind of work. Returns false if the step cannot happen.
    pub fn stall(&mut self, node: NodeId, name: Arc<str>) -> bool {
        let is_up = self.simulation.machines[node.index()].is_up;
        if !is_up || self.is_stalled(node, &name) {
            return false;
        }
        if !self.record(Step::Stall { node, work: Arc::clone(&name) }) {
            return false;
        }

        let machine = &mut self.simulation.machines[node.index()];
        if *name == *SYNC_WORK {
            machine.disk.stall_syncs();
        }
        self.work.stalls.retain(|(kind, _)| !kind.is(node, &name));
        self.work.stalls.push((WorkKind { node, name }, machine.incarnation));
        true
    }

    /// Ends a stall. With `is_once`, only its oldest item runs, and the stall goes on. Returns
    /// false if the step cannot happen.
    pub fn resume(&mut self, node: NodeId, name: &Arc<str>, is_once: bool) -> bool {
        self.forget_lost_items();
        let is_named = |item: &WorkItem| self.work.kinds[item.kind].is(node, name);
        let oldest = self.work.items.iter().position(is_named);
        if !self.is_stalled(node, name) || (is_once && oldest.is_none()) {
            return false;
        }
        if !self.record(Step::Resume { node, work: Arc::clone(name), is_once }) {
            return false;
        }

        match oldest {
            Some(position) if is_once => self.run_item(position),
            _ => {
                self.work.stalls.retain(|(kind, _)| !kind.is(node, name));
                if **name == *SYNC_WORK {
                    self.queue_held_syncs(node);
                }
            }
        }
        true
    }

    /// After the last step: all work goes on.
    pub fn release_work(&mut self) {
        self.forget_lost_items();
        for node in self.simulation.options.cluster.nodes() {
            self.queue_held_syncs(node);
        }

        let now = self.simulation.now;
        for WorkItem { kind, incarnation, input } in self.work.items.drain(..) {
            let node = self.work.kinds[kind].node;
            let WorkInput::Deferred(timer) = input else { unreachable!("the syncs are queued") };
            let timers = &mut self.simulation.machines[node.index()].timers;
            timers.schedule_work(timer, now);
            self.simulation.queue.push(now, QueuedEvent::Timer { node, incarnation, timer });
        }
    }

    /// Ends the stall of a node's disk, and gives its syncs their events again.
    fn queue_held_syncs(&mut self, node: NodeId) {
        let simulation = &mut *self.simulation;
        simulation.machines[node.index()].disk.resume_syncs(simulation.now);

        let PendingWork { kinds, items, .. } = &mut self.work;
        items.retain(|item| match item.input {
            WorkInput::Sync(ticket, due) if kinds[item.kind].node == node => {
                let event = QueuedEvent::Disk { node, incarnation: item.incarnation, ticket };
                simulation.queue.push(due.max(simulation.now), event);
                false
            }
            _ => true,
        });
    }

    /// Removes the item at this position of `items` and lets it end, even if its kind is stalled.
    fn run_item(&mut self, position: usize) {
        let WorkItem { kind, incarnation, input } = self.work.items.remove(position);
        let node = self.work.kinds[kind].node;
        match input {
            WorkInput::Sync(ticket, due) => {
                self.advance_to(due);
                let simulation = &mut *self.simulation;
                simulation.machines[node.index()].disk.release_syncs(simulation.now, ticket.number);
                simulation.on_background_sync_end(node, incarnation, ticket);
            }
            WorkInput::Deferred(key) => {
                let simulation = &mut *self.simulation;
                simulation.machines[node.index()].timers.schedule_work(key, simulation.now);
                simulation.fire_held_timer(node, key);
            }
        }
    }

    /// Drops the work of processes that have stopped, and the work that a node has withdrawn.
    fn forget_lost_items(&mut self) {
        let PendingWork { kinds, items, .. } = &mut self.work;
        items.retain(|item| {
            let machine = &self.simulation.machines[kinds[item.kind].node.index()];
            machine.is_running(item.incarnation)
                && match item.input {
                    WorkInput::Sync(..) => true,
                    WorkInput::Deferred(key) => machine.timers.is_deferred(key),
                }
        });
    }
}
