//! The assertions of the Antithesis SDK. Outside of Antithesis, the SDK writes them as lines of
//! JSON to a file.
//!
//! Source of the format: <https://antithesis.com/docs/using_antithesis/sdk/fallback/>.

use elara_base::node::context::Machine;
use elara_base::node::incident::{Incident, IncidentKind};
use elara_base::primitives::names::interned;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Fact, Interest};
use elara_checkers::incidents::{DamagedDisks, violation};
use elara_checkers::{Checker, Property, Verdict, Violation, When};
use serde_json::Value as Json;

use crate::lines::LineBuffer;
use crate::protocol::excerpt;

/// The start of the line that the SDK for Python prints to standard output, before an empty one.
pub const GREETING: &str = "Assertion output will be sent to: ";

/// The coverage point of an assertion that could have failed, and has not.
const CHECKED: &str = "assertion.checked";

/// The meaning of a line of the SDK.
#[derive(Debug, PartialEq, Eq)]
pub enum SdkLine {
    /// An assertion has failed.
    Failed(Incident),
    /// An `always` with this message was true.
    Held(String),
    /// A `sometimes` with this message was true, or a `reachable` was reached.
    Reached(String),
    /// An assertion with this message exists, and some run should satisfy it.
    Declared(String),
    /// An assertion exists that no run needs to reach.
    Optional,
    /// The program has finished its set-up.
    SetupComplete,
    /// Any other line, such as an event. It belongs to the log.
    Other(String),
}

/// The reader of one program's assertions.
#[derive(Debug, Default)]
pub struct SdkReader(LineBuffer);

impl SdkReader {
    /// Takes the bytes that the SDK has written in one turn of the program, and decodes the lines
    /// that they complete. `is_last` says that the program has ended.
    pub fn read(&mut self, bytes: &[u8], is_last: bool) -> Vec<SdkLine> {
        self.0.add(bytes, is_last).into_iter().map(decode).collect()
    }
}

/// Decodes one line. The SDK declares each assertion with `hit` false, and reports its evaluations
/// with `hit` true. An `unreachable` is a `reachability` without `must_hit`.
fn decode(line: String) -> SdkLine {
    let json: Json = serde_json::from_str(&line).unwrap_or_default();
    if json["antithesis_setup"]["status"] == "complete" {
        return SdkLine::SetupComplete;
    }

    let assertion = &json["antithesis_assert"];
    let Some(message) = assertion["message"].as_str().map(excerpt) else {
        return SdkLine::Other(line);
    };
    let [is_hit, holds, must_hit] =
        ["hit", "condition", "must_hit"].map(|field| assertion[field] == true);

    // The `display_type` has more names, such as those of comparisons.
    match assertion["assert_type"].as_str() {
        Some("always") if is_hit && holds => SdkLine::Held(message),
        Some("sometimes") if is_hit && holds => SdkLine::Reached(message),
        Some("reachability") if is_hit && must_hit => SdkLine::Reached(message),
        Some("always" | "reachability") if is_hit => SdkLine::Failed(failure(assertion, message)),
        Some("always" | "sometimes" | "reachability") if must_hit => SdkLine::Declared(message),
        Some("always" | "sometimes" | "reachability") => SdkLine::Optional,
        _ => SdkLine::Other(line),
    }
}

/// The incident for a failed assertion. The message identifies an assertion, so it is also the
/// signature: the text by which failures of different runs are grouped.
fn failure(assertion: &Json, message: String) -> Incident {
    let location = &assertion["location"];
    let place = match (location["file"].as_str(), location["begin_line"].as_u64()) {
        (None | Some(""), _) => String::new(),
        (Some(file), None | Some(0)) => format!(" in {}", excerpt(file)),
        (Some(file), Some(line)) => format!(" at {}:{line}", excerpt(file)),
    };
    let details = match &assertion["details"] {
        Json::Null => String::new(),
        Json::Object(fields) if fields.is_empty() => String::new(),
        details => format!(", with {}", excerpt(&details.to_string())),
    };

    Incident::new(IncidentKind::Assertion, format!("\"{message}\"{place}{details}"), message)
}

impl SdkLine {
    /// Passes the line on to the checkers and the coverage. Returns the text that belongs to the
    /// log instead.
    pub(crate) fn report(self, machine: &mut Machine<'_>) -> Option<String> {
        match self {
            Self::Failed(incident) => machine.report(incident),
            Self::Held(message) => {
                machine.cover(CHECKED);
                machine.cover(interned(&message));
            }
            Self::Reached(message) => machine.cover(interned(&message)),
            Self::Declared(message) => machine.declare_coverage_point(interned(&message)),
            Self::Optional => {}
            Self::SetupComplete => return Some("antithesis_setup: complete".into()),
            Self::Other(line) => return Some(line),
        }
        None
    }
}

/// Checks that no assertion fails.
#[derive(Debug, Default)]
pub struct AssertionsHold {
    damaged: DamagedDisks,
    has_checked: bool,
}

impl Checker for AssertionsHold {
    fn property(&self) -> Property {
        Property {
            about: "No assertion of the Antithesis SDK fails in a program.",
            is_required: false,
            ..Property::new("assertions", When::Always)
        }
    }

    fn interest(&self) -> Interest {
        Interest::FAULTS.and(Interest::OTHER)
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        self.has_checked |= matches!(event.fact, Fact::Covered(CHECKED));
        // This tracks damaged disks, and also returns the incident that the event reports, if any.
        match self.damaged.observe(event) {
            Some(incident) if incident.kind == IncidentKind::Assertion => {
                // On a node with a damaged disk, the failure may be excused: `mark` records that.
                Err(self.damaged.mark(violation(event, incident), incident.kind))
            }
            _ => Ok(()),
        }
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(self.has_checked, "no program evaluated an `always` of the Antithesis SDK")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn meaning(kind: &str, [hit, condition, must_hit]: [bool; 3]) -> SdkLine {
        let assertion = json!({
            "assert_type": kind, "hit": hit, "condition": condition, "must_hit": must_hit,
            "message": "m",
            "location": { "file": "a.go", "begin_line": 7 }, "details": { "n": 1 },
        });
        decode(json!({ "antithesis_assert": assertion }).to_string())
    }

    #[test]
    fn only_a_false_always_and_a_reached_unreachable_fail() {
        let text = r#""m" at a.go:7, with {"n":1}"#.to_owned();
        let failed = SdkLine::Failed(Incident::new(IncidentKind::Assertion, text, "m".into()));

        assert_eq!(meaning("always", [true, false, true]), failed);
        assert_eq!(meaning("always", [true, false, false]), failed);
        assert_eq!(meaning("reachability", [true, false, false]), failed);
        assert_eq!(meaning("always", [true, true, true]), SdkLine::Held("m".into()));
        assert_eq!(meaning("always", [false, false, true]), SdkLine::Declared("m".into()));
        assert_eq!(meaning("sometimes", [true, false, true]), SdkLine::Declared("m".into()));
        assert_eq!(meaning("sometimes", [true, true, true]), SdkLine::Reached("m".into()));
        assert_eq!(meaning("reachability", [true, true, true]), SdkLine::Reached("m".into()));
        assert_eq!(meaning("reachability", [false, false, false]), SdkLine::Optional);
        assert_eq!(decode("[no".into()), SdkLine::Other("[no".into()));
    }
}
