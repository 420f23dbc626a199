//! A socket of the C library, from `socket` until it has an address or a connection, and its calls
//! in blocking mode. The sockets of the node's network do the rest. Source: socket(7).

use std::future::poll_fn;
use std::io::{ErrorKind, Result};
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use elara_sandbox::Escape;
use elara_sandbox::posix::{Fd, Received, is_pool_thread, refuse};
use tokio::io::ReadBuf;

use super::options::{
    Name, ONLY_IPV6, Options, RECEIVE_BYTES, RECEIVE_TIMEOUT, REUSES_ADDRESS, REUSES_PORT,
    SEND_TIMEOUT,
};
use super::{os_error, process, unserved};
use crate::network::Readiness;
use crate::network::tcp::{SimulatedListener, SimulatedStream};
use crate::network::udp::SimulatedUdp;

const IN: u32 = libc::EPOLLIN as u32;
const OUT: u32 = libc::EPOLLOUT as u32;

pub(super) struct Socket {
    is_ipv6: bool,
    is_tcp: bool,
    state: Mutex<State>,
}

struct State {
    is_blocking: bool,
    options: Options,
    /// The address that `bind` has given it, as the program sees it.
    address: Option<SocketAddr>,
    endpoint: Endpoint,
}

pub(crate) enum Endpoint {
    Unbound,
    /// A TCP socket that has a port, and does not listen.
    Bound(Arc<SimulatedListener>),
    Listener(Arc<SimulatedListener>),
    Stream(Arc<SimulatedStream>),
    Udp(Arc<SimulatedUdp>),
}

/// Waits for a future in blocking work. It fails with `WouldBlock` after the timeout. A task that
/// waits in this way fails the node.
pub(super) fn block_on<T>(future: impl Future<Output = T>, timeout: Option<Duration>) -> Result<T> {
    if !is_pool_thread() {
        return Err(refuse(Escape::Wait));
    }
    Ok(process().block_on(future, timeout).ok_or(ErrorKind::WouldBlock)?)
}

impl Socket {
    pub fn open(domain: i32, style: i32) -> Result<Self> {
        let is_ipv6 = match domain {
            libc::AF_INET => false,
            libc::AF_INET6 => true,
            libc::AF_UNIX => return unserved("socket(AF_UNIX)"),
            _ => return unserved("socket(an unusual domain)"),
        };
        let is_tcp = match style & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) {
            libc::SOCK_STREAM => true,
            libc::SOCK_DGRAM => false,
            _ => return unserved("socket(SOCK_RAW)"),
        };
        let state = State::new(style, Options::new(is_tcp), Endpoint::Unbound);
        Ok(Self { is_ipv6, is_tcp, state: state.into() })
    }

    /// The socket around one of our own types.
    pub fn of(endpoint: Endpoint) -> Self {
        let address = match &endpoint {
            Endpoint::Bound(listener) | Endpoint::Listener(listener) => listener.local_addr().ok(),
            Endpoint::Stream(stream) => stream.local_addr().ok(),
            Endpoint::Udp(socket) => socket.local_addr().ok(),
            Endpoint::Unbound => None,
        };
        let options = match &endpoint {
            Endpoint::Bound(listener) | Endpoint::Listener(listener) => listener.options().into(),
            Endpoint::Stream(stream) => stream.options().into(),
            Endpoint::Udp(_) | Endpoint::Unbound => Options::new(false),
        };
        Self {
            is_ipv6: address.is_some_and(|address| address.is_ipv6()),
            is_tcp: !matches!(endpoint, Endpoint::Udp(_)),
            state: State { address, ..State::new(libc::SOCK_NONBLOCK, options, endpoint) }.into(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_blocking(&self) -> bool {
        self.state().is_blocking
    }

    pub fn set_blocking(&self, is_blocking: bool) {
        self.state().is_blocking = is_blocking;
    }

    /// The wildcard address of its family, with any port.
    fn any_address(&self) -> SocketAddr {
        let ip: IpAddr =
            if self.is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        SocketAddr::new(ip, 0)
    }

    fn check_family(&self, address: SocketAddr) -> Result<()> {
        // A UDP socket of IPv6 also takes plain addresses of IPv4.
        let fits = address.is_ipv6() == self.is_ipv6 || (self.is_ipv6 && !self.is_tcp);
        if fits { Ok(()) } else { Err(os_error(libc::EAFNOSUPPORT)) }
    }

    pub fn bind(&self, address: SocketAddr) -> Result<()> {
        self.check_family(address)?;
        let mut state = self.state();
        if !matches!(state.endpoint, Endpoint::Unbound) {
            return Err(ErrorKind::InvalidInput.into());
        }

        // A node has one address of IPv6, so a socket for all of them is one for that address.
        let mut local = address;
        if address.ip() == Ipv6Addr::UNSPECIFIED && state.options.number(ONLY_IPV6) != 0 {
            local.set_ip(Ipv6Addr::LOCALHOST.into());
        }

        let bound = if self.is_tcp {
            let listener = SimulatedListener::reserve(&process(), local, state.options.of_tcp());
            listener
                .and_then(|listener| Ok((listener.local_addr()?, Endpoint::Bound(listener.into()))))
        } else {
            let socket = SimulatedUdp::bind(&process(), local);
            socket.and_then(|socket| Ok((socket.local_addr()?, Endpoint::Udp(socket.into()))))
        };
        if bound.as_ref().is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
            let would_share = if self.is_tcp {
                SimulatedListener::would_share
            } else {
                SimulatedUdp::would_share
            };
            if state.options.number(REUSES_PORT) != 0 {
                return unserved("bind(a port that SO_REUSEPORT shares)");
            }
            if state.options.number(REUSES_ADDRESS) != 0 && would_share(&process(), local) {
                return unserved("bind(a port that SO_REUSEADDR shares)");
            }
        }
        let (local, endpoint) = bound?;
        state.address = Some(SocketAddr::new(address.ip(), local.port()));
        state.endpoint = endpoint;
        state.apply_options();
        Ok(())
    }

    /// Gives a socket any port, unless it has one.
    fn bind_if_unbound(&self) -> Result<()> {
        let is_unbound = matches!(self.state().endpoint, Endpoint::Unbound);
        if is_unbound { self.bind(self.any_address()) } else { Ok(()) }
    }

    pub fn listen(&self) -> Result<()> {
        if !self.is_tcp {
            return Err(ErrorKind::Unsupported.into());
        }
        self.bind_if_unbound()?;

        let endpoint = &mut self.state().endpoint;
        match std::mem::replace(endpoint, Endpoint::Unbound) {
            Endpoint::Bound(listener) | Endpoint::Listener(listener) => {
                listener.listen();
                *endpoint = Endpoint::Listener(listener);
                Ok(())
            }
            other => {
                *endpoint = other;
                Err(ErrorKind::InvalidInput.into())
            }
        }
    }

    /// The new socket inherits the options, and has these flags.
    pub fn accept(&self, flags: i32) -> Result<(Self, SocketAddr)> {
        self.retry(IN, 0, |state| {
            let Endpoint::Listener(listener) = &state.endpoint else {
                return Err(ErrorKind::InvalidInput.into());
            };
            let (stream, peer) = listener.try_accept()?;
            let state = State::new(flags, state.options.clone(), Endpoint::Stream(stream.into()));
            state.apply_options();
            Ok((Self { state: state.into(), ..*self }, peer))
        })
    }

    pub fn connect(&self, peer: SocketAddr) -> Result<()> {
        self.check_family(peer)?;
        if !self.is_tcp {
            self.bind_if_unbound()?;
        }

        let mut state = self.state();
        let from = match &state.endpoint {
            Endpoint::Udp(socket) => return socket.connect(peer),
            Endpoint::Unbound => None,
            Endpoint::Bound(reserved) => Some(reserved.local_addr()?),
            Endpoint::Listener(_) | Endpoint::Stream(_) => return Err(os_error(libc::EISCONN)),
        };
        let stream = SimulatedStream::open(&process(), from, peer, state.options.of_tcp())?;
        state.endpoint = Endpoint::Stream(stream.into());
        if !state.is_blocking {
            return Err(os_error(libc::EINPROGRESS));
        }
        drop(state);

        self.retry(OUT, 0, |state| match &state.endpoint {
            Endpoint::Stream(stream) if stream.readiness().is_writable => {
                stream.take_error()?.map_or(Ok(()), Err)
            }
            _ => Err(ErrorKind::WouldBlock.into()),
        })
    }

    pub fn local_address(&self) -> Result<SocketAddr> {
        let state = self.state();
        match &state.endpoint {
            Endpoint::Stream(stream) => stream.local_addr(),
            Endpoint::Udp(socket) if socket.peer_addr().is_ok() => socket.local_addr(),
            _ => Ok(state.address.unwrap_or_else(|| self.any_address())),
        }
    }

    pub fn peer_address(&self) -> Result<SocketAddr> {
        match &self.state().endpoint {
            Endpoint::Stream(stream) => stream.peer_addr(),
            Endpoint::Udp(socket) => socket.peer_addr(),
            _ => Err(ErrorKind::NotConnected.into()),
        }
    }

    pub fn option(&self, name: Name) -> Result<Vec<u8>> {
        let state = self.state();
        let number = match name {
            (libc::SOL_SOCKET, libc::SO_TYPE) if self.is_tcp => libc::SOCK_STREAM,
            (libc::SOL_SOCKET, libc::SO_TYPE) => libc::SOCK_DGRAM,
            (libc::SOL_SOCKET, libc::SO_ERROR) => {
                let error = match &state.endpoint {
                    Endpoint::Stream(stream) => stream.take_error()?,
                    Endpoint::Udp(socket) => socket.take_error().err(),
                    _ => None,
                };
                let error = error.map(|error| elara_sandbox::posix::os_error(error.kind()));
                error.and_then(|error| error.raw_os_error()).unwrap_or(0)
            }
            _ => return Ok(state.options.get(name)?.to_vec()),
        };
        Ok(number.to_ne_bytes().to_vec())
    }

    pub fn set_option(&self, name: Name, value: &[u8]) -> Result<()> {
        let mut state = self.state();
        state.options.set(name, value)?;
        state.apply_options();
        Ok(())
    }

    pub fn shut_down(&self, how: Shutdown) -> Result<()> {
        let state = self.state();
        let stream = match &state.endpoint {
            Endpoint::Stream(stream) => stream,
            Endpoint::Listener(_) if how == Shutdown::Write => return Ok(()),
            Endpoint::Listener(_) => return unserved("shutdown(a listener)"),
            Endpoint::Udp(_) => return unserved("shutdown(a UDP socket)"),
            Endpoint::Unbound | Endpoint::Bound(_) => return Err(ErrorKind::NotConnected.into()),
        };
        stream.peer_addr()?;
        if how != Shutdown::Write {
            stream.stop_waiting_for_data();
        }
        if how != Shutdown::Read {
            stream.shut_down();
        }
        Ok(())
    }

    pub fn recv(&self, buffer: &mut [MaybeUninit<u8>], flags: i32) -> Result<Received> {
        if flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE | libc::MSG_WAITALL) != 0 {
            return unserved("recv(MSG_OOB, MSG_ERRQUEUE or MSG_WAITALL)");
        }

        let buffer = &mut ReadBuf::uninit(buffer);
        let consumes = flags & libc::MSG_PEEK == 0;
        self.retry(IN, flags, |state| match &state.endpoint {
            Endpoint::Stream(stream) => {
                let count =
                    if consumes { stream.try_read_buf(buffer) } else { stream.try_peek(buffer) }?;
                Ok(Received { count, from: None, length: count })
            }
            Endpoint::Udp(socket) => {
                let (length, from) = socket.try_receive(buffer, consumes)?;
                Ok(Received { count: buffer.filled().len(), from: Some(from), length })
            }
            _ if self.is_tcp => Err(ErrorKind::NotConnected.into()),
            _ => Err(ErrorKind::WouldBlock.into()),
        })
    }

    pub fn send(&self, parts: &[&[u8]], flags: i32, to: Option<SocketAddr>) -> Result<usize> {
        if flags & libc::MSG_OOB != 0 {
            return unserved("send(MSG_OOB)");
        }
        if !self.is_tcp {
            to.map_or(Ok(()), |to| self.check_family(to))?;
            self.bind_if_unbound()?;
        }

        self.retry(OUT, flags, |state| match &state.endpoint {
            Endpoint::Stream(stream) => stream.try_write_parts(parts),
            Endpoint::Udp(socket) => match to {
                Some(to) => socket.try_send_to(&parts.concat(), to),
                None => socket.try_send(&parts.concat()),
            },
            _ => Err(ErrorKind::BrokenPipe.into()),
        })
    }

    /// Makes a call. If it would block and may, this waits for the event, and makes it again.
    fn retry<T>(
        &self,
        event: u32,
        flags: i32,
        mut call: impl FnMut(&State) -> Result<T>,
    ) -> Result<T> {
        loop {
            let state = self.state();
            let may_wait = state.is_blocking && flags & libc::MSG_DONTWAIT == 0;
            match call(&state) {
                Err(error) if may_wait && error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }

            let timeout =
                state.options.timeout(if event == IN { RECEIVE_TIMEOUT } else { SEND_TIMEOUT });
            drop(state);
            block_on(poll_fn(|context| self.poll_ready(event, context)), timeout)?;
        }
    }

    /// Polls whether a read or a write, as these events say, would return at once.
    pub fn poll_ready(&self, events: u32, context: &mut Context<'_>) -> Poll<()> {
        let endpoint = &self.state().endpoint;
        let can_read = events & IN != 0
            && match endpoint {
                Endpoint::Listener(listener) => listener.poll_ready(context).is_ready(),
                Endpoint::Stream(stream) => stream.poll_input(context).is_ready(),
                Endpoint::Udp(socket) => socket.poll_input(context).is_ready(),
                Endpoint::Unbound | Endpoint::Bound(_) => false,
            };
        let can_write = events & OUT != 0
            && match endpoint {
                Endpoint::Stream(stream) => stream.poll_write_ready(context).is_ready(),
                _ => true,
            };
        if can_read || can_write { Poll::Ready(()) } else { Poll::Pending }
    }

    /// The events of epoll that hold now.
    pub fn events(&self) -> u32 {
        let readiness = match &self.state().endpoint {
            Endpoint::Listener(listener) => listener.readiness(),
            Endpoint::Stream(stream) => stream.readiness(),
            Endpoint::Udp(socket) => socket.readiness(),
            Endpoint::Unbound | Endpoint::Bound(_) => {
                Readiness { is_writable: true, has_hung_up: self.is_tcp, ..Readiness::default() }
            }
        };
        let events = [
            (readiness.is_readable, libc::EPOLLIN),
            (readiness.is_writable, libc::EPOLLOUT),
            (readiness.is_read_closed, libc::EPOLLRDHUP),
            (readiness.has_hung_up, libc::EPOLLHUP),
            (readiness.has_error, libc::EPOLLERR),
        ];
        events.iter().filter(|(holds, _)| *holds).map(|&(_, event)| event as u32).sum()
    }

    /// Only a socket of the node's network has events. A UDP socket becomes one here.
    pub fn prepare_for_events(&self) -> Result<()> {
        if !self.is_tcp {
            return self.bind_if_unbound();
        }
        match self.state().endpoint {
            Endpoint::Unbound | Endpoint::Bound(_) => {
                unserved("epoll_ctl(before connect or listen)")
            }
            _ => Ok(()),
        }
    }

    /// Begins or ends the reports of its changes under this descriptor.
    pub fn watch(&self, fd: Fd, is_watched: bool) {
        match &self.state().endpoint {
            Endpoint::Listener(listener) => listener.watch(fd, is_watched),
            Endpoint::Stream(stream) => stream.watch(fd, is_watched),
            Endpoint::Udp(socket) => socket.watch(fd, is_watched),
            Endpoint::Unbound | Endpoint::Bound(_) => {}
        }
    }
}

impl State {
    const fn new(flags: i32, options: Options, endpoint: Endpoint) -> Self {
        Self { is_blocking: flags & libc::SOCK_NONBLOCK == 0, options, address: None, endpoint }
    }

    fn apply_options(&self) {
        let options = &self.options;
        match &self.endpoint {
            Endpoint::Bound(listener) | Endpoint::Listener(listener) => {
                listener.set_options(options.of_tcp());
            }
            Endpoint::Stream(stream) => stream.set_options(options.of_tcp()),
            Endpoint::Udp(socket) => {
                let reuses_address = options.number(REUSES_ADDRESS) != 0;
                socket.set_options(options.number(RECEIVE_BYTES) as usize, reuses_address);
            }
            Endpoint::Unbound => {}
        }
    }
}
