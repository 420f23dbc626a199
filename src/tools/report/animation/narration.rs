//! Chooses the captions of an animation: those of a lesson, of an explanation, or else the run's
//! notable events.
//!
//! After an action in the playground, the past keeps its captions, and notable events follow them.
//!
//! A `Moment` is a pair: the number of events that have happened, and the time in nanoseconds.

use std::ops::Range;

use elara_base::book::StateView;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::{Instant, nanos};
use elara_run::report::RunVerdict;

use crate::animation::pace::{Moment, TimedCaption, moment};
use crate::animation::{Script, consequence};
use crate::narrative::{self, Topic};

/// The topics of an animation without an explanation, and those of a lesson or after an action.
const MAIN_TOPICS: &[Topic] =
    &[Topic::Faults, Topic::FaultResults, Topic::Leaders, Topic::Views, Topic::Owners];
const ALL_TOPICS: &[Topic] = &[
    Topic::Faults,
    Topic::FaultResults,
    Topic::Leaders,
    Topic::Views,
    Topic::Owners,
    Topic::Elections,
    Topic::Members,
    Topic::Replays,
    Topic::CatchUps,
    Topic::Clients,
    Topic::Requests,
];

/// After an action, the animation goes on for this long after its last caption.
const LEAD_OUT_NS: u64 = 500_000_000;

pub(super) struct Narration {
    /// The captions, in order.
    pub captions: Vec<TimedCaption>,
    /// The end of the animation, if its captions decide that. Otherwise the changes of its panels
    /// do.
    pub end: Option<Moment>,
    /// Whether the last caption says how the run has ended, as that of a lesson does.
    pub has_conclusion: bool,
    /// Whether an action has come before the last step of a lesson.
    pub is_lesson_cancelled: bool,
}

impl Narration {
    /// Chooses the captions. `lesson` has the steps of the lesson that fit the run, if there are
    /// any.
    pub fn of(script: &Script<'_>, mut lesson: Vec<TimedCaption>) -> Self {
        if let Some(action) = script.first_action() {
            // Without written steps, it is not known when the lesson would have ended.
            let is_over = !lesson.is_empty() && lesson.len() == script.written_steps().len();
            let is_lesson_cancelled = script.lesson().is_some() && !is_over;

            let mut past =
                if script.written_steps().is_empty() { automatic(script) } else { lesson };
            past.retain(|caption| caption.moment.1 < action.as_nanos());
            let (captions, end) = Self::of_branch(script, past, action.as_nanos());
            return Self { captions, end: Some(end), has_conclusion: false, is_lesson_cancelled };
        }

        let Some(last) = lesson.last_mut() else {
            return Self {
                captions: automatic(script),
                end: None,
                has_conclusion: false,
                is_lesson_cancelled: false,
            };
        };
        last.is_wrong = script.run.verdict == RunVerdict::Violation;
        Self {
            end: Some(last.moment),
            captions: lesson,
            has_conclusion: true,
            is_lesson_cancelled: false,
        }
    }

    /// Adds captions for the time from the first action in the playground, `action_ns`, to the
    /// `captions` before it. A *branch* is the period from an action to the next or to recovery.
    /// Also returns the end of the animation.
    fn of_branch(
        script: &Script<'_>,
        mut captions: Vec<TimedCaption>,
        action_ns: u64,
    ) -> (Vec<TimedCaption>, Moment) {
        let mut end = action_ns;
        for branch in &script.run.overview.branches {
            let span = branch.start.as_nanos()..branch.end.as_nanos();
            captions.extend(notable(script, span.clone(), ALL_TOPICS));
            let last = captions.last().map_or(span.start, |last| last.moment.1.max(span.start));
            end = (last + LEAD_OUT_NS).min(span.end.saturating_sub(1));
        }

        // The last caption is about the user's request, so the animation waits for its end.
        if let Some(request) = consequence::request(script)
            && let Some(branch) = script.run.overview.branches.last()
        {
            let answer = request.operation.ended().map_or(Instant::MAX, |end| end.at);
            end = end.max(answer.as_nanos().min(branch.end.as_nanos().saturating_sub(1)));
        }

        // Some harm shows only when the recovery phase has healed the faults.
        let mut mistakes = explanation(script);
        mistakes.retain(|step| step.is_wrong && step.moment.1 >= action_ns);
        let harms = script.harms.values().map(|(_, since)| *since);
        let last_harm = mistakes.iter().map(|step| step.moment.1).chain(harms).max();
        if let Some(harm) = last_harm
            && script.run.verdict == RunVerdict::Violation
        {
            captions.extend(notable(script, end + 1..harm + 1, MAIN_TOPICS));
            captions.extend(mistakes);
            captions.sort_by_key(|caption| caption.moment);
            end = end.max(harm);
        }
        (captions, moment(script.trace(), end))
    }
}

/// The steps of the explanation, or else the first faults and elections. The reader of a lesson
/// steps from caption to caption, so a lesson has all topics until its recovery phase.
fn automatic(script: &Script<'_>) -> Vec<TimedCaption> {
    // In a comparison, the run that passes has only the counterparts of the other run's steps.
    let is_explained = script.lesson().is_none() || script.run.verdict == RunVerdict::Violation;
    if is_explained && !script.scene.explanation.is_empty() {
        return explanation(script);
    }
    let Some(lesson) = script.lesson() else { return notable(script, 0..u64::MAX, MAIN_TOPICS) };

    let recovery = script.run.overview.health.recovery_since().unwrap_or(Instant::MAX).as_nanos();
    let mut captions = notable(script, nanos(lesson.from)..recovery, ALL_TOPICS);
    captions.extend(notable(script, recovery..u64::MAX, MAIN_TOPICS));
    captions
}

/// Each topic has its own limit of captions, so that busy clients do not crowd out an election.
const fn captions_max(topic: Topic) -> usize {
    match topic {
        // The user waits for each of them.
        Topic::Requests => usize::MAX,
        // An operation has two captions.
        Topic::Clients => 12,
        _ => 6,
    }
}

/// The first notable events on each of these topics in a span of the run, in nanoseconds.
fn notable(script: &Script<'_>, span: Range<u64>, topics: &[Topic]) -> Vec<TimedCaption> {
    let views = script.lesson().map_or(&script.scene.views, |lesson| &lesson.views);
    let is_shown = |topic| match topic {
        Topic::Owners => views.contains(&StateView::Owners),
        Topic::Views => script.shows_named_leaders(),
        _ => true,
    };
    let is_wanted = |at: Instant, topic| {
        span.contains(&at.as_nanos()) && topics.contains(&topic) && is_shown(topic)
    };

    let mut captions: Vec<TimedCaption> = Vec::new();
    let mut counts = SortedMap::new();
    for event in narrative::events_with_trace(script.run, &script.words, is_wanted) {
        let at_ns = event.at.as_nanos();
        // A fault and its results share one limit, and so do all kinds of leaders.
        let topic = match event.topic {
            Topic::FaultResults => Topic::Faults,
            Topic::Views | Topic::Owners => Topic::Leaders,
            topic => topic,
        };
        let count = counts.entry(topic).or_insert(0);
        if *count == captions_max(topic) {
            continue;
        }

        // Some captions must show the state right after their event, without the later events of
        // the same instant.
        let moment = match event.cut_after {
            Some(number) => (script.words.index().before(number).len() + 1, at_ns),
            None => moment(script.trace(), at_ns),
        };
        if !captions.iter().any(|other| other.moment == moment && other.text == event.text) {
            *count += 1;
            captions.push(TimedCaption { moment, text: event.text, is_wrong: false });
        }
    }

    captions.sort_by_key(|caption| caption.moment);
    captions
}

fn explanation(script: &Script<'_>) -> Vec<TimedCaption> {
    let steps = script.scene.explanation.iter().map(|step| TimedCaption {
        moment: moment(script.trace(), step.at_ns),
        text: step.text.clone(),
        is_wrong: step.is_wrong,
    });
    let mut steps: Vec<TimedCaption> = steps.collect();
    steps.sort_by_key(|step| step.moment);
    steps
}
