//! The key `lesson`: captions for the animation of a scenario.

use elara_base::book::StateView;
use elara_base::book::lesson::{EventPattern, LabelRules, Lesson, LessonStep};
use elara_base::primitives::time::Instant;
use regex_lite::Regex;
use serde_json::Value;

use crate::codec::{Codec, DURATION, Named, TEXT, TIME, objects, words};
use crate::entries::{read_pairs, write_pairs};
use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonEntry};
use crate::keys::{Keys, Object};
use crate::schema;
use crate::values::{list_of, non_empty_list_of, text};

impl Named for StateView {
    const TYPE_NAME: &'static str = "view";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("keys", Self::Keys),
        ("owners", Self::Owners),
        ("logs", Self::Logs),
        ("beliefs", Self::Beliefs),
        ("files", Self::Files),
        ("clocks", Self::Clocks),
        ("latency", Self::Latency),
    ];
}

const LABELS: Codec<LabelRules> = Codec::new(
    || schema::map(None, &schema::text()),
    |json, _| read_pairs(json, "regular expressions with their labels", read_label),
    |rules, _| write_pairs(rules),
);

const EVENTS: Codec<Vec<EventPattern>> = Codec::new(
    || schema::non_empty_list(&schema::map(None, &schema::text())),
    |json, _| non_empty_list_of(read_event)(json),
    |events, _| events.iter().map(|fields| write_pairs(fields)).collect::<Value>(),
);

pub const BRANCHES: Codec<Vec<Instant>> = Codec::new(
    || schema::list(&(TIME.schema)()),
    |json, context| {
        let mut times = list_of(|json| (TIME.read)(json, context))(json)?;
        times.sort_unstable();
        Ok(times)
    },
    |times, cluster| times.iter().map(|time| (TIME.write)(time, cluster)).collect(),
);

/// Whether the captions of a lesson stay true after this `--set` option. A lesson has captions for
/// the run without a pattern and for the run with it. These two options only switch to the run with
/// it; any other may change the events.
pub fn keeps_captions(change: &str) -> bool {
    ["without=[]", "expect=ok"].contains(&change)
}

fn check_regex(pattern: &str, entry: &JsonEntry) -> Decoded<()> {
    let problem =
        |error| Problem::at_id(entry.id, format!("this is no regular expression: {error}"));
    Regex::new(pattern).map(drop).map_err(problem)
}

/// Reads a label, whose key is the regular expression for the texts that get it.
fn read_label(entry: &JsonEntry) -> Decoded<String> {
    check_regex(&entry.key, entry)?;
    text(&entry.value).map(str::to_owned)
}

/// Reads the fields that an event of the trace must have. The field `text` is a regular expression.
fn read_event(json: &Json) -> Decoded<EventPattern> {
    read_pairs(json, "the fields of an event", |entry: &JsonEntry| {
        let value = text(&entry.value)?;
        if entry.key == "text" {
            check_regex(value, entry)?;
        }
        Ok(value.to_owned())
    })
}

impl Object for Lesson {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the lesson", "Captions for the animation, and the choice of what it draws.");
        keys.key("title", "its title in the playground").omit_default(&mut self.title, TEXT);
        keys.key("from", "the time at which the animation begins")
            .omit_default(&mut self.from, DURATION);
        keys.key("views", "the views of the state").omit_default(&mut self.views, words());
        keys.key("messages", "regular expressions for the messages to draw, with their labels")
            .omit_default(&mut self.messages, LABELS);
        keys.key("timers", "the same for timers").omit_default(&mut self.timers, LABELS);
        keys.key("variables", "the same for the variables of nodes")
            .omit_default(&mut self.variables, LABELS);
        keys.key("with", "the steps of the run with all patterns")
            .omit_default(&mut self.with, objects());
        keys.key("without", "the steps of the run without those that the scenario turns off")
            .omit_default(&mut self.without, objects());
    }
}

impl Object for LessonStep {
    fn blank() -> Self {
        Self::default()
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.object("the step", "A caption, and the events that make it true.");
        keys.key("after", "no earlier event counts").omit_default(&mut self.after, DURATION);
        keys.key(
            "events",
            "fields of events in the trace, in order; the animation rests at the last",
        )
        .required(&mut self.events, EVENTS);
        keys.key("caption", "one idea, in whole sentences").required(&mut self.caption, TEXT);
    }
}
