//! The faults that hit single calls of a node's sockets: errors of names, routes and `accept`, a
//! reset just before a write, and a late wake-up.
//!
//! One of them seldom matters, and many nodes never make the call that it waits for. So they take
//! no place in the rounds, unless a scenario names nothing else. Half of the seeds scatter some
//! over the window instead, where they also meet the restarts and partitions of the rounds.

use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::random::Stream;
use elara_base::primitives::time::Instant;
use elara_base::system::SwarmKind;
use elara_base::system::deployment::TCP_DATA;
use elara_base::trace::FaultKind;

use crate::world::fault::{
    EventFilter, Intervention, MachineFault, NetworkError, ScheduledFault, Trigger,
};
use crate::world::nemesis::swarm::SwarmScope;
use crate::world::nemesis::swarm::choice::FaultChoice;
use crate::world::nemesis::swarm::kinds::VictimCount;
use crate::world::nemesis::swarm::sampler::{FaultSampler, instantaneous, millis};

/// A network error lasts for at most the window divided by this, and halved up to `HALVINGS` times.
const WINDOW_DIVISOR: u32 = 8;
const HALVINGS: u64 = 4;

/// A reset is aimed at one of this many next writes, which covers the handshake of most protocols.
const WRITES_MAX: u64 = 5;

/// A node is late by 1 ms, doubled up to this many times, and then up to once more.
const LATENESS_DOUBLINGS: u64 = 6;
/// It is late for one of this many next segments.
const SEGMENTS_MAX: u64 = 8;

/// The possible numbers of faults of this kind in a seed that has such faults; `None` for the kinds
/// of other modules.
pub const fn counts(kind: SwarmKind) -> Option<&'static [u64]> {
    match kind {
        SwarmKind::NetworkError(_) => Some(&[0, 2, 8]),
        SwarmKind::ResetBeforeWrite => Some(&[0, 0, 2, 8]),
        SwarmKind::LateWake => Some(&[0, 0, 8, 64]),
        _ => None,
    }
}

/// The faults of one seed, at random times. Their victims come from `pool`.
pub fn scatter(
    scope: &SwarmScope,
    choices: &[FaultChoice],
    pool: &[NodeId],
    stream: &mut Stream,
) -> Vec<ScheduledFault> {
    let mut faults = Vec::new();
    if stream.one_in(2) {
        return faults;
    }

    for choice in choices {
        let Some(counts) = counts(choice.kind) else { continue };
        for _ in 0..stream.one_of(counts) {
            let at = scope.window.from + stream.duration(Duration::ZERO, scope.span());
            let longest = scope.span() / (WINDOW_DIVISOR << stream.below(HALVINGS + 1));
            let length = stream.duration(longest / 2, longest).max(Duration::from_nanos(1));

            let one = [stream.one_of(pool)];
            let hits_one = choice.count == VictimCount::One || stream.one_in(2);
            let victims = if hits_one { &one } else { pool };
            let drawn = choice.draw(&mut FaultSampler::new(scope, stream.word(), victims, length));
            faults.extend(drawn.into_iter().map(|fault| ScheduledFault { at, ..fault }));
        }
    }
    faults
}

/// Whether a node has another machine to talk to.
fn has_peer(sampler: &FaultSampler<'_>) -> bool {
    sampler.scope.cluster.size() > 1 || sampler.host().has_client_programs
}

/// The victims get this error for the length of the fault.
pub fn network_error(sampler: &FaultSampler<'_>, error: NetworkError) -> Vec<ScheduledFault> {
    if !sampler.host().can_have_error(error)
        || !(has_peer(sampler) || error == NetworkError::AcceptFails)
    {
        return Vec::new();
    }
    sampler.lasting(MachineFault::Network(error).on(sampler.target()))
}

/// A reset just before one of the victims' next writes. Half of them follow a plain reset, and so
/// hit the attempt to reconnect.
pub fn reset_before_write(sampler: &mut FaultSampler<'_>) -> Vec<ScheduledFault> {
    if !sampler.host().can_have(FaultKind::ResetConnections) || !has_peer(sampler) {
        return Vec::new();
    }

    let nth = 1 + sampler.varying_stream().below(WRITES_MAX);
    let mut faults = instantaneous(
        MachineFault::Kernel(Intervention::ResetBeforeWrite(nth)).on(sampler.target()),
    );
    if sampler.one_in(2) {
        let plain = MachineFault::Kernel(Intervention::ResetConnections).on(sampler.target());
        faults.extend(instantaneous(plain));
    }
    faults
}

/// A short pause that begins when a node sends data. TCP goes on during a pause, so the victim
/// then finds all that has arrived meanwhile ready at once.
pub fn late_wake(sampler: &mut FaultSampler<'_>) -> Vec<ScheduledFault> {
    if !sampler.host().may_have_tcp() || !has_peer(sampler) {
        return Vec::new();
    }

    let mut stream = sampler.varying_stream();
    let least = millis(1 << stream.below(LATENESS_DOUBLINGS + 1));
    let lasts = Some(stream.duration(least, 2 * least));
    let nth = 1 + stream.below(SEGMENTS_MAX);
    let trigger = Some(Trigger::Event { filter: EventFilter::Message(TCP_DATA), node: None, nth });
    let pause = ScheduledFault::new(Instant::ZERO, MachineFault::Pause.on(sampler.target()));
    vec![ScheduledFault { lasts, trigger, ..pause }]
}
