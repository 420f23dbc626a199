//! Crash tests: power fails after each disk operation of a script that uses the whole store, and
//! after each operation of the recovery that follows. The store must then be in the state before or
//! after the interrupted call.

use std::rc::Rc;

use elara_base::node::context::Disk;
use elara_base::node::disk::DiskError;
use elara_base::primitives::ids::{Generation, LogIndex, NodeId};
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::SortedMap;

use crate::components::storage::test_disk::{TestMachine, UnsyncedData};
use crate::components::storage::{
    HardState, LogRecord, OpenedStorage, ReadRetries, Snapshot, Storage, StorageCondition,
    StorageOptions, StorageStart,
};

#[derive(Clone, Copy, Debug)]
enum StoreCall {
    Append { count: u64, generation: u64 },
    Sync,
    Truncate { from: u64 },
    Vote { generation: u64 },
    SaveSnapshot { index: u64 },
    Install { index: u64, generation: u64 },
    Discard,
}

/// Records have 56 bytes, segments 1024 with a header of 512: a new segment starts every 9 records.
const SCRIPT: &[StoreCall] = &[
    StoreCall::Vote { generation: 1 },
    StoreCall::Append { count: 3, generation: 1 },
    StoreCall::Sync,
    StoreCall::Append { count: 20, generation: 1 }, // rolls twice in one call
    StoreCall::Sync,
    StoreCall::Truncate { from: 8 }, // into the first segment, deletes two later ones
    StoreCall::Vote { generation: 2 },
    StoreCall::Append { count: 14, generation: 2 },
    StoreCall::Append { count: 3, generation: 2 },
    StoreCall::Sync,
    StoreCall::SaveSnapshot { index: 20 },
    StoreCall::Append { count: 2, generation: 2 },
    StoreCall::Discard,
    StoreCall::Truncate { from: 25 },
    StoreCall::Append { count: 9, generation: 3 },
    StoreCall::Vote { generation: 4 },
    StoreCall::Install { index: 27, generation: 3 }, // in the log: the suffix stays
    StoreCall::Sync,
    StoreCall::Discard,
    StoreCall::Install { index: 30, generation: 4 }, // conflicts: the log is replaced
    StoreCall::Append { count: 2, generation: 4 },
    StoreCall::Sync,
    StoreCall::Install { index: 50, generation: 4 }, // far ahead: the log is replaced
    StoreCall::Append { count: 12, generation: 4 },
    StoreCall::SaveSnapshot { index: 61 },
    StoreCall::Discard,
    StoreCall::Sync,
];

/// The expected content of the store.
#[derive(Clone, Debug, Default, PartialEq)]
struct StoreModel {
    /// The generation of each record, by index.
    generations: SortedMap<u64, u64>,
    /// The last index of the log.
    last: u64,
    /// The last index that must be durable.
    synced: u64,
    /// The index and the generation of the snapshot; zeros if there is none.
    snapshot: (u64, u64),
    /// The generation in the hard state.
    vote: u64,
}

impl StoreModel {
    /// The content after this call.
    fn after(&self, step: StoreCall) -> Self {
        let mut next = self.clone();
        match step {
            StoreCall::Append { count, generation } => {
                for index in self.last + 1..=self.last + count {
                    next.generations.insert(index, generation);
                }
                next.last += count;
            }
            StoreCall::Sync => next.synced = self.last,
            StoreCall::Truncate { from } => {
                next.generations.retain(|index, _| *index < from);
                next.last = from - 1;
                next.synced = from - 1;
            }
            StoreCall::Vote { generation } => next.vote = generation,
            StoreCall::SaveSnapshot { index } => next.snapshot = (index, self.generations[&index]),
            StoreCall::Install { index, generation } => {
                next.snapshot = (index, generation);
                if self.generations.get(&index) != Some(&generation) {
                    next.generations.clear();
                    next.last = index;
                    next.synced = index;
                }
            }
            StoreCall::Discard => {}
        }
        next
    }
}

fn hard_state(generation: u64) -> HardState {
    let voted_for = (generation > 0).then_some(NodeId(generation as u32));
    HardState { generation: Generation(generation), voted_for, ..HardState::default() }
}

fn record(index: u64, generation: u64) -> LogRecord {
    let payload = Rc::from(format!("entry {index:04} of {generation:04}").into_bytes());
    LogRecord { kind: 1, generation: Generation(generation), index: LogIndex(index), payload }
}

fn snapshot((index, generation): (u64, u64)) -> Snapshot {
    let body = Rc::from(vec![index as u8; 1500]);
    Snapshot { index: LogIndex(index), generation: Generation(generation), body }
}

fn open(machine: &mut TestMachine, start: StorageStart) -> Result<OpenedStorage, DiskError> {
    machine.with(|disk| Storage::open(disk, options(), start))
}

fn options() -> StorageOptions {
    StorageOptions { segment_bytes: 1024, ..StorageOptions::default() }
}

/// Makes one call of the script. `model` is the content of the store before it.
fn call(
    disk: &mut Disk<'_>,
    storage: &mut Storage,
    step: StoreCall,
    model: &StoreModel,
) -> Result<(), DiskError> {
    match step {
        StoreCall::Append { count, generation } => {
            let range = model.last + 1..=model.last + count;
            let records: Vec<_> = range.map(|index| record(index, generation)).collect();
            storage.append(disk, &records)
        }
        StoreCall::Sync => storage.sync(disk),
        StoreCall::Truncate { from } => storage.truncate_from(disk, LogIndex(from)),
        StoreCall::Vote { generation } => storage.save_hard_state(disk, hard_state(generation)),
        StoreCall::SaveSnapshot { .. } => {
            storage.save_snapshot(disk, &snapshot(model.after(step).snapshot))
        }
        StoreCall::Install { index, generation } => {
            storage.install_snapshot(disk, &snapshot((index, generation)))
        }
        StoreCall::Discard => storage.discard_through(disk, LogIndex(u64::MAX)).map(drop),
    }
}

const FIRST_START: StorageStart =
    StorageStart { is_first: true, entropy: 1 << 64, retries: ReadRetries::Left };
const RESTART: StorageStart =
    StorageStart { is_first: false, entropy: 2 << 64, retries: ReadRetries::Left };

/// The content of the store before and after an interrupted call.
struct AllowedStates {
    before: StoreModel,
    after: StoreModel,
    /// Power failed before the disk was formatted.
    is_unformatted: bool,
}

/// Runs the script until power fails, and returns the allowed states; `None` if the script
/// completes.
fn run(machine: &mut TestMachine) -> Option<AllowedStates> {
    let mut model = StoreModel::default();
    let Ok(opened) = open(machine, FIRST_START) else {
        return Some(AllowedStates { before: model.clone(), after: model, is_unformatted: true });
    };

    let mut storage = opened.storage;
    for &step in SCRIPT {
        let after = model.after(step);
        if machine.with(|disk| call(disk, &mut storage, step, &model)).is_err() {
            return Some(AllowedStates { before: model, after, is_unformatted: false });
        }
        assert_eq!(storage.last_index(), LogIndex(after.last), "{step:?}");
        model = after;
    }
    None
}

impl AllowedStates {
    /// Asserts that the recovered store is in one of the two states.
    fn check(&self, opened: &OpenedStorage, context: &str) {
        if self.is_unformatted && matches!(opened.condition, StorageCondition::Amnesia(_)) {
            return;
        }
        assert_eq!(opened.condition, StorageCondition::Sound, "{context}");

        let votes = [self.before.vote, self.after.vote].map(hard_state);
        assert!(votes.contains(&opened.hard_state), "{context}: {:?}", opened.hard_state);

        let snapshots = [self.before.snapshot, self.after.snapshot];
        let taken =
            opened.snapshot.as_ref().map_or((0, 0), |found| (found.index.0, found.generation.0));
        assert!(snapshots.contains(&taken), "{context}: {taken:?}");
        assert!(taken == (0, 0) || opened.snapshot == Some(snapshot(taken)), "{context}");

        // The log continues the snapshot, and has only records of one of the two states.
        let (covered, _) = taken;
        let boundary = opened.boundary.index.0;
        assert!(boundary <= covered, "{context}: first index behind the snapshot");
        let is_prefix_of = |model: &StoreModel| {
            (boundary + 1..).zip(&opened.records).all(|(index, found)| {
                let expected = model.generations.get(&index);
                expected.is_some_and(|&generation| *found == record(index, generation))
            })
        };
        assert!(is_prefix_of(&self.before) || is_prefix_of(&self.after), "{context}");

        // No synced record is lost, unless the interrupted call removes it.
        let last = boundary + opened.records.len() as u64;
        let must_survive = self.before.synced.min(self.after.last);
        assert!(last.max(covered) >= must_survive, "{context}: {last}");
        assert_eq!(opened.storage.last_index(), LogIndex(last), "{context}");
    }
}

/// The recovered content, for comparisons.
fn recovered(opened: &OpenedStorage) -> impl PartialEq + std::fmt::Debug + use<> {
    ((opened.hard_state, opened.snapshot.clone(), opened.boundary), opened.records.clone())
}

/// Opens the store after a failure, and checks that its state is allowed, durable and usable.
fn check_recovery(machine: &mut TestMachine, allowed: &AllowedStates, context: &str) {
    let opened = open(machine, RESTART).expect("the disk works");
    allowed.check(&opened, context);

    machine.disk.fail(UnsyncedData::Lost);
    let again = open(machine, RESTART).expect("the disk works");
    if opened.condition != StorageCondition::Sound {
        assert_ne!(again.condition, StorageCondition::Sound, "{context}");
        return;
    }
    assert_eq!(recovered(&again), recovered(&opened), "{context}: recovered data must be durable");

    let mut storage = again.storage;
    let next = record(storage.last_index().0 + 1, 9);
    machine.with(|disk| storage.append(disk, std::slice::from_ref(&next))).expect("it works");
    machine.with(|disk| storage.sync(disk)).expect("it works");
    machine.disk.fail(UnsyncedData::Lost);
    let last = open(machine, RESTART).expect("the disk works").records.pop();
    assert_eq!(last, Some(next), "{context}: the store accepts records");
}

/// Calls `visit` with each kind of failure, and its description.
fn for_each_failure(stream: &mut Stream, visit: &mut dyn FnMut(UnsyncedData<'_>, &str)) {
    visit(UnsyncedData::StaysCached, "the process dies");
    visit(UnsyncedData::StaysUnwritten, "the process dies after a failed sync");
    visit(UnsyncedData::Lost, "nothing unsynced survives");
    visit(UnsyncedData::Survives, "everything unsynced survives");
    for draw in 0..6 {
        visit(UnsyncedData::Random(&mut *stream), &format!("draw {draw}"));
    }
}

#[test]
fn a_power_failure_at_any_operation_loses_no_durable_data() {
    let mut stream = Stream::new(1, Purpose::User, 0, 0);
    let mut operations = 0;
    loop {
        let mut machine = TestMachine::new();
        machine.disk.operations_max = Some(operations);
        let Some(allowed) = run(&mut machine) else { break };

        let disk = machine.disk.clone();
        for_each_failure(&mut stream, &mut |failure, name| {
            machine.disk = disk.clone();
            machine.disk.fail(failure);
            check_recovery(&mut machine, &allowed, &format!("operation {operations}, {name}"));
        });
        operations += 1;
    }
    assert!(operations > 140, "the script has {operations} disk operations");
}

/// An interrupted first start has made no promises, so the next start is a first start again.
#[test]
fn an_interrupted_first_start_is_repeated() {
    let mut stream = Stream::new(3, Purpose::User, 0, 0);
    for operations in 0.. {
        let mut machine = TestMachine::new();
        machine.disk.operations_max = Some(operations);
        if open(&mut machine, FIRST_START).is_ok() {
            assert!(operations > 5, "a first start has {operations} disk operations");
            return;
        }

        let disk = machine.disk.clone();
        for_each_failure(&mut stream, &mut |failure, name| {
            machine.disk = disk.clone();
            machine.disk.fail(failure);
            let again = StorageStart { entropy: 3 << 64, ..FIRST_START };
            let opened = open(&mut machine, again).expect("the disk works");
            assert_eq!(opened.condition, StorageCondition::Sound, "operation {operations}, {name}");
        });
    }
}

#[test]
fn an_interrupted_recovery_is_repeated() {
    let mut stream = Stream::new(2, Purpose::User, 0, 0);
    for operations in (0..).step_by(effort::sample_size(5, 1)) {
        let mut machine = TestMachine::new();
        machine.disk.operations_max = Some(operations);
        let Some(allowed) = run(&mut machine) else { return };

        let mut unwritten = machine.disk.clone();
        unwritten.fail(UnsyncedData::StaysUnwritten);
        machine.disk.fail(UnsyncedData::Random(&mut stream));

        for disk in [machine.disk.clone(), unwritten] {
            for more in 0.. {
                machine.disk = disk.clone();
                machine.disk.operations_max = Some(machine.disk.operations + more);
                if open(&mut machine, RESTART).is_ok() {
                    break;
                }

                machine.disk.fail(UnsyncedData::Random(&mut stream));
                let context =
                    format!("operation {operations}, then operation {more} of the recovery");
                check_recovery(&mut machine, &allowed, &context);
            }
        }
    }
}

#[test]
fn an_interrupted_reset_does_not_make_a_damaged_store_sound() {
    for operations in 0.. {
        let mut machine = TestMachine::new();
        assert!(run(&mut machine).is_none());
        let names = machine.disk.files();
        let newest = names.iter().rfind(|name| name.starts_with("data/0"));
        machine.disk.damage(newest.expect("there is a log"), |bytes| bytes[20] ^= 1);

        let damaged = open(&mut machine, RESTART).expect("the disk works");
        assert!(
            matches!(damaged.condition, StorageCondition::Damaged(_)),
            "{:?}",
            damaged.condition
        );
        assert_eq!(damaged.hard_state, hard_state(4), "the hard state is not damaged");

        machine.disk.operations_max = Some(machine.disk.operations + operations);
        let mut storage = damaged.storage;
        let result = machine.with(|disk| storage.reset(disk));
        machine.disk.fail(UnsyncedData::Lost);

        let again = open(&mut machine, RESTART).expect("the disk works");
        assert_ne!(again.condition, StorageCondition::Sound, "operation {operations}");
        assert_eq!(again.hard_state.generation, Generation(4), "operation {operations}");
        if result.is_ok() {
            assert_eq!((again.records, again.snapshot), (Vec::new(), None));
            return;
        }
    }
}

/// The same script on a disk with latency, in one handler whose effects take time. Power fails at
/// the end of each operation, and during it.
#[cfg(test)]
mod simulated {
    use std::time::Duration;

    use elara_base::node::effects::Effects;
    use elara_base::primitives::distribution::Distribution;
    use elara_base::primitives::time::Instant;
    use elara_simulation::world::disk::SimulatedDisk;
    use elara_simulation::world::options::DiskOptions;

    use super::*;

    fn disk(seed: u64) -> SimulatedDisk {
        let microseconds = |count| Distribution::Constant(Duration::from_micros(count));
        let options = DiskOptions {
            access: microseconds(2),
            sync: microseconds(10),
            ..DiskOptions::default()
        };
        let stream = |purpose| Stream::new(seed, purpose, 0, 0);
        SimulatedDisk::new(options, stream(Purpose::Disk), stream(Purpose::Power))
    }

    /// Runs the script in one handler. Returns the end time of each call with its allowed states,
    /// and the times of all disk operations.
    fn run(disk: &mut SimulatedDisk) -> (Vec<(Instant, AllowedStates)>, Vec<Instant>) {
        let mut effects = Effects::default();
        disk.begin_handler();
        let mut model = StoreModel::default();
        let mut steps = Vec::new();

        let mut view = Disk::new(disk, &mut effects);
        let opened = Storage::open(&mut view, options(), FIRST_START).expect("the disk works");
        let mut storage = opened.storage;
        let unformatted =
            AllowedStates { before: model.clone(), after: model.clone(), is_unformatted: true };
        steps.push((effects.now, unformatted));

        for &step in SCRIPT {
            let mut view = Disk::new(disk, &mut effects);
            call(&mut view, &mut storage, step, &model).expect("the disk works");
            let after = model.after(step);
            let allowed =
                AllowedStates { before: model, after: after.clone(), is_unformatted: false };
            steps.push((effects.now, allowed));
            model = after;
        }
        (steps, effects.list.iter().map(|(at, _)| *at).collect())
    }

    fn reopen(disk: &mut SimulatedDisk, at: Instant) -> OpenedStorage {
        let mut effects = Effects { now: at, ..Effects::default() };
        disk.begin_handler();
        let mut view = Disk::new(disk, &mut effects);
        Storage::open(&mut view, options(), RESTART).expect("the disk works")
    }

    #[test]
    fn a_power_failure_during_a_handler_loses_no_durable_data() {
        let (_, times) = run(&mut disk(0));
        assert!(times.len() > 150, "there are {} operations", times.len());
        let later = *times.last().expect("there are operations") + Duration::from_secs(1);

        for (number, time) in times.into_iter().enumerate() {
            for at in [time, time + Duration::from_micros(1)] {
                let mut disk = disk(number as u64);
                let (steps, _) = run(&mut disk);

                // A call that ended exactly at the power failure is durable, and the next one had
                // started.
                let interrupted = steps.into_iter().find(|(ended, _)| *ended > at);
                let Some((_, allowed)) = interrupted else { return };

                disk.power_failure(at);
                let opened = reopen(&mut disk, later);
                allowed.check(&opened, &format!("power fails at {at}"));

                disk.power_failure(later + Duration::from_secs(1));
                let again = reopen(&mut disk, later + Duration::from_secs(2));
                if opened.condition == StorageCondition::Sound {
                    assert_eq!(recovered(&again), recovered(&opened), "power fails at {at}");
                }
            }
        }
    }
}
