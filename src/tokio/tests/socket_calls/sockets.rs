//! Makes the calls of a sequence with the types of `super::net`, and describes their results.

use std::fmt::Debug;
use std::future::poll_fn;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{ErrorKind, IoSlice, Result};
use std::net::{Shutdown, SocketAddr};
use std::path::Path;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rustix::net::sockopt;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadBuf};
use tokio::net::TcpSocket;
use tokio::task::{unconstrained, yield_now};

use super::net::{TcpListener, TcpStream, UdpSocket};
use crate::socket_calls::{Call, OptionName, StreamCall, UdpCall};

/// More than small buffers take on Linux, and much less than the default ones.
const FLOOD_BYTES: usize = 64 << 10;

pub async fn results(folder: &Path, calls: &[Call]) -> Vec<String> {
    let [one, other, ..] =
        BuildHasherDefault::<DefaultHasher>::new().hash_one(folder).to_le_bytes();
    let mut sockets = Sockets { subnet: [one | 1, other], ..Sockets::default() };

    let mut results = Vec::new();
    for (number, call) in (0..).zip(calls) {
        results.push(sockets.call(*call, number).await.unwrap_or_else(|| "none".to_owned()));
        take_events().await;
    }
    drop(sockets);
    // A node that never waits is taken for a busy loop.
    tokio::time::sleep(Duration::from_millis(1)).await;
    results
}

/// Lets the runtime ask epoll for events.
async fn take_events() {
    yield_now().await;
    yield_now().await;
}

#[derive(Default)]
struct Sockets {
    /// The two middle bytes of its loopback addresses. Each socket has an address of its own, so
    /// a port that Linux chooses twice does not connect two sockets, even of different tests.
    subnet: [u8; 2],
    addresses: Vec<SocketAddr>,
    /// The two addresses of each connection, from its client.
    routes: Vec<(SocketAddr, SocketAddr)>,
    listeners: Vec<TcpListener>,
    streams: Vec<TcpStream>,
    udp: Vec<UdpSocket>,
}

impl Sockets {
    /// `None` if there is no socket for the call. `number` makes the bytes of each write distinct.
    async fn call(&mut self, call: Call, number: u8) -> Option<String> {
        Some(match call {
            Call::Listen { at, reuses_address } => text(self.listen(at, reuses_address).await),
            Call::Connect(to) => text(self.connect(*pick(&self.addresses, to)?).await),
            Call::Accept(listener) => {
                let listener = pick(&self.listeners, listener)?;
                let local = listener.local_addr().unwrap();
                let Poll::Ready(accepted) = poll_once(listener.accept()) else {
                    return Some("pending".to_owned());
                };
                let (stream, peer) = accepted.unwrap();
                stream.set_nodelay(true).unwrap();
                // Some versions of tokio take a new stream for readable, until its first read.
                take_events().await;
                let first_read = text(stream.try_read(&mut []));
                self.streams.push(stream);
                let route = self.routes.iter().rposition(|route| *route == (peer, local));
                format!("{route:?}, {first_read}")
            }
            Call::CloseListener(listener) => remove(&mut self.listeners, listener)?,
            Call::Stream(stream, call) => self.on_stream(stream, call, number)?,
            Call::Bind(at) => text(self.bind(at).await),
            Call::Udp(socket, call) => self.on_udp(socket, call, number)?,
            Call::SetOption { is_tcp, name, value } => set_option(is_tcp, name, value),
            Call::Flood(bytes) => text(flood(self.address(None), bytes).await),
        })
    }

    /// An earlier address, or a new one with the port 0.
    fn address(&self, at: Option<usize>) -> SocketAddr {
        let [one, other] = self.subnet;
        let new = ([127, one, other, 1 + self.addresses.len() as u8], 0).into();
        at.and_then(|at| pick(&self.addresses, at).copied()).unwrap_or(new)
    }

    /// The number of an address, which is added if it is new.
    fn add(&mut self, address: SocketAddr) -> Option<usize> {
        if self.number_of(address).is_none() {
            self.addresses.push(address);
        }
        self.number_of(address)
    }

    fn number_of(&self, address: SocketAddr) -> Option<usize> {
        self.addresses.iter().position(|known| *known == address)
    }

    async fn listen(&mut self, at: Option<usize>, reuses_address: bool) -> Result<Option<usize>> {
        let listener = if reuses_address {
            TcpListener::bind(self.address(at)).await?
        } else {
            let socket = TcpSocket::new_v4()?;
            socket.bind(self.address(at))?;
            TcpListener::from_std(socket.listen(128)?.into_std()?)?
        };
        let number = self.add(listener.local_addr()?);
        self.listeners.push(listener);
        Ok(number)
    }

    async fn connect(&mut self, to: SocketAddr) -> Result<()> {
        let stream = TcpStream::connect(to).await?;
        stream.set_nodelay(true)?;
        self.routes.push((stream.local_addr()?, to));
        self.streams.push(stream);
        Ok(())
    }

    async fn bind(&mut self, at: Option<usize>) -> Result<Option<usize>> {
        let socket = UdpSocket::bind(self.address(at)).await?;
        let number = self.add(socket.local_addr()?);
        self.udp.push(socket);
        Ok(number)
    }

    fn on_stream(&mut self, index: usize, call: StreamCall, number: u8) -> Option<String> {
        let position = index.checked_rem(self.streams.len())?;
        let stream = &mut self.streams[position];
        let shut_down = |stream: &TcpStream, how| text(SockRef::from(stream).shutdown(how));
        Some(match call {
            StreamCall::Write(count) => polled(stream.write(&bytes(count, number))),
            StreamCall::TryWrite(count) => text(stream.try_write(&bytes(count, number))),
            StreamCall::WriteVectored(first, second) => {
                let parts = [bytes(first, number), bytes(second, !number)];
                polled(stream.write_vectored(&parts.each_ref().map(|part| IoSlice::new(part))))
            }
            StreamCall::Read(count) => read(count, async |to| stream.read(to).await),
            StreamCall::TryRead(count) => read(count, async |to| stream.try_read(to)),
            StreamCall::Peek(count) => read(count, async |to| stream.peek(to).await),
            StreamCall::Readable => polled(stream.readable()),
            StreamCall::Writable => polled(stream.writable()),
            StreamCall::Shutdown => polled(stream.shutdown()),
            StreamCall::ShutDownReading => shut_down(stream, Shutdown::Read),
            StreamCall::ShutDownWriting => shut_down(stream, Shutdown::Write),
            StreamCall::ShutDownBoth => shut_down(stream, Shutdown::Both),
            StreamCall::TakeError => text(stream.take_error().unwrap().map_or(Ok(()), Err)),
            StreamCall::Peer => text(stream.peer_addr().map(|peer| self.number_of(peer))),
            StreamCall::Close => remove(&mut self.streams, index)?,
            StreamCall::Abort => {
                SockRef::from(&*stream).set_linger(Some(Duration::ZERO)).unwrap();
                remove(&mut self.streams, index)?
            }
        })
    }

    fn on_udp(&mut self, index: usize, call: UdpCall, number: u8) -> Option<String> {
        let socket = pick(&self.udp, index)?;
        let address = |to| pick(&self.addresses, to).copied();
        let mut sender = None;
        let mut note = |(count, from)| {
            sender = self.number_of(from);
            count
        };
        let result = match call {
            UdpCall::Connect(to) => polled(socket.connect(address(to)?)),
            UdpCall::Send(count) => polled(socket.send(&bytes(count, number))),
            UdpCall::TrySend(count) => text(socket.try_send(&bytes(count, number))),
            UdpCall::SendTo { to, bytes: count } => {
                polled(socket.send_to(&bytes(count, number), address(to)?))
            }
            UdpCall::Receive(count) => {
                read(count, async |to| socket.recv_from(to).await.map(&mut note))
            }
            UdpCall::TryReceive(count) => {
                read(count, async |to| socket.try_recv_from(to).map(&mut note))
            }
            UdpCall::PollReceive(count) => read(count, async |to| {
                let mut to = ReadBuf::new(to);
                let from = poll_fn(|context| socket.poll_recv_from(context, &mut to)).await?;
                Ok(note((to.filled().len(), from)))
            }),
            UdpCall::Peek(count) => {
                read(count, async |to| socket.peek_from(to).await.map(&mut note))
            }
            UdpCall::Readable => polled(socket.readable()),
            UdpCall::TakeError => text(socket.take_error().unwrap().map_or(Ok(()), Err)),
            UdpCall::Peer => text(socket.peer_addr().map(|peer| self.number_of(peer))),
            UdpCall::Close => return remove(&mut self.udp, index),
        };
        Some(sender.map_or_else(|| result.clone(), |sender| format!("{result} from {sender}")))
    }
}

fn set_option(is_tcp: bool, name: OptionName, value: u32) -> String {
    let style = if is_tcp { Type::STREAM } else { Type::DGRAM };
    let socket = &Socket::new(Domain::IPV4, style, None).unwrap();
    let seconds = Duration::from_secs(value.into());
    macro_rules! set_and_get {
        ($set:ident($value:expr), $get:ident) => {{
            let set = sockopt::$set(socket, $value).map_err(Into::into);
            // The defaults are settings of the machine.
            let is_set = set.is_ok();
            let value = sockopt::$get(socket).map(|value| is_set.then_some(value));
            format!("{}, {}", text(set), text(value.map_err(Into::into)))
        }};
    }
    match name {
        OptionName::KeepaliveIdle => set_and_get!(set_tcp_keepidle(seconds), tcp_keepidle),
        OptionName::KeepaliveInterval => set_and_get!(set_tcp_keepintvl(seconds), tcp_keepintvl),
        OptionName::KeepaliveProbes => set_and_get!(set_tcp_keepcnt(value), tcp_keepcnt),
        OptionName::UserTimeout => set_and_get!(set_tcp_user_timeout(value), tcp_user_timeout),
        OptionName::NoDelay => set_and_get!(set_tcp_nodelay(value > 0), tcp_nodelay),
        OptionName::HopLimit => set_and_get!(set_ip_ttl(value), ip_ttl),
        OptionName::ReceiveBuffer => {
            set_and_get!(set_socket_recv_buffer_size(value as usize), socket_recv_buffer_size)
        }
        OptionName::SendBuffer => {
            set_and_get!(set_socket_send_buffer_size(value as usize), socket_send_buffer_size)
        }
    }
}

/// Whether buffers of this size hold the writer up.
async fn flood(at: SocketAddr, buffer_bytes: u32) -> Result<bool> {
    let server = TcpSocket::new_v4()?;
    server.set_recv_buffer_size(buffer_bytes)?;
    server.bind(at)?;
    let listener = server.listen(1)?;
    let client = TcpStream::connect(listener.local_addr()?).await?;
    SockRef::from(&client).set_send_buffer_size(buffer_bytes as usize)?;

    let mut written = 0;
    while written < FLOOD_BYTES {
        take_events().await;
        match client.try_write(&[0; 4_096]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            result => written += result?,
        }
    }
    Ok(written < FLOOD_BYTES)
}

fn pick<T>(items: &[T], index: usize) -> Option<&T> {
    items.get(index.checked_rem(items.len())?)
}

fn remove<T>(items: &mut Vec<T>, index: usize) -> Option<String> {
    items.remove(index.checked_rem(items.len())?);
    Some("closed".to_owned())
}

fn bytes(count: usize, first: u8) -> Vec<u8> {
    (first..=u8::MAX).cycle().take(count).collect()
}

/// Polls a call once. A preemption of the task must not make it wait.
fn poll_once<T>(call: impl Future<Output = T>) -> Poll<T> {
    pin!(unconstrained(call)).poll(&mut Context::from_waker(Waker::noop()))
}

fn polled<T: Debug>(call: impl Future<Output = Result<T>>) -> String {
    match poll_once(call) {
        Poll::Ready(result) => text(result),
        Poll::Pending => "pending".to_owned(),
    }
}

/// The number of bytes that a read returns, and their checksum.
fn read(count: usize, call: impl AsyncFnOnce(&mut [u8]) -> Result<usize>) -> String {
    polled(async {
        let mut buffer = vec![0; count];
        let count = call(&mut buffer).await?;
        let add = |sum: u16, byte: &u8| sum.wrapping_mul(31).wrapping_add((*byte).into());
        Ok((count, buffer[..count].iter().fold(0, add)))
    })
}

/// tokio gives `WouldBlock` a number only if it has made the system call.
fn text<T: Debug>(result: Result<T>) -> String {
    match result {
        Ok(value) => format!("{value:?}"),
        Err(error) if error.kind() == ErrorKind::WouldBlock => "would block".to_owned(),
        Err(error) => format!("{:?} {:?}", error.kind(), error.raw_os_error()),
    }
}
