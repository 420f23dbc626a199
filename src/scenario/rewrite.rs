//! Changes of the objects in a tree, with which short forms are expanded before it is read.

use crate::json::{IdAllocator, Json, JsonContent, JsonEntry};

pub fn entries(json: &mut Json) -> Option<&mut Vec<JsonEntry>> {
    let JsonContent::Object(entries) = &mut json.content else { return None };
    Some(entries)
}

pub fn value<'j>(json: &'j mut Json, key: &str) -> Option<&'j mut Json> {
    entries(json)?.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.value)
}

pub fn insert(json: &mut Json, key: &str, value: Json, ids: &mut IdAllocator) {
    if let Some(entries) = entries(json) {
        entries.push(JsonEntry { id: ids.next(), origin: value.origin, key: key.into(), value });
    }
}

/// If the value is a text, makes it an object with that text under this key.
pub fn wrap_text(json: &mut Json, key: &str, ids: &mut IdAllocator) {
    if json.as_str().is_some() {
        let text = Json { id: ids.next(), ..json.clone() };
        json.content = JsonContent::Object(Vec::new());
        insert(json, key, text, ids);
    }
}
