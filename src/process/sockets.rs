//! The sockets of a program.
//!
//! Each of them is a local Unix socket (`AF_UNIX`), so the program reads, writes and polls it at full speed. elara has the other
//! end, and sends the data over the simulated network as the segments of a [`Connection`]. Two programs on the same node are
//! connected directly. Only system calls with an address or a socket option are emulated. In this file, `copy` is elara's
//! duplicate of the program's descriptor.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::sorted::{SortedMap, SortedSet};
use elara_base::primitives::time::LocalTime;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::stat::fstat;
use nix::unistd::Pid;
use rustix::net::SocketAddrUnix;

use crate::address::{Address, EphemeralPorts, Family};
use crate::connection::{Connection, ConnectionId, Segment, SegmentContent};
use crate::datagrams::Datagrams;
use crate::link::Link;
use crate::names::NodeNames;
use crate::process::Process;
use crate::program::ProgramMessage;

/// A socket must not be writable before it is connected. So it is filled with these bytes, which elara removes when the other end
/// has responded.
static FILLER: [u8; 60_000] = [0; 60_000];

/// If elara reads at least this many bytes from a socket, the program may have been blocked because the socket was full.
const LARGE_READ: usize = 16 * 1024;

/// A listening port, and whether it is IPv6-only. If it is, an IPv4 listener can use the same port.
type Listener = (u16, bool);

#[derive(Debug)]
pub(crate) struct Socket {
    process: Rc<Process>,
    /// Its descriptor in that process, when it was created.
    descriptor: i32,
    pub family: Family,
    /// Whether an IPv6 socket is not reachable through IPv4 (`IPV6_V6ONLY`).
    pub only_ipv6: bool,
    pub local: Address,
    pub peer: Option<Address>,
    /// The pending error (`SO_ERROR`).
    pub error: i32,
    /// The read timeout, in nanoseconds.
    pub timeout: Option<u64>,
    /// Whether it is a UDP socket.
    pub is_udp: bool,
}

#[derive(Debug)]
pub(crate) struct Sockets {
    node: NodeId,
    nodes: u32,
    /// The prefix of this node's abstract Unix socket names. It is unique on the real machine.
    name: String,
    /// The local listener for connections to other nodes.
    hub: Option<UnixListener>,
    /// The program's sockets, by inode.
    open: SortedMap<u64, Socket>,
    /// When `open` reaches this size, closed sockets are removed from it.
    cleanup_at: usize,
    /// The connections that the program has not accepted yet.
    backlog: SortedMap<Listener, VecDeque<(Address, Option<ConnectionId>)>>,
    /// For each TCP connection to another node, its state and elara's end of the Unix socket.
    links: SortedMap<ConnectionId, Link>,
    pub datagrams: Datagrams,
    ephemeral: EphemeralPorts,
    /// Resets for unknown connections.
    resets: Vec<(NodeId, Segment)>,
}

impl Sockets {
    pub fn new(node: NodeId, names: NodeNames, nodes: u32) -> Self {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        Self {
            node,
            nodes,
            name: format!("elara-{}-{number}", std::process::id()),
            hub: None,
            open: SortedMap::new(),
            cleanup_at: 16,
            backlog: SortedMap::new(),
            links: SortedMap::new(),
            datagrams: Datagrams::new(node, names, nodes),
            ephemeral: EphemeralPorts::default(),
            resets: Vec::new(),
        }
    }

    fn name_of(&self, (port, only_ipv6): Listener) -> String {
        format!("{}-{port}{}", self.name, if only_ipv6 { "-ipv6" } else { "" })
    }

    pub fn add(
        &mut self,
        process: &Rc<Process>,
        descriptor: i32,
        family: Family,
    ) -> Option<&mut Socket> {
        if self.open.len() >= self.cleanup_at {
            self.remove_closed();
        }
        let inode = inode_of(process, descriptor)?;
        let socket = Socket {
            process: Rc::clone(process),
            descriptor,
            family,
            only_ipv6: false,
            local: Address::ANY,
            peer: None,
            error: 0,
            timeout: None,
            is_udp: false,
        };
        self.open.insert(inode, socket);
        self.open.get_mut(&inode)
    }

    /// Removes closed sockets. elara does not intercept `close`, so it looks for the open ones in `/proc`.
    fn remove_closed(&mut self) {
        let mut open = SortedSet::new();
        let mut processes: Vec<Pid> = self.open.values().map(|socket| socket.process.id).collect();
        processes.sort_unstable();
        processes.dedup();
        for process in processes {
            let descriptors =
                std::fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten();
            for name in descriptors.flatten().filter_map(|entry| entry.path().read_link().ok()) {
                let name = name.to_string_lossy();
                let inode = name.strip_prefix("socket:[").and_then(|it| it.strip_suffix(']'));
                open.extend(inode.and_then(|it| it.parse::<u64>().ok()));
            }
        }
        self.open.retain(|inode, _| open.contains(inode));
        let used = self.open.values().filter(|socket| socket.is_udp);
        self.datagrams.close_all_but(&used.map(|socket| socket.local.port).collect());
        self.cleanup_at = 2 * self.open.len() + 16;
    }

    /// The socket with this descriptor, if it is a network socket.
    pub fn find(&mut self, process: &Process, descriptor: u64) -> Option<(u64, &mut Socket)> {
        if self.open.is_empty() {
            return None;
        }
        let inode = inode_of(process, descriptor as i32)?;
        self.open.get_mut(&inode).map(|socket| (inode, socket))
    }

    /// Binds a socket to an address. Port 0 means any port.
    pub fn bind(&mut self, inode: u64, copy: &OwnedFd, address: Address) -> Result<(), i32> {
        let wanted = (address.port != 0).then_some(address.port);
        loop {
            let port = wanted.unwrap_or_else(|| self.ephemeral.take());
            let Socket { is_udp, only_ipv6, .. } = self.open[&inode];
            let bound = if is_udp {
                self.datagrams.open(&self.name, copy, port)
            } else {
                let name = self.name_of((port, only_ipv6));
                let name = SocketAddrUnix::new_abstract_name(name.as_bytes());
                name.and_then(|name| rustix::net::bind(copy, &name)).map_err(io::Error::from)
            };
            match bound {
                Ok(()) => {
                    if let Some(socket) = self.open.get_mut(&inode) {
                        socket.local = Address { port, ..address };
                    }
                    if !is_udp {
                        self.backlog.remove(&(port, only_ipv6));
                    }
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && wanted.is_none() => {}
                Err(error) => return Err(error.raw_os_error().unwrap_or(libc::EADDRNOTAVAIL)),
            }
        }
    }

    /// Connects a socket. Returns `true` if it has connected at once, and `false` if the connection is in progress.
    pub fn connect(
        &mut self,
        inode: u64,
        copy: &OwnedFd,
        to: Address,
        random: &mut Stream,
    ) -> Result<bool, i32> {
        let own = Address::of(self.node, 0).ip;
        let is_here = to.is_local(self.node);
        let port = match self.open[&inode].local.port {
            0 => self.ephemeral.take(),
            port => port,
        };
        let local = Address { ip: if is_here { to.ip } else { own }, port };
        if is_here {
            let accepts = |listener: &Listener| {
                let name = SocketAddrUnix::new_abstract_name(self.name_of(*listener).as_bytes());
                name.and_then(|name| rustix::net::connect(copy, &name)).is_ok()
            };
            let is_ipv4 = to.ip.to_ipv4_mapped().is_some();
            let mut listeners = [(to.port, true), (to.port, false)].into_iter();
            let listener =
                listeners.find(|it| !(is_ipv4 && it.1) && accepts(it)).ok_or(libc::ECONNREFUSED)?;
            self.backlog.entry(listener).or_default().push_back((local, None));
        } else {
            let node = to.node().filter(|node| node.0 < self.nodes).ok_or(libc::ENETUNREACH)?;
            let id = ConnectionId::new(self.node, port, random);
            let stream = self.connect_to_hub(copy).map_err(|_| libc::EADDRNOTAVAIL)?;
            let connection = Connection::open(id, to.port);
            self.links.insert(id, Link::new(connection, node, Some(inode), stream));
        }
        let socket = self.open.get_mut(&inode).expect("its port was read above");
        (socket.local, socket.peer) = (local, Some(to));
        Ok(is_here)
    }

    /// Connects a UDP socket; `false` if it is a TCP socket.
    pub fn connect_datagrams(&mut self, inode: u64, copy: &OwnedFd, to: Address) -> bool {
        let Some(port) = self.datagram_port(inode, copy) else { return false };
        self.datagrams.connect(port, to);
        if let Some(socket) = self.open.get_mut(&inode) {
            socket.local.ip = Address::of(self.node, 0).ip;
            socket.peer = Some(to);
        }
        true
    }

    /// The port of a UDP socket. Binds it first, if necessary.
    fn datagram_port(&mut self, inode: u64, copy: &OwnedFd) -> Option<u16> {
        let socket = self.open.get(&inode).filter(|socket| socket.is_udp)?;
        if socket.local.port == 0 {
            self.bind(inode, copy, Address::ANY).ok()?;
        }
        Some(self.open[&inode].local.port)
    }

    pub fn send_datagram(&mut self, inode: u64, copy: &OwnedFd, to: Address, bytes: Vec<u8>) {
        if let Some(port) = self.datagram_port(inode, copy) {
            self.datagrams.send(port, to, bytes);
        }
    }

    /// The sender of the datagram that the program is reading. With `is_peek`, the datagram is not removed.
    pub fn sender(&mut self, inode: u64, is_peek: bool) -> Option<Address> {
        let port = self.open.get(&inode)?.local.port;
        self.datagrams.sender(port, is_peek)
    }

    /// Connects a socket of the program to elara. [`FILLER`] keeps it from being writable.
    fn connect_to_hub(&mut self, copy: &OwnedFd) -> io::Result<UnixStream> {
        let name = format!("{}-hub", self.name);
        if self.hub.is_none() {
            self.hub = Some(UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?)?);
        }
        let hub = self.hub.as_ref().expect("it was just created");
        rustix::net::connect(copy, &SocketAddrUnix::new_abstract_name(name.as_bytes())?)?;
        let (stream, _) = hub.accept()?;
        stream.set_nonblocking(true)?;
        rustix::io::write(copy, &FILLER)?;
        Ok(stream)
    }

    /// The result of a connection attempt: an error code or 0; `None` if it is pending.
    pub fn outcome(&mut self, inode: u64) -> Option<i32> {
        let mut links = self.links.values();
        if links.any(|link| link.socket == Some(inode) && link.connection.is_opening()) {
            return None;
        }
        let socket = self.open.get_mut(&inode)?;
        Some(std::mem::take(&mut socket.error))
    }

    /// The program has accepted the next connection of a listening socket. Returns the remote address, encoded.
    pub fn accepted(
        &mut self,
        process: &Rc<Process>,
        descriptor: i32,
        listening: u64,
    ) -> Option<Vec<u8>> {
        let Socket { family, only_ipv6, local: Address { port, .. }, .. } =
            *self.open.get(&listening)?;
        let (peer, id) = self.backlog.get_mut(&(port, only_ipv6))?.pop_front()?;
        let ip = if id.is_some() { Address::of(self.node, 0).ip } else { peer.ip };
        let accepted = self.add(process, descriptor, family)?;
        (accepted.local, accepted.peer) = (Address { ip, port }, Some(peer));
        if let Some(link) = id.and_then(|id| self.links.get_mut(&id)) {
            link.socket = inode_of(process, descriptor);
        }
        Some(peer.bytes(family))
    }

    /// Handles a segment from another node. Returns whether this is visible to the program.
    pub fn receive(&mut self, from: NodeId, segment: Segment, now: LocalTime) -> bool {
        let id = segment.id;
        let Some(link) = self.links.get_mut(&id) else {
            return match segment.content {
                SegmentContent::Open(port) => self.open(from, id, port, now),
                SegmentContent::Reset => false,
                SegmentContent::Data { .. } => {
                    self.resets.push((from, Segment::reset(id)));
                    false
                }
            };
        };
        if link.connection.is_reset_by(&segment) {
            if let Some(link) = self.links.remove(&id) {
                self.reset(&link);
            }
            return true;
        }
        let was_opening = link.connection.is_opening();
        let had_received_all = link.connection.has_received_all();
        link.unread.extend(link.connection.receive(segment, now));
        if was_opening {
            let mut filling = (&link.stream).take(FILLER.len() as u64);
            let _ = io::copy(&mut filling, &mut io::sink());
        }
        let is_visible = link.deliver();
        let read = link.read_from_program();
        is_visible
            || was_opening
            || link.connection.has_received_all() != had_received_all
            || read >= LARGE_READ
    }

    /// Handles a connection request of another node.
    fn open(&mut self, from: NodeId, id: ConnectionId, port: u16, now: LocalTime) -> bool {
        let listener = (port, false);
        let name = SocketAddr::from_abstract_name(self.name_of(listener));
        let stream = name.and_then(|name| UnixStream::connect_addr(&name));
        let Ok(stream) = stream.and_then(|it| it.set_nonblocking(true).map(|()| it)) else {
            self.resets.push((from, Segment::reset(id)));
            return false;
        };
        let peer = (Address::of(from, id.port()), Some(id));
        self.backlog.entry(listener).or_default().push_back(peer);
        self.links.insert(id, Link::new(Connection::accepted(id, now), from, None, stream));
        true
    }

    /// Reports a reset connection to the program.
    fn reset(&mut self, link: &Link) {
        let Some(socket) = link.socket.and_then(|inode| self.open.get_mut(&inode)) else {
            return;
        };
        let refused = link.connection.is_opening();
        socket.error = if refused { libc::ECONNREFUSED } else { libc::ECONNRESET };
        // A Unix socket reports a reset if the other end is closed with unread data.
        let copy = socket.process.descriptor(socket.descriptor);
        if let Some(copy) =
            copy.filter(|copy| fstat(copy).is_ok_and(|it| Some(it.st_ino) == link.socket))
        {
            let _ = rustix::net::send(&copy, &[0], rustix::net::SendFlags::DONTWAIT);
        }
    }

    /// Whether the program has written data that can be sent now.
    pub fn has_output(&self) -> bool {
        let open = self.links.values().filter(|link| link.can_send());
        let mut polled: Vec<PollFd<'_>> =
            open.map(|link| PollFd::new(link.stream.as_fd(), PollFlags::POLLIN)).collect();
        !polled.is_empty() && poll(&mut polled, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
    }

    /// The messages to send now. Also returns whether this may have unblocked the program.
    pub fn take_output(&mut self, now: LocalTime) -> (Vec<(NodeId, ProgramMessage)>, bool) {
        let (datagrams, is_visible) = self.datagrams.take_output();
        let mut segments = std::mem::take(&mut self.resets);
        let mut read = 0;
        for link in self.links.values_mut() {
            link.deliver();
            read = read.max(link.read_from_program());
            link.connection.retransmit(now);
            while let Some(segment) = link.connection.next(now) {
                segments.push((link.peer, segment));
            }
        }
        self.links.retain(|&id, link| {
            if link.is_broken {
                segments.push((link.peer, Segment::reset(id)));
            }
            !link.is_broken && !link.connection.is_finished()
        });
        let segments = segments.into_iter().map(|(to, it)| (to, ProgramMessage::Segment(it)));
        let datagrams = datagrams.into_iter().map(|(to, it)| (to, ProgramMessage::Datagram(it)));
        (segments.chain(datagrams).collect(), is_visible || read >= LARGE_READ)
    }

    /// The earliest retransmission timeout.
    pub fn retransmit_at(&self) -> Option<LocalTime> {
        self.links.values().filter_map(|link| link.connection.retransmit_at()).min()
    }
}

fn inode_of(process: &Process, descriptor: i32) -> Option<u64> {
    let copy = process.descriptor(descriptor)?;
    fstat(copy).ok().map(|file| file.st_ino)
}
