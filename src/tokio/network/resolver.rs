//! Looks up names for a service, with the faults that a name server has.
//!
//! A host's own name, `localhost` and addresses in digits are in `/etc/hosts` or need no look-up,
//! so no fault hits them.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::network_error::NetworkError;
use elara_tcp::address::{address_after, address_of};

use crate::process::Process;

/// The time of a slow look-up: glibc repeats a query that is lost after this (resolv.conf(5)).
const SLOW: Duration = Duration::from_secs(5);

/// The time of a look-up that fails. Without it, a loop that tries again at once would spin.
const FAILING: Duration = Duration::from_millis(1);

/// Why a name has no address.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LookupError {
    /// No host has it.
    Unknown,
    /// A fault has hit the look-up.
    Temporary,
}

/// Serves one look-up of a process.
#[derive(Debug)]
pub struct Resolver {
    process: Arc<Process>,
    /// The time that its caller must wait before it returns the result.
    pub(crate) delay: Duration,
}

impl Resolver {
    pub(crate) const fn new(process: Arc<Process>) -> Self {
        Self { process, delay: Duration::ZERO }
    }

    /// The addresses of a name. That of a kind of server has one for each server.
    pub(crate) fn look_up(&mut self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let nodes = self.process.host.config.nodes_named(name);
        if !nodes.is_empty() {
            return nodes.into_iter().map(|node| self.address_of(node)).collect();
        }
        if name == "localhost" {
            return Ok(vec![Ipv4Addr::LOCALHOST.into()]);
        }
        name.parse().map(|address| vec![address]).map_err(|_| LookupError::Unknown)
    }

    fn address_of(&mut self, peer: NodeId) -> Result<IpAddr, LookupError> {
        let Self { process, delay } = self;
        let host = process.network().host;
        if peer == host.node {
            return Ok(host.address().into());
        }

        let answer = process.ask(|machine| {
            if machine.meets_network_error(NetworkError::LookupFails, peer) {
                *delay = FAILING;
                return Err(LookupError::Temporary);
            }
            if machine.meets_network_error(NetworkError::LookupSlow, peer) {
                *delay = SLOW;
            }

            let moves = machine.moves_of(peer);
            let is_stale =
                moves > 0 && machine.meets_network_error(NetworkError::LookupStale, peer);
            Ok(address_after(peer, moves - u32::from(is_stale)).into())
        });
        answer.unwrap_or_else(|| Ok(address_of(peer).into()))
    }
}
