//! Binds named roles: from then on, the faults and scripts that name one have its nodes instead.
//!
//! The roles of one time are bound together or not at all, so "the leader and two followers" are
//! three nodes of one moment. Binding is no event of the trace: a scenario in which the names are
//! replaced by their nodes is the same run.

use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream};

use crate::faults::target::NodeChoice;
use crate::faults::{TARGET_RETRY_INTERVAL, TARGET_RETRY_TIMEOUT, TARGET_STREAM};
use crate::outcome::BoundRole;
use crate::world::fault::{Target, Trigger};
use crate::{NO_CAUSE, QueuedEvent, Simulation};

impl Simulation {
    /// Queues one event for each time at which the scenario's `roles` get their nodes. A role is a
    /// name for nodes that are chosen during the run, such as the leader at 5 s.
    pub(crate) fn plan_roles(&mut self) {
        let mut first = 0;
        for together in self.options.cluster.roles.chunk_by(|one, next| one.at == next.at) {
            self.queue.push(together[0].at, QueuedEvent::Bind(first));
            first += together.len() as u32;
        }
    }

    /// Chooses the nodes for the entry `first` of the scenario's `roles`, and for the others of the
    /// same time, and puts them into the faults and scripts that use these names. If no nodes fit,
    /// for example without a leader, it is retried for a while.
    pub(crate) fn bind_roles(&mut self, first: u32) {
        let Some(roles) = self.resolve_named_roles(first) else {
            let due = self.options.cluster.roles[first as usize].at;
            if self.now.since(due) < TARGET_RETRY_TIMEOUT {
                self.queue.push(self.now + TARGET_RETRY_INTERVAL, QueuedEvent::Bind(first));
            }
            return;
        };

        for &BoundRole { index, ref nodes, .. } in &roles {
            self.options.faults.iter_mut().for_each(|fault| fault.bind(index, nodes));
            for armed in &mut self.faults.armed {
                if let Some(Trigger::Event { node: Some(node), .. }) = &mut armed.trigger {
                    node.bind(index, nodes);
                }
            }
            for client in 0..self.clients.len() {
                self.with_client(client, NO_CAUSE, |client, now, actions| {
                    client.bind(index, nodes, now, actions);
                });
            }
        }
        self.observer.outcome.roles.extend(roles);
    }

    /// Finds nodes for the entry `first` of the scenario's `roles`, and for the following entries
    /// of the same time; `None` if one of them matches no node.
    fn resolve_named_roles(&self, first: u32) -> Option<Vec<BoundRole>> {
        let roles = &self.options.cluster.roles[first as usize..];
        let mut bound: Vec<BoundRole> = Vec::new();
        for (index, role) in (first..).zip(roles).take_while(|(_, role)| role.at == roles[0].at) {
            let mut target = role.target.clone();
            for earlier in self.observer.outcome.roles.iter().chain(&bound) {
                target.bind(earlier.index, &earlier.nodes);
            }

            // A role draws no node of another role of its time, unless its target names that role.
            let is_named = |index| role.target.contains(&|part| *part == Target::Role(index));
            let taken: Vec<NodeId> = bound
                .iter()
                .filter(|earlier| !is_named(earlier.index))
                .flat_map(|earlier| earlier.nodes.clone())
                .collect();

            let id = Digest::of(role.name.as_str());
            let mut stream = Stream::new(self.options.seed, Purpose::Fault, id, TARGET_STREAM);
            let is_up = |node: NodeId| self.machines[node.index()].is_up;
            let choice = NodeChoice { taken: &taken, prefers: &is_up };
            let (_, nodes) = self.resolve_target(&target, choice, &mut stream)?;
            bound.push(BoundRole { index, nodes, at: self.now });
        }
        Some(bound)
    }
}
