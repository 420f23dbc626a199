//! The log and the state machine. Each change of the durable state is one line in a journal, and a
//! restart replays it. A production store would also add checksums, and compact the journal.

use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    EmptyNode, Entry, EntryPayload, LogId, LogState, RaftLogReader, RaftSnapshotBuilder, Snapshot,
    SnapshotMeta, StorageError, StorageIOError, StoredMembership, Vote,
};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;

use super::fs::{self, File, OpenOptions};
use super::server::{Settings, Types};

type StoreResult<T = ()> = Result<T, StorageError<u64>>;
type Members = StoredMembership<u64, EmptyNode>;

#[derive(Serialize, Deserialize)]
enum Record {
    Vote(Vote<u64>),
    Append(Entry<Types>),
    Truncate(LogId<u64>),
    Purge(LogId<u64>),
    Commit(Option<LogId<u64>>),
    Snapshot(StoredSnapshot),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct StoredSnapshot {
    meta: SnapshotMeta<u64, EmptyNode>,
    values: BTreeMap<i64, i64>,
}

impl StoredSnapshot {
    fn encode(&self) -> Snapshot<Types> {
        let bytes = serde_json::to_vec(&self.values).expect("it is plain data");
        Snapshot { meta: self.meta.clone(), snapshot: Box::new(Cursor::new(bytes)) }
    }
}

#[derive(Debug, Default)]
pub struct State {
    vote: Option<Vote<u64>>,
    log: BTreeMap<u64, Entry<Types>>,
    pub purged: Option<LogId<u64>>,
    committed: Option<LogId<u64>>,
    snapshot: StoredSnapshot,
    /// These three are the state machine. A restart sets it back to the snapshot.
    pub applied: Option<LogId<u64>>,
    pub members: Members,
    pub values: BTreeMap<i64, i64>,
}

impl State {
    pub fn last_log_id(&self) -> Option<LogId<u64>> {
        self.log.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Append(entry) => _ = self.log.insert(entry.log_id.index, entry),
            Record::Truncate(first) => _ = self.log.split_off(&first.index),
            Record::Purge(last) => {
                self.log = self.log.split_off(&(last.index + 1));
                self.purged = Some(last);
            }
            Record::Commit(last) => self.committed = last,
            // A snapshot may be installed while an older one is being built.
            Record::Snapshot(old) if old.meta.last_log_id < self.snapshot.meta.last_log_id => {}
            Record::Snapshot(snapshot) => self.snapshot = snapshot,
        }
    }

    fn restore_snapshot(&mut self) {
        let StoredSnapshot { meta, values } = self.snapshot.clone();
        (self.applied, self.members, self.values) =
            (meta.last_log_id, meta.last_membership, values);
    }
}

#[derive(Clone)]
pub struct Store {
    settings: Arc<Settings>,
    state: Arc<Mutex<State>>,
    journal: Arc<tokio::sync::Mutex<File>>,
}

impl Store {
    pub async fn open(settings: Settings) -> io::Result<Self> {
        let path = settings.folder.join("journal");
        let journal = OpenOptions::new().create(true).append(true).open(&path).await?;
        let (mut state, mut intact) = (State::default(), 0);
        for line in fs::read(&path).await?.split_inclusive(|byte| *byte == b'\n') {
            // A power failure may have torn the last lines.
            let Some(Ok(record)) = line.strip_suffix(b"\n").map(serde_json::from_slice) else {
                break;
            };
            state.replay(record);
            intact += line.len() as u64;
        }
        state.restore_snapshot();
        journal.set_len(intact).await?;
        // After a crash, some of these lines may only be in the page cache.
        journal.sync_all().await?;
        File::open(&settings.folder).await?.sync_all().await?;
        let (state, journal) = (Arc::new(state.into()), Arc::new(journal.into()));
        Ok(Self { settings: settings.into(), state, journal })
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no task panics")
    }

    /// Makes these changes durable, and then visible.
    async fn save(&self, records: Vec<Record>) -> StoreResult {
        let line = |record| serde_json::to_string(record).expect("it is plain data") + "\n";
        let lines: String = records.iter().map(line).collect();
        let mut journal = self.journal.lock().await;
        let write = async {
            journal.write_all(lines.as_bytes()).await?;
            journal.flush().await?;
            if self.settings.fsyncs { journal.sync_data().await } else { Ok(()) }
        };
        write.await.map_err(|error| StorageIOError::write(&error))?;
        records.into_iter().for_each(|record| self.state().replay(record));
        Ok(())
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> StoreResult<Vec<Entry<Types>>> {
        Ok(self.state().log.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_log_state(&mut self) -> StoreResult<LogState<Types>> {
        let state = self.state();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last_log_id() })
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> StoreResult {
        self.save(vec![Record::Vote(*vote)]).await
    }

    async fn read_vote(&mut self) -> StoreResult<Option<Vote<u64>>> {
        Ok(self.state().vote)
    }

    async fn save_committed(&mut self, last: Option<LogId<u64>>) -> StoreResult {
        self.save(vec![Record::Commit(last)]).await
    }

    async fn read_committed(&mut self) -> StoreResult<Option<LogId<u64>>> {
        Ok(self.state().committed)
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Types>) -> StoreResult
    where
        I: IntoIterator<Item = Entry<Types>> + Send,
    {
        self.save(entries.into_iter().map(Record::Append).collect()).await?;
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, first: LogId<u64>) -> StoreResult {
        self.save(vec![Record::Truncate(first)]).await
    }

    async fn purge(&mut self, last: LogId<u64>) -> StoreResult {
        // openraft asks for this before the snapshot is installed: see docs/findings.md.
        let is_covered = || self.state().snapshot.meta.last_log_id >= Some(last);
        while self.settings.purges_after_snapshot && !is_covered() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.save(vec![Record::Purge(last)]).await
    }
}

impl RaftSnapshotBuilder<Types> for Store {
    async fn build_snapshot(&mut self) -> StoreResult<Snapshot<Types>> {
        let stored = {
            let State { applied, members, values, .. } = &*self.state();
            let snapshot_id = applied.map(|last| last.to_string()).unwrap_or_default();
            let meta = SnapshotMeta {
                last_log_id: *applied,
                last_membership: members.clone(),
                snapshot_id,
            };
            StoredSnapshot { meta, values: values.clone() }
        };
        let snapshot = stored.encode();
        self.save(vec![Record::Snapshot(stored)]).await?;
        Ok(snapshot)
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> StoreResult<(Option<LogId<u64>>, Members)> {
        let state = self.state();
        Ok((state.applied, state.members.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> StoreResult<Vec<()>>
    where
        I: IntoIterator<Item = Entry<Types>> + Send,
    {
        let mut state = self.state();
        let apply = |Entry::<Types> { log_id, payload }| {
            state.applied = Some(log_id);
            match payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal((key, value)) => _ = state.values.insert(key, value),
                EntryPayload::Membership(new) => state.members = Members::new(Some(log_id), new),
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> StoreResult<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, EmptyNode>,
        bytes: Box<Cursor<Vec<u8>>>,
    ) -> StoreResult {
        let values = serde_json::from_slice(bytes.get_ref());
        let values = values.map_err(|error| StorageIOError::read(&error))?;
        self.save(vec![Record::Snapshot(StoredSnapshot { meta: meta.clone(), values })]).await?;
        self.state().restore_snapshot();
        elara_tokio::claims::cover("snapshot.installed");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> StoreResult<Option<Snapshot<Types>>> {
        let stored = &self.state().snapshot;
        Ok(stored.meta.last_log_id.map(|_| stored.encode()))
    }
}
