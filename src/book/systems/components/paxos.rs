//! Paxos: an [`Engine`] with one instance of [`paxos`](elara_patterns::paxos) for each slot of a
//! log, and a leader.
//!
//! Source: Lamport, *Paxos Made Simple*, 2001; section 3 describes the log. Its *proposal number*
//! is a ballot number here, and a generation in the rest of elara.
//!
//! # The paper's terms, and where to find them
//!
//! | paper | here |
//! |---|---|
//! | proposal numbers, prepare and accept requests, P1a, P2c (§2.2) | `patterns::paxos` |
//! | an acceptor's stable storage (§2.5) | `acceptors` |
//! | phase 1 for all instances (§3) | `election`: `start_phase_one`, `on_prepare`, `on_promise` |
//! | a new leader proposes what may be chosen, no-ops in gaps (§3) | `leader`: `become_leader` |
//! | phase 2, many instances at once (§3) | `leader`: `propose`, `follower`: `on_accept_request` |
//! | learning a chosen value (§2.3) | `leader`: `on_accept_response`, `follower`: `learn_through` |
//!
//! # The path of a command
//!
//! ```text
//!  host        leader                                     followers
//!   | propose    |                                            |
//!   |----------->| accept it in the next slot                 |
//!   |            |---- Accept(ballot, slot, value) ---------->| accept, sync
//!   |            | sync in the background                     |
//!   |            |<--- Accepted(through) ---------------------|
//!   | Committed  | a majority accepted it: it is chosen       |
//!   |<-----------|---- Accept(..., chosen) ------------------>| Committed
//! ```
//!
//! Slots are accepted in any order, and applied strictly in sequence. If a follower lacks a value,
//! the leader proposes the slot to it again: for a chosen slot, it can only propose the chosen
//! value.
//!
//! Two features of [`raft`](crate::components::raft) are missing: the members are fixed, and a node
//! whose disk lost its promises cannot be readmitted, so it stops.

mod acceptors;
mod election;
mod follower;
mod leader;
pub mod messages;
pub mod options;
mod recovery;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use elara_base::claim::{Role, RoleEvent};
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::text::Text;
use elara_base::system::MessageFields;
use elara_patterns::high_water_mark::HighWaterMark;
use elara_patterns::majority_quorum::{Voters, majority};
use elara_patterns::paxos::BallotNumber;
use elara_patterns::replicated_log::Position;

use crate::components::engine::{
    Command, Engine, EngineContext, EngineOptions, EngineTimer, Output,
};
use crate::components::leadership_proof::PendingRead;
use crate::components::participant::{Participant, set_write_back_timer};
use crate::components::paxos::acceptors::{Acceptors, HostSnapshot};
use crate::components::paxos::election::PendingPromise;
use crate::components::paxos::leader::LeaderState;
use crate::components::paxos::messages::{AcceptedProposals, PaxosMessage};
use crate::components::paxos::options::Rules;
use crate::components::storage::ReadRetries;

type Ctx<'a, C> = EngineContext<'a, Paxos<C>>;

/// The protocol's names for the kinds of messages.
pub const MESSAGE_NAMES: &[(&str, &str)] = &[
    ("pre-vote", "PreVote"),
    ("pre-vote-reply", "PreVoteReply"),
    ("prepare", "Prepare"),
    ("promise", "Promise"),
    ("accept", "Accept"),
    ("accepted", "Accepted"),
    ("install-snapshot", "InstallSnapshot"),
    ("read-index", "ReadIndex"),
    ("read-index-reply", "ReadIndexReply"),
];

/// The fields of the messages, without those that only reads and heartbeats need.
pub const MESSAGE_FIELDS: &[MessageFields] = &[
    ("Prepare", &[("ballot", "ballot"), ("first", "first slot")]),
    (
        "AcceptRequest",
        &[
            ("ballot", "ballot"),
            ("first", "first slot"),
            ("values", "values"),
            ("chosen", "chosen through"),
        ],
    ),
    ("AcceptResponse", &[("ballot", "ballot"), ("through", "accepted through")]),
];

/// The coverage points of Paxos.
pub const COVERAGE_POINTS: &[&str] = &[
    "paxos.elected",
    "paxos.gap-filled",
    "paxos.outbid",
    "paxos.pre-vote-refused",
    "paxos.quorum-lost",
    "paxos.snapshot-installed",
    "paxos.value-adopted",
];

/// The settings of a Paxos engine.
#[derive(Clone, Default)]
pub struct PaxosSettings {
    /// The options.
    pub options: EngineOptions,
    /// The rules that an ablation may replace.
    pub rules: Rules,
}

/// The Paxos engine of one node.
///
/// Invariant: `leader` is `Some` exactly if the role is leader.
pub struct Paxos<C> {
    rules: Rules,
    me: Participant<C>,
    /// The promises and accepted proposals of this node. They are durable before any message
    /// depends on them.
    acceptors: Acceptors<C>,
    snapshot: Option<HostSnapshot>,
    /// All slots through this one are known to be chosen, and were given to the host.
    chosen: HighWaterMark,
    highest_ballot: BallotNumber,

    /// The responses to this node's last pre-vote.
    pre_votes: SortedMap<NodeId, bool>,
    /// The received promises, with the accepted proposals.
    promises: SortedMap<NodeId, Rc<AcceptedProposals<C>>>,
    leader: Option<LeaderState<C>>,
    /// Empty, except with `Concurrency::TaskPerRequest`.
    pending_promises: Vec<PendingPromise<C>>,
}

impl<C: Command> Paxos<C> {
    /// Changes the role. A leader that steps down drops its leader state, and refuses the pending
    /// reads.
    fn change_role(&mut self, event: RoleEvent, ctx: &mut Ctx<'_, C>) {
        self.me.change_role(event);

        if self.me.role() != Role::Leader
            && let Some(mut leader) = self.leader.take()
        {
            ctx.cancel_timer(EngineTimer::Heartbeat);
            for read in leader.proof.take_reads() {
                self.me.respond_to_read(read, None, ctx);
            }
        }
    }

    /// Reports the role to the checkers and the leader to the host, if they have changed. The
    /// generation must be durable.
    fn report_role_and_leader(&mut self, ctx: &mut Ctx<'_, C>) {
        let is_leader = self.me.role() == Role::Leader;
        assert_eq!(is_leader, self.leader.is_some(), "only a leader has leader state");
        self.me.report_role_and_leader(self.current_generation(), ctx);
    }

    /// The number of nodes in a quorum.
    fn quorum(&self, ctx: &Ctx<'_, C>) -> usize {
        majority((self.rules.acceptors)(ctx.cluster_size()))
    }

    /// The generation of the ballot that this node promised last.
    fn current_generation(&self) -> Generation {
        self.acceptors.generation(self.acceptors.promised())
    }
}

impl<C: Command> Engine for Paxos<C> {
    type Command = C;
    type Message = PaxosMessage<C>;
    type Settings = PaxosSettings;

    fn start(
        settings: &PaxosSettings,
        retries: ReadRetries,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Self, DiskError> {
        recovery::start(settings, retries, ctx)
    }

    fn on_message(
        &mut self,
        from: NodeId,
        message: PaxosMessage<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        match message {
            PaxosMessage::PreVote { first } => {
                self.on_pre_vote(from, first, ctx);
                Ok(())
            }
            PaxosMessage::PreVoteResponse { granted, promised } => {
                self.on_pre_vote_response(from, granted, promised, ctx)
            }
            PaxosMessage::Prepare { ballot, first } => self.on_prepare(from, ballot, first, ctx),
            PaxosMessage::Promise { ballot, accepted } => {
                self.on_promise(from, ballot, accepted, ctx)
            }
            PaxosMessage::Accept(request) => self.on_accept_request(from, &request, ctx),
            PaxosMessage::Snapshot(request) => self.on_snapshot_request(from, request, ctx),
            PaxosMessage::Accepted(response) => self.on_accept_response(from, response, ctx),
            PaxosMessage::Outbid { promised } => {
                self.on_outbid(promised, ctx);
                Ok(())
            }
            PaxosMessage::ReadIndex { read } => {
                self.handle_read(PendingRead::Follower(from, read), ctx)
            }
            PaxosMessage::ReadIndexResponse { read, index } => {
                self.me.outputs.push_back(Output::ReadIndex(read, index));
                Ok(())
            }
        }
    }

    fn on_timer(&mut self, timer: EngineTimer, ctx: &mut Ctx<'_, C>) -> DiskResult {
        match timer {
            EngineTimer::Election => self.on_election_timeout(ctx),
            EngineTimer::Heartbeat => self.on_heartbeat_timer(ctx),
            EngineTimer::WriteBack => {
                set_write_back_timer(&[self.rules.log.writes, self.rules.promise_writes], ctx);
                self.acceptors.flush(ctx.machine())
            }
        }
    }

    fn on_disk(
        &mut self,
        ticket: DiskTicket,
        result: DiskResult,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        // The leader's own acceptance counts once it is durable, if the ballot is still the same.
        let durable = self.acceptors.sync_ended(ticket, result)?;
        if let Some(durable) = durable
            && durable.generation == self.current_generation()
        {
            self.on_accepted(self.me.id, durable.index, ctx);
        }

        // Only an ablation has promises that wait for a background sync.
        self.finish_promise(ticket, ctx)?;
        // Values that a leader has accepted meanwhile need the next sync.
        self.start_sync(ctx)
    }

    fn next_output(&mut self) -> Option<Output<C>> {
        self.me.outputs.pop_front()
    }

    fn leader(&self) -> Option<NodeId> {
        self.me.leader()
    }

    fn generation(&self) -> Generation {
        self.current_generation()
    }

    fn is_syncing(&self) -> bool {
        self.acceptors.is_syncing()
    }

    fn propose(
        &mut self,
        commands: Vec<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Option<Position>, DiskError> {
        self.propose_commands(commands, ctx)
    }

    fn read_index(&mut self, read_id: u64, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.handle_read(PendingRead::Local(read_id), ctx)
    }

    fn reconfigure(&mut self, _: Voters, _: &mut Ctx<'_, C>) -> DiskResult {
        self.me.outputs.push_back(Output::Reconfigured(Err("the members are fixed")));
        Ok(())
    }

    fn wants_snapshot(&self) -> bool {
        let covered = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot.0);
        let slots_since_snapshot = self.chosen.get().0 - covered;
        slots_since_snapshot >= self.me.options.snapshot_every.max(1)
    }

    fn save_snapshot(&mut self, state: &[u8], ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.take_snapshot(state.into(), ctx)
    }

    fn variables(&self) -> Vec<(&'static str, Vec<Text>)> {
        let format_ballot =
            |ballot| -> Text { format!("ballot {}", self.acceptors.generation(ballot).0).into() };

        let accepted = self.acceptors.accepted_from(LogIndex(1));
        let last_accepted = match accepted.iter().next_back() {
            Some((slot, proposal)) => vec![
                format!("slot {}", slot.0).into(),
                format_ballot(proposal.ballot),
                format!("{:#018x}", proposal.value.digest()).into(),
            ],
            None => Vec::new(),
        };

        vec![
            ("promised", vec![format_ballot(self.acceptors.promised())]),
            ("accepted", last_accepted),
        ]
    }

    fn waits_for(&self) -> String {
        let state = format!(
            "{}; it has learned the chosen values through {}",
            self.current_generation(),
            self.chosen.get()
        );
        match (self.me.role(), self.me.leader()) {
            (Role::Leader, _) => format!("a majority that accepts its proposals ({state})"),
            (Role::Candidate, _) => format!("promises ({state})"),
            (_, Some(leader)) => format!("{leader} ({state})"),
            (_, None) => format!("a leader ({state})"),
        }
    }
}
