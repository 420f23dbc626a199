//! Compares the states that a crash test visits with brute force, for random programs on three
//! files.
//!
//! The brute force shares no code with the search: it takes every subset of the unsynced changes
//! and sectors, with every length of each file. It is checked in turn against the disk's own random
//! power failures.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::Mutex;

use elara_base::node::disk::{DiskDriver, OpenMode};
use elara_base::node::unsynced::{FileSystem, Loss, LostPart, SECTOR, Unsynced};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::random::{Probability, Purpose, Stream};
use elara_base::primitives::time::Instant;
use elara_crash_test::search::{CrashOptions, visit};
use elara_diagnosis::operation::{DiskOperation, DiskOperationKind};
use elara_diagnosis::subject::{CrashPoint, StateResult, StateVerdict, Subject};
use elara_run::pool::Pool;
use elara_simulation::world::disk::SimulatedDisk;
use elara_simulation::world::options::DiskOptions;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The limit of the brute force. A program with more lists of losses at one crash point is skipped,
/// and counted.
const LISTS_MAX: usize = 1 << 16;

/// All that a check can see: the number of acknowledgements, and the digest of each file.
type State = (usize, [u64; 3]);

/// The condition of a file, as seen by a check that knows the contents that the program has
/// written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Missing,
    Version(usize),
    CutOff,
    Damaged,
}

/// A class of states that a check can tell apart. Each could be the only one that some check
/// rejects.
type Failure = (usize, [Condition; 3]);

struct Program {
    operations: Vec<DiskOperation>,
    /// The disk at each crash point.
    disks: Vec<SimulatedDisk>,
    versions: Vec<Vec<u8>>,
    visited: Mutex<BTreeMap<State, Failure>>,
}

/// Each operation has ended long before the next, and all long before ext4 commits by itself.
const fn time(operation: usize) -> Instant {
    Instant::from_nanos((operation as u64 + 1) * 200_000_000)
}

fn read(disk: &mut SimulatedDisk, name: &str) -> Option<Vec<u8>> {
    let file = disk.open(time(20), name, OpenMode::Existing).result.ok()?;
    let mut bytes = vec![0; disk.len(time(20), file).result.unwrap() as usize];
    disk.read(time(20), file, 0, &mut bytes).result.unwrap();
    Some(bytes)
}

fn take_operation(
    disk: &mut SimulatedDisk,
    number: usize,
    sizes: &[u64],
    random: &mut Stream,
) -> DiskOperation {
    let now = time(number);
    let index = random.below(3) as usize;
    let name = NAMES[index];
    let other = NAMES[(index + 1 + random.below(2) as usize) % 3];
    let size = *random.pick(sizes).unwrap();
    let data = vec![number as u8 + 1; size as usize];

    let mut kind = DiskOperationKind::Write;
    let result = match disk.open(now, name, OpenMode::Existing).result {
        Err(_) => disk.open(now, name, OpenMode::New).result.map(drop),
        Ok(file) => {
            let len = disk.len(now, file).result.unwrap();
            match random.below(13) {
                0..3 => disk.append(now, file, &data).result.map(drop),
                3..6 => disk.write(now, file, random.below(len + 1) / size * size, &data).result,
                6 => {
                    disk.set_len(now, file, *random.pick(&[0, len / 2, len + size]).unwrap()).result
                }
                7 => disk.rename(now, name, other).result,
                8 => disk.remove(now, name).result,
                9 | 10 => {
                    kind = DiskOperationKind::Sync;
                    disk.sync(now, file).result
                }
                11 => {
                    kind = DiskOperationKind::SyncDirectory;
                    disk.sync_directory(now, "").result
                }
                _ => return DiskOperation::acknowledgement(String::new(), 0),
            }
        }
    };

    result.unwrap();
    let effect = disk.last_effect();
    let kind = effect.change.map_or(kind, DiskOperationKind::Change);
    let blank = DiskOperation::acknowledgement(String::new(), effect.call);
    DiskOperation { kind, path: name.to_owned(), inode: effect.inode, bytes: effect.bytes, ..blank }
}

impl Program {
    fn random(seed: u64, options: &CrashOptions<'_>) -> Self {
        let [mut random, faults, power] = [Purpose::User, Purpose::Disk, Purpose::Power]
            .map(|purpose| Stream::new(seed, purpose, 0, 0));
        let sizes: &[u64] =
            if options.tears_sectors { &[2, 5] } else { &[10, 100, 512, 700, 1500, 4096] };
        let file_system = options.file_system;
        let mut disk = SimulatedDisk::new(
            DiskOptions { file_system, ..DiskOptions::default() },
            faults,
            power,
        );

        for (name, byte) in NAMES.iter().zip(100..).skip(random.below(3) as usize) {
            let file = disk.open(Instant::ZERO, name, OpenMode::New).result.unwrap();
            let data = vec![byte; 2 * *random.pick(sizes).unwrap() as usize];
            disk.write(Instant::ZERO, file, 0, &data).result.unwrap();
        }
        disk.power_failure_with(time(0), &[]);

        let mut operations = Vec::new();
        let mut disks = vec![disk.clone()];
        for number in 0..4 + random.below(7) as usize {
            operations.push(take_operation(&mut disk, number, sizes, &mut random));
            disk.begin_handler();
            disks.push(disk.clone());
        }

        let versions =
            disks.iter().flat_map(|disk| NAMES.map(|name| read(&mut disk.clone(), name)));
        Self {
            versions: versions.flatten().collect(),
            operations,
            disks,
            visited: Mutex::default(),
        }
    }

    fn observe(&self, at: usize, disk: &mut SimulatedDisk) -> (State, Failure) {
        let acknowledged =
            self.operations[..at].iter().filter(|operation| operation.is_acknowledgement()).count();
        let files = NAMES.map(|name| read(disk, name));
        let condition = |file: &Option<Vec<u8>>| {
            let Some(bytes) = file else { return Condition::Missing };
            match self.versions.iter().position(|version| version == bytes) {
                Some(index) => Condition::Version(index),
                None if self.versions.iter().any(|version| version.starts_with(bytes)) => {
                    Condition::CutOff
                }
                None => Condition::Damaged,
            }
        };

        let files = files.each_ref();
        ((acknowledged, files.map(Digest::of)), (acknowledged, files.map(condition)))
    }

    fn crash(&self, at: usize, losses: &[Loss]) -> (State, Failure) {
        let mut disk = self.disks[at].clone();
        disk.power_failure_with(time(at), losses);
        self.observe(at, &mut disk)
    }

    /// All possible states, or `None` if there are too many.
    fn brute_force(&self, options: &CrashOptions<'_>) -> Option<BTreeMap<State, Failure>> {
        let points = (1..self.disks.len()).map(|at| {
            let choices = choices(&self.unsynced(&options.point(at)), options.tears_sectors);
            let count =
                choices.iter().map(|choice| choice.len() + 1).fold(1, usize::saturating_mul);
            (count <= LISTS_MAX).then_some((at, choices, count))
        });

        let mut states = BTreeMap::new();
        for (at, choices, count) in points.collect::<Option<Vec<_>>>()? {
            for mut number in 0..count {
                let losses = choices.iter().filter_map(|choice| {
                    let chosen = choice.get(number % (choice.len() + 1));
                    number /= choice.len() + 1;
                    chosen.cloned()
                });
                states.extend([self.crash(at, &losses.collect::<Vec<_>>())]);
            }

            for seed in 0..20 {
                let mut disk = self.disks[at].clone();
                let half = Probability::per_million(500_000);
                let tearing = if options.tears_sectors { half } else { Probability::NEVER };
                disk.set_power_odds(half, tearing, Stream::new(seed, Purpose::Power, 0, 0));
                let drawn = disk.power_failure(time(at));
                assert!(states.contains_key(&self.observe(at, &mut disk).0), "{drawn:?}");
            }
        }
        Some(states)
    }
}

/// Sets of losses. A power failure takes at most one of each.
fn choices(unsynced: &Unsynced, tears_sectors: bool) -> Vec<Vec<Loss>> {
    let mut choices: Vec<_> = unsynced.changes.iter().map(|change| vec![change.loss()]).collect();
    let mut tears = Vec::new();
    for file in &unsynced.files {
        let sectors = file.dirty.iter().flat_map(|run| run.clone().step_by(SECTOR as usize));
        let starts: BTreeSet<u64> = sectors.map(|offset| unsynced.boundary(file, offset)).collect();
        let ends = starts.iter().skip(1).chain([&file.len]);
        let pieces = starts.iter().zip(ends).map(|(start, end)| LostPart::Bytes(*start..*end));
        choices.extend(pieces.map(|piece| vec![file.loss(piece)]));

        let lengths = starts.iter().chain(&file.lengths).chain([&file.durable_len]);
        let has_changes = unsynced.changes.iter().any(|change| change.inode == file.inode);
        let lengths: BTreeSet<_> =
            lengths.filter(|length| has_changes || **length >= file.durable_len).collect();
        choices
            .push(lengths.into_iter().map(|length| file.loss(LostPart::Tail(*length))).collect());

        let rests =
            (1..file.len).map(|offset| LostPart::Bytes(offset..offset.next_multiple_of(SECTOR)));
        if tears_sectors {
            tears.extend(rests.map(|rest| file.loss(rest)));
        }
    }
    choices.push(tears);
    choices
}

impl Subject for Program {
    fn name(&self) -> String {
        String::new()
    }

    fn operations(&self) -> &[DiskOperation] {
        &self.operations
    }

    fn unsynced(&self, point: &CrashPoint) -> Unsynced {
        self.disks[point.operations].clone().unsynced(time(point.operations))
    }

    fn test(&self, point: &CrashPoint, losses: &[Loss]) -> StateResult {
        let (state, failure) = self.crash(point.operations, losses);
        self.visited.lock().unwrap().insert(state, failure);
        StateResult { state: Digest::of(&state), verdict: StateVerdict::Passed }
    }

    fn place(&self, _: usize) -> Option<String> {
        None
    }
}

/// Compares this many programs, and prints the figures.
fn compare(programs: usize, runs_until_stopped: bool) {
    // The totals of the search and of the brute force, in this order.
    let mut failures = [0; 2];
    let mut states = [0; 2];
    let mut complete = 0;
    let mut too_large = 0;

    let cases = (0..).filter_map(|seed| {
        let options = CrashOptions {
            file_system: FileSystem::ALL[seed as usize % 2],
            tears_sectors: seed % 10 >= 8,
            runs_until_stopped,
            pool: Pool::new(NonZeroUsize::MIN),
            ..CrashOptions::default()
        };
        let program = Program::random(seed, &options);
        let all = program.brute_force(&options);
        too_large += usize::from(all.is_none());
        Some((seed, options, program, all?))
    });

    for (seed, options, program, all) in cases.take(programs) {
        let untried = visit(&program, &options, &|_| None).untried_states.unwrap();
        let visited = program.visited.into_inner().unwrap();

        assert!(
            visited.keys().all(|state| all.contains_key(state)),
            "seed {seed}: an impossible state"
        );
        assert!((all.len() - visited.len()) as u64 <= untried, "seed {seed}: it claims too much");
        complete += usize::from(untried == 0);
        for (index, seen) in [visited, all].iter().enumerate() {
            states[index] += seen.len();
            failures[index] += seen.values().collect::<BTreeSet<_>>().len();
        }
    }

    println!(
        "found, all: failures {failures:?}, states {states:?}; {complete} programs complete, \
         {too_large} too large"
    );
    assert!(100 * failures[0] >= 99 * failures[1]);
    assert_eq!(complete == programs, runs_until_stopped);
}

#[test]
fn the_default_finds_what_brute_force_finds_and_claims_no_state_that_it_skips() {
    let runs_until_stopped = false;
    compare(effort::sample_size(20, 1_000), runs_until_stopped);
}

#[test]
fn a_search_without_a_limit_visits_every_state() {
    let runs_until_stopped = true;
    compare(6, runs_until_stopped);
}
