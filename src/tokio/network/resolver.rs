//! Looks up names for a service, with the faults that a name server has.
//!
//! A host's own name, `localhost` and addresses in digits are in `/etc/hosts` or need no look-up,
//! so no fault hits them.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use elara_base::primitives::network_error::NetworkError;
use elara_tcp::address::address_after;

use super::resolve;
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

    pub(crate) fn look_up(&mut self, name: &str) -> Result<IpAddr, LookupError> {
        let Self { process, delay } = self;
        let first = resolve(name, &process.host.config).ok_or(LookupError::Unknown)?;
        let host = process.network().host;
        let is_name = !first.is_loopback() && name.parse::<IpAddr>().is_err();
        let Some(peer) = host.node_at(first).filter(|_| is_name) else { return Ok(first) };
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
        answer.unwrap_or(Ok(first))
    }
}
