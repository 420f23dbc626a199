//! Delayed messages. On a healthy network a request is in flight for a millisecond, so a fault
//! rarely overlaps one, and nothing ever arrives from before the last election. Source: clogging in
//! `FoundationDB`.
//!
//! ```text
//!   from the victim    ~~~~                 its requests are still in flight when the fault begins
//!   the main fault       ==========
//!   to the victim        ~~~~~~~~           it returns to stale messages from some of its peers,
//!                        ~~~~~~~~~~~~~~     and to even older ones from the others
//! ```

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::time::Instant;
use elara_base::system::SwarmKind;

use crate::world::fault::{
    ConcreteFault, LinkChange, LinkFault, Partition, PartitionMode, PartitionShape, ScheduledFault,
    Target,
};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::sampler::FaultSampler;

/// Builds a fault that delays all messages from the first target to the second: [`clog`] for
/// scenarios that allow partitions, or [`slow_link`] for scenarios that allow link faults.
type Delay = fn(Target, Target, Duration) -> ConcreteFault;

/// The messages that are delayed.
#[derive(Clone, Copy)]
enum LagDirection {
    ToVictims,
    FromVictims,
}

/// A one-way partition that loses nothing, but adds `delay` to each message.
pub const fn clog(from: Target, to: Target, delay: Duration) -> ConcreteFault {
    let shape = PartitionShape::OneWay(from, to);
    let mode = PartitionMode::Slowed(Distribution::Constant(delay));
    ConcreteFault::Partition(Partition { shape, mode, flapping: None, keeps_in_flight: true })
}

pub fn slow_link(from: Target, to: Target, delay: Duration) -> ConcreteFault {
    let change = LinkChange { delay: Some(Distribution::Constant(delay)), ..LinkChange::default() };
    ConcreteFault::Link(LinkFault { from, to, both_ways: false, change })
}

/// Delays the messages to the victims or those from them, with even odds. `delay` builds the fault
/// for one set of links.
pub fn lag(sampler: &mut FaultSampler<'_>, delay: Delay) -> Vec<ScheduledFault> {
    let direction =
        if sampler.one_in(2) { LagDirection::ToVictims } else { LagDirection::FromVictims };
    delay_unevenly(sampler, delay, direction)
}

/// Delays the messages between the victims and their peers in one direction. For half of the peers
/// the delay is a little less than `sampler.length`, and for the others more, so that messages of
/// different ages meet.
fn delay_unevenly(
    sampler: &FaultSampler<'_>,
    delay: Delay,
    direction: LagDirection,
) -> Vec<ScheduledFault> {
    let mut stream = sampler.varying_stream();
    let mut peers = sampler.others();
    stream.shuffle(&mut peers);

    let eighth = sampler.length / 8;
    let shorter = stream.duration(eighth * 6, eighth * 8);
    let longer = stream.duration(eighth * 9, eighth * 12);
    // If the faults ended sooner, TCP retransmissions would overtake the delayed messages.
    let lasts = Some(sampler.length.max(longer + eighth));

    let half_size = peers.len().div_ceil(2).max(1);
    let mut faults = Vec::new();
    for (half, span) in peers.chunks_mut(half_size).zip([shorter, longer]) {
        half.sort_unstable();
        let half = Target::of(half);
        let victims = sampler.target();
        let fault = match direction {
            LagDirection::ToVictims => delay(half, victims, span),
            LagDirection::FromVictims => delay(victims, half, span),
        };
        faults.push(ScheduledFault::new(Instant::ZERO, fault).lasting(lasts));
    }
    faults
}

/// Adds message delays of the kind `choice` around `faults`. The victims' requests are then still
/// in flight when the main fault begins, and stale messages reach them when it ends. A fault that
/// waits for a trigger has no known start, so no delay precedes it.
pub fn surround(
    faults: &mut Vec<ScheduledFault>,
    choice: FaultChoice,
    sampler: &FaultSampler<'_>,
    has_trigger: bool,
) {
    let delay: Delay = if choice.kind == SwarmKind::Clog { clog } else { slow_link };
    let first_added = faults.len();
    faults.extend(delay_unevenly(sampler, delay, LagDirection::ToVictims));

    // Delay the messages from the victims too, and start all other faults a little later.
    let span = sampler.length / 12;
    if !has_trigger && !span.is_zero() {
        let lead = sampler.varying_stream().duration(span / 2, span);
        for fault in &mut *faults {
            fault.at = fault.at + lead;
        }
        let fault = delay(sampler.target(), Target::of(&sampler.others()), span);
        faults.push(ScheduledFault::new(Instant::ZERO, fault).lasting(Some(span)));
    }

    choice.restrict_in_flight(&mut faults[first_added..]);
}
