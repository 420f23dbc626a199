//! Tests of disks that lost data: amnesia, damage, or only a torn append.

use super::*;

#[test]
fn an_empty_disk_at_a_later_start_is_amnesia() {
    let mut replica = Harness::new();
    replica.vote(3);
    replica.machine = TestMachine::new();

    let opened = replica.restart(UnsyncedData::Lost);
    assert!(matches!(opened.condition, StorageCondition::Amnesia(_)));
    assert_eq!(opened.hard_state.voting_rights, VotingRights::Rejoining);
    assert!(replica.machine.has_covered("storage.amnesia"));
}

#[test]
fn a_used_disk_without_a_superblock_is_amnesia_even_at_the_first_start() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=3);
    replica.machine.with(|disk| disk.remove("data/superblock")).expect("the disk works");

    let start = StorageStart { is_first: true, entropy: 9, retries: ReadRetries::Left };
    let opened = replica.machine.with(|disk| Storage::open(disk, replica.options.clone(), start));
    assert!(matches!(opened.expect("the disk works").condition, StorageCondition::Amnesia(_)));
}

#[test]
fn a_damaged_copy_of_the_superblock_loses_no_vote() {
    for sector in 0..4 {
        let mut replica = Harness::new();
        replica.vote(3);
        replica.vote(4);
        replica.machine.disk.damage("data/superblock", |bytes| bytes[512 * sector + 20] ^= 1);
        assert_eq!(replica.restart(UnsyncedData::Lost).hard_state, vote(4), "sector {sector}");
    }
}

#[test]
fn a_superblock_without_a_valid_copy_is_amnesia() {
    let mut replica = Harness::new();
    replica.machine.disk.damage("data/superblock", |bytes| bytes.fill(0));
    let opened = replica.restart(UnsyncedData::Lost);
    assert!(matches!(opened.condition, StorageCondition::Amnesia(_)));
}

#[test]
fn an_unreadable_superblock_is_an_error_before_it_is_amnesia() {
    let mut replica = Harness::new();
    replica.machine.disk.fail(UnsyncedData::Lost);
    replica.machine.disk.unreadable = Some("data/superblock".to_owned());
    assert_eq!(replica.open().map(|opened| opened.condition), Err(DiskError::Read));

    let last = replica.open_with(ReadRetries::Exhausted).expect("the rest of the disk works");
    assert!(matches!(last.condition, StorageCondition::Amnesia(_)));
}

#[test]
fn a_transient_read_error_loses_nothing() {
    for path in ["data/superblock", SEGMENT_1] {
        let mut replica = Harness::new();
        replica.append_and_sync(1..=15);
        replica.machine.disk.fail(UnsyncedData::Lost);
        replica.machine.disk.unreadable = Some(path.to_owned());
        assert_eq!(replica.open().map(|opened| opened.condition), Err(DiskError::Read), "{path}");

        replica.machine.disk.unreadable = None;
        let opened = replica.open().expect("the disk works");
        assert_eq!((opened.condition, opened.records), (StorageCondition::Sound, records(1..=15)));
    }
}

#[test]
fn a_torn_append_is_truncated_and_does_not_come_back() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=2);
    replica.append(3..=5).expect("the disk works");
    replica.damage_record(SEGMENT_1, 2);

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.condition, opened.records), (StorageCondition::Sound, records(1..=2)));
    assert!(replica.machine.has_covered("wal.torn-tail-cut"));
    assert!(replica.machine.has_covered("wal.unsynced-survived")); // records 4 and 5 were intact

    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=2));
    assert!(!replica.machine.has_covered("wal.torn-tail-cut"));
}

#[test]
fn a_damaged_durable_record_is_not_truncated() {
    let mut replica = Harness::new();
    replica.vote(3);
    replica.append_and_sync(1..=2);
    replica.append_and_sync(3..=3);
    replica.damage_record(SEGMENT_1, 1);

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!(opened.condition, StorageCondition::Damaged("a record is damaged that was durable"));
    assert_eq!(opened.hard_state, vote(3));
    assert!(replica.machine.has_covered("storage.damage-found"));

    // Flips the same bit back: this repairs the log only if nothing was truncated.
    replica.damage_record(SEGMENT_1, 1);
    assert_eq!(replica.restart(UnsyncedData::Lost).records, records(1..=3));
}

#[test]
fn the_superblock_proves_that_the_last_record_was_durable() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=3);
    replica.vote(3); // also saves the last durable index
    replica.damage_record(SEGMENT_1, 2);

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!(
        opened.condition,
        StorageCondition::Damaged("the log ends before its last durable record")
    );
}

#[test]
fn damage_that_a_snapshot_covers_is_harmless() {
    let mut replica = Harness::new();
    replica.append_and_sync(1..=15);
    replica.damage_record(SEGMENT_1, 9);
    let damaged = StorageCondition::Damaged("records are missing in the middle of the log");
    assert_eq!(replica.restart(UnsyncedData::Lost).condition, damaged);

    let mut replica = Harness::new();
    replica.append_and_sync(1..=15);
    replica.save_snapshot(10);
    replica.damage_record(SEGMENT_1, 9);

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!((opened.condition, opened.records), (StorageCondition::Sound, records(11..=15)));
    assert!(!replica.machine.disk.files().contains(&SEGMENT_1.to_owned()));
}

#[test]
fn a_lost_foreign_or_unreadable_segment_is_damage() {
    type DamageDisk = fn(&mut Harness);
    let damage: [(DamageDisk, &str); 4] = [
        (
            |replica| replica.machine.disk.damage(SEGMENT_1, |bytes| bytes[0] ^= 1),
            "records are missing in the middle of the log",
        ),
        (
            |replica| replica.machine.disk.damage(SEGMENT_2, |bytes| bytes[0] ^= 1),
            "a record is damaged that was durable",
        ),
        (
            |replica| replica.machine.disk.unreadable = Some(SEGMENT_1.to_owned()),
            "a segment cannot be read",
        ),
        (put_foreign_segment, "a segment belongs to another log"),
    ];

    for (damage, reason) in damage {
        let mut replica = Harness::new();
        replica.append_and_sync(1..=15);
        damage(&mut replica);
        replica.machine.disk.fail(UnsyncedData::Lost);

        let opened = replica.open_with(ReadRetries::Exhausted).expect("the rest of the disk works");
        assert_eq!(opened.condition, StorageCondition::Damaged(reason));
    }
}

/// Replaces the second segment by one of another replica.
fn put_foreign_segment(replica: &mut Harness) {
    let mut other = Harness::new();
    let reset = other.machine.with(|disk| other.storage.reset(disk)); // under a fresh id
    reset.expect("the disk works");
    other.append_and_sync(1..=15);
    let bytes = other.machine.with(|disk| disk.read_all(SEGMENT_2)).expect("the disk works");
    replica.machine.disk.damage(SEGMENT_2, |old| *old = bytes);
}

#[test]
fn a_missing_log_is_damage() {
    let mut replica = Harness::new();
    let removed = replica.machine.with(|disk| {
        disk.remove(SEGMENT_1)?;
        disk.sync_directory("data")
    });
    removed.expect("the disk works");

    let opened = replica.restart(UnsyncedData::Lost);
    assert_eq!(opened.condition, StorageCondition::Damaged("the log is gone"));
}

#[test]
fn a_damaged_snapshot_is_harmless_if_the_log_is_complete() {
    for (discards, expected) in [
        (false, StorageCondition::Sound),
        (true, StorageCondition::Damaged("records are missing between the snapshot and the log")),
    ] {
        let mut replica = Harness::new();
        replica.append_and_sync(1..=15);
        replica.save_snapshot(12);
        if discards {
            assert_eq!(replica.discard(), 1);
        }

        let name = "data/snapshot-00000000000000000012";
        replica.machine.disk.damage(name, |bytes| bytes[100] ^= 1);
        assert_eq!(replica.restart(UnsyncedData::Lost).condition, expected);
    }
}
