//! Finds the kind of a fault by its keys, or the kind that its author meant.

use crate::error::{Decoded, Problem};
use crate::fault::{FAULTS, FaultSpec, Timing};
use crate::json::{Json, JsonContent, JsonEntry, shorten};
use crate::suggest;

/// The only fault name that is also a key of other faults. `{"kill": ..., "restart": ...}` is a
/// misspelled crash, not a restart.
const RESTART: &str = "restart";

/// The kind of fault that the object's keys name. The error suggests the kind that was meant.
pub fn find_spec(json: &Json, timing: Timing) -> Decoded<&'static FaultSpec> {
    let JsonContent::Object(entries) = &json.content else {
        let problem = Problem::expected(json, "an object (a fault)");
        let hint = json.as_str().and_then(lookup).map(|spec| example_hint(spec, timing));
        return Err(problem.hint(hint.unwrap_or_default()));
    };

    let exact = FAULTS.iter().find(|spec| entries.iter().any(|entry| entry.key == spec.name));
    if let Some(spec) = exact.filter(|spec| spec.name != RESTART) {
        return Ok(spec);
    }

    // A synonym of another fault takes precedence over `restart`.
    for entry in entries.iter().filter(|entry| entry.key != RESTART) {
        if let Some(spec) = lookup(&entry.key) {
            return Err(unknown_key(entry, spec.name));
        }
    }
    if let Some(spec) = exact {
        return Ok(spec);
    }

    let names = FAULTS.map(|spec| spec.name);
    for entry in entries {
        if let Some(similar) = suggest::nearest(&entry.key, names) {
            return Err(unknown_key(entry, similar));
        }
    }

    // The name may be a value, as in `{"kind": "crash"}`.
    let hint = match entries.iter().find_map(|entry| lookup(entry.value.as_str()?)) {
        Some(spec) => example_hint(spec, timing),
        None => format!("add one of {}", suggest::one_of(&names)),
    };
    Err(Problem::at(json, "the fault does not say what goes wrong").hint(hint))
}

fn unknown_key(entry: &JsonEntry, intended: &str) -> Problem {
    let problem = format!("unknown key `{}` in a fault", shorten(&entry.key));
    Problem::at_id(entry.id, problem).hint(format!("did you mean `{intended}`?"))
}

/// Finds a kind of fault by its name or a synonym.
fn lookup(word: &str) -> Option<&'static FaultSpec> {
    FAULTS.iter().find(|spec| spec.known_name().matches(word))
}

/// A hint that shows the fault's example, adapted to the timeline or the nemesis.
fn example_hint(spec: &FaultSpec, timing: Timing) -> String {
    let example = match timing {
        Timing::Scheduled => spec.example.to_owned(),
        Timing::Generated => spec.example.replacen("\"at\"", "\"every\"", 1),
    };
    format!("write it as {example}")
}
