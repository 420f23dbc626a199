//! The nodes' clocks: offset, drift, and the effects of clock faults.
//!
//! Between two changes, a clock is a straight line ([`LinearClock`]) from true time to the node's
//! reading. A change starts a new line at the current reading, so a clock jumps only in a clock
//! step or when its node starts:
//!
//! ```text
//!     wall |            ,-'  runs fast
//!          |       _,-'
//!          |   ,-'|  step
//!          | ,'   |,-'
//!          +-------------- true time
//! ```
//!
//! # The error bound
//!
//! A clock reports an error bound. The bound is *honest* if the real error never exceeds it. A
//! configured bound is used as it is, honest or not. The default bound is honest: it starts with
//! the greatest configured offset and grows with the greatest configured drift, as a TrueTime
//! clock's uncertainty does between two synchronisations (Corbett and others, *Spanner*, OSDI 2012,
//! section 3). Faults can make it dishonest.
//!
//! # Randomness
//!
//! Draw 0 gives the initial offset (word 0) and the drift (word 1). Draw `k` gives the offset after
//! the node's `k`-th start, if the options reset the clock at each boot.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::{Purpose, Stream, scaled};
use elara_base::primitives::time::{Instant, LinearClock, LocalTime, RATE_TRUE, WallTime, nanos};

use crate::world::cluster::Topology;
use crate::world::fault::ClockFault;
use crate::world::options::ClockOptions;

/// Rates are in parts per billion.
const RATE_PER_PPM: i64 = 1_000;
/// The slowest drift: a clock never stops, whatever the sum of its drifts.
const SLOWEST_PPM: i64 = -999_999;

/// Rounding error, in nanoseconds, that the default bound allows for a drifting clock: each new
/// line rounds by one.
const ROUNDING_NANOS: u64 = 1_000;

/// The clocks of all machines, by node id.
#[derive(Clone, Debug)]
pub struct Clocks {
    options: ClockOptions,
    clocks: Vec<Clock>,
}

#[derive(Clone, Debug)]
struct Clock {
    line: LinearClock,
    stream: Stream,
    /// The number of times that the node has started.
    starts: u64,
    /// The drift without faults, in parts per million.
    drift_ppm: i64,
    /// When the wall clock was last set; the default bound grows from there.
    set_at: Instant,
    /// The active faults, in the order in which they began.
    faults: Vec<(u32, ClockFault)>,
}

impl Clocks {
    /// The clocks of a cluster at the start of the run.
    pub fn new(seed: u64, cluster: &Topology, options: &ClockOptions) -> Self {
        let is_random = [options.offset, options.drift_ppm].iter().any(|(low, high)| low < high);

        let mut clocks = Self { options: *options, clocks: Vec::new() };
        for node in cluster.nodes() {
            let mut stream = Stream::new(seed, Purpose::Clock, cluster.stream_name(node), 0);
            let [offset, drift, ..] = if is_random { stream.draws(0) } else { [0; 4] };

            let mut clock = Clock::without_error(stream);
            clock.line.wall = WallTime::from_nanos(uniform_in(options.offset, offset));
            clock.drift_ppm = uniform_in(options.drift_ppm, drift);
            clocks.clocks.push(clock);
            clocks.start_line(node, Instant::ZERO);
        }
        clocks
    }

    /// Adds a correct clock, for the machine of a client.
    pub(crate) fn add_correct_clock(&mut self) {
        // The stream's seed and keys are placeholders: this clock gets no random offset or drift.
        self.clocks.push(Clock::without_error(Stream::new(0, Purpose::Clock, 0, 0)));
    }

    /// The linear function that currently maps true time to this node's clock readings.
    #[inline]
    pub fn line(&self, node: NodeId) -> &LinearClock {
        &self.clocks[node.index()].line
    }

    /// Starts a clock fault. If a handler is running, `at` must be its end: the node may already
    /// have read its clock up to then, and a slowed monotonic clock must not go back.
    ///
    /// The end of the fault does not undo a clock step.
    ///
    /// # Panics
    /// If the fault is already active on this node.
    pub fn begin_fault(&mut self, id: u32, node: NodeId, effect: &ClockFault, at: Instant) {
        let clock = &mut self.clocks[node.index()];
        assert!(clock.faults.iter().all(|&(other, _)| other != id), "a fault begins once");
        clock.faults.push((id, *effect));
        self.start_line(node, at);

        let line = &mut self.clocks[node.index()].line;
        let step = effect.step.unwrap_or(0);
        line.wall = WallTime::from_nanos(line.wall.as_nanos().saturating_add(step));
    }

    /// Ends a clock fault, if it is active. For `at` see [`begin_fault`](Self::begin_fault).
    pub fn end_fault(&mut self, id: u32, node: NodeId, at: Instant) {
        let clock = &mut self.clocks[node.index()];
        let before = clock.faults.len();
        clock.faults.retain(|&(other, _)| other != id);
        if clock.faults.len() < before {
            self.start_line(node, at);
        }
    }

    /// Sets a wall clock to the true time, within the offsets of the options. Returns the step in
    /// nanoseconds. For `at` see [`begin_fault`](Self::begin_fault).
    pub(crate) fn correct(&mut self, node: NodeId, at: Instant) -> i64 {
        self.start_line(node, at);
        let line = &mut self.clocks[node.index()].line;

        let (low, high) = self.options.offset;
        let truth = true_wall(line.origin);
        let reading = line.wall.as_nanos();
        let corrected = reading.clamp(truth.saturating_add(low), truth.saturating_add(high));

        line.wall = WallTime::from_nanos(corrected);
        corrected.saturating_sub(reading)
    }

    /// Starts the clocks of a node: its monotonic clock begins at 0. If its machine boots too, its
    /// wall clock is set again, if the options say so.
    pub fn start(&mut self, node: NodeId, boots: bool, now: Instant) {
        let clock = &mut self.clocks[node.index()];
        clock.starts += 1;

        let wall = if boots && self.options.reset_on_boot {
            let [offset, ..] = clock.stream.draws(clock.starts);
            clock.set_at = now;
            true_wall(now).saturating_add(uniform_in(self.options.offset, offset))
        } else {
            wall_at(&clock.line, now)
        };

        clock.line.origin = now;
        clock.line.local = LocalTime::ZERO;
        clock.line.wall = WallTime::from_nanos(wall);
        self.start_line(node, now);
    }

    /// Starts a new line at the current reading, with the rate that follows from drift and faults.
    ///
    /// The old line may start after `at`: a clock fault during a handler starts it at the handler's
    /// planned end, and then the node crashes. This does no harm, because a crashed node reads no
    /// clock.
    fn start_line(&mut self, node: NodeId, at: Instant) {
        let options = self.options;
        let clock = &mut self.clocks[node.index()];
        let at = at.max(clock.line.origin);

        let drifts = clock.faults.iter().filter_map(|(_, fault)| fault.drift_ppm);
        let ppm = drifts.fold(clock.drift_ppm, i64::saturating_add).max(SLOWEST_PPM);
        let rate = ppm.saturating_mul(RATE_PER_PPM).saturating_add(RATE_TRUE as i64);

        let fault_bound = clock.faults.iter().rev().find_map(|(_, fault)| fault.bound);
        let (bound, bound_growth) = match fault_bound.or(options.bound) {
            Some(bound) => (nanos(bound), 0),
            None => clock.default_bound(&options, at),
        };

        clock.line = LinearClock {
            origin: at,
            local: clock.line.local(at),
            wall: clock.line.wall(at).time,
            rate: rate.unsigned_abs(),
            bound,
            bound_growth,
        };
        assert!(rate > 0, "a clock never stands still");
    }
}

impl Clock {
    fn without_error(stream: Stream) -> Self {
        Self {
            line: LinearClock::default(),
            stream,
            starts: 0,
            drift_ppm: 0,
            set_at: Instant::ZERO,
            faults: Vec::new(),
        }
    }

    /// The error bound to report if none is configured: the greatest error that `options` allow at
    /// `at`, in nanoseconds, and the rate at which it grows, in parts per billion.
    fn default_bound(&self, options: &ClockOptions, at: Instant) -> (u64, u64) {
        let bound_growth = max_magnitude(options.drift_ppm).saturating_mul(RATE_PER_PPM as u64);
        let rounding = if bound_growth == 0 { 0 } else { ROUNDING_NANOS };
        let bound = max_magnitude(options.offset).saturating_add(rounding);

        let since_set =
            LinearClock { origin: self.set_at, bound, bound_growth, ..LinearClock::default() };
        (since_set.bound_at(at), bound_growth)
    }
}

/// The greatest absolute value in a range.
pub(super) fn max_magnitude((low, high): (i64, i64)) -> u64 {
    low.unsigned_abs().max(high.unsigned_abs())
}

/// Maps a uniformly random `word` to an integer in `low..=high`.
fn uniform_in((low, high): (i64, i64), word: u64) -> i64 {
    assert!(low <= high, "a range goes from the smaller to the greater");
    low.wrapping_add_unsigned(scaled(word, high.abs_diff(low).saturating_add(1)))
}

/// The reading of a correct wall clock.
fn true_wall(at: Instant) -> i64 {
    i64::try_from(at.as_nanos()).unwrap_or(i64::MAX)
}

/// The wall clock's reading on this line. `at` may be before the line starts: after a crash, a node
/// can boot before its interrupted handler would have ended.
fn wall_at(line: &LinearClock, at: Instant) -> i64 {
    if at >= line.origin {
        return line.wall(at).time.as_nanos();
    }

    // Go back from the line's origin by as much as a clock of this rate advances since `at`.
    let elapsed = LinearClock { origin: at, wall: WallTime::default(), ..*line }.wall(line.origin);
    line.wall.as_nanos() - elapsed.time.as_nanos()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const MILLI: i64 = 1_000_000;
    const NODE: NodeId = NodeId(1);

    // The values of `boots` in `Clocks::start`.
    const MACHINE_BOOTS: bool = true;
    const PROCESS_RESTARTS: bool = false;

    fn options() -> ClockOptions {
        ClockOptions {
            offset: (-20 * MILLI, 10 * MILLI),
            drift_ppm: (-50, 50),
            ..ClockOptions::default()
        }
    }

    fn seconds(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    fn perfect() -> Clocks {
        Clocks::new(1, &Topology::of_size(3), &ClockOptions::default())
    }

    impl Clocks {
        /// Whether true time is within the node's reported error bound at `at`.
        fn is_honest(&self, node: NodeId, at: Instant) -> bool {
            let line = self.line(node);
            wall_at(line, at).abs_diff(true_wall(at)) <= line.bound_at(at)
        }
    }

    fn wall_reading(clocks: &Clocks, at: Instant) -> i64 {
        clocks.line(NODE).wall(at).time.as_nanos()
    }

    #[test]
    fn clocks_are_correct_by_default() {
        let line = *perfect().line(NODE);
        assert_eq!(line, LinearClock::default());
        assert!(perfect().is_honest(NODE, seconds(1_000)));
    }

    #[test]
    fn offsets_and_drifts_fill_their_ranges() {
        let mut offsets = Vec::new();
        let mut rates = Vec::new();
        for seed in 0..1_000 {
            let clocks = Clocks::new(seed, &Topology::of_size(2), &options());
            offsets.push(wall_reading(&clocks, Instant::ZERO));
            rates.push(clocks.line(NODE).rate as i64 - RATE_TRUE as i64);
        }

        let ends = |values: &[i64]| (*values.iter().min().unwrap(), *values.iter().max().unwrap());
        let (low, high) = ends(&offsets);
        assert!((-20 * MILLI..-19 * MILLI).contains(&low), "{low}");
        assert!((9 * MILLI..=10 * MILLI).contains(&high), "{high}");
        // 101 drift values, a thousand draws: both ends occur.
        assert_eq!(ends(&rates), (-50_000, 50_000));
    }

    #[test]
    fn a_clock_depends_only_on_the_name_of_its_node() {
        let full = Clocks::new(7, &Topology::of_size(3), &options());
        let mut cluster = Topology::of_size(3);
        cluster.names.remove(0);
        let smaller = Clocks::new(7, &cluster, &options());

        assert_eq!(full.line(NodeId(1)), smaller.line(NodeId(0)));
        assert_eq!(full.line(NodeId(2)), smaller.line(NodeId(1)));
        assert_ne!(full.line(NodeId(1)), full.line(NodeId(2)));
    }

    #[test]
    fn a_clock_step_is_permanent_and_moves_only_the_wall_clock() {
        let mut clocks = perfect();
        let step = ClockFault { step: Some(-5_000 * MILLI), ..ClockFault::default() };

        clocks.begin_fault(9, NODE, &step, seconds(10));
        assert_eq!(wall_reading(&clocks, seconds(10)), 5_000 * MILLI);
        assert_eq!(clocks.line(NODE).local(seconds(10)).as_nanos(), 10_000_000_000);
        assert!(!clocks.is_honest(NODE, seconds(11)));
        assert!(clocks.is_honest(NodeId(0), seconds(11)), "the others are not touched");

        clocks.end_fault(9, NODE, seconds(20));
        assert_eq!(wall_reading(&clocks, seconds(20)), 15_000 * MILLI);
    }

    #[test]
    fn a_drift_ends_with_its_fault_and_causes_no_jump() {
        let mut clocks = perfect();
        let fast = ClockFault { drift_ppm: Some(100_000), ..ClockFault::default() };

        clocks.begin_fault(1, NODE, &fast, seconds(10));
        assert_eq!(wall_reading(&clocks, seconds(10)), 10_000 * MILLI);
        // 10 % fast for 10 s: 1 s ahead.
        assert_eq!(wall_reading(&clocks, seconds(20)), 21_000 * MILLI);

        clocks.end_fault(1, NODE, seconds(20));
        assert_eq!(wall_reading(&clocks, seconds(20)), 21_000 * MILLI);
        assert_eq!(clocks.line(NODE).local(seconds(20)).as_nanos(), 21_000_000_000);
        assert_eq!(wall_reading(&clocks, seconds(30)), 31_000 * MILLI);
    }

    #[test]
    fn overlapping_drifts_add_up_and_end_separately() {
        let mut clocks = perfect();
        let drift = |ppm| ClockFault { drift_ppm: Some(ppm), ..ClockFault::default() };

        clocks.begin_fault(1, NODE, &drift(100), seconds(1));
        clocks.begin_fault(2, NODE, &drift(-300), seconds(2));
        assert_eq!(clocks.line(NODE).rate, RATE_TRUE - 200_000);

        clocks.end_fault(1, NODE, seconds(3));
        assert_eq!(clocks.line(NODE).rate, RATE_TRUE - 300_000);

        clocks.end_fault(2, NODE, seconds(4));
        clocks.end_fault(2, NODE, seconds(4));
        assert_eq!(clocks.line(NODE).rate, RATE_TRUE);
    }

    #[test]
    fn a_clock_never_stops() {
        let mut clocks = perfect();
        let stop = ClockFault { drift_ppm: Some(-2_000_000), ..ClockFault::default() };
        clocks.begin_fault(1, NODE, &stop, seconds(1));
        let line = clocks.line(NODE);
        assert!(line.local(seconds(2)) > line.local(seconds(1)));
    }

    #[test]
    fn the_default_bound_is_honest_without_faults() {
        for seed in 0..200 {
            let mut clocks = Clocks::new(seed, &Topology::of_size(2), &options());
            assert_eq!(clocks.line(NODE).bound_at(Instant::ZERO), 20_000_000 + ROUNDING_NANOS);
            clocks.start(NODE, MACHINE_BOOTS, seconds(50));
            // 50 ppm of 100 s are 5 ms, no matter how many lines there were.
            assert_eq!(clocks.line(NODE).bound_at(seconds(100)), 25_000_000 + ROUNDING_NANOS);
            assert!((0..10).all(|hour| clocks.is_honest(NODE, seconds(100 + hour * 3_600))));
        }
    }

    #[test]
    fn a_fault_can_change_a_dishonest_bound() {
        let tight = Some(Duration::from_nanos(1));
        let mut clocks =
            Clocks::new(3, &Topology::of_size(2), &ClockOptions { bound: tight, ..options() });
        assert!(!clocks.is_honest(NODE, seconds(1)));

        let wide = ClockFault { bound: Some(Duration::from_secs(1)), ..ClockFault::default() };
        clocks.begin_fault(1, NODE, &wide, seconds(2));
        assert!(clocks.is_honest(NODE, seconds(2)));

        clocks.end_fault(1, NODE, seconds(3));
        assert!(!clocks.is_honest(NODE, seconds(3)));
    }

    #[test]
    fn a_reboot_resets_only_the_monotonic_clock() {
        let mut clocks = Clocks::new(3, &Topology::of_size(2), &options());
        let before = wall_reading(&clocks, seconds(40));

        clocks.start(NODE, MACHINE_BOOTS, seconds(40));
        assert_eq!(clocks.line(NODE).local(seconds(40)), LocalTime::ZERO);
        assert_eq!(wall_reading(&clocks, seconds(40)), before);
    }

    #[test]
    fn a_reset_on_boot_draws_a_new_offset_each_time() {
        let reset = ClockOptions { reset_on_boot: true, ..options() };
        let mut clocks = Clocks::new(3, &Topology::of_size(2), &reset);
        let step = ClockFault { step: Some(-5_000 * MILLI), ..ClockFault::default() };
        clocks.begin_fault(1, NODE, &step, seconds(1));

        let mut offsets = Vec::new();
        for boot in 1..20 {
            let now = seconds(boot * 1_000);
            clocks.start(NODE, MACHINE_BOOTS, now);
            offsets.push(wall_reading(&clocks, now) - now.as_nanos() as i64);
            assert!(clocks.is_honest(NODE, now), "the clock was set at boot, after the step");
            assert_eq!(
                clocks.line(NODE).bound,
                20_000_000 + ROUNDING_NANOS,
                "its uncertainty began anew"
            );
        }

        let before = wall_reading(&clocks, seconds(20_000));
        clocks.start(NODE, PROCESS_RESTARTS, seconds(20_000));
        assert_eq!(wall_reading(&clocks, seconds(20_000)), before, "only the process started");

        assert!(offsets.iter().all(|offset| (-20 * MILLI..=10 * MILLI).contains(offset)));
        offsets.sort_unstable();
        offsets.dedup();
        assert_eq!(offsets.len(), 19);
    }

    #[test]
    fn a_node_may_boot_before_its_interrupted_handler_would_end() {
        let mut clocks = perfect();
        let step = ClockFault { step: Some(MILLI), ..ClockFault::default() };

        // A handler ran until 10 s; the node crashed at 6 s and boots at 7 s.
        clocks.begin_fault(1, NODE, &step, seconds(10));
        clocks.begin_fault(2, NODE, &step, seconds(6));
        clocks.start(NODE, MACHINE_BOOTS, seconds(7));

        assert_eq!(clocks.line(NODE).local(seconds(8)).as_nanos(), 1_000_000_000);
        assert_eq!(wall_reading(&clocks, seconds(8)), 8_002 * MILLI);
    }
}
