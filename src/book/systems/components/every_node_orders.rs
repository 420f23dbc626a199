//! The ablation of *leader and followers*: every node accepts updates.
//!
//! This engine replaces Raft or Paxos in the same service. A node appends an update to its own log,
//! executes it, responds, and broadcasts it; the other nodes execute it when it arrives. This is
//! fast, and works until two nodes receive updates at the same time: each executes its own first,
//! and their states diverge.

use std::collections::VecDeque;
use std::rc::Rc;

use elara_base::claim::Claim;
use elara_base::node;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_patterns::majority_quorum::Voters;
use elara_patterns::replicated_log::Position;

use crate::components::engine::{
    Command, Engine, EngineContext, EngineTimer, EntryContent, Output, Payload,
};
use crate::components::replicated::state_machine::StateMachine;
use crate::components::replicated::{Replicated, ServiceSettings};
use crate::components::storage::{LogRecord, ReadRetries, Storage, StorageOptions, StorageStart};

type Ctx<'a, C> = EngineContext<'a, EveryNodeOrders<C>>;

/// A node of the service with these settings, with this engine in place of its own.
pub fn leaderless<T, S: StateMachine>(
    settings: ServiceSettings<T, S>,
) -> Replicated<EveryNodeOrders<S::Command>, S> {
    let ServiceSettings { options, rules, state, .. } = settings;
    Replicated::new(ServiceSettings { engine: (), options, rules, state })
}

/// An update that the sender has executed.
#[derive(Clone, Debug, Hash)]
pub struct Executed<C>(Payload<C>);

impl<C: Command> node::Message for Executed<C> {
    fn size(&self) -> usize {
        self.0.bytes().len()
    }
}

/// The engine of one node.
pub struct EveryNodeOrders<C> {
    me: NodeId,
    log: Storage,
    outputs: VecDeque<Output<C>>,
}

impl<C: Command> EveryNodeOrders<C> {
    /// Appends an update to the log, syncs it, and executes it.
    fn execute(
        &mut self,
        payload: Payload<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Position, DiskError> {
        let generation = self.log.hard_state().generation;
        let index = self.log.last_index().next();
        // All records hold updates, so their `kind` is arbitrary.
        let record = LogRecord { kind: 1, generation, index, payload: Rc::clone(payload.bytes()) };
        self.log.append(&mut ctx.disk(), &[record])?;
        self.log.sync(&mut ctx.disk())?;

        let position = Position { generation, index };
        self.outputs.push_back(Output::Committed(position, payload));
        Ok(position)
    }
}

impl<C: Command> Engine for EveryNodeOrders<C> {
    type Command = C;
    type Message = Executed<C>;
    type Settings = ();

    fn start((): &(), retries: ReadRetries, ctx: &mut Ctx<'_, C>) -> Result<Self, DiskError> {
        let start = StorageStart::new(ctx.machine(), retries);
        let opened = Storage::open(&mut ctx.disk(), StorageOptions::default(), start)?;

        // The node considers itself the leader, and replays its log.
        let executed = opened.records.into_iter().map(|record| {
            let position = Position { generation: record.generation, index: record.index };
            let payload = Payload::decode(record.payload).expect("this engine wrote the record");
            Output::Committed(position, payload)
        });
        let outputs = [Output::Leader(Some(ctx.id()))].into_iter().chain(executed).collect();

        // This engine makes no claims about its log.
        ctx.claim(Claim::Recovered { last: LogIndex(0), applied: LogIndex(0), state: 0 });
        Ok(Self { me: ctx.id(), log: opened.storage, outputs })
    }

    fn on_message(&mut self, _: NodeId, message: Executed<C>, ctx: &mut Ctx<'_, C>) -> DiskResult {
        self.execute(message.0, ctx).map(drop)
    }

    fn propose(
        &mut self,
        commands: Vec<C>,
        ctx: &mut Ctx<'_, C>,
    ) -> Result<Option<Position>, DiskError> {
        let mut first = None;
        for command in commands {
            let payload = Payload::new(EntryContent::Command(command));
            let position = self.execute(payload.clone(), ctx)?;
            first.get_or_insert(position);
            ctx.broadcast(&Executed(payload));
        }
        Ok(first)
    }

    fn read_index(&mut self, read: u64, _: &mut Ctx<'_, C>) -> DiskResult {
        self.outputs.push_back(Output::ReadIndex(read, Some(self.log.last_index())));
        Ok(())
    }

    fn reconfigure(&mut self, _: Voters, _: &mut Ctx<'_, C>) -> DiskResult {
        self.outputs.push_back(Output::Reconfigured(Err("the members are fixed")));
        Ok(())
    }

    fn on_timer(&mut self, _: EngineTimer, _: &mut Ctx<'_, C>) -> DiskResult {
        Ok(())
    }

    fn on_disk(&mut self, _: DiskTicket, result: DiskResult, _: &mut Ctx<'_, C>) -> DiskResult {
        result
    }

    fn next_output(&mut self) -> Option<Output<C>> {
        self.outputs.pop_front()
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.me)
    }

    fn generation(&self) -> Generation {
        Generation(0)
    }

    fn is_syncing(&self) -> bool {
        false
    }

    fn wants_snapshot(&self) -> bool {
        false
    }

    fn save_snapshot(&mut self, _: &[u8], _: &mut Ctx<'_, C>) -> DiskResult {
        Ok(())
    }

    fn waits_for(&self) -> String {
        "nobody".to_owned()
    }
}
