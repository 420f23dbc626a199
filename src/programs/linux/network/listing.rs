//! The list of a node's TCP and UDP sockets, in the two forms that `ss`, `lsof` and `netstat` read.
//!
//! Sources: `proc_net`(5), `sock_diag`(7).

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

use nix::libc::{AF_INET, AF_INET6, IPPROTO_TCP, IPPROTO_UDP};

use super::{Network, address};
use crate::identity::USER;
use crate::memory::{Integer, Structure};

/// The size of `struct inet_diag_req_v2`.
pub(super) const REQUEST_SIZE: usize = 56;

/// The states of RFC 9293, with the numbers that Linux has for them. UDP borrows two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SocketState {
    Established = 1,
    SynSent,
    SynReceived,
    FinWait1,
    FinWait2,
    TimeWait,
    Closed,
    CloseWait,
    LastAck,
    Listen,
    Closing,
}

#[derive(Debug)]
pub(super) struct ListedSocket {
    pub domain: i32,
    pub state: SocketState,
    pub local: SocketAddr,
    pub peer: Option<SocketAddr>,
    /// Bytes; for a listener, the length and the limit of its queue.
    pub unread: usize,
    pub unsent: usize,
    /// 0 before `accept` and after `close`.
    pub inode: u64,
    pub is_ipv6_only: bool,
}

impl ListedSocket {
    /// The address and the port of its own end, and of the peer's.
    fn ends(&self) -> [(Vec<u8>, u16); 2] {
        let peer = self.peer.unwrap_or_else(|| address::unspecified(self.domain));
        [self.local, peer].map(|end| match end.ip() {
            IpAddr::V4(ip) if self.domain == AF_INET => (ip.octets().to_vec(), end.port()),
            ip => (address::mapped(ip).octets().to_vec(), end.port()),
        })
    }

    /// A `struct inet_diag_msg` with its attributes.
    fn message(&self) -> Vec<u8> {
        const SIZE: usize = 72;
        const IDIAG_FAMILY: usize = 0;
        const IDIAG_STATE: usize = 1;
        const IDIAG_SPORT: usize = 4;
        const IDIAG_SRC: usize = 8;
        const IDIAG_COOKIE: usize = 44;
        const IDIAG_RQUEUE: usize = 56;
        const IDIAG_WQUEUE: usize = 60;
        const IDIAG_UID: usize = 64;
        const IDIAG_INODE: usize = 68;
        const INET_DIAG_SKV6ONLY: u16 = 11;

        let mut fields = Structure::zeroed(SIZE);
        fields.set(IDIAG_FAMILY, self.domain as u8).set(IDIAG_STATE, self.state as u8);
        // The destination's port follows the source's, and so does its address.
        for (index, (ip, port)) in self.ends().into_iter().enumerate() {
            fields.set(IDIAG_SPORT + 2 * index, port.to_be());
            fields.set_bytes(IDIAG_SRC + 16 * index, &ip);
        }
        fields
            .set(IDIAG_COOKIE, self.inode)
            .set(IDIAG_RQUEUE, self.unread as u32)
            .set(IDIAG_WQUEUE, self.unsent as u32)
            .set(IDIAG_UID, USER)
            .set(IDIAG_INODE, self.inode as u32);

        // An IPv6 socket without a peer also reports its option `IPV6_V6ONLY`.
        if self.domain == AF_INET6 && self.peer.is_none() {
            let is_ipv6_only = [self.is_ipv6_only.into()];
            super::netlink::push_attribute(&mut fields.0, INET_DIAG_SKV6ONLY, &is_ipv6_only);
        }
        fields.0
    }
}

impl Network {
    /// The TCP or UDP sockets of an address family. As in Linux, the listeners come first.
    fn list(&self, domain: i32, protocol: i32) -> Vec<ListedSocket> {
        let mut sockets = if protocol == IPPROTO_TCP {
            self.tcp.borrow().list()
        } else {
            self.udp.borrow().list()
        };

        sockets.retain(|socket| socket.domain == domain);
        sockets.sort_by_key(|socket| socket.state != SocketState::Listen);
        sockets
    }

    /// The text of `/proc/net/tcp`, `tcp6`, `udp` or `udp6`.
    pub fn socket_table(&self, domain: i32, protocol: i32) -> String {
        let (peer, width) =
            if domain == AF_INET { ("rem_address", 13) } else { ("remote_address", 37) };
        let (titles, constants) = if protocol == IPPROTO_TCP {
            ("", "100 0 0 10 0")
        } else {
            (" ref pointer drops", "0")
        };

        let mut text = format!(
            "  sl  {:width$} {peer:width$} st tx_queue rx_queue tr tm->when retrnsmt   uid  \
             timeout inode{titles}\n",
            "local_address"
        );

        for (slot, socket) in self.list(domain, protocol).into_iter().enumerate() {
            _ = write!(text, "{slot:4}: ");
            for (ip, port) in socket.ends() {
                // Linux prints an address as words of 32 bits, in the byte order of the processor.
                for word in ip.chunks(4) {
                    _ = write!(text, "{:08X}", u32::decode(word));
                }
                _ = write!(text, ":{port:04X} ");
            }

            let ListedSocket { state, unread, inode, .. } = socket;
            // For a listener, `unsent` holds the limit of its queue, which this file does not show.
            let unsent = if state == SocketState::Listen { 0 } else { socket.unsent };
            _ = writeln!(
                text,
                "{:02X} {unsent:08X}:{unread:08X} 00:00000000 00000000 {USER:5}        0 {inode} 1 \
                 {:016} {constants}",
                state as u8, 0
            );
        }
        text
    }

    /// The answers to a `struct inet_diag_req_v2` for a dump. `None` for another protocol, or if a
    /// filter follows it: `ss` then reads `/proc/net`.
    pub(super) fn dump_sockets(&self, request: &[u8]) -> Option<Vec<Vec<u8>>> {
        const SDIAG_FAMILY: usize = 0;
        const SDIAG_PROTOCOL: usize = 1;
        const IDIAG_STATES: usize = 4;
        const IDIAG_SPORT: usize = 8;
        const IDIAG_DPORT: usize = 10;

        if request.len() != REQUEST_SIZE {
            return None;
        }
        let request = Structure(request.to_vec());
        let domain = i32::from(request.get::<u8>(SDIAG_FAMILY));
        let protocol = i32::from(request.get::<u8>(SDIAG_PROTOCOL));
        if !matches!(domain, AF_INET | AF_INET6) || !matches!(protocol, IPPROTO_TCP | IPPROTO_UDP) {
            return None;
        }

        // The states are a bit set, and port 0 matches any port.
        let states: u32 = request.get(IDIAG_STATES);
        let matches_port = |offset, port| [0, port].contains(&u16::from_be(request.get(offset)));
        let wanted = self.list(domain, protocol).into_iter().filter(|socket| {
            states & (1 << socket.state as u8) != 0
                && matches_port(IDIAG_SPORT, socket.local.port())
                && matches_port(IDIAG_DPORT, socket.peer.map_or(0, |peer| peer.port()))
        });
        Some(wanted.map(|socket| socket.message()).collect())
    }
}
