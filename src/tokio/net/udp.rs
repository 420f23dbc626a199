//! UDP sockets.

use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::{future, io};

use tokio::io::ReadBuf;

use super::lookup::{ToSocketAddrs, invalid, lookup_host, try_each};
use crate::handle::{Either, Socket, either};
use crate::network::udp::SimulatedUdp;
use crate::process::Process;

/// As [`tokio::net::UdpSocket`], without broadcast and multicast.
#[derive(Debug)]
pub struct UdpSocket(pub(super) Socket<tokio::net::UdpSocket, SimulatedUdp>);

impl UdpSocket {
    /// Opens a socket at an address. The port 0 means any free one.
    pub async fn bind<A: ToSocketAddrs>(address: A) -> io::Result<Self> {
        let Some(process) = Process::current() else {
            return Ok(Self(Either::Real(tokio::net::UdpSocket::bind(address).await?)));
        };
        let bind = |address| future::ready(SimulatedUdp::bind(&process, address));
        Ok(Self(Either::Simulated(try_each(address, bind).await?.into())))
    }

    /// Sets the only peer from which it receives, and to which [`send`](Self::send) sends.
    pub async fn connect<A: ToSocketAddrs>(&self, peer: A) -> io::Result<()> {
        match &self.0 {
            Either::Real(socket) => socket.connect(peer).await,
            Either::Simulated(socket) => {
                try_each(peer, |peer| future::ready(socket.connect(peer))).await
            }
        }
    }

    /// Sends a datagram to the first address of a host.
    pub async fn send_to<A: ToSocketAddrs>(&self, bytes: &[u8], to: A) -> io::Result<usize> {
        let to = lookup_host(to).await?.next().ok_or_else(|| invalid("no address to send to"))?;
        either!(&self.0, socket => socket.send_to(bytes, to).await)
    }

    /// Sends a datagram, or fails with `WouldBlock`.
    pub fn try_send_to(&self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        either!(&self.0, socket => socket.try_send_to(bytes, to))
    }

    /// Polls to send a datagram.
    pub fn poll_send_to(
        &self,
        context: &mut Context<'_>,
        bytes: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        either!(&self.0, socket => socket.poll_send_to(context, bytes, to))
    }

    /// Sends a datagram to the connected peer.
    pub async fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        either!(&self.0, socket => socket.send(bytes).await)
    }

    /// Sends a datagram to the connected peer, or fails with `WouldBlock`.
    pub fn try_send(&self, bytes: &[u8]) -> io::Result<usize> {
        either!(&self.0, socket => socket.try_send(bytes))
    }

    /// Waits for a datagram, and returns its length and its sender. Bytes that do not fit are lost.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, socket => socket.recv_from(buffer).await)
    }

    /// Takes a datagram that has arrived, or fails with `WouldBlock`.
    pub fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, socket => socket.try_recv_from(buffer))
    }

    /// Polls for a datagram.
    pub fn poll_recv_from(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        either!(&self.0, socket => socket.poll_recv_from(context, buffer))
    }

    /// Waits for a datagram, and leaves it in the queue.
    pub async fn peek_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        either!(&self.0, socket => socket.peek_from(buffer).await)
    }

    /// As [`recv_from`](Self::recv_from), without the sender.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let (length, _) = self.recv_from(buffer).await?;
        Ok(length)
    }

    /// As [`try_recv_from`](Self::try_recv_from), without the sender.
    pub fn try_recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let (length, _) = self.try_recv_from(buffer)?;
        Ok(length)
    }

    /// Waits until a read may succeed.
    pub async fn readable(&self) -> io::Result<()> {
        either!(&self.0, socket => socket.readable().await)
    }

    /// Waits until a write may succeed.
    pub async fn writable(&self) -> io::Result<()> {
        either!(&self.0, socket => socket.writable().await)
    }

    /// The address of this end.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, socket => socket.local_addr())
    }

    /// The address of the other end.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        either!(&self.0, socket => socket.peer_addr())
    }
}
