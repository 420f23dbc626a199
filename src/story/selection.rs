//! Selects the steps of a story from their drafts, and marks the root cause.

use elara_base::primitives::time::Instant;
use elara_run::report::Fact;

use crate::inquiry::{Draft, Inquiry};
use crate::subject::Subject;
use crate::{SAME_TIME, STEPS_MAX, StepSeverity, StoryStep};

/// Only this many of the latest mistakes are compared with the subject of the violation.
const MISTAKES_COMPARED: usize = 1_000;

pub(super) struct Selection<'a> {
    inquiry: &'a Inquiry<'a>,
    /// The times of the most important steps. Others are selected if they are near them.
    anchors: Vec<Instant>,
    drafts: Vec<Draft<'a>>,
    omitted: usize,
}

impl<'a> Selection<'a> {
    pub fn new(inquiry: &'a Inquiry<'a>) -> Self {
        let anchors = vec![inquiry.end, inquiry.first_broken_at()];
        Self { inquiry, anchors, drafts: Vec::new(), omitted: 0 }
    }

    pub fn anchors(&self) -> impl Iterator<Item = Instant> {
        self.anchors.iter().copied()
    }

    /// Whether a selected step has an event of this one.
    fn covers(&self, step: &StoryStep) -> bool {
        self.drafts.iter().any(|other| shares_event(&other.step, step))
    }

    /// Whether this step is a mistake in a kind of claim in which its node has made a selected mistake already.
    fn repeats_mistake(&self, step: &StoryStep) -> bool {
        let kind = |step: &StoryStep| {
            let event = self.inquiry.index.event(*step.events.first()?)?;
            let (node, claim) = event.claim().filter(|_| step.severity > StepSeverity::None)?;
            Some((node, std::mem::discriminant(claim)))
        };
        kind(step).is_some_and(|own| self.drafts.iter().any(|other| kind(&other.step) == Some(own)))
    }

    /// Adds all of these steps, as anchors for further ones.
    pub fn require(&mut self, drafts: Vec<Draft<'a>>) {
        for draft in drafts {
            if !self.covers(&draft.step) {
                self.anchors.push(draft.step.at);
                self.drafts.push(draft);
            }
        }
    }

    /// Adds the evidence. A nearby step for the same event is better, because it also has the reason.
    pub fn require_proof(&mut self, proof: Vec<Draft<'a>>, nearby: &mut Vec<Draft<'a>>) {
        for fact in proof {
            let better = nearby.iter().position(|other| shares_event(&other.step, &fact.step));
            self.require(vec![better.map_or(fact, |position| nearby.remove(position))]);
        }
    }

    /// Marks the root cause, adds it to the story, and returns it without its words. It is the step that was most wrong, of
    /// those that are not later than the first broken rule. Among equals, it is one about the same request as the violation, or
    /// else the first one about the same entry, or else the last one. If no step was wrong, it is the one that the
    /// checker has `blamed`.
    pub fn mark_root_cause(
        &mut self,
        nearby: &mut Vec<Draft<'a>>,
        notes: &mut Vec<Draft<'a>>,
        blamed: Option<Draft<'a>>,
    ) -> Option<StoryStep> {
        let inquiry = self.inquiry;
        // The step of an operation includes the note that explains its answer.
        notes.retain(|note| {
            !self
                .drafts
                .iter()
                .any(|it| it.step.node.is_none() && shares_event(&it.step, &note.step))
        });
        let is_in_time = |step: &StoryStep| {
            // The mistake in an answer is made when a node sends it.
            let mut last = step.events.iter().max().and_then(|last| inquiry.index.event(*last));
            if let Some((arrival, ..)) =
                last.filter(|it| it.node.is_none()).and_then(|it| inquiry.causing_message(it))
            {
                last = inquiry.index.event(arrival.cause);
            }
            inquiry.violation.is_some()
                && last.map_or(step.at, |it| it.at) <= inquiry.first_broken_at()
        };
        let lists = [&self.drafts, &*nearby, &*notes];
        let all = (0..).zip(lists).flat_map(|(list, drafts)| {
            drafts.iter().enumerate().map(move |(position, draft)| (&draft.step, (list, position)))
        });
        let mut wrong: Vec<_> = all
            .filter(|(step, _)| step.severity > StepSeverity::None && is_in_time(step))
            .collect();
        // If a fault broke an assumption, the nodes could not have known better.
        if inquiry.violation.is_some_and(|violation| violation.excused) {
            wrong.retain(|(step, _)| {
                let first = step.events.first().and_then(|first| inquiry.index.event(*first));
                first.is_some_and(|event| matches!(event.fact, Fact::FaultBegan { .. }))
            });
        }
        wrong.sort_by_key(|(step, (list, _))| (*list == 0, step.at));
        let latest = wrong.into_iter().rev().take(MISTAKES_COMPARED).rev();
        let worst = latest.max_by_key(|(step, _)| {
            let shared = inquiry.subjects.shared_with(inquiry.index, &step.events);
            let is_about_entry = matches!(shared, Some(Subject::Entries(..)));
            let order =
                if is_about_entry { u64::MAX - step.at.as_nanos() } else { step.at.as_nanos() };
            (step.severity, shared.is_some(), !is_about_entry, order)
        });
        let mut draft = match worst {
            Some((_, (list, position))) => [&mut self.drafts, nearby, notes][list].remove(position),
            None => blamed?,
        };
        draft.step.severity = StepSeverity::RootCause;
        let root_cause = draft.step.clone();
        self.drafts.retain(|other| !shares_event(&other.step, &root_cause));
        self.require(vec![draft]);
        Some(root_cause)
    }

    /// Adds the steps that are nearest to the anchors: at most `max`, if there is room for them.
    pub fn add_nearest(&mut self, mut drafts: Vec<Draft<'a>>, max: usize) {
        let distance = |draft: &Draft<'_>| {
            self.anchors.iter().map(|at| at.as_nanos().abs_diff(draft.step.at.as_nanos())).min()
        };
        drafts.sort_by_cached_key(distance);
        let limit = STEPS_MAX.min(self.drafts.len() + max);
        let mut drafts = drafts.into_iter();
        while self.drafts.len() < limit
            && let Some(draft) = drafts.next()
        {
            if self.repeats_mistake(&draft.step) {
                self.omitted += 1;
            } else if !self.covers(&draft.step) {
                self.drafts.push(draft);
            }
        }
        self.omitted += drafts.len();
    }

    /// The selected steps and `more`, in words and in order of time, and the number of those that are left out.
    pub fn finish(self, more: Vec<StoryStep>) -> (Vec<StoryStep>, usize) {
        let mut steps: Vec<StoryStep> =
            self.drafts.into_iter().map(Draft::into_step).chain(more).collect();
        steps.sort_by_key(|step| (step.at, step.events.first().copied().unwrap_or(u64::MAX)));
        (merge_similar(steps, self.inquiry), self.omitted)
    }
}

fn shares_event(one: &StoryStep, other: &StoryStep) -> bool {
    one.events.iter().any(|event| other.has_event(*event))
}

/// Merges the steps of different nodes that did the same at about the same time.
fn merge_similar(steps: Vec<StoryStep>, inquiry: &Inquiry<'_>) -> Vec<StoryStep> {
    let plain_name = |step: &StoryStep| {
        step.node.map(|node| inquiry.words.node(node)).filter(|name| *name == step.subject)
    };
    let mut merged: Vec<StoryStep> = Vec::new();
    for step in steps {
        let is_same = |other: &StoryStep| {
            step.at.since(other.at) < SAME_TIME
                && plain_name(other).is_some_and(|name| name != step.subject)
                && !other.also.contains(&step.subject)
                && (&step.text, &step.contradicted_by) == (&other.text, &other.contradicted_by)
        };
        // A step must not move ahead of an earlier step of its node.
        let can_move = |index: &usize| merged[*index..].iter().all(|other| other.node != step.node);
        match plain_name(&step).zip(merged.iter().position(is_same).filter(can_move)) {
            Some((name, index)) => {
                let first = &mut merged[index];
                first.severity = first.severity.max(step.severity);
                first.also.push(name);
                first.events.extend(step.events);
                first.grounds.extend(step.grounds);
            }
            None => merged.push(step),
        }
    }
    merged
}
