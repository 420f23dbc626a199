//! TCP listeners and streams.

use std::future::{self, poll_fn};
use std::io::{self, ErrorKind, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::ReadBuf;

use super::lookup::{ToSocketAddrs, try_each};
use super::tcp::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, WriteHalf};
use crate::handle::{Either, Socket, either};
use crate::network::tcp::{SimulatedListener, SimulatedStream};
use crate::process::Process;

/// As [`tokio::net::TcpListener`]. A simulated one has no limit on its backlog.
#[derive(Debug)]
pub struct TcpListener(pub(super) Socket<tokio::net::TcpListener, SimulatedListener>);

impl TcpListener {
    /// Listens at an address. The port 0 means any free one.
    pub async fn bind<A: ToSocketAddrs>(address: A) -> io::Result<Self> {
        let Some(process) = Process::current() else {
            return Ok(Self(Either::Real(tokio::net::TcpListener::bind(address).await?)));
        };
        let bind = |address| future::ready(SimulatedListener::bind(&process, address));
        Ok(Self(Either::Simulated(try_each(address, bind).await?.into())))
    }

    /// Waits for a connection, and returns it with the address of its other end.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        // With `poll_accept`, a real listener would wake only the last of several tasks.
        if let Either::Real(listener) = &self.0 {
            let (stream, peer) = listener.accept().await?;
            return Ok((TcpStream(Either::Real(stream)), peer));
        }
        poll_fn(|context| self.poll_accept(context)).await
    }

    /// Polls for a connection.
    pub fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let (stream, peer) = ready!(match &self.0 {
            Either::Real(listener) => {
                listener.poll_accept(context).map_ok(|(stream, peer)| (Either::Real(stream), peer))
            }
            Either::Simulated(listener) => listener
                .poll_accept(context)
                .map_ok(|(stream, peer)| (Either::Simulated(stream.into()), peer)),
        })?;
        Poll::Ready(Ok((TcpStream(stream), peer)))
    }

    /// The address at which it listens.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, socket => socket.local_addr())
    }
}

/// As [`tokio::net::TcpStream`].
#[derive(Debug)]
pub struct TcpStream(pub(super) Socket<tokio::net::TcpStream, SimulatedStream>);

impl TcpStream {
    /// Opens a connection.
    pub async fn connect<A: ToSocketAddrs>(address: A) -> io::Result<Self> {
        let Some(process) = Process::current() else {
            return Ok(Self(Either::Real(tokio::net::TcpStream::connect(address).await?)));
        };
        let connect = |address| SimulatedStream::connect(&process, address);
        Ok(Self(Either::Simulated(try_each(address, connect).await?.into())))
    }

    /// The address of this end.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, socket => socket.local_addr())
    }

    /// The address of the other end.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, socket => socket.peer_addr())
    }

    /// The option `TCP_NODELAY`.
    pub fn nodelay(&self) -> io::Result<bool> {
        either!(&self.0, socket => socket.nodelay())
    }

    /// Sets `TCP_NODELAY`. A simulated stream always behaves as if it were set.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        either!(&self.0, socket => socket.set_nodelay(nodelay))
    }

    /// Takes the error that the next call would report.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        either!(&self.0, socket => socket.take_error())
    }

    /// Waits until a read may succeed.
    pub async fn readable(&self) -> io::Result<()> {
        either!(&self.0, socket => socket.readable().await)
    }

    /// Waits until a write may succeed.
    pub async fn writable(&self) -> io::Result<()> {
        either!(&self.0, socket => socket.writable().await)
    }

    /// Polls whether a read may succeed.
    pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&self.0, socket => socket.poll_read_ready(context))
    }

    /// Polls whether a write may succeed.
    pub fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(&self.0, socket => socket.poll_write_ready(context))
    }

    /// Reads what has arrived, or fails with `WouldBlock`.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        either!(&self.0, socket => socket.try_read(buffer))
    }

    /// Writes what fits into the send buffer, or fails with `WouldBlock`.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        either!(&self.0, socket => socket.try_write(bytes))
    }

    /// As [`try_write`](Self::try_write), for several parts.
    pub fn try_write_vectored(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        either!(&self.0, socket => socket.try_write_vectored(parts))
    }

    /// Reads bytes without consuming them.
    pub async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        poll_fn(|context| self.poll_peek(context, &mut ReadBuf::new(buffer))).await
    }

    /// Polls for bytes without consuming them.
    pub fn poll_peek(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        either!(&self.0, socket => socket.poll_peek(context, buffer))
    }

    /// Borrows its two directions, so that they can be used at the same time.
    pub const fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        (ReadHalf(self), WriteHalf(self))
    }

    /// Splits it into its two directions. Dropping the second one shuts that direction down.
    #[must_use]
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        let stream = Arc::new(self);
        (OwnedReadHalf(Arc::clone(&stream)), OwnedWriteHalf(stream, true))
    }

    /// `poll_read` through a shared reference, so that the halves of a stream can use it too. A
    /// real socket may be reported as ready although it is not, hence the loop.
    pub(super) fn poll_receive(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let stream = match &self.0 {
            Either::Real(stream) => stream,
            Either::Simulated(stream) => return stream.poll_read(context, buffer),
        };
        loop {
            ready!(stream.poll_read_ready(context))?;
            match stream.try_read_buf(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result.map(drop)),
            }
        }
    }

    /// Makes a write once the stream is ready for it, like `poll_receive`.
    pub(super) fn poll_send(
        &self,
        context: &mut Context<'_>,
        write: impl Fn(&Self) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.poll_write_ready(context))?;
            match write(self) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    /// Closes the writing direction, so that the peer reads the end of the stream.
    pub(super) fn shut_down(&self) {
        match &self.0 {
            // It only fails if the connection has ended already.
            Either::Real(stream) => _ = socket2::SockRef::from(stream).shutdown(Shutdown::Write),
            Either::Simulated(stream) => stream.shut_down(),
        }
    }
}
