//! An engine: the part of a node that replicates a log of commands by consensus.
//!
//! The engine elects a leader, replicates and commits commands, and stores its promises on disk. It
//! knows nothing about keys, sessions or clients. The *host*, the node that contains it, proposes
//! commands and takes the engine's [`Output`]s after each call.
//!
//! ```text
//!  host                              engine
//!   | propose(commands) ------------> |  replicates them to the other nodes
//!   | <------------ Output::Committed |  a majority has stored the command: apply it
//!   | read_index(7) ----------------> |  proves that the leader still leads
//!   | <--- Output::ReadIndex(7, 1234) |  serve the read once 1234 is applied
//!   | save_snapshot(state) ---------> |  discards the log before it
//! ```

use std::fmt;
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use std::time::Duration;

use elara_base::node::Message;
use elara_base::node::context::PartContext;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;
use elara_patterns::majority_quorum::{JointQuorum, Voters};
use elara_patterns::replicated_log::Position;

use crate::components::codec::{Reader, Writer};
use crate::components::storage::ReadRetries;

/// A command of a state machine. The engine only encodes and decodes it.
pub trait Command: Clone + fmt::Debug + Eq + Hash + 'static {
    /// Encodes the command.
    fn encode(&self, writer: &mut Writer);

    /// Decodes a command; `None` if the bytes are invalid.
    fn decode(reader: &mut Reader<'_>) -> Option<Self>;
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryContent<C> {
    /// An empty entry. A new leader appends one to commit all earlier entries, or to fill a gap.
    NoOp,
    /// A command of the state machine.
    Command(C),
    /// The members of the cluster from this entry on.
    Members(JointQuorum),
    /// A node that lost its disk may vote again.
    Readmit {
        /// The node.
        node: NodeId,
        /// Its incarnation: a random number, drawn when it started.
        incarnation: u64,
    },
}

/// The content of an entry, with its encoding and digest. It is encoded once, and shared by the
/// logs of all nodes and the messages between them.
#[derive(Clone)]
pub struct Payload<C>(Rc<PayloadData<C>>);

struct PayloadData<C> {
    content: EntryContent<C>,
    bytes: Rc<[u8]>,
    digest: u64,
}

// The first byte of an encoded payload.
const TAG_NO_OP: u8 = 0;
const TAG_COMMAND: u8 = 1;
const TAG_MEMBERS: u8 = 2;
const TAG_READMIT: u8 = 3;

impl<C: Command> Payload<C> {
    /// Encodes the content of an entry.
    #[must_use]
    pub fn new(content: EntryContent<C>) -> Self {
        let mut writer = Writer::default();
        match &content {
            EntryContent::NoOp => writer.tag(TAG_NO_OP),
            EntryContent::Command(command) => {
                writer.tag(TAG_COMMAND);
                command.encode(&mut writer);
            }
            EntryContent::Members(members) => {
                writer.tag(TAG_MEMBERS);
                writer.members(members);
            }
            EntryContent::Readmit { node, incarnation } => {
                writer.tag(TAG_READMIT);
                writer.node(*node);
                writer.number(*incarnation);
            }
        }
        Self::with_bytes(content, writer.finish().into())
    }

    /// Decodes a payload; `None` if the bytes are invalid.
    #[must_use]
    pub fn decode(bytes: Rc<[u8]>) -> Option<Self> {
        let mut reader = Reader::new(&bytes);
        let content = match reader.tag()? {
            TAG_NO_OP => EntryContent::NoOp,
            TAG_COMMAND => EntryContent::Command(C::decode(&mut reader)?),
            TAG_MEMBERS => EntryContent::Members(reader.members()?),
            TAG_READMIT => {
                EntryContent::Readmit { node: reader.node()?, incarnation: reader.number()? }
            }
            _ => return None,
        };
        reader.is_at_end().then(|| Self::with_bytes(content, bytes))
    }

    fn with_bytes(content: EntryContent<C>, bytes: Rc<[u8]>) -> Self {
        let digest = Digest::of(&bytes[..]);
        Self(Rc::new(PayloadData { content, bytes, digest }))
    }

    /// The content of the entry.
    #[must_use]
    pub fn content(&self) -> &EntryContent<C> {
        &self.0.content
    }

    /// The encoded content.
    #[must_use]
    pub fn bytes(&self) -> &Rc<[u8]> {
        &self.0.bytes
    }

    /// The digest of the bytes.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.0.digest
    }
}

impl<C: fmt::Debug> fmt::Debug for Payload<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0.content {
            EntryContent::NoOp => f.write_str("no-op"),
            EntryContent::Command(command) => command.fmt(f),
            other => other.fmt(f),
        }
    }
}

impl<C> PartialEq for Payload<C> {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0) || self.0.bytes == other.0.bytes
    }
}

impl<C> Eq for Payload<C> {}

impl<C> Hash for Payload<C> {
    /// The digest was computed once, so messages that contain the payload need not hash its bytes
    /// again.
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0.digest);
    }
}

/// An output of the engine for its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output<C> {
    /// The leader changed: it is this node, another one, or unknown. If this node has lost
    /// leadership, the host must answer all clients with pending commands that their outcome is
    /// unknown.
    Leader(Option<NodeId>),
    /// The next entry of the log is committed: apply it.
    Committed(Position, Payload<C>),
    /// The state was replaced by a leader's snapshot, or restored from this node's own snapshot at
    /// the start. It covers the log through this index.
    Restored(LogIndex, Rc<[u8]>),
    /// The read with this id may be served once this index is applied. `None`: this node knows no
    /// leader, or the node that it forwarded the read to is not the leader.
    ReadIndex(u64, Option<LogIndex>),
    /// Once all entries committed so far are applied, the state contains every write that was
    /// acknowledged before this time.
    Fresh(LocalTime),
    /// The requested change of members is committed at this index, or was refused or abandoned for
    /// this reason.
    Reconfigured(Result<LogIndex, &'static str>),
}

/// The options of an engine. No value makes it unsafe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineOptions {
    /// The election timeout: drawn at random between the minimum and the maximum, each time.
    pub election_timeout: (Duration, Duration),
    /// The heartbeat interval.
    pub heartbeat: Duration,
    /// The maximum number of entries in one message.
    pub batch_max: usize,
    /// The maximum number of messages with entries in flight to one follower.
    pub window: usize,
    /// The maximum size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// The number of committed entries between two snapshots.
    pub snapshot_every: u64,
    /// The number of entries that the log keeps before a snapshot, so that a slightly lagging
    /// follower needs no snapshot.
    pub log_kept: u64,
    /// The node that is elected first in a new cluster: at the first start, the others wait one
    /// election timeout longer.
    pub first_leader: Option<NodeId>,
    /// The directory on the node's disk. Each consensus group of a node needs its own.
    pub directory: String,
}

impl Default for EngineOptions {
    fn default() -> Self {
        Self {
            election_timeout: (Duration::from_millis(300), Duration::from_millis(600)),
            heartbeat: Duration::from_millis(60),
            batch_max: 64,
            window: 16,
            segment_bytes: 64 << 10,
            snapshot_every: 2_000,
            log_kept: 500,
            first_leader: None,
            directory: "data".to_owned(),
        }
    }
}

/// The purpose of an engine's timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EngineTimer {
    /// The election timeout.
    Election,
    /// The heartbeat interval of a leader.
    Heartbeat,
    /// Flushes the cache. Only needed for
    /// [`WritePolicy::WriteBack`](crate::components::storage::WritePolicy::WriteBack).
    WriteBack,
}

/// The context of an engine's handlers.
pub type EngineContext<'a, E> = PartContext<'a, <E as Engine>::Message, EngineTimer>;

/// A replicated log.
///
/// After each call, including `propose` and `read_index`, the host takes all
/// [outputs](Self::next_output).
pub trait Engine: Sized + 'static {
    /// The commands in the log.
    type Command: Command;
    /// The messages between engines.
    type Message: Message;
    /// Options, and the rules that an ablation may replace.
    type Settings: Clone + 'static;

    /// Recovers the state from disk, and reports it to the checkers
    /// ([`Claim::Recovered`](elara_base::claim::Claim::Recovered)). The host has claimed
    /// `Recovering` before its first attempt.
    ///
    /// # Errors
    /// Disk errors. After a read error nothing has changed, so the host may retry if `retries` is
    /// `Left`.
    fn start(
        settings: &Self::Settings,
        retries: ReadRetries,
        ctx: &mut EngineContext<'_, Self>,
    ) -> Result<Self, DiskError>;

    /// Handles a message from the engine of another node.
    ///
    /// # Errors
    /// Disk errors: the host stops the node.
    fn on_message(
        &mut self,
        from: NodeId,
        message: Self::Message,
        ctx: &mut EngineContext<'_, Self>,
    ) -> DiskResult;

    /// Handles a timer.
    ///
    /// # Errors
    /// Disk errors: the host stops the node.
    fn on_timer(&mut self, timer: EngineTimer, ctx: &mut EngineContext<'_, Self>) -> DiskResult;

    /// Handles the end of a background sync.
    ///
    /// # Errors
    /// The error of the sync: the host stops the node.
    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: DiskResult,
        ctx: &mut EngineContext<'_, Self>,
    ) -> DiskResult;

    /// The next output for the host. Call it until it returns `None`.
    fn next_output(&mut self) -> Option<Output<Self::Command>>;

    /// The current leader as far as this node knows; this node itself if it leads.
    fn leader(&self) -> Option<NodeId>;

    /// The highest generation that this node has seen.
    fn generation(&self) -> Generation;

    /// Whether a sync is in progress. New commands may then wait, and share the next sync.
    fn is_syncing(&self) -> bool;

    /// Appends commands to the log, and returns the position of the first. `None` if this node does
    /// not lead: then the commands have no effect.
    ///
    /// # Errors
    /// Disk errors: the host stops the node.
    fn propose(
        &mut self,
        commands: Vec<Self::Command>,
        ctx: &mut EngineContext<'_, Self>,
    ) -> Result<Option<Position>, DiskError>;

    /// Requests the index at which a linearizable read may be served. [`Output::ReadIndex`] returns
    /// it with the same id. The response may be lost, so the host needs a timeout.
    ///
    /// # Errors
    /// Disk errors: the host stops the node.
    fn read_index(&mut self, read_id: u64, ctx: &mut EngineContext<'_, Self>) -> DiskResult;

    /// Changes the members of the cluster, if this node leads. [`Output::Reconfigured`] reports the
    /// result.
    ///
    /// # Errors
    /// Disk errors: the host stops the node.
    fn reconfigure(&mut self, members: Voters, ctx: &mut EngineContext<'_, Self>) -> DiskResult;

    /// Whether a snapshot is due.
    fn wants_snapshot(&self) -> bool;

    /// Saves the host's state, which includes all committed entries, and discards the log before
    /// it.
    ///
    /// # Errors
    /// Disk errors: the host stops the node.
    fn save_snapshot(&mut self, state: &[u8], ctx: &mut EngineContext<'_, Self>) -> DiskResult;

    /// Describes the event that this node waits for. The report of a run that makes no progress
    /// shows it.
    fn waits_for(&self) -> String;

    /// See [`Node::variables`](elara_base::node::Node::variables).
    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Command for u64 {
        fn encode(&self, writer: &mut Writer) {
            writer.number(*self);
        }

        fn decode(reader: &mut Reader<'_>) -> Option<Self> {
            reader.number()
        }
    }

    #[test]
    fn contents_survive_encoding_and_truncated_bytes_are_refused() {
        let members = Voters::of([NodeId(0), NodeId(2)]);
        let contents = [
            EntryContent::NoOp,
            EntryContent::Command(77_u64),
            EntryContent::Members(JointQuorum::joint(members.clone(), members)),
            EntryContent::Readmit { node: NodeId(4), incarnation: u64::MAX },
        ];

        for content in contents {
            let payload = Payload::new(content);
            let bytes = Rc::clone(payload.bytes());
            assert_eq!(Payload::decode(Rc::clone(&bytes)), Some(payload));
            assert_eq!(Payload::<u64>::decode(bytes[..bytes.len() - 1].into()), None);
        }
    }
}
