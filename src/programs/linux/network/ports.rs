//! The ports of TCP or of UDP, and the sockets that hold them.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;

use elara_base::primitives::random::Stream;
use nix::libc;

use super::common::SocketCommon;

/// `net.ipv4.ip_local_port_range`
const EPHEMERAL: Range<u16> = 32_768..61_000;

/// The number of a socket in the table of its protocol. It is never used again.
pub(super) type SocketId = u64;

#[derive(Debug)]
pub(super) struct Ports {
    holders: BTreeSet<(u16, SocketId)>,
    /// The index of the next ephemeral port. The first is random, so that a node uses others after
    /// a restart.
    next: Cell<u16>,
}

impl Ports {
    pub fn new(random: &mut Stream) -> Self {
        let first = random.below(EPHEMERAL.len() as u64) as u16;
        Self { holders: BTreeSet::new(), next: Cell::new(first) }
    }

    pub fn holders(&self, port: u16) -> impl Iterator<Item = SocketId> {
        self.holders.range((port, 0)..=(port, SocketId::MAX)).map(|&(_, id)| id)
    }

    pub fn hold(&mut self, port: u16, id: SocketId) {
        assert!(port != 0, "port 0 means none");
        self.holders.insert((port, id));
    }

    /// Does nothing if the socket does not hold the port.
    pub fn release(&mut self, port: u16, id: SocketId) {
        self.holders.remove(&(port, id));
    }

    /// The next ephemeral port that is usable, in round-robin order.
    pub fn ephemeral(&self, is_usable: impl Fn(u16) -> bool) -> Option<u16> {
        let count = EPHEMERAL.len() as u16;
        for _ in 0..count {
            let index = self.next.get();
            self.next.set((index + 1) % count);

            let port = EPHEMERAL.start + index;
            if is_usable(port) {
                return Some(port);
            }
        }
        None
    }

    /// The next ephemeral port that no socket holds.
    pub fn unused(&self) -> Option<u16> {
        self.ephemeral(|port| self.holders(port).next().is_none())
    }
}

/// A socket at an address, which may be the unspecified one.
#[derive(Clone, Copy)]
pub(super) struct Binding<'a> {
    pub common: &'a SocketCommon,
    pub ip: IpAddr,
}

impl Binding<'_> {
    /// Whether it gets the packets for this address.
    pub fn covers(self, ip: IpAddr) -> bool {
        if self.ip == ip {
            return true;
        }
        self.ip.is_unspecified() && (self.ip.is_ipv4() == ip.is_ipv4() || self.is_dual_stack())
    }

    fn is_dual_stack(self) -> bool {
        self.ip.is_ipv6() && !self.common.is_ipv6_only()
    }

    /// Among the sockets that cover an address, one with the highest rank gets the packet: a
    /// specific address wins over the unspecified one, and then IPv4 over IPv6.
    pub fn rank(self) -> (bool, bool) {
        (!self.ip.is_unspecified(), self.ip.is_ipv4())
    }

    /// Whether the two cannot have the same port, if `other` does not listen.
    pub fn excludes(self, other: Self) -> bool {
        self.excludes_listener(other) && !self.shares_option(other, libc::SO_REUSEADDR)
    }

    /// The same if `other` listens. `SO_REUSEADDR` does not help then.
    pub fn excludes_listener(self, other: Self) -> bool {
        let overlaps = self.covers(other.ip) || other.covers(self.ip);
        overlaps && !self.shares_option(other, libc::SO_REUSEPORT)
    }

    fn shares_option(self, other: Self, name: i32) -> bool {
        [self, other].iter().all(|binding| binding.common.is_on(libc::SOL_SOCKET, name))
    }
}

/// Chooses among the sockets with the highest rank. The port of the sender spreads the load, as
/// `SO_REUSEPORT` promises.
pub(super) fn choose<Rank: Ord + Copy>(
    candidates: impl Iterator<Item = (Rank, SocketId)>,
    sender_port: u16,
) -> Option<SocketId> {
    let mut candidates: Vec<_> = candidates.collect();
    let (highest, _) = *candidates.iter().max()?;
    candidates.retain(|(rank, _)| *rank == highest);

    let (_, id) = candidates[usize::from(sender_port) % candidates.len()];
    Some(id)
}
