//! The operations of a TCP socket, with the errors of Linux in each state.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use elara_base::node::intervention::InterventionResult;
use elara_base::node::note::SocketUse;
use elara_base::primitives::network_error::NetworkError;
use elara_base::primitives::time::LocalTime;
use elara_tcp::connection::Phase;
use nix::libc;

use super::Tcp;
use super::endpoint::{Endpoint, Owner};
use crate::buffers::Buffers;
use crate::call::Call;
use crate::descriptors::Events;
use crate::errno::{EAGAIN, EALREADY, ECONNABORTED, ECONNRESET, EINPROGRESS, EINVAL, EISCONN};
use crate::errno::{ENOTCONN, EPIPE, Result, ensure};
use crate::network::address;
use crate::network::common::SocketCommon;
use crate::network::message::{Outgoing, Received};
use crate::network::ports::SocketId;
use crate::network::socket::Protocol;

#[derive(Debug)]
pub(in crate::network) struct TcpSocket {
    tcp: Rc<RefCell<Tcp>>,
    id: SocketId,
    common: Rc<SocketCommon>,
}

impl TcpSocket {
    pub fn new(tcp: &Rc<RefCell<Tcp>>, common: Rc<SocketCommon>) -> Self {
        let id = tcp.borrow_mut().add(Rc::clone(&common));
        Self { tcp: Rc::clone(tcp), id, common }
    }

    fn endpoint(&self) -> RefMut<'_, Endpoint> {
        RefMut::map(self.tcp.borrow_mut(), |tcp| tcp.endpoint(self.id))
    }

    fn after_change(&self) {
        self.tcp.borrow_mut().after_change(self.id);
    }

    fn note(&self, usage: SocketUse, bytes: &[u8]) {
        self.tcp.borrow_mut().note(self.id, usage, bytes);
    }

    /// Lets its new connection fail, if a fault has taken the route.
    fn check_route(&self, call: &mut Call<'_>) {
        let host = self.tcp.borrow().host;
        let to = self.endpoint().connected().route.to;
        if let Some(peer) = host.node_at(to.ip()).filter(|peer| *peer != host.node)
            && call.machine.meets_network_error(NetworkError::HostUnreachable, peer)
        {
            self.endpoint().connected().lose_route();
        }
    }

    /// Resets the connections, if a fault is aimed at the write that follows.
    fn before_write(&self, call: &mut Call<'_>) {
        let network = &mut call.kernel.network;
        if network.faults.awaits_write()
            && self.endpoint().phase() == Phase::Open
            && self.endpoint().connected().settings.is_remote
            && let Some(fault) = network.faults.count_write()
        {
            let result = InterventionResult::ResetBeforeWrite(network.reset_connections());
            call.machine.report_intervention(fault, result);
        }
    }

    /// Ends its connection or its listening, so that it is like a new socket.
    fn disconnect(&self) {
        let mut tcp = self.tcp.borrow_mut();
        tcp.stop_listening(self.id);
        if tcp.endpoint(self.id).connection.is_some() {
            tcp.abort(self.id);
            tcp.after_change(self.id);
        }

        // A port that the program has chosen with `bind` stays with the socket.
        let Endpoint { local, requested, .. } = *tcp.endpoint(self.id);
        if requested.port() == 0 {
            tcp.ports.release(local.port(), self.id);
        }
        tcp.endpoint(self.id).reset();
    }

    /// The result of a repeated `connect`, by which a program or a blocked call learns how the
    /// first one has ended.
    fn finish_connecting(&self) -> Result {
        let phase = self.endpoint().phase();
        ensure(phase != Phase::Opening, EALREADY)?;

        self.endpoint().is_connecting = false;
        if phase == Phase::Open {
            return Ok(());
        }

        // The handshake has failed. The error is gone if the program has read `SO_ERROR`.
        self.disconnect();
        self.common.take_error()?;
        Err(ECONNABORTED)
    }
}

impl Protocol for TcpSocket {
    fn common(&self) -> &SocketCommon {
        &self.common
    }

    fn bind(&self, _call: &mut Call<'_>, address: &[u8]) -> Result {
        let mut tcp = self.tcp.borrow_mut();
        let address = address::decode_local(tcp.host, &self.common, address)?;
        ensure(tcp.endpoint(self.id).local.port() == 0, EINVAL)?;

        tcp.bind(self.id, address)?;
        tcp.endpoint(self.id).requested = address;
        Ok(())
    }

    fn connect(&self, call: &mut Call<'_>, address: &[u8]) -> Result {
        // Connecting to `AF_UNSPEC` dissolves the connection. See connect(2).
        if address::family(address)? == libc::AF_UNSPEC {
            self.disconnect();
            return Ok(());
        }
        if self.endpoint().is_connecting {
            return self.finish_connecting();
        }

        ensure(!self.is_listening(), EISCONN)?;
        ensure(self.endpoint().connection.is_none(), EISCONN)?;
        let to = address::decode_peer(&self.common, address)?;
        // This fails with `ENOBUFS` if the node's sockets together hold too many bytes.
        self.common.check_budget()?;

        // An error of an earlier attempt must not fail this one.
        _ = self.common.take_error();
        self.tcp.borrow_mut().connect(self.id, to)?;
        self.check_route(call);
        self.endpoint().is_connecting = true;
        Err(EINPROGRESS)
    }

    fn listen(&self, _call: &Call<'_>, backlog: usize) -> Result {
        ensure(self.endpoint().connection.is_none(), EINVAL)?;
        self.tcp.borrow_mut().listen(self.id, backlog)
    }

    fn is_listening(&self) -> bool {
        self.endpoint().backlog.is_some()
    }

    fn accept(&self) -> Result<(Box<dyn Protocol>, Vec<u8>)> {
        let mut tcp = self.tcp.borrow_mut();
        let backlog = tcp.endpoint(self.id).backlog.as_mut().ok_or(EINVAL)?;
        let id = backlog.queue.pop_front().ok_or(EAGAIN)?;

        let child = tcp.endpoint(id);
        assert!(child.owner == Owner::Listener, "a connection is accepted once");
        child.owner = Owner::Socket;

        let peer = address::encode(self.common.kind.domain, child.connected().route.to);
        let socket = Self { tcp: Rc::clone(&self.tcp), id, common: Rc::clone(&child.common) };
        Ok((Box::new(socket), peer))
    }

    fn shut_down(&self, reading: bool, writing: bool) -> Result {
        let phase = self.endpoint().phase();
        match phase {
            Phase::Open => {
                self.common.shut(reading, writing);
                if writing {
                    self.endpoint().connected().close();
                    self.after_change();
                }
                self.endpoint().is_connecting = false;
            }
            // As in Linux, a shutdown during the handshake aborts it.
            Phase::Opening => {
                self.disconnect();
                self.common.fail(ECONNRESET);
            }
            _ if !self.is_listening() => return Err(ENOTCONN),
            // A listener stops listening if it may no longer read, and ignores the other direction.
            _ if reading => self.disconnect(),
            _ => {}
        }
        Ok(())
    }

    fn local_address(&self) -> Vec<u8> {
        address::encode(self.common.kind.domain, self.endpoint().local)
    }

    fn peer_address(&self) -> Result<Vec<u8>> {
        let mut endpoint = self.endpoint();
        ensure(endpoint.phase() == Phase::Open, ENOTCONN)?;
        Ok(address::encode(self.common.kind.domain, endpoint.connected().route.to))
    }

    fn heard_at(&self) -> Option<LocalTime> {
        let mut endpoint = self.endpoint();
        (endpoint.phase() == Phase::Open).then(|| endpoint.connected().heard_at)
    }

    fn send(&self, call: &mut Call<'_>, message: &Outgoing<'_>, start: usize) -> Result<usize> {
        self.before_write(call);
        // After a partial write, the error is left for the next call.
        if start == 0 {
            self.common.take_error()?;
        }

        let mut endpoint = self.endpoint();
        ensure(endpoint.phase() != Phase::Opening, EAGAIN)?;
        ensure(endpoint.phase() == Phase::Open && !self.common.is_write_shut.get(), EPIPE)?;
        ensure(endpoint.room() > 0 || message.buffers.len() == 0, EAGAIN)?;

        let bytes = message.buffers.gather(start, endpoint.room())?;
        endpoint.connected().sender.write(&bytes);
        drop(endpoint);
        self.note(SocketUse::Wrote, &bytes);
        self.after_change();
        Ok(bytes.len())
    }

    /// `start` is the number of bytes that this call has received already. With `MSG_PEEK` they are
    /// still in the connection, and must be skipped.
    fn receive(&self, buffers: &Buffers, start: usize, flags: i32) -> Result<Received> {
        let is_peek = flags & libc::MSG_PEEK != 0;
        let skipped = if is_peek { start } else { 0 };
        let mut endpoint = self.endpoint();

        if endpoint.unread() <= skipped {
            let is_finished = endpoint
                .connection
                .as_ref()
                .is_some_and(|connection| connection.receiver.is_finished());
            let is_connected = endpoint.connection.is_some();
            let has_lost_peer = is_finished || endpoint.phase() == Phase::Closed;
            drop(endpoint);
            if has_lost_peer {
                self.note(SocketUse::Read(0), &[]);
            }

            // After a partial read, the error is left for the next call. After the peer's FIN, the
            // reader gets the end of the stream instead.
            if start == 0 && !is_finished {
                self.common.take_error()?;
            }
            ensure(is_connected, ENOTCONN)?;
            ensure(self.common.is_read_shut.get(), EAGAIN)?;
            return Ok(Received::bytes(0));
        }

        let connection = endpoint.connected();
        let bytes = connection.receiver.peek(skipped, buffers.len() - start);
        // With TCP, this flag discards the bytes.
        if flags & libc::MSG_TRUNC == 0 {
            buffers.scatter(start, &bytes)?;
        }

        if !is_peek {
            connection.consume(bytes.len());
            drop(endpoint);
            if !bytes.is_empty() {
                self.note(SocketUse::Read(bytes.len()), &[]);
            }
            self.after_change();
        }
        Ok(Received::bytes(bytes.len()))
    }

    fn events(&self) -> Events {
        self.endpoint().events()
    }

    fn unread(&self) -> Result<usize> {
        ensure(!self.is_listening(), EINVAL)?;
        Ok(self.endpoint().unread())
    }

    fn unsent(&self) -> usize {
        self.endpoint().unsent()
    }

    fn option(&self, level: i32, name: i32) -> Option<Vec<u8>> {
        let is_tcp_info = level == libc::IPPROTO_TCP && name == libc::TCP_INFO;
        is_tcp_info.then(|| self.endpoint().tcp_info())
    }

    fn on_option(&self) {
        let mut tcp = self.tcp.borrow_mut();
        let Some(connection) = &tcp.endpoints[&self.id].connection else { return };

        let settings = tcp.settings(self.id, connection.route.to);
        tcp.endpoint(self.id).connected().settings = settings;
        tcp.after_change(self.id);
    }
}

impl Drop for TcpSocket {
    fn drop(&mut self) {
        self.tcp.borrow_mut().close(self.id);
    }
}
