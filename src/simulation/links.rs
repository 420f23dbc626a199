//! Ordered links: connections between nodes, as in TCP.
//!
//! The network decides when each message would arrive, and `Packets` makes an early message wait
//! for those that were sent before it on the same link. A new connection begins with a hello in
//! each direction, which is ordered like any other message. So a node is notified of the connection
//! (`Node::on_link`) before anything arrives on it, and after all messages of the old one.
//!
//! ```text
//!     a cut, or a process that stops        the link is open, and both processes run
//!     -> 500 ms of silence -> Down          -> hello, both ways -> Up
//! ```

use std::time::Duration;

use elara_base::node::LinkState;
use elara_base::node::host::Input;
use elara_base::node::mistake::Mistake;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::trace::Fact;

use crate::packets::{Packet, PacketContent};
use crate::panics::run_node_code;
use crate::world::fault::{HELLO, LinkChange};
use crate::world::network::Envelope;
use crate::world::network::effect::{Impairment, InFlight, LinkEffect};
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The time without a connection after which a node is notified that the link is down.
const LINK_TIMEOUT: Duration = Duration::from_millis(500);

/// The size of the first message of a connection, in bytes.
const HELLO_BYTES: usize = 64;

impl Simulation {
    /// Opens new connections between a started process and all peers that it can reach.
    pub(super) fn connect(&mut self, node: NodeId, cause: u64) {
        if !self.options.network.ordered {
            return;
        }

        for peer in self.options.cluster.nodes().filter(|&peer| peer != node) {
            // Messages on the old connection must not reach the new process.
            self.network.lose_in_flight(peer.into(), node.into());
            if self.is_connected(node, peer) {
                self.send_hello(node, peer, cause);
                self.send_hello(peer, node, cause);
            }
        }
    }

    /// Opens new connections after a cut, where the nodes reach each other again.
    pub(super) fn reconnect(&mut self, effect: &LinkEffect) {
        for (from, to) in self.cut_connections(effect) {
            if self.is_connected(from, to) {
                self.send_hello(from, to, self.cause);
            }
        }
    }

    /// Closes a node's connection to the peer with this identity, and opens a new one. The peer
    /// answers the hello when it learns of that, so all that it sends until then is lost.
    pub(super) fn close_connection(&mut self, node: NodeId, identity: NodeId, cause: u64) {
        let cluster = &self.options.cluster;
        let mut peers: Vec<_> = cluster.nodes().collect();
        peers.retain(|&peer| cluster.identity(peer) == identity);

        let problem = if !self.options.network.ordered {
            Some("the nodes exchange datagrams; add `.ordered_links()` to the cluster".to_owned())
        } else if peers.is_empty() || cluster.identity(node) == identity {
            Some(format!("`NodeId({})` is none of its `ctx.peers()`", identity.0))
        } else {
            None
        };
        if let Some(problem) = problem {
            let text = format!("{node} calls `disconnect`, but {problem}");
            run_node_code(node, || Mistake::raise(text));
        }

        for peer in peers {
            let machine = &mut self.machines[node.index()];
            if !machine.closed_peers.insert(peer) {
                // It has closed this connection before.
                continue;
            }
            machine.connections.remove(&peer);

            // A new connection of which the node has not learned yet is closed too.
            let queued = machine.mailbox.len();
            machine.mailbox.retain(
                |queued| !matches!(queued.input, Input::Link(from, LinkState::Up) if from == peer),
            );
            let has_lost_hello = machine.mailbox.len() < queued;
            // If both have closed the connection, their hellos cross.
            let expects_hello = machine.owed_hellos.contains(&peer) && !has_lost_hello;

            self.discard_queued_messages(node, peer);
            if self.is_connected(node, peer) {
                if !expects_hello {
                    self.machines[peer.index()].owed_hellos.insert(node);
                }
                self.send_hello(node, peer, cause);
            }
        }
    }

    /// Prepares a node to handle `Up`: its messages now use the new connection. If the peer has
    /// closed the old one, this answers its hello.
    #[cold]
    pub(super) fn before_link_up(&mut self, node: NodeId, peer: NodeId, cause: u64) {
        self.machines[node.index()].closed_peers.remove(&peer);
        if self.machines[node.index()].owed_hellos.contains(&peer) {
            self.send_hello(node, peer, cause);
        }
    }

    /// Drops the messages of a peer that wait for a busy node.
    fn discard_queued_messages(&mut self, node: NodeId, peer: NodeId) {
        let mailbox = &mut self.machines[node.index()].mailbox;
        let mut discarded = Vec::new();
        mailbox.retain(|queued| match queued.input {
            Input::Message(from, message) if from == peer => {
                discarded.push(message);
                false
            }
            _ => true,
        });

        for message in discarded {
            run_node_code(peer, || self.host.discard(message));
        }
    }

    /// Sends the first packet of a new connection. It has no content, so its digest is 0.
    pub(super) fn send_hello(&mut self, from: NodeId, to: NodeId, cause: u64) {
        self.machines[from.index()].owed_hellos.remove(&to);
        let envelope =
            Envelope { from: from.into(), to: to.into(), kind: HELLO, size: HELLO_BYTES };
        self.transmit(envelope, 0, PacketContent::Hello, cause);
    }

    /// Completes the handshake, and notifies the node that the link is up.
    pub(super) fn on_hello(&mut self, node: NodeId, peer: NodeId, cause: u64) {
        self.machines[node.index()].connections.insert(peer, self.now);
        if !self.is_connected(node, peer) {
            // The connection broke again before the hello arrived.
            self.start_link_timeout(node, peer);
        }
        self.deliver_input(node, cause, Input::Link(peer, LinkState::Up));
    }

    /// Starts the timeouts of the connections that a new cut breaks.
    pub(super) fn start_timeouts_for_cut(&mut self, effect: &LinkEffect) {
        for (peer, node) in self.cut_connections(effect) {
            self.start_link_timeout(node, peer);
        }
    }

    /// Starts the timeouts of the connections to a stopped process.
    pub(super) fn start_timeouts_for_peer(&mut self, peer: NodeId) {
        for node in self.options.cluster.nodes() {
            self.start_link_timeout(node, peer);
        }
    }

    fn start_link_timeout(&mut self, node: NodeId, peer: NodeId) {
        if self.machines[node.index()].connections.contains_key(&peer) {
            self.queue.push(self.now + LINK_TIMEOUT, QueuedEvent::LinkTimeout { node, peer });
        }
    }

    /// Notifies a node that a link is down, unless a new connection was opened since the timeout
    /// started.
    pub(super) fn on_link_timeout(&mut self, node: NodeId, peer: NodeId) {
        let opened = self.machines[node.index()].connections.get(&peer);
        let has_expired = opened.is_some_and(|&opened| opened + LINK_TIMEOUT <= self.now);
        if has_expired && !self.is_connected(node, peer) {
            self.machines[node.index()].connections.remove(&peer);
            let cause = self.record(NO_CAUSE, Some(node), Fact::LinkDown { peer });
            self.deliver_input(node, cause, Input::Link(peer, LinkState::Down));
        }
    }

    /// Whether this packet is a message on a connection that its receiver has closed.
    pub(super) fn is_on_closed_connection(&self, key: usize) -> bool {
        let Packet { from, to, content, .. } = &self.packets[key];
        matches!(content, PacketContent::Message(_))
            && from != to
            && self.network.is_ordered(*from, *to)
            && !self.machines[to.0 as usize].connections.contains_key(&NodeId(from.0))
    }

    /// Whether both nodes run, and the link between them is open.
    pub(super) fn is_connected(&mut self, one: NodeId, other: NodeId) -> bool {
        [one, other].iter().all(|node| self.machines[node.index()].is_up)
            && self.network.is_open(one.into(), other.into())
    }

    /// The ordered links that a fault cuts.
    fn cut_connections(&self, effect: &LinkEffect) -> Vec<(NodeId, NodeId)> {
        if !self.options.network.ordered || !matches!(effect.impairment, Impairment::Cut(_)) {
            return Vec::new();
        }

        let links = effect.links.iter().filter(|&(from, to)| self.network.is_ordered(from, to));
        links.map(|(from, to)| (NodeId(from.0), NodeId(to.0))).collect()
    }

    /// A fault's effect on connections: TCP needs both directions, so a one-way cut or 100% loss
    /// cuts both.
    pub(super) fn connection_effect(&self, effect: LinkEffect) -> LinkEffect {
        if !self.options.network.ordered {
            return effect;
        }

        let impairment = match effect.impairment {
            Impairment::Changed(LinkChange { loss: Some(Probability::ALWAYS), .. }) => {
                Impairment::Cut(InFlight::Kept)
            }
            other => other,
        };
        let cuts = matches!(impairment, Impairment::Cut(_));
        let links = if cuts { effect.links.both_ways() } else { effect.links };
        LinkEffect { links, impairment }
    }
}
