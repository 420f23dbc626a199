//! The frames of an animation, and its time.
//!
//! Each change of a panel gets a frame; in a long run, each n-th change. The time between two
//! frames grows with the fourth root of the virtual time between them: a millisecond plays for a
//! third of a second, and a wait of ten seconds for three. The animation pauses on each caption.
//!
//! An *action* is a click in the playground. The actions divide an animation into *sections*.

use elara_base::claim::Claim;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::nanos;
use elara_base::trace::Event;
use elara_run::report::RunVerdict;
use serde::Serialize;

use crate::animation::flights::Traffic;
use crate::animation::narration::Narration;
use crate::animation::{Caption, Painter, Script, consequence};

/// The number of frames that changes get, at most.
const CHANGES_MAX: usize = 240;
/// The number of replays of a log that the animation pauses on, at most.
const REPLAYS_MAX: usize = 10;
/// The frames of the replay of a log.
const REPLAY_FRAMES: usize = 4;
/// The length of a section without its pauses, at most, and the length of each kind of pause.
const LENGTH_MAX_MS: u64 = 16_000;
const CAPTION_MS: u64 = 1_100;
const REPLAY_MS: u64 = 130;
/// In a lesson, or with an action, each letter of a caption adds this pause: 240 words a minute.
const LETTER_MS: u64 = 42;
/// The animation begins this long before the first operation, fault or caption.
const LEAD_IN_NS: u64 = 2_000_000;

/// Without this sentence, a reader could conclude that the checks pass in spite of those faults.
const CANCELLED: &str = "Your action cancelled the rest of the lesson, including any later fault";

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

/// Chooses the frames, and puts the captions on them. The `painters` only report when their panels
/// change.
pub(super) fn plan(
    script: &Script<'_>,
    mut painters: Vec<Box<dyn Painter + '_>>,
    traffic: &Traffic,
    narration: Narration,
) -> (Vec<AnimationFrame>, Vec<Caption>) {
    let trace = script.trace();
    let timed_captions = narration.captions;
    let actions: Vec<u64> =
        script.run.overview.branches.iter().map(|branch| branch.start.as_nanos()).collect();
    let begin = actions.iter().copied().fold(begin_ns(script, &timed_captions), u64::min);

    // The times at which a panel changes. Every painter must observe every event.
    let mut changes: Vec<u64> = Vec::new();
    for event in &trace[..narration.end.map_or(trace.len(), |(events, _)| events)] {
        let mut is_change = false;
        for painter in &mut painters {
            is_change |= painter.observe(event);
        }
        if (is_change || traffic.is_hop(event)) && event.at.as_nanos() >= begin {
            changes.push(event.at.as_nanos());
        }
    }
    changes.dedup();

    let last_moment = narration.end.unwrap_or_else(|| {
        let end = end_ns(script, &timed_captions, changes.last().copied());
        moment(trace, end.max(begin))
    });
    let (_, end) = last_moment;
    changes.retain(|at| *at < end);

    // Each moment that gets a frame, with the pause after it.
    let faults = script
        .scene
        .faults
        .iter()
        .take(CHANGES_MAX)
        .flat_map(|span| [span.from_ns, span.to_ns])
        .filter(|at| (begin..end).contains(at));
    let sections = changes
        .chunk_by(|one, next| section_index(&actions, *one) == section_index(&actions, *next));
    let sample =
        sections.flat_map(|times| times.iter().copied().step_by(times.len().div_ceil(CHANGES_MAX)));
    let mut pauses: SortedMap<Moment, u64> = sample
        .chain(faults)
        .chain([begin, end])
        .chain(actions.iter().copied())
        .map(|ns| (moment(trace, ns).min(last_moment), 0))
        .collect();

    if painters.iter().any(|painter| painter.header().name == "logs") {
        for replay @ (_, ns) in replays(script) {
            if begin <= ns && replay <= last_moment {
                pauses.insert(replay, REPLAY_MS);
            }
        }
    }
    let letter_ms = if narration.end.is_some() { LETTER_MS } else { 0 };
    for caption in &timed_captions {
        pauses.insert(caption.moment, CAPTION_MS + letter_ms * caption.text.len() as u64);
    }

    let frames = timed_frames(&pauses, &actions);
    let captions =
        timed_captions.into_iter().map(|TimedCaption { moment, text, is_wrong }| Caption {
            frame: frames.partition_point(|frame| (frame.events, frame.ns) < moment),
            text,
            is_wrong,
            sets_scene: false,
        });
    let mut captions: Vec<Caption> = captions.collect();
    if !narration.has_conclusion {
        let verdict =
            verdict(script, frames.len() - 1, narration.is_lesson_cancelled.then_some(CANCELLED));
        captions.retain(|caption| caption.text != verdict.text);
        captions.push(verdict);
    }
    (frames, captions)
}

/// The start of the lesson, or else a time just before the first fault, operation or caption.
fn begin_ns(script: &Script<'_>, captions: &[TimedCaption]) -> u64 {
    if let Some(lesson) = script.lesson() {
        return nanos(lesson.from);
    }

    let faults = script.scene.faults.iter().map(|fault| fault.from_ns);
    let operation = script.words.index().operations().first().map(|call| call.begin.at.as_nanos());
    let captions = captions.iter().map(|&TimedCaption { moment: (_, ns), .. }| ns);
    let first = faults.chain(operation).chain(captions).min().unwrap_or(0);
    first.saturating_sub(LEAD_IN_NS)
}

/// The end of an animation whose captions do not decide it.
fn end_ns(script: &Script<'_>, captions: &[TimedCaption], last_change: Option<u64>) -> u64 {
    let scene = script.scene;
    let step_events = scene.explanation.iter().flat_map(|step| &step.events);
    let steps = step_events
        .filter_map(|number| script.words.index().event(*number))
        .map(|event| event.at.as_nanos());
    let last_caption = captions.last().map(|&TimedCaption { moment: (_, ns), .. }| ns);

    // Replicas that differ become a violation only at a deadline, after all steps.
    let deadline = (scene.checker == "convergence").then_some(scene.focus_ns);
    // The animation ends when all harm is done. The answers after it prove nothing.
    let last_harm = script.harms.values().map(|(_, since)| *since).max();

    steps.chain(last_caption).chain(deadline).chain(last_harm.or(last_change)).max().unwrap_or(0)
}

/// The number of actions up to a time. The sections between actions have separate limits of frames
/// and length, so that a later action does not speed up an earlier section.
fn section_index(actions: &[u64], ns: u64) -> usize {
    actions.partition_point(|action| *action <= ns)
}

/// The last caption: the verdict. Without a violation, the outcome of the last action and the
/// `caveat` precede it.
fn verdict(script: &Script<'_>, frame: usize, caveat: Option<&str>) -> Caption {
    let verdict = match (script.run.verdict, &*script.scene.violation) {
        (_, "") if script.run.difference.is_some() => "The run is not deterministic",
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

    let mut sentences = Vec::new();
    if !is_wrong {
        sentences.extend(consequence::sentences(script));
        sentences.extend(caveat.map(str::to_owned));
    }
    sentences.push(verdict.to_owned());
    Caption { frame, text: sentences.join(". "), is_wrong, sets_scene: false }
}

/// Moments within the first replays of logs after restarts. A replay takes almost no virtual time,
/// so it would have no frame.
fn replays(script: &Script<'_>) -> Vec<Moment> {
    let mut moments = Vec::new();
    let mut count = 0;
    // The moments so far of each node that is replaying its log.
    let mut in_progress = SortedMap::<_, Vec<Moment>>::new();

    for (position, event) in script.trace().iter().enumerate() {
        if event.group != script.group {
            continue;
        }
        let Some((node, claim)) = event.claim() else { continue };

        let here = (position + 1, event.at.as_nanos());
        match claim {
            Claim::Recovering if script.words.index().follows_restart(event) => {
                in_progress.insert(node, vec![here]);
            }
            Claim::Append { .. } => {
                if let Some(replay) = in_progress.get_mut(&node) {
                    replay.push(here);
                }
            }
            Claim::Recovered { .. } if count < REPLAYS_MAX => {
                let Some(replay) = in_progress.remove(&node) else { continue };
                moments.extend(replay.iter().step_by(replay.len().div_ceil(REPLAY_FRAMES)));
                moments.push(here);
                count += 1;
            }
            _ => {}
        }
    }
    moments
}

/// Gives each moment its time in the animation. A moment with a pause has two frames, and so has
/// the last one.
fn timed_frames(pauses: &SortedMap<Moment, u64>, actions: &[u64]) -> Vec<AnimationFrame> {
    let times: Vec<u64> = pauses.keys().map(|(_, ns)| *ns).collect();
    // The playing time between two moments, in milliseconds: ten times the fourth root of the
    // nanoseconds between them.
    let gaps: Vec<u64> =
        times.windows(2).map(|pair| 10 * (pair[1] - pair[0]).isqrt().isqrt()).collect();

    let mut lengths = vec![0; actions.len() + 1];
    for (ns, gap) in times.iter().zip(&gaps) {
        lengths[section_index(actions, *ns)] += gap;
    }

    let mut frames = Vec::new();
    let mut ms = 0;
    for (number, (&(events, ns), &pause)) in pauses.iter().enumerate() {
        frames.push(AnimationFrame { ms: ms as u32, ns, events });
        let gap = gaps.get(number);
        if pause > 0 || gap.is_none() {
            ms += pause.max(1);
            frames.push(AnimationFrame { ms: ms as u32, ns, events });
        }

        // A section that would be longer than `LENGTH_MAX_MS` plays faster.
        let length = LENGTH_MAX_MS.max(lengths[section_index(actions, ns)]);
        ms += gap.map_or(0, |gap| (gap * LENGTH_MAX_MS / length).max(1));
    }

    assert!(frames.is_sorted_by(|one, next| one.ms < next.ms), "the time of an animation advances");
    assert!(frames.is_sorted_by_key(|frame| frame.ns), "an animation follows its run");
    frames
}

/// The time of the animation at which the run has reached `ns`, interpolated between two frames.
pub(super) fn to_animation_ms(frames: &[AnimationFrame], ns: u64) -> u32 {
    let next = frames.partition_point(|frame| frame.ns < ns);
    match (next.checked_sub(1).map(|before| frames[before]), frames.get(next)) {
        (Some(before), Some(next)) => {
            let gap_ms = (next.ms - before.ms) as i32;
            before.ms + super::scaled(ns - before.ns, next.ns - before.ns, gap_ms) as u32
        }
        (before, next) => before.or(next.copied()).map_or(0, |frame| frame.ms),
    }
}
