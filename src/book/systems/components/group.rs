//! A replicated log with its state machine, as a part of a node.
//!
//! A node can take part in several replicated logs, for example to shard its data; it has one
//! [`Group`] for each log. A group serves its own node, which submits commands and gets the
//! results. To serve clients from a single log, use
//! [`Replicated`](crate::components::replicated::Replicated), which is a whole node.

use elara_base::claim::Claim;
use elara_base::node::context::{Machine, PartContext};
use elara_base::node::disk::{DiskResult, DiskTicket};
use elara_base::node::effects::Outbox;
use elara_base::primitives::ids::{Generation, GroupId, LogIndex, NodeId, RequestId};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::LocalTime;

use crate::components::codec::{Reader, Writer};
use crate::components::engine::{
    Command, Engine, EngineContext, EngineTimer, EntryContent, Output,
};
use crate::components::storage::{READ_RETRY_INTERVAL, ReadAttempts};

/// A state machine: only the commands of a log change it. It must be deterministic: it uses no
/// clock and no random numbers.
pub trait GroupState: Clone + 'static {
    /// The commands that change it.
    type Command: Command;
    /// The result of a command.
    type Response;

    /// Executes a command. Returns its result, and the id of the client's request that took effect
    /// through it, if there is one. `machine` is only for claims, notes and coverage points.
    fn apply(
        &mut self,
        command: &Self::Command,
        machine: &mut Machine<'_>,
    ) -> (Self::Response, Option<RequestId>);

    /// Called when this node becomes the leader. It may change only local state, which
    /// [`encode`](Self::encode) leaves out.
    fn on_elected(&mut self, now: LocalTime) {
        let _ = now;
    }

    /// Writes the whole state, the same bytes for the same state.
    fn encode(&self, writer: &mut Writer);

    /// Replaces the state by one that [`encode`](Self::encode) wrote; `None` if the bytes are
    /// invalid.
    fn restore(&mut self, reader: &mut Reader<'_>) -> Option<()>;
}

/// The purpose of a group's timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupTimer {
    /// Reads the disk, at the start of the node or after a failed attempt.
    Start,
    /// A timer of the engine.
    Engine(EngineTimer),
}

/// An input of a group. `W` identifies the caller that waits for the result of a command.
#[derive(Debug)]
pub enum GroupInput<E: Engine, W> {
    /// A timer fired. A node starts its groups with [`GroupTimer::Start`].
    Timer(GroupTimer),
    /// A message arrived from the same group of another node.
    Message(NodeId, E::Message),
    /// A background sync ended.
    Disk(DiskTicket, DiskResult),
    /// A command to execute, if this node leads the group. If no result arrives, retry after a
    /// timeout. The command may then be executed twice.
    Execute(E::Command, W),
}

/// A group on one node.
pub struct Group<E: Engine, S: GroupState, W> {
    id: GroupId,
    settings: E::Settings,
    /// The state before the first command.
    initial: S,
    outbox: Outbox<E::Message, EngineTimer>,
    /// `None` until the disk was read.
    replica: Option<Replica<E, S, W>>,
    attempts: ReadAttempts,
}

/// A group that has read its disk.
struct Replica<E: Engine, S: GroupState, W> {
    engine: E,
    state: S,
    is_leader: bool,
    /// The waiters for the commands that this node has proposed as the leader.
    waiting: SortedMap<(LogIndex, Generation), W>,
    results: Vec<(W, S::Response)>,
}

impl<E, S, W> Group<E, S, W>
where
    E: Engine<Command = S::Command>,
    S: GroupState,
{
    /// A group that has not started yet.
    #[must_use]
    pub fn new(id: GroupId, settings: E::Settings, initial: S) -> Self {
        let outbox = Outbox::default();
        Self { id, settings, initial, outbox, replica: None, attempts: ReadAttempts::NONE }
    }

    /// Handles an input. The messages and timers of the node include those of its groups.
    ///
    /// # Errors
    /// Disk errors: the node must stop.
    pub fn handle<M, T>(
        &mut self,
        input: GroupInput<E, W>,
        ctx: &mut PartContext<'_, M, T>,
    ) -> DiskResult
    where
        M: From<(GroupId, E::Message)>,
        T: From<(GroupId, GroupTimer)>,
    {
        let is_start = matches!(input, GroupInput::Timer(GroupTimer::Start));

        // The engine runs as a part of the node: its messages and timers get the group's id.
        let id = self.id;
        let mut outbox = std::mem::take(&mut self.outbox);
        let wrap_message = |message| M::from((id, message));
        let wrap_timer = |timer| T::from((id, GroupTimer::Engine(timer)));
        let result = ctx.part(id, &mut outbox, (wrap_message, wrap_timer), |ctx| {
            if is_start {
                self.start(ctx)?;
            }
            let Some(replica) = &mut self.replica else { return Ok(()) };
            replica.handle(input, ctx)?;
            replica.process_outputs(ctx)
        });
        self.outbox = outbox;

        // The disk could not be read: try again later.
        if is_start && self.replica.is_none() && result.is_ok() {
            ctx.set_timer(T::from((id, GroupTimer::Start)), READ_RETRY_INTERVAL);
        }
        result
    }

    /// Reads the disk. After a read error, `replica` stays `None` and the caller sets a timer to
    /// retry.
    fn start(&mut self, ctx: &mut EngineContext<'_, E>) -> DiskResult {
        if self.attempts.is_first() {
            ctx.claim(Claim::Recovering);
        }

        let started = E::start(&self.settings, self.attempts.retries(), ctx);
        let Some(engine) = self.attempts.result(started)? else { return Ok(()) };
        self.replica = Some(Replica {
            engine,
            state: self.initial.clone(),
            is_leader: false,
            waiting: SortedMap::new(),
            results: Vec::new(),
        });
        Ok(())
    }

    /// The results since the last call.
    pub fn take_results(&mut self) -> Vec<(W, S::Response)> {
        self.replica.as_mut().map_or_else(Vec::new, |replica| std::mem::take(&mut replica.results))
    }

    /// The waiters of the commands that this node has proposed and not yet applied, oldest first.
    pub fn waiters(&self) -> impl Iterator<Item = &W> {
        self.replica.iter().flat_map(|replica| replica.waiting.values())
    }

    /// The node that leads the group, as far as this one knows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.replica.as_ref().and_then(|replica| replica.engine.leader())
    }

    /// The highest generation that this node has seen.
    #[must_use]
    pub fn generation(&self) -> Generation {
        self.replica.as_ref().map_or(Generation(0), |replica| replica.engine.generation())
    }

    /// The state, as far as this node has applied the log.
    #[must_use]
    pub fn state(&self) -> Option<&S> {
        self.replica.as_ref().map(|replica| &replica.state)
    }

    /// Describes the event that the group waits for.
    #[must_use]
    pub fn waits_for(&self) -> String {
        let waits = self.replica.as_ref().map(|replica| replica.engine.waits_for());
        format!("{}: {}", self.id, waits.as_deref().unwrap_or("its disk"))
    }
}

impl<E, S, W> Replica<E, S, W>
where
    E: Engine<Command = S::Command>,
    S: GroupState,
{
    fn handle(&mut self, input: GroupInput<E, W>, ctx: &mut EngineContext<'_, E>) -> DiskResult {
        match input {
            GroupInput::Timer(GroupTimer::Start) => Ok(()),
            GroupInput::Timer(GroupTimer::Engine(timer)) => self.engine.on_timer(timer, ctx),
            GroupInput::Message(from, message) => self.engine.on_message(from, message, ctx),
            GroupInput::Disk(ticket, result) => self.engine.on_disk(ticket, result, ctx),
            GroupInput::Execute(command, waiter) => {
                if let Some(position) = self.engine.propose(vec![command], ctx)? {
                    self.waiting.insert((position.index, position.generation), waiter);
                }
                Ok(())
            }
        }
    }

    /// Handles the outputs of the engine, and saves a snapshot when one is due.
    fn process_outputs(&mut self, ctx: &mut EngineContext<'_, E>) -> DiskResult {
        loop {
            while let Some(output) = self.engine.next_output() {
                self.process_output(output, ctx);
            }
            if !self.engine.wants_snapshot() {
                return Ok(());
            }

            let mut writer = Writer::default();
            self.state.encode(&mut writer);
            self.engine.save_snapshot(&writer.finish(), ctx)?;
        }
    }

    /// Acts on one output of the engine: a committed entry, a change of the leader, or a snapshot.
    fn process_output(&mut self, output: Output<S::Command>, ctx: &mut EngineContext<'_, E>) {
        match output {
            Output::Committed(position, payload) => {
                let (response, request) = match payload.content() {
                    EntryContent::Command(command) => {
                        let (response, request) = self.state.apply(command, ctx.machine());
                        (Some(response), request)
                    }
                    _ => (None, None),
                };
                let index = position.index;
                ctx.claim(Claim::Apply { index, digest: payload.digest(), request });

                // The generation (Raft's term) must match too: another leader may have replaced the
                // waiter's entry.
                if let Some(waiter) = self.waiting.remove(&(index, position.generation))
                    && let Some(response) = response
                {
                    self.results.push((waiter, response));
                }
            }
            Output::Leader(leader) => {
                let was_leader = self.is_leader;
                self.is_leader = leader == Some(ctx.id());
                if was_leader {
                    // The outcome of these commands is unknown. Their waiters retry with the next
                    // leader.
                    self.waiting.clear();
                }
                if self.is_leader {
                    self.state.on_elected(ctx.now());
                }
            }
            Output::Restored(_, state) => {
                let restored = self.state.restore(&mut Reader::new(&state));
                restored.expect("a snapshot has a checksum and was written by this code");
            }
            Output::ReadIndex(..) | Output::Fresh(_) | Output::Reconfigured(_) => {}
        }
    }
}
