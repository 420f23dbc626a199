//! Unix sockets: their names, their connections, and their end. A sender puts its messages directly
//! into the receiver's queue.
//!
//! A message can hold descriptions, and so other Unix sockets with messages, to any depth and in
//! cycles. So a closed socket does not drop its messages, but leaves them to
//! [`Unix::drop_discarded`]. A cycle stays until the node stops.
//!
//! Source: unix(7).

mod socket;
mod transfer;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::rc::{Rc, Weak};

use elara_base::primitives::random::Stream;
use nix::libc;

pub(super) use self::socket::UnixSocket;
use super::address;
use super::common::SocketCommon;
use super::message::QueuedMessage;
use crate::call::Call;
use crate::errno::{EADDRINUSE, ECONNREFUSED, ECONNRESET, EINVAL, EPROTOTYPE, Result, ensure};
use crate::files;
use crate::identity::{GROUP, USER};
use crate::processes::Pid;
use crate::wait_queue::WaitQueue;

/// `net.unix.max_dgram_qlen`
const DATAGRAMS_MAX: usize = 10;

/// The Unix sockets of a node.
#[derive(Debug)]
pub(super) struct Unix {
    /// The open sockets. A file in the tree refers to its socket by this id.
    ends: RefCell<BTreeMap<u64, Weak<UnixEndpoint>>>,
    /// The first is random, so that a file from before a restart leads to no socket.
    next_id: Cell<u64>,
    /// The ids of the sockets with names that begin with a zero.
    abstract_names: RefCell<BTreeMap<Vec<u8>, u64>>,
    discarded: RefCell<Vec<QueuedMessage>>,
}

/// A socket as its peers see it. It outlives the socket as long as a peer refers to it.
struct UnixEndpoint {
    id: u64,
    common: Rc<SocketCommon>,
    state: RefCell<State>,
}

/// The connections that a listener has not accepted.
#[derive(Default)]
struct UnixBacklog {
    limit: usize,
    queue: VecDeque<UnixSocket>,
}

impl UnixBacklog {
    /// Linux takes one more than the limit.
    fn is_full(&self) -> bool {
        self.queue.len() > self.limit
    }
}

#[derive(Default)]
struct State {
    /// A path without its final zero, or an abstract name with its first; empty if it has none.
    name: Vec<u8>,
    /// It stays when the peer is closed.
    peer: Option<Rc<UnixEndpoint>>,
    /// The process that has made the other end, or for a listener this one.
    peer_process: Option<Pid>,
    /// `Some` for a listener.
    backlog: Option<UnixBacklog>,
    queue: VecDeque<QueuedMessage>,
    /// The sockets that wait for room in the backlog or in the queue, by id.
    waiting: BTreeMap<u64, WaitQueue>,
    is_closed: bool,
}

/// It leaves out the peer, which refers back to it.
impl fmt::Debug for UnixEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("End").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Unix {
    pub fn new(random: &mut Stream) -> Self {
        Self {
            ends: RefCell::default(),
            next_id: Cell::new(random.word() / 2),
            abstract_names: RefCell::default(),
            discarded: RefCell::default(),
        }
    }

    fn add(&self, common: Rc<SocketCommon>) -> Rc<UnixEndpoint> {
        let id = self.next_id.replace(self.next_id.get() + 1);
        let end = Rc::new(UnixEndpoint { id, common, state: RefCell::default() });
        self.ends.borrow_mut().insert(id, Rc::downgrade(&end));
        end
    }

    /// Gives a socket a name. For an empty one, it chooses an abstract name of five hexadecimal
    /// digits.
    fn bind(&self, call: &mut Call<'_>, end: &UnixEndpoint, mut name: Vec<u8>) -> Result {
        assert!(end.state.borrow().name.is_empty(), "a socket has one name");

        if is_path(&name) {
            files::bind_socket(call, &name, end.id)?;
        } else {
            let mut names = self.abstract_names.borrow_mut();
            if name.is_empty() {
                // Five digits are 20 bits. Try each such number once, beginning at the socket's id.
                let numbers = (end.id..).take(1 << 20).map(|number| number % (1 << 20));
                let mut all = numbers.map(|number| format!("\0{number:05x}").into_bytes());
                name = all.find(|name| !names.contains_key(name)).ok_or(EADDRINUSE)?;
            }
            ensure(!names.contains_key(&name), EADDRINUSE)?;
            names.insert(name.clone(), end.id);
        }

        end.state.borrow_mut().name = name;
        Ok(())
    }

    /// The socket at an address, which must have the same type as `own`.
    fn find(
        &self,
        call: &mut Call<'_>,
        own: &UnixEndpoint,
        address: &[u8],
    ) -> Result<Rc<UnixEndpoint>> {
        let name = decode(address)?;
        let id = match name.first() {
            None => return Err(EINVAL),
            Some(0) => *self.abstract_names.borrow().get(&name).ok_or(ECONNREFUSED)?,
            Some(_) => files::find_socket(call, &name)?,
        };

        let end = self.ends.borrow().get(&id).and_then(Weak::upgrade).ok_or(ECONNREFUSED)?;
        ensure(end.common.kind.socket_type == own.common.kind.socket_type, EPROTOTYPE)?;
        Ok(end)
    }

    /// Closes a socket, and frees its abstract name. Unless it is a datagram socket, its peer's
    /// connection ends, with `ECONNRESET` if messages were unread, or if `is_abrupt`: nobody has
    /// accepted this connection.
    fn close(&self, end: &UnixEndpoint, is_abrupt: bool) {
        let name = end.state.borrow().name.clone();
        let mut state = end.state.replace(State { name, is_closed: true, ..State::default() });
        assert!(!state.is_closed, "a socket is closed once");

        self.ends.borrow_mut().remove(&end.id);
        // An accepted socket has the name of its listener, so only the owner of a name frees it.
        if self.abstract_names.borrow().get(&state.name) == Some(&end.id) {
            self.abstract_names.borrow_mut().remove(&state.name);
        }

        state.wake_waiting();
        if let Some(peer) = state.peer
            && end.is_connection_oriented()
        {
            peer.common.shut_both();
            if is_abrupt || !state.queue.is_empty() {
                peer.common.fail(ECONNRESET);
            }
        }

        self.discarded.borrow_mut().extend(state.queue);
    }

    /// Drops the messages of closed sockets, which may close more sockets.
    pub fn drop_discarded(&self) {
        while !self.discarded.borrow().is_empty() {
            drop(self.discarded.take());
        }
    }

    /// Drops all messages, so that no cycle outlives the node.
    pub fn discard_all(&self) {
        for end in self.ends.borrow().values().filter_map(Weak::upgrade) {
            self.discarded.borrow_mut().extend(end.state.borrow_mut().queue.drain(..));
        }
        self.drop_discarded();
    }
}

impl State {
    fn wake_waiting(&mut self) {
        for queue in std::mem::take(&mut self.waiting).values() {
            queue.wake();
        }
    }
}

impl UnixEndpoint {
    fn is_connection_oriented(&self) -> bool {
        self.common.kind.socket_type != libc::SOCK_DGRAM
    }

    fn peer(&self) -> Option<Rc<Self>> {
        self.state.borrow().peer.clone()
    }

    fn is_connected_to(&self, other: &Self) -> bool {
        self.peer().is_some_and(|peer| peer.id == other.id)
    }

    /// A socket that is connected takes datagrams only from its peer.
    fn admits(&self, sender: &Self) -> bool {
        self.peer().is_none() || self.is_connected_to(sender)
    }

    /// Whether a datagram of `sender` must wait. If so, the sender is woken when there is room.
    fn blocks_sender(&self, sender: &Self) -> bool {
        // As in Linux, the limit does not apply to the socket's own peer.
        let is_full =
            self.state.borrow().queue.len() > DATAGRAMS_MAX && !self.is_connected_to(sender);
        if is_full {
            self.wake_when_room(sender);
        }
        is_full
    }

    /// Registers `other` to be woken when this socket's backlog or queue may have room.
    fn wake_when_room(&self, other: &Self) {
        let waiting = &mut self.state.borrow_mut().waiting;
        waiting.retain(|_, queue| !queue.is_abandoned());
        waiting.insert(other.id, other.common.queues.writable.clone());
    }

    /// Its encoded address.
    fn address(&self) -> Vec<u8> {
        let name = &self.state.borrow().name;
        let terminator: &[u8] = if is_path(name) { &[0] } else { &[] };
        [&(libc::AF_UNIX as u16).to_le_bytes(), &name[..], terminator].concat()
    }
}

/// Whether a name is in the file tree, and so neither empty nor abstract.
fn is_path(name: &[u8]) -> bool {
    name.first().is_some_and(|&first| first != 0)
}

/// The name in a `sockaddr_un`.
fn decode(address: &[u8]) -> Result<Vec<u8>> {
    ensure(address::family(address)? == libc::AF_UNIX, EINVAL)?;
    ensure(address.len() <= size_of::<libc::sockaddr_un>(), EINVAL)?;

    // A path ends at its first zero. An abstract name begins with one, and has the full length.
    let name = &address[2..];
    let path_end = name.iter().position(|&byte| byte == 0).filter(|&index| index > 0);
    Ok(name[..path_end.unwrap_or(name.len())].to_vec())
}

/// Encodes the `ucred` of a process: its id, its user and its group. Without a process, they are 0,
/// -1 and -1.
fn credentials(process: Option<Pid>) -> Vec<u8> {
    let fields = process.map_or([0, u32::MAX, u32::MAX], |id| [id as u32, USER, GROUP]);
    fields.map(u32::to_le_bytes).concat()
}
