//! Shrinks a list of steps.
//!
//! ```text
//!   all steps of a node, a client or a kind -> halves, quarters ... single steps
//!       -> a step with its effects -> nodes -> shortcuts -> any range -> any two steps
//!       -> the plainest order -> the lost messages that matter
//! ```
//!
//! A delivery whose message is no longer sent takes an earlier one of its kind, so whole terms can
//! go from the middle of a run. A step that can no longer happen goes too: the next list is always
//! the one that was *played*: the steps that actually happened in the best run.
//!
//! Source: Scott et al. 2016, *Minimizing Faulty Executions of Distributed Systems*.

mod trace;

use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedSet;
use elara_base::trace::Fact;
use elara_run::report::RunReport;
use elara_scenario::Scenario;
use elara_simulation::steps::plan::{Firings, MessageClass, MessageName, PlayedStep, Step};

use crate::shrink::forms::length_of;
pub(super) use crate::shrink::steps::trace::from_trace;
use crate::shrink::{Shrinker, nodes, simplify};

/// The passes that try all pairs of steps are for lists of at most this length.
const SHORT_LIST_MAX: usize = 64;

/// Shrinks a run that is an explicit list of steps: deliveries, timers, requests and restarts.
pub(super) fn run_passes(shrinker: &mut Shrinker<'_>) {
    simplify::remove_randomness(shrinker);
    // With a lower limit, a few steps may do what needed hundreds.
    let shows_messages = shrinker.shows_messages;
    if shows_messages {
        simplify::lower_all_limits(shrinker);
    }
    remove_silent_timers(shrinker);
    remove_classes(shrinker);
    remove_pieces(shrinker);
    simplify::environment(shrinker);

    // The costly passes wait until the cheap ones are done.
    let passes =
        [remove_pieces, remove_classes, remove_nodes, take_shortcuts, remove_ranges_and_pairs];
    loop {
        while passes.iter().any(|pass| pass(shrinker)) {}
        simplify_restarts(shrinker);
        deliver_promptly(shrinker);
        if !remove_pieces(shrinker) {
            break;
        }
    }
    if shows_messages {
        simplify::restore_limits(shrinker);
    }
    name_lost_messages(shrinker);

    let duration = length_of(shrinker.report());
    shrinker.apply(move |scenario| scenario.duration = duration);
    shrinker.apply(simplify::default_loss_rates);
    keep_played_steps(shrinker);
}

/// Whether a run is stepped, and has a violation at this time before its recovery phase. It must
/// stay there, or the recovery phase would take the last steps, and the list would not show them.
pub(super) fn is_among_steps(run: &RunReport, violation_ns: u64) -> bool {
    let recovery = run.overview.health.recovery_since();
    run.overview.played.steps.is_some()
        && recovery.is_none_or(|since| violation_ns <= since.as_nanos())
}

/// The steps that actually happened in the best run, rewritten to survive the removal of others: a
/// request states its operation, and a tick that has sent a message now fires until it sends one.
fn played(shrinker: &Shrinker<'_>) -> Vec<Step> {
    let all = shrinker.report().overview.played.steps.iter().flatten();

    // A tick is a timer that sometimes fires without a message.
    let mut ticks = SortedSet::new();
    for played in all.clone() {
        if let Step::Timer { name, times, .. } = &played.step
            && (!played.has_sent || *times != Firings::ONCE)
        {
            ticks.insert(name);
        }
    }

    let explicit = |played: &PlayedStep| match played.step {
        Step::Request { client, to, .. } => {
            Step::Request { client, to, operation: played.chosen.clone() }
        }
        Step::Timer { node, ref name, .. } if played.has_sent && ticks.contains(&name) => {
            Step::Timer { node, name: name.clone(), times: Firings::UntilSend }
        }
        ref other => other.clone(),
    };
    all.map(explicit).collect()
}

/// Replaces the scenario's steps by those that actually happened, as [`played`] returns them.
fn keep_played_steps(shrinker: &mut Shrinker<'_>) {
    let steps = Some(played(shrinker));
    shrinker.keep_first([Scenario { steps, ..shrinker.best().clone() }]);
}

/// Tries a change at every `stride`-th position, from the end, and keeps each one that still fails.
/// `change` gets the list and a position, and returns the new list, or `None` to skip that
/// position. Returns whether the list has become shorter.
fn try_at_each_position(
    shrinker: &mut Shrinker<'_>,
    stride: usize,
    change: impl Fn(&[Step], usize) -> Option<Vec<Step>> + Sync,
) -> bool {
    let base = Scenario { steps: None, ..shrinker.best().clone() };
    let mut steps = played(shrinker);
    let length = steps.len();

    // The number of positions that are left. Candidate 0 is the last of them.
    let mut count = length.div_ceil(stride);
    let mut best = shrinker.best.clone();
    while let Some(index) = shrinker.first_failing(count, &|_, index| {
        let changed = change(&steps, (count - 1 - index) * stride)?;
        Some(Scenario { steps: Some(changed), ..base.clone() })
    }) {
        // Keep the change only if the played list has not grown. It can grow, because a repeated
        // timer that now sends messages is played as several steps.
        if played(shrinker).len() <= steps.len() {
            best = shrinker.best.clone();
            steps = played(shrinker);
        }
        count = (count - 1 - index).min(steps.len().div_ceil(stride));
    }

    shrinker.best = best;
    steps.len() < length
}

/// Removes at once all timer steps that send no message. Most only count ticks towards a timeout,
/// and the next tick that sends makes up for them, because it repeats until it sends.
fn remove_silent_timers(shrinker: &mut Shrinker<'_>) {
    let all = shrinker.report().overview.played.steps.as_deref().unwrap_or_default();
    let is_silent = |position: usize| {
        matches!(all[position], PlayedStep { step: Step::Timer { .. }, has_sent: false, .. })
    };
    let steps = Some(without(&played(shrinker), is_silent));
    shrinker.keep_first([Scenario { steps, ..shrinker.best().clone() }]);
}

/// A set of steps that a failure may not need at all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StepClass {
    Node(NodeId),
    Restarts,
    Actions,
    Reconfigurations,
    Stalls,
    Copies,
    Client(u32),
    Messages(&'static str),
}

impl StepClass {
    /// The classes to which a step belongs.
    fn of(step: &Step) -> impl Iterator<Item = Self> {
        let class = match *step {
            Step::Deliver(message) if message.is_copy => Some(Self::Copies),
            Step::Deliver(message) => Some(Self::Messages(message.kind)),
            Step::Request { client, .. } | Step::Retry { client, .. } => Some(Self::Client(client)),
            Step::Restart { .. } => Some(Self::Restarts),
            Step::Action { .. } => Some(Self::Actions),
            Step::Reconfigure { .. } => Some(Self::Reconfigurations),
            Step::Stall { .. } | Step::Resume { .. } => Some(Self::Stalls),
            Step::Timer { .. } | Step::Lose(_) | Step::Reconnect(_) | Step::Wait(_) => None,
        };
        class.into_iter().chain(step.node().map(Self::Node))
    }
}

/// Tries the list without each class of steps. Such steps are spread over the whole list, and often
/// depend on each other. Returns whether it has become shorter.
fn remove_classes(shrinker: &mut Shrinker<'_>) -> bool {
    let classes: SortedSet<StepClass> = played(shrinker).iter().flat_map(StepClass::of).collect();

    let mut is_shorter = false;
    for class in classes {
        // With this stride, the change is tried only once.
        is_shorter |= try_at_each_position(shrinker, usize::MAX, |steps, _| {
            let rest = without(steps, |at| StepClass::of(&steps[at]).any(|other| other == class));
            (rest.len() < steps.len()).then_some(rest)
        });
    }
    is_shorter
}

/// Replaces a last step that loses all messages by steps that lose only those which matter.
fn name_lost_messages(shrinker: &mut Shrinker<'_>) {
    let mut steps = played(shrinker);
    if steps.pop() != Some(Step::Lose(None)) || shrinker.runner.must_stop() {
        return;
    }
    let Some(traced) = shrinker.runner.run_with_trace(&shrinker.best) else { return };

    // The last step's events are the losses. Group them by sender, receiver and kind of message.
    let loss = traced.overview.played.steps.iter().flatten().last().expect("it has that step");
    let events = traced.recording.events_from(loss.first_event).iter();
    let groups = events.map_while(|event| match (&event.fact, event.node) {
        (&Fact::Lost { to, kind, .. }, Some(from)) => {
            Some(MessageClass { from, to: NodeId(to.0), kind })
        }
        _ => None,
    });
    let groups: SortedSet<MessageClass> = groups.collect();

    let losses: Vec<Step> = groups.into_iter().map(|group| Step::Lose(Some(group))).collect();
    let store = move |scenario: &mut Scenario, kept| {
        scenario.steps = Some([steps.clone(), kept].concat());
    };
    let mut all = shrinker.best().clone();
    store(&mut all, losses.clone());
    if shrinker.keep_first([all]) {
        shrinker.minimize(&losses, store);
    }
}

/// Removes ever smaller, overlapping pieces of the list, and then each step with its effects.
/// Returns whether the list has become shorter.
fn remove_pieces(shrinker: &mut Shrinker<'_>) -> bool {
    let mut is_shorter = false;
    let mut size = played(shrinker).len();
    while size > 0 {
        is_shorter |= try_at_each_position(shrinker, size.div_ceil(2), |steps, start| {
            Some(without(steps, |position| (start..start + size).contains(&position)))
        });
        size = (size / 2).min(played(shrinker).len());
    }
    is_shorter
        | try_at_each_position(shrinker, 1, |steps, first| Some(without_effects(steps, first)))
}

/// Removes nodes, or else hands their steps to other nodes. Returns whether fewer remain.
fn remove_nodes(shrinker: &mut Shrinker<'_>) -> bool {
    keep_played_steps(shrinker);
    nodes::remove(shrinker)
}

/// Replaces two steps by one. A request and its retry become one request to the right node. A
/// message and its answer become any other message, which may carry the same news, such as a higher
/// term. Returns whether the list has become shorter.
fn take_shortcuts(shrinker: &mut Shrinker<'_>) -> bool {
    let mut is_shorter = try_at_each_position(shrinker, 1, |steps, position| {
        let Step::Retry { client, to } = steps[position] else { return None };
        let is_request_of_client =
            |step: &Step| matches!(step, Step::Request { client: by, .. } if *by == client);
        let first = steps[..position].iter().rposition(is_request_of_client)?;

        let operation = steps[first].operation().cloned();
        Some(replacing(steps, [first, position], Step::Request { client, to, operation }))
    });

    // The candidates for that other message: each sender and kind among the first deliveries.
    let mut sources = SortedSet::new();
    for step in played(shrinker).iter().take(SHORT_LIST_MAX) {
        if let Step::Deliver(message) = step {
            sources.insert((message.from, message.kind));
        }
    }
    for (from, kind) in sources {
        is_shorter |= try_at_each_position(shrinker, 1, |steps, position| {
            let Step::Deliver(answer) = steps[position] else { return None };
            let cause = sender_of(&steps[position])?;
            if answer.to == from || !matches!(steps[cause], Step::Deliver(_)) {
                return None;
            }

            let other = MessageName { from, kind, sent_in: None, skip: 0, ..answer };
            Some(replacing(steps, [cause, position], Step::Deliver(other)))
        });
    }
    is_shorter
}

/// Tries a short list without each range of steps, and without each pair of steps. Returns whether
/// it has become shorter.
fn remove_ranges_and_pairs(shrinker: &mut Shrinker<'_>) -> bool {
    let length = played(shrinker).len();
    if length > SHORT_LIST_MAX {
        return false;
    }

    let mut is_shorter = false;
    for distance in 2..length {
        is_shorter |= try_at_each_position(shrinker, 1, |steps, first| {
            let last = first + distance;
            (last < steps.len()).then(|| without(steps, |at| (first..=last).contains(&at)))
        });
        is_shorter |= try_at_each_position(shrinker, 1, |steps, first| {
            let last = first + distance;
            (last < steps.len()).then(|| without(steps, |at| at == first || at == last))
        });
    }
    is_shorter
}

/// Tries to make each restart plainer: first so that it does not interrupt the previous step, and
/// then so that it is a crash of the process instead of a power failure.
fn simplify_restarts(shrinker: &mut Shrinker<'_>) {
    for keeps_power in [false, true] {
        try_at_each_position(shrinker, 1, |steps, position| {
            let mut plain = steps.to_vec();
            match &mut plain[position] {
                Step::Restart { loses_power, .. } if keeps_power => *loses_power = false,
                Step::Restart { after_disk_waits, .. } => *after_disk_waits = None,
                _ => {}
            }
            (plain != steps).then_some(plain)
        });
    }
}

/// Moves each delivery up to the step that has sent its message. A message that is still late then
/// stands out.
fn deliver_promptly(shrinker: &mut Shrinker<'_>) {
    for late in 0..played(shrinker).len().min(SHORT_LIST_MAX) {
        // Each turn tries only the step at `late`, so that earlier deliveries move first.
        try_at_each_position(shrinker, 1, |steps, position| {
            let next = sender_of(&steps[position])? + 1;
            if position != late || next == late {
                return None;
            }

            let mut order: Vec<usize> = (0..steps.len()).collect();
            order[next..=late].rotate_right(1);
            Some(reordered(steps, &order))
        });
    }
}

/// The position of the step that has sent the message of a delivery.
fn sender_of(step: &Step) -> Option<usize> {
    let Step::Deliver(message) = step else { return None };
    (message.sent_in? as usize).checked_sub(1)
}

/// The steps at the positions in `order`. A delivery refers to the step that sent its message by a
/// number from 1, so those numbers are updated. If that step is gone, the one before it is named.
fn reordered(steps: &[Step], order: &[usize]) -> Vec<Step> {
    // For each old number of a step, the new one.
    let mut numbers = vec![0; steps.len() + 1];
    for (number, position) in (1..).zip(order) {
        numbers[position + 1] = number;
    }
    for old in 1..numbers.len() {
        if numbers[old] == 0 {
            numbers[old] = numbers[old - 1];
        }
    }

    let mut kept: Vec<Step> = order.iter().map(|&position| steps[position].clone()).collect();
    for step in &mut kept {
        if let Step::Deliver(MessageName { sent_in: Some(number), .. }) = step {
            *number = numbers[*number as usize];
        }
    }
    kept
}

/// The list without some positions.
pub(super) fn without(steps: &[Step], mut is_removed: impl FnMut(usize) -> bool) -> Vec<Step> {
    let order: Vec<usize> = (0..steps.len()).filter(|&position| !is_removed(position)).collect();
    reordered(steps, &order)
}

/// The steps with new ids for all nodes, and without those of a node that gets none.
pub(super) fn renamed(steps: &[Step], new_id: impl Fn(NodeId) -> Option<NodeId>) -> Vec<Step> {
    let mut steps = steps.to_vec();
    let is_kept: Vec<bool> = steps.iter_mut().map(|step| rename(step, &new_id)).collect();
    without(&steps, |position| !is_kept[position])
}

/// Gives the nodes of a step their new ids. Returns whether the step still makes sense.
fn rename(step: &mut Step, new_id: impl Fn(NodeId) -> Option<NodeId>) -> bool {
    if let Step::Reconfigure { members, .. } = step {
        members.retain(|member| new_id(*member).is_some());
    }
    for node in step.nodes_mut() {
        let Some(id) = new_id(*node) else { return false };
        *node = id;
    }

    match step {
        Step::Deliver(MessageName { from, to, .. }) | Step::Reconnect([from, to]) => from != to,
        Step::Reconfigure { members, .. } => {
            members.sort_unstable();
            members.dedup();
            !members.is_empty()
        }
        _ => true,
    }
}

/// The list without the first of two steps, and with a new one in place of the second.
fn replacing(steps: &[Step], [first, second]: [usize; 2], new: Step) -> Vec<Step> {
    let mut changed = steps.to_vec();
    changed[second] = new;
    without(&changed, |position| position == first)
}

/// The list without one step, the deliveries of its messages, those of their answers, and so on.
fn without_effects(steps: &[Step], first: usize) -> Vec<Step> {
    let mut is_removed = vec![false; steps.len()];
    is_removed[first] = true;
    for (position, step) in steps.iter().enumerate().skip(first + 1) {
        is_removed[position] = sender_of(step).is_some_and(|sender| is_removed[sender]);
    }
    without(steps, |position| is_removed[position])
}
