//! `--set PATH=VALUE`: changes the JSON tree before it is decoded.
//!
//! Options and files go through the same decoders, so both get the same validation. An error names
//! the option instead of a line. The value `null` removes a key.

use crate::error::{ErrorLocation, ScenarioError};
use crate::json::{IdAllocator, Json, JsonContent, Origin};

/// The maximal number of parts of a path. A file cannot be nested deeper either, and the functions
/// on a tree are recursive.
const STEPS_MAX: usize = 128;

/// A part of a path, such as `faults` or `[0]`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Key(String),
    Index(usize),
}

/// Applies one `--set` option, whose `text` is such as `network.loss=0.01`. New values remember
/// `option_index`, its position among these options, so that a later error can quote it.
pub fn apply(
    root: &mut Json,
    option_index: usize,
    text: &str,
    ids: &mut IdAllocator,
) -> Result<(), ScenarioError> {
    let error = |path: &str, problem: String, hint: &str| ScenarioError {
        path: path.to_owned(),
        ..ScenarioError::new(ErrorLocation::Override(text.to_owned()), &problem, hint)
    };

    let example = "write a path and a value, such as network.loss=0.01 or faults[0].for=30s";
    let Some((path, value)) = text.split_once('=') else {
        return Err(error("", "expected PATH=VALUE".into(), example));
    };
    let Some(steps) = parse_path(path) else {
        return Err(error("", format!("`{path}` is not a path"), example));
    };
    if steps.len() > STEPS_MAX {
        return Err(error("", format!("the path has more than {STEPS_MAX} parts"), example));
    }

    if value.trim() == "null"
        && let [parents @ .., Step::Key(key)] = &steps[..]
    {
        // A misspelled key must not pass in silence.
        if value_at(root, path).is_none() {
            let hint = "`null` removes a key; correct the path, or leave this option out";
            return Err(error(path, "the scenario has no such key".into(), hint));
        }
        let parent = Editor { option_index, ids }.follow(root, parents);
        parent.expect("the key is there").remove(key);
        return Ok(());
    }

    let mut editor = Editor { option_index, ids };
    let target = editor.follow(root, &steps).map_err(|problem| error(path, problem, ""))?;
    *target = Json::parse_override(value, option_index, editor.ids);
    Ok(())
}

/// The value at a path, if there is one.
pub fn value_at<'j>(root: &'j Json, path: &str) -> Option<&'j Json> {
    parse_path(path)?.iter().try_fold(root, |json, step| match (step, &json.content) {
        (Step::Key(key), _) => json.get(key),
        (Step::Index(index), JsonContent::List(items)) => items.get(*index),
        _ => None,
    })
}

/// Splits `a.b[0].c` into steps.
fn parse_path(path: &str) -> Option<Vec<Step>> {
    let mut steps = Vec::new();
    for part in path.split('.') {
        let (key, indices) = part.split_at(part.find('[').unwrap_or(part.len()));
        if key.is_empty() {
            return None;
        }
        steps.push(Step::Key(key.to_owned()));

        let mut rest = indices;
        while !rest.is_empty() {
            let (index, remaining) = rest.strip_prefix('[')?.split_once(']')?;
            steps.push(Step::Index(index.parse().ok()?));
            rest = remaining;
        }
    }
    Some(steps)
}

/// Changes the tree for one `--set` option, which becomes the origin of all new values.
struct Editor<'a> {
    option_index: usize,
    ids: &'a mut IdAllocator,
}

impl Editor<'_> {
    /// Follows a path, and creates the missing part at its end.
    fn follow<'j>(
        &mut self,
        mut json: &'j mut Json,
        steps: &[Step],
    ) -> Result<&'j mut Json, String> {
        let mut path = String::new();
        for (position, step) in steps.iter().enumerate() {
            // If this step's value is missing, it is created as what the next step needs.
            let missing = match steps.get(position + 1) {
                Some(Step::Index(_)) => JsonContent::List(Vec::new()),
                _ => JsonContent::Object(Vec::new()),
            };

            json = match step {
                Step::Key(key) => {
                    let next =
                        self.entry(json, key, missing).ok_or_else(|| not_an_object(&path))?;
                    path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                    next
                }
                Step::Index(index) => {
                    let next = self
                        .item(json, *index, missing)
                        .map_err(|reason| format!("there is no {path}[{index}]: {reason}"))?;
                    path = format!("{path}[{index}]");
                    next
                }
            };
        }
        Ok(json)
    }

    /// The value of a key, created if it is missing; `None` if `json` is not an object.
    fn entry<'j>(
        &mut self,
        json: &'j mut Json,
        key: &str,
        missing: JsonContent,
    ) -> Option<&'j mut Json> {
        if json.get(key).is_none() {
            json.insert(key, self.create(missing), self.ids);
        }
        json.get_mut(key)
    }

    /// The item at an index. The index after the last item appends one.
    fn item<'j>(
        &mut self,
        json: &'j mut Json,
        index: usize,
        missing: JsonContent,
    ) -> Result<&'j mut Json, String> {
        let JsonContent::List(items) = &mut json.content else {
            return Err("it is not a list".into());
        };

        let length = items.len();
        if index == length {
            items.push(self.create(missing));
        }

        let noun = if length == 1 { "entry" } else { "entries" };
        items.get_mut(index).ok_or_else(|| format!("the list has {length} {noun}"))
    }

    fn create(&mut self, content: JsonContent) -> Json {
        let origin = Origin::Override(self.option_index);
        Json { id: self.ids.next(), origin, content }
    }
}

fn not_an_object(path: &str) -> String {
    if path.is_empty() {
        "the scenario is not an object".into()
    } else {
        format!("{path} is not an object")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_has_keys_and_indices() {
        let expected = vec![Step::Key("faults".into()), Step::Index(0), Step::Key("for".into())];
        assert_eq!(parse_path("faults[0].for"), Some(expected));
        assert_eq!(parse_path("a[1][2]").map(|steps| steps.len()), Some(3));
        for bad in ["", ".a", "a..b", "a[", "a[x]", "a[0]b", "[0]"] {
            assert_eq!(parse_path(bad), None, "{bad}");
        }
    }
}
