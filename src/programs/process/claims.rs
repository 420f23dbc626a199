//! Claims and coverage points of programs: messages to `elara`.
//!
//! With them, elara's checkers of elections and logs check programs too. The crate `elara-sdk`
//! writes these messages for services in Rust.

use elara_base::claim::{Claim, Role};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::ids::{Generation, LogIndex};
use elara_base::primitives::names::interned;
use serde_json::Value as Json;

use crate::protocol::excerpt;

#[derive(Debug, PartialEq)]
pub(crate) enum Report {
    CoveragePoint(&'static str),
    Claim(Claim),
}

/// Decodes the body of a message to elara; `None` if it is neither a claim nor a coverage point.
///
/// # Errors
/// The field that is missing or wrong.
pub(crate) fn report(body: &Json) -> Result<Option<Report>, String> {
    let kind = body["type"].as_str().unwrap_or_default();
    let needs = |field: &str| format!("its message `{kind}` to elara needs {field}");
    // The checkers add to these numbers, so they must be far from an overflow.
    let number = |name: &str| {
        let number = body[name].as_i64().and_then(|number| u64::try_from(number).ok());
        number.ok_or_else(|| needs(&format!("`{name}`, a whole number below 2^63")))
    };
    let digest = |name: &str| {
        let value = body.get(name).ok_or_else(|| needs(&format!("`{name}`, of any type")));
        value.map(|value| Digest::of(&value.to_string()))
    };

    Ok(Some(match kind {
        "cover" => {
            let name = body["name"].as_str().ok_or_else(|| needs("`name`, a text"))?;
            Report::CoveragePoint(interned(&excerpt(name)))
        }
        "role" => {
            let role = match body["role"].as_str() {
                Some("leader") => Role::Leader,
                Some("candidate") => Role::Candidate,
                Some("follower") => Role::Follower,
                _ => return Err(needs("`role`: leader, candidate or follower")),
            };
            let generation = Generation(number("term")?);
            Report::Claim(Claim::Role { generation, role, reason: None })
        }
        "apply" => {
            let index = LogIndex(number("index")?);
            Report::Claim(Claim::Apply { index, digest: digest("entry")?, request: None })
        }
        "snapshot" => {
            let index = LogIndex(number("index")?);
            let generation = Generation(number("term")?);
            Report::Claim(Claim::Snapshot { index, generation, state: digest("state")? })
        }
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn messages_become_claims_and_coverage_points() {
        let leads = report(&json!({ "type": "role", "role": "leader", "term": 4 }));
        let expected = Report::Claim(Claim::Role {
            generation: Generation(4),
            role: Role::Leader,
            reason: None,
        });
        assert_eq!(leads, Ok(Some(expected)));

        let point = report(&json!({ "type": "cover", "name": "log.truncated" }));
        assert_eq!(point, Ok(Some(Report::CoveragePoint("log.truncated"))));

        assert_eq!(report(&json!({ "type": "init_ok" })), Ok(None));

        let apply = |entry: Json| report(&json!({ "type": "apply", "index": 1, "entry": entry }));
        assert_eq!(apply(json!(["set", 1])), apply(json!(["set", 1])));
        assert_ne!(apply(json!(["set", 1])), apply(json!(["set", 2])));
    }

    #[test]
    fn a_missing_field_is_named() {
        let error = |body: Json| report(&body).expect_err("a field is missing");
        assert!(error(json!({ "type": "role", "role": "leader" })).contains("needs `term`"));
        assert!(
            error(json!({ "type": "role", "term": 4, "role": "boss" })).contains("`role`: leader")
        );
        assert!(error(json!({ "type": "apply", "index": 1 })).contains("needs `entry`"));
        assert!(
            error(json!({ "type": "apply", "index": u64::MAX, "entry": 1 })).contains("below 2^63")
        );
        assert!(error(json!({ "type": "cover" })).contains("needs `name`"));
    }
}
