//! The key `failure.origin` of a recorded failure: the settings of the scenario that found it.
//!
//! Shrinking leaves one schedule, which may stop failing after any edit of the code. With these
//! settings, `replay` can search again, and repeat the original run. They name no program that
//! would be run, so the user need not approve them.

use std::path::Path;
use std::sync::Arc;

use elara_base::system::Description;
use serde_json::{Value, json};

use crate::codec::Codec;
use crate::defaults::without_defaults;
use crate::entries::entries;
use crate::error::{Document, Problem};
use crate::expectations::RecordedFailure;
use crate::json::{Json, JsonContent, shorten};
use crate::keys::join_with_and;
use crate::reading::{read, tree_of};
use crate::{Scenario, ScenarioError, ScenarioFile, path_covers, schema, to_value};

/// The keys that a swarm or shrinking may replace. The system and the checkers are the record's.
const KEYS: [&str; 13] = [
    "cluster",
    "roles",
    "network",
    "disk",
    "clock",
    "cpu",
    "workload",
    "faults",
    "nemesis",
    "calm",
    "duration",
    "recovery-heals",
    "fixed",
];

/// The further keys that only the original run needs.
const KEYS_OF_RUN: [&str; 2] = ["seed", "system"];

pub(super) const ORIGIN: Codec<Value> = Codec::new(
    || {
        let mut settings = schema::map(Some(all_keys()), &Value::Null);
        for key in all_keys() {
            settings["properties"][key] = json!({ "$ref": format!("#/properties/{key}") });
        }
        settings
    },
    |json, _| {
        let entries = entries(json, "the settings of a scenario")?;
        if let Some(entry) = entries.iter().find(|entry| !all_keys().contains(&&*entry.key)) {
            let problem = format!("unknown key `{}` in the origin", shorten(&entry.key));
            let hint = format!("its keys are {}", join_with_and(&all_keys()));
            return Err(Problem::at_id(entry.id, problem).hint(hint));
        }

        Ok(json.to_value())
    },
    |settings, _| settings.clone(),
);

fn all_keys() -> Vec<&'static str> {
    [&KEYS[..], &KEYS_OF_RUN].concat()
}

/// Rejects a recorded failure with an invalid value in `failure.origin`, the settings of the
/// scenario that found it. `replay` searches for the bug with them, and a typo must not silently
/// end that search. The rest of the file need not fit them, so problems elsewhere are ignored.
pub(super) fn check(
    document: &Document<'_>,
    record: &Json,
    systems: &[Arc<Description>],
) -> Result<(), ScenarioError> {
    let Some(mut merged) = merged_tree(record, &all_keys()) else { return Ok(()) };
    let Err(problem) = read(&mut merged, systems, Path::new(document.file)) else { return Ok(()) };

    // The merged values keep their ids, so the path shows where in the record the problem is.
    let error = document.error(record, problem);
    if path_covers("failure.origin", &error.path) { Err(error) } else { Ok(()) }
}

/// The tree of a recorded failure, with these settings of the scenario that found it
/// (`failure.origin`) in place of its own. `None` if it has no such key.
fn merged_tree(record: &Json, keys: &[&str]) -> Option<Json> {
    let origin = record.get("failure")?.get("origin")?;
    let settings = origin.as_object()?.iter().filter(|entry| keys.contains(&&*entry.key));

    // The record keeps its system, unless the origin names one.
    let is_replaced = |key: &str| match key {
        "steps" | "failure" => true,
        "system" => keys.contains(&key) && origin.get(key).is_some(),
        _ => keys.contains(&key),
    };
    let kept = record.as_object()?.iter().filter(|entry| !is_replaced(&entry.key));
    Some(Json { content: JsonContent::Object(kept.chain(settings).cloned().collect()), ..*record })
}

impl ScenarioFile {
    /// The settings that a recorded failure keeps in `failure.origin`, so that `replay` can try
    /// other seeds of this scenario. `None` if that is not worthwhile: the scenario lists steps,
    /// watches fixed nodes, or has real programs, which are slow.
    #[must_use]
    pub fn origin_settings(&self) -> Option<Value> {
        let Self { scenario, annotations } = self;
        if let Some(RecordedFailure { origin: Some(origin), .. }) = &annotations.failure {
            return Some(origin.clone());
        }
        if scenario.steps.is_some() || scenario.watch.is_some() || scenario.host().has_processes {
            return None;
        }

        let mut settings = without_defaults(self);
        settings.as_object_mut()?.retain(|key, _| KEYS.contains(&&**key));
        let all = to_value(self);
        for key in KEYS_OF_RUN {
            settings[key] = all[key].clone();
        }
        Some(settings)
    }

    /// Rebuilds the scenario that found this recorded failure, from `failure.origin`. `None` for
    /// real programs, and if those settings are missing or no longer fit the rest of the file.
    #[must_use]
    pub fn origin(&self) -> Option<Scenario> {
        self.with_origin(&KEYS)
    }

    /// Like [`origin`](Self::origin), with the seed and the options of the run that has found the
    /// failure. Also `None` if the record has no such seed.
    #[must_use]
    pub fn original_run(&self) -> Option<Scenario> {
        self.annotations.failure.as_ref()?.origin.as_ref()?.get("seed")?;
        self.with_origin(&all_keys())
    }

    fn with_origin(&self, keys: &[&str]) -> Option<Scenario> {
        let mut merged = merged_tree(&tree_of(self), keys)?;
        let origin = read(&mut merged, self.scenario.system.as_list(), Path::new("")).ok()?;
        (!origin.scenario.host().has_processes).then_some(origin.scenario)
    }
}
