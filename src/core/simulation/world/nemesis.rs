//! The nemesis: random faults, drawn from the seed into a concrete schedule. Generators are drawn
//! before the run, and the rounds of a [`swarm`] during it.
//!
//! A fault still draws some details when it begins (its nodes, the sides of a partition), from its
//! own stream: [`ScheduledFault::stream_id`]. So a run can be recorded, and removing one fault
//! changes no other. Removing a generator changes no other generator either, because each has its
//! own random streams.

pub mod swarm;

use std::fmt;
use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::random::{Purpose, Stream};
use elara_base::primitives::sorted::sort_by_key;
use elara_base::primitives::time::Instant;

use crate::world::fault::{ConcreteFault, ScheduledFault, Trigger};

/// The maximum number of faults that all generators together may draw for one run.
pub const DRAWN_FAULTS_MAX: u64 = 200_000;

/// A random power failure waits at most this long for something unsynced.
const AIM_MAX: Duration = Duration::from_secs(1);
/// One random power failure in this many does not wait.
const UNAIMED_ONE_IN: u64 = 4;

/// The shortest duration that a schedule can express.
const DURATION_MIN: Duration = Duration::from_nanos(1);

/// Generator `i` uses the stream ids from `i + 1` times this number on. Explicit faults use their
/// indices.
const STREAM_IDS_PER_GENERATOR: u64 = 1_000_000;
const _: () =
    assert!(DRAWN_FAULTS_MAX < STREAM_IDS_PER_GENERATOR, "the ids of two generators never overlap");

/// One generator of random faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generator {
    /// The time from the start of one fault to the start of the next.
    pub every: Distribution,
    /// Whether the first fault begins at once, and `every` counts from the end of each fault, as in
    /// Jepsen. Then the faults never overlap, and every run has one.
    pub in_turn: bool,
    /// The duration of each fault; `None` if it is instantaneous or lasts until it is healed.
    pub lasts: Option<Distribution>,
    /// The fault.
    pub fault: ConcreteFault,
    /// The trigger that each fault waits for when it is due.
    pub trigger: Option<Trigger>,
}

/// The source of random faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Nemesis {
    /// These generators; an empty list means no random faults.
    Generators(Vec<Generator>),
    /// Each seed draws its own subset of these, and their intensities. An empty list means
    /// [`swarm::DEFAULT_KINDS`].
    Swarm(Vec<SwarmEntry>),
}

/// One entry in the list of faults that a swarm may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SwarmEntry {
    /// A name of [`swarm::kinds`] or [`ConcreteFault::kind`].
    Named(String),
    /// A fault that needs more than a name, such as a command. Rounds choose its time, and its node
    /// if its target is `any`.
    Stated(ConcreteFault),
}

impl From<&str> for SwarmEntry {
    fn from(name: &str) -> Self {
        Self::Named(name.to_owned())
    }
}

impl Default for Nemesis {
    fn default() -> Self {
        Self::Generators(Vec::new())
    }
}

impl Nemesis {
    /// The faults that the scenario spells out, as opposed to naming only their kind.
    #[must_use]
    pub fn stated_faults(&self) -> Vec<&ConcreteFault> {
        match self {
            Self::Generators(all) => all.iter().map(|generator| &generator.fault).collect(),
            Self::Swarm(entries) => entries
                .iter()
                .filter_map(|entry| match entry {
                    SwarmEntry::Named(_) => None,
                    SwarmEntry::Stated(fault) => Some(fault),
                })
                .collect(),
        }
    }

    /// Whether there are no random faults.
    #[must_use]
    pub const fn is_none(&self) -> bool {
        matches!(self, Self::Generators(generators) if generators.is_empty())
    }
}

/// The nodes that the recovery phase heals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HealScope {
    /// All nodes.
    #[default]
    All,
    /// As few as the system's tolerance allows, such as a random majority. The other nodes may stay
    /// down, paused or isolated, or are switched off.
    Majority,
    /// A majority that is connected already, if there is one. Whatever is wrong outside it stays
    /// wrong, including one-way and partial cuts.
    Core,
}

/// The generators draw more than [`DRAWN_FAULTS_MAX`] faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyFaults {
    /// The index of the one that has drawn most.
    pub generator: usize,
}

impl fmt::Display for TooManyFaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let index = self.generator;
        write!(
            f,
            "the nemesis draws more than {DRAWN_FAULTS_MAX} faults in a run; give \
             nemesis[{index}] a longer `every`"
        )
    }
}

/// The period in which random faults begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultWindow {
    /// The end of the calm start.
    pub from: Instant,
    /// The start of the recovery phase.
    pub to: Instant,
}

/// Gives each entry its current index as `stream_id`, so that entries can move.
pub fn assign_stream_ids(schedule: &mut [ScheduledFault]) {
    for (index, scheduled) in schedule.iter_mut().enumerate() {
        scheduled.stream_id.get_or_insert(index as u64);
    }
}

/// Draws the faults of these generators, in time order.
///
/// # Errors
/// If they draw more than [`DRAWN_FAULTS_MAX`] faults.
pub fn draw(
    seed: u64,
    generators: &[Generator],
    window: FaultWindow,
) -> Result<Vec<ScheduledFault>, TooManyFaults> {
    let mut schedule = Vec::new();
    // The most faults of one generator, and its index.
    let mut busiest = (0, 0);
    for (index, generator) in generators.iter().enumerate() {
        // A generator's stream 0 decides the gaps, and its stream n the details of its n-th fault.
        let mut gaps = Stream::new(seed, Purpose::Nemesis, index as u64, 0);
        let mut at = if generator.in_turn {
            window.from
        } else {
            window.from + generator.every.draw(&mut gaps)
        };

        let mut count = 0;
        while at < window.to {
            if schedule.len() as u64 == DRAWN_FAULTS_MAX {
                return Err(TooManyFaults { generator: busiest.1 });
            }

            count += 1;
            busiest = busiest.max((count, index));
            let mut stream = Stream::new(seed, Purpose::Nemesis, index as u64, count);
            let lasts = generator.lasts.map(|lasts| lasts.draw(&mut stream).max(DURATION_MIN));
            let gap = generator.every.draw(&mut gaps);
            schedule.push(ScheduledFault {
                at,
                lasts,
                fault: maybe_aimed(generator, gap, &mut stream),
                trigger: generator.trigger,
                stream_id: Some((index as u64 + 1) * STREAM_IDS_PER_GENERATOR + count),
                can_be_held_back: true,
            });

            if generator.in_turn {
                at = at + lasts.unwrap_or_default();
            }
            at = at + gap;
        }
    }

    sort_by_key(&mut schedule, |scheduled| (scheduled.at, scheduled.stream_id));
    Ok(schedule)
}

/// The generator's fault. Most power failures are *aimed*: they wait until the node has unsynced
/// data, but for less than the `gap` before the next fault.
fn maybe_aimed(generator: &Generator, gap: Duration, stream: &mut Stream) -> ConcreteFault {
    let mut fault = generator.fault.clone();
    if let ConcreteFault::PowerFailure(failure) = &mut fault
        && generator.trigger.is_none()
        && failure.aim.is_zero()
        && !stream.one_in(UNAIMED_ONE_IN)
    {
        failure.aim = (gap / 2).min(AIM_MAX);
    }
    fault
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::fault::MachineFault;
    use crate::world::fault::Target;

    const WINDOW: FaultWindow = FaultWindow {
        from: Instant::from_nanos(1_000_000_000),
        to: Instant::from_nanos(31_000_000_000),
    };

    fn pauses_every(every: u64) -> Generator {
        Generator {
            every: Distribution::Exponential(Duration::from_secs(every)),
            in_turn: false,
            lasts: Some(Distribution::Uniform(Duration::ZERO, Duration::from_secs(2))),
            fault: MachineFault::Pause.on(Target::Any),
            trigger: None,
        }
    }

    fn drawn(seed: u64, generators: &[Generator]) -> Vec<ScheduledFault> {
        draw(seed, generators, WINDOW).expect("few faults")
    }

    #[test]
    fn faults_have_the_stated_rate_and_begin_in_the_window() {
        let mut count = 0;
        for seed in 0..100 {
            let schedule = drawn(seed, &[pauses_every(2)]);
            assert!(schedule.iter().all(|fault| WINDOW.from <= fault.at && fault.at < WINDOW.to));
            assert!(schedule.is_sorted_by_key(|fault| fault.at));
            count += schedule.len();
        }

        // One every 2 s in 30 s, 100 times: 1,500, with a standard deviation of 39.
        assert!((1_350..1_650).contains(&count), "{count}");
    }

    #[test]
    fn faults_in_turn_begin_at_once_and_never_overlap() {
        for seed in 0..20 {
            let schedule = drawn(seed, &[Generator { in_turn: true, ..pauses_every(1) }]);
            assert_eq!(schedule[0].at, WINDOW.from);
            let end = |fault: &ScheduledFault| fault.at + fault.lasts.expect("it lasts");
            assert!(
                schedule.len() > 5 && schedule.windows(2).all(|pair| end(&pair[0]) <= pair[1].at)
            );
        }
    }

    #[test]
    fn generators_draw_independently() {
        let alone = drawn(7, &[pauses_every(3)]);
        let both = drawn(7, &[pauses_every(3), pauses_every(1)]);
        let first =
            both.into_iter().filter(|fault| fault.stream_id < Some(2 * STREAM_IDS_PER_GENERATOR));
        assert_eq!(first.collect::<Vec<_>>(), alone);
    }

    #[test]
    fn a_generator_of_too_many_faults_is_refused() {
        let busy =
            Generator { every: Distribution::Constant(Duration::from_nanos(1)), ..pauses_every(1) };
        let error =
            draw(1, &[pauses_every(1), busy], WINDOW).expect_err("30 s are 30,000,000,000 ns");
        assert_eq!(error, TooManyFaults { generator: 1 });
    }

    #[test]
    fn the_limit_of_faults_holds_for_all_generators_together() {
        let every = |micros| Generator {
            every: Distribution::Constant(Duration::from_micros(micros)),
            ..pauses_every(1)
        };
        // They draw about 150,000 and 100,000 faults.
        let error = draw(1, &[every(200), every(300)], WINDOW).expect_err("they are too many");
        assert_eq!(error, TooManyFaults { generator: 0 });
    }
}
