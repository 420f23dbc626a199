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

/// Reads the name of a scenario, which must fit on a line.
pub(super) fn read_name(json: &Json) -> Decoded<String> {
    const LENGTH_MAX: usize = 200;

    let name = text(json)?;
    let is_too_long = name.chars().count() > LENGTH_MAX;
    if name.trim().is_empty() || name.chars().any(char::is_control) || is_too_long {
        let expected = format!("a name of 1 to {LENGTH_MAX} characters");
        return Err(Problem::expected(json, expected));
    }
    Ok(name.to_owned())
}
