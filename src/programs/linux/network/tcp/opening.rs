//! How connections begin: ports, listeners and the handshake.
//!
//! Sources: bind(2), listen(2), connect(2), and socket(7) for the sharing of ports.

use std::collections::VecDeque;
use std::net::SocketAddr;

use elara_tcp::connection::{Connection, Settings};
use elara_tcp::segment::{Content, TcpSegment};

use super::Tcp;
use super::endpoint::{Backlog, Endpoint, Owner};
use crate::errno::{EADDRINUSE, EADDRNOTAVAIL, Result, ensure};
use crate::network::address::Route;
use crate::network::ports::{Binding, SocketId, choose};

impl Tcp {
    /// Gives a socket an address. Port 0 means any.
    pub(super) fn bind(&mut self, id: SocketId, mut address: SocketAddr) -> Result {
        if address.port() == 0 {
            address.set_port(self.ports.unused().ok_or(EADDRINUSE)?);
        }

        let own = Binding { common: &self.endpoints[&id].common, ip: address.ip() };
        let others = self.ports.holders(address.port()).filter(|&other| other != id);
        let is_taken =
            others.map(|other| &self.endpoints[&other]).any(|other| match other.backlog {
                Some(_) => own.excludes_listener(other.binding()),
                None => own.excludes(other.binding()),
            });
        ensure(!is_taken, EADDRINUSE)?;

        self.ports.hold(address.port(), id);
        self.endpoint(id).local = address;
        Ok(())
    }

    /// Makes a socket a listener with an accept queue of `limit`, or changes the limit of a
    /// listener.
    pub(super) fn listen(&mut self, id: SocketId, limit: usize) -> Result {
        let endpoint = self.endpoint(id);
        assert!(endpoint.connection.is_none(), "a listener has no connection");
        if let Some(backlog) = &mut endpoint.backlog {
            backlog.limit = limit;
            return Ok(());
        }

        // Bind again, to repeat the check: two sockets with `SO_REUSEADDR` can have the same
        // address, but only one of them can listen. A socket without a port gets one here.
        let local = endpoint.local;
        self.bind(id, local)?;

        let endpoint = self.endpoint(id);
        endpoint.backlog = Some(Backlog { limit, queue: VecDeque::new() });
        let port = endpoint.local.port();
        self.listeners.insert((port, id));
        Ok(())
    }

    /// Resets the connections that a listener has not accepted. Does nothing for another socket.
    pub(super) fn stop_listening(&mut self, id: SocketId) {
        let endpoint = self.endpoint(id);
        let Some(backlog) = endpoint.backlog.take() else { return };
        endpoint.common.queues.wake_both();
        let port = endpoint.local.port();
        self.listeners.remove(&(port, id));

        for child in backlog.queue {
            self.abort(child);
            self.endpoint(child).owner = Owner::Nobody;
            self.after_change(child);
        }
    }

    /// Opens a connection, which begins with a SYN.
    pub(super) fn connect(&mut self, id: SocketId, to: SocketAddr) -> Result {
        let mut route = self.host.route(self.endpoints[&id].local, to)?;
        if route.from.port() == 0 {
            route.from.set_port(self.port_for(route).ok_or(EADDRNOTAVAIL)?);
        }
        ensure(!self.routes.contains_key(&route), EADDRNOTAVAIL)?;

        let settings = self.settings(id, route.to);
        let connection = Connection::open(route, self.random.word(), settings, self.now);
        self.attach(id, connection);
        Ok(())
    }

    /// The settings of a connection to `peer`, from the options of a socket.
    pub(super) fn settings(&self, id: SocketId, peer: SocketAddr) -> Settings {
        self.endpoints[&id].settings(!self.host.owns(peer.ip()), self.has_linux_backoff)
    }

    /// An ephemeral port for a route. Connections to different peers can share one, but not with a
    /// socket that only is bound or listens. A socket never connects to itself.
    fn port_for(&self, route: Route) -> Option<u16> {
        self.ports.ephemeral(|port| {
            let from = SocketAddr::new(route.from.ip(), port);
            from != route.to
                && !self.routes.contains_key(&Route { from, ..route })
                && self.ports.holders(port).all(|other| self.endpoints[&other].connection.is_some())
        })
    }

    /// Gives an endpoint a new connection, and registers its route and its port.
    fn attach(&mut self, id: SocketId, connection: Connection) {
        let route = connection.route;
        let earlier = self.routes.insert(route, id);
        assert!(earlier.is_none(), "a route has one connection");
        self.ports.hold(route.from.port(), id);

        let endpoint = self.endpoint(id);
        endpoint.local = route.from;
        endpoint.connection = Some(Box::new(connection));
        self.after_change(id);
    }

    /// The listener that gets a SYN with this route.
    fn listener_for(&self, Route { from, to }: Route) -> Option<SocketId> {
        let candidates = self
            .listeners
            .range((to.port(), 0)..=(to.port(), SocketId::MAX))
            .filter_map(|&(_, id)| {
                let binding = self.endpoints[&id].binding();
                binding.covers(to.ip()).then(|| (binding.rank(), id))
            });
        choose(candidates, from.port())
    }

    /// Handles a segment whose route has no connection. A SYN (`Content::Open`) to a listener
    /// begins one. Any other segment is refused with a reset, if it calls for one.
    pub(super) fn receive_unknown(&mut self, segment: &TcpSegment) {
        if segment.content != Content::Open {
            return self.refuse(segment);
        }
        let Some(listener) = self.listener_for(segment.route) else { return self.refuse(segment) };

        // If the accept queue is full, or the node's sockets hold too many bytes, the SYN is
        // dropped, and the client sends it again.
        let endpoint = &self.endpoints[&listener];
        if endpoint.backlog.as_ref().is_some_and(Backlog::is_full)
            || endpoint.common.check_budget().is_err()
        {
            return;
        }

        let settings = self.settings(listener, segment.route.from);
        let id = self.add(endpoint.common.child());
        self.endpoint(id).owner = Owner::Handshake(listener);
        let connection = Connection::accept(segment, self.random.word(), settings, self.now);
        self.attach(id, connection);
    }

    /// Moves a connection to the accept queue of its listener, and returns whether that was
    /// possible. If the queue is full, the handshake is repeated later.
    pub(super) fn enqueue(&mut self, id: SocketId, listener: SocketId) -> bool {
        let Some(Endpoint { backlog: Some(backlog), common, .. }) =
            self.endpoints.get_mut(&listener)
        else {
            // The socket no longer listens.
            self.abort(id);
            return false;
        };

        if backlog.is_full() {
            return false;
        }

        backlog.queue.push_back(id);
        common.queues.readable.wake();
        self.endpoint(id).owner = Owner::Listener;
        true
    }
}
