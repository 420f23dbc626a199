//! The leader: one proposer for each slot that is not chosen yet, all with the same ballot.
//!
//! Heartbeats go out in numbered *rounds*. When a majority has acknowledged a round, that proves
//! that this node still led when the round began. The *host* is the node that contains Paxos.

use std::rc::Rc;

use elara_base::claim::RoleEvent;
use elara_base::claim::agreement::Agreement;
use elara_base::node::disk::{DiskError, DiskResult};
use elara_base::primitives::ids::{LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::follower_reads::Round;
use elara_patterns::paxos::Proposer;
use elara_patterns::replicated_log::Position;
use elara_patterns::request_pipeline::RequestPipeline;

use crate::components::engine::{Command, EngineTimer, EntryContent, Payload};
use crate::components::leadership_proof::{LeadershipProof, PendingRead};
use crate::components::paxos::acceptors::HostSnapshot;
use crate::components::paxos::messages::{
    AcceptRequest, AcceptResponse, PaxosMessage, SnapshotRequest,
};
use crate::components::paxos::options::OnAcceptedValue;
use crate::components::paxos::{Ctx, Paxos};

/// The volatile state of a leader. Each election starts it anew.
#[derive(Debug)]
pub(super) struct LeaderState<C> {
    /// The proposer for slots that no promise mentioned: it can propose any value.
    free_proposer: Proposer<Payload<C>>,
    /// The proposers of the slots that are proposed but not chosen.
    proposers: SortedMap<LogIndex, Proposer<Payload<C>>>,
    /// The last slot with a proposal.
    last: LogIndex,
    /// The last slot in which an earlier leader's value may be chosen.
    pub last_inherited: LogIndex,
    pub proof: LeadershipProof,
    followers: SortedMap<NodeId, Progress>,
}

/// The replication progress of one follower.
#[derive(Debug)]
struct Progress {
    /// The next slot to send.
    next: LogIndex,
    /// Limits the messages in flight. Without a limit, a slow follower would still receive messages
    /// long after this leader has failed.
    pipeline: RequestPipeline,
    /// Once the follower acknowledges this round or a later one, it should have accepted everything
    /// through this slot.
    expected: Option<(Round, LogIndex)>,
    /// The last slot that was sent before the current heartbeat interval.
    previously_sent: LogIndex,
}

impl Progress {
    /// A follower that is assumed to know the chosen slots.
    fn new(chosen: LogIndex, window: usize) -> Self {
        Self {
            next: chosen.next(),
            pipeline: RequestPipeline::new(window),
            expected: Some((Round(1), chosen)),
            previously_sent: chosen,
        }
    }

    fn on_sent(&mut self, last: LogIndex) {
        self.next = last.next();
        self.pipeline.on_sent(last);
    }

    /// Handles the follower's response in heartbeat round `round`: it has accepted everything
    /// through `through`. If that is less than expected, a message was lost, so `next` moves back.
    fn on_response(&mut self, round: Round, through: LogIndex) {
        self.next = self.next.max(through.next());
        self.pipeline.on_acknowledged(through);

        if let Some((expected_round, expected_slot)) = self.expected
            && round >= expected_round
        {
            self.expected = None;
            if through < expected_slot {
                self.next = through.next();
                self.previously_sent = through;
                self.pipeline.become_probe();
            }
        }
    }

    /// Called at each heartbeat interval, to detect lost messages. The response to `round` should
    /// cover all slots that were sent before the previous call. An earlier expectation that is
    /// still open stays.
    fn expect_ack(&mut self, round: Round) {
        self.expected.get_or_insert((round, self.previously_sent));
        self.previously_sent = self.next.previous();
    }
}

impl<C: Command> Paxos<C> {
    /// A majority has promised. Their accepted values may be chosen, so the leader proposes them
    /// again. Where they accepted nothing, nothing is chosen, and a no-op fills the gap (§3).
    pub(super) fn become_leader(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let promises = std::mem::take(&mut self.promises);
        self.change_role(RoleEvent::ElectionWon, ctx);

        // The leader inherits all slots up to the last one that any promise reports.
        let chosen = self.chosen.get();
        let last_slots = promises.values().filter_map(|accepted| accepted.keys().next_back());
        let last_inherited = last_slots.copied().fold(chosen, Ord::max);

        // A proposer gets the proposals that the promises report for its slot. `None` stands for
        // any later slot, for which they report nothing.
        let proposer_for = |slot: Option<LogIndex>| {
            let mut proposer = Proposer::new((self.rules.acceptors)(ctx.cluster_size()));
            for (&node, accepted) in &promises {
                proposer.on_promise(node, slot.and_then(|slot| accepted.get(&slot)));
            }
            proposer
        };
        let inherited_slots = (chosen.0 + 1..=last_inherited.0).map(LogIndex);
        let inherited: Vec<_> = inherited_slots.map(|slot| proposer_for(Some(slot))).collect();

        let window = self.me.options.window;
        self.leader = Some(LeaderState {
            free_proposer: proposer_for(None),
            proposers: SortedMap::new(),
            last: chosen,
            last_inherited,
            proof: LeadershipProof::new(ctx.now()),
            followers: ctx.peers().map(|peer| (peer, Progress::new(chosen, window))).collect(),
        });
        self.report_role_and_leader(ctx);
        ctx.cover("paxos.elected");
        ctx.cancel_timer(EngineTimer::Election);
        ctx.set_timer(EngineTimer::Heartbeat, self.me.options.heartbeat);

        let no_op = || Payload::new(EntryContent::NoOp);
        let proposals = inherited.into_iter().map(|proposer| (proposer, no_op())).collect();
        self.propose(proposals, ctx)?;
        self.send_heartbeats(ctx)
    }

    /// Proposes the host's commands, if this node leads, and returns the position of the first.
    pub(super) fn propose_commands(
        &mut self,
        commands: Vec<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Option<Position>, DiskError> {
        let Some(leader) = &self.leader else { return Ok(None) };
        let position =
            Position { generation: self.current_generation(), index: leader.last.next() };

        let payloads =
            commands.into_iter().map(|command| Payload::new(EntryContent::Command(command)));
        let proposals = payloads.map(|payload| (leader.free_proposer.clone(), payload)).collect();
        self.propose(proposals, ctx)?;
        Ok(Some(position))
    }

    /// Phase 2a, for the next slots. Each slot has a proposer, and a fallback value for the case
    /// that no promise reported an accepted value.
    fn propose(
        &mut self,
        proposals: Vec<(Proposer<Payload<C>>, Payload<C>)>,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let ballot = self.acceptors.promised();
        let leader = self.leader.as_mut().expect("only a leader proposes");
        let first = leader.last.next();

        let mut values = Vec::with_capacity(proposals.len());
        for (proposer, fallback) in proposals {
            // P2c: propose the accepted value with the highest ballot, if the promises report any.
            let mut uses_fallback = false;
            let mut use_fallback = || {
                uses_fallback = true;
                fallback.clone()
            };
            let value = match self.rules.on_accepted_value {
                OnAcceptedValue::Adopt => {
                    proposer.value(use_fallback).expect("a majority promised")
                }
                OnAcceptedValue::ProposeOwn => use_fallback(),
            };

            leader.last = leader.last.next();
            leader.proposers.insert(leader.last, proposer);
            if value == fallback {
                // An adopted value was claimed by the leader that proposed it first.
                ctx.claim(Agreement::Proposed { instance: leader.last.0, value: value.digest() });
            }
            if leader.last <= leader.last_inherited {
                ctx.cover(if uses_fallback { "paxos.gap-filled" } else { "paxos.value-adopted" });
            }
            values.push(value);
        }
        if values.is_empty() {
            return Ok(());
        }

        self.acceptors.accept(ballot, first, &values, ctx.machine())?;
        self.start_sync(ctx)?;
        for peer in ctx.peers() {
            self.send_missing(peer, ctx);
        }
        Ok(())
    }

    /// Syncs the leader's own accepted values in the background. They count only after that.
    pub(super) fn start_sync(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &self.leader else { return Ok(()) };
        let last = Position { generation: self.current_generation(), index: leader.last };
        if self.acceptors.start_sync(last, ctx.machine())? {
            self.on_accepted(self.me.id, last.index, ctx);
        }
        Ok(())
    }

    /// Sends values for the slots from `first` on; without values, this is a heartbeat.
    fn send_values(
        &self,
        to: NodeId,
        first: LogIndex,
        values: Rc<[Payload<C>]>,
        ctx: &mut Ctx<'_, C>,
    ) {
        let Some(LeaderState { proof, .. }) = &self.leader else { return };
        let request = AcceptRequest {
            ballot: self.acceptors.promised(),
            round: proof.round(),
            first,
            values,
            chosen: self.chosen.get(),
            fresh_since: proof.fresh_since(to),
        };
        ctx.send(to, PaxosMessage::Accept(request));
    }

    /// Handles the heartbeat timer: steps down if no majority responds, or else sends heartbeats.
    pub(super) fn on_heartbeat_timer(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &mut self.leader else { return Ok(()) };

        let (_, timeout_max) = self.me.options.election_timeout;
        if ctx.now().since(leader.proof.proven_at()) > timeout_max {
            ctx.cover("paxos.quorum-lost");
            self.step_down(RoleEvent::QuorumLost, ctx);
            return Ok(());
        }

        let round = leader.proof.round().next();
        for follower in leader.followers.values_mut() {
            follower.expect_ack(round);
        }

        ctx.set_timer(EngineTimer::Heartbeat, self.me.options.heartbeat);
        self.send_heartbeats(ctx)
    }

    /// Starts a heartbeat round: sends each follower an accept request without values.
    pub(super) fn send_heartbeats(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &mut self.leader else { return Ok(()) };
        leader.proof.start_round(ctx.now());

        let next = leader.last.next();
        for peer in ctx.peers() {
            self.send_values(peer, next, Rc::from([]), ctx);
        }
        self.advance_reads(ctx)
    }

    /// Handles phase 2b of a follower: counts its acceptances, and sends it the next values.
    pub(super) fn on_accept_response(
        &mut self,
        from: NodeId,
        response: AcceptResponse,
        ctx: &mut Ctx<'_, C>,
    ) -> DiskResult {
        let AcceptResponse { ballot, round, through, sent } = response;
        if ballot != self.acceptors.promised() {
            return Ok(()); // a response to an earlier leader
        }

        let Some(leader) = &mut self.leader else { return Ok(()) };
        leader.proof.on_response(from, round, sent);
        let follower = leader.followers.get_mut(&from).expect("every peer is a follower");
        follower.on_response(round, through);

        self.on_accepted(from, through, ctx);
        self.send_missing(from, ctx);
        self.advance_reads(ctx)
    }

    /// A node has accepted everything through `through`. Values that a majority has accepted are
    /// chosen.
    pub(super) fn on_accepted(&mut self, node: NodeId, through: LogIndex, ctx: &mut Ctx<'_, C>) {
        let Some(leader) = &mut self.leader else { return };
        for (_, proposer) in leader.proposers.iter_mut().take_while(|(slot, _)| **slot <= through) {
            proposer.on_accepted(node);
        }

        // Slots are learned in sequence, up to the first one that is not chosen.
        let mut chosen = self.chosen.get();
        while leader.proposers.get(&chosen.next()).is_some_and(Proposer::is_chosen) {
            chosen = chosen.next();
            leader.proposers.remove(&chosen);
        }
        self.learn_through(chosen, ctx);
    }

    /// Sends a follower the next values, as far as its window allows, or a snapshot if they are
    /// discarded.
    fn send_missing(&mut self, to: NodeId, ctx: &mut Ctx<'_, C>) {
        while let Some(leader) = &mut self.leader {
            let follower = leader.followers.get_mut(&to).expect("every peer is a follower");
            let first = follower.next;
            if first > leader.last || !follower.pipeline.has_room() {
                return;
            }

            if self.acceptors.has_all_from(first) {
                let values: Vec<_> =
                    self.acceptors.values_from(first).take(self.me.options.batch_max).collect();
                follower.on_sent(LogIndex(first.0 + values.len() as u64 - 1));
                self.send_values(to, first, values.into(), ctx);
            } else {
                let HostSnapshot { slot, bytes: state } =
                    self.snapshot.clone().expect("a snapshot covers discarded slots");
                follower.on_sent(slot);
                let ballot = self.acceptors.promised();
                let request = SnapshotRequest { ballot, round: leader.proof.round(), slot, state };
                ctx.send(to, PaxosMessage::Snapshot(request));
            }
        }
    }

    /// Handles a read, which needs no slot. The leader uses the last chosen slot, or the last
    /// inherited one if that is higher, because an earlier leader may have acknowledged it. A round
    /// of heartbeats that starts now proves that no majority has promised a higher ballot.
    pub(super) fn handle_read(&mut self, read: PendingRead, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let Some(leader) = &mut self.leader else {
            self.me.forward_read(read, ctx);
            return Ok(());
        };

        let maybe_chosen = self.chosen.get().max(leader.last_inherited);
        let index = (self.rules.read_index)(maybe_chosen, leader.last);
        let wants_round = leader.proof.add_read(index, read);
        if wants_round { self.send_heartbeats(ctx) } else { Ok(()) }
    }

    /// Answers the reads whose round a majority has acknowledged, and starts the next round if
    /// other reads need it.
    fn advance_reads(&mut self, ctx: &mut Ctx<'_, C>) -> DiskResult {
        let quorum = self.quorum(ctx);
        let Some(LeaderState { proof, last_inherited, .. }) = &mut self.leader else {
            return Ok(());
        };

        // Find the highest round that a quorum has acknowledged.
        let me = self.me.id;
        let acked = |node| if node == me { proof.round() } else { proof.acked_round(node) };
        let mut rounds: Vec<Round> = ctx.nodes().map(acked).collect();
        rounds.sort_unstable();
        let proven = rounds[rounds.len() - quorum];

        let is_current = self.chosen.get() >= *last_inherited;
        let wants_round = self.me.serve_reads(proof, proven, is_current, ctx);
        if wants_round { self.send_heartbeats(ctx) } else { Ok(()) }
    }

    /// Stops being a leader or a candidate, and waits for the next election.
    pub(super) fn step_down(&mut self, event: RoleEvent, ctx: &mut Ctx<'_, C>) {
        self.change_role(event, ctx);
        self.me.reset_election_timer(ctx);
        self.report_role_and_leader(ctx);
    }
}
