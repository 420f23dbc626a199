//! Twins: two nodes with one identity. Both run honest code, but together they equivocate: each
//! may vote or propose once.
//!
//! The event loop sees two machines, which faults and steps treat separately. Nodes see only
//! identities: a message to an identity goes to both machines, and messages from both machines have
//! the same sender.
//!
//! Source: Bano et al. 2021, *Twins: BFT Systems Made Robust*.

use std::mem::take;

use crate::node::effects::{Effect, Effects};
use crate::node::mistake::Mistake;
use crate::primitives::ids::{NodeId, Twins};

impl Twins {
    /// The machine of a node's twin, if it has one. These machines are numbered after all others.
    fn twin_of(&self, original: NodeId) -> Option<NodeId> {
        let position = self.originals.iter().position(|node| *node == original)?;
        Some(NodeId(self.identities + position as u32))
    }

    /// Addresses the messages of a handler to machines. A message to a node with a twin is copied,
    /// so that both get it. A message to the sender's own identity stays on its machine, `from`.
    /// `sent` has one message for each `Send` in `effects`, in order; both are rewritten.
    pub(super) fn route<M: Clone>(&self, from: NodeId, effects: &mut Effects, sent: &mut Vec<M>) {
        let mut messages = take(sent).into_iter();
        for (at, effect) in take(&mut effects.list) {
            let Effect::Send(mut to) = effect else {
                effects.list.push((at, effect));
                continue;
            };

            let message = messages.next().expect("each send has its message");
            // The event loop rejects all higher ids. It would take these for the twins.
            if self.identity(to) != to {
                Mistake::raise(format!(
                    "{from} sends to `NodeId({})`, but the ids of this run go from 0 to {}; take \
                     the receivers from `ctx.peers()`, where a twin has the id of its original",
                    to.0,
                    self.identities - 1
                ));
            }

            if to == self.identity(from) {
                to = from;
            } else if let Some(twin) = self.twin_of(to) {
                effects.list.push((at, Effect::Send(twin)));
                sent.push(message.clone());
            }
            effects.list.push((at, Effect::Send(to)));
            sent.push(message);
        }
    }
}
