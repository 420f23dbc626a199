//! The key `failure.origin` of a record: the settings of the scenario that has found it.
//!
//! Shrinking leaves one schedule, which an edit of the code can defeat. With these settings,
//! `replay` can search again. They name no program, so they need no trust of their own.

use serde_json::{Value, json};

use crate::codec::Codec;
use crate::entries::entries;
use crate::error::Problem;
use crate::json::{Json, JsonContent, shorten};
use crate::keys::join_with_and;
use crate::{Scenario, schema, to_value};

/// The keys that a swarm or shrinking may replace. The system and the checkers are the record's.
const KEYS: [&str; 13] = [
    "cluster", "roles", "network", "disk", "clock", "cpu", "workload", "faults", "nemesis", "calm",
    "duration", "tail", "fixed",
];

pub(super) const ORIGIN: Codec<Value> = Codec::new(
    || {
        let mut settings = schema::map(Some(KEYS.to_vec()), &Value::Null);
        for key in KEYS {
            settings["properties"][key] = json!({ "$ref": format!("#/properties/{key}") });
        }
        settings
    },
    |json, _| {
        let entries = entries(json, "the settings of a scenario")?;
        if let Some(entry) = entries.iter().find(|entry| !KEYS.contains(&&*entry.key)) {
            let problem = format!("unknown key `{}` in the origin", shorten(&entry.key));
            let hint = format!("its keys are {}", join_with_and(&KEYS));
            return Err(Problem::at_id(entry.id, problem).hint(hint));
        }
        Ok(plain(json))
    },
    |settings, _| settings.clone(),
);

/// The tree of a record with the settings of its origin in place of its own; `None` without any.
pub(super) fn merged_tree(record: &Json) -> Option<Json> {
    let origin = record.get("failure")?.get("origin")?;
    let (JsonContent::Object(own), JsonContent::Object(settings)) =
        (&record.content, &origin.content)
    else {
        return None;
    };

    let is_replaced = |key: &str| KEYS.contains(&key) || ["steps", "failure"].contains(&key);
    let kept = own.iter().filter(|entry| !is_replaced(&entry.key));
    Some(Json { content: JsonContent::Object(kept.chain(settings).cloned().collect()), ..*record })
}

fn plain(json: &Json) -> Value {
    match &json.content {
        JsonContent::Null => Value::Null,
        JsonContent::Bool(flag) => json!(flag),
        JsonContent::Number(number) => number.parse().unwrap_or_default(),
        JsonContent::Text(text) => json!(text),
        JsonContent::List(items) => items.iter().map(plain).collect(),
        JsonContent::Object(entries) => {
            entries.iter().map(|entry| (&entry.key, plain(&entry.value))).collect()
        }
    }
}

#[doc(hidden)]
impl Scenario {
    /// The value of `failure.origin` for the records of this scenario. `None` if its other seeds
    /// would say little: it lists steps, watches fixed nodes, or has real programs, which are slow.
    #[must_use]
    pub fn origin_settings(&self) -> Option<Value> {
        if let Some(origin) = self.failure.as_ref().and_then(|failure| failure.origin.as_ref()) {
            return Some(origin.clone());
        }
        if self.steps.is_some() || self.watch.is_some() || self.host().has_processes {
            return None;
        }

        let mut settings = to_value(self);
        settings.as_object_mut()?.retain(|key, _| KEYS.contains(&&**key));
        Some(settings)
    }

    /// This record with the settings of its origin. `None` if it has none that still fit.
    #[must_use]
    pub fn origin(&self) -> Option<Self> {
        let settings = self.failure.as_ref()?.origin.as_ref()?.as_object()?;
        if self.host().has_processes {
            return None;
        }

        let mut merged = to_value(&Self { steps: None, failure: None, ..self.clone() });
        let keys = merged.as_object_mut()?;
        keys.retain(|key, _| !KEYS.contains(&&**key));
        keys.extend(settings.clone());
        let text = merged.to_string();
        Self::parse_with(&[self.system.description], &self.name, text.as_bytes(), &[]).ok()
    }
}
