//! consistent-core: data nodes serve the partitions that a small core assigns to them.
//!
//! ```text
//!   core        c1 === c2 === c3      live members, owners of partitions   core_member
//!                |          ^
//!        changes |          | reports, every eighth of a lease
//!                v          |
//!   data nodes    d1   d2   d3  <---> clients                              data_node, serving
//!                   \  |  /
//!                     store           the objects; refuses old tokens      components/fenced_store
//! ```
//!
//! The owner of a partition keeps its objects in memory. It answers reads from there, and computes
//! updates; the store only writes the results. If a partition had two owners at the same time, they
//! would return stale values and overwrite each other's updates. Four patterns prevent this: the
//! [core](elara_patterns::consistent_core) assigns the partitions, [leases](elara_patterns::lease)
//! expire, every data node [watches](elara_patterns::state_watch) the owners, and the store refuses
//! old [fencing tokens](elara_patterns::fencing_token).

pub mod ablations;
pub mod core_member;
pub mod data_node;
pub mod description;
pub mod each_node_decides;
mod serving;

use std::rc::Rc;
use std::time::Duration;

use elara_base::node::context::Context;
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::{self, Node, Reply, Request};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{GroupId, NodeId};
use elara_base::primitives::text::Text;
use elara_base::primitives::time::LocalTime;
use elara_patterns::consistent_core::OwnerChange;
use elara_patterns::emergent_leader::Member;
use elara_patterns::lease::HeldLease;

use crate::components::codec::MESSAGE_HEADER_BYTES;
use crate::components::core_state::{MemberReport, Owners, StampedReport};
use crate::components::encodable::Encodable;
use crate::components::engine::EngineOptions;
use crate::components::fenced_store::{
    FencedStore, StoreAction, StoreOutcome, StoreRequest, TokenRule,
};
use crate::components::group::{GroupInput, GroupTimer};
use crate::components::raft::messages::RaftMessage;
use crate::components::raft::options::Rules;
use crate::components::storage::{READ_RETRY_INTERVAL, ReadAttempts, stop_on_failure};
use crate::consistent_core::core_member::CoreMember;
use crate::consistent_core::data_node::{DataNode, WatchState};

/// The settings of a node.
#[derive(Clone)]
pub struct Settings {
    /// The nodes of the core; `None`: all.
    pub core: Option<Vec<NodeId>>,
    /// The node that acts as the shared store; `None`: the last one.
    pub store: Option<NodeId>,
    /// How many partitions there are.
    pub partitions: u64,
    /// How long a lease lasts.
    pub lease: Duration,
    /// How many changes of owners the core remembers.
    pub changes_kept: usize,
    /// The options of the core's replicated log.
    pub engine: EngineOptions,
    /// The rules that an ablation may replace.
    pub parts: Parts,
}

/// The authority that assigns partitions to their owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assigner {
    /// The core, for all data nodes.
    Core,
    /// Each data node, for itself.
    EachNode,
}

/// How a data node handles a full table of owners that arrives while its watch is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnTable {
    /// Ignores it: the table is a late response, older than the changes that the node has seen.
    Ignore,
    /// Applies it: the node opens the partitions that it has gained, and closes those that it has
    /// lost.
    Apply,
}

/// The rules that an ablation may replace; the defaults are sound.
#[derive(Clone, Copy)]
pub struct Parts {
    /// The rules of Raft in the core.
    pub raft: Rules,
    /// The authority that assigns partitions to their owners.
    pub assigner: Assigner,
    /// The subscription that a data node requests from the core.
    pub subscription: fn(&WatchState) -> Subscription,
    /// How a data node handles a full table of owners that arrives while its watch is running.
    pub on_table: OnTable,
    /// How long the core waits for a silent data node, given the length of a lease.
    pub grant_length: fn(Duration) -> Duration,
    /// Whether a data node may serve its partitions, given its lease and the time on its clock.
    pub may_serve: fn(&HeldLease, LocalTime) -> bool,
    /// The queue of its partition in which an update waits for earlier ones.
    pub queue_of: fn(&Request) -> u64,
    /// Whether the store executes a request with this token.
    pub accepts_token: TokenRule,
}

impl Default for Parts {
    fn default() -> Self {
        Self {
            raft: Rules::default(),
            assigner: Assigner::Core,
            subscription: |watch| match watch.position {
                Some(position) => Subscription::ChangesAfter(position.through),
                None => Subscription::Owners,
            },
            on_table: OnTable::Ignore,
            grant_length: |lease| lease,
            may_serve: HeldLease::is_valid,
            queue_of: |_| serving::MAIN_QUEUE,
            accepts_token: |fence, token, _| fence.admit(token),
        }
    }
}

/// The role of each node. A node of the core may also hold data.
#[derive(Clone, Debug)]
pub struct Roles {
    /// The core.
    pub core: Vec<NodeId>,
    /// The shared store.
    pub store: NodeId,
    /// The data nodes: those without another role, or all nodes if each has another role.
    pub data: Vec<NodeId>,
}

impl Roles {
    fn new(settings: &Settings, nodes: &[NodeId]) -> Self {
        let store = settings.store.or(nodes.last().copied()).expect("a cluster has nodes");
        let core = settings.core.clone().unwrap_or_else(|| nodes.to_vec());

        let others = nodes.iter().copied().filter(|node| *node != store && !core.contains(node));
        let others: Vec<NodeId> = others.collect();
        let data = if others.is_empty() { nodes.to_vec() } else { others };
        Self { core, store, data }
    }
}

/// The changes that a data node requests from the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Subscription {
    /// No changes, only the renewal of its lease.
    Nothing,
    /// All owners.
    Owners,
    /// All changes after this revision, including future ones.
    ChangesAfter(u64),
}

/// A message from a node of the core to a data node.
#[derive(Clone, Debug, Hash)]
pub struct CoreUpdate {
    /// The receiver. A later incarnation of its node must ignore this.
    pub member: Member,
    /// The time of the report that last renewed the member's lease, on the member's own clock;
    /// `None` if it has no lease.
    pub renewed: Option<LocalTime>,
    /// Whether the member should give a partition back.
    pub has_too_many: bool,
    /// The requested changes.
    pub content: OwnerUpdate,
}

/// The owners of partitions, in the form that a data node requested.
#[derive(Clone, Debug, Hash)]
pub enum OwnerUpdate {
    /// No changes were requested.
    Nothing,
    /// The changes that follow a revision.
    Changes {
        /// The revision.
        after: u64,
        /// All changes since.
        changes: Vec<OwnerChange<Member>>,
    },
    /// The core has already discarded some of the requested changes.
    Forgotten,
    /// All owners.
    Owners {
        /// The revision of the last change.
        revision: u64,
        /// The owners.
        owners: Owners,
    },
}

/// A message between nodes.
#[derive(Clone, Debug, Hash)]
pub enum Message {
    /// Between the nodes of the core.
    Core(RaftMessage<StampedReport>),
    /// A data node reports to a node of the core.
    Report(MemberReport, Subscription),
    /// The node of the core forwards the report to its leader.
    Forwarded(MemberReport),
    /// A node of the core informs a data node.
    Update(CoreUpdate),
    /// The owner of a partition asks the store.
    Store(StoreRequest),
    /// The store answers an owner: the owner, the number of its request, and the outcome.
    Stored(Member, u64, StoreOutcome),
    /// A heartbeat between data nodes, used only without a core.
    Alive,
}

impl node::Message for Message {
    fn size(&self) -> usize {
        let content = match self {
            Self::Core(message) => return message.size(),
            Self::Update(CoreUpdate { content, .. }) => match content {
                OwnerUpdate::Changes { changes, .. } => 32 * changes.len(),
                OwnerUpdate::Owners { owners, .. } => 32 * owners.len(),
                OwnerUpdate::Nothing | OwnerUpdate::Forgotten => 0,
            },
            Self::Store(StoreRequest { action: StoreAction::Put(key, value), .. }) => {
                key.encoded_size() + value.encoded_size()
            }
            Self::Stored(_, _, StoreOutcome::Opened(objects)) => objects.encoded_size(),
            _ => 0,
        };
        MESSAGE_HEADER_BYTES + content
    }
}

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A timer of the core's replicated log.
    Core(GroupTimer),
    /// The next report of a data node.
    Report,
    /// Retries to read the disk of the store at the start.
    RetryRead,
}

impl From<(GroupId, RaftMessage<StampedReport>)> for Message {
    fn from((_, message): (GroupId, RaftMessage<StampedReport>)) -> Self {
        Self::Core(message)
    }
}

impl From<(GroupId, GroupTimer)> for Timer {
    fn from((_, timer): (GroupId, GroupTimer)) -> Self {
        Self::Core(timer)
    }
}

type Ctx<'a> = Context<'a, ConsistentCoreNode>;

/// A node of consistent-core, with a component for each of its roles.
pub struct ConsistentCoreNode {
    settings: Settings,
    core: Option<CoreMember>,
    data: Option<DataNode>,
    /// The shared store, on its node. `None` also until its disk has been read.
    store: Option<FencedStore>,
    read_attempts: ReadAttempts,
}

impl ConsistentCoreNode {
    /// A node that has not started yet.
    #[must_use]
    pub const fn new(settings: Settings) -> Self {
        let read_attempts = ReadAttempts::NONE;
        Self { settings, core: None, data: None, store: None, read_attempts }
    }

    /// Opens the store. Until that succeeds, this node ignores store requests, and the owners retry
    /// them.
    fn open_store(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let opened = FencedStore::open(self.settings.parts.accepts_token, ctx.machine());
        self.store = self.read_attempts.result(opened)?;
        if self.store.is_none() {
            ctx.set_timer(Timer::RetryRead, READ_RETRY_INTERVAL);
        }
        Ok(())
    }

    /// Starts a component for each role that this node has.
    fn start(&mut self, ctx: &mut Ctx<'_>) -> DiskResult {
        let nodes: Vec<NodeId> = ctx.nodes().collect();
        let roles = Rc::new(Roles::new(&self.settings, &nodes));
        let me = ctx.id();

        if roles.store == me {
            self.open_store(ctx)?;
        }
        if roles.core.contains(&me) {
            let core = self.core.insert(CoreMember::new(&self.settings, &roles));
            core.handle(GroupInput::Timer(GroupTimer::Start), ctx)?;
        }
        if roles.data.contains(&me) {
            let data = self.data.insert(DataNode::new(self.settings.clone(), roles, ctx));
            data.report(ctx);
        }
        Ok(())
    }
}

impl Node for ConsistentCoreNode {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, ctx: &mut Ctx<'_>) {
        let result = self.start(ctx);
        stop_on_failure(result, ctx.machine());
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        let result = match (message, &mut self.core, &mut self.data, &mut self.store) {
            (Message::Store(request), _, _, Some(store)) => {
                store.handle(&request, ctx.machine()).map(|outcome| {
                    ctx.send(from, Message::Stored(request.owner, request.number, outcome));
                })
            }
            (Message::Core(message), Some(core), ..) => {
                core.handle(GroupInput::Message(from, message), ctx)
            }
            (Message::Report(report, subscription), Some(core), ..) => {
                core.on_report(report, subscription, ctx)
            }
            (Message::Forwarded(report), Some(core), ..) => core.propose(report, ctx),
            (message, _, Some(data), _) => {
                data.on_message(from, message, ctx);
                Ok(())
            }
            _ => Ok(()), // the store is not open yet: the owner retries
        };
        stop_on_failure(result, ctx.machine());
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let result = match (timer, &mut self.core, &mut self.data) {
            (Timer::RetryRead, ..) => self.open_store(ctx),
            (Timer::Core(timer), Some(core), _) => core.handle(GroupInput::Timer(timer), ctx),
            (Timer::Report, _, Some(data)) => {
                data.report(ctx);
                Ok(())
            }
            _ => unreachable!("the part that has set the timer exists"),
        };
        stop_on_failure(result, ctx.machine());
    }

    /// Data nodes serve clients. A node that only belongs to the core redirects them to the owner
    /// of the key.
    fn on_request(&mut self, request: Request, ctx: &mut Ctx<'_>) {
        match (&mut self.data, &self.core) {
            (Some(data), _) => data.on_request(request, ctx),
            (None, Some(core)) => {
                let owner = core.owner_of(partition_of(&request, self.settings.partitions));
                ctx.reply(request.token, Reply::NotLeader(owner));
            }
            (None, None) => ctx.reply(request.token, Reply::NotLeader(None)),
        }
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: DiskResult, ctx: &mut Ctx<'_>) {
        if let Some(core) = &mut self.core {
            let result = core.handle(GroupInput::Disk(ticket, result), ctx);
            stop_on_failure(result, ctx.machine());
        }
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let core = self.core.iter().flat_map(CoreMember::variables);
        core.chain(self.data.iter().flat_map(DataNode::variables)).collect()
    }

    fn waits_for(&self) -> String {
        let core = self.core.as_ref().map(CoreMember::waits_for);
        let data = self.data.as_ref().map(DataNode::waits_for);
        let all: Vec<String> = data.into_iter().chain(core).collect();
        if all.is_empty() { "requests".to_owned() } else { all.join("; ") }
    }
}

/// One short text for each partition that has an owner, for animations.
fn shown_owners(owners: &Owners) -> Vec<Text> {
    let texts = owners
        .iter()
        .map(|(partition, grant)| format!("p{partition}\u{2192}{}", grant.holder.node));
    texts.map(Text::from).collect()
}

fn partition_of(request: &Request, partitions: u64) -> u64 {
    Digest::of(&request.operation.key) % partitions
}
