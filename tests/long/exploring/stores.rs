//! The workload for key-value stores, on a small log with and without the classic mistakes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use elara::crash_test::{CrashTest, KeyValueStore, StoreEntries, StoreResult, StoreWorkload};
use elara_run::report::RunVerdict;

const NO_MISTAKE: u8 = 0;
const NO_SYNC: u8 = 1;
const RECORD_FOR_EACH_KEY: u8 = 2;
const KEEPS_TORN_RECORD: u8 = 3;
const GET_FINDS_NOTHING: u8 = 4;

const SMALL: StoreWorkload = StoreWorkload {
    batches: 3,
    batch_size: 2,
    keys: 3,
    value_bytes_max: 300,
    reopens_after: 2,
    is_durable: true,
    crashes_creation: true,
    seed: 1,
};

/// A log with one line of JSON for each batch. A torn line does not parse.
struct Log<const MISTAKE: u8> {
    file: File,
    content: BTreeMap<Vec<u8>, Vec<u8>>,
}

type Record = (StoreEntries, Vec<Vec<u8>>);

impl<const MISTAKE: u8> Log<MISTAKE> {
    fn apply(&mut self, (puts, deletes): Record) {
        self.content.extend(puts);
        self.content.retain(|key, _| !deletes.contains(key));
    }

    fn append(&mut self, record: Record) -> StoreResult<()> {
        self.file.write_all(format!("{}\n", serde_json::to_string(&record)?).as_bytes())?;
        self.apply(record);
        Ok(())
    }
}

impl<const MISTAKE: u8> KeyValueStore for Log<MISTAKE> {
    fn open(folder: &Path) -> StoreResult<Self> {
        let file = File::options().create(true).append(true).open(folder.join("log"))?;
        File::open(folder)?.sync_all()?;

        let mut log = Self { file, content: BTreeMap::new() };
        let mut valid_bytes = 0;
        for line in fs::read(folder.join("log"))?.split_inclusive(|byte| *byte == b'\n') {
            let record = line.strip_suffix(b"\n").map(serde_json::from_slice);
            let Some(Ok(record)) = record else { break };
            log.apply(record);
            valid_bytes += line.len() as u64;
        }

        if MISTAKE != KEEPS_TORN_RECORD {
            log.file.set_len(valid_bytes)?;
        }
        Ok(log)
    }

    fn get(&mut self, key: &[u8]) -> StoreResult<Option<Vec<u8>>> {
        if MISTAKE == GET_FINDS_NOTHING {
            return Ok(None);
        }
        Ok(self.content.get(key).cloned())
    }

    fn commit(&mut self, mut puts: StoreEntries, deletes: Vec<Vec<u8>>) -> StoreResult<()> {
        while MISTAKE == RECORD_FOR_EACH_KEY && puts.len() > 1 {
            self.append((vec![puts.remove(0)], Vec::new()))?;
        }
        self.append((puts, deletes))?;
        if MISTAKE != NO_SYNC {
            self.file.sync_all()?;
        }
        Ok(())
    }

    fn scan(&mut self) -> StoreResult<StoreEntries> {
        Ok(self.content.clone().into_iter().collect())
    }
}

#[track_caller]
fn expect_complaint<const MISTAKE: u8>(expected: &str) {
    let report = CrashTest::of_store::<Log<MISTAKE>>(SMALL).report();
    assert_eq!(report.verdict(), RunVerdict::Violation);
    let complaint = &report.groups[0].finding.complaint.message;
    assert!(complaint.contains(expected), "{complaint}");
}

#[test]
fn a_correct_store_passes_with_crashes_in_recovery_and_failing_calls() {
    let workload = StoreWorkload { batches: 2, value_bytes_max: 16, ..SMALL };
    let test = CrashTest::of_store::<Log<NO_MISTAKE>>(workload);
    test.tear_sectors().crash_recovery().inject_errors().expect_ok();
}

#[test]
fn a_store_without_a_sync_loses_acknowledged_batches() {
    expect_complaint::<NO_SYNC>("batch 1 was acknowledged, but the store is empty");
}

#[test]
fn a_store_without_a_sync_passes_if_it_promises_no_durability() {
    CrashTest::of_store::<Log<NO_SYNC>>(StoreWorkload { is_durable: false, ..SMALL }).expect_ok();
}

#[test]
fn a_record_for_each_key_leaves_half_a_batch() {
    expect_complaint::<RECORD_FOR_EACH_KEY>("the store has half of batch 1");
}

#[test]
fn a_commit_behind_a_torn_record_is_lost() {
    expect_complaint::<KEEPS_TORN_RECORD>(
        "a further commit and a clean restart, that commit is lost",
    );
}

#[test]
#[should_panic(expected = "but a get does not")]
fn a_get_must_agree_with_the_scan() {
    CrashTest::of_store::<Log<GET_FINDS_NOTHING>>(SMALL).expect_ok();
}
