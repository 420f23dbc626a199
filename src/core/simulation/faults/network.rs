//! Applies network faults to links, and undoes them.

use std::sync::Arc;

use elara_base::trace::Fact;

use crate::faults::{FaultId, FaultState};
use crate::world::fault::ConcreteFault;
use crate::world::network::effect::{AimedFault, Impairment, LinkEffect};
use crate::world::network::shape::{counted_links, fault_links, partition_links};
use crate::{QueuedEvent, Simulation};

impl Simulation {
    /// Applies a partition or a link fault to the network, or tells it which future message to
    /// drop or delay.
    pub(crate) fn begin_network_fault(&mut self, fault_id: FaultId, fault: &ConcreteFault) {
        let endpoints = self.network.endpoints();
        let (links, impairment) = match fault {
            ConcreteFault::Partition(partition) => {
                (partition_links(endpoints, &partition.shape), Impairment::from(partition))
            }
            ConcreteFault::Link(link) => {
                (fault_links(endpoints, link), Impairment::Changed(link.change))
            }
            ConcreteFault::Message(fault) => {
                let aimed = AimedFault {
                    links: counted_links(endpoints, fault),
                    kind: fault.kind.clone(),
                    nth: fault.nth,
                    delay: fault.delay,
                };
                self.network.aim(fault_id, aimed);
                return;
            }
            other => unreachable!("{} is not a network fault", other.kind()),
        };

        if !links.is_empty() {
            self.faults.mark_effective(fault_id);
        }

        // Where links are connections, as in TCP, a one-way cut breaks both directions.
        let effect = self.connection_effect(LinkEffect { links, impairment });
        self.network.begin_fault(fault_id, effect.clone());
        self.record_severed_links();
        self.start_timeouts_for_cut(&effect);
        self.faults.injected[fault_id as usize].effect = Some(effect);
        self.schedule_flap(fault_id);
    }

    /// Records the links that pass no message, if they have changed.
    pub(crate) fn record_severed_links(&mut self) {
        let links = self.network.severed();
        let is_unchanged = match self.observer.outcome.health.severed(self.now) {
            Some(before) => *before == links,
            None => links.is_empty(),
        };
        if is_unchanged {
            return;
        }

        // Equal sets share their memory, because a flapping partition repeats them often.
        let known = self.faults.link_sets.get(&links).cloned();
        let links = known.unwrap_or_else(|| Arc::new(links));
        self.faults.link_sets.insert(Arc::clone(&links));
        self.record(self.cause, None, Fact::Severed(links));
    }

    /// Ends the aimed faults that have just hit their message.
    #[cold]
    pub(crate) fn end_hits(&mut self) {
        for fault_id in self.network.take_hits() {
            self.faults.mark_effective(fault_id);
            self.faults.spans[fault_id as usize].unaffected.clear();
            self.end_span(fault_id);
        }
    }

    /// Queues the next switch of a flapping partition. Does nothing for another fault.
    fn schedule_flap(&mut self, fault_id: FaultId) {
        if let ConcreteFault::Partition(partition) = &self.scheduled_fault(fault_id).fault
            && let Some(period) = partition.flapping
        {
            self.queue.push(self.now + period, QueuedEvent::FaultFlaps(fault_id));
        }
    }

    /// Switches a flapping partition on or off.
    pub(crate) fn toggle_flapping_fault(&mut self, fault_id: FaultId) {
        let outer_cause = self.cause;
        let fault = &mut self.faults.injected[fault_id as usize];
        match fault.state {
            FaultState::Ended => return,
            FaultState::On => {
                fault.state = FaultState::Off;
                self.cause = self.end_span(fault_id).expect("the partition was on");
                self.end_network_fault(fault_id);
            }
            FaultState::Off => {
                fault.state = FaultState::On;
                let effect = fault.effect.clone().expect("a flapping partition disturbs links");
                self.cause = self.reopen_span(fault_id).expect("the partition was off");
                self.start_timeouts_for_cut(&effect);
                self.network.begin_fault(fault_id, effect);
                self.record_severed_links();
            }
        }

        self.cause = outer_cause;
        self.schedule_flap(fault_id);
    }

    /// Heals the links of a fault: the messages that it has held arrive, and cut connections
    /// reopen.
    pub(crate) fn end_network_fault(&mut self, fault_id: FaultId) {
        // A flapping partition may end while it is off.
        let was_on = self.network.has_fault(fault_id);
        let released = self.network.end_fault(fault_id);
        if was_on {
            self.record_severed_links();
        }

        for (from, to) in released {
            self.release(from, to);
        }
        if was_on && let Some(effect) = self.faults.injected[fault_id as usize].effect.clone() {
            self.reconnect(&effect);
        }
    }
}
