//! The interface for simulated code: a [`Node`], and its view of the world, the [`Context`].
//!
//! A node is a state machine that runs on its own computer. Its inputs are its start, messages,
//! timers, client requests and completed disk operations. Its outputs are effects: messages,
//! timers, replies, disk operations and claims. It cannot see true time, or the memory and random
//! streams of other nodes.
//!
//! A crash or a power failure drops the `Node` value, and a restart builds a new one. Only the
//! disk's contents survive.

pub mod backtrace;
pub mod context;
pub mod disk;
pub mod effects;
pub mod host;
pub mod hosted;
pub mod incident;
pub mod inodes;
pub mod intervention;
pub mod kernel;
pub mod layout;
pub mod mistake;
pub mod network;
pub mod note;
pub mod script;
pub mod state;
pub mod tap;
pub mod timers;
pub mod turn;
pub mod unsynced;
pub mod variant;

use std::fmt;
use std::hash::Hash;

use crate::history::{Operation, Value};
use crate::node::context::Context;
use crate::node::disk::{DiskError, DiskTicket};
use crate::node::variant::variant_of;
use crate::primitives::ids::{NodeId, RequestId};
pub use crate::primitives::names::INITIAL_VERSION;
use crate::primitives::text::Text;

/// The size of a message on the wire, unless its system states another.
const MESSAGE_BYTES: usize = 64;

/// A message of one of elara's own systems and hosts. A user's cluster describes its messages with
/// closures instead.
///
/// A panic in any of its methods (including `Hash`, `Clone` and `Drop`) ends the run with the
/// verdict *violation* (`panic`), which names the sender.
pub trait Message: Clone + fmt::Debug + Hash + 'static {
    /// The name of the message's type, for reports and for faults aimed at one type. The default is
    /// the name of the variant in its `Debug` text: `append-entries` for
    /// `RaftMessage::AppendEntries(..)`.
    fn kind(&self) -> &'static str {
        variant_of(self).unwrap_or("message")
    }

    /// The message's size on the wire in bytes, for bandwidth.
    fn size(&self) -> usize {
        MESSAGE_BYTES
    }

    /// The response to this message from a machine that has power but whose process is down, such
    /// as a TCP reset. By default there is no response.
    fn refusal(&self) -> Option<Self> {
        None
    }

    /// Encodes a network packet as Ethernet frames. `ends` holds the sender and the receiver.
    #[doc(hidden)]
    fn frames(&self, _ends: [NodeId; 2]) -> Vec<Vec<u8>> {
        Vec::new()
    }
}

/// For nodes that send no messages.
impl Message for () {}

/// A process on a simulated machine.
///
/// A handler is ordinary sequential code. Its disk operations take virtual time, and its later
/// effects happen after that time. If the node crashes or loses power before, these effects never
/// happen. So a node can fail between any two disk operations.
///
/// A panic, in a handler or in any other code of a node, ends the run with the verdict *violation*
/// (`panic`).
pub trait Node: Sized + 'static {
    /// The messages between nodes. They move from the sender to the receiver without encoding.
    type Message: Clone + fmt::Debug + 'static;
    /// The identity of a timer: setting an equal value again reschedules the timer.
    type Timer: Clone + Ord + fmt::Debug + Hash + 'static;

    /// The node starts, for the first time or after a crash. Only the disk's contents survive a
    /// crash.
    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        let _ = ctx;
    }

    /// A message arrived.
    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<'_, Self>) {
        let _ = (from, message, ctx);
    }

    /// A timer fired, or [deferred](Context::defer) work is due.
    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Context<'_, Self>) {
        let _ = (timer, ctx);
    }

    /// The connection to a peer has changed. Called only if the links are ordered, as with
    /// `Cluster::ordered_links`.
    fn on_link(&mut self, peer: NodeId, state: LinkState, ctx: &mut Context<'_, Self>) {
        let _ = (peer, state, ctx);
    }

    /// The wall clock was set to another time. Timers are not affected: they count on the monotonic
    /// clock.
    fn on_clock_step(&mut self, ctx: &mut Context<'_, Self>) {
        let _ = ctx;
    }

    /// A client sent a request. Answer with [`Context::reply`], now or later, or never.
    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        ctx.reply(request.token, Reply::Refused("this node serves no clients"));
    }

    /// An operator asks the node to stop, as SIGTERM does. It runs on until it calls
    /// [`Context::shut_down`], here or in a later handler. If that takes longer than the fault's
    /// `grace`, it is killed.
    fn on_stop(&mut self, ctx: &mut Context<'_, Self>) {
        ctx.shut_down();
    }

    /// A background disk operation completed.
    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: Result<(), DiskError>,
        ctx: &mut Context<'_, Self>,
    ) {
        let _ = (ticket, result, ctx);
    }

    /// Describes the event that the node waits for. Reports show it if a run makes no progress.
    fn waits_for(&self) -> String {
        String::new()
    }

    /// The variables that report pages and animations show. Each is a name and a few short items:
    /// `("queue", vec!["job 7".into(), "job 8".into()])`. A sweep never calls this.
    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        Vec::new()
    }
}

/// The real processes of a node, stopped so that a debugger can attach to them.
#[derive(Debug)]
pub struct Detached {
    /// The host's process id and the command line of each process.
    pub processes: Vec<(i32, String)>,
    /// Dropping this value kills the processes.
    pub owner: Box<dyn std::any::Any>,
}

/// Diagnostics for a node that has exited or no longer responds.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Symptoms {
    /// A clause that follows the name of the node, such as ``has not answered `init` ``.
    pub state: String,
    /// The last lines of its standard error.
    pub standard_error: Vec<String>,
    /// A sentence with a likely cause, and its remedy if there is one; empty if none is known.
    pub hint: String,
    /// Where its program has crashed, or where some of its threads wait.
    pub threads: Vec<ThreadBacktrace>,
    /// Whether its program has ended.
    #[serde(skip)]
    pub has_ended: bool,
}

/// A thread's state and backtrace. They may depend on the host, so they are never part of a trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct ThreadBacktrace {
    /// A clause such as `thread 301 (server) waits in read(0, _, 4096)`.
    pub state: String,
    /// Its innermost functions, the current one first.
    pub backtrace: Vec<StackFrame>,
}

/// One frame of a backtrace.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct StackFrame {
    /// The path of the executable file or of the library.
    pub file: String,
    /// The address, in the address space of the file's symbol table.
    pub address: u64,
    /// Whether unwinding relied on a frame pointer, which some code omits.
    pub is_guess: bool,
    /// The function and the line of source code, if they were looked up.
    pub source: Option<String>,
}

/// The state of the connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LinkState {
    /// There is a new connection. Nothing that the node has sent before arrives on it: messages
    /// that were sent without a connection, as in `on_start`, or were in flight when the old one
    /// broke, are lost. The node must retransmit what it needs, so the peer may receive duplicates.
    Up,
    /// The peer has been silent for a while: it is down or unreachable. Messages to it are lost
    /// until the link is up again. After a short interruption, `Up` comes without `Down`.
    Down,
}

/// The address of a reply: one attempt of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyToken {
    /// The client's endpoint, as a number.
    pub client: u32,
    /// The number of the attempt.
    pub attempt: u64,
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The request's identity, the same in every retry.
    pub id: RequestId,
    /// The requested operation.
    pub operation: Operation,
    /// The address for the reply.
    pub token: ReplyToken,
}

/// A node's reply to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// The operation succeeded.
    Ok {
        /// The result.
        value: Value,
        /// The version of the state in the result (a log index), or 0 if the system has no
        /// versions. The client sends it back in `read-session`.
        version: u64,
    },
    /// The operation failed, and no node will ever execute this request: a failed compare-and-set,
    /// a malformed operation.
    Fail(&'static str),
    /// This attempt has no effect, because this node refuses it. Another node might accept it.
    Refused(&'static str),
    /// This attempt has no effect: ask the leader, if one is known.
    NotLeader(Option<NodeId>),
    /// The session is unknown or has expired: open a new one.
    SessionExpired,
    /// It is unknown whether the operation will take effect.
    Unknown(&'static str),
}

impl Reply {
    /// A success with this result. Its version is 0, which means that the system reports none.
    #[must_use]
    pub fn ok(value: impl Into<Value>) -> Self {
        Self::Ok { value: value.into(), version: 0 }
    }
}
