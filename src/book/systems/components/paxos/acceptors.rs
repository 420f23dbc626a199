//! The acceptors of one node, one for each slot, on its disk.
//!
//! A promise holds for all slots at once, and is stored as the generation in the hard state. Each
//! log record stores one accepted proposal: its generation is the ballot number, and its payload
//! the slot and the value. (Slots may be accepted in any order and more than once, so the index of
//! a record says nothing about its slot.) A snapshot replaces the records before it. It contains
//! the host's state after some slot, and the proposals accepted after that slot.
//!
//! A *generation* is a ballot number as one integer. The *host* is the node that contains Paxos and
//! applies the chosen values.

use std::rc::Rc;

use elara_base::claim::agreement::Agreement;
use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::paxos::{Acceptor, BallotNumber, Proposal};
use elara_patterns::replicated_log::Position;

use crate::components::codec::{Reader, Writer};
use crate::components::engine::{Command, Payload};
use crate::components::paxos::messages::AcceptedProposals;
use crate::components::storage::{HardState, LogRecord, OpenedStorage, Snapshot, Storage};

/// The kind of a record with an accepted proposal.
const ACCEPTED: u8 = 1;
/// The kind of an empty record. Each snapshot ends with one, so that it covers a higher log index
/// than the previous snapshot.
const EMPTY: u8 = 2;
/// The kind of a record with a promise. Only `Concurrency::TaskPerRequest` writes promises to the
/// log.
const PROMISED: u8 = 3;

/// The encoded state of the host after `slot`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HostSnapshot {
    pub slot: LogIndex,
    pub bytes: Rc<[u8]>,
}

/// The acceptors of one node.
///
/// Invariant: all of them have promised the same ballot.
#[derive(Debug)]
pub(super) struct Acceptors<C> {
    /// The acceptor of every slot without a proposal.
    empty_slot: Acceptor<Payload<C>>,
    by_slot: SortedMap<LogIndex, Acceptor<Payload<C>>>,
    /// The proposals through this slot are deleted: they are chosen, and covered by a snapshot.
    discarded: LogIndex,
    encoding: BallotEncoding,
    storage: Storage,
    /// The background sync in progress, and the last proposal that it makes durable.
    syncing: Option<(DiskTicket, Position)>,
}

/// Converts between ballot numbers and generations, in the same way on all nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct BallotEncoding {
    pub nodes: u64,
}

impl BallotEncoding {
    /// The generation of a ballot number. The mapping is unique and keeps the order.
    pub const fn generation(self, ballot: BallotNumber) -> Generation {
        Generation(ballot.round * self.nodes + ballot.node.0 as u64)
    }

    pub const fn ballot(self, generation: Generation) -> BallotNumber {
        let node = NodeId((generation.0 % self.nodes) as u32);
        BallotNumber { round: generation.0 / self.nodes, node }
    }
}

impl<C: Command> Acceptors<C> {
    /// Restores the acceptors and the newest host state from a sound disk; `None` if the content is
    /// invalid.
    pub(super) fn recover(
        opened: OpenedStorage,
        nodes: usize,
    ) -> Option<(Self, Option<HostSnapshot>)> {
        let OpenedStorage { storage, hard_state, snapshot, records, .. } = opened;
        let encoding = BallotEncoding { nodes: nodes as u64 };

        // Start with the proposals in the snapshot.
        let (state, accepted) = match &snapshot {
            Some(snapshot) => {
                let (state, accepted) = decode_snapshot::<C>(&snapshot.body, encoding)?;
                (Some(state), accepted)
            }
            None => (None, SortedMap::new()),
        };
        let mut acceptors = Self {
            empty_slot: Acceptor::default(),
            by_slot: SortedMap::new(),
            discarded: state.as_ref().map_or(LogIndex(0), |state| state.slot),
            encoding,
            storage,
            syncing: None,
        };
        for (slot, proposal) in accepted {
            acceptors.accept_in_memory(slot, proposal);
        }

        // Replay the proposals that were accepted after it.
        let covered = snapshot.as_ref().map_or(LogIndex(0), |snapshot| snapshot.index);
        for record in &records {
            if record.index <= covered || record.kind != ACCEPTED {
                continue;
            }
            let mut reader = Reader::new(&record.payload);
            let slot = LogIndex(reader.number()?);
            let value = Payload::decode(Rc::from(reader.bytes()?))?;
            if slot > acceptors.discarded {
                let ballot = encoding.ballot(record.generation);
                acceptors.accept_in_memory(slot, Proposal { ballot, value });
            }
        }

        // The promise is the highest ballot anywhere on the disk.
        let mut promised = hard_state.generation;
        for record in &records {
            let generation = match record.kind {
                PROMISED => Generation(Reader::new(&record.payload).number()?),
                _ => record.generation,
            };
            promised = promised.max(generation);
        }
        if let Some(snapshot) = snapshot {
            promised = promised.max(snapshot.generation);
        }
        acceptors.promise_in_memory(encoding.ballot(promised));

        Some((acceptors, state))
    }

    pub(super) const fn promised(&self) -> BallotNumber {
        self.empty_slot.promised()
    }

    pub(super) const fn generation(&self, ballot: BallotNumber) -> Generation {
        self.encoding.generation(ballot)
    }

    /// Whether this node still has all accepted proposals from `first` on. Only then may it promise
    /// anything for these slots.
    pub(super) fn has_all_from(&self, first: LogIndex) -> bool {
        self.discarded < first
    }

    /// Promises a ballot for all slots, and writes the promise to disk.
    pub(super) fn promise(
        &mut self,
        ballot: BallotNumber,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        if ballot <= self.promised() {
            return Ok(());
        }

        self.promise_in_memory(ballot);
        let generation = self.generation(ballot);
        let hard_state = HardState { generation, ..self.storage.hard_state() };
        self.storage.save_hard_state(&mut machine.disk(), hard_state)
    }

    /// Promises a ballot for all slots, in memory. The caller must write it to disk before it
    /// responds.
    pub(super) fn promise_in_memory(&mut self, ballot: BallotNumber) {
        for acceptor in self.by_slot.values_mut().chain([&mut self.empty_slot]) {
            // A higher promise stays in force.
            let _ = acceptor.prepare(ballot);
        }
    }

    pub(super) fn accepted(&self, slot: LogIndex) -> Option<&Proposal<Payload<C>>> {
        self.by_slot.get(&slot).and_then(Acceptor::accepted)
    }

    /// The accepted proposals from the slot `first` on, as a promise reports them.
    pub(super) fn accepted_from(&self, first: LogIndex) -> AcceptedProposals<C> {
        self.by_slot
            .range(first..)
            .filter_map(|(&slot, acceptor)| Some((slot, acceptor.accepted()?.clone())))
            .collect()
    }

    /// The accepted values from `first` on, up to the first gap.
    pub(super) fn values_from(&self, first: LogIndex) -> impl Iterator<Item = Payload<C>> {
        let slots = std::iter::successors(Some(first), |slot| Some(slot.next()));
        slots.map_while(|slot| self.accepted(slot).map(|proposal| proposal.value.clone()))
    }

    /// The end of the unbroken series of slots after `chosen` that were accepted in this ballot;
    /// `chosen` itself if there is no such slot.
    pub(super) fn accepted_through(&self, chosen: LogIndex, ballot: BallotNumber) -> LogIndex {
        let mut through = chosen;
        while self.accepted(through.next()).is_some_and(|proposal| proposal.ballot == ballot) {
            through = through.next();
        }
        through
    }

    /// Accepts values for consecutive slots. The caller has checked the ballot. They are not
    /// durable yet.
    pub(super) fn accept(
        &mut self,
        ballot: BallotNumber,
        first: LogIndex,
        values: &[Payload<C>],
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        let mut records = Vec::with_capacity(values.len());
        for (offset, value) in values.iter().enumerate() {
            let slot = LogIndex(first.0 + offset as u64);
            self.accept_in_memory(slot, Proposal { ballot, value: value.clone() });

            let mut writer = Writer::default();
            writer.number(slot.0);
            writer.bytes(value.bytes());
            records.push(self.new_record(ACCEPTED, records.len(), writer.finish().into()));

            let generation = self.generation(ballot);
            machine.claim(Agreement::Accepted {
                instance: slot.0,
                generation,
                value: value.digest(),
            });
        }
        self.storage.append(&mut machine.disk(), &records)
    }

    fn accept_in_memory(&mut self, slot: LogIndex, proposal: Proposal<Payload<C>>) {
        let acceptor = self.by_slot.entry(slot).or_insert_with(|| self.empty_slot.clone());
        acceptor.accept(proposal).expect("the caller has checked the ballot");
    }

    /// A record for the end of the log. `offset` is its position in the batch to append.
    fn new_record(&self, kind: u8, offset: usize, payload: Rc<[u8]>) -> LogRecord {
        let index = LogIndex(self.storage.last_index().0 + 1 + offset as u64);
        LogRecord { kind, generation: self.generation(self.promised()), index, payload }
    }

    pub(super) fn make_durable(&mut self, machine: &mut Machine<'_>) -> DiskResult {
        self.storage.sync(&mut machine.disk())
    }

    /// Starts a background sync of all proposals through `last`, unless a sync is in progress.
    /// Returns whether they are durable already.
    pub(super) fn start_sync(
        &mut self,
        last: Position,
        machine: &mut Machine<'_>,
    ) -> Result<bool, DiskError> {
        if self.syncing.is_some() {
            return Ok(false);
        }

        let ticket = self.storage.start_sync(&mut machine.disk())?;
        self.syncing = ticket.map(|ticket| (ticket, last));
        Ok(ticket.is_none())
    }

    pub(super) const fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Handles the end of a background sync. Returns the last proposal that it made durable.
    pub(super) fn sync_ended(
        &mut self,
        ticket: DiskTicket,
        result: DiskResult,
    ) -> Result<Option<Position>, DiskError> {
        self.storage.sync_ended(ticket, result)?;
        let ended = self.syncing.take_if(|(pending, _)| *pending == ticket);
        Ok(ended.map(|(_, last)| last))
    }

    /// Starts to write a promise, and does not wait for the disk. After the write, the caller makes
    /// the promise with [`promise_in_memory`](Self::promise_in_memory). Only for
    /// `Concurrency::TaskPerRequest`.
    pub(super) fn start_promise(
        &mut self,
        ballot: BallotNumber,
        machine: &mut Machine<'_>,
    ) -> Result<Option<DiskTicket>, DiskError> {
        let mut writer = Writer::default();
        writer.number(self.generation(ballot).0);
        let record = self.new_record(PROMISED, 0, writer.finish().into());
        self.storage.append(&mut machine.disk(), &[record])?;
        self.storage.start_sync(&mut machine.disk())
    }

    /// Saves the host's state in a snapshot that replaces the log, and deletes the proposals
    /// through `discard_through`.
    pub(super) fn save_snapshot(
        &mut self,
        state: &HostSnapshot,
        discard_through: LogIndex,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        let mut writer = Writer::default();
        writer.number(state.slot.0);
        writer.bytes(&state.bytes);
        let accepted = self.accepted_from(state.slot.next());
        writer.number(accepted.len() as u64);
        for (slot, Proposal { ballot, value }) in &accepted {
            writer.number(slot.0);
            writer.number(self.generation(*ballot).0);
            writer.bytes(value.bytes());
        }

        // The snapshot covers the whole log, which ends with a new, empty record.
        let last = self.new_record(EMPTY, 0, Rc::from([]));
        let LogRecord { index, generation, .. } = last;
        let disk = &mut machine.disk();
        self.storage.append(disk, &[last])?;
        self.storage.sync(disk)?;
        let snapshot = Snapshot { index, generation, body: writer.finish().into() };
        self.storage.save_snapshot(disk, &snapshot)?;
        self.storage.discard_through(disk, index)?;

        self.discarded = self.discarded.max(discard_through);
        self.by_slot = self.by_slot.split_off(&self.discarded.next());
        Ok(())
    }

    /// Writes cached data to disk, under `WritePolicy::WriteBack`.
    pub(super) fn flush(&mut self, machine: &mut Machine<'_>) -> DiskResult {
        self.storage.flush(&mut machine.disk())
    }
}

/// Decodes the body of a snapshot; `None` if it is invalid.
fn decode_snapshot<C: Command>(
    body: &[u8],
    encoding: BallotEncoding,
) -> Option<(HostSnapshot, AcceptedProposals<C>)> {
    let mut reader = Reader::new(body);
    let state = HostSnapshot { slot: LogIndex(reader.number()?), bytes: Rc::from(reader.bytes()?) };

    let mut accepted = SortedMap::new();
    for _ in 0..reader.count()? {
        let slot = LogIndex(reader.number()?);
        let ballot = encoding.ballot(Generation(reader.number()?));
        let value = Payload::decode(Rc::from(reader.bytes()?))?;
        accepted.insert(slot, Proposal { ballot, value });
    }

    reader.is_at_end().then_some((state, accepted))
}
