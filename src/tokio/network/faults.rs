//! The faults of single socket calls of a service: `network-error`, new addresses, and a reset just
//! before a write. Those of names are in [`resolver`](super::resolver).

use std::io;
use std::net::IpAddr;

use elara_base::node::context::Machine;
use elara_base::node::intervention::InterventionResult;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::network_error::NetworkError;
use elara_tcp::address::address_after;
use elara_tcp::connection::Phase;
use elara_tcp::packet::{IpPayload, Packet};

use super::Network;
use crate::process::Process;

/// The number of "Too many open files" on Linux and macOS. It has no `ErrorKind`.
const EMFILE: i32 = 24;

/// The present address of a host. Outside a running process, it is its first one.
pub(crate) fn present_address(node: NodeId) -> IpAddr {
    let moves =
        Process::current().and_then(|process| process.ask(|machine| machine.moves_of(node)));
    address_after(node, moves.unwrap_or(0)).into()
}

impl Process {
    /// Asks the machine about its faults. `None` once the process has ended: nothing that it does
    /// then counts.
    pub(super) fn ask<R>(&self, question: impl FnOnce(&mut Machine<'_>) -> R) -> Option<R> {
        (!self.has_exited()).then(|| Machine::current(question))
    }

    /// Lets the new connection of this socket fail, if a fault has taken its route.
    pub(super) fn check_route(&self, key: usize) {
        let mut network = self.network();
        let host = network.host;
        let connection = &mut network.connections.sockets[key].connection;
        let peer = host.node_at(connection.route.to.ip()).filter(|peer| *peer != host.node);
        let Some(peer) = peer else { return };

        let error = NetworkError::HostUnreachable;
        if self.ask(|machine| machine.meets_network_error(error, peer)) == Some(true) {
            connection.lose_route();
        }
    }

    /// Fails if a fault hits an `accept` that has a connection to return.
    pub(super) fn check_accept(&self) -> io::Result<()> {
        let faults = &mut self.network().faults;
        match self.ask(|machine| faults.fails_accept(machine)) {
            Some(true) => Err(io::Error::from_raw_os_error(EMFILE)),
            _ => Ok(()),
        }
    }

    /// Resets the connections, if a fault is aimed at the write to this socket that follows.
    pub(super) fn before_write(&self, key: usize) {
        let mut network = self.network();
        let connection = &network.connections.sockets[key].connection;
        if network.faults.awaits_write()
            && connection.phase == Phase::Open
            && connection.settings.is_remote
            && let Some(fault) = network.faults.count_write()
        {
            let result = InterventionResult::ResetBeforeWrite(network.reset_connections());
            self.ask(|machine| machine.report_intervention(fault, result));
        }
    }
}

impl Network {
    /// Whether a packet from another node is for the present address of this one.
    pub fn is_addressed_by(&self, Packet(payload): &Packet) -> bool {
        let to = match payload {
            IpPayload::Segment(segment) => segment.route.to,
            IpPayload::Datagram(datagram) => datagram.route.to,
            // It has the route of the datagram that this node has sent.
            IpPayload::Unreachable(route) => route.from,
        };
        self.host.owns(to.ip())
    }
}
