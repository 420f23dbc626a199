//! *Orphans*: the TCP connections of processes that have ended.
//!
//! They belong to the machine. It retransmits their data and their FIN whether its next process is
//! down, running or paused. It does not while it is frozen, and forgets them when power fails. The
//! host keeps the connections themselves, because it knows the type of their messages.

use elara_base::node::host::MessageKey;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;

use crate::{QueuedEvent, Simulation};

impl Simulation {
    /// Takes over the connections of the programs that have ended on this machine.
    pub(crate) fn adopt_orphans(&mut self, node: NodeId) {
        if self.host.adopt_orphans(node) {
            // The poll is an event of its own, so the last handler withdraws its messages first.
            self.plan_orphan_poll(node, self.now);
        }
    }

    /// Hands a message to the orphan to which it belongs. Returns whether there is one.
    #[inline]
    pub(crate) fn deliver_to_orphan(&mut self, node: NodeId, message: MessageKey) -> bool {
        let is_taken = self.machines[node.index()].orphan_poll.is_some()
            && self.host.deliver_to_orphan(node, message, self.now);
        if is_taken {
            self.plan_orphan_poll(node, self.now);
        }
        is_taken
    }

    /// Lets the orphans of a machine catch up after it was frozen.
    pub(crate) fn resume_orphans(&mut self, node: NodeId) {
        if self.machines[node.index()].orphan_poll.is_some() {
            self.plan_orphan_poll(node, self.now);
        }
    }

    pub(crate) fn forget_orphans(&mut self, node: NodeId) {
        if self.machines[node.index()].orphan_poll.take().is_some() {
            self.host.forget_orphans(node);
        }
    }

    /// Sends what the orphans of a machine have to send now.
    pub(crate) fn poll_orphans(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        // The event is stale, or the machine is frozen; `resume_orphans` then polls again.
        if machine.orphan_poll != Some(self.now) || machine.paused_since.is_some() {
            return;
        }

        machine.orphan_poll = None;
        let cause = machine.last_stop_event;
        let output = self.host.poll_orphans(node, self.now);
        for (to, message) in output.messages {
            self.send_for_stopped(node, to, message, cause);
        }
        if let Some(at) = output.next_poll {
            assert!(self.now < at, "a poll handles all timeouts that have passed");
            self.plan_orphan_poll(node, at);
        }
    }

    fn plan_orphan_poll(&mut self, node: NodeId, at: Instant) {
        self.machines[node.index()].orphan_poll = Some(at);
        self.queue.push(at, QueuedEvent::Orphans(node));
    }
}
