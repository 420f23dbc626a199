//! The first keys of a scenario: the version of its format, and a name that fits on a line.

use crate::FORMAT_VERSION;
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::values::text;

pub(super) fn read_version(json: &Json) -> Decoded<u64> {
    if json.as_number() == Some(&FORMAT_VERSION.to_string()) {
        return Ok(FORMAT_VERSION);
    }
    let problem = format!("unknown version of the format: {}", json.describe());
    Err(Problem::at(json, problem).hint(format!("this elara reads version {FORMAT_VERSION}")))
}

pub(super) fn read_name(json: &Json) -> Decoded<String> {
    let name = text(json)?;
    if name.trim().is_empty() || name.chars().any(char::is_control) || name.chars().count() > 200 {
        let problem = format!("expected a name of 1 to 200 characters, found {}", json.describe());
        return Err(Problem::at(json, problem));
    }
    Ok(name.to_owned())
}
