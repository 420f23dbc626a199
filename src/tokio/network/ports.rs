//! The bound addresses of one protocol. Source: ip(7).

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use elara_sandbox::posix::os_error;
use elara_tcp::address::IpHost;

/// Linux's `ip_local_port_range`.
const EPHEMERAL: Range<u16> = 32_768..61_000;

/// All ephemeral ports, in an order that depends on `start`.
pub(super) fn ephemeral(start: u64) -> impl Iterator<Item = u16> {
    let first = EPHEMERAL.start + (start % EPHEMERAL.len() as u64) as u16;
    (first..EPHEMERAL.end).chain(EPHEMERAL.start..first)
}

/// The bound sockets, with their addresses. A node has few of them, so this is a list.
pub(super) struct Ports<T>(Vec<(SocketAddr, T)>);

impl<T> Default for Ports<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Default> Ports<T> {
    /// Adds a socket, and returns its address. For the port 0, `number` chooses a free one.
    /// `is_held` tells whether a connection keeps the socket from an address.
    pub fn bind(
        &mut self,
        host: IpHost,
        address: SocketAddr,
        number: u64,
        is_held: impl Fn(SocketAddr) -> bool,
    ) -> io::Result<SocketAddr> {
        let ip = address.ip().to_canonical();
        if !ip.is_unspecified() && !host.owns(ip) {
            return Err(os_error(ErrorKind::AddrNotAvailable));
        }

        let is_free = |port: &u16| {
            let address = SocketAddr::new(ip, *port);
            self.rivals(address).next().is_none() && !is_held(address)
        };
        let port = match address.port() {
            0 => ephemeral(number).find(is_free),
            port => Some(port).filter(is_free),
        };

        let address = SocketAddr::new(ip, port.ok_or_else(|| os_error(ErrorKind::AddrInUse))?);
        self.0.push((address, T::default()));
        Ok(address)
    }

    /// The sockets that keep another one from this address.
    pub fn rivals(&self, address: SocketAddr) -> impl Iterator<Item = &T> {
        self.0.iter().filter(move |(other, _)| overlap(address, *other)).map(|(_, socket)| socket)
    }

    /// The socket that gets the packets for this address.
    pub fn find(&mut self, address: SocketAddr) -> Option<&mut T> {
        let mut with_port = self.0.iter_mut().filter(|(bound, _)| bound.port() == address.port());
        with_port.find(|(bound, _)| covers(bound.ip(), address.ip())).map(|(_, socket)| socket)
    }

    /// The socket for which [`bind`](Self::bind) has returned this address.
    pub fn bound(&mut self, address: SocketAddr) -> &mut T {
        self.find(address).expect("a socket is bound until it is dropped")
    }

    pub fn release(&mut self, address: SocketAddr) -> T {
        let index = self.0.iter().position(|(bound, _)| *bound == address);
        let (_, socket) = self.0.remove(index.expect("a socket is dropped once"));
        socket
    }
}

/// Whether a packet could be meant for sockets at both addresses.
pub(super) fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    one.port() == other.port() && (covers(one.ip(), other.ip()) || covers(other.ip(), one.ip()))
}

/// Whether a socket that is bound to `bound` gets the packets for `ip`. `0.0.0.0` covers all of
/// IPv4, and `::` covers both families.
fn covers(bound: IpAddr, ip: IpAddr) -> bool {
    bound == ip || (bound.is_unspecified() && (bound.is_ipv6() || ip.is_ipv4()))
}
