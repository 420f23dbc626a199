//! Crash tests: power fails at each disk operation of a workload with flushes and merges, and again
//! at each operation of the recovery. After that, the store must equal a map after a prefix of the
//! changes, and this prefix must contain all acknowledged ones.
//!
//! The same tests run common bugs, and check which invariant each of them breaks.

use std::cmp::Reverse;

use elara_base::node::context::Disk;
use elara_base::node::disk::DiskError;
use elara_base::primitives::ids::LogIndex;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::SortedMap;
use elara_patterns::bloom_filter::{BloomFilter, KeyHash};
use elara_patterns::tombstone_retention::MergedVersion;

use crate::components::lsm::tree::LEVEL_0_RUNS_MAX;
use crate::components::lsm::{KeyChange, LsmOptions, LsmRules, LsmStore, OpenError, flush_marker};
use crate::components::storage::test_disk::{TestDisk, TestMachine, UnsyncedData};
use crate::components::storage::{ReadRetries, StorageStart};

type Map = SortedMap<Vec<u8>, Vec<u8>>;

/// The violated invariant, and how it was detected.
#[derive(Debug, PartialEq, Eq)]
struct Violation {
    invariant: &'static str,
    details: String,
}

const LATEST: LogIndex = LogIndex(u64::MAX);
const KEYS: u64 = 100;
const LENGTH: u64 = 150;
const EVERY_KEY: usize = 1;
const EVERY_TENTH_KEY: usize = 10;

/// Power fails at every n-th disk operation, and at nightly effort at each one. The number shares
/// no factor with the periods of the workload.
fn stride() -> usize {
    effort::sample_size(11, 1)
}

fn options() -> LsmOptions {
    LsmOptions { memtable_bytes: 700, growth: 2, ..LsmOptions::default() }
}

fn start(is_first: bool) -> StorageStart {
    StorageStart { is_first, entropy: 1 << 64 | u128::from(is_first), retries: ReadRetries::Left }
}

fn key(number: u64) -> Vec<u8> {
    format!("key {number:03}").into_bytes()
}

#[derive(Clone, Debug)]
enum StoreCall {
    Write(Vec<KeyChange>),
    Sync,
    Step,
    /// Opens a snapshot, and releases the previous one.
    Snapshot,
}

/// Writes, deletions and atomic changes of two keys. Old keys are deleted too, so that merges apply
/// tombstones in lower levels.
fn workload(length: u64) -> Vec<StoreCall> {
    let mut stream = Stream::new(5, Purpose::User, 0, 0);
    let mut calls = Vec::new();
    for number in 0..length {
        let mut change = || {
            let value = (stream.below(3) > 0).then(|| format!("value {number:06}").into_bytes());
            (key(stream.below(KEYS)), value)
        };
        let first = change();
        let second = change();
        let (first_key, _) = &first;
        let (second_key, _) = &second;
        let has_two = first_key != second_key && number % 7 == 0;
        calls.push(StoreCall::Write(if has_two { vec![first, second] } else { vec![first] }));

        if number % 3 == 0 {
            calls.push(StoreCall::Sync);
        }
        if number % 80 == 70 {
            calls.push(StoreCall::Snapshot);
        }
        // Steps are rare, so changes are flushed while a merge is in progress.
        if number % 7 == 0 {
            calls.push(StoreCall::Step);
        }
    }
    calls
}

/// The parts of the engine that a bug replaces.
#[derive(Clone, Copy)]
struct TestedParts {
    rules: LsmRules,
    recovery_rules: LsmRules,
    before_step: fn(&mut LsmStore, &mut Disk<'_>) -> Result<(), DiskError>,
    skipped_syncs: Option<fn(&str) -> bool>,
    /// Violations to ignore, because they appear before the expected one.
    ignored: fn(&Violation) -> bool,
}

impl TestedParts {
    fn with(rules: LsmRules) -> Self {
        Self {
            rules,
            recovery_rules: rules,
            before_step: |_, _| Ok(()),
            skipped_syncs: None,
            ignored: |_| false,
        }
    }
}

/// The store, and the expected state.
struct StoreAndModel {
    machine: TestMachine,
    store: LsmStore,
    /// The map after each change; the first is empty.
    maps: Vec<Map>,
    acknowledged: usize,
    snapshot: Option<LogIndex>,
    parts: TestedParts,
}

impl StoreAndModel {
    fn new(parts: TestedParts) -> Self {
        let mut machine = TestMachine::new();
        machine.disk.skipped_syncs = parts.skipped_syncs;
        let opened = machine.with(|disk| LsmStore::open(disk, options(), parts.rules, start(true)));
        let store = opened.expect("the disk works").store;

        machine.disk.recorded = Some(Vec::new());
        Self { machine, store, maps: vec![Map::new()], acknowledged: 0, snapshot: None, parts }
    }

    fn call(&mut self, call: &StoreCall) -> Result<(), DiskError> {
        let Self { machine, store, .. } = self;
        match call {
            StoreCall::Write(changes) => {
                let mut map = self.maps.last().expect("the first is empty").clone();
                for (key, value) in changes {
                    match value {
                        Some(value) => drop(map.insert(key.clone(), value.clone())),
                        None => drop(map.remove(key)),
                    }
                }
                self.maps.push(map);

                let sequence = machine.with(|disk| store.write(disk, changes))?;
                assert_eq!(sequence, LogIndex(self.maps.len() as u64 - 1));
            }
            StoreCall::Sync => machine.with(|disk| store.sync(disk))?,
            StoreCall::Step => {
                machine.with(|disk| (self.parts.before_step)(store, disk))?;
                machine.with(|disk| store.step(disk)).map(drop)?;
            }
            StoreCall::Snapshot => {
                let new = store.tree().snapshot();
                if let Some(old) = self.snapshot.replace(new) {
                    store.tree().release(old);
                }
            }
        }
        Ok(())
    }

    fn compare(&mut self) -> Result<(), Violation> {
        let map = self.maps.last().expect("the first is empty");
        compare_with_map(&mut self.machine, &mut self.store, map, LATEST, EVERY_KEY)
            .map_err(|details| Violation { invariant: "linearizability", details })?;

        let Some(snapshot) = self.snapshot else { return Ok(()) };
        let map = &self.maps[snapshot.0 as usize];
        compare_with_map(&mut self.machine, &mut self.store, map, snapshot, EVERY_TENTH_KEY)
            .map_err(|details| Violation { invariant: "snapshot-read", details })
    }

    /// Checks the recovery from this disk after a power failure.
    fn check_crash(&self, disk: &TestDisk, fate: UnsyncedData<'_>) -> Result<(), Violation> {
        let mut machine = TestMachine::new();
        machine.disk = disk.clone();
        machine.disk.fail(fate);

        let first = self.recover(&mut machine);
        machine.disk.fail(UnsyncedData::Lost);
        let result = first.and_then(|_| self.recover(&mut machine));
        match result {
            Err(violation) if !(self.parts.ignored)(&violation) => Err(violation),
            _ => Ok(()),
        }
    }

    /// Opens the store, and compares it with the map after the same number of changes.
    fn recover(&self, machine: &mut TestMachine) -> Result<LogIndex, Violation> {
        let data_loss = |details: String| Violation { invariant: "durability", details };

        let rules = self.parts.recovery_rules;
        let mut store =
            match machine.with(|disk| LsmStore::open(disk, options(), rules, start(false))) {
                Ok(opened) => opened.store,
                Err(OpenError::Lost(reason)) => return Err(data_loss(reason.to_owned())),
                Err(OpenError::Disk(error)) => panic!("{error}"),
            };

        let last = store.last();
        if last.0 < self.acknowledged as u64 {
            return Err(data_loss(format!("{last} of {} changes are there", self.acknowledged)));
        }

        if machine.with(|disk| store.tree().scan(disk, (b"", None), LATEST)).is_err() {
            return Err(data_loss("a block of a run is damaged".to_owned()));
        }

        let map = self.maps.get(last.0 as usize).expect("the store has only written changes");
        compare_with_map(machine, &mut store, map, LATEST, EVERY_TENTH_KEY)
            .map_err(|details| Violation { invariant: "recovery-equivalence", details })?;
        Ok(last)
    }
}

/// Compares the state that `snapshot` sees with a map: by a scan, and by reading single keys.
fn compare_with_map(
    machine: &mut TestMachine,
    store: &mut LsmStore,
    map: &Map,
    snapshot: LogIndex,
    key_step: usize,
) -> Result<(), String> {
    let tree = store.tree();
    let found = machine.with(|disk| tree.scan(disk, (b"", None), snapshot)).expect("readable");
    if !found.iter().map(|(key, value)| (key, value)).eq(map) {
        let deleted = found.iter().find(|(key, _)| !map.contains_key(key));
        return Err(deleted.map_or("a value is missing or old".to_owned(), |(key, _)| {
            format!("{} was deleted, and is back", String::from_utf8_lossy(key))
        }));
    }

    for key in (0..KEYS).map(key).step_by(key_step) {
        let found = machine.with(|disk| tree.get(disk, &key, snapshot)).expect("readable").value;
        if found.as_ref() != map.get(&key) {
            let key = String::from_utf8_lossy(&key);
            return Err(format!("{key} is {found:?} instead of {:?}", map.get(key.as_bytes())));
        }
    }
    Ok(())
}

/// Runs the workload, with a power failure at the disk operations that [`stride`] selects. Returns
/// the number of all operations.
fn crash_everywhere(parts: TestedParts, length: u64) -> Result<usize, Violation> {
    let mut harness = StoreAndModel::new(parts);
    let mut stream = Stream::new(6, Purpose::User, 0, 0);
    let mut operations = 0;

    for call in workload(length) {
        harness.call(&call).expect("the disk works");
        harness.compare()?;
        let recorded = harness.machine.disk.recorded.replace(Vec::new()).expect("it is recorded");
        for disk in &recorded {
            operations += 1;
            if operations % stride() != 0 {
                continue;
            }
            harness.check_crash(disk, UnsyncedData::Lost)?;
            harness.check_crash(disk, UnsyncedData::Survives)?;
            harness.check_crash(disk, UnsyncedData::Random(&mut stream))?;
        }

        if matches!(call, StoreCall::Sync) {
            harness.acknowledged = harness.maps.len() - 1;
        }
    }

    for point in ["lsm.flushed", "lsm.merged"] {
        assert!(harness.machine.has_covered(point), "the workload reaches {point}");
    }
    Ok(operations)
}

/// Runs the workload, and compares the store with the map after each call.
fn run_without_crashes(parts: TestedParts) -> Result<(), Violation> {
    let mut harness = StoreAndModel::new(parts);
    harness.machine.disk.recorded = None;
    workload(LENGTH).iter().try_for_each(|call| {
        harness.call(call).expect("the disk works");
        harness.compare()
    })
}

#[test]
fn a_power_failure_at_any_disk_operation_is_harmless() {
    let parts = TestedParts::with(LsmRules::default());
    let operations =
        crash_everywhere(parts, LENGTH).unwrap_or_else(|violation| panic!("{violation:?}"));
    assert!(operations > 500, "the workload has {operations} disk operations");
}

/// The second power failure interrupts the recovery from the first one.
#[test]
fn a_power_failure_at_any_operation_of_the_recovery_is_harmless() {
    let mut harness = StoreAndModel::new(TestedParts::with(LsmRules::default()));
    let mut stream = Stream::new(7, Purpose::User, 0, 0);
    let mut operations = 0;
    let mut interrupted = 0;

    for call in workload(60) {
        harness.call(&call).expect("the disk works");
        for mut disk in harness.machine.disk.recorded.replace(Vec::new()).expect("it is recorded") {
            operations += 1;
            if operations % stride() != 0 {
                continue;
            }

            disk.fail(UnsyncedData::Random(&mut stream));
            let mut machine = TestMachine::new();
            machine.disk = disk;
            machine.disk.recorded = Some(Vec::new());
            let last = harness.recover(&mut machine);
            let last = last.unwrap_or_else(|violation| panic!("{violation:?}"));

            for disk in machine.disk.recorded.take().expect("it is recorded") {
                interrupted += 1;
                let mut again = TestMachine::new();
                again.disk = disk;
                again.disk.fail(UnsyncedData::Random(&mut stream));
                assert_eq!(harness.recover(&mut again), Ok(last), "a recovery changes nothing");
            }
        }
        if matches!(call, StoreCall::Sync) {
            harness.acknowledged = harness.maps.len() - 1;
        }
    }

    assert!(interrupted > 1_000 / stride(), "{interrupted} recoveries were interrupted");
}

/// Each change fills the memtable, and each merge needs more steps than there are between two
/// changes.
#[test]
fn level_0_stays_small_under_a_steady_load() {
    let mut harness = StoreAndModel::new(TestedParts::with(LsmRules::default()));
    harness.machine.disk.recorded = None;
    let mut stream = Stream::new(8, Purpose::User, 0, 0);
    let mut runs_max = 0;

    for _ in 0..effort::sample_size(200, 600) {
        let change = (key(stream.below(KEYS)), Some(vec![7; 700]));
        harness.call(&StoreCall::Write(vec![change])).expect("the disk works");
        harness.call(&StoreCall::Step).expect("the disk works");
        runs_max = runs_max.max(harness.store.tree.level_0_runs());
    }

    assert!(harness.machine.has_covered("lsm.merged"));
    assert_eq!(
        runs_max, LEVEL_0_RUNS_MAX,
        "the load is heavy enough to reach the limit, and stays there"
    );
    harness.compare().expect("nothing is lost");
}

/// Common bugs, each with the invariant that it breaks.
#[test]
fn every_bug_breaks_its_invariant() {
    let rules = LsmRules::default();
    let sound = TestedParts::with(rules);
    let with = |change: fn(&mut LsmRules)| {
        let mut rules = rules;
        change(&mut rules);
        TestedParts::with(rules)
    };

    let bugs = [
        (
            "a change is acknowledged before its log is synced",
            TestedParts { skipped_syncs: Some(|path| path.starts_with("lsm-log/")), ..sound },
            "durability",
        ),
        (
            "the log is deleted before the manifest names the run",
            TestedParts { before_step: truncate_log_before_flush, ..sound },
            "durability",
        ),
        (
            "the manifest names a run that is not synced",
            TestedParts { skipped_syncs: Some(|path| path.starts_with("lsm/")), ..sound },
            "durability",
        ),
        (
            "the manifest names a run whose name is not synced",
            TestedParts { skipped_syncs: Some(|path| path == "lsm"), ..sound },
            "durability",
        ),
        (
            "every run in the directory counts as live, and a deleted key is back",
            TestedParts {
                ignored: |violation| !violation.details.contains("is back"),
                ..with(|rules| rules.is_live = |_, _| true)
            },
            "recovery-equivalence",
        ),
        (
            "the hash of the bloom filters differs after a restart",
            TestedParts {
                recovery_rules: with(|rules| rules.may_contain = other_hash).rules,
                ..sound
            },
            "recovery-equivalence",
        ),
        (
            "the oldest run of level 0 is searched first",
            with(|rules| rules.search_order = |level, newest, _| (level, Reverse(!newest.0))),
            "linearizability",
        ),
        (
            "the file with the highest number counts as the newest",
            with(|rules| rules.search_order = |_, _, number| (0, Reverse(number.0))),
            "linearizability",
        ),
        (
            "a merge drops every tombstone",
            with(|rules| rules.is_needed = |version| !version.is_tombstone && version.is_needed()),
            "linearizability",
        ),
        (
            "a merge drops a version that a snapshot needs",
            with(|rules| {
                rules.is_needed =
                    |version| MergedVersion { snapshots: &[], ..*version }.is_needed();
            }),
            "snapshot-read",
        ),
    ];

    println!("{} bugs, and the invariant that each of them breaks:", bugs.len());
    for (name, parts, invariant) in bugs {
        let needs_crashes = matches!(invariant, "durability" | "recovery-equivalence");
        let result = if needs_crashes {
            crash_everywhere(parts, LENGTH).map(drop)
        } else {
            run_without_crashes(parts)
        };

        let violation = result.expect_err(name);
        println!("{name}: {}, {}", violation.invariant, violation.details);
        assert_eq!(violation.invariant, invariant, "{name}: {}", violation.details);
    }
}

fn truncate_log_before_flush(store: &mut LsmStore, disk: &mut Disk<'_>) -> Result<(), DiskError> {
    if store.tree.is_full() {
        let last = store.log.last_index();
        store.log.save_snapshot(disk, &flush_marker(last))?;
        store.log.discard_through(disk, last)?;
    }
    Ok(())
}

fn other_hash(filter: &BloomFilter, key: KeyHash) -> bool {
    filter.may_contain(KeyHash::of(format!("{key:?}").as_bytes()))
}
