//! The assertions of the Antithesis SDK.

use serde_json::Value as Json;

/// The assertion that has failed, if this line of the SDK reports one.
pub(super) fn failed(line: &[u8]) -> Option<String> {
    let json: Json = serde_json::from_slice(line).ok()?;
    let assertion = &json["antithesis_assert"];
    let has_failed = match assertion["assert_type"].as_str()? {
        "always" => assertion["condition"] != true,
        "reachability" => assertion["must_hit"] != true,
        _ => false,
    };
    (has_failed && assertion["hit"] == true).then(|| assertion["message"].to_string())
}
