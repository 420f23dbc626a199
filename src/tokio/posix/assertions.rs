//! The assertions of the Antithesis SDK. `elara-process` decodes them for traced nodes, but a test
//! in process does not build that crate.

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

#[cfg(all(test, feature = "traced", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod tests {
    use elara_process::assertions::{SdkLine, SdkReader};
    use serde_json::json;

    #[test]
    fn the_same_assertions_fail_as_in_a_traced_node() {
        let mut failures = 0;
        for kind in ["always", "sometimes", "reachability", "unknown"] {
            for flags in 0..8 {
                let [hit, condition, must_hit] = [1, 2, 4].map(|bit| flags & bit != 0);
                let assertion = json!({
                    "assert_type": kind, "message": "books balance",
                    "hit": hit, "condition": condition, "must_hit": must_hit,
                });
                let line = json!({ "antithesis_assert": assertion }).to_string();

                let traced = SdkReader::default().read(line.as_bytes(), true);
                let fails = matches!(traced[..], [SdkLine::Failed(_)]);
                assert_eq!(super::failed(line.as_bytes()).is_some(), fails, "{line}");
                failures += u32::from(fails);
            }
        }
        assert_eq!(failures, 4);
    }
}
