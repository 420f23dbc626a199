//! Leaves the defaults out of a written scenario.
//!
//! A default may depend on other keys, on the system and on the builder of a cluster. Only the
//! reader knows them all. So a key is left out if the rest is read as the same scenario.

use std::path::Path;

use serde_json::Value;

use crate::json::{IdAllocator, Json, Origin};
use crate::reading::{add_builder_keys, read};
use crate::{ScenarioFile, to_value};

/// These objects are not settings, so they are written in full.
const RECORDED_KEYS: [&str; 2] = ["failure", "inputs"];

/// A record may be saved anywhere, so it must not rely on the default `folder`: that of its file.
const ANY_FILE: &str = "<any folder>/record.json";

/// The scenario as JSON, with only the keys that it needs.
pub(super) fn without_defaults(file: &ScenarioFile) -> Value {
    let mut root = to_value(file);
    remove_needless_keys(&mut root, "", &|root| is_read_as(root, file));
    root
}

/// Removes each key of the object at this JSON pointer, if `is_same` still holds for the root
/// without it. For a key that must stay, it recurses into the key's value.
fn remove_needless_keys(root: &mut Value, pointer: &str, is_same: &dyn Fn(&Value) -> bool) {
    let Some(Value::Object(object)) = root.pointer(pointer) else { return };
    let keys: Vec<String> = object.keys().cloned().collect();

    for key in keys.iter().filter(|key| !RECORDED_KEYS.contains(&key.as_str())) {
        let mut smaller = root.clone();
        if let Some(Value::Object(object)) = smaller.pointer_mut(pointer) {
            object.shift_remove(key);
        }

        if is_same(&smaller) {
            *root = smaller;
        } else {
            // A JSON pointer escapes `~` and `/` in a key (RFC 6901).
            let escaped = key.replace('~', "~0").replace('/', "~1");
            remove_needless_keys(root, &format!("{pointer}/{escaped}"), is_same);
        }
    }
}

/// Whether the JSON means this scenario, both with and without the default keys that the builder of
/// a user's cluster adds. So a recorded failure does not rely on a setting of the builder, which
/// its user may change.
fn is_read_as(root: &Value, file: &ScenarioFile) -> bool {
    let systems = file.scenario.system.as_list();
    let mut ids = IdAllocator::default();
    let mut tree = Json::from_value(root.clone(), Origin::Code, &mut ids);
    let is_same =
        |tree: &mut Json| read(tree, systems, Path::new(ANY_FILE)).is_ok_and(|read| read == *file);

    if !is_same(&mut tree) {
        return false;
    }
    add_builder_keys(&mut tree, systems, &mut ids);
    is_same(&mut tree)
}
