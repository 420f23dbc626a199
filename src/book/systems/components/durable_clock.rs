//! A hybrid clock that stores an upper bound of its timestamps on disk.
//!
//! The clock uses the latest time that the wall clock's error allows, so no timestamp is before
//! true time; see [`clock_bound_wait`](elara_patterns::clock_bound_wait).

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::claim::versioning::Stamp;
use elara_base::node::context::{Disk, Machine};
use elara_base::node::disk::{DiskError, OpenMode};
use elara_base::node::note::Note;
use elara_base::node::state::ShownState;
use elara_base::primitives::digest::Digest;
use elara_base::primitives::time::{WallReading, WallTime};
use elara_patterns::hybrid_clock::{HybridClock, HybridTime};

use crate::components::codec::{Reader, Writer};
use crate::components::storage::ReadRetries;

const FILE: &str = "clock";
const TEMPORARY_FILE: &str = "clock.new";
/// A restarted clock resumes at its saved upper bound, which is at most this far ahead of the
/// fastest wall clock.
const AHEAD_MAX: Duration = Duration::from_millis(250);

/// Issues a timestamp: [`HybridClock::now`], unless an ablation replaces it.
pub type IssueTimestamp = fn(&mut HybridClock, WallTime) -> HybridTime;

/// The clock of one node.
#[derive(Clone, Debug)]
pub struct DurableClock {
    clock: HybridClock,
    issue_timestamp: IssueTimestamp,
}

impl DurableClock {
    /// Starts the clock at its saved upper bound. If the disk has lost the bound, the clock starts
    /// ahead of every other clock in the cluster.
    ///
    /// # Errors
    /// Any disk error except `NotFound`. Once the retries are exhausted, an unreadable file counts
    /// as lost.
    pub fn start(
        issue_timestamp: IssueTimestamp,
        retries: ReadRetries,
        machine: &mut Machine<'_>,
    ) -> Result<Self, DiskError> {
        let reserved = match machine.disk().read_all(FILE) {
            Ok(bytes) => decode(&bytes),
            Err(DiskError::NotFound) => None,
            Err(DiskError::Read) if retries == ReadRetries::Exhausted => None,
            Err(error) => return Err(error),
        };

        let is_lost = reserved.is_none() && !machine.is_first_start();
        let fallback = if is_lost { cluster_upper_bound(1, machine) } else { HybridTime(0) };
        Ok(Self { clock: HybridClock::restore(reserved.unwrap_or(fallback)), issue_timestamp })
    }

    /// A new timestamp.
    ///
    /// # Errors
    /// Disk errors: the node must stop.
    pub fn now(&mut self, machine: &mut Machine<'_>) -> Result<HybridTime, DiskError> {
        // `save` takes time, so the reading of the wall clock may be old afterwards. This is safe:
        // a client operation that completes meanwhile is concurrent with this one, so it may have a
        // later timestamp.
        let wall = machine.wall_clock();
        let previous = self.clock.last();
        // If the timestamp would pass the saved upper bound, save a higher bound first.
        if let Some(until) = self.clock.reservation(wall.latest) {
            save(until, &mut machine.disk())?;
            self.clock.reserve(until);
        }

        let now = (self.issue_timestamp)(&mut self.clock, wall.latest);
        machine.claim(Claim::Stamped {
            stamp: to_stamp(now),
            after: to_stamp(previous),
            clock: wall.time,
        });
        machine.note(|| {
            let WallReading { earliest, latest, .. } = wall;
            let from = HybridTime::at(earliest);
            let to = HybridTime::at(latest);
            Note::from(format!("can only say that the time is between {from} and {to}"))
                .showing(ShownState::Uncertainty { earliest, latest })
        });
        Ok(now)
    }

    /// The greatest timestamp that it has issued or seen.
    #[must_use]
    pub const fn last(&self) -> HybridTime {
        self.clock.last()
    }

    /// Observes a timestamp of another node. Returns `false` if the timestamp is further ahead than
    /// two clocks can differ: then ignore the message.
    #[must_use]
    pub fn observe(&mut self, seen: HybridTime, machine: &Machine<'_>) -> bool {
        // A clock that lost its bound starts one margin ahead of its own wall clock, which may be
        // one more margin ahead of ours.
        let is_plausible = seen <= cluster_upper_bound(2, machine);
        if is_plausible {
            self.clock.observe(seen);
        }
        is_plausible
    }
}

/// Returns this node's latest possible time, plus `margins` times the *margin*: the uncertainty of
/// its wall clock plus `AHEAD_MAX`. No clock of the cluster has reached this time, unless its
/// uncertainty is larger than this node's, or a clock has started ahead after losing its bound.
fn cluster_upper_bound(margins: u32, machine: &Machine<'_>) -> HybridTime {
    let WallReading { earliest, latest, .. } = machine.wall_clock();
    let uncertainty = Duration::from_nanos(latest.as_nanos().abs_diff(earliest.as_nanos()));
    HybridTime::at(latest).plus(margins * (uncertainty + AHEAD_MAX))
}

fn to_stamp(time: HybridTime) -> Stamp {
    Stamp { wall: time.time(), counter: time.counter() }
}

/// Saves the upper bound `until` with a checksum, and replaces the old file atomically.
fn save(until: HybridTime, disk: &mut Disk<'_>) -> Result<(), DiskError> {
    let mut writer = Writer::default();
    writer.number(until.0);
    writer.number(Digest::of(&until));

    let file = disk.open(TEMPORARY_FILE, OpenMode::Any)?;
    let written = disk.write(file, 0, &writer.finish()).and_then(|()| disk.sync(file));
    disk.close(file);
    written?;

    disk.rename(TEMPORARY_FILE, FILE)?;
    disk.sync_directory("")
}

/// The saved upper bound; `None` if the file is damaged.
fn decode(bytes: &[u8]) -> Option<HybridTime> {
    let mut reader = Reader::new(bytes);
    let until = HybridTime(reader.number()?);
    let checksum = reader.number()?;
    (checksum == Digest::of(&until)).then_some(until)
}
