//! The state that every engine has: the role of this node and its leader, the election timeout, and
//! the pending outputs for the host. Each engine adds its protocol.
//!
//! An *engine* is Raft or Paxos, and its *host* is the node that contains it. A *generation* is
//! Raft's term, or a Paxos ballot.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use elara_base::claim::{Claim, Role, RoleEvent};
use elara_base::node::context::PartContext;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::LocalTime;
use elara_patterns::follower_reads::Round;
use elara_patterns::leader_and_followers::Leadership;

use crate::components::engine::{EngineOptions, EngineTimer, Output};
use crate::components::leadership_proof::{LeadershipProof, NodeTime, PendingRead};
use crate::components::storage::{WRITE_BACK_EVERY, WritePolicy};

/// The maximum number of times that the election timeout doubles.
const DOUBLINGS_MAX: u32 = 2;

/// The messages between a follower and its leader about a read index.
pub trait ReadIndexMessage {
    fn request(read: u64) -> Self;
    /// `index` was proven to be current after the request arrived; `None` from a node that does not
    /// lead.
    fn response(read: u64, index: Option<LogIndex>) -> Self;
}

/// Draws an election timeout between a minimum and a maximum.
pub type DrawTimeout = fn(&mut Stream, (Duration, Duration)) -> Duration;

/// Draws a random timeout, so that repeated elections do not collide.
pub fn random_timeout(random: &mut Stream, (min, max): (Duration, Duration)) -> Duration {
    random.duration(min, max)
}

pub(crate) struct Participant<C> {
    pub id: NodeId,
    /// The incarnation of this node: a random number, drawn when it started. Clock times and read
    /// ids are valid only within one incarnation.
    pub incarnation: u64,
    pub options: EngineOptions,
    /// The pending outputs for the host.
    pub outputs: VecDeque<Output<C>>,
    draw_timeout: DrawTimeout,
    leadership: Leadership,
    role_event: Option<RoleEvent>,
    /// The role that was last reported to the checkers.
    claimed_role: Option<(Generation, Role)>,
    /// The leader that was last reported to the host.
    reported_leader: Option<NodeId>,
    last_leader_contact: Option<LocalTime>,
    /// The number of consecutive elections without responses from a majority.
    unanswered_elections: u32,
}

impl<C> Participant<C> {
    /// The state after a start, with the newest snapshot if there is one.
    pub fn new(
        id: NodeId,
        incarnation: u64,
        options: EngineOptions,
        draw_timeout: DrawTimeout,
        snapshot: Option<(LogIndex, Rc<[u8]>)>,
    ) -> Self {
        let restored = snapshot.map(|(index, state)| Output::Restored(index, state));
        Self {
            id,
            incarnation,
            options,
            outputs: restored.into_iter().collect(),
            draw_timeout,
            leadership: Leadership::START,
            role_event: None,
            claimed_role: None,
            reported_leader: None,
            last_leader_contact: None,
            unanswered_elections: 0,
        }
    }

    /// Tags a local time with this incarnation.
    pub const fn time(&self, at: LocalTime) -> NodeTime {
        NodeTime { incarnation: self.incarnation, at }
    }

    pub const fn role(&self) -> Role {
        self.leadership.role()
    }

    /// The current leader as far as this node knows; this node itself if it leads.
    pub fn leader(&self) -> Option<NodeId> {
        if self.role() == Role::Leader { Some(self.id) } else { self.leadership.leader() }
    }

    /// Whether this node is a follower without a leader.
    pub fn awaits_leader(&self) -> bool {
        self.leadership.awaits_leader()
    }

    /// Changes the role. [`report_role_and_leader`](Self::report_role_and_leader) reports it.
    pub fn change_role(&mut self, event: RoleEvent) {
        self.leadership = self.leadership.transition(event);
        if event != RoleEvent::ElectionStarted {
            self.role_event = Some(event); // the reason for an election is the timeout before it
        }
    }

    /// Reports the role to the checkers and the leader to the host, if they have changed. The
    /// generation must be durable.
    pub fn report_role_and_leader<M, T>(
        &mut self,
        generation: Generation,
        ctx: &mut PartContext<'_, M, T>,
    ) {
        let role = self.role();
        if self.claimed_role != Some((generation, role)) {
            self.claimed_role = Some((generation, role));
            ctx.claim(Claim::Role { generation, role, reason: self.role_event });
        }

        let leader = self.leader();
        if self.reported_leader != leader {
            self.reported_leader = leader;
            self.outputs.push_back(Output::Leader(leader));
        }
    }

    /// A message from the leader arrived: restarts the election timeout.
    pub fn on_leader_contact<M>(&mut self, ctx: &mut PartContext<'_, M, EngineTimer>) {
        self.last_leader_contact = Some(ctx.now());
        self.unanswered_elections = 0;
        self.reset_election_timer(ctx);
    }

    /// Whether this node leads, or has received a message from its leader within the minimum
    /// election timeout. Vote requests do not count: a leader that restarts requests votes, but no
    /// longer leads.
    pub fn has_leader(&self, now: LocalTime) -> bool {
        let (timeout_min, _) = self.options.election_timeout;
        let is_recent = |contact| now.since(contact) < timeout_min;
        match (self.role(), self.leadership.leader()) {
            (Role::Leader, _) => true,
            (Role::Follower, Some(_)) => self.last_leader_contact.is_some_and(is_recent),
            _ => false,
        }
    }

    /// Doubles the election timeout if no majority responded to the last election, and resets it
    /// otherwise.
    pub const fn back_off(&mut self, majority_responded: bool) {
        self.unanswered_elections =
            if majority_responded { 0 } else { self.unanswered_elections + 1 };
    }

    /// Restarts the election timeout; a leader has none.
    pub fn reset_election_timer<M>(&self, ctx: &mut PartContext<'_, M, EngineTimer>) {
        if self.role() != Role::Leader {
            let timeout = self.draw_timeout(ctx.random());
            ctx.set_timer(EngineTimer::Election, timeout);
        }
    }

    /// Starts the first election timeout. In a new cluster, the
    /// [`first_leader`](EngineOptions::first_leader) gets a head start.
    pub fn start_election_timer<M>(&self, ctx: &mut PartContext<'_, M, EngineTimer>) {
        let mut timeout = self.draw_timeout(ctx.random());
        let another_goes_first = self.options.first_leader.is_some_and(|first| first != self.id);
        if ctx.is_first_start() && another_goes_first {
            let (_, timeout_max) = self.options.election_timeout;
            timeout += timeout_max;
        }
        ctx.set_timer(EngineTimer::Election, timeout);
    }

    fn draw_timeout(&self, random: &mut Stream) -> Duration {
        let factor = 1 << self.unanswered_elections.min(DOUBLINGS_MAX);
        let (min, max) = self.options.election_timeout;
        (self.draw_timeout)(random, (min * factor, max * factor))
    }

    /// Forwards a read of this node's host to the leader. A read of another node is refused,
    /// because this node does not lead.
    pub fn forward_read<M: ReadIndexMessage, T>(
        &mut self,
        read: PendingRead,
        ctx: &mut PartContext<'_, M, T>,
    ) {
        match (read, self.leader()) {
            (PendingRead::Local(read), Some(leader)) => ctx.send(leader, M::request(read)),
            (read, _) => self.respond_to_read(read, None, ctx),
        }
    }

    /// Sends the read index to the host or the follower that requested it.
    pub fn respond_to_read<M: ReadIndexMessage, T>(
        &mut self,
        read: PendingRead,
        index: Option<LogIndex>,
        ctx: &mut PartContext<'_, M, T>,
    ) {
        match read {
            PendingRead::Local(read) => self.outputs.push_back(Output::ReadIndex(read, index)),
            PendingRead::Follower(node, read) => ctx.send(node, M::response(read, index)),
        }
    }

    /// Answers the reads that waited for a heartbeat round up to `proven`, the last round that a
    /// majority has acknowledged. `is_current` says that the leader has committed everything that
    /// its predecessors acknowledged; then it also tells the host how fresh its state is. Returns
    /// whether other reads need a new round.
    pub fn serve_reads<M: ReadIndexMessage, T>(
        &mut self,
        proof: &mut LeadershipProof,
        proven: Round,
        is_current: bool,
        ctx: &mut PartContext<'_, M, T>,
    ) -> bool {
        proof.on_majority_ack(proven);
        if is_current && let Some(freshness) = proof.advance_freshness(proven) {
            self.outputs.push_back(Output::Fresh(freshness));
        }

        while let Some((index, read)) = proof.pop_ready_read(proven) {
            self.respond_to_read(read, Some(index), ctx);
        }
        proof.wants_round(proven)
    }
}

/// Sets the write-back timer, which only [`WritePolicy::WriteBack`] needs.
pub fn set_write_back_timer<M>(
    policies: &[WritePolicy],
    ctx: &mut PartContext<'_, M, EngineTimer>,
) {
    if policies.contains(&WritePolicy::WriteBack) {
        ctx.set_timer(EngineTimer::WriteBack, WRITE_BACK_EVERY);
    }
}
