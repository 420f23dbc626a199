//! Late messages. On an even network a request is in flight for a millisecond, so a fault rarely
//! meets one, and nothing ever arrives from before the last election. Source: the clogging of
//! `FoundationDB`.
//!
//! ```text
//!   from the victim    ~~~~                 all that it begins is still in flight at the strike
//!   the strike           ==========
//!   to the victim        ~~~~~~~~           it returns to old news from some of its peers,
//!                        ~~~~~~~~~~~~~~     and to even older news from the others
//! ```

use std::time::Duration;

use elara_base::primitives::distribution::Distribution;
use elara_base::primitives::time::Instant;

use crate::world::fault::{
    Fault, LinkChange, LinkFault, Partition, PartitionMode, PartitionShape, ScheduledFault, Target,
};
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::dice::Dice;
use crate::world::nemesis::swarm::kinds::SwarmKind;

/// The fault that delays all messages from the first target to the second. There are two, for the
/// scenarios that allow only partitions, or only faults of links.
type Delay = fn(Target, Target, Duration) -> Fault;

pub const fn clog(from: Target, to: Target, delay: Duration) -> Fault {
    let shape = PartitionShape::OneWay(from, to);
    let mode = PartitionMode::Slowed(Distribution::Constant(delay));
    Fault::Partition(Partition { shape, mode, flapping: None, keeps_in_flight: true })
}

pub fn slow_link(from: Target, to: Target, delay: Duration) -> Fault {
    let change = LinkChange { delay: Some(Distribution::Constant(delay)), ..LinkChange::default() };
    Fault::Link(LinkFault { from, to, both_ways: false, change })
}

/// Delays the messages to the victims, or those from them.
pub fn lag(dice: &mut Dice<'_>, delay: Delay) -> Vec<ScheduledFault> {
    let is_inward = dice.one_in(2);
    uneven(dice, delay, is_inward)
}

/// Half of the peers are late by less than the length, and the others by more.
fn uneven(dice: &Dice<'_>, delay: Delay, is_inward: bool) -> Vec<ScheduledFault> {
    let (mut peers, mut stream, eighth) = (dice.others(), dice.varying(), dice.length / 8);
    stream.shuffle(&mut peers);
    let spans =
        [(6, 8), (9, 12)].map(|(least, most)| stream.duration(eighth * least, eighth * most));
    // If they ended sooner, TCP's retransmissions would overtake all that is delayed.
    let lasts = Some(dice.length.max(spans[1] + eighth));
    let size = peers.len().div_ceil(2).max(1);
    let halves = peers.chunks_mut(size).zip(spans).map(|(half, span)| {
        half.sort_unstable();
        let (own, peer) = (dice.target(), Target::of(half));
        let fault = if is_inward { delay(peer, own, span) } else { delay(own, peer, span) };
        ScheduledFault::new(Instant::ZERO, fault).lasting(lasts)
    });
    halves.collect()
}

/// Appends the delays of the picture above to a strike. One that has a trigger cannot be foreseen,
/// so nothing comes before it.
pub fn surround(
    faults: &mut Vec<ScheduledFault>,
    choice: FaultChoice,
    dice: &Dice<'_>,
    has_trigger: bool,
) {
    let (delay, first): (Delay, _) =
        (if choice.kind == SwarmKind::Clog { clog } else { slow_link }, faults.len());
    faults.extend(uneven(dice, delay, true));
    let span = dice.length / 12;
    if !has_trigger && !span.is_zero() {
        let lead = dice.varying().duration(span / 2, span);
        for fault in &mut *faults {
            fault.at = fault.at + lead;
        }
        let fault = delay(dice.target(), Target::of(&dice.others()), span);
        faults.push(ScheduledFault::new(Instant::ZERO, fault).lasting(Some(span)));
    }
    choice.fit(&mut faults[first..]);
}
