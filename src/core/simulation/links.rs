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
//!
//! **Invariant:** a message belongs to the connection of the last `Up` that its sender has handled.
//! It arrives only while that is the connection of the last hello that has reached its receiver.

use std::collections::VecDeque;
use std::time::Duration;

use elara_base::node::LinkState;
use elara_base::node::host::Input;
use elara_base::node::mistake::Mistake;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Probability;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Fact, HELLO};

use crate::packets::{Packet, PacketContent};
use crate::panics::run_node_code;
use crate::world::fault::LinkChange;
use crate::world::network::Envelope;
use crate::world::network::effect::{Impairment, InFlight, LinkEffect};
use crate::{NO_CAUSE, QueuedEvent, Simulation};

/// The time without a connection after which a node is notified that the link is down.
const LINK_TIMEOUT: Duration = Duration::from_millis(500);

/// The size of the first message of a connection, in bytes.
const HELLO_BYTES: usize = 64;

/// Counts the connections between two machines, from 1.
pub(super) type ConnectionId = u32;

/// A machine's end of its link to one peer.
#[derive(Default)]
pub(super) struct LinkEnd {
    /// The newest connection for which it has sent a hello. It outlives the process.
    greeted: ConnectionId,
    /// The connection on which messages arrive, and since when.
    receiving: Option<(ConnectionId, Instant)>,
    /// The connections whose `Up` waits in the mailbox, oldest first.
    unannounced: VecDeque<ConnectionId>,
    /// The connection on which the process sends.
    known: Option<ConnectionId>,
}

impl LinkEnd {
    /// Forgets all that only the process had.
    pub fn reset(&mut self) {
        *self = Self { greeted: self.greeted, ..Self::default() };
    }

    /// Whether the process knows the newest connection of this end.
    pub fn is_established(&self) -> bool {
        self.known == Some(self.greeted)
    }
}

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
                self.open_connection(node, peer, cause);
            }
        }
    }

    /// Opens new connections after a cut, where the nodes reach each other again.
    pub(super) fn reconnect(&mut self, effect: &LinkEffect) {
        for (from, to) in self.cut_connections(effect) {
            if from < to && self.is_connected(from, to) {
                self.open_connection(from, to, self.cause);
            }
        }
    }

    /// Replaces the connection between two nodes.
    pub(super) fn open_connection(&mut self, one: NodeId, other: NodeId, cause: u64) {
        let connection = self.newest_connection(one, other) + 1;
        self.send_hello(one, other, connection, cause);
        self.send_hello(other, one, connection, cause);
    }

    /// Closes the connection that a node knows to the peer with this identity, and opens a new one.
    /// The peer answers the hello when it learns of that, so all that it sends until then is lost.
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
            let end = self.link_end(node, peer);
            let Some(closed) = end.known.take() else { continue };
            end.receiving.take_if(|(connection, _)| *connection == closed);
            self.discard_queued_messages(node, peer);

            // Otherwise a newer connection is on its way, or comes when the fault ends.
            if self.newest_connection(node, peer) == closed && self.is_connected(node, peer) {
                self.send_hello(node, peer, closed + 1, cause);
            }
        }
    }

    /// Prepares a node to handle a change of a link: its messages now use the new connection, or
    /// none. If the peer has closed the old one, this answers its hello.
    #[cold]
    pub(super) fn before_link_input(
        &mut self,
        node: NodeId,
        peer: NodeId,
        state: LinkState,
        cause: u64,
    ) {
        let end = self.link_end(node, peer);
        end.known = match state {
            LinkState::Up => Some(end.unannounced.pop_front().expect("a hello has arrived")),
            LinkState::Down => None,
        };
        if let Some(connection) = end.known.filter(|connection| *connection > end.greeted) {
            self.send_hello(node, peer, connection, cause);
        }
    }

    /// The connection of a message that a node sends now. Programs never learn of connections, so
    /// they use the newest.
    pub(super) fn connection_of_sender(
        &mut self,
        from: NodeId,
        to: NodeId,
    ) -> Option<ConnectionId> {
        let knows_links = self.options.host.can_be_stepped();
        let end = self.link_end(from, to);
        if knows_links { end.known } else { Some(end.greeted) }
    }

    /// Drops the messages of a peer that wait for a busy node, up to the next `Up`.
    fn discard_queued_messages(&mut self, node: NodeId, peer: NodeId) {
        let mailbox = &mut self.machines[node.index()].mailbox;
        let mut discarded = Vec::new();
        let mut is_closed = true;
        mailbox.retain(|queued| match queued.input {
            Input::Message(from, message) if from == peer && is_closed => {
                discarded.push(message);
                false
            }
            Input::Link(from, LinkState::Up) if from == peer => {
                is_closed = false;
                true
            }
            _ => true,
        });

        for message in discarded {
            run_node_code(peer, || self.host.discard(message));
        }
    }

    /// Sends the first packet of a new connection. It has no content, so its digest is 0.
    fn send_hello(&mut self, from: NodeId, to: NodeId, connection: ConnectionId, cause: u64) {
        self.link_end(from, to).greeted = connection;
        let envelope =
            Envelope { from: from.into(), to: to.into(), kind: HELLO, size: HELLO_BYTES };
        self.transmit(envelope, 0, PacketContent::Hello(connection), cause);
    }

    /// Completes the handshake, and notifies the node that the link is up.
    pub(super) fn on_hello(
        &mut self,
        node: NodeId,
        peer: NodeId,
        connection: ConnectionId,
        cause: u64,
    ) {
        let now = self.now;
        let end = self.link_end(node, peer);
        end.receiving = Some((connection, now));
        end.unannounced.push_back(connection);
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
        if self.receiving(node, peer).is_some() {
            self.queue.push(self.now + LINK_TIMEOUT, QueuedEvent::LinkTimeout { node, peer });
        }
    }

    /// Notifies a node that a link is down, unless a new connection was opened since the timeout
    /// started.
    pub(super) fn on_link_timeout(&mut self, node: NodeId, peer: NodeId) {
        let has_expired =
            self.receiving(node, peer).is_some_and(|(_, opened)| opened + LINK_TIMEOUT <= self.now);
        if has_expired && !self.is_connected(node, peer) {
            self.link_end(node, peer).receiving = None;
            let cause = self.record(NO_CAUSE, Some(node), Fact::LinkDown { peer });
            self.deliver_input(node, cause, Input::Link(peer, LinkState::Down));
        }
    }

    /// Whether this packet, the oldest on its link, is a message of another connection than the one
    /// that its receiver has.
    pub(super) fn is_on_closed_connection(&self, key: usize) -> bool {
        let packet @ &Packet { from, to, .. } = &self.packets[key];
        if !matches!(packet.content, PacketContent::Message(_))
            || from == to
            || !self.network.is_ordered(from, to)
        {
            return false;
        }

        let receiving = self.receiving(NodeId(to.0), NodeId(from.0));
        receiving.is_none_or(|(open, _)| self.packets.connection_of_oldest(from, to) != Some(open))
    }

    fn receiving(&self, node: NodeId, peer: NodeId) -> Option<(ConnectionId, Instant)> {
        self.machines[node.index()].links.get(&peer)?.receiving
    }

    fn link_end(&mut self, node: NodeId, peer: NodeId) -> &mut LinkEnd {
        self.machines[node.index()].links.entry(peer).or_default()
    }

    fn newest_connection(&mut self, one: NodeId, other: NodeId) -> ConnectionId {
        self.link_end(one, other).greeted.max(self.link_end(other, one).greeted)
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
