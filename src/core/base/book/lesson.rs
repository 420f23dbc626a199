//! A lesson: hand-written captions for the animation of a scenario, and the choice of what it
//! draws.
//!
//! In a scenario, a step has this form, in which all values are strings:
//! `{ "events": [{ "on": "n2", "kind": "stopped" }], "caption": "n2 has crashed." }`. Each entry of
//! `events` matches the next event of the trace that has those fields.

use std::time::Duration;

use crate::book::StateView;

/// Valid regular expressions, each with the label of the texts that it matches, in which `$1`
/// stands for its first group. The first match counts. Only things with a label are drawn.
pub type LabelRules = Vec<(String, String)>;

/// Fields that an event must have in `--trace run.jsonl`. The values of `text` and of a node's
/// variables are regular expressions; all others must be equal.
pub type EventPattern = Vec<(String, String)>;

/// The key `lesson` of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lesson {
    /// Its title. If it is empty, the lesson has the title of its pattern.
    pub title: String,
    /// The time at which the animation begins.
    pub from: Duration,
    /// The views of the state.
    pub views: Vec<StateView>,
    /// The labels of messages, by texts such as `n1 to n2: vote: vote (generation 2)`. Without
    /// any, each message has its type as its label.
    pub messages: LabelRules,
    /// The labels of timers, by texts such as `n1: election`.
    pub timers: LabelRules,
    /// The labels of [variables](crate::node::Node::variables), by texts such as `n1: memtable`.
    /// They also label the files whose records the view of files draws, by `n1: PATH`.
    pub variables: LabelRules,
    /// The steps of the run with all patterns.
    pub with: Vec<LessonStep>,
    /// The steps of the run without the patterns that the scenario turns off.
    pub without: Vec<LessonStep>,
}

/// One idea of a lesson.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LessonStep {
    /// The time from which the step looks for its events.
    pub after: Duration,
    /// The events that make the caption true, in order. The animation rests at the last one.
    pub events: Vec<EventPattern>,
    /// The caption, in whole sentences.
    pub caption: String,
}

impl Lesson {
    /// Drops the captions, for a run that they were not written for. Other messages may matter
    /// there, so the labels of messages are dropped too.
    pub fn drop_captions(&mut self) {
        self.messages.clear();
        self.with.clear();
        self.without.clear();
    }
}
