//! Makes each aimed fault name what it has hit.
//!
//! A swarm aims at "the third message from any node after 2 s". That hits another message as soon
//! as an earlier operation is removed. "The next put from n1" stays on its target, and reads
//! better.

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::time::Instant;
use elara_base::trace::index::TraceIndex;
use elara_base::trace::{Event, Fact, InterventionResult};
use elara_simulation::world::fault::{
    ConcreteFault, Intervention, MachineFault, MessageFault, ScheduledFault, Target,
};

use crate::shrink::{Shrinker, edit};

/// Narrows the aimed faults of the best scenario, as far as it then still fails.
pub(super) fn narrow_faults(shrinker: &mut Shrinker<'_>) {
    if !shrinker.best().faults.iter().any(|scheduled| scheduled.fault.is_aimed()) {
        return;
    }
    let Some(run) = shrinker.runner.run_with_trace(&shrinker.best) else { return };
    let index = TraceIndex::new(&run.recording.trace);

    let mut narrowed = Vec::new();
    for span in run.overview.scheduled_faults() {
        if span.fault.is_aimed()
            && !span.has_missed()
            && let Some(hit) = index.hit_by(span.index)
            && let Some((at, fault)) =
                aimed_at(hit, &span.fault, &index, run.overview.cluster.size())
        {
            let position = span.index as usize;
            let at = run.overview.scenario_time(at);
            let old = &shrinker.best().faults[position];
            narrowed.push((position, ScheduledFault { at, fault, trigger: None, ..old.clone() }));
        }
    }

    let edits = narrowed.into_iter().map(|(position, scheduled)| {
        edit(move |scenario| scenario.faults[position] = scheduled.clone())
    });
    shrinker.apply_all(edits.collect());
}

/// The narrowest fault like `fault` that hits this event, and its start. `None` if the event is a
/// message of a client, which a fault cannot name. The cluster has `nodes` nodes.
fn aimed_at(
    hit: &Event,
    fault: &ConcreteFault,
    index: &TraceIndex<'_>,
    nodes: usize,
) -> Option<(Instant, ConcreteFault)> {
    if let Fact::Intervened(InterventionResult::Cancelled { request, nth }) = hit.fact {
        // A handler that is dropped at once is not at a chance of its own, so the trigger stays.
        if nth == 0 {
            return None;
        }
        let arrival =
            *index.arrivals(request).iter().rfind(|arrival| arrival.number < hit.number)?;
        let is_alike =
            |event: &&Event| matches!(event.fact, Fact::Requested(_)) && event.node == hit.node;
        let (at, _) = start_before(arrival, index.before(arrival.number).iter().filter(is_alike));
        let cancel = MachineFault::Kernel(Intervention::Cancel(nth));
        return Some((at, cancel.on(Target::Node(hit.node?))));
    }

    let (ConcreteFault::Message(fault), Fact::Sent { from, to, kind, .. }) = (fault, &hit.fact)
    else {
        return None;
    };
    if from.0.max(to.0) as usize >= nodes {
        return None;
    }

    let is_alike = |event: &&Event| match &event.fact {
        Fact::Sent { from: sender, to: receiver, kind: other, .. } => {
            (sender, receiver, other) == (from, to, kind)
        }
        _ => false,
    };
    let (at, nth) = start_before(hit, index.before(hit.number).iter().filter(is_alike));

    let from = Target::Node(NodeId(from.0));
    let to = Target::Node(NodeId(to.0));
    let kind = Some((*kind).to_owned());
    Some((at, ConcreteFault::Message(MessageFault { from, to, kind, nth, ..*fault })))
}

/// The time halfway between `hit` and the last of the similar events before it, so that either may
/// move a little. Also the number of `hit` among the similar events from then on, which is 1 unless
/// some have its time.
fn start_before<'a>(
    hit: &Event,
    earlier: impl DoubleEndedIterator<Item = &'a Event>,
) -> (Instant, u64) {
    let mut previous = Instant::ZERO;
    let mut nth = 1;
    for event in earlier.rev() {
        if event.at < hit.at {
            previous = event.at;
            break;
        }
        nth += 1;
    }
    (previous + hit.at.since(previous) / 2, nth)
}
