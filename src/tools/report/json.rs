//! Reports as JSON documents.

use crate::ablate::AblationReport;
use elara_crash_test::report::CrashReport;
use elara_history_check::CheckReport;
use elara_run::report::{RunReport, RunVerdict};
use serde::Serialize;

use crate::compare::Comparison;

/// One run as a JSON object; several as a list of them.
#[must_use]
pub fn render<'a>(reports: impl IntoIterator<Item = &'a RunReport>) -> String {
    document(&Vec::from_iter(reports))
}

/// Paired runs as a JSON object.
#[must_use]
pub fn render_ablation(report: &AblationReport) -> String {
    document(std::slice::from_ref(report))
}

/// Two runs, compared, as a JSON object.
#[must_use]
pub fn render_comparison(comparison: &Comparison<'_>) -> String {
    document(std::slice::from_ref(comparison))
}

/// One check as a JSON object; several as a list of them.
#[must_use]
pub fn render_checks(checks: &[CheckReport]) -> String {
    document(checks)
}

/// A crash test as a JSON object, with the version of elara in front.
#[must_use]
pub fn render_crash_test(report: &CrashReport) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        elara: &'static str,
        verdict: RunVerdict,
        #[serde(flatten)]
        report: &'a CrashReport,
    }
    document(&[Document { elara: env!("CARGO_PKG_VERSION"), verdict: report.verdict(), report }])
}

fn document<T: Serialize>(reports: &[T]) -> String {
    let text = match reports {
        [one] => serde_json::to_string_pretty(one),
        many => serde_json::to_string_pretty(many),
    };
    text.expect("a report is plain data with text keys") + "\n"
}

#[cfg(test)]
mod tests {
    use elara_explore::summary::SweepReport;
    use serde_json::json;

    use super::*;
    use crate::sample;

    #[test]
    fn a_run_has_the_documented_keys_in_order() {
        let text = render(&[sample::split_brain()]);
        let value: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");

        let keys: Vec<&str> =
            value.as_object().expect("it is an object").keys().map(String::as_str).collect();
        let documented = "elara scenario system seed without verdict as-expected violations \
            unknown-because held nothing-to-check digest virtual-ns wall-ns events messages disk \
            faults held-back exposure operations measured measured-operations availability \
            throughput longest-outage longest-write-outage refused-writes latency-of latency-ns \
            latency-before-faults-ns latency-during-faults-ns latency-after-faults-ns groups \
            functions elections follower-lag lost-writes \
            leaderless-ns failover first-detection full-detection false-suspicions \
            messages-per-operation fsyncs-per-operation coverage never-reached replay";
        assert_eq!(keys, documented.split(' ').collect::<Vec<_>>());

        assert_eq!(value["disk"]["lost-sectors"], 4);
        assert_eq!(value["verdict"], "violation");
        assert_eq!(value["violations"][0]["at-ns"], 31_500_000_000_u64);
    }

    #[test]
    fn a_sweep_has_the_documented_keys_and_can_be_parsed() {
        let sweep = sample::sweep();
        let text = document(std::slice::from_ref(&sweep));
        let value: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");

        let documented = "elara scenario seeds runs ok violations unknown causes failures checkers \
            events virtual-ns wall-ns coverage never-reached";
        for key in documented.split(' ') {
            assert!(!value[key].is_null(), "{key}");
        }

        assert_eq!(value["failures"][0]["checker"], "durability");
        assert_eq!(
            (&value["causes"][0]["runs"], &value["causes"][0]["example"]["seed"]),
            (&json!(2), &json!(7))
        );
        assert_eq!(value["unknown-because"]["the run never reached raft.elected"]["first-seed"], 9);
        assert_eq!(value["stopped"], "max-failures");
        assert!(value.get("shard").is_none());

        let parsed: SweepReport = serde_json::from_str(&text).expect("it is a sweep");
        assert_eq!(parsed, sweep);
    }

    #[test]
    fn paired_runs_have_the_documented_keys() {
        let value: serde_json::Value =
            serde_json::from_str(&render_ablation(&sample::ablation())).expect("it is JSON");

        let row = &value["rows"][0];
        for key in "pattern scenario off on off-result as-expected".split(' ') {
            assert!(!row[key].is_null(), "{key}");
        }
        assert_eq!((&row["on"]["runs"], &row["on"]["unknown"]), (&json!(20), &json!(0)));
        let found = &row["off-result"];
        assert_eq!((&found["runs-to-find"], &found["seed"]), (&json!(2), &json!(2)));
        assert_eq!(found["checker"], "state-machine-safety");
        assert_eq!(value["as-expected"], false);
    }

    #[test]
    fn several_runs_are_a_list() {
        let text = render(&[sample::split_brain(), sample::split_brain()]);
        let value: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
        assert_eq!(value.as_array().map(Vec::len), Some(2));
    }
}
