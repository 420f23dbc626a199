//! The frames of an animation, and its time.
//!
//! Each change of a panel gets a frame; in a long run, each n-th change. The time between two
//! frames grows with the fourth root of the virtual time between them: a millisecond plays for a
//! third of a second, and a wait of ten seconds for three. The animation rests on each caption.

use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::nanos;
use elara_run::report::{Claim, Event, RunVerdict};
use serde::Serialize;

use crate::animation::flights::Traffic;
use crate::animation::narration::Narration;
use crate::animation::{Caption, Painter, Script, consequence};

/// The number of frames that changes get, at most.
const CHANGES_MAX: usize = 240;
/// The number of replays of a log that the animation rests on, at most.
const REPLAYS_MAX: usize = 10;
/// The frames of the replay of a log.
const REPLAY_FRAMES: usize = 4;
/// The length of the animation without its rests, at most, and the length of each kind of rest.
const LENGTH_MAX_MS: u64 = 16_000;
const CAPTION_MS: u64 = 1_100;
const REPLAY_MS: u64 = 130;
/// A lesson also rests this long for each letter of a caption: 240 words a minute.
const LETTER_MS: u64 = 42;
/// The animation begins this long before the first operation, fault or caption.
const LEAD_IN_NS: u64 = 2_000_000;

/// A moment of the run at which the panels are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct AnimationFrame {
    /// The time of the animation, in milliseconds.
    pub ms: u32,
    /// The time of the run, in nanoseconds.
    pub ns: u64,
    /// The number of events that have happened.
    #[serde(skip)]
    pub events: usize,
}

/// A moment of the run: the number of events that have happened, and the time.
pub(super) type Moment = (usize, u64);

/// A [`Caption`] before the frames are chosen.
#[derive(Clone)]
pub(super) struct TimedCaption {
    pub moment: Moment,
    pub text: String,
    pub is_wrong: bool,
}

/// The moment at which all events of this time have happened.
pub(super) fn moment(trace: &[Event], ns: u64) -> Moment {
    (trace.partition_point(|event| event.at.as_nanos() <= ns), ns)
}

/// Chooses the frames, and puts the captions on them.
pub(super) fn plan(
    script: &Script<'_>,
    mut painters: Vec<Box<dyn Painter + '_>>,
    traffic: &Traffic,
    narration: Narration,
) -> (Vec<AnimationFrame>, Vec<Caption>) {
    let (trace, scene) = (script.trace(), script.scene);
    let sentences = narration.captions;
    let actions: Vec<u64> =
        script.run.overview.branches.iter().map(|branch| branch.start.as_nanos()).collect();
    let operation = script.words.index().operations().first().map(|call| call.begin.at.as_nanos());
    let starts = scene.faults.iter().map(|fault| fault.from_ns).chain(operation);
    let first = starts.chain(sentences.iter().map(|sentence| sentence.moment.1)).min().unwrap_or(0);
    let begin =
        script.lesson().map_or(first.saturating_sub(LEAD_IN_NS), |lesson| nanos(lesson.from));
    let begin = actions.iter().copied().fold(begin, u64::min);
    let mut changes: Vec<u64> = Vec::new();
    for event in &trace[..narration.end.map_or(trace.len(), |(events, _)| events)] {
        let is_change =
            painters.iter_mut().fold(false, |any, painter| painter.observe(event) | any);
        if (is_change || traffic.is_hop(event)) && event.at.as_nanos() >= begin {
            changes.push(event.at.as_nanos());
        }
    }
    changes.dedup();
    // The animation ends when all harm is done. The answers after it prove nothing.
    let harm = script.harms.values().map(|(_, since)| *since).max();
    let steps = scene
        .explanation
        .iter()
        .flat_map(|step| &step.events)
        .filter_map(|number| script.words.index().event(*number));
    let steps = steps
        .map(|event| event.at.as_nanos())
        .chain(sentences.last().map(|sentence| sentence.moment.1));
    // Replicas that differ become a violation only at a deadline, after all steps.
    let deadline = (scene.checker == "convergence").then_some(scene.focus_ns);
    let end = steps.chain(deadline).chain(harm.or(changes.last().copied())).fold(begin, u64::max);
    let last = narration.end.unwrap_or_else(|| moment(trace, end));
    let end = last.1;
    changes.retain(|at| *at < end);
    let faults = scene
        .faults
        .iter()
        .take(CHANGES_MAX)
        .flat_map(|span| [span.from_ns, span.to_ns])
        .filter(|at| (begin..end).contains(at));
    let parts = changes.chunk_by(|one, next| part(&actions, *one) == part(&actions, *next));
    let sample =
        parts.flat_map(|part| part.iter().copied().step_by(part.len().div_ceil(CHANGES_MAX)));
    // Each moment, with the rest after it.
    let mut rests: SortedMap<Moment, u64> = sample
        .chain(faults)
        .chain([begin, end])
        .chain(actions.iter().copied())
        .map(|ns| (moment(trace, ns).min(last), 0))
        .collect();
    if painters.iter().any(|painter| painter.format().0 == "logs") {
        rests.extend(
            replays(script)
                .into_iter()
                .filter(|moment| begin <= moment.1 && *moment <= last)
                .map(|moment| (moment, REPLAY_MS)),
        );
    }
    let letter_ms = if narration.end.is_some() { LETTER_MS } else { 0 };
    rests.extend(
        sentences
            .iter()
            .map(|sentence| (sentence.moment, CAPTION_MS + letter_ms * sentence.text.len() as u64)),
    );
    let frames = timed(&rests, &actions);
    let captions = sentences.into_iter().map(|TimedCaption { moment, text, is_wrong }| Caption {
        frame: frames.partition_point(|frame| (frame.events, frame.ns) < moment),
        text,
        is_wrong,
        sets_scene: false,
    });
    let mut captions: Vec<Caption> = captions.collect();
    if !narration.has_conclusion {
        let verdict = verdict(script, frames.len() - 1);
        captions.retain(|caption| caption.text != verdict.text);
        captions.push(verdict);
    }
    (frames, captions)
}

/// The number of actions up to a time. Each part of an animation between two actions has its own
/// limits of frames and length, so that a later action does not speed it up.
fn part(actions: &[u64], ns: u64) -> usize {
    actions.partition_point(|action| *action <= ns)
}

fn verdict(script: &Script<'_>, frame: usize) -> Caption {
    let verdict = match (script.run.verdict, &*script.scene.violation) {
        (RunVerdict::Ok, _) if script.first_action().is_some() => {
            match script.run.overview.answer_within {
                Some(_) => {
                    "Once any faults are healed, all checks pass. After an action, latency \
                    is not checked"
                }
                None => "Once any faults are healed, all checks pass",
            }
        }
        (RunVerdict::Ok, _) => "All checks passed",
        (RunVerdict::Unknown, _) => "The verdict is unknown",
        (RunVerdict::Violation, "") => "A check fails",
        (RunVerdict::Violation, violation) => violation,
    };
    let is_wrong = script.run.verdict == RunVerdict::Violation;

    let mut sentences = if is_wrong { Vec::new() } else { consequence::sentences(script) };
    sentences.push(verdict.to_owned());
    Caption { frame, text: sentences.join(". "), is_wrong, sets_scene: false }
}

/// Moments within the first replays of logs after restarts. A replay takes almost no virtual time,
/// so it would have no frame.
fn replays(script: &Script<'_>) -> Vec<Moment> {
    let (mut moments, mut claims, mut count) = (Vec::new(), SortedMap::<_, Vec<Moment>>::new(), 0);
    for (position, event) in
        script.trace().iter().enumerate().filter(|(_, event)| event.group == script.group)
    {
        let Some((node, claim)) = event.claim() else { continue };
        let here = (position + 1, event.at.as_nanos());
        match claim {
            Claim::Recovering if script.words.index().follows_restart(event) => {
                _ = claims.insert(node, vec![here]);
            }
            Claim::Append { .. } => {
                claims.get_mut(&node).into_iter().for_each(|all| all.push(here));
            }
            Claim::Recovered { .. } if count < REPLAYS_MAX => {
                let Some(all) = claims.remove(&node) else { continue };
                moments
                    .extend(all.iter().step_by(all.len().div_ceil(REPLAY_FRAMES)).chain([&here]));
                count += 1;
            }
            _ => {}
        }
    }
    moments
}

/// Gives each moment its time in the animation. A moment with a rest has two frames, and so has the
/// last one.
fn timed(rests: &SortedMap<Moment, u64>, actions: &[u64]) -> Vec<AnimationFrame> {
    let times: Vec<u64> = rests.keys().map(|(_, ns)| *ns).collect();
    let gaps: Vec<u64> =
        times.windows(2).map(|pair| 10 * (pair[1] - pair[0]).isqrt().isqrt()).collect();
    let mut lengths = vec![0; actions.len() + 1];
    for (ns, gap) in times.iter().zip(&gaps) {
        lengths[part(actions, *ns)] += gap;
    }
    let (mut frames, mut ms) = (Vec::new(), 0);
    for (number, (&(events, ns), &rest)) in rests.iter().enumerate() {
        frames.push(AnimationFrame { ms: ms as u32, ns, events });
        let gap = gaps.get(number);
        if rest > 0 || gap.is_none() {
            ms += rest.max(1);
            frames.push(AnimationFrame { ms: ms as u32, ns, events });
        }
        let length = LENGTH_MAX_MS.max(lengths[part(actions, ns)]);
        ms += gap.map_or(0, |gap| (gap * LENGTH_MAX_MS / length).max(1));
    }
    assert!(frames.is_sorted_by(|one, next| one.ms < next.ms), "the time of an animation advances");
    assert!(frames.is_sorted_by_key(|frame| frame.ns), "an animation follows its run");
    frames
}

/// The time of the animation at which the run has reached this time.
pub(super) fn ms(frames: &[AnimationFrame], ns: u64) -> u32 {
    let next = frames.partition_point(|frame| frame.ns < ns);
    match (next.checked_sub(1).map(|before| frames[before]), frames.get(next)) {
        (Some(before), Some(next)) => {
            before.ms
                + super::scaled(ns - before.ns, next.ns - before.ns, (next.ms - before.ms) as i32)
                    as u32
        }
        (before, next) => before.or(next.copied()).map_or(0, |frame| frame.ms),
    }
}
