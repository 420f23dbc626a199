//! Comments: the key `$comment` of any object, a text or a list of texts, as in JSON Schema.
//!
//! They are removed from the tree first, so that no decoder needs to handle them.

use crate::error::{Decoded, Problem};
use crate::json::{Json, JsonContent};

pub const KEY: &str = "$comment";

/// Removes all comments. An invalid one stays in the tree, because the error refers to it.
pub fn remove(json: &mut Json) -> Decoded<()> {
    match &mut json.content {
        JsonContent::List(items) => items.iter_mut().try_for_each(remove),
        JsonContent::Object(entries) => {
            let mut comments = entries.iter().filter(|entry| entry.key == KEY);
            if let Some(first) = comments.next() {
                check(&first.value)?;
            }
            if let Some(second) = comments.next() {
                let problem = format!("the key `{KEY}` appears twice");
                return Err(
                    Problem::at_id(second.id, problem).hint("write one, as a list of texts")
                );
            }

            entries.retain(|entry| entry.key != KEY);
            entries.iter_mut().try_for_each(|entry| remove(&mut entry.value))
        }
        _ => Ok(()),
    }
}

fn check(json: &Json) -> Decoded<()> {
    match &json.content {
        JsonContent::Text(_) => Ok(()),
        JsonContent::List(items) if items.iter().all(|item| item.as_str().is_some()) => Ok(()),
        _ => Err(Problem::expected(json, "a comment: a text or a list of texts")),
    }
}
