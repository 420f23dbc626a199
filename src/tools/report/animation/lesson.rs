//! Ties a [`Lesson`] to a run: each caption to its events, and each label to what it names.
//!
//! A lesson is a scenario's hand-written commentary on its run. Each of its captions has patterns
//! for the events that it is about.

use std::cell::RefCell;

use elara_base::book::lesson::{EventPattern, LabelRules, Lesson};
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact};
use regex_lite::Regex;

use crate::animation::Script;
use crate::animation::pace::{Moment, TimedCaption};
use crate::trace::Record;

/// Compiled [`LabelRules`].
pub(super) struct Labels {
    rules: Vec<(Regex, String)>,
    /// The results so far. Most texts recur in frame after frame, and matching them is slow.
    cache: RefCell<SortedMap<String, Option<String>>>,
}

impl Labels {
    pub fn new(rules: &LabelRules) -> Self {
        let compile = |pattern: &str| Regex::new(pattern).expect("the scenario has checked it");
        let rules = rules.iter().map(|(pattern, label)| (compile(pattern), label.clone()));
        Self { rules: rules.collect(), cache: RefCell::default() }
    }

    /// Whether a rule labels the text, or hides it.
    pub fn has_rule_for(&self, text: &str) -> bool {
        self.apply_first_rule(text).is_some()
    }

    /// The label of a text; `None` if it is not to be drawn.
    pub fn of(&self, text: &str) -> Option<String> {
        self.apply_first_rule(text).filter(|label| !label.is_empty())
    }

    /// The label that the first matching rule gives to the text. An empty label hides the text.
    fn apply_first_rule(&self, text: &str) -> Option<String> {
        if let Some(known) = self.cache.borrow().get(text) {
            return known.clone();
        }

        let label = self.rules.iter().find_map(|(pattern, template)| {
            let mut label = String::new();
            pattern.captures(text)?.expand(template, &mut label);
            Some(label)
        });
        self.cache.borrow_mut().insert(text.to_owned(), label.clone());
        label
    }
}

/// The captions of the lesson for this run, or a sentence about the first one that does not fit it.
pub(super) fn captions(script: &Script<'_>, lesson: &Lesson) -> Result<Vec<TimedCaption>, String> {
    let action = script.first_action().unwrap_or(Instant::MAX);
    let trace = &script.trace()[..script.trace().partition_point(|event| event.at < action)];

    // The number of events that the search has passed: the steps must match in order.
    let mut consumed = 0;
    let mut captions: Vec<TimedCaption> = Vec::new();
    for (number, step) in (1..).zip(script.written_steps()) {
        let earliest = Instant::ZERO + step.after.max(lesson.from);
        consumed = trace.partition_point(|event| event.at < earliest).max(consumed);

        for pattern in &step.events {
            let found = trace[consumed..].iter().position(|event| matches(script, pattern, event));
            let Some(offset) = found else {
                // An action in the playground cuts the lesson short.
                if script.first_action().is_some() {
                    return Ok(captions);
                }
                let fields: serde_json::Value = pattern.iter().cloned().collect();
                return Err(format!(
                    "Step {number} of the lesson does not fit this run: no event has {fields}"
                ));
            };
            consumed += offset + 1;
        }

        // Two steps may be about one handler. The earlier one must not show this step's event yet.
        if let Some(previous) = captions.last_mut() {
            let (events, _) = &mut previous.moment;
            *events = (*events).min(consumed - 1);
        }
        let text = step.caption.trim_end_matches('.').to_owned();
        captions.push(TimedCaption {
            moment: after_effects(trace, consumed),
            text,
            is_wrong: false,
        });
    }
    Ok(captions)
}

/// The moment after `consumed` events and the immediate effects of the last one's handler.
fn after_effects(trace: &[Event], consumed: usize) -> Moment {
    let last = &trace[consumed - 1];
    // The effects of a handler share their cause: the event that has started the handler.
    let first = if last.cause == 0 { last.number } else { last.cause };
    let is_effect = |event: &&Event| {
        let is_input = matches!(event.fact, Fact::Delivered { .. } | Fact::TimerFired { .. });
        event.at == last.at && !is_input && (event.cause == first || event.cause >= last.number)
    };
    (consumed + trace[consumed..].iter().take_while(is_effect).count(), last.at.as_nanos())
}

/// Whether the fields of an event, or else the variables of its node, match a pattern.
fn matches(script: &Script<'_>, pattern: &EventPattern, event: &Event) -> bool {
    let Record(fields) = Record::with_text(event, script.run, &script.words);
    let matches_regex =
        |text: &str, wanted| Regex::new(wanted).is_ok_and(|regex| regex.is_match(text));

    // The variables as the handler of this event has left them.
    let variable = |name: &str| {
        let mut snapshots = script.run.recording.snapshots.iter();
        let own = snapshots.rfind(|snapshot| {
            snapshot.after <= event.number && Some(snapshot.node) == event.node
        })?;
        let (_, items) = own.variables.iter().find(|(variable, _)| *variable == name)?;
        Some(items.iter().map(|item| script.words.resolve(item)).collect::<Vec<_>>().join(", "))
    };

    pattern.iter().all(|(name, wanted)| match fields.iter().find(|(field, _)| field == name) {
        Some((_, value)) => {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if name == "text" { matches_regex(&value, wanted) } else { value == *wanted }
        }
        None => variable(name).is_some_and(|value| matches_regex(&value, wanted)),
    })
}
