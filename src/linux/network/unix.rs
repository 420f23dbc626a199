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
use super::common::Common;
use super::message::Queued;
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
    ends: RefCell<BTreeMap<u64, Weak<End>>>,
    /// The first is random, so that a file from before a restart leads to no socket.
    next_id: Cell<u64>,
    /// The ids of the sockets with names that begin with a zero.
    abstract_names: RefCell<BTreeMap<Vec<u8>, u64>>,
    discarded: RefCell<Vec<Queued>>,
}

struct End {
    id: u64,
    common: Rc<Common>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// A path without its final zero, or an abstract name with its first; empty if it has none.
    name: Vec<u8>,
    /// It stays when the peer is closed.
    peer: Option<Rc<End>>,
    /// The process that has made the other end, or for a listener this one.
    peer_process: Option<Pid>,
    /// The limit of a listener, and the connections that it has not accepted.
    backlog: Option<(usize, VecDeque<UnixSocket>)>,
    queue: VecDeque<Queued>,
    /// The sockets that wait for room in the backlog or in the queue, by id.
    waiting: BTreeMap<u64, WaitQueue>,
    is_closed: bool,
}

/// It leaves out the peer, which refers back.
impl fmt::Debug for End {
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

    fn add(&self, common: Rc<Common>) -> Rc<End> {
        let id = self.next_id.replace(self.next_id.get() + 1);
        let end = Rc::new(End { id, common, state: RefCell::default() });
        self.ends.borrow_mut().insert(id, Rc::downgrade(&end));
        end
    }

    /// Gives a socket a name. For an empty one, it chooses an abstract name of five hexadecimal
    /// digits.
    fn bind(&self, call: &mut Call<'_>, end: &End, mut name: Vec<u8>) -> Result {
        assert!(end.state.borrow().name.is_empty(), "a socket has one name");
        if name.first().is_some_and(|&first| first != 0) {
            files::bind_socket(call, &name, end.id)?;
        } else {
            let mut names = self.abstract_names.borrow_mut();
            if name.is_empty() {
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
    fn find(&self, call: &mut Call<'_>, own: &End, address: &[u8]) -> Result<Rc<End>> {
        let name = decode(address)?;
        let id = match name.first() {
            None => return Err(EINVAL),
            Some(0) => *self.abstract_names.borrow().get(&name).ok_or(ECONNREFUSED)?,
            Some(_) => files::find_socket(call, &name)?,
        };
        let end = self.ends.borrow().get(&id).and_then(Weak::upgrade).ok_or(ECONNREFUSED)?;
        ensure(end.common.kind.style == own.common.kind.style, EPROTOTYPE)?;
        Ok(end)
    }

    /// `is_abrupt` is whether the peer gets an error even if all was read.
    fn close(&self, end: &End, is_abrupt: bool) {
        let name = end.state.borrow().name.clone();
        let mut state = end.state.replace(State { name, is_closed: true, ..State::default() });
        assert!(!state.is_closed, "a socket is closed once");
        self.ends.borrow_mut().remove(&end.id);
        // An accepted socket has the name of its listener.
        if self.abstract_names.borrow().get(&state.name) == Some(&end.id) {
            self.abstract_names.borrow_mut().remove(&state.name);
        }
        state.wake_waiting();
        if let Some(peer) = state.peer.filter(|_| end.has_connections()) {
            peer.common.shut(true, true);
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
        std::mem::take(&mut self.waiting).values().for_each(WaitQueue::wake);
    }
}

impl End {
    fn has_connections(&self) -> bool {
        self.common.kind.style != libc::SOCK_DGRAM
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
    fn holds_back(&self, sender: &Self) -> bool {
        let is_full =
            self.state.borrow().queue.len() > DATAGRAMS_MAX && !self.is_connected_to(sender);
        if is_full {
            self.wake_later(sender);
        }
        is_full
    }

    fn wake_later(&self, other: &Self) {
        let waiting = &mut self.state.borrow_mut().waiting;
        waiting.retain(|_, queue| !queue.is_abandoned());
        waiting.insert(other.id, other.common.queues.writable.clone());
    }

    /// Its encoded address.
    fn address(&self) -> Vec<u8> {
        let name = &self.state.borrow().name;
        let end: &[u8] = if name.first().is_some_and(|&first| first != 0) { &[0] } else { &[] };
        [&(libc::AF_UNIX as u16).to_le_bytes(), &name[..], end].concat()
    }
}

/// The name in a `sockaddr_un`.
fn decode(address: &[u8]) -> Result<Vec<u8>> {
    ensure(address::family(address)? == libc::AF_UNIX, EINVAL)?;
    ensure(address.len() <= size_of::<libc::sockaddr_un>(), EINVAL)?;
    let name = &address[2..];
    let path_end = name.iter().position(|&byte| byte == 0).filter(|&index| index > 0);
    Ok(name[..path_end.unwrap_or(name.len())].to_vec())
}

/// Encodes the `ucred` of a process.
fn credentials(process: Option<Pid>) -> Vec<u8> {
    let fields = process.map_or([0, u32::MAX, u32::MAX], |id| [id as u32, USER, GROUP]);
    fields.map(u32::to_le_bytes).concat()
}
