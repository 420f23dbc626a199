//! The log in memory and on disk, and the claims about it for the checkers.
//!
//! Claims that promise something (`Durable`, `Snapshot`) follow the disk operation that makes them
//! true. Claims that announce a change (`Append`, `Truncate`) precede the disk operation. So at
//! whichever operation power fails, the disk has everything that was promised, and nothing that was
//! never announced.

use std::ops::Deref;
use std::rc::Rc;

use elara_base::claim::Claim;
use elara_base::node::context::Machine;
use elara_base::node::disk::{DiskError, DiskResult, DiskTicket};
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_patterns::replicated_log::{AcceptedEntries, LogEntry, Position, ReplicatedLog};

use crate::components::engine::{Command, Payload};
use crate::components::storage::{HardState, LogRecord, Snapshot, Storage};

/// The kind of the storage records that hold log entries.
const ENTRY: u8 = 1;

/// The log of one node. Reads use the copy in memory; changes are also written to disk.
///
/// Invariant: `durable <= last_index()`. Under `WritePolicy::WriteBack`, entries through `durable`
/// may exist only in the cache.
#[derive(Debug)]
pub(crate) struct LogStore<C> {
    log: ReplicatedLog<Payload<C>>,
    storage: Storage,
    durable: LogIndex,
    syncing: Option<PendingSync>,
}

/// A sync of the log that is in progress.
#[derive(Debug)]
struct PendingSync {
    ticket: DiskTicket,
    /// The last index that it makes durable; `None` if the log was truncated or replaced since.
    through: Option<LogIndex>,
}

impl<C> Deref for LogStore<C> {
    type Target = ReplicatedLog<Payload<C>>;

    fn deref(&self) -> &Self::Target {
        &self.log
    }
}

impl<C: Command> LogStore<C> {
    /// A log that was read from its disk: all of it is durable.
    pub(crate) fn new(log: ReplicatedLog<Payload<C>>, storage: Storage) -> Self {
        let durable = log.last_index();
        Self { log, storage, durable, syncing: None }
    }

    pub(crate) const fn durable(&self) -> LogIndex {
        self.durable
    }

    pub(crate) const fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Appends a leader's own entries. They are not durable yet.
    pub(crate) fn append(
        &mut self,
        generation: Generation,
        payloads: impl IntoIterator<Item = Payload<C>>,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        let entry = |command| LogEntry { generation, command };
        self.extend(payloads.into_iter().map(entry), machine)
    }

    /// Appends entries that are known to follow the last one, so there is no consistency check.
    /// They are not durable yet.
    pub(crate) fn extend(
        &mut self,
        entries: impl IntoIterator<Item = LogEntry<Payload<C>>>,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        let from = self.log.last_index().next();
        for LogEntry { generation, command } in entries {
            self.log.append(generation, command);
        }
        self.write_from(from, machine)
    }

    /// Durably removes the entries from `from` on.
    pub(crate) fn truncate_from(
        &mut self,
        from: LogIndex,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        self.log.truncate_from(from);
        machine.claim(Claim::Truncate { from });
        self.truncate_storage(from, machine)
    }

    /// Truncates the log on disk. The log in memory is truncated already.
    fn truncate_storage(&mut self, from: LogIndex, machine: &mut Machine<'_>) -> DiskResult {
        self.durable = self.durable.min(from.previous());
        self.invalidate_sync();
        self.storage.truncate_from(&mut machine.disk(), from)
    }

    /// Ignores the result of the sync in progress, because the entries that it covers are replaced.
    fn invalidate_sync(&mut self) {
        if let Some(sync) = &mut self.syncing {
            sync.through = None;
        }
    }

    /// Appends a leader's entries after a position that this log has. They are not durable yet, but
    /// a truncation is.
    pub(crate) fn accept(
        &mut self,
        previous: Position,
        entries: &[LogEntry<Payload<C>>],
        machine: &mut Machine<'_>,
    ) -> Result<AcceptedEntries, DiskError> {
        let accepted = self.log.accept(previous, entries);
        if let Some(from) = accepted.truncated_from {
            machine.claim(Claim::Truncate { from });
            machine.cover("raft.conflict-truncated");
            self.truncate_storage(from, machine)?;
        }

        self.write_from(accepted.new_from, machine)?;
        Ok(accepted)
    }

    /// Writes the entries from `from` on to the disk, without a sync.
    fn write_from(&mut self, from: LogIndex, machine: &mut Machine<'_>) -> DiskResult {
        let mut records = Vec::new();
        for (index, entry) in self.log.entries_from(from, usize::MAX) {
            let generation = entry.generation;
            let payload = Rc::clone(entry.command.bytes());
            machine.claim(Claim::Append { index, generation, digest: entry.command.digest() });
            records.push(LogRecord { kind: ENTRY, generation, index, payload });
        }

        if records.is_empty() {
            return Ok(());
        }
        self.storage.append(&mut machine.disk(), &records)
    }

    /// Syncs the log, unless it is durable through `through`.
    pub(crate) fn make_durable(
        &mut self,
        through: LogIndex,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        if self.durable >= through {
            return Ok(());
        }

        self.storage.sync(&mut machine.disk())?;
        self.advance_durable(self.log.last_index(), machine);
        Ok(())
    }

    /// Starts a background sync of the whole log, unless one is in progress.
    pub(crate) fn start_sync(&mut self, machine: &mut Machine<'_>) -> DiskResult {
        let last = self.log.last_index();
        if self.syncing.is_some() || self.durable >= last {
            return Ok(());
        }

        match self.storage.start_sync(&mut machine.disk())? {
            Some(ticket) => self.syncing = Some(PendingSync { ticket, through: Some(last) }),
            None => self.advance_durable(last, machine),
        }
        Ok(())
    }

    /// Handles the end of a background sync.
    pub(crate) fn sync_ended(
        &mut self,
        ticket: DiskTicket,
        result: DiskResult,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        self.storage.sync_ended(ticket, result)?;

        if let Some(sync) = self.syncing.take_if(|sync| sync.ticket == ticket)
            && let Some(through) = sync.through
        {
            self.advance_durable(through, machine);
        }
        Ok(())
    }

    fn advance_durable(&mut self, index: LogIndex, machine: &mut Machine<'_>) {
        if index > self.durable {
            self.durable = index;
            machine.claim(Claim::Durable { index });
        }
    }

    /// Saves the hard state, if it has changed.
    pub(crate) fn save_hard_state(
        &mut self,
        hard_state: HardState,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        if hard_state == self.storage.hard_state() {
            return Ok(());
        }
        self.storage.save_hard_state(&mut machine.disk(), hard_state)
    }

    /// Saves a snapshot of the node's own state, and discards the log before it, except for
    /// `retained` entries.
    pub(crate) fn save_snapshot(
        &mut self,
        snapshot: &Snapshot,
        retained: u64,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        self.make_durable(snapshot.index, machine)?;
        self.storage.save_snapshot(&mut machine.disk(), snapshot)?;

        let through = LogIndex(snapshot.index.0.saturating_sub(retained));
        if through > self.log.base().index {
            self.log.discard_through(through);
            self.storage.discard_through(&mut machine.disk(), through)?;
        }
        Ok(())
    }

    /// Installs another node's snapshot. If the log contains the last entry of the snapshot, the
    /// log stays; otherwise, an empty log starts after the snapshot. In that case, the checkers
    /// learn that the entries after `committed`, this node's commit index, are truncated.
    pub(crate) fn install_snapshot(
        &mut self,
        snapshot: &Snapshot,
        committed: LogIndex,
        machine: &mut Machine<'_>,
    ) -> DiskResult {
        let log_matches = self.log.generation_at(snapshot.index) == Some(snapshot.generation);
        if log_matches {
            self.make_durable(snapshot.index, machine)?;
        } else {
            if self.log.last_index() > committed {
                machine.claim(Claim::Truncate { from: committed.next() });
            }
            self.invalidate_sync();
        }

        self.storage.install_snapshot(&mut machine.disk(), snapshot)?;
        if !log_matches {
            let base = Position { generation: snapshot.generation, index: snapshot.index };
            self.log = ReplicatedLog::after(base);
            self.durable = snapshot.index;
        }
        Ok(())
    }

    /// Starts an empty log without voting rights, durably, because this node has lost its state.
    pub(crate) fn reset(storage: Storage, machine: &mut Machine<'_>) -> Result<Self, DiskError> {
        let mut log = Self::new(ReplicatedLog::default(), storage);
        log.storage.reset(&mut machine.disk())?;
        Ok(log)
    }

    /// Writes cached data to disk, under `WritePolicy::WriteBack`.
    pub(crate) fn flush(&mut self, machine: &mut Machine<'_>) -> DiskResult {
        self.storage.flush(&mut machine.disk())
    }
}
