//! Describes how clients' operations ended. The history has a reason as an identifier, such as
//! `no-leader`; reports have it in words.

use elara_run::report::RunReport;
use elara_simulation::outcome::OperationCounts;

use crate::text::with_thousands_separators;

pub fn outcome_counts(counts: OperationCounts) -> String {
    let [ok, fail, info] = [counts.ok, counts.fail, counts.info].map(with_thousands_separators);
    format!("{ok} ok, {fail} failed, {info} unknown")
}

/// The reasons for failed operations, the most frequent one first; empty if none failed.
pub fn failure_reasons(run: &RunReport) -> String {
    let mut reasons: Vec<(&str, u64)> =
        run.overview.failed.iter().map(|(reason, count)| (*reason, *count)).collect();
    reasons.sort_by_key(|&(_, count)| std::cmp::Reverse(count));

    let texts = reasons.iter().map(|&(reason, count)| {
        format!("{} {}", with_thousands_separators(count), describe_reason(reason))
    });
    let texts: Vec<String> = texts.collect();
    if texts.is_empty() { String::new() } else { format!("failed: {}", texts.join(", ")) }
}

/// The reason in words, to follow a number of operations. Any other reason is shown as it is, in
/// parentheses.
fn describe_reason(reason: &str) -> String {
    match reason {
        "cas-mismatch" => "CAS operations found another value".to_owned(),
        "no-leader" => "found no leader".to_owned(),
        "session-expired" => "had an expired session".to_owned(),
        "timeout" => "timed out before any node accepted them".to_owned(),
        "too-stale" => "reads were refused by a replica that was too far behind".to_owned(),
        "wrong-type" => "found a value of another type".to_owned(),
        other => format!("({other})"),
    }
}
