//! Chooses the captions of an animation: those of a lesson, of an explanation, or else the run's
//! notable events.
//!
//! After an action in the playground, the past keeps its captions, and notable events follow them.
//!
//! A `Moment` is a pair: the number of events that have happened, and the time in nanoseconds.

use std::ops::Range;

use elara_base::book::StateView;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_run::report::RunVerdict;

use crate::animation::pace::{Moment, TimedCaption, moment};
use crate::animation::{Script, consequence};
use crate::narrative::{self, Topic};

/// The topics of an animation without an explanation, and those after an action.
const MAIN_TOPICS: &[Topic] = &[Topic::Faults, Topic::FaultResults, Topic::Leaders];
const ACTION_TOPICS: &[Topic] = &[
    Topic::Faults,
    Topic::FaultResults,
    Topic::Leaders,
    Topic::Elections,
    Topic::Members,
    Topic::Replays,
    Topic::CatchUps,
    Topic::Clients,
];

/// Each topic has its own limit of captions, so that busy clients do not crowd out an election.
const TOPIC_CAPTIONS_MAX: usize = 6;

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
}

impl Narration {
    /// Chooses the captions. `lesson` has the steps of the lesson that fit the run, if there are
    /// any.
    pub fn of(script: &Script<'_>, mut lesson: Vec<TimedCaption>) -> Self {
        if let Some(action) = script.first_action() {
            let mut past = if script.lesson().is_some() { lesson } else { automatic(script) };
            past.retain(|caption| caption.moment.1 < action.as_nanos());
            return Self::of_branch(script, past, action.as_nanos());
        }

        let Some(last) = lesson.last_mut() else {
            return Self { captions: automatic(script), end: None, has_conclusion: false };
        };
        last.is_wrong = script.run.verdict == RunVerdict::Violation;
        Self { end: Some(last.moment), captions: lesson, has_conclusion: true }
    }

    /// Adds captions for the time from the first action in the playground, `action_ns`, to the
    /// `captions` before it. A *branch* is the period from an action to the next or to recovery.
    fn of_branch(script: &Script<'_>, mut captions: Vec<TimedCaption>, action_ns: u64) -> Self {
        let mut end = action_ns;
        for branch in &script.run.overview.branches {
            let span = branch.start.as_nanos()..branch.end.as_nanos();
            captions.extend(notable(script, span.clone(), ACTION_TOPICS));
            let last = captions.last().map_or(span.start, |last| last.moment.1.max(span.start));
            end = (last + LEAD_OUT_NS).min(span.end.saturating_sub(1));
        }

        // The last caption is about the user's request, so the animation waits for its end.
        if let Some(request) = consequence::request(script)
            && let Some(branch) = script.run.overview.branches.last()
        {
            let answer = request.ended().map_or(Instant::MAX, |end| end.at);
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
        Self { captions, end: Some(moment(script.trace(), end)), has_conclusion: false }
    }
}

/// The steps of the explanation, or else the first faults and elections.
fn automatic(script: &Script<'_>) -> Vec<TimedCaption> {
    if script.scene.explanation.is_empty() {
        notable(script, 0..u64::MAX, MAIN_TOPICS)
    } else {
        explanation(script)
    }
}

/// The first notable events on each of these topics in a span of the run, in nanoseconds.
fn notable(script: &Script<'_>, span: Range<u64>, topics: &[Topic]) -> Vec<TimedCaption> {
    let views = script.lesson().map_or(&script.scene.views, |lesson| &lesson.views);
    let shows_owners = views.contains(&StateView::Owners);
    let is_wanted = |at: Instant, topic| span.contains(&at.as_nanos()) && topics.contains(&topic);

    let mut captions: Vec<TimedCaption> = Vec::new();
    let mut counts = SortedMap::new();
    for event in narrative::events_with_trace(script.run, &script.words, shows_owners, is_wanted) {
        let at_ns = event.at.as_nanos();
        // A fault and its results share one limit.
        let topic = if event.topic == Topic::FaultResults { Topic::Faults } else { event.topic };
        let count = counts.entry(topic).or_insert(0);
        if *count == TOPIC_CAPTIONS_MAX {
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
