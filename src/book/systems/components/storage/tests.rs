//! Tests of the store's guarantees, call by call, with one kind of disk error at a time.

mod damage;

use std::rc::Rc;

use elara_base::node::disk::DiskError;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::random::{Purpose, Stream};

use crate::components::storage::test_disk::{TestMachine, UnsyncedData};
use crate::components::storage::{
    DiscardRule, HardState, LogRecord, OpenedStorage, ReadRetries, Snapshot, Storage,
    StorageCondition, StorageOptions, StorageStart, VotingRights, WritePolicy,
};

/// The offset of the first record in a segment. Each record has 48 bytes, and 10 fit into a
/// segment.
const FIRST_RECORD: usize = 512;
const RECORD_BYTES: usize = 48;
const SEGMENT_1: &str = "data/00000000000000000001.log";
const SEGMENT_2: &str = "data/00000000000000000011.log";

/// A store on a test disk.
struct Harness {
    machine: TestMachine,
    storage: Storage,
    options: StorageOptions,
}

impl Harness {
    fn new() -> Self {
        Self::with(StorageOptions::default())
    }

    fn with(options: StorageOptions) -> Self {
        let options = StorageOptions { segment_bytes: 1000, ..options };
        let mut machine = TestMachine::new();
        let start = StorageStart { is_first: true, entropy: 7, retries: ReadRetries::Left };
        let opened = machine.with(|disk| Storage::open(disk, options.clone(), start));
        let opened = opened.expect("the disk works");
        assert_eq!(opened.condition, StorageCondition::Sound);
        Self { machine, storage: opened.storage, options }
    }

    /// Restarts the machine after a failure, and opens the store.
    fn restart(&mut self, unsynced: UnsyncedData<'_>) -> OpenedStorage {
        self.machine.disk.fail(unsynced);
        self.open().expect("the disk works")
    }

    fn open(&mut self) -> Result<OpenedStorage, DiskError> {
        self.open_with(ReadRetries::Left)
    }

    fn open_with(&mut self, retries: ReadRetries) -> Result<OpenedStorage, DiskError> {
        let start = StorageStart { is_first: false, entropy: 8, retries };
        self.machine.with(|disk| Storage::open(disk, self.options.clone(), start))
    }

    fn append(&mut self, indices: std::ops::RangeInclusive<u64>) -> Result<(), DiskError> {
        let records: Vec<_> = indices.map(record).collect();
        self.machine.with(|disk| self.storage.append(disk, &records))
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        self.machine.with(|disk| self.storage.sync(disk))
    }

    fn append_and_sync(&mut self, indices: std::ops::RangeInclusive<u64>) {
        self.append(indices).expect("the disk works");
        self.sync().expect("the disk works");
    }

    fn vote(&mut self, generation: u64) {
        let hard_state = vote(generation);
        let result = self.machine.with(|disk| self.storage.save_hard_state(disk, hard_state));
        result.expect("the disk works");
    }

    fn save_snapshot(&mut self, index: u64) {
        let result = self.machine.with(|disk| self.storage.save_snapshot(disk, &snapshot(index)));
        result.expect("the disk works");
    }

    /// Deletes all segments that may be deleted, and returns their number.
    fn discard(&mut self) -> u64 {
        let all = LogIndex(u64::MAX);
        let result = self.machine.with(|disk| self.storage.discard_through(disk, all));
        result.expect("the disk works")
    }

    /// Flips a bit in the payload of a record. `position` counts from 0 within the segment.
    fn damage_record(&mut self, path: &str, position: usize) {
        let byte = FIRST_RECORD + position * RECORD_BYTES + 40;
        self.machine.disk.damage(path, |bytes| bytes[byte] ^= 1);
    }
}

fn record(index: u64) -> LogRecord {
    let payload = Rc::from(format!("entry {index:010}").into_bytes());
    LogRecord { kind: 1, generation: Generation(1), index: LogIndex(index), payload }
}

fn records(indices: std::ops::RangeInclusive<u64>) -> Vec<LogRecord> {
    indices.map(record).collect()
}

fn snapshot(index: u64) -> Snapshot {
    let body = Rc::from(vec![index as u8; 700]);
    Snapshot { index: LogIndex(index), generation: Generation(1), body }
}

fn vote(generation: u64) -> HardState {
    let voted_for = Some(NodeId(generation as u32));
    HardState { generation: Generation(generation), voted_for, voting_rights: VotingRights::Full }
}

#[test]
fn synced_records_survive_a_power_failure() {
    let mut replica = Harness::new();
    replica.vote(3);
    replica.append_and_sync(1..=3);
    replica.append(4..=5).expect("the disk works");
    assert_eq!(replica.storage.acknowledgeable_index(), LogIndex(3));

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.condition, opened.hard_state), (StorageCondition::Sound, vote(3)));
    assert_eq!(opened.records, records(1..=3));
}

#[test]
fn the_log_spans_segments() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=25);
    assert!(replica.machine.has_covered("wal.segment-rolled"));
    assert_eq!(replica.machine.disk.files().len(), 4); // the superblock and three segments
    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=25));
}

#[test]
fn a_reset_store_must_be_readmitted() {
    let mut replica = Harness::new();
    replica.vote(3);
    replica.append_and_sync(1..=15);

    replica.machine.with(|disk| replica.storage.reset(disk)).expect("the disk works");
    assert_eq!(replica.storage.last_index(), LogIndex(0));

    replica.append_and_sync(1..=2);
    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!(opened.condition, StorageCondition::Rejoining);
    assert_eq!(opened.hard_state, HardState { voting_rights: VotingRights::Rejoining, ..vote(3) });
    assert_eq!(opened.records, records(1..=2)); // it continues to catch up

    replica.storage = opened.storage;
    replica.vote(4);
    assert_eq!(replica.restart(UnsyncedData::Lost).condition, StorageCondition::Sound);
}

#[test]
fn a_reset_formats_a_wiped_disk() {
    let mut replica = Harness::new();
    replica.machine = TestMachine::new();
    replica.storage = replica.restart(UnsyncedData::Lost).storage;

    replica.machine.with(|disk| replica.storage.reset(disk)).expect("the disk works");
    replica.append_and_sync(1..=2);
    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=2));
}

#[test]
fn after_a_failed_sync_all_operations_fail() {
    let mut replica = Harness::new();
    replica.append(1..=2).expect("the disk works");

    replica.machine.disk.next_error = Some((0, DiskError::Sync));
    assert_eq!(replica.sync(), Err(DiskError::Sync));
    assert_eq!(replica.sync(), Err(DiskError::Sync)); // the disk itself would succeed now
    assert_eq!(replica.append(3..=3), Err(DiskError::Sync));
    assert_eq!(replica.storage.acknowledgeable_index(), LogIndex(0));
}

#[test]
fn a_full_disk_leaves_the_log_as_it_was() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=2);

    replica.machine.disk.next_error = Some((0, DiskError::Full)); // after half of the bytes
    assert_eq!(replica.append(3..=6), Err(DiskError::Full));
    assert_eq!(replica.storage.last_index(), LogIndex(2));

    replica.append_and_sync(3..=3);
    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=3));
}

#[test]
fn a_roll_without_space_can_be_retried() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=10);

    replica.machine.disk.next_error = Some((2, DiskError::Full)); // the new segment's header
    assert_eq!(replica.append(11..=11), Err(DiskError::Full));

    replica.append_and_sync(11..=12);
    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=12));
}

#[test]
fn a_snapshot_without_space_keeps_the_previous_one() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=5);
    replica.save_snapshot(2);

    replica.machine.disk.next_error = Some((2, DiskError::Full));
    let result = replica.machine.with(|disk| replica.storage.save_snapshot(disk, &snapshot(4)));
    assert_eq!(result, Err(DiskError::Full));
    assert_eq!(replica.restart(UnsyncedData::Lost).snapshot, Some(snapshot(2)));
}

#[test]
fn a_snapshot_is_saved_despite_an_unreadable_directory() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=5);
    replica.save_snapshot(2);

    replica.machine.disk.unreadable = Some("data".to_owned());
    replica.save_snapshot(4);
    replica.machine.disk.unreadable = None;

    replica.append_and_sync(6..=6);
    assert_eq!(replica.restart(UnsyncedData::Lost).snapshot, Some(snapshot(4)));
    let snapshots =
        replica.machine.disk.files().into_iter().filter(|name| name.contains("snapshot"));
    assert_eq!(snapshots.count(), 1, "the old one is deleted");
}

/// The process may crash before the name of the new snapshot is durable, and power may fail during
/// the recovery.
#[test]
fn a_recovery_keeps_the_previous_snapshot_until_the_new_one_is_durable() {
    let mut stream = Stream::new(4, Purpose::User, 0, 0);
    let mut replica = Harness::new();
    replica.append_and_sync(1..=5);
    replica.save_snapshot(2);

    // Create, resize, write, sync and rename succeed; the sync of the directory does not.
    replica.machine.disk.next_error = Some((5, DiskError::Sync));
    let result = replica.machine.with(|disk| replica.storage.save_snapshot(disk, &snapshot(4)));
    assert_eq!(result, Err(DiskError::Sync));

    replica.machine.disk.fail(UnsyncedData::StaysCached);
    replica.machine.disk.recorded = Some(Vec::new());
    assert_eq!(replica.open().expect("the disk works").snapshot, Some(snapshot(4)));

    for disk in replica.machine.disk.recorded.take().expect("it is recorded") {
        for _ in 0..32 {
            replica.machine.disk = disk.clone();
            assert!(replica.restart(UnsyncedData::Random(&mut stream)).snapshot.is_some());
        }
    }
}

#[test]
fn a_background_sync_covers_only_earlier_records() {
    let mut replica = Harness::new();
    replica.append(1..=3).expect("the disk works");
    let ticket = replica.machine.with(|disk| replica.storage.start_sync(disk));
    let ticket = ticket.expect("the disk works").expect("there is something to sync");

    replica.append(4..=5).expect("the disk works");
    assert_eq!(replica.storage.acknowledgeable_index(), LogIndex(0));
    assert_eq!(replica.storage.sync_ended(ticket, Ok(())), Ok(LogIndex(3)));
}

#[test]
fn a_background_sync_does_not_cover_replaced_records() {
    let mut replica = Harness::new();
    replica.append(1..=5).expect("the disk works");
    let ticket = replica.machine.with(|disk| replica.storage.start_sync(disk));
    let ticket = ticket.expect("the disk works").expect("there is something to sync");

    let from = LogIndex(3);
    replica.machine.with(|disk| replica.storage.truncate_from(disk, from)).expect("it works");
    replica.append(3..=5).expect("the disk works");
    assert_eq!(replica.storage.sync_ended(ticket, Ok(())), Ok(LogIndex(2)));
}

#[test]
fn a_later_sync_does_not_hide_a_failed_background_sync() {
    // A full segment, a truncation and an explicit sync each sync the file again, before the node
    // learns of the failure.
    type SyncAgain = fn(&mut Harness) -> Result<(), DiskError>;
    let calls: [SyncAgain; 3] = [
        |replica| replica.append(4..=25),
        |replica| replica.machine.with(|disk| replica.storage.truncate_from(disk, LogIndex(3))),
        Harness::sync,
    ];
    for sync_again in calls {
        let mut replica = Harness::new();
        replica.append(1..=3).expect("the disk works");
        replica.machine.disk.next_error = Some((0, DiskError::Sync));
        let ticket = replica.machine.with(|disk| replica.storage.start_sync(disk));
        assert!(matches!(ticket, Ok(Some(_))), "there is something to sync");

        assert_eq!(sync_again(&mut replica), Err(DiskError::Sync));
        assert_eq!(replica.storage.acknowledgeable_index(), LogIndex(0));
    }
}

#[test]
fn durable_records_are_not_synced_again() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=3);
    let operations = replica.machine.disk.operations;

    replica.sync().expect("the disk works");
    assert_eq!(replica.machine.with(|disk| replica.storage.start_sync(disk)), Ok(None));
    assert_eq!(replica.machine.disk.operations, operations);
}

#[test]
fn a_truncation_deletes_later_segments() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=25);

    let from = LogIndex(11); // the first record of the second segment: that one stays, empty
    replica.machine.with(|disk| replica.storage.truncate_from(disk, from)).expect("it works");
    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=10));
    assert_eq!(replica.machine.disk.files().len(), 3);
}

#[test]
fn truncated_records_are_not_reported_as_lost() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=5);
    replica.vote(3);

    let from = LogIndex(4);
    replica.machine.with(|disk| replica.storage.truncate_from(disk, from)).expect("it works");
    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.condition, opened.records), (StorageCondition::Sound, records(1..=3)));
}

#[test]
fn only_covered_segments_are_discarded() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=35);
    assert_eq!(replica.discard(), 0); // there is no snapshot

    replica.save_snapshot(29);
    assert_eq!(replica.discard(), 2); // record 30 is not covered, so its segment stays

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.condition, opened.records), (StorageCondition::Sound, records(21..=35)));
    assert_eq!((opened.boundary.index, opened.boundary.generation), (LogIndex(20), Generation(1)));
}

#[test]
fn a_rotated_log_has_a_gap_after_the_snapshot() {
    let options = StorageOptions { discard: DiscardRule::Rotation, ..StorageOptions::default() };
    let mut replica = Harness::with(options);
    replica.append_and_sync(1..=50); // 5 segments
    assert_eq!(replica.storage.first_index(), LogIndex(1));

    replica.append_and_sync(51..=51);
    assert_eq!(replica.storage.first_index(), LogIndex(11));

    let opened = replica.restart(UnsyncedData::Lost);
    let hole = "records are missing between the snapshot and the log";
    assert_eq!(opened.condition, StorageCondition::Damaged(hole));
}

#[test]
fn an_installed_snapshot_keeps_a_matching_log() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=5);
    let install = |replica: &mut Harness, snapshot: &Snapshot| {
        replica.machine.with(|disk| replica.storage.install_snapshot(disk, snapshot))
    };

    install(&mut replica, &snapshot(3)).expect("the disk works");
    assert!(replica.machine.has_covered("snapshot.installed"));
    assert_eq!(replica.storage.last_index(), LogIndex(5));

    install(&mut replica, &snapshot(2)).expect("the disk works"); // delayed and outdated
    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.snapshot, opened.records), (Some(snapshot(3)), records(1..=5)));

    replica.storage = opened.storage;
    let other = Snapshot { generation: Generation(2), ..snapshot(4) };
    install(&mut replica, &other).expect("the disk works");
    assert_eq!(replica.storage.last_index(), LogIndex(4));
    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.snapshot, opened.records), (Some(other), Vec::new()));
    assert_eq!((opened.boundary.index, opened.boundary.generation), (LogIndex(4), Generation(2)));
}

#[test]
fn with_write_back_a_power_failure_loses_synced_records() {
    let options = StorageOptions { log: WritePolicy::WriteBack, ..StorageOptions::default() };
    let mut replica = Harness::with(options);
    replica.append_and_sync(1..=2);
    replica.machine.with(|disk| replica.storage.flush(disk)).expect("the disk works");
    replica.append_and_sync(3..=4);

    assert_eq!(replica.storage.acknowledgeable_index(), LogIndex(4));
    assert_eq!(replica.machine.with(|disk| replica.storage.start_sync(disk)), Ok(None));

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.condition, opened.records), (StorageCondition::Sound, records(1..=2)));
}

#[test]
fn with_write_back_a_power_failure_loses_a_vote() {
    let options =
        StorageOptions { hard_state: WritePolicy::WriteBack, ..StorageOptions::default() };
    let mut replica = Harness::with(options);
    replica.vote(3);
    replica.machine.with(|disk| replica.storage.flush(disk)).expect("the disk works");
    replica.vote(4);

    assert_eq!(replica.storage.hard_state(), vote(4));
    assert_eq!(replica.restart(UnsyncedData::Lost).hard_state, vote(3));
}
